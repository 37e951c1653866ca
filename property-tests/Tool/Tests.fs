/// Tests of the `tansu` tool: the commands that talk to a cluster, and `tansu dump`.
module Tansu.PropertyTests.CommandLine.Tests

open Expecto
open Tansu.PropertyTests

let tests =
    testList "command line" [
        Parsing.tests
        Output.tests
        ClientText.tests
        RecordText.tests
        SavedText.tests
        Properties.tests
        OperationForms.tests
        SavedProfiles.tests
        Histories.tests
        KafkaVariables.tests
        testSequenced (
            testList "against brokers" [
                Clients.tests
                Fetchers.tests
                Logins.tests
                Topics.tests
                Groups.tests
                ShareGroups.tests
                Layer.slow MirrorVerdicts.tests
                Layer.slow StreamsGroups.tests
                Layer.slow DailyJobs.tests
                Configs.tests
                Users.tests
                Acls.tests
                SchemaJobs.tests
                Guarding.tests
                Failures.tests
                SavedSecrets.tests
                DailyHabits.tests
                Cats.tests
                Layer.slow SchemaCats.tests
                Layer.slow CatMishaps.tests
                Layer.slow Measuring.tests
                Dumping.tests
                Layer.slow Checking.tests
                Erasing.tests
                DataStoreJobs.tests
                Undoing.tests
                Layer.slow ReturningTables.tests
                Asking.tests
                Copying.tests
                Layer.slow CopyStatus.tests
                ClusterFiles.tests
                Layer.slow KafkaImages.tests
                Layer.slow KafkaTools.tests
            ]
        )
    ]
