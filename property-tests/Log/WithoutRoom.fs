/// Replica on a full store: waiting commands are refused, and refused records are never written later.
module Tansu.PropertyTests.Replica.WithoutRoom

open System
open System.Collections.Concurrent
open System.Threading
open System.Threading.Tasks
open Expecto
open Tansu.Log
open Tansu.Adapters.Stores
open Tansu.Domain
open Tansu.PropertyTests.Replica.Rig
open Tansu.PropertyTests.Replica.ScriptedLog

/// Submits one batch of an idempotent producer.
let private submit (one: Member) (chain: CommandChain) sequence =
    let bytes = recordBatch 1 10

    one.replica.SubmitAsync(
        AppendBatches [| sequenced (partition 0) sequence bytes |],
        Payload [| ReadOnlyMemory bytes |],
        patience,
        chain
    )

let private isFull (pending: Task) =
    task {
        try
            do! pending.WaitAsync patience
            return false
        with :? StoreUnavailableException as refusal ->
            return refusal.IsFull
    }

let private optionsFor (roomPatience: TimeSpan) inlineBytes notice =
    ReplicaOptions(
        FirstBackoff = options.FirstBackoff,
        MaxBackoff = options.MaxBackoff,
        RoomPatience = roomPatience,
        RoomPause = TimeSpan.FromMilliseconds 1.0,
        InlinePayloadBytes = inlineBytes,
        OnNotice = notice
    )

/// Options that refuse commands at once when the store is full.
let private impatient (notice: string -> unit) =
    optionsFor TimeSpan.Zero 1_000_000 notice

