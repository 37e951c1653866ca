/// Tests of the package Tansu.Testing.
module Tansu.PropertyTests.Testing.Tests

open Expecto
open Tansu.PropertyTests

let tests =
    testList "testing package" [
        testSequenced Basics.tests
        Faults.tests
        Clock.tests
        Helpers.tests
        Tier.all (JobQueue.heavy Samples.tests)
    ]
