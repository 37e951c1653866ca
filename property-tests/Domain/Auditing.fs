/// Administrative changes are recorded with their author, in the entry that makes them.
module Tansu.PropertyTests.Domain.Auditing

open Expecto
open Tansu.Domain
open Tansu.PropertyTests
open Tansu.PropertyTests.Domain.Given

let private olga = { ActingPrincipal = "User:olga"; ActingAddress = "10.0.0.7" }

let private decide state command =
    Catalog.decide catalogSettings state (Audited(olga, command)) (at 5L)

let private after state command =
    evolveCatalog state (decide state command).Events

let private wordsOf (changes: AuditedChange seq) = [
    for change in changes -> $"{change.Action}|{change.Subject}|{change.Details}"
]

let private trailOf (state: CatalogState) =
    Audit.all state.Trail |> Seq.map _.Change |> wordsOf

let private create (names: string list) =
    let topic (name: string) : NewTopic = {
        Name = name
        Id = topicId (hash name)
        PartitionCount = 1
        ReplicationFactor = 1
        Configs = Map.empty
    }

    CreateTopics(List.map topic names |> Array.ofList, false)

let private security command = AlterSecurity(command, false)
let private keys = { Salt = [| 1uy |]; StoredKey = [| 2uy |]; ServerKey = [| 3uy |]; Iterations = 4096 }

let private addUser =
    security (AlterCredential("anna", ScramVariant.Sha256, ValueSome keys))

/// Commands in their order, each with the words of its record.
let private story =
    let configure change =
        AlterTopicConfigs([| { Topic = "a"; ReplacesAll = false; Changes = [| change |] } |], false)

    let pattern: ResourcePattern = { Type = ResourceType.Topic; Name = "a"; Pattern = PatternType.Prefixed }

    let entries: AclEntry[] = [|
        {
            Principal = "User:anna"
            Host = "*"
            Operation = Operation.Read
            Permission = PermissionType.Allow
        }
    |]

    let ofGroup = {
        Owner = OneGroup "g"
        ReplacesAll = false
        Changes = [| SetConfig("consumer.session.timeout.ms", "50000") |]
    }

    let entity = { ClientQuota.nobody with User = ValueSome(OneName "anna"); ClientId = ValueSome DefaultName }

    [
        create [ "a" ], "create topic|a|partitions=1"
        CreatePartitions([| { Topic = "a"; Count = 4 } |], false), "add partitions|a|4 (was 1)"
        ChangeReplicationFactors [| { Topic = "a"; ReplicationFactor = 3 } |], "change replication factor|a|3 (was 1)"
        configure (SetConfig("retention.ms", "7")), "change topic configs|a|retention.ms=7"
        configure (SetConfig("retention.ms", "8")), "change topic configs|a|retention.ms=8 (was 7)"
        configure (DeleteConfig "retention.ms"), "change topic configs|a|retention.ms deleted (was 8)"
        AlterOwnerConfigs(ofGroup, false), "change configs|group g|consumer.session.timeout.ms=50000"
        DeleteTopics [| ByName "a" |], "delete topic|a|"
        security (AddAcls(pattern, entries)), "create ACL|Topic a (prefix)|Allow Read for User:anna from *"
        security (RemoveAcls(pattern, entries)),
        "delete ACL|Topic a (prefix)|Allow Read for User:anna from *\nopen|cluster|its last ACL was deleted"
        addUser, "create user|anna|SCRAM-SHA-256"
        security (AlterCredential("anna", ScramVariant.Sha512, ValueSome keys)), "set password|anna|SCRAM-SHA-512"
        security (AlterCredential("anna", ScramVariant.Sha256, ValueNone)), "delete password|anna|SCRAM-SHA-256"
        security (AlterCredential("anna", ScramVariant.Sha512, ValueNone)), "delete user|anna|SCRAM-SHA-512"
        security (AlterQuotas(entity, [| struct ("request_percentage", ValueSome 0.5) |])),
        "change quotas|user anna, default client-id|request_percentage=0.5"
        security (SetClosed true), "close|cluster|"
    ]

