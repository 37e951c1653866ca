using System.Diagnostics;
using System.Globalization;
using Tansu.Adapters.Stores;
using Tansu.Domain;
using Tansu.Engine;
using Tansu.Log;
using static Tansu.Benchmarks.FleetBenchmark;

namespace Tansu.Benchmarks;

/// <summary>
/// Measures a standby on S3: its lag and its costs under two loads, a planned switch, and a promotion.
/// </summary>
internal static class StandbyBenchmark
{
    private const string Url = "s3://test/fleet", StandbyUrl = "s3://test/standby?env=STANDBY";
    private const string Lag = "tansu_standby_lag_seconds";

    /// <summary>
    /// Takes the seconds of a load, and any of the parts <c>directory</c>, <c>s3</c>, <c>switch</c> and <c>distant</c>.
    /// </summary>
    public static async Task<int> RunAsync(string[] arguments)
    {
        CultureInfo.DefaultThreadCurrentCulture = CultureInfo.InvariantCulture;
        var duration = TimeSpan.FromSeconds(double.Parse(arguments.FirstOrDefault("20"), CultureInfo.InvariantCulture));
        Console.WriteLine("| what | result | beside | ratio | goal |");
        Console.WriteLine("|---|---|---|---|---|");
        foreach (var part in arguments.Length > 1 ? arguments[1..] : ["directory", "s3", "switch"])
        {
            if (part == "switch")
            {
                await MoveAsync();
                continue;
            }

            if (part == "distant")
            {
                await Task.WhenAll(SustainAsync("1GiB", 16, duration), SustainAsync("256MiB", 12, duration));
                await SustainAsync("256MiB", 16, duration);
                continue;
            }

            await FollowAsync(part, new Load("320 records/s", 500, 320, duration, MostLagSeconds: 2));
            await FollowAsync(part, new Load("20 MB/s", 100_000, 200, duration * 2, MostLagSeconds: 5));
        }

        return 0;
    }

    private static string[] VariablesOf(TimedS3 standby) =>
        [$"STANDBY_STORE={StandbyUrl}", .. standby.Variables[1..].Select(static one => $"STANDBY_{one}")];

    private static long SumOf(S3Counts counts) => counts.Puts + counts.Gets + counts.OfCatalog;

    private static async Task FollowAsync(string source, Load load)
    {
        var what = $"{source}, {load.Name}";
        var frames = RecordFrames.NamedFrames(RecordFrames.TopicName, Fleet.Partitions, load.BatchBytes, 500);
        using var server = new TimedS3(System.Net.IPAddress.Loopback);
        var (alone, followed) = (await LoadAsync(null), await LoadAsync(server));
        foreach (var (name, share, most) in new[] { ("p50", 0.5, 1.1), ("p99", 0.99, 1.3) })
        {
            var (with, without) = (Medians.At(followed, share), Medians.At(alone, share));
            Row($"{what}: produce {name}, beside no standby", with, without, "ms", $"{most}", with <= without * most);
        }

        async Task<double[]> LoadAsync(TimedS3? standby)
        {
            var folder = Directory.CreateTempSubdirectory("tansu-standby-");
            string[] own = source == "s3" ? [] : [$"STORAGE_ENGINE={StoreUrl.Of(folder.FullName)}"];
            try
            {
                using var fleet = await Fleet.StartAsync(
                    new(1) { Reroute = first => [.. first, .. own, .. standby is null ? [] : VariablesOf(standby)] });
                var port = fleet.Brokers[0].Address.Port;
                await TimedProducers.RunAsync(port, frames, 50, TimeSpan.FromSeconds(3));
                await UntilCurrentAsync(fleet);
                await (standby is null || load.BatchBytes > 1000
                    ? Task.CompletedTask
                    : CountIdleAsync(source, standby));
                var (before, written, lags) = (server.Counts, server.WrittenBytes, new List<double>());
                var loading = TimedProducers.RunAsync(port, frames, load.PerSecond, load.Duration);
                while (await Task.WhenAny(loading, Task.Delay(100)) != loading)
                {
                    lags.Add(await fleet.SumAsync(Lag));
                }

                if (standby is not null)
                {
                    var lag = Medians.At([.. lags.Order()], 0.99);
                    Row($"{what}: lag p99", lag, 0, "s", $"{load.MostLagSeconds} s", lag <= load.MostLagSeconds);
                    var puts = standby.Counts.Since(before).Puts / load.Duration.TotalSeconds;
                    Row($"{what}: PUTs a second", puts, 0, "", "2, and those for bytes");
                    await UntilCurrentAsync(fleet);
                    var (copied, sent) =
                        (standby.WrittenBytes - written, (await loading).Length * (double)frames[0].Length);
                    Row(
                        $"{what}: copied, beside received",
                        copied / 1e6, sent / 1e6, "MB", "1.3", copied <= sent * 1.3);
                }

                return [.. (await loading).Order()];
            }
            finally
            {
                folder.Delete(recursive: true);
            }
        }
    }

