/// Checks every short sequence of starts, commands and copies against the promises of decision 0083.
module Tansu.PropertyTests.Domain.StartupSequences

open Expecto
open Tansu.Domain
open Tansu.PropertyTests
open Tansu.PropertyTests.Domain.StartupGiven

/// Any start can have any value, which covers every edit of a file, and every mix of old and new files.
type private Step =
    | StartWith of value: int
    | SetByCommand of value: int
    | RestoreFrom of stepsAgo: int
    | ForkNow
    | PromoteNow

/// The cluster, and the operator's view of its past. The view has no fingerprints, and a copy does not change it.
type private Story = {
    Stored: CatalogState
    /// The values of the starts, the newest first, except those that were rejected as outdated.
    Files: int list
    IsSharedStore: bool
}

let private expectedOf (setting: Setting) (story: Story) value =
    let present = setting.ValueIn story.Stored
    let isUnchanged = List.tryHead story.Files = Some value

    let isDangerousReturn =
        story.IsSharedStore
        && List.contains value story.Files
        && setting.Endangers value

    if
        value = 0
        || (present > 0 && not setting.Alters)
        || isUnchanged
        || isDangerousReturn
    then
        present
    else
        value

let private checkStart (setting: Setting) (require: bool -> string -> unit) (story: Story) value =
    let verdict, state =
        startAfter story.IsSharedStore story.Stored setting value story.Stored

    let before, after = setting.ValueIn story.Stored, setting.ValueIn state
    let differs = value > 0 && after <> value && (setting.Alters || after = 0)
    let isSeen = List.contains value story.Files
    require (after = expectedOf setting story value) "the value is wrong"
    require (differs = (verdict = Some StartupVerdict.Withhold)) "a difference and its warning do not match"
    require (after = before || not isSeen || verdict = Some StartupVerdict.ApplyAndWarn) "a return is not logged"
    let isOutdated = differs && isSeen && List.find ((<>) 0) story.Files <> value
    { story with Stored = state; Files = (if isOutdated then story.Files else value :: story.Files) }

let rec private explore (setting: Setting) depth (steps: Step list) (stories: Story list) =
    let story = stories.Head

    let next = [
        yield! List.map StartWith setting.Choices

        // Only a start is checked, so each sequence ends with one.
        if depth > 1 then
            yield!
                setting.Choices
                |> List.except [ setting.ValueIn story.Stored ]
                |> List.map SetByCommand

            yield! List.init steps.Length RestoreFrom
            yield! [ ForkNow; PromoteNow ]
    ]

    for step in next do
        let require holds (problem: string) =
            if not holds then
                failtest $"{problem} after %A{List.rev (step :: steps)}"

        let after =
            match step with
            | StartWith value -> checkStart setting require story value
            | SetByCommand value -> { story with Stored = command setting value story.Stored }
            | RestoreFrom ago -> { stories[ago] with Stored = copy false stories[ago].Stored stories[ago].Stored }
            | ForkNow -> { story with Stored = copy true story.Stored story.Stored }
            | PromoteNow -> { story with Stored = promote story.Stored }

        if depth > 1 then
            explore setting (depth - 1) (step :: steps) (after :: stories)

let private prepared (setting: Setting) =
    secure unsecured |> submit operator setting.Prepare

let private sequences (depth: int) =
    testList $"all sequences of {depth} steps" [
        for setting, (place, isShared) in List.allPairs all [ "", true; ", on a directory", false ] do
            testCase (setting.Title + place)
            <| fun () ->
                explore setting depth [] [ { Stored = prepared setting; Files = []; IsSharedStore = isShared } ]
    ]

let private flood state =
    let other = aclOf "other" PermissionType.Deny

    let add, remove =
        AddAcls(other.Resource, [| other.Entry |]), RemoveAcls(other.Resource, [| other.Entry |])

    submit
        operator
        (Seq.collect security (List.concat (List.replicate (Audit.MostOfArea / 2 + 9) [ add; remove ])))
        state

