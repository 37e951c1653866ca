/// The rarer parameters, settings and fields of Confluent's API.
module Tansu.PropertyTests.Handlers.RegistryParameters

open Expecto
open Tansu.PropertyTests.Handlers.RegistryRig

let private register = "POST /subjects/s/versions"

let private withProperty (name: string) (value: string) =
    bodyWith ("'metadata':{'properties':{'" + name + "':" + value + "}}")

let private withRules (rules: string) =
    bodyWith ("'ruleSet':{'domainRules':" + rules + "}") "'int'"

let private configure (api: Api) (scope: string) (config: string) =
    api.Is($"PUT /config/{scope}", config, config)

let tests =
    testList "parameters" [
        apiTest "version -1 makes an older schema the latest once, and confluent:version follows" (fun api ->
            api.Adds("s", body "'string'", 1, 1)
            api.Adds("s", body "'bytes'", 2, 2)

            for _ in 1..2 do
                api.Adds("s", bodyWith "'version':-1" "'string'", 3, 3)

            for _ in 1..2 do
                api.Adds("s", body "['string']", 4, 4)

            Expect.equal (string (api.Ok("GET /subjects/s/metadata?key=confluent:version&value=4")["id"])) "4" "noted"
            api.Adds("s", withProperty "confluent:version" "'2'" "'bytes'", 2, 2)
            api.Adds("s", withProperty "confluent:version" "'5'" "['string']", 5, 5))

        apiTest "an Avro schema with its references written out finds the version that has them" (fun api ->
            let resolved = "['null'," + record [ "a" ] + "]"
            api.Adds("inner", body (record [ "a" ]), 1, 1)
            api.Adds("s", bodyWith "'references':[{'name':'R','subject':'inner','version':1}]" "['null','R']", 2, 1)
            api.Is("GET /schemas/ids/2/schema?format=resolved", resolved)
            api.Adds("s", body resolved, 2, 1)
            Expect.equal (string (api.Ok("POST /subjects/s", body resolved)["id"])) "2" "a lookup"
            api.Fails("POST /subjects/s", 40403, body (resolved.Replace("int", "long")))
            api.Is("DELETE /subjects/s", "[1]")
            api.Is("GET /subjects/inner/versions/1/referencedby?deleted=true", "[2]"))

        apiTest "the server tells its version and its deployment" (fun api ->
            let version = api.Ok("GET /v1/metadata/version")["version"]
            Expect.equal (string version) Tansu.Broker.Settings.ProgramVersion.Text "the program's"
            api.Is("GET /v1/metadata/deployment", "{'attributes':[]}"))

        apiTest "a mode of null removes the subject's own" (fun api ->
            api.Mode("s", "READONLY")
            api.Fails("PUT /mode/s", 42204, "{}")
            api.Is("PUT /mode/s", "{}", "{'mode':null}")
            api.Fails("GET /mode/s", 40409))

        apiTest "metadata and rules of the wrong shape are refused" (fun api ->
            for code, sent in
                [
                    400, withRules "'none'"
                    400, withRules "[{'name':'a','type':'CEL','kind':'OTHER'}]"
                    400, withProperty "owner" "[]" "'int'"
                    400, bodyWith "'metadata':{'tags':{'a':'PII'}}" "'int'"
                    42210, withRules "[{'name':'a'}]"
                    42210, withRules "[{'name':'a b','type':'CEL'}]"
                    42210, withRules "[{'name':'a','type':'CEL','mode':'UPGRADE'}]"
                    42210, withRules "[{'name':'a','type':'CEL'},{'name':'a','type':'CEL'}]"
                    42201, bodyWith "'schemaTagsToAdd':[{}]" "'int'"
                ] do
                api.Fails(register, code, sent)

            api.Fails("PUT /config", 42210, "{'defaultRuleSet':{'domainRules':[null]}}")
            api.Adds("s", withProperty "tier" "1" "'int'", 1, 1)
            api.Adds("s", withProperty "tier" "'1'" "'int'", 1, 1))

        apiTest "the policy LENIENT lets properties come and go, until null removes it" (fun api ->
            let schema (name: string) (kind: string) (rest: string) =
                bodyWith "'schemaType':'JSON'" ("{'properties':{'" + name + "':{'type':'" + kind + "'}}" + rest + "}")

            api.Fails("PUT /config/s", 42203, "{'compatibilityPolicy':'LOGICAL'}")
            configure api "s" "{'compatibilityPolicy':'LENIENT'}"
            api.Adds("s", schema "a" "string" "", 1, 1)
            api.Fails(register, 409, schema "a" "null" "")
            api.Fails(register, 409, schema "b" "string" ",'required':['b']")
            api.Adds("s", schema "b" "string" ",'additionalProperties':false", 2, 2)
            api.Is("PUT /config/s", "{}", "{'compatibilityPolicy':null}")
            api.Fails(register, 409, schema "c" "string" ",'additionalProperties':false"))

        apiTest "validateFields keeps reserved fields out" (fun api ->
            configure api "s" "{'validateFields':true}"
            api.Adds("s", withProperty "confluent:reserved" "'b, c'" (record [ "a" ]), 1, 1)
            Expect.stringContains (api.Message(register, 409, body (record [ "c?" ]))) "c is reserved" "used"
            api.Fails(register, 409, withProperty "confluent:reserved" "'b'" (record [ "a" ])))

        apiTest "a schema without a compatibility group is compared with those that have none" (fun api ->
            configure api "s" "{'compatibilityGroup':'major'}"
            api.Adds("s", body "'int'", 1, 1)
            api.Adds("s", withProperty "major" "'2'" "'string'", 2, 2)
            api.Adds("s", bodyWith "'metadata':{}" "'long'", 3, 3))

        apiTest "lists, checks and modes take their further parameters" (fun api ->
            api.Adds("s", body "'int'", 1, 1)
            api.Adds("s", withRules "[{'name':'a','type':'CEL'}]", 2, 2)
            api.Adds(":.test:s", body "'int'", 1, 1)
            configure api "other" "{'alias':'s'}"

            let listed (query: string) (field: string) = [
                for one in api.Ok($"GET /schemas?{query}").AsArray() -> one[field].ToJsonString()
            ]

            Expect.equal (listed "ruleType=CEL" "id") [ "2" ] "by a rule"

            Expect.equal
                (listed "aliases=true&latestOnly=true&subjectPrefix=o" "aliases")
                [ "[\"other\"]" ]
                "by an alias"

            api.Is("GET /contexts?contextPrefix=.t", "['.test']")
            api.Is("DELETE /subjects/s/versions/1", "1")
            api.Is("GET /subjects/s/versions?deletedAsNegative=true", "[-1,2]")
            api.Fails("POST /compatibility/subjects/none/versions/1", 40402, body "'int'")

            let check =
                api.Ok("POST /compatibility/subjects/s/versions?verbose=true", body "'nothing'")

            Expect.stringContains (string check["messages"]) "Invalid schema" "a verbose check"
            api.Mode("s", "READONLY")
            api.Mode(":.test:s", "READONLY")
            api.Ok "DELETE /mode/:.test:?recursive=true" |> ignore
            api.Fails("GET /mode/:.test:s", 40409)
            api.Is("GET /mode/s", "{'mode':'READONLY'}"))
    ]
