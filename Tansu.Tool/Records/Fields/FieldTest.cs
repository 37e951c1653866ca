using System.Text;
using Tansu.Client;
using Tansu.Codec.Records;
using Tansu.CommandLine;
using Tansu.Schemas.Json;

namespace Tansu.Tool.Records;

/// <summary>
/// Tests one condition on records. Strings that hold a number compare as numbers, because 64-bit integers, decimals and
/// headers are written so.
/// </summary>
internal sealed class FieldTest
{
    private const int MaxExampleBytes = 40;

    private readonly FieldVisitor _visitor;
    private readonly byte[] _operand;
    private readonly bool _isNegated;
    private readonly bool _acceptsLess;
    private readonly bool _acceptsGreater;
    private readonly bool _acceptsEqual;
    private readonly bool _isQuoted;
    private readonly bool _isNumber;
    private readonly double _rounded;
    private bool _hasCompared;
    private string? _example;

    public FieldTest(FieldCondition condition)
    {
        var comparison = condition.Comparison;
        Field = new(condition.FieldPath);
        Text = Field.Text + comparison + condition.Operand;
        _visitor = (value, isJson) => Accepts(value, isJson, RecordField.MaxArrays);
        _operand = Encoding.UTF8.GetBytes(condition.Operand);
        _isNegated = comparison == "!=";
        _acceptsLess = comparison[0] == '<';
        _acceptsGreater = comparison[0] == '>';
        _acceptsEqual = comparison[^1] == '=';
        _isQuoted = condition.IsOperandQuoted;
        _isNumber = JsonTokens.IsNumber(_operand, out _rounded)
            && (IsOrder || !(_isQuoted || HasLeadingZero(_operand)));
    }

    public RecordField Field { get; }

    /// <summary>The condition, for messages.</summary>
    public string Text { get; }

    /// <summary>Whether a record has shown that the condition can hold.</summary>
    public bool IsSettled => IsOrder ? _hasCompared : Field.IsFound;

    /// <summary>The reason why no value that was found could be compared; null if there is none.</summary>
    public string? Mismatch => _hasCompared || _example is null
        ? null
        : $"the condition {Text} compares {(_isNumber ? "a number" : "text")} with values such as {_example}";

    private bool IsOrder => _acceptsLess || _acceptsGreater;

    /// <summary>Whether a record meets the condition. A record without the field never does.</summary>
    public bool Holds(TopicPartition source, in Record record) =>
        Field.Visit(source, record, _visitor) ? !_isNegated : _isNegated && Field.Count > 0;

    // Postal codes and the like are equal only as text.
    private static bool HasLeadingZero(ReadOnlySpan<byte> number) =>
        number is [(byte)'0', >= (byte)'0' and <= (byte)'9', ..];

    private bool Accepts(ReadOnlySpan<byte> value, bool isJson, int arraysLeft)
    {
        if (isJson && value is [(byte)'[', ..] && arraysLeft > 0)
        {
            for (var elements = new JsonItems(value); elements.MoveNext();)
            {
                if (Accepts(JsonTokens.First(elements.Rest), isJson, arraysLeft - 1))
                {
                    return true;
                }
            }
        }

        var text = isJson ? JsonTokens.TextOf(value) : value;
        var isNull = isJson && value.SequenceEqual("null"u8);
        if (!IsOrder)
        {
            return text.SequenceEqual(_operand)
                ? !(isNull && _isQuoted)
                : _isNumber && !HasLeadingZero(text) && JsonTokens.IsNumber(text, out var near)
                    && Compare(text, near) == 0;
        }

        if (isNull || (isJson && value is [(byte)'[' or (byte)'{', ..])
            || JsonTokens.IsNumber(text, out var rounded) != _isNumber)
        {
            _example ??= isNull ? null : Encoding.UTF8.GetString(value[..Math.Min(value.Length, MaxExampleBytes)]);
            return false;
        }

        _hasCompared = true;
        var order = _isNumber ? Compare(text, rounded) : text.SequenceCompareTo(_operand);
        return order < 0 ? _acceptsLess : order > 0 ? _acceptsGreater : _acceptsEqual;
    }

    // Rounding keeps the order, so only numbers that round alike need all their digits.
    private int Compare(ReadOnlySpan<byte> number, double rounded) =>
        rounded < _rounded ? -1
        : rounded > _rounded ? 1
        : number.SequenceEqual(_operand) ? 0
        : ExactNumber.Of(number).CompareTo(ExactNumber.Of(_operand));
}
