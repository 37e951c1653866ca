// Places tasks in bins, which are the processes of a streams group or the threads of a process. A placement has a
// price, and the lowest one is best. A count outside its bin's share costs far more than any loss of state.
namespace Tansu.Domain

/// A member's tie to a task. A task that goes to the member's bin costs `PlacementProblem.Costs[Kind]`.
[<Struct; RequireQualifiedAccess; NoComparison; NoEquality>]
type internal TaskClaim = { Member: int; Kind: int }

/// The tasks of one subtopology, which have consecutive numbers.
[<Struct; RequireQualifiedAccess; NoComparison; NoEquality>]
type internal TaskRange = { First: int; Count: int; IsStateful: bool }

/// Tasks, and the bins for them.
[<RequireQualifiedAccess; NoComparison; NoEquality>]
type internal PlacementProblem = {
    /// The number of threads of each bin, which determines its shares.
    Threads: int[]
    /// The bin of each member.
    BinOf: int[]
    /// The number of other tasks that each bin has already.
    Loads: int[]
    /// The subtopologies, the stateful ones first.
    Ranges: TaskRange[]
    /// The claims to each task.
    Claims: TaskClaim list[]
    /// The cost of each kind of claim, below `TaskPlacement.ColdCost`.
    Costs: int[]
    /// The number of different bins that each task needs.
    Copies: int
    /// For each standby task, the bin of its owner, which must not get it; empty for active tasks.
    Barred: int[]
}

/// The bins of all copies of tasks, and the prices of changes. Copy `c` of task `t` is slot `t * Copies + c`.
type internal TaskPlacement(problem: PlacementProblem) =
    let copies, threads = problem.Copies, problem.Threads
    let allThreads = int64 (Array.sum threads)
    let bins = Array.create (problem.Claims.Length * copies) -1
    let stateful: int[] = Array.zeroCreate threads.Length
    let total = Array.copy problem.Loads
    let totalCount = bins.Length + Array.sum total

    let statefulCount =
        problem.Ranges
        |> Array.sumBy (fun range -> if range.IsStateful then range.Count * copies else 0)

    /// The price of a bin's `nth` task out of `count`: negative up to its share rounded down, and positive beyond its
    /// share rounded up. The price rises with `nth`, so a placement that no cycle of moves improves is the best one.
    let slope (count: int) (bin: int) (nth: int) =
        let excess = int64 nth * allThreads - int64 count * int64 threads[bin]

        if excess <= 0L then excess / allThreads - 1L
        elif excess >= allThreads then excess / allThreads
        else 0L

    /// The cost of a stateful task in a bin without a claim. A stateless one costs 1.
    static member ColdCost = 1536

    member _.Problem = problem

    /// The bin of each slot; -1 until it is placed.
    member _.Bins = bins

    /// The price of a bin's `nth` task of a subtopology.
    member _.RangePrice(range: TaskRange, bin: int, nth: int) =
        slope (range.Count * copies) bin nth <<< 44

    /// The price of a bin's last stateful task, or with `more` = 1 of another one.
    member _.StatefulPrice(bin: int, more: int) =
        slope statefulCount bin (stateful[bin] + more) <<< 30

    /// The price of a bin's last task of any kind, or with `more` = 1 of another one.
    member _.TotalPrice(bin: int, more: int) =
        slope totalCount bin (total[bin] + more) <<< 18

    /// The cost of the state that a bin lacks for a task.
    member _.Cost(range: TaskRange, one: int, bin: int) =
        let mutable least = if range.IsStateful then TaskPlacement.ColdCost else 1

        for claim in problem.Claims[one] do
            if problem.BinOf[claim.Member] = bin then
                least <- min least problem.Costs[claim.Kind]

        int64 least

    /// Whether a bin may get a copy of a task.
    member _.Accepts(one: int, bin: int) =
        let mutable accepts = problem.Barred.Length = 0 || problem.Barred[one] <> bin

        for slot in one * copies .. (one + 1) * copies - 1 do
            accepts <- accepts && bins[slot] <> bin

        accepts

    /// Calls a function with each bin that does not accept a task.
    member inline this.ForRejecting(one: int, [<InlineIfLambda>] action: int -> unit) =
        if this.Problem.Barred.Length > 0 then
            action this.Problem.Barred[one]

        for slot in one * this.Problem.Copies .. (one + 1) * this.Problem.Copies - 1 do
            if this.Bins[slot] >= 0 then
                action this.Bins[slot]

    /// Puts a slot into a bin.
    member _.Move(range: TaskRange, slot: int, bin: int) =
        let from, weight = bins[slot], (if range.IsStateful then 1 else 0)

        if from >= 0 then
            total[from] <- total[from] - 1
            stateful[from] <- stateful[from] - weight

        bins[slot] <- bin
        total[bin] <- total[bin] + 1
        stateful[bin] <- stateful[bin] + weight
