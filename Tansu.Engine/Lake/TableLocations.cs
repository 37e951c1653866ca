using System.Runtime.CompilerServices;
using Tansu.Adapters.Threads;
using Tansu.Domain;
using Tansu.Lake.Storage;
using Tansu.Lake.Writing;

namespace Tansu.Engine.Lake;

/// <summary>Finds the places that an external catalog has chosen for tables.</summary>
public static class TableLocations
{
    private const int ParallelReads = 16;

    /// <summary>The status of tables is needed most while the lake is away.</summary>
    private static readonly TimeSpan MostWait = TimeSpan.FromSeconds(2);

    /// <summary>A table that moves gets a new report, so a location is read once for each.</summary>
    private static readonly ConditionalWeakTable<TableReport, string> Known = [];

    /// <summary>The URL of a table's files, or of its usual folder while that is unknown; null without files.</summary>
    public static string? Of(TableHealth table) => Known.TryGetValue(table.Report, out var url) ? url
        : table.Report.TableLake.Length > 0 ? $"{table.Report.TableLake}/{table.Topic.Name}"
        : null;

    /// <summary>Reads the unknown locations, as far as the lake answers in time. Never fails.</summary>
    public static async Task ReadAsync(LakeConnection? lake, TableHealth[] tables, TimeProvider clock)
    {
        if (lake is not { Catalog: not null, Files: var files })
        {
            return;
        }

        using var limit = new CancellationTokenSource(MostWait, clock);
        var reading = Parallel.ForEachAsync(
            tables.Where(table => table.Config.LakeFormat == "iceberg" && table.Report.TableLake == files.Url
                && !Known.TryGetValue(table.Report, out _)),
            new ParallelOptions { MaxDegreeOfParallelism = ParallelReads, CancellationToken = limit.Token },
            async (one, token) => Known.TryAdd(one.Report, await Table.LocateAsync(files, one.Topic.Name, token)));
        await reading.WaitAsync(limit.Token).Settled();
    }
}
