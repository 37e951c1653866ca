/// Topics as tables, with real brokers: from the flag to the rows.
module Tansu.PropertyTests.EndToEnd.Lakes

open System
open System.Diagnostics
open System.IO
open System.Net
open System.Net.Http
open System.Text
open System.Text.Json
open System.Threading
open Confluent.Kafka
open Expecto
open Tansu.Lake.Storage
open Tansu.Adapters.Stores
open Tansu.Lake
open Tansu.Lake.Writing
open Tansu.PropertyTests
open Tansu.PropertyTests.CommandLine
open Tansu.PropertyTests.EndToEnd.FlagRig
open Tansu.PropertyTests.EndToEnd.RealBroker
open Tansu.PropertyTests.Stores
open Tansu.PropertyTests.Waiting

let private words (line: string) = List.ofArray (line.Split ' ')

let tool bootstrap line =
    (Running.succeed bootstrap (words line)).GetAwaiter().GetResult() |> ignore

/// Waits until the status of a table is as wanted, and returns it.
let statusWhen bootstrap (topic: string) (isWanted: JsonElement -> bool) =
    let status () =
        Running.at "tables.0" (Running.succeedJson bootstrap [ "lake"; "status"; topic ]).Result

    askUntil patience status isWanted (fun last -> $"the status of {topic} stays {last}")

let is (name: string) (wanted: int64) status = Running.number name status = wanted

let private says (text: string) status =
    (string (Running.text "problem" status)).Contains text

let private rowsOf (lake: string) name format =
    let files = DirectoryLake lake

    try
        TableRows.read files name format
    finally
        files.DisposeAsync().AsTask().Wait()

let onS3 (mock: S3Mock.S3Mock) = [
    "AWS_ENDPOINT_URL", mock.Endpoint 0
    "AWS_ACCESS_KEY_ID", "id"
    "AWS_SECRET_ACCESS_KEY", "secret"
]

let private register (scratch: Scratch) (broker: RealBroker) (subject: string) (fields: string) =
    let path = Path.Combine(scratch.Path, "order.avsc")
    let schema = "{'type':'record','name':'Order','fields':[" + fields + "]}"
    File.WriteAllText(path, schema.Replace('\'', '"'))
    tool broker.Bootstrap $"schema register {subject} {path} --registry {broker.Registry}"

/// Makes a framed Avro value of whole numbers from 0 to 8191.
let private framed (schemaId: int) (numbers: int list) = [|
    yield! [| 0uy; 0uy; 0uy; 0uy; byte schemaId |]
    for number in numbers do
        yield! [| byte (number * 2 % 128 + 128); byte (number * 2 / 128) |]
|]

let private exactlyOnce =
    testCase "killed brokers, a changed schema and aborted transactions leave each committed record as one row"
    <| fun () ->
        use scratch = new Scratch()
        use mock = new S3Mock.S3Mock(S3Mock.ordinary)
        let lake = $"{scratch.Path}/lake"

        let flags =
            words
                $"--lake-url file://{lake} --schema-registry-listener-url tcp://127.0.0.1:0 --link-url tcp://127.0.0.1:0"

        use brokers = new Brokers.Brokers(2, scratch.Path, "s3://test", onS3 mock, flags)

        let tables = [
            "ice", "iceberg"
            "delta", "delta"
            "keys", "delta --config cleanup.policy=compact"
        ]

        let topics = List.map fst tables
        let id = "{'name':'id','type':'int'}"

        for topic, format in tables do
            tool
                brokers.Bootstrap
                $"topic create {topic} --partitions 3 --config tansu.lake.commit.ms=100 --config tansu.lake={format}"

            register scratch brokers[0] $"{topic}-value" id

        use producer =
            Clients.producer (Clients.configure (ProducerConfig(TransactionalId = "orders")) brokers.Bootstrap)

        let send number value =
            for topic in topics do
                producer.Produce(topic, Message(Key = [| byte (number % 50) |], Value = value))

        let transact commits write =
            producer.BeginTransaction()
            write ()
            producer.Flush patience |> ignore

            if commits then
                producer.CommitTransaction patience
            else
                producer.AbortTransaction patience

        producer.InitTransactions patience

        for round in 0..3 do
            if round = 2 then
                for topic in topics do
                    register scratch brokers[0] $"{topic}-value" (id + ",{'name':'cents','type':'long','default':0}")

            transact false (fun () -> send 0 (framed 1 [ 8000 ]))

            transact true (fun () ->
                for number in round * 100 .. round * 100 + 99 do
                    send
                        number
                        (if round < 2 then
                             framed 1 [ number ]
                         else
                             framed 2 [ number; 7 ]))

            if round < 2 then
                brokers.KillAndRestart round

        transact true (fun () ->
            producer.Produce("keys", Message(Key = [| 0uy |], Value = null))
            producer.Produce("ice", Message(Value = framed 99 [ 1 ])))

        let expectRows topic format (expected: int list) deadLetters =
            statusWhen brokers.Bootstrap topic (fun status ->
                is "lag" 0L status
                && is "rows" expected.Length status
                && is "deadLetters" deadLetters status)
            |> ignore

            let rows = rowsOf lake topic format
            Expect.equal (List.sort (List.map (TableRows.number "id" >> int) rows)) expected topic

            for row in rows |> List.filter (fun row -> TableRows.number "id" row >= 200L) do
                Expect.equal (TableRows.number "cents" row) 7L "the new column"

        expectRows "ice" TableFormat.Iceberg [ 0..399 ] 1L
        expectRows "delta" TableFormat.Delta [ 0..399 ] 0L
        expectRows "keys" TableFormat.Delta [ 351..399 ] 0L

        let letters () =
            rowsOf lake (Table.DeadLettersOf "ice") TableFormat.Iceberg

        until "the dead letter" (fun () -> not (letters ()).IsEmpty)
        Expect.stringContains (string (List.exactlyOne (letters ())).["reason"]) "schema 99" "the reason"

