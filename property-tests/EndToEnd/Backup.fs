/// Backups of each kind of store, made and restored as docs/backup.md says: the copy must be a working cluster.
module Tansu.PropertyTests.EndToEnd.Backup

open System
open System.Collections.Generic
open System.Net
open System.Text
open System.Threading
open System.Threading.Tasks
open Amazon.Runtime
open Amazon.S3
open Amazon.S3.Model
open Confluent.Kafka

open Expecto
open Tansu.PropertyTests
open Tansu.PropertyTests.EndToEnd.RealBroker
open Tansu.PropertyTests.Stores

let private topic = "kept"

let private steps: (string -> bool) list = [
    fun name ->
        name = "cluster"
        || name.StartsWith("marks/", StringComparison.Ordinal)
        || name.EndsWith("/hint", StringComparison.Ordinal)
        || name.Contains("/snapshots/", StringComparison.Ordinal)
    fun name -> name.Contains("/entries/", StringComparison.Ordinal)
    fun name -> name.StartsWith("blobs/", StringComparison.Ordinal)
]

/// Copies the objects of one step from one prefix of the bucket `test` to another. Returns their number, and
/// whether a snapshot was deleted before its turn.
let private copy (client: AmazonS3Client) (source: string) (target: string) (isTaken: string -> bool) =
    task {
        let request = ListObjectsV2Request(BucketName = "test", Prefix = source + "/")
        let names = List<string>()
        let mutable isMore = true

        while isMore do
            let! page = client.ListObjectsV2Async request

            for found in page.S3Objects do
                names.Add(found.Key.Substring(source.Length + 1))

            request.ContinuationToken <- page.NextContinuationToken
            isMore <- page.IsTruncated.GetValueOrDefault()

        let mutable copied = 0
        let mutable missesSnapshot = false

        for name in names do
            if isTaken name then
                try
                    let! _ =
                        client.CopyObjectAsync("test", $"{source}/{name}", "test", $"{target}/{name}")

                    copied <- copied + 1
                with :? AmazonS3Exception as failure when failure.StatusCode = HttpStatusCode.NotFound ->
                    // The object was deleted meanwhile, as old snapshots are.
                    missesSnapshot <- missesSnapshot || name.Contains "/snapshots/"

        return copied, missesSnapshot
    }

let private untilAcknowledged (broker: RealBroker) (acknowledged: int ref) count =
    SpinWait.SpinUntil(
        (fun () ->
            Thread.Sleep 1
            Volatile.Read(&acknowledged.contents) >= count),
        patience
    )
    |> fun isReached -> Expect.isTrue isReached $"records are acknowledged; the broker said:\n{broker.Log}"

/// Checks that a restored cluster has the records that were acknowledged before the copy, and takes more.
let private expectRestored (restored: RealBroker) (before: int) =
    task {
        // The copy lists the original's broker as live until that one's lease has run out.
        let isAlone () =
            let config = Clients.configure (AdminClientConfig()) restored.Bootstrap
            use admin = AdminClientBuilder(config).SetLogHandler(fun _ _ -> ()).Build()
            (admin.GetMetadata(topic, patience)).Brokers.Count = 1

        Expect.isTrue (SpinWait.SpinUntil(isAlone, patience)) "clients are told of no other broker"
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
    testCaseTask "a copy made while a broker writes, compacts and trims has all that was acknowledged before" (fun () ->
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
            Expect.isTrue (SpinWait.SpinUntil((fun () -> broker.Log.Contains "compacted"), patience)) "a segment"
            let before = Volatile.Read(&acknowledged.contents)

            use client =
                new AmazonS3Client(
                    BasicAWSCredentials("testaccess", "testsecretkey"),
                    AmazonS3Config(ServiceURL = endpoint, ForcePathStyle = true)
                )

            let within (place: string) = place.Substring "test/".Length

            let copied = List<int>()

            for step in steps do
                let mutable triesLeft = 30

                while triesLeft > 0 do
                    let! count, missesSnapshot = copy client (within source) (within target) step
                    triesLeft <- if missesSnapshot then triesLeft - 1 else 0

                    if triesLeft = 0 then
                        copied.Add count

            until (before + 100)
            stop.Cancel()
            let! _ = producing
            broker.Kill()

            Expect.all copied (fun count -> count > 0) $"each step has something to copy: {List.ofSeq copied}"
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
            Expect.isTrue (SpinWait.SpinUntil((fun () -> broker.Log.Contains "compacted"), patience)) "a segment"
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

/// The copy on S3 runs outside the lanes, since it has to be faster than three snapshots.
let tests =
    testList "backup" [ onS3; Lane.postgres onPostgres; Lane.file inDirectory ]
