/// Schemas as columns, and records as rows.
module Tansu.PropertyTests.Lake.ColumnTests

open System
open Expecto
open Tansu.Lake.Columns
open Tansu.Codec.Records
open Tansu.PropertyTests.Lake.ColumnRig

let private arrayOf items = $"{{'type':'array','items':{items}}}"

let private recordOf name (fields: (string * string) list) =
    let texts = [ for name, kind in fields -> $"{{'name':'{name}','type':{kind}}}" ]
    $"{{'type':'record','name':'{name}','fields':[" + String.Join(",", texts) + "]}"

let private decimalOf (precision: int) =
    $"{{'type':'bytes','logicalType':'decimal','precision':{precision},'scale':1}}"

let private jsonOf names =
    let texts = [ for name: string in names -> $"'{name}':{{'type':'integer'}}" ]
    schemaOf "JSON" ("{'properties':{" + String.Join(",", texts) + "}}")

let private translated dialect values =
    let rows = newRows dialect

    for schema, value in values do
        add rows schema value

    rows.Rows

let private types = [
    test "every kind of type of each format becomes its column" {
        for sample in samples () do
            let rows = (rowsOf sample).Rows
            Expect.equal (columnsOf rows) sample.Columns "the columns"
            Expect.equal (valuesOf rows) sample.Rows "the rows"
    }

    test "a value without a schema is text or bytes, and a tombstone is null" {
        let rows = newRows Dialect.Iceberg

        for value in [ "a"B; [| 255uy |]; null; "b"B ] do
            tryAdd rows (plain value) |> ignore

        Expect.equal (columnsOf rows.Rows) [ "value:Text"; "value_binary:Bytes [field value]" ] "the columns"
        expectValues rows.Rows [ "{'value':'a'}"; "{'value_binary':'/w=='}"; "{}"; "{'value':'b'}" ]
        let bytes = RecordRows(TableColumns.Initial, Dialect.Iceberg, true)
        tryAdd bytes (plain "a"B) |> ignore
        Expect.equal (columnsOf bytes.Rows) [ "value:Bytes" ] "bytes alone"
    }

    test "a schema that is no record has the column value, and a null record has nulls" {
        let optional = schemaOf "AVRO" $"""['null',{recordOf "R" [ "a", "'int'" ]}]"""

        let rows =
            translated Dialect.Iceberg [ schemaOf "AVRO" "'long'", "5"; optional, "null"; optional, "{'a':1}" ]

        expectValues rows [ "{'value':5}"; "{}"; "{'a':1}" ]
    }

    test "a record keeps its place, key and headers, whatever they are" {
        let rows = newRows Dialect.Iceberg

        let headers = [|
            RecordHeader(ReadOnlyMemory [| 255uy |], memory [||])
            RecordHeader(ReadOnlyMemory "a"B, Nullable())
        |]

        KafkaRecord(3, 7L, Int64.MaxValue, memory "k"B, Nullable(), ReadOnlyMemory headers)
        |> tryAdd rows
        |> ignore

        let expected =
            "{'kafka_partition':3,'kafka_offset':7,'kafka_key':'aw==',"
            + @"'kafka_headers':[{'key':'\uFFFD','value':''},{'key':'a'}]}"

        Expect.equal ((Seq.exactlyOne (rows.Rows.ToJson())).ToJsonString()) (normal (quoted expected)) "the row"
    }

    test "Protobuf's fields may come in any order and in parts, and each message has its columns" {
        let schema =
            schemaOf
                "PROTOBUF"
                "syntax = 'proto3'; message M { repeated int32 n = 1; P p = 2; oneof o { int32 x = 3; int32 y = 4; } }
                 message P { int32 a = 1; int32 b = 2; }"

        let rows = newRows Dialect.Iceberg

        for hex in [ "00 0801 12020805 1801 0A020203 4801 2002 12021006 0804"; "0202 0809" ] do
            Expect.isNull (tryAdd rows (framed schema (Convert.FromHexString(hex.Replace(" ", ""))))) hex

        expectValues rows.Rows [
            @"{'n':[1,2,3,4],'p':{'a':5,'b':6},'y':2,'kafka_rest':'{\'/#9\':[{\'varint\':1}]}'}"
            "{'a':9,'b':0}"
        ]
    }
]

