using System.Collections.Concurrent;
using System.Globalization;

namespace Tansu.Benchmarks;

/// <summary>Measures a live consumer's end-to-end latency, alone and while other consumers read a backlog.</summary>
internal static class BackfillBenchmark
{
    private const int Consumers = 6;
    private const int BacklogRecordBytes = 20_000;

    /// <summary>Several times the size of Tansu's record cache.</summary>
    private const int BacklogRecords = 15_000;

    private static readonly TimeSpan WarmUp = TimeSpan.FromSeconds(5);
    private static readonly TimeSpan Patience = TimeSpan.FromSeconds(10);

    /// <summary>
    /// 300 records of 1 kB per second. Without idempotence, librdkafka sends a request every 5 ms however many are
    /// waiting. Kafka handles them one at a time, so the queue would grow whenever a request takes longer.
    /// </summary>
    private static readonly Workload Live =
        Workload.Default.With("partitions", "1").With("percent", "5").With("delivery", "idempotent");

    /// <summary>Takes the seconds of each phase, <c>memory=SIZE</c> for Tansu, and <c>against=PATH</c>.</summary>
    public static async Task<int> RunAsync(string[] arguments)
    {
        CultureInfo.DefaultThreadCurrentCulture = CultureInfo.InvariantCulture;
        var seconds = 8;
        var memory = "1GiB";
        foreach (var word in arguments.Where(static word => !ComparedBroker.IsArgument(word)))
        {
            if (word.Split('=') is ["memory", var size])
            {
                memory = size;
            }
            else if (!int.TryParse(word, out seconds) || seconds < 1)
            {
                Console.Error.WriteLine("usage: backfill [seconds] [memory=1GiB] [against=PATH]");
                return 2;
            }
        }

        if (ApacheKafka.FindHome() is null)
        {
            return 2;
        }

        Console.WriteLine($"| Live consumer, p50 / p99 | Alone | Beside {Consumers} fast consumers "
            + $"| Beside {Consumers} slow consumers |\n|---|---|---|---|");
        foreach (var compared in ComparedBroker.All(arguments))
        {
            Console.WriteLine(await Scratch.InDirectoryAsync(async directory =>
            {
                using var broker = await compared.Prepare(directory, memory)();
                return await MeasureAsync(compared, broker, TimeSpan.FromSeconds(seconds));
            }));
        }

        return 0;
    }

    private static async Task<string> MeasureAsync(ComparedBroker compared, OtherProcess broker, TimeSpan phase)
    {
        var address = $"127.0.0.1:{broker.Port}";
        var backlog = ComparedTopic.Create(broker, "backlog", partitions: 12);
        ComparedTopic.Create(broker, Live.Topics[0], Live.Partitions);
        var connecting = BackfillConsumers.ConnectAsync(Consumers, backlog.Name, $"bootstrap.servers={address}");
        BulkLoad.WriteAndRead([backlog], BacklogRecordBytes, TimeSpan.MaxValue, BacklogRecords);
        compared.Settle(broker);
        using var backfill = await connecting;

        using var stop = new CancellationTokenSource();
        ConcurrentBag<Trip> read = [];
        var consuming = new SweepConsumers(Live, address).RunAsync("live", read, stop.Token);
        var producing = new SweepProducers(Live, address, WarmUp + (3 * phase)).RunAsync();
        await Task.Delay(WarmUp);
        List<(double AtMs, long Bytes)> bounds = [(SweepProducers.NowMs, 0)];
        foreach (var nextPace in new[] { 0, BackfillConsumers.SlowProcessingMs, BackfillConsumers.SlowProcessingMs })
        {
            await Task.Delay(phase);
            bounds.Add((SweepProducers.NowMs, (await backfill.SetPaceAsync(nextPace)).Sum()));
        }

        var (answered, sent) = await producing;
        var acknowledged = answered.Count(static trip => trip.WaitMs >= 0);
        var isComplete = SpinWait.SpinUntil(() => read.Count >= sent, Patience);
        await stop.CancelAsync();
        await consuming;
        var cells = bounds.Zip(bounds.Skip(1), (from, to) =>
        {
            var trips = read.Where(trip => trip.SentMs >= from.AtMs && trip.SentMs < to.AtMs);
            double[] waits = [.. trips.Select(static trip => trip.WaitMs).Order()];
            var rate = (to.Bytes - from.Bytes) / (to.AtMs - from.AtMs) / 1000;
            return $"{Medians.At(waits, 0.5):F1} / {Medians.At(waits, 0.99):F1} ms"
                + (from == bounds[0] ? "" : $", backfill at {rate:F0} MB/s");
        });
        return isComplete
            ? $"| {compared.Name} | {string.Join(" | ", cells)} |"
            : $"| {compared.Name} | FAIL: {sent} records sent, {acknowledged} acknowledged, {read.Count} read | | |";
    }
}