let private passwords =
    let start, command = start password, command password
    let restore state = copy false state state
    let rollout = releasedStart 1 >> releasedCopy >> start 2 >> start 1 >> start 2

    testList "passwords" [
        for name, story, expected in
            [
                "a rotation after a backup of 0.5.0 applies", releasedStart 1 >> releasedCopy >> start 2, 2
                "a command in a backup of 0.5.0 stays", releasedStart 1 >> command 3 >> releasedCopy >> start 1, 3
                "a deletion in a backup of 0.5.0 stays", releasedStart 1 >> command 0 >> releasedCopy >> start 1, 0
                "a command stays if 0.5.0 makes the copy", start 1 >> command 3 >> releasedCopy >> start 1 >> start 1, 3
                "the next edit then applies", start 1 >> command 3 >> releasedCopy >> start 1 >> start 2, 2
                "a rotation that 0.5.0 skipped applies",
                releasedStart 1 >> releasedCopy >> releasedRecord 2 >> start 2,
                2
                "a rotation that 0.5.0 reverted applies", releasedStart 1 >> start 2 >> releasedStart 1 >> start 2, 2
                "a rollout after a backup of 0.5.0 ends with its last file", rollout, 2
                "a third password restores the order", rollout >> start 3 >> start 2, 3
                "a copy after an upgrade keeps the order",
                releasedStart 1 >> start 1 >> restore >> start 2 >> start 1,
                2
                "a rotation by 0.5.0 stays", start 1 >> releasedStart 2 >> start 1 >> start 1, 2
                "an upgrade keeps a command", releasedStart 1 >> command 3 >> start 1, 3
                "an upgrade applies an edit", releasedStart 1 >> command 3 >> start 2, 2
                "a command stays without a fingerprint", submit broker (password.SetTo 1) >> command 3 >> start 1, 3
                "a flood of changes brings no password back", start 1 >> start 2 >> flood >> start 1, 2
                "a flood of changes brings no user back", start 1 >> flood >> command 0 >> start 1, 0
                "a copy brings no user back with a password that 0.5.0 replaced",
                releasedStart 1 >> releasedStart 2 >> start 2 >> command 0 >> restore >> start 1,
                0
                "a directory applies the rollback that 0.6.0 withheld",
                start 1 >> start 2 >> start 1 >> startAlone password 1,
                1
                "a flood of changes blocks no rotation", start 1 >> flood >> start 2, 2
            ] do
            testCase name
            <| fun () -> Expect.equal (password.ValueIn(story (prepared password))) expected "the password"
    ]

/// The authorizer's verdicts on reading a topic, for the user of the ACLs and for another.
let private verdicts allowsEveryone (acls: Acl[]) (topic: string) = [
    let index =
        AclIndex({ SuperUsers = Set.empty; AllowsWithoutAcl = allowsEveryone }, acls)

    for user in [ "User:anna"; "User:otto" ] do
        index.Allows(
            { Principal = user; Address = System.Net.IPAddress.Loopback },
            Operation.Read,
            ResourceType.Topic,
            topic
        )
]

let private aclsToCreate (settings: StartupSettings) allowsEveryone (newTopics: string[]) (file: Acl[]) =
    file
    |> Array.collect (fun acl ->
        if settings.OfAcl(acl).Applies then
            [| acl |]
        else
            settings.NarrowToNewTopics(acl, file, newTopics, allowsEveryone))
    |> Provisioning.aclCommands
    |> Seq.collect security

/// Starts a broker whose file has these ACLs, and returns the state just before it creates the new topics.
let private startWithAcls isShared allowsEveryone (newTopics: string[]) state (file: Acl[]) =
    let settings = StartupSettings("--flag", isShared, state, state)

    state
    |> submit broker (aclsToCreate settings allowsEveryone newTopics file)
    |> submit broker (settings.Record(broker, Array.map settings.OfAcl file, false))

