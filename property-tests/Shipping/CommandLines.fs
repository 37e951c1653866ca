/// Command line of the native program against that of the built program. Argu finds flags by reflection, for which a
/// native program may lack the metadata.
module Tansu.PropertyTests.Shipping.CommandLines

open System.Text.RegularExpressions
open Expecto
open Tansu.PropertyTests
open Tansu.PropertyTests.CommandLine
open Tansu.PropertyTests.EndToEnd
open Tansu.PropertyTests.EndToEnd.RealBroker

let private commandLines = [
    [ "--help" ], 0
    [ "broker"; "--help" ], 0
    [ "verify-store"; "--help" ], 0
    [ "--version" ], 0
    [ "version" ], 0
    [ "completion"; "bash" ], 0
    [ "__complete"; "tansu topic create --" ], 0
    [ "-b"; "127.0.0.1:1"; "cat"; "consume"; "t"; "-n"; "1"; "-o"; "-1h" ], 1
    [ "nonsense" ], 2
    [ "broker"; "--nonsense" ], 2
    [ "--listener-url" ], 2
    [ "verify-store"; "--nonsense"; "1" ], 2
    [ "--shards=0" ], 2
    [ "broker"; "--shards"; "1"; "--log-level"; "loud" ], 2
    [ "verify-store"; "--rounds"; "0" ], 2
    [ "--memory-limit"; "1.5M" ], 2
    [ "topcis" ], 2
    [ "cluster"; "--help" ], 0
    [ "cluster"; "-b"; "x:0" ], 2
    [ "verify-store"; "--storage-engine"; "memory://"; "--rounds"; "3" ], 0
    [ "cat"; "produce"; "t"; "--acks"; "2" ], 2
    [ "perf"; "produce"; "--help" ], 0
    [ "dump"; "--storage-engine"; "file:///nowhere" ], 1
    [ "mirror"; "a"; "b"; "--rename"; "x" ], 2
    [ "restore"; "a"; "memory://" ], 2
    [ "fork"; "list"; "/nowhere" ], 1
    [ "topic"; "--help" ], 0
    [ "topic" ], 2
    [ "topic"; "nonsense" ], 2
    [ "topic"; "create" ], 2
    [ "topic"; "create"; "t"; "--nonsense" ], 2
    [ "topic"; "list"; "--bootstrap-server"; "127.0.0.1:1" ], 1
    [ "topic"; "list"; "--bootstrap-server"; "no-such-host.invalid" ], 1
]

/// Commands that a test runs on one cluster, in this order.
let private administration = [
    "topic create t u --partitions 3 --config retention.ms=1000"
    "topic create t --if-not-exists"
    "topic list"
    "topic list t*"
    "cluster"
    "cluster upgrade --dry-run"
    "cluster add-shards 1 --dry-run"
    "topic delete-records t --older-than 7d --execute"
    "topic alter t --partitions 5 --delete-config retention.ms"
    "topic describe t"
    "config set --topic t retention.ms=2s"
    "config get --topic t --describe"
    "config get --broker 1 --all"
    "group reset-offsets g --topic t:0,1 --to-latest --execute"
    "group reset-offsets g --all-topics --by-duration PT1H --dry-run"
    "top"
    "connections"
    "cost"
    "cost storage=0.1 --force"
    "support-bundle"
    "group list"
    "group list --lag"
    "group describe g --members"
    "group describe g"
    "group delete-offsets g --topic t:0"
    "group delete g"
    "quota set --user u producer_byte_rate=1MB"
    "quota list"
    "quota delete --user u"
    "profile create p"
    "profile use p"
    "profile list"
    "topic list --profile p"
    "profile delete p"
    "cluster set-history 1d --execute"
    "topic restore t --at now --as v --dry-run"
    "lake preview t --config tansu.lake.schema=infer --count 0"
    "topic delete t u"
    "topic list --deleted"
    "topic undelete u --execute"
    "audit --count 5"
    "lake status"
]

let private words (line: string) = line.Split ' ' |> List.ofArray

/// Removes measured times, and the commit: a commit without new sources publishes nothing.
let private timeless finished = {
    finished with
        output =
            Regex.Replace(
                finished.output,
                @"(?<=one winner each, )\d+\.\d s$|(?<=^commit )[0-9a-f]{40}.*|(?<=""elapsedMs"": )\d+",
                "",
                RegexOptions.Multiline
            )
}

