/// The input of `tansu cat produce` and the `.env` file, as editors and spreadsheets save them.
module Tansu.PropertyTests.CommandLine.SavedText

open System
open System.IO
open System.Text
open System.Threading
open Expecto
open Tansu.CommandLine
open Tansu.Tool.Records
open Tansu.PropertyTests.EndToEnd.RealBroker
open Tansu.PropertyTests.CommandLine.Running

let private utf8 (text: string) = Encoding.UTF8.GetBytes text

/// Saves lines in every form. Returns the name and the bytes of each.
let private forms (lines: string list) = [
    for encoding in [ Encoding.UTF8; Encoding.Unicode; Encoding.BigEndianUnicode; Encoding.UTF32 ] do
        for mark in
            (if encoding = Encoding.UTF8 then
                 [ ""; "\uFEFF" ]
             else
                 [ "\uFEFF" ]) do
            for lineEnd in [ "\n"; "\r\n" ] do
                for lastEnds in [ 0; 1; 3 ] do
                    $"{encoding.WebName}, mark {mark.Length}, line end {lineEnd.Length}, at the end {lastEnds}",
                    encoding.GetBytes(mark + String.concat lineEnd lines + String.replicate lastEnds lineEnd)
]

/// Reads an input that comes `chunk` bytes at a time. Returns its records, and all notes and refusals in one text.
let private readBy (show: ParsedRecord -> 'shown) chunk flags (bytes: byte array) =
    let asked =
        match parse ([ "cat"; "produce"; "t" ] @ flags) with
        | UseCluster(_, ProduceRecords asked) -> asked
        | other -> failtest $"{other}"

    use input = {
        new MemoryStream(bytes) with
            override _.ReadAsync(buffer: Memory<byte>, cancellationToken: CancellationToken) =
                base.ReadAsync(buffer.Slice(0, chunk), cancellationToken)
    }

    let told = ResizeArray<string>()
    let tell = Action<string>(fun notice -> told.Add notice)
    let records = ResizeArray()
    let lines = LineReader(input, asked.IsRaw, tell, 1000)
    let parser = RecordLines(asked, tell)
    let record = ParsedRecord()
    let mutable line = ReadOnlyMemory<byte>()

    while not lines.IsAtEnd do
        lines.FillAsync(CancellationToken.None).AsTask().Wait()

        while lines.TryNext &line do
            try
                if parser.Read(line, record) then
                    records.Add(show record)
            with :? FormatException as refusal ->
                told.Add refusal.Message

    List.ofSeq records, String.concat "\n" told

let private keyAndValue (record: ParsedRecord) =
    let bytes =
        Option.ofNullable
        >> Option.map (fun (memory: ReadOnlyMemory<byte>) -> memory.ToArray())

    bytes record.Key, bytes record.Value

let private expectTold (told: string) expected =
    if expected = "" then
        Expect.equal told "" "nothing is told"
    else
        Expect.stringContains told expected "told"

let private sameRecords = [
    "a colon", [ "--key-separator"; ":"; "--null-value"; "NULL" ], [ "jörg:a 😀"; ""; "b:NULL" ]
    "a tab", [ "--key-separator"; @"\t"; "--null-value"; "NULL" ], [ "jörg\ta 😀"; "b\tNULL" ]
    "blanks", [ "--key-separator"; " "; "--null-value"; "NULL" ], [ "jörg   a 😀"; "  b\tNULL" ]
    "JSON", [ "--json" ], [ """{"key":"jörg","value":"a 😀"}"""; "  "; """{"key":"b","value":null}""" ]
]

let private doubtful = [
    "Latin-1", [], [| 0xE4uy |], [ [| 0xE4uy |] ], "Latin-1"
    "Latin-1 in JSON", [ "--json" ], Encoding.Latin1.GetBytes """{"value":["ä"]}""", [], "Latin-1"
    "an empty line", [], "a\n\n"B, [ "a"B; [||] ], "empty lines"
    "a carriage return alone", [], "a\rb"B, [ "a\rb"B ], "does not end a line"
    "another separator", [ "--key-separator"; @"\t" ], "a  b"B, [], "no key separator"
    "UTF-16 without a mark", [], "a\000b\000"B, [ "a\000b\000"B ], "possibly UTF-16"
    "a mark in a later line", [], utf8 "\uFEFFa\n\uFEFFb", [ "a"B; utf8 "\uFEFFb" ], "joined files"
    "Latin-1 after a mark", [], [| yield! utf8 "\uFEFF"; 0xE4uy |], [ [| 0xE4uy |] ], "Latin-1"
    "a mark with --raw", [ "--raw" ], utf8 "\uFEFFa\r\n\n", [ utf8 "\uFEFFa\r"; [||] ], ""
    "UTF-16 with --raw", [ "--raw" ], "a\000b\000"B, [ "a\000b\000"B ], ""
]

let private times = [
    "1700000000123", [ 1700000000123L ], ""
    "1700000000", [ 1700000000000L ], "in seconds"
    "1700000000.123", [ 1700000000123L ], "in seconds"
    "1700000000123456", [ 1700000000123L ], "in microseconds"
    "1700000000123456789", [ 1700000000123L ], "in nanoseconds"
    "1.7E+12", [ 1700000000000L ], ""
    "\"1700000000123\"", [ 1700000000123L ], ""
    "\"2023-11-14T23:13:20.123+01:00\"", [ 1700000000123L ], ""
    "\"2023-11-14 22:13:20\"", [ 1700000000000L ], "UTC"
    "null", [ -1L ], ""
    "45244", [ 45244L ], "1970"
    "45244.5", [], "'45244.5' is invalid or ambiguous"
    "\"01/02/2024\"", [], "invalid or ambiguous"
    "\"1,7E+12\"", [], "invalid or ambiguous"
    "[1]", [], "invalid or ambiguous"
]

let private withDotEnv (bytes: byte array) =
    use scratch = new Scratch()
    File.WriteAllBytes(Path.Combine(scratch.Path, ".env"), bytes)

    match CommandLine.ParseHere([||], "1.2.3", scratch.Path) with
    | RunBroker(_, variables) -> String.concat "|" variables.Values
    | Refuse(line, _) -> line
    | other -> failtest $"{other}"

let tests =
    testList "saved text" [
        for name, flags, lines in sameRecords do
            testCase $"gives the same records in every form: {name}"
            <| fun () ->
                for form, bytes in forms lines do
                    for chunk in [ 1; 3; 1000 ] do
                        let records, told = readBy keyAndValue chunk flags bytes
                        Expect.equal records [ Some(utf8 "jörg"), Some(utf8 "a 😀"); Some "b"B, None ] form

                        expectTold
                            told
                            (if form.StartsWith "utf-8" then
                                 ""
                             else
                                 "is written as UTF-8")

        for name, flags, bytes, values, expected in doubtful do
            testCase $"is not misread without a word: {name}"
            <| fun () ->
                let records, told = readBy keyAndValue 1000 flags bytes
                Expect.equal records [ for value in values -> None, Some value ] "records"
                expectTold told expected

        testCase "keeps all bytes unless it begins with a mark"
        <| fun () ->
            for start in
                [ "EF"; "EFBB"; "FE"; "FF"; "FFFF"; "0000FEFF" ]
                |> List.map Convert.FromHexString do
                for bytes in [ start; Array.append start [| 14uy .. 255uy |] ] do
                    for chunk in [ 1; 3; 1000 ] do
                        Expect.equal (fst (readBy keyAndValue chunk [] bytes)) [ None, Some bytes ] "the record"

        testCase "is rejected if it contradicts its mark"
        <| fun () ->
            for invalid in [ [| 97uy |]; [| 0uy; 0xD8uy; 97uy; 0uy |] ] do
                let bytes = Array.append (Encoding.Unicode.GetBytes "\uFEFFa") invalid

                Expect.throwsC (fun () -> readBy keyAndValue 1000 [] bytes |> ignore) (fun failure ->
                    Expect.stringContains failure.Message LineReader.Undecodable "the reason")

        testCase "is not misread without a word: an object without a value"
        <| fun () ->
            let records, told = readBy keyAndValue 1000 [ "--json" ] (utf8 """{"key":"a"}""")
            Expect.isEmpty records "records"
            expectTold told "the object has no value"

        testCase "has timestamps in any unit, and numbers as spreadsheets write them"
        <| fun () ->
            for written, timestamps, expected in times do
                let line = utf8 ("{\"value\":1,\"partition\":2.0,\"timestamp\":" + written + "}")

                let records, told =
                    readBy (fun record -> record.Partition, record.TimestampMs) 1000 [ "--json" ] line

                Expect.equal records [ for timestamp in timestamps -> 2, timestamp ] written
                expectTold told expected

        testCase "gives the same variables in every form"
        <| fun () ->
            for form, bytes in forms [ "SAVED_A=büro\t# here"; ""; "export\tSAVED_B  =\t\"a #b\" # c\rSAVED_C=d#e" ] do
                Expect.equal (withDotEnv bytes) "büro|a #b|d#e" form

        testCase "may have Latin-1 in a comment, but not in a variable"
        <| fun () ->
            let refusal =
                withDotEnv (Encoding.Latin1.GetBytes "# für\nSTORAGE_ENGINE=file://./büro")

            Expect.stringContains refusal ".env line 2: the value of STORAGE_ENGINE is neither UTF-8" "the line"

        testCase "is rejected as .env with the cause if a mark is missing or misplaced"
        <| fun () ->
            for bytes in
                [
                    Encoding.Unicode.GetBytes "# a\nSHARDS=2"
                    utf8 "\uFEFFSAVED_A=a\n\uFEFFSHARDS=2"
                ] do
                Expect.isMatch (withDotEnv bytes) "line 2.*byte-order mark" "the cause"
    ]
