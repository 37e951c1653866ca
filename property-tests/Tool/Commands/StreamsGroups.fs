/// `tansu group` with a streams group, against a real broker.
module Tansu.PropertyTests.CommandLine.StreamsGroups

open System
open System.Threading
open Expecto
open Tansu.Client
open Tansu.Codec.Messages
open Tansu.PropertyTests.EndToEnd.RealBroker
open Tansu.PropertyTests.CommandLine.Running

let tests =
    testCaseTask "a streams group is listed, described with its tasks' partitions, reset and deleted" (fun () ->
        task {
            use scratch = new Scratch()

            let flags = [
                "--listener-url"
                "tcp://127.0.0.1:0"
                "--group-initial-rebalance-delay-ms"
                "0"
                "--storage-engine"
                scratch.Store
            ]

            use broker = RealBroker.Start(scratch.Path, flags)
            let! _ = succeed broker.Bootstrap [ "topic"; "create"; "wide"; "--partitions"; "2" ]

            let! _ =
                succeed broker.Bootstrap [ "topic"; "create"; "narrow"; "--partitions"; "1" ]

            let address = BrokerAddress("127.0.0.1", Uri($"tcp://{broker.Bootstrap}").Port)

            use! connection =
                KafkaConnection.ConnectAsync(
                    address,
                    ClientOptions(BootstrapServers = [| address |]),
                    CancellationToken.None
                )

            let send (request: StreamsGroupHeartbeatRequest) =
                request.GroupId <- "app"
                request.MemberId <- "m"
                connection.AskAsync<_, StreamsGroupHeartbeatResponse>(request, 1s, CancellationToken.None)

            let part =
                StreamsGroupHeartbeatRequest.Subtopology(SubtopologyId = "0", SourceTopics = [| "wide"; "narrow" |])

            let! _ =
                send (
                    StreamsGroupHeartbeatRequest(
                        RebalanceTimeoutMs = 60_000,
                        Topology = StreamsGroupHeartbeatRequest.TopologyData(Subtopologies = [| part |]),
                        ActiveTasks = [||],
                        StandbyTasks = [||],
                        WarmupTasks = [||]
                    )
                )

            let! listed = succeed broker.Bootstrap [ "group"; "list"; "--type"; "streams" ]
            Expect.equal (cells listed).Tail [ [ "app"; "streams"; "Stable"; "streams" ] ] "list"
            let! described = succeedJson broker.Bootstrap [ "group"; "describe"; "app" ]
            let offsets = at "groups.0.offsets" described

            Expect.equal
                [
                    for one in offsets.EnumerateArray() -> text "topic" one, number "partition" one
                ]
                [ "narrow", 0L; "wide", 0L; "wide", 1L ]
                "the partitions that the tasks read"

            let! _ = send (StreamsGroupHeartbeatRequest(MemberEpoch = -1))

            let! _ =
                succeed broker.Bootstrap [
                    "group"
                    "reset-offsets"
                    "app"
                    "--topic"
                    "wide"
                    "--to-earliest"
                    "--execute"
                ]

            let! reset = succeedJson broker.Bootstrap [ "group"; "describe"; "app" ]

            Expect.equal
                (text "groups.0.type" reset, number "groups.0.offsets.1.committed" reset)
                ("streams", 0L)
                "reset"

            let! _ = succeed broker.Bootstrap [ "group"; "delete"; "app" ]
            let! left = succeedJson broker.Bootstrap [ "group"; "list" ]
            Expect.equal ((at "groups" left).GetArrayLength()) 0 "deleted"
        })
