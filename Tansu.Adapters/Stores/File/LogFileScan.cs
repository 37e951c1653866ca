using Microsoft.Win32.SafeHandles;

namespace Tansu.Adapters.Stores;

/// <summary>The bytes behind the last complete entry of a log file.</summary>
internal enum FileTail
{
    /// <summary>None, or only zeros that the next entries will overwrite.</summary>
    Zeros,

    /// <summary>Bytes from the file's earlier use (<see cref="SpareLogFiles"/>).</summary>
    Older,

    /// <summary>Other bytes: an incomplete or damaged entry.</summary>
    Torn,
}

/// <summary>The result of checking a log file.</summary>
/// <param name="Index">The complete entries from the file's start.</param>
/// <param name="FileId">
/// The id in the file's entries. Null if neither the file's beginning nor the head of its first entry tells it.
/// </param>
/// <param name="Length">The file's length in bytes.</param>
/// <param name="FileTail">The bytes behind the last complete entry.</param>
internal sealed record LogFileScan(EntryIndex Index, ulong? FileId, long Length, FileTail FileTail)
{
    /// <summary>Checks the entries of a file, from its start to the first incomplete or damaged one.</summary>
    /// <param name="path">The file's path, for error messages.</param>
    /// <param name="handle">The file.</param>
    /// <param name="firstNumber">The number that the first entry must have.</param>
    /// <param name="withPayloads">Whether to check payloads too, which reads the whole file.</param>
    /// <param name="completeThrough">
    /// The last entry whose write is known to have completed. Damage in its payload, or in an earlier one, costs only
    /// those records: their reader finds it.
    /// </param>
    /// <exception cref="StoreRefusedException">An undamaged entry does not belong at its position.</exception>
    public static LogFileScan Read(
        string path, SafeFileHandle handle, long firstNumber, bool withPayloads, long completeThrough = 0)
    {
        var window = new FileWindow(handle);
        var isReused = EntryFrame.IsBeginning(window.At(0, EntryFrame.Size), out var beginning);
        if (isReused && beginning.Number != firstNumber)
        {
            throw FileErrors.Damaged(path, 0, $"it unexpectedly starts with entry {beginning.Number}");
        }

        var index = new EntryIndex(isReused ? EntryFrame.BeginningBytes : 0);
        ulong? fileId = isReused ? beginning.FileId : null;
        while (TryReadEntry(window, index.End, out var frame))
        {
            var position = index.End;
            if (isReused && frame.FileId != fileId)
            {
                break;
            }

            if (frame.Version != EntryFrame.CurrentVersion)
            {
                throw new StoreRefusedException(
                    $"{path} holds an entry of format {frame.Version} at byte {position}, which this version cannot read; use the newer version that wrote it.");
            }

            if (frame.Number != firstNumber + index.Count || (fileId ?? frame.FileId) != frame.FileId)
            {
                throw FileErrors.Damaged(
                    path, position,
                    $"found entry {frame.Number} instead of entry {firstNumber + index.Count}");
            }

            var location = new EntryLocation(position, frame.HeadLength, frame.PayloadLength);
            if (withPayloads && frame.Number > completeThrough
                && window.Crc(0, location.PayloadPosition, location.PayloadLength) != frame.PayloadCrc)
            {
                break;
            }

            fileId = frame.FileId;
            index.Add(location);
        }

        // A damaged first entry still tells the file's id if its head is undamaged. The id keeps bytes in its payload,
        // there by chance or by intent, from passing for later entries.
        if (fileId is null && TryReadHead(window, index.End, out var torn) && torn.Number == firstNumber)
        {
            fileId = torn.FileId;
        }

        return new LogFileScan(index, fileId, window.Length, TailOf(window, index.End, isReused ? fileId : null));
    }

    /// <summary>
    /// Looks for an undamaged entry behind the place where the complete entries end. Finding one means that the file is
    /// damaged.
    /// </summary>
    /// <remarks>
    /// <para>An entry is written only after the one before it is durable. An incomplete write therefore has no entry
    /// behind it.</para>
    /// <para>In a reused file, the first entry follows a beginning (<see cref="EntryFrame.WriteBeginning"/>). If such
    /// an entry is found in its place but the beginning is not, the beginning is damaged.</para>
    /// </remarks>
    /// <returns>Number and position of the entry, or null.</returns>
    public (long Number, long Position)? FindEntryAfterDamage(SafeFileHandle handle, long firstNumber)
    {
        var window = new FileWindow(handle);
        var damagedNumber = firstNumber + Index.Count;
        var position = Index.End + 1;
        while (position < window.Length)
        {
            var part = window.From(position, EntryFrame.Size);
            var offset = part.IndexOf(EntryFrame.Magic);
            if (offset < 0)
            {
                // The magic may cross the end of this part.
                position += Math.Max(1, part.Length - EntryFrame.Magic.Length + 1);
                continue;
            }

            position += offset;
            if (EntryFrame.TryRead(window.At(position, EntryFrame.Size), out var frame)
                && (frame.Number > damagedNumber || (frame.Number == damagedNumber && Index.Count == 0 && position == EntryFrame.BeginningBytes))
                && (FileId ?? frame.FileId) == frame.FileId
                && TryReadEntry(window, position, out _))
            {
                return (frame.Number, position);
            }

            position++;
        }

        return null;
    }

    /// <param name="window">The file.</param>
    /// <param name="end">Position after the last complete entry.</param>
    /// <param name="reusedId">The id of the file's entries if the file is a reused one; otherwise null.</param>
    private static FileTail TailOf(FileWindow window, long end, ulong? reusedId)
    {
        if (window.IsZeroFrom(end))
        {
            return FileTail.Zeros;
        }

        var isOwn = EntryFrame.TryRead(window.At(end, EntryFrame.Size), out var frame) && frame.FileId == reusedId;
        return reusedId is null || isOwn ? FileTail.Torn : FileTail.Older;
    }

    /// <summary>
    /// Whether a frame with an undamaged head is at a position, and the whole entry fits into the file.
    /// </summary>
    private static bool TryReadEntry(FileWindow window, long position, out EntryFrame frame) =>
        TryReadHead(window, position, out frame) && frame.EntryBytes <= window.Length - position;

    /// <summary>Whether a frame with an undamaged head is at a position.</summary>
    private static bool TryReadHead(FileWindow window, long position, out EntryFrame frame)
    {
        var bytes = window.At(position, EntryFrame.Size);
        return EntryFrame.TryRead(bytes, out frame)
            && frame.HeadLength <= window.Length - position - EntryFrame.Size
            && window.Crc(EntryFrame.BeginHeadCrc(bytes), position + EntryFrame.Size, frame.HeadLength) == frame.HeadCrc;
    }
}
