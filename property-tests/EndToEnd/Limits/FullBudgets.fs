/// A broker in a container survives when clients fill all its memory budgets together, while its store stalls.
module Tansu.PropertyTests.EndToEnd.FullBudgets

open System
open System.IO
open System.Net.Sockets
open System.Threading
open System.Threading.Tasks
open Expecto
open Tansu.Codec
open Tansu.Codec.Messages
open Tansu.PropertyTests.EndToEnd.FlagRig
open Tansu.PropertyTests.EndToEnd.RawClients
open Tansu.PropertyTests.EndToEnd.StandbyScene
open Tansu.PropertyTests.Stores
open Tansu.PropertyTests.Waiting

let private mebi = 1 <<< 20
let private partitions = 4

/// Sends a produce request until it is acknowledged. A request that waits too long for memory loses its connection.
let private produce (broker: FlaggedBroker) (request: byte array) : Task =
    task {
        let mutable isStored = false

        while not isStored do
            use client = new RawClient(broker.Process.Bootstrap)

            try
                do! client.Send request
                let! response = client.Receive<ProduceResponse> produceVersion
                isStored <- response.Responses[0].PartitionResponses[0].ErrorCode = ErrorCode.None
            with
            | :? IOException
            | :? SocketException -> ()
    }

let private fill (containerMiB: int) (scene: Scene) =
    // .NET gives the heap three quarters of a container.
    let limitMiB = containerMiB / 4 * 3
    let heapMiB = min limitMiB (containerMiB - 128)
    let variables = [ "DOTNET_GCHeapHardLimit", (limitMiB * mebi).ToString "x" ]

    let broker =
        scene.Start($"--storage-engine s3://test/a --memory-limit {containerMiB}MiB", variables = variables)

    tell broker $"topic create t --partitions {partitions} --config max.message.bytes=20000000"

    let send (count: int) (valueBytes: int) =
        let requests =
            Array.init partitions (fun number -> produceFrame "t" number valueBytes)

        Task.WhenAll [ for index in 1..count -> produce broker requests[index % partitions] ]

    let unmergedMiB () =
        int (broker.Metric "tansu_cache_unmerged_bytes") / mebi

    until "the cache retains a third of the heap" (fun () ->
        (send 32 900_000).Wait()
        scene.Mock.Forget()
        unmergedMiB () >= heapMiB / 3)

    // The limit is 8 connections for each MiB of heap. The other clients need a part of them.
    for _ in 1 .. heapMiB * 13 / 2 do
        broker.Connect().Ask<ApiVersionsResponse>(frame (ApiVersionsRequest()) 0)
        |> ignore

    // Slow consumers read nothing of their responses, which cover all records.
    for index in 1 .. heapMiB / 8 do
        broker.Connect().Send(fetchFrame "t" (index % partitions) (int64 index) (8 * mebi) 100)

    scene.Mock.Rule <- fun _ -> S3Mock.Refuse(503, "SlowDown")

    let stored =
        Task.WhenAll(send (heapMiB / 3) 900_000, send (heapMiB / 2) 60_000, send 6 15_000_000)

    Thread.Sleep(TimeSpan.FromSeconds 8.0)

    // The wait is shorter than the time after which the cache releases records that are never merged.
    untilWithin (TimeSpan.FromSeconds 15.0) "unmerged records give way" (fun () ->
        let usedMiB = int (broker.Metric "dotnet_gc_heap_bytes") / mebi
        usedMiB <= limitMiB / 4 * 3 || unmergedMiB () < heapMiB / 3)

    scene.Mock.Rule <- fun _ -> S3Mock.Serve
    Expect.isTrue (stored.Wait(RealBroker.patience * 3.0)) "all records are stored"

let tests =
    testList "all memory budgets are full while the store stalls" [
        for containerMiB in [ 384; 512; 1024 ] do
            inScene $"with {containerMiB} MiB" (fill containerMiB)
    ]
