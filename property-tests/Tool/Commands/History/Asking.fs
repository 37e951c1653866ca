/// Commands that cannot be undone: their dry runs, their questions at a terminal, and their warnings in a script.
module Tansu.PropertyTests.CommandLine.Asking

open System
open System.IO
open System.Text.RegularExpressions
open System.Threading
open Confluent.Kafka
open Expecto
open Tansu.CommandLine
open Tansu.Tool
open Tansu.PropertyTests.EndToEnd
open Tansu.PropertyTests.EndToEnd.RealBroker
open Tansu.PropertyTests.CommandLine.Running
open Tansu.PropertyTests.CommandLine.HistoryRig

/// The commands that change nothing, only add, or have another command that undoes them.
let private harmless =
    "cluster,audit,cat produce,cat consume,topic list,topic describe,topic create,topic undelete,topic restore,\
     cat get,cat resend,standby status,standby drill,standby switch,standby lost,\
     group list,group describe,schema list,schema show,schema check,schema register,lake status,transaction list,\
     schema config,config get,user create,user list,acl create,acl list,quota set,quota list,quota delete,fork list,\
     mirror,perf produce,perf consume,perf latency,profile create,profile list,profile use,dump,verify-store,broker,\
     standby detach,lake preview,top,cost,connections,connections close,support-bundle,export"
        .Split
        ','

/// The commands for stores, which refuse in a script. Checking.fs and Copying.fs test them.
let private ofStores = [ "check"; "backup"; "restore"; "fork"; "fork release"; "promote" ]

/// Each other command, with arguments that cannot be undone. The first one ends the history.
let private irreversible = [
    "cluster set-history", "0 --execute"
    "cluster add-shards", "1"
    "transaction abort", "hanging"
    "group reset-offsets", "shop --topic orders --to-earliest --execute"
    "group delete-offsets", "shop --topic orders"
    "group delete", "other"
    "topic alter", "orders --partitions 5"
    "config set", "--topic orders retention.ms=1d"
    "topic delete-records", "orders --all --execute"
    "cat delete", "keys k"
    "topic delete", "orders"
    "schema delete", "orders-value --permanent"
    "profile delete", "saved"
    "erase", ""
    "user delete", "anna"
    "acl delete", "anna"
]

/// Runs a command line. The user types `answer`; null stands for a script.
let private runWith environment (answer: string) (line: string) =
    match parseIn environment (List.ofArray (line.Split(' ', StringSplitOptions.RemoveEmptyEntries))) with
    | UseCluster(settings, asked) ->
        use output = new StringWriter()
        use error = new StringWriter()
        use answers = if isNull answer then null else new StringReader(answer)

        let code =
            ClusterCommand.RunAsync(settings, asked, "1.2.3", output, error, answers).Result

        { ExitCode = code; Output = string output; Error = string error }
    | other -> failtest $"{line}: {other}"

/// Runs a test with a cluster that has something for each command to destroy.
let private withCluster name (body: (string -> string -> Ran) -> unit) =
    testCase name (fun () ->
        use scratch = new Scratch()
        createAt Tansu.Domain.FormatLevel.Highest scratch.Store

        use broker =
            startOn scratch scratch.Store [
                "SCHEMA_REGISTRY_LISTENER_URL", "tcp://127.0.0.1:0"
                "SUPER_USERS", "User:ANONYMOUS"
            ]

        let run =
            runWith [
                "BOOTSTRAP_SERVER", broker.Bootstrap
                "SCHEMA_REGISTRY_URL", broker.Registry
                "TANSU_CONFIG_DIR", $"{scratch.Path}/config"
            ]

        File.WriteAllText($"{scratch.Path}/text.avsc", "\"string\"")
        write broker "orders" [ 0..3 ]

        for line in
            [
                "group reset-offsets shop other --topic orders --to-latest --execute"
                $"schema register orders-value {scratch.Path}/text.avsc"
                "topic create keys -c cleanup.policy=compact"
                "profile create saved"
                $"user create anna --password-file {scratch.Path}/text.avsc"
                "acl create anna --topic orders --operation read"
            ] do
            let ran = run null line
            Expect.equal ran.ExitCode 0 $"{line}: {ran.Error}"

        (Cats.cat broker.Bootstrap "v" (words "produce keys --key k")).Wait()

        let config =
            ProducerConfig(TransactionalId = "hanging", TransactionTimeoutMs = 900_000)

        use producer = Clients.producer (Clients.configure config broker.Bootstrap)
        producer.InitTransactions patience
        producer.BeginTransaction()
        producer.Produce("orders", Message(Value = [| 1uy |]))
        producer.Flush patience |> ignore
        body run)

let tests =
    testList "changes that cannot be undone" [
        testCase "every command is known to be harmless, or takes --dry-run and --execute" (fun () ->
            // ClusterFiles.fs tests the plan and the warnings of `apply`.
            // `cluster upgrade` changes only a cluster whose brokers all run an earlier release.
            let guarded = "apply" :: "cluster upgrade" :: ofStores @ List.map fst irreversible
            let all = Parsing.commands ()
            Expect.isEmpty (all |> List.except harmless |> List.except guarded) "commands that need a verdict"

            for command in guarded do
                Expect.containsAll (Parsing.flagsOf command) [ "--dry-run"; "--execute" ] command

            for line in [ "erase --yes --dry-run"; "topic delete-records t --all --execute --dry-run" ] do
                Expect.isTrue (parse (words line)).IsRefuse line)

        withCluster "a dry run and the answer no change nothing, and a script is warned" (fun run ->
            let state () = [
                for line in
                    [
                        "audit"
                        "cat delete keys k --dry-run"
                        "profile list"
                        "group reset-offsets shop --topic orders --to-current"
                        "transaction list --state Ongoing --json"
                    ] -> Regex.Replace((run null line).Output, "\"openMs\".*", "")
            ]

            for command, arguments in irreversible do
                let line, before = $"{command} {arguments}", state ()
                let dry = run null (line.Replace("--execute", "") + " --dry-run --json")

                Expect.equal
                    (dry.ExitCode, (at "executed" (json dry.Output)).GetBoolean())
                    (0, false)
                    $"{line}: {dry.Error}"

                let plansFirst = line.Contains "--execute"
                let refused = run "n" (line.Replace("--execute", ""))
                Expect.equal refused.ExitCode (if plansFirst then 0 else 1) line
                Expect.stringContains refused.Error "warning: this cannot be undone" line
                Expect.notEqual (refused.Error.Contains "Type yes") plansFirst $"{line} plans or asks"
                Expect.equal (state ()) before $"{line} has changed nothing"
                let made = run (if plansFirst then "n" else null) line
                Expect.equal made.ExitCode 0 $"{line}: {made.Error}"
                Expect.notEqual (made.Error.Contains "warning: this cannot be undone") plansFirst line
                Expect.notEqual (state ()) before $"{line} has run")

        withCluster "yes and --yes go on, and a change that can be undone asks nothing" (fun run ->
            for answer, line in
                [
                    "n", "cluster set-history 2d --execute"
                    "n", "config set --topic orders retention.ms=1d"
                    "n", "group delete other"
                    "n", "schema delete orders-value"
                    "n", "user delete anna --yes"
                    "n", "topic delete orders"
                ] do
                let ran = run answer line
                Expect.equal (ran.ExitCode, ran.Error) (0, "") line

            let erased = run "yes" "erase"
            Expect.stringContains erased.Error "can no longer be recovered: orders" "the question names the loss"
            Expect.stringStarts erased.Output "All deleted records are erased" "the result")
    ]
