// The rules by which a broker judges the pace of a client on a slow store. See docs/guides/producers.md.
namespace Tansu.Domain.Clients

open System

/// The batches that one connection has carried in a period.
[<Struct>]
type BatchSample = {
    Batches: int
    Records: int64
    /// The number of different partitions, counted up to `Pace.CrowdedPartitions`.
    Partitions: int
    /// The smallest of the requests' largest batches.
    LeastBytes: int
    /// The largest batch.
    MostBytes: int
}

/// The consecutive groups that a topic's partitions join in turn.
[<Struct>]
type TopicGroups = { First: int; Count: int }

/// Decides whether aliases or settings would help a client.
[<RequireQualifiedAccess>]
module Pace =
    /// The requests in flight of an idempotent producer, and the default of Java's other producers.
    [<Literal>]
    let Window = 5

    /// The number of partitions on one connection from which each waits three commits for its turn.
    [<Literal>]
    let CrowdedPartitions = 15

    /// A busy partition beyond the window keeps a request queued in librdkafka, whose thread then sleeps.
    [<Literal>]
    let private PartitionsOfConnection = 6

    [<Literal>]
    let private DefaultBatchBytes = 16384

    [<Literal>]
    let private LargeBatchBytes = 262144

    /// Whether the batches are too small to use the store well, so that `batch.size` and `linger.ms` matter.
    let areSmall (sample: BatchSample) = sample.MostBytes <= LargeBatchBytes

    /// Whether `batch.size` seems to cut the batches, since all have about the same size.
    let areFull (sample: BatchSample) =
        areSmall sample
        && sample.LeastBytes >= 4096
        && sample.LeastBytes >= sample.MostBytes / 2

    /// Whether the default `batch.size` cuts the batches. An application that waits for each record is not meant.
    let areFullByDefault (sample: BatchSample) =
        sample.LeastBytes >= DefaultBatchBytes / 2
        && sample.MostBytes <= DefaultBatchBytes + 1024
        && sample.Records > int64 sample.Batches

    /// Divides topics with these partition counts into groups of at least six partitions, each for one connection.
    /// Only small topics share a group, so an idle topic thins out no group of a larger one.
    let groupsOf (partitionCounts: int[]) =
        let small =
            partitionCounts |> Array.filter (fun count -> count < PartitionsOfConnection)

        let mutable unplaced = Array.sum small
        let mutable groups = 0
        let mutable shared = -1
        let mutable sharers = 0

        let topics = Array.zeroCreate<TopicGroups> partitionCounts.Length

        for index in 0 .. topics.Length - 1 do
            let count = partitionCounts[index]

            if count >= PartitionsOfConnection then
                topics[index] <- { First = groups; Count = count / PartitionsOfConnection }
                groups <- groups + count / PartitionsOfConnection
            else
                if shared < 0 || min sharers unplaced >= PartitionsOfConnection then
                    shared <- groups
                    groups <- groups + 1
                    sharers <- 0

                topics[index] <- { First = shared; Count = 1 }
                sharers <- sharers + count
                unplaced <- unplaced - count

        struct (topics, groups)

    /// Whether partitions that take turns in a full window gain from more connections. A few busy partitions of large
    /// topics lose little by taking turns, and each would spin a thread of librdkafka on a connection of its own.
    let gainsFromAliases (sample: BatchSample) (partitionsOfNode: int64) =
        sample.Partitions >= CrowdedPartitions
        || 2L * int64 sample.Partitions >= partitionsOfNode
        || sample.Records <= 2L * int64 sample.Batches

    /// Whether to delay the response to this request for an instant. Each turn of librdkafka's loop moves on by one
    /// partition, so responses that always arrive together can make it serve the same five partitions again.
    let breaksRhythm (request: int64) =
        (uint64 request * uint64 request * 0x9E3779B97F4A7C15UL) >>> 61 = 0UL

    /// The time for which a producer keeps fewer or regained connections. It doubles, since each move delays records.
    let probation (relapses: int) =
        TimeSpan.FromMinutes(float (5 <<< min relapses 6))

    /// Whether a request follows a response so soon that the client has probably waited for it.
    let isPrompt (pause: TimeSpan) (latency: TimeSpan) = pause.Ticks <= latency.Ticks / 4L

    /// Whether a client spends a period waiting for responses, and sends only when it gets one. If it waits at
    /// several nodes in turn, each sees only its share, which chance may halve.
    let isWaiting (nodes: int) (requests: int) (prompt: int) (busy: TimeSpan) (period: TimeSpan) =
        let scale = 4L * (2L * int64 nodes - 1L)

        scale * int64 prompt >= 3L * int64 requests
        && scale * busy.Ticks >= 3L * period.Ticks

    /// Whether a client sends each record alone.
    let areSingle (sample: BatchSample) = sample.Records = int64 sample.Batches

    /// Whether a thread of librdkafka has spun for a notable part of a period.
    let isSpinning (spun: TimeSpan) (period: TimeSpan) = 7L * spun.Ticks >= period.Ticks

    /// The `linger.ms` with which a partition's response arrives before its next batch is due.
    let lingerMs (latency: TimeSpan) =
        50
        * int (ceil (min 2000.0 (max 100.0 (2.0 * latency.TotalMilliseconds)) / 50.0))
