using System.Text.Encodings.Web;
using System.Text.Json;
using System.Text.Json.Serialization;
using System.Text.Json.Serialization.Metadata;

namespace Tansu.Client.Operations;

/// <summary>Reads and writes operations and reports as JSON.</summary>
internal static class OperationJson
{
    private static readonly JsonSerializerOptions Options = new()
    {
        TypeInfoResolver = OperationTypes.Default,
        PropertyNamingPolicy = JsonNamingPolicy.CamelCase,
        RespectNullableAnnotations = true,
        RespectRequiredConstructorParameters = true,
        Encoder = JavaScriptEncoder.UnsafeRelaxedJsonEscaping,
    };

    /// <summary>The description of a type for <see cref="JsonSerializer"/>.</summary>
    public static JsonTypeInfo InfoOf(object value) =>
        Options.GetTypeInfo(value is ClusterOperation ? typeof(ClusterOperation) : value.GetType());

    /// <summary>Formats an operation or a report.</summary>
    public static string Write(object value) => JsonSerializer.Serialize(value, InfoOf(value));

    /// <summary>Reads an operation or a report.</summary>
    /// <exception cref="FormatException">The text is no value of the type.</exception>
    public static object Read(string? text, Type type)
    {
        try
        {
            return JsonSerializer.Deserialize(text ?? "", Options.GetTypeInfo(type)) ?? throw new JsonException();
        }
        catch (Exception malformed) when (malformed is JsonException or NotSupportedException)
        {
            throw new FormatException($"the text is not a valid {type.Name}", malformed);
        }
    }

    /// <inheritdoc cref="Read(string, Type)"/>
    public static T Read<T>(string? text) => (T)Read(text, typeof(T));
}

/// <summary>Lists the types for which the compiler writes the code, since a native program has no reflection.</summary>
[JsonSourceGenerationOptions(GenerationMode = JsonSourceGenerationMode.Metadata)]
[JsonSerializable(typeof(ClusterOperation))]
[JsonSerializable(typeof(DumpPage))]
[JsonSerializable(typeof(AuditReport[]))]
[JsonSerializable(typeof(SurveyReport))]
[JsonSerializable(typeof(LoadReport[]))]
[JsonSerializable(typeof(LagTimesReport[]))]
[JsonSerializable(typeof(ListPage<TopicRow>))]
[JsonSerializable(typeof(ListPage<GroupRow>))]
[JsonSerializable(typeof(ListPage<string>))]
[JsonSerializable(typeof(TableStatus[]))]
[JsonSerializable(typeof(TablePreviewReport))]
[JsonSerializable(typeof(ErasurePlanReport))]
[JsonSerializable(typeof(ErasureReport))]
[JsonSerializable(typeof(StandbyReport))]
[JsonSerializable(typeof(DetachReport))]
[JsonSerializable(typeof(HistoryLengthReport))]
[JsonSerializable(typeof(HistoryChangeReport))]
[JsonSerializable(typeof(DeletedTopicReport[]))]
[JsonSerializable(typeof(PastOffsetReport[]))]
[JsonSerializable(typeof(RestoredTopicReport))]
[JsonSerializable(typeof(RejoinReport))]
internal sealed partial class OperationTypes : JsonSerializerContext;
