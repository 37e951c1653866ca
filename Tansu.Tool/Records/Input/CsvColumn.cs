using System.Globalization;
using System.Text.Encodings.Web;
using System.Text.Json;
using System.Text.RegularExpressions;
using Tansu.Codec.Text;
using Tansu.CommandLine;
using Tansu.Schemas.Values;
using Tansu.Tool.Schemas;

namespace Tansu.Tool.Records;

/// <summary>Writes the cells of a column as JSON: as text, unless a schema gives the column another type.</summary>
internal sealed partial class CsvColumn
{
    /// <summary>Shorter numbers may be seconds, or a spreadsheet's count of days.</summary>
    private const int MinTimestampDigits = 12;

    private const int DateLength = 10;

    /// <summary>Dates without punctuation. As a count, these digits mean the 1970s, or a time after 2500.</summary>
    private static readonly string[] DigitTimes = ["yyyyMMddHHmm", "yyyyMMddHHmmss", "yyyyMMddHHmmssfff"];

    private readonly JsonEncodedText _name;
    private readonly DataType? _type;
    private readonly string? _null;
    private readonly char? _decimalMark;
    private readonly bool _isCommaSeparated;
    private readonly bool _isField;
    private readonly bool _omitsEmpty;

    /// <summary>Finds the column's field in the schema, if there is one.</summary>
    public CsvColumn(string heading, RecordEncoder? encoder, ProduceTask task, char separator)
    {
        var whole = encoder?.Type;
        var fields = whole?.Kind == DataKind.Struct ? whole.Parts : [];
        var index = Find(Array.ConvertAll(fields, static one => one.Name), heading);
        _isField = index >= 0;
        _type = whole switch
        {
            _ when _isField => fields[index],
            { Kind: DataKind.Map } => whole.Parts[1],
            { Parts: [], IsJson: false } => whole,
            _ => null,
        };
        IsOutsideSchema = fields is not [] && !_isField;
        Name = _isField ? fields[index].Name : heading;
        _name = JsonEncodedText.Encode(Name, JavaScriptEncoder.UnsafeRelaxedJsonEscaping);
        _null = task.NullValue;
        _decimalMark = task.DecimalMark?[0];
        _isCommaSeparated = separator == ',';

        // An optional property of a JSON Schema may be absent, but not null.
        _omitsEmpty = encoder?.Format == "JSON";
    }

    /// <summary>The name in JSON.</summary>
    public string Name { get; }

    /// <summary>Whether the schema lists fields, but none for this column.</summary>
    public bool IsOutsideSchema { get; }

    /// <summary>Whether the schema allows only whole numbers.</summary>
    public bool IsInteger => _type is { Kind: DataKind.Int or DataKind.Long } or { Kind: DataKind.Decimal, Scale: 0 };

    private bool IsText => _type is null or { Kind: DataKind.Text, IsJson: false, IsEnum: false };

    /// <summary>Finds a name, or else the only one that differs just in case and punctuation; -1 for none.</summary>
    public static int Find(string[] names, string wanted)
    {
        static string Letters(string name) => string.Concat(name.Where(char.IsLetterOrDigit)).ToUpperInvariant();
        var alike = Array.FindAll(names, name => Letters(name) == Letters(wanted));
        return Array.IndexOf(names, alike is [{ Length: > 0 } only] ? only : wanted);
    }

    /// <summary>Writes a cell as a property.</summary>
    /// <exception cref="FormatException">The cell is ambiguous, or not of the column's type.</exception>
    public void Write(Utf8JsonWriter json, ReadOnlySpan<char> cell)
    {
        if (_null is not null && cell.SequenceEqual(_null))
        {
            json.WriteNull(_name);
        }
        else if (IsText)
        {
            json.WriteString(_name, cell);
        }
        else if (!cell.IsWhiteSpace())
        {
            json.WritePropertyName(_name);
            WriteTyped(json, cell);
        }
        else if (!_omitsEmpty)
        {
            json.WriteNull(_name);
        }
    }

    /// <summary>Writes a cell as a whole key: in an object if the key's schema has a field for it.</summary>
    public void WriteKey(Utf8JsonWriter json, ReadOnlySpan<char> cell, bool hasSchema)
    {
        if (hasSchema && (_isField || IsOutsideSchema))
        {
            json.WriteStartObject();
            Write(json, cell);
            json.WriteEndObject();
        }
        else
        {
            WriteTyped(json, cell);
        }
    }

    [GeneratedRegex(@"^[+-]?[1-9][0-9]{0,2}([.,])[0-9]{3}(\1[0-9]{3})*((?!\1)[.,][0-9]+)?$")]
    private static partial Regex Thousands();

    private static bool IsNumber(DataType type) =>
        type.Kind is DataKind.Int or DataKind.Long or DataKind.Float or DataKind.Double or DataKind.Decimal;

