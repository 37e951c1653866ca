using System.Buffers;
using System.Text.Json;
using System.Text.Unicode;
using Tansu.Client;
using Tansu.Codec.Records;
using Tansu.CommandLine;
using Tansu.Tool.Records;
using Tansu.Tool.Terminal;
using Tansu.Web.Http;

namespace Tansu.Web.WebConsole;

/// <summary>Applies the parameters `where`, `fields` and `csv` of a request for records, as the tool's flags.</summary>
/// <param name="request">The request.</param>
/// <param name="json">Gets the cells, the lines of CSV and the notes.</param>
/// <param name="maxBytes">The most memory for a line of CSV.</param>
internal sealed class ScanFields(HttpRequest request, Utf8JsonWriter json, int maxBytes)
{
    /// <summary>A column of the list shows less than this.</summary>
    private const int CellBytes = 256;

    /// <summary>The end of the year 9999.</summary>
    private const long MaxNowMs = 253_402_300_799_999;

    private readonly JsonAnswer.LimitedBuffer _line = new(maxBytes);

    public FieldQuery Query { get; } = new(
        Parse(request, "where", FieldSyntax.Conditions),
        Parse(request, "fields", FieldSyntax.Paths),
        WantsCsv(request),
        request.Parameter("now") is null ? null : request.Number("now", 0, MaxNowMs));

    /// <summary>Whether each record is a line of CSV.</summary>
    public bool IsCsv { get; } = WantsCsv(request);

    /// <summary>Whether a request reads fields, for which its records are decoded.</summary>
    public static bool AreAskedBy(HttpRequest request) =>
        request.Parameter("where") is { Length: > 0 } || request.Parameter("fields") is { Length: > 0 }
        || WantsCsv(request);

    /// <summary>Writes a record as a string with its line of CSV.</summary>
    public void WriteCsv(TopicPartition source, in Record decoded)
    {
        _line.Clear();
        Query.Row.WriteCsv(_line, source, decoded);
        json.WriteStringValue(_line.ToArray());
    }

    /// <summary>Writes the beginning of each column as the property `fields`, if there are columns.</summary>
    public void WriteCells(TopicPartition source, in Record decoded)
    {
        if (Query.Row.Columns.Length == 0)
        {
            return;
        }

        json.WriteStartArray("fields");
        foreach (var column in Query.Row.Columns)
        {
            if (!Query.Row.TryRead(column, source, decoded, out var cell))
            {
                json.WriteNullValue();
                continue;
            }

            // Cut between characters.
            var length = Math.Min(cell.Length, CellBytes);
            while (!Utf8.IsValid(cell[..length]))
            {
                length--;
            }

            json.WriteStringValue(cell[..length]);
        }

        json.WriteEndArray();
    }

    /// <summary>Writes the headings of the columns, and the notes if any record has been scanned.</summary>
    public void WriteSummary()
    {
        if (IsCsv)
        {
            var heading = new ArrayBufferWriter<byte>();
            Query.Row.WriteCsvHeading(heading);
            json.WriteString("heading", heading.WrittenSpan);
        }
        else if (Query.Row.Columns.Length > 0)
        {
            json.WriteStrings("columns", Array.ConvertAll(Query.Row.Columns, static column => column.Text));
        }

        if (Query.HasScanned)
        {
            json.WriteObjects("fieldNotes", Query.Notes(), note =>
            {
                json.WriteString("subject", note.Subject);
                json.WriteBoolean("found", note.IsFound);
                json.WriteString("text", note.Text);
            });
        }
    }

    private static bool WantsCsv(HttpRequest request) => request.Parameter("csv") == "true";

    private static T[] Parse<T>(HttpRequest request, string parameter, Func<string, T[]> read)
    {
        try
        {
            return request.Parameter(parameter) is { Length: > 0 } text ? read(text) : [];
        }
        catch (FormatException wrong)
        {
            throw new FormatException($"\"{parameter}\" is invalid: {wrong.Message}", wrong);
        }
    }
}
