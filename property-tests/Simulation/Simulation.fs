/// Runs the simulated cluster once for each seed: draws the settings, lets the clients work, ends the trouble, and
/// checks the result.
module Tansu.PropertyTests.Simulation.Run

open System
open System.Collections.Concurrent
open System.Threading
open System.Threading.Tasks
open Tansu.Adapters.Stores
open Tansu.Engine.Compaction
open Tansu.Log
open Tansu.Domain

/// Result of a run.
type Outcome = {
    Seed: int
    Settings: Settings
    /// Violations that the judge found; empty for a sound run.
    Violations: string list
    /// Hash of everything that happened.
    Hash: uint64
    Steps: int
    Entries: int64
    /// Number of trimmed entries that were created again but that no broker used.
    Ghosts: int
    VirtualTime: TimeSpan
    Compaction: CompactionCounts
    Replacements: ReplacementCounts
    /// Number of times that a broker was stopped while it compacted.
    StopsWhileCompacting: int
    /// Numbers of things that have happened (`Findings.Count`).
    Counts: Map<string, int>
}

let private maxSteps = 600_000

/// Draws the faults. Half of the runs have each fault, at a rate of up to one in five.
let private drawFaults (random: Random) : Faults =
    let rate () =
        if random.Next 2 = 0 then 0.0 else random.NextDouble() * 0.2

    {
        FailsBefore = rate ()
        AnswerLost = rate ()
        RequestLost = rate ()
        LandsLate = rate ()
        IsBusy = rate ()
        ReadFails = rate ()
        IsSlow = rate ()
        PausedWhileSending = rate () * 0.1
    }

/// Draws the links. Most runs have them at all brokers, and half of the runs have each fault.
let private drawLinks (random: Random) (brokers: int) control : LinkSettings =
    let rate () =
        if random.Next 2 = 0 then
            0.0
        else
            10.0 ** (random.NextDouble() * 2.0 - 3.0)

    {
        Linked =
            if control = Sound || LinkControls.needsLinks control then
                [| 0; brokers - 1; brokers; brokers; brokers |][random.Next 5]
            else
                0
        LinkFaults = {
            IsRefused = rate () * 5.0
            IsLost = rate () / 2.0
            IsDoubled = rate ()
            IsLate = rate () / 2.0
            IsOvertaken = rate () / 2.0
            IsReset = rate () / 2.0
        }
        MeanQuiet =
            if random.Next 4 = 0 then
                TimeSpan.Zero
            else
                TimeSpan.FromSeconds(2.0 + random.NextDouble() * 20.0)
        ForwardedBytes = [| 0; 300; 250_000; 250_000 |][random.Next 4]
        WriterPatience = TimeSpan.FromSeconds([| 0.1; 2.0; 2.0 |][random.Next 3])
    }

/// Draws the cleanup policy of a topic: keep for ever, delete by time or size, compact, or both. Now and then the
/// catalog does not have the topic.
let private drawCleanup (random: Random) : Cleanup voption =
    let seconds most =
        int64 (random.NextDouble() * most * 1000.0)

    let kind = random.Next 8

    let rules = {
        Cleanup.ofConfigs Map.empty with
            Deletes = (kind = 1 || kind = 2 || kind = 7)
            Compacts = (kind >= 4)
            RetentionMs = (if random.Next 2 = 0 then -1L else seconds 120.0)
            RetentionBytes = (if random.Next 2 = 0 then -1L else random.NextInt64 3000L)
            DeleteRetentionMs = seconds 40.0
            MinCompactionLagMs = (if random.Next 3 = 0 then seconds 10.0 else 0L)
            MinCleanableDirtyRatio = (if random.Next 2 = 0 then 0.0 else 0.5)
    }

    if kind = 0 then ValueNone else ValueSome rules

