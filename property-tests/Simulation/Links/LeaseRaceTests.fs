/// Searches for schedules in which the scripts of `LeaseRaces` produce their race.
module Tansu.PropertyTests.Simulation.LeaseRaceTests

open Expecto

let private wantedRaces = 8
let private maxRuns = 100

let private survives (race: LeaseRaces.Race) () =
    let races =
        seq {
            for seed in 1..maxRuns do
                let outcome = Workers.runTrial (Trial.ofSeed $"{race}" seed)

                if not outcome.Violations.IsEmpty then
                    failtest (Harness.describe outcome)

                if outcome.Counts.ContainsKey LeaseRaces.occurred then
                    seed
        }

    Expect.equal (races |> Seq.truncate wantedRaces |> Seq.length) wantedRaces $"races in {maxRuns} runs"

let tests =
    testList "simulation" [
        testList "a lease renewal" [
            testCase
                "just before all connections are cut makes no broker unhealthy"
                (survives LeaseRaces.RenewalBeforeCut)
            testCase "by an isolated broker does not delay the failover" (survives LeaseRaces.RenewalAfterCut)
        ]
    ]
