/// Permissions by Kafka's own requests: creating, listing and deleting them, and what they change for other requests.
module Tansu.PropertyTests.Handlers.AclRequests

open System
open System.Collections.Concurrent
open System.Threading
open Expecto
open Serilog
open Serilog.Core
open Tansu.Engine
open Tansu.Adapters.Stores
open Tansu.Codec
open Tansu.Codec.Messages
open Tansu.Domain
open Tansu.Broker.Network
open Tansu.Broker.Requests
open Tansu.PropertyTests
open Tansu.PropertyTests.Domain.Acls
open Tansu.PropertyTests.Domain.Given
open Tansu.PropertyTests.Handlers.Desk
open Tansu.PropertyTests.Handlers.TransactionRig
open Tansu.PropertyTests.Host

let root = "User:root"

/// A cluster in which only root may do anything.
let closed = AclSettings(SuperUsers = Set.singleton root)

let creation (principal: string) (operation: Operation) (resourceType: ResourceType) (name: string) =
    CreateAclsRequest.AclCreation(
        ResourceType = sbyte resourceType,
        ResourceName = name,
        Principal = principal,
        Host = "*",
        Operation = sbyte operation,
        PermissionType = sbyte PermissionType.Allow
    )

let private create (desk: Desk) (creations: CreateAclsRequest.AclCreation list) =
    task {
        let! created =
            desk.Ask<_, CreateAclsResponse>(CreateAclsRequest(Creations = Array.ofList creations), 3)

        return [ for one in created.Results -> one.ErrorCode, one.ErrorMessage ]
    }

/// Gives permissions as root, and goes on as the same user as before.
let grant (desk: Desk) creations =
    task {
        let user = desk.Principal
        desk.Principal <- root
        let! created = create desk creations
        Expect.all created (fun (error, _) -> error = ErrorCode.None) "granted"
        desk.Principal <- user
    }

let private anyAcl =
    DeleteAclsRequest.DeleteAclsFilter(
        ResourceTypeFilter = 1y,
        PatternTypeFilter = 1y,
        Operation = 1y,
        PermissionType = 1y
    )

let private describeAll (desk: Desk) =
    let request =
        DescribeAclsRequest(ResourceTypeFilter = 1y, PatternTypeFilter = 1y, Operation = 1y, PermissionType = 1y)

    desk.Ask<_, DescribeAclsResponse>(request, 3)

let private metadataOf (desk: Desk) (name: string) =
    task {
        let request =
            MetadataRequest(
                AllowAutoTopicCreation = true,
                Topics = [| MetadataRequest.MetadataRequestTopic(Name = name) |]
            )

        let! metadata = desk.Ask<_, MetadataResponse>(request, 9)
        return metadata.Topics[0].ErrorCode
    }

/// Makes the connection one of Tansu's own tool.
let becomeTool (desk: Desk) =
    desk.Ask<_, ApiVersionsResponse>(ApiVersionsRequest(ClientSoftwareName = "tansu", ClientSoftwareVersion = "1"), 3)

let private asked =
    testCaseTask "permissions are created, listed and deleted, with Kafka's errors for those that cannot be" (fun () ->
        task {
            let! desk = Desk.Open(acls = closed)
            desk.Principal <- root
            let sound = creation "User:eve" Operation.Read ResourceType.Topic "shop"
            let any = creation "User:eve" Operation.Read ResourceType.Topic "shop"
            any.Operation <- 1y
            let cluster = creation "User:eve" Operation.Alter ResourceType.Cluster "here"
            let! created = create desk [ sound; any; sound; cluster ]

            Expect.equal
                created
                [
                    ErrorCode.None, null
                    ErrorCode.InvalidRequest, "Invalid operation ANY"
                    ErrorCode.None, null
                    ErrorCode.InvalidRequest, "The only valid name for the CLUSTER resource is kafka-cluster"
                ]
                "created"

            let! described = describeAll desk

            Expect.equal
                [
                    for resource in described.Resources do
                        for acl in resource.Acls -> resource.ResourceName, acl.Principal, acl.Host, acl.Operation
                ]
                [ "shop", "User:eve", "*", 3y ]
                "described"

            let other = DeleteAclsRequest.DeleteAclsFilter(ResourceTypeFilter = 99y)

            let! deleted =
                desk.Ask<_, DeleteAclsResponse>(DeleteAclsRequest(Filters = [| anyAcl; other |]), 3)

            Expect.equal
                [
                    for one in deleted.FilterResults -> one.ErrorCode, one.ErrorMessage, one.MatchingAcls.Length
                ]
                [
                    ErrorCode.None, null, 1
                    ErrorCode.InvalidRequest, "Unknown patternFilter.", 0
                ]
                "deleted"

            let! described = describeAll desk
            Expect.isEmpty described.Resources "none is left"
            desk.Principal <- "User:eve"
            let! created = create desk [ sound ]
            Expect.equal (fst created[0]) ErrorCode.ClusterAuthorizationFailed "only with Alter on the cluster"
            do! (desk :> IAsyncDisposable).DisposeAsync()
        })

