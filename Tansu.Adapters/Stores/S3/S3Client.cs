using System.Buffers;
using System.Runtime.CompilerServices;
using Tansu.Adapters.Memory;
using Tansu.Adapters.Threads;
using Tansu.Domain.Writers;

namespace Tansu.Adapters.Stores;

/// <summary>An object, or the beginning of it.</summary>
/// <param name="Bytes">The bytes that were read.</param>
/// <param name="Length">Length of the whole object in bytes.</param>
/// <param name="ETag">Names this version in a conditional write.</param>
/// <param name="LastModified">The time of the object's last write, by the store's clock.</param>
internal sealed record S3Content(byte[] Bytes, long Length, string ETag, DateTimeOffset LastModified);

/// <summary>The result of a PUT.</summary>
/// <param name="Error">The server's error; null after a success.</param>
/// <param name="Fault">The meaning of the error; undefined after a success.</param>
/// <param name="ETag">The ETag of the new version after a success.</param>
internal readonly record struct S3PutResult(Exception? Error, S3Fault Fault, string ETag)
{
    public bool IsDone => Error is null;

    /// <summary>Whether the key had an object, which another attempt of the same write may have created.</summary>
    public bool IsTaken => !IsDone
        && (Fault == S3Fault.ConditionFailed || Error is ObjectServerException { IsOwnConflict: true });
}

/// <summary>
/// Sends the store's requests to the server through <see cref="StoreTransport"/>, hedges late ones and retries failed
/// ones. Errors become the exceptions of <see cref="IStore"/>.
/// </summary>
internal sealed class S3Client : IAsyncDisposable
{
    /// <summary>S3 allows 1,000, but Cloudflare R2 is reported to fail deletions of over 700 keys.</summary>
    private const int KeysPerDeletion = 250;
    private const int KeysPerPage = 1000;

    /// <summary>The number of objects that are deleted at a time where each takes a request.</summary>
    private const int DeletionsAtOnce = 16;

    /// <summary>The number of connections that reads of records may take.</summary>
    private const int MaxReads = S3Http.MaxConnections / 4 * 3;

    /// <summary>The number of connections that all logs together may take while they catch up.</summary>
    private const int MaxBacklogReads = 24;

    /// <summary>The time that a listing gets after a timeout, if the server responds to other requests.</summary>
    private static readonly TimeSpan SlowListingTime = TimeSpan.FromMinutes(3);
    private static readonly TimeSpan ProbeTimeout = TimeSpan.FromSeconds(1);

    private readonly IObjectServer _server;
    private readonly S3Http _http;
    private readonly StoreOptions _options;
    private readonly StoreTransport _transport;
    private readonly S3Ranges _ranges;
    private readonly ReadGate _reads;
    private readonly StoreRetries _retries;
    private readonly Hedger? _hedger;
    private readonly TaskCompletionSource _idle = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private readonly CancellationTokenSource _closing = new();
    private int _requests = 1; // the client itself counts until it is disposed
    private volatile bool _disposed;

    public S3Client(ObjectPlace place, StoreOptions options, Func<HttpMessageHandler, HttpMessageHandler>? wrap)
    {
        _transport = new StoreTransport(options.RequestTimeout, options.TimeProvider);
        var connections = S3Http.Connections(options.RequestTimeout, place.Trust);
        connections.ConnectCallback = _transport.ConnectAsync;
        _http = new S3Http(wrap is null ? connections : wrap(connections))
        {
            OnNotice = options.OnNotice,
            Policies = new BucketPolicies(place.Name, options),
            Clock = options.Clock ?? new StoreClock(options.TimeProvider),
            RunSessionRequestAsync = attempt => RunAsync(new("?session"), attempt, _closing.Token),
        };
        _options = options;
        _ranges = new S3Ranges(this);
        _reads = new ReadGate(MaxReads, options.RequestTimeout, options.TimeProvider);
        BacklogReads = new ReadGate(MaxBacklogReads, options.RequestTimeout, options.TimeProvider);
        _retries = new StoreRetries(options, Random.Shared);
        _hedger = options.Hedges ? new Hedger(options.TimeProvider, Requests, _retries) : null;
        _server = place.Connect(_http);
    }

