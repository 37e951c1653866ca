/// The parser of records' JSON, compared with that of .NET.
module Tansu.PropertyTests.Schemas.JsonTrees

open System
open System.Globalization
open System.Runtime.InteropServices
open System.Text
open System.Text.Json
open Expecto
open Tansu.Schemas.Values

let private show (kind: JsonValueKind) (raw: string) (count: int) (parts: string seq) =
    $"{kind} {raw} {count} ({String.Join(' ', parts)})"

let rec private ours (item: JsonItem) : string =
    let named (part: JsonItem) =
        Encoding.UTF8.GetString(part.Name.Content) + ours part

    let raw = Encoding.UTF8.GetString(item.Raw)

    match item.Kind with
    | JsonValueKind.Object -> show item.Kind raw item.Count (Seq.map named item.Parts)
    | JsonValueKind.Array -> show item.Kind raw item.Count (Seq.map ours item.Parts)
    | kind -> show kind raw 0 []

let rec private theirs (value: JsonElement) : string =
    let named (part: JsonProperty) =
        Encoding.UTF8.GetString(JsonMarshal.GetRawUtf8PropertyName(part))
        + theirs part.Value

    let shown = show value.ValueKind (value.GetRawText())

    match value.ValueKind with
    | JsonValueKind.Object -> shown (value.GetPropertyCount()) [ for part in value.EnumerateObject() -> named part ]
    | JsonValueKind.Array -> shown (value.GetArrayLength()) [ for part in value.EnumerateArray() -> theirs part ]
    | _ -> shown 0 []

/// Returns whether the text is JSON.
let private compare (tree: JsonTree) (text: byte[]) =
    let expected =
        try
            use document = JsonDocument.Parse(ReadOnlyMemory text)

            if System.Text.Unicode.Utf8.IsValid(ReadOnlySpan text) then
                theirs document.RootElement
            else
                ""
        with :? JsonException ->
            ""

    let item = tree.Parse(ReadOnlySpan text)

    let found =
        if item.Kind = JsonValueKind.Undefined then
            ""
        else
            ours item

    Expect.equal found expected (Convert.ToHexString text)
    tree.Trim()
    expected <> ""

let private samples = [|
    """{"schema":{"a":[1,{"b":null}],"é":"x"},"payload":{"n":-0.5e+10,"t":true,"f":false}}"""
    """ [ 10 , { "a string of over sixteen bytes" : "\u00e9\ud800\n\"\\\/" } , [ ] , { } , 0E1 ] """
    """[[],{"a":1}]"""
    "-12.50"
    "\"text\""
|]

let private signs = [|
    yield! "{}[]:,\"\\ \t\r\n/u0129.eE+-tnfa"B
    0uy
    11uy
    31uy
    127uy
    195uy
    239uy
|]

let tests =
    testList "JSON trees" [
        test "a changed text has the same values as in .NET, or is rejected by both" {
            let random, tree = Random 1, JsonTree()
            let accepted = ResizeArray<int>()

            // Texts in a row come from one sample, so that they often share their first member.
            for round in 0..19_999 do
                let text = ResizeArray(Encoding.UTF8.GetBytes samples[round / 10 % samples.Length])

                for _ in 1 .. random.Next 3 do
                    let at, sign = random.Next(text.Count + 1), Array.randomChoiceWith random signs

                    match random.Next 4 with
                    | 0 -> text.RemoveRange(at, text.Count - at)
                    | 1 when at < text.Count -> text.RemoveAt at
                    | 2 when at < text.Count -> text[at] <- sign
                    | _ -> text.Insert(at, sign)

                if compare tree (text.ToArray()) then
                    accepted.Add round

            Expect.isTrue (accepted.Count > 5000 && accepted.Count < 15_000) $"{accepted.Count} texts are JSON"
        }

        test "deep, large and growing texts are read as in .NET" {
            let tree = JsonTree()

            let accepts (text: string) =
                compare tree (Encoding.UTF8.GetBytes text)

            for depth in 63..65 do
                Expect.equal (accepts (String('[', depth) + String(']', depth))) (depth < 65) $"{depth} levels"

            for count in [ 0..70 ] @ [ 30_000; 1; 30_000 ] do
                Expect.isTrue (accepts ("""{"s":{"a":1},"p":[0""" + String.replicate count ",1" + "]}")) $"{count}"
        }

        test "a number is the same double as in .NET" {
            let random, tree = Random 2, JsonTree()

            for _ in 1..20_000 do
                let digits () =
                    string (random.NextInt64(pown 10L (random.Next 18)))

                let one (choices: string list) = List.randomChoiceWith random choices

                let text =
                    one [ ""; "-" ]
                    + digits ()
                    + one [ ""; "." + digits (); ".0" + digits (); "e-3"; "E400" ]

                let item = tree.Parse(ReadOnlySpan(Encoding.UTF8.GetBytes text))

                let expected =
                    BitConverter.DoubleToInt64Bits(Double.Parse(text, CultureInfo.InvariantCulture))

                Expect.equal (BitConverter.DoubleToInt64Bits(item.GetDouble())) expected text
        }
    ]