let private newTopics =
    testCase "a new topic is no more open than its file says, and gets a revoked grant only if it has no other ACL"
    <| fun () ->
        let patterns = [
            "pay-new", PatternType.Literal
            "pay-old", PatternType.Literal
            "*", PatternType.Literal
            "pay-", PatternType.Prefixed
        ]

        let acls = [
            for (name, pattern), permission in List.allPairs patterns [ PermissionType.Allow; PermissionType.Deny ] do
                let acl = aclOf name permission
                { acl with Resource = { acl.Resource with Pattern = pattern } }
        ]

        for (deleted, other), isShared in List.allPairs (List.allPairs acls acls) [ true; false ] do
            let file = Array.distinct [| deleted; other |]

            let revoked =
                startWithAcls isShared true [||] (prepared allow) file
                |> submit operator (security (RemoveAcls(deleted.Resource, [| deleted.Entry |])))

            for state, allowsEveryone in
                List.allPairs [ revoked; startWithAcls isShared true [||] revoked [||] ] [ true; false ] do
                let after topics =
                    verdicts
                        allowsEveryone
                        (Security.acls (startWithAcls isShared allowsEveryone topics state file).Security)

                let created = after [| "pay-new" |]

                let isRevokedEverywhere =
                    not allowsEveryone && deleted = aclOf "*" PermissionType.Allow

                let hasOtherAcl = other <> deleted && other.Resource.Name <> "pay-old"

                let expected =
                    if
                        isRevokedEverywhere
                        || (hasOtherAcl && deleted.Entry.Permission = PermissionType.Allow)
                    then
                        after [||]
                    else
                        verdicts allowsEveryone file

                Expect.equal (created "pay-new") (expected "pay-new") deleted.Resource.Name
                Expect.equal (created "pay-old") (after [||] "pay-old") deleted.Resource.Name

let private twoRevoked =
    testCase "a revoked wildcard stays revoked on a topic that returns with its own ACL"
    <| fun () ->
        let own = aclOf "pay-new" PermissionType.Allow
        let all = aclOf "*" PermissionType.Allow
        let file = [| { all with Entry = { all.Entry with Principal = "User:otto" } }; own |]

        let revoked =
            startWithAcls true true [||] (prepared allow) file
            |> submit
                operator
                (file
                 |> Seq.collect (fun acl -> security (RemoveAcls(acl.Resource, [| acl.Entry |]))))

        let state = startWithAcls true true [| "pay-new" |] revoked file
        Expect.equal (verdicts true (Security.acls state.Security) "pay-new") [ true; false ] "anna and otto"

