/// The pair as the stores record it, when flags are missing and stores cannot be read.
module Tansu.PropertyTests.EndToEnd.RecordedPair

open System.IO
open Expecto
open Tansu.PropertyTests.EndToEnd.RealBroker
open Tansu.PropertyTests.EndToEnd.StandbyScene
open Tansu.PropertyTests.Stores
open Tansu.PropertyTests.Waiting

let private expectExit (scene: Scene) (code: int) (line: string) (text: string) =
    let variables =
        ("LISTENER_URL", "tcp://127.0.0.1:0")
        :: Map.toList (S3Server.environment (scene.Mock.Endpoint 0))

    let ended = (run scene.Path variables (List.ofArray (line.Split ' '))).Result
    Expect.stringContains (ended.output + ended.error) text line
    Expect.equal ended.exitCode code line

let private fill (scene: Scene) (flags: string) =
    let broker = scene.Start flags
    send broker [ "one" ]
    awaitStandby broker
    Expect.stringContains (attempt broker "standby detach --execute").Error "still replicating to" "a standby in use"
    broker.Process.Terminate() |> ignore

let private neglected =
    inScene "a broker without the flag reports the standby until it is detached" (fun scene ->
        let own = $"--storage-engine file://{scene.Path}/a"
        fill scene $"{own} --standby-store s3://test/replaced"
        fill scene $"{own} --standby-store s3://test/b"
        let broker = scene.Start own
        until "the warning" (fun () -> broker.Process.Log.Contains "has the standby s3://test/b")
        tell broker "standby detach"
        Expect.equal (attempt broker "standby status --check").ExitCode 1 "the status"
        Expect.stringContains (attempt broker "cluster").Output "s3://test/b" "the problem"
        let erased = attempt broker "erase --execute"
        Expect.equal erased.ExitCode 1 "the standby keeps the records"
        Expect.stringContains erased.Output "former standby s3://test/replaced" "the earlier standby"

        tell broker "standby detach --execute"
        Expect.isFalse ((ask broker "cluster").Contains "s3://test/b") "no problem"
        Expect.stringContains (ask broker "audit") "detach standby" "the audit trail"
        Expect.stringContains (ask broker "erase --execute") "former standby s3://test/b" "the detached standby"

        for former in [ "b"; "replaced" ] do
            expectExit scene 1 $"backup s3://test/{former} s3://test/backup --execute" "was detached from"

        broker.Process.Terminate() |> ignore
        scene.Run "promote s3://test/b --yes" |> ignore
        send (scene.Start own) [ "not fenced" ])

let private replaced =
    inScene "during a rolling replacement both standbys are updated, and no switchover starts" (fun scene ->
        let first = scene.Start bothStores
        send first [ "one" ]
        awaitStandby first
        let second = scene.Start "--storage-engine s3://test/a --standby-store s3://test/c"
        until "the link" (fun () -> second.Metric "tansu_link_peers" = 1.0)
        send second [ "two" ]
        List.iter awaitStandby [ first; second ]
        scene.Run "standby drill s3://test/c" |> ignore
        Expect.stringContains (attempt second "standby switch --execute").Error "the same --standby-store" "rejected")

let private unreadable =
    inScene "no cluster is created while the standby cannot be read" (fun scene ->
        let expectRejected standby =
            let line =
                $"broker --storage-engine file://{scene.Path}/new --standby-store {standby}"

            expectExit scene 1 line "may hold the cluster"

        fill scene $"--storage-engine s3://test/a --standby-store file://{scene.Path}/b"
        File.Delete $"{scene.Path}/b/cluster"
        expectRejected $"file://{scene.Path}/b"
        expectRejected "s3://missing/b"
        scene.Mock.Rule <- fun _ -> S3Mock.Refuse(403, "AccessDenied")
        expectRejected "s3://test/b"
        Expect.isFalse (Directory.Exists $"{scene.Path}/new") "nothing was created")

let private roles =
    inScene "commands report the role of a store, and a fenced store updates no backup" (fun scene ->
        fill scene bothStores
        expectExit scene 0 "dump --storage-engine s3://test/b" "is a standby of s3://test/a"
        expectExit scene 0 "backup s3://test/b s3://test/backup --yes" "is a standby of s3://test/a"
        scene.Run "promote s3://test/b --yes" |> ignore
        let broker = scene.Start bothStores
        until "the fence" (fun () -> broker.Process.Log.Contains "predates a failover")

        for code, line in
            [
                0, "fork list s3://test/a"
                0, "dump s3://test/a"
                0, "check s3://test/a"
                0, "fork s3://test/a s3://test/new --dry-run"
                1, "standby drill s3://test/a"
                1, "backup s3://test/a s3://test/new --execute"
                0, "restore s3://test/a s3://test/new --execute"
            ] do
            expectExit scene code line "was fenced by a failover to s3://test/b"

        expectExit scene 1 "restore s3://test/a s3://test/backup --yes" "has moved from the source")

let private policies =
    inScene "a lifecycle rule is a problem, and an erasure reports versioning" (fun scene ->
        let expiry =
            "x-amz-expiration", "expiry-date=\"Fri, 21 Dec 2040 00:00:00 GMT\", rule-id=\"tidy\""

        let isMissing key =
            key <> "" && not (List.contains key scene.Mock.Keys)

        let noKey = "<Error><Code>NoSuchKey</Code></Error>"B

        scene.Mock.Rule <-
            fun request ->
                if request.method = "PUT" && request.key.EndsWith "standby/locations" then
                    S3Mock.Instead(LoopbackHttp.Reply(200, [ "ETag", "\"1\""; expiry ], [||]))
                elif request.method = "GET" && isMissing request.key then
                    S3Mock.Instead(LoopbackHttp.Reply(404, [ "x-amz-delete-marker", "true" ], noKey))
                else
                    S3Mock.Serve

        let broker =
            scene.Start $"--storage-engine file://{scene.Path}/a --standby-store s3://test/b"

        awaitStandby broker
        Expect.stringContains (attempt broker "cluster").Output "tidy" "the rule"
        Expect.stringContains (attempt broker "erase --dry-run").Output "keeps versions" "the plan")

let tests =
    testList "the recorded pair" [ neglected; replaced; unreadable; roles; policies ]
