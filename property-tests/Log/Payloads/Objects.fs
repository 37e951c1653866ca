/// Record batches in data objects: bundled, uploaded before their entry, uploaded again, and collected as garbage.
module Tansu.PropertyTests.Replica.Objects

open System
open System.Buffers
open System.Threading
open System.Threading.Tasks
open Expecto
open Tansu.Engine
open Tansu.Domain.Writers
open Tansu.Log
open Tansu.Adapters.Stores
open Tansu.Domain
open Tansu.PropertyTests.Host
open Tansu.PropertyTests.Replica.Rig
open Tansu.PropertyTests.Replica.ScriptedLog

/// Three of these batches fit into an entry and ten into a data object. Five are enough to start an upload while an
/// entry is appended.
let private batchBytes = (recordBatch 1 10).Length

let private bundling =
    ReplicaOptions(
        FirstBackoff = options.FirstBackoff,
        MaxBackoff = options.MaxBackoff,
        InlinePayloadBytes = 3 * batchBytes,
        DataObjectBytes = 10 * batchBytes
    )

let private listed (blobs: IBlobStore) prefix =
    task {
        let names = ResizeArray<string>()
        let found = blobs.ListAsync(prefix, CancellationToken.None).GetAsyncEnumerator()
        let mutable more = true

        while more do
            match! found.MoveNextAsync() with
            | true -> names.Add found.Current.Name
            | false -> more <- false

        return List.ofSeq names
    }

let private sources (one: Member) key = [
    for chunk in (Shard.partition key one.replica.Current.State).Chunks do
        chunk.Source
]

/// Holds uploads until the gate for their number of batches opens. Concurrent uploads may arrive in any order.
let private waitingFor (gates: Map<int, Task>) =
    beforePuts (fun content -> gates[int content.Length / batchBytes])

/// Submits `count` batches while the log's first append waits, so that they are committed together.
let private flushOf count =
    task {
        let! one = openWith bundling 1_000_000L (MemorySpace())
        let gate = TaskCompletionSource()
        one.log.Script [ After gate.Task ]
        let first = append one (partition 0) 1
        SpinWait.SpinUntil(fun () -> one.log.Appends = 1)
        let others = [ for index in 1..count -> append one (partition index) 1 ]
        gate.SetResult()
        let! _ = first.WaitAsync patience
        let! _ = (Task.WhenAll others).WaitAsync patience
        let! objects = listed one.blobs "data/shard-0/"
        return one, objects
    }

