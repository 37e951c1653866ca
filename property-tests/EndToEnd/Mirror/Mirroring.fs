/// `tansu mirror` between real brokers, as real clients see it.
module Tansu.PropertyTests.EndToEnd.Mirroring

open System
open System.Threading
open Confluent.Kafka
open Expecto
open Tansu.PropertyTests
open Tansu.PropertyTests.CommandLine
open Tansu.PropertyTests.EndToEnd.MirrorScene
open Tansu.PropertyTests.EndToEnd.RealBroker
open Tansu.PropertyTests.Waiting

let private scene name (body: Clusters -> unit) =
    testCase name (fun () -> using (new Clusters()) body)

let private commit (bootstrap: string) (group: string) (topic: string) (offset: int) =
    tool $"group reset-offsets {group} --topic {topic} --to-offset {offset} --execute -b {bootstrap}"
    |> ignore

let private committed bootstrap group (topic: string) =
    use reader = consumer bootstrap group
    reader.Committed([ TopicPartition(topic, Partition 0) ], patience).[0].Offset.Value

/// Commits offsets 0 to 9, aborts 11 to 20, and commits 22 to 31. Returns the producer.
let private transact bootstrap (topic: string) =
    let transactional =
        writer bootstrap (ProducerConfig(TransactionalId = topic, CompressionType = CompressionType.Zstd))

    transactional.InitTransactions patience

    for commits in [ true; false; true ] do
        transactional.BeginTransaction()
        send transactional topic [ 1..10 ]

        if commits then
            transactional.CommitTransaction()
        else
            transactional.AbortTransaction()

    transactional

let private refused (line: string) (reason: string) =
    let ran = attempt line
    Expect.equal ran.ExitCode 1 line
    Expect.stringContains ran.Error reason line

let private kinds =
    scene "deleted-from, empty and stamped topics keep their offsets and settings, and are kept up to date" (fun at ->
        let cut, emptied, empty, stamped =
            at.Name "cut", at.Name "emptied", at.Name "empty", at.Name "stamped"

        let line = $"""mirror {at.Other} {at.Tansu} -t {at.Name "*"}"""
        create at.Other $"{cut} {emptied} {empty}" "--config retention.ms=30d"
        create at.Other stamped "--config message.timestamp.type=LogAppendTime"
        use plain = writer at.Other (ProducerConfig(CompressionType = CompressionType.Gzip))

        for topic in [ cut; cut; emptied; stamped ] do
            send plain topic [ 1..50 ]

        tool $"topic delete-records {cut} --before 63 --execute -b {at.Other}" |> ignore
        tool $"topic delete-records {emptied} --all --execute -b {at.Other}" |> ignore
        Expect.equal (tool line |> each "partitions" "target.records") [ "37"; "0"; "0"; "50" ] "counts"

        for topic in [ cut; emptied; empty; stamped ] do
            Expect.equal (contentOf at.Tansu topic 1) (contentOf at.Other topic 1) topic

        tool $"topic alter {empty} --partitions 2 -b {at.Other}" |> ignore
        tool $"topic delete-records {cut} --before 70 --execute -b {at.Other}" |> ignore
        send plain emptied [ 1..5 ]

        // The source cuts its last batch, whose copy stays whole.
        if not at.IsKafka then
            tool $"erase -b {at.Other}" |> ignore

        until "the source shows the new partition" (fun () ->
            (tool $"topic describe {empty} -b {at.Other}" |> Running.at "topics.0.partitions").GetArrayLength() = 2)

        let again = tool $"{line} --config retention.bytes=123456789"
        Expect.equal (each "partitions" "target.start" again) [ "70"; "50"; "0"; "0"; "0" ] "starts"
        Expect.equal (each "partitions" "target.end" again) [ "100"; "55"; "0"; "0"; "50" ] "ends"

        Expect.isMatch
            (attempt $"config get --topic {cut} -b {at.Tansu}").Output
            "(?s)123456789.*2592000000"
            "settings")