    /// <summary>Prints the highest lag of a standby in another region, for each quarter of a steady load.</summary>
    private static async Task SustainAsync(string memory, int megabytesPerSecond, TimeSpan duration)
    {
        const int BatchBytes = 100_000;
        using var standby = new TimedS3(System.Net.IPAddress.Loopback)
        {
            HasTail = false,
            DistanceMs = 70,
            BytesPerMs = 25_000,
            Folder = Directory.CreateTempSubdirectory("tansu-standby-"),
        };
        string[] settings = [$"MEMORY_LIMIT={memory}", "COMPACTION_INTERVAL=15000", .. VariablesOf(standby)];
        using var fleet = await Fleet.StartAsync(new(1) { KeepsFiles = true, Settings = settings });
        await UntilCurrentAsync(fleet);
        var frames = RecordFrames.NamedFrames(RecordFrames.TopicName, Fleet.Partitions, BatchBytes, 500);
        var perSecond = megabytesPerSecond * 1e6 / BatchBytes;
        var loading = TimedProducers.RunAsync(fleet.Brokers[0].Address.Port, frames, perSecond, duration);
        var lags = new List<double>();
        while (await Task.WhenAny(loading, Task.Delay(500)) != loading)
        {
            lags.Add(await fleet.SumAsync(Lag));
        }

        await loading;
        foreach (var (index, quarter) in lags.Chunk((lags.Count + 3) / 4).Index())
        {
            Row($"{memory}, {megabytesPerSecond} MB/s: highest lag in quarter {index + 1}", quarter.Max(), 0, "s");
        }
    }

    private static async Task CountIdleAsync(string what, TimedS3 standby)
    {
        var before = standby.Counts;
        await Task.Delay(TimeSpan.FromSeconds(10));
        var count = SumOf(standby.Counts.Since(before));
        Row($"{what}: requests in ten idle seconds", count, 0, "", "0", count == 0);
    }

    /// <summary>Switches three brokers there and back under load. Then loses their store, and promotes.</summary>
    private static async Task MoveAsync()
    {
        using TimedS3 first = new(System.Net.IPAddress.Loopback), second = new(System.Net.IPAddress.Loopback);
        await PretendRetainedAsync(first, second);
        string[] variables = [.. first.Variables, .. VariablesOf(second)];
        using var fleet = await Fleet.StartAsync(new(3) { Reroute = _ => variables });
        await UntilCurrentAsync(fleet);
        await using (var clients = new FleetClients(fleet, new ClientLoad()))
        {
            foreach (var way in (string[])["there", "back"])
            {
                await clients.WarmUpAsync();
                var (waits, _) = await clients.WatchAsync(
                    TimeSpan.FromSeconds(3),
                    () => ToolAsync("standby", "switch", "--no-check", "--bootstrap-server", fleet.Bootstrap));
                Row(
                    $"a switch {way}: the longest wait of a record",
                    waits[^1] / 1000, 0, "s", "3 s", waits[^1] <= 3000);
            }
        }

        await UntilCurrentAsync(fleet);
        Array.ForEach(fleet.Brokers, static broker => broker.Signal("KILL"));
        first.Dispose();
        var clock = Stopwatch.StartNew();
        await ToolAsync("promote", StandbyUrl);
        await fleet.JoinAsync();
        var frames = RecordFrames.NamedFrames(RecordFrames.TopicName, 1, 500, 500);
        await TimedProducers.RunAsync(fleet.Brokers[^1].Address.Port, frames, 1, TimeSpan.FromSeconds(1));
        var seconds = clock.Elapsed.TotalSeconds;
        Row("`promote`, a broker's start, and the first record", seconds, 0, "s", "5 s", seconds <= 5);

        Task ToolAsync(params string[] words) => Task.Run(() => OtherProcess.Run(
            new("env", [.. variables, OtherProcess.BrokerProgram, .. words, "--execute"])
            {
                RedirectStandardOutput = true,
            },
            "see its message"));
    }

