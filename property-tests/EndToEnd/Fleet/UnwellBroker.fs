/// Two real brokers, of which one loses its store and keeps its link.
module Tansu.PropertyTests.EndToEnd.UnwellBroker

open System.Net
open Expecto
open Tansu.PropertyTests.EndToEnd.FlagRig
open Tansu.PropertyTests.EndToEnd.RealBroker
open Tansu.PropertyTests.Stores
open Tansu.PropertyTests.Stores.S3Mock
open Tansu.PropertyTests.Waiting

let private leadersAt (broker: FlaggedBroker) =
    answerOf (fun () -> set [ for one in broker.Connect().Metadata().Topics[0].Partitions -> one.LeaderId ])

let tests =
    testCase "a broker without its store is not ready, sends its clients to the other one, and comes back"
    <| fun () ->
        use mock = new S3Mock({ ordinary with regions = 2 })

        let start endpoint =
            let flags =
                "--storage-engine s3://test/x --default-partitions 4 --link-url tcp://127.0.0.1:0"

            new FlaggedBroker(
                List.ofArray (flags.Split ' '),
                Map.toList (S3Server.environment (mock.Endpoint endpoint))
            )

        use well = start 0
        use struck = start 1

        let untilLeaders (ids: int list) =
            for broker in [ well; struck ] do
                untilWithin patience $"the leaders are {ids}" (fun () -> leadersAt broker = Some(set ids))

        let readiness (broker: FlaggedBroker) = fst (broker.Page "/health/ready")
        untilLeaders [ 1; 2 ]
        let client = struck.Connect()
        client.Produce 10

        mock.Rule <-
            fun request ->
                if request.region = 1 then
                    Refuse(500, "InternalError")
                else
                    Serve

        Expect.equal (readiness struck) HttpStatusCode.ServiceUnavailable "the broker asks the store itself"
        untilLeaders [ 1 ]
        soon "the client is dismissed" (fun () -> not (isServed client.Metadata))

        soon "the log says why" (fun () ->
            struck.Process.Log.Contains "are failing or slow on this broker, but not on others")

        Expect.equal (well.Metric "tansu_unwell", struck.Metric "tansu_unwell") (0.0, 1.0) "the metric"
        well.Connect().Produce 10

        mock.Rule <- fun _ -> Serve
        untilLeaders [ 1; 2 ]
        Expect.equal (readiness struck) HttpStatusCode.OK "ready again"
        struck.Connect().Produce 10

        untilWithin patience "no probe is left" (fun () ->
            mock.Keys |> Seq.forall (fun key -> not (key.Contains "links/")))
