using System.Globalization;
using System.Text;
using System.Text.Json.Nodes;
using Tansu.Lake.Tables;

namespace Tansu.Lake.Iceberg;

/// <summary>The place that decides which metadata of an Iceberg table is the newest: files, or a catalog.</summary>
internal interface IIcebergHome
{
    /// <summary>The URL of the metadata file that was last loaded or committed.</summary>
    string? Location { get; }

    /// <summary>Whether the metadata has all snapshots that are in use. Nessie shows only one of each branch.</summary>
    bool ShowsAllSnapshots { get; }

    /// <summary>Reads the newest metadata; null if the table does not exist.</summary>
    Task<JsonObject?> LoadAsync(CancellationToken token);

    /// <summary>Creates the table if commits need one; null if another writer was first.</summary>
    Task<JsonObject?> CreateAsync(IcebergMetadata empty, CancellationToken token);

    Task<bool> IsCurrentAsync(CancellationToken token);

    /// <summary>Commits changed metadata, and returns the result; null after a lost race.</summary>
    Task<JsonObject?> CommitAsync(IcebergMetadata changed, JsonArray requirements, long nowMs, CancellationToken token);

    /// <summary>Deletes old metadata files, and repairs what a stopped writer has left undone.</summary>
    /// <param name="before">The time since which replaced files stay, as some readers hold a file's path.</param>
    /// <param name="previousVersions">The number of files before the newest that stay in any case.</param>
    /// <param name="token">Abandons the work.</param>
    Task TidyAsync(DateTimeOffset before, long previousVersions, CancellationToken token);
}

/// <summary>A table without a catalog, laid out as by Iceberg's Hadoop catalog.</summary>
internal sealed class IcebergFiles(TableFolder folder) : IIcebergHome
{
    /// <summary>The file that tells readers the newest version. Writers do not trust it.</summary>
    public const string HintPath = "metadata/version-hint.text";

    private readonly VersionFiles _versions = new(
        folder,
        "metadata",
        1,
        version => $"v{version}.metadata.json",
        name => name.Split('.') is [['v', .. var digits], .. var rest]
            && rest is [.., "metadata", "json"] or ["metadata", "json", "gz"]
                ? TableFolder.NumberOf(digits)
                : null);

    public string? Location => _versions.Exists ? folder.UrlOf(_versions.PathOf(_versions.Head)) : null;

    public bool ShowsAllSnapshots => true;

    public async Task<JsonObject?> LoadAsync(CancellationToken token)
    {
        await _versions.OpenAsync(token);
        RequireUncompressedHead();
        return _versions.Exists ? Json.Parse(await folder.ReadAsync(_versions.PathOf(_versions.Head), token)) : null;
    }

    public Task<JsonObject?> CreateAsync(IcebergMetadata empty, CancellationToken token) =>
        Task.FromResult<JsonObject?>(empty.Root);

    public Task<bool> IsCurrentAsync(CancellationToken token) => _versions.IsCurrentAsync(token);

    public async Task<JsonObject?> CommitAsync(
        IcebergMetadata changed, JsonArray requirements, long nowMs, CancellationToken token)
    {
        if (Location is { } previous)
        {
            var log = changed.Append(
                "metadata-log",
                new() { ["metadata-file"] = previous, ["timestamp-ms"] = changed.Root.Number("last-updated-ms") });
            log.RemoveRange(0, Math.Max(0, log.Count - (VersionFiles.Kept - 1)));
        }

        changed.Root["last-updated-ms"] = nowMs;
        var content = changed.Root.ToBytes();
        if (!await _versions.CreateNextAsync(new(content), token))
        {
            return null;
        }

        RequireUncompressedHead();
        await WriteHintAsync(token);
        return Json.Parse(content);
    }

    public async Task TidyAsync(DateTimeOffset before, long previousVersions, CancellationToken token)
    {
        if (!(await folder.TryReadAsync(HintPath, token)).AsSpan().SequenceEqual(HintOf(_versions.Head)))
        {
            await WriteHintAsync(token);
        }

        var newestThen = _versions.Listed.FindLast(listed => listed.File.Modified <= before).Version;
        var oldest = Math.Max(newestThen, _versions.Head - IcebergRetention.MaxVersions + 1);
        await _versions.DeleteBeforeAsync(Math.Min(oldest, _versions.Head - previousVersions), token);
    }

    private static byte[] HintOf(long version) =>
        Encoding.ASCII.GetBytes(version.ToString(CultureInfo.InvariantCulture));

    /// <summary>Writers exclude each other by a version's file name, and a compressed version has another.</summary>
    private void RequireUncompressedHead()
    {
        var (head, own) = (_versions.Head, _versions.PathOf(_versions.Head));
        if (_versions.Listed.Find(one => one.Version == head && one.File.Path != own).File.Path is { } other)
        {
            throw new LakeException(
                $"another writer has committed {folder.UrlOf(other)}, and the broker cannot safely commit after "
                + "compressed metadata: " + (_versions.BytesOf(head) is null
                    ? "unset the table property write.metadata.compression-codec with that writer"
                    : $"readers use {own} instead, so delete the compressed file and repeat its change uncompressed"));
        }
    }

    /// <summary>A late write may replace a newer hint, so the writer looks for a newer version afterwards.</summary>
    private async Task WriteHintAsync(CancellationToken token)
    {
        for (long hint = 0, newest = _versions.Head; newest > hint; newest = (await _versions.ListAsync(token)).Version)
        {
            hint = newest;
            await folder.PutAsync(HintPath, new(HintOf(hint)), token);
        }
    }
}
