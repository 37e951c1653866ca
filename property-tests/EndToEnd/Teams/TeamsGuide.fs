/// Runs the commands of docs/guides/teams.md.
module Tansu.PropertyTests.EndToEnd.TeamsGuide

open System.IO
open Expecto
open Tansu.Broker.Memory
open Tansu.CommandLine
open Tansu.PropertyTests
open Tansu.PropertyTests.EndToEnd.RecommendedCluster

let private page = "docs/guides/teams.md"

let private runsItsCommands (cluster: Cluster) =
    for recipe in guide "teams.md" do
        if not (List.contains recipe.heading teamSetup) then
            for line in recipe.lines do
                cluster.Do("root", line)

    cluster.Do("new-ads", "echo click | tansu cat produce ads.new")
    let ofOldUser = cluster.Ask("root", "tansu acl list")
    Expect.isFalse (ofOldUser.Contains "User:ads") "the old user's ACLs are left"

let private statesTheConnections () =
    let text = File.ReadAllText(Path.Combine(Machine.repository, page))
    let withTls = BrokerOptions.Defaults.With(BrokerFlags.TlsSelfSigned, "tls")

    for name, limitMiB in
        [
            "256 MiB", 256L
            "512 MiB", 512L
            "1 GiB", 1024L
            "2 GiB", 2048L
            "4 GiB", 4096L
        ] do
        let count options =
            MemoryPlan
                .For(options, (limitMiB - 128L) <<< 20)
                .MaxConnections.ToString("N0", System.Globalization.CultureInfo.InvariantCulture)

        Expect.stringContains text $"| {name} | {count BrokerOptions.Defaults} | {count withTls} |" "the row"

let tests =
    testList "the guide for teams" [
        onCluster "has commands that work" runsItsCommands
        testCase "states the connections of each memory size" statesTheConnections
    ]
