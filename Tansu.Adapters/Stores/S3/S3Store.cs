using System.Buffers;
using Tansu.Domain.Writers;

namespace Tansu.Adapters.Stores;

/// <summary>
/// Stores a cluster in a bucket (<c>s3://bucket/prefix</c>) or in a container of Azure
/// (<c>azure://account/container/prefix</c>), for any number of brokers.
/// </summary>
/// <remarks>
/// The bucket may be at AWS or at any server that supports conditional writes. <c>docs/internals/store-s3.md</c>
/// describes keys and formats.
/// </remarks>
public sealed class S3Store : IStore, IScratchLogs, IResettableStore
{
    private const int MaxClusterBytes = 1024 * 1024;
    private const int MaxClusterAttempts = 8;
    private const int KeysPerPage = 1000;

    /// <summary>
    /// Names of the objects with which <see cref="IScratchLogs.ReplacesOnlyWhatWasReadAsync"/> tests conditional
    /// writes.
    /// </summary>
    private const string Changed = "changed";
    private const string Stale = "stale";

    private readonly S3Client _client;
    private readonly Lock _gate = new();
    private readonly Dictionary<string, S3EventLog> _logs = new(StringComparer.Ordinal);
    private readonly string _clusterKey;
    private volatile byte[]? _cluster;

    /// <summary>
    /// Whether a check failed because the server refused a second write of an object within a second.
    /// </summary>
    private volatile bool _hasLimitedWrites;
    private bool _disposed;

    private S3Store(S3Client client)
    {
        _client = client;
        _clusterKey = client.Settings.Prefix + "cluster";
        Blobs = new S3Blobs(client, "blobs/");
        Marks = new S3Blobs(client, "");
    }

    /// <inheritdoc/>
    public string Description => $"{_client.Settings.Name} at {_client.Settings.Where}";

    /// <inheritdoc/>
    public StoreLimits Limits { get; } = new(8 * 1024 * 1024, TimeSpan.FromMilliseconds(30))
    {
        DataObjectBytes = 8 * 1024 * 1024,
        ReadAheadBytes = 4 * 1024 * 1024,
        SnapshotMinEntryBytes = 4 * 1024,
        NeedsVerification = true,
    };

    /// <inheritdoc/>
    public Speed Speed => _client.Speed;

    /// <inheritdoc/>
    public IBlobStore Blobs { get; }

    /// <inheritdoc/>
    public IEnumerable<BucketPolicies> Buckets => [_client.Policies];

    /// <inheritdoc/>
    public IBlobStore? Marks { get; }

    /// <summary>Counts the requests that this store has sent.</summary>
    public S3Requests Requests => _client.Requests;

    /// <summary>
    /// Connects to a bucket and reads the cluster object, which shows whether the bucket can be used.
    /// </summary>
    /// <param name="bucketAndPrefix">
    /// The URL's part after <c>s3://</c>. All other settings come from the environment (<c>AWS_…</c>).
    /// </param>
    /// <param name="options">The store's options.</param>
    /// <param name="cancellationToken">Abandons the opening.</param>
    /// <exception cref="StoreRefusedException">
    /// URL, environment, credentials, bucket or region are wrong. The message says which.
    /// </exception>
    /// <exception cref="StoreUnavailableException">The endpoint does not answer now.</exception>
    public static Task<S3Store> OpenAsync(string bucketAndPrefix, StoreOptions options, CancellationToken cancellationToken) =>
        OpenAsync(bucketAndPrefix, options, Environment.GetEnvironmentVariable, wrap: null, cancellationToken);

    /// <summary>
    /// Connects to a container of Azure Blob Storage and reads the cluster object, which shows whether the container
    /// can be used.
    /// </summary>
    /// <param name="place">
    /// The URL's part after <c>azure://</c>: account, container, prefix. All other settings come from the environment
    /// (<c>AZURE_…</c>).
    /// </param>
    /// <param name="options">The store's options.</param>
    /// <param name="cancellationToken">Abandons the opening.</param>
    /// <exception cref="StoreRefusedException">
    /// URL, environment, credentials or container are wrong. The message says which.
    /// </exception>
    /// <exception cref="StoreUnavailableException">The endpoint does not answer now.</exception>
    public static Task<S3Store> OpenAzureAsync(string place, StoreOptions options, CancellationToken cancellationToken)
    {
        return OpenAsync(AzureSettings.Parse(place, Environment.GetEnvironmentVariable), options, wrap: null, cancellationToken);
    }

    internal static Task<S3Store> OpenAsync(
        string bucketAndPrefix,
        StoreOptions options,
        Func<string, string?> environment,
        Func<HttpMessageHandler, HttpMessageHandler>? wrap,
        CancellationToken cancellationToken)
    {
        return OpenAsync(S3Settings.Parse(bucketAndPrefix, environment), options, wrap, cancellationToken);
    }

