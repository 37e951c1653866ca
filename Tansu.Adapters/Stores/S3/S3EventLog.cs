using System.Buffers;
using Tansu.Adapters.Threads;

namespace Tansu.Adapters.Stores;

/// <summary>
/// A log in a bucket. <c>docs/internals/store-s3.md</c> describes keys and formats, and why several brokers can use
/// them safely.
/// </summary>
internal sealed class S3EventLog : IEventLog
{
    private const int MaxConditionalTries = 6;

    private readonly S3Client _client;
    private readonly S3Keys _keys;
    private readonly S3Protection _protection;
    private readonly S3Hints _hints;
    private readonly S3Entries _entries;
    private readonly S3Snapshots _snapshots;
    private readonly S3Trimmer _trimmer;
    private readonly S3ReadAhead _readAhead;
    private readonly S3Continuity _continuity;
    private readonly Lock _gate = new();
    private readonly CancellationTokenSource _disposal = new();
    private Task<S3Hint>? _renewal;
    private Task? _withdrawal;
    private long _tail;
    private bool _isKnownToBeNew;

    /// <summary>A scratch log gets no twins: checks count its outcomes, and delete it without a grace period.</summary>
    private bool _isScratch;

    public S3EventLog(S3Client client, string name)
    {
        _client = client;
        Name = name;
        _keys = new S3Keys(client.Settings.Prefix, name);
        _protection = new S3Protection(client);
        _hints = new S3Hints(client, _keys, name, _protection);
        _entries = new S3Entries(client, _keys, name);
        _continuity = new S3Continuity(client, _keys, _entries, _hints, name);
        _snapshots = new S3Snapshots(client, _keys, _hints, _continuity, name);
        _trimmer = new S3Trimmer(client, _keys, _hints, _continuity, _disposal.Token);
        _readAhead = new S3ReadAhead(_entries);
    }

    public string Name { get; }

    public Exception? AppendError { get; private set; }

    public bool IsDisposed => _disposal.IsCancellationRequested;

    /// <summary>Declares that the log's name was never used, so that no lookups are necessary.</summary>
    public void AssumeNew()
    {
        _isKnownToBeNew = _isScratch = true;
        _protection.LearnBound(1, _protection.Now);
    }

    /// <summary>Notes that a listing found no entry, so that a missing first entry is not a lost one.</summary>
    public void NoteEmpty() => _isKnownToBeNew = true;

    public async ValueTask<AppendOutcome> TryAppendAsync(
        long number,
        ReadOnlySequence<byte> head,
        ReadOnlySequence<byte> payload,
        CancellationToken cancellationToken)
    {
        Check(cancellationToken);
        ArgumentOutOfRangeException.ThrowIfZero(head.Length, nameof(head));
        var canBeNext = number < 1 ? Task.FromResult(false) : CanBeNextAsync(number, cancellationToken);
        await Task.WhenAll(_continuity.VerifyAsync(cancellationToken), canBeNext).ConfigureAwait(false);
        if (!await canBeNext.ConfigureAwait(false))
        {
            return AppendOutcome.Conflict;
        }

        // The hint's response may have revealed that the machine's clocks were frozen.
        await _continuity.VerifyAsync(cancellationToken).ConfigureAwait(false);
        var content = S3Frame.MakeEntry(number, head, payload);
        _continuity.Sent.Note(number, head);
        for (var attempt = 0; attempt < MaxConditionalTries; attempt++)
        {
            var asked = _protection.Now;
            var put = await _client.CreateAsync(_keys.Entry(number), content, !_isScratch, cancellationToken)
                .ConfigureAwait(false);
            AppendError = put.Error;
            if (put.IsDone)
            {
                return await ConfirmAsync(number, content.First, asked, cancellationToken).ConfigureAwait(false);
            }

            switch (put.Fault)
            {
                case S3Fault.ConditionFailed:
                    return AppendOutcome.Conflict;
                case S3Fault.AskAgain:
                    await _client.JitterAsync(attempt, CancellationToken.None).ConfigureAwait(false);
                    break;
                case S3Fault.Denied or S3Fault.NoKey or S3Fault.NotSent:
                    throw S3Errors.Unavailable($"Writing {_keys.Entry(number)}", _client.Settings, put.Error!);
                case S3Fault.NotImplemented:
                    throw new StoreRefusedException(
                        $"{_client.Settings.Where} does not support conditional writes (If-None-Match), which Tansu "
                        + "needs; use a store that does.",
                        put.Error);
                default:
                    return AppendOutcome.Unknown;
            }
        }

        return AppendOutcome.Unknown;
    }

