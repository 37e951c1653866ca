/// Tests of Tansu.Domain, the rules without input or output: single rules, and properties of random histories.
module Tansu.PropertyTests.Domain.Tests

open Expecto

let tests =
    testList "domain" [
        Appends.tests
        Removals.tests
        ChunkLists.tests
        PartitionTables.tests
        Sizes.tests
        Topics.tests
        LimitsByPrefix.tests
        LargeHolders.tests
        Nodes.tests
        NodeWatches.tests
        Calendars.tests
        ClientGraces.tests
        Acls.tests
        Quotas.tests
        Patterns.tests
        Users.tests
        FormatLevels.tests
        Auditing.tests
        Rooms.tests
        Writers.tests
        AliasLaws.tests
        BalancingLaws.tests
        LifeCycles.tests
        StartupSequences.tests
        Laws.tests
        Compacting.tests
        ReplicaAssignments.tests
        Lakes.tests
        TableSchedules.tests
        GroupJoins.tests
        GroupStatics.tests
        GroupRebalances.tests
        GroupSyncs.tests
        GroupCommits.tests
        GroupRetries.tests
        GroupRejoins.tests
        GroupLaws.tests
        Assignments.tests
        ConsumerHeartbeats.tests
        Migrations.tests
        ConsumerMembers.tests
        ConsumerTopics.tests
        MixedGroups.tests
        ShareLaws.tests
        ShareHoldings.tests
        SharePauses.tests
        ShareOutages.tests
        ShareHeartbeats.tests
        ShareOffsets.tests
        ShareVerdicts.tests
        ShareFetches.tests
        TaskAssignments.tests
        StreamsHeartbeats.tests
        StreamsLayouts.tests
        StreamsMembers.tests
        TaskMoves.tests
        Transactions.tests
        TransactionalCommits.tests
        TransactionLaws.tests
        TransactionWatches.tests
        Memberships.tests
        OffsetRaces.tests
        ResetLimits.tests
        GroupInputs.tests
        TransactionEpochs.tests
        Producers.Responses.tests
        Standby.Pairs.tests
    ]
