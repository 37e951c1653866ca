using System.Text;
using Tansu.Codec.Text;

namespace Tansu.Tool.Terminal;

/// <summary>
/// Escapes the control characters in the tool's output. <c>WriteLine</c> writes exactly one line, whatever its text.
/// <c>Write</c> keeps line feeds and tabs, for tables and JSON, whose parts are escaped already.
/// </summary>
internal sealed class EscapingWriter(TextWriter inner) : TextWriter(inner.FormatProvider)
{
    public override Encoding Encoding => inner.Encoding;

    public override void Write(char value) => Write(value.ToString());

    public override void Write(char[] buffer, int index, int count) => Write(new string(buffer, index, count));

    public override void Write(string? value) => inner.Write(ControlCharacters.EscapeLines(value ?? ""));

    public override void WriteLine() => inner.WriteLine();

    public override void WriteLine(string? value) => inner.WriteLine(ControlCharacters.EscapeLine(value ?? ""));

    public override void Flush() => inner.Flush();
}
