/// Consumers of three client libraries, each in a process of its own, which can leave their group or be killed.
module Tansu.PropertyTests.EndToEnd.GroupMembers

open System
open System.Collections.Concurrent
open System.Diagnostics
open System.IO
open System.Runtime.InteropServices
open System.Text
open System.Threading
open Confluent.Kafka
open Tansu.PropertyTests
open Tansu.PropertyTests.EndToEnd.RealBroker

type Family =
    | ConfluentKafka
    | Kcat
    | Kafkajs

/// Only this assignment strategy exists in all three libraries.
let private assignor = "roundrobin"

/// Shortest session timeout that brokers accept, in milliseconds.
let private sessionMs = 6000

/// Settings for a Confluent.Kafka consumer that notices changes in its group quickly.
let consumerConfig (bootstrap: string) (group: string) =
    Clients.configure
        (ConsumerConfig(
            GroupId = group,
            AutoOffsetReset = AutoOffsetReset.Earliest,
            SessionTimeoutMs = sessionMs,
            HeartbeatIntervalMs = 500,
            AutoCommitIntervalMs = 500,
            FetchWaitMaxMs = 200,
            TopicMetadataRefreshIntervalMs = 1000
        ))
        bootstrap

/// Runs a Confluent.Kafka consumer as a command. It prints "partition offset value" for every record, and SIGTERM
/// makes it leave.
let consume (arguments: string list) =
    match arguments with
    | [ bootstrap; group; topic; name ] ->
        let config = consumerConfig bootstrap group
        config.ClientId <- name
        config.PartitionAssignmentStrategy <- PartitionAssignmentStrategy.RoundRobin
        // Store offsets only after printing, so that every committed record was printed.
        config.EnableAutoOffsetStore <- false

        use consumer =
            ConsumerBuilder<byte array, byte array>(config)
                .SetLogHandler(fun _ log -> Console.Error.WriteLine log.Message)
                .SetErrorHandler(fun _ error -> Console.Error.WriteLine error.Reason)
                .Build()

        use stop = new CancellationTokenSource()

        use _ =
            PosixSignalRegistration.Create(
                PosixSignal.SIGTERM,
                fun context ->
                    context.Cancel <- true
                    stop.Cancel()
            )

        use output = new StreamWriter(Console.OpenStandardOutput(), AutoFlush = true)
        consumer.Subscribe topic

        while not stop.IsCancellationRequested do
            match consumer.Consume(TimeSpan.FromMilliseconds 100.0) with
            | null -> ()
            | record ->
                output.Write
                    $"{record.Partition.Value} {record.Offset.Value} {Encoding.ASCII.GetString record.Message.Value}\n"

                try
                    consumer.StoreOffset record
                with :? KafkaException as error when error.Error.Code = ErrorCode.Local_State ->
                    // A rebalance has taken the partition meanwhile, and its next owner reads the record again.
                    ()

        consumer.Close()
        0
    | _ -> failwith "consume-in-group <brokers> <group> <topic> <client id>"

let private commandLine family bootstrap group topic name =
    match family with
    | ConfluentKafka -> "dotnet", [ Machine.runner; "consume-in-group"; bootstrap; group; topic; name ]
    | Kcat ->
        let settings = [
            $"client.id={name}"
            "auto.offset.reset=earliest"
            $"partition.assignment.strategy={assignor}"
            $"session.timeout.ms={sessionMs}"
            "heartbeat.interval.ms=500"
            "auto.commit.interval.ms=500"
            "fetch.wait.max.ms=200"
            "reconnect.backoff.ms=20"
            "reconnect.backoff.max.ms=200"
            "topic.metadata.refresh.interval.ms=1000"
        ]

        // Without -E, kcat ends if its first bootstrap address refuses before librdkafka has added the others.
        "kcat",
        [ "-E"; "-b"; bootstrap; "-G"; group; "-u"; "-f"; @"%p %o %s\n" ]
        @ (settings |> List.collect (fun setting -> [ "-X"; setting ]))
        @ [ topic ]
    | Kafkajs ->
        "node",
        [
            Path.Combine(Machine.repository, "property-tests", "clients", "group-member.js")
            bootstrap
            group
            topic
            name
        ]

/// Time after which a consumer that was told to leave must be stuck and not just slow.
let private spinning = TimeSpan.FromSeconds 20.0

/// Consumer in a process of its own. `onRecord` gets partition, offset and value.
type GroupMember
    (
        family: Family,
        name: string,
        bootstrap: string,
        group: string,
        topic: string,
        onRecord: int -> int64 -> string -> unit
    ) =
    let said = ConcurrentQueue<string>()
    let newest = ConcurrentDictionary<int, int64>()

    let running =
        let fileName, arguments = commandLine family bootstrap group topic name
        Machine.needClient fileName

        let info =
            ProcessStartInfo(fileName, RedirectStandardOutput = true, RedirectStandardError = true)

        for argument in arguments do
            info.ArgumentList.Add argument

        Process.Start info

    let onOutput (line: string) =
        let parts = line.Split ' '

        match parts with
        | [| partition; offset; value |] when Char.IsAsciiDigit line[0] ->
            newest[int partition] <- int64 offset
            onRecord (int partition) (int64 offset) value
        | _ -> said.Enqueue line

    do
        running.OutputDataReceived.Add(fun event ->
            if not (String.IsNullOrEmpty event.Data) then
                onOutput event.Data)

        running.ErrorDataReceived.Add(fun event ->
            if not (isNull event.Data) then
                said.Enqueue event.Data)

        running.BeginOutputReadLine()
        running.BeginErrorReadLine()

    member _.Family = family

    /// Client id of the consumer.
    member _.Name = name
    member _.HasEnded = running.HasExited

    /// Last lines of the consumer's output, without the records.
    member _.Log =
        $"{name} ({running.Id}):\n  "
        + String.Join("\n  ", said |> Seq.rev |> Seq.truncate 60 |> Seq.rev)

    /// Kills the consumer with SIGKILL, so that the group notices only its silence. Processes all records printed
    /// before.
    member _.Kill() =
        running.Kill()
        running.WaitForExit()

    /// Makes the consumer leave the group and end, with SIGTERM.
    member this.Leave() =
        // Read the time before the signal, since a process that has ended has none.
        let worked = running.TotalProcessorTime
        Machine.signal "TERM" running.Id

        if
            family = Kafkajs
            && not (running.WaitForExit spinning)
            && running.TotalProcessorTime - worked > spinning / 4.0
        then
            // kafkajs 2.2.4 may never end if its list of brokers changes while it stops. FetchManager then creates
            // new fetchers after it has stopped the old ones. The fetches of a stopped Runner return at once, so they
            // spin for ever and block everything else.
            this.Kill()
        elif not (running.WaitForExit patience) then
            failwith $"does not leave: {this.Log}"
        else
            // Only this overload also waits for the rest of the output.
            running.WaitForExit()

            if running.ExitCode <> 0 then
                failwith $"left with exit code {running.ExitCode}: {this.Log}"

            // kcat may drop one record that arrives after the signal, but commits it as read. So count that record as
            // read.
            if family = Kcat then
                for KeyValue(partition, offset) in newest do
                    onRecord partition (offset + 1L) (string (offset + 1L))

    interface IDisposable with
        member _.Dispose() =
            if not running.HasExited then
                running.Kill()
                running.WaitForExit()

            running.Dispose()
