module Tansu.Tests.Shipping.Main

open Tansu.PropertyTests

let tests () = [
    Tier.ci Documentation.tests
    Tier.ci Testing.Tests.tests
    Tier.ci StoredData.Opening.tests
    StoredData.Upgrading.tests
    Shipping.Tests.tests
    Shipping.Sources.tests
    Shipping.Hosts.Dockerfile.tests
]

let commands () =
    Map [
        "write-stored-data", StoredData.Writing.run
        "write-configuration-page", Documentation.writeConfigurationPage
        "write-aliases-page", Shipping.AliasPage.write
    ]

[<EntryPoint>]
let main argv = Invariants.run tests (commands ()) argv
