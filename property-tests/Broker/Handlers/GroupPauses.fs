/// Running groups while a restore gives their topic's name to other records.
module Tansu.PropertyTests.Handlers.GroupPauses

open System
open System.Threading
open System.Threading.Tasks
open Expecto
open Tansu.Codec
open Tansu.Codec.Messages
open Tansu.Engine.Restoring
open Tansu.PropertyTests.Handlers.Desk
open Tansu.PropertyTests.Handlers.GroupRig
open Tansu.PropertyTests.Handlers.GroupRequests

/// Sends a heartbeat if the flag says that the client is a member, and otherwise joins.
type Client = Node -> bool -> Task<ErrorCode>

let private classicOf (topic: char) instanceId () : Client =
    let subscribe (request: JoinGroupRequest) =
        request.SessionTimeoutMs <- 45_000
        request.Protocols[0].Metadata <- ReadOnlyMemory [| 0uy; 0uy; 0uy; 0uy; 0uy; 1uy; 0uy; 1uy; byte topic |]

    let one = Consumer("g", ?instanceId = instanceId, change = subscribe)

    fun node isMember ->
        task {
            if isMember then
                return! one.Heartbeat node
            else
                one.Id <- ""
                let! error = one.TryJoin node

                return!
                    if error = ErrorCode.None then
                        one.TrySync node
                    else
                        Task.FromResult error
        }

let private classic = classicOf 't' None

let private consumer (change: ConsumerGroupHeartbeatRequest -> unit) () : Client =
    let epoch = ref 0

    fun node isMember ->
        task {
            let request =
                if isMember then
                    consumerRest "a" epoch.Value
                else
                    consumerJoin "a"

            change request
            let! response = consumerBeat node request
            epoch.Value <- response.MemberEpoch
            return response.ErrorCode
        }

let private byRegex (request: ConsumerGroupHeartbeatRequest) =
    request.SubscribedTopicNames <- null
    request.SubscribedTopicRegex <- "t.*"

let private streams () : Client =
    let epoch = ref 0

    let part =
        StreamsGroupHeartbeatRequest.Subtopology(SubtopologyId = "0", SourceTopics = [| "t" |])

    fun node isMember ->
        task {
            let request =
                if isMember then
                    StreamsGroups.rest "a" epoch.Value
                else
                    StreamsGroups.entering "a" [ part ]

            let! response =
                node.Do(fun desk -> desk.Ask<_, StreamsGroupHeartbeatResponse>(request, 1))

            epoch.Value <- response.MemberEpoch
            return response.ErrorCode
        }

let expect (expected: ErrorCode) (message: string) (asking: Task<ErrorCode>) =
    task {
        let! error = asking
        Expect.equal error expected message
    }

let private delete (node: Node) : Task =
    node.Do(fun desk -> desk.Broker.Cluster.DeleteTopicsAsync([| Tansu.Domain.ByName "t" |], patience))

let private produce (node: Node) : Task =
    node.Do(fun desk -> desk.Produce("t", [ 0, batch 5 ]))

/// Undoes the first deletion of a topic. Returns the reason for a failure, or an empty text.
let private undeleteOf (topic: string) (node: Node) (name: string) =
    node.Do(fun desk ->
        task {
            let cluster = desk.Broker.Cluster

            let id =
                Deletion(cluster.Catalog.History.DeletedTopics.Find(fun one -> one.DeletedName = topic)).Id

            let submit =
                Func<_, _, _>(fun command timeout -> cluster.SubmitAsync(command, timeout))

            try
                let! _ =
                    cluster.History.UndeleteAsync(topic, name, id, submit, ignore, CancellationToken.None)

                return ""
            with :? RestoreException as failure ->
                return failure.Message
        })

let private undelete = undeleteOf "t"

/// Runs a test with two brokers, after `t` was deleted with a committed offset of 5.
let private deleted name (isRecreated: bool) (body: Rig -> Node -> Node -> Task<unit>) =
    rigTest name (fun rig ->
        task {
            let! one = rig.Start()
            let! _ = create one "t" 1
            do! produce one
            let! _ = commit one (commitRequest "g" "t" [ 0, 5L ])
            do! rig.Sleep(seconds 1.0)
            do! delete one

            if isRecreated then
                do! create one "t" 1 :> Task

            let! other = rig.Start()
            do! body rig one other
        })

