using Tansu.Client.Operations;
using Tansu.Codec;
using DescribedTransaction = Tansu.Codec.Messages.DescribeTransactionsResponse.TransactionStateData;
using ListedGroup = Tansu.Codec.Messages.ListGroupsResponse.ListedGroup;

namespace Tansu.Client;

/// <content>
/// Lists that are too large for one response. Tansu keeps idle groups and transactional ids in its store, so it can
/// have more than fit into its memory. It closes the connection of a request for all of them.
/// </content>
internal sealed partial class KafkaAdmin
{
    /// <summary>A broker that restarts closes one connection. A response that is too large closes each.</summary>
    private const int DisconnectsBeforePieces = 2;

    /// <summary>Returns a group in the form of ListGroups.</summary>
    public static ListedGroup ListedOf(GroupRow row) =>
        new() { GroupId = row.Group, GroupType = row.Type, GroupState = row.State, ProtocolType = row.ProtocolType };

    /// <summary>Whether a group passes the filters of ListGroups.</summary>
    public static bool Passes(GroupRow row, string[] states, string[] types) =>
        (states.Length == 0 || states.Contains(row.State, StringComparer.OrdinalIgnoreCase))
        && (types.Length == 0 || types.Contains(row.Type, StringComparer.OrdinalIgnoreCase));

    /// <summary>Describes those of some transactional ids that exist. Any Tansu broker knows all of them.</summary>
    public async Task<DescribedTransaction[]> DescribeAtAnyBrokerAsync(string[] ids, CancellationToken token)
    {
        var found = new List<DescribedTransaction>();
        foreach (var some in RequestBatches.Of(ids))
        {
            found.AddRange(await client.RetryAsync(
                async attempt => await DescribeExistingAsync(await client.AnyAsync(attempt), some, attempt), token));
        }

        return [.. found];
    }

    private async Task<T> WholeOrInPiecesAsync<T>(
        Func<CancellationToken, Task<T>> whole, Func<Task<T>> inPieces, CancellationToken cancellationToken)
    {
        var disconnects = 0;
        try
        {
            return await client.RetryAsync(TryWholeAsync, cancellationToken);
        }
        catch (KafkaClientException) when (disconnects == DisconnectsBeforePieces)
        {
            try
            {
                return await inPieces();
            }
            catch (KafkaClientException unsupported) when (unsupported.Code == ErrorCode.UnsupportedVersion)
            {
                return await client.RetryAsync(whole, cancellationToken);
            }
        }

        async Task<T> TryWholeAsync(CancellationToken token)
        {
            try
            {
                return await whole(token);
            }
            catch (KafkaClientException lost) when (lost.IsDisconnect && ++disconnects == DisconnectsBeforePieces)
            {
                throw new KafkaClientException(lost.Message, isRetriable: false, lost);
            }
        }
    }

    private async Task<ListedGroup[]> ListGroupsInPiecesAsync(string[] states, string[] types, CancellationToken token)
    {
        var groups = new List<ListedGroup>();
        await foreach (var page in new ReadGroupPage(WithLag: false, Topic: null).AllAsync(new(client), token))
        {
            groups.AddRange(page.Rows.Where(row => Passes(row, states, types)).Select(ListedOf));
        }

        return [.. groups];
    }

    private async Task<DescribedTransaction[]> ListTransactionsInPiecesAsync(string[] states, CancellationToken token)
    {
        var found = new List<DescribedTransaction>();
        await foreach (var page in new ReadTransactionPage().AllAsync(new(client), token))
        {
            var described = await DescribeAtAnyBrokerAsync(page.Rows, token);
            found.AddRange(described.Where(one => states.Length == 0 || states.Contains(one.TransactionState)));
        }

        return [.. found];
    }

    /// <summary>Asks for a group's offset in every partition of the cluster.</summary>
    private async Task<IReadOnlyDictionary<TopicPartition, CommittedOffset>?> CommittedInPiecesAsync(
        string groupId, bool requireStable, CancellationToken token)
    {
        var found = new Dictionary<TopicPartition, CommittedOffset>();
        var outline = await client.RetryAsync(client.OutlineAsync, token);
        foreach (var some in RequestBatches.Of(ClusterOutline.PartitionsOf(outline.Topics)))
        {
            var piece = await client.RetryAsync(
                attempt => FetchCommittedAsync(groupId, some, requireStable, attempt), token);
            if (piece is null)
            {
                return null;
            }

            foreach (var (partition, offset) in piece)
            {
                found[partition] = offset;
            }
        }

        return found;
    }
}
