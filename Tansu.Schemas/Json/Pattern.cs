namespace Tansu.Schemas.Json;

/// <summary>The kinds of states of a <see cref="Pattern"/>.</summary>
internal enum StateKind
{
    Match,
    Character,
    Fork,
    Start,
    End,
    Boundary,
    NoBoundary,
    Look,
    NoLook,

    /// <summary>Puts the position into a slot.</summary>
    Save,

    /// <summary>Empties a slot.</summary>
    Forget,

    /// <summary>Requires another position than that in a slot, so that no loop repeats an empty text.</summary>
    Moved,

    /// <summary>A backreference to the text between a slot and the next one.</summary>
    Same,
    SameInAnyCase,
}

/// <summary>A state of a pattern's automaton.</summary>
/// <param name="Kind">The condition for going on.</param>
/// <param name="Next">The state that follows.</param>
/// <param name="Other">The second state of a fork, or a slot.</param>
/// <param name="Set">The characters that the state takes.</param>
/// <param name="Look">The pattern of a lookahead or lookbehind.</param>
internal readonly record struct State(StateKind Kind, int Next, int Other = 0, CharacterSet? Set = null, Pattern? Look = null);

/// <summary>A regular expression of ECMA-262, as an automaton that follows all alternatives at once.</summary>
/// <remarks>
/// The engines of .NET cannot count their steps. A timeout instead would refuse valid records on a busy broker, and
/// would still let each record of a batch take almost that long.
/// </remarks>
/// <param name="source">The pattern's text.</param>
/// <param name="states">The states.</param>
/// <param name="first">The state at the beginning.</param>
/// <param name="offset">The place of the states among those of all patterns of the schema.</param>
/// <param name="isBackward">Whether the pattern reads backward, as a lookbehind does.</param>
internal sealed partial class Pattern(string source, State[] states, int first, int offset, bool isBackward)
{
    public string Source => source;

    /// <summary>The longest text for which the automaton is right; -1 if Tansu cannot run the pattern.</summary>
    public int MaxLength { get; set; } = int.MaxValue;

    /// <summary>Whether <see cref="IsMatch"/> can judge a text. Any other text counts as a match.</summary>
    public bool Judges(ReadOnlySpan<char> text) => text.Length <= MaxLength;

    /// <summary>Whether the pattern matches anywhere in a text.</summary>
    /// <exception cref="SchemaException">The steps are used up.</exception>
    public bool IsMatch(ReadOnlySpan<char> text, Effort effort)
    {
        if (!Judges(text))
        {
            effort.Spend(1);
            return true;
        }

        if (SlotCount > 0)
        {
            return Search(text, effort);
        }

        // The states of a pattern stand after those of its lookarounds.
        effort.Reserve(offset + states.Length);
        return Run(text, 0, isAnchored: states[first].Kind == StateKind.Start, effort);
    }

    private static bool IsWord(ReadOnlySpan<char> text, int at) =>
        (uint)at < (uint)text.Length && (char.IsAsciiLetterOrDigit(text[at]) || text[at] == '_');

    private bool Run(ReadOnlySpan<char> text, int at, bool isAnchored, Effort effort)
    {
        var all = states;
        var marks = effort.Marks.AsSpan(offset, all.Length);
        var pending = effort.Lists.AsSpan(3 * offset, 2 * all.Length);
        var reading = effort.Lists.AsSpan((3 * offset) + (2 * all.Length), all.Length);
        var waiting = 0;
        pending[waiting++] = first;
        while (true)
        {
            var (round, readers, steps) = (++effort.Round, 0, 0);
            if (waiting == 1 && isAnchored && !isBackward)
            {
                steps = ReadStraight(text, ref at, ref pending[0]);
            }

            while (waiting > 0)
            {
                for (var index = pending[--waiting]; marks[index] != round; index = all[index].Next)
                {
                    marks[index] = round;
                    steps++;
                    ref readonly var state = ref all[index];
                    if (state.Kind == StateKind.Character)
                    {
                        reading[readers++] = index;
                        break;
                    }

                    if (state.Kind == StateKind.Fork)
                    {
                        pending[waiting++] = state.Other;
                    }
                    else if (state.Kind == StateKind.Match)
                    {
                        effort.Spend(steps);
                        return true;
                    }
                    else if (!Holds(state, text, at, effort))
                    {
                        break;
                    }
                }
            }

            effort.Spend(steps);
            if (at == (isBackward ? 0 : text.Length) || (readers == 0 && isAnchored))
            {
                return false;
            }

            var point = Read(text, ref at);
            foreach (var index in reading[..readers])
            {
                if (all[index].Set!.Contains(point))
                {
                    pending[waiting++] = all[index].Next;
                }
            }

            if (!isAnchored)
            {
                pending[waiting++] = first;
            }
        }
    }

    /// <summary>Reads ASCII while the only state takes it, which needs no lists. Returns the steps.</summary>
    private int ReadStraight(ReadOnlySpan<char> text, ref int at, ref int state)
    {
        var (all, start, end, index) = (states, at, at, state);
        while (end < text.Length && all[index].Kind == StateKind.Character
            && char.IsAscii(text[end]) && all[index].Set!.Contains(text[end]))
        {
            index = all[index].Next;
            end++;
        }

        at = end;
        state = index;
        return end - start;
    }

    private int Read(ReadOnlySpan<char> text, ref int at)
    {
        var unit = isBackward ? text[--at] : text[at++];
        var high = at - 1;
        if (!char.IsSurrogate(unit) || high < 0 || high + 1 >= text.Length || !char.IsSurrogatePair(text[high], text[high + 1]))
        {
            return unit;
        }

        at += isBackward ? -1 : 1;
        return char.ConvertToUtf32(text[high], text[high + 1]);
    }

    private static bool Holds(in State state, ReadOnlySpan<char> text, int at, Effort effort) => state.Kind switch
    {
        StateKind.Start => at == 0,
        StateKind.End => at == text.Length,
        StateKind.Boundary => IsWord(text, at - 1) != IsWord(text, at),
        StateKind.NoBoundary => IsWord(text, at - 1) == IsWord(text, at),
        _ => state.Look!.Run(text, at, isAnchored: true, effort) == (state.Kind == StateKind.Look),
    };
}
