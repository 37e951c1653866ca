/// Every API says which operation it is before it gets anything.
module Tansu.PropertyTests.Handlers.Permissions

open System
open System.Collections.Concurrent
open System.Collections.Generic
open System.Reflection
open Expecto
open Tansu.Engine
open Tansu.Domain
open Tansu.Broker.Core
open Tansu.Broker.Fetching
open Tansu.Broker.Producing
open Tansu.Broker.Requests
open Tansu.PropertyTests
open Tansu.PropertyTests.Handlers.Desk
open Tansu.PropertyTests.Handlers.ValidRequests

/// Remembers what it was asked, and denies what it is told to deny.
type private Watcher() =
    member val Asked = ConcurrentDictionary<struct (Operation * ResourceType), bool>()
    member val Denies: Operation -> bool = (fun _ -> false) with get, set

    interface IAuthorizer with
        member this.Allows(_, operation, resource, _) =
            this.Asked[struct (operation, resource)] <- true
            not (this.Denies operation)

        member this.AllowsSome(_, operation, resource) =
            this.Asked[struct (operation, resource)] <- true
            not (this.Denies operation)

/// Returns the operations that an API may ask for.
let private operationsOf (handler: Handler) =
    let needs = handler.Permissions.Needs.ToArray()

    [
        for need in needs do
            struct (need.Operation, need.Type)

            if need.OrOnCluster.HasValue then
                struct (need.OrOnCluster.Value, ResourceType.Cluster)

            if need.OrOnSomeTopic.HasValue then
                struct (need.OrOnSomeTopic.Value, ResourceType.Topic)
    ]

/// APIs that also tell clients which operations they may do, and so ask about all of them.
let private tellsOperations =
    set [
        "Metadata"
        "DescribeGroups"
        "ConsumerGroupDescribe"
        "ShareGroupDescribe"
        "StreamsGroupDescribe"
        "DescribeCluster"
        "DescribeTopicPartitions"
    ]

/// Returns everything that requests can change.
let private stateOf (desk: Desk) : obj list =
    let cluster = desk.Broker.Cluster
    let catalog = cluster.Catalog

    [
        catalog.TopicsByName
        catalog.NextProducerId
        catalog.DefaultConfigs
        catalog.GroupConfigs
        catalog.BrokerConfigs
        catalog.Security
        catalog.Listeners

        for shard in cluster.Shards do
            let state = shard.Replica.Current.State
            state.Partitions
            state.RemovedTopics
            state.Groups
            state.Transactions
    ]

/// Removes from a reply what tells nothing about the things of a cluster.
let private withoutIds (desk: Desk) (reply: byte array) =
    let text = Text.Encoding.Latin1.GetString reply
    // An id is too random to be guessed. So brokers of Kafka also tell whether a topic with this id exists.
    text.Replace(desk.Broker.Cluster.ClusterId, "").Replace("\000\100", "\000\029")

let private errorsOf (handler: Handler) =
    Map [ for KeyValue(error, count) in handler.ErrorCounts -> error, count ]

let private handlerOf (desk: Desk) (request: ValidRequest) =
    desk.Handlers.All |> Seq.find (fun handler -> handler.Name = request.Api)

let private close (desk: Desk) =
    (desk :> IAsyncDisposable).DisposeAsync()

