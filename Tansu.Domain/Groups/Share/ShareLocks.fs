namespace Tansu.Domain

/// A member's verdict on records. The numbers up to 4 are those of the protocol.
type AcknowledgeType =
    /// The offset has no record.
    | Gap = 0y
    /// The record was processed.
    | Accept = 1y
    /// The record is to be delivered again.
    | Release = 2y
    /// The record cannot be processed.
    | Reject = 3y
    /// The member needs more time.
    | Renew = 4y
    /// The broker has not sent the record after all, so the delivery does not count.
    | Unsent = 5y

/// A verdict on consecutive offsets.
[<Struct>]
type Acknowledgement = {
    /// The first offset.
    FirstAcknowledged: int64
    /// The last offset, included.
    LastAcknowledged: int64
    /// The verdict.
    Verdict: AcknowledgeType
}

/// Records that one member has acquired.
type ShareLock = {
    /// The offsets, with the number of this delivery.
    Locked: ShareRange
    /// The member's id.
    LockOwner: string
    /// The end of the lock by the holder's clock, in milliseconds.
    LockedUntilMs: int64
    /// Whether this is a last delivery of several records together. See `LastAttempts`.
    IsBatched: bool
}

/// The records that a member asks for.
[<Struct>]
type ShareWish = {
    /// The partition's log start offset.
    WishedFrom: int64
    /// The end of the log as the member's broker knows it, exclusive.
    WishedBelow: int64
    /// The most records.
    MostRecords: int
    /// The offset after records that the member has just acquired, if it asks for the rest of their batch; else -1.
    BatchRestFrom: int64
}

/// Records that the group has given up.
[<Struct>]
type DeadLetter = {
    /// The offsets, with the number of their deliveries.
    Dead: ShareRange
    /// Whether a member has rejected the records. Otherwise they were delivered too often.
    IsRejected: bool
}

/// The result of ending or renewing locks.
type LocksEnded = {
    /// The locks that remain.
    RemainingLocks: ShareLock list
    /// The outcomes that the holder has to store.
    Outcomes: ShareRange list
    /// The records among the outcomes that go to the dead-letter topic.
    DeadLetters: DeadLetter list
    /// The records among the outcomes that wait for their next delivery.
    NewPauses: SharePause list
    /// The records among the outcomes that their member has released, and whose next delivery is their last.
    ReleasedForLast: ShareRange list
    /// Whether the member got through last deliveries; none if no such lock has ended.
    LastSucceeded: bool voption
}

/// Acquired records, compared with the batches that the log has there.
type ShareDelivery = {
    /// The acquired records that are in the batches.
    Delivered: ShareRange list
    /// The acknowledgements that give the other acquired offsets back.
    Undelivered: Acknowledgement[]
    /// The offsets that have no record for the group.
    GapsFound: ShareRange list
}

