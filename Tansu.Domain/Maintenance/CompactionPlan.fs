namespace Tansu.Domain

open System
open System.Collections.Generic

/// Neighbouring chunks of one partition. The range refers to the partition's list and copies nothing, because a plan
/// may cover all of its chunks.
[<NoComparison; NoEquality>]
type ChunkRange = {
    /// The partition.
    Partition: TopicPartition
    /// The partition's chunks.
    List: ChunkList
    /// The index of the first chunk.
    First: int
    /// The number of chunks, at least one.
    Count: int
} with

    /// Copies the chunks.
    member this.ToArray() =
        this.List.ToArray(this.First, this.Count)

/// Sizes that guide a compactor. `Default` suits stores that charge for requests; tests use smaller sizes.
[<NoComparison>]
type CompactionLimits = {
    /// A chunk of this size or more is worth a request of its own, so it is not merged, in bytes.
    LargeChunkBytes: int
    /// The largest chunk that a compactor makes, in bytes; only a single larger batch exceeds it. A reader loads a
    /// chunk with one request and holds all of it in memory, even if it needs little. At least twice `LargeChunkBytes`,
    /// so that merging small chunks always leaves fewer of them.
    MaxChunkBytes: int
    /// The number of neighbouring chunks of similar size that are merged at once. A byte is then rewritten only when
    /// its chunk becomes several times as large.
    MergeWidth: int
    /// A partition with more chunks than this in the state moves the oldest into an index page. Fresh chunks do not
    /// count.
    PagedAtChunks: int
    /// The number of chunks that stay in the state then. More than the small chunks that can be waiting to be merged.
    UnpagedChunks: int
    /// The most chunks that one index page lists.
    PageChunks: int
    /// Whether a data object is a linked log file (`LinkPlan`), whose chunks are not merged whatever their size.
    IsLinked: Predicate<string>
} with

    /// The sizes that brokers use.
    static member Default = {
        LargeChunkBytes = 1048576
        MaxChunkBytes = 2097152
        MergeWidth = 8
        PagedAtChunks = 96
        UnpagedChunks = 48
        PageChunks = 256
        IsLinked = Predicate(fun _ -> false)
    }

    /// The same sizes for a broker that is short of memory: it rewrites more, so that fewer chunks stay in the state.
    /// A page of fewer chunks would save no memory. Pages stay short, because `retention.bytes` takes only whole ones.
    member this.Tight = { this with MergeWidth = 2; PagedAtChunks = 7; UnpagedChunks = 1; PageChunks = 32 }

    /// The same sizes for merging small chunks in a pass that is short of time. Most bytes then move only once.
    member this.Busy = { this with LargeChunkBytes = min this.LargeChunkBytes 32768 }

    /// The same sizes for a store with linked log files.
    member this.WithLinked(isLinked: Predicate<string>) = { this with IsLinked = isLinked }

