namespace Tansu.Benchmarks;

/// <summary>Loads of clients that read much: records or metadata.</summary>
internal static class ReadCases
{
    public static LimitCase[] All => [];
}
