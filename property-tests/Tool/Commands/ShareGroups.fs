/// `tansu group` and `tansu mirror` with a share group, against real brokers.
module Tansu.PropertyTests.CommandLine.ShareGroups

open System
open System.Threading
open Expecto
open Tansu.Client
open Tansu.Codec.Messages
open Tansu.PropertyTests.EndToEnd.RealBroker
open Tansu.PropertyTests.CommandLine.Running

let private words (line: string) = List.ofArray (line.Split ' ')

/// Writes five records, and has a member of the group `q` accept all but the second and the fourth.
let private prepare (broker: RealBroker) =
    task {
        let! _ = succeed broker.Bootstrap [ "topic"; "create"; "t"; "--partitions"; "1" ]
        let! _ = shell "kcat" [ "-b"; broker.Bootstrap; "-t"; "t"; "-P" ] "1\n2\n3\n4\n5\n"
        let address = BrokerAddress("127.0.0.1", Uri($"tcp://{broker.Bootstrap}").Port)
        let none = CancellationToken.None

        use! connection =
            KafkaConnection.ConnectAsync(address, ClientOptions(BootstrapServers = [| address |]), none)

        let start =
            AlterShareGroupOffsetsRequest.Topic(
                TopicName = "t",
                Partitions = [| AlterShareGroupOffsetsRequest.Partition() |]
            )

        let! created =
            connection.AskAsync<_, AlterShareGroupOffsetsResponse>(
                AlterShareGroupOffsetsRequest(GroupId = "q", Topics = [| start |]),
                0s,
                none
            )

        let fetch epoch (batches: ShareFetchRequest.AcknowledgementBatch[]) =
            let partition = ShareFetchRequest.Partition(AcknowledgementBatches = batches)

            let topic =
                ShareFetchRequest.Topic(TopicId = created.Responses[0].TopicId, Partitions = [| partition |])

            let request =
                ShareFetchRequest(
                    GroupId = "q",
                    MemberId = "m",
                    ShareSessionEpoch = epoch,
                    MaxRecords = 9,
                    Topics = [| topic |]
                )

            connection.AskAsync<_, ShareFetchResponse>(request, 2s, none)

        let! _ = fetch 0 [||]

        let! _ =
            fetch -1 [|
                ShareFetchRequest.AcknowledgementBatch(LastOffset = 4L, AcknowledgeTypes = [| 1y; 2y; 1y; 2y; 1y |])
            |]

        return ()
    }

let private expectAt (broker: RealBroker) (startOffset: int64) (lag: int64) =
    task {
        let! described = succeedJson broker.Bootstrap [ "group"; "describe"; "q" ]
        let group = at "groups.0" described

        Expect.equal
            (text "type" group, number "offsets.0.committed" group, number "totalLag" group)
            ("share", startOffset, lag)
            "describe"
    }

let private managing =
    testCaseTask "a share group is listed, described, mirrored, reset, deleted and restored" (fun () ->
        task {
            use here = new Scratch()
            use there = new Scratch()
            use source = start here
            do! prepare source
            use target = start there

            let! listed =
                succeed source.Bootstrap [ "group"; "list"; "--type"; "share"; "--lag" ]

            Expect.equal (cells listed).Tail [ [ "q"; "share"; "Empty"; "share"; "2" ] ] "list"
            do! expectAt source 1L 2L

            let before =
                DateTimeOffset.UtcNow.AddMilliseconds(1.0).ToString "yyyy-MM-ddTHH:mm:ss.fffZ"

            let! mirrored = runIn [] [ "mirror"; source.Bootstrap; target.Bootstrap ]
            Expect.equal mirrored.ExitCode 0 mirrored.Error
            do! expectAt target 1L 4L

            let! _ =
                succeed source.Bootstrap [
                    "group"
                    "reset-offsets"
                    "q"
                    "--all-topics"
                    "--to-earliest"
                    "--execute"
                ]

            do! expectAt source 0L 5L

            let! refused =
                fail source.Bootstrap [ "group"; "delete-offsets"; "q"; "--topic"; "t:0" ]

            Expect.stringContains refused "whole topics" "single partitions"

            let! deleted =
                succeed source.Bootstrap [ "group"; "delete-offsets"; "q"; "--topic"; "t" ]

            Expect.equal (deleted.Trim()) "t 0: deleted" "offsets"
            let! _ = succeed source.Bootstrap [ "group"; "delete"; "q" ]
            let! left = succeed source.Bootstrap [ "group"; "list" ]
            Expect.equal left "" "gone"

            let! _ =
                succeed source.Bootstrap (words $"group reset-offsets q --all-topics --as-of {before} --execute")

            do! expectAt source 1L 4L
        })

let private deadLetters =
    testCase "a dead-letter topic that can never work is refused, and one that is not ready gets its remedy"
    <| fun () ->
        use scratch = new Scratch()
        use broker = start scratch

        let errorsOf exitCode (line: string) =
            let ran = (run broker.Bootstrap (words line)).Result
            Expect.equal ran.ExitCode exitCode $"{line}: {ran.Error}"
            ran.Error.Trim()

        let choose exitCode (topic: string) =
            errorsOf exitCode $"config set --group q errors.deadletterqueue.topic.name={topic}"

        Expect.stringContains (choose 1 "failed") "such as dlq.failed" "no prefix"
        Expect.stringContains (choose 1 "dlq.a/b") "must be a valid topic name" "no name"
        errorsOf 0 "topic create dlq.closed" |> ignore

        for topic in [ "dlq.missing"; "dlq.closed" ] do
            errorsOf 0 ((choose 0 topic).Split("run: tansu ")[1]) |> ignore
            Expect.equal (choose 0 topic) "" "after the remedy"

let tests = testList "share groups" [ managing; deadLetters ]