    public ObjectPlace Settings => _server.Place;

    public BucketPolicies Policies => _http.Policies!;

    public S3Requests Requests => _http.Requests;

    public Speed Speed => _transport.Speed;

    /// <summary>The store's clock, as of its latest response.</summary>
    public DateTimeOffset StoreTime => _http.StoreTime;

    public StoreClock Clock => _http.Clock;

    /// <inheritdoc cref="S3Http.UndatedResponses"/>
    public long UndatedResponses => _http.UndatedResponses;

    /// <inheritdoc cref="S3Http.Software"/>
    public string? Software => _http.Software;

    private bool IsTigris => Settings is S3Settings { Provider.IsTigris: true }
        || Software?.Contains("Tigris", StringComparison.OrdinalIgnoreCase) == true;

    public StoreOptions Options => _options;

    /// <summary>Limits the reads of logs that catch up, since a TLS handshake costs more than several reads.</summary>
    public ReadGate BacklogReads { get; }

    /// <inheritdoc cref="IObjectServer.SeeksInListings"/>
    public bool SeeksInListings => _server.SeeksInListings;

    public void Notice(string message) => _options.OnNotice?.Invoke(message);

    /// <summary>Waits for a short random time after an attempt, so that writers do not collide again.</summary>
    public Task JitterAsync(int attempt, CancellationToken cancellationToken) =>
        new Backoff(TimeSpan.FromMilliseconds(20), TimeSpan.FromMilliseconds(640), _options.TimeProvider, Random.Shared)
        {
            Attempts = attempt,
        }.WaitAsync(cancellationToken);

    /// <summary>
    /// Reads the first <paramref name="bytes"/> of an object, or all of it if it is shorter. Returns null if there is
    /// no object.
    /// </summary>
    public Task<S3Content?> GetAsync(string key, long bytes, CancellationToken cancellationToken) =>
        GetAsync(key, 0, bytes, cancellationToken);

    /// <summary>
    /// Reads a range of an object, or the part of it that exists. Returns null if there is no object.
    /// </summary>
    public async Task<S3Content?> GetAsync(string key, long position, long bytes, CancellationToken cancellationToken)
    {
        try
        {
            return await GetOrThrowAsync(key, position, bytes, cancellationToken).ConfigureAwait(false);
        }
        catch (Exception error) when (!IsCallers(error, cancellationToken))
        {
            return S3Errors.Classify(error) == S3Fault.NoKey ? null : throw S3Errors.Unavailable($"Reading {key}", Settings, error);
        }
    }

    /// <summary>Reads a range like GetAsync, but throws the server's own error.</summary>
    public async Task<S3Content?> GetOrThrowAsync(string key, long position, long bytes, CancellationToken token)
    {
        try
        {
            return await GetOnceAsync(key, position, bytes, token).ConfigureAwait(false);
        }
        catch (Exception error) when (position == 0 && S3Errors.Classify(error) == S3Fault.NoRange)
        {
            // An empty object has no first byte. The caller has to see that damage, and needs the ETag to mend it.
            return await GetOnceAsync(key, 0, long.MaxValue, token).ConfigureAwait(false);
        }
    }

    private Task<S3Content?> GetOnceAsync(string key, long position, long bytes, CancellationToken cancellationToken) =>
        RunAsync(new(key), async token =>
        {
            using var reply = await BeginGetAsync(key, position, bytes, token).ConfigureAwait(false);
            _transport.ExpectDownload(reply.ContentLength);
            var content = Heap.Allocate(checked((int)reply.ContentLength));
            await reply.Content.ReadExactlyAsync(content, token).ConfigureAwait(false);
            return (S3Content?)new S3Content(content, reply.Length, reply.ETag, reply.LastModified);
        }, cancellationToken);

