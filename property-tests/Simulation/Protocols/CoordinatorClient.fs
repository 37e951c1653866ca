namespace Tansu.PropertyTests.Simulation

open System
open System.Threading.Tasks
open Tansu.Codec
open Tansu.Codec.Messages
open Tansu.Domain
open Tansu.PropertyTests.Handlers

/// Outcome of a request to a group's coordinator.
[<RequireQualifiedAccess; NoComparison; NoEquality>]
type Coordinated<'Response> =
    | Accepted of 'Response
    | Rejected of ErrorCode
    /// The request timed out, lost its connection, or failed with a retriable error.
    | Unknown

    member this.Map(change: 'Response -> 'Result) : Coordinated<'Result> =
        match this with
        | Accepted response -> Coordinated.Accepted(change response)
        | Rejected error -> Coordinated.Rejected error
        | Unknown -> Coordinated.Unknown

/// Sends the requests of one group member. It changes brokers after each failure, and sometimes without one.
[<Sealed>]
type CoordinatorClient(cluster: Cluster, client: Process, groupId: string, instanceId: string, timeout: TimeSpan) =
    let rebalanceTimeout = TimeSpan.FromSeconds 20.0
    let mutable connection = Connection(cluster, client, cluster.AnyBroker())

    let reconnect () =
        connection.Close()
        connection <- Connection(cluster, client, cluster.AnyBroker())

    let call (errorOf: 'Response -> ErrorCode) (send: unit -> Task<'Response>) =
        task {
            if connection.IsClosed || cluster.Scheduler.Random.Next 10 = 0 then
                reconnect ()

            let mutable outcome = Coordinated.Unknown

            try
                let! response = send ()

                match errorOf response with
                | ErrorCode.None -> outcome <- Coordinated.Accepted response
                | error when Requests.isRetriable error -> ()
                | error -> outcome <- Coordinated.Rejected error
            with failure when Actors.isRetriable failure ->
                ()

            if outcome.IsUnknown then
                reconnect ()
                do! Actors.rest cluster client Actors.retryRest

            return outcome
        }

    /// The committed offsets that the broker has in memory, for the control that skips reading the log's end.
    let knownOffsets () =
        Option.ofObj connection.Broker.Engine
        |> Option.bind (fun engine -> Option.ofObj ((engine.ShardOf groupId).Groups.Find groupId))
        |> Option.map (fun known -> Map [ for KeyValue(key, one) in known.Offsets -> key.Partition, one.Offset ])

    member _.RebalanceTimeoutMs = int rebalanceTimeout.TotalMilliseconds

    member _.Send<'Request, 'Response
        when 'Request :> IRequest<'Request, 'Response> and 'Response :> IMessage<'Response> and 'Response :> IHasErrors>
        (version: int, request: 'Request)
        : Task<Coordinated<'Response>> =
        call (fun response -> Requests.errorOf response) (fun () ->
            connection.Send<'Request, 'Response>(timeout, version, request))

    /// Sends JoinGroup. MEMBER_ID_REQUIRED counts as accepted, since the response has the id for the next attempt.
    member this.Join(memberId: string, sessionTimeoutMs: int, subscription: byte[]) =
        let request = GroupRequests.joinRequest groupId memberId
        request.GroupInstanceId <- instanceId
        request.SessionTimeoutMs <- sessionTimeoutMs
        request.RebalanceTimeoutMs <- this.RebalanceTimeoutMs
        request.Protocols[0].Metadata <- ReadOnlyMemory subscription

        let errorOf (response: JoinGroupResponse) =
            match response.ErrorCode with
            | ErrorCode.MemberIdRequired -> ErrorCode.None
            | error -> error

        call errorOf (fun () -> connection.Send(rebalanceTimeout + TimeSpan.FromSeconds 5.0, 9, request))

    /// Sends SyncGroup. The leader assigns the partitions round-robin.
    member this.Sync(joined: JoinGroupResponse, partitionCount: int, encode: int[] -> byte[]) =
        let request =
            GroupRequests.syncRequest groupId joined.MemberId joined.GenerationId []

        request.GroupInstanceId <- instanceId

        let assign index (one: JoinGroupResponse.JoinGroupResponseMember) =
            let bytes = encode [| index .. joined.Members.Length .. partitionCount - 1 |]
            SyncGroupRequest.SyncGroupRequestAssignment(MemberId = one.MemberId, Assignment = ReadOnlyMemory bytes)

        if joined.Leader = joined.MemberId && not joined.SkipAssignment then
            request.Assignments <- Array.mapi assign joined.Members

        this.Send<_, SyncGroupResponse>(5, request)

    member this.Heartbeat(memberId: string, generation: int) =
        let request = GroupRequests.heartbeatRequest groupId memberId generation
        request.GroupInstanceId <- instanceId
        this.Send<_, HeartbeatResponse>(4, request)

    /// Sends LeaveGroup. It counts as accepted even if the group has already removed the member.
    member _.Leave(memberId: string) =
        let request = GroupRequests.leaveRequest groupId [ memberId, instanceId ]
        call (fun (response: LeaveGroupResponse) -> response.ErrorCode) (fun () -> connection.Send(timeout, 5, request))

    /// Commits offsets by partition number, and reports the acknowledged ones to the judge.
    member _.Commit(memberId: string, generation: int, topicOf: int -> string, offsets: Map<int, int64>) =
        let request =
            OffsetCommitRequest(
                GroupId = groupId,
                MemberId = memberId,
                GroupInstanceId = instanceId,
                GenerationIdOrMemberEpoch = generation,
                Topics = [|
                    for topic, some in Map.toList offsets |> List.groupBy (fst >> topicOf) do
                        yield! (GroupRequests.commitRequest groupId topic some).Topics
                |]
            )

        let send () =
            task {
                let! (response: OffsetCommitResponse) = connection.Send(timeout, 9, request)
                let results = response.Topics |> Array.collect _.Partitions

                for one in results |> Array.filter (fun one -> one.ErrorCode = ErrorCode.None) do
                    let number = one.PartitionIndex
                    cluster.Judge.OnCommitAcknowledged(groupId, Topics.partition number, offsets[number])

                return results |> Array.map _.ErrorCode
            }

        call (Array.tryFind ((<>) ErrorCode.None) >> Option.defaultValue ErrorCode.None) send

    /// Fetches the committed offsets by partition number, and checks that no acknowledged commit is missing.
    member this.FetchOffsets(topicOf: int -> string) : Task<Map<int, int64> option> =
        let acknowledged = cluster.Judge.CommitsAcknowledged groupId

        let stale =
            if cluster.Settings.Control = OffsetsAsKnown then
                knownOffsets ()
            else
                None

        let group =
            OffsetFetchRequest.OffsetFetchRequestGroup(GroupId = groupId, Topics = null)

        let offsetsIn (response: OffsetFetchResponse) =
            Map [
                for topic in response.Groups[0].Topics do
                    for one in topic.Partitions do
                        if topic.Name = topicOf one.PartitionIndex then
                            one.PartitionIndex, one.CommittedOffset
            ]

        task {
            match! this.Send(9, OffsetFetchRequest(Groups = [| group |])) with
            | Coordinated.Accepted response ->
                let offsets = defaultArg stale (offsetsIn response)
                cluster.Judge.OnOffsetsFetched(client.Name, groupId, acknowledged, offsets)
                return Some offsets
            | Coordinated.Rejected error -> return failwith $"OffsetFetch of {client.Name} fails with {error}"
            | Coordinated.Unknown -> return None
        }

    member _.Close() = connection.Close()