let private first =
    testCaseTask
        "everybody may do everything until there is a permission; who locks himself out finds the way back in the log"
        (fun () ->
            task {
                let lines = ConcurrentQueue<string>()

                let sink = {
                    new ILogEventSink with
                        member _.Emit event = lines.Enqueue(event.RenderMessage())
                }

                let log = LoggerConfiguration().WriteTo.Sink(sink).CreateLogger() :> ILogger

                let isWarned () =
                    lines |> Seq.exists (fun line -> line.Contains "SUPER_USERS=User:ANONYMOUS")

                let! desk = Desk.Open(acls = AclSettings(), log = log)
                let! error = metadataOf desk "shop"
                Expect.equal error ErrorCode.None "created without a permission"

                let all =
                    creation "User:ANONYMOUS" Operation.All ResourceType.Cluster Acl.ClusterName

                let! _ = create desk [ all ]
                Expect.isFalse (isWarned ()) "no warning for a client that may still change permissions"
                let! error = metadataOf desk "shop"
                Expect.equal error ErrorCode.TopicAuthorizationFailed "topics are closed now"

                let! _ =
                    desk.Ask<_, DeleteAclsResponse>(DeleteAclsRequest(Filters = [| anyAcl |]), 3)

                let! error = metadataOf desk "shop"
                Expect.equal error ErrorCode.None "open again"
                let! _ = becomeTool desk
                let! _ = create desk [ creation "User:eve" Operation.Read ResourceType.Topic "shop" ]
                let! error = metadataOf desk "shop"
                Expect.equal error ErrorCode.TopicAuthorizationFailed "locked out"
                Expect.isTrue (isWarned ()) "the warning"
                do! (desk :> IAsyncDisposable).DisposeAsync()
            })

