using Tansu.Codec.Platform;

namespace Tansu.Adapters.Stores;

/// <summary>Translates errors of the file system into the exceptions of <see cref="IStore"/>.</summary>
internal static class FileErrors
{
    /// <summary>
    /// Returns the exception of <see cref="IStore"/> for an error, or the error itself if there is none.
    /// </summary>
    /// <param name="what">The operation and the path.</param>
    /// <param name="error">The error from the file system.</param>
    public static Exception Translate(string what, Exception error) => error switch
    {
        FileNotFoundException or DirectoryNotFoundException => new StoreRefusedException(
            $"{what}: {error.Message} Restore the directory from a backup.",
            error),
        UnauthorizedAccessException => new StoreRefusedException(
            $"{what}: permission denied; grant the broker's user read and write access, or choose another directory.",
            error),
        IOException readOnly when SystemErrors.IsReadOnly(readOnly) => new StoreRefusedException(
            $"{what}: the file system is read-only; mount it read-write, or choose another directory.",
            error),
        IOException full when SystemErrors.IsFull(full) => new StoreUnavailableException(
            $"{what}: the disk is full; free up disk space.", error)
        { IsFull = true },
        IOException => new StoreUnavailableException($"{what}: {error.Message}", error) { IsDiskError = true },
        _ => error,
    };

    /// <summary>Whether a path exists. Unlike <see cref="File.Exists"/>, throws if that cannot be known.</summary>
    public static bool Exists(string path) => (int)new FileInfo(path).Attributes != -1;

    /// <summary>Creates the exception for acknowledged data that can no longer be read.</summary>
    public static StoreRefusedException Damaged(string path, long position, string finding) =>
        new($"{path} is corrupt at byte {position}: {finding}. Restore the log's directory from a backup.")
        {
            IsDamage = true,
        };
}
