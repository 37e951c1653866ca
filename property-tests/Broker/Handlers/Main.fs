module Tansu.Tests.Handlers.Main

open Tansu.PropertyTests

let tests () = [ Handlers.Tests.tests ]

[<EntryPoint>]
let main argv = Invariants.run tests Map.empty argv
