using System.Globalization;

namespace Tansu.Schemas.Json;

/// <summary>Reads the patterns of one schema, and keeps their size within a limit.</summary>
internal sealed partial class PatternReader
{
    /// <summary>The most states of all patterns of a schema. `a{1,100}` has about 200.</summary>
    public const int MaxStates = 100_000;

    /// <summary>The widest range of counts that gets its states after the patterns have reached the limit.</summary>
    private const int FewCounts = 100;

    private static readonly (int, int)[] Digits = [('0', '9')];
    private static readonly (int, int)[] Word = [('0', '9'), ('A', 'Z'), ('_', '_'), ('a', 'z')];
    private static readonly (int, int)[] LineEnds = [('\n', '\n'), ('\r', '\r'), (0x2028, 0x2029)];
    private static readonly (int, int)[] Blanks =
    [
        (9, 13), (32, 32), (0xA0, 0xA0), (0x1680, 0x1680), (0x2000, 0x200A), (0x2028, 0x2029), (0x202F, 0x202F),
        (0x205F, 0x205F), (0x3000, 0x3000), (0xFEFF, 0xFEFF),
    ];

    private readonly Dictionary<string, Pattern> _known = [];
    private string _text = "";
    private int _at;
    private int _offset;
    private int _parts;
    private int _work;
    private int _maxLength;
    private bool _opensCounts;
    private (bool IgnoresCase, bool DotTakesAll) _flags;

    /// <summary>Adds the states of a part before the state that follows it. Returns the first of them.</summary>
    private delegate int Part(List<State> states, int next, bool isBackward);

    /// <summary>An upper estimate of the memory of all patterns, in bytes.</summary>
    public long HeapBytes => (32L * _offset) + (200L * (_parts + _known.Count));

    /// <inheritdoc cref="Schema.SkippedPattern"/>
    public string? Skipped { get; private set; }

    /// <summary>Reads a pattern. A pattern that is too large or not supported judges no text.</summary>
    /// <exception cref="SchemaException">The pattern is invalid.</exception>
    public Pattern Read(string text) => _known.GetValueOrDefault(text) ?? (_known[text] = Compile(text));

    private Pattern Compile(string text)
    {
        try
        {
            _text = text;
            var whole = Whole();
            var pattern = _at < text.Length ? throw Wrong("has an unmatched )") : Build(whole, isBackward: false);
            (pattern.MaxLength, pattern.SlotCount) = (_maxLength, _refersBack ? _slotCount : 0);
            return pattern;
        }
        catch (NotSupportedException)
        {
            if (_work <= MaxStates || _opensCounts)
            {
                Skipped ??= JsonText.Short(text);
                return new(text, [], 0, 0, isBackward: false) { MaxLength = -1 };
            }

            (_opensCounts, _work) = (true, _offset);
            return Compile(text);
        }
    }

    private SchemaException Wrong(string what) => new($"the pattern {JsonText.Short(_text)} {what}");

    private Pattern Build(Part part, bool isBackward)
    {
        var states = new List<State>();
        var first = part(states, Add(states, new(StateKind.Match, 0)), isBackward);
        _offset += states.Count;
        return new Pattern(_text, [.. states], first, _offset - states.Count, isBackward);
    }

    private int Add(List<State> states, State state)
    {
        states.Add(state);
        return ++_work > MaxStates ? throw new NotSupportedException() : states.Count - 1;
    }

    private bool Take(string expected)
    {
        var isThere = _text.AsSpan(_at).StartsWith(expected, StringComparison.Ordinal);
        _at += isThere ? expected.Length : 0;
        return isThere;
    }

    private Part Alternatives(int depth)
    {
        List<List<Part>> choices = depth > Schema.MaxDepth ? throw Wrong("is nested too deeply") : [[]];
        while (_at < _text.Length && _text[_at] != ')')
        {
            if (++_parts > MaxStates / 4)
            {
                throw new NotSupportedException();
            }

            if (Take("|"))
            {
                choices.Add([]);
            }
            else
            {
                choices[^1].Add(Repeated(depth));
            }
        }

        return (states, next, isBackward) =>
        {
            var first = -1;
            foreach (var parts in choices)
            {
                // An empty group adds no state, but repeating it takes time.
                _work += parts.Count == 0 ? 1 : 0;
                var start = _work > MaxStates ? throw new NotSupportedException() : next;
                for (var index = 0; index < parts.Count; index++)
                {
                    start = parts[isBackward ? index : parts.Count - 1 - index](states, start, isBackward);
                }

                first = first < 0 ? start : Add(states, new(StateKind.Fork, first, start));
            }

            return first;
        };
    }

