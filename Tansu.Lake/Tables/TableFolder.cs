using System.Buffers;
using System.Globalization;
using System.Runtime.CompilerServices;
using Tansu.Lake.Parquet;

namespace Tansu.Lake.Tables;

/// <summary>The place of a table's files.</summary>
/// <param name="Files">The lake, or a place of the catalog outside it.</param>
/// <param name="Prefix">The beginning of each path there: empty, or with a last slash.</param>
/// <param name="Url">The folder as readers name it.</param>
internal sealed record TablePlace(ILakeFiles Files, string Prefix, string Url)
{
    /// <summary>Whether files can be listed and deleted. S3 Tables removes unused files by itself.</summary>
    public bool CanDelete { get; init; } = true;
}

/// <summary>The files of a table, by paths within its folder. No path leads out of the folder.</summary>
internal sealed class TableFolder(ILakeFiles lake, string name)
{
    private TablePlace _place = new(lake, name + "/", $"{lake.Url}/{name}");

    public ILakeFiles Lake => lake;

    public string Name => name;

    /// <summary>The folder's URL. A catalog may change it when it creates the table, before the first upload.</summary>
    public string Url => _place.Url;

    public bool CanDelete => _place.CanDelete;

    /// <summary>A random number that is not negative.</summary>
    public static long NewId() => Random.Shared.NextInt64();

    /// <summary>The name of a file that only the commit after this <see cref="TableLog.Epoch"/> may add.</summary>
    public static string FileName(long epoch, long id, string extension) =>
        string.Create(CultureInfo.InvariantCulture, $"tansu-{epoch}-{id:x16}.{extension}");

    /// <summary>The same for a manifest, as a UUID of version 8: SeaweedFS allows only UUIDs as their names.</summary>
    public static string ManifestName(long epoch, long id) => $"{UuidOf(epoch, id)}.avro";

    /// <summary>A UUID that begins with an epoch.</summary>
    public static Guid UuidOf(long epoch, long id) =>
        new($"{epoch:x8}-7a45-8000-8{(id >> 48) & 0xfff:x3}-{id & 0xffff_ffff_ffff:x12}");

    /// <summary>The epoch in a file's name; null if another program has named the file.</summary>
    public static long? EpochOf(string path) => path[(path.LastIndexOf('/') + 1)..].Split('-') switch
    {
        ["tansu", var epoch, _] => NumberOf(epoch),
        [var start, "7a45", "8000", _, _] when long.TryParse(
            start.Split(DeletionVector.FilePrefix)[^1], NumberStyles.AllowHexSpecifier, null, out var epoch) => epoch,
        _ => null,
    };

    /// <summary>The value of decimal digits; null for any other text.</summary>
    public static long? NumberOf(ReadOnlySpan<char> digits) =>
        long.TryParse(digits, NumberStyles.None, CultureInfo.InvariantCulture, out var number) ? number : null;

    /// <summary>The unchecked path of a URL below another, whatever their schemes; null if it is not below.</summary>
    public static string? Below(string rootUrl, string url)
    {
        var (root, place) = (WithoutScheme(rootUrl) + "/", WithoutScheme(url));
        return place.StartsWith(root, StringComparison.Ordinal) ? place[root.Length..] : null;
    }

    /// <summary>Takes the place that a catalog has given the table. No file moves.</summary>
    public void MoveTo(TablePlace place) => _place = place;

    public string UrlOf(string path) => $"{Url}/{path}";

    /// <summary>The path of a URL from the table's metadata. Engines spell schemes in several ways.</summary>
    /// <exception cref="LakeException">The URL is outside the folder.</exception>
    public string PathOf(string url) => Checked(Below(Url, url) ?? throw Outside());

    /// <summary>Whether a URL names this folder.</summary>
    public bool IsAt(string url) => WithoutScheme(url).TrimEnd('/') == WithoutScheme(Url);

    /// <summary>Returns a relative path from the table's metadata.</summary>
    /// <exception cref="LakeException">The path may lead out of the folder.</exception>
    public string Checked(string path) =>
        path.Split('/').Any(part => part is "" or "." or "..") || path.Any(c => c == '\\' || char.IsControl(c))
            ? throw Outside()
            : path;

    public Task<byte[]?> TryReadAsync(string path, CancellationToken token) =>
        _place.Files.ReadAsync(InLake(path), token);

    public async Task<byte[]> ReadAsync(string path, CancellationToken token) =>
        await TryReadAsync(path, token) ?? throw new FileNotFoundException($"{InLake(path)} is missing");

    /// <summary>Opens a Parquet file. A small file takes a single request.</summary>
    public async Task<ParquetReader> OpenAsync(string path, long bytes, CancellationToken token) =>
        bytes <= 256 << 10
            ? await ParquetReader.OpenAsync(await ReadAsync(path, token))
            : await ParquetReader.OpenAsync(
                bytes, (position, length, cancellation) => ReadAsync(path, position, length, cancellation), token);

    public async ValueTask<ReadOnlyMemory<byte>> ReadAsync(string path, long start, int length, CancellationToken token)
    {
        var buffer = GC.AllocateUninitializedArray<byte>(length);
        await _place.Files.ReadAsync(InLake(path), start, buffer, token);
        return buffer;
    }

    public Task<bool> CreateAsync(string path, ReadOnlySequence<byte> content, CancellationToken token) =>
        _place.Files.CreateAsync(InLake(path), content, token);

    public Task PutAsync(string path, ReadOnlySequence<byte> content, CancellationToken token) =>
        _place.Files.PutAsync(InLake(path), content, token);

    public Task DeleteAsync(string path, CancellationToken token) =>
        CanDelete ? _place.Files.DeleteAsync(InLake(path), token) : Task.CompletedTask;

    /// <summary>Lists a subfolder, or the whole folder for null.</summary>
    public async IAsyncEnumerable<LakeFile> ListAsync(string? below, [EnumeratorCancellation] CancellationToken token)
    {
        var (files, prefix, _) = _place;
        await foreach (var file in files.ListAsync(below is null ? Checked(prefix.TrimEnd('/')) : InLake(below), token))
        {
            yield return file with { Path = file.Path[prefix.Length..] };
        }
    }

    private static string WithoutScheme(string url) =>
        (url.StartsWith('/') ? url : url[(url.IndexOf(':', StringComparison.Ordinal) + 1)..]).TrimStart('/');

    private string InLake(string path) => Checked(_place.Prefix + path);

    // The path is not shown: a signed URL is a secret.
    private LakeException Outside() => new(
        $"the table {name} references a file outside {Url}, which the broker does not follow: "
        + "remove that file from the table, or restore the previous --lake-url");
}
