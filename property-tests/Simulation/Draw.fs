/// Draws the settings of a run from its seed.
module Tansu.PropertyTests.Simulation.Draw

open System
open Tansu.Domain

/// Draws the faults. Half of the runs have each fault, at a rate of up to `most`.
let private drawFaults (most: float) (random: Random) : Faults =
    let rate () =
        if random.Next 2 = 0 then
            0.0
        else
            random.NextDouble() * most

    {
        FailsBefore = rate ()
        AnswerLost = rate ()
        RequestLost = rate ()
        LandsLate = rate ()
        IsBusy = rate ()
        ReadFails = rate ()
        IsSlow = rate ()
        PausedWhileSending = rate () * 0.1
        Delay = TimeSpan.Zero
    }

/// Draws the links. Most runs with links have them at all brokers, and half of the runs have each fault.
let private drawLinks (random: Random) (brokers: int) (hasLinks: bool) : LinkSettings =
    let rate () =
        if random.Next 2 = 0 then
            0.0
        else
            10.0 ** (random.NextDouble() * 2.0 - 3.0)

    {
        Linked =
            (if hasLinks then
                 [| brokers - 1; brokers; brokers |][random.Next 3]
             else
                 0)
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
        IsLinked = CompactionLimits.Default.IsLinked
    }

/// Draws the settings of a run with these features, brokers and shards.
let private drawFor (random: Random) control (features: Set<Feature>) (brokers: int) (shards: int) = {
    Features = features
    Brokers = brokers
    Shards = shards
    FirstShards =
        (if features.Contains Feature.AddedShards then
             max 1 (shards / 2)
         else
             shards)
    FirstLevel =
        if not (features.Contains Feature.Upgrade) then
            FormatLevel.Highest
        else
            random.Next(FormatLevel.Lowest, FormatLevel.Highest)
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
    Configs = Array.init 5 (fun _ -> Topics.drawConfigs random)
    ShareConfigs =
        Map [
            "share.partition.max.record.locks", string (random.Next(3, 30))
            "share.record.lock.duration.ms", string (random.Next(3_000, 15_000))
            "share.delivery.count.limit", string (random.Next(2, 6))
            "share.isolation.level", [| "read_committed"; "read_uncommitted" |][random.Next 2]
        ]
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
    CompactionInterval = TimeSpan.FromSeconds(2.0 * 10.0 ** random.NextDouble())
    NodeLease = TimeSpan.FromSeconds(if random.Next 2 = 0 then 10.0 else 30.0)
    Follows = random.Next 4 = 0
    SnapshotEveryEntries = random.Next(2, 12)
    CommitInterval = TimeSpan.FromMilliseconds(if random.Next 2 = 0 then 0.0 else 50.0)
    BrokerPatience = TimeSpan.FromSeconds(1.0 + random.NextDouble() * 9.0)
    RequestTimeout = TimeSpan.FromSeconds(if random.Next 2 = 0 then 10.0 else 600.0)
    Faults = drawFaults 0.2 random
    OtherFaults = drawFaults 0.2 random
    Links = drawLinks random brokers (features.Contains Feature.Links)
    MeanPeace =
        if random.Next 5 = 0 then
            TimeSpan.Zero
        else
            TimeSpan.FromSeconds(1.0 + random.NextDouble() * 20.0)
    LongestPause = TimeSpan.FromSeconds(if random.Next 2 = 0 then 5.0 else 180.0)
    Control = control
    IsTold = false
}

/// Returns the features that a control needs. Its runs have no others, which makes them short.
let private featuresFor control =
    match control with
    | NoRevocation
    | UpgradeForgetsOwners -> [ Feature.ConsumerGroups ]
    | TasksNotRevoked -> [ Feature.StreamsGroups ]
    | HolderUnproven
    | ReturnsFinished -> [ Feature.ShareGroups ]
    | AddedPartitionsSkipped -> [ Feature.ShareGroups; Feature.AddedPartition ]
    | ChunksAnyhow
    | OldObjects
    | OldSegments
    | LedgerAnyhow
    | RefusalsIgnored -> [ Feature.OneAddress ]
    | UndecidedRows
    | OwnOffsets -> [ Feature.Tables ]
    | OldPlansDestroy -> [ Feature.ChangedSettings ]
    | OriginsForgotten -> [ Feature.Tables; Feature.History; Feature.Restores ]
    | RestoresUnnoted -> [ Feature.Erasure; Feature.History; Feature.Restores ]
    | IdsCountOn -> [ Feature.Copies ]
    | _ when LinkControls.needsLinks control -> [ Feature.Links ]
    | _ -> []

