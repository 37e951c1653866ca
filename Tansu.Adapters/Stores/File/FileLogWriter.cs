using System.Buffers;
using System.Security.Cryptography;
using Microsoft.Win32.SafeHandles;
using Tansu.Codec.Platform;
using Tansu.Codec.Records;

namespace Tansu.Adapters.Stores;

/// <summary>
/// Writes the entries of one log, each with gathered writes and one fdatasync, on the caller's thread. Only one
/// caller writes at a time.
/// </summary>
/// <remarks>
/// <para><b>Zeros ahead.</b> The write of a small entry also puts zeros behind it, and the next entries overwrite
/// those. Their fdatasync has no new file length to make durable, and takes little more than half the time. For large
/// entries, writing every byte twice would cost more than that saves.</para>
/// <para>Entries of all sizes overwrite older bytes where the log has a spare file
/// (<see cref="SpareLogFiles"/>).</para>
/// <para><b>Doubt.</b> When a write or a sync fails, the log is <em>in doubt</em>: part or all of the entry may be in
/// the file. The kernel may have given up writing pages and call them clean, so that a second fdatasync would succeed
/// and prove nothing. While in doubt, the log acknowledges nothing, and its tail is not read.</para>
/// <para>The next append or read of the tail resolves the doubt. It first cuts the file back to the end of the last
/// acknowledged entry. No acknowledged entry is lost: this process is the only writer, and the cut entry was neither
/// acknowledged nor shown to a reader. The caller that got <see cref="AppendOutcome.Unknown"/> learns that its entry
/// does not exist.</para>
/// <para>Next, it writes and syncs the disk block again that the failed write shared with acknowledged entries, and
/// checks those entries as read back from the disk. The log accepts entries again only after all of this has
/// succeeded.</para>
/// </remarks>
internal sealed class FileLogWriter
{
    private const int BlockBytes = 4096;

    /// <summary>The largest entry in bytes that gets zeros behind it.</summary>
    private const int LargestEntryWithZeros = 64 * 1024;

    /// <summary>
    /// The most zeros behind an entry. A shorter file gets as many as it has bytes, but at least
    /// <see cref="LeastZerosAhead"/>.
    /// </summary>
    private const int MostZerosAhead = 256 * 1024;

    private const int LeastZerosAhead = 64 * 1024;
    private static readonly ReadOnlyMemory<byte> Zeros = new byte[64 * 1024];

    private readonly Lock _gate = new();
    private readonly FileStoreContext _context;
    private readonly FileLogFiles _files;
    private readonly SpareLogFiles _spares;
    private readonly byte[] _frame = new byte[EntryFrame.Size];
    private readonly List<ReadOnlyMemory<byte>> _buffers = [];
    private OpenLogFile _active;
    private ulong _fileId;

    /// <summary>
    /// Length of the active file in bytes. Zeros or older bytes may lie between the last entry and this end.
    /// </summary>
    private long _fileEnd;

    /// <summary>Whether older bytes may follow the last entry.</summary>
    private bool _hasOlderBytes;

    private StoreRefusedException? _refusal;
    private volatile bool _inDoubt;
    private bool _rolling;
    private bool _isClosed;

    /// <param name="context">The store.</param>
    /// <param name="files">The log's files.</param>
    /// <param name="spares">Spare files in which the log may continue.</param>
    /// <param name="active">The last of the files, already checked.</param>
    /// <param name="scan">The result of checking the active file; null if the file is new.</param>
    public FileLogWriter(FileStoreContext context, FileLogFiles files, SpareLogFiles spares, OpenLogFile active, LogFileScan? scan)
    {
        _context = context;
        _files = files;
        _spares = spares;
        _active = active;
        _fileId = scan?.FileId ?? NewFileId();
        _hasOlderBytes = scan?.FileTail == FileTail.Older;
        _fileEnd = RandomAccess.GetLength(active.Handle);
        BlockedWorkers.ExpectOne();
    }