let private expectMissed (broker: FlaggedBroker) =
    let bootstrap = broker.Process.Bootstrap
    statusWhen bootstrap "t" (says "has missed up to 1 record") |> ignore
    Expect.stringContains (snd (broker.Page "/api/overview")) "\"tablesWithProblem\":1" "the console"
    let cluster = (Running.succeedJson bootstrap [ "cluster" ]).Result
    Expect.stringContains (string cluster) "1 table has missed records" "tansu cluster"

/// Runs a test with a function that starts a broker, with or without the lake. The topic `t` has a table, for which
/// retention waits this long. The table lacks the only record, and no broker runs.
let private withBacklog (waitMs: int) (test: (bool -> FlaggedBroker) -> unit) =
    use scratch = new Scratch()

    let start hasLake =
        let lake =
            if hasLake then
                $" --lake-url file://{scratch.Path}/lake"
            else
                ""

        new FlaggedBroker(words $"--storage-engine {scratch.Store} --compaction-interval 100{lake}")

    using (start true) (fun broker ->
        tool
            broker.Process.Bootstrap
            $"topic create t --config tansu.lake=delta --config retention.ms=1 --config tansu.lake.wait.ms={waitMs}")

    using (start false) (fun broker ->
        broker.Connect().Produce 1

        until "the backlog" (fun () -> (snd (broker.Page "/metrics")).Contains "behind_seconds{topic=\"t\"} 1"))

    test start

let private downtime =
    testCase "a table loses nothing in a stop that is longer than its wait, even if its lake comes late"
    <| fun () ->
        withBacklog 20_000 (fun start ->
            Thread.Sleep 21_000
            using (start false) (fun _ -> Thread.Sleep 7000)
            use broker = start true
            statusWhen broker.Process.Bootstrap "t" (is "rows" 1L) |> ignore)

let private neverWritten =
    testCase "a table that misses records before its first commit has a problem"
    <| fun () ->
        withBacklog 4000 (fun start ->
            using (start false) (fun broker -> statusWhen broker.Process.Bootstrap "t" (is "lag" 0L) |> ignore)
            using (start true) expectMissed)

/// The first commit is full before it reaches the last partition.
let private oldTopic =
    testCase "a new table of a large topic misses no offset that was deleted before it"
    <| fun () ->
        use scratch = new Scratch()

        use broker =
            new FlaggedBroker(words $"--storage-engine {scratch.Store} --lake-url file://{scratch.Path}/lake")

        let bootstrap = broker.Process.Bootstrap
        tool bootstrap "topic create t --partitions 12"

        let filling =
            words $"perf produce t --records 4000 --record-size 100000 -b {bootstrap}"

        Expect.equal (RealBroker.run scratch.Path [] filling).Result.exitCode 0 "the records are written"
        tool bootstrap "topic delete-records t --before 5 --execute"
        tool bootstrap "config set --topic t tansu.lake=iceberg tansu.lake.commit.ms=1000"
        let status = statusWhen bootstrap "t" (is "rows" 3940L)
        Expect.equal (Running.number "missedOffsets" status) 0L "missed offsets"

