using System.Runtime.CompilerServices;
using System.Text.Json;
using Tansu.Schemas.Values;

namespace Tansu.Schemas.Avro;

/// <summary>A schema of Apache Avro 1.11. Logical types only change the JSON of a value.</summary>
internal sealed class AvroSchema : Schema
{
    internal static readonly string TooDeep = $"values are nested more than {MaxDepth} deep";

    /// <summary>The most memory for a character of a schema. An enum with short symbols needs most.</summary>
    private const int HeapBytesPerCharacter = 32;

    private readonly AvroType _root;
    private readonly string[] _referenced;
    private StrongBox<JsonPlace>? _top;

    public AvroSchema(string text, IReadOnlyList<(string Name, string Text)> references, bool isLenient = false)
    {
        var parser = new AvroParser();
        var names = new HashSet<string>();
        long length = text.Length;
        foreach (var reference in references.DistinctBy(static reference => reference.Text))
        {
            length += reference.Text.Length;

            // Two references may lead to different versions of a third. The first counts, as in Confluent's registry.
            parser.IsLenient = !names.Add(reference.Name) || isLenient;
            try
            {
                parser.Parse(reference.Text);
            }
            catch (SchemaException wrong)
            {
                throw new SchemaException($"in the reference {AvroType.Brief(reference.Name)}: {wrong.Message}");
            }
        }

        _referenced = [.. parser.Named.Keys];
        parser.IsLenient = isLenient;
        _root = parser.Parse(text);
        HeapBytes = 512 + (HeapBytesPerCharacter * length) + (sizeof(char) * parser.NamesLength);
        Text = AvroPrinter.Print(_root, _referenced, sorts: false);
        if (Text.Length > MaxLength)
        {
            throw new SchemaException($"the stored schema exceeds {MaxLength} characters: split it with references");
        }

        Flaw = new AvroDefaults().ProblemOf(parser.Named.Values.ExceptBy(_referenced, static type => type.FullName));
    }

    public override string Format => "AVRO";

    public override string Text { get; }

    public override string NormalText => AvroPrinter.Print(_root, _referenced, sorts: true);

    public override long HeapBytes { get; }

    /// <summary>The position of a whole datum, from which the unions in its JSON are found.</summary>
    public JsonPlace Top => (_top ??= new(HasWrappedUnions() ? new JsonPlace(_root) : default)).Value;

    public override string ResolvedText(bool normalizes) => AvroPrinter.Print(_root, [], normalizes);

    public override bool HasField(string name) => _root.Kind == AvroKind.Record && _root.Positions!.ContainsKey(name);

    /// <summary>Whether a datum that fits both schemas has the same fields and values by each.</summary>
    public bool Agrees(AvroSchema older, ReadOnlySpan<byte> datum) =>
        IsRaw || older.IsRaw ? IsRaw == older.IsRaw : AvroReader.Agree(_root, older._root, datum);

    public override IReadOnlyList<string> ProblemsReading(Schema writer) => writer is AvroSchema avro
        ? AvroCompatibility.Problems(_root, avro._root)
        : [$"an AVRO schema cannot read {writer.Format}"];

    public override string? ProblemOf(ReadOnlyMemory<byte> datum, bool isFramed) =>
        IsRaw ? null : AvroReader.Read(_root, datum.Span, json: null);

    public override string? TypeNameOf(ReadOnlyMemory<byte> datum, bool isFramed) =>
        _root.Kind == AvroKind.Record ? _root.FullName : null;

    public override void Decode(ReadOnlyMemory<byte> datum, bool isFramed, Utf8JsonWriter json, bool isReadable = false)
    {
        if (IsRaw)
        {
            AvroReader.WriteBytes(json, _root.Logical, datum.Span, isReadable);
        }
        else if ((ProblemOf(datum, isFramed) ?? AvroReader.Read(_root, datum.Span, json, isReadable)) is { } problem)
        {
            throw new SchemaException(problem);
        }
    }

    public override byte[] Encode(JsonElement value, bool isFramed)
    {
        var datum = AvroWriter.Write(_root, value);

        // The length ends with its first byte below 0x80.
        return IsRaw ? datum[(datum.AsSpan().IndexOfAnyInRange((byte)0, (byte)0x7F) + 1)..] : datum;
    }

    public DatumWalker NewWalker() => new AvroWalker(_root, IsRaw);

    internal override void DecodeForTable(ReadOnlyMemory<byte> datum, bool isFramed, Utf8JsonWriter json)
    {
        if (IsRaw)
        {
            Decode(datum, isFramed, json, isReadable: true);
        }
        else if (AvroReader.Read(_root, datum.Span, json, hasScales: true) is { } problem)
        {
            throw new SchemaException(problem);
        }
    }

    /// <summary>Confluent's serializers write the datum of the schema "bytes" without its length.</summary>
    private bool IsRaw => _root.Kind == AvroKind.Bytes;

    private bool HasWrappedUnions()
    {
        HashSet<AvroType> seen = [_root];
        for (var open = new Stack<AvroType>(seen); open.TryPop(out var type);)
        {
            foreach (var part in type.Parts.Concat(type.Fields.Select(static one => one.Type)).Where(seen.Add))
            {
                open.Push(part);
            }
        }

        return seen.Any(static type => type is { Kind: AvroKind.Union, IsPlainUnion: false });
    }
}
