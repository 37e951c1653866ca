namespace Tansu.Adapters.Stores;

/// <summary>
/// Detects a bucket that was restored, or failed over to another region, while a broker had no contact with a log. A
/// PUT cannot depend on another object, so the broker reads its newest entry again after each such interruption.
/// </summary>
internal sealed class S3Continuity(S3Client client, S3Entries entries, S3Hints hints, string logName)
{
    /// <summary>A restore or a regional failover takes longer, and a log in use needs no extra request.</summary>
    public static readonly TimeSpan Interruption = TimeSpan.FromMinutes(1);

    private long _contactAt = client.Clock.GetTimestamp();

    public LastSeenEntry Seen { get; } = new();

    /// <summary>Notes a request about the log whose response has passed <see cref="VerifyAsync"/>.</summary>
    public void NoteContact(long askedAt)
    {
        if (askedAt > Volatile.Read(ref _contactAt))
        {
            Volatile.Write(ref _contactAt, askedAt);
        }
    }

    /// <summary>After an interruption, checks that the bucket still has the newest entry that was seen.</summary>
    /// <exception cref="StoreRolledBackException">The entry is lost or replaced, and was not trimmed.</exception>
    public Task VerifyAsync(CancellationToken cancellationToken) =>
        client.Clock.GetElapsedTime(Volatile.Read(ref _contactAt)) < Interruption
            ? Task.CompletedTask
            : VerifyNowAsync(cancellationToken);

    /// <summary>Like <see cref="VerifyAsync"/>, even without an interruption.</summary>
    public async Task VerifyNowAsync(CancellationToken cancellationToken)
    {
        var now = client.Clock.GetTimestamp();
        var (number, identity) = Seen.Value;
        if (!client.Options.EndsAtFailover || number == 0)
        {
            return;
        }

        var found = await entries.ReadHeadAsync(number, cancellationToken).ConfigureAwait(false);
        if (found?.Head.Span.StartsWith(identity) != true
            && number >= (await hints.ReadAsync(cancellationToken).ConfigureAwait(false)).Hint.TrimBelow)
        {
            throw new StoreRolledBackException(
                $"{client.Settings.Where} no longer has entry {number} of log {logName} as this broker has seen it: "
                + "the store has lost commits in a failover or a restore");
        }

        NoteContact(now);
    }
}