let private retention =
    testCase "retention waits for a table without a lake, up to the limit, and old records are filled in"
    <| fun () ->
        use scratch = new Scratch()

        let start (flags: string) =
            new FlaggedBroker(words $"--storage-engine {scratch.Store} --compaction-interval 100{flags}")

        let lake = $" --lake-url file://{scratch.Path}/lake"

        let during flags (act: FlaggedBroker -> string -> unit) =
            use broker = start flags
            act broker broker.Process.Bootstrap

        let produceExpired (broker: FlaggedBroker) bootstrap =
            broker.Connect().Produce 1
            statusWhen bootstrap "t" (is "expiredLag" 1L) |> ignore
            until "the warning" (fun () -> broker.Process.Log.Contains "retention keeps 1 expired offsets")

        during "" (fun broker bootstrap ->
            broker.Connect().Produce 1

            let refusal =
                (Running.fail bootstrap (words "config set --topic t tansu.lake=delta")).Result

            Expect.stringContains refusal "--lake-url" "without a lake")

        during lake (fun _ bootstrap ->
            tool bootstrap "config set --topic t tansu.lake=delta tansu.lake.commit.ms=100 retention.bytes=0"
            statusWhen bootstrap "t" (is "rows" 1L) |> ignore)

        during "" (fun broker bootstrap ->
            produceExpired broker bootstrap
            Expect.stringContains (snd (broker.Page "/metrics")) "tansu_lake_expired_lag{topic=\"t\"} 1" "the metric")

        during lake (fun _ bootstrap ->
            Expect.isTrue (is "missedOffsets" 0L (statusWhen bootstrap "t" (is "rows" 2L))) "nothing is lost")

        during $"{lake}-mistyped" (fun broker bootstrap ->
            produceExpired broker bootstrap
            statusWhen bootstrap "t" (says "No live broker has the table's lake") |> ignore
            tool bootstrap "config set --topic t tansu.lake.wait.ms=0 retention.ms=-1"
            statusWhen bootstrap "t" (is "lag" 0L) |> ignore)

        during lake (fun broker bootstrap ->
            statusWhen bootstrap "t" (is "missedOffsets" 1L) |> ignore
            expectMissed broker
            tool bootstrap "config set --topic t tansu.lake=none"
            tool bootstrap "config set --topic t tansu.lake=delta"
            statusWhen bootstrap "t" (is "rows" 2L) |> ignore
            tool bootstrap "lake status --check"

            // A new topic of the same name goes on in the same table.
            tool bootstrap "topic delete t"
            tool bootstrap "topic create t --config tansu.lake=delta"
            broker.Connect().Produce 1
            statusWhen bootstrap "t" (is "rows" 3L) |> ignore)

let private bucket =
    testCase "a table in a bucket outlasts an outage, costs no request while idle, and needs conditional writes"
    <| fun () ->
        use mock = new S3Mock.S3Mock(S3Mock.ordinary)
        use broker = new FlaggedBroker([ "--lake-url"; "s3://test/lake" ], onS3 mock)
        let bootstrap = broker.Process.Bootstrap
        Expect.isEmpty mock.Requests "without a table"
        mock.Rule <- fun _ -> S3Mock.Refuse(403, "AccessDenied")
        tool bootstrap "topic create t --config tansu.lake=iceberg --config tansu.lake.commit.ms=100"
        broker.Connect().Produce 1

        statusWhen bootstrap "t" (says "See the log of broker 1 for the cause")
        |> ignore

        mock.Rule <- fun _ -> S3Mock.Serve

        // The problem goes only after the upkeep, which is the turn's last request.
        let status =
            statusWhen bootstrap "t" (fun status -> is "rows" 1L status && isNull (Running.text "problem" status))

        Expect.equal (Running.text "location" status) "s3://test/lake/t" "the location"
        mock.Forget()
        Thread.Sleep 1000
        Expect.isEmpty mock.Requests "while idle"

        use careless = new S3Mock.S3Mock(S3Mock.ordinary)

        careless.Rule <-
            fun request ->
                if request.method = "PUT" then
                    S3Mock.Instead(LoopbackHttp.Reply(200, [ "ETag", "\"1\"" ], [||]))
                else
                    S3Mock.Serve

        use other = new FlaggedBroker([ "--lake-url"; "s3://test" ], onS3 careless)
        tool other.Process.Bootstrap "topic create t --config tansu.lake=delta"
        other.Connect().Produce 1

        statusWhen other.Process.Bootstrap "t" (says "ignores conditional writes")
        |> ignore

