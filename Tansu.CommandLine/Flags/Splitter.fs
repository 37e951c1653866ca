namespace Tansu.CommandLine

open System

/// A flag or argument of a command, as the splitter, the help and the completion see it.
type internal ClientFlag = {
    /// The flag, such as `--partitions`; empty for an argument without a flag.
    Flag: string
    /// The name of the value, such as `count`; empty for a switch.
    Value: string
    /// The purpose, for the help.
    Purpose: string
    /// Whether the usage line shows the argument in brackets.
    IsOptional: bool
    /// The release that added the flag. Scripts may pass its name as the value of an older flag: `--search --csv`.
    Since: Version
}

/// Splits the arguments of a broker or a command into flags with their values, and other words. Argu's reflection
/// would take 8 MB and milliseconds of each start. Mistakes get the words that Argu has for them in `verify-store`.
module internal Splitter =
    /// A piece of a command line.
    type Part =
        /// A flag by its declared name. A switch has an empty value.
        | Known of flag: string * value: string
        | Other of word: string
        /// The error for a flag whose value was forgotten. No part follows.
        | Lacking of line: string

    /// Describes a flag of 0.8.0 or earlier. Those releases took the name of any later flag for a value.
    let describe name value purpose = {
        Flag = name
        Value = value
        Purpose = purpose
        IsOptional = false
        Since = Version(0, 8, 0)
    }

    /// Makes two arguments of `--flag=value`.
    let halves (argument: string) =
        match argument.IndexOf '=' with
        | equals when equals > 2 && argument.StartsWith("--", StringComparison.Ordinal) -> [|
            argument.Substring(0, equals)
            argument.Substring(equals + 1)
          |]
        | _ -> [| argument |]

    /// Splits arguments. `find` looks up a flag, and `isNoValue` says whether a word cannot be a flag's value.
    let split (find: string -> ClientFlag option) (isNoValue: ClientFlag -> string -> bool) (arguments: string array) =
        let rec from (words: string list) =
            match words with
            | [] -> []
            | word :: rest ->
                match find word, rest with
                | None, _ -> Other word :: from rest
                | Some flag, _ when flag.Value = "" -> Known(flag.Flag, "") :: from rest
                | Some flag, [] -> [ Lacking $"argument '{word}' must be followed by <{flag.Value}>" ]
                | Some flag, value :: _ when isNoValue flag value -> [
                    Lacking $"parameter '{word}' must be followed by <{flag.Value}>, but was '{value}'"
                  ]
                | Some flag, value :: rest -> Known(flag.Flag, value) :: from rest

        from (List.ofArray (Array.collect halves arguments))
