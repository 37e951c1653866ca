using System.Collections.Concurrent;

namespace Tansu.Adapters.Stores;

/// <summary>Reads the entries of one log.</summary>
internal sealed class S3Entries(S3Client client, S3Keys keys, string logName)
{
    /// <summary>
    /// The most bytes that the first GET of an entry reads: most heads, and small entries completely.
    /// </summary>
    private const int FirstBytes = 64 * 1024;

    /// <summary>
    /// The most frames to remember for each log, at some 80 bytes each. A forgotten one costs another request.
    /// </summary>
    private const int MaxLayouts = 8_192;

    /// <summary>Records that end within this many bytes of an entry are read together with its frame.</summary>
    private const int MaxStartBytes = 512 * 1024;

    private const int MaxListed = 1000;

    /// <summary>Reads of this many entries are polls, which never wait for another log's backlog.</summary>
    private const int MaxPollCount = 4;

    /// <summary>
    /// The first time, a missing entry counts as the end only if at least this many numbers behind it are free too.
    /// </summary>
    private const int FreeBehindEnd = 8;

    /// <summary>A listing only saves requests, so a start does not wait long for it.</summary>
    private static readonly TimeSpan ListTimeout = TimeSpan.FromSeconds(1);

    private readonly ConcurrentDictionary<long, S3Frame> _layouts = new();
    private readonly ConcurrentDictionary<long, Lazy<Task<(S3Frame Frame, byte[] Bytes)?>>> _starts = new();

    /// <summary>
    /// Entries that the last read found behind one that the store failed to give. The next read requests only the
    /// others.
    /// </summary>
    private Kept? _kept;
    private volatile bool _hasSeenEnd;

    /// <summary>A number from which a listing has found no entries, so that no gap can begin there or later.</summary>
    private long _listedEnd = long.MaxValue;

    /// <summary>The current timestamp, for <see cref="IsRecent"/>.</summary>
    public long Now => client.Clock.GetTimestamp();

    /// <summary>Whether the last read failed, but found entries behind the failure.</summary>
    public bool HasKeptEntries => Volatile.Read(ref _kept) is { Reads.Count: > 0 };

    /// <summary>Whether a read is too recent for a rollback of the bucket to have removed its entries.</summary>
    public bool IsRecent(long readAt) => client.Clock.GetElapsedTime(readAt) < S3Continuity.Interruption;

    /// <summary>Remembers where an entry's payload begins, so that reading it takes one request.</summary>
    public void Remember(in S3Frame frame)
    {
        if (_layouts.Count >= MaxLayouts)
        {
            _layouts.Clear();
        }

        _layouts[frame.Number] = frame;
    }

    /// <summary>Reads the head of an entry. Returns null if there is no such entry.</summary>
    public async Task<EntryHead?> ReadHeadAsync(long number, CancellationToken cancellationToken)
    {
        if (await ReadStartAsync(number, FirstBytes, cancellationToken).ConfigureAwait(false) is not var (frame, bytes))
        {
            return null;
        }

        var headEnd = S3Frame.Size + frame.HeadLength;
        if (bytes.Length < headEnd)
        {
            var rest = await client
                .GetAsync(keys.Entry(number), bytes.Length, headEnd - bytes.Length, cancellationToken)
                .ConfigureAwait(false);
            if (rest is null)
            {
                return null;
            }

            bytes = [.. bytes, .. rest.Bytes];
        }

        // Copy only the head: the caller may keep it, and would keep a large payload in memory with it.
        return S3Frame.IsWhole(bytes, frame)
            ? new EntryHead(number, bytes.AsSpan(S3Frame.Size, frame.HeadLength).ToArray(), frame.PayloadLength)
            : throw Damaged(number, "its checksum does not match");
    }