    /// <summary>
    /// Whether the log is in doubt, so that <see cref="Resolve"/> must run before the tail is read. Any thread may ask.
    /// </summary>
    public bool IsInDoubt => _inDoubt;

    /// <summary>The error of the latest write; null if it succeeded.</summary>
    public IOException? WriteError { get; private set; }

    public AppendOutcome Append(long number, ReadOnlySequence<byte> head, ReadOnlySequence<byte> payload)
    {
        lock (_gate)
        {
            ObjectDisposedException.ThrowIf(_isClosed, this);
            return AppendInGate(number, head, payload);
        }
    }

    private AppendOutcome AppendInGate(long number, ReadOnlySequence<byte> head, ReadOnlySequence<byte> payload)
    {
        if (number != _files.NextNumber)
        {
            return AppendOutcome.Conflict;
        }

        ResolveInGate();
        _context.Owner?.Check();
        var entryBytes = EntryFrame.Size + head.Length + payload.Length;
        if (_rolling || (_active.Index.Count > 0 && _active.Index.End + entryBytes > _context.RollBytes))
        {
            _context.Write(Roll);
        }

        var location = new EntryLocation(_active.Index.End, (int)head.Length, (int)payload.Length);
        var zeros = ZerosBehind(location);
        bool isWritten;
        try
        {
            isWritten = TryWrite(number, head, payload, location.Position, zeros);
        }
        catch (IOException error) when ((zeros > 0 || _context.Room is not null) && SystemErrors.IsFull(error))
        {
            // The disk may still have room for the entry without the zeros.
            zeros = 0;
            isWritten = payload.Length <= BlockBytes
                ? TryWriteWithReserve(number, head, payload, location.Position)
                : TryWrite(number, head, payload, location.Position, zeros);
        }

        if (!isWritten || !IsStillOwner())
        {
            return AppendOutcome.Unknown;
        }

        _active.Index.Add(location);
        _active.File.Count++;
        _fileEnd = Math.Max(_fileEnd, location.End + zeros);
        return AppendOutcome.Appended;
    }

    /// <summary>
    /// Seals the active file and continues in a new one. A broker that still has the old file open can then not
    /// overwrite new entries (<see cref="DirectoryOwner"/>).
    /// </summary>
    /// <remarks>
    /// The old file is truncated last. Until the next file exists, that broker may complete one more entry, and a newer
    /// broker may build on it.
    /// </remarks>
    public void LeaveFile()
    {
        lock (_gate)
        {
            var left = _context.OpenFiles.TryRent(_active.File)!;
            try
            {
                // Keep Roll and Close from truncating.
                _fileEnd = left.Index.End;
                _context.Write(Roll);
                _context.Disk.Truncate(left.Handle, left.Index.End);
                _context.Disk.SyncData(left.Handle);
            }
            catch (IOException error) when (SystemErrors.IsFull(error) && _active == left)
            {
                // The reserve is used up, so only truncating first can make room for the index.
                _fileEnd = RandomAccess.GetLength(left.Handle);
                Roll();
            }
            finally
            {
                _context.OpenFiles.Return(left);
            }
        }
    }

    /// <summary>
    /// Ensures that the active file has neither payloads nor older bytes, and returns the number of its first entry.
    /// The active file is never deleted, so a quiet log would otherwise keep its last records for ever.
    /// </summary>
    public long Seal()
    {
        lock (_gate)
        {
            ObjectDisposedException.ThrowIf(_isClosed, this);
            ResolveInGate();
            var index = _active.Index;
            if (_rolling || Enumerable.Range(0, index.Count).Any(entry => index[entry].PayloadLength > 0))
            {
                _context.Write(Roll);
            }

            if (_hasOlderBytes)
            {
                _context.Owner?.Check();
                CutAtEnd();
                _context.Disk.SyncData(_active.Handle);
            }

            return _active.File.FirstNumber;
        }
    }

