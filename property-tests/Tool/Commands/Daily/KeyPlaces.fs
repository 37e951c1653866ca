/// Keys follow one hash or are rejected, and `cat get` and `cat delete` find them wherever they lie.
module Tansu.PropertyTests.CommandLine.KeyPlaces

open System
open System.Text
open Expecto
open Tansu.Client
open Tansu.PropertyTests
open Tansu.PropertyTests.EndToEnd.RealBroker
open Tansu.PropertyTests.CommandLine.Resends
open Tansu.PropertyTests.CommandLine.Running

let private named (prefix: string) (count: int) =
    List.init count (fun number -> $"{prefix}-{number}")

let private create (user: User) (topic: string) =
    user.Run $"topic create {topic} -p 6 -c cleanup.policy=compact"

/// Writes a value for each key, or a tombstone for an empty one. Returns the notes.
let private write (user: User) (flags: string) (value: string) (keys: string list) =
    user.Cat($"produce {flags} -K= --null-value ", [ for key in keys -> $"{key}={value}" ]).Error

/// The keys and partitions whose last record has a value.
let private live (user: User) (topic: string) =
    (user.Read $"{topic} --format %%k,%%p,%%S\\n").Split('\n', StringSplitOptions.RemoveEmptyEntries)
    |> Array.map _.Split(',')
    |> Array.map (fun fields -> (fields[0], int fields[1]), fields[2])
    |> Map.ofArray
    |> Map.filter (fun _ length -> length <> "-1")
    |> Map.keys
    |> List.ofSeq

let private hashed (hash: KeyHash) (key: string) =
    hash.PartitionOf(ReadOnlySpan(Encoding.UTF8.GetBytes key), 6)

let private placed hash (keys: string list) =
    List.sort [ for key in keys -> key, hashed hash key ]

let private cat (bootstrap: string) (line: string) (input: string) =
    (Cats.cat bootstrap input (words line)).Result

let private hashes (user: User, bootstrap: string) =
    let keys = named "key" 30
    user.Run "topic create deletions"
    write user "deletions" "" keys |> ignore

    for partitioner, hash in
        [
            "consistent_random", KeyHash.Librdkafka
            "fnv1a", KeyHash.Sarama
            "murmur2", KeyHash.Java
        ] do
        let topic, flag = hash.Name, $"--partitioner {hash.Name}"
        create user topic

        let config =
            Collections.Generic.Dictionary(dict [ "bootstrap.servers", bootstrap; "partitioner", partitioner ])

        use producer = Confluent.Kafka.ProducerBuilder<string, string>(config).Build()

        for key in keys do
            producer.Produce(topic, Confluent.Kafka.Message<string, string>(Key = key, Value = "v"))

        Expect.equal (producer.Flush patience) 0 "produced"

        let attempts () = [
            cat bootstrap $"produce {topic} -k key-0" "new"
            user.Resend $"deletions --to {topic} --execute"
        ]

        let expectRejected () =
            let before = user.Read $"{topic} --format %%o"

            for ran in attempts () do
                Expect.equal ran.ExitCode 1 ran.Error
                Expect.stringContains ran.Error $"specify {flag}, which fits" "the way out"

            Expect.equal (user.Read $"{topic} --format %%o").Length before.Length "nothing is written"

        if hash = KeyHash.Java then
            Expect.all (attempts ()) (fun ran -> ran.ExitCode = 0) "murmur2 needs no flag"
        else
            expectRejected ()
            Expect.equal (user.Resend $"deletions --to {topic} {flag} --execute").ExitCode 0 "resent"
            write user $"{topic} {flag}" "" (named "gone" 1000) |> ignore
            // The newest records are now only tombstones.
            expectRejected ()

        Expect.isEmpty (live user topic) "each tombstone has reached its key"

    user.Run "topic alter murmur2 --partitions 7 --execute"
    Expect.stringContains (cat bootstrap "produce murmur2 -k a" "v").Error "Partitions were added" "no hash fits"
    Expect.equal (user.Resend "crc32 --to crc32 --search key- --execute").ExitCode 0 "a known origin needs no hash"

    user.Run "topic create plain -p 6"
    write user "plain --partitioner crc32" "v" keys |> ignore
    Expect.equal (write user "plain" "v" keys) "30 records written\n" "without compaction, cat produce takes no sample"

/// A throttled fetch has no records, like one of an empty topic.
let private underQuota (user: User, bootstrap: string) =
    create user "t"

    write user "t --partitioner crc32" (String('v', 1000)) (named "old" 3000)
    |> ignore

    user.Run "quota set --user default consumer_byte_rate=20000"

    for key in named "new" 4 do
        Expect.stringContains (cat bootstrap $"produce t -k {key}" "v").Error "--partitioner" "rejected"

