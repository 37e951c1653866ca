using System.Buffers;
using System.Text;
using System.Text.Json;

namespace Tansu.Client;

/// <summary>
/// A broker's answer to a <see cref="HistoryQuery"/>. The tool prints the same JSON. Moments are in milliseconds since
/// 1970, and lengths in milliseconds.
/// </summary>
internal interface IHistoryReport
{
    /// <summary>Writes the properties into an open object.</summary>
    void Write(Utf8JsonWriter json);
}

/// <summary>The history of a cluster.</summary>
/// <param name="LengthMs">The time for which the cluster keeps its past.</param>
/// <param name="WantedMs">The time that was set, or the default. <c>--erase-within</c> may allow less.</param>
/// <param name="IsDefault">Whether no time was set.</param>
/// <param name="OldestMs">The oldest moment that can be restored.</param>
/// <param name="Bytes">An estimate of the bytes that the store keeps only for the past.</param>
/// <param name="Holds">The forks, and the restores of the cluster that are running.</param>
internal sealed record HistoryReport(
    long LengthMs, long WantedMs, bool IsDefault, long OldestMs, long Bytes, HoldReport[] Holds) : IHistoryReport
{
    public static HistoryReport Read(JsonElement json) => new(
        json.Number("lengthMs"),
        json.Number("wantedMs"),
        json.GetProperty("isDefault").GetBoolean(),
        json.Number("oldestMs"),
        json.Number("estimatedBytes"),
        [.. json.GetProperty("holds").EnumerateArray().Select(HoldReport.Read)]);

    public void Write(Utf8JsonWriter json)
    {
        json.WriteNumber("lengthMs", LengthMs);
        json.WriteNumber("wantedMs", WantedMs);
        json.WriteBoolean("isDefault", IsDefault);
        json.WriteNumber("oldestMs", OldestMs);
        json.WriteNumber("estimatedBytes", Bytes);
        json.WriteReports("holds", Holds);
    }
}

/// <summary>The time for which a cluster keeps its past.</summary>
internal sealed record HistoryLengthReport(long LengthMs) : IHistoryReport
{
    public static HistoryLengthReport Read(JsonElement json) => new(json.Number("lengthMs"));

    public void Write(Utf8JsonWriter json) => json.WriteNumber("lengthMs", LengthMs);
}

/// <summary>A place that may have deleted records, and that an erasure does not reach.</summary>
/// <param name="Kind">The kind of the place: table, topic, backup, fork or source.</param>
/// <param name="Place">The name of the topic, or the place of the table or the store.</param>
/// <param name="Advice">The way to remove the records there.</param>
internal sealed record RemainReport(string Kind, string Place, string Advice) : IHistoryReport
{
    public static RemainReport Read(JsonElement json) =>
        new(json.Text("kind"), json.Text("place"), json.Text("advice"));

    public void Write(Utf8JsonWriter json)
    {
        json.WriteString("kind", Kind);
        json.WriteString("place", Place);
        json.WriteString("advice", Advice);
    }
}

/// <summary>A fork, or a restore of the cluster that is running.</summary>
/// <param name="Id">The id for <c>tansu fork release</c>.</param>
/// <param name="IsFork">Whether a fork holds; otherwise a restore does.</param>
/// <param name="Store">The store of the copy, without secrets.</param>
/// <param name="Principal">The person who has made the copy.</param>
/// <param name="MomentMs">The moment of the copy.</param>
/// <param name="UntilMs">The moment at which the hold expires.</param>
internal sealed record HoldReport(Guid Id, bool IsFork, string Store, string Principal, long MomentMs, long UntilMs)
    : IHistoryReport
{
    public static HoldReport Read(JsonElement json) => new(
        json.GetProperty("id").GetGuid(),
        json.GetProperty("isFork").GetBoolean(),
        json.Text("store"),
        json.Text("principal"),
        json.Number("momentMs"),
        json.Number("untilMs"));

    public void Write(Utf8JsonWriter json)
    {
        json.WriteString("id", Id);
        json.WriteBoolean("isFork", IsFork);
        json.WriteString("store", Store);
        json.WriteString("principal", Principal);
        json.WriteNumber("momentMs", MomentMs);
        json.WriteNumber("untilMs", UntilMs);
    }
}

/// <summary>A change of the history's length.</summary>
/// <param name="Previous">The history before the change.</param>
/// <param name="LengthMs">The new length.</param>
/// <param name="WantedMs">The length that was asked for, or the default. <c>--erase-within</c> may allow less.</param>
/// <param name="OldestMs">The oldest moment that stays reachable.</param>
internal sealed record HistoryChangeReport(HistoryReport Previous, long LengthMs, long WantedMs, long OldestMs)
    : IHistoryReport
{
    public static HistoryChangeReport Read(JsonElement json) => new(
        HistoryReport.Read(json.GetProperty("previous")),
        json.Number("lengthMs"),
        json.Number("wantedMs"),
        json.Number("oldestMs"));

    public void Write(Utf8JsonWriter json)
    {
        json.WriteNumber("lengthMs", LengthMs);
        json.WriteNumber("wantedMs", WantedMs);
        json.WriteNumber("oldestMs", OldestMs);
        json.WriteReport("previous", Previous);
    }
}

