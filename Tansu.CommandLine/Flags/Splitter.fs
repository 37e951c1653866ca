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
}

/// Splits the arguments of a broker or a command into flags with their values, and other words. Argu's reflection
/// would take 8 MB and milliseconds of each start. Mistakes get the words that Argu has for them in `verify-store`.
module internal Splitter =
    /// A piece of a command line.
    type Part =
        /// A flag by its declared name. A switch has an empty value.
        | Known of flag: string * value: string
        | Other of word: string
        /// The error for a flag whose value was forgotten, and a hint in case it was not. No part follows.
        | Lacking of line: string * hint: string

    /// Describes a flag or an argument that is not optional.
    let describe name value purpose = { Flag = name; Value = value; Purpose = purpose; IsOptional = false }

    /// Makes two arguments of `--flag=value`.
    let halves (argument: string) =
        match argument.IndexOf '=' with
        | equals when equals > 2 && argument.StartsWith("--", StringComparison.Ordinal) -> [|
            argument.Substring(0, equals)
            argument.Substring(equals + 1)
          |]
        | _ -> [| argument |]

    /// Splits arguments. `find` looks up a flag. A word that `isFlag` is a value only after an equals sign.
    let split (find: string -> ClientFlag option) (isFlag: string -> bool) (arguments: string array) =
        // Each word comes with its position in its argument.
        let rec from (words: (int * string) list) =
            match words with
            | [] -> []
            | (_, word) :: rest ->
                match find word, rest with
                | None, _ -> Other word :: from rest
                | Some flag, _ when flag.Value = "" -> Known(flag.Flag, "") :: from rest
                | Some flag, [] -> [ Lacking($"argument '{word}' must be followed by <{flag.Value}>", "") ]
                | Some flag, (0, value) :: _ when isFlag value ->
                    let line =
                        $"parameter '{word}' must be followed by <{flag.Value}>, but was '{value}'"

                    [ Lacking(line, $"; if that is the value, write {flag.Flag}={value}") ]
                | Some flag, (_, value) :: rest -> Known(flag.Flag, value) :: from rest

        from (List.ofArray (Array.collect (halves >> Array.indexed) arguments))
