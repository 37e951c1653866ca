namespace Tansu.Adapters.Stores;

/// <summary>A point in time by every clock that the broker has.</summary>
/// <param name="Wall">The machine's wall clock.</param>
/// <param name="Timestamp">The monotonic clock, including the time that only the store has seen pass.</param>
/// <param name="UndatedResponses">The number of responses so far that lacked the store's time.</param>
internal readonly record struct S3Moment(DateTimeOffset Wall, long Timestamp, long UndatedResponses);

/// <summary>
/// Remembers from which number on no entry can have been deleted, so that a broker need not ask the store each time.
/// </summary>
/// <remarks>
/// An entry is deleted no sooner than the trim grace (at least a minute) after the hint has announced it. If no number
/// from <c>n</c> on was announced at some time, the broker has a lease on those entries. The lease ends after 10 s by
/// the wall clock, the monotonic clock or the store's clock, whichever shows most.
/// </remarks>
internal sealed class S3Protection(S3Client client)
{
    /// <summary>The length of a lease.</summary>
    public static readonly TimeSpan Lasts = TimeSpan.FromSeconds(10);

    private readonly Lock _gate = new();

    /// <summary>The lease on all untrimmed entries, which reads of older payloads need.</summary>
    private Lease? _ofBound;

    /// <summary>The lease on the log's end, which appends and polls renew without an extra request.</summary>
    private Lease? _ofEnd;

    public S3Moment Now =>
        new(client.Options.TimeProvider.GetUtcNow(), client.Clock.GetTimestamp(), client.UndatedResponses);

    /// <summary>Records the trim bound that a request has shown, which began after <paramref name="asked"/>.</summary>
    public void LearnBound(long trimBelow, S3Moment asked)
    {
        lock (_gate)
        {
            Renew(ref _ofBound, trimBelow, asked);
            Renew(ref _ofEnd, trimBelow, asked);
        }
    }

    /// <summary>Records that an entry had not been created yet at some time after <paramref name="asked"/>.</summary>
    public void LearnEnd(long number, S3Moment asked)
    {
        lock (_gate)
        {
            Renew(ref _ofEnd, number, asked);
        }
    }

    /// <summary>
    /// Whether an entry seems to be leased before a request. The clocks may have been frozen, so this only saves work.
    /// </summary>
    public bool Covers(long number) => IsLeased(number, needsDates: false);

    /// <summary>Whether an entry had certainly not been deleted when the store made the responses so far.</summary>
    public bool Proves(long number) => IsLeased(number, needsDates: true);

    private static void Renew(ref Lease? lease, long from, S3Moment asked)
    {
        if (lease is not { } known || asked.Timestamp >= known.Since.Timestamp)
        {
            lease = new Lease(from, asked);
        }
    }

    private bool IsLeased(long number, bool needsDates)
    {
        lock (_gate)
        {
            var now = Now;
            return Holds(_ofEnd) || Holds(_ofBound);

            bool Holds(Lease? lease) => lease is var (from, since)
                && number >= from
                && now.Wall >= since.Wall
                && now.Wall - since.Wall <= Lasts
                && client.Clock.GetElapsedTime(since.Timestamp, now.Timestamp) <= Lasts
                && (!needsDates || now.UndatedResponses == since.UndatedResponses);
        }
    }

    private readonly record struct Lease(long From, S3Moment Since);
}
