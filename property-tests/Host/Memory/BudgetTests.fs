/// The budgets that a load of records fills together must fit the heap. See docs/internals/memory.md.
module Tansu.PropertyTests.Host.BudgetTests

open System
open Expecto
open Tansu.Broker.Memory
open Tansu.CommandLine
open Tansu.Host.Memory

let private mebi = 1024L * 1024L

let private optionsOf (arguments: string list) =
    match CommandLine.Parse(Array.ofList arguments, "1.2.3", Func<string, string>(fun _ -> null), null) with
    | RunBroker(options, _) -> options
    | other -> failtest $"{arguments} starts no broker: {other}"

/// Every size up to 4 GiB, and some larger ones.
let private containers =
    [ 192L .. 4096L ] @ [ 8192L; 65_536L; 1_048_576L ] |> List.map ((*) mebi)

let private fits (store: string) (standby: string option) (hasTables: bool) =
    let arguments = [
        $"--storage-engine={store}"
        for url in Option.toList standby do
            $"--standby-store={url}"
        if hasTables then
            "--lake-url=file:///tables"
    ]

    testCase $"""fit the heap with {String.Join(' ', arguments).Replace('.', ' ')}"""
    <| fun () ->
        let options = optionsOf arguments

        for containerBytes in containers do
            // .NET gives the heap at most three quarters of a container.
            let availableBytes = containerBytes / 4L * 3L
            let heapBytes = min (MemoryLimit.HeapBytes(containerBytes, -1L)) availableBytes

            let limitBytes =
                MemoryLimit.HardLimitBytes(containerBytes, heapBytes, availableBytes, (store = "memory://"))

            for cores in [ 1; 64 ] do
                let plan = MemoryPlan.For(options, heapBytes, cores)

                let budgets = [
                    if store = "memory://" then
                        plan.MemoryStoreBytes
                        Tansu.Adapters.Stores.MemoryStore.SpareStateBytesOf plan.MemoryStoreBytes
                    else
                        plan.StateBytes
                    if standby.IsSome then
                        plan.StateBytes
                    if hasTables then
                        plan.LakeBytes
                    plan.StandbyBytes
                    plan.CacheBytes
                    plan.ReadAheadBytes
                    plan.SmallRequestBytes
                    plan.BeginningBytes
                    plan.LargeRequestBytes
                    plan.FetchBytes
                ]

                let size = $"{containerBytes / mebi} MiB and {cores} cores"
                Expect.isLessThanOrEqual (List.sum budgets) limitBytes $"the budgets of {size}"

                // Tables beside a second large share leave records in transit only their minimum.
                let besideBytes =
                    plan.ConnectionsBytes
                    + plan.OversizedBytes
                    + plan.RecompressionBytes
                    + plan.FetchBytes / 4L

                if not (hasTables && (standby.IsSome || store = "memory://")) then
                    Expect.isLessThanOrEqual (List.sum budgets + besideBytes) limitBytes $"a mixed load at {size}"

                // Unmerged records take the place of an empty state. Jobs beyond the usual ones take that of the heap.
                let jobBytes =
                    int64 (plan.MergeJobs - plan.CleaningJobs) / 3L * 2L * plan.CompactionBytes

                let merging = max 0L (plan.UnmergedBytes - plan.StateBytes) + jobBytes
                Expect.isLessThanOrEqual (List.sum budgets + merging) limitBytes $"with merging at {size}"
                Expect.isLessThanOrEqual plan.UnmergedBytes (heapBytes / 2L) size
                Expect.isGreaterThanOrEqual plan.LargeRequestBytes (min (heapBytes / 20L) (512L * mebi)) size

let private extraPlaces = int64 Tansu.Domain.Clients.Admission.ExtraPlaces