    /// <summary>
    /// Fills as much of the destination as the object has. Concurrent reads of one object may share a request.
    /// </summary>
    /// <returns>The number of bytes; -1 if there is no object.</returns>
    public Task<int> ReadAsync(string key, long position, Memory<byte> destination, CancellationToken cancellationToken) =>
        _ranges.ReadAsync(key, position, destination, cancellationToken);

    /// <summary>Fills as much of the destinations as the object has, with one request.</summary>
    /// <param name="key">The object's key.</param>
    /// <param name="ranges">Ranges in ascending order, without overlaps.</param>
    /// <param name="cancellationToken">Abandons the read.</param>
    /// <returns>
    /// How many bytes the object has between the start of the first range and the end of the last; -1 if there is no
    /// object.
    /// </returns>
    public Task<int> ReadAsync(string key, IReadOnlyList<S3Range> ranges, CancellationToken cancellationToken)
    {
        var length = checked((int)(ranges[^1].End - ranges[0].Position));
        return GatedAsync(key, length, () => ReadNowAsync(key, ranges, length, cancellationToken), cancellationToken);
    }

    /// <summary>Reads records, as soon as <see cref="ReadGate"/> allows it.</summary>
    public Task<T> GatedAsync<T>(string key, int bytes, Func<Task<T>> read, CancellationToken cancellationToken) =>
        _reads.RunAsync($"Reading {key}", bytes, read, cancellationToken);

    /// <summary>Waits for the beginning of a reply. Twins race only so far, and so need no buffers.</summary>
    private Task<ObjectReply> BeginGetAsync(string key, long position, long bytes, CancellationToken token) =>
        _hedger is null
            ? _server.GetAsync(key, position, bytes, token)
            : _hedger.ReadAsync(
                bytes < long.MaxValue ? bytes : 0, own => _server.GetAsync(key, position, bytes, own), token);

    private async Task<int> ReadNowAsync(string key, IReadOnlyList<S3Range> ranges, int length, CancellationToken cancellationToken)
    {
        try
        {
            var start = ranges[0].Position;
            return await RunAsync(new(key, length), async token =>
            {
                using var reply = await BeginGetAsync(key, start, length, token).ConfigureAwait(false);
                var available = (int)Math.Min(reply.ContentLength, length);
                var read = 0;
                foreach (var range in ranges)
                {
                    var from = (int)Math.Min(range.Position - start, available);
                    await SkipAsync(reply.Content, from - read, token).ConfigureAwait(false);
                    var filled = range.Filled(available, start);
                    await reply.Content.ReadExactlyAsync(range.Destination[..filled], token).ConfigureAwait(false);
                    read = from + filled;
                }

                return available;
            }, cancellationToken).ConfigureAwait(false);
        }
        catch (Exception error) when (!IsCallers(error, cancellationToken))
        {
            return S3Errors.Classify(error) switch
            {
                S3Fault.NoKey => -1,
                S3Fault.NoRange => 0,
                _ => throw S3Errors.Unavailable($"Reading {key}", Settings, error),
            };
        }
    }

    /// <summary>Returns the length of an object in bytes; -1 if there is no object.</summary>
    public async Task<long> LengthAsync(string key, CancellationToken cancellationToken)
    {
        try
        {
            return await RunAsync(new(key), AskAsync, cancellationToken).ConfigureAwait(false);
        }
        catch (Exception error) when (!IsCallers(error, cancellationToken))
        {
            throw S3Errors.Unavailable($"Looking for {key}", Settings, error);
        }

        async Task<long> AskAsync(CancellationToken token)
        {
            try
            {
                return await _server.GetLengthAsync(key, token).ConfigureAwait(false);
            }
            catch (Exception error) when (S3Errors.IsNoKeyWithoutBody(error))
            {
                return -1;
            }
        }
    }

