/// Loads files into a real broker with `tansu cat produce`.
module Tansu.PropertyTests.CommandLine.FileLoads

open System
open System.IO
open System.Text
open System.Text.RegularExpressions
open System.Threading
open System.Threading.Tasks
open Expecto
open Tansu.PropertyTests
open Tansu.PropertyTests.EndToEnd.RealBroker
open Tansu.PropertyTests.CommandLine.Cats

let private words (line: string) = List.ofArray (line.Split ' ')

let private rerunOf (error: string) =
    words (Regex.Match(error, @"--only-lines \S+").Value)

/// Runs each block of the section "Files", and compares its output with the block that follows.
let private guide () =
    use scratch = new Scratch()

    let flags =
        "--listener-url tcp://127.0.0.1:0 --schema-registry-listener-url tcp://127.0.0.1:0 --storage-engine memory://"

    use broker = RealBroker.Start(scratch.Path, words flags)
    let variables = [ "BOOTSTRAP_SERVER", broker.Bootstrap; "SCHEMA_REGISTRY_URL", broker.Registry ]

    let page =
        File.ReadAllText $"{Machine.repository}/docs/guides/webhooks-and-files.md"

    let section = Regex.Match(page, @"(?s)\n## Files\n.*?(\n## |\z)").Value
    let blocks = Regex.Matches(section, "(?s)```sh\n(.*?)```\n\n```json\n(.*?)```")
    Expect.equal blocks.Count (max 1 (Regex.Count(section, "```sh"))) "blocks with their output"

    for block in blocks do
        let script = block.Groups[1].Value.Replace("./tansu", "\"$@\"")

        let ended =
            (runBy [ "bash"; "-ec"; script; "bash" ] scratch.Path variables tansu).Result

        Expect.equal ended.exitCode 0 ended.error
        Expect.stringEnds ended.output block.Groups[2].Value script

let private rejections (broker: RealBroker) =
    task {
        for flags, input, hint in
            [
                "", "[\n  {\n    \"id\": 1\n  }\n]\n", "--json-values"
                " -K ,", "tea;4\ncup;12\n", "--key-separator"
                " --json", """{"key":"tea"}""", "\"value\":null"
                " --csv", "Prices,\nitem,cents\ntea,4\n", "title"
            ] do
            let! ran = cat broker.Bootstrap input (words $"produce t{flags}")
            Expect.equal ran.ExitCode 1 ran.Error
            Expect.stringContains ran.Error hint "the remedy"
            Expect.stringContains ran.Error "0 records written" "the count"
    }

let private consoleProducer (broker: RealBroker) =
    task {
        use scratch = new Scratch()

        let script =
            "printf '[\\n1\\n]' | \"$@\" kafka-tool kafka-console-producer --topic t --bootstrap-server "
            + broker.Bootstrap

        let! ended = runBy [ "bash"; "-ec"; script; "bash" ] scratch.Path [] tansu
        Expect.equal ended.exitCode 0 ended.error
        let! read = consume broker.Bootstrap "t" []
        Expect.equal read [ "["; "1"; "]" ] "lines"
    }

let private invalidRow (broker: RealBroker) =
    task {
        let table (third: string) =
            $"n,note\n1,\"a\nb\"\n\"2\n\"{third}\n3,c\n"

        let! ran = cat broker.Bootstrap (table "") (words "produce t --csv")
        Expect.equal (ran.ExitCode, rerunOf ran.Error) (1, [ "--only-lines"; "4-5" ]) ran.Error

        let! _ =
            cat broker.Bootstrap (table ",d") (words "produce t --csv" @ rerunOf ran.Error)

        let! read = consume broker.Bootstrap "t" (words "--fields note --csv")
        Expect.equal read [ "note"; "\"a"; "b\""; "c"; "d" ] "each row once"
    }

let private interrupted (broker: RealBroker) =
    task {
        let objects = [ for number in 1..50_000 -> $"{{\"n\":\"{number}\"}}" ]

        for topic, text in
            [
                "csv", String.concat "\n" ("n" :: [ for number in 1..50_000 -> $"\"{number}\"" ])
                "json-values", "[" + String.concat "," objects + "]"
            ] do
            use stop = new CancellationTokenSource()

            use input = {
                new MemoryStream(Encoding.UTF8.GetBytes text) with
                    override stream.ReadAsync(buffer: Memory<byte>, _: CancellationToken) =
                        if stream.Position > 300_000L then
                            stop.Cancel()

                        ValueTask<int>(stream.Read(buffer.Span.Slice(0, min 1000 buffer.Length)))
            }

            let produce = words $"produce {topic} --{topic}"
            let! exitCode, error = catWith stop.Token input Stream.Null broker.Bootstrap produce
            Expect.equal exitCode 1 error
            Expect.isMatch error @"\d{4} records written, stopped before" "a part"
            let! ran = cat broker.Bootstrap text (produce @ rerunOf error)
            Expect.equal ran.ExitCode 0 ran.Error
            let! read = consume broker.Bootstrap topic []
            Expect.sequenceEqual read objects "each record once"
    }

let tests =
    testList "loading files" [
        testCase "the guide's commands print what it shows" guide
        withBroker "an input in another format fails, and writes nothing" rejections
        withBroker "Kafka's console producer still writes the lines of indented JSON" consoleProducer
        withBroker "a second run writes a corrected row of several lines" invalidRow
        withBroker "an interrupted load fails, and resumes without duplicates" interrupted
    ]
