// The controls of client runs. Each puts a released bug back from outside the product, or violates an assumption.
namespace Tansu.PropertyTests.Simulation.ClientRuns

open System
open System.Threading.Tasks
open Tansu.Adapters.Stores
open Tansu.Domain
open Tansu.PropertyTests.Simulation

type Regression =
    /// Only the machine's clocks end the lease on untrimmed entries.
    | LeaseByLocalClock
    /// Only the machine's clock limits the timestamps of records.
    | TimestampByLocalClock
    /// Payload reads ignore the trim bound.
    | TrimmedPayloadsRead
    /// Brokers do not look for a rollback of the store.
    | RollbackUnnoticed
    /// A partition accepts any sequence from an unknown producer. Stale requests run too, or they would hide that.
    | AnyFirstSequence
    /// Requests never become stale.
    | StaleRequestsRun
    /// A batch gets its LogAppendTime from the broker that receives it.
    | AppendTimeOnArrival
    /// The bucket rolls back without an outage, which docs/reference/guarantees.md rules out.
    | InstantRollback
    /// Decisions do not read the archive, as if idle clients were dropped.
    | ArchiveIgnored
    /// The archive is unreadable while the data store is away.
    | ArchiveInDataStore
    /// The broker takes a retried commit for a new one, as it does for Java's consumer.
    | RetriesUnrecognized
    /// A member's offsets have a retention time of their own, which keeps its group out of the archive.
    | OffsetsPinned
    /// The store's clock forgets the foremost server as soon as another one responds.
    | ClockFollowsEveryServer
    /// Brokers record neither the settings that they have applied at their start, nor their revocation.
    | StartupUnrecorded
    /// A redirection to aliases rejects a batch, but the batch that is pipelined after it is appended.
    | RedirectionLeaks

[<RequireQualifiedAccess>]
module internal Regressions =
    let named (name: string) =
        match Planner.casesOf<Regression>() |> List.tryFind (fun one -> $"{one}" = name) with
        | None when name <> "Sound" -> failwith $"client runs have no control {name}"
        | found -> found

    let acceptAnyFirstSequence (inner: ShardRules) : ShardRules =
        let decide state command context =
            match command with
            | AppendBatches batches ->
                inner.Decide(
                    state,
                    AppendBatches [| for batch in batches -> { batch with BumpsEpoch = false } |],
                    context
                )
            | _ -> inner.Decide(state, command, context)

        Bent(inner, Decide = decide)

    let stampByTwoClocks (inner: ShardRules) : ShardRules =
        let decide state command (context: DecideContext) =
            let stamped (batch: BatchToAppend) =
                if batch.MaxTimestampMs = AppendTime.Unassigned then
                    { batch with MaxTimestampMs = context.NowMs - context.NowMs % 2L * 500L }
                else
                    batch

            match command with
            | AppendBatches batches -> inner.Decide(state, AppendBatches(Array.map stamped batches), context)
            | _ -> inner.Decide(state, command, context)

        Bent(inner, Decide = decide)

    let pinOffsets (inner: ShardRules) : ShardRules =
        let decide state command context =
            match command with
            | AskGroup(id, CommitOffsets commit) ->
                inner.Decide(state, AskGroup(id, CommitWithRetention(commit, 604_800_000L)), context)
            | _ -> inner.Decide(state, command, context)

        Bent(inner, Decide = decide)

    let dropRecordedChanges (inner: CatalogRules) : CatalogRules =
        let decide state command context =
            let decision = inner.Decide(state, command, context)

            let events =
                decision.Events |> Array.filter (fun event -> not event.IsChangeRecorded)

            { decision with Events = events }

        Bent(inner, Decide = decide)

    let forgetForemostServer (clock: StoreClock) =
        let hidden = Reflection.BindingFlags.NonPublic ||| Reflection.BindingFlags.Instance
        typeof<StoreClock>.GetField("_agreedAt", hidden).SetValue(clock, -TimeSpan.TicksPerDay)

    let private withoutTrimBound (bucket: Bucket) (log: IEventLog) =
        let read (number: int64) position (destination: Memory<byte>) token : Task =
            task {
                try
                    do! log.ReadPayloadAsync(number, position, destination, token)
                with :? EntryMissingException as missing ->
                    match
                        bucket.Find $"{log.Name}/entries/{number:D20}"
                        |> Option.map (_.Content >> payloadOf)
                    with
                    | Some payload when position + destination.Length <= payload.Length ->
                        payload.Slice(position, destination.Length).CopyTo destination
                    | _ -> raise missing
            }

        {
            new IEventLog with
                member _.ReadPayloadAsync(number, position, into, token) =
                    ValueTask(read number position into token)

                member _.Name = log.Name

                member _.TryAppendAsync(number, head, payload, token) =
                    log.TryAppendAsync(number, head, payload, token)

                member _.ReadHeadsAsync(after, count, token) = log.ReadHeadsAsync(after, count, token)
                member _.NoteEntry head = log.NoteEntry head

                member _.SaveSnapshotAsync(number, content, token) =
                    log.SaveSnapshotAsync(number, content, token)

                member _.LoadSnapshotAsync(below, token) = log.LoadSnapshotAsync(below, token)
                member _.TrimAsync(below, token) = log.TrimAsync(below, token)
                member _.DisposeAsync() = log.DisposeAsync()
        }

    let readTrimmedPayloads bucket (store: IStore) =
        let openLog name token =
            task {
                let! log = store.OpenLogAsync(name, token)
                return withoutTrimBound bucket log
            }

        {
            new IStore with
                member _.OpenLogAsync(name, token) =
                    ValueTask<IEventLog>(openLog name token)

                member _.Description = store.Description
                member _.Limits = store.Limits
                member _.Blobs = store.Blobs
                member _.Marks = store.Marks
                member _.FindClusterAsync token = store.FindClusterAsync token

                member _.GetOrCreateClusterAsync(proposed, token) =
                    store.GetOrCreateClusterAsync(proposed, token)

                member _.DisposeAsync() = store.DisposeAsync()
        }
