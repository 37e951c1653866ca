/// Administrative requests about what this broker does not have: replicas and accounts.
module Tansu.PropertyTests.Handlers.AdminAnswers

open System
open System.Threading.Tasks
open Expecto
open Serilog
open Tansu.Codec
open Tansu.Codec.Messages
open Tansu.Broker.Login
open Tansu.Broker.Securing
open Tansu.PropertyTests.Handlers.Desk
open Tansu.PropertyTests.Host
open Tansu.PropertyTests.Host.Fixture
open Tansu.PropertyTests.Waiting

let private tokens =
    deskTest "delegation tokens are refused to connections that are not authenticated" (fun desk ->
        task {
            let refused = ErrorCode.DelegationTokenRequestNotAllowed

            let! created =
                desk.Ask<_, CreateDelegationTokenResponse>(CreateDelegationTokenRequest(), 3)

            Expect.equal (created.ErrorCode, created.PrincipalName) (refused, "ANONYMOUS") "created"

            let! renewed =
                desk.Ask<_, RenewDelegationTokenResponse>(RenewDelegationTokenRequest(), 2)

            Expect.equal renewed.ErrorCode refused "renewed"

            let! expired =
                desk.Ask<_, ExpireDelegationTokenResponse>(ExpireDelegationTokenRequest(), 2)

            Expect.equal expired.ErrorCode refused "expired"

            let! described =
                desk.Ask<_, DescribeDelegationTokenResponse>(DescribeDelegationTokenRequest(), 3)

            Expect.equal described.ErrorCode refused "described"
        })

let private elections =
    deskTest "no partition needs an election" (fun desk ->
        task {
            let! _ = desk.Create("a", 2, [])

            let elect kind (wanted: (string * int list) list) =
                task {
                    let request =
                        ElectLeadersRequest(
                            ElectionType = kind,
                            TopicPartitions = [|
                                for topic, partitions in wanted ->
                                    ElectLeadersRequest.ElectedTopic(
                                        Topic = topic,
                                        Partitions = Array.ofList partitions
                                    )
                            |]
                        )

                    let! response = desk.Ask<_, ElectLeadersResponse>(request, 2)

                    return
                        response.ErrorCode,
                        [
                            for topic in response.ReplicaElectionResults do
                                for one in topic.PartitionResult -> one.ErrorCode
                        ]
                }

            for kind in [ 0y; 1y ] do
                let! answer = elect kind [ "a", [ 0; 2; -1 ]; "missing", [ 0 ] ]

                Expect.equal
                    answer
                    (ErrorCode.None,
                     [
                         ErrorCode.ElectionNotNeeded
                         ErrorCode.UnknownTopicOrPartition
                         ErrorCode.UnknownTopicOrPartition
                         ErrorCode.UnknownTopicOrPartition
                     ])
                    $"kind {kind}"

            let! unknown = elect 2y [ "a", [ 0 ] ]
            Expect.equal unknown (ErrorCode.InvalidRequest, []) "an unknown kind"

            let! all =
                desk.Ask<_, ElectLeadersResponse>(ElectLeadersRequest(TopicPartitions = null), 2)

            Expect.equal
                [
                    for topic in all.ReplicaElectionResults -> topic.Topic, topic.PartitionResult.Length
                ]
                [ "a", 0 ]
                "asked about all: none needs one"
        })

let private reassignments =
    deskTest "partitions may be assigned to live brokers, and there is nothing to move or cancel" (fun desk ->
        task {
            let! _ = desk.Create("a", 1, [])

            let reassign topic partition (replicas: int array | null) =
                task {
                    let wanted =
                        AlterPartitionReassignmentsRequest.ReassignablePartition(
                            PartitionIndex = partition,
                            Replicas = replicas
                        )

                    let topics = [|
                        AlterPartitionReassignmentsRequest.ReassignableTopic(Name = topic, Partitions = [| wanted |])
                    |]

                    let! response =
                        desk.Ask<_, AlterPartitionReassignmentsResponse>(
                            AlterPartitionReassignmentsRequest(Topics = topics),
                            1
                        )

                    return response.Responses[0].Partitions[0].ErrorCode
                }

            for topic, partition, replicas, error in
                [
                    "a", 0, [| 1 |], ErrorCode.None
                    "a", 0, [| 9 |], ErrorCode.InvalidReplicaAssignment
                    "a", 0, [||], ErrorCode.InvalidReplicaAssignment
                    "a", 0, [| 1; 1 |], ErrorCode.InvalidReplicaAssignment
                    "a", 0, null, ErrorCode.NoReassignmentInProgress
                    "a", 1, [| 1 |], ErrorCode.UnknownTopicOrPartition
                    "missing", 0, null, ErrorCode.UnknownTopicOrPartition
                ] do
                let! actual = reassign topic partition replicas
                Expect.equal actual error $"{topic}-{partition}"

            let! listed =
                desk.Ask<_, ListPartitionReassignmentsResponse>(ListPartitionReassignmentsRequest(Topics = null), 0)

            Expect.equal (listed.ErrorCode, listed.Topics.Length) (ErrorCode.None, 0) "listed"
        })

