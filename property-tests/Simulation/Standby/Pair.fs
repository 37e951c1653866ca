namespace Tansu.PropertyTests.Simulation

open System
open System.Threading
open System.Threading.Tasks
open Tansu.Adapters.Stores
open Tansu.Domain

/// Gives a store the timeline of a database, and tells its broker of a failover there.
[<Sealed>]
type private Database(store: IStore, site: Site, owner: Process) =
    let timeline, lost = site.Timeline, TaskCompletionSource()

    let report _ =
        lost.TrySetException(StoreRolledBackException($"{site.Url} has failed over", Timeline = timeline + 1L))
        |> ignore

    do site.FailedOver.Publish.Add(fun () -> owner.Post(report, null))

    interface IStore with
        member _.Timeline = timeline
        member _.Lost = lost.Task
        member _.Description = store.Description
        member _.Limits = store.Limits
        member _.Blobs = store.Blobs
        member _.Marks = store.Marks
        member _.Buckets = store.Buckets
        member _.FindClusterAsync token = store.FindClusterAsync token
        member _.ProveEmptyAsync(logs, token) = store.ProveEmptyAsync(logs, token)

        member _.ListEntriesAsync(log, first, token) =
            store.ListEntriesAsync(log, first, token)

        member _.OpenLogAsync(name, token) = store.OpenLogAsync(name, token)

        member _.GetOrCreateClusterAsync(proposed, token) =
            store.GetOrCreateClusterAsync(proposed, token)

        member _.DisposeAsync() = store.DisposeAsync()

/// The stores of a run with a standby, and their judge.
[<Sealed>]
type Pair(world: World) =
    let settings, random = world.Settings, world.Scheduler.Random
    let skewMs = [| 0; 300; 5000 |][random.Next 3]
    let judge = PairJudge(world, int64 skewMs)

    /// Copies of stores. The judge only requires that their processes leave the pair alone.
    let copies = ResizeArray<Site>()

    /// Whether a control drops a write, and reports its success.
    let isDropped (site: Site) key =
        match settings.Control, key with
        | ObjectsNotFollowed, ObjectKey _ -> site.Roles[0] = StoreRole.Following
        | ShardsLeftOpen, EntryKey(log, _) -> log <> "catalog" && site.Roles[0] = StoreRole.Closed
        | _ -> false

    member _.World = world
    member _.Judge = judge
    member _.Findings = world.Judge.Findings
    member _.ClientTimeout = TimeSpan.FromSeconds(if world.IsHealed then 60.0 else 8.0)

    /// The stores of `--storage-engine` and `--standby-store`.
    member val Given = [| judge.NewSite(); judge.NewSite() |]

    /// Whether brokers may run on a source that was restored from an older snapshot.
    member val IsRewound = false with get, set

    /// Whether a table was written from such a source while the standby was unreachable (a limit of decision 0069).
    member val MayLackTableRows = false with get, set

    /// Copies a store to a new location.
    member _.Copy(original: Site) =
        let findings = world.Judge.Findings

        let copy =
            Site(Bucket($"s3://copy-{copies.Count}", world.Scheduler, findings.Count), settings.FirstShards, findings)

        copy.Restore(original.Snapshot())
        copies.Add copy
        copy

    /// Gives the pair an empty store in place of a detached one, which counts as a copy from now on.
    member this.Replace(detached: Site) =
        detached.Bucket.OnStored <- fun _ _ -> ()
        detached.Bucket.OnDeleted <- ignore
        copies.Add detached
        this.Given[Array.IndexOf(this.Given, detached)] <- judge.NewSite()

    member _.IsCopy(site: Site) = copies.Contains site

    /// The store that has the cluster, or has had it last.
    member this.Source =
        this.Given
        |> Array.maxBy (fun site -> site.Epoch, site.IsOpen, site.Roles[0] = StoreRole.Closed)

    member this.Standby =
        this.Given |> Array.find (fun site -> site.Url <> this.Source.Url)

    member this.Catalog = this.Source.Catalog

    /// Raises `NotThereException` if a failover has lost the topic.
    member this.PartitionCount(topic: string) =
        match this.Catalog.TopicsByName.TryGetValue topic with
        | true, found -> found.PartitionCount
        | _ -> raise (NotThereException())

    member _.NewProgram name =
        world.NewProgram(name, TimeSpan.FromMilliseconds(float (random.Next(-skewMs, skewMs))))

    /// Opens stores as a process reaches them. A process that was given a copy must write to no other store.
    member this.OpenerOf(owner: Process, isCutOff: Site -> bool, hasCopy: bool) =
        let opening url (options: StoreOptions) (token: CancellationToken) =
            let site = Seq.append judge.Sites copies |> Seq.find (fun one -> one.Url = url)
            let restores = site.Restores

            // The late writes of a stopped process do not reach a new volume.
            let isOutdated () =
                owner.IsDead && site.Restores <> restores

            let faults () =
                if isOutdated () then Faults.none
                elif site.IsAway || isCutOff site then Faults.away
                else world.FaultsOf world.First

            let put key send =
                if hasCopy && not (copies.Contains site) then
                    this.Findings.Violation $"{owner.Name} runs on a copy, and writes {key} in {site.Url}"

                if isDropped site key then Task.FromResult "0" else send ()

            let line = { Line.Of(owner, faults) with Put = put; Detains = fun _ _ -> isOutdated () }

            if options.MinTimeline > site.Timeline then
                this.Findings.Violation $"{owner.Name} expects another store's timeline in {site.Url}"

            task {
                let! store = world.OpenStore(site.Bucket, line, options, token)

                return
                    if options.EndsAtFailover then
                        new Database(store, site, owner) :> IStore
                    else
                        store
            }

        StoreOpener opening