/// Command with all its flags, each with the value 0. All of them are read before `--timeout-ms` refuses its value.
let private everything (command: string) =
    match Running.parse (words command @ [ "--help" ]) with
    | Tansu.CommandLine.Print text ->
        Regex.Matches(text, @"^ {4}(--[a-z-]+)( <)?", RegexOptions.Multiline)
        |> Seq.collect (fun found -> found.Groups[1].Value :: (if found.Groups[2].Success then [ "0" ] else []))
        |> List.ofSeq
        |> List.append (words command @ [ "name" ])
    | other -> failtest $"{other}"

/// Returns what the built program says. If the parser alone decides that, saves the second that .NET takes to start.
let private expectedOf (directory: string) (arguments: string list) =
    task {
        match Running.parseIn [ "TANSU_CONFIG_DIR", directory ] arguments with
        | Tansu.CommandLine.Print text -> return { exitCode = 0; output = text + "\n"; error = "" }
        | Tansu.CommandLine.Refuse(text, exitCode) -> return { exitCode = exitCode; output = ""; error = text + "\n" }
        | _ -> return! runBuilt directory [] arguments
    }

let tests =
    testList "the command line says what the one of the built program says" [
        for arguments, exitCode in commandLines do
            let line = String.concat " " arguments

            testCaseTask line (fun () ->
                task {
                    use scratch = new Scratch()
                    let! built = runBuilt scratch.Path [] arguments
                    let! native = runBy [ Native.program.Value ] scratch.Path [] arguments
                    Expect.equal (timeless native) (timeless built) "output and exit code"
                    Expect.equal native.exitCode exitCode "exit code"
                })

        for command in
            Parsing.commands ()
            |> List.filter (fun command ->
                command.Contains ' ' || List.contains command [ "mirror"; "restore"; "fork" ]) do
            testCaseTask $"every flag of {command} is taken" (fun () ->
                task {
                    use scratch = new Scratch()

                    for arguments in [ words command @ [ "--help" ]; everything command ] do
                        let! built = expectedOf scratch.Path arguments
                        let! native = runBy [ Native.program.Value ] scratch.Path [] arguments
                        Expect.equal (timeless native) (timeless built) "output and exit code"
                })

        testCaseTask "every command works against a broker" (fun () ->
            task {
                use scratch = new Scratch()
                use broker = start scratch

                for line in administration do
                    for arguments in [ words line; words line @ [ "--json" ] ] do
                        let! ran =
                            runBy
                                [ Native.program.Value ]
                                scratch.Path
                                [ "BOOTSTRAP_SERVER", broker.Bootstrap ]
                                arguments

                        // A command that has created or deleted something may fail when it runs again with --json.
                        if not (List.contains "--json" arguments) then
                            // In a script, a change that cannot be undone warns and goes on.
                            let warnings = @"(?m)^tansu: warning: .*\n(tansu:   .*\n)*"
                            let error = System.Text.RegularExpressions.Regex.Replace(ran.error, warnings, "")
                            Expect.equal (ran.exitCode, error) (0, "") line
                            Expect.isNotEmpty ran.output line
                        elif ran.exitCode = 0 then
                            Running.json ran.output |> ignore

                for line, exitCode in
                    [
                        "dump --count 2 --json", 0
                        "transaction list --json", 0
                        "transaction abort x --yes", 1
                    ] do
                    let arguments = words $"{line} -b {broker.Bootstrap}"
                    let! expected = Running.runIn [] arguments
                    let! ran = runBy [ Native.program.Value ] scratch.Path [] arguments
                    Expect.equal (ran.exitCode, ran.output, ran.error) (exitCode, expected.Output, expected.Error) line
            })

        testCaseTask "every flag of the broker is taken" (fun () ->
            task {
                use scratch = new Scratch()

                let arguments = [
                    for flag in Tansu.CommandLine.BrokerFlags.All do
                        flag.Name
                        // The broker reads all flags before it refuses the value of the last one.
                        if flag.Name = "--kafka-config" then "env" else "x"
                ]

                let! built = runBuilt scratch.Path [] ("broker" :: arguments)
                let! native = runBy [ Native.program.Value ] scratch.Path [] ("broker" :: arguments)
                Expect.equal native built "output and exit code"
                Expect.equal native.exitCode 2 "exit code"
                Expect.stringContains native.error "'x' is not allowed" "a value is refused, not a flag"
            })
    ]