    /// <summary>Resolves the doubt that a failed write has left, if any.</summary>
    /// <returns>Always true.</returns>
    /// <exception cref="IOException">The doubt cannot be resolved now.</exception>
    /// <exception cref="StoreRefusedException">The failed write has damaged acknowledged entries.</exception>
    public bool Resolve()
    {
        lock (_gate)
        {
            return ResolveInGate();
        }
    }

    /// <summary>Closes the log's files. Must be called only once.</summary>
    public void Close()
    {
        lock (_gate)
        {
            _isClosed = true;
            TryCutAtEnd();
            _files.Close();
        }

        BlockedWorkers.ExpectNone();
    }

    /// <summary>Cuts the file at the end of its last entry, so that the next start has less to check.</summary>
    private void TryCutAtEnd()
    {
        if (_inDoubt || _context.Options.IsReadOnly)
        {
            return;
        }

        try
        {
            // Check the owner first: the bytes behind the end may be another broker's entries by now.
            _context.Owner?.Check();
            CutAtEnd();
        }
        catch (Exception error) when (error is IOException or StoreRefusedException)
        {
            // The next start can use the file as it is.
        }
    }

    /// <summary>Cuts off all bytes behind the last entry.</summary>
    private void CutAtEnd()
    {
        if (_fileEnd != _active.Index.End)
        {
            Cut(_active.Index.End);
        }
    }

    private void Cut(long end)
    {
        _context.Disk.Truncate(_active.Handle, end);
        _fileEnd = end;
        _hasOlderBytes = false;
    }

    private bool ResolveInGate()
    {
        if (_refusal is not null)
        {
            throw _refusal;
        }

        if (_inDoubt)
        {
            CutBack();
            _inDoubt = false;
            _context.Notice(
                $"Log {_files.Name}: recovered from a failed write to {_active.File.Path}; the file was truncated to "
                + $"the end of entry {_files.NextNumber - 1} and verified.");
        }

        return true;
    }

    /// <summary>Returns how many zeros to write behind an entry.</summary>
    /// <remarks>
    /// An entry that fits into the existing zeros needs none, and a large entry gets none. Over older bytes, zeros fill
    /// the entry's last disk block, because the kernel would otherwise have to read that block.
    /// </remarks>
    private long ZerosBehind(EntryLocation entry)
    {
        if (entry.End <= _fileEnd)
        {
            return _hasOlderBytes ? Math.Min((entry.End + BlockBytes - 1) / BlockBytes * BlockBytes, _fileEnd) - entry.End : 0;
        }

        if (entry.End - entry.Position > LargestEntryWithZeros)
        {
            return 0;
        }

        var ahead = entry.End + Math.Clamp(entry.End, LeastZerosAhead, MostZerosAhead);
        return Math.Max(0, Math.Min(ahead / BlockBytes * BlockBytes, _context.RollBytes) - entry.End);
    }

    private bool TryWrite(long number, ReadOnlySequence<byte> head, ReadOnlySequence<byte> payload, long position, long zeros)
    {
        EntryFrame.Write(_frame, number, _fileId, head, payload);
        try
        {
            _buffers.Add(_frame);
            AddBuffers(head);
            position = WritePieces(payload, position, EntryFrame.Size + head.Length);
            for (; zeros > 0; zeros -= Zeros.Length)
            {
                _buffers.Add(Zeros[..(int)Math.Min(zeros, Zeros.Length)]);
            }

            _context.Disk.Write(_active.Handle, _buffers, position);
            _context.Disk.SyncData(_active.Handle);
            WriteError = null;
            return true;
        }
        catch (IOException error)
        {
            _inDoubt = true;
            WriteError = error;
            if (SystemErrors.IsFull(error))
            {
                _context.TellFull();
                if (TryCutBack())
                {
                    // The cut is durable, so the entry certainly does not exist, and the caller may know that.
                    _inDoubt = false;
                    throw;
                }
            }

            _context.Notice($"Log {_files.Name}: writing entry {number} to {_active.File.Path} failed: {error.Message}");
            return false;
        }
        finally
        {
            _buffers.Clear();
        }
    }

