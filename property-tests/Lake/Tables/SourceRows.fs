/// A table of change events equals its source, or its status says why not.
module Tansu.PropertyTests.Lake.SourceRows

open System
open Expecto
open Tansu.PropertyTests
open Tansu.PropertyTests.Lake.TableRig
open Tansu.PropertyTests.Lake.ChangeRig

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
    ]
