using System.Globalization;
using static Tansu.Client.Operations.OperationForm;
using Item = Tansu.Codec.Messages.DescribeConfigsResponse.DescribeConfigsResourceResult;
using Resource = Tansu.Codec.Messages.DescribeConfigsRequest.DescribeConfigsResource;

namespace Tansu.Client.Operations;

/// <summary>
/// The forms in which Tansu 0.2.0 sends operations: five resource types of DescribeConfigs, each with texts of its own.
/// Brokers answer them for that version's tool, and the tool sends them to that version's brokers. Add nothing here.
/// </summary>
internal static class FormsOf020
{
    public const sbyte DumpType = 84, EraseType = 85, AuditType = 86, TablesType = 87, HistoryType = 88;

    /// <summary>Writes a call; null if 0.2.0 lacks its operation.</summary>
    public static Resource? ResourceOf(OperationCall call)
    {
        return call.Operation switch
        {
            ReadDump dump => OperationForm.ResourceOf(DumpType, dump.Log, KeyOf(dump)),
            Erase => OperationForm.ResourceOf(EraseType, $"{call.Id}", "step"),
            ReadAudit audit => OperationForm.ResourceOf(AuditType, Text(audit.Count), "record"),
            ListTables => OperationForm.ResourceOf(TablesType, "", "table"),
            DescribeHistory => History("describe"),
            ListDeletedTopics => History("deleted"),
            SetHistoryLength set => History("length", set.LengthMs),
            ReadPastOffsets read => History("offsets", read.MomentMs, read.Group),
            RestoreTopic restore => History("restore", restore.MomentMs, restore.Topic, restore.NewName),
            _ => null,
        };

        Resource History(string action, long? timeMs = null, string subject = "", string name = "")
        {
            var mode = call.Operation.Changes ? "execute" : "plan";
            var key = $"{action} {mode} {Text(timeMs)} {Uri.EscapeDataString(name)} {subject}";
            return OperationForm.ResourceOf(HistoryType, $"{call.Id}", key);
        }
    }

    /// <summary>Reads a call from a resource with one of the five types.</summary>
    /// <exception cref="FormatException">The name or the key is malformed.</exception>
    public static OperationCall CallOf(Resource resource)
    {
        var (name, key) = (resource.ResourceName, resource.ConfigurationKeys is [var only] ? only : "");
        return resource.ResourceType switch
        {
            DumpType => new(DumpOf(name, key), Guid.Empty),
            EraseType => new(new Erase(), Guid.Parse(name)),
            AuditType => new(new ReadAudit((int)Number(name, int.MaxValue)), Guid.Empty),
            TablesType => new(new ListTables(), Guid.Empty),
            _ => new(HistoryOf(key), Guid.Parse(name)),
        };
    }

    /// <summary>Writes an answer.</summary>
    public static Item[] ItemsOf(OperationAnswer answer) => answer.Report switch
    {
        DumpPage page =>
        [
            .. Cut("text", page.Text),
            .. page.Problems.Select(static problem => ItemOf("problem", problem)),
            .. Cut("next", page.Next is null ? null : KeyOf(page.Next)),
        ],
        ErasureReport erasure =>
        [
            ItemOf("step", answer.Step),
            ItemOf("written.bytes", Text(erasure.RewrittenBytes)),
            ItemOf("deleted.objects", Text(erasure.DeletedObjects)),
            .. Each("ended.hold", erasure.EndedHolds),
        ],
        AuditReport[] records => Each("record", records),
        TableStatus[] tables => Each("table", tables),
        null => [ItemOf("step", answer.Step)],
        var report => Each("report", report as object[] ?? [report]),
    };

    /// <summary>Reads an answer.</summary>
    /// <exception cref="FormatException">The items are no answer to the operation.</exception>
    public static OperationAnswer AnswerOf(ClusterOperation operation, Item[] items)
    {
        string? One(string name) => ValuesOf(items, name).FirstOrDefault();
        var all = string.Join(',', items.Select(static item => item.Value));
        object? report = operation switch
        {
            ReadDump dump => new DumpPage(
                string.Concat(ValuesOf(items, "text")),
                ValuesOf(items, "problem"),
                One("next") is { } next ? DumpOf(dump.Log, next) : null),
            Erase => new ErasureReport(
                Number(One("written.bytes")),
                Number(One("deleted.objects")),
                Array.ConvertAll(ValuesOf(items, "ended.hold"), OperationJson.Read<HoldReport>),
                [],
                []),
            _ when One("step") is not null => null,
            _ => OperationJson.Read(operation.ReportType.IsArray ? $"[{all}]" : all, operation.ReportType),
        };
        return new(report, One("step"));
    }

    private static string KeyOf(ReadDump dump) =>
        $"{(dump.Snapshots ? "snapshots" : "entries")} {(dump.Json ? "json" : "text")} "
        + $"{Text(dump.From)} {Text(dump.Count)} {Text(dump.Part)}";

    private static ReadDump DumpOf(string log, string key) =>
        key.Split(' ') is [("entries" or "snapshots") and var kind, ("text" or "json") and var form, var from,
            var count, var part]
            ? new(log, kind != "entries", form == "json", Number(from), Number(count), (int)Number(part, int.MaxValue))
            : throw new FormatException("the key is not a dump query");

    private static ClusterOperation HistoryOf(string key) => key.Split(' ', 5) switch
    {
        ["describe", "plan", _, _, _] => new DescribeHistory(),
        ["deleted", "plan", _, _, _] => new ListDeletedTopics(),
        ["offsets", "plan", var time, _, var group] => new ReadPastOffsets(group, Number(time)),
        ["length", ("plan" or "execute") and var mode, var time, _, _] =>
            new SetHistoryLength(time == "" ? null : Number(time), mode == "execute"),
        ["restore", ("plan" or "execute") and var mode, var time, var name, var topic] =>
            new RestoreTopic(topic, Uri.UnescapeDataString(name), time == "" ? null : Number(time), mode == "execute"),
        _ => throw new FormatException("the key is not a recovery window query"),
    };

    private static Item ItemOf(string name, string? value) => new() { Name = name, Value = value };

    private static Item[] Each(string name, object[] reports) =>
        Array.ConvertAll(reports, report => ItemOf(name, OperationJson.Write(report)));

    private static string Text(long? number) => number?.ToString(CultureInfo.InvariantCulture) ?? "";

    private static long Number(string? text, long most = long.MaxValue) =>
        long.TryParse(text, NumberStyles.None, CultureInfo.InvariantCulture, out var number) && number <= most
            ? number
            : throw new FormatException("a number is malformed");
}
