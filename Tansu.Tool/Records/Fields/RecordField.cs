using System.Globalization;
using System.Text;
using Tansu.Client;
using Tansu.Codec.Records;
using Tansu.CommandLine;
using Tansu.Schemas.Avro;
using Tansu.Tool.Terminal;

namespace Tansu.Tool.Records;

/// <summary>Takes one value of a field, as JSON or as plain bytes. Returns true to stop the search for more.</summary>
internal delegate bool FieldVisitor(ReadOnlySpan<byte> value, bool isJson);

/// <summary>The part of a record in which a path starts.</summary>
internal enum RecordPart
{
    Value,
    Key,
    Header,
    Topic,
    Partition,
    Offset,
    Timestamp,
}

/// <summary>Finds the values of one path in records whose keys and values are decoded.</summary>
internal sealed class RecordField
{
    /// <summary>The most arrays whose elements are all searched, since each costs another pass.</summary>
    public const int MaxArrays = 4;

    private readonly string[] _steps = [];
    private readonly byte[][] _names;
    private readonly RecordSchemas _schemas;

    /// <summary>Whether the path is a word such as `timestamp`, for which the value's own field comes first.</summary>
    private readonly bool _prefersValue;

    /// <summary>Creates the field of a path.</summary>
    public RecordField(FieldPath path, RecordSchemas schemas)
    {
        _schemas = schemas;
        var names = path.PathNames;
        var part = path.StartsInValue ? null : PartOf(names[0]);
        _prefersValue = names.Length == 1 && part is not (null or RecordPart.Key or RecordPart.Header);
        part = (part, names.Length) is (RecordPart.Header, 1) or ( > RecordPart.Header, > 1) ? null : part;
        _steps = part is null || _prefersValue ? names
            : part == RecordPart.Header ? [string.Join('.', names, 1, names.Length - 1)]
            : names[1..];
        _names = Array.ConvertAll(_steps, Encoding.UTF8.GetBytes);
        Part = part ?? RecordPart.Value;
        Text = path.PathText;
    }

    /// <summary>Creates the field of a whole part, whatever fields the value has.</summary>
    public RecordField(string name)
    {
        _schemas = new();
        _names = [];
        Part = PartOf(name).GetValueOrDefault();
        Text = name;
    }

    /// <summary>The path as it was typed.</summary>
    public string Text { get; }

    public RecordPart Part { get; }

    public bool ReadsValues => Part == RecordPart.Value || _prefersValue;

    /// <summary>A branch that a condition names. Unions that have it stay wrapped, as the condition is.</summary>
    public string? NamedBranch { get; init; }

    /// <summary>The position in its schema of the value that is being visited.</summary>
    public JsonPlace Place { get; private set; }

    /// <summary>Whether any visited record has had the field.</summary>
    public bool IsFound { get; private set; }

    /// <summary>The number of values that the last visit has found.</summary>
    public int Count { get; private set; }

    /// <summary>Whether the last visit has met data without fields, such as text or undecoded bytes.</summary>
    public bool IsBlocked { get; private set; }

    /// <summary>The part that a path's first name stands for; null for an ordinary name.</summary>
    public static RecordPart? PartOf(string name) => name switch
    {
        "value" => RecordPart.Value,
        "key" => RecordPart.Key,
        "header" or "headers" => RecordPart.Header,
        "topic" => RecordPart.Topic,
        "partition" => RecordPart.Partition,
        "offset" => RecordPart.Offset,
        "timestamp" => RecordPart.Timestamp,
        _ => null,
    };

