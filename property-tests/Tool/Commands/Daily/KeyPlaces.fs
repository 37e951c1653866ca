/// Records join the earlier records of their keys, whichever clients have written the topic.
module Tansu.PropertyTests.CommandLine.KeyPlaces

open System
open System.Text
open System.Threading
open Expecto
open Tansu.Client
open Tansu.Tool.Records
open Tansu.PropertyTests
open Tansu.PropertyTests.EndToEnd.RealBroker
open Tansu.PropertyTests.CommandLine.Resends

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

/// A key that Java and librdkafka put into different partitions.
let private placedDifferently (prefix: string) =
    named prefix 20
    |> List.find (fun key -> hashed KeyHash.Java key <> hashed KeyHash.Librdkafka key)

let private twoFamilies (user: User, _) =
    let manual, before, after =
        named "manual" 20, named "before" 3000, named "after" 3000

    create user "t"
    write user "t --partitioner crc32" "v" before |> ignore
    Expect.equal (write user "t --partitioner murmur2" "v" manual) "20 records written\n" "no note for a given hash"
    write user "t --partitioner consistent_random" "v" after |> ignore

    // The newest records are then only tombstones.
    for keys in [ after; before; manual ] do
        write user "t" "" keys |> ignore

    Expect.equal (live user "t") [] "each tombstone has reached its key"
    Expect.stringContains (write user "t" "v" (manual @ named "new" 20)) "partitioned by CRC-32" "the note"

    let expected =
        placed KeyHash.Java manual @ placed KeyHash.Librdkafka (named "new" 20)

    Expect.equal (live user "t") expected "deleted keys return, and new ones follow the majority"

    user.Run "topic create deletions"
    write user "deletions" "" (List.map fst expected) |> ignore
    Expect.equal (user.Resend "deletions --to t --execute").ExitCode 0 "resent"
    Expect.equal (live user "t") [] "resent tombstones reach their keys too"

    user.Run "topic create plain -p 6"
    Expect.equal (user.Resend "t --search manual --to plain --partitioner fnv1a --execute").ExitCode 0 "resent"
    Expect.equal (live user "plain") [] "in order"
    write user "plain" "v" manual |> ignore
    Expect.equal (live user "plain") (placed KeyHash.Java manual) "without compaction, cat produce keeps murmur2"
    let places = (user.Read "plain --key manual-0 --format %p\\n").Split '\n'
    Expect.contains places (string (hashed KeyHash.Sarama "manual-0")) "the resend has used its partitioner"

let private severalPlaces (user: User, _) =
    create user "t"
    let keys = named "key" 50
    Expect.equal (write user "t" "v" keys + write user "t" "v" keys) "50 records written\n50 records written\n" "quiet"
    user.Run "topic alter t --partitions 7 --execute"
    write user "t" "" keys.Tail |> ignore
    Expect.equal (live user "t") (placed KeyHash.Java [ keys.Head ]) "keys are found after partitions were added"
    write user "t -p 6" "v" [ keys.Head ] |> ignore
    Expect.stringContains (write user "t" "" [ keys.Head ]) "several partitions" "the note"
    write user "t" "" [ keys.Head ] |> ignore
    Expect.equal (live user "t") [] "the second tombstone reaches the other value"

