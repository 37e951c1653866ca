// The rules for how many record bytes brokers send each other instead of passing them through the store. See
// docs/internals/writer.md.
namespace Tansu.Domain.Writers

/// The price of the traffic between two brokers.
type Distance =
    /// Both brokers have the same rack, so their traffic is free.
    | SameZone = 0
    /// Neither broker has a rack. They may be in different zones.
    | Unknown = 1
    /// The brokers have different racks.
    | OtherZone = 2

/// Limits the records on inter-broker connections, and in the entries of an object store.
[<RequireQualifiedAccess>]
module RecordShares =
    /// More records would delay the replies in the same message, in bytes.
    [<Literal>]
    let private PushedBytes = 262_144

    /// At $0.02 per GB between zones, more bytes cost more than a GET at $0.0004 per 1,000.
    [<Literal>]
    let private PushedBytesBetweenZones = 20_000

    /// Compares the racks of two brokers.
    let distance (own: string | null) (other: string | null) =
        match own, other with
        | null, null -> Distance.Unknown
        | _ when System.String.Equals(own, other) -> Distance.SameZone
        | _ -> Distance.OtherZone

    /// The record bytes that a broker may have in flight to the writer. `freeBytes` is the size of an entry where that
    /// saves requests, otherwise 0. The writer's peers share it, so a saturated writer makes them upload their records.
    let forwardedBytes (distance: Distance) (peers: int) (freeBytes: int) (usualBytes: int) =
        if distance = Distance.SameZone then
            max usualBytes (freeBytes / max 1 peers)
        else
            usualBytes

    /// The largest payload that the writer sends with the report of an entry, in bytes. Each of the `readers`, the
    /// peers with consumers, gets all of it but needs only its own partitions. So they share the limit of two peers.
    let pushedBytes (distance: Distance) (readers: int) =
        let share = 2 * PushedBytes / max 2 readers

        if distance = Distance.OtherZone then
            min share PushedBytesBetweenZones
        else
            share

    /// The largest payload that the writer sends during an append, in bytes. All its peers together get at most twice
    /// `freeBytes`, so that the writer's network keeps room for the store.
    let previewedBytes (distance: Distance) (peers: int) (freeBytes: int) =
        forwardedBytes distance peers (2 * freeBytes) 0

    /// The payload of an entry while brokers race, or while the store is slow, in bytes. A larger entry would outlast
    /// another broker's pause, and each conflict would waste it.
    [<Literal>]
    let SmallEntryBytes = 1_048_576

    /// The size of the objects in which records that arrive at this rate are uploaded concurrently; 0 if they go into
    /// the entries. Entries are written one at a time, on one connection of about 80 MB/s. From 24 MiB/s on, their
    /// transfer adds more latency than a second PUT does. An object fills in 1/32 s, and 2 MiB still transfer quickly.
    /// An operator who sets a long commit interval prefers fewer requests.
    let uploadBytes (commitInterval: System.TimeSpan) (smallEntryBytes: int) (bytesPerSecond: int64) =
        let small, perSecond = float smallEntryBytes, float bytesPerSecond

        if commitInterval.TotalMilliseconds < 100.0 && perSecond > 24.0 * small then
            int (System.Math.Clamp(perSecond / 32.0, small, 2.0 * small))
        else
            0