let private hashOf keywords =
    schemaOf "JSON" $"{{'properties':{{'h':{{'type':'integer'{keywords}}}}}}}"

let private unsigned = hashOf ",'minimum':0,'maximum':18446744073709551615"

let private restsOf (rows: Rows) = [ for row in rows.ToJson() -> string row["kafka_rest"] |> _.Replace('"', '\'') ]

let private largeIntegers = [
    test "an integer whose maximum is near 2^64 gets a decimal column, which it keeps without that maximum" {
        for dialect in [ Dialect.Iceberg; Dialect.Delta ] do
            let rows =
                translated dialect [ unsigned, "{'h':18446744073709551615}"; hashOf "", "{'h':7}" ]

            Expect.equal (columnsOf rows) [ "h:Decimal(20,0)" ] "the columns"
            let stored = read (fst (write [ rows ]))
            Expect.equal [ for row in stored.ToJson() -> string row["h"] ] [ "18446744073709551615"; "7" ] "the values"
    }

    test "an integer stays a long if it has no such maximum, has a column, or partitions the table" {
        for maximum in [ "9223372036854776000"; "1.7976931348623157e308" ] do
            let rows = translated Dialect.Iceberg [ hashOf $",'maximum':{maximum}", "{'h':1}" ]
            Expect.equal (columnsOf rows) [ "h:Long" ] maximum

        let existing = newRows Dialect.Iceberg
        add existing (hashOf "") "{'h':1}"

        let partitioned =
            RecordRows(TableColumns.Initial, Dialect.Iceberg, PartitionBy = "day, h")

        add partitioned unsigned "{'h':1}"

        for rows in [ existing; partitioned ] do
            add rows unsigned "{'h':9223372036854775807}"
            add rows unsigned "{'h':9223372036854775808}"
            Expect.equal (columnsOf rows.Rows).Head "h:Long" "the column"
            Expect.equal (restsOf rows.Rows) [ ""; ""; "{'/h':9223372036854775808}" ] "the rest"
    }

    test "an integer that exceeds its column keeps its row, and is reported with its place" {
        let schema =
            schemaOf
                "JSON"
                "{'properties':{'l':{'type':'array','items':{'type':'integer'}},
                  'm':{'type':'object','additionalProperties':{'type':'integer'}}}}"

        let rows = newRows Dialect.Iceberg
        add rows schema "{'l':[1,1e19,2.0],'m':{'a':1,'b/c':-1e400}}"
        add rows schema "{'l':[3]}"
        Expect.equal (restsOf rows.Rows) [ "{'/l/1':1e19,'/m/b~1c':-1e400}"; "" ] "the rest"
        Expect.equal ((Seq.head (rows.Rows.ToJson())).["l"].ToJsonString()) "[1,null,2]" "the list"
        Expect.equal rows.UnfitRows 1 "the reported rows"
    }
]

