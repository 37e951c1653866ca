/// Tests that run the real program with real clients.
module Tansu.PropertyTests.EndToEnd.Tests

open Expecto
open Tansu.PropertyTests

let tests =
    testList "end to end" [
        Tier.ci Process.tests
        Flags.tests
        Credentials.tests
        JobQueue.heavy Memory.tests
        testSequenced Hostile.tests
        LargeStates.tests
        JobQueue.heavy LargeRecords.tests
        JobQueue.heavy FullBudgets.tests
        Stopping.tests
        JobQueue.heavy Rollout.tests
        ClientMatrix.tests
        Starts.tests
        Suspending.tests
        Tier.ci Clients.tests
        Listeners.tests
        Tier.ci TlsClients.tests
        Tier.ci OwnWrites.tests
        Tier.ci Logins.tests
        ChangedUsers.tests
        LoginSessions.tests
        FirstUsers.tests
        Secrets.tests
        Tier.ci Administration.tests
        ForgedText.tests
        Quotas.tests
        Crashes.tests
        FullDisk.tests
        AsRoot.tests
        ManyBrokers.tests
        Trials.tests
        ZonedClients.tests
        AliasedClients.tests
        OnAzure.tests
        Backup.tests
        JobQueue.heavy SharedHistory.tests
        testList "standby" [
            JobQueue.heavy Switches.tests
            Tier.ci ClosedClusters.tests
            Promotions.tests
            StandbyReaders.tests
            Refills.tests
            RecordedPair.tests
        ]
        Recipes.tests
        DatabaseFailover.tests
        Mirroring.tests
        Operating.tests
        Engines.tests
        Lakes.tests
        Readers.tests
        TheirData.tests
        Tier.ci ConsoleApi.tests
        Tier.ci ConsoleLogouts.tests
        Tier.ci ConsoleGroups.tests
        Tier.ci ConsolePlans.tests
        HttpPorts.tests
        Tier.ci ConsoleSchemas.tests
        JobQueue.heavy ConsolePages.tests
        Questions.tests
        Tier.ci Diagnosis.tests
        Drills.tests
        StuckConsumer.tests
        Monitoring.tests
        MemoryFillers.tests
        SharedBudgets.tests
        TeamsGuide.tests
        WholeManual.tests
        IdleGroups.tests
        Registries.tests
        GroupHelloWorld.tests
        GroupFeatures.tests
        JobQueue.heavy GroupMixing.tests
        JavaClients.tests
        testList "real applications" [
            ConnectWorkers.tests
            MirrorMakers.tests
            FlinkJobs.tests
            DebeziumTables.tests
        ]
        |> JobQueue.heavy
        Transactions.tests
        TransactionReaders.tests
        Pipeline.tests
        JobQueue.heavy FleetFaults.tests
        SilentFaults.tests
        UnwellBroker.tests
        Tier.ci ClosedPorts.tests
        FlyLifeCycle.tests
        Tier.ci Posts.tests
        JobQueue.heavy PostsOnS3.tests
        PostsOnFly.tests
        Compacting.tests
        Compacting.highlyCompressed
        JobQueue.heavy Soak.tests
    ]
    |> Tier.all
