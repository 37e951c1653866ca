/// Compaction by key beside transactions. Records of an open transaction stay and replace no older record of their
/// key; aborted records count for nothing.
module Tansu.PropertyTests.Replica.CompactingTransactions

open System
open System.Threading
open System.Threading.Tasks
open Expecto
open Tansu.Adapters.Stores
open Tansu.Log
open Tansu.Engine.Compaction
open Tansu.Engine.Transactions
open Tansu.Codec.Records
open Tansu.Domain
open Tansu.PropertyTests
open Tansu.PropertyTests.Replica.Rig

let private writeValue (value: Nullable<ReadOnlyMemory<byte>>) (one: Member) (key: byte) sequence transaction =
    task {
        let builder =
            RecordBatchBuilder(IsTransactional = true, ProducerId = 7L, ProducerEpoch = 0s, BaseSequence = sequence)

        builder.Append(1L, ReadOnlyMemory [| key |], value, ReadOnlySpan.Empty)
        let bytes = builder.Build()

        let batch = { sequenced (partition 0) sequence bytes with Transaction = transaction }

        match! one.replica.SubmitAsync(AppendBatches [| batch |], Payload [| ReadOnlyMemory bytes |], patience) with
        | BatchesJudged [| Appended _ |] -> ()
        | _ -> failtest "appended"
    }

let private write one key (sequence: int) transaction =
    writeValue (Nullable(ReadOnlyMemory [| byte sequence |])) one key sequence transaction

let private offsetsIn (bytes: ReadOnlyMemory<byte>) =
    let found = ResizeArray<int64>()
    let mutable batches = (RecordBatches bytes).GetEnumerator()

    while batches.MoveNext() do
        if batches.Current.Header.RecordCount > 0 then
            found.Add batches.Current.Header.BaseOffset

    List.ofSeq found

/// Reads the offsets of all records and markers that compaction has left.
let private offsets (one: Member) =
    task {
        let state = Shard.partition (partition 0) one.replica.Current.State
        let! records = one.reader.ReadAsync(state, 0L, 100_000, true, CancellationToken.None)
        return offsetsIn (records.Joined())
    }

let private addition: TransactionAddition = {
    ProducerId = 7L
    ProducerEpoch = 0s
    Partitions = [| struct (partition 0, 0) |]
    Groups = [||]
    BumpsEpoch = false
}

let private coordinatorOf (one: Member) =
    task {
        let coordinator =
            TransactionCoordinator([| one.replica |], (fun _ -> ValueTask<int64> 7L), TransactionCoordinatorOptions())

        let! _ = coordinator.InitializeAsync("tx", 60_000, -1L, -1s, patience)
        return coordinator
    }