    public async ValueTask<EntryHeads> ReadHeadsAsync(long after, int maxEntries, CancellationToken cancellationToken)
    {
        Check(cancellationToken);
        ArgumentOutOfRangeException.ThrowIfNegative(after);
        ArgumentOutOfRangeException.ThrowIfLessThan(maxEntries, 1);
        try
        {
            return await ReadUntrimmedAsync(after, maxEntries, cancellationToken).ConfigureAwait(false);
        }
        catch (EntryMissingException gap) when (gap.Number == 1 && _hints.Known is { ETag: null })
        {
            // Later entries exist, so the log may have lost its hint.
            await _hints.RebuildIfLostAsync(cancellationToken).ConfigureAwait(false);
            throw;
        }
    }

    private async Task<EntryHeads> ReadUntrimmedAsync(long after, int maxEntries, CancellationToken cancellationToken)
    {
        var asked = _protection.Now;
        var isCatchingUp = after >= _continuity.Seen.Value.Number && !_client.Options.IsReadOnly;
        var reading = _readAhead.ReadAsync(after + 1, maxEntries, isCatchingUp, cancellationToken);
        await RequireValidAsync(after + 1, reading, cancellationToken).ConfigureAwait(false);
        var heads = await reading.ConfigureAwait(false);
        _continuity.NoteContact(asked.Timestamp);
        if (heads.Count > 0)
        {
            await _continuity.VerifyLateAsync(heads[^1].Number, heads[^1].Head, asked, cancellationToken)
                .ConfigureAwait(false);
            _continuity.Seen.Note(heads[^1].Number, new(heads[^1].Head));
            ExistsUpTo(heads[^1].Number);
            return heads;
        }

        if (after == 0 && !_isKnownToBeNew && _hints.Known is { ETag: null })
        {
            if (await _hints.FirstEntryAsync(startAfter: null, cancellationToken).ConfigureAwait(false) > 1)
            {
                throw new EntryMissingException(Name, 1);
            }

            _isKnownToBeNew = true;
        }

        _protection.LearnEnd(after + 1, asked);
        return heads;
    }

    public void NoteEntry(EntryHead head) => _continuity.NotePushed(head);

    public async ValueTask ReadPayloadAsync(
        long number,
        int position,
        Memory<byte> destination,
        CancellationToken cancellationToken)
    {
        Check(cancellationToken);
        var reading = _entries.ReadPayloadAsync(number, position, destination, cancellationToken);
        await RequireValidAsync(number, reading, cancellationToken).ConfigureAwait(false);
        await reading.ConfigureAwait(false);
    }

    public async ValueTask SaveSnapshotAsync(long number, ReadOnlySequence<byte> content, CancellationToken cancellationToken)
    {
        Check(cancellationToken);
        ArgumentOutOfRangeException.ThrowIfLessThan(number, 1);
        await _continuity.VerifyAsync(cancellationToken).ConfigureAwait(false);
        await _snapshots.SaveAsync(number, content, cancellationToken).ConfigureAwait(false);
    }

