/// Runs the commands of the operations pages while clients with default settings produce and consume.
module Tansu.PropertyTests.EndToEnd.Recipes

open System
open System.Text.RegularExpressions
open Expecto
open Tansu.PropertyTests
open Tansu.PropertyTests.CommandLine
open Tansu.PropertyTests.EndToEnd.RecipeRig
open Tansu.PropertyTests.EndToEnd.StandbyScene
open Tansu.PropertyTests.Waiting

let private withTraffic name (store: string) (group: string) (test: Operator -> Traffic -> unit) =
    inScene name (fun scene ->
        let operator = Operator scene
        operator.Type $"tansu --storage-engine {store} &" |> ignore
        use traffic = new Traffic(operator.Address, "orders", group)
        traffic.ExpectFlow "the start"
        test operator traffic)

let private expectAll (numbers: Set<int>) broker (topic: string) =
    Expect.isNonEmpty numbers "acknowledged records"
    Expect.isEmpty (numbers - numbersIn broker topic) $"acknowledged records that {topic} lacks"

let private deletedTopic =
    withTraffic "a deleted topic that clients re-create" "./store" "shop" (fun operator traffic ->
        let broker = operator.Broker
        traffic.Pause()
        tell broker "topic delete orders"
        until "a client re-creates the topic" (fun () -> (ask broker "topic list").Contains "orders")
        Expect.stringContains (operator.Follow "Recover a deleted topic") "replaces the empty topic" "the plan"
        traffic.ExpectFlow "the undelete"
        expectAll traffic.Acknowledged broker "orders"

        // The producer now writes to the new topic.
        let before = traffic.Acknowledged
        tell broker "topic delete orders"
        traffic.ExpectFlow "the second deletion"
        let rejected = attempt broker "topic undelete orders --execute"
        Expect.stringContains rejected.Error "has received records" "the reason"
        operator.Type(quoted "backup.md" "tansu topic undelete orders --as") |> ignore
        expectAll before broker "orders-old"
        traffic.Pause()
        expectAll (traffic.Acknowledged - numbersIn broker "orders-old") broker "orders"

        // The other choice takes the name back.
        let newer = numbersIn broker "orders"
        tell broker "topic delete orders"
        let listed = Running.json (ask broker "topic list --deleted ord --json")
        Expect.isGreaterThanOrEqual (Running.number "topics.0.offsets" listed) (int64 newer.Count) "the size"
        Expect.equal (Running.number "topics.1.bytes" listed) 0L "the size of the replaced topic"
        let id = Running.text "topics.0.id" listed
        tell broker $"topic undelete orders --id {id} --execute"
        expectAll newer broker "orders")

let private unreadRecords =
    inScene "a running consumer gets the unread records of an undeleted topic that starts above 0" (fun scene ->
        let operator = Operator scene
        operator.Type "tansu --storage-engine ./store &" |> ignore
        operator.Type "seq 100 119 | tansu cat produce orders" |> ignore
        let broker = operator.Broker
        tell broker "topic delete-records orders --before 5 --execute"
        tell broker "group reset-offsets shop --topic orders --to-offset 10 --execute"
        tell broker "topic delete orders"
        tell broker "topic create orders"
        use traffic = new Traffic(operator.Address, "orders", "shop", startsPaused = true)
        until "the member has a position in the empty topic" (fun () -> traffic.HasFetched)
        operator.Follow "Recover a deleted topic" |> ignore
        until "the member reads on" (fun () -> traffic.Consumed.Contains 119)
        Expect.equal traffic.Consumed (set [ 110..119 ]) "the records from the committed offset on")

let private pointInTime =
    withTraffic "deleted records and skipped offsets" "./store" "shop" (fun operator traffic ->
        let broker = operator.Broker

        let committed () =
            let described = Running.json (ask broker "group describe shop --json")
            string (Running.at "groups.0.offsets.0.committed" described)

        until "the group commits" (fun () -> committed () <> "")
        let before = traffic.Acknowledged
        traffic.ExpectFlow "the commit"
        let time = DateTime.UtcNow.ToString "yyyy-MM-dd'T'HH:mm:ss.fff'Z'"

        let command start =
            (quoted "backup.md" start).Replace("-10m", time)

        tell broker "topic delete-records orders --all --execute"
        operator.Type(command "tansu topic restore orders") |> ignore
        expectAll before broker "orders-before"

        let reset = command "tansu group reset-offsets shop"
        Expect.stringContains (operator.Type $"! {reset} 2>&1") "member" "a reset needs an empty group"
        traffic.ExpectFlow "the restore"
        traffic.Leave()
        Expect.stringContains (operator.Type reset) "orders" "the new offsets")

