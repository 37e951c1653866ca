namespace Tansu.PropertyTests.Simulation.Clients

open System.Threading.Tasks
open Tansu.Codec
open Tansu.Codec.Messages
open Tansu.Tool.Consistency

/// An admin client. It can delete records only from the given topics.
type Admin(context: ClientContext, ?topics: string list) =
    let client = ClusterClient(context, defaultArg topics [])
    let topicResource = 2y

    /// Sends any request to any broker, with retries.
    member _.Call<'Request, 'Response
        when 'Request :> IRequest<'Request, 'Response> and 'Response :> IMessage<'Response>>
        (request: 'Request, version: int16)
        : Task<ErrorCode> =
        task {
            let! result = client.Call<'Request, 'Response>(AnyBroker, request, version)
            return result.Error
        }

    member this.CreateTopic(name: string, partitions: int, configs: (string * string) list) =
        let entries = [|
            for key, value in configs -> CreateTopicsRequest.CreatableTopicConfig(Name = key, Value = value)
        |]

        let topic =
            CreateTopicsRequest.CreatableTopic(
                Name = name,
                NumPartitions = partitions,
                ReplicationFactor = -1s,
                Configs = entries
            )

        this.Call(CreateTopicsRequest(Topics = [| topic |], TimeoutMs = context.TimeoutMs), 7s)

    member this.DeleteTopic(name: string) =
        this.Call(DeleteTopicsRequest(TopicNames = [| name |], TimeoutMs = context.TimeoutMs), 5s)

    member this.SetTopicConfig(topic: string, key: string, value: string) =
        let config =
            IncrementalAlterConfigsRequest.AlterableConfig(Name = key, Value = value)

        let resource =
            IncrementalAlterConfigsRequest.AlterConfigsResource(
                ResourceType = topicResource,
                ResourceName = topic,
                Configs = [| config |]
            )

        this.Call(IncrementalAlterConfigsRequest(Resources = [| resource |]), 1s)

    /// Creates or deletes a topic's ACL for all hosts.
    member this.SetAcl(topic: string, principal: string, operation: sbyte, isAllowed: bool, isPresent: bool) =
        let permission = if isAllowed then 3y else 2y

        if isPresent then
            let acl =
                CreateAclsRequest.AclCreation(
                    ResourceType = topicResource,
                    ResourceName = topic,
                    Principal = principal,
                    Host = "*",
                    Operation = operation,
                    PermissionType = permission
                )

            this.Call(CreateAclsRequest(Creations = [| acl |]), 3s)
        else
            let filter =
                DeleteAclsRequest.DeleteAclsFilter(
                    ResourceTypeFilter = topicResource,
                    ResourceNameFilter = topic,
                    PrincipalFilter = principal,
                    Operation = operation,
                    PermissionType = permission
                )

            this.Call(DeleteAclsRequest(Filters = [| filter |]), 3s)

    /// Sets or removes a quota of a client id.
    member this.SetQuota(clientId: string, key: string, value: float option) =
        let entity =
            AlterClientQuotasRequest.EntityData(EntityType = "client-id", EntityName = clientId)

        let change =
            AlterClientQuotasRequest.OpData(Key = key, Value = defaultArg value 0.0, Remove = value.IsNone)

        let entry =
            AlterClientQuotasRequest.EntryData(Entity = [| entity |], Ops = [| change |])

        this.Call(AlterClientQuotasRequest(Entries = [| entry |]), 1s)

    /// Deletes the records before an offset, or before the high watermark if it is -1.
    member _.DeleteRecords(partition: Partition, offset: int64) : Task<unit> =
        task {
            let deletion =
                context.History.Invoke(PrefixDeletion(context.Name, partition, offset))

            let entry =
                DeleteRecordsRequest.DeleteRecordsPartition(PartitionIndex = partition.Index, Offset = offset)

            let topic =
                DeleteRecordsRequest.DeleteRecordsTopic(Name = partition.Topic, Partitions = [| entry |])

            let request =
                DeleteRecordsRequest(Topics = [| topic |], TimeoutMs = context.TimeoutMs)

            let! result = client.Call(LeaderOf partition, request, 2s)
            deletion.HasAbandonedRequest <- result.WasAbandoned
            context.History.Complete(deletion, result.Outcome)
        }

    member _.Close() = client.Close()
