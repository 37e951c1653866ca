/// `tansu dump`, which prints the entries of a store, and `tansu verify-store --json`.
module Tansu.PropertyTests.CommandLine.Dumping

open System
open System.IO
open System.Security.Cryptography
open System.Threading
open Expecto
open Tansu.Log
open Tansu.Tool.Stores
open Tansu.Codec
open Tansu.CommandLine
open Tansu.PropertyTests.EndToEnd.RealBroker
open Tansu.PropertyTests.Stores
open Tansu.PropertyTests.CommandLine.Running

let private dump engine arguments =
    task {
        match parse ("dump" :: "--storage-engine" :: engine :: arguments) with
        | DumpStore(engine, asked, _) ->
            use output = new StringWriter()
            use error = new StringWriter()

            let! exitCode =
                DumpCommand.RunAsync(engine, asked, output, error, CancellationToken.None)

            return { ExitCode = exitCode; Output = string output; Error = string error }
        | other -> return failtest $"{other}"
    }

let private succeed engine arguments =
    task {
        let! ran = dump engine arguments
        Expect.equal (ran.ExitCode, ran.Error) (0, "") (String.concat " " arguments)
        return ran.Output.Split('\n', StringSplitOptions.RemoveEmptyEntries) |> List.ofArray
    }

/// Creates a topic with a secret record, a group, and this many entries, which are enough for snapshots.
let private fill entries (broker: RealBroker) =
    task {
        let kcat arguments =
            shell "kcat" ([ "-b"; broker.Bootstrap; "-q" ] @ arguments)

        let! _ = kcat [ "-P"; "-t"; "t"; "-z"; "none" ] "secret\n"
        let! _ = kcat [ "-G"; "g"; "-X"; "auto.offset.reset=earliest"; "-e"; "t" ] ""
        // Every record becomes an entry of its own.
        let numbers = [ for number in 1..entries -> $"{number}\n" ] |> String.concat ""

        let! _ =
            kcat [ "-P"; "-t"; "t"; "-X"; "batch.num.messages=1"; "-X"; "max.in.flight=1" ] numbers

        // The broker writes snapshots in the background.
        let clock = Diagnostics.Stopwatch.StartNew()
        let mutable hasSnapshot = false

        while not hasSnapshot do
            Expect.isLessThan clock.Elapsed patience "a snapshot is written"

            let! (told: string) =
                Running.succeed "" [ "dump"; "-b"; broker.Bootstrap; "--log"; "shard-0"; "--snapshots" ]

            hasSnapshot <- told.Contains "snapshot after entry"
    }

let private events (lines: string list) = [
    for line in lines do
        for stored in (at "events" (json line)).EnumerateArray() do
            text "event" stored
]

let private check engine =
    task {
        let! catalog = succeed engine [ "--json" ]
        Expect.containsAll (events catalog) [ "NodeRegistered"; "TopicCreated" ] "catalog"

        let! shard =
            succeed engine [ "--log"; "shard-0"; "--json"; "--from"; "1"; "--count"; "20" ]

        Expect.containsAll (events shard) [ "BatchAppended"; "GroupMemberJoined"; "OffsetsCommitted" ] "shard"
        Expect.equal [ for line in shard -> number "entry" (json line) ] [ 1L .. 20L ] "numbers"
        let! readable = succeed engine [ "--log"; "shard-0"; "--count"; "1" ]
        Expect.stringContains readable[0] "entry 1, 20" "a time"
        Expect.stringContains readable[1] "BatchAppended {" "an event"
        let! snapshots = succeed engine [ "--log"; "shard-0"; "--snapshots"; "--json" ]
        let newest = json snapshots[0]
        Expect.equal (number "partitions" newest, number "groups" newest) (1L, 1L) "what is in it"
        let! snapshots = succeed engine [ "--log"; "shard-0"; "--snapshots" ]
        Expect.stringContains snapshots[0] "partitions 1" "for people"

        Expect.isFalse
            (List.exists (fun (line: string) -> line.Contains "secret") (catalog @ shard @ readable))
            "no records"

        let! ran = dump engine [ "--log"; "shard-9" ]
        Expect.equal ran.ExitCode 1 "no such log"
        Expect.stringContains ran.Error "no log shard-9" "why"
    }

/// Returns every file with a hash of its content.
let private files directory =
    Directory.GetFiles(directory, "*", SearchOption.AllDirectories)
    |> Array.sort
    |> Array.map (fun path -> path, Convert.ToHexString(SHA256.HashData(File.ReadAllBytes path)))

