/// Lets a broken invariant fail the run of the tests, even if the broker or the test has caught its exception.
module Tansu.PropertyTests.Invariants

open Tansu.Adapters.Threads

/// Runs tests or a command, as `Runner.run` does.
let run makeTests commands argv =
    // The brokers that tests start inherit the variable.
    System.Environment.SetEnvironmentVariable("TANSU_INVARIANTS", "1")

    if not Invariant.IsChecked then
        failwith "an invariant was stated before the tests began, so none is checked"

    Invariant.add_Broken (fun broken -> Job.failRun $"{broken.Message}\n{System.Environment.StackTrace}")
    Runner.run makeTests commands argv
