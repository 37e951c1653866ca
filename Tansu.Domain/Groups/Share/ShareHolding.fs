namespace Tansu.Domain

open System

/// A holder's memory of one share partition. Losing it only has records delivered again.
[<Struct; NoComparison>]
type ShareHolding = {
    /// The entry with which the broker took the partition.
    TakenAtEntry: int64
    /// The locks, ordered by offset.
    HeldLocks: ShareLock list
    /// The outcomes that are being stored. Their records are not handed out meanwhile.
    OutcomesUnderWay: ShareRange list list
    /// For each member that asks over a link: the id and the node of its broker.
    MemberBrokers: Map<string, struct (Guid * int)>
    /// The time of the last event that the holder has submitted for the partition, by its clock, in milliseconds.
    LastEventMs: int64
}

/// Decides when a broker takes a share partition over, and what its holder does with requests and with passing time.
/// `isGone` says of a broker's id and node whether the broker has ended.
[<RequireQualifiedAccess; CompilationRepresentation(CompilationRepresentationFlags.ModuleSuffix)>]
module ShareHolding =
    /// A holder with locks writes an event at least this often, so that no other broker takes over.
    [<Literal>]
    let SignOfLifeMs = 4_000L

    /// A holder that cannot be asked loses a partition if it writes no event for this long while members wait.
    [<Literal>]
    let PatienceMs = 10_000L

    /// Decides whether a broker takes a partition over, when its member wants records and no link leads to a holder.
    /// Returns the holder's last event, which `Take` names. `awaitedMs` is the time for which members have waited since
    /// that event.
    let takeover
        (brokerId: Guid)
        (isShared: bool)
        (isGone: Func<Guid, int, bool>)
        (awaitedMs: Func<ShareHolder, int64>)
        (partition: SharePartition)
        =
        match partition.Holder with
        | ValueNone -> ValueSome 0L
        | ValueSome holder when
            holder.HolderId <> brokerId
            && (awaitedMs.Invoke holder >= PatienceMs
                || not isShared
                || isGone.Invoke(holder.HolderId, holder.HolderNodeId))
            ->
            ValueSome holder.HeardAtEntry
        | ValueSome _ -> ValueNone

    /// The entry with which a broker took a partition; 0 if it is not the holder.
    let takenAt (brokerId: Guid) (partition: SharePartition) =
        match partition.Holder with
        | ValueSome holder when holder.HolderId = brokerId -> holder.HeldSinceEntry
        | _ -> 0L

    /// The memory of a broker that has taken a partition with this entry.
    let start (entry: int64) (nowMs: int64) = {
        TakenAtEntry = entry
        HeldLocks = []
        OutcomesUnderWay = []
        MemberBrokers = Map.empty
        LastEventMs = nowMs
    }

    /// Whether the holder may forget the partition.
    let isIdle (holding: ShareHolding) =
        holding.HeldLocks.IsEmpty && holding.OutcomesUnderWay.IsEmpty

    /// Locks records for a member, which asks through another broker or through none. Returns the new memory, the
    /// records, and the outcomes to store for records that were deleted before the group had finished them.
    let acquire settings nowMs memberId broker (wish: ShareWish) (partition: SharePartition) (holding: ShareHolding) =
        let underWay = holding.OutcomesUnderWay

        let struct (acquired, locks) =
            ShareLocks.acquire settings nowMs memberId wish partition underWay holding.HeldLocks

        let deleted =
            if
                wish.WishedFrom > partition.ShareStartOffset
                && not (underWay |> List.exists (fun outcomes -> outcomes.Head.First = 0L))
            then
                [ ShareRange.finished 0L (wish.WishedFrom - 1L) ]
            else
                []

        let after = {
            holding with
                HeldLocks = locks
                OutcomesUnderWay = if deleted.IsEmpty then underWay else deleted :: underWay
                MemberBrokers =
                    match broker with
                    | ValueSome known -> holding.MemberBrokers.Add(memberId, known)
                    | ValueNone -> holding.MemberBrokers.Remove memberId
        }

        struct (after, acquired, deleted)

    /// Ends locks. The holder then stores the outcomes, and calls `stored`.
    let endLocks (nowMs: int64) (remaining: ShareLock list) (outcomes: ShareRange list) (holding: ShareHolding) =
        if outcomes.IsEmpty then
            { holding with HeldLocks = remaining }
        else
            {
                holding with
                    HeldLocks = remaining
                    OutcomesUnderWay = outcomes :: holding.OutcomesUnderWay
                    LastEventMs = nowMs
            }

    /// Notes that outcomes are stored, or that storing them has failed. Then their records are delivered again.
    let stored (outcomes: ShareRange list) (holding: ShareHolding) =
        match List.tryFindIndex ((=) outcomes) holding.OutcomesUnderWay with
        | Some index -> { holding with OutcomesUnderWay = List.removeAt index holding.OutcomesUnderWay }
        | None -> holding

    /// Releases the records whose locks have run out, or whose member's share session has ended with its broker.
    /// Returns the new memory, and what to store if anything is due. No outcomes then make a sign of life.
    let tick settings (nowMs: int64) (isShared: bool) (isGone: Func<Guid, int, bool>) (holding: ShareHolding) =
        let owners = lazy (holding.HeldLocks |> List.map _.LockOwner |> Set.ofList)

        let stranded, present =
            holding.MemberBrokers
            |> Map.filter (fun memberId _ -> owners.Value.Contains memberId)
            |> Map.partition (fun _ (struct (id, nodeId)) -> isGone.Invoke(id, nodeId))

        let ended =
            ShareLocks.expire settings nowMs (Seq.toArray stranded.Keys) holding.HeldLocks

        let after = { holding with MemberBrokers = present }

        if
            not ended.Outcomes.IsEmpty
            || (isShared && nowMs - holding.LastEventMs >= SignOfLifeMs)
        then
            let told = { after with LastEventMs = nowMs }
            struct (endLocks nowMs ended.RemainingLocks ended.Outcomes told, ValueSome ended)
        else
            struct (after, ValueNone)
