namespace Tansu.Lake.Tables;

/// <summary>Collects the places of the rows that the last records of some keys replace.</summary>
/// <param name="isWanted">Chooses the keys by their hashes.</param>
internal sealed class PreviousRows(Func<(ulong, uint), bool> isWanted)
{
    private readonly Dictionary<(ulong, uint), KeyEntry> _own = [];
    private readonly List<KeyEntry> _stored = [];
    private ILookup<int, KeyEntry>? _byFile;

    /// <summary>The files, each with its places in ascending order. Some of these rows are already deleted.</summary>
    public List<(DataFile File, KeyEntry[] Places)> Files { get; } = [];

    /// <summary>Notes a replaced record of the same commit. A key's newest one comes first.</summary>
    public void AddOwn(KeyEntry entry)
    {
        if (isWanted((entry.High, entry.Low)))
        {
            _own.TryAdd((entry.High, entry.Low), entry);
        }
    }

    /// <summary>Notes a row of an earlier commit.</summary>
    public void AddStored(KeyEntry entry)
    {
        if (isWanted((entry.High, entry.Low)))
        {
            _stored.Add(entry);
        }
    }

    /// <summary>Notes the file with a number, after all entries.</summary>
    public void AddFile(int number, DataFile file)
    {
        _byFile ??= _stored.Where(entry => !_own.ContainsKey((entry.High, entry.Low))).Concat(_own.Values)
            .ToLookup(entry => entry.File);
        if (_byFile.Contains(number))
        {
            Files.Add((file, [.. _byFile[number].OrderBy(entry => entry.Position)]));
        }
    }
}
