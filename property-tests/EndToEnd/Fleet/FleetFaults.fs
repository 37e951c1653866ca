/// Producers, groups and exactly-once pipelines on three brokers that are killed, suspended and cut off from each
/// other. No record may be lost or doubled, and every topic must go on after each fault.
module Tansu.PropertyTests.EndToEnd.FleetFaults

open System
open System.Diagnostics
open System.Threading
open Confluent.Kafka
open Confluent.Kafka.Admin
open Expecto
open Tansu.PropertyTests
open Tansu.PropertyTests.EndToEnd.FleetClients
open Tansu.PropertyTests.EndToEnd.FleetNetwork
open Tansu.PropertyTests.EndToEnd.RealBroker
open Tansu.PropertyTests.Waiting

/// The least time that a fault lasts: longer than a lease.
let private faultTime = TimeSpan.FromSeconds 3.0

/// Broker that a fault strikes.
type private Target =
    | Writer
    | Other

type private Fault =
    | Kill
    | Suspend
    /// The broker's packets to the others are lost, so it gets their commands and they get no replies.
    | Mute
    /// The packets of the others to the broker are lost.
    | Deafen
    | Isolate
    /// The others cannot connect to the broker, which can connect to them.
    | Wall

let private faults = [
    Writer, Mute
    Writer, Kill
    Writer, Deafen
    Writer, Suspend
    Other, Isolate
    Other, Kill
    Writer, Wall
    Other, Suspend
]

/// Waits until all brokers are linked, commands are forwarded, and one broker alone writes. Returns that broker.
let private writerOf (fleet: Fleet) (until: string -> (unit -> bool) -> unit) =
    let forwarded () =
        fleet.Members |> List.sumBy _.Metric("tansu_forwarded_commands_total")

    until "all are linked" (fun () -> fleet.Members |> List.forall (fun one -> one.Metric "tansu_link_peers" = 2.0))
    let before = forwarded ()
    until "commands are forwarded" (fun () -> forwarded () > before)
    let writers = ref []

    until "there is one writer" (fun () ->
        writers.Value <-
            fleet.Members
            |> List.filter (fun one -> one.Metric "tansu_log_writer{log=\"shard-0\"" = 1.0)

        writers.Value.Length = 1)

    writers.Value.Head

/// Lets a fault last for a time. Clients reach all brokers while links are cut, so records must go on meanwhile.
let private strike (struck: Member) (others: Member list) (untilProgress: unit -> unit) fault =
    let cut (between: Member -> unit) =
        List.iter between others
        Thread.Sleep faultTime
        untilProgress ()

        for one in struck :: others do
            one.Repair()

    match fault with
    | Kill ->
        struck.Broker.Kill()
        Thread.Sleep faultTime
        struck.Restart()
    | Suspend ->
        struck.Broker.Signal "STOP"
        Thread.Sleep faultTime
        struck.Broker.Signal "CONT"
    | Mute -> cut struck.LosePacketsTo
    | Deafen -> cut (fun other -> other.LosePacketsTo struck)
    | Isolate ->
        cut (fun other ->
            struck.LosePacketsTo other
            other.LosePacketsTo struck)
    | Wall -> cut (fun other -> other.BlockConnectionsTo struck)

let private createTopics (bootstrap: string) =
    use admin = Clients.adminOf bootstrap

    let topics = [
        for topic in librdkafkaTopics @ javaTopics ->
            TopicSpecification(Name = topic, NumPartitions = partitions, ReplicationFactor = -1s)
    ]

    admin.CreateTopicsAsync(topics).Wait()

let private survive (fleet: Fleet) (flows: Flow list) (readers: Reader list) (random: Random) =
    let clock = Stopwatch.StartNew()

    let counts () =
        readers |> List.map (fun reader -> List.sum reader.Counts)

    let until (what: string) (condition: unit -> bool) =
        let supervised () =
            let isSo = condition ()

            if not isSo then
                for flow in flows do
                    flow.supervise ()

            isSo

        askUntil patience supervised id (fun _ -> $"did not happen: {what}; the topics have %A{counts ()} records")
        |> ignore

    let untilProgress () =
        let before = counts ()
        until "every topic goes on" (fun () -> List.forall2 (<) before (counts ()))

    untilProgress ()

    for target, fault in faults do
        let writer = writerOf fleet until

        let struck =
            match target with
            | Writer -> writer
            | Other -> (List.except [ writer ] fleet.Members)[random.Next 2]

        Console.Out.WriteLine $"{clock.Elapsed.TotalSeconds:F0} s: {fault} {target} at {struck.Address}"
        strike struck (List.except [ struck ] fleet.Members) untilProgress fault
        untilProgress ()

    for flow, sent in flows |> List.map (fun flow -> flow, flow.finish ()) do
        for reader in readers |> List.filter (fun reader -> List.contains reader.Topic flow.topics) do
            until $"{reader.Topic} has {sent} records" (fun () -> List.sum reader.Counts = sent)
            Console.Out.WriteLine $"{clock.Elapsed.TotalSeconds:F0} s: {reader.Topic} has all {sent} records"

    // A doubled record may come after the last one.
    Thread.Sleep 1000
    counts () |> ignore

/// Command that runs the test in its namespace, with a seed as its argument.
let disturb (arguments: string list) =
    prepareNetwork ()
    use fleet = new Fleet(3, Bucket, storeAddress)
    createTopics fleet.Bootstrap

    let flows = [
        for libraries in Option.toList JavaClients.libraries do
            java libraries fleet.Bootstrap
        librdkafka fleet.Bootstrap
    ]

    let readers = [
        for topic in List.collect _.topics flows -> new Reader(fleet.Bootstrap, topic)
    ]

    try
        try
            survive fleet flows readers (Random(int arguments.Head))
            0
        with error ->
            let clients = String.Join("\n", flows |> List.map (fun flow -> flow.log ()))
            Console.Out.WriteLine $"{error}\nthe clients said:\n{clients}\nthe brokers said:\n{fleet.Log}"
            1
    finally
        for flow in flows do
            flow.dispose ()

        for reader in readers do
            (reader :> IDisposable).Dispose()

let private clients =
    if JavaClients.libraries.IsSome then
        "librdkafka and Java"
    else
        "librdkafka"

let tests =
    testList "fleet" [
        Jars.omittedWithoutKafka "Java's clients survive the faults too"
        testCaseTask $"kills, suspensions and cut links lose and double no record of {clients}" (fun () ->
            if JavaClients.libraries.IsSome then
                Machine.need "java"

            runIsolated [ "--map-root-user" ] [ "disturb-fleet"; string (int Check.seed) ])
    ]
