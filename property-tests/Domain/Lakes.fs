/// Tables in the catalog: their settings, their writers, and the records that wait for them. Tests Lake/LakeRules.fs.
module Tansu.PropertyTests.Domain.Lakes

open Expecto
open Tansu.Domain
open Tansu.PropertyTests.Domain.Given

let private decide state command =
    Catalog.decide catalogSettings state command (at 5L)

let private after command state =
    evolveCatalog state (decide state command).Events

let private create configs =
    let topic: NewTopic = {
        Name = "t"
        Id = topicId 1
        PartitionCount = 2
        ReplicationFactor = 1
        Configs = Map configs
    }

    CreateTopics([| topic |], false)

let private set name value =
    AlterTopicConfigs(
        [|
            { Topic = "t"; ReplacesAll = false; Changes = [| SetConfig(name, value) |] }
        |],
        false
    )

let private lake nodeId url =
    AlterLake(SetNodeLake(nodeId, ValueSome url))

let private report url offsets =
    AlterLake(ReportTable(topicId 1, "iceberg", { LakeRules.noReport with TableLake = url; TableOffsets = offsets }))

let private backlog endOffset sinceMs =
    AlterLake(
        NoteBacklogs [|
            topicId 1, { BacklogPartition = 0; BacklogEnd = endOffset; BacklogSinceMs = sinceMs }
        |]
    )

let private withLake = after (lake 1 "s3://one") Catalog.initial

let private withTable configs =
    after (create (("tansu.lake", "iceberg") :: configs)) withLake

let private topicOf (state: CatalogState) = state.TopicsByName["t"]

let private reason state command =
    match (decide state command).Reply with
    | TopicsJudged [| TopicRefused(InvalidConfig reason) |] -> reason
    | _ -> failtest "expected a refusal"

let private cleanupAt nowMs (state: CatalogState) =
    LakeRules.cleanupOf state nowMs nowMs (topicOf state) (topicOf state).Configs

/// A shard whose partition 0 has three chunks of two old records.
let private records = {
    Shard.initial with
        Partitions =
            Shard.initial.Partitions.SetItem(
                partition 0,
                {
                    Partition.empty with
                        HighWatermark = 6L
                        Chunks =
                            ChunkList.CreateRange [
                                for first in 0L..2L..4L -> Compacting.segment "s" first (first + 1L)
                            ]
                }
            )
}

let private deletedAt nowMs state =
    ExpiryPlan.expired (fun _ -> ValueSome(cleanupAt nowMs state)) nowMs records
    |> Array.sumBy _.BeforeOffset

let private minute, day = 60_000L, 86_400_000L

/// A table with the default wait of 14 days, which has lacked records since time 0.
let private lagging = withTable [] |> after (backlog 4L 0L)

let private behindAt nowMs state =
    LakeRules.behindMs state nowMs (topicOf state)

/// The state after a broker, which knew `known` when it last ran, has woken.
let private woken known lastRanMs nowMs state =
    after (AlterLake(TableClock.skipDowntime nowMs state (TableClock.start lastRanMs known))) state

let private waits nowMs clock state =
    let topic = topicOf state
    (LakeRules.cleanupOf state nowMs (TableClock.awakeMs nowMs clock) topic topic.Configs).KeptFrom.IsSome

/// The clock of a broker that has run between two times.
let private ran sinceMs untilMs state = { TableClock.start sinceMs state with LastTickMs = untilMs }

