using System.Buffers;
using System.Globalization;
using System.Runtime.CompilerServices;
using System.Text.Json;
using System.Text.Json.Nodes;
using Tansu.Lake.Columns;
using Tansu.Lake.Parquet;
using Tansu.Lake.Tables;
using Tansu.Schemas.Values;

namespace Tansu.Lake.Delta;

/// <summary>The commits and checkpoints in a Delta log, as a stream of actions.</summary>
/// <param name="folder">The table's folder.</param>
/// <param name="below">The log's subfolder.</param>
/// <param name="extension">The extension of checkpoints.</param>
internal sealed class DeltaActions(TableFolder folder, string below, string extension)
{
    /// <summary>The start of the <c>appId</c> of a mark.</summary>
    public const string MarkPrefix = "tansu.";

    /// <summary>The commits after which a checkpoint is due.</summary>
    private const int CheckpointInterval = 10;

    /// <summary>The length of commits from which a checkpoint may come early, and its factor of compression.</summary>
    private const int LongCommitsBytes = 256 << 10, Compression = 8;

    private static readonly TableColumns CheckpointColumns = new(
    [
        Struct("txn", Text("appId"), Long("version"), Long("lastUpdated")),
        Struct(
            "add", Text("path"), Map("partitionValues"), Long("size"), Long("modificationTime"), Flag("dataChange"),
            Text("stats"), Map("tags"), Vector()),

        // A removal needs no partition values, and delta-rs 1.5 damages that column if one is null.
        Struct("remove", Text("path"), Long("deletionTimestamp"), Flag("dataChange"), Long("size"), Vector()),
        Struct(
            "metaData", Text("id"), Text("name"), Text("description"),
            Struct("format", Text("provider"), Map("options")),
            Text("schemaString"), List("partitionColumns"), Map("configuration"), Long("createdTime")),
        Struct(
            "protocol", new(0, "minReaderVersion", DataKind.Int), new(0, "minWriterVersion", DataKind.Int),
            List("readerFeatures"), List("writerFeatures")),
    ]);

    public VersionFiles Versions { get; } = new(
        folder,
        below,
        0,
        version => $"{Digits(version)}.json",
        name => name.Split('.') is [{ Length: 20 } digits, "json" or "checkpoint" or "crc", ..]
            ? TableFolder.NumberOf(digits)
            : null);

    /// <summary>Whether the commits since the checkpoint take longer to read than a new checkpoint would.</summary>
    public bool HasLongCommits => Checkpoints().LastOrDefault((-1, [])) is var (version, parts)
        && Versions.Listed.Where(one => one.Version > version).Sum(one => one.File.Bytes)
            > Math.Max(LongCommitsBytes, Compression * parts.Sum(part => part.Bytes));

    public static JsonObject Transaction(string id, long version) =>
        new() { ["txn"] = new JsonObject { ["appId"] = id, ["version"] = version } };

    public static ReadOnlySequence<byte> ToLines(IEnumerable<JsonObject> actions)
    {
        using var lines = new FileBuffer();
        foreach (var action in actions)
        {
            lines.Write(action.ToBytes());
            lines.Write("\n"u8);
        }

        return lines.Content;
    }

    /// <summary>Commits the next version. False means that the head is out of date.</summary>
    public async Task<bool> CommitAsync(IEnumerable<JsonObject> actions, CancellationToken token)
    {
        // Spark writes to S3 without a condition, and so may replace the file. Its first line names time and writer.
        var content = ToLines(actions);
        var start = content.Slice(0, content.PositionOf((byte)'\n')!.Value).ToArray();
        return await Versions.CreateNextAsync(content, token)
            && (await folder.ReadAsync(Versions.PathOf(Versions.Head), 0, start.Length, token)).Span
                .SequenceEqual(start);
    }

    /// <summary>Reads the actions of one commit.</summary>
    public async Task<IEnumerable<JsonObject>> ReadCommitAsync(long version, CancellationToken token)
    {
        return Lines(await folder.ReadAsync(Versions.PathOf(version), token));

        static IEnumerable<JsonObject> Lines(byte[] text)
        {
            for (int start = 0, end; start < text.Length; start = end + 1)
            {
                end = Array.IndexOf(text, (byte)'\n', start) is >= 0 and var found ? found : text.Length;
                if (text.AsSpan(start..end).ContainsAnyExcept(" \r"u8))
                {
                    yield return Json.Parse(text.AsSpan(start..end));
                }
            }
        }
    }

    /// <summary>Reads the actions that make up the head.</summary>
    public IAsyncEnumerable<JsonObject> ReadAsync(bool needsRemoves, CancellationToken token) =>
        ReadAsync(Versions.Head, needsRemoves, null, token);

