using Item = Tansu.Codec.Messages.DescribeConfigsResponse.DescribeConfigsResourceResult;
using Resource = Tansu.Codec.Messages.DescribeConfigsRequest.DescribeConfigsResource;

namespace Tansu.Client.Operations;

/// <summary>
/// The form in which operations travel: a resource of Kafka's APIs for configurations. Its name is the call's id, and
/// its keys the operation in JSON. See docs/decisions/0012-dumps-through-describe-configs.md.
/// </summary>
internal static class OperationForm
{
    /// <summary>The type of the resource. Kafka's own types are powers of two.</summary>
    public const sbyte OperationType = 89;

    /// <summary>The resource type that lists the tables, one in each item, for scripts that poll them.</summary>
    public const sbyte TablesType = 87;

    /// <summary>A string of the protocol has at most 32,767 bytes, and a character takes up to three.</summary>
    private const int ItemCharacters = 10_000;

    /// <summary>Writes a call.</summary>
    public static Resource ResourceOf(OperationCall call) => new()
    {
        ResourceType = OperationType,
        ResourceName = call.Id.ToString(),
        ConfigurationKeys = [.. Pieces(OperationJson.Write(call.Operation))],
    };

    /// <summary>Reads a call.</summary>
    /// <exception cref="FormatException">The name is no id, or the keys are no operation of this version.</exception>
    public static OperationCall CallOf(string name, string[]? keys) => new(
        OperationJson.Read<ClusterOperation>(string.Concat(keys ?? [])),
        Guid.TryParse(name, out var id) ? id : throw new FormatException("the name is not a valid id"));

    /// <summary>Writes an answer. A dump's text travels beside the JSON: escaping would multiply its memory.</summary>
    public static Item[] ItemsOf(OperationAnswer answer) => answer.Report switch
    {
        null => [.. Cut("step", answer.Step)],
        DumpPage page => [.. Cut("report", OperationJson.Write(page with { Text = "" })), .. Cut("text", page.Text)],
        var report => [.. Cut("step", answer.Step), .. Cut("report", OperationJson.Write(report))],
    };

    /// <summary>Reads an answer.</summary>
    /// <exception cref="FormatException">The items are no answer to the operation.</exception>
    public static OperationAnswer AnswerOf(ClusterOperation operation, Item[] items)
    {
        var (report, step) = (string.Concat(ValuesOf(items, "report")), ValuesOf(items, "step").FirstOrDefault());
        var read = report == "" && step is not null ? null : OperationJson.Read(report, operation.ReportType);
        return new(read is DumpPage page ? page with { Text = string.Concat(ValuesOf(items, "text")) } : read, step);
    }

    /// <summary>Writes the answer to a resource of <see cref="TablesType"/>.</summary>
    public static Item[] ItemsOf(TableStatus[] tables) =>
        Array.ConvertAll(tables, static table => new Item { Name = "table", Value = OperationJson.Write(table) });

    /// <summary>Cuts JSON or a dump. Both have surrogates escaped, so no cut divides a pair.</summary>
    private static IEnumerable<string> Pieces(string text) =>
        text.Chunk(ItemCharacters).Select(static piece => new string(piece));

    private static IEnumerable<Item> Cut(string name, string? text) =>
        Pieces(text ?? "").Select(piece => new Item { Name = name, Value = piece });

    /// <summary>The values of the items with a name.</summary>
    private static string[] ValuesOf(Item[] items, string name) =>
        [.. items.Where(item => item.Name == name).Select(static item => item.Value).OfType<string>()];
}