let private returningTopic =
    let grant (user: string) name pattern : Acl = {
        Resource = { Type = ResourceType.Topic; Name = name; Pattern = pattern }
        Entry = { (aclOf name PermissionType.Allow).Entry with Principal = user }
    }

    let own = grant "User:anna" "pay-new" PatternType.Literal
    let ownPrefix = grant "User:anna" "pay-n" PatternType.Prefixed
    let neighbour = grant "User:otto" "pay-new" PatternType.Literal
    let monitor = grant "User:otto" "*" PatternType.Literal
    let team = grant "User:otto" "pay-" PatternType.Prefixed

    let create name =
        let topic: NewTopic = {
            Name = name
            Id = TopicId(System.Guid.NewGuid())
            PartitionCount = 1
            ReplicationFactor = 1
            Configs = Map.empty
        }

        CatalogCommand.CreateTopics([| topic |], false)

    let specOf name = { SpecName = name; SpecPartitions = 1; SpecReplicas = 1; SpecConfigs = Map.empty }

    // Returns the state after a start on a shared store, whose file has these topics and ACLs.
    let start (topics: string list) (file: Acl list) (state: CatalogState) =
        let settings, file =
            StartupSettings("--flag", true, state, state), Array.ofList file

        let created =
            topics |> List.filter (fun name -> settings.OfTopic(specOf name).Applies)

        let decisions =
            Seq.append (Seq.map (specOf >> settings.OfTopic) topics) (Seq.map settings.OfAcl file)

        state
        |> submit broker (aclsToCreate settings false (Array.ofList created) file)
        |> submit broker (List.map create created)
        |> submit broker (settings.Record(broker, decisions, false))

    let revoke (acl: Acl) =
        security (RemoveAcls(acl.Resource, [| acl.Entry |])) |> List.exactlyOne

    let delete = CatalogCommand.DeleteTopics [| ByName "pay-new" |]
    let both, onlyOld = [ "pay-old"; "pay-new" ], [ "pay-old" ]

    testList "a topic that returns to the file" [
        for name, file, commands, added, isGranted in
            [
                "gets its ACL beside a wildcard", [ own; monitor ], [ delete; revoke own ], [], true
                "gets its ACL beside a prefix", [ own; team ], [ delete; revoke own ], [], true
                "gets its ACL beside one that stayed", [ own; neighbour ], [ delete; revoke own ], [], true
                "gets its ACL beside a new one", [ own ], [ delete; revoke own ], [ neighbour ], true
                "gets its ACL that was deleted first", [ own; monitor; team ], [ revoke own; delete ], [], true
                "gets the ACL of its own prefix", [ ownPrefix; monitor ], [ delete; revoke ownPrefix ], [], true
                "gets no revoked ACL beside one that stayed", [ own; neighbour ], [ revoke own; delete ], [], false
                "gets no revoked ACL beside a retired one",
                [ own; neighbour; monitor ],
                [ revoke own; delete; revoke neighbour ],
                [],
                false
                "gets no revoked ACL beside a new one", [ own ], [ revoke own; delete ], [ neighbour ], false

                for wide in
                    [
                        grant "User:anna" "*" PatternType.Literal
                        grant "User:anna" "pay-" PatternType.Prefixed
                    ] do
                    $"gets no revoked ACL for {wide.Resource.Name}",
                    [ wide; neighbour ],
                    [ delete; revoke wide ],
                    [],
                    false
            ] do
            testCase name
            <| fun () ->
                let retired =
                    (start both file (prepared allow), List.indexed commands)
                    ||> List.fold (fun state (index, command) ->
                        submitAt (10L + int64 index) operator [ command ] state)

                let annaReads (state: CatalogState) =
                    List.head (verdicts false (Security.acls state.Security) "pay-new")

                let returned = retired |> start onlyOld file.Tail |> start both (file @ added)
                Expect.isTrue (returned.TopicsByName.ContainsKey "pay-new") "the topic"
                Expect.equal (annaReads returned) isGranted "the grant"

                let recreated =
                    startWithAcls true false [| "pay-new" |] retired (Array.ofList (file @ added))

                Expect.isFalse (annaReads recreated) "a topic that never left the file gets no revoked grant"
    ]

