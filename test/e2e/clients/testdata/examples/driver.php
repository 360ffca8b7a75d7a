<?php
// Runs the commands hold, write, end and fail (see driver_test.go) with the PHP example.

declare(strict_types=1);

require 'distlock.php';

final class Failure extends Exception {}

// As in most frameworks, a warning is an error unless the code has suppressed it.
set_error_handler(function (int $level, string $message): bool {
    return (error_reporting() & $level) === 0 || throw new ErrorException($message);
});

function record(string $event, DistLock\Hold $hold): void
{
    file_put_contents((string) getenv('LOG'), "$event $hold->token\n", FILE_APPEND);
}

function write(DistLock\Hold $hold): string
{
    try {
        $hold->check();
    } catch (DistLock\Lost $error) {
        return "Lost {$error->getMessage()}";
    }
    record('write', $hold);
    return 'written';
}

function work(DistLock\Hold $hold): string
{
    record('enter', $hold);
    echo "held $hold->token\n";
    while (($command = fgets(STDIN)) === "write\n") {
        echo write($hold) . "\n";
    }
    return $command === "fail\n" ? throw new Failure() : 'ok';
}

/** @param array<string, string> $options */
function request(string $name, array $options): string
{
    try {
        return DistLock\hold($name, (int) ($options['waitSeconds'] ?? 600), work(...), $options['key'] ?? DistLock\Key::None);
    } catch (Failure) {
        return 'failed';
    } catch (InvalidArgumentException $error) {
        return "Invalid {$error->getMessage()}";
    } catch (DistLock\Busy | DistLock\Unavailable | DistLock\Lost $error) {
        return (new ReflectionClass($error))->getShortName() . " {$error->getMessage()}";
    }
}

while (($line = fgets(STDIN)) !== false) {
    $words = explode(' ', trim($line));
    $options = array_map(fn (string $option): array => explode('=', $option, 2), array_slice($words, 2));
    echo request($words[1], array_column($options, 1, 0)) . "\n";
}
