/// Writes and reads the events and states of a shard, and draws values for them.
module Tansu.PropertyTests.Replica.ShardBytes

open System
open Expecto
open Tansu.Log
open Tansu.Codec
open Tansu.Domain

let private codec = ShardCodec()

let written (write: KafkaWriter -> unit) =
    use writer = new KafkaWriter()
    write writer
    writer.ToArray()

let writtenEvent (event: ShardEvent) =
    written (fun writer -> codec.WriteEvent(writer, event))

let readEvent (bytes: byte[]) =
    let mutable reader = KafkaReader(ReadOnlyMemory bytes)
    let event = codec.ReadEvent &reader
    Expect.equal reader.Remaining 0 "it is read to its end"
    event

let writtenState (state: ShardState) =
    written (fun writer -> codec.WriteState(writer, state))

let readState (bytes: byte[]) =
    let mutable reader = KafkaReader(ReadOnlyMemory bytes)
    codec.ReadState &reader

let large (random: Random) =
    match random.Next 4 with
    | 0 -> Int64.MinValue
    | 1 -> Int64.MaxValue
    | _ -> random.NextInt64 1_000_000L

let several (random: Random) (one: Random -> 'T) = [| for _ in 1 .. random.Next 4 -> one random |]

let partition (random: Random) =
    let id = Array.zeroCreate 16
    random.NextBytes id
    { TopicId = TopicId(Guid id); Partition = random.Next 100 }