    /// <summary>Writes an entry that has no records to speak of: at most the markers of transactions.</summary>
    private bool TryWriteWithReserve(
        long number, ReadOnlySequence<byte> head, ReadOnlySequence<byte> payload, long position)
    {
        var isWritten = false;
        _context.Write(() => isWritten = TryWrite(number, head, payload, position, zeros: 0));
        return isWritten;
    }

    /// <summary>
    /// Writes all but the last piece of an entry, so that the disk works while the kernel copies the next one. Leaves
    /// the last piece in the buffers, and returns its position.
    /// </summary>
    private long WritePieces(ReadOnlySequence<byte> payload, long position, long bufferedBytes)
    {
        var pieceBytes = _context.Disk.PieceBytes;
        while (payload.Length > pieceBytes)
        {
            // Aligned pieces share no page, which the disk would get twice.
            var piece = payload.Slice(0, pieceBytes - ((position + bufferedBytes) % pieceBytes));
            var length = bufferedBytes + piece.Length;
            AddBuffers(piece);
            _context.Disk.Write(_active.Handle, _buffers, position);
            DiskCalls.StartWriteback(_active.Handle, position, length);
            _buffers.Clear();
            (payload, position, bufferedBytes) = (payload.Slice(piece.End), position + length, 0);
        }

        AddBuffers(payload);
        return position;
    }

    private void AddBuffers(ReadOnlySequence<byte> data)
    {
        foreach (var part in data)
        {
            _buffers.Add(part);
        }
    }

    private bool TryCutBack()
    {
        try
        {
            CutBack();
            return true;
        }
        catch (Exception error) when (error is IOException or StoreRefusedException)
        {
            // The log stays in doubt, and the next caller tries again.
            return false;
        }
    }

    private void CutBack()
    {
        _context.Owner?.Check();
        var index = _active.Index;
        var end = index.End;
        Cut(end);

        // The failed write shared its first block with the end of the last entry, so the disk's copy of that block is
        // uncertain.
        var blockStart = end / BlockBytes * BlockBytes;
        var block = new byte[end - blockStart];
        if (!DurableFile.Fill(_active.Handle, block, blockStart))
        {
            throw Refuse(blockStart);
        }

        _context.Disk.Write(_active.Handle, [block], blockStart);
        _context.Disk.SyncData(_active.Handle);
        DiskCalls.DropCache(_active.Handle);
        for (var i = index.Count - 1; i >= 0 && index[i].End > blockStart; i--)
        {
            if (!IsWhole(_active.Handle, index[i]))
            {
                throw Refuse(index[i].Position);
            }
        }
    }

    /// <summary>Whether the broker may acknowledge the entry that it has just made durable.</summary>
    /// <remarks>
    /// If another broker has taken over the directory, it may or may not have read the entry. The outcome is then
    /// unknown, and this log refuses all further requests.
    /// </remarks>
    private bool IsStillOwner()
    {
        try
        {
            _context.Owner?.Check();
            return true;
        }
        catch (StoreRefusedException refusal)
        {
            _inDoubt = true;
            _refusal = refusal;
            return false;
        }
        catch (IOException error)
        {
            _inDoubt = true;
            _context.Notice(
                $"Log {_files.Name}: cannot verify that this broker still owns the directory: {error.Message}");
            return false;
        }
    }

    private StoreRefusedException Refuse(long position)
    {
        _refusal = FileErrors.Damaged(_active.File.Path, position, "a failed write corrupted earlier entries");
        return _refusal;
    }

    private static bool IsWhole(SafeFileHandle handle, EntryLocation location)
    {
        var bytes = new byte[location.End - location.Position];
        return DurableFile.Fill(handle, bytes, location.Position)
            && EntryFrame.TryRead(bytes, out var frame)
            && frame.HeadLength == location.HeadLength
            && frame.PayloadLength == location.PayloadLength
            && Crc32C.Append(EntryFrame.BeginHeadCrc(bytes), bytes.AsSpan(EntryFrame.Size, frame.HeadLength)) == frame.HeadCrc
            && Crc32C.Append(0, bytes.AsSpan(EntryFrame.Size + frame.HeadLength)) == frame.PayloadCrc;
    }