/// Draws limits so small that chunks are merged and index pages are needed.
let private drawLimits (random: Random) =
    // With the smallest size nothing is merged twice, so pages are so many that they need branches.
    let large = [| 1; 300; 1000 |][random.Next 3]
    let unpaged = random.Next(1, 4)

    {
        LargeChunkBytes = large
        MaxChunkBytes = max 200 (large * 2)
        MergeWidth = random.Next(2, 4)
        PagedAtChunks = unpaged + random.Next(1, 4)
        UnpagedChunks = unpaged
        PageChunks = random.Next(1, (if large = 1 then 3 else 8))
    }

/// Draws the settings of a run with this many brokers.
let private drawFor (random: Random) control (brokers: int) = {
    Brokers = brokers
    Shards = [| 1; 1; 2; 2; 5 |][random.Next 5]
    FirstShards = 0
    DataStoreFaults = ValueNone
    Partitions = random.Next(1, 6)
    IdempotentProducers = random.Next(0, 3)
    TransactionalIds = random.Next(1, 3)
    Takeovers = random.Next(1, 4)
    TransactionsPerProducer = random.Next(1, 7)
    TransactionTimeout = TimeSpan.FromSeconds(10.0 ** (random.NextDouble() * 1.3 + 0.3))
    PlainProducers = random.Next(0, 3)
    Readers = random.Next(2, 4)
    Members = max 0 (random.Next 6 - 2)
    BatchesPerProducer = random.Next(5, 25)
    LongestThought = TimeSpan.FromMilliseconds(10.0 ** (random.NextDouble() * 3.8))
    ProducerIdBlockSize = [| 1; 2; 1000 |][random.Next 3]
    InlinePayloadBytes = [| 64; 150; 4000 |][random.Next 3]
    DataObjectBytes = [| 0; 200; 1000 |][random.Next 3]
    ReadAheadBytes = [| 0; 1000 |][random.Next 2]
    ObjectGrace =
        TimeSpan.FromSeconds(
            if random.Next 4 = 0 then
                0.0
            else
                random.NextDouble() * 10.0
        )
    Cleanups = Array.init 5 (fun _ -> drawCleanup random)
    CompactionLimits =
        (if random.Next 5 = 0 then
             CompactionLimits.Default
         else
             drawLimits random)
    Shelving = {
        BranchedAtPages = 3
        BranchPages = random.Next(2, 4)
        FiledAtObjects = random.Next(1, 4)
        PartRows = random.Next(2, 8)
    }
    // Half of this memory is for keys. The smallest value has room for 3 of them.
    CompactionMemoryBytes = [| 192L; 1000L; 4000L |][random.Next 3]
    ClaimLease = TimeSpan.FromSeconds(if random.Next 2 = 0 then 0.0 else 2.0)
    LongestCompactionRest = TimeSpan.FromSeconds(10.0 ** (random.NextDouble() * 1.6))
    Follows = random.Next 3 = 0
    SnapshotEveryEntries = random.Next(2, 12)
    CommitInterval = TimeSpan.FromMilliseconds(if random.Next 2 = 0 then 0.0 else 50.0)
    BrokerPatience = TimeSpan.FromSeconds(1.0 + random.NextDouble() * 9.0)
    Faults = drawFaults random
    Links = drawLinks random brokers control
    MeanPeace =
        if random.Next 5 = 0 then
            TimeSpan.Zero
        else
            TimeSpan.FromSeconds(1.0 + random.NextDouble() * 20.0)
    LongestPause = TimeSpan.FromSeconds(if random.Next 2 = 0 then 5.0 else 180.0)
    Control = control
    IsTold = false
}

/// Gives a third of the runs a data store, and lets half of those with several shards begin with fewer. Controls need
/// neither.
let private withStoresAndShards (random: Random) settings =
    if settings.Control <> Sound then
        { settings with FirstShards = settings.Shards }
    else
        {
            settings with
                FirstShards =
                    if random.Next 2 = 0 then
                        settings.Shards
                    else
                        max 1 (settings.Shards / 2)
                DataStoreFaults =
                    if random.Next 3 = 0 then
                        ValueSome(drawFaults random)
                    else
                        ValueNone
        }