let private seconds (count: float) = TimeSpan.FromSeconds count

/// Leaves three brokers without any trouble, and one producer whose records stay.
let private calm (settings: Settings) = {
    settings with
        Brokers = 3
        IdempotentProducers = 0
        PlainProducers = 1
        TransactionalIds = 0
        Readers = 0
        Members = 0
        BatchesPerProducer = 25
        LongestThought = seconds 2.0
        Configs = Array.create 5 (Map [ "retention.ms", "-1" ])
        InlinePayloadBytes = 4000
        CompactionInterval = seconds 300.0
        Follows = false
        BrokerPatience = seconds 10.0
        Faults = Faults.none
        OtherFaults = Faults.none
        MeanPeace = TimeSpan.Zero
        LongestPause = seconds 5.0
}

/// Gives this many brokers of a calm run links with these faults.
let private linked count faults (settings: Settings) = {
    calm settings with
        LongestThought = seconds 0.5
        Links = { settings.Links with Linked = count; LinkFaults = faults; ForwardedBytes = 250_000 }
}

/// Lets the brokers of a calm run pass all the time and at once, over a slow store.
let private racing (settings: Settings) = {
    calm settings with
        PlainProducers = 3
        ClaimLease = TimeSpan.Zero
        ObjectGrace = TimeSpan.Zero
        CompactionInterval = seconds 1.0
        Faults = { Faults.none with IsSlow = 0.05 }
}

/// Lets requests linger at brokers while their clients go on at others.
let private lingering (settings: Settings) = {
    calm settings with
        BrokerPatience = seconds 20.0
        MeanPeace = seconds 8.0
        Faults = { Faults.none with IsSlow = 0.08 }
}

/// Leaves only the trouble that the missing safeguard would handle, so that few and short runs suffice for a control.
let private emphasised settings =
    let compacted =
        Map [
            "cleanup.policy", "compact"
            "segment.ms", "1"
            "delete.retention.ms", "0"
            "min.cleanable.dirty.ratio", "0"
        ]

    match settings.Control with
    | NoLookBefore
    | NoLookAfter -> {
        calm settings with
            PlainProducers = 2
            LongestThought = seconds 10.0
            InlinePayloadBytes = 64
            SnapshotEveryEntries = 3
            RequestTimeout = seconds 600.0
            Faults = { Faults.none with PausedWhileSending = 0.02 }
      }
    | NoChains -> {
        calm settings with
            BatchesPerProducer = 60
            BrokerPatience = seconds 1.0
            Faults = { Faults.none with IsSlow = 0.3; FailsBefore = 0.2 }
      }
    | LateDeletions -> {
        calm settings with
            Partitions = 1
            BatchesPerProducer = 100
            BrokerPatience = seconds 2.0
            LongestThought = seconds 0.5
            MeanPeace = seconds 2.0
            LongestPause = seconds 20.0
      }
    | AnybodyCommits
    | OffsetsAsKnown -> { calm settings with Members = 3; Partitions = 5; LongestThought = seconds 20.0 }
    | LateCommits -> { lingering settings with Members = 2; Partitions = 5; LongestThought = seconds 20.0 }
    | NoRevocation
    | TasksNotRevoked
    | UpgradeForgetsOwners -> { calm settings with LongestThought = seconds 15.0 }
    | ChunksAnyhow -> racing settings
    | OldObjects -> { racing settings with InlinePayloadBytes = 64 }
    // Brokers without the claim only collect, while the other one uploads its segments.
    | OldSegments -> { racing settings with ClaimLease = seconds 60.0 }
    | RefusalsIgnored -> {
        racing settings with
            Brokers = 1
            Partitions = 3
            PlainProducers = 6
            BatchesPerProducer = 12
            LongestThought = seconds 0.3
            CompactionInterval = seconds 4.0
            Configs = Array.create 5 compacted
            ObjectGrace = seconds 5.0
            // There is room for all keys, and nearly every chunk gets a proposal of its own.
            CompactionMemoryBytes = 400L
            CompactionLimits = {
                settings.CompactionLimits with
                    LargeChunkBytes = 1000
                    MaxChunkBytes = 2000
                    MergeWidth = 2
            }
      }
    | LedgerAnyhow -> {
        racing settings with
            CompactionLimits = {
                settings.CompactionLimits with
                    LargeChunkBytes = 1
                    PagedAtChunks = 2
                    UnpagedChunks = 1
            }
      }
    // The careless collector knows nothing of a ledger.
    | CarelessCollector -> { racing settings with Shelving = ShelvingLimits.Default; InlinePayloadBytes = 64 }
    | PayloadsTrimmed -> { calm settings with SnapshotEveryEntries = 2; LongestThought = seconds 4.0 }
    | TombstonesAtOnce -> { racing settings with Configs = Array.create 5 compacted }
    | NumbersIgnored
    | AnyTransactionEnds -> {
        lingering settings with
            PlainProducers = 0
            TransactionalIds = 4
            Takeovers = 2
            TransactionsPerProducer = 12
            TransactionTimeout = seconds 20.0
            LongestThought = seconds 0.3
      }
    | HolderUnproven -> {
        calm settings with
            Partitions = 1
            PlainProducers = 3
            LongestThought = seconds 6.0
            MeanPeace = seconds 5.0
      }
    | RepeatsAccepted -> linked 3 { LinkFaults.none with IsDoubled = 0.2 } settings
    | GapsIgnored -> { linked 3 { LinkFaults.none with IsLost = 0.1 } settings with BatchesPerProducer = 90 }
    | RepliesLeftOut -> linked 3 LinkFaults.none settings
    | SessionsNeverEnd -> {
        linked 2 LinkFaults.none settings with
            PlainProducers = 3
            Faults = { Faults.none with IsSlow = 0.1 }
      }
    | EndFromMemory -> { linked 2 LinkFaults.none settings with Readers = 3 }
    | OldPlansDestroy -> {
        calm settings with
            Partitions = 1
            Configs = Array.create 5 (Map [ "retention.ms", "3000" ])
            CompactionInterval = seconds 1.0
            NodeLease = seconds 30.0
      }
    | AddedPartitionsSkipped -> { calm settings with Partitions = 2; PlainProducers = 3 }
    | OriginsForgotten
    | RestoresUnnoted -> { calm settings with CompactionInterval = seconds 10.0 }
    | _ -> settings

