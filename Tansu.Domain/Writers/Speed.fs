// The estimate of a store's round trip and throughput, and the sizes that follow from it. See docs/internals/pacing.md.
namespace Tansu.Domain.Writers

open System

/// The speed of one direction of a line, from completed transfers, which no buffer can distort. Durations and times are
/// seconds on a monotonic clock.
type Speed = {
    /// The time of a write without bytes; zero before the first small write.
    RoundTrip: float
    /// The throughput of all transfers together.
    BytesPerSecond: float
    /// Whether any transfer was slow enough to reveal a limit.
    HasMetLimit: bool
    /// The bytes that were delivered in the two seconds or so before the last event.
    RecentBytes: float
    /// The rate at which a single write for clients is sent, apart from its round trip.
    WriteBytesPerSecond: float
    /// The count of writes for clients that were slow to send. It grows while producers saturate the line.
    SlowWrites: int64
    /// The end of the last such write.
    SlowWriteAt: float
    /// The duration and the end of the last large write for clients that took long, for either reason.
    LongWrite: float
    LongWriteAt: float
    /// The duration of the last write.
    LastWrite: float
    /// The bytes of all large transfers so far.
    DeliveredBytes: int64
    /// The sum of each produce request's bytes times its duration.
    ByteSeconds: float
    /// The time of the last event: the end of a large transfer, or of an idle period.
    BusySince: float
}

