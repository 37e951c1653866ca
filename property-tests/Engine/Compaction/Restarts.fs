/// The maintenance of a broker that has just started: the claim and backlog of its predecessor, and its first erasure.
module Tansu.PropertyTests.Replica.Restarts

open System
open System.Threading
open System.Threading.Tasks
open Expecto
open Tansu.Adapters.Stores
open Tansu.Domain
open Tansu.Engine.Compaction
open Tansu.Log
open Tansu.PropertyTests
open Tansu.PropertyTests.Host
open Tansu.PropertyTests.Replica.Compacting
open Tansu.PropertyTests.Replica.Rig

let private run (compactor: Compactor) =
    compactor.Maintain(CancellationToken.None).WaitAsync(patience).Result

/// Tells a compactor of a commit with this many bytes of records.
let private noteRecords (compactor: Compactor) (bytes: int) =
    let appended =
        ShardEvent.BatchAppended {
            Partition = partition 0
            BaseOffset = 0L
            LastOffsetDelta = 0
            DataObject = "data/shard-0/1"
            Position = 0
            Length = bytes
            MaxTimestampMs = 1L
            ProducerId = -1L
            ProducerEpoch = -1s
            BaseSequence = -1
            Transaction = 0L
        }

    compactor.OnCommitted(1L, [| appended |])

/// A shard whose runs begin early after 10,000 bytes.
type private Scene() =
    let time = ManualTime()
    let one = (openWith (ReplicaOptions(TimeProvider = time)) 0L (MemorySpace())).Result

    member val Wakes = 0 with get, set

    member this.Start() =
        let options =
            CompactorOptions(TimeProvider = time, MostRest = TimeSpan.Zero, BacklogBytes = 10_000L)

        let compactor = compactorWith options kept one
        compactor.OnBacklog <- fun () -> this.Wakes <- this.Wakes + 1
        compactor

    member _.Append(bytes: int) =
        (appendLarge one (partition 0) bytes).Wait()

    /// Whether a run merges a new batch after this time.
    member this.Merges(compactor: Compactor, afterSeconds: float) =
        time.Advance(TimeSpan.FromSeconds afterSeconds)
        this.Append 100
        (run compactor).ChunksReplaced > 0L

let private claims = [
    testCase "waits 30 s for the claim of its predecessor" (fun () ->
        let scene = Scene()
        Expect.isTrue (scene.Merges(scene.Start(), 0.0)) "the predecessor"
        let next = scene.Start()
        Expect.equal [ scene.Merges(next, 29.0); scene.Merges(next, 2.0) ] [ false; true ] "the runs"
        Expect.equal scene.Wakes 0 "early runs")

    testCase "repeats a rejected run while it has a backlog, until the other broker has been silent for 30 s" (fun () ->
        let scene = Scene()
        let other, next = scene.Start(), scene.Start()
        Expect.isTrue (scene.Merges(other, 0.0)) "the other broker"
        Expect.isFalse (scene.Merges(next, 100.0)) "without a backlog"
        Expect.isTrue (scene.Merges(other, 0.0)) "the other broker again"
        noteRecords next 10_000

        for _ in 1..4 do
            Expect.isTrue (scene.Merges(other, 11.0)) "a working broker keeps its claim"
            Expect.isFalse (scene.Merges(next, 20.0)) "beside a working broker"

        Expect.equal scene.Wakes 5 "early runs"
        Expect.isTrue (scene.Merges(next, 11.0)) "when the other broker has stopped"
        Expect.equal scene.Wakes 5 "early runs afterwards")

    testCase "counts the backlog of its predecessor" (fun () ->
        let scene = Scene()
        scene.Append 6000
        noteRecords (scene.Start()) 6000
        Expect.equal scene.Wakes 1 "early runs")
]

/// Whether the first erasure empties a segment with deleted records before it compacts the other records by key.
let private erasesFirst (memoryBytes: int64) =
    let beforePut = ref ignore

    let onPut _ =
        beforePut.Value()
        Task.CompletedTask

    let one = (openThrough (beforePuts onPut) options 0L (MemorySpace())).Result

    for number in [ 0; 0; 0; 1 ] do
        (appendLarge one (partition number) 10_000).Wait()

    run (compactorWith (CompactorOptions(MostRest = TimeSpan.Zero)) kept one)
    |> ignore

    let stateOf () =
        Shard.partition (partition 0) one.replica.Current.State

    let shared = (stateOf ()).Chunks[0].Source

    let deletion =
        ShardCommand.DeleteRecords [| { Partition = partition 1; BeforeOffset = 1L } |]

    one.replica.SubmitAsync(deletion, Payload.None, patience).Wait()
    let sources = ResizeArray()

    beforePut.Value <-
        fun () ->
            if (stateOf ()).CleanedToOffset = 0L then
                sources.Add((stateOf ()).Chunks[0].Source)

    let waking =
        CompactorOptions(
            MemoryBytes = memoryBytes,
            MostRest = TimeSpan.Zero,
            ClaimLease = TimeSpan.Zero,
            ErasePeriod = TimeSpan.FromDays 1.0,
            CreatedAtMs = 0L,
            Guard = Func<_>(fun () -> { DoubtsClock = false; IsNewCopy = false; IsWaking = true })
        )

    let counts = run (compactorWith waking { kept with Compacts = true } one)
    Expect.equal counts.RecordsRemoved 2L "replaced records"
    Seq.last sources <> shared

let tests =
    testList "a restarted broker" [
        yield! claims

        testCase "erases before a long compaction by key, whose jobs that would void" (fun () ->
            Expect.equal [ erasesFirst 100_000L; erasesFirst 1_000_000L ] [ true; false ] "long and short")
    ]
