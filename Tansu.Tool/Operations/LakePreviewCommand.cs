using System.Text.Json;
using Tansu.Client.Operations;
using Tansu.CommandLine;
using Tansu.Tool.Terminal;

namespace Tansu.Tool.Operations;

/// <summary>Runs `tansu lake preview`.</summary>
internal sealed class LakePreviewCommand(OperationClient operations, CommandOutput output)
{
    private const int CellLength = 40;

    /// <summary>Shows the columns and the first rows. Problems of the table are notices, and no failures.</summary>
    public async Task RunAsync(ClientTask.ShowPreview task, CancellationToken cancellationToken)
    {
        var configs = new Dictionary<string, string>();
        Array.ForEach(task.configs, config => configs[config.Name] = config.Value!);
        var preview = await operations.RunAsync(new PreviewTable(task.topic, configs, task.rows), cancellationToken);
        output.Document(json => json.WriteReport("preview", preview));
        if (output.IsJson)
        {
            return;
        }

        var columns = new TextTable("COLUMN", "TYPE");
        Array.ForEach(preview.Columns, column => columns.Add(column.Name, column.Type));
        output.Table(columns);

        string[] shown = [.. preview.Columns.Select(static column => column.Name)
            .Where(name => name is not ("kafka_timestamp" or "kafka_headers")
                && preview.Rows.Any(row => row.TryGetProperty(name, out _)))];
        var rows = new TextTable(shown);
        Array.ForEach(preview.Rows, row => rows.Add(Array.ConvertAll(shown, name => CellOf(row, name))));
        output.Line();
        output.Table(rows);
        output.Line();
        output.Line($"Format {preview.Format}, mode {preview.Mode}. Records read: {preview.Records}, "
            + $"dead letters: {preview.DeadLetters}. Nothing was written.");
        Array.ForEach(preview.Problems, output.Notice);
        if (HintFor(preview) is { } hint)
        {
            output.Line(hint);
        }
    }

    private static string? CellOf(JsonElement row, string name) => row.TryGetProperty(name, out var value)
        ? value.ToString() is var text && text.Length > CellLength
            ? string.Concat(text.EnumerateRunes().Take(CellLength - 3)) + "..."
            : text
        : null;

    private static string? HintFor(TablePreviewReport preview) => preview switch
    {
        { Records: 0 } => "The topic has no records yet, so its columns cannot be determined.",
        _ when preview.Columns.Count(static column => column.Name is "op" or "after") == 2 =>
            "The values look like change events: try --config tansu.lake.mode=cdc.",
        { Columns: [_, _, _, _, _, { Name: "value", Type: "string" }], Rows: [var first, ..] }
            when CellOf(first, "value") is ['{', ..] =>
            "The values look like JSON: try --config tansu.lake.schema=infer.",
        _ => null,
    };
}