let private logDirs =
    deskTest "there is one log directory; it tells sizes, and nothing moves" (fun desk ->
        task {
            let! _ = desk.Create("a", 2, [])
            let! _ = desk.Produce("a", [ 1, batch 3 ])

            let! described =
                desk.Ask<_, DescribeLogDirsResponse>(DescribeLogDirsRequest(Topics = null), 4)

            let directory = Array.exactlyOne described.Results

            Expect.equal
                [
                    for topic in directory.Topics do
                        for one in topic.Partitions -> topic.Name, one.PartitionIndex, one.PartitionSize
                ]
                [ "a", 0, 0L; "a", 1, int64 (batch 3).Length ]
                "sizes"

            let move path topic =
                task {
                    let wanted =
                        AlterReplicaLogDirsRequest.AlterReplicaLogDirTopic(Name = topic, Partitions = [| 0 |])

                    let dirs = [|
                        AlterReplicaLogDirsRequest.AlterReplicaLogDir(Path = path, Topics = [| wanted |])
                    |]

                    let! response =
                        desk.Ask<_, AlterReplicaLogDirsResponse>(AlterReplicaLogDirsRequest(Dirs = dirs), 2)

                    return response.Results[0].Partitions[0].ErrorCode
                }

            let! there = move directory.LogDir "a"
            Expect.equal there ErrorCode.None "it is there already"
            let! elsewhere = move "/elsewhere" "a"
            Expect.equal elsewhere ErrorCode.LogDirNotFound "another directory"
            let! missing = move directory.LogDir "missing"
            Expect.equal missing ErrorCode.UnknownTopicOrPartition "another topic"
        })

let private credentials =
    deskTest "SCRAM credentials are judged as Kafka does" (fun desk ->
        task {
            let named name =
                DescribeUserScramCredentialsRequest.UserName(Name = name)

            let! described =
                desk.Ask<_, DescribeUserScramCredentialsResponse>(
                    DescribeUserScramCredentialsRequest(Users = [| named "a"; named "b"; named "b" |]),
                    0
                )

            Expect.equal
                [ for one in described.Results -> one.User, one.ErrorCode ]
                [ "a", ErrorCode.ResourceNotFound; "b", ErrorCode.DuplicateResource ]
                "described"

            let! all =
                desk.Ask<_, DescribeUserScramCredentialsResponse>(DescribeUserScramCredentialsRequest(Users = null), 0)

            Expect.isEmpty all.Results "all"

            let request =
                AlterUserScramCredentialsRequest(
                    Deletions = [|
                        AlterUserScramCredentialsRequest.ScramCredentialDeletion(Name = "a", Mechanism = 1y)
                        AlterUserScramCredentialsRequest.ScramCredentialDeletion(Name = "", Mechanism = 1y)
                    |],
                    Upsertions = [|
                        for name, mechanism, iterations in
                            [
                                "b", 0, 4096
                                "c", 1, 4096
                                "c", 2, 4096
                                "d", 1, 4095
                                "e", 1, 16385
                                "f", 2, 16384
                            ] ->
                            AlterUserScramCredentialsRequest.ScramCredentialUpsertion(
                                Name = name,
                                Mechanism = sbyte mechanism,
                                Iterations = iterations,
                                Salt = ReadOnlyMemory [| 1uy |],
                                SaltedPassword = ReadOnlyMemory [| 2uy |]
                            )
                    |]
                )

            let! altered = desk.Ask<_, AlterUserScramCredentialsResponse>(request, 0)

            Expect.equal
                [ for one in altered.Results -> one.User, one.ErrorCode ]
                [
                    "a", ErrorCode.ResourceNotFound
                    "", ErrorCode.UnacceptableCredential
                    "b", ErrorCode.UnsupportedSaslMechanism
                    "c", ErrorCode.DuplicateResource
                    "d", ErrorCode.UnacceptableCredential
                    "e", ErrorCode.UnacceptableCredential
                    "f", ErrorCode.None
                ]
                "altered"

            let! all =
                desk.Ask<_, DescribeUserScramCredentialsResponse>(DescribeUserScramCredentialsRequest(Users = null), 0)

            Expect.equal
                [
                    for one in all.Results do
                        for info in one.CredentialInfos -> one.User, info.Mechanism, info.Iterations
                ]
                [ "f", 2y, 16384 ]
                "the one that was taken"
        })

