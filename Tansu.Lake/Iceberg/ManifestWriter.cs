using System.Globalization;
using System.Text.Json.Nodes;
using Tansu.Lake.Tables;
using Tansu.Schemas.Avro;
using Tansu.Schemas.Values;

namespace Tansu.Lake.Iceberg;

/// <summary>Writes the manifests and the manifest list of a new snapshot.</summary>
/// <remarks>
/// Spark's stream numbers the entries of a snapshot's new manifests, and stops at the count of added files. So all
/// added data files precede the first existing one.
/// </remarks>
/// <param name="folder">The table's folder.</param>
/// <param name="metadata">The table's metadata, with the snapshot's schema and specs.</param>
/// <param name="snapshotId">The id of the new snapshot.</param>
internal sealed class ManifestWriter(TableFolder folder, IcebergMetadata metadata, long snapshotId)
{
    private const int MaxEntries = 1000;

    /// <summary>The number of small manifests of one kind at which a commit merges them.</summary>
    private const int ManifestsToMerge = 8;

    private readonly Dictionary<(bool IsDeletes, long SpecId, string Schema), OpenManifest> _open = [];
    private readonly Dictionary<long, DataKind> _kinds = IcebergSchema.KindsOf(metadata.Columns);
    private readonly List<Manifest> _withoutAdded = [];
    private readonly long _sequence = metadata.Sequence + 1;

    /// <summary>The manifests of the new snapshot.</summary>
    public List<Manifest> Manifests { get; } = [];

    /// <summary>Adds the entry of a new file.</summary>
    public Task AddAsync(DataFile file, IcebergPartition partition, CancellationToken token) => WriteAsync(
        Manifest.EntryOf(file, folder.UrlOf(file.Path), partition, snapshotId), file.IsDeletes, partition, token);

    /// <summary>
    /// Takes over the parent's manifests. Rewrites those with a removed file, and many small ones. Rewrites all if a
    /// column was widened.
    /// </summary>
    public async Task KeepAsync(
        List<Manifest> manifests, List<DataFile> removed, bool isWidened, CancellationToken token)
    {
        if (_open.Keys.Count(key => !key.IsDeletes) > 1)
        {
            await UploadOpenAsync(token);
        }

        var urls = removed.Select(file => file.Url!).ToHashSet();
        var rewritten = removed.Select(file => file.Manifest!).ToHashSet();
        rewritten.UnionWith(manifests
            .Where(manifest => manifest.LiveFiles < MaxEntries / 4)
            .GroupBy(manifest => $"{manifest.IsDeletes} {manifest.SpecId}")
            .Where(small => small.Count() >= ManifestsToMerge)
            .SelectMany(small => small.Select(manifest => manifest.Url)));
        var byChange = manifests.Where(manifest => manifest.LiveFiles > 0)
            .ToLookup(manifest => isWidened || rewritten.Contains(manifest.Url));
        Manifests.AddRange(byChange[false]);
        await foreach (var (manifest, entries) in Manifest.ReadAllAsync(folder, [.. byChange[true]], token))
        {
            foreach (var entry in entries)
            {
                entry.Record["status"] = Manifest.Existing;
                if (urls.Contains(entry.Url))
                {
                    (entry.Record["status"], entry.Record["snapshot_id"]) = (Manifest.Deleted, snapshotId);
                }

                await WriteAsync(entry.Record, manifest.IsDeletes, entry.Partition, token);
            }
        }
    }

    /// <summary>Uploads the rest, and returns the URL of the manifest list.</summary>
    public async Task<string> FinishAsync(CancellationToken token)
    {
        await UploadOpenAsync(token);
        var list = new AvroFileWriter(
            ManifestSchemas.List(),
            ("snapshot-id", Text(snapshotId)),
            ("parent-snapshot-id", metadata.SnapshotId is { } parent ? Text(parent) : "null"),
            ("sequence-number", Text(_sequence)),
            ("format-version", "2"));
        Manifests.AddRange(_withoutAdded);
        Manifests.ForEach(manifest => list.Add(manifest.Listed));
        var path = NewPath();
        await folder.PutAsync(path, list.Finish(), token);
        return folder.UrlOf(path);
    }

    private static string Text(long number) => number.ToString(CultureInfo.InvariantCulture);

    /// <summary>The bounds of each partition field; null if a field has a type whose order is not known here.</summary>
    private List<object?>? Summarize(List<object?[]> partitions, long specId)
    {
        var kinds = metadata.Spec(specId).Items("fields")
            .Select(field => field.Text("transform") == PartitionTerm.Identity ? field.Number("source-id") : 0)
            .Select(id => _kinds.GetValueOrDefault(id))
            .ToList();
        List<object?> summaries = [];
        for (var field = 0; field < partitions[0].Length; field++)
        {
            var values = partitions.Select(partition => partition[field]).OfType<object>().ToList();
            if (values.Exists(value => value is not (bool or int or long or string)))
            {
                return null;
            }

            values.Sort((one, other) => one is string
                ? IcebergSchema.BytesOf(one).AsSpan().SequenceCompareTo(IcebergSchema.BytesOf(other))
                : ((IComparable)one).CompareTo(other));
            summaries.Add(new AvroRecord
            {
                ["contains_null"] = values.Count < partitions.Count,
                ["contains_nan"] = false,
                ["lower_bound"] = values.Count == 0 ? null : BoundOf(values[0], field),
                ["upper_bound"] = values.Count == 0 ? null : BoundOf(values[^1], field),
            });
        }

        return summaries;

        byte[] BoundOf(object value, int field) =>
            IcebergSchema.Widened(IcebergSchema.BytesOf(value), kinds.ElementAtOrDefault(field));
    }

