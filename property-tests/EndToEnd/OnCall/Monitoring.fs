/// The alerts and the dashboard against known values.
module Tansu.PropertyTests.EndToEnd.Monitoring

open System
open System.Text.RegularExpressions
open Expecto
open Tansu.PropertyTests
open Tansu.PropertyTests.EndToEnd.FlagRig
open Tansu.PropertyTests.EndToEnd.Prometheus
open Tansu.PropertyTests.EndToEnd.StuckConsumer

/// The Prometheus Operator names a job after the scraped Service, unless the ServiceMonitor relabels it.
let private jobOfChart () =
    Machine.need "kubernetes"

    let values =
        "store.url=s3://bucket/prod,serviceMonitor.enabled=true,serviceMonitor.existingSecret=scraper"

    let arguments = [ "template"; "kafka"; $"{Machine.repository}/packaging/helm"; "--set"; values ]

    let objects =
        (RealBroker.shell $"{Machine.repository}/artifacts/kubernetes/bin/helm" arguments "").Result

    Expect.isFalse (Regex.IsMatch(objects, "jobLabel|relabelings")) "no relabeling"
    Regex.Match(objects, @"name: (\S+-metrics)").Groups[1].Value

let private twoClusters () =
    let address = $"tcp://127.0.0.1:{Machine.freePort ()}"

    use shared =
        new LinkedBrokers.LinkedBrokers([], [ "--advertised-listener-url"; address ])

    let production = [
        shared.Add("a", [ "--listener-url"; address ])
        shared.Add("a", [])
        shared.Add("a", [])
    ]

    use staging = new FlaggedBroker([])
    let must broker line = typed 0 broker line |> ignore
    let record = oldRecord "x"
    let begunAt = DateTimeOffset.UtcNow.ToUnixTimeSeconds()

    for broker, count in [ production.Head, 60_000; staging, 70_000 ] do
        must broker $"yes $({record}) | head -n {count} | tansu cat produce orders --json"
        must broker "tansu group reset-offsets billing -t orders --to-earliest --execute"

    let writtenAt = DateTimeOffset.UtcNow.ToUnixTimeSeconds()

    use prometheus =
        new Prometheus(jobOfChart (), ("staging", staging) :: [ for one in production -> "production", one ])

    let panel space (metric: string) =
        panels space |> List.find _.Contains(metric + "{")

    prometheus.Expect("tansu_brokers", [ 1.0; 3.0; 3.0; 3.0 ])
    prometheus.Expect("tansu_group_lag", [ 60_000.0; 70_000.0 ])
    prometheus.Expect(panel ".*" "tansu_group_lag", [ 60_000.0; 70_000.0 ])
    prometheus.Expect(panel "production" "tansu_group_lag", [ 60_000.0 ])
    prometheus.Expect(panel ".*" "tansu_groups", [ 1.0; 1.0 ])
    prometheus.Expect("sum(tansu_partitions) + count(tansu_topic_bytes)", [ 4.0 ])
    prometheus.ExpectAlerts("TansuGroupDelayed", 2)
    let arrivedAt = $"""(time() - {panel ".*" "tansu_group_lag_seconds"})"""
    prometheus.Expect($"({arrivedAt} >= {begunAt}) < bool {writtenAt + 4L}", [ 1.0; 1.0 ])
    prometheus.ExpectAlerts("TansuGroupBehind", 0)
    Expect.all (panels ".*") (prometheus.Query >> Option.isSome) "every query is valid"

    must staging "yes | head -n 40000 | tansu cat produce orders"
    prometheus.ExpectAlerts("TansuGroupBehind", 1)
    must staging "tansu topic delete-records orders --all --execute"
    prometheus.ExpectAlerts("TansuGroupBehind", 0)
    prometheus.ExpectAlerts("TansuGroupDelayed", 1)
    Expect.isMatch (typed 0 staging "tansu group list --lag") " 0\n" "deleted records are no lag"

    must staging $"{record} | tansu cat produce orders --json --transactional-id shop"
    must staging "tansu group reset-offsets billing -t orders --to-offset 110001 --execute"
    prometheus.Expect("max_over_time(tansu_group_lag{namespace='staging'}[5s])", [ 1.0 ])
    prometheus.Expect(panel "staging" "tansu_group_lag_seconds", [ 0.0 ])

    prometheus.ExpectAlerts("TansuDown", 0)

    let reporter =
        production |> List.find (fun one -> one.Metric "tansu_group_lags" > 0.0)

    reporter.Process.Kill()
    prometheus.ExpectAlerts("TansuDown", 1)
    prometheus.Expect("tansu_group_lag{namespace='production'} and on (instance) up == 1", [ 60_000.0 ])

let tests =
    testList "monitoring" [
        testCase
            "Prometheus shows true values for two clusters of the chart, one with three brokers at an address"
            twoClusters
    ]
