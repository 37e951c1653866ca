module Tansu.PropertyTests.Domain.Main

open Tansu.PropertyTests

[<EntryPoint>]
let main argv =
    Runner.run [ Tests.tests ] Map.empty argv
