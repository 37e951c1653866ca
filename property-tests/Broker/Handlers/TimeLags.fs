/// Time lags and stalls, compared with the records that really are unread. Tests TimeLag, Stall and their driver.
module Tansu.PropertyTests.Handlers.TimeLags

open System
open System.Collections.Generic
open System.Threading
open System.Threading.Tasks
open Expecto
open Tansu.Broker.Core
open Tansu.Codec
open Tansu.Codec.Records
open Tansu.Domain
open Tansu.PropertyTests
open Tansu.PropertyTests.Handlers.Desk
open Tansu.PropertyTests.Handlers.GroupRig
open Tansu.PropertyTests.Handlers.GroupRequests
open Tansu.PropertyTests.Handlers.TransactionRig

type private Behaviour =
    /// Reads everything, and commits at this interval.
    | Healthy of intervalSeconds: int
    /// Makes no progress. A Java consumer keeps committing the same offset with those of its other partitions.
    | Stuck of repeatsCommits: bool
    | Stopped

type private Step =
    | Write of minutesLate: int
    /// Writes so many records that no offset before them is near the end.
    | Burst
    | Transact of isCommit: bool * openSeconds: int
    | Become of Behaviour
    | Maintain
    | Restart of downSeconds: int
    | Takeover
    | Wait of seconds: int

/// The truth about a record that is not aborted. Times are in milliseconds since 1970.
type private Written = { WrittenMs: int64; ReadableMs: int64; HasTrueTimestamp: bool }

let private configs = [
    "cleanup.policy", "compact"
    "segment.ms", "1000"
    "min.cleanable.dirty.ratio", "0"
    "message.timestamp.after.max.ms", string Int64.MaxValue
]

