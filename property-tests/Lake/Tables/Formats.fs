/// The metadata as readers need it, the commits of other programs, and metadata that must not be followed.
module Tansu.PropertyTests.Lake.Formats

open System
open System.IO
open System.IO.Compression
open System.Text
open System.Text.Json.Nodes
open Expecto
open Tansu.Lake
open Tansu.Lake.Iceberg
open Tansu.Schemas.Avro
open Tansu.PropertyTests.Lake.MemoryLake
open Tansu.PropertyTests.Lake.TableRig

let private textOf (lake: Lake) path = Encoding.UTF8.GetString lake[path]

let private put (lake: Lake) path (text: string) =
    lake[path] <- Encoding.UTF8.GetBytes text

/// Lets the texts here use single quotes.
let private json (text: string) = text.Replace(''', '"')

/// Two commits, between which the column `id` becomes a long.
let private written kind =
    let lake = Lake()
    let writer = Writer(lake, kind, settingsOf kind false)
    writer.Commit [ order 0 7L lake.Clock.Now "k" None, null ] |> ignore

    writer.Commit [ order 0 8L (lake.Clock.Now.AddDays 1.0) "k" (Some "eu"), null ]
    |> ignore

    lake

let private recordsOf (lake: Lake) (url: obj) =
    List.ofSeq (AvroFileReader(lake[(string url).Substring "s3://bucket/lake/".Length]).Records())

/// Tables of the broker of 40 records each, in which pyiceberg and delta-rs have then deleted the row 7. The first has
/// also added a column and a tag, and expired the snapshots. The second has compacted, vacuumed and made a checkpoint.
let private foreignTables () =
    let lake = Lake "file:///tmp/warehouse"

    use archive =
        ZipFile.OpenRead(Path.Combine(__SOURCE_DIRECTORY__, "foreign-tables.zip"))

    for entry in archive.Entries do
        use content = new MemoryStream()
        entry.Open().CopyTo content
        lake[entry.FullName] <- content.ToArray()

    lake

let tests =
    testList "metadata" [
        testCase "manifests have each file's partition, and its bounds in the column's present type" (fun () ->
            let lake = written Iceberg
            let metadata = JsonNode.Parse(textOf lake "orders/metadata/v2.metadata.json")

            let snapshot = metadata["snapshots"].AsArray() |> Seq.last

            let found = [
                for manifest in recordsOf lake snapshot["manifest-list"] do
                    for entry in recordsOf lake manifest["manifest_path"] do
                        let file = entry.Need<AvroRecord> "data_file"

                        let bound =
                            file.Records "upper_bounds" |> Seq.find (fun pair -> pair.Number "key" = 9L)

                        let day = file.Need<AvroRecord>("partition").Number "kafka_day"
                        day, Convert.ToHexString(bound.Need<byte[]> "value")
            ]

            Expect.equal (List.sort found) [ 21915L, "0700000000000000"; 21916L, "0800000000000000" ] "the entries"

            Expect.stringContains
                (metadata["partition-specs"].ToJsonString())
                (json "[{'source-id':3,'field-id':1000,'name':'kafka_day','transform':'day'}]")
                "the spec")

        testCase "a Delta commit has the offset, and each file's partition and statistics" (fun () ->
            let actions = [
                for line in (textOf (written Delta) "orders/_delta_log/00000000000000000001.json").Trim().Split '\n' ->
                    JsonNode.Parse line
            ]

            let only (name: string) =
                actions
                |> List.map (fun action -> action[name])
                |> List.filter (isNull >> not)
                |> List.exactlyOne

            let add = only "add"

            let mark =
                json "{'appId':'tansu.offset.01010101010101010101010101010101.0','version':9}"

            Expect.equal ((only "txn").ToJsonString()) mark "the mark"
            Expect.equal (add["partitionValues"].ToJsonString()) (json "{'kafka_day':'2030-01-02'}") "the partition"
            Expect.stringStarts (string add["path"]) "kafka_day=2030-01-02/tansu-1-" "the path"

            Expect.stringContains
                (string add["stats"])
                (json "'kafka_offset':8,'kafka_timestamp':'2030-01-02T00:00:00.000Z','id':8,'kafka_type':'Order',"
                 + json "'region':'eu'}")
                "the bounds")

        testCase "upserts and upkeep go on after the commits of pyiceberg and delta-rs" (fun () ->
            for kind, name in [ Iceberg, "iceberg"; Delta, "delta" ] do
                let lake = foreignTables ()
                let topic = Guid "00000000-0000-0000-0000-000000000001"

                let settings =
                    TableSettings(name, topic, (settingsOf kind true).Format, IsUpsert = true)

                let writer = Writer(lake, kind, settings)
                Expect.equal writer.Table.NextOffsets[0] 40L $"{name}: the offset"
                let before = rowsOf lake kind name
                let kept = column "id" before
                Expect.isFalse (List.contains 7L kept) $"{name}: the deleted row"

                // The record at the offset 1 has this key.
                for offset in 40L .. 51L do
                    Expect.isTrue (writer.Commit [ order 0 offset lake.Clock.Now "key-761" None, null ]) "the commit"
                    lake.Clock.Now <- lake.Clock.Now.AddDays 1.0
                    writer.Maintain()

                Expect.equal
                    (column "id" (rowsOf lake kind name))
                    (List.except [ 1L ] kept @ [ 51L ])
                    $"{name}: the rows"

                if kind = Iceberg then
                    let head = textOf lake "iceberg/metadata/version-hint.text"
                    let metadata = JsonNode.Parse(textOf lake $"iceberg/metadata/v{head}.metadata.json")
                    Expect.equal (metadata["snapshots"].AsArray().Count) 2 "the tagged snapshot and the newest")

        testCase "no path in the metadata is followed out of the table's folder" (fun () ->
            let outside = [
                "s3://other/lake/orders/secret"
                "s3://bucket/lake/orders-secret/x"
                "s3://bucket/lake/orders/../secret"
                "/secret"
            ]

            let expectRefused lake kind =
                let requests = ResizeArray()
                let writer = Writer(lake, kind, settingsOf kind false, requests.Add)
                let refusal = refusalOf writer.Maintain
                Expect.stringContains refusal "references a file outside" "the refusal"
                Expect.isFalse (String.Join(' ', refusal, String.Concat requests).Contains "secret") "the requests"

            for url in outside do
                let lake = written Iceberg
                let metadata = JsonNode.Parse(textOf lake "orders/metadata/v2.metadata.json")
                let snapshot = metadata["snapshots"].AsArray() |> Seq.last
                snapshot["manifest-list"] <- JsonValue.Create url
                put lake "orders/metadata/v3.metadata.json" (metadata.ToJsonString())
                expectRefused lake Iceberg

            for url in
                outside
                @ [ "../secret"; "%2E%2E/secret"; "a%2F..%2F..%2Fsecret"; "..%5Csecret" ] do
                let lake = written Delta
                let add = json ("{'add':{'path':'" + url + "','size':1,'partitionValues':{}}}")
                put lake "orders/_delta_log/00000000000000000002.json" add
                expectRefused lake Delta)

        testCase "a table with a feature that the broker lacks, or with damaged metadata, is refused" (fun () ->
            let upgraded =
                (textOf (written Iceberg) "orders/metadata/v2.metadata.json")
                    .Replace(json "'format-version':2", json "'format-version':3")

            let vectors = json "{'protocol':{'minReaderVersion':3,'minWriterVersion':7}}"

            for kind, text, reason in
                [
                    Iceberg, upgraded, "version 2"
                    Iceberg, "{}", "cannot be read"
                    Delta, vectors, "table feature"
                    Delta, "{", "cannot be read"
                ] do
                let lake = written kind

                let next =
                    if kind = Delta then
                        "_delta_log/00000000000000000002.json"
                    else
                        "metadata/v3.metadata.json"

                put lake $"orders/{next}" text
                let refusal = refusalOf (fun () -> Writer(lake, kind, settingsOf kind false).Table)
                Expect.stringContains refusal reason "the refusal")
    ]
