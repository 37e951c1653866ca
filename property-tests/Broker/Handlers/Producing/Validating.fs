/// Produce requests for topics with schema validation.
module Tansu.PropertyTests.Handlers.Validating

open System
open System.Threading.Tasks
open Expecto
open Tansu.Engine
open Tansu.Engine.Schemas
open Tansu.Adapters.Stores
open Tansu.Codec
open Tansu.Codec.Messages
open Tansu.Codec.Records
open Tansu.Broker.Settings
open Tansu.Schemas
open Tansu.PropertyTests.Handlers.Desk

let private user =
    """{"type":"record","name":"User","fields":[{"name":"name","type":"string"}]}"""

let private userWithAge =
    user.Replace("}]}", """},{"name":"age","type":"int","default":0}]}""")

let private ada = "\006ada"B
let private framed = "confluent.value.schema.validation", "true"
let private data = "tansu.schema.validation", "data"

let private register (desk: Desk) subject format text =
    task {
        let! struct (version, _) =
            desk.Broker.Cluster.Schemas.Registrar.RegisterAsync(subject, SchemaRequest(format, text, [||]))

        return version
    }

let private named id (datum: byte[]) = Framing.Write(id, ReadOnlySpan datum)

let private build (builder: RecordBatchBuilder) (records: (byte[] * byte[] * RecordHeader list) list) =
    let optional (bytes: byte[]) =
        if isNull bytes then
            Nullable()
        else
            Nullable(ReadOnlyMemory bytes)

    for key, value, headers in records do
        builder.Append(1L, optional key, optional value, ReadOnlySpan(Array.ofList headers))

    builder.Build()

let private valuesIn codec (values: byte[] list) =
    build (RecordBatchBuilder(Codec = codec)) [ for value in values -> null, value, [] ]

let private values = valuesIn CompressionCodec.None

/// Produces a batch, and expects these faults: each with the index of its record and a part of its reason.
let private expect (desk: Desk) topic (batch: byte[]) (faults: (int * string) list) =
    task {
        let! answers = desk.Produce(topic, [ 0, batch ])
        let answer = answers.Head

        let code =
            if faults.IsEmpty then
                ErrorCode.None
            else
                ErrorCode.InvalidRecord

        Expect.equal answer.ErrorCode code $"{answer.ErrorMessage}"
        Expect.equal [ for error in answer.RecordErrors -> error.BatchIndex ] (List.map fst faults) "records"

        for error, (_, reason) in Seq.zip answer.RecordErrors faults do
            Expect.stringContains error.BatchIndexErrorMessage reason "reason"
    }

let private create (desk: Desk) (name, value) =
    task {
        let topic =
            CreateTopicsRequest.CreatableTopic(
                Name = "users",
                NumPartitions = 1,
                ReplicationFactor = -1s,
                Configs = [| CreateTopicsRequest.CreatableTopicConfig(Name = name, Value = value) |]
            )

        let! response =
            desk.Ask<_, CreateTopicsResponse>(CreateTopicsRequest(Topics = [| topic |]), 7)

        return response.Topics[0]
    }

let private close (desk: Desk) =
    (desk :> IAsyncDisposable).DisposeAsync()

