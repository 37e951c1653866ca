/// A resend repeats nothing, keeps each key's order, and sends only the records that were asked for.
module Tansu.PropertyTests.CommandLine.HarmlessResends

open System
open System.Collections.Generic
open System.IO
open System.Text.RegularExpressions
open System.Threading.Tasks
open Expecto
open Tansu.Client
open Tansu.Codec.Messages
open Tansu.Codec.Records
open Tansu.CommandLine
open Tansu.Tool.Resending
open Tansu.PropertyTests
open Tansu.PropertyTests.EndToEnd.RealBroker
open Tansu.PropertyTests.CommandLine.Resends
open Tansu.PropertyTests.CommandLine.Running

/// Each record's value is its offset in the source.
let private offsetsIn (batch: ProducerBatch) =
    use reader = new RecordReader(ReadOnlyMemory(batch.Writer.Build()))
    let offsets = List<int>()
    let mutable records = reader.GetEnumerator()

    while records.MoveNext() do
        offsets.Add(BitConverter.ToInt32 records.Current.Value.Value.Span)

    List.ofSeq offsets

let private copyOf (offset: int) (key: int) =
    let bytes (number: int) =
        Nullable(ReadOnlyMemory(BitConverter.GetBytes number))

    let record = Record(int64 offset, 0L, bytes key, bytes offset, RecordHeaders())
    let source = TopicPartition("dead", 0)
    RecordCopy(source, &record, CompressionCodec.None, "t", Target = TopicPartition("t", key % 4))

/// Follows the advice until nothing remains. The broker rejects bad records, and at random fails other batches.
let private steps (seed: int) =
    let random = Random seed
    let keys = Array.init (random.Next(1, 80)) (fun _ -> random.Next 12)
    let bad = HashSet(Array.init (random.Next 10) (fun _ -> random.Next keys.Length))
    let skipped, written = HashSet<int>(), List<int>()

    let answer (batch: ProducerBatch) =
        let offsets = offsetsIn batch
        let faults = offsets |> List.indexed |> List.filter (snd >> bad.Contains)

        if not faults.IsEmpty then
            let named = [|
                for index, _ in List.truncate (seed % 3 * seed) faults ->
                    ProduceResponse.BatchIndexAndErrorMessage(BatchIndex = index)
            |]

            let code = Tansu.Codec.ErrorCode.InvalidRecord
            batch.Result <- ProduceResponse.PartitionProduceResponse(ErrorCode = code, RecordErrors = named)
        elif random.Next 10 > 0 then
            written.AddRange offsets
            batch.IsLost <- false

    let write _ (batches: ProducerBatch array) =
        Array.iter answer batches

        if Array.exists (fun (batch: ProducerBatch) -> batch.IsLost) batches then
            raise (KafkaClientException("failed", false))

        Task.CompletedTask

    let remaining =
        UnsentOffsets [ { SourcePartition = 0; StartOffset = 0L; EndOffset = keys.LongLength } ]

    while remaining.Ranges.Count > 0 do
        let piece =
            List [
                for range in remaining.Ranges do
                    for offset in int range.StartOffset .. int range.EndOffset - 1 -> copyOf offset keys[offset]
            ]

        try
            let step =
                ResendStep(piece, BatchWriter write, Collections.Generic.Stack(), TimeProvider.System)

            step.RunAsync().GetAwaiter().GetResult()
        with :? KafkaClientException ->
            ()

        let skips = random.Next 2 = 0
        remaining.Remove(piece, fun record -> record.IsSent || skips && record.IsRejected)

        for record in piece.FindAll _.IsRejected do
            Expect.isTrue (bad.Remove(int record.Offset)) $"seed {seed}: only bad records are blamed"

            if skips then
                skipped.Add(int record.Offset) |> ignore

    let byKey offsets =
        offsets |> List.ofSeq |> List.sortBy (Array.get keys)

    let expected = [ 0 .. keys.Length - 1 ] |> List.filter (skipped.Contains >> not)
    Expect.equal (byKey written) (byKey expected) $"seed {seed}: each record once, in its key's order"

let private advised (way: string) (error: string) =
    Regex.Match(error, $"to {way}.* rerun with (--resume .*)").Groups[1].Value

let private expectFailure (text: string) ran =
    Expect.equal ran.ExitCode 1 ran.Error
    Expect.stringContains ran.Error text "the reason"

let private resend (user: User) (flags: string) = user.Resend $"{flags} --execute"

let private values (user: User) (flags: string) =
    (user.Read flags).Split('\n', StringSplitOptions.RemoveEmptyEntries)
    |> List.ofArray

