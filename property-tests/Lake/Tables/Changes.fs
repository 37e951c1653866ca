/// Tables of change events, and rows that are found by the fields of their keys.
module Tansu.PropertyTests.Lake.Changes

open System
open System.Text
open Expecto
open Tansu.Lake
open Tansu.Lake.Columns
open Tansu.Lake.Writing
open Tansu.Schemas
open Tansu.Schemas.Connect
open Tansu.PropertyTests
open Tansu.PropertyTests.Lake.MemoryLake
open Tansu.PropertyTests.Lake.ColumnRig
open Tansu.PropertyTests.Lake.TableRig

let private utf8 (text: string) =
    if isNull text then
        null
    else
        Encoding.UTF8.GetBytes(quoted text)

let private newRows () =
    RecordRows(TableColumns.Initial, Dialect.Iceberg, ReadsChanges = true)

let private eventOf (schema: Schema) (datum: byte[]) =
    KafkaRecord(
        0,
        0L,
        0L,
        bytesOf "k",
        memory datum,
        ReadOnlyMemory.Empty,
        Schema = schema,
        Datum = ReadOnlyMemory datum,
        IsFramed = true
    )

let private inserted value =
    "{'after':{'v':" + value + "},'op':'c'}"

// Each converter makes the schema and the datum of an event whose row has the one field `v`.
let private connect kind value : Schema * byte[] =
    let row =
        "{'field':'after','type':'struct','fields':[{'field':'v','type':" + kind + "}]}"

    let schema =
        "{'type':'struct','fields':[" + row + ",{'field':'op','type':'string'}]}"

    null, utf8 ("{'schema':" + schema + ",'payload':" + inserted value + "}")

let private ofAvro kind value =
    let row =
        "['null',{'type':'record','name':'Value','fields':[{'name':'v','type':{'type':"
        + kind
        + "}}]}]"

    let schema = avro [ "after", row; "op", "'string'" ]
    schema, datumOf schema (inserted value)

let private ofJsonSchema kind value =
    let row =
        "{'type':'object','properties':{'v':{'oneOf':[{'type':'null'},{'type':"
        + kind
        + "}]}}}"

    schemaOf
        "JSON"
        ("{'properties':{'op':{'type':'string'},'after':{'oneOf':[{'type':'null'},"
         + row
         + "]}}}"),
    utf8 (inserted value)

let private ofProtobuf kind value =
    let schema =
        schemaOf
            "PROTOBUF"
            ("syntax = 'proto3'; import 'google/protobuf/timestamp.proto';"
             + "message Envelope { Value before = 1; Value after = 2; string op = 3; }"
             + "message VariableScaleDecimal { int32 scale = 1; bytes value = 2; }"
             + $"message Value {{ {kind} v = 1; }}")

    schema, datumOf schema (inserted value)

