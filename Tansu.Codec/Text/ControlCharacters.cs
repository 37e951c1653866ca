using System.Globalization;
using System.Text;

namespace Tansu.Codec.Text;

/// <summary>
/// Escapes the characters with which text from a client could begin a line, command a terminal or reorder a line.
/// Each becomes <c>\u</c> and four hexadecimal digits, which means the same character in a JSON string. Escaped text
/// does not change when it is escaped again.
/// </summary>
public static class ControlCharacters
{
    /// <summary>Unicode's line and paragraph separators, and all characters with the property Bidi_Control.</summary>
    private const string OfUnicode =
        "\u2028\u2029\u061c\u200e\u200f\u202a\u202b\u202c\u202d\u202e\u2066\u2067\u2068\u2069";

    /// <summary>Escapes all of them, so that the text stays on its line.</summary>
    public static string EscapeLine(string text) => Escape(text, kept: "");

    /// <summary>Escapes all but line feeds and tabs, for text that may have several lines.</summary>
    public static string EscapeLines(string text) => Escape(text, kept: "\n\t");

    private static string Escape(string text, string kept)
    {
        StringBuilder? escaped = null;
        var copied = 0;

        // A search for a range is faster than one for a set, and skips all of printable ASCII.
        for (var at = 0; text.AsSpan(at).IndexOfAnyExceptInRange(' ', '~') is >= 0 and var plain; at++)
        {
            at += plain;
            if (IsEscaped(text[at]) && !kept.Contains(text[at], StringComparison.Ordinal))
            {
                escaped ??= new();
                escaped.Append(text.AsSpan(copied..at)).Append(CultureInfo.InvariantCulture, $"\\u{(int)text[at]:x4}");
                copied = at + 1;
            }
        }

        return escaped?.Append(text.AsSpan(copied)).ToString() ?? text;
    }

    private static bool IsEscaped(char character) =>
        char.IsControl(character) || OfUnicode.Contains(character, StringComparison.Ordinal);
}
