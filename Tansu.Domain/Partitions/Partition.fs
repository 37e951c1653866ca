namespace Tansu.Domain

open System.Collections.Immutable

/// A list of a partition's older chunks, kept in an object because all of them might not fit into the state. A broker
/// loads it when a client reads there. A branch is a page that lists other pages.
[<NoComparison>]
type IndexPage = {
    /// Offset of the first record in the first chunk.
    BaseOffset: int64
    /// Offset of the last record in the last chunk.
    LastOffset: int64
    /// The object that holds the list. Other pages may be in it as well.
    ObjectName: string
    /// The position of the list in the object.
    Position: int
    /// The length of the list, in bytes.
    Length: int
    /// The number of chunks in the list; for a branch the number of pages.
    ChunkCount: int
    /// The sum of the chunks' lengths, in bytes.
    RecordBytes: int64
    /// The largest record timestamp in the chunks, in milliseconds since 1970.
    MaxTimestampMs: int64
    /// 0 for a list of chunks. A branch is deeper than each page that it lists.
    Depth: int
    /// The earliest time in the names of the objects that the list refers to, also through other pages. In
    /// milliseconds since 1970.
    OldestObjectMs: int64
    /// The latest such time; 0 if the times are unknown, as at format level 1.
    NewestObjectMs: int64
}

/// A recent batch of an idempotent producer, kept to recognise a retry.
[<Struct>]
type ProducerBatch = {
    /// Sequence of the batch's first record.
    BaseSequence: int
    /// Sequence of the batch's last record.
    LastSequence: int
    /// The offset of the batch's first record.
    BaseOffset: int64
}

/// A partition's memory of one producer id. Compared by reference: the map compares an old and a new value with every
/// batch, and they are hardly ever equal.
[<ReferenceEquality>]
type Producer = {
    /// The newest epoch seen.
    Epoch: int16
    /// The last batches of that epoch, at most five, oldest first. The array is never changed.
    Batches: ProducerBatch[]
    /// The number of sequences right before `Batches` whose records this broker has seen appended. Snapshots leave it
    /// out, so it is only a lower bound.
    EarlierSequences: int
    /// The time of the entry with the producer's last batch or marker, in milliseconds since 1970.
    LastTimeMs: int64
    /// The number of the producer's last transaction that has ended in this partition; 0 for none. See
    /// `Transaction.Number`.
    EndedTransaction: int64
}

/// The log of one partition. The shard's state has no entry for a partition that was never written to.
type Partition = {
    /// The first offset a reader may ask for.
    LogStartOffset: int64
    /// The offset of the next record. All committed records are below it, so it is also the high watermark.
    HighWatermark: int64
    /// Index pages with the oldest chunks, ordered by offset, without overlap. All of them lie before `Chunks`.
    Pages: ImmutableList<IndexPage>
    /// Chunks ordered by offset, without overlap. Offsets are missing between them where compaction has removed
    /// records.
    Chunks: ChunkList
    /// The offset up to which (exclusive) the partition has been compacted by key; 0 if it never was.
    CleanedToOffset: int64
    /// Idempotent producers, by producer id.
    Producers: ImmutableDictionary<int64, Producer>
    /// Open transactions, by producer id. Their records are hidden from read_committed consumers.
    OpenTransactions: ImmutableDictionary<int64, OpenTransaction>
    /// Aborted transactions, in the order of their markers.
    AbortedTransactions: ImmutableList<AbortedTransaction>
    /// The aborted transactions before those, which are in the store. The array is never changed.
    AbortedPages: AbortedPage[]
}

/// A record batch that a producer sends. The command's payload has one slice for each batch, in the same order.
[<Struct; NoComparison>]
type BatchToAppend = {
    /// The partition that gets the batch.
    Partition: TopicPartition
    /// The length of the batch, in bytes.
    Length: int
    /// The number of records minus one.
    LastOffsetDelta: int
    /// The largest record timestamp, in milliseconds since 1970, or `AppendTime.Unassigned`.
    MaxTimestampMs: int64
    /// The producer's id; -1 when the batch is not idempotent.
    ProducerId: int64
    /// The producer's epoch; -1 when the batch is not idempotent.
    ProducerEpoch: int16
    /// The sequence of the first record; -1 when the batch is not idempotent.
    BaseSequence: int
    /// The number of the producer's transaction that the batch belongs to; 0 for none. `Transaction.ThisOne` means the
    /// transaction that the same command adds to.
    Transaction: int64
    /// Whether an unknown producer must start at sequence 0: in transactions v2 (KIP-890), which bump the epoch for
    /// every transaction, and where `ProduceRules` requires it. The inter-broker protocol fixes the field's name.
    BumpsEpoch: bool
}

