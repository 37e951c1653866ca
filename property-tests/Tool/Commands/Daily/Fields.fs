/// `--where`, `--fields` and `--csv`, and a resend that skips all rejected records.
module Tansu.PropertyTests.CommandLine.Fields

open System
open System.Buffers
open System.IO
open System.Text
open System.Text.Json
open System.Text.Json.Nodes
open System.Text.RegularExpressions
open Expecto
open Tansu.Client
open Tansu.Codec.Records
open Tansu.CommandLine
open Tansu.Tool.Records
open Tansu.PropertyTests
open Tansu.PropertyTests.EndToEnd.RealBroker
open Tansu.PropertyTests.CommandLine.Resends
open Tansu.PropertyTests.CommandLine.Running

let private source = TopicPartition("t", 0)

let private recordOf (value: string) =
    let bytes (text: string) =
        Nullable(ReadOnlyMemory(Encoding.UTF8.GetBytes text))

    Record(5L, 0L, bytes """{"id":7}""", bytes value, RecordHeaders())

let private queryOf (where: string) =
    FieldQuery(FieldSyntax.conditions where, [||], false)

let private holds (value: string) (where: string) =
    let record = recordOf value
    (queryOf where).Accepts(source, &record)

let private csvOf (fields: string) (value: string) =
    let record, line = recordOf value, ArrayBufferWriter<byte>()
    FieldQuery([||], FieldSyntax.paths fields, true).Row.WriteCsv(line, source, &record)
    Encoding.UTF8.GetString line.WrittenSpan

let private expectAll (isMet: bool) (value: string) (conditions: string list) =
    for where in conditions do
        Expect.equal (holds value where) isMet where

let private order =
    """ {"note":"\"status\":\"OK\" }]\\", "inner":{"status":"OK"}, "status" : "FAILED", "item":{"count":10},
        "first name":"M\u00fcller", "a.b":1, "tags":["x","y"], "lines":[{"sku":"A"},{"sku":"B"}], "none":null,
        "paid":true, "title":"War and Peace", "url":"http://x/?a=b", "day":"2026-01-31", "empty":"", "key":"own"}"""

let private forms () =
    expectAll true order [
        "status=FAILED"
        " status == FAILED "
        "status: \"FAILED\""
        "\"status\":\"FAILED\","
        "status='FAILED'"
        "status!=OK"
        "status <> OK"
        ".status=FAILED"
        "$.item.count>2"
        "value.item[\"count\"] >= 10"
        "status=FAILED and item.count>2 && paid=true, key.id=7 offset<6"
        "first name: Müller"
        "\"a.b\"=1"
        "tags=y"
        "tags!=z"
        "tags[0]=x"
        "lines.sku=B"
        "lines[*].sku=A"
        "lines.1.sku=B"
        "none=null"
        "title=War and Peace"
        "url: http://x/?a=b"
        "day>2026-01-09"
        "empty="
        "value.key=own"
        "timestamp<1971-01-01"
    ]

    expectAll false order [
        "status=OK"
        "status=failed"
        "status!=FAILED"
        "status=FAILED and item.count>10"
        "count=10"
        "tags!=y"
        "lines[0].sku=B"
        "none=\"null\""
        "none<1"
        "missing!=1"
        "key=own"
    ]

    expectAll true """{"value":21.5,"timestamp":9}""" [ "value>20"; "value.value>20"; "timestamp=9" ]
    expectAll true "plain text" [ "value=plain text" ]

let private numbers () =
    let value =
        """{"id":9007199254740993,"max":"18446744073709551615","price":"4.50","tiny":0.10000000000000000001,
            "debt":-3,"huge":1e400,"zip":"01234"}"""

    expectAll true value [
        "id=9007199254740993"
        "id>9007199254740992"
        "max>18446744073709551614"
        "price=4.5"
        "price<10"
        "price<\"10\""
        "tiny>0.1"
        "debt<-2.5"
        "debt=-3e0"
        "huge<1e401"
        "zip=01234"
    ]

    expectAll false value [ "id=9007199254740992"; "price=\"4.5\""; "zip=1234"; "debt<abc" ]

