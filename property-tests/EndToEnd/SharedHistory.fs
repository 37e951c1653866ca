/// Restore, fork and undelete beside three real brokers that merge and collect garbage all the time.
module Tansu.PropertyTests.EndToEnd.SharedHistory

open System
open System.Text.RegularExpressions
open System.Threading
open System.Threading.Tasks
open Confluent.Kafka
open Expecto
open Tansu.PropertyTests
open Tansu.PropertyTests.EndToEnd.Brokers
open Tansu.PropertyTests.EndToEnd.RealBroker
open Tansu.PropertyTests.Stores
open Tansu.PropertyTests.Waiting

let private topic = "orders"

/// The partitions, which lie in two shards.
let private partitions = [ 0..3 ]

/// Writes the next number to all partitions in one transaction, until it is stopped. Before every third one it aborts a
/// transaction that has written -1.
let private transact bootstrap (committed: int ref) (stop: CancellationToken) =
    Clients.onOwnThread (fun () ->
        use producer =
            Clients.producer (Clients.configure (ProducerConfig(TransactionalId = "shop")) bootstrap)

        let write (number: int) =
            producer.BeginTransaction()

            for partition in partitions do
                let message = Message<byte array, byte array>(Value = BitConverter.GetBytes number)
                producer.Produce(TopicPartition(topic, Partition partition), message)

            producer.Flush patience |> ignore

        producer.InitTransactions patience

        while not stop.IsCancellationRequested do
            if committed.Value % 3 = 0 then
                write -1
                producer.AbortTransaction patience

            write committed.Value
            producer.CommitTransaction patience
            Interlocked.Increment &committed.contents |> ignore
            Thread.Sleep 30)

/// Returns the offsets and the committed numbers of each partition.
let private read bootstrap =
    partitions
    |> List.map (fun partition -> Clients.onOwnThread (fun () -> Clients.readAll bootstrap topic partition))
    |> List.map (fun reading -> [
        for record in reading.Result -> record.Offset.Value, BitConverter.ToInt32 record.Message.Value
    ])

let private undo (store: string) (place: unit -> Task<string * Map<string, string>>) =
    testCaseTask $"three brokers on {store}: a restore, a fork and an undelete have whole transactions" (fun () ->
        task {
            use scratch = new Scratch()
            let! url, variables = place ()
            let environment = Map.toList variables

            use brokers =
                new Brokers(
                    3,
                    scratch.Path,
                    url,
                    environment,
                    [ "--compaction-interval"; "200"; "--gc-grace"; "2000" ]
                )

            let tool (line: string) =
                let ran = (run scratch.Path environment (List.ofArray (line.Split ' '))).Result
                Expect.equal ran.exitCode 0 $"{line}: {ran.error}\n{brokers.Log}"

            let tell index line =
                tool $"{line} -b {brokers[index].Bootstrap}"

            tell 0 "cluster set-history 1h --execute"
            tell 0 $"topic create {topic} --partitions {partitions.Length}"
            let committed = ref 0
            use stop = new CancellationTokenSource()
            let writing = transact brokers.Bootstrap committed stop.Token

            // Returns the folder of a copy, and the number of transactions that it must have.
            let copy command =
                let least = committed.Value + 10
                until "transactions" (fun () -> writing.IsCompleted || committed.Value >= least)
                until "merging" (fun () -> Regex.IsMatch(brokers.Log, @"[1-9]\d* chunks became"))
                tool $"{command} {url} {command} --yes"
                command, least

            let copies =
                try
                    List.map copy [ "restore"; "fork" ]
                finally
                    stop.Cancel()

            do! writing

            let numbers = List.map (List.map snd)
            let whole count = [ for _ in partitions -> [ 0 .. count - 1 ] ]
            until "the last markers" (fun () -> numbers (read brokers.Bootstrap) = whole committed.Value)
            let written = read brokers.Bootstrap

            // Without the history, any of the brokers would delete the topic's objects in this time.
            tell 1 $"topic delete {topic}"
            do! Task.Delay 3000
            tell 2 $"topic undelete {topic} --execute"
            brokers.KillAndRestart 2
            Expect.equal (read brokers[0].Bootstrap) written "the undeleted topic"

            // The parent forgets the topic, and keeps only what the fork needs.
            tell 1 $"topic delete {topic}"
            tell 0 "cluster set-history 0 --execute"
            until "garbage collection" (fun () -> Regex.IsMatch(brokers.Log, @"[1-9]\d* objects deleted"))
            do! Task.Delay 3000

            for folder, least in copies do
                let arguments = [
                    "--listener-url"
                    "tcp://127.0.0.1:0"
                    "--storage-engine"
                    $"file://{scratch.Path}/{folder}"
                ]

                let password =
                    match Uri(url).UserInfo.Split ':' with
                    | [| _; secret |] -> [ "PGPASSWORD", Uri.UnescapeDataString secret ]
                    | _ -> []

                use broker = RealBroker.Start(scratch.Path, arguments, environment @ password)
                let found = read broker.Bootstrap
                let count = found.Head.Length
                Expect.isGreaterThanOrEqual count least $"the {folder} has what was committed before it"
                Expect.equal found (List.map (List.take count) written) $"the {folder} has whole transactions"
        })

let private onPostgres () =
    task {
        let server = PostgresServer.shared.Value
        let! database = server.NewDatabase()
        return server.Url database, Map.empty
    }

let private onS3 () =
    task {
        let! endpoint = S3Server.endpoint ()
        return "s3://" + S3Server.freshPlace (), S3Server.environment endpoint
    }

let private onAzure () =
    task {
        let! endpoint = AzureServer.endpoint ()
        return "azure://" + AzureServer.freshPlace (), AzureServer.environment endpoint
    }

let tests =
    testList "shared history" [
        undo "S3" onS3
        undo "PostgreSQL" onPostgres
        Tier.release (undo "Azure" onAzure)
    ]
