/// A valid request for every API, about things that exist.
module Tansu.PropertyTests.Handlers.ValidRequests

open System
open System.Text
open Expecto
open Tansu.Codec
open Tansu.Codec.Messages
open Tansu.Codec.Records
open Tansu.PropertyTests.Handlers.Desk

/// Ids that the broker gave to the things.
type Things = { TopicId: Guid; ProducerId: int64; ProducerEpoch: int16; MemberId: string }

/// Request with the errors in the reply to a client that may do everything.
type ValidRequest = { Api: string; Frame: byte array; Errors: ErrorCode list }

let private topic = "hidden-topic"
let private group = "hidden-group"
let private idle = "hidden-idle"
let private transaction = "hidden-transaction"
let private user = "hidden-user"

let private textBytes (text: string) =
    ReadOnlyMemory(Encoding.UTF8.GetBytes text)

let private records (producer: Things option) =
    let builder =
        match producer with
        | Some things ->
            RecordBatchBuilder(
                IsTransactional = true,
                ProducerId = things.ProducerId,
                ProducerEpoch = things.ProducerEpoch,
                BaseSequence = 0
            )
        | None -> RecordBatchBuilder()

    builder.Append(
        DateTimeOffset.UtcNow.ToUnixTimeMilliseconds(),
        textBytes "hidden-key",
        textBytes "hidden-value",
        ReadOnlySpan.Empty
    )

    RecordBytes(ReadOnlyMemory(builder.Build()))

let private produce (topicId: Guid) transactionalId batch =
    ProduceRequest(
        TransactionalId = transactionalId,
        Acks = -1s,
        TimeoutMs = 20_000,
        TopicData = [|
            ProduceRequest.TopicProduceData(
                Name = topic,
                TopicId = topicId,
                PartitionData = [| ProduceRequest.PartitionProduceData(Records = batch) |]
            )
        |]
    )

/// The question of `tansu mirror` whether the broker takes copies.
let private copy () =
    let request = produce Guid.Empty null RecordBytes.Empty
    request.Acks <- CopiedBatches.Acks
    request

let private fetchOf (topicId: Guid) =
    FetchRequest(
        MinBytes = 1,
        Topics = [|
            FetchRequest.FetchTopic(Topic = topic, TopicId = topicId, Partitions = [| wanted 0 0L 100_000 |])
        |]
    )

let private addPartitions (things: Things) =
    AddPartitionsToTxnRequest(
        V3AndBelowTransactionalId = transaction,
        V3AndBelowProducerId = things.ProducerId,
        V3AndBelowProducerEpoch = things.ProducerEpoch,
        V3AndBelowTopics = [|
            AddPartitionsToTxnRequest.AddPartitionsToTxnTopic(Name = topic, Partitions = [| 0 |])
        |]
    )

let private verifyPartitions (things: Things) =
    AddPartitionsToTxnRequest(
        Transactions = [|
            AddPartitionsToTxnRequest.AddPartitionsToTxnTransaction(
                TransactionalId = transaction,
                ProducerId = things.ProducerId,
                ProducerEpoch = things.ProducerEpoch,
                VerifyOnly = true,
                Topics = [|
                    AddPartitionsToTxnRequest.AddPartitionsToTxnTopic(Name = topic, Partitions = [| 0 |])
                |]
            )
        |]
    )

let private operation (asked: Tansu.Client.Operations.ClusterOperation) =
    let call = Tansu.Client.Operations.OperationCall(asked, Guid.Empty)
    DescribeConfigsRequest(Resources = [| Tansu.Client.Operations.OperationForm.ResourceOf call |])

/// Makes the request that starts a change, which `operation` then follows.
let private starting (asked: Tansu.Client.Operations.ClusterOperation) =
    let resource = (operation asked).Resources[0]

    let config =
        IncrementalAlterConfigsRequest.AlterableConfig(Name = "operation", Value = resource.ConfigurationKeys[0])

    IncrementalAlterConfigsRequest(
        Resources = [|
            IncrementalAlterConfigsRequest.AlterConfigsResource(
                ResourceType = resource.ResourceType,
                ResourceName = resource.ResourceName,
                Configs = [| config |]
            )
        |]
    )

