/// `tansu cat resend`, and the filters and notes of `tansu cat` that lead to it.
module Tansu.PropertyTests.CommandLine.Resends

open System
open System.IO
open System.Text.RegularExpressions
open System.Threading
open Expecto
open Tansu.CommandLine
open Tansu.Tool.Resending
open Tansu.Tool.Terminal
open Tansu.PropertyTests.EndToEnd.RealBroker
open Tansu.PropertyTests.CommandLine.Running

let words (line: string) = List.ofArray (line.Split ' ')

type User(broker: RealBroker) =
    member _.Run(line: string) =
        (succeed broker.Bootstrap (words line)).Wait()

    member _.Cat(line: string, ?input: string list) =
        let text = String.concat "\n" (defaultArg input [])
        let ran = (Cats.cat broker.Bootstrap (text.Replace('\'', '"')) (words line)).Result
        Expect.equal ran.ExitCode 0 ran.Error
        ran

    member this.Write(topic: string, records: string list) =
        this.Cat($"produce {topic} --json --keep-partitions", records) |> ignore

    member this.Read(flags: string) = this.Cat($"consume {flags}").Output

    /// Resends records. `afterPreview` runs before the first is sent, and can interrupt the command.
    member _.Resend(flags: string, ?afterPreview: CancellationTokenSource -> unit) =
        use stop = new CancellationTokenSource()
        use errors = new StringWriter()

        use output = {
            new StringWriter() with
                override _.WriteLine(line: string) =
                    base.WriteLine line

                    if line.Contains " for topic " then
                        defaultArg afterPreview ignore stop
        }

        match parse (words $"cat resend {flags} -b {broker.Bootstrap}") with
        | UseCluster(settings, ResendRecords asked) ->
            let printed = CommandOutput(output, errors, settings.Json)

            let exitCode =
                ResendCommand.RunAsync(settings, asked, "1", printed, ignore, stop.Token).Result

            { ExitCode = exitCode; Output = string output; Error = string errors }
        | other -> failtest $"{other}"

let letter (fields: string) (prefix: string) (topic: string) (partition: string) =
    $"{{{fields},'timestamp':1700000000000,'headers':[{{'key':'none','value':null}},{{'key':'empty','value':''}},"
    + $"{{'key':'{prefix}topic','value':'{topic}'}},{{'key':'{prefix}partition',{partition}}}]}}"

let private origins (user: User) =
    user.Run "topic create dead orders sink -p 3 -c retention.ms=-1"

    user.Write(
        "dead -p 0",
        [
            letter "'keyBase64':'/wA=','valueBase64':'/v8A'" "kafka_dlt-original-" "orders" "'valueBase64':'AAAAAg=='"
            letter "'key':'','value':null" "__connect.errors." "sink" "'value':'1'"
        ]
    )

    Expect.stringContains (user.Resend "dead").Output "1 record for topic orders\n1 record for topic sink" "the preview"
    Expect.equal (user.Read "orders sink") "" "a preview writes nothing"
    let begunMs = DateTimeOffset.UtcNow.ToUnixTimeMilliseconds()
    Expect.equal (number "resent" (json (user.Resend "dead --execute --json").Output)) 2L "resent"

    for offset, topic, partition in [ 0, "orders", 2L; 1, "sink", 1L ] do
        let content (line: string) = line.Substring(line.IndexOf "\"key")
        let copy = user.Read $"{topic} --json"
        Expect.equal (content copy) (content (user.Read $"dead -o {offset} -n 1 --json")) "the bytes"
        Expect.equal (number "partition" (json copy)) partition "the original partition"
        Expect.isGreaterThanOrEqual (number "timestamp" (json copy)) begunMs "a new timestamp"

    user.Write("dead -p 1", [ "{'value':'no headers'}" ])

    for flags, reason in
        [
            "dead", "target topic with --to"
            "dead --to order", "Did you mean 'orders'?"
        ] do
        let ran = user.Resend $"{flags} --execute"
        Expect.equal ran.ExitCode 1 flags
        Expect.stringContains ran.Error reason flags

    Expect.equal (user.Read "orders --format %o") "0" "no record is sent unless all have a target"

let private resuming (user: User) =
    user.Run "topic create source -p 2"
    user.Run "topic create small -c max.message.bytes=1000"

    let record key =
        let value = String('x', (if key = 30 then 2000 else 50))
        $"{{'key':'{key}','partition':{key / 50},'value':'{value}'}}"

    user.Write("source", List.init 100 record)
    let flags = "source --to small --execute"
    let stopped = user.Resend(flags, fun stop -> stop.Cancel())
    Expect.equal (stopped.ExitCode, user.Read "small") (1, "") "interrupted"
    Expect.stringContains stopped.Error "--resume 0:0-49,1:0-49" "all remain"

    let failed =
        user.Resend(flags, fun _ -> user.Write("source", [ record 0; record 99 ]))

    Expect.stringContains failed.Output "30 of 100 records resent" "how far it got"
    Expect.stringContains failed.Error "after a fix, rerun with --resume 0:30-49,1:0-49" "the rest"
    user.Run "topic alter small -c max.message.bytes=1M"
    let rest = Regex.Match(failed.Error, "--resume 0:30.*").Value
    Expect.equal (user.Resend $"{flags} {rest}").ExitCode 0 "resumed"
    Expect.equal (user.Read "small --format %k,") (String.init 100 (fun key -> $"{key},")) "each once, in order"
    Expect.stringContains (user.Resend "small --to small --execute").Output "100 of 100" "not its own copies"
    Expect.stringContains (user.Resend "source --to small -n 60 --execute").Output "60 of 60" "a count"

let private filters (user: User) =
    user.Cat("produce names -K: -H from:shop", [ @"a:'M\u00fcller'"; "ab:Müller"; @"c:'\ud83d\ude00 a\/b \\u00fc'" ])
    |> ignore

    for flags, keys in
        [
            "--search MÜLLER", "a,ab,"
            "--search ü", "a,ab,"
            "--search 😀", "c,"
            "--search a/b -n 1", "c,"
            "--search shop -k a", "a,"
        ] do
        Expect.equal (user.Read $"names --format %%k, {flags}") keys flags

    Expect.equal (user.Read "names -o start -k ab -K=") "ab=Müller\n" "kcat's separator"
    Expect.stringContains (user.Cat "consume names -o end").Error "--follow" "nothing follows the end"
    Expect.stringContains (user.Cat "consume names -o 1700000000").Error "@1700000000" "a timestamp as an offset"

let private retention (user: User) =
    for topic, config, isNoted in
        [
            "brief", "retention.ms=1d", true
            "forever", "retention.ms=-1", false
            "compacted", "cleanup.policy=compact", false
            "stamped", "message.timestamp.type=LogAppendTime", false
        ] do
        user.Run $"topic create {topic} -c {config}"

        let ran =
            user.Cat($"produce {topic} --json", [ "{'key':'k','value':'v','timestamp':1700000000000}" ])

        Expect.equal (ran.Error.Contains "retention.ms") isNoted config

let tests =
    testList "resending" [
        for name, check in
            [
                "dead letters return to their partitions with their bytes and a new timestamp", origins
                "an interrupted or failed run resumes without duplicates, and stops at its first end", resuming
                "cat consume filters by key and text, even in escaped JSON", filters
                "cat produce notes timestamps that are past the retention", retention
            ] do
            testCase name (fun () ->
                use scratch = new Scratch()
                use broker = start scratch
                check (User broker))
    ]
