using System.Diagnostics;

namespace Tansu.Benchmarks;

/// <summary>A column of the comparison: a Tansu binary, or Kafka with one setting.</summary>
internal sealed record ComparedBroker(string Name, string? Binary, string Setting = "")
{
    /// <summary>Tansu starts a maintenance run at most 15 s after a load.</summary>
    private static readonly TimeSpan MaintenanceDelay = TimeSpan.FromSeconds(15);

    /// <summary>The values of all counted rounds, by row.</summary>
    public OrderedDictionary<string, List<double>> Figures { get; } = [];

    /// <summary>Lists the brokers. An argument <c>against=PATH</c> adds an earlier release.</summary>
    public static ComparedBroker[] All(string[] arguments) =>
    [
        new("Tansu", OtherProcess.BrokerProgram),
        new("Kafka, syncing", null, "log.flush.interval.messages=1"),
        new("Kafka, defaults", null),
        .. arguments.Where(IsArgument).Select(static word => new ComparedBroker("Earlier", word.Split('=', 2)[1])),
    ];

    public static bool IsArgument(string word) => word.StartsWith("against=", StringComparison.Ordinal);

    public void Add(IEnumerable<(string Row, double Value)> measured)
    {
        foreach (var (row, value) in measured)
        {
            Figures.TryAdd(row, []);
            Figures[row].Add(value);
        }
    }

    /// <summary>Prepares an empty directory, and returns the function that starts the broker.</summary>
    public Func<Task<OtherProcess>> Prepare(string directory, string memoryLimit) => Binary is null
        ? ApacheKafka.Prepare(ApacheKafka.FindHome()!, directory, $"{Setting}\ngroup.initial.rebalance.delay.ms=0")
        : () => OtherProcess.StartBrokerAsync(Binary, $"file://{directory}/store", "--memory-limit", memoryLimit);

    /// <summary>Waits until the background work after a load has finished, and its pages are on the disk.</summary>
    public void Settle(OtherProcess process)
    {
        var clock = Stopwatch.StartNew();
        for (var isBusy = Binary is not null; isBusy;)
        {
            var (before, isEarly) = (process.ProcessorSeconds, clock.Elapsed < MaintenanceDelay);
            Thread.Sleep(TimeSpan.FromSeconds(1.5));
            isBusy = isEarly || process.ProcessorSeconds - before > 0.025;
        }

        KafkaBenchmark.Sync();
    }
}
