using System.Runtime.InteropServices;
using System.Text.Json;
using Tansu.Adapters.Links;
using Tansu.Tool.Terminal;

namespace Tansu.Web.Charts;

/// <summary>Exchanges the counters for the console's charts with the other brokers. Safe for any thread.</summary>
internal sealed class ClusterCharts(History history, Peers? peers) : IDisposable
{
    /// <summary>The response has all samples as little-endian 64-bit numbers. Other columns need a new name.</summary>
    private const string Service = "charts";

    private static readonly TimeSpan Timeout = TimeSpan.FromSeconds(2);

    /// <summary>Begins to serve this broker's counters.</summary>
    public void Start() => peers?.Serve(Service, (_, _) =>
    {
        long[] values = [.. history.Read().SelectMany(static sample => sample)];
        return Task.FromResult<ReadOnlyMemory<byte>>(MemoryMarshal.AsBytes(values.AsSpan()).ToArray());
    });

    /// <summary>Returns the sum over this broker and all others that respond in time.</summary>
    public async Task<Sum> SumAsync()
    {
        var own = history.Read();
        var others = await Task.WhenAll((peers?.Linked ?? []).Select(AskAsync));
        long[][][] all = [own, .. others.Where(static samples => samples.Length > 0)];
        return new(all.Length, HistorySum.Of(own[^1][0], all));
    }

    /// <summary>Writes the counters of this broker and those of the cluster, each counter as an array.</summary>
    public void Write(Utf8JsonWriter json, Sum sum)
    {
        WriteColumns(json, "history", history.Read(), json.WriteNumberValue);
        WriteColumns(json, "clusterHistory", sum.Samples, value => json.WriteNumberValue(Math.Round(value, 3)));
        json.WriteNumber("chartedBrokers", sum.BrokerCount);
    }

    public void Dispose() => history.Dispose();

    private static void WriteColumns<T>(Utf8JsonWriter json, string name, T[][] samples, Action<T> write)
    {
        json.WriteStartObject(name);
        for (var column = 0; column < History.Columns.Length; column++)
        {
            json.WriteArray(History.Columns[column], samples, sample => write(sample[column]));
        }

        json.WriteEndObject();
    }

    private async Task<long[][]> AskAsync(Peer peer)
    {
        try
        {
            // The response arrives on the thread that reads the connection, on which commits wait.
            var bytes = await peers!.CallAsync(peer, Service, default, Timeout)
                .ConfigureAwait(ConfigureAwaitOptions.ForceYielding);
            return [.. MemoryMarshal.Cast<byte, long>(bytes.Span).ToArray().Chunk(History.Columns.Length)];
        }
        catch (LinkException)
        {
            return [];
        }
    }

    /// <summary>The counters of several brokers together.</summary>
    internal sealed record Sum(int BrokerCount, double[][] Samples);
}