let private ofFiles =
    testCaseTask "a file store is shown, by its broker while that runs, and stays as it is" (fun () ->
        task {
            use scratch = new Scratch()
            use broker = start scratch
            do! fill 4_300 broker
            let! ran = dump scratch.Store []
            Expect.equal ran.ExitCode 1 "a broker runs"
            Expect.stringContains ran.Error "while a broker is running" "why"
            Expect.stringContains ran.Error "tansu dump -b" "the way out"
            let shard = [ "--log"; "shard-0"; "--count"; "4000" ]
            let snapshots = [ "--log"; "shard-0"; "--snapshots" ]
            let! toldEntries = Running.succeed "" ([ "dump"; "-b"; broker.Bootstrap ] @ shard)

            let! toldSnapshots =
                Running.succeed "" ([ "dump"; "-b"; broker.Bootstrap ] @ snapshots)

            broker.Terminate() |> ignore
            let! stored = dump scratch.Store shard
            Expect.equal toldEntries stored.Output "the broker has told the same entries"
            let! stored = dump scratch.Store snapshots
            Expect.stringStarts toldSnapshots "snapshot after entry" "a snapshot"
            Expect.stringContains stored.Output toldSnapshots "the same snapshots"
            let before = files (Path.Combine(scratch.Path, "store"))
            do! check scratch.Store
            Expect.equal (files (Path.Combine(scratch.Path, "store"))) before "nothing is written"
            let! ran = dump $"file://{scratch.Path}/other" []
            Expect.equal ran.ExitCode 1 "nothing there"
            Expect.isFalse (Directory.Exists(Path.Combine(scratch.Path, "other"))) "nor is it made"
        })

let private guarded =
    testCaseTask "a broker dumps only for users who may alter the cluster, in pages, and without secrets" (fun () ->
        task {
            use scratch = new Scratch()

            use broker =
                RealBroker.Start(
                    scratch.Path,
                    [
                        "--listener-url"
                        "sasl+tcp://127.0.0.1:0"
                        "--storage-engine"
                        scratch.Store
                    ],
                    [ "ADMIN_USER", "root"; "ADMIN_PASSWORD", "pass-word" ]
                )

            let expect exitCode user (line: string) =
                task {
                    let! ran = expectAs broker.Bootstrap "pass-word" exitCode user line
                    return ran.Output + ran.Error
                }

            File.WriteAllText($"{scratch.Path}/password", "pass-word")
            let! _ = expect 0 "root" $"user create anna --password-file {scratch.Path}/password"
            let names = [ for number in 1..900 -> (string number).PadLeft(240, 't') ]
            let! _ = expect 0 "root" ("topic create " + String.concat " " names)

            let! _ = expect 0 "root" "acl create anna --topic * --operation all"
            let! listed = expect 0 "anna" "topic list t900"
            Expect.isMatch listed " - +7d +delete\n" "topics are listed without the permission for sizes"
            let! shown = expect 0 "anna" "cluster"
            Expect.isFalse (shown.Contains scratch.Path) "nor is the store shown"

            let! _ =
                expect 0 "root" "acl create anna --cluster --operation describe,describe-configs,alter-configs"

            let! denied = expect 1 "anna" "dump"

            Expect.equal
                denied
                "tansu: a dump needs an ACL for Alter on the cluster (CLUSTER_AUTHORIZATION_FAILED)\n"
                "denied"

            let! stranger = runIn [] [ "dump"; "-b"; broker.Bootstrap ]
            Expect.equal (stranger.ExitCode, stranger.Output) (1, "") "without a login"

            let! _ = expect 0 "root" "acl create anna --cluster --operation alter"
            let! told = expect 0 "anna" "dump --json"
            Expect.exists (told.Split '\n') (fun line -> line.Length > 300_000) "an entry is longer than a page"
            Expect.stringContains told "\"storedKeyLength\":32" "only the lengths of the users' keys"

            for secret in [ "salt="; "key="; "pass-word" ] do
                Expect.isFalse (told.Contains secret) secret

            let! behind = expect 0 "anna" $"dump --from {Int64.MaxValue}"
            Expect.equal behind "" "behind the end"
            let! unknown = expect 1 "anna" "dump --log shard-9"
            Expect.stringContains unknown "no such log" "a log that is not there"
            broker.Terminate() |> ignore
            let! stored = dump scratch.Store [ "--json" ]
            Expect.stringStarts stored.Output told "the pages add up to the store's own dump"
        })

