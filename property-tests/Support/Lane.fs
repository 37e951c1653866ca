/// Lanes for long tests that mostly wait. They run after all other tests, so that neither disturbs the other. The
/// tests of a lane run one after another, and the lanes side by side.
module Tansu.PropertyTests.Lane

open Expecto

/// Tests that use the S3 server; some make it hang.
let s3 test = testSequencedGroup "S3" test

/// Tests that use the PostgreSQL server; some restart it.
let postgres test = testSequencedGroup "PostgreSQL" test

/// Tests of brokers that store in a directory.
let file test = testSequencedGroup "File" test

/// Tests of groups and transactions with real clients.
let clients test = testSequencedGroup "clients" test

/// Tests that bring their own S3 mock.
let mock test = testSequencedGroup "mock" test

/// Returns the tests outside the lanes, those in lanes, and the number of lanes.
let split test =
    let inLanes = Test.toTestCodeList test |> List.filter _.sequenced.IsSynchronousGroup

    let names = inLanes |> List.map _.name |> Set
    let count = inLanes |> List.distinctBy _.sequenced |> List.length
    Test.filter "." (names.Contains >> not) test, Test.filter "." names.Contains test, count
