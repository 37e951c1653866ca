/// Kafka Streams, share consumers and Connect on the recommended cluster, with a team's user and names.
module Tansu.PropertyTests.EndToEnd.TeamApplications

open System.IO
open System.Text.Json
open Expecto
open Tansu.PropertyTests
open Tansu.PropertyTests.EndToEnd.JavaProcess
open Tansu.PropertyTests.EndToEnd.RecommendedCluster
open Tansu.PropertyTests.EndToEnd.StandbyScene
open Tansu.PropertyTests.Waiting

/// Makes a test of a program in the folder `clients`.
let private asTeam (name: string) (test: JavaClients.Runner -> unit -> unit) =
    inScene name (fun scene ->
        Jars.kafka () |> ignore

        let run program (flags: string) arguments input =
            // The scene has this flag already.
            let cluster =
                Cluster(scene, flags.Replace("--group-initial-rebalance-delay-ms 0", ""))

            let settings = propertiesIn scene.Path (cluster.SettingsOf "Java")
            let options = [ "-Dprefix=ads."; $"-Dsettings={settings}" ]
            JavaClients.runAgainst cluster.Operator.Address options program arguments input

        test run ())

let private connector (cluster: Cluster) =
    let classPath = Jars.connect ()
    Machine.need "curl"
    let directory, bootstrap = cluster.Scene.Path, cluster.Operator.Address
    let url = $"http://127.0.0.1:{Machine.freePort ()}"

    let loginsOf (prefixes: string list) = [
        for prefix in prefixes do
            for name, value in cluster.SettingsOf "Java" -> prefix + name, value
    ]

    let ofWorker =
        ConnectWorkers.workerSettings bootstrap url
        @ ApplicationRig.settingsIn "teams.md" "Worker"
        @ loginsOf [ ""; "producer."; "consumer."; "admin." ]

    let ofConnector =
        ConnectWorkers.connectorSettings bootstrap
        @ loginsOf [ "source.cluster."; "target.cluster." ]
        @ [
            "topics", "ads.clicks"
            "source.cluster.alias", "ads.copied"
            "emit.offset-syncs.enabled", "false"
            "sync.topic.acls.enabled", "false"
        ]

    File.WriteAllText($"{directory}/connector.json", JsonSerializer.Serialize(dict ofConnector))
    cluster.Do("ads", "seq 100 | tansu cat produce ads.clicks")

    use worker =
        new JavaProcess(
            directory,
            classPath,
            [
                "org.apache.kafka.connect.cli.ConnectDistributed"
                propertiesIn directory ofWorker
            ]
        )

    let await (line: string) (isDone: string -> bool) =
        let ask () =
            Expect.isFalse worker.HasExited worker.Log
            cluster.Ask("ads", $"sleep 1; {line} || true")

        askUntil javaPatience ask isDone (fun last -> $"{line}: {last}\n{worker.Log}")
        |> ignore

    let put =
        "curl --fail -s --noproxy '*' -X PUT -H 'Content-Type: application/json' -d @connector.json"

    await $"{put} {url}/connectors/ads.copy/config" ((<>) "")
    await "tansu cat consume ads.copied.ads.clicks | sort -n" ((=) (cluster.Ask("ads", "seq 100")))

    // Kafka's jars have no sink connector, so only its group is tried.
    cluster.Do("ads", "tansu cat consume ads.clicks --group connect-ads.sink -n 1")

let tests =
    testList "applications" [
        for protocol in [ "classic"; "streams" ] do
            asTeam $"Kafka Streams runs with group.protocol={protocol}" (fun run -> JavaClients.counting run protocol)

        asTeam "share consumers get their jobs and dead letters" (fun run -> JavaClients.queue run 0)
        onCluster "Connect runs a connector exactly once" connector
    ]
    |> JobQueue.heavy
