/// Tables that are larger than a commit's memory: the key index, deletion vectors, and many partitions.
module Tansu.PropertyTests.Lake.Sizes

open System
open System.Collections.Generic
open System.Text
open System.Text.Json.Nodes
open Expecto
open Tansu.Lake
open Tansu.Lake.Columns
open Tansu.Lake.Tables
open Tansu.PropertyTests
open Tansu.PropertyTests.Lake.MemoryLake
open Tansu.PropertyTests.Lake.TableRig

let private settingsWith kind isUpsert usesVectors (kibibytes: int64) =
    let usual = settingsOf kind isUpsert

    TableSettings(
        usual.Name,
        usual.TopicId,
        usual.Format,
        IsUpsert = isUpsert,
        UsesDeletionVectors = usesVectors,
        AddsDeletionVectors = usesVectors,
        MemoryBytes = kibibytes * 1024L
    )

/// A topic with upserts that knows the rows which its table must have.
type private Topic(kind) =
    let lake = Lake()
    let newest = Dictionary<int, int64>()
    let requests = ResizeArray<string>()
    let mutable next = 0L

    member _.Lake = lake
    member _.Requests = requests
    member val Settings = settingsWith kind true true 128L with get, set

    /// The number of days over which the rows are spread.
    member val Days = 1L with get, set

    /// Commits a record for each key, by a new writer. A negative number is a tombstone of its key.
    member this.Commit(keys: int list) =
        let records = ResizeArray<KafkaRecord * string>()

        for key in keys do
            if key < 0 then
                newest.Remove -key |> ignore
                records.Add((KafkaRecord(0, next, 0L, bytesOf (string -key), Nullable(), ReadOnlyMemory.Empty), null))
            else
                newest[key] <- next
                records.Add((order 0 next (lake.Clock.Now.AddDays(float (next % this.Days))) (string key) None, null))

            next <- next + 1L

        requests.Clear()
        Expect.isTrue (Writer(lake, kind, this.Settings, requests.Add).Commit records) "the commit"

    member this.Maintain() =
        lake.Clock.Now <- lake.Clock.Now.AddMinutes 20.0
        Writer(lake, kind, this.Settings).Maintain()

    member this.Check(message: string) =
        let expected = List.ofSeq (Seq.sort newest.Values)
        Expect.equal (column "kafka_offset" (rowsOf lake kind "orders")) expected message
        Expect.equal (Writer(lake, kind, this.Settings).Table.Status.Rows) (int64 newest.Count) $"{message}: the status"

let private pathsWith (part: string) (lake: Lake) =
    lake.Paths |> List.filter _.Contains(part)

let private version (number: int) =
    "orders/_delta_log/" + number.ToString "D20" + ".json"

let private ofUpserts = [
    testCase "keys are hashed as by OpenSSL's SipHash" (fun () ->
        let hash = SipHash.Of("a key of 17 bytes", 7L)
        Expect.equal (hash.ToString "X32") "DBB931221E09B8B04D0147B76C681519" "the hash")

    forSome [ Iceberg; Catalog; Delta ] "random upserts leave the newest row of each key" (fun kind ->
        let topic, random = Topic kind, Random(int (Check.seed % 1_000_000UL))

        for round in 0..13 do
            topic.Days <- if round % 5 = 4 then 9L else 1L

            topic.Commit [
                for _ in 1 .. (if round % 7 = 0 then 2500 else random.Next(1, 300)) ->
                    match random.Next 10 with
                    | 0 -> -random.Next(1, 12_000)
                    | 1 -> 1
                    | _ -> random.Next(1, 12_000)
            ]

            if round % 3 = 1 then
                topic.Maintain()
                topic.Check $"round {round}")

    forSome
        [ Iceberg; Delta ]
        "an upsert reads no data file and a small part of the index, also after upkeep"
        (fun kind ->
            let topic = Topic kind
            topic.Commit [ 1..10_000 ]
            topic.Maintain()
            topic.Commit [ 5; -3000; 20_000 ]
            let reads = topic.Requests.FindAll(fun request -> request.StartsWith "read")
            Expect.isEmpty (reads.FindAll(fun read -> read.EndsWith ".parquet")) "data files"
            Expect.isLessThan reads.Count 12 "all reads"
            Expect.isLessThan (pathsWith "_tansu_work" topic.Lake).Length 45 "sweeping leaves only the index"
            topic.Check "the rows")

    forSome [ Iceberg; Delta ] "an index with a lost or damaged file is built again" (fun kind ->
        for index in 0..3 do
            for isLost in [ true; false ] do
                let topic = Topic kind
                topic.Commit [ 1..700 ]
                topic.Maintain()
                let path = (pathsWith "_tansu_work" topic.Lake)[index]

                if isLost then
                    topic.Lake.Files(ignore).DeleteAsync(path, none).Wait()
                else
                    topic.Lake[path] <- topic.Lake[path] |> Array.mapi (fun at b -> if at % 50 = 9 then ~~~b else b)

                topic.Commit [ 1..7..700 ]
                topic.Check path)

    forSome [ Iceberg; Delta ] "an upsert replaces all rows that a writer without the index has added" (fun kind ->
        let topic = Topic kind
        topic.Commit [ 1..600 ]
        topic.Settings <- settingsWith kind false true 128L
        topic.Commit(List.replicate 1500 7 @ [ 601..900 ])
        topic.Settings <- settingsWith kind true true 128L
        topic.Commit [ 8 ]
        topic.Commit [ 7; 900 ]
        topic.Check "the rows")
]