    internal static async Task<S3Store> OpenAsync(
        ObjectPlace place,
        StoreOptions options,
        Func<HttpMessageHandler, HttpMessageHandler>? wrap,
        CancellationToken cancellationToken)
    {
        var client = new S3Client(place, options, wrap);
        var store = new S3Store(client);
        try
        {
            store._cluster = await store.ReadFirstAsync(cancellationToken).ConfigureAwait(false);
            if (place.IgnoredLocation is { } ignored)
            {
                // A data store, or a standby that is being rebuilt, can have objects but no cluster object.
                var scratch = place.Prefix + StoreVerifier.ScratchPrefix;
                var hasData = store._cluster is not null
                    || !await client.HasOnlyAsync(place.Prefix, scratch, cancellationToken).ConfigureAwait(false);
                ignored.Check($"{place.Name} at {client.Settings.Where}", hasData, options);
            }

            return store;
        }
        catch (Exception error)
        {
            await store.DisposeAsync().ConfigureAwait(false);
            if (error is StoreException failure && place.IgnoredLocation is { } ignored)
            {
                throw StoreEnvironment.Annotate(failure, ignored.Explanation);
            }

            throw;
        }
    }

    /// <inheritdoc/>
    public ValueTask<IEventLog> OpenLogAsync(string name, CancellationToken cancellationToken)
    {
        cancellationToken.ThrowIfCancellationRequested();
        return new ValueTask<IEventLog>(OpenLog(name));
    }

    /// <inheritdoc/>
    public async ValueTask<ReadOnlyMemory<byte>> GetOrCreateClusterAsync(
        ReadOnlyMemory<byte> proposed,
        CancellationToken cancellationToken)
    {
        ArgumentOutOfRangeException.ThrowIfZero(proposed.Length, nameof(proposed));
        cancellationToken.ThrowIfCancellationRequested();
        if (_cluster is { } known)
        {
            return known;
        }

        var noticing = NoticeRustTansuAsync(cancellationToken);
        await RequireNoExpiryAsync(cancellationToken).ConfigureAwait(false);
        var content = S3Frame.Make(S3Kind.Cluster, 0, new ReadOnlySequence<byte>(proposed), ReadOnlySequence<byte>.Empty);
        for (var attempt = 0; attempt < MaxClusterAttempts; attempt++)
        {
            var put = await _client.CreateAsync(_clusterKey, content, cancellationToken).ConfigureAwait(false);
            await noticing.ConfigureAwait(false);
            cancellationToken.ThrowIfCancellationRequested();
            if (put.Fault is S3Fault.Denied or S3Fault.NotImplemented && !put.IsDone)
            {
                throw S3Errors.AtOpen(_client.Settings, put.Error!);
            }

            // After a failure, read the object: an earlier try may have created it, and all brokers must see the same
            // object.
            var stored = put.IsDone ? proposed.ToArray() : await ReadClusterAsync(cancellationToken).ConfigureAwait(false);
            if (stored is not null)
            {
                _cluster = stored;
                return stored;
            }

            await _client.JitterAsync(attempt, cancellationToken).ConfigureAwait(false);
        }

        throw new StoreUnavailableException(
            $"Writing {_clusterKey} failed at {_client.Settings.Where}: the write was not confirmed.");
    }

    /// <inheritdoc/>
    public async ValueTask<byte[]?> FindClusterAsync(CancellationToken cancellationToken) =>
        _cluster ?? await ReadClusterAsync(cancellationToken).ConfigureAwait(false);

    /// <inheritdoc/>
    public async ValueTask<bool> ProveEmptyAsync(IEnumerable<string> logNames, CancellationToken cancellationToken)
    {
        // A starting broker checks the store's conditional writes at the same time.
        var (prefix, scratch) = (_client.Settings.Prefix, _client.Settings.Prefix + StoreVerifier.ScratchPrefix);
        try
        {
            if (_cluster is not null
                || !await _client.HasOnlyAsync(prefix, scratch, cancellationToken).ConfigureAwait(false))
            {
                return false;
            }
        }
        catch (StoreUnavailableException)
        {
            // The caller's search meets the same failure, and reports it.
            return false;
        }

        foreach (var name in logNames)
        {
            OpenLog(name).NoteEmpty();
        }

        return true;
    }

    /// <inheritdoc/>
    public async ValueTask DisposeAsync()
    {
        S3EventLog[] logs;
        lock (_gate)
        {
            _disposed = true;
            logs = [.. _logs.Values];
            _logs.Clear();
        }

        await Task.WhenAll(logs.Select(static log => log.DisposeAsync().AsTask())).ConfigureAwait(false);
        await _client.DisposeAsync().ConfigureAwait(false);
    }

