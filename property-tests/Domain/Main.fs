module Tansu.PropertyTests.Domain.Main

open Tansu.PropertyTests

[<EntryPoint>]
let main argv =
    Runner.run (fun () -> [ Tests.tests ]) Map.empty argv