let private times () =
    let recent = DateTime.UtcNow.AddMinutes(-5.0).ToString "O"

    let value =
        """{"at":"2026-01-31T23:30:00.000000001-05:00","local":"2026-01-31T12:00:00","day":"2026-01-31",
            "java":"2026-01-31T13:00+01:00[Europe/Paris]","sql":"2026-01-31 13:00:00,5 +0100","delta":"-10m",
            "file":"2026-01-31-b.csv","german":"31.01.2026","epoch":1769860800000,"recent":"RECENT"}"""
            .Replace("RECENT", recent)

    expectAll true value [
        "at>2026-02-01T04:30Z"
        "at=2026-02-01T04:30:00.000000001Z"
        "at>=2026-01"
        "at>=2026-01-31 and at<2026-02-01"
        "local=2026-01-31 13:00+01:00"
        "local=@1769860800"
        "day=2026-01-31"
        "day=\"2026-01-31\""
        "java=2026-01-31T12:00Z"
        "sql=@1769860800500"
        "recent>-10m and recent<-1m"
        "delta=-10m"
        "file>2026-01-31"
        "timestamp=\"1970-01-01T01:00:00+01:00\""
        "timestamp<1970-02"
        "timestamp<-1h"
    ]

    expectAll false value [
        "at<2026-02-01T00:00Z"
        "java<2026-01-31 12:30"
        "local=\"2026-01-31 12:00\""
        "local!=2026-01-31T12:00Z"
        "recent>-1m"
        "german>-10m"
        "epoch>-10m"
        "timestamp>-10m"
        "timestamp>10m"
        "timestamp<yesterday"
        "timestamp<1971-01-01T00:00:00 CET"
    ]

let private judged () =
    // Debian's Python comes with this client.
    Machine.need "old-librdkafka"
    let script = "property-tests/Tool/Commands/Daily/conditions.py"

    let verdicts =
        json (Machine.expectSuccess [ "/usr/bin/python3"; script; string Check.seed ])

    let records = [|
        for one in (at "records" verdicts).EnumerateArray() ->
            let value = ReadOnlyMemory(Encoding.UTF8.GetBytes(text "value" one))
            Record(0L, number "timestamp" one, Nullable(), Nullable value, RecordHeaders())
    |]

    for verdict in (at "queries" verdicts).EnumerateArray() do
        let query = queryOf (text "where" verdict)

        let selected = [
            for index in 0 .. records.Length - 1 do
                if query.Accepts(source, &records[index]) then
                    index
        ]

        let expected = [ for index in (at "selected" verdict).EnumerateArray() -> index.GetInt32() ]
        Expect.equal selected expected (text "where" verdict)

let private wrongUsage () =
    for flags, reason in
        [
            [ "--where"; "count" ], "In a shell, < and > need quotes"
            [ "--where"; "count>" ], "a value must follow >"
            [ "--where"; "count=>2" ], "one of = !="
            [ "--where"; "name=~x" ], "one of = !="
            [ "--where"; "=1" ], "name is missing"
            [ "--where"; "a=\"1" ], "closing quote"
            [ "--where"; "a=1 or a=2" ], "only by 'and'"
            [ "--where"; "a=" + String('x', 2000) ], "longer than"
            [ "--fields"; "a=1" ], "expected fields"
            [ "--fields"; String.Join(',', Seq.replicate 33 "a") ], "more than 32"
            [ "--fields"; "a"; "--json" ], "cannot be combined with --json"
            [ "--format"; "csv" ], "use --csv"
            [ "--format"; @"{key} %%v %x\n" ], "has no placeholder"
        ] do
        match parse ([ "cat"; "consume"; "t" ] @ flags) with
        | Refuse(text, 2) -> Expect.stringContains text reason $"{flags}"
        | _ -> failtest $"{flags} was accepted"

let private notes () =
    for where, expected in
        [
            "stauts=FAILED", [ "Did you mean status" ]
            "count>2", [ "Did you mean item.count?" ]
            "a.b=1", [ "Did you mean \"a.b\"?" ]
            "zzz=1", [ "They have note, inner" ]
            "status>5", [ "compares a number with values such as \"FAILED\"" ]
            "status=OK and item.count=10", [ "scanned records, which have values such as \"FAILED\"" ]
            "status=FAILED,NEW and tags=x|y and title=War*", List.replicate 3 "Lists and wildcards are not supported"
            "status!=FAILED,NEW", [ "excludes none" ]
            "status!=OK and url=http://x/?a=b and day>=2026-01", []
            "day<yesterday", [ "compares text with values such as \"2026-01-31\". Write a time as" ]
            "timestamp>1769860800000", [ "or @milliseconds" ]
            "item.count>-10m", [ "compares a time with values such as 10" ]
        ] do
        let query, record = queryOf where, recordOf order
        query.Accepts(source, &record) |> ignore
        Expect.hasLength (query.Notes()) expected.Length where
        Seq.iter2 (fun (note: FieldNote) text -> Expect.stringContains note.Text text where) (query.Notes()) expected