    /// <summary>
    /// Counts up to a thousand entries from a number on, with one listing. Returns null if that fails or shows a gap.
    /// </summary>
    public async Task<int?> TryCountAsync(long first, CancellationToken cancellationToken)
    {
        using var late = new CancellationTokenSource(ListTimeout, client.Options.TimeProvider);
        using var either = CancellationTokenSource.CreateLinkedTokenSource(late.Token, cancellationToken);
        try
        {
            var page = await client
                .ListPageAsync(keys.Entries, keys.Entry(first - 1), MaxListed, continuation: null, either.Token)
                .ConfigureAwait(false);
            var next = first;
            foreach (var found in page.Objects)
            {
                if (S3Keys.NumberOf(found.Key) != next++)
                {
                    return null;
                }
            }

            if (page.Continuation is null)
            {
                Volatile.Write(ref _listedEnd, next);
            }

            // A versioned bucket can return an empty page before further keys.
            return next > first || page.Continuation is null ? (int)(next - first) : null;
        }
        catch (Exception failure) when (failure is StoreUnavailableException
            || (failure is OperationCanceledException && !cancellationToken.IsCancellationRequested))
        {
            return null;
        }
    }

    /// <summary>
    /// Reads the heads of consecutive entries at the same time, up to the first one that does not exist or that the
    /// store fails to give. A backlog is read within <see cref="S3Client.BacklogReads"/>.
    /// </summary>
    /// <exception cref="EntryMissingException">
    /// A missing entry has others behind it: it was trimmed, or lost (for example in an incomplete copy of a bucket).
    /// Creating it again would mix two histories.
    /// </exception>
    /// <exception cref="StoreUnavailableException">The store failed to give the first entry.</exception>
    public async Task<EntryHeads> ReadHeadsAsync(
        long first, int count, bool isBacklog, CancellationToken cancellationToken)
    {
        var kept = Interlocked.Exchange(ref _kept, null) is { } last && IsRecent(last.ReadAt) ? last : null;
        var oldestReadAt = kept?.ReadAt ?? Now;
        var reads = new Task<EntryHead?>[count];
        for (var i = 0; i < count; i++)
        {
            reads[i] = kept?.Reads.GetValueOrDefault(first + i) ?? ReadAsync(first + i);
        }

        Task<EntryHead?> ReadAsync(long number) => isBacklog && count > MaxPollCount
            ? client.BacklogReads.RunAsync(
                $"Reading {keys.Entry(number)}", 0, () => ReadHeadAsync(number, cancellationToken), cancellationToken)
            : ReadHeadAsync(number, cancellationToken);

        await ((Task)Task.WhenAll(reads)).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        var heads = new List<EntryHead>(count);
        try
        {
            for (var i = 0; i < count; i++)
            {
                var head = await reads[i].ConfigureAwait(false);
                if (head is null && !reads.Skip(i + 1).Any(IsFound))
                {
                    // Wait for the other reads: as long as one is unanswered, another entry may follow.
                    await Task.WhenAll(reads[(i + 1)..]).ConfigureAwait(false);
                    if (_hasSeenEnd || first + i >= Volatile.Read(ref _listedEnd) || !await ExistsAnyAsync(
                        first + count, FreeBehindEnd - (count - i - 1), cancellationToken).ConfigureAwait(false))
                    {
                        _hasSeenEnd = true;
                        return new EntryHeads(heads, isEnd: true);
                    }
                }

                // Look for a missing entry again: it may have been created after the first look, but before the entries
                // behind it.
                heads.Add(head
                    ?? await ReadHeadAsync(first + i, cancellationToken).ConfigureAwait(false)
                    ?? throw new EntryMissingException(logName, first + i));
            }

            return new EntryHeads(heads, isEnd: false);
        }
        catch (StoreUnavailableException)
        {
            var left = Enumerable.Range(heads.Count, count - heads.Count).Where(i => IsFound(reads[i]));
            Volatile.Write(ref _kept, new(oldestReadAt, left.ToDictionary(i => first + i, i => reads[i])));
            if (heads.Count == 0)
            {
                throw;
            }

            return new EntryHeads(heads, isEnd: false) { IsCutShort = true };
        }
    }

    public async Task<bool> ExistsAsync(long number, CancellationToken cancellationToken) =>
        await client.LengthAsync(keys.Entry(number), cancellationToken).ConfigureAwait(false) >= 0;

