using System.Globalization;
using Tansu.Schemas.Values;

namespace Tansu.Schemas.Protobuf;

/// <summary>A type in common terms, with its field. A message also notes here which fields a datum has.</summary>
internal sealed class ProtobufNode(string name, DataKind kind, Field source, params ProtobufNode[] parts)
    : DataType(name, kind, parts)
{
    /// <summary>The number of Confluent's option <c>field_meta</c>.</summary>
    private const int FieldMeta = 1088;

    public Field Source => source;

    public ProtobufNode[] Nodes => parts;

    /// <summary>The last value of each field in the message that is being read; number 0 for none.</summary>
    public Item[] Found => field ??= new Item[parts.Length];

    /// <summary>The position of the field that each oneof had last.</summary>
    public Dictionary<Oneof, int> Chosen => field ??= [];

    private Dictionary<int, int> Positions =>
        field ??= parts.Index().ToDictionary(part => part.Item.Source.Number, part => part.Index);

    /// <summary>The position of a message's field, or -1. Most messages count their fields from 1.</summary>
    public int PositionOf(int number) => number <= parts.Length && parts[number - 1].Source.Number == number
        ? number - 1
        : Positions.GetValueOrDefault(number, -1);

    /// <summary>The node of a single value that has no parts; null for an ordinary message.</summary>
    public static ProtobufNode? ScalarOf(string name, Field source) => source.Type switch
    {
        FieldType.Bool => new(name, DataKind.Boolean, source),
        FieldType.Int32 or FieldType.SInt32 or FieldType.SFixed32 => new(name, DataKind.Int, source),
        FieldType.UInt64 or FieldType.Fixed64 => new(name, DataKind.Decimal, source) { Precision = 20 },
        FieldType.Float => new(name, DataKind.Float, source),
        FieldType.Double => new(name, DataKind.Double, source),
        FieldType.String => new(name, DataKind.Text, source),
        FieldType.Enum => new(name, DataKind.Text, source) { IsEnum = true },
        FieldType.Bytes => new(name, DataKind.Bytes, source),
        FieldType.Message or FieldType.Group => source.Message!.File.IsBuiltIn ? BuiltInOf(name, source) : null,
        _ => new(name, DataKind.Long, source),
    };

    private static ProtobufNode? BuiltInOf(string name, Field source)
    {
        switch (source.Message!.FullName)
        {
            case "google.protobuf.Timestamp":
                return new(name, DataKind.Timestamp, source);
            case "google.type.Date":
                return new(name, DataKind.Date, source);
            case "google.type.TimeOfDay":
                return new(name, DataKind.Time, source);
            case "google.protobuf.Struct" or "google.protobuf.Value" or "google.protobuf.ListValue":
                return new(name, DataKind.Text, source) { IsJson = true };
            case "confluent.type.Decimal":
                var digits = Parameter(source, "precision");
                var precision = digits ?? Decimals.MaxPrecision;
                var scale = Parameter(source, "scale") ?? (digits is null ? -1 : 0);
                return Decimals.IsType(precision, scale)
                    ? new(name, DataKind.Decimal, source) { Precision = precision, Scale = scale }
                    : new(name, DataKind.Text, source);
            case var _ when source.Message.WellKnownName is { } known && WellKnown.IsWrapper(known):
                var inner = ScalarOf(name, source.Message.Fields[0])!;
                return new(name, inner.Kind, source) { Precision = inner.Precision };
            default:
                return null;
        }
    }

    /// <summary>Reads a number among the parameters of a field's <c>field_meta</c>; null if it has none.</summary>
    public static int? Parameter(Field source, string key)
    {
        try
        {
            var text = Wire.Items(source.Options).Where(option => option.Number == FieldMeta)
                .SelectMany(meta => Wire.Items(meta.Bytes)).Where(member => member.Number == 2)
                .Select(entry => Wire.Items(entry.Bytes).OrderBy(item => item.Number).Select(item => item.Text))
                .LastOrDefault(entry => entry.FirstOrDefault() == key)?.Last();
            return int.TryParse(text, CultureInfo.InvariantCulture, out var number) ? number : null;
        }
        catch (SchemaException)
        {
            // A schema may give Confluent's number to an option of its own.
            return null;
        }
    }
}
