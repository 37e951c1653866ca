/// Compares Tansu with protoc and Google's parser, whose results verdicts.py has printed, and changes their cases.
module Tansu.PropertyTests.Schemas.ProtobufVerdicts

open System
open System.IO
open System.Text
open System.Text.Json
open System.Text.Json.Nodes
open Expecto
open Tansu.Schemas
open Tansu.Schemas.Formats
open Tansu.PropertyTests

let parseWith (references: (string * string) list) (text: string) =
    SchemaFormats.Parse("PROTOBUF", text, [| for name, text in references -> struct (name, text) |])

let parse = parseWith []

let decode (schema: Schema) isFramed (datum: byte[]) =
    use stream = new MemoryStream()
    use json = new Utf8JsonWriter(stream)
    schema.Decode(ReadOnlyMemory datum, isFramed, json)
    json.Flush()
    Encoding.UTF8.GetString(stream.ToArray())

let encode (schema: Schema) isFramed (json: string) =
    use document = JsonDocument.Parse(json, JsonDocumentOptions(MaxDepth = 1000))
    schema.Encode(document.RootElement, isFramed)

let private pathOf name =
    Path.Combine(Machine.repository, "property-tests/Schemas/Protobuf", name)

let private textOf name =
    File.ReadAllText(pathOf $"{name}.proto")

let private casesOf (name: string) (key: string) =
    Environment.GetEnvironmentVariable "PROTOBUF_VERDICTS"
    |> Option.ofObj
    |> Option.defaultValue (pathOf "verdicts.jsonl")
    |> File.ReadAllLines
    |> Array.map (fun line -> JsonNode.Parse line)
    |> Array.filter (fun case -> string case["file"] = name && not (isNull case[key]))

let private bytesOf (node: JsonNode) = Convert.FromBase64String(string node)

let private descriptorOf name =
    string ((casesOf name "descriptor")[0]).["descriptor"]

/// The JSON of a descriptor, in which the order of fields on the wire does not show.
let private described (base64: string) =
    let schema =
        parse
            "import 'google/protobuf/descriptor.proto'; message M { \
             optional google.protobuf.FileDescriptorProto file = 2; }"

    let bytes = Convert.FromBase64String base64

    Array.append [| 0x12uy; byte bytes.Length ||| 0x80uy; byte (bytes.Length >>> 7) |] bytes
    |> decode schema false

let private change (random: Random) (bytes: byte[]) =
    let at = random.Next(bytes.Length + 1)
    let from = random.Next(bytes.Length + 1)

    match random.Next 3 with
    | 0 -> Array.concat [ bytes[.. at - 1]; [| byte (random.Next 256) |]; bytes[at + 1 ..] ]
    | 1 -> Array.append bytes[.. at - 1] bytes[at + random.Next 12 ..]
    | _ -> Array.concat [ bytes[.. at - 1]; bytes[from .. from + random.Next 12]; bytes[at..] ]

let private unlessRefused (action: unit -> 'a) =
    try
        Some(action ())
    with :? SchemaException ->
        None

/// Whether a schema has an edition, an unknown import, or an undeclared option, which its descriptor lacks.
let private hasOnlyInText (schema: Schema) (ofDescriptor: Schema) =
    let fileOf (one: Schema) =
        (one :?> Tansu.Schemas.Protobuf.ProtobufSchema).File

    let rec optionsIn (declaration: Tansu.Schemas.Protobuf.Declaration) : int =
        declaration.OptionTexts.Length + Seq.sumBy optionsIn declaration.Children

    let file = fileOf schema

    file.Edition > 0
    || file.Imports.Exists(fun import -> isNull import.File)
    || optionsIn file > optionsIn (fileOf ofDescriptor)

let private testsOf (name: string) =
    testList name [
        test "the text and protoc's descriptor have the text that is stored" {
            let expected = textOf $"{name}.printed"

            for text in [ textOf name; descriptorOf name; expected; (parse expected).SerializedText ] do
                Expect.isTrue ((parse text).IsStoredAs expected) text
                Expect.equal (parse text).NormalText (parse expected).NormalText "the normal text"

            Expect.equal (parse (textOf name)).Text expected "the text, which must never change"
        }

        test "the serialized form is protoc's descriptor" {
            Expect.equal (described (parse (textOf name)).SerializedText) (described (descriptorOf name)) "descriptor"
        }

        test "records have Google's JSON, and are made of it" {
            let schema = parse (textOf name)
            Expect.isNonEmpty (casesOf name "json") "cases"

            for case in casesOf name "json" do
                for record in [ bytesOf case["record"]; encode schema false (case["json"].ToJsonString()) ] do
                    let json = decode schema false record
                    Expect.isTrue (JsonNode.DeepEquals(JsonNode.Parse json, case["json"])) $"{json} of {case}"
        }

        test "damaged records get Google's verdict, but a wrong wire type is refused" {
            let schema = parse (textOf name)
            Expect.isNonEmpty (casesOf name "isValid") "cases"

            for case in casesOf name "isValid" do
                let problem = schema.ProblemOf(ReadOnlyMemory(bytesOf case["record"]), false)

                if isNull problem || not (problem.Contains "wire type") then
                    Expect.equal (isNull problem) (case["isValid"].GetValue<bool>()) $"{problem} of {case}"
        }

        test "a changed text or descriptor is refused, or its texts are stable" {
            let random = Random(int Check.seed)
            let original = parse (textOf name)
            let text = Encoding.UTF8.GetBytes(textOf name)
            let descriptor = Convert.FromBase64String(descriptorOf name)

            for _ in 1..150 do
                for changed in
                    [
                        Encoding.UTF8.GetString(change random text)
                        Convert.ToBase64String(change random descriptor)
                    ] do
                    for schema in Option.toList (unlessRefused (fun () -> parse changed)) do
                        let again = parse schema.SerializedText
                        Expect.isTrue (hasOnlyInText schema again || again.IsStoredAs schema.Text) changed
                        Expect.isEmpty (again.ProblemsReading schema) changed
                        Expect.equal (parse schema.Text).Text schema.Text changed
                        Expect.equal (parse schema.NormalText).NormalText schema.NormalText changed
                        Expect.isEmpty (schema.ProblemsReading schema) changed
                        schema.ProblemsReading original |> ignore
        }

        test "a changed record is decoded if it is valid, and changed JSON is refused or gives a valid record" {
            let random = Random(int Check.seed)
            let schema = parse (textOf name)
            let cases = casesOf name "json"

            for _ in 1..1000 do
                let case = cases[random.Next cases.Length]
                let record = change random (Array.append [| 0uy |] (bytesOf case["record"]))
                let decoded = unlessRefused (fun () -> decode schema true record)
                let isValid = isNull (schema.ProblemOf(ReadOnlyMemory record, true))
                Expect.equal decoded.IsSome isValid (Convert.ToHexString record)

                let json =
                    Encoding.UTF8.GetString(change random (Encoding.UTF8.GetBytes(case["json"].ToJsonString())))

                try
                    unlessRefused (fun () -> encode schema true json)
                    |> Option.iter (decode schema true >> ignore)
                with :? JsonException ->
                    ()
        }
    ]

let tests = testList "judged" [ testsOf "two"; testsOf "three"; testsOf "edition" ]
