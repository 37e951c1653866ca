using Tansu.Client;
using Tansu.Codec;
using Tansu.Tool.Terminal;
using ListedGroup = Tansu.Codec.Messages.ListGroupsResponse.ListedGroup;

namespace Tansu.Tool.Admin;

/// <summary>Finds the groups that have committed offsets for a topic, or a member to which it is assigned.</summary>
internal sealed class TopicReaders(KafkaClient client, CommandOutput output, string topic)
{
    private readonly KafkaAdmin _admin = new(client);

    /// <summary>Returns the readers among these groups, and reports each group that cannot be checked.</summary>
    /// <exception cref="KafkaClientException">The topic does not exist, or no broker responds.</exception>
    public async Task<ListedGroup[]> AmongAsync(ListedGroup[] groups, CancellationToken cancellationToken)
    {
        await RequireTopicAsync(cancellationToken);
        var offsets = await _admin.TryGroupOffsetsAsync(groups, cancellationToken);
        var readers = new List<ListedGroup>();
        var checks = client.PipelineAsync(
            groups, group => ReadsAsync(group, offsets.GetValueOrDefault(group.GroupId), cancellationToken));
        await foreach (var (group, reads) in checks)
        {
            try
            {
                if (await reads)
                {
                    readers.Add(group);
                }
            }
            catch (KafkaClientException failure) when (failure.Code == ErrorCode.GroupIdNotFound)
            {
                // The group was deleted after it was listed.
            }
            catch (KafkaClientException failure) when (failure.Error is not null)
            {
                output.Fail($"group {group.GroupId}: {failure.Message}");
            }
        }

        return [.. readers];
    }

    private async Task<bool> ReadsAsync(
        ListedGroup group, IReadOnlyDictionary<TopicPartition, CommittedOffset>? offsets, CancellationToken token)
    {
        offsets ??= await _admin.GroupOffsetsAsync(group.GroupId, group.GroupType == KafkaAdmin.ShareType, token);
        if (offsets.Keys.Any(IsOfTopic))
        {
            return true;
        }

        return group.GroupState != "Empty"
            && (await _admin.DescribeGroupAsync(group.GroupId, token)).Members
                .Any(member => member.Assignment.Any(IsOfTopic));
    }

    private bool IsOfTopic(TopicPartition partition) => partition.Topic == topic;

    // An empty list for a mistyped name would suggest that the topic is unused.
    private async Task RequireTopicAsync(CancellationToken cancellationToken)
    {
        var metadata = await client.RetryAsync(token => client.MetadataAsync([topic], token), cancellationToken);
        try
        {
            metadata.Topic(topic);
        }
        catch (KafkaClientException failure) when (failure.Error is { } error)
        {
            var isUnknown = error.Code == ErrorCode.UnknownTopicOrPartition;
            var hint = isUnknown ? await NameHints.ForTopicAsync(client, topic, cancellationToken) : "";
            throw new KafkaClientException(
                $"topic {topic}: {failure.Message}{(hint.Length > 0 ? "." : "")}{hint}", isRetriable: false);
        }
    }
}
