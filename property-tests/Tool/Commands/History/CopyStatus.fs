/// The standby's lag and the last backup, wherever an operator looks for them.
module Tansu.PropertyTests.CommandLine.CopyStatus

open System.IO
open System.Net.Http
open System.Text.RegularExpressions
open Expecto
open Tansu.PropertyTests.EndToEnd
open Tansu.PropertyTests.EndToEnd.RealBroker
open Tansu.PropertyTests.Stores
open Tansu.PropertyTests.CommandLine.Running
open Tansu.PropertyTests.CommandLine.HistoryRig

let private page (broker: RealBroker) (path: string) =
    let address = Regex.Match(broker.Log, @"Metrics and health on tcp://([\d.:]+)")
    use http = new HttpClient(Timeout = patience)
    http.GetStringAsync($"http://{address.Groups[1].Value}{path}").Result

let private everywhere () =
    use scratch = new Scratch()

    use broker =
        startOn scratch scratch.Store [
            "METRICS_LISTENER_URL", "tcp://127.0.0.1:0"
            "STANDBY_STORE", $"file://{scratch.Path}/standby"
            "MEMORY_LIMIT", "512MiB"
        ]

    let shows (text: string) () = (tell broker "cluster").Contains text
    write broker "orders" [ 1 ]
    broker.Until("the lag is shown", shows "standby lag ")

    onStores null 0 $"restore {scratch.Store} {scratch.Path}/restored --yes"
    |> ignore

    let backup = $"backup {scratch.Store} {scratch.Path}/backup --json"
    onStores null 0 $"{backup} --dry-run" |> ignore
    broker.Until("neither a restore nor a plan counts", shows "no backup recorded")
    Expect.isFalse ((page broker "/metrics").Contains "\ntansu_backup_") "a sample without a backup"

    for _ in 1..2 do
        let momentMs = number "momentMs" (json (onStores null 0 $"{backup} --yes"))

        broker.Until(
            "the backup is shown",
            fun () -> number "lastBackupMs" (json (tell broker "cluster --json")) = momentMs
        )

        Expect.isMatch (tell broker "cluster") @"last backup \d+m?s ago" "the text"
        Expect.stringContains (page broker "/metrics") $"tansu_backup_timestamp_seconds {momentMs / 1000L}\n" "metrics"
        Expect.isMatch (page broker "/api/overview") $"lastBackupMs.:{momentMs},.standbyLagMs.:\\d" "the console"

    Expect.stringContains (page broker "/metrics") "tansu_memory_limit_bytes 536870912\n" "the memory limit"
    File.WriteAllText($"{scratch.Path}/store/objects/holds/last-backup", "twelve bytes")
    broker.Until("a corrupt record is ignored", shows "no backup recorded")

    onStores null 0 $"backup {scratch.Path}/standby {scratch.Path}/second --yes"
    |> ignore

    broker.Until("a backup of the standby counts too", shows "last backup ")

let private readOnly () =
    use scratch = new Scratch()
    use mock = new S3Mock.S3Mock(S3Mock.ordinary)
    let variables = Map.toList (S3Server.environment (mock.Endpoint 0))
    use broker = startOn scratch "s3://test/a" variables
    write broker "orders" [ 1 ]

    let denied =
        LoopbackHttp.Reply(403, [], "<Error><Code>AccessDenied</Code></Error>"B)

    mock.Rule <-
        fun request ->
            if request.method = "PUT" && request.key.Contains "holds/" then
                S3Mock.Instead denied
            else
                S3Mock.Serve

    let ran =
        (RealBroker.run scratch.Path variables (words "backup s3://test/a ./backup --yes")).Result

    Expect.equal ran.exitCode 0 ran.error
    Expect.stringContains ran.error "the backup is complete, but cannot be recorded" "the notice"

let tests =
    testList "status of copies" [
        testCase "the tool, the metrics and the console show the standby's lag and the last backup" everywhere
        testCase "a backup succeeds without write access to its source" readOnly
    ]
