/// Other engines log in at the broker's catalog, and write the tables of a real broker beside it.
module Tansu.PropertyTests.EndToEnd.Engines

open System
open System.IO
open System.Net.Http
open System.Text
open System.Text.Json.Nodes
open System.Threading.Tasks
open Confluent.Kafka
open Expecto
open Tansu.Lake.Storage
open Tansu.Web.Tables
open Tansu.Lake
open Tansu.PropertyTests
open Tansu.PropertyTests.EndToEnd.FlagRig
open Tansu.PropertyTests.EndToEnd.RealBroker
open Tansu.PropertyTests.EndToEnd.TrinoServer
open Tansu.PropertyTests.Stores
open Tansu.PropertyTests.Waiting

let private tool (broker: FlaggedBroker) line =
    Lakes.tool broker.Process.Bootstrap line

let private catalogOf (broker: FlaggedBroker) =
    $"http://127.0.0.1:{broker.MetricsPort}/iceberg"

let private setPassword (scratch: Scratch) broker (password: string) =
    File.WriteAllText($"{scratch.Path}/password", password)
    tool broker $"user create anna --password-file {scratch.Path}/password"

/// A broker whose catalog needs the user `anna`.
let private withUser (scratch: Scratch) flags =
    let broker =
        new FlaggedBroker(
            [ "--lake-url"; $"file://{scratch.Path}/tansu"; "--metrics-auth"; "metrics" ]
            @ flags
        )

    setPassword scratch broker "pass+word"
    broker

let private create broker (topic: string) (configs: string) =
    tool
        broker
        ($"topic create {topic}"
         + $" tansu.lake.commit.ms=100 {configs}".Replace(" ", " --config "))

/// Produces keys and values, and waits until the table has them.
let private feed (broker: FlaggedBroker) (topic: string) (records: (string * string) list) =
    use producer =
        Clients.producer (Clients.configure (ProducerConfig()) broker.Process.Bootstrap)

    let bytesOf (text: string) =
        if isNull text then null else Encoding.UTF8.GetBytes text

    let sent = [
        for key, value in records -> producer.ProduceAsync(topic, Message(Key = bytesOf key, Value = bytesOf value))
    ]

    Expect.isTrue (Task.WhenAll(sent).Wait patience) "the records are acknowledged"
    Lakes.statusWhen broker.Process.Bootstrap topic (Lakes.is "lag" 0L) |> ignore

let private python (package: string) (code: string) =
    Machine.need package
    // Arrow's threads sometimes crash Python at its end.
    let script = code + "\nimport os; os._exit(0)"
    (shell $"{Machine.repository}/artifacts/{package}/bin/python" [ "-I"; "-u"; "-c"; script ] "").Result.Trim()

let private tokens () =
    let clock = Clocks.Calendar DateTimeOffset.UnixEpoch

    let atBroker () =
        CatalogTokens((fun user -> if user = "nobody" then null else "secret"B), clock)

    let token = atBroker().Issue "an~na ü"
    Expect.equal (atBroker().FindUser token) "an~na ü" "at another broker"
    Expect.isNull (atBroker().Issue "nobody") "an unknown user"

    for position in 0 .. token.Length - 1 do
        for changed in
            [
                token.Remove position
                token.Remove(position, 1)
                token.Insert(position, "9")
            ] do
            Expect.isNull (atBroker().FindUser changed) changed

    clock.Now <- clock.Now.AddHours 1.0
    Expect.isNull (atBroker().FindUser token) "after an hour"

