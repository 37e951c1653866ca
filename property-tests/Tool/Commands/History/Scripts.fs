/// In a script, exit code 0 means that a command has made its change. The commands and their arguments come from the
/// help, so a new command is covered as soon as it has `--execute`.
module Tansu.PropertyTests.CommandLine.Scripts

open System.IO
open System.Text.RegularExpressions
open Confluent.Kafka
open Expecto
open Tansu.CommandLine
open Tansu.PropertyTests
open Tansu.PropertyTests.EndToEnd
open Tansu.PropertyTests.EndToEnd.RealBroker
open Tansu.PropertyTests.CommandLine.Running
open Tansu.PropertyTests.CommandLine.HistoryRig

/// The commands that have nothing to do in an intact cluster of this release. Checking.fs tests the repair.
let private idle = [ "check"; "cluster upgrade" ]

/// A cluster that has everything which the examples of the help change.
type private Site() =
    let scratch = new Scratch()
    let store, standby = $"{scratch.Path}/tansu-data", $"{scratch.Path}/standby"

    let start (more: (string * string) list) =
        [
            "SCHEMA_REGISTRY_LISTENER_URL", "tcp://127.0.0.1:0"
            "SUPER_USERS", "User:ANONYMOUS"
        ]
        @ more
        |> startOn scratch $"file://{store}"

    let mutable broker = start [ "STANDBY_STORE", $"file://{standby}" ]

    let variables () = [
        "BOOTSTRAP_SERVER", broker.Bootstrap
        "SCHEMA_REGISTRY_URL", broker.Registry
        "TANSU_CONFIG_DIR", $"{scratch.Path}/config"
    ]

    let ask (line: string) =
        (runIn (variables ()) (words line)).Result

    let producer =
        let config =
            ProducerConfig(TransactionalId = "orders", TransactionTimeoutMs = 900_000)

        Clients.producer (Clients.configure config broker.Bootstrap)

    let must (line: string) =
        let ran = ask line
        Expect.equal ran.ExitCode 0 $"{line}: {ran.Error}"

    member _.Fill() =
        File.WriteAllText($"{scratch.Path}/topics.yaml", "topics: [added]")
        File.WriteAllText($"{scratch.Path}/text.avsc", "\"string\"")
        must "topic create customers -c cleanup.policy=compact"

        for topic in [ "orders"; "gone" ] do
            write broker topic [ 0..11 ]

        for flags, input in
            [
                "customers -K :", "anna:1\nbert:2"
                "orders-dlt -H __connect.errors.topic=orders", "TimeoutException"
            ] do
            (Cats.cat broker.Bootstrap input (words $"produce {flags}")).Wait()

        List.iter must [
            "topic delete gone"
            "group reset-offsets shop orders --topic orders --to-latest --execute"
            $"schema register orders {scratch.Path}/text.avsc"
            "profile create orders"
            $"user create orders --password-file {scratch.Path}/text.avsc"
            "acl create orders --topic orders --operation read"
        ]

        onStores null 0 $"fork {store} {scratch.Path}/trial --execute" |> ignore
        producer.InitTransactions patience
        producer.BeginTransaction()
        producer.Produce("open", Message(Value = [| 1uy |]))
        producer.Flush patience |> ignore
        Waiting.until "the standby is current" (fun () -> (ask "standby status --check").ExitCode = 0)

    member _.RestartWithoutStandby() =
        broker.Terminate() |> ignore
        (broker :> System.IDisposable).Dispose()
        broker <- start []

    /// The values that an argument may have.
    member _.ValuesOf(placeholder: string) =
        match placeholder with
        | "from"
        | "parent" -> [ store ]
        | "to" -> [ $"{scratch.Path}/copy" ]
        | "standby" -> [ standby ]
        | "id" -> [ text "holds.0.id" (json (onStores null 0 $"fork list {store} --json")) ]
        | _ -> [ "orders"; "gone"; "1" ]

    /// Runs the program with neither a terminal nor input.
    member _.Script(line: string) =
        let withoutInput = [ "sh"; "-c"; "exec \"$@\" < /dev/null"; "sh" ]
        (runBy (withoutInput @ tansu) scratch.Path (variables ()) (words line)).Result

    /// The state that a command can change.
    member _.State = [
        for line in [ "audit"; "topic describe orders customers"; "profile list" ] -> (ask line).Output
        yield Regex.Replace((ask "transaction list --state Ongoing --json").Output, "\"openMs\".*", "")
        yield! Array.sort (Directory.GetDirectories scratch.Path)
    ]

    interface System.IDisposable with
        member _.Dispose() =
            producer.Dispose()
            (broker :> System.IDisposable).Dispose()
            (scratch :> System.IDisposable).Dispose()