let private halfChanged =
    testCaseTask
        "a password that is changed for one variant of SCRAM counts for PLAIN, and ends one that Tansu has added"
        (fun () ->
            task {
                let! desk = Desk.Open()
                let users = desk.Broker.Logins.Users

                let alter (request: AlterUserScramCredentialsRequest) =
                    task {
                        let! altered = desk.Ask<_, AlterUserScramCredentialsResponse>(request, 0)
                        Expect.equal altered.Results[0].ErrorCode ErrorCode.None "altered"
                    }

                let setWith (salt: byte[]) user (mechanism: ScramMechanism) (password: string) =
                    AlterUserScramCredentialsRequest(
                        Upsertions = [|
                            AlterUserScramCredentialsRequest.ScramCredentialUpsertion(
                                Name = user,
                                Mechanism = mechanism.Number,
                                Iterations = 4096,
                                Salt = salt,
                                SaltedPassword = mechanism.SaltPassword(password, ReadOnlySpan salt, 4096)
                            )
                        |]
                    )
                    |> alter

                let set = setWith [| 1uy; 2uy |]

                let delete user (mechanism: ScramMechanism) =
                    AlterUserScramCredentialsRequest(
                        Deletions = [|
                            AlterUserScramCredentialsRequest.ScramCredentialDeletion(
                                Name = user,
                                Mechanism = mechanism.Number
                            )
                        |]
                    )
                    |> alter

                let isPlain user password =
                    match users.FindNewest user |> Option.ofNullable with
                    | Some(struct (mechanism, keys)) -> keys.Match(mechanism, password)
                    | None -> false

                let mechanismsOf user = [ for struct (mechanism, _) in users.KeysOf user -> mechanism.Name ]

                let createAsTansu () =
                    task {
                        let salt = ScramKeys.NewSalt()

                        for mechanism in ScramMechanism.All do
                            do! setWith salt "cora" mechanism "leaked"

                        Expect.hasLength (mechanismsOf "cora") 2 "a new user"
                    }

                for password in [ "first"; "second" ] do
                    for mechanism in ScramMechanism.All do
                        do! set "anna" mechanism password

                    Expect.isTrue (isPlain "anna" password) password

                do! set "bert" ScramMechanism.Sha256 "only"
                do! set "anna" ScramMechanism.Sha256 "third"
                Expect.isTrue (isPlain "anna" "third" && not (isPlain "anna" "second")) "the newest password"
                do! delete "anna" ScramMechanism.Sha256
                Expect.isTrue (isPlain "anna" "second") "a password that was set separately stays"
                do! delete "anna" ScramMechanism.Sha512
                Expect.isFalse (users.FindNewest("anna").HasValue) "nothing is left"

                for mechanism in ScramMechanism.All do
                    do! createAsTansu ()
                    do! set "cora" mechanism "fresh"
                    Expect.equal (mechanismsOf "cora") [ mechanism.Name ] "after a rotation"
                    do! delete "cora" mechanism
                    do! createAsTansu ()
                    do! delete "cora" mechanism
                    Expect.isEmpty (mechanismsOf "cora") "after a deletion"

                do! createAsTansu ()

                for mechanism in ScramMechanism.All do
                    do! delete "cora" mechanism

                do! DecoySecret.CreateAsync(desk.Broker.Cluster, desk.Broker.Settings.AdminTimeout)
                let secret = desk.Broker.Cluster.Catalog.Security.DecoySecret
                do! DecoySecret.CreateAsync(desk.Broker.Cluster, desk.Broker.Settings.AdminTimeout)
                Expect.equal desk.Broker.Cluster.Catalog.Security.DecoySecret secret "one secret for made-up salts"
                Expect.isNonEmpty secret "which the catalog has"
                Expect.equal [ for struct (name, _) in users.All -> name ] [ "bert" ] "the secret is no user"
                do! (desk :> IAsyncDisposable).DisposeAsync()
            })

