namespace Tansu.CommandLine

open System

/// Finds the name that a user meant by a mistyped one.
module Spelling =
    /// Longer texts get no hint, since the time of a comparison grows with the square of the length.
    [<Literal>]
    let private MaxLength = 255

    /// Counts the letters that are missing, extra, wrong, or swapped with their neighbour.
    let internal mistakes (typed: string) (name: string) =
        let width = name.Length + 1
        let counts: int array = Array.zeroCreate ((typed.Length + 1) * width)
        let at row column = counts[row * width + column]

        for row in 0 .. typed.Length do
            for column in 0 .. name.Length do
                counts[row * width + column] <-
                    if row = 0 || column = 0 then
                        row + column
                    elif typed[row - 1] = name[column - 1] then
                        at (row - 1) (column - 1)
                    else
                        let isSwapped =
                            row > 1
                            && column > 1
                            && typed[row - 1] = name[column - 2]
                            && typed[row - 2] = name[column - 1]

                        let back = if isSwapped then 2 else 1

                        1
                        + min (at (row - back) (column - back)) (min (at (row - 1) column) (at row (column - 1)))

        at typed.Length name.Length

    /// Returns ` Did you mean 'name'?` for the nearest name, or else for one that begins or ends with the typed text.
    /// The result is empty if no name is alike.
    [<CompiledName "Hint">]
    let hint (typed: string) (names: string seq) : string =
        let letters = typed.TrimStart('-').Length
        let allowed = min 2 (letters / 3)
        let mutable fewest = allowed + 2
        let mutable found = ""

        for name in names do
            let count =
                if typed.Length <= MaxLength && abs (name.Length - typed.Length) <= allowed then
                    mistakes (typed.ToLowerInvariant()) (name.ToLowerInvariant())
                else
                    allowed + 1

            let isPart =
                letters >= 3
                && (name.StartsWith(typed, StringComparison.Ordinal)
                    || name.EndsWith(typed, StringComparison.Ordinal))

            if name <> typed && (count <= allowed || isPart) && count < fewest then
                fewest <- count
                found <- $" Did you mean '{name}'?"

        found
