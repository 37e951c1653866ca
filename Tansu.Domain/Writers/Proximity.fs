namespace Tansu.Domain.Writers

open System

/// A broker's place relative to the store, as it reports it to its peers.
type Nearness =
    /// No healthy broker is known to be in a region nearer to the store.
    | Near = 0
    /// The broker leaves its logs, and the clients without a zone, to near brokers.
    | Distant = 1
    /// The broker leaves its maintenance too. Brokers must agree on that, so it needs a connection to every node.
    | DistantForAll = 2

/// A broker's measurements of one peer. All times are minimums, so load and pauses cannot raise them.
[<Struct>]
type PeerDistance = {
    /// The number of round trips to the peer that were measured.
    Samples: int
    /// The shortest of those round trips.
    ToPeer: TimeSpan
    /// The peer's shortest round trip to the store; zero until it has reported one.
    ToStore: TimeSpan
    /// The top of the spread of the peer's round trips to the store. See `Proximity.upperOf`.
    UpperToStore: TimeSpan
    Nearness: Nearness
    /// Whether the peer has reported that it has no clients.
    IsIdle: bool
}

/// Decides which brokers are too far from the store for roles. See docs/internals/nodes.md.
[<RequireQualifiedAccess>]
module Proximity =
    /// Zones of one region are at most a few milliseconds apart.
    let private withinRegion () = TimeSpan.FromMilliseconds 15.0

    /// A starting broker may be slow to respond, so only this many slow round trips prove a distance.
    [<Literal>]
    let SamplesForDistance = 8

    /// The number of write probes in a series.
    [<Literal>]
    let SeriesProbes = 12

    /// The top of a series' spread; zero if too many probes failed. Two probes may wait for a connection, or meet the
    /// store's tail. With equal latencies, one series lies wholly above that of another once in 30,000 comparisons.
    let upperOf (succeeded: TimeSpan[]) =
        Array.sort succeeded
        |> Array.tryItem (SeriesProbes - 3)
        |> Option.defaultValue TimeSpan.Zero

    /// Takes in a round trip to a peer.
    let sample (took: TimeSpan) peer = {
        peer with
            Samples = peer.Samples + 1
            ToPeer = if peer.Samples = 0 then took else min took peer.ToPeer
    }

    /// Whether a peer is in this broker's region. Once true, this stays true.
    let isInRegion peer =
        peer.Samples > 0 && peer.ToPeer <= withinRegion ()

    /// Whether a peer is known to be in another region.
    let isInOtherRegion peer =
        peer.Samples >= SamplesForDistance && not (isInRegion peer)

    /// Whether the distance to a peer explains a difference between two round trips to the store.
    let private exceeds peer (longer: TimeSpan) (shorter: TimeSpan) =
        isInOtherRegion peer
        && shorter > TimeSpan.Zero
        && longer - shorter > peer.ToPeer / 2.0

    /// The quickest broker of this region counts for all, so that they decide alike.
    let private hasQuicker (isClear: TimeSpan -> PeerDistance -> bool) (own: TimeSpan) (healthy: PeerDistance[]) =
        let ofRegion =
            own :: [ for peer in Array.filter isInRegion healthy -> peer.ToStore ]
            |> List.filter (fun time -> time > TimeSpan.Zero)

        not ofRegion.IsEmpty
        && (let shortest = List.min ofRegion

            healthy
            |> Array.exists (fun peer -> exceeds peer shortest peer.ToStore && isClear shortest peer))

    /// Whether the shortest round trips suggest a distance, which may be the store's jitter. More probes then follow.
    let mayBeDistant (own: TimeSpan) (healthy: PeerDistance[]) =
        hasQuicker (fun _ _ -> true) own healthy

    /// Whether one of the healthy peers is in a region nearer to the store, by more than the spread of its writes.
    /// `own` is this broker's shortest round trip to the store, or zero if unknown.
    let isDistant (own: TimeSpan) (healthy: PeerDistance[]) =
        hasQuicker (fun shortest peer -> shortest > peer.UpperToStore) own healthy

    /// Whether a farther peer now reports a round trip like this broker's. Load makes no write quicker, so the store
    /// may have moved, and this broker's minimum may be outdated.
    let hasCaughtUp (own: TimeSpan) (reported: TimeSpan) peer =
        exceeds peer peer.ToStore own && not (exceeds peer reported own)

    /// Whether a broker's writes have changed so much that all brokers should probe the store again.
    let hasChanged (before: TimeSpan) (recent: TimeSpan) =
        let shorter, longer = min before recent, max before recent
        shorter > TimeSpan.Zero && longer > shorter * 2.0 + withinRegion ()

    /// Whether a broker's machine may be suspended soon. The pause covers clients that connect for each request.
    let isIdle (hasConnectedClient: bool) (sinceClientCommand: TimeSpan) =
        not hasConnectedClient && sinceClientCommand >= TimeSpan.FromSeconds 5.0
