/// A broker of 256 MiB with an operator and two teams, each of which has a user and a prefix.
module Tansu.PropertyTests.EndToEnd.TeamRig

open System
open System.Net.Http
open System.Text
open Expecto
open Tansu.Codec
open Tansu.Codec.Messages
open Tansu.Codec.Records
open Tansu.PropertyTests.CommandLine
open Tansu.PropertyTests.EndToEnd.FlagRig
open Tansu.PropertyTests.EndToEnd.RealBroker

let private password = "secret"

/// Sends a request, and returns its response.
let ask<'Request, 'Response when 'Request :> IMessage<'Request> and 'Response :> IMessage<'Response>>
    (caller: Caller)
    (version: int)
    (request: 'Request)
    : 'Response =
    caller.Ask<'Response>(RawClients.frame request version)

/// Logs in with PLAIN.
let logIn (user: string) (password: string) (caller: Caller) =
    // A client that names no software and uses no other version would count as KafkaJS.
    ask<_, ApiVersionsResponse> caller 0 (ApiVersionsRequest()) |> ignore

    ask<_, SaslHandshakeResponse> caller 1 (SaslHandshakeRequest(Mechanism = "PLAIN"))
    |> ignore

    let token = ReadOnlyMemory(Encoding.UTF8.GetBytes $"\000{user}\000{password}")

    let response =
        ask<_, SaslAuthenticateResponse> caller 1 (SaslAuthenticateRequest(AuthBytes = token))

    Expect.equal response.ErrorCode ErrorCode.None "the login"
    caller

/// Creates topics. Returns the result for the first.
let createTopics caller (names: string list) (partitions: int) (configs: (string * string) list) =
    let topics = [|
        for name in names ->
            CreateTopicsRequest.CreatableTopic(
                Name = name,
                NumPartitions = partitions,
                ReplicationFactor = 1s,
                Configs = [|
                    for name, value in configs -> CreateTopicsRequest.CreatableTopicConfig(Name = name, Value = value)
                |]
            )
    |]

    (ask<_, CreateTopicsResponse> caller 7 (CreateTopicsRequest(Topics = topics, TimeoutMs = 30_000))).Topics[0]

/// Commits offsets that stay in memory, because they have their own retention time.
let commit caller (groupId: string) (topic: string) (partitions: int) (metadata: string) =
    let offsets = [|
        for index in 0 .. partitions - 1 ->
            OffsetCommitRequest.OffsetCommitRequestPartition(PartitionIndex = index, CommittedMetadata = metadata)
    |]

    let topics = [|
        OffsetCommitRequest.OffsetCommitRequestTopic(Name = topic, Partitions = offsets)
    |]

    let request =
        OffsetCommitRequest(GroupId = groupId, RetentionTimeMs = 3_600_000L, Topics = topics)

    (ask<_, OffsetCommitResponse> caller 2 request).Topics[0].Partitions[0].ErrorCode

/// Writes a record to each of a topic's first partitions. Returns the errors.
let produce caller (topic: string) (partitions: int) (producerId: int64) (valueBytes: int) =
    let builder =
        if producerId < 0L then
            RecordBatchBuilder()
        else
            RecordBatchBuilder(ProducerId = producerId, ProducerEpoch = 0s, BaseSequence = 0)

    let value = ReadOnlyMemory(Array.zeroCreate<byte> valueBytes)
    builder.Append(DateTimeOffset.UtcNow.ToUnixTimeMilliseconds(), Nullable(), Nullable value)
    let batch = builder.Build()

    let request =
        Tansu.PropertyTests.Handlers.Desk.produceRequest null topic [ for index in 0 .. partitions - 1 -> index, batch ]

    (ask<_, ProduceResponse> caller 9 request).Responses[0].PartitionResponses
    |> Seq.map _.ErrorCode
    |> Set

/// Joins a share group, and opens a session on a topic's first partitions.
let openShareSession caller (groupId: string) (topic: string) (topicId: Guid) (partitions: int) =
    let memberId = Guid.NewGuid().ToString "N"

    ShareGroupHeartbeatRequest(GroupId = groupId, MemberId = memberId, SubscribedTopicNames = [| topic |])
    |> ask<_, ShareGroupHeartbeatResponse> caller 1
    |> ignore

    let wanted = [|
        for index in 0 .. partitions - 1 -> ShareFetchRequest.Partition(PartitionIndex = index)
    |]

    let topics = [| ShareFetchRequest.Topic(TopicId = topicId, Partitions = wanted) |]

    (ask<_, ShareFetchResponse> caller 1 (ShareFetchRequest(GroupId = groupId, MemberId = memberId, Topics = topics)))
        .ErrorCode

/// The broker, with the topics `ads.events` and `shop.events`.
type SharedCluster() =
    let scratch = new Scratch()
    let http = new HttpClient(Timeout = patience)

    let broker =
        new FlaggedBroker(
            [ "--memory-limit"; "256MiB"; "--admin-user"; "root" ],
            [
                "LISTENER_URL", "sasl+tcp://127.0.0.1:0"
                "SCHEMA_REGISTRY_LISTENER_URL", "tcp://127.0.0.1:0"
                "STORAGE_ENGINE", scratch.Store
                "LAKE_URL", $"file://{scratch.Path}/lake"
                "ADMIN_PASSWORD", password
            ]
        )

    let operate (line: string) =
        let variables = [
            "BOOTSTRAP_SERVER", $"sasl+tcp://{broker.Process.Bootstrap}"
            "BOOTSTRAP_USER", "root"
            "BOOTSTRAP_PASSWORD", password
        ]

        (Running.runIn variables (List.ofArray (line.Split ' '))).Result

    do
        let file = $"{scratch.Path}/password"
        IO.File.WriteAllText(file, password)

        for team in [ "ads"; "shop" ] do
            for line in
                [
                    $"user create {team} --password-file {file}"
                    $"acl create {team} --operation all --prefixed --topic {team}. --group {team}. \
                      --transactional-id {team}."
                    $"topic create {team}.events --partitions 100"
                ] do
                let ran = operate line
                Expect.equal ran.ExitCode 0 ran.Error

    member _.Broker = broker

    /// The directory of a topic's table.
    member _.TableOf(topic: string) = $"{scratch.Path}/lake/{topic}"

    /// Runs a command as the operator.
    member _.Operate(line: string) = operate line

    /// Opens a connection, and logs in.
    member _.LogIn(user: string) = logIn user password (broker.Connect())

    /// Registers a schema with this many fields, and returns the HTTP status.
    member _.Register(user: string, subject: string, fields: int, ?otherPassword: string) =
        task {
            let field number =
                $"""{{"name":"f{number}","type":"long"}}"""

            let listed = String.Join(',', Seq.init fields field)
            let schema = $"""{{"type":"record","name":"Event","fields":[{listed}]}}"""
            let login = Encoding.UTF8.GetBytes $"{user}:{defaultArg otherPassword password}"

            use request =
                new HttpRequestMessage(HttpMethod.Post, $"{broker.Process.Registry}/subjects/{subject}/versions")

            request.Headers.Authorization <- Headers.AuthenticationHeaderValue("Basic", Convert.ToBase64String login)
            let body = $"""{{"schema":{Json.JsonSerializer.Serialize schema}}}"""
            request.Content <- new StringContent(body, Encoding.UTF8, "application/json")
            use! response = http.SendAsync request
            return int response.StatusCode
        }

    interface IDisposable with
        member _.Dispose() =
            (broker :> IDisposable).Dispose()
            http.Dispose()
            (scratch :> IDisposable).Dispose()
