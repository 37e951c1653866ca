/// A cluster that follows the production checklist and docs/guides/teams.md, set up with the commands of the manual.
module Tansu.PropertyTests.EndToEnd.RecommendedCluster

open System.IO
open System.Text.RegularExpressions
open Expecto
open Tansu.PropertyTests
open Tansu.PropertyTests.EndToEnd.RecipeRig
open Tansu.PropertyTests.EndToEnd.StandbyScene

let guide (page: string) =
    recipesIn [ Path.Combine(Machine.repository, "docs/guides", page) ]

/// The headings of the guide for teams whose commands set the cluster up.
let teamSetup = [ "Share a cluster between teams"; "Limit topics by prefix" ]

/// Gives the example names of topics and groups a prefix, and replaces the example stores with the cluster's.
let under (prefix: string) (line: string) =
    let names = "orders|payments|greetings|customers|clicks|jobs|workers|billing|shop"

    Regex
        .Replace(line, $@"(?<![\w/-])({names})\b(?! =|\.scan)", prefix + "$1")
        .Replace("s3://east/tansu", "s3://bucket/prod")
        .Replace("/var/lib/tansu/store", "s3://bucket/prod")

/// A broker with TLS, logins, a standby, a recovery window, a registry and a lake. Its users are the super user `root`,
/// `oncall` with the runbook's ACLs, and the team `ads` with ACLs, quotas and limits. The topic `older` has a record,
/// and predates the naming rule.
type Cluster(scene: Scene, flags: string) as this =
    let ca = $"{scene.Path}/tls/ca.crt"
    let registry = $"127.0.0.1:{Machine.freePort ()}"

    let operator =
        Operator(
            scene,
            [
                "LISTENER_URL", "sasl+tls://127.0.0.1:0"
                "TLS_SELF_SIGNED", $"{scene.Path}/tls"
                "MAX_CONNECTIONS_PER_USER", "200"
                "ADMIN_USER", "root"
                "ADMIN_PASSWORD", "root-password"
            ]
        )

    let passwordOf (user: string) = user.Split('-')[0] + "-password"

    do
        this.Do("root", "tansu --storage-engine s3://bucket/prod --standby-store s3://west/tansu &")

        [
            "echo kept | tansu cat produce older"
            yield! linesOf "The recovery window"
            "echo oncall-password | tansu user create oncall"
            yield! linesOf "Grant on-call access"
            for recipe in guide "teams.md" do
                if List.contains recipe.heading teamSetup then
                    yield! recipe.lines
        ]
        |> List.iter (fun line -> this.Do("root", line))

    member _.Scene = scene
    member _.Operator = operator

    /// Runs a line as a user, and returns its output. A line that ends with `&` starts the clients' broker.
    member _.Ask(user: string, line: string) : string =
        operator.Login <- [
            "BOOTSTRAP_SERVER", $"sasl+tls://{operator.Address}"
            "SCHEMA_REGISTRY_URL", $"https://{registry}"
            for service in [ "BOOTSTRAP"; "SCHEMA_REGISTRY" ] do
                $"{service}_CA", ca
                $"{service}_USER", user
                $"{service}_PASSWORD", passwordOf user
        ]

        let features =
            $"{flags} --rack a --lake-url ./lake --schema-registry-listener-url tls://{registry}".Trim()

        operator.Type(Regex.Replace(line.Replace("./tansu ", "tansu "), " &$", $" {features} &"))

    member _.Do(user: string, line: string) : unit = this.Ask(user, line) |> ignore

    /// Expects a line to fail with an error that contains a text.
    member _.Rejects(user: string, line: string, text: string) =
        Expect.stringContains (this.Ask(user, $"! {line} 2>&1")) text line

    /// Requests a path of the metrics port as a user.
    member _.Page(user: string, path: string) =
        Machine.need "curl"
        let url = $"http://127.0.0.1:{operator.Broker.MetricsPort}{path}"
        this.Ask(user, $"curl --fail -sS --noproxy '*' -u {user}:{passwordOf user} '{url}'")

    /// The team's settings for a client, from its section of docs/guides/connect.md.
    member _.SettingsOf(client: string) = [
        for name, value in ApplicationRig.settingsIn "connect.md" client ->
            name,
            value
                .Replace("localhost:9092", operator.Address)
                .Replace("tls/ca.crt", ca)
                .Replace("annas", "ads")
                .Replace("anna", "ads")
    ]

/// Makes a test with a new cluster.
let onCluster (name: string) (test: Cluster -> unit) =
    inScene name (fun scene -> test (Cluster(scene, "")))