let tests =
    testList "compacting transactions" [
        testCaseTask "aborted records stay hidden when disk space runs out within a page" (fun () ->
            task {
                let space = MemorySpace()
                let! one = openMember space
                let! coordinator = coordinatorOf one
                let limits = { CompactionLimits.Default with PagedAtChunks = 4; UnpagedChunks = 1 }

                let maintain (disk: DiskRoom) rules =
                    let options =
                        CompactorOptions(ClaimLease = TimeSpan.Zero, Limits = limits, Disk = disk)

                    let compactor =
                        Compactor(one.replica, one.reader, one.log, one.blobs, (fun _ -> ValueSome rules), options)

                    compactor.Maintain CancellationToken.None :> Task

                // Each chunk gets a committed record and an aborted one.
                for number in 1..10 do
                    let! _ = coordinator.AddAsync("tx", addition, patience)
                    do! write one (byte number) (number - 1) (int64 number)

                    let! _ =
                        coordinator.EndAsync("tx", 7L, 0s, int64 number, (number % 2 = 1), false, patience)

                    if number % 2 = 0 then
                        do! maintain null Compacting.kept

                // The disk allows one batch per run.
                let disk = DiskRoom.Of(LeavingSpace.Volume(space, 2000L), StoreOptions.Default)

                for run in 1L .. 3L do
                    do! maintain disk { Compacting.kept with Compacts = true }
                    let state = Shard.partition (partition 0) one.replica.Current.State
                    Expect.equal state.Pages[0].LastOffset 15L "the page has four chunks"

                    let! state =
                        one.reader.Index.WithAbortedAsync(state, 0L, 20L, CancellationToken.None)

                    let listed = [ for aborted in Partition.abortedBetween 0L 20L state -> aborted.FirstOffset ]
                    Expect.equal listed [ 4L * run + 2L .. 4L .. 18L ] "the transactions that readers skip"
                    let! left = offsets one
                    Expect.equal (List.find (fun offset -> offset % 4L = 2L) left) listed.Head "the first stored one"
            })

        testCaseTask "a listed abort keeps its marker after every job, wherever the map of keys fills up" (fun () ->
            task {
                for memoryBytes in 100L..50L..350L do
                    let onUpload = ref ignore

                    let watched =
                        beforePuts (fun _ ->
                            onUpload.Value()
                            Task.CompletedTask)

                    let! one = openThrough watched options 0L (MemorySpace())
                    let! coordinator = coordinatorOf one

                    for number in 1..12 do
                        let! _ = coordinator.AddAsync("tx", addition, patience)
                        do! write one (byte number) (number - 1) (int64 number)
                        do! coordinator.EndAsync("tx", 7L, 0s, int64 number, number % 3 > 0, false, patience) :> Task

                    let maintain memoryBytes rules =
                        let options =
                            CompactorOptions(ClaimLease = TimeSpan.Zero, MemoryBytes = memoryBytes)

                        (Compacting.compactorWith options rules one).Maintain CancellationToken.None :> Task

                    do! maintain 1_000_000L Compacting.kept
                    let states = ResizeArray<Partition>()
                    onUpload.Value <- fun () -> states.Add(Shard.partition (partition 0) one.replica.Current.State)
                    do! maintain memoryBytes { Compacting.kept with Compacts = true }
                    Expect.exists states (fun state -> state.CleanedToOffset > 0L) "compaction takes several jobs"

                    // Without its marker, an abort would also hide the producer's later records.
                    for state in states do
                        let! records = one.reader.ReadAsync(state, 0L, 100_000, true, CancellationToken.None)
                        let markers = [ for aborted in state.AbortedTransactions -> aborted.LastOffset ]
                        Expect.containsAll (offsetsIn (records.Joined())) markers $"with {memoryBytes} bytes"
            })

        testCaseTask "keeps the committed record until another one of its key has committed" (fun () ->
            task {
                let! one = openMember (MemorySpace())
                let unclaimed = CompactorOptions(Grace = TimeSpan.Zero, ClaimLease = TimeSpan.Zero)

                let compactor =
                    Compacting.compactorWith unclaimed { Compacting.kept with Compacts = true } one

                let! coordinator = coordinatorOf one

                let begun number =
                    task {
                        let! _ = coordinator.AddAsync("tx", addition, patience)
                        // An erasure rewrites an active segment only if that has a tombstone.
                        let append = if number = 1 then writeValue (Nullable()) else write
                        do! append one 1uy (number - 1) (int64 number)
                    }

                let ended (number: int) isCommit =
                    coordinator.EndAsync("tx", 7L, 0s, int64 number, isCommit, false, patience)

                do! begun 1
                let! _ = ended 1 true
                do! begun 2
                let! _ = ended 2 false
                do! begun 3

                let rules = {
                    Compacting.kept with
                        Compacts = true
                        DeleteRetentionMs = 3_600_000L
                        SegmentMs = Int64.MaxValue
                        SegmentsSinceMs = ValueSome 0L
                }

                let options =
                    CompactorOptions(ErasePeriod = TimeSpan.Zero, ClaimLease = TimeSpan.Zero)

                let! counts =
                    (Compacting.compactorWith options rules one).Maintain(CancellationToken.None).WaitAsync patience

                let! left = offsets one
                Expect.equal (counts.PartitionsCleaned, left) (1L, [ 0L .. 4L ]) "an erasure leaves the active segment"
                let! _ = compactor.Maintain(CancellationToken.None).WaitAsync patience
                let! left = offsets one
                // The segment also holds records of an open transaction, so none of its records is removed yet.
                Expect.contains left 0L "the committed one"
                Expect.contains left 4L "the undecided one"
                let! _ = ended 3 true
                let! _ = compactor.Maintain(CancellationToken.None).WaitAsync patience
                let! left = offsets one
                Expect.equal left [ 4L; 5L ] "the newest committed one, and the marker that is the partition's end"

                Expect.isEmpty
                    (Shard.partition (partition 0) one.replica.Current.State).AbortedTransactions
                    "no reader has to leave anything out"

            })
    ]
