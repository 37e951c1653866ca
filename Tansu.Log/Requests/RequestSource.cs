using Tansu.Domain.Writers;

namespace Tansu.Log;

/// <summary>A client's connection, as far as it decides whether its requests are stale.</summary>
/// <param name="disruptions">The disruptions of this broker.</param>
/// <param name="age">The time for which the connection waited to be accepted; null if that is unknown.</param>
/// <param name="hasHungUp">Returns whether the connection is closed. Must not throw.</param>
/// <param name="onStale">Called once, at the first stale request. Must neither block nor throw.</param>
public sealed class RequestSource(Disruptions disruptions, TimeSpan? age, Func<bool> hasHungUp, Action onStale)
{
    private readonly long _connectedAtMs = ConnectedAtMs(disruptions, age);
    private bool _isStale;

    /// <summary>Whether a request was dropped. Later ones are dropped too, so that none overtakes it.</summary>
    public bool IsStale => Volatile.Read(ref _isStale);

    /// <summary>Issues the ticket of a request that arrived at this time (<see cref="Disruptions.NowMs"/>).</summary>
    public RequestTicket Admit(long arrivedAtMs) =>
        new(this, Staleness.sentAtMs(_connectedAtMs, arrivedAtMs, disruptions.LastStall));

    internal bool IsDelayed(long sentAtMs) => IsDelayed(sentAtMs, disruptions.NowMs());

    internal bool MustDrop(long sentAtMs, bool hasOtherWriter)
    {
        var nowMs = disruptions.NowMs();
        var isStale = (IsDelayed(sentAtMs, nowMs) && (hasOtherWriter || disruptions.OthersWroteAtMs > sentAtMs))
            || Staleness.isOvertaken(
                sentAtMs, disruptions.DisruptedAtMs, disruptions.NewestEntryMs, disruptions.LastStall)
            || (nowMs - sentAtMs >= Staleness.BriefMs && hasHungUp());
        if (isStale && !Interlocked.Exchange(ref _isStale, true))
        {
            onStale();
        }

        return IsStale;
    }

    private bool IsDelayed(long sentAtMs, long nowMs) =>
        Staleness.isDelayed(sentAtMs, disruptions.DisruptedAtMs, nowMs);

    /// <summary>A connection of unknown age that is accepted right after a stall may have waited through it.</summary>
    private static long ConnectedAtMs(Disruptions disruptions, TimeSpan? age)
    {
        var nowMs = disruptions.NowMs();
        var stall = disruptions.LastStall;
        return age is { } known ? nowMs - (long)known.TotalMilliseconds
            : nowMs - stall.ResumedAtMs < Staleness.BriefMs ? stall.StalledAtMs
            : nowMs;
    }
}
