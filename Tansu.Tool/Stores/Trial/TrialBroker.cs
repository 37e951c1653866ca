using System.Diagnostics;
using System.Globalization;
using Tansu.Client;
using Tansu.Codec.Platform;
using Tansu.CommandLine;

namespace Tansu.Tool.Stores;

/// <summary>A broker of a trial: this program in a child process, with all its ports on loopback.</summary>
/// <param name="settings">The broker's flags. They travel as variables, because a URL may have a password.</param>
/// <param name="onWarning">Gets the warnings and errors in the broker's log.</param>
internal sealed class TrialBroker(IReadOnlyDictionary<BrokerFlag, string?> settings, Action<string> onWarning)
{
    private const string Marker = "TANSU_TRIAL_BROKER";
    private const string Loopback = "tcp://127.0.0.1:";

    private readonly TaskCompletionSource<string> _ended = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private readonly Dictionary<string, double> _ofEarlierStarts = [];
    private readonly Dictionary<string, double> _metrics = [];
    private volatile Process? _process;
    private Task _watching = Task.CompletedTask;
    private int _metricsPort;

    /// <summary>Whether this process is a broker of a trial.</summary>
    public static bool IsThisProcess => Environment.GetEnvironmentVariable(Marker) is not null;

    /// <summary>The address for clients, which stays the same from the first start on.</summary>
    public BrokerAddress Address { get; private set; } = new("127.0.0.1", 0);

    /// <summary>Gives the broker's last words when it has ended without being killed.</summary>
    public Task<string> Ended => _ended.Task;

    /// <summary>Ends this process when its input closes, so that no broker outlives a killed trial.</summary>
    public static void EndWithParent() => new Thread(static () =>
    {
        using var input = Console.OpenStandardInput();
        input.CopyTo(Stream.Null);
        ThisProcess.End([], exitCode: 1);
    })
    { IsBackground = true }.Start();

    /// <summary>Starts the broker and waits until it serves. Without links it races for each entry.</summary>
    public async Task StartAsync(bool hasLinks, CancellationToken cancellationToken)
    {
        cancellationToken.ThrowIfCancellationRequested();
        var started = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        _watching = WatchAsync(_process = Process.Start(StartOf(hasLinks))!, started);
        await started.Task.WaitAsync(cancellationToken);
    }

    /// <summary>Kills the broker, if it runs.</summary>
    public async Task KillAsync()
    {
        using var process = _process;
        _process = null;
        process?.Kill();
        await _watching;
        foreach (var name in _metrics.Keys)
        {
            _ofEarlierStarts[name] = Total(name);
        }

        _metrics.Clear();
    }

    /// <inheritdoc cref="Suspension.TrySuspendAsync"/>
    public Task<bool> TrySuspendAsync(TimeSpan time, CancellationToken cancellationToken) =>
        Suspension.TrySuspendAsync(_process!, time, cancellationToken);

    /// <summary>Reads the broker's metrics anew.</summary>
    public async Task ScrapeAsync(HttpClient http, CancellationToken cancellationToken)
    {
        string page;
        try
        {
            page = await http.GetStringAsync(new Uri($"http://127.0.0.1:{_metricsPort}/metrics"), cancellationToken);
        }
        catch (HttpRequestException)
        {
            // The broker has ended, and its last words say more than this error.
            return;
        }

        foreach (var line in page.Split('\n'))
        {
            if (line.Split(' ') is [var name, var text]
                && double.TryParse(text, CultureInfo.InvariantCulture, out var value))
            {
                _metrics[name] = value;
            }
        }
    }

    /// <summary>Returns a counter, by its name with labels, over all starts up to the last scrape.</summary>
    public double Total(string counter) =>
        _ofEarlierStarts.GetValueOrDefault(counter) + _metrics.GetValueOrDefault(counter);

    private static int? PortAfter(string words, string line) => line.Split($"{words} {Loopback}", 2) is [_, var rest]
        ? int.Parse(rest.Split(',', ' ')[0], CultureInfo.InvariantCulture)
        : null;

    private ProcessStartInfo StartOf(bool hasLinks)
    {
        var program = Environment.ProcessPath!;
        string[] arguments = Path.GetFileNameWithoutExtension(program) == "dotnet"
            ? [Path.Combine(AppContext.BaseDirectory, "tansu.dll"), "broker"]
            : ["broker"];
        var start = new ProcessStartInfo(program, arguments)
        {
            RedirectStandardInput = true,
            RedirectStandardOutput = true,
            RedirectStandardError = true,
        };

        // The environment may be that of a real broker, whose lake or other stores the trial must not touch.
        foreach (var flag in BrokerFlags.All.Except([BrokerFlags.CommitInterval, BrokerFlags.Shards]))
        {
            start.Environment[flag.Variable] = settings.GetValueOrDefault(flag) ?? "";
        }

        start.Environment[BrokerFlags.ListenerUrl.Variable] = $"{Loopback}{Address.Port}";
        start.Environment[BrokerFlags.MetricsListenerUrl.Variable] = $"{Loopback}0";
        start.Environment[BrokerFlags.LinkUrl.Variable] = hasLinks ? $"{Loopback}0" : "none";
        start.Environment[BrokerFlags.KafkaConfig.Variable] = "none";
        start.Environment[Marker] = "1";
        return start;
    }

    private async Task WatchAsync(Process process, TaskCompletionSource started)
    {
        var errors = process.StandardError.ReadToEndAsync();
        var last = "";
        while (await process.StandardOutput.ReadLineAsync() is { } line)
        {
            last = line;
            _metricsPort = PortAfter("health on", line) ?? _metricsPort;
            if (PortAfter("listens on", line) is { } port)
            {
                Address = Address with { Port = port };
                started.TrySetResult();
            }
            else if (line.Split(' ', 4) is [_, _, "WRN" or "ERR", var warning])
            {
                onWarning(warning);
            }
        }

        await process.WaitForExitAsync();
        var said = $"{last} {await errors}".Trim();
        if (_process == process)
        {
            _ended.TrySetResult($"a broker exited with code {process.ExitCode}: {said}");
        }
    }
}
