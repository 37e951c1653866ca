using Tansu.Adapters.Stores;
using Tansu.Broker.Core;
using Tansu.Broker.Operations;
using Tansu.Client.Operations;
using Tansu.Domain;
using Tansu.Engine;
using Tansu.Engine.Lake;
using Tansu.Engine.Restoring;
using Tansu.Tool.Terminal;

namespace Tansu.Web.Surveys;

/// <summary>Prices the bytes that the whole cluster keeps, which any broker knows. Safe for any thread.</summary>
internal sealed class StorageCosts(
    Cluster cluster, TopicDirectory directory, string storeDescription, TimeProvider clock)
{
    private const string Records = "stored records";
    private const string Past = "stored history, estimated";

    /// <summary>An estimate of the history takes some dozen requests, so questions share it for this time.</summary>
    private static readonly TimeSpan EstimateAge = TimeSpan.FromMinutes(5);

    private static readonly TimeSpan StateAge = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan Patience = TimeSpan.FromSeconds(4);

    private readonly Lock _lock = new();
    private Task<HistoryStatus>? _estimate;
    private long _estimatedAt;

    /// <summary>The costs of a month in which the stored bytes stay as they are.</summary>
    /// <exception cref="Client.KafkaClientException">The store does not answer.</exception>
    public async Task<SurveyReport> ReportAsync()
    {
        if (!await directory.CatchUpAsync(StateAge, cluster.Shards))
        {
            throw OperationRefusal.Of("the broker cannot read the store");
        }

        var topics = cluster.Shards.SelectMany(static shard => shard.Replica.Current.State.Partitions)
            .GroupBy(static one => one.Key.TopicId, static one => PartitionModule.sizeBytes(one.Value))
            .Select(static sizes => sizes.Sum() / StorePrices.GigabyteBytes)
            .DefaultIfEmpty()
            .ToArray();
        var store = cluster.DataStore?.Connection.Description ?? storeDescription;
        List<CostReport> costs = [Cost(Records, topics.Sum(), "storage", store)];
        List<SavingReport> savings =
        [
            new("half the retention of the largest topic", "Its older records are deleted.", Records, topics.Max() / 2),
        ];
        if (cluster.DataStore is null && costs[0].Price > StorePrices.S3.Storage)
        {
            var saved = topics.Sum() * (1 - (StorePrices.S3.Storage / costs[0].Price));
            savings.Add(new("--data-store s3://…", "Old records are then read from S3.", Records, saved));
        }

        if (await TryEstimateAsync() is { } history)
        {
            costs.Add(Cost(Past, history.Bytes / StorePrices.GigabyteBytes, "storage", store));
            var half = HistoryText.Length((long)cluster.History.Length.TotalMilliseconds / 2);
            savings.Add(new(
                $"a recovery window of {half}", "Older mistakes cannot be undone.", Past, costs[^1].Quantity / 2));
        }

        if (cluster.Standby?.Stores.Other is { } standby)
        {
            var gigabytes = costs.Sum(static cost => cost.Quantity);
            costs.Add(Cost("stored in the standby", gigabytes, "standby-storage", standby.DataUrl ?? standby.Name));
        }

        costs.AddRange(
            from topic in TableHealth.TopicsOf(cluster.Catalog)
            let table = LakeRules.reportOf(cluster.Catalog, topic)
            where table.TableBytes > 0
            let gigabytes = table.TableBytes / StorePrices.GigabyteBytes
            select Cost("stored tables", gigabytes, "lake-storage", table.TableLake));
        return new() { Costs = [.. costs], Savings = [.. savings] };
    }

    private static CostReport Cost(string item, double gigabytes, string priceName, string store) =>
        new(item, gigabytes, "GB", priceName, StorePrices.Of(store).Storage, StorePrices.Of(store).Source);

    /// <summary>Estimates the history; null if the cluster has none, or if the estimate takes long.</summary>
    private async Task<HistoryStatus?> TryEstimateAsync()
    {
        Task<HistoryStatus> estimate;
        lock (_lock)
        {
            var isOld = clock.GetElapsedTime(_estimatedAt) > EstimateAge;
            if (_estimate is null or { IsFaulted: true } || (_estimate.IsCompleted && isOld))
            {
                _estimatedAt = clock.GetTimestamp();
                _estimate = Task.Run(() => cluster.History.DescribeAsync(CancellationToken.None));
            }

            estimate = _estimate;
        }

        await ((Task)estimate).WaitAsync(Patience).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        return estimate.IsCompletedSuccessfully ? await estimate : null;
    }
}
