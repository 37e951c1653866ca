/// `tansu cat` with schemas, against a real broker and its registry.
module Tansu.PropertyTests.CommandLine.SchemaCats

open System
open System.IO
open System.Net.Http
open System.Text.Json.Nodes
open Expecto
open Tansu.PropertyTests
open Tansu.PropertyTests.EndToEnd
open Tansu.PropertyTests.EndToEnd.RealBroker
open Tansu.PropertyTests.CommandLine.Running

type private Scene(scratch: Scratch, broker: RealBroker) =
    let bootstrap = broker.Bootstrap
    let url = broker.Registry

    member _.Url = url

    /// Runs `tansu cat` with these words. Single quotes in the input stand for double ones.
    member _.Cat(words: string, input: string) =
        (Cats.cat bootstrap (input.Replace('\'', '"')) (List.ofArray (words.Split ' '))).Result

    /// Runs `tansu cat` with the registry, and returns the lines of its output, with single quotes.
    member this.Ok(words: string, ?input: string) =
        let ran = this.Cat($"{words} --registry {url}", defaultArg input "")
        Expect.equal ran.ExitCode 0 ran.Error
        List.ofArray (ran.Output.Replace('"', '\'').Split('\n', StringSplitOptions.RemoveEmptyEntries))

    /// Runs another command, and returns its notices.
    member _.Tool(words: string) =
        let ran = (run bootstrap (List.ofArray (words.Split ' '))).Result
        Expect.equal ran.ExitCode 0 ran.Error
        ran.Error

    member _.Register(subject: string, file: string, text: string, flags: string list) =
        let path = Path.Combine(scratch.Path, file)
        File.WriteAllText(path, text.Replace('\'', '"'))

        let ran =
            (run bootstrap ([ "schema"; "register"; subject; path; "--registry"; url ] @ flags)).Result

        Expect.equal ran.ExitCode 0 ran.Error

let private formats (scene: Scene) =
    let avro = "{'type':'record','name':'O','fields':[{'name':'id','type':'int'}]}"
    scene.Register("avro", "a.avsc", avro, [])
    scene.Register("json", "j.json", "{'properties':{'id':{'type':'integer'}}}", [ "--type"; "json" ])
    scene.Register("id", "id.proto", "syntax = 'proto3'; enum Id { ZERO = 0; }", [])
    let proto = "syntax = 'proto3'; import 'id.proto'; message O { Id id = 1; }"
    scene.Register("proto", "o.proto", proto, [ "--reference"; "id.proto=id" ])

    for subject in [ "avro"; "json"; "proto" ] do
        let ran =
            scene.Cat($"produce t --value-subject {subject} --registry {scene.Url}", "{'id':7}\n\n{'id':'x'}\nno\n")

        Expect.equal ran.ExitCode 1 ran.Error
        Expect.isMatch ran.Error $"line 3: the value does not match the schema of subject {subject}: .*id" "the field"
        Expect.stringContains ran.Error "line 4: the value is not JSON" "no JSON"

    Expect.equal (scene.Ok "consume t") (List.replicate 3 "{'id':7}") "decoded"

    Expect.equal
        (scene.Cat("consume t", "").Output.Replace('\000', '0'))
        "0000\001\014\n0000\002{\"id\":7}\n0000\0040\008\007\n"
        "the bytes, without a flag"

let private keys (scene: Scene) =
    scene.Register("name", "n.avsc", "'string'", [])
    let subjects = "--key-subject name --value-subject avro"

    scene.Ok($"produce k {subjects} --key-separator = --null-value -", "'a'={'id':1}\n'b'=-\n")
    |> ignore

    let printed = scene.Ok "consume k --json"
    Expect.stringContains printed[0] "'key':'a','value':{'id':1}" "JSON"

    scene.Ok($"produce copy --json {subjects}", String.Join("\n", printed))
    |> ignore

    Expect.equal (scene.Ok @"consume copy --format %k=%v\n") [ "'a'={'id':1}"; "'b'=" ] "the copy, with its tombstone"