let private behind =
    testCase "a table whose lake is slow is behind in the status and the console, and other tables go on"
    <| fun () ->
        use isOpen = new ManualResetEventSlim()
        use mock = new S3Mock.S3Mock(S3Mock.ordinary)
        use broker = new FlaggedBroker([ "--lake-url"; "s3://test/lake" ], onS3 mock)
        let bootstrap = broker.Process.Bootstrap

        mock.Rule <-
            fun request ->
                // Each request stays below the broker's timeout, so that nothing fails.
                if request.method = "PUT" && request.key.Contains "lake/slow/" then
                    isOpen.Wait 5000 |> ignore

                S3Mock.Serve

        use producer = Clients.producer (Clients.configure (ProducerConfig()) bootstrap)

        for topic in [ "slow"; "quick" ] do
            tool bootstrap $"topic create {topic} --config tansu.lake=iceberg --config tansu.lake.commit.ms=100"
            producer.ProduceAsync(topic, Message(Value = "one"B)).Wait()

        statusWhen bootstrap "quick" (is "rows" 1L) |> ignore
        statusWhen bootstrap "slow" (says "behind by more than 15 s") |> ignore
        Expect.stringContains (snd (broker.Page "/api/overview")) "\"tablesWithProblem\":1" "the overview"
        let refusal = (Running.fail bootstrap (words "lake status --check")).Result
        Expect.stringContains refusal "1 table has a problem" "the check"
        isOpen.Set()
        statusWhen bootstrap "slow" (Running.text "problem" >> isNull) |> ignore
        tool bootstrap "lake status --check"

let private moved =
    testCase "a table that was moved away is filled in without a new record"
    <| fun () ->
        use scratch = new Scratch()
        let lake = $"{scratch.Path}/lake"
        let flags = words $"--storage-engine {scratch.Store} --lake-url file://{lake}"

        using (new FlaggedBroker(flags)) (fun broker ->
            tool
                broker.Process.Bootstrap
                "topic create t --config tansu.lake=iceberg --config tansu.lake.commit.ms=100"

            broker.Connect().Produce 1
            statusWhen broker.Process.Bootstrap "t" (is "rows" 1L) |> ignore)

        Directory.Move($"{lake}/t", $"{scratch.Path}/old")
        use _ = new FlaggedBroker(flags)
        until "the new table" (fun () -> (rowsOf lake "t" TableFormat.Iceberg).Length = 1)

let private azure =
    testCase "a table on Azure may have any text in the names of its partitions"
    <| fun () ->
        let variables = AzureServer.environment (AzureServer.endpoint ()).Result
        let place = AzureServer.freshPlace ()

        use broker =
            new FlaggedBroker([ "--lake-url"; $"azure://{place}" ], Map.toList variables)

        let bootstrap = broker.Process.Bootstrap
        tool bootstrap "topic create t --config tansu.lake=parquet --config tansu.lake.partition.by=value"
        use producer = Clients.producer (Clients.configure (ProducerConfig()) bootstrap)
        let text = "a b%2F/?#é"
        producer.ProduceAsync("t", Message(Value = Encoding.UTF8.GetBytes text)).Wait()
        let status = statusWhen bootstrap "t" (is "rows" 1L)
        Expect.stringStarts (Running.text "location" status) $"abfss://test@{AzureServer.account}.dfs." "the location"
        let files = BucketLake(AzureServer.settings place variables, StoreOptions.Default)

        let listed =
            Tasks.TaskAsyncEnumerableExtensions.ToBlockingEnumerable(files.ListAsync("t", CancellationToken.None))

        Expect.exists listed _.Path.StartsWith("t/kafka_by_value=a") "the partition's folder"

        Expect.equal
            [
                for row in TableRows.read files "t" TableFormat.Parquet -> string row["value"]
            ]
            [ text ]
            "the rows"

        files.DisposeAsync().AsTask().Wait()