/// Starts an undelete, and returns it once a member with the longest supported heartbeat interval is kept out.
let private pause (rig: Rig) (one: Node) (other: Node) (client: Client) =
    task {
        do! client other false |> expect ErrorCode.None "the first join"
        let restoring = undelete one "t"
        do! rig.Sleep(seconds 15.0)
        do! client other true |> expect ErrorCode.UnknownMemberId "the heartbeat"

        let joining = client other false
        do! rig.Sleep(seconds 0.5)
        Expect.isFalse joining.IsCompleted "a join waits"

        let! offsets = committed other "g"
        Expect.isEmpty offsets "the restored topic is not visible yet"
        return restoring, joining
    }

let private resumes (rejection: ErrorCode) (client: unit -> Client) (rig: Rig) (one: Node) (other: Node) =
    task {
        let client = client ()
        let! restoring, joining = pause rig one other client
        let! failure = restoring
        do! joining |> expect rejection "the waiting join"
        Expect.equal failure "" "the undelete"
        Expect.isGreaterThan other.Desk.Disconnects 0 "the client has to refresh its metadata"
        do! client other false |> expect ErrorCode.None "a join after the swap"
        let! offsets = committed other "g"
        Expect.equal offsets [ ("t", 0), 5L ] "the offsets"
    }

let private undisturbed (client: unit -> Client) (name: string) (_: Rig) (one: Node) (_: Node) =
    task {
        let client = client ()
        do! client one false |> expect ErrorCode.None "the join"
        let! failure = undelete one name
        Expect.equal failure "" "the undelete"
        do! client one true |> expect ErrorCode.None "the heartbeat"
    }

let kinds = [
    "classic", classic
    "static classic", classicOf 't' (Some "i")
    "consumer", consumer ignore
    "static consumer", consumer (fun request -> request.InstanceId <- "i")
    "regex", consumer byRegex
    "streams", streams
]

