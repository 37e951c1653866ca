using System.Text;
using System.Text.Json;
using System.Text.Unicode;
using Tansu.Client;
using Tansu.Codec.Records;
using Tansu.Codec.Text;
using Tansu.CommandLine;
using Tansu.Tool.Schemas;
using Tansu.Tool.Terminal;

namespace Tansu.Tool.Records;

/// <summary>
/// Prints records as values, as text in kcat's format, or as a JSON object on each line. For a pipe or a file it
/// allocates nothing for each record, unless it decodes.
/// </summary>
internal sealed class RecordPrinter
{
    private readonly OutputBuffer _output;
    private readonly byte[] _null;
    private readonly List<Part>? _format;
    private readonly Utf8JsonWriter? _json;
    private readonly bool _showsDetails;

    /// <summary>Reads the flags of `tansu cat consume`.</summary>
    public RecordPrinter(ConsumeTask task, OutputBuffer output)
    {
        _output = output;
        _showsDetails = task.ShowsDetails;
        _null = Encoding.UTF8.GetBytes(task.NullValue);
        _format = task.Format is { } format ? Split(format) : null;
        _json = task.IsJson ? new Utf8JsonWriter(output, JsonOutput.Relaxed with { SkipValidation = true }) : null;
    }

    /// <summary>Turns keys and values into JSON; null to print their bytes.</summary>
    public RecordDecoder? Decoder { get; init; }

    /// <summary>Prints a record.</summary>
    public void Print(TopicPartition partition, in Record stored)
    {
        var key = Decoder?.Decode(partition, stored, isKey: true);
        var value = Decoder?.Decode(partition, stored, isKey: false);
        var record = stored with { Key = key ?? stored.Key, Value = value ?? stored.Value };
        var start = _output.Length;
        if (_json is not null)
        {
            WriteJson(_json, partition, record, isKeyJson: key is not null, isValueJson: value is not null);
            _json.Flush();
            _json.Reset();
            _output.EscapeFrom(start);
            _output.Add((byte)'\n');
        }
        else if (_showsDetails)
        {
            PrintDetails(partition, record);
        }
        else if (_format is null)
        {
            PrintBytes(record.Value);
            _output.EscapeFrom(start);
            _output.Add((byte)'\n');
        }
        else
        {
            foreach (var part in _format)
            {
                PrintPart(part, partition, record);

                // The format's own text is the user's, and may set colours.
                if (part.Letter != '\0')
                {
                    _output.EscapeFrom(start);
                }

                start = _output.Length;
            }
        }
    }

    // Splits a format into fields and plain text. The letter of plain text is 0.
    private static List<Part> Split(string format)
    {
        var parts = new List<Part>();
        var text = new StringBuilder();
        for (var i = 0; i < format.Length; i++)
        {
            if (format[i] != '%' || i + 1 == format.Length)
            {
                text.Append(format[i]);
            }
            else if ("kKvsSthpoT".Contains(format[++i], StringComparison.Ordinal))
            {
                parts.Add(new Part('\0', Encoding.UTF8.GetBytes(text.ToString())));
                text.Clear();
                parts.Add(new Part(format[i], []));
            }
            else
            {
                // Print %% as a percent sign, and leave unknown letters as they are.
                text.Append(format[i] == '%' ? "%" : $"%{format[i]}");
            }
        }

        parts.Add(new Part('\0', Encoding.UTF8.GetBytes(text.ToString())));
        return parts;
    }

    private void PrintPart(Part part, TopicPartition partition, in Record record)
    {
        switch (part.Letter)
        {
            case 'k':
                PrintBytes(record.Key);
                break;
            case 'K':
                _output.Add(record.Key?.Length ?? -1L);
                break;
            case 'v' or 's':
                PrintBytes(record.Value);
                break;
            case 'S':
                _output.Add(record.Value?.Length ?? -1L);
                break;
            case 't':
                Encoding.UTF8.GetBytes(partition.Topic, _output);
                break;
            case 'p':
                _output.Add(partition.Partition);
                break;
            case 'o':
                _output.Add(record.Offset);
                break;
            case 'T':
                _output.Add(record.TimestampMs);
                break;
            case 'h':
                PrintHeaders(record.Headers);
                break;
            default:
                _output.Add(part.Text);
                break;
        }
    }

