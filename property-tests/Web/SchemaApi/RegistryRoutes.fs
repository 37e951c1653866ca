/// The routes of the schema registry answer as Confluent's do.
module Tansu.PropertyTests.Handlers.RegistryRoutes

open Expecto
open Tansu.Domain
open Tansu.Broker.Requests
open Tansu.PropertyTests.Handlers.Desk
open Tansu.PropertyTests.Handlers.RegistryRig

let private a, ab, b =
    body (record [ "a" ]), body (record [ "a"; "b?" ]), body (record [ "b" ])

let private referring (version: int) =
    bodyWith
        ("'references':[{'name':'R','subject':'inner','version':" + string version + "}]")
        "{'type':'record','name':'Outer','fields':[{'name':'r','type':'R'}]}"

let private imported (id: int) (version: int) (fields: string list) =
    bodyWith $"'id':{id},'version':{version}" (record fields)

let tests =
    testList "routes" [
        apiTest "a schema has one id and one GUID in all subjects" (fun api ->
            api.Adds("s", a, 1, 1)
            api.Adds("s", ab, 2, 2)
            api.Adds("s", a, 1, 1)
            api.Adds("a%2Fb", ab, 2, 1)
            api.Is("GET /subjects", "['a/b','s']")
            api.Is("GET /subjects?subjectPrefix=a", "['a/b']")
            api.Is("GET /subjects?offset=1&limit=-1", "['s']")
            api.Is("GET /subjects/s/versions", "[1,2]")
            api.Is("GET /subjects/s/versions/1/schema", record [ "a" ])
            api.Is("GET /schemas/ids/2/subjects", "['a/b','s']")
            api.Is("GET /schemas/ids/2/versions", "[{'subject':'a/b','version':1},{'subject':'s','version':2}]")
            let latest = api.Ok "GET /subjects/s/versions/latest"
            let guid = string latest["guid"]
            Expect.equal (string (api.Ok("POST /subjects/s?normalize=False", ab))) (string latest) "a lookup"

            Expect.equal
                (string (api.Ok $"GET /schemas/guids/{guid}"))
                (string (api.Ok "GET /schemas/ids/2"))
                "by GUID"

            api.Is($"GET /schemas/guids/{guid}/ids", "[{'context':'.','id':2}]")
            Expect.equal (api.Ok("GET /schemas?latestOnly=true").AsArray().Count) 2 "latest versions")

        apiTest "errors have Confluent's codes and no further fields" (fun api ->
            api.Fails("GET /schemas/ids/1", 40403)
            api.Adds("s", a, 1, 1)
            Expect.equal (api.Message("GET /subjects/t/versions", 40401)) "Subject 't' not found." "the message"
            api.Fails("GET /subjects/t/versions/1", 40401)
            api.Fails("POST /subjects/t", 40401, a)
            api.Fails("DELETE /subjects/t", 40401)
            api.Fails("GET /subjects/s/versions/2", 40402)
            api.Fails("POST /subjects/s", 40403, b)
            api.Fails("GET /schemas/ids/x", 40403)
            api.Fails("GET /schemas/guids/x", 40403)
            api.Fails("GET /config/s", 40408)
            api.Fails("GET /mode/s", 40409)
            api.Fails("POST /subjects/s/versions", 409, b)
            api.Fails("POST /subjects/s/versions", 42201, body "{'type':'nothing'}")
            api.Fails("POST /subjects/s/versions", 42201, bodyWith "'schemaType':'XML'" "<a/>")
            api.Fails("POST /subjects/s/versions", 42201, "{}")
            api.Fails("POST /subjects/s/versions", 42201, bodyWith "'version':7" (record [ "a"; "b?" ]))
            api.Fails("GET /subjects/s/versions/0", 42202)
            api.Fails("PUT /config", 42203, "{'compatibility':'SIDEWAYS'}")
            api.Fails("PUT /mode", 42204, "{'mode':'OFF'}")
            api.Fails("POST /subjects/a%00/versions", 42208, a)
            api.Fails("POST /subjects/:.context:/versions", 42208, a)
            api.Fails("POST /subjects/s/versions", 42209, body (String.replicate 1_100_000 "x"))
            api.Fails("GET /associations/resources/-/orders", 404)

            for sent in
                [
                    ""
                    "[]"
                    "{'schema':1}"
                    "{'schema':'\\ud800'}"
                    "{'metadata':[]}"
                    "{'id':1e99}"
                ] do
                api.Fails("POST /subjects/s/versions", 400, sent))

        apiTest "spellings of one Avro schema get one id" (fun api ->
            api.Adds("s", body "'string'", 1, 1)
            api.Adds("s", body "{ 'type': 'string' }", 1, 1)
            api.Adds("t", body "{'type':'fixed','name':'n.F','size':1}", 2, 1)
            api.Adds("u", body "{'type':'fixed','namespace':'n','name':'F','size':1}", 2, 1))

        apiTest "normalization, by the request or the config, ignores the order of properties" (fun api ->
            let xy, yx = body "{'type':'int','x':1,'y':2}", body "{'type':'int','y':2,'x':1}"
            api.Adds("s", yx, 1, 1)
            Expect.equal (string (api.Ok("POST /subjects/s/versions?normalize=True", xy)["version"])) "1" "asked for"
            api.Adds("s", xy, 2, 2)
            api.Is("PUT /config/t", "{'normalize':true}", "{'normalize':true}")
            api.Adds("t", yx, 2, 1))

        apiTest "each compatibility level compares the right versions in the right direction" (fun api ->
            // The versions have the field x as an optional one, and before that as a needed one or not at all.
            let fits (older: string list) (last: string list) (next: string list) (level: string) =
                let subject = string (System.Guid.NewGuid())
                api.Level(subject, "NONE")
                api.Add(subject, body (record older)) |> ignore
                api.Add(subject, body (record last)) |> ignore
                api.Level(subject, level)

                let check =
                    api.Ok($"POST /compatibility/subjects/{subject}/versions", body (record next))

                let status, _ = api.Send($"POST /subjects/{subject}/versions", body (record next))
                Expect.equal status (if check["is_compatible"].GetValue<bool>() then 200 else 409) "both agree"
                status = 200

            let accepting older last next =
                [ "BACKWARD"; "FORWARD"; "FULL" ]
                |> List.collect (fun level -> [ level; level + "_TRANSITIVE" ])
                |> List.filter (fits older last next)
                |> String.concat " "

            Expect.equal (accepting [] [ "x?" ] [ "x" ]) "BACKWARD FORWARD FORWARD_TRANSITIVE FULL" "a default goes"
            Expect.equal (accepting [ "x" ] [ "x?" ] []) "BACKWARD BACKWARD_TRANSITIVE FORWARD FULL" "a field goes"
            Expect.equal (accepting [] [ "x?" ] [ "x?"; "y" ]) "FORWARD FORWARD_TRANSITIVE" "a needed field comes"
            Expect.equal (accepting [ "x" ] [ "x"; "y?" ] [ "y?" ]) "BACKWARD BACKWARD_TRANSITIVE" "a needed one goes"
            Expect.isTrue (fits [ "x" ] [ "y" ] [ "z" ] "NONE") "NONE")

        apiTest "a check names the version, the field and the level" (fun api ->
            let line = "POST /compatibility/subjects/s/versions/latest?verbose=true"
            api.Is(line, "{'is_compatible':true,'messages':[]}", a)
            api.Adds("s", a, 1, 1)
            let messages = string (api.Ok(line, body (record [ "price" ]))["messages"])

            for part in [ "version 1"; "price"; "BACKWARD" ] do
                Expect.stringContains messages part "the reasons")

        apiTest "a config comes from the subject, its context or the registry" (fun api ->
            api.Is("GET /config", "{'compatibilityLevel':'BACKWARD'}")
            api.Level("", "FULL")
            api.Level(":.test:", "NONE")
            api.Is("GET /config/s?defaultToGlobal=true", "{'compatibilityLevel':'FULL'}")
            api.Is("GET /config/:.test:s?defaultToGlobal=true", "{'compatibilityLevel':'NONE'}")
            api.Is("DELETE /config", "{'compatibilityLevel':'FULL'}")
            api.Is("GET /config", "{'compatibilityLevel':'BACKWARD'}")
            api.Adds("s", a, 1, 1)
            api.Is("PUT /config/other", "{'alias':'s'}", "{'alias':'s'}")
            api.Is("GET /subjects/other/versions", "[1]"))

        apiTest "deletion is soft first, and an id is never given twice" (fun api ->
            api.Adds("s", a, 1, 1)
            api.Adds("s", ab, 2, 2)
            api.Fails("DELETE /subjects/s/versions/2?permanent=true", 40407)
            api.Is("DELETE /subjects/s/versions/latest", "2")
            api.Fails("DELETE /subjects/s/versions/2", 40406)
            api.Is("GET /subjects/s/versions", "[1]")
            api.Is("GET /subjects/s/versions?deleted=true", "[1,2]")
            api.Is("GET /schemas/ids/2/schema", record [ "a"; "b?" ])
            api.Adds("s", ab, 2, 3)
            api.Level("s", "NONE")
            api.Fails("DELETE /subjects/s?permanent=true", 40405)
            api.Is("DELETE /subjects/s", "[1,3]")
            api.Fails("DELETE /subjects/s", 40404)
            api.Fails("GET /config/s", 40408)
            api.Is("GET /subjects", "[]")
            api.Is("GET /subjects?deleted=true", "['s']")
            api.Is("DELETE /subjects/s?permanent=true", "[1,2,3]")
            api.Fails("GET /schemas/ids/2", 40403)
            api.Adds("s", ab, 3, 1))

        apiTest "a deleted version is never the latest" (fun api ->
            api.Adds("inner", a, 1, 1)
            api.Adds("outer", referring 1, 2, 1)
            api.Adds("inner", ab, 3, 2)
            api.Is("DELETE /subjects/inner/versions/2", "2")
            api.Is("GET /subjects/inner/versions/latest/schema?deleted=true", record [ "a" ])
            api.Is("GET /subjects/inner/versions/2/schema?deleted=true", record [ "a"; "b?" ])
            api.Is("GET /subjects/inner/versions/latest/referencedby", "[2]")
            api.Fails("DELETE /subjects/inner/versions/latest?permanent=true", 40407)
            api.Is("DELETE /subjects/outer", "[1]")
            api.Fails("GET /subjects/outer/versions/latest", 40401)
            api.Fails("GET /subjects/outer/versions/latest?deleted=true", 40402)
            api.Fails("DELETE /subjects/outer/versions/latest", 40402))

        apiTest "a version stays while a schema refers to it" (fun api ->
            api.Fails("POST /subjects/outer/versions", 42201, referring 1)
            api.Adds("inner", a, 1, 1)
            api.Adds("outer", referring -1, 2, 1)
            api.Adds("outer", referring 1, 2, 1)
            api.Is("GET /subjects/inner/versions/1/referencedby", "[2]")
            Expect.stringContains (api.Message("DELETE /subjects/inner", 42206)) "first delete version" "the referrer"
            api.Is("DELETE /subjects/outer", "[1]")
            api.Is("DELETE /subjects/inner", "[1]")
            api.Fails("DELETE /subjects/inner?permanent=true", 42206)
            Expect.isNotNull (wait (api.Schemas.FindAsync(2, System.Nullable(), "outer").AsTask())) "still readable"
            api.Is("DELETE /subjects/outer?permanent=true", "[1]")
            api.Is("DELETE /subjects/inner?permanent=true", "[1]"))

        apiTest "each context has its own ids, subjects and references" (fun api ->
            api.Adds("inner", a, 1, 1)
            api.Adds(":.test:inner", b, 1, 1)
            api.Adds(":.test:outer", referring 1, 2, 1)
            api.Is("GET /contexts", "['.','.test']")
            api.Is("GET /contexts/.test/subjects", "[':.test:inner',':.test:outer']")
            api.Is("GET /contexts/test/schemas/ids/1/schema", record [ "b" ])
            api.Is("GET /schemas/ids/1/schema?subject=:.test:", record [ "b" ])
            api.Is("GET /schemas/ids/2/subjects?subject=outer", "[':.test:outer']")
            api.Fails("GET /schemas/ids/2", 40403)
            api.Fails("DELETE /contexts/.test", 42211)
            api.Fails("DELETE /subjects/:.test:inner", 42206)
            api.Is("DELETE /subjects/:.:inner", "[1]"))

        apiTest "metadata and rules are kept, inherited, and merged with those of the config" (fun api ->
            let rules =
                "{'domainRules':[{'expr':'a > 0','kind':'CONDITION','name':'positive','type':'CEL'}]}"

            let contract =
                "'metadata':{'tags':null,'properties':{'owner':'me'}},'ruleSet':" + rules

            let contractOf (id: int) =
                let found = api.Ok $"GET /schemas/ids/{id}"

                found["metadata"].ToJsonString().Replace('"', '\''),
                string (found["ruleSet"].["domainRules"].[0].["expr"])

            api.Adds("s", bodyWith "'metadata':{'tags':{},'properties':null,'sensitive':[]}" (record [ "a" ]), 1, 1)
            api.Adds("s", a, 1, 1)
            api.Adds("s", bodyWith contract (record [ "a" ]), 2, 2)
            api.Adds("s", a, 2, 2)
            Expect.equal (contractOf 2) ("{'properties':{'owner':'me'}}", "a > 0") "kept"
            let config = "{'defaultMetadata':{'properties':{'owner':'all','tier':'1'}}}"
            api.Is("PUT /config/s", config, config)
            api.Adds("s", ab, 3, 3)
            Expect.equal (contractOf 3) ("{'properties':{'owner':'me','tier':'1'}}", "a > 0") "inherited and merged"
            Expect.equal (string (api.Ok("GET /subjects/s/metadata?key=tier&value=1")["id"])) "3" "found by a property"
            api.Is("PUT /config/s", "{'compatibilityGroup':'tier'," + config[1..], "{'compatibilityGroup':'tier'}")
            api.Fails("POST /subjects/s/versions", 409, body (record [ "c" ]))
            api.Adds("s", bodyWith "'metadata':{'properties':{'tier':'2'}}" (record [ "c" ]), 4, 4))

        apiTest "read-only modes refuse changes, but find what is there" (fun api ->
            api.Adds("s", a, 1, 1)
            api.Mode("", "READONLY")
            api.Adds("s", a, 1, 1)
            api.Fails("POST /subjects/s/versions", 42205, ab)
            api.Fails("DELETE /subjects/s", 42205)
            api.Fails("PUT /config/s", 42205, "{'compatibility':'NONE'}")
            api.Mode("s", "READWRITE")
            api.Adds("s", ab, 2, 2)
            api.Mode("", "READONLY_OVERRIDE")
            api.Fails("DELETE /subjects/s", 42205))

        apiTest "an import keeps ids, can be repeated, and never repoints a version or an id" (fun api ->
            api.Adds("old", a, 1, 1)
            api.Fails("POST /subjects/s/versions", 42205, imported 50 3 [ "x" ])
            api.Fails("PUT /mode", 42205, "{'mode':'IMPORT'}")
            api.Mode("s", "IMPORT")
            let guid = "00112233-4455-6677-8899-aabbccddeeff"

            for _ in 1..2 do
                api.Adds("s", imported 50 3 [ "x" ], 50, 3)
                api.Adds("s", bodyWith $"'id':40,'version':2,'guid':'{guid}'" (record [ "y" ]), 40, 2)

            api.Fails("POST /subjects/s/versions", 42205, imported 51 3 [ "z" ])
            api.Fails("POST /subjects/s/versions", 42205, imported 51 3 [ "x" ])
            api.Fails("POST /subjects/s/versions", 42205, imported 50 4 [ "z" ])
            api.Fails("POST /subjects/s/versions", 42205, imported 1 4 [ "z" ])
            api.Fails("POST /subjects/s/versions", 42205, bodyWith $"'id':60,'guid':'{guid}'" (record [ "z" ]))
            api.Fails("POST /subjects/s/versions", 42205, b)
            api.Is("GET /subjects/s/versions", "[2,3]")
            api.Is($"GET /schemas/guids/{guid}/ids", "[{'context':'.','id':40}]")
            api.Is("DELETE /mode/s", "{'mode':'IMPORT'}")
            api.Adds("new", body (record [ "y" ]), 40, 1)
            api.Adds("s", body (record [ "x"; "w?" ]), 51, 4))

        apiTest "the audit trail has each change once, and no refusal" (fun api ->
            api.Desk.Principal <- "User:olga"

            for _ in 1..2 do
                api.Adds("s", a, 1, 1)
                api.Fails("POST /subjects/s/versions", 409, b)
                api.Level("s", "FULL")
                api.Mode("", "READWRITE")

            api.Level("s", "FORWARD")

            api.Ok("PUT /config", """{"defaultMetadata":{"properties":{"a":"secret"}}}""")
            |> ignore

            api.Is("DELETE /subjects/s/versions/1", "1")
            api.Is("DELETE /subjects/s?permanent=true", "[1]")
            let trail = api.Desk.Broker.Cluster.Catalog.Trail[AuditArea.Schemas]
            Expect.allEqual [ for one in trail -> one.Actor.ActingPrincipal ] "User:olga" "the author"

            Expect.equal
                [
                    for one in trail -> $"{one.Change.Action}|{one.Change.Subject}|{one.Change.Details}"
                ]
                [
                    "register schema|s|version 1, id 1"
                    "change schema config|s|compatibilityLevel=FULL"
                    "change schema mode|registry|READWRITE (was none)"
                    "change schema config|s|compatibilityLevel=FORWARD (was FULL)"
                    "change schema config|registry|defaultMetadata=(29 characters)"
                    "delete schema|s|version 1"
                    "delete schema permanently|s|version 1"
                    "change schema config|s|compatibilityLevel deleted (was FORWARD)"
                ]
                "the changes")

        testCase "the ACLs of a topic cover its subjects" (fun () ->
            use api =
                new Api(wait (Desk.Open(acls = AclSettings(SuperUsers = set [ "User:root" ]))))

            api.Desk.Principal <- "User:root"
            api.Adds("inner", b, 1, 1)

            let allow (user: string) (operation: Operation) : AclEntry = {
                Principal = user
                Host = "*"
                Operation = operation
                Permission = PermissionType.Allow
            }

            let orders: ResourcePattern = { Type = ResourceType.Topic; Name = "orders"; Pattern = PatternType.Literal }
            let entries = [| allow "User:writer" Operation.Write; allow "User:reader" Operation.Read |]
            let command = AlterSecurity(AddAcls(orders, entries), false)
            wait (api.Desk.Broker.Cluster.SubmitAsync(command, patience)) |> ignore
            api.Desk.Principal <- "User:writer"
            api.Adds("orders-value", a, 2, 1)
            api.Fails("POST /subjects/orders-key/versions", 40301, referring 1)
            api.Fails("POST /subjects/orders-key/versions", 40301, imported 9 1 [ "x" ])
            api.Fails("POST /subjects/other-value/versions", 40301, a)

            for line in
                [
                    "DELETE /subjects/orders-value"
                    "PUT /config/orders-value"
                    "PUT /config"
                    "DELETE /mode"
                ] do
                api.Fails(line, 40301, "{}")

            api.Desk.Principal <- "User:reader"
            api.Is("GET /subjects", "['orders-value']")
            api.Is("GET /schemas/ids/2/schema", record [ "a" ])
            Expect.equal (api.Ok("GET /schemas").AsArray().Count) 1 "listed schemas"

            Expect.equal
                (api.Message("POST /subjects/orders-value/versions", 40301, ab))
                "User:reader needs an ACL for Write on the topic orders."
                "the message"

            for path in
                [
                    "schemas/ids/1"
                    "schemas/ids/1/subjects"
                    "subjects/inner/versions/1"
                    "config/inner"
                ] do
                api.Fails($"GET /{path}", 40301)

            // The topic's schema now refers to `middle`, and that to the first version of `inner`.
            api.Desk.Principal <- "User:root"
            api.Adds("inner", body (record []), 3, 2)
            api.Adds("middle", referring 1, 4, 1)

            let key =
                bodyWith "'references':[{'name':'Outer','subject':'middle','version':1}]" "['Outer']"

            api.Adds("orders-key", key, 5, 1)
            api.Desk.Principal <- "User:reader"
            api.Is("GET /subjects/inner/versions/1/schema", record [ "b" ])
            api.Fails("GET /subjects/inner/versions/2", 40301)
            api.Fails("GET /subjects/inner/versions/latest", 40301)
            api.Desk.Principal <- "User:writer"
            api.Adds("inner", b, 1, 1)
            Expect.equal (string (api.Ok("POST /subjects/middle", referring 1)["id"])) "4" "a lookup"
            api.Adds("orders-key", key, 5, 1)
            api.Fails("POST /subjects/inner", 40301, body (record []))
            api.Fails("POST /subjects/inner/versions", 40301, ab)
            api.Fails("POST /subjects/orders-key/versions", 40301, referring -1)
            api.Fails("POST /subjects/orders-value/versions?force=true", 40301, b)
            api.Desk.Principal <- "User:stranger"
            api.Fails("GET /subjects/inner/versions/1", 40301))
    ]
