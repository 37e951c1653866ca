/// Causes the disasters of docs/operations/disaster-recovery.md, and recovers with the commands as they stand there.
module Tansu.PropertyTests.EndToEnd.Runbook

open System
open System.IO
open System.Text.RegularExpressions
open Expecto
open Tansu.PropertyTests
open Tansu.PropertyTests.EndToEnd.FlagRig
open Tansu.PropertyTests.EndToEnd.RealBroker
open Tansu.PropertyTests.EndToEnd.StandbyScene
open Tansu.PropertyTests.Stores

let private linesOf (heading: string) =
    let page =
        File.ReadAllText(Path.Combine(Machine.repository, "docs/operations/disaster-recovery.md"))

    let block =
        Regex.Match(page, $"# {heading}\n.*?```sh\n(.*?)\n```", RegexOptions.Singleline)

    Expect.isTrue block.Success $"the page has commands under {heading}"

    [
        for line in block.Groups[1].Value.Split '\n' -> Regex.Replace(line, " +#.*", "")
    ]

type private Operator(scene: Scene) =
    let mutable broker: FlaggedBroker option = None

    member _.Broker = broker.Value

    /// Runs a line in a shell, or starts the broker of a line that ends with `&`. Returns the output.
    member _.Type(line: string) =
        let line = line.Replace("/srv/tansu", scene.Path).Replace("s3://", "s3://test/")

        if line.EndsWith " &" then
            broker <- Some(scene.Start(line["tansu ".Length .. line.Length - 3]))
            ""
        else
            let variables =
                ("BOOTSTRAP_SERVER", broker.Value.Process.Bootstrap)
                :: Map.toList (S3Server.environment (scene.Mock.Endpoint 0))

            let script = "program=(\"$@\"); tansu() { \"${program[@]}\" \"$@\"; }; " + line

            let ended =
                (runBy [ "bash"; "-ec"; script; "bash" ] scene.Path variables tansu).Result

            Expect.equal ended.exitCode 0 $"{line}: {ended.output}{ended.error}"
            ended.output

    member this.Follow(heading: string) =
        String.Join("", List.map this.Type (linesOf heading))

    member this.CrashAfter(value: string) =
        send this.Broker [ value ]
        awaitStandby this.Broker
        this.Broker.Process.Kill()

let private disk =
    inScene "a drill, a lost disk, the way back and a restored snapshot" (fun scene ->
        let operator = Operator scene
        operator.Follow "Setup" |> ignore
        operator.CrashAfter "one"
        Expect.stringContains (operator.Follow "Run a drill") "recovery point" "the drill"

        operator.Type "rm -r /srv/tansu/data" |> ignore
        operator.Follow "Replace a lost disk" |> ignore
        Expect.equal (valuesAt operator.Broker) [ "one" ] "after the failover"

        Expect.stringContains
            (operator.Follow "Switch back")
            "s3://test/west/tansu is now the standby"
            "the switchover"

        operator.CrashAfter "two"

        operator.Type "cp -a /srv/tansu/data /srv/tansu/snapshot" |> ignore
        operator.Follow "Setup" |> ignore
        operator.CrashAfter "three"

        operator.Type "rm -r /srv/tansu/data; mv /srv/tansu/snapshot /srv/tansu/data"
        |> ignore

        operator.Type(List.head (linesOf "Setup")) |> ignore
        Waiting.until "the divergence is reported" (fun () -> operator.Broker.Process.Log.Contains "diverged")
        operator.Broker.Process.Terminate() |> ignore
        operator.Follow "Recover after a snapshot restore" |> ignore
        awaitStandby operator.Broker
        Expect.equal (valuesAt operator.Broker) [ "one"; "two"; "three" ] "nothing is lost")

let private region =
    inScene "a lost region, and its return" (fun scene ->
        let operator = Operator scene
        operator.Type(List.last (linesOf "Promote the standby")) |> ignore
        operator.CrashAfter "one"
        scene.Away [ "east", 0 ]
        operator.Follow "Promote the standby" |> ignore
        send operator.Broker [ "two" ]
        scene.Away []
        operator.Broker.Process.Terminate() |> ignore
        operator.Follow "When the region returns" |> ignore
        operator.Follow "Switch back" |> ignore
        Expect.equal (valuesAt operator.Broker) [ "one"; "two" ] "nothing is lost")

let tests = testList "runbook" [ disk; region ]
