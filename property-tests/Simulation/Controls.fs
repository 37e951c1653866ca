// Controls of the simulation: each removes one safeguard, and the checks must notice that. Otherwise a sound run
// would prove little.
namespace Tansu.PropertyTests.Simulation

open System
open System.Collections.Generic
open System.Threading.Tasks
open Tansu.Adapters.Stores
open Tansu.Domain

/// Safeguard that a run lacks.
type Control =
    /// No safeguard is missing, so the checks must find nothing.
    | Sound
    /// An append with an unknown outcome counts as successful.
    | UnknownIsSuccess
    /// Commit ids are ignored: after an unknown outcome, a broker takes any entry with that number as its own.
    | AnyEntryIsOurs
    /// A writer does not check before an append whether the number has been trimmed.
    | NoLookBefore
    /// A writer does not check again after the append.
    | NoLookAfter
    /// Answers are sent while the append is still under way.
    | AnswersBeforeAppend
    /// An entry refers to a data object whose upload is still under way.
    | EntryBeforeData
    /// Commits refer to data objects of any age, although they may have been collected.
    | OldObjects
    /// Commands are decided even if an earlier one on the same connection was given up.
    | NoChains
    /// A broker that wakes runs a DeleteRecords request whose client has long timed out.
    | LateDeletions
    /// Sequences of producers are ignored.
    | NoSequences
    /// The group accepts offsets from any client, also from former members and older generations.
    | AnybodyCommits
    /// A broker does not notice that another broker has accepted a newer commit of the same member.
    | LateCommits
    /// Committed offsets are returned without reading the log's end first.
    | OffsetsAsKnown
    /// A consumer group hands a partition on without waiting until its owner has given it up.
    | NoRevocation
    /// A streams group hands a task on without waiting until its owner has given it up.
    | TasksNotRevoked
    /// A classic group becomes a consumer group without the partitions that its members own.
    | UpgradeForgetsOwners
    /// The holder of a share partition hands records out without a look whether it still is the holder.
    | HolderUnproven
    /// Records of a share group that come back count as finished.
    | ReturnsFinished
    /// Chunks are replaced even if they are no longer what the compactor has read.
    | ChunksAnyhow
    /// Chunks are replaced by chunks in objects of any age, although those may have been collected.
    | OldSegments
    /// Parts of the ledger are replaced even if they are no longer what the collector has read.
    | LedgerAnyhow
    /// The garbage collector deletes objects that it found before the log said how far collection goes.
    | CarelessCollector
    /// A compactor does not notice that a part of its cleaning was refused.
    | RefusalsIgnored
    /// Entries are trimmed although partitions still refer to their records.
    | PayloadsTrimmed
    /// Entries are trimmed although the snapshot with their events has not been stored.
    | TrimBeforeSnapshot
    /// Tombstones are removed as soon as they have been cleaned.
    | TombstonesAtOnce
    /// Batches and offsets count for whichever transaction of their producer is open.
    | NumbersIgnored
    /// Markers are written before the transaction is decided.
    | MarkersFirst
    /// Readers of committed records also get undecided ones.
    | StableOffsetIgnored
    /// EndTxn ends whichever transaction is open.
    | AnyTransactionEnds
    /// A link accepts a message that it has had before.
    | RepeatsAccepted
    /// A link goes on after a lost message.
    | GapsIgnored
    /// A writer appends forwarded commands although another broker has appended since they were sent.
    | SessionsNeverEnd
    /// A writer reports an entry without the replies to the commands in it.
    | RepliesLeftOut
    /// A writer tells other brokers the log's end without reading the store.
    | EndFromMemory
    /// A broker does not tell the others that it is unwell.
    | HealthUntold
    /// A table's writer reads up to the high watermark, and not to the last stable offset.
    | UndecidedRows
    /// Each broker keeps offsets of its own in a table.
    | OwnOffsets
    /// A compactor destroys by the settings that it knows, and the shard takes a plan of any age.
    | OldPlansDestroy
    /// An undeleted topic does not know under which id its table has its records.
    | OriginsForgotten
    /// The catalog does not note a restore under way, so an erasure does not know of it.
    | RestoresUnnoted
    /// A copy of the cluster counts producer ids on from its moment.
    | IdsCountOn
    /// A share group does not begin an added partition with its assignment.
    | AddedPartitionsSkipped
    /// A standby gets the events without their objects.
    | ObjectsNotFollowed
    /// A switch closes only the catalog.
    | ShardsLeftOpen