let private features =
    deskTest "features keep their levels" (fun desk ->
        task {
            for feature, level, error in
                [
                    "transaction.version", 2s, ErrorCode.None
                    "transaction.version", 1s, ErrorCode.InvalidUpdateVersion
                    "metadata.version", 33s, ErrorCode.None
                    "metadata.version", 25s, ErrorCode.InvalidUpdateVersion
                ] do
                for version in 0..2 do
                    let update =
                        UpdateFeaturesRequest.FeatureUpdateKey(Feature = feature, MaxVersionLevel = level)

                    let! response =
                        desk.Ask<_, UpdateFeaturesResponse>(
                            UpdateFeaturesRequest(FeatureUpdates = [| update |]),
                            version
                        )

                    Expect.equal response.ErrorCode error $"{feature} {level}"
        })

let private logins =
    deskTest "a client that wants to log in is told that this listener asks for none" (fun desk ->
        task {
            for version in 0..1 do
                let! shaken =
                    desk.Ask<_, SaslHandshakeResponse>(SaslHandshakeRequest(Mechanism = "PLAIN"), version)

                Expect.equal (shaken.ErrorCode, shaken.Mechanisms.Length) (ErrorCode.IllegalSaslState, 0) "handshake"

            for version in 0..2 do
                let! response =
                    desk.Ask<_, SaslAuthenticateResponse>(SaslAuthenticateRequest(AuthBytes = [| 0uy |]), version)

                Expect.equal response.ErrorCode ErrorCode.IllegalSaslState "authentication"
                Expect.isNotNull response.ErrorMessage "it says why"
        })

let private telemetry =
    deskTest "metrics that nobody asked for are judged and dropped" (fun desk ->
        task {
            for id, subscription, codec, error in
                [
                    Guid.NewGuid(), 0, 0y, ErrorCode.None
                    Guid.Empty, 0, 0y, ErrorCode.InvalidRequest
                    Guid.NewGuid(), 7, 0y, ErrorCode.UnknownSubscriptionId
                    Guid.NewGuid(), 0, 9y, ErrorCode.UnsupportedCompressionType
                ] do
                let request =
                    PushTelemetryRequest(ClientInstanceId = id, SubscriptionId = subscription, CompressionType = codec)

                let! response = desk.Ask<_, PushTelemetryResponse>(request, 0)
                Expect.equal response.ErrorCode error $"{subscription} {codec}"
        })

let private resources =
    deskTest "topics, brokers and their loggers are listed as having configurations" (fun desk ->
        task {
            let! _ = desk.Create("a", 1, [])

            let list types version =
                task {
                    let! response =
                        desk.Ask<_, ListConfigResourcesResponse>(
                            ListConfigResourcesRequest(ResourceTypes = Array.ofList types),
                            version
                        )

                    return
                        response.ErrorCode,
                        [ for one in response.ConfigResources -> one.ResourceType, one.ResourceName ]
                }

            let! all = list [] 1
            Expect.equal all (ErrorCode.None, [ 2y, "a"; 4y, "1"; 8y, "1" ]) "all"
            let! topics = list [ 2y ] 1
            Expect.equal topics (ErrorCode.None, [ 2y, "a" ]) "topics"
            let! unknown = list [ 3y ] 1
            Expect.equal unknown (ErrorCode.UnsupportedVersion, []) "an unknown type"
            let! clientMetrics = list [] 0
            Expect.equal clientMetrics (ErrorCode.None, []) "client metrics"
        })

let tests =
    testList "administering what is not there" [
        tokens
        elections
        reassignments
        logDirs
        credentials
        halfChanged
        features
        logins
        telemetry
        resources
    ]
