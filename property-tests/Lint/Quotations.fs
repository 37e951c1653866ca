/// Checks that the messages which the manual quotes are in the product's sources.
module Tansu.PropertyTests.Quotations

open System
open System.IO
open System.Text.RegularExpressions
open Expecto

let private filesLike (pattern: string) = [
    for path in Machine.filesBelow "" do
        if Regex.IsMatch(path, pattern) then
            path, File.ReadAllText(Path.Combine(Machine.repository, path))
]

/// Commands, and the messages of MirrorMaker and Debezium.
let private foreign =
    Regex @"^(tansu|fly|tigris|docker|kubectl|helm|rclone|dotnet|Could not sync ACL|Unexpected value for JDBC)\b"

/// A message is a code span that starts with three words, or has two words and starts a row in a table of symptoms.
let private messagesIn (page: string) = [
    let text = Regex.Replace(page, "(?s)```.*?```", "")

    let symptoms =
        Regex.Matches(text, @"(?m)^\| (Error|Log message|Reason|Symptom|The log reports) \|.*(\n\|.*)+")
        |> Seq.map _.Value
        |> String.concat "\n"

    for found in Regex.Matches(text, "`([^`]+)`") do
        // A table needs a backslash before each bar.
        let span = Regex.Replace(found.Groups[1].Value, @"\s+", " ").Replace(@"\|", "|")
        let isSymptom = span.Contains ' ' && symptoms.Contains $"\n| {found.Value}"
        let isProse = Regex.IsMatch(span, "^[A-Za-z]+,? [a-z]+,? [A-Za-z]")

        if (isSymptom || isProse) && not (foreign.IsMatch span) then
            span
]

/// Removes comments, and joins the strings that continue on another line.
let private joined (source: string) =
    Regex.Replace(source, "/(?<=\\s/)/.*|\"\\s*\\+\\s*\\$?\"|\\\\\n\\s*", "")

/// An ellipsis in a message stands for a variable part.
let private missing (sources: string list) (page: string) = [
    for message in messagesIn page do
        let parts = message.Split('…', StringSplitOptions.TrimEntries)

        let hasAll (source: string) =
            parts |> Array.forall (fun part -> source.Contains part)

        if not (List.exists hasAll sources) then
            message
]

let tests =
    testList "quoted messages" [
        testCase "the check finds a reworded message, even if a comment has the old words"
        <| fun () ->
            let source =
                joined "Warn(\"may be \"\n + $\"wasting {n} cores\"); // is wasting CPU"

            let page =
                "`may be wasting … cores`, `is wasting\nCPU`, `tansu topic list`\n| Error |\n| `no disk` | `df -h` |"

            Expect.equal (missing [ source ] page) [ "is wasting CPU"; "no disk" ] "missing"

        testCase "are in the sources (write … for a variable part)"
        <| fun () ->
            let sources =
                filesLike @"^Tansu\.(?!Codec/Generat).*\.(cs|fs|js)$|^packaging/kafka/"
                |> List.map (snd >> joined)

            let pages = filesLike @"^docs/(getting-started|guides|operations|reference)/.*\.md$"
            Expect.isGreaterThan (List.collect (snd >> messagesIn) pages).Length 25 "quoted messages"

            let found = [
                for path, page in pages do
                    for message in missing sources page do
                        $"{path}: {message}"
            ]

            Expect.isEmpty found (String.concat "\n" found)

        testCase "the code in ARCHITECTURE.md is in the sources"
        <| fun () ->
            let page = filesLike @"^docs/ARCHITECTURE\.md$" |> List.exactlyOne |> snd
            let sources = filesLike @"^Tansu\.(Domain|Log)/.*\.(cs|fs)$" |> List.map snd

            let lines = [
                for block in Regex.Matches(page, "(?s)```[cf]sharp\n(.*?)```") do
                    for line in block.Groups[1].Value.Split('\n', StringSplitOptions.TrimEntries) do
                        if line <> "" && not (line.StartsWith "//") then
                            line
            ]

            let isQuoted (line: string) =
                sources |> List.exists (fun source -> source.Contains line)

            Expect.isNonEmpty lines "the example"
            Expect.equal (List.filter (isQuoted >> not) lines) [] "lines that no source has"
    ]
