using System.Formats.Asn1;
using System.Security.Cryptography.X509Certificates;
using System.Text;
using System.Text.Unicode;

namespace Tansu.Host.Network;

/// <summary>
/// Writes the subject of a certificate as Java does, and so as Kafka's permissions have it: RFC 2253, such as
/// <c>CN=anna,OU=Ops,O=Shop\, Inc.</c>.
/// </summary>
internal static class DistinguishedName
{
    private const string Escaped = ",=+<>#;\"\\";

    /// <summary>Formats a name, its last part first.</summary>
    public static string Of(X500DistinguishedName name)
    {
        var parts = new List<string>();
        var sequence = new AsnReader(name.RawData, AsnEncodingRules.BER).ReadSequence();
        while (sequence.HasData)
        {
            var part = new List<string>();
            for (var set = sequence.ReadSetOf(skipSortOrderValidation: true); set.HasData;)
            {
                var pair = set.ReadSequence();
                part.Add(Format(pair.ReadObjectIdentifier(), pair.ReadEncodedValue()));
            }

            parts.Add(string.Join('+', part));
        }

        parts.Reverse();
        return string.Join(',', parts);
    }

    /// <summary>Formats a name for the log, where a client's control characters could pass for other lines.</summary>
    public static string Printable(X500DistinguishedName name)
    {
        try
        {
            return string.Concat(Of(name).Select(letter => char.IsControl(letter) ? '?' : letter));
        }
        catch (AsnContentException)
        {
            return "a malformed name";
        }
    }

    private static string Format(string type, ReadOnlyMemory<byte> encoded)
    {
        var keyword = Keyword(type);
        return keyword is not null && Text(encoded) is { } text
            ? $"{keyword}={Escape(text)}"
            : $"{keyword ?? type}=#{Convert.ToHexStringLower(encoded.Span)}";
    }

    /// <summary>Returns the keyword of RFC 2253; null for a type without one.</summary>
    private static string? Keyword(string type) => type switch
    {
        "2.5.4.3" => "CN",
        "2.5.4.6" => "C",
        "2.5.4.7" => "L",
        "2.5.4.8" => "ST",
        "2.5.4.9" => "STREET",
        "2.5.4.10" => "O",
        "2.5.4.11" => "OU",
        "0.9.2342.19200300.100.1.1" => "UID",
        "0.9.2342.19200300.100.1.25" => "DC",
        _ => null,
    };

    /// <summary>
    /// Decodes a string; null for other values. As in Java, the letters need not be of the string's type: some CAs put
    /// <c>_</c>, <c>@</c> or <c>*</c> into a PrintableString.
    /// </summary>
    private static string? Text(ReadOnlyMemory<byte> encoded)
    {
        var reader = new AsnReader(encoded, AsnEncodingRules.BER);
        if (reader.PeekTag() is not { TagClass: TagClass.Universal, IsConstructed: false } tag)
        {
            return null;
        }

        // Never replace bytes that make no sense, since two subjects would then be one principal.
        var bytes = reader.PeekContentBytes().Span;
        return (UniversalTagNumber)tag.TagValue switch
        {
            UniversalTagNumber.UTF8String or UniversalTagNumber.PrintableString or UniversalTagNumber.IA5String
                or UniversalTagNumber.T61String or UniversalTagNumber.GeneralString =>
                (Utf8.IsValid(bytes) ? Encoding.UTF8 : Encoding.Latin1).GetString(bytes),
            UniversalTagNumber.BMPString when Encoding.BigEndianUnicode.GetString(bytes) is var text
                && bytes.SequenceEqual(Encoding.BigEndianUnicode.GetBytes(text)) => text,
            _ => null,
        };
    }

    private static string Escape(string text)
    {
        var escaped = new StringBuilder();
        var first = text.Length - text.TrimStart(' ', '\r').Length;
        var last = text.TrimEnd(' ', '\r').Length - 1;
        for (var i = 0; i < text.Length; i++)
        {
            if (text[i] == '\0')
            {
                escaped.Append("\\00");
                continue;
            }

            if (i < first || i > last || Escaped.Contains(text[i], StringComparison.Ordinal))
            {
                escaped.Append('\\');
            }

            escaped.Append(text[i]);
        }

        return escaped.ToString();
    }
}
