using System.Globalization;
using System.Text.RegularExpressions;

namespace Tansu.Benchmarks;

/// <summary>Injects a workload's fault: by relays in front of the store, or by a signal to the writer.</summary>
internal sealed partial class Fault(Workload workload) : IDisposable
{
    private static readonly TimeSpan SlowDelay = TimeSpan.FromMilliseconds(500);

    private readonly Dictionary<int, FaultyRelay> _relays = [];
    private FleetBroker? _writer;

    public TimeSpan Duration => TimeSpan.FromSeconds(workload.Number("fault-seconds"));

    /// <summary>The writer's peak memory before the signal, since an exited process reports none.</summary>
    public long WriterPeakBytes { get; private set; }

    /// <summary>Whether a broker has exited in a way that the fault did not ask for.</summary>
    public bool HasCrashed(FleetBroker broker) => broker.ExitCode is { } code
        && !(broker == _writer && (workload.Signal, code) is ("KILL", _) or ("TERM", 0));

    /// <summary>Replaces the addresses of the failing servers in a broker's variables by those of relays.</summary>
    public string[] Reroute(string[] variables) => Array.ConvertAll(variables, variable =>
    {
        var otherTier = variable.StartsWith("STORAGE_ENGINE=", StringComparison.Ordinal) ? "data" : "log";
        var isSpared = workload.Signal is not null || workload["fault-tier"] == otherTier;
        return isSpared ? variable : Address().Replace(variable, RelayTo);
    });

    /// <summary>Runs the fault for its duration. A writer that has exited is then restarted.</summary>
    /// <returns>The time at which the fault ended, which is before the restart.</returns>
    public async Task<double> InjectAsync(Fleet fleet)
    {
        if (workload.Signal is { } signal && fleet.Brokers.Length > 0)
        {
            _writer = await fleet.WriterAsync();
            WriterPeakBytes = _writer.PeakResidentBytes;
            _writer.Signal(signal);
        }

        var end = Task.Delay(Duration);
        SetRelays(workload["fault"], end);
        await end;
        SetRelays("none", end);
        var endMs = SweepProducers.NowMs;
        try
        {
            if (workload.Signal == "STOP")
            {
                _writer?.Signal("CONT");
            }
            else if (_writer is not null)
            {
                await fleet.RestartAsync(_writer);
            }
        }
        catch (InvalidOperationException) when (fleet.Started.Any(HasCrashed))
        {
            // The verdict reports the crash.
        }

        return endMs;
    }

    public void Dispose()
    {
        foreach (var relay in _relays.Values)
        {
            relay.Dispose();
        }
    }

    [GeneratedRegex(@"127\.0\.0\.1:(\d+)")]
    private static partial Regex Address();

    private string RelayTo(Match address)
    {
        var port = int.Parse(address.Groups[1].Value, CultureInfo.InvariantCulture);
        if (!_relays.TryGetValue(port, out var relay))
        {
            relay = new FaultyRelay(port);
            _relays.Add(port, relay);
        }

        return $"{relay.Address}";
    }

    private void SetRelays(string fault, Task end)
    {
        foreach (var relay in _relays.Values)
        {
            relay.Hang = fault == "hang" ? end : Task.CompletedTask;
            relay.Resets = fault == "reset";
            relay.Throttles = fault == "throttle";
            relay.Delay = fault == "slow" ? SlowDelay : TimeSpan.Zero;
        }
    }
}
