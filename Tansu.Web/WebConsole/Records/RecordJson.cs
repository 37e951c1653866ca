using System.Text.Json;
using System.Text.Unicode;
using Tansu.Codec.Records;
using Tansu.Tool.Records;
using Tansu.Tool.Terminal;

namespace Tansu.Web.WebConsole;

/// <summary>Writes records for the console's API, each cut to a size.</summary>
/// <param name="json">Gets the properties of each record.</param>
/// <param name="shownBytes">The most bytes of a record's key, value and headers together.</param>
internal sealed class RecordJson(Utf8JsonWriter json, int shownBytes)
{
    private const int MaxHeaders = 100;

    /// <summary>Writes a record's properties, with its key and value as they are shown.</summary>
    public void Write(in Record record, ShownField key, ShownField value)
    {
        var leftBytes = shownBytes;
        json.WriteNumber("offset", record.Offset);
        json.WriteNumber("timestamp", record.TimestampMs);
        json.WriteNumberOrNull("keySize", record.Key?.Length);
        json.WriteNumberOrNull("valueSize", record.Value?.Length);
        WriteField("key", key, ref leftBytes);
        WriteField("value", value, ref leftBytes);
        json.WriteStartArray("headers");
        var headers = record.Headers.GetEnumerator();
        for (var count = 0; count < MaxHeaders && leftBytes >= 0 && headers.MoveNext(); count++)
        {
            json.WriteStartObject();
            WriteField("key", headers.Current.Key, ref leftBytes);
            WriteField("value", headers.Current.Value, ref leftBytes);
            if (DeadLetterHeaders.NumberOf(headers.Current) is { } number)
            {
                json.WriteString("number", number);
            }

            json.WriteEndObject();
        }

        json.WriteEndArray();
        json.WriteBoolean("cut", leftBytes < 0 || record.Headers.Count > MaxHeaders);
    }

    private void WriteField(string name, ShownField field, ref int leftBytes)
    {
        WriteField(name, field.Bytes, ref leftBytes);
        if (field.SchemaId is { } id)
        {
            json.WriteNumber(name + "SchemaId", id);
        }

        if (field.Problem is { } problem)
        {
            json.WriteString(name + "Problem", problem);
        }
    }

    private void WriteField(string name, ReadOnlyMemory<byte>? field, ref int leftBytes)
    {
        if (field is not { Span: var bytes })
        {
            json.WriteNull(name);
            return;
        }

        var length = Math.Clamp(leftBytes, 0, bytes.Length);
        leftBytes -= bytes.Length;
        if (!Utf8.IsValid(bytes))
        {
            json.WriteBase64String(name + "Base64", bytes[..length]);
            return;
        }

        // Cut between characters.
        while (!Utf8.IsValid(bytes[..length]))
        {
            length--;
        }

        json.WriteString(name, bytes[..length]);
    }
}
