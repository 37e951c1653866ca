using Tansu.Domain;
using Tansu.Engine;
using Tansu.Engine.Lake;

namespace Tansu.Web.Http;

/// <summary>
/// Metrics of tables. The writer of a table reports it, or else the controller, so that sums over brokers are right.
/// </summary>
internal static class TableMetrics
{
    /// <summary>The most tables that a broker reports: those with a problem or the largest lag.</summary>
    private const int MaxTables = 2_000;

    /// <summary>Writes the metrics.</summary>
    public static void Write(PrometheusText text, Cluster cluster, long nowMs)
    {
        var nodes = cluster.Nodes;
        var reports = cluster.ReportsForNode();
        var tables = (
            from topic in TableHealth.TopicsOf(cluster.Catalog)
            let writer = nodes.TableWriterOf(cluster.Catalog, topic)
            where reports && (writer ?? Placement.controller(nodes.Maintainers)) == cluster.Self.Id
            let table = cluster.TableOf(topic, nowMs)
            orderby table.Problem is null, table.Lag descending
            select table).Take(MaxTables).ToArray();

        void Gauge(string name, string help, Func<TableHealth, double> value)
        {
            text.Gauge(name, help);
            Array.ForEach(tables, table => text.Sample(value(table), ("topic", table.Topic.Name)));
        }

        Gauge("tansu_lake_lag",
            "Offsets of committed records not yet written to the topic's table.", static table => table.Lag);
        Gauge("tansu_lake_expired_lag", "Offsets in tansu_lake_lag that are past retention.", static table => table.ExpiredLag);
        Gauge("tansu_lake_behind_seconds", "How long the table has been behind its topic, as seen by maintenance runs.", static table => table.BehindMs / 1000);
        Gauge("tansu_lake_missed_offsets", "Offsets deleted before they were written to the table.", static table => table.Report.TableMissed);
        Gauge("tansu_lake_failing", "1 if the table cannot be written, is behind or is incomplete; `tansu lake status` shows the cause.", static table => table.Problem is null ? 0 : 1);
        Gauge("tansu_lake_rows", "Rows in the table.", static table => table.Report.TableRows);
        Gauge("tansu_lake_files", "Files that a reader of the table opens.", static table => table.Report.TableFiles);
        Gauge("tansu_lake_bytes", "Total size of the table's files.", static table => table.Report.TableBytes);
        Gauge("tansu_lake_dead_letters", "Records that went to the dead-letter table.", static table => table.Report.TableDeadLetters);
    }
}
