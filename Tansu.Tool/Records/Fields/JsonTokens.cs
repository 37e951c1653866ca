using System.Buffers.Text;
using System.Runtime.CompilerServices;
using System.Text;

namespace Tansu.Tool.Records;

/// <summary>Reads single values of JSON text. No input is an error, since any producer may have written it.</summary>
internal static class JsonTokens
{
    /// <summary>Removes the white space before a value.</summary>
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    public static ReadOnlySpan<byte> TrimStart(ReadOnlySpan<byte> json)
    {
        while (json is [<= (byte)' ', .. var rest])
        {
            json = rest;
        }

        return json;
    }

    /// <summary>Removes the white space after a value.</summary>
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    public static ReadOnlySpan<byte> TrimEnd(ReadOnlySpan<byte> json)
    {
        while (json is [.. var rest, <= (byte)' '])
        {
            json = rest;
        }

        return json;
    }

    /// <summary>Removes a byte-order mark and white space from the start of a key or value.</summary>
    public static ReadOnlySpan<byte> Root(ReadOnlySpan<byte> json) =>
        TrimStart(json is [0xEF, 0xBB, 0xBF, .. var rest] ? rest : json);

    /// <summary>Returns the value with which a text starts.</summary>
    public static ReadOnlySpan<byte> First(ReadOnlySpan<byte> json)
    {
        if (json is [(byte)'{' or (byte)'[', ..])
        {
            var items = new JsonItems(json);
            while (items.MoveNext())
            {
                // Only the end is needed.
            }

            return json[..items.Length];
        }

        if (json is not [(byte)'"', ..])
        {
            return TrimEnd(json.IndexOfAny(",]}"u8) is >= 0 and var end ? json[..end] : json);
        }

        for (var at = 1; at < json.Length && json[at..].IndexOfAny("\"\\"u8) is >= 0 and var found; at += 2)
        {
            at += found;
            if (json[at] == '"')
            {
                return json[..(at + 1)];
            }
        }

        return json;
    }

    /// <summary>Returns a string without its quotes and escapes, and any other value as it is.</summary>
    public static ReadOnlySpan<byte> TextOf(ReadOnlySpan<byte> value) =>
        value is not [(byte)'"', .. var inner, (byte)'"'] ? value
        : inner.Contains((byte)'\\') ? Unescape(inner)
        : inner;

    /// <summary>Whether a text is a number. The result is rounded, and may be infinite.</summary>
    public static bool IsNumber(ReadOnlySpan<byte> text, out double rounded)
    {
        rounded = 0;
        if (text is not ([>= (byte)'0' and <= (byte)'9', ..] or [(byte)'-', >= (byte)'0' and <= (byte)'9', ..]))
        {
            return false;
        }

        // Integers parse faster.
        if (Utf8Parser.TryParse(text, out long integer, out var length) && length == text.Length)
        {
            rounded = integer;
            return true;
        }

        return Utf8Parser.TryParse(text, out rounded, out length) && length == text.Length;
    }

    private static byte[] Unescape(ReadOnlySpan<byte> escaped)
    {
        var characters = new char[escaped.Length];
        var length = Encoding.UTF8.GetChars(escaped, characters);
        return Encoding.UTF8.GetBytes(characters, 0, TextSearch.Unescape(characters.AsSpan(0, length)).Length);
    }
}
