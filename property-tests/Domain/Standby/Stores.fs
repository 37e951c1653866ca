/// The stores of the pair's model. Each has a metadata log and one shard, with real lineages.
module Tansu.PropertyTests.Domain.Standby.Stores

open System
open Tansu.Domain

/// A location. Production has A, where the cluster begins, and B. The copy of either is at C.
type Place =
    | A = 0
    | B = 1
    | C = 2

type LogName =
    | Metadata = 0
    | Shard = 1

/// A fact that an entry has stored. Only the invariants read facts; the rules never see them.
type Fact =
    | Acknowledged of number: int * timeMs: int64
    | Promoted of number: int

/// The end of a log.
type Log = {
    Role: StoreRole
    /// The id and location of the other store, as of the last note.
    Other: Guid * Place
    /// The store's own location, as of the last note.
    Home: Place
    /// The number of the last entry with a note.
    NotedAt: int64
    Last: LogPosition
    /// The source's entry that the last entry has copied.
    Followed: LogPosition option
    Lineage: Lineage
    Failovers: Failover list
    Facts: Fact list
}

/// A store's record of its pair, as in `PairLocations`.
type Locations = { Own: Place; Partner: Place option; PartnerId: Guid }

/// A store, which caches its hash code because many states share it.
[<Sealed>]
type Store(id: Guid, metadata: Log, shard: Log, locations: Locations option) =
    let code = HashCode.Combine(id, metadata, shard, locations)

    member _.Id = id
    member _.Metadata = metadata
    member _.Shard = shard
    member _.Locations = locations

    member _.EndsWithNote =
        metadata.NotedAt > 0L && metadata.NotedAt = metadata.Last.AtEntry

    member _.Role = metadata.Role
    member _.IsOpen = metadata.Role = StoreRole.Open
    member _.HasCut = metadata.Last.AtEntry > 0L && shard.Last.AtEntry > 0L
    member _.Facts = metadata.Facts @ shard.Facts

    member _.Log(name: LogName) =
        if name = LogName.Metadata then metadata else shard

    member _.With(name: LogName, log: Log) =
        if name = LogName.Metadata then
            Store(id, log, shard, locations)
        else
            Store(id, metadata, log, locations)

    override _.GetHashCode() = code

    override this.Equals other =
        let that = other :?> Store

        obj.ReferenceEquals(this, that)
        || (id = that.Id
            && locations = that.Locations
            && metadata.Equals that.Metadata
            && shard.Equals that.Shard)

let logNames = [ LogName.Metadata; LogName.Shard ]

let guid (number: int) (place: Place) =
    Guid(number, int16 place, 0s, Array.zeroCreate<byte> 8)

let opposite (place: Place) =
    if place = Place.A then Place.B else Place.A

let create (id: Guid) (role: StoreRole) (place: Place) =
    let log = {
        Role = role
        Other = Guid.Empty, opposite place
        Home = place
        NotedAt = 0L
        Last = Lineages.tip Lineages.empty
        Followed = None
        Lineage = Lineages.empty
        Failovers = []
        Facts = []
    }

    Store(id, log, log, None)

/// Appends an entry. Only a client's write advances the time, so entries on two branches often have equal times.
let append (writer: Guid) (log: Log) =
    let timeMs =
        match log.Followed with
        | Some copied -> max log.Last.AtMs copied.AtMs
        | None when log.NotedAt > log.Last.AtEntry -> log.Last.AtMs
        | None -> log.Last.AtMs + 1L

    let last = { TimelineId = writer; AtEntry = log.Last.AtEntry + 1L; AtMs = timeMs }
    { log with Last = last; Lineage = Lineages.append last log.Lineage }

/// Places the target's logs in the source's history, as `PairAncestry` does once the entries are trimmed.
let ancestry (source: Store) (target: Store) =
    let ofLog name =
        let own, other = source.Log name, target.Log name

        match other.Followed with
        | Some position when fst other.Other = source.Id ->
            Lineages.ancestryInLog position own.Last.AtEntry ValueNone own.Lineage
        | followed -> Lineages.ancestry (defaultArg followed other.Last) own.Lineage

    logNames |> List.map ofLog |> List.max

/// The content of all locations, of which one may be unreachable.
type View = {
    Stores: Store option list
    Unreachable: Place option
} with

    member view.At(place: Place) = view.Stores[int place]

    member view.Reaches(place: Place) =
        view.Unreachable |> Option.forall (fun away -> away <> place)

    member view.Read(place: Place) =
        if view.Reaches place then view.At place else None

    member view.With(place: Place, store) = { view with Stores = List.updateAt (int place) store view.Stores }

/// Inspects the location that is recorded for the store at `place`, as `StoreLocator` does.
let locate (view: View) (place: Place) (recorded: Place) =
    match view.At recorded with
    | _ when recorded = place -> Whereabouts.Here
    | _ when not (view.Reaches recorded) -> Whereabouts.Unverified
    | Some found when found.Id = (view.At place).Value.Id -> Whereabouts.Copied
    | _ -> Whereabouts.Moved

/// Locates a store by its own record, as a starting broker does.
let locateAtStart (view: View) (place: Place) =
    locate view place ((view.At place).Value.Locations |> Option.fold (fun _ -> _.Own) place)

/// Locates a source by the records of its pair, as `FollowGate` does.
let locateSource (view: View) (own: Place) (other: Place) =
    let source, target = (view.At own).Value, (view.At other).Value

    match source.Locations with
    | _ when target.EndsWithNote && fst target.Metadata.Other = source.Id -> locate view own (snd target.Metadata.Other)
    | Some known when known.Partner = Some other || known.PartnerId = target.Id -> locate view own known.Own
    | _ -> Whereabouts.Here

/// Locates a standby, as `Promotion` does.
let locateStandby (view: View) (place: Place) =
    let own = (view.At place).Value

    let isReplaced (known: Locations) =
        known.PartnerId <> own.Id || known.Partner <> Some own.Metadata.Home

    match locate view place own.Metadata.Home, view.Read(snd own.Metadata.Other) with
    | Whereabouts.Here, Some old when old.IsOpen && Option.exists isReplaced old.Locations -> Whereabouts.Unverified
    | found, _ -> found

let factsOf (store: Store) : StoreFacts = {
    OfCluster = "cluster"
    OwnStoreId = store.Id
    CatalogRole = store.Role
    OtherStoreId =
        if store.EndsWithNote then
            fst store.Metadata.Other
        else
            Guid.Empty
    Failovers = store.Metadata.Failovers
    CatalogLineage = store.Metadata.Lineage
}

let sight (view: View) (place: Place) =
    match view.Read place with
    | Some store -> StoreSight.Seen(factsOf store)
    | None when view.Reaches place -> StoreSight.Absent
    | None -> StoreSight.Away
