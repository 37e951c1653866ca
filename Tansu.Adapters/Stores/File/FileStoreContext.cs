using Tansu.Codec.Platform;

namespace Tansu.Adapters.Stores;

/// <summary>Objects and settings that the parts of one File store share.</summary>
/// <param name="Directory">Absolute path of the store's directory.</param>
/// <param name="Options">The store's options.</param>
/// <param name="Disk">Writes log files.</param>
internal sealed record FileStoreContext(string Directory, StoreOptions Options, Disk Disk)
{
    // Two threads suffice for a running broker. With four, slow reads of large snapshots can pass each other at a
    // start.
    private const int SharedThreads = 4;
    private const int ReaderThreads = 16;
    private const long FirstPieceBytes = 64 * 1024;

    /// <summary>Raised when room gets short, or a write fails because the disk is full.</summary>
    public event Action? Full;

    /// <summary>
    /// Checks that the directory is still this broker's. Set once the directory is locked; null if the store is
    /// read-only.
    /// </summary>
    public DirectoryOwner? Owner { get; set; }

    /// <summary>The room on the disk. Set once the directory is locked; null if the store keeps none.</summary>
    public DiskRoom? Room { get; set; }

    /// <summary>The size in bytes beyond which a log continues in a new file.</summary>
    public long RollBytes => Math.Min(Options.FileRollBytes, Room?.FileBytes ?? long.MaxValue);

    /// <summary>The open log files.</summary>
    public OpenFiles OpenFiles { get; } = new(Math.Max(1, Options.MaxOpenFiles));

    /// <summary>Threads that wait for the disk, except for appends to logs and reads of records.</summary>
    public IoThreads SharedIo { get; } = new("tansu file store", SharedThreads);

    /// <summary>
    /// Threads that wait for the disk when records are read. This many parallel reads keep the disk busy.
    /// </summary>
    public IoThreads Readers { get; } = new("tansu file reader", ReaderThreads);

    /// <summary>Frees the space of deleted files.</summary>
    public FreedSpace FreedSpace { get; } = new();

    /// <summary>Directory for files that do not have their final name yet.</summary>
    public string TemporaryDirectory { get; } = Path.Combine(Directory, "tmp");

    /// <summary>Directory of the store's objects.</summary>
    public string ObjectDirectory { get; } = Path.Combine(Directory, "objects");

    public async ValueTask StopThreadsAsync()
    {
        FreedSpace.Hurry();
        await Readers.DisposeAsync().ConfigureAwait(false);
        await SharedIo.DisposeAsync().ConfigureAwait(false);
        await FreedSpace.DisposeAsync().ConfigureAwait(false);
    }

    public void TellFull() => Full?.Invoke();

    /// <summary>
    /// Runs a write. If the disk has no room for it, raises <see cref="Full"/>, and tries again with ever larger pieces
    /// of the reserve.
    /// </summary>
    public void Write(Action writing, bool isObject = false)
    {
        for (var pieceBytes = FirstPieceBytes; ; pieceBytes *= 2)
        {
            try
            {
                writing();
                return;
            }
            catch (IOException error) when (SystemErrors.IsFull(error))
            {
                TellFull();
                if (Room?.TryUseReserve(pieceBytes, isObject) != true)
                {
                    throw;
                }
            }
        }
    }

    /// <summary>Gives a temporary file its final name, unless a newer broker has begun to read the directory.</summary>
    /// <remarks>
    /// A broker may pause after the check. A newer one deletes the temporary files before it reads anything, so the
    /// rename then fails.
    /// </remarks>
    /// <exception cref="StoreRefusedException">A newer broker has taken over.</exception>
    public void RenameAsOwner(string temporary, string path, bool overwrite)
    {
        Owner?.Check();
        try
        {
            Disk.Move(temporary, path, overwrite);
        }
        catch (IOException)
        {
            // Report the takeover instead of the missing file.
            Owner?.Check();
            throw;
        }
    }

    /// <inheritdoc cref="RenameAsOwner(string, string, bool)"/>
    public void RenameAsOwner(string temporary, string path) => RenameAsOwner(temporary, path, overwrite: true);

    public void Notice(string message) => Options.OnNotice?.Invoke(message);
}
