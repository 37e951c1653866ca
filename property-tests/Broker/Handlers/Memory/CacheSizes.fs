/// A cache's charge covers the objects that it keeps. Walking the objects measures them without a garbage collection.
module Tansu.PropertyTests.Handlers.CacheSizes

open System
open System.Collections.Generic
open System.Net
open System.Reflection
open System.Runtime.CompilerServices
open Expecto
open Tansu.Broker.Fetching
open Tansu.Broker.Memory
open Tansu.Broker.Network
open Tansu.Broker.Quotas
open Tansu.Broker.Requests
open Tansu.Codec.Storage
open Tansu.Domain
open Tansu.PropertyTests
open Tansu.Schemas.Formats

let rec private fieldsOf (kind: Type) = [
    if not (isNull kind) then
        yield!
            kind.GetFields(
                BindingFlags.Instance
                ||| BindingFlags.Public
                ||| BindingFlags.NonPublic
                ||| BindingFlags.DeclaredOnly
            )

        yield! fieldsOf kind.BaseType
]

let private ownBytes (value: obj) =
    match value with
    | :? string as text -> 22L + 2L * int64 text.Length
    | :? Array as array ->
        24L
        + array.LongLength
          * int64 (RuntimeHelpers.SizeOf(array.GetType().GetElementType().TypeHandle))
    | _ ->
        let allocate () =
            RuntimeHelpers.GetUninitializedObject(value.GetType()) |> ignore

        allocate ()
        Check.allocatedBy allocate

/// Counts the bytes of all objects that the root reaches, without functions and clocks.
let private measure (root: obj) =
    let seen = HashSet<obj> HashIdentity.Reference
    let left = Stack [ root, false ]
    let mutable bytes = 0L

    while left.Count > 0 do
        match left.Pop() with
        | (null | :? Delegate | :? MemberInfo | :? TimeProvider | :? Pointer), _ -> ()
        | value, isInline when isInline || seen.Add value ->
            if not isInline then
                bytes <- bytes + (ownBytes value + 7L) / 8L * 8L

            match value with
            | :? Array as array ->
                let element = array.GetType().GetElementType()

                if not element.IsPrimitive then
                    for item in array do
                        left.Push(item, element.IsValueType)
            | _ ->
                for field in fieldsOf (value.GetType()) do
                    if not field.FieldType.IsPrimitive then
                        left.Push(field.GetValue value, field.FieldType.IsValueType)
        | _ -> ()

    bytes

let private expectWithin (chargedBytes: int64) (measuredBytes: int64) (what: string) =
    Expect.isLessThanOrEqual measuredBytes chargedBytes $"the measured bytes of {what}"

let private heapBytes = 128L <<< 20

let private plan =
    MemoryPlan.For(Tansu.CommandLine.BrokerOptions.Defaults, heapBytes)

let private verdicts (principal: string, groups: string list) =
    testCase $"of ACL verdicts for ever new addresses, with 1,000 ACLs for {principal}"
    <| fun () ->
        let entry: AclEntry = {
            Principal = principal
            Host = "*"
            Operation = Operation.Write
            Permission = PermissionType.Allow
        }

        let acls =
            Map [
                for number in 1..1000 do
                    let pattern: ResourcePattern = {
                        Type = ResourceType.Topic
                        Name = $"topic-{number}"
                        Pattern = PatternType.Literal
                    }

                    pattern, Set.singleton entry
            ]

        let settings = AclSettings(HasLogin = true, VerdictBytes = 200_000L)
        let all = AclVerdicts.By(settings, { Security.initial with Acls = acls }, null)
        let emptyBytes = measure all
        let mutable job = 0

        while not all.IsFull do
            job <- job + 1

            let requester = { Principal = String("User:jobs".AsSpan()); Address = IPAddress.Parse $"2001:db8::{job:x}" }

            let name = $"topic-{job % 1000 + 1}"
            Expect.isTrue (all.Allows(requester, UserGroups groups, Operation.Write, ResourceType.Topic, name)) name

        expectWithin settings.VerdictBytes (measure all - emptyBytes) $"{job} verdicts"

let private quotaUses =
    testCase "of quota uses for ever new client ids, which leave a user's quota shared"
    <| fun () ->
        let quotas =
            Map [
                { ClientQuota.nobody with ClientId = ValueSome DefaultName }, Map [ QuotaKind.ProducerByteRate, 1e6 ]
                { ClientQuota.nobody with User = ValueSome(OneName "anna") }, Map [ QuotaKind.ProducerByteRate, 1e6 ]
            ]

        let catalog = { Catalog.initial with Security = { Security.initial with Quotas = quotas } }
        let settings = QuotaSettings(MaxUses = plan.QuotaUses)
        let manager = QuotaManager((fun () -> catalog), settings, Host.ManualTime())

        for number in 1 .. 2 * plan.QuotaUses do
            manager.Of("User:eve", (string number).PadRight 300, null) |> ignore

        expectWithin (heapBytes / 32L) (measure manager) "the uses"

        let useOf clientId =
            manager.Of("User:anna", clientId, null).Produced

        Expect.isTrue (obj.ReferenceEquals(useOf "one", useOf "other")) "the user's connections share one use"

let private fetchSession =
    testCase "of a fetch session"
    <| fun () ->
        let session = FetchSession(1, usesTopicIds = true)

        for partition in 1 .. int plan.FetchSessionPartitions do
            session.Set(FetchKey(null, Guid.Empty, partition)) |> ignore

        expectWithin (heapBytes / 64L) (measure session) "the partitions"

let private archiveBlock =
    testCase "of a block of archived producers"
    <| fun () ->
        let stored = ShardSnapshot.Producer(Batches = [| ShardSnapshot.ProducerBatch() |])
        let producer = Tansu.Log.ShardStateCodec.FromStored stored

        let value =
            Tansu.Log.RowCodec.EncodeValue(
                ArchiveRow.OfProducer(Tansu.PropertyTests.Domain.Given.partition 0, 1L, producer)
            )

        let row _ =
            ArchiveBlockContent.Row(Key = ReadOnlyMemory(Array.zeroCreate 28), Value = ReadOnlyMemory value)

        let plain =
            Tansu.Log.ArchiveCodec.Encode(ArchiveBlockContent(Rows = Array.init 500 row))

        let rows =
            Tansu.Log.ArchiveCodec.Decode<ArchiveBlockContent>(ReadOnlyMemory plain).Rows

        expectWithin (2L * int64 plain.Length) (measure rows) "the rows"

let private schemas =
    let each separator (field: int -> string) =
        String.Join((separator: string), List.map field [ 1..300 ])

    [
        "AVRO",
        """{"type":"record","name":"a","fields":["""
        + each "," (fun n -> $"""{{"name":"f{n}","type":["null","int"]}}""")
        + "]}"
        "JSON",
        """{"properties":{"""
        + each "," (fun n -> $"\"f{n}\":{{\"type\":\"string\"}}")
        + "}}"
        "PROTOBUF",
        "syntax = \"proto3\"; message A {"
        + each " " (fun n -> $"int32 f{n} = {n};")
        + "}"
    ]
    |> List.map (fun (format, text) ->
        testCase $"of a parsed schema in {format}"
        <| fun () ->
            let schema = SchemaFormats.Parse(format, text, [||])
            expectWithin schema.HeapBytes (measure schema) "the schema")

let tests =
    testList "the charge covers the measured size" [
        yield! List.map verdicts [ "User:jobs", []; "Group:jobs", [ "jobs" ] ]
        quotaUses
        fetchSession
        archiveBlock
        yield! schemas
    ]