    /// <inheritdoc/>
    public IAsyncEnumerable<long> ListEntriesAsync(string logName, long first, CancellationToken cancellationToken)
    {
        var keys = new S3Keys(_client.Settings.Prefix, logName);
        return _client.ListAsync(keys.Entries, keys.Entry(first - 1), KeysPerPage, cancellationToken)
            .Select(static found => S3Keys.NumberOf(found.Key));
    }

    async Task IResettableStore.ResetAsync(
        IReadOnlyList<string> logNames, Func<Task> confirmAsync, CancellationToken cancellationToken)
    {
        var prefix = _client.Settings.Prefix;
        foreach (var keys in logNames.Select(name => new S3Keys(prefix, name)))
        {
            foreach (var folder in (string[])[keys.Snapshots, keys.Entries])
            {
                await foreach (var page in _client.ListAsync(folder, null, KeysPerPage, cancellationToken)
                    .Select(static found => found.Key).Where(static key => S3Keys.NumberOf(key) > 0).Chunk(KeysPerPage))
                {
                    await DeleteAsync(page);
                }
            }

            await DeleteAsync([keys.Hint]);
        }

        await DeleteAsync([.. StoreMarks.NamesOf(logNames).Select(name => prefix + name), _clusterKey]);

        async Task DeleteAsync(string[] doomed)
        {
            await confirmAsync();
            await _client.DeleteAsync(doomed, cancellationToken);
        }
    }

    bool IScratchLogs.LimitsWritesOfAnObject => LimitsWritesOfAnObject;

    bool IScratchLogs.HasCluster => _cluster is not null;

    private bool LimitsWritesOfAnObject => _hasLimitedWrites || _client.Settings.LimitsWritesOfAnObject;

    void IScratchLogs.ThrowIfKnownToBeUnsafe()
    {
        // moto checks a condition and writes without a lock, which gave one race in about fifty a second winner.
        if (_client.Software == "moto")
        {
            throw new StoreRefusedException(
                $"{Description} is served by moto, which does not honour If-None-Match for concurrent writes. Brokers "
                + "would overwrite each other and lose records. For tests, use memory://, a directory or MinIO.");
        }
    }

    // Other racks may be zones of one region, for which any location type is safe.
    Task<string?> IScratchLogs.FindUnsafeLocationAsync(string rack, bool mustKnow, CancellationToken token) =>
        rack == _client.Settings.Variables.FlyRegion
            ? _client.FindUnsafeLocationAsync(mustKnow, token)
            : Task.FromResult<string?>(null);

    IEventLog IScratchLogs.OpenScratch(string name)
    {
        var log = OpenLog(name);
        log.AssumeNew();
        return log;
    }

    async Task<bool> IScratchLogs.ListsEntryAsync(string name, long number, CancellationToken cancellationToken)
    {
        var keys = new S3Keys(_client.Settings.Prefix, name);
        return await _client.ListAsync(keys.Entries, keys.Entry(number - 1), pageKeys: 1000, cancellationToken)
            .AnyAsync(found => found.Key == keys.Entry(number), cancellationToken).ConfigureAwait(false);
    }

    async Task IScratchLogs.DropAsync(
        string name, long entries, int snapshots, int attempts, CancellationToken cancellationToken)
    {
        var keys = new S3Keys(_client.Settings.Prefix, name);
        var deletedKeys = new List<string> { keys.Hint };
        for (var number = 1L; number <= entries; number++)
        {
            deletedKeys.Add(keys.Entry(number));
        }

        for (var number = 1L; number <= snapshots; number++)
        {
            deletedKeys.Add(keys.Snapshot(number));
        }

        for (var attempt = 1; attempt <= attempts; attempt++)
        {
            deletedKeys.Add(keys.Scratch(Changed, attempt));
            deletedKeys.Add(keys.Scratch(Stale, attempt));
        }

        await _client.DeleteAsync(deletedKeys, cancellationToken).ConfigureAwait(false);
        await _client.DeleteDirectoriesAsync(keys.Log, cancellationToken).ConfigureAwait(false);
    }

