using Microsoft.Win32.SafeHandles;
using Tansu.Codec.Platform;

namespace Tansu.Adapters.Stores;

/// <summary>
/// File operations for a store's lock file and its log writers. A separate class, so that tests can make each operation
/// fail.
/// </summary>
internal class Disk
{
    /// <summary>A larger payload goes to the disk in pieces of this size, in bytes.</summary>
    public virtual int PieceBytes => 512 * 1024;

    /// <summary>Opens a file, creates it if necessary, and locks it until it is closed.</summary>
    /// <exception cref="IOException">Another process has locked the file.</exception>
    /// <exception cref="StoreRefusedException">The file system has no locks.</exception>
    public virtual SafeFileHandle OpenLocked(string path)
    {
        var handle = PrivateFiles.Open(path, FileMode.OpenOrCreate, FileAccess.ReadWrite, DiskCalls.LockingShare);
        try
        {
            Lock(handle);
            return handle;
        }
        catch (IOException error) when (!SystemErrors.IsHeld(error))
        {
            handle.Dispose();
            throw new StoreRefusedException(
                $"{path} cannot be locked ({error.Message}): the file system does not support locking, so a second "
                + "broker could corrupt the directory. Use a local disk (in Docker a volume, not a bind mount), or a "
                + "PostgreSQL or S3 store.",
                error);
        }
        catch
        {
            handle.Dispose();
            throw;
        }
    }

    /// <summary>
    /// Whether only this system can write to the file's file system, so that all writers share its locks and memory.
    /// </summary>
    public virtual bool IsLocal(SafeFileHandle handle, string path) => DiskCalls.IsLocal(handle, path);

    /// <summary>Writes the buffers one after another, gathered into as few calls as the system allows.</summary>
    /// <exception cref="IOException">Some, all or none of the bytes may have been written.</exception>
    public virtual void Write(SafeFileHandle handle, IReadOnlyList<ReadOnlyMemory<byte>> buffers, long position) =>
        RandomAccess.Write(handle, buffers, position);

    /// <summary>Makes the written bytes durable.</summary>
    /// <exception cref="IOException">Bytes written since the last success may be lost, now or later.</exception>
    public virtual void SyncData(SafeFileHandle handle) => DiskSync.SyncData(handle);

    /// <summary>Locks a file against all other processes.</summary>
    /// <exception cref="IOException">Another process has locked the file, or the file system has no locks.</exception>
    protected virtual void Lock(SafeFileHandle handle) => DiskCalls.Lock(handle);

    /// <summary>Sets the file's length in bytes.</summary>
    public virtual void Truncate(SafeFileHandle handle, long length) => RandomAccess.SetLength(handle, length);

    /// <inheritdoc cref="SharedFiles.Move"/>
    public virtual void Move(string path, string newPath, bool overwrite) => SharedFiles.Move(path, newPath, overwrite);
}