/// The rules for the locks of one share partition. Only the partition's holder has them, ordered by offset.
[<RequireQualifiedAccess>]
module ShareLocks =
    /// The first records of some ranges, with the number of their next delivery.
    let rec private take (count: int64) (ranges: ShareRange list) =
        match ranges with
        | range :: rest when count > 0L ->
            { range with Last = min range.Last (range.First + count - 1L); Deliveries = range.Deliveries + 1s }
            :: take (count - ShareRange.length range) rest
        | _ -> []

    /// Suspect records come without others, in ever smaller numbers, and the last time alone unless they are batchable.
    let private choose (settings: ShareSettings) (room: int64) (batchable: ShareRange list) (free: ShareRange list) =
        let suspectFrom = ShareTurns.trustedDeliveries settings

        match free with
        | oldest :: _ when oldest.Deliveries >= suspectFrom ->
            if oldest.Deliveries + 1s < settings.DeliveryLimit then
                let alike = free |> List.filter (fun range -> range.Deliveries = oldest.Deliveries)
                let halvings = int (oldest.Deliveries - suspectFrom) + 1
                take (min room (max 1L (List.sumBy ShareRange.length alike >>> halvings))) alike
            else
                match LastAttempts.batch batchable free with
                | [] -> take (min room 1L) free
                | batch -> take (min room LastAttempts.MaxBatch) batch
        | _ -> take room (free |> List.takeWhile (fun range -> range.Deliveries < suspectFrom))

    /// Locks the first free records for a member. Returns them with the number of this delivery, and all locks.
    /// `underWay` has the outcomes that are not stored yet; their records are not free, and nor are `paused` ones.
    let acquire
        (settings: ShareSettings)
        (nowMs: int64)
        (memberId: string)
        (wish: ShareWish)
        (partition: SharePartition)
        (underWay: ShareRange list seq)
        (paused: ShareRange list)
        (batchable: ShareRange list)
        (locks: ShareLock list)
        =
        let unfinished =
            SharePartition.unfinished wish.WishedFrom wish.WishedBelow partition

        let free =
            match ShareRange.without paused unfinished with
            | [] -> []
            | oldest :: _ as ready ->
                let windowEnd = SharePause.windowEnd settings unfinished oldest.First

                (ShareRange.between wish.BatchRestFrom windowEnd ready, underWay)
                ||> Seq.fold (fun free outcomes -> ShareRange.without outcomes free)
                |> ShareRange.without (locks |> List.map _.Locked)
                |> List.filter (fun range -> wish.BatchRestFrom < 0L || range.Deliveries = 0s)

        match choose settings (int64 wish.MostRecords) batchable free with
        | [] -> struct ([], locks)
        | acquired ->
            let untilMs = nowMs + int64 settings.LockMs

            let isBatched =
                ShareTurns.isLastChance settings acquired.Head
                && List.sumBy ShareRange.length acquired > 1L

            let added = [
                for range in acquired ->
                    { Locked = range; LockOwner = memberId; LockedUntilMs = untilMs; IsBatched = isBatched }
            ]

            struct (acquired, locks @ added |> List.sortBy _.Locked.First)

    /// Takes back the count of batched deliveries that have failed, perhaps because of another record. The count stays
    /// for a record that is released beside an accepted one and no released one, since the member has judged it alone.
    let private excuse (judged: (ShareLock * AcknowledgeType) list) =
        let verdicts = judged |> List.map snd |> Array.ofList

        let isSingledOut index (held: ShareLock) =
            let neighbours =
                [ index - 1; index + 1 ] |> List.choose (fun at -> Array.tryItem at verdicts)

            ShareRange.length held.Locked = 1L
            && List.contains AcknowledgeType.Accept neighbours
            && not (List.contains AcknowledgeType.Release neighbours)

        judged
        |> List.mapi (fun index (held, verdict) ->
            if
                held.IsBatched
                && verdict = AcknowledgeType.Release
                && not (isSingledOut index held)
            then
                { held with Locked.Deliveries = held.Locked.Deliveries - 1s }, verdict
            else
                held, verdict)

    /// Ends or renews the judged locks. `hasFailed` says of a released lock whether its records have to wait.
    let private conclude
        (settings: ShareSettings)
        nowMs
        (hasFailed: ShareLock -> bool)
        (kept: ShareLock list)
        (judged: (ShareLock * AcknowledgeType) list)
        =
        let lastVerdicts = [
            for held, verdict in judged do
                if ShareTurns.isLastChance settings held.Locked then
                    verdict
        ]

        let judged = excuse judged

        let isGivenUp (held: ShareLock) verdict =
            verdict = AcknowledgeType.Reject
            || (verdict = AcknowledgeType.Release
                && held.Locked.Deliveries >= settings.DeliveryLimit)

        let renewed = [
            for held, verdict in judged do
                if verdict = AcknowledgeType.Renew then
                    { held with LockedUntilMs = nowMs + int64 settings.LockMs }
        ]

        let outcomes = [
            for held, verdict in judged do
                if verdict = AcknowledgeType.Release && not (isGivenUp held verdict) then
                    held.Locked
                elif verdict <> AcknowledgeType.Renew && verdict <> AcknowledgeType.Unsent then
                    ShareRange.finished held.Locked.First held.Locked.Last
        ]

        {
            RemainingLocks = kept @ renewed |> List.sortBy _.Locked.First
            Outcomes = ShareRange.overlay [] outcomes
            DeadLetters = [
                for held, verdict in judged do
                    if isGivenUp held verdict then
                        { Dead = held.Locked; IsRejected = (verdict = AcknowledgeType.Reject) }
            ]
            NewPauses =
                SharePause.remaining settings nowMs [
                    for held, verdict in judged do
                        if
                            verdict = AcknowledgeType.Release
                            && hasFailed held
                            && not (isGivenUp held verdict)
                        then
                            { Paused = held.Locked; PausedSinceMs = min nowMs held.LockedUntilMs }
                ]
            ReleasedForLast = [
                for held, verdict in judged do
                    if
                        verdict = AcknowledgeType.Release
                        && hasFailed held
                        && held.LockedUntilMs > nowMs
                        && not (held.IsBatched || isGivenUp held verdict)
                        && ShareTurns.awaitLastChance settings [ held.Locked ]
                    then
                        held.Locked
            ]
            LastSucceeded =
                if List.contains AcknowledgeType.Accept lastVerdicts then
                    ValueSome true
                elif List.contains AcknowledgeType.Release lastVerdicts then
                    ValueSome false
                else
                    ValueNone
        }

    let private part (first: int64) (last: int64) (held: ShareLock) = {
        held with
            Locked = { held.Locked with First = first; Last = last }
    }

    /// Applies a member's acknowledgements, which are ordered and do not overlap: all of them, or none if the member
    /// lacks a lock. Offsets below the start offset need no lock, as in Kafka.
    let acknowledge
        (settings: ShareSettings)
        (nowMs: int64)
        (memberId: string)
        (acknowledgements: Acknowledgement[])
        (partition: SharePartition)
        (locks: ShareLock list)
        =
        let rec walk index (offset: int64) (locks: ShareLock list) kept judged =
            if index = acknowledgements.Length then
                ValueSome(conclude settings nowMs (fun _ -> true) (kept @ locks) (List.rev judged))
            else
                let wanted = acknowledgements[index]
                let first = max offset wanted.FirstAcknowledged

                match locks with
                | _ when first > wanted.LastAcknowledged -> walk (index + 1) offset locks kept judged
                | held :: rest when held.Locked.Last < first -> walk index offset rest (held :: kept) judged
                | held :: rest when held.Locked.First < first ->
                    let before = part held.Locked.First (first - 1L) held
                    walk index offset (part first held.Locked.Last held :: rest) (before :: kept) judged
                | held :: rest when
                    held.Locked.First = first
                    && held.LockOwner = memberId
                    && held.LockedUntilMs > nowMs
                    ->
                    let last = min held.Locked.Last wanted.LastAcknowledged

                    let rest =
                        if last < held.Locked.Last then
                            part (last + 1L) held.Locked.Last held :: rest
                        else
                            rest

                    walk index (last + 1L) rest kept ((part first last held, wanted.Verdict) :: judged)
                | _ -> ValueNone

        walk 0 partition.ShareStartOffset locks [] []

    let private releaseWhere settings nowMs hasFailed (isEnded: ShareLock -> bool) (locks: ShareLock list) =
        let ended, kept = List.partition isEnded locks
        conclude settings nowMs hasFailed kept [ for held in ended -> held, AcknowledgeType.Release ]

    /// Releases the records whose locks have run out, and those of the stranded members, whose broker is gone. Only
    /// the former are paused.
    let expire (settings: ShareSettings) (nowMs: int64) (stranded: string[]) (locks: ShareLock list) =
        let isExpired (held: ShareLock) = held.LockedUntilMs <= nowMs

        locks
        |> releaseWhere settings nowMs isExpired (fun held -> isExpired held || Array.contains held.LockOwner stranded)

    /// Releases the records of a member whose share session has ended, without a pause.
    let releaseAll (settings: ShareSettings) (memberId: string) (locks: ShareLock list) =
        releaseWhere settings 0L (fun _ -> false) (fun held -> held.LockOwner = memberId) locks

    /// Compares acquired records with the log. The broker has read from the first of them up to `readBelow`
    /// (exclusive), and `batches` has the offsets of the batches there that the group may see.
    let deliver (acquired: ShareRange list) (batches: ShareRange list) (readBelow: int64) : ShareDelivery =
        let undelivered = ShareRange.without batches acquired

        let read = [
            for range in List.truncate 1 acquired do
                if range.First < readBelow then
                    { range with Last = readBelow - 1L }
        ]

        {
            Delivered = ShareRange.without undelivered acquired
            Undelivered = [|
                for range in undelivered ->
                    { FirstAcknowledged = range.First; LastAcknowledged = range.Last; Verdict = AcknowledgeType.Unsent }
            |]
            GapsFound = [
                for gap in ShareRange.without batches read -> ShareRange.finished gap.First gap.Last
            ]
        }
