using System.Buffers;
using System.Text;
using System.Text.Json;
using Tansu.Codec.Records;
using Tansu.Schemas;

namespace Tansu.Tool.Records;

/// <summary>A key to look up.</summary>
/// <param name="Bytes">Bytes that a stored key may have.</param>
/// <param name="Text">The text or JSON that a stored key may have or decode to; null to compare only the bytes.</param>
/// <param name="DecodedBy">The schema from which the text came, whose defaults older keys get; null for none.</param>
internal sealed record WantedKey(byte[] Bytes, byte[]? Text, Schema? DecodedBy = null);

/// <summary>The last record of one encoding of a key in one partition. Compaction treats each as its own key.</summary>
/// <param name="Wanted">The index of the key that was looked up.</param>
/// <param name="Partition">The partition.</param>
/// <param name="Offset">The record's offset.</param>
/// <param name="TimestampMs">The record's timestamp.</param>
/// <param name="HasValue">Whether the record is no tombstone.</param>
/// <param name="Key">The key as it is stored.</param>
/// <param name="Headers">The headers that name the key's schema, which its tombstone needs too.</param>
internal sealed record FoundKey(
    int Wanted, int Partition, long Offset, long TimestampMs, bool HasValue, byte[] Key, RecordHeader[] Headers);

/// <summary>The result of a lookup.</summary>
/// <param name="Found">The last records of the keys.</param>
/// <param name="Similar">Remarks on the first keys that differ from a wanted one only by some fields.</param>
internal sealed record KeyMatches(FoundKey[] Found, string[] Similar);

/// <summary>
/// Finds keys among records that arrive in any order, for the tool and the console. A key with a schema is compared
/// after decoding, since each version of the schema stores it with other bytes.
/// </summary>
internal sealed class KeyLookup(WantedKey[] keys)
{
    private const int MaxSimilarKeys = 10;

    /// <summary>Longer keys are compared only as bytes. No argument or request body is that long.</summary>
    private const int MaxDecodedBytes = 256 * 1024;

    private readonly ILookup<string, int> _byBytes = IndexBy(
        keys, static key => [Convert.ToBase64String(key.Bytes), Convert.ToBase64String(key.Text ?? key.Bytes)]);

    private readonly JsonElement[][] _readings = Array.ConvertAll(keys, static key => ReadingsOf(key.Text));
    private readonly Dictionary<Schema, (ILookup<string, int> Equal, HashSet<string> Similar)> _bySchema = [];
    private readonly Dictionary<(int Wanted, int Partition, string Key), FoundKey> _found = [];
    private readonly Dictionary<string, string> _similar = [];

    /// <summary>The last records whose keys have only some of a wanted key's fields.</summary>
    private readonly Dictionary<(int Partition, string Key), (FoundKey Last, JsonElement Json)> _shorter = [];

    /// <summary>Called before a schema encodes a text of some length, so that the console can count memory.</summary>
    public Action<Schema, int>? OnEncode { get; init; }

    private HashSet<string> FieldNames => field ??=
    [
        .. _readings.SelectMany(static one => one).Where(static one => one.ValueKind == JsonValueKind.Object)
            .SelectMany(static one => one.EnumerateObject(), static (_, member) => member.Name),
    ];

    /// <summary>The reason why a search cannot see all of a partition; null if it can.</summary>
    /// <param name="partition">The partition.</param>
    /// <param name="stableEnd">The offset before which no transaction is open.</param>
    /// <param name="end">The offset up to which the search has to read.</param>
    public static string? HiddenRecords(int partition, long stableEnd, long end) =>
        stableEnd < end ? $"an open transaction hides records of partition {partition}" : null;

    /// <summary>Compares a record's key.</summary>
    /// <param name="partition">The record's partition.</param>
    /// <param name="record">The record as it is stored.</param>
    /// <param name="schema">The schema that has decoded the key; null if none has.</param>
    /// <param name="json">The result of <see cref="Schema.DecodeAllFields"/>, if there is a schema.</param>
    public void Take(int partition, in Record record, Schema? schema, ReadOnlyMemory<byte> json)
    {
        if (record.Key is not { } key)
        {
            return;
        }

        var stored = Convert.ToBase64String(key.Span);
        var matches = _byBytes[stored];
        if (schema is not null && json.Length <= MaxDecodedBytes && Parse(json) is { } decoded)
        {
            var (equal, similar) = Index(schema);
            var canonical = Canonical(decoded);
            matches = matches.Concat(equal[canonical]);
            if (!matches.Any() && similar.Contains(canonical)
                && !(_shorter.TryGetValue((partition, stored), out var other) && other.Last.Offset >= record.Offset))
            {
                _shorter[(partition, stored)] = (FoundOf(-1, partition, record), decoded);
            }

            if (record.Value is not null && _similar.Count < MaxSimilarKeys && !matches.Any()
                && similar.Contains(Canonical(decoded, FieldNames.Contains)))
            {
                _similar[Encoding.UTF8.GetString(json.Span)] = $"partition {partition} at offset {record.Offset}";
            }
        }

        foreach (var wanted in matches)
        {
            if (!_found.TryGetValue((wanted, partition, stored), out var last) || last.Offset < record.Offset)
            {
                _found[(wanted, partition, stored)] = FoundOf(wanted, partition, record);
            }
        }
    }