let private rejected (user: User, _) =
    user.Run "topic create dead"
    user.Run "topic create orders -p 6 -c cleanup.policy=compact"

    let record number =
        if number = 37 then
            "{'value':'37'}"
        else
            $"{{'key':'k{number % 20}','value':'{number}'}}"

    user.Write("dead", List.init 100 record)
    let failed = resend user "dead --to orders"
    expectFailure "offset 37 of partition 0 cannot be resent: topic orders rejected it" failed
    let retried = resend user $"""dead --to orders {advised "retry" failed.Error}"""
    expectFailure "offset 37 " retried
    let skip = advised "skip" retried.Error

    if skip <> "" then
        Expect.equal (resend user $"dead --to orders {skip}").ExitCode 0 "past it"

    let byKey = List.sortBy (fun number -> number % 20)
    let sent = values user "orders" |> List.map int
    Expect.equal (byKey sent) (byKey (List.except [ 37 ] [ 0..99 ])) "each once, in its key's order"

let private missing (user: User, _) =
    user.Run "topic create orders copies -p 2"

    user.Cat("produce orders -p 1 --transactional-id shop", [ "0"; "1"; "2" ])
    |> ignore

    user.Cat("produce orders -p 1", [ "4"; "5" ]) |> ignore
    user.Run "topic delete-records orders:1 --before 2 --execute"

    for count in [ 1; 10 ] do
        expectFailure "offset 1 was deleted" (resend user $"orders -p 1 -o 1 -n {count} --to copies")

    Expect.stringContains (resend user "orders -p 1 -o 1 --until 2 --to copies").Error "offset 1 was deleted" "a range"
    Expect.equal (resend user "orders -p 1 -o 3 --until 4 --to copies").Error "" "no record is missing at a marker"

    for offset, reason, next in [ 1, "offset 1 was deleted", "2"; 3, "the next record is at offset 4", "4" ] do
        let shown = user.Cat $"consume orders -p 1 -o {offset} -n 1"
        Expect.equal shown.Output $"{next}\n" "the next record"
        Expect.stringContains shown.Error reason "the note"

    Expect.equal (user.Read "copies") "" "nothing else is sent"
    Expect.equal (user.Cat "consume orders -p 1 -o 4 -n 1").Error "" "no note for a record that exists"
    Expect.equal (resend user "orders -p 1 -o 0 --to copies").ExitCode 0 "without a count, all that are left"
    Expect.equal (values user "copies") [ "2"; "4"; "5" ] "the records"

let private portions (user: User, bootstrap: string) =
    user.Run "topic create dead one two"

    // The values are the offsets. Each transaction ends with a marker, and an invalid line aborts that of offset 4.
    for lines in
        [
            [ "{'value':0}" ]
            [ "{'value':2}" ]
            [ "{'value':4}"; "{" ]
            [ "{'value':6}" ]
        ] do
        let input = (String.concat "\n" lines).Replace('\'', '"')
        (Cats.cat bootstrap input (words "produce dead --json --transactional-id shop")).Wait()

    Expect.equal (values user "dead --isolation read_uncommitted --format %o\\n") [ "0"; "2"; "4"; "6" ] "the offsets"
    expectFailure "the next record is at offset 6" (resend user "dead -o 4 -n 1 --to one")

    for from in [ 0; 1; 3; 7 ] do
        Expect.equal (resend user $"dead -o {from} -n 1 --to one").ExitCode 0 $"one from {from}"

    for flags in [ "-o 1 -n 2"; "-o 4 -n 2"; "-o 7 -n 2"; "-o 4 -n 1 --search 6" ] do
        Expect.equal (resend user $"dead {flags} --to two").ExitCode 0 flags

    Expect.equal (values user "one", values user "two") ([ "0"; "2"; "6" ], [ "2"; "6"; "6"; "6" ]) "the records"

let private onlyHeaders (user: User, _) =
    user.Run "topic create orders dead other"
    user.Cat("produce orders", [ "a"; "b"; "c" ]) |> ignore

    let letter (content: string) (prefix: string) (offset: int) =
        let headers =
            [ "topic", "orders"; "partition", "0"; "offset", string offset ]
            |> List.map (fun (name, value) -> $"'{prefix}{name}','{value}'")
            |> String.concat ","

        $"{{'value':{content},'headers':[{headers},'retry_topic-attempts','4']}}"

    user.Write(
        "dead",
        [
            letter "null" "__streams.errors." 0
            letter "'b'" "kafka_original-" 1
            letter "null" "__dlq.errors." 2
        ]
    )

    expectFailure "has only headers" (resend user "dead --to other")
    let failed = resend user "dead"
    expectFailure "offset 2 of partition 0 cannot be resent" failed
    Expect.equal (values user "orders other --format %o\\n").Length 3 "nothing is sent"

    let originals = Regex.Match(failed.Error, "tansu cat resend (.*)").Groups[1].Value

    for flags in [ "dead " + advised "skip" failed.Error; originals ] do
        Expect.equal (resend user flags).ExitCode 0 flags

    Expect.equal (values user "orders -o 3") [ "b"; "a"; "c" ] "the whole letter, and the originals"
    let headers = user.Read "orders -o 3 -n 1 --format %h"
    Expect.equal headers "kafka_original-topic=orders,kafka_original-partition=0,kafka_original-offset=1" "no attempts"

