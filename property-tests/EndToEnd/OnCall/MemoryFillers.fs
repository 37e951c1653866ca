/// Operators learn which client fills the memory of the state, before a request is rejected.
module Tansu.PropertyTests.EndToEnd.MemoryFillers

open System
open System.Net
open Expecto
open Tansu.Broker.Usage
open Tansu.Codec
open Tansu.Codec.Messages
open Tansu.PropertyTests
open Tansu.PropertyTests.CommandLine.Running
open Tansu.PropertyTests.EndToEnd.FlagRig
open Tansu.PropertyTests.Host

/// Creates a group whose offsets take about 100 kB of the state. Their own retention time keeps them in memory.
let private createGroup (caller: Caller) (groupId: string) =
    let offsets = [|
        for partition in 0..11 ->
            OffsetCommitRequest.OffsetCommitRequestPartition(
                PartitionIndex = partition,
                CommittedMetadata = String('m', 4000)
            )
    |]

    let topic =
        OffsetCommitRequest.OffsetCommitRequestTopic(Name = "t", Partitions = offsets)

    let request =
        OffsetCommitRequest(GroupId = groupId, RetentionTimeMs = 3_600_000L, Topics = [| topic |])

    let response = caller.Ask<OffsetCommitResponse>(RawClients.frame request 2)
    Expect.equal response.Topics[0].Partitions[0].ErrorCode ErrorCode.None groupId

let private namesTheClient () =
    use broker =
        new FlaggedBroker([ "--memory-limit"; "256MiB"; "--default-partitions"; "120" ])

    let caller = broker.Connect()
    let metrics () = snd (broker.Page "/metrics")
    caller.Metadata() |> ignore

    for _ in 1..150 do
        caller.Ask<InitProducerIdResponse>(RawClients.frame (InitProducerIdRequest(TransactionalId = null)) 4)
        |> ignore

    let isNamed () =
        (metrics ()).Contains "tansu_state_created{"

    Expect.isFalse (isNamed ()) "a client is named while memory is ample"
    let mutable groups = 0

    while groups < 1000 && not (isNamed ()) do
        for _ in 1..10 do
            groups <- groups + 1
            createGroup caller $"g{groups}"

    Expect.isMatch (metrics ()) $"tansu_state_created.kind=\"groups\",client=.*ANONYMOUS.* {groups}\n" "the metric"
    let shown = (run broker.Process.Bootstrap [ "cluster" ]).Result.Output

    Expect.isMatch
        shown
        $"client .* of User:ANONYMOUS at 127.0.0.1 .* 150 producers, {groups} groups, 120 partitions"
        "the report"

let private findsTheTop () =
    let time = ManualTime()
    let creators = Creators("groups", time)

    let add (clientId: string) (name: string) =
        creators.Add(Creator(clientId, "java", "User:a", IPAddress.Loopback), name, 1)

    for _ in 1..500 do
        add "retrying" "same"

    Expect.isFalse (creators.Top().HasValue) "retries count"

    for number in 1..3000 do
        add (String.map (fun digit -> digit + '1') (string number)) "other"

        if number % 3 = 0 then
            add $"job-{Guid.NewGuid()}-{number}" $"g{number}"

    let top = creators.Top().Value
    Expect.equal top.Client.Id "job-*-*" "the client"
    Expect.isTrue (top.Count > 900L && top.Count <= 1000L) $"{top.Count} of 1000"
    time.Advance(TimeSpan.FromDays 1.0)
    Expect.isFalse (creators.Top().HasValue) "a client that has stopped is named"

let tests =
    testList "the client that fills the memory" [
        testCase "is named by tansu cluster and a metric before a request is rejected" namesTheClient
        testCase "is found among thousands, although its id changes" findsTheTop
    ]