let private ofDelta = [
    testCase
        "a Delta table that began with deletion vectors, or asks for them, has them while its setting allows"
        (fun () ->
            let both, usual = [ true; false ], settingsOf Delta true

            for asks, (atFirst, later) in List.allPairs both (List.allPairs both both) do
                let topic = Topic(Delta, Settings = settingsWith Delta true atFirst 128L)
                topic.Commit [ 1..500 ]
                topic.Commit [ 1 ]

                topic.Settings <-
                    TableSettings(
                        usual.Name,
                        usual.TopicId,
                        usual.Format,
                        IsUpsert = true,
                        UsesDeletionVectors = later,
                        AddsDeletionVectors = asks,
                        MemoryBytes = usual.MemoryBytes
                    )

                topic.Commit [ 3 ]
                topic.Commit [ 2 ]

                let marked =
                    filesOf topic.Lake Delta "orders"
                    |> List.filter (fun file -> not (isNull file.Vector))

                Expect.hasLength marked (if later && (atFirst || asks) then 1 else 0) "files with vectors"

                Expect.equal
                    (Encoding.UTF8.GetString(topic.Lake[version 0]).Contains "deletionVectors")
                    atFirst
                    "the feature"

                Expect.equal
                    (Encoding.UTF8.GetString(topic.Lake[version 2]).Contains "readerFeatures")
                    (later && asks && not atFirst)
                    "the feature comes later"

                topic.Maintain()

                Expect.isLessThanOrEqual
                    (pathsWith "deletion_vector_" topic.Lake).Length
                    marked.Length
                    "after sweeping"

                topic.Check "the rows")

    testCase "large Delta commits get a checkpoint before upkeep is due" (fun () ->
        let lake = Lake()
        let writer = Writer(lake, Delta, settingsWith Delta false false 16_384L)

        for first, last, checkpoints in [ 0L, 0L, 0; 1L, 600L, 1; 601L, 601L, 1 ] do
            writer.Commit [
                for day in first..last -> order 0 day (lake.Clock.Now.AddDays(float day)) "k" None, null
            ]
            |> ignore

            writer.Maintain()
            Expect.hasLength (pathsWith ".checkpoint." lake) checkpoints $"after offset {last}")

    testCase "a damaged deletion vector is refused" (fun () ->
        let topic = Topic Delta
        topic.Commit [ 1..500 ]
        topic.Commit [ 1 ]
        let content = topic.Lake[List.exactlyOne (pathsWith "deletion_vector_" topic.Lake)]
        content[content.Length - 6] <- 9uy
        Expect.stringContains (refusalOf (fun () -> topic.Commit [ 2 ])) "deletion vector is corrupt" "the refusal")

    testCase "deletion vectors are read as lists, bits and ranges" (fun () ->
        let read (content: byte[]) =
            let rows = RowSet 300_000
            RoaringBitmap.Read(ReadOnlySpan content, rows)
            List.ofSeq rows.Positions

        let rows, positions =
            RowSet 300_000, [ 0..2..8190 ] @ [ 65_536..2..73_728 ] @ [ 299_999 ]

        positions |> List.iter (fun position -> rows.Add(int64 position))
        Expect.equal (read (RoaringBitmap.Write rows)) positions "lists and bits"

        let ranges =
            "D1D33964010000000000000000000000"
            + "3B300000"
            + "01"
            + "01000900"
            + "010005000900"

        Expect.equal (read (Convert.FromHexString ranges)) [ 65_541..65_550 ] "ranges")

    testCase "a Delta commit that another program overwrites at once counts as lost" (fun () ->
        for extraBytes in [ 0; 1 ] do
            let lake, settings, isDone = Lake(), settingsOf Delta false, ref false
            Writer(lake, Delta, settings).Step(2, 0.0)

            let gate _ =
                if not isDone.Value && List.contains (version 1) lake.Paths then
                    isDone.Value <- true
                    let foreign = """{"commitInfo":{}}""".PadRight(lake[version 1].Length + extraBytes)
                    lake[version 1] <- Encoding.UTF8.GetBytes foreign

            Writer(lake, Delta, settings, gate).Steps(2, 2, 0.0)
            expectWhole lake Delta settings "after the next commit")

    testCase "a Delta table whose offsets Spark would drop, or has dropped, is refused" (fun () ->
        for before, after, advice in
            [
                "\"configuration\":{",
                "\"configuration\":{\"delta.setTransactionRetentionDuration\":\"1 day\",",
                "unset"
                "\"txn\"", "\"gone\"", "move the folder aside"
            ] do
            let topic = Topic Delta
            topic.Commit [ 1 ]
            let text = Encoding.UTF8.GetString(topic.Lake[version 0])
            topic.Lake[version 0] <- Encoding.UTF8.GetBytes(text.Replace(before, after))
            Expect.stringContains (refusalOf (fun () -> topic.Commit [ 2 ])) advice "the refusal")

    testCase "only a Delta commit in append mode is a blind append" (fun () ->
        for isUpsert in [ true; false ] do
            let topic = Topic(Delta, Settings = settingsWith Delta isUpsert true 128L)
            topic.Commit [ 1 ]

            let first =
                JsonNode.Parse(Encoding.UTF8.GetString(topic.Lake[version 0]).Split('\n')[0])

            Expect.equal (first["commitInfo"].["isBlindAppend"].GetValue<bool>()) (not isUpsert) "the mark")
]

