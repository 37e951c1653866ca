/// Compares the pages for readers with the program.
module Tansu.PropertyTests.Documentation

open System
open System.IO
open System.Text.RegularExpressions
open Expecto
open Serilog
open Tansu.Engine
open Tansu.Adapters.Stores
open Tansu.Broker.Core
open Tansu.Broker.Handlers
open Tansu.Broker.Settings

let private read (path: string) =
    File.ReadAllText(Path.Combine(Machine.repository, path))

[<Literal>]
let private ConfigurationPage = "docs/reference/configuration.md"

/// The pages that list the broker's flags. Those of groups are many, and rarely set.
let private flagPages = [
    let ofGroups, others =
        Tansu.CommandLine.BrokerFlags.All
        |> List.partition _.Name.StartsWith("--group-", StringComparison.Ordinal)

    ConfigurationPage, others
    "docs/reference/group-flags.md", ofGroups
]

/// Flags in a table for each group, as `BrokerFlags.fs` describes them.
let private flagTables (all: Tansu.CommandLine.BrokerFlag list) =
    let row (flag: Tansu.CommandLine.BrokerFlag) =
        // Some defaults are descriptions and not values.
        let isValue = not (flag.DefaultText.Contains ' ') || flag.DefaultText.Contains '<'

        let defaultText =
            if isValue then
                $"`{flag.DefaultText}`"
            else
                flag.DefaultText

        let purpose = $"{flag.Purpose} {flag.Details}".TrimEnd()
        $"| `{flag.Name}` | `{flag.Variable}` | {defaultText} | {purpose} |"

    String.concat "\n" [
        for title, flags in all |> List.groupBy _.Group do
            $"### {title}\n\n| flag | environment | default | purpose |\n|---|---|---|---|"
            yield! List.map row flags
            ""
    ]

/// A page with its tables of flags written anew between their two marks.
let private withFlagTables (path: string) flags =
    let page = read path

    let first =
        "<!-- Made by `./test write-configuration-page` from BrokerFlags.fs. -->\n\n"

    let last = "\n<!-- End of what the command makes. -->"
    let start = page.IndexOf(first, StringComparison.Ordinal)
    let finish = page.IndexOf(last, StringComparison.Ordinal)

    if start < 0 || finish < start then
        failtest $"{path} has lost a mark: {first}{last}"

    page.Substring(0, start + first.Length)
    + flagTables flags
    + page.Substring finish

/// Writes the tables of flags anew: `./test write-configuration-page`.
let writeConfigurationPage (_: string list) =
    for path, flags in flagPages do
        File.WriteAllText(Path.Combine(Machine.repository, path), withFlagTables path flags)

    0

/// The files and folders of the repository, each with a slash in front, without those that builds and tests make.
let private repositoryPaths () =
    let rec withFolders (path: string) = [
        if not (String.IsNullOrEmpty path) then
            yield! withFolders (Path.GetDirectoryName path)
            $"/{path}"
    ]

    Machine.filesBelow "" |> List.collect withFolders |> List.distinct

/// The paths in backticks on a page that name no file or folder. A path begins at the root of the repository, or ends
/// with the name of a source file and may leave out the folders before. `NN_Name` stands for the name of any handler.
let private missingPaths (existing: string list) (page: string) =
    let all = String.concat "\n" existing

    let tops =
        existing |> List.map (fun path -> path.Split('/')[1]) |> List.distinct |> Set

    let text = Regex.Replace(read page, "```.*?```", "", RegexOptions.Singleline)

    [
        for found in Regex.Matches(text, @"`([\w.*/-]+)`") do
            let path = found.Groups[1].Value.TrimEnd '/'
            let isFromRoot = path.Contains '/' && tops.Contains(path.Split('/')[0])
            let isSource = Regex.IsMatch(path, @"\w\.(cs|fs|csproj|fsproj|md|sh)$")
            let isBuilt = Regex.IsMatch(path, "/(bin|obj)/")

            let pattern =
                Regex.Escape(path).Replace("NN_Name", @"\d+_\w+").Replace(@"\*", "[^/\n]*")

            let start = if isFromRoot then "^/" else "/"

            if
                (isFromRoot || isSource)
                && not isBuilt
                && not (Regex.IsMatch(all, $"{start}{pattern}$", RegexOptions.Multiline))
            then
                $"{page}: {path}"
    ]

