namespace Tansu.Domain.Clients

/// A connection or session that takes a part of a limit.
[<NoComparison; NoEquality>]
type Place<'Item> = {
    /// The connection or session.
    Item: 'Item
    /// The names of its holder, from the most general one. All places of a limit have equally many.
    HolderNames: string[]
    /// The part of the limit that it takes.
    PlaceWeight: int64
    /// The time since it was opened.
    AgeMs: int64
    /// The time since its last request; 0 during a request.
    SilenceMs: int64
}

/// The places of one holder, or of all.
[<NoComparison; NoEquality>]
type Holding<'Item> = {
    /// The holder's name; empty for all holders.
    HolderName: string
    /// The name with all more general ones, which together identify the holder.
    HolderPath: string
    /// The places.
    Places: Place<'Item>[]
    /// The weight of the places.
    Weight: int64
    /// The weight of the idle places.
    IdleWeight: int64
    /// The median age of the places, which a few restarts do not change.
    MedianAgeMs: int64
    /// The same places by their holders' next name.
    Parts: Lazy<Holding<'Item>[]>
}

/// The large holders at the time when a limit was reached, by their paths. Later restarts do not move the blame.
type Overflow = {
    /// The weights that they had, and may return to.
    Claims: Map<string, int64>
    /// The holders that were the last to grow among their peers.
    LastToGrow: Set<string>
    /// The largest holders that grew after the arrival of a peer, which only looks younger since it has doubled.
    Doubtful: Set<string>
    /// The holders of both kinds that have exceeded the limit as the largest among their peers.
    Causes: Set<string>
    /// For a holder without a large peer, the younger one that exceeded the limit first, and may be the leak. The
    /// holder is no cause for that rival, unless it exceeds the limit at the weight that it had then.
    Rivals: Map<string, string * int64>
    /// The last time at which a newcomer exceeded the limit.
    ExceededAtMs: int64
}

