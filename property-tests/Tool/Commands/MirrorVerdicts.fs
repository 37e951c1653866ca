/// The verdict of `tansu mirror`, between brokers in this process. A relay makes a broker behave as another product.
module Tansu.PropertyTests.CommandLine.MirrorVerdicts

open System
open System.Buffers.Binary
open System.Net
open System.Net.Sockets
open System.Threading
open System.Threading.Tasks
open Expecto
open Tansu.Engine
open Tansu.Adapters.Stores
open Tansu.Client
open Tansu.Codec
open Tansu.Codec.Messages
open Tansu.Codec.Records
open Tansu.CommandLine
open Tansu.Broker.Core
open Tansu.Broker.Handlers
open Tansu.Host.Network
open Tansu.Broker.Requests
open Tansu.Broker.Settings
open Tansu.PropertyTests.CommandLine.FakeBrokers
open Tansu.PropertyTests.CommandLine.Running

let private none = CancellationToken.None

let private wait (running: Task<'T>) = running.GetAwaiter().GetResult()

/// Passes a request on to a port. Returns the response without length and correlation id.
let private pass (port: int) (request: Request) =
    task {
        let _, api = ApiKeys.TryGet request.ApiKey

        let header =
            Array.zeroCreate<byte>(13 + int (api.RequestHeaderVersion request.Version))

        BinaryPrimitives.WriteInt32BigEndian(header.AsSpan(), header.Length - 4 + request.Body.Length)
        BinaryPrimitives.WriteInt16BigEndian(header.AsSpan 4, request.ApiKey)
        BinaryPrimitives.WriteInt16BigEndian(header.AsSpan 6, request.Version)
        use client = new TcpClient(NoDelay = true)
        do! client.ConnectAsync(IPAddress.Loopback, port)
        let stream = client.GetStream()
        do! stream.WriteAsync(ReadOnlyMemory(Array.append header (request.Body.ToArray())))
        do! stream.ReadExactlyAsync(header.AsMemory(0, 8))

        let response =
            Array.zeroCreate<byte>(BinaryPrimitives.ReadInt32BigEndian(header.AsSpan()) - 4)

        do! stream.ReadExactlyAsync(response.AsMemory())
        return response
    }

/// Changes a response of the broker.
let private edit<'Response when 'Response :> IMessage<'Response>> (request: Request) (bytes: byte[]) change =
    let hasTags =
        request.Version >= 'Response.FirstFlexibleVersion
        && request.ApiKey <> ApiKeys.ApiVersions

    let response =
        read<'Response> { request with Body = ReadOnlyMemory(bytes[(if hasTags then 1 else 0) ..]) }

    change response
    answer request response

/// An open broker in memory, behind a relay.
type private Side(maxRequestBytes: int) =
    let log = Serilog.Core.Logger.None

    let listener =
        SocketAcceptor.Bind({ Host = "127.0.0.1"; Port = 0 }, NetworkOptions(MaxRequestBytes = maxRequestBytes), log)

    let mutable refuse: Request -> (byte array | null) option = fun _ -> None
    let mutable change: Request -> byte[] -> byte[] = fun _ response -> response

    let relay =
        new FakeBroker(fun request ->
            task {
                match refuse request with
                | Some response -> return response
                | None ->
                    let! response = pass listener.Endpoint.Port request
                    return change request response
            })

    let broker =
        let options =
            ClusterOptions(AdvertisedHost = "127.0.0.1", AdvertisedPort = relay.Port)

        let store = new MemoryStore(MemorySpace(), StoreOptions.Default)
        let cluster = Cluster.OpenAsync(store, options, none) |> wait
        let settings = BrokerSettings(MaxRequestBytes = maxRequestBytes)
        let authorizer = AclAuthorizer(settings.Acls, Func<_>(fun () -> cluster.Catalog))
        BrokerCore(cluster, settings, log, TimeProvider.System, Authorizer = authorizer)

    do listener.Start(RequestDispatcher(HandlerList.Create broker, log))

    let client =
        new KafkaClient(ClientOptions(BootstrapServers = [| BrokerAddress("127.0.0.1", relay.Port) |]))

    member _.Bootstrap = relay.Bootstrap
    member _.Admin = KafkaAdmin client
    member _.Seen = List.map fst relay.Seen

    /// Lets the relay answer some requests itself. Null closes the connection.
    member _.Refuse rule = refuse <- rule

    member _.Change rule = change <- rule

    member _.Ask<'Request, 'Response when 'Request :> IMessage<'Request> and 'Response :> IMessage<'Response>>
        (request: 'Request, version: int16)
        =
        (client.AnyAsync none |> wait).AskAsync<'Request, 'Response>(request, version, none)
        |> wait

    member this.Run(line: string) =
        let ran = run this.Bootstrap (List.ofArray (line.Split ' ')) |> wait
        Expect.equal ran.ExitCode 0 $"{line}: {ran.Error}"
        ran.Output

    /// Writes a batch with a record without a key.
    member this.Write(topic: string, bytes: int, ?age: TimeSpan) =
        let builder = RecordBatchBuilder()
        let time = DateTimeOffset.UtcNow - defaultArg age TimeSpan.Zero
        let value = ReadOnlyMemory(Array.zeroCreate<byte> bytes)
        builder.Append(time.ToUnixTimeMilliseconds(), Nullable(), value, ReadOnlySpan.Empty)

        let partition =
            ProduceRequest.PartitionProduceData(Records = RecordBytes(ReadOnlyMemory(builder.Build())))

        let data =
            ProduceRequest.TopicProduceData(Name = topic, PartitionData = [| partition |])

        let response =
            this.Ask<_, ProduceResponse>(ProduceRequest(Acks = -1s, TopicData = [| data |]), 9s)

        Expect.equal (response.Responses[0].PartitionResponses[0].ErrorCode) ErrorCode.None "written"

    /// Creates ACLs in one request. The numbers are the type of resource, the type of pattern, and the operation.
    /// ACLs that exclude the test need an administrator on another host, or the broker rejects them as a lockout.
    member this.Allow(acls: (string * sbyte * string * sbyte * sbyte) list, ?adminHost: string) =
        let bindings = [|
            for host in Option.toList adminHost -> AclBinding(4y, "kafka-cluster", 3y, "User:*", host, 2y, 3y)
            for user, kind, name, pattern, operation in acls ->
                AclBinding(kind, name, pattern, $"User:{user}", "*", operation, 3y)
        |]

        Expect.all (this.Admin.CreateAclsAsync(bindings, none) |> wait) (fun one -> isNull one.Error) "created"

    interface IDisposable with
        member _.Dispose() =
            (client :> IAsyncDisposable).DisposeAsync().AsTask().Wait()
            (relay :> IDisposable).Dispose()
            listener.DisposeAsync().AsTask().Wait()
            broker.DisposeAsync().AsTask().Wait()

let private usualBytes = 10_000_000

let private sceneWith (maxRequestBytes: int) name (body: Side -> Side -> unit) =
    testCase name (fun () ->
        use source = new Side(usualBytes)
        use target = new Side(maxRequestBytes)
        body source target)

let private scene name body = sceneWith usualBytes name body

let private mirror (exitCode: int) (source: Side) (target: Side) (flags: string) =
    let line = $"mirror {source.Bootstrap} {target.Bootstrap} {flags}".Trim()
    let ran = runIn [] (List.ofArray (line.Split ' ')) |> wait
    Expect.equal ran.ExitCode exitCode $"{flags}: {ran.Error}"
    ran

/// Some properties of each element of an array in the output, joined by blanks.
let private each (array: string) (paths: string list) (ran: Ran) = [
    for element in (at array (json ran.Output)).EnumerateArray() ->
        (paths |> List.map (fun path -> string (at path element)) |> String.concat " ").Trim()
]

let private results = each "topics" [ "name"; "result" ]
let private left = each "leftBehind" [ "kind"; "name" ]

let private commit (side: Side) (group: string) (topic: string) =
    side.Run $"group reset-offsets {group} --topic {topic} --to-earliest --execute"
    |> ignore

let private everything = [
    "ANONYMOUS", 2y, "*", 3y, 2y
    "ANONYMOUS", 3y, "*", 3y, 2y
    "ANONYMOUS", 4y, "kafka-cluster", 3y, 2y
]

let private access =
    scene
        "users, ACLs and quotas are listed as left behind, and ACLs and quotas are copied on request"
        (fun source target ->
            source.Run "topic create shop.a other" |> ignore
            commit source "elsewhere" "other"
            source.Admin.CreateUserAsync("anna", "secret", none) |> wait |> ignore

            let quota (user: string) =
                AlterClientQuotasRequest.EntryData(
                    Entity = [|
                        AlterClientQuotasRequest.EntityData(EntityType = "user", EntityName = user)
                    |],
                    Ops = [| AlterClientQuotasRequest.OpData(Key = "producer_byte_rate", Value = 1e8) |]
                )

            source.Ask<_, AlterClientQuotasResponse>(
                AlterClientQuotasRequest(Entries = [| quota "anna"; quota null |]),
                1s
            )
            |> ignore

            source.Allow(everything @ [ "anna", 2y, "shop.a", 3y, 3y; "ben", 2y, "shop.", 4y, 4y ])
            let flags = "-t shop.a --rename shop.*=eu.*"
            let first = mirror 0 source target $"{flags} --json" |> left
            Expect.hasLength first 11 "a user, two quotas, six ACLs, a topic and a group"

            for line in
                [
                    "quota default user: producer_byte_rate=100000000"
                    "ACL User:anna may Read Topic eu.a"
                    "ACL User:ben may Write Topic eu.a"
                ] do
                Expect.contains first line "left behind"

            let planned = mirror 0 source target $"{flags} --acls --quotas --dry-run"
            Expect.stringContains planned.Output "ACLs to copy: 6. Quotas to copy: 2." "the plan"
            let copied = mirror 0 source target $"{flags} --acls --quotas"
            Expect.stringContains copied.Output "ACLs copied now: 6. Quotas copied now: 2." "the result"
            Expect.stringContains copied.Output "new password; use `tansu user create`\n    anna\n" "the user"
            Expect.stringContains copied.Error "the target is an open cluster" "the warning"

            Expect.equal
                (mirror 0 source target $"{flags} --json" |> left)
                [ "user anna"; "topic other"; "group elsewhere" ]
                "the target has the ACLs and quotas")

let private refusedAcls =
    scene "ACLs that the target refuses fail the run, and are listed" (fun source target ->
        source.Allow everything
        target.Allow([ "root", 2y, "*", 3y, 2y ], "127.0.0.9")
        let ran = mirror 1 source target "--acls --json"
        Expect.stringContains ran.Error "the target rejected 3 of the ACLs" "the reason"
        Expect.hasLength (left ran) 3 "the ACLs")

let private hidden =
    scene "a user who may not describe groups is told so" (fun source target ->
        source.Run "topic create t" |> ignore
        commit source "billing" "t"
        source.Allow([ "ANONYMOUS", 2y, "t", 3y, 2y; "ANONYMOUS", 4y, "kafka-cluster", 3y, 9y ], "127.0.0.9")
        let ran = mirror 1 source target "--json"
        Expect.stringContains ran.Error "may not describe groups" "the reason"
        Expect.equal (left ran) [ "user"; "quota"; "ACL"; "topic"; "group" ] "kinds that are not known"
        Expect.stringContains (mirror 1 source target "--acls").Error "does not list its ACLs" "asked for")

let private expiring =
    scene "records that the target's retention will delete are counted" (fun source target ->
        source.Run "topic create old --config retention.ms=1h" |> ignore
        source.Run "topic create big --config retention.bytes=1500" |> ignore

        for hours in [ 4.0; 3.0; 2.0; 0.0 ] do
            source.Write("old", 1, TimeSpan.FromHours hours)
            source.Write("big", 1000)

        let counts = each "partitions" [ "source.topic"; "expiring" ]
        Expect.equal (mirror 0 source target "--dry-run --json" |> counts) [ "big 0"; "old 3" ] "without reading"
        let ran = mirror 0 source target "--json"
        Expect.equal (counts ran) [ "big 2"; "old 3" ] "by size and by time"
        Expect.stringContains ran.Error "topic old: the target's retention will delete up to 3 records" "the warning"

        let kept =
            mirror 0 source target "--json --config retention.ms=-1 --config retention.bytes=-1"

        Expect.equal (counts kept, kept.Error) ([ "big 0"; "old 0" ], "") "the advice works")

let private planning =
    scene "a dry run shows the plan, and sends nothing that changes the target" (fun source target ->
        source.Run "topic create begun" |> ignore
        source.Write("begun", 1)
        mirror 0 source target "" |> ignore
        source.Run "topic create new" |> ignore

        source.Run "topic alter begun --partitions 2 --config retention.ms=30d"
        |> ignore

        target.Run "topic create stranger" |> ignore
        commit source "billing" "new"

        for topic in [ "begun"; "begun"; "new" ] do
            source.Write(topic, 1)

        let before = target.Seen.Length
        let ran = mirror 0 source target "--dry-run --json"
        Expect.equal (results ran) [ "begun would be copied"; "new would be created" ] "topics"
        Expect.equal (each "partitions" [ "toCopy" ] ran) [ "2"; "0"; "1" ] "offsets"
        Expect.equal (each "groups" [ "result" ] ran) [ "would be copied" ] "groups"
        Expect.equal (each "onlyAtTarget" [ "name" ] ran) [ "stranger" ] "topics without a source"

        let reading =
            set [
                ApiKeys.ApiVersions
                ApiKeys.Metadata
                ApiKeys.ListOffsets
                ApiKeys.Fetch
                ApiKeys.DescribeConfigs
            ]

        Expect.equal
            (List.skip before target.Seen |> List.filter (reading.Contains >> not))
            [ ApiKeys.Produce ]
            "only the probe, which has no records"

        Expect.isTrue (parse [ "mirror"; "a"; "b"; "--dry-run"; "--follow" ]).IsRefuse "a plan cannot follow")

let private refusedRecord =
    scene "a refused record and an unreadable topic end only the copy of their topics" (fun source target ->
        source.Run "topic create a b c d e --partitions 2" |> ignore
        commit source "billing" "a"
        source.Write("a", 5000)

        for topic in [ "b"; "c"; "d"; "e" ] do
            source.Write(topic, 1)

        source.Change(fun request response ->
            if request.ApiKey <> ApiKeys.Fetch then
                response
            else
                edit<FetchResponse> request response (fun fetched ->
                    for topic in fetched.Responses |> Array.filter (fun topic -> topic.Topic = "b") do
                        topic.Partitions[0].ErrorCode <- ErrorCode.TopicAuthorizationFailed))

        let ran = mirror 1 source target "--renumber --config max.message.bytes=1000 --json"
        Expect.equal (results ran) [ "a failed"; "b failed"; "c copied"; "d copied"; "e copied" ] "topics"
        Expect.equal (each "partitions" [ "check" ] ran) (List.replicate 6 "same") "the others are checked"
        Expect.stringContains (each "topics" [ "reason" ] ran).Head "MESSAGE_TOO_LARGE" "the reason"
        Expect.equal (each "groups" [ "result" ] ran) [ "failed" ] "the reader of a failed topic")

/// Copies a topic with too large a batch, and one whose batches are too large only together.
let private copyLarge (source: Side) (target: Side) (flags: string) =
    source.Run "topic create large many" |> ignore
    source.Write("large", 150_000)

    for _ in 1..3 do
        source.Write("many", 40_000)

    let ran = mirror 1 source target $"{flags}--json"
    Expect.isMatch ran.Error @"topic large: a batch of 150\d+ bytes in partition 0 is too large" "the reason"
    ran

let private tooLarge =
    sceneWith 100_000 "a batch above the target's limit for requests fails only its topic" (fun source target ->
        Expect.equal (copyLarge source target "" |> results) [ "large failed"; "many copied" ] "topics")

let private closing =
    scene "a target that closes the connection of a large request, as Kafka does, is understood" (fun source target ->
        target.Refuse(fun request -> if request.Body.Length > 140_000 then Some null else None)
        let ran = copyLarge source target "--renumber "
        Expect.equal (results ran) [ "large failed"; "many copied" ] "topics"
        Expect.stringContains ran.Error "socket.request.max.bytes" "the advice")

let private fromRedpanda =
    scene "Redpanda's values for keeping tombstones and records for ever are translated" (fun source target ->
        source.Run "topic create t" |> ignore

        source.Change(fun request response ->
            if request.ApiKey <> ApiKeys.DescribeConfigs then
                response
            else
                edit<DescribeConfigsResponse> request response (fun described ->
                    for config in described.Results[0].Configs do
                        match config.Name with
                        | "delete.retention.ms" -> config.Value <- "-1"
                        | "cleanup.policy" -> config.Value <- "none"
                        | _ -> ()))

        mirror 0 source target "" |> ignore
        let configs = target.Run "config get --topic t"
        Expect.isMatch configs @"(?m)^delete\.retention\.ms +3153600000000" "tombstones"
        Expect.isMatch configs @"(?m)^retention\.ms +-1" "records")

let private toRedpanda =
    scene "Redpanda refuses the probe's acks, and gets new offsets" (fun source target ->
        source.Run "topic create t" |> ignore
        source.Write("t", 1)

        target.Change(fun request response ->
            if request.ApiKey = ApiKeys.Produce && (read<ProduceRequest> request).Acks > 1s then
                edit<ProduceResponse> request response (fun produced ->
                    produced.Responses[0].PartitionResponses[0].ErrorCode <- ErrorCode.InvalidRequiredAcks)
            else
                response)

        Expect.stringContains (mirror 0 source target "").Output "Records have new offsets." "Redpanda")

let private toConfluent =
    scene "a topic gets compact,delete at its creation, as Confluent Cloud requires" (fun source target ->
        source.Run "topic create t --config cleanup.policy=compact,delete" |> ignore

        target.Refuse(fun request ->
            if
                request.ApiKey = ApiKeys.IncrementalAlterConfigs
                && (read<IncrementalAlterConfigsRequest> request).Resources[0].Configs
                   |> Array.exists (fun config -> config.Name = "cleanup.policy")
            then
                let refusal =
                    IncrementalAlterConfigsResponse.AlterConfigsResourceResponse(
                        ErrorCode = ErrorCode.PolicyViolation
                    )

                Some(answer request (IncrementalAlterConfigsResponse(Responses = [| refusal |])))
            else
                None)

        mirror 0 source target "" |> ignore
        Expect.stringContains (target.Run "config get --topic t") "compact,delete" "the policy")

let private oldKafka =
    scene "a group is ready to move also if ListGroups has no states, as before Kafka 2.6" (fun source target ->
        source.Run "topic create t" |> ignore
        commit source "billing" "t"

        source.Change(fun request response ->
            if request.ApiKey <> ApiKeys.ApiVersions then
                response
            else
                edit<ApiVersionsResponse> request response (fun served ->
                    let listing =
                        served.ApiKeys |> Array.find (fun api -> api.ApiKey = ApiKeys.ListGroups)

                    listing.MaxVersion <- 3s
                    served.ApiKeys <- served.ApiKeys |> Array.filter (fun api -> api.ApiKey <= 47s)))

        let ran = mirror 0 source target "--json"
        Expect.equal (each "groups" [ "result" ] ran) [ "ready to move" ] "the group"
        Expect.equal (left ran) [ "user"; "quota" ] "the source has no requests for them")

let private lostEnd =
    scene
        "the fetcher ends in a compacted partition whose last batch is gone, and skips nothing in others"
        (fun source _ ->
            source.Run "topic create t" |> ignore
            source.Write("t", 1)
            let fetches = ref 0
            let emptyFetches = ref 5

            // The partition seems to have three offsets, and at first the broker is too slow to return records.
            source.Refuse(fun request ->
                if request.ApiKey <> ApiKeys.Fetch then
                    None
                else
                    let asked = (read<FetchRequest> request).Topics[0].Partitions[0]
                    let data = FetchResponse.PartitionData(HighWatermark = 3L, LastStableOffset = 3L)

                    if Interlocked.Increment &fetches.contents > emptyFetches.Value then
                        let builder = RecordBatchBuilder(BaseOffset = asked.FetchOffset)
                        builder.Append(0L, Nullable(), Nullable(), ReadOnlySpan.Empty)
                        data.Records <- RecordBytes(ReadOnlyMemory(builder.Build()))

                    let topic =
                        FetchResponse.FetchableTopicResponse(Topic = "t", Partitions = [| data |])

                    Some(answer request (FetchResponse(Responses = [| topic |]))))

            let readAll () =
                task {
                    let address = BrokerAddress("127.0.0.1", Uri($"tcp://{source.Bootstrap}").Port)
                    use client = new KafkaClient(ClientOptions(BootstrapServers = [| address |]))
                    use deadline = new CancellationTokenSource(TimeSpan.FromSeconds 60.0)
                    let seen = ResizeArray<string>()

                    let options =
                        FetcherOptions(EmptyEndAfter = TimeSpan.Zero, OnNotice = Action<string> seen.Add)

                    let from = readOnlyDict [ TopicPartition("t", 0), 1L ]

                    use reading =
                        RecordFetcher(client, options, from).ReadAsync(deadline.Token).GetAsyncEnumerator()

                    while! reading.MoveNextAsync() do
                        for batch in reading.Current.Batches do
                            seen.Add(string batch.Header.BaseOffset)

                    return List.ofSeq seen
                }
                |> wait

            Expect.equal (readAll ()) [ "1"; "2" ] "without compaction"
            source.Run "config set --topic t cleanup.policy=compact" |> ignore
            emptyFetches.Value <- Int32.MaxValue

            Expect.equal
                (readAll ())
                [
                    "topic t, partition 0: after compaction the broker has no records from offset 1 to the end offset 3"
                ]
                "with compaction")

let groups =
    scene "a mirrored group's offset never passes the end of the copy" (fun source target ->
        source.Run "topic create t" |> ignore
        source.Write("t", 1)
        let key = TopicPartition("t", 0)

        source.Admin.CommitOffsetsAsync("billing", readOnlyDict [ key, 3L ], none)
        |> wait
        |> ignore

        for expected, result in
            [
                1L, "ahead of the copy"
                2L, "ahead of the copy"
                3L, "ready to move"
                3L, "ready to move"
            ] do
            Expect.equal (mirror 0 source target "--json" |> each "groups" [ "result" ]) [ result ] "the group"
            let committed = target.Admin.CommittedOffsetsAsync("billing", none) |> wait
            Expect.equal committed[key].Offset expected "the offset at the target"
            source.Write("t", 1))

let tests =
    testList "the mirror's verdict" [
        access
        refusedAcls
        hidden
        expiring
        planning
        refusedRecord
        tooLarge
        closing
        fromRedpanda
        toRedpanda
        toConfluent
        oldKafka
        lostEnd
    ]
