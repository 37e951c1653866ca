using System.Globalization;

namespace Tansu.Client;

/// <summary>
/// A question about the history of a Tansu cluster, or a change of it. It travels as the only key of a DescribeConfigs
/// resource, whose name is an id of the client's choice. See docs/decisions/0012-dumps-through-describe-configs.md.
/// </summary>
/// <param name="Action">The action, which is a constant of this type.</param>
/// <param name="Subject">The topic or the group.</param>
/// <param name="NewName">The name of the new topic.</param>
/// <param name="TimeMs">A moment in milliseconds since 1970, or the length of the history in milliseconds.</param>
/// <param name="Executes">Whether to make the change. Otherwise the broker only makes its plan.</param>
internal sealed record HistoryQuery(
    string Action, string Subject = "", string NewName = "", long? TimeMs = null, bool Executes = false)
{
    /// <summary>The type of the resource. Kafka's own types are powers of two.</summary>
    public const sbyte ResourceType = 88;

    /// <summary>The only configuration of a response while the broker works. Its value is the present step.</summary>
    public const string StepName = "step";

    /// <summary>The configurations of the last response. Each value is a report in JSON.</summary>
    public const string ReportName = "report";

    public const string Describe = "describe";
    public const string GetLength = "kept";
    public const string ListDeleted = "deleted";
    public const string PastOffsets = "offsets";
    public const string RestoreTopic = "restore";
    public const string SetLength = "length";

    /// <summary>The query as a key.</summary>
    public string Key => string.Create(
        CultureInfo.InvariantCulture,
        $"{Action} {(Executes ? "execute" : "plan")} {TimeMs} {Uri.EscapeDataString(NewName)} {Subject}");

    /// <summary>Reads a key; null if it is no query.</summary>
    public static HistoryQuery? Parse(string key)
    {
        if (key.Split(' ', 5) is not
            [
                (Describe or GetLength or ListDeleted or PastOffsets or RestoreTopic or SetLength) and var action,
                ("execute" or "plan") and var mode, var time, var name, var subject
            ])
        {
            return null;
        }

        var query = new HistoryQuery(action, subject, Uri.UnescapeDataString(name), null, mode == "execute");
        return long.TryParse(time, NumberStyles.None, CultureInfo.InvariantCulture, out var timeMs)
            ? query with { TimeMs = timeMs }
            : time.Length == 0 && action != PastOffsets ? query : null;
    }
}
