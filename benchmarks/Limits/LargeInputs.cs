using System.Text;
using System.Text.Json;

namespace Tansu.Benchmarks;

/// <summary>Bodies at the limits of HTTP: ordinary large ones, and those with the most objects for each byte.</summary>
internal static class LargeInputs
{
    /// <summary>Makes the body that requests.txt names. Single quotes here stand for double ones.</summary>
    public static byte[] Body(string name) => name switch
    {
        "none" => [],
        "zeros" => Bytes($"[{Repeat("0", 1_500_000)}]"),
        "small-zeros" => Bytes($"[{Repeat("0", 32_000)}]"),
        "too-long" => new byte[4 << 20],
        "megabyte" => new byte[1_000_000],
        "many-records" => Bytes($"{{'records':[{Repeat("{'value':0}", 10_000)}]}}"),
        "empty-objects" => Bytes($"{{'value':'[{Repeat("{}", 20_000)}]'}}"),
        "long-key" => Bytes($"{{'key':'[{Repeat("{}", 20_000)}]','value':null}}"),
        "metadata-zeros" => Contract($"[{Repeat("0", 1_000_000)}]"),
        "metadata-objects" => Contract($"[{Repeat("{}", 40_000)}]"),
        "avro" => Schema("AVRO", AvroRecord(24_000, static at => $"{{'name':'field_{at}','type':'string'}}")),
        "avro-symbols" => Schema(
            "AVRO", $"{{'type':'enum','name':'E','symbols':[{Join(110_000, static at => $"'s{at:x}'")}]}}"),
        "avro-zeros" => Schema("AVRO", $"{{'type':'int','x':[{Repeat("0", 250_000)}]}}"),
        "avro-aliases" => Schema(
            "AVRO",
            $"{{'type':'fixed','size':1,'name':'{new string('n', 500)}.F',"
                + $"'aliases':[{Join(7000, static at => $"'a{at}'")}]}}"),
        "avro-nested" => Schema("AVRO", new string('[', 100_000)),
        "defaults" => Schema("AVRO", "{'type':'array','items':"
            + AvroRecord(1, static _ => $"{{'name':'f','type':'string','default':'{new string('x', 100_000)}'}}")
            + "}"),
        "json" => Schema(
            "JSON", $"{{'properties':{{{Join(25_000, static at => $"'field_{at}':{{'type':'string'}}")}}}}}"),
        "json-subschemas" => Schema(
            "JSON", $"{{'enum':[{Join(99_000, static at => $"{at}")}],'anyOf':[{Repeat("{}", 29_000)}]}}"),
        "json-patterns" => Schema("JSON", "{'pattern':'a{49000}b{49000}'}"),
        "json-zeros" => Schema("JSON", $"{{'const':[{Repeat("0", 250_000)}]}}"),
        "references" => Schema(
            "JSON",
            "{'$ref':'r0'}",
            $",'references':[{Join(256, static at => $"{{'name':'r{at}','subject':'json','version':1}}")}]"),
        "protobuf" => Schema("PROTOBUF", "syntax = 'proto3';" + Join(
            300,
            static at =>
                $"message M{at} {{ {Join(100, static field => $"string field_{field} = {field + 1};", "\n")} }}",
            "\n")),
        "protobuf-messages" => Schema("PROTOBUF", Join(35_000, static at => $"message M{at}{{}}", "")),
        "protobuf-ranges" => Schema("PROTOBUF", $"message M {{ reserved {Repeat("1", 250_000)}; }}"),
        "protobuf-descriptor" => Schema("PROTOBUF", Convert.ToBase64String(Repeat([0x22, 0], 390_000))),
        _ => throw new ArgumentOutOfRangeException(nameof(name), name, "no such body"),
    };

    /// <summary>Makes the body that registers a schema, with further fields.</summary>
    public static byte[] Schema(string format, string text, string further = "") => Bytes(
        $"{{'schemaType':'{format}','schema':'"
        + text.Replace("'", "\\'", StringComparison.Ordinal).Replace("\n", "\\n", StringComparison.Ordinal)
        + $"'{further}}}");

    public static string AvroRecord(int fields, Func<int, string> field) =>
        $"{{'type':'record','name':'R','fields':[{Join(fields, field)}]}}";

    public static string Join(int count, Func<int, string> item, string separator = ",") =>
        string.Join(separator, Enumerable.Range(0, count).Select(item));

    public static string Repeat(string item, int count) => string.Join(',', Enumerable.Repeat(item, count));

    public static byte[] Repeat(byte[] item, int count) =>
        [.. Enumerable.Repeat(item, count).SelectMany(static bytes => bytes)];

    public static byte[] Bytes(string json) => Encoding.UTF8.GetBytes(json.Replace('\'', '"'));

    /// <summary>Finds a text in a JSON object.</summary>
    public static string TextOf(byte[] json, string name)
    {
        using var document = JsonDocument.Parse(json);
        return document.RootElement.GetProperty(name).ToString();
    }

    private static byte[] Contract(string value) =>
        Schema("AVRO", "'int'", $",'metadata':{{'x':{value}}},'defaultMetadata':{{}}");
}
