/// Client quotas, as administrators set them and as clients feel them.
module Tansu.PropertyTests.Handlers.Quotas

open System
open Expecto
open Tansu.Codec
open Tansu.Codec.Messages
open Tansu.Codec.Records
open Tansu.PropertyTests.Handlers.Desk
open Tansu.PropertyTests.Host

let private entry (entity: (string * string) list) (changes: (string * float option) list) =
    AlterClientQuotasRequest.EntryData(
        Entity = [|
            for kind, name in entity -> AlterClientQuotasRequest.EntityData(EntityType = kind, EntityName = name)
        |],
        Ops = [|
            for key, value in changes ->
                AlterClientQuotasRequest.OpData(Key = key, Value = Option.defaultValue 0.0 value, Remove = value.IsNone)
        |]
    )

/// Changes quotas. Returns the entities' error codes and messages.
let private alter (desk: Desk) entries =
    task {
        let! response =
            desk.Ask<_, AlterClientQuotasResponse>(AlterClientQuotasRequest(Entries = Array.ofList entries), 1)

        return [ for entry in response.Entries -> entry.ErrorCode, entry.ErrorMessage ]
    }

let private limit desk entity name value =
    task {
        let! results = alter desk [ entry entity [ name, Some value ] ]
        Expect.equal results [ ErrorCode.None, null ] $"{name} is set"
    }

let private describe (desk: Desk) (filter: (string * sbyte * string) list) strict =
    desk.Ask<_, DescribeClientQuotasResponse>(
        DescribeClientQuotasRequest(
            Strict = strict,
            Components = [|
                for kind, matchType, name in filter ->
                    DescribeClientQuotasRequest.ComponentData(EntityType = kind, MatchType = matchType, Match = name)
            |]
        ),
        1
    )

let private changing =
    deskTest "quotas are set, shown and removed" (fun desk ->
        task {
            do! limit desk [ "user", "bob" ] "producer_byte_rate" 1000.0
            do! limit desk [ "user", "bob"; "client-id", null ] "request_percentage" 12.5
            do! limit desk [ "ip", null ] "connection_creation_rate" 10.0

            let shown filter strict =
                task {
                    let! response = describe desk filter strict

                    return
                        set [
                            for entry in response.Entries do
                                for value in entry.Values do
                                    [ for part in entry.Entity -> part.EntityType, part.EntityName ],
                                    value.Key,
                                    value.Value
                        ]
                }

            let ofUser = [ "user", "bob" ], "producer_byte_rate", 1000.0
            let ofBoth = [ "user", "bob"; "client-id", null ], "request_percentage", 12.5
            let ofAddresses = [ "ip", null ], "connection_creation_rate", 10.0
            let! all = shown [] false
            Expect.equal all (set [ ofUser; ofBoth; ofAddresses ]) "all"
            let! ofBob = shown [ "user", 0y, "bob" ] false
            Expect.equal ofBob (set [ ofUser; ofBoth ]) "of one user"
            let! strictly = shown [ "user", 2y, null ] true
            Expect.equal strictly (set [ ofUser ]) "of users alone"
            let! defaults = shown [ "ip", 1y, null ] false
            Expect.equal defaults (set [ ofAddresses ]) "of all addresses"

            let! removed =
                alter desk [ entry [ "user", "bob" ] [ "producer_byte_rate", None; "speed", None ] ]

            Expect.equal removed [ ErrorCode.None, null ] "removed"
            let! rest = shown [ "user", 2y, null ] true
            Expect.isEmpty rest "no quota is left"
        })

