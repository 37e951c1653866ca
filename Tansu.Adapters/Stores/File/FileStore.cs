using System.Buffers;
using Tansu.Codec.Platform;

namespace Tansu.Adapters.Stores;

/// <summary>
/// Stores a cluster in a local directory (<c>file:///var/lib/tansu</c>, <c>file://./tansu-data</c>). A lock file admits
/// one broker process.
/// </summary>
/// <remarks><c>docs/internals/store-file.md</c> describes the format.</remarks>
public sealed class FileStore : IStore, IResettableStore
{
    private const string ClusterFile = "cluster";

    private readonly FileStoreContext _context;
    private readonly DirectoryLock? _lock;
    private readonly Lock _clusterGate = new();
    private readonly Lock _logsGate = new();
    private readonly Dictionary<string, Task<FileEventLog>> _logs = new(StringComparer.Ordinal);
    private bool _disposed;

    private FileStore(FileStoreContext context, DirectoryLock? directoryLock)
    {
        _context = context;
        _lock = directoryLock;
        context.Owner = directoryLock?.Owner;
        Lost = context.Owner?.Lost ?? new TaskCompletionSource().Task;
        Blobs = new FileBlobs(context, context.ObjectDirectory);
        Marks = new FileBlobs(context, context.Directory) { HasMarks = true };
        Limits = Limits with
        {
            InlinePayloadBytes = (int)Math.Min(Limits.InlinePayloadBytes, Room?.FileBytes ?? int.MaxValue),
        };
    }

    /// <inheritdoc/>
    public string Description => $"file {_context.Directory}";

    /// <inheritdoc/>
    public StoreLimits Limits { get; } = new(8 * 1024 * 1024, TimeSpan.Zero)
    {
        IsShared = false,

        // A start checks the whole newest file anyway, and the syncs of a snapshot slow down the commits beside it.
        SnapshotEveryEntries = 4096,
    };

    /// <inheritdoc/>
    public IBlobStore Blobs { get; }

    /// <inheritdoc/>
    public IBlobStore? Marks { get; }

    /// <summary>The room on the disk; null without <see cref="StoreOptions.KeepsRoom"/>, or if unknown.</summary>
    public DiskRoom? Room => _context.Room;

    /// <summary>
    /// Fails with <see cref="StoreRefusedException"/> when another broker has taken over the directory despite the
    /// lock.
    /// </summary>
    public Task Lost { get; }

    /// <summary>Opens a directory, creates it if necessary, and locks it until the store is disposed.</summary>
    /// <param name="directory">An absolute path, or one relative to the working directory.</param>
    /// <param name="options">The store's options.</param>
    /// <param name="cancellationToken">Abandons the opening.</param>
    /// <exception cref="StoreRefusedException">
    /// Another broker uses the directory, or this one cannot write to it.
    /// </exception>
    public static Task<FileStore> OpenAsync(string directory, StoreOptions options, CancellationToken cancellationToken) =>
        OpenAsync(directory, options, new Disk(), cancellationToken);

    internal static async Task<FileStore> OpenAsync(
        string directory,
        StoreOptions options,
        Disk disk,
        CancellationToken cancellationToken)
    {
        ArgumentException.ThrowIfNullOrEmpty(directory);
        var context = new FileStoreContext(Path.TrimEndingDirectorySeparator(Path.GetFullPath(directory)), options, disk);
        try
        {
            return await context.SharedIo
                .RunAsync($"Opening {context.Directory}", () => Open(context), cancellationToken)
                .ConfigureAwait(false);
        }
        catch
        {
            await context.StopThreadsAsync().ConfigureAwait(false);
            throw;
        }
    }

    /// <inheritdoc/>
    public async ValueTask<IEventLog> OpenLogAsync(string name, CancellationToken cancellationToken)
    {
        StoreNames.CheckLog(name);
        Task<FileEventLog> opening;
        lock (_logsGate)
        {
            ObjectDisposedException.ThrowIf(_disposed, this);
            if (!_logs.TryGetValue(name, out opening!) || IsGone(opening))
            {
                // The caller's token must not cancel this: other callers may wait for the same log.
                opening = _context.SharedIo.RunAsync(
                    $"Opening log {name} in {_context.Directory}",
                    () => new FileLogOpener(_context, name).Open(),
                    CancellationToken.None);
                _logs[name] = opening;
            }
        }

        return await opening.WaitAsync(cancellationToken).ConfigureAwait(false);
    }

    /// <inheritdoc/>
    public ValueTask<ReadOnlyMemory<byte>> GetOrCreateClusterAsync(
        ReadOnlyMemory<byte> proposed,
        CancellationToken cancellationToken)
    {
        ArgumentOutOfRangeException.ThrowIfZero(proposed.Length, nameof(proposed));
        var path = Path.Combine(_context.Directory, ClusterFile);
        return new ValueTask<ReadOnlyMemory<byte>>(_context.SharedIo.RunAsync(
            $"Reading or creating {path}",
            () => GetOrCreateCluster(path, proposed),
            cancellationToken));
    }

    /// <inheritdoc/>
    public ValueTask<byte[]?> FindClusterAsync(CancellationToken cancellationToken)
    {
        var path = Path.Combine(_context.Directory, ClusterFile);
        return new(_context.SharedIo.RunAsync(
            $"Reading {path}", () => FileErrors.Exists(path) ? ReadCluster(path) : null, cancellationToken));
    }

