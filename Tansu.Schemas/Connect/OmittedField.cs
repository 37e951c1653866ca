using System.Buffers;
using Tansu.Schemas.Values;

namespace Tansu.Schemas.Connect;

/// <summary>The evidence that Debezium sends a field's unchanged TOAST values as null.</summary>
public enum OmissionSign
{
    /// <summary>The field is a geometry, or an array whose element type has no placeholder.</summary>
    Shape,

    /// <summary>The schema specifies a source type without a placeholder.</summary>
    SourceType,

    /// <summary>Only the values can tell: <c>inet[]</c> has no placeholder, but the schema of <c>text[]</c>.</summary>
    Values,
}

/// <summary>A field whose null may stand for an unchanged TOAST value.</summary>
/// <param name="Index">The field's index in its row.</param>
/// <param name="Sign">The evidence.</param>
public sealed record OmittedField(int Index, OmissionSign Sign)
{
    private static readonly SearchValues<byte> AddressLetters = SearchValues.Create("0123456789abcdef.:/"u8);

    /// <summary>Whether a text is a network address, a MAC address or a range, as PostgreSQL prints them.</summary>
    public static bool IsAddressOrRange(ReadOnlySpan<byte> text) => text switch
    {
        [(byte)'[' or (byte)'(', .., (byte)']' or (byte)')'] => text.Count((byte)',') == 1,
        _ when text.ContainsAnyExcept(AddressLetters) => text.SequenceEqual("empty"u8),
        _ => text.Count((byte)'.') == 3 || text.Count((byte)':') >= 5 || text.IndexOf("::"u8) >= 0,
    };

    internal static OmittedField? Of(DataType type, int index) => type switch
    {
        { Parts: [{ Name: "wkb" }, { Name: "srid" }, ..] } => new(index, OmissionSign.Shape),
        { Connect.Name: "io.debezium.data.Bits" } => new(index, OmissionSign.SourceType),
        { Kind: not DataKind.List } => null,
        { Parts: [var item] } when !MayHavePlaceholder(item) => new(index, OmissionSign.Shape),
        { Connect.ArrayType: [_, ..] name } => HasPlaceholder(name) ? null : new(index, OmissionSign.SourceType),
        { Parts: [{ Kind: DataKind.Text, Connect: null }] } => new(index, OmissionSign.Values),
        _ => null,
    };

    private static bool HasPlaceholder(string arrayType) => arrayType
        is "_TEXT" or "_VARCHAR" or "_BPCHAR" or "_JSON" or "_JSONB" or "_BYTEA" or "_INT4" or "_INT8" or "_DATE"
        or "_UUID";

    private static bool MayHavePlaceholder(DataType item) => item is
    {
        Kind: DataKind.Int or DataKind.Long or DataKind.Text or DataKind.Bytes or DataKind.Date,
        Connect: null or
        {
            IsShort: false,
            Name: "" or "io.debezium.data.Json" or "io.debezium.data.Uuid" or LogicalValues.Debezium + "Date",
        },
    };
}
