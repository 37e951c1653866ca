/// Tests of the native program that ./publish makes.
module Tansu.PropertyTests.Shipping.Tests

open Expecto
open Tansu.PropertyTests

let tests =
    testList "native program" [
        Binary.tests
        CommandLines.tests
        // The name server's address is also that of the containers' tests.
        testSequencedGroup "packages" Roots.tests
        Hosts.HostFiles.tests
        testSequenced Footprint.tests
        Tier.ci Launching.publishing
        // The launcher's tests change the age of the binary that the others use.
        testSequenced Launching.tests
        FirstHour.tests
        testList "packages" [
            Tier.ci Packages.Notices.tests
            Packages.Publishing.tests
            Packages.Installing.tests
            Packages.Portable.tests
            Packages.Debian.tests
            Hosts.Containers.tests
            Hosts.KafkaImage.tests
            Chart.Releases.tests
        ]
        |> testSequencedGroup "packages"
    ]
    |> Tier.all
