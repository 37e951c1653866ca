/// Starts, commands and copies on the real metadata rules, for each kind of startup setting.
module Tansu.PropertyTests.Domain.StartupGiven

open System
open Tansu.Domain
open Tansu.PropertyTests.Domain.Given

/// A single entry. Its values are numbers from 1, and 0 means that it is absent.
type Setting = {
    Title: string
    /// The values that a file or a command can specify.
    Choices: int list
    /// Whether a start replaces an existing value.
    Alters: bool
    /// Whether a value grants access, raises a quota or deletes records.
    Endangers: int -> bool
    Prepare: CatalogCommand list
    ValueIn: CatalogState -> int
    SetTo: int -> CatalogCommand list
    DecideOn: StartupSettings -> CatalogState -> int -> StartupDecision
}

let broker = { ActingPrincipal = "Broker:1"; ActingAddress = "" }
let operator = { ActingPrincipal = "User:olga"; ActingAddress = "" }
let security command = [ AlterSecurity(command, false) ]

/// Submits commands at a time.
let submitAt (nowMs: int64) actor (commands: CatalogCommand seq) (state: CatalogState) =
    (state, commands)
    ||> Seq.fold (fun state command ->
        (Catalog.decide catalogSettings state (Audited(actor, command)) (at nowMs)).Events
        |> Array.fold (Catalog.evolve catalogSettings) state)

/// Submits commands. The clock never advances, so no result can depend on timestamps.
let submit actor commands state = submitAt 5L actor commands state

let aclOf (name: string) permission : Acl = {
    Resource = { Type = ResourceType.Topic; Name = name; Pattern = PatternType.Literal }
    Entry = { Principal = "User:anna"; Host = "*"; Operation = Operation.Read; Permission = permission }
}

let private acl (permission: PermissionType) =
    let one = aclOf "orders" permission

    {
        Title = $"an ACL of type {permission}"
        Choices = [ 0; 1 ]
        Alters = false
        Endangers = fun _ -> permission = PermissionType.Allow
        Prepare = []
        ValueIn = fun state -> (Security.entriesOf one.Resource state.Security).Count
        SetTo = fun value -> security ((if value = 0 then RemoveAcls else AddAcls) (one.Resource, [| one.Entry |]))
        DecideOn = fun settings _ _ -> settings.OfAcl one
    }

let allow = acl PermissionType.Allow
let private deny = acl PermissionType.Deny

let password =
    let valueIn (state: CatalogState) =
        (Security.user "anna" state.Security).Credentials.Values
        |> Seq.sumBy (fun keys -> int keys.StoredKey[0])

    let keysOf (value: int) : ScramCredential voption =
        if value = 0 then
            ValueNone
        else
            ValueSome { Salt = [||]; StoredKey = [| byte value |]; ServerKey = [||]; Iterations = 4096 }

    {
        allow with
            Title = "a password"
            Choices = [ 0; 1; 2 ]
            Alters = true
            ValueIn = valueIn
            SetTo = fun value -> security (AlterCredential("anna", ScramVariant.Sha256, keysOf value))
            DecideOn =
                fun settings state value ->
                    settings.OfUser("anna", (valueIn state = value), fun salt -> Array.append salt [| byte value |])
    }

let private topic =
    let create count : NewTopic = {
        Name = "orders"
        Id = TopicId(Guid.NewGuid())
        PartitionCount = count
        ReplicationFactor = 1
        Configs = Map.empty
    }

    {
        deny with
            Title = "a topic"
            Choices = [ 0; 1; 2 ]
            ValueIn = fun state -> state.TopicsByName.Values |> Seq.sumBy _.PartitionCount
            SetTo =
                fun value -> [
                    CatalogCommand.DeleteTopics [| ByName "orders" |]
                    if value > 0 then
                        CatalogCommand.CreateTopics([| create value |], false)
                ]
            DecideOn =
                fun settings _ value ->
                    settings.OfTopic {
                        SpecName = "orders"
                        SpecPartitions = value
                        SpecReplicas = 1
                        SpecConfigs = Map.empty
                    }
    }

