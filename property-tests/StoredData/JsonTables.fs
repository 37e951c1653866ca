/// Writes the kinds of tables that format level 3 added: inferred columns, upserts by key fields, and change events.
module Tansu.PropertyTests.StoredData.JsonTables

open System
open System.Threading.Tasks
open Expecto
open Tansu.Codec.Records
open Tansu.PropertyTests.CommandLine
open Tansu.PropertyTests.EndToEnd.RealBroker
open Tansu.PropertyTests.StoredData.Asking
open Tansu.PropertyTests.StoredData.FeatureActs
open Tansu.PropertyTests.StoredData.TopicActs

let private tables = [
    for format, mode in tableKinds @ [ "iceberg", "cdc"; "delta", "cdc" ] -> $"{format}_{mode}_json", format, mode
]

/// Creates a topic for each format and mode.
let create (real: RealBroker) (ports: Ports) =
    task {
        for topic, format, mode in tables do
            if mode = "upsert" then
                let key = """{"type":"object","properties":{"id":{"type":"integer"}}}"""
                do! register ports $"{topic}-key" key ""","schemaType":"JSON" """ :> Task

            do! createTable real topic (format, mode) [ "tansu.lake.schema=infer" ]
    }

/// Updates row 0 and inserts row `round` in every table. Each round adds a column and uses the other partition, so an
/// update finds its row only by the key's fields.
let write (ports: Ports) (round: int) =
    task {
        use client = new DistantBroker(ports.Bootstrap)

        for topic, _, mode in tables do
            let batch = RecordBatchBuilder()

            for id in [ 0; round ] do
                let row = $$"""{"id":{{id}},"round{{round}}":true}"""
                let change = $$"""{"op":"u","before":null,"after":{{row}},"source":{} }"""
                let value = if mode = "cdc" then change else row
                batch.Append(firstTimeMs + int64 round, utf8 $$"""{"id":{{id}} }""", utf8 value, ReadOnlySpan.Empty)

            do! produce client null (place topic (round % 2)) (batch.Build()) :> Task
    }

/// Waits until the tables have caught up, and checks that they hold the rows of this many rounds.
let expectRounds (ports: Ports) (rounds: int) =
    task {
        for topic, _, mode in tables do
            let! table = settledTable ports topic
            let rows = if mode = "append" then 2 * rounds else rounds + 1
            let counts = Running.number "rows" table, Running.number "deadLetters" table
            Expect.equal counts (int64 rows, 0L) $"rows and dead letters of {topic} after {rounds} rounds"
    }
