/// The tables and subjects of topics that come back, against real brokers.
module Tansu.PropertyTests.CommandLine.ReturningTables

open System
open System.IO
open System.Threading
open Expecto
open Tansu.Lake.Storage
open Tansu.Lake
open Tansu.PropertyTests
open Tansu.PropertyTests.EndToEnd.RealBroker
open Tansu.PropertyTests.CommandLine.Running
open Tansu.PropertyTests.CommandLine.HistoryRig
open Tansu.PropertyTests.Waiting

/// A broker with a lake and a registry, on a new store of a format level.
type private Scene() =
    let scratch = new Scratch()
    let lake = $"{scratch.Path}/lake"

    do createAt Tansu.Domain.FormatLevel.Highest scratch.Store

    let broker =
        startOn scratch scratch.Store [
            "LAKE_URL", $"file://{lake}"
            "SCHEMA_REGISTRY_LISTENER_URL", "tcp://127.0.0.1:0"
        ]

    member _.Broker = broker
    member _.Lake = lake
    member _.Do(line: string) = tell broker line |> ignore

    member this.Create(topic: string, format: string, more: string) =
        this.Do $"topic create {topic} -p 2 --config tansu.lake.commit.ms=100 --config tansu.lake={format}{more}"

    member _.Produce(topic: string, flags: string, lines: string list) =
        (Cats.cat broker.Bootstrap (String.concat "\n" lines) (words $"produce {topic}{flags}")).Result.ExitCode

    /// Writes lines of the form `key:value`.
    member this.Write(topic: string, lines: string list) =
        Expect.equal (this.Produce(topic, " --key-separator :", lines)) 0 "written"

    member this.Register(subject: string) =
        File.WriteAllText($"{scratch.Path}/n.json", """{"type":"object","properties":{"n":{"type":"integer"}}}""")
        this.Do $"schema register {subject} {scratch.Path}/n.json --type json --registry {broker.Registry}"
        broker.Registry

    /// Waits until a table lacks nothing, and returns its status.
    member _.Settled(topic: string) =
        let status () =
            at "tables.0" (json (tell broker $"lake status {topic} --json"))

        askUntil patience status (fun table -> number "lag" table = 0L) (fun table ->
            $"the table of {topic} does not catch up: {table}")

    /// Returns a column of a settled table, sorted.
    member this.Column(topic: string, format: string, column: string) =
        this.Settled topic |> ignore
        let files = DirectoryLake lake

        try
            TableRows.read files topic (Enum.Parse<TableFormat>(format, true))
            |> List.map (fun row -> string row[column])
            |> List.sort
        finally
            files.DisposeAsync().AsTask().Wait()

    /// Returns a time before which lie exactly the changes so far.
    member _.Now() =
        nextMillisecond ()

        let moment =
            Tansu.Domain.HistoryRules.momentText (DateTimeOffset.UtcNow.ToUnixTimeMilliseconds())

        nextMillisecond ()
        moment

    interface IDisposable with
        member _.Dispose() =
            (broker :> IDisposable).Dispose()
            (scratch :> IDisposable).Dispose()

let private appending (scene: Scene) (format: string) =
    let topic = format

    let values name =
        scene.Column(name, format, "value") |> String.concat ""

    scene.Create(topic, format, "")
    scene.Write(topic, [ "a:1"; "b:2"; "c:3" ])
    Expect.equal (values topic) "123" "at first"
    let moment = scene.Now()

    // The table is behind at the deletion.
    scene.Do $"topic alter {topic} --config tansu.lake.commit.ms=1h"
    scene.Write(topic, [ "a:4" ])
    scene.Do $"topic delete {topic}"
    scene.Do $"topic undelete {topic} --execute"
    scene.Do $"topic alter {topic} --config tansu.lake.commit.ms=100"
    scene.Write(topic, [ "b:5" ])
    Expect.equal (values topic) "12345" $"{format}: after an undelete"

    // A topic that is made anew shares the table, and no record.
    scene.Do $"topic delete {topic}"
    scene.Create(topic, format, "")
    scene.Write(topic, [ "a:6" ])
    Expect.equal (values topic) "123456" $"{format}: made anew"
    scene.Do $"topic restore {topic} --at {moment} --as {topic}-copy --execute"
    Expect.equal (values $"{topic}-copy", values topic) ("123", "123456") $"{format}: another name has its own table"

    scene.Do $"topic delete {topic}"
    let plan = tell scene.Broker $"topic restore {topic} --at {moment} --execute"
    Expect.stringContains plan "keeps the rows written after" "the warning"
    scene.Write(topic, [ "a:7" ])
    Expect.equal (values topic) "1234567" $"{format}: a new record at an offset that the table has seen"

