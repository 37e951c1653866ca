/// A producer of the topic `t` that refreshes its leaders only after an error or a disconnect.
module Tansu.PropertyTests.Simulation.FollowingProducer

open System
open System.Collections.Generic
open System.Threading.Tasks
open Tansu.Codec
open Tansu.Codec.Messages
open Tansu.Codec.Records
open Tansu.PropertyTests.Simulation.ScriptedFleet

let partitions = [ 0..3 ]

/// Asks a broker for the topic `t`.
let metadataAt (client: WireClient) (version: int) =
    let named = [| MetadataRequest.MetadataRequestTopic(Name = "t") |]
    client.Send<_, MetadataResponse>(timeout, version, MetadataRequest(Topics = named))

/// The broker's number for each partition, which is in its host name.
let leadersIn (metadata: MetadataResponse) = [
    for partition in metadata.Topics[0].Partitions do
        let leader =
            metadata.Brokers |> Array.find (fun one -> one.NodeId = partition.LeaderId)

        int (leader.Host.Substring "broker-".Length)
]

/// A request with one record, whose number is its sequence and sets its timestamp.
let batchOf (producerId: int64) (partition: int) (number: int) =
    let builder =
        if producerId < 0L then
            RecordBatchBuilder()
        else
            RecordBatchBuilder(ProducerId = producerId, ProducerEpoch = 0s, BaseSequence = number)

    builder.Append((1L <<< 40) + int64 number, Nullable(), ReadOnlyMemory [| 1uy |], ReadOnlySpan.Empty)
    Requests.produce null timeout "t" partition (builder.Build())

let newProducerId (client: WireClient) =
    task {
        let! ready =
            client.Send<_, InitProducerIdResponse>(timeout, 4, Requests.initProducerId null timeout (-1L, -1s))

        return ready.ProducerId
    }

/// Sends a record to each partition in turn. `software` has a name and a version.
type Producer(fleet: Fleet, software: string, isIdempotent: bool) =
    let connections = Dictionary<int, WireClient>()
    let leaders = Array.create partitions.Length 1
    let stored = Array.zeroCreate<int> partitions.Length
    let mutable producerId = -1L

    let connect (number: int) =
        task {
            if not (connections.ContainsKey number) || connections[number].IsClosed then
                connections[number] <- fleet.Connect number
                do! introduce (software.Split ' ').[0] (software.Split ' ').[1] connections[number]

            return connections[number]
        }

    let refresh () =
        task {
            let! first = connect 1
            let! metadata = metadataAt first 9
            leadersIn metadata |> List.iteri (Array.set leaders)
        }

    member _.Leaders = List.ofArray leaders

    /// The number of acknowledged records in each partition.
    member _.Stored = List.ofArray stored

    member val Errors = 0 with get, set

    /// A stubborn producer never changes its leaders, as if other brokers disagreed.
    member val IsStubborn = false with get, set

    member _.Start() =
        task {
            do! refresh ()

            if isIdempotent then
                let! id = newProducerId connections[1]
                producerId <- id
        }

    member private this.Send(partition: int) =
        task {
            let! client = connect leaders[partition]

            let! response =
                client.Send<_, ProduceResponse>(timeout, 10, batchOf producerId partition stored[partition])

            let answer = response.Responses[0].PartitionResponses[0]

            if answer.ErrorCode = ErrorCode.None then
                stored[partition] <- stored[partition] + 1
            else
                this.Errors <- this.Errors + 1

            match response.NodeEndpoints with
            | _ when this.IsStubborn -> ()
            | _ when answer.ErrorCode <> ErrorCode.None -> do! refresh ()
            | [| hinted |] -> leaders[partition] <- int (hinted.Host.Substring "broker-".Length)
            | _ -> ()
        }

    member this.RunFor(seconds: int) : Task =
        task {
            let until = fleet.Now + TimeSpan.FromSeconds(float seconds)

            while fleet.Now < until do
                for partition in partitions do
                    try
                        do! this.Send partition
                    with NotThereException _ ->
                        do! refresh ()

                do! fleet.Sleep 200
        }
