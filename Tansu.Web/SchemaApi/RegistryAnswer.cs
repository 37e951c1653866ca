using System.Text.Json;
using Tansu.Codec.Text;
using Tansu.Engine.Work;

namespace Tansu.Web.SchemaApi;

/// <summary>The response to a <see cref="RegistryCall"/>.</summary>
/// <param name="Status">The HTTP status.</param>
/// <param name="Body">The body in UTF-8: JSON, or the bare text of a schema.</param>
internal sealed record RegistryAnswer(int Status, byte[] Body)
{
    /// <summary>Makes a response of any JSON value.</summary>
    public static RegistryAnswer Of(Action<Utf8JsonWriter> write) =>
        new(200, JsonOutput.Into(new WorkBuffer(), write, JsonOutput.Relaxed).ToArray());

    /// <summary>Makes a response of an object's fields.</summary>
    public static RegistryAnswer Object(Action<Utf8JsonWriter> writeFields) => Of(JsonOutput.ObjectOf(writeFields));

    /// <summary>Makes a response of an array's items.</summary>
    public static RegistryAnswer List<T>(IEnumerable<T> items, Action<Utf8JsonWriter, T> write) => Of(json =>
    {
        json.WriteStartArray();
        foreach (var item in items)
        {
            write(json, item);
        }

        json.WriteEndArray();
    });

    /// <summary>Makes an array of texts.</summary>
    public static RegistryAnswer List(IEnumerable<string> texts) => List(texts, static (json, text) => json.WriteStringValue(text));

    /// <summary>Makes an array of numbers.</summary>
    public static RegistryAnswer List(IEnumerable<int> numbers) => List(numbers, static (json, number) => json.WriteNumberValue(number));

    /// <summary>Makes an error, whose code begins with its status. Some clients fail on any further field.</summary>
    public static RegistryAnswer Error(int code, string message) => Object(json =>
    {
        json.WriteNumber("error_code", code);
        json.WriteString("message", message);
    }) with
    {
        Status = code < 1000 ? code : code / 100,
    };
}