let private lockouts =
    let anonymous = "User:ANONYMOUS"
    let reader = creation "User:eve" Operation.Read ResourceType.Topic "shop"

    let onCluster principal operation =
        creation principal operation ResourceType.Cluster Acl.ClusterName

    let admin principal = onCluster principal Operation.Alter

    let denial principal host =
        let denied = onCluster principal Operation.All
        denied.PermissionType <- sbyte PermissionType.Deny
        denied.Host <- host
        denied

    let plain = AclSettings()
    let lenient = AclSettings(AllowsWithoutAcl = true)
    let certified = AclSettings(AcceptsCertificates = true)

    let requests = [
        "a mirrored topic ACL", plain, [ reader ], false
        "a topic ACL with an administrator", plain, [ reader; admin anonymous ], true
        "everybody as administrator", plain, [ admin "User:*" ], true
        "an administrator who cannot authenticate", plain, [ admin root ], false
        "an administrator with a certificate", certified, [ admin root ], true
        "a topic ACL where clients have certificates", certified, [ reader ], false
        "only Describe on the cluster", plain, [ onCluster anonymous Operation.Describe ], false
        "a denial for everybody", certified, [ admin root; denial "User:*" "*" ], false
        "a denial for the only user", plain, [ admin "User:*"; denial anonymous "*" ], false
        "a denial for one host", plain, [ admin anonymous; denial anonymous "10.0.0.1" ], true
        "a topic ACL where other resources stay open", lenient, [ reader ], true
        "a cluster ACL where other resources stay open", lenient, [ onCluster root Operation.Describe ], false
        "a denial beside a super user", AclSettings(SuperUsers = set [ anonymous ]), [ denial "User:*" "*" ], true
    ]

    testList "lockouts" [
        for name, settings, acls, isAccepted in requests do
            let expected =
                if isAccepted then
                    ErrorCode.None
                else
                    ErrorCode.SecurityDisabled

            testCaseTask $"{name}: {expected}" (fun () ->
                task {
                    use! desk = Desk.Open(acls = settings)
                    let! created = create desk acls
                    Expect.allEqual (List.map fst created) expected "errors"
                    let stored = Security.acls desk.Broker.Cluster.Catalog.Security
                    Expect.equal stored.Length (if isAccepted then acls.Length else 0) "stored ACLs"
                })

        testCaseTask "the last administrator's ACL is deleted only with all others, even by the tool" (fun () ->
            task {
                use! desk = Desk.Open(acls = plain)
                let! _ = becomeTool desk
                let! _ = create desk [ reader; admin anonymous ]

                let own =
                    DeleteAclsRequest.DeleteAclsFilter(ResourceTypeFilter = 4y, Operation = 1y, PermissionType = 1y)

                for filter, expected in
                    [
                        own, [ ErrorCode.SecurityDisabled ]
                        anyAcl, [ ErrorCode.None; ErrorCode.None ]
                    ] do
                    let! deleted =
                        desk.Ask<_, DeleteAclsResponse>(DeleteAclsRequest(Filters = [| filter |]), 3)

                    Expect.equal
                        [ for acl in deleted.FilterResults[0].MatchingAcls -> acl.ErrorCode ]
                        expected
                        "errors"
            })
    ]

let private alternatives =
    testCaseTask "a wider permission serves as well where Kafka says so" (fun () ->
        task {
            let! desk = Desk.Open(acls = closed)
            desk.Principal <- "User:eve"

            let producerId () =
                task {
                    let! reply = desk.Ask<_, InitProducerIdResponse>(InitProducerIdRequest(), 4)
                    return reply.ErrorCode
                }

            let! denied = producerId ()
            Expect.equal denied ErrorCode.ClusterAuthorizationFailed "no producer id"
            do! grant desk [ creation "User:eve" Operation.Write ResourceType.Topic "shop" ]
            let! allowed = producerId ()
            Expect.equal allowed ErrorCode.None "a producer id for whoever may write to any topic"

            let! denied = metadataOf desk "shop"
            Expect.equal denied ErrorCode.TopicAuthorizationFailed "to write is not to create"
            do! grant desk [ creation "User:eve" Operation.Create ResourceType.Cluster Acl.ClusterName ]
            let! allowed = metadataOf desk "shop"
            Expect.equal allowed ErrorCode.None "Create on the cluster creates every topic"
            let! hidden = metadataOf desk "bank"
            Expect.equal hidden ErrorCode.TopicAuthorizationFailed "but none that the client may not see"

            let! cluster =
                desk.Ask<_, DescribeClusterResponse>(
                    DescribeClusterRequest(IncludeClusterAuthorizedOperations = true, EndpointType = 1y),
                    1
                )

            Expect.equal
                cluster.ClusterAuthorizedOperations
                0
                "operations are only for those who may describe the cluster"

            do! (desk :> IAsyncDisposable).DisposeAsync()
        })