    /// <summary>Writes an object if its key has none yet.</summary>
    public Task<S3PutResult> CreateAsync(string key, byte[] content, CancellationToken cancellationToken) =>
        CreateAsync(key, new(content), mayHaveTwin: false, cancellationToken);

    /// <summary>Writes an object if its key has none yet. A twin may arrive after the call has ended.</summary>
    public Task<S3PutResult> CreateAsync(
        string key, ReadOnlySequence<byte> content, bool mayHaveTwin, CancellationToken token) =>
        PutAsync(key, new ObjectCondition(IsNew: true, null), content, mayHaveTwin, token);

    /// <summary>
    /// Replaces an object if it still is the version <paramref name="eTag"/>. With null, creates the object if there is
    /// none.
    /// </summary>
    public Task<S3PutResult> ReplaceAsync(string key, string? eTag, byte[] content, CancellationToken cancellationToken) =>
        eTag is null
            ? CreateAsync(key, content, cancellationToken)
            : PutAsync(key, new ObjectCondition(IsNew: false, eTag), new(content), mayHaveTwin: false, cancellationToken);

    /// <summary>Writes an object, whether it exists or not.</summary>
    /// <exception cref="StoreUnavailableException">The object may have been written or not.</exception>
    public Task<string> PutAsync(string key, ReadOnlySequence<byte> content, CancellationToken cancellationToken) =>
        PutAsync(key, content, mayHaveTwin: false, cancellationToken);

    /// <summary>Writes an object, whether it exists or not. A twin may arrive after the call has ended.</summary>
    /// <exception cref="StoreUnavailableException">The object may have been written or not.</exception>
    public async Task<string> PutAsync(
        string key, ReadOnlySequence<byte> content, bool mayHaveTwin, CancellationToken cancellationToken)
    {
        var put = await PutAsync(key, default, content, mayHaveTwin, cancellationToken).ConfigureAwait(false);
        cancellationToken.ThrowIfCancellationRequested();
        return put.IsDone ? put.ETag : throw S3Errors.Unavailable($"Writing {key}", Settings, put.Error!);
    }

    /// <summary>Deletes objects. Missing objects are not an error.</summary>
    public async Task DeleteAsync(IReadOnlyList<string> keys, CancellationToken cancellationToken)
    {
        for (var start = 0; start < keys.Count; start += KeysPerDeletion)
        {
            var batch = keys.Skip(start).Take(KeysPerDeletion).ToList();
            try
            {
                await DeleteBatchAsync(batch, cancellationToken).ConfigureAwait(false);
            }
            catch (Exception error) when (!IsCallers(error, cancellationToken))
            {
                throw S3Errors.Unavailable($"Deleting {batch[0]}", Settings, error);
            }
        }
    }

    /// <summary>Deletes an object without a retry, which could hit another writer's object of that key.</summary>
    public async Task DeleteOnceAsync(string key, CancellationToken cancellationToken)
    {
        try
        {
            await SendAsync(new(key), token => DeleteOneAsync(key, token), cancellationToken).ConfigureAwait(false);
        }
        catch (Exception error) when (!IsCallers(error, cancellationToken))
        {
            throw S3Errors.Unavailable($"Deleting {key}", Settings, error);
        }
    }

    /// <inheritdoc cref="IObjectServer.DeleteDirectoriesAsync"/>
    public async Task DeleteDirectoriesAsync(string prefix, CancellationToken cancellationToken)
    {
        try
        {
            await RunAsync(new(prefix), token => _server.DeleteDirectoriesAsync(prefix, token), cancellationToken)
                .ConfigureAwait(false);
        }
        catch (Exception error) when (!IsCallers(error, cancellationToken))
        {
            throw S3Errors.Unavailable($"Deleting {prefix}", Settings, error);
        }
    }