let private downtime =
    testList "downtime" [
        testCase "the wait adds up the times in which a broker ran"
        <| fun () ->
            let state =
                (lagging, [ 0L .. 27L ])
                ||> List.fold (fun state n -> woken state (n * 20L * day + day / 2L) ((n + 1L) * 20L * day) state)

            Expect.equal (behindAt (560L * day) state) (14L * day) "28 half days"

        testCase "brokers that wake together subtract their downtime once"
        <| fun () ->
            let wake = woken lagging (3L * day) (4L * day)
            Expect.equal (behindAt (4L * day) (lagging |> wake |> wake)) (3L * day) "the same downtime"
            let late = lagging |> wake |> woken lagging (4L * day - minute) (4L * day)
            Expect.equal (behindAt (4L * day) late) (3L * day) "a shorter one"

        testCase "a backlog that a peer noted during the suspension is postponed too, but not into the future"
        <| fun () ->
            let state = withTable [] |> after (backlog 4L day)
            let awake = woken (withTable []) 0L (20L * day) state
            Expect.equal (behindAt (21L * day) awake) day "behind"

        testCase "a postponement does not apply to a later backlog"
        <| fun () ->
            let command = TableClock.skipDowntime day lagging (TableClock.start 0L lagging)
            let later = lagging |> after (report "s3://one" [| 4L |]) |> after (backlog 6L 1L)
            Expect.isEmpty (decide later (AlterLake command)).Events "events"

        testCase "a broker waits until it has recorded its downtime, and for five minutes after waking"
        <| fun () ->
            let nowMs = 15L * day
            Expect.isTrue (waits nowMs (ran 0L day lagging) lagging) "before its first tick"
            Expect.isTrue (waits nowMs (ran (nowMs - 4L * minute) nowMs lagging) lagging) "just woken"
            Expect.isFalse (waits nowMs (ran (nowMs - 5L * minute) nowMs lagging) lagging) "settled"

        testCase "a broker that ran meanwhile undoes a postponement, unless it has just woken itself"
        <| fun () ->
            let nowMs = 3L * day
            let postponed = woken lagging 0L nowMs lagging

            for sinceMs, expected in [ 0L, nowMs; nowMs - minute, 0L ] do
                let struct (command, _) =
                    TableClock.tick nowMs postponed (ran sinceMs nowMs lagging)

                Expect.equal (behindAt nowMs (after (AlterLake command) postponed)) expected $"awake since {sinceMs}"

        testCase "only a stop in a silent cluster with a backlog writes"
        <| fun () ->
            let events state command =
                (decide state (AlterLake command)).Events.Length

            let clock = ran 0L day lagging
            let struct (ticking, _) = TableClock.tick (day + 1000L) lagging clock
            Expect.equal (events lagging ticking) 0 "a tick"
            Expect.equal (events lagging (TableClock.stop day 0L lagging clock)) 1 "a stop"
            Expect.equal (events lagging (TableClock.stop day day lagging clock)) 0 "after an entry"
            Expect.equal (events withLake (TableClock.stop day 0L withLake clock)) 0 "without a backlog"
    ]

