module Tansu.Tests.Domain.Main

open Tansu.PropertyTests

let tests () = [ Domain.Tests.tests ]

[<EntryPoint>]
let main argv = Runner.run tests Map.empty argv