    private Part Repeated(int depth)
    {
        var firstGroup = _groups.Count;
        var part = Atom(depth, out var mayBeEmpty);
        if ((Take("*") ? (0, -1) : Take("+") ? (1, -1) : Take("?") ? (0, 1) : Counts()) is not var (least, most))
        {
            return part;
        }

        // Greed decides only what a lookaround captures. No automaton follows Java's possessive `*+`.
        var isLazy = Take("?");
        if (!isLazy && Take("+"))
        {
            throw new NotSupportedException();
        }

        // `{0,65535}` and `*` differ only for longer texts.
        if (_opensCounts && most - least > FewCounts)
        {
            (_maxLength, most) = (Math.Min(_maxLength, most), -1);
        }

        part = Forgetting(part, firstGroup);
        var optional = mayBeEmpty ? Moving(part) : part;
        State Fork(int body, int after) => isLazy ? new(StateKind.Fork, after, body) : new(StateKind.Fork, body, after);
        return (states, next, isBackward) =>
        {
            _work += most == 0 ? 1 : 0;
            var start = next;
            if (most < 0)
            {
                start = Add(states, default);
                var body = optional(states, start, isBackward);
                states[start] = Fork(body, next);
            }

            for (var count = least; count < most; count++)
            {
                start = Add(states, Fork(optional(states, start, isBackward), next));
            }

            for (var count = 0; count < least; count++)
            {
                start = part(states, start, isBackward);
            }

            return start;
        };
    }

    /// <summary>Reads `{n}`, `{n,}` or `{n,m}`. Any other brace is a character.</summary>
    private (int Least, int Most)? Counts()
    {
        var start = _at;
        if (Take("{") && Count() is >= 0 and var least && (Take(",") ? Count() : least) is var most && Take("}"))
        {
            return most >= 0 && most < least ? throw Wrong("has repeat counts out of order") : (least, most);
        }

        _at = start;
        return null;
    }

    private int Count()
    {
        var count = -1;
        for (; _at < _text.Length && char.IsAsciiDigit(_text[_at]); _at++)
        {
            count = Math.Min((Math.Max(count, 0) * 10) + (_text[_at] - '0'), 100_000_000);
        }

        return count;
    }

    private Part Atom(int depth, out bool mayBeEmpty)
    {
        mayBeEmpty = true;
        StateKind? place = Take("^") || Take(@"\A") ? StateKind.Start
            : Take("$") || Take(@"\z") || Take(@"\Z") ? StateKind.End
            : Take(@"\b") ? StateKind.Boundary
            : Take(@"\B") ? StateKind.NoBoundary
            : null;
        if (place is { } kind)
        {
            return Single(new(kind, 0));
        }

        if (_text[_at] is '*' or '+' or '?' || Counts() is not null)
        {
            throw Wrong("has a quantifier with nothing to repeat");
        }

        var compound = Backreference() ?? (Take("(") ? Group(depth) : null);
        mayBeEmpty = compound is not null;
        return compound ?? Single(new(StateKind.Character, 0, Set: Set()));
    }

    private Part Single(State state) => (states, next, _) => Add(states, state with { Next = next });

    private Part Group(int depth)
    {
        var look = Array.Find(["?=", "?!", "?<=", "?<!"], Take);
        var (outerFlags, slot) = (_flags, -1);
        if (look is null && !Take("?:"))
        {
            if (Take("?<") || Take("?P<"))
            {
                slot = OpenGroup(Until('>'));
            }
            else if (!Take("?"))
            {
                slot = OpenGroup(null);
            }
            else if (ReadFlags() == ')')
            {
                // Flags without a colon last to the end of the enclosing group.
                return (states, next, _) => Add(states, new(StateKind.Fork, next, next));
            }
        }

        var inner = Alternatives(depth + 1);
        _flags = outerFlags;
        return !Take(")") ? throw Wrong("is missing a )")
            : slot >= 0 ? Captured(inner, slot)
            : look is null ? inner
            : Single(new(look[^1] == '=' ? StateKind.Look : StateKind.NoLook, 0, Look: Build(inner, look[1] == '<')));
    }

    /// <summary>Reads the flags of `(?i)` or `(?s-i:`, and returns the sign after them.</summary>
    private char ReadFlags()
    {
        for (var isOn = true; _at < _text.Length;)
        {
            switch (_text[_at++])
            {
                case ')' or ':':
                    return _text[_at - 1];
                case '-':
                    isOn = false;
                    break;
                case 'i':
                    _flags.IgnoresCase = isOn;
                    break;
                case 's':
                    _flags.DotTakesAll = isOn;
                    break;
                case not 'u':
                    throw new NotSupportedException();
            }
        }

        throw Wrong("is missing a )");
    }