/// Each format stores one key by two versions, of which the second has a further field.
let private deletions (scene: Scene) =
    let avro fields =
        "{'type':'record','name':'K','fields':[{'name':'id','type':'string'}"
        + fields
        + "]}"

    let proto fields =
        "syntax = 'proto3'; message K { string id = 1;" + fields + " }"

    for file, flags, first, second, zone in
        [
            "k.avsc", [], avro "", avro ",{'name':'zone','type':'string','default':'eu'}", "eu"
            "k.proto", [], proto "", proto " string zone = 2;", ""
            "k.json", [ "--type"; "json" ], "{'type':'object'}", "{'type':'object','title':'K'}", null
        ] do
        let topic = file.Replace('.', '-')
        let produce = $"produce {topic} --key-subject {topic}-key -K = --null-value -"
        scene.Tool $"topic create {topic} -p 3 -c cleanup.policy=compact" |> ignore

        for schema, value in [ first, "old"; second, "new" ] do
            scene.Register($"{topic}-key", file, schema, flags)

            scene.Ok($"{produce} -p 1", "{'id':'a'}=" + value + "\n{'id':'b'}=kept\n")
            |> ignore

        let rejected = scene.Cat($"{produce} --registry {scene.Url}", "{'id':'a'}=-\n")
        Expect.equal rejected.ExitCode 1 "a tombstone by the latest version"
        Expect.stringContains rejected.Error "tansu cat delete" "the way out"
        let key = "{\t\"id\":\"a\"}"
        Expect.equal (scene.Ok $"get {topic} {key}") [ "new" ] topic

        let delete key =
            scene.Tool $"cat delete {topic} {key} --registry {scene.Url}"

        if not (isNull zone) then
            let other = "{\"zone\":\"us\",\"id\":\"b\"}"
            Expect.stringContains (delete $"{other} --if-exists") "has other fields" "a similar key is only reported"

        Expect.equal (delete key) "" "no remark"

        let last =
            scene.Cat($"consume {topic} --json", "").Output.Split('\n', StringSplitOptions.RemoveEmptyEntries)
            |> Array.map (fun line -> string (JsonNode.Parse(line).["key"]), string (JsonNode.Parse(line).["value"]))
            |> Map.ofArray

        Expect.equal (List.sort (List.ofSeq last.Values)) [ ""; ""; "kept"; "kept" ] $"{topic}: by stored bytes"

        if not (isNull zone) then
            Expect.equal (delete $"{{\"zone\":\"{zone}\",\"id\":\"b\"}}") "" "a key with its default"
            let older = scene.Cat($"get {topic} {{\"id\":\"b\"}} --registry {scene.Url}", "")
            Expect.stringContains older.Error "the key was deleted" "the newer encoding"
            Expect.isFalse (older.Error.Contains "has a value") "the older encoding"

    scene.Cat("produce k-avsc --json -p 0", "{'keyBase64':'AAAAAGMC','value':'v'}")
    |> ignore

    let unknown = scene.Cat($"get k-avsc x --registry {scene.Url}", "")
    Expect.stringContains unknown.Error "may hide a match (the registry has no schema 99)" "an undecodable key"
    Expect.equal (scene.Cat("get k-avsc AAAAAGMC --base64", "").Output) "v\n" "by its bytes"

let private mixed (scene: Scene) =
    use http = new HttpClient()

    let latest =
        JsonNode.Parse(http.GetStringAsync($"{scene.Url}/subjects/proto/versions/1").Result)

    let name = "01" + Guid(string latest["guid"]).ToString("N") + "00"

    let base64 (hex: string) =
        Convert.ToBase64String(Convert.FromHexString hex)

    let header =
        "'headers':[{'key':'__value_schema_id','valueBase64':'" + base64 name + "'}]"

    let bytes hex = "'valueBase64':'" + base64 hex + "'"

    let lines = [
        bytes "000000000102"
        bytes "0802" + "," + header
        "'value':{'id':3}," + header
        bytes "000000006361"
        bytes "000000000161ff"
        "'value':'plain'"
    ]

    let input = lines |> List.map (fun line -> "{" + line + "}\n")

    scene.Ok("produce m --json --value-subject avro", String.concat "" input[..4])
    |> ignore

    Expect.equal (scene.Cat("produce m --json", input[5]).ExitCode) 0 "without a schema"
    let ran = scene.Cat($"consume m --decode --registry {scene.Url}", "")
    let expected = "{'id':1} {'id':2} {'id':3} 0000ca 0000\001a\uFFFD plain "
    Expect.equal (ran.Output.Replace('\000', '0').Replace('"', '\'').Replace('\n', ' ')) expected "all records"

    Expect.isMatch
        ran.Error
        "offset 3: the value and others like it are printed undecoded.*the registry has no schema 99"
        "an unknown id"

    Expect.stringContains ran.Error "offset 4: the value and others like it are printed undecoded" "a damaged datum"
    Expect.equal (scene.Ok "consume m --from 1 --count 2") [ "{'id':2}"; "{'id':3}" ] "a part of a batch"

