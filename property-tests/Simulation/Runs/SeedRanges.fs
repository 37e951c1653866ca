/// The kinds of run, by the range of seeds that selects each.
module Tansu.PropertyTests.Simulation.SeedRanges

open Tansu.PropertyTests.Simulation.ClientRuns

/// The first seed of each kind, and about how many of its runs take as long as 100 runs with all features.
let all = [
    0, 100
    ClientRun.firstSeed, 1000
    ClientRun.firstLaterSeed, 500
    ClientRun.firstTinySeed, 250
    Moves.firstSeed, 25
    yield! List.zip Run.frozenSeeds [ 50; 25 ]
]

/// The tests use the seeds at the start of each range.
[<Literal>]
let private Reserved = 1_000_000

/// Returns new seeds of every kind. Successive rounds continue in each range, and wrap at the size of the smallest.
let ofRound (round: int) (count: int) = [
    for first, percent in all do
        let length = max 1L (int64 count * int64 percent / 100L)

        for index in int64 round * length .. int64 (round + 1) * length - 1L do
            first + Reserved + int (index % int64 (Run.frozenSeedCount - Reserved))
]
