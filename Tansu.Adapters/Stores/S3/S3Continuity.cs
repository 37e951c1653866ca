namespace Tansu.Adapters.Stores;

/// <summary>
/// Detects a bucket that was restored, or failed over to another region, while a broker had no contact with a log. A
/// PUT cannot depend on another object, so the broker reads its newest entry again after each such interruption.
/// </summary>
internal sealed class S3Continuity(S3Client client, S3Keys keys, S3Entries entries, S3Hints hints, string logName)
{
    /// <summary>A restore or a regional failover takes longer, and a log in use needs no extra request.</summary>
    public static readonly TimeSpan Interruption = TimeSpan.FromMinutes(1);

    private static readonly TimeSpan WithdrawalTimeout = TimeSpan.FromSeconds(5);

    private long _contactAt = client.Clock.GetTimestamp();
    private long _pushedAt = client.Clock.GetTimestamp();

    /// <summary>The last entry before an interruption that a pushed entry has ended; null once verified.</summary>
    private volatile Tuple<long, byte[]>? _beforePush;
    private volatile StoreRolledBackException? _rollback;

    public LastSeenEntry Seen { get; } = new();

    /// <summary>The newest entry that this broker has tried to create.</summary>
    public LastSeenEntry Sent { get; } = new();

    private bool IsInterrupted => client.Clock.GetElapsedTime(Volatile.Read(ref _contactAt)) >= Interruption;

    /// <summary>Notes a request about the log whose response has passed <see cref="VerifyAsync"/>.</summary>
    public void NoteContact(long askedAt)
    {
        if (askedAt > Volatile.Read(ref _contactAt))
        {
            Volatile.Write(ref _contactAt, askedAt);
        }
    }

    /// <summary>Notes an entry from another broker. Below level 4 it does not identify its predecessor.</summary>
    /// <exception cref="StoreRolledBackException">A background read has detected a rollback.</exception>
    public void NotePushed(EntryHead head)
    {
        if (_rollback is { } rollback)
        {
            throw rollback;
        }

        if (IsInterrupted && !entries.IsRecent(_pushedAt))
        {
            _beforePush ??= Seen.Value.ToTuple();
        }

        _pushedAt = entries.Now;
        Seen.Note(head.Number, new(head.Head));
    }

    /// <summary>Notes the last entry of a loaded snapshot, since the broker may see no later one.</summary>
    public async Task NoteSnapshotAsync(long number, CancellationToken cancellationToken)
    {
        try
        {
            if (client.Options.EndsAtFailover)
            {
                var found = await entries.ReadHeadAsync(number, cancellationToken).ConfigureAwait(false);
                Seen.Note(number, new(found?.Head ?? default));
            }
        }
        catch (StoreRefusedException)
        {
            // The snapshot replaces the corrupt entry.
        }
    }

    /// <summary>After an interruption, checks that the bucket still has the newest entry that was seen.</summary>
    /// <exception cref="StoreRolledBackException">The entry is lost or replaced, and was not trimmed.</exception>
    public Task VerifyAsync(CancellationToken cancellationToken) =>
        IsInterrupted ? VerifyNowAsync(cancellationToken) : Task.CompletedTask;

    /// <summary>Like <see cref="VerifyAsync"/>, even without an interruption.</summary>
    public async Task VerifyNowAsync(CancellationToken cancellationToken)
    {
        var now = client.Clock.GetTimestamp();
        var seen = Seen.Value;
        if (!client.Options.EndsAtFailover || seen.Number == 0)
        {
            return;
        }

        if (_beforePush is { Item1: > 0 } earlier)
        {
            await RequireKeptAsync(earlier.ToValueTuple(), cancellationToken).ConfigureAwait(false);
        }

        await RequireKeptAsync(seen, cancellationToken).ConfigureAwait(false);
        _beforePush = null;
        NoteContact(now);
    }

    /// <summary>Checks an entry from a response that is so late that it may predate a restore.</summary>
    public Task VerifyLateAsync(long number, ReadOnlyMemory<byte> head, S3Moment asked, CancellationToken token) =>
        client.Options.EndsAtFailover && !entries.IsRecent(asked.Timestamp)
            ? RequireKeptAsync((number, head.ToArray()), token)
            : Task.CompletedTask;

    /// <summary>
    /// Deletes this broker's unconfirmed entry and snapshot if they belong to a lost history. A broker whose clocks
    /// were frozen during a restore learns of the interruption only from the responses to those PUTs.
    /// </summary>
    /// <remarks>Call this once. A repeated DELETE could arrive late, and hit a valid entry with that number.</remarks>
    public async Task WithdrawAsync()
    {
        var (seen, sent, snapshot) = (Seen.Value, Sent.Value, hints.UnverifiedSnapshot);
        var hasEntry = sent.Number > seen.Number;
        if (!client.Options.EndsAtFailover || seen.Number == 0 || !IsInterrupted || (!hasEntry && snapshot == 0))
        {
            return;
        }

        using var deadline = new CancellationTokenSource(WithdrawalTimeout, client.Options.TimeProvider);
        try
        {
            if (!await IsLostAsync(seen, deadline.Token).ConfigureAwait(false))
            {
                return;
            }

            // An entry with a successor stays, since acknowledged records may depend on it.
            if (hasEntry
                && await HasAsync(sent, deadline.Token).ConfigureAwait(false)
                && !await entries.ExistsAsync(sent.Number + 1, deadline.Token).ConfigureAwait(false))
            {
                await client.DeleteOnceAsync(keys.Entry(sent.Number), deadline.Token).ConfigureAwait(false);
                client.Notice($"Deleted the unacknowledged entry {sent.Number} of log {logName} after a rollback.");
            }

            if (snapshot > 0 && !hints.Known!.Hint.Snapshots.Contains(snapshot))
            {
                await client.DeleteOnceAsync(keys.Snapshot(snapshot), deadline.Token).ConfigureAwait(false);
            }
        }
        catch (Exception failure)
            when (failure is StoreException or OperationCanceledException)
        {
            client.Notice($"Cannot verify the last write to log {logName}. After a restore, run tansu check.");
        }
    }

    private async Task RequireKeptAsync((long Number, byte[] Identity) entry, CancellationToken cancellationToken)
    {
        if (await IsLostAsync(entry, cancellationToken).ConfigureAwait(false))
        {
            throw _rollback = new StoreRolledBackException(
                $"{client.Settings.Where} no longer has entry {entry.Number} of log {logName} as this broker has seen "
                + "it: the store has lost commits in a failover or a restore");
        }
    }

    private async Task<bool> IsLostAsync((long Number, byte[] Identity) entry, CancellationToken cancellationToken) =>
        !await HasAsync(entry, cancellationToken).ConfigureAwait(false)
        && entry.Number >= (await hints.ReadAsync(cancellationToken).ConfigureAwait(false)).Hint.TrimBelow;

    private async Task<bool> HasAsync((long Number, byte[] Identity) entry, CancellationToken cancellationToken) =>
        await entries.ReadHeadAsync(entry.Number, cancellationToken).ConfigureAwait(false) is { } found
        && found.Head.Span.StartsWith(entry.Identity);
}
