namespace Tansu.Domain

open System
open System.Collections.Generic

/// An ongoing or prepared transaction, with the time at which this broker first saw it in that state.
[<RequireQualifiedAccess; NoComparison; NoEquality>]
type internal WatchedTransaction = { Transaction: Transaction; Since: TimeSpan }

/// A broker's knowledge of unfinished transactions. All times are those of its monotonic clock, because a stored start
/// time comes from another broker's clock. Arrays have one element for each shard.
[<NoComparison; NoEquality>]
type TransactionWatch = internal {
    /// The transactional ids as `learn` last saw them.
    LastLearned: IReadOnlyDictionary<string, Transaction>[]
    Unfinished: Map<string, WatchedTransaction>[]
    /// The states as `suspect` last saw them.
    LastSearched: ShardState[]
    /// The open parts without a known coordinator, and when each was found or last suspected.
    Uncoordinated: IReadOnlyDictionary<TransactionPart, TimeSpan>
}

/// Decides when a broker ends a transaction that its producer or coordinator has abandoned.
[<RequireQualifiedAccess; CompilationRepresentation(CompilationRepresentationFlags.ModuleSuffix)>]
module TransactionWatch =
    /// The time between two searches. A coordinator has one such interval to complete a prepared transaction.
    [<Literal>]
    let IntervalMs = 1000

    /// The time for which a broker leaves a transaction to the responsible broker, which may no longer exist.
    let private takeoverMs = 3000.0

    /// The clock skew that a stored start time may have.
    let private skewMs = 5000L

    /// The time for a producer to reconnect to a woken broker and end an overdue transaction.
    let private wakeGraceMs = 6000

    /// The watch before the first search.
    let start () = { LastLearned = [||]; Unfinished = [||]; LastSearched = [||]; Uncoordinated = Dictionary() }

    let private isSamePhase (one: Transaction) (other: Transaction) =
        one.ProducerId = other.ProducerId
        && one.Number = other.Number
        && Transaction.isPrepared one = Transaction.isPrepared other

    /// Takes in the newest states of all shards.
    let learn now (states: ShardState[]) watch =
        let unfinished shard (state: ShardState) =
            let before = defaultArg (Array.tryItem shard watch.Unfinished) Map.empty

            let add (found: Map<string, WatchedTransaction>) (KeyValue(id, one: Transaction)) =
                if Transaction.isOngoing one || Transaction.isPrepared one then
                    match before.TryFind id with
                    | Some known when isSamePhase known.Transaction one ->
                        found.Add(id, { known with Transaction = one })
                    | _ -> found.Add(id, { Transaction = one; Since = now })
                else
                    found

            match Array.tryItem shard watch.LastLearned with
            | Some last when obj.ReferenceEquals(last, state.Transactions) -> before
            | _ -> Seq.fold add Map.empty state.Transactions

        {
            watch with
                LastLearned = [| for state in states -> state.Transactions |]
                Unfinished = Array.mapi unfinished states
        }

    /// Makes every unfinished transaction older by this time.
    let skip (time: TimeSpan) watch =
        let age _ (one: WatchedTransaction) = { one with Since = one.Since - time }
        { watch with Unfinished = Array.map (Map.map age) watch.Unfinished }

    /// Counts the transactions that were ongoing before the broker woke from their stored start times, or short wakes
    /// would never end them. A later transaction may have its start time from a clock that was not yet corrected.
    let backdate (now: TimeSpan) (wokeAt: TimeSpan) (wallClockMs: int64) watch =
        let age _ (one: WatchedTransaction) =
            let openMs = wallClockMs - one.Transaction.StartTimeMs - skewMs
            let spentMs = min openMs (int64 (one.Transaction.TimeoutMs - wakeGraceMs))

            if Transaction.isOngoing one.Transaction && one.Since < wokeAt && spentMs > 0L then
                { one with Since = min one.Since (now - TimeSpan.FromMilliseconds(float spentMs)) }
            else
                one

        { watch with Unfinished = Array.map (Map.map age) watch.Unfinished }

    /// The transactions to abort or complete now, longest overdue first. A shard's maintenance owner acts first.
    let overdue (now: TimeSpan) (ownsShard: Func<int, bool>) watch =
        [
            for shard in 0 .. watch.Unfinished.Length - 1 do
                for KeyValue(id, { Transaction = one; Since = since }) in watch.Unfinished[shard] do
                    let isOngoing = Transaction.isOngoing one
                    let limitMs = if isOngoing then one.TimeoutMs else IntervalMs
                    let lateMs = (now - since).TotalMilliseconds - float limitMs

                    if lateMs >= takeoverMs || (lateMs >= 0.0 && ownsShard.Invoke shard) then
                        (-lateMs, id), (id, one)
        ]
        |> List.sortBy fst
        |> List.map snd

    /// The open parts whose coordinator has been unknown for so long that the broker must read all logs, and the next
    /// watch. The coordinator's log may have no other reader, and read_committed consumers would wait forever.
    let suspect (now: TimeSpan) (states: ShardState[]) watch =
        let isUnchanged =
            states.Length = watch.LastSearched.Length
            && Array.forall2 LanguagePrimitives.PhysicalEquality states watch.LastSearched

        let suspects = ResizeArray()
        let found = Dictionary()

        if watch.Uncoordinated.Count > 0 || not isUnchanged then
            for part in HangingTransactions.find states do
                found[part] <- watch.Uncoordinated.GetValueOrDefault(part, now)

                if (now - found[part]).TotalMilliseconds >= takeoverMs then
                    found[part] <- now
                    suspects.Add part

        let next = { watch with LastSearched = states; Uncoordinated = found }
        struct (List.ofSeq suspects |> List.sortBy _.PartProducerId, next)

    /// The suspects that these newer states do not clear.
    let confirm (states: ShardState[]) suspects =
        let hanging = HangingTransactions.find states
        List.filter hanging.Contains suspects