/// Events, each with the type and the value of its column.
let private examples () =
    let time (kind: string) (name: string) =
        connect $"'{kind}','name':'io.debezium.time.{name}'"

    let money = "'org.apache.kafka.connect.data.Decimal'"

    let scaled (scale: int) =
        connect $"'bytes','name':{money},'parameters':{{'scale':'{scale}'}}"

    let cents = money + ",'connect.parameters':{'scale':'2'}"

    // Debezium sends PostgreSQL's numeric(5,-2) with the scale 2046.
    let padded = (-12300I * 10I ** 2046).ToByteArray(isBigEndian = true)
    let paddedText = String.concat "" [ for code in padded -> $"\\u%04x{code}" ]

    let variable =
        "'struct','fields':[{'field':'scale','type':'int32'},{'field':'value','type':'bytes'}]"

    [
        time "int32" "Date" "-3", "Date", "-3"
        time "int32" "Time" "86400000", "Long", "86400000000"
        time "int64" "Timestamp" "5", "LocalTimestamp", "5000"
        time "int64" "NanoTimestamp" "-1000", "LocalTimestamp", "-1"
        time "int64" "MicroTimestamp" "9223372036825200000", "LocalTimestamp", "253402300799999999"
        time "string" "ZonedTimestamp" "'1970-01-01T02:00:00.5+02:00'", "Timestamp", "500000"
        connect "'int64','name':'org.apache.kafka.connect.data.Timestamp'" "7", "Timestamp", "7000"
        time "int32" "Date" "2146033979", "Date", "2932896"
        time "int64" "MicroTimestamp" "-9223372036854775808", "LocalTimestamp", "-62135596800000000"
        scaled 2 "'/j4='", "Decimal(38,2)", "-4.50"
        scaled 2 "12345678901234567890.1", "Decimal(38,2)", "12345678901234567890.10"
        scaled -2 "'AQ=='", "Decimal(38,0)", "100"
        scaled 2046 $"'{Convert.ToBase64String padded}'", "Text", "'-12300'"
        scaled 2046 ("12300." + String('0', 2046)), "Text", "'12300'"
        scaled 2046 "0E-2046", "Text", "'0'"
        ofAvro
            ("'bytes','logicalType':'decimal','precision':5,'scale':2046,"
             + $"'connect.name':{money},'connect.parameters':{{'scale':'2046'}}")
            $"'{paddedText}'",
        "Text",
        "'-12300'"
        connect variable "{'scale':3,'value':'AcI='}", "Text", "'0.450'"
        connect "'bytes'" "'AAE='", "Bytes", "'AAE='"
        connect "'double'" "'-Infinity'", "Double", "'-Infinity'"
        connect "'array','items':{'type':'int32','name':'io.debezium.time.Date'}" "[1,null]",
        "List<element:Date>",
        "[1,null]"
        ofAvro "'long','connect.name':'io.debezium.time.Timestamp'" "5", "LocalTimestamp", "5000"
        ofAvro $"'bytes','logicalType':'decimal','precision':64,'scale':2,'connect.name':{cents}" "4.5",
        "Decimal(38,2)",
        "4.50"
        ofJsonSchema "'integer','title':'io.debezium.time.Date'" "9", "Date", "9"
        ofJsonSchema $"'number','title':{cents}" "'AcI='", "Decimal(38,2)", "4.50"
        ofProtobuf "google.protobuf.Timestamp" "'1970-01-01T00:00:01Z'", "Timestamp", "1000000"
        ofProtobuf "VariableScaleDecimal" "{'scale':1,'value':'AcI='}", "Text", "'45.0'"
        (null, utf8 (inserted "1.5")), "Double", "1.5"
    ]

let private settingsFor kind partitionBy =
    let plain = settingsOf kind true

    TableSettings(
        plain.Name,
        plain.TopicId,
        plain.Format,
        IsUpsert = true,
        ReadsChanges = true,
        PartitionBy = partitionBy
    )

let private change partition (offset: int) (key: string) (value: string) : KafkaRecord * string =
    KafkaRecord(partition, offset, 0L, memory (utf8 key), memory (utf8 value), ReadOnlyMemory.Empty), null

let private twoCities (offset: int) = [
    for id in offset .. offset + 1 -> change 0 id $"{id}" ("{'op':'c','after':{'国家':1,'城市':" + string id + "}}")
]

let private framingOf schema value =
    Framing(1, Nullable(), ReadOnlyMemory(datumOf schema value), true)

let private forTables = forSome [ Iceberg; Catalog; Delta ]

