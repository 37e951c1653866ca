module Tansu.Tests.Stores.Main

open Tansu.PropertyTests

let tests () = [ Stores.Tests.tests ]

[<EntryPoint>]
let main argv = Invariants.run tests Map.empty argv
