using System.Text.Json;
using Tansu.Codec;

namespace Tansu.Schemas.Protobuf;

/// <summary>A .proto file with its imports.</summary>
internal sealed class ProtobufSchema : Schema
{
    /// <summary>A file with more messages is not searched for other readings, and needs a specified one.</summary>
    private const int MaxRivals = 256;

    private readonly ProtoFile _file;

    /// <summary>The file whose messages records name. A file with only a public import stands for that.</summary>
    private readonly ProtoFile _types;
    private HashSet<string>? _fieldNames;
    private HashSet<Message>? _usedByFields;

    /// <summary>The message of unframed data; null if the file lacks it.</summary>
    private Message? _unframed;

    /// <summary>The name by which a topic has specified that message; null if it has not.</summary>
    private string? _specified;

    /// <summary>Parses a .proto file, or its descriptor in base64.</summary>
    public ProtobufSchema(string text, IReadOnlyList<(string Name, string Text)> references)
    {
        if (string.IsNullOrWhiteSpace(text))
        {
            throw new SchemaException("the schema is empty");
        }

        var texts = new Dictionary<string, string>();
        foreach (var reference in references)
        {
            texts[reference.Name] = reference.Text;
        }

        var linker = new Linker(texts);
        _file = linker.Load(text);
        Text = new Printer(sorts: false).Print(_file);
        if (Text != text)
        {
            // The registry stores only the printed text, so that text must be valid and decide everything.
            linker = new Linker(texts);
            _file = linker.Load(Text);
            Text = new Printer(sorts: false).Print(_file);
        }

        _types = _file is { Imports: [{ Modifier: "public", File: { } inner }] } && !_file.Children.Any()
            ? inner
            : _file;
        _unframed = _types.Messages.FirstOrDefault();
        HeapBytes = 1024 + linker.HeapBytes + 2L * Text.Length;
    }

    public ProtoFile File => _file;

    public override string Format => "PROTOBUF";

    public override string Text { get; }

    public override string NormalText => new Printer(sorts: true).Print(_file);

    public override string SerializedText => Convert.ToBase64String(DescriptorWriter.Write(_file));

    public override long HeapBytes { get; }

    private string NoMessage => _specified is not null && _unframed is null
        ? $"the schema has no message {Lexer.Short(_specified)}"
        : "the record does not begin with valid message indexes for the schema";

    public override IReadOnlyList<string> ProblemsReading(Schema writer) => writer is ProtobufSchema other
        ? Compatibility.Problems(_file, other._file)
        : [$"the reader's format is {Format}, but the writer's is {writer.Format}"];

    // Tansu 0.2.0 has stored every entry as a map, and its producers must keep their ids.
    public override bool IsStoredAs(string text) =>
        text == Text || text == new Printer(sorts: false) { KeepsEntries = false }.Print(_file);

    public override bool HasField(string name) =>
        (_fieldNames ??= [.. _types.Messages.SelectMany(message => message.Fields).Select(field => field.Name)])
            .Contains(name);

    public override Schema WithMessage(string fullName)
    {
        if (fullName.Length == 0)
        {
            return this;
        }

        var view = (ProtobufSchema)MemberwiseClone();
        view._specified = fullName;
        view._unframed = Find(_types, fullName.TrimStart('.'), []);
        return view;
    }

    /// <summary>Says which other message an unframed datum may be, if none was specified; otherwise null.</summary>
    public string? RivalOf(ReadOnlyMemory<byte> datum)
    {
        var messages = _types.Messages;
        if (_specified is not null || messages.Count < 2 || datum.IsEmpty)
        {
            return null;
        }

        if (messages.Count > MaxRivals)
        {
            return $"any of {messages.Count} messages";
        }

        _usedByFields ??= [.. messages.SelectMany(top => FieldTypesOf(top).Where(type => type != top))];
        var isWhole = IsWhole(messages[0], datum);
        for (var index = 1; index < messages.Count; index++)
        {
            // A message that is the type of a field competes only if it explains more than the first one does.
            var other = messages[index];
            if (_usedByFields.Contains(other)
                ? !isWhole && IsWhole(other, datum)
                : isWhole ? IsWhole(other, datum) : Checker.ProblemOf(other, datum.Span) is null)
            {
                return $"message {other.FullName} instead of {messages[0].FullName}";
            }
        }

        return null;
    }

    public override string? ProblemOf(ReadOnlyMemory<byte> datum, bool isFramed)
    {
        var bytes = datum.Span;
        return MessageOf(bytes, isFramed, out var start) is { } message
            ? Checker.ProblemOf(message, bytes[start..])
            : NoMessage;
    }

    public override string? TypeNameOf(ReadOnlyMemory<byte> datum, bool isFramed) =>
        MessageOf(datum.Span, isFramed, out _)?.FullName;