let tests =
    testList "change events" [
        testCase "logical types become dates, times and decimals with every converter" (fun () ->
            for (schema, datum), kind, value in examples () do
                let rows = newRows ()
                Expect.isNull (tryAdd rows (eventOf schema datum)) $"the reason for {value}"
                Expect.equal (List.last (columnsOf rows.Rows)) $"v:{kind}" $"the column of {value}"
                expectValues rows.Rows [ "{'v':" + value + "}" ])

        testCase "a value that does not fit is kept beside its row with every converter" (fun () ->
            let zoned = connect "'string','name':'io.debezium.time.ZonedTimestamp'"
            let days = connect "'array','items':{'type':'int32','name':'io.debezium.time.Date'}"

            for (schema, datum), value, rest in
                [
                    zoned "'+10000-01-01T07:59:59Z'", "253402300799999999", "{'/v':'+10000-01-01T07:59:59Z'}"
                    zoned "'0000-12-31T23:00:00Z'", "-62135596800000000", "{'/v':'0000-12-31T23:00:00Z'}"
                    days "[1,3000000]", "[1,2932896]", "{'/v/1':3000000}"
                    connect "'int64'" "18446744073709551615", "", "{'/v':18446744073709551615}"
                    connect "'int32'" "'x'", "", "{'/v':'x'}"
                    connect "'bytes'" "'?'", "", "{'/v':'?'}"
                    ofAvro "'int','logicalType':'date'" "-800000", "-719162", "{'/v':-800000}"
                ] do
                let rows = newRows ()
                Expect.isNull (tryAdd rows (eventOf schema datum)) $"the reason for {rest}"
                let row = Seq.exactlyOne (rows.Rows.ToJson())
                let found = if isNull row["v"] then "" else row["v"].ToJsonString()
                Expect.equal (found, string row["kafka_rest"], rows.UnfitRows) (value, quoted rest, 1) "the row")

        forTables "flattened rows in the registry's formats get logical types, except in a table of 0.3.0" (fun kind ->
            let name = "'io.debezium.time.Timestamp'"

            for schema in
                [
                    avro [ "v", $"{{'type':'long','connect.name':{name}}}" ]
                    schemaOf "JSON" ("{'type':'object','properties':{'v':{'type':'integer','title':" + name + "}}}")
                ] do
                let lake, record = Lake(), eventOf schema (datumOf schema "{'v':5}")

                for _ in 1..2 do
                    Expect.isTrue (Writer(lake, kind, settingsOf kind true).Commit [ record, null ]) "the commit"
                    Expect.equal (column "v" (rowsOf lake kind "orders")) [ 5000L ] "the microseconds"

                let old =
                    RecordRows(TableColumns.Initial, Dialect.Iceberg, UsesConnectTypes = false)

                Expect.isNull (tryAdd old record) "the reason"
                expectValues old.Rows [ "{'v':5}" ])

        testCase "the unused parts of an event cannot fail it" (fun () ->
            let row =
                "{'type':'record','name':'V','fields':[{'name':'v','type':{'type':'int','logicalType':'date'}}]}"

            let schema, rows =
                avro [ "before", row; "after", "'V'"; "op", "'string'" ], newRows ()

            let datum = datumOf schema "{'before':{'v':2000000000},'after':{'v':1},'op':'u'}"
            Expect.isNull (tryAdd rows (eventOf schema datum)) "the reason"
            expectValues rows.Rows [ "{'v':1}" ])

        testCase "a heartbeat in Avro is neither a row nor a dead letter" (fun () ->
            let schema, rows = avro [ "ts_ms", "'long'" ], newRows ()
            Expect.isNull (tryAdd rows (eventOf schema (datumOf schema "{'ts_ms':1}"))) "the reason"
            expectValues rows.Rows [])

        testCase "a row keeps the table and the position of an Avro event" (fun () ->
            let row = "{'type':'record','name':'V','fields':[{'name':'v','type':'int'}]}"

            let source =
                "{'type':'record','name':'S','fields':[{'name':'table','type':'string'},{'name':'lsn','type':'long'}]}"

            let schema, rows =
                avro [ "after", row; "source", source; "op", "'string'"; "ts_ms", "'long'" ], newRows ()

            let datum =
                datumOf schema "{'after':{'v':1},'source':{'table':'t','lsn':7},'op':'c','ts_ms':2}"

            Expect.isNull (tryAdd rows (eventOf schema datum)) "the reason"

            expectValues rows.Rows [
                "{'v':1,'kafka_source':{'table_name':'t','log_position':7,'commit_ms':0,'emit_ns':2000000}}"
            ])

        testCase "a damaged event is a row or a dead letter, and leaves other rows whole" (fun () ->
            let random = Random(int Check.seed)

            for (schema, datum), _, value in examples () do
                let rows = newRows ()

                for bytes in [ datum ] @ List.init 200 (fun _ -> changed random datum) @ [ datum ] do
                    tryAdd rows (eventOf schema bytes) |> ignore

                let found = valuesOf (read (fst (write [ rows.Rows ])))
                Expect.equal (List.last found) found.Head value)

        testCase "a key has the same text in each version of its schema and with each converter" (fun () ->
            let proto (kind: string) =
                schemaOf "PROTOBUF" $"syntax = 'proto3'; message Key {{ string shop = 1; {kind} id = 2; }}"

            let key = "{'shop':'ü','id':4}"

            let wider =
                avro [ "id", "'long'"; "shop", "'string'"; "more", "['null','int'],'default':null" ]

            for text in
                [
                    for schema in
                        [
                            avro [ "shop", "'string'"; "id", "'int'" ]
                            wider
                            proto "int32"
                            proto "int64"
                            schemaOf "JSON" "{}"
                        ] do
                        KeyFields().Of(schema, framingOf schema key)
                    for json in [ "{ 'shop': '\\u00fc', 'id': 4 }"; "{'schema':{},'payload':" + key + "}" ] do
                        KeyFields().OfJson(ReadOnlyMemory(utf8 json))
                ] do
                Expect.equal (Encoding.UTF8.GetString text) (quoted "{'id':4,'shop':'ü'}") "the text")

        testCase "an Avro key keeps its text when its decimal is widened" (fun () ->
            let keys = KeyFields()

            let texts = [
                for scale in [ 1; 4 ] do
                    let schema =
                        avro [
                            "id", $"{{'type':'bytes','logicalType':'decimal','precision':20,'scale':{scale}}}"
                        ]

                    keys.Of(schema, framingOf schema "{'id':-20.5}")
            ]

            Expect.equal texts[1] texts[0] "the text")

        forTables "only a table that began with schemas of keys finds rows by their fields" (fun kind ->
            for hadSchemas, expected in [ true, 1; false, 2 ] do
                let lake = Lake()

                for partition, schema in List.indexed [ avro [ "id", "'int'" ]; avro [ "id", "'long'" ] ] do
                    let key = FramedKey(schema, framingOf schema "{'id':4}")
                    let table = Writer(lake, kind, settingsOf kind true).Table
                    use writer = table.StartCommit(TopicSchemas(hadSchemas || partition > 0, null))

                    let record =
                        KafkaRecord(
                            partition,
                            0L,
                            0L,
                            bytesOf $"{partition}",
                            bytesOf "v",
                            ReadOnlyMemory.Empty,
                            FramedKey = key
                        )

                    writer.AddAsync(record, null, none).AsTask().Wait()
                    Expect.isTrue (wait (writer.CommitAsync(readOnlyDict [ partition, 1L ], none))) "the commit"

                Expect.hasLength (rowsOf lake kind "orders") expected "the rows")

        forTables "deletions, tombstones and truncations remove rows, and dead letters do not" (fun kind ->
            let lake = Lake()
            let writer = Writer(lake, kind, settingsFor kind "day")

            let after records =
                Expect.isTrue (writer.Commit records) "the commit"
                column "v" (rowsOf lake kind "orders")

            Expect.equal (after [ for id in 0..4 -> change 0 id $"{id}" (inserted $"{id}") ]) [ 0L .. 4L ] "inserts"

            let others = [
                "0", "{'op':'d'}"
                "1", null
                "2", "{'op':'u'}"
                "3", inserted "30"
                null, inserted "9"
            ]

            Expect.equal
                (after (List.mapi (fun offset (key, value) -> change 1 offset key value) others))
                [ 2L; 4L; 30L ]
                "another partition"

            Expect.equal writer.Table.Status.DeadLetters 2L "the events without a row or a key"

            let last = [
                change 0 5 "5" (inserted "5")
                change 0 6 null "{'op':'t'}"
                change 0 7 "4" (inserted "7")
            ]

            for expected in [ [ 2L; 4L; 5L; 30L ]; []; [ 7L ] ] do
                Expect.equal
                    (after (List.skip (int writer.Table.NextOffsets[0] - 5) last))
                    expected
                    "around a truncation"

            let other = Writer(lake, kind, settingsOf kind true)

            Expect.stringContains
                (refusalOf (fun () -> other.Commit []))
                "created with tansu.lake.mode=cdc"
                "another mode")

        forTables "a partitioned table begins although its first event truncates" (fun kind ->
            let lake = Lake()
            let events = [ change 0 0 null "{'op':'t'}"; change 0 1 "k" (inserted "1") ]
            Expect.isTrue (Writer(lake, kind, settingsFor kind "v").Commit events) "the commit"
            Expect.equal (column "v" (rowsOf lake kind "orders")) [ 1L ] "the rows")

        forKinds "terms whose names differ only outside ASCII both partition the table" (fun kind ->
            let lake = Lake()

            for offset in [ 0; 2 ] do
                Writer(lake, kind, settingsFor kind "国家,城市").Commit(twoCities offset) |> ignore

            Expect.hasLength (filesOf lake kind "orders") 4 "the files")

        testCase "a Delta table of version 0.2.0 goes on without the second of two such terms" (fun () ->
            let lake, first = Lake(), "orders/_delta_log/00000000000000000000.json"
            Writer(lake, Delta, settingsFor Delta "国家").Commit(twoCities 0) |> ignore
            let text = Encoding.UTF8.GetString lake[first]

            let both =
                RegularExpressions.Regex.Replace(text, "partition.by\":\"[^\"]*", "$0,城市")

            Expect.notEqual both text "the property"
            lake[first] <- Encoding.UTF8.GetBytes both
            Expect.isTrue (Writer(lake, Delta, settingsFor Delta "国家,城市").Commit(twoCities 2)) "the commit"
            Expect.hasLength (filesOf lake Delta "orders") 2 "the files")

        forTables "a partitioning without its column is refused before anything is written" (fun kind ->
            for by, reason in
                [
                    "w", "specifies w, which the first records lack"
                    "day(v)", "type is unsuitable"
                ] do
                let lake = Lake()
                let writer = Writer(lake, kind, settingsFor kind by)
                Expect.stringContains (refusalOf (fun () -> writer.Commit [ change 0 0 "k" (inserted "1") ])) reason by
                Expect.isEmpty lake.Paths "the files")
    ]