let private evolution = [
    let first =
        avro [ "n", "'int'"; "d", decimalOf 5; "gone", "'string'" ], "{'n':1,'d':'A','gone':'x'}"

    let second = avro [ "n", "'long'"; "d", decimalOf 20 ], "{'n':5000000000,'d':'B'}"
    let third = avro [ "n", "'double'" ], "{'n':0.5}"

    test "Iceberg widens a column, and adds one for a type that cannot be widened" {
        let rows = translated Dialect.Iceberg [ first; second; third; first ]

        Expect.equal
            (columnsOf rows)
            [
                "n:Long"
                "d:Decimal(5,1)"
                "gone:Text"
                "d_decimal:Decimal(20,1) [field d]"
                "n_double:Double [field n]"
            ]
            "columns"

        let old = "{'n':1,'d':6.5,'gone':'x'}"
        expectValues rows [ old; "{'n':5000000000,'d_decimal':6.6}"; "{'n_double':0.5}"; old ]
    }

    test "Delta never changes a column" {
        let times = [
            "t", "{'type':'int','logicalType':'time-millis'}"
            "l", "{'type':'long','logicalType':'local-timestamp-micros'}"
            "f", "'float'"
        ]

        Expect.equal
            (columnsOf (translated Dialect.Delta [ first; second; avro times, "{'t':1,'l':1,'f':1}" ]))
            [
                "n:Long"
                "d:Decimal(5,1)"
                "gone:Text"
                "d_decimal:Decimal(20,1) [field d]"
                "t:Long"
                "l:Timestamp"
                "f:Double"
            ]
            "the columns"
    }

    test "a new field in a list is null in each old element, in memory and in files" {
        let schema fields =
            avro [ "l", "['null'," + arrayOf ("['null'," + recordOf "E" fields + "]") + "]" ]

        let older = schema [ "a", arrayOf "'int'" ]
        let newer = schema [ "b", arrayOf "'string'"; "a", arrayOf "'long'" ]
        let values = [ "{'l':[{'a':[1,2]},null,{'a':[]}]}"; "{'l':[]}"; "{'l':null}" ]
        let expected = [ values[0]; values[1]; "{}" ]
        let olds = [ for value in values -> older, value ]
        let last = "{'l':[{'a':[3],'b':['x']}]}"
        let rows = translated Dialect.Iceberg (olds @ [ newer, last ])
        expectValues rows (expected @ [ last ])
        let file, _ = write [ translated Dialect.Iceberg olds ]
        expectValues (read (fst (write [ readAs rows.Columns false file ]))) expected
    }

    test "names that collide get columns of their own, which a later writer finds again" {
        let long = String('x', 500)

        let names = [
            "id"
            "ID"
            "a.b"
            "a_b"
            "kafka_key"
            "Kafka"
            "_pos"
            ""
            "1"
            long + "a"
            long + "b"
        ]

        let value =
            "{" + String.Join(",", names |> List.mapi (fun n name -> $"'{name}':{n}")) + "}"

        let rows = translated Dialect.Iceberg [ jsonOf names, value ]

        Expect.equal
            [ for column in Seq.skip 5 rows.Columns.All -> column.Name ]
            [
                yield! [
                    "id"
                    "ID_2"
                    "a_b_2"
                    "a_b"
                    "value_kafka_key"
                    "Kafka"
                    "value__pos"
                    "_"
                    "_1"
                ]
                yield! [ long[..99]; long[..99] + "_2" ]
            ]
            "the names"

        let later = RecordRows(rows.Columns, Dialect.Iceberg)
        add later (jsonOf (List.rev names)) value
        Expect.isTrue (Object.ReferenceEquals(later.Rows.Columns, rows.Columns)) "no new column"
        Expect.equal (valuesOf later.Rows) (valuesOf rows) "the same row"
        add later (jsonOf [ "ID_2" ]) "{'ID_2':1}"
        Expect.equal (List.last (columnsOf later.Rows)) "ID_2_2:Long [field ID_2]" "a field with a column's name"
    }

    test "a text that becomes one of several types gets a column for JSON" {
        let schema kind =
            schemaOf "JSON" $"{{'properties':{{'a':{{'type':{kind}}}}}}}"

        let rows =
            translated Dialect.Delta [ schema "'string'", "{'a':'x'}"; schema "['string','integer']", "{'a':1}" ]

        Expect.equal (columnsOf rows) [ "a:Text"; "a_json:Text [JSON text of field a]" ] "the columns"
    }
]

