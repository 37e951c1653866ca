/// Runs the public JSON Schema Test Suite, whose files are outside the repository.
/// See docs/contributing/optional-tests.md.
module Tansu.PropertyTests.Schemas.JsonSuite

open System
open System.IO
open System.Text
open System.Text.Json
open Expecto
open Tansu.Schemas
open Tansu.Schemas.Formats
open Tansu.PropertyTests

/// Each draft's folder and `$schema`, and the number of its cases that need `$vocabulary`.
let private drafts = [
    "draft4", "http://json-schema.org/draft-04/schema#", 0
    "draft6", "http://json-schema.org/draft-06/schema#", 0
    "draft7", "http://json-schema.org/draft-07/schema#", 0
    "draft2019-09", "https://json-schema.org/draft/2019-09/schema", 1
    "draft2020-12", "https://json-schema.org/draft/2020-12/schema", 1
]

let private read (path: string) =
    JsonDocument.Parse(File.ReadAllText path).RootElement

let private has (name: string) (value: JsonElement) = fst (value.TryGetProperty name)

/// The suite's remote schemas for a draft, and all meta-schemas, each by the URL under which cases refer to it.
let private referencesOf (suite: string) (metaSchemas: string) (draft: string) = [|
    for path in Directory.GetFiles($"{suite}/remotes", "*.json", SearchOption.AllDirectories) do
        let name = Path.GetRelativePath($"{suite}/remotes", path)

        if
            name.StartsWith $"{draft}/"
            || not (name.StartsWith "draft" || name.StartsWith "v1")
        then
            struct ($"http://localhost:1234/{name}", File.ReadAllText path)

    for path in Directory.GetFiles(metaSchemas, "*", SearchOption.AllDirectories) do
        if not (path.Contains "draft3") then
            let meta = read path
            let id = meta.GetProperty(if has "$id" meta then "$id" else "id").GetString()
            struct (id.TrimEnd '#', meta.GetRawText())
|]

/// Parses the schema of a group of cases. Only its folder says which draft it has.
let private parse references (draftUrl: string) (schema: JsonElement) =
    let text =
        if
            schema.ValueKind = JsonValueKind.Object
            && schema.GetPropertyCount() > 0
            && not (has "$schema" schema)
        then
            "{\"$schema\":\"" + draftUrl + "\"," + schema.GetRawText().Substring 1
        else
            schema.GetRawText()

    [ [||]; references ]
    |> List.tryPick (fun (known: struct (string * string)[]) ->
        try
            Some(SchemaFormats.Parse("JSON", text, known))
        with :? SchemaException ->
            None)

let private judge (draft: string, draftUrl: string, allowed: int) =
    testCase draft (fun () ->
        let suite = OptIn.require "JSON_SCHEMA_SUITE"
        let references = referencesOf suite (OptIn.require "JSON_META_SCHEMAS") draft

        let verdicts = [
            for path in Directory.GetFiles($"{suite}/tests/{draft}", "*.json") do
                for group in (read path).EnumerateArray() do
                    let schema = parse references draftUrl (group.GetProperty "schema")

                    for case in group.GetProperty("tests").EnumerateArray() do
                        let datum =
                            ReadOnlyMemory(Encoding.UTF8.GetBytes(case.GetProperty("data").GetRawText()))

                        let fits =
                            schema |> Option.map (fun known -> isNull (known.ProblemOf(datum, false)))

                        let name =
                            Path.GetFileName path + ": " + case.GetProperty("description").GetString()

                        name, fits = Some(case.GetProperty("valid").GetBoolean())
        ]

        let failed = verdicts |> List.filter (snd >> not) |> List.map fst
        Console.WriteLine $"{draft}: {verdicts.Length - failed.Length} of {verdicts.Length}"
        Expect.isNonEmpty verdicts "cases"
        Expect.equal failed.Length allowed (String.concat "\n" failed))

let tests = testList "json suite" (List.map judge drafts)