/// Decides whose connections or share sessions give way when a broker has too many (decision 0096).
[<RequireQualifiedAccess>]
module Displacement =
    /// Leaked producers refresh their metadata every five minutes, and must count as idle in between.
    let private alwaysIdleMs = 60_000L

    /// A client that has just started may be silent this long before its next record.
    let private graceMs = 5_000L

    /// A team's restart may take this long.
    let private restartMs = 600_000L

    /// A leaked place is idle at once, whereas one that has long been in use may pause.
    let private isIdle place =
        place.SilenceMs > min (place.AgeMs / 2L) alwaysIdleMs

    let private isMostlyIdle (one: Holding<'Item>) = 2L * one.IdleWeight > one.Weight

    let private pathOf (parent: string) (name: string) = parent + "\n" + name

    let rec private holdingOf depth name path (places: Place<'Item>[]) = {
        HolderName = name
        HolderPath = path
        Places = places
        Weight = places |> Array.sumBy _.PlaceWeight
        IdleWeight = places |> Array.sumBy (fun one -> if isIdle one then one.PlaceWeight else 0L)
        MedianAgeMs =
            places
            |> Array.map _.AgeMs
            |> Array.sort
            |> Array.tryItem (places.Length / 2)
            |> Option.defaultValue 0L
        Parts =
            lazy
                (places
                 |> Array.filter (fun one -> depth < one.HolderNames.Length)
                 |> Array.groupBy _.HolderNames[depth]
                 |> Array.map (fun (name, some) -> holdingOf (depth + 1) name (pathOf path name) some))
    }

    /// Groups all places of a limit by their holders.
    let census (places: Place<'Item>[]) = holdingOf 0 "" "" places

    /// The weight that any holder may get, and never loses. A consumer alone needs up to three connections.
    let private shareOf (all: Holding<'Item>) = max 3L (all.Weight / 8L)

    let private largeAmong (all: Holding<'Item>) (parts: Holding<'Item>[]) =
        parts |> Array.filter (fun one -> one.Weight > shareOf all)

    let private claimOf (overflow: Overflow) path =
        defaultArg (overflow.Claims.TryFind path) 0L

    /// The state before a limit is reached.
    let noOverflow () = {
        Claims = Map.empty
        LastToGrow = Set.empty
        Doubtful = Set.empty
        Causes = Set.empty
        Rivals = Map.empty
        ExceededAtMs = 0L
    }

    /// Forgets an overflow once no newcomer has exceeded the limit for ten minutes.
    let recent (nowMs: int64) (overflow: Overflow) =
        if nowMs - overflow.ExceededAtMs < restartMs then
            overflow
        else
            noOverflow ()

    let private cameAfter (largest: Holding<'Item>) (one: Holding<'Item>) =
        one.Places |> Array.forall (fun place -> place.AgeMs < largest.MedianAgeMs)

    /// Notes the growth of the large parts of a holding.
    let private noteGrowth (large: Holding<'Item>[]) (overflow: Overflow) =
        let last, largest = Array.minBy _.MedianAgeMs large, Array.maxBy _.Weight large

        let hasDoubled (one: Holding<'Item>) =
            one.MedianAgeMs < largest.MedianAgeMs && not (cameAfter largest one)

        let overflow =
            if Array.exists hasDoubled large then
                { overflow with Doubtful = overflow.Doubtful.Add largest.HolderPath }
            else
                overflow

        // The known holder may have had only a burst, which must not hide a later leak.
        let hasOvertaken =
            last.Weight > claimOf overflow last.HolderPath
            && Array.sumBy (fun one -> if one.Weight >= last.Weight then 1 else 0) large = 1

        if
            hasOvertaken
            || not (large |> Array.exists (_.HolderPath >> overflow.LastToGrow.Contains))
        then
            { overflow with LastToGrow = overflow.LastToGrow.Add last.HolderPath }
        else
            overflow

    /// Notes that the part of a holding with this path exceeds the limit. `known` is the earlier `LastToGrow`.
    let private noteExcess (known: Set<string>) (holding: Holding<'Item>) large (overflow: Overflow) path =
        let largest: Holding<'Item> = Array.maxBy _.Weight large

        let isYounger =
            holding.Parts.Value
            |> Array.forall (fun one -> one.HolderPath <> path || cameAfter largest one)

        if
            largest.HolderPath = path
            && (overflow.LastToGrow + overflow.Doubtful).Contains path
        then
            let stillRival holder (_, weight) =
                holder <> path || largest.Weight < weight

            {
                overflow with
                    LastToGrow = overflow.LastToGrow.Add path
                    Causes = overflow.Causes.Add path
                    Rivals = Map.filter stillRival overflow.Rivals
            }
        elif large.Length = 1 && isYounger && not (known.Contains largest.HolderPath) then
            { overflow with Rivals = overflow.Rivals.Add(largest.HolderPath, (path, largest.Weight)) }
        else
            overflow

    /// Notes that a newcomer with these names exceeds the limit.
    let exceed (nowMs: int64) (all: Holding<'Item>) (names: string[]) (overflow: Overflow) =
        let pathByParent = Array.scan pathOf "" names |> Array.pairwise |> Map.ofArray

        let claim claims one =
            Map.add one.HolderPath one.Weight claims

        let rec note (state: Overflow) (holding: Holding<'Item>) =
            match largeAmong all holding.Parts.Value with
            | [||] -> state
            | large ->
                let next =
                    pathByParent.TryFind holding.HolderPath
                    |> Option.fold (noteExcess overflow.LastToGrow holding large) (noteGrowth large state)

                let claims =
                    if overflow.LastToGrow.IsEmpty then
                        Array.fold claim next.Claims large
                    else
                        next.Claims

                Array.fold note { next with Claims = claims } large

        note { overflow with ExceededAtMs = nowMs } all

    /// Keeps a displaced holder from taking its places back.
    let displaced (names: string[]) (overflow: Overflow) = {
        overflow with
            Claims = Array.foldBack Map.remove (Array.scan pathOf "" names) overflow.Claims
    }

    let private suspectAmong (overflow: Overflow) (all: Holding<'Item>) (parts: Holding<'Item>[]) =
        let large = largeAmong all parts

        match large, Array.filter isMostlyIdle large with
        | [||], _ -> parts |> Array.maxBy _.Weight
        | _, [||] ->
            match large |> Array.filter (_.HolderPath >> overflow.LastToGrow.Contains) with
            | [||] -> large |> Array.minBy _.MedianAgeMs
            | known -> known |> Array.maxBy _.Weight
        | _, idle -> idle |> Array.maxBy _.IdleWeight

    /// Finds the part of a holding that most likely leaks. Of the parts above their share, that is one whose places are
    /// mostly idle, or else the last one to grow. The largest part may be healthy, so its size counts only at last.
    let suspect overflow (all: Holding<'Item>) (holding: Holding<'Item>) =
        suspectAmong overflow all holding.Parts.Value

    /// Takes the longest idle places and then the newest, until they free enough without exceeding what may be lost.
    let private take needed spare (isAllowed: Place<'Item> -> bool) (victim: Holding<'Item>) =
        let taken = ResizeArray()
        let mutable freed = 0L

        if needed <= spare then
            let rank one =
                if isIdle one then -one.SilenceMs else one.AgeMs

            for one in victim.Places |> Array.filter isAllowed |> Array.sortBy rank do
                if freed < needed && freed + one.PlaceWeight <= spare then
                    freed <- freed + one.PlaceWeight
                    taken.Add one.Item

        if freed >= needed then Some(taken.ToArray()) else None

    /// Finds the places that free the weight `needed` for a newcomer, which then holds `growth` more; empty if it must
    /// be rejected. Holders are compared by each of its `names`, apart from the first `sharedNames`, which the loser
    /// must share. The loser stays ahead of the newcomer, so clients that reconnect never take a place back.
    let find (overflow: Overflow) (all: Holding<'Item>) (names: string[]) (sharedNames: int) growth needed : 'Item[] =
        let share = shareOf all

        let rec search depth (holding: Holding<'Item>) =
            let parts = holding.Parts.Value
            let path = pathOf holding.HolderPath names[depth]
            let mine, others = parts |> Array.partition (fun one -> one.HolderPath = path)
            let own = Array.tryHead mine
            let weight = own |> Option.fold (fun _ one -> one.Weight) 0L
            let idleWeight = own |> Option.fold (fun _ one -> one.IdleWeight) 0L
            let isReturning = weight < claimOf overflow path
            let ahead = max share (weight + growth)

            let ofIdlest () =
                let victim =
                    parts |> Array.maxBy (fun one -> min one.IdleWeight (one.Weight - share))

                // A healthy team can pause, so even its idle places go only to a smaller or a returning holder.
                let kept =
                    if isReturning && not (overflow.Causes.Contains path) then
                        min ahead (max share (claimOf overflow victim.HolderPath))
                    else
                        ahead

                let spare = min (victim.Weight - kept) (victim.IdleWeight - idleWeight - growth)
                victim |> take needed spare (fun one -> isIdle one && one.SilenceMs >= graceMs)

            // A doubtful holder may be healthy, and so loses places only while it is the largest.
            let takeAny (blamed: Holding<'Item>) =
                let isDoubtful = overflow.Doubtful.Contains blamed.HolderPath
                let victim = if isDoubtful then Array.maxBy _.Weight others else blamed
                take needed (victim.Weight - ahead) (fun _ -> true) victim

            let ofSuspect () =
                if (weight < share || isReturning) && others.Length > 0 then
                    takeAny (suspectAmong overflow all others)
                else
                    None

            // A healthy team may be the first to exceed a limit that an idle leak has used up.
            let ofCause () =
                if own |> Option.exists (fun one -> isMostlyIdle one && one.MedianAgeMs >= graceMs) then
                    None
                else
                    others
                    |> Array.filter (_.HolderPath >> overflow.Causes.Contains)
                    |> Array.filter (_.HolderPath >> overflow.Rivals.TryFind >> Option.forall (fst >> (<>) path))
                    |> Array.sortByDescending _.Weight
                    |> Array.tryHead
                    |> Option.bind takeAny

            let ofOwn () =
                own
                |> Option.filter (fun _ -> depth + 1 < names.Length)
                |> Option.bind (search (depth + 1))

            if depth < sharedNames || parts.Length = 0 then
                ofOwn ()
            else
                List.tryPick (fun rule -> rule ()) [ ofIdlest; ofSuspect; ofCause; ofOwn ]

        search 0 all |> Option.defaultValue [||]
