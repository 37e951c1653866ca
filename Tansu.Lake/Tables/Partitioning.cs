using System.Globalization;
using System.Text;
using Tansu.Lake.Columns;
using Tansu.Schemas.Values;

namespace Tansu.Lake.Tables;

/// <summary>A term of a table's partitioning.</summary>
/// <param name="Transform">Iceberg's name for the function: identity, hour, day, month or year.</param>
/// <param name="Source">The name of the column or its field, with dots between the names of structs.</param>
internal sealed record PartitionTerm(string Transform, string Source)
{
    public const string Identity = "identity";

    private const string DefaultSource = "kafka_timestamp";
    private const int MaxTerms = 4;
    private const long HourMicroseconds = 3_600_000_000;
    private const int FirstDay = -719_162;
    private const int LastDay = 2_932_896;

    /// <summary>The length of the dots and the hash at the end of a shortened text.</summary>
    private const int EndingBytes = 19;

    /// <summary>The name of the partition field, which is valid in Avro, in Delta and as a folder.</summary>
    public string Name { get => field ?? UsualName; private init; }

    /// <summary>The term as the setting spells it.</summary>
    public string Text => Transform == Identity ? Source : $"{Transform}({Source})";

    /// <summary>The name unless an earlier term has it, as with capitals or with letters outside ASCII.</summary>
    public string UsualName { get; } = string.Concat(
        (Transform == Identity ? $"kafka_by_{Source}"
            : Source == DefaultSource ? $"kafka_{Transform}"
            : $"kafka_{Transform}_of_{Source}")
        .Take(100).Select(c => char.IsAsciiLetterOrDigit(c) ? char.ToLowerInvariant(c) : '_'));

    /// <summary>Parses <see cref="TableSettings.PartitionBy"/>.</summary>
    public static PartitionTerm[] Parse(string text)
    {
        var terms = text.Split(',', StringSplitOptions.TrimEntries | StringSplitOptions.RemoveEmptyEntries)
            .Where(term => term != "none")
            .Select(term => term.Split(['(', ')'], StringSplitOptions.TrimEntries) switch
            {
                ["hour" or "day" or "month" or "year"] => new PartitionTerm(term, DefaultSource),
                [("hour" or "day" or "month" or "year") and var unit, var source, ""] => new(unit, source),
                _ => new(Identity, term),
            })
            .Distinct()
            .Take(MaxTerms)
            .ToArray();
        HashSet<string> taken = [.. terms.Select(term => term.Name)], seen = [];
        return Array.ConvertAll(terms, term => seen.Add(term.Name) ? term : term with { Name = term.TakeName(taken) });
    }

    /// <summary>Spells a text in so many bytes. A longer one is cut, and a hash at its end keeps it apart.</summary>
    public static string Shortened(string text, int maxBytes, Func<Rune, string> spell)
    {
        var (spelled, bytes, kept) = (new StringBuilder(), 0, 0);
        foreach (var sign in text.EnumerateRunes().Select(spell))
        {
            if ((bytes += Encoding.UTF8.GetByteCount(sign)) > maxBytes)
            {
                return $"{spelled.ToString(0, kept)}...{(ulong)SipHash.Of(text):x16}";
            }

            spelled.Append(sign);
            kept = bytes <= maxBytes - EndingBytes ? spelled.Length : kept;
        }

        return spelled.ToString();
    }

    /// <summary>The terms that have a fitting column.</summary>
    public static PartitionField[] Bind(string text, TableColumns columns) =>
    [
        .. from term in Parse(text)
           let column = Find(columns.All, term.Source)
           where column is not null && term.Fits(column.Kind)
           select new PartitionField(term, column),
    ];

    /// <summary>The reason why a term has no fitting column; null if each has one.</summary>
    public static string? ProblemOf(string text, TableColumns columns)
    {
        var term = Parse(text).Except(Bind(text, columns).Select(field => field.Term)).FirstOrDefault();
        return term is null
            ? null
            : $"tansu.lake.partition.by specifies {term.Source}, "
                + (Find(columns.All, term.Source) is null ? "which the first records lack" : "whose type is unsuitable")
                + $": change the setting. Suitable columns: {string.Join(", ", term.Choices(columns.All).Take(20))}";
    }

    /// <summary>The date of a day since 1970; null outside the years 1 to 9999.</summary>
    public static string? DateText(long day, string format = "yyyy-MM-dd") => day is < FirstDay or > LastDay
        ? null
        : DateTime.UnixEpoch.AddDays(day).ToString(format, CultureInfo.InvariantCulture);

    /// <summary>Adds the term's name to some names, with a number if they have it already, and returns it.</summary>
    public string TakeName(HashSet<string> taken) => Enumerable.InfiniteSequence(2, 1)
        .Select(number => $"{UsualName}_{number}").Prepend(Name).First(taken.Add);

    /// <summary>The hours, days, months or years since 1970; null outside the years 1 to 9999.</summary>
    public int? Apply(DataKind kind, long value)
    {
        var hour = kind == DataKind.Date ? value * 24 : FloorOf(value, HourMicroseconds);
        var day = FloorOf(hour, 24);
        if (day is < FirstDay or > LastDay)
        {
            return null;
        }

        var date = DateOnly.FromDayNumber((int)day - FirstDay);
        return Transform switch
        {
            "hour" => (int)hour,
            "day" => (int)day,
            "month" => ((date.Year - 1970) * 12) + date.Month - 1,
            _ => date.Year - 1970,
        };
    }

