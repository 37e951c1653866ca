// The rules by which a broker drops requests that their clients may have abandoned. See
// docs/internals/stale-requests.md. All times are milliseconds on one timeline that never goes back.
namespace Tansu.Domain.Writers

/// A period in which the broker's process did not run. The default is none.
[<Struct>]
type Stall = {
    StalledAtMs: int64
    ResumedAtMs: int64
    /// Bytes that were sent during the stall may arrive until this time.
    RetransmitsUntilMs: int64
}

/// Decides whether a request is too old to write.
[<RequireQualifiedAccess>]
module Staleness =
    /// The shortest stall that counts, and the age from which a client cancels a request by hanging up.
    [<Literal>]
    let BriefMs = 1000L

    /// The time after which other brokers take over from a silent one, so that its clients can continue there.
    [<Literal>]
    let TakeoverMs = 2000L

    /// TCP doubles its retransmission timeout, up to this limit.
    [<Literal>]
    let private LongestRetransmitMs = 120_000L

    /// TCP's first retransmission timeout. Each later pause lasts as long as all earlier ones together, plus this.
    [<Literal>]
    let private FirstRetransmitMs = 1000L

    /// Takes two consecutive readings of the time into account. The gap may be longer by `errorMs`. One suspension can
    /// show as several gaps, so their retransmission windows add up.
    let afterGap (beforeMs: int64) (nowMs: int64) (errorMs: int64) (last: Stall) =
        if nowMs - beforeMs < BriefMs then
            last
        else
            let isRecent = beforeMs < last.RetransmitsUntilMs

            let windowMs =
                nowMs - beforeMs + errorMs + max 0L (last.RetransmitsUntilMs - beforeMs)

            {
                StalledAtMs = if isRecent then last.StalledAtMs else beforeMs
                ResumedAtMs = nowMs
                RetransmitsUntilMs = nowMs + min windowMs LongestRetransmitMs
            }

    /// The earliest time at which a client may have sent a request.
    let sentAtMs (connectedAtMs: int64) (arrivedAtMs: int64) (stall: Stall) =
        let sinceMs = max connectedAtMs stall.StalledAtMs
        let mayBeRetransmitted = arrivedAtMs < stall.RetransmitsUntilMs + FirstRetransmitMs

        if stall.ResumedAtMs - sinceMs >= BriefMs && mayBeRetransmitted then
            min arrivedAtMs sinceMs
        else
            arrivedAtMs

    /// Whether a store request hung. A store that is always slow disrupts nothing, or no write would ever succeed.
    let isHang (usualMs: int64) (tookMs: int64) = tookMs >= TakeoverMs + 2L * usualMs

    /// The moving average of store latency, on which one outage has little effect.
    let usualAfter (usualMs: int64) (tookMs: int64) =
        usualMs + (min tookMs (5L * TakeoverMs) - usualMs) / 8L

    /// Whether a stall or the store has delayed a request for long enough that its client may have continued elsewhere.
    /// Age alone does not count: an overloaded broker would drop everything that it has queued.
    let isDelayed (sentAtMs: int64) (disruptedAtMs: int64) (nowMs: int64) =
        disruptedAtMs > sentAtMs && nowMs - sentAtMs >= TakeoverMs

    /// Whether a request of any age waited in a long stall, and another broker wrote after it was sent.
    let isOvertaken (sentAtMs: int64) (disruptedAtMs: int64) (newestEntryMs: int64) (stall: Stall) =
        sentAtMs < min disruptedAtMs stall.ResumedAtMs && sentAtMs < newestEntryMs