/// A partition and its group. `waitsForSearch` asks as the command line does, and otherwise as a scrape does.
type private Story(rig: Rig, first: Node, spare: Node, waitsForSearch: bool) =
    let now () =
        rig.Time.GetUtcNow().ToUnixTimeMilliseconds()

    let records = SortedDictionary<int64, Written>()
    let steps = ResizeArray<Step>()
    let stopsMs = ResizeArray<int64>()
    let mutable node, spare = first, spare
    let mutable behaviour, consumer = Stopped, Consumer "g"
    let mutable committed, second = 0L, 0

    let mutable movedMs, commitMs, joinedMs, watchedMs, changedMs =
        now (), now (), now (), now (), now ()

    let partition () =
        node.Do(fun desk ->
            task {
                do! desk.Broker.Cluster.CatchUpAsync patience
                return desk.Partition("t", 0)
            })

    let commit offset =
        task {
            // New metadata makes the broker store the commit.
            let request = commitRequest "g" "t" [ 0, offset ]
            request.Topics[0].Partitions[0].CommittedMetadata <- string second
            request.MemberId <- consumer.Id
            request.GenerationIdOrMemberEpoch <- consumer.Generation
            let! errors = GroupRequests.commit node request

            // A broker that was behind asks the client to retry.
            let! errors =
                if errors = [ ErrorCode.CoordinatorLoadInProgress ] then
                    GroupRequests.commit node request
                else
                    Task.FromResult errors

            Expect.equal errors [ ErrorCode.None ] "committed"
            commitMs <- now ()

            if offset <> committed then
                committed <- offset
                movedMs <- now ()
                changedMs <- now ()
        }

    let measure () =
        node.Do(fun desk ->
            task {
                let cluster, lags = desk.Broker.Cluster, desk.Broker.Lags
                do! cluster.CatchUpAsync patience
                let group = cluster.ShardOf("g").Replica.Current.State.Groups["g"]
                let positions = GroupProgress.PositionsOf(group, cluster.Catalog)

                if waitsForSearch then
                    return! lags.ReadAsync("g", group, positions, CancellationToken.None)
                else
                    return lags.Measure("g", group, positions)
            })

    /// Compaction may run at any time, so a consumer's view says which records are left. Returns true for a change.
    let dropCompacted () =
        task {
            let! data = node.Do(fun desk -> fetchFrom desk 1y "t" 0 0L)
            let left = Set(List.map fst (recordsOf data))

            let gone = [
                for offset in records.Keys do
                    if offset < data.LastStableOffset && not (left.Contains offset) then
                        offset
            ]

            for offset in gone do
                records.Remove offset |> ignore
                changedMs <- now ()

            return not gone.IsEmpty
        }

    let check () =
        task {
            let! found = measure ()
            let lagMs = if found.Count = 0 then 0L else found[0].LagMs
            let isStalled = found.Count > 0 && found[0].IsStalled
            let! hasChanged = dropCompacted ()
            let isSettled = (waitsForSearch && not hasChanged) || now () - changedMs > 20_000L

            let require isTrue (what: string) =
                if not isTrue then
                    failtest $"{what}: {lagMs} ms, stalled: {isStalled}, offset {committed}, %A{List.ofSeq steps}"

            match records |> Seq.tryFind (fun one -> one.Key >= committed) with
            | None -> require (not isSettled || (lagMs = 0L && not isStalled)) "nothing is unread"
            | Some(KeyValue(_, record)) ->
                let waitedMs = now () - record.WrittenMs
                let ableMs = List.max [ movedMs; joinedMs; record.ReadableMs ]

                let isStuck = behaviour <> Stopped && now () - ableMs >= Stall.AfterMs - 1000L

                let unreadSinceMs = max movedMs record.ReadableMs
                let stops = stopsMs.FindAll(fun stopMs -> stopMs >= unreadSinceMs - 1000L)

                let isLooping =
                    stops.Count >= 3
                    && now () - unreadSinceMs >= Stall.AfterMs - 1000L
                    && (behaviour <> Stopped || now () - Seq.last stops <= 365_000L)

                require (isStuck || isLooping || not isStalled || not isSettled) "a false stall"

                if isSettled then
                    let isSeen = record.WrittenMs >= watchedMs
                    let watchedForMs = (now () - max watchedMs record.WrittenMs) * 4L / 5L

                    let datedMs =
                        if record.HasTrueTimestamp then
                            min waitedMs (now () - commitMs)
                        else
                            0L

                    let mostMs =
                        if isSeen || record.HasTrueTimestamp then
                            waitedMs
                        else
                            max waitedMs (now () - movedMs)

                    let leastMs =
                        if isSeen then
                            watchedForMs
                        else
                            max watchedForMs (datedMs * 4L / 5L)

                    require (lagMs >= max 1L (leastMs - 6000L)) $"too low for {waitedMs} ms"
                    require (lagMs <= mostMs + 6000L) $"too high for {waitedMs} ms"
                    let isOverdue = now () - max ableMs watchedMs > Stall.AfterMs + 30_000L
                    require (isStalled || not (isStuck && isOverdue)) "a missed stall"

                    let isLongLoop =
                        isLooping
                        && stops[stops.Count - 3] > max unreadSinceMs watchedMs + Stall.AfterMs
                        && now () - Seq.last stops < 300_000L

                    require (isStalled || not isLongLoop) "a missed restart loop"
        }

    let wait (count: int) =
        task {
            for _ in 1..count do
                do! rig.Sleep(seconds 1.0)
                second <- second + 1

                for one in [ node; spare ] do
                    do! one.Do(fun desk -> task { desk.Broker.Lags.Tick() })

                match behaviour with
                | Healthy interval when second % interval = 0 ->
                    // Most clients commit the offset after the last record, and so rest on markers.
                    let read = records |> Seq.filter (fun one -> one.Value.ReadableMs <= now ())
                    do! commit (read |> Seq.fold (fun next one -> max next (one.Key + 1L)) committed)
                | Stuck true when second % 5 = 0 -> do! commit committed
                | _ -> ()

                if second % 5 = 0 then
                    do! check ()
        }

    let write count minutesLate =
        task {
            let! before = partition ()
            let timestampMs = now () - 60_000L * int64 minutesLate
            let batch = batchAt CompressionCodec.None timestampMs count 10
            let! _ = node.Do(fun desk -> desk.Produce("t", [ 0, batch ]))
            let! after = partition ()
            Expect.equal after.HighWatermark (before.HighWatermark + int64 count) "produced"

            for offset in before.HighWatermark .. after.HighWatermark - 1L do
                records[offset] <- { WrittenMs = now (); ReadableMs = now (); HasTrueTimestamp = minutesLate = 0 }
        }

    let transact isCommit openSeconds =
        task {
            let producer = Transactor($"t{steps.Count}", false)
            let! started = node.Do(fun desk -> initialize desk producer.TransactionalId 900_000)
            producer.Id <- started.ProducerId
            producer.Epoch <- started.ProducerEpoch
            let! before = partition ()
            let! _ = node.Do(fun desk -> producer.Produce(desk, "t", [ 0, "x" ]))
            let record = { WrittenMs = now (); ReadableMs = Int64.MaxValue; HasTrueTimestamp = false }
            records[before.HighWatermark] <- record
            do! wait openSeconds
            let! _ = node.Do(fun desk -> producer.End(desk, isCommit))
            do! rig.Sleep(seconds 1.0)

            if isCommit then
                records[before.HighWatermark] <- { record with ReadableMs = now () - 1000L }
            else
                records.Remove before.HighWatermark |> ignore
        }

    let become next =
        task {
            if behaviour = Stopped && next <> Stopped then
                consumer <- Consumer("g", change = fun request -> request.SessionTimeoutMs <- 1_800_000)
                do! gather rig [ consumer, node ]
                joinedMs <- now ()
            elif behaviour <> Stopped && next = Stopped then
                do! consumer.Leave node
                stopsMs.Add(now ())
                consumer <- Consumer "g"

            behaviour <- next
        }

    let start () = rig.Start(skew = TimeSpan.Zero)

    member _.Begin() =
        task {
            let! _ = node.Do(fun desk -> desk.Create("t", 1, configs))
            do! commit 0L
            do! wait 5
        }

    member _.Take(step: Step) =
        task {
            steps.Add step

            if not step.IsWait then
                changedMs <- now ()

            match step with
            | Write minutesLate -> do! write 2 minutesLate
            | Burst -> do! write 40 0
            | Transact(isCommit, openSeconds) -> do! transact isCommit openSeconds
            | Become next -> do! become next
            | Wait count -> do! wait count
            | Maintain ->
                let! _ =
                    node.Do(fun desk -> desk.Broker.Cluster.Shards[0].Compactor.Maintain CancellationToken.None)

                ()
            | Restart downSeconds ->
                do! node.Stop()
                do! rig.Sleep(seconds (float downSeconds))
                let! started = start ()
                node <- started
                watchedMs <- now () + 5000L
                joinedMs <- if downSeconds > 0 then now () else joinedMs
            | Takeover ->
                node.Kill()
                node <- spare
                let! started = start ()
                spare <- started
                watchedMs <- now () + 5000L

            if not step.IsWait then
                changedMs <- now ()
        }

