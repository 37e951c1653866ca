using System.Buffers;
using System.Globalization;
using System.Runtime.CompilerServices;
using System.Text.Json.Nodes;
using Tansu.Lake.Columns;
using Tansu.Lake.Tables;
using Tansu.Schemas.Avro;
using Tansu.Schemas.Values;

namespace Tansu.Lake.Iceberg;

/// <summary>An Iceberg table of version 2.</summary>
internal sealed class IcebergLog(TableFolder folder, IIcebergHome home) : TableLog(folder)
{
    /// <summary>The property with the marks. A snapshot's summary would be lost when the snapshot expires.</summary>
    private const string MarksProperty = "tansu.marks";

    /// <summary>The longest history of which a sweep reads every snapshot.</summary>
    private const int MaxSweptSnapshots = 100;

    private static readonly string[] FinestFirst = ["hour", "day", "month", "year"];

    private readonly Lock _creating = new();
    private Task<bool>? _creation;
    private string _partitionBy = "none";
    private IcebergMetadata? _metadata;
    private List<Manifest>? _manifests;
    private long _epoch;
    private long _foreignExpiryMs;

    public override long Epoch => _epoch;

    public override bool Exists => _metadata is not null;

    public override Dialect Dialect => Dialect.Iceberg;

    public override int Snapshots => (_metadata?.Root["snapshots"] as JsonArray)?.Count ?? 0;

    public override long SweptEpoch(DateTimeOffset since) =>
        Folder.CanDelete && home.ShowsAllSnapshots && new IcebergRetention(_metadata!).CollectsGarbage
        && _foreignExpiryMs <= since.ToUnixTimeMilliseconds()
            ? UnsweptLists().Min(TableFolder.EpochOf) ?? Epoch
            : 0;

    public override bool NeedsEmptyAppend => new IcebergRetention(_metadata!).HasRemovalAfterAppend;

    /// <summary>The buckets of some catalogs refuse names that Iceberg does not use.</summary>
    public override (string Folder, string Extension) Work =>
        home is IcebergFiles ? base.Work : ("data", "work.parquet");

    public static async Task<TableLog> OpenAsync(TableFolder folder, IIcebergHome home, CancellationToken token)
    {
        var log = new IcebergLog(folder, home);
        log.Take(await home.LoadAsync(token));
        return log;
    }

    /// <summary>
    /// Keeps only the finest unit of time for each column, which gives the same partitions. Iceberg's Rust library
    /// refuses a spec with two. A table that has such a spec keeps it.
    /// </summary>
    public override string PartitionBy(string setting)
    {
        var terms = PartitionTerm.Parse(setting);
        var hasTwo = _metadata?.Spec(_metadata.Root.Number("default-spec-id")).Items("fields")
            .Where(field => FinestFirst.Contains(field.Text("transform")))
            .CountBy(field => field.Number("source-id")).Any(column => column.Value > 1);
        return _partitionBy = hasTwo == true
            ? setting
            : string.Join(',', setting.Split(',').Where(text => !PartitionTerm.Parse(text).Any(HasFiner)));

        bool HasFiner(PartitionTerm term) => terms.Any(other => other.Source == term.Source
            && FinestFirst.Take(Array.IndexOf(FinestFirst, term.Transform)).Contains(other.Transform));
    }

    public override bool CanReplace(Column column) => !_metadata!.DependsOn(column.Id);

    public override string NewPath(TablePartition partition) =>
        "data/" + TableFolder.FileName(Epoch, TableFolder.NewId(), "parquet");

    /// <summary>The table comes before its first file, as SeaweedFS cannot create it in a folder that exists.</summary>
    public override async Task UploadAsync(string path, ReadOnlySequence<byte> content, CancellationToken token)
    {
        await CreateAsync(token);
        await Folder.PutAsync(path, content, token);
    }

    public override Task<bool> IsCurrentAsync(CancellationToken token) => home.IsCurrentAsync(token);

