module Tansu.Tests.Host.Main

open Tansu.PropertyTests

let tests () = [ Host.Tests.tests ]

[<EntryPoint>]
let main argv = Runner.run tests Map.empty argv
