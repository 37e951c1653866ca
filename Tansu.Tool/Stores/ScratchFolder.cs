using Tansu.Adapters.Stores;

namespace Tansu.Tool.Stores;

/// <summary>
/// A folder for `tansu verify-store` inside the directory of a file store. The races run on the same file system there,
/// and removing the folder cannot touch the files of a cluster.
/// </summary>
internal sealed class ScratchFolder : IDisposable
{
    private readonly string _suffix = $"/verify-{Guid.NewGuid():N}";
    private readonly List<string> _newParents = [];
    private readonly string? _path;
    private readonly TextWriter _errors;

    /// <summary>Chooses the folder, which the store creates. Other kinds of stores get no folder.</summary>
    public ScratchFolder(string storageEngine, TextWriter errors)
    {
        _errors = errors;
        Url = storageEngine;
        if (StoreUrl.DirectoryOf(storageEngine) is { } directory && !File.Exists(directory))
        {
            Url += _suffix;
            _path = Path.GetFullPath(directory + _suffix);
            for (var parent = Path.GetDirectoryName(_path); parent is not null && !Path.Exists(parent); parent = Path.GetDirectoryName(parent))
            {
                _newParents.Add(parent);
            }
        }
    }

    /// <summary>The URL of the store to open.</summary>
    public string Url { get; }

    /// <summary>Makes a text name the directory that the user gave, instead of the folder.</summary>
    public string Hide(string text) => text.Replace(_suffix, "", StringComparison.Ordinal);

    /// <summary>Removes the folder, and the directories that were created for it if they are empty.</summary>
    public void Dispose()
    {
        try
        {
            if (Directory.Exists(_path))
            {
                Directory.Delete(_path, recursive: true);
            }

            foreach (var parent in _newParents.Where(Directory.Exists))
            {
                Directory.Delete(parent);
            }
        }
        catch (Exception failure) when (failure is IOException or UnauthorizedAccessException)
        {
            _errors.WriteLine($"tansu: cannot remove a temporary directory: {failure.Message}");
        }
    }
}