    public override async IAsyncEnumerable<DataFile> FilesAsync([EnumeratorCancellation] CancellationToken token)
    {
        var manifests = await ManifestsAsync(token);

        // A delete file is found by the URL of its data file, or else by its partition.
        Dictionary<string, List<DataFile>> deletes = [];
        var lastUnreadable = -1L;
        await foreach (var read in Manifest.ReadAllAsync(Folder, manifests.FindAll(one => one.IsDeletes), token))
        {
            foreach (var entry in read.Entries)
            {
                lastUnreadable = entry.IsReadable ? lastUnreadable : Math.Max(lastUnreadable, entry.Sequence);
                var key = entry.Target ?? entry.Partition.Key;
                deletes.TryAdd(key, []);
                deletes[key].AddRange(
                    entry.IsReadable ? [entry.ToFile(Folder) with { IsShared = entry.Target is null }] : []);
            }
        }

        await foreach (var read in Manifest.ReadAllAsync(Folder, manifests.FindAll(one => !one.IsDeletes), token))
        {
            foreach (var entry in read.Entries)
            {
                yield return entry.ToFile(Folder) with
                {
                    Deletes =
                    [
                        .. deletes.GetValueOrDefault(entry.Url) ?? [],
                        .. deletes.GetValueOrDefault(entry.Partition.Key) ?? [],
                    ],
                    HasUnknownDeletes = entry.Sequence <= lastUnreadable || !entry.IsReadable,
                };
            }
        }
    }

    public override async Task<bool> CommitAsync(TableChange change, CancellationToken token)
    {
        if (!await CreateAsync(token))
        {
            return false;
        }

        var (metadata, id) = (_metadata!, TableFolder.NewId());
        var (requirements, nowMs) = (metadata.Requirements(), TimeOfNext(change.Time));
        var kinds = IcebergSchema.KindsOf(change.Columns);
        var isWidened = IcebergSchema.KindsOf(metadata.Columns)
            .Any(old => kinds.GetValueOrDefault(old.Key, old.Value) != old.Value);
        metadata.SetColumns(change.Columns);
        var fields = PartitionTerm.Bind(change.PartitionBy, change.Columns);
        if (home is IcebergFiles { Location: null })
        {
            metadata.SetFirstSpec(fields);
        }

        metadata.SetDefaultSpec(fields);
        var writer = new ManifestWriter(Folder, metadata, id);
        foreach (var file in change.Added)
        {
            await writer.AddAsync(
                file, file.Partition as IcebergPartition ?? Convert((NewPartition)file.Partition), token);
        }

        await writer.KeepAsync(await ManifestsAsync(token), change.Removed, isWidened, token);
        var snapshot = new JsonObject
        {
            ["snapshot-id"] = id,
            ["sequence-number"] = metadata.Sequence + 1,
            ["timestamp-ms"] = nowMs,
            ["manifest-list"] = await writer.FinishAsync(token),
            ["summary"] = SummaryOf(change, metadata.Snapshot),
            ["schema-id"] = metadata.Schema.Number("schema-id"),
        };
        if (metadata.SnapshotId is { } parent)
        {
            snapshot["parent-snapshot-id"] = parent;
        }

        metadata.AddSnapshot(snapshot);
        if (change.Marks.Count > 0)
        {
            var marks = new JsonObject();
            foreach (var (name, value) in Marks.Concat(change.Marks))
            {
                marks[name] = value;
            }

            metadata.SetProperty(MarksProperty, marks.ToText());
        }

        // A catalog may answer with a later version, which is not the base that the caller assumes.
        if (!Take(await StoreAsync(metadata, requirements, nowMs, token)) || _metadata!.SnapshotId != id)
        {
            return false;
        }

        _manifests = writer.Manifests;
        return true;
    }

