/// Rejects phrases that a Kafka engineer would neither write nor search for, in pages and user-facing strings.
module Tansu.PropertyTests.Phrases

open System.IO
open System.Text.RegularExpressions
open Expecto

/// Each rejected phrase, with its replacement.
let private rejected = [
    "behind the end", "past the end"
    "stands? still", "is stalled"
    "stop(s|ped)? in order", "shuts down gracefully"
    "(records|bytes|requests|PUTs|GETs|[kMG]i?B) a second", "per second"
    "also (if|when)", "even if, even when"
    "closed cluster", "authentication is required"
    "upkeep|housekeeping", "maintenance"
    "unwell", "unhealthy"
    "twins?", "hedged request"
    "mend(s|ed)?|cure[sd]?", "fix, repair, remedy"
    "is away|does not answer", "is unavailable, is unreachable, timed out"
    "goes on", "continues"
    "gives up", "discards, hands over, times out"
    "damaged", "corrupt"
    "first store", "log store"
    "under way", "in flight"
    "held back", "throttled"
    "(?<!connection (was |is )?)refuse[sd]?", "reject"
    "processors?", "CPU"
    "dearer", "more expensive"
    "the program", "the binary"
    "list of components", "SBOM"
    "strangers?", "unauthenticated client"
]

let private patterns = [
    for phrase, replacement in rejected ->
        Regex($@"(?<![\w/.-])({phrase})(?![\w/-])".Replace(" ", @"\s+"), RegexOptions.IgnoreCase), replacement
]

/// Values in JSON output and in metric labels, which scripts depend on. Single words need no entry.
let private released = set [ "stands still"; "standby upkeep" ]

/// The text of a page, without code and link targets.
let private prose (page: string) =
    Regex.Replace(page, @"(?s)```.*?```|`[^`]*`|\]\([^)]*\)", "|")

/// The string literals that have several words, without their interpolated values.
let private literals (source: string) = [
    let token =
        "//.*|(?s:\"\"\"(?<text>.*?)\"\"\")|(?<quote>[\"'`])(?<text>(?:\\\\.|[^\\\\\n])*?)\\k<quote>"

    for found in Regex.Matches(source, token) do
        let text = found.Groups["text"].Value

        if text.Contains ' ' && not (released.Contains text) then
            Regex.Replace(text, "{[^}]*}?", "|")
]

let private findings (path: string) (content: string) = [
    let text =
        match Path.GetExtension path with
        | ".cs"
        | ".fs"
        | ".js" -> String.concat "|" (literals content)
        | _ -> prose content

    for pattern, replacement in patterns do
        for found in pattern.Matches text do
            $"{path}: instead of '{found.Value}', write: {replacement}"
]

let private userFacing =
    Regex
        @"\.md$|^Tansu\.(?!Codec/Generat).*\.(cs|fs|js|html)$|^docs/.*\.(yml|json)$|^packaging/helm/|^(fly\.toml|compose\.yaml)$"

let tests =
    testList "phrases" [
        testCase "the check reads prose and strings, but not code, comments or released values"
        <| fun () ->
            for path, content, count in
                [
                    "a.md", "The broker stops in\norder.", 1
                    "a.md", "`unwell` and tansu_unwell, [hedging](a-twin.md), connection refused", 0
                    "a.cs", "Warn($\"{name} is unwell\");", 1
                    "a.js", "note('Records a second');", 1
                    "a.cs", "Warn($\"{unwell} failed\", \"unwell\"); // \"is unwell\"", 0
                ] do
                Expect.hasLength (findings path content) count content

        testCase "pages and messages use the field's terms"
        <| fun () ->
            let found =
                Machine.filesBelow ""
                |> List.filter userFacing.IsMatch
                |> List.collect (fun path -> findings path (File.ReadAllText(Path.Combine(Machine.repository, path))))

            Expect.isEmpty found (String.concat "\n" found)
    ]
