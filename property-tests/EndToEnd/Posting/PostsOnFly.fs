/// Follows the Fly guide's section on webhooks on the mock of Fly.
module Tansu.PropertyTests.EndToEnd.PostsOnFly

open System
open System.IO
open System.Text.RegularExpressions
open Expecto
open Tansu.PropertyTests
open Tansu.PropertyTests.EndToEnd.FlyPlatform
open Tansu.PropertyTests.EndToEnd.RealBroker
open Tansu.PropertyTests.Host.TlsFiles
open Tansu.PropertyTests.Waiting

/// The first block in this language under a heading of the guide.
let private block (heading: string) (language: string) =
    let page = File.ReadAllText $"{Machine.repository}/docs/guides/fly.md"
    Regex.Match(page, $"(?s)## {heading}\n.*?```{language}\n(.*?)```").Groups[1].Value

let private wakes (autoStop: string) () =
    Machine.need "curl"
    use files = new Files()
    let root = authority "Root"
    let heading = "Receive webhooks"
    let service = block heading "toml"
    Expect.stringContains service "handlers = [\"tls\", \"http\"]" "the proxy ends TLS"

    let settings =
        Regex.Matches(block "Expose the broker to the internet" "toml" + service, "(?m)^([A-Z_]+) = \"(.*)\"")

    let config = FlyConfig.read ()

    let environment = [
        yield! config.Environment
        for setting in settings -> setting.Groups[1].Value, setting.Groups[2].Value
        yield! ConsoleRig.firstUser
    ]

    use fly =
        new FlyPlatform({ config with Environment = environment; AutoStop = autoStop }, [ "lhr" ], TimeSpan.Zero)

    let internalPort =
        int (Regex.Match(service, @"internal_port = (\d+)").Groups[1].Value)

    let host =
        fly.ServeHttps((issue root "CN=fly" [ "localhost" ] valid).Leaf, internalPort)

    let variables = [
        "BOOTSTRAP_SERVER", $"sasl+tcp://{fly.Bootstrap}"
        "BOOTSTRAP_USER", "root"
        "BOOTSTRAP_PASSWORD", "sécret"
        "CURL_CA_BUNDLE", files.Write("ca.pem", root.Pem)
        "no_proxy", "localhost"
        "PASSWORD", "0123456789abcdef"
    ]

    let bash (script: string) =
        let prefix = "program=(\"$@\"); tansu() { \"${program[@]}\" \"$@\"; }; "
        let command = [ "bash"; "-ec"; prefix + script.Replace("<app>.fly.dev", host); "bash" ]
        let ended = (runBy command files.Path variables tansu).Result
        Expect.equal ended.exitCode 0 $"{script}: {ended.error}\n{fly.Log}"
        ended.output

    let webhook, setup =
        (block heading "sh").Split('\n') |> Array.partition _.StartsWith("curl")

    // A first deployment leaves its machine running.
    fly.Start fly.Machines.Head
    fly.Machines.Head.Broker.Started.WaitAsync(patience).Wait()
    bash (String.concat "\n" setup) |> ignore

    untilWithin patience "the app scales to zero" (fun () ->
        fly.AutoStop()
        fly.Running.IsEmpty)

    Expect.stringContains (bash webhook[0]) "\"offset\":0" "the first attempt succeeds"
    Expect.stringContains (bash (webhook[0].Replace("$PASSWORD", "guess"))) "40101" "a wrong password"
    Expect.equal (bash "tansu cat consume hooks") "hello\n" "the record"

let tests =
    testList "webhooks on Fly" [
        testCase "a webhook with TLS and a login wakes a stopped machine" (wakes "stop")
        testCase "a webhook with TLS and a login wakes a suspended machine" (wakes "suspend")
    ]
