#nullable enable

using System;
using System.Diagnostics;
using System.IO;
using System.Net;
using System.Net.Http;
using System.Text.Json;
using System.Text.Json.Nodes;
using System.Threading;
using System.Threading.Tasks;

/// <summary>Runs a function under a lock, through `kubectl distlock agent` (docs/services/agent.md).</summary>
public static class DistLock
{
    public sealed class Busy(string message) : Exception(message); // The lock is held. The function has not run.
    public sealed class Unavailable(string message) : Exception(message); // The lock might be free. The function has not run.
    public sealed class Lost(string message) : Exception(message); // Another holder might have overlapped the function.

    const double AgentTimeout = 30; // how many seconds the agent can take to respond, beyond the requested wait

    // By default, HttpClient ends a wait after 100 seconds, and drains a disposed response before it closes the connection.
    static readonly HttpClient Http = new(new SocketsHttpHandler { UseProxy = false, MaxResponseDrainSize = 0 })
    {
        Timeout = Timeout.InfiniteTimeSpan,
    };

    public static Task HoldAsync(string name, int waitSeconds, Func<Hold, Task> work) =>
        RunAsync(name, waitSeconds, new JsonObject(), work);

    /// <summary>Holds a per-key lock. The agent rejects a key that is null.</summary>
    public static Task HoldAsync(string name, string key, int waitSeconds, Func<Hold, Task> work) =>
        RunAsync(name, waitSeconds, new JsonObject { ["key"] = key }, work);

    static async Task RunAsync(string name, int waitSeconds, JsonObject fields, Func<Hold, Task> work)
    {
        fields["waitSeconds"] = waitSeconds;
        using Response stream = await RequestAsync(HttpMethod.Post, $"/v1/locks/{Uri.EscapeDataString(name)}", fields, waitSeconds);
        if (stream.Status != HttpStatusCode.OK)
        {
            throw (int)stream.Status switch
            {
                409 => new Busy(stream.Error),
                408 or 502 or 503 => new Unavailable(stream.Error),
                _ => new ArgumentException(stream.Error),
            };
        }
        var hold = new Hold(stream);
        try
        {
            string? loss = await hold.LossAsync(); // the process might have been paused since the grant
            if (loss != null) throw new Unavailable(loss);
            await work(hold);
            await hold.CheckAsync();
        }
        finally
        {
            await hold.ReleaseAsync();
        }
    }

    static async Task<Response> RequestAsync(HttpMethod method, string path, JsonObject? fields = null, int waitSeconds = 0)
    {
        string address = Environment.GetEnvironmentVariable("DISTLOCK_AGENT") ?? "127.0.0.1:7717";
        using var timeout = new CancellationTokenSource(TimeSpan.FromSeconds(Math.Max(waitSeconds, 0) + AgentTimeout));
        using var request = new HttpRequestMessage(method, $"http://{address}{path}");
        request.Headers.Host = "localhost";
        request.Headers.Authorization = new("Bearer", Environment.GetEnvironmentVariable("DISTLOCK_AGENT_SECRET"));
        request.Content = new StringContent(fields?.ToJsonString() ?? "");
        HttpResponseMessage? response = null;
        try
        {
            // Without ResponseHeadersRead, HttpClient would read the endless body.
            response = await Http.SendAsync(request, HttpCompletionOption.ResponseHeadersRead, timeout.Token);
            var body = new StreamReader(await response.Content.ReadAsStreamAsync());
            string line = await body.ReadLineAsync(timeout.Token) ?? "{}";
            return new Response(response.StatusCode, JsonNode.Parse(line)!, body);
        }
        catch (Exception e) when (e is HttpRequestException or IOException or OperationCanceledException or JsonException)
        {
            response?.Dispose();
            throw new Unavailable($"no response from the agent at {address}: {e.Message}: check that kubectl distlock agent is running");
        }
    }

    /// <summary>A status, the first line of the body, and the rest of the body.</summary>
    internal sealed record Response(HttpStatusCode Status, JsonNode Line, StreamReader Body) : IDisposable
    {
        public string Error => (string?)Line["error"] ?? $"status {Status}";

        public void Dispose() => Body.Dispose();
    }

    /// <summary>One acquisition of a lock.</summary>
    public sealed class Hold
    {
        readonly string path;
        volatile string? loss;

        internal Hold(Response stream) // the lock is held for as long as this response stays open
        {
            path = $"/v1/holds/{stream.Line["id"]}";
            Token = long.Parse((string)stream.Line["token"]!);
            _ = WatchAsync(stream.Body);
        }

        /// <summary>The fencing token.</summary>
        public long Token { get; }

        /// <summary>Throws Lost unless the API server confirms the hold.</summary>
        public async Task CheckAsync()
        {
            string? reason = await LossAsync();
            if (reason != null) throw new Lost(reason);
        }

        /// <summary>Returns why the hold has ended, or null if the API server confirms it.</summary>
        internal async Task<string?> LossAsync()
        {
            while (loss == null)
            {
                var sinceAsked = Stopwatch.StartNew();
                try
                {
                    using Response response = await RequestAsync(HttpMethod.Get, path);
                    if (response.Status != HttpStatusCode.OK) loss = response.Error;
                    double validFor = (double?)response.Line["validForSeconds"] ?? 0;
                    if (sinceAsked.Elapsed.TotalSeconds < validFor) break; // otherwise, a pause has outdated the response
                }
                catch (Unavailable e)
                {
                    loss = e.Message;
                }
            }
            return loss;
        }

        internal async Task ReleaseAsync()
        {
            try
            {
                using Response response = await RequestAsync(HttpMethod.Delete, path);
            }
            catch (Unavailable)
            {
                // Closing the stream also releases the lock, and otherwise the lease expires.
            }
        }

        async Task WatchAsync(StreamReader lines)
        {
            string? reported = null;
            try
            {
                while (reported == null && await lines.ReadLineAsync() is string line)
                {
                    reported = (string?)JsonNode.Parse(line)!["lost"];
                }
            }
            finally
            {
                loss = reported ?? "the agent has closed the connection";
            }
        }
    }
}
