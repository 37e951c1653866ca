/// Which commands a replica drops as stale, on clocks that the test controls.
module Tansu.PropertyTests.Host.StaleCommands

open System
open System.Threading.Tasks
open Expecto
open Tansu.Adapters.Stores
open Tansu.Engine.Work
open Tansu.Log
open Tansu.PropertyTests.Replica.Rig
open Tansu.PropertyTests.Replica.ScriptedLog
open Tansu.PropertyTests.Waiting

let private seconds (count: float) = TimeSpan.FromSeconds count

/// Two brokers on one log. The first has a client connection, and is the one that stalls.
type private Scene() =
    let running, world =
        ManualTime(), Tansu.PropertyTests.Clocks.Calendar(ManualTime().GetUtcNow())

    let mutable monotonicJump = TimeSpan.Zero
    let mutable wallJump = TimeSpan.Zero
    let mutable hasHungUp = false

    let disruptions =
        new Disruptions {
            new TimeProvider() with
                member _.GetUtcNow() = running.GetUtcNow() + wallJump

                member _.GetTimestamp() =
                    running.GetTimestamp() + monotonicJump.Ticks

                member _.TimestampFrequency = running.TimestampFrequency

                member _.CreateTimer(callback, state, due, period) =
                    running.CreateTimer(callback, state, due, period)
        }

    let space, store = MemorySpace(), StoreMeasures running

    let own =
        (openWith (ReplicaOptions(Disruptions = disruptions, TimeProvider = world)) 0L space).Result

    let other = (openWith (ReplicaOptions(TimeProvider = world)) 0L space).Result

    let connect age =
        RequestSource(disruptions, age, (fun () -> hasHungUp), ignore)

    let mutable source = connect (Nullable TimeSpan.Zero)
    let storeClock = StoreClock running
    do disruptions.Watch(store, storeClock)

    member _.Own = own
    member _.HangUp() = hasHungUp <- true

    member _.Accept(age: float option) =
        source <- connect (age |> Option.map seconds |> Option.toNullable)

    member _.Admit(age: float) =
        source.Admit(disruptions.NowMs() - int64 (age * 1000.0))

    member _.OtherWrites() = (append other (partition 0) 1).Wait()

    /// Ends a store request after this many seconds, or with a failure.
    member _.StoreTook(took: float option) =
        store.OnEnded.Invoke(StoreRequestKind.Append, 0L, took |> Option.map seconds |> Option.toNullable)

    /// Ends an upload of 2 MB that has just taken this many seconds.
    member this.UploadTook(took: float) =
        this.Run took
        store.OnEnded.Invoke(StoreRequestKind.PutObject, 2_000_000L, seconds took)

    member this.StoreReportsTime() =
        storeClock.Report(storeClock.GetTimestamp(), world.Now) |> ignore
        this.StoreTook(Some 0.0)

    member _.Run(time: float) =
        world.Now <- world.Now + seconds time
        running.Advance(seconds time)

    /// Stalls the first broker. Each of its clocks shows only the given part of that time.
    member _.Stall(time: float, monotonic: float, wall: float) =
        world.Now <- world.Now + seconds time
        monotonicJump <- monotonicJump + seconds monotonic
        wallJump <- wallJump + seconds wall
        disruptions.NowMs() |> ignore

    member this.Stall(time: float) = this.Stall(time, time, time)

    /// Appends a record from another thread, as large work does. The task returns whether it was stored.
    member _.Write(ticket: RequestTicket) =
        task {
            ticket.Enter() |> ignore
            use threads = new OwnThreads("test", 1)

            try
                let! _ = threads.RunAsync(fun () -> append own (partition 0) 1)
                return true
            with :? TimeoutException as failure when failure.Message = RequestTicket.Reason ->
                return false
        }

    member this.Stores(ticket: RequestTicket) = this.Write(ticket).Result
    member this.Stores() = this.Stores(this.Admit 0.0)

    interface IDisposable with
        member _.Dispose() =
            for one in [ own; other ] do
                one.replica.DisposeAsync().AsTask().Wait()

let private scene name (body: Scene -> unit) =
    testCase name (fun () ->
        use scene = new Scene()
        body scene)

