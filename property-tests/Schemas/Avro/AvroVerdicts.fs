/// Compares verdicts with those of Apache Avro 1.12.1 and fastavro, which `verdicts.py` has written down.
module Tansu.PropertyTests.Schemas.AvroVerdicts

open System
open System.IO
open System.Text
open System.Text.Json
open System.Text.RegularExpressions
open Expecto
open Tansu.Schemas
open Tansu.Schemas.Formats
open Tansu.PropertyTests

let parse (text: string) = SchemaFormats.Parse("AVRO", text, [||])

let problemOf (schema: Schema) (datum: byte[]) =
    schema.ProblemOf(ReadOnlyMemory datum, true)

let decode (schema: Schema) (datum: byte[]) =
    use bytes = new MemoryStream()
    use json = new Utf8JsonWriter(bytes)
    schema.Decode(ReadOnlyMemory datum, true, json)
    json.Flush()
    Encoding.UTF8.GetString(bytes.ToArray())

let encode (schema: Schema) (json: string) =
    use document = JsonDocument.Parse(json, JsonDocumentOptions(MaxDepth = 1000))
    schema.Encode(document.RootElement, true)

let private cases =
    lazy
        (Environment.GetEnvironmentVariable "AVRO_VERDICTS"
         |> Option.ofObj
         |> Option.defaultValue (Path.Combine(Machine.repository, "property-tests/Schemas/Avro/verdicts.jsonl"))
         |> File.ReadAllLines
         |> Array.map (fun line -> JsonDocument.Parse(line).RootElement))

let private schemaOf (case: JsonElement) (key: string) =
    parse (case.GetProperty(key).GetRawText())

let private datumOf (case: JsonElement) =
    Convert.FromHexString(case.GetProperty("datum").GetString())

/// Faults that the specification forbids, and that fastavro reads all the same.
let private stricter =
    Regex "boolean is neither|exceeds (32|64) bits|with the index -|its declared length"

let tests =
    testList "judged" [
        test "compatibility agrees with Apache Avro's checker" {
            for case in cases.Value do
                let old, changed = schemaOf case "old", schemaOf case "new"

                for key, reader, writer in [ "backward", changed, old; "forward", old, changed ] do
                    let problems = reader.ProblemsReading writer

                    if (problems.Count = 0) <> case.GetProperty(key).GetBoolean() then
                        failtest $"{key}: {List.ofSeq problems} for {case}"
        }

        test "fastavro's data are valid, and are the same bytes after a way through JSON" {
            for case in cases.Value do
                let schema = schemaOf case "old"
                Expect.equal (encode schema (decode schema (datumOf case))) (datumOf case) $"{case}"
        }

        test "damaged data are refused if fastavro refuses them, or the specification does" {
            for case in cases.Value do
                let schema = schemaOf case "old"

                for damaged in case.GetProperty("damaged").EnumerateObject() do
                    match problemOf schema (Convert.FromHexString damaged.Name), damaged.Value.GetBoolean() with
                    | null, false -> failtest $"{damaged.Name} is accepted: {case}"
                    | null, true
                    | _, false -> ()
                    | problem, true -> Expect.isTrue (stricter.IsMatch problem) $"{damaged.Name}: {problem}: {case}"
        }

        test "changed schemas and data are refused or work, and a stored text stays as it is" {
            let random = Random(int Check.seed)

            let pieces =
                """{ } [ ] , : " . -1 1e99 null \ud800 "type" "aliases":[".x"], "order":1, "namespace":"", "doc":{},"""
                    .Split
                    ' '

            let refusing (action: unit -> unit) =
                try
                    action ()
                with :? SchemaException ->
                    ()

            for case in Seq.truncate 300 cases.Value do
                for _ in 1..10 do
                    let text = case.GetProperty("old").GetRawText()
                    let at = random.Next text.Length
                    let at = if random.Next 2 = 0 then at else text.IndexOf('{', at) + 1

                    let text =
                        text
                            .Remove(at, min (random.Next 2) (text.Length - at))
                            .Insert(at, Array.randomChoiceWith random pieces)

                    refusing (fun () ->
                        let schema = parse text

                        try
                            Expect.equal (parse schema.Text).Text schema.Text text
                            Expect.equal (parse schema.NormalText).NormalText schema.NormalText text
                            Expect.isEmpty (schema.ProblemsReading(parse schema.Text)) text
                        with :? SchemaException as refused ->
                            failtest $"{text}: {refused.Message}")

                    let schema = schemaOf case "old"
                    let datum = Array.append (datumOf case) (Array.zeroCreate (random.Next 2))

                    if datum.Length > 0 then
                        datum[random.Next datum.Length] <- byte (random.Next 256)

                    if isNull (problemOf schema datum) then
                        let json = decode schema datum
                        Expect.equal (decode schema (encode schema json)) json text
                        refusing (fun () -> encode (schemaOf case "new") json |> ignore)
        }
    ]
