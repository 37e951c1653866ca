/// Damages branches, the pages and segments below them, and parts of the ledger. Brokers must delete nothing for that,
/// the check must find it, and the repair must give up only the offsets that it has named.
module Tansu.PropertyTests.Damage.Shelves

open System
open System.Threading.Tasks
open Expecto
open Tansu.Engine
open Tansu.Engine.Compaction
open Tansu.Adapters.Stores
open Tansu.Domain
open Tansu.PropertyTests
open Tansu.PropertyTests.Damage.Places
open Tansu.PropertyTests.Damage.Scene
open Tansu.PropertyTests.Replica
open Tansu.PropertyTests.Replica.Rig
open Tansu.PropertyTests.Stores.Helpers

/// Runs passes that delete garbage at once. Returns their notices.
let private passes shelving count (store: IStore) (cluster: Cluster) (before: int -> Task) =
    task {
        let shard = cluster.Shards[0]
        let! log = store.OpenLogAsync("shard-0", none)
        let notices = Collections.Concurrent.ConcurrentQueue<string>()

        let options =
            CompactorOptions(
                Limits = Shelving.chunkLimits,
                Shelving = shelving,
                Grace = TimeSpan.Zero,
                ClaimLease = TimeSpan.Zero,
                MostRest = TimeSpan.Zero,
                OnNotice = (fun text -> notices.Enqueue text)
            )

        let compactor =
            Compactor(shard.Replica, shard.Reader, log, store.Blobs, (fun _ -> ValueSome Compacting.kept), options)

        for number in 0 .. count - 1 do
            do! before number
            let! _ = compactor.Maintain none
            do! Task.Delay 2

        return List.ofSeq notices
    }

/// Runs passes whose listings cover all objects.
let private idle count store cluster =
    passes { Shelving.shelving with PartRows = 100 } count store cluster (fun _ -> Task.CompletedTask)

/// Fills a store. Returns the object and the position of a byte of each kind.
let private fill (store: IStore) (cluster: Cluster) =
    task {
        let orders = {
            Name = "orders"
            Id = topic
            PartitionCount = 1
            ReplicationFactor = 1
            Configs = Map [ "retention.ms", "-1" ]
        }

        let! _ = cluster.SubmitAsync(CreateTopics([| orders |], false), patience)

        let! _ =
            passes Shelving.shelving batchCount store cluster (fun number -> Scene.append cluster allOffsets[number])

        let! _ = idle 6 store cluster
        let shard = cluster.Shards[0]

        let! listed =
            shard.Reader.Index.OpenAsync((shard.Partition(partition 0)).Pages[1], none)

        let branch = listed[0]
        Expect.isGreaterThan branch.Depth 0 "a branch in a branch"
        let! page = shard.Reader.Index.DescendAsync(branch, branch.LastOffset, none)
        let! chunks = shard.Reader.Index.ListAsync(page, none)

        return
            Map [
                "a branch", (branch.ObjectName, branch.Position + 9)
                "a page in a branch", (page.ObjectName, page.Position + 9)
                "a segment below a branch", (chunks[0].Source.ObjectName, chunks[0].Position + 70)
                "a part of the ledger", (shard.Replica.Current.State.Ledger.Parts[0].ObjectName, 9)
            ]
    }

let private objectsOf (place: Place) =
    task {
        let! parts = place.Read()
        return set (parts.Keys |> Seq.filter _.Contains("data/shard-0/"))
    }

let private damage (place: Place) (whole: Parts) (kind: string) (damaged: Parts) =
    task {
        do! place.Write damaged
        let! before = objectsOf place
        let! notices = withBroker place (idle 3)
        let! after = objectsOf place
        Expect.isEmpty (before - after) $"objects that were deleted for {kind}"
        let isLedger = kind.Contains "ledger"
        let! findings = check place
        Expect.isNonEmpty findings kind

        if isLedger then
            Expect.isNonEmpty (Expect.wantOk notices "the store opens") "the broker's notices"

        do! repair place findings
        let! again = check place
        Expect.isEmpty again $"findings after the repair of {kind}"

        let! fetched =
            withBroker place (fun store cluster ->
                task {
                    let! notices = idle 3 store cluster
                    Expect.isEmpty notices "notices after the repair"
                    let! fetched = fetchAll cluster
                    let! _ = cluster.DeleteTopicsAsync([| ByName "orders" |], patience)
                    let! _ = idle 8 store cluster
                    return offsetsThatAre Right fetched
                })

        let isLost offset =
            findings
            |> List.exists (fun one ->
                one.Lost.HasValue
                && one.Lost.Value.First <= offset
                && offset <= one.Lost.Value.Last)

        Expect.equal fetched (Ok(List.filter (isLost >> not) allOffsets)) $"the records after the repair of {kind}"

        if isLedger then
            Expect.equal fetched (Ok allOffsets) "no record is lost with a part of the ledger"
            let! left = objectsOf place
            Expect.isEmpty left "objects after the topic has gone, by the new counts"

        do! place.Write whole
    }

let tests =
    testCaseTask "damaged branches and ledgers lead to no deletion, and are repaired" (fun () ->
        task {
            let! place = directory ()

            try
                let! filled = withBroker place fill
                let! whole = place.Read()

                for KeyValue(kind, (objectName, position)) in Expect.wantOk filled "a new store opens" do
                    let name = whole.Keys |> Seq.find _.EndsWith(objectName: string)
                    do! damage place whole kind (whole.Remove name)
                    do! damage place whole kind (whole.Add(name, Chunks.flipped (position * 8) whole[name]))
            finally
                place.Close()
        })
    |> Tansu.PropertyTests.Tier.all
