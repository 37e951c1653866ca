/// Looks into the store of a running cluster, and compares its objects with those that the shards' states refer to.
module Tansu.PropertyTests.EndToEnd.SoakStore

open System
open System.Collections.Generic
open System.Threading
open System.Threading.Tasks
open Tansu.Engine
open Tansu.Log
open Tansu.Engine.Reading
open Tansu.Adapters.Stores
open Tansu.Domain
open Tansu.PropertyTests.Replica
open Tansu.PropertyTests.Stores

/// Amounts in a store at one moment.
type Weight = {
    entries: int64
    snapshots: int64
    /// Bytes of entries and snapshots.
    logBytes: int64
}

/// Store that brokers in other processes use.
type Place = {
    name: string
    storageEngine: string
    environment: (string * string) list
    opening: unit -> Task<IStore>
    weigh: unit -> Task<Weight>
}

/// Brokers meet everyday faults in this store. The test's own reads do not.
let s3 () =
    task {
        let place = S3Server.freshPlace ()
        let! endpoint = S3Server.endpoint ()
        let environment = S3Server.environment endpoint

        let settings =
            S3Settings.Parse(place, Func<string, string>(fun name -> environment |> Map.tryFind name |> Option.toObj))

        return {
            name = "S3"
            storageEngine = "s3://" + place
            environment = Map.toList (S3Server.environment (EverydayProxy.start endpoint))
            opening =
                fun () ->
                    task {
                        let! store = S3Server.openWith (S3Server.at place)
                        return store :> IStore
                    }
            weigh =
                fun () ->
                    task {
                        use client = new S3Client(settings, StoreOptions.Default, null)
                        let prefix = place.Substring(place.IndexOf '/' + 1) + "/"

                        let listing =
                            client.ListAsync(prefix, null, 1000, CancellationToken.None).GetAsyncEnumerator()

                        let mutable weight = { entries = 0L; snapshots = 0L; logBytes = 0L }
                        let mutable more = true

                        while more do
                            let! next = listing.MoveNextAsync()
                            more <- next

                            if more then
                                let found = listing.Current
                                let length = found.Length

                                if found.Key.Contains "/entries/" then
                                    weight <- {
                                        weight with
                                            entries = weight.entries + 1L
                                            logBytes = weight.logBytes + length
                                    }
                                elif found.Key.Contains "/snapshots/" then
                                    weight <- {
                                        weight with
                                            snapshots = weight.snapshots + 1L
                                            logBytes = weight.logBytes + length
                                    }

                        do! listing.DisposeAsync()
                        return weight
                    }
        }
    }

let private postgresBy name (urlOf: string -> string) =
    task {
        let server = PostgresServer.shared.Value
        let! database = server.NewDatabase()
        let url = urlOf database

        return {
            name = name
            storageEngine = url
            environment = []
            opening = fun () -> StoreUrl.OpenAsync(url, StoreOptions.Default, CancellationToken.None)
            weigh =
                fun () ->
                    task {
                        let! entries = server.Scalar<int64>(database, "SELECT count(*) FROM tansu_entry")

                        let! snapshots =
                            server.Scalar<int64>(database, "SELECT count(*) FROM tansu_snapshot")

                        let! bytes =
                            server.Scalar<int64>(
                                database,
                                "SELECT coalesce((SELECT sum(octet_length(head) + octet_length(payload))::bigint FROM tansu_entry), 0)"
                                + " + coalesce((SELECT sum(octet_length(content))::bigint FROM tansu_snapshot), 0)"
                            )

                        return { entries = entries; snapshots = snapshots; logBytes = bytes }
                    }
        }
    }

let postgres () =
    postgresBy "PostgreSQL" PostgresServer.shared.Value.Url

/// PostgreSQL through PgBouncer in transaction mode.
let pooledPostgres () =
    postgresBy "PostgreSQL behind a pooler" (fun database -> PostgresServer.sharedPooler.Value.Url database)

