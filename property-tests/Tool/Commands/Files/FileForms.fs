/// CSV and JSON files for `tansu cat produce`, as spreadsheets and exports save them.
module Tansu.PropertyTests.CommandLine.FileForms

open System
open System.IO
open System.Text
open System.Threading
open Expecto
open Tansu.CommandLine
open Tansu.Schemas.Formats
open Tansu.Tool.Records
open Tansu.Tool.Schemas
open Tansu.PropertyTests.CommandLine.Running

/// In this file, single quotes stand for double ones.
let private quoted (text: string) = text.Replace('\'', '"')

let private utf8 (text: string) = Encoding.UTF8.GetBytes(quoted text)

let private sourceOf (schema: Tansu.Schemas.Schema option) (flags: string) (input: Stream) (errors: TextWriter) =
    let asked =
        match parse ([ "cat"; "produce"; "t" ] @ List.ofArray (flags.Split ' ')) with
        | UseCluster(_, ProduceRecords asked) -> asked
        | other -> failtest $"{other}"

    let report = LineReport(asked.Lines, errors)
    let lines = LineReader(input, asked.IsRaw, ignore, 1_000_000)

    let parser =
        match schema with
        | Some schema -> RecordLines(asked, ignore, null, RecordEncoder("s", Nullable(), schema, false))
        | None -> RecordLines(asked, ignore)

    let source: IRecordSource =
        if asked.IsCsv then
            CsvSource(input, asked, parser, report)
        elif asked.AreJsonValues then
            JsonValueSource(lines, parser, report, asked.KeyField)
        else
            LineSource(lines, parser, not asked.IsRaw)

    source, report

let private drain (source: IRecordSource, report: LineReport) (take: ParsedRecord -> unit) =
    let record = ParsedRecord()

    try
        while not source.IsAtEnd do
            source.FillAsync(CancellationToken.None).AsTask().GetAwaiter().GetResult()

            while source.TryNext() do
                try
                    if report.IsWanted && source.Read record then
                        take record
                with :? FormatException as mistake ->
                    report.Refuse mistake.Message

                report.Advance()
    with :? InvalidDataException as mistake ->
        report.Stop mistake.Message

let private textOf (schema: Tansu.Schemas.Schema option) (record: ParsedRecord) =
    use decoded = new MemoryStream()

    match schema with
    | Some schema ->
        use json = new Json.Utf8JsonWriter(decoded)
        schema.Decode(record.Value.Value, false, json, true)
    | None -> decoded.Write record.Value.Value.Span

    let key =
        if record.Key.HasValue then
            Encoding.UTF8.GetString(record.Key.Value.ToArray()) + "="
        else
            ""

    key + Encoding.UTF8.GetString(decoded.ToArray()).Replace('"', '\'')

/// Reads an input in pieces of several sizes, and checks its records and a pattern for its errors.
let private expectBy schema flags (bytes: byte array) (expected: string list) (pattern: string) =
    for chunk in [ 1; 7; 100_000 ] do
        use input = {
            new MemoryStream(bytes) with
                override _.ReadAsync(buffer: Memory<byte>, cancellationToken: CancellationToken) =
                    base.ReadAsync(buffer.Slice(0, min chunk buffer.Length), cancellationToken)
        }

        use errors = new StringWriter()
        let records = ResizeArray()
        drain (sourceOf schema flags input errors) (textOf schema >> records.Add)
        let name = $"{Encoding.UTF8.GetString bytes} gave: {errors}"
        Expect.equal (List.ofSeq records) expected name
        Expect.isMatch (string errors) (if pattern = "" then @"^\z" else pattern) name

let private expectAll flags cases =
    for text, expected, pattern in cases do
        expectBy None flags (utf8 text) expected pattern