let private limited (user: User, bootstrap: string) =
    let value = String('v', 1000)
    let keys = named "key" 6000
    create user "mixed"
    create user "java"
    write user "java" value keys |> ignore

    create user "crc"
    write user "crc --partitioner crc32" value keys |> ignore
    create user "moved"

    for hash in [ "crc32"; "murmur2" ] do
        write user $"moved --partitioner {hash}" value keys |> ignore

    for index, some in List.indexed (List.chunkBySize 100 keys) do
        let hash = if index % 2 = 0 then "crc32" else "murmur2"
        write user $"mixed --partitioner {hash}" value some |> ignore

    let address = BrokerAddress("127.0.0.1", int (Array.last (bootstrap.Split ':')))

    let client = new KafkaClient(ClientOptions(BootstrapServers = [| address |]))

    /// Returns the places of all keys, and the number of fetches.
    let placeBy usual topic (searchBytes: int64) (wanted: string list) =
        let fetches = ref 0

        let counted (fetch: Func<Tasks.Task>) =
            fetches.Value <- fetches.Value + 1
            fetch.Invoke()

        let limits =
            KeyScanLimits(searchBytes, patience, 1 <<< 20, RunFetch = Func<_, _> counted)

        let bytes = [ for key in wanted -> ReadOnlyMemory(Encoding.UTF8.GetBytes key) ]
        let placement = KeyPlacement(client, topic, 6, true, limits, bytes, Usual = usual)

        let places = [
            for key in bytes -> placement.PlaceAsync(key, CancellationToken.None).AsTask().Result
        ]

        places, fetches.Value

    let place = placeBy KeyHash.Java

    try
        let homes = Map.ofList (live user "mixed")
        let places, _ = place "mixed" (64L <<< 20) keys
        Expect.equal (List.map (fun (one: KeyPlace) -> one.Partition) places) [ for key in keys -> homes[key] ] "found"
        let places, fetches = place "mixed" 300_000L keys
        // The fetches of a sample depend on the sizes of the batches.
        let sampling topic wanted = snd (place topic 0L wanted)
        Expect.isLessThan (fetches - sampling "mixed" keys) 6 "the limit ends the search"

        let missed =
            List.zip keys places
            |> List.filter (fun (key, one) -> one.Partition <> homes[key])

        Expect.isNonEmpty missed "the limit hides some keys"
        Expect.all missed (fun (_, one) -> one.IsDoubtful && not (isNull one.Note)) "no miss is silent"
        let places, fetches = place "java" (64L <<< 20) keys
        Expect.all places (fun one -> isNull one.Note && not one.IsDoubtful) "murmur2 needs no note"
        Expect.equal fetches (sampling "java" keys) "and no search"
        Expect.equal (placeBy KeyHash.Librdkafka "java" (64L <<< 20) keys) (places, fetches) "nor does it for -P"

        let agreed =
            keys
            |> List.filter (fun key -> hashed KeyHash.Java key = hashed KeyHash.Librdkafka key)

        let _, fetches = place "crc" (64L <<< 20) agreed
        Expect.equal fetches (sampling "crc" agreed) "no search where murmur2 and the vote agree"

        for searchBytes in [ 2_000_000L; 64L <<< 20 ] do
            let places, _ = place "moved" searchBytes keys

            Expect.equal
                [ for one in places -> one.Partition, one.IsDoubtful ]
                [ for key in keys -> hashed KeyHash.Java key, false ]
                "after a change of the hash, keys join their current values"
    finally
        client.DisposeAsync().AsTask().Wait()

let private underQuota (user: User, _) =
    create user "t"

    write user "t --partitioner crc32" (String('v', 1000)) (named "old" 30_000)
    |> ignore

    user.Run "quota set --user default consumer_byte_rate=200000"
    let key = placedDifferently "new"
    let notes = user.Cat("produce t -K=", [ $"{key}=v" ]).Error
    Expect.stringContains notes "a limited search" "the search ends early"
    user.Run "quota delete --user default consumer_byte_rate"
    Expect.contains (live user "t") (key, hashed KeyHash.Librdkafka key) "the key follows the sample"

let private grownUnderQuota (user: User, _) =
    create user "t"
    let keys = named "old" 6000
    write user "t" (String('v', 1000)) keys |> ignore
    user.Run "topic alter t --add-partitions 3"
    user.Run "quota set --user default consumer_byte_rate=500000"
    let deleted = keys |> List.chunkBySize 100 |> List.map List.head
    write user "t" "" deleted |> ignore
    user.Run "quota delete --user default consumer_byte_rate"
    Expect.equal (List.map fst (live user "t")) (List.sort (List.except deleted keys)) "the remaining keys"

