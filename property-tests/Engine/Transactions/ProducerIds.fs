/// Producer ids of brokers that use up their blocks.
module Tansu.PropertyTests.Replica.ProducerIds

open System.Threading
open Expecto
open Tansu.Engine
open Tansu.Adapters.Stores
open Tansu.PropertyTests.Clocks

/// Blocks follow one another only while the clock stands still.
let private stopped = Calendar(System.DateTimeOffset.UnixEpoch.AddYears 50)

let private openBroker (space: MemorySpace) port =
    let options =
        ClusterOptions(
            AdvertisedHost = "localhost",
            AdvertisedPort = port,
            ProducerIdBlockSize = 3,
            TimeProvider = stopped
        )

    Cluster.OpenAsync(new MemoryStore(space, StoreOptions.Default), options, CancellationToken.None)

let private expectIds (broker: Cluster) (expected: int64 list) =
    task {
        for producerId in expected do
            let! given = broker.ProducerIds.NextAsync Rig.patience
            Expect.equal given producerId "the next producer id"
    }

let tests =
    testCaseTask "producer ids go on in a new block at a block's end, never in another broker's" (fun () ->
        task {
            let space = MemorySpace()
            use! first = openBroker space 1
            use! second = openBroker space 2
            do! expectIds first [ 0L ]
            do! expectIds second [ 3L ]
            do! expectIds first [ 1L; 2L; 6L ]
            do! expectIds second [ 4L; 5L; 9L; 10L; 11L; 12L ]
            use! later = openBroker space 3
            do! expectIds later [ 15L ]
        })
