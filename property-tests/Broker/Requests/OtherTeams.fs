/// Settings, previews and errors reveal nothing of another team, and its tables do not hold up one's own.
module Tansu.PropertyTests.Host.OtherTeams

open System
open System.Threading
open System.Threading.Tasks
open Expecto
open Tansu.Adapters.Stores
open Tansu.Broker.Handlers
open Tansu.Broker.Network
open Tansu.Broker.Requests
open Tansu.Client
open Tansu.Client.Operations
open Tansu.Codec
open Tansu.Codec.Messages
open Tansu.Codec.Records
open Tansu.Domain
open Tansu.Engine
open Tansu.Engine.Schemas
open Tansu.Lake
open Tansu.Lake.Storage
open Tansu.PropertyTests
open Tansu.PropertyTests.Handlers.Desk
open Tansu.PropertyTests.Waiting

let private subject = "tansu.value.schema.subject", "shop.events-value"
let private secret = "margin_of_supplier"

/// Lets the user `ads` use only the names that contain its own.
let private byTeam = {
    new IAuthorizer with
        member _.Allows(context, _, _, name) =
            context.Connection.Principal <> "User:ads"
            || (not (isNull name) && name.Contains "ads")

        member _.AllowsSome(_, _, _) = true
}

/// Runs a test with the operator's and the ads team's connections to a broker that has the shop's schema.
let private teamTest name (body: Desk -> Desk -> Task<unit>) =
    testCaseTask name (fun () ->
        task {
            use! root = Desk.Open(authorizer = byTeam)

            let text =
                $$"""{"type":"object","properties":{"{{secret}}":{"type":"integer"} },"required":["{{secret}}"]}"""

            let! _ =
                root.Broker.Cluster.Schemas.Registrar.RegisterAsync(snd subject, SchemaRequest("JSON", text, [||]))

            let ads = root.Connect()
            ads.Principal <- "User:ads"
            do! body root ads
        })

let private create (desk: Desk) (topic: string) (name: string, value: string) =
    task {
        let configs = [| CreateTopicsRequest.CreatableTopicConfig(Name = name, Value = value) |]

        let wanted =
            CreateTopicsRequest.CreatableTopic(
                Name = topic,
                NumPartitions = 1,
                ReplicationFactor = -1s,
                Configs = configs
            )

        let! response =
            desk.Ask<_, CreateTopicsResponse>(CreateTopicsRequest(Topics = [| wanted |]), 7)

        return response.Topics[0].ErrorCode
    }

let private alter (desk: Desk) (kind: sbyte) (resource: string) (configs: (string * string) list) =
    task {
        let all = [|
            for name, value in configs -> AlterConfigsRequest.AlterableConfig(Name = name, Value = value)
        |]

        let one =
            AlterConfigsRequest.AlterConfigsResource(ResourceType = kind, ResourceName = resource, Configs = all)

        let! response =
            desk.Ask<_, AlterConfigsResponse>(AlterConfigsRequest(Resources = [| one |]), 2)

        return response.Responses[0].ErrorCode
    }

let private batchOf (value: byte[]) =
    let builder = RecordBatchBuilder()
    builder.Append(DateTimeOffset.UtcNow.ToUnixTimeMilliseconds(), Nullable(), ReadOnlyMemory value, ReadOnlySpan.Empty)
    builder.Build()

/// Returns a preview's columns and problems, or its error.
let private preview (desk: Desk) (topic: string) (configs: (string * string) list) =
    task {
        let user =
            ConnectionInfo(
                0L,
                "",
                "",
                CancellationToken.None,
                Principal = desk.Principal,
                TimeProvider = TimeProvider.System
            )

        let context =
            RequestContext(user, 0s, 0, null, Permissions = ApiPermissions.For "DescribeConfigs")

        let service =
            AccessWiring.OperationsOf(desk.Broker, null).ServiceFor(context, false)

        let asked = PreviewTable(topic, Collections.Generic.Dictionary(dict configs), 5)

        try
            let! answer = service.AnswerAsync(OperationCall(asked, Guid.Empty))
            let report = answer.Report :?> TablePreviewReport
            return String.Join(" ", Array.append (report.Columns |> Array.map _.Name) report.Problems)
        with :? KafkaClientException as refusal ->
            return refusal.Message
    }

let private settings =
    teamTest "a new setting may name only a subject or a dead-letter topic of the client's own" (fun root ads ->
        task {
            let denied, accepted = ErrorCode.TopicAuthorizationFailed, ErrorCode.None
            let deadLetters topic = [ "errors.deadletterqueue.topic.name", topic ]

            for name, ask, expected in
                [
                    "create", (fun () -> create ads "ads.a" subject), denied
                    "an own subject", (fun () -> create ads "ads.a" (fst subject, "ads.common")), accepted
                    "alter", (fun () -> alter ads 2y "ads.a" [ subject ]), denied
                    "keys", (fun () -> alter ads 2y "ads.a" [ "tansu.key.schema.subject", snd subject ]), denied
                    "the operator", (fun () -> alter root 2y "ads.a" [ subject ]), accepted
                    "unchanged", (fun () -> alter ads 2y "ads.a" [ subject; "retention.ms", "99999" ]), accepted
                    "create again", (fun () -> create ads "ads.a" subject), ErrorCode.TopicAlreadyExists
                    "dead letters", (fun () -> alter ads 32y "ads.g" (deadLetters "dlq.shop")), denied
                    "own dead letters", (fun () -> alter ads 32y "ads.g" (deadLetters "dlq.ads")), accepted
                    "the operator's", (fun () -> alter root 32y "ads.g" (deadLetters "dlq.shop")), accepted
                    "the same again", (fun () -> alter ads 32y "ads.g" (deadLetters "dlq.shop")), accepted
                ] do
                let! error = ask ()
                Expect.equal error expected name
        })