    /// <summary>Adds ascending ranges, or the gaps between them.</summary>
    private static void AddRanges(List<(int, int)> ranges, (int, int)[] added, bool isNegated)
    {
        var next = 0;
        foreach (var (first, last) in added)
        {
            ranges.Add(isNegated ? (next, first - 1) : (first, last));
            next = last + 1;
        }

        ranges.AddRange(isNegated ? [(next, CharacterSet.Highest)] : []);
    }

    /// <summary>Reads the name after `\p`. Returns its general categories, or adds its ranges.</summary>
    private uint Property(List<(int, int)> ranges, bool isNegated)
    {
        var isNamed = Array.Exists(["{Is", "{gc=", "{General_Category=", "{"], Take);
        var name = isNamed ? Until('}') : throw new NotSupportedException();
        var bits = CharacterSet.CategoriesOf(name);
        if (UnicodeProperties.RangesOf(name) is { } found)
        {
            _parts += found.Length / 16;
            AddRanges(ranges, found, isNegated);
            return 0;
        }

        bits = name is "Alnum" ? CharacterSet.CategoriesOf("L") | CharacterSet.CategoriesOf("Nd") : bits;
        return bits == 0 ? throw new NotSupportedException() : isNegated ? ~bits : bits;
    }

    private string Until(char end)
    {
        var (start, stop) = (_at, _text.IndexOf(end, _at));
        _at = stop < 0 ? throw Wrong($"is missing a {end}") : stop + 1;
        return _text[start..stop];
    }

    private CharacterSet Set()
    {
        if (Take("."))
        {
            return new(_flags.DotTakesAll ? [] : [.. LineEnds], isNegated: true);
        }

        var (ranges, categories) = (new List<(int, int)>(), 0u);
        var isClass = Take("[");
        var isNegated = isClass && Take("^");
        for (var isFirst = true; isClass ? !Take("]") : isFirst; isFirst = false)
        {
            _parts += isClass ? 1 : 0;
            var first = _parts > MaxStates / 4 ? throw new NotSupportedException() : Member(ranges, ref categories);
            if (first < 0)
            {
                continue;
            }

            var isRange = isClass && _text.AsSpan(_at) is ['-', not ']', ..] && Take("-");
            var last = isRange ? Member(ranges, ref categories) : first;
            if (last < 0)
            {
                ranges.AddRange((first, first), ('-', '-'));
            }
            else
            {
                ranges.Add(last < first ? throw Wrong("has a range in the wrong order") : (first, last));
            }
        }

        return new(ranges, categories, isNegated, _flags.IgnoresCase);
    }

    /// <summary>Reads a character and returns it, or adds a class such as `\d` and returns -1.</summary>
    private int Member(List<(int, int)> ranges, ref uint categories)
    {
        var isEscaped = Take(@"\");
        var letter = _at < _text.Length ? _text[_at++] : throw Wrong("ends unexpectedly");
        switch (isEscaped ? letter : ' ')
        {
            case 'd' or 'w' or 's' or 'D' or 'W' or 'S':
                var named = letter is 'd' or 'D' ? Digits : letter is 'w' or 'W' ? Word : Blanks;
                AddRanges(ranges, named, isNegated: char.IsUpper(letter));
                return -1;
            case 'p' or 'P':
                categories |= Property(ranges, isNegated: letter == 'P');
                return -1;
            case 'x':
                return Take("{") ? Hex(Until('}')) : Hex(2);
            case 'u' when Take("{"):
                return Hex(Until('}'));
            case 'u':
                var (unit, after) = (Hex(4), _at);
                if (char.IsHighSurrogate((char)unit) && _text.AsSpan(_at) is ['\\', 'u', not '{', ..] && Take(@"\u")
                    && Hex(4) is var low && char.IsLowSurrogate((char)low))
                {
                    return char.ConvertToUtf32((char)unit, (char)low);
                }

                _at = after;
                return unit;
            case 'c' when _at < _text.Length && char.IsAsciiLetter(_text[_at]):
                return _text[_at++] % 32;
            case '0' or 'b' or 't' or 'n' or 'v' or 'f' or 'r':
                return "\0\b\t\n\v\f\r"["0btnvfr".IndexOf(letter, StringComparison.Ordinal)];
            case var other when char.IsAsciiLetterOrDigit(other):
                // The other letters and digits differ between languages.
                throw new NotSupportedException();
            default:
                return char.IsSurrogatePair(_text, _at - 1) ? char.ConvertToUtf32(letter, _text[_at++]) : letter;
        }
    }

    private int Hex(int length) => Hex((_at += length) <= _text.Length ? _text.Substring(_at - length, length) : "");

    private int Hex(string digits) =>
        uint.TryParse(digits, NumberStyles.AllowHexSpecifier, CultureInfo.InvariantCulture, out var point) && point <= CharacterSet.Highest
            ? (int)point
            : throw Wrong(@"has an invalid \x or \u");
}
