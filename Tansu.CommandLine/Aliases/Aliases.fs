/// Rewrites a command line by `AliasTable`, before it is parsed. Words that no alias matches stay, so the parser
/// rejects them with its usual hints.
module internal Tansu.CommandLine.Aliases

open System
open Tansu.CommandLine.AliasMatch

/// A flag with its value, or a name.
[<NoComparison; NoEquality>]
type private Part = {
    /// The words as they were typed.
    Words: string list
    /// The alias that matches them, with its values.
    Found: (Alias * Values) option
}

let private isFlag (word: string) = word.StartsWith '-'

let private isOneOf (pattern: string) (word: string) = Array.contains word (pattern.Split '|')

let private flagOf (alias: Alias) = List.head (wordsOf alias.Typed)

let private ofCommand (words: string list) (alias: Alias) =
    let patterns = wordsOf alias.Typed
    let mode = List.last patterns

    let hasMode (rest: string list) =
        rest |> List.exists (fun word -> (Splitter.halves word)[0] = mode)

    let replaced (values, rest) =
        alias, List.concat (filled alias.Means values) @ rest

    match patterns, words with
    | _ when not (isFlag mode) -> ofWords patterns words |> Option.map replaced
    // Without a subcommand, only flags follow. In `topic alter-config a --delete b`, no topic is to be deleted.
    | [ _ ], "cat" :: (next :: _ as rest)
    | [ _ ], (next :: _ as rest) ->
        if isFlag next && hasMode rest then
            Some(replaced ([], rest))
        else
            None
    | [ _; _ ], _ :: next :: _ when not (isFlag next) -> None
    // Kafka reads `tr*` as a regular expression, which matches other topics than our pattern does.
    | [ "topic"; "--delete" ], _ when words |> List.exists (fun word -> word.IndexOfAny [| '*'; '?' |] >= 0) -> None
    | _ ->
        ofWords (List.take (patterns.Length - 1) patterns) words
        |> Option.filter (snd >> hasMode)
        |> Option.map replaced

/// Returns the aliases that lead to a command of ours, and the words with that command.
let rec private resolved (used: string list) (words: string list) =
    match List.tryPick (ofCommand words) (AliasTable.commands ()) with
    | Some(alias, words) -> resolved (alias.Typed :: used) words
    | None -> used, words

let private tryAlias (words: string list) (alias: Alias) =
    let patterns = wordsOf alias.Typed
    let first = List.head words

    // As in kcat's `-K:` and `-o-5`. With a letter, the word may be a long flag that lacks a dash.
    let apart =
        if
            first.Length > 2
            && first[0] = '-'
            && "Kcnop".Contains first[1]
            && not (Char.IsLetter first[2])
        then
            [ first.Substring(0, 2); first.Substring 2 ]
        else
            List.ofArray (Splitter.halves first)

    // A switch never takes the second half, or `--no-confirm=false` would give consent.
    match ofWords patterns words with
    | None when patterns.Length > 1 -> ofWords patterns (apart @ List.tail words)
    | found -> found
    |> Option.map (fun (values, rest) ->
        { Words = List.take (words.Length - rest.Length) words; Found = Some(alias, values) }, rest)

/// Splits the words after a command into parts. The value of a flag is never an alias.
let private partsOf (scoped: Alias list) (flags: ClientFlag list) (words: string list) =
    let find (name: string) =
        flags |> List.tryFind (fun flag -> flag.Flag = name && name <> "")

    let meantBy (alias: Alias) = List.head (wordsOf alias.Means)

    let general =
        AliasTable.anywhere ()
        |> List.filter (fun alias -> alias.Means = "--execute" || (find (meantBy alias)).IsSome)

    let rec from (words: string list) =
        match words with
        | [] -> []
        | first :: rest ->
            let own = find ((Splitter.halves first)[0])

            let takesValue =
                match find first with
                | Some flag -> flag.Value <> ""
                | None -> isOneOf "--topic|-t|--group|-g" first

            match List.tryPick (tryAlias words) (if own.IsSome then scoped else scoped @ general), rest with
            | Some(part, rest), _ -> part :: from rest
            | None, value :: rest when takesValue -> { Words = [ first; value ]; Found = None } :: from rest
            | None, [] when own.IsNone ->
                // The parser then says that the value is missing, and a shell completes it.
                let lacking =
                    general
                    |> List.tryFind (fun alias -> isOneOf (flagOf alias) first && alias.Typed.Contains " <")

                [
                    { Words = [ lacking |> Option.map meantBy |> Option.defaultValue first ]; Found = None }
                ]
            | None, _ -> { Words = [ first ]; Found = None } :: from rest

    from words

