/// `tansu restore` and `tansu fork`, beside real brokers.
module Tansu.PropertyTests.CommandLine.Copying

open System.IO
open System.Text.RegularExpressions
open System.Threading
open Expecto
open Tansu.CommandLine
open Tansu.PropertyTests
open Tansu.PropertyTests.EndToEnd
open Tansu.PropertyTests.EndToEnd.RealBroker
open Tansu.PropertyTests.Stores
open Tansu.PropertyTests.CommandLine.Running
open Tansu.PropertyTests.CommandLine.HistoryRig

let private wrongUsage =
    testCase "wrong usage names its cause, and never a password"
    <| fun () ->
        let secret = "postgres://anna:SECRET@127.0.0.1:1/d"

        for line, cause in
            [
                $"restore {secret}", "two stores are required"
                $"restore {secret} memory://", "the target: memory:// cannot be read"
                "fork null:// b", "the source: null:// cannot be read"
                "restore redis://anna:SECRET@host b", "the source is not a valid store"
                "restore a postgres:/anna:SECRET@host/d", "the target is not a valid store"
                "restore a anna:SECRET@host/d", "the target is not a valid store"
                $"restore a b --at {secret}", "--at: 'postgres://…'"
                "restore a b --at=postgres://host/d?password=SECRET", "--at: 'postgres://…'"
                $"restore a b --storage-engine {secret}", "unrecognized argument: '--storage-engine'"
                $"restore a b --to={secret}", "unrecognized argument"
                $"cluster {secret}", "unknown command"
                "restore a b --at 10m", "-10m for ten minutes ago"
                "restore a b --keep 1d", "unrecognized argument: '--keep'"
                "restore a b --yes --dry-run", "--execute and --dry-run are mutually exclusive"
                "fork a b --keep 0", "from 1s to 366d"
                "fork", "two stores are required"
                "fork list", "one store is required"
                $"fork release a {secret}", "an id from `tansu fork list`"
                "cluster set-history 7", "such as 12h or 7d"
                "topic restore a --as b", "--at is required"
            ] do
            match parse (words line) with
            | Refuse(text, 2) ->
                Expect.stringContains text cause line
                Expect.isFalse (text.Contains "SECRET") text
            | other -> failtest $"{line}: {other}"

let private wrongPlaces =
    testCase "stores that overlap or hold no cluster are refused, and nothing is written"
    <| fun () ->
        use scratch = new Scratch()
        let a = $"{scratch.Path}/a"

        for line, cause in
            [
                $"restore {a} file://{a}/", "the target is the source"
                $"fork {a} {a}/../a/b", "the target is inside the source"
                $"restore {a} {scratch.Path}", "the target contains the source"
                $"restore {a} {a}b/c --data-store {a}b", "is inside the source's data store"
                $"restore {a} s3://key:SECRET@bucket", "contains credentials"
                $"restore {a} {a}b", a
                $"restore {scratch.Path} {scratch.Path}-b", scratch.Path
            ] do
            let said = onStores null 1 $"{line} --yes"
            Expect.stringContains said cause line
            Expect.isFalse (said.Contains "SECRET") said

        Expect.isEmpty (Directory.GetFileSystemEntries scratch.Path) "files"

