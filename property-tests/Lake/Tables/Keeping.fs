/// Upserts, partitions, limits and upkeep, which are the same in all formats.
module Tansu.PropertyTests.Lake.Keeping

open System
open System.Collections.Generic
open Expecto
open Tansu.Lake
open Tansu.Lake.Columns
open Tansu.PropertyTests
open Tansu.PropertyTests.Lake.MemoryLake
open Tansu.PropertyTests.Lake.TableRig

let private settingsWith kind isUpsert partitionBy (retention: TimeSpan Nullable) =
    let plain = settingsOf kind isUpsert

    TableSettings(
        plain.Name,
        plain.TopicId,
        plain.Format,
        IsUpsert = isUpsert,
        PartitionBy = partitionBy,
        Retention = retention
    )

let private commit (writer: Writer) (records: KafkaRecord list) =
    Expect.isTrue (writer.Commit [ for record in records -> record, null ]) "the commit"

let private offsetsOf lake kind name =
    column "kafka_offset" (rowsOf lake kind name)

let tests =
    testList "rows and upkeep" [
        forModes "rows stay the same through a change of the schema, merging and expiry" (fun kind settings ->
            let lake = Lake()
            Writer(lake, kind, settings).Steps(12, 4, 3.0)
            expectWhole lake kind settings "after 12 commits")

        testCase "a few updates of a large Iceberg file take a delete file, and many rewrite it" (fun () ->
            let lake = Lake()
            let writer = Writer(lake, Iceberg, settingsOf Iceberg true)

            let update first last =
                commit writer [
                    for offset in first..last -> order 0 offset lake.Clock.Now $"{offset % 200L}" None
                ]

                [
                    for file in filesOf lake Iceberg "orders" do
                        for deletes in file.Deletes -> file.Rows, deletes.Rows
                ]

            Expect.isEmpty (update 0L 199L) "new keys"
            Expect.equal (update 200L 209L) [ 200L, 10L ] "ten updates"
            Expect.equal (update 210L 219L) [ 200L, 20L ] "one delete file replaces the other"
            Expect.isEmpty (update 220L 259L) "more than a quarter"
            Expect.equal (offsetsOf lake Iceberg "orders") [ 60L .. 259L ] "the rows")

        forKinds "a record without a key is a dead letter in upsert mode" (fun kind ->
            let lake = Lake()

            commit (Writer(lake, kind, settingsOf kind true)) [
                KafkaRecord(0, 0L, 0L, Nullable(), bytesOf "v", ReadOnlyMemory.Empty)
            ]

            let dead = rowsOf lake kind "orders~dead-letters" |> List.exactlyOne
            Expect.stringContains (string dead["reason"]) "no key" "the reason"
            Expect.isEmpty (rowsOf lake kind "orders") "the rows")

        forKinds "a commit with too many partitions ends early, and the next goes on there" (fun kind ->
            for isUpsert, count, hours in [ true, 50L, 24.0; false, 50L, 24.0 ] do
                let lake = Lake()
                let writer = Writer(lake, kind, settingsOf kind isUpsert)

                let commitFrom first =
                    commit writer [
                        for offset in first .. count - 1L ->
                            order 0 offset (lake.Clock.Now.AddHours(hours * float offset)) $"{offset}" None
                    ]

                    writer.Table.NextOffsets[0]

                let next = commitFrom 0L
                Expect.isLessThan next count "the first commit"
                Expect.equal (commitFrom next) count "the second commit"
                Expect.equal (offsetsOf lake kind "orders") [ 0L .. count - 1L ] "the rows")

        forKinds "a client's text is a partition's value, and never a path" (fun kind ->
            let lake = Lake()

            let writer =
                Writer(lake, kind, settingsWith kind false "region, month" (Nullable()))

            let regions = [
                ".."
                "../../x"
                "a=b/c%2F\\\n\""
                ""
                String('ü', 100)
                String('x', 257)
                String('x', 258)
            ]

            commit writer [
                yield order 0 0L lake.Clock.Now "k" None
                for i, name in List.indexed regions -> order 0 (int64 i + 1L) lake.Clock.Now "k" (Some name)
            ]

            let found = [
                for row in rowsOf lake kind "orders" do
                    if not (isNull row["region"]) then
                        string row["region"]
            ]

            Expect.equal (List.sort found) (List.sort regions) "the values"

            if kind = Plain then
                Expect.exists lake.Paths _.Contains($"={regions[4]}/") "a whole value for readers of paths"

            if kind = Plain || kind = Delta then
                let folders =
                    set [
                        for path in lake.Paths do
                            if path.Contains "=xxx" then
                                path.Split('/')[1]
                    ]

                Expect.hasLength folders 2 "long values stay apart"

            for path in lake.Paths do
                Expect.isMatch path @"^orders(~dead-letters)?(/\w[\w.=%-]{0,254}){1,3}$" "a path")

        forKinds "retention deletes old files, and old rows of other files a day later" (fun kind ->
            let lake = Lake()

            let writer =
                Writer(lake, kind, settingsWith kind false "none" (Nullable(TimeSpan.FromDays 7.0)))

            let aged offset days =
                order 0 offset (lake.Clock.Now.AddDays -days) "k" None

            commit writer [ aged 0L 7.5 ]
            commit writer [ aged 1L 7.5; aged 2L 1.0 ]
            writer.Maintain()
            Expect.equal (offsetsOf lake kind "orders") [ 1L; 2L ] "at first"
            lake.Clock.Now <- lake.Clock.Now.AddDays 1.0
            writer.Maintain()
            Expect.equal (offsetsOf lake kind "orders") [ 2L ] "a day later"
            lake.Clock.Now <- lake.Clock.Now.AddHours 2.0
            writer.Maintain()
            Expect.hasLength (lake.Paths |> List.filter _.EndsWith(".parquet")) 1 "the files after the history")

        forKinds "the files of other programs stay, however old they are" (fun kind ->
            let lake = Lake()
            let writer = Writer(lake, kind, settingsOf kind false)
            writer.Step(1, 0.0)
            let foreign = [ "orders/README.md"; "orders/data/part-0.parquet" ]
            foreign |> List.iter (fun path -> lake[path] <- [| 1uy |])

            for days in [ 2.0; 400.0 ] do
                lake.Clock.Now <- lake.Clock.Now.AddDays days
                writer.Maintain()
                Expect.equal (lake.Paths |> List.filter (fun path -> List.contains path foreign)) foreign "the files")

        forKinds "a topic that was created again begins at offset 0, after the earlier rows" (fun kind ->
            let lake, settings = Lake(), settingsOf kind false
            Writer(lake, kind, settings).Step(2, 0.0)

            let writer =
                Writer(lake, kind, TableSettings("orders", Guid.NewGuid(), settings.Format))

            writer.Step(1, 0.0)
            Expect.equal (offsetsOf lake kind "orders") [ 0L; 0L; 0L; 0L; 1L; 1L ] "the rows")

        forKinds "topics that share records make one row of each, whichever of them writes" (fun kind ->
            let lake, first = Lake(), settingsOf kind false

            let restored () =
                let origins = [| TableOrigin(first.TopicId, [| 3L; 3L |]) |]
                Writer(lake, kind, TableSettings("orders", Guid.NewGuid(), first.Format, Origins = origins))

            let upTo (endOffset: int64) (writer: Writer) =
                let next = writer.Table.NextOffsets.GetValueOrDefault 0

                writer.Commit [
                    for offset in next .. endOffset - 1L -> order 0 offset lake.Clock.Now "key" None, null
                ]
                |> ignore

            upTo 1L (Writer(lake, kind, first))
            upTo 2L (restored ())
            // The writer of the first topic wakes, and has records that the others lack.
            upTo 4L (Writer(lake, kind, first))
            upTo 5L (restored ())
            Expect.equal (offsetsOf lake kind "orders") [ 0L; 1L; 2L; 3L; 3L; 4L ] "two records have offset 3")

        forKinds "a folder with a table of another format is refused until that table is deleted" (fun kind ->
            let lake = Lake()
            Writer(lake, kind, settingsOf kind false).Step(1, 0.0)

            // An external catalog's metadata files are not in this lake.
            for other in (if kind = Catalog then [] else List.except [ kind ] kinds) do
                let refusal =
                    refusalOf (fun () -> Writer(lake, other, settingsOf other false).Table)

                Expect.stringContains refusal "another format or catalog" (string other)

            lake.Clear()
            Expect.isEmpty (Writer(lake, kind, settingsOf kind false).Table.NextOffsets) "the offsets")

        Tier.all (
            forSome [ Iceberg; Delta ] "a day of one commit a minute leaves tens of files" (fun kind ->
                let lake = Lake()
                let writer = Writer(lake, kind, settingsWith kind false "day" (Nullable()))
                let most = ref (0L, 0)

                for offset in 0L .. 1439L do
                    commit writer [ order 0 offset lake.Clock.Now "k" (Some "eu") ]
                    writer.Maintain()
                    lake.Clock.Now <- lake.Clock.Now.AddMinutes 1.0

                    most.Value <-
                        max (fst most.Value) writer.Table.Status.Files, max (snd most.Value) lake.Paths.Length

                Expect.equal (offsetsOf lake kind "orders") [ 0L .. 1439L ] "the rows"
                Expect.isLessThan (fst most.Value) 20L "the most files that a reader opens"
                Expect.isLessThan (snd most.Value) 120 "the most files in the folder, with those of the history")
        )
    ]
