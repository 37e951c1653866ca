namespace Tansu.Benchmarks;

/// <summary>Loads that make the state of the broker large.</summary>
internal static class StateCases
{
    public static LimitCase[] All => [];
}