let private uncompared () =
    for value, where, expected in
        [
            order, "item=10", 1L
            order, "status>5", 1L
            order, "status.code=5", 1L
            order, "day=20484", 1L
            order, "item.count=2026-01-31", 1L
            order, "item!=10", 1L
            "no JSON", "status=OK", 1L
            "\000\000\007", "value=7", 1L
            order, "item=10 and status=OK", 0L
            order, "status=5", 0L
            order, "item=null", 0L
            order, "none>1", 0L
            order, "none.a=1", 0L
            order, "missing=1", 0L
            order, "tags=z", 0L
            "no JSON", "offset=5", 0L
        ] do
        let query, record = queryOf where, recordOf value
        query.Accepts(source, &record) |> ignore
        Expect.equal query.Uncompared expected where

let private formulas () =
    for cell, expected in
        [
            "\"=1+1\"", "\"'=1+1\""
            "\" @SUM(A1)\"", "\"' @SUM(A1)\""
            "\"+49 30\"", "\"'+49 30\""
            "\"-2+3\"", "\"'-2+3\""
            "\"\\u003d1\"", "\"'=1\""
            "\"\\tx\"", "\"'\tx\""
            "\"a;=1\"", "\"a;=1\""
            "-2.5", "-2.5"
            "\"a,\\\"b\\\"\\nc\"", "\"a,\"\"b\"\"\nc\""
            "null", ""
        ] do
        Expect.equal (csvOf "a,missing" ("{\"a\":" + cell + "}")) $"{expected},\n" cell

/// Compares the scanner with a parser, on texts whose punctuation and escapes fall on every place in a block.
let private scanning (seed: int) =
    let random = Random seed

    let text () =
        String(random.GetItems("\"\\\\{}[],: aü".ToCharArray(), random.Next 20))

    let rec node (depth: int) : JsonNode =
        match random.Next(if depth = 0 then 2 else 4) with
        | 0 -> JsonValue.Create(text ())
        | 1 -> JsonValue.Create(random.Next 1000)
        | 2 -> JsonArray(Array.init (random.Next 3) (fun _ -> node (depth - 1)))
        | _ -> members (depth - 1)

    and members (depth: int) =
        let made = JsonObject()

        for _ in 0 .. random.Next 4 do
            made[text ()] <- node depth

        made

    let root, name, wanted = members 3, text (), "x" + text ()
    let inner = members 2
    inner[name] <- JsonValue.Create wanted
    root["inner"] <- inner

    let encoder = Text.Encodings.Web.JavaScriptEncoder.UnsafeRelaxedJsonEscaping

    let json =
        root.ToJsonString(JsonSerializerOptions(WriteIndented = (seed % 2 = 0), Encoder = encoder))

    let path = $"inner.{JsonSerializer.Serialize name}"
    Expect.isTrue (holds json $"{path}={JsonSerializer.Serialize wanted}") json

    // Damaged JSON has fewer fields, and is no error.
    let damaged = json.Remove(random.Next json.Length, 1)
    Expect.isFalse (holds (damaged.Substring(0, random.Next damaged.Length)) $"{path}.absent=1") damaged

let private printing (user: User, _: RealBroker, _: Scratch) =
    user.Cat("produce t -K: -H source=web", [ "a:{'status':'FAILED','item':{'count':12}}"; "b:no JSON" ])
    |> ignore

    user.Cat("produce t -K:", [ "c:{'status':'=1\\u001b','item':{'count':3}}" ])
    |> ignore

    Expect.equal (user.Read "t --where item.count>2 --where header.source=web --format %k") "a" "both must hold"
    Expect.equal (user.Read "t --where status!=FAILED -n 1 --format %k") "c" "a count counts matches"

    Expect.equal
        (user.Read "t --fields key,status,item.count")
        "key  status    item.count\na    FAILED    12\nb    -         -\nc    =1\\u001b  3\n"
        "the table"

    Expect.equal
        (user.Read "t --fields offset,status,header.source --where item.count>=3 --csv")
        "offset,status,header.source\n0,FAILED,web\n2,\"'=1\u001b\",\n"
        "CSV"

    Expect.isMatch (user.Read "t -k b --csv") "^topic,partition,offset,timestamp,key,value\nt,0,1,.*Z,b,no JSON\n$" ""
    Expect.equal (user.Read "t --fields key --format csv -k none") "key\n" "an empty result has its heading"