/// Result of a look into the store.
type Look = {
    weight: Weight
    objects: int
    objectBytes: int64
    /// Bytes of all records that partitions refer to.
    liveBytes: int64
    /// Number of entries ever appended, in all shards together.
    appended: int64
    /// Number of chunks in the states.
    chunks: int
    /// Objects that a state refers to, but that do not exist.
    missing: string list
    /// Objects that have been unreferenced for longer than allowed.
    leaked: string list
}

/// Replicas that follow the shards of a cluster and never write to its store.
type Onlooker private (place: Place, store: IStore, replicas: Rig.ShardReplica array) =
    static member Open(place: Place, shards: int) =
        task {
            let! store = place.opening ()
            let replicas = List()

            for index in 0 .. shards - 1 do
                let! log = store.OpenLogAsync(ClusterShard.LogName index, CancellationToken.None)
                let reader = RecordsReader(index, log, store.Blobs, RecordCache 0L, 0)

                let! replica =
                    Rig.ShardReplica.OpenAsync(
                        log,
                        store.Blobs,
                        ShardDecider Rig.settings,
                        ShardCodec(),
                        ShardObserver(reader, PartitionWaiters()),
                        ReplicaOptions(),
                        CancellationToken.None
                    )

                replicas.Add replica

            return new Onlooker(place, store, replicas.ToArray())
        }

    /// Returns the states after reading each log to its end.
    member _.States() =
        task {
            for replica in replicas do
                do! replica.CatchUpAsync RealBroker.patience

            return replicas |> Array.map _.Current.State
        }

    /// Counts what is in the store, and compares the objects with those that the states refer to.
    member this.Look(unreferencedFor: TimeSpan) =
        task {
            let! before = this.States()
            let found = Dictionary<string, BlobInfo>()

            let listing =
                store.Blobs.ListAsync("data/", CancellationToken.None).GetAsyncEnumerator()

            let mutable more = true

            while more do
                let! next = listing.MoveNextAsync()
                more <- next

                if more then
                    found[listing.Current.Name] <- listing.Current

            do! listing.DisposeAsync()
            let! after = this.States()
            let! weight = place.weigh ()

            let isNeeded (states: ShardState array) (name: string) =
                states |> Array.exists _.Objects.ContainsKey(name)

            let nowMs = DateTimeOffset.UtcNow.ToUnixTimeMilliseconds()

            let isLeaked (blob: BlobInfo) =
                let since =
                    after
                    |> Array.tryPick (fun state ->
                        match state.Garbage.TryGetValue blob.Name with
                        | true, sinceMs -> Some sinceMs
                        | _ -> None)
                    |> Option.defaultValue (blob.LastModified.ToUnixTimeMilliseconds())

                not (isNeeded before blob.Name || isNeeded after blob.Name)
                && float (nowMs - since) > unreferencedFor.TotalMilliseconds

            return {
                weight = weight
                objects = found.Count
                objectBytes = found.Values |> Seq.sumBy _.Length
                liveBytes =
                    after
                    |> Array.sumBy (fun state -> state.Partitions.Values |> Seq.sumBy Partition.sizeBytes)
                appended = replicas |> Array.sumBy _.Current.EntryNumber
                chunks =
                    after
                    |> Array.sumBy (fun state -> state.Partitions.Values |> Seq.sumBy _.Chunks.Count)
                missing = [
                    for state in before do
                        for name in state.Objects.Keys do
                            if isNeeded after name && not (found.ContainsKey name) then
                                name
                ]
                leaked = [
                    for blob in found.Values do
                        if isLeaked blob then
                            blob.Name
                ]
            }
        }

    interface IAsyncDisposable with
        member _.DisposeAsync() =
            ValueTask(
                task {
                    for replica in replicas do
                        do! replica.DisposeAsync()

                    do! store.DisposeAsync()
                }
                :> Task
            )
