/// `tansu schema`, and the mirror of a registry, against real brokers.
module Tansu.PropertyTests.CommandLine.SchemaJobs

open System
open System.IO
open System.Net
open System.Net.Http
open System.Net.Sockets
open System.Text
open Expecto
open Tansu.Tool.Schemas
open Tansu.PropertyTests
open Tansu.PropertyTests.EndToEnd.RealBroker
open Tansu.PropertyTests.CommandLine.Running

let private words (line: string) = List.ofArray (line.Split ' ')

/// Runs a command line and checks its exit code. Returns its output, or for a failure its errors.
let private expectIn environment exitCode (line: string) =
    let ran = (runIn environment (words line)).Result
    Expect.equal ran.ExitCode exitCode $"{line}: {ran.Error}"
    if exitCode = 0 then ran.Output else ran.Error

let private expect = expectIn []

/// A broker with a registry.
type private Registry(scheme: string, environment: (string * string) list) =
    let scratch = new Scratch()
    let client = new HttpClient()

    let broker =
        let flags =
            $"--listener-url {scheme}://127.0.0.1:0 --storage-engine memory:// --schema-registry-listener-url tcp://127.0.0.1:0"

        RealBroker.Begin(scratch.Path, words flags, environment)

    do Expect.isTrue (broker.Started.Wait patience) $"the broker starts; it said:\n{broker.Log}"
    let url = broker.Registry

    new() = new Registry("tcp", [])
    member _.Url = url
    member _.Bootstrap = broker.Bootstrap

    /// Writes a file, and returns its path. Single quotes stand for double ones.
    member _.File (name: string) (text: string) =
        let path = Path.Combine(scratch.Path, name)
        File.WriteAllText(path, text.Replace(''', '"'), UTF8Encoding true)
        path

    member _.Schema exitCode (line: string) =
        expectIn [ "SCHEMA_REGISTRY_URL", url ] exitCode $"schema {line}"

    /// Sends a request such as `GET /subjects`, and returns the answer. Single quotes stand for double ones.
    member _.Send (line: string) (body: string) =
        let parts = line.Split ' '
        use request = new HttpRequestMessage(HttpMethod parts[0], url + parts[1])
        request.Content <- new StringContent(body.Replace(''', '"'), Encoding.UTF8, "application/json")
        use response = client.Send request
        let answer = response.Content.ReadAsStringAsync().Result
        Expect.isTrue (parts[0] = "GET" || response.IsSuccessStatusCode) $"{line}: {answer}"
        answer

    interface IDisposable with
        member _.Dispose() =
            client.Dispose()
            (broker :> IDisposable).Dispose()
            (scratch :> IDisposable).Dispose()

let private order (fields: string) =
    "{'type':'object','properties':{'id':{'$ref':'id.json'}" + fields + "}}"

let private managing =
    testCase "schemas are registered, checked, listed, shown and deleted"
    <| fun () ->
        use registry = new Registry()
        let succeed, fail = registry.Schema 0, registry.Schema 1
        Expect.stringStarts (succeed "list") "No subjects" "at first"
        let id = registry.File "id.json" "{'type':'integer'}"
        Expect.equal (succeed $"check a/id {id}") "a/id: compatible, since it has no versions\n" "a new subject"
        Expect.equal (succeed $"register a/id {id}") "a/id: registered as version 1, id 1 (JSON)\n" "registered"
        Expect.equal (json (succeed $"register a/id {id} --json") |> text "result") "already registered" "again"

        let first = registry.File "first.json" (order "")
        Expect.stringContains (fail $"register orders {first}") "remote schemas are not fetched" "without its reference"
        succeed $"register orders {first} --reference id.json=a/id" |> ignore
        let second = registry.File "second.json" (order ",'note':{'type':'string'}")

        for command in [ "check"; "register" ] do
            Expect.stringContains (fail $"{command} orders {second} --reference id.json=a/id:1") "open content" command

        for text in [ "'int'"; "'long'" ] do
            succeed $"""register counts {registry.File "n" text}""" |> ignore

        Expect.equal
            (cells (succeed "list"))
            (List.map words [
                "SUBJECT VERSION ID TYPE"
                "a/id 1 1 JSON"
                "counts 2 4 AVRO"
                "orders 1 2 JSON"
            ])
            "the list"

        Expect.equal (json (succeed "list ord* --json") |> text "subjects.0.name") "orders" "a pattern"
        Expect.equal (succeed "show a/id") "{\n  \"type\": \"integer\"\n}\n" "the text alone"
        Expect.equal (succeed "show counts --version 1") "\"int\"\n" "a version"
        Expect.equal (json (succeed "show --id 2 --json") |> text "references.0.subject") "a/id" "by id"
        Expect.stringContains (fail "show ordres") "'orders'" "a hint"
        Expect.stringContains (fail "show counts --version 7") "only 1, 2" "the versions"
        Expect.stringContains (fail "delete a/id") "references" "a subject in use"
        Expect.stringContains (fail "delete ..") "is not a valid subject name" "a name that is a path"
        Expect.equal (succeed "delete counts --version 1") "counts: deleted, version 1\n" "a version"
        Expect.equal (succeed "show --id 3") "\"int\"\n" "its id stays"
        Expect.equal (succeed "delete counts --permanent") "counts: deleted permanently, versions 1, 2\n" "all"
        Expect.stringContains (fail "show --id 3") "no schema has the id 3" "its id is gone"
        Expect.stringContains (fail "delete counts") "does not exist" "again"