let private polls =
    testCaseTask "a long poll that was allowed gives no record once the permission is gone" (fun () ->
        task {
            let! desk = Desk.Open(acls = closed)
            desk.Principal <- root
            let! _ = desk.Create("shop", 1, [])
            do! grant desk [ creation "User:eve" Operation.Read ResourceType.Topic "shop" ]
            let reader = desk.Connect()
            reader.Principal <- "User:eve"
            let request = fetch "shop" [ wanted 0 0L 1000 ]
            request.MaxWaitMs <- 10_000
            let polling = reader.Ask<_, FetchResponse>(request, 11)

            let! _ =
                desk.Ask<_, DeleteAclsResponse>(DeleteAclsRequest(Filters = [| anyAcl |]), 3)

            Expect.isFalse polling.IsCompleted "it waits"
            let! written = desk.Produce("shop", [ 0, batch 1 ])
            Expect.equal written[0].ErrorCode ErrorCode.None "written"
            let! fetched = polling
            let partition = fetched.Responses[0].Partitions[0]
            Expect.equal partition.ErrorCode ErrorCode.TopicAuthorizationFailed "denied"
            Expect.equal partition.Records.Length 0 "no record"
            do! (desk :> IAsyncDisposable).DisposeAsync()
        })

let private eve = "User:eve"

/// Takes all permissions away, as root.
let private revoke (desk: Desk) =
    task {
        let user = desk.Principal
        desk.Principal <- root

        let! _ =
            desk.Ask<_, DeleteAclsResponse>(DeleteAclsRequest(Filters = [| anyAcl |]), 3)

        desk.Principal <- user
    }

let private sessions =
    testCaseTask "an open fetch session loses a topic with its permission, and gets it back" (fun () ->
        task {
            let! desk = Desk.Open(acls = closed)
            desk.Principal <- root

            for topic in [ "shop"; "bank" ] do
                let! _ = desk.Create(topic, 1, [])
                let! _ = desk.Produce(topic, [ 0, batch 1 ])
                ()

            let read topic =
                creation eve Operation.Read ResourceType.Topic topic

            do! grant desk [ read "shop"; read "bank" ]
            desk.Principal <- eve
            let mutable session = 0

            let next epoch (topics: string list) =
                task {
                    let request =
                        FetchRequest(
                            MinBytes = 1,
                            SessionId = session,
                            SessionEpoch = epoch,
                            Topics = [|
                                for topic in topics ->
                                    FetchRequest.FetchTopic(Topic = topic, Partitions = [| wanted 0 0L 1000 |])
                            |]
                        )

                    let! fetched = desk.Ask<_, FetchResponse>(request, 12)
                    session <- fetched.SessionId

                    return [
                        for topic in fetched.Responses do
                            for partition in topic.Partitions ->
                                topic.Topic, partition.ErrorCode, partition.Records.Length > 0
                    ]
                }

            let both = [ "shop", ErrorCode.None, true; "bank", ErrorCode.None, true ]
            let! first = next 0 [ "shop"; "bank" ]
            Expect.equal first both "both topics"
            Expect.notEqual session 0 "a session"
            do! revoke desk
            do! grant desk [ read "bank" ]
            let! second = next 1 []

            Expect.equal
                second
                [
                    "shop", ErrorCode.TopicAuthorizationFailed, false
                    "bank", ErrorCode.None, true
                ]
                "one topic is denied"

            do! grant desk [ read "shop" ]
            let! third = next 2 []
            Expect.equal third both "both topics again"
            do! (desk :> IAsyncDisposable).DisposeAsync()
        })

let private transactions =
    testCaseTask "a transaction under way takes no more records without a permission, and can be aborted" (fun () ->
        task {
            let! desk = Desk.Open(acls = closed)
            desk.Principal <- root
            let! _ = desk.Create("shop", 1, [])
            let write = creation eve Operation.Write
            do! grant desk [ write ResourceType.Topic "shop"; write ResourceType.TransactionalId "till" ]
            desk.Principal <- eve
            let producer = Transactor("till", true)
            do! producer.Initialize desk
            let! _ = producer.Produce(desk, "shop", [ 0, "first" ])

            let send () =
                task {
                    let! answers = producer.Send(desk, "shop", [ 0, "second" ])
                    return answers[0].ErrorCode
                }

            do! revoke desk
            let! error = send ()
            Expect.equal error ErrorCode.TransactionalIdAuthorizationFailed "without any permission"
            let! ended = producer.TryEnd(desk, true)
            Expect.equal ended.ErrorCode ErrorCode.TransactionalIdAuthorizationFailed "no commit"
            do! grant desk [ write ResourceType.TransactionalId "till" ]
            let! error = send ()
            Expect.equal error ErrorCode.TopicAuthorizationFailed "without the one for the topic"
            do! producer.End(desk, false)
            desk.Principal <- root
            let! data = fetchFrom desk 1y "shop" 0 0L
            Expect.isEmpty (recordsOf data) "nothing is committed"
            do! (desk :> IAsyncDisposable).DisposeAsync()
        })