let private hiddenUnderQuota (user: User, _) =
    let value, hidden = String('v', 1000), named "java" 30
    create user "t"
    write user "t --partitioner crc32" value (named "first" 4000) |> ignore
    write user "t --partitioner murmur2" value hidden |> ignore
    write user "t --partitioner crc32" value (named "last" 12_000) |> ignore
    user.Run "quota set --user default consumer_byte_rate=700000"

    let lines =
        [ for key in named "new" 20 @ hidden -> $"{key}=v" ]
        @ [ for key in hidden -> $"{key}=" ]

    user.Cat("produce t -K= --null-value ", lines) |> ignore
    user.Run "quota delete --user default consumer_byte_rate"
    Expect.isEmpty (live user "t" |> List.filter (fun (key, _) -> List.contains key hidden)) "live keys"

/// The search's time suffices for the one partition in which the key can hide, but not for all six.
/// Returns the live places of the key after a value, or a tombstone for an empty one, was resent.
let private resendUnderQuota (user: User) (key: string) (resent: string) =
    let value = String('v', 1000)
    create user "t"
    write user "t --partitioner crc32" value (named "first" 42_000) |> ignore
    write user "t --partitioner murmur2" value [ key ] |> ignore
    write user "t --partitioner crc32" value (named "last" 18_000) |> ignore
    user.Run "topic create parked"
    write user "parked" resent [ key ] |> ignore
    user.Run "quota set --user default consumer_byte_rate=700000"
    Expect.equal (user.Resend "parked --to t --execute").ExitCode 0 "resent"
    user.Run "quota delete --user default consumer_byte_rate"
    live user "t" |> List.filter (fst >> (=) key)

let private resentValue (user: User, _) =
    let key = placedDifferently "java"
    Expect.equal (resendUnderQuota user key "v") (placed KeyHash.Java [ key ]) "the key's values"

let private resentTombstone (user: User, _) =
    Expect.isEmpty (resendUnderQuota user (placedDifferently "java") "") "the key's values"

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
    user.Cat("-P -t java -K =", lines) |> ignore
    Expect.equal (live user "java") (placed KeyHash.Java keys) "keys of a compacted topic join their records"

let private full () =
    let index = KeyIndex(2, null)
    let onlyOne = KeyIndex(2, [ ReadOnlyMemory(BitConverter.GetBytes 999_999) ])

    for number in 0..999_999 do
        if index.IsFull then
            failtest $"full after {number} keys"

        index.AddValue(1, ReadOnlySpan(BitConverter.GetBytes number))
        onlyOne.AddValue(1, ReadOnlySpan(BitConverter.GetBytes number))

    Expect.equal (index.IsFull, onlyOne.IsFull) (true, false) "only kept keys count"
    Expect.equal (onlyOne.HomesOf(ReadOnlySpan(BitConverter.GetBytes 999_999))) [| KeyHome(1, true) |] "the wanted key"

let tests =
    testList "partitions of keys" [
        Tier.all (testCase "the index of keys is bounded" full)

        for tier, name, check in
            [
                Tier.ci, "keys of two client families stay in their partitions", twoFamilies
                Tier.ci, "-P places keys as kcat does", asKcat
                Tier.all, "a quota ends the search for a key", underQuota
                Tier.all, "a quota does not end the search in a topic that has got more partitions", grownUnderQuota
                Tier.all, "a quota does not end the search for a tombstone's key", hiddenUnderQuota
                Tier.all, "a quota does not end the search for a resent key", resentValue
                Tier.all, "a quota does not end the search for a resent tombstone's key", resentTombstone
                Tier.all, "tombstones find keys in other and in several partitions", severalPlaces
                Tier.all, "a search is bounded, and reports the keys that it may have missed", limited
            ] do
            tier (
                testCase name (fun () ->
                    use scratch = new Scratch()
                    use broker = start scratch
                    check (User broker, broker.Bootstrap))
            )
    ]
