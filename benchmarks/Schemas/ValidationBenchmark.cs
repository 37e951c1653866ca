using System.Diagnostics;
using System.Text;
using System.Text.Json;
using Tansu.Adapters.Stores;
using Tansu.Broker.Producing;
using Tansu.Codec.Records;
using Tansu.Domain.Schemas;
using Tansu.Engine;
using Tansu.Engine.Schemas;
using Tansu.Schemas;
using Tansu.Schemas.Formats;

namespace Tansu.Benchmarks;

/// <summary>Measures the time that schema validation takes for a record, beside work that needs no schema.</summary>
internal static class ValidationBenchmark
{
    private const int Records = 500;
    private const int ValueBytes = 200;

    private static readonly (string Format, string Text)[] Orders =
    [
        ("AVRO", """
            {"type":"record","name":"Order","fields":[{"name":"id","type":"long"},{"name":"customer","type":"string"},
            {"name":"status","type":{"type":"enum","name":"Status","symbols":["NEW","PAID"]}},
            {"name":"total","type":"double"},{"name":"lines","type":{"type":"array","items":{"type":"record",
            "name":"Line","fields":[{"name":"sku","type":"string"},{"name":"count","type":"int"}]}}},
            {"name":"note","type":["null","string"]}]}
            """),
        ("PROTOBUF", """
            syntax = "proto3";
            message Order { int64 id = 1; string customer = 2; Status status = 3; double total = 4;
              repeated Line lines = 5; string note = 6; }
            message Line { string sku = 1; int32 count = 2; }
            enum Status { NEW = 0; PAID = 1; }
            """),
        ("JSON", """
            {"type":"object","required":["id","customer"],"additionalProperties":false,"properties":{
            "id":{"type":"integer"},"customer":{"type":"string"},"status":{"enum":["NEW","PAID"]},
            "total":{"type":"number","minimum":0},"lines":{"type":"array","items":{"type":"object","properties":{
            "sku":{"type":"string"},"count":{"type":"integer"}}}},"note":{"type":"string"}}}
            """),
    ];

    public static async Task<int> RunAsync(string[] args)
    {
        var time = TimeSpan.FromSeconds(args is [var seconds] ? int.Parse(seconds, null) : 5);
        await using var cluster = await Cluster.OpenAsync(
            new MemoryStore(new MemorySpace(), StoreOptions.Default),
            new ClusterOptions { AdvertisedHost = "localhost", AdvertisedPort = 9092 },
            CancellationToken.None);
        Console.WriteLine($"| ns for a value of {ValueBytes} bytes | batch checks | reading the order as JSON | `id` | `data` |");
        Console.WriteLine("|---|---|---|---|---|");
        foreach (var (format, text) in Orders)
        {
            var (version, _) = await cluster.Schemas.Registrar.RegisterAsync(
                format, new SchemaRequest(format, text, []));
            var (batch, json) = BatchOf(SchemaFormats.Parse(format, text, []), version.Id);
            Func<Task>[] works =
            [
                () => Require(RecordBatchValidator.Validate(batch, new RecordBatchLimits()).IsValid),
                () => Require(CountTokens(json) > 0),
                () => ValidateAsync(cluster.Schemas, batch, new SchemaRule(false, format, false, true, false)),
                () => ValidateAsync(cluster.Schemas, batch, new SchemaRule(false, format, false, true, true)),
            ];
            var times = Array.ConvertAll(works, static _ => new List<double>());
            for (var run = Stopwatch.StartNew(); run.Elapsed < time;)
            {
                foreach (var (work, nanoseconds) in works.Zip(times))
                {
                    var begun = Stopwatch.GetTimestamp();
                    await work();
                    nanoseconds.Add(Stopwatch.GetElapsedTime(begun).TotalNanoseconds / Records);
                }
            }

            // The first half of the rounds warms up.
            var medians = times.Select(static all => (int)Medians.Of(all.Skip(all.Count / 2)));
            Console.WriteLine($"| {format} | {string.Join(" | ", medians)} |");
        }

        return 0;
    }

    /// <summary>Makes a batch of orders whose note fills the value, and returns one of them as JSON too.</summary>
    private static (byte[] Batch, byte[] Json) BatchOf(Schema schema, int id)
    {
        for (var note = ""; ; note += "n")
        {
            var json = Encoding.UTF8.GetBytes($$"""
                {"id":1234567890123,"customer":"ada@example.com","status":"PAID","total":59.9,"lines":[{"sku":"A-100","count":1},{"sku":"B-200","count":2},{"sku":"C-300","count":3}],"note":"{{note}}"}
                """);
            using var document = JsonDocument.Parse(json);
            var value = Framing.Write(id, schema.Encode(document.RootElement, isFramed: true));
            if (value.Length >= ValueBytes)
            {
                var builder = new RecordBatchBuilder();
                for (var index = 0; index < Records; index++)
                {
                    builder.Append(0, null, value, []);
                }

                return (builder.Build(), json);
            }
        }
    }

    private static int CountTokens(byte[] json)
    {
        var tokens = 0;
        for (var index = 0; index < Records; index++)
        {
            for (var reader = new Utf8JsonReader(json); reader.Read();)
            {
                tokens++;
            }
        }

        return tokens;
    }

    private static async Task ValidateAsync(SchemaRegistry registry, byte[] batch, SchemaRule rule) =>
        await Require((await new SchemaValidator(registry).FaultsAsync(batch, [rule], CancellationToken.None)).Count == 0);

    private static Task Require(bool isValid) =>
        isValid ? Task.CompletedTask : throw new InvalidOperationException("the records are refused");
}
