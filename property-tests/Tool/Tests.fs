/// Tests of the `tansu` tool: the commands that talk to a cluster, and `tansu dump`.
module Tansu.PropertyTests.CommandLine.Tests

open Expecto
open Tansu.PropertyTests

let tests =
    testList "command line" [
        Parsing.tests
        Output.tests
        Terminals.tests
        AliasForms.tests
        Chores.tests
        ClientText.tests
        RecordText.tests
        Fields.tests
        Readings.tests
        SavedText.tests
        FileForms.tests
        Properties.tests
        OperationForms.tests
        SavedProfiles.tests
        Runbooks.tests
        Histories.tests
        KafkaVariables.tests
        testList "against brokers" [
            Clients.tests
            Fetchers.tests
            Logins.tests
            Topics.tests
            Groups.tests
            Tier.all ManyNames.tests
            Tier.all ShareGroups.tests
            MirrorVerdicts.groups
            Tier.all MirrorVerdicts.tests
            Tier.all StreamsGroups.tests
            Tier.all DailyJobs.tests
            Configs.tests
            Users.tests
            Acls.tests
            SchemaJobs.tests
            Tier.all Guarding.tests
            Failures.tests
            SavedSecrets.tests
            DailyHabits.tests
            FirstTries.tests
            Chores.againstBroker
            LargeLists.tests
            Unused.tests
            Cats.tests
            FileLoads.tests
            Tier.all Resends.tests
            HarmlessResends.tests
            KeyPlaces.tests
            Tier.all SchemaCats.tests
            Tier.all CatMishaps.tests
            Tier.all Measuring.tests
            Tier.all Dumping.tests
            Tier.all Checking.tests
            Erasing.tests
            Tier.all DataStoreJobs.tests
            Undoing.tests
            Tier.all ReturningTables.tests
            Tier.all Asking.tests
            Scripts.tests
            Copying.tests
            Tier.all CopyStatus.tests
            ClusterFiles.tests
            SafeDefaults.tests
            Tier.all KafkaImages.tests
            Tier.all KafkaTools.tests
        ]
        |> Tier.ci
    ]