let private changesOf (decision: Decision<CatalogEvent, CatalogReply>) =
    match decision.Reply with
    | AuditedReply(_, changes) -> wordsOf changes
    | _ -> failtest "not the reply to Audited"

/// Programs that repeat a change: the principal, address, action and subject of their n-th one.
let private floods: (string * (int -> string * string * string * string)) list = [
    "one topic", fun _ -> "User:olga", "10.0.0.7", "delete records", "repartition"
    "many topics in turn", fun n -> "User:olga", "10.0.0.7", "delete records", $"repartition-{n % 300}"
    "ever new subjects", fun n -> "User:olga", "10.0.0.7", "delete group", $"group-{n}"
    "ever new addresses", fun n -> "User:olga", $"10.1.{n}", "delete records", "repartition"
    "one machine", fun n -> "User:olga", "10.0.0.8", "delete records", $"topic-{n}"
    "one user with many kinds", fun n -> "User:app", "10.0.0.7", $"action {n % 7}", $"topic-{n}"
    "many users with one kind", fun n -> $"User:{n % 50}", "10.0.0.7", "delete offsets", $"group-{n}"
]

let private flooding (name: string, make: int -> string * string * string * string) =
    (Tier.all << testCase $"a flood from {name} pushes out only itself")
    <| fun () ->
        let state = ref Catalog.initial
        let written = ResizeArray<CatalogEvent>()

        let record nowMs (principal, address, action, subject) =
            let change = { Area = AuditArea.Data; Action = action; Subject = subject; Details = "" }
            let actor = { ActingPrincipal = principal; ActingAddress = address }

            let command = RecordChanges(actor, [| change |], nowMs)

            for event in (Catalog.decide catalogSettings state.Value command (at nowMs)).Events do
                state.Value <- Catalog.evolve catalogSettings state.Value event
                written.Add event

        record 0L ("User:olga", "10.0.0.7", "delete records", "payroll")
        record 0L ("User:bert", "10.0.0.9", "delete group", "shop")

        for n in 1..2100 do
            record (int64 n) (make n)

        let kept = Audit.all state.Value.Trail
        Expect.equal [ for one in kept[..1] -> one.Change.Subject ] [ "payroll"; "shop" ] "the changes of people"
        Expect.equal (Array.last kept).ChangedAtMs 2100L "the newest one"
        Expect.equal (Array.distinct kept).Length Audit.MostOfArea "each record once"
        Expect.isLessThan written.Count (2 * 2100) "the cost"

        Expect.equal
            [ for one in state.Value.Trail[AuditArea.Data] -> ChangeRecorded one ]
            (written |> Seq.skip (written.Count - Audit.MostOfArea) |> List.ofSeq)
            "a broker that keeps the last records written has the same trail"

let private recordOf nowMs (principal, address, action, subject) = {
    ChangedAtMs = nowMs
    Actor = { ActingPrincipal = principal; ActingAddress = address }
    Change = { Area = AuditArea.Data; Action = action; Subject = subject; Details = "" }
}

let private trailWith (records: AuditRecord list) =
    List.fold (fun trail record -> Audit.add record trail) Map.empty records

/// The ranking without its shortcuts.
let private plainlyExpendable (records: AuditRecord list) =
    let commonest (valueOf: AuditRecord -> string) (records: AuditRecord list) =
        let counts = records |> List.countBy valueOf |> Map
        let countOf record = counts[valueOf record]
        let median = (records |> List.map countOf |> List.sort)[records.Length / 2]
        records |> List.filter (fun record -> countOf record >= median)

    let flood =
        records
        |> commonest _.Actor.ActingPrincipal
        |> commonest _.Change.Action
        |> commonest _.Change.Subject
        |> commonest _.Actor.ActingAddress

    let medianMs = (flood |> List.map _.ChangedAtMs |> List.sort)[flood.Length / 2]
    flood |> List.filter (fun record -> record.ChangedAtMs <= medianMs)

