namespace Tansu.Domain

open System.Collections.Generic

/// Makes the targets of a streams group's members. Tasks are places in an array here, as in `TaskAssignor`.
[<RequireQualifiedAccess>]
module internal TaskTargets =
    /// A member before the assignment.
    [<NoComparison; NoEquality>]
    type private Before = { Member: StreamsMember; Aimed: TaskAssignee; Running: int[]; AimedStandby: int[] }

    /// The tasks of a subtopology, which are neighbours in the array.
    [<Struct>]
    type private TaskSpan = { FirstPlace: int; TaskCount: int }

    let private noTasks = { FirstPlace = 0; TaskCount = 0 }

    /// Finds the places of those items that are still tasks.
    let inline private among (spanOf: 'item -> TaskSpan) (numberOf: 'item -> int) (items: 'item[]) : int[] =
        let places = ResizeArray<int>(items.Length)

        for item in items do
            let span, number = spanOf item, numberOf item

            if number >= 0 && number < span.TaskCount then
                places.Add(span.FirstPlace + number)

        places.ToArray()

    /// Whether a standby or warm-up task has caught up. Clients report an unknown offset as the highest number.
    let isWarm (acceptableLag: int64) (one: StreamsMember) (copy: StreamsTask) =
        match one.EndOffsets.TryFind copy with
        | Some last ->
            let offset = defaultArg (one.Offsets.TryFind copy) 0L

            max last offset < System.Int64.MaxValue
            && max 0L last - max 0L offset <= acceptableLag
        | None -> false

    /// Makes the function that finds the member which runs a stateful task until the assignor's choice has its state.
    /// That is the task's owner, or a member with a standby task if the owner has left. -1 lets the task move at once.
    let private keeperOf (tasks: StreamsTask[]) (members: Before[]) =
        let holders (role: Before -> int[]) =
            lazy
                (let found = Array.create tasks.Length []

                 for place in members.Length - 1 .. -1 .. 0 do
                     for one in role members[place] do
                         found[one] <- place :: found[one]

                 found)

        let aimed, running = holders _.Aimed.Active, holders _.Running

        let ready, lagging, warming =
            holders _.Aimed.Ready, holders _.Aimed.Lagging, holders _.Aimed.Warming

        let rec isAmong (place: int) (others: int list) =
            match others with
            | [] -> false
            | other :: rest ->
                members[other].Aimed.Process = members[place].Aimed.Process
                || isAmong place rest

        let hasCopy (one: int) (place: int) =
            members[place].Member.Standby.Contains tasks[one]
            || members[place].Member.Warmup.Contains tasks[one]

        fun (place: int) (one: int) ->
            if isAmong place aimed.Value[one] || isAmong place ready.Value[one] then
                -1
            else
                match aimed.Value[one] with
                | [ owner ] when isAmong owner running.Value[one] || hasCopy one owner -> owner
                | [] when isAmong place lagging.Value[one] || isAmong place warming.Value[one] ->
                    defaultArg (List.tryFind (hasCopy one) ready.Value[one]) -1
                | [] -> defaultArg (List.tryFind (hasCopy one) (ready.Value[one] @ lagging.Value[one])) -1
                | _ -> -1

    /// Leaves a task with large state with its keeper. The new owner gets a warm-up task, as far as the group may have
    /// any more. Returns the targets with the warm-up tasks, and for each task the member that waits for it, or -1.
    let private holdBack
        (limit: int)
        (tasks: StreamsTask[])
        (isLarge: bool[])
        (members: Before[])
        (ideal: StreamsTasks[])
        =
        let keeperOf = keeperOf tasks members
        let keepers, takers = Array.create tasks.Length -1, Array.create tasks.Length -1

        let lists () =
            Array.init members.Length (fun _ -> ResizeArray<int>())

        let active, standby, warmup = lists (), lists (), lists ()
        let begun, fresh = ResizeArray<int>(), ResizeArray<int>()

        for place in 0 .. members.Length - 1 do
            for one in ideal[place].Active do
                if limit > 0 && isLarge[one] && members[place].Member.Profile.ReportsOffsets then
                    keepers[one] <- keeperOf place one

                if keepers[one] < 0 then
                    active[place].Add one
                else
                    active[keepers[one]].Add one
                    takers[one] <- place

                    (if members[place].Member.TargetWarmup.Contains tasks[one] then
                         begun
                     else
                         fresh)
                        .Add
                        one

        let warming = HashSet(Seq.append begun fresh |> Seq.truncate limit)

        for one in warming do
            warmup[takers[one]].Add one

        // The keeper's process cannot have a standby task yet, so the new owner has that copy meanwhile.
        for place in 0 .. members.Length - 1 do
            for one in ideal[place].Standby do
                if
                    keepers[one] < 0
                    || members[keepers[one]].Aimed.Process <> members[place].Aimed.Process
                then
                    standby[place].Add one
                elif not (warming.Contains one) then
                    standby[takers[one]].Add one

        let ascending (places: ResizeArray<int>) =
            places.Sort()
            places.ToArray()

        Array.init members.Length (fun place ->
            ascending active[place], ascending standby[place], ascending warmup[place]),
        takers

    /// Runs the assignor. Returns the active targets and the members that have changed. A topology that is not ready
    /// has no tasks.
    let assign (settings: StreamsSettings) (small: Map<string, int[]>) (layout: StreamsLayout) (streams: StreamsGroup) =
        let tasks: StreamsTask[] = [|
            for KeyValue(id, count) in layout.TaskCounts do
                for number in 0 .. count - 1 -> { Subtopology = id; Number = number }
        |]

        let stateful = HashSet<string>()

        for part in streams.Topology.Subtopologies do
            if part.Changelogs.Length > 0 then
                stateful.Add part.Id |> ignore

        let isStateful = tasks |> Array.map (fun one -> stateful.Contains one.Subtopology)
        let keyOf = StreamsState.keyOf streams
        let byId, byTopic = Dictionary<string, TaskSpan>(), Dictionary<TopicId, TaskSpan>()
        let mutable next = 0

        for KeyValue(id, count) in layout.TaskCounts do
            let span = { FirstPlace = next; TaskCount = count }
            byId[id] <- span
            byTopic[(keyOf { Subtopology = id; Number = 0 }).TopicId] <- span
            next <- next + count

        let ofKeys (keys: TopicPartition[]) =
            among
                (fun (key: TopicPartition) -> byTopic.GetValueOrDefault(key.TopicId, noTasks))
                (fun key -> key.Partition)
                keys

        let ofTasks (some: StreamsTask[]) =
            among
                (fun (one: StreamsTask) -> byId.GetValueOrDefault(one.Subtopology, noTasks))
                (fun one -> one.Number)
                some

        let isLarge = Array.copy isStateful

        for KeyValue(part, numbers) in small do
            let span = byId.GetValueOrDefault(part, noTasks)

            for one in among (fun _ -> span) id numbers do
                isLarge[one] <- false

        let members = Map.toArray streams.Members

        let consumers =
            members
            |> Array.map (fun (id, _) -> defaultArg (streams.Active.Members.TryFind id) ConsumerState.newcomer)

        let processes = Dictionary<string, int>()

        let before =
            (members, consumers)
            ||> Array.map2 (fun (_, one) consumer ->
                processes.TryAdd(one.Profile.ProcessId, processes.Count) |> ignore

                let standby = Set.toArray one.TargetStandby

                // A warm-up task keeps its role from its promotion until this assignment.
                let ready, lagging =
                    standby
                    |> Array.partition (fun copy -> one.Warmup.Contains copy || isWarm settings.AcceptableLag one copy)

                let aimed: TaskAssignee = {
                    Process = processes[one.Profile.ProcessId]
                    Active = ofKeys consumer.Target
                    Ready = ofTasks ready
                    Warming = ofTasks (Set.toArray one.TargetWarmup)
                    Lagging = ofTasks lagging
                    Stored = ofTasks (Seq.toArray one.Offsets.Keys)
                }

                {
                    Member = one
                    Aimed = aimed
                    Running = ofKeys (ConsumerState.ownedBy consumer |> Array.map _.Key)
                    AimedStandby = Array.sort (Array.append aimed.Ready aimed.Lagging)
                })

        let targets, takers =
            TaskAssignor.sticky tasks isStateful settings.StandbyCount (Array.map _.Aimed before)
            |> holdBack settings.WarmupCount tasks isLarge before

        let setOf (known: Set<StreamsTask>) (had: int[]) (has: int[]) =
            if known.Count = had.Length && System.Linq.Enumerable.SequenceEqual(had, has) then
                known
            else
                has |> Array.map (fun one -> tasks[one]) |> Set.ofArray

        let active = ResizeArray<struct (string * TopicPartition[])>()
        let changed = ResizeArray<string * StreamsMember>()

        for place in 0 .. members.Length - 1 do
            let (memberId, one), (running, copies, warming) = members[place], targets[place]
            let wanted = running |> Array.map (fun one -> keyOf tasks[one])
            let standby = setOf one.TargetStandby before[place].AimedStandby copies
            let warmup = setOf one.TargetWarmup before[place].Aimed.Warming warming

            // The offsets of tasks that wait for their warm-up tell later assignments that the state is here.
            let isAwaited (key: StreamsTask) =
                ofTasks [| key |]
                |> Array.exists (fun one ->
                    takers[one] >= 0
                    && before[takers[one]].Aimed.Process = before[place].Aimed.Process)

            let isCopy (key: StreamsTask) =
                warmup.Contains key || standby.Contains key

            let after: StreamsMember = {
                one with
                    TargetStandby = standby
                    TargetWarmup = warmup
                    Offsets = one.Offsets |> Map.filter (fun key _ -> isCopy key || isAwaited key)
                    EndOffsets = one.EndOffsets |> Map.filter (fun key _ -> isCopy key)
            }

            if not (System.Linq.Enumerable.SequenceEqual(wanted, consumers[place].Target)) then
                active.Add(struct (memberId, wanted))

            if
                not (
                    obj.ReferenceEquals(standby, one.TargetStandby)
                    && obj.ReferenceEquals(warmup, one.TargetWarmup)
                )
                || after.Offsets.Count + after.EndOffsets.Count < one.Offsets.Count + one.EndOffsets.Count
            then
                changed.Add((memberId, after))

        active.ToArray(), Map changed
