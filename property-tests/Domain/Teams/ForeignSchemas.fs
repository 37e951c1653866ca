/// The subjects that the table of the topic `ads.events` may use. Tests TableSubjects.fs.
module Tansu.PropertyTests.Domain.ForeignSchemas

open Expecto
open Tansu.Domain
open Tansu.Domain.Schemas

/// Allows an operation on a topic, or on a prefix if the name ends with a dot.
let private allow (user: string) (operation: Operation) (name: string) : Acl = {
    Resource = {
        Type = ResourceType.Topic
        Name = name
        Pattern =
            if name.EndsWith '.' then
                PatternType.Prefixed
            else
                PatternType.Literal
    }
    Entry = { Principal = $"User:{user}"; Host = "*"; Operation = operation; Permission = PermissionType.Allow }
}

let private fromOneHost (acl: Acl) = { acl with Entry = { acl.Entry with Host = "10.0.0.7" } }

let private denying (acl: Acl) = { acl with Entry = { acl.Entry with Permission = PermissionType.Deny } }

let private mayUse (allowsWithoutAcl: bool) (acls: Acl list) (subjects: string list) =
    let byPattern =
        Map [
            for pattern, some in List.groupBy (fun (acl: Acl) -> acl.Resource) acls ->
                pattern, set [ for acl in some -> acl.Entry ]
        ]

    let policy = { SuperUsers = set [ "User:root" ]; AllowsWithoutAcl = allowsWithoutAcl }

    let owner = {
        OwnTopic = "ads.events"
        FormerNames = [| "shop.restored" |]
        ChosenSubjects = [| "shop.chosen-value" |]
    }

    TableSubjects(policy, { Security.initial with Acls = byPattern }, owner).MayUse subjects

let private ads, shop =
    allow "ads" Operation.All "ads.", allow "shop" Operation.All "shop."

let private foreign = "shop.events-value"
let private grant = allow "ads" Operation.Describe "shop.events"
let private producer = allow "producer" Operation.Write "ads.events"
let private pipeline = allow "connect" Operation.All "*"
let private consumer = allow "consumer" Operation.Read "ads.events"

let private used = [
    "no ACLs", [], foreign
    "a subject of the same team", [ ads; shop ], "ads.clicks-value"
    "a subject that the team was granted", [ ads; shop; grant ], foreign
    "a grant for one host", [ ads; shop; fromOneHost grant ], foreign
    "a grant for everybody", [ ads; shop; allow "*" Operation.Describe "shop." ], foreign
    "another team that produces its own records", [ ads; shop; allow "shop" Operation.Write "ads.events" ], foreign
    "only operators produce", [ shop; consumer; allow "ops" Operation.All "*" ], foreign
    "all consumers may read it", [ shop; producer; consumer; allow "consumer" Operation.Read "shop." ], foreign
    "a record type without a team", [ ads; shop; allow "monitor" Operation.Describe "*" ], "com.example.Click"
    "a record type under the topic's name",
    [ producer; consumer; allow "shop" Operation.All "ads.events-a." ],
    "ads.events-a.Click"
    "a record type that a shared pipeline writes", [ ads; shop; pipeline ], "shop.Order"
    "a topic without a team that a shared pipeline writes", [ ads; shop; pipeline ], "pg.users-value"
    "a mirror whose reader has the original", [ ads; consumer; allow "consumer" Operation.All "events" ], "events-value"
    "a mirror whose reader may also describe all topics",
    [
        ads
        consumer
        allow "consumer" Operation.All "events"
        allow "consumer" Operation.Describe "*"
    ],
    "events-value"
    "the topic's subject in a context", [ ads; shop ], ":.eu:ads.events-value"
    "the subject of the topic's origin", [ ads; shop ], "shop.restored-key"
    "a subject that the settings select", [ ads; shop ], "shop.chosen-value"
]

let private withheld = [
    "another team's topic", [ ads; shop ], foreign
    "another team's keys", [ ads; shop ], "shop.events-key"
    "another team's record type", [ ads; shop ], "shop.Order"
    "another team's subject in a context", [ ads; shop ], ":.eu:shop.events-value"
    "an operator's topic", [ ads ], "payroll-value"
    "a topic with a longer name", [ producer; consumer ], "ads.events-private-value"
    "separate users for producing and consuming", [ shop; producer; consumer ], foreign
    "a team that is limited to one host", [ fromOneHost ads; shop ], foreign
    "the other team consumes the topic", [ ads; shop; allow "shop" Operation.Read "ads.events" ], foreign
    "an operator with ACLs for all topics", [ ads; shop; allow "ops" Operation.All "*" ], foreign
    "an on-call engineer, who creates no topics", [ ads; shop; allow "oncall" Operation.Write "*" ], "shop.Order"
    "a topic that is only named like a mirror", [ ads; allow "shop" Operation.All "events" ], "events-value"
    "a mirror's name beside an auditor",
    [ ads; allow "shop" Operation.All "events"; allow "audit" Operation.Read "*" ],
    "events-value"
    "a super user with an ACL", [ ads; shop; allow "root" Operation.Write "ads." ], foreign
    "a denied grant", [ ads; shop; grant; denying grant ], foreign
]

let tests =
    testList "schemas of a table" [
        testCase "a table uses the schemas that its topic's clients can have"
        <| fun () ->
            for story, acls, subject in used do
                Expect.isTrue (mayUse false acls [ subject ]) story

        testCase "a table uses no schema that the registry denies to its topic's clients"
        <| fun () ->
            for story, acls, subject in withheld do
                Expect.isFalse (mayUse false acls [ subject ]) story

        testCase "one readable subject of a schema is enough"
        <| fun () -> Expect.isTrue (mayUse false [ ads; shop ] [ foreign; "ads.clicks-value" ]) "the schema"

        testCase "allow.everyone.if.no.acl.found opens subjects and topics without an ACL"
        <| fun () ->
            Expect.isTrue (mayUse true [ ads; shop ] [ "payroll-value" ]) "an open subject"
            Expect.isFalse (mayUse true [ shop ] [ foreign ]) "an open topic"
    ]
