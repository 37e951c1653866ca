using System.Buffers;
using System.Text;
using System.Text.Encodings.Web;
using System.Text.Json;

namespace Tansu.Codec.Text;

/// <summary>Writes JSON in memory.</summary>
public static class JsonOutput
{
    /// <summary>Escapes as little as possible, for JSON that never stands inside HTML.</summary>
    public static JsonWriterOptions Relaxed => new() { Encoder = JavaScriptEncoder.UnsafeRelaxedJsonEscaping };

    /// <summary>Appends a value to a buffer, and returns the buffer.</summary>
    public static T Into<T>(T buffer, Action<Utf8JsonWriter> write, JsonWriterOptions options = default)
        where T : IBufferWriter<byte>
    {
        using var json = new Utf8JsonWriter(buffer, options);
        write(json);
        return buffer;
    }

    /// <summary>The UTF-8 of a value.</summary>
    public static byte[] Bytes(Action<Utf8JsonWriter> write) =>
        Into(new ArrayBufferWriter<byte>(), write).WrittenSpan.ToArray();

    /// <summary>The text of a value.</summary>
    public static string Text(Action<Utf8JsonWriter> write, JsonWriterOptions options = default) =>
        Encoding.UTF8.GetString(Into(new ArrayBufferWriter<byte>(), write, options).WrittenSpan);

    /// <summary>The UTF-8 of an object.</summary>
    public static byte[] ObjectBytes(Action<Utf8JsonWriter> writeProperties) => Bytes(ObjectOf(writeProperties));

    /// <summary>Puts the braces of an object around its properties.</summary>
    public static Action<Utf8JsonWriter> ObjectOf(Action<Utf8JsonWriter> writeProperties) => json =>
    {
        json.WriteStartObject();
        writeProperties(json);
        json.WriteEndObject();
    };
}
