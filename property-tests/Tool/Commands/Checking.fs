/// `tansu check` and its repair, and what a real broker and real consumers do with damaged records.
module Tansu.PropertyTests.CommandLine.Checking

open System
open System.IO
open System.Net.Http
open System.Text
open System.Text.RegularExpressions
open Confluent.Kafka
open Expecto
open Tansu.Tool.Stores
open Tansu.CommandLine
open Tansu.PropertyTests.EndToEnd
open Tansu.PropertyTests.EndToEnd.RealBroker
open Tansu.PropertyTests.CommandLine.Running

/// Runs the check. The user types `answer`; null stands for a script.
let private check engine (answer: string) arguments =
    task {
        match parse ("check" :: "--storage-engine" :: engine :: arguments) with
        | CheckStore(engine, asked, _) ->
            use output = new StringWriter()
            use error = new StringWriter()
            use answers = if isNull answer then null else new StringReader(answer)
            let! exitCode = CheckCommand.RunAsync(engine, asked, answers, output, error)
            return { ExitCode = exitCode; Output = string output; Error = string error }
        | other -> return failtest $"{other}"
    }

let private startOn (scratch: Scratch) =
    let loopback = "tcp://127.0.0.1:0"

    RealBroker.Start(
        scratch.Path,
        [
            "--listener-url"
            loopback
            "--metrics-listener-url"
            loopback
            "--storage-engine"
            scratch.Store
        ]
    )

let private values = [ for number in 0..3 -> $"pay-{number}-100EUR" ]

/// Writes four batches, and turns 100EUR into 900EUR in the second and the last.
let private writeAndDamage (scratch: Scratch) =
    task {
        use broker = startOn scratch

        use producer =
            Clients.producer (Clients.configure (ProducerConfig()) broker.Bootstrap)

        for value in values do
            let! _ =
                producer.ProduceAsync("t", Message<byte[], byte[]>(Value = Encoding.ASCII.GetBytes value))

            ()

        let! whole = check scratch.Store null []
        Expect.equal whole.ExitCode 0 $"beside the broker: {whole.Output}{whole.Error}"
        Expect.stringContains whole.Output "nothing is corrupt" "the summary"
        Expect.equal (fst (broker.Terminate())) 0 "the broker stops in order"

        let file =
            Directory.GetFiles($"{scratch.Path}/store/shard-0", "*.log") |> Array.exactlyOne

        let text = File.ReadAllText(file, Encoding.Latin1)
        File.WriteAllBytes(file, Encoding.Latin1.GetBytes(Regex.Replace(text, "(?<=pay-[13]-)1", "9")))
    }

let private addedShards =
    testCaseTask "cluster add-shards adds logs, which the check reads too" (fun () ->
        task {
            use scratch = new Scratch()
            use broker = startOn scratch

            let! planned =
                succeedJson broker.Bootstrap [ "cluster"; "add-shards"; "2"; "--dry-run" ]

            Expect.equal (number "shards" planned) 1L "a dry run"
            let! added = succeed broker.Bootstrap [ "cluster"; "add-shards"; "2" ]
            Expect.stringContains added "from 1 to 3" "the result"
            let! shown = succeedJson broker.Bootstrap [ "cluster" ]
            Expect.equal (number "shards" shown) 3L "shown"
            let! _ = shell "kcat" [ "-b"; broker.Bootstrap; "-P"; "-t"; "t" ] "new\n"
            Expect.equal (fst (broker.Terminate())) 0 "the broker stops in order"
            Directory.Delete($"{scratch.Path}/store/shard-1", true)
            let! found = check scratch.Store null []
            Expect.isMatch found.Output "(?m)^shard-1 " "the topic's shard is missed"
        })

let private whileDamaged (scratch: Scratch) =
    task {
        use broker = startOn scratch

        let refused =
            Expect.throwsC (fun () -> Clients.readAll broker.Bootstrap "t" 0 |> ignore) id :?> ConsumeException

        Expect.equal refused.Error.Code ErrorCode.InvalidMsg "CORRUPT_MESSAGE"
        use http = new HttpClient(Timeout = patience)

        let port =
            Regex.Match(broker.Log, @"Metrics and health on tcp://\S*:(\d+)").Groups[1].Value

        let! metrics = http.GetStringAsync $"http://127.0.0.1:{port}/metrics"
        Expect.isMatch metrics @"(?m)^tansu_damaged_reads_total [1-9]" "the metric"
        let! found = check scratch.Store null [ "--json" ]
        let findings = (at "findings" (json found.Output)).EnumerateArray()

        Expect.equal
            (found.ExitCode,
             [
                 for one in findings -> text "topic" one, number "partition" one, number "firstOffset" one
             ])
            (1, [ "t", 0L, 1L; "t", 0L, 3L ])
            "the findings"

        let! locked = check scratch.Store null [ "--repair"; "--yes" ]
        Expect.stringContains locked.Error "is in use" "no repair beside the broker of a directory"
        broker.Terminate() |> ignore

        Expect.isMatch
            broker.Log
            @"t""?-0 at offset 1: the records from offset 1 to 1 in entry \d+ of log shard-0"
            "the log"
    }

let private repairing =
    testCaseTask "check finds damaged records, and after a confirmed repair consumers read the rest" (fun () ->
        task {
            use scratch = new Scratch()
            do! writeAndDamage scratch
            do! whileDamaged scratch

            for answer, flags in [ null, []; "no", []; "yes", [ "--dry-run" ] ] do
                let! declined = check scratch.Store answer ("--repair" :: flags)
                Expect.equal declined.ExitCode 1 "without a confirmation"
                Expect.stringContains declined.Output "topic t, partition 0: Discard offsets 3 to 3." "the plan"

            let! repaired = check scratch.Store "yes" [ "--repair" ]
            Expect.equal repaired.ExitCode 0 repaired.Error
            let! again = check scratch.Store null []
            Expect.equal again.ExitCode 0 again.Output
            use broker = startOn scratch

            Expect.equal
                [
                    for record in Clients.readAll broker.Bootstrap "t" 0 ->
                        record.Offset.Value, Encoding.ASCII.GetString record.Message.Value
                ]
                [ 0L, values[0]; 2L, values[2] ]
                "the other records, up to the end"
        })

let tests = TestList([ repairing; addedShards ], Normal)