/// Draws the settings of a run from its seed.
let draw (random: Random) control =
    drawFor random control (random.Next(1, 4) + (if random.Next 4 = 0 then 0 else 1))

/// Gives a run three brokers, of which this many have links with these faults.
let private withLinks linked faults (settings: Settings) = {
    settings with
        Brokers = 3
        Links = { settings.Links with Linked = linked; LinkFaults = faults }
}

/// Adds more of the trouble that the missing safeguard would handle, so that few seeds suffice for a control.
let private emphasised settings =
    match settings.Control with
    | NoLookBefore
    | NoLookAfter -> {
        settings with
            LongestPause = TimeSpan.FromSeconds 180.0
            MeanPeace = TimeSpan.FromSeconds 5.0
            LongestThought = TimeSpan.FromSeconds 5.0
            InlinePayloadBytes = 64
            SnapshotEveryEntries = 3
            Faults = { settings.Faults with PausedWhileSending = 0.03 }
      }
    | NoChains -> {
        settings with
            IdempotentProducers = 3
            BrokerPatience = TimeSpan.FromSeconds 1.0
            Faults = { settings.Faults with IsSlow = 0.3 }
      }
    | AnybodyCommits
    | OffsetsAsKnown -> { settings with Members = 3 }
    | LateCommits -> {
        settings with
            Members = 3
            Brokers = 3
            BrokerPatience = TimeSpan.FromSeconds 10.0
            MeanPeace = TimeSpan.FromSeconds 2.0
            LongestPause = TimeSpan.FromSeconds 5.0
      }
    | ChunksAnyhow
    | OldSegments -> {
        settings with
            Brokers = 3
            ClaimLease = TimeSpan.Zero
            ObjectGrace = TimeSpan.Zero
            LongestCompactionRest = TimeSpan.FromSeconds 1.0
      }
    | RefusalsIgnored -> {
        settings with
            Brokers = 3
            Partitions = 1
            IdempotentProducers = 3
            BatchesPerProducer = 25
            LongestThought = TimeSpan.FromSeconds 2.0
            ClaimLease = TimeSpan.Zero
            ObjectGrace = TimeSpan.FromSeconds 5.0
            LongestCompactionRest = TimeSpan.FromSeconds 2.0
            // There is room for all keys, and nearly every chunk gets a proposal of its own.
            CompactionMemoryBytes = 400L
            CompactionLimits = {
                settings.CompactionLimits with
                    LargeChunkBytes = 1000
                    MaxChunkBytes = 2000
                    MergeWidth = 2
            }
            Faults = { settings.Faults with IsSlow = 0.1 }
            Cleanups =
                settings.Cleanups
                |> Array.map (fun _ ->
                    ValueSome {
                        Cleanup.ofConfigs Map.empty with
                            Deletes = false
                            Compacts = true
                            DeleteRetentionMs = 0L
                            MinCleanableDirtyRatio = 0.0
                    })
      }
    | LedgerAnyhow -> {
        settings with
            Brokers = 3
            ClaimLease = TimeSpan.Zero
            LongestCompactionRest = TimeSpan.FromSeconds 1.0
            CompactionLimits = {
                settings.CompactionLimits with
                    LargeChunkBytes = 1
                    PagedAtChunks = 2
                    UnpagedChunks = 1
            }
      }
    | CarelessCollector -> {
        settings with
            // The careless collector knows nothing of a ledger.
            Shelving = ShelvingLimits.Default
            Brokers = 3
            InlinePayloadBytes = 64
            DataObjectBytes = 200
            ObjectGrace = TimeSpan.Zero
            LongestThought = TimeSpan.FromMilliseconds 300.0
            LongestCompactionRest = TimeSpan.FromSeconds 3.0
      }
    | NumbersIgnored
    | AnyTransactionEnds -> {
        settings with
            Brokers = 3
            TransactionalIds = 3
            TransactionsPerProducer = 8
            BrokerPatience = TimeSpan.FromSeconds 10.0
            MeanPeace = TimeSpan.FromSeconds 2.0
            LongestPause = TimeSpan.FromSeconds 5.0
      }
    | HolderUnproven -> { settings with Brokers = 3; Partitions = 1; Follows = false }
    | RepeatsAccepted -> withLinks 3 { LinkFaults.none with IsDoubled = 0.2 } settings
    | GapsIgnored -> withLinks 3 { LinkFaults.none with IsLost = 0.1 } settings
    | RepliesLeftOut -> withLinks 3 LinkFaults.none settings
    | SessionsNeverEnd
    | EndFromMemory -> withLinks 2 LinkFaults.none settings
    | TombstonesAtOnce -> {
        settings with
            Cleanups =
                settings.Cleanups
                |> Array.map (ValueOption.map (fun cleanup -> { cleanup with DeleteRetentionMs = 60_000L }))
      }
    | _ -> settings

