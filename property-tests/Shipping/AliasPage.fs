/// Writes the tables of docs/reference/aliases.md from `AliasTable.fs`.
module Tansu.PropertyTests.Shipping.AliasPage

open System
open System.IO
open System.Text.RegularExpressions
open Expecto
open Tansu.CommandLine
open Tansu.PropertyTests

let private path = Path.Combine(Machine.repository, "docs/reference/aliases.md")

[<Literal>]
let private Mark =
    "<!-- `./test write-aliases-page` makes the rest from AliasTable.fs. -->\n"

let private code (text: string) = "`" + text.Replace("|", @"\|") + "`"

let private meaningOf (alias: Alias) =
    match alias.Effect with
    | AliasEffect.Replaces when alias.Means = "" -> "The default"
    | AliasEffect.Replaces -> code alias.Means
    | AliasEffect.Renames -> $"Each topic becomes {code alias.Means}"
    | AliasEffect.Defaults -> code alias.Means

let private row (alias: Alias) =
    let without = if alias.Effect.IsDefaults then "None of " else ""
    $"""| {without}{code alias.Typed} | {meaningOf alias} | {if alias.Tools = "" then "None" else alias.Tools} |"""

let private scopes () =
    CommandLine.Parsing.commands ()
    @ [ for alias in AliasTable.commands () -> alias.Typed ]
    |> List.distinct

let private tables () =
    String.concat "\n" [
        "\n## Commands\n\n| Alias | Meaning | Tools |\n|---|---|---|"
        yield! List.map row (AliasTable.commands ())
        "\n## Flags of all commands\n\nEach applies to the commands that have the flag it means."
        "\n| Alias | Meaning | Tools |\n|---|---|---|"
        yield! List.map row (AliasTable.anywhere ())
        "\n## Flags of one command\n\n| Command | Alias | Meaning | Tools |\n|---|---|---|---|"
        for command in List.sort (scopes ()) do
            for alias in AliasTable.within command do
                $"| {code command} {row alias}"
        ""
    ]

let private withTables (page: string) =
    page.Substring(0, page.IndexOf(Mark, StringComparison.Ordinal) + Mark.Length)
    + tables ()

/// Command `./test write-aliases-page`.
let write (_: string list) =
    File.WriteAllText(path, withTables (File.ReadAllText path))
    0

let tests =
    testCase "docs/reference/aliases.md lists every alias, and each means flags that its command has" (fun () ->
        let page = File.ReadAllText path
        Expect.equal page (withTables page) "if not, run ./test write-aliases-page"
        let ours = CommandLine.Parsing.commands ()

        let meant =
            Map [
                for command in ours -> command, command
                for alias in AliasTable.commands () -> alias.Typed, alias.Means
            ]

        for scope in scopes () do
            for alias in AliasTable.within scope do
                for flag in Regex.Matches(alias.Means, "--[a-z-]+") do
                    Expect.contains (CommandLine.Parsing.flagsOf meant[scope]) flag.Value $"{scope} {alias.Typed}")
