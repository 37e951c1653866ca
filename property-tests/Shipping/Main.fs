module Tansu.Tests.Shipping.Main

open Tansu.PropertyTests

let tests () = [
    Documentation.tests
    Testing.Tests.tests
    StoredData.Opening.tests
    StoredData.Upgrading.tests
    Shipping.Tests.tests
]

let commands () =
    Map [
        "write-stored-data", StoredData.Writing.run
        "write-configuration-page", Documentation.writeConfigurationPage
    ]

[<EntryPoint>]
let main argv = Invariants.run tests (commands ()) argv
