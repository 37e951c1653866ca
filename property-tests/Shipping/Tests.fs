/// Tests of the native program that ./publish makes.
module Tansu.PropertyTests.Shipping.Tests

open Expecto
open Tansu.PropertyTests

/// Run one after another: each test starts processes, and the machine may be small.
let tests =
    testSequenced (
        testList "native program" [
            Binary.tests
            CommandLines.tests
            Roots.tests
            Hosts.HostFiles.tests
            Footprint.tests
            Layer.quick Launching.publishing
            Launching.tests
            Layer.quick TestScript.tests
            FirstHour.tests
            testList "packages" [
                Layer.quick Packages.Notices.tests
                Packages.Publishing.tests
                Packages.Installing.tests
                Packages.Portable.tests
                Packages.Debian.tests
                Hosts.Containers.tests
                Hosts.KafkaImage.tests
                Chart.Releases.tests
            ]
        ]
    )
    |> Layer.slow