let private mirroring =
    testCase "a registry is copied with its ids, again and again, and no version is repointed"
    <| fun () ->
        use source = new Registry()
        use target = new Registry()
        let registries = $"--from-registry {source.Url} --to-registry {target.Url}"

        let register (registry: Registry) (subject: string) (text: string) (flags: string) =
            registry.Schema 0 $"""register {subject} {registry.File "schema" text}{flags}"""
            |> ignore

        let expectCopy (clusters: string) (copied: int) =
            if clusters <> "" then
                let plan = json (expect 0 $"mirror {clusters}{registries} --dry-run --json")
                Expect.equal (number "schemas.toCopy" plan) (int64 copied) "planned"

            let report = json (expect 0 $"mirror {clusters}{registries} --json")
            Expect.equal (number "schemas.copied" report) (int64 copied) "copied"

            for path in
                [
                    "/schemas?subjectPrefix=:*:"
                    "/schemas?subjectPrefix=:*:&deleted=true"
                    "/config"
                    "/config/orders"
                    "/mode/orders"
                    "/mode/z-id"
                ] do
                Expect.equal (target.Send $"GET {path}" "") (source.Send $"GET {path}" "") path

        source.Send "PUT /config" "{'compatibility':'NONE'}" |> ignore
        source.Send "PUT /mode/kept?force=true" "{'mode':'IMPORT'}" |> ignore

        source.Send
            "POST /subjects/kept/versions"
            @"{'schema':'\'int\'','id':70,'version':5,'guid':'00000000-0000-0000-0000-000000000007','metadata':{'properties':{'a':'b'}}}"
        |> ignore

        source.Send "POST /subjects/kept/versions" @"{'schema':'\'long\'','id':60,'version':6}"
        |> ignore

        register source "z-id" "{'type':'string'}" ""
        register source "z-id" "{'type':'integer'}" ""
        register source "orders" (order "") " --reference id.json=z-id"
        register source ":.test:orders" "'string'" ""
        source.Schema 0 "delete z-id --version 1" |> ignore
        source.Send "PUT /config/orders" "{'compatibility':'FORWARD'}" |> ignore
        source.Send "PUT /mode/orders" "{'mode':'READONLY'}" |> ignore
        expectCopy "" 6
        expectCopy "" 0

        // A killed run leaves a subject in IMPORT mode.
        target.Send "PUT /mode/z-id?force=true" "{'mode':'IMPORT'}" |> ignore
        source.Send "DELETE /mode/orders" "" |> ignore
        source.Schema 0 "delete orders z-id" |> ignore
        register source "later" "'bytes'" ""
        expectCopy $"{source.Bootstrap} {target.Bootstrap} " 1

        register target "own" "'float'" ""
        register source "own" "'double'" ""
        Expect.stringContains (expect 1 $"mirror {registries}") "subject own, version 1" "another schema"
        source.Schema 0 "delete own --permanent" |> ignore
        register source "other" "'null'" ""
        register target "taken" "'boolean'" ""
        Expect.stringContains (expect 1 $"mirror {registries}") "subject other, version 1" "a taken id"
        Expect.equal (target.Schema 0 "show own") "\"float\"\n" "the target's schema stays"
        Expect.isFalse ((target.Send "GET /mode/other" "").Contains "IMPORT") "the mode after a failure"

let private contexts =
    (Tier.all
     << testCase "subjects of one name in several contexts are registered and mirrored, each with its own references")
    <| fun () ->
        use source = new Registry()
        use target = new Registry()

        let id, first =
            source.File "id.json" "{'type':'integer'}", source.File "first.json" (order "")

        for context in [ ":.test:"; "" ] do
            Expect.stringContains (source.Schema 1 $"show {context}z-id") "does not exist" "only in another context"
            Expect.stringContains (source.Schema 0 $"register {context}z-id {id}") "registered as version 1" context

            source.Schema 0 $"register {context}orders {first} --reference id.json=z-id"
            |> ignore

            expect 0 $"mirror --from-registry {source.Url} --to-registry {target.Url}"
            |> ignore

            let all = "GET /schemas?subjectPrefix=:*:"
            Expect.equal (target.Send all "") (source.Send all "") "the copy"

