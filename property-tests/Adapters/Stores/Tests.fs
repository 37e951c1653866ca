/// Tests of all stores: the contract on each, then what is special to each.
module Tansu.PropertyTests.Stores.Tests

open System.Threading.Tasks
open Expecto
open Tansu.Adapters.Stores
open Tansu.PropertyTests
open Tansu.PropertyTests.Stores

let private severalBrokers =
    testTask "memory: stores on one space are brokers on one store" {
        let space = MemorySpace()
        use first = new MemoryStore(space, StoreOptions.Default)
        use second = new MemoryStore(space, StoreOptions.Default)
        let! log = first.OpenLogAsync("shard-0", Helpers.none)
        let! same = second.OpenLogAsync("shard-0", Helpers.none)
        do! Helpers.appendNext log 1L
        let! outcome = Helpers.tryAppend same 1L [| 1uy |] [||]
        Expect.equal outcome AppendOutcome.Conflict "the second broker's"
        do! Helpers.expectEntries same 1L 1L
    }

let private twoStores () =
    let connection =
        new DataStoreConnection((fun _ -> Task.FromResult<IStore>(new MemoryStore())), System.TimeProvider.System)

    connection.Expect("a cluster", Unchecked.defaultof<_>)
    Task.FromResult<IStore>(new TwoStores(new MemoryStore(), connection))

let tests =
    testList "stores" [
        Contract.contract ("memory", fun () -> Task.FromResult<IStore>(new MemoryStore()))
        Contract.contract ("two stores", twoStores)
        Contract.contract ("file", Helpers.temporaryFileStore)
        Tier.ci (Contract.contract ("postgres", Postgres.make))
        Tier.ci (Contract.contract ("postgres behind a pooler", PostgresPoolers.make))
        Tier.all (Contract.contract ("postgres with a grown table", PostgresNeighbours.make))
        Tier.ci (Contract.contract ("s3", S3Server.fresh))
        Tier.ci (Contract.contract ("azure", AzureServer.fresh))
        severalBrokers
        testList "file" [
            Tier.ci FileRecovery.tests
            FileFaults.tests
            FileSpares.tests
            FileModes.tests
            FileOwners.tests
            FileTakeovers.tests
            Tier.ci FileModel.tests
            FileDurability.tests
        ]
        Tier.ci Postgres.tests
        PostgresUrls.tests
        Tier.ci PostgresPoolers.tests
        Tier.ci PostgresHosts.tests
        Tier.ci PostgresNeighbours.tests
        Tier.ci PostgresRollbacks.tests
        Tier.ci PostgresProviders.tests
        Tier.ci PostgresFunctions.tests
        Tier.ci PostgresLimits.tests
        Tier.ci PostgresRetries.tests
        Tier.ci PostgresReplication.tests
        Tier.ci PostgresSlowLinks.tests
        Tier.ci PostgresSessions.tests
        Azure.tests
        AzureListings.tests
        AzureTokens.tests
        LibpqVariables.tests
        CloudVariables.tests
        DeadAddresses.tests
        SilentResolvers.tests
        Retries.tests
        RetryingStores.tests
        FrozenClocks.tests
        FrozenBrokers.tests
        SlowLinks.tests
        testList "s3" [
            S3MockTests.tests
            S3Forms.tests
            S3Providers.tests
            S3ExpressSessions.tests
            S3Accounts.tests
            Tier.ci S3Opening.tests
            Tier.ci S3Signing.tests
            Tier.ci S3Logs.tests
            Tier.ci S3Ranges.tests
            Tier.ci S3Faults.tests
            S3Twins.tests
            S3Cancelling.tests
            Tier.ci S3Unwell.tests
            Tier.ci S3Trims.tests
            S3SlowTrims.tests
            S3MissedRestores.tests
            Tier.ci S3Regions.tests
            S3ETags.tests
            Tier.all S3Products.tests
        ]
    ]