    /// <summary>
    /// The matches among the records so far. They include keys of older schemas that equal a wanted one, given the
    /// defaults of a newer schema.
    /// </summary>
    public KeyMatches Matches()
    {
        Schema[] schemas = [.. _bySchema.Keys.Union(keys.Select(static key => key.DecodedBy).OfType<Schema>())];
        foreach (var ((partition, stored), (last, json)) in _shorter)
        {
            foreach (var schema in schemas)
            {
                foreach (var wanted in AsStored(schema, json) is { } full ? Index(schema).Equal[Canonical(full)] : [])
                {
                    _found[(wanted, partition, stored)] = last with { Wanted = wanted };
                    _similar.Remove(json.GetRawText());
                }
            }
        }

        var remarks = _similar.Select(
            static one => $"the key {one.Key} in {one.Value} has other fields, and counts as another key");
        return new([.. _found.Values], [.. remarks]);
    }

    private static FoundKey FoundOf(int wanted, int partition, in Record record) => new(
        wanted, partition, record.Offset, record.TimestampMs, record.Value is not null,
        record.Key.GetValueOrDefault().ToArray(), SchemaHeadersOf(record));

    private static RecordHeader[] SchemaHeadersOf(in Record record) =>
    [
        .. from header in record.Headers.ToArray()
           where header.Key.Span.SequenceEqual(Framing.HeaderKey(isKey: true))
           select new RecordHeader(header.Key.ToArray(), header.Value.GetValueOrDefault().ToArray()),
    ];

    // A string needs no quotes, so 7 stands for both the number and the string.
    private static JsonElement[] ReadingsOf(byte[]? text)
    {
        if (text is null)
        {
            return [];
        }

        var quoted = JsonElement.Parse(Quoted(Encoding.UTF8.GetString(text)));
        return Parse(text) is { } json ? [json, quoted] : [quoted];
    }

    private static ILookup<string, int> IndexBy<T>(T[] items, Func<T, IEnumerable<string>> formsOf) => items.Index()
        .SelectMany(one => formsOf(one.Item), static (one, form) => (form, one.Index))
        .ToLookup(static one => one.form, static one => one.Index);

    private static string Quoted(string text) => $"\"{JsonEncodedText.Encode(text)}\"";

    private static JsonElement? Parse(ReadOnlyMemory<byte> json)
    {
        try
        {
            var element = JsonElement.Parse(json.Span, new() { MaxDepth = 4 * Schema.MaxDepth });

            // Only reading a string shows whether it is valid Unicode.
            _ = json.Span.Contains((byte)'\\') || !Ascii.IsValid(json.Span) ? Canonical(element) : null;
            return element;
        }
        catch (Exception malformed) when (malformed is JsonException or InvalidOperationException)
        {
            return null;
        }
    }

    // Writes JSON without its white space, escapes and order of members. The filter applies to the top level.
    private static string Canonical(JsonElement json, Func<string, bool>? keeps = null) => json.ValueKind switch
    {
        JsonValueKind.Object => "{" + string.Join(',', json.EnumerateObject()
            .Where(member => keeps?.Invoke(member.Name) != false)
            .Select(static member => $"{Quoted(member.Name)}:{Canonical(member.Value)}")
            .Order(StringComparer.Ordinal)) + "}",
        JsonValueKind.Array => $"[{string.Join(',', json.EnumerateArray().Select(static item => Canonical(item)))}]",
        JsonValueKind.String => Quoted(json.GetString()!),
        _ => json.GetRawText(),
    };

    private (ILookup<string, int> Equal, HashSet<string> Similar) Index(Schema schema)
    {
        if (_bySchema.TryGetValue(schema, out var known))
        {
            return known;
        }

        var equal = IndexBy(_readings, some => some.SelectMany(
            json => (string[])[Canonical(json), Canonical(AsStored(schema, json) ?? json)]));
        var similar = _readings.SelectMany(static some => some).Select(json => Canonical(json, schema.HasField))
            .Where(static fields => fields is ['{', '"', ..]);
        return _bySchema[schema] = (equal, [.. similar]);
    }

    // Encoding adds the schema's defaults, and decoding writes decimals and times in one form.
    private JsonElement? AsStored(Schema schema, JsonElement json)
    {
        try
        {
            OnEncode?.Invoke(schema, json.GetRawText().Length);
            var datum = schema.Encode(json, isFramed: false);
            if (datum.Length > MaxDecodedBytes)
            {
                return null;
            }

            var output = new ArrayBufferWriter<byte>();
            new Framing(0, null, datum, IsFramed: false).Decode(schema, output, isReadable: true, hasAllFields: true);
            return Parse(output.WrittenMemory);
        }
        catch (SchemaException)
        {
            return null;
        }
    }
}