/// Returns the examples of a command's help that stay on this machine, and then its usage with values.
let private linesOf (site: Site) (command: string) =
    let help =
        match parse (words $"{command} --help") with
        | Print text -> text
        | other -> failtest $"{other}"

    let fill (lines: string list) (placeholder: Match) =
        List.allPairs lines (site.ValuesOf placeholder.Groups[1].Value)
        |> List.map (fun (line, value) -> $"{line} {value}")

    let usage = Regex.Match(help, "USAGE: .*").Value

    [
        for example in Regex.Matches(help, $"(?m)^ +tansu ({command} [^/\n]*?)( --execute| --dry-run)?$") do
            example.Groups[1].Value

        yield! Seq.fold fill [ command ] (Regex.Matches(usage, "<(.+?)>"))
    ]

let private changesOrFails (command: string) =
    use site = new Site()
    site.Fill()

    let tryPlan () =
        let before = site.State

        linesOf site command
        |> List.tryPick (fun line ->
            let planned = site.Script $"{line} --dry-run"
            Expect.equal site.State before $"{line} --dry-run changes nothing"
            Expect.isFalse (planned.output.Contains "Would change nothing") $"{line} --dry-run shows its plan"
            if planned.exitCode = 0 then Some(line, before) else None)

    let line, before =
        tryPlan ()
        |> Option.orElseWith (site.RestartWithoutStandby >> tryPlan)
        |> Option.defaultWith (fun () -> failtest $"give `tansu {command}` an example that works on this cluster")

    let ran = site.Script line

    if ran.exitCode = 0 then
        Expect.notEqual site.State before $"{line} has succeeded, and so must have made its change"
    else
        Expect.equal (ran.exitCode, ran.error.Contains "use --execute") (1, true) $"{line}: {ran.error}"
        Expect.equal site.State before $"{line} has failed, and so changes nothing"

let private nothingPending () =
    use scratch = new Scratch()
    use broker = startOn scratch scratch.Store []
    write broker "orders" [ 0..3 ]
    tell broker "group reset-offsets shop -t orders --to-latest --execute" |> ignore
    File.WriteAllText($"{scratch.Path}/topics.yaml", "topics: [orders]")

    for line, exitCode in
        [
            $"apply {scratch.Path}/topics.yaml", 0
            "topic delete-records orders --before 0", 0
            "topic trim-prefix orders --offset end", 1
            "group seek shop --to end", 0
            "group seek shop --to start", 1
            "group seek shop --to start --json", 1
            "group seek shop --to start --dry", 0
            "cluster set-history default", 0
        ] do
        match parse (words $"{line} -b {broker.Bootstrap}") with
        | UseCluster(settings, asked) ->
            let runAt (terminal: TextReader) =
                Tansu.Tool.ClusterCommand.RunAsync(settings, asked, "1", TextWriter.Null, TextWriter.Null, terminal)

            Expect.equal (runAt(null).Result, runAt(TextReader.Null).Result) (exitCode, 0) line
        | other -> failtest $"{other}"

let tests =
    testList "scripts without --execute" [
        testCase "only a pending change fails, and never at a terminal" nothingPending

        for command in List.except idle (Parsing.commands ()) do
            if List.contains "--execute" (Parsing.flagsOf command) then
                Tier.all (testCase $"{command} makes its change, or fails" (fun () -> changesOrFails command))
    ]