    // An Avro union is a struct of its branches. Its cell stays text unless all branches are numbers.
    private void WriteTyped(Utf8JsonWriter json, ReadOnlySpan<char> cell)
    {
        var text = cell.Trim();
        switch (_type?.Kind)
        {
            case DataKind.Boolean when bool.TryParse(text, out var truth) || text is "0" or "1" or "f" or "t":
                json.WriteBooleanValue(truth || text is "1" or "t");
                break;
            case DataKind.Float or DataKind.Double when text is "NaN" or "Infinity" or "-Infinity":
                json.WriteStringValue(text);
                break;
            case not null when IsNumber(_type):
            case DataKind.Struct when text is not ['{', ..] && Array.TrueForAll(_type.Parts, IsNumber):
                WriteNumber(json, text);
                break;
            case DataKind.Timestamp or DataKind.LocalTimestamp
                when text.Length >= MinTimestampDigits && !text.ContainsAnyExceptInRange('0', '9'):
                WriteCount(json, text);
                break;
            case DataKind.Date or DataKind.Timestamp or DataKind.LocalTimestamp:
                json.WriteStringValue(Written.Date(text[..Math.Min(text.Length, DateLength)]) is not null
                    ? text
                    : throw Reject(text, "is not a date such as 2026-01-31. Other forms can be read in two ways"));
                break;
            case DataKind.Time:
                json.WriteStringValue(text);
                break;
            case not null when _type is { IsJson: true } or { Parts: not [] } && text is ['{' or '[', ..]:
                WriteJson(json, text);
                break;
            default:
                json.WriteStringValue(cell);
                break;
        }
    }

    private void WriteCount(Utf8JsonWriter json, ReadOnlySpan<char> digits)
    {
        if (DateTime.TryParseExact(digits, DigitTimes, CultureInfo.InvariantCulture, DateTimeStyles.None, out var time)
            && time.Year is >= 1900 and < 2100)
        {
            throw Reject(digits, "can be read in two ways, as a date or a count: write it as 2026-01-31T12:00:00Z");
        }

        WriteNumber(json, digits);
    }

    private void WriteJson(Utf8JsonWriter json, ReadOnlySpan<char> text)
    {
        try
        {
            json.WriteRawValue(text);
        }
        catch (JsonException)
        {
            throw Reject(text, "is not JSON, which the column's type needs");
        }
    }

    private void WriteNumber(Utf8JsonWriter json, ReadOnlySpan<char> text)
    {
        if (long.TryParse(text, NumberStyles.AllowLeadingSign, CultureInfo.InvariantCulture, out var integer))
        {
            json.WriteNumberValue(integer);
            return;
        }

        var number = WithPoint(text);
        if (Written.Number(number) is null)
        {
            throw Reject(text, "is not a number: write only digits, and name a text for null with --null-value");
        }

        if (IsInteger)
        {
            // A spreadsheet drops the last digits of a long number when it prints an exponent.
            var whole = text.ContainsAny('e', 'E') ? null : Written.Unscaled(number, 0);
            json.WriteRawValue(whole?.ToString(CultureInfo.InvariantCulture)
                ?? throw Reject(text, "is not an integer: write all its digits, without a fraction or exponent"));
            return;
        }

        var digits = number.AsSpan().TrimStart("+-0").TrimEnd('.');
        WriteJson(json, $"{(number[0] == '-' ? "-" : "")}{(digits is [>= '1' and <= '9', ..] ? "" : "0")}{digits}");
    }

    // Removes the marks between thousands, and makes the decimal mark a point.
    private string WithPoint(ReadOnlySpan<char> text)
    {
        var number = text.ToString();
        if (Thousands().IsMatch(text))
        {
            var mark = text[text.IndexOfAny('.', ',')];
            var mayBeFraction = text.IndexOfAny('.', ',') == text.LastIndexOfAny('.', ',');

            // Spreadsheets separate cells by commas only where the decimal mark is a point.
            if (mayBeFraction && _decimalMark is null && (IsInteger || mark == ',' || !_isCommaSeparated))
            {
                throw Reject(text, "can be read in two ways: specify --decimal-mark . or --decimal-mark ,");
            }

            if (_decimalMark is null ? !mayBeFraction : mark != _decimalMark)
            {
                number = number.Replace($"{mark}", "", StringComparison.Ordinal);
            }
        }

        return _decimalMark is { } given && number.Contains(given == '.' ? ',' : '.', StringComparison.Ordinal)
            ? throw Reject(text, $"is not a number with --decimal-mark {given}")
            : number.Replace(',', '.');
    }

    private FormatException Reject(ReadOnlySpan<char> text, string reason) =>
        new(ControlCharacters.EscapeLine($"column {Name}: '{text[..Math.Min(text.Length, 100)]}' {reason}"));
}
