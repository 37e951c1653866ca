/// Tests that run the real program with real clients.
module Tansu.PropertyTests.EndToEnd.Tests

open Expecto
open Tansu.PropertyTests

/// Run one after another, with the longest in lanes: each test starts processes, and the machine may be small.
/// `./test` runs only those that are marked as quick.
let tests =
    testSequenced (
        testList "end to end" [
            Layer.quick Process.tests
            Flags.tests
            Credentials.tests
            Memory.tests
            Hostile.tests
            LargeStates.tests
            Stopping.tests
            Starts.tests
            Suspending.tests
            Layer.quick Clients.tests
            Listeners.tests
            TlsClients.tests
            Layer.quick OwnWrites.tests
            Layer.quick Logins.tests
            ChangedUsers.tests
            LoginSessions.tests
            FirstUsers.tests
            Secrets.tests
            Layer.quick Administration.tests
            ForgedText.tests
            Quotas.tests
            Lane.file Crashes.tests
            FullDisk.tests
            AsRoot.tests
            ManyBrokers.tests
            Trials.tests
            ZonedClients.tests
            AliasedClients.tests
            OnAzure.tests
            Backup.tests
            SharedHistory.tests
            testList "standby" [
                Switches.tests
                Lane.mock Promotions.tests
                Lane.mock StandbyReaders.tests
                Refills.tests
                Lane.mock RecordedPair.tests
            ]
            Lane.mock Recipes.tests
            DatabaseFailover.tests
            Mirroring.tests
            Operating.tests
            Engines.tests
            Lakes.tests
            Readers.tests
            TheirData.tests
            ConsoleApi.tests
            ConsoleGroups.tests
            HttpPorts.tests
            ConsoleSchemas.tests
            ConsolePages.tests
            Questions.tests
            Layer.quick Diagnosis.tests
            Drills.tests
            MemoryFillers.tests
            IdleGroups.tests
            Registries.tests
            Lane.clients GroupHelloWorld.tests
            GroupFeatures.tests
            GroupMixing.tests
            JavaClients.tests
            testList "real applications" [
                ConnectWorkers.tests
                MirrorMakers.tests
                FlinkJobs.tests
                DebeziumTables.tests
            ]
            Lane.clients Transactions.tests
            Lane.clients TransactionReaders.tests
            Pipeline.tests
            Lane.clients FleetFaults.tests
            Lane.clients UnwellBroker.tests
            Lane.file Compacting.tests
            Compacting.highlyCompressed
            Soak.tests
        ]
    )
    |> Layer.slow