    public async ValueTask<Snapshot?> LoadSnapshotAsync(long belowNumber, CancellationToken cancellationToken)
    {
        Check(cancellationToken);
        var hint = await ReadHintAsync(cancellationToken).ConfigureAwait(false);
        if (belowNumber < long.MaxValue)
        {
            return await _snapshots.LoadAsync(hint, belowNumber, cancellationToken).ConfigureAwait(false);
        }

        // The caller reads on from the newest snapshot. Finding those entries now saves a round trip.
        var listing = Task.FromResult(false);
        if (_client.SeeksInListings && !_isKnownToBeNew)
        {
            listing = _readAhead.ListAsync(hint.Newest + 1, cancellationToken);
        }
        else if (hint.Newest > 0)
        {
            _readAhead.Start(hint.Newest + 1, cancellationToken);
        }

        var noting = hint.Newest > 0
            ? _continuity.NoteSnapshotAsync(hint.Newest, cancellationToken)
            : Task.CompletedTask;
        var loading = _snapshots.LoadAsync(hint, belowNumber, cancellationToken);
        await Task.WhenAll(loading, noting, listing).ConfigureAwait(false);
        var wasEnd = await listing.ConfigureAwait(false);
        _isKnownToBeNew |= wasEnd && hint.Newest == 0;
        var loaded = await loading.ConfigureAwait(false);
        return loaded?.Number == hint.Newest ? loaded with { Previous = hint.Older, WasEnd = wasEnd } : loaded;
    }

    public async ValueTask TrimAsync(long below, CancellationToken cancellationToken)
    {
        Check(cancellationToken);
        if (below > 1)
        {
            await _continuity.VerifyAsync(cancellationToken).ConfigureAwait(false);
            ExistsUpTo(await _trimmer.TrimAsync(below, Volatile.Read(ref _tail), cancellationToken).ConfigureAwait(false));
        }
    }

    public async ValueTask<bool> EraseAsync(long below, bool isUrgent, CancellationToken cancellationToken)
    {
        Check(cancellationToken);
        await _continuity.VerifyAsync(cancellationToken).ConfigureAwait(false);
        var tail = Volatile.Read(ref _tail);
        return below <= 1 || await _trimmer.EraseAsync(below, tail, isUrgent, cancellationToken).ConfigureAwait(false);
    }

    public async ValueTask<long?> FindBehindEndAsync(long last, CancellationToken cancellationToken)
    {
        Check(cancellationToken);
        await foreach (var found in _client.ListAsync(_keys.Entries, _keys.Entry(last), 16, cancellationToken).ConfigureAwait(false))
        {
            if (S3Keys.NumberOf(found.Key) is var number && number > last)
            {
                return number;
            }
        }

        return null;
    }

    public ValueTask DisposeAsync()
    {
        _disposal.Cancel();
        lock (_gate)
        {
            return new(_withdrawal ??= _continuity.WithdrawAsync());
        }
    }

    /// <summary>Whether the number has not been trimmed, and the entry before it exists or existed.</summary>
    private async Task<bool> CanBeNextAsync(long number, CancellationToken cancellationToken)
    {
        if (!_protection.Covers(number)
            && number < (await ReadHintAsync(cancellationToken).ConfigureAwait(false)).TrimBelow)
        {
            return false;
        }

        if (number - 1 <= Volatile.Read(ref _tail))
        {
            return true;
        }

        if (!await _entries.ExistsAsync(number - 1, cancellationToken).ConfigureAwait(false))
        {
            // Another broker may have pushed that entry before a rollback.
            await _continuity.VerifyNowAsync(cancellationToken).ConfigureAwait(false);
            return false;
        }

        ExistsUpTo(number - 1);
        return true;
    }

    /// <summary>Determines the outcome after the server has created the entry.</summary>
    /// <remarks>
    /// If this broker was paused meanwhile, the number may be trimmed by now. Either the entry was the log's next one,
    /// and other brokers have read and trimmed it. Or it was created in vain, under the number of a deleted entry.
    /// Nobody can tell which, so the outcome is unknown.
    /// </remarks>
    private async Task<AppendOutcome> ConfirmAsync(
        long number, ReadOnlyMemory<byte> content, S3Moment asked, CancellationToken cancellationToken)
    {
        var isFramed = S3Frame.TryRead(content.Span, out var frame);
        Invariant.Require(isFramed, "an own entry has a frame");
        var head = content.Slice(S3Frame.Size, frame.HeadLength);
        if (!_protection.Proves(number) || !_entries.IsRecent(asked.Timestamp))
        {
            try
            {
                if (number < (await ReadHintAsync(cancellationToken).ConfigureAwait(false)).TrimBelow)
                {
                    _client.Notice(
                        $"Log {Name}: this broker was paused while writing entry {number}, and the log has since been "
                        + "trimmed past it; the outcome of the write is unknown.");
                    return AppendOutcome.Unknown;
                }

                await _continuity.VerifyAsync(cancellationToken).ConfigureAwait(false);
                await _continuity.VerifyLateAsync(number, head, asked, cancellationToken).ConfigureAwait(false);
            }
            catch (Exception failure) when (failure is StoreUnavailableException or OperationCanceledException)
            {
                AppendError = failure;
                return AppendOutcome.Unknown;
            }
        }

        _entries.Remember(frame);
        _continuity.Seen.Note(number, new(head));
        ExistsUpTo(number);
        _protection.LearnEnd(number, asked);
        _continuity.NoteContact(asked.Timestamp);
        return AppendOutcome.Appended;
    }

