module Tansu.PropertyTests.Main

open Tansu.Tests

/// The tests of all projects. Making them takes seconds, which commands save.
let private tests () =
    List.concat [
        Lint.Main.tests ()
        Domain.Main.tests ()
        Stores.Main.tests ()
        Adapters.Main.tests ()
        Simulation.Main.tests ()
        Host.Main.tests ()
        Handlers.Main.tests ()
        Tool.Main.tests ()
        EndToEnd.Main.tests ()
        Shipping.Main.tests ()
    ]

let private commands () =
    [
        Simulation.Main.commands ()
        Host.Main.commands ()
        EndToEnd.Main.commands ()
        Shipping.Main.commands ()
    ]
    |> List.collect Map.toList
    |> Map

[<EntryPoint>]
let main argv = Invariants.run tests (commands ()) argv
