/// Tests of the API handlers, inside this process.
module Tansu.PropertyTests.Handlers.Tests

open Expecto
open Tansu.PropertyTests.Fuzz

let tests =
    testList "handlers" [
        Everything.tests
        ErrorCodes.tests
        Permissions.tests
        AclRequests.tests
        Strangers.tests
        Producing.tests
        Recompressing.tests
        Validating.tests
        LargeProduces.tests
        FirstBatches.tests
        MovedLeaders.tests
        AppendTimes.tests
        Copies.tests
        Fetching.tests
        Looking.tests
        Administering.tests
        AdminAnswers.tests
        LongRequests.tests
        WideRequests.tests
        LargeMetadata.tests
        LargeWork.tests
        LimitCases.tests
        CacheSizes.tests
        Quotas.tests
        Upgrades.tests
        AddedShards.tests
        DataStores.tests
        testList "schema registry" [
            RegistryRoutes.tests
            RegistryContexts.tests
            RegistryFormats.tests
            RegistryImports.tests
            RegistryTags.tests
            RegistryParameters.tests
            RegistryLogs.tests
        ]
        ClusterConfigs.tests
        Pipelining.tests
        ClientTimes.tests
        SeveralNodes.tests
        Zones.tests
        Aliasing.tests
        FullWindows.tests
        SeveralListeners.tests
        TwoRegions.tests
        Measuring.tests
        Loading.tests
        Forgetting.tests
        GroupMembers.tests
        GroupOffsets.tests
        GroupLooking.tests
        GroupsEverywhere.tests
        GroupTimes.tests
        RecordLags.tests
        TimeLags.tests
        AbandonedGroups.tests
        ExpiredRecords.tests
        GroupMarks.tests
        StreamsGroups.tests
        ConsumerGroups.tests
        LargeGroups.tests
        GroupPauses.tests
        GroupRejoins.tests
        ShareQueues.tests
        ShareGrowth.tests
        ShareLimits.tests
        ShareRetries.tests
        Transacting.tests
        PartialFetches.tests
        TransactionFencing.tests
        TransactionAborts.tests
        TransactionRemnants.tests
        TransactionLooking.tests
        TransactionStress.tests
        TransactionTrips.tests
        WideTrips.tests
        OffsetLookups.tests
        Outages.tests
        Outages.ofMaintenance
        FullState.tests
        IdleClients.tests
        Thresholds.tests
        ConsoleLimits.tests
        HiddenNames.tests
        OffsetsTopic.tests
        testList "fuzz" [ FuzzedRequests.tests; FuzzedStores.tests; FuzzedStrangers.tests ]
    ]
