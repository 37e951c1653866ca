/// Group members that commit as librdkafka does: without waiting, and with retries that later commits overtake.
module Tansu.PropertyTests.Simulation.Clients.AsyncCommitter

open System
open System.Threading.Tasks
open Tansu.Codec
open Tansu.Codec.Messages

/// The start of the name of each member's group.
let groupPrefix = "async-"

let private ask<'Request, 'Response when 'Request :> IRequest<'Request, 'Response> and 'Response :> IMessage<'Response>>
    (connection: BrokerConnection)
    (request: 'Request)
    (version: int16)
    : Task<Reply<'Response>> =
    if connection.IsClosed then
        Task.FromResult NotSent
    else
        connection.Ask<'Request, 'Response>(request, version)

let private commitOf (group: string) (joined: JoinGroupResponse) (partition: Partition) (offset: int64) =
    let entry =
        OffsetCommitRequest.OffsetCommitRequestPartition(PartitionIndex = partition.Index, CommittedOffset = offset)

    OffsetCommitRequest(
        GroupId = group,
        MemberId = joined.MemberId,
        GenerationIdOrMemberEpoch = joined.GenerationId,
        Topics = [|
            OffsetCommitRequest.OffsetCommitRequestTopic(Name = partition.Topic, Partitions = [| entry |])
        |]
    )

/// Sends a commit, with up to two retries on the same connection. Returns whether it was acknowledged.
let private commit (context: ClientContext) (connection: BrokerConnection) (request: OffsetCommitRequest) =
    let deadline = context.Now + TimeSpan.FromSeconds 10.0

    let rec attempt number =
        task {
            match! connection.Ask<_, OffsetCommitResponse>(request, 7s) with
            | Answered response when Errors.isRetriable (Errors.firstIn response) && number < 3 ->
                do! Task.Delay(context.Backoff number, context.Time)

                if connection.IsClosed || context.Now > deadline then
                    return false
                else
                    context.Note "retried commit"
                    return! attempt (number + 1)
            | reply -> return reply.Error = ErrorCode.None
        }

    attempt 1

/// Commits rising offsets and repeats the last one. Returns the highest acknowledged offset; -1 for none.
let private commitAll
    (context: ClientContext)
    (connection: BrokerConnection)
    (requestOf: int64 -> OffsetCommitRequest)
    =
    task {
        let sent = ResizeArray()

        for offset in [ 1L; 1L; 2L; 3L; 4L ] @ List.replicate (context.Pick [ 0; 2 ]) 4L do
            if not connection.IsClosed then
                sent.Add((offset, commit context connection (requestOf offset)))
                do! Task.Delay(TimeSpan.FromMilliseconds(context.Pick [ 0.0; 20.0; 80.0 ]), context.Time)

        let! _ = Task.WhenAll(Seq.map snd sent)

        return
            sent
            |> Seq.fold (fun most (offset, one) -> if one.Result then max most offset else most) -1L
    }

let private live (context: ClientContext) (partition: Partition) (onRegression: string -> unit) =
    let group = $"{groupPrefix}{context.Name}-{context.Now.Ticks}"

    let connection =
        BrokerConnection(context, { NodeId = -1; Address = context.Pick context.Bootstrap })

    let join =
        JoinGroupRequest(
            GroupId = group,
            SessionTimeoutMs = 10_000,
            RebalanceTimeoutMs = 10_000,
            ProtocolType = "consumer",
            Protocols = [| JoinGroupRequest.JoinGroupRequestProtocol(Name = "range") |]
        )

    let topic =
        OffsetFetchRequest.OffsetFetchRequestTopic(Name = partition.Topic, PartitionIndexes = [| partition.Index |])

    task {
        match! ask connection join 3s with
        | Answered(joined: JoinGroupResponse) when joined.ErrorCode = ErrorCode.None ->
            let sync =
                SyncGroupRequest(GroupId = group, MemberId = joined.MemberId, GenerationId = joined.GenerationId)

            let! (_: Reply<SyncGroupResponse>) = ask connection sync 2s
            let! acknowledged = commitAll context connection (commitOf group joined partition)

            let! (fetched: Reply<OffsetFetchResponse>) =
                ask connection (OffsetFetchRequest(GroupId = group, Topics = [| topic |])) 7s

            if fetched.Error = ErrorCode.None then
                let offset = fetched.Response.Value.Topics[0].Partitions[0].CommittedOffset
                context.Note "asynchronous commits checked"

                if offset < acknowledged then
                    onRegression $"offset regression: {group} has {offset} after {acknowledged} was acknowledged"

            let! (_: Reply<LeaveGroupResponse>) =
                ask connection (LeaveGroupRequest(GroupId = group, MemberId = joined.MemberId)) 2s

            ()
        | _ -> ()

        connection.Close()
    }

/// Runs a member of a new group in each round.
let run (context: ClientContext) (partition: Partition) (onRegression: string -> unit) : Task<unit> =
    task {
        while! context.Continue() do
            do! live context partition onRegression
    }
