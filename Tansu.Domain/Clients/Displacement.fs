namespace Tansu.Domain.Clients

/// The history of a limit since it was reached. Holders are known by their paths.
type Overflow = {
    /// The weights of the holders when the limit was first exceeded, but at least their share.
    FirstWeights: Map<string, int64>
    /// The weights to which holders may return. They fall, since a restarted leak looks like a returning team.
    Claims: Map<string, int64>
    /// The holders that have asked for more than they had or could get, as a leak does.
    Asking: Set<string>
    /// The last time at which a newcomer exceeded the limit.
    ExceededAtMs: int64
}

/// Decides whose connections or share sessions give way when a broker has too many (decision 0096).
[<RequireQualifiedAccess>]
module Displacement =
    /// A team's restart may take this long.
    let private restartMs = 600_000L

    /// Rejected clients that retry fill freed places within this time, which shows that the limit is still contested.
    let private refillMs = 200L

    let private isMostlyIdle (one: Holding<'Item>) = 2L * one.IdleWeight > one.Weight

    /// The weight that any holder may get, and never loses. A consumer alone needs up to three connections.
    let private shareOf (all: Holding<'Item>) = max 3L (all.Weight / 8L)

    /// The parts of a holding that have their share, and so on within these parts.
    let rec private largeWithin share (holding: Holding<'Item>) = [
        for part in holding.Parts.Value do
            if part.Weight >= share then
                yield part
                yield! largeWithin share part
    ]

    /// The state before a limit is reached.
    let noOverflow () = { FirstWeights = Map.empty; Claims = Map.empty; Asking = Set.empty; ExceededAtMs = 0L }

    /// Forgets an overflow once no newcomer has exceeded the limit for ten minutes.
    let recent (nowMs: int64) (overflow: Overflow) =
        if nowMs - overflow.ExceededAtMs < restartMs then
            overflow
        else
            noOverflow ()

    /// The weights of the present holders and of a newcomer with these names. Small holders' parts need none.
    let private weightsOf share (all: Holding<'Item>) (names: string[]) =
        Map [
            for path in Array.scan Holdings.pathOf "" names do
                path, share

            for holding in all :: largeWithin share all do
                for one in holding.Parts.Value do
                    one.HolderPath, max share one.Weight
        ]

    let private firstWeightOf (overflow: Overflow) (one: Holding<'Item>) =
        defaultArg (overflow.FirstWeights.TryFind one.HolderPath) 0L

    /// Whether a holder has more than it had. One more place does not count, since a client's bootstrap needs it.
    let private hasOutgrown (overflow: Overflow) path weight =
        overflow.Claims.TryFind path |> Option.exists (fun had -> weight > had + 1L)

    let private isSuspect (overflow: Overflow) share (one: Holding<'Item>) =
        one.Weight >= share
        && (overflow.Asking.Contains one.HolderPath
            || hasOutgrown overflow one.HolderPath one.Weight)

    /// Continues an overflow, or begins one. A holder that has become small stops asking, and claims no more than it
    /// has. All holders do so if more than a share was admitted since the limit was last exceeded.
    let private resume censusAtMs (all: Holding<'Item>) (names: string[]) (before: Overflow) =
        let share = shareOf all
        let large = Map [ for one in largeWithin share all -> one.HolderPath, one.Weight ]

        // A census is replaced before a share can be added to it, so only a later one can show that many.
        let admitted =
            match censusAtMs - before.ExceededAtMs - refillMs with
            | calmMs when calmMs > 0L -> all |> Holdings.placesWhere (fun one -> one.AgeMs < calmMs)
            | _ -> [||]

        let lower path had =
            min had (defaultArg (large.TryFind path) share)

        if before.Claims.IsEmpty then
            let weights = weightsOf share all names
            { before with FirstWeights = weights; Claims = weights }
        elif Array.sumBy _.PlaceWeight admitted > share then
            { before with Claims = Map.map lower before.Claims; Asking = Set.empty }
        else
            let asking, ended = Set.partition large.ContainsKey before.Asking

            let claims =
                Set.foldBack (fun path -> Map.change path (Option.map (lower path))) ended before.Claims

            { before with Claims = claims; Asking = asking }

    /// Finds the part of a holding that most likely leaks: a large one whose places are mostly idle, or else the
    /// largest suspect. The largest part may be healthy, so its size counts only at last.
    let private suspect overflow share (parts: Holding<'Item>[]) =
        let likeliest =
            parts
            |> Array.maxBy (fun one -> isSuspect overflow share one, one.Weight, firstWeightOf overflow one)

        // A team with little traffic is idle too, so a larger suspect comes first.
        let seemsToLeak one =
            one.Weight >= likeliest.Weight || not (isSuspect overflow share likeliest)

        match
            parts
            |> Array.filter (fun one -> one.Weight > share && isMostlyIdle one && seemsToLeak one)
        with
        | [||] -> likeliest
        | idle -> idle |> Array.maxBy _.IdleWeight

    /// The chosen part of a holding, the chosen part of that one, and so on.
    let rec private descend choose (holding: Holding<'Item>) =
        match holding.Parts.Value with
        | [||] -> []
        | parts ->
            let part = choose parts
            part :: descend choose part

    /// The holders to report, each with its holdings from the most general name. The first is the likely cause. That is
    /// a guess, so the largest other holder at each of its names follows, if it has its share.
    let toReport overflow (all: Holding<'Item>) =
        let share, largest =
            shareOf all, Array.maxBy (fun (one: Holding<'Item>) -> one.Weight)

        let cause = descend (suspect overflow share) all

        [|
            List.toArray cause

            for depth, (parent, blamed) in List.indexed (List.pairwise (all :: cause)) do
                let others =
                    parent.Parts.Value
                    |> Array.filter (fun one -> one.Weight >= share && one.HolderName <> blamed.HolderName)

                if others.Length > 0 then
                    let other = largest others
                    List.toArray (List.take depth cause @ other :: descend largest other)
        |]

    /// Takes the longest idle places and then the newest, until they free enough without exceeding what may be lost.
    let private take needed spare (isAllowed: Place<'Item> -> bool) (victim: Holding<'Item>) =
        let taken = ResizeArray()
        let mutable freed = 0L

        if needed <= spare then
            let rank one =
                if Holdings.isIdle one then -one.SilenceMs else one.AgeMs

            for one in victim |> Holdings.placesWhere isAllowed |> Array.sortBy rank do
                if freed < needed && freed + one.PlaceWeight <= spare then
                    freed <- freed + one.PlaceWeight
                    taken.Add one.Item

        if freed >= needed then Some(taken.ToArray()) else None

    /// Finds the places of its peers that the holder with this path may take.
    let private takeFromPeers (overflow: Overflow) share (parts: Holding<'Item>[]) path growth needed =
        let mine, others = parts |> Array.partition (fun one -> one.HolderPath = path)
        let weight, idleWeight = Array.sumBy _.Weight mine, Array.sumBy _.IdleWeight mine
        let suspects = others |> Array.filter (isSuspect overflow share)

        let isTrusted =
            not (
                mine |> Array.exists (isSuspect overflow share)
                || hasOutgrown overflow path (weight + 1L)
            )

        let isReturning = isTrusted && overflow.Claims.ContainsKey path

        let quiet =
            mine
            |> Array.tryFind (fun one -> weight >= share && isMostlyIdle one && 2 * one.NewPlaces <= one.PlaceCount)

        // A loser that stays ahead of the newcomer cannot take the place back by reconnecting.
        let ahead = max share (weight + growth)

        // A healthy team can pause, so even its idle places go only to a smaller or a returning holder.
        let ofIdlest () =
            let victim =
                parts |> Array.maxBy (fun one -> min one.IdleWeight (one.Weight - share))

            let kept =
                if isReturning then
                    min ahead (max share (firstWeightOf overflow victim))
                else
                    ahead

            let spare = min (victim.Weight - kept) (victim.IdleWeight - idleWeight - growth)

            victim
            |> take needed spare (fun one -> Holdings.isIdle one && one.SilenceMs >= Holdings.graceMs)

        // A mostly idle holder may be the leak, and at most gets back what it had. Until it is a suspect itself, it
        // takes only from one, or three holders could displace each other in a circle.
        let takeAny kept (victim: Holding<'Item>) =
            let isOwed one =
                weight < firstWeightOf overflow one
                && (not isTrusted || isSuspect overflow share victim)

            if Option.forall isOwed quiet then
                take needed (victim.Weight - kept) (fun _ -> true) victim
            else
                None

        let ofSuspect () =
            match suspects with
            | [| only |] when isTrusted && overflow.Asking.Contains only.HolderPath ->
                takeAny (if isReturning && quiet.IsNone then share else ahead) only
            | _ -> None

        // Only a sole suspect is held back. Of two, either may be the leak, so all holders are evened out.
        let ofLargest () =
            if others.Length > 0 && (weight < share || suspects.Length > 0) then
                takeAny ahead (Array.maxBy _.Weight others)
            else
                None

        List.tryPick (fun rule -> rule ()) [ ofIdlest; ofSuspect; ofLargest ]

    /// Lets a newcomer exceed the limit. Returns the places that free the weight `needed` for it, after which it holds
    /// `growth` more, or none if it must be rejected. Holders are compared by each of its `names`, apart from the first
    /// `sharedNames`, which the loser must share. The ages in `all` are those at `censusAtMs`.
    let displace nowMs censusAtMs (all: Holding<'Item>) (names: string[]) sharedNames growth needed (before: Overflow) =
        let share = shareOf all
        let overflow = resume censusAtMs all names before

        // Also returns the paths at which the newcomer asks for more than it had or gets.
        let rec search depth (holding: Holding<'Item>) : 'Item[] * string list =
            let parts, path =
                holding.Parts.Value, Holdings.pathOf holding.HolderPath names[depth]

            let own = parts |> Array.tryFind (fun one -> one.HolderPath = path)

            let found =
                if depth < sharedNames || parts.Length = 0 then
                    None
                else
                    takeFromPeers overflow share parts path growth needed

            match found, own with
            | Some items, Some one when hasOutgrown overflow path (one.Weight + 1L) -> items, [ path ]
            | Some items, _ -> items, []
            | None, Some one when depth + 1 < names.Length ->
                let items, paths = search (depth + 1) one
                items, path :: paths
            | None, _ -> [||], [ path ]

        let items, paths = search 0 all

        items, { overflow with Asking = overflow.Asking + Set paths; ExceededAtMs = nowMs }
