using System.Text;
using Tansu.Lake.Iceberg;
using Tansu.Lake.Tables;

namespace Tansu.Lake.Catalogs;

/// <summary>Follows a table to the location that its catalog has chosen, if the broker may write there.</summary>
/// <remarks>See docs/decisions/0053-catalogs-and-engines.md.</remarks>
internal sealed class TableLocation(RestCatalog catalog, TableFolder folder)
{
    /// <summary>The file in the usual folder that names another location, for operators and for erasure.</summary>
    /// <remarks>A broker without the catalog finds the folder taken, and so begins no second table.</remarks>
    public const string SignpostPath = "table-location.txt";

    /// <summary>The property that names the usual folder. Catalogs may take two topics' names for the same.</summary>
    private const string OwnerProperty = "tansu.table";

    /// <summary>The length of a UUID without dashes, with which catalogs make the name of a folder unique.</summary>
    private const int UniqueSuffixLength = 32;

    private readonly TableFolder _usual = new(folder.Lake, folder.Name);

    /// <summary>Moves the folder to the location in the catalog's metadata.</summary>
    /// <exception cref="LakeException">The location is outside the lake, or the table is another topic's.</exception>
    public void Follow(IcebergMetadata metadata)
    {
        var url = metadata.Root.Text("location").TrimEnd('/');
        var owner = metadata.Property(OwnerProperty);
        if (owner is null ? metadata.Sequence > 0 && !_usual.IsAt(url) : owner != folder.Name)
        {
            throw new LakeException(
                $"the catalog's table for {folder.Name} belongs to another topic, lake or application: "
                + "restore the previous --lake-url, or rename or drop that table");
        }

        folder.MoveTo(PlaceOf(url) ?? throw new LakeException(
            $"the catalog placed the table {folder.Name} at {catalog.Printable(url.Split('?')[0])}, where the broker "
            + $"does not write: set --lake-url to the location of the namespace {catalog.Settings.Namespace}"));
    }

    /// <summary>Makes a table at another location this topic's, with its first commit.</summary>
    public async Task ClaimAsync(IcebergMetadata changed, CancellationToken token)
    {
        if (!_usual.IsAt(folder.Url) && changed.Property(OwnerProperty) is null)
        {
            await _usual.PutAsync(SignpostPath, new(Encoding.UTF8.GetBytes(folder.Url + "\n")), token);
            changed.SetProperty(OwnerProperty, folder.Name);
        }
    }

    private TablePlace? PlaceOf(string url)
    {
        var (lake, settings) = (folder.Lake, catalog.Settings);
        if (TableFolder.Below(lake.Url, url) is { } path)
        {
            // Any other folder at the top of the lake may be that of another topic.
            var isUnique = path.StartsWith(folder.Name, StringComparison.Ordinal)
                && path.Length > folder.Name.Length + UniqueSuffixLength;
            return path == folder.Name || isUnique || path.Contains('/') ? new(lake, path + "/", url) : null;
        }

        var beside = lake.Url + RestCatalog.DeadLettersNamespaceSuffix;
        if (lake.Url.Split('/') is [_, _, _, .., var last] && last == settings.Namespace
            && TableFolder.Below(beside, url) is { } letters)
        {
            return catalog.OpenFiles(beside) is { } files ? new(files, letters + "/", url) : null;
        }

        // AWS reserves this suffix, so no ordinary bucket has it.
        return settings.IsS3Tables && url.Split('/') is ["s3:", "", var bucket]
            && bucket.EndsWith("--table-s3", StringComparison.Ordinal) && catalog.OpenFiles(url) is { } own
                ? new(own, "", url) { CanDelete = false }
                : null;
    }
}
