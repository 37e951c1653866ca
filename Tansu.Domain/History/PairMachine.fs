namespace Tansu.Domain

open System

/// A promotion or a restore in a store's past.
type Failover = {
    /// The leader epoch that it began.
    FailoverEpoch: int
    /// Whether the store took the place of its source. A restored backup and a promoted copy of a standby do not.
    ReplacesSource: bool
}

/// The state of one store of a pair, as its metadata log records it.
type StoreFacts = {
    /// The id of the cluster, and the time of its creation.
    OfCluster: string
    /// The store's id; zero unless the store was created as a standby. A copy has the id of its original.
    OwnStoreId: Guid
    /// The role of the metadata log.
    CatalogRole: StoreRole
    /// The store that this one follows, was closed for, or replaces. A copy that is being promoted has its own id here.
    OtherStoreId: Guid
    /// The promotions and restores, the oldest first.
    Failovers: Failover list
    /// The timelines of the metadata log; `Lineages.empty` in a new standby.
    CatalogLineage: Lineage
}

/// The result of a look at a store.
[<RequireQualifiedAccess>]
type StoreSight =
    /// The store is unreachable.
    | Away
    /// The store has no cluster that can be read.
    | Absent
    /// The second store rejects the look. It may hold the cluster, and only an operator can make it readable.
    | Unreadable
    /// The store has a cluster.
    | Seen of facts: StoreFacts

/// The content of the location that a pair has recorded for a store. Ancestry cannot tell a copy from its original.
type Whereabouts =
    /// The store itself, perhaps under another URL.
    | Here = 0
    /// No store with this identity, so the store was moved.
    | Moved = 1
    /// Another store with this identity, so this one is a copy.
    | Copied = 2
    /// The location cannot be read.
    | Unverified = 3
    /// The operator has confirmed a move with `--store-moved-from`. A copy on another machine looks `Moved` too.
    | Confirmed = -1

/// The next step of a starting broker that has two stores.
type StoreStep =
    /// Run on `--storage-engine`.
    | UseFirst = 0
    /// Run on `--standby-store`.
    | UseSecond = 1
    /// Finish the switchover to `--storage-engine`.
    | FinishToFirst = 2
    /// Finish the switchover to `--standby-store`.
    | FinishToSecond = 3
    /// Look again: a store is unreachable, or a promotion is in progress.
    | Wait = 4
    /// Neither store is open, and only an operator can change that.
    | Refuse = 5
    /// Both stores are open, and neither descends from the other.
    | RefuseDiverged = 6
    /// The step would join a copy with the partner of its original.
    | RefuseCopy = 7

/// The next step of a running broker. A rejection leaves both stores untouched.
type FollowStep =
    /// Copy the source's entries. A switchover may close the source's metadata log only after this step.
    | Copy = 0
    /// Fence the source if it is still open, and choose a store again.
    | Leave = 1
    /// The target predates a promotion: fence it if it is open, and keep its records.
    | FenceTarget = 2
    /// The target belongs to another cluster.
    | RejectStranger = 3
    /// The target is open, fenced or being promoted.
    | RejectRole = 4
    /// The target has entries that the source lacks.
    | RejectDiverged = 5
    /// The source is a copy, and the target belongs to the original.
    | RejectCopy = 6
    /// The source may be a copy.
    | RejectUnverified = 7

/// The state of the other logs in a switchover that has closed the source's metadata log.
type SwitchProgress = {
    /// Whether all logs of the source are closed.
    IsSourceClosed: bool
    /// Whether the target has all their entries.
    IsTargetCurrent: bool
    /// Whether all logs of the target are open, apart from the metadata log.
    AreTargetLogsOpen: bool
}

/// The next step of a switchover. Any broker or command may take it.
type SwitchStep =
    /// Close the source's other logs.
    | CloseLogs = 0
    /// Copy the last entries, if `PairMachine.followClosed` allows it.
    | CopyRest = 1
    /// Open the target's other logs.
    | OpenLogs = 2
    /// Open the target's metadata log.
    | OpenCatalog = 3
    /// The switchover is complete, or a promotion has overtaken it.
    | Stop = 4