    /// <summary>A partition's value as people write it.</summary>
    public string? TextOf(DataKind kind, object? value) => (Transform, value) switch
    {
        ("hour", int hour) =>
            string.Create(CultureInfo.InvariantCulture, $"{DateText(FloorOf(hour, 24))}-{((hour % 24) + 24) % 24:00}"),
        ("day", int day) => DateText(day),
        ("month", int month) => DateTime.UnixEpoch.AddMonths(month).ToString("yyyy-MM", CultureInfo.InvariantCulture),
        ("year", int year) => (1970 + year).ToString(CultureInfo.InvariantCulture),
        (_, int day) when kind == DataKind.Date => DateText(day),
        (_, bool flag) => flag ? "true" : "false",
        (_, null) => null,
        _ => Convert.ToString(value, CultureInfo.InvariantCulture),
    };

    private static long FloorOf(long value, long unit) => (value / unit) - (value % unit < 0 ? 1 : 0);

    /// <summary>Each step of a path is a column's name, or else its field's name, which may contain dots.</summary>
    private static Column? Find(IReadOnlyList<Column> columns, string path) => columns
        .Select(column => (Column: column, column.Name))
        .Concat(columns.Select(column => (Column: column, Name: ColumnNames.OriginOf(column).Field)))
        .Select(one => one.Name == path ? one.Column
            : one.Column.Kind == DataKind.Struct && path.StartsWith(one.Name + ".", StringComparison.Ordinal)
                ? Find(one.Column.Parts, path[(one.Name.Length + 1)..])
                : null)
        .FirstOrDefault(column => column is not null);

    private IEnumerable<string> Choices(IReadOnlyList<Column> columns) => columns.SelectMany(column =>
        column.Kind == DataKind.Struct ? Choices(column.Parts).Select(inner => $"{column.Name}.{inner}")
        : Fits(column.Kind) ? [column.Name] : []);

    private bool Fits(DataKind kind) => Transform == Identity
        ? kind is DataKind.Boolean or DataKind.Int or DataKind.Long or DataKind.Date or DataKind.Text
        : kind is DataKind.Timestamp or DataKind.LocalTimestamp || (kind == DataKind.Date && Transform != "hour");
}

/// <summary>A term with its column.</summary>
internal sealed record PartitionField(PartitionTerm Term, Column Column);

/// <summary>The partition of new rows, before a format has given it its own form.</summary>
internal sealed record NewPartition(PartitionField[] Fields, object?[] Values) : TablePartition("");

/// <summary>Finds the partition of each new row, for one set of columns.</summary>
internal sealed class Partitioner(PartitionField[] fields, Dialect dialect)
{
    /// <summary>The longest text that is a partition's value, as each file's metadata repeats it.</summary>
    private const int MaxTextBytes = 256;

    /// <summary>Stands for longer texts in Iceberg, whose readers take a partition's value for the column's.</summary>
    private static readonly object LongText = new();

    private readonly Dictionary<(object?, object?, object?, object?), int> _numbers = [];
    private readonly object?[] _values = new object?[4];
    private int _last = -1;

    /// <summary>The partitions so far, by their numbers.</summary>
    public List<NewPartition> Partitions { get; } = [];

    /// <summary>The number of the last row's partition; -1 if the row has a value that no partition can have.</summary>
    public int OfLast(Rows rows)
    {
        var row = rows.Count - 1;
        for (var i = 0; i < fields.Length; i++)
        {
            var (term, column) = fields[i];
            var values = rows.ValuesOf(column.Id);
            var value = _values[i];
            if (i > 0 && _values[i - 1] == LongText)
            {
                // ClickHouse may fail on delete files unless the shorter of two specs is the start of the longer.
                value = LongText;
            }
            else if (values.IsNull(row))
            {
                value = null;
            }
            else if (term.Transform != PartitionTerm.Identity)
            {
                if (term.Apply(column.Kind, values.Number(row)) is not { } unit)
                {
                    return -1;
                }

                // Most rows are in the partition of the row before, and then allocate nothing.
                value = value is int before && before == unit ? value : unit;
            }
            else if (column.Kind == DataKind.Text && values.Bytes(row).Length > MaxTextBytes)
            {
                value = dialect == Dialect.Iceberg
                    ? LongText
                    : PartitionTerm.Shortened((string)values[row]!, MaxTextBytes, static sign => sign.ToString());
            }
            else
            {
                value = values[row];
            }

            if (!Equals(value, _values[i]))
            {
                (_values[i], _last) = (value, -1);
            }
        }

        var key = (_values[0], _values[1], _values[2], _values[3]);
        if (_last < 0 && !_numbers.TryGetValue(key, out _last))
        {
            _numbers[key] = _last = Partitions.Count;
            var kept = Array.FindAll(_values[..fields.Length], value => value != LongText);
            Partitions.Add(new(kept.Length == fields.Length ? fields : fields[..kept.Length], kept));
        }

        return _last;
    }
}