let private transactions =
    scene "transactions arrive as their readers see them, and groups neither pass the copy nor go back" (fun at ->
        let topic, group = at.Name "paid", at.Name "group"
        let line = $"mirror {at.Other} {at.Tansu} -t {topic}"
        create at.Other topic ""
        use transactional = transact at.Other topic
        transactional.BeginTransaction()
        send transactional topic [ 1..10 ]
        commit at.Other group topic 40
        let first = attempt line
        Expect.stringContains first.Error "an open transaction" "the notice"
        Expect.stringContains first.Output $"group {group}: ahead of the copy" "the group"
        Expect.equal (committed at.Tansu group topic) 33L "the group waits at the end of the copy"

        transactional.AbortTransaction()
        until "the marker is copied" (fun () -> tool line |> each "partitions" "target.end" = [ "44" ])
        let original = contentOf at.Other topic 1
        Expect.equal (contentOf at.Tansu topic 1) original "records, and a hole at the end"
        Expect.equal (committed at.Tansu group topic) 40L "the group is inside the hole"

        // The first producers of both clusters may have the same id.
        use _moved = transact at.Tansu topic
        commit at.Tansu group topic 50
        Expect.equal (tool line |> each "groups" "result") [ "ahead at the target" ] "the group has moved"
        Expect.equal (committed at.Tansu group topic) 50L "its offset stays"
        at.RestartCompacting()
        let stored = recordsOf at.Tansu topic 1
        Expect.equal (List.take 20 stored, stored.Length) (fst original, 40) "copies, then the target's own records")

let private compacted =
    scene "a compacted topic keeps its holes, and passes the check after both clusters compact it again" (fun at ->
        let topic = at.Name "table"

        let mirror () =
            tool $"mirror {at.Other} {at.Tansu} -t {topic}" |> each "partitions" "check"

        create
            at.Other
            topic
            "--config cleanup.policy=compact --config segment.ms=50 --config min.cleanable.dirty.ratio=0"

        use plain = writer at.Other (ProducerConfig())
        let fresh = ref 1000

        let compactAway (offset: int64) =
            until "the source compacts" (fun () ->
                send plain topic [ Interlocked.Increment &fresh.contents ]

                recordsOf at.Other topic 1
                |> List.forall (fun (place, _) -> place <> (0, offset)))

        for keys in [ [ 1..10 ]; [ 1..20 ]; [ 1; 7; 20 ] ] do
            send plain topic keys

        compactAway 29L
        Expect.equal (mirror ()) [ "same" ] "check"
        Expect.equal (contentOf at.Tansu topic 1) (contentOf at.Other topic 1) "records"
        send plain topic [ 2 ]
        compactAway 11L
        Expect.equal (mirror ()) [ "same keys" ] "only the source has compacted"
        at.RestartCompacting()
        until "the target compacts" (fun () -> contentOf at.Tansu topic 1 = contentOf at.Other topic 1)
        Expect.stringStarts (mirror ()).Head "same" "both have compacted")

let private pendingOffsets =
    scene "a group is not ready to move while its last commit waits for a transaction" (fun at ->
        let topic, group = at.Name "paid", at.Name "group"
        let line = $"mirror {at.Other} {at.Tansu} -t {topic}"
        create at.Other topic ""
        use transactional = transact at.Other topic
        commit at.Other group topic 2
        use reader = consumer at.Other group
        let offsets = [ TopicPartitionOffset(topic, Partition 0, Offset 7L) ]
        transactional.BeginTransaction()
        transactional.SendOffsetsToTransaction(offsets, reader.ConsumerGroupMetadata, patience)
        Expect.equal (tool line |> each "groups" "result") [ "active at the source" ] "in the transaction"
        Expect.equal (committed at.Tansu group topic) 2L "the offset before the transaction"
        transactional.CommitTransaction()
        until "the group is ready" (fun () -> tool line |> each "groups" "result" = [ "ready to move" ])
        Expect.equal (committed at.Tansu group topic) 7L "the offset of the transaction")