let private wordsOfPart (topic: string) (part: Part) =
    match part.Found with
    | Some(alias, values) -> filled alias.Means (("topic", topic) :: values)
    | None -> [ part.Words ]

let private topicIn (words: string list) =
    match words with
    | [ name ] when not (isFlag name) -> Some name
    | [ ("--topic" | "-t"); name ] -> Some name
    | [ joined ] when joined.StartsWith("--topic=", StringComparison.Ordinal) -> Some(joined.Substring 8)
    | _ -> None

/// Applies a part such as `--regex` to each topic. If a topic does not allow that, the part stays as it was typed.
let private renamed (parts: Part list) (renaming: Part) =
    match renaming.Found with
    | Some(alias, values) when alias.Effect.IsRenames ->
        let topicOf (part: Part) =
            if part.Found.IsNone then topicIn part.Words else None

        let fits (topic: string) =
            alias.Means <> "<pattern>" || (patternOf topic).IsSome

        let canRename = List.forall fits (List.choose topicOf parts)

        [
            for part in parts do
                match topicOf part with
                | _ when Object.ReferenceEquals(part, renaming) ->
                    if not canRename then
                        { part with Found = None }
                | Some topic when canRename ->
                    let values =
                        ("topic", topic) :: ("pattern", defaultArg (patternOf topic) "") :: values

                    { Words = List.concat (filled alias.Means values); Found = None }
                | _ -> part
        ]
    | _ -> parts

let private flagsRewritten (used: string list) (command: ClientCommand) (words: string list) =
    let defaults, scoped =
        List.collect AliasTable.within (used @ [ command.Name ])
        |> List.partition _.Effect.IsDefaults

    // A flag that has chosen the command, such as kcat's `-C`, has done its job unless it has a value.
    let modes = [
        for typed in used do
            let mode = List.last (wordsOf typed)

            if
                isFlag mode
                && not (scoped |> List.exists (fun alias -> isOneOf (flagOf alias) mode))
            then
                [ mode ]
    ]

    let parts =
        partsOf scoped command.Flags words
        |> List.filter (fun part -> not (List.contains part.Words modes))

    let parts = List.fold renamed parts parts
    let topic = List.collect (wordsOfPart "") parts |> List.tryPick topicIn

    // A name from a flag goes last, as the file does in `schema register SUBJECT FILE`.
    let names, others =
        parts
        |> List.partition (fun part -> part.Found |> Option.exists (fun (alias, _) -> alias.Means.StartsWith '<'))

    let meant = List.collect (wordsOfPart (defaultArg topic "")) (others @ names)

    let given =
        List.map _.Words parts @ meant
        |> List.choose List.tryHead
        |> List.map (fun word -> (Splitter.halves word)[0])

    [
        for alias in defaults do
            if not (List.exists (isOneOf alias.Typed) given) then
                yield! wordsOf alias.Means
    ]
    @ List.concat meant

/// Replaces the alias of a command, and leaves its flags.
let withCommand (words: string list) = snd (resolved [] words)

/// Spells out the aliases that hold for every command with these flags.
let spelledOut (flags: ClientFlag list) (words: string list) =
    partsOf [] flags words |> List.collect (wordsOfPart "") |> List.concat

/// Replaces all aliases in a command line that begins with its command.
let rewritten (words: string list) =
    match words with
    // A broker starts without building the table.
    | first :: _ when first = "broker" || first.StartsWith("--", StringComparison.Ordinal) -> words
    | _ ->
        let used, words = resolved [] words

        let ofLength (count: int) =
            ClientCommands.tryFind (String.concat " " (List.truncate count words))

        match ofLength 2 |> Option.orElse (ofLength 1) with
        | Some command ->
            let name = wordsOf command.Name

            // A command's two words in one argument are no command.
            if List.truncate name.Length words = name then
                name @ flagsRewritten used command (List.skip name.Length words)
            else
                words
        | None -> words
