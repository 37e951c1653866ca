using System.Runtime.CompilerServices;
using System.Text;
using System.Text.Json.Nodes;
using Tansu.Lake.Columns;
using Tansu.Lake.Tables;

namespace Tansu.Lake.Delta;

/// <summary>A partition as Delta's <c>partitionValues</c>. Its key is their JSON.</summary>
internal sealed record DeltaPartition(string Key) : TablePartition(Key);

/// <summary>A Delta table without table features, which every reader reads, or with deletion vectors.</summary>
/// <remarks>Marks are <c>txn</c> actions without a time, so other writers' checkpoints keep them.</remarks>
internal class DeltaLog(TableFolder folder, string below = "_delta_log", string checkpointExtension = "parquet")
    : TableLog(folder)
{
    private const string PartitionProperty = "tansu.partition.by";
    private const string VectorsFeature = "deletionVectors", VectorsProperty = "delta.enableDeletionVectors";
    private const string MarksExpiryProperty = "delta.setTransactionRetentionDuration";

    /// <summary>File systems allow 255 bytes in a name, and buckets 1,024 in a whole path.</summary>
    private const int MaxFolderBytes = 255, MaxFoldersBytes = 700;

    private readonly DeltaStatistics _statistics = new();
    private JsonNode? _metadata;
    private bool _hasVectors;

    public override long Epoch => Actions.Versions.Head + 1;

    public override bool Exists => Actions.Versions.Exists;

    public override Dialect Dialect => Dialect.Delta;

    public override TimeSpan LeastHistory => new DeltaRetention(_metadata?["configuration"]).Files;

    public override bool IsSlowToRead => Actions.HasLongCommits;

    protected DeltaActions Actions { get; } = new(folder, below, checkpointExtension);

    private Overwrites Overwrites => field ??= new(Folder, Actions);

    private string? VectorsSetting => _metadata?["configuration"].TextOrNull(VectorsProperty);

    private bool IsAppendOnly => _metadata?["configuration"].TextOrNull("delta.appendOnly") == "true";

    /// <summary>The terms of the partition columns.</summary>
    private PartitionTerm[] Terms { get; set; } = [];

    public async Task<TableLog> OpenAsync(CancellationToken token)
    {
        await Actions.Versions.OpenAsync(token);
        var (rows, files, bytes) = (0L, 0L, 0L);
        await foreach (var action in Actions.ReadAsync(Epoch - 1, needsRemoves: false, Overwrites.Note, token))
        {
            Take(action);
            if (action["add"] is { } add)
            {
                var statistics = StatisticsOf(add);
                _statistics.Add(statistics);
                rows += RowsOf(statistics) - (DeletionVector.Of(add)?.Rows ?? 0);
                (files, bytes) = (files + 1, bytes + add.Number("size"));
            }
        }

        if (Exists)
        {
            var metadata = _metadata ?? throw new InvalidDataException("the log has no metaData");
            PartitionBy("none");
            if (!metadata.Items("partitionColumns").Select(name => name.ToString())
                .SequenceEqual(Terms.Select(term => term.Name)))
            {
                throw new LakeException($"another writer repartitioned the table at {Folder.Url}: move it aside");
            }

            RequireMarks(metadata["configuration"], files);
            Columns = DeltaSchema.Read(metadata.Text("schemaString"), Terms);
            Status = new(rows, files, bytes, 0, Actions.Versions.Listed[^1].File.Modified);
        }

        return this;
    }

    /// <summary>Delta cannot change the partition columns of a table, so the first commit fixes them.</summary>
    public override string PartitionBy(string setting)
    {
        var fixedText =
            _metadata is null ? setting : _metadata["configuration"].TextOrNull(PartitionProperty) ?? "none";
        Terms = PartitionTerm.Parse(fixedText);
        if (_metadata?.Items("partitionColumns").Count() < Terms.Length)
        {
            // Version 0.2.0 left out a term whose name was taken.
            Terms = [.. Terms.DistinctBy(term => term.UsualName)];
            return string.Join(',', Terms.Select(term => term.Text));
        }

        return fixedText;
    }

    /// <summary>Files are in Hive's folders, as some readers take a partition's values from the path.</summary>
    public override string NewPath(TablePartition partition) =>
        string.Concat(ValuesOf(partition).Select(pair => FolderOf(pair.Key, (string)pair.Value!) + "/"))
        + TableFolder.FileName(Epoch, TableFolder.NewId(), "parquet");

    /// <summary>A table that exists gets the feature with one commit, and its first vectors with the next.</summary>
    public override bool CanMarkRows(TableChange change) =>
        change.UsesVectors && (_metadata is null ? change.AddsVectors : _hasVectors && VectorsSetting == "true");

    public override bool CanReplace(Column column) => !IsAppendOnly;

    public override Task<bool> UndoLostCommitAsync(DateTimeOffset now, CancellationToken token) =>
        Overwrites.UndoAsync(now, Memory, token);

    public override Task<bool> IsCurrentAsync(CancellationToken token) => Actions.Versions.IsCurrentAsync(token);

    public override async IAsyncEnumerable<DataFile> FilesAsync([EnumeratorCancellation] CancellationToken token)
    {
        await foreach (var action in Actions.ReadAsync(needsRemoves: false, token))
        {
            if (action["add"] is { } add)
            {
                var statistics = StatisticsOf(add);
                var values = ValuesOf(term => add["partitionValues"].TextOrNull(term.Name)).ToText();
                yield return new(PathOf(add), RowsOf(statistics), add.Number("size"), new DeltaPartition(values))
                {
                    Url = add.Text("path"),
                    Times = DeltaStatistics.TimesOf(statistics),
                    Vector = DeletionVector.Of(add),
                    StatisticsText = _hasVectors ? add.TextOrNull("stats") : null,
                };
            }
        }
    }

    public override async Task<bool> CommitAsync(TableChange change, CancellationToken token)
    {
        if (change is { Removed.Count: > 0, IsMerge: false } && IsAppendOnly)
        {
            throw new LakeException(
                $"upserts and retention delete rows: unset delta.appendOnly on the table at {Folder.Url}");
        }

        change.Added.FindAll(file => file.Statistics is not null)
            .ForEach(file => _statistics.Add(DeltaStatistics.Of(file)));
        var head = HeadOf(change);
        if (!await Actions.CommitAsync(head.Concat(FileActionsOf(change)), token))
        {
            return false;
        }

        head.ForEach(Take);
        Columns = change.Columns;
        Status = Status with
        {
            Rows = Status.Rows + Net(file => file.Rows - (file.Vector?.Rows ?? 0)),
            Files = Status.Files + Net(_ => 1),
            Bytes = Status.Bytes + Net(file => file.Bytes),
            LastCommit = change.Time,
        };
        await SettleAsync(token);
        return true;

        long Net(Func<DataFile, long> amount) => change.Added.Sum(amount) - change.Removed.Sum(amount);
    }

    public override async Task<bool> ExpireAsync(
        DateTimeOffset before, DateTimeOffset now, bool isUpsert, CancellationToken token)
    {
        await Actions.ExpireAsync(before, now - new DeltaRetention(_metadata?["configuration"]).Log, token);

        // Version 0.2.0 and other programs do not keep the property right, and the table may get no further rows.
        return NewSkippingColumns(Columns!) is null
            || await CommitAsync(new(Columns!, PartitionBy("none")) { Time = now }, token);
    }

    public override async IAsyncEnumerable<string> NeededAsync(
        DateTimeOffset since, [EnumeratorCancellation] CancellationToken token)
    {
        await foreach (var action in Actions.ReadAsync(needsRemoves: true, token))
        {
            if ((action["add"] ?? action["remove"]) is { } file && !DeltaActions.IsExpired(action, since))
            {
                yield return PathOf(file);
                if (DeletionVector.Of(file)?.PathIn(Folder) is { } vector)
                {
                    yield return vector;
                }
            }
        }
    }

    /// <summary>The path of an <c>add</c> or <c>remove</c>, which is a relative or an absolute URL.</summary>
    protected string PathOf(JsonNode file)
    {
        var url = file.Text("path");
        return url.StartsWith('/') || url.Contains(":/", StringComparison.Ordinal)
            ? Folder.PathOf(Uri.UnescapeDataString(url))
            : Folder.Checked(Uri.UnescapeDataString(url));
    }

    /// <summary>The value of each partition column.</summary>
    private JsonObject ValuesOf(TablePartition partition) => partition is NewPartition(var fields, var values)
        ? ValuesOf(term => Array.FindIndex(fields, field => field.Term == term) is >= 0 and var i
            ? term.TextOf(fields[i].Column.Kind, values[i])
            : null)
        : Json.Parse(partition.Key);

    /// <summary>Delta's Java kernel, and Spark in ANSI mode, fail on an empty text as a date or a number.</summary>
    private static JsonObject WithNulls(JsonObject values) => new(
        values.Select(pair => KeyValuePair.Create(pair.Key, $"{pair.Value}" == "" ? null : pair.Value!.DeepClone())));

    private static JsonObject StatisticsOf(JsonNode add) =>
        add.TextOrNull("stats") is ['{', ..] text ? Json.Parse(text) : [];

    /// <summary>Letters of other scripts stay as they are, as in Hive: escapes would be three times as long.</summary>
    private string FolderOf(string column, string value) => $"{column}=" + PartitionTerm.Shortened(
        value == "" ? "__HIVE_DEFAULT_PARTITION__" : value,
        Math.Min(MaxFolderBytes, MaxFoldersBytes / Terms.Length) - column.Length - 1,
        sign => Rune.IsLetterOrDigit(sign) ? sign.ToString() : Uri.EscapeDataString(sign.ToString()));

    private static string UrlOf(string path) => Uri.EscapeDataString(path)
        .Replace("%2F", "/", StringComparison.Ordinal).Replace("%3D", "=", StringComparison.Ordinal);

    private static long RowsOf(JsonNode statistics) => statistics.NumberOrNull("numRecords") ?? 0;

    private static JsonObject Action(string name, JsonNode content) => new() { [name] = content };

    private static JsonObject Action(string name, DataFile file, JsonObject content)
    {
        if (file.Vector is { } vector)
        {
            content["deletionVector"] = vector.ToJson();
        }

        return Action(name, content);
    }

    private static JsonObject ProtocolOf(bool hasVectors) => hasVectors
        ? new()
        {
            ["minReaderVersion"] = 3,
            ["minWriterVersion"] = 7,
            ["readerFeatures"] = Json.Array((JsonNode)VectorsFeature),
            ["writerFeatures"] = Json.Array((JsonNode)VectorsFeature, "appendOnly", "invariants"),
        }
        : new() { ["minReaderVersion"] = 1, ["minWriterVersion"] = 2 };

    private JsonObject ValuesOf(Func<PartitionTerm, string?> textOf)
    {
        var values = new JsonObject();
        foreach (var term in Terms)
        {
            // An empty text means null too, and delta-rs writes a damaged checkpoint for JSON's null in a removal.
            values[term.Name] = textOf(term) ?? "";
        }

        return values;
    }

    /// <summary>Without its marks, the table would get all records of the topic a second time.</summary>
    private void RequireMarks(JsonNode? properties, long files)
    {
        if (files > 0 && Marks.Count == 0 && properties.TextOrNull(PartitionProperty) is not null)
        {
            throw new LakeException(
                $"another writer removed the broker's offsets from the table at {Folder.Url}, as Spark does with "
                + $"{MarksExpiryProperty}: move the folder aside to rebuild the table");
        }

        if (properties.TextOrNull(MarksExpiryProperty) is not null)
        {
            throw new LakeException(
                $"Spark would drop the broker's offsets: unset {MarksExpiryProperty} on the table at {Folder.Url}");
        }
    }

    private void Take(JsonObject action)
    {
        _metadata = action["metaData"] ?? _metadata;
        if (action["txn"] is { } mark
            && mark.Text("appId").StartsWith(DeltaActions.MarkPrefix, StringComparison.Ordinal))
        {
            Marks[mark.Text("appId")[DeltaActions.MarkPrefix.Length..]] = mark.Number("version");
        }

        if (action["protocol"] is not { } protocol)
        {
            return;
        }

        _hasVectors = protocol.Items("readerFeatures").Select(name => name.ToString()).SequenceEqual([VectorsFeature]);
        if (protocol.Number("minReaderVersion") > (_hasVectors ? 3 : 1)
            || protocol.Number("minWriterVersion") is not (1 or 2 or 7)
            || protocol.Items("writerFeatures")
                .Any(name => name.ToString() is not ("appendOnly" or "invariants" or VectorsFeature)))
        {
            throw new LakeException(
                $"another writer enabled an unsupported table feature on the table at {Folder.Url}: "
                + "drop the feature, or move the folder aside to rebuild the table");
        }
    }

    /// <summary>The columns by which readers may skip files; null if the table names just these already.</summary>
    private string? NewSkippingColumns(TableColumns columns) => _statistics.SkippingColumns(columns) is var names
        && names != _metadata?["configuration"].TextOrNull(DeltaStatistics.ColumnsProperty)
            ? names
            : null;

    /// <summary>The actions of a commit that are not about files.</summary>
    private List<JsonObject> HeadOf(TableChange change)
    {
        var info = Overwrites.InfoOf(
            change.IsMerge ? "OPTIMIZE"
                : change is { Added: [], Removed: [], Marks.Count: 0 } ? "SET TBLPROPERTIES"
                : change.Removed.Count == 0 ? "STREAMING UPDATE"
                : change.Marks.Count == 0 ? "DELETE"
                : "MERGE",
            change.Time);

        // Spark's DELETE, UPDATE and MERGE fail after any other new file in the partitions that they read.
        info["isBlindAppend"] = change is { IsUpsert: false, Removed: [], Added: not [] };
        List<JsonObject> actions = [Action("commitInfo", info)];
        var getsVectors = change is { UsesVectors: true, AddsVectors: true }
            && (VectorsSetting is null || (VectorsSetting == "true" && !_hasVectors));
        if (_metadata is null || getsVectors)
        {
            actions.Add(Action("protocol", ProtocolOf(getsVectors)));
        }

        var schema = DeltaSchema.Write(change.Columns, Terms);
        var skipping = NewSkippingColumns(change.Columns);
        if (Columns is null || schema != DeltaSchema.Write(Columns, Terms) || skipping is not null || getsVectors)
        {
            var metadata = _metadata?.DeepClone() ?? new JsonObject
            {
                ["id"] = Guid.NewGuid().ToString(),
                ["format"] = new JsonObject { ["provider"] = "parquet", ["options"] = new JsonObject() },
                ["partitionColumns"] = Json.Array(Terms.Select(term => (JsonNode)term.Name)),
                ["configuration"] = new JsonObject { [PartitionProperty] = change.PartitionBy },
                ["createdTime"] = change.Time.ToUnixTimeMilliseconds(),
            };
            metadata["schemaString"] = schema;
            if (getsVectors)
            {
                (metadata["configuration"] ??= new JsonObject())[VectorsProperty] = "true";
            }

            if (skipping is not null)
            {
                (metadata["configuration"] ??= new JsonObject())[DeltaStatistics.ColumnsProperty] = skipping;
            }

            actions.Add(Action("metaData", metadata));
        }

        actions.AddRange(
            change.Marks.Select(mark => DeltaActions.Transaction(DeltaActions.MarkPrefix + mark.Key, mark.Value)));
        return actions;
    }

    private IEnumerable<JsonObject> FileActionsOf(TableChange change) =>
        change.Removed.Select(file => Action("remove", file, new JsonObject
        {
            ["path"] = file.Url,
            ["deletionTimestamp"] = change.Time.ToUnixTimeMilliseconds(),
            ["dataChange"] = !change.IsMerge,
            ["extendedFileMetadata"] = true,
            ["partitionValues"] = ValuesOf(file.Partition),
            ["size"] = file.Bytes,
        })).Concat(change.Added.Select(file => Action("add", file, new JsonObject
        {
            ["path"] = file.Url ?? UrlOf(file.Path),
            ["partitionValues"] = WithNulls(ValuesOf(file.Partition)),
            ["size"] = file.Bytes,
            ["modificationTime"] = change.Time.ToUnixTimeMilliseconds(),
            ["dataChange"] = !change.IsMerge,
            ["stats"] = DeltaStatistics.Of(file).ToText(),
        })));
}