/// Lists stored objects and entries that are no longer needed.
let private leftOvers (cluster: Cluster) = [
    yield! cluster.Objects.Unmoved

    for topic in cluster.CatalogJudge.State.TopicsBeingRemoved.Values do
        $"the records of {topic.Name}"

    for log in cluster.Judge.Logs do
        let state = log.State

        let listed = cluster.Objects.List

        for found in listed (DataObjectName.Prefix log.LogName) do
            if not (log.Storage.Needed.Contains found.Name) then
                found.Name

        for found in listed (ObjectLayout.entryPrefix log.LogName) do
            let payload = ObjectLayout.payload (cluster.Space.TryGet found.Name)

            if payload.Length > 0 && ObjectLayout.number found.Name < Shard.oldestEntry state then
                found.Name

        // Some snapshots may be newer than the last deletion of old ones.
        if (listed (ObjectLayout.snapshotPrefix log.LogName)).Length > 10 then
            "snapshots"
]

/// Waits for longer than any grace period. Then everything that is needed must be stored, and nothing else.
let private expectTidy (cluster: Cluster) (main: Process) =
    task {
        let mutable looks = 0

        while looks < 60 && not (leftOvers cluster).IsEmpty do
            looks <- looks + 1
            do! Task.Delay(TimeSpan.FromSeconds 10.0, main.Time)

        match leftOvers cluster with
        | [] -> ()
        | left ->
            let names = left |> List.truncate 5 |> String.concat ", "
            cluster.Judge.Violation $"leaked: {left.Length} objects that nobody needs are still stored: {names}"

        for log in cluster.Judge.Logs do
            for name in log.Storage.Needed do
                if isNull (cluster.Objects.TryGet name) then
                    cluster.Judge.Violation $"lost data: {name} is needed and not stored"
    }

/// Returns how long an abandoned transaction may stay open after the trouble: until its timeout, and until a broker
/// notices.
let private endingTime (settings: Settings) =
    settings.TransactionTimeout
    + settings.BrokerPatience * 2.0
    + TimeSpan.FromSeconds 45.0

/// Checks that all transactions end without their clients' help.
let private expectEnded (cluster: Cluster) (main: Process) (leftOpen: unit -> string list) =
    task {
        let until = main.Time.GetUtcNow() + endingTime cluster.Settings

        while not (leftOpen ()).IsEmpty && main.Time.GetUtcNow() < until do
            do! Task.Delay(TimeSpan.FromSeconds 1.0, main.Time)

        match leftOpen () with
        | [] -> ()
        | left ->
            let names = String.concat ", " left
            cluster.Judge.Violation $"transactions never end: {names} are left open"
    }

