/// The moves of tasks in streams groups: warm-ups, standby tasks and offsets. Tests TaskTargets.fs and TaskHandover.fs.
module Tansu.PropertyTests.Domain.TaskMoves

open System
open Expecto
open Tansu.Domain
open Tansu.PropertyTests
open Tansu.PropertyTests.Domain.GroupGiven
open Tansu.PropertyTests.Domain.StreamsGiven

let private inState = ConsumerGiven.inState

let private warming = { app with Warmups = 2 }

/// Reports that these tasks have caught up.
let private caughtUp (numbers: int list) (app: App) =
    let offsets = [ for number in numbers -> number, 1000L ]
    { app with Reached = offsets; Ends = offsets }

/// Checks the offsets and the end offsets that a description of the member shows.
let private shows memberId (reached: (int * int64) list) (ends: (int * int64) list) (world: World) =
    let one = StreamsState.memberOf memberId (groupOf world)

    let listed (offsets: Map<StreamsTask, int64>) = [ for KeyValue(key, offset) in offsets -> key.Number, offset ]

    Expect.equal (listed one.Offsets, listed one.EndOffsets) (reached, ends) "the offsets"
    world

/// Raises the group epoch without a reason to move a task.
let private withPort (app: App) =
    let tells (profile: StreamsProfile) : StreamsProfile = { profile with Port = 1 }
    { app with Tells = tells }

let private expectSoundTargets (app: App) (world: World) =
    let once (message: string) (held: (string * StreamsTask) list) =
        Expect.isTrue (List.distinct held = held) message

    let targets = [ for id in memberIds world -> id.Substring(0, 1), target id world ]

    once "a process is to get a task once" [
        for name, one in targets do
            for aimed in Seq.concat [ one.Active; one.Standby; one.Warmup ] -> name, aimed
    ]

    once "a process holds a task once" [
        for id in memberIds world do
            for held in StreamsState.heldBy id (groupOf world) -> id.Substring(0, 1), held
    ]

    Expect.isLessThanOrEqual (targets |> List.sumBy (fun (_, one) -> one.Warmup.Count)) app.Warmups "warm-up tasks"

    for _, one in targets do
        Expect.all (one.Standby + one.Warmup) (fun copy -> copy.Subtopology = "0") "only state is copied"

let private anyHistory (seed: int) =
    let random = Random seed
    let count = random.Next(1, 7)

    let app = {
        appOf count with
            Brings = topologyOf [ reading "1" [ "u" ]; stateful ]
            Finds = ConsumerGiven.found "u" 3 2 :: (appOf count).Finds
            Standbys = random.Next 3
            Warmups = random.Next 4
            IntervalMs = 100
    }

    let ids = [| "a"; "a2"; "b"; "b2"; "c" |]

    let someOffsets () = [
        for number in 0..count do
            if random.Next 3 = 0 then
                number, int64 (random.Next 40)
    ]

    let step (world: World) _ =
        let id = ids[random.Next ids.Length]
        let isMember = (groupOf world).Members.ContainsKey id

        let sender =
            match random.Next 8 with
            | 0 when isMember -> leaving app
            | 1 when isMember -> { app with Names = fun _ -> None }
            | _ -> { app with Reached = someOffsets (); Ends = someOffsets () }

        let after = later 50L world |> beats sender [ id ]
        expectSoundTargets app after
        after

    let eager = { caughtUp [ 0..count ] app with IntervalMs = 0 }
    let world = List.fold step nothing [ 1..40 ] |> beats eager [ "a" ]

    let ended =
        List.fold (fun world _ -> joined eager [] world) world [ 0..count ]
        |> inState "Stable"

    let active = [ for id in memberIds ended -> (assigned id ended).Active.Count ]
    Expect.equal (List.sum active) (count + 2) "every task runs"
    Expect.isLessThanOrEqual (List.max active - List.min active) 1 "even"

