namespace Tansu.CommandLine

open System
open System.Text
open System.Text.RegularExpressions
open Tansu.Codec.Text

/// Reads a `.env` file. Each line is `NAME=value`, with an optional `export` before it and optional quotes around the
/// value, which may then span lines. Comments start with `#`.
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

    let private withoutExport (line: string) =
        if Regex.IsMatch(line, "^export[ \t]") then
            line.Substring("export ".Length).TrimStart()
        else
            line

    // Finds the last line of a value whose quotes span several lines. A stray quote must not swallow other variables.
    let private lastLineOf (lines: string array) (first: int) (value: string) =
        if
            value = ""
            || (value[0] <> '"' && value[0] <> '\'')
            || value.IndexOf(value[0], 1) > 0
        then
            first
        else
            let quote = $@"(?<!\\){value[0]}"

            seq { first + 1 .. lines.Length - 1 }
            |> Seq.tryFind (fun index -> Regex.IsMatch(lines[index], quote))
            |> Option.filter (fun index ->
                let rest = lines[index].Substring(Regex.Match(lines[index], quote).Index + 1).Trim()
                rest = "" || rest[0] = '#')
            |> Option.defaultValue first

    let private reasonOf (number: int) (entry: string) =
        if entry[0] = '\uFEFF' then
            $".env line {number}: remove the byte-order mark, which only the first line may have"
        elif TextFiles.IsExact entry then
            $".env line {number}: expected NAME=value"
        else
            $".env line {number} {TextFiles.Inexact}"

    /// Returns the variables of the file, of which a later one replaces an earlier one. Also returns each invalid line,
    /// as its text before any `=` and the error.
    let read (text: string) : Map<string, string> * (string * string) list =
        let lines = text.Split([| "\r\n"; "\n"; "\r" |], StringSplitOptions.None)
        let invalid = ResizeArray<string * string>()
        let mutable variables = Map.empty
        let mutable index = 0

        while index < lines.Length do
            let number = index + 1
            let entry = withoutExport (lines[index].Trim())
            let parts = entry.Split('=', 2)
            let name = parts[0].TrimEnd()

            if parts.Length = 2 && isName name then
                let start = parts[1].Trim()
                let last = lastLineOf lines index start
                let whole = String.concat "\n" (Array.append [| start |] lines[number..last])
                let value = valueOf (whole.TrimEnd())
                index <- last

                // A wrong guess of the encoding would name another store, or be another password.
                if TextFiles.IsExact value then
                    variables <- Map.add name value variables
                else
                    invalid.Add((name, $".env line {number}: the value of {name} {TextFiles.Inexact}"))
            elif entry <> "" && entry[0] <> '#' then
                invalid.Add((name, reasonOf number entry))

            index <- index + 1

        variables, List.ofSeq invalid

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