let private play (rig: Rig) waitsForSearch (steps: Step list) =
    task {
        let! first = rig.Start(skew = TimeSpan.Zero)
        let! spare = rig.Start(skew = TimeSpan.Zero)
        let story = Story(rig, first, spare, waitsForSearch)
        do! story.Begin()

        for step in steps do
            do! story.Take step
    }

let private randomStep (random: Random) =
    let oneOf (choices: 'T list) = choices[random.Next choices.Length]

    match random.Next 13 with
    | 0
    | 1 -> Write(oneOf [ 0; 0; 20 ])
    | 2
    | 3 -> Transact(oneOf [ true; false ], oneOf [ 0; 0; 120 ])
    | 4
    | 5 -> Become(oneOf [ Healthy 5; Healthy 30; Healthy 60; Stuck true; Stuck false; Stopped ])
    | 6 -> Maintain
    | 8 -> Burst
    | 7 -> oneOf [ Restart 0; Restart 200; Takeover ]
    | _ -> Wait(oneOf [ 5; 30; 130 ])

/// The pauses of a container that Kubernetes restarts, in seconds.
let private restartPauses = [ 10; 20; 40; 80; 160; 300; 300 ]

let private stories = [
    "markers of many producers hide no record",
    [ Become(Healthy 5) ]
    @ List.replicate 12 (Transact(true, 0))
    @ [ Wait 30; Become(Stuck false); Transact(true, 0); Wait 130 ]

    "a marker does not age the records after it",
    [ Become(Healthy 60); Wait 49; Transact(true, 0); Wait 6; Burst; Wait 55 ]

    "an aborted transaction is no lag", [ Become(Healthy 5); Transact(true, 0); Transact(false, 0); Wait 130 ]
    "a long transaction is no stall", [ Become(Healthy 60); Wait 130; Transact(true, 120); Wait 130 ]
    "old timestamps and rare commits are no stall", [ Become(Healthy 60); Wait 130; Write 20; Maintain; Wait 130 ]
    "old timestamps do not age a stopped group's lag", [ Wait 130; Write 20; Maintain; Wait 30 ]
    "repeated commits hide no stall", [ Become(Stuck true); Write 0; Wait 130 ]
    "a group that has just started is not stalled", [ Write 0; Wait 130; Become(Healthy 60); Wait 130 ]
    "a restart keeps the lag", [ Become(Stuck false); Write 0; Wait 130; Maintain; Restart 200; Wait 130 ]
    "a takeover keeps the lag", [ Become(Stuck false); Write 0; Wait 130; Maintain; Takeover; Wait 130 ]

    "a consumer that restarts on a record is stalled, until it stays away",
    [ Write 0 ]
    @ List.collect (fun seconds -> [ Become(Stuck false); Wait 10; Become Stopped; Wait seconds ]) restartPauses
    @ [ Wait 130 ]

    "a consumer that crashes between two samples is stalled",
    [ Write 0 ]
    @ List.collect (fun seconds -> [ Become(Stuck false); Become Stopped; Wait seconds ]) restartPauses

    "a single restart is no stall",
    [
        Write 0
        Become(Stuck false)
        Wait 60
        Become Stopped
        Wait 30
        Become(Healthy 60)
        Wait 130
    ]

    "a stopped group far from the end keeps its lag when later records are merged with its own",
    [
        Wait 5
        Burst
        Wait 130
        Maintain
        Restart 200
        Burst
        Maintain
        Wait 130
        Burst
        Maintain
        Wait 30
    ]

    "compaction can remove the record", [ Write 0; Wait 130; Write 0; Wait 5; Maintain; Wait 5; Maintain; Wait 30 ]
]

/// A record arrives each second for a day, and the group moves too often for a search.
let private followBacklog (offsetAt: int64 -> int64) =
    let mutable seen = ArrivalTimes.unseen
    let mutable position = TimeLag.observe 0L -1L 0L null

    for second in 15L..15L..86_400L do
        let nowMs = second * 1000L
        let partition = { Partition.empty with HighWatermark = second + 1L }
        seen <- ArrivalTimes.see nowMs nowMs partition seen
        position <- TimeLag.observe nowMs (offsetAt second) nowMs position
        let namedAtMs = Func<string, int64>(fun _ -> Int64.MaxValue)
        let sight: PartitionSight = { NowMs = nowMs; Partition = partition; Seen = seen; NamedAtMs = namedAtMs }
        let estimated = TimeLag.lagMs sight (TimeLag.estimate sight position) / 1000L
        let actual = second - offsetAt second
        Expect.isTrue (estimated <= actual && estimated >= actual * 4L / 5L - 15L) $"{estimated} s for {actual} s"

    Expect.isLessThan seen.Ends.Length 100 "remembered ends"

/// A stopped group rests on a marker whose producer has expired, and many records arrive much later.
let private afterForgottenMarker () =
    let partition endOffset = { Partition.empty with HighWatermark = endOffset }

    let seen =
        ArrivalTimes.unseen
        |> ArrivalTimes.see 1000L 99_000L (partition 2L)
        |> ArrivalTimes.see 100_000L 100_000L (partition 40L)

    let namedAtMs = Func<string, int64>(fun _ -> Int64.MaxValue)
    let sight: PartitionSight = { NowMs = 130_000L; Partition = partition 40L; Seen = seen; NamedAtMs = namedAtMs }

    let isDue offset =
        TimeLag.isSearchDue false sight (TimeLag.observe 130_000L offset 2000L null)

    Expect.equal (isDue 1L, isDue 2L) (true, false) "only the offset before the pause is in doubt"

/// Each run of a group commits in partition 0, and none in partition 1. A short run ends before any sample sees it.
let private runPeriodically (rig: Rig) (hasBacklog: bool) (isShort: bool) =
    task {
        let! node = rig.Start(skew = TimeSpan.Zero)
        let! _ = create node "t" 2

        let write partition count =
            let timestampMs = rig.Time.GetUtcNow().ToUnixTimeMilliseconds()
            node.Do(fun desk -> desk.Produce("t", [ partition, batchAt CompressionCodec.None timestampMs count 10 ]))

        let wait count =
            task {
                for _ in 1..count do
                    do! rig.Sleep(seconds 1.0)
                    do! node.Do(fun desk -> task { desk.Broker.Lags.Tick() })
            }

        let! _ = GroupRequests.commit node (commitRequest "g" "t" [ 0, 0L; 1, 0L ])
        let! _ = write 0 (if hasBacklog then 100 else 1)
        let! _ = write 1 5

        // The group has left this topic for good.
        if isShort then
            let! _ = create node "old" 1
            let! _ = GroupRequests.commit node (commitRequest "g" "old" [ 0, 0L ])

            let! _ =
                node.Do(fun desk -> desk.Produce("old", [ 0, batchAt CompressionCodec.None 1L 5 10 ]))

            ()

        for run in 1L .. 8L do
            let consumer = Consumer "g"
            do! gather rig [ consumer, node ]
            do! wait (if isShort then 0 else 6)
            let! _ = write 0 1
            let! _ = consumer.TryCommit(node, "t", 0, run)
            do! consumer.Leave node
            do! wait (if isShort then 16 else 10)

        let! lags =
            node.Do(fun desk ->
                let cluster = desk.Broker.Cluster
                let group = cluster.ShardOf("g").Replica.Current.State.Groups["g"]
                let positions = GroupProgress.PositionsOf(group, cluster.Catalog)
                desk.Broker.Lags.ReadAsync("g", group, positions, CancellationToken.None))

        let stalled = [
            for one in lags do
                if one.IsStalled then
                    one.Topic.Name, one.Partition
        ]

        Expect.equal stalled (if hasBacklog then [] else [ "t", 1 ]) "the stalled partitions"
    }

let tests =
    testList "time lag" [
        testCase "doubts a marker whose producer has expired" afterForgottenMarker
        rigTest "a periodic job with a backlog is not stalled elsewhere" (fun rig -> runPeriodically rig true false)

        rigTest "a restart loop is stalled although another partition keeps up" (fun rig ->
            runPeriodically rig false false)

        rigTest "short runs are not stalled in a topic that they have left" (fun rig -> runPeriodically rig false true)

        testCase "keeps its stated error for slow and delayed consumers" (fun () ->
            followBacklog (fun second -> second / 2L)
            followBacklog (fun second -> max 0L (second - 600L)))

        for waitsForSearch, asker in [ false, "a scrape"; true, "a request" ] do
            testList asker [
                for name, steps in stories do
                    rigTest name (fun rig -> play rig waitsForSearch steps)

                ordersTest 20 "lags and stalls agree with the true records in any story" (fun rig ->
                    play rig waitsForSearch [ for _ in 1..25 -> randomStep rig.Scheduler.Random ])
                |> Tier.ci
            ]
    ]
