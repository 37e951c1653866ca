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

/// Runs the program of these tests once more.
let private runner = runBy [ "dotnet"; Machine.runner ] Machine.repository []

/// Stands in for `dotnet`. A runner prints its name and its arguments without the seed, and counts three tests.
let private countingRunner =
    """case $1 in *.dll) ;; *) exit ;; esac
echo 3 passed, 0 failed >$3
name=$(basename $1)
shift 3
[ "$1" = --seed ] && shift 2
echo $name "$@" """

/// Stands in for `dotnet`. A runner prints nothing until `./test` has read its progress from a named pipe.
let private silentRunner =
    """case $1 in *.dll) ;; *) exit ;; esac
sleep 1
mkfifo $3.running
printf '2 finished:\noldest\nnewest\n' >$3.running
sleep 3
echo 3 passed, 0 failed >$3"""

let private withCountingRunner (arguments: string list) =
    task {
        use scratch = new Scratch()
        let path = Launching.pathWith scratch "dotnet" countingRunner
        return! runBy [ script ] scratch.Path [ "PATH", path ] arguments
    }

let tests =
    testList "./test" [
        testCaseTask "fails for a name that no test has" (fun () ->
            task {
                let! ended = runner [ "documentation"; "zebra crossing" ]
                Expect.equal ended.exitCode 1 "exit code"

                Expect.equal
                    ended.output
                    "FAILED  no test has 'zebra crossing' in its name\n0 passed, 1 failed\n"
                    "output"
            })

        testCaseTask "leaves out the tests that a whole run gives to its second runner" (fun () ->
            task {
                let! ended =
                    runner [ "documentation.docs/reference/configuration.md"; "--without"; "explains" ]

                Expect.stringEnds ended.output "\n1 passed, 0 failed\n" "one of the two"
            })

        testCase "takes a test's layer from the innermost mark, which is no part of its name"
        <| fun () ->
            let case name = testCase name ignore

            let namesOf onlyQuick =
                testList "list" [
                    case "a"
                    Layer.slow (testSequenced (testList "slow" [ case "b"; Layer.quick (case "c") ]))
                ]
                |> Layer.select onlyQuick
                |> Test.toTestCodeList
                |> List.map (_.name >> String.concat ".")
                |> List.sort

            Expect.equal (namesOf true) [ "list.a"; "list.slow.c" ] "the quick layer"
            Expect.equal (namesOf false) [ "list.a"; "list.slow.b"; "list.slow.c" ] "both layers"

        testCaseTask "counts the tests that a quick run leaves out, and starts no server for them" (fun () ->
            task {
                let! ended = runner [ "--quick"; "is stripped"; "stored data.postgres" ]

                Expect.equal ended.exitCode 0 ended.output

                Expect.isMatch
                    ended.output
                    @"\nleft to ./test all: \d+ tests \(marked as slow: 1, postgres: \d+\)\n0 passed, 0 failed\n$"
                    "output"
            })
        |> Layer.slow

        testCaseTask "installs nothing without arguments, and runs the quick layer" (fun () ->
            task {
                let! ended = withCountingRunner []

                let expected = [
                    "building, which takes some minutes the first time..."
                    "ok      the quick tests build"
                    "Tansu.Tests.Quick.dll --quick --without .simulation."
                    "the simulation:"
                    "Tansu.Tests.Quick.dll --quick .simulation."
                    "also left to ./test all: all tests in property-tests/EndToEnd and property-tests/Shipping"
                    "7 passed, 0 failed\n"
                ]

                Expect.equal ended.output (String.concat "\n" expected) "output"
            })

        for names, runner in
            [
                [ "domain.appends" ], "Tansu.Tests.Domain.dll"
                [ "lint"; "domain" ], "Tansu.PropertyTests.dll"
                [ "Gzip" ], "Tansu.PropertyTests.dll"
                [ "handlers.OffsetDelete"; "handlers.Produce" ], "Tansu.Tests.Handlers.dll"
                [ "simulate"; "--seeds"; "1" ], "Tansu.Tests.Simulation.dll"
                // The script would find a whole sentence in this file too.
                [ "a seed replays" + " identically" ], "Tansu.Tests.Simulation.dll"
            ] do
            testCaseTask $"installs nothing for {names.Length} chosen names, and starts {runner}" (fun () ->
                task {
                    let! ended = withCountingRunner names
                    Expect.isMatch ended.output $"^ok [^\n]* build\n{runner} [^\n]*\n4 passed, 0 failed\n$" "output"
                })

        testCaseTask "reports progress while a runner is silent" (fun () ->
            task {
                use scratch = new Scratch()
                let path = Launching.pathWith scratch "dotnet" silentRunner
                let! ended = runBy [ script ] scratch.Path [ "PATH", path ] [ "lint" ]
                Expect.isMatch ended.output @"\n\[\d+ s\] 2 finished: oldest\n4 passed, 0 failed\n$" "output"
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