let tests =
    testList "schema validation" [
        testCaseTask "a batch that mixes more schemas than the cache holds is validated in time" (fun () ->
            task {
                let options =
                    ClusterOptions(AdvertisedHost = "localhost", AdvertisedPort = 9092, StateBytes = 24_000_000L)

                use! desk = Desk.Open(options = options)
                let! _ = desk.Create("users", 1, [ framed; data ])

                for count in 3001..3012 do
                    let symbols = String.Join(",", Seq.init count (fun index -> $"\"s{index}\""))

                    do!
                        register
                            desk
                            "users-value"
                            "AVRO"
                            ("""{"type":"enum","name":"E","symbols":[""" + symbols + "]}")
                        :> Task

                do! expect desk "users" (values (List.init 50_000 (fun index -> named (1 + index % 12) [| 0uy |]))) []
            })

        deskTest "only a topic that validates data refuses a record that cannot be validated" (fun desk ->
            task {
                let! _ = desk.Create("users", 1, [ framed; data ])

                let! _ =
                    desk.Create("ids", 1, [ framed; "tansu.value.schema.subject", "users-value" ])

                let config = Map [ "validateNewSchemas", "false"; "compatibilityLevel", "\"NONE\"" ]

                let! _ =
                    desk.Broker.Cluster.Schemas.SubmitAsync(Tansu.Domain.Schemas.UpdateConfig("", config))

                let! _ = register desk "users-value" "JSON" """{"items":{"$ref":"other.json"}}"""
                let! _ = register desk "users-value" "JSON" """{"required":true}"""
                let batch = values [ named 1 "[]"B; named 2 "[]"B; named 1 "[\"aa\"]"B ]
                do! expect desk "users" batch [ 1, "cannot read the schema"; 2, "which is not in the registry" ]
                do! expect desk "ids" batch []
            })

        testCaseTask "a pattern that cannot be run refuses no record, and the log names the topic once" (fun () ->
            task {
                let lines = Collections.Concurrent.ConcurrentQueue<string>()

                let sink = {
                    new Serilog.Core.ILogEventSink with
                        member _.Emit event = lines.Enqueue(event.RenderMessage())
                }

                use! desk =
                    Desk.Open(log = Serilog.LoggerConfiguration().WriteTo.Sink(sink).CreateLogger())

                let! _ = desk.Create("users", 1, [ framed; data ])
                let! _ = register desk "users-value" "JSON" """{"type":"string","pattern":"a++"}"""
                do! expect desk "users" (values [ named 1 "\"aa\""B ]) []
                do! expect desk "users" (values [ named 1 "1"B ]) [ 0, "expected string" ]
                Expect.stringContains (lines |> Seq.filter _.Contains("a++") |> Seq.exactlyOne) "users" "the topic"
            })

        deskTest "a subject in another context counts while the default context has none of its name" (fun desk ->
            task {
                let! _ = desk.Create("users", 1, [ framed; data ])
                let! _ = register desk "orders-value" "AVRO" "\"long\""
                let! _ = register desk ":.shop:users-value" "AVRO" user
                do! expect desk "users" (values [ named 1 ada; named 1 [| 2uy |] ]) [ 1, "does not match schema 1" ]
                let! own = register desk "users-value" "AVRO" user
                do! expect desk "users" (values [ named 1 ada; named own.Id ada ]) [ 0, "uses schema 1" ]
            })

        deskTest "each record without a schema of the subject is named, and only its batch is refused" (fun desk ->
            task {
                let! _ = desk.Create("users", 2, [ framed ])

                do!
                    expect desk "users" (values [ named 1 ada ]) [
                        0, "uses schema 1, which is not registered under subject users-value"
                    ]

                let! own = register desk "users-value" "AVRO" user
                let! other = register desk "orders-value" "AVRO" "\"long\""
                let good = named own.Id "any bytes"B

                let mixed =
                    values [ good; named other.Id ada; null; named 99 ada; "{}"B; [||]; good ]

                do!
                    expect desk "users" mixed [
                        1, $"The value uses schema {other.Id}"
                        3, "uses schema 99"
                        4, "has no schema ID"
                        5, "has no schema ID"
                    ]

                let! answers = desk.Produce("users", [ 0, mixed; 1, values [ good; null ] ])
                Expect.equal [ for answer in answers -> answer.BaseOffset ] [ -1L; 0L ] "offsets"
                do! expect desk "users" (values [ good ]) []
                let! after = desk.Produce("users", [ 0, values [ good ] ])
                Expect.equal after.Head.BaseOffset 1L "refused batches have taken no offsets"
            })

        deskTest "keys are validated apart from values, and a header may name the schema by its GUID" (fun desk ->
            task {
                let! _ = desk.Create("users", 1, [ "confluent.key.schema.validation", "true"; data ])
                let! own = register desk "users-key" "AVRO" user

                let header (guid: Guid) = [
                    RecordHeader(
                        ReadOnlyMemory "__key_schema_id"B,
                        Nullable(ReadOnlyMemory(Array.append [| 1uy |] (guid.ToByteArray true)))
                    )
                ]

                let batch =
                    build (RecordBatchBuilder()) [
                        ada, "free"B, header own.SchemaGuid
                        ada, null, header Guid.AllBitsSet
                        named own.Id ada, null, []
                        "ada"B, null, header own.SchemaGuid
                    ]

                do! expect desk "users" batch [ 1, "The key uses schema ffffffff-"; 3, "field name" ]
            })

        for codec in [ CompressionCodec.None; CompressionCodec.Gzip; CompressionCodec.Zstd ] do
            deskTest $"data names the wrong field among thousands of records of two versions, with {codec}" (fun desk ->
                task {
                    let! _ = desk.Create("users", 1, [ framed; data; "compression.type", "lz4" ])
                    let! first = register desk "users-value" "AVRO" user
                    let! second = register desk "users-value" "AVRO" userWithAge
                    let pair = [ named first.Id ada; named second.Id (Array.append ada [| 2uy |]) ]
                    let good = List.concat (List.replicate 1500 pair)
                    do! expect desk "users" (valuesIn codec good) []

                    do!
                        expect desk "users" (valuesIn codec (good @ [ named second.Id ada ])) [
                            3000, $"The value does not match schema {second.Id}: field age: the datum is truncated."
                        ]
                })

        for format, text, good, bad in
            [
                "AVRO", user, ada, [| 2uy; 255uy |]
                "JSON", """{"properties":{"name":{"type":"string"}}}""", "{\"name\":\"a\"}"B, "{\"name\":1}"B
                "PROTOBUF",
                """syntax = "proto3"; message User { string name = 1; }""",
                [| 10uy; 1uy; 97uy |],
                [| 10uy; 1uy; 255uy |]
            ] do
            deskTest $"records without framing must fit the subject that their topic names, in {format}" (fun desk ->
                task {
                    let! _ = desk.Create("users", 1, [ "tansu.value.schema.subject", "people" ])
                    do! expect desk "users" (values [ good ]) [ 0, "subject people, which has no schema" ]
                    let! _ = register desk "people" format text
                    do! expect desk "users" (values [ good; bad ]) [ 1, "name" ]

                    do!
                        expect desk "users" (values [ named 1 good ]) [
                            0, "set confluent.value.schema.validation=true"
                        ]

                    do! expect desk "users" (values [ good ]) []
                })

        for strategy, prefix in [ "RecordNameStrategy", ""; "TopicRecordNameStrategy", "users-" ] do
            deskTest $"with {strategy} the subject of a record's type must have the schema" (fun desk ->
                task {
                    let choice =
                        "confluent.value.subject.name.strategy", $"io.confluent.kafka.serializers.subject.{strategy}"

                    let! _ = desk.Create("users", 1, [ framed; data; choice ])
                    let! avro = register desk $"{prefix}User" "AVRO" user
                    let! json = register desk $"{prefix}Login" "JSON" """{"title":"Login"}"""
                    let proto = """syntax = "proto3"; package shop; message A {} message B {}"""
                    let! second = register desk $"{prefix}shop.B" "PROTOBUF" proto
                    let! byTopic = register desk "users-value" "AVRO" userWithAge
                    let! nameless = register desk $"{prefix}long" "AVRO" "\"long\""
                    let ofB = named second.Id [| 2uy; 2uy |]

                    let batch =
                        values [
                            named avro.Id ada
                            named json.Id "{}"B
                            ofB
                            named second.Id [| 0uy |]
                            ofB
                            named byTopic.Id (Array.append ada [| 2uy |])
                            named nameless.Id [| 2uy |]
                            named 99 ada
                            named avro.Id [||]
                        ]

                    let absent = $"not registered under subject {prefix}<name of its type>"
                    do! expect desk "users" batch [ 3, absent; 5, absent; 6, absent; 7, absent; 8, "field name" ]
                })

        testCase "a topic cannot have both a strategy and a subject" (fun () ->
            let configs =
                Map [
                    "confluent.key.subject.name.strategy", Tansu.Domain.TopicConfig.RecordNameStrategy
                    "tansu.key.schema.subject", "people"
                ]

            Expect.isError (Tansu.Domain.TopicConfig.validateChanged Map.empty configs) "both")

        testCaseTask "a schema that another broker has just registered counts" (fun () ->
            task {
                let space = MemorySpace()
                let! one = Desk.Open(store = new MemoryStore(space, StoreOptions.Default))
                let! other = Desk.Open(store = new MemoryStore(space, StoreOptions.Default))
                let! _ = one.Create("users", 1, [ framed ])
                let! _ = one.Create("plain", 1, [ "tansu.value.schema.subject", "people" ])

                for text, datum in [ user, ada; userWithAge, Array.append ada [| 2uy |] ] do
                    let! version = register one "users-value" "AVRO" text
                    do! expect other "users" (values [ named version.Id datum ]) []
                    let! _ = register one "people" "AVRO" text
                    do! expect other "plain" (values [ datum ]) []

                do! close one
                do! close other
            })

        deskTest "batches of one connection stay in order while they are validated" (fun desk ->
            task {
                let! _ = desk.Create("users", 1, [ framed; data ])
                let! own = register desk "users-value" "AVRO" user
                let sent = ResizeArray()

                for count in [ 5000; 1; 2000; 1 ] do
                    sent.Add(desk.Produce("users", [ 0, values (List.replicate count (named own.Id ada)) ]))
                    do! desk.UntilNext()

                let! answers = Task.WhenAll sent
                Expect.equal [ for answer in answers -> answer.Head.BaseOffset ] [ 0L; 5000L; 5001L; 7001L ] "offsets"
            })

        testCaseTask "a batch that decompresses beyond the budget is refused as too large" (fun () ->
            task {
                let! desk = Desk.Open(settings = BrokerSettings(MessageMemoryBytes = 3_000_000L))
                let! _ = desk.Create("users", 1, [ framed ])
                let! own = register desk "users-value" "AVRO" user

                let batch bytes =
                    valuesIn CompressionCodec.Zstd [ named own.Id (Array.zeroCreate bytes) ]

                let! answers = desk.Produce("users", [ 0, batch 1_100_000 ])
                Expect.equal answers.Head.ErrorCode ErrorCode.MessageTooLarge "code"
                do! expect desk "users" (batch 900_000) []
                Expect.equal desk.Broker.Messages.CodecBuffers.HeldBytes 0L "the memory is given back"
                do! close desk
            })

        deskTest "a batch that is not validated in time may be repeated, and the next does not overtake it" (fun desk ->
            task {
                let! _ = desk.Create("users", 1, [ framed ])
                let! own = register desk "users-value" "AVRO" user

                let batch sequence =
                    let builder =
                        RecordBatchBuilder(
                            Codec = CompressionCodec.Gzip,
                            ProducerId = 5L,
                            ProducerEpoch = 0s,
                            BaseSequence = sequence
                        )

                    build builder [ null, named own.Id ada, [] ]

                let partition =
                    ProduceRequest.PartitionProduceData(Records = RecordBytes(ReadOnlyMemory(batch 0)))

                let topic =
                    ProduceRequest.TopicProduceData(Name = "users", PartitionData = [| partition |])

                let budget = desk.Broker.Messages.CodecBuffers
                Expect.isTrue (budget.TryHold budget.LimitBytes) "other requests have all memory"

                let! late =
                    desk.Ask<_, ProduceResponse>(
                        ProduceRequest(Acks = -1s, TimeoutMs = 50, TopicData = [| topic |]),
                        9
                    )

                budget.Release budget.LimitBytes
                Expect.equal (late.Responses[0].PartitionResponses[0].ErrorCode) ErrorCode.RequestTimedOut "code"
                let! next = desk.Produce("users", [ 0, batch 1 ])
                Expect.equal next.Head.ErrorCode ErrorCode.NotEnoughReplicas "the next batch"
                let! repeated = desk.Produce("users", [ 0, batch 0 ])
                Expect.equal repeated.Head.BaseOffset 0L "offset"
            })

        deskTest "a topic without validation does not open the log of schemas, nor list its configurations" (fun desk ->
            task {
                let! created = create desk ("retention.ms", "1000000")
                Expect.isEmpty (created.Configs |> Array.filter _.Name.Contains("schema")) "configurations"
                do! expect desk "users" (batch 1) []
                Expect.isNull desk.Broker.Cluster.Schemas.Log "log"
            })

        deskTest "data without anything to validate is refused" (fun desk ->
            task {
                let! refused = create desk data
                Expect.equal refused.ErrorCode ErrorCode.InvalidConfig "code"
                Expect.stringContains refused.ErrorMessage (fst framed) "remedy"
            })
    ]
