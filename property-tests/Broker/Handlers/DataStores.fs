/// A cluster with a data store: what goes there, what happens while it is away, and which stores are refused.
module Tansu.PropertyTests.Handlers.DataStores

open System
open System.Threading.Tasks
open Expecto
open Tansu.Engine
open Tansu.Adapters.Stores
open Tansu.Codec
open Tansu.Codec.Messages
open Tansu.Codec.Records
open Tansu.Domain
open Tansu.PropertyTests.Clocks
open Tansu.PropertyTests.Handlers.Desk
open Tansu.PropertyTests.Handlers.TransactionRig
open Tansu.PropertyTests.Host
open Tansu.PropertyTests.Stores.Helpers

/// The content of a store that can be away.
type private Place() =
    let space = MemorySpace()
    member val IsAway = false with get, set

    /// Opens the store on a clock that is an hour behind, so that every object is old enough to move.
    member _.Direct =
        new MemoryStore(space, StoreOptions(TimeProvider = ShiftedTime(TimeSpan.FromHours -1.0)))

    member this.Names = namesOf this.Direct.Blobs "data/"

    member this.Open() : Task<IStore> =
        let inner = this.Direct

        let answer (request: unit -> 'Result) =
            if this.IsAway then
                raise (StoreUnavailableException "the store is away")

            request ()

        let blobs = {
            new IBlobStore with
                member _.PutAsync(name, bytes, token) =
                    answer (fun () -> inner.Blobs.PutAsync(name, bytes, token))

                member _.ReadAsync(name, position, bytes, token) =
                    answer (fun () -> inner.Blobs.ReadAsync(name, position, bytes, token))

                member _.DeleteAsync(names, token) =
                    answer (fun () -> inner.Blobs.DeleteAsync(names, token))

                member _.ListAsync(prefix, token) =
                    answer (fun () -> inner.Blobs.ListAsync(prefix, token))
        }

        answer (fun () ->
            Task.FromResult
                {
                    new IStore with
                        member _.Description = "the test's"
                        member _.Limits = inner.Limits
                        member _.Blobs = blobs
                        member _.FindClusterAsync token = inner.FindClusterAsync token
                        member _.OpenLogAsync(name, token) = inner.OpenLogAsync(name, token)

                        member _.GetOrCreateClusterAsync(proposed, token) =
                            inner.GetOrCreateClusterAsync(proposed, token)

                        member _.DisposeAsync() = inner.DisposeAsync()
                })

/// Starts a broker without a cache. Batches above 100 kB become data objects.
let private startWith (backlogBytes: int64) (first: Place) (data: Place option) =
    let options =
        ClusterOptions(
            AdvertisedHost = "localhost",
            AdvertisedPort = 9092,
            ClusterId = "same",
            CacheBytes = 0L,
            MaxEntryBytes = 100_000,
            DataStoreBacklogBytes = backlogBytes,
            DefaultHistory = TimeSpan.Zero
        )

    let store: IStore =
        match data with
        | Some data -> new TwoStores(first.Direct, new DataStoreConnection((fun _ -> data.Open()), TimeProvider.System))
        | None -> first.Direct

    Desk.Open(store = store, options = options)

let private start = startWith Int64.MaxValue

let private startWithSmallBacklog = startWith 50_000L

let private produce (desk: Desk) (bytes: int) =
    task {
        let now = DateTimeOffset.UtcNow.ToUnixTimeMilliseconds()
        let! answers = desk.Produce("t", [ 0, batchAt CompressionCodec.None now 1 bytes ])
        return answers.Head.ErrorCode
    }

let private write (desk: Desk) (sizes: int list) =
    task {
        for bytes in sizes do
            let! error = produce desk bytes
            Expect.equal error ErrorCode.None "produced"
    }

let private expectRecords (desk: Desk) (offset: int64) (sizes: int list) =
    task {
        let! data = fetchFrom desk 0y "t" 0 offset
        Expect.equal [ for _, value in recordsOf data -> value.Length ] sizes $"the records: {data.ErrorCode}"
    }

let private expectRefused (text: string) (starting: unit -> Task<Desk>) =
    task {
        let! refusal = failure<StoreRefusedException> text (fun () -> starting ())
        Expect.stringContains refusal.Message text "the reason"
    }

let private emptying =
    testCaseTask "records of any size leave the first store, and are read from the data store" (fun () ->
        task {
            let first, data = Place(), Place()
            use! desk = start first (Some data)
            let! _ = desk.Create("t", 1, [])
            data.IsAway <- true
            do! write desk [ 10; 200_000; 20 ]
            do! expectRecords desk 0L [ 10; 200_000; 20 ]
            data.IsAway <- false

            for _ in 1..3 do
                do! desk.Broker.Cluster.HousekeepAsync()

            let! left = first.Names
            Expect.isEmpty left "objects in the first store"
            let! log = first.Direct.OpenLogAsync("shard-0", none)
            do! failsWith<EntryMissingException> "entries are trimmed" (fun () -> readPayload log 3L 0 1)
            use! other = start first (Some data)
            do! expectRecords other 0L [ 10; 200_000; 20 ]
        })

let private large =
    testCaseTask "a large payload goes straight to the data store, unless that is away" (fun () ->
        task {
            let first, data = Place(), Place()
            use! desk = start first (Some data)
            let! _ = desk.Create("t", 1, [ "max.message.bytes", "6000000" ])

            for isAway, bytes, expected in
                [ false, 200_000, (1, 0); false, 5_000_000, (1, 1); true, 5_000_001, (2, 1) ] do
                data.IsAway <- isAway
                do! write desk [ bytes ]
                let! inFirst = first.Names
                let! inData = data.Names
                Expect.equal (inFirst.Length, inData.Length) expected $"objects after {bytes} bytes"

            data.IsAway <- false

            for offset, bytes in [ 1L, 5_000_000; 2L, 5_000_001 ] do
                let! fetched = fetchFrom desk 0y "t" 0 offset
                Expect.equal (snd (Seq.head (recordsOf fetched))).Length bytes "the record"
        })

let private bypassing =
    testCaseTask "a topic bypasses the log store while it has the setting, unless the data store is away" (fun () ->
        task {
            let first, data = Place(), Place()
            use! desk = start first (Some data)
            let! _ = desk.Create("t", 1, [ TopicConfig.BypassLogStore, "true" ])
            let! _ = desk.Create("fast", 1, [])
            let now = DateTimeOffset.UtcNow.ToUnixTimeMilliseconds()
            let! _ = desk.Produce("fast", [ 0, batchAt CompressionCodec.None now 1 10 ])

            for isAway, bytes, expected in [ false, 10, (0, 1); false, 20, (0, 2); true, 30, (1, 2) ] do
                data.IsAway <- isAway
                do! write desk [ bytes ]
                let! inFirst = first.Names
                let! inData = data.Names
                Expect.equal (inFirst.Length, inData.Length) expected $"objects after {bytes} bytes"

            data.IsAway <- false
            use! other = start first (Some data)
            do! expectRecords other 0L [ 10; 20; 30 ]
        })

let private silent =
    testCaseTask
        "producers wait only once for a data store that does not answer, and it is tried again later"
        (fun () ->
            task {
                let time, first, asked = ManualTime(), Place().Direct.Blobs, ResizeArray<string>()

                let data = {
                    new IBlobStore with
                        member _.PutAsync(name, _, token) =
                            asked.Add name
                            ValueTask(Task.Delay(-1, token))

                        member _.ReadAsync(_, _, _, _) = failtest "a read"
                        member _.DeleteAsync(_, _) = failtest "a deletion"
                        member _.ListAsync(_, _) = failtest "a listing"
                }

                let payloads = LargePayloadBlobs(first, data, time, 1)

                for name, after in [ "a", TimeSpan.Zero; "b", LargePayloadBlobs.Pause; "c", TimeSpan.Zero ] do
                    let putting = payloads.PutAsync(name, sequence [| 1uy |], none).AsTask()
                    time.Advance LargePayloadBlobs.Patience
                    do! putting.WaitAsync patience
                    time.Advance after

                let! stored = namesOf first ""
                Expect.equal (List.ofSeq asked, stored) ([ "a"; "c" ], [ "a"; "b"; "c" ]) "asked for, and stored"
            })

let private away =
    testCaseTask "while the data store is away, brokers start and producers go on up to the backlog" (fun () ->
        task {
            let first, data = Place(), Place()
            let! before = start first (Some data)
            let! _ = before.Create("t", 1, [])
            do! write before [ 10 ]
            do! close before
            data.IsAway <- true
            use! desk = startWithSmallBacklog first (Some data)
            let cluster = desk.Broker.Cluster

            for _ in 1..2 do
                do! cluster.DataStore.MeasureAsync()
                do! write desk [ 30_000 ]

            do! expectRecords desk 1L [ 30_000; 30_000 ]
            do! cluster.DataStore.MeasureAsync()
            let! error = produce desk 1
            Expect.equal error ErrorCode.KafkaStorageError "beyond the backlog"

            let! refused = desk.Produce("t", [ 0, FirstBatches.sequenced 7L 0s 0 ])
            Expect.stringContains refused.Head.ErrorMessage "--data-store-backlog" "the remedy"

            data.IsAway <- false
            do! cluster.HousekeepAsync()
            do! cluster.DataStore.MeasureAsync()
            let! next = desk.Produce("t", [ 0, FirstBatches.sequenced 7L 0s 1 ])
            Expect.equal next.Head.ErrorCode ErrorCode.NotEnoughReplicas "the next batch does not overtake it"
            do! write desk [ 5 ]
            do! expectRecords desk 0L [ 10; 30_000; 30_000; 5 ]
        })

let private remembered =
    testCaseTask "a broker counts the backlog of objects from before its start" (fun () ->
        task {
            let first, data = Place(), Place()
            let! before = start first (Some data)
            let! _ = before.Create("t", 1, [])
            data.IsAway <- true
            do! write before [ 200_000 ]
            do! before.Broker.Cluster.DataStore.MeasureAsync()
            do! close before
            do! Task.Delay 2
            use! desk = startWithSmallBacklog first (Some data)
            do! desk.Broker.Cluster.DataStore.MeasureAsync()
            let! error = produce desk 1
            Expect.equal error ErrorCode.KafkaStorageError "beyond the backlog"
        })

let private refusals =
    testCaseTask "a missing, empty, foreign or swapped data store is refused" (fun () ->
        task {
            let first, data, foreignFirst, foreign, empty =
                Place(), Place(), Place(), Place(), Place()

            use! _own = start first (Some data)
            do! Task.Delay 2
            use! _other = start foreignFirst (Some foreign)
            do! expectRefused "specify it with --data-store" (fun () -> start first None)
            do! expectRefused "is empty" (fun () -> start first (Some empty))
            do! expectRefused "belongs to cluster same" (fun () -> start first (Some foreign))
            do! expectRefused "belongs to cluster same" (fun () -> start (Place()) (Some foreign))
            do! expectRefused "holds the logs" (fun () -> start first (Some first))
            do! expectRefused "is the data store of" (fun () -> start data None)
            let! label = empty.Direct.FindClusterAsync none
            Expect.isNull label "a refused store stays empty"

            // A wrong store that was away at the start ends the broker before an object is written.
            foreign.IsAway <- true
            use! misled = start first (Some foreign)
            let! _ = misled.Create("t", 1, [])
            do! write misled [ 10 ]
            foreign.IsAway <- false
            let! _ = Task.WhenAny(misled.Broker.Cluster.HousekeepAsync())

            do!
                failsWith<StoreRefusedException> "the broker" (fun () ->
                    misled.Broker.Cluster.Completion.WaitAsync patience)

            let! written = foreign.Names
            Expect.isEmpty written "objects in the wrong store"
        })

let private gaining =
    testCaseTask "a cluster gains a data store: its segments move, and a broker without the store ends" (fun () ->
        task {
            let first, data = Place(), Place()
            use! old = start first None
            let! _ = old.Create("t", 1, [])

            for size in 1..3 do
                do! write old [ size ]
                do! old.Broker.Cluster.HousekeepAsync()

            let! segments = first.Names
            Expect.isGreaterThan segments.Length 2 "segments"
            use! desk = start first (Some data)
            do! expectRecords desk 0L [ 1; 2; 3 ]
            do! old.Broker.Cluster.CatchUpCatalogAsync patience

            do!
                failsWith<StoreRefusedException> "the old broker" (fun () ->
                    old.Broker.Cluster.Completion.WaitAsync patience)

            do! desk.Broker.Cluster.HousekeepAsync()
            let! left = first.Names
            let! moved = data.Names
            Expect.equal (left, moved) ([], segments) "the objects"
            do! expectRecords desk 0L [ 1; 2; 3 ]
        })

let private listing =
    testCaseTask "a listing has each object once and in order, also if they move meanwhile" (fun () ->
        task {
            let first, data = Place().Direct.Blobs, Place().Direct.Blobs
            let both = TwoStoreBlobs(first, data)

            for store, names in [ first, "acdg"; data, "bcef" ] do
                for name in names do
                    do! store.PutAsync(string name, sequence [| byte name |], none)

            let listed = ResizeArray()
            let listing = both.ListAsync("", none).GetAsyncEnumerator()

            while! listing.MoveNextAsync() do
                listed.Add listing.Current.Name
                let! _ = both.MoveAsync("", (fun _ -> true), 2L, none)
                ()

            Expect.equal (String.concat "" listed) "abcdefg" "the listing"
            let! moved = namesOf data ""
            Expect.equal moved (List.ofSeq listed) "all have moved"
        })

let tests =
    testList "data stores" [
        emptying
        large
        bypassing
        silent
        away
        remembered
        refusals
        gaining
        listing
    ]