let private ofPostgres =
    testCaseTask "a PostgreSQL store is shown while a broker runs" (fun () ->
        task {
            let server = PostgresServer.shared.Value
            let! database = server.NewDatabase()
            let engine = server.Url database
            let! ran = dump engine []
            Expect.equal ran.ExitCode 1 "nothing there"
            Expect.stringContains ran.Error "holds no cluster" "nor is it made"
            use scratch = new Scratch()

            use broker =
                RealBroker.Start(scratch.Path, [ "--listener-url"; "tcp://127.0.0.1:0"; "--storage-engine"; engine ])

            do! fill 600 broker
            do! check engine
            let! told = Running.succeed "" [ "dump"; "-b"; broker.Bootstrap; "--count"; "2" ]
            let! stored = dump engine [ "--count"; "2" ]
            Expect.equal told stored.Output "the broker tells the same"
            let! cluster = succeedJson broker.Bootstrap [ "cluster" ]

            Expect.isMatch
                (text "brokers.0.store" cluster)
                $"^postgres [^@ ]+/{database}$"
                "the store, without its login"
        })

/// Returns whether an event type is known. The event has no bytes after its type, so a known type fails too, but with
/// another message.
let private knows (read: byte array -> unit) (eventType: sbyte) =
    try
        read [| byte eventType |]
        false
    with :? KafkaFormatException as malformed ->
        not (malformed.Message.Contains "is not known")

let private readCatalog (bytes: byte array) =
    let mutable reader = KafkaReader(ReadOnlyMemory bytes)
    StoredEvents.ReadCatalog &reader |> ignore

let private readShard (bytes: byte array) =
    let mutable reader = KafkaReader(ReadOnlyMemory bytes)
    StoredEvents.ReadShard &reader |> ignore

let private everyType =
    testCase "every type of event that can be stored can be shown"
    <| fun () ->
        let types (codec: string) =
            let enum = typeof<StoredLog>.Assembly.GetType($"Tansu.Log.{codec}+EventType", true)

            [ for value in Enum.GetValues enum -> Convert.ToSByte value ]

        for eventType in types "CatalogCodec" @ types "SecurityCodec" do
            Expect.isTrue (knows readCatalog eventType) $"catalog {eventType}"

        for codec in [ "ShardCodec"; "GroupCodec"; "TransactionCodec" ] do
            for eventType in types codec do
                Expect.isTrue (knows readShard eventType) $"{codec} {eventType}"

        Expect.isFalse (knows readCatalog 127y) "an unknown one of the catalog"
        Expect.isFalse (knows readShard 127y) "an unknown one of a shard"

let private tidying =
    testCaseTask "verify-store leaves a directory as it was" (fun () ->
        task {
            use scratch = new Scratch()
            let own = Path.Combine(scratch.Path, "own")
            File.WriteAllText(own, "")

            for directory in [ scratch.Path; $"{scratch.Path}/new/store" ] do
                use output = new StringWriter()

                let! exitCode =
                    VerifyStoreCommand.RunAsync($"file://{directory}/", 2, true, output, output)

                Expect.equal (exitCode, text "store" (json (string output))) (0, $"file {directory}") "checked"
                Expect.equal (Directory.GetFileSystemEntries scratch.Path) [| own |] directory
        })

let private verifying =
    testCaseTask "verify-store answers in JSON" (fun () ->
        task {
            match parse [ "verify-store"; "--storage-engine"; "memory://"; "--rounds"; "2"; "--json" ] with
            | VerifyStore(engine, _, rounds, true, _) ->
                use output = new StringWriter()
                use error = new StringWriter()
                let! exitCode = VerifyStoreCommand.RunAsync(engine, rounds, true, output, error)
                Expect.equal (exitCode, string error) (0, "") "kept"
                let document = json (string output)
                Expect.equal (number "races" document) 2L "races"
                Expect.isTrue ((at "keepsItsPromises" document).GetBoolean()) "promises"
                use output = new StringWriter()
                let! exitCode = VerifyStoreCommand.RunAsync("nothing://", 1, true, output, error)
                Expect.equal exitCode 1 "no such store"
                Expect.isFalse ((at "keepsItsPromises" (json (string output))).GetBoolean()) "nothing is known"
            | other -> failtest $"{other}"
        })

let tests =
    testList "dump" [ ofFiles; guarded; ofPostgres; everyType; verifying; tidying ]