let private forking =
    testCase "a fork has its parent's records and its own, until it is released or the parent erases"
    <| fun () ->
        use scratch = new Scratch()
        let store, trial = $"{scratch.Path}/store", $"{scratch.Path}/100%%41"
        use parent = startOn scratch scratch.Store []
        write parent "orders" [ 0..7 ]

        // The records of an undeleted topic are in objects, which a fork has to read from its parent.
        tell parent "topic delete orders" |> ignore
        tell parent "topic undelete orders --execute" |> ignore
        write parent "orders" [ 8..9 ]
        nextMillisecond ()
        tell parent "topic delete orders" |> ignore
        let line = $"""fork {store} {trial} --at {timeOf parent "delete topic"} --keep 1d"""

        Expect.stringContains (onStores null 0 $"{line} --dry-run") "topics 1, groups 0" "the plan"
        Expect.stringContains (onStores null 1 line) "--execute to apply the plan" "a script"
        Expect.stringContains (onStores "no" 1 line) "nothing was changed" "no consent"
        Expect.equal (Directory.Exists trial, onStores null 0 $"fork list {store}") (false, "") "nothing has changed"

        let url =
            Regex.Match(onStores "yes" 0 line, @"tansu --storage-engine (\S+)\n\z").Groups[1].Value

        Expect.isTrue (Directory.Exists trial) "a path is taken as it is"
        Expect.stringContains (onStores null 1 $"{line} --yes") "already holds a cluster" "the same target again"
        tell parent "topic undelete orders --execute" |> ignore
        use fork = startOn scratch url []
        write fork "orders" [ 10..13 ]
        Expect.equal (read fork "orders", read parent "orders") ([ 0..13 ], [ 0..9 ]) "the records of both"

        let id = text "holds.0.id" (json (onStores null 0 $"fork list {store} --json"))
        Expect.isMatch (tell parent "audit fork") "Local:.* fork cluster " "the parent's audit trail"
        Expect.stringContains (tell fork "audit fork") "fork from" "the fork's audit trail"
        Expect.isMatch (tell parent "cluster") $"{id} +fork " "the overview"
        onStores null 1 $"fork release {store} {id}" |> ignore
        onStores null 0 $"fork release {store} {id} --yes" |> ignore
        Expect.stringContains (onStores null 1 $"fork release {store} {id} --yes") "has no fork" "released"
        fork.Kill()
        let again = (RealBroker.run scratch.Path (settings url) []).Result
        Expect.equal again.exitCode 1 "a released fork does not start"
        Expect.stringContains (again.output + again.error) "is no longer usable" "the reason"

        let backUp flags =
            json (onStores null 0 $"restore {store} {scratch.Path}/backup --yes --json{flags}")

        let first = backUp " --no-check"
        let renewed = backUp ""
        Expect.equal (at "checkedBytes" first).ValueKind System.Text.Json.JsonValueKind.Null "no check"
        Expect.equal (number "replacedMomentMs" renewed) (number "momentMs" first) "a backup is renewed"
        Expect.equal (number "checkedBytes" renewed) (number "bytes" renewed) "the check reads all records"
        Expect.equal (number "copiedBytes" renewed, number "copiedBytes" first > 0L) (0L, true) "nothing is new"

        let second =
            json (onStores null 0 $"fork {store} {scratch.Path}/second --yes --json")

        let erased = tell parent "erase"
        Expect.isMatch erased $"""(?s)Delete their stores.*{text "forkId" second} .*/second""" "erase names the fork"
        Expect.equal (onStores null 0 $"fork list {store}") "" "no fork is left"

/// Waits until a broker has finished two more maintenance runs.
let private awaitRuns (broker: RealBroker) =
    for _ in 1..2 do
        let before = Regex.Count(broker.Log, "compacted shard")

        Waiting.until "a maintenance run" (fun () ->
            write broker "busy" [ 0 ]
            Regex.Count(broker.Log, "compacted shard") > before)

let private pastRetention (command: string) =
    testCase $"a {command} names the topics that are past their retention, and keeps their records across a restart"
    <| fun () ->
        use scratch = new Scratch()
        let copy, often = $"{scratch.Path}/copy", [ "COMPACTION_INTERVAL", "100" ]
        use source = startOn scratch scratch.Store often
        let old = """{"partition":0,"value":"0","timestamp":1000}"""
        tell source "topic create mixed --config retention.ms=-1" |> ignore
        (Cats.cat source.Bootstrap old (words "produce mixed --json --keep-partitions")).Wait()
        write source "mixed" [ 4 ]
        write source "fresh" [ 0 ]
        awaitRuns source
        source.Kill()

        // The second broker has no time for maintenance, so the old record stays in its chunk.
        use source = startOn scratch scratch.Store []
        tell source "topic alter mixed --config retention.ms=1d" |> ignore
        source.Kill()

        let line = $"{command} {scratch.Path}/store {copy}"
        Expect.stringContains (onStores null 0 $"{line} --dry-run") "past their retention: mixed\n" "the plan"
        Expect.equal (text "topicsPastRetention.0" (json (onStores null 0 $"{line} --yes --json"))) "mixed" "JSON"

        for _ in 1..2 do
            use broker = startOn scratch copy often
            awaitRuns broker
            Expect.equal (read broker "mixed") [ 0; 4 ] "the records"
            Expect.stringContains broker.Log "nothing expires for" "the log"
            broker.Kill()

