using System.Globalization;
using System.Text;
using Tansu.Codec.Text;

namespace Tansu.Tool.Connecting;

/// <summary>Reads Java's format for properties, in which Kafka's clients have their settings.</summary>
internal static class JavaProperties
{
    private static readonly char[] Blanks = [' ', '\t', '\f'];

    /// <summary>Returns the properties. Of several with one name the last counts.</summary>
    /// <exception cref="FormatException">A property is badly encoded, or has an incomplete escape.</exception>
    public static Dictionary<string, string> Parse(string text)
    {
        var properties = new Dictionary<string, string>(StringComparer.Ordinal);
        foreach (var line in LogicalLines(text).Select(TextFiles.Exact))
        {
            var end = EndOfName(line);
            var value = line.AsSpan(end).TrimStart(Blanks);
            if (value.Length > 0 && value[0] is '=' or ':')
            {
                value = value[1..].TrimStart(Blanks);
            }

            properties[Unescape(line.AsSpan(0, end))] = Unescape(value).Trim();
        }

        return properties;
    }

    // A backslash at the end continues a line. Java minds blanks behind the backslash, but nobody means them.
    private static IEnumerable<string> LogicalLines(string text)
    {
        StringBuilder? begun = null;
        foreach (var natural in text.Replace("\r\n", "\n", StringComparison.Ordinal).Replace('\r', '\n').Split('\n'))
        {
            var line = natural.TrimStart(Blanks);
            if (begun is null && (line.Length == 0 || line[0] is '#' or '!'))
            {
                continue;
            }

            var trimmed = line.TrimEnd(Blanks);
            var backslashes = trimmed.Length - trimmed.TrimEnd('\\').Length;
            begun ??= new StringBuilder();
            if (backslashes % 2 == 1)
            {
                begun.Append(trimmed, 0, trimmed.Length - 1);
                continue;
            }

            yield return begun.Append(line).ToString();
            begun = null;
        }

        if (begun is not null)
        {
            yield return begun.ToString();
        }
    }

    private static int EndOfName(string line)
    {
        var position = 0;
        while (position < line.Length && line[position] is not ('=' or ':' or ' ' or '\t' or '\f'))
        {
            position += line[position] == '\\' ? 2 : 1;
        }

        return Math.Min(position, line.Length);
    }

    private static string Unescape(ReadOnlySpan<char> text)
    {
        const int hexDigits = 4;
        var result = new StringBuilder(text.Length);
        for (var position = 0; position < text.Length; position++)
        {
            if (text[position] != '\\')
            {
                result.Append(text[position]);
                continue;
            }

            if (++position == text.Length)
            {
                break;
            }

            if (text[position] == 'u')
            {
                var digits = text[(position + 1)..];
                if (digits.Length < hexDigits
                    || !ushort.TryParse(digits[..hexDigits], NumberStyles.AllowHexSpecifier, CultureInfo.InvariantCulture, out var code))
                {
                    throw new FormatException(
                        "\\u must be followed by four hexadecimal digits, and a backslash is written as \\\\");
                }

                result.Append((char)code);
                position += hexDigits;
                continue;
            }

            result.Append(text[position] switch { 't' => '\t', 'n' => '\n', 'r' => '\r', 'f' => '\f', var other => other });
        }

        return result.ToString();
    }
}
