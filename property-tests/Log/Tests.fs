/// Tests of the replica and of what works on its state, over memory stores and a real S3 server.
module Tansu.PropertyTests.Replica.Tests

open Expecto

let tests =
    testList "replica" [
        Commits.tests
        Parking.tests
        Layouts.tests
        Gathering.tests
        Loops.tests
        Starting.tests
        Objects.tests
        Passing.tests
        LostUploads.tests
        Following.tests
        Linking.tests
        ZoneReading.tests
        Forwarding.tests
        PeerMessages.tests
        RecordTraffic.tests
        LinkedShares.tests
        Trimmed.tests
        UnknownOutcomes.tests
        Retrying.tests
        WithoutRoom.tests
        MassFailures.tests
        Reading.tests
        NodeRegistries.tests
        Unwell.tests
        GroupWaking.tests
        Loading.tests
        Compacting.tests
        BackgroundJobs.tests
        Housekeepers.tests
        KeepingUp.tests
        CleaningJobs.tests
        Restarts.tests
        ReadingAhead.tests
        Retaining.tests
        Slicing.tests
        TableReading.tests
        Planning.tests
        Costs.tests
        CompactionCosts.tests
        StoredGroups.tests
        StoredTransactions.tests
        StoredValues.tests
        WithoutPower.tests
        GarbageGrace.tests
        SlowGarbage.tests
        Collecting.tests
        Erasing.tests
        LinkedFiles.tests
        LeavingSpace.tests
        ActiveSegments.tests
        Shelving.tests
        ProducerIds.tests
        TransactionTimers.tests
        CompactingTransactions.tests
    ]
