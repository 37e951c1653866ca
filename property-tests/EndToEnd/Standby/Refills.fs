/// Real brokers notice that their standby has lost data, and refill it.
module Tansu.PropertyTests.EndToEnd.Refills

open System.Threading
open Expecto
open Tansu.Adapters.Stores
open Tansu.PropertyTests
open Tansu.PropertyTests.CommandLine
open Tansu.PropertyTests.EndToEnd.StandbyScene
open Tansu.PropertyTests.Stores

let private none = CancellationToken.None

let private expectRefilled (scene: Scene) broker (standby: string) =
    let passes () =
        try
            Running.number "checkedBytes" (scene.Run $"standby drill {standby}") > 0L
        with :? AssertException ->
            false

    Waiting.until "the drill passes" (fun () ->
        awaitStandby broker
        passes ())

let private inBucket (scene: Scene) =
    let first = scene.Start bothStores
    send first [ "kept" ]
    awaitStandby first
    let second = scene.Start bothStores

    // Both replicate until they are connected, and neither rebuilds a standby to which the other has just written.
    Waiting.until "one broker replicates" (fun () ->
        let pages = [ for broker in [ first; second ] -> snd (broker.Page "/metrics") ]

        let count (line: string) =
            pages |> List.filter _.Contains($"\n{line}") |> List.length

        count "tansu_link_peers 1" = 2 && count "tansu_standby_lag_seconds " = 1)

    send first [ "later" ]
    let variables = S3Server.environment (scene.Mock.Endpoint 0)

    let variable =
        System.Func<string, string>(fun name -> Option.toObj (variables.TryFind name))

    let bucket =
        S3Store.OpenAsync("test", StoreOptions.Default, variable, null, none).Result

    for prefix in [ "b/shard-"; "b/" ] do
        awaitStandby second
        let keys = scene.Mock.Keys |> List.filter _.StartsWith(prefix)
        Expect.isNonEmpty keys prefix
        bucket.Marks.DeleteAsync(Array.ofList keys, none).AsTask().Wait()
        expectRefilled scene second "s3://test/b"

    bucket.DisposeAsync().AsTask().Wait()
    Waiting.until "the warning" (fun () -> scene.Log.Contains "Rebuilding the logs")
    Expect.isMatch (ask second "standby status") @"checked +\S+ s ago" "the age"

let private inDatabase (scene: Scene) =
    let server = PostgresServer.shared.Value
    let database = server.NewDatabase().Result

    let broker =
        scene.Start $"--storage-engine s3://test/a --standby-store {server.Url database}"

    send broker [ "kept" ]
    awaitStandby broker
    server.Execute(database, "DELETE FROM tansu_entry").Wait()
    expectRefilled scene broker (server.Url database)

let tests =
    testList "refills" [
        inScene "a status request to any broker refills an emptied bucket" inBucket
        inScene "a database that has lost its entries is refilled" inDatabase
    ]