let private creations =
    testCaseTask "a topic is created by its first use only as long as the client may create it" (fun () ->
        task {
            let! desk = Desk.Open(acls = closed)
            desk.Principal <- eve

            let may operation name =
                let prefixed = creation eve operation ResourceType.Topic name
                prefixed.ResourcePatternType <- sbyte PatternType.Prefixed
                prefixed

            do! grant desk [ may Operation.Describe "shop"; may Operation.Create "shop" ]
            let! error = metadataOf desk "shop-1"
            Expect.equal error ErrorCode.None "created"
            do! revoke desk
            do! grant desk [ may Operation.Describe "shop" ]
            let! error = metadataOf desk "shop-2"
            Expect.equal error ErrorCode.TopicAuthorizationFailed "not created"
            let! error = metadataOf desk "shop-1"
            Expect.equal error ErrorCode.None "still seen"
            Expect.isNull (box (desk.Broker.Topics.Find("shop-2"))) "there is no such topic"
            do! (desk :> IAsyncDisposable).DisposeAsync()
        })

let private offsetsTopic =
    testCaseTask "Read on __consumer_offsets is enough to read all of its records" (fun () ->
        task {
            let! desk = Desk.Open(acls = closed)
            desk.Principal <- root
            let! _ = desk.Create("shop", 1, [])

            let commit =
                OffsetCommitRequest(
                    GroupId = "g",
                    Topics = [|
                        OffsetCommitRequest.OffsetCommitRequestTopic(
                            Name = "shop",
                            Partitions = [| OffsetCommitRequest.OffsetCommitRequestPartition(CommittedOffset = 1L) |]
                        )
                    |]
                )

            let! _ = desk.Ask<_, OffsetCommitResponse>(commit, 9)
            do! grant desk [ creation eve Operation.Read ResourceType.Topic "__consumer_offsets" ]
            desk.Principal <- eve
            let topic = desk.Broker.Topics.Find "__consumer_offsets"

            let request =
                fetch topic.Name [ for partition in 0 .. topic.PartitionCount - 1 -> wanted partition 0L 10_000 ]

            let! fetched = desk.Ask<_, FetchResponse>(request, 12)

            let text =
                String.Concat [
                    for partition in fetched.Responses[0].Partitions ->
                        Text.Encoding.Latin1.GetString(partition.Records.Joined().Span)
                ]

            Expect.stringContains text "shop" "a record names the topic"
            do! (desk :> IAsyncDisposable).DisposeAsync()
        })

let private remembered =
    Check.property "the broker judges as the model does while permissions change, though it remembers verdicts"
    <| fun (seed: int) ->
        let random = Random seed
        let settings = AclSettings(SuperUsers = Set.singleton root)
        let policy = { SuperUsers = settings.SuperUsers; AllowsWithoutAcl = false }
        let mutable acls: Acl list = []
        let mutable catalog = Catalog.initial
        let authorizer = AclAuthorizer(settings, (fun () -> catalog)) :> IAuthorizer

        let alter command =
            let decision =
                Catalog.decide catalogSettings catalog (AlterSecurity(command, false)) (at 5L)

            catalog <- Array.fold (Catalog.evolve catalogSettings) catalog decision.Events

        for _ in 1..20 do
            match random.Next 4 with
            | 0 when not acls.IsEmpty ->
                let gone = pick random acls
                acls <- List.filter ((<>) gone) acls
                alter (RemoveAcls(gone.Resource, [| gone.Entry |]))
            | 1 ->
                // Users change too, and verdicts stay.
                let keys =
                    (Tansu.Broker.Login.ScramKeys([||], [||], [||], random.Next(4096, 8192))).Credential

                alter (AlterCredential($"user {random.Next 5}", ScramVariant.Sha256, ValueSome keys))
            | _ ->
                let added = randomAcl random
                acls <- added :: acls
                alter (AddAcls(added.Resource, [| added.Entry |]))

            for _ in 1..20 do
                let principal, address = pick random requesters
                let operation = pick random [ Operation.Read; Operation.Write; Operation.Describe ]
                let name = pick random [ "a"; "ab"; "abc"; "b"; "c" ]

                let connection =
                    ConnectionInfo(
                        1L,
                        "test",
                        "test",
                        CancellationToken.None,
                        TimeProvider = TimeProvider.System,
                        Principal = principal,
                        Address = Net.IPAddress.Parse address
                    )

                let context = RequestContext(connection, 9s, 1, "test")

                Expect.equal
                    (authorizer.Allows(context, operation, ResourceType.Topic, name))
                    (Model.allows policy acls principal address operation ResourceType.Topic name)
                    $"{operation} of {name} by {principal} at {address}, by {acls}"