    /// <inheritdoc/>
    public async ValueTask DisposeAsync()
    {
        Task<FileEventLog>[] logs;
        lock (_logsGate)
        {
            if (_disposed)
            {
                return;
            }

            _disposed = true;
            logs = [.. _logs.Values];
        }

        await _context.StopThreadsAsync().ConfigureAwait(false);
        foreach (var opening in logs)
        {
            // All openings have ended, together with the threads that ran them.
            if (opening.IsCompletedSuccessfully)
            {
                await (await opening.ConfigureAwait(false)).DisposeAsync().ConfigureAwait(false);
            }
        }

        if (_context.Owner is { MustFence: true } owner && logs.All(static opening => opening.IsCompletedSuccessfully))
        {
            await FenceUnusedLogsAsync(owner).ConfigureAwait(false);
        }

        _context.OpenFiles.DropSealed();
        _lock?.Dispose();
    }

    async Task IResettableStore.ResetAsync(
        IReadOnlyList<string> logNames, Func<Task> confirmAsync, CancellationToken cancellationToken)
    {
        await confirmAsync();
        Task<FileEventLog>[] logs;
        lock (_logsGate)
        {
            logs = [.. _logs.Values.Where(static opening => opening.IsCompletedSuccessfully)];
        }

        foreach (var log in await Task.WhenAll(logs))
        {
            await log.DisposeAsync();
        }

        await _context.SharedIo.RunAsync($"Deleting the logs in {_context.Directory}", Delete, cancellationToken);

        bool Delete()
        {
            var files = logNames.Select(PathOf).Where(Directory.Exists).SelectMany(Directory.GetFiles)
                .Concat(StoreMarks.NamesOf(logNames).Append(ClusterFile).Select(PathOf).Where(File.Exists));
            files.ToList().ForEach(SharedFiles.Delete);
            return true;
        }

        string PathOf(string name) => Path.Combine(_context.Directory, name);
    }

    private static FileStore Open(FileStoreContext context)
    {
        if (File.Exists(context.Directory))
        {
            throw new StoreRefusedException(
                $"{context.Directory} is a file; specify a directory, which is created if it does not exist.");
        }

        if (context.Options.IsReadOnly)
        {
            return context.Options.MayBeEmpty || FileErrors.Exists(Path.Combine(context.Directory, ClusterFile))
                ? new FileStore(context, context.Options.IsBesideBroker ? null : DirectoryLock.Take(context))
                : throw new StoreRefusedException($"{context.Directory} holds no cluster.")
                {
                    IsAbsent = !FileErrors.Exists(Path.Combine(context.Directory, StoreMarks.Prefix, ClusterFile)),
                };
        }

        DurableFile.CreateDirectory(context.Directory, isOwn: false);
        if (!File.Exists(Path.Combine(context.Directory, ClusterFile)))
        {
            DirectoryOwner.RequireOwnFile(context.Directory);
        }

        var directoryLock = DirectoryLock.Take(context);
        try
        {
            DurableFile.CreateDirectory(context.ObjectDirectory);
            DurableFile.CreateDirectory(context.TemporaryDirectory);
            DeleteLeftovers(context);
            return new FileStore(context, directoryLock);
        }
        catch
        {
            directoryLock.Dispose();
            throw;
        }
    }

    /// <summary>
    /// Deletes the files that a killed writer has left without their names. The folder may have a person's files too.
    /// Ours are named by a random UUID, and are younger than the lock file, which the first opening has made.
    /// </summary>
    /// <remarks>Also fences older brokers (<see cref="FileStoreContext.RenameAsOwner(string, string)"/>).</remarks>
    private static void DeleteLeftovers(FileStoreContext context)
    {
        var firstOpened = File.GetLastWriteTimeUtc(Path.Combine(context.Directory, "lock"));
        foreach (var file in new DirectoryInfo(context.TemporaryDirectory).EnumerateFiles())
        {
            if (Guid.TryParseExact(file.Name, "N", out var id) && id.Version == 4
                && file.LastWriteTimeUtc >= firstOpened)
            {
                SharedFiles.Delete(file.FullName);
            }
        }
    }

    /// <summary>Opens the logs that this broker has not used, since the start after a clean stop fences none.</summary>
    private async Task FenceUnusedLogsAsync(DirectoryOwner owner)
    {
        try
        {
            owner.Check();
            foreach (var directory in new DirectoryInfo(_context.Directory).GetDirectories())
            {
                // A mark distinguishes a log from a user's directory.
                if (!_logs.ContainsKey(directory.Name)
                    && File.Exists(Path.Combine(_context.Directory, StoreMarks.Prefix + directory.Name)))
                {
                    await new FileLogOpener(_context, directory.Name).Open().DisposeAsync().ConfigureAwait(false);
                }
            }

            owner.MustFence = false;
        }
        catch (Exception error) when (error is IOException or UnauthorizedAccessException or StoreRefusedException)
        {
            // The next broker fences the logs.
        }
    }

    /// <summary>Whether a log must be opened again, because it failed to open or has been disposed.</summary>
    private static bool IsGone(Task<FileEventLog> opening) =>
        opening.IsCompleted && (!opening.IsCompletedSuccessfully || opening.GetAwaiter().GetResult().IsClosed);

    private ReadOnlyMemory<byte> GetOrCreateCluster(string path, ReadOnlyMemory<byte> proposed)
    {
        // Reading and creating must be one step. The gate ensures that in this process, the directory's lock against
        // others.
        lock (_clusterGate)
        {
            if (!FileErrors.Exists(path))
            {
                ChecksummedFile.Write(
                    _context.TemporaryDirectory,
                    path,
                    FileKind.Cluster,
                    0,
                    0,
                    new ReadOnlySequence<byte>(proposed),
                    _context.RenameAsOwner);
            }

            return ReadCluster(path);
        }
    }

    private static byte[] ReadCluster(string path) =>
        ChecksummedFile.Read(path, FileKind.Cluster)?.Content
            ?? throw FileErrors.Damaged(path, 0, "its checksum does not match");
}
