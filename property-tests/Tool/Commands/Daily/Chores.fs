/// Small daily jobs: headers, whole files, record counts, a topic's readers, and deleting by pattern.
module Tansu.PropertyTests.CommandLine.Chores

open System
open System.IO
open Confluent.Kafka
open Expecto
open Tansu.CommandLine
open Tansu.Tool
open Tansu.PropertyTests.EndToEnd
open Tansu.PropertyTests.EndToEnd.RealBroker
open Tansu.PropertyTests.CommandLine.Running

let private words (line: string) = List.ofArray (line.Split ' ')

let private headers () =
    for flag, typed, name, value in
        [
            "-H", "signature:c2lnbmVkIQ==", "signature", "c2lnbmVkIQ=="
            "--header", "signature:YWI=", "signature", "YWI="
            "-H", "link:https://example.com/?a=b", "link", "https://example.com/?a=b"
            "-H", "type:text/plain; charset=utf-8", "type", "text/plain; charset=utf-8"
            "--header", "ns:a/b=1", "ns:a/b", "1"
            "--header", "app:$type=Order", "app:$type", "Order"
            "-H", "cookie=app:id=7", "cookie", "app:id=7"
            "--header", "app:id=7", "app:id", "7"
            "-H", "app:id=7", "app:id", "7"
            "-H", "ce:source=https://shop.example/cart", "ce:source", "https://shop.example/cart"
            "-H", "app:trace=", "app:trace", ""
            "-H", "app:address=", "app:address", ""
            "-H", "app:userIds=", "app:userIds", ""
            "-H", "a:b:TRACE_ID=", "a:b:TRACE_ID", ""
            "-H", ":path=/", ":path", "/"
            "-H", "source:web", "source", "web"
            "-H", "path:/search?q=1", "path", "/search?q=1"
            "-H", "signature:v1,aGVsbG8=", "signature", "v1,aGVsbG8="
            "-H", "authorization:Basic YTpi=", "authorization", "Basic YTpi="
            "--header", "https://example.com/id=7", "https://example.com/id", "7"
        ] do
        match parse [ "cat"; "produce"; "t"; flag; typed ] with
        | UseCluster(_, ProduceRecords asked) -> Expect.equal asked.Headers [| { Name = name; Value = value } |] typed
        | other -> failtest $"{other}"

let private advice () =
    for line, expected in
        [
            "cat produce t --partitioner md5", "expected one of murmur2, crc32, fnv1a"
            "cat produce t --partitioner crc32 -p 1", "mutually exclusive"
            "topic produce t -f %k:%v", "--key-separator"
            "cat consume t -f", "--follow"
            "apply -f topics.yaml", "without a flag"
            "topic copy a b", "topic restore SOURCE --at now --as TARGET --without-offsets"
            "cat produce t photo.png", "--whole-file"
            "cat produce t --whole-file a --json", "apply to lines"
        ] do
        match parse (words line) with
        | Refuse(text, 2) -> Expect.stringContains text expected line
        | other -> failtest $"{other}"

/// Runs a command line. The user types `answer`; null stands for a script.
let private answering (broker: RealBroker) (answer: string) (line: string) =
    match parse (words $"{line} -b {broker.Bootstrap}") with
    | UseCluster(settings, asked) ->
        use output = new StringWriter()
        use error = new StringWriter()
        use answers = if isNull answer then null else new StringReader(answer)

        let code =
            ClusterCommand.RunAsync(settings, asked, "1", output, error, answers).Result

        { ExitCode = code; Output = string output; Error = string error }
    | other -> failtest $"{other}"

let private ok (broker: RealBroker) line =
    (succeed broker.Bootstrap (words line)).Result

let private cat (broker: RealBroker) input line =
    (Cats.cat broker.Bootstrap input (words line)).Result

let private wholeFiles (scratch: Scratch) (broker: RealBroker) =
    // The file begins like UTF-16, and has every byte.
    let bytes = [| 0xFFuy; 0xFEuy; yield! [| 0uy .. 255uy |]; 13uy; 10uy |]
    let path = $"{scratch.Path}/photo"
    File.WriteAllBytes(path, bytes)
    ok broker "topic create files -c max.message.bytes=1000" |> ignore

    for input, file in [ "", $"{path} -k photo -H a:b"; "one\r\n\ntwo\n", "-"; "", "-" ] do
        let ran = cat broker input $"produce files --whole-file {file}"
        Expect.equal (ran.ExitCode, ran.Error) (0, "1 record written\n") file

    let large = cat broker (String('x', 2000)) "produce files --whole-file -"
    Expect.equal large.ExitCode 1 "too large"
    Expect.isMatch large.Error "^tansu: standard input: .*max.message.bytes.*\n0 records written\n$" "no lines"

    let records =
        (cat broker "" "consume files --json").Output.TrimEnd().Split '\n'
        |> Array.map json

    Expect.equal (Convert.FromBase64String(text "valueBase64" records[0])) bytes "the file"
    Expect.equal (text "key" records[0], text "headers.0.value" records[0]) ("photo", "b") "its key and header"
    Expect.equal (Array.map (text "value") records[1..]) [| "one\r\n\ntwo\n"; "" |] "standard input"

    for unreadable in [ $"{path}.missing"; scratch.Path ] do
        let ran = cat broker "" $"produce unborn --whole-file {unreadable}"
        Expect.equal ran.ExitCode 1 unreadable
        Expect.stringStarts ran.Error $"tansu: cannot read {unreadable}: " "no topic is created first"