let private endpoint () =
    use scratch = new Scratch()
    use broker = withUser scratch []
    use http = new HttpClient(Timeout = patience)

    let ask (url: string) (authorization: string) (form: string) =
        use request =
            new HttpRequestMessage((if form = "" then HttpMethod.Get else HttpMethod.Post), url)

        request.Content <- new StringContent(form)

        request.Headers.TryAddWithoutValidation("Authorization", authorization)
        |> ignore

        use response = http.Send request
        int response.StatusCode, response.Content.ReadAsStringAsync().Result

    let post = ask $"{catalogOf broker}/v1/oauth/tokens"

    let tokenOf (_, text: string) =
        string (JsonNode.Parse(text)["access_token"])

    let statusWith (token: string) =
        fst (ask $"{catalogOf broker}/v1/config" $"Bearer {token}" "")

    let grant = "grant_type=client_credentials"

    let exchange =
        "grant_type=urn:ietf:params:oauth:grant-type:token-exchange&subject_token="

    let token = tokenOf (post "" (grant + "&client_id=anna&client_secret=pass%2Bword"))

    let byBasic =
        tokenOf (post ("Basic " + Convert.ToBase64String "anna:pass+word"B) grant)

    let renewed = tokenOf (post "" (exchange + token))
    Expect.equal (List.map statusWith [ token; byBasic; renewed; "anonymous" ]) [ 200; 200; 200; 401 ] "the tokens"
    Expect.equal (fst (ask $"http://127.0.0.1:{broker.MetricsPort}/metrics" $"Bearer {token}" "")) 401 "other pages"

    for form, expected in
        [
            grant + "&client_id=anna&client_secret=wrong", (401, "invalid_client")
            grant, (401, "invalid_client")
            exchange + "%", (401, "invalid_client")
            "{}", (400, "unsupported_grant_type")
            String('x', 17_000), (400, "invalid_request")
        ] do
        let status, text = post "" form
        Expect.equal (status, string (JsonNode.Parse(text)["error"])) expected text

    create broker "t" "tansu.lake=iceberg"
    feed broker "t" [ "k", "tea" ]

    let values =
        python
            "pyiceberg"
            $"from pyiceberg.catalog.rest import RestCatalog
catalog = RestCatalog('c', uri='{catalogOf broker}', credential='anna:pass+word')
print(catalog.load_table('tansu.t').scan().to_arrow()['value'].to_pylist())"

    Expect.equal values "['tea']" "pyiceberg"
    setPassword scratch broker "another-word"
    Expect.equal (statusWith token, fst (post "" (exchange + token))) (401, 401) "after a new password"

let private nullPartition () =
    use scratch = new Scratch()
    use broker = new FlaggedBroker([ "--lake-url"; $"file://{scratch.Path}" ])

    let deltaRs (code: string) =
        python "deltalake" $"import deltalake; t = deltalake.DeltaTable('{scratch.Path}/t'); {code}"

    let feedBoth () =
        feed broker "t" [ "k", "tea"; "k", null ]

    create broker "t" "tansu.lake=delta tansu.lake.partition.by=day,value"
    feedBoth ()
    feedBoth ()
    deltaRs "t.optimize.compact(); t.create_checkpoint()" |> ignore
    feedBoth ()
    Expect.equal (deltaRs "c = t.to_pyarrow_table()['kafka_by_value']; print(len(c), c.null_count)") "6 3" "the rows"

let private tableBucket () =
    use mock =
        new S3Mock.S3Mock({ S3Mock.ordinary with buckets = [ "test"; "id--table-s3" ] })

    let empty = Iceberg.IcebergMetadata.Empty("s3://id--table-s3").Root.ToJsonString()

    let table =
        LoopbackHttp.Reply(200, [], Encoding.UTF8.GetBytes("{\"metadata\":" + empty + "}"))

    use catalog = new LoopbackHttp.LoopbackHttp(fun _ -> Task.FromResult table)

    let flags = [
        "--lake-url"
        "s3://test/lake"
        "--lake-catalog-url"
        $"http://127.0.0.1:{catalog.Port}"
    ]

    let properties =
        "LAKE_CATALOG_PROPERTIES", "rest.signing-region=us-east-1,rest.signing-name=s3tables"

    use broker = new FlaggedBroker(flags, properties :: Lakes.onS3 mock)
    create broker "t" "tansu.lake=iceberg"
    broker.Connect().Produce 1
    until "the first commit" (fun () -> List.contains "lake/t/table-location.txt" mock.Keys)

    let written =
        set [
            for request in mock.Requests do
                if request.method = "PUT" then
                    request.bucket, request.key.Split('/')[0]
        ]

    Expect.equal written (set [ "id--table-s3", "data"; "id--table-s3", "metadata"; "test", "lake" ]) "the uploads"
    tool broker "topic delete t"

    let erasure =
        JsonNode.Parse (CommandLine.Running.run broker.Process.Bootstrap [ "erase"; "--json" ]).Result.Output

    Expect.equal (string erasure.["remains"].[0].["place"]) "s3://id--table-s3" "the place of the rows"