let private warnings (user: User, _: RealBroker, _: Scratch) =
    Expect.stringContains (user.Cat "consume t --fields Status").Error "Did you mean status?" "a column"
    Expect.equal (user.Cat "consume t --where status=FAILED --where key!=b").Error "" "a match"
    Expect.stringContains (user.Cat "consume t --where status=FAILED").Error "1 record could not" "text has no fields"
    Expect.stringContains (user.Cat "consume t --where status=none").Error "such as \"FAILED\"" "no match"
    Expect.stringContains (user.Resend "t --to t --where status!=FAIL*").Error "wildcards" "a pattern"
    let stopped = user.Resend("t --to t --where timestamp>-1h --execute", _.Cancel())
    Expect.isMatch stopped.Error @"with --resume, .* --where 'timestamp>\d{4}-.*Z'" "a later run keeps the time"
    Expect.stringContains (user.Resend "t --to t --where header.sorce=web").Error "header.source?" "a resend"

/// Consumes with a registry in the environment. Its flag would imply `--decode`.
let private consumeBeside (registry: string) (broker: RealBroker) (flags: string) =
    let variables = [ "BOOTSTRAP_SERVER", broker.Bootstrap; "SCHEMA_REGISTRY_URL", registry ]

    match parseIn variables ("cat" :: "consume" :: List.ofArray (flags.Split ' ')) with
    | UseCluster(settings, asked) ->
        use output = new MemoryStream()
        use error = new StringWriter()
        let stop = Threading.CancellationToken.None

        let running =
            CatCommand.RunAsync(settings, asked, "1.2.3", Stream.Null, output, error, stop)

        Expect.equal running.Result 0 (string error)
        Encoding.UTF8.GetString(output.ToArray()), string error
    | other -> failtest $"{other}"

let private schemas (user: User, broker: RealBroker, scratch: Scratch) =
    let registry = $"--registry {broker.Registry}"

    let decimal = "{'type':'bytes','logicalType':'decimal','precision':9,'scale':2}"

    let avro =
        $"{{'type':'record','name':'O','fields':[{{'name':'id','type':'long'}},{{'name':'n','type':{decimal}}}]}}"

    for file, schema in
        [
            "a.avsc", avro.Replace('\'', '"')
            "p.proto", "syntax = 'proto3'; message O { int64 id = 1; double n = 2; }"
        ] do
        let path = Path.Combine(scratch.Path, file)
        File.WriteAllText(path, schema)
        user.Run $"schema register {file} {path} {registry}"

        let lines =
            [ "{'id':9007199254740993,'n':10.25}"; "{'id':0,'n':9.75}" ]
            |> List.map (fun json -> $"{json}|{json}")

        user.Cat($"produce {file} -K| --key-subject {file} --value-subject {file} {registry}", lines)
        |> ignore

        for where, expected in
            [
                "n>9.8", "9007199254740993,10.25\n"
                "key.id>9007199254740992", "9007199254740993,10.25\n"
                "id=9007199254740992", ""
                "id=0", "0,9.75\n"
            ] do
            Expect.equal (user.Read $"{file} --where {where} --fields id,n --csv {registry}") $"id,n\n{expected}" where

        let found, _ =
            consumeBeside broker.Registry broker $"{file} --search 9.75 --fields id --csv"

        Expect.equal found "id\n0\n" "a search"
        let resent = user.Resend $"{file} --to {file} --where n<10 --execute {registry}"
        Expect.stringContains resent.Output "1 of 1 record resent" file

let private schemaTimes (user: User, broker: RealBroker, scratch: Scratch) =
    let registry = $"--registry {broker.Registry}"

    let avro (logical: string) =
        $"{{'type':'record','name':'T','fields':[{{'name':'at','type':{{'type':'long','logicalType':'{logical}'}}}}]}}"

    let protobuf =
        "syntax = 'proto3'; import 'google/protobuf/timestamp.proto'; message T { google.protobuf.Timestamp at = 1; }"

    for file, schema, zone in
        [
            "millis.avsc", avro "timestamp-millis", "Z"
            "local.avsc", avro "local-timestamp-micros", ""
            "time.proto", protobuf, "Z"
            "time.json", "{'type':'object','properties':{'at':{'type':'string','format':'date-time'}}}", "+00:00"
        ] do
        let path = Path.Combine(scratch.Path, file)
        File.WriteAllText(path, schema.Replace('\'', '"'))
        user.Run $"schema register {file} {path} {registry}"

        let lines = [
            for second in [ "00"; "00.250" ] -> $"{{'at':'2025-01-31T12:00:{second}{zone}'}}"
        ]

        user.Cat($"produce {file} --value-subject {file} {registry}", lines) |> ignore

        for where, offsets in
            [
                "at>2025-01-31T13:00+01:00", "1"
                "at=2025-01-31T07:00-05:00", "0"
                "at<-1s", "01"
            ] do
            Expect.equal (user.Read $"{file} --where {where} --format %%o {registry}") offsets $"{file}: {where}"

