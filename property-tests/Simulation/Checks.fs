// Judge of the simulated cluster. It computes the true state of every log and compares it with all that brokers and
// clients see. docs/internals/simulation.md lists the checks.
namespace Tansu.PropertyTests.Simulation

open System
open System.Collections.Generic
open Tansu.Log
open Tansu.Adapters.Stores
open Tansu.Codec
open Tansu.Domain

[<AutoOpen>]
module Names =
    /// The group whose members never migrate. Their assignments have a byte for each partition.
    [<Literal>]
    let ClassicGroupId = "group"

/// Violations and the hash of a run, which all judges share.
[<Sealed>]
type Findings(now: unit -> TimeSpan, isTold: bool) =
    let violations = List<string>()
    let mutable counts: Map<string, int> = Map.empty
    let mutable hash = 14695981039346656037UL

    member _.Violations = violations

    /// True time since the start of the run, which no broker knows.
    member _.TrueMs() = int64 (now ()).TotalMilliseconds

    member _.Violation(text: string) =
        if violations.Count < 20 then
            violations.Add $"{now().TotalSeconds:F3}s {text}"

    /// Writes a line if this run is told, as `./test simulate --tell N` does.
    member _.Note(text: string) =
        if isTold then
            Console.Out.WriteLine $"{now().TotalSeconds:F3}s {text}"

    /// Numbers of things that have happened, by name. Tests use them to see that runs cover what they are meant to.
    member _.Counts = counts

    member _.Count(name: string) =
        counts <- counts.Add(name, 1 + defaultArg (counts.TryFind name) 0)

    /// Hash of everything that happened. The same history has the same hash.
    member _.Hash = hash

    member _.Remember(value: int64) =
        hash <- (hash ^^^ uint64 value) * 1099511628211UL

    member this.RememberTime() = this.Remember (now ()).Ticks