    /// <summary>
    /// Reads the actions that make up a version, and reports each <c>commitInfo</c>. Commits are read newest
    /// first, so that an action hides the earlier ones about the same thing. Only hashes of their paths are held.
    /// </summary>
    public async IAsyncEnumerable<JsonObject> ReadAsync(
        long version, bool needsRemoves, Action<long, JsonNode>? onInfo,
        [EnumeratorCancellation] CancellationToken token)
    {
        var (checkpoint, parts) = Checkpoints().LastOrDefault(found => found.Version <= version, (-1, []));
        var current = version;
        HashSet<UInt128> seen = [];
        var areSmall = Versions.Listed.TrueForAll(one => one.Version <= checkpoint || one.File.Bytes < 128 << 10);
        await foreach (var commit in Enumerable.Range(0, checked((int)(version - checkpoint)))
            .Overlapped(areSmall ? Overlap.Files : 1, age => ReadCommitAsync(version - age, token)))
        {
            // A commit that removes and adds the same file keeps it. Parsed actions would take too much memory.
            List<(UInt128 Subject, byte[] Action)> removes = [];
            foreach (var action in commit)
            {
                if (action["commitInfo"] is JsonObject info)
                {
                    onInfo?.Invoke(current, info);
                }
                else if (action["remove"] is not null)
                {
                    removes.Add((SipHash.Of(SubjectOf(action)!), needsRemoves ? action.ToBytes() : []));
                }
                else if (SubjectOf(action) is { } subject && seen.Add(SipHash.Of(subject)))
                {
                    yield return action;
                }
            }

            current--;
            foreach (var remove in removes.Where(remove => seen.Add(remove.Subject) && needsRemoves))
            {
                yield return Json.Parse(remove.Action);
            }
        }

        var columns = new TableColumns([.. CheckpointColumns.All.Where(one => needsRemoves || one.Name != "remove")]);
        foreach (var part in parts)
        {
            var parquet = await folder.OpenAsync(part.Path, part.Bytes, token);
            await foreach (var rows in parquet.ReadAsync(columns, byName: true, token))
            {
                foreach (var action in rows.ToJson())
                {
                    if (SubjectOf(action) is { } subject && !seen.Contains(SipHash.Of(subject)))
                    {
                        yield return action;
                    }
                }
            }
        }
    }

    /// <summary>Writes a checkpoint if one is due, and deletes the log that no version since a time needs.</summary>
    /// <remarks>The log since <paramref name="logBefore"/> stays too, though its data files may go.</remarks>
    public async Task ExpireAsync(DateTimeOffset before, DateTimeOffset logBefore, CancellationToken token)
    {
        if (Versions.Head - Checkpoints().LastOrDefault((-1, [])).Version >= CheckpointInterval || HasLongCommits)
        {
            await WriteCheckpointAsync(before, token);
        }

        before = logBefore < before ? logBefore : before;
        var (oldest, _) = Checkpoints().LastOrDefault(
            found => found.Parts[0].Modified <= before && found.Version <= Versions.Head - VersionFiles.Kept + 1);
        await Versions.DeleteBeforeAsync(oldest, token);
    }

    /// <summary>Whether an action is the removal of a file that no version since a time needs.</summary>
    public static bool IsExpired(JsonObject action, DateTimeOffset since) =>
        action["remove"] is { } remove
        && (remove.NumberOrNull("deletionTimestamp") ?? 0) <= since.ToUnixTimeMilliseconds();

    private static string Digits(long version) => version.ToString("D20", CultureInfo.InvariantCulture);

    /// <summary>The thing that an action is about; null if the action is no part of a version.</summary>
    public static string? SubjectOf(JsonObject action) =>
        (action["add"] ?? action["remove"]) is { } file
            ? $"file {Uri.UnescapeDataString(file.Text("path"))}\n{DeletionVector.Of(file)?.Id}"
        : action["txn"] is { } transaction ? "txn " + transaction.Text("appId")
        : action["metaData"] is not null ? "metaData"
        : action["protocol"] is not null ? "protocol"
        : null;

    private static Column Struct(string name, params Column[] parts) => new(0, name, DataKind.Struct, parts);

    private static Column Vector() => Struct(
        "deletionVector", Text("storageType"), Text("pathOrInlineDv"), new(0, "offset", DataKind.Int),
        new(0, "sizeInBytes", DataKind.Int), Long("cardinality"));

    private static Column Text(string name) => new(0, name, DataKind.Text);

    private static Column Long(string name) => new(0, name, DataKind.Long);

    private static Column Flag(string name) => new(0, name, DataKind.Boolean);

    private static Column List(string name) => new(0, name, DataKind.List, Text("element"));

    private static Column Map(string name) =>
        new(0, name, DataKind.Map, Text("key") with { IsRequired = true }, Text("value"));

    /// <summary>The complete checkpoints up to the head, oldest first. Other writers split them into parts.</summary>
    private List<(long Version, LakeFile[] Parts)> Checkpoints() =>
    [
        .. from listed in Versions.Listed
           where listed.Version <= Versions.Head
           let count = listed.File.Path.Split('.') switch
           {
               [_, "checkpoint", _] => 1,
               [_, "checkpoint", _, var parts, _] => TableFolder.NumberOf(parts),
               _ => null,
           }
           group listed.File by (listed.Version, count) into checkpoint
           where checkpoint.Count() == checkpoint.Key.count
           select (checkpoint.Key.Version, checkpoint.ToArray()),
    ];

    private async Task WriteCheckpointAsync(DateTimeOffset since, CancellationToken token)
    {
        using var file = new FileBuffer();
        using var parquet = new ParquetWriter(CheckpointColumns, file);
        var rows = new Rows(CheckpointColumns);
        await foreach (var action in ReadAsync(needsRemoves: true, token))
        {
            if (IsExpired(action, since))
            {
                continue;
            }

            if (rows.Bytes >= 1 << 20)
            {
                parquet.Write(rows);
                rows.Clear();
            }

            (action["add"] ?? action["remove"])?["dataChange"] = false;
            using var row = JsonDocument.Parse(action.ToBytes());
            rows.AddJson(row.RootElement);
        }

        parquet.Write(rows);
        var pointer = new JsonObject { ["version"] = Versions.Head, ["size"] = parquet.Finish().Rows };
        var path = $"{below}/{Digits(Versions.Head)}.checkpoint.{extension}";

        // A checkpoint would hide that one of its commits was overwritten.
        if (await Versions.IsCurrentAsync(token)
            && await folder.CreateAsync(path, file.Content, token)
            && await Versions.IsCurrentAsync(token))
        {
            // A late write of this pointer does no harm: readers list the log from there, and find newer checkpoints.
            await folder.PutAsync($"{below}/_last_checkpoint", new(pointer.ToBytes()), token);
        }
    }
}