let private spreadsheets () =
    let rows = [ "id|zip|note"; "jörg|01067|'a,;\t\n''b'''"; ""; "||"; "'b'||" ]

    let expected = [
        @"jörg={'id':'jörg','zip':'01067','note':'a,;\t\n\'b\''}"
        "b={'id':'b','zip':'','note':''}"
    ]

    for separator in [ ","; ";"; "\t"; "|"; ", " ] do
        for first in [ ""; "\n"; "||\n"; "sep=" + separator[..0] + "\n" ] do
            for lineEnd in [ "\n"; "\r\n" ] do
                for rowEnd in [ "\n"; "|\n" ] do
                    let text =
                        (first + String.concat rowEnd rows).Replace("|", separator).Replace("\n", lineEnd)

                    for bytes in
                        [
                            utf8 text
                            utf8 ("\uFEFF" + text + lineEnd)
                            Encoding.Unicode.GetBytes("\uFEFF" + quoted text)
                        ] do
                        expectBy None "--csv --key-field id" bytes expected ""

let private tables () =
    let row = "{'a':'1','b':'2'}"

    expectAll "--csv" [
        "", [], ""
        "a,b\n", [], ""
        "a\n''\n x\n", [ "{'a':''}"; "{'a':' x'}" ], ""
        "'a, b',c\n1, 2", [ "{'a, b':'1','c':' 2'}" ], ""
        "a,b\nsay 'hi',2", [ @"{'a':'say \'hi\'','b':'2'}" ], ""
        "Report\n\na;b\n1;2", [], "line 1: the heading has one column.*title"
        "Report,\n,\na,b\n1,2", [], "line 3: cell 2 has no name in the heading in line 1.*title"
        "a;b,c\n1;2,5", [], "line 1: .*--csv-separator"
        "a,a\n1,2", [], "line 1: .*'a' twice"
        "a,b\n1,2\n\uFEFFb,a\n2,1", [ row ], "line 3: the row repeats the heading"
        "a,b\n'x\ny',2\n1\n1,2,3\n1,2", [ @"{'a':'x\ny','b':'2'}"; row ], "line 4: the row ends.*\n.*line 5: cell 3"
        "a,b\n1,2\n3,5' disk\n4,3' disk\n", [ row ], "line 3: cell 2 has a stray"
        "a,b\n1,2\n3,'open\n1,2\n", [ row ], "line 3: cell 2 has a stray or unclosed"
    ]

    expectAll "--csv --csv-separator ; --null-value -" [ "a;b,c\n-;2,5", [ "{'a':null,'b,c':'2,5'}" ], "" ]
    expectAll "--csv --only-lines 4-" [ "a,b\n'x\ny',0\n1,2", [ row ], ""; "a,b\n5',0\n\n1,2", [], "line 2.*stray" ]

    expectAll "--csv --key-field a" [
        "a,b\n,3\n1,2", [ "1=" + row ], "line 2: the key is missing"
        "b,c\n1,2", [], "line 1: the heading has no column 'a'"
    ]

    expectBy None "--csv" (Encoding.Latin1.GetBytes "a,b\n1,2\nä,3") [ row ] "line 3: .*save it as UTF-8"
    expectBy None "--csv" (Encoding.Unicode.GetBytes "a,b\n1,2") [] "line 1: .*save it as UTF-8"

let private avro (kind: string) =
    let text =
        "{'type':'record','name':'R','fields':[{'name':'my_n','type':" + kind + "}]}"

    Some(SchemaFormats.Parse("AVRO", quoted text, [||]))