let private upserting (scene: Scene) =
    scene.Create("keys", "delta", " --config tansu.lake.mode=upsert")
    scene.Write("keys", [ "a:1"; "b:2" ])
    let moment = scene.Now()
    scene.Write("keys", [ "a:3" ])
    Expect.equal (scene.Produce("keys", "", [ "no key" ])) 0 "a dead letter"
    scene.Settled "keys" |> ignore
    scene.Do "topic delete keys"
    scene.Do "topic undelete keys --execute"
    Expect.equal (scene.Column("keys", "delta", "value")) [ "2"; "3" ] "the newest rows"
    Expect.equal (number "deadLetters" (scene.Settled "keys")) 1L "the dead letter, once"
    scene.Do "topic delete keys"
    scene.Do $"topic restore keys --at {moment} --execute"
    Expect.equal (scene.Column("keys", "delta", "value")) [ "1"; "2" ] "the values of the moment"

    scene.Do "topic delete keys"
    scene.Create("keys", "delta", " --config tansu.lake.mode=upsert")

    until "the table of the re-created topic stops, even without a record" (fun () ->
        (tell scene.Broker "lake status keys --json").Contains "earlier topic")

    let first =
        File.ReadAllText $"{scene.Lake}/keys/_delta_log/00000000000000000000.json"

    Expect.isFalse (first.Contains "deletionVectors") "the feature is not the default"
    Expect.equal (scene.Column("keys", "delta", "value")) [ "1"; "2" ] "the old rows stay"

let tests =
    testList "topics with tables come back" [
        testCase "each record stays one row" (fun () ->
            use scene = new Scene()
            List.iter (appending scene) [ "iceberg"; "delta"; "parquet" ]
            upserting scene)

        testCase "another name keeps the subject for validation and for columns" (fun () ->
            use scene = new Scene()
            let registry = scene.Register "checked-value"
            scene.Register "plain-value" |> ignore
            scene.Do "topic create checked --config confluent.value.schema.validation=true"
            scene.Create("plain", "delta", "")
            Expect.equal (scene.Produce("plain", "", [ """{"n":7}""" ])) 0 "written"

            for topic in [ "checked"; "plain" ] do
                scene.Do $"topic restore {topic} --at now --as {topic}2 --execute"

            let framed = $" --value-subject checked-value --registry {registry}"
            Expect.equal (scene.Produce("checked2", framed, [ """{"n":1}""" ])) 0 "a record of the old subject"
            Expect.equal (scene.Produce("checked2", "", [ "junk" ])) 1 "any other"
            Expect.equal (scene.Column("plain2", "delta", "n")) [ "7" ] "the column")

        testCase "a deleted topic's last commit of plain files is completed" (fun () ->
            use scene = new Scene()
            scene.Create("t", "parquet", "")

            let filesAfter line =
                scene.Write("t", [ line ])
                scene.Settled "t" |> ignore
                Directory.GetFiles(scene.Lake, "*.parquet", SearchOption.AllDirectories)

            // The sweep after the first commit would take a file that is staged again for an orphan.
            let first = filesAfter "a:1"
            let file = filesAfter "a:2" |> Array.except first |> Array.exactlyOne
            let staged = $"{scene.Lake}/t/_tansu/{Path.GetFileNameWithoutExtension file}.staged"
            File.Move(file, staged)
            scene.Do "topic delete t"
            until "the file is published" (fun () -> File.Exists file && not (File.Exists staged)))

        testCase "an erasure names the tables that have rows of deleted records" (fun () ->
            use scene = new Scene()

            for topic in [ "cut"; "gone"; "whole" ] do
                scene.Create(topic, "iceberg", "")
                scene.Write(topic, [ "a:1" ])
                scene.Settled topic |> ignore

            scene.Do "topic delete gone"
            scene.Do "topic delete-records cut --all --execute"

            let named () = [
                for one in (at "remains" (json (tell scene.Broker "erase --json"))).EnumerateArray() ->
                    Path.GetFileName(text "place" one)
            ]

            Expect.equal (named ()) [ "cut"; "gone" ] "the tables"
            Expect.stringContains (tell scene.Broker "erase") "but these locations may still hold some" "the verdict"
            Directory.Delete($"{scene.Lake}/gone", true)
            Expect.equal (named ()) [ "cut" ] "without the deleted folder")
    ]