/// Key, name and versions of every row of the table of APIs.
let private documented () =
    read("docs/reference/compatibility.md").Split '\n'
    |> Array.map (fun line -> line.Split '|' |> Array.map _.Trim())
    |> Array.filter (fun cells -> cells.Length > 4 && fst (Int16.TryParse cells[1]))
    |> Array.map (fun cells -> cells[1], cells[2], cells[3])
    |> List.ofArray

let private served () =
    task {
        use log = LoggerConfiguration().CreateLogger()
        let space = new MemoryStore(MemorySpace(), StoreOptions.Default)

        let options = ClusterOptions(AdvertisedHost = "localhost", AdvertisedPort = 9092)

        let! cluster = Cluster.OpenAsync(space, options, Threading.CancellationToken.None)
        let broker = BrokerCore(cluster, BrokerSettings(), log, TimeProvider.System)

        let rows = [
            for handler in HandlerList.Create(broker).All ->
                let versions =
                    if handler.LowestVersion = handler.HighestVersion then
                        $"{handler.LowestVersion}"
                    else
                        $"{handler.LowestVersion}-{handler.HighestVersion}"

                string handler.ApiKey, handler.Name, versions
        ]

        do! broker.DisposeAsync()
        return rows
    }

/// The commands that a section of docs/reference/command-line.md explains, each with the flags of its table or list.
let private explained () =
    let mutable command = ""

    [
        for line in read("docs/reference/command-line.md").Replace(",\n`--", ", `--").Split '\n' do
            let heading = Regex.Match(line, @"^### `tansu ([a-z -]+?)(?: \[?<.*)?`")
            let flag = Regex.Match(line, @"^(\| |Flags: )`--[^|]*")

            if heading.Success then
                command <- heading.Groups[1].Value
            elif line.StartsWith "## " then
                command <- ""
            elif flag.Success && command <> "" then
                for name in Regex.Matches(flag.Value, "--[a-z0-9-]+") do
                    command, name.Value
    ]

/// Compares the reference of topic settings, and the two guides that it links to, with the broker's definitions.
let private topicSettings () =
    let own, ofKafka =
        Tansu.Domain.TopicConfig.definitions
        |> List.ofArray
        |> List.partition (fun setting -> Tansu.Domain.TopicConfig.unknownToKafka.Contains setting.Name)

    let ignored, effective =
        ofKafka
        |> List.partition (fun setting -> setting.Documentation.StartsWith "Accepted for compatibility")

    let captures (pattern: string) (text: string) =
        List.sort [
            for found in Regex.Matches(text.Replace("`", ""), pattern) ->
                found.Groups.Values |> Seq.tail |> Seq.map _.Value |> String.concat " "
        ]

    let rows = [
        for setting in effective do
            match setting.BrokerSynonym with
            | null -> $"{setting.Name} {setting.Default} None"
            | name when name = setting.Name -> $"{name} {setting.Default} Same"
            | name -> $"{setting.Name} {setting.Default} {name}"
    ]

    let parts = read("docs/reference/topic-settings.md").Split "validated and stored:"
    Expect.equal (captures @"(?m)^\| ([a-z]\S+) \| (\S+) [^|]*\| (\S+)" parts[0]) rows "settings with an effect"
    Expect.equal (captures @"([\w.]*\w)" parts[1]) (ignored |> List.map _.Name) "settings without effect"

    let guides =
        [ "schemas"; "tables"; "tiered-storage" ]
        |> List.map (fun guide -> read $"docs/guides/{guide}.md")
        |> String.concat "\n"

    let defaults = captures @"(?m)^\| (\S+) \| ([^|]+) \|" guides

    for setting in own do
        let text =
            match setting.Default with
            | "" -> "None"
            | Tansu.Domain.TopicConfig.TopicNameStrategy -> "Topic name"
            | value -> value

        // The guide lists the settings for keys as equivalents of those for values.
        Expect.stringContains guides $"`{setting.Name}`" "listed"
        Expect.contains defaults (setting.Name.Replace(".key.", ".value.") + " " + text) setting.Name

