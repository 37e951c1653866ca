using System.Buffers;
using System.Globalization;
using System.Text;
using System.Text.Json;
using Tansu.Codec.Records;
using Tansu.Tool.Schemas;

namespace Tansu.Tool.Records;

/// <summary>
/// Reads a record from a JSON object, one line at a time. `key` and `value` are texts; any other JSON there becomes the
/// record's bytes as it is. `keyBase64` and `valueBase64` are bytes. `headers` is an array of objects with `key` and
/// `value`. `partition` is a number, and `timestamp` a number or a time. `topic` and `offset`, which
/// `tansu cat consume` prints, are ignored. The objects of `kcat -J` have `payload` for the value, `ts` for the
/// timestamp, and headers as names and values in turn.
/// </summary>
internal sealed class RecordJsonReader(RecordTimes times)
{
    private readonly ArrayBufferWriter<byte> _texts = new();
    private bool _isKeyEncoded;
    private bool _isValueEncoded;

    /// <summary>Encodes the JSON of `key`; null to take that as it is.</summary>
    public RecordEncoder? Keys { get; init; }

    /// <summary>Encodes the JSON of `value`; null to take that as it is.</summary>
    public RecordEncoder? Values { get; init; }

    /// <summary>Whether the last line had a value, if only null.</summary>
    public bool HasValue { get; private set; }

    /// <summary>Reads a line.</summary>
    /// <exception cref="FormatException">The line is not such an object.</exception>
    public void Read(ReadOnlyMemory<byte> line, ParsedRecord record)
    {
        // The writer gets a new array when it grows, so slices of the old array stay valid.
        _texts.ResetWrittenCount();
        _isKeyEncoded = _isValueEncoded = HasValue = false;
        try
        {
            var reader = new Utf8JsonReader(line.Span);
            Require(reader.Read() && reader.TokenType == JsonTokenType.StartObject, "expected one object per line "
                + "(--json-values reads an array of values)");
            while (reader.Read() && reader.TokenType == JsonTokenType.PropertyName)
            {
                ReadProperty(ref reader, line, record);
            }

            Require(!reader.Read(), "expected only one object");

            // Bytes in Base64 are not encoded, and so keep the header that names their schema.
            (_isKeyEncoded ? Keys : null)?.RemoveHeaders(record.Headers);
            (_isValueEncoded ? Values : null)?.RemoveHeaders(record.Headers);
        }
        catch (JsonException malformed)
        {
            var place = malformed.BytePositionInLine < line.Length ? $"at byte {malformed.BytePositionInLine + 1}" : "at its end";
            throw new FormatException($"not JSON {place}: each line must be one whole object, as jq -c prints it", malformed);
        }
        catch (InvalidOperationException malformed)
        {
            throw new FormatException(
                "a string is not valid Unicode: use keyBase64 and valueBase64 for binary data", malformed);
        }
    }

    private void ReadProperty(ref Utf8JsonReader reader, ReadOnlyMemory<byte> line, ParsedRecord record)
    {
        if (reader.ValueTextEquals("key"u8))
        {
            record.Key = Keys is null ? ReadBytes(ref reader, line) : Keys.Encode(ReadJson(ref reader, line));
            record.KeyAmbiguity = Keys?.Ambiguity;
            _isKeyEncoded = true;
        }
        else if (reader.ValueTextEquals("keyBase64"u8))
        {
            record.Key = ReadBase64(ref reader);
        }
        else if (reader.ValueTextEquals("value"u8) || reader.ValueTextEquals("payload"u8))
        {
            record.Value = Values is null ? ReadBytes(ref reader, line) : Values.Encode(ReadJson(ref reader, line));
            _isValueEncoded = HasValue = true;
        }
        else if (reader.ValueTextEquals("valueBase64"u8))
        {
            record.Value = ReadBase64(ref reader);
            HasValue = true;
        }
        else if (reader.ValueTextEquals("headers"u8))
        {
            ReadHeaders(ref reader, line, record);
        }
        else if (reader.ValueTextEquals("partition"u8))
        {
            record.Partition = ReadPartition(ref reader);
        }
        else if (reader.ValueTextEquals("timestamp"u8) || reader.ValueTextEquals("ts"u8))
        {
            record.TimestampMs = ReadTimestamp(ref reader);
        }
        else if (reader.ValueTextEquals("topic"u8) || reader.ValueTextEquals("offset"u8)
            || reader.ValueTextEquals("tstype"u8) || reader.ValueTextEquals("broker"u8))
        {
            reader.Read();
            reader.Skip();
        }
        else
        {
            throw new FormatException($"unknown field '{reader.GetString()}': expected key, value, headers, partition "
                + "or timestamp. Without --json the whole line is the value");
        }
    }

