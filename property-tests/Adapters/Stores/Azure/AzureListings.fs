/// Listings on Azure, which cannot start at a key, and which include directories in a hierarchical namespace.
module Tansu.PropertyTests.Stores.AzureListings

open System
open Expecto
open Tansu.Adapters.Stores
open Tansu.PropertyTests
open Tansu.PropertyTests.Stores.DataLakeMock
open Tansu.PropertyTests.Stores.Helpers

let private openAt (mock: DataLakeMock) (prefix: string) =
    let options = StoreOptions(S3TrimGrace = TimeSpan.Zero)
    S3Store.OpenAsync(AzureServer.settings $"mine/test/{prefix}" mock.Variables, options, null, none)

let private shared = lazy (new DataLakeMock())

let private fresh () =
    task {
        let! store = openAt shared.Value (Guid.NewGuid().ToString "N")
        return store :> IStore
    }

let private hierarchical = [
    // The omitted test compares the order across folders, which the port does not promise here.
    Contract.contract ("contract", fresh)
    |> Test.filter "." (List.exists _.Contains("in ordinal order") >> not)
    testCaseTask "a listing has blobs in order, and no directories" (fun () ->
        task {
            use! store = fresh ()
            let names = [ "data/a/1"; "data/a/10"; "data/a/2"; "data/b/1" ]

            for name in List.rev names do
                do! store.Blobs.PutAsync(name, sequence [||], none)

            let! listed = namesOf store.Blobs ""
            Expect.equal listed names "names"
        })
    testCaseTask "the check of conditional writes leaves no directory behind" (fun () ->
        task {
            use mock = new DataLakeMock()
            use! store = openAt mock "x"
            do! StoreVerifier.VerifyAsync(store, 2, StorePatience.None, none)
            do! StoreVerifier.VerifyRestartAsync(store, StorePatience.None, none)
            Expect.equal mock.Names [ "x"; "x/blobs" ] "only the cluster's own directories"
        })
    testCaseTask "removing directories spares neighbours, and those that hold a blob" (fun () ->
        task {
            use mock = new DataLakeMock()

            use client =
                new S3Client(AzureServer.settings "mine/test" mock.Variables, StoreOptions.Default, null)

            for key in [ "a/empty/deep/1"; "a/used/1"; "ab/1" ] do
                let! _ = client.PutAsync(key, sequence [| 1uy |], none)
                ()

            do! client.DeleteAsync([| "a/empty/deep/1"; "ab/1" |], none)
            do! client.DeleteDirectoriesAsync("a/", none)
            Expect.equal mock.Names [ "a"; "a/used"; "a/used/1"; "ab" ] "the remaining names"
        })
    testCaseTask "the temporary cluster of verify-store --cluster is removed completely" (fun () ->
        task {
            use mock = new DataLakeMock()

            for variable in mock.Variables do
                Environment.SetEnvironmentVariable($"DATA_LAKE_{variable.Key}", variable.Value)

            let place = ScratchPlace "azure://mine/test?env=DATA_LAKE"
            use! store = StoreUrl.OpenAsync(place.Url, StoreOptions.Default, none)
            let! log = store.OpenLogAsync("shard-0", none)
            do! appendRange log 1L 2L
            do! store.Blobs.PutAsync("data/shard-0/a", sequence [| 1uy |], none)
            do! place.RemoveAsync StorePatience.None
            Expect.isEmpty mock.Names "blobs and directories"
        })
]

let private pastTheEnd =
    testCaseTask "a search for entries past the end of a log takes one request" (fun () ->
        task {
            use! store =
                AzureServer.openWith (AzureServer.freshPlace ()) StoreOptions.Default id id

            let! log = store.OpenLogAsync("shard-0", none)
            do! appendRange log 1L 50L

            for last, expected in [ 50L, Nullable(); 40L, Nullable 41L ] do
                let before = store.Requests.Snapshot().List
                let! found = log.FindBehindEndAsync(last, none)
                Expect.equal (found, store.Requests.Snapshot().List - before) (expected, 1L) $"after entry {last}"
        })
    |> Tier.ci

let tests =
    testList "azure listings" [ testList "hierarchical namespace" hierarchical; pastTheEnd ]
