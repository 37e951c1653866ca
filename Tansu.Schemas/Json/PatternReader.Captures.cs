namespace Tansu.Schemas.Json;

// A pattern with a backreference is read twice. The first reading finds its groups, and the second one captures them.
internal sealed partial class PatternReader
{
    /// <summary>The groups so far, each with the first of its two slots.</summary>
    private List<(string? Name, int Slot)> _groups = [];

    /// <summary>The slots of all groups, by their numbers and names; null in the first reading.</summary>
    private ILookup<string, int>? _slotsOf;
    private int _slotCount;
    private bool _refersBack;

    private Part Whole()
    {
        var before = (_offset, _parts, _work);
        Part ReadOnce()
        {
            (_offset, _parts, _work) = before;
            (_at, _flags, _maxLength, _groups, _slotCount) = (0, default, int.MaxValue, [], 0);
            return Alternatives(0);
        }

        (_slotsOf, _refersBack) = (null, false);
        var whole = ReadOnce();
        if (!_refersBack)
        {
            return whole;
        }

        _slotsOf = _groups.Select(static (group, index) => group with { Name = $"{index + 1}" })
            .Concat(_groups.Where(static group => group.Name is not null))
            .ToLookup(static group => group.Name!, static group => group.Slot);
        return ReadOnce();
    }

    /// <summary>Reads `\1`, `\k&lt;name&gt;` or Python's `(?P=name)`; null if none is next.</summary>
    private Part? Backreference()
    {
        var name = _text.AsSpan(_at) is ['\\', >= '1' and <= '9', ..] && Take(@"\") ? $"{Count()}"
            : Take(@"\k<") ? Until('>')
            : Take("(?P=") ? Until(')')
            : null;
        if (name is null)
        {
            return null;
        }

        // Languages differ on a group that is missing, and on two groups of one name.
        _refersBack = true;
        var slot = _slotsOf is null ? 0
            : _slotsOf[name].ToArray() is [var only] ? only
            : throw new NotSupportedException();
        return Single(new(_flags.IgnoresCase ? StateKind.SameInAnyCase : StateKind.Same, 0, slot));
    }

    private int OpenGroup(string? name)
    {
        _groups.Add((name, _slotCount));
        return (_slotCount += 2) - 2;
    }

    private Part Captured(Part inner, int slot) => Between(slot, inner, new(StateKind.Save, 0, slot + 1));

    /// <summary>Makes an optional repetition fail if it is empty, as ECMA-262 does.</summary>
    private Part Moving(Part inner)
    {
        var slot = _slotCount++;
        return Between(slot, inner, new(StateKind.Moved, 0, slot));
    }

    private Part Between(int slot, Part inner, State last) => _slotsOf is null ? inner : (states, next, isBackward) =>
        Add(states, new(StateKind.Save, inner(states, Add(states, last with { Next = next }), isBackward), slot));

    /// <summary>Makes each repetition forget the groups inside it, from the one with this index on.</summary>
    private Part Forgetting(Part inner, int firstGroup)
    {
        var (groups, count) = (_groups, _groups.Count - firstGroup);
        return _slotsOf is null ? inner : (states, next, isBackward) => groups.GetRange(firstGroup, count).Aggregate(
            inner(states, next, isBackward),
            (start, group) => Add(states, new(StateKind.Forget, start, group.Slot + 1)));
    }
}
