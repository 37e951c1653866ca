/// Confluent's search through contexts: an id never finds a stranger's schema before that of its subject.
module Tansu.PropertyTests.Handlers.RegistryContexts

open System
open Expecto
open Tansu.Engine.Lake
open Tansu.Lake.Storage
open Tansu.Adapters.Stores
open Tansu.Domain
open Tansu.Broker.Requests
open Tansu.Lake.Columns
open Tansu.Schemas
open Tansu.PropertyTests.Handlers.Desk
open Tansu.PropertyTests.Handlers.RegistryRig

let private cents, watts, volts =
    record [ "cents" ], record [ "watts" ], record [ "volts" ]

/// Gives three schemas the id 1.
let private fill (api: Api) =
    api.Adds("invoices-value", body cents, 1, 1)
    api.Adds(":.plant-b:meters-value", body volts, 1, 1)
    api.Adds(":.plant:meters-value", body watts, 1, 1)

let private filledTest name (test: Api -> unit) =
    apiTest name (fun api ->
        fill api
        test api)

let private expectFrom (api: Api) (line: string) (sent: string) (subject: string) =
    Expect.equal (string (api.Ok(line, sent)["subject"])) subject line

let tests =
    testList "contexts" [
        filledTest "an id is found in its subject, then in other contexts, then in the default one" (fun api ->
            for prefix in [ ""; "/contexts/." ] do
                let at = $"GET {prefix}/schemas/ids/1"
                expectFrom api $"{at}?subject=meters-value" "" ":.plant:meters-value"
                api.Is($"{at}/schema?subject=meters-value", watts)
                api.Is($"{at}/schema?subject=:.:meters-value", watts)
                api.Is($"{at}/subjects?subject=meters-value", "[':.plant:meters-value']")
                api.Is($"{at}/versions?subject=meters-value", "[{'subject':':.plant:meters-value','version':1}]")
                api.Is($"{at}/schema?subject=unknown", cents)
                api.Is($"{at}/schema", cents)

            api.Is("GET /contexts/.plant-b/schemas/ids/1/schema?subject=meters-value", volts)
            api.Fails("GET /schemas/ids/1?subject=:.plant:unknown", 40403)
            api.Is("PUT /config/gauges", "{'alias':':.plant-b:meters-value'}", "{'alias':':.plant-b:meters-value'}")
            api.Is("GET /schemas/ids/1/schema?subject=gauges", volts)
            api.Is("DELETE /subjects/:.plant:meters-value", "[1]")
            api.Is("GET /schemas/ids/1/schema?subject=meters-value", watts)
            api.Adds("meters-value", body cents, 1, 1)
            expectFrom api "GET /schemas/ids/1?subject=meters-value" "" "meters-value")

        filledTest "versions and lookups are searched, but lists, changes and other contexts are not" (fun api ->
            expectFrom api "GET /subjects/meters-value/versions/latest" "" ":.plant:meters-value"
            api.Is("GET /subjects/meters-value/versions/1/schema", watts)
            expectFrom api "POST /subjects/meters-value" (body volts) ":.plant-b:meters-value"
            api.Fails("POST /subjects/meters-value", 40401, body cents)
            api.Fails("POST /subjects/:.plant:meters-value", 40403, body volts)
            api.Fails("GET /contexts/.plant/subjects/invoices-value/versions/1", 40401)
            api.Fails("GET /subjects/meters-value/versions", 40401)
            api.Fails("DELETE /subjects/meters-value", 40401)
            api.Adds("meters-value", body watts, 2, 1)
            expectFrom api "POST /subjects/meters-value" (body watts) "meters-value")

        filledTest "references name their context for a client that has asked in another one" (fun api ->
            let outer =
                bodyWith
                    "'references':[{'name':'R','subject':'meters-value','version':1}]"
                    "{'type':'record','name':'Outer','fields':[{'name':'r','type':'R'}]}"

            api.Fails("POST /subjects/outer/versions", 42201, outer)
            let guid = string (api.Ok("POST /subjects/:.plant-b:outer/versions", outer)["guid"])

            for path, subject in
                [
                    "ids/2?subject=outer", ":.plant-b:meters-value"
                    $"guids/{guid}", ":.plant-b:meters-value"
                    "ids/2?subject=:.plant-b:outer", "meters-value"
                    "ids/2?subject=:.plant-b:outer&referenceFormat=qualified", ":.plant-b:meters-value"
                ] do
                Expect.equal (string (api.Ok($"GET /schemas/{path}").["references"].[0].["subject"])) subject path)

        testCase "a broker that is behind gives no stranger's schema" (fun () ->
            let space = MemorySpace()
            use one = join space 9092
            use other = join space 9093
            one.Adds("invoices-value", body cents, 1, 1)
            other.Is("GET /schemas/ids/1/schema", cents)
            one.Adds(":.plant:meters-value", body watts, 1, 1)
            other.Is("GET /schemas/ids/1/schema?subject=meters-value", watts))

        testCase "a client without an ACL for the other context gets no schema at all" (fun () ->
            use api =
                new Api(wait (Desk.Open(acls = AclSettings(SuperUsers = set [ "User:root" ]))))

            api.Desk.Principal <- "User:root"
            fill api

            for topic in [ "meters"; "invoices" ] do
                let pattern: ResourcePattern = {
                    Type = ResourceType.Topic
                    Name = topic
                    Pattern = PatternType.Literal
                }

                let entry: AclEntry = {
                    Principal = "User:reader"
                    Host = "*"
                    Operation = Operation.Read
                    Permission = PermissionType.Allow
                }

                wait (
                    api.Desk.Broker.Cluster.SubmitAsync(AlterSecurity(AddAcls(pattern, [| entry |]), false), patience)
                )
                |> ignore

            api.Desk.Principal <- "User:reader"

            for route in [ ""; "/schema"; "/subjects"; "/versions" ] do
                api.Fails($"GET /schemas/ids/1{route}?subject=meters-value", 40301)

            api.Fails("GET /subjects/meters-value/versions/1", 40401)
            api.Fails("POST /subjects/meters-value", 40401, body watts))

        filledTest "a table reads an id as the consumers of its topic do" (fun api ->
            for name, configs, expected in
                [
                    "meters", [], watts
                    "other", [], cents
                    "gauges", [ "tansu.value.schema.subject", ":.plant-b:gauges" ], volts
                ] do
                let framed = [ "confluent.value.schema.validation", "true" ]
                wait (api.Desk.Create(name, 1, framed @ configs)) |> ignore
                let topic = api.Desk.Broker.Topics.Find name
                let config = LakeRules.configOf topic.Configs
                let schemas = wait (ValueSchemas.ReadAsync(api.Schemas, topic, [||], config))
                let value = ReadOnlyMemory(Framing.Write(1, ReadOnlySpan [| 2uy |]))

                let stored =
                    KafkaRecord(0, 0L, 0L, Nullable(), Nullable value, ReadOnlyMemory.Empty)

                let struct (read, _) = wait (schemas.AttachAsync(stored).AsTask())
                Expect.equal read.Schema.Text (expected.Replace(''', '"')) name)
    ]