let private cells () =
    let date = "{'type':'int','logicalType':'date'}"
    let timestamp = "{'type':'long','logicalType':'timestamp-millis'}"

    for kind, flags, cell, expected, pattern in
        [
            "'string'", "", "007", "'007'", ""
            "'long'", "", " 007 ", "7", ""
            "'long'", "", "1200.0", "1200", ""
            "'long'", "", "1.000", "", "two ways"
            "'long'", "", "1.23457E+11", "", "not an integer"
            "'long'", " --decimal-mark ,", "1.000", "1000", ""
            "['null','long']", "", "", "null", ""
            "'double'", "", "1.234", "1.234", ""
            "'double'", " --csv-separator ;", "1.234", "", "two ways"
            "'double'", " --csv-separator ; --decimal-mark .", "1.234", "1.234", ""
            "'double'", "", "'1,234'", "", "two ways"
            "'double'", "", "'-0,5'", "-0.5", ""
            "'double'", "", "'1.234,5'", "1234.5", ""
            "'double'", " --decimal-mark ,", "1.5", "", "not a number"
            "'double'", "", "n/a", "", "--null-value"
            "'boolean'", "", "TRUE", "true", ""
            "'boolean'", "", "f", "false", ""
            "['null',{'type':'enum','name':'E','symbols':['A']}]", "", "", "null", ""
            timestamp, "", "20260131120000", "", "two ways"
            timestamp, "", "202601311200", "", "two ways"
            date, "", "2026-01-02", "'2026-01-02'", ""
            date, "", "01/02/2026", "", "two ways"
            date, "", "46053", "", "two ways"
            timestamp, "", "1700000000000", "'2023-11-14T22:13:20Z'", ""
            timestamp, "", "1700000000", "", "two ways"
            "{'type':'array','items':'int'}", "", "'[1,2]'", "[1,2]", ""
            "['long','string']", "", "07", "{'string':'07'}", ""
            "['long','double']", "", "1.5", "{'double':1.5}", ""
        ] do
        let separator = if flags.Contains ';' then ";" else ","
        let bytes = utf8 $"id{separator}My N\nk{separator}{cell}"

        let records = [
            if expected <> "" then
                "k={'my_n':" + expected + "}"
        ]

        let pattern =
            if pattern = "" then
                ""
            else
                $"line 2: column my_n: .*{pattern}"

        expectBy (avro kind) $"--csv --key-field id --value-subject s{flags}" bytes records pattern

    for format, schema in
        [
            "JSON", "{'properties':{'n':{'type':'integer'},'zip':{'type':'string'},'ok':{'type':'boolean'}}}"
            "PROTOBUF", "syntax = 'proto3'; message R { int32 n = 1; string zip = 2; bool ok = 3; }"
        ] do
        let schema = Some(SchemaFormats.Parse(format, quoted schema, [||]))
        let expected = [ "{'n':1200,'zip':'01','ok':true}"; "{'zip':'02'}" ]
        expectBy schema "--csv" (utf8 "n,zip,ok\n1200.0,01,True\n,02,") expected ""
        expectBy schema "--csv --key-field n" (utf8 "n\n1200.0") [ "1200={'n':1200}" ] ""

let private wholeNumbers () =
    let record name kind =
        "{'type':'record','name':'"
        + name
        + "','fields':[{'name':'x','type':'"
        + kind
        + "'}]}"

    for kind, number, expected in
        [
            "'long'", "1200.0", [ "1200" ]
            "['null','int']", "-2147483648.0", [ "-2147483648" ]
            "'int'", "2147483648.0", []
            "'long'", "1200.5", []
            "['string','long']", "1200.0", [ "{'long':1200}" ]
            "['long','double']", "1200.0", [ "{'double':1200}" ]
            "[" + record "A" "long" + "," + record "B" "double" + "]", "{'x':1.0}", [ "{'B':{'x':1}}" ]
        ] do
        let records = [ for value in expected -> "{'my_n':" + value + "}" ]
        let pattern = if expected.IsEmpty then "does not match" else ""
        expectBy (avro kind) "--json-values" (utf8 ("{'my_n':" + number + "}")) records pattern

