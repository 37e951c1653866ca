using System.Text;
using System.Text.Unicode;
using Tansu.Codec.Records;
using Tansu.CommandLine;
using Tansu.Tool.Schemas;

namespace Tansu.Tool.Records;

/// <summary>Turns lines of text into records, by the flags of `tansu cat produce`.</summary>
internal sealed class RecordLines
{
    private readonly byte[]? _separator;
    private readonly byte[]? _null;
    private readonly RecordHeader[] _headers;
    private readonly RecordJsonReader? _json;
    private readonly bool _isRaw;
    private readonly Action<string> _onNotice;

    /// <summary>Reads the flags.</summary>
    /// <param name="task">The flags.</param>
    /// <param name="onNotice">Gets a text for each line that may not be meant as it is read.</param>
    /// <param name="keys">Encodes keys, if they have a subject.</param>
    /// <param name="values">Encodes values, if they have a subject.</param>
    public RecordLines(
        ProduceTask task, Action<string> onNotice, RecordEncoder? keys = null, RecordEncoder? values = null)
    {
        Keys = keys;
        Values = values;
        _isRaw = task.IsRaw;
        _onNotice = onNotice;
        _separator = BytesOf(task.KeySeparator);

        // A null array would convert to empty bytes instead of null.
        Key = BytesOf(task.Key) is { } key ? key : default(ReadOnlyMemory<byte>?);
        _null = BytesOf(task.NullValue);
        _headers = Array.ConvertAll(
            task.Headers, header => new RecordHeader(Encoding.UTF8.GetBytes(header.Name), Encoding.UTF8.GetBytes(header.Value)));
        _json = task.IsJson
            ? new RecordJsonReader(new RecordTimes(task.IsRaw, onNotice)) { Keys = keys, Values = values }
            : null;
        if (Array.Exists(task.Headers, static header => header.Name.Contains(':', StringComparison.Ordinal)))
        {
            onNotice("a header's name includes a colon; to end the name there, write = instead of the colon");
        }
    }

    /// <summary>The key that the flags give to every record; null for none.</summary>
    public ReadOnlyMemory<byte>? Key { get; }

    /// <summary>Encodes keys; null if they have no subject.</summary>
    public RecordEncoder? Keys { get; }

    /// <summary>Encodes values; null if they have no subject.</summary>
    public RecordEncoder? Values { get; }

    private static ReadOnlySpan<byte> Blanks => " \t"u8;

    /// <summary>Reads a line.</summary>
    /// <param name="line">The line, without its line feed.</param>
    /// <param name="record">Gets the content of the line. Its bytes are valid as long as those of the line.</param>
    /// <returns>False for a blank line that is no record.</returns>
    /// <exception cref="FormatException">The line is malformed; the message gives the reason.</exception>
    public bool Read(ReadOnlyMemory<byte> line, ParsedRecord record)
    {
        line = _isRaw ? line : line.TrimEnd((byte)'\r');
        var isJson = _json is not null || (Values is not null && _null is not []);
        if (isJson ? line.Span.TrimStart(Blanks).IsEmpty : line.IsEmpty && _separator is not null && !_isRaw)
        {
            return false;
        }

        if (!_isRaw)
        {
            CheckText(line.Span);
        }

        if (_json is null)
        {
            ReadValue(line, record);
            return true;
        }

        Begin(record);
        _json.Read(line, record);
        return _json.HasValue ? true : throw new FormatException("the object has no value: write \"value\":null for "
            + "a tombstone, or use --json-values to produce each object as a value");
    }

    /// <summary>Reads a line or a whole file as a value, after its key if there is a separator.</summary>
    /// <exception cref="FormatException">The separator is missing, or a part does not match its schema.</exception>
    public void ReadValue(ReadOnlyMemory<byte> line, ParsedRecord record)
    {
        var key = _separator is null ? Key : TakeKey(ref line);
        Encode(key, OrNull(line), record);
    }

    /// <summary>Makes a record with the headers of the flags, and encodes the parts that have a subject.</summary>
    /// <exception cref="FormatException">The key or the value does not match its schema.</exception>
    public void Encode(ReadOnlyMemory<byte>? key, ReadOnlyMemory<byte>? value, ParsedRecord record)
    {
        Begin(record);
        record.Key = Keys is null ? key : Keys.Encode(key);
        record.KeyAmbiguity = Keys?.Ambiguity;
        record.Value = Values is null ? value : Values.Encode(value);
        Keys?.RemoveHeaders(record.Headers);
        Values?.RemoveHeaders(record.Headers);
    }

    private void Begin(ParsedRecord record)
    {
        record.Clear();
        foreach (var header in _headers)
        {
            record.Headers.Add(header);
        }
    }

    // Only JSON is refused: a value may be any bytes, and many encodings look like Latin-1.
    private void CheckText(ReadOnlySpan<byte> line)
    {
        const string latin1 = "not UTF-8, but perhaps Latin-1 (iconv -f latin1 -t utf-8 converts that)";
        const string kept = "; the bytes are written unchanged";
        if (!Utf8.IsValid(line))
        {
            _onNotice(_json is null && Values is null ? latin1 + kept : throw new FormatException(latin1));
        }
        else if (line.Contains((byte)0))
        {
            _onNotice("NUL bytes, possibly UTF-16 (iconv -f utf-16le -t utf-8 converts that)");
        }
        else if (line.StartsWith(Encoding.UTF8.Preamble))
        {
            _onNotice("a byte-order mark after the start of the input is data, so produce joined files one by one");
        }
        else if (line.Contains((byte)'\r'))
        {
            _onNotice(@"a \r alone does not end a line (tr '\r' '\n' converts that)");
        }
        else if (line.IsEmpty && _null is not [])
        {
            _onNotice("empty lines are written as records with an empty value (grep . removes them)");
        }
        else if (line.StartsWith("[{\""u8) && _json is null && Values is null)
        {
            _onNotice("a line with a JSON array is one record; --json-values produces a record for each element");
        }
    }

    // Leaves the rest of the line.
    private ReadOnlyMemory<byte>? TakeKey(ref ReadOnlyMemory<byte> line)
    {
        var isRun = !_isRaw && _separator is [(byte)' '];
        line = isRun ? line.TrimStart(Blanks) : line;
        var at = isRun ? line.Span.IndexOfAny(Blanks) : line.Span.IndexOf(_separator);
        if (at < 0)
        {
            throw new FormatException("the line has no key separator: specify the input's own with --key-separator, "
                + "or read a table with --csv --key-field COLUMN");
        }

        var key = OrNull(line[..at]);
        line = isRun ? line[at..].TrimStart(Blanks) : line[(at + _separator!.Length)..];
        return key;
    }

    private ReadOnlyMemory<byte>? OrNull(ReadOnlyMemory<byte> bytes) =>
        _null is not null && bytes.Span.SequenceEqual(_null) ? default(ReadOnlyMemory<byte>?) : bytes;

    private static byte[]? BytesOf(string? text) => text is null ? null : Encoding.UTF8.GetBytes(text);
}
