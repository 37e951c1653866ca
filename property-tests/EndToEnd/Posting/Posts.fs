/// Webhooks and the REST Proxy's produce routes on one broker: records, rejections, logins and quotas.
module Tansu.PropertyTests.EndToEnd.Posts

open System
open System.IO
open System.Text
open Confluent.Kafka
open Expecto
open Tansu.PropertyTests
open Tansu.PropertyTests.EndToEnd.FlagRig
open Tansu.PropertyTests.EndToEnd.PostRig
open Tansu.PropertyTests.EndToEnd.RealBroker

let private onBroker name (test: RealBroker -> unit) =
    testCase name (fun () ->
        use broker = new FlaggedBroker(withHttp @ [ "--default-partitions"; "7" ])
        test broker.Process)

let private tool (broker: RealBroker) =
    ConsoleRig.tool [ "BOOTSTRAP_SERVER", broker.Bootstrap ]

let private keysAndValues broker topic (places: (int * int64) list) =
    let records = recordsOf broker topic
    Expect.equal records.Count places.Length "the number of records"

    [
        for place in places -> textOf records[place].Key, textOf records[place].Value
    ]

let private webhooks =
    onBroker "a webhook's body is the value, and its headers without credentials are the record's"
    <| fun broker ->
        let body = Array.init 300_000 (fun at -> byte (at % 251))

        let headers = [
            "X-Hub-Signature-256", "sha256=abc"
            "X-Delivery", "größe 1"
            "Content-Type", "application/json"
            "Origin", "events.example.test"
            basic "anna:secret"
            "Cookie", "session=secret"
            "Connection", "X-Hop"
            "X-Hop", "1"
            "Transfer-Encoding", "chunked"
        ]

        let path = "/topics/hooks/webhook"
        let first = stored (postBytes broker $"{path}?key-header=x-DELIVERY" headers body)
        let second = stored (post broker (path + "?keyword=1&key_id=2&key=a%2Fb") [] "")
        let records = recordsOf broker "hooks"
        let record = records[first.Head]
        Expect.isTrue (record.Value = body) "the value"
        Expect.equal (textOf record.Key) (Some "größe 1") "the key"
        Expect.isLessThan (DateTime.UtcNow - record.Timestamp.UtcDateTime).TotalMinutes 5.0 "the timestamp"

        Expect.equal
            (set [
                for header in record.Headers -> header.Key, Encoding.UTF8.GetString(header.GetValueBytes())
            ])
            (set [ for name, value in headers[..3] -> name.ToLowerInvariant(), value ])
            "the headers"

        let empty = records[second.Head]
        Expect.equal (textOf empty.Key, textOf empty.Value) (Some "a/b", Some "") "an empty body is no tombstone"

let private formats =
    onBroker "the JSON and binary formats store what the REST Proxy stores"
    <| fun broker ->
        let json =
            """{ "value_schema_id": null, "records": [
                {"key": {"id": 1}, "value": {"a b": [1.50, 12345678901234567890123], "q": "x \" \\", "z": null}},
                {"value": "text", "key": "m\u00fcller\ud83d\ude00\/\u000a\\u0041", "partition": null},
                {"key": "müller😀/\n\\u0041", "value": null},
                {"value": 7, "partition": 3} ] }"""

        let places = stored (post broker "/topics/json" [ asJson ] ("\uFEFF" + json))
        Expect.equal (fst places[1], fst places[3]) (fst places[2], 3) "the partitions"

        Expect.equal
            (keysAndValues broker "json" places)
            [
                Some """{"id":1}""", Some """{"a b":[1.50,12345678901234567890123],"q":"x \" \\","z":null}"""
                Some "\"müller😀/\\n\\\\u0041\"", Some "\"text\""
                Some "\"müller😀/\\n\\\\u0041\"", None
                None, Some "7"
            ]
            "JSON"

        let binary =
            """{"records":[{"key":"YQ==","value":"Pz8\/"},{"value":""},{"key":"","value":null}]}"""

        let places = stored (post broker "/topics/binary/partitions/5" [ asBinary ] binary)
        Expect.equal places [ 5, 0L; 5, 1L; 5, 2L ] "the places"

        Expect.equal
            (keysAndValues broker "binary" places)
            [ Some "a", Some "???"; None, Some ""; Some "", None ]
            "binary"

let private partitions =
    onBroker "a key gets the partition that librdkafka's murmur2 gives it"
    <| fun broker ->
        let config =
            ProducerConfig(BootstrapServers = broker.Bootstrap, Partitioner = Partitioner.Murmur2, LingerMs = 0.0)

        use producer = ProducerBuilder<string, string>(config).Build()

        for key in List.map string [ 1..7..200 ] do
            let posted = stored (post broker $"/topics/keys/webhook?key={key}" [] "")
            let sent = producer.ProduceAsync("keys", Message(Key = key, Value = "")).Result
            Expect.equal (fst posted.Head) sent.Partition.Value key

