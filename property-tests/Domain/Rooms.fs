/// The room on a disk: what is given up and refused at each level, and the order in which entries are emptied.
module Tansu.PropertyTests.Domain.Rooms

open Expecto
open Tansu.Domain
open Tansu.PropertyTests.Domain.Given

let private sizes = [ for power in 24..44 -> 1L <<< power ]

let private admits level (command: CatalogCommand) =
    RoomPlan.admits level (CatalogSize.precedence command) false

let tests =
    testList "room" [
        testCase "on a disk of any size the history goes before producers, and a log file fits into what they leave"
        <| fun () ->
            for total in sizes do
                let working = RoomPlan.workingBytes total

                let levels = [
                    for free in [ total / 2L; working; working - 1L ] -> RoomPlan.level total free false
                ]

                Expect.equal levels [ RoomLevel.Ample; RoomLevel.Short; RoomLevel.Full ] $"a disk of {total} bytes"
                Expect.isFalse (RoomPlan.fits total working (working / 2L + 2L)) "merging leaves half"

                Expect.isLessThanOrEqual
                    (RoomPlan.fileBytes total)
                    (RoomPlan.portionBytes total (working / 2L))
                    "a portion empties a file"

        testCase "the reserve is for deleting and for settings"
        <| fun () ->
            for command in [ DeleteTopics [||]; SetHistory(ValueSome 0L); AlterTopicConfigs([||], false) ] do
                Expect.isTrue (admits RoomLevel.Exhausted command) "a way out"

            let deletion = ShardSize.precedence Shard.initial (DeleteRecords [||])
            Expect.isTrue (RoomPlan.admits RoomLevel.Exhausted deletion false) "deleting records"
            Expect.isFalse (admits RoomLevel.Exhausted (CreateTopics([||], false))) "new work"
            Expect.isTrue (RoomPlan.admits RoomLevel.Full Precedence.NewClients false) "consumers on a full disk"
            Expect.isFalse (RoomPlan.admits RoomLevel.Full Precedence.RunningWork true) "producers on a full disk"

        testCase "a portion has the oldest entries of all partitions, and one entry at least"
        <| fun () ->
            let append (state: ShardState) (entry: int64) =
                let batches = [| batch (partition 0) 1; batch (partition 1) 1 |]

                evolveShard state (decideShard 1L state (AppendBatches batches)).Events {
                    EntryNumber = entry
                    TimeMs = 1L
                }

            let state = List.fold append Shard.initial [ 1L .. 5L ]

            let entriesOf portionBytes below =
                CompactionPlan.oldestJobs 1_000_000L portionBytes below state
                |> Seq.concat
                |> Seq.collect (fun range -> Seq.init range.Count (fun index -> range.List[range.First + index].Source))
                |> Seq.sort
                |> List.ofSeq

            Expect.equal (entriesOf 500L 9L) (List.map InlineEntry [ 1L; 1L; 2L; 2L ]) "what fits"
            Expect.equal (entriesOf 1L 9L) (List.map InlineEntry [ 1L; 1L ]) "if nothing fits"
            Expect.equal (entriesOf 5000L 2L) (List.map InlineEntry [ 1L; 1L ]) "up to the limit"
    ]
