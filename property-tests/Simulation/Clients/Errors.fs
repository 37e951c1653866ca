/// How clients classify error codes.
[<RequireQualifiedAccess>]
module Tansu.PropertyTests.Simulation.Clients.Errors

open Tansu.Client
open Tansu.Codec

/// Returns the first error anywhere in a response.
let firstIn (response: obj) =
    let errors = ResizeArray()

    (response :?> IHasErrors).CountErrors
        {
            new IErrorCounter with
                member _.Count error = errors.Add error
        }

    if errors.Count = 0 then ErrorCode.None else errors[0]

/// Java's `InvalidMetadataException`.
let invalidatesMetadata error =
    match error with
    | ErrorCode.NetworkException
    | ErrorCode.UnknownTopicOrPartition
    | ErrorCode.LeaderNotAvailable
    | ErrorCode.NotLeaderOrFollower
    | ErrorCode.FencedLeaderEpoch
    | ErrorCode.KafkaStorageError -> true
    | _ -> false

/// Java's `RetriableException`.
let isRetriable error =
    KafkaError.IsRetriable error || invalidatesMetadata error

/// Whether a write may have taken effect despite this error. For others librdkafka reports NOT_PERSISTED.
let mayHaveStored error =
    match error with
    | ErrorCode.RequestTimedOut
    | ErrorCode.NotEnoughReplicasAfterAppend
    | ErrorCode.UnknownServerError -> true
    | _ -> false
