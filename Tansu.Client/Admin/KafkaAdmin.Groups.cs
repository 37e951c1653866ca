using Tansu.Codec;
using Tansu.Codec.Messages;

namespace Tansu.Client;

/// <content>Groups. Each request goes to the group's coordinator.</content>
internal sealed partial class KafkaAdmin
{
    /// <summary>The type of groups that use the older protocol.</summary>
    public const string ClassicType = "classic";

    /// <summary>The type of groups that use the protocol of KIP-848.</summary>
    public const string ConsumerType = "consumer";

    private const short FirstWithStates = 4;
    private const short FirstWithTypes = 5;

    /// <summary>Lists the groups of all brokers, by name.</summary>
    /// <param name="states">The states to list; none for all.</param>
    /// <param name="types">The types to list; none for all.</param>
    /// <param name="cancellationToken">Cancels the operation.</param>
    public async Task<ListGroupsResponse.ListedGroup[]> ListGroupsAsync(
        string[] states, string[] types, CancellationToken cancellationToken)
    {
        return await WholeOrInPiecesAsync(
            ListAsync, () => ListGroupsInPiecesAsync(states, types, cancellationToken), cancellationToken);

        async Task<ListGroupsResponse.ListedGroup[]> ListAsync(CancellationToken token)
        {
            var brokers = await client.MetadataAsync([], token);
            var groups = new SortedDictionary<string, ListGroupsResponse.ListedGroup>(StringComparer.Ordinal);
            foreach (var id in brokers.Nodes.Keys)
            {
                var connection = await client.NodeAsync(id, token);
                foreach (var group in await ListGroupsAsync(connection, states, types, token))
                {
                    groups[group.GroupId] = group;
                }
            }

            return [.. groups.Values];
        }
    }

    /// <summary>Describes a group of either protocol.</summary>
    /// <exception cref="KafkaClientException">
    /// The group does not exist (GROUP_ID_NOT_FOUND), or its coordinator does not answer.
    /// </exception>
    public Task<GroupDescription> DescribeGroupAsync(string groupId, CancellationToken cancellationToken)
    {
        return client.RetryAsync(DescribeAsync, cancellationToken);

        async Task<GroupDescription> DescribeAsync(CancellationToken token)
        {
            var connection = await client.CoordinatorAsync(CoordinatorType.Group, groupId, token);
            return await TryDescribeConsumerGroupAsync(connection, groupId, token)
                ?? await TryDescribeShareGroupAsync(connection, groupId, token)
                ?? await TryDescribeStreamsGroupAsync(connection, groupId, token)
                ?? await DescribeClassicGroupAsync(connection, groupId, token);
        }
    }

    /// <summary>Deletes groups.</summary>
    public Task<Outcome<string>[]> DeleteGroupsAsync(string[] groupIds, CancellationToken cancellationToken)
    {
        return ForEachAsync(groupIds, AskAsync, cancellationToken);

        async Task<Outcome<string>[]> AskAsync(string[] left, CancellationToken token)
        {
            var coordinators = new Dictionary<string, KafkaConnection>();
            var lookups = client.PipelineAsync(left, id => client.CoordinatorAsync(CoordinatorType.Group, id, token));
            await foreach (var (groupId, coordinator) in lookups)
            {
                coordinators[groupId] = await coordinator;
            }

            var answers = new List<Outcome<string>>();
            foreach (var ofBroker in coordinators.Keys.GroupBy(id => coordinators[id]))
            {
                var request = new DeleteGroupsRequest { GroupsNames = [.. ofBroker] };
                var response = await ofBroker.Key.AskAsync(request, token);
                answers.AddRange(response.Results.Select(static one => OutcomeOf(one.GroupId, one.ErrorCode)));
            }

            return [.. answers];
        }
    }

    private static async Task<ListGroupsResponse.ListedGroup[]> ListGroupsAsync(
        KafkaConnection connection, string[] states, string[] types, CancellationToken cancellationToken)
    {
        var version = connection.VersionOf<ListGroupsRequest>();
        if ((states.Length > 0 && version < FirstWithStates) || (types.Length > 0 && version < FirstWithTypes))
        {
            throw new KafkaClientException(
                $"the broker at {connection.Address.Text} does not report group states or types", isRetriable: false);
        }

        var request = new ListGroupsRequest { StatesFilter = states, TypesFilter = types };
        var response = await connection.AskAsync(request, cancellationToken, version);
        KafkaError.ThrowIf(response.ErrorCode);
        return response.Groups;
    }

    // Returns null if the broker does not know this protocol, or the group does not use it.
    private static async Task<GroupDescription?> TryDescribeConsumerGroupAsync(
        KafkaConnection connection, string groupId, CancellationToken cancellationToken)
    {
        if (connection.Served.Find<ConsumerGroupDescribeRequest>() is not { } version)
        {
            return null;
        }

        var request = new ConsumerGroupDescribeRequest { GroupIds = [groupId] };
        var response = await connection.AskAsync(request, cancellationToken, version);
        var group = Only(response.Groups);
        if (group.ErrorCode is ErrorCode.GroupIdNotFound or ErrorCode.UnsupportedVersion)
        {
            return null;
        }

        KafkaError.ThrowIf(group.ErrorCode, group.ErrorMessage);
        var members = Array.ConvertAll(group.Members, member => new GroupMember(
            member.MemberId,
            member.InstanceId,
            member.ClientId,
            member.ClientHost,
            PartitionsOf(member.Assignment))
        {
            Epoch = member.MemberEpoch,
            TargetAssignment = PartitionsOf(member.TargetAssignment),
        });
        return new GroupDescription(
            groupId, ConsumerType, group.GroupState, "consumer", group.AssignorName, connection.Address, members)
        {
            Epoch = group.GroupEpoch,
            TargetEpoch = group.AssignmentEpoch,
        };

        static TopicPartition[] PartitionsOf(ConsumerGroupDescribeResponse.Assignment assignment) =>
            [.. assignment.TopicPartitions.SelectMany(
                topic => topic.Partitions, (topic, partition) => new TopicPartition(topic.TopicName, partition))];
    }

    private static async Task<GroupDescription> DescribeClassicGroupAsync(
        KafkaConnection connection, string groupId, CancellationToken cancellationToken)
    {
        var request = new DescribeGroupsRequest { Groups = [groupId] };
        var response = await connection.AskAsync(request, cancellationToken);
        var group = Only(response.Groups);
        KafkaError.ThrowIf(group.ErrorCode, group.ErrorMessage);
        // Before version 6 a broker reports a missing group as dead.
        if (group.GroupState == "Dead" && group.Members.Length == 0)
        {
            KafkaError.ThrowIf(ErrorCode.GroupIdNotFound);
        }

        var members = Array.ConvertAll(group.Members, member => new GroupMember(
            member.MemberId,
            member.GroupInstanceId,
            member.ClientId,
            member.ClientHost,
            group.ProtocolType == "consumer" ? ConsumerProtocol.ReadAssignment(member.MemberAssignment) : []));
        return new GroupDescription(
            groupId, ClassicType, group.GroupState, group.ProtocolType, group.ProtocolData, connection.Address, members);
    }

    private static T Only<T>(T[] answers) =>
        answers.Length == 1 ? answers[0] : throw new KafkaClientException(
            "the broker's response does not match the request", isRetriable: false);
}
