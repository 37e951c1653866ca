using static Tansu.Benchmarks.JobRun;

namespace Tansu.Benchmarks;

/// <summary>Jobs that parse records, beside DuckDB and libraries for Node.js.</summary>
internal static class SchemaJobs
{
    public static async Task TablesAsync(JobRun run)
    {
        var plain = await run.TansuAsync();
        plain.Write("orders", Orders.Lines);
        var peer = DuckDb(plain, "select * from read_ndjson('orders')") / Orders.Count;
        var filled = plain.Fill(plain.NewTopic(), Orders.Keyed);
        var ours = await TableAsync(plain, filled, "tansu.lake.schema=infer", Orders.Count);
        Show("Iceberg from plain JSON", JobUnit.Record, ours / Orders.Count, "DuckDB", peer);

        var (broker, topic) = await WithSchemaAsync(run, "order.json --type json");
        broker.Shell($"tansu cat produce {topic} --value-subject {topic}-value <orders");
        ours = await TableAsync(broker, topic, "", Orders.Count);
        Show("Iceberg from JSON with a schema", JobUnit.Record, ours / Orders.Count, "DuckDB", peer);
    }

    public static async Task DebeziumAsync(JobRun run)
    {
        (int, int, bool)[] shapes = [(60_000, 6, true), (20_000, 46, true), (60_000, 6, false)];
        foreach (var (count, columns, withSchemas) in shapes)
        {
            var broker = await run.TansuAsync();
            var changes = Orders.Changes(count, columns, withSchemas);
            var topic = broker.Fill(broker.NewTopic(), changes.Select(static one => $"{one.Key}\t{one.Value}"));
            broker.Write("changes", changes.Select(static one => one.Value));
            var at = withSchemas ? "payload." : "";
            var lastRows = $"select unnest(arg_max({at}after, {at}source.lsn))";
            var peer = DuckDb(broker, $"{lastRows} from read_ndjson('changes', sample_size=100) group by {at}after.id");
            var rows = changes.DistinctBy(static one => one.Key).Count();
            var ours = await TableAsync(broker, topic, "tansu.lake.mode=cdc", rows);
            var job = $"Iceberg from Debezium, {columns} columns{(withSchemas ? "" : ", no schemas")}";
            Show(job, JobUnit.Record, ours / count, "DuckDB", peer / count);
        }
    }

    /// <summary>Counts only the time that validation adds to producing.</summary>
    public static async Task ValidationAsync(JobRun run)
    {
        var (broker, topic) = await WithSchemaAsync(run, "order.json --type json");
        var batches = Orders.Batches(size: 180, count: 1800, repeats: 40, prefix: "\0\0\0\0\u0001");
        var plain = Cost(broker, 2, RecordJobs.Producing(broker, batches, 72_000));
        (string, string)[] configs =
        [
            ("confluent.value.schema.validation", "true"),
            ("tansu.schema.validation", "data"),
            ("tansu.value.schema.subject", $"{topic}-value"),
        ];
        var validated = Cost(broker, 2, RecordJobs.Producing(broker, batches, 72_000, configs));
        var peer = broker.SecondsOf("node \"$PEERS/validate.js\" <orders") / Orders.Count;
        Show("JSON Schema validation", JobUnit.Record, validated - plain, "Ajv", peer);
    }

    public static async Task ProtobufAsync(JobRun run)
    {
        var (broker, topic) = await WithSchemaAsync(run, "order.proto --type protobuf");
        var ours = Cost(broker, $"tansu cat produce {topic} --value-subject {topic}-value <orders", Orders.Count);
        var peer = $"node \"$PEERS/encode.js\" <orders >encoded && kcat -b $B -P -t {topic} -D @@END@@ -l encoded";
        var theirs = Cost(broker, peer, Orders.Count);
        Show("`cat produce` with Protobuf", JobUnit.Record, ours, "protobuf.js and kcat", theirs);
    }

    private static async Task<(JobServer Broker, string Topic)> WithSchemaAsync(JobRun run, string schema)
    {
        var broker = await run.TansuAsync();
        broker.Write("orders", Orders.Lines);
        var topic = broker.NewTopic();
        broker.Shell($"tansu schema register {topic}-value \"$PEERS\"/{schema}");
        return (broker, topic);
    }

    // Turns the table on, and returns the CPU seconds until it has all rows. The broker must have no other table.
    private static async Task<double> TableAsync(JobServer broker, string topic, string configs, int rows)
    {
        broker.Shell($"tansu config set --topic {topic} tansu.lake.commit.ms=1000");
        var before = broker.SecondsWithCommands;
        broker.Shell($"tansu config set --topic {topic} tansu.lake=iceberg {configs}");
        await broker.UntilAsync("tansu_lake_rows", rows);
        await broker.UntilAsync("tansu_lake_lag", 0);
        var seconds = broker.SecondsWithCommands - before;
        return await broker.Process.MetricAsync("tansu_lake_dead_letters") == 0
            ? seconds
            : throw new InvalidOperationException("the table has rejected records");
    }

    private static double DuckDb(JobServer broker, string query)
    {
        var python = Environment.GetEnvironmentVariable("PEER_PYTHON") ?? "artifacts/duckdb/bin/python";
        return broker.SecondsOf($"'{Path.GetFullPath(python)}' \"$PEERS/parquet.py\" \"{query}\"");
    }
}
