module Tansu.PropertyTests.Main

open Tansu.Tests

/// The tests of all projects. Making them takes seconds, which commands save.
let private tests () =
    Quick.Main.tests () @ EndToEnd.Main.tests () @ Shipping.Main.tests ()

let private commands () =
    [ Quick.Main.commands (); EndToEnd.Main.commands (); Shipping.Main.commands () ]
    |> List.collect Map.toList
    |> Map

[<EntryPoint>]
let main argv = Invariants.run tests (commands ()) argv
