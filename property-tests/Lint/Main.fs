module Tansu.Tests.Lint.Main

open Tansu.PropertyTests

let tests () = [ Lint.tests; Scripts.tests; RunnerTests.tests; Workflows.tests ]

[<EntryPoint>]
let main argv = Runner.run tests Map.empty argv