let private rejoin () =
    Tansu.Client.Operations.ResetAndRejoin(idle, [| Tansu.Client.Operations.NewOffset(topic, 0, 1L) |], true)

let private commitOffset (topicId: Guid) =
    OffsetCommitRequest(
        GroupId = idle,
        GenerationIdOrMemberEpoch = -1,
        Topics = [|
            OffsetCommitRequest.OffsetCommitRequestTopic(
                Name = topic,
                TopicId = topicId,
                Partitions = [|
                    OffsetCommitRequest.OffsetCommitRequestPartition(
                        CommittedOffset = 1L,
                        CommittedMetadata = "hidden-metadata"
                    )
                |]
            )
        |]
    )

let private commitInTransaction (things: Things) =
    TxnOffsetCommitRequest(
        TransactionalId = transaction,
        GroupId = idle,
        ProducerId = things.ProducerId,
        ProducerEpoch = things.ProducerEpoch,
        Topics = [|
            TxnOffsetCommitRequest.TxnOffsetCommitRequestTopic(
                Name = topic,
                Partitions = [|
                    TxnOffsetCommitRequest.TxnOffsetCommitRequestPartition(PartitionIndex = 1, CommittedOffset = 1L)
                |]
            )
        |]
    )

let private createAcl =
    CreateAclsRequest(
        Creations = [|
            CreateAclsRequest.AclCreation(
                ResourceType = 2y,
                ResourceName = topic,
                Principal = $"User:{user}",
                Host = "10.0.0.7",
                Operation = 3y,
                PermissionType = 3y
            )
        |]
    )

let private createUser =
    AlterUserScramCredentialsRequest(
        Upsertions = [|
            AlterUserScramCredentialsRequest.ScramCredentialUpsertion(
                Name = user,
                Mechanism = 1y,
                Iterations = 4096,
                Salt = textBytes "hidden-salt",
                SaltedPassword = ReadOnlyMemory(Array.create 32 7uy)
            )
        |]
    )

let private createQuota =
    AlterClientQuotasRequest(
        Entries = [|
            AlterClientQuotasRequest.EntryData(
                Entity = [|
                    AlterClientQuotasRequest.EntityData(EntityType = "user", EntityName = user)
                |],
                Ops = [| AlterClientQuotasRequest.OpData(Key = "producer_byte_rate", Value = 1e9) |]
            )
        |]
    )

let private alterConfigs =
    let alter resourceType name configs =
        IncrementalAlterConfigsRequest.AlterConfigsResource(
            ResourceType = resourceType,
            ResourceName = name,
            Configs = [|
                for name, value in configs -> IncrementalAlterConfigsRequest.AlterableConfig(Name = name, Value = value)
            |]
        )

    IncrementalAlterConfigsRequest(
        Resources = [|
            alter 2y topic [ "retention.ms", "123456789" ]
            alter 4y "" [ "log.retention.ms", "987654321" ]
            alter 32y group [ "consumer.session.timeout.ms", "47000" ]
        |]
    )

let private join =
    JoinGroupRequest(
        GroupId = group,
        SessionTimeoutMs = 60_000,
        RebalanceTimeoutMs = 60_000,
        ProtocolType = "consumer",
        Protocols = [|
            JoinGroupRequest.JoinGroupRequestProtocol(Name = "range", Metadata = textBytes "hidden-subscription")
        |]
    )

let private sync memberId =
    SyncGroupRequest(
        GroupId = group,
        GenerationId = 1,
        MemberId = memberId,
        ProtocolType = "consumer",
        ProtocolName = "range",
        Assignments = [|
            SyncGroupRequest.SyncGroupRequestAssignment(MemberId = memberId, Assignment = textBytes "hidden-assignment")
        |]
    )