let private rejections =
    onBroker "a rejected post says why, and stores nothing"
    <| fun broker ->
        tool broker "topic create t --partitions 2 --config max.message.bytes=200000"
        let records (text: string) = $$"""{"records":[{{text}}]}"""
        let one = records """{"value":1}"""

        let cases = [
            "/consumers/group", [ asJson ], one, (404, 404, "Use a Kafka client")
            "/metrics", [], "", (404, 404, "only produces")
            "/topics/a%20b/webhook", [], "", (404, 40401, "a%20b")
            "/topics/t/partitions/2", [ asJson ], one, (404, 40402, "does not exist")
            "/topics/t/partitions/x", [ asJson ], one, (404, 40402, "must be a number")
            "/topics/t/webhook", [ "Origin", "https://shop.test" ], "", (403, 40301, "Web pages")
            "/topics/t/webhook", [ "Origin", "null" ], "", (403, 40301, "Web pages")
            "/topics/t/webhook", [ "X-Forwarded-For", "192.0.2.1" ], "", (403, 40301, "--http-allow-anonymous")
            "/topics/t/webhook?key=a&key-header=b", [], "", (422, 42206, "key once")
            "/topics/t/webhook?key_header=b", [], "", (422, 42206, "key once")
            "/topics/t/webhook?key-header=b", [], "", (422, 42206, "no header b")
            "/topics/t/webhook?key-header=cookie", [ "Cookie", "a=b" ], "", (422, 42206, "no header cookie")
            "/topics/t/webhook", [], String('x', 5_000_000), (413, 413, "max.message.bytes")
            "/topics/t/webhook", [], String('x', 199_999), (413, 413, "max.message.bytes")
            "/topics/__consumer_offsets/webhook", [], "", (422, 42206, "INVALID_TOPIC_EXCEPTION")
            "/topics/t", [ "Content-Type", "application/json" ], one, (415, 415, "/topics/NAME/webhook")
            "/topics/t", [ asJson ], "", (400, 400, "not valid JSON")
            "/topics/t", [ asJson ], one[..20], (400, 400, "not valid JSON")
            "/topics/t", [ asJson ], one + one, (400, 400, "not valid JSON")
            "/topics/t", [ asJson ], "[1]", (422, 42206, "no records")
            "/topics/t", [ asJson ], records "", (422, 42206, "no records")
            "/topics/t", [ asJson ], """{"value_schema_id":1}""", (422, 42206, "value_schema_id")
            "/topics/t", [ asJson ], records """{"value":1},{"key":1}""", (422, 42206, "Record 1 is invalid")
            "/topics/t", [ asJson ], records """{"Value":1}""", (422, 42206, "\"Value\"")
            "/topics/t", [ asJson ], records "1", (422, 42206, "must be an object")
            "/topics/t/partitions/0", [ asJson ], records """{"value":1,"partition":1}""", (422, 42206, "the URL")
            "/topics/t", [ asBinary ], one, (422, 42206, "Base64")
            "/topics/t", [ asBinary ], records """{"value":"hello!"}""", (422, 42206, "Base64")
            "/topics/t",
            [ asJson ],
            records (String.Join(',', Seq.replicate 10_001 """{"value":1}""")),
            (413, 413, "10000")
        ]

        for path, headers, body, expected in cases do
            expectError expected (post broker path headers body)

        let latin = Encoding.Latin1.GetBytes(records """{"value":"ü"}""")
        expectError (400, 400, "UTF-8") (postBytes broker "/topics/t" [ asJson ] latin)
        expectError (405, 405, "POST") (sendAsync "GET" $"{listenerOf broker}/topics/t" [] [||]).Result
        Expect.isEmpty (recordsOf broker "t") "the records"
        Expect.isFalse (broker.Log.Contains " ERR ") broker.Log

let private partial =
    onBroker "a post whose records are partly invalid fails, and lists those that are stored"
    <| fun broker ->
        tool broker "topic create c --partitions 2 --config cleanup.policy=compact"

        let body =
            """{"records":[{"key":1,"value":1,"partition":0},{"key":2,"value":2,"partition":1},
                {"value":3,"partition":1}]}"""

        let posted = post broker "/topics/c" [ asJson ] body
        expectError (422, 42206, "Record 2 is invalid: A compacted topic accepts only records with a key") posted
        Expect.equal posted.Places [ Some(0, 0L); None; None ] "the places"
        Expect.equal (keysAndValues broker "c" [ 0, 0L ]) [ Some "1", Some "1" ] "the records"

let private mutated =
    onBroker "no mutated body fails the broker"
    <| fun broker ->
        let random = Random(int Check.seed)

        let valid =
            """{"records":[{"key":"\u0059Q==", "value":"YQ==","partition":0}, {"value":{"a": ["\\", "\ud800"]}}]}"""B

        for _ in 1..500 do
            let body = Array.copy valid
            body[random.Next body.Length] <- valid[random.Next body.Length]
            let format = List.randomChoiceWith random [ asJson; asBinary ]
            let posted = postBytes broker "/topics/fuzz" [ format ] body
            Expect.isLessThan posted.status 500 $"{Encoding.UTF8.GetString body}: {posted.text}"