let private ofSharing = [
    forKinds "shuffled days get one file each, also through a change of the schema" (fun kind ->
        let lake, random = Lake(), Random 1
        let writer = Writer(lake, kind, settingsWith kind false false 1024L)

        let days =
            Array.init 20_000 (fun _ -> lake.Clock.Now.AddDays(float (random.Next 300)))

        let records = [
            for offset, day in Array.indexed days ->
                order 0 (int64 offset) day "k" (if offset < 9000 then None else Some "eu"), null
        ]

        Expect.isTrue (writer.Commit records) "the commit"
        let times = [ for file in filesOf lake kind "orders" -> file.Times.ToTuple() ]
        Expect.hasLength times 300 "the files"
        Expect.all times (fun (lower, upper) -> lower.Value = upper.Value) "each file has one day"
        Expect.equal (column "id" (rowsOf lake kind "orders")) [ 0L .. 19_999L ] "the rows")

    testCase "small work waits only for small work, and large work only for large work" (fun () ->
        use memory = new TableMemory(1)
        let claims = Array.init 4 (fun _ -> MemoryClaim memory)
        let large = [ for claim in claims[..1] -> claim.ExpectAsync(Int64.MaxValue, none) ]
        let small = [ for claim in claims[2..] -> claim.EnterAsync none ]
        Expect.equal [ for task in large @ small -> task.IsCompleted ] [ true; false; true; false ] "at first"
        claims[0].Exit()
        claims[2].Exit()
        Expect.isTrue (small[1].Wait 60_000) "the next small work"
        Expect.isTrue claims[1].IsWaiting "large work keeps its place"
        claims[0].Release()
        Expect.isTrue (large[1].Wait 60_000) "the next large work")
]

let tests = testList "sizes" (ofUpserts @ ofDelta @ ofSharing) |> Tier.ci