let private shrinking =
    scene "a source that loses its newest records while it is followed fails the run" (fun at ->
        use scratch = new Scratch()
        use source = new Brokers.Brokers(1, scratch.Path, scratch.Store, [], [])

        let write () =
            using (writer source.Bootstrap (ProducerConfig())) (fun plain -> send plain "t" [ 1..5 ])

        let whileStopped (command: string) =
            source[0].Kill()
            Expect.equal (runBy [ "sh"; "-c"; command ] scratch.Path [] []).Result.exitCode 0 command
            source.KillAndRestart 0

        create source.Bootstrap "t" ""
        write ()
        whileStopped "cp -a store backup"
        write ()
        use following = new Copying($"mirror {source.Bootstrap} {at.Tansu} --follow")
        following.Await "following"
        whileStopped "rm -r store && mv backup store"
        following.Await "has different records from the source"
        following.Stop()
        following.EndWith 1
        Expect.hasLength (recordsOf at.Tansu "t" 1) 10 "the copies stay")

let private vanishing =
    scene "topics that are deleted or created anew while they are followed stay in the table" (fun at ->
        let gone, anew = at.Name "gone", at.Name "anew"
        create at.Other $"{gone} {anew}" ""
        using (writer at.Other (ProducerConfig())) (fun plain -> send plain anew [ 1..5 ])

        use following =
            new Copying($"mirror {at.Other} {at.Tansu} -t {gone},{anew} --follow")

        following.Await "following"
        tool $"topic delete {gone} {anew} -b {at.Other}" |> ignore
        following.Await $"topic {gone}: deleted at the source"
        following.Await $"topic {anew}: deleted at the source"
        create at.Other anew ""
        following.Await $"topic {anew}: was recreated at the source"
        following.Stop()
        following.EndWith 1
        Expect.isMatch following.Said $"(?m)^{anew} .* failed$" "the new topic"
        Expect.isMatch following.Said $"(?m)^{gone} .* deleted at the source$" "the deleted topic")

let private back =
    scene "the way back survives kills, says that offsets change, and translates those of groups" (fun at ->
        let topic, group = at.Name "paid", at.Name "group"

        let line =
            $"""mirror {at.Tansu} {at.Other} -t {topic} {if at.IsKafka then "" else "--renumber"}"""

        create at.Tansu topic "--config max.message.bytes=50000"
        use _transactional = transact at.Tansu topic
        use plain = writer at.Tansu (ProducerConfig(BatchSize = 40_000))
        send plain topic [ 1..3000 ]

        tool $"topic delete-records {topic} --before 3 --execute -b {at.Tansu}"
        |> ignore

        commit at.Tansu group topic 25
        killAtRandom $"{line} --rename *=timed.*" line (fun () -> send plain topic [ 1..500 ])
        let ran = attempt line
        Expect.equal ran.ExitCode 0 ran.Error
        Expect.stringContains ran.Error "offsets change" "the notice"

        Expect.sequenceEqual
            (recordsOf at.Other topic 1 |> List.map snd)
            (recordsOf at.Tansu topic 1 |> List.map snd)
            "records"

        Expect.equal (committed at.Other group topic) 10L "seven records of one transaction and three of the next"

        using (writer at.Other (ProducerConfig())) (fun moved -> send moved topic [ 1 ])
        send plain topic [ 1 ]
        refused line "records of its own")

let private mistakes =
    scene "records of different origins are never mixed, and the check finds other values of keys" (fun at ->
        let one, two = at.Name "one", at.Name "two"
        let line = $"mirror {at.Other} {at.Tansu}"
        create at.Other $"{one} {two}" ""
        create at.Tansu one "--config retention.ms=-1"
        use theirs = writer at.Other (ProducerConfig())
        use ours = writer at.Tansu (ProducerConfig())
        send ours one [ 1..3 ]
        send theirs one [ 1..5 ]
        send theirs two [ 1..5 ]
        let own = contentOf at.Tansu one 1
        refused $"{line} -t {one} -t {two}" $"topic {one}: partition 0 of the target has different records"
        Expect.equal (contentOf at.Tansu one 1) own "the target's topic stays"
        Expect.stringContains (attempt $"config get --topic {one} -b {at.Tansu}").Output "-1" "with its settings"
        Expect.hasLength (recordsOf at.Tansu two 1) 5 "the other topic is copied"
        refused $"{line} -t {one} --rename {one}={two}" "has different records"
        tool $"config set --topic {one} cleanup.policy=compact -b {at.Other}" |> ignore
        refused $"{line} -t {one},{two} --rename {one}={two}" "would both become"
        refused $"{line} -t missing" "the source has no topic missing"
        refused $"mirror {at.Tansu} {at.Tansu}" "the same cluster"

        until "the check fails" (fun () ->
            (attempt $"{line} -t {one} --rename {one}={two}").Error.Contains "5 records with checksum"))

