/// JSON Schema's texts, reasons, compatibility and limits.
module Tansu.PropertyTests.Schemas.JsonTests

open System
open System.IO
open System.Net
open System.Net.Sockets
open System.Text
open System.Text.Json
open Expecto
open Tansu.Schemas
open Tansu.Schemas.Formats

/// Lets the texts here use single quotes.
let json (text: string) = text.Replace(''', '"')

let private parseWith references text =
    SchemaFormats.Parse("JSON", json text, [| for name, other in references -> struct (name, json other) |])

let parse text = parseWith [] text

let problemOf (schema: Schema) (datum: string) =
    schema.ProblemOf(ReadOnlyMemory(Encoding.UTF8.GetBytes(json datum)), true)

let private refusalOf (action: unit -> 'a) =
    try
        action () |> ignore
        "no refusal"
    with :? SchemaException as refused ->
        refused.Message

let private draft4 (keywords: string) =
    "{'$schema':'http://json-schema.org/draft-04/schema#'," + keywords + "}"

let private draft2020 (keywords: string) =
    "{'$schema':'https://json-schema.org/draft/2020-12/schema'," + keywords + "}"

let private many count (part: int -> string) = String.Join(",", Seq.init count part)

/// A schema, a datum that fits, one that does not, and the reason.
let data = [
    "{'properties':{'a':{'items':{'type':['string','null']}}}}",
    "{'a':['x',null]}",
    "{'a':['x',1]}",
    "$.a[1]: expected string or null, found number"
    "{'type':'integer'}", "1.0e400", "1.5", "$: expected integer, found number"
    draft4 "'type':'integer'", "1", "1.0", "$: expected integer"
    "{'required':['é']}", @"{'\u00e9':1}", "{'e':1}", "$.é: the property is required"
    "{'properties':{'a':{'type':'null'}}}", "{'a':null}", "{'a':1,'a':null}", "$.a: expected null"
    "{'patternProperties':{'^x':{}},'additionalProperties':false}",
    "{'x1':1}",
    "{'y':1}",
    "$.y: the schema does not allow it"
    "{'propertyNames':{'maxLength':1}}", "{'a':1}", "{'ab':1}", "$.ab: the name is not allowed"
    "{'dependencies':{'a':['b']}}", "{'b':1}", "{'a':1}", "$.b: the property is required together with a"
    "{'dependencies':{'a':{'minProperties':2}}}", "{'b':1}", "{'a':1}", "properties is 1, but must be at least 2"
    "{'enum':['1',{'a':10,'b':[]}]}", "{'b':[],'a':1e1}", "1", "expected one of [\"1\", {\"a\":10,\"b\":[]}]"
    "{'maximum':9007199254740992}", "9007199254740992", "9007199254740993", "must be at most 9007199254740992"
    draft4 "'minimum':0,'exclusiveMinimum':true", "1e-999", "-0", "must be above 0"
    "{'multipleOf':0.01}", "19.99", "19.991", "a multiple of 0.01"
    "{'maxLength':1,'pattern':'^.$'}", "'😀'", "'ab'", "characters is 2, but must be at most 1"
    @"{'pattern':'^\\d+$'}", "'12'", @"'12\n'", "does not match the pattern"
    @"{'pattern':'^\\p{Lu}'}", "'Ä'", @"'\ud800'", "does not match the pattern"
    "{'pattern':'^a(?i)[^b]é(?-i:c)$'}", "'aXÉc'", "'aBéc'", "does not match the pattern"
    "{'pattern':'^(?is:a.)b$'}", @"'A\nb'", "'a-B'", "does not match the pattern"
    @"{'pattern':'\\A(?P<n>\\p{Alnum}+)\\z'}", "'a1'", "'a-1'", "does not match the pattern"
    "{'items':{'$ref':'http://json-schema.org/draft-07/schema#'}}", "[{},true]", "[{'not':{'type':1}}]", "not.type"
    "{'items':[{}],'additionalItems':false}", "[1]", "[1,2]", "$[1]: the schema does not allow it"
    "{'uniqueItems':true}", "[1,'1',true]", "[{'a':1},{'a':1.0}]", "$[1]: an earlier item is equal"
    draft2020 "'contains':{'const':1},'maxContains':1", "[1,2]", "[1,1]", "is 2, but must be at most 1"
    "{'oneOf':[{'type':'null'},{'type':'object','required':['a']}]}", "null", "{}", "$.a: the property is required"
    "{'oneOf':[{'minimum':1},{'maximum':2}]}", "3", "2", "matches both #/oneOf/0 and #/oneOf/1"
    "{'anyOf':[{'const':1},{'const':2}]}", "2", "3", "none of the 2 schemas of anyOf"
    "{'if':{'minimum':1},'then':{'not':{'const':2}},'else':false}", "1", "2", "must not match #/then/not"
    "{'$ref':'#/x/a~1b','maximum':0,'x':{'a/b':{'minimum':1}}}", "1", "0", "at least 1"
    "{'properties':{'n':{'$ref':'#'}},'type':'object'}", "{'n':{'n':{}}}", "{'n':{'n':1}}", "$.n.n: expected object"
    draft2020 "'anyOf':[{'properties':{'a':{'const':1}}},true],'unevaluatedProperties':false",
    "{'a':1}",
    "{'a':2}",
    "$.a: the schema"
    draft2020 "'allOf':[{'prefixItems':[true]}],'unevaluatedItems':false", "[1]", "[1,2]", "$[1]: the schema"
    draft2020
        "'$ref':'list','$defs':{'i':{'$dynamicAnchor':'i','type':'null'},'l':{'$id':'list','items':{'$dynamicRef':'#i'},'$defs':{'i':{'$dynamicAnchor':'i'}}}}",
    "[null]",
    "[1]",
    "$[0]: expected null"
    "{'format':'email'}", "'no address'", "{} x", "not JSON"
    "true", String('[', 64) + String(']', 64), String('[', 65) + String(']', 65), "more than 64 levels"
]

let private closed (properties: string) =
    "{'type':'object','additionalProperties':false,'properties':{"
    + properties
    + "}}"

/// A schema, a wider one that reads its data, and the reason why the first cannot read data of the second.
let private widenings = [
    "{'type':'integer'}", "{'type':'number'}", "#: the reader accepts integer, but the writer has number"
    "{'type':'string'}", "{'type':['null','string']}", "the reader accepts string, but the writer has string or null"
    "{'type':'string'}", "{}", "the writer has any value"
    "{'type':'string','enum':['a']}", "{'type':'string','enum':['a','b']}", "enum lacks \"b\""
    "{'type':'string','enum':['a']}", "{'type':'string'}", "the reader accepts enum"
    "{'const':1}", "{'enum':[1.0,2]}", "enum lacks 2"
    "{'maxLength':1}", "{'maxLength':2}", "maxLength is 1"
    "{'type':'string','pattern':'a'}", "{'type':'string'}", "the pattern a"
    "{'exclusiveMinimum':1}", "{'exclusiveMinimum':0.5}", "exclusiveMinimum is 1"
    "{'multipleOf':0.5}", "{'multipleOf':0.1}", "multiples of 0.5"
    closed "'a':{}", closed "'a':{},'b':{'type':'null'}", "lacks the writer's property b, and has closed content"
    "{'properties':{'a':{'type':'null'}}}", "{'properties':{}}", "#/properties/a: the reader adds this property"
    "{'properties':{'a':{}},'required':['a']}", "{'properties':{'a':{}}}", "make it optional, or give it a default"
    closed "", "{'type':'object'}", "the reader forbids additional properties"
    "{'properties':{'a':{'type':'integer'}},'additionalProperties':{'type':'number'}}",
    "{'additionalProperties':{'type':'number'}}",
    "#/properties/a: the reader accepts integer"
    "{'dependencies':{'a':['b']}}", "{'dependencies':{}}", "requires b together with a"
    "{'items':{'type':'integer'}}", "{'items':{'type':'number'}}", "#/items: the reader accepts integer"
    "{'items':[{},{'type':'null'}]}", "{'items':[{}]}", "restricts item 1"
    "{'uniqueItems':true}", "{'type':'array'}", "unique items"
    "{'not':{'type':'number'}}", "{'not':{'type':'integer'}}", "excludes more"
    "{'oneOf':[{'type':'null'}]}",
    "{'oneOf':[{'type':'string'},{'type':'null'}]}",
    "none is left for string at #/oneOf/0"
    "{'oneOf':[{'minimum':1},{'type':'null'}]}",
    "{'anyOf':[{'type':'null'},{'minimum':1}]}",
    "has oneOf where the writer has anyOf"
    "{'anyOf':[{'minimum':3},{'minimum':1}]}", "{'anyOf':[{'minimum':0},{'minimum':2}]}", "minimum is 3"
    "{'allOf':[{'minimum':1},{'maximum':2}]}", "{'allOf':[{'maximum':2}]}", "more conditions"
    closed "'n':{'$ref':'#'},'v':{'type':'integer'}", closed "'n':{'$ref':'#'},'v':{'type':'number'}", "#/properties/v:"
]

let private invalid = [
    "{", "not JSON"
    "[]", "#: a schema must be an object"
    "{'a':1,'a':2}", "not JSON"
    "{'properties':{'a':{'type':'int'}}}", "#/properties/a: type must be object, array"
    "{'required':true}", "required must be an array of strings"
    "{'minLength':-1}", "a non-negative integer"
    "{'multipleOf':0}", "above 0"
    "{'oneOf':[]}", "a list of schemas"
    "{'$ref':'#/definitions/a'}", "cannot be resolved"
    @"{'required':['\ud800']}", "an unpaired surrogate"
    "{'pattern':'(a'}", "is missing a )"
    "{'pattern':'" + String('(', 5000) + "'}", "nested too deeply"
    String.replicate 65 "{'not':" + "true" + String('}', 65), "depth"
    "{'allOf':[" + many 30000 (fun _ -> "{}") + "]}", "more than 30000 subschemas"
    "{'enum':[" + many 100001 string + "]}", "more than 100000 names and values"
]

let tests =
    testList "json" [
        test "a datum that does not fit is refused with its field and the reason" {
            for text, good, bad, reason in data do
                let schema = parse text
                Expect.isNull (problemOf schema good) text
                Expect.stringContains $"{problemOf schema bad}" reason text

            let notText = ReadOnlyMemory [| 34uy; 255uy; 34uy |]
            Expect.equal ((parse "{}").ProblemOf(notText, true)) "the bytes are not UTF-8" "bytes"
        }

        test "a rule that cannot be checked is skipped or named, and makes no datum unreadable" {
            let greek = @"{'pattern':'\\p{InGreek}'}"

            for text, datum, expected in
                [
                    "{'pattern':'^a{0,65535}$'}", "'" + String('a', 65535) + "'", "fits"
                    "{'pattern':'^a{0,65535}$'}", "'b'", "wrong"
                    "{'pattern':'^a{0,65535}$'}", "'" + String('a', 65536) + "'", "unchecked"
                    @"{'pattern':'(a)\\2'}", "'a'", "skipped"
                    "{'pattern':'(a{1000}){1000}'}", "'a'", "skipped"
                    "{'pattern':'(((){9999}){9999}){9999}'}", "'a'", "skipped"
                    "{'pattern':'((a{0}){99999}){99999}'}", "'a'", "skipped"
                    "{'pattern':'(?i){99999999}'}", "'a'", "skipped"
                    "{'properties':{'a':GREEK}}", "{'b':'x'}", "skipped"
                    "{'properties':{'a':GREEK},'required':['b']}", "{'a':'x'}", "wrong"
                    "{'not':GREEK}", "'x'", "skipped"
                    "{'oneOf':[GREEK,{}]}", "'x'", "skipped"
                    "{'oneOf':[{'allOf':[GREEK,false]},{}]}", "'x'", "skipped"
                    "{'if':GREEK,'then':false}", "'x'", "skipped"
                    "{'patternProperties':{'a++':false}}", "{'b':1}", "skipped"
                    "{'allOf':[{'$ref':'other.json'}],'not':GREEK}", "'x'", "unchecked"
                    "{'items':{'$ref':'other.json'}}", "[]", "fits"
                    "{'items':{'$ref':'other.json'}}", "[1]", "unchecked"
                ] do
                let schema =
                    SchemaFormats.ParseStored("JSON", json (text.Replace("GREEK", greek)), [||])

                let verdict =
                    match schema.Validate(ReadOnlyMemory(Encoding.UTF8.GetBytes(json datum)), true) with
                    | struct (null, null) -> if isNull schema.SkippedPattern then "fits" else "skipped"
                    | struct (null, _) -> "unchecked"
                    | _ -> "wrong"

                Expect.equal verdict expected text
        }

        test "patterns with scripts and backreferences are run" {
            for pattern, good, bad in
                [
                    @"^\p{Script=Greek}+$", "αΩ", "αa"
                    @"^[\p{sc=Cyrl}\p{IsLatin}]+\P{Han}$", "яzか", "яz漢"
                    @"^\p{scx=Hira}\P{sc=Hira}$", "ーー", "ーか"
                    @"^(\p{Extended_Pictographic}|\p{Emoji_Component})+$", "👍🏽", "a"
                    @"^\d+([-/])\d+\1\d+$", "1-2-3", "1-2/3"
                    @"(?<word>\b\w+) \k<word>\b", "a is is", "this is"
                    @"(?i)^(?P<a>.)(?P=a)$", "éÉ", "ée"
                    @"^(?!.*(.).*\1)", "abc😀😁", "a😀b😀"
                    @"(?<=\1(.))!", "aa!", "ab!"
                    @"^(?=(a+?))\1b", "ab", "aab"
                    @"^(?:(a)|b|)*\1$", "ab", "aba"
                ] do
                let schema = parse ("{'pattern':'" + pattern.Replace(@"\", @"\\") + "'}")
                Expect.isNull (problemOf schema $"'{good}'") pattern
                Expect.stringContains (string (problemOf schema $"'{bad}'")) "does not match" pattern
        }

        test "a backreference takes limited steps and memory" {
            for pattern, length, reason in [ @"(a*)*\\1b", 100, "too many steps"; @"(a).*\\1", 300_000, "too long" ] do
                let schema = parse ("{'pattern':'" + pattern + "'}")
                Expect.stringContains (problemOf schema ("'" + String('a', length) + "'")) reason pattern
        }

        test "valid data pass among many alternatives, also long data" {
            let among (keyword: string) (alternative: string) =
                parse (
                    "{'items':{'"
                    + keyword
                    + "':["
                    + many 300 (fun n -> alternative.Replace("N", string n))
                    + "]}}"
                )

            let shared = "'properties':{'id':{'pattern':'^a*$'}"

            let event length =
                "[{'id':'" + String('a', length) + "','kind':299,'k299':1}]"

            Expect.isNull
                (problemOf (among "oneOf" ("{" + shared + ",'kind':{'const':N}}}")) (event 100_000))
                "by a constant"

            Expect.isNull (problemOf (among "anyOf" ("{" + shared + "},'required':['kN']}")) (event 100)) "by a name"
            Expect.isNull (problemOf (among "oneOf" "{'const':'N'}") ("[" + many 500 (fun _ -> "'77'") + "]")) "a list"
        }

        test "a wider schema reads a narrower one, and the reverse says why not" {
            for narrow, wide, reason in widenings do
                Expect.isEmpty ((parse wide).ProblemsReading(parse narrow)) wide
                Expect.stringContains (String.concat "\n" ((parse narrow).ProblemsReading(parse wide))) reason narrow
        }

        test "the refusal of a new optional property explains open content, and its advice works" {
            let before, after =
                "'a':{'type':'string'}", "'a':{'type':'string'},'b':{'type':'string'}"

            let opened (properties: string) =
                parse ("{'type':'object','properties':{" + properties + "}}")

            let reason = (opened after).ProblemsReading(opened before) |> Seq.exactlyOne

            for part in
                [
                    "#/properties/b"
                    "open content"
                    "\"additionalProperties\": false"
                    "FORWARD"
                ] do
                Expect.stringContains reason part "the reason"

            Expect.isEmpty ((parse (closed after)).ProblemsReading(parse (closed before))) "closed"
            Expect.isEmpty ((opened before).ProblemsReading(opened after)) "forward"
        }

        test "a verdict inside a recursion does not outlive the failure of the whole" {
            // The first alternative fails at v, after `back` was found compatible because it leads there.
            let schema (valueType: string) (other: string) =
                parse (
                    "{'properties':{'x':{'anyOf':[{'$ref':'#/$defs/a'}"
                    + other
                    + "]},'y':{'$ref':'#/$defs/back'}},"
                    + "'$defs':{'back':{'items':{'$ref':'#/$defs/a'}},"
                    + "'a':{'properties':{'b':{'$ref':'#/$defs/back'},'v':{'type':'"
                    + valueType
                    + "'}}}}}"
                )

            Expect.isNonEmpty ((schema "null" ",{}").ProblemsReading(schema "string" "")) "problems"
        }

        test "an invalid or huge schema is refused with the place and the reason" {
            for text, reason in invalid do
                Expect.stringContains (refusalOf (fun () -> parse text)) reason reason
        }

        test "the text has no spaces, and the normal text has sorted properties" {
            let schema =
                parse @"{ 'type': 'number', 'title': '\u00e9<\n\u0001', 'maximum': 1.50 }"

            Expect.equal schema.Text (json @"{'type':'number','title':'é<\n\u0001','maximum':1.50}") "text"
            Expect.equal schema.NormalText (json @"{'maximum':1.50,'title':'é<\n\u0001','type':'number'}") "normal"
        }

        test "a reference is found by its name or its id, and is never fetched" {
            let references = [ "id.json", "{'$id':'urn:id','definitions':{'n':{'type':'integer'}}}" ]

            for target in [ "id.json"; "urn:id" ] do
                let text =
                    "{'$id':'https://shop.example/o','items':{'$ref':'"
                    + target
                    + "#/definitions/n'}}"

                Expect.stringContains (problemOf (parseWith references text) "[0.5]") "expected integer" target

            use server = new TcpListener(IPAddress.Loopback, 0)
            server.Start()

            let text =
                "{'$schema':'URL','$ref':'URL'}".Replace("URL", $"http://{server.LocalEndpoint}/s")

            Expect.stringContains (refusalOf (fun () -> parse text)) "are not fetched" "the reason"
            Expect.isFalse (server.Pending()) "a connection"
        }

        test "a datum is decoded and encoded as it is, if it fits" {
            let schema = parse "{'required':['a']}"

            let encode text =
                schema.Encode(JsonDocument.Parse(json text).RootElement, true)

            let decode (datum: byte array) =
                use stream = new MemoryStream()
                use writer = new Utf8JsonWriter(stream)
                schema.Decode(ReadOnlyMemory datum, true, writer)
                writer.Flush()
                Encoding.UTF8.GetString(stream.ToArray())

            Expect.equal (decode (encode "{ 'a': [1.10] }")) (json "{'a':[1.10]}") "round trip"
            Expect.stringContains (refusalOf (fun () -> encode "{}")) "$.a" "encoding"
            Expect.stringContains (refusalOf (fun () -> decode "{}"B)) "$.a" "decoding"
            Expect.stringContains (refusalOf (fun () -> decode (encode @"{'a':'\ud800'}"))) "surrogate" "half a pair"
        }

        test "checks and comparisons end, whatever the schema" {
            let definitions count (body: string) =
                let each index =
                    $"'{index}':"
                    + body.Replace("NEXT", "{'$ref':'#/$defs/" + string (index + 1) + "'}")

                parse (
                    "{'$ref':'#/$defs/0','$defs':{"
                    + many count each
                    + ",'"
                    + string count
                    + "':{'type':'null'}}}"
                )

            let doubling = definitions 60 "{'anyOf':[NEXT,NEXT]}"
            Expect.stringContains (problemOf doubling "1") "too many steps" "doubling"
            Expect.isNull (problemOf doubling "null") "the next datum"
            Expect.isEmpty (doubling.ProblemsReading doubling) "comparing it"
            Expect.stringContains (problemOf (parse "{'$ref':'#'}") "1") "circular $ref" "a circle"
            let letters = "'" + String('a', 20000) + "!'"
            Expect.stringContains (problemOf (parse "{'pattern':'^(a+)+$'}") letters) "does not match" "nested repeats"
            Expect.stringContains (problemOf (parse "{'pattern':'(?=a*b)'}") letters) "too many steps" "lookaheads"

            let choices first =
                parse (
                    "{'oneOf':["
                    + many 1000 (fun index -> "{'const':" + string (first + index) + "}")
                    + "]}"
                )

            Expect.isEmpty ((choices 0).ProblemsReading(choices 0)) "unchanged alternatives"
            Expect.stringContains ((choices 0).ProblemsReading(choices 1000) |> Seq.head) "too complex" "all pairs"
        }
    ]
