/// Writes the facts that format level 1 keeps in old fields: ACLs, users, quotas, listeners, configurations of a
/// broker, replication factors, and the gaps of a mirrored topic.
module Tansu.PropertyTests.StoredData.SecurityActs

open System
open System.IO
open Expecto
open Tansu.Codec
open Tansu.Codec.Messages
open Tansu.PropertyTests
open Tansu.PropertyTests.EndToEnd.RealBroker
open Tansu.PropertyTests.StoredData.Asking
open Tansu.PropertyTests.StoredData.Brokers
open Tansu.PropertyTests.StoredData.TopicActs

/// Starts a broker with a second listener at this port, which requires authentication.
let startSecured (program: Program) (port: int) (flags: string list) =
    let listeners =
        $"inside=tcp://127.0.0.1:{program.Port},outside=sasl+tcp://127.0.0.1:{port}"

    program.Start(
        [
            "--listener-url"
            listeners
            "--advertised-listener-url"
            listeners
            "--super-users"
            "User:ANONYMOUS"
        ]
        @ flags
    )

/// The password that `secure` gives a user.
let passwordOf (user: string) = $"password of {user}"

/// Creates a user with that password.
let createUser (real: RealBroker) (user: string) =
    task {
        use scratch = new Scratch()
        let file = Path.Combine(scratch.Path, "password")
        File.WriteAllText(file, passwordOf user)
        do! admin real $"user create {user} --password-file {file}"
    }

/// Sets one quota of a user, a client id or an address.
let setQuota (broker: IBroker) (entity: (string * string) list) (name: string) (value: float) =
    task {
        let entry =
            AlterClientQuotasRequest.EntryData(
                Entity = [|
                    for kind, text in entity ->
                        AlterClientQuotasRequest.EntityData(EntityType = kind, EntityName = text)
                |],
                Ops = [| AlterClientQuotasRequest.OpData(Key = name, Value = value) |]
            )

        let! response =
            broker.Ask<_, AlterClientQuotasResponse>(AlterClientQuotasRequest(Entries = [| entry |]), 1)

        Expect.equal response.Entries[0].ErrorCode ErrorCode.None name
    }

/// Lowers the replication factor of a topic with one partition to 1.
let private replicate (broker: IBroker) (topic: string) =
    task {
        let partition =
            AlterPartitionReassignmentsRequest.ReassignablePartition(Replicas = [| 1 |])

        let wanted =
            AlterPartitionReassignmentsRequest.ReassignableTopic(Name = topic, Partitions = [| partition |])

        let! response =
            broker.Ask<_, AlterPartitionReassignmentsResponse>(
                AlterPartitionReassignmentsRequest(Topics = [| wanted |]),
                1
            )

        Expect.equal (response.Responses[0].Partitions[0].ErrorCode) ErrorCode.None "another replication factor"
    }

/// Creates a user, two topics with a record, ACLs and quotas, all named after `user`. Some facts are deleted again.
let secure (real: RealBroker) (user: string) =
    task {
        use client = new DistantBroker(real.Bootstrap)
        let broker = client :> IBroker

        do!
            admin
                real
                $"topic create {user} {user}-lowered --partitions 1 --replication-factor 3 --config retention.ms=-1"

        do! replicate broker $"{user}-lowered"
        let! _ = produce broker null (place user 0) (plain user)
        do! createUser real user
        do! createUser real $"gone-{user}"
        do! admin real $"user delete gone-{user}"
        // Brokers without super users can then read the store too.
        do! admin real "acl create ANONYMOUS --operation all --cluster --topic * --group * --transactional-id *"
        do! admin real $"acl create {user} --producer --topic {user} --prefixed --host 127.0.0.0/8"
        do! admin real $"acl create {user} --deny --operation delete --topic {user} --topic gone-{user}"
        do! admin real $"acl delete {user} --topic gone-{user}"
        do! admin real $"config set --broker 1 leader.replication.throttled.rate={1000 + user.Length}"
        do! setQuota broker [ "user", user ] "producer_byte_rate" 1e9
        do! setQuota broker [ "user", null; "client-id", $"<{user}/ü>" ] "request_percentage" 99.5
        do! setQuota broker [ "ip", $"10.0.0.{user.Length}" ] "connection_creation_rate" 7.0
    }

/// Mirrors a topic whose first records are deleted, and that has an aborted transaction. So the copy has gaps.
let mirror (program: Program) (target: RealBroker) =
    task {
        use scratch = new Scratch()
        use source = start scratch
        use client = new DistantBroker(source.Bootstrap)
        let broker = client :> IBroker
        let where = place "mirrored" 0
        do! admin source "topic create mirrored --partitions 1 --config retention.ms=-1"

        for text in [ "deleted"; "before the gap" ] do
            let! _ = produce broker null where (plain text)
            ()

        let! id, epoch = initialize broker "aborted" 60_000

        let! _ =
            produce broker "aborted" where (oneRecord (Some(id, epoch, 0)) true firstTimeMs "aborted")

        do! endTransaction broker "aborted" id epoch false
        let! _ = produce broker null where (plain "after the gap")
        do! deleteRecords broker where 1L
        let! ran = program.Run [ "mirror"; source.Bootstrap; target.Bootstrap ]
        Expect.equal ran.exitCode 0 ran.error
    }

/// Appends enough entries for a snapshot of the catalog in a shared store.
let fillCatalog (real: RealBroker) (topic: string) =
    task {
        for number in 1..256 do
            do! admin real $"config set --topic {topic} max.compaction.lag.ms={1_000_000 + number}"
    }

/// Writes a store with all these facts, in entries and in a snapshot. Returns the time at which its broker was killed,
/// in milliseconds since 1970.
let secured (isShared: bool) (program: Program) =
    task {
        use real = startSecured program (Machine.freePort ()) []
        do! secure real "anna"
        do! mirror program real

        if isShared then
            do! fillCatalog real "anna"

        do! secure real "bertram"
        real.Kill()
        return DateTimeOffset.UtcNow.ToUnixTimeMilliseconds()
    }