let tests =
    testList "stale commands" [
        for clocks, monotonic, wall in [ "both clocks", 7.0, 7.0; "the wall clock", 0.0, 7.0; "no clock", 0.0, 0.0 ] do
            scene $"are dropped after a stall seen by {clocks}, if another broker has written" (fun scene ->
                scene.Stall(7.0, monotonic, wall)
                scene.OtherWrites()
                Expect.isFalse (scene.Stores()) "on the old connection"
                Expect.equal scene.Own.replica.Current.EntryNumber 1L "entries"
                scene.Accept(Some 0.0)
                scene.Stall(0.0, 0.0, 7.0 - wall)
                scene.OtherWrites()
                Expect.isTrue (scene.Stores()) "on a new one, even after the wall clock was corrected")

            scene $"do not exist at a lone broker after a stall seen by {clocks}" (fun scene ->
                let reads = scene.Own.log.Reads
                scene.Stall(7.0, monotonic, wall)
                Expect.isTrue (scene.Stores()) "stored"
                Expect.equal (scene.Own.log.Reads, scene.Own.log.Appends) (reads, 1) "store requests")

        for stall, later, isStored in [ 1.5, 0.0, true; 1.5, 1.0, true; 7.0, 7.5, false; 7.0, 9.0, true ] do
            scene $"may be retransmitted: {later} s after a stall of {stall} s, stored is {isStored}" (fun scene ->
                scene.Stall stall
                scene.OtherWrites()
                scene.Run later
                Expect.equal (scene.Stores()) isStored "stored")

        scene "include an abandoned request that is retransmitted after a freeze seen only by the store" (fun scene ->
            scene.StoreReportsTime()
            scene.Stall(7.0, 0.0, 0.0)
            scene.StoreReportsTime()
            scene.Run 7.5
            Expect.isTrue (scene.Stores()) "while the client waits"
            scene.HangUp()
            Expect.isFalse (scene.Stores()) "after the client has hung up")

        scene "are dropped after a freeze that is shorter than the lead of the broker's clock" (fun scene ->
            scene.Stall(0.0, 0.0, 8.0)
            scene.Run 20.0
            scene.Accept(Some 0.0)
            scene.StoreReportsTime()
            scene.Stall(4.0, 0.0, 0.0)
            scene.StoreReportsTime()
            scene.OtherWrites()
            Expect.isFalse (scene.Stores()) "stored")

        scene "may be retransmitted for the whole length of a freeze that is revealed in two steps" (fun scene ->
            scene.Stall(8.0, 0.0, 4.0)
            scene.Stall(0.0, 0.0, 4.0)
            scene.OtherWrites()
            scene.Run 7.0
            Expect.isFalse (scene.Stores()) "stored")

        scene "may wait in the backlog, unlike the request that wakes a broker after the others have left" (fun scene ->
            scene.Run 1.0
            scene.OtherWrites()
            scene.Stall 60.0

            for age, isStored in [ Some 5.0, false; None, false; Some 0.3, true ] do
                scene.Accept age
                Expect.equal (scene.Stores(scene.Admit 0.3)) isStored $"a connection of age {age}"

            scene.OtherWrites()
            Expect.isFalse (scene.Stores(scene.Admit 0.3)) "overtaken just before the broker woke")

        for store, took, isStored in
            [
                "hung", Some 7.0, false
                "failed", None, false
                "was only busy", Some 0.5, true
            ] do
            scene $"are judged again after a conflict, when the store {store}" (fun scene ->
                let back = TaskCompletionSource()
                scene.Own.log.Script [ After back.Task ]
                let inRound = scene.Write(scene.Admit 0.0)
                until "the append is in flight" (fun () -> scene.Own.log.Appends = 1)
                let queued, inHandler = scene.Write(scene.Admit 0.0), scene.Admit 0.0
                scene.Run 7.0
                scene.OtherWrites()
                scene.StoreTook took
                back.SetResult()

                Expect.allEqual
                    [ inRound.Result; queued.Result; scene.Stores inHandler; scene.Stores() ]
                    isStored
                    "stored")

        scene "do not exist on a store that is always slow" (fun scene ->
            for _ in 1..5 do
                scene.StoreTook(Some 5.0)

            let ticket = scene.Admit 0.0
            scene.Run 5.0
            scene.StoreTook(Some 5.0)
            scene.OtherWrites()
            Expect.isTrue (scene.Stores ticket) "stored")

        for case, usual, isBackground, isStored in
            [
                "that is as slow as its bytes explain", 1.5, false, true
                "that hangs on a fast link", 0.05, false, false
                "of merged records", 0.05, true, true
            ] do
            scene $"""{if isStored then "do not exist" else "are dropped"} after an upload {case}""" (fun scene ->
                scene.UploadTook usual
                scene.UploadTook usual
                let ticket = scene.Admit 0.0
                BackgroundTraffic.IsCurrent <- isBackground
                scene.UploadTook 4.0
                BackgroundTraffic.IsCurrent <- false
                scene.OtherWrites()
                Expect.equal (scene.Stores ticket) isStored "stored")

        scene "are not forwarded, even before any entry of the writer is known" (fun scene ->
            scene.Stall 7.0
            Expect.isTrue (scene.Admit(0.0).MustDrop true) "dropped")

        scene "include those of a client that hung up after a wait, but no work that outlasts a request" (fun scene ->
            scene.HangUp()
            Expect.isTrue (scene.Stores()) "sent and closed at once"
            let ticket = scene.Admit 0.0
            scene.Run 1.0
            Expect.isFalse (scene.Stores ticket) "abandoned"
            ticket.Dispose()
            Expect.isTrue (scene.Stores ticket) "background work")
    ]