/// Rules that do as the given ones, until a control replaces a part.
[<Sealed>]
type internal Bent<'State, 'Command, 'Event, 'Reply>(inner: IDecider<'State, 'Command, 'Event, 'Reply>) =
    member val Decide = (fun state command context -> inner.Decide(state, command, context)) with get, set
    member val OldestEntry = inner.OldestEntry with get, set
    member val ObjectsSinceMs = inner.ObjectsSinceMs with get, set

    interface IDecider<'State, 'Command, 'Event, 'Reply> with
        member _.Initial = inner.Initial
        member this.Decide(state, command, context) = this.Decide state command context
        member _.Evolve(state, events, context) = inner.Evolve(state, events, context)
        member _.SizeOf state = inner.SizeOf state
        member _.PrecedenceOf(state, command) = inner.PrecedenceOf(state, command)
        member _.PartsOf(state, command) = inner.PartsOf(state, command)
        member this.OldestEntry state = this.OldestEntry state
        member this.ObjectsSinceMs state = this.ObjectsSinceMs state
        member _.UploadsOf(events, before, after) = inner.UploadsOf(events, before, after)

/// Clock that stands still at a given moment, so that a store takes its last look at the trims for a recent one.
[<Sealed>]
type private StoppedClock(inner: TimeProvider) =
    inherit TimeProvider()

    member val At: (DateTimeOffset * int64) option = None with get, set
    member this.Moment = defaultArg this.At (inner.GetUtcNow(), inner.GetTimestamp())
    override this.GetUtcNow() = fst this.Moment
    override this.GetTimestamp() = snd this.Moment
    override _.TimestampFrequency = inner.TimestampFrequency

    override _.CreateTimer(callback, state, dueTime, period) =
        inner.CreateTimer(callback, state, dueTime, period)

type ShardRules = IDecider<ShardState, ShardCommand, ShardEvent, ShardReply>
type CatalogRules = IDecider<CatalogState, CatalogCommand, CatalogEvent, CatalogReply>

