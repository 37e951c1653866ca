module Tansu.Tests.Tool.Main

open Tansu.PropertyTests

let tests () = [ CommandLine.Tests.tests ]

[<EntryPoint>]
let main argv = Invariants.run tests Map.empty argv
