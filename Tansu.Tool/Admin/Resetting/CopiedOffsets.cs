using Tansu.Client;
using Tansu.Codec;
using Tansu.CommandLine;
using Tansu.Tool.Terminal;

namespace Tansu.Tool.Admin;

/// <summary>Finds the offsets for `tansu group reset-offsets --to-group`, and says which ones it leaves out.</summary>
internal sealed class CopiedOffsets(KafkaClient client, CommandOutput output)
{
    /// <summary>Finds a group's committed offsets, or a share group's start offsets.</summary>
    /// <param name="source">The group.</param>
    /// <param name="topics">The wanted partitions; empty for all.</param>
    /// <param name="cancellationToken">Cancels the operation.</param>
    /// <exception cref="KafkaClientException">The group does not exist, or has none of these offsets.</exception>
    public async Task<Dictionary<TopicPartition, long>> FindAsync(
        string source, TopicScope[] topics, CancellationToken cancellationToken)
    {
        var named = topics.Length == 0
            ? null
            : await new PositionLookup(client).PartitionsOfAsync(topics, cancellationToken);
        var offsets = (await ReadAsync(source, cancellationToken))
            .Where(one => named?.Contains(one.Key) != false)
            .ToDictionary(static one => one.Key, static one => one.Value.Offset);
        if (offsets.Count == 0)
        {
            throw new KafkaClientException(
                $"group {source} has no committed offsets to copy{(named is null ? "" : " in these partitions")}",
                isRetriable: false);
        }

        if (named?.Count - offsets.Count is > 0 and var missing)
        {
            output.Notice($"partitions in which group {source} has no committed offset are unchanged: {missing}");
        }

        return offsets;
    }

    private async Task<IReadOnlyDictionary<TopicPartition, CommittedOffset>> ReadAsync(
        string source, CancellationToken cancellationToken)
    {
        try
        {
            var admin = new KafkaAdmin(client);
            var group = await admin.DescribeGroupAsync(source, cancellationToken);
            return await admin.GroupOffsetsAsync(source, group.Type == KafkaAdmin.ShareType, cancellationToken);
        }
        catch (KafkaClientException failure) when (failure.Error is not null)
        {
            var hint = failure.Code == ErrorCode.GroupIdNotFound
                ? await NameHints.ForGroupAsync(client, source, cancellationToken)
                : "";
            throw new KafkaClientException($"group {source}: {failure.Message}.{hint}", isRetriable: false);
        }
    }
}