/// Plans the merging of chunks from one state of a shard. A plan is a proposal: `Shard.decide` accepts each change only
/// if the state still allows it.
[<RequireQualifiedAccess>]
module CompactionPlan =
    /// Whether a chunk still lies where it was first written, among chunks of other partitions, and is too small to
    /// stay there.
    let isFresh (limits: CompactionLimits) (chunk: Chunk) =
        match chunk.Source with
        | InlineEntry _ -> true
        | DataObject name -> chunk.Length < limits.LargeChunkBytes && not (limits.IsLinked.Invoke name)
        | Segment _ -> false

    let private byPartition =
        Comparer<ChunkRange>.Create(fun left right ->
            let byTopic = left.Partition.TopicId.Value.CompareTo right.Partition.TopicId.Value

            if byTopic <> 0 then
                byTopic
            elif left.Partition.Partition <> right.Partition.Partition then
                compare left.Partition.Partition right.Partition.Partition
            else
                compare left.First right.First)

    let private inOrder (ranges: ResizeArray<ChunkRange>) =
        ranges.Sort byPartition
        ranges.ToArray()

    /// All chunks that the state has of a partition.
    let internal whole (key: TopicPartition) (partition: Partition) = {
        Partition = key
        List = partition.Chunks
        First = 0
        Count = partition.Chunks.Count
    }

    /// Splits a range into runs of neighbouring chunks with the same `number`, and passes each run to `take` with its
    /// number. Chunks with a negative number are left out.
    let internal runsBy (number: Chunk -> int) (range: ChunkRange) (take: int -> ChunkRange -> unit) =
        let mutable first = range.First
        let mutable current = -1
        let past = range.First + range.Count

        for index in range.First .. past do
            let next = if index = past then -1 else number range.List[index]

            if next <> current then
                if current >= 0 then
                    take current { range with First = first; Count = index - first }

                first <- index
                current <- next

    /// Adds the runs of neighbouring chunks that `picks` accepts to `ranges`.
    let private runs (picks: Chunk -> bool) (range: ChunkRange) (ranges: ResizeArray<ChunkRange>) =
        runsBy (fun chunk -> if picks chunk then 0 else -1) range (fun _ found -> ranges.Add found)

    /// Data objects with records of several topics. If one topic's records stayed there, the deleted records of the
    /// others would stay as well.
    let private mixed (limits: CompactionLimits) (state: ShardState) =
        let topicOf = Dictionary<string, TopicId>()
        let mixed = HashSet<string>()

        for KeyValue(key, partition) in state.Partitions do
            for chunk in partition.Chunks do
                match chunk.Source with
                | DataObject name ->
                    match topicOf.TryGetValue name with
                    | true, topicId ->
                        if topicId.Value <> key.TopicId.Value && not (limits.IsLinked.Invoke name) then
                            mixed.Add name |> ignore
                    | _ -> topicOf.Add(name, key.TopicId)
                | InlineEntry _
                | Segment _ -> ()

        mixed

    /// The most chunks in a job. A compactor needs some 256 bytes of heap for each, however few records it has.
    let mostChunks (budgetBytes: int64) =
        int (Math.Clamp(budgetBytes / 256L, 4096L, 65536L))

    /// The share of a job's budget that chunks of this total length take.
    let private costOf (budgetBytes: int64) (chunks: int) (length: int64) =
        max length (int64 chunks * (budgetBytes / int64 (mostChunks budgetBytes)))

    let private lengths (range: ChunkRange) =
        Seq.init range.Count (fun index -> int64 range.List[range.First + index].Length)

    /// The total length of a range's chunks, in bytes.
    let lengthOf (range: ChunkRange) =
        let mutable bytes = 0L

        for index in range.First .. range.First + range.Count - 1 do
            bytes <- bytes + int64 range.List[index].Length

        bytes

    /// Splits a range that would not fit into memory into parts of at most `budgetBytes`.
    let private partsOf (budgetBytes: int64) (range: ChunkRange) : ChunkRange list = [
        if lengthOf range <= budgetBytes then
            range
        else
            let mutable first = range.First
            let mutable bytes = 0L

            for index in range.First .. range.First + range.Count - 1 do
                let length = int64 range.List[index].Length

                if bytes + length > budgetBytes && index > first then
                    { range with First = first; Count = index - first }
                    first <- index
                    bytes <- 0L

                bytes <- bytes + length

            { range with First = first; Count = range.First + range.Count - first }
    ]

    let private inJobs budgetBytes (ranges: ResizeArray<ChunkRange>) =
        let jobs = ResizeArray<ChunkRange[]>()
        let job = ResizeArray<ChunkRange>()
        let mutable bytes = 0L

        for range in inOrder ranges do
            // The replacement of a range takes as much memory as three more chunks.
            let length = costOf budgetBytes (range.Count + 3) (lengthOf range)

            if job.Count > 0 && bytes + length > budgetBytes then
                jobs.Add(job.ToArray())
                job.Clear()
                bytes <- 0L

            job.Add range
            bytes <- bytes + length

        if job.Count > 0 then
            jobs.Add(job.ToArray())

        jobs.ToArray()

    /// The state without the chunks that begin before each partition's given offset, for plans alone.
    let withoutReserved (ends: IReadOnlyDictionary<TopicPartition, int64>) (state: ShardState) =
        let mutable partitions = state.Partitions

        for KeyValue(key, endOffset) in ends do
            match partitions.TryGetValue key with
            | true, partition ->
                let reserved =
                    partition.Chunks
                    |> Seq.takeWhile (fun chunk -> chunk.BaseOffset < endOffset)
                    |> Seq.length

                let rest = { partition with Chunks = partition.Chunks.RemoveRange(0, reserved) }
                partitions <- partitions.SetItem(key, rest)
            | _ -> ()

        if ends.Count = 0 then
            state
        else
            { state with Partitions = partitions }

    /// Whether `freshJobs` would find work. Makes no plan, and stops at the first fresh chunk.
    let hasFreshJobs (limits: CompactionLimits) (state: ShardState) =
        state.Partitions
        |> Seq.exists (fun (KeyValue(_, partition)) -> Seq.exists (isFresh limits) partition.Chunks)
        || (mixed limits state).Count > 0

    /// The number of fresh chunks.
    let freshCount (limits: CompactionLimits) (state: ShardState) =
        let mutable count = 0L

        for KeyValue(_, partition) in state.Partitions do
            for chunk in partition.Chunks do
                if isFresh limits chunk then
                    count <- count + 1L

        count

    /// The total length of the fresh chunks, in bytes.
    let freshBytes (limits: CompactionLimits) (state: ShardState) =
        let mutable bytes = 0L

        for KeyValue(_, partition) in state.Partitions do
            for chunk in partition.Chunks do
                if isFresh limits chunk then
                    bytes <- bytes + int64 chunk.Length

        bytes

    /// The number of a partition in the layout of a payload. Payloads have the order of jobs, so that a job finds its
    /// part of an entry or data object in one piece.
    let placeInPayload (key: TopicPartition) =
        let mutable id = key.TopicId.Value

        (System.Runtime.CompilerServices.Unsafe.As<Guid, int>(&id) ^^^ Int32.MinValue)
        + key.Partition

    /// Jobs share a source only as long as each reads this much of it, since every read is a request.
    [<Literal>]
    let private LeastReadBytes = 32768L

    /// The number of jobs that share large sources, each for a part of the partitions. The more sources a job has, the
    /// larger are its chunks, and the less often they are merged again.
    let private jobsPerLargeSource (limits: CompactionLimits) budgetBytes (partitions: int64) sources (bytes: int64) =
        let useful =
            (partitions * int64 limits.MaxChunkBytes + budgetBytes - 1L)
            / max 1L budgetBytes

        min useful (bytes / max 1L sources / LeastReadBytes)

    /// Divides the sources of fresh chunks into groups of about `groupBytes`, in the order of their commits. Returns
    /// the number of each source's group, from 0.
    let private groupSources
        (isFresh: Chunk -> bool)
        (groupBytes: int64)
        (picked: KeyValuePair<TopicPartition, Partition> seq)
        =
        let found = Dictionary<ChunkSource, struct (int64 * int64)>()

        for KeyValue(_, partition) in picked do
            // A data object was committed after the entries of the chunks before it.
            let mutable entry = 0L

            for chunk in partition.Chunks do
                if isFresh chunk then
                    match chunk.Source with
                    | InlineEntry number -> entry <- number
                    | DataObject _
                    | Segment _ -> ()

                    let struct (after, bytes) =
                        match found.TryGetValue chunk.Source with
                        | true, known -> known
                        | _ -> struct (0L, 0L)

                    found[chunk.Source] <- struct (max after entry, bytes + int64 chunk.Length)

        let sources =
            [|
                for KeyValue(source, struct (after, bytes)) in found do
                    let name =
                        match source.ObjectName with
                        | null -> ""
                        | name -> name

                    (after, name), source, bytes
            |]
            |> Array.sortBy (fun (order, _, _) -> order)

        let total = sources |> Array.sumBy (fun (_, _, bytes) -> bytes)
        let count = max 1L ((total + groupBytes / 2L) / groupBytes)
        let groups = Dictionary<ChunkSource, int>()
        let mutable before = 0L

        for _, source, bytes in sources do
            groups[source] <- int (before / (total / count + 1L))
            before <- before + bytes

        groups, int count

    /// The number of jobs that share their sources, each for a part of the partitions. With tiny chunks in very many
    /// partitions, the sources of a single job would have one chunk of each partition, and nothing could be merged.
    let private jobsPerSource
        (limits: CompactionLimits)
        budgetBytes
        (partitions: int64)
        (chunks: int64)
        (bytes: int64)
        =
        if bytes < chunks * 1024L then
            max 1L (partitions * int64 limits.MergeWidth / int64 (mostChunks budgetBytes))
        else
            1L

    /// Returns the test for chunks that must move into segments: fresh ones, and those in objects of several topics.
    let internal mustMove (limits: CompactionLimits) (state: ShardState) =
        let mixed = mixed limits state

        fun (chunk: Chunk) ->
            isFresh limits chunk
            || (chunk.Source.IsDataObject
                && match chunk.Source.ObjectName with
                   | null -> false
                   | name -> mixed.Contains name)

    /// Implements `freshJobs` for some partitions.
    let internal jobsToMove
        (limits: CompactionLimits)
        (budgetBytes: int64)
        (isFresh: Chunk -> bool)
        (picked: KeyValuePair<TopicPartition, Partition> seq)
        : ChunkRange[][] =
        // First count the fresh bytes of each source.
        let numbers = SourceNumbers()
        let mutable partitions, chunks, bytes, sources = 0L, 0L, 0L, 0L

        for KeyValue(_, partition) in picked do
            let before = chunks

            for chunk in partition.Chunks do
                if isFresh chunk then
                    sources <- sources + (if numbers[chunk.Source] = 0L then 1L else 0L)
                    numbers.Add(chunk.Source, costOf budgetBytes 1 (int64 chunk.Length))
                    chunks <- chunks + 1L
                    bytes <- bytes + int64 chunk.Length

            partitions <- partitions + min 1L (chunks - before)

        let sharing = jobsPerSource limits budgetBytes partitions chunks bytes
        let sharingLarge = jobsPerLargeSource limits budgetBytes partitions sources bytes
        let jobs = ResizeArray<ResizeArray<ChunkRange>>()

        let jobOf: ChunkSource -> int =
            if sharingLarge > sharing then
                let groups, count = groupSources isFresh (max 1L budgetBytes * sharingLarge) picked
                jobs.AddRange(Seq.init count (fun _ -> ResizeArray<ChunkRange>()))
                fun source -> groups[source]
            else
                let bytesOfLast = ref 0L

                // Replace the byte count of each source by the number of its job, from 1.
                numbers.ChangeInOrder(fun bytes ->
                    if jobs.Count = 0 || bytesOfLast.Value + bytes > budgetBytes * sharing then
                        jobs.Add(ResizeArray<ChunkRange>())
                        bytesOfLast.Value <- 0L

                    bytesOfLast.Value <- bytesOfLast.Value + bytes
                    int64 jobs.Count)

                fun source -> int numbers[source] - 1

        let planned = ref 0

        let plan job range =
            if job < jobs.Count then
                jobs[job].Add range
                planned.Value <- planned.Value + 1

            while planned.Value > 4 * mostChunks budgetBytes && jobs.Count > 1 do
                planned.Value <- planned.Value - jobs[jobs.Count - 1].Count
                jobs.RemoveAt(jobs.Count - 1)

        for KeyValue(key, partition) in picked do
            runsBy (fun chunk -> if isFresh chunk then jobOf chunk.Source else -1) (whole key partition) plan

        if max sharing sharingLarge = 1L then
            jobs |> Seq.map inOrder |> Seq.toArray
        else
            jobs
            |> Seq.collect (Seq.collect (partsOf budgetBytes) >> ResizeArray >> inJobs budgetBytes)
            |> Seq.toArray

    /// Plans to move fresh chunks into segments, in jobs of at most `budgetBytes`, unless a single source has more. A
    /// job takes all fresh chunks of its entries and data objects, so that each is read once, but see `jobsPerSource`
    /// and `jobsPerLargeSource`. The oldest sources come first; the ranges of a job are ordered by partition. A plan
    /// that would take much memory leaves out the newest sources.
    let freshJobs (limits: CompactionLimits) (budgetBytes: int64) (state: ShardState) : ChunkRange[][] =
        jobsToMove limits budgetBytes (mustMove limits state) state.Partitions

    /// The size class of a chunk. Each class begins at eight times the size of the one before.
    let private sizeClass (length: int) =
        let mutable size = length
        let mutable found = 0

        while size > 0 do
            size <- size >>> 3
            found <- found + 1

        found

    /// Whether merging gives a chunk several times as large as the largest one in the range. Otherwise large chunks
    /// would be rewritten again and again.
    let private isWorthwhile (limits: CompactionLimits) (range: ChunkRange) =
        range.Count >= limits.MergeWidth
        && lengthOf range >= int64 (limits.MergeWidth / 2) * Seq.max (lengths range)

    /// Adds the runs of small chunks of similar size that are worth merging to `ranges`.
    let private mergeable
        (limits: CompactionLimits)
        (key: TopicPartition)
        (partition: Partition)
        (ranges: ResizeArray<ChunkRange>)
        =
        let small = ResizeArray<ChunkRange>()

        if partition.Chunks.Count >= limits.MergeWidth then
            runs
                (fun chunk -> chunk.Source.IsSegment && chunk.Length < limits.LargeChunkBytes)
                (whole key partition)
                small

        for range in small do
            // Find the smallest size class with enough neighbouring chunks of that class or below.
            let rec find sizeLimit =
                if sizeLimit > sizeClass (limits.LargeChunkBytes - 1) then
                    ()
                else
                    let alike = ResizeArray<ChunkRange>()

                    runs (fun chunk -> sizeClass chunk.Length <= sizeLimit) range alike

                    match alike |> Seq.filter (isWorthwhile limits) |> Seq.toArray with
                    | [||] -> find (sizeLimit + 1)
                    | enough -> ranges.AddRange enough

            if range.Count >= limits.MergeWidth then
                find 0

    /// Plans to merge small chunks in segments, in jobs of at most `budgetBytes`. Neighbouring ranges share a job,
    /// because they are neighbours in the segments as well.
    let mergeJobs (limits: CompactionLimits) (budgetBytes: int64) (state: ShardState) : ChunkRange[][] =
        let ranges = ResizeArray<ChunkRange>()

        for KeyValue(key, partition) in state.Partitions do
            mergeable limits key partition ranges

        ranges
        |> Seq.collect (partsOf budgetBytes)
        |> Seq.filter (isWorthwhile limits)
        |> ResizeArray
        |> inJobs budgetBytes

    /// Plans to rewrite the chunks that the state has in the named objects, in jobs of at most `budgetBytes`.
    let rewriteJobs (budgetBytes: int64) (objects: HashSet<string>) (state: ShardState) : ChunkRange[][] =
        let ranges = ResizeArray<ChunkRange>()

        if objects.Count > 0 then
            for KeyValue(key, partition) in state.Partitions do
                runs
                    (fun chunk ->
                        match chunk.Source.ObjectName with
                        | null -> false
                        | name -> objects.Contains name)
                    (whole key partition)
                    ranges

        ranges |> Seq.collect (partsOf budgetBytes) |> ResizeArray |> inJobs budgetBytes

    /// Plans to move the records of the oldest entries below a number into segments: those of one entry, and of more
    /// up to `portionBytes`. A log is trimmed only from its start, so no other order frees space as it goes.
    let oldestJobs (budgetBytes: int64) (portionBytes: int64) (below: int64) (state: ShardState) : ChunkRange[][] =
        let entryOf (chunk: Chunk) =
            match chunk.Source with
            | InlineEntry number -> number
            | DataObject _
            | Segment _ -> Int64.MaxValue

        let bytesOf = SortedDictionary<int64, int64>()

        for KeyValue(_, partition) in state.Partitions do
            for chunk in partition.Chunks do
                if entryOf chunk < below then
                    let _, bytes = bytesOf.TryGetValue(entryOf chunk)
                    bytesOf[entryOf chunk] <- bytes + int64 chunk.Length

        let last, _ =
            ((0L, 0L), bytesOf)
            ||> Seq.fold (fun (last, bytes) (KeyValue(entry, more)) ->
                (if last = 0L || bytes + more <= portionBytes then
                     entry
                 else
                     last),
                bytes + more)

        let ranges = ResizeArray<ChunkRange>()

        for KeyValue(key, partition) in state.Partitions do
            runs (fun chunk -> entryOf chunk <= last) (whole key partition) ranges

        ranges |> Seq.collect (partsOf budgetBytes) |> ResizeArray |> inJobs budgetBytes

    /// Plans to rewrite the chunks of objects of which less than half is still needed, in jobs of at most
    /// `budgetBytes`. Otherwise a single chunk would keep its whole object. Objects with chunks that index pages list
    /// are left alone.
    let sparseJobs
        (budgetBytes: int64)
        (sizes: IReadOnlyDictionary<string, int64>)
        (state: ShardState)
        : ChunkRange[][] =
        let needed = Dictionary<string, struct (int * int64)>()

        for KeyValue(_, partition) in state.Partitions do
            for chunk in partition.Chunks do
                match chunk.Source.ObjectName with
                | null -> ()
                | name ->
                    let struct (count, bytes) =
                        match needed.TryGetValue name with
                        | true, before -> before
                        | _ -> struct (0, 0L)

                    needed[name] <- struct (count + 1, bytes + int64 chunk.Length)

        let isSparse (name: string) =
            match needed.TryGetValue name, state.Objects.TryGetValue name, sizes.TryGetValue name with
            | (true, struct (count, bytes)), (true, references), (true, size) -> count = references && bytes < size / 2L
            | _ -> false

        rewriteJobs budgetBytes (HashSet<string>(Seq.filter isSparse needed.Keys)) state

    /// The oldest chunks of a partition, if it has so many that an index page should list them.
    let toPage (limits: CompactionLimits) (key: TopicPartition) (partition: Partition) : ChunkRange voption =
        let settled =
            partition.Chunks
            |> Seq.takeWhile (fun chunk -> not (isFresh limits chunk))
            |> Seq.length

        if settled > limits.PagedAtChunks then
            ValueSome { whole key partition with Count = settled - limits.UnpagedChunks }
        else
            ValueNone