let private live (further: Cluster -> (unit -> bool) -> Task) (cluster: Cluster) (main: Process) =
    task {
        let scheduler = cluster.Scheduler
        let settings = cluster.Settings
        let mutable isProduced = false
        let mutable isHealed = false

        for broker in cluster.Brokers do
            broker.Start()

        let nemesis =
            if settings.MeanPeace > TimeSpan.Zero then
                Actors.nemesis cluster (fun () -> isProduced || isHealed)
            else
                Task.FromResult()

        let hasLinks = settings.Links.Linked > 0

        let linkNemesis =
            if hasLinks then
                LinkActors.nemesis cluster (fun () -> isProduced || isHealed)
            else
                Task.FromResult()

        let producers = [|
            if hasLinks then
                yield LinkActors.pipeliner cluster 300

            for number in 1 .. settings.IdempotentProducers -> Actors.idempotentProducer cluster number
            for number in 1 .. settings.PlainProducers -> Actors.plainProducer cluster (100 + number)
            for number in 1 .. settings.TransactionalIds -> Transactions.takeovers cluster number
        |]

        let readers = [|
            for number in 1 .. settings.Readers ->
                Actors.reader cluster number (number % 2 = 0) (fun () -> isProduced && isHealed)
        |]

        let needsConsumers =
            List.contains settings.Control [ NoRevocation; UpgradeForgetsOwners ]

        let needsWorkers =
            List.contains settings.Control [ HolderUnproven; ReturnsFinished ]

        let needsStreams = settings.Control = TasksNotRevoked

        let members = [|
            for number in 1 .. settings.Members -> Groups.groupMember cluster number (fun () -> isProduced && isHealed)

            if needsConsumers || (settings.Control = Sound && scheduler.Random.Next 3 = 0) then
                yield! ConsumerMembers.start cluster 3 (fun () -> isProduced && isHealed)

            if needsWorkers || (settings.Control = Sound && scheduler.Random.Next 4 = 0) then
                yield ShareWorkers.start cluster (fun () -> isProduced && isHealed)

            if needsStreams || (settings.Control = Sound && scheduler.Random.Next 4 = 0) then
                yield! ConsumerMembers.startStreams cluster 3 (fun () -> isProduced && isHealed)
        |]

        let others =
            further cluster (fun () -> isProduced && isHealed && cluster.Judge.LeftOpen.IsEmpty)

        let adder = ShardAdding.adder cluster
        let deleter = Actors.deleter cluster (fun () -> isProduced)

        // Most controls need no upgrade to show their faults.
        let upgrader =
            let needsLedger = settings.Control = Sound || settings.Control = LedgerAnyhow

            if needsLedger || needsConsumers || needsWorkers || needsStreams then
                Actors.upgrader cluster
            else
                Task.FromResult()

        let churner =
            if settings.Control = Sound then
                TopicChurn.churner cluster (fun () -> isProduced)
            else
                Task.FromResult()

        // The trouble ends after five minutes. From then on every client must succeed.
        scheduler.After(
            main,
            TimeSpan.FromMinutes 5.0,
            fun () ->
                isHealed <- true
                cluster.Faults <- Faults.none
                cluster.Wires.Heal()
        )

        let! _ = Task.WhenAll producers
        isProduced <- true
        do! deleter
        do! nemesis
        do! linkNemesis
        isHealed <- true
        cluster.Faults <- Faults.none
        cluster.Wires.Heal()

        for broker in cluster.Brokers do
            broker.IsCut <- false

            if broker.Process.IsDead then
                broker.Start()
            else
                scheduler.Resume broker.Process

        let newcomer = cluster.Brokers[0]
        newcomer.Crash()

        // Let the other brokers go on without the crashed one, which may have known more than they do. No reader may
        // be kept waiting by that.
        if settings.Brokers > 1 && scheduler.Random.Next 2 = 0 then
            do! expectEnded cluster main (fun () -> cluster.Judge.KeptWaiting)

        // Start the broker anew, so that it reads everything from the store.
        newcomer.Start()
        do! expectEnded cluster main (fun () -> cluster.Judge.LeftOpen)
        do! adder
        do! upgrader
        do! churner
        let! _ = Task.WhenAll readers
        let! _ = Task.WhenAll members
        do! others

        for partition in 0 .. settings.Partitions - 1 do
            do! Actors.reader cluster (100 * settings.Partitions + partition) false (fun () -> true)
            do! Actors.reader cluster (200 * settings.Partitions + partition) true (fun () -> true)

        do! expectTidy cluster main
        cluster.Judge.Finish()
    }

