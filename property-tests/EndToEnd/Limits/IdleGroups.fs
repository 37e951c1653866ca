/// A broker of 256 MiB works with more idle groups than fit into its memory.
module Tansu.PropertyTests.EndToEnd.IdleGroups

open System.Text.RegularExpressions
open Expecto
open Tansu.Codec
open Tansu.Codec.Messages
open Tansu.PropertyTests
open Tansu.PropertyTests.CommandLine.Running
open Tansu.PropertyTests.EndToEnd.FlagRig
open Tansu.PropertyTests.Waiting

let private words (line: string) = List.ofArray (line.Split ' ')

/// Commits offsets that take about 8 kB of the state each. Waits while the broker frees memory.
let private commit (caller: Caller) (groupId: string) (partitions: int list) (offset: int64) =
    let offsets = [|
        for partition in partitions ->
            OffsetCommitRequest.OffsetCommitRequestPartition(
                PartitionIndex = partition,
                CommittedOffset = offset,
                CommittedMetadata = System.String('m', 4000)
            )
    |]

    let topic =
        OffsetCommitRequest.OffsetCommitRequestTopic(Name = "t", Partitions = offsets)

    let frame =
        RawClients.frame (OffsetCommitRequest(GroupId = groupId, Topics = [| topic |])) 8

    until $"a commit of {groupId}" (fun () ->
        let response = caller.Ask<OffsetCommitResponse> frame
        response.Topics[0].Partitions[0].ErrorCode = ErrorCode.None)

let private offsetsOf (caller: Caller) (groupId: string) =
    let topic =
        OffsetFetchRequest.OffsetFetchRequestTopic(Name = "t", PartitionIndexes = [| 0; 1 |])

    let response =
        caller.Ask<OffsetFetchResponse>(
            RawClients.frame (OffsetFetchRequest(GroupId = groupId, Topics = [| topic |])) 5
        )

    [
        for topic in response.Topics do
            for one in topic.Partitions -> one.CommittedOffset
    ]

/// Waits until the metrics have this many series of each lag.
let private expectLags (broker: FlaggedBroker) (expected: (string * int) list) =
    let lags () =
        Regex.Matches(snd (broker.Page "/metrics"), @"(?m)^tansu_group_lag\{.* (\d+)$")
        |> Seq.countBy _.Groups[1].Value
        |> List.ofSeq

    askUntil RealBroker.patience lags ((=) expected) (fun last -> $"the lags are %A{last}")
    |> ignore

let tests =
    testCase "60 MB of idle groups are described, undeleted and monitored with 256 MiB" (fun () ->
        use scratch = new RealBroker.Scratch()

        let start (more: string) =
            new FlaggedBroker(words $"--memory-limit 256MiB --default-partitions 12 --storage-engine {more}")

        let source = $"file://{scratch.Path}/a"
        let groups = Array.init 600 (fun number -> $"g{number}")

        using (start source) (fun broker ->
            let caller = broker.Connect()
            caller.Produce 1

            for group in groups do
                commit caller group [ 0..11 ] 1L

            let described =
                caller.Ask<DescribeGroupsResponse>(RawClients.frame (DescribeGroupsRequest(Groups = groups)) 5)

            Expect.equal (described.Groups |> Array.countBy _.GroupState) [| "Empty", groups.Length |] "states"

            for line in [ "topic delete t"; "topic undelete t --execute" ] do
                let ran = (run broker.Process.Bootstrap (words line)).Result
                Expect.equal ran.ExitCode 0 $"{line}: {ran.Error}\n{broker.Process.Log}"

            // A restore lowers offsets to the ends of their partitions.
            Expect.allEqual (Array.map (offsetsOf caller) groups) [ 1L; 0L ] "restored offsets"
            caller.Produce 1
            expectLags broker [ "1", groups.Length ])

        // A new broker has never had the archived groups in memory.
        use broker = start source
        let caller = broker.Connect()
        expectLags broker [ "1", groups.Length ]
        commit caller "g0" [ 0 ] 2L
        Expect.isLessThan (broker.Metric "tansu_groups{state=\"Empty\"}") 500.0 "groups in memory"
        Expect.equal (run broker.Process.Bootstrap (words "group delete g1")).Result.ExitCode 0 "the deletion"
        caller.Produce 1
        expectLags broker [ "2", groups.Length - 2; "1", 1 ]

        // Groups without lag do not displace them.
        for number in 1..1500 do
            commit caller $"a{number}" [ 0 ] 3L

        expectLags broker [ "2", groups.Length - 2; "1", 1; "0", 2001 - groups.Length ])
