/// The faults that a test switches on, as clients meet them.
module Tansu.PropertyTests.Testing.Faults

open System
open System.Diagnostics
open Confluent.Kafka
open Expecto
open Tansu.Testing
open Tansu.PropertyTests.Testing.Using

let private outages: (string * (TansuBroker -> unit)) list = [
    "is paused", (fun kafka -> kafka.Pause())
    "refuses connections", (fun kafka -> kafka.RefuseConnections())
    "refuses writes with a retriable error", (fun kafka -> kafka.RefuseWrites(int ErrorCode.NotEnoughReplicas))
]

let tests =
    testList "faults" [
        for name, fault in outages do
            brokerTest $"a record waits while the broker {name}"
            <| fun kafka ->
                use producer = producerOf (kafka.ClientSettings()) []
                wait (send producer "tea")
                fault kafka
                let sending = send producer "cake"
                Expect.isFalse (sending.Wait 300) "no answer"
                Expect.equal (values kafka) [ "tea" ] "meanwhile"
                kafka.Recover()
                wait sending
                Expect.equal (values kafka) [ "tea"; "cake" ] "afterwards"

        brokerTest "a refused write fails at once"
        <| fun kafka ->
            use producer = producerOf (kafka.ClientSettings()) []
            kafka.RefuseWrites()
            Expect.equal (refusal (send producer "tea")) ErrorCode.PolicyViolation "the error"
            Expect.isEmpty (values kafka) "records"

        brokerTest "a slow broker answers late"
        <| fun kafka ->
            use producer = producerOf (kafka.ClientSettings()) []
            wait (send producer "tea")
            kafka.SlowDown(TimeSpan.FromMilliseconds 300.)
            let watch = Stopwatch.StartNew()
            wait (send producer "cake")
            Expect.isGreaterThan watch.ElapsedMilliseconds 280L "milliseconds"

        for isIdempotent, expected in [ "false", [ "tea"; "cake"; "cake" ]; "true", [ "tea"; "cake" ] ] do
            brokerTest $"a reply that is lost with its connection leads to a retry, idempotence {isIdempotent}"
            <| fun kafka ->
                use producer =
                    producerOf (kafka.ClientSettings()) [ "enable.idempotence", isIdempotent ]

                wait (send producer "tea")
                kafka.SlowDown(TimeSpan.FromHours 1.)
                let sending = send producer "cake"
                wait (kafka.WaitForRecordsAsync("orders", 2))
                kafka.DropConnections()
                kafka.Recover()
                wait sending
                Expect.equal (values kafka) expected "records"

        brokerTest "clients go on after a restart, which keeps records and offsets"
        <| fun kafka ->
            use producer = producerOf (kafka.ClientSettings()) []
            use consumer = consumerOf (kafka.ClientSettings()) []
            wait (send producer "tea")
            consumer.Subscribe "orders"
            Expect.equal (next consumer) "tea" "before"
            consumer.Commit() |> ignore
            wait (kafka.RestartAsync())
            wait (send producer "cake")
            Expect.equal (next consumer) "cake" "after"
            Expect.equal (Seq.exactlyOne (consumer.Committed patience)).Offset.Value 1L "the committed offset"
            Expect.equal (values kafka) [ "tea"; "cake" ] "records"
    ]
