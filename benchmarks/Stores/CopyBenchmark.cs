using System.Buffers;
using System.Diagnostics;
using System.Globalization;
using System.Net;
using Microsoft.FSharp.Collections;
using Tansu.Adapters.Stores;
using Tansu.Codec.Records;
using Tansu.Domain;
using Tansu.Engine;
using Tansu.Engine.Copies;
using Tansu.Log;

namespace Tansu.Benchmarks;

/// <summary>
/// Measures forks of a small and of a large cluster, and a restore beside plain GETs and PUTs of the same objects. The
/// store is the timed S3 server.
/// </summary>
internal static class CopyBenchmark
{
    private const int Partitions = 64;
    private const int ChunkBytes = 2 << 20;
    private const int ChunksOfObject = 4;
    private const int Rounds = 3;

    private static readonly TimeSpan Patience = TimeSpan.FromMinutes(1);

    /// <summary>Takes the mebibytes that the restore copies.</summary>
    public static async Task<int> RunAsync(string[] arguments)
    {
        var mebibytes = arguments.Length > 0 ? int.Parse(arguments[0], CultureInfo.InvariantCulture) : 1024;
        using var s3 = new TimedS3(IPAddress.Loopback) { Folder = Directory.CreateTempSubdirectory("tansu-copy-") };
        foreach (var variable in s3.Variables.Select(static variable => variable.Split('=', 2)))
        {
            Environment.SetEnvironmentVariable(variable[0], variable[1]);
        }

        await FillAsync("s3://test/small", 1024, hasObjects: false);
        await FillAsync("s3://test/large", 100 * 1024, hasObjects: false);
        await FillAsync("s3://test/whole", mebibytes, hasObjects: true);
        await CompareAsync(
            ("a fork of 1 GiB", round => CopyAsync("s3://test/small", $"s3://test/small-{round}", isFork: true)),
            ("a fork of 100 GiB", round => CopyAsync("s3://test/large", $"s3://test/large-{round}", isFork: true)));
        await CompareAsync(
            ($"plain GETs and PUTs of {mebibytes} MiB",
                round => CopyPlainlyAsync("s3://test/whole", $"s3://test/plain-{round}")),
            ("a restore of them", round => CopyAsync("s3://test/whole", $"s3://test/whole-{round}", isFork: false)));
        return 0;
    }

    /// <summary>Times two kinds of work in turns, and prints their medians.</summary>
    private static async Task CompareAsync(params (string Name, Func<int, Task> Work)[] runs)
    {
        var times = Array.ConvertAll(runs, static _ => new List<double>());
        for (var turn = 0; turn < Rounds * runs.Length; turn++)
        {
            var clock = Stopwatch.StartNew();
            await runs[turn % runs.Length].Work(turn);
            times[turn % runs.Length].Add(clock.Elapsed.TotalSeconds);
        }

        var medians = Array.ConvertAll(times, static all => Medians.At([.. all.Order()], 0.5));
        foreach (var (run, median) in runs.Zip(medians))
        {
            Console.WriteLine($"{run.Name}: {median:F2} s, {median / medians[0]:F2} times");
        }
    }

    private static async Task CopyAsync(string from, string to, bool isFork)
    {
        await using var copy = await ClusterCopy.PlanAsync(new CopyRequest(from, to) { IsFork = isFork }, default);
        await copy.RunAsync(default);
    }

    private static async Task CopyPlainlyAsync(string from, string to)
    {
        await using var source = await StoreUrl.OpenAsync(from, StoreOptions.Default, default);
        await using var target = await StoreUrl.OpenAsync(to, StoreOptions.Default, default);
        var parallel = new ParallelOptions { MaxDegreeOfParallelism = new CopyRequest(from, to).ParallelCopies };
        await Parallel.ForEachAsync(source.Blobs.ListAsync("data/", default), parallel, async (one, token) =>
        {
            var buffer = ArrayPool<byte>.Shared.Rent((int)one.Length);
            var content = buffer.AsMemory(0, (int)one.Length);
            await source.Blobs.ReadAsync(one.Name, 0, content, token);
            await target.Blobs.PutAsync(one.Name, new ReadOnlySequence<byte>(content), token);
            ArrayPool<byte>.Shared.Return(buffer);
        });
    }

    /// <summary>
    /// Makes a cluster whose index has this many bytes of records, and lets a broker page it. A fork reads no segment,
    /// so its parent can do without them.
    /// </summary>
    private static async Task FillAsync(string url, int mebibytes, bool hasObjects)
    {
        await Console.Error.WriteLineAsync($"filling {url}");
        await using var store = await StoreUrl.OpenAsync(url, StoreOptions.Default, default);
        var options = new ClusterOptions { AdvertisedHost = "127.0.0.1", AdvertisedPort = 9092 };
        await using var cluster = await Cluster.OpenAsync(store, options, default);
        var topic = new NewTopic(
            "load", TopicId.NewTopicId(Guid.NewGuid()), Partitions, 1, MapModule.Empty<string, string>());
        await cluster.SubmitAsync(CatalogCommand.NewCreateTopics([topic], false), Patience);
        var (shard, writer, count) =
            (cluster.Shards[0].Replica, Guid.NewGuid(), (int)(((long)mebibytes << 20) / ChunkBytes / Partitions));
        var nowMs = shard.NowMs;
        var builder = new RecordBatchBuilder();
        builder.Append(nowMs, null, new byte[ChunkBytes], []);
        var batch = builder.Build();
        string NameOf(int partition, int index) =>
            DataObjectName.Make("shard-0", nowMs + index, writer, partition / ChunksOfObject);
        var contents = Enumerable.Range(0, Partitions).Select(partition => new ChunksReplaced(
            new TopicPartition(topic.Id, partition),
            0,
            count - 1,
            [],
            [.. Enumerable.Range(0, count).Select(index => new Chunk(
                index,
                index,
                ChunkSource.NewSegment(NameOf(partition, index)),
                partition % ChunksOfObject * batch.Length,
                batch.Length,
                nowMs))],
            [],
            0,
            0)).ToArray();
        var bounds = Array.ConvertAll(contents, one => new PartitionBounds(one.Partition, 0, count, []));
        await shard.SubmitAsync(ShardCommand.NewRestorePartitions(bounds, contents, nowMs), Payload.None, Patience);
        await cluster.HousekeepAsync();
        await Parallel.ForAsync(0, hasObjects ? count : 0, async (index, token) =>
        {
            // A restore checks the batches, with their offsets.
            var bytes = new byte[batch.Length * ChunksOfObject];
            for (var position = 0; position < bytes.Length; position += batch.Length)
            {
                batch.CopyTo(bytes, position);
                RecordBatchEditor.SetBaseOffset(bytes.AsSpan(position), index);
            }

            for (var partition = 0; partition < Partitions; partition += ChunksOfObject)
            {
                await store.Blobs.PutAsync(NameOf(partition, index), new ReadOnlySequence<byte>(bytes), token);
            }
        });
        await cluster.StopAsync(Patience);
    }
}