let private resuming =
    testCase "a restore into S3 has users, ACLs and schemas, and goes on after a stop and a kill"
    <| fun () ->
        use scratch = new Scratch()
        use mock = new S3Mock.S3Mock(S3Mock.ordinary)
        let aws = Map.toList (S3Server.environment (mock.Endpoint 0))
        let withRegistry = [ "SCHEMA_REGISTRY_LISTENER_URL", "tcp://127.0.0.1:0" ]

        let schema (broker: RealBroker) (user: string) (line: string) =
            let url = broker.Registry
            let login = [ "SCHEMA_REGISTRY_USER", user; "SCHEMA_REGISTRY_PASSWORD", "pass-word" ]

            let ran =
                (runIn (if user = "" then [] else login) (words $"schema {line} --registry {url}")).Result

            Expect.equal ran.ExitCode 0 ran.Error
            ran.Output

        use source =
            startOn scratch scratch.Store (("SUPER_USERS", "User:ANONYMOUS") :: withRegistry)

        File.WriteAllText($"{scratch.Path}/password", "pass-word")
        File.WriteAllText($"{scratch.Path}/schema.avsc", "\"long\"")
        schema source "" $"register orders-value {scratch.Path}/schema.avsc" |> ignore
        write source "orders" [ 0..7 ]

        // An undelete gives each shard an object.
        for line in
            [
                "topic delete orders"
                "topic undelete orders --execute"
                $"user create anna --password-file {scratch.Path}/password"
                "acl create anna --topic orders --operation read"
            ] do
            tell source line |> ignore

        let restore = words "restore store s3://test/copy --yes"

        let objects () =
            mock.Keys |> List.filter _.Contains("blobs/data/")

        // The store holds the first object of the second shard back, until the tool has got a signal.
        let interrupt (signal: string) =
            let arrived, signalled = new ManualResetEventSlim(), new ManualResetEventSlim()

            mock.Rule <-
                fun request ->
                    if request.method = "PUT" && request.key.Contains "blobs/data/shard-1/" then
                        arrived.Set()
                        signalled.Wait patience |> ignore
                        S3Mock.Refuse(503, "SlowDown")
                    else
                        S3Mock.Serve

            let running =
                runBy ([ "sh"; "-c"; "echo $$ > pid; exec \"$@\""; "sh" ] @ tansu) scratch.Path aws restore

            Expect.isTrue (arrived.Wait patience) "the restore reaches the second shard"
            let pid = File.ReadAllText($"{scratch.Path}/pid").Trim()
            (shell "sh" [ "-c"; $"kill -{signal} {pid}" ] "").Wait()
            signalled.Set()
            running.Result

        let holds () =
            cells (onStores null 0 $"fork list {scratch.Store}") |> List.map (List.item 1)

        let stopped = interrupt "TERM"
        Expect.equal (stopped.exitCode, holds ()) (1, []) "a stop takes the hold back"
        Expect.stringContains stopped.error "the same command to resume" "the way on"
        interrupt "KILL" |> ignore
        Expect.equal (holds ()) [ "KIND"; "restore" ] "a kill leaves the hold"

        let copied = objects ()
        Expect.isNonEmpty copied "the first shard's objects"
        mock.Rule <- fun _ -> S3Mock.Serve
        write source "orders" [ 8..9 ]
        mock.Forget()
        let finished = (RealBroker.run scratch.Path aws restore).Result
        Expect.equal finished.exitCode 0 finished.error
        Expect.stringContains finished.output "nothing is corrupt or missing" "the check"
        Expect.stringEnds finished.output "tansu --storage-engine s3://test/copy\n" "the next step"

        for request in mock.Requests |> List.filter (fun request -> request.method = "PUT") do
            Expect.isFalse (copied |> List.exists _.EndsWith(request.key)) $"{request.key} is copied again"

        use copy =
            startOn
                scratch
                "s3://test/copy"
                (aws
                 @ withRegistry
                 @ [ "LISTENER_URL", "sasl+tcp://127.0.0.1:0"; "SUPER_USERS", "User:root" ])

        let ran =
            RealBroker.run
                scratch.Path
                [ "BOOTSTRAP_USER", "anna"; "BOOTSTRAP_PASSWORD", "pass-word" ]
                (words $"cat consume orders -b sasl+tcp://{copy.Bootstrap}")

        Expect.equal (List.sort (cells ran.Result.output)) [ for value in 0..9 -> [ string value ] ] ran.Result.error
        Expect.stringContains (schema copy "anna" "show orders-value") "long" "the schema"

let tests =
    testList "copying" [
        wrongUsage
        wrongPlaces
        Tier.all forking
        Tier.all resuming
        Tier.ci (pastRetention "restore")
        Tier.all (pastRetention "fork")
    ]