let private counts (user: User, _) =
    user.Run "topic create source -p 8"
    user.Run "topic create target"
    user.Write("source", List.init 14 (fun number -> $"{{'partition':{1 + number / 2},'value':'{number}'}}"))
    resend user "source -n 3 --to target" |> ignore

    for flags in "target" :: List.replicate 3 "source -n 3" do
        Expect.equal (values user flags) [ "0"; "1"; "2" ] flags

let private times (user: User, _) =
    user.Run "topic create source recent"
    let nowMs = DateTimeOffset.UtcNow.ToUnixTimeMilliseconds()

    let aged (minutes: int) =
        $"{{'value':'{minutes}','timestamp':{nowMs - int64 minutes * 60_000L}}}"

    user.Write("source -p 0", List.map aged [ 120; 30; 180; 20; 170; 10; 100; 5 ])
    resend user "source --from -1h --to recent" |> ignore

    for flags, expected in
        [
            "recent", "30 20 10 5"
            "source --from -1h", "30 20 10 5"
            "source --until -1h", "120 180 170 100"
            $"source --from @{nowMs - 1_800_000L} --until @{nowMs - 600_000L}", "30 20"
            "source --from -1h --until -15m --group g", "30 180 20 170"
            "source --group g", "10 100 5"
        ] do
        Expect.equal (String.concat " " (values user flags)) expected flags

    expectFailure "a relative time" (resend user "source --from -1h --to recent --resume 0:3-7")

    for flags, advice in
        [
            "--from -1h", "--from [^ ']+Z"
            "--where timestamp>-1h", "--where 'timestamp>[^ ']+Z'"
        ] do
        let preview = user.Resend $"source {flags} --to recent --dry-run"
        Expect.isMatch preview.Output $"replace the relative time by {advice}\\.\n" flags

let private search (user: User, _) =
    user.Run "topic create source -p 3"
    let filler = List.replicate 3000 (String('x', 10_000))

    for partition, lines in
        [
            0, filler @ [ "late 0" ]
            1, [ "early 1" ]
            2, "first 2" :: filler @ [ "late 2" ]
        ] do
        user.Cat($"produce source -p {partition}", lines) |> ignore

    user.Cat("produce source -p 0", [ "first 0" ]) |> ignore
    Expect.equal (values user "source --search first -n 1") [ "first 2" ] "partition 0 is not read to its end"
    Expect.equal (values user "source --search x -n 500 --format %p\\n") (List.replicate 500 "0") "a short search"
    Expect.equal (List.sort (values user "source --search late -n 5")) [ "late 0"; "late 2" ] "a long search"

    let runs =
        List.init 3 (fun _ -> values user "source --search x -n 2000 --format %p:%o\\n")

    Expect.allEqual runs runs.Head "each run picks the same matches"
    let places = values user "source --search x -n 9999 --format %p:%o\\n"
    Expect.equal (places.Length, (List.distinct places).Length) (6000, 6000) "each record once"

let private hangUp (user: User, bootstrap: string) =
    user.Run "topic create source"
    user.Run "topic create small -c max.message.bytes=200"
    let numbers = List.init 2000 string
    user.Cat("produce source", numbers) |> ignore
    use folder = new Scratch()

    let script =
        "env --default-signal=HUP \"$@\" cat resend source --to small --execute & resend=$!; "
        + "\"$@\" cat consume small --follow -n 1; kill -HUP $resend; wait $resend"

    let ran =
        (runBy [ "bash"; "-c"; script; "bash" ] folder.Path [ "BOOTSTRAP_SERVER", bootstrap ] tansu).Result

    Expect.equal ran.exitCode 1 ran.error

    let saved =
        File.ReadAllText(Array.exactlyOne (Directory.GetFiles(folder.Path, "tansu-resend-*.txt")))

    Expect.equal (advised "continue" saved) (advised "continue" ran.error) "the file has the printed flag"
    user.Run "topic alter small -c max.message.bytes=1M"
    Expect.equal (resend user $"""source --to small {advised "continue" saved}""").ExitCode 0 "resumed"
    Expect.equal (values user "small") numbers "each once"

let tests =
    testList "harmless resends" [
        testCase "rejections and failures repeat no record, and keep each key's order" (fun () ->
            List.iter steps [ 0..499 ])

        for name, check in
            [
                "a rejected record is reported with its offset, and can be skipped", rejected
                "no later record takes the place of a deleted offset", missing
                "a portion may start at a marker or in a gap, but no record replaces an aborted one", portions
                "a search with a count gives up the order of partitions only after a long read", search
                "letters that have only headers are not sent, and Spring's attempts are dropped", onlyHeaders
                "a count picks the same records as in cat consume", counts
                "times select by timestamp, except in a group", times
                "SIGHUP leaves the resume point in a file", hangUp
            ] do
            Tier.all (
                testCase name (fun () ->
                    use scratch = new Scratch()
                    use broker = start scratch
                    check (User broker, broker.Bootstrap))
            )
    ]
