/// The sizes of common objects in the heap of a 64-bit process, for estimates of a state's memory.
[<RequireQualifiedAccess>]
module internal Tansu.Domain.HeapBytes

/// An entry of an immutable map with a small key and a small value.
[<Literal>]
let MapEntry = 80L

/// A string. All empty ones are the same object.
let ofText (text: string | null) =
    match text with
    | null
    | "" -> 0L
    | text -> 24L + 2L * int64 text.Length

/// An array of bytes.
let ofBytes (bytes: byte[]) = 24L + int64 bytes.Length

/// The size of a value that `TryGetValue` has looked for; 0 if there is none.
let inline ofFound ([<InlineIfLambda>] size: 'Value -> int64) (isFound: bool, value: 'Value) =
    if isFound then size value else 0L

/// A further copy of bytes that only a snapshot repeats. Loading needs the snapshot beside the state, so other bytes
/// are in memory twice then, and these only once.
let ofRepeated (storedBytes: int) = int64 storedBytes / 2L

/// Values among which an object may occur several times. `first` is its size, and `again` that of each repetition.
let ofShared (first: 'Value -> int64) (again: 'Value -> int64) (values: 'Value seq) =
    let seen = System.Collections.Generic.HashSet<'Value> HashIdentity.Reference

    values
    |> Seq.sumBy (fun value -> if seen.Add value then first value else again value)