    async Task<bool> IScratchLogs.ReplacesOnlyWhatWasReadAsync(string name, int attempt, CancellationToken cancellationToken)
    {
        var keys = new S3Keys(_client.Settings.Prefix, name);
        var (changed, stale) = (keys.Scratch(Changed, attempt), keys.Scratch(Stale, attempt));
        var eTags = await Task.WhenAll(
            _client.PutAsync(changed, new ReadOnlySequence<byte>("first"u8.ToArray()), cancellationToken),
            _client.PutAsync(stale, new ReadOnlySequence<byte>("second"u8.ToArray()), cancellationToken)).ConfigureAwait(false);
        if (LimitsWritesOfAnObject)
        {
            await Task.Delay(S3KeyWrites.Pause, cancellationToken).ConfigureAwait(false);
        }

        // The ETag is right for the first object and wrong for the second. The first write also finds the form of
        // If-Match that the server accepts, which the second must use to prove anything.
        return await TryReplaceAsync(changed).ConfigureAwait(false)
            && !await TryReplaceAsync(stale).ConfigureAwait(false);

        async Task<bool> TryReplaceAsync(string key)
        {
            var put = await _client.ReplaceAsync(key, eTags[0], "third"u8.ToArray(), cancellationToken)
                .ConfigureAwait(false);
            cancellationToken.ThrowIfCancellationRequested();
            _hasLimitedWrites |= put.Fault == S3Fault.TooMany;
            var isRejected = put.Fault is S3Fault.ConditionFailed or S3Fault.NotImplemented
                || (key == stale && put.Fault == S3Fault.AskAgain);
            return put.IsDone || isRejected
                ? put.IsDone
                : throw S3Errors.Unavailable($"Writing {key}", _client.Settings, put.Error!);
        }
    }

    private S3EventLog OpenLog(string name)
    {
        StoreNames.CheckLog(name);
        if (name == "blobs")
        {
            throw new ArgumentException(
                "The name 'blobs' is reserved for objects and cannot be used for a log.", nameof(name));
        }

        lock (_gate)
        {
            ObjectDisposedException.ThrowIf(_disposed, this);
            if (!_logs.TryGetValue(name, out var log) || log.IsDisposed)
            {
                log = new S3EventLog(_client, name);
                _logs[name] = log;
            }

            return log;
        }
    }

    /// <summary>
    /// Reads the cluster object with the store's first request, which shows whether the bucket can be used.
    /// </summary>
    private async Task<byte[]?> ReadFirstAsync(CancellationToken cancellationToken)
    {
        try
        {
            var found = await _client.GetOrThrowAsync(_clusterKey, 0, MaxClusterBytes, cancellationToken).ConfigureAwait(false);
            return Decode(found);
        }
        catch (Exception error) when (error is not StoreRefusedException && !cancellationToken.IsCancellationRequested)
        {
            return S3Errors.Classify(error) == S3Fault.NoKey ? null : throw S3Errors.AtOpen(_client.Settings, error);
        }
    }

    /// <summary>
    /// The cluster object cannot serve as the probe: once it exists, the next start would find a cluster that must keep
    /// running.
    /// </summary>
    private async Task RequireNoExpiryAsync(CancellationToken cancellationToken)
    {
        try
        {
            var key = $"{_client.Settings.Prefix}{StoreVerifier.ScratchPrefix}expiry";
            await _client.ProbeAsync(key, cancellationToken).ConfigureAwait(false);
        }
        catch (StoreUnavailableException denied) when (denied.IsDenial)
        {
            throw S3Errors.AtOpen(_client.Settings, denied.InnerException!);
        }

        _client.Policies.RequireNoExpiry();
    }

    /// <summary>
    /// Tells an operator who comes from the Rust Tansu (now Nisshi) why the cluster is empty although the bucket has
    /// data.
    /// </summary>
    /// <remarks>The Rust Tansu keeps its data under <c>clusters/</c>, in formats of its own.</remarks>
    private async Task NoticeRustTansuAsync(CancellationToken cancellationToken)
    {
        try
        {
            await foreach (var _ in _client.ListAsync("clusters/", null, pageKeys: 1, cancellationToken).ConfigureAwait(false))
            {
                _client.Notice(
                    $"The {_client.Settings.Holder} contains data from the Rust Tansu (Nisshi) under clusters/. This "
                    + "broker cannot read it, and creates an empty cluster alongside it. See docs/guides/storage-s3.md "
                    + "to migrate topics.");
                break;
            }
        }
        catch (StoreUnavailableException)
        {
            // A start must not fail for want of a notice.
        }
    }

    private async Task<byte[]?> ReadClusterAsync(CancellationToken cancellationToken) =>
        Decode(await _client.GetAsync(_clusterKey, MaxClusterBytes, cancellationToken).ConfigureAwait(false));

    private byte[]? Decode(S3Content? found)
    {
        if (found is null)
        {
            return null;
        }

        if (S3Frame.NewerVersion(found.Bytes, S3Kind.Cluster) is { } newer)
        {
            throw new StoreRefusedException($"{_clusterKey} has format {newer}: a newer Tansu wrote it; start that version.");
        }

        return S3Frame.Open(found.Bytes, S3Kind.Cluster, 0)?.ToArray()
            ?? throw new StoreRefusedException(
                $"{_clusterKey} in {_client.Settings.Holder} is corrupt or was not written by Tansu; choose another "
                + "prefix, or restore the object.");
    }
}
