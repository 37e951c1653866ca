/// The tests of Tansu.Schemas.
module Tansu.PropertyTests.Schemas.Tests

open Expecto

let tests =
    testList "schema formats" [
        AvroTests.tests
        JsonTests.tests
        JsonFuzz.tests
        JsonTrees.tests
        JsonSuite.tests
        ProtobufTests.tests
        WrittenValues.tests
    ]