/// <summary>A deleted topic that the history still reaches.</summary>
/// <param name="Name">The name that the topic had.</param>
/// <param name="Id">The id that the topic had, as Kafka's tools show it.</param>
/// <param name="Partitions">The number of partitions.</param>
/// <param name="DeletedAtMs">The moment of the deletion.</param>
internal sealed record DeletedTopicReport(string Name, string Id, long Partitions, long DeletedAtMs) : IHistoryReport
{
    public static DeletedTopicReport Read(JsonElement json) =>
        new(json.Text("name"), json.Text("id"), json.Number("partitions"), json.Number("deletedAtMs"));

    public void Write(Utf8JsonWriter json)
    {
        json.WriteString("name", Name);
        json.WriteString("id", Id);
        json.WriteNumber("partitions", Partitions);
        json.WriteNumber("deletedAtMs", DeletedAtMs);
    }
}

/// <summary>The topic that an undelete or a restore makes.</summary>
/// <param name="Name">The name of the new topic.</param>
/// <param name="Partitions">The number of partitions.</param>
/// <param name="MomentMs">The moment that is restored, or that of the deletion.</param>
/// <param name="Offsets">The number of offsets between the starts and the ends of all partitions.</param>
/// <param name="Bytes">The stored size of the records.</param>
/// <param name="CopiedBytes">The part of them that has to be copied.</param>
/// <param name="Configs">The configurations that the topic had, and gets again.</param>
/// <param name="Groups">The groups that get offsets in the new topic.</param>
/// <param name="Warnings">The differences to the source, as sentences. A broker of Tansu 0.2.0 tells none.</param>
internal sealed record RestoredTopicReport(
    string Name,
    long Partitions,
    long MomentMs,
    long Offsets,
    long Bytes,
    long CopiedBytes,
    KeyValuePair<string, string>[] Configs,
    string[] Groups,
    string[] Warnings) : IHistoryReport
{
    public static RestoredTopicReport Read(JsonElement json) => new(
        json.Text("name"),
        json.Number("partitions"),
        json.Number("momentMs"),
        json.Number("offsets"),
        json.Number("bytes"),
        json.Number("copiedBytes"),
        [.. json.GetProperty("configs").EnumerateObject()
            .Select(static one => KeyValuePair.Create(one.Name, $"{one.Value}"))],
        [.. json.GetProperty("groups").EnumerateArray().Select(static one => $"{one}")],
        json.TryGetProperty("warnings", out var all) ? [.. all.EnumerateArray().Select(static one => $"{one}")] : []);

    public void Write(Utf8JsonWriter json)
    {
        json.WriteString("name", Name);
        json.WriteNumber("partitions", Partitions);
        json.WriteNumber("momentMs", MomentMs);
        json.WriteNumber("offsets", Offsets);
        json.WriteNumber("bytes", Bytes);
        json.WriteNumber("copiedBytes", CopiedBytes);
        json.WriteStartObject("configs");
        Array.ForEach(Configs, config => json.WriteString(config.Key, config.Value));
        json.WriteEndObject();
        json.WriteStartArray("groups");
        Array.ForEach(Groups, json.WriteStringValue);
        json.WriteEndArray();
        json.WriteStartArray("warnings");
        Array.ForEach(Warnings, json.WriteStringValue);
        json.WriteEndArray();
    }
}

/// <summary>An offset that a group had committed.</summary>
/// <param name="Partition">The partition, by the name that its topic had.</param>
/// <param name="Offset">The committed offset.</param>
/// <param name="IsSameTopic">Whether the name still belongs to the same topic id.</param>
internal sealed record PastOffsetReport(TopicPartition Partition, long Offset, bool IsSameTopic) : IHistoryReport
{
    public static PastOffsetReport Read(JsonElement json) => new(
        new TopicPartition(json.Text("topic"), json.GetProperty("partition").GetInt32()),
        json.Number("offset"),
        json.GetProperty("isSameTopic").GetBoolean());

    public void Write(Utf8JsonWriter json)
    {
        json.WriteString("topic", Partition.Topic);
        json.WriteNumber("partition", Partition.Partition);
        json.WriteNumber("offset", Offset);
        json.WriteBoolean("isSameTopic", IsSameTopic);
    }
}

/// <summary>Reads and writes the parts that reports have in common.</summary>
internal static class HistoryJson
{
    /// <summary>Writes a property with a report, or with null.</summary>
    public static void WriteReport(this Utf8JsonWriter json, string name, IHistoryReport? report)
    {
        if (report is null)
        {
            json.WriteNull(name);
            return;
        }

        json.WriteStartObject(name);
        report.Write(json);
        json.WriteEndObject();
    }

    /// <summary>Writes a property with an array of reports.</summary>
    public static void WriteReports(this Utf8JsonWriter json, string name, IEnumerable<IHistoryReport> reports)
    {
        json.WriteStartArray(name);
        foreach (var report in reports)
        {
            json.WriteStartObject();
            report.Write(json);
            json.WriteEndObject();
        }

        json.WriteEndArray();
    }

    /// <summary>Formats a report as the value of a configuration.</summary>
    public static string ToJson(this IHistoryReport report)
    {
        var buffer = new ArrayBufferWriter<byte>();
        using (var json = new Utf8JsonWriter(buffer))
        {
            json.WriteStartObject();
            report.Write(json);
            json.WriteEndObject();
        }

        return Encoding.UTF8.GetString(buffer.WrittenSpan);
    }

    public static long Number(this JsonElement json, string name) => json.GetProperty(name).GetInt64();

    public static string Text(this JsonElement json, string name) => json.GetProperty(name).GetString() ?? "";
}