let private logins =
    testCase "a secured registry takes a user's password, which is never printed"
    <| fun () ->
        use registry =
            new Registry("sasl+tcp", [ "ADMIN_USER", "root"; "ADMIN_PASSWORD", "hidden-1" ])

        let line = $"schema list --registry {registry.Url}"
        let user password = [ "SCHEMA_REGISTRY_USER", "root"; "SCHEMA_REGISTRY_PASSWORD", password ]
        Expect.stringStarts (expectIn (user "hidden-1") 0 line) "No subjects" "the right password"

        for said in
            [
                expect 1 line
                expectIn (user "hidden-2") 1 line
                expect 1 (line.Replace("//", "//root:hidden-1@"))
            ] do
            Expect.stringContains said "SCHEMA_REGISTRY_PASSWORD" "what to do"
            Expect.isFalse (said.Contains "hidden") said

/// Runs `tansu schema show` against a server that gives these answers, and then none. Returns the errors.
let private answeredBy (flags: string) (answers: (string * string) list) =
    use server = new TcpListener(IPAddress.Loopback, 0)
    server.Start()

    let running =
        runIn [] (words $"schema show --id 1 --registry http://{server.LocalEndpoint}{flags}")

    for head, body in answers do
        use connection = server.AcceptTcpClientAsync().WaitAsync(patience).Result
        use reader = new StreamReader(connection.GetStream())

        while not (String.IsNullOrEmpty(reader.ReadLine())) do
            ()

        let answer =
            $"HTTP/1.1 {head}\r\nConnection: close\r\nContent-Length: {body.Length}\r\n\r\n{body}"

        connection.Client.Send(Encoding.ASCII.GetBytes answer) |> ignore

    Expect.equal running.Result.ExitCode 1 "the exit code"
    running.Result.Error

let private mishaps =
    testCase "a server that is no registry, or is not there, is named"
    <| fun () ->
        for answer in
            [
                "404 No", "<html>"
                "200 OK", "[1]"
                "200 OK", "{\"schema\":1}"
                "307 Moved\r\nLocation: /b", ""
            ] do
            Expect.stringContains (answeredBy "" [ answer ]) "check the URL" (fst answer)

        let retried = answeredBy "" [ "503 Busy", ""; "404 No", "{\"error_code\":40403}" ]
        Expect.stringContains retried "no schema has the id 1" "a retry"
        Expect.stringContains (answeredBy " --timeout-ms 50" []) "did not respond within 50 ms" "silence"

        Expect.stringContains
            (expect 1 $"schema list --registry http://127.0.0.1:{Machine.freePort ()}")
            "cannot be reached"
            "closed"

        Expect.stringContains (expect 1 "schema list --registry localhost:8081") "must look like" "no scheme"

let private configuring =
    testCase "a subject's compatibility level and mode are shown, set and inherited again"
    <| fun () ->
        use registry = new Registry()

        let gives (flags: string) (level: string) (mode: string) =
            Expect.equal (registry.Schema 0 $"config s{flags}") $"s: compatibility {level}, mode {mode}\n" flags

        gives "" "BACKWARD" "READWRITE"
        registry.Send "PUT /config/s" "{'normalize':true}" |> ignore
        let register = "register s " + registry.File "s.avsc" "'int'"
        gives " --compatibility full-transitive --mode read_only" "FULL_TRANSITIVE" "READONLY"
        Expect.stringContains (registry.Schema 1 register) "read-only" "the mode counts"
        gives " --compatibility default --mode default" "BACKWARD" "READWRITE"
        Expect.stringContains (registry.Send "GET /config/s" "") "normalize" "other settings stay"
        registry.Schema 0 register |> ignore
        Expect.stringContains (registry.Schema 1 "config s --mode import") "--force" "the subject has a version"
        gives " --mode IMPORT --force" "BACKWARD" "IMPORT"
        Expect.stringContains (registry.Schema 2 "config s --compatibility both") "full_transitive" "the levels"

let private usage =
    testCase "wrong usage is refused, and a file tells its format"
    <| fun () ->
        for line, reason in
            [
                "schema register orders", "a subject and a file"
                "schema check s f --type xml", "avro, json or protobuf"
                "schema register s f --reference x", "name=subject"
                "schema show s --id 1", "a subject and --id are mutually exclusive"
                "schema delete", "no subject"
                "schema list -b h:1", "unrecognized"
                "mirror a b --from-registry http://127.0.0.1:1", "must be used together"
                "mirror --from-registry a --to-registry b --follow", "two addresses"
            ] do
            Expect.stringContains (expect 2 line) reason line

        for path, text, format in
            [
                "a.avsc", "{\"type\":\"string\"}", "AVRO"
                "a.json", "{\"type\":\"string\"}", "JSON"
                "a.json", "{\"type\":\"record\"}", "AVRO"
                "a", " {", "JSON"
                "a", "// exported\n{}", "JSON"
                "a.json", "# exported", "JSON"
                "a", "message M {}", "PROTOBUF"
            ] do
            Expect.equal (SchemaCommands.FormatOf(path, text)) format text

let tests =
    testList "schemas" [
        managing
        configuring
        Tier.all mirroring
        contexts
        Tier.all logins
        mishaps
        usage
    ]