    /// <summary>Waits for a read, and checks that neither a trim nor a rollback has replaced its entries.</summary>
    private async Task RequireValidAsync(long number, Task reading, CancellationToken cancellationToken)
    {
        var verifying = VerifyAroundAsync();
        await Task.WhenAll(verifying, RequireUntrimmedAsync(number, reading, cancellationToken)).ConfigureAwait(false);

        // Any response may have revealed that the machine's clocks were frozen.
        await _continuity.VerifyAsync(cancellationToken).ConfigureAwait(false);

        // After a resume, the second check shares its round trip with the hint.
        async Task VerifyAroundAsync()
        {
            await _continuity.VerifyAsync(cancellationToken).ConfigureAwait(false);
            await reading.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            await _continuity.VerifyAsync(cancellationToken).ConfigureAwait(false);
        }
    }

    /// <summary>
    /// Waits for a read of entries from a number on, and proves that none of them had been deleted before. Otherwise a
    /// late PUT may have re-created one, and neither its bytes nor an error about its length may reach the caller.
    /// </summary>
    /// <exception cref="EntryMissingException">The number is below the trim bound.</exception>
    private async Task RequireUntrimmedAsync(long number, Task reading, CancellationToken cancellationToken)
    {
        // Read the hint at the same time: an entry is deleted only long after the hint has announced it.
        var renewal = RenewLease(number);
        await reading.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        if (reading.IsCanceled || reading.Exception?.InnerException is StoreUnavailableException)
        {
            return;
        }

        if ((renewal ?? RenewLease(number)) is { } renewing)
        {
            ThrowIfTrimmed(number, await renewing.WaitAsync(cancellationToken).ConfigureAwait(false));
        }

        if (!_protection.Proves(number))
        {
            // The bound only grows, so a hint that is requested after the read decides without any clock.
            ThrowIfTrimmed(number, await ReadHintAsync(cancellationToken).ConfigureAwait(false));
        }
    }

    /// <summary>Reads the hint once for all concurrent readers. Returns null if the entry is still leased.</summary>
    private Task<S3Hint>? RenewLease(long number)
    {
        if (_protection.Covers(number))
        {
            return null;
        }

        lock (_gate)
        {
            if (_renewal is not { IsCompleted: false })
            {
                _renewal = ReadHintAsync(_disposal.Token);
            }

            return _renewal;
        }
    }

    private async Task<S3Hint> ReadHintAsync(CancellationToken cancellationToken)
    {
        var hint = (await _hints.ReadAsync(cancellationToken).ConfigureAwait(false)).Hint;
        ExistsUpTo(Math.Max(hint.Newest, hint.TrimBelow - 1));
        return hint;
    }

    private void ThrowIfTrimmed(long number, S3Hint hint)
    {
        if (number < hint.TrimBelow)
        {
            throw new EntryMissingException(Name, number);
        }
    }

    /// <summary>Notes that the entries up to this number exist or existed.</summary>
    private void ExistsUpTo(long number)
    {
        var known = Volatile.Read(ref _tail);
        while (number > known)
        {
            var seen = Interlocked.CompareExchange(ref _tail, number, known);
            if (seen == known)
            {
                return;
            }

            known = seen;
        }
    }

    private void Check(CancellationToken cancellationToken)
    {
        ObjectDisposedException.ThrowIf(IsDisposed, this);
        cancellationToken.ThrowIfCancellationRequested();
    }
}
