/// Tests of record batches, the form in which clients send and fetch records.
module Tansu.PropertyTests.Codec.RecordTests

open Expecto

let tests: Test =
    testList "record batches" [
        RecordsReading.tests
        RecordsValidation.tests
        RecordsHostile.tests
        RecordsStreaming.tests
    ]