let private counts _ (broker: RealBroker) =
    ok broker "topic create plain -p 2" |> ignore
    ok broker "topic create keyed -c cleanup.policy=compact" |> ignore

    for target in [ "plain -p 0"; "plain -p 1"; "keyed -k a" ] do
        cat broker "1\n2\n3" $"produce {target}" |> ignore

    ok broker "topic delete-records plain:1 --before 2 --execute" |> ignore
    Expect.stringContains (ok broker "topic describe plain") ", records at most 4\n" "without the deleted ones"
    Expect.stringContains (ok broker "topic describe keyed") ", records at most 3\n" "compacted"
    let topic = json (ok broker "topic describe plain --json") |> at "topics.0"
    Expect.equal (number "records" topic, number "partitions.1.records" topic) (4L, 1L) "JSON"

let private readers _ (broker: RealBroker) =
    for topic in [ "orders"; "clicks" ] do
        cat broker "1\n2" $"produce {topic}" |> ignore

    for group in [ "both -t orders -t clicks"; "other -t clicks" ] do
        ok broker $"group reset-offsets {group} --to-earliest --execute" |> ignore

    let config =
        ConsumerConfig(
            GroupId = "uncommitted",
            GroupProtocol = GroupProtocol.Consumer,
            EnableAutoCommit = false,
            AutoOffsetReset = AutoOffsetReset.Earliest
        )

    use consumer =
        ConsumerBuilder<byte array, byte array>(Clients.configure config broker.Bootstrap).Build()

    consumer.Subscribe "orders"
    Expect.isNotNull (consumer.Consume patience) "a record"

    let listed flags = [
        for row in List.tail (cells (ok broker $"group list --lag {flags}")) -> row.Head, List.last row
    ]

    Expect.equal (listed "--topic orders") [ "both", "2"; "uncommitted", "-" ] "with the lag in that topic"
    Expect.equal (listed "-t clicks") [ "both", "2"; "other", "2" ] "without the member of another topic"
    Expect.equal (listed "-t orders --state Empty") [ "both", "2" ] "with another filter"
    Expect.stringContains (fail broker.Bootstrap (words "group list -t odrers")).Result "'orders'?" "a mistyped topic"

let private patterns _ (broker: RealBroker) =
    let names = [ for number in 10..21 -> $"test-{number}" ]
    ok broker $"""topic create keep {String.Join(' ', names)}""" |> ignore
    let before = ok broker "topic list test"

    for answer, flags, exitCode in [ "no", "", 1; null, "", 1; null, " --json", 1; "yes", " --dry-run", 0 ] do
        let ran = answering broker answer $"topic delete test-*{flags}"
        Expect.equal ran.ExitCode exitCode ran.Error
        Expect.stringContains (ran.Output + ran.Error) $"""delete 12 topics: {String.Join(", ", names)}""" "all names"

    for line, exitCode in
        [
            "test --execute", 1
            "none-* --execute", 1
            "none-* --if-exists", 0
            "__* --execute", 1
        ] do
        Expect.equal (answering broker null $"topic delete {line}").ExitCode exitCode line

    Expect.equal (ok broker "topic list test") before "nothing is deleted yet"

    for answer, line, deleted in
        [
            null, "test-10", names[..0]
            "yes", "test-2? test-20", names[10..]
            null, "test-* --execute", names[1..9]
        ] do
        let ran = answering broker answer $"topic delete {line}"
        Expect.equal (ran.ExitCode, cells ran.Output) (0, [ for name in deleted -> [ $"{name}: deleted" ] ]) line

    Expect.stringContains (ok broker "topic list") "keep" "the other topic"

let tests =
    testList "chores" [
        testCase "a header's value may contain an equals sign" headers
        testCase "the forms of other tools are answered with ours" advice
    ]

let againstBroker =
    testCase "chores: whole files, record counts, a topic's readers, and deleting by pattern" (fun () ->
        use scratch = new Scratch()
        use broker = start scratch

        for check in [ wholeFiles; counts; readers; patterns ] do
            check scratch broker)
