using Serilog;
using Serilog.Events;
using Tansu.Adapters.Stores;
using Tansu.Broker.Settings;
using Tansu.CommandLine;
using Tansu.Engine.Copies;
using Tansu.Engine.Restoring;
using Tansu.Host;
using Tansu.Host.Startup;
using Tansu.Tool.Applying;

namespace Tansu.Testing.Hosting;

/// <summary>The parts of a test's broker that outlast a restart: options, data, clock, faults and log.</summary>
internal sealed class BrokerSetup
{
    /// <summary>The name of the listener for this package's client, which no fault affects.</summary>
    public const string ControlListener = "control";

    /// <summary>The beginnings of the settings that this package decides, or that would have no effect.</summary>
    private static readonly string[] Fixed =
    [
        "STORAGE_", "DATA_STORE", "LISTEN", "ADVERTISED_", "METRICS_", "TLS_", "ADMIN_", "MEMORY_LIMIT", "SCHEMA_",
        "KAFKA_",
    ];

    /// <summary>The broker is alone on its memory, and so never waits for other brokers to act first.</summary>
    private static readonly StoreLimits MemoryLimits = new MemoryStore().Limits with { IsShared = false };

    private readonly MemorySpace _memory = new();
    private readonly string? _directory;
    private readonly string? _parent;

    /// <exception cref="ArgumentException">A setting is unknown, or its value is not allowed.</exception>
    public BrokerSetup(BrokerStart start, Action<string>? log)
    {
        var options = start.Options;
        _directory = start.FullPathOf(options.DataDirectory);
        _parent = start.FullPathOf(options.ForkOf);
        Options = Parse(options);
        try
        {
            var path = start.FullPathOf(Options.Get(BrokerFlags.Apply));
            Tasks = new(StartupTasks.ReadFile(Options.With(BrokerFlags.Apply, path)), kafka: null);
        }
        catch (ClusterFileException invalid)
        {
            throw new ArgumentException(invalid.Message, invalid);
        }

        var level = Options.Get(BrokerFlags.LoggingLevel);
        Log = log is not null
            ? new LoggerConfiguration().MinimumLevel.Is((LogEventLevel)(int)level)
                .WriteTo.Sink(new EscapingSink(new LineSink(log))).CreateLogger()
            : Serilog.Core.Logger.None;
    }

    /// <summary>The options. The first listener is for the relay, and the second for this package's client.</summary>
    public BrokerOptions Options { get; }

    /// <summary>The file of the setting APPLY, for the first start.</summary>
    public StartupTasks Tasks { get; }

    /// <summary>The broker's log.</summary>
    public ILogger Log { get; }

    /// <summary>The broker's clock.</summary>
    public MovedClock Clock { get; } = new();

    /// <summary>The faults that are switched on.</summary>
    public Faults Faults { get; } = new();

    /// <summary>Opens a store. The broker's own, which its flags call memory, has the data of earlier starts.</summary>
    public async Task<IStore> OpenStoreAsync(string url, StoreOptions options, CancellationToken token) =>
        url != "memory://" ? await StoreUrl.OpenAsync(url, options, token)
        : _directory is null ? new MemoryStore(_memory, options) { Limits = MemoryLimits }
        : await FileStore.OpenAsync(_directory, options with { KeepsRoom = false }, token);

    /// <summary>
    /// Makes the store a fork of the prepared directory, if there is one. Call this before the first start.
    /// </summary>
    /// <exception cref="RestoreException">The directory cannot be forked, or the store is not empty.</exception>
    public async Task ForkAsync()
    {
        if (_parent is null)
        {
            return;
        }

        // The parent gets no hold, since no broker deletes anything there.
        var own = _directory is null ? "memory://" : StoreUrl.Of(_directory);
        var request = new CopyRequest(StoreUrl.Of(_parent), own)
        {
            IsFork = true,
            ForkLife = null,
            Open = OpenStoreAsync,
        };
        await using var copy = await ClusterCopy.PlanAsync(request, CancellationToken.None);
        await copy.RunAsync(CancellationToken.None);
    }

    private static BrokerOptions Parse(TansuBrokerOptions options)
    {
        var variables = VariablesOf(options);
        var command = CommandLine.CommandLine.Parse(
            [], ProgramVersion.Text, name => variables.GetValueOrDefault(name), null);
        return command is Command.RunBroker broker
            ? broker.options
            : throw new ArgumentException(((Command.Refuse)command).text, nameof(options));
    }

    private static Dictionary<string, string> VariablesOf(TansuBrokerOptions options)
    {
        var variables = new Dictionary<string, string>(options.Settings);
        var allowed = BrokerFlags.All.Select(static flag => flag.Variable)
            .Where(static name => !Array.Exists(Fixed, beginning => name.StartsWith(beginning, StringComparison.Ordinal)))
            .ToArray();
        if (variables.Keys.Except(allowed).FirstOrDefault() is { } unknown)
        {
            throw new ArgumentException(
                $"The test broker has no setting '{unknown}'. Supported settings: {string.Join(", ", allowed)}.",
                nameof(options));
        }

        variables.TryAdd("GROUP_INITIAL_REBALANCE_DELAY_MS", "0");
        variables["STORAGE_ENGINE"] = "memory://";
        variables["LISTENER_URL"] =
            $"clients={(options.RequiresLogin ? "sasl+tcp" : "tcp")}://127.0.0.1:0,{ControlListener}=tcp://127.0.0.1:0";
        if (options.RequiresLogin)
        {
            variables["ADMIN_USER"] = variables["ADMIN_PASSWORD"] = BrokerStart.Admin;

            // Only this package's client is anonymous. So it works whatever a test does to users and mechanisms.
            variables["SUPER_USERS"] = $"User:ANONYMOUS;{variables.GetValueOrDefault("SUPER_USERS")}";
        }

        return variables;
    }
}
