/// Backups of each kind of store, made and restored as docs/operations/backup.md says: the copy must work.
module Tansu.PropertyTests.EndToEnd.Backup

open System
open System.Text
open System.Threading
open System.Threading.Tasks
open Confluent.Kafka

open Expecto
open Tansu.PropertyTests
open Tansu.PropertyTests.EndToEnd.RealBroker
open Tansu.PropertyTests.Stores
open Tansu.PropertyTests.Waiting

let private topic = "kept"

let private restore (scratch: Scratch) environment (arguments: string list) =
    task {
        let! finished = run scratch.Path environment ("restore" :: "--yes" :: arguments)
        Expect.equal finished.exitCode 0 finished.error
    }

let private untilAcknowledged (broker: RealBroker) (acknowledged: int ref) count =
    broker.Until("records are acknowledged", (fun () -> Volatile.Read(&acknowledged.contents) >= count))

/// Checks that a restored cluster has the records that were acknowledged before the copy, and takes more.
let private expectRestored (restored: RealBroker) (before: int) =
    task {
        // The copy lists the original's broker as live until that one's lease has run out.
        let isAlone () =
            use admin = Clients.adminOf restored.Bootstrap
            (admin.GetMetadata(topic, patience)).Brokers.Count = 1

        until "clients are told of no other broker" isAlone
        let records = Clients.readAll restored.Bootstrap topic 0
        Expect.isGreaterThanOrEqual records.Length before "what was acknowledged before the copy"

        records
        |> List.iteri (fun index record ->
            Expect.equal (Encoding.ASCII.GetString record.Message.Value) (string index) "in order, once"
            Expect.equal record.Offset.Value (int64 index) "at its offset")

        // The restored cluster accepts new records.
        use producer = Clients.producer (ManyBrokers.producerConfig restored.Bootstrap)

        let! next =
            producer.ProduceAsync(topic, Message<byte array, byte array>(Value = [| 1uy |]))

        Expect.equal next.Offset.Value (int64 records.Length) "the next offset"
    }

let private onS3 =
    testCaseTask "a backup made while a broker writes and compacts has all that was acknowledged before" (fun () ->
        task {
            use scratch = new Scratch()
            let! endpoint = S3Server.endpoint ()
            let environment = Map.toList (S3Server.environment endpoint)
            let source = S3Server.freshPlace ()
            let target = S3Server.freshPlace ()

            let start (place: string) =
                RealBroker.Start(
                    scratch.Path,
                    [
                        "--listener-url"
                        "tcp://127.0.0.1:0"
                        "--storage-engine"
                        "s3://" + place
                        "--commit-interval"
                        "0"
                        "--compaction-interval"
                        "200"
                        "--node-lease-ms"
                        "1000"
                    ],
                    environment
                )

            use broker = start source
            let acknowledged = ref 0
            use stop = new CancellationTokenSource()

            let producing =
                ManyBrokers.produce (ManyBrokers.producerConfig broker.Bootstrap) topic 0 acknowledged stop.Token

            let until = untilAcknowledged broker acknowledged
            until 8_000
            broker.Until("a segment", (fun () -> broker.Log.Contains "compacted"))
            let before = Volatile.Read(&acknowledged.contents)

            do! restore scratch environment [ $"s3://{source}"; $"s3://{target}" ]
            until (before + 100)
            stop.Cancel()
            let! _ = producing
            broker.Kill()

            use restored = start target
            do! expectRestored restored before
        })

let private startOn (scratch: Scratch) (storageEngine: string) =
    RealBroker.Start(
        scratch.Path,
        [ "--listener-url"; "tcp://127.0.0.1:0"; "--storage-engine"; storageEngine ],
        [ "COMPACTION_INTERVAL", "200"; "NODE_LEASE_MS", "1000" ]
    )

let private inGroup (broker: RealBroker) (action: IConsumer<Ignore, Ignore> -> unit) =
    let config =
        Clients.configure (ConsumerConfig(GroupId = "readers")) broker.Bootstrap

    use consumer =
        ConsumerBuilder<Ignore, Ignore>(config).SetLogHandler(fun _ _ -> ()).Build()

    action consumer

let private committed = TopicPartitionOffset(topic, Partition 0, Offset 7L)

let private expectCommitted (restored: RealBroker) =
    inGroup restored (fun consumer ->
        Expect.sequenceEqual
            (consumer.Committed([ committed.TopicPartition ], patience))
            [ committed ]
            "the group's offset")

/// Fills a store with segments, newer records and a group's offset, and runs `meanwhile` while a producer goes on.
/// Returns the number of records that were acknowledged before `meanwhile`, and the number of all.
let private whileWriting (broker: RealBroker) (meanwhile: unit -> Task) =
    task {
        let acknowledged = ref 0
        use stop = new CancellationTokenSource()

        let producing =
            ManyBrokers.produce (ManyBrokers.producerConfig broker.Bootstrap) topic 0 acknowledged stop.Token

        let mutable before = 0

        try
            untilAcknowledged broker acknowledged 1_000
            broker.Until("a segment", (fun () -> broker.Log.Contains "compacted"))
            inGroup broker (fun consumer -> consumer.Commit [ committed ])
            before <- Volatile.Read(&acknowledged.contents)
            do! meanwhile ()
        finally
            stop.Cancel()

        let! offsets = producing
        return before, offsets.Length
    }

let private onPostgres =
    testCaseTask "a pg_dump made while a broker writes has all that was acknowledged before" (fun () ->
        task {
            use scratch = new Scratch()
            let server = PostgresServer.shared.Value
            let! source = server.NewDatabase()
            let! target = server.NewDatabase()
            let dump = $"{scratch.Path}/dump"
            use broker = startOn scratch (server.Url source)

            let! before, _ =
                whileWriting broker (fun () ->
                    shell "pg_dump" [ "--format=custom"; "--file"; dump; server.Url source ] "")

            broker.Kill()
            let! _ = shell "pg_restore" [ "--dbname"; server.Url target; dump ] ""
            use restored = startOn scratch (server.Url target)
            do! expectRestored restored before
            expectCommitted restored
        })

let private toPostgres =
    testCaseTask "a directory is restored into PostgreSQL while its broker writes" (fun () ->
        task {
            use scratch = new Scratch()
            let server = PostgresServer.shared.Value
            let! target = server.NewDatabase()
            use broker = startOn scratch scratch.Store

            let! before, _ =
                whileWriting broker (fun () -> restore scratch [] [ scratch.Store; server.Url target ])

            use restored = startOn scratch (server.Url target)
            do! expectRestored restored before
            expectCommitted restored
        })

let private inDirectory =
    testCaseTask "a copy of a stopped broker's directory is put back, and has everything" (fun () ->
        task {
            use scratch = new Scratch()
            let store, backup = $"{scratch.Path}/store", $"{scratch.Path}/backup"
            use broker = startOn scratch scratch.Store
            let! _, all = whileWriting broker (fun () -> Task.CompletedTask)
            Expect.equal (fst (broker.Terminate())) 0 "the broker stops in order"
            let! _ = shell "cp" [ "-r"; store; backup ] ""
            IO.Directory.Delete(store, true)
            IO.Directory.Move(backup, store)
            use restored = startOn scratch scratch.Store
            do! expectRestored restored all
            expectCommitted restored
        })

let tests = testList "backup" [ onS3; onPostgres; toPostgres; inDirectory ]
