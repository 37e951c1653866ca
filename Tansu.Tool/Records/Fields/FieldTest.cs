using System.Buffers;
using System.Text;
using System.Text.Unicode;
using Tansu.Client;
using Tansu.Codec.Records;
using Tansu.CommandLine;
using Tansu.Schemas.Avro;
using Tansu.Schemas.Json;
using Tansu.Tool.Terminal;

namespace Tansu.Tool.Records;

/// <summary>
/// Tests one condition on records. Strings that hold a number compare as numbers, because 64-bit integers, decimals and
/// headers are written so. Strings that hold a time compare as instants.
/// </summary>
internal sealed class FieldTest
{
    private const int MaxExampleBytes = 40;
    private const int MaxExamples = 3;

    private static readonly SearchValues<char> PatternSigns = SearchValues.Create(",;|*?%");

    private readonly FieldVisitor _visitor;
    private readonly byte[] _operand;
    private readonly bool _isNegated;
    private readonly bool _acceptsLess;
    private readonly bool _acceptsGreater;
    private readonly bool _acceptsEqual;
    private readonly bool _isQuoted;
    private readonly bool _isNumber;
    private readonly double _rounded;
    private readonly Int128? _time;
    private readonly bool _isLocalTime;
    private readonly bool _isLikeTime;
    private readonly bool _isLikePattern;
    private readonly List<byte[]> _examples = [];
    private bool _hasCompared;
    private bool _hasHeld;
    private bool _hasExcluded;
    private bool _hasMetTime;
    private bool _hasMetOffset;

    /// <summary>Whether the current record has a value of another type than the operand's.</summary>
    private bool _hasOtherType;

    public FieldTest(FieldCondition condition, RecordSchemas schemas, long nowMs)
    {
        var comparison = condition.Comparison;
        _operand = Encoding.UTF8.GetBytes(condition.Operand);
        Field = new(condition.FieldPath, schemas) { NamedBranch = FirstNameOf(_operand) };
        Text = Field.Text + comparison + condition.Operand;
        _visitor = (value, isJson) => Accepts(value, isJson, Field.Place, RecordField.MaxArrays);
        _isNegated = comparison == "!=";
        _acceptsLess = comparison[0] == '<';
        _acceptsGreater = comparison[0] == '>';
        _acceptsEqual = comparison[^1] == '=';
        _isQuoted = condition.IsOperandQuoted;
        _isNumber = JsonTokens.IsNumber(_operand, out _rounded)
            && (IsOrder || !(_isQuoted || HasLeadingZero(_operand)));
        _time = FieldTimes.OfOperand(condition.Operand, nowMs);
        if (IsOrder && _time is not null && condition.Operand[0] == '-')
        {
            var timeMs = FieldSyntax.TimeOf(nowMs, condition.Operand).GetValueOrDefault();
            WithFixedTime = Field.Text + comparison + HistoryText.Moment(timeMs);
        }

        _isLocalTime = FieldTimes.IsLocal(_operand);
        _isLikeTime = FieldTimes.IsBeginning(_operand) || FieldTimes.Of(_operand) is not null;
        _isLikePattern = _time is null && IsLikePattern(condition.Operand);
    }

    public RecordField Field { get; }

    /// <summary>The condition, for messages.</summary>
    public string Text { get; }

    /// <summary>The condition with a date in place of a time such as -10m; null if it has no such time.</summary>
    public string? WithFixedTime { get; }

    /// <summary>Whether the last record's result rests on a value that could not be compared.</summary>
    public bool IsUncompared { get; private set; }

    /// <summary>Whether records have shown that the condition works, so that it needs no more of them.</summary>
    public bool IsSettled => _hasHeld && !MayExcludeNone;

    /// <summary>The reason to doubt the results so far; null if there is none.</summary>
    public string? Note => _examples.Count == 0 ? null : Doubt is { } doubt ? doubt + Advice : null;

    private bool IsOrder => _acceptsLess || _acceptsGreater;

    // A value that equals the operand shows that it was meant literally.
    private bool MayExcludeNone => _isLikePattern && (IsOrder || _isNegated) && !_hasExcluded;

    private bool MistakesTime => _hasMetTime && _time is null && (!_isLikeTime || _isNumber || !IsOrder);

    private string? Doubt =>
        IsOrder && (!_hasCompared || (MistakesTime && !_isNumber))
            ? $"the condition {Text} compares {Kind} with {Examples}"
        : !_hasHeld ? $"the condition {Text} matches none of the scanned records, which have {Examples}"
        : MayExcludeNone ? $"the condition {Text} excludes none of the scanned records, which have {Examples}"
        : _hasMetOffset ? $"the condition {Text} has no zone, so it compares with each value's local time"
        : null;

    private string Kind => _isNumber ? "a number" : _time is null ? "text" : "a time";

    private string Examples => $"values such as {string.Join(", ", _examples.Select(Encoding.UTF8.GetString))}";

    private string Advice =>
        _isLikePattern ? ". Lists and wildcards are not supported, so use one exact value in each condition"
        : MistakesTime ? ". Write a time as 2026-01-31T12:00:00Z, -10m for ten minutes ago, or @milliseconds"
        : _hasMetOffset ? ". Add Z or an offset to compare instants"
        : "";