    public override async Task<bool> ExpireAsync(
        DateTimeOffset before, DateTimeOffset now, bool isUpsert, CancellationToken token)
    {
        var metadata = _metadata!;
        var retention = new IcebergRetention(metadata);
        if (retention.Expired(before, now, isUpsert) is { Count: > 0 } expired)
        {
            var requirements = metadata.Requirements();
            metadata.RemoveSnapshots(expired);
            if (!Take(await StoreAsync(metadata, requirements, TimeOfNext(now), token))
                || _metadata!.SnapshotId != metadata.SnapshotId)
            {
                return false;
            }
        }

        await home.TidyAsync(before, retention.PreviousVersions, token);
        return true;
    }

    public override async IAsyncEnumerable<string> NeededAsync(
        DateTimeOffset since, [EnumeratorCancellation] CancellationToken token)
    {
        foreach (var statistics in _metadata!.Root.Items("partition-statistics"))
        {
            yield return Folder.PathOf(statistics.Text("statistics-path"));
        }

        HashSet<string> seen = [];
        foreach (var lists in _metadata.Root.Items("snapshots").Select(snapshot => snapshot.Text("manifest-list"))
            .Except(UnsweptLists()).Chunk(Overlap.Files))
        {
            var listed = await Task.WhenAll(lists.Select(list => Manifest.ReadListAsync(Folder, list, token)));
            List<Manifest> manifests = [.. listed.SelectMany(list => list).Where(manifest => seen.Add(manifest.Url))];
            foreach (var url in lists.Concat(manifests.Select(manifest => manifest.Url)))
            {
                yield return Folder.PathOf(url);
            }

            await foreach (var read in Manifest.ReadAllAsync(Folder, manifests, token))
            {
                foreach (var entry in read.Entries)
                {
                    yield return Folder.PathOf(entry.Url);
                }
            }
        }
    }

    private static long? TotalOf(JsonNode? snapshot, string name) =>
        snapshot is null ? 0 : TableFolder.NumberOf(snapshot["summary"].TextOrNull("total-" + name));

    private static JsonObject SummaryOf(TableChange change, JsonNode? parent)
    {
        var summary = new JsonObject
        {
            ["operation"] = change.IsMerge ? "replace"
                : change.Removed.Count == 0 && !change.Added.Exists(file => file.IsDeletes) ? "append"
                : change.Added.TrueForAll(file => file.IsDeletes) ? "delete"
                : "overwrite",
        };
        Count("data-files", "deleted", file => file.IsDeletes ? 0 : 1);
        Count("records", "deleted", file => file.IsDeletes ? 0 : file.Rows);
        Count("delete-files", "removed", file => file.IsDeletes ? 1 : 0);
        Count("position-deletes", "removed", file => file.IsDeletes ? file.Rows : 0);
        Count("equality-deletes", "removed", _ => 0);
        Count("files-size", "removed", file => file.Bytes);
        return summary;

        void Count(string name, string removal, Func<DataFile, long> amount)
        {
            var (added, removed) = (change.Added.Sum(amount), change.Removed.Sum(amount));
            Set("added-" + name, added > 0 ? added : null);
            Set($"{removal}-{name}", removed > 0 ? removed : null);
            Set("total-" + name, TotalOf(parent, name) + added - removed);
        }

        void Set(string name, long? value)
        {
            if (value >= 0)
            {
                summary[name] = value.Value.ToString(CultureInfo.InvariantCulture);
            }
        }
    }

    private Task<JsonObject?> StoreAsync(
        IcebergMetadata changed, JsonArray requirements, long nowMs, CancellationToken token)
    {
        if (home.ShowsAllSnapshots)
        {
            ForeignExpiry.Record(changed, _foreignExpiryMs);
        }

        return home.CommitAsync(changed, requirements, nowMs, token);
    }

    /// <summary>Readers refuse metadata whose times go back, as when a broker's clock is behind.</summary>
    private long TimeOfNext(DateTimeOffset now) =>
        Math.Max(now.ToUnixTimeMilliseconds(), _metadata!.Root.Number("last-updated-ms"));

