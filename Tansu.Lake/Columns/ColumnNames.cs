using System.Security.Cryptography;
using System.Text;
using Tansu.Schemas.Values;

namespace Tansu.Lake.Columns;

/// <summary>The names of columns, and the comments that tie a column to a schema's field.</summary>
/// <remarks>Delta and most engines ignore case, and refuse or misread many signs.</remarks>
internal static class ColumnNames
{
    public const int MaxLength = 100;
    private const string JsonComment = "JSON text", JsonFieldComment = "JSON text of field ", FieldComment = "field ";

    /// <summary>The field that a type stands for. A long name is shortened, and ends with its hash.</summary>
    public static Origin OriginOf(DataType type) => new(
        type.Name.Length <= MaxLength
            ? type.Name
            : $"{Plain(type.Name)}#"
                + Convert.ToHexStringLower(SHA256.HashData(Encoding.UTF8.GetBytes(type.Name)), 0, 8),
        type.IsJson);

    /// <summary>The field that a column stands for.</summary>
    public static Origin OriginOf(Column column) => column.Comment switch
    {
        { } text when text.StartsWith(JsonFieldComment, StringComparison.Ordinal) =>
            new(text[JsonFieldComment.Length..], true),
        { } text when text.StartsWith(FieldComment, StringComparison.Ordinal) =>
            new(text[FieldComment.Length..], false),
        var text => new(column.Name, text == JsonComment),
    };

    public static string? CommentOf(Origin origin, string name) => origin.Field == name
        ? origin.IsJson ? JsonComment : null
        : (origin.IsJson ? JsonFieldComment : FieldComment) + origin.Field;

    /// <summary>Whether a name at the top belongs to the broker, or to the metadata of Iceberg or Delta.</summary>
    public static bool IsReserved(string name) =>
        Folded(name) is var folded && (folded.StartsWith("KAFKA_", StringComparison.Ordinal)
            || folded is "_FILE" or "_POS" or "_DELETED" or "_SPEC_ID" or "_PARTITION" or "_ROW_ID" or "_CHANGE_TYPE"
                or "_COMMIT_VERSION" or "_COMMIT_TIMESTAMP");

    /// <summary>Whether a new column at the top must not get a name. Existing tables may have the extra ones.</summary>
    public static bool IsAvoided(string name) => IsReserved(name)
        || Folded(name).StartsWith("__DELTA_INTERNAL_", StringComparison.Ordinal)
        || Folded(name) is "_METADATA" or "_TMP_METADATA_ROW_INDEX" or "__IS_CDC" or "_LAST_UPDATED_SEQUENCE_NUMBER"
            or "_CHANGE_ORDINAL" or "_COMMIT_SNAPSHOT_ID";

    /// <summary>A name of letters, digits and underscores that begins with no digit.</summary>
    public static string Plain(string name)
    {
        var plain = string.Concat(name.Take(MaxLength).Select(letter => char.IsLetterOrDigit(letter) ? letter : '_'));
        return plain.Length == 0 || char.IsDigit(plain[0]) ? $"_{plain}" : plain;
    }

    /// <summary>The form in which names are equal if an engine could confuse them.</summary>
    /// <remarks>Java also folds the Turkish forms of i, the long s and the micro sign.</remarks>
    public static string Folded(string name) => name
        .Replace('\u0130', 'i').Replace('\u0131', 'i').Replace('\u017F', 's').Replace('\u00B5', '\u03BC')
        .ToLowerInvariant().ToUpperInvariant();

    /// <summary>The end of the name for a field's further column.</summary>
    public static string SuffixOf(DataType type) => type.Kind switch
    {
        DataKind.Boolean => "_boolean",
        DataKind.Int => "_int",
        DataKind.Long => "_long",
        DataKind.Float => "_float",
        DataKind.Double => "_double",
        DataKind.Decimal => "_decimal",
        DataKind.Date => "_date",
        DataKind.Time => "_time",
        DataKind.Timestamp or DataKind.LocalTimestamp => "_timestamp",
        DataKind.Text => type.IsJson ? "_json" : "_string",
        DataKind.Bytes => "_binary",
        DataKind.Struct => "_struct",
        DataKind.List => "_list",
        _ => "_map",
    };
}

/// <summary>The name of a schema's field, and whether its values are JSON text.</summary>
internal sealed record Origin(string Field, bool IsJson);