/// Updates a `Speed`. A transfer that was too small or too quick to reveal a limit never lowers an estimate.
[<RequireQualifiedAccess; CompilationRepresentation(CompilationRepresentationFlags.ModuleSuffix)>]
module Speed =
    [<Literal>]
    let private MinBytesPerSecond = 131_072.0

    /// A smaller write is a sample of the round trip, and needs no room on the line.
    [<Literal>]
    let BulkBytes = 16_384

    /// With fewer bytes, a delay comes from the server and not from the line.
    [<Literal>]
    let private LargeBytes = 131_072L

    /// A write that is quicker than this limits no producer.
    [<Literal>]
    let private SlowSeconds = 0.25

    /// A write tells about the line for this long.
    [<Literal>]
    let private RecentSeconds = 15.0

    let unknown = {
        RoundTrip = 0.0
        BytesPerSecond = 2.0 * MinBytesPerSecond
        HasMetLimit = false
        RecentBytes = 0.0
        WriteBytesPerSecond = infinity
        SlowWrites = 0L
        SlowWriteAt = -infinity
        LongWrite = 0.0
        LongWriteAt = -infinity
        LastWrite = infinity
        DeliveredBytes = 0L
        ByteSeconds = 0.0
        BusySince = 0.0
    }

    /// The round trip that sizes allow for. A longer one is more likely a queue, which larger sizes would lengthen.
    let allowedRoundTrip (speed: Speed) = min speed.RoundTrip 2.0

    /// Notes the end of an idle period, which does not count as time on the line.
    let busy (now: float) (speed: Speed) = {
        speed with
            RecentBytes = speed.RecentBytes * exp ((speed.BusySince - now) / 2.0)
            BusySince = now
    }

    /// Notes the end of a large transfer, which has delivered no bytes if it timed out. The line has limited the
    /// transfer if that took a second more than `latency`, with enough bytes in flight to explain it.
    let afterTransfer now (bytes: int64) (took: float) latency (inFlight: int64) (atStart: Speed) (speed: Speed) =
        let delivered = speed.DeliveredBytes + bytes

        // BBR's delivery rate: the bytes of all transfers since the last event before this one began.
        let together =
            float (delivered - atStart.DeliveredBytes) / max (now - atStart.BusySince) 0.001

        let measured = max together (float bytes / max took 0.001)
        let isLimited = took > 1.0 + latency && inFlight >= LargeBytes
        let aged = busy now speed

        // A traffic shaper lets a single burst pass at full speed.
        let most =
            if speed.HasMetLimit then
                2.0 * speed.BytesPerSecond
            else
                infinity

        {
            aged with
                BytesPerSecond =
                    if isLimited then
                        max measured MinBytesPerSecond
                    else
                        Math.Clamp(measured, speed.BytesPerSecond, most)
                HasMetLimit = speed.HasMetLimit || isLimited
                RecentBytes = aged.RecentBytes + float bytes
                DeliveredBytes = delivered
        }

    /// Like `afterTransfer`, for produce requests of which one commit ends seconds' worth. A brief request sees those
    /// bytes arrive at once, so a sample lasts at least as long as its bytes took on average.
    let afterRequest now (bytes: int64) (took: float) latency inFlight (atStart: Speed) (speed: Speed) =
        let byteSeconds = speed.ByteSeconds + float bytes * took
        let sampledBytes = speed.DeliveredBytes + bytes - atStart.DeliveredBytes
        let meanSeconds = (byteSeconds - atStart.ByteSeconds) / float (max sampledBytes 1L)
        let start = { atStart with BusySince = min atStart.BusySince (now - meanSeconds) }
        { afterTransfer now bytes took latency inFlight start speed with ByteSeconds = byteSeconds }

    /// Notes a write that has succeeded. Any write lowers the round trip. A small one raises it as far as the write
    /// before it agrees, so that one late response changes nothing.
    let afterWrite (now: float) (bytes: int64) (took: float) (isForClients: bool) (speed: Speed) =
        let most =
            if bytes < int64 BulkBytes then
                speed.LastWrite
            else
                speed.RoundTrip

        let next = { speed with RoundTrip = min took most; LastWrite = took }

        // A round trip varies, so a much shorter time for sending only proves a lower bound of the rate.
        let sending = max (took - next.RoundTrip) 0.001
        let rate = float bytes / max sending (next.RoundTrip / 2.0)
        let isLimited = sending >= max SlowSeconds (next.RoundTrip / 2.0)

        if bytes < LargeBytes || not isForClients then
            next
        else
            {
                next with
                    WriteBytesPerSecond =
                        if isLimited then
                            rate
                        else
                            max rate speed.WriteBytesPerSecond
                    SlowWrites = speed.SlowWrites + (if isLimited then 1L else 0L)
                    SlowWriteAt = if isLimited then now else speed.SlowWriteAt
                    LongWrite = if took >= SlowSeconds then took else speed.LongWrite
                    LongWriteAt = if took >= SlowSeconds then now else speed.LongWriteAt
            }

    /// Whether to measure the round trip with a small write. Large writes alone cannot tell it from the bandwidth.
    /// A probe takes a connection, so a write that the known round trip explains gets none.
    let isProbeDue (probedAt: float) (speed: Speed) =
        speed.LongWriteAt - probedAt >= 3.0
        && speed.LongWrite - speed.RoundTrip >= SlowSeconds

    /// The time of a large write, if one has lately taken long; otherwise zero.
    let recentLongWrite (now: float) (speed: Speed) =
        TimeSpan.FromSeconds(
            if now - speed.LongWriteAt < RecentSeconds then
                speed.LongWrite
            else
                0.0
        )

    /// The payload of an entry or object that is sent in half a second, because peers fence a silent writer.
    let objectBytes (speed: Speed) =
        int (Math.Clamp(speed.WriteBytesPerSecond / 2.0, float RecordShares.SmallEntryBytes, 1e9))

    /// The same for a database, whose line is idle during each entry's round trip. A late one gets entries that are
    /// sent for up to five round trips, so that the line is busy for most of the time.
    let databaseEntryBytes (speed: Speed) =
        let seconds = Math.Clamp(5.0 * speed.RoundTrip, 0.5, 4.5)
        int (Math.Clamp(speed.WriteBytesPerSecond * seconds, float RecordShares.SmallEntryBytes / 2.0, 1e9))

    /// The further seconds of requests that a late database needs in flight: two such entries with their round trips.
    /// The usual backlog covers a short round trip.
    let databaseBacklogSeconds (speed: Speed) =
        Math.Clamp(12.0 * (speed.RoundTrip - 0.15), 0.0, 10.0)

    /// Whether the round trip limits a log more than the bandwidth does, if entries have this size.
    let isLate (entryBytes: int) (speed: Speed) =
        speed.RoundTrip >= 0.1
        && speed.RoundTrip > float entryBytes / speed.WriteBytesPerSecond

    /// Whether the round trip may be a queue of large writes. One broker cannot tell that from a late store.
    let mayBeQueued (speed: Speed) =
        speed.SlowWriteAt > speed.LongWriteAt - RecentSeconds
