namespace Tansu.Domain

open System.Collections.Generic

/// A topology together with the topics that exist.
[<RequireQualifiedAccess; NoComparison; NoEquality>]
type StreamsLayout = {
    /// The reason why no task can run; none if the topology is ready.
    Problem: StreamsStatus option
    /// The number of tasks of each subtopology, by its id; empty unless the topology is ready.
    TaskCounts: Map<string, int>
    /// The number of partitions that each internal topic needs; empty if the source topics do not tell.
    PartitionCounts: Map<string, int>
    /// The internal topics to create, with their numbers of partitions.
    Missing: InternalTopic[]
}

/// Checks topologies, and derives their tasks and internal topics. The work is about linear in a topology's size.
[<RequireQualifiedAccess; CompilationRepresentation(CompilationRepresentationFlags.ModuleSuffix)>]
module StreamsLayout =
    /// The most subtopologies and topics of a topology. A topic counts each time it is named.
    [<Literal>]
    let MaxNames = 10_000

    /// The most characters of a subtopology's id.
    [<Literal>]
    let MaxIdLength = 255

    /// The most active tasks of a group.
    [<Literal>]
    let MaxTasks = 10_000

    /// The most partitions that the tasks of a group read or keep their changelogs in.
    [<Literal>]
    let MaxPartitions = 100_000

    let private namesOf (topics: InternalTopic[]) = topics |> Array.map _.Name

    /// The topics that a subtopology's tasks read.
    let readBy (part: Subtopology) : string[] =
        Array.append part.Sources (namesOf part.Repartitions)

    /// All topics of a topology, each once.
    let topicsOf (topology: StreamsTopology) : string[] =
        topology.Subtopologies
        |> Array.collect (fun part -> Array.concat [ readBy part; part.Sinks; namesOf part.Changelogs ])
        |> Array.distinct

    let private widest (counts: Dictionary<string, int>) (names: string[]) =
        names
        |> Array.fold (fun most name -> max most (counts.GetValueOrDefault(name, 0))) 0

    /// Finds the numbers of partitions of source and repartition topics. A repartition topic without a fixed number
    /// gets that of the widest topic that its first writer reads.
    let private propagate (countOf: string -> int) (parts: Subtopology[]) =
        let counts = Dictionary<string, int>()

        let readers =
            System.Linq.Enumerable.ToLookup(
                [|
                    for place, part in Array.indexed parts do
                        for topic in part.Repartitions -> topic.Name, place
                |],
                fst,
                snd
            )

        for part in parts do
            for name in part.Sources do
                counts[name] <- countOf name

            for topic in part.Repartitions do
                if topic.PartitionCount > 0 then
                    counts[topic.Name] <- topic.PartitionCount

        let isReached = parts |> Array.map (fun part -> widest counts (readBy part) > 0)

        let waiting =
            SortedSet<int>(Seq.init parts.Length id |> Seq.filter (Array.get isReached))

        while waiting.Count > 0 do
            let first = Seq.head waiting
            let part = parts[first]
            waiting.Remove first |> ignore
            let width = widest counts (readBy part)

            for sink in part.Sinks do
                if counts.TryAdd(sink, width) then
                    for place in readers[sink] do
                        if not isReached[place] then
                            isReached[place] <- true
                            waiting.Add place |> ignore

        counts

    let private subtopologyProblem (part: Subtopology) =
        match part.Changelogs |> Array.tryFind (fun topic -> topic.PartitionCount <> 0) with
        | Some topic ->
            Some
                $"Changelog topic {topic.Name} must have an undefined partition count, but it is set to {topic.PartitionCount}."
        | None when part.Id.Length > MaxIdLength -> Some $"A subtopology's id has more than {MaxIdLength} characters."
        | None when (readBy part).Length = 0 -> Some $"No source topics found for subtopology {part.Id}"
        | None when part.Repartitions |> Array.exists (fun topic -> topic.PartitionCount < 0) ->
            Some $"A repartition topic of subtopology {part.Id} has a negative partition count."
        | None -> None

    let private repartitionProblem (parts: Subtopology[]) =
        let counts = propagate (fun _ -> 1) parts
        let sinks = HashSet(parts |> Array.collect _.Sinks)
        let failed = "Failed to compute number of partitions for all repartition topics"

        match parts |> Array.collect readBy |> Array.filter (counts.ContainsKey >> not) with
        | [||] -> None
        | unknown when Array.forall sinks.Contains unknown ->
            Some $"{failed}. There may be loops in the topology that cannot be resolved."
        | _ -> Some $"{failed}, because a repartition source topic is never used as a sink topic."

    /// The reason why no topics could make a topology ready; none for a valid one.
    let topologyProblem (topology: StreamsTopology) : string option =
        let parts = topology.Subtopologies

        let nameCount (part: Subtopology) =
            1
            + (readBy part).Length
            + part.Sinks.Length
            + part.Changelogs.Length
            + (part.Copartitions |> Array.sumBy (fun names -> max 1 names.Length))

        if Array.sumBy nameCount parts > MaxNames then
            Some $"The topology contains more than {MaxNames} subtopologies and topics. Split the application."
        elif topology.Epoch < 0 then
            Some "Topology epoch must be non-negative."
        elif (parts |> Array.distinctBy _.Id).Length < parts.Length then
            Some "Two subtopologies have the same id."
        else
            parts
            |> Array.tryPick subtopologyProblem
            |> Option.orElseWith (fun () -> repartitionProblem parts)

    /// Gives the flexible repartition topics among copartitioned ones the number of the others. Returns a mismatch.
    /// If all are flexible, those that exist count with their size, so a join survives added partitions of its inputs.
    let private copartition
        (countOf: string -> int)
        (counts: Dictionary<string, int>)
        (isFixed: Dictionary<string, bool>)
        (names: string[])
        =
        let repartitions, sources = Array.partition isFixed.ContainsKey names
        let fixedOnes = repartitions |> Array.filter (fun name -> isFixed[name])

        let leading =
            defaultArg (List.tryFind (Array.isEmpty >> not) [ sources; fixedOnes ]) [||]

        let sizeOf name =
            if countOf name > 0 then
                countOf name
            else
                counts.GetValueOrDefault(name, 0)

        let wanted =
            if leading.Length > 0 then
                widest counts leading
            else
                names |> Array.fold (fun most name -> max most (sizeOf name)) 0

        let differs name =
            counts.GetValueOrDefault(name, 0) <> wanted

        if Array.exists differs leading then
            let listed =
                Array.sort leading
                |> Array.map (fun name -> $"{name}={counts.GetValueOrDefault(name, 0)}")
                |> String.concat ", "

            Some("Following topics do not have the same number of partitions: [{" + listed + "}]")
        else
            match Array.tryFind differs fixedOnes with
            | Some name ->
                Some
                    $"Number of partitions [{counts[name]}] of repartition topic [{name}] doesn't match number of partitions [{wanted}] of the source topic."
            | None ->
                for name in repartitions do
                    counts[name] <- wanted

                None

    let private summary (names: string[]) =
        String.concat ", " (Array.truncate 3 (Array.sort names))
        + (if names.Length > 3 then
               $" and {names.Length - 3} additional topics"
           else
               "")

    let private notReady (code: StreamsStatusCode) (detail: string) : StreamsLayout =
        let status: StreamsStatus = { Code = code; Detail = detail }
        { Problem = Some status; TaskCounts = Map.empty; PartitionCounts = Map.empty; Missing = [||] }

    /// Compares the internal topics that exist with those that the tasks need.
    let private withInternalTopics countOf (counts: Dictionary<string, int>) (parts: Subtopology[]) : StreamsLayout =
        let widths = parts |> Array.map (fun part -> part, widest counts (readBy part))
        let taskCount = widths |> Array.sumBy (snd >> int64)

        let partitionCount =
            widths
            |> Array.sumBy (fun (part, width) -> int64 width * int64 ((readBy part).Length + part.Changelogs.Length))

        let sized (count: int) (topic: InternalTopic) : InternalTopic = { topic with PartitionCount = count }

        let needed =
            widths
            |> Array.collect (fun (part, width) ->
                part.Repartitions
                |> Array.map (fun topic -> sized counts[topic.Name] topic)
                |> Array.append (Array.map (sized width) part.Changelogs))
            |> Array.groupBy _.Name
            |> Array.map (fun (_, topics) -> topics |> Array.maxBy _.PartitionCount)

        let missing, present =
            needed |> Array.partition (fun topic -> countOf topic.Name <= 0)

        let partitionCounts =
            Map [ for topic in needed -> topic.Name, topic.PartitionCount ]

        match
            present
            |> Array.tryFind (fun topic -> countOf topic.Name <> topic.PartitionCount)
        with
        | _ when taskCount > int64 MaxTasks || partitionCount > int64 MaxPartitions ->
            notReady
                StreamsStatusCode.IncorrectlyPartitionedTopics
                $"The topology has {taskCount} tasks with {partitionCount} partitions, but the limit per group is {MaxTasks} with {MaxPartitions}. Use fewer partitions, or split the application."
        | Some topic ->
            notReady
                StreamsStatusCode.IncorrectlyPartitionedTopics
                $"Existing topic {topic.Name} has different number of partitions: expected {topic.PartitionCount}, found {countOf topic.Name}"
        | None when missing.Length > 0 ->
            let waiting =
                notReady
                    StreamsStatusCode.MissingInternalTopics
                    $"Internal topics are missing: {summary (namesOf missing)}"

            { waiting with PartitionCounts = partitionCounts; Missing = missing }
        | None -> {
            Problem = None
            TaskCounts = Map [ for part, width in widths -> part.Id, width ]
            PartitionCounts = partitionCounts
            Missing = [||]
          }

    /// Lays a valid topology out. `countOf` gives a topic's number of partitions, and at most 0 for a missing topic.
    let create (countOf: string -> int) (topology: StreamsTopology) : StreamsLayout =
        let parts = topology.Subtopologies

        match parts |> Array.collect _.Sources |> Array.filter (fun name -> countOf name <= 0) with
        | [||] ->
            let counts = propagate countOf parts
            let isFixed = Dictionary<string, bool>()

            for topic in parts |> Array.collect _.Repartitions do
                isFixed[topic.Name] <- topic.PartitionCount > 0

            match
                parts
                |> Array.collect _.Copartitions
                |> Array.tryPick (copartition countOf counts isFixed)
            with
            | Some mismatch -> notReady StreamsStatusCode.IncorrectlyPartitionedTopics mismatch
            | None -> withInternalTopics countOf counts parts
        | missing ->
            notReady
                StreamsStatusCode.MissingSourceTopics
                $"Source topics {summary (Array.distinct missing)} are missing."
