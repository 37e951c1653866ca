/// The width of help and tables on a terminal, and the advice at dead ends.
module Tansu.PropertyTests.CommandLine.Terminals

open System
open System.IO
open System.Text.RegularExpressions
open Expecto
open Tansu.Tool.Terminal
open Tansu.PropertyTests
open Tansu.PropertyTests.EndToEnd.RealBroker
open Tansu.PropertyTests.CommandLine.Running

let private words (line: string) = List.ofArray (line.Split ' ')

let private expectFits (text: string) =
    for line in text.Split '\n' do
        Expect.isLessThanOrEqual line.Length 80 line

let private help () =
    for command in "topic" :: "standby" :: "health" :: "completion" :: Parsing.commands () do
        let piped = (runIn [] (words $"{command} --help")).Result.Output
        let fitted = Screen.FitHelp(piped, Nullable 80)
        expectFits fitted
        Expect.equal (Regex.Split(fitted, @"\s+")) (Regex.Split(piped, @"\s+")) "the same words"

let private withBroker () =
    use scratch = new Scratch()

    let flags =
        "--listener-url tcp://127.0.0.1:0 --schema-registry-listener-url tcp://127.0.0.1:0 "
        + $"--storage-engine memory:// --lake-url {scratch.Path}/lake"

    use broker = RealBroker.Start(scratch.Path, words flags, [])
    let variables = [ "BOOTSTRAP_SERVER", broker.Bootstrap; "SCHEMA_REGISTRY_URL", broker.Registry ]
    let piped line = (runIn variables (words line)).Result

    let onTerminal (line: string) =
        let command = $"stty cols 80; {String.Join(' ', tansu)} {line}"
        let script = [ "sh"; "-c"; "script -qec \"$0\" /dev/null </dev/null" ]
        (runBy script scratch.Path (("TERM", "dumb") :: variables) [ command ]).Result.output.Replace("\r", "")

    let topic, schema = "payments-of-the-web-shop", $"{scratch.Path}/a.avsc"
    File.WriteAllText(schema, "\"long\"")

    for line in
        [
            $"topic create {topic} -c tansu.lake=delta"
            $"schema register {topic}-value {schema}"
            $"group reset-offsets billing -t {topic} --to-earliest --execute"
        ] do
        Expect.equal (piped line).ExitCode 0 line

    (Cats.cat broker.Bootstrap "7" (words $"produce {topic} --value-subject {topic}-value --registry {broker.Registry}"))
        .Wait()

    let listed = onTerminal "topic list"
    expectFits listed

    Expect.all
        (List.concat (cells (piped "topic list").Output))
        (fun (cell: string) -> listed.Contains cell)
        "no cell is lost"

    expectFits (onTerminal "cat consume --help")
    Expect.isMatch (onTerminal "group list") @"LAG\nbilling .* 1\n" "the lag"
    Expect.isFalse ((piped "group list").Output.Contains "LAG") "scripts get the released columns"
    Expect.stringContains (onTerminal $"cat consume {topic}") "--readable" "raw Avro"
    broker.Until("the table", fun () -> (piped "lake status --json").Output.Contains "DeltaTable")
    Expect.stringContains (onTerminal "lake status") $"lake/{topic}\").to_pyarrow_table()" "a query"

    for line, advice in
        [
            "topic create a -c retention=1d", "'retention.ms'"
            $"config set -t {topic} cleanup.polcy=compact", "'cleanup.policy'"
            $"schema check {topic} {schema}", $"'{topic}-value'"
            $"schema list --registry http://127.0.0.1:{Machine.freePort ()}", "--schema-registry-listener-url"
            $"mirror {broker.Bootstrap} {broker.Bootstrap}", "--at now --as"
        ] do
        Expect.stringContains (piped line).Error advice line

let tests =
    testList "terminals" [
        testCase "every help fits 80 columns without losing a word" help
        Tier.all (testCase "tables fit, and dead ends name the way" withBroker)
    ]