    /// <summary>Writes and deletes a scratch object, whose response shows <see cref="Policies"/> any rule.</summary>
    public async Task ProbeAsync(string key, CancellationToken cancellationToken)
    {
        await PutAsync(key, new ReadOnlySequence<byte>("probe"u8.ToArray()), cancellationToken).ConfigureAwait(false);
        await DeleteAsync([key], cancellationToken).Settled();
    }

    /// <inheritdoc cref="IScratchLogs.FindUnsafeLocationAsync"/>
    public async Task<string?> FindUnsafeLocationAsync(bool mustKnow, CancellationToken cancellationToken)
    {
        try
        {
            return await RunAsync(new(Settings.Prefix), _server.FindUnsafeLocationAsync, cancellationToken)
                .ConfigureAwait(false);
        }
        catch (Exception error) when (!cancellationToken.IsCancellationRequested)
        {
            var reason = S3Errors.OneLine(error.Message);
            var isFinal = error is InvalidDataException
                || S3Errors.Classify(error) is S3Fault.Denied or S3Fault.NotImplemented or S3Fault.NoKey;
            if (mustKnow && !isFinal)
            {
                throw S3Errors.Unavailable("Reading the bucket's location type for a new region", Settings, error);
            }

            if (mustKnow && IsTigris)
            {
                throw new StoreRefusedException(
                    $"Tigris did not report the location type of {Settings.Holder} ({reason}), so a second region "
                    + "could lose records. If `tigris buckets get` shows Single-region or Multi-region, set "
                    + "BROKER_RACK to another name than the region's, which skips this check.", error);
            }

            // Other servers reject the request.
            Notice(
                $"Skipping the check of the bucket's location type ({reason}). If this is a "
                + "Global or Dual-region bucket of Tigris, run brokers in one region only (docs/guides/fly.md)");
            return null;
        }
    }

    /// <summary>Lists objects in the ordinal order of their keys, page by page.</summary>
    /// <param name="prefix">The beginning of the keys.</param>
    /// <param name="startAfter">Only later keys than this one are listed; null for all.</param>
    /// <param name="pageKeys">The most keys in a page, at most 1000.</param>
    /// <param name="cancellationToken">Stops the listing.</param>
    public IAsyncEnumerable<ListedObject> ListAsync(string prefix, string? startAfter, int pageKeys, CancellationToken cancellationToken) =>
        _server.ListsInOrder
            ? ListPagesAsync(prefix, startAfter, pageKeys, cancellationToken)
            : SortAsync(prefix, startAfter, cancellationToken);

    /// <summary>Whether one short page has all keys under a prefix, and each begins with the allowed text.</summary>
    public async Task<bool> HasOnlyAsync(string prefix, string allowed, CancellationToken cancellationToken)
    {
        var page = await ListPageAsync(prefix, null, pageKeys: 32, null, cancellationToken).ConfigureAwait(false);
        return page.Continuation is null
            && page.Objects.All(found => found.Key.StartsWith(allowed, StringComparison.Ordinal));
    }

    private async IAsyncEnumerable<ListedObject> ListPagesAsync(
        string prefix,
        string? startAfter,
        int pageKeys,
        [EnumeratorCancellation] CancellationToken cancellationToken)
    {
        string? continuation = null;
        do
        {
            var page = await ListPageAsync(prefix, startAfter, pageKeys, continuation, cancellationToken).ConfigureAwait(false);
            foreach (var found in page.Objects)
            {
                yield return found;
            }

            continuation = page.Continuation;
        }
        while (continuation is not null);
    }

    /// <summary>Lists the whole folder and sorts it, for servers that list in no order.</summary>
    private async IAsyncEnumerable<ListedObject> SortAsync(
        string prefix,
        string? startAfter,
        [EnumeratorCancellation] CancellationToken cancellationToken)
    {
        var folder = prefix[..(prefix.LastIndexOf('/') + 1)];
        var listed = new List<ListedObject>();
        await foreach (var found in ListPagesAsync(folder, null, KeysPerPage, cancellationToken).ConfigureAwait(false))
        {
            if (found.Key.StartsWith(prefix, StringComparison.Ordinal) && string.CompareOrdinal(found.Key, startAfter) > 0)
            {
                listed.Add(found);
            }
        }

        listed.Sort(static (one, other) => string.CompareOrdinal(one.Key, other.Key));
        foreach (var found in listed)
        {
            yield return found;
        }
    }

