using System.Buffers;
using System.Buffers.Binary;
using System.Text;
using System.Text.Json.Nodes;
using Tansu.Codec;
using Tansu.Lake.Tables;

namespace Tansu.Lake.Iceberg;

/// <summary>A record of a manifest or of a manifest list, by the names of its fields.</summary>
internal sealed class AvroRecord : Dictionary<string, object?>
{
    public T Need<T>(string name) =>
        this.GetValueOrDefault(name) is T value ? value : throw new InvalidDataException($"a manifest lacks {name}");

    /// <summary>The entries of a map, each with a key and a value.</summary>
    public IEnumerable<AvroRecord> Pairs(string name) =>
        (this.GetValueOrDefault(name) as List<object?> ?? []).OfType<AvroRecord>();

    public long Number(string name) => NumberOrNull(name) ?? Need<long>(name);

    public long? NumberOrNull(string name) => this.GetValueOrDefault(name) switch
    {
        int number => number,
        long number => number,
        _ => null,
    };
}

/// <summary>A type of Iceberg's subset of Avro, which reads and writes boxed values.</summary>
/// <remarks>Records are written by the names of their fields, so a record of another writer fits our schema.</remarks>
/// <param name="Kind">Avro's name of the type, or "union".</param>
/// <param name="Schema">The type's JSON.</param>
/// <param name="Parts">The fields of a record, the branches of a union, or the element of an array.</param>
internal sealed record AvroType(string Kind, JsonNode Schema, params (string Name, AvroType Type)[] Parts)
{
    public AvroType this[string field] =>
        Array.Find(Parts, part => part.Name == field).Type
        ?? throw new InvalidDataException($"a manifest lacks {field}");

    public static AvroType Parse(string schema) => Parse(Json.Parse(schema), []);

    public static long ReadLong(ref ReadOnlySpan<byte> input)
    {
        var bits = 0UL;
        for (var shift = 0; shift < 70; shift += 7)
        {
            var next = Take(ref input, 1)[0];
            bits |= (ulong)(next & 127) << shift;
            if (next < 128)
            {
                return (long)(bits >> 1) ^ -(long)(bits & 1);
            }
        }

        throw new InvalidDataException("a manifest has a number that is too long");
    }

    public static ReadOnlySpan<byte> ReadBytes(scoped ref ReadOnlySpan<byte> input) =>
        Take(ref input, ReadLong(ref input));

    public static ReadOnlySpan<byte> Take(scoped ref ReadOnlySpan<byte> input, long count)
    {
        var taken = count >= 0 && count <= input.Length
            ? input[..(int)count]
            : throw new InvalidDataException("a manifest ends too early");
        input = input[taken.Length..];
        return taken;
    }

    /// <summary>Reads the number of elements in the next block of an array or map; 0 at the end.</summary>
    public static long ReadCount(ref ReadOnlySpan<byte> input)
    {
        var count = ReadLong(ref input);
        if (count < 0)
        {
            ReadLong(ref input);
            count = -count;
        }

        return count <= input.Length ? count : throw new InvalidDataException("a manifest ends too early");
    }

    public static void WriteLong(IBufferWriter<byte> output, long value) => output.WriteZigZag(value);

    public static void WriteBytes(IBufferWriter<byte> output, ReadOnlySpan<byte> bytes)
    {
        WriteLong(output, bytes.Length);
        output.Write(bytes);
    }

    public object? Read(ref ReadOnlySpan<byte> input)
    {
        switch (Kind)
        {
            case "record":
                var record = new AvroRecord();
                foreach (var (name, type) in Parts)
                {
                    record[name] = type.Read(ref input);
                }

                return record;
            case "array":
                List<object?> items = [];
                for (long count; (count = ReadCount(ref input)) > 0;)
                {
                    for (; count > 0; count--)
                    {
                        items.Add(Parts[0].Type.Read(ref input));
                    }
                }

                return items;
            case "union":
                var branch = ReadLong(ref input);
                return branch >= 0 && branch < Parts.Length
                    ? Parts[branch].Type.Read(ref input)
                    : throw new InvalidDataException("a manifest has an unknown branch of a union");
            default:
                return Kind switch
                {
                    "null" => null,
                    "boolean" => Take(ref input, 1)[0] != 0,
                    "int" => (int)ReadLong(ref input),
                    "long" => ReadLong(ref input),
                    "float" => BinaryPrimitives.ReadSingleLittleEndian(Take(ref input, 4)),
                    "double" => BinaryPrimitives.ReadDoubleLittleEndian(Take(ref input, 8)),
                    "string" => Encoding.UTF8.GetString(ReadBytes(ref input)),
                    "bytes" => ReadBytes(ref input).ToArray(),
                    "fixed" => Take(ref input, Schema.Number("size")).ToArray(),
                    _ => throw new InvalidDataException("a manifest has a type that Iceberg does not use"),
                };
        }
    }

    public void Write(IBufferWriter<byte> output, object? value)
    {
        switch (Kind, value)
        {
            case ("record", AvroRecord record):
                foreach (var (name, type) in Parts)
                {
                    type.Write(output, record.GetValueOrDefault(name));
                }

                break;
            case ("array", List<object?> items):
                if (items.Count > 0)
                {
                    WriteLong(output, items.Count);
                    items.ForEach(item => Parts[0].Type.Write(output, item));
                }

                WriteLong(output, 0);
                break;
            case ("union", _)
                when Array.FindIndex(Parts, part => part.Type.Kind == "null" == value is null) is >= 0 and var branch:
                WriteLong(output, branch);
                Parts[branch].Type.Write(output, value);
                break;
            case ("null", null):
                break;
            case ("boolean", bool flag):
                output.Write([flag ? (byte)1 : (byte)0]);
                break;
            case ("int" or "long", int or long):
                WriteLong(output, value as int? ?? (long)value);
                break;
            case ("string" or "bytes", string or byte[]):
                WriteBytes(output, IcebergSchema.BytesOf(value));
                break;
            case ("float", float) or ("double", double) or ("fixed", byte[]):
                output.Write(IcebergSchema.BytesOf(value));
                break;
            default:
                throw new InvalidDataException($"a manifest lacks a value of the type {Kind}");
        }
    }

    /// <summary>Only a fixed type may be used again by its name, so no type contains itself.</summary>
    private static AvroType Parse(JsonNode schema, Dictionary<string, AvroType> named)
    {
        if (schema is JsonArray branches)
        {
            return new("union", schema, [.. branches.OfType<JsonNode>().Select(branch => ("", Parse(branch, named)))]);
        }

        var kind = schema is JsonObject ? schema.Text("type") : schema.ToString();
        AvroType type = kind switch
        {
            "record" => new(
                kind, schema,
                [.. schema.Items("fields").Select(field => (field.Text("name"), Parse(field.Need("type"), named)))]),
            "array" => new(kind, schema, ("", Parse(schema.Need("items"), named))),
            _ => named.GetValueOrDefault(kind) ?? new(kind, schema),
        };
        if (kind == "fixed")
        {
            named[schema.Text("name")] = type;
        }

        return type;
    }
}
