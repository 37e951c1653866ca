using System.Buffers;
using System.Text;
using Tansu.Codec;

namespace Tansu.Schemas.Avro;

/// <summary>Reads and writes the records of a file's schema as objects. All faults are invalid data.</summary>
/// <remarks>Records are written by the names of their fields, so a record of another writer fits our schema.</remarks>
public sealed class AvroRecordType(string schema)
{
    private readonly AvroType _root = Parse(schema);

    /// <summary>The text of the record type at a path of fields.</summary>
    public string TextOf(params string[] path) => path.Aggregate(_root, static (type, name) =>
        Array.Find(type.Fields, field => field.Name == name && field.Type.Kind == AvroKind.Record)?.Type
        ?? throw AvroRecord.Lacks(name)).Source.GetRawText();

    /// <summary>Takes a record from the front of some bytes.</summary>
    public AvroRecord Read(ref ReadOnlyMemory<byte> input) => AvroReader.ReadRecord(_root, ref input);

    /// <summary>Appends a record.</summary>
    public void Write(IBufferWriter<byte> output, AvroRecord record) => Write(output, _root, record);

    private static AvroType Parse(string schema)
    {
        try
        {
            return new AvroParser { IsLenient = true }.Parse(schema);
        }
        catch (SchemaException wrong)
        {
            throw new InvalidDataException(wrong.Message);
        }
    }

    private static void Write(IBufferWriter<byte> output, AvroType type, object? value)
    {
        switch (type.Kind, value)
        {
            case (AvroKind.Record, AvroRecord record):
                Array.ForEach(type.Fields, field => Write(output, field.Type, record[field.Name]));
                break;
            case (AvroKind.Array, List<object?> { Count: > 0 } items):
                output.WriteZigZag(items.Count);
                items.ForEach(item => Write(output, type.Parts[0], item));
                output.WriteZigZag(0);
                break;
            case (AvroKind.Map, AvroRecord { Fields.Count: > 0 } map):
                output.WriteZigZag(map.Fields.Count);
                foreach (var (key, item) in map.Fields)
                {
                    Write(output, new(AvroKind.String), key);
                    Write(output, type.Parts[0], item);
                }

                output.WriteZigZag(0);
                break;
            case (AvroKind.Array, List<object?>) or (AvroKind.Map, AvroRecord):
                output.WriteZigZag(0);
                break;
            case (AvroKind.Union, _)
                when Array.FindIndex(type.Parts, part => part.Kind == AvroKind.Null == value is null)
                    is >= 0 and var at:
                output.WriteZigZag(at);
                Write(output, type.Parts[at], value);
                break;
            case (AvroKind.Int or AvroKind.Long, int or long):
                output.WriteZigZag(value as int? ?? (long)value);
                break;
            case (AvroKind.String or AvroKind.Bytes, string or byte[]):
                var bytes = value as byte[] ?? Encoding.UTF8.GetBytes((string)value);
                output.WriteZigZag(bytes.Length);
                output.Write(bytes);
                break;
            default:
                output.Write((type.Kind, value) switch
                {
                    (AvroKind.Null, null) => [],
                    (AvroKind.Boolean, bool flag) => BitConverter.GetBytes(flag),
                    (AvroKind.Float, float real) => BitConverter.GetBytes(real),
                    (AvroKind.Double, double real) => BitConverter.GetBytes(real),
                    (AvroKind.Fixed, byte[] whole) => whole,
                    _ => throw AvroRecord.Lacks($"a value of the type {type}"),
                });
                break;
        }
    }
}
