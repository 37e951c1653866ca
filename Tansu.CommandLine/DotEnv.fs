namespace Tansu.CommandLine

open System
open System.Text
open Tansu.Codec.Text

/// Reads a `.env` file. Each line is `NAME=value`, with an optional `export` before it and optional quotes around the
/// value. Comments start with `#`.
module DotEnv =
    /// The largest file to read. A larger one must be a mistake.
    [<Literal>]
    let MaxCharacters = 1048576

    let private isName (text: string) =
        text <> ""
        && not (Char.IsAsciiDigit text[0])
        && text |> Seq.forall (fun c -> Char.IsAsciiLetterOrDigit c || c = '_')

    // Finds the `#` after a blank or tab, from a position on. Returns the length of the text if there is none.
    let rec private commentFrom (position: int) (text: string) =
        match text.IndexOf('#', position) with
        | -1 -> text.Length
        | mark when mark > 0 && Char.IsWhiteSpace text[mark - 1] -> mark
        | mark -> commentFrom (mark + 1) text

    let private valueOf (text: string) =
        let hasQuote = text.StartsWith '"' || text.StartsWith '\''

        let isQuoted (value: string) =
            hasQuote && value.Length >= 2 && value.EndsWith text[0]

        let afterQuotes = if hasQuote then text.IndexOf(text[0], 1) + 1 else 0
        let bare = text.Substring(0, commentFrom afterQuotes text).TrimEnd()

        if isQuoted text then text.Substring(1, text.Length - 2)
        elif isQuoted bare then bare.Substring(1, bare.Length - 2)
        else bare

    /// Returns the variables of the file, or an error with the line. A later line replaces an earlier one.
    let parse (text: string) : Result<Map<string, string>, string> =
        let line (variables: Map<string, string>) (number: int, raw: string) =
            let trimmed = raw.Trim()

            let entry =
                if
                    trimmed.StartsWith("export ", StringComparison.Ordinal)
                    || trimmed.StartsWith("export\t", StringComparison.Ordinal)
                then
                    trimmed.Substring(7).TrimStart()
                else
                    trimmed

            let equals = entry.IndexOf '='

            if entry = "" || entry[0] = '#' then
                Ok variables
            elif equals > 0 && isName (entry.Substring(0, equals).TrimEnd()) then
                let name = entry.Substring(0, equals).TrimEnd()
                let value = valueOf (entry.Substring(equals + 1).Trim())

                // A wrong guess of the encoding would name another store, or be another password.
                if TextFiles.IsExact value then
                    Ok(variables |> Map.add name value)
                else
                    Error $".env line {number}: the value of {name} {TextFiles.Inexact}"
            elif entry[0] = '\uFEFF' then
                Error $".env line {number}: remove the byte-order mark, which only the first line may have"
            elif TextFiles.IsExact entry then
                Error $".env line {number}: expected NAME=value"
            else
                Error $".env line {number} {TextFiles.Inexact}"

        if text.Length > MaxCharacters then
            Error $".env has {text.Length} characters; at most {MaxCharacters} are allowed"
        else
            text.Split([| "\r\n"; "\n"; "\r" |], StringSplitOptions.None)
            |> Seq.indexed
            |> Seq.fold
                (fun state (index, raw) -> state |> Result.bind (fun variables -> line variables (index + 1, raw)))
                (Ok Map.empty)

/// Replaces `${NAME}` in values.
module Expansion =
    // A variable may refer to others. Deeper references than this mean a cycle.
    let private maxDepth = 16
    let private maxCharacters = 65536

    /// Returns the value with every `${NAME}` replaced, or an error.
    let expand (lookup: string -> string option) (value: string) : Result<string, string> =
        let rec go (depth: int) (text: string) : Result<string, string> =
            let result = StringBuilder()

            let rec from (position: int) =
                match text.IndexOf("${", position, StringComparison.Ordinal) with
                | -1 -> Ok(result.Append(text, position, text.Length - position).ToString())
                | start ->
                    match text.IndexOf('}', start) with
                    | -1 -> Error "a '${' without '}'"
                    | finish ->
                        let name = text.Substring(start + 2, finish - start - 2)

                        match lookup name with
                        | None -> Error $"the variable '{name}' is not set"
                        | Some _ when depth = maxDepth -> Error $"the variable '{name}' refers to itself"
                        | Some inner ->
                            match go (depth + 1) inner with
                            | Error reason -> Error reason
                            | Ok expanded when result.Length + expanded.Length > maxCharacters ->
                                Error $"it is longer than {maxCharacters} characters when expanded"
                            | Ok expanded ->
                                result.Append(text, position, start - position).Append(expanded) |> ignore
                                from (finish + 1)

            from 0

        go 0 value