let private hostile = [
    test "fields beyond the limit of columns are kept in the whole value" {
        let rows =
            translated Dialect.Iceberg [ jsonOf [ for n in 1..5000 -> $"f{n}" ], "{'f1':1,'f5000':2}" ]

        Expect.equal rows.Root.Leaves.Length 1001 "the columns"
        expectValues (read (fst (write [ rows ]))) [ @"{'f1':1,'kafka_value':'{\'f1\':1,\'f5000\':2}'}" ]
    }

    test "a schema that reuses its types stays within the limits" {
        let rec doubled level =
            if level = 0 then
                recordOf "T0" [ "a", "'int'" ]
            else
                recordOf $"T{level}" [ "a", $"['null',{doubled (level - 1)}]"; "b", $"['null','T{level - 1}']" ]

        let definitions = [
            for n in 0..40 ->
                $"'t{n}':{{'properties':{{'a':{{'$ref':'#/$defs/t{n + 1}'}},'b':{{'$ref':'#/$defs/t{n + 1}'}}}}}}"
        ]

        let messages = [ for n in 0..40 -> $"message T{n} {{ T{n + 1} a = 1; T{n + 1} b = 2; }}" ]

        for schema in
            [
                schemaOf "AVRO" (doubled 28)
                schemaOf "JSON" ("{'$ref':'#/$defs/t0','$defs':{'t41':{}," + String.Join(",", definitions) + "}}")
                schemaOf
                    "PROTOBUF"
                    ("syntax = 'proto3'; message T41 {}".Replace("message", String.Join(" ", messages) + " message"))
            ] do
            let rows = translated Dialect.Iceberg [ schema, "{'a':null,'b':null}" ]
            Expect.isLessThanOrEqual rows.Root.Leaves.Length 1002 schema.Format
            Expect.equal (read (fst (write [ rows ]))).Count 1 schema.Format
    }

    test "a record that cannot be translated has a reason, and leaves no half row" {
        let after kind =
            avro [ "l", arrayOf "'string'"; "x", kind ]

        let hex (text: string) =
            Convert.FromHexString("02026100" + text)

        for (schema, datum), reason in
            [
                (after "'string'", hex "02FF"), "field x: a string is not UTF-8"
                (after "'int'", hex ""), "field x: the datum is truncated"
                (after "'int'", hex "0000"), "1 bytes follow the end of the datum"
                (after (decimalOf 2), hex "0264"), "field x: the number has more digits than its column allows"
                (after "{'type':'long','logicalType':'timestamp-millis'}", hex "FEFFFFFFFFFFFFFFFF01"),
                "field x: the timestamp is not within the years 1 to 9999"
                (after "{'type':'map','values':'int'}", hex "0402610202610400"), "field x: a map has a duplicate key"
                (after (arrayOf "'null'"), hex "FEFFFFFFFFFFFFFF7F00"),
                "field x.element: the datum has too many zero-length values"
                (schemaOf "PROTOBUF" "syntax = 'proto2'; message M { optional string x = 1; }",
                 [| 0uy; 10uy; 1uy; 255uy |]),
                "field x: a string is not UTF-8"
            ] do
            let rows = newRows Dialect.Iceberg
            let good = avro [ "l", arrayOf "'string'" ]
            add rows good "{'l':['p','q']}"
            Expect.equal (tryAdd rows (framed schema datum)) reason "the reason"
            add rows good "{'l':['r']}"
            expectValues (read (fst (write [ rows.Rows ]))) [ "{'l':['p','q']}"; "{'l':['r']}" ]
    }

    test "a small record cannot fill the memory with nulls, and a huge one is a dead letter that is cut" {
        let fields = String.Join(" ", [ for n in 1..900 -> $"optional int32 f{n} = {n};" ])

        let schema =
            schemaOf "PROTOBUF" $"syntax = 'proto3'; message M {{ repeated E e = 1; }} message E {{ {fields} }}"

        let datum = Array.init 400_001 (fun n -> if n % 2 = 1 then 10uy else 0uy)
        let rows = newRows Dialect.Iceberg
        Expect.stringContains (tryAdd rows (framed schema datum)) "the row needs more than 16 MiB" "many nulls"
        let huge = plain (Array.zeroCreate (17 <<< 20))
        Expect.equal (tryAdd rows huge) "the row needs more than 16 MiB" "a huge value"
        Expect.equal (rows.Rows.Count, rows.Rows.Bytes) (0, 0L) "nothing is left"
        let letters = RecordRows(TableColumns.DeadLetters, Dialect.Iceberg)
        letters.AddDeadLetter(&huge, "why")
        Expect.equal (letters.Rows.ValuesOf(9).Bytes(0).Length) (4 <<< 20) "the value"
        Expect.equal (letters.Rows.ValuesOf(10).Item 0) (box "why (this row is truncated)") "the reason"
    }

    test "changed data give a row or a reason, and the rows survive a file" {
        let random = Random 49

        for sample in samples () do
            let rows = rowsOf sample

            for _ in 1..500 do
                let datum = changed random (List.randomChoiceWith random sample.Data)
                let before = rows.Rows.Count
                let reason = tryAdd rows (framed sample.Schema datum)
                Expect.equal (rows.Rows.Count - before) (if isNull reason then 1 else 0) "the new rows"

                if isNull reason then
                    Expect.isNull (sample.Schema.ProblemOf(ReadOnlyMemory datum, true)) "only valid data are rows"

            Expect.equal (valuesOf (read (fst (write [ rows.Rows ])))) (valuesOf rows.Rows) "the rows"
    }
]

let tests = testList "columns" (types @ largeIntegers @ evolution @ hostile)