let private values () =
    let first, second =
        @"{'a':[1.50,{},[]],'id':'j\u00f6 ','b':{'id':null}}", "{'id':7}"

    let indented =
        "{\r\n 'a' : [ 1.50, { }, [ ] ],\n 'id': 'j\\u00f6 ', 'b': {'id': null}\n}"

    expectAll "--json-values --key-field id" [
        for text in
            [
                $"[{first},{second}]"
                $"\uFEFF[\n{indented} ,\n{second}\n]\n"
                $"{indented}\n{second}"
                $"[{first}]\n[]\n[{second}]"
            ] do
            text, [ $"jö ={first}"; $"7={second}" ], ""

        "[{'id':null},\n3,{'id':7}]", [ $"7={second}" ], @"value 1 \(line 1\): the key.*\n.*value 2 \(line 2\): the key"
    ]

    expectAll "--json-values --key-field a" [ "{'a':70.0}{'a':70}", [ "70={'a':70.0}"; "70={'a':70}" ], "" ]

    expectAll "--json-values" [
        " \n", [], ""
        "[1,'a',null,[2]]", [ "1"; "'a'"; "null"; "[2]" ], ""
        "[{},\n{}", [ "{}"; "{}" ], @"value 3 \(line 2\): the input is not valid JSON"
        "[{},\n\n{'a':NaN}]", [ "{}" ], @"value 2 \(line 3\): the input is not valid JSON"
    ]

    expectAll "--json-values --only-lines 2" [ "[1,2,3]", [ "2" ], "" ]
    expectBy None "--json-values" (Encoding.Latin1.GetBytes "[\"ä\",1]") [ "1" ] "value 1 .*save it as UTF-8"

let private indentedJson () =
    expectAll "--acks all" [
        for text in
            [
                "[\n  1\n]"
                " {\r\n'a':1}"
                "[{'a':1},\n{'a':2}]"
                "[ {\n'a':1,\n} ]"
                "{'a':1,\n'b':2}"
            ] do
            text, [], "line 1: .*--json-values"

        for lines in
            [
                [ "[INFO] started"; "["; "1" ]
                [ "[2026-01-31 12:00] a"; "b" ]
                [ "[ 1.5] boot"; "[ 2.5] ready" ]
                [ "[1,2]"; "[3]" ]
                [ "{'a':1}"; "{'a':2}" ]
                [ "{'cut':"; "{'a':2}" ]
                [ "{'cut':1"; "{'a':2}" ]
                [ "{" ]
            ] do
            String.concat "\n" lines + "\n", lines, ""
    ]

    expectAll "--raw" [ "[\n1]", [ "["; "1]" ], "" ]

/// All reads complete at once, so this thread makes every allocation.
let private allocatedFor flags (head: string) (item: string) count =
    use input = new MemoryStream(utf8 (head + String.replicate count item))
    let source = sourceOf None flags input TextWriter.Null
    let records = ref 0
    let before = GC.GetAllocatedBytesForCurrentThread()
    drain source (fun _ -> records.Value <- records.Value + 1)
    Expect.equal records.Value count "records"
    GC.GetAllocatedBytesForCurrentThread() - before

let private allocations () =
    for flags, head, item in
        [
            "--csv --key-field id", "id,note\n", "7,'a ''b'''\n"
            "--json-values --key-field id", "", "{\n 'id': 'a'\n}\n"
        ] do
        let small = allocatedFor flags head item 20_000
        Expect.isLessThan (allocatedFor flags head item 220_000 - small) 1_000_000L $"bytes for more records: {flags}"

let private progress () =
    use errors = new StringWriter()
    LineReport([||], errors, ProgressInterval = TimeSpan.FromHours 1.0).ShowProgress 1L
    LineReport([||], errors, ProgressInterval = TimeSpan.Zero).ShowProgress 2L
    Expect.equal (errors.ToString().Trim()) "progress: at line 1, with 2 records acknowledged" "only when due"

let tests =
    testList "files" [
        testCase "of spreadsheets give the same records in every form" spreadsheets
        testCase "of CSV that could be misread get a message with the line" tables
        testCase "of CSV get the types of their schema" cells
        testCase "may have 1200.0 for an integer, unless a union has a better branch" wholeNumbers
        testCase "of JSON give the same values in every layout" values
        testCase "of indented JSON are not cut into lines, but logs are" indentedJson
        testCase "need no memory per record" allocations
        testCase "show their progress" progress
    ]