/// An accepted batch, with its offset and its place in the store.
[<Struct; NoComparison>]
type BatchAppended = {
    /// The partition that got the batch.
    Partition: TopicPartition
    /// The offset of the first record.
    BaseOffset: int64
    /// The number of records minus one.
    LastOffsetDelta: int
    /// The data object that holds the batch; null when it is in this entry's payload.
    DataObject: string | null
    /// The position of the batch in the entry's payload or in the data object.
    Position: int
    /// The length of the batch, in bytes.
    Length: int
    /// The largest record timestamp, in milliseconds since 1970.
    MaxTimestampMs: int64
    /// The producer's id; -1 when the batch is not idempotent.
    ProducerId: int64
    /// The producer's epoch; -1 when the batch is not idempotent.
    ProducerEpoch: int16
    /// The sequence of the first record; -1 when the batch is not idempotent.
    BaseSequence: int
    /// The number of the producer's transaction that the batch belongs to; 0 for none.
    Transaction: int64
}

/// A compactor's change: the records of an offset range have moved, and some of them may be gone.
[<NoComparison>]
type ChunksReplaced = {
    /// The partition whose records were rewritten.
    Partition: TopicPartition
    /// The first offset of the range. No page or chunk reaches over either end of the range.
    FirstOffset: int64
    /// The last offset of the range.
    LastOffset: int64
    /// The new pages, in order.
    Pages: IndexPage[]
    /// The new chunks, in order.
    Chunks: Chunk[]
    /// Changes in the number of chunks and pages that pages list, for each object that holds them. The event brings
    /// them, because the state does not know the content of pages.
    PagedReferences: struct (string * int)[]
    /// The offset up to which (exclusive) the partition is now compacted by key; 0 if that does not change.
    CleanedToOffset: int64
    /// Transaction markers of the range below this offset are gone, along with the records that they aborted; 0 for
    /// none.
    MarkersRemovedBelow: int64
}

/// The result for one batch.
[<Struct; NoComparison>]
type AppendReply =
    /// The batch is in the log, now or since an earlier try.
    | Appended of baseOffset: int64 * logStartOffset: int64
    /// The batch was not appended. None of its records is in the log, except perhaps with `DuplicateSequence`.
    | Refused of refusal: Refusal

/// Sequence numbers wrap from Int32.MaxValue to 0 (KIP-98).
[<RequireQualifiedAccess>]
module Sequence =
    /// The sequence `increment` records after `sequence`.
    let add (sequence: int) (increment: int) =
        if sequence > System.Int32.MaxValue - increment then
            increment - (System.Int32.MaxValue - sequence) - 1
        else
            sequence + increment

    /// Whether `next` may follow `last`.
    let follows (last: int) (next: int) = add last 1 = next

    /// The number of records from the sequence `first` up to `next`, which does not count.
    let distance (first: int) (next: int) =
        (next - first) &&& System.Int32.MaxValue