let tests =
    testList "memory budgets" [
        for hasTables in [ false; true ] do
            fits "memory://" None hasTables

            for store in
                [
                    "file:///store"
                    "postgres://host/store"
                    "s3://bucket/store"
                    "azure://account/store"
                ] do
                for standby in [ None; Some "file:///standby"; Some "s3://bucket/standby" ] do
                    fits store standby hasTables

        testCase "for merging grow with the memory on an object store, unless flags set them"
        <| fun () ->
            let s3 = "--storage-engine=s3://bucket/store"

            for arguments, heapMiB, expected in
                [
                    [ s3 ], 128L, (0L, 3)
                    [ s3 ], 896L, (448L, 3)
                    [ s3 ], 3968L, (1984L, 15)
                    [ s3; "--compaction-memory=32MiB" ], 3968L, (1984L, 3)
                    [ s3; "--cache-bytes=64MiB" ], 3968L, (0L, 3)
                    [ "--storage-engine=file:///store" ], 3968L, (0L, 3)
                    [ "--storage-engine=postgres://host/store" ], 3968L, (0L, 3)
                ] do
                let plan = MemoryPlan.For(optionsOf arguments, heapMiB * mebi, 2)
                Expect.equal (plan.UnmergedBytes / mebi, plan.MergeJobs) expected $"{arguments} with {heapMiB} MiB"

        testCase "leave memory for the snapshots and the garbage of a full store in memory"
        <| fun () ->
            for containerBytes in [ 256L * mebi; 384L * mebi; 512L * mebi; 1024L * mebi ] do
                let availableBytes = containerBytes / 4L * 3L
                let heapBytes = min (MemoryLimit.HeapBytes(containerBytes, -1L)) availableBytes
                let plan = MemoryPlan.For(optionsOf [ "--storage-engine=memory://" ], heapBytes)

                let storeBytes =
                    plan.MemoryStoreBytes
                    + Tansu.Adapters.Stores.MemoryStore.SpareStateBytesOf plan.MemoryStoreBytes

                let freeBytes =
                    MemoryLimit.HardLimitBytes(containerBytes, heapBytes, availableBytes, true)
                    - (storeBytes + plan.LargeRequestBytes + plan.FetchBytes + plan.CacheBytes)

                Expect.isGreaterThan freeBytes (plan.StateBytes / 2L + 32L * mebi) $"{containerBytes / mebi} MiB"

        testCase "outside the heap fit the usual containers, with compaction, decompression and TLS"
        <| fun () ->
            for containerBytes in List.map ((*) mebi) [ 192L; 256L; 512L; 1024L; 2048L; 4096L ] do
                let availableBytes = containerBytes / 4L * 3L
                let heapBytes = min (MemoryLimit.HeapBytes(containerBytes, -1L)) availableBytes

                let plan =
                    MemoryPlan.For(optionsOf [ "--storage-engine=s3://bucket/store" ], heapBytes)

                let tlsBytes =
                    (min 20_000L (heapBytes / 4L / (72L * 1024L)) + extraPlaces) * 40L * 1024L

                let allBytes =
                    MemoryLimit.HardLimitBytes(containerBytes, heapBytes, availableBytes, false)
                    + plan.CompactionBytes
                    + int64 Tansu.Codec.Records.Compression.MaxWindowBytes
                    + tlsBytes

                Expect.isLessThanOrEqual allBytes containerBytes $"{containerBytes / mebi} MiB"

        testCase "leave memory for the connections above the limit"
        <| fun () ->
            let plan = MemoryPlan.For(optionsOf [], 128L * mebi)
            Expect.equal plan.ConnectionsBytes ((1024L + extraPlaces) * 10L * 1024L) "10 KiB each"

        testCase "that reject do not shrink for tables or a store in memory"
        <| fun () ->
            let rejecting (arguments: string list) =
                let plan = MemoryPlan.For(optionsOf arguments, 128L * mebi)

                [
                    plan.StateBytes
                    int64 plan.MaxRequestBytes
                    plan.MessageBytes
                    plan.WorkBytes
                ]

            for store in [ "memory://"; "s3://bucket/store" ] do
                let found = rejecting [ $"--storage-engine={store}"; "--lake-url=file:///tables" ]
                Expect.equal found (List.map ((*) mebi) [ 48L; 32L; 32L; 32L ]) store
    ]