[<RequireQualifiedAccess>]
module Controls =
    /// All controls.
    let all = [
        for case in Reflection.FSharpType.GetUnionCases typeof<Control> |> Array.tail ->
            Reflection.FSharpValue.MakeUnion(case, [||]) :?> Control
    ]

    let named (name: string) =
        Sound :: all |> List.find (fun control -> $"{control}" = name)

    /// Returns a broker's way to its store, and the store's options.
    let line control (scheduler: Scheduler) (line: Line) (options: StoreOptions) : Line * StoreOptions =
        let clock, unsure = StoppedClock line.Owner.Time, HashSet<string>()
        let written = Task.FromResult "0"

        let doubting (key: string) (send: unit -> Task<string>) =
            task {
                try
                    return! send ()
                with :? ObjectServerException as failure ->
                    if failure.Fault = S3Fault.Unsure then
                        unsure.Add key |> ignore

                    let believed =
                        if control = UnknownIsSuccess then
                            S3Fault.Unsure
                        else
                            S3Fault.ConditionFailed

                    return
                        if failure.Fault = believed && unsure.Contains key then
                            "0"
                        else
                            raise failure
            }

        let timeless (send: unit -> Task<string>) =
            task {
                let begun = clock.Moment
                let! eTag = send ()
                clock.At <- Some begun
                scheduler.After(line.Owner, TimeSpan.Zero, (fun () -> clock.At <- None))
                return eTag
            }

        let put (key: string) (send: unit -> Task<string>) =
            match control, key with
            | (UnknownIsSuccess | AnyEntryIsOurs), EntryKey(log, _) when log <> "catalog" -> doubting key send
            | NoLookAfter, EntryKey _ -> timeless send
            | (AnswersBeforeAppend, EntryKey("shard-0", _) | EntryBeforeData, ObjectKey _) ->
                send () |> ignore
                written
            | TrimBeforeSnapshot, SnapshotKey("shard-0", _) -> written
            | _ -> send ()

        if control = NoLookBefore then
            clock.At <- Some clock.Moment

        let stopped = [ nameof options.TimeProvider, box clock; nameof options.Clock, null ]

        match control with
        | NoLookBefore
        | NoLookAfter ->
            { line with Put = put; HidesTime = (control = NoLookBefore) },
            Determinism.set (options.``<Clone>$`` ()) stopped
        | _ -> { line with Put = put }, options

    /// Turns request tickets off for the controls that they would hide.
    let internal network control (options: Tansu.Broker.Network.ConnectionOptions) =
        match control with
        | LateCommits
        | LateDeletions
        | NumbersIgnored
        | AnyTransactionEnds -> Determinism.set options [ nameof options.Disruptions, null ] |> ignore
        | _ -> ()

    /// Gives each connection a new command chain, so that its next command does not depend on the earlier ones.
    let internal forgetChains (listeners: Tansu.Broker.Network.KafkaListeners) =
        let hidden = Reflection.BindingFlags.NonPublic ||| Reflection.BindingFlags.Instance

        for info in listeners.Connections |> Seq.map _.Info do
            let field =
                info.GetType().GetField($"<{nameof info.Commands}>k__BackingField", hidden)

            field.SetValue(info, Tansu.Log.CommandChain())

    /// Returns the configurations that brokers get for those that an operator has asked for.
    let configsStored control (asked: Map<string, string>) =
        if control = TombstonesAtOnce then
            asked.Add("delete.retention.ms", "0")
        else
            asked

    /// Returns the settings that an operator has asked for, given those in the catalog.
    let cleanupAsked control (stored: Map<string, string>) =
        Cleanup.ofConfigs (
            if control = TombstonesAtOnce then
                stored.Add("delete.retention.ms", "60000")
            else
                stored
        )

    /// Gives producer ids away by counting alone, from at most this id on.
    let private counting (most: int64) (inner: CatalogRules) : CatalogRules =
        let decide (state: CatalogState) command (context: DecideContext) =
            match command with
            | AllocateProducerIds _ ->
                inner.Decide(
                    { state with NextProducerId = min most state.NextProducerId },
                    command,
                    { context with NowMs = 0L }
                )
            | _ -> inner.Decide(state, command, context)

        Bent(inner, Decide = decide)

    /// Returns the rules of a copy's catalog, given the source's count of producer ids at the copy's moment.
    let copyRules control (counted: int64) (inner: CatalogRules) =
        if control = IdsCountOn then
            counting counted inner
        else
            inner

    let catalogRules control (inner: CatalogRules) : CatalogRules =
        let without (isDropped: CatalogEvent -> bool) : CatalogRules =
            let decide state command context =
                let decision = inner.Decide(state, command, context)
                { decision with Events = Array.filter (isDropped >> not) decision.Events }

            Bent(inner, Decide = decide)

        match control with
        | IdsCountOn -> counting Int64.MaxValue inner
        | OriginsForgotten ->
            without (function
                | LakeChanged event -> event.IsOriginsNoted
                | _ -> false)
        | RestoresUnnoted ->
            without (function
                | HistoryChanged event -> event.IsRestoreBegun
                | _ -> false)
        | _ -> inner

    let shardRules control (inner: ShardRules) : ShardRules =
        /// Changes every command before the rules get it.
        let asking (change: ShardState -> ShardCommand -> ShardCommand) : ShardRules =
            let decide state command context =
                match command with
                | Destroy(epoch, untilMs, planned) ->
                    inner.Decide(state, Destroy(epoch, untilMs, change state planned), context)
                | _ -> inner.Decide(state, change state command, context)

            Bent(inner, Decide = decide)

        /// Changes every decision, given the state before it.
        let deciding (change: ShardState -> Decision<ShardEvent, ShardReply> -> Decision<_, _>) : ShardRules =
            Bent(inner, Decide = fun state command context -> change state (inner.Decide(state, command, context)))

        match control with
        | NoSequences ->
            asking (fun _ command ->
                match command with
                | AppendBatches batches ->
                    batches
                    |> Array.map (fun batch -> { batch with ProducerId = Absent.ProducerId })
                    |> AppendBatches
                | other -> other)
        | AnybodyCommits ->
            asking (fun state command ->
                match command with
                | AskGroup(groupId, CommitOffsets commit) ->
                    match Shard.group groupId state with
                    | ValueSome group when
                        not (group.Members.ContainsKey commit.MemberId)
                        || group.Generation <> commit.Generation
                        ->
                        let leader = group.Classic.Leader |> Option.ofObj |> Option.defaultValue ""

                        AskGroup(
                            groupId,
                            CommitOffsets {
                                commit with
                                    MemberId = leader
                                    InstanceId = null
                                    Generation = group.Generation
                                    KnownCommitEntry =
                                        group.Members.TryFind leader |> Option.fold (fun _ one -> one.CommitEntry) 0L
                            }
                        )
                    | _ -> command
                | other -> other)
        | TasksNotRevoked ->
            asking (fun _ command ->
                match command with
                | AskGroup(groupId, AskStreams(StreamsCommand.Heartbeat beat)) ->
                    let owned: StreamsAssignment = { beat.Owned.Value with Active = Set.empty }
                    AskGroup(groupId, AskStreams(StreamsCommand.Heartbeat { beat with Owned = Some owned }))
                | other -> other)
        | NoRevocation ->
            asking (fun _ command ->
                match command with
                | AskGroup(groupId, AskConsumers(ConsumerCommand.Heartbeat beat)) ->
                    AskGroup(groupId, AskConsumers(ConsumerCommand.Heartbeat { beat with Owned = Some [||] }))
                | other -> other)
        | UpgradeForgetsOwners ->
            let isClassic groupId state =
                Shard.group groupId state |> ValueOption.exists Group.isClassic

            let forget (state: ShardState) (event: ShardEvent) =
                match event with
                | GroupChanged(groupId, ConsumersChanged(ConsumerEvent.Progressed(memberId, progress))) when
                    isClassic groupId state
                    ->
                    let forgotten =
                        ConsumerEvent.Progressed(memberId, { progress with Assigned = [||] })

                    GroupChanged(groupId, ConsumersChanged forgotten)
                | other -> other

            deciding (fun state decision -> { decision with Events = Array.map (forget state) decision.Events })
        | AddedPartitionsSkipped ->
            let isKept (event: ShardEvent) =
                match event with
                | GroupChanged(_, ShareChanged change) -> not change.IsOffsetsSet
                | _ -> true

            deciding (fun _ decision -> { decision with Events = Array.filter isKept decision.Events })
        | OldPlansDestroy ->
            let decide state command context =
                match command with
                | Destroy(_, _, planned) -> inner.Decide(state, planned, context)
                | _ -> inner.Decide(state, command, context)

            Bent(inner, Decide = decide)
        | ReturnsFinished ->
            asking (fun _ command ->
                match command with
                | AskGroup(groupId, AskShare(ShareCommand.Settle(key, holderId, entry, outcomes))) ->
                    let finished = [ for range in outcomes -> ShareRange.finished range.First range.Last ]
                    AskGroup(groupId, AskShare(ShareCommand.Settle(key, holderId, entry, finished)))
                | other -> other)
        | LateCommits ->
            asking (fun state command ->
                match command with
                | AskGroup(groupId, CommitOffsets commit) ->
                    let known =
                        Shard.group groupId state
                        |> ValueOption.bind (fun group ->
                            match Map.tryFind commit.MemberId group.Members with
                            | Some committer -> ValueSome committer.CommitEntry
                            | None -> ValueNone)
                        |> ValueOption.defaultValue 0L

                    AskGroup(groupId, CommitOffsets { commit with KnownCommitEntry = known })
                | other -> other)
        | NumbersIgnored ->
            let isOpenOrNew (ended: int64) (opened: int64 voption) number =
                ValueOption.defaultValue (max number (ended + 1L)) opened

            asking (fun state command ->
                match command with
                | AppendBatches batches ->
                    batches
                    |> Array.map (fun batch ->
                        let partition = Shard.partition batch.Partition state

                        if batch.Transaction <= 0L then
                            batch
                        else
                            let ended =
                                match partition.Producers.TryGetValue batch.ProducerId with
                                | true, producer -> producer.EndedTransaction
                                | _ -> 0L

                            let opened =
                                match partition.OpenTransactions.TryGetValue batch.ProducerId with
                                | true, opened -> ValueSome opened.Number
                                | _ -> ValueNone

                            { batch with Transaction = isOpenOrNew ended opened batch.Transaction })
                    |> AppendBatches
                | AskGroup(groupId, CommitInTransaction commit) ->
                    let group = Shard.group groupId state |> ValueOption.defaultValue Group.initial
                    let known = Group.transactionOf commit.ProducerId group

                    let opened =
                        if known.Offsets.IsEmpty then
                            ValueNone
                        else
                            ValueSome known.Number

                    AskGroup(
                        groupId,
                        CommitInTransaction { commit with Number = isOpenOrNew known.Ended opened commit.Number }
                    )
                | other -> other)
        | AnyTransactionEnds ->
            asking (fun _ command ->
                match command with
                | AskTransaction(transactionalId, EndTransaction ending) ->
                    AskTransaction(transactionalId, EndTransaction { ending with Number = -1L })
                | other -> other)
        | OldObjects -> Bent(inner, ObjectsSinceMs = fun _ -> 0L)
        | ChunksAnyhow ->
            asking (fun state command ->
                match command with
                | ReplaceChunks(requests, namedAtMs) ->
                    let asIs (request: ChunksToReplace) =
                        let struct (pages, chunks) =
                            Shard.partition request.New.Partition state
                            |> Partition.inRange request.New.FirstOffset request.New.LastOffset

                        { request with OldPages = Seq.toArray pages; OldChunks = Seq.toArray chunks }

                    ReplaceChunks(Array.map asIs requests, namedAtMs)
                | other -> other)
        | LedgerAnyhow ->
            asking (fun state command ->
                match command with
                | ChangeLedger(change, namedAtMs) when not (Ledger.allows change state.Ledger) ->
                    let isReplaced (part: LedgerPart) =
                        change.NewParts |> Array.exists (fun made -> made.FromMs = part.FromMs)

                    ChangeLedger({ change with OldParts = Array.filter isReplaced state.Ledger.Parts }, namedAtMs)
                | other -> other)
        | OldSegments ->
            asking (fun _ command ->
                match command with
                | ReplaceChunks(requests, _) -> ReplaceChunks(requests, System.Int64.MaxValue)
                | other -> other)
        | RefusalsIgnored ->
            // Refusals are always allowed. Make them more frequent than the work of other brokers would.
            let proposals = ref 0

            deciding (fun _ decision ->
                match decision.Reply with
                | ReplacementsJudged areMade ->
                    proposals.Value <- proposals.Value + 1

                    {
                        Events = (if proposals.Value % 3 = 0 then [||] else decision.Events)
                        Reply = ReplacementsJudged(Array.create areMade.Length true)
                    }
                | _ -> decision)
        | PayloadsTrimmed -> Bent(inner, OldestEntry = fun _ -> Int64.MaxValue)
        | _ -> inner