let private nothing (_: Cluster) (_: unit -> bool) = Task.CompletedTask

/// Runs one seed with a control, and with further actors.
let private run further (control: Control) (isTold: bool) (seed: int) : Outcome =
    let random = Random seed
    let drawn = draw random control |> emphasised |> withStoresAndShards random
    let settings = { drawn with IsTold = isTold }
    let scheduler = Scheduler(random, maxSteps)
    let cluster = Cluster(scheduler, settings)
    let main = scheduler.NewProcess("main", TimeSpan.Zero)

    try
        scheduler.Run(main, (fun () -> live further cluster main))
    with failure ->
        cluster.Judge.Violation $"the run broke off: {failure.GetType().Name}: {failure.Message}"

    {
        Seed = seed
        Settings = settings
        Violations = List.ofSeq cluster.Judge.Violations
        Hash = cluster.Judge.Hash
        Steps = scheduler.Steps
        Entries = (cluster.Judge.Logs |> Array.sumBy _.Tail)
        Ghosts = (cluster.Judge.Logs |> Array.sumBy _.Ghosts)
        VirtualTime = scheduler.Now
        Compaction = cluster.Compaction
        Replacements = (cluster.Judge.Logs |> Array.map _.Storage.Counts |> Array.reduce (+))
        StopsWhileCompacting = cluster.StopsWhileCompacting
        Counts = cluster.Judge.Findings.Counts
    }

/// Runs one seed with a control.
let withControl control seed = run nothing control false seed

/// Runs one seed without a control.
let seed = withControl Sound

/// Runs one seed and writes out what happens.
let tell seed = run nothing Sound true seed

/// Runs one seed with further actors. Their function says whether the logs have all their records.
let beside further seed = run further Sound false seed

/// Describes a failed run, with the command that repeats it.
let describe (outcome: Outcome) =
    let violations = String.Join("\n  ", outcome.Violations)

    $"seed {outcome.Seed} (again: ./test simulate --seeds 1 --first {outcome.Seed}), {outcome.Entries} entries, {outcome.Steps} steps, {outcome.VirtualTime}:\n  {violations}"

/// Runs seeds on all processors until `goesOn` returns false. Returns whether it never did. Uses threads of its own,
/// because other tests would wait for those of the thread pool.
let private onAllProcessors (first: int) (count: int) (goesOn: int -> bool) : bool =
    let next = ref (first - 1)
    let isEnough = ref false
    let failures = ConcurrentBag<exn>()

    let work () =
        try
            let mutable number = Interlocked.Increment &next.contents

            while number < first + count && not (Volatile.Read &isEnough.contents) do
                if not (goesOn number) then
                    Volatile.Write(&isEnough.contents, true)

                number <- Interlocked.Increment &next.contents
        with error ->
            failures.Add error
            Volatile.Write(&isEnough.contents, true)

    let threads = [ for _ in 1 .. Environment.ProcessorCount -> Thread work ]
    threads |> List.iter _.Start()
    threads |> List.iter _.Join()

    if not failures.IsEmpty then
        raise (AggregateException failures)

    not isEnough.Value

/// Runs seeds on all processors.
let many control (first: int) (count: int) (onOutcome: Outcome -> unit) : unit =
    onAllProcessors first count (fun number ->
        withControl control number |> onOutcome
        true)
    |> ignore

/// Runs seeds on all processors until the checks find something. Returns whether they did.
let notices control (first: int) (count: int) : bool =
    not (onAllProcessors first count (fun number -> (withControl control number).Violations.IsEmpty))
