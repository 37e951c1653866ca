/// A broker on S3 that misses two hours, while the clocks of the store and of a second broker move on.
module Tansu.PropertyTests.Stores.FrozenBrokers

open System
open System.Buffers.Text
open System.IO
open System.Security.Cryptography
open System.Text
open System.Threading
open System.Threading.Tasks
open Expecto
open Tansu.Adapters.Stores
open Tansu.Codec
open Tansu.Codec.Messages
open Tansu.Codec.Records
open Tansu.Engine
open Tansu.Broker.Login
open Tansu.Broker.Network
open Tansu.Broker.Requests
open Tansu.Broker.Settings
open Tansu.PropertyTests.Clocks
open Tansu.PropertyTests.Handlers.Desk
open Tansu.PropertyTests.Stores.S3Server

type private Scene = {
    sleeper: Desk
    busy: Desk
    /// The true time.
    time: ShiftedTime
    mock: S3Mock.S3Mock
    /// Signs the claims of an OAuth token.
    sign: string -> string
    /// Runs a step with a broker that starts now, on the sleeper's machine.
    withNewBroker: (Desk -> Task<unit>) -> Task<unit>
}

let private encode (bytes: byte array) =
    Base64Url.EncodeToString(ReadOnlySpan bytes)

let private sceneTestWith (hasDates: bool) name (body: Scene -> Task<unit>) =
    testCaseTask name (fun () ->
        task {
            use mock = new S3Mock.S3Mock(S3Mock.ordinary)
            use folder = new Helpers.TemporaryDirectory(true)
            use key = ECDsa.Create ECCurve.NamedCurves.nistP256
            let point = key.ExportParameters(false).Q
            let keys = Path.Combine(folder.Path, "keys.json")
            let x, y = encode point.X, encode point.Y
            File.WriteAllText(keys, $$"""{"keys":[{"kty":"EC","crv":"P-256","kid":"k","x":"{{x}}","y":"{{y}}"}]}""")

            let sign (claims: string) =
                let signed =
                    encode "{\"alg\":\"ES256\",\"kid\":\"k\"}"B
                    + "."
                    + encode (Encoding.UTF8.GetBytes claims)

                signed
                + "."
                + encode (key.SignData(Encoding.ASCII.GetBytes signed, HashAlgorithmName.SHA256))

            let time = ShiftedTime TimeSpan.Zero

            let dating: Decide =
                fun _ _ send ->
                    task {
                        let! response = send ()
                        response.Headers.Date <- if hasDates then Nullable(time.GetUtcNow()) else Nullable()
                        return response
                    }

            let connect (options: StoreOptions) =
                openFrom (mock.Endpoint 0) { at "test/x" with options = options; wrap = intercept dating }

            let start (store: IStore) (machine: TimeProvider) (clock: StoreClock) =
                let options =
                    ClusterOptions(
                        AdvertisedHost = "localhost",
                        AdvertisedPort = 9092,
                        CommitInterval = Nullable TimeSpan.Zero,
                        TimeProvider = machine,
                        StoreClock = clock
                    )

                let login =
                    LoginSettings(
                        Mechanisms = [ "OAUTHBEARER" ],
                        FailureDelay = TimeSpan.Zero,
                        Tokens = TokenSettings(Keys = Uri keys)
                    )

                let acls = AclSettings(SuperUsers = Set.singleton "User:ANONYMOUS")
                Desk.Open(BrokerSettings(Login = login), machine, store, options, acls = acls)

            let withNewBroker (step: Desk -> Task<unit>) =
                task {
                    let clock = StoreClock TimeProvider.System
                    use! store = connect (StoreOptions(Clock = clock))
                    use! desk = start store TimeProvider.System clock
                    do! step desk
                }

            let clock = StoreClock TimeProvider.System
            use! first = connect StoreOptions.Default
            use! second = connect (StoreOptions(Clock = clock))
            use! busy = start first time null
            let! _ = busy.Create("t", 1, [])
            use! sleeper = start second TimeProvider.System clock
            let! _ = sleeper.Produce("t", [ 0, batch 1 ])
            let! _ = sleeper.Broker.Topics.CatchUpCatalogAsync()

            do!
                body {
                    sleeper = sleeper
                    busy = busy
                    time = time
                    mock = mock
                    sign = sign
                    withNewBroker = withNewBroker
                }
        })

let private sceneTest name body = sceneTestWith true name body

let private sleep scene =
    scene.time.Ahead <- TimeSpan.FromHours 2.0