let private withJavaCatalog (test: Scratch -> FlaggedBroker -> string -> unit) () =
    home () |> ignore
    use scratch = new Scratch()
    let port = Machine.freePort ()
    use _ = startCatalog scratch.Path port
    use broker = withUser scratch [ "--lake-catalog-url"; $"http://127.0.0.1:{port}" ]
    test scratch broker $"http://127.0.0.1:{port}"

/// Does a table's upkeep without any history, which a broker does not allow.
let private expire (scratch: Scratch) (broker: FlaggedBroker) (url: string) (topic: string) (isUpsert: bool) =
    // An upsert table rejects a topic with another id.
    let described =
        CommandLine.Running.succeedJson broker.Process.Bootstrap [ "topic"; "describe"; topic ]

    let idText = CommandLine.Running.text "topics.0.id" described.Result
    let topicId = Guid(Buffers.Text.Base64Url.DecodeFromChars(idText.AsSpan()), true)

    let catalog, none =
        Tansu.Lake.Catalogs.RestCatalogSettings(Uri url), Threading.CancellationToken.None

    let lake =
        LakeConnection.Open($"file://{scratch.Path}/tansu", [], catalog, Tansu.Adapters.Stores.StoreOptions.Default)

    let settings =
        TableSettings(topic, topicId, TableFormat.Iceberg, History = TimeSpan.Zero, IsUpsert = isUpsert)

    until "the upkeep" (fun () ->
        let opening =
            Writing.Table.OpenAsync(lake.Files, settings, TimeProvider.System, lake.Catalog, none)

        opening.Result.MaintainAsync(none).Result)

    lake.DisposeAsync().AsTask().Wait()

let private javaCatalog (scratch: Scratch) broker (url: string) =
    use http = new HttpClient(Timeout = patience)

    let metadataIn (space: string) =
        JsonNode.Parse(http.GetStringAsync($"{url}/v1/namespaces/{space}/tables/t").Result)["metadata"]

    let countOf (name: string) =
        ((metadataIn "tansu")[name]).AsArray().Count

    create broker "t" "tansu.lake=iceberg tansu.lake.mode=upsert"

    for value in [ "a"; "b"; "c" ] do
        feed broker "t" [ "k", value; null, "dead" ]

    expire scratch broker url "t" true
    Expect.equal (countOf "snapshots", countOf "partition-specs") (1, 1) "snapshots and specs"
    Expect.isNonEmpty (Directory.GetFiles $"{scratch.Path}/tansu_dead_letters/t/data") "the dead letters"

/// Records that do not compress, as the broker rewrites a small file instead of marking its deleted rows.
let private largeRecords (keys: int list) = [ for key in keys -> string key, $"{Guid.NewGuid()}{Guid.NewGuid()}" ]

/// Lets the broker and Trino write a table in turns. `register` makes the table known, and returns Trino's name for it.
let private takeTurns (trino: Trino) broker (topic: string) (configs: string) (register: string -> string) =
    let written = ResizeArray<string * string>()

    let write (keys: int list) =
        let records = largeRecords keys
        feed broker topic records
        written.AddRange records

    create broker topic configs
    write [ 1..20_000 ]
    write [ 1..10 ]
    let table = register topic

    let expectRows step =
        let current =
            if configs.Contains "upsert" then
                Seq.distinctBy fst (Seq.rev written)
            else
                written

        let found = trino.Run $"SELECT value FROM {table}"

        Expect.isTrue
            (List.sort found = List.sort [ for _, value in current -> value ])
            $"{table} {step}: {found.Length} rows"

    expectRows "as the broker wrote it"
    trino.Run $"ALTER TABLE {table} EXECUTE optimize" |> ignore

    Expect.exists
        (trino.Run $"SELECT DISTINCT \"$path\" FROM {table}")
        (fun path -> not (Path.GetFileName(path).StartsWith "tansu-"))
        "Trino's file"

    trino.Run $"DELETE FROM {table} WHERE value = '{snd written[98]}'" |> ignore
    written.RemoveAt 98
    write [ 5..15 ]
    expectRows "after Trino's commits"

