/// StartHeap: garbage collections are put off while a large state is read at the start.
module Tansu.PropertyTests.Host.StartHeapTests

open System
open System.Runtime
open Expecto
open Tansu.Host.Memory
open Tansu.PropertyTests
open Tansu.PropertyTests.EndToEnd

[<Literal>]
let private MiB = 1048576L

/// The limit of the heap in the process of a test.
let private limitBytes = 512L * MiB

let private arrays (count: int) (bytes: int64) =
    List.init count (fun _ -> GC.AllocateUninitializedArray<byte>(int bytes))

/// Starts with these snapshots, and makes so many arrays of 20 MiB meanwhile. Expects the collector's mode during the
/// start, and room for large arrays after it.
let private expectStart heapBytes (snapshots: int64 list) (arraysRead: int) (mode: GCLatencyMode) =
    let before = GCSettings.LatencyMode
    let heap = StartHeap(heapBytes)
    heap.Begin()
    List.iter heap.Expect snapshots
    let state = arrays arraysRead (20L * MiB)
    Expect.equal GCSettings.LatencyMode mode "the mode during the start"
    heap.End()
    Expect.equal GCSettings.LatencyMode before "the mode after it"
    let committed = GC.GetGCMemoryInfo().TotalCommittedBytes
    Expect.isLessThan (committed - GC.GetTotalMemory false) (32L * MiB) "unused bytes that the collector keeps"
    GC.KeepAlive((state, arrays 2 (limitBytes / 8L)))

let private cases: (string * (unit -> unit)) list = [
    "a large snapshot is read without collections",
    fun () -> expectStart limitBytes [ 1000L; 5L * MiB; 6L * MiB ] 0 GCLatencyMode.NoGCRegion

    "a small snapshot needs no preparation",
    fun () -> expectStart limitBytes [ 0L; StartHeap.LeastSnapshotBytes - 1L ] 0 GCLatencyMode.Batch

    "a small heap is collected as ever", (fun () -> expectStart (32L * MiB) [ 5L * MiB ] 0 GCLatencyMode.Batch)

    "more than the collector can promise is no error",
    fun () -> expectStart (1L <<< 50) [ 1L <<< 44 ] 0 GCLatencyMode.Batch

    "a pause that the collector refuses keeps no memory",
    fun () -> expectStart (limitBytes * 8L) [ 100L * MiB ] 8 GCLatencyMode.Batch

    "a pause that ends by itself keeps no memory", fun () -> expectStart limitBytes [ 100L * MiB ] 8 GCLatencyMode.Batch

    "a snapshot that is read later changes nothing",
    fun () ->
        let before = GCSettings.LatencyMode
        let heap = StartHeap(limitBytes)
        heap.Begin()
        heap.End()
        heap.Expect(5L * MiB)
        Expect.equal GCSettings.LatencyMode before "mode"
]

/// Runs the case with the given name in this process.
let runCase (name: string list) =
    (Map cases)[List.exactlyOne name]()
    0

// Each case gets a process: it changes the collector's mode, and may take the whole heap from other tests.
let tests =
    testList "start heap" [
        for name, _ in cases ->
            testCase name
            <| fun () ->
                let limit = [ "DOTNET_GCHeapHardLimit", limitBytes.ToString "x" ]

                let ran =
                    RealBroker.runBy [ "dotnet"; Machine.runner ] Machine.repository limit [ "start-heap"; name ]

                Expect.equal ran.Result.exitCode 0 ran.Result.error
    ]
