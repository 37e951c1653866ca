/// Writes, observes and continues a pair: a cluster with a standby and a lake. Its stores are named `store` and
/// `standby` after their first roles.
module Tansu.PropertyTests.StoredData.Pairs

open System
open System.IO
open System.Threading.Tasks
open Expecto
open Tansu.Codec
open Tansu.Codec.Messages
open Tansu.PropertyTests
open Tansu.PropertyTests.CommandLine
open Tansu.PropertyTests.EndToEnd.RealBroker
open Tansu.PropertyTests.StoredData.Archives
open Tansu.PropertyTests.StoredData.Asking
open Tansu.PropertyTests.StoredData.Brokers
open Tansu.PropertyTests.StoredData.FeatureActs
open Tansu.PropertyTests.StoredData.Observing
open Tansu.PropertyTests.StoredData.TopicActs
open Tansu.PropertyTests.Waiting

/// The state in which a pair is archived.
type Stage =
    | Following
    | Switched
    | Promoted

    member this.Prefix = $"pair-{this}".ToLowerInvariant()

/// An archived pair. The name determines its folder, so each version's pairs need names of their own.
type Pair = {
    Name: string
    Stage: Stage
} with

    /// Returns the URL of a part, such as `lake`.
    member this.Part(name: string) =
        $"file://{fixedFolder this.Name}/{name}"

    /// The store that accepts writes.
    member this.Active = this.Part(if this.Stage = Following then "store" else "standby")

    /// The store that follows, or is fenced.
    member this.Passive = this.Part(if this.Stage = Following then "standby" else "store")

    /// All archived stores.
    member this.Stores = [
        this.Passive
        this.Active
        if this.Stage = Following then
            yield! [ this.Part "fork"; this.Part "backup" ]
    ]

let stages = [ Following; Switched; Promoted ]

let tryFind (name: string) =
    stages
    |> List.tryFind (fun stage -> name.StartsWith(stage.Prefix, StringComparison.Ordinal))
    |> Option.map (fun stage -> { Name = name; Stage = stage })

let private alone (store: string) = [ "--storage-engine"; store ]
let private lake (pair: Pair) = [ "--lake-url"; pair.Part "lake" ]

let private paired (pair: Pair) =
    alone (pair.Part "store")
    @ [ "--standby-store"; pair.Part "standby" ]
    @ lake pair

/// Waits until the standby has everything that was acknowledged so far, by the broker's clock.
let awaitStandby (clock: TimeProvider) (bootstrap: string) : Task =
    let nowMs = clock.GetUtcNow().ToUnixTimeMilliseconds()

    let isCurrent (ran: Running.Ran) =
        ran.ExitCode = 0 && Running.number "momentMs" (Running.json ran.Output) >= nowMs

    askUntilAsync
        patience
        (fun () -> Running.run bootstrap [ "standby"; "status"; "--check"; "--json" ])
        isCurrent
        (fun ran -> $"the standby does not catch up: {ran.Output}{ran.Error}")

let private succeed (program: Program) (arguments: string list) =
    task {
        let! ran = program.Run arguments
        Expect.equal ran.exitCode 0 $"%A{arguments}: {ran.output}{ran.error}"
    }

/// Stores a retention epoch, and an offset with its own retention time.
let private changeRetention (real: RealBroker) =
    task {
        use client = new DistantBroker(real.Bootstrap)
        do! admin real "topic create retained --partitions 2"
        do! admin real "config set --topic retained retention.ms=-1"
        do! produce client null (place "retained" 1) (plain "retained") :> Task

        let offset =
            OffsetCommitRequest.OffsetCommitRequestPartition(PartitionIndex = 1, CommittedOffset = 1L)

        let topic =
            OffsetCommitRequest.OffsetCommitRequestTopic(Name = "retained", Partitions = [| offset |])

        let request =
            OffsetCommitRequest(GroupId = "retained", RetentionTimeMs = 86_400_000L, Topics = [| topic |])

        let! response = (client :> IBroker).Ask<_, OffsetCommitResponse>(request, 4)
        Expect.equal (response.Topics[0].Partitions[0].ErrorCode) ErrorCode.None "a commit with a retention time"
    }