    /// <summary>Refuses new requests and waits for those under way.</summary>
    public async ValueTask DisposeAsync()
    {
        if (!_disposed)
        {
            _disposed = true;
            End();
            await _closing.CancelAsync().ConfigureAwait(false);
            await _idle.Task.ConfigureAwait(false);
            _closing.Dispose();
            _server.Dispose();
            _http.Dispose();
        }
    }

    private static async Task SkipAsync(Stream stream, int bytes, CancellationToken cancellationToken)
    {
        if (bytes > 0)
        {
            var rented = ArrayPool<byte>.Shared.Rent(bytes);
            await stream.ReadExactlyAsync(rented.AsMemory(0, bytes), cancellationToken).ConfigureAwait(false);
            ArrayPool<byte>.Shared.Return(rented);
        }
    }

    /// <summary>
    /// Whether an error reaches the caller unchanged: an exception of <see cref="IStore"/>, a cancellation, or a use
    /// after disposal.
    /// </summary>
    private bool IsCallers(Exception error, CancellationToken cancellationToken) =>
        (error is OperationCanceledException && cancellationToken.IsCancellationRequested)
        || error is StoreUnavailableException or StoreRefusedException
        || (error is ObjectDisposedException && _disposed);

    private async Task<S3PutResult> PutAsync(
        string key, ObjectCondition condition, ReadOnlySequence<byte> content, bool mayHaveTwin, CancellationToken token)
    {
        async Task<string> PutOnceAsync(CancellationToken own)
        {
            await using var stream = new SequenceStream(content);
            return await _server.PutAsync(key, condition, stream, own).ConfigureAwait(false);
        }

        var hedger = mayHaveTwin && !Settings.LimitsWritesOfAnObject ? _hedger : null;
        var request = new TransferRequest(key, content.Length, IsUpload: true, IsCommit: condition != default);
        Task<string> AttemptAsync() => SendAsync(
            request, own => hedger?.WriteAsync(content.Length, PutOnceAsync, own) ?? PutOnceAsync(own), token);

        var write = new S3Write(condition, Settings.LimitsWritesOfAnObject);
        try
        {
            var eTag = await _retries.RunAsync(AttemptAsync, write.Judge, token).ConfigureAwait(false);
            return new S3PutResult(null, default, eTag);
        }
        catch (Exception error) when (error is not ObjectDisposedException || !_disposed)
        {
            return write.ResultOf(error);
        }
    }

    private async Task DeleteBatchAsync(List<string> keys, CancellationToken cancellationToken)
    {
        for (var round = 0; keys.Count > 1; round++)
        {
            if (round > 0)
            {
                await JitterAsync(round - 1, cancellationToken).ConfigureAwait(false);
            }

            var deleting = RunAsync(new(keys[0]), token => TryDeleteManyAsync(keys, token), cancellationToken);
            if (await deleting.ConfigureAwait(false) is not { } left)
            {
                break;
            }

            keys = left;
        }

        var sideBySide = new ParallelOptions { MaxDegreeOfParallelism = DeletionsAtOnce, CancellationToken = cancellationToken };
        await Parallel.ForEachAsync(keys, sideBySide, async (key, stop) =>
            await RunAsync(new(key), token => DeleteOneAsync(key, token), stop).ConfigureAwait(false))
            .ConfigureAwait(false);
    }