let private previews =
    teamTest "a preview shows no schema that the user may not read, however it is named" (fun root ads ->
        task {
            let value = Text.Encoding.UTF8.GetBytes $$"""{"{{secret}}":1}"""

            for topic, stored, tried, record in
                [
                    "ads.tried", [], [ subject ], value
                    "ads.stored", [ subject ], [], value
                    "ads.framed", [], [ "tansu.lake.schema", "id" ], Array.append [| 0uy; 0uy; 0uy; 0uy; 1uy |] value
                ] do
                let! _ = root.Create(topic, 1, stored)
                let! _ = ads.Produce(topic, [ 0, batchOf record ])
                let! allowed = preview root topic tried
                Expect.stringContains allowed secret $"the operator's preview of {topic}"
                let! shown = preview ads topic tried
                Expect.stringContains shown "needs an ACL for Describe" topic
                Expect.isFalse (shown.Contains secret) shown
        })

let private validation =
    teamTest "a rejected record's reason quotes a schema only to a producer who may read it" (fun root ads ->
        task {
            let! _ = root.Create("ads.a", 1, [ subject ])

            for desk, isQuoted in [ root, true; ads, false ] do
                let! answers = desk.Produce("ads.a", [ 0, batchOf "{}"B ])
                Expect.equal answers.Head.ErrorCode ErrorCode.InvalidRecord "rejected"
                Expect.equal (answers.Head.ErrorMessage.Contains secret) isQuoted answers.Head.ErrorMessage
        })

/// A lake that never finishes a write to the ads team's tables.
let private stuckForAds (files: ILakeFiles) =
    let gate (path: string) (token: CancellationToken) =
        Task.Delay((if path.StartsWith "ads." then Timeout.Infinite else 0), token)

    {
        new ILakeFiles with
            member _.Url = files.Url
            member _.ReadAsync(path, token) = files.ReadAsync(path, token)

            member _.ReadAsync(path, position, buffer, token) =
                files.ReadAsync(path, position, buffer, token)

            member _.DeleteAsync(path, token) = files.DeleteAsync(path, token)
            member _.ListAsync(folder, token) = files.ListAsync(folder, token)

            member _.CreateAsync(path, content, token) =
                task {
                    do! gate path token
                    return! files.CreateAsync(path, content, token)
                }

            member _.PutAsync(path, content, token) =
                task {
                    do! gate path token
                    do! files.PutAsync(path, content, token)
                }
    }

let private tables =
    testCaseTask "many tables with a backlog leave turns for another team's table" (fun () ->
        task {
            use directory = new Stores.Helpers.TemporaryDirectory(true)

            use real =
                LakeConnection.Open($"file://{directory.Path}", [], null, StoreOptions.Default)

            let lake = new LakeConnection(stuckForAds real.Files, null, TimeProvider.System)

            // The memory allows eight turns at a time, and one of them may be large.
            let options =
                ClusterOptions(
                    AdvertisedHost = "localhost",
                    AdvertisedPort = 9092,
                    Lake = lake,
                    LakeMemoryBytes = 8_388_608L
                )

            use! desk = Desk.Open(options = options)
            let table = [ "tansu.lake", "iceberg"; "tansu.lake.commit.ms", "100" ]

            for topic, valueBytes in [ for number in 1..10 -> $"ads.{number}", 600_000 ] @ [ "shop.events", 10 ] do
                let! _ = desk.Create(topic, 1, [])
                let! _ = desk.Produce(topic, [ 0, batchOf (Array.zeroCreate valueBytes) ])
                let! error = alter desk 2y topic table
                Expect.equal error ErrorCode.None "a table"

            let rows () =
                let catalog = desk.Broker.Cluster.Catalog
                (LakeRules.reportOf catalog catalog.TopicsByName["shop.events"]).TableRows

            // The second row comes when the other team's turns have surely begun.
            do! eventually "the first row" (fun () -> rows () = 1L)
            let! _ = desk.Produce("shop.events", [ 0, batchOf [| 1uy |] ])
            do! eventually "the second row" (fun () -> rows () = 2L)
        })

let private copies =
    testCaseTask "a copy of the cluster is reported as an audit event" (fun () ->
        task {
            let store = new MemoryStore(MemorySpace(), StoreOptions.Default)
            let audited = ResizeArray<string * string>()

            let report =
                Action<Actor, AuditedChange>(fun actor change -> audited.Add(actor.ActingPrincipal, change.Action))

            let options =
                ClusterOptions(AdvertisedHost = "localhost", AdvertisedPort = 9092, OnAudited = report)

            use! desk = Desk.Open(store = store, options = options)
            let nowMs = DateTimeOffset.UtcNow.ToUnixTimeMilliseconds()

            let hold: Hold = {
                HoldId = Guid.NewGuid()
                IsOfFork = false
                HeldFor = "file:///copy"
                HeldBy = { ActingPrincipal = "Local:olga"; ActingAddress = "laptop" }
                HeldMomentMs = nowMs
                HeldFromMs = [| nowMs |]
                NewestHeldMs = nowMs
                HeldUntilMs = nowMs + 600_000L
            }

            do! Tansu.Engine.Restoring.HoldStore((store :> IStore).Blobs).PutAsync(hold, CancellationToken.None)
            let! _ = desk.Broker.Cluster.History.Holds.ListAsync CancellationToken.None
            Expect.sequenceEqual audited [ "Local:olga", "copy cluster" ] "reported once"
        })

let tests =
    testList "other teams" [ settings; previews; validation; tables; copies ]
