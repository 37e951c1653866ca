/// The clock that a test moves. Each limit is passed in two steps, of which the first must change nothing.
module Tansu.PropertyTests.Testing.Clock

open System
open Confluent.Kafka
open Expecto
open Tansu.Testing
open Tansu.PropertyTests.Testing.Using

let private advance (kafka: TansuBroker) (minutes: float) =
    wait (kafka.AdvanceTimeAsync(TimeSpan.FromMinutes minutes))

let private tenMinutesMs = "600000"

let tests =
    testList "clock" [
        brokerTest "a silent member loses its session"
        <| fun kafka ->
            write kafka "tea"

            use consumer =
                consumerOf (kafka.ClientSettings()) [
                    "session.timeout.ms", tenMinutesMs
                    "max.poll.interval.ms", tenMinutesMs
                    "heartbeat.interval.ms", "300000"
                ]

            use admin = AdminClientBuilder(kafka.ClientSettings()).Build()

            let members () =
                admin.ListGroup("shop", patience).Members.Count

            consumer.Subscribe "orders"
            Expect.equal (next consumer) "tea" "the record"
            // Without an offset the group would go with its last member.
            consumer.Commit() |> ignore
            advance kafka 6.
            Expect.equal (members ()) 1 "within the session"
            advance kafka 6.
            Expect.equal (members ()) 0 "after the session"

        brokerTest "an open transaction is aborted"
        <| fun kafka ->
            use producer =
                producerOf (kafka.ClientSettings()) [
                    "transactional.id", "till"
                    "transaction.timeout.ms", tenMinutesMs
                ]

            producer.InitTransactions patience
            producer.BeginTransaction()
            wait (send producer "tea")
            write kafka "cake"
            advance kafka 6.
            Expect.isEmpty (values kafka) "behind the open transaction"
            advance kafka 6.
            Expect.equal (values kafka) [ "cake" ] "after the abort"
            Expect.throws (fun () -> producer.CommitTransaction patience) "the commit"

        for policy, limit, left in [ "delete", "retention.ms", []; "compact", "segment.ms", [ "cake" ] ] do
            testCase $"old records go by the policy {policy}, also across a restart"
            <| fun () ->
                withBroker null (fun kafka ->
                    wait (
                        kafka.CreateTopicAsync(
                            "orders",
                            1,
                            readOnlyDict [ "cleanup.policy", policy; limit, tenMinutesMs ]
                        )
                    )

                    write kafka "tea"
                    write kafka "cake"
                    advance kafka 6.
                    Expect.equal (values kafka) [ "tea"; "cake" ] "young records"
                    wait (kafka.RestartAsync())
                    advance kafka 6.
                    Expect.equal (values kafka) left "old records")
    ]
