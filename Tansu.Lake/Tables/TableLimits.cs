namespace Tansu.Lake.Tables;

/// <summary>The shares of <see cref="TableSettings.MemoryBytes"/>.</summary>
internal readonly record struct TableLimits(long MemoryBytes)
{
    /// <summary>The columns with statistics in the table's metadata. Parquet's own footer has those of all.</summary>
    public const int StatisticsColumns = 32;

    /// <summary>The rows of one row group in memory. Their buffers may be twice as large.</summary>
    public long GroupBytes => MemoryBytes / 16;

    /// <summary>The length at which a data file is closed.</summary>
    public long FileBytes => MemoryBytes / 4;

    /// <summary>The length from which a data file is not rewritten for a few deleted rows.</summary>
    public long MarkedBytes => Math.Min(FileBytes / 16, 64 << 10);

    /// <summary>The memory of one pile of rows that wait for their partitions' files.</summary>
    public long PileBytes => MemoryBytes / 128;

    /// <summary>The entries in one file of the key index. Four times as many are sorted in memory.</summary>
    public int PartEntries => (int)Math.Clamp(MemoryBytes >> 9, 64, 1 << 16);

    /// <summary>The keys that are sorted together. Merging their runs needs a buffer for each.</summary>
    public long Keys => 512L * PartEntries;

    /// <summary>The keys whose newest changes are certainly in memory. Up to twice as many are.</summary>
    public long RecentKeys => MemoryBytes >> 12;

    /// <summary>The keys with stale rows whose repair is tracked.</summary>
    public long StaleKeys => MemoryBytes >> 10;

    /// <summary>The memory of the changes that wait for their keys' previous rows.</summary>
    public long HeldBytes => MemoryBytes / 8;

    /// <summary>The new files of one commit that have all statistics, of up to 8 KiB each.</summary>
    public int Files => (int)Math.Clamp(MemoryBytes >> 16, 32, 2048);

    /// <summary>The files that one commit adds or merges.</summary>
    public int MostFiles => (int)Math.Max(32, MemoryBytes / 3072);

    /// <summary>The keys of a commit. Replaced rows take a bit for each row of the table, or else 8 bytes.</summary>
    public long KeysFor(long tableRows) => tableRows <= 4 * MemoryBytes ? Keys : Keys / 16;
}
