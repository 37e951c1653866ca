module Tansu.Tests.Host.Main

open Tansu.PropertyTests

let tests () = [ Host.Tests.tests ]

let commands () =
    Map [ "start-heap", Host.StartHeapTests.runCase ]

[<EntryPoint>]
let main argv = Invariants.run tests (commands ()) argv