let private brokers =
    testCaseTask "another broker on the store learns of a changed permission within three seconds" (fun () ->
        task {
            let space = MemorySpace()
            let time = ManualTime()

            // The lease is long, so that no renewal reads the catalog.
            let join port (clock: TimeProvider) =
                Desk.Open(
                    acls = closed,
                    store = new MemoryStore(space, StoreOptions.Default),
                    options =
                        ClusterOptions(
                            AdvertisedHost = "localhost",
                            AdvertisedPort = port,
                            NodeLease = TimeSpan.FromMinutes 10.0,
                            TimeProvider = clock
                        )
                )

            // The writer needs the real clock, because it pauses after a conflict.
            let! one = join 9092 TimeProvider.System
            let! other = join 9093 time
            one.Principal <- root
            let! _ = one.Create("shop", 1, [])
            other.Principal <- "User:eve"

            let read () =
                task {
                    let! fetched = other.Ask<_, FetchResponse>(fetch "shop" [ wanted 0 0L 1000 ], 11)
                    return fetched.Responses[0].Partitions[0].ErrorCode
                }

            let expectInTime error =
                task {
                    time.Advance(TimeSpan.FromMilliseconds 3001.0)
                    let! actual = read ()
                    Expect.equal actual error "in force at the other broker"
                }

            do! expectInTime ErrorCode.TopicAuthorizationFailed
            do! grant one [ creation "User:eve" Operation.Read ResourceType.Topic "shop" ]
            do! expectInTime ErrorCode.None
            let! _ = one.Ask<_, DeleteAclsResponse>(DeleteAclsRequest(Filters = [| anyAcl |]), 3)
            do! expectInTime ErrorCode.TopicAuthorizationFailed

            for desk in [ one; other ] do
                do! (desk :> IAsyncDisposable).DisposeAsync()
        })

let private cost =
    testCaseTask "a verdict by a thousand permissions allocates nothing once it is known" (fun () ->
        task {
            let! desk = Desk.Open(acls = closed)

            do!
                grant desk [
                    for number in 1..1000 ->
                        creation $"User:{number % 10}" Operation.Write ResourceType.Topic $"topic-{number}"
                ]

            let authorizer = desk.Broker.Authorizer

            let connection =
                ConnectionInfo(
                    1L,
                    "test",
                    "test",
                    CancellationToken.None,
                    TimeProvider = TimeProvider.System,
                    Principal = "User:7"
                )

            let context = RequestContext(connection, 9s, 1, "test")

            let allocatedBy (times: int) =
                let before = GC.GetAllocatedBytesForCurrentThread()

                for _ in 1..times do
                    if not (authorizer.Allows(context, Operation.Write, ResourceType.Topic, "topic-7")) then
                        failtest "denied"

                GC.GetAllocatedBytesForCurrentThread() - before

            allocatedBy 1 |> ignore
            Expect.equal (allocatedBy 10_000) 0L "bytes"
            do! (desk :> IAsyncDisposable).DisposeAsync()
        })

let tests =
    testList "permissions in use" [
        asked
        first
        lockouts
        alternatives
        polls
        sessions
        transactions
        creations
        offsetsTopic
        remembered
        brokers
        cost
    ]
