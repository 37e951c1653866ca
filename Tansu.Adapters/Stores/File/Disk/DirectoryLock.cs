using Microsoft.Win32.SafeHandles;
using Tansu.Codec.Platform;

namespace Tansu.Adapters.Stores;

/// <summary>
/// Keeps a second broker out of a directory, by an exclusive lock on the file <c>lock</c>. The system releases the lock
/// whenever the process ends, even after a crash.
/// </summary>
/// <remarks>
/// The lock file stays. <see cref="DirectoryOwner"/> writes the holder into another file, and notices when two brokers
/// hold the lock.
/// </remarks>
internal sealed class DirectoryLock : IDisposable
{
    private readonly SafeFileHandle _handle;

    private DirectoryLock(SafeFileHandle handle, DirectoryOwner? owner)
    {
        _handle = handle;
        Owner = owner;
    }

    /// <summary>Checks that the directory is still this broker's. Null if the store is read-only.</summary>
    public DirectoryOwner? Owner { get; }

    /// <exception cref="StoreRefusedException">
    /// Another broker holds the lock, or the file system has no locks.
    /// </exception>
    public static DirectoryLock Take(FileStoreContext context)
    {
        var directory = context.Directory;
        SafeFileHandle handle;
        try
        {
            handle = context.Disk.OpenLocked(Path.Combine(directory, "lock"));
        }
        catch (IOException error) when (SystemErrors.IsHeld(error))
        {
            var advice = context.Options.IsReadOnly
                ? "a file store cannot be inspected while a broker is running on it: stop that broker first, or query "
                    + "it with tansu dump -b host:port"
                : "stop that broker, or give this one its own directory";
            throw new StoreRefusedException($"Directory {directory} is in use by {DirectoryOwner.Describe(directory)}; {advice}.", error);
        }

        try
        {
            // A read-only store must not take over: that would end a broker that runs there although the lock was
            // granted.
            DirectoryOwner? owner = null;
            if (!context.Options.IsReadOnly)
            {
                // The claim is the first write, and a broker must be able to start on a full disk.
                context.Room = context.Options.KeepsRoom ? DiskRoom.Of(new DiskVolume(context), context.Options) : null;
                var isLocal = context.Disk.IsLocal(handle, directory);
                context.Write(() => owner = DirectoryOwner.Claim(directory, isLocal, context.Options.TimeProvider));
            }

            return new DirectoryLock(handle, owner);
        }
        catch
        {
            handle.Dispose();
            throw;
        }
    }

    public void Dispose()
    {
        Owner?.Dispose();
        _handle.Dispose();
    }
}