    /// <summary>Whether a record meets the condition. A record without the field never does.</summary>
    public bool Holds(TopicPartition source, in Record record)
    {
        _hasOtherType = false;
        var isMet = Field.Visit(source, record, _visitor);
        var holds = isMet ? !_isNegated : _isNegated && Field.Count > 0;
        IsUncompared = !isMet && (_hasOtherType || Field.IsBlocked);
        _hasHeld |= holds;
        _hasExcluded |= !holds && Field.Count > 0;
        return holds;
    }

    private static string? FirstNameOf(ReadOnlySpan<byte> operand) =>
        operand is [(byte)'{', ..] && new JsonItems(operand) is var members && members.MoveNext()
            ? Encoding.UTF8.GetString(JsonTokens.TextOf(members.Name))
            : null;

    private static bool IsLikePattern(string operand) =>
        operand.AsSpan().ContainsAny(PatternSigns)
        || operand is ['[' or '(' or '{' or '^', ..] or [.., '$'] or ['/', .., '/']
        || operand.Contains(" or ", StringComparison.OrdinalIgnoreCase);

    // Postal codes and the like are equal only as text.
    private static bool HasLeadingZero(ReadOnlySpan<byte> number) =>
        number is [(byte)'0', >= (byte)'0' and <= (byte)'9', ..];

    private bool Accepts(ReadOnlySpan<byte> value, bool isJson, JsonPlace place, int arraysLeft)
    {
        if (isJson && value is [(byte)'[', ..] && arraysLeft > 0)
        {
            for (var elements = new JsonItems(value); elements.MoveNext();)
            {
                var inner = place.Element;
                if (Accepts(Field.Unwrap(JsonTokens.First(elements.Rest), ref inner), isJson, inner, arraysLeft - 1))
                {
                    return true;
                }
            }
        }

        var text = isJson ? JsonTokens.TextOf(value) : value;
        var isNull = isJson && value.SequenceEqual("null"u8);
        var isTimestamp = Field.Part == RecordPart.Timestamp && !isJson;
        Remember(value, text);
        if (_time is { } wanted && (IsOrder || !_isQuoted || isTimestamp)
            && FieldTimes.Of(text, ignoresZone: _isLocalTime) is { } time)
        {
            _hasMetOffset = _hasMetOffset || (_isLocalTime && text[^1] != 'Z' && FieldTimes.Of(text) != time);
            return AcceptsOrder(time.CompareTo(wanted));
        }

        var hasNoType = isNull || (isJson && value is [(byte)'[', ..]);
        if (!IsOrder)
        {
            var isEqual = text.SequenceEqual(_operand)
                ? !(isNull && _isQuoted)
                : _isNumber && !HasLeadingZero(text) && JsonTokens.IsNumber(text, out var near)
                    && Compare(text, near) == 0;
            _hasOtherType |= !isEqual && !hasNoType && CannotEqual(value, text, isJson);
            return isEqual;
        }

        // As text, -10m would be before every date.
        var rounded = 0.0;
        var isComparable = !hasNoType && !(isJson && value is [(byte)'{', ..])
            && (_isLikeTime || (_time is null && !isTimestamp))
            && JsonTokens.IsNumber(text, out rounded) == _isNumber;
        _hasOtherType |= !isComparable && !hasNoType;
        return isComparable && AcceptsOrder(_isNumber ? Compare(text, rounded) : text.SequenceCompareTo(_operand));
    }

    // Different text is unequal. An object, undecoded bytes, or a time in another form may still mean the operand.
    private bool CannotEqual(ReadOnlySpan<byte> value, ReadOnlySpan<byte> text, bool isJson) =>
        !_operand.AsSpan().SequenceEqual("null"u8)
        && ((value is [(byte)'{', ..] && Field.Part != RecordPart.Header && _operand is not [(byte)'{', ..])
            || (!isJson && (text.Contains((byte)0) || !Utf8.IsValid(text)))
            || (_isNumber && FieldTimes.Of(text) is not null)
            || (_time is not null && !_isQuoted && JsonTokens.IsNumber(text, out _)));

    private bool AcceptsOrder(int order)
    {
        _hasCompared = true;
        return order < 0 ? _acceptsLess : order > 0 ? _acceptsGreater : _acceptsEqual;
    }

    private void Remember(ReadOnlySpan<byte> value, ReadOnlySpan<byte> text)
    {
        if (_examples.Count == MaxExamples)
        {
            return;
        }

        var example = value[..Math.Min(value.Length, MaxExampleBytes)];
        foreach (var known in _examples)
        {
            if (example.SequenceEqual(known))
            {
                return;
            }
        }

        _hasMetTime |= FieldTimes.Of(text) is not null;
        _examples.Add(example.ToArray());
    }

    // Rounding keeps the order, so only numbers that round alike need all their digits.
    private int Compare(ReadOnlySpan<byte> number, double rounded) =>
        rounded < _rounded ? -1
        : rounded > _rounded ? 1
        : number.SequenceEqual(_operand) ? 0
        : ExactNumber.Of(number).CompareTo(ExactNumber.Of(_operand));
}
