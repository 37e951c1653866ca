using System.Collections.Concurrent;
using System.ComponentModel;
using System.Diagnostics;
using System.Text;
using System.Text.Json;
using System.Threading.Channels;

namespace Tansu.Testing.Remote;

/// <summary>
/// The .NET 10 process that runs this process's brokers. All share it, so that .NET compiles the broker only once. The
/// child ends when its standard input does, and so with this process.
/// </summary>
internal sealed class ChildProcess
{
    /// <summary>The variables by which debuggers, profilers and hosts would load their code into the child.</summary>
    private static readonly string[] NotInherited =
    [
        "DOTNET_STARTUP_HOOKS", "DOTNET_ADDITIONAL_DEPS", "DOTNET_DiagnosticPorts", "DOTNET_ROLL_FORWARD",
        "CORECLR_ENABLE_PROFILING",
    ];

    private static readonly object Starting = new();
    private static ChildProcess? _shared;

    private readonly ConcurrentDictionary<long, TaskCompletionSource<JsonElement>> _calls = new();
    private readonly ConcurrentDictionary<long, ChannelWriter<string>> _logs = new();
    private readonly Process _process;
    private long _lastId;

    /// <summary>The error for all calls after the child's end; null while it runs.</summary>
    private volatile string? _end;

    private ChildProcess()
    {
        var start = new ProcessStartInfo(BrokerFiles.FindDotnet(), [BrokerFiles.FindProgram()])
        {
            RedirectStandardInput = true,
            RedirectStandardOutput = true,
            RedirectStandardError = true,
            StandardInputEncoding = new UTF8Encoding(encoderShouldEmitUTF8Identifier: false),
            CreateNoWindow = true,
        };
        Array.ForEach(NotInherited, name => start.Environment.Remove(name));
        try
        {
            _process = Process.Start(start)!;
        }
        catch (Win32Exception failure)
        {
            throw new InvalidOperationException($"Tansu.Testing cannot start .NET 10: {failure.Message}", failure);
        }

        // Both pipes get threads of their own, since tests may block all threads of the pool.
        var errors = Task.Factory.StartNew(
            _process.StandardError.ReadToEnd,
            CancellationToken.None,
            TaskCreationOptions.LongRunning,
            TaskScheduler.Default);
        new Thread(() => ReadReplies(errors)) { IsBackground = true, Name = "Tansu.Testing" }.UnsafeStart();
    }

    /// <summary>Whether the child has ended, and all its brokers with it.</summary>
    public bool HasEnded => _end is not null;

    /// <summary>Returns the child, and first starts one if none runs.</summary>
    /// <exception cref="InvalidOperationException">The broker's files or .NET 10 are missing.</exception>
    public static ChildProcess Shared()
    {
        lock (Starting)
        {
            return _shared is { HasEnded: false } ? _shared : _shared = new ChildProcess();
        }
    }

    /// <summary>Returns the number for a new broker, whose log goes to this channel.</summary>
    public long AddBroker(ChannelWriter<string> log)
    {
        var id = Interlocked.Increment(ref _lastId);
        _logs[id] = log;
        return id;
    }

    /// <summary>Forgets the channel of a broker's log.</summary>
    public void RemoveBroker(long id) => _logs.TryRemove(id, out _);

    /// <summary>Calls a broker's method, and returns its result or its exception.</summary>
    public Task<JsonElement> CallAsync(long broker, string method, object?[] arguments)
    {
        var call = new Call(
            Interlocked.Increment(ref _lastId), broker, method, Array.ConvertAll(arguments, Messages.ElementOf));
        var outcome = _calls[call.Id] = new(TaskCreationOptions.RunContinuationsAsynchronously);
        try
        {
            Messages.Write(_process.StandardInput.BaseStream, call);
        }
        catch (IOException)
        {
            // The child has ended. The reading thread learns why, and then fails the call.
        }

        FailCallsIfEnded();
        return outcome.Task;
    }

    private void ReadReplies(Task<string> errors)
    {
        var unreadable = "";
        try
        {
            foreach (var reply in Messages.Read<Reply>(_process.StandardOutput.BaseStream))
            {
                Deliver(reply);
            }
        }
        catch (Exception failure) when (failure is JsonException or IOException)
        {
            unreadable = $"Its output is not a valid response: {failure.Message} ";
            _process.Kill();
        }

        _process.WaitForExit();
        _end =
            $"The broker process exited with code {_process.ExitCode}. {unreadable}{errors.Result}".TrimEnd();
        FailCallsIfEnded();
    }

    private void Deliver(Reply reply)
    {
        if (reply.LogLine is { } line)
        {
            _logs.GetValueOrDefault(reply.Id)?.TryWrite(line);
        }
        else if (_calls.TryRemove(reply.Id, out var outcome))
        {
            if (reply.Error is { } text)
            {
                outcome.SetException(
                    reply.IsArgumentError ? new ArgumentException(text) : new InvalidOperationException(text));
            }
            else
            {
                outcome.SetResult(reply.Result);
            }
        }
    }

    private void FailCallsIfEnded()
    {
        if (_end is not { } text)
        {
            return;
        }

        foreach (var id in _calls.Keys)
        {
            Deliver(new Reply(id) { Error = text });
        }
    }
}
