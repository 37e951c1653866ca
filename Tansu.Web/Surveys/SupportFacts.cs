using System.Runtime.InteropServices;
using Tansu.Broker.Settings;
using Tansu.Client.Operations;
using Tansu.CommandLine;
using Tansu.Engine;
using Tansu.Engine.Work;
using Tansu.Web.Http;
using Tansu.Web.WebConsole;

namespace Tansu.Web.Surveys;

/// <summary>Collects this broker's part of a support bundle, without a request to the store.</summary>
internal sealed class SupportFacts(
    Cluster cluster, BrokerSettings settings, string storeDescription, BrokerMetrics metrics)
{
    private const int MostSeries = 100;

    /// <summary>The flags whose texts are shown. Any other text may be a secret, also that of a future flag.</summary>
    private static readonly BrokerFlag[] Harmless = [BrokerFlags.ClusterId, BrokerFlags.Rack];

    public async Task<SupportReport> ReportAsync(string name)
    {
        var listeners = settings.Listeners;
        var facts = new Dictionary<string, string>
        {
            ["version"] = ProgramVersion.Text,
            ["commit"] = ProgramVersion.Commit,
            ["system"] = $"{RuntimeInformation.OSDescription}, {RuntimeInformation.ProcessArchitecture}",
            ["runtime"] = RuntimeInformation.FrameworkDescription,
            ["processors"] = $"{Environment.ProcessorCount}",
            ["heapLimitBytes"] = $"{GC.GetGCMemoryInfo().TotalAvailableMemoryBytes}",
            ["clusterId"] = cluster.ClusterId,
            ["formatLevel"] = $"{cluster.Catalog.Level}",
            ["shards"] = $"{cluster.Shards.Count}",
            ["store"] = storeDescription,
            ["listeners"] = string.Join(',', listeners.Select(static one => one.Format(one.Address))),
            ["advertisedListeners"] = string.Join(',', listeners.Select(static one => one.Format(one.Told))),
            ["stateIndexBytes"] = $"{cluster.StateBudget.Size.IndexBytes}",
            ["stateLastingBytes"] = $"{cluster.StateBudget.Size.LastingBytes}",
            ["stateLimitBytes"] = $"{cluster.StateBudget.CapacityBytes}",
        };
        var flags = settings.Options.Given.ToDictionary(
            static given => given.Key, static given => TextOf(given.Key, given.Value));
        return new(name, facts, flags, RecentWarnings.OfProcess.Texts(), await SeriesAsync(cluster.Work, metrics));
    }

    private static string TextOf(string flag, object? value) => value switch
    {
        null => "none",
        TimeSpan time => $"{(long)time.TotalMilliseconds}ms",
        bool or int or long or Enum => $"{value}".ToLowerInvariant(),
        Endpoint endpoint => endpoint.Text,
        HttpAddress address => address.Url,
        string text when Array.Exists(Harmless, one => one.Name == flag) => text,
        _ => "(set)",
    };

    private static async Task<string[]> SeriesAsync(WorkBudget work, BrokerMetrics metrics)
    {
        try
        {
            return await work.RunAsync<string[]>(() => new(Shorten(metrics.Write())), CancellationToken.None);
        }
        catch (Exception refusal) when (refusal is WorkTooLargeException or WorkBusyException)
        {
            return [refusal.Message];
        }
    }

    /// <summary>Keeps the first series of each metric. Histograms keep their sums and counts.</summary>
    private static string[] Shorten(string page) =>
    [
        .. page.Split('\n', StringSplitOptions.RemoveEmptyEntries)
            .GroupBy(static line => line[..line.AsSpan().IndexOfAny('{', ' ')])
            .Where(static metric => metric.Key != "#" && !metric.Key.EndsWith("_bucket", StringComparison.Ordinal))
            .SelectMany(static metric => metric.Take(MostSeries)),
    ];
}
