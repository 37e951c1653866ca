/// Shards that are added to a running cluster take new partitions, and nothing moves.
module Tansu.PropertyTests.Handlers.AddedShards

open System
open System.Threading.Tasks
open Expecto
open Tansu.Engine
open Tansu.Adapters.Stores
open Tansu.Codec
open Tansu.Codec.Messages
open Tansu.Domain
open Tansu.PropertyTests.Handlers.Desk
open Tansu.PropertyTests.Handlers.TransactionRig

let private raiseTo (desk: Desk) (count: int) (expected: ErrorCode) =
    task {
        let wanted =
            UpdateFeaturesRequest.FeatureUpdateKey(Feature = "tansu.shard.count", MaxVersionLevel = int16 count)

        let! response =
            desk.Ask<_, UpdateFeaturesResponse>(UpdateFeaturesRequest(FeatureUpdates = [| wanted |]), 2)

        Expect.equal response.ErrorCode expected $"{count} shards: {response.ErrorMessage}"
    }

let private shardsOf (desk: Desk) (name: string) =
    let topic = desk.Broker.Topics.Find name
    List.init topic.PartitionCount (fun partition -> desk.Broker.Cluster.ShardOf(topic, partition).Index)

let private keyShards (desk: Desk) =
    List.init 50 (fun number -> $"key-{number}")
    |> List.map (fun key -> desk.Broker.Cluster.ShardOf(key).Index, desk.Broker.Cluster.Transactions.ShardOf key)

let private produceToAll (desk: Desk) (topic: string) (partitions: int) (offset: int64) =
    task {
        let! answers =
            desk.Produce(topic, List.init partitions (fun partition -> partition, batch 1))

        Expect.allEqual
            [ for answer in answers -> answer.ErrorCode, answer.BaseOffset ]
            (ErrorCode.None, offset)
            $"topic {topic}"
    }

let private nothingMoves =
    testCaseTask "partitions and keys keep their shards, also at a broker that learns late or starts anew" (fun () ->
        task {
            let space = MemorySpace()
            let! one = openDesk space 9092 2
            let! _ = one.Create("old", 3, [])
            let! late = openDesk space 9093 2
            let keys = keyShards one
            do! produceToAll one "old" 3 0L
            do! raiseTo one 5 ErrorCode.None
            let! _ = one.Create("new", 6, [])
            do! produceToAll one "new" 6 0L
            do! produceToAll late "old" 3 1L
            do! produceToAll late "new" 6 1L

            let! _ =
                late.Broker.Cluster.SubmitAsync(CreatePartitions([| { Topic = "old"; Count = 8 } |], false), patience)

            let! started = openDesk space 9094 2
            do! one.Broker.Cluster.CatchUpCatalogAsync patience
            let grown = shardsOf late "old"
            Expect.equal grown[..2] [ 0; 1; 0 ] "old partitions"
            Expect.isGreaterThan grown[3] 1 "the first new partition is on a new shard"
            Expect.equal (List.sort grown[3..]) [ 0..4 ] "new partitions take turns"

            for desk in [ one; late; started ] do
                Expect.equal (shardsOf desk "old") grown "the old topic"
                Expect.equal (shardsOf desk "new") [ 2; 3; 4; 0; 1; 2 ] "the new topic"
                Expect.equal (keyShards desk) keys "groups and transactional ids"

            do! produceToAll started "old" 3 2L
            do! produceToAll started "new" 6 2L

            for desk in [ one; late; started ] do
                do! close desk
        })

let private lateCoordinator =
    brokersTest "a broker ends a transaction on shards of which it has not heard" 2 1 (fun desks ->
        task {
            let producer = Transactor("tx", false)
            do! producer.Initialize desks[1]
            do! raiseTo desks[0] 3 ErrorCode.None
            let! _ = desks[0].Create("t", 2, [])
            let! _ = producer.Produce(desks[0], "t", [ 0, "a"; 1, "b" ])
            Expect.hasLength desks[1].Broker.Cluster.Shards 1 "the broker is behind"

            // The coordinator is asked directly, since a request would read the catalog for its ACLs.
            do! desks[1].Broker.Cluster.Transactions.CatchUpAsync("tx", patience)

            let! _ =
                desks[1]
                    .Broker.Cluster.Transactions
                    .EndAsync("tx", producer.Id, producer.Epoch, -1L, true, false, patience)

            let! first = readCommitted desks[0] "t" 0
            let! second = readCommitted desks[0] "t" 1
            Expect.equal (first, second) ([ "a" ], [ "b" ]) "committed"
        })

let private refusals =
    testCaseTask "adding stays within the limit, and can be repeated" (fun () ->
        task {
            let options =
                ClusterOptions(AdvertisedHost = "localhost", AdvertisedPort = 9092, NewClusterLevel = 1)

            use! desk = Desk.Open(options = options)
            do! raiseTo desk 3 ErrorCode.None
            do! raiseTo desk 3 ErrorCode.None
            do! raiseTo desk 2 ErrorCode.InvalidUpdateVersion
            do! raiseTo desk 1025 ErrorCode.InvalidUpdateVersion
            let! _ = desk.Create("t", 1, [])
            let! _ = desk.Produce("t", [ 0, batch 1 ])

            Expect.equal
                [ for shard in desk.Broker.Cluster.Shards -> shard.Replica.Current.State.Level ]
                [ 4; 4; 2 ]
                "a shard that is added to an old cluster rises with its first entry"
        })

