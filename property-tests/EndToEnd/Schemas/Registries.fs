/// The registries of real brokers: on shared stores, with Confluent's serializers, secured, and mirrored.
module Tansu.PropertyTests.EndToEnd.Registries

open System
open System.Net.Http
open System.Text.Json
open System.Text.Json.Nodes
open System.Threading.Tasks
open Expecto
open Tansu.PropertyTests
open Tansu.PropertyTests.CommandLine
open Tansu.PropertyTests.EndToEnd.ConsoleSchemas
open Tansu.PropertyTests.EndToEnd.FlagRig
open Tansu.PropertyTests.EndToEnd.MirrorScene
open Tansu.PropertyTests.EndToEnd.RealBroker
open Tansu.PropertyTests.Host.TokenIssuer
open Tansu.PropertyTests.Stores
open Tansu.PropertyTests.Waiting

/// Sends a request such as `GET /subjects`, with a schema as its body unless that is empty.
let private send (broker: FlaggedBroker) (headers: (string * string) list) (line: string) (schema: string) =
    task {
        let parts = line.Split ' '

        use request =
            new HttpRequestMessage(HttpMethod parts[0], registryOf broker + parts[1])

        if schema <> "" then
            request.Content <- new StringContent("{\"schema\":" + JsonSerializer.Serialize schema + "}")

        for name, value in headers do
            request.Headers.TryAddWithoutValidation(name, value) |> ignore

        use! response = ConsoleRig.http.SendAsync request
        let! text = response.Content.ReadAsStringAsync()
        return int response.StatusCode, text
    }

let private get (broker: FlaggedBroker) (path: string) =
    (send broker [] $"GET {path}" "").Result

let private fixedOf (size: int) =
    """{"type":"fixed","name":"F","size":""" + string size + "}"

/// Lets all brokers register the same schema at once, and then schemas that are incompatible with each other.
let private race (brokers: FlaggedBroker list) =
    let atOnce (work: int -> FlaggedBroker -> Task<int * string>) =
        Task.WhenAll(List.mapi work brokers).Result

    for round in 1..3 do
        let same =
            atOnce (fun index broker -> send broker [] $"POST /subjects/same-{round}-{index}/versions" (fixedOf round))

        Expect.allEqual (Array.map fst same) 200 (snd same[0])
        let ids = [ for _, text in same -> string (JsonNode.Parse(text).["id"]) ]
        Expect.allEqual ids ids.Head "one id"

        let rivals =
            atOnce (fun index broker ->
                send broker [] $"POST /subjects/race-{round}/versions" (fixedOf (10 * round + index)))

        Expect.equal (Array.sort (Array.map fst rivals)) [| 200; 409; 409 |] "one winner"
        let winner = JsonNode.Parse(snd (Array.min rivals))
        let id, schema = string winner["id"], string winner["schema"]

        for broker in brokers do
            Expect.equal (get broker $"/schemas/ids/{id}/schema") (200, schema) "each broker finds the id at once"

let private onS3 =
    testCase "three brokers on S3 give the same ids, and Confluent's serializers write and read through all of them"
    <| fun () ->
        List.iter Machine.need [ "kafkajs"; "confluent" ]
        let flags = withRegistry @ [ "--group-initial-rebalance-delay-ms"; "0" ]
        use linked = new LinkedBrokers.LinkedBrokers([ "a"; "b"; "c" ], flags)
        let brokers = [ linked[0]; linked[1]; linked[2] ]
        race brokers
        let bootstrap = String.Join(',', brokers |> List.map _.Process.Bootstrap)
        let topics = [ "avro"; "json"; "protobuf" ]

        for topic in topics do
            let configs =
                "--config confluent.value.schema.validation=true --config tansu.schema.validation=data"

            tool $"topic create {topic} --partitions 1 {configs} -b {bootstrap}" |> ignore

        let script = $"{Machine.repository}/property-tests/clients/confluent/serializers.js"

        let output =
            (shell "node" (script :: bootstrap :: List.map registryOf brokers) "").Result

        let expected = [
            for topic in topics do
                for index in 0..2 -> $"{topic} tea-{index}"
        ]

        Expect.equal (output.Trim().Split '\n' |> List.ofArray |> List.sort) expected "the records"

        for topic in topics do
            Expect.equal (get linked[2] $"/subjects/{topic}-value/versions") (200, "[1]") topic

let private onPostgres =
    testCase "three brokers on PostgreSQL give the same ids, and a new broker finds all schemas when they are killed"
    <| fun () ->
        let server = PostgresServer.shared.Value

        let flags =
            withRegistry @ [ "--storage-engine"; server.Url(server.NewDatabase().Result) ]

        use one = new FlaggedBroker(flags)
        use two = new FlaggedBroker(flags)
        use three = new FlaggedBroker(flags)
        race [ one; two; three ]
        let all = get two "/schemas"
        Expect.equal (JsonNode.Parse(snd all).AsArray().Count) 12 "versions"

        for broker in [ one; two; three ] do
            broker.Process.Kill()

        use next = new FlaggedBroker(flags)
        Expect.equal (get next "/schemas") all "the same schemas"