    private static int ReadPartition(ref Utf8JsonReader reader)
    {
        reader.Read();
        if (reader.TokenType == JsonTokenType.Number && reader.TryGetInt32(out var partition) && partition >= 0)
        {
            return partition;
        }

        // Spreadsheets write 2.0 or "2".
        return TextOf(ref reader) switch
        {
            "" => ParsedRecord.NotGiven,
            var text when int.TryParse(text, NumberStyles.AllowDecimalPoint, CultureInfo.InvariantCulture, out partition) => partition,
            var text => throw new FormatException($"partition '{text}' is not a non-negative integer"),
        };
    }

    private long ReadTimestamp(ref Utf8JsonReader reader)
    {
        reader.Read();
        if (reader.TokenType == JsonTokenType.Number && reader.TryGetInt64(out var number))
        {
            return times.Read(number);
        }

        return TextOf(ref reader) is { Length: > 0 } text ? times.Read(text) : ParsedRecord.NotGiven;
    }

    private static string TextOf(ref Utf8JsonReader reader) => reader.TokenType is JsonTokenType.String or JsonTokenType.Null
        ? reader.GetString()?.Trim() ?? ""
        : Encoding.UTF8.GetString(reader.ValueSpan);

    private void ReadHeaders(ref Utf8JsonReader reader, ReadOnlyMemory<byte> line, ParsedRecord record)
    {
        reader.Read();
        if (reader.TokenType == JsonTokenType.Null)
        {
            return;
        }

        Require(reader.TokenType == JsonTokenType.StartArray, "headers is not an array");
        while (reader.Read() && reader.TokenType != JsonTokenType.EndArray)
        {
            if (reader.TokenType == JsonTokenType.String)
            {
                var name = CurrentBytes(ref reader, line).GetValueOrDefault();
                Require(
                    reader.Read() && reader.TokenType is JsonTokenType.String or JsonTokenType.Null,
                    "a header's name must be followed by its value: a string or null");
                record.Headers.Add(new RecordHeader(name, CurrentBytes(ref reader, line)));
                continue;
            }

            Require(reader.TokenType == JsonTokenType.StartObject, "a header is not an object");
            ReadOnlyMemory<byte>? key = null;
            ReadOnlyMemory<byte>? value = null;
            while (reader.Read() && reader.TokenType == JsonTokenType.PropertyName)
            {
                if (reader.ValueTextEquals("key"u8))
                {
                    key = ReadBytes(ref reader, line);
                }
                else if (reader.ValueTextEquals("keyBase64"u8))
                {
                    key = ReadBase64(ref reader);
                }
                else if (reader.ValueTextEquals("value"u8))
                {
                    value = ReadBytes(ref reader, line);
                }
                else if (reader.ValueTextEquals("valueBase64"u8))
                {
                    value = ReadBase64(ref reader);
                }
                else
                {
                    throw new FormatException($"unknown header field '{reader.GetString()}'");
                }
            }

            Require(key is not null, "a header has no key");
            record.Headers.Add(new RecordHeader(key.GetValueOrDefault(), value));
        }
    }

    private ReadOnlyMemory<byte>? ReadBytes(ref Utf8JsonReader reader, ReadOnlyMemory<byte> line)
    {
        reader.Read();
        return CurrentBytes(ref reader, line);
    }

    private ReadOnlyMemory<byte>? CurrentBytes(ref Utf8JsonReader reader, ReadOnlyMemory<byte> line)
    {
        if (reader.TokenType == JsonTokenType.Null)
        {
            return null;
        }

        if (reader.TokenType == JsonTokenType.String)
        {
            var start = _texts.WrittenCount;
            var written = reader.CopyString(_texts.GetSpan(Math.Max(1, reader.ValueSpan.Length)));
            _texts.Advance(written);
            return _texts.WrittenMemory.Slice(start, written);
        }

        return Current(ref reader, line);
    }

    private static ReadOnlyMemory<byte>? ReadJson(ref Utf8JsonReader reader, ReadOnlyMemory<byte> line)
    {
        reader.Read();
        return reader.TokenType == JsonTokenType.Null ? default(ReadOnlyMemory<byte>?) : Current(ref reader, line);
    }

    private static ReadOnlyMemory<byte> Current(ref Utf8JsonReader reader, ReadOnlyMemory<byte> line)
    {
        var from = (int)reader.TokenStartIndex;
        reader.Skip();
        return line[from..(int)reader.BytesConsumed];
    }

    private static ReadOnlyMemory<byte>? ReadBase64(ref Utf8JsonReader reader)
    {
        reader.Read();
        if (reader.TokenType == JsonTokenType.Null)
        {
            return null;
        }

        Require(reader.TokenType == JsonTokenType.String, "a Base64 field must be a string");
        return reader.TryGetBytesFromBase64(out var bytes) ? bytes : throw new FormatException("invalid Base64");
    }

    private static void Require(bool isTrue, string otherwise)
    {
        if (!isTrue)
        {
            throw new FormatException(otherwise);
        }
    }
}
