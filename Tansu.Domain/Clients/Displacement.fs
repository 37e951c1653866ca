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

/// The greatest weight that a holder has lately had at the limit.
[<Struct>]
type FormerWeight = {
    /// The weight.
    PeakWeight: int64
    /// The last time at which the holder had it.
    PeakAtMs: int64
    /// The time of the holder's last growth. Taking places back, or adding a few, is no growth.
    GrownAtMs: int64
    /// Whether the holder was the likely cause while it had that weight.
    WasSuspect: bool
    /// Whether the holder has lost a place since then, and so may take none back.
    WasDisplaced: bool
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

    let rec private holdingOf depth name (places: Place<'Item>[]) = {
        HolderName = name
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
                 |> Array.groupBy _.HolderNames[depth]
                 |> Array.map (fun (name, some) -> holdingOf (depth + 1) name some))
    }

    /// Groups all places of a limit by their holders.
    let census (places: Place<'Item>[]) = holdingOf 0 "" places

    /// The weight that any holder may get, and never loses. A consumer alone needs up to three connections.
    let private shareOf (all: Holding<'Item>) = max 3L (all.Weight / 8L)

    /// Finds the peak that a holder with this weight may still return to.
    let private claimOf (name: string) (weight: int64) (former: Map<string, FormerWeight>) =
        former.TryFind name
        |> Option.filter (fun one -> not one.WasDisplaced && weight < one.PeakWeight)

    /// Keeps a displaced holder from taking its places back.
    let displaced (name: string) (former: Map<string, FormerWeight>) =
        former.Change(name, Option.map (fun one -> { one with WasDisplaced = true }))

    /// Holders without a remembered growth count only if no other has one, and then by the age of their places.
    let private lastToGrow (former: Map<string, FormerWeight>) (parts: Holding<'Item>[]) =
        match parts |> Array.filter (fun one -> former.ContainsKey one.HolderName) with
        | [||] -> parts |> Array.minBy _.MedianAgeMs
        | known -> known |> Array.maxBy (fun one -> former[one.HolderName].GrownAtMs)

    let private suspectAmong (former: Map<string, FormerWeight>) (all: Holding<'Item>) (parts: Holding<'Item>[]) =
        let large = parts |> Array.filter (fun one -> one.Weight > shareOf all)

        match large, large |> Array.filter (fun one -> 2L * one.IdleWeight > one.Weight) with
        | [||], _ -> parts |> Array.maxBy _.Weight
        | _, [||] -> lastToGrow former large
        | _, idle -> idle |> Array.maxBy _.IdleWeight

    /// Finds the part of a holding that most likely leaks. Of the parts above their share, that is one whose places are
    /// mostly idle, or else the last one to grow. The largest part may be healthy, so its size counts only at last.
    let suspect former (all: Holding<'Item>) (holding: Holding<'Item>) =
        suspectAmong former all holding.Parts.Value

    /// Notes the weights of a holding's large parts, which they may take back after a restart.
    let remember (nowMs: int64) (all: Holding<'Item>) (holding: Holding<'Item>) (former: Map<string, FormerWeight>) =
        let cause = lazy (suspect former all holding).HolderName

        let note (former: Map<string, FormerWeight>) one =
            let withPeak grownAtMs =
                let peak = {
                    PeakWeight = one.Weight
                    PeakAtMs = nowMs
                    GrownAtMs = grownAtMs
                    WasSuspect = (one.HolderName = cause.Value)
                    WasDisplaced = false
                }

                former.Add(one.HolderName, peak)

            match former.TryFind one.HolderName with
            | Some known when known.WasDisplaced -> withPeak known.GrownAtMs
            | Some known when one.Weight < known.PeakWeight -> former
            | Some known when one.Weight < known.PeakWeight + shareOf all -> withPeak known.GrownAtMs
            | _ when one.Weight <= shareOf all -> former
            | _ -> withPeak (nowMs - one.MedianAgeMs)

        let recent = former |> Map.filter (fun _ one -> nowMs - one.PeakAtMs < restartMs)
        Array.fold note recent holding.Parts.Value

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
    let find former (all: Holding<'Item>) (names: string[]) (sharedNames: int) growth needed : 'Item[] =
        let share = shareOf all

        let rec search depth (holding: Holding<'Item>) =
            let parts = holding.Parts.Value
            let own = parts |> Array.tryFind (fun one -> one.HolderName = names[depth])
            let weight = own |> Option.fold (fun _ one -> one.Weight) 0L
            let idleWeight = own |> Option.fold (fun _ one -> one.IdleWeight) 0L
            let claim = claimOf names[depth] weight former

            let ofIdlest () =
                let victim =
                    parts |> Array.maxBy (fun one -> min one.IdleWeight (one.Weight - share))

                // A healthy team can pause, so even its idle places go only to a smaller or a returning holder.
                let isReturning = claim |> Option.exists (fun one -> not one.WasSuspect)
                let kept = if isReturning then share else max share (weight + growth)
                let spare = min (victim.Weight - kept) (victim.IdleWeight - idleWeight - growth)
                victim |> take needed spare (fun one -> isIdle one && one.SilenceMs >= graceMs)

            let ofSuspect () =
                let others = parts |> Array.filter (fun one -> one.HolderName <> names[depth])

                if (weight < share || claim.IsSome) && others.Length > 0 then
                    let victim = suspectAmong former all others
                    take needed (victim.Weight - max share (weight + growth)) (fun _ -> true) victim
                else
                    None

            let ofOwn () =
                own
                |> Option.filter (fun _ -> depth + 1 < names.Length)
                |> Option.bind (search (depth + 1))

            if depth < sharedNames || parts.Length = 0 then
                ofOwn ()
            else
                ofIdlest () |> Option.orElseWith ofSuspect |> Option.orElseWith ofOwn

        search 0 all |> Option.defaultValue [||]