let private idleRequests =
    testCaseTask "a pass reads only the shards that the broker leads" (fun () ->
        task {
            let space = MemorySpace()
            use! desk = openDesk space 9092 1
            use! other = openDesk space 9093 1
            do! raiseTo other 8 ErrorCode.None
            let cluster = desk.Broker.Cluster
            do! cluster.LookAtNodesAsync()
            let led = cluster.LedShards |> Seq.map _.Index |> Set.ofSeq
            Expect.equal led.Count 4 "half of the shards"

            for shard in other.Broker.Cluster.Shards do
                let! _ =
                    shard.Replica.SubmitAsync(ClaimCompaction(1L, 1L), Tansu.Log.Payload.None, patience)

                ()

            do! cluster.HousekeepAsync()

            Expect.equal
                (set [
                    for shard in cluster.Shards do
                        if shard.Replica.Current.EntryNumber > 0L then
                            shard.Index
                ])
                led
                "the shards that were read"
        })

/// Starts a broker on a store with marks. The logs in `lost` are empty.
let private openMarked (space: MemorySpace) (marks: MemorySpace) (lost: string list) (port: int) =
    let storeOf space =
        new MemoryStore(space, StoreOptions.Default)

    let inner, empty, marks = storeOf space, storeOf (MemorySpace()), storeOf marks

    let store = {
        new IStore with
            member _.Description = "the test's"
            member _.Limits = inner.Limits
            member _.Blobs = inner.Blobs
            member _.Marks = marks.Blobs
            member _.FindClusterAsync token = inner.FindClusterAsync token

            member _.OpenLogAsync(name, token) =
                (if List.contains name lost then empty else inner).OpenLogAsync(name, token)

            member _.GetOrCreateClusterAsync(proposed, token) =
                inner.GetOrCreateClusterAsync(proposed, token)

            member _.DisposeAsync() = inner.DisposeAsync()
    }

    Desk.Open(store = store, options = ClusterOptions(AdvertisedHost = "localhost", AdvertisedPort = port))

let private firstUse =
    testCaseTask "a broker among others reads and checks an added shard only at its first use" (fun () ->
        task {
            let space, marks = MemorySpace(), MemorySpace()
            use! writer = openMarked space marks [] 9092
            do! raiseTo writer 8 ErrorCode.None
            let! _ = writer.Create("t", 8, [])
            let! _ = writer.Create("brief", 1, [])
            do! produceToAll writer "t" 8 0L
            do! writer.Broker.Cluster.HousekeepAsync()
            let! desk = openMarked space marks [] 9093
            let cluster = desk.Broker.Cluster

            let unread () = [
                for shard in cluster.Shards do
                    if shard.Replica.Current.EntryNumber = 0L then
                        shard.Index
            ]

            Expect.equal (unread ()) [ 1..7 ] "after the start"
            do! writer.Broker.Cluster.LookAtNodesAsync()
            let deadline = DateTime.UtcNow + patience

            // The writer answers the cut of its lease in the background.
            while cluster.LedShards.Count = 8 && DateTime.UtcNow < deadline do
                do! Task.Delay 1
                do! cluster.LookAtNodesAsync()

            let others = List.except [ for shard in cluster.LedShards -> shard.Index ] [ 1..7 ]
            Expect.isGreaterThan others.Length 2 "shards of the other broker"
            do! cluster.HousekeepAsync()
            Expect.equal (unread ()) others "after a pass"

            let unused = List.except (shardsOf desk "brief") others
            let! _ = cluster.DeleteTopicsAsync([| ByName "brief" |], patience)
            Expect.equal (unread ()) unused "after the deletion of a topic"

            let partitionOn shard =
                List.findIndex ((=) shard) (shardsOf desk "t")

            let! response =
                desk.Ask<_, FetchResponse>(fetch "t" [ wanted (partitionOn unused[0]) 0L 1000 ], 12)

            let fetched = response.Responses[0].Partitions[0]
            Expect.equal (fetched.HighWatermark, Seq.length (recordsOf fetched)) (1L, 1) "the first fetch"
            let! answers = desk.Produce("t", [ partitionOn unused[1], batch 1 ])
            Expect.equal answers.Head.BaseOffset 1L "the first batch"
            Expect.equal (unread ()) unused[2..] "after their use"
            do! close desk

            use! misled = openMarked space marks [ ClusterShard.LogName unused[0] ] 9093
            let replica = misled.Broker.Cluster.Shards[unused[0]].Replica

            let expectRefused =
                Tansu.PropertyTests.Stores.Helpers.failsWith<StoreRefusedException>

            let claim = ClaimCompaction(1L, 1L)
            do! expectRefused "a command" (fun () -> replica.SubmitAsync(claim, Tansu.Log.Payload.None, patience))
            do! expectRefused "the broker" (fun () -> misled.Broker.Cluster.Completion.WaitAsync patience)
            Expect.equal replica.Current.EntryNumber 0L "nothing is written to a lost log"
        })

let tests =
    testList "added shards" [ nothingMoves; lateCoordinator; refusals; idleRequests; firstUse ]
