namespace Tansu.Domain

/// The tasks that a member runs, and those whose state it keeps ready, by their places in the assignor's array.
[<RequireQualifiedAccess>]
type StreamsTasks = { Active: int[]; Standby: int[] }

/// A member of a streams group as the assignor sees it, with the tasks of its last target and of its disk.
[<RequireQualifiedAccess>]
type TaskAssignee = {
    /// The member's process, counted from 0. Its members share a state directory, so a process holds a task only once.
    Process: int
    /// The active tasks.
    Active: int[]
    /// The standby tasks that have caught up.
    Ready: int[]
    /// The warm-up tasks.
    Warming: int[]
    /// The other standby tasks.
    Lagging: int[]
    /// The tasks whose state the member has reported.
    Stored: int[]
}

/// The assignor `sticky` of streams groups. Producers of the shard wait for it, so it works with numbers and arrays.
[<RequireQualifiedAccess>]
module TaskAssignor =
    /// The most tasks for which the assignor searches for the fewest moves. Larger groups may move a few more.
    [<Literal>]
    let private MaxExactTasks = 500

    /// The most steps of `MoveCycles` for one role, among the processes or within all of them.
    [<Literal>]
    let private MaxSteps = 200_000L

    /// The most claims to a task that reported state can add up to.
    [<Literal>]
    let private MaxClaims = 8

    // The costs of an active and of a standby task for each kind of claim, in the order of `TaskAssignee`'s fields.
    // Any move of a stateful task costs more than the choice of its destination, and that more than stateless moves.
    let private activeCosts = [| 0; 1088; 1152; 1216; 1280 |]
    let private standbyCosts = [| 128; 0; 64; 0; 256 |]

    let private claimsOf (isStateful: bool[]) (members: TaskAssignee[]) =
        let claims: TaskClaim list[] = Array.create isStateful.Length []

        let add (kind: int) (tasksOf: TaskAssignee -> int[]) (isWanted: int -> int -> bool) =
            for place in members.Length - 1 .. -1 .. 0 do
                for one in tasksOf members[place] do
                    if isWanted place one then
                        claims[one] <- { Member = place; Kind = kind } :: claims[one]

        let hasState _ one = isStateful[one]

        // All members of a process report its state directory.
        let isNews place one =
            isStateful[one]
            && claims[one].Length < MaxClaims
            && claims[one]
               |> List.forall (fun claim -> members[claim.Member].Process <> members[place].Process)

        add 0 _.Active (fun _ _ -> true)
        add 1 _.Ready hasState
        add 2 _.Warming hasState
        add 3 _.Lagging hasState
        add 4 _.Stored isNews
        claims

    /// Splits tasks, given by their places, into subtopologies.
    let private rangesOf (subtopologies: int[]) (isStateful: bool[]) (chosen: int[]) : TaskRange[] =
        let ranges = ResizeArray<TaskRange>()
        let mutable first = 0

        for next in 1 .. chosen.Length do
            if
                next = chosen.Length
                || subtopologies[chosen[next]] <> subtopologies[chosen[first]]
            then
                ranges.Add { First = first; Count = next - first; IsStateful = isStateful[chosen[first]] }
                first <- next

        ranges.ToArray()

    /// Returns the bin of each copy of each task.
    let private solve (isExact: bool) (maxSteps: int64) (problem: PlacementProblem) =
        let placement = TaskPlacement problem
        let moves = SingleMoves placement
        moves.Run()

        if (isExact && moves.HasBrokenClaim) || not moves.IsBalanced then
            match maxSteps / max 1L (MoveCycles.StepsOf problem) with
            | 0L -> ()
            | rounds -> MoveCycles(placement).Run(int rounds)

        placement.Bins

    /// Returns the targets in the order of the members, each ascending. The tasks of a subtopology must be neighbours.
    /// Each task is active on exactly one member. A stateful task gets `standbyCount` standby tasks, each in another
    /// process, as far as there are processes.
    ///
    /// A process gets its threads' share, rounded up or down, of each subtopology, of the stateful tasks and of all
    /// tasks. Its threads share those in the same way. Standby tasks are spread likewise, as far as the active ones
    /// allow. Within those limits, the fewest stateful tasks move, and they go where their state is.
    let sticky (tasks: StreamsTask[]) (isStateful: bool[]) (standbyCount: int) (members: TaskAssignee[]) =
        let subtopologies: int[] = Array.zeroCreate tasks.Length

        for one in 1 .. tasks.Length - 1 do
            subtopologies[one] <-
                if tasks[one].Subtopology = tasks[one - 1].Subtopology then
                    subtopologies[one - 1]
                else
                    one

        let claims = claimsOf isStateful members
        let processOf = members |> Array.map _.Process

        let threads =
            Array.init (1 + Array.fold max -1 processOf) (fun _ -> ResizeArray<int>())

        let threadOf: int[] = Array.zeroCreate members.Length

        for place in 0 .. members.Length - 1 do
            threadOf[place] <- threads[processOf[place]].Count
            threads[processOf[place]].Add place

        let isExact = tasks.Length <= MaxExactTasks

        /// Gives the tasks of a process to its members.
        let amongThreads (costs: int[]) (given: ResizeArray<int>[]) (others: int[][]) (index: int) (chosen: int[]) =
            let places = threads[index]

            let rec ownClaims (all: TaskClaim list) : TaskClaim list =
                match all with
                | [] -> []
                | claim :: rest when processOf[claim.Member] <> index -> ownClaims rest
                | claim :: rest -> { claim with Member = threadOf[claim.Member] } :: ownClaims rest

            if places.Count = 1 then
                given[places[0]].AddRange chosen
            elif chosen.Length > 0 then
                solve isExact (MaxSteps * int64 chosen.Length / int64 tasks.Length) {
                    Threads = Array.create places.Count 1
                    BinOf = Array.init places.Count id
                    Loads = Array.init places.Count (fun thread -> others[places[thread]].Length)
                    Ranges = rangesOf subtopologies isStateful chosen
                    Claims = chosen |> Array.map (fun one -> ownClaims claims[one])
                    Costs = costs
                    Copies = 1
                    Barred = [||]
                }
                |> Array.iteri (fun slot thread -> given[places[thread]].Add chosen[slot])

        /// Places the tasks of one role beside the `others` of each member. Returns their processes, and the targets.
        let place (costs: int[]) (copies: int) (barred: int[]) (others: int[][]) (chosen: int[]) =
            let processes =
                solve isExact MaxSteps {
                    Threads = threads |> Array.map _.Count
                    BinOf = processOf
                    Loads = threads |> Array.map (Seq.sumBy (fun place -> others[place].Length))
                    Ranges = rangesOf subtopologies isStateful chosen
                    Claims = chosen |> Array.map (fun one -> claims[one])
                    Costs = costs
                    Copies = copies
                    Barred = barred
                }

            let ofProcess = threads |> Array.map (fun _ -> ResizeArray<int>())
            let given = members |> Array.map (fun _ -> ResizeArray<int>())

            processes
            |> Array.iteri (fun slot index -> ofProcess[index].Add chosen[slot / copies])

            ofProcess
            |> Array.iteri (fun index own -> amongThreads costs given others index (own.ToArray()))

            processes,
            given
            |> Array.map (fun places ->
                places.Sort()
                places.ToArray())

        if members.Length = 0 then
            [||]
        else
            let withState, stateless =
                Array.init tasks.Length id |> Array.partition (fun one -> isStateful[one])

            let none = Array.create members.Length [||]

            let owners, active =
                place activeCosts 1 [||] none (Array.append withState stateless)

            let standby =
                match min standbyCount (threads.Length - 1) with
                | copies when copies > 0 -> snd (place standbyCosts copies owners active withState)
                | _ -> none

            (active, standby)
            ||> Array.map2 (fun active standby -> { StreamsTasks.Active = active; StreamsTasks.Standby = standby })