let tests =
    testList "startup settings" [
        sequences 4
        Tier.all (sequences 5)
        passwords
        newTopics
        twoRevoked
        returningTopic

        testCase "an unchanged file brings no ACL back whose fingerprint is missing"
        <| fun () ->
            for applied in [ submit broker (allow.SetTo 1); start allow 1 >> flood ] do
                let revoked = prepared allow |> applied |> command allow 0
                Expect.equal (allow.ValueIn(start allow 1 revoked)) 0 "a shared store"
                Expect.equal (allow.ValueIn(startAlone allow 1 revoked)) 0 "a directory"

        testCase "a broker that waited for a failover undoes no change since its start"
        <| fun () ->
            for setting, isShared in List.allPairs all [ true; false ] do
                let steps = [
                    for value in setting.Choices do
                        start setting value
                        command setting value
                ]

                for (earlier, meanwhile), value in List.allPairs (List.allPairs steps steps) setting.Choices do
                    let first = earlier (prepared setting)
                    let state = promote (meanwhile first)

                    if setting.ValueIn state <> setting.ValueIn first then
                        let _, after = startAfter isShared first setting value state
                        Expect.equal (setting.ValueIn after) (setting.ValueIn state) setting.Title

        testCase "a copy from before the cluster was secured keeps revocations"
        <| fun () ->
            for setting, value in [ allow, 0; password, 0; password, 3 ] do
                let latest = prepared setting |> start setting 1 |> command setting value
                Expect.equal (setting.ValueIn(copy false latest unsecured |> start setting 1)) value setting.Title

        testCase "a copy of a reopened cluster is open, although it inherits a secret"
        <| fun () ->
            let reopened = secure unsecured |> submit broker (security (SetClosed false))
            Expect.isFalse (Security.isClosed (copy false reopened unsecured).Security) "authentication is required"

        testCase "a copy warns of a password that 0.5.0 may have replaced"
        <| fun () ->
            let upgraded =
                prepared password |> releasedStart 1 |> releasedStart 2 |> start password 2

            let restored = copy false upgraded upgraded

            Expect.equal
                (fst (startAfter true restored password 1 restored))
                (Some StartupVerdict.ApplyAndWarn)
                "the verdict"

        testCase "an Allow ACL that leaves the file is reported, and its removal is recorded"
        <| fun () ->
            let state = prepared allow |> start allow 1
            let settings = StartupSettings("--flag", true, state, state)
            Expect.equal (settings.LeftoverAcls []) [| aclOf "orders" PermissionType.Allow |] "without the entry"
            Expect.isEmpty (settings.LeftoverAcls [ allow.DecideOn settings state 1 ]) "with the entry"
            let after = start allow 0 state
            Expect.isNonEmpty (StartupSettings("--flag", true, after, after).LeftoverAcls []) "at the next start"
            Expect.isNonEmpty (settings.Record(broker, [], true)) "the removal"

        testCase "a user leaves with its setting, unless a command has set it or it came with the formatting"
        <| fun () ->
            let formatted state =
                let settings = StartupSettings("--flag", true, state, state)
                submit broker (settings.Record(broker, [ settings.OfFormattedUser "anna" ], true)) state

            for name, story, isRemoved in
                [
                    "imported", start password 1, true
                    "rotated by a start", start password 1 >> start password 2, true
                    "after further starts", start password 1 >> start password 0 >> start password 0, true
                    "after a flood of changes", start password 1 >> flood, true
                    "in a copy", start password 1 >> (fun state -> copy false state state), true
                    "rotated by a command", start password 1 >> command password 2, false
                    "created by a command", command password 1 >> start password 1, false
                    "never in the settings", submit broker (password.SetTo 1), false
                    "formatted", start password 1 >> formatted >> start password 0, false
                ] do
                let state = story (prepared password)
                let settings = StartupSettings("--flag", true, state, state)
                Expect.equal (settings.RemovedUsers []) (if isRemoved then [| "anna" |] else [||]) name
                Expect.isEmpty (settings.RemovedUsers [ "anna" ]) name

        testCase "a removed user is only rejected if the store is shared, or the trail may have lost its command"
        <| fun () ->
            let setOtherPasswords key state =
                let keys: ScramCredential = { Salt = [||]; StoredKey = key; ServerKey = [||]; Iterations = 4096 }

                let set name =
                    security (AlterCredential(name, ScramVariant.Sha256, ValueSome keys))

                submit operator (Seq.collect set [ for n in 1 .. Audit.MostOfArea -> $"user-{n}" ]) state

            let imported = prepared password |> setOtherPasswords "old"B |> start password 1
            let kept = imported |> start password 0 |> command password 2

            for name, isShared, state, isDeleted in
                [
                    "leaving now", false, imported, true
                    "on a shared store", true, imported, false
                    "kept by a lost command", false, setOtherPasswords "new"B kept, false
                ] do
                let settings = StartupSettings("--flag", isShared, state, state)
                Expect.equal (settings.RemovedUsers [], settings.DeletesUser "anna") ([| "anna" |], isDeleted) name

        testCase "no password is recorded without a secret salt"
        <| fun () ->
            let decision =
                password.DecideOn (StartupSettings("--flag", true, unsecured, unsecured)) unsecured 1

            Expect.equal (decision.Applies, decision.EntryFingerprints) (true, []) "the decision"
    ]
