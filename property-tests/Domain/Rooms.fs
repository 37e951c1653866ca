/// The room on a disk: the commands that a full disk refuses, and the order in which entries are emptied.
module Tansu.PropertyTests.Domain.Rooms

open Expecto
open Tansu.Domain
open Tansu.PropertyTests.Domain.Given

let private admitsInReserve (command: CatalogCommand) =
    FullDisk.admits true (CatalogSize.precedence command) false

let tests =
    testList "room" [
        testCase "the reserve is for deleting and for settings"
        <| fun () ->
            for command in [ DeleteTopics [||]; SetHistory(ValueSome 0L); AlterTopicConfigs([||], false) ] do
                Expect.isTrue (admitsInReserve command) "a way out"

            let deletion = ShardSize.precedence Shard.initial (DeleteRecords [||])
            Expect.isTrue (FullDisk.admits true deletion false) "deleting records"
            Expect.isFalse (admitsInReserve (CreateTopics([||], false))) "new work"
            Expect.isTrue (FullDisk.admits false Precedence.NewClients false) "consumers on a full disk"
            Expect.isFalse (FullDisk.admits false Precedence.RunningWork true) "producers on a full disk"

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