    /// <summary>Visits the field's values in a record. Returns true if the visitor has stopped the search.</summary>
    public bool Visit(TopicPartition source, in Record record, FieldVisitor visitor)
    {
        Count = 0;
        IsBlocked = false;
        if (Part == RecordPart.Header)
        {
            return VisitHeaders(record, visitor);
        }

        if (_names.Length > 0)
        {
            var json = (Part == RecordPart.Key ? record.Key : record.Value).GetValueOrDefault().Span;
            var isStopped = Descend(JsonTokens.Root(json), _schemas.TopOf(Part), 0, MaxArrays, visitor);
            if (Count > 0 || !_prefersValue)
            {
                return isStopped;
            }
        }

        if (Part is RecordPart.Key or RecordPart.Value)
        {
            // Decoding puts a string in quotes.
            var whole = Part == RecordPart.Key ? record.Key : record.Value;
            var place = _schemas.TopOf(Part);
            var bare = whole is { } bytes ? Unwrap(bytes.Span, ref place) : "null"u8;
            Place = place;
            return Offer(bare, isJson: whole is null || bare is [(byte)'"', .., (byte)'"'], visitor);
        }

        var text = Part switch
        {
            RecordPart.Topic => source.Topic,
            RecordPart.Partition => ValueText.Number(source.Partition),
            RecordPart.Offset => ValueText.Number(record.Offset),
            _ => record.TimestampMs < 0 ? null : HistoryText.Moment(record.TimestampMs),
        };
        return text is not null && Offer(Encoding.UTF8.GetBytes(text), isJson: false, visitor);
    }

    /// <summary>Returns the value inside a union such as <c>{"int":7}</c>, and any other value as it is.</summary>
    /// <param name="json">A value of the field.</param>
    /// <param name="place">The position of that value, and afterwards of the result.</param>
    public ReadOnlySpan<byte> Unwrap(ReadOnlySpan<byte> json, scoped ref JsonPlace place) =>
        place.IsUnion && !(NamedBranch is { } named && place.HasBranch(named)) ? BranchOf(json, ref place) : json;

    private static ReadOnlySpan<byte> BranchOf(ReadOnlySpan<byte> union, scoped ref JsonPlace place)
    {
        if (union is not [(byte)'{', ..] || (new JsonItems(union) is var members && !members.MoveNext()))
        {
            return union;
        }

        place = place.Member(Encoding.UTF8.GetString(JsonTokens.TextOf(members.Name)));
        return JsonTokens.First(members.Rest);
    }

    private bool VisitHeaders(in Record record, FieldVisitor visitor)
    {
        foreach (var header in record.Headers)
        {
            if (header.Key.Span.SequenceEqual(_names[0])
                && OfferWhole(DeadLetterHeaders.Readable(header), isJson: false, visitor))
            {
                return true;
            }
        }

        return false;
    }

    private bool Descend(ReadOnlySpan<byte> json, JsonPlace place, int step, int arraysLeft, FieldVisitor visitor)
    {
        if (step == _names.Length)
        {
            var value = Unwrap(JsonTokens.First(json), ref place);
            Place = place;
            return Offer(value, isJson: true, visitor);
        }

        if (json is not [(byte)'{' or (byte)'[', ..])
        {
            IsBlocked |= !_prefersValue && !json.IsEmpty && !JsonTokens.First(json).SequenceEqual("null"u8);
            return false;
        }

        var items = new JsonItems(json);
        if (json[0] == '{')
        {
            // A path may name the branch of a union, but need not.
            return items.MoveTo(_names[step])
                ? Descend(items.Rest, place.Member(_steps[step]), step + 1, arraysLeft, visitor)
                : place.IsUnion && BranchOf(json, ref place) is var inner && inner.Length < json.Length
                    && Descend(inner, place, step, arraysLeft, visitor);
        }

        var isIndex = int.TryParse(_names[step], NumberStyles.None, CultureInfo.InvariantCulture, out var index);
        while ((isIndex || arraysLeft > 0) && items.MoveNext())
        {
            if (isIndex && index-- == 0)
            {
                return Descend(items.Rest, place.Element, step + 1, arraysLeft, visitor);
            }

            if (!isIndex && Descend(items.Rest, place.Element, step, arraysLeft - 1, visitor))
            {
                return true;
            }
        }

        return false;
    }

    private bool OfferWhole(ReadOnlyMemory<byte>? whole, bool isJson, FieldVisitor visitor) =>
        whole is { } bytes ? Offer(bytes.Span, isJson, visitor) : Offer("null"u8, isJson: true, visitor);

    private bool Offer(ReadOnlySpan<byte> value, bool isJson, FieldVisitor visitor)
    {
        IsFound = true;
        Count++;
        return visitor(value, isJson);
    }
}