/// Creates the things, as a client that may do everything.
let createThings (desk: Desk) =
    task {
        let! topicId = desk.Create(topic, 2, [ "retention.ms", "123456789" ])

        let! producer =
            desk.Ask<_, InitProducerIdResponse>(
                InitProducerIdRequest(TransactionalId = transaction, TransactionTimeoutMs = 60_000),
                4
            )

        let! joined = desk.Ask<_, JoinGroupResponse>(join, 3)
        Expect.equal joined.ErrorCode ErrorCode.None "joined"
        let! synced = desk.Ask<_, SyncGroupResponse>(sync joined.MemberId, 5)
        Expect.equal synced.ErrorCode ErrorCode.None "synced"

        let things = {
            TopicId = topicId
            ProducerId = producer.ProducerId
            ProducerEpoch = producer.ProducerEpoch
            MemberId = joined.MemberId
        }

        for frame in
            [
                frameOf (produce Guid.Empty null (records None)) 9
                frameOf (addPartitions things) 3
                frameOf (commitOffset Guid.Empty) 9
                frameOf createAcl 3
                frameOf createUser 0
                frameOf createQuota 1
                frameOf alterConfigs 1
            ] do
            let! _ = desk.Send frame
            ()

        return things
    }

let private erring<'Request when 'Request :> IMessage<'Request>> errors version (request: 'Request) = {
    Api = typeof<'Request>.Name.Replace("Request", "")
    Frame = frameOf request version
    Errors = errors
}

let private valid<'Request when 'Request :> IMessage<'Request>> version (request: 'Request) =
    erring<'Request> [] version request

let private recordRequests things = [
    valid 9 (produce Guid.Empty null (records None))
    valid 13 (produce things.TopicId null (records None))
    valid 9 (produce Guid.Empty transaction (records (Some things)))
    valid 9 (copy ())
    valid 12 (fetchOf Guid.Empty)
    valid 18 (fetchOf things.TopicId)
    valid
        7
        (ListOffsetsRequest(
            ReplicaId = -1,
            Topics = [|
                ListOffsetsRequest.ListOffsetsTopic(
                    Name = topic,
                    Partitions = [| ListOffsetsRequest.ListOffsetsPartition(Timestamp = -1L) |]
                )
            |]
        ))
    valid
        4
        (OffsetForLeaderEpochRequest(
            Topics = [|
                OffsetForLeaderEpochRequest.OffsetForLeaderTopic(
                    Topic = topic,
                    Partitions = [| OffsetForLeaderEpochRequest.OffsetForLeaderPartition() |]
                )
            |]
        ))
    valid
        0
        (DescribeProducersRequest(
            Topics = [|
                DescribeProducersRequest.TopicRequest(Name = topic, PartitionIndexes = [| 0 |])
            |]
        ))
    valid
        2
        (DeleteRecordsRequest(
            TimeoutMs = 20_000,
            Topics = [|
                DeleteRecordsRequest.DeleteRecordsTopic(
                    Name = topic,
                    Partitions = [| DeleteRecordsRequest.DeleteRecordsPartition(Offset = 1L) |]
                )
            |]
        ))
]

let private topicRequests things = [
    valid 12 (MetadataRequest(Topics = null, IncludeTopicAuthorizedOperations = true))
    valid
        12
        (MetadataRequest(
            AllowAutoTopicCreation = true,
            Topics = [|
                MetadataRequest.MetadataRequestTopic(Name = topic)
                MetadataRequest.MetadataRequestTopic(Name = "hidden-missing")
            |]
        ))
    valid
        12
        (MetadataRequest(
            Topics = [|
                MetadataRequest.MetadataRequestTopic(TopicId = things.TopicId, Name = null)
            |]
        ))
    valid 0 (DescribeTopicPartitionsRequest(Topics = [| DescribeTopicPartitionsRequest.TopicRequest(Name = topic) |]))
    valid 0 (DescribeTopicPartitionsRequest())
    valid
        7
        (CreateTopicsRequest(
            Topics = [|
                CreateTopicsRequest.CreatableTopic(Name = "hidden-created", NumPartitions = 1, ReplicationFactor = -1s)
            |]
        ))
    valid
        3
        (CreatePartitionsRequest(
            TimeoutMs = 20_000,
            Topics = [|
                CreatePartitionsRequest.CreatePartitionsTopic(Name = topic, Count = 3, Assignments = null)
            |]
        ))
    erring
        [ ErrorCode.ElectionNotNeeded ]
        2
        (ElectLeadersRequest(
            TopicPartitions = [| ElectLeadersRequest.ElectedTopic(Topic = topic, Partitions = [| 0 |]) |]
        ))
    erring
        [ ErrorCode.NoReassignmentInProgress ]
        1
        (AlterPartitionReassignmentsRequest(
            Topics = [|
                AlterPartitionReassignmentsRequest.ReassignableTopic(
                    Name = topic,
                    Partitions = [| AlterPartitionReassignmentsRequest.ReassignablePartition(Replicas = null) |]
                )
            |]
        ))
    valid 0 (ListPartitionReassignmentsRequest(Topics = null))
    erring
        [ ErrorCode.LogDirNotFound ]
        2
        (AlterReplicaLogDirsRequest(
            Dirs = [|
                AlterReplicaLogDirsRequest.AlterReplicaLogDir(
                    Path = "/data",
                    Topics = [|
                        AlterReplicaLogDirsRequest.AlterReplicaLogDirTopic(Name = topic, Partitions = [| 0 |])
                    |]
                )
            |]
        ))
    valid 4 (DescribeLogDirsRequest(Topics = null))
]