    /// <summary>
    /// Makes a cluster with the real index of 100 GiB. Both stores list its segments, which hold zeros.
    /// </summary>
    private static async Task PretendRetainedAsync(TimedS3 first, TimedS3 second)
    {
        const int Partitions = 100, ChunkBytes = 2 << 20, ChunksOfSegment = 4, Chunks = 512;
        first.UseAs("bench");
        await using var store = await StoreUrl.OpenAsync(Url, StoreOptions.Default, default);
        await using var cluster = await Cluster.OpenAsync(
            store, new ClusterOptions { AdvertisedHost = "127.0.0.1", AdvertisedPort = 1 }, default);
        var (id, zeros) = (TopicId.NewTopicId(Guid.NewGuid()), new byte[ChunkBytes * ChunksOfSegment]);
        var nowMs = DateTimeOffset.UtcNow.ToUnixTimeMilliseconds();
        await cluster.SubmitAsync(
            CatalogCommand.NewCreateTopics([new("retained", id, Partitions, 1, new([]))], false), Fleet.Patience);
        TopicPartition[] keys = [.. Enumerable.Range(0, Partitions).Select(index => new TopicPartition(id, index))];
        var filling = ShardCommand.NewRestorePartitions(
            [.. keys.Select(static key => new PartitionBounds(key, 0, Chunks, []))],
            [.. keys.Select(key => new ChunksReplaced(
                key, 0, Chunks - 1, [],
                [.. Enumerable.Range(0, Chunks).Select(offset => ChunkOf(key, offset))], [], 0, 0))],
            nowMs);

        // The commit first looks up each of these segments, since they seem to be old uploads.
        await cluster.Shards[0].Replica.SubmitAsync(filling, Payload.None, TimeSpan.FromMinutes(5));
        await cluster.HousekeepAsync();
        var retained = cluster.Shards[0].Replica.Current.State.Partitions.Values.Sum(PartitionModule.sizeBytes);
        Row("retained", retained / (double)(1 << 30), 0, "GiB");
        await cluster.LeaveAsync(Fleet.Patience);

        Chunk ChunkOf(TopicPartition key, int offset)
        {
            var segment = (offset / ChunksOfSegment * Partitions) + key.Partition;
            var name = DataObjectName.Make(ClusterShard.LogName(0), nowMs - 600_000 + segment, id.Value, segment);
            first.Pretend($"fleet/blobs/{name}", zeros);
            second.Pretend($"standby/blobs/{name}", zeros);
            return new(
                offset, offset, ChunkSource.NewSegment(name), offset % ChunksOfSegment * ChunkBytes, ChunkBytes, nowMs);
        }
    }

    private static async Task UntilCurrentAsync(Fleet fleet)
    {
        using var late = new CancellationTokenSource(Fleet.Patience);
        do
        {
            await Task.Delay(TimeSpan.FromSeconds(1), late.Token);
        }
        while (await fleet.SumAsync(Lag) > 0);
    }

    private sealed record Load(string Name, int BatchBytes, double PerSecond, TimeSpan Duration, double MostLagSeconds);
}
