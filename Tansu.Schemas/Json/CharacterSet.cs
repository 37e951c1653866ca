using System.Globalization;
using System.Runtime.CompilerServices;
using System.Text;

namespace Tansu.Schemas.Json;

/// <summary>The code points that one place of a pattern matches.</summary>
internal sealed class CharacterSet
{
    public const int Highest = 0x10FFFF;

    // Unicode's general categories, in the order of UnicodeCategory.
    private static readonly string[] ShortNames =
        "Lu Ll Lt Lm Lo Mn Mc Me Nd Nl No Zs Zl Zp Cc Cf Cs Co Pc Pd Ps Pe Pi Pf Po Sm Sc Sk So Cn".Split(' ');

    private readonly (int First, int Last)[] _ranges;
    private readonly uint _categories;
    private readonly bool _isNegated;
    private readonly bool _ignoresCase;
    private readonly InlineArray2<ulong> _asciiBits;

    /// <summary>Creates the set of some ranges and categories, or of all other code points.</summary>
    public CharacterSet(
        List<(int First, int Last)> ranges, uint categories = 0, bool isNegated = false, bool ignoresCase = false)
    {
        var merged = new List<(int First, int Last)>();
        ranges.Sort();
        foreach (var range in ranges)
        {
            if (merged is [.., var last] && range.First <= last.Last)
            {
                merged[^1] = (last.First, Math.Max(last.Last, range.Last));
            }
            else
            {
                merged.Add(range);
            }
        }

        (_ranges, _categories, _isNegated, _ignoresCase) = ([.. merged], categories, isNegated, ignoresCase);
        for (var point = 0; point < 128; point++)
        {
            _asciiBits[point >> 6] |= Search(point) ? 1UL << point : 0;
        }
    }

    /// <summary>Returns the bits of the categories that `\p{name}` means; 0 for an unknown name.</summary>
    public static uint CategoriesOf(string name)
    {
        name = name switch
        {
            "Letter" or "Alpha" or "Alphabetic" => "L",
            "Uppercase_Letter" or "Upper" => "Lu",
            "Lowercase_Letter" or "Lower" => "Ll",
            "Mark" => "M",
            "Number" => "N",
            "Decimal_Number" or "Digit" or "digit" => "Nd",
            "Punctuation" or "Punct" or "punct" => "P",
            "Symbol" => "S",
            "Separator" => "Z",
            "Control" or "Cntrl" or "cntrl" => "Cc",
            _ => name,
        };
        var bits = 0u;
        for (var index = 0; index < ShortNames.Length && name.Length > 0; index++)
        {
            bits |= ShortNames[index].StartsWith(name, StringComparison.Ordinal) ? 1u << index : 0;
        }

        return bits;
    }

    public bool Contains(int point) => point < 128 ? ((_asciiBits[point >> 6] >> point) & 1) != 0 : Search(point);

    private bool Search(int point) => _isNegated != (IsListed(point)
        || (_ignoresCase && Rune.TryCreate(point, out var letter)
            && (IsListed(Rune.ToLowerInvariant(letter).Value) || IsListed(Rune.ToUpperInvariant(letter).Value))));

    private bool IsListed(int point)
    {
        var (low, high) = (0, _ranges.Length);
        while (low < high)
        {
            var middle = (low + high) / 2;
            (low, high) = _ranges[middle].Last < point ? (middle + 1, high) : (low, middle);
        }

        return (low < _ranges.Length && _ranges[low].First <= point)
            || (_categories != 0 && ((_categories >> (int)CharUnicodeInfo.GetUnicodeCategory(point)) & 1) != 0);
    }
}
