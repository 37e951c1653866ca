// Stores of a cluster with a standby, as the judge sees them: every state of every log, and the records of a state.
namespace Tansu.PropertyTests.Simulation

open System
open System.Collections.Generic
open Tansu.Adapters.Stores
open Tansu.Domain
open Tansu.Domain.Schemas
open Tansu.Log

/// The content of a store at one instant, with all entries that have led to it.
type VolumeSnapshot = {
    StoredObjects: StoredObject list
    /// The place, key and content of each entry, the newest first.
    AllEntries: (int * string * byte[]) list
    LastCut: StandbyCut
} with

    static member Empty = { StoredObjects = []; AllEntries = []; LastCut = StandbyCut.Nothing }

/// Bucket that is the open store at some times, and the standby at others.
[<Sealed>]
type Site(bucket: Bucket, firstShards: int, findings: Findings) =
    let settings: CatalogSettings = { ShardCount = firstShards; MaxPartitionsPerTopic = 100 }
    let catalogs, registries = List [ Catalog.initial ], List [ Registry.initial ]
    let shards = Array.init 5 (fun _ -> List [ Shard.initial ])

    let names = [|
        "catalog"
        "schemas"
        yield! Seq.init shards.Length Tansu.Engine.ClusterShard.LogName
    |]

    let ends = Array.zeroCreate<int64> names.Length
    let roles = Array.create names.Length StoreRole.Open
    let mutable entries = []

    let parsed =
        Dictionary<string * int * int * int64, (int64 * SimulatedRecord) list>()

    let apply (states: List<'State>) (stateCodec: ILogCodec<'State, 'Event>) evolve (content: byte[]) =
        let codec, number =
            EntryCodec<'State, 'Event>(stateCodec, bucket.Url), int64 states.Count

        let entry =
            codec.DecodeEntry(EntryHead(number, headOf content, (payloadOf content).Length))

        let context: EntryContext = { EntryNumber = number; TimeMs = entry.TimeMs }

        if entry.Restored.HasValue then
            states.Add(codec.RestoredBy(entry, number))
        else
            states.Add(Seq.fold (fun state event -> evolve state event context) states[states.Count - 1] entry.Events)

        Option.ofObj entry.Note

    let evolveRegistry state (event: RegistryEvent) context =
        let rules: IDecider<RegistryState, RegistryCommand, RegistryEvent, RegistryReply> =
            RegistryDecider()

        let struct (after, _) = rules.Evolve(state, [| event |], context)
        after

    /// Keys of the entries, by the place of their log and their number.
    let entryKeys = Dictionary<int * int64, string>()

    let keyOf shard (chunk: Chunk) =
        match chunk.Source with
        | InlineEntry number -> entryKeys[(shard + 2, number)]
        | source -> $"blobs/{source.ObjectName}"

    let contentOf (key: string) =
        match bucket.Find key with
        | Some found -> found.Content
        | None ->
            findings.Violation $"lost data: {bucket.Url} lacks {key}"
            raise (OperationCanceledException())

    let rec listed (onKey: string -> unit) (page: IndexPage) : Chunk[] =
        onKey $"blobs/{page.ObjectName}"

        let bytes =
            ReadOnlyMemory(contentOf $"blobs/{page.ObjectName}", page.Position, page.Length)

        if page.Depth = 0 then
            CompactionCodec.DecodePage bytes
        else
            CompactionCodec.DecodeBranch bytes |> Array.collect (listed onKey)

    let chunksOf onKey (partition: Partition) =
        Seq.append (Seq.collect (listed onKey) partition.Pages) partition.Chunks

    member _.Bucket = bucket
    member _.Url = bucket.Url
    member _.Settings = settings

    /// Whether no request reaches the store.
    member val IsAway = false with get, set

    /// Rises with each failover inside the store, as in PostgreSQL.
    member val Timeline = 1L with get, set

    member val FailedOver = Event<unit>()

    /// The newest cut that any note has named since the store was last open.
    member val Cut = StandbyCut.Nothing with get, set

    /// Returns the place of a log in a cut.
    member _.PlaceOf(log: string) = Array.IndexOf(names, log)

    /// The last entry and the role of each log, by its place.
    member _.Ends = ends
    member _.Roles = roles
    member _.IsOpen = ends[0] > 0L && roles[0] = StoreRole.Open
    member _.CatalogAt(entry: int64) = catalogs[int entry]
    member _.RegistryAt(entry: int64) = registries[int entry]
    member _.ShardAt(shard: int, entry: int64) = shards[shard][int entry]
    member _.Epoch = RememberedIds.storeEpoch catalogs[catalogs.Count - 1].EpochStarts

    /// The places of the logs that the catalog names.
    member this.Places = [
        0
        if this.Catalog.HasSchemaLog then
            1
        yield! [ 2 .. 1 + Catalog.shardCount settings this.Catalog ]
    ]

    member this.Catalog = this.CatalogAt ends[0]

    /// The newest state of each shard.
    member _.Shards = shards |> Array.map Seq.last

    /// Whether the catalog has had a topic up to an entry, and no longer has it.
    member _.HasDeleted(topicId: TopicId, entry: int64) =
        let knows (state: CatalogState) =
            state.TopicsById.ContainsKey topicId
            || state.TopicsBeingRemoved.ContainsKey topicId

        not (catalogs[int entry].TopicsById.ContainsKey topicId)
        && catalogs |> Seq.take (int entry + 1) |> Seq.exists knows

    /// Applies the next entry of a log, and returns its note.
    member _.Append(place: int, key: string, content: byte[]) : StandbyNote option =
        let note =
            match place with
            | 0 ->
                apply
                    catalogs
                    (CatalogCodec settings)
                    (fun state event _ -> Catalog.evolve settings state event)
                    content
            | 1 -> apply registries (RegistryCodec()) evolveRegistry content
            | _ -> apply shards[place - 2] (ShardCodec()) Shard.evolve content

        ends[place] <- ends[place] + 1L
        entryKeys[(place, ends[place])] <- key
        entries <- (place, key, content) :: entries
        roles[place] <- note |> Option.map _.Role |> Option.defaultValue StoreRole.Open
        note

    /// The number of times that an operator has replaced the content.
    member val Restores = 0 with get, set

    member this.Snapshot() = { StoredObjects = List.ofSeq (bucket.List ""); AllEntries = entries; LastCut = this.Cut }

    member this.Restore(snapshot: VolumeSnapshot) =
        let rewind (states: List<'State>) = states.RemoveRange(1, states.Count - 1)
        rewind catalogs
        rewind registries
        Array.iter rewind shards
        Array.Clear ends
        Array.Fill(roles, StoreRole.Open)
        parsed.Clear()
        entries <- []
        List.rev snapshot.AllEntries |> List.iter (this.Append >> ignore)
        bucket.Restore snapshot.StoredObjects
        this.Cut <- snapshot.LastCut
        this.Restores <- this.Restores + 1

    /// Returns the keys that a log's state refers to, and checks that the bucket has them.
    member this.Needed(place: int, entry: int64) =
        let keys = HashSet<string>()
        let add key = keys.Add key |> ignore

        if place = 1 then
            for schema in (this.RegistryAt entry).Schemas.Values do
                add entryKeys[(1, schema.Entry)]
        elif place > 1 then
            let state = this.ShardAt(place - 2, entry)

            state.Partitions.Values
            |> Seq.collect (chunksOf add)
            |> Seq.iter (keyOf (place - 2) >> add)

            state.DeadPages |> Seq.iter (listed add >> ignore)
            state.Ledger.Parts |> Seq.iter (fun part -> add $"blobs/{part.ObjectName}")

        Seq.iter (contentOf >> ignore) keys
        keys

    /// Reads the records of a partition from the bucket, with their offsets.
    member _.Records(shard: int, partition: Partition) = [
        for chunk in chunksOf ignore partition do
            let key = keyOf shard chunk
            let place = key, chunk.Position, chunk.Length, chunk.BaseOffset

            if not (parsed.ContainsKey place) then
                let bytes =
                    if chunk.Source.IsInlineEntry then
                        payloadOf (contentOf key)
                    else
                        ReadOnlyMemory(contentOf key)

                // Only the batches in a segment have their offsets.
                parsed[place] <-
                    fst (Batches.readAll (bytes.Slice(chunk.Position, chunk.Length).ToArray()))
                    |> List.mapi (fun index struct (at, record) ->
                        (if chunk.Source.IsSegment then
                             at
                         else
                             chunk.BaseOffset + int64 index),
                        record)

            yield! parsed[place]
    ]

    /// Returns the topic, partition, offset and id of each record that consumers can still read.
    member this.Readable = [
        for shard, state in Array.indexed this.Shards do
            for KeyValue(key, partition) in state.Partitions do
                if this.Catalog.TopicsById.ContainsKey key.TopicId then
                    for offset, record in this.Records(shard, partition) do
                        if offset >= partition.LogStartOffset && not record.IsControl then
                            this.Catalog.TopicsById[key.TopicId].Name, key.Partition, offset, record.Id
    ]

    /// Returns the facts of a log's state that must be equal in both stores. Times and places in entries differ.
    member this.Facts(place: int, entry: int64) =
        HashSet<obj> [
            if place = 0 then
                let state = this.CatalogAt entry
                box (state.NextProducerId, state.AddedShards, state.HasSchemaLog)

                for topic in state.TopicsById.Values do
                    box (topic.Name, topic.PartitionCount, topic.Configs)
            elif place = 1 then
                yield! Seq.map box (this.RegistryAt entry).Schemas.Keys
                yield! Seq.map box (this.RegistryAt entry).Subjects.Keys
            else
                let state = this.ShardAt(place - 2, entry)

                for KeyValue(key, one) in state.Partitions do
                    box (key, one.LogStartOffset, one.HighWatermark, Partition.lastStableOffset one, one.Pages.Count)

                    for chunk in one.Chunks do
                        box (key, chunk.BaseOffset, chunk.LastOffset, chunk.Length, chunk.Source.ObjectName)

                for KeyValue(name, count) in state.Objects do
                    box (name, count)

                for KeyValue(id, one) in state.Transactions do
                    box (id, one.ProducerId, one.Number, Transaction.isOngoing one, Transaction.isPrepared one)

                for KeyValue(id, group) in state.Groups do
                    box (id, group.Generation, List.ofSeq group.Members.Keys)

                    for KeyValue(key, one) in group.Offsets do
                        box (id, key, one.Offset, one.Metadata)
        ]