let private lostStore =
    withTraffic "a backup replaces a lost store" "/var/lib/tansu/store" "shop" (fun operator traffic ->
        operator.Follow "Back up a cluster" |> ignore
        traffic.ExpectFlow "the first backup"
        let before = traffic.Acknowledged
        operator.Follow "Back up a cluster" |> ignore
        traffic.ExpectFlow "the second backup"
        operator.Broker.Process.Kill()
        operator.Type "rm -r /var/lib/tansu/store" |> ignore
        operator.Follow "Restore from a backup" |> ignore
        operator.Type "tansu --storage-engine /var/lib/tansu/store &" |> ignore
        traffic.ExpectFlow "the restore"
        expectAll before operator.Broker "orders")

let private firstAcl =
    withTraffic "a user for Prometheus" "./store --super-users User:ANONYMOUS" "shop" (fun operator traffic ->
        for line in linesOf "Authentication" do
            operator.Type $"echo long-enough-secret | {line}" |> ignore

        traffic.ExpectFlow "the first ACL")

/// The recipes that need preparation, and so have a test of their own. The tests of the image run its container.
let elsewhere =
    [
        "Recover a deleted topic"
        "Back up a cluster"
        "Restore from a backup"
        "Authentication"
        "Access token"
        "Grant on-call access"
    ]
    @ Runbook.headings

/// Replaces the examples in a line, answers its question, and shortens its duration.
let adapt (operator: Operator) (line: string) =
    let first (path: string) (command: string) =
        Running.text path (Running.json (operator.Type $"tansu {command} --json"))

    let listener () =
        let url = $"tcp://127.0.0.1:{Machine.freePort ()}"
        $"{url} --listener-url {url}"

    let release () =
        operator.Other.Process.Kill()
        first "holds.0.id" "fork list s3://bucket/prod" + " --execute"

    [
        "localhost:9100", lazy $"localhost:{operator.Broker.MetricsPort}"
        "curl ", lazy "curl --fail --noproxy localhost "
        @"tcp://broker-\d:9092", lazy (listener ())
        "--at -10m", lazy "--at now --execute"
        "--keep 1d", lazy "--keep 1d --execute"
        @"(?<=fork release \S+ )\S+", lazy (release ())
        @"(?<=connections close )\S+", lazy (first "connections.0.id" "connections rdkafka")
        "--duration 30s", lazy "--duration 1s"
        @"(?<=verify-store )\S+ --cluster", lazy "s3://bucket/prod --rounds 3"
    ]
    |> List.fold (fun line (pattern, text) -> Regex.Replace(line, pattern, MatchEvaluator(fun _ -> text.Value))) line

let private routine =
    withTraffic "all other recipes leave the clients unharmed" "s3://bucket/prod" "billing" (fun operator traffic ->
        List.iter Machine.need [ "curl"; "jq" ]
        tell operator.Broker "topic create greetings"
        traffic.Pause()
        let early = traffic.Acknowledged

        for recipe in recipes () do
            if not (List.contains recipe.heading elsewhere) then
                traffic.ExpectFlow $"the recipe before {recipe.page}, {recipe.heading}"

                for line in stepsOf recipe do
                    operator.Type(adapt operator line) |> ignore

                    if line.StartsWith "tansu --" then
                        expectAll early operator.Other "orders"

        for start in [ "tansu check STORE"; "tansu check STORE --repair" ] do
            operator.Type((quoted "corruption.md" start).Replace("STORE", "s3://bucket/prod"))
            |> ignore

        traffic.ExpectFlow "all recipes"
        let all = traffic.Acknowledged
        expectAll all operator.Broker "orders"
        until "the member has skipped nothing" (fun () -> Set.isSubset (all - early) traffic.Consumed))

let tests =
    testList "recipes" [
        deletedTopic
        unreadRecords
        pointInTime
        lostStore
        firstAcl
        routine
        Runbook.tests
    ]
