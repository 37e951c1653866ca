using System.Buffers;
using Microsoft.Win32.SafeHandles;

namespace Tansu.Adapters.Stores;

/// <summary>
/// The index file of a sealed log file, which saves a scan of that file. An index that is missing, damaged or of
/// another length is rebuilt.
/// </summary>
internal static class SealedIndex
{
    public static void Save(FileStoreContext context, LogFile file, EntryIndex index) =>
        context.Write(() => ChecksummedFile.Write(
            context.TemporaryDirectory,
            file.IndexPath,
            FileKind.Index,
            file.FirstNumber,
            index.End,
            new ReadOnlySequence<byte>(index.ToBytes()),
            context.RenameAsOwner));

    /// <summary>
    /// Returns the number of entries in a sealed file according to its index. Null if the index cannot be trusted.
    /// </summary>
    /// <param name="file">The file.</param>
    /// <param name="expected">
    /// The number of entries that the file must have. If the index agrees, bytes behind the last entry are ignored:
    /// another broker wrote them too late (<see cref="DirectoryOwner"/>).
    /// </param>
    public static long? TryCount(LogFile file, long expected)
    {
        if (ChecksummedFile.ReadHeader(file.IndexPath, FileKind.Index) is not { } found || found.Number != file.FirstNumber)
        {
            return null;
        }

        var count = EntryIndex.CountIn(found.ContentLength);
        var length = new FileInfo(file.Path).Length;
        return found.Covers == length || (found.Covers < length && count == expected) ? count : null;
    }

    /// <summary>Loads a sealed file's index from the index file, or else scans the heads.</summary>
    /// <exception cref="StoreRefusedException">The log file is damaged.</exception>
    public static EntryIndex Load(FileStoreContext context, string logName, LogFile file, SafeFileHandle handle)
    {
        if (TryCount(file, file.Count) is not null
            && ChecksummedFile.Read(file.IndexPath, FileKind.Index) is { } read
            && EntryIndex.FromBytes(read.Content, read.Header.Covers) is { } index)
        {
            return index;
        }

        var scan = LogFileScan.Read(file.Path, handle, file.FirstNumber, withPayloads: false);
        if (scan.FileTail != FileTail.Zeros)
        {
            throw FileErrors.Damaged(
                file.Path, scan.Index.End,
                $"entry {file.FirstNumber + scan.Index.Count} is incomplete or invalid");
        }

        if (context.Options.IsReadOnly)
        {
            context.Options.OnDamage?.Invoke(
                $"Log {logName}: the index {file.IndexPath} is missing or corrupt; a broker will rebuild it.");
            return scan.Index;
        }

        Save(context, file, scan.Index);
        context.Notice($"Log {logName}: the index {file.IndexPath} was missing or corrupt and has been rebuilt.");
        return scan.Index;
    }
}