let tests =
    testList "documentation" [
        Shipping.ConnectionExamples.tests
        Shipping.AliasPage.tests
        testCase "docs/reference/topic-settings.md lists the broker's topic settings and defaults" topicSettings

        testCase "docs/reference/command-line.md explains every flag of every command for a cluster, and no other"
        <| fun () ->
            let common = [
                "--bootstrap-server"
                "--command-config"
                "--timeout-ms"
                "--json"
                "--profile"
                "--dry-run"
                "--execute"
            ]

            let flags = [
                for command in CommandLine.Parsing.commands () do
                    if command.Contains ' ' || command = "mirror" then
                        for flag in CommandLine.Parsing.flagsOf command |> List.except common do
                            command, flag
            ]

            let explained =
                explained () |> List.filter (fun (_, flag) -> not (List.contains flag common))

            Expect.equal (List.sortBy fst explained) (List.sortBy fst flags) "flags"
            let text = read "docs/reference/command-line.md"

            for part in common @ CommandLine.Parsing.commands () do
                Expect.stringContains text part "mentioned"

        testCaseTask "docs/reference/compatibility.md lists the APIs and versions that are served" (fun () ->
            task {
                let! served = served ()
                Expect.equal (documented ()) served "the table"
            })

        testCase "the dashboard and the alerts use metrics that there are"
        <| fun () ->
            let metrics =
                Directory.GetFiles(Path.Combine(Machine.repository, "Tansu.Web/Http"))
                |> Array.map File.ReadAllText
                |> String.concat "\n"

            for document in
                [
                    "docs/operations/monitoring.md"
                    "docs/alerts.yml"
                    "docs/operations/runbook.md"
                    "docs/grafana.json"
                ] do
                for found in Regex.Matches(read document, @"(?<![\w-])(tansu|process|dotnet)_[a-z_]*[a-z]\b(?!_)(?!\*)") do
                    let name = Regex.Replace(found.Value, "_(bucket|sum|count)$", "")
                    Expect.stringContains metrics $"\"{name}" $"{document}: {found.Value}"

        testCase "docs/reference/configuration.md explains every flag of the broker as the program does"
        <| fun () ->
            for path, flags in flagPages do
                Expect.equal (read path) (withFlagTables path flags) "if not, run ./test write-configuration-page"

        testCase "docs/reference/configuration.md names every environment variable that a store reads"
        <| fun () ->
            let page = read ConfigurationPage

            for path in repositoryPaths () do
                if path.StartsWith "/Tansu.Adapters/Stores/" && path.EndsWith ".cs" then
                    for found in Regex.Matches(read (path.TrimStart '/'), "\"((AWS_|AZURE_|S3_|PG)[A-Z0-9_]+)\"") do
                        Expect.stringContains page $"`{found.Groups[1].Value}`" path

        testCase "the paths that pages name are there"
        <| fun () ->
            let existing = repositoryPaths ()

            let pages =
                existing
                |> List.map _.TrimStart('/')
                |> List.filter (fun path -> path.StartsWith "docs/" && path.EndsWith ".md")

            let missing =
                [ "README.md"; "CONTRIBUTING.md" ] @ pages
                |> List.collect (missingPaths existing)

            Expect.equal missing [] "paths without a file or folder"
    ]
