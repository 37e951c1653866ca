using System.Text.Json;
using Tansu.Client;
using Tansu.Client.Operations;
using Tansu.Codec;

namespace Tansu.Tool.Terminal;

/// <summary>Writes the parts that the JSON of the tool and of the console have in common.</summary>
internal static class JsonShapes
{
    /// <summary>Writes a property with the report of an operation, or with null.</summary>
    public static void WriteReport(this Utf8JsonWriter writer, string name, object? report)
    {
        if (report is null)
        {
            writer.WriteNull(name);
            return;
        }

        writer.WritePropertyName(name);
        JsonSerializer.Serialize(writer, report, OperationJson.InfoOf(report));
    }

    /// <summary>Writes the fields of a report into the open object.</summary>
    public static void WriteFields(this Utf8JsonWriter writer, object report)
    {
        foreach (var field in JsonSerializer.SerializeToElement(report, OperationJson.InfoOf(report)).EnumerateObject())
        {
            field.WriteTo(writer);
        }
    }

    /// <summary>Writes the report of a change or of its plan into the open object.</summary>
    public static void WriteChange(this Utf8JsonWriter writer, bool executed, object report)
    {
        writer.WriteBoolean("executed", executed);
        writer.WriteFields(report);
    }

    /// <summary>Writes an array.</summary>
    public static void WriteArray<T>(this Utf8JsonWriter writer, string name, IEnumerable<T> elements, Action<T> write)
    {
        writer.WriteStartArray(name);
        foreach (var element in elements)
        {
            write(element);
        }

        writer.WriteEndArray();
    }

    /// <summary>Writes an array of objects.</summary>
    public static void WriteObjects<T>(
        this Utf8JsonWriter writer, string name, IEnumerable<T> elements, Action<T> writeFields) =>
        writer.WriteArray(name, elements, element =>
        {
            writer.WriteStartObject();
            writeFields(element);
            writer.WriteEndObject();
        });

    /// <summary>Writes an array of numbers.</summary>
    public static void WriteNumbers(this Utf8JsonWriter writer, string name, IEnumerable<int> numbers) =>
        writer.WriteArray(name, numbers, writer.WriteNumberValue);

    /// <summary>Writes an array of texts.</summary>
    public static void WriteStrings(this Utf8JsonWriter writer, string name, IEnumerable<string> texts) =>
        writer.WriteArray(name, texts, writer.WriteStringValue);

    /// <summary>Writes a number or null.</summary>
    public static void WriteNumberOrNull(this Utf8JsonWriter writer, string name, long? number)
    {
        if (number is { } value)
        {
            writer.WriteNumber(name, value);
        }
        else
        {
            writer.WriteNull(name);
        }
    }

    /// <summary>Writes the property `error`: Kafka's name of the code and a text, or null.</summary>
    public static void WriteError(this Utf8JsonWriter writer, KafkaError? error)
    {
        if (error is not { } failure)
        {
            writer.WriteNull("error");
            return;
        }

        writer.WriteStartObject("error");
        writer.WriteString("code", failure.Code.KafkaName());
        writer.WriteString("message", failure.Message);
        writer.WriteEndObject();
    }
}
