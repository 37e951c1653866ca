namespace Tansu.Domain

/// An object with the ledger's rows for a range of time. A row has the number of references to one object.
[<NoComparison>]
type LedgerPart = {
    /// The start of the range, which ends where the next part starts. The range holds the times in the names of
    /// objects, in milliseconds since 1970. The first part also has all earlier times.
    FromMs: int64
    /// The object that holds the rows.
    ObjectName: string
    /// The length of the object, in bytes.
    Length: int
    /// The CRC-32C of the object.
    Checksum: int
    /// The number of rows of objects that are needed.
    NeededCount: int
    /// The number of rows of objects that are no longer needed, and have not been deleted yet.
    GarbageCount: int
    /// The time since which the oldest of that garbage is not needed, in milliseconds since 1970.
    GarbageSinceMs: int64
    /// Whether an erasure has found no deleted bytes in the needed objects.
    IsErased: bool
}

/// The counts of references to a shard's older objects, which lie in the store and not in the state (decision 0022).
/// The true count of an object is that of its row plus that in `ShardState.Objects`.
[<NoComparison>]
type Ledger = {
    /// The parts, ordered by time. The array is never changed.
    Parts: LedgerPart[]
    /// A listing has looked for unknown objects named before this time, in milliseconds since 1970.
    ListedBeforeMs: int64
}

/// A change of the ledger. No true count changes, since counts only move from the state into rows.
[<NoComparison>]
type LedgerChange = {
    /// The parts that the ledger loses. Empty only if the ledger has no parts.
    OldParts: LedgerPart[]
    /// The parts that the ledger gets.
    NewParts: LedgerPart[]
    /// The counts that the new parts have added to their rows, by the name of the object.
    Filed: struct (string * int)[]
    /// The new value of `Ledger.ListedBeforeMs`, if it is higher.
    ListedMs: int64
}

/// The rules of a ledger.
[<RequireQualifiedAccess>]
module Ledger =
    /// A ledger without rows.
    let empty = { Parts = [||]; ListedBeforeMs = 0L }

    /// The index of the part for objects named at a time; -1 if there are no parts.
    let indexOf (timeMs: int64) (ledger: Ledger) =
        let mutable low = min 0 (ledger.Parts.Length - 1)
        let mutable high = ledger.Parts.Length - 1

        while low < high do
            let middle = (low + high + 1) / 2

            if ledger.Parts[middle].FromMs <= timeMs then
                low <- middle
            else
                high <- middle - 1

        low

    /// The end (exclusive) of the range of a part, in milliseconds since 1970.
    let untilMs (index: int) (ledger: Ledger) =
        if index + 1 < ledger.Parts.Length then
            ledger.Parts[index + 1].FromMs
        else
            System.Int64.MaxValue

    /// Whether a part has garbage that was not needed before a time.
    let hasGarbageBefore (timeMs: int64) (part: LedgerPart) =
        part.GarbageCount > 0 && part.GarbageSinceMs < timeMs

    /// The same part, after an erasure has found no deleted bytes in its objects.
    let erased (part: LedgerPart) = { part with IsErased = true }

    /// Whether the ledger still has the parts from which a change was made.
    let allows (change: LedgerChange) (ledger: Ledger) =
        if change.OldParts.Length = 0 then
            ledger.Parts.Length = 0
        else
            change.OldParts |> Array.forall (fun part -> Array.contains part ledger.Parts)

    /// Applies a change.
    let apply (change: LedgerChange) (ledger: Ledger) = {
        Parts =
            ledger.Parts
            |> Array.filter (fun part -> not (Array.contains part change.OldParts))
            |> Array.append change.NewParts
            |> Array.sortBy _.FromMs
        ListedBeforeMs = max change.ListedMs ledger.ListedBeforeMs
    }