let private losses =
    scene "a run fails if moving on would lose records" (fun at ->
        let one, two, group = at.Name "one", at.Name "two", at.Name "group"
        let line = $"mirror {at.Other} {at.Tansu} -t {one} -t {two}"
        create at.Other $"{one} {two}" ""
        use plain = writer at.Other (ProducerConfig())
        send plain one [ 1..10 ]
        commit at.Other group one 2
        commit at.Other group two 0
        use transactional = transact at.Other two
        transactional.BeginTransaction()
        send transactional two [ 1 ]
        use following = new Copying($"{line} --follow")
        following.Await "following"
        following.Stop()
        following.EndWith 1
        Expect.stringContains following.Said "before producers write to the target" "an open transaction"

        tool $"topic delete-records {one} --before 5 --execute -b {at.Tansu}" |> ignore
        refused line "has not read records that the target has deleted"

        send plain one [ 1..10 ]
        tool $"topic delete-records {one} --before 15 --execute -b {at.Other}" |> ignore
        refused line "ends before the source begins"
        refused line "reads a topic that is not copied"
        Expect.hasLength (recordsOf at.Tansu one 1) 5 "the earlier copies stay")

let private logins =
    testCaseTask "each cluster has a login of its own" (fun () ->
        task {
            use scratch = new Scratch()
            use! source = LoginBroker.LoginBroker.Start LoginBroker.anna

            use! target =
                LoginBroker.LoginBroker.Start { LoginBroker.anna with AdminUser = "ben"; AdminPassword = "other" }

            let anna (prefix: string) = [ $"{prefix}BOOTSTRAP_USER", "anna"; $"{prefix}BOOTSTRAP_PASSWORD", "secret" ]

            let! _ =
                Running.runIn (anna "") (words $"topic create t -b sasl+tcp://{source.Bootstrap}")

            let line =
                words $"mirror sasl+tcp://{source.Bootstrap} sasl+tcp://{target.Bootstrap} -t t"

            let! missing = Running.runIn (anna "FROM_" @ anna "") line
            Expect.stringContains missing.Error "set TO_BOOTSTRAP_USER" "the variables of other commands do not count"
            let! wrong = Running.runIn (anna "FROM_" @ anna "TO_") line
            Expect.stringStarts wrong.Error "tansu: the target: " "the side that refuses"

            let file = IO.Path.Combine(scratch.Path, "ben.properties")

            let login =
                "org.apache.kafka.common.security.plain.PlainLoginModule required username=\"ben\" password=\"other\";"

            IO.File.WriteAllText(file, $"sasl.mechanism=PLAIN\nsasl.jaas.config={login}")
            let! ran = Running.runIn (anna "FROM_") (line @ [ "--to-config"; file ])
            Expect.equal (ran.ExitCode, ran.Error) (0, "") "both logins"
        })

let private usage =
    testCase "wrong usage is refused, and progress has an estimate" (fun () ->
        for line in
            [
                "mirror a"
                "mirror a b c"
                "mirror a b --rename x"
                "mirror a b --rename x*=y"
                "mirror a u:p@b"
            ] do
            Expect.isTrue (Running.parse (words line)).IsRefuse line

        let progress = Tansu.Tool.Terminal.ValueText.Progress(0.25, 6_000_000_000L, 60.0)

        Expect.equal progress "25%, 6000 MB, 100 MB/s, about 3 min left" "progress")

let tests =
    testList "mirror" [
        kinds
        transactions
        compacted
        Moving.tests
        OptIn.omittedWithout "TANSU_TEST_KAFKA" "the other cluster is Apache Kafka"
        pendingOffsets
        shrinking
        vanishing
        back
        mistakes
        losses
        logins
        usage
    ]
