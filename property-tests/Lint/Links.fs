/// Checks the links between pages, and the pages that other files refer to.
module Tansu.PropertyTests.Links

open System.IO
open System.Text.RegularExpressions
open Expecto

let private fullPath (path: string) = Path.Combine(Machine.repository, path)

let private read (page: string) =
    Regex.Replace(File.ReadAllText(fullPath page), "(?s)```.*?```", "")

let private filesLike (pattern: string) =
    Machine.filesBelow "" |> List.filter (fun path -> Regex.IsMatch(path, pattern))

let private headings page = [
    for found in Regex.Matches(read page, "(?m)^#+ (.*)") -> found.Groups[1].Value
]

let private anchorOf (heading: string) =
    Regex.Replace(heading.ToLowerInvariant(), @"[^\w -]", "").Replace(' ', '-')

/// The relative links of a page, each as a path from the repository's root and an anchor.
let private linksOf (page: string) = [
    for found in Regex.Matches(read page, @"\]\(([^):#\s]*)#?([^):\s]*)\)") do
        let target =
            match found.Groups[1].Value with
            | "" -> page
            | path -> Path.Combine(Path.GetDirectoryName page, path)

        Path.GetRelativePath(Machine.repository, fullPath target), found.Groups[2].Value
]

let private mentionsIn (file: string) = [
    for found in Regex.Matches(read file, @"\b(docs/[\w/-]+\.md)(?:#([\w-]+))?") ->
        found.Groups[1].Value, found.Groups[2].Value
]

let private exists (path: string, anchor: string) =
    Path.Exists(fullPath path)
    && (anchor = ""
        || headings path |> List.exists (fun heading -> anchorOf heading = anchor))

let private expectIntact (targetsOf: string -> (string * string) list) (files: string list) =
    Expect.isNonEmpty (List.collect targetsOf files) "links"

    let broken = [
        for file in files do
            for path, anchor in targetsOf file |> List.filter (exists >> not) do
                $"{file}: {path}#{anchor}"
    ]

    Expect.isEmpty broken (String.concat "\n" broken)

let private commonTasks = [
    "Deploy on Fly"
    "Deploy on Kubernetes with S3"
    "Enable TLS and SASL"
    "Tune a producer"
    "Run Debezium"
    "Recover a deleted topic"
    "Fail over to another region"
    "Upgrade"
    "Estimate the bill"
    "Diagnose S3 throttling"
]

let tests =
    testList "links" [
        testCase "lead to a file and a heading that exist"
        <| fun () -> expectIntact linksOf (filesLike @"\.md$")

        testCase "in messages and comments lead to a page that exists"
        <| fun () -> expectIntact mentionsIn (filesLike @"\.(cs|fs|js|ya?ml|toml)$")

        testCase "of the index reach every page of the manual"
        <| fun () ->
            let listed = linksOf "docs/README.md" |> List.map fst
            let pages = filesLike @"^docs/(?!internals/|decisions/).*/.*\.md$"
            Expect.equal (List.except listed pages) [] "pages that are not listed"

        testCase "of the decisions' index reach every decision"
        <| fun () ->
            let listed = linksOf "docs/decisions/README.md" |> List.map fst
            let decisions = filesLike @"^docs/decisions/\d.*\.md$"
            Expect.isNonEmpty decisions "decisions"
            Expect.equal (List.except listed decisions) [] "decisions that are not listed"

        testCase "of the README reach a heading for each common task"
        <| fun () ->
            let reached = [
                for path, _ in linksOf "README.md" do
                    if path.EndsWith ".md" then
                        yield! headings path
            ]

            for name in commonTasks do
                Expect.exists reached (fun heading -> heading.StartsWith name) name
    ]
