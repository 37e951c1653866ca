/// A real Prometheus with the shipped alerts, and the queries of the shipped dashboard.
module Tansu.PropertyTests.EndToEnd.Prometheus

open System
open System.Diagnostics
open System.IO
open System.Net.Http
open System.Text.Json.Nodes
open System.Text.RegularExpressions
open Tansu.PropertyTests
open Tansu.PropertyTests.EndToEnd.FlagRig
open Tansu.PropertyTests.EndToEnd.RealBroker

/// The dashboard's queries for the namespaces that match a pattern.
let panels (space: string) = [
    let dashboard =
        JsonNode.Parse(File.ReadAllText $"{Machine.repository}/docs/grafana.json")

    for panel in dashboard["panels"].AsArray() do
        for target in panel["targets"].AsArray() do
            let query =
                (string target["expr"]).Replace("$__rate_interval", "5m").Replace("$namespace", space)

            Regex.Replace(query, @"\$\w+", ".*")
]

/// Scrapes brokers under a job's name and each with its namespace. A group counts as delayed after 10 s here, and
/// alerts-test.yml checks the shipped limit.
type Prometheus(job: string, targets: (string * FlaggedBroker) list) =
    let scratch = new Scratch()
    let address = $"127.0.0.1:{Machine.freePort ()}"

    let server =
        let config = [
            "global: { scrape_interval: 2s, evaluation_interval: 1s }"
            "rule_files: [alerts.yml]"
            $"scrape_configs:\n- job_name: {job}\n  static_configs:"
            for space, broker in targets do
                $"  - {{ targets: ['127.0.0.1:{broker.MetricsPort}'], labels: {{ namespace: {space} }} }}"
        ]

        let alerts = File.ReadAllText $"{Machine.repository}/docs/alerts.yml"
        let delayed = $"[3m]))) > {Tansu.Domain.TimeLag.DelayedAboveMs / 1000L}"
        Expecto.Expect.stringContains alerts delayed "the alert has the console's limit"
        File.WriteAllText($"{scratch.Path}/alerts.yml", alerts.Replace(delayed, "[3m]))) > 10"))
        File.WriteAllLines($"{scratch.Path}/prometheus.yml", config)
        Machine.need "prometheus"
        let program = $"{Machine.repository}/artifacts/prometheus-server/usr/bin/prometheus"

        let flags = [
            "--config.file=prometheus.yml"
            "--storage.tsdb.path=series"
            "--log.level=error"
            $"--web.listen-address={address}"
        ]

        Process.Start(ProcessStartInfo(program, flags, WorkingDirectory = scratch.Path))

    /// Returns the sorted values of a query, or None while the server starts or if the query is invalid.
    member _.Query(query: string) =
        try
            let url = $"http://{address}/api/v1/query?query={Uri.EscapeDataString query}"

            let answer =
                JsonNode.Parse(ConsoleRig.http.GetStringAsync(url).GetAwaiter().GetResult())

            Some(
                List.sort [
                    for series in answer["data"].["result"].AsArray() -> float (string (series["value"].[1]))
                ]
            )
        with :? HttpRequestException ->
            None

    member this.Until(query: string, isWanted: float list -> bool) =
        Waiting.askUntil patience (fun () -> this.Query query) (Option.exists isWanted) (fun found ->
            $"{query}: {found}")
        |> ignore

    member this.Expect(query: string, values: float list) = this.Until(query, (=) values)

    /// Waits until an alert is pending or firing for this many series.
    member this.ExpectAlerts(name: string, count: int) =
        this.Expect($"ALERTS{{alertname='{name}'}}", List.replicate count 1.0)

    interface IDisposable with
        member _.Dispose() =
            server.Kill()
            server.WaitForExit()
            server.Dispose()
            (scratch :> IDisposable).Dispose()
