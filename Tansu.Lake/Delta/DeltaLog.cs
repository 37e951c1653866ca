using System.Runtime.CompilerServices;
using System.Text.Json.Nodes;
using Tansu.Lake.Columns;
using Tansu.Lake.Tables;

namespace Tansu.Lake.Delta;

/// <summary>A partition as Delta's <c>partitionValues</c>. Its key is their JSON.</summary>
internal sealed record DeltaPartition(string Key) : TablePartition(Key);

/// <summary>A Delta table of reader version 1 and writer version 2, which every reader reads.</summary>
/// <remarks>Marks are <c>txn</c> actions without a time, so other writers' checkpoints keep them.</remarks>
internal class DeltaLog(TableFolder folder, string below = "_delta_log", string checkpointExtension = "parquet")
    : TableLog(folder)
{
    private const string MarkPrefix = "tansu.";
    private const string PartitionProperty = "tansu.partition.by";

    /// <summary>The longest value in a folder's name. File systems allow 255 bytes, and a column takes 100.</summary>
    private const int MaxValueLength = 150;

    private readonly DeltaStatistics _statistics = new();
    private JsonNode? _metadata;

    public override long Epoch => Actions.Versions.Head + 1;

    public override bool Exists => Actions.Versions.Exists;

    public override Dialect Dialect => Dialect.Delta;

    protected DeltaActions Actions { get; } = new(folder, below, checkpointExtension);

    /// <summary>The terms of the partition columns.</summary>
    private PartitionTerm[] Terms { get; set; } = [];

    public async Task<TableLog> OpenAsync(CancellationToken token)
    {
        await Actions.Versions.OpenAsync(token);
        var (rows, files, bytes) = (0L, 0L, 0L);
        await foreach (var action in Actions.ReadAsync(token))
        {
            Take(action);
            if (action["add"] is { } add)
            {
                var statistics = StatisticsOf(add);
                _statistics.Add(statistics);
                (rows, files, bytes) = (rows + RowsOf(statistics), files + 1, bytes + add.Number("size"));
            }
        }

        if (Exists)
        {
            var metadata = _metadata ?? throw new InvalidDataException("the log has no metaData");
            PartitionBy("none");
            if (!metadata.Items("partitionColumns").Select(name => name.ToString())
                .SequenceEqual(Terms.Select(term => term.Name)))
            {
                throw new LakeException($"another program has partitioned the table at {Folder.Url}: move it away");
            }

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
        return fixedText;
    }

    /// <summary>Files are in Hive's folders, as some readers take a partition's values from the path.</summary>
    public override string NewPath(TablePartition partition) =>
        string.Concat(ValuesOf(partition).Select(pair => $"{pair.Key}={FolderOf((string)pair.Value!)}/"))
        + TableFolder.FileName(Epoch, TableFolder.NewId(), "parquet");

    public override Task<bool> IsCurrentAsync(CancellationToken token) => Actions.Versions.IsCurrentAsync(token);

    public override async IAsyncEnumerable<DataFile> FilesAsync([EnumeratorCancellation] CancellationToken token)
    {
        await foreach (var action in Actions.ReadAsync(token))
        {
            if (action["add"] is { } add)
            {
                var statistics = StatisticsOf(add);
                var values = ValuesOf(term => add["partitionValues"].TextOrNull(term.Name)).ToText();
                yield return new(PathOf(add), RowsOf(statistics), add.Number("size"), new DeltaPartition(values))
                {
                    Url = add.Text("path"),
                    Times = DeltaStatistics.TimesOf(statistics),
                };
            }
        }
    }

    public override async Task<bool> CommitAsync(TableChange change, CancellationToken token)
    {
        if (change is { Removed.Count: > 0, IsMerge: false }
            && _metadata?["configuration"].TextOrNull("delta.appendOnly") == "true")
        {
            throw new LakeException(
                $"upserts and retention delete rows: unset delta.appendOnly of the table at {Folder.Url}");
        }

        change.Added.ForEach(file => _statistics.Add(DeltaStatistics.Of(file)));
        var head = HeadOf(change);
        if (!await Actions.Versions.CreateNextAsync(DeltaActions.ToLines(head.Concat(FileActionsOf(change))), token))
        {
            return false;
        }

        head.ForEach(Take);
        Columns = change.Columns;
        Status = Status with
        {
            Rows = Status.Rows + Net(file => file.Rows),
            Files = Status.Files + Net(_ => 1),
            Bytes = Status.Bytes + Net(file => file.Bytes),
            LastCommit = change.Time,
        };
        await SettleAsync(token);
        return true;

        long Net(Func<DataFile, long> amount) => change.Added.Sum(amount) - change.Removed.Sum(amount);
    }

    public override async Task<bool> ExpireAsync(DateTimeOffset before, DateTimeOffset now, CancellationToken token)
    {
        await Actions.ExpireAsync(before, token);

        // Version 0.2.0 and other programs do not keep the property right, and the table may get no further rows.
        return NewSkippingColumns(Columns!) is null
            || await CommitAsync(new(Columns!, PartitionBy("none")) { Time = now }, token);
    }

    public override async IAsyncEnumerable<string> NeededAsync(
        DateTimeOffset since, [EnumeratorCancellation] CancellationToken token)
    {
        await foreach (var action in Actions.ReadAsync(token))
        {
            if ((action["add"] ?? action["remove"]) is { } file && !DeltaActions.IsExpired(action, since))
            {
                yield return PathOf(file);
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

    private static JsonObject StatisticsOf(JsonNode add) =>
        add.TextOrNull("stats") is ['{', ..] text ? Json.Parse(text) : [];

    /// <summary>A long value is cut between two characters. The files have the whole value in its own column.</summary>
    private static string FolderOf(string value)
    {
        var name = "";
        foreach (var character in (value == "" ? "__HIVE_DEFAULT_PARTITION__" : value).EnumerateRunes())
        {
            var longer = name + Uri.EscapeDataString(character.ToString());
            if (longer.Length > MaxValueLength)
            {
                break;
            }

            name = longer;
        }

        return name;
    }

    private static long RowsOf(JsonNode statistics) => statistics.NumberOrNull("numRecords") ?? 0;

    private static JsonObject Action(string name, JsonNode content) => new() { [name] = content };

    private JsonObject ValuesOf(Func<PartitionTerm, string?> textOf)
    {
        var values = new JsonObject();
        foreach (var term in Terms)
        {
            // An empty text means null too, and delta-rs writes a damaged checkpoint for JSON's null.
            values[term.Name] = textOf(term) ?? "";
        }

        return values;
    }

    private void Take(JsonObject action)
    {
        _metadata = action["metaData"] ?? _metadata;
        if (action["txn"] is { } mark && mark.Text("appId").StartsWith(MarkPrefix, StringComparison.Ordinal))
        {
            Marks[mark.Text("appId")[MarkPrefix.Length..]] = mark.Number("version");
        }

        if (action["protocol"] is { } protocol
            && (protocol.Number("minReaderVersion") > 1
                || protocol.Number("minWriterVersion") is not (1 or 2 or 7)
                || protocol.Items("writerFeatures").Any(name => name.ToString() is not ("appendOnly" or "invariants"))))
        {
            throw new LakeException(
                $"another program has given the table at {Folder.Url} a table feature that the broker lacks: "
                + "drop the feature, or move the folder away so that the table is filled in again");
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
        var nowMs = change.Time.ToUnixTimeMilliseconds();
        List<JsonObject> actions =
        [
            Action("commitInfo", new JsonObject
            {
                ["timestamp"] = nowMs,
                ["operation"] = change.IsMerge ? "OPTIMIZE"
                    : change is { Added: [], Removed: [], Marks.Count: 0 } ? "SET TBLPROPERTIES"
                    : change.Removed.Count == 0 ? "STREAMING UPDATE"
                    : change.Marks.Count == 0 ? "DELETE"
                    : "MERGE",
                ["operationParameters"] = new JsonObject(),
                ["engineInfo"] = "Tansu",
            }),
        ];
        if (_metadata is null)
        {
            actions.Add(Action("protocol", new JsonObject { ["minReaderVersion"] = 1, ["minWriterVersion"] = 2 }));
        }

        var schema = DeltaSchema.Write(change.Columns, Terms);
        var skipping = NewSkippingColumns(change.Columns);
        if (Columns is null || schema != DeltaSchema.Write(Columns, Terms) || skipping is not null)
        {
            var metadata = _metadata?.DeepClone() ?? new JsonObject
            {
                ["id"] = Guid.NewGuid().ToString(),
                ["format"] = new JsonObject { ["provider"] = "parquet", ["options"] = new JsonObject() },
                ["partitionColumns"] = Json.Array(Terms.Select(term => (JsonNode)term.Name)),
                ["configuration"] = new JsonObject { [PartitionProperty] = change.PartitionBy },
                ["createdTime"] = nowMs,
            };
            metadata["schemaString"] = schema;
            if (skipping is not null)
            {
                (metadata["configuration"] ??= new JsonObject())[DeltaStatistics.ColumnsProperty] = skipping;
            }

            actions.Add(Action("metaData", metadata));
        }

        actions.AddRange(change.Marks.Select(
            mark => Action("txn", new JsonObject { ["appId"] = MarkPrefix + mark.Key, ["version"] = mark.Value })));
        return actions;
    }

    private IEnumerable<JsonObject> FileActionsOf(TableChange change) =>
        change.Removed.Select(file => Action("remove", new JsonObject
        {
            ["path"] = file.Url,
            ["deletionTimestamp"] = change.Time.ToUnixTimeMilliseconds(),
            ["dataChange"] = !change.IsMerge,
            ["extendedFileMetadata"] = true,
            ["partitionValues"] = ValuesOf(file.Partition),
            ["size"] = file.Bytes,
        })).Concat(change.Added.Select(file => Action("add", new JsonObject
        {
            ["path"] = file.Path.Replace("%", "%25", StringComparison.Ordinal),
            ["partitionValues"] = ValuesOf(file.Partition),
            ["size"] = file.Bytes,
            ["modificationTime"] = change.Time.ToUnixTimeMilliseconds(),
            ["dataChange"] = !change.IsMerge,
            ["stats"] = DeltaStatistics.Of(file).ToText(),
        })));
}
