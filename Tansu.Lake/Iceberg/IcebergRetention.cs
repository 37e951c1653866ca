using System.Text.Json.Nodes;
using Tansu.Lake.Tables;

namespace Tansu.Lake.Iceberg;

/// <summary>Decides which old versions stay: those of the topic's history, and those that the table asks for.</summary>
/// <remarks>The table's part is the "Snapshot Retention Policy" of Iceberg's specification, without defaults.</remarks>
internal sealed class IcebergRetention(IcebergMetadata metadata)
{
    /// <summary>The most versions that stay for the topic's history, as each commit rewrites their list.</summary>
    public const int MaxVersions = 1000;

    /// <summary>The most snapshots of a branch that the table's own properties keep.</summary>
    private const int MaxAncestors = 10_000;

    /// <summary>Whether snapshots may expire and unused files may go. Java takes any other text for false.</summary>
    public bool CollectsGarbage => IsOn("gc.enabled");

    /// <summary>The number of metadata files before the newest that stay, whatever their age.</summary>
    public long PreviousVersions => IsOn("write.metadata.delete-after-commit.enabled")
        ? NumberOf("write.metadata.previous-versions-max")
        : long.MaxValue;

    /// <summary>Whether rows were removed after the last append, which is the position of a caught-up stream.</summary>
    public bool HasRemovalAfterAppend => metadata.AncestorsOf(metadata.SnapshotId).Select(OperationOf)
        .FirstOrDefault(operation => operation != "replace") is "delete" or "overwrite";

    /// <summary>The ids of the snapshots replaced before a time that no branch, tag or stream needs.</summary>
    public HashSet<long> Expired(DateTimeOffset before, DateTimeOffset now, bool isUpsert)
    {
        var snapshots = metadata.Root.Items("snapshots").OrderBy(one => one.Number("sequence-number")).ToList();
        var expired = snapshots
            .Where((_, i) => CollectsGarbage && i + 1 < snapshots.Count
                && (i < snapshots.Count - MaxVersions
                    || snapshots[i + 1].Number("timestamp-ms") <= before.ToUnixTimeMilliseconds()))
            .Select(snapshot => snapshot.Number("snapshot-id"))
            .ToHashSet();
        expired.ExceptWith(StreamedSince(before, isUpsert).Select(snapshot => snapshot.Number("snapshot-id")));
        var references = metadata.Root.Members("refs");
        Keep(metadata.SnapshotId, references["main"]);
        foreach (var (_, reference) in references)
        {
            Keep(reference.NumberOrNull("snapshot-id"), reference);
        }

        return expired;

        void Keep(long? head, JsonNode? reference)
        {
            long Limit(string name) => reference.NumberOrNull(name) ?? NumberOf("history.expire." + name);
            var (count, ageMs) = (Math.Max(1, Limit("min-snapshots-to-keep")), Limit("max-snapshot-age-ms"));
            expired.ExceptWith(metadata.AncestorsOf(head)
                .Take(reference.TextOrNull("type") == "tag" ? 1 : MaxAncestors)
                .TakeWhile((one, i) => i < count || now.ToUnixTimeMilliseconds() - one.Number("timestamp-ms") < ageMs)
                .Select(snapshot => snapshot.Number("snapshot-id")));
        }
    }

    private static string? OperationOf(JsonNode snapshot) => snapshot["summary"].TextOrNull("operation");

    /// <summary>The snapshots that a stream needs if it was caught up at a time. Spark only stops at appends.</summary>
    /// <remarks>No stream can follow upserts, so an append must not keep the rows that they have deleted.</remarks>
    private List<JsonNode> StreamedSince(DateTimeOffset time, bool isUpsert)
    {
        var main = metadata.AncestorsOf(metadata.SnapshotId).Take(MaxVersions).ToList();
        var position = main.FindIndex(snapshot => snapshot.Number("timestamp-ms") <= time.ToUnixTimeMilliseconds()
            && (isUpsert ? OperationOf(snapshot) != "replace" : OperationOf(snapshot) == "append"));
        return position >= 0 && OperationOf(main[position]) == "append" ? main[..(position + 1)] : [];
    }

    private bool IsOn(string name) =>
        metadata.Property(name)?.Equals("true", StringComparison.OrdinalIgnoreCase) ?? true;

    /// <summary>A value that is no number keeps everything, as a deletion cannot be undone.</summary>
    private long NumberOf(string name) =>
        metadata.Property(name) is { } text ? TableFolder.NumberOf(text.Trim()) ?? long.MaxValue : 0;
}
