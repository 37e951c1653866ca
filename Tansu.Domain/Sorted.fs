namespace Tansu.Domain

/// Searches in sorted collections.
[<RequireQualifiedAccess>]
module internal Sorted =
    /// Binary search: the first number from 0 for which `holds` is false, or `count` if there is none. No later number
    /// may hold again.
    let inline firstWhereNot count ([<InlineIfLambda>] holds: int -> bool) =
        let mutable low = 0
        let mutable high = count

        while low < high do
            let middle = low + (high - low) / 2

            if holds middle then low <- middle + 1 else high <- middle

        low
