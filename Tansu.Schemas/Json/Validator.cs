using System.Runtime.CompilerServices;
using System.Text;
using System.Text.Json;
using Tansu.Schemas.Values;

namespace Tansu.Schemas.Json;

/// <summary>Checks a JSON value against rules, in a number of steps that is linear in its size.</summary>
/// <remarks>
/// `seen` has a flag for each property or item that a keyword has evaluated. It is null unless `unevaluatedProperties`
/// or `unevaluatedItems` needs it.
/// </remarks>
internal sealed partial class Validator
{
    /// <summary>The steps for each byte of a datum.</summary>
    public const int StepsPerByte = 64;

    /// <summary>The further steps for each datum.</summary>
    public const int StepsPerDatum = 4096;

    /// <summary>The most schemas that apply one inside the other, with references.</summary>
    public const int MaxNesting = 400;

    /// <summary>The steps for entering a schema. A state of a pattern takes one.</summary>
    private const int StepsPerSchema = 2;

    /// <summary>The further steps for each alternative and byte, and their limit for a datum.</summary>
    private const int StepsPerAlternative = 4, MaxStepsForAlternatives = 2_000_000;

    [ThreadStatic]
    private static Validator? _ofThread;

    private readonly Effort _effort = new();
    private readonly char[] _characters = new char[1024];

    /// <summary>The resources that the check has entered, the outermost first.</summary>
    private readonly List<Resource> _scope = [];
    private int _nesting;

    /// <summary>Whether a failure is the result. It is not while an alternative is tried.</summary>
    private bool _explains;
    private string _path = "";
    private string _problem = "";

    /// <summary>A rule that the value is only assumed to keep: a pattern, or else an unknown reference.</summary>
    private (Rules Place, Pattern? Pattern)? _assumed;

    /// <summary>Whether the value is assumed to keep a pattern that Tansu cannot run on any text.</summary>
    private bool _hasSkipped;

    /// <summary>The type of each <see cref="JsonValueKind"/>.</summary>
    private static ReadOnlySpan<JsonTypes> TypesOfKinds =>
    [
        JsonTypes.None, JsonTypes.Object, JsonTypes.Array, JsonTypes.String, JsonTypes.Number,
        JsonTypes.Boolean, JsonTypes.Boolean, JsonTypes.Null,
    ];

    /// <summary>The further steps for a datum, since each alternative may read it again.</summary>
    public static long ExtraSteps(int alternatives, int datumBytes) =>
        Math.Min(MaxStepsForAlternatives, (long)StepsPerAlternative * alternatives * datumBytes);

    /// <inheritdoc cref="Schema.Validate"/>
    public static (string? Problem, string? Unchecked) Validate(Rules rules, int alternatives, JsonItem value)
    {
        var (validator, length) = (_ofThread ??= new(), value.Raw.Length);
        validator._effort.Steps = StepsPerDatum + ((long)StepsPerByte * length) + ExtraSteps(alternatives, length);
        (validator._nesting, validator._explains) = (0, true);
        try
        {
            return validator.Fits(rules, value, null)
                ? (null, validator._assumed is var (place, pattern) ? Describe(place, pattern) : null)
                : ($"${validator._path}: {validator._problem}", null);
        }
        catch (SchemaException beyond)
        {
            validator._scope.Clear();
            return (beyond.Message, null);
        }
        finally
        {
            validator._assumed = null;
        }
    }

    /// <summary>Returns a value's form in <see cref="Rules.Values"/>.</summary>
    public static string KeyOf(JsonElement value) => value.ValueKind == JsonValueKind.String
        ? $"\"{JsonText.Decode(JsonText.Raw(value))}"
        : JsonText.Of(value, JsonForm.Comparable);

    private static string Describe(Rules place, Pattern? pattern) => pattern is null
        ? $"{place.Location} refers to {place.UnknownReference}, which is not in the registry"
        : $"Tansu cannot run the pattern {JsonText.Short(pattern.Source)} of {place.Location}"
            + $" on more than {pattern.MaxLength} characters";

    private static JsonTypes TypeOf(JsonItem value) => TypesOfKinds[(int)value.Kind];

    private static bool IsWithin(int count, (int Least, int Most) range) => count >= range.Least && count <= range.Most;

    private static SchemaException TooDeep() =>
        new($"more than {MaxNesting} schemas are nested: check for a circular $ref");

    private bool Fail(string problem)
    {
        (_path, _problem) = ("", problem);
        return false;
    }

    private bool FailCount(string what, int count, (int Least, int Most) range) => _explains && Fail(
        $"the number of {what} is {count}, but must be {(count < range.Least ? $"at least {range.Least}" : $"at most {range.Most}")}");

