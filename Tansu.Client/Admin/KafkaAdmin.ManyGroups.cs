using Tansu.Codec;
using Tansu.Codec.Messages;
using Offsets = System.Collections.Generic.Dictionary<Tansu.Client.TopicPartition, Tansu.Client.CommittedOffset>;

namespace Tansu.Client;

/// <content>The offsets of many groups with few requests (KIP-699, KIP-709).</content>
internal sealed partial class KafkaAdmin
{
    /// <summary>A batch whose offsets do not fit into a broker's memory is divided into this many.</summary>
    private const int Parts = 8;

    private const short FirstWithCoordinatorKeys = 4;

    /// <summary>Fetches the offsets of groups, as <see cref="GroupOffsetsAsync"/> does for one.</summary>
    /// <returns>
    /// The offsets by group. A group is missing after any error, and if its broker is too old. Ask for such a group by
    /// itself, which retries and tells the error.
    /// </returns>
    public async Task<Dictionary<string, Offsets>> TryGroupOffsetsAsync(
        IEnumerable<ListGroupsResponse.ListedGroup> groups, CancellationToken cancellationToken)
    {
        var found = new Dictionary<string, Offsets>(StringComparer.Ordinal);
        try
        {
            foreach (var ofKind in groups.GroupBy(static one => one.GroupType == ShareType, static one => one.GroupId))
            {
                foreach (var ids in RequestBatches.Of(ofKind))
                {
                    await FetchAsync(ids, isShare: ofKind.Key);
                }
            }
        }
        catch (KafkaClientException failure) when (failure.Error is not null)
        {
            // The remaining groups are missing.
        }

        return found;

        Task<bool> FetchAsync(string[] ids, bool isShare) => WholeOrInPiecesAsync(
            token => FetchManyAsync(ids, isShare, found, token),
            async () =>
            {
                // A single group is left to the caller, whose request for it can come in pieces.
                foreach (var some in ids.Length == 1 ? [] : ids.Chunk((ids.Length + Parts - 1) / Parts))
                {
                    await FetchAsync(some, isShare);
                }

                return true;
            },
            cancellationToken);
    }

    private static void TryAdd(Dictionary<string, Offsets> found, string groupId, Func<Offsets> read)
    {
        try
        {
            found[groupId] = read();
        }
        catch (KafkaClientException)
        {
            // The group is missing.
        }
    }

    private static async Task FetchStartOffsetsAsync(
        KafkaConnection connection, IEnumerable<string> ids, Dictionary<string, Offsets> found, CancellationToken token)
    {
        var groups = ids.Select(id => new DescribeShareGroupOffsetsRequest.Group { GroupId = id, Topics = null });
        var response = await connection.AskAsync(new DescribeShareGroupOffsetsRequest { Groups = [.. groups] }, token);
        Array.ForEach(response.Groups, group => TryAdd(found, group.GroupId, () => StartOffsetsOf(group)));
    }

    private static async Task FetchCommittedAsync(
        KafkaConnection connection, IEnumerable<string> ids, Dictionary<string, Offsets> found, CancellationToken token)
    {
        var groups = ids.Select(id => new OffsetFetchRequest.OffsetFetchRequestGroup { GroupId = id, Topics = null });
        var request = new OffsetFetchRequest { Groups = [.. groups] };
        var response = await connection.AskAsync(request, token, LastWithTopicNames);
        Array.ForEach(response.Groups, group => TryAdd(found, group.GroupId, () => CommittedOf(group)));
    }

    // Returns false if a broker is too old.
    private async Task<bool> FetchManyAsync(
        string[] ids, bool isShare, Dictionary<string, Offsets> found, CancellationToken token)
    {
        var any = await client.AnyAsync(token);
        var version = any.VersionOf<FindCoordinatorRequest>();
        if (version < FirstWithCoordinatorKeys)
        {
            return false;
        }

        var coordinators = await any.AskAsync(
            new FindCoordinatorRequest { KeyType = (sbyte)CoordinatorType.Group, CoordinatorKeys = ids }, token);
        var known = coordinators.Coordinators.Where(static one => one.ErrorCode == ErrorCode.None);
        foreach (var ofNode in known.GroupBy(static one => one.NodeId, static one => one.Key))
        {
            var connection = await client.CoordinatorAsync(CoordinatorType.Group, ofNode.First(), token);
            if (isShare)
            {
                await FetchStartOffsetsAsync(connection, ofNode, found, token);
            }
            else if (connection.VersionOf<OffsetFetchRequest>(LastWithTopicNames) >= FirstWithGroups)
            {
                await FetchCommittedAsync(connection, ofNode, found, token);
            }
        }

        return true;
    }
}
