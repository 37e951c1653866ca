using Tansu.Adapters.Stores;

namespace Tansu.Log;

/// <summary>The number of references to one object, as a part of the ledger has it.</summary>
/// <param name="Key">The object.</param>
/// <param name="Count">The number of references; 0 for garbage.</param>
/// <param name="GarbageSinceMs">The time since which the count is 0, in milliseconds since 1970.</param>
internal readonly record struct LedgerRow(ObjectKey Key, int Count, long GarbageSinceMs);
