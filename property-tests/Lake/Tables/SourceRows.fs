/// A table of change events equals its source, or its status says why not.
module Tansu.PropertyTests.Lake.SourceRows

open System
open System.Runtime.InteropServices
open Expecto
open Tansu.Lake.Changes
open Tansu.Lake.Columns
open Tansu.PropertyTests
open Tansu.PropertyTests.Lake.TableRig
open Tansu.PropertyTests.Lake.ChangeRig

let private timeOf (kind: string) (name: string) =
    $"'{kind}','name':'io.debezium.time.{name}'"

let private withKey kind (id: string) (value: int) = {
    event "u" 0 $"{{'v':{value}}}" with
        Key = enveloped [ "id", kind ] $"{{'id':{id}}}"
}

/// An event in a partition, with the fields of its source and the connector's time.
let private from partition (op: string) id (value: int) (source: string) (emitNs: int) =
    let change =
        keyed id $"{{'op':'{op}','after':{{'v':{value}}},'source':{{{source}}},'ts_ns':{emitNs}}}"

    { change with Partition = partition; Key = (if op = "t" then null else change.Key) }

/// Expects the same rows whether the changes come in one commit or in one each.
let private expectAfter kind columns (changes: Change list) expected message =
    for commits in [ [ changes ]; List.map List.singleton changes ] do
        let feed = Feed kind
        List.iter feed.Send commits
        Expect.equal (feed.Rows columns) expected $"{message}, in {commits.Length} commits"

let private placeholder = "__debezium_unavailable_value"

