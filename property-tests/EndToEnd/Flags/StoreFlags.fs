/// Effects of the flags for the store, the cluster, memory and topics.
module Tansu.PropertyTests.EndToEnd.StoreFlags

open System
open System.Diagnostics
open System.Text.RegularExpressions
open Expecto
open Tansu.Codec
open Tansu.Codec.Messages
open Tansu.PropertyTests.EndToEnd.FlagRig
open Tansu.PropertyTests.EndToEnd.RealBroker
open Tansu.PropertyTests.Stores

let private mebibyte = 1024.0 * 1024.0

let private compactsOften = [ "COMPACTION_INTERVAL", "100" ]

/// Produces records of 400 kB to a broker with these flags, and stops it.
let private fill (flags: string list) (records: int) =
    use broker = new FlaggedBroker(flags)
    let caller = broker.Connect()

    for _ in 1..records do
        caller.Produce 400_000

let private fetch (caller: Caller) =
    caller.Ask<FetchResponse>(RawClients.fetchFrame "t" 0 0L 10_000_000 0).Responses[0].Partitions[0]

let private untilCompacted (broker: FlaggedBroker) =
    soon "a segment is written" (fun () -> broker.Metric "tansu_compaction_objects_written_total" > 0.0)

let rows = [
    brokerRow "--kafka-config" "env" [ "KAFKA_NUM_PARTITIONS", "3" ] "applies Kafka's variables"
    <| fun broker -> Expect.equal (broker.Connect().Metadata().Topics[0].Partitions.Length) 3 "partitions"

    row "--apply" "creates the topics of a file"
    <| fun given ->
        use scratch = new Scratch()
        IO.File.WriteAllText($"{scratch.Path}/topics.yaml", "topics: [{ name: t, partitions: 3 }]")
        use broker = new FlaggedBroker(given $"{scratch.Path}/topics.yaml")
        Expect.equal (broker.Connect().Metadata().Topics[0].Partitions.Length) 3 "partitions"

    row "--storage-engine" "keeps records for the next broker"
    <| fun given ->
        use scratch = new Scratch()
        fill (given scratch.Store) 2
        use next = new FlaggedBroker(given scratch.Store)
        Expect.equal (fetch (next.Connect())).HighWatermark 2L "the records"

    row "--data-store" "gets the segments"
    <| fun given ->
        use scratch = new Scratch()
        let store = [ "--storage-engine"; scratch.Store ]

        use broker =
            new FlaggedBroker(given $"file://{scratch.Path}/data" @ store, compactsOften)

        broker.Connect().Produce 1
        untilCompacted broker
        Expect.isNonEmpty (IO.Directory.GetFiles $"{scratch.Path}/data/objects/data/shard-0") "segments"

    row "--standby-store" "gets the last records of a broker that stops"
    <| fun given ->
        use scratch = new Scratch()
        let standby = $"file://{scratch.Path}/standby"

        do
            use broker =
                new FlaggedBroker(given standby @ [ "--storage-engine"; scratch.Store ])

            soon "the first copy" (fun () -> broker.Process.Log.Contains "has caught up")
            broker.Connect().Produce 1
            broker.Process.Terminate() |> ignore

        use reader = new FlaggedBroker([ "--storage-engine"; standby ])
        Expect.equal (fetch (reader.Connect())).HighWatermark 1L "the records"

    row "--store-moved-from" "keeps the standby of a store whose former location cannot be read"
    <| fun given ->
        use scratch = new Scratch()

        let expectLog store (text: string) flags =
            let stores = [ "--storage-engine"; store; "--standby-store"; $"{scratch.Path}/standby" ]
            use broker = new FlaggedBroker(flags @ stores)
            soon text (fun () -> broker.Process.Log.Contains text)

        let former, moved = $"{scratch.Path}/former", $"{scratch.Path}/moved"
        expectLog former "has caught up" []
        IO.Directory.Move(former, moved)
        IO.File.WriteAllText(former, "not a directory")
        expectLog moved "may be a copy" []
        expectLog moved "has caught up" (given former)

    row "--data-store-backlog" "limits the records that wait for the data store"
    <| fun given ->
        use scratch = new Scratch()
        use mock = new S3Mock.S3Mock(S3Mock.ordinary)

        let stores = [
            "STORAGE_ENGINE", scratch.Store
            "DATA_STORE", "s3://test"
            "AWS_ENDPOINT_URL", mock.Endpoint 0
            "AWS_ACCESS_KEY_ID", "id"
            "AWS_SECRET_ACCESS_KEY", "secret"
        ]

        use broker = new FlaggedBroker(given "1MiB", stores @ compactsOften)
        mock.Rule <- fun _ -> S3Mock.Refuse(503, "ServiceUnavailable")
        let caller = broker.Connect()
        caller.Produce 900_000

        let isAnswered (error: ErrorCode) () =
            let response = caller.Ask<ProduceResponse>(RawClients.produceFrame "t" 0 200_000)
            response.Responses[0].PartitionResponses[0].ErrorCode = error

        soon "producers are refused" (isAnswered ErrorCode.KafkaStorageError)
        Expect.isGreaterThan (broker.Metric "tansu_data_store_backlog_bytes") mebibyte "the backlog"
        Expect.equal (fst (broker.Page "/health/ready")) Net.HttpStatusCode.OK "consumers are still served"
        mock.Rule <- fun _ -> S3Mock.Serve
        soon "producers go on" (isAnswered ErrorCode.None)

    brokerRow "--cluster-id" "named" [] "is told to clients"
    <| fun broker -> Expect.equal (broker.Connect().Metadata().ClusterId) "named" "the id"

    brokerRow "--shards" "3" [] "is the number of shard logs"
    <| fun broker -> Expect.equal (Regex.Count(snd (broker.Page "/metrics"), "tansu_log_entry.log=\"shard-")) 3 "logs"

    brokerRow "--commit-interval" "250" [] "keeps commits apart"
    <| fun broker ->
        let caller = broker.Connect()
        caller.Produce 1

        takesAtLeast 500 (fun () ->
            for _ in 1..3 do
                caller.Produce 1)

    row "--node-lease-ms" "ends the time for which clients are told of a killed broker"
    <| fun given ->
        let server = PostgresServer.shared.Value
        let store = [ "STORAGE_ENGINE", server.Url(server.NewDatabase().Result) ]
        use staying = new FlaggedBroker(given "1000", store)
        use killed = new FlaggedBroker(given "1000", store)
        let caller = staying.Connect()
        soon "two brokers" (fun () -> caller.Metadata().Brokers.Length = 2)
        killed.Process.Kill()
        let clock = Stopwatch.StartNew()
        soon "one broker" (fun () -> caller.Metadata().Brokers.Length = 1)
        Expect.isLessThan clock.Elapsed (TimeSpan.FromSeconds 6.0) "sooner than two thirds of the default lease"

    brokerRow "--memory-limit" "256MiB" [] "limits the state"
    <| fun broker ->
        Expect.equal (broker.Metric "tansu_state_limit_bytes") (48.0 * mebibyte) "three eighths of a heap of 128 MiB"

    row "--cache-bytes" "limits the records in memory"
    <| fun given ->
        let cachedWith value =
            use broker = new FlaggedBroker(given value)
            let caller = broker.Connect()

            for _ in 1..40 do
                caller.Produce 100_000

            fetch caller |> ignore
            broker.Metric "tansu_cache_bytes"

        Expect.isLessThanOrEqual (cachedWith "1MiB") mebibyte "a small cache"
        Expect.isGreaterThan (cachedWith "32MiB") mebibyte "a large cache"

    row "--compaction-memory" "limits how much is merged at once"
    <| fun given ->
        let segmentsWith value =
            use scratch = new Scratch()
            let store = [ "--storage-engine"; scratch.Store ]
            fill store 6
            use broker = new FlaggedBroker(given value @ store, compactsOften)
            untilCompacted broker
            broker.Metric "tansu_compaction_objects_written_total"

        Expect.isGreaterThan (segmentsWith "1MiB") (segmentsWith "32MiB") "more segments with less memory"

    brokerRow "--compaction-interval" "100" [] "moves new records into a segment"
    <| fun broker ->
        broker.Connect().Produce 1
        untilCompacted broker

    brokerRow "--gc-grace" "1000" compactsOften "is how long the segment of a deleted topic stays"
    <| fun broker ->
        let caller = broker.Connect()
        caller.Produce 1
        untilCompacted broker

        takesAtLeast 1000 (fun () ->
            let request = DeleteTopicsRequest(TopicNames = [| "t" |], TimeoutMs = 30_000)
            caller.Ask<DeleteTopicsResponse>(RawClients.frame request 5) |> ignore
            soon "the segment is deleted" (fun () -> broker.Metric "tansu_objects_deleted_total" > 0.0))

    row "--erase-within" "is when the records of a deleted topic are gone from the newest log file"
    <| fun given ->
        use scratch = new Scratch()
        let flags = [ "--storage-engine"; scratch.Store; "--gc-grace"; "0" ]
        use broker = new FlaggedBroker(given "2s" @ flags)
        let caller = broker.Connect()
        caller.Produce 400_000
        let log = IO.DirectoryInfo(IO.Path.Combine(Uri(scratch.Store).LocalPath, "shard-0"))

        let hasRecords () =
            log.GetFiles "*.log"
            |> Array.exists (fun file -> file.Exists && file.Length > 400_000L)

        Expect.isTrue (hasRecords ()) "before"
        let request = DeleteTopicsRequest(TopicNames = [| "t" |], TimeoutMs = 30_000)
        caller.Ask<DeleteTopicsResponse>(RawClients.frame request 5) |> ignore
        soon "the file is deleted" (hasRecords >> not)

    brokerRow "--auto-create-topics" "false" [] "leaves a topic unknown"
    <| fun broker -> Expect.equal (broker.Connect().TopicError()) ErrorCode.UnknownTopicOrPartition "the topic"

    brokerRow "--delete-topic-enable" "false" [] "refuses to delete a topic"
    <| fun broker ->
        let caller = broker.Connect()
        caller.Produce 1

        for version, expected in [ 2, ErrorCode.InvalidRequest; 3, ErrorCode.TopicDeletionDisabled ] do
            let request = RawClients.frame (DeleteTopicsRequest(TopicNames = [| "t" |])) version
            Expect.equal (caller.Ask<DeleteTopicsResponse>(request).Responses[0].ErrorCode) expected "refused"

    brokerRow "--default-partitions" "5" [] "is the size of a new topic"
    <| fun broker -> Expect.hasLength (broker.Connect().Metadata().Topics[0].Partitions) 5 "partitions"
]
