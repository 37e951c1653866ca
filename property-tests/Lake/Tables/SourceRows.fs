/// A table of change events equals its source, or its status says why not.
module Tansu.PropertyTests.Lake.SourceRows

open System
open Expecto
open Tansu.PropertyTests
open Tansu.PropertyTests.Lake.TableRig
open Tansu.PropertyTests.Lake.ChangeRig

let private timeOf (kind: string) (name: string) =
    $"'{kind}','name':'io.debezium.time.{name}'"

let private withKey kind (id: string) (value: int) = {
    event "u" 0 $"{{'v':{value}}}" with
        Key = enveloped [ "id", kind ] $"{{'id':{id}}}"
}

let tests =
    testList "rows of the source" [
        forFormats "a wide decimal is exact text, unless its field already has a decimal column" (fun kind ->
            let exact = "150000000." + String('0', 30)

            for firstPrecision, expected in [ 65, exact + "|"; 38, $"|{{'/v':'{exact}'}}" ] do
                let feed = Feed kind
                feed.Send [ typed [ "v", decimalOf firstPrecision 30 ] 1 "{'v':5}" ]
                feed.Send [ typed [ "v", decimalOf 65 30 ] 1 "{'v':150000000}" ]
                Expect.equal (feed.Rows "v,kafka_rest") [ expected ] "the row")

        forFormats "dead letters and unfit values are a problem for a day, or while the table is empty" (fun kind ->
            let feed = Feed kind

            let problemAfter (hours: float) changes =
                feed.Send changes
                feed.Lake.Clock.Now <- feed.Lake.Clock.Now.AddHours hours
                feed.Table.RowProblem

            Expect.isMatch (problemAfter 99.0 [ keyed 1 "{}" ]) "dead letters.*1 so far" "an empty table"
            Expect.isEmpty (problemAfter 0.0 [ event "c" 1 "{'v':1}" ]) "with a row"
            let both = [ keyed 2 "{}"; typed [ "v", "'int32'" ] 1 "{'v':'x'}" ]
            Expect.isMatch (problemAfter 23.0 both) "2 so far.*1 so far.*kafka_rest" "within a day"
            Expect.isEmpty (problemAfter 2.0 [ event "d" 1 "null" ]) "after a day")

        forFormats "heartbeats, transaction markers, DDL and messages are skipped" (fun kind ->
            let feed = Feed kind

            feed.Send [
                keyed 1 (enveloped [ "ts_ms", "'int64'" ] "{'ts_ms':1}")
                keyed 1 "{'status':'BEGIN','id':'7:9','event_count':null,'data_collections':null,'ts_ms':1}"
                { keyed 1 "{'source':{},'databaseName':'shop','ddl':'DROP TABLE t'}" with Key = null }
                keyed 1 "{'op':'m','source':{},'message':{}}"
            ]

            let table = feed.Table
            Expect.equal (table.Status.Rows, table.Status.DeadLetters, table.RowProblem) (0L, 0L, "") "the status")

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
                let feed = Feed kind
                feed.Send [ withKey before old 1 ]
                feed.Send [ withKey after same 2; withKey after other 3 ]
                Expect.equal (feed.Rows "v") [ "2"; "3" ] $"{old} as {same}")

        forFormats "rows that were indexed by a timestamp's spelling are still matched" (fun kind ->
            let feed = Feed kind

            for zeros in 0..4 do
                feed.Send [
                    { event "c" 0 "{'v':1}" with Key = "{'id':'2024-01-01T00:00:00.1" + String('0', zeros) + "Z'}" }
                ]

            feed.Send [ withKey (timeOf "string" "ZonedTimestamp") "'2024-01-01T00:00:00.100000Z'" 2 ]
            Expect.equal (feed.Rows "v") [ "2" ] "the rows")
    ]
