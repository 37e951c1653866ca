using Tansu.Adapters.Stores;

namespace Tansu.Log;

/// <summary>A read of a log that has begun.</summary>
/// <param name="After">The state's entry at the beginning.</param>
/// <param name="BegunAt">The timestamp of the beginning.</param>
/// <param name="Heads">The entries after <paramref name="After"/>.</param>
internal sealed record LogRead(long After, long BegunAt, Task<EntryHeads> Heads);