let private acls =
    testCase "the catalog and the status show a table only with the topic's ACLs"
    <| fun () ->
        use scratch = new Scratch()

        use broker =
            new FlaggedBroker(
                words $"--listener-url sasl+tcp://127.0.0.1:0 --lake-url file://{scratch.Path}/lake",
                [ "ADMIN_USER", "root"; "ADMIN_PASSWORD", "pass-word" ]
            )

        let run user line =
            (Running.expectAs broker.Process.Bootstrap "pass-word" 0 user line).Result.Output

        use http = new HttpClient(Timeout = patience)

        let ask (login: string) (path: string) =
            use request =
                new HttpRequestMessage(HttpMethod.Get, $"http://127.0.0.1:{broker.MetricsPort}/iceberg/v1/{path}")

            if login <> "" then
                request.Headers.Add("Authorization", $"Basic {Convert.ToBase64String(Encoding.UTF8.GetBytes login)}")

            use response = http.Send request
            response.StatusCode, response.Content.ReadAsStringAsync().Result

        File.WriteAllText($"{scratch.Path}/password", "pass-word")
        run "root" $"user create anna --password-file {scratch.Path}/password" |> ignore
        run "root" "topic create t --config tansu.lake=iceberg" |> ignore

        let config =
            ProducerConfig(
                SecurityProtocol = SecurityProtocol.SaslPlaintext,
                SaslMechanism = SaslMechanism.Plain,
                SaslUsername = "root",
                SaslPassword = "pass-word"
            )

        use producer = Clients.producer (Clients.configure config broker.Process.Bootstrap)
        producer.ProduceAsync("t", Message(Value = "hello"B)).Wait()
        let table = "namespaces/tansu/tables/t"
        until "the table" (fun () -> fst (ask "root:pass-word" table) = HttpStatusCode.OK)

        for login in [ ""; "anna:wrong" ] do
            Expect.equal (fst (ask login "config")) HttpStatusCode.Unauthorized login

        run "root" "acl create anna --topic t --operation describe" |> ignore
        Expect.equal (fst (ask "anna:pass-word" table)) HttpStatusCode.NotFound "without an ACL to read"
        Expect.equal (snd (ask "anna:pass-word" "namespaces/tansu/tables")) """{"identifiers":[]}""" "the list"
        Expect.stringStarts (run "anna" "lake status") "No topic has a table" "the status"

        let preview =
            Running.expectAs broker.Process.Bootstrap "pass-word" 1 "anna" "lake preview t"

        Expect.stringContains preview.Result.Error "an ACL for Read" "the preview"

        run "root" "acl create anna --topic t --operation read,describe-configs"
        |> ignore

        Expect.stringContains (snd (ask "anna:pass-word" table)) "metadata-location" "with the ACL"

        Expect.equal
            ((Running.cells (run "anna" "lake status"))[1] |> List.take 6)
            (words "t iceberg append 0 1 1")
            "the row"

let private refusals =
    testCase "wrong flags for a lake are refused, and no secret is repeated"
    <| fun () ->
        let catalog = "--lake-url s3://test --lake-catalog-url https://catalog.example"

        for line in
            [
                "--lake-url s3://key:SECRET@bucket"
                "--lake-url s3://test --lake-catalog-url https://SECRET@catalog.example"
                "--lake-url s3://test --lake-catalog-url https://catalog.example?SECRET"
                "--lake-catalog-url https://catalog.example"
                $"{catalog} --lake-catalog-properties SECRET"
                $"{catalog} --lake-catalog-properties token=SECRET"
            ] do
            match Running.parse ("broker" :: words line) with
            | Tansu.CommandLine.Refuse(text, 2) ->
                Expect.stringContains text "--lake-" "the flag"
                Expect.isFalse (text.Contains "SECRET") text
            | other -> failtest $"{line}: {other}"

        for lake in [ "file:///data"; "file:///data/store/"; "file:///data/store/logs" ] do
            Expect.throwsT<StoreRefusedException>
                (fun () ->
                    LakeConnection.Open(lake, [ "file:///data/store" ], null, StoreOptions.Default)
                    |> ignore)
                $"{lake} overlaps the store"

let private directory =
    testCase "in a directory only one of several writers creates a file, and no path leaves the lake"
    <| fun () ->
        use scratch = new Scratch()
        let lake = DirectoryLake $"{scratch.Path}/lake"
        let none = CancellationToken.None

        for round in 1..10 do
            let writers = [
                for writer in 1uy .. 4uy ->
                    writer, lake.CreateAsync($"t/{round}", Buffers.ReadOnlySequence [| writer |], none)
            ]

            let winners = [|
                for writer, creating in writers do
                    if creating.Result then
                        writer
            |]

            Expect.equal (lake.ReadAsync($"t/{round}", none).Result) winners "the file of the one winner"

        File.WriteAllText($"{scratch.Path}/lake/t/.unfinished-1", "left by a killed broker")

        Expect.hasLength
            (List.ofSeq (Tasks.TaskAsyncEnumerableExtensions.ToBlockingEnumerable(lake.ListAsync("t", none))))
            10
            "listed"

        Expect.throwsT<LakeException>
            (fun () -> lake.DeleteAsync("t/../../other", none).GetAwaiter().GetResult())
            "outside"

        lake.DisposeAsync().AsTask().Wait()

let tests =
    testList "tables" [
        exactlyOnce
        retention
        downtime
        neverWritten
        Tier.all oldTopic
        bucket
        behind
        moved
        azure
        acls
        Tier.ci refusals
        Tier.ci directory
    ]