let tests =
    testList "streams task moves" [
        Check.propertyTimes 15 "targets stay sound with any offsets and delayed assignments, and are reached" anyHistory

        testCase "a task has caught up within the acceptable lag, and never while an offset is unknown"
        <| fun () ->
            let world = pairOf warming |> aimsAt "b" ([], [], [ 2; 3 ])
            let unknown = Int64.MaxValue
            Expect.isTrue (replyOf world).IsWarmingUp "offsets are wanted often"

            for reached, ends, isWarm in
                [
                    [ 990L ], [ 1000L ], true
                    [ 989L ], [ 1000L ], false
                    [ 1020L ], [ 1000L ], true
                    [], [ 10L ], true
                    [], [ 11L ], false
                    [ -4L ], [ 10L ], true
                    [ 5L ], [ Int64.MinValue ], true
                    [ 1000L ], [], false
                    [ unknown ], [ 1000L ], false
                    [ unknown - 1L ], [ unknown ], false
                ] do
                let ofTask = List.map (fun (offset: int64) -> 3, offset)

                beats { warming with Reached = ofTask reached; Ends = ofTask ends } [ "b" ] world
                |> aimsAt "b" (if isWarm then [ 3 ], [], [ 2 ] else [], [], [ 2; 3 ])
                |> ignore

        testCase "the broker's end of a changelog counts only if the member knows none, and has reached it"
        <| fun () ->
            let unknown = Int64.MaxValue

            for reported, last, isWarm in
                [
                    unknown, 0L, true
                    unknown, 510L, true
                    unknown, 511L, false
                    600L, 0L, false
                ] do
                let world = pairOf warming |> beats { warming with Ends = [ 3, reported ] } [ "b" ]
                let beat = request { warming with Reached = [ 3, 500L ] } "b" world

                sends
                    (StreamsRules.withEnds (Func<_, _>(fun _ -> [| 99L; 99L; 99L; last |])) beat (groupOf world))
                    world
                |> if isWarm then
                       aimsAt "b" ([ 3 ], [], [ 2 ])
                   else
                       shows "b" [ 3, 500L ] [ 3, reported ]
                |> ignore

        testCase "tasks whose changelogs together are within the acceptable lag move at once, and use no warm-up"
        <| fun () ->
            let app = {
                appOf 8 with
                    Brings =
                        topologyOf [
                            { stateful with Changelogs = [| internalTopic "log" 0; internalTopic "u" 0 |] }
                        ]
                    Finds = ConsumerGiven.found "u" 3 8 :: (appOf 8).Finds
                    Warmups = 2
            }

            let world = beats app [ "a" ] nothing

            for log, other, aims in
                [
                    Array.create 8 5L, Array.create 8 5L, ([ 4..7 ], [], [])
                    Array.create 8 5L, Array.create 8 6L, ([], [], [ 4; 5 ])
                    [| 0L; 0L; 0L; 0L; 10L; 11L; 0L; 99L |], Array.create 8 0L, ([ 4; 6 ], [], [ 5; 7 ])
                    Array.create 8 0L, [||], ([], [], [ 4; 5 ])
                ] do
                let endsOf = Func<string, int64[]>(fun name -> if name = "log" then log else other)

                sends (StreamsRules.withEnds endsOf (request app "b" world) (groupOf world)) world
                |> aimsAt "b" aims
                |> ignore

        testCase "the ends of changelogs are needed only for a warm-up, or for an assignment of running tasks"
        <| fun () ->
            let app = { warming with IntervalMs = 100 }
            let running = beats warming [ "a" ] nothing

            for world, id, epoch, isNeeded in
                [
                    nothing, "a", 0, false
                    beats { warming with DelayMs = 500 } [ "a" ] nothing |> later 100L, "b", 0, false
                    running, "b", 0, false
                    later 100L running, "b", 0, true
                    later 100L running, "a", 1, false
                    beats app [ "b" ] running |> later 100L, "a", 1, true
                    pairOf warming, "b", 1, true
                ] do
                Expect.equal (StreamsRules.needsEnds world.NowMs 100 id epoch (groupOf world)) isNeeded id

        testCase "a task that has been warm moves, also if it lags again before the assignment"
        <| fun () ->
            let app = { warming with IntervalMs = 100 }

            pairOf warming
            |> beats (caughtUp [ 2 ] app) [ "b" ]
            |> beats { app with Ends = [ 2, 5000L ] } [ "b" ]
            |> later 100L
            |> beats app [ "a" ]
            |> aimsAt "b" ([ 2 ], [], [ 3 ])
            |> ignore

        testCase "a leaver's task runs at its standby task until the member with room has warmed up"
        <| fun () ->
            let copying = { app with Standbys = 1 }
            let before = pairOf copying |> beats (caughtUp [ 0; 1 ] copying) [ "b" ]
            let app = { copying with Warmups = 2; IntervalMs = 100 }

            let after =
                beats (leaving app) [ "a" ] before
                |> beats app [ "c" ]
                |> later 100L
                |> joined app []

            Expect.equal (assigned "b" after).Active.Count 4 "no task waits for its state"
            Expect.equal (assigned "c" after).Warmup.Count 2 "warm-up tasks"

        testCase "a new number of standby tasks is assigned, also if a static member's shutdown is the first to see it"
        <| fun () ->
            let copying = { app with Standbys = 1 }
            let away = { copying with Instance = "i"; AtEpoch = Some ConsumerState.AwayEpoch; ShutsDown = true }

            beats { app with Instance = "i" } [ "a" ] nothing
            |> beats app [ "b" ]
            |> beats away [ "a" ]
            |> beats copying [ "b" ]
            |> aimsAt "b" ([ 2; 3 ], [ 0; 1 ], [])
            |> ignore

        testCase "a task moves at once if it has no state, if the process has the state, or if no offsets would come"
        <| fun () ->
            let mute (profile: StreamsProfile) : StreamsProfile = { profile with ReportsOffsets = false }

            for sender, id in
                [
                    { warming with Brings = topologyOf [ reading "0" [ "t" ] ] }, "b"
                    warming, "a2"
                    { warming with Tells = mute }, "b"
                ] do
                beats sender [ "a"; id ] nothing |> aimsAt id ([ 2; 3 ], [], []) |> ignore

        testCase "a task that is on its way goes on to the member with its state, and warms up at the next one"
        <| fun () ->
            let app = { appOf 6 with Warmups = 3 }

            pairOf app
            |> beats (caughtUp [ 3; 4; 5 ] app) [ "b" ]
            |> beats app [ "c" ]
            |> aimsAt "a" ([ 0; 1; 2 ], [], [])
            |> aimsAt "b" ([ 3; 4; 5 ], [], [])
            |> aimsAt "c" ([], [], [ 2; 5 ])
            |> ignore

        testCase "a warm-up that has begun goes on when a newcomer needs one too"
        <| fun () ->
            joined { app with Warmups = 1 } [ "a"; "c"; "b" ] nothing
            |> runs "b" ([], [], [])
            |> runs "c" ([], [], [ 2 ])
            |> ignore

        testCase "a warm task is a standby task until the next assignment, and its owner gets no copy before"
        <| fun () ->
            let app = { warming with Standbys = 1; IntervalMs = 100 }

            pairOf { app with IntervalMs = 0 }
            |> aimsAt "a" ([ 0..3 ], [], [])
            |> beats (caughtUp [ 2 ] app) [ "b" ]
            |> aimsAt "b" ([], [ 0; 1; 2 ], [ 3 ])
            |> later 100L
            |> joined app []
            |> runs "a" ([ 0; 1; 3 ], [ 2 ], [])
            |> runs "b" ([ 2 ], [ 0; 1 ], [ 3 ])
            |> ignore

        testCase "the end of a warm-up's time does nothing after progress, or without warm-up tasks"
        <| fun () ->
            let world = pairOf warming

            let endOf id =
                ask (AskStreams(StreamsCommand.EndWarmup(id, (ConsumerGiven.consumerOf id world).ProgressEntry)))

            endOf "a" world |> expectOnly GroupDone

            beats (caughtUp [ 2 ] warming) [ "b" ] world
            |> endOf "b"
            |> expectOnly GroupDone

            endOf "b" world |> aimsAt "b" ([], [ 2; 3 ], []) |> expectMembers 4 [ "a"; "b" ]

        testCase "the first assignment follows the state that members had at their last join, and then forgets it"
        <| fun () ->
            let app = { app with DelayMs = 1 }
            let having numbers = { caughtUp numbers app with AtEpoch = Some 0 }

            beats app [ "a" ] nothing
            |> beats (having [ 1 ]) [ "b" ]
            |> beats (having [ -1; 0; 2; 4 ]) [ "b" ]
            |> beats (caughtUp [ 1; 3 ] app) [ "b" ]
            |> later 1L
            |> beats app [ "a" ]
            |> aimsAt "b" ([ 0; 2 ], [], [])
            |> shows "b" [] []
            |> ignore

        testCase "the offsets of standby and warm-up tasks last through heartbeats without them and through assignments"
        <| fun () ->
            let app = { warming with Standbys = 1 }
            let few, many = [ 0, 50L ], [ 1, 70L; 2, 80L ]

            for reached, ends in [ few, many; many, few ] do
                pairOf app
                |> beats { app with Reached = reached; Ends = ends } [ "b" ]
                |> beats app [ "b" ]
                |> beats (withPort app) [ "a" ]
                |> aimsAt "b" ([], [ 0; 1 ], [ 2; 3 ])
                |> shows "b" reached ends
                |> ignore

        testCase "standby tasks are spread over a newcomer, and a leaver's task goes to its standby task"
        <| fun () ->
            let app = { appOf 3 with Standbys = 1 }

            joined app [ "a"; "b"; "c" ] nothing
            |> runs "a" ([ 0 ], [ 2 ], [])
            |> runs "b" ([ 2 ], [ 1 ], [])
            |> runs "c" ([ 1 ], [ 0 ], [])
            |> beats (leaving app) [ "b" ]
            |> beats app [ "a" ]
            |> runs "a" ([ 0; 2 ], [ 1 ], [])
            |> ignore

        testCase "a copy moves within a process only after its holder has closed it, within the rebalance timeout"
        <| fun () ->
            for app, newcomers, roles in
                [
                    warming, [ "b2" ], ([], [], [ 3 ])
                    { appOf 2 with Standbys = 1 }, [ "b2"; "b3" ], ([], [ 0 ], [])
                ] do
                let before = pairOf app
                let slow = naming (assigned "b" before) app

                let closing =
                    beats app newcomers before
                    |> beats slow [ "b"; "b" ]
                    |> beats app ("a" :: List.rev newcomers)
                    |> runs "b2" ([], [], [])
                    |> reports [] true

                let fence =
                    GroupKinds.timeouts 0 (groupOf closing) |> Array.find _.Command.IsAskConsumers

                Expect.equal fence.AfterMs 60_000 "the rebalance timeout"
                Expect.equal (memberIds (ask fence.Command closing)) ("a" :: newcomers) "removed"

                beats app [ "b" ] closing
                |> inState "Reconciling"
                |> beats app [ "b2" ]
                |> runs "b2" roles
                |> inState "Stable"
                |> ignore

        testCase "a group reconciles until revoked standby tasks are closed, unless an assignment is awaited"
        <| fun () ->
            let closing =
                pairOf { app with Standbys = 1 }
                |> beats app [ "a"; "b" ]
                |> inState "Reconciling"

            beats { app with IntervalMs = 100 } [ "c" ] closing
            |> inState "Assigning"
            |> ignore

            beats app [ "a"; "b" ] closing |> inState "Stable" |> ignore

        testCase "a member that turns out to share a process keeps its active tasks, and loses its copies"
        <| fun () ->
            let app = { app with Standbys = 1 }
            let beside (profile: StreamsProfile) : StreamsProfile = { profile with ProcessId = "a" }

            pairOf app
            |> beats { app with Tells = beside } [ "b" ]
            |> runs "b" ([ 2; 3 ], [], [])
            |> ignore
    ]
