using System.Text.Json.Nodes;
using Tansu.Codec.Messages;
using static Tansu.Benchmarks.JobRun;

namespace Tansu.Benchmarks;

/// <summary>Jobs of the tool and the console, beside kcat and the shell's commands.</summary>
internal static class ToolJobs
{
    /// <summary>Makes kcat read without pauses, and verify checksums as Tansu does.</summary>
    private const string Read = "kcat -b $B -C -e -q -X fetch.wait.max.ms=10 -X queued.min.messages=1000000 "
        + "-X queued.max.messages.kbytes=500000 -X check.crcs=true -t";

    public static async Task SearchAsync(JobRun run)
    {
        var broker = await run.TansuAsync();
        var topic = broker.Fill(broker.NewTopic(), Orders.Keyed);

        // With /dev/null as its output, grep would not have to print, or even to search on after its first match.
        var peer = Cost(broker, $"{Read} {topic} | grep -iF REFUSED >found", Orders.Count);
        var ours = Cost(broker, $"tansu cat consume --search REFUSED {topic} >found", Orders.Count);
        Show("`cat consume --search`", JobUnit.Record, ours, "kcat and grep", peer);

        using var http = new HttpClient { BaseAddress = new($"http://127.0.0.1:{broker.Process.MetricsPort}") };
        ours = Cost(broker, 2, () =>
        {
            for (long? next = 0; next < Orders.Count;)
            {
                var path = $"/api/records?topic={topic}&partition=0&from={next}&search=refused&ignoreCase=true";
                using var page = http.Send(new(HttpMethod.Get, path)).EnsureSuccessStatusCode();
                next = (long?)JsonNode.Parse(page.Content.ReadAsStream())!["next"];
            }

            return Orders.Count;
        });
        Show("Search in the console", JobUnit.Record, ours, "kcat and grep", peer);
    }

    public static async Task ResendAsync(JobRun run)
    {
        var broker = await run.TansuAsync();
        var (from, to) = (broker.Fill(broker.NewTopic(6), Orders.Keyed), broker.NewTopic(6));
        var ours = Cost(broker, $"tansu cat resend {from} --to {to} --execute", Orders.Count);
        var peer = Cost(broker, $@"{Read} {from} -K '\t' | kcat -b $B -P -t {to} -K '\t'", Orders.Count);
        Show("`cat resend`", JobUnit.Record, ours, "Two kcats", peer);
    }

    /// <summary>Lists topics of two partitions, each with records and a group.</summary>
    public static async Task TopicListAsync(JobRun run)
    {
        var broker = await run.TansuAsync();
        var client = broker.Connect();
        foreach (var names in Enumerable.Range(0, 5000).Select(static index => $"topic-{index:D4}").Chunk(100))
        {
            new LimitRun(broker.Process, 0).CreateTopics(names, partitions: 2);
            client.Send(JobRequests.Produce(names, [0, 1], RecordFrames.Batch(200, 100)));
            client.Expect<ProduceResponse>(JobRequests.ProduceVersion);
            Array.ForEach(names, name => client.Send(CoordinatorJobs.Commit($"group-of-{name}", name, 2, offset: 1)));
            Array.ForEach(names, _ => client.Expect<OffsetCommitResponse>(CoordinatorJobs.CommitVersion));
        }

        var ours = Cost(broker, "tansu topic list", 1);
        Show("`topic list`, 5,000 topics", JobUnit.Run, ours, "`kcat -L`", Cost(broker, "kcat -b $B -L", 1));
    }

    public static async Task BackupAsync(JobRun run)
    {
        var broker = await run.TansuAsync();
        var batches = Orders.Batches(size: 2500, count: 12_000, repeats: 50);
        broker.Producer(broker.NewTopic(50), batches, partitions: 50)();
        CompareCopies("1 MB batches", broker, batches.Sum(static batch => batch.Length));

        foreach (var isMerged in new[] { false, true })
        {
            run.StopTansu();
            broker = await run.TansuAsync(isMerged ? ["--compaction-interval", "2000"] : []);

            // A producer with keys sends a record to each of many partitions in one request.
            var batch = RecordFrames.Batch(330, 330);
            var frame = JobRequests.Produce([broker.NewTopic(50)], [.. Enumerable.Range(0, 50)], batch);
            JobRequests.InStep<ProduceResponse>(broker.Connect(1), 1500, JobRequests.ProduceVersion, _ => frame)();
            if (isMerged)
            {
                await broker.UntilAsync("tansu_compaction_backlog_bytes", 0);
                broker.UntilQuiet();
            }

            CompareCopies(isMerged ? "merged single records" : "single records", broker, 1500 * 50 * batch.Length);
        }
    }

    private static void CompareCopies(string shape, JobServer broker, double bytes)
    {
        static string Each(string command, string folder) => $"find {folder} -type f -exec {command} {{}} +";
        static string Copy(string from) =>
            $"cp -r --reflink=never {from} $N && {Each("sync", "$N")} && {Each("cksum", "$N")}";
        void Row(string command, string stores, string name, string peer, int rounds)
        {
            var ours = Cost(broker, $"tansu {command} {stores}", bytes, rounds);
            Show($"`{command}`, {shape}", JobUnit.Byte, ours, name, Cost(broker, peer, bytes, rounds));
        }

        Row("backup", "\"$PWD/data\" \"$PWD/copy\" --execute", "cp, sync and cksum", Copy("data"), rounds: 1);
        Row("restore", "\"$PWD/copy\" \"$PWD/$N\" --execute", "cp, sync and cksum", Copy("copy"), rounds: 1);
        Row("check", "\"$PWD/data\"", "cksum", Each("cksum", "data"), rounds: 2);
    }
}
