/// The tags in the texts of schemas: finding, adding, removing and inheriting them.
module Tansu.PropertyTests.Handlers.RegistryTags

open Expecto
open Tansu.PropertyTests.Handlers.RegistryRig

let private entity (kind: string) (path: string) (tags: string) =
    $"{{'schemaEntity':{{'entityPath':'{path}','entityType':'sr_{kind}'}},'tags':[{tags}]}}"

let private edit (api: Api) (fields: string) =
    api.Ok("POST /subjects/s/versions/latest/tags", "{" + fields.Replace('\'', '"') + "}")

let private found (api: Api) (line: string) =
    match api.Ok(line)["schemaTags"] with
    | null -> ""
    | tags -> tags.ToJsonString().Replace('"', '\'')

/// Schemas with the path of an inner record, and the text of its field `a` once that has the tags PII and B.
let private samples = [
    "AVRO",
    "{'type':'record','name':'shop.O','fields':[{'name':'r','type':['null',"
    + record [ "a" ]
    + "]}]}",
    "shop.R",
    "{'name':'a','type':'int','confluent:tags':['PII','B']}"

    "JSON",
    "{'properties':{'r':{'oneOf':[{'type':'object','properties':{'a':{}}},{'type':'null'}]}}}",
    "object.r.oneof.1.object",
    "'a':{'confluent:tags':['PII','B']}"

    "PROTOBUF",
    "syntax = 'proto3'; package shop; message O { message R { int32 a = 1 [(confluent.field_meta).doc = 'd']; } }",
    "O.R",
    "a = 1 [(confluent.field_meta) = { doc: 'd', tags: ['PII', 'B'] }]"
]

let tests =
    testList "tags" [
        for format, text, path, tagged in samples do
            let whole, field = entity "record" path "'R'", entity "field" $"{path}.a"
            let pii, more, both = field "'PII'", field "'B'", field "'PII','B'"

            let sent (fields: string) =
                bodyWith $"'schemaType':'{format}'{fields}" text

            apiTest $"of {format} are added, found and removed, each time in a new version" (fun api ->
                let plain = string (api.Ok("POST /subjects/s/versions", sent "")["schema"])

                for _ in 1..2 do
                    api.Adds("s", sent $",'schemaTagsToAdd':[{whole},{pii}]", 2, 2)

                let third = edit api $"'tagsToAdd':[{more}],'newVersion':3"
                Expect.stringContains ((string third["schema"]).Replace('"', '\'')) tagged "in the text"
                Expect.equal (found api "GET /subjects/s/versions/3?findTags=*") $"[{whole},{both}]" "all"
                Expect.equal (found api "GET /schemas/ids/2?findTags=PII") $"[{pii}]" "one"
                Expect.equal (found api "GET /schemas/ids/2") "" "not asked for"
                let fourth = edit api $"'tagsToRemove':[{whole},{both}]"
                Expect.equal (string fourth["version"], string fourth["schema"]) ("4", plain) "as at first")

            apiTest $"of {format} are inherited on request, and need their entity" (fun api ->
                api.Adds("s", sent $",'schemaTagsToAdd':[{pii}]", 1, 1)
                api.Adds("s", sent $",'schemaTagsToAdd':[{whole}],'propagateSchemaTags':true", 2, 2)
                Expect.equal (found api "GET /schemas/ids/2?findTags=*") $"[{whole},{pii}]" "inherited"
                let lacking = "{'tagsToAdd':[" + entity "field" "no.such" "'A'" + "]}"
                Expect.stringContains (api.Message("POST /subjects/s/versions/1/tags", 42201, lacking)) "no.such" "why")

        apiTest "an edit merges and removes rules, also the last ones" (fun api ->
            let rules (name: string) =
                $"{{'domainRules':[{{'name':'{name}','type':'CEL'}}]}}"

            api.Adds("s", bodyWith ("'ruleSet':" + rules "a") "'int'", 1, 1)
            let merged = edit api ("'rulesToMerge':" + rules "b")
            Expect.equal (merged["ruleSet"].["domainRules"].AsArray().Count) 2 "both"
            Expect.isNull ((edit api "'rulesToRemove':['a','b']")["ruleSet"]) "none"
            api.Fails("POST /subjects/s/versions/1/tags", 42210, "{'ruleSet':{},'rulesToRemove':['a']}")
            api.Fails("POST /subjects/s/versions/1/tags", 42201, "{'newVersion':9}"))
    ]
