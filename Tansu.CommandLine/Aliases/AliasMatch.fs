/// Compares typed words with those of an alias, and fills its values into its meaning.
module internal Tansu.CommandLine.AliasMatch

open System
open System.Text.RegularExpressions

/// The values that an alias has matched, by the names of its placeholders.
type Values = (string * string) list

[<Literal>]
let private Placeholder = @"<([a-z]+)\d?>"

// A value that the other tool reads differently must not match. Nor may one that would become a flag.
let private expressionOf (kind: string) =
    match kind with
    | "n" -> "[0-9]+"
    | "numbers" -> "[0-9]+(?:,[0-9]+)*"
    | "timestamp" -> "[0-9]{10}|[0-9]{13}"
    | "duration" -> "[0-9]+(?:ms|s|m|h|d)"
    | "date" -> @"[0-9]{4}-[0-9]{2}-[0-9]{2}(?:T[0-9:.+-]+Z?)?"
    | "start" -> @"[^+].*"
    | "file" -> "[^-].*"
    | "url" -> "https?://.+"
    | "item" -> "[^-,][^,]*"
    | "list" -> @"[^-,[][^,[]*(?<!=)(?:,[^-,[][^,[]*(?<!=))*"
    | "client" -> @"(?!default\z)[^,]+"
    | "separator" -> "[^%{]+"
    | "template" -> @"json|[^%]*(?:%[kKvsStpoTdh%](?!\{)[^%]*)+"
    | "noun" -> "topic|group|transaction|user|acl|quota|schema|profile|fork"
    | _ -> ".*"

/// Splits the typed words or the meaning of an alias.
let wordsOf (text: string) =
    List.ofArray (text.Split(' ', StringSplitOptions.RemoveEmptyEntries))

let private ofWord (word: string) (pattern: string) : Values option =
    match pattern.IndexOf '<' with
    | -1 -> if word = pattern then Some [] else None
    // Most command lines have no alias, and should not wait for a regular expression.
    | start when String.CompareOrdinal(word, 0, pattern, 0, start) <> 0 -> None
    | _ ->
        let capture (found: Match) =
            $"(?{found.Value}{expressionOf found.Groups[1].Value})"

        let expression = Regex.Replace(Regex.Escape pattern, Placeholder, capture)
        let found = Regex.Match(word, $@"^{expression}\z", RegexOptions.Singleline)

        if found.Success then
            Some [
                for index in 1 .. found.Groups.Count - 1 -> found.Groups[index].Name, found.Groups[index].Value
            ]
        else
            None

/// Matches patterns with the first words. Returns the values, and the words after them.
let rec ofWords (patterns: string list) (words: string list) : (Values * string list) option =
    match patterns, words with
    | [], _ -> Some([], words)
    | _, [] -> None
    // A fixed word is cheaper to compare than the placeholder before it.
    | _ :: next :: _, _ :: word :: _ when next.IndexOfAny [| '<'; '|' |] < 0 && word <> next -> None
    | pattern :: patterns, word :: words ->
        match List.tryPick (ofWord word) (List.ofArray (pattern.Split '|')) with
        | Some values -> ofWords patterns words |> Option.map (fun (more, rest) -> values @ more, rest)
        | None -> None

/// Returns the words of a meaning with their values. A list repeats them for each of its items.
let filled (means: string) (values: Values) : string list list =
    let valueOf (name: string) =
        values
        |> List.tryPick (fun (known, value) -> if known = name then Some value else None)

    let fill (item: string) (found: Match) =
        match found.Value.Trim('<', '>') with
        | "list" -> item
        // rpk's %d is the timestamp.
        | "template" as name ->
            Regex.Replace(defaultArg (valueOf name) "", "%.", fun token -> token.Value.Replace("%d", "%T"))
        | name -> defaultArg (valueOf name) ""

    [
        for item in (defaultArg (valueOf "list") "").Split ',' ->
            [
                for word in wordsOf means -> Regex.Replace(word.Trim '\'', Placeholder, fill item)
            ]
    ]

/// Turns a regular expression for whole names into a pattern with `*` and `?`, if one matches the same names.
let patternOf (expression: string) =
    let bare = Regex.Replace(expression, @"^\^|\$\z", "")

    let translate (token: Match) =
        match token.Value with
        | ".*" -> "*"
        | ".+" -> "?*"
        | "." -> "?"
        | escaped -> escaped.Substring 1

    let pattern = Regex.Replace(bare, @"\\.|\.[*+]?", translate)

    if
        Regex.IsMatch(bare, @"^(\\[.-]|[\w-]|\.[*+]?)+\z")
        && pattern.IndexOfAny [| '*'; '?' |] >= 0
    then
        Some pattern
    else
        None