let private refusals =
    deskTest "what Kafka refuses is refused with its words" (fun desk ->
        task {
            let rate = [ "producer_byte_rate", Some 1.0 ]
            let bob = [ "user", "bob" ]

            for entity, changes, message in
                [
                    [], rate, "Invalid empty client quota entity"
                    [ "color", "red" ], rate, "Unhandled client quota entity type: color"
                    [ "user", "" ], rate, "Empty user not supported"
                    [ "ip", "nowhere" ],
                    [ "connection_creation_rate", Some 1.0 ],
                    "nowhere is not an IP address. Host names are not resolved."
                    [ "ip", "127.0.0.1" ], rate, "Invalid configuration key producer_byte_rate"
                    [ "ip", "127.0.0.1"; "user", "bob" ],
                    rate,
                    "Invalid quota entity combination, IP entity shouldnot be combined with User or ClientId"
                    bob, [ "connection_creation_rate", Some 1.0 ], "Invalid configuration key connection_creation_rate"
                    bob, [ "speed", Some 1.0 ], "Invalid configuration key speed"
                    bob, [ "producer_byte_rate", Some 0.0 ], "Quota producer_byte_rate must be greater than 0"
                    bob, [ "producer_byte_rate", Some 1.5 ], "producer_byte_rate cannot be a fractional value."
                    bob, [ "producer_byte_rate", Some nan ], "Quota producer_byte_rate must be a finite number"
                    bob,
                    [ "consumer_byte_rate", Some 1e30 ],
                    "Proposed value for consumer_byte_rate is too large for a LONG."
                    bob, rate @ rate, "Ignoring duplicate entity ClientQuotaEntity(entries={user=bob})"
                ] do
                let! results = alter desk [ entry entity changes ]
                Expect.equal results [ ErrorCode.InvalidRequest, message ] message

            for filter, error, message in
                [
                    [ "", 2y, null ], ErrorCode.InvalidRequest, "Invalid empty entity type."
                    [ "color", 2y, null ], ErrorCode.UnsupportedVersion, "Unsupported entity type color"
                    [ "user", 2y, null; "user", 2y, null ],
                    ErrorCode.InvalidRequest,
                    "Entity type user cannot appear more than once in the filter."
                    [ "user", 2y, null; "ip", 2y, null ],
                    ErrorCode.InvalidRequest,
                    "Invalid entity filter component combination. IP filter component should not be used with user or clientId filter component."
                ] do
                let! response = describe desk filter false
                Expect.equal (response.ErrorCode, response.ErrorMessage) (error, message) message

            let! all = describe desk [] false
            Expect.isEmpty all.Entries "nothing was set"
        })

let private throttling =
    testCaseTask "who produces or fetches too much is told for how long no more requests are read"
    <| fun () ->
        task {
            let time = ManualTime()
            use! desk = Desk.Open(time = time)
            let! _ = desk.Create("a", 1, [])

            let produce () =
                desk.Ask<_, ProduceResponse>(
                    ProduceRequest(
                        Acks = -1s,
                        TimeoutMs = 20_000,
                        TopicData = [|
                            ProduceRequest.TopicProduceData(
                                Name = "a",
                                PartitionData = [|
                                    ProduceRequest.PartitionProduceData(
                                        Records = RecordBytes(ReadOnlyMemory(batchAt CompressionCodec.None 0L 1 20_000))
                                    )
                                |]
                            )
                        |]
                    ),
                    9
                )

            let! free = produce ()
            Expect.equal free.ThrottleTimeMs 0 "without a quota"
            do! limit desk [ "user", "ANONYMOUS" ] "producer_byte_rate" 1000.0
            do! limit desk [ "client-id", null ] "consumer_byte_rate" 1000.0
            let! slow = produce ()
            // 20 kB over a window of 10 s are 2 kB/s.
            Expect.isGreaterThan slow.ThrottleTimeMs 9_500 "twice as fast as allowed"
            Expect.isLessThan slow.ThrottleTimeMs 11_000 "twice as fast as allowed"
            Expect.equal slow.Responses[0].PartitionResponses[0].ErrorCode ErrorCode.None "the records are written"
            time.Advance(TimeSpan.FromSeconds 30.0)
            let! fetched = desk.Ask<_, FetchResponse>(fetch "a" [ wanted 0 0L 1_000_000 ], 12)
            Expect.isGreaterThan fetched.ThrottleTimeMs 9_500 "fetched"
            Expect.equal (baseOffsets fetched.Responses[0].Partitions[0]) [ 0L ] "no more than may be read at once"
        }

let private mutations =
    testCaseTask "who creates too many partitions is refused, unless the version is too old for that"
    <| fun () ->
        task {
            use! desk = Desk.Open(time = ManualTime())
            do! limit desk [ "user", null ] "controller_mutation_rate" 1.0

            let create name partitions version =
                task {
                    let topic =
                        CreateTopicsRequest.CreatableTopic(
                            Name = name,
                            NumPartitions = partitions,
                            ReplicationFactor = -1s
                        )

                    let! response =
                        desk.Ask<_, CreateTopicsResponse>(CreateTopicsRequest(Topics = [| topic |]), version)

                    return response.Topics[0].ErrorCode, response.ThrottleTimeMs
                }

            let! first = create "a" 14 7
            Expect.equal first (ErrorCode.None, 0) "a burst"
            let! refused = create "b" 1 7
            Expect.equal refused (ErrorCode.ThrottlingQuotaExceeded, 3000) "refused"
            let! existing = create "a" 1 7
            Expect.equal (fst existing) ErrorCode.TopicAlreadyExists "nothing to create"
            let! old = create "b" 1 5
            Expect.equal old (ErrorCode.None, 4000) "created, and held back"
        }

let tests = testList "client quotas" [ changing; refusals; throttling; mutations ]