let private flushes =
    testList "a flush" [
        for batches, objects in [ 1, 0; 3, 0; 4, 1; 5, 1; 8, 1; 10, 2; 25, 5 ] do
            testCaseTask
                $"of {batches} batches for as many partitions is {objects} data object(s) and one entry"
                (fun () ->
                    task {
                        let! one, stored = flushOf batches
                        Expect.equal one.replica.Current.EntryNumber 2L "entries"
                        Expect.equal stored.Length objects "objects"

                        for index in 1..batches do
                            let state = Shard.partition (partition index) one.replica.Current.State
                            let! records = one.reader.ReadAsync(state, 0L, 10_000, true, CancellationToken.None)
                            Expect.equal records.Length batchBytes "it reads back"
                    })

        testCaseTask "waits for the objects that were begun during the append before it, not for the next" (fun () ->
            task {
                let five, four = TaskCompletionSource(), TaskCompletionSource()
                let gates = Map [ 5, five.Task; 4, four.Task ]
                let! one = openThrough (waitingFor gates) bundling 1_000_000L (MemorySpace())
                let appending = TaskCompletionSource()
                one.log.Script [ After appending.Task ]
                let first = append one (partition 0) 1
                SpinWait.SpinUntil(fun () -> one.log.Appends = 1)
                let begun = [ for index in 1..5 -> append one (partition index) 1 ]
                let next = [ for index in 6..9 -> append one (partition index) 1 ]
                appending.SetResult()
                let! _ = first.WaitAsync patience
                five.SetResult()
                let! _ = (Task.WhenAll begun).WaitAsync patience
                Expect.isFalse (next |> List.exists _.IsCompleted) "their object is still on its way"
                four.SetResult()
                let! _ = (Task.WhenAll next).WaitAsync patience
                Expect.equal one.replica.Current.EntryNumber 3L "entries"
            })

        testCaseTask "starts no upload within the commit interval unless an object is full" (fun () ->
            task {
                let time, interval = ManualTime(), TimeSpan.FromMilliseconds 250.0

                let paced =
                    ReplicaOptions(
                        InlinePayloadBytes = 10 * batchBytes + 1,
                        DataObjectBytes = 10 * batchBytes + 1,
                        CommitInterval = interval,
                        TimeProvider = time
                    )

                let! one = openWith paced 1_000_000L (MemorySpace())
                let! _ = append one (partition 0) 1

                for batches, objects in [ 9, 0; 12, 1 ] do
                    let waiting = [ for index in 1..batches -> append one (partition index) 1 ]
                    let all = Task.WhenAll waiting

                    do!
                        Tansu.PropertyTests.Waiting.eventually "the commit" (fun () ->
                            time.Advance(interval / 10.0)
                            all.IsCompleted)

                    let! stored = listed one.blobs "data/shard-0/"
                    Expect.hasLength stored objects $"data objects after {batches} batches"
            })

        testCaseTask "of 2 MB is one entry, unless a broker without a link competes for the log" (fun () ->
            task {
                let space, large = MemorySpace(), ReplicaOptions(DataObjectBytes = 8 * 1024 * 1024)
                let! one = openWith large 0L space
                let! other = openWith large 0L space
                let bytes = recordBatch 1 2_000_000

                let write () =
                    let payload = Payload [| ReadOnlyMemory bytes |]
                    one.replica.SubmitAsync(appendCommand (partition 0) 1 bytes, payload, patience)

                let! _ = write ()
                let! _ = append other (partition 1) 1
                do! one.replica.CatchUpAsync patience
                let! _ = append one (partition 1) 1
                let! _ = write ()
                Expect.equal (sources one (partition 0) |> List.map _.IsInlineEntry) [ true; false ] "in an entry"
            })

        testCaseTask "of 2 MB that loses a race is uploaded before its next attempt" (fun () ->
            task {
                let space, large = MemorySpace(), ReplicaOptions(DataObjectBytes = 8 * 1024 * 1024)
                let! one = openWith large 0L space
                let! other = openWith large 0L space
                let! _ = append other (partition 0) 1
                let bytes = recordBatch 1 2_000_000
                let payload = Payload [| ReadOnlyMemory bytes |]

                let! _ =
                    one.replica.SubmitAsync(appendCommand (partition 1) 1 bytes, payload, patience)

                Expect.equal (sources one (partition 1) |> List.map _.IsInlineEntry) [ false ] "in an entry"
                let state = Shard.partition (partition 1) one.replica.Current.State
                let! records = other.reader.ReadAsync(state, 0L, 1, true, CancellationToken.None)
                Expect.isTrue (records.Joined().ToArray()[16..] = bytes[16..]) "the batch"
            })

        testCaseTask "of 2 MB is uploaded after a slow entry, and is an entry again after a quick upload" (fun () ->
            task {
                let speed = ref Speed.unknown

                let large =
                    ReplicaOptions(DataObjectBytes = 8 * 1024 * 1024, IsShared = false, Speed = fun () -> speed.Value)

                let! one = openWith large 0L (MemorySpace())
                let bytes = recordBatch 1 2_000_000

                for seconds in [ 1.0; 0.01; 0.01 ] do
                    let payload = Payload [| ReadOnlyMemory bytes |]

                    let! _ =
                        one.replica.SubmitAsync(appendCommand (partition 0) 1 bytes, payload, patience)

                    speed.Value <- Speed.afterWrite 0.0 bytes.LongLength seconds true speed.Value

                let places = sources one (partition 0) |> List.map _.IsInlineEntry
                Expect.equal places [ true; false; true ] "in an entry"
            })

        for intervalMs, perSecond, isInline in [ 30.0, 10, true; 30.0, 20, false; 100.0, 20, true ] do
            testCaseTask
                $"of 3 MB, after {2 * perSecond} MB/s, every {intervalMs} ms, is an entry: {isInline}"
                (fun () ->
                    task {
                        let time = ManualTime()

                        let large =
                            ReplicaOptions(
                                DataObjectBytes = 8 * 1024 * 1024,
                                CommitInterval = TimeSpan.FromMilliseconds intervalMs,
                                TimeProvider = time,
                                IsShared = false
                            )

                        let! one = openWith large 0L (MemorySpace())

                        let writeAfter (pauseMs: float) length =
                            time.Advance(TimeSpan.FromMilliseconds pauseMs)
                            let bytes = recordBatch 1 length
                            let payload = Payload [| ReadOnlyMemory bytes |]
                            one.replica.SubmitAsync(appendCommand (partition 0) 1 bytes, payload, patience)

                        for _ in 1..9 do
                            let! _ = writeAfter 100.0 (perSecond * 200_000)
                            ()

                        let! _ = writeAfter 100.0 3_000_000
                        let! _ = writeAfter 5000.0 3_000_000
                        let places = sources one (partition 0) |> List.map _.IsInlineEntry
                        Expect.equal places[9..] [ isInline; true ] "under load, and after a pause"
                    })

        testCaseTask "at a high rate commits the finished uploads, while a later one is in flight" (fun () ->
            task {
                let time, late = ManualTime(), TaskCompletionSource()

                let large =
                    ReplicaOptions(DataObjectBytes = 8 * 1024 * 1024, TimeProvider = time, IsShared = false)

                let holds =
                    beforePuts (fun content ->
                        if content.Length < 3_000_000L then
                            late.Task
                        else
                            Task.CompletedTask)

                let! one = openThrough holds large 0L (MemorySpace())

                let write length =
                    let bytes = recordBatch 1 length
                    let payload = Payload [| ReadOnlyMemory bytes |]
                    one.replica.SubmitAsync(appendCommand (partition 0) 1 bytes, payload, Timeout.InfiniteTimeSpan)

                for _ in 1..12 do
                    time.Advance(TimeSpan.FromMilliseconds 100.0)
                    let! _ = write 4_000_000
                    ()

                let before, gate = one.log.Appends, TaskCompletionSource()
                one.log.Script [ After gate.Task ]
                let first = write 10
                SpinWait.SpinUntil(fun () -> one.log.Appends > before)
                let finished, inFlight = write 4_000_000, write 2_500_000
                gate.SetResult()
                let! _ = (Task.WhenAll [ first; finished ]).WaitAsync patience
                Expect.isFalse inFlight.IsCompleted "the later batch"
                late.SetResult()
                let! _ = inFlight.WaitAsync patience
                Expect.equal (one.log.Appends - before) 3 "entries"
            })

        testCaseTask "on a thin line commits a finished upload, while a later one is in flight" (fun () ->
            task {
                let time, ten, eleven = ManualTime(), TaskCompletionSource(), TaskCompletionSource()

                let thin =
                    ReplicaOptions(DataObjectBytes = 10_000, InlinePayloadBytes = 3000, TimeProvider = time)

                let holds =
                    beforePuts (fun content -> if content.Length < 11_000L then ten.Task else eleven.Task)

                let! one = openThrough holds thin 0L (MemorySpace())

                let write length =
                    let bytes = recordBatch 1 length
                    let payload = Payload [| ReadOnlyMemory bytes |]
                    one.replica.SubmitAsync(appendCommand (partition 0) 1 bytes, payload, Timeout.InfiniteTimeSpan)

                let gate = TaskCompletionSource()
                one.log.Script [ After gate.Task ]
                let first = write 10
                SpinWait.SpinUntil(fun () -> one.log.Appends = 1)
                let finished, inFlight = write 10_000, write 11_000
                gate.SetResult()
                let! _ = first.WaitAsync patience
                time.Advance(TimeSpan.FromSeconds 2.0)
                ten.SetResult()
                let! _ = finished.WaitAsync patience
                Expect.isFalse inFlight.IsCompleted "the later batch"
                eleven.SetResult()
                let! _ = inFlight.WaitAsync patience
                Expect.equal one.replica.Current.EntryNumber 3L "entries"
            })

        testCaseTask "reads back the same on a broker that did not write it" (fun () ->
            task {
                let space = MemorySpace()
                let! one = openWith bundling 0L space
                let values = [ for index in 0..24 -> append one (partition 0) (1 + index % 3) ]
                let! offsets = (Task.WhenAll values).WaitAsync patience
                Expect.equal (Array.sort offsets) offsets "in order"
                let! other = openWith bundling 0L space
                let state = Shard.partition (partition 0) other.replica.Current.State

                let! records =
                    other.reader.ReadAsync(state, 0L, 1_000_000, true, CancellationToken.None)

                let total =
                    [ for index in 0..24 -> (recordBatch (1 + index % 3) 10).Length ] |> List.sum

                Expect.equal records.Length total "every byte"
            })

        testCaseTask "is read from memory by the broker that wrote it" (fun () ->
            task {
                let! one, _ = flushOf 10
                let! names = listed one.blobs ""
                do! one.blobs.DeleteAsync(ResizeArray names, CancellationToken.None)
                let state = Shard.partition (partition 5) one.replica.Current.State
                let! records = one.reader.ReadAsync(state, 0L, 10_000, true, CancellationToken.None)
                Expect.equal records.Length batchBytes "although the object is gone"
            })
    ]

