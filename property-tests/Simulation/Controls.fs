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

[<RequireQualifiedAccess>]
module Controls =
    let safeguard control = {
        LooksBefore = (control <> NoLookBefore)
        LooksAfter = (control <> NoLookBefore && control <> NoLookAfter)
    }

    let private breakAppend (inner: IEventLog) (append: int64 -> (unit -> Task<AppendOutcome>) -> Task<AppendOutcome>) = {
        new IEventLog with
            member _.Name = inner.Name

            member _.TryAppendAsync(number, head, payload, cancellationToken) =
                append number (fun () -> inner.TryAppendAsync(number, head, payload, cancellationToken).AsTask())
                |> ValueTask<AppendOutcome>

            member _.ReadHeadsAsync(after, maxEntries, cancellationToken) =
                inner.ReadHeadsAsync(after, maxEntries, cancellationToken)

            member _.ReadPayloadAsync(number, position, destination, cancellationToken) =
                inner.ReadPayloadAsync(number, position, destination, cancellationToken)

            member _.SaveSnapshotAsync(number, content, cancellationToken) =
                inner.SaveSnapshotAsync(number, content, cancellationToken)

            member _.LoadSnapshotAsync(belowNumber, cancellationToken) =
                inner.LoadSnapshotAsync(belowNumber, cancellationToken)

            member _.TrimAsync(below, cancellationToken) =
                inner.TrimAsync(below, cancellationToken)

            member _.DisposeAsync() = inner.DisposeAsync()
    }

    let log control (inner: IEventLog) =
        match control with
        | UnknownIsSuccess ->
            breakAppend inner (fun _ append ->
                task {
                    match! append () with
                    | AppendOutcome.Unknown -> return AppendOutcome.Appended
                    | outcome -> return outcome
                })
        | AnyEntryIsOurs ->
            let unsure = HashSet<int64>()

            breakAppend inner (fun number append ->
                task {
                    match! append () with
                    | AppendOutcome.Unknown ->
                        unsure.Add number |> ignore
                        return AppendOutcome.Unknown
                    | AppendOutcome.Conflict when unsure.Contains number -> return AppendOutcome.Appended
                    | outcome -> return outcome
                })
        | AnswersBeforeAppend ->
            breakAppend inner (fun _ append ->
                append () |> ignore
                Task.FromResult AppendOutcome.Appended)
        | TrimBeforeSnapshot -> {
            new IEventLog with
                member _.Name = inner.Name

                member _.TryAppendAsync(number, head, payload, cancellationToken) =
                    inner.TryAppendAsync(number, head, payload, cancellationToken)

                member _.ReadHeadsAsync(after, maxEntries, cancellationToken) =
                    inner.ReadHeadsAsync(after, maxEntries, cancellationToken)

                member _.ReadPayloadAsync(number, position, destination, cancellationToken) =
                    inner.ReadPayloadAsync(number, position, destination, cancellationToken)

                member _.SaveSnapshotAsync(_, _, _) = ValueTask.CompletedTask

                member _.LoadSnapshotAsync(belowNumber, cancellationToken) =
                    inner.LoadSnapshotAsync(belowNumber, cancellationToken)

                member _.TrimAsync(below, cancellationToken) =
                    inner.TrimAsync(below, cancellationToken)

                member _.DisposeAsync() = inner.DisposeAsync()
          }
        | _ -> inner

    /// Returns the retention and compaction that compactors apply to a topic.
    let cleanup control (inner: TopicId -> Cleanup voption) (topicId: TopicId) =
        match control with
        | TombstonesAtOnce ->
            inner topicId
            |> ValueOption.map (fun cleanup -> { cleanup with DeleteRetentionMs = 0L })
        | _ -> inner topicId

    let blobs control (inner: IBlobStore) =
        match control with
        | EntryBeforeData -> {
            new IBlobStore with
                member _.PutAsync(name, content, cancellationToken) =
                    inner.PutAsync(name, content, cancellationToken) |> ignore
                    ValueTask.CompletedTask

                member _.ReadAsync(name, position, destination, cancellationToken) =
                    inner.ReadAsync(name, position, destination, cancellationToken)

                member _.DeleteAsync(names, cancellationToken) =
                    inner.DeleteAsync(names, cancellationToken)

                member _.ListAsync(prefix, cancellationToken) =
                    inner.ListAsync(prefix, cancellationToken)
          }
        | _ -> inner

    let decider control (inner: IDecider<ShardState, ShardCommand, ShardEvent, ShardReply>) =
        /// Changes every command before the decider gets it.
        let asking
            (change: ShardState -> ShardCommand -> ShardCommand)
            : IDecider<ShardState, ShardCommand, ShardEvent, ShardReply> = {
            new IDecider<ShardState, ShardCommand, ShardEvent, ShardReply> with
                member _.Initial = inner.Initial

                member _.Decide(state, command, context) =
                    match command with
                    | Destroy(epoch, untilMs, planned) ->
                        inner.Decide(state, Destroy(epoch, untilMs, change state planned), context)
                    | _ -> inner.Decide(state, change state command, context)

                member _.Evolve(state, events, context) = inner.Evolve(state, events, context)
                member _.SizeOf state = inner.SizeOf state
                member _.PrecedenceOf(state, command) = inner.PrecedenceOf(state, command)
                member _.OldestEntry state = inner.OldestEntry state
                member _.ObjectsSinceMs state = inner.ObjectsSinceMs state
        }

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

            {
                new IDecider<ShardState, ShardCommand, ShardEvent, ShardReply> with
                    member _.Initial = inner.Initial

                    member _.Decide(state, command, context) =
                        let decision = inner.Decide(state, command, context)
                        { decision with Events = Array.map (forget state) decision.Events }

                    member _.Evolve(state, events, context) = inner.Evolve(state, events, context)
                    member _.SizeOf state = inner.SizeOf state
                    member _.PrecedenceOf(state, command) = inner.PrecedenceOf(state, command)
                    member _.OldestEntry state = inner.OldestEntry state
                    member _.ObjectsSinceMs state = inner.ObjectsSinceMs state
            }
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
        | OldObjects -> {
            new IDecider<ShardState, ShardCommand, ShardEvent, ShardReply> with
                member _.Initial = inner.Initial
                member _.Decide(state, command, context) = inner.Decide(state, command, context)
                member _.Evolve(state, events, context) = inner.Evolve(state, events, context)
                member _.SizeOf state = inner.SizeOf state
                member _.PrecedenceOf(state, command) = inner.PrecedenceOf(state, command)
                member _.OldestEntry state = inner.OldestEntry state
                member _.ObjectsSinceMs _ = 0L
          }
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

            {
                new IDecider<ShardState, ShardCommand, ShardEvent, ShardReply> with
                    member _.Initial = inner.Initial

                    member _.Decide(state, command, context) =
                        let decision = inner.Decide(state, command, context)

                        match decision.Reply with
                        | ReplacementsJudged areMade ->
                            proposals.Value <- proposals.Value + 1

                            {
                                Events = (if proposals.Value % 3 = 0 then [||] else decision.Events)
                                Reply = ReplacementsJudged(Array.create areMade.Length true)
                            }
                        | _ -> decision

                    member _.Evolve(state, events, context) = inner.Evolve(state, events, context)
                    member _.SizeOf state = inner.SizeOf state
                    member _.PrecedenceOf(state, command) = inner.PrecedenceOf(state, command)
                    member _.OldestEntry state = inner.OldestEntry state
                    member _.ObjectsSinceMs state = inner.ObjectsSinceMs state
            }
        | PayloadsTrimmed -> {
            new IDecider<ShardState, ShardCommand, ShardEvent, ShardReply> with
                member _.Initial = inner.Initial
                member _.Decide(state, command, context) = inner.Decide(state, command, context)
                member _.Evolve(state, events, context) = inner.Evolve(state, events, context)
                member _.SizeOf state = inner.SizeOf state
                member _.PrecedenceOf(state, command) = inner.PrecedenceOf(state, command)
                member _.OldestEntry _ = System.Int64.MaxValue
                member _.ObjectsSinceMs state = inner.ObjectsSinceMs state
          }
        | _ -> inner