let tests =
    testList "tables" [
        downtime

        testCase "a setting that cannot work says what to do"
        <| fun () ->
            let iceberg = create [ "tansu.lake", "iceberg" ]
            Expect.stringContains (reason Catalog.initial iceberg) "--lake-url" "no lake"

            Expect.stringContains
                (reason withLake (create [ "tansu.lake", "parquet"; "tansu.lake.mode", "upsert" ]))
                "iceberg or delta"
                "upserts"

            for terms in [ ""; "week(a)"; "a,b,c,d,e"; "a/b"; "day(a"; "a."; "a..b" ] do
                Expect.stringContains (reason (withTable []) (set "tansu.lake.partition.by" terms)) "Specify none" terms

            for path in [ "$.a"; "a[0].b"; "a..b"; "/" ] do
                Expect.isError (TopicConfig.validate "tansu.lake.exclude" path) path

            Expect.isOk (TopicConfig.validate "tansu.lake.exclude" "a.*.b, /c/d[0]") "two paths"
            Expect.isOk (TopicConfig.validate "tansu.lake.partition.by" "to.country, month(order.at)") "two terms"
            Expect.isOk (TopicConfig.validate "tansu.lake.partition.by" "day(@timestamp),user-agent.os name") "fields"

        testCase "compacted topics have upserts, unless the format or the mode says otherwise"
        <| fun () ->
            let upserts format more =
                (LakeRules.configOf (Map(("tansu.lake", format) :: more))).LakeUpserts

            let compact = "cleanup.policy", "compact"

            Expect.equal
                [
                    upserts "delta" []
                    upserts "delta" [ compact ]
                    upserts "parquet" [ compact ]
                    upserts "iceberg" [ compact; "tansu.lake.mode", "append" ]
                    upserts "iceberg" [ "tansu.lake.mode", "upsert" ]
                ]
                [ false; true; false; false; true ]
                "upserts"

        testCase "only a live node with the table's lake writes it"
        <| fun () ->
            let state =
                withTable []
                |> after (lake 2 "s3://other")
                |> after (report "s3://one" [| 2L |])

            let writer live state =
                LakeRules.writerOf state live (topicOf state)

            Expect.equal (writer [| 1; 2; 3 |] state) (ValueSome 1) "its lake"
            Expect.equal (writer [| 2; 3 |] state) ValueNone "another lake, and none"
            Expect.isEmpty (decide state (report "s3://other" [| 6L |])).Events "a report from another lake"
            let moved = state |> after (set "tansu.lake" "none")
            Expect.isEmpty (decide moved (report "s3://one" [| 6L |])).Events "a late report"
            Expect.equal (writer [| 2; 3 |] (after (set "tansu.lake" "iceberg") moved)) (ValueSome 2) "switched on anew"

        testCase "a deleted topic leaves nothing in the catalog"
        <| fun () ->
            let state =
                withTable []
                |> after (report "s3://one" [| 2L |])
                |> after (backlog 6L 1L)
                |> after (DeleteTopics [| ByName "t" |])

            Expect.equal state.Lake withLake.Lake "the state"

        testCase "retention waits for the table, up to the limit"
        <| fun () ->
            let state = withTable [ "retention.ms", "100"; "tansu.lake.wait.ms", "1000" ]
            Expect.equal (deletedAt 9000L state) 0L "before the first commit"
            let behind = state |> after (report "s3://one" [| 2L |]) |> after (backlog 4L 9000L)
            Expect.equal (deletedAt 10_099L behind) 2L "what the table has"
            Expect.equal (deletedAt 10_100L (after (backlog 6L 10_000L) behind)) 6L "the oldest backlog counts"
            Expect.equal (deletedAt 10_100L (after (report "s3://one" [| 4L |]) behind)) 4L "the table has passed it"

        testCase "a compacted topic has an active segment, where a repair accepts only exact copies"
        <| fun () ->
            let state = withTable [ "cleanup.policy", "compact" ]
            let key: TopicPartition = { TopicId = (topicOf state).Id; Partition = 0 }
            let totals bytes = { TotalBytes = bytes; LatestTimestampMs = 1L }
            Expect.isTrue (cleanupAt 9L state).SegmentsSinceMs.IsSome "an active segment"
            Expect.isFalse (RepairRules.acceptsPart state records key 0L (totals 2L) (totals 1L)) "a part"

        testCase "compaction by key and merging respect the table too"
        <| fun () ->
            let state =
                withTable [ "cleanup.policy", "compact"; "min.cleanable.dirty.ratio", "0" ]
                |> after (report "s3://one" [| 4L |])

            let cleaning =
                CleaningPlan.cleanable (cleanupAt 9L state) 9L (partition 0) (Shard.partition (partition 0) records)

            Expect.equal cleaning.Value.EndOffset 4L "the end of compaction"

            let expiring =
                withTable [ "retention.ms", "1" ] |> after (report "s3://one" [| 2L |])

            let lasting =
                ExpiryPlan.withoutExpiring (fun _ -> ValueSome(cleanupAt 99L expiring)) 99L 0L records

            Expect.equal (Shard.partition (partition 0) lasting).Chunks.Count 2 "records that wait are merged"
    ]