let private trino (scratch: Scratch) broker (url: string) =
    // Trino writes Delta only in a bucket.
    use bucket = new S3Mock.S3Mock(S3Mock.ordinary)

    use deltaBroker =
        new FlaggedBroker([ "--lake-url"; "s3://test/lake" ], Lakes.onS3 bucket)

    let rest (uri: string) = [
        "connector.name=iceberg"
        "iceberg.catalog.type=rest"
        $"iceberg.rest-catalog.uri={uri}"
    ]

    let login = [
        "iceberg.rest-catalog.security=OAUTH2"
        "iceberg.rest-catalog.oauth2.credential=anna:pass+word"
    ]

    let delta = [
        "connector.name=delta_lake"
        "hive.metastore=file"
        $"hive.metastore.catalog.dir=file://{scratch.Path}/metastore"
        "delta.register-table-procedure.enabled=true"
        "delta.enable-non-concurrent-writes=true"
        "fs.native-s3.enabled=true"
        $"s3.endpoint={bucket.Endpoint 0}"
        "s3.region=us-east-1"
        "s3.path-style-access=true"
        "s3.aws-access-key=id"
        "s3.aws-secret-key=secret"
    ]

    use trino =
        new Trino(scratch.Path, [ "java", rest url; "broker", rest (catalogOf broker) @ login; "delta", delta ])

    trino.Run "CREATE SCHEMA delta.tansu" |> ignore

    let register (topic: string) =
        trino.Run $"CALL delta.system.register_table('tansu', '{topic}', 's3://test/lake/{topic}')"
        |> ignore

        $"delta.tansu.{topic}"

    let scenes = [
        for mode in [ "append"; "upsert" ] do
            fun () ->
                takeTurns trino broker mode $"tansu.lake=iceberg tansu.lake.mode={mode}" (fun topic ->
                    $"java.tansu.{topic}")

                let countIn (catalog: string) =
                    trino.Run $"SELECT count(value) FROM {catalog}.tansu.{mode}"

                let before = countIn "java"
                expire scratch broker url mode (mode = "upsert")
                Expect.equal (countIn "broker") before "after the upkeep, by the broker's catalog"

            let configs =
                $"tansu.lake=delta tansu.lake.mode={mode} tansu.lake.deletion.vectors=false"

            fun () -> takeTurns trino deltaBroker mode configs register

        fun () ->
            create deltaBroker "vectors" "tansu.lake=delta tansu.lake.mode=upsert tansu.lake.deletion.vectors=true"
            let records = largeRecords [ 1..20_000 ]
            let changes = [ for key in 1..100..20_000 -> string key, null ]
            feed deltaBroker "vectors" records
            feed deltaBroker "vectors" changes
            Expect.exists bucket.Keys _.Contains("deletion_vector") "a deletion vector"
            let found = trino.Run("SELECT value FROM " + register "vectors")

            let expected =
                records |> List.filter (fun (key, _) -> int key % 100 <> 1) |> List.map snd

            Expect.isTrue (List.sort found = List.sort expected) $"{found.Length} rows with deletion vectors"
    ]

    // A start of Trino is dear, so one run reports the failures of all tables.
    Task.WaitAll [|
        for scene in scenes -> Task.Factory.StartNew(Action scene, TaskCreationOptions.LongRunning)
    |]

let tests =
    testList "engines" [
        Tier.ci (testCase "a catalog's token lasts an hour at any broker, and no changed one counts" tokens)
        testCase "a password gives a token that opens only the catalog, until the password changes" endpoint
        testCase "a table goes on after delta-rs has compacted a null partition and made a checkpoint" nullPartition
        testCase "a broker uploads to the bucket that S3 Tables has chosen" tableBucket
        testCase
            "a catalog on Iceberg's Java library takes commits, dead letters and expiry"
            (withJavaCatalog javaCatalog)
        testCase "Trino reads, optimizes and deletes in both formats, and the broker goes on" (withJavaCatalog trino)
    ]