let private quota =
    let anna = { ClientQuota.nobody with User = ValueSome(OneName "anna") }

    let setTo entity (value: int) =
        let limit = if value = 0 then ValueNone else ValueSome(float value)
        security (AlterQuotas(entity, [| struct ("producer_byte_rate", limit) |]))

    {
        topic with
            Title = "a quota at or above the default"
            Endangers = fun value -> value > 1
            Prepare = setTo { anna with User = ValueSome DefaultName } 1
            ValueIn = fun state -> (Security.quotasOf anna state.Security).Values |> Seq.sumBy int
            SetTo = setTo anna
            DecideOn =
                fun settings _ value ->
                    settings.OfQuota { SpecEntity = anna; SpecLimits = Map [ "producer_byte_rate", float value ] }
    }

let private retention =
    let texts = [ ""; "3600000"; "-1" ]

    let changeTo value =
        if value = 0 then
            DeleteConfig "log.retention.ms"
        else
            SetConfig("log.retention.ms", texts[value])

    {
        topic with
            Title = "a short or unlimited default retention"
            Alters = true
            Endangers = fun value -> value = 1
            ValueIn =
                fun state -> List.findIndex ((=) (defaultArg (state.DefaultConfigs.TryFind "retention.ms") "")) texts
            SetTo =
                fun value -> [
                    AlterOwnerConfigs(
                        { Owner = AllBrokers; ReplacesAll = false; Changes = [| changeTo value |] },
                        false
                    )
                ]
            DecideOn = fun settings _ value -> settings.OfDefault("retention.ms", texts[value])
    }

let all = [ allow; deny; password; topic; quota; retention ]

let private newSecret () =
    Array.append (Guid.NewGuid().ToByteArray()) (Guid.NewGuid().ToByteArray())

let unsecured = Catalog.initial

let secure state =
    submit broker (security (CreateDecoySecret(newSecret ()))) state

/// Starts a broker that has read `first`, and returns its verdict, if the file has the entry, and the new state.
let startAfter isShared first (setting: Setting) (value: int) state =
    let settings = StartupSettings("--flag", isShared, first, state)

    let decisions = [
        if value > 0 then
            setting.DecideOn settings state value
    ]

    let changes =
        if decisions |> List.exists _.Applies then
            setting.SetTo value
        else
            []

    List.tryHead decisions |> Option.map _.StartupVerdict,
    state
    |> submit broker changes
    |> submit broker (settings.Record(broker, decisions, true))

let start setting value state =
    snd (startAfter true state setting value state)

/// Starts the only broker of a directory.
let startAlone setting value state =
    snd (startAfter false state setting value state)

let command (setting: Setting) value state =
    submit operator (setting.SetTo value) state

let private copied: AuditRecord = {
    ChangedAtMs = 5L
    Actor = operator
    Change = { Area = AuditArea.Security; Action = "restore from"; Subject = ""; Details = "" }
}

let copy isFork latest past =
    Restoration.catalogOfCopy catalogSettings isFork copied 0 latest past [||]
    |> Restoration.withSecretOfCopy (newSecret ()) latest

let promote state =
    StandbyRules.promotedCatalog
        catalogSettings
        copied
        0
        true
        state
        (Array.create catalogSettings.ShardCount Shard.initial)

/// A copy by version 0.5.0 gets a wholly new secret at its first start.
let releasedCopy state =
    secure (Restoration.catalogOfCopy catalogSettings false copied 0 state state [||])

/// Records a password as version 0.5.0 does, without the fingerprint that is valid in copies.
let releasedRecord value state =
    let settings = StartupSettings("--flag", true, state, state)
    let decision = password.DecideOn settings state value
    let released = { decision with EntryFingerprints = decision.EntryFingerprints.Tail; IsOutdated = false }
    submit broker (settings.Record(broker, [ released ], true)) state

/// Applies a password as version 0.5.0 does.
let releasedStart value =
    submit broker (password.SetTo value) >> releasedRecord value
