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
    ]
