/// Brokers of Tansu.Testing with clients of Confluent.Kafka. The tests block their threads, as those of users do.
module Tansu.PropertyTests.Testing.Using

open System
open System.Collections.Generic
open System.Threading.Tasks
open Confluent.Kafka
open Expecto
open Tansu.Testing

let patience = TimeSpan.FromSeconds 60.

let wait (work: Task) =
    work.WaitAsync(patience).GetAwaiter().GetResult()

let result (work: Task<'value>) =
    work.WaitAsync(patience).GetAwaiter().GetResult()

/// Returns the exception with which the work fails.
let failure<'error when 'error :> exn> (work: Task) : 'error =
    try
        wait work
        failtest $"no {typeof<'error>.Name}"
    with :? 'error as error ->
        error

let withBroker (options: TansuBrokerOptions) (body: TansuBroker -> 'value) =
    let kafka = result (TansuBroker.StartAsync options)

    try
        body kafka
    finally
        wait (kafka.DisposeAsync().AsTask())

/// Makes a test with a broker that has the topic `orders`.
let brokerTest name (body: TansuBroker -> unit) =
    testCase name (fun () ->
        withBroker null (fun kafka ->
            wait (kafka.CreateTopicAsync "orders")
            body kafka))

let private quiet (settings: IDictionary<string, string>) (more: (string * string) list) =
    for name, value in ("log_level", "0") :: more do
        settings[name] <- value

    settings

let producerOf settings more =
    ProducerBuilder<string, string>(quiet settings more).Build()

let consumerOf settings more =
    let usual = [
        "group.id", "shop"
        "auto.offset.reset", "earliest"
        "enable.auto.commit", "false"
    ]

    ConsumerBuilder<string, string>(quiet settings (usual @ more)).Build()

let send (producer: IProducer<string, string>) (value: string) : Task =
    producer.ProduceAsync("orders", Message<string, string>(Key = "key", Value = value))

/// Writes a record to `orders` with a producer of its own.
let write (kafka: TansuBroker) value =
    use producer = producerOf (kafka.ClientSettings()) []
    wait (send producer value)

let values (kafka: TansuBroker) = [ for record in result (kafka.ReadRecordsAsync "orders") -> record.Value ]

let next (consumer: IConsumer<string, string>) =
    consumer.Consume(patience).Message.Value

let refusal (sending: Task) =
    (failure<KafkaException> sending).Error.Code