let private transactionRequests things = [
    valid 0 (DescribeTransactionsRequest(TransactionalIds = [| transaction |]))
    valid 2 (ListTransactionsRequest())
    valid 3 (addPartitions things)
    valid 5 (verifyPartitions things)
    valid
        3
        (AddOffsetsToTxnRequest(
            TransactionalId = transaction,
            ProducerId = things.ProducerId,
            ProducerEpoch = things.ProducerEpoch,
            GroupId = idle
        ))
    valid 4 (commitInTransaction things)
    valid
        4
        (EndTxnRequest(
            TransactionalId = transaction,
            ProducerId = things.ProducerId,
            ProducerEpoch = things.ProducerEpoch,
            Committed = true
        ))
    valid
        1
        (WriteTxnMarkersRequest(
            Markers = [|
                WriteTxnMarkersRequest.WritableTxnMarker(
                    ProducerId = things.ProducerId,
                    ProducerEpoch = things.ProducerEpoch,
                    Topics = [|
                        WriteTxnMarkersRequest.WritableTxnMarkerTopic(Name = topic, PartitionIndexes = [| 0 |])
                    |]
                )
            |]
        ))
    valid 4 (InitProducerIdRequest(TransactionalId = transaction, TransactionTimeoutMs = 60_000))
    valid 4 (InitProducerIdRequest())
]

let private groupRequests things = [
    valid 9 (commitOffset Guid.Empty)
    valid 10 (commitOffset things.TopicId)
    valid 1 (starting (rejoin ()))
    valid 4 (operation (rejoin ()))
    valid 4 (operation (Tansu.Client.Operations.ReadLagTimes(idle, [||])))
    valid 4 (operation (Tansu.Client.Operations.ReadTopicPage true))
    valid 4 (operation (Tansu.Client.Operations.ReadGroupPage(true, null)))
    valid 4 (operation (Tansu.Client.Operations.ReadTransactionPage()))
    valid
        9
        (OffsetFetchRequest(Groups = [| OffsetFetchRequest.OffsetFetchRequestGroup(GroupId = idle, Topics = null) |]))
    valid
        10
        (OffsetFetchRequest(
            Groups = [|
                OffsetFetchRequest.OffsetFetchRequestGroup(
                    GroupId = idle,
                    Topics = [|
                        OffsetFetchRequest.OffsetFetchRequestTopics(
                            TopicId = things.TopicId,
                            PartitionIndexes = [| 0 |]
                        )
                    |]
                )
            |]
        ))
    valid 4 (FindCoordinatorRequest(CoordinatorKeys = [| group |]))
    valid 4 (FindCoordinatorRequest(KeyType = 1y, CoordinatorKeys = [| transaction |]))
    valid 4 (HeartbeatRequest(GroupId = group, GenerationId = 1, MemberId = things.MemberId))
    valid 5 (sync things.MemberId)
    erring [ ErrorCode.MemberIdRequired ] 9 join
    valid 6 (DescribeGroupsRequest(Groups = [| group |], IncludeAuthorizedOperations = true))
    valid 5 (ListGroupsRequest())
    valid
        1
        (ConsumerGroupHeartbeatRequest(
            GroupId = "hidden-consumers",
            MemberId = "hidden-member",
            RebalanceTimeoutMs = 60_000,
            SubscribedTopicNames = [| topic |],
            SubscribedTopicRegex = "hidden-t.*",
            TopicPartitions = [||]
        ))
    valid 1 (ConsumerGroupDescribeRequest(GroupIds = [| "hidden-consumers" |], IncludeAuthorizedOperations = true))

    let part =
        StreamsGroupHeartbeatRequest.Subtopology(
            SubtopologyId = "0",
            RepartitionSourceTopics = [|
                StreamsGroupHeartbeatRequest.TopicInfo(Name = "hidden-repartition", Partitions = 1)
            |]
        )

    valid
        1
        (StreamsGroupHeartbeatRequest(
            GroupId = "hidden-streams",
            MemberId = "hidden-member",
            RebalanceTimeoutMs = 60_000,
            Topology = StreamsGroupHeartbeatRequest.TopologyData(Subtopologies = [| part |]),
            ActiveTasks = [||],
            StandbyTasks = [||],
            WarmupTasks = [||]
        ))

    valid 0 (StreamsGroupTopologyDescriptionUpdateRequest(GroupId = "hidden-streams", MemberId = "hidden-member"))
    valid 1 (StreamsGroupDescribeRequest(GroupIds = [| "hidden-streams" |], IncludeTopologyDescription = true))

    valid
        5
        (LeaveGroupRequest(
            GroupId = group,
            Members = [| LeaveGroupRequest.MemberIdentity(MemberId = things.MemberId) |]
        ))

    valid
        0
        (OffsetDeleteRequest(
            GroupId = idle,
            Topics = [|
                OffsetDeleteRequest.OffsetDeleteRequestTopic(
                    Name = topic,
                    Partitions = [| OffsetDeleteRequest.OffsetDeleteRequestPartition(PartitionIndex = 0) |]
                )
            |]
        ))
]

