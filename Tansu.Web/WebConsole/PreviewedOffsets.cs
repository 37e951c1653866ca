using System.Text.Json;
using Tansu.Client;
using Tansu.Tool.Admin;
using Tansu.Tool.Terminal;
using Tansu.Web.Http;

namespace Tansu.Web.WebConsole;

/// <summary>Takes the offsets that a preview showed from the body of the request that confirms it.</summary>
internal static class PreviewedOffsets
{
    /// <summary>Reads the plan of a reset; null for a request without a preview.</summary>
    public static PreviewedReset? OfReset(HttpRequest request)
    {
        if (request.Method != "POST" || request.Parameter("seen") is null)
        {
            return null;
        }

        var rows = Read(request, """{"TOPIC":[[PARTITION,COMMITTED,NEW],…],…}""", static body => body.EnumerateObject()
            .SelectMany(static topic => topic.Value.EnumerateArray(), static (topic, row) => RowOf(topic.Name, row))
            .ToDictionary(static row => row.Partition));
        return new(rows, HadMembers: request.Number("seen", 0, int.MaxValue) > 0);
    }

    /// <summary>Deletes the records before the ends that a preview showed, so that later ones stay.</summary>
    public static async Task EmptyAsync(
        HttpRequest request, KafkaClient client, CommandOutput output, CancellationToken token)
    {
        var topic = request.Required("topic");
        var ends = Read(request, "an array with the end of each partition", body => body.EnumerateArray().Index()
            .ToDictionary(one => new TopicPartition(topic, one.Index), static one => OffsetOf(one.Item)));
        foreach (var (partition, error) in await new KafkaAdmin(client).DeleteRecordsAsync(ends, token))
        {
            if (error is not null)
            {
                output.Fail($"topic {topic}, partition {partition.Partition}: {error}");
            }
        }
    }

    private static OffsetReset.Row RowOf(string topic, JsonElement row) => row.GetArrayLength() == 3
        ? new(
            new(topic, row[0].GetInt32()),
            row[1].ValueKind == JsonValueKind.Null ? null : row[1].GetInt64(),
            OffsetOf(row[2]),
            Error: null)
        : throw new JsonException();

    // DeleteRecords takes -1 for the present end.
    private static long OffsetOf(JsonElement number) =>
        number.GetInt64() is >= 0 and var offset ? offset : throw new JsonException();

    private static T Read<T>(HttpRequest request, string shape, Func<JsonElement, T> read)
    {
        try
        {
            using var document = JsonDocument.Parse(request.Body);
            return read(document.RootElement);
        }
        catch (Exception malformed) when (
            malformed is JsonException or InvalidOperationException or ArgumentException or FormatException)
        {
            throw new FormatException($"with seen, the body must be {shape}", malformed);
        }
    }
}