/// Judge of one log. It applies the entries as they are created, which gives the true state that brokers must agree
/// with.
[<Sealed>]
type LogJudge
    (
        logName: string,
        findings: Findings,
        transactions: TransactionChecks,
        tryGetObject: string -> byte[],
        topics: TopicFacts,
        firstLevel: int
    ) =
    let codec = EntryCodec<ShardState, ShardEvent>(ShardCodec(), logName)
    let states = List<ShardState>([ { Shard.initial with Level = firstLevel } ])

    let events =
        List<IReadOnlyList<ShardEvent>>([ Array.empty :> IReadOnlyList<ShardEvent> ])

    let note text = findings.Note text
    let remember value = findings.Remember value
    let violation text = findings.Violation text
    let name (key: TopicPartition) = $"partition {key.Partition}"

    let storage =
        StorageChecks(logName, topics, tryGetObject, findings.TrueMs, violation, findings.Count)

    let recordsOf key = storage.RecordsOf key
    let partitions = HashSet<TopicPartition>()
    let mutable newestSnapshot = 0L

    /// Owner of each partition, by generation.
    let owners = Dictionary<struct (int * int), string>()

    /// Partitions that the log has given to each member, with the generation.
    let assigned = HashSet<struct (string * int * int)>()

    /// Checks that no partition has two owners in a generation of the classic group.
    let expectOneOwner (event: GroupEvent) (after: ShardState) =
        // An empty group without offsets is deleted, and then counts its generations anew.
        if event.IsGroupDeleted then
            owners.Clear()

        match Shard.group ClassicGroupId after with
        | ValueSome group when group.Classic.Phase.IsStable ->
            for one in group.Members.Values do
                let owner =
                    if isNull one.InstanceId then
                        one.MemberId
                    else
                        one.InstanceId

                for partition in Array.map int one.Assignment do
                    let key = struct (group.Generation, partition)
                    assigned.Add(struct (one.MemberId, group.Generation, partition)) |> ignore

                    if not (owners.TryAdd(key, owner)) && owners[key] <> owner then
                        violation $"double ownership: {owners[key]} and {owner} both own partition {partition}"
        | _ -> ()

    let bytesOf (state: ShardState) =
        use writer = new KafkaWriter()
        (ShardCodec() :> ILogCodec<ShardState, ShardEvent>).WriteState(writer, state)
        writer.ToArray()

    /// Checks that a head or a snapshot has the highest level, after which older brokers cannot append.
    let expectLevel (what: string) (content: ReadOnlyMemory<byte>) =
        let mutable reader = KafkaReader content
        let level = LevelMark.Read &reader

        if level <> FormatLevel.Highest then
            violation $"{what} has format level {level}"

    /// Reads the records that an event refers to.
    let readBytes number (payload: ReadOnlyMemory<byte>) (dataObject: string | null) position length =
        let source =
            match dataObject with
            | null -> payload
            | blob ->
                match tryGetObject blob with
                | null ->
                    violation $"visible before durable: entry {number} refers to {blob}, which is not stored"
                    ReadOnlyMemory.Empty
                | content -> ReadOnlyMemory content

        if position + length <= source.Length then
            fst (Batches.readAll (source.Slice(position, length).ToArray()))
        else
            violation $"entry {number} refers to bytes that are not there"
            []

    let expectEnd number key (baseOffset: int64) =
        partitions.Add key |> ignore

        if baseOffset <> int64 (recordsOf key).Count then
            violation
                $"offsets not contiguous: entry {number} appends to {name key} at {baseOffset}, which ends at {(recordsOf key).Count}"

    /// Requests to delete up to the high watermark. Each covers new records until its function first returns false.
    let deletions = List<TopicPartition * (SimulatedRecord -> bool)>()

    let onAppended key record =
        storage.OnAppended(key, record)

        deletions.RemoveAll(fun (other, covers) -> other = key && not (covers record))
        |> ignore

        if deletions.Exists(fun (other, _) -> other = key) then
            storage.OnToDelete(key, (recordsOf key).Count)

    let append (number: int64) (payload: ReadOnlyMemory<byte>) (batch: BatchAppended) =
        expectEnd number batch.Partition batch.BaseOffset

        for struct (_, record) in readBytes number payload batch.DataObject batch.Position batch.Length do
            if record.IsTransactional <> (batch.Transaction <> 0L) || record.IsControl then
                violation $"entry {number} has a batch in {name batch.Partition} that is not what its event says"

            onAppended batch.Partition record
            remember record.Id

    let mark (number: int64) payload (marker: TransactionMarker) =
        expectEnd number marker.Partition marker.Offset

        match readBytes number payload marker.DataObject marker.Position marker.Length with
        | [ struct (_, record) ] when
            record.IsControl
            && record.ProducerId = marker.ProducerId
            && record.Id = (if marker.IsCommit then 1L else 0L)
            ->
            onAppended marker.Partition record
            storage.OnMarker(marker.Partition, marker.ProducerId, marker.IsCommit)
            remember marker.Number
        | _ -> violation $"entry {number} has a marker in {name marker.Partition} that is not what its event says"

    /// Checks that no last stable offset goes back.
    let expectStable number (before: ShardState) (after: ShardState) =
        for KeyValue(key, partition) in after.Partitions do
            let earlier = Shard.partition key before

            if
                not (obj.ReferenceEquals(earlier, partition))
                && Partition.lastStableOffset partition < Partition.lastStableOffset earlier
            then
                violation
                    $"the last stable offset of {name key} goes back from {Partition.lastStableOffset earlier} to {Partition.lastStableOffset partition} with entry {number}"

    /// The partitions of a classic member. Members that never migrate have one byte for each.
    let assignedTo (owner: GroupMember) =
        match ConsumerProtocol.readAssignment owner.Assignment with
        | Some topics -> Array.collect snd topics
        | None -> Array.map int owner.Assignment

    /// Checks that an offset is committed only by the partition's owner in the group's generation, and never goes
    /// back.
    let commit (number: int64) (state: ShardState) groupId memberId (offsets: OffsetToCommit[]) =
        match Shard.group groupId state with
        | ValueNone -> violation $"entry {number} commits offsets of a group that is not there"
        | ValueSome group ->
            for offset in offsets do
                remember offset.Offset

                let held = ConsumerState.ownedBy (ConsumerState.memberOf memberId group)

                // A task of the streams group has the number of its partition.
                let isIt (one: HeldPartition) =
                    one.Key = offset.Partition
                    || (group.Kind.IsStreams && one.Key.Partition = offset.Partition.Partition)

                match Map.tryFind memberId group.Members with
                | Some _ when Array.exists isIt held -> ()
                | Some owner when Array.contains offset.Partition.Partition (assignedTo owner) -> ()
                | _ ->
                    violation
                        $"entry {number} has {memberId} commit for {name offset.Partition}, which it does not own in generation {group.Generation}"

                match group.Offsets.TryGetValue offset.Partition with
                | true, before when before.Offset > offset.Offset ->
                    violation
                        $"the committed offset of {name offset.Partition} goes back from {before.Offset} to {offset.Offset} with entry {number}"
                | _ -> ()

    member _.LogName = logName

    /// Number of the newest entry.
    member _.Tail = int64 states.Count - 1L

    member _.State = states[states.Count - 1]

    member _.HasAssigned(memberId: string, generation: int, partition: int) =
        assigned.Contains(struct (memberId, generation, partition))

    /// Partitions that have records.
    member _.Partitions: IReadOnlyCollection<TopicPartition> = partitions

    /// Checks of the stored records, and of what may have been removed.
    member _.Storage = storage

    /// Allows the deletion of all present records of a partition, and of further ones while `covers` holds.
    member _.AllowDeletionWhile(key: TopicPartition, covers: SimulatedRecord -> bool) =
        storage.OnToDelete(key, (recordsOf key).Count)
        deletions.Add((key, covers))

    /// Runs for each new entry, with the nonce of its writer, after its records are noted.
    member val OnEntry: Guid -> IReadOnlyList<ShardEvent> -> unit = (fun _ _ -> ()) with get, set

    /// Applies and checks an entry that the store is about to create.
    member this.OnEntryCreated(number: int64, content: byte[]) =
        remember number
        findings.RememberTime()

        if number = this.Tail + 1L then
            let entry =
                codec.DecodeEntry(EntryHead(number, headOf content, (payloadOf content).Length))

            let mutable state = this.State
            let context = { EntryNumber = number; TimeMs = entry.TimeMs }

            for event in entry.Events do
                storage.OnEvent(number, entry.TimeMs, state, event)
                transactions.OnEvent(number, state, event)

                match event with
                | BatchAppended batch -> append number (payloadOf content) batch
                | MarkerAppended marker -> mark number (payloadOf content) marker
                // Only a restore commits without a member.
                | GroupChanged(groupId, OffsetsCommitted(memberId, _, offsets)) when memberId <> "" ->
                    commit number state groupId memberId offsets
                | _ -> ()

                state <- Shard.evolve state event context

                match event with
                | GroupChanged(ClassicGroupId, change) -> expectOneOwner change state
                | _ -> ()

            expectLevel $"entry {number}" (headOf content)
            storage.CheckCounts(number, state)
            expectStable number this.State state
            note $"entry {number} of {logName} is created with {entry.Events.Count} events"
            states.Add state
            events.Add entry.Events
            this.OnEntry entry.CommitId.WriterNonce entry.Events
        elif number <= this.Tail then
            note $"entry {number} of {logName} is created again"
            findings.Count "trimmed entries created again in vain"
        else
            violation $"entry {number} is created while the log ends at {this.Tail}"

    /// Checks a new snapshot. It must equal the state at its entry, byte for byte.
    member this.OnSnapshot(number: int64, content: ReadOnlyMemory<byte>) =
        if number > this.Tail then
            violation $"snapshot {number} is stored while the log ends at {this.Tail}"
        else
            let published = codec.DecodeSnapshot content
            expectLevel $"snapshot {number}" content

            if not ((bytesOf published.State).AsSpan().SequenceEqual(bytesOf states[int number])) then
                violation $"snapshot {number} is not the fold of the log up to it"

            newestSnapshot <- max newestSnapshot number

    /// Checks that the log no longer needs a data object that the store is about to delete.
    member _.OnObjectDeleted(objectName: string) =
        if storage.Needed.Contains objectName then
            violation $"{objectName} is deleted, and still needed"

    /// Checks that the log no longer needs an entry that the store is about to delete.
    member this.OnEntryDeleted(number: int64) =
        if number >= Shard.oldestEntry this.State then
            violation $"entry {number} is deleted, and still needed"

        if number > newestSnapshot then
            violation $"entry {number} is deleted, and no snapshot has its events"

    /// Compares an entry that a broker has applied with the log's entry.
    member this.OnCommitted(broker: string, number: int64, taken: IReadOnlyList<ShardEvent>) =
        note $"{broker} takes entry {number} of {logName}"

        if number > this.Tail then
            violation $"visible before durable: {broker} publishes entry {number} while the log ends at {this.Tail}"
        elif
            not (Seq.forall2 (fun (left: ShardEvent) right -> left.Equals right) taken events[int number])
            || taken.Count <> events[int number].Count
        then
            violation $"states differ: {broker} has taken another entry {number} than the log's"

    /// Compares a broker's new state with the true one: its offsets, or all of its bytes with `isThorough`.
    member this.OnPublished
        (broker: string, before: Published<ShardState>, published: Published<ShardState>, isThorough)
        =
        if not (isNull before) && published.EntryNumber < before.EntryNumber then
            violation $"{broker} goes back from entry {before.EntryNumber} to {published.EntryNumber}"

        if published.EntryNumber > this.Tail then
            violation
                $"visible before durable: {broker} is at entry {published.EntryNumber}, the log ends at {this.Tail}"
        else
            let truth = states[int published.EntryNumber]

            for KeyValue(key, partition) in truth.Partitions do
                let seen = Shard.partition key published.State

                if
                    seen.HighWatermark <> partition.HighWatermark
                    || seen.LogStartOffset <> partition.LogStartOffset
                    || seen.Chunks.Count <> partition.Chunks.Count
                    || Partition.lastStableOffset seen <> Partition.lastStableOffset partition
                then
                    violation
                        $"states differ: {broker} at entry {published.EntryNumber} has {name key} from {seen.LogStartOffset} to {seen.HighWatermark}, and the log {partition.LogStartOffset} to {partition.HighWatermark}"

            for KeyValue(transactionalId, transaction) in truth.Transactions do
                match Shard.transaction transactionalId published.State with
                | ValueSome seen when
                    seen.State = transaction.State
                    && seen.Number = transaction.Number
                    && seen.ProducerEpoch = transaction.ProducerEpoch
                    ->
                    ()
                | _ ->
                    violation
                        $"states differ: {broker} at entry {published.EntryNumber} has another state of {transactionalId} than the log"

            if
                isThorough
                && not ((bytesOf published.State).AsSpan().SequenceEqual(bytesOf truth))
            then
                violation $"states differ: {broker} at entry {published.EntryNumber}"