    private void PrintHeaders(RecordHeaders headers)
    {
        var isFirst = true;
        foreach (var header in headers)
        {
            if (!isFirst)
            {
                _output.Add((byte)',');
            }

            isFirst = false;
            _output.Add(header.Key.Span);
            _output.Add((byte)'=');
            var shown = _output.IsTerminal ? DeadLetterHeaders.Readable(header) : header.Value;
            _output.Add(shown is { } value ? value.Span : "NULL"u8);
        }
    }

    private void PrintDetails(TopicPartition partition, in Record record)
    {
        var time = record.TimestampMs < 0 ? "no timestamp" : HistoryText.Moment(record.TimestampMs);
        Encoding.UTF8.GetBytes($"{partition.Topic}:{partition.Partition}, offset {record.Offset}, {time}\n", _output);
        PrintDetail("key", record.Key);
        foreach (var header in record.Headers)
        {
            PrintDetail($"header {Encoding.UTF8.GetString(header.Key.Span)}", DeadLetterHeaders.Readable(header));
        }

        PrintDetail("value", record.Value);
    }

    // Further lines are indented, so that a stack trace keeps its shape and no text can pass for another record.
    private void PrintDetail(string name, ReadOnlyMemory<byte>? field)
    {
        var text = field is { } bytes ? Encoding.UTF8.GetString(bytes.Span) : "null";
        var lines = ControlCharacters.EscapeLines(text.TrimEnd('\r', '\n').ReplaceLineEndings("\n    "));
        Encoding.UTF8.GetBytes($"  {ControlCharacters.EscapeLine(name)}: {lines}\n", _output);
    }

    private void PrintBytes(ReadOnlyMemory<byte>? bytes) => _output.Add(bytes is { } some ? some.Span : _null);

    /// <summary>Writes a record as the object that `tansu cat produce --json` reads.</summary>
    public static void WriteJson(
        Utf8JsonWriter json,
        TopicPartition partition,
        in Record record,
        bool isKeyJson = false,
        bool isValueJson = false)
    {
        json.WriteStartObject();
        json.WriteString("topic"u8, partition.Topic);
        json.WriteNumber("partition"u8, partition.Partition);
        json.WriteNumber("offset"u8, record.Offset);
        json.WriteNumber("timestamp"u8, record.TimestampMs);
        WriteBytes(json, "key"u8, "keyBase64"u8, record.Key, isKeyJson);
        WriteBytes(json, "value"u8, "valueBase64"u8, record.Value, isValueJson);
        json.WriteStartArray("headers"u8);
        foreach (var header in record.Headers)
        {
            json.WriteStartObject();
            WriteBytes(json, "key"u8, "keyBase64"u8, header.Key);
            WriteBytes(json, "value"u8, "valueBase64"u8, header.Value);
            json.WriteEndObject();
        }

        json.WriteEndArray();
        json.WriteEndObject();
    }

    // Write text as it is, so that people can read it, and other bytes as Base64, so that they are not lost.
    private static void WriteBytes(
        Utf8JsonWriter json,
        ReadOnlySpan<byte> name,
        ReadOnlySpan<byte> base64Name,
        ReadOnlyMemory<byte>? bytes,
        bool isJson = false)
    {
        if (bytes is not { } some)
        {
            json.WriteNull(name);
        }
        else if (isJson)
        {
            json.WritePropertyName(name);
            json.WriteRawValue(some.Span, skipInputValidation: true);
        }
        else if (Utf8.IsValid(some.Span))
        {
            json.WriteString(name, some.Span);
        }
        else
        {
            json.WriteBase64String(base64Name, some.Span);
        }
    }

    // A field of the record, or plain text.
    private sealed class Part(char letter, byte[] text)
    {
        public char Letter { get; } = letter;

        public byte[] Text { get; } = text;
    }
}
