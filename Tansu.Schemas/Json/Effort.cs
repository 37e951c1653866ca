using System.Runtime.CompilerServices;

namespace Tansu.Schemas.Json;

/// <summary>The steps that a check may still take, and its working memory. For one thread at a time.</summary>
internal sealed class Effort
{
    /// <summary>The steps that are left.</summary>
    public long Steps { get; set; }

    /// <summary>A number for each character that a pattern reads. It only grows, so marks are never cleared.</summary>
    public long Round { get; set; }

    /// <summary>For each state of a pattern, the round in which it was last reached.</summary>
    public long[] Marks { get; private set; } = [];

    /// <summary>Three places for each state of a pattern, or the slots of a pattern with a backreference.</summary>
    public int[] Lists { get; private set; } = [];

    /// <summary>The states to try later, and as complements the slots to restore, each with a position.</summary>
    public List<(int Target, int At)> Trail { get; } = [];

    /// <summary>Counts steps.</summary>
    /// <exception cref="SchemaException">The steps are used up.</exception>
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    public void Spend(long steps)
    {
        if ((Steps -= steps) < 0)
        {
            Refuse();
        }
    }

    /// <summary>Makes room for a number of states.</summary>
    public void Reserve(int states)
    {
        if (Marks.Length < states)
        {
            var length = Math.Max(states, Math.Min(2 * Marks.Length, PatternReader.MaxStates));
            (Marks, Lists) = (new long[length], new int[3 * length]);
        }
    }

    private static void Refuse() =>
        throw new SchemaException("the check takes too many steps: simplify the schema's alternatives and patterns");
}