let private batchIn (hours: float) =
    batchAt CompressionCodec.None (DateTimeOffset.UtcNow.AddHours(hours).ToUnixTimeMilliseconds()) 1 20

let private expectProduce (desk: Desk) records (expected: ErrorCode) =
    task {
        let! answers = desk.Produce("t", [ 0, records ])
        Expect.equal answers.Head.ErrorCode expected "produce"
    }

let private deleteTopic (desk: Desk) =
    desk.Ask<_, DeleteTopicsResponse>(DeleteTopicsRequest(TopicNames = [| "t" |], TimeoutMs = 20_000), 5)

/// Connects to the sleeper as a user who then loses all permissions during the freeze.
let private revokedUser scene =
    let setAcl (desk: Desk) (permission: Tansu.Domain.PermissionType) =
        let acl =
            CreateAclsRequest.AclCreation(
                ResourceType = sbyte Tansu.Domain.ResourceType.Topic,
                ResourceName = "t",
                Principal = "User:bob",
                Host = "*",
                Operation = sbyte Tansu.Domain.Operation.All,
                PermissionType = sbyte permission
            )

        desk.Ask<_, CreateAclsResponse>(CreateAclsRequest(Creations = [| acl |]), 2)

    task {
        let! _ = setAcl scene.sleeper Tansu.Domain.PermissionType.Allow
        let bob = scene.sleeper.Connect()
        bob.Principal <- "User:bob"
        do! expectProduce bob (batch 1) ErrorCode.None
        let! _ = setAcl scene.busy Tansu.Domain.PermissionType.Deny
        sleep scene
        return bob
    }

/// Returns a token that is valid for an hour from the true time on.
let private tokenOf scene =
    let now = scene.time.GetUtcNow().ToUnixTimeSeconds()
    scene.sign $$"""{"sub":"anna","nbf":{{now}},"exp":{{now + 3600L}}}"""

let private isAccepted scene token =
    task {
        let client = Net.IPEndPoint(Net.IPAddress.Loopback, 1)
        let slot = Tansu.Broker.Http.HttpSlot(client.Address, TimeProvider.System)

        let! user =
            scene.sleeper.Broker.Logins.CheckTokenAsync(client, slot, token, CancellationToken.None)

        return not (isNull (box user))
    }

