/// Maintenance leaves disk space to producers, and still finishes. Tests `SpaceLimit` and `SpacePlan`.
module Tansu.PropertyTests.Replica.LeavingSpace

open System
open System.Threading.Tasks
open Expecto
open Tansu.Adapters.Stores
open Tansu.Domain
open Tansu.Engine.Restoring
open Tansu.PropertyTests.Replica.Erasing
open Tansu.PropertyTests.Stores.Helpers

/// A disk that holds a memory store, and remembers its lowest free space.
type internal Volume(space: MemorySpace, totalBytes: int64) =
    member val TotalBytes = totalBytes with get, set
    member val OtherBytes = 0L with get, set
    member val MinFreeBytes = Int64.MaxValue with get, set

    interface IVolume with
        member _.Name = "the disk"
        member _.Remedy = "enlarge it"
        member _.FindReserve() = Nullable 0L
        member _.WantedReserve _ = 0L
        member _.ResizeReserve _ = Nullable 0L
        member _.ReleaseSpare() = ()
        member _.SettleAsync() = Task.CompletedTask

        member this.Measure() =
            let freeBytes = this.TotalBytes - this.OtherBytes - space.Usage.Bytes
            this.MinFreeBytes <- min this.MinFreeBytes freeBytes
            Nullable(struct (this.TotalBytes, freeBytes))

let private diskBytes = 20_000_000L
let private secret = "<secret>"
let private large = String('v', 100_000)

let private objectsHold (blobs: IBlobStore) (wanted: byte array) =
    task {
        let! objects = Linq.AsyncEnumerable.ToArrayAsync(blobs.ListAsync("data/", none))
        let mutable isFound = false

        for found in objects do
            let bytes = Array.zeroCreate<byte>(int found.Length)
            do! blobs.ReadAsync(found.Name, 0L, Memory bytes, none)
            isFound <- isFound || contains wanted bytes

        return isFound
    }

/// Runs a test on a disk that is large until the test shrinks it.
let private onDisk name (body: Scene -> Volume -> Task<unit>) =
    let space = ref null

    let place () =
        space.Value <- MemorySpace()

        let store () =
            new MemoryStore(space.Value, StoreOptions.Default) :> IStore

        Task.FromResult {
            Open = store >> Task.FromResult
            Holds = objectsHold (store ()).Blobs
            Cleanup = fun () -> space.Value <- null
        }

    on place name (fun scene ->
        task {
            let volume = Volume(space.Value, 10L * diskBytes)
            scene.Disk <- DiskRoom.Of(volume, StoreOptions.Default)
            scene.MemoryBytes <- 400_000L
            do! scene.Start()
            do! body scene volume
        })

let private setWindow (scene: Scene) =
    scene.Cluster.SubmitAsync(SetHistory(ValueSome 86_400_000L), Rig.patience) :> Task

let private fork (scene: Scene) =
    let hold = {
        HoldId = Guid.NewGuid()
        IsOfFork = true
        HeldFor = "a trial"
        HeldBy = { ActingPrincipal = "User:alice"; ActingAddress = "" }
        HeldMomentMs = scene.NowMs
        HeldFromMs = [| scene.NowMs - 60_000L |]
        NewestHeldMs = scene.NowMs
        HeldUntilMs = scene.NowMs + 86_400_000L
    }

    HoldStore(scene.Store.Blobs).PutAsync(hold, none)

/// Fills 60% of the disk with segments that each hold a secret. Returns the large topic, and the secrets' deletion.
let private fill (scene: Scene) (volume: Volume) isCompacted =
    task {
        let! events =
            scene.Topic("events", [ "cleanup.policy", (if isCompacted then "compact" else "delete") ])

        let! debug = scene.Topic("debug", [])

        for number in 1..120 do
            do! scene.Write(events, [ string number, large ])
            do! scene.Write((if isCompacted then events else debug), [ $"secret {number}", secret ])

        do! scene.Live(hours 12.0)
        Expect.isNonEmpty (scene.Shard.Partition events).Pages "some chunks are in index pages"
        volume.TotalBytes <- diskBytes

        let delete () : Task =
            if isCompacted then
                scene.Write(events, [ for number in 1..120 -> $"secret {number}", null ])
            else
                scene.Cluster.DeleteTopicsAsync([| ByName "debug" |], Rig.patience)

        return events, delete
    }

let private expectFree (scene: Scene) (volume: Volume) percent =
    scene.Disk.Look() |> ignore
    Expect.isGreaterThan volume.MinFreeBytes (diskBytes * percent / 100L) "the lowest free space"

