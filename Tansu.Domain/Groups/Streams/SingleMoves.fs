namespace Tansu.Domain

/// A tournament tree that finds the bin with the lowest price.
type private CheapestBin(binCount: int) =
    let prices = Array.create (binCount + 1) System.Int64.MaxValue

    let width = int (System.Numerics.BitOperations.RoundUpToPowerOf2(uint binCount))

    let winners =
        Array.init (2 * width) (fun node ->
            if node < width then
                binCount
            else
                min binCount (node - width))

    member _.Bin = winners[1]
    member _.Price = prices[winners[1]]
    member _.PriceOf(bin: int) = prices[bin]

    member _.Set(bin: int, price: int64) =
        let mutable node = if prices[bin] = price then 0 else (width + bin) / 2
        prices[bin] <- price

        while node > 0 do
            let left, right = winners[2 * node], winners[2 * node + 1]
            winners[node] <- if prices[right] < prices[left] then right else left
            node <- node / 2

/// Lowers the price by moving one task at a time. Its time is about linear, and it balances bins of equal size.
type internal SingleMoves(placement: TaskPlacement) =
    let problem, bins = placement.Problem, placement.Bins
    let copies, binCount = problem.Copies, problem.Threads.Length
    let cheapest = CheapestBin binCount
    let allThreads, mostThreads = Array.sum problem.Threads, Array.max problem.Threads

    let hasStateless =
        problem.Ranges |> Array.exists (fun range -> not range.IsStateful)

    /// The counts of the current subtopology in each bin.
    let counts: int[] = Array.zeroCreate binCount

    /// The member whose claim a slot still follows; -1 for none.
    let claimants = Array.create bins.Length -1

    /// The numbers of such slots of each member: all of them, and the stateful ones.
    let kept, keptStateful =
        Array.zeroCreate<int> problem.BinOf.Length, Array.zeroCreate<int> problem.BinOf.Length

    let seen: int[] = Array.zeroCreate problem.BinOf.Length

    /// The number of bins after an owner's, in a ring, over which its standby tasks are spread.
    let peerCount =
        if problem.Barred.Length = 0 then
            0
        else
            min 64 (binCount - 1)

    /// The number of each owner's standby tasks in each of those bins, until all are placed.
    let atPeers: int[] = Array.zeroCreate (binCount * peerCount)

    let mutable isSparing = false
    let mutable moveCount = 0
    let mutable hasBrokenClaim = false

    let firstSlot (range: TaskRange) = range.First * copies

    let lastSlot (range: TaskRange) =
        (range.First + range.Count) * copies - 1

    /// Whether some bin's share of the subtopology is a whole task or more.
    let isWide (range: TaskRange) =
        int64 (range.Count * copies) * int64 mostThreads >= int64 allThreads

    /// At first only stateless tasks even out the totals, since they are cheap to move.
    let price (range: TaskRange) (bin: int) (more: int) =
        placement.RangePrice(range, bin, counts[bin] + more)
        + (if range.IsStateful then
               placement.StatefulPrice(bin, more)
           else
               0L)
        + (if isSparing && range.IsStateful && hasStateless then
               0L
           else
               placement.TotalPrice(bin, more))

    let refresh (range: TaskRange) (bin: int) = cheapest.Set(bin, price range bin 1)

    let count (range: TaskRange) (step: int) =
        for slot in firstSlot range .. lastSlot range do
            if bins[slot] >= 0 then
                counts[bins[slot]] <- counts[bins[slot]] + step

    let refreshBinsOf (other: TaskRange) (range: TaskRange) =
        for slot in firstSlot other .. lastSlot other do
            if bins[slot] >= 0 then
                refresh range bins[slot]

    /// Visits the chosen subtopologies with their counts and prices.
    let sweep (isChosen: TaskRange -> bool) (visit: TaskRange -> unit) =
        let mutable last = ValueNone

        for range in Array.filter isChosen problem.Ranges do
            count range 1

            match last with
            | ValueSome before when not (isWide before || isWide range) && before.IsStateful = range.IsStateful ->
                refreshBinsOf before range
                refreshBinsOf range range
            | _ ->
                for bin in 0 .. binCount - 1 do
                    refresh range bin

            visit range
            count range -1
            last <- ValueSome range

    let keep (range: TaskRange) (claimant: int) (step: int) =
        kept[claimant] <- kept[claimant] + step

        if range.IsStateful then
            keptStateful[claimant] <- keptStateful[claimant] + step

    let move (range: TaskRange) (slot: int) (bin: int) =
        let from = bins[slot]
        placement.Move(range, slot, bin)
        moveCount <- moveCount + 1
        counts[bin] <- counts[bin] + 1
        refresh range bin

        if from >= 0 then
            counts[from] <- counts[from] - 1
            refresh range from

        if claimants[slot] >= 0 then
            keep range claimants[slot] -1
            claimants[slot] <- -1
            hasBrokenClaim <- true

    let cheapestFor (range: TaskRange) (one: int) =
        if placement.Accepts(one, cheapest.Bin) then
            cheapest.Bin
        else
            placement.ForRejecting(one, fun bin -> cheapest.Set(bin, System.Int64.MaxValue))
            let found = cheapest.Bin
            placement.ForRejecting(one, fun bin -> refresh range bin)
            found

    /// At first a bin keeps its shares, or other tasks would have to replace those that it gives away.
    let mayGive (range: TaskRange) (bin: int) =
        price range bin 0 > cheapest.Price
        && (not isSparing
            || placement.RangePrice(range, bin, counts[bin]) >= 0L
               && (if range.IsStateful then
                       placement.StatefulPrice(bin, 0)
                   else
                       placement.TotalPrice(bin, 0))
                  >= 0L)

    let moveIfCheaper (range: TaskRange) (slot: int) (bin: int) =
        let one, from = slot / copies, bins[slot]

        if
            bin < binCount
            && placement.Accepts(one, bin)
            && price range bin 1 + placement.Cost(range, one, bin) <
                price range from 0 + placement.Cost(range, one, from)
        then
            move range slot bin

    /// The slots that may leave their bins. Those without a claim come first, and then those of the members with the
    /// most tasks, so that the threads of a process stay even without further moves.
    let candidates (range: TaskRange) =
        let keys = ResizeArray<int64>()

        for slot in firstSlot range .. lastSlot range do
            if mayGive range bins[slot] then
                let claimant = claimants[slot]
                let cost = placement.Cost(range, slot / copies, bins[slot])

                let fullness =
                    if claimant < 0 then
                        0L
                    else
                        seen[claimant] <- seen[claimant] + 1
                        let held = if range.IsStateful then keptStateful else kept
                        (int64 seen[claimant] <<< 14) + int64 (min held[claimant] 16_383)

                keys.Add((cost <<< 51) + (fullness <<< 23) + int64 (slot - firstSlot range))

        keys.Sort()

        Array.init keys.Count (fun place ->
            let slot = firstSlot range + int (keys[keys.Count - 1 - place] &&& 0x7F_FFFFL)

            if claimants[slot] >= 0 then
                seen[claimants[slot]] <- 0

            slot)

    let countAtPeer (slot: int) =
        if peerCount > 0 then
            let owner = problem.Barred[slot / copies]
            let peer = (bins[slot] - owner - 1 + binCount) % binCount

            if peer < peerCount then
                atPeers[owner * peerCount + peer] <- atPeers[owner * peerCount + peer] + 1

    /// Of the bins that lack tasks, or else of the cheapest, finds the one with the fewest standby tasks of the task's
    /// owner. Otherwise one process could have to take over all tasks of a lost one.
    let spreadFor (range: TaskRange) (one: int) =
        let mutable found = cheapestFor range one
        let mutable fewest = System.Int32.MaxValue
        let limit = max -1L (cheapest.PriceOf found)

        for peer in 0 .. peerCount - 1 do
            let owner = problem.Barred[one]
            let bin, held = (owner + 1 + peer) % binCount, atPeers[owner * peerCount + peer]

            if held < fewest && cheapest.PriceOf bin <= limit && placement.Accepts(one, bin) then
                found <- bin
                fewest <- held

        found

    let followClaims (range: TaskRange) =
        for slot in firstSlot range .. lastSlot range do
            let mutable least = TaskPlacement.ColdCost

            for claim in problem.Claims[slot / copies] do
                if
                    problem.Costs[claim.Kind] < least
                    && placement.Accepts(slot / copies, problem.BinOf[claim.Member])
                then
                    least <- problem.Costs[claim.Kind]
                    claimants[slot] <- claim.Member

            if claimants[slot] >= 0 then
                keep range claimants[slot] 1
                placement.Move(range, slot, problem.BinOf[claimants[slot]])
                countAtPeer slot

    let isUnplaced (range: TaskRange) =
        System.Array.IndexOf(bins, -1, firstSlot range, range.Count * copies) >= 0

    let placeRest (range: TaskRange) =
        for slot in firstSlot range .. lastSlot range do
            if bins[slot] < 0 then
                move range slot (spreadFor range (slot / copies))
                countAtPeer slot

    let isClaimedElsewhere (cost: int) (range: TaskRange) =
        let mutable isFound = false

        for one in range.First .. range.First + range.Count - 1 do
            for claim in problem.Claims[one] do
                isFound <-
                    isFound
                    || (problem.Costs[claim.Kind] = cost
                        && placement.Accepts(one, problem.BinOf[claim.Member]))

        isFound

    /// Bins that lack tasks come before those that have the state.
    let moveToClaims (cost: int) (range: TaskRange) =
        for slot in candidates range do
            for claim in problem.Claims[slot / copies] do
                let bin = problem.BinOf[claim.Member]

                if
                    problem.Costs[claim.Kind] = cost
                    && mayGive range bins[slot]
                    && (price range bin 1 < 0L || cheapest.Price >= 0L)
                then
                    moveIfCheaper range slot bin

    let moveAnywhere (range: TaskRange) =
        for slot in candidates range do
            if mayGive range bins[slot] then
                moveIfCheaper range slot (cheapestFor range (slot / copies))

    let isRangeBalanced (range: TaskRange) =
        let isEven bin =
            placement.RangePrice(range, bin, counts[bin]) <= 0L
            && placement.RangePrice(range, bin, counts[bin] + 1) >= 0L

        let mutable isBalanced = true
        count range 1

        if isWide range then
            for bin in 0 .. binCount - 1 do
                isBalanced <- isBalanced && isEven bin
        else
            for slot in firstSlot range .. lastSlot range do
                isBalanced <- isBalanced && counts[bins[slot]] = 1

        count range -1
        isBalanced

    /// Whether a task has left the bin of its best claim.
    member _.HasBrokenClaim = hasBrokenClaim

    /// Whether every count is its bin's share, rounded up or down.
    member _.IsBalanced =
        Seq.init binCount id
        |> Seq.forall (fun bin ->
            max (placement.TotalPrice(bin, 0)) (placement.StatefulPrice(bin, 0)) <= 0L
            && min (placement.TotalPrice(bin, 1)) (placement.StatefulPrice(bin, 1)) >= 0L)
        && Array.forall isRangeBalanced problem.Ranges

    /// Places all tasks.
    member this.Run() =
        Array.iter followClaims problem.Ranges
        sweep isUnplaced placeRest
        isSparing <- true
        let mutable sweepsLeft = if this.IsBalanced then 0 else 8

        if sweepsLeft > 0 then
            for cost in Array.sort (Array.distinct problem.Costs) do
                sweep (isClaimedElsewhere cost) (moveToClaims cost)

        while sweepsLeft > 0 && not this.IsBalanced do
            let before = moveCount
            sweep (fun _ -> true) moveAnywhere

            sweepsLeft <-
                if isSparing || moveCount > before then
                    sweepsLeft - 1
                else
                    0

            isSparing <- false