/// Judge of a whole run. Brokers, clients and the store report to it what they do.
[<Sealed>]
type Judge
    (
        findings: Findings,
        topics: TopicFacts,
        shards: int,
        firstShards: int,
        firstLevel: int,
        tryGetObject: string -> byte[]
    ) =
    let remember value = findings.Remember value
    let violation text = findings.Violation text
    let note text = findings.Note text
    let name (key: TopicPartition) = $"partition {key.Partition}"
    let transactions = TransactionChecks violation

    let logs =
        Array.init shards (fun index ->
            let level = if index < firstShards then firstLevel else max firstLevel 2
            LogJudge($"shard-{index}", findings, transactions, tryGetObject, topics, level))

    /// A partition that the catalog does not have yet is empty in every log.
    let logOf (key: TopicPartition) = logs[defaultArg (topics.ShardOf key) 0]

    let logOfName (key: string) =
        logs[Placement.shardOfKey firstShards key]

    let storageOf key = (logOf key).Storage
    let recordsOf key = (storageOf key).RecordsOf key
    let partitions () = logs |> Seq.collect _.Partitions

    let ownRecordsOf key =
        recordsOf key |> Seq.skip ((storageOf key).Inherited key)

    /// Records that copies show as committed. The source may get their markers later.
    let copied = List<string * TopicPartition * int64 * SimulatedRecord>()

    let sent = Dictionary<int64, SentBatch>()
    let batches = List<SentBatch>()
    let clientTransactions = List<ClientTransaction>()
    let logStarts = Dictionary<TopicPartition, int64>()

    /// Largest committed offset that clients know, by group and partition.
    let commits = Dictionary<struct (string * int), int64>()

    /// Returns whether this batch is stored at the offset.
    let isAt (batch: SentBatch) (offset: int64) =
        let known = recordsOf batch.Partition

        offset >= 0L
        && offset + int64 batch.Records <= int64 known.Count
        && Seq.forall
            (fun index -> known[int offset + index].Id = batch.Id + int64 index)
            (seq { 0 .. batch.Records - 1 })

    member _.Findings = findings
    member _.Topics = topics
    member _.Violations = findings.Violations
    member _.Violation text = violation text

    /// Writes a line if this run is told, as `./test simulate --tell N` does.
    member _.Note text = findings.Note text

    /// Hash of everything that happened. The same history has the same hash.
    member _.Hash = findings.Hash

    /// Judges of the logs, by shard.
    member _.Logs = logs

    /// Returns the log of a partition.
    member _.LogOf key = logOf key

    /// Returns the log of a group or a transactional id.
    member _.LogOfName key = logOfName key

    member _.Transactions = transactions
    member _.ClientTransactions = clientTransactions

    /// Lists everything that transactions have left open, in all shards.
    member _.LeftOpen: string list = [
        for log in logs do
            yield! transactions.LeftOpen log.State
    ]

    /// Lists partitions and groups whose readers wait for an open transaction.
    member _.KeptWaiting: string list = [
        for log in logs do
            yield! transactions.KeptWaiting log.State
    ]

    member _.Batches = batches

    member _.RecordsOf key = recordsOf key
    member _.StorageOf key = storageOf key

    /// Records that brokers have given up in the share group.
    member val DeadLetters = List<DeadLetter>()

    /// Returns the batch of a record.
    member _.BatchOf(id: int64) =
        sent[id / Batches.idStep * Batches.idStep]

    /// Returns the ids of stored records that no topic has any more, and that no producer can store again.
    member this.DeletedIds(isLive: TopicId -> bool) =
        let deleted, kept = HashSet<int64>(), HashSet<int64>()

        for KeyValue(topicId, placed) in topics.Placed do
            for number in 0 .. placed.Length - 1 do
                let key: TopicPartition = { TopicId = topicId; Partition = number }

                for offset, record in Seq.indexed (recordsOf key) do
                    if not record.IsControl then
                        let batch = this.BatchOf record.Id
                        let isGone = not (isLive topicId) || (storageOf key).IsGone(key, offset)

                        let into =
                            if isGone && (batch.IsIdempotent || batch.Tries <= 1) then
                                deleted
                            else
                                kept

                        into.Add record.Id |> ignore

        deleted.ExceptWith kept
        deleted

    /// Checks the committed records that a copy has of a partition. It must have those that were committed before its
    /// moment, unless the source has lost them too.
    member _.OnCopied
        (copy: string, key: TopicPartition, owed: int64 list, given: struct (int64 * SimulatedRecord) list)
        =
        let offsets = HashSet [ for struct (offset, _) in given -> offset ]
        copied.AddRange [ for struct (offset, record) in given -> copy, key, offset, record ]

        for offset in owed do
            if not (offsets.Contains offset || (storageOf key).IsGone(key, offset)) then
                violation $"lost record: {copy} lacks offset {offset} of {name key}"

    /// Does the same for the partition of a restored topic, as its shard got it.
    member this.OnRestored(source: TopicPartition, owed: int64 list, topicId: TopicId) =
        let key = { source with TopicId = topicId }

        let given = [
            for offset in (storageOf key).Values key -> struct (offset, (recordsOf key)[int offset])
        ]

        this.OnCopied("the restored topic", source, owed, given)

    member _.NextBatchId = int64 (batches.Count + 1) * Batches.idStep

    member this.NewBatch(producer, partition: TopicPartition, count, isIdempotent, isTransactional, timestampMs) =
        let id = this.NextBatchId

        let batch =
            SentBatch(id, producer, partition, count, isIdempotent, isTransactional, timestampMs)

        sent[batch.Id] <- batch
        batches.Add batch
        batch

    /// Registers a transaction in which a client begins to write.
    member _.NewTransaction(transactionalId, groupId, key, from) =
        let transaction =
            ClientTransaction(clientTransactions.Count + 1, transactionalId, groupId, key, from)

        clientTransactions.Add transaction
        transaction

    /// Checks a broker's answer to a batch before it leaves the broker.
    member this.OnAnswered(broker: string, batch: SentBatch, offset: int64) =
        remember batch.Id
        remember offset

        if offset + int64 batch.Records > int64 (recordsOf batch.Partition).Count then
            violation
                $"acknowledged before durable: {broker} gives batch {batch.Id} offset {offset} of {name batch.Partition}, which ends at {(recordsOf batch.Partition).Count}"
        elif not (isAt batch offset) then
            violation
                $"lost write: {broker} gives batch {batch.Id} offset {offset} of {name batch.Partition}, where there is {(recordsOf batch.Partition)[int offset]}"

    /// Notes the offset that a producer was told.
    member _.OnAcked(batch: SentBatch, offset: int64) = batch.AckedOffset <- ValueSome offset

    /// Checks the answer to a DeleteRecords request.
    member this.OnDeleted(key: TopicPartition, logStart: int64) =
        remember logStart
        let truth = (Shard.partition key (logOf key).State).LogStartOffset

        if logStart > truth then
            violation
                $"acknowledged before durable: DeleteRecords of {name key} to {logStart}, the log starts at {truth}"

        match logStarts.TryGetValue key with
        | true, before when before > logStart -> ()
        | _ -> logStarts[key] <- logStart

    /// Checks a record that a reader of committed records got.
    member this.OnReadCommitted(reader: string, key: TopicPartition, offset: int64, record: SimulatedRecord) =
        this.OnRead(reader, key, offset, record)

        if offset < int64 (recordsOf key).Count then
            match (storageOf key).FateOf(key, offset) with
            | Fate.Plain
            | Fate.Committed -> ()
            | fate -> violation $"dirty read: {reader} is given offset {offset} of {name key}, which is {fate}"

    /// Checks a record that a reader got.
    member _.OnRead(reader: string, key: TopicPartition, offset: int64, record: SimulatedRecord) =
        let id = record.Id
        remember offset
        remember id
        let known = recordsOf key

        if offset >= int64 known.Count then
            violation
                $"visible before durable: {reader} reads offset {offset} of {name key}, which ends at {known.Count}"
        elif known[int offset] <> record then
            violation
                $"inconsistent offset: {reader} reads {id} at offset {offset} of {name key}, where {known[int offset]} is stored"

    /// Returns whether a reader may skip an offset.
    member _.MaySkip(key: TopicPartition, isCommitted: bool, offset: int64) : bool =
        let fate = (storageOf key).FateOf(key, offset)

        (storageOf key).IsGone(key, offset)
        || fate = Fate.Marker
        || (isCommitted && fate = Fate.Aborted)

    /// Checks offsets that a reader skipped.
    member this.OnPassedOver(reader: string, key: TopicPartition, isCommitted: bool, first: int64, next: int64) =
        for offset in first .. next - 1L do
            if not (this.MaySkip(key, isCommitted, offset)) then
                violation $"poll skip: {reader} is not given offset {offset} of {name key}"

    /// Checks the records that a reader got of a whole partition, the last one first.
    member _.OnReadAll(reader: string, key: TopicPartition, given: struct (int64 * SimulatedRecord) list) =
        let known = recordsOf key
        let storage = storageOf key

        let isValue offset =
            match storage.FateOf(key, offset) with
            | Fate.Plain
            | Fate.Committed -> true
            | _ -> false

        let newest = Dictionary<int, int64>()

        for struct (offset, record) in given do
            if isValue offset then
                newest.TryAdd(record.Key, (if record.IsTombstone then -1L else record.Id))
                |> ignore

        for KeyValue(recordKey, id) in storage.NewestOf key do
            let offset =
                seq { known.Count - 1 .. -1 .. 0 }
                |> Seq.find (fun offset -> known[offset].Key = recordKey && isValue (int64 offset))

            match newest.TryGetValue recordKey with
            | true, found when found = id -> ()
            | false, _ when id < 0L -> ()
            // The record was deleted meanwhile, or is a tombstone, which a slow reader may miss.
            | _ when storage.IsGone(key, int64 offset) -> ()
            | _, found ->
                violation
                    $"wrong value: {reader} ends with {found} for key {recordKey} of {name key}, and the newest is {id}"

    /// Checks that the log has given a member the partitions that it was told of.
    member _.OnOwned(owner: string, memberId: string, groupId: string, generation: int, partitions: int list) =
        note $"{owner} owns {partitions} in generation {generation}"

        for partition in partitions do
            if not ((logOfName groupId).HasAssigned(memberId, generation, partition)) then
                violation $"{owner} is given partition {partition} in generation {generation}, and not by the log"

    /// Returns the committed offsets that clients know so far.
    member _.CommitsAcknowledged(groupId: string) : Map<int, int64> =
        Map.ofSeq (
            seq {
                for KeyValue(struct (id, partition), offset) in commits do
                    if id = groupId then
                        partition, offset
            }
        )

    /// Notes a committed offset that a client has learned.
    member _.OnCommitAcknowledged(groupId: string, key: TopicPartition, offset: int64) =
        let known = struct (groupId, key.Partition)

        match commits.TryGetValue known with
        | true, before when before >= offset -> ()
        | _ -> commits[known] <- offset

    /// Groups that have lived through a failover, which may lose commits and generations.
    member val FailedOverGroups = HashSet<string>()

    /// Compares committed offsets that a client got with those that were acknowledged before its request.
    member this.OnOffsetsFetched
        (client: string, groupId: string, acknowledged: Map<int, int64>, fetched: Map<int, int64>)
        =
        for KeyValue(partition, offset) in acknowledged do
            let found = Map.tryFind partition fetched |> Option.defaultValue -1L

            if found < offset && not (this.FailedOverGroups.Contains groupId) then
                violation
                    $"lost commit: {client} is given offset {found} of partition {partition} in {groupId}, after {offset} was acknowledged"

    /// Returns whether records at this offset may be deleted.
    member this.IsDeleted(key: TopicPartition, offset: int64) =
        offset < (Shard.partition key (logOf key).State).LogStartOffset

    /// Checks what only the whole history shows, such as lost and duplicate records.
    member this.Finish() =
        for copy, key, offset, record in copied do
            this.OnReadCommitted(copy, key, offset, record)

        for KeyValue(struct (groupId, partition), offset) in commits do
            let stored =
                match Shard.group groupId (logOfName groupId).State with
                | ValueSome group ->
                    Seq.tryPick
                        (fun (KeyValue(key: TopicPartition, committed: CommittedOffset)) ->
                            if key.Partition = partition && not (topics.IsOfRestore key) then
                                Some committed.Offset
                            else
                                None)
                        group.Offsets
                    |> Option.defaultValue -1L
                | ValueNone -> -1L

            if stored < offset then
                violation
                    $"lost commit: offset {offset} of partition {partition} was acknowledged, and {stored} is stored"

        let count = Dictionary<int64, int>()

        for key in partitions () do
            for { Id = id } in ownRecordsOf key |> Seq.filter (fun record -> not record.IsControl) do
                count[id] <-
                    (match count.TryGetValue id with
                     | true, before -> before + 1
                     | _ -> 1)

                match sent.TryGetValue(id / Batches.idStep * Batches.idStep) with
                | true, batch when batch.Partition.Equals key -> ()
                | _ -> violation $"a record nobody sent: {id} in {name key}"

        for KeyValue(key, logStart) in logStarts do
            let truth = (Shard.partition key (logOf key).State).LogStartOffset

            if truth < logStart then
                violation $"the log start offset of {name key} is {truth}, and a client was told {logStart}"

        let last = Dictionary<struct (int * TopicPartition), struct (int64 * int64)>()

        for batch in batches do
            let stored =
                match count.TryGetValue batch.Id with
                | true, times -> times
                | _ -> 0

            match batch.AckedOffset with
            | ValueSome offset ->
                if not (isAt batch offset) then
                    violation
                        $"lost write: batch {batch.Id} was acknowledged at offset {offset} of {name batch.Partition}"

                let key = struct (batch.Producer, batch.Partition)

                match last.TryGetValue key with
                | true, struct (earlier, before) when before >= offset ->
                    violation
                        $"non-monotonic send: producer {batch.Producer} sent {earlier} before {batch.Id}, which got offset {offset} after {before}"
                | _ -> ()

                last[key] <- struct (batch.Id, offset)
            | ValueNone when batch.Tries > 0 && not batch.IsTransactional ->
                violation $"batch {batch.Id} was never acknowledged"
            | ValueNone -> ()

            if stored > 1 && (batch.IsIdempotent || batch.Tries <= 1) then
                let places = [
                    for key in partitions () do
                        for offset, record in Seq.indexed (recordsOf key) do
                            if record.Id = batch.Id && not record.IsControl then
                                $"{name key}@{offset}"
                ]

                violation
                    $"duplicate: batch {batch.Id} of producer {batch.Producer} is stored at {places} after {batch.Tries} tries"

        this.FinishTransactions()

    /// Checks that each transaction took effect completely or not at all, with its offsets.
    member private _.FinishTransactions() =
        let fates = Dictionary<int64, Fate>()

        for key in partitions () do
            recordsOf key
            |> Seq.iteri (fun offset record ->
                if record.IsTransactional && not record.IsControl then
                    fates[record.Id] <- (storageOf key).FateOf(key, int64 offset))

        // Ranges of offsets that committed transactions cover, by group.
        let covered = Dictionary<string, List<struct (int64 * int64)>>()

        for transaction in clientTransactions do
            let known = [
                for batch in transaction.Batches do
                    for index in 0 .. batch.Records - 1 do
                        match fates.TryGetValue(batch.Id + int64 index) with
                        | true, fate -> fate
                        | _ -> Fate.Aborted
            ]

            let what = $"transaction {transaction.Id} of {transaction.TransactionalId}"
            let isCommitted = List.contains Fate.Committed known

            if List.contains Fate.Undecided known then
                violation $"{what} never ends"

            if isCommitted && List.exists (fun fate -> fate <> Fate.Committed) known then
                violation $"torn transaction: only a part of {what} has committed"

            if isCommitted && not transaction.MayCommit then
                violation $"{what} has committed, and nobody had asked for that"

            match transaction.Told with
            | ValueSome told when told <> isCommitted && not known.IsEmpty ->
                violation $"lost transaction: {what} has committed is {isCommitted}, and its client was told {told}"
            | _ -> ()

            if isCommitted && transaction.Until > transaction.From then
                match covered.TryGetValue transaction.GroupId with
                | true, spans -> spans.Add(struct (transaction.From, transaction.Until))
                | _ -> covered[transaction.GroupId] <- List [ struct (transaction.From, transaction.Until) ]

        // The ranges must follow each other without gap or overlap: then each record was copied exactly once.
        for group in
            clientTransactions
            |> Seq.groupBy (fun transaction -> struct (transaction.GroupId, transaction.Key)) do
            let struct (groupId, key), _ = group

            let spans =
                match covered.TryGetValue groupId with
                | true, spans -> spans |> Seq.sort |> Seq.toList
                | _ -> []

            let reached =
                (0L, spans)
                ||> List.fold (fun reached (struct (first, next)) ->
                    if first <> reached then
                        violation
                            $"not exactly once: offsets of {groupId} up to {reached} were copied, and then those from {first} to {next}"

                    next)

            let stored =
                match Shard.group groupId (logOfName groupId).State with
                | ValueSome group ->
                    match group.Offsets.TryGetValue key with
                    | true, committed -> committed.Offset
                    | _ -> 0L
                | ValueNone -> 0L

            if stored <> reached then
                violation
                    $"torn transaction: offset {stored} of {groupId} is committed, and what committed transactions wrote reaches {reached}"