/// Draws the settings of a run whose only trouble is one lasting fault. Clients' timeouts are short in half of them.
let lasting (random: Random) (control: Control) =
    let settings =
        drawFor random control (set [ Feature.Links ]) 3 1 |> linked 3 LinkFaults.none

    {
        settings with
            Partitions = 1
            NodeLease = seconds 10.0
            SnapshotEveryEntries = 200
            CompactionLimits = CompactionLimits.Default
            BrokerPatience = seconds (if random.Next 2 = 0 then 1.0 else 30.0)
            RequestTimeout = seconds 10.0
            Links = { settings.Links with WriterPatience = seconds 2.0 }
    }

/// Draws the settings of a run with a script of `LeaseRaces`.
let leaseRace (random: Random) (control: Control) = { lasting random control with NodeLease = LeaseRaces.lease }

/// Makes writers send payloads to their zone during the append. Independent draws would almost never allow that.
let private withPreviews (settings: Settings) =
    if settings.Has Feature.Links && settings.Has Feature.Zones && settings.Follows then
        {
            settings with
                InlinePayloadBytes = 4000
                DataObjectBytes = 1000
                Settings.Links.ForwardedBytes = 0
        }
    else
        settings

/// Draws the settings of a run.
let settings (random: Random) (control: Control) =
    let features = [
        for case in Reflection.FSharpType.GetUnionCases typeof<Feature> do
            if random.Next 2 = 0 then
                Reflection.FSharpValue.MakeUnion(case, [||]) :?> Feature
    ]

    let brokers = random.Next(1, 4) + (if random.Next 4 = 0 then 0 else 1)

    if control = Sound then
        drawFor random control (set features) brokers [| 1; 1; 2; 2; 2; 5 |].[random.Next 6]
        |> withPreviews
    else
        drawFor random control (set (featuresFor control)) brokers (random.Next(1, 3))
        |> emphasised

/// Draws the settings of a run with a standby. A round needs many requests, so faults are rarer.
let paired (random: Random) (control: Control) =
    let drawn, share = settings random Sound, [| 0.0; 0.05; 0.25 |][random.Next 3]

    {
        drawn with
            BrokerPatience = drawn.BrokerPatience + seconds 3.0
            LongestPause = min drawn.LongestPause (seconds 90.0)
            // Reading ahead into the tiny cache would make the last reader take minutes.
            ReadAheadBytes = 0
            SnapshotEveryEntries = drawn.SnapshotEveryEntries * 2
            NodeLease = seconds 30.0
            Faults = drawFaults (0.2 * share) random
            OtherFaults = drawFaults (0.2 * share) random
            Control = control
    }
