/// The values that a user gave to a flag, and the errors about them. Each error is one line that names the flag.
[<AutoOpen>]
module internal Tansu.CommandLine.GivenValues

open System

/// Ends the reading of a command line. Reading many flags in a row is simpler that way than with nested binds.
exception WrongUsage of line: string

let refuse line = raise (WrongUsage line)

/// Reads a text, or refuses it with the allowed values.
let valued (name: string) (read: string -> Result<'value, string>) (text: string) =
    match read text with
    | Ok value -> value
    | Error allowed -> refuse $"{name}: '{text}' is not allowed: expected {allowed}"

/// The values of a flag in one command line. A value is checked when the command asks for it.
type Given<'value>(name: string, texts: string list, read: string -> Result<'value, string>) =
    member _.Name = name
    member _.IsGiven = not texts.IsEmpty

    /// The values of a flag that may be repeated.
    member _.All = [| for text in texts -> valued name read text |]

    /// The values of a flag that may be repeated, and accepts comma-separated lists.
    member _.Items = [|
        for text in texts do
            for item in text.Split(',', StringSplitOptions.TrimEntries) -> valued name read item
    |]

    /// The value of a flag that must not be repeated.
    member _.One =
        match texts with
        | [] -> None
        | [ text ] -> Some(valued name read text)
        | _ -> refuse $"{name} is given more than once"

    member given.Or(fallback: 'value) = defaultArg given.One fallback

/// The values of a flag that has a default.
type Defaulted<'value>(name, texts, read, fallback: string) =
    inherit Given<'value>(name, texts, read)
    member given.Value = given.Or(valued name read fallback)

let orNull (given: Given<string>) : string | null = Option.toObj given.One

/// Returns the items of comma-separated lists, without the empty ones.
let words (given: Given<string>) = Array.filter ((<>) "") given.Items

/// Returns the different names, of which at least one is required.
let named (what: string) (names: string array) =
    if names.Length = 0 then
        refuse $"no {what} specified"

    Array.distinct names

let theOnly what names =
    match named what names with
    | [| name |] -> name
    | _ -> refuse $"only one {what} may be specified"

/// Refuses two flags together.
let exclusive (one: Given<'one>) (other: Given<'other>) =
    if one.IsGiven && other.IsGiven then
        refuse $"{one.Name} and {other.Name} are mutually exclusive"
