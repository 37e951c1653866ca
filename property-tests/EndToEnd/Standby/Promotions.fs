/// A standby that is behind is promoted, while brokers, consumers and tables are ahead of it.
module Tansu.PropertyTests.EndToEnd.Promotions

open System
open Confluent.Kafka
open Expecto
open Tansu.PropertyTests
open Tansu.PropertyTests.CommandLine
open Tansu.PropertyTests.EndToEnd.FlagRig
open Tansu.PropertyTests.EndToEnd.RealBroker
open Tansu.PropertyTests.EndToEnd.StandbyScene

let private losing (isOldAway: bool) (scene: Scene) =
    let broker = scene.Start $"{bothStores} --node-lease-ms 3000"
    send broker [ "kept" ]

    use follower =
        ConsumerBuilder<Ignore, string>(
            Clients.configure (ConsumerConfig(GroupId = "unused", EnableAutoCommit = false)) broker.Process.Bootstrap
        )
            .SetLogHandler(fun _ _ -> ())
            .Build()

    follower.Assign(TopicPartitionOffset("t", Partition 0, Offset.Beginning))
    awaitStandby broker
    scene.Away [ "b", 0 ]
    send broker [ "lost 1"; "lost 2" ]
    expectNext follower [ "kept"; "lost 1"; "lost 2" ]
    let old = if isOldAway then [ "a", 0; "a", 1 ] else []

    reopening [ broker ] (fun () ->
        scene.Away(("b", 0) :: old)

        let isFenced =
            (Running.at "oldStoreIsClosed" (scene.Run "promote s3://test/b --yes")).GetBoolean()

        Expect.isFalse (isOldAway && isFenced) "a store that is away has no fence"
        scene.Away old)

    send broker [ "new 1"; "new 2"; "new 3" ]
    expectNext follower [ "new 1"; "new 2"; "new 3" ]
    Expect.equal (valuesAt broker) [ "kept"; "new 1"; "new 2"; "new 3" ] "the promoted cluster"
    scene.Away []
    Waiting.until "the old store is fenced" (fun () -> (ask broker "standby status").Contains "tansu standby lost")

    let lost =
        Running.at "partitions.0" (scene.Run "standby lost s3://test/a s3://test/b")

    Expect.equal (Running.number "firstOffset" lost, Running.number "lastOffset" lost) (1L, 2L) "the lost offsets"
    let reader = scene.Start "--storage-engine s3://test/a"
    Expect.stringContains reader.Process.Log "was fenced" "the old store's role"
    Expect.equal (valuesAt reader) [ "kept"; "lost 1"; "lost 2" ] "the old store"

/// Each format, with the package and the name of its own reader.
let private formats = [ "iceberg", "pyiceberg", "pyiceberg"; "delta", "deltalake", "datafusion" ]

let private modes = [ "append"; "upsert"; "cdc" ]
let private tables = [ for (format, _, _), mode in List.allPairs formats modes -> mode, format ]

/// Gives keys a value in all tables. An empty value deletes, and the key 0 stands for none.
let private write producer (records: (int * string) list) =
    for mode, format in tables do
        sendKeyed producer $"{mode}-{format}" [
            for key, value in records do
                let row = $"{{\"v\":\"{value}\"}}"

                let text =
                    if mode = "cdc" then
                        $"{{\"op\":\"u\",\"after\":{row}}}"
                    else
                        row

                (if key = 0 then "" else $"{{\"id\":{key}}}"), (if value = "" then "" else text)
        ]

let private awaitTables (broker: FlaggedBroker) (deadLetters: int64) =
    for mode, format in tables do
        let hasAll status =
            Lakes.is "lag" 0L status
            && (mode = "append" || Lakes.is "deadLetters" deadLetters status)

        Lakes.statusWhen broker.Process.Bootstrap $"{mode}-{format}" hasAll |> ignore