    // Messages are built apart from the checks, whose stack frames would otherwise be cleared for each value.
    private bool FailType(Rules rules, JsonTypes type) => Fail(rules.Types == JsonTypes.None
        ? "the schema does not allow it"
        : $"expected {Rules.NameOf(rules.Types)}, found {Rules.NameOf(type)}");

    private bool FailValue(HashSet<string> values) => Fail(
        $"expected one of [{string.Join(", ", values.Take(8).Select(Rules.Show))}{(values.Count > 8 ? ", ..." : "")}]");

    /// <summary>Adds a step to the path of a failure inside a value.</summary>
    private bool FailBelow(string step)
    {
        _path = step + _path;
        return false;
    }

    /// <summary>Decodes a string or name, after a quote. The next call overwrites the result.</summary>
    private ReadOnlySpan<char> Quoted(ReadOnlySpan<byte> raw)
    {
        _effort.Spend(raw.Length >> 2);
        var buffer = raw.Length < _characters.Length ? _characters : new char[raw.Length + 1];
        buffer[0] = '"';
        return buffer.AsSpan(0, 1 + JsonText.Decode(raw, buffer.AsSpan(1)).Length);
    }

    private string PaidKeyOf(JsonItem value)
    {
        _effort.Spend(4L * value.Raw.Length);
        return value.Kind == JsonValueKind.String
            ? $"\"{JsonText.Decode(value.Content)}"
            : JsonText.Of(value, JsonForm.Comparable);
    }

    private bool Fits(Rules rules, JsonItem value, bool[]? seen)
    {
        _effort.Spend(StepsPerSchema);
        var type = TypeOf(value);
        if ((rules.Types & type) == 0 || ((rules.Types & type) == JsonTypes.Integer && !IsInteger(value, rules)))
        {
            return _explains && FailType(rules, type);
        }

        if (rules.Values is { } values && !IsAmong(values, value, type))
        {
            return _explains && FailValue(values);
        }

        return (!rules.Combines && (rules.Described & type) == 0) || FitsKeywords(rules, value, type, seen);
    }

    private bool FitsKeywords(Rules rules, JsonItem value, JsonTypes type, bool[]? seen)
    {
        if (++_nesting > MaxNesting)
        {
            throw TooDeep();
        }

        var enters = rules.Resource.DynamicAnchors.Count > 0;
        if (enters)
        {
            _scope.Add(rules.Resource);
        }

        var rest = type == JsonTypes.Object ? rules.UnevaluatedProperties : type == JsonTypes.Array ? rules.UnevaluatedItems : null;
        var own = rest is null ? seen : NewFlags(value.Count);
        var fits = (rules.Described & type) switch
        {
            JsonTypes.Object => FitsObject(rules, value, own),
            JsonTypes.Array => FitsArray(rules, value, own),
            JsonTypes.String => FitsString(rules, value),
            JsonTypes.Number => FitsNumber(rules, value),
            _ => true,
        };
        fits = fits && (!rules.Combines || FitsCombination(rules, value, own)) && (rest is null || FitsRest(rest, value, own!, seen));
        if (enters)
        {
            _scope.RemoveAt(_scope.Count - 1);
        }

        _nesting--;
        return fits;
    }

    private bool[] NewFlags(int count)
    {
        _effort.Spend(1 + (count >> 2));
        return new bool[count];
    }

    private bool IsAmong(HashSet<string> values, JsonItem value, JsonTypes type) => type == JsonTypes.String
        ? values.GetAlternateLookup<ReadOnlySpan<char>>().Contains(Quoted(value.Content))
        : values.Contains(PaidKeyOf(value));

    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    private bool IsInteger(JsonItem number, Rules rules)
    {
        _effort.Spend(number.Raw.Length >> 2);
        return number.IsPlain || (rules.Resource.Draft > 4 && IsWhole(number));

        static bool IsWhole(JsonItem number) => ExactNumber.Of(number.Raw).Exponent >= 0;
    }

    private bool FitsNumber(Rules rules, JsonItem number)
    {
        var text = number.Raw;
        _effort.Spend(8L + text.Length);
        var rounded = number.GetDouble();
        foreach (var bound in rules.Bounds)
        {
            var order = rounded != bound.Rounded ? rounded.CompareTo(bound.Rounded)
                : Ascii.Equals(text, bound.Text) ? 0
                : ExactNumber.Of(text).CompareTo(bound.Exact);
            if (order == 0 ? bound.IsExclusive : Math.Sign(order) != bound.Side)
            {
                return _explains && FailBound(bound);
            }
        }

        return rules.Divisor is not { } divisor || IsMultiple(number, divisor);
    }

    private bool FailBound(Bound bound)
    {
        var relation = bound.Side > 0
            ? (bound.IsExclusive ? "above" : "at least")
            : (bound.IsExclusive ? "below" : "at most");
        return Fail($"the number must be {relation} {bound.Text}");
    }

