using System.Diagnostics.CodeAnalysis;
using System.Runtime.CompilerServices;

namespace Tansu.Adapters.Threads;

/// <summary>
/// Assertions about the broker's own state, never about input or the store. The simulation and the tests check them.
/// </summary>
public static class Invariant
{
    /// <summary>Hears of each broken invariant on its thread, since a caller may catch the exception.</summary>
    public static event Action<InvalidOperationException>? Broken;

    /// <summary>Whether invariants are checked. Ask before a condition that costs more than a comparison.</summary>
    public static bool IsChecked { get; } = Environment.GetEnvironmentVariable("TANSU_INVARIANTS") == "1";

    /// <summary>States a condition that is true at this place.</summary>
    /// <exception cref="InvalidOperationException">The condition is false, and invariants are checked.</exception>
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    public static void Require(bool condition, string rule)
    {
        if (!condition && IsChecked)
        {
            Fail(rule);
        }
    }

    [DoesNotReturn]
    private static void Fail(string rule)
    {
        var broken = new InvalidOperationException($"An invariant is broken: {rule}.");
        Broken?.Invoke(broken);
        throw broken;
    }
}
