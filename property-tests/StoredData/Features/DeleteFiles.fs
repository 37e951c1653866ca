/// Writes and continues change tables with deletes in every form: Iceberg's position deletes, Delta's deletion vectors,
/// and the work files of recent and older deleted keys.
module Tansu.PropertyTests.StoredData.DeleteFiles

open System
open System.IO
open System.Threading.Tasks
open Expecto
open Tansu.Codec.Records
open Tansu.PropertyTests.CommandLine
open Tansu.PropertyTests.StoredData.Archives
open Tansu.PropertyTests.StoredData.Asking
open Tansu.PropertyTests.StoredData.Brokers
open Tansu.PropertyTests.StoredData.FeatureActs
open Tansu.PropertyTests.StoredData.TopicActs

/// Each topic is named after its table's format.
let private formats = [ "iceberg"; "delta" ]

let private lakeOf (home: Home) = Path.GetFullPath(pathIn home "../lake")
let private lakeFlags (home: Home) = [ "--lake-url"; $"file://{lakeOf home}" ]

/// Returns the key and value of a change event at this position of the source's log.
let private change (operation: string) (position: int) (id: int) (after: string) =
    $$"""{"id":{{id}} }""",
    $$"""{"op":"{{operation}}","before":null,"after":{{after}},"source":{"lsn":{{position}} } }"""

let private insert (position: int) (id: int) =
    change "c" position id $$"""{"id":{{id}} }"""

let private delete (position: int) (id: int) = change "d" position id "null"

/// Inserts a row of over 64 KiB, since a delete rewrites a smaller file. Parquet compresses each column by itself, so
/// equal columns are large in the table but small in the archive.
let private insertWide (position: int) (id: int) =
    let noise = Array.zeroCreate<byte> 6000
    Random(1).NextBytes noise
    let columns = [ for column in 1..12 -> $"\"c{column}\":\"{Convert.ToHexString noise}\"" ]
    change "c" position id $$"""{"id":{{id}},{{String.concat "," columns}} }"""

/// Produces the changes to each table, and checks its row count afterwards.
let private apply (ports: Ports) (partition: int) (changes: (string * string) list) (rows: int64) =
    task {
        use client = new DistantBroker(ports.Bootstrap)

        for topic in formats do
            let batch = RecordBatchBuilder()

            for key, value in changes do
                batch.Append(firstTimeMs, utf8 key, utf8 value, ReadOnlySpan.Empty)

            do! produce client null (place topic partition) (batch.Build()) :> Task

        for topic in formats do
            let! table = settledTable ports topic
            let counts = Running.number "rows" table, Running.number "deadLetters" table
            Expect.equal counts (rows, 0L) $"rows and dead letters of {table}"

        do! Running.succeed ports.Bootstrap [ "lake"; "status"; "--check" ] :> Task
    }

/// Writes the store and its lake. Returns the time at which the broker was killed, in milliseconds since 1970.
let play (program: Program) =
    task {
        // The smallest broker needs the fewest deletes to move them to a file of older keys.
        use real = program.Start([ "--memory-limit"; "192MiB" ] @ lakeFlags program.Home)
        use client = new DistantBroker(real.Bootstrap)
        let ports = { Bootstrap = real.Bootstrap; RegistryPort = 0 }
        let configs = [ "tansu.lake.schema=infer"; "tansu.lake.deletion.vectors=true" ]

        for format in formats do
            do! createTable real format (format, "cdc") configs

        do! apply ports 0 (insertWide 100 0 :: List.map (insert 100) [ 1..19 ]) 20L
        do! apply ports 0 (List.map (delete 300) (1 :: [ 1000..4100 ])) 19L
        do! apply ports 0 [ delete 300 2 ] 18L

        // Without the records, a later version cannot rebuild what it fails to read.
        for topic in formats do
            do! deleteRecords client (place topic 0) -1L

        real.Kill()
        return DateTimeOffset.UtcNow.ToUnixTimeMilliseconds()
    }

let private expectStored (home: Home) =
    let metadata =
        Directory.GetFiles(lakeOf home, "*.json", SearchOption.AllDirectories)
        |> Seq.map File.ReadAllText
        |> String.concat "\n"

    Expect.stringContains metadata "\"total-position-deletes\":\"2\"" "Iceberg's position deletes"
    // A vector's random name may contain braces.
    Expect.isMatch metadata "\"deletionVector\":.*\"cardinality\":2" "Delta's deletion vector"

    for list in [ "deleted-keys"; "delete-files" ] do
        Expect.isMatch metadata (list + @"\.count\\u0022:[1-9]") $"Iceberg's {list}"
        Expect.isMatch metadata $"{list}.count\",\"version\":[1-9]" $"Delta's {list}"

/// Checks that the lake has all forms of deletes, and that they stay in force.
let resume (serve: Sites.Serving) (home: Home) =
    expectStored home

    Sites.serving serve ([ "--storage-engine"; home.Engine ] @ lakeFlags home) (fun ports ->
        task {
            // The inserts precede the older delete of key 1 and the recent one of key 2, so only key 20 gets a row.
            do! apply ports 1 (List.map (insert 200) [ 1; 2; 20 ]) 19L
            // Ten deletes rewrite the first data file, which must not bring back its two deleted rows.
            do! apply ports 0 (List.map (delete 400) [ 3..12 ]) 9L
        })