    /// <summary>Continues the log in a new file. After a failure, the next append must try this again.</summary>
    /// <remarks>
    /// The new file may exist by then, named after the next entry. The old file must therefore not get that entry,
    /// however small it is.
    /// </remarks>
    private void Roll()
    {
        _context.Owner?.Check();

        // Always sync: an earlier attempt may have cut the file without making the cut durable.
        CutAtEnd();
        _context.Disk.SyncData(_active.Handle);
        SealedIndex.Save(_context, _active.File, _active.Index);
        var isFirstTry = !_rolling;
        _rolling = true;
        var file = new LogFile(_files.Directory, _files.NextNumber);
        var spareId = _spares.TryGive(file);
        var next = Create(_context, file, isSpare: spareId is not null, mustBeNew: isFirstTry);
        var length = RandomAccess.GetLength(next.Handle);
        _context.OpenFiles.AddActive(next);
        _files.Add(next.File);
        _context.OpenFiles.Seal(_active);
        _active = next;
        _rolling = false;
        _fileId = spareId ?? NewFileId();
        _fileEnd = length;
        _hasOlderBytes = spareId is not null;
    }

    /// <summary>
    /// Creates a log file without entries, or opens one that exists already, and makes its name durable.
    /// </summary>
    /// <param name="context">The store.</param>
    /// <param name="file">The file.</param>
    /// <param name="isSpare">
    /// Whether the file is a spare one that has got its new name. Its beginning is already durable, and older bytes
    /// follow.
    /// </param>
    /// <param name="mustBeNew">On a shared file system, whether to fail instead of replacing an existing file.</param>
    public static OpenLogFile Create(FileStoreContext context, LogFile file, bool isSpare = false, bool mustBeNew = false)
    {
        if (context.Owner is { IsShared: true } owner)
        {
            return CreateAsOwner(context, owner, file, overwrite: !mustBeNew);
        }

        var handle = OpenForWriting(file.Path);
        try
        {
            if (!isSpare)
            {
                if (RandomAccess.GetLength(handle) != 0)
                {
                    throw FileErrors.Damaged(file.Path, 0, "it appeared while the broker was running");
                }

                context.Disk.SyncData(handle);
            }

            DiskSync.SyncDirectory(Path.GetDirectoryName(file.Path)!);
            return new OpenLogFile(file, handle, new EntryIndex(isSpare ? EntryFrame.BeginningBytes : 0));
        }
        catch
        {
            handle.Dispose();
            throw;
        }
    }

    /// <summary>Creates a log file by a rename, which a paused broker cannot complete after a takeover.</summary>
    private static OpenLogFile CreateAsOwner(
        FileStoreContext context, DirectoryOwner owner, LogFile file, bool overwrite)
    {
        DurableFile.Replace(
            context.TemporaryDirectory,
            file.Path,
            ReadOnlyMemory<byte>.Empty,
            ReadOnlySequence<byte>.Empty,
            (temporary, path) => context.RenameAsOwner(temporary, path, overwrite));
        var handle = OpenForWriting(file.Path, FileMode.Open);
        try
        {
            // A newer broker may have replaced the file before it was opened.
            owner.Check();
            return new OpenLogFile(file, handle, new EntryIndex());
        }
        catch
        {
            handle.Dispose();
            throw;
        }
    }

    /// <summary>Opens a log file for reading and appending, and creates it if necessary.</summary>
    public static SafeFileHandle OpenForWriting(string path, FileMode mode = FileMode.OpenOrCreate) =>
        PrivateFiles.Open(path, mode, FileAccess.ReadWrite, SharedFiles.WithAll);

    internal static ulong NewFileId()
    {
        Span<byte> bytes = stackalloc byte[sizeof(ulong)];
        RandomNumberGenerator.Fill(bytes);
        return BitConverter.ToUInt64(bytes);
    }
}
