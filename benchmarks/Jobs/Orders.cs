using System.Text;
using System.Text.Encodings.Web;
using System.Text.Json;
using Tansu.Codec.Records;

namespace Tansu.Benchmarks;

/// <summary>The jobs' input: nested JSON of about 350 bytes, with some accents and escapes.</summary>
internal static class Orders
{
    public const int Count = 200_000;

    private static readonly JsonSerializerOptions Json =
        new() { Encoder = JavaScriptEncoder.UnsafeRelaxedJsonEscaping };

    public static string[] Lines { get; } = Generate();

    public static IEnumerable<string> Keyed => Lines.Select(static order => $"{order[7..19]}\t{order}");

    /// <summary>Makes uncompressed batches of the first orders, with a prefix for each value.</summary>
    public static byte[][] Batches(int size, int count, int repeats, string prefix = "")
    {
        var batches = Lines.Take(count).Chunk(size).Select(orders =>
        {
            var builder = new RecordBatchBuilder();
            foreach (var order in orders)
            {
                var now = DateTimeOffset.UtcNow.ToUnixTimeMilliseconds();
                builder.Append(now, Encoding.UTF8.GetBytes(order[7..19]), Encoding.UTF8.GetBytes(prefix + order));
            }

            return builder.Build();
        });
        return [.. Enumerable.Repeat(batches.ToArray(), repeats).SelectMany(static copy => copy)];
    }

    /// <summary>Makes Debezium's updates of random rows.</summary>
    public static (string Key, string Value)[] Changes(int count, int columns, bool withSchemas)
    {
        var random = new Random(9);
        Dictionary<string, object> Row(int id, string text) => new(
            Enumerable.Range(0, columns - 6).Select(at => KeyValuePair.Create<string, object>(
                $"column_{at}", at % 2 == 1 ? text.Substring(7 + (at % 20), 8) : id * at % 1009)))
        {
            ["id"] = id,
            ["name"] = text[7..27],
            ["status"] = "PAID",
            ["cents"] = random.Next(9999),
            ["total"] = random.Next(9999) / 100.0,
            ["note"] = text[^40..^2],
        };
        var source = new Dictionary<string, object>
        {
            ["version"] = "3.7.1.Final",
            ["connector"] = "postgresql",
            ["name"] = "shop",
            ["ts_ms"] = 1_700_000_000_000,
            ["snapshot"] = "false",
            ["db"] = "shop",
            ["schema"] = "public",
            ["table"] = "orders",
            ["txId"] = 7,
            ["lsn"] = 0,
        };
        var change = new Dictionary<string, object>
        {
            ["before"] = Row(0, Lines[0]),
            ["after"] = Row(0, Lines[0]),
            ["source"] = source,
            ["op"] = "u",
            ["ts_ms"] = 1_700_000_000_000,
            ["ts_ns"] = 0,
        };
        var keySchema = SchemaOf(new Dictionary<string, object> { ["id"] = 0 });
        var valueSchema = SchemaOf(change);
        string Wrap(string schema, string payload) =>
            withSchemas ? $"{{\"schema\":{schema},\"payload\":{payload}}}" : payload;
        return [.. Enumerable.Range(0, count).Select(index =>
        {
            var id = random.Next(count);
            source["lsn"] = 1000 + index;
            change["before"] = null!;
            change["after"] = Row(id, Lines[index]);
            change["ts_ns"] = 1_700_000_000_000_000_000 + index;
            return (Wrap(keySchema, $"{{\"id\":{id}}}"), Wrap(valueSchema, JsonSerializer.Serialize(change, Json)));
        })];
    }

    // Describes a value as Kafka Connect's JSON converter does.
    private static string SchemaOf(object value, string? field = null)
    {
        var type = value switch
        {
            Dictionary<string, object> fields =>
                $"\"struct\",\"fields\":[{string.Join(',', fields.Select(static it => SchemaOf(it.Value, it.Key)))}]",
            string => "\"string\"",
            double => "\"double\"",
            _ => "\"int64\"",
        };
        var name = field == "source" ? ",\"name\":\"io.debezium.connector.postgresql.Source\"" : "";
        return $"{{\"type\":{type},\"optional\":true{name}{(field is null ? "" : $",\"field\":\"{field}\"")}}}";
    }

    private static string[] Generate()
    {
        const string Words = "leave at the door ring twice gift fragile call before noon second floor back entrance "
            + "invoice neighbour café größe \\\"urgent\\\" no plastic";
        var random = new Random(7);
        string Pick(string words) => random.GetItems(words.Split(' '), 1)[0];
        string Line() => $"{{\"sku\":\"SKU-{random.Next(1 << 15):D5}\",\"count\":{random.Next(1, 9)},"
            + $"\"cents\":{random.Next(1 << 13)}}}";
        string Order(int index) =>
            $$"""{"id":"{{random.GetHexString(32, lowercase: true)}}","at":{{1_700_000_000_000 + (index * 37)}},"""
            + $"\"customer\":{{\"id\":{random.Next(1 << 20)},\"name\":\"{Pick("Ada Bo Cy Di Zoë Fay Gil Hu")} "
            + $"{Pick("Oak Elm Ash Fir Yew Lärche Pine Birch")}\",\"country\":\"{Pick("DE FR US JP")}\"}},"
            + $"\"status\":\"{(random.Next(128) == 0 ? "REFUSED" : Pick("PAID SENT OPEN"))}\","
            + $"\"total\":{random.Next(1 << 16) / 100.0:F2},\"tags\":{Pick("""[] ["web"] ["app","sale"]""")},"
            + $"\"lines\":[{LargeInputs.Join(random.Next(1, 5), _ => Line())}],"
            + $"\"note\":\"{string.Join(' ', random.GetItems(Words.Split(' '), random.Next(9)))}\"}}";
        return [.. Enumerable.Range(0, Count).Select(Order)];
    }
}