let private collecting =
    testList "collecting" [
        testCaseTask "a commit never refers to an object that may have been collected: it uploads it again" (fun () ->
            task {
                let space = MemorySpace()
                let! one = openWith bundling 0L space
                let! other = openWith bundling 0L space
                let gate = TaskCompletionSource()
                // The data object is uploaded and the append has begun, but another broker's collection is committed
                // first.
                one.log.Script [ After gate.Task ]
                let pending = append one (partition 0) 40
                SpinWait.SpinUntil(fun () -> one.log.Appends = 1)
                let! before = listed one.blobs "data/"
                Expect.hasLength before 1 "uploaded ahead"
                let horizon = DateTimeOffset.UtcNow.AddMinutes(1.0).ToUnixTimeMilliseconds()
                let! _ = other.replica.SubmitAsync(CollectObjects horizon, Payload.None, patience)
                do! other.blobs.DeleteAsync(ResizeArray before, CancellationToken.None)
                gate.SetResult()
                let! offset = pending.WaitAsync patience
                Expect.equal offset 0L "accepted"
                let! after = listed one.blobs "data/"

                let isNew =
                    match sources one (partition 0) with
                    | [ DataObject name ] -> after = [ name ] && not (List.contains name before)
                    | _ -> false

                Expect.isTrue isNew "under a new name"
                let state = Shard.partition (partition 0) one.replica.Current.State
                let! records = one.reader.ReadAsync(state, 0L, 10_000, true, CancellationToken.None)
                Expect.isGreaterThan records.Length 0 "it reads back"
            })

        testCaseTask
            "deletes what nothing refers to once it is old, keeps the rest, and writes nothing when there is nothing"
            (fun () ->
                task {
                    let time = ManualTime()
                    let space = MemorySpace()
                    let store = new MemoryStore(space, StoreOptions(TimeProvider = time)) :> IStore

                    let cluster () =
                        Cluster.OpenAsync(
                            store,
                            ClusterOptions(AdvertisedHost = "localhost", AdvertisedPort = 9092, TimeProvider = time),
                            CancellationToken.None
                        )

                    let entries (cluster: Cluster) =
                        cluster.Shards[0].Replica.Current.EntryNumber

                    let! one = cluster ()

                    let nowMs () =
                        time.GetUtcNow().ToUnixTimeMilliseconds()

                    let name (atMs: int64) =
                        DataObjectName.Make("shard-0", atMs, Guid.Empty, 1L)

                    let old = name (nowMs () - 1L)
                    let young = name (nowMs () + 6_000_000L)
                    let foreign = DataObjectName.Make("shard-1", nowMs () - 1L, Guid.Empty, 1L)

                    for name in [ old; young; foreign ] do
                        do! store.Blobs.PutAsync(name, ReadOnlySequence [| 1uy |], CancellationToken.None)

                    do! one.HousekeepAsync()
                    Expect.equal (entries one) 0L "nothing is old yet, so nothing is written"

                    // Advance the clock only while no cluster is open. An open cluster would start housekeeping by
                    // itself and could reach a deadline half-way.
                    do! one.DisposeAsync()
                    time.Advance(TimeSpan.FromMinutes 61.0)
                    let! two = cluster ()
                    do! two.HousekeepAsync()
                    let! left = listed store.Blobs "data/"
                    Expect.equal left [ young; foreign ] "only the old one of this shard is gone"
                    Expect.equal (entries two) 1L "the log says so"
                    do! two.HousekeepAsync()
                    Expect.equal (entries two) 1L "and only once"
                    do! two.DisposeAsync()
                })
    ]

let tests = testList "objects" [ flushes; collecting ]
