using System.Globalization;
using System.Text.Json;
using Tansu.Client;
using Tansu.Client.Operations;
using Tansu.Tool.Terminal;
using static Tansu.Tool.Terminal.ValueText;

namespace Tansu.Tool.Operations;

/// <summary>Runs `tansu lake status`.</summary>
internal sealed class LakeStatusCommand(OperationClient operations, CommandOutput output, bool failsOnProblem = false)
{
    private const string VectorsNote = "  # If the table has deletion vectors, use Spark or Trino instead.";

    /// <summary>Shows the tables of these topics, or all. Their problems are failures only on request.</summary>
    /// <exception cref="KafkaClientException">The broker does not know tables.</exception>
    public async Task RunAsync(string[] topics, CancellationToken cancellationToken)
    {
        var all = await operations.RunAsync(new ListTables(), cancellationToken);
        var tables = Array.FindAll(all, table => topics.Length == 0 || topics.Contains(table.Topic));
        var rows = new TextTable("TOPIC", "FORMAT", "MODE", "LAG", "ROWS", "FILES", "SIZE", "DEAD LETTERS", "LAST COMMIT", "BROKER", "LOCATION");
        foreach (var table in tables)
        {
            DateTimeOffset? committed =
                table.LastCommitMs is { } ms ? DateTimeOffset.FromUnixTimeMilliseconds(ms) : null;
            rows.Add(
                table.Topic,
                table.Format,
                table.Mode,
                Number(table.Lag),
                Number(table.Rows),
                Number(table.Files),
                SizeOf(table.Bytes),
                Number(table.DeadLetters),
                committed?.ToString("yyyy-MM-dd'T'HH:mm:ss'Z'", CultureInfo.InvariantCulture),
                table.Broker is { } id ? Number(id) : "",
                table.Location ?? "");
        }

        output.Table(rows);
        var written = Array.FindAll(tables, static table => table.Location is not null);
        output.Document(json =>
        {
            json.WriteReport("tables", tables);
            json.WriteObjects("queries", written, table =>
            {
                json.WriteString("topic", table.Topic);
                json.WriteString("python", string.Join('\n', QueryOf(table)));
            });
        });
        foreach (var table in output.Columns is null ? [] : written.DistinctBy(static table => table.Format))
        {
            output.Line();
            output.Line($"To query {table.Topic} in Python:");
            Array.ForEach(QueryOf(table), output.Line);
        }

        Array.ForEach(output.IsJson ? [] : tables, Explain);
        if (failsOnProblem && tables.Count(static table => table.Problem is { Length: > 0 }) is > 0 and var count)
        {
            output.Fail(count == 1 ? "1 table has a problem" : $"{count} tables have a problem");
        }

        foreach (var topic in topics.Except(all.Select(static table => table.Topic)))
        {
            output.Fail(
                $"topic {topic} has no table that you are authorized to see", $" `tansu config set --topic {topic} "
                + "tansu.lake=iceberg` creates one.");
        }

        if (all.Length + topics.Length == 0)
        {
            output.Line("No topic has a table that you are authorized to see. "
                + "`tansu config set --topic NAME tansu.lake=iceberg` creates one.");
        }
    }

    private static string[] QueryOf(TableStatus table)
    {
        var location = $"\"{JsonEncodedText.Encode(table.Location!)}\"";
        return table.Format switch
        {
            "iceberg" =>
                ["from pyiceberg.table import StaticTable", $"StaticTable.from_metadata({location}).scan().to_arrow()"],
            "delta" =>
            [
                "from deltalake import DeltaTable" + (table.Mode == "append" ? "" : VectorsNote),
                $"DeltaTable({location}).to_pyarrow_table()",
            ],
            _ => ["from pyarrow.dataset import dataset", $"dataset({location}).to_table()"],
        };
    }

    private void Explain(TableStatus table)
    {
        if (table.Problem is { Length: > 0 } problem)
        {
            output.Notice($"table {table.Topic}: {problem}");
        }

        if (table.ExpiredLag > 0)
        {
            output.Notice(
                $"table {table.Topic}: {table.ExpiredLag} offsets are past retention but not yet in the table");
        }

        if (table is { DeadLetters: > 0, Mode: "upsert" })
        {
            output.Notice($"table {table.Topic}: a key whose newest record is a dead letter has no row");
        }
    }
}
