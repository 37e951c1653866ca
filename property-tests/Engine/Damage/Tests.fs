/// Tests of stores that are damaged: what brokers, `tansu check` and its repair do with them.
module Tansu.PropertyTests.Damage.Tests

open Expecto

let tests =
    testList "damage" [
        Chunks.tests
        Requests.tests
        Salvaging.tests
        Missing.tests
        Everywhere.tests
        Shelves.tests
    ]
