module Tansu.Tests.Lint.Main

open Tansu.PropertyTests

let tests () = [ Lint.tests; Scripts.tests ]

[<EntryPoint>]
let main argv = Runner.run tests Map.empty argv
