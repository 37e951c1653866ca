using Microsoft.Win32.SafeHandles;
using Tansu.Codec.Platform;

namespace Tansu.Adapters.Stores;

/// <summary>A deleted file that keeps its space until this object is disposed.</summary>
internal sealed class UnlinkedFile : IDisposable
{
    /// <summary>
    /// The number of bytes to free at once. Only whole pages, so that a concurrent reader finds the file's bytes or its
    /// end, but no zeros.
    /// </summary>
    private const int BytesAtOnce = 2 * 1024 * 1024;

    private static readonly TimeSpan Pause = TimeSpan.FromMilliseconds(1);

    private readonly SafeFileHandle? _handle;

    private UnlinkedFile(SafeFileHandle? handle) => _handle = handle;

    /// <summary>Deletes a file, or does nothing if it does not exist.</summary>
    /// <exception cref="IOException">The file cannot be deleted.</exception>
    public static UnlinkedFile Delete(string path)
    {
        var handle = DiskCalls.CanCountNames ? TryOpen(path) : null;
        try
        {
            SharedFiles.Delete(path);
        }
        catch (DirectoryNotFoundException)
        {
            // The file does not exist either.
        }
        catch
        {
            handle?.Dispose();
            throw;
        }

        return new UnlinkedFile(handle);
    }

    /// <summary>
    /// Frees the file's space little by little. After a cancellation, closing the file frees the rest at once.
    /// </summary>
    /// <remarks>
    /// A reader that has the file open finds it shorter and shorter. A file with another name, for example in a copy of
    /// the store, stays unchanged.
    /// </remarks>
    public void GiveBack(CancellationToken cancellationToken)
    {
        if (_handle is null || DiskCalls.CountNames(_handle) != 0)
        {
            return;
        }

        try
        {
            for (var length = RandomAccess.GetLength(_handle); length > BytesAtOnce && !cancellationToken.IsCancellationRequested;)
            {
                length = (length - 1) / BytesAtOnce * BytesAtOnce;
                RandomAccess.SetLength(_handle, length);
                cancellationToken.WaitHandle.WaitOne(Pause);
            }
        }
        catch (Exception error) when (error is IOException or UnauthorizedAccessException)
        {
            // Closing the file frees the space anyway.
        }
    }

    public void Dispose() => _handle?.Dispose();

    private static SafeFileHandle? TryOpen(string path)
    {
        try
        {
            return File.OpenHandle(path, FileMode.Open, FileAccess.Write, SharedFiles.WithAll);
        }
        catch (Exception error) when (error is IOException or UnauthorizedAccessException)
        {
            // The file does not exist, or can be deleted but not opened.
            return null;
        }
    }
}
