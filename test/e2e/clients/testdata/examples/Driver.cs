// Runs the commands hold, write, end and fail (see driver_test.go) with the C# example.
using System;
using System.Collections.Generic;
using System.IO;
using System.Linq;
using System.Text;
using System.Threading.Tasks;

Console.InputEncoding = new UTF8Encoding(false);
while (Console.ReadLine() is string line)
{
    string[] words = line.Split(' ');
    var options = words.Skip(2).Select(option => option.Split('=', 2)).ToDictionary(pair => pair[0], pair => pair[1]);
    Console.WriteLine(await RequestAsync(words[1], options));
}

static void Log(string name, DistLock.Hold hold) =>
    File.AppendAllText(Environment.GetEnvironmentVariable("LOG")!, $"{name} {hold.Token}\n");

static async Task<string> WriteAsync(DistLock.Hold hold)
{
    try
    {
        await hold.CheckAsync();
    }
    catch (DistLock.Lost e)
    {
        return $"Lost {e.Message}";
    }
    Log("write", hold);
    return "written";
}

static async Task WorkAsync(DistLock.Hold hold)
{
    Log("enter", hold);
    Console.WriteLine($"held {hold.Token}");
    string? command;
    while ((command = Console.ReadLine()) == "write") Console.WriteLine(await WriteAsync(hold));
    if (command == "fail") throw new Failure();
}

static async Task<string> RequestAsync(string name, Dictionary<string, string> options)
{
    int waitSeconds = int.Parse(options.GetValueOrDefault("waitSeconds", "600"));
    try
    {
        await (options.TryGetValue("key", out string? key)
            ? DistLock.HoldAsync(name, key, waitSeconds, WorkAsync)
            : DistLock.HoldAsync(name, waitSeconds, WorkAsync));
        return "ok";
    }
    catch (Failure)
    {
        return "failed";
    }
    catch (ArgumentException e)
    {
        return $"Invalid {e.Message}";
    }
    catch (Exception e) when (e is DistLock.Busy or DistLock.Unavailable or DistLock.Lost)
    {
        return $"{e.GetType().Name} {e.Message}";
    }
}

sealed class Failure : Exception;
