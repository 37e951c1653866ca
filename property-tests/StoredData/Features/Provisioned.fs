/// Writes and continues a store with the fingerprints of startup settings (decision 0083), and the record of a backup.
module Tansu.PropertyTests.StoredData.Provisioned

open System
open System.Buffers.Binary
open System.IO
open System.Threading.Tasks
open Expecto
open Tansu.PropertyTests
open Tansu.PropertyTests.CommandLine
open Tansu.PropertyTests.EndToEnd.RealBroker
open Tansu.PropertyTests.StoredData.Archives
open Tansu.PropertyTests.StoredData.Asking
open Tansu.PropertyTests.StoredData.Brokers
open Tansu.PropertyTests.StoredData.TopicActs
open Tansu.PropertyTests.Waiting

/// Starts a broker with a setting of every kind. Archives hold their fingerprints, so they must not change.
let private start (program: Program) (scratch: Scratch) (furtherTopic: string) =
    let write (name: string) (lines: string list) =
        let path = Path.Combine(scratch.Path, name)
        File.WriteAllLines(path, lines)
        path

    let declared = [
        "acls: [{ principal: 'User:anna', topic: revoked, operations: [Read] }]"
        "quotas: [{ user: anna, producer_byte_rate: 10MB }]"
        "topics:"
        "  - { name: revoked, partitions: 2, config: { retention.ms: 30d } }"
        $"  - {furtherTopic}"
    ]

    let properties = [
        $"listeners=INSIDE://127.0.0.1:{program.Port},OUTSIDE://127.0.0.1:{Machine.freePort ()}"
        "listener.security.protocol.map=INSIDE:PLAINTEXT,OUTSIDE:SASL_PLAINTEXT"
        "sasl.enabled.mechanisms=PLAIN"
        "listener.name.outside.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule "
        + "required user_anna=\"revoked\" user_bertram=\"kept\";"
        "message.max.bytes=2000000"
    ]

    program.StartWithListeners [
        "--super-users"
        "User:ANONYMOUS"
        "--apply"
        write "topics.yaml" declared
        "--kafka-config"
        write "server.properties" properties
    ]

/// Applies the settings, revokes one of each kind, and makes a backup. Returns the time at which the broker was killed,
/// in milliseconds since 1970.
let play (program: Program) =
    task {
        use scratch = new Scratch()
        use real = start program scratch "kept"
        use client = new DistantBroker(real.Bootstrap)
        do! admin real "config set --topic kept retention.ms=-1"
        do! produce client null (place "kept" 0) (plain "backed up") :> Task
        // Brokers without super users can then read the store too.
        do! admin real "acl create ANONYMOUS --operation all --cluster --topic * --group * --transactional-id *"
        do! admin real "topic delete revoked"
        do! admin real "acl delete anna --yes"
        do! admin real "quota delete --user anna"
        do! admin real "user delete anna --yes"
        do! admin real "config set --broker default message.max.bytes=3000000"
        let! backup = program.Run [ "backup"; program.Home.Engine; scratch.Store; "--yes" ]
        Expect.equal backup.exitCode 0 backup.error
        real.Kill()
        return DateTimeOffset.UtcNow.ToUnixTimeMilliseconds()
    }

let private expectFingerprints (version: string) (real: RealBroker) =
    task {
        let! audit = Running.succeedJson real.Bootstrap [ "audit"; "--count"; "1000" ]

        let counts = [
            for change in (Running.at "changes" audit).EnumerateArray() do
                if Running.text "action" change = "apply startup settings" then
                    Running.text "subject" change, (Running.text "details" change).Split(' ').Length
        ]

        // Only 0.5.0 lacks the second fingerprint of each password.
        let ofConfig = if version = "64aeb928" then [ 2; 4 ] else [ 6 ]

        Expect.equal
            (List.sort counts)
            ([ "--apply", 2; "--apply", 4 ]
             @ [ for count in ofConfig -> "--kafka-config", count ])
            "this start adds two fingerprints of topics, and those that the passwords lack"
    }

let private expectBackup (real: RealBroker) (home: Home) : Task =
    let record = File.ReadAllBytes(pathIn home "objects/holds/last-backup")
    let backupMs = BinaryPrimitives.ReadInt64BigEndian(ReadOnlySpan record)

    askUntilAsync
        patience
        (fun () -> Running.run real.Bootstrap [ "cluster"; "--json" ])
        (fun ran -> ran.Output.Contains $"\"lastBackupMs\": {backupMs}")
        (fun ran -> $"the backup of {backupMs} is not reported: {ran.Output}{ran.Error}")

/// Starts this version with the same settings except for one topic. Only that topic may be applied.
let resume (version: string) (home: Home) =
    task {
        use scratch = new Scratch()
        use program = new Program(tansu, home, 1)
        use real = start program scratch "added"
        use client = new DistantBroker(real.Bootstrap)
        let! lines = Observing.observe client program.Port Int64.MaxValue
        let! partitions = places client
        Expect.equal (List.map _.Topic partitions) [ "added"; "kept" ] "the topics"
        Expect.isEmpty (lines |> List.filter _.Contains("anna")) "the user, her ACL and her quota stay deleted"
        Expect.contains lines "  message.max.bytes=3000000" "the operator's config stays"
        do! expectFingerprints version real
        do! expectBackup real home
        Expect.equal (fst (real.Terminate())) 0 real.Log
    }
