/// The commands of the README and the quickstart, from the clone to a group with lag.
module Tansu.PropertyTests.Shipping.FirstHour

open System.IO
open Expecto
open Tansu.PropertyTests
open Tansu.PropertyTests.EndToEnd
open Tansu.PropertyTests.EndToEnd.RealBroker

/// Stands in for `dotnet`, since a real build takes minutes. A build makes the same folders and is counted, and the
/// program that it has built is the native one.
let private sdk (builds: string) =
    $"""case $1 in
--version) ;;
build)
    echo build >>'{builds}'
    sleep 1
    mkdir -p Tansu.Domain/obj Tansu.Host/bin/precompiled
    touch Tansu.Host/bin/precompiled/tansu.dll
    echo '  Tansu.Host -> tansu.dll' ;;
*) shift; exec '{Native.program.Value}' "$@" ;;
esac"""

let private walk =
    testCaseTask "its commands lead from a clone to a group with lag, and build once" (fun () ->
        task {
            use scratch = new Scratch()
            let builds = Path.Combine(scratch.Path, "builds")
            let clone = Path.Combine(scratch.Path, "tansu")
            let address = $"tcp://127.0.0.1:{Machine.freePort ()}"

            let environment = [
                "PATH", Launching.pathWith scratch "dotnet" (sdk builds)
                "REPOSITORY", Machine.repository
                "LISTENER_URL", address
                "BOOTSTRAP_SERVER", address
            ]

            let sh directory (commands: string) =
                task {
                    let! ended =
                        runBy [ "bash"; "-euo"; "pipefail"; "-c"; commands ] directory environment []

                    Expect.equal ended.exitCode 0 $"{commands} said: {ended.error}"
                    return ended
                }

            let start = GroupHelloWorld.commands "README.md"
            Expect.hasLength start 2 "blocks of commands"
            let firstTerminal = start[0].Split '\n'
            let! _ = sh scratch.Path firstTerminal[0]
            // The script may have changes that are not committed yet.
            File.Copy(Path.Combine(Machine.repository, "tansu"), Path.Combine(clone, "tansu"), true)

            let impatient = sh clone "./tansu --version"

            use broker =
                RealBroker.Start(clone, [], environment, [ "bash"; "-c"; $"exec {firstTerminal[1]}" ])

            let! impatient = impatient
            // Another thread reads the broker's standard error, and may be behind the start line.
            FlagRig.soon "the end of the build" (fun () -> (broker.Log + impatient.error).Contains "Built in")
            Expect.isMatch (broker.Log + impatient.error) "(?s)a minute.*Tansu.Host is compiled.*Built in" "progress"

            let! read = sh clone start[1]
            Expect.equal read.output "hello\nworld\n" "the records"
            Expect.isTrue (Directory.Exists(Path.Combine(clone, "tansu-data"))) "the store"
            let quickstart = GroupHelloWorld.commands GroupHelloWorld.Quickstart
            let! group = sh clone quickstart[0]
            Expect.stringStarts group.output "hello\nworld\n" "the group's records"
            Expect.isMatch group.output @"greetings +0 +2 +3 +1\b" "partition, committed offset, end and lag"
            Expect.stringContains group.output "total lag 1\n" "the sum"
            let! topics = sh clone (quickstart[1] + "./tansu topic list")
            Expect.isMatch topics.output @"visits +3\b" "the new topic"
            Expect.hasLength (File.ReadAllLines builds) 1 "builds"
        })

let tests = testList "the README" [ walk ]