let private clusterRequests = [
    erring [ ErrorCode.UnsupportedVersion ] 4 (operation (Tansu.Client.Operations.Survey("cost", [||])))
    valid 1 (DescribeClusterRequest(IncludeClusterAuthorizedOperations = true))
    valid 3 (DescribeAclsRequest(ResourceTypeFilter = 1y, PatternTypeFilter = 1y, Operation = 1y, PermissionType = 1y))
    valid 3 createAcl
    valid
        4
        (DescribeConfigsRequest(
            Resources = [|
                for resourceType, name in [ 2y, topic; 4y, ""; 32y, group ] ->
                    DescribeConfigsRequest.DescribeConfigsResource(
                        ResourceType = resourceType,
                        ResourceName = name,
                        ConfigurationKeys = null
                    )
            |]
        ))
    valid 4 (operation (Tansu.Client.Operations.ReadDump("catalog", false, false, 0L, 10L, 0)))
    valid 4 (operation (Tansu.Client.Operations.PreviewTable(topic, Collections.Generic.Dictionary(), 1)))
    valid 1 alterConfigs
    valid
        1
        (IncrementalAlterConfigsRequest(
            Resources = [|
                IncrementalAlterConfigsRequest.AlterConfigsResource(
                    ResourceType = Tansu.Client.Operations.OperationForm.OperationType,
                    ResourceName = "8c1d7a52-0b0e-4b5e-9d55-1f6f3c1a0003",
                    Configs = [|
                        IncrementalAlterConfigsRequest.AlterableConfig(
                            Name = "operation",
                            Value = """{"operation":"set-history-length","lengthMs":null,"executes":true}"""
                        )
                    |]
                )
            |]
        ))
    valid
        2
        (AlterConfigsRequest(
            Resources = [|
                for resourceType, name in [ 2y, topic; 4y, ""; 32y, group ] ->
                    AlterConfigsRequest.AlterConfigsResource(ResourceType = resourceType, ResourceName = name)
            |]
        ))
    valid 1 (ListConfigResourcesRequest())
    valid 1 (DescribeClientQuotasRequest())
    valid 1 createQuota
    valid 0 (DescribeUserScramCredentialsRequest())
    valid 0 createUser
    valid 2 (UpdateFeaturesRequest())
]