let tests =
    testList "permissions" [
        testCaseTask "every API asks for all operations of its entry in the table, and for no others" (fun () ->
            task {
                let watcher = Watcher()
                let! desk = Desk.Open(authorizer = watcher)
                let! things = createThings desk
                let asked = Dictionary<string, Set<struct (Operation * ResourceType)>>()

                // An alternative of an operation is only asked for if the operation is denied.
                for denies in
                    [
                        fun _ -> true
                        fun operation -> operation <> Operation.Describe
                        fun operation -> operation = Operation.Create
                        fun _ -> false
                    ] do
                    watcher.Denies <- denies

                    for request in requestsFor things do
                        watcher.Asked.Clear()
                        let! _ = desk.Send request.Frame
                        let before = asked.GetValueOrDefault(request.Api, Set.empty)
                        asked[request.Api] <- before + set watcher.Asked.Keys

                for handler in desk.Handlers.All do
                    let expected = set (operationsOf handler)
                    let asked = asked.GetValueOrDefault(handler.Name, Set.empty)
                    Expect.isEmpty (expected - asked) $"{handler.Name} asks for all"

                    if not (tellsOperations.Contains handler.Name) then
                        Expect.isEmpty (asked - expected) $"{handler.Name} asks for nothing else"

                do! close desk
            })

        testCaseTask "random requests ask for no operation that is missing in the table" (fun () ->
            task {
                let watcher = Watcher()
                let! desk = Desk.Open(authorizer = watcher)
                let! _ = desk.Create("a", 2, [])
                // A random long poll may be a very long one.
                desk.Stop()
                let random = Random(int Check.seed)

                for handler in desk.Handlers.All do
                    let expected = set (operationsOf handler)
                    watcher.Asked.Clear()

                    for number in 1..50 do
                        watcher.Denies <- fun _ -> number % 2 = 0
                        let version = random.Next(int handler.LowestVersion, int handler.HighestVersion + 1)

                        let frame =
                            Everything.randomFrame (random.Next()) handler.Name handler.ApiKey version

                        let! _ = Everything.isAnswered desk frame
                        ()

                    if not (tellsOperations.Contains handler.Name) then
                        Expect.isEmpty (set watcher.Asked.Keys - expected) $"{handler.Name} asks for nothing else"

                do! close desk
            })

        testCaseTask
            "a client that may do nothing changes nothing, and gets the same replies as from an empty cluster"
            (fun () ->
                task {
                    let acls = AclSettings(SuperUsers = Set.singleton "User:root")
                    let! full = Desk.Open(acls = acls)
                    let! empty = Desk.Open(acls = acls)
                    full.Principal <- "User:root"
                    let! things = createThings full
                    let requests = requestsFor things
                    let names = set [ for request in requests -> request.Api ]

                    Expect.isEmpty
                        [
                            for handler in full.Handlers.All do
                                if not (names.Contains handler.Name) then
                                    handler.Name
                        ]
                        "APIs without a request in ValidRequests.fs"

                    full.Principal <- "User:eve"
                    empty.Principal <- "User:eve"
                    let before = stateOf full

                    for request in requests do
                        let! reply = full.Send request.Frame
                        let! expected = empty.Send request.Frame
                        Expect.equal (withoutIds full reply) (withoutIds empty expected) $"the reply to {request.Api}"

                        Expect.isTrue
                            (List.forall2 (fun one other -> one.Equals other) before (stateOf full))
                            $"{request.Api} has changed something"

                    // The same requests have an effect if they are allowed.
                    full.Principal <- "User:root"

                    for request in requests do
                        let handler = handlerOf full request
                        let before = errorsOf handler
                        let! _ = full.Send request.Frame

                        let errors = [
                            for KeyValue(error, count) in errorsOf handler do
                                if before.TryFind error <> Some count then
                                    error
                        ]

                        Expect.equal errors request.Errors $"errors of {request.Api}"

                    for desk in [ full; empty ] do
                        do! close desk
                })

        testCase "an API without an entry in the table has no handler"
        <| fun () ->
            Expect.throwsT<InvalidOperationException> (fun () -> ApiPermissions.For "Unheard" |> ignore) "no entry"

            Expect.throwsT<InvalidOperationException>
                (fun () -> ApiPermissions.For("Fetch").Find(Operation.Write, ResourceType.Topic) |> ignore)
                "an entry without this operation"

        testCase "no handler holds the broker or its cluster: a request that names its operation gets what it needs"
        <| fun () ->
            let unchecked = [
                typeof<BrokerCore>
                typeof<Cluster>
                typeof<TopicDirectory>
                typeof<Tansu.Broker.Access.AdminScope>
            ]

            let holders = [
                for holder in typeof<Handler>.Assembly.GetTypes() do
                    if
                        typeof<Handler>.IsAssignableFrom holder
                        || holder = typeof<ProducePlan>
                        || holder = typeof<FetchReader>
                    then
                        for field in holder.GetFields(BindingFlags.Instance ||| BindingFlags.NonPublic) do
                            if List.contains field.FieldType unchecked then
                                holder.Name
            ]

            Expect.isEmpty holders "handlers with a broker"
    ]