let tests =
    testList "rows of the source" [
        testCase "the layout of a key's note in a work file does not change" (fun () ->
            let stored =
                Array.collect (fun (value: int64) -> BitConverter.GetBytes value) [| 2L; 3L; 4L; 5L; 6L; 7L; 8L; 1L |]

            let stamp = ChangeStamp(2, 3L, 4L, 5L, 6L)

            let note = KeyNote(stamp, 7L, 8L, true)
            Expect.equal sizeof<KeyNote> stored.Length "bytes"
            Expect.equal (MemoryMarshal.Read<KeyNote>(ReadOnlySpan stored)) note "the note")

        forFormats "a wide decimal is exact text, unless its field already has a decimal column" (fun kind ->
            let exact = "150000000." + String('0', 30)

            for firstPrecision, expected in [ 65, exact + "|"; 38, $"|{{'/v':'{exact}'}}" ] do
                let feed = Feed kind
                feed.Send [ typed [ "v", decimalOf firstPrecision 30 ] 1 "{'v':5}" ]
                feed.Send [ typed [ "v", decimalOf 65 30 ] 1 "{'v':150000000}" ]
                Expect.equal (feed.Rows "v,kafka_rest") [ expected ] "the row")

        forFormats "keyless events are a problem for a day, or while the table is empty" (fun kind ->
            let feed = Feed kind

            let problemAfter (hours: float) changes =
                feed.Send changes
                feed.Lake.Clock.Now <- feed.Lake.Clock.Now.AddHours hours
                feed.Table.RowProblem

            Expect.isMatch
                (problemAfter 99.0 [ { keyed 1 "{}" with Key = null } ])
                "dead letters.*1 so far"
                "an empty table"

            Expect.isEmpty (problemAfter 0.0 [ event "c" 1 "{'v':1}" ]) "with a row"
            Expect.isMatch (problemAfter 23.0 [ { keyed 2 "{}" with Key = null } ]) "2 so far" "within a day"
            Expect.isEmpty (problemAfter 2.0 [ event "d" 1 "null" ]) "after a day")

        forKinds "unfit values are a problem until their last row is repaired" (fun kind ->
            let feed, update = Feed kind, typed [ "v", "'int32'"; "t", "'string'" ]
            let unfit = "do not fit.*kafka_rest.*correct or delete"

            for changes, expected in
                [
                    [ for id in 1..3000 -> update id (if id > 200 then "{'v':1}" else "{'v':'x'}") ], unfit
                    [ for id in 2..200 -> update id "{'v':1}" ], unfit
                    [ keyed 1 null ], "^$"
                    [ update 2 "{'v':'x'}" ], unfit
                    [ update 2 $"{{'v':1,'t':'{placeholder}'}}" ], "^(?!.*do not fit).*did not send"
                ] do
                feed.Send changes
                Expect.isMatch (feed.ProblemLater()) expected "the problem")

        forKinds "a large integer of a JSON Schema is no problem" (fun kind ->
            let schema = ColumnRig.schemaOf "JSON" "{'properties':{'h':{'type':'integer'}}}"
            let value = bytesOf "{\"h\":18446744073709551615}"

            let record =
                KafkaRecord(0, 0L, 0L, bytesOf "k", value, ReadOnlyMemory.Empty, Schema = schema, Datum = value.Value)

            for isUpsert in [ false; true ] do
                let lake = MemoryLake.Lake()
                let writer = Writer(lake, kind, settingsOf kind isUpsert)
                Expect.isTrue (writer.Commit [ record, null ]) "the commit"
                let row = Seq.exactlyOne (rowsOf lake kind "orders")
                Expect.stringContains (string row["kafka_rest"]) "18446744073709551615" "the value"
                Expect.isEmpty writer.Table.RowProblem "the problem")

        forFormats "maintenance ends the problem of a large integer, unless it is from a change event" (fun kind ->
            let fields, large = [ "v", "'int64'" ], "{'v':18446744073709551615}"

            for readsChanges, change, expected in
                [
                    false, keyed 1 (enveloped fields large), "^$"
                    false, keyed 1 (enveloped fields "{'v':1.5}"), "do not fit"
                    true, typed fields 1 large, "do not fit"
                ] do
                let feed = Feed(kind, readsChanges)
                feed.Send [ change ]
                Expect.stringContains feed.Table.RowProblem "do not fit" "the row is counted"
                Expect.isMatch (feed.ProblemLater()) expected change.Value)

        forFormats "a field with two columns is a problem, and a widened column is not" (fun kind ->
            let split = "v is null in the rows that have v_"

            for before, after, value, expected in
                [
                    "'int32'", "'int64'", "1", "^$"
                    "'float'", "'double'", "1", "^$"
                    decimalOf 10 2, decimalOf 50 2, "1", "^$"
                    decimalOf 10 2, decimalOf 12 4, "1", split + "decimal.*coalesce.*new topic"
                    decimalOf 10 2, decimalOf 50 40, "1", split + "string"
                    "'int32'", "'double'", "1", "^$"
                    "'int64'", "'double'", "9007199254740993", split + "double"
                    structOf [ "a", "'int32'" ], structOf [ "a", decimalOf 9 2 ], "{'a':1}", "v.a is null.*v.a_decimal"
                ] do
                let feed = Feed kind

                for id, field in [ 1, before; 2, after ] do
                    let others = [ for name in [ "V"; "kafka_key"; "v_long" ] -> name, "'string'" ]
                    feed.Send [ typed (("v", field) :: others) id $"{{'v':{value}}}" ]

                Expect.isMatch (feed.ProblemLater()) expected after)

        forFormats "the old row of an update or a delete counts toward no limit" (fun kind ->
            let text = String('x', 2_200_000)
            let row = structOf [ "before", "'string'"; "v", "'int32'" ]

            for wrap in [ id; enveloped [ "before", row; "after", row; "op", "'string'" ] ] do
                let feed = Feed kind

                feed.Send [
                    event "c" 2 "{'v':2}"
                    keyed 1 (wrap $"{{'after':{{'before':'{text}','v':1}},'before':{{'before':'{text}'}},'op':'u'}}")
                    keyed 2 (wrap $"{{'before':{{'before':'{text}{text}'}},'after':null,'op':'d'}}")
                ]

                Expect.isEmpty feed.Table.RowProblem "the problem"
                Expect.isTrue (feed.Rows "v,before" = [ $"1|{text}" ]) "the rows"
                feed.Send [ keyed 1 (wrap $"{{'op':'d','before':{{'before':'{text}") ]
                Expect.stringContains feed.Table.RowProblem "dead letters" "a cut event")

        forFormats "a null keeps a large value only if its type has no placeholder" (fun kind ->
            let arrayOf (item: string) = $"'array','items':{{'type':'{item}'}}"

            let named item (name: string) =
                arrayOf item + $",'parameters':{{'__debezium.source.column.type':'{name}'}}"

            let many item =
                "[" + String.concat "," (List.replicate 300 item) + "]"

            let strings, bits = arrayOf "string", "'bytes','name':'io.debezium.data.Bits'"

            for field, value, isKept in
                [
                    strings, many "'10.0.0.0/8'", true
                    strings, many "'fe80::1'", true
                    strings, many "'08:00:2b:01:02:03'", true
                    strings, many "'[1,5)','empty'", true
                    named "string" "_CITEXT", $"['{String('x', 3000)}']", true
                    named "int64" "_OID", many "1", true
                    bits, $"'{String('A', 4000)}'", true
                    bits, "'AAAA'", false
                    strings, "['10.0.0.1']", false
                    strings, many "'10.0.0.1','12:30:00'", false
                    named "string" "_TEXT", many "'10.0.0.1'", false
                    arrayOf "int64", many "1", false
                ] do
                let feed, row = Feed kind, structOf [ "v", field ]

                let update (before: string) (sent: string) =
                    let payload = $"{{'before':{before},'after':{{'v':{sent}}},'op':'u'}}"

                    feed.Send [
                        keyed 1 (enveloped [ "before", row; "after", row; "op", "'string'" ] payload)
                    ]

                    feed.Rows "v", feed.ProblemLater() <> ""

                let stored, _ = update "null" value
                Expect.equal (update "null" "null") ((if isKept then stored else [ "" ]), isKept) field

                Expect.equal
                    (update $"{{'v':{value},'w':'{String('x', 20_000)}'}}" "null")
                    ([ "" ], false)
                    "full identity")

        forKinds "deletes beyond the newest ones still reject older changes, and accept late inserts" (fun kind ->
            let at partition op id lsn =
                from partition op id id $"'lsn':{lsn}" 0

            let deletes = [ for id in 1..300 -> at 1 "d" id (1000 + id) ]

            let late = [
                at 0 "c" 1 1
                at 0 "c" 150 2
                at 0 "c" 300 3
                at 0 "c" 999 4
                at 0 "c" 2 1003
            ]

            for commits in [ [ deletes @ late ]; List.chunkBySize 25 deletes @ [ late ] ] do
                let feed = Feed kind

                for changes in commits do
                    feed.Send changes
                    Expect.isEmpty (feed.ProblemLater()) "the problem"

                Expect.equal (feed.Rows "v") [ "2"; "999" ] "the rows")

        forFormats "a new row that is older than forgotten deletes is a problem until it is repaired" (fun kind ->
            let at partition op id lsn =
                from partition op id id $"'lsn':{lsn}" 0

            for count, isCorrupt in [ 2200, false; 64, true; 5, true ] do
                let feed = Feed kind
                feed.Send(at 0 "c" 9000 1 :: [ for id in 1..count -> at 1 "d" id (1000 + id) ])

                for path in List.ofSeq feed.Lake.Paths do
                    if isCorrupt && path.Contains "_tansu_work" then
                        feed.Lake[path] <- Array.rev feed.Lake[path]

                for changes, expected in
                    [
                        [ at 0 "u" 9000 2; at 1 "c" 9001 8000 ], "^$"
                        [ at 0 "c" 1 3; at 0 "c" 9002 4 ], "may be back.*count: 2, first at partition 0, offset 2"
                        [ at 0 "u" 1 5 ], "count: 2,"
                        [ at 0 "u" 9002 9000 ], "count: 1,"
                        [ keyed 1 null ], "^$"
                    ] do
                    feed.Send changes
                    Expect.isMatch (feed.ProblemLater()) expected $"after {count} deletes"

                Expect.equal (feed.Rows "v") [ "9000"; "9001"; "9002" ] "the rows")

        forFormats "a truncation produced by hand empties the table of a dropped source" (fun kind ->
            let at partition id =
                from partition "c" id id $"'table':'t','lsn':{id}" id

            let truncation = { keyed 0 "{'op':'t'}" with Key = null; TimeMs = 2000L }
            expectAfter kind "v" [ at 0 1; at 1 2; truncation; { at 1 3 with TimeMs = 3000L } ] [ "3" ] "the rows")

        forFormats "heartbeats, transaction markers, notifications, DDL and messages are skipped" (fun kind ->
            let feed = Feed kind

            feed.Send [
                keyed 1 (enveloped [ "ts_ms", "'int64'" ] "{'ts_ms':1}")
                keyed 1 "{'status':'BEGIN','id':'7:9','event_count':null,'data_collections':null,'ts_ms':1}"
                { keyed 1 "{'source':{},'databaseName':'shop','ddl':'DROP TABLE t'}" with Key = null }
                keyed 1 "{'id':'a','type':'STARTED','aggregate_type':'Initial Snapshot','additional_data':{}}"
                keyed 1 "{'op':'m','source':{},'message':{}}"
            ]

            let table = feed.Table
            Expect.equal (table.Status.Rows, table.Status.DeadLetters, table.RowProblem) (0L, 0L, "") "the status")

        forFormats "a tombstone dismisses a stray record in an empty table" (fun kind ->
            let feed = Feed kind
            feed.Send [ keyed 1 "?" ]
            Expect.stringContains feed.Table.RowProblem "dead letters" "the problem"
            feed.Send [ keyed 1 null ]
            Expect.isEmpty feed.Table.RowProblem "after the tombstone")

        forFormats "other key columns are a problem while rows with the old ones may remain" (fun kind ->
            let at op (table: string) key = { from 0 op 0 1 $"'table':'{table}'" 0 with Key = key }
            let first, added = at "c" "eu" "{'a':1,'b':1}", at "u" "eu" "{'a':1,'b':1,'c':1}"
            let reported = "primary key columns changed .at partition 0, offset 1"

            for name, changes, expected in
                [
                    "an added column", [ added; added ], reported
                    "a renamed column", [ at "d" "eu" "{'a':1,'c':1}" ], reported
                    "another order", [ at "u" "eu" "{'b':1,'a':1}" ], "^$"
                    "a null", [ at "u" "eu" "{'a':1,'b':1,'c':null}" ], "^$"
                    "another table", [ at "c" "us" "{'c':1}"; first ], "^$"
                    "an empty table", [ at "d" "eu" first.Key; added ], "^$"
                    "a truncation", [ added; at "c" "us" "{'c':1}"; at "t" "eu" null; added ], "^$"
                    "another table's truncation", [ added; at "t" "us" null ], reported
                ] do
                let feed = Feed kind
                first :: changes |> List.iter (List.singleton >> feed.Send)
                Expect.isMatch feed.Table.RowProblem expected name)

        forFormats "a null after a large geometry keeps it and is reported" (fun kind ->
            let map = "'map','keys':{'type':'string'},'values':{'type':'string'}"

            let update =
                typed [ "g", structOf [ "wkb", "'bytes'"; "srid", "'int32'"; "extensions", map ] ]

            let shape length =
                $"{{'wkb':'{String('A', length)}','srid':4326,'extensions':{{'a':'b'}}}}"

            let changes = [
                for id, length in [ 1, 12000; 2, 1000 ] do
                    update id $"{{'g':{shape length}}}"
                    update id "{'g':null}"
            ]

            expectAfter kind "g,kafka_rest" changes [ $"{shape 12000}|{{'/g':'{placeholder}'}}"; "|" ] "the rows")

        forFormats "an omitted array is reported after a change of its type" (fun kind ->
            let update scale (value: string) =
                typed [ "a", $"'array','items':{{'type':{decimalOf 12 scale}}}" ] 1 $"{{'a':{value}}}"

            let large = "[" + String.concat "," (List.replicate 200 "1") + "]"
            let changes = [ update 2 large; update 4 "null"; update 4 "null" ]
            expectAfter kind "kafka_rest" changes [ $"{{'/a':'{placeholder}'}}" ] "the report")

        forFormats "an unchanged array keeps its elements that do not fit" (fun kind ->
            let date = timeOf "int32" "Date"
            let update = typed [ "a", $"'array','items':{{'type':{date}}}"; "ab", date ] 1
            let codes = placeholder |> Seq.map (int >> string) |> String.concat ","
            let unchanged = update $"{{'a':[{codes}],'ab':1}}"
            let changes = [ update "{'a':[1,4000000],'ab':4000000}"; unchanged; unchanged ]
            expectAfter kind "kafka_rest" changes [ "{'/a/1':4000000}" ] "the exact value")

        forFormats "a key survives a change of its type, and differs from its neighbours" (fun kind ->
            let millis, micros = timeOf "int64" "Timestamp", timeOf "int64" "MicroTimestamp"

            let zoned, variable =
                timeOf "string" "ZonedTimestamp", structOf [ "scale", "'int32'"; "value", "'bytes'" ]

            for before, old, after, same, other in
                [
                    "'int32'", "1", decimalOf 20 0, "'AQ=='", "'Ag=='"
                    "'int32'", "7", "'string'", "'7'", "'07'"
                    decimalOf 5 1, "'Cg=='", decimalOf 9 2, "'ZA=='", "'Cg=='"
                    decimalOf 5 1, "1.0", decimalOf 9 2, "1.00", "1.01"
                    decimalOf 5 1, "'Cg=='", variable, "{'scale':0,'value':'AQ=='}", "{'scale':2,'value':'AQ=='}"
                    millis, "5", micros, "5000", "5"
                    timeOf "int32" "Date", "1", millis, "86400000", "86400001"
                    micros, "100000", zoned, "'1970-01-01T00:00:00.1Z'", "'infinity'"
                    zoned,
                    "'2024-01-01T00:00:00.1Z'",
                    zoned,
                    "'2024-01-01T01:00:00.100+01:00'",
                    "'2024-01-01T00:00:00Z'"
                    "'string'",
                    "'2024-01-01T00:00:00Z'",
                    "'string'",
                    "'2024-01-01T00:00:00Z'",
                    "'2024-01-01T00:00:00.0Z'"
                ] do
                for readsChanges in [ true; false ] do
                    let feed = Feed(kind, readsChanges)

                    let change partition keyType id value =
                        let whole = { withKey keyType id value with Partition = partition }

                        if readsChanges then
                            whole
                        else
                            { whole with Value = $"{{'v':{value}}}" }

                    feed.Send [ change 0 before old 1 ]
                    feed.Send [ change 1 after same 2; change 0 after other 3 ]
                    Expect.equal (feed.Rows "v") [ "2"; "3" ] $"{old} as {same}")

        forFormats "flattened keys of different source tables stay apart" (fun kind ->
            let feed = Feed(kind, false)

            feed.Send [
                for name in [ "eu"; "us" ] do
                    let key =
                        (enveloped [ "id", "'int32'" ] "{'id':1}").Replace("'fields'", $"'name':'{name}.Key','fields'")

                    { keyed 1 $"{{'v':'{name}'}}" with Key = key }
            ]

            Expect.equal (feed.Rows "v") [ "eu"; "us" ] "the rows")

        forFormats "rows that were indexed by a timestamp's spelling are still matched" (fun kind ->
            let feed = Feed kind

            for zeros in 0..4 do
                feed.Send [
                    { event "c" 0 "{'v':1}" with Key = "{'id':'2024-01-01T00:00:00.1" + String('0', zeros) + "Z'}" }
                ]

            feed.Send [ withKey (timeOf "string" "ZonedTimestamp") "'2024-01-01T00:00:00.100000Z'" 2 ]
            Expect.equal (feed.Rows "v") [ "2" ] "the rows")

        forFormats "the source's position orders the changes of different partitions" (fun kind ->
            let first = from 1 "u" 1 1 "'lsn':50,'ts_ms':50" 50
            let binlog = from 1 "u" 1 1 "'file':'bin.000010','pos':4" 0

            for name, changes, expected in
                [
                    "a late change", [ first; { from 0 "u" 1 2 "'lsn':40,'ts_ms':40" 40 with TimeMs = 2000L } ], "1"
                    "a replay", [ first; from 0 "u" 1 2 "'lsn':40,'ts_ms':40" 60 ], "1"
                    "a late snapshot", [ first; from 0 "r" 1 2 "'lsn':40,'ts_ms':60" 40 ], "1"
                    "a late delete", [ first; from 0 "d" 1 2 "'lsn':40" 40; { keyed 1 null with TimeMs = 2000L } ], "1"
                    "a slow clock", [ first; from 0 "u" 1 2 "'lsn':60,'ts_ms':60" 40 ], "2"
                    "a failover", [ first; from 0 "u" 1 2 "'lsn':7,'ts_ms':60" 60 ], "2"
                    "one partition", [ first; from 1 "u" 1 2 "'lsn':40,'ts_ms':40" 40 ], "2"
                    "an older binlog", [ binlog; from 0 "u" 1 2 "'file':'bin.000009','pos':900" 0 ], "1"
                    "no position", [ first; { event "u" 1 "{'v':2}" with TimeMs = 900L } ], "1"
                ] do
                expectAfter kind "v" changes [ expected ] name)

        forFormats "an older change in another partition does not revive a deleted row" (fun kind ->
            let at partition op lsn =
                from partition op 1 lsn $"'lsn':{lsn}" 0

            let deleted = [ at 0 "c" 1; at 1 "d" 5; { keyed 1 null with Partition = 1 } ]
            expectAfter kind "v" (deleted @ [ at 0 "d" 2; at 0 "c" 3 ]) [] "older changes"
            expectAfter kind "v" (deleted @ [ from 1 "d" 2 0 "'lsn':9" 0; at 0 "c" 6 ]) [ "6" ] "a newer change"
            expectAfter kind "v" [ at 0 "c" 1; at 1 "t" 5; at 2 "t" 2; at 0 "c" 3 ] [] "two truncations")

        forFormats "an unreadable event leaves its row, and is a problem until the row is repaired" (fun kind ->
            let feed = Feed kind
            feed.Send [ for id in 1..3 -> event "c" id "{'v':'old'}" ]
            feed.Send [ for id in 1..4 -> keyed id "?" ]
            feed.Lake.Clock.Now <- feed.Lake.Clock.Now.AddDays 9.0
            Expect.isTrue (wait (feed.Table.MaintainAsync none)) "the sweep"
            Expect.equal (feed.Rows "v") [ "old"; "old"; "old" ] "the rows"

            for change, expected in
                [
                    event "u" 1 $"{{'v':'{placeholder}'}}", "count: 4, first at partition 0, offset 3"
                    event "u" 1 "{'v':'new'}", "count: 3, first at partition 0, offset 4"
                    keyed 2 null, "count: 2,"
                    from 0 "t" 0 0 "" 0, "^$"
                ] do
                feed.Send [ change ]
                Expect.isMatch feed.Table.RowProblem expected "the problem")

        forFormats "stale rows stay a problem if they are too many, or their list is corrupt" (fun kind ->
            for count, corrupts in [ 129, false; 1, true ] do
                let feed = Feed kind
                feed.Send [ for id in 1..count -> keyed id "?" ]

                for path in List.ofSeq feed.Lake.Paths do
                    if corrupts && path.Contains "_tansu_work" then
                        feed.Lake[path] <- Array.rev feed.Lake[path]

                feed.Send [ for id in 1..count -> event "c" id "{'v':1}" ]
                Expect.stringContains feed.Table.RowProblem "cannot be tracked (count: 1)" "the problem")

        forFormats "recorded events of Debezium give the source's rows, and report an omitted array" (fun kind ->
            let events, columns =
                recordedEvents (), "price,born,paid,body,scores,stock,kafka_rest"

            let large, report =
                "[" + String.concat "," (List.replicate 260 "1") + "]", $"{{'/scores':'{placeholder}'}}"

            let rowsWith (scores: string) =
                List.sort [
                    $"-0.01|-1|253402300799999999|{String('x', 2100)}|||"
                    $"-0.01||||{scores}||{report}"
                    "3.00|||||7|"
                ]

            // The last three records change the key of the row with the large array.
            expectAfter kind columns events[.. events.Length - 4] (rowsWith large) "the array is kept"
            expectAfter kind columns events (rowsWith "") "a new key has no previous array"
            let moved = List.last events
            let update = { moved with Value = moved.Value.Replace("\"op\":\"c\"", "'op':'u'"); Headers = [] }
            expectAfter kind columns (events @ [ update ]) (rowsWith "") "the report outlasts an update"
            let full = { update with Value = update.Value.Replace("\"before\":null", "'before':{}") }
            expectAfter kind "kafka_rest" (events @ [ full ]) [ ""; ""; "" ] "a full identity makes the null certain")

        forFormats "a truncation removes only the older rows of its own table" (fun kind ->
            let at partition op lsn (table: string) =
                from partition op lsn lsn $"'schema':'s','table':'{table}','lsn':{lsn}" 0

            let routed (value: int) (table: string) = {
                event "c" 0 $"{{'v':{value}}}" with
                    Key = $"{{'__dbz__physicalTableIdentifier':'shop.s.{table}'}}"
            }

            let changes = [
                routed 8 "eu"
                routed 9 "us"
                at 1 "c" 1 "eu"
                at 0 "c" 2 "us"
                at 1 "c" 6 "eu"
                at 0 "t" 5 "eu"
                at 2 "c" 3 "eu"
                at 2 "c" 4 "us"
                at 2 "c" 7 "eu"
            ]

            expectAfter kind "v" changes [ "2"; "4"; "6"; "7"; "9" ] "the rows")

        forFormats "a truncation that a failover has lost hides no row" (fun kind ->
            let feed, row = Feed kind, from 1 "c" 1 1 "'lsn':1" 0
            feed.Send [ row; from 0 "t" 0 0 "'lsn':2" 0 ]

            Expect.isTrue
                (wait (feed.Table.RewindAsync((fun index -> struct (0L, int64 index)), 0L, none)))
                "the rewind"

            feed.Send [ row ]
            Expect.equal (feed.Rows "v") [ "1" ] "the rows")

        forFormats "partitions that lag at random give the source's rows" (fun kind ->
            let random, feed = Random(int Check.seed), Feed kind
            let lags = Array.init 3 (fun _ -> random.Next 200)
            let changes = [ for lsn in 1..600 -> lsn, random.Next 3, random.Next 150 ]

            changes
            |> List.sortBy (fun (lsn, partition, _) -> lsn + lags[partition])
            |> List.map (fun (lsn, partition, id) ->
                from partition (if lsn = 300 then "t" else "u") id lsn $"'lsn':{lsn}" 0)
            |> List.chunkBySize 170
            |> List.iter feed.Send

            let newest = changes[300..] |> List.rev |> List.distinctBy (fun (_, _, id) -> id)
            Expect.equal (feed.Rows "v") (List.sort [ for lsn, _, _ in newest -> string lsn ]) "the rows")

        forFormats "an unchanged TOAST value of any type keeps its previous value" (fun kind ->
            let bytes = Text.Encoding.ASCII.GetBytes placeholder
            let arrayOf (item: string) = $"'array','items':{{'type':'{item}'}}"

            for field, value, unchanged in
                [
                    "'string'", "'long'", $"'{placeholder}'"
                    "'bytes'", "'AAE='", $"'{Convert.ToBase64String bytes}'"
                    arrayOf "string", "['a',null,'b']", $"['{placeholder}']"
                    arrayOf "int32", "[1,2]", "[" + String.concat "," (Array.map string bytes) + "]"
                    "'map','keys':{'type':'string'},'values':{'type':'string'}",
                    "{'a':'b'}",
                    $"{{'{placeholder}':'{placeholder}'}}"
                ] do
                let changes = [
                    for n, v in List.indexed [ value; unchanged; unchanged ] ->
                        typed [ "n", "'int32'"; "v", field ] 1 $"{{'n':{n},'v':{v}}}"
                ]

                expectAfter kind "n,v,kafka_rest" changes [ "2|" + value.Trim(''') + "|" ] field)

        forFormats "a TOAST value without a previous row is null, and is reported" (fun kind ->
            let feed = Feed kind
            feed.Send [ event "c" 1 "{'v':'deleted'}" ]
            feed.Send [ event "d" 1 "null"; event "c" 1 $"{{'v':'{placeholder}','l':[]}}" ]
            Expect.equal (feed.Rows "v,kafka_rest") [ $"|{{'/l':[],'/v':'{placeholder}'}}" ] "the row"
            Expect.stringContains feed.Table.RowProblem "did not send them (count: 1," "the problem"
            feed.Send [ event "u" 1 $"{{'v':'{placeholder}'}}" ]
            Expect.stringContains feed.Table.RowProblem "count: 1, first at partition 0, offset 3" "still missing"
            feed.Send [ event "u" 1 "{'v':'sent'}" ]
            Expect.isEmpty feed.Table.RowProblem "after the repair")

        forFormats "random updates with TOAST values give the source's rows, with or without the envelope" (fun kind ->
            for readsChanges in [ true; false ] do
                let random, feed = Random(int Check.seed), Feed(kind, readsChanges)
                let source = Collections.Generic.Dictionary<int, string list>()

                for round in 1..8 do
                    feed.Send [
                        for _ in 0 .. random.Next 200 do
                            let id = random.Next 100
                            let keeps = List.init 2 (fun _ -> source.ContainsKey id && random.Next 3 = 0)

                            source[id] <-
                                keeps
                                |> List.mapi (fun i keep -> if keep then source[id][i] else $"t{random.Next()}")

                            let sent i =
                                if keeps[i] then placeholder else source[id][i]

                            let row = $"{{'a':'{sent 0}','b':'{sent 1}','c{random.Next round}':1}}"

                            if random.Next 10 = 0 && source.Remove id then keyed id null
                            elif readsChanges then event "u" id row
                            else keyed id row
                    ]

                    Expect.equal
                        (feed.Rows "a,b")
                        (List.sort [ for row in source.Values -> String.concat "|" row ])
                        "the rows"

                    Expect.isTrue (wait (feed.Table.MaintainAsync none)) "the maintenance")

        forFormats "flattened rows get the types of their envelope, and a null deletes" (fun kind ->
            let feed, wrap = Feed(kind, false), enveloped [ "price", decimalOf 8 2 ]
            feed.Send [ for id in 1..3 -> keyed id (wrap "{'price':'A+c='}") ]
            feed.Send [ keyed 2 (wrap "null"); keyed 3 "null" ]
            Expect.equal (feed.Rows "price") [ "9.99" ] "the rows")

        forFormats "a table that has the envelope's parts as columns keeps them" (fun kind ->
            let feed, wrap = Feed(kind, false), enveloped [ "v", "'int32'" ]
            feed.Send [ keyed 1 "{'schema':{'fields':[{'field':'v'}]},'payload':{'v':1}}" ]
            feed.Send [ keyed 1 (wrap "null"); keyed 2 (wrap "{'v':2}") ]
            Expect.equal (feed.Rows "payload,v") [ "{'v':2}|" ] "the rows")
    ]
    |> Tier.ci
