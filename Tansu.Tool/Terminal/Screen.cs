using System.Text;

namespace Tansu.Tool.Terminal;

/// <summary>Fits text to the width of a terminal.</summary>
internal static class Screen
{
    private const int UsualColumns = 80;

    /// <summary>The indentation of flags, commands and examples in a help text.</summary>
    private const int ItemIndent = 4;

    /// <summary>The width of the terminal behind a writer; null for a pipe or a file.</summary>
    public static int? ColumnsOf(TextWriter writer) =>
        !ReferenceEquals(writer, Console.Out) || Console.IsOutputRedirected
            ? null
            : Math.Max(UsualColumns, Console.WindowWidth);

    /// <summary>Wraps a help text anew. Descriptions stay in their column, and any other text is unchanged.</summary>
    public static string FitHelp(string text, int? columns)
    {
        var lines = new Queue<string>(text.ReplaceLineEndings("\n").Split('\n'));
        if (columns is not { } width || !text.Contains("USAGE:", StringComparison.Ordinal)
            || lines.All(line => line.Length <= width))
        {
            return text;
        }

        var fitted = new List<string>();
        while (lines.TryDequeue(out var line))
        {
            var gap = line.IndexOf("  ", IndentOf(line), StringComparison.Ordinal);
            var column = gap < 0 ? IndentOf(line) : gap + IndentOf(line[gap..]);
            while (column > ItemIndent && lines.TryPeek(out var next) && IndentOf(next) == column)
            {
                line += " " + lines.Dequeue().Trim();
            }

            fitted.Add(Wrap(line[..column], line[column..], width));
        }

        return string.Join('\n', fitted);
    }

    /// <summary>Wraps a text beside its label. A word is never split, so that names and URLs can be copied.</summary>
    public static string Wrap(string label, string text, int columns)
    {
        var wrapped = new StringBuilder(label);
        var used = label.Length;
        var separator = "";
        foreach (var word in text.Split(' '))
        {
            if (used + separator.Length + word.Length > columns && word.Length <= columns)
            {
                used = Math.Min(label.Length, columns - word.Length);
                wrapped.Append('\n').Append(' ', used);
                separator = "";
            }

            wrapped.Append(separator).Append(word);
            used += separator.Length + word.Length;
            separator = " ";
        }

        return wrapped.ToString();
    }

    private static int IndentOf(string line) => line.Length - line.AsSpan().TrimStart(' ').Length;
}