/// The default context has other schemas with the ids 1 and 2, and with the reference's subject.
let private contexts (scene: Scene) =
    let watts =
        "{'type':'fixed','name':'W','size':2,'logicalType':'decimal','precision':4,'scale':2}"

    let meter = "{'type':'record','name':'M','fields':[{'name':'watts','type':'W'}]}"
    scene.Register(":.plant:avro", "w.avsc", watts, [])
    scene.Register(":.plant:meters-value", "m.avsc", meter, [ "--reference"; "W=avro" ])

    for topic in [ "meters"; "gauges" ] do
        scene.Ok($"produce {topic} --value-subject meters-value", "{'watts':'4.50'}\n{'watts':0.53}\n")
        |> ignore

    let framed = "confluent.value.schema.validation=true"

    let choose =
        "config set --topic gauges tansu.value.schema.subject=:.plant:meters-value"

    Expect.equal (scene.Tool $"{choose} {framed}") "" "no warning"

    scene.Tool "config set --topic gauges confluent.value.schema.validation=false"
    |> ignore

    Expect.stringContains (scene.Tool choose) framed "the warning"
    let readable = [ "{'watts':'4.50'}"; "{'watts':'0.53'}" ]

    for topic in [ "meters"; "gauges" ] do
        Expect.equal (scene.Ok $"consume {topic} --readable") readable topic

    let printed = scene.Ok "consume meters"
    Expect.equal printed [ @"{'watts':'\u0001Â'}"; @"{'watts':'\u00005'}" ] "Avro's own JSON"

let private unframed (scene: Scene) =
    for subject, bytes in [ "proto", "\008\007"; "avro", "\014"; "json", "{\"id\":7}" ] do
        let topic = $"plain-{subject}"
        scene.Ok($"produce {topic} --value-subject {subject}", "{'id':6}\n") |> ignore

        scene.Tool $"config set --topic {topic} tansu.value.schema.subject={subject}"
        |> ignore

        scene.Ok($"produce {topic} --value-subject {subject}", "{'id':7}\n") |> ignore
        Expect.equal (scene.Cat($"consume {topic} --from 1", "").Output) $"{bytes}\n" "the bytes"
        Expect.equal (scene.Ok $"consume {topic}") [ "{'id':6}"; "{'id':7}" ] "with an id, and without"

    Expect.equal (scene.Cat("produce plain-json", "{'id': 8}\n").ExitCode) 0 "plain JSON"
    Expect.equal (scene.Ok "consume plain-json --from 2") [ "{'id': 8}" ] "JSON is not rewritten"

    let closed = $"--registry http://127.0.0.1:{Machine.freePort ()} --timeout-ms 1000"
    let ran = scene.Cat($"consume plain-json --from 2 {closed}", "")
    Expect.equal (ran.ExitCode, ran.Output) (0, "{\"id\": 8}\n") "without a registry"
    Expect.stringContains ran.Error "may be printed undecoded" "the note"

    let wider =
        "{'type':'record','name':'O','fields':[{'name':'id','type':'int'},{'name':'n','type':'int','default':0}]}"

    scene.Register("avro", "a.avsc", wider, [])
    Expect.equal (scene.Ok "consume plain-avro --from 1") [ "{'id':7}" ] "by an earlier version"

let private failures (scene: Scene) =
    let closed = $"http://127.0.0.1:{Machine.freePort ()}"
    use scratch = new Scratch()
    let latin1 = Path.Combine(scratch.Path, "latin1")
    File.WriteAllText(latin1, "{\"name\":\"für\"}", Text.Encoding.Latin1)

    for words, reason in
        [
            $"produce t --value-subject none --registry {scene.Url}", "has no subject none"
            $"produce t --value-subject json --whole-file {latin1} --registry {scene.Url}", "is not UTF-8"
            $"produce t --value-subject avro --registry {closed}", "cannot be reached"
            $"consume t --registry {closed}", "cannot be reached"
        ] do
        let ran = scene.Cat(words, "{'id':1}\n")
        Expect.equal (ran.ExitCode, ran.Output) (1, "") words
        Expect.stringContains ran.Error reason words

let tests =
    testCase "cat encodes and decodes all formats by a registry, and names what does not fit"
    <| fun () ->
        use scratch = new Scratch()

        use broker =
            RealBroker.Start(
                scratch.Path,
                [
                    "--listener-url"
                    "tcp://127.0.0.1:0"
                    "--schema-registry-listener-url"
                    "tcp://127.0.0.1:0"
                    "--storage-engine"
                    scratch.Store
                ]
            )

        let scene = Scene(scratch, broker)

        for step in [ formats; keys; mixed; contexts; failures; unframed; deletions ] do
            step scene