let tests =
    testList "without room" [
        testCaseTask "what a full store refuses is told, and does not appear when there is room again" (fun () ->
            task {
                let notices = ConcurrentQueue<string>()
                let! one = openWith (impatient notices.Enqueue) 0L (MemorySpace())
                one.log.Script [ Full; Full ]

                for _ in 1..2 do
                    let! isTold = isFull (append one (partition 0) 3)
                    Expect.isTrue isTold "told"

                let! offset = (append one (partition 0) 3).WaitAsync patience
                Expect.equal offset 0L "the first record there is"

                SpinWait.SpinUntil((fun () -> notices.Count = 2), patience) |> ignore

                Expect.sequenceContainsOrder
                    [ for notice in notices -> notice.Contains "full", notice.Contains "again" ]
                    [ true, false; false, true ]
                    "the operator is told once of each"

                Expect.equal notices.Count 2 "and no more"
            })

        testCaseTask "for a moment a full store is asked again" (fun () ->
            task {
                let patient = optionsFor patience 1_000_000 ignore
                let! one = openWith patient 0L (MemorySpace())
                one.log.Script [ Full; Full; Full ]
                let! offset = (append one (partition 0) 1).WaitAsync patience
                Expect.equal offset 0L "appended, and nobody was told"
            })

        testCaseTask "nobody is told of a full store while an earlier try may still become an entry" (fun () ->
            task {
                let! one = openWith (impatient ignore) 0L (MemorySpace())
                one.log.Script [ StoredButUnknown ]
                let mutable reads = 0

                // The entry is stored but not yet visible, as if the append reached the store late.
                one.log.BeforeRead <-
                    fun () ->
                        reads <- reads + 1

                        if reads = 1 then
                            one.log.Script [ Full; Full ]
                            raise (StoreUnavailableException "scripted")

                        Task.CompletedTask

                let! offset = (append one (partition 0) 1).WaitAsync patience
                Expect.equal offset 0L "it was written, and is acknowledged"
                let! offset = (append one (partition 0) 1).WaitAsync patience
                Expect.equal offset 1L "once"
            })

        testCaseTask
            "an idempotent producer's second batch is refused with its first, though there is room for it"
            (fun () ->
                task {
                    let! one = openWith (impatient ignore) 0L (MemorySpace())
                    let gate = TaskCompletionSource()
                    one.log.Script [ After gate.Task; Full ]
                    let other = append one (partition 1) 1
                    SpinWait.SpinUntil((fun () -> one.log.Appends = 1), patience) |> ignore
                    let chain = CommandChain(HasSequences = true)
                    // The producer sends each batch after the one before was refused, so each needs an entry of its
                    // own.
                    let first = submit one chain 0
                    gate.SetResult()
                    let! _ = other.WaitAsync patience
                    let! isTold = isFull first
                    Expect.isTrue isTold "the first"
                    let! isTold = isFull (submit one chain 1)
                    Expect.isTrue isTold "the second, which would pass for the producer's first"
                    Expect.isTrue chain.IsBroken "the connection is to be closed"
                    let fresh = CommandChain(HasSequences = true)

                    for sequence in 0..1 do
                        let! reply = (submit one fresh sequence).WaitAsync patience
                        Expect.equal reply (BatchesJudged [| Appended(int64 sequence, 0L) |]) "the client's next try"
                })

        testCaseTask
            "a data object that finds no room refuses those whose records are in it, and nobody else"
            (fun () ->
                task {
                    let mutable isFullNow = true

                    let small (inner: IBlobStore) =
                        beforePuts
                            (fun _ ->
                                if isFullNow then
                                    raise (StoreUnavailableException("scripted", IsFull = true))

                                Task.CompletedTask)
                            inner

                    let! one = openThrough small (optionsFor TimeSpan.Zero 150 ignore) 0L (MemorySpace())
                    let refused = append one (partition 0) 100
                    let taken = append one (partition 0) 1
                    let! isTold = isFull refused
                    Expect.isTrue isTold "the large one"
                    let! offset = taken.WaitAsync patience
                    Expect.equal offset 0L "the small one, which needs no object"
                    isFullNow <- false
                    let! offset = (append one (partition 0) 100).WaitAsync patience
                    Expect.equal offset 1L "when there is room"
                })

        for level, records in [ RoomLevel.Short, 75_000; RoomLevel.Full, 10_000 ] do
            testCaseTask $"producers neither block a pass nor take its headroom: {level}" (fun () ->
                task {
                    let space, capacityBytes = MemorySpace(), 4_000_000L

                    use store =
                        new MemoryStore(space, StoreOptions(MemoryCapacityBytes = capacityBytes))

                    let patient =
                        ReplicaOptions(
                            RoomPatience = TimeSpan.FromHours 1.0,
                            InlinePayloadBytes = 150,
                            Room = StoreRoom(Disk = store.Room)
                        )

                    let! one = openOn store id patient 0L

                    while store.Room.Look() < level do
                        do! append one (partition 0) 10_000 :> Task

                    store.Room.NoteMade()
                    store.Room.IsMakingRoom <- true

                    // A pass can start a producer's upload, which must not inherit its rights.
                    BackgroundTraffic.IsCurrent <- true

                    for _ in 1..10 do
                        let! isRejected = isFull (append one (partition 0) records)
                        Expect.isTrue isRejected "records that need the headroom"

                    let freeBytes = capacityBytes - space.Usage.Bytes
                    Expect.isGreaterThan freeBytes (store.Room.WorkingBytes / 3L) "free bytes"
                    let segment = Buffers.ReadOnlySequence(Array.zeroCreate<byte>(int freeBytes))
                    do! store.Blobs.PutAsync("data/segment", segment, CancellationToken.None)
                })

        testCaseTask "records that are uploaded already need no more room" (fun () ->
            task {
                use store =
                    new MemoryStore(MemorySpace(), StoreOptions(MemoryCapacityBytes = 1_000_000L))

                let uploaded = Buffers.ReadOnlySequence(Array.zeroCreate<byte> 920_000)
                do! store.Blobs.PutAsync("data/records", uploaded, CancellationToken.None)
                Expect.equal (store.Room.Admit(920_000L, 920_000L)) RoomLevel.Short "the uploaded records"
                Expect.equal (store.Room.Admit(50_000L, 0L)) RoomLevel.Full "further records"
            })
    ]