let private logins =
    testCase "a user who may write one topic can post only there, and within a quota"
    <| fun () ->
        use scratch = new Scratch()
        File.WriteAllText($"{scratch.Path}/password", "s3cret-word")

        use flagged =
            new FlaggedBroker(withHttp @ [ "--listener-url"; "sasl+tcp://127.0.0.1:0" ], ConsoleRig.firstUser)

        let broker = flagged.Process

        let root = [
            "BOOTSTRAP_SERVER", $"sasl+tcp://{broker.Bootstrap}"
            "BOOTSTRAP_USER", "root"
            "BOOTSTRAP_PASSWORD", "sécret"
        ]

        let asRoot = ConsoleRig.tool root
        asRoot $"user create hook --password-file {scratch.Path}/password"
        asRoot "acl create hook --operation write --topic hooks"
        let login = [ basic "hook:s3cret-word"; "X-Forwarded-For", "192.0.2.1" ]
        let send = post broker "/topics/hooks/webhook"
        expectError (404, 40401, "tansu topic create hooks") (send login "")
        asRoot "topic create hooks"
        stored (send login "") |> ignore
        expectError (401, 40101, "HTTP Basic") (send [] "")
        expectError (401, 40101, "HTTP Basic") (send [ basic "hook:s3cret-typo" ] "")
        expectError (403, 40301, "tansu acl create") (post broker "/topics/other/webhook" login "")

        let top = (run scratch.Path root [ "top"; "--json" ]).Result.output
        Expect.isTrue (top.Contains "\"http\"" && top.Contains "User:hook") top

        asRoot "quota set --user hook producer_byte_rate=1000"
        stored (send login (String('x', 500_000))) |> ignore
        let throttled = send login ""
        expectError (429, 429, "quota") throttled
        Expect.isGreaterThan throttled.retryAfter (Some(TimeSpan.FromSeconds 60.0)) "Retry-After"

        asRoot "user delete hook"
        expectError (401, 40101, "HTTP Basic") (send login "")
        Expect.isFalse (broker.Log.Contains "s3cret") broker.Log

let private validation =
    testCase "schema validation applies to posts"
    <| fun () ->
        use scratch = new Scratch()
        File.WriteAllText($"{scratch.Path}/order.json", """{"type":"object","required":["id"]}""")

        use flagged =
            new FlaggedBroker(withHttp @ [ "--schema-registry-listener-url"; "tcp://127.0.0.1:0" ])

        let broker = flagged.Process

        ConsoleRig.tool
            [ "SCHEMA_REGISTRY_URL", broker.Registry ]
            $"schema register orders-value {scratch.Path}/order.json"

        tool broker "topic create orders --config confluent.value.schema.validation=true"
        expectError (422, 42206, "Record 0 is invalid") (post broker "/topics/orders/webhook" [] "{}")
        let framed = Array.append [| 0uy; 0uy; 0uy; 0uy; 1uy |] """{"id":1}"""B
        stored (postBytes broker "/topics/orders/webhook" [] framed) |> ignore

let private realClient =
    onBroker "Confluent's client for Node produces, and reports errors"
    <| fun broker ->
        Machine.need "kafkajs"
        let script = $"{Machine.repository}/property-tests/clients/rest-proxy.js"
        let output = (shell "node" [ script; listenerOf broker; "node" ] "").Result
        Expect.equal (output.Trim()) "2:0 2:1 4:0 40402" "the offsets and the error"

        Expect.equal
            (keysAndValues broker "node" [ 2, 0L; 2, 1L; 4, 0L ])
            [ None, Some "a"; None, Some "b"; Some "k", Some "c" ]
            "the records"

let private guide =
    testCase "the guide's commands store its records"
    <| fun () ->
        Machine.need "curl"
        use scratch = new Scratch()
        let page = $"{Machine.repository}/docs/guides/webhooks-and-files.md"

        let lines = [
            for recipe in RecipeRig.recipesIn [ page ] do
                if recipe.heading <> "Files" then
                    yield! recipe.lines
        ]

        let flags = lines.Head.Replace("8082", "0").Split(' ')[1..2]
        use flagged = new FlaggedBroker(List.ofArray flags)
        let broker = flagged.Process

        let script =
            (String.concat "\n" lines.Tail).Replace("http://localhost:8082", listenerOf broker)

        let command = [ "bash"; "-ec"; script.Replace("./tansu", "\"$@\""); "bash" ]
        let variables = [ "BOOTSTRAP_SERVER", broker.Bootstrap; "no_proxy", "127.0.0.1" ]
        let ended = (runBy command scratch.Path variables tansu).Result
        Expect.equal ended.exitCode 0 ended.error
        Expect.stringContains ended.output "sha256=5d41" "the webhook's signature"

        Expect.equal
            (keysAndValues broker "hooks" [ 0, 0L ])
            [ Some "17", Some """{"action":"opened"}""" ]
            "the webhook"

        Expect.equal
            (keysAndValues broker "orders" [ 0, 0L; 0, 1L ])
            [ Some "\"anna\"", Some """{"cents":250}"""; None, Some """{"cents":90}""" ]
            "the batch"

let tests =
    testList "posts" [
        webhooks
        formats
        partitions
        rejections
        partial
        mutated
        logins
        validation
        realClient
        guide
    ]