let tests =
    testList "frozen brokers" [
        sceneTest "the first record is stored, and one from the future is still rejected" (fun scene ->
            task {
                sleep scene
                do! expectProduce scene.sleeper (batchIn 2.0) ErrorCode.None
                do! expectProduce scene.sleeper (batchIn 3.5) ErrorCode.InvalidTimestamp
            })

        sceneTest "a broker that starts before its clock is set returns a retriable error" (fun scene ->
            sleep scene

            scene.withNewBroker (fun desk ->
                task {
                    Expect.equal desk.Broker.Cluster.StoreClock.WallClockLag TimeSpan.Zero "the observed freeze"
                    do! expectProduce desk (batchIn 2.0) ErrorCode.RequestTimedOut
                    do! expectProduce (desk.Connect()) (batchIn 3.5) ErrorCode.InvalidTimestamp
                }))

        sceneTest "the first record gets a retriable error while the store is unavailable" (fun scene ->
            task {
                sleep scene
                scene.mock.Rule <- fun _ -> S3Mock.Refuse(503, "SlowDown")
                let request = produceRequest null "t" [ 0, batchIn 2.0 ]
                request.TimeoutMs <- 100
                let! response = scene.sleeper.Ask<_, ProduceResponse>(request, 9)
                scene.mock.Rule <- fun _ -> S3Mock.Serve
                Expect.equal response.Responses[0].PartitionResponses[0].ErrorCode ErrorCode.RequestTimedOut "produce"
            })

        sceneTest "no record gets a LogAppendTime that both the store and its producer contradict" (fun scene ->
            task {
                let! _ = deleteTopic scene.sleeper
                let! _ = scene.sleeper.Create("t", 1, [ "message.timestamp.type", "LogAppendTime" ])
                do! expectProduce (scene.sleeper.Connect()) (batchIn 5.0) ErrorCode.None
                sleep scene
                do! expectProduce scene.sleeper (batchIn 2.0) ErrorCode.RequestTimedOut
                do! expectProduce scene.sleeper (batchIn 0.0) ErrorCode.None
            })

        sceneTest "a sequenced batch waits while the clock's jump would expire its producer" (fun scene ->
            task {
                scene.time.Ahead <- TimeSpan.FromHours 30.0

                let builder =
                    RecordBatchBuilder(ProducerId = 1L, ProducerEpoch = 0s, BaseSequence = 0)

                let nowMs = scene.time.GetUtcNow().ToUnixTimeMilliseconds()
                builder.Append(nowMs, ReadOnlyMemory [| 1uy |], ReadOnlyMemory [| 1uy |], ReadOnlySpan.Empty)
                do! expectProduce scene.sleeper (builder.Build()) ErrorCode.RequestTimedOut
                do! expectProduce scene.sleeper (batchIn 30.0) ErrorCode.None
            })

        for hasDates in [ true; false ] do
            sceneTestWith hasDates $"no record is acknowledged for a deleted topic (dates: {hasDates})" (fun scene ->
                task {
                    let! _ = deleteTopic scene.busy
                    let! _ = scene.busy.Create("t", 1, [])
                    sleep scene
                    let shard = scene.busy.Broker.Cluster.Shards[0].Replica

                    let! _ =
                        shard.SubmitAsync(Tansu.Domain.ShardCommand.ForgetExpired, Tansu.Log.Payload.None, patience)

                    Expect.isEmpty shard.Current.State.RemovedTopics "the shard has forgotten the topic"
                    let! first = scene.sleeper.Produce("t", [ 0, batch 1 ])

                    if first.Head.ErrorCode <> ErrorCode.None then
                        Expect.equal first.Head.ErrorCode ErrorCode.UnknownTopicOrPartition "a retriable error"
                        do! expectProduce (scene.sleeper.Connect()) (batch 1) ErrorCode.None

                    do! shard.CatchUpAsync patience
                    Expect.equal (scene.busy.Partition("t", 0).HighWatermark) 1L "the new topic has the record"
                    Expect.equal shard.Current.State.Partitions.Count 1 "the old partition is gone"
                })

        sceneTest "a revoked ACL applies to producers from the store's first response on" (fun scene ->
            task {
                let! bob = revokedUser scene
                do! expectProduce scene.sleeper (batch 1) ErrorCode.None
                do! expectProduce bob (batch 1) ErrorCode.TopicAuthorizationFailed
            })

        sceneTest "a revoked user fetches no newer records" (fun scene ->
            task {
                let! bob = revokedUser scene
                do! expectProduce scene.busy (batch 5) ErrorCode.None
                let! response = bob.Ask<_, FetchResponse>(fetch "t" [ wanted 0 3L 10_000 ], 12)
                Expect.equal response.Responses[0].Partitions[0].ErrorCode ErrorCode.TopicAuthorizationFailed "fetch"
            })

        sceneTest "a revoked user deletes no topic" (fun scene ->
            task {
                let! bob = revokedUser scene
                let! _ = deleteTopic bob
                let! retried = deleteTopic bob
                Expect.equal retried.Responses[0].ErrorCode ErrorCode.TopicAuthorizationFailed "the retry"
                Expect.isTrue (scene.sleeper.Broker.Topics.HasPartition("t", 0)) "the topic exists"
            })

        sceneTest "a lone broker serves the admin request that wakes it" (fun scene ->
            task {
                sleep scene
                let! response = deleteTopic scene.sleeper
                Expect.equal response.Responses[0].ErrorCode ErrorCode.None "deleted"
            })

        sceneTest "a new token is accepted, and old tokens and sessions have expired" (fun scene ->
            task {
                let broker = scene.sleeper.Broker
                let old = tokenOf scene
                let! wasAccepted = isAccepted scene old
                let session = ClientLogin()

                session.Finish(
                    Nullable(
                        broker.ExpiryClock.GetTimestamp()
                        + 3600L * broker.ExpiryClock.TimestampFrequency
                    )
                )

                let useSession () =
                    broker.Logins.Require(session, Seq.head scene.sleeper.Handlers.All)

                useSession ()
                sleep scene
                let! isNewAccepted = isAccepted scene (tokenOf scene)
                let! isOldAccepted = isAccepted scene old
                Expect.equal (wasAccepted, isNewAccepted, isOldAccepted) (true, true, false) "the tokens"
                Expect.throwsT<CloseConnectionException> useSession "the session"
            })

        sceneTest "a store clock that jumps by years does not move the time by which data expires" (fun scene ->
            task {
                scene.time.Ahead <- TimeSpan.FromDays 1000.0

                for _ in 1..2 do
                    do! expectProduce scene.sleeper (batch 1) ErrorCode.None

                let shard = scene.sleeper.Broker.Cluster.Shards[0].Replica

                Expect.isLessThanOrEqual
                    shard.Current.TimeMs
                    (DateTimeOffset.UtcNow.ToUnixTimeMilliseconds())
                    "the log's time"
            })
    ]
