using System.Buffers;
using System.Buffers.Text;
using System.Text;
using System.Text.Json;
using System.Text.RegularExpressions;
using System.Text.Unicode;
using Tansu.Codec.Text;

namespace Tansu.Web.Producing;

/// <summary>
/// Reads a produce request of Confluent's REST Proxy v2. Keys and values are decoded in place, inside the body.
/// </summary>
/// <param name="body">The request's body.</param>
/// <param name="isBinary">Whether keys and values are Base64 strings instead of JSON.</param>
/// <param name="records">Receives the records.</param>
internal readonly partial struct RestRecords(Memory<byte> body, bool isBinary, PostedRecords records)
{
    /// <summary>The most records of one request. The limit bounds the response, which lists each of them.</summary>
    public const int MaxRecords = 10_000;

    private const string Form = """{"records":[{"key":…,"value":…}]}""";

    private static readonly SearchValues<byte> Spaces = SearchValues.Create(" \t\r\n"u8);

    /// <summary>Whether a media type is the binary format; null if it is neither that nor the JSON format.</summary>
    public static bool? IsBinary(string? contentType) => contentType?.Split(';')[0].Trim().ToLowerInvariant() switch
    {
        "application/vnd.kafka.json.v2+json" or "application/vnd.kafka.json.v1+json" => false,
        "application/vnd.kafka.binary.v2+json" or "application/vnd.kafka.binary.v1+json" => true,

        // The specification makes binary the default, and Confluent's own client relies on that.
        "application/vnd.kafka.v2+json" or "application/vnd.kafka.v1+json" => true,
        _ => null,
    };

    /// <summary>Adds the records of a body.</summary>
    /// <param name="body">The body, which is overwritten.</param>
    /// <param name="isBinary">Whether keys and values are Base64 strings instead of JSON.</param>
    /// <param name="partition">The partition in the URL; null without one.</param>
    /// <param name="records">Receives the records.</param>
    /// <returns>The error; null if all records were added.</returns>
    public static PostError? Read(byte[] body, bool isBinary, int? partition, PostedRecords records)
    {
        if (!Utf8.IsValid(body))
        {
            return new(400, "The body is not UTF-8. Send uncompressed JSON in UTF-8.");
        }

        try
        {
            var start = body.AsSpan().StartsWith(Encoding.UTF8.Preamble) ? Encoding.UTF8.Preamble.Length : 0;
            return new RestRecords(body.AsMemory(start), isBinary, records).ReadRequest(partition);
        }
        catch (Exception malformed) when (malformed is JsonException or InvalidOperationException)
        {
            return new(400, $"The body is not valid JSON: {malformed.Message}");
        }
    }

    /// <summary>Removes the whitespace between tokens, as the REST Proxy does. Numbers keep their digits.</summary>
    private static Memory<byte> Compact(Memory<byte> json)
    {
        var bytes = json.Span;
        if (!bytes.ContainsAny(Spaces))
        {
            return json;
        }

        var length = 0;
        for (var at = 0; at < bytes.Length; at++)
        {
            if (bytes[at] == '"')
            {
                var end = at + 1;
                while (bytes[end += bytes[end..].IndexOfAny((byte)'"', (byte)'\\')] == '\\')
                {
                    end += 2;
                }

                // Bytes only move once some whitespace has been removed.
                if (length < at)
                {
                    bytes[at..(end + 1)].CopyTo(bytes[length..]);
                }

                length += end + 1 - at;
                at = end;
            }
            else if (bytes[at] > ' ')
            {
                bytes[length++] = bytes[at];
            }
        }

        return json[..length];
    }

    /// <summary>Writes a key's escapes in one way, since Python escapes the letters that JavaScript does not.</summary>
    private static byte[] Respell(ReadOnlyMemory<byte> key) => Encoding.UTF8.GetBytes(Escapes().Replace(
        Encoding.UTF8.GetString(key.Span),
        static escape => Regex.Unescape(escape.Value) switch
        {
            [< ' ' or '"' or '\\'] special => JsonEncodedText.Encode(special, JsonOutput.Relaxed.Encoder).Value,
            var plain => plain,
        }));

    // Half of a surrogate pair has no UTF-8, so it stays escaped.
    [GeneratedRegex(@"\\u[dD][89abAB]..\\u[dD][c-fC-F]..|\\u(?![dD][89a-fA-F])....|\\[^u]")]
    private static partial Regex Escapes();

    private PostError? ReadRequest(int? partition)
    {
        var reader = new Utf8JsonReader(body.Span);
        reader.Read();
        var isObject = reader.TokenType == JsonTokenType.StartObject;
        while (isObject && reader.Read() && reader.TokenType == JsonTokenType.PropertyName)
        {
            var name = reader.GetString();
            reader.Read();
            if (name == "records" && reader.TokenType == JsonTokenType.StartArray)
            {
                while (reader.Read() && reader.TokenType != JsonTokenType.EndArray)
                {
                    if (records.Count == MaxRecords)
                    {
                        return new(413, $"A request may have at most {MaxRecords} records. Send fewer at a time.");
                    }

                    if (ReadRecord(ref reader, partition) is { } problem)
                    {
                        return PostError.Invalid($"Record {records.Count} is invalid: {problem}");
                    }
                }
            }
            else if (reader.TokenType != JsonTokenType.Null)
            {
                return PostError.Invalid($"The property \"{name}\" is not supported here. Send {Form}.");
            }
        }

        // Reading on throws for any text after the object.
        reader.Read();
        return records.Count == 0 ? PostError.Invalid($"The body has no records. Send {Form}.") : null;
    }

    /// <returns>The problem; null if the record was added.</returns>
    private string? ReadRecord(ref Utf8JsonReader reader, int? partitionInUrl)
    {
        ReadOnlyMemory<byte>? key = null;
        ReadOnlyMemory<byte>? value = null;
        var partition = partitionInUrl;
        var hasValue = false;
        var isObject = reader.TokenType == JsonTokenType.StartObject;
        while (isObject && reader.Read() && reader.TokenType == JsonTokenType.PropertyName)
        {
            if (reader.ValueTextEquals("value"u8))
            {
                hasValue = true;
                if (!TryReadData(ref reader, out value))
                {
                    return "its value is not a Base64 string.";
                }
            }
            else if (reader.ValueTextEquals("key"u8))
            {
                if (!TryReadData(ref reader, out key))
                {
                    return "its key is not a Base64 string.";
                }
            }
            else if (!reader.ValueTextEquals("partition"u8))
            {
                return $"it has the property \"{reader.GetString()}\". Use only key, value and partition.";
            }
            else if (reader.Read() && reader.TokenType != JsonTokenType.Null)
            {
                if (reader.TokenType != JsonTokenType.Number
                    || !reader.TryGetInt32(out var index)
                    || index != (partitionInUrl ?? index))
                {
                    return "its partition must be an integer, and the same as any in the URL.";
                }

                partition = index;
            }
        }

        if (!hasValue)
        {
            return "it must be an object with the property \"value\". For a tombstone, send \"value\":null.";
        }

        if (!isBinary && key is { } json && json.Span.Contains((byte)'\\'))
        {
            key = Respell(json);
        }

        records.Add(partition, key, value);
        return null;
    }

    private bool TryReadData(ref Utf8JsonReader reader, out ReadOnlyMemory<byte>? data)
    {
        data = null;
        reader.Read();
        var start = (int)reader.TokenStartIndex;
        if (reader.TokenType == JsonTokenType.Null)
        {
            return true;
        }

        if (!isBinary)
        {
            reader.Skip();
            data = Compact(body[start..(int)reader.BytesConsumed]);
            return true;
        }

        if (reader.TokenType != JsonTokenType.String)
        {
            return false;
        }

        // PHP escapes slashes, and .NET escapes plus signs.
        var text = reader.ValueIsEscaped
            ? Encoding.UTF8.GetBytes(reader.GetString()!)
            : body.Slice(start + 1, reader.ValueSpan.Length);
        var status = Base64.DecodeFromUtf8InPlace(text.Span, out var length);
        data = text[..length];
        return status == OperationStatus.Done;
    }
}