    private bool IsMultiple(JsonItem number, Bound divisor) => ExactNumber.Of(number.Raw).IsMultipleOf(divisor.Exact)
        || (_explains && Fail($"the number must be a multiple of {divisor.Text}"));

    private bool FitsString(Rules rules, JsonItem value)
    {
        var text = Quoted(value.Content)[1..];
        var length = text.Length;
        for (var index = text.IndexOfAnyInRange('\uD800', '\uDBFF'); index >= 0 && index < text.Length - 1; index++)
        {
            length -= char.IsSurrogatePair(text[index], text[index + 1]) ? 1 : 0;
        }

        return !IsWithin(length, rules.Length)
            ? FailCount("characters", length, rules.Length)
            : rules.Pattern is not { } pattern || Assumes(rules, pattern, text) || pattern.IsMatch(text, _effort)
                || (_explains && Fail($"the string does not match the pattern {JsonText.Short(pattern.Source)}"));
    }

    /// <summary>Notes a pattern that cannot judge a text; false if it can.</summary>
    private bool Assumes(Rules place, Pattern pattern, ReadOnlySpan<char> text)
    {
        if (pattern.Judges(text))
        {
            return false;
        }

        _effort.Spend(1);
        _hasSkipped |= pattern.MaxLength < 0;
        _assumed = pattern.MaxLength < 0 ? _assumed : (place, pattern);
        return true;
    }

    /// <summary>Checks a value against a schema that it need not fit; null if it fits only by an assumption.</summary>
    private bool? Try(Rules rules, JsonItem value, bool[]? seen)
    {
        var (explains, assumed, own) = (_explains, _assumed, seen is null ? null : NewFlags(seen.Length));
        var hasSkipped = _hasSkipped;
        (_explains, _assumed, _hasSkipped) = (false, null, false);
        var fits = Fits(rules, value, own);
        var isSure = !fits || (_assumed is null && !_hasSkipped);
        _hasSkipped = hasSkipped || !isSure;
        (_explains, _assumed) = (explains, isSure ? assumed : _assumed ?? assumed);
        for (var index = 0; fits && index < own?.Length; index++)
        {
            seen![index] |= own[index];
        }

        return isSure ? fits : null;
    }

    private bool FitsCombination(Rules rules, JsonItem value, bool[]? seen)
    {
        if (rules.UnknownReference is not null)
        {
            _assumed = (rules, null);
            _effort.Spend((seen?.Length ?? 0) >> 2);
            seen.AsSpan().Fill(true);
        }

        if ((rules.Reference is { } reference && !Fits(reference, value, seen))
            || (rules.DynamicReference is var (target, anchor) && !Fits(Outermost(anchor) ?? target, value, seen)))
        {
            return false;
        }

        foreach (var part in rules.AllOf)
        {
            if (!Fits(part, value, seen))
            {
                return false;
            }
        }

        return (rules.AnyOf.Length == 0 || FitsChoice(rules.AnyOf, value, seen, isExclusive: false))
            && (rules.OneOf.Length == 0 || FitsChoice(rules.OneOf, value, seen, isExclusive: true))
            && (rules.Not is null || Try(rules.Not, value, null) != true
                || (_explains && Fail($"the value must not match {rules.Not.Location}")))
            && (rules.If is null || Try(rules.If, value, seen) is not { } holds
                || (holds ? rules.Then : rules.Else) is not { } branch || Fits(branch, value, seen));
    }

    private Rules? Outermost(string? anchor)
    {
        for (var index = 0; anchor is not null && index < _scope.Count; index++)
        {
            _effort.Spend(1 + (anchor.Length >> 3));
            if (_scope[index].DynamicAnchors.TryGetValue(anchor, out var target))
            {
                return target;
            }
        }

        return null;
    }

    private bool FitsChoice(Rules[] choices, JsonItem value, bool[]? seen, bool isExclusive)
    {
        Rules? fitting = null;
        var mayFit = false;
        foreach (var choice in choices)
        {
            var fits = Try(choice, value, seen);
            mayFit |= fits != false;
            if (fits != true)
            {
                continue;
            }

            if (isExclusive && fitting is not null)
            {
                return _explains && Fail($"the value matches both {fitting.Location} and {choice.Location}, but must match only one");
            }

            fitting = choice;
            if (!isExclusive && seen is null)
            {
                break;
            }
        }

        return mayFit || (_explains && FailChoice(choices, value, isExclusive));
    }

    // An optional field is a choice between null and one schema, which can say more than the choice.
    private bool FailChoice(Rules[] choices, JsonItem value, bool isExclusive) =>
        Array.FindAll(choices, choice => ((choice.Reference ?? choice).Types & TypeOf(value)) != 0) is [var only]
            ? Fits(only, value, null)
            : Fail($"the value matches none of the {choices.Length} schemas of {(isExclusive ? "oneOf" : "anyOf")}");
}