/// Random records in random partitions, of which some lie before the first windows of the search.
let private lookups (user: User, bootstrap: string) =
    let random = Random 161
    let keys = named "key" 24
    create user "t"

    let records = [
        for number in 0..29_999 do
            // A key's records thin out toward the end, and timestamps are in no order.
            let isWanted = random.Next(1 + number / 20) < 2

            let key =
                if isWanted then
                    keys[random.Next keys.Length]
                else
                    $"other-{number}"

            let value = if random.Next 4 = 0 then "null" else $"'{number}'"
            key, random.Next 6, value, 1_700_000_000_000L + int64 (number + random.Next 3000)
    ]

    user.Write(
        "t",
        [
            for key, partition, value, time in records ->
                $"{{'key':'{key}','partition':{partition},'value':{value},'timestamp':{time}}}"
        ]
    )

    for wanted in keys do
        let last =
            records
            |> List.filter (fun (key, _, _, _) -> key = wanted)
            |> List.rev
            |> List.distinctBy (fun (_, partition, _, _) -> partition)

        let _, _, value, _ =
            last |> List.maxBy (fun (_, partition, _, time) -> time, partition)

        let ran = cat bootstrap $"get t {wanted}" ""
        let expected = if value = "null" then 1, "" else 0, value.Trim '\'' + "\n"
        Expect.equal (ran.ExitCode, ran.Output) expected $"{wanted}: {ran.Error}"

        let remains =
            value = "null" && List.exists (fun (_, _, value, _) -> value <> "null") last

        Expect.equal (ran.Error.Contains "but has a value") remains ran.Error

    let before = live user "t"
    let deleted = List.take 12 keys

    let delete (flags: string) =
        (run bootstrap (words $"cat delete t {flags}" @ deleted)).Result

    Expect.equal ((delete "--dry-run").ExitCode, live user "t") (0, before) "a dry run"
    let ran = delete "absent"
    Expect.equal ran.ExitCode 1 ran.Error
    Expect.stringContains ran.Error "topic t has no key absent" "a missing key"
    Expect.equal (live user "t") (before |> List.filter (fun (key, _) -> not (List.contains key deleted))) "the rest"
    let again = delete "absent --if-exists"
    Expect.equal again.ExitCode 0 again.Error
    Expect.stringContains again.Output "The key key-0 is already deleted." "a second run"

    user.Run "topic create plain"
    Expect.stringContains (run bootstrap (words "cat delete plain k")).Result.Error "is not compacted" "no effect"

    let many = [ for number in 1..150 -> $"a-key-that-is-as-long-as-a-uuid-{number}" ]
    user.Run "topic create small -p 1 -c cleanup.policy=compact -c max.message.bytes=2000"
    write user "small" "v" many |> ignore
    let ran = (run bootstrap (words "cat delete small" @ many)).Result
    Expect.equal (ran.ExitCode, live user "small") (0, []) ran.Error

let private withoutConfigs (user: User, bootstrap: string) =
    user.Run "topic create t"
    write user "t" "v" [ "k" ] |> ignore
    let grant = words "acl create ANONYMOUS --topic t --producer --consumer --group g"
    Expect.equal (run bootstrap grant).Result.ExitCode 0 "the first ACL"
    let ran = (run bootstrap (words "cat delete t k")).Result
    Expect.equal ran.ExitCode 1 ran.Output
    Expect.stringContains ran.Error "needs the ACL DescribeConfigs" "the remedy"

let private transactions (user: User, bootstrap: string) =
    create user "t"

    let config =
        Confluent.Kafka.ProducerConfig(
            BootstrapServers = bootstrap,
            TransactionalId = "x",
            TransactionTimeoutMs = 900_000
        )

    use producer = Confluent.Kafka.ProducerBuilder<string, string>(config).Build()
    producer.InitTransactions patience
    producer.BeginTransaction()
    write user "t -p 0" "v" [ "k" ] |> ignore

    for partition in 0..1 do
        let target =
            Confluent.Kafka.TopicPartition("t", Confluent.Kafka.Partition partition)

        producer.Produce(target, Confluent.Kafka.Message<string, string>(Key = "k"))

    producer.Flush patience |> ignore
    write user "t -p 1" "hidden" [ "k" ] |> ignore
    let got = cat bootstrap "get t k" ""
    Expect.equal got.Output "v\n" "the committed value"
    Expect.stringContains got.Error "open transaction" "the note"
    let ran = (run bootstrap (words "cat delete t k --timeout-ms 3000")).Result
    Expect.equal ran.ExitCode 1 ran.Error
    Expect.stringContains ran.Error "an open transaction hides records" "the reason"
    producer.AbortTransaction patience
    user.Run "cat delete t k"
    Expect.isEmpty (live user "t") "an aborted tombstone does not count"

let private asKcat (user: User, bootstrap: string) =
    use scratch = new Scratch()
    let settings = IO.Path.Combine(scratch.Path, "kcat.conf")
    IO.File.WriteAllText(settings, "partitioner=fnv1a_random\n")
    let keys = named "key" 40
    let lines = [ for key in keys -> $"{key}=v" ]

    for number, flags in List.indexed [ ""; " -p -1"; " -X partitioner=murmur2_random"; $" -F {settings}" ] do
        for policy in [ "delete"; "compact" ] do
            let topic = $"{policy}-{number}"
            user.Run $"topic create {topic} -p 6 -c cleanup.policy={policy}"
            let line = $"-P -t {topic} -K ={flags}"
            user.Cat(line, lines) |> ignore
            (shell "kcat" (words $"-b {bootstrap} {line}") (String.concat "\n" lines)).Wait()
            Expect.equal (List.map fst (live user topic)) (List.sort keys) $"one partition for each key: {line}"

    create user "java"
    write user "java" "v" keys |> ignore
    let ran = cat bootstrap "-P -t java -K =" (String.concat "\n" lines)
    Expect.stringContains ran.Error "specify --partitioner murmur2" "a compacted topic of another hash"
    Expect.equal (live user "java") (placed KeyHash.Java keys) "no key has a second value"

let tests =
    testList "partitions of keys" [
        for tier, name, check in
            [
                Tier.ci, "a topic of another hash is rejected with the partitioner that fits", hashes
                Tier.ci, "-P places keys as kcat does", asKcat
                Tier.ci, "cat get and cat delete find keys in any partition", lookups
                Tier.ci, "cat delete rejects a topic whose cleanup policy it may not read", withoutConfigs
                Tier.all, "a quota does not hide the topic's hash", underQuota
                Tier.all, "cat delete waits for open transactions, and ignores aborted ones", transactions
            ] do
            tier (
                testCase name (fun () ->
                    use scratch = new Scratch()
                    use broker = start scratch
                    check (User broker, broker.Bootstrap))
            )
    ]