let tests =
    testList "groups during an undelete" [
        for kind, client in kinds do
            let rejection =
                if kind.EndsWith "classic" then
                    ErrorCode.NotCoordinator
                else
                    ErrorCode.CoordinatorLoadInProgress

            deleted $"a {kind} member is removed before the swap, and rejoins after it" true (resumes rejection client)

        deleted "a classic member that names its software keeps its coordinator" true (fun rig one other ->
            task {
                let hello =
                    ApiVersionsRequest(ClientSoftwareName = "apache-kafka-java", ClientSoftwareVersion = "4")

                let! _ = other.Do(fun desk -> desk.Ask<_, ApiVersionsResponse>(hello, 3))
                do! resumes ErrorCode.CoordinatorLoadInProgress classic rig one other
            })

        deleted "a paused group ends the retries of a commit for a missing partition" true (fun rig one other ->
            task {
                let errorsOf group =
                    commit other (commitRequest group "t" [ 1, 0L; 0, 0L ])

                let! restoring, _ = pause rig one other (classic ())
                let! paused = errorsOf "g"
                Expect.equal paused [ ErrorCode.UnknownMemberId; ErrorCode.UnknownMemberId ] "the paused group"
                let! unpaused = errorsOf "h"
                Expect.equal unpaused [ ErrorCode.UnknownTopicOrPartition; ErrorCode.None ] "another group"

                let! failure = restoring
                let! offsets = committed other "g"
                Expect.equal (failure, offsets) ("", [ ("t", 0), 5L ]) "the undelete"
            })

        deleted "a group pauses even if the re-created topic was deleted too" true (fun rig one other ->
            task {
                do! delete one
                do! resumes ErrorCode.NotCoordinator classic rig one other
            })

        deleted "a second undelete waits for the members that the first has removed" true (fun rig one other ->
            task {
                let! _ = create one "u" 1
                let! _ = commit one (commitRequest "g" "u" [ 0, 0L ])
                do! rig.Sleep(seconds 1.0)

                let! _ =
                    one.Do(fun desk -> desk.Broker.Cluster.DeleteTopicsAsync([| Tansu.Domain.ByName "u" |], patience))

                let! _ = create one "u" 1
                do! classic () other false |> expect ErrorCode.None "the join"
                let first = undelete other "t"
                do! rig.Sleep(seconds 1.0)
                let second = undeleteOf "u" one "u"
                do! rig.Sleep(seconds 14.0)
                Expect.isFalse second.IsCompleted "before the member's heartbeat"

                for restoring in [ first; second ] do
                    let! failure = restoring
                    Expect.equal failure "" "the undelete"
            })

        deleted "a member stays if the topic was not re-created" false (undisturbed classic "t")
        deleted "a member stays if the topic gets another name" true (undisturbed classic "u")
        deleted "a member stays if it reads only other topics" true (undisturbed (classicOf 'u' None) "t")

        deleted "a pause expires if its broker crashes, and a second undelete works" true (fun rig one other ->
            task {
                let! _ = pause rig one other (classic ())
                one.Kill()
                do! rig.Sleep(seconds 56.0)
                do! resumes ErrorCode.NotCoordinator classic rig other other
            })

        deleted "a record in the pause is kept under another name" true (fun rig one other ->
            task {
                let! restoring, joining = pause rig one other (classic ())
                do! produce other
                let! failure = restoring
                do! joining |> expect ErrorCode.NotCoordinator "the waiting join"
                Expect.equal failure "" "the undelete"
                let names = one.Desk.Broker.Cluster.Catalog.TopicsByName.Keys
                Expect.exists names (fun (name: string) -> name.Contains "-replaced-") "the late records"
                do! classic () other false |> expect ErrorCode.None "a join"
            })

        deleted "nothing is swapped if a broker ignores the pause" true (fun rig one other ->
            task {
                let protocols: Tansu.Domain.GroupProtocol[] = [| { Name = "range"; Metadata = [||] } |]

                let join: Tansu.Domain.GroupJoin = {
                    MemberId = ""
                    NewMemberId = "a"
                    InstanceId = null
                    ClientId = ""
                    ClientHost = ""
                    SessionTimeoutMs = 45_000
                    RebalanceTimeoutMs = 45_000
                    ProtocolType = "consumer"
                    Protocols = protocols
                    RequiresKnownMemberId = false
                    CanSkipAssignment = false
                }

                let enter () : Task =
                    other.Do(fun desk ->
                        desk.Broker.Cluster.Shards[0]
                            .Groups.AskAsync("g", Tansu.Domain.GroupCommand.Join join, patience))

                do! enter ()
                let restoring = undelete one "t"

                while not restoring.IsCompleted do
                    do! rig.Sleep(seconds 2.0)
                    do! enter ()

                Expect.stringContains restoring.Result "keep rejoining the group g" "the reason"
                let! offsets = committed other "g"
                Expect.isEmpty offsets "the offsets"
            })

        deleted "a restored offset is not out of range on a broker that missed the swap" true (fun _ one other ->
            task {
                let! _ = undelete one "t"

                let! response =
                    other.Do(fun desk -> desk.Ask<_, FetchResponse>(fetch "t" [ wanted 0 5L 1000 ], 12))

                Expect.equal response.Responses[0].Partitions[0].ErrorCode ErrorCode.UnknownTopicOrPartition "a retry"
            })

        deleted "Java is disconnected if it asks for the offsets of the replaced id" true (fun _ one _ ->
            task {
                let id = one.Desk.Broker.Cluster.Catalog.TopicsByName["t"].Id.Value

                let topic =
                    OffsetFetchRequest.OffsetFetchRequestTopics(TopicId = id, PartitionIndexes = [| 0 |])

                let group =
                    OffsetFetchRequest.OffsetFetchRequestGroup(GroupId = "g", Topics = [| topic |])

                let request = OffsetFetchRequest(Groups = [| group |])

                let hello =
                    ApiVersionsRequest(ClientSoftwareName = "apache-kafka-java", ClientSoftwareVersion = "4")

                let! _ = one.Do(fun desk -> desk.Ask<_, ApiVersionsResponse>(hello, 3))
                let! _ = one.Do(fun desk -> desk.Ask<_, OffsetFetchResponse>(request, 10))
                let! _ = undelete one "t"
                let! _ = one.Do(fun desk -> desk.Ask<_, OffsetFetchResponse>(request, 10))
                Expect.equal one.Desk.Disconnects 1 "only after the swap"
            })
    ]