let tests =
    testList "audit" [
        yield! List.map flooding floods

        Check.propertyTimes 30 "a full area drops the records that the plain ranking names"
        <| fun (seed: int) ->
            let random = System.Random seed

            let source () =
                let count, commonShare =
                    Acls.pick random [ 1; 2; 40; 1 <<< 30 ], Acls.pick random [ 0; 50; 90 ]

                fun () ->
                    string (
                        if random.Next 100 < commonShare then
                            0
                        else
                            random.Next count
                    )

            let principal, address, action, subject = source (), source (), source (), source ()

            let make times =
                List.init times (fun _ ->
                    recordOf (random.NextInt64()) (principal (), address (), action (), subject ()))

            let full, added = make Audit.MostOfArea, make 20
            let written = Audit.keeping (trailWith full) (Array.ofList added)
            let kept = Audit.all (trailWith (full @ List.ofArray written))
            Expect.equal (List.except kept (full @ added)) (List.take 20 (plainlyExpendable full)) "the dropped records"

        testCase "a command in a flood allocates less than 100 bytes per record of its full area"
        <| fun () ->
            let record number =
                recordOf (int64 number) ("User:olga", "10.0.0.7", "create ACL", $"topic-{number}")

            let trail = trailWith (List.init Audit.MostOfArea record)

            let add () =
                Audit.keeping trail [| record 5000 |] |> ignore

            add ()
            Expect.isLessThan (Check.allocatedBy add) (100L * int64 Audit.MostOfArea) "bytes"

        testCase "a flood of topics, in large requests, hides no deletion of a topic"
        <| fun () ->
            let floods = [
                for round in 1..25 -> create [ for number in 1..100 -> $"t{round}-{number}" ]
            ]

            let commands = create [ "a" ] :: DeleteTopics [| ByName "a" |] :: floods
            Expect.contains (List.fold after Catalog.initial commands |> trailOf) "delete topic|a|" "the deletion"

        testCase "every kind of change is recorded with its author and time"
        <| fun () ->
            let state = List.fold after Catalog.initial (List.map fst story)

            let words =
                story |> List.collect (fun (_, words) -> List.ofArray (words.Split '\n'))

            Expect.equal (trailOf state) words "the words"
            Expect.all (Audit.all state.Trail) (fun one -> one.Actor = olga && one.ChangedAtMs = 5L) "who and when"

        testCase "a command that is refused, only judged or changes nothing leaves no record"
        <| fun () ->
            let state = List.fold after Catalog.initial [ create [ "a" ]; addUser ]

            for command in
                [
                    create [ "a" ]
                    addUser
                    CreatePartitions([| { Topic = "a"; Count = 4 } |], true)
                ] do
                Expect.isEmpty (decide state command).Events "no event"

        testCase "a flood of topics stays within the limits, and hides no change of a user"
        <| fun () ->
            let floods = [
                for round in 1..11 -> create [ for number in 1..150 -> $"t{round}-{number}" ]
            ]

            let trail = List.fold after Catalog.initial (addUser :: floods) |> trailOf
            Expect.equal trail.Length (Audit.MostOfArea + 1) "the number of records"
            Expect.contains trail "create user|anna|SCRAM-SHA-256" "the user"

            Expect.contains
                trail
                "create topic|t11-100|and 50 more changes, which the broker's log names"
                "the rest is counted"

            Expect.equal (changesOf (decide Catalog.initial floods.Head)).Length 150 "the log gets all"

        testCase "long texts are cut between characters"
        <| fun () ->
            let long = "a" + String.replicate 500 "😀"
            let change = { Area = AuditArea.Data; Action = "delete group"; Subject = long; Details = "" }
            let record = Audit.records 5L olga [| change |] |> Array.exactlyOne
            Expect.equal record.Change.Subject ("a" + String.replicate 129 "😀" + "…") "the subject"
    ]
