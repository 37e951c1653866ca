namespace Tansu.Domain

/// Finds the best placement by cancelling negative cycles, as for a minimum-cost flow. Each copy of a task flows to a
/// cell (its subtopology in its bin), to the bin's stateful tasks if it has state, to the bin, and to a sink.
type internal MoveCycles(placement: TaskPlacement) =
    let problem, bins = placement.Problem, placement.Bins
    let copies, binCount = problem.Copies, problem.Threads.Length

    // Tasks are the first nodes.
    let firstCell = problem.Claims.Length
    let firstStateful = firstCell + problem.Ranges.Length * binCount
    let firstBin = firstStateful + binCount
    let sink = firstBin + binCount
    let distances: int64[] = Array.zeroCreate (sink + 1)
    let parents = Array.create (sink + 1) -1
    let visits = Array.create (sink + 1) -1
    let counts: int[] = Array.zeroCreate binCount
    let mutable hasChanged = false

    let relax (from: int) (node: int) (price: int64) =
        if distances[from] + price < distances[node] then
            distances[node] <- distances[from] + price
            parents[node] <- from
            hasChanged <- true

    let relaxRange (place: int) (range: TaskRange) =
        let cells = firstCell + place * binCount
        let above = if range.IsStateful then firstStateful else firstBin
        let slots = range.First * copies, (range.First + range.Count) * copies - 1
        let mutable nearest = range.First
        System.Array.Clear counts

        let offer (one: int) (bin: int) =
            if placement.Accepts(one, bin) then
                relax one (cells + bin) (placement.Cost(range, one, bin))

        for slot in fst slots .. snd slots do
            counts[bins[slot]] <- counts[bins[slot]] + 1

        for bin in 0 .. binCount - 1 do
            if counts[bin] > 0 then
                relax (above + bin) (cells + bin) -(placement.RangePrice(range, bin, counts[bin]))

        for slot in fst slots .. snd slots do
            let one = slot / copies
            relax (cells + bins[slot]) one -(placement.Cost(range, one, bins[slot]))
            nearest <- if distances[one] < distances[nearest] then one else nearest

        // Without a claim, no task reaches a bin more cheaply than the nearest one, unless that bin rejects it.
        for bin in 0 .. binCount - 1 do
            offer nearest bin

        for one in range.First .. range.First + range.Count - 1 do
            placement.ForRejecting(nearest, fun bin -> offer one bin)

            for claim in problem.Claims[one] do
                offer one problem.BinOf[claim.Member]

        for bin in 0 .. binCount - 1 do
            relax (cells + bin) (above + bin) (placement.RangePrice(range, bin, counts[bin] + 1))

    /// Runs one round of Bellman-Ford.
    let relaxAll () =
        for bin in 0 .. binCount - 1 do
            relax sink (firstBin + bin) -(placement.TotalPrice(bin, 0))
            relax (firstBin + bin) (firstStateful + bin) -(placement.StatefulPrice(bin, 0))

        Array.iteri relaxRange problem.Ranges

        for bin in 0 .. binCount - 1 do
            relax (firstStateful + bin) (firstBin + bin) (placement.StatefulPrice(bin, 1))
            relax (firstBin + bin) sink (placement.TotalPrice(bin, 1))

    /// Moves each task of the cycle through a node from the cell before it to the cell after it.
    let cancel (start: int) =
        let mutable node = start
        let mutable isDone = false

        while not isDone do
            let one = parents[node]

            if one < firstCell then
                let slot =
                    System.Array.IndexOf(bins, (parents[one] - firstCell) % binCount, one * copies, copies)

                placement.Move(problem.Ranges[(node - firstCell) / binCount], slot, (node - firstCell) % binCount)

            node <- one
            isDone <- node = start

    /// A cycle among the parents is negative, and shares no node with another.
    let cancelAll () =
        let mutable isFound = false
        System.Array.Fill(visits, -1)

        for start in firstCell..sink do
            let mutable node = start

            while node >= 0 && visits[node] < 0 do
                visits[node] <- start
                node <- parents[node]

            if node >= 0 && visits[node] = start then
                cancel node
                isFound <- true

        if isFound then
            System.Array.Clear distances
            System.Array.Fill(parents, -1)

    /// The steps of one round.
    static member StepsOf(problem: PlacementProblem) =
        int64 problem.Claims.Length * int64 problem.Copies
        + int64 problem.Ranges.Length * int64 problem.Threads.Length

    /// Improves the placement until it is the best one, or for so many rounds.
    member _.Run(maxRounds: int) =
        let mutable roundsLeft = maxRounds

        while roundsLeft > 0 do
            hasChanged <- false
            relaxAll ()
            cancelAll ()
            roundsLeft <- if hasChanged then roundsLeft - 1 else 0
