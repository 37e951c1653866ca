/// The script `./test` and its runner: names without a test, what is built, and what is left after a kill.
module Tansu.PropertyTests.Shipping.TestScript

open System.Diagnostics
open System.IO
open Expecto
open Tansu.PropertyTests
open Tansu.PropertyTests.EndToEnd.RealBroker

let private script = Path.Combine(Machine.repository, "test")

/// Stands in for `dotnet`. Reports its start when the script's watcher runs, whose arguments name the process group.
let private watchedRunner =
    """[ $1 = build ] && exit
sleep 100 &
for try in $(seq 100); do grep -qszx "[-]$$" /proc/[0-9]*/cmdline && break; sleep 0.1; done
echo started
wait"""

let tests =
    testList "./test" [
        testCaseTask "fails for a name that no test has" (fun () ->
            task {
                let! ended =
                    runBy [ "dotnet"; Machine.runner ] Machine.repository [] [ "lint"; "zebra crossing" ]

                Expect.equal ended.exitCode 1 "exit code"

                Expect.equal
                    ended.output
                    "FAILED  no test has 'zebra crossing' in its name\n0 passed, 1 failed\n"
                    "output"
            })

        testCaseTask "leaves out the tests that a whole run gives to its second runner" (fun () ->
            task {
                let names = [ "lint.production F#"; "--without"; "has no task" ]
                let! ended = runBy [ "dotnet"; Machine.runner ] Machine.repository [] names
                Expect.stringEnds ended.output "1 passed, 0 failed\n" "one of the two"
            })

        for names, runner in
            [
                [ "domain.appends" ], "Tansu.Tests.Domain.dll"
                [ "lint"; "domain" ], "Tansu.PropertyTests.dll"
            ] do
            testCaseTask $"installs nothing for {names.Length} chosen names, and starts {runner}" (fun () ->
                task {
                    use scratch = new Scratch()

                    let path =
                        Launching.pathWith
                            scratch
                            "dotnet"
                            "[ $1 = build ] || { basename $1; echo 3 passed, 0 failed >$3; }"

                    let! ended = runBy [ script ] scratch.Path [ "PATH", path ] names
                    Expect.isMatch ended.output $"^ok [^\n]* build\n{runner}\n\n4 passed, 0 failed\n$" "output"
                })

        testCase "leaves no process of its tests behind when it is killed"
        <| fun () ->
            use scratch = new Scratch()
            let info = ProcessStartInfo(script, [ "lint" ], RedirectStandardOutput = true)
            info.Environment["PATH"] <- Launching.pathWith scratch "dotnet" watchedRunner
            info.Environment["TMPDIR"] <- scratch.Path
            use running = Process.Start info
            running.StandardOutput.ReadLine() |> ignore
            Expect.equal (running.StandardOutput.ReadLine()) "started" "the runner"
            running.Kill()
            // The output ends only when every process that could write to it has ended.
            Expect.isTrue (running.StandardOutput.ReadToEndAsync().Wait patience) "all have ended"
    ]