    public override void Decode(
        ReadOnlyMemory<byte> datum, bool isFramed, Utf8JsonWriter json, bool isReadable = false) =>
        Decode(datum, isFramed, new JsonDecoder(json, isReadable));

    public override void DecodeAllFields(ReadOnlyMemory<byte> datum, bool isFramed, Utf8JsonWriter json) =>
        Decode(datum, isFramed, new JsonDecoder(json, isReadable: true) { WritesZeros = true });

    public override byte[] Encode(JsonElement value, bool isFramed)
    {
        try
        {
            var name = value.ValueKind == JsonValueKind.Object
                && value.TryGetProperty(JsonEncoder.TypeKey, out var type)
                ? type.ToString()
                : null;
            name ??= isFramed ? null : _specified?.TrimStart('.');
            var indexes = new List<int>();
            var message = Find(_types, name, indexes) ?? throw new SchemaException(
                name is null ? "the schema has no message" : $"the schema has no message {Lexer.Short(name)}");
            var bytes = Values.JsonInput.BufferFor(value);
            if (isFramed)
            {
                foreach (var number in indexes is [0] ? indexes : [indexes.Count, .. indexes])
                {
                    bytes.AddVarint(Varint.ToZigZag(number));
                }
            }
            else if (message != _unframed)
            {
                throw new SchemaException("a record without framing must be of the schema's first message, or of "
                    + "the one that the topic's tansu.key.schema.message or tansu.value.schema.message specifies");
            }

            new JsonEncoder(message, bytes).Encode(value);
            byte[] datum = [.. bytes];
            return ProblemOf(datum, isFramed) is { } problem ? throw new SchemaException(problem) : datum;
        }
        catch (InvalidOperationException)
        {
            // JsonElement finds half a surrogate pair only when it is asked for the string.
            throw new SchemaException("a string of the value is not valid Unicode");
        }
    }

    internal override void DecodeForTable(ReadOnlyMemory<byte> datum, bool isFramed, Utf8JsonWriter json) =>
        Decode(datum, isFramed, new JsonDecoder(json) { IsLossless = true });

    private static IEnumerable<Message> FieldTypesOf(Message message) =>
        message.Fields.Select(static field => field.Message).OfType<Message>()
            .Concat(message.Messages.SelectMany(FieldTypesOf));

    // Whether a datum fits a message, and has no field that the message lacks.
    private static bool IsWhole(Message message, ReadOnlyMemory<byte> datum)
    {
        var isWhole = Checker.ProblemOf(message, datum.Span) is null;
        for (var at = 0; isWhole && at < datum.Length;)
        {
            isWhole = message.Find(Wire.Next(datum, ref at, 0).Number) is not null;
        }

        return isWhole;
    }

    // Without a name, the first message is meant.
    private static Message? Find(Container container, string? name, List<int> indexes)
    {
        foreach (var (index, message) in container.Messages.Index())
        {
            indexes.Add(index);
            if ((name is null || message.FullName == name ? message : Find(message, name, indexes)) is { } found)
            {
                return found;
            }

            indexes.RemoveAt(indexes.Count - 1);
        }

        return null;
    }

    // The indexes are a count and that many positions, from the file inwards. A count of 0 means the first message.
    public Message TypeOf(ReadOnlySpan<byte> datum, bool isFramed, out int start) =>
        MessageOf(datum, isFramed, out start) ?? throw new SchemaException(NoMessage);

    private Message? MessageOf(ReadOnlySpan<byte> datum, bool isFramed, out int start)
    {
        start = 0;
        if (!isFramed)
        {
            return _unframed;
        }

        if (_types.Messages.Count == 0 || !Varint.TryRead(datum, ref start, out var count) || count % 2 != 0)
        {
            return null;
        }

        Container container = count == 0 ? _types.Messages[0] : _types;
        for (; count > 0; count -= 2)
        {
            if (!Varint.TryRead(datum, ref start, out var index)
                || (ulong)Varint.FromZigZag(index) >= (ulong)container.Messages.Count)
            {
                return null;
            }

            // No record is the entry of a map. So its writer has counted without entries, as Java's client may.
            var (all, place) = (container.Messages, (int)Varint.FromZigZag(index));
            container = all[place].IsMapEntry
                ? all.Where(static message => !message.IsMapEntry).ElementAtOrDefault(place) ?? all[place]
                : all[place];
        }

        return (Message)container;
    }

    private void Decode(ReadOnlyMemory<byte> datum, bool isFramed, JsonDecoder decoder)
    {
        if (ProblemOf(datum, isFramed) is { } problem)
        {
            throw new SchemaException(problem);
        }

        var message = MessageOf(datum.Span, isFramed, out var start)!;
        decoder.Write(message, datum[start..], namesType: message != (isFramed ? _types.Messages[0] : _unframed));
    }
}
