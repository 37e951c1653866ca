using System.Buffers;
using System.Diagnostics.CodeAnalysis;
using System.Runtime.InteropServices;
using System.Text;
using System.Text.Json;
using System.Text.Unicode;

namespace Tansu.Schemas.Values;

/// <summary>Reads the JSON that is to be encoded, without a string for each name and value.</summary>
internal static class JsonInput
{
    private const int MaxStackName = 64;
    private const int MaxWordBytes = 16;

    /// <summary>The content of a string as UTF-8.</summary>
    /// <exception cref="InvalidOperationException">The string is not valid Unicode.</exception>
    public static ReadOnlySpan<byte> TextOf(JsonElement text) =>
        JsonMarshal.GetRawUtf8Value(text)[1..^1] is var raw && IsLiteral(raw)
            ? raw
            : Encoding.UTF8.GetBytes(text.GetString()!);

    /// <summary>The name of a property as UTF-8.</summary>
    /// <exception cref="InvalidOperationException">The name is not valid Unicode.</exception>
    public static ReadOnlySpan<byte> NameOf(JsonProperty property) =>
        JsonMarshal.GetRawUtf8PropertyName(property) is var raw && IsLiteral(raw)
            ? raw
            : Encoding.UTF8.GetBytes(property.Name);

    /// <summary>Looks up a name that is given as UTF-8.</summary>
    public static bool TryFind<T>(
        Dictionary<string, T> names, ReadOnlySpan<byte> name, [MaybeNullWhen(false)] out T found)
    {
        Span<char> letters = stackalloc char[MaxStackName];
        return Ascii.ToUtf16(name, letters, out var length) == OperationStatus.Done
            ? names.GetAlternateLookup<ReadOnlySpan<char>>().TryGetValue(letters[..length], out found)
            : names.TryGetValue(Encoding.UTF8.GetString(name), out found);
    }

    /// <summary>A list with room for the usual datum of a value, which is shorter than its JSON.</summary>
    public static List<byte> BufferFor(JsonElement value) => new(JsonMarshal.GetRawUtf8Value(value).Length + 8);

    private static bool IsLiteral(ReadOnlySpan<byte> raw)
    {
        // For a name or a word, a loop is faster than two vectorized calls.
        var plain = 0;
        while (raw.Length <= MaxWordBytes && plain < raw.Length && raw[plain] is < 0x80 and not (byte)'\\')
        {
            plain++;
        }

        return plain == raw.Length || (!raw.Contains((byte)'\\') && Utf8.IsValid(raw));
    }
}
