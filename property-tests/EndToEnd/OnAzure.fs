/// Two real brokers on one container of Azure Blob Storage, which Microsoft's emulator provides.
module Tansu.PropertyTests.EndToEnd.OnAzure

open System
open System.Threading.Tasks
open Confluent.Kafka
open Expecto
open Tansu.PropertyTests
open Tansu.PropertyTests.EndToEnd.Brokers
open Tansu.PropertyTests.EndToEnd.RealBroker
open Tansu.PropertyTests.Stores

let private topic = "on-azure"

/// Produces the numbers from `first` to `last`. Returns the acknowledged offsets.
let private produce (producer: IProducer<byte array, byte array>) (first: int) (last: int) =
    task {
        let! sent =
            Task.WhenAll [|
                for number in first..last ->
                    producer.ProduceAsync(topic, Message<byte array, byte array>(Value = BitConverter.GetBytes number))
            |]

        return sent |> Array.map _.Offset.Value |> List.ofArray
    }

/// Reads `count` records as a member of a group, commits the offsets and leaves.
let private consume bootstrap count =
    let config =
        Clients.configure
            (ConsumerConfig(GroupId = "shop", AutoOffsetReset = AutoOffsetReset.Earliest, EnableAutoCommit = false))
            bootstrap

    use consumer =
        ConsumerBuilder<byte array, byte array>(config)
            .SetLogHandler(fun _ _ -> ())
            .SetErrorHandler(fun _ _ -> ())
            .Build()

    consumer.Subscribe topic

    let read = [
        for _ in 1..count ->
            match consumer.Consume patience with
            | null -> failwith "the consumer got nothing"
            | record -> BitConverter.ToInt32 record.Message.Value
    ]

    consumer.Commit() |> ignore
    consumer.Close()
    read

let private twoBrokers =
    testCaseTask "two brokers on Azure: after SIGKILLs all is there once, and a group goes on where it was" (fun () ->
        task {
            use scratch = new Scratch()
            let! endpoint = AzureServer.endpoint ()
            let environment = Map.toList (AzureServer.environment endpoint)

            use brokers =
                new Brokers(2, scratch.Path, "azure://" + AzureServer.freshPlace (), environment, [])

            use producer =
                Clients.producer (Clients.configure (ProducerConfig(EnableIdempotence = true)) brokers.Bootstrap)

            let! before = produce producer 0 199
            Expect.equal (consume brokers.Bootstrap 100) [ 0..99 ] "the first half"
            brokers.KillAndRestart 0
            let! between = produce producer 200 299
            brokers.KillAndRestart 1
            let! after = produce producer 300 399
            Expect.equal (before @ between @ after) [ 0L .. 399L ] "the offsets acknowledged"
            Expect.equal (consume brokers.Bootstrap 300) [ 100..399 ] "the group reads on"
            Expect.hasLength (Clients.readAll brokers.Bootstrap topic 0) 400 "and there is no other record"
        })

let private wrongKey =
    testCaseTask "a broker with a wrong key for Azure ends and says what to do" (fun () ->
        task {
            use scratch = new Scratch()
            let! endpoint = AzureServer.endpoint ()

            let! refused =
                run scratch.Path [ "AZURE_STORAGE_KEY", "c2VjcmV0"; "AZURE_STORAGE_ENDPOINT", endpoint ] [
                    "broker"
                    "--listener-url"
                    "tcp://127.0.0.1:0"
                    "--storage-engine"
                    "azure://" + AzureServer.freshPlace ()
                ]

            let said = refused.output + refused.error
            Expect.equal refused.exitCode 1 said
            Expect.stringContains said "check AZURE_STORAGE_KEY" "what to do"
            Expect.isFalse (said.Contains "c2VjcmV0") "no secret"
        })

let tests = testList "azure" [ twoBrokers; wrongKey ]
