/// The commands that go back in a cluster's history through a broker, against real brokers.
module Tansu.PropertyTests.CommandLine.Undoing

open System
open System.Threading
open Expecto
open Tansu.Client
open Tansu.Client.Operations
open Tansu.Codec
open Tansu.Codec.Messages
open Tansu.CommandLine
open Tansu.PropertyTests
open Tansu.PropertyTests.EndToEnd.RealBroker
open Tansu.PropertyTests.Stores
open Tansu.PropertyTests.CommandLine.Running
open Tansu.PropertyTests.CommandLine.HistoryRig

/// Returns the committed offsets of a group, by topic and partition.
let private committed broker (group: string) = [
    for one in (at "groups.0.offsets" (json (tell broker $"group describe {group} --json"))).EnumerateArray() ->
        text "topic" one, number "committed" one
]

let private withClient (broker: RealBroker) (action: KafkaClient -> 'result) =
    match parse [ "cluster"; "-b"; broker.Bootstrap ] with
    | UseCluster(settings, _) ->
        let client = Tansu.Tool.Connecting.Clients.ClientOf(settings, "1.2.3")

        try
            action client
        finally
            client.DisposeAsync().AsTask().Wait()
    | other -> failtest $"{other}"

let private undeleting broker =
    tell broker "topic create orders --config retention.ms=9d" |> ignore
    write broker "orders" [ 0..11 ]

    tell broker "group reset-offsets shop --topic orders --to-offset 2 --execute"
    |> ignore

    nextMillisecond ()
    tell broker "topic delete orders" |> ignore
    let deletedAt = timeOf broker "delete topic"
    let listed = List.last (cells (tell broker "topic list --deleted"))
    Expect.equal (listed[0], listed[1], listed[3]) ("orders", "4", deletedAt) "the deleted topic"
    Expect.equal (tell broker "topic list --deleted other") "" "a pattern chooses"
    Expect.stringContains (refuse broker "topic undelete order") "no deleted topic named order" "a typo"
    Expect.stringContains (refuse broker "topic undelete orders --as __consumer_offsets") "internal" "a name of Kafka"
    Expect.stringContains (refuse broker "topic undelete orders --as a/b") "POLICY_VIOLATION" "no valid name"

    let plan = tell broker "topic undelete orders"

    for part in
        [
            "partitions 4, offsets 12"
            "retention.ms=777600000"
            "groups with committed offsets: shop"
            "--execute"
        ] do
        Expect.stringContains plan part "the plan"

    Expect.equal (tell broker "topic list orders") "" "a plan changes nothing"
    let made = json (tell broker "topic undelete orders --execute --json")
    Expect.equal ((at "executed" made).GetBoolean(), text "groups.0" made) (true, "shop") "the result"
    Expect.equal (read broker "orders") [ 0..11 ] "the records"
    Expect.stringContains (tell broker "config get --topic orders") "777600000" "the configs"
    Expect.equal (committed broker "shop") (List.replicate 4 ("orders", 2L)) "the group's offsets"
    Expect.equal (tell broker "topic list --deleted") "" "no longer deleted"
    Expect.stringContains (tell broker "audit restore") $"from orders as of {deletedAt}" "the audit trail"

    // The group's offsets of that time belong to the old topic id.
    let reset scope =
        (Running.run broker.Bootstrap (words $"group reset-offsets shop {scope} --as-of {deletedAt}")).Result

    let all, named = reset "--all-topics", reset "--topic orders:1"
    Expect.equal (all.ExitCode, named.ExitCode) (1, 0) "only a named topic counts"
    Expect.all [ all; named ] _.Error.Contains("topic orders has been deleted since") "both say so"
    Expect.equal ((cells named.Output)[1]) (words "shop orders 1 2 2") "the named partition"

let private restoring broker =
    write broker "visits" [ 0..7 ]
    nextMillisecond ()
    tell broker "topic delete-records visits --all --execute" |> ignore
    write broker "visits" [ 8..9 ]
    let line = $"""topic restore visits --at {timeOf broker "delete records"}"""
    Expect.stringContains (refuse broker line) "Choose another name with --as" "the name is taken"
    tell broker $"{line} --as before --execute" |> ignore
    Expect.equal (read broker "before", read broker "visits") ([ 0..7 ], [ 8..9 ]) "as before the audit entry"

    Expect.isMatch
        (tell broker "config get --topic before")
        @"(?ms)^retention\.bytes +-1 .*^retention\.ms +-1 "
        "the copy keeps its records"

    Expect.isMatch (tell broker "topic restore visits --at now --as x") @"with --at \S+Z --execute" "a fixed time"

    tell broker "group reset-offsets counter --topic visits:0 --to-latest --execute"
    |> ignore

    nextMillisecond ()

    for copy, flags in [ "scratch", " --without-offsets"; "twin", "" ] do
        tell broker $"topic restore visits --at now --as {copy} --execute{flags}"
        |> ignore

        Expect.equal (read broker copy) [ 8..9 ] "the records of the copy"

    Expect.equal (List.map fst (committed broker "counter")) [ "twin"; "visits" ] "the topics with an offset"

    for time, reason in [ "-1d", "did not exist"; "2999-01-01", "is in the future" ] do
        Expect.stringContains (refuse broker $"topic restore visits --at {time} --as x") reason time

let private resetting broker =
    write broker "jobs" [ 0..11 ]

    tell broker "group reset-offsets workers --topic jobs:0,1 --to-offset 1 --execute"
    |> ignore

    nextMillisecond ()
    tell broker "group delete workers" |> ignore
    let asOf = $"""--as-of {timeOf broker "delete group"}"""

    tell broker "group reset-offsets workers --topic jobs:0,2 --to-latest --execute"
    |> ignore

    tell broker $"group reset-offsets workers --all-topics {asOf}" |> ignore
    Expect.equal (committed broker "workers") [ "jobs", 3L; "jobs", 3L ] "a plan changes nothing"

    tell broker $"group reset-offsets workers --all-topics {asOf} --execute"
    |> ignore

    Expect.equal (committed broker "workers") [ "jobs", 1L; "jobs", 1L; "jobs", 3L ] "those of that time"

let private repeating (broker: RealBroker) =
    let id, nowMs = Guid.NewGuid(), DateTimeOffset.UtcNow.ToUnixTimeMilliseconds()

    let describe (kind: sbyte) (key: string) (client: KafkaClient) =
        KafkaAdmin(client).DescribeKeyAsync(kind, string id, key, CancellationToken.None).GetAwaiter().GetResult()

    let restore = Tansu.Client.Operations.RestoreTopic("jobs", "once", nowMs, true)

    let run (client: KafkaClient) =
        OperationJson.Write(OperationClient(client, JobId = id).RunAsync(restore, CancellationToken.None).Result)

    Expect.throwsC
        (fun () ->
            withClient broker (describe OperationForm.OperationType (OperationJson.Write restore))
            |> ignore)
        (fun refusal -> Expect.stringContains refusal.Message "has not started" "DescribeConfigs starts no change")

    Expect.equal (withClient broker run) (withClient broker run) "a repeated request gets the same answer"
    Expect.hasLength (cells (tell broker "audit restore once")) 2 "one restore, below the heading"

let private setting broker =
    let length () =
        number "history.lengthMs" (json (tell broker "cluster --json"))

    Expect.isMatch
        (tell broker "cluster")
        @"(?m)^recovery window 1h \(the default\), back to \S+Z, about \d"
        "the overview"

    Expect.stringContains (tell broker "cluster set-history 25h") "stay in the store 1d longer" "the price"
    Expect.equal (length ()) 3_600_000L "a plan changes nothing"
    tell broker "cluster set-history 7d --execute" |> ignore
    Expect.equal (length ()) 604_800_000L "the new length"
    Expect.stringContains (tell broker "cluster set-history 0") "discards the recovery points from" "the loss"
    tell broker "cluster set-history default --execute" |> ignore
    Expect.equal (length ()) 3_600_000L "the default again"
    Expect.stringContains (tell broker "audit history") "default (was 604800000 ms)" "the audit trail"

let private mistakes =
    testCase "a deleted topic, deleted records and a group's offsets come back"
    <| fun () ->
        use scratch = new Scratch()
        use broker = startOn scratch scratch.Store []

        for part in [ undeleting; restoring; resetting; repeating; setting ] do
            part broker

/// Variables with which a broker requires a login, and has the user `root` with the password `pass-word`.
let private secured = [
    "LISTENER_URL", "sasl+tcp://127.0.0.1:0"
    "ADMIN_USER", "root"
    "ADMIN_PASSWORD", "pass-word"
]

let private permissions =
    testCase "the history needs ALTER on the cluster, and changes are audited with their user"
    <| fun () ->
        use scratch = new Scratch()
        use broker = startOn scratch scratch.Store secured

        let expect exitCode user line =
            (expectAs broker.Bootstrap "pass-word" exitCode user line).Result

        IO.File.WriteAllText($"{scratch.Path}/password", "pass-word")

        for line in
            [
                $"user create anna --password-file {scratch.Path}/password"
                "acl create anna --topic * --group * --operation all"
                "acl create anna --cluster --operation describe,describe-configs,alter-configs"
                "topic create gone kept"
                "topic delete gone"
            ] do
            expect 0 "root" line |> ignore

        for line in
            [
                "topic list --deleted"
                "topic undelete gone --execute"
                "topic restore kept --at now --as copy --execute"
                "group reset-offsets g --all-topics --as-of now"
                "cluster set-history 0 --execute"
            ] do
            Expect.stringContains (expect 1 "anna" line).Error "needs an ACL for Alter on the cluster" line

        let shown = expect 0 "anna" "cluster"

        Expect.equal
            (shown.Output.Contains "recovery window", shown.Error)
            (false, "")
            "the overview is as without a history"

        expect 0 "root" "acl create anna --cluster --operation alter" |> ignore
        expect 0 "anna" "topic undelete gone --execute" |> ignore
        Expect.isMatch (expect 0 "root" "audit").Output "User:anna .* restore topic +gone" "the author"

let private slowStore =
    testCase
        "a slow store gives progress, a failing one leaves the audit working, and --erase-within limits the history"
    <| fun () ->
        use scratch = new Scratch()
        use mock = new S3Mock.S3Mock(S3Mock.ordinary)

        use broker =
            startOn
                scratch
                "s3://test/a"
                (("ERASE_WITHIN", "1d") :: Map.toList (S3Server.environment (mock.Endpoint 0)))

        let isOfHolds (request: S3Mock.S3Request) =
            request.query.TryFind "prefix" |> Option.exists _.Contains("holds/")

        // The store answers only after the client has got three reports of progress.
        use steps = new CountdownEvent 3

        mock.Rule <-
            fun request ->
                if isOfHolds request then
                    steps.Wait patience |> ignore

                S3Mock.Serve

        let onStep _ =
            if not steps.IsSet then
                steps.Signal() |> ignore

        let history =
            withClient broker (fun client ->
                OperationClient(client, OnStep = Action<string> onStep)
                    .RunAsync(DescribeHistory(), CancellationToken.None)
                    .Result)

        Expect.equal (steps.IsSet, history.LengthMs) (true, 3_600_000L) "the answer after the progress"
        mock.Rule <- fun _ -> S3Mock.Serve
        Expect.stringContains (tell broker "cluster set-history 7d --execute") "allows only 5.5h" "the plan"

        Expect.stringContains
            (tell broker "cluster")
            "recovery window 5.5h (--erase-within does not allow 7d)"
            "the overview"

        mock.Rule <-
            fun request ->
                if isOfHolds request then
                    S3Mock.Refuse(403, "AccessDenied")
                else
                    S3Mock.Serve

        Expect.stringContains (tell broker "audit") "set history" "the audit trail"
        let shown = (Running.run broker.Bootstrap [ "cluster" ]).Result
        Expect.equal shown.ExitCode 0 "the overview"
        Expect.stringContains shown.Error "the recovery window is omitted: the broker cannot read" "its notice"

let private otherBroker =
    testCase "a broker that is not Tansu is named as the cause"
    <| fun () ->
        let invalid =
            DescribeConfigsResponse.DescribeConfigsResult(ErrorCode = ErrorCode.InvalidRequest)

        use broker =
            new FakeBrokers.FakeBroker(fun request ->
                Tasks.Task.FromResult(
                    if request.ApiKey = ApiKeys.ApiVersions then
                        FakeBrokers.allVersions () |> FakeBrokers.answer request
                    else
                        DescribeConfigsResponse(Results = [| invalid |]) |> FakeBrokers.answer request
                ))

        Expect.stringContains (fail broker.Bootstrap (words "topic undelete a")).Result "it is not Tansu" "the cause"
        let rejoin = words "group reset-offsets g --all-topics --to-latest --rejoin"
        Expect.stringContains (fail broker.Bootstrap rejoin).Result "does not support --rejoin" "a plan fails too"

let tests =
    testList "undoing" [ mistakes; otherBroker; Tier.all permissions; Tier.all slowStore ]