    /// <summary>Returns the keys to send again; null if the server cannot delete many objects at once.</summary>
    /// <remarks>A request that deletes some keys is progress, and so takes nothing from the retry budget.</remarks>
    private async Task<List<string>?> TryDeleteManyAsync(List<string> keys, CancellationToken token)
    {
        try
        {
            return await _server.TryDeleteManyAsync(keys, token).ConfigureAwait(false) ? [] : null;
        }
        catch (Exception error) when (
            S3Errors.FindKeysToResend(error) is { } left && left.Count < keys.Count && left.TrueForAll(keys.Contains))
        {
            return left;
        }
    }

    private async Task<bool> DeleteOneAsync(string key, CancellationToken cancellationToken)
    {
        await _server.DeleteAsync(key, cancellationToken).ConfigureAwait(false);
        return true;
    }

    /// <summary>Lists one page, in the server's order.</summary>
    public async Task<ObjectPage> ListPageAsync(
        string prefix,
        string? startAfter,
        int pageKeys,
        string? continuation,
        CancellationToken cancellationToken)
    {
        try
        {
            var listing = ListAsync(TimeSpan.Zero);
            await listing.Settled();

            // A healthy bucket with versioning may take minutes to pass its delete markers.
            var isSlow = listing.IsCanceled && await IsRespondingAsync(cancellationToken).ConfigureAwait(false);
            return await (isSlow ? ListAsync(SlowListingTime) : listing).ConfigureAwait(false);
        }
        catch (Exception error) when (!IsCallers(error, cancellationToken))
        {
            throw S3Errors.Unavailable($"Listing {prefix}", Settings, error);
        }

        Task<ObjectPage> ListAsync(TimeSpan serverTime) => RunAsync(
            new(prefix) { ServerTime = serverTime },
            token => _server.ListAsync(prefix, startAfter, pageKeys, continuation, token),
            cancellationToken);
    }

    /// <summary>Whether the server responds promptly to a cheap request.</summary>
    private async Task<bool> IsRespondingAsync(CancellationToken cancellationToken)
    {
        using var late = new CancellationTokenSource(ProbeTimeout, _options.TimeProvider);
        using var either = CancellationTokenSource.CreateLinkedTokenSource(late.Token, cancellationToken);
        var probing = LengthAsync(Settings.Prefix + "cluster", either.Token);
        await probing.Settled();
        return probing.IsCompletedSuccessfully;
    }

    /// <summary>
    /// Sends a request that is safe to repeat, and whose outcome no longer matters after a cancellation. However it
    /// fails then, the caller gets an <see cref="OperationCanceledException"/>.
    /// </summary>
    private async Task<T> RunAsync<T>(
        TransferRequest request, Func<CancellationToken, Task<T>> send, CancellationToken cancellationToken)
    {
        try
        {
            return await _retries
                .RunAsync(() => SendAsync(request, send, cancellationToken), S3Errors.Judge, cancellationToken)
                .ConfigureAwait(false);
        }
        catch (Exception error) when (cancellationToken.IsCancellationRequested && error is not OperationCanceledException)
        {
            throw new OperationCanceledException(error.Message, error, cancellationToken);
        }
    }

    private async Task<T> SendAsync<T>(
        TransferRequest request, Func<CancellationToken, Task<T>> send, CancellationToken cancellationToken)
    {
        Begin();
        try
        {
            while (true)
            {
                cancellationToken.ThrowIfCancellationRequested();
                try
                {
                    return await _transport.SendAsync(request, send, cancellationToken).ConfigureAwait(false);
                }
                catch (Exception error) when (S3Errors.Find<ConnectionRetiredException>(error) is not null)
                {
                    // No byte was sent, and the pool has dropped that connection.
                }
            }
        }
        finally
        {
            End();
        }
    }

    private void Begin()
    {
        Interlocked.Increment(ref _requests);
        if (_disposed)
        {
            End();
            ObjectDisposedException.ThrowIf(true, typeof(S3Store));
        }
    }

    private void End()
    {
        if (Interlocked.Decrement(ref _requests) == 0)
        {
            _idle.TrySetResult();
        }
    }
}