    public async Task ReadPayloadAsync(long number, int position, Memory<byte> destination, CancellationToken cancellationToken)
    {
        if (number < 1)
        {
            throw new EntryMissingException(logName, number);
        }

        if (!_layouts.TryGetValue(number, out var frame))
        {
            var end = (long)FirstBytes + position + destination.Length;
            var reading = SharedStartAsync(number, end is > FirstBytes and <= MaxStartBytes ? (int)end : FirstBytes);
            if (await reading.WaitAsync(cancellationToken).ConfigureAwait(false) is not var (read, bytes))
            {
                throw new EntryMissingException(logName, number);
            }

            frame = read;
            CheckRange(frame, position, destination.Length);
            var start = S3Frame.Size + frame.HeadLength + position;
            if (start + destination.Length <= bytes.Length)
            {
                bytes.AsMemory(start, destination.Length).CopyTo(destination);
                return;
            }
        }

        CheckRange(frame, position, destination.Length);
        if (destination.IsEmpty)
        {
            return;
        }

        var at = (long)S3Frame.Size + frame.HeadLength + position;
        var filled = await client.ReadAsync(keys.Entry(number), at, destination, cancellationToken).ConfigureAwait(false);
        if (filled < 0)
        {
            throw new EntryMissingException(logName, number);
        }

        if (filled < destination.Length)
        {
            throw Damaged(number, "it is truncated");
        }
    }

    private async Task<bool> ExistsAnyAsync(long first, int count, CancellationToken cancellationToken)
    {
        var reads = Enumerable.Range(0, Math.Max(0, count)).Select(
            index => ReadStartAsync(first + index, FirstBytes, cancellationToken));
        return Array.Exists(await Task.WhenAll(reads).ConfigureAwait(false), static start => start is not null);
    }

    private static bool IsFound(Task<EntryHead?> read) => read is { IsCompletedSuccessfully: true, Result: not null };

    private static void CheckRange(in S3Frame frame, int position, int length)
    {
        ArgumentOutOfRangeException.ThrowIfNegative(position);
        ArgumentOutOfRangeException.ThrowIfGreaterThan(position, frame.PayloadLength - length);
    }

    /// <summary>
    /// Reads the start of an entry once for all concurrent callers. An entry has some records of many partitions, so
    /// many readers may need it at the same time.
    /// </summary>
    private Task<(S3Frame Frame, byte[] Bytes)?> SharedStartAsync(long number, int bytes) =>
        _starts.GetOrAdd(number, _ => new(() => ReadOnceAsync(number, bytes))).Value;

    private async Task<(S3Frame Frame, byte[] Bytes)?> ReadOnceAsync(long number, int bytes)
    {
        try
        {
            return await client
                .GatedAsync(keys.Entry(number), bytes, () => ReadStartAsync(number, bytes, default), default)
                .ConfigureAwait(false);
        }
        finally
        {
            _starts.TryRemove(number, out _);
        }
    }

    /// <summary>Reads the frame and the first bytes of an entry. Returns null if there is no such entry.</summary>
    private async Task<(S3Frame Frame, byte[] Bytes)?> ReadStartAsync(
        long number, int bytes, CancellationToken cancellationToken)
    {
        var start = await client.GetAsync(keys.Entry(number), bytes, cancellationToken).ConfigureAwait(false);
        if (start is null)
        {
            return null;
        }

        if (!S3Frame.TryRead(start.Bytes, out var frame) || frame.Kind != S3Kind.Entry || frame.Number != number)
        {
            throw Damaged(number, "its header does not match this entry");
        }

        if (frame.Version != S3Frame.CurrentVersion)
        {
            throw new StoreRefusedException($"{keys.Entry(number)} has format {frame.Version}: a newer Tansu wrote it; start that version.");
        }

        if (frame.ObjectBytes != start.Length)
        {
            throw Damaged(number, $"it has {start.Length} bytes instead of {frame.ObjectBytes}");
        }

        Remember(frame);
        return (frame, start.Bytes);
    }

    private StoreRefusedException Damaged(long number, string finding) =>
        new(
            $"{keys.Entry(number)} in {client.Settings.Holder} is corrupt: {finding}. Restore the object from a backup "
            + "or an earlier object version.")
        {
            IsDamage = true,
        };

    private sealed record Kept(long ReadAt, Dictionary<long, Task<EntryHead?>> Reads);
}
