<?php
// Runs a function under a lock, through `kubectl distlock agent` (docs/services/agent.md).

declare(strict_types=1);

namespace DistLock;

final class Busy extends \RuntimeException {} // The lock is held. The function has not run.
final class Unavailable extends \RuntimeException {} // The lock might be free. The function has not run.
final class Lost extends \RuntimeException {} // Another holder might have overlapped the function.

enum Key
{
    case None;
}

const AGENT_TIMEOUT = 30; // how many seconds the agent can take to respond, beyond the requested wait

/**
 * Returns the result of $work. The key cannot be null or false, so that a missing ID is an error.
 *
 * @template T
 * @param callable(Hold): T $work
 * @return T
 */
function hold(string $name, int $waitSeconds, callable $work, string|Key $key = Key::None): mixed
{
    $fields = ['waitSeconds' => $waitSeconds] + ($key === Key::None ? [] : ['key' => $key]);
    $body = json_encode($fields, JSON_THROW_ON_ERROR);
    [$stream, $status, $line] = request('POST', '/v1/locks/' . rawurlencode($name), $body, $waitSeconds);
    if ($status !== 200) {
        throw match ($status) {
            409 => new Busy($line['error']),
            408, 502, 503 => new Unavailable($line['error']),
            default => new \InvalidArgumentException($line['error']),
        };
    }
    $hold = new Hold($stream, "/v1/holds/{$line['id']}", (int) $line['token']);
    try {
        $loss = $hold->loss(); // the process might have been paused since the grant
        if ($loss !== null) {
            throw new Unavailable($loss);
        }
        $result = $work($hold);
        $hold->check();
        return $result;
    } finally {
        $hold->release();
    }
}

/**
 * Returns the open connection, the status and the body's first line. An HTTP library would read the endless body.
 *
 * @return array{resource, int, array<string, string|int|float>}
 */
function request(string $method, string $path, string $body = '', int $waitSeconds = 0): array
{
    $address = getenv('DISTLOCK_AGENT') ?: '127.0.0.1:7717';
    $remedy = 'check that kubectl distlock agent is running';
    $socket = @stream_socket_client("tcp://$address", $code, $problem, AGENT_TIMEOUT);
    if ($socket === false) {
        throw new Unavailable("no response from the agent at $address: $problem: $remedy");
    }
    stream_set_timeout($socket, max($waitSeconds, 0) + AGENT_TIMEOUT);
    $headers = 'Content-Length: ' . strlen($body) . "\r\nAuthorization: Bearer " . getenv('DISTLOCK_AGENT_SECRET');
    @fwrite($socket, "$method $path HTTP/1.0\r\nHost: localhost\r\n$headers\r\n\r\n$body");
    $head = @stream_get_line($socket, 8192, "\r\n\r\n");
    $status = (int) substr((string) $head, 9, 3);
    $line = $status === 204 ? [] : null;
    if ($status !== 0) {
        $line ??= json_decode((string) @fgets($socket), true);
    }
    if (!is_array($line)) {
        throw new Unavailable("no response from the agent at $address: $remedy");
    }
    return [$socket, $status, $line];
}

/** One acquisition of a lock. */
final class Hold
{
    private ?string $loss = null;

    /** @param resource $stream The lock is held for as long as this connection stays open. */
    public function __construct(private mixed $stream, private string $path, public readonly int $token)
    {
        stream_set_blocking($stream, false);
    }

    /** Throws Lost unless the API server confirms the hold. */
    public function check(): void
    {
        $loss = $this->loss();
        if ($loss !== null) {
            throw new Lost($loss);
        }
    }

    /** Returns why the hold has ended, or null if the API server confirms it. */
    public function loss(): ?string
    {
        while ($this->loss === null) {
            $askedAt = hrtime(true);
            try {
                [, $status, $line] = request('GET', $this->path);
                $this->loss = $status === 200 ? $this->readLoss() : $line['error'];
            } catch (Unavailable $error) {
                $this->loss = $error->getMessage();
            }
            $elapsed = (hrtime(true) - $askedAt) / 1e9;
            if ($this->loss === null && $elapsed < $line['validForSeconds']) {
                return null; // otherwise, a pause has outdated the response
            }
        }
        return $this->loss;
    }

    public function release(): void
    {
        try {
            request('DELETE', $this->path);
        } catch (Unavailable) {
            // Closing the stream also releases the lock, and otherwise the lease expires.
        } finally {
            fclose($this->stream);
        }
    }

    private function readLoss(): ?string
    {
        while (($text = @fgets($this->stream)) !== false) {
            $line = json_decode($text, true);
            if (isset($line['lost'])) {
                return $line['lost'];
            }
        }
        return feof($this->stream) ? 'the agent has closed the connection' : null;
    }
}