/// Writes a pair with three rounds of records. The tables and the passive store lack the last round. Returns the time
/// at which the last broker was killed, in milliseconds since 1970.
let play (pair: Pair) (program: Program) =
    let session (flags: string list) (body: RealBroker -> Ports -> Task) =
        task {
            let registryPort = Machine.freePort ()

            use real =
                SecurityActs.startSecured program (Machine.freePort ()) (flags @ featureFlags registryPort)

            do! body real { Bootstrap = real.Bootstrap; RegistryPort = registryPort }
            real.Kill()
        }

    let writeRound (round: int) (ports: Ports) =
        task {
            do! JsonTables.write ports round
            do! JsonTables.expectRounds ports round
        }

    task {
        do!
            session (paired pair @ [ "--compaction-interval"; "1000" ]) (fun real ports ->
                task {
                    do! SecurityActs.secure real "anna"
                    do! changeRetention real
                    do! useFeatures real ports "anna"
                    do! JsonTables.create real ports
                    let before = passes "" real
                    do! writeRound 1 ports
                    do! atLast "a maintenance run saves a snapshot" (fun () -> passes "" real > before)
                    do! awaitStandby TimeProvider.System real.Bootstrap

                    match pair.Stage with
                    | Following ->
                        do! succeed program [ "fork"; pair.Active; pair.Part "fork"; "--keep"; "366d"; "--yes" ]
                        do! succeed program [ "restore"; pair.Active; pair.Part "backup"; "--yes" ]
                    | Switched -> do! admin real "standby switch --execute"
                    | Promoted -> ()
                })

        if pair.Stage = Promoted then
            // Write records that reach the tables but not the standby, so that the promotion loses them.
            do! session (alone pair.Passive @ lake pair) (fun _ ports -> writeRound 2 ports)
            do! succeed program [ "promote"; pair.Active; "--yes" ]

        do!
            session (paired pair) (fun real ports ->
                task {
                    do! writeRound 2 ports

                    if pair.Stage <> Promoted then
                        do! awaitStandby TimeProvider.System real.Bootstrap
                })

        do! session (alone pair.Active) (fun _ ports -> JsonTables.write ports 3)
        return DateTimeOffset.UtcNow.ToUnixTimeMilliseconds()
    }

/// Describes the leader epoch of a partition, and the offset at which epoch 0 ended.
let private epochLine (broker: IBroker) =
    task {
        let name = "delta_cdc_json"
        let! metadata = broker.Ask<_, MetadataResponse>(MetadataRequest(Topics = null), 12)
        let described = metadata.Topics |> Array.find (fun topic -> topic.Name = name)

        let partition =
            OffsetForLeaderEpochRequest.OffsetForLeaderPartition(Partition = 1, LeaderEpoch = 0)

        let topic =
            OffsetForLeaderEpochRequest.OffsetForLeaderTopic(Topic = name, Partitions = [| partition |])

        let! ends =
            broker.Ask<_, OffsetForLeaderEpochResponse>(OffsetForLeaderEpochRequest(Topics = [| topic |]), 4)

        let endOffset = ends.Topics[0].Partitions[0].EndOffset
        return $"leader epoch {described.Partitions[1].LeaderEpoch}, epoch 0 ends at {endOffset}"
    }

let private featuresOf (ports: Ports) =
    task {
        use client = new DistantBroker(ports.Bootstrap)
        let! cluster = Running.run ports.Bootstrap [ "cluster"; "--json" ]
        let level = Running.number "formatLevel" (Running.json cluster.Output)
        let! epoch = epochLine client
        let! features = featureLines ports false
        return $"format level {level}" :: epoch :: features
    }

let private linesOf (serve: Sites.Serving) (store: string) (writtenUntilMs: int64) =
    Sites.storeLines serve (alone store) featuresOf writtenUntilMs

/// Returns all that brokers report about each store of the pair.
let pairLines (pair: Pair) (serve: Sites.Serving) (writtenUntilMs: int64) =
    task {
        let lines = ResizeArray<string>()

        for store in pair.Stores do
            let! found = linesOf serve store writtenUntilMs
            lines.AddRange($"the {Path.GetFileName store}" :: found)

        return List.ofSeq lines
    }

/// Continues the tables and the standby of an archived pair.
let resume (pair: Pair) (clock: TimeProvider) (serve: Sites.Serving) (program: Program) =
    task {
        if pair.Stage = Promoted then
            let! lost = program.Run [ "standby"; "lost"; pair.Passive; pair.Active ]
            Expect.stringContains lost.output "delta_cdc_json" $"the lost records: {lost.error}"
            // A fenced store becomes the standby once it is empty.
            Directory.Delete(Uri(pair.Passive).LocalPath, true)

        do!
            Sites.serving serve (paired pair) (fun ports ->
                task {
                    do! JsonTables.expectRounds ports 3
                    do! JsonTables.write ports 4
                    do! JsonTables.expectRounds ports 4
                    do! awaitStandby clock ports.Bootstrap
                    do! JsonTables.write ports 5
                    do! JsonTables.expectRounds ports 5

                    // A promotion removes the members of groups.
                    if pair.Stage <> Promoted then
                        do! featuresGoOn ports "anna"

                    do! awaitStandby clock ports.Bootstrap
                })

        let! passive = linesOf serve pair.Passive Int64.MaxValue
        let! active = linesOf serve pair.Active Int64.MaxValue
        // The recovery window of a new standby begins with its first copy, after the topic was deleted.
        let copied =
            active |> List.filter (fun line -> not (line.StartsWith "topic list --deleted"))

        Expect.sequenceEqual passive copied "the standby has all that its source has"
        Expect.contains passive $"format level {Tansu.Domain.FormatLevel.Highest}" "the standby is upgraded too"

        for store in [ pair.Passive; pair.Active ] do
            do! succeed program ("check" :: alone store)
    }
