using System.Text.Encodings.Web;
using System.Text.Json;
using Tansu.Codec.Text;

namespace Tansu.Tool.Terminal;

/// <summary>
/// The output of a command: tables or a JSON document to standard output, and a line for each failure to standard
/// error. Control characters are escaped, so callers pass names from clients as they are.
/// </summary>
internal sealed class CommandOutput(TextWriter output, TextWriter errors, bool json)
{
    private static readonly JsonWriterOptions Readable = new()
    {
        Indented = true,
        NewLine = "\n",
        // The output goes to a terminal or a program, never into a web page.
        Encoder = JavaScriptEncoder.UnsafeRelaxedJsonEscaping,
    };

    private readonly Lock _noticing = new();

    /// <summary>Whether the output is JSON.</summary>
    public bool IsJson => json;

    /// <summary>The width of the terminal that shows the text; null for JSON, a pipe or a file.</summary>
    public int? Columns => json ? null : Screen.ColumnsOf(output);

    /// <summary>An open object that gets the document's properties; null to print the document.</summary>
    public Utf8JsonWriter? Into { get; init; }

    /// <summary>Whether any failure was reported.</summary>
    public bool HasFailed { get; private set; }

    /// <summary>Whether a plan has shown a change that was not made.</summary>
    public bool HasPendingChange { get; private set; }

    /// <summary>Ends a plan that was not applied.</summary>
    /// <param name="line">The line for people, which says how to apply it.</param>
    /// <param name="changesAnything">Whether applying it would make a difference.</param>
    public void EndPlan(string line, bool changesAnything = true)
    {
        HasPendingChange |= changesAnything;
        Line(line);
    }

    /// <summary>Reports a failure.</summary>
    /// <param name="what">The failure and its reason.</param>
    /// <param name="hint">A further sentence, with a blank before it.</param>
    public void Fail(string what, string hint = "")
    {
        HasFailed = true;
        Notice($"{what.ReplaceLineEndings(" ")}{(hint.Length > 0 ? "." : "")}{hint}");
    }

    /// <summary>Writes a line that is no failure to standard error. Safe for several threads.</summary>
    public void Notice(string text)
    {
        lock (_noticing)
        {
            WriteLine(errors, $"tansu: {text}");
        }
    }

    /// <summary>Writes a line for people. Does nothing for JSON output.</summary>
    public void Line(string text = "")
    {
        if (!json)
        {
            WriteLine(output, text);
        }
    }

    /// <summary>Writes text that has its line ends already.</summary>
    public void Verbatim(string? text) => output.Write(ControlCharacters.EscapeLines(text ?? ""));

    /// <summary>Writes a table for people. Does nothing for JSON output, or if the table has no rows.</summary>
    public void Table(TextTable table)
    {
        if (!json && !table.IsEmpty)
        {
            output.Write(table.Format(Columns ?? int.MaxValue));
        }
    }

    /// <summary>Writes the JSON document, an object. Does nothing for text output.</summary>
    /// <param name="write">Writes the object's properties.</param>
    public void Document(Action<Utf8JsonWriter> write)
    {
        if (!json)
        {
            return;
        }

        if (Into is not null)
        {
            write(Into);
            return;
        }

        Verbatim(JsonOutput.Text(JsonOutput.ObjectOf(write), Readable) + "\n");
    }

    private static void WriteLine(TextWriter writer, string line) =>
        writer.WriteLine(ControlCharacters.EscapeLine(line));
}