let private expectErased (scene: Scene) volume events =
    task {
        do! scene.Expect(false, [ secret ])
        Expect.isFalse scene.Shard.Compactor.ErasureWaitsForSpace "the problem has cleared"
        let! found = scene.Read events
        Expect.hasCountOf found 120u (fun (_, value) -> value = large) "the live records"
        expectFree scene volume 10L
    }

let private remedies: (string * (Scene -> Volume -> Task)) list = [
    "time", (fun scene _ -> scene.Live(hours 240.0, hours 6.0))
    "tansu erase", (fun scene _ -> scene.Erase())
    "a larger disk",
    (fun scene volume ->
        volume.TotalBytes <- 3L * diskBytes
        scene.Live(hours 36.0, hours 6.0))
]

let tests =
    testList "leaving disk space" [
        for deleted, isCompacted in [ "a small topic", false; "keys", true ] do
            for keeper, keep in [ "a recovery window", setWindow; "a fork", fork ] do
                for remedy, apply in remedies do
                    onDisk $"with {keeper}, erasing {deleted} waits for {remedy}" (fun scene volume ->
                        task {
                            let! events, delete = fill scene volume isCompacted
                            do! keep scene
                            do! delete ()
                            do! scene.Start()
                            do! scene.Live(hours 0.5, hours 0.1)
                            expectFree scene volume 24L
                            Expect.isTrue scene.Shard.Compactor.ErasureWaitsForSpace "the problem"
                            do! apply scene volume
                            do! expectErased scene volume events
                        })

            onDisk $"restarts do not let the erasure of {deleted} fill the disk" (fun scene volume ->
                task {
                    let! _, delete = fill scene volume isCompacted
                    do! setWindow scene
                    do! delete ()

                    for _ in 1..6 do
                        do! scene.Start()
                        do! scene.Live(hours 2.0)

                    expectFree scene volume (if isCompacted then 14L else 24L)
                })

            onDisk $"with the default window, erasing {deleted} meets its deadline" (fun scene volume ->
                task {
                    let! events, delete = fill scene volume isCompacted
                    do! delete ()
                    do! scene.Live(hours 24.0, hours 0.5)
                    do! expectErased scene volume events
                })

        onDisk "merging waits for the recovery window, and then catches up" (fun scene volume ->
            task {
                volume.TotalBytes <- diskBytes
                do! setWindow scene
                let! events = scene.Topic("events", [])

                for number in 1..120 do
                    do! scene.Write(events, [ string number, large ])

                do! scene.Live(hours 12.0)
                expectFree scene volume 24L
                Expect.isTrue scene.Shard.Compactor.MergingWaitsForSpace "the problem"
                do! scene.Live(hours 360.0, hours 3.0)
                Expect.equal scene.Shard.Compactor.FreshBytes 0L "the backlog"
                Expect.isFalse scene.Shard.Compactor.MergingWaitsForSpace "the problem has cleared"
                do! expectErased scene volume events
            })

        on
            (fun () -> directoryWith 500_000L)
            "a quiet topic keeps no expired log files while merging waits"
            (fun scene ->
                task {
                    let volume = Volume(MemorySpace(), diskBytes, OtherBytes = diskBytes * 85L / 100L)
                    scene.Disk <- DiskRoom.Of(volume, StoreOptions.Default)
                    do! scene.Start()
                    do! setWindow scene
                    let! busy = scene.Topic("busy", [ "retention.ms", "3600000" ])
                    let! quiet = scene.Topic("quiet", [])

                    for number in 1..30 do
                        do! scene.Write(busy, [ string number, $"<{number}>{large}" ])
                        do! scene.Write(quiet, [ string number, "kept" ])

                    do! scene.Live(hours 72.0, hours 3.0)
                    do! scene.Expect(false, [ "<1>"; "<15>" ])
                    let! found = scene.Read quiet
                    Expect.hasLength found 30 "the quiet records"
                })

        testCase "retained copies never reach the headroom, and a disk that others have mostly filled allows some"
        <| fun () ->
            for freeBytes in 100L .. 1000L do
                let allowed = SpacePlan.copyBytes true 1000L freeBytes 100L 0L
                Expect.isTrue (allowed <= 0L || freeBytes - allowed >= 150L) $"with {freeBytes} free bytes"

            Expect.equal (SpacePlan.copyBytes true 100_000L 5150L 100L 0L) 2500L "half of the surplus"
            Expect.equal (SpacePlan.copyBytes true 100_000L 2650L 100L 2500L) 0L "no more while the originals exist"
            Expect.equal (SpacePlan.copyBytes true 1000L 99L 100L 0L) 50L "a full disk can still free its files"
    ]
