/// The tests of tables: their commits, their upkeep, and their catalogs.
module Tansu.PropertyTests.Lake.TableTests

open Expecto

let tests =
    testList "table formats" [
        ExactlyOnce.tests
        Keeping.tests
        Sizes.tests
        OneColumn.tests
        RowIdentity.tests
        Changes.tests
        Formats.tests
        Skipping.tests
        Catalogs.tests
        OtherSystems.tests
        OldVersions.tests
        Leftovers.tests
        SparkRules.tests
        SourceRows.tests
    ]