    private string NewPath() => "metadata/" + TableFolder.ManifestName(metadata.Sequence, TableFolder.NewId());

    private async Task WriteAsync(AvroRecord entry, bool isDeletes, IcebergPartition partition, CancellationToken token)
    {
        var key = (isDeletes, partition.SpecId, partition.Schema);
        if (!_open.TryGetValue(key, out var manifest))
        {
            JsonNode schema = metadata.Schema;
            var file = new AvroFileWriter(
                ManifestSchemas.Entry(partition.Schema),
                ("schema", schema.ToText()),
                ("schema-id", Text(schema.Number("schema-id"))),
                ("partition-spec", metadata.Spec(partition.SpecId).Need("fields").ToText()),
                ("partition-spec-id", Text(partition.SpecId)),
                ("format-version", "2"),
                ("content", isDeletes ? "deletes" : "data"));
            _open[key] = manifest = new(file, isDeletes, partition.SpecId) { MinSequence = _sequence };
        }

        var status = entry.Number("status");
        var dataFile = entry.Need<AvroRecord>("data_file");
        MendBounds(dataFile);
        manifest.File.Add(entry);
        manifest.Partitions.Add([.. partition.Values.Fields.Values]);
        manifest.Files[status]++;
        manifest.Rows[status] += dataFile.Number("record_count");
        if (status == Manifest.Existing)
        {
            manifest.MinSequence = Math.Min(manifest.MinSequence, entry.Number("sequence_number"));
        }

        if (manifest.Partitions.Count == MaxEntries)
        {
            _open.Remove(key);
            await UploadAsync(manifest, token);
        }
    }

    /// <summary>
    /// Widens a file's bounds with their columns, and drops those by which ClickHouse would skip rows.
    /// </summary>
    /// <remarks>ClickHouse ignores the count of NaN, and reads a negative decimal of eight bytes as -1.</remarks>
    private void MendBounds(AvroRecord dataFile)
    {
        var misread = dataFile.Records("nan_value_counts")
            .Where(count => count.Number("value") > 0)
            .Concat(dataFile.Records("lower_bounds").Where(bound =>
                bound["value"] is byte[] { Length: 8 } and [> 127, ..]
                && _kinds.GetValueOrDefault(bound.Number("key")) == DataKind.Decimal))
            .Select(column => column.Number("key"))
            .ToList();
        foreach (var side in (ReadOnlySpan<string>)["lower_bounds", "upper_bounds"])
        {
            (dataFile[side] as List<object?>)?.RemoveAll(bound => misread.Contains(((AvroRecord)bound!).Number("key")));
            foreach (var bound in dataFile.Records(side))
            {
                bound["value"] = IcebergSchema.Widened(
                    bound.Need<byte[]>("value"), _kinds.GetValueOrDefault(bound.Number("key")));
            }
        }
    }

    private async Task UploadOpenAsync(CancellationToken token)
    {
        foreach (var manifest in _open.Values)
        {
            await UploadAsync(manifest, token);
        }

        _open.Clear();
    }

    private async Task UploadAsync(OpenManifest manifest, CancellationToken token)
    {
        var (path, content) = (NewPath(), manifest.File.Finish());
        await folder.PutAsync(path, content, token);
        (manifest.Files[Manifest.Added] > 0 ? Manifests : _withoutAdded).Add(new(new AvroRecord
        {
            ["manifest_path"] = folder.UrlOf(path),
            ["manifest_length"] = content.Length,
            ["partition_spec_id"] = manifest.SpecId,
            ["content"] = manifest.IsDeletes ? 1 : 0,
            ["sequence_number"] = _sequence,
            ["min_sequence_number"] = manifest.MinSequence,
            ["added_snapshot_id"] = snapshotId,
            ["added_files_count"] = manifest.Files[Manifest.Added],
            ["existing_files_count"] = manifest.Files[Manifest.Existing],
            ["deleted_files_count"] = manifest.Files[Manifest.Deleted],
            ["added_rows_count"] = manifest.Rows[Manifest.Added],
            ["existing_rows_count"] = manifest.Rows[Manifest.Existing],
            ["deleted_rows_count"] = manifest.Rows[Manifest.Deleted],
            ["partitions"] = Summarize(manifest.Partitions, manifest.SpecId),
        }));
    }

    private sealed record OpenManifest(AvroFileWriter File, bool IsDeletes, long SpecId)
    {
        public List<object?[]> Partitions { get; } = [];

        /// <summary>The number of files of each status.</summary>
        public int[] Files { get; } = new int[3];

        /// <summary>The number of rows of each status.</summary>
        public long[] Rows { get; } = new long[3];

        public long MinSequence { get; set; }
    }
}