    private IcebergPartition Convert(NewPartition partition)
    {
        var spec = _metadata!.SpecOf(partition.Fields);
        var (values, fields) = (new AvroRecord(), new List<string>());
        foreach (var field in spec.Items("fields"))
        {
            var (term, column) = partition.Fields[fields.Count];
            values[term.Name] = partition.Values[fields.Count];
            var type = (term.Transform, column.Kind) switch
            {
                ("day", _) or (PartitionTerm.Identity, DataKind.Date) => """{"type":"int","logicalType":"date"}""",
                (PartitionTerm.Identity, DataKind.Boolean) => "boolean",
                (PartitionTerm.Identity, DataKind.Long) => "long",
                (PartitionTerm.Identity, DataKind.Text) => "string",
                _ => "int",
            };
            fields.Add(ManifestSchemas.Optional(field.Number("field-id"), term.Name, type));
        }

        return new(spec.Number("spec-id"), ManifestSchemas.Record("r102", fields), values);
    }

    /// <summary>Creates the table unless this version has it. Returns false if another writer was first.</summary>
    /// <remarks>The first answer stands, as all files of a commit must go to one location.</remarks>
    private Task<bool> CreateAsync(CancellationToken token)
    {
        lock (_creating)
        {
            return _creation ??= Exists ? Task.FromResult(true) : CreateEmptyAsync();
        }

        async Task<bool> CreateEmptyAsync()
        {
            var empty = IcebergMetadata.Empty(Folder.Url);
            empty.SetFirstSpec(PartitionTerm.Bind(_partitionBy, TableColumns.Initial));
            return Take(await home.CreateAsync(empty, token));
        }
    }

    /// <summary>
    /// The manifest lists that a sweep of a long history does not read. A broker's snapshot has only files of its
    /// parent and of its own epoch, and the sweep spares that epoch.
    /// </summary>
    private HashSet<string> UnsweptLists() =>
        _metadata!.AncestorsOf(_metadata.SnapshotId).ToList() is { Count: > MaxSweptSnapshots } main
            ? [.. main[..^1].Select(one => one.Text("manifest-list")).Where(url => TableFolder.EpochOf(url) >= 0)]
            : [];

    private async Task<List<Manifest>> ManifestsAsync(CancellationToken token) =>
        _manifests ??= _metadata?.Snapshot is { } snapshot
            ? await Manifest.ReadListAsync(Folder, snapshot.Text("manifest-list"), token)
            : [];

    /// <summary>Takes metadata as the table's version. Returns false for null.</summary>
    private bool Take(JsonObject? root)
    {
        if (root is null)
        {
            return false;
        }

        if (root.Number("format-version") != 2 || !Folder.IsAt(root.Text("location")))
        {
            throw new LakeException(
                $"the table {Folder.Name} does not use Iceberg format version 2, or its location is not {Folder.Url}: "
                + "restore the previous --lake-url, or drop the table to rebuild it");
        }

        (_metadata, _manifests) = (new(root), null);
        var snapshot = _metadata.Snapshot;
        _epoch = _metadata.Sequence;
        _foreignExpiryMs = ForeignExpiry.TimeOf(_metadata);
        Columns = _epoch == 0 && _metadata.Columns.LastId == TableColumns.Initial.LastId ? null : _metadata.Columns;
        var marks = Json.Parse(_metadata.Property(MarksProperty) ?? "{}");
        foreach (var mark in marks)
        {
            Marks[mark.Key] = marks.Number(mark.Key);
        }

        Status = new(
            Total("records") - Total("position-deletes"),
            Total("data-files") + Total("delete-files"),
            Total("files-size"),
            0,
            snapshot is null ? null : DateTimeOffset.FromUnixTimeMilliseconds(snapshot.Number("timestamp-ms")));
        return true;

        long Total(string name) => TotalOf(snapshot, name) ?? 0;
    }
}