/// The action of `tansu promote`.
type PromotionStep =
    /// The store is open already.
    | RejectOpen = 0
    /// The standby's first copy has not finished.
    | RejectIncomplete = 1
    /// Finish an interrupted switchover, which loses nothing.
    | FinishSwitch = 2
    /// Stop the following, fence the old store, and open.
    | FenceAndOpen = 3
    /// Stop the following, and open. Brokers that have both stores fence the old one.
    | Open = 4
    /// Open a copy of a standby as a separate branch, which never supersedes another store.
    | OpenCopy = 5
    /// The store may be a copy, which must not finish the switchover to its original.
    | RejectUnverified = 6

/// The state machine of a pair of stores (decisions 0054 and 0069). All its state is in the stores. A driver reads
/// them, asks for the next step and appends by compare-and-swap, so drivers may race or crash at any point.
[<RequireQualifiedAccess>]
module PairMachine =
    /// The promotions and restores that a metadata log records.
    let failovers (starts: EpochStart[]) = [
        for start in starts do
            if not start.IsRollback then
                { FailoverEpoch = start.StartedEpoch; ReplacesSource = start.IsPromotion }
    ]

    let private isOpen (facts: StoreFacts) = facts.CatalogRole = StoreRole.Open

    /// The failovers of each store since their last common one.
    let private sinceCommon (one: StoreFacts) (other: StoreFacts) =
        let shared =
            Seq.zip one.Failovers other.Failovers
            |> Seq.takeWhile (fun (left, right) -> left = right)
            |> Seq.length

        List.skip shared one.Failovers, List.skip shared other.Failovers

    let private arePartners (one: StoreFacts) (other: StoreFacts) =
        one.OfCluster = other.OfCluster && one.OwnStoreId <> other.OwnStoreId

    let private descendsFrom (ancestor: StoreFacts) (facts: StoreFacts) =
        let position = Lineages.tip ancestor.CatalogLineage

        ancestor.Failovers = facts.Failovers
        && position.AtEntry > 0L
        && Lineages.ancestry position facts.CatalogLineage = Ancestry.Ancestor

    let private isPromotedCopy (facts: StoreFacts) (other: StoreFacts) =
        not (List.forall _.ReplacesSource (fst (sinceCommon facts other)))

    /// Whether a switchover has closed one store, and has not opened the other one yet.
    let isSwitching (closed: StoreFacts) (standby: StoreFacts) =
        closed.OfCluster = standby.OfCluster
        && closed.CatalogRole = StoreRole.Closed
        && closed.OtherStoreId = standby.OwnStoreId
        && standby.CatalogRole = StoreRole.Following
        && standby.OtherStoreId = closed.OwnStoreId

    /// Whether a promotion of the other store ends the writing in this one. Nothing else permits a fence.
    let isSuperseded (own: StoreFacts) (other: StoreFacts) =
        let ofOwn, ofOther = sinceCommon own other

        arePartners own other
        && not (isPromotedCopy other own)
        && ((other.CatalogRole = StoreRole.Promoting && other.OtherStoreId = own.OwnStoreId)
            || (ofOwn.IsEmpty && not ofOther.IsEmpty))

    /// Whether `recognize` needs the partner that `own` has recorded.
    let mayFence (own: StoreFacts) (other: StoreFacts) = isOpen own && isSuperseded own other

    let private disown (own: StoreFacts) (other: StoreFacts) =
        let later = snd (sinceCommon own other)
        let shared = List.take (other.Failovers.Length - later.Length) other.Failovers

        {
            other with
                Failovers = shared @ [ for failover in later -> { failover with ReplacesSource = false } ]
                OtherStoreId =
                    if other.CatalogRole = StoreRole.Promoting then
                        other.OwnStoreId
                    else
                        other.OtherStoreId
        }

    /// Makes the promotions of `other` count as those of a copy if `own` has recorded another partner. A standby that
    /// was detached, replaced or refilled may be promoted by a command that cannot read that record.
    let recognize (partnerId: Nullable<Guid>) (own: StoreFacts) (other: StoreFacts) =
        if mayFence own other && partnerId.HasValue && partnerId.Value <> other.OwnStoreId then
            disown own other
        else
            other

    /// Whether the other store has the cluster now. `own` has the last known facts of a store that is unreachable.
    let hasTakenOver (own: StoreFacts) (other: StoreFacts) =
        let position = Lineages.tip own.CatalogLineage

        let wasSwitchedTo =
            own.Failovers = other.Failovers
            && Lineages.ancestry position other.CatalogLineage <> Ancestry.Diverged
            && not (descendsFrom other own)

        let wasPromotedLater =
            List.tryLast other.Failovers > List.tryLast own.Failovers
            && not (isPromotedCopy other own)

        arePartners own other && isOpen other && (wasPromotedLater || wasSwitchedTo)

    /// Chooses between two open stores, of which neither supersedes the other.
    let private chooseOpen (one: StoreFacts) (other: StoreFacts) =
        if
            not (arePartners one other)
            || isPromotedCopy one other
            || isPromotedCopy other one
        then
            StoreStep.UseFirst
        elif descendsFrom other one then
            StoreStep.UseFirst
        elif descendsFrom one other then
            StoreStep.UseSecond
        else
            StoreStep.RefuseDiverged

    let private chooseInCluster (one: StoreFacts) (other: StoreFacts) =
        match isOpen one && not (isSuperseded one other), isOpen other && not (isSuperseded other one) with
        | true, true -> chooseOpen one other
        | true, false -> StoreStep.UseFirst
        | false, true -> StoreStep.UseSecond
        | false, false when isSwitching one other -> StoreStep.FinishToSecond
        | false, false when isSwitching other one -> StoreStep.FinishToFirst
        // The two looks are not simultaneous, so a store may have opened between them.
        | false, false -> StoreStep.Wait

    /// Chooses between `--storage-engine` and `--standby-store`. `isSecondPaired` says that the second store has been
    /// part of a pair, although it has no id.
    let choose (first: StoreSight) (second: StoreSight) (isSecondPaired: bool) =
        match first, second with
        | StoreSight.Seen one, StoreSight.Seen other when one.OfCluster = other.OfCluster -> chooseInCluster one other
        | StoreSight.Seen one, _ when isOpen one -> StoreStep.UseFirst
        // A mistyped URL must not lead into a cluster that was never a standby.
        | (StoreSight.Away | StoreSight.Absent), StoreSight.Seen other when
            isOpen other && (isSecondPaired || other.OwnStoreId <> Guid.Empty)
            ->
            StoreStep.UseSecond
        | StoreSight.Absent, StoreSight.Absent -> StoreStep.UseFirst
        | StoreSight.Away, _
        | _, StoreSight.Away -> StoreStep.Wait
        | (StoreSight.Absent | StoreSight.Unreadable | StoreSight.Seen _), _ -> StoreStep.Refuse

    /// Whether a step relies on the two stores being partners, so that `confine` needs their whereabouts.
    let joinsStores (step: StoreStep) =
        List.contains step [ StoreStep.UseSecond; StoreStep.FinishToFirst; StoreStep.FinishToSecond ]

    /// Keeps the broker of a copy away from the original's partner. Copies of both stores are a pair of their own.
    let confine (step: StoreStep) (first: Whereabouts) (second: Whereabouts) =
        match first, second with
        | _ when not (joinsStores step) -> step
        | _ when max first second <= Whereabouts.Moved -> step
        | Whereabouts.Copied, Whereabouts.Copied -> step
        | _ -> StoreStep.RefuseCopy

    /// Decides whether a broker may write to its standby. The target must be read before the source. `ancestry` places
    /// the target's logs in the source's history, and `place` is the source's, as this pair has recorded it.
    let follow (source: StoreFacts) (target: StoreFacts) (ancestry: Ancestry) (place: Whereabouts) =
        let isNew = target.CatalogLineage = Lineages.empty

        match target.CatalogRole with
        | _ when source.OfCluster <> target.OfCluster -> FollowStep.RejectStranger
        | _ when not (isOpen source) -> FollowStep.Leave
        | _ when place = Whereabouts.Copied -> FollowStep.RejectCopy
        | _ when isSuperseded source target -> FollowStep.Leave
        | _ when place = Whereabouts.Unverified -> FollowStep.RejectUnverified
        | StoreRole.Following when isNew -> FollowStep.Copy
        | _ when isPromotedCopy source target -> FollowStep.RejectCopy
        | StoreRole.Open when isSuperseded target source && place = Whereabouts.Moved -> FollowStep.RejectUnverified
        | _ when isSuperseded target source -> FollowStep.FenceTarget
        | _ when source.Failovers <> target.Failovers -> FollowStep.RejectDiverged
        // The source was restored from a snapshot that predates a switchover.
        | StoreRole.Open when arePartners source target && chooseOpen source target = StoreStep.UseSecond ->
            FollowStep.Leave
        | StoreRole.Open when ancestry = Ancestry.Diverged -> FollowStep.RejectDiverged
        | StoreRole.Open
        | StoreRole.Fenced
        | StoreRole.Promoting -> FollowStep.RejectRole
        | _ when not (arePartners source target) -> FollowStep.RejectCopy
        | _ when ancestry = Ancestry.Diverged -> FollowStep.RejectDiverged
        | _ -> FollowStep.Copy

    /// Decides whether the last entries of a closed store may be copied.
    let followClosed (source: StoreFacts) (target: StoreFacts) (ancestry: Ancestry) =
        if not (isSwitching source target) then
            FollowStep.Leave
        elif ancestry = Ancestry.Diverged then
            FollowStep.RejectDiverged
        else
            FollowStep.Copy

    /// The next step of a switchover.
    let switchover (source: StoreFacts) (target: StoreFacts) (progress: SwitchProgress) =
        if not (isSwitching source target) then SwitchStep.Stop
        elif not progress.IsSourceClosed then SwitchStep.CloseLogs
        elif not progress.IsTargetCurrent then SwitchStep.CopyRest
        elif not progress.AreTargetLogsOpen then SwitchStep.OpenLogs
        else SwitchStep.OpenCatalog

    /// Decides a promotion. `place` is that of the store itself, and `old` is the store that it has followed.
    let promote (own: StoreFacts) (hasCut: bool) (place: Whereabouts) (old: StoreSight) =
        match own.CatalogRole, old with
        | StoreRole.Open, _ -> PromotionStep.RejectOpen
        | StoreRole.Following, _ when not hasCut -> PromotionStep.RejectIncomplete
        | _ when place = Whereabouts.Copied || own.OtherStoreId = own.OwnStoreId -> PromotionStep.OpenCopy
        | _, StoreSight.Seen other when isSwitching other own && place = Whereabouts.Unverified ->
            PromotionStep.RejectUnverified
        | _, StoreSight.Seen other when isSwitching other own -> PromotionStep.FinishSwitch
        | _, StoreSight.Seen other when isOpen other && arePartners own other && place = Whereabouts.Here ->
            PromotionStep.FenceAndOpen
        | _ -> PromotionStep.Open

    /// Whether the records that only `old` has are losses, rather than newer ones. `ancestry` places `current` in the
    /// history of `old`.
    let canCountLosses (old: StoreFacts) (current: StoreFacts) (ancestry: Ancestry) =
        match sinceCommon old current with
        | _ when old.OfCluster <> current.OfCluster -> false
        | [], [] -> ancestry = Ancestry.Diverged || isOpen current
        | _, [] -> false
        | _ -> true
