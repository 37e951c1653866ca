/// Tests of the package Tansu.Testing.
module Tansu.PropertyTests.Testing.Tests

open Expecto

let tests =
    testList "testing package" [
        testSequenced Basics.tests
        Faults.tests
        Clock.tests
        testSequenced Samples.tests
    ]