/// The rules for a single partition.
[<RequireQualifiedAccess>]
module Partition =
    /// The number of batches remembered for each producer. Kafka has the same limit, which is also the largest
    /// `max.in.flight` of an idempotent client.
    [<Literal>]
    let RememberedBatches = 5

    /// The limit of `Producer.EarlierSequences`. Sequences wrap, so those further back count as ahead.
    [<Literal>]
    let private MostEarlierSequences = 1_000_000_000L

    /// A partition before its first record.
    let empty = {
        LogStartOffset = 0L
        HighWatermark = 0L
        Pages = ImmutableList<IndexPage>.Empty
        Chunks = ChunkList.Empty
        CleanedToOffset = 0L
        Producers = ImmutableDictionary<int64, Producer>.Empty
        OpenTransactions = ImmutableDictionary<int64, OpenTransaction>.Empty
        AbortedTransactions = ImmutableList<AbortedTransaction>.Empty
        AbortedPages = [||]
    }

    /// Whether a producer has been idle for too long. A producer with an open transaction never expires.
    let private isExpired (nowMs: int64) (expirationMs: int64) (partition: Partition) producerId (producer: Producer) =
        nowMs - producer.LastTimeMs >= expirationMs
        && not (partition.OpenTransactions.ContainsKey producerId)

    let private findProducer nowMs expirationMs producerId partition =
        match partition.Producers.TryGetValue producerId with
        | true, producer when not (isExpired nowMs expirationMs partition producerId producer) -> ValueSome producer
        | _ -> ValueNone

    /// Whether the partition checks a producer's sequence numbers, because it has its unexpired state.
    let knowsProducer (nowMs: int64) (expirationMs: int64) (producerId: int64) (partition: Partition) =
        (findProducer nowMs expirationMs producerId partition).IsSome

    /// The reason why a batch cannot belong to a transaction of its producer, if there is one. A late batch must
    /// neither leave a hanging transaction behind (KIP-890) nor become part of the next one.
    let private transactionProblem (batch: BatchToAppend) (partition: Partition) =
        let ended =
            match partition.Producers.TryGetValue batch.ProducerId with
            | true, producer -> producer.EndedTransaction
            | _ -> 0L

        match partition.OpenTransactions.TryGetValue batch.ProducerId with
        | true, openTransaction when batch.Transaction = openTransaction.Number -> ValueNone
        | true, openTransaction when batch.Transaction > 0L && batch.Transaction < openTransaction.Number ->
            ValueSome TransactionEnded
        | true, _ -> ValueSome InvalidTransactionState
        | _ when batch.Transaction > 0L && batch.Transaction <= ended -> ValueSome TransactionEnded
        | _ -> ValueNone

    /// Finds the remembered batch with exactly the same sequences, which makes this one a retry. There are at most
    /// five.
    let private findDuplicate baseSequence lastSequence (batches: ProducerBatch[]) =
        let rec find index =
            if index = batches.Length then
                ValueNone
            elif
                batches[index].BaseSequence = baseSequence
                && batches[index].LastSequence = lastSequence
            then
                ValueSome batches[index].BaseOffset
            else
                find (index + 1)

        find 0

    let private lastSequence (batches: ProducerBatch[]) =
        if batches.Length = 0 then
            Absent.Sequence
        else
            batches[batches.Length - 1].LastSequence

    /// Whether all sequences of a batch were appended before the remembered batches, perhaps with other records.
    let private isEarlier (batch: BatchToAppend) (producer: Producer) =
        producer.EarlierSequences > 0
        && (let back = Sequence.distance batch.BaseSequence producer.Batches[0].BaseSequence
            batch.LastOffsetDelta < back && back <= producer.EarlierSequences)

    /// Judges a batch by the rules of Kafka's ProducerAppendInfo: the reply, and whether the batch is new. An unknown
    /// producer may start at any sequence, since its state may have expired, unless the batch has `BumpsEpoch`.
    let judge
        (nowMs: int64)
        (expirationMs: int64)
        (batch: BatchToAppend)
        (partition: Partition)
        : struct (AppendReply * bool) =
        let accept () =
            struct (Appended(partition.HighWatermark, partition.LogStartOffset), true)

        let refuse refusal = struct (Refused refusal, false)

        if batch.ProducerId = Absent.ProducerId then
            accept ()
        else
            let transactionProblem = transactionProblem batch partition

            match findProducer nowMs expirationMs batch.ProducerId partition with
            | ValueNone when transactionProblem.IsSome -> refuse transactionProblem.Value
            | ValueNone when batch.BumpsEpoch && batch.BaseSequence <> 0 -> refuse OutOfOrderSequence
            | ValueNone -> accept ()
            | ValueSome producer when batch.ProducerEpoch < producer.Epoch -> refuse InvalidProducerEpoch
            | ValueSome producer when batch.ProducerEpoch > producer.Epoch ->
                if transactionProblem.IsSome then
                    refuse transactionProblem.Value
                elif partition.OpenTransactions.ContainsKey batch.ProducerId then
                    // A rollback of the store has reused the number of a hanging transaction.
                    refuse InvalidTransactionState
                elif batch.BaseSequence = 0 then
                    accept ()
                else
                    refuse OutOfOrderSequence
            | ValueSome producer ->
                let last = Sequence.add batch.BaseSequence batch.LastOffsetDelta

                match findDuplicate batch.BaseSequence last producer.Batches with
                | ValueSome baseOffset -> struct (Appended(baseOffset, partition.LogStartOffset), false)
                | ValueNone when transactionProblem.IsSome -> refuse transactionProblem.Value
                | ValueNone when Sequence.follows (lastSequence producer.Batches) batch.BaseSequence -> accept ()
                | ValueNone when isEarlier batch producer -> refuse DuplicateSequence
                | ValueNone -> refuse OutOfOrderSequence

    let private addChunk (entryNumber: int64) (appended: BatchAppended) (chunks: ChunkList) =
        let source =
            match appended.DataObject with
            | null -> InlineEntry entryNumber
            | name -> DataObject name

        let lastOffset = appended.BaseOffset + int64 appended.LastOffsetDelta

        let alone = {
            BaseOffset = appended.BaseOffset
            LastOffset = lastOffset
            Source = source
            Position = appended.Position
            Length = appended.Length
            MaxTimestampMs = appended.MaxTimestampMs
        }

        if chunks.IsEmpty then
            chunks.Add alone
        else
            let previous = chunks.Last

            if
                previous.Source = source
                && previous.Position + previous.Length = appended.Position
                && previous.LastOffset + 1L = appended.BaseOffset
            then
                chunks.SetLast {
                    previous with
                        LastOffset = lastOffset
                        Length = previous.Length + appended.Length
                        MaxTimestampMs = max previous.MaxTimestampMs appended.MaxTimestampMs
                }
            else
                chunks.Add alone

    let private remember (timeMs: int64) (appended: BatchAppended) (producers: ImmutableDictionary<int64, Producer>) =
        if appended.ProducerId = Absent.ProducerId then
            producers
        else
            let batch: ProducerBatch = {
                BaseSequence = appended.BaseSequence
                LastSequence = Sequence.add appended.BaseSequence appended.LastOffsetDelta
                BaseOffset = appended.BaseOffset
            }

            let struct (earlier, earlierSequences, endedTransaction) =
                match producers.TryGetValue appended.ProducerId with
                | true, producer when
                    producer.Epoch = appended.ProducerEpoch
                    && Sequence.follows (lastSequence producer.Batches) appended.BaseSequence
                    ->
                    struct (producer.Batches, producer.EarlierSequences, producer.EndedTransaction)
                // The batch follows no remembered one: the producer's state had expired, or its epoch is new. Start
                // afresh.
                | true, producer -> struct ([||], 0, producer.EndedTransaction)
                | _ -> struct ([||], 0, 0L)

            let kept = min earlier.Length (RememberedBatches - 1)
            let batches = Array.zeroCreate (kept + 1)
            System.Array.Copy(earlier, earlier.Length - kept, batches, 0, kept)
            batches[kept] <- batch

            let forgotten =
                if kept < earlier.Length then
                    Sequence.distance earlier[0].BaseSequence batches[0].BaseSequence
                else
                    0

            producers.SetItem(
                appended.ProducerId,
                {
                    Epoch = appended.ProducerEpoch
                    Batches = batches
                    EarlierSequences = int (min MostEarlierSequences (int64 earlierSequences + int64 forgotten))
                    LastTimeMs = timeMs
                    EndedTransaction = endedTransaction
                }
            )

    let private openTransaction (appended: BatchAppended) (partition: Partition) =
        if
            appended.Transaction = 0L
            || partition.OpenTransactions.ContainsKey appended.ProducerId
        then
            partition.OpenTransactions
        else
            partition.OpenTransactions.Add(
                appended.ProducerId,
                { FirstOffset = appended.BaseOffset; Number = appended.Transaction }
            )

    /// Applies an accepted batch.
    let append (context: EntryContext) (appended: BatchAppended) (partition: Partition) = {
        partition with
            HighWatermark = appended.BaseOffset + int64 appended.LastOffsetDelta + 1L
            Chunks = addChunk context.EntryNumber appended partition.Chunks
            Producers = remember context.TimeMs appended partition.Producers
            OpenTransactions = openTransaction appended partition
    }

    /// The last stable offset: all transactions with records below it have ended. Consumers with read_committed read up
    /// to here.
    let lastStableOffset (partition: Partition) =
        if partition.OpenTransactions.IsEmpty then
            partition.HighWatermark
        else
            let mutable offset = partition.HighWatermark

            for KeyValue(_, openTransaction) in partition.OpenTransactions do
                offset <- min offset openTransaction.FirstOffset

            max offset partition.LogStartOffset

    /// Whether the partition already knows the end of a transaction, or the producer has a later transaction open,
    /// which a late marker must not end. A rollback of the store reuses numbers, so a higher epoch is later too.
    let hasEnded (producerId: int64) (epoch: int16) (number: int64) (partition: Partition) =
        let isKnown =
            match partition.Producers.TryGetValue producerId with
            | true, producer ->
                producer.EndedTransaction >= number
                || (producer.Epoch > epoch && partition.OpenTransactions.ContainsKey producerId)
            | _ -> false

        let isPast =
            match partition.OpenTransactions.TryGetValue producerId with
            | true, later -> later.Number > number
            | _ -> false

        isKnown || isPast

    let private markProducer
        (timeMs: int64)
        (marker: TransactionMarker)
        (producers: ImmutableDictionary<int64, Producer>)
        =
        let marked =
            match producers.TryGetValue marker.ProducerId with
            | true, producer when producer.Epoch >= marker.ProducerEpoch -> producer
            | _ -> {
                Epoch = marker.ProducerEpoch
                Batches = [||]
                EarlierSequences = 0
                LastTimeMs = timeMs
                EndedTransaction = 0L
              }

        producers.SetItem(marker.ProducerId, { marked with LastTimeMs = timeMs; EndedTransaction = marker.Number })

    /// Applies a transaction marker. The marker gets a chunk of its own, because partitions share its bytes.
    let mark (context: EntryContext) (marker: TransactionMarker) (partition: Partition) =
        let marked = {
            partition with
                HighWatermark = marker.Offset + 1L
                Chunks =
                    partition.Chunks.Add {
                        BaseOffset = marker.Offset
                        LastOffset = marker.Offset
                        Source =
                            match marker.DataObject with
                            | null -> InlineEntry context.EntryNumber
                            | name -> DataObject name
                        Position = marker.Position
                        Length = marker.Length
                        MaxTimestampMs = marker.TimestampMs
                    }
                Producers = markProducer context.TimeMs marker partition.Producers
                OpenTransactions = partition.OpenTransactions.Remove marker.ProducerId
        }

        match partition.OpenTransactions.TryGetValue marker.ProducerId with
        | true, ended when not marker.IsCommit -> {
            marked with
                AbortedTransactions =
                    partition.AbortedTransactions.Add {
                        ProducerId = marker.ProducerId
                        FirstOffset = ended.FirstOffset
                        LastOffset = marker.Offset
                        LastStableOffset = lastStableOffset marked
                    }
          }
        | _ -> marked

    /// Adds aborted transactions that were read from the partition's pages, in order.
    let withAborted (earlier: seq<AbortedTransaction>) (partition: Partition) = {
        partition with
            AbortedTransactions = partition.AbortedTransactions.InsertRange(0, earlier)
    }

    /// The pages of aborted transactions after the transactions with markers below an offset have gone.
    let private abortedPagesFrom (offset: int64) (partition: Partition) =
        if partition.AbortedPages.Length = 0 || offset = 0L then
            partition.AbortedPages
        else
            partition.AbortedPages
            |> Array.filter (fun page -> page.LastOffset >= offset)
            |> Array.map (fun page -> { page with RemovedBelow = max offset page.RemovedBelow })

    /// The aborted transactions with records from `fromOffset` up to `endOffset` (exclusive).
    /// The caller first adds those in pages, by `withAborted`.
    let abortedBetween (fromOffset: int64) (endOffset: int64) (partition: Partition) : AbortedTransaction[] =
        let all = partition.AbortedTransactions

        // Binary search, since the offsets of markers rise.
        let rec firstFrom low high =
            if low >= high then
                low
            else
                let middle = low + (high - low) / 2

                if all[middle].LastOffset < fromOffset then
                    firstFrom (middle + 1) high
                else
                    firstFrom low middle

        let found = ResizeArray<AbortedTransaction>()

        let rec gather index =
            if index < all.Count then
                let aborted = all[index]

                if aborted.FirstOffset < endOffset then
                    found.Add aborted

                if aborted.LastStableOffset < endOffset then
                    gather (index + 1)

        gather (firstFrom 0 all.Count)
        found.ToArray()

    /// The number of pages that lie wholly before the offset.
    let pagesBefore (offset: int64) (partition: Partition) =
        let rec firstKept index =
            if index < partition.Pages.Count && partition.Pages[index].LastOffset < offset then
                firstKept (index + 1)
            else
                index

        firstKept 0

    /// Moves the log start offset forward, and removes pages and chunks that lie wholly before it.
    let advanceLogStart (logStartOffset: int64) (partition: Partition) = {
        partition with
            LogStartOffset = logStartOffset
            Pages = partition.Pages.RemoveRange(0, pagesBefore logStartOffset partition)
            Chunks = partition.Chunks.RemoveRange(0, partition.Chunks.IndexOf logStartOffset)
            AbortedTransactions =
                partition.AbortedTransactions.RemoveAll(fun aborted -> aborted.LastOffset < logStartOffset)
            AbortedPages = abortedPagesFrom logStartOffset partition
    }

    /// The stored size of all records, in bytes.
    let sizeBytes (partition: Partition) =
        let mutable bytes = 0L

        for page in partition.Pages do
            bytes <- bytes + page.RecordBytes

        for chunk in partition.Chunks do
            bytes <- bytes + int64 chunk.Length

        bytes

    /// The pages and chunks that lie wholly in an offset range: for each kind the index of the first one, and the
    /// number.
    let private placesIn (firstOffset: int64) (lastOffset: int64) (partition: Partition) =
        let page = pagesBefore firstOffset partition
        let chunk = partition.Chunks.IndexOf firstOffset

        struct (page,
                pagesBefore (lastOffset + 1L) partition - page,
                chunk,
                partition.Chunks.IndexOf(lastOffset + 1L) - chunk)

    /// The pages and chunks that lie wholly in an offset range.
    let inRange (firstOffset: int64) (lastOffset: int64) (partition: Partition) =
        let struct (page, pages, chunk, chunks) = placesIn firstOffset lastOffset partition
        struct (partition.Pages.GetRange(page, pages), partition.Chunks.ToArray(chunk, chunks))

    /// Replaces the pages and chunks that lie in an offset range.
    let replace (replaced: ChunksReplaced) (partition: Partition) =
        let struct (page, pages, chunk, chunks) =
            placesIn replaced.FirstOffset replaced.LastOffset partition

        {
            partition with
                Pages = partition.Pages.RemoveRange(page, pages).InsertRange(page, replaced.Pages)
                Chunks = partition.Chunks.ReplaceRange(chunk, chunks, replaced.Chunks)
                // Compaction works from the log's start, so the aborted records before the range are gone too.
                AbortedPages = abortedPagesFrom (min replaced.MarkersRemovedBelow (replaced.LastOffset + 1L)) partition
                CleanedToOffset = max replaced.CleanedToOffset partition.CleanedToOffset
                AbortedTransactions =
                    // A reader skips an aborted producer's records until it meets the marker. So a removed marker must
                    // leave this list in the same event.
                    if replaced.MarkersRemovedBelow = 0L then
                        partition.AbortedTransactions
                    else
                        partition.AbortedTransactions.RemoveAll(fun aborted ->
                            aborted.LastOffset >= replaced.FirstOffset
                            && aborted.LastOffset <= replaced.LastOffset
                            && aborted.LastOffset < replaced.MarkersRemovedBelow)
        }

    /// The ids of producers that have been idle for `expirationMs` or longer.
    let expiredProducers (nowMs: int64) (expirationMs: int64) (partition: Partition) = [|
        for KeyValue(producerId, producer) in partition.Producers do
            if isExpired nowMs expirationMs partition producerId producer then
                producerId
    |]

    /// Removes the state of producers.
    let forgetProducers (producerIds: int64[]) (partition: Partition) = {
        partition with
            Producers = partition.Producers.RemoveRange producerIds
    }