/// Requests that need no permission.
let private openRequests = [
    valid 4 (ApiVersionsRequest(ClientSoftwareName = "test", ClientSoftwareVersion = "1"))
    erring [ ErrorCode.IllegalSaslState ] 1 (SaslHandshakeRequest(Mechanism = "PLAIN"))
    erring [ ErrorCode.IllegalSaslState ] 2 (SaslAuthenticateRequest())
    valid 0 (GetTelemetrySubscriptionsRequest(ClientInstanceId = Guid(1, 2s, 3s, Array.zeroCreate 8)))
    valid 0 (PushTelemetryRequest(ClientInstanceId = Guid(1, 2s, 3s, Array.zeroCreate 8)))
]

let private shareRequests (things: Things) =
    let queue = "hidden-queue"

    let offset =
        AlterShareGroupOffsetsRequest.Topic(
            TopicName = topic,
            Partitions = [| AlterShareGroupOffsetsRequest.Partition() |]
        )

    let asked =
        DescribeShareGroupOffsetsRequest.Topic(TopicName = topic, Partitions = [| 0 |])

    let fetched =
        ShareFetchRequest.Topic(TopicId = things.TopicId, Partitions = [| ShareFetchRequest.Partition() |])

    let accepted =
        ShareAcknowledgeRequest.AcknowledgementBatch(AcknowledgeTypes = [| 1y |])

    let partition =
        ShareAcknowledgeRequest.Partition(AcknowledgementBatches = [| accepted |])

    let acknowledged =
        ShareAcknowledgeRequest.Topic(TopicId = things.TopicId, Partitions = [| partition |])

    [
        valid 0 (AlterShareGroupOffsetsRequest(GroupId = queue, Topics = [| offset |]))
        valid
            1
            (DescribeShareGroupOffsetsRequest(
                Groups = [|
                    DescribeShareGroupOffsetsRequest.Group(GroupId = queue, Topics = [| asked |])
                |]
            ))
        valid 1 (ShareGroupHeartbeatRequest(GroupId = queue, MemberId = "m", SubscribedTopicNames = [| topic |]))
        valid 1 (ShareGroupDescribeRequest(GroupIds = [| queue |]))
        valid 2 (ShareFetchRequest(GroupId = queue, MemberId = "m", MaxRecords = 1, Topics = [| fetched |]))
        valid
            2
            (ShareAcknowledgeRequest(
                GroupId = queue,
                MemberId = "m",
                ShareSessionEpoch = -1,
                Topics = [| acknowledged |]
            ))
        valid 1 (ShareGroupHeartbeatRequest(GroupId = queue, MemberId = "m", MemberEpoch = -1))
        valid
            0
            (DeleteShareGroupOffsetsRequest(
                GroupId = queue,
                Topics = [| DeleteShareGroupOffsetsRequest.Topic(TopicName = topic) |]
            ))
    ]

let private refusedRequests = [
    erring [ ErrorCode.DelegationTokenRequestNotAllowed ] 3 (CreateDelegationTokenRequest())
    erring [ ErrorCode.DelegationTokenRequestNotAllowed ] 2 (RenewDelegationTokenRequest())
    erring [ ErrorCode.DelegationTokenRequestNotAllowed ] 2 (ExpireDelegationTokenRequest())
    erring [ ErrorCode.DelegationTokenRequestNotAllowed ] 3 (DescribeDelegationTokenRequest())
]

let private lastRequests things = [
    valid 2 (DeleteGroupsRequest(GroupsNames = [| idle |]))
    valid
        6
        (DeleteTopicsRequest(
            TimeoutMs = 20_000,
            Topics = [|
                DeleteTopicsRequest.DeleteTopicState(Name = null, TopicId = things.TopicId)
            |]
        ))
    valid 5 (DeleteTopicsRequest(TimeoutMs = 20_000, TopicNames = [| "hidden-created" |]))
    valid
        3
        (DeleteAclsRequest(
            Filters = [|
                DeleteAclsRequest.DeleteAclsFilter(
                    ResourceTypeFilter = 1y,
                    PatternTypeFilter = 1y,
                    Operation = 1y,
                    PermissionType = 1y
                )
            |]
        ))
]

/// Returns the requests in an order in which all of them succeed.
let requestsFor (things: Things) =
    List.concat [
        shareRequests things
        recordRequests things
        topicRequests things
        transactionRequests things
        groupRequests things
        clusterRequests
        openRequests
        refusedRequests
        lastRequests things
    ]
