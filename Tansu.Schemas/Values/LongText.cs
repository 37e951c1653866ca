using System.Text;
using System.Text.Json;

namespace Tansu.Schemas.Values;

/// <summary>
/// Writes a datum's strings in pieces, since the writer takes six times a string's size to escape it.
/// </summary>
internal static class LongText
{
    private const int PieceBytes = 16 * 1024;

    /// <summary>Writes a string of UTF-8, or else a string with one character for each byte.</summary>
    public static void WriteText(this Utf8JsonWriter json, ReadOnlySpan<byte> bytes, bool isLatin1 = false)
    {
        do
        {
            var piece = bytes[..Math.Min(bytes.Length, PieceBytes)];
            bytes = bytes[piece.Length..];
            if (isLatin1)
            {
                json.WriteStringValueSegment(Encoding.Latin1.GetString(piece), bytes.IsEmpty);
            }
            else
            {
                json.WriteStringValueSegment(piece, bytes.IsEmpty);
            }
        }
        while (!bytes.IsEmpty);
    }
}
