namespace Tansu.Domain

open System

/// A topic's id for life (KIP-516). A deleted name may be created again, but an id never comes back.
[<Struct; CustomEquality; NoComparison>]
type TopicId =
    | TopicId of value: Guid

    /// The id as the protocol carries it.
    member this.Value =
        let (TopicId value) = this
        value

    override this.GetHashCode() = this.Value.GetHashCode()

    override this.Equals(other: obj) =
        match other with
        | :? TopicId as other -> this.Value = other.Value
        | _ -> false

    interface IEquatable<TopicId> with
        member this.Equals(other: TopicId) = this.Value.Equals other.Value

/// A partition of a topic. Equality is written by hand for speed, because this is the key of the shard's largest
/// map.
[<Struct; CustomEquality; NoComparison>]
type TopicPartition = {
    /// The topic the partition belongs to.
    TopicId: TopicId
    /// The partition's number within its topic, from 0.
    Partition: int
} with

    /// The hash code is the same in every process, so that a simulation's seed replays the same history; `HashCode` has
    /// a random seed in each process. The bits are mixed, because neighbouring partitions differ only in the lowest
    /// ones.
    override this.GetHashCode() =
        let mutable hash = this.TopicId.GetHashCode() + this.Partition * 0x9E3779B1
        hash <- (hash ^^^ (hash >>> 16)) * 0x85EBCA6B
        hash <- (hash ^^^ (hash >>> 13)) * 0xC2B2AE35
        hash ^^^ (hash >>> 16)

    override this.Equals(other: obj) =
        match other with
        | :? TopicPartition as other -> this.Partition = other.Partition && this.TopicId.Value = other.TopicId.Value
        | _ -> false

    interface IEquatable<TopicPartition> with
        member this.Equals(other: TopicPartition) =
            this.Partition = other.Partition
            && this.TopicId.Value.Equals other.TopicId.Value

/// Values that the protocol uses where a producer, an epoch, a sequence or a timestamp is absent.
[<RequireQualifiedAccess>]
module Absent =
    /// The producer id of a batch that is not idempotent.
    [<Literal>]
    let ProducerId = -1L

    /// The producer epoch of a batch that is not idempotent.
    [<Literal>]
    let ProducerEpoch = -1s

    /// The base sequence of a batch that is not idempotent.
    [<Literal>]
    let Sequence = -1

    /// The answer of an offset look-up that found no record.
    [<Literal>]
    let Offset = -1L

    /// No time, in milliseconds since 1970.
    [<Literal>]
    let TimestampMs = -1L
