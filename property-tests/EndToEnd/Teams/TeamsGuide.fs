/// Runs the commands of docs/guides/teams.md.
module Tansu.PropertyTests.EndToEnd.TeamsGuide

open System.IO
open Expecto
open Tansu.Broker.Memory
open Tansu.CommandLine
open Tansu.PropertyTests
open Tansu.PropertyTests.EndToEnd.FlagRig
open Tansu.PropertyTests.EndToEnd.RealBroker

let private page = "docs/guides/teams.md"

let private runsItsCommands () =
    use scratch = new Scratch()

    use broker =
        new FlaggedBroker(
            [ "--admin-user"; "root" ],
            [ "LISTENER_URL", "sasl+tcp://127.0.0.1:0"; "ADMIN_PASSWORD", "secret" ]
        )

    let runAs (user: string) (password: string) (exitCode: int) (commands: string) =
        let variables = [
            "BOOTSTRAP_SERVER", $"sasl+tcp://{broker.Process.Bootstrap}"
            "BOOTSTRAP_USER", user
            "BOOTSTRAP_PASSWORD", password
        ]

        let bash = [
            "bash"
            "-euo"
            "pipefail"
            "-c"
            commands.Replace("./tansu", "\"$@\"")
            "bash"
        ]

        let ended = (runBy (bash @ tansu) scratch.Path variables []).Result
        Expect.equal ended.exitCode exitCode $"{commands}\n{ended.error}"
        ended.output + ended.error

    for commands in GroupHelloWorld.commands page do
        runAs "root" "secret" 0 commands |> ignore

    let asTeam = runAs "new-ads" "new-password"
    asTeam 0 "echo click | ./tansu cat produce ads.new" |> ignore

    for command, limit in
        [
            "topic create ads.wide --partitions 488", "tansu.max.partitions.ads.=500"
            "config set --topic ads.clicks retention.ms=31d", "tansu.max.retention.ms.ads.=2592000000"
        ] do
        Expect.stringContains (asTeam 1 $"./tansu {command}") limit command

    let unnamed = runAs "root" "secret" 1 "echo x | ./tansu cat produce clicks"
    Expect.stringContains unnamed "POLICY_VIOLATION" "automatic creation"
    broker.Process.Until("the log names the limit", fun () -> broker.Process.Log.Contains "(tansu.max.partitions=0)")
    Expect.isFalse ((runAs "root" "secret" 0 "./tansu acl list").Contains "User:ads") "the old user's ACLs are left"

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
        testCase "has commands that work" runsItsCommands
        testCase "states the connections of each memory size" statesTheConnections
    ]