let private secured =
    testCase "with tls:// the tool trusts a CA file, and sends a password or a token, whose user needs ACLs"
    <| fun () ->
        use scratch = new Scratch()
        let published, other = Issuer scratch.Path, Issuer scratch.Path
        published.Publish()

        let flags =
            "--listener-url sasl+tcp://127.0.0.1:0 --schema-registry-listener-url tls://127.0.0.1:0 "
            + $"--tls-self-signed {scratch.Path} --oauth-jwks-url {published.Url} --oauth-issuer * --oauth-audience *"

        use broker = new FlaggedBroker(words flags, ConsoleRig.firstUser)
        IO.File.WriteAllText($"{scratch.Path}/a.avsc", "\"int\"")
        let trusting = [ "SCHEMA_REGISTRY_CA", $"{scratch.Path}/ca.crt" ]

        let byPassword password =
            trusting
            @ [ "SCHEMA_REGISTRY_USER", "root"; "SCHEMA_REGISTRY_PASSWORD", password ]

        let byToken (issuer: Issuer) =
            trusting @ [ "SCHEMA_REGISTRY_TOKEN", issuer.Sign(claims 600 "") ]

        let expect environment (subject: string) (text: string) =
            let line =
                $"schema register {subject} {scratch.Path}/a.avsc --registry {registryOf broker}"

            let ran = (Running.runIn environment (words line)).Result
            Expect.stringContains (ran.Output + ran.Error) text subject

        expect (byPassword "sécret") "first" "registered as version 1"
        expect (byPassword "wrong") "second" "SCHEMA_REGISTRY_PASSWORD"
        expect (List.tail (byPassword "sécret")) "second" "SCHEMA_REGISTRY_CA"
        expect trusting "second" "Unauthorized"
        expect (byToken other) "second" "Unauthorized"
        expect (byToken published) "orders-value" "User:anna needs an ACL"

        ConsoleRig.tool
            [
                "BOOTSTRAP_SERVER", $"sasl+tcp://{broker.Process.Bootstrap}"
                "BOOTSTRAP_USER", "root"
                "BOOTSTRAP_PASSWORD", "sécret"
            ]
            "acl create anna --producer --topic orders"

        expect (byToken published) "orders-value" "registered as version 1"

        soon "the change is logged" (fun () ->
            broker.Process.Log.Contains "Audit: User:anna from 127.0.0.1: register schema orders-value")

let private browsers =
    testCase "pages of other sites are refused, also under a name that resolves to the broker"
    <| fun () ->
        use broker = new FlaggedBroker(withRegistry)

        for host, origin, status in
            [
                "localhost:8081", "", 200
                "localhost:8081", "http://localhost:8081", 200
                "10.0.0.1:8081", "http://10.0.0.1:8081", 200
                "host.docker.internal:8081", "", 200
                "proxy.example", "https://proxy.example", 200
                "localhost:8081", "http://other.example", 403
                "other.example:8081", "http://other.example:8081", 403
                "other.example.:8081", "http://other.example.:8081", 403
                "other.example:8081", "", 403
            ] do
            let headers = [ "Host", host; "Origin", origin ] |> List.filter (snd >> (<>) "")
            Expect.equal (fst (send broker headers "GET /subjects" "").Result) status $"{host} {origin}"

let private following =
    testCase "mirror --follow copies a new schema before the records that name it"
    <| fun () ->
        use source = new FlaggedBroker(withRegistry)
        use target = new FlaggedBroker(withRegistry)
        let from, into = source.Process.Bootstrap, target.Process.Bootstrap

        let cat (broker: FlaggedBroker) (command: string) (input: string) =
            let line =
                $"cat {command} -b {broker.Process.Bootstrap} --registry {registryOf broker}"

            (shell tansu.Head (tansu.Tail @ words line) input).Result

        let write (fields: string) (record: string) =
            register source "orders-value" fields
            cat source "produce orders --value-subject orders-value" record |> ignore

        let city = """{"name":"city","type":"string"}"""
        let records = [ """{"city":"Oslo"}"""; """{"city":"Bonn","count":2}""" ]
        write city records[0]

        use copying =
            new Copying(
                $"mirror {from} {into} --follow --from-registry {registryOf source} --to-registry {registryOf target}"
            )

        copying.Await "following the source"
        write (city + """,{"name":"count","type":"long","default":1}""") records[1]
        until "the second record is copied" (fun () -> (Clients.readAll into "orders" 0).Length = 2)
        Expect.equal (cat target "consume orders" "") (String.concat "\n" records + "\n") "decoded at the target"
        copying.Stop()
        copying.Succeed()

let tests =
    testList "schema registries" [ onS3; onPostgres; secured; browsers; following ]