let private expectRows (lake: string) (appended: string list) (upserted: string list) =
    for format, package, reader in formats do
        let script = $"{Machine.repository}/property-tests/Lake/Readers/rows.py"

        let arguments =
            [ "-B"; "-E"; "-s"; script; reader; lake; "v" ]
            @ [ for mode in modes -> $"{mode}-{format}" ]

        let found =
            (shell $"{Machine.repository}/artifacts/{package}/bin/python" arguments "").Result

        let expected = [
            for mode in modes do
                for value in (if mode = "append" then appended else upserted) -> $"{mode}-{format}|{value}"
        ]

        Expect.sequenceEqual
            (Array.sort (found.Split('\n', StringSplitOptions.RemoveEmptyEntries)))
            (List.sort expected)
            reader

let private rewinding (scene: Scene) =
    List.iter Machine.need [ "pyiceberg"; "deltalake" ]
    let lake = $"{scene.Path}/lake"
    let old = scene.Start $"{bothStores} --lake-url file://{lake}"

    let create name mode format =
        let configs = [ $"={format}"; $".mode={mode}"; ".schema=infer"; ".commit.ms=100" ]
        tell old (String.concat " --config tansu.lake" ($"topic create {name}" :: configs))

    let writeAt broker records =
        use producer = producerOf broker (ProducerConfig(EnableIdempotence = true))
        write producer records

    let awaitProblem (broker: FlaggedBroker) (text: string) =
        Lakes.statusWhen broker.Process.Bootstrap "append-delta" (fun status -> (string status).Contains text)
        |> ignore

    tables
    |> List.iter (fun (mode, format) -> create $"{mode}-{format}" mode format)

    create "t" "append" "parquet"
    writeAt old [ 1, "one"; 2, "two"; 3, "three"; 0, "keyless" ]
    use producer = inTransaction old
    write producer [ 3, "aborted" ]
    writeAt old [ 4, "four" ]
    awaitStandby old
    scene.Away [ "b", 0; "a", 1 ]
    producer.CommitTransaction patience
    writeAt old [ 1, "lost"; 2, ""; 5, "lost"; 0, "lost" ]
    send old [ "{}" ]
    awaitTables old 2L
    Lakes.statusWhen old.Process.Bootstrap "t" (Lakes.is "rows" 1L) |> ignore

    // A backup that is tried out must not take rows from the tables of its source.
    scene.Run $"restore s3://test/b file://{scene.Path}/backup --yes" |> ignore

    let backup =
        scene.Start $"--storage-engine file://{scene.Path}/backup --lake-url file://{lake}"

    awaitProblem backup "the topic ends before that"
    backup.Process.Kill()

    // The topics pass the tables' offsets before a broker looks at the lake.
    scene.Run "promote s3://test/b --yes" |> ignore

    let promoted =
        $"--storage-engine s3://test/b --listener-url tcp://127.0.0.1:{Machine.freePort ()}"

    let blind = scene.Start(promoted, 1)
    let added = [ for key in 6..12 -> key, $"new {key}" ]
    writeAt blind added
    blind.Process.Terminate() |> ignore
    let broker = scene.Start($"{promoted} --lake-url file://{lake}", 1)
    awaitTables broker 1L

    Waiting.until "the table of the empty topic has no rows" (fun () ->
        Array.isEmpty (IO.Directory.GetFiles($"{lake}/t", "tansu-*.parquet", IO.SearchOption.AllDirectories)))

    // The old broker still runs, and sees the lake but not the promotion.
    writeAt old [ for key in 1..12 -> key, "unfenced" ]
    awaitProblem old "has taken over the table"
    let rows = [ "one"; "two"; "three"; "four" ] @ List.map snd added
    expectRows lake ("keyless" :: rows) rows

let tests =
    testList "promotions" [
        inScene "a broker leaves its fenced store, and a consumer that was ahead skips nothing" (losing false)
        inScene "a broker leaves a store that is away, and fences it when it returns" (losing true)
        |> Tier.ci
        inScene "tables lose the rows of lost and aborted records, and get replaced rows back" rewinding
    ]