let private numericKeys (user: User, broker: RealBroker, _: Scratch) =
    let keys = [ "AAAAAAAAACo="; "AAABi8/laAA=" ]
    user.Write("longs", [ for key in keys -> $"{{'partition':0,'keyBase64':'{key}','value':'v'}}" ])

    let output, error =
        consumeBeside $"http://127.0.0.1:{Machine.freePort ()}" broker "longs --fields key --csv"

    Expect.equal output $"key\nbase64:{keys[0]}\nbase64:{keys[1]}\n" "without a registry"
    Expect.stringContains error "cannot be reached" "the note"

let private skipping (user: User, _: RealBroker, _: Scratch) =
    user.Run "topic create dead -p 2"
    user.Run "topic create orders trial -p 3 -c cleanup.policy=compact -c max.message.bytes=4000"
    let isBad number = number % 10 = 3 || number = 150

    let record number =
        let fields =
            if number = 150 then
                $"'key':'k{number % 7}','value':'{String('x', 5000)}'"
            elif number = 3 then
                "'headers':[{'key':'__dlq.errors.topic','value':'orders'}],'value':null"
            elif isBad number then
                $"'value':'{number}'"
            else
                $"'key':'k{number % 7}','value':'{number}'"

        $"{{'partition':{number / 200},{fields}}}"

    user.Write("dead", List.init 300 record)
    let stopped = user.Resend "dead --to trial -p 1 --execute"
    Expect.stringContains stopped.Error "add --skip-rejected" "the advice"
    let ran = user.Resend "dead --to orders --skip-rejected --execute"
    Expect.equal ran.ExitCode 0 ran.Error
    Expect.stringContains ran.Output "269 of 300 records resent, 31 skipped" "the summary"
    let bad, good = List.partition isBad [ 0..299 ]

    let listed = [
        for line in Regex.Matches(ran.Error, @"skipping offset (\d+) of partition (\d)") ->
            int line.Groups[1].Value + 200 * int line.Groups[2].Value
    ]

    Expect.equal listed bad "each is listed once"
    let sent = (user.Read "orders").TrimEnd().Split '\n' |> Seq.map int |> List.ofSeq
    let byKey = List.sortBy (fun number -> number % 7)
    Expect.equal (byKey sent) (byKey good) "the others are sent once, in their key's order"
    let retry = Regex.Match(ran.Error, "after a fix, use (--resume .*)").Groups[1].Value
    let again = user.Resend $"dead --to orders {retry} --skip-rejected --execute --json"
    Expect.equal (again.ExitCode, (json again.Output).GetProperty("rejected").GetArrayLength()) (1, 31) "all rejected"

let tests =
    testList "fields" [
        testCase "conditions are read as people type them" forms
        testCase "numbers are compared exactly, even in strings" numbers
        testCase "times are compared as instants, and other text as text" times
        Tier.ci (testCase "random conditions select the records that Python selects" judged)
        testCase "a wrong condition is rejected with its reason" wrongUsage
        testCase "a path or a condition that fits no record gets a note" notes
        testCase "records whose values cannot be compared are counted" uncompared
        testCase "a formula stays text in CSV" formulas
        testCase "the scanner finds what a parser finds" (fun () -> List.iter scanning [ 0..499 ])

        Tier.ci (
            testCase "records are filtered, printed as a table or CSV, and resent past rejections"
            <| fun () ->
                use scratch = new Scratch()
                let listeners = [ "--listener-url"; "--schema-registry-listener-url" ]

                let flags = listeners |> List.collect (fun flag -> [ flag; "tcp://127.0.0.1:0" ])

                use broker = RealBroker.Start(scratch.Path, flags)

                for step in [ printing; warnings; schemas; schemaTimes; numericKeys; skipping ] do
                    step (User broker, broker, scratch)
        )
    ]
