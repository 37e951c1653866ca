/// TLS and SASL of the `tansu` tool against fake brokers, some of which are not to be trusted.
module Tansu.PropertyTests.CommandLine.Logins

open System
open System.IO
open System.Net
open System.Net.Security
open System.Security.Cryptography
open System.Security.Cryptography.X509Certificates
open System.Text
open System.Threading
open System.Threading.Tasks
open Expecto
open Tansu.Codec
open Tansu.Codec.Messages
open Tansu.Client
open Tansu.CommandLine
open Tansu.Tool.Connecting
open Tansu.PropertyTests
open Tansu.PropertyTests.Host
open Tansu.PropertyTests.CommandLine.FakeBrokers
open Tansu.PropertyTests.CommandLine.Properties
open Tansu.PropertyTests.CommandLine.Running

/// Example of RFC 7677, section 3.
let private knownScram =
    testCase "SCRAM gives the proof of the standard's example, and checks the signature"
    <| fun () ->
        let login =
            SaslLogin(Mechanism = SaslLogin.Scram256, User = "user", Password = "pencil")

        let challenge =
            "r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096"

        let begun () =
            let exchange = ScramExchange(login, "rOprNGfwEbeRWgbNEkqO")
            Expect.equal (Encoding.UTF8.GetString(exchange.First())) "n,,n=user,r=rOprNGfwEbeRWgbNEkqO" "first"

            Expect.equal
                (Encoding.UTF8.GetString(exchange.Next(ReadOnlySpan(Encoding.UTF8.GetBytes challenge))))
                "c=biws,r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ="
                "proof"

            exchange

        let finish (text: string) =
            begun().Next(ReadOnlySpan(Encoding.UTF8.GetBytes text))

        Expect.isNull (finish "v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4=") "done"

        for wrong in
            [
                "v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95H4="
                "v="
                "v=?"
                ""
                "e=invalid-proof"
            ] do
            Expect.throwsT<KafkaClientException> (fun () -> finish wrong |> ignore) wrong

let private text (bytes: ReadOnlyMemory<byte>) = Encoding.UTF8.GetString bytes.Span

/// Answers as a broker with the user `bob`, and the password `secret`, for PLAIN. `served` answers other requests.
let private withLogin (lifetimeMs: int64) (served: Request -> byte array | null) (request: Request) =
    match request.ApiKey with
    | ApiKeys.ApiVersions -> allVersions () |> answer request
    | ApiKeys.SaslHandshake ->
        let isKnown = (read<SaslHandshakeRequest> request).Mechanism = "PLAIN"

        SaslHandshakeResponse(
            Mechanisms = [| "PLAIN" |],
            ErrorCode =
                (if isKnown then
                     ErrorCode.None
                 else
                     ErrorCode.UnsupportedSaslMechanism)
        )
        |> answer request
    | ApiKeys.SaslAuthenticate when text (read<SaslAuthenticateRequest> request).AuthBytes = "\000bob\000secret" ->
        SaslAuthenticateResponse(SessionLifetimeMs = lifetimeMs) |> answer request
    | ApiKeys.SaslAuthenticate ->
        SaslAuthenticateResponse(
            ErrorCode = ErrorCode.SaslAuthenticationFailed,
            ErrorMessage = "Authentication failed."
        )
        |> answer request
    | _ -> served request

let private noTopics (request: Request) =
    MetadataResponse(Brokers = [||], Topics = [||]) |> answer request

let private variables (scheme: string) (broker: FakeBroker) user password mechanism = [
    "BOOTSTRAP_SERVER", $"{scheme}://localhost:{broker.Port}"
    "BOOTSTRAP_USER", user
    "BOOTSTRAP_PASSWORD", password
    "BOOTSTRAP_MECHANISM", mechanism
]

let private failIn environment =
    task {
        let! ran = runIn environment [ "topic"; "list" ]
        Expect.equal (ran.ExitCode, ran.Output) (1, "") "failed"
        return ran.Error
    }

let private passwords =
    testCaseTask "a login: right, wrong, by a mechanism that is not offered, and missing" (fun () ->
        task {
            use broker = fake (withLogin 0L noTopics)

            let! ran =
                runIn (variables "sasl+tcp" broker "bob" "secret" "PLAIN") [ "topic"; "list" ]

            Expect.equal (ran.ExitCode, ran.Error) (0, "") "logged in"
            let! said = failIn (variables "sasl+tcp" broker "bob" "guess" "PLAIN")
            Expect.isMatch said @"user bob at \S+ with PLAIN: wrong user or password" "why"
            Expect.isFalse (said.Contains "guess") "no secret"
            let! said = failIn (variables "sasl+tcp" broker "bob" "secret" "")
            Expect.stringContains said "does not support the SASL mechanism SCRAM-SHA-512, only PLAIN" "why"
            use closing = fake (withLogin 0L (fun _ -> null))
            let! said = fail closing.Bootstrap [ "topic"; "list" ]
            Expect.stringContains said "requires SASL authentication with PLAIN" "why"
        })

let private again =
    testCaseTask "the client logs in again before its session ends, on the same connection (KIP-368)" (fun () ->
        task {
            use broker = fake (withLogin 60000L noTopics)
            let time = ManualTime()
            let address = BrokerAddress("127.0.0.1", broker.Port)

            let login =
                SaslLogin(Mechanism = SaslLogin.Plain, User = "bob", Password = "secret")

            let options =
                ClientOptions(BootstrapServers = [| address |], TimeProvider = time, Login = login)

            let! connection =
                KafkaConnection.ConnectAsync(address, options, CancellationToken.None)

            let ask () =
                connection.AskAsync<MetadataRequest, MetadataResponse>(MetadataRequest(), 9s, CancellationToken.None)

            let logins () =
                broker.Seen
                |> List.filter (fun (key, _) -> key = ApiKeys.SaslAuthenticate)
                |> List.length

            let! _ = ask ()
            time.Advance(TimeSpan.FromSeconds 50.0)
            let! _ = ask ()
            Expect.equal (logins ()) 1 "not yet"
            time.Advance(TimeSpan.FromSeconds 8.0)
            let! _ = Task.WhenAll [| for _ in 1..20 -> ask () |]
            Expect.equal (logins ()) 2 "once more"
            Expect.isTrue connection.IsOpen "the same connection"
            do! connection.DisposeAsync()
        })

let private javasLetters =
    testCaseTask "a rejected password is sent once, and the error explains Java's encoding" (fun () ->
        task {
            let sent = Collections.Concurrent.ConcurrentQueue<string>()

            let served (request: Request) =
                if request.ApiKey = ApiKeys.SaslAuthenticate then
                    sent.Enqueue(text (read<SaslAuthenticateRequest> request).AuthBytes)

                    SaslAuthenticateResponse(ErrorCode = ErrorCode.SaslAuthenticationFailed)
                    |> answer request
                else
                    withLogin 0L noTopics request

            use broker = fake served

            use file =
                new TextFile(
                    "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\nsasl.jaas.config=PlainLoginModule required username=\"bob\" password=\"ä\";"
                )

            let! said = fail broker.Bootstrap [ "topic"; "list"; "--command-config"; file.Path ]
            Expect.sequenceEqual sent [ "\000bob\000ä" ] "logins"
            Expect.stringContains said "iconv -f latin1 -t utf-8" "the remedy"
        })

/// Certificate for a name and a time. Without an issuer it signs itself, and may issue others.
let private certificate (issuer: X509Certificate2 | null) (name: string) (fromDays: float) (toDays: float) =
    use key = ECDsa.Create ECCurve.NamedCurves.nistP256
    let request = CertificateRequest($"CN={name}", key, HashAlgorithmName.SHA256)
    let now = DateTimeOffset.UtcNow

    if isNull issuer then
        request.CertificateExtensions.Add(X509BasicConstraintsExtension(true, false, 0, true))
        request.CreateSelfSigned(now.AddDays fromDays, now.AddDays toDays)
    else
        let names = SubjectAlternativeNameBuilder()
        names.AddDnsName name
        request.CertificateExtensions.Add(names.Build())

        use issued =
            request.Create(issuer, now.AddDays fromDays, now.AddDays toDays, RandomNumberGenerator.GetBytes 8)

        issued.CopyWithPrivateKey key

/// Broker that speaks TLS. With an authority it wants a certificate from clients.
let private encrypted (own: X509Certificate2) (clients: X509Certificate2 | null) respond =
    let secure (plain: Stream) =
        task {
            let stream = new SslStream(plain)

            let options =
                SslServerAuthenticationOptions(
                    ServerCertificate = own,
                    ClientCertificateRequired = not (isNull clients),
                    RemoteCertificateValidationCallback =
                        fun _ given _ _ -> isNull clients || (not (isNull given) && given.Issuer = clients.Subject)
                )

            do! stream.AuthenticateAsServerAsync(options, CancellationToken.None)
            return stream :> Stream
        }

    new FakeBroker(secure, (fun request -> Task.FromResult(respond request)))

let private tls =
    testCaseTask "TLS: a trusted broker, and each reason not to trust one" (fun () ->
        task {
            use authority = certificate null "Good authority" -10.0 10.0
            use stranger = certificate null "Stranger" -10.0 10.0
            use trusted = new TextFile(authority.ExportCertificatePem())

            let list (broker: FakeBroker) (more: string) =
                task {
                    use file =
                        new TextFile($"security.protocol=SSL\nssl.truststore.location={trusted.Path}\n{more}")

                    return!
                        runIn [ "BOOTSTRAP_SERVER", $"localhost:{broker.Port}"; "COMMAND_CONFIG", file.Path ] [
                            "topic"
                            "list"
                        ]
                }

            let respond = withLogin 0L noTopics

            for issuer, name, toDays, more, expected in
                [
                    authority, "localhost", 5.0, "ssl.truststore.type=PEM", ""
                    authority, "localhost", 5.0, "ssl.enabled.protocols=TLSv1.2", ""
                    authority, "other.example", 5.0, "", "is for other.example, not for localhost"
                    authority, "other.example", 5.0, "ssl.endpoint.identification.algorithm=", ""
                    authority, "localhost", -1.0, "", "CN=localhost expired on "
                    stranger, "localhost", 5.0, "", "unknown CA, CN=Stranger"
                    stranger, "localhost", 5.0, "ssl.endpoint.identification.algorithm=", "unknown CA, CN=Stranger"
                ] do
                use own = certificate issuer name -5.0 toDays
                use broker = encrypted own null respond
                let! ran = list broker more

                if expected = "" then
                    Expect.equal (ran.ExitCode, ran.Error) (0, "") $"{name} {more}"
                else
                    Expect.stringContains ran.Error expected $"{name} {more}"

            // Continued lines without \n put all certificates into one line.
            let inLine = authority.ExportCertificatePem().ReplaceLineEndings " \\\n   "

            use own = certificate authority "localhost" -5.0 5.0
            use broker = encrypted own null respond

            let! ran = list broker $"ssl.truststore.certificates={inLine}\n"

            Expect.equal (ran.ExitCode, ran.Error) (0, "") "certificates in the file"
        })

let private clientCertificates =
    testCaseTask "TLS: the client shows its certificate, from PEM or PKCS #12, and a missing one is named" (fun () ->
        task {
            use authority = certificate null "Good authority" -10.0 10.0
            use own = certificate authority "localhost" -5.0 5.0
            use client = certificate authority "anna" -5.0 5.0
            use broker = encrypted own authority (withLogin 0L noTopics)
            use trusted = new TextFile(authority.ExportCertificatePem())
            use key = client.GetECDsaPrivateKey()
            let chain = client.ExportCertificatePem()
            use pem = new TextFile(key.ExportPkcs8PrivateKeyPem() + "\n" + chain)

            let locked =
                key.ExportEncryptedPkcs8PrivateKeyPem(
                    "pw",
                    PbeParameters(PbeEncryptionAlgorithm.Aes256Cbc, HashAlgorithmName.SHA256, 2048)
                )

            use lockedPem = new TextFile(locked + "\n" + chain)
            use pkcs = new TextFile(client.Export(X509ContentType.Pkcs12, "pw"))

            for more, expected in
                [
                    $"ssl.keystore.type=PEM\nssl.keystore.location={pem.Path}", ""
                    $"ssl.keystore.location={lockedPem.Path}\nssl.key.password=pw", ""
                    $"ssl.keystore.location={lockedPem.Path}\nssl.key.password=no", "ssl.keystore.location"
                    $"ssl.keystore.location={pkcs.Path}\nssl.keystore.password=pw", ""
                    $"ssl.keystore.location={pkcs.Path}\nssl.keystore.password=no", "ssl.keystore.location"
                ] do
                use file =
                    new TextFile($"security.protocol=SSL\nssl.truststore.location={trusted.Path}\n{more}")

                let! ran =
                    runIn [ "BOOTSTRAP_SERVER", $"localhost:{broker.Port}" ] [
                        "topic"
                        "list"
                        "--command-config"
                        file.Path
                    ]

                if expected = "" then
                    Expect.equal (ran.ExitCode, ran.Error) (0, "") more
                else
                    Expect.stringContains ran.Error expected more
        })

let private mixedUp =
    testCaseTask "a port for TLS with a plain client, and the other way round, are named" (fun () ->
        task {
            use authority = certificate null "localhost" -10.0 10.0
            use encrypted = encrypted authority null (withLogin 0L noTopics)
            let! said = fail $"localhost:{encrypted.Port}" [ "topic"; "list" ]
            Expect.stringContains said "requires TLS" "a plain client"

            // Kafka closes the connection, because the first bytes of TLS are a huge length.
            use plain =
                new FakeBroker(
                    (fun stream ->
                        stream.Dispose()
                        Task.FromResult stream),
                    (fun _ -> Task.FromResult null)
                )

            let! said = fail $"tls://localhost:{plain.Port}" [ "topic"; "list" ]
            Expect.stringContains said "plaintext listener" "a client with TLS"
        })

let private fieldsOf (message: string) =
    Map [
        for field in Json.JsonDocument.Parse(message).RootElement.EnumerateObject() ->
            field.Name, field.Value.GetString()
    ]

let private awsKeys = [
    "AWS_ACCESS_KEY_ID", "id"
    "AWS_SECRET_ACCESS_KEY", "secret"
    "AWS_REGION", "us-east-2"
]

/// The expected signatures come from botocore 1.43.
let private mskSignatures =
    testCase "AWS_MSK_IAM signs as AWS's library does, for the region in the broker's name" (fun () ->
        let host = "b-1.shop.kafka.eu-west-1.amazonaws.com"

        let clock = {
            new TimeProvider() with
                member _.GetUtcNow() =
                    DateTimeOffset(2026, 1, 2, 3, 4, 5, TimeSpan.Zero)
        }

        for session, signature in
            [
                "", "9d0cb140edf21be8a894679fe6812368a6b5eedbd401d1c09abf352966645132"
                "a+b/c=", "568c9ef6248cbe2891a419f8246646347fcb9fa858bb2c0029416a5da9782728"
            ] do
            let variables = Map(("AWS_SESSION_TOKEN", session) :: awsKeys)

            let login =
                MskLogin.Of(null, Func<string, string>(variables.TryFind >> Option.toObj), clock)

            let message = login.SignAsync.Invoke(host, CancellationToken.None).Result

            let expected = [
                "version", "2020_10_22"
                "host", host
                "user-agent", "tansu"
                "action", "kafka-cluster:Connect"
                "x-amz-algorithm", "AWS4-HMAC-SHA256"
                "x-amz-credential", "id/20260102/eu-west-1/kafka-cluster/aws4_request"
                "x-amz-date", "20260102T030405Z"
                "x-amz-expires", "900"
                "x-amz-signedheaders", "host"
                "x-amz-signature", signature
                if session <> "" then
                    "x-amz-security-token", session
            ]

            Expect.equal (fieldsOf (Encoding.UTF8.GetString message)) (Map expected) "the message")

/// Admits the key `id` by AWS_MSK_IAM.
let private asMsk (request: Request) =
    match request.ApiKey with
    | ApiKeys.SaslHandshake when (read<SaslHandshakeRequest> request).Mechanism = "AWS_MSK_IAM" ->
        SaslHandshakeResponse(Mechanisms = [| "AWS_MSK_IAM" |]) |> answer request
    | ApiKeys.SaslAuthenticate when (text (read<SaslAuthenticateRequest> request).AuthBytes).Contains "\"id/" ->
        SaslAuthenticateResponse(AuthBytes = ReadOnlyMemory "{\"version\":\"2020_10_22\"}"B)
        |> answer request
    | _ -> withLogin 0L noTopics request

let private msk =
    testCase "AWS_MSK_IAM works by variables and by Java's properties, and asks no metadata server unbidden" (fun () ->
        use scratch = new EndToEnd.RealBroker.Scratch()
        use broker = fake asMsk
        use metadata = new Stores.S3Mock.S3Mock(Stores.S3Mock.ordinary)

        let file name (content: string) =
            let path = Path.Combine(scratch.Path, name)
            File.WriteAllText(path, content)
            path

        let usual = [
            for name in Seq.cast<string>(Environment.GetEnvironmentVariables().Keys) do
                if name.StartsWith "AWS_" then
                    name, ""

            "HOME", scratch.Path
            "AWS_REGION", "us-east-2"
            "AWS_EC2_METADATA_SERVICE_ENDPOINT", metadata.Endpoint 0
            "AWS_SHARED_CREDENTIALS_FILE", file "credentials" "[msk]\naws_access_key_id=id\naws_secret_access_key=s"
            "BOOTSTRAP_SERVER", $"sasl+tcp://127.0.0.1:{broker.Port}"
            "BOOTSTRAP_MECHANISM", "aws_msk_iam"
        ]

        let expect (refusal: string) variables =
            let ran =
                (EndToEnd.RealBroker.run scratch.Path (usual @ variables) [ "topic"; "list" ]).Result

            Expect.stringContains ran.error refusal "the refusal"
            Expect.equal ran.exitCode (min 1 refusal.Length) ran.error

        let javas options =
            let package = "software.amazon.msk.auth.iam"
            let jaas = $"sasl.jaas.config={package}.IAMLoginModule required %s{options};"

            let handler =
                $"sasl.client.callback.handler.class={package}.IAMClientCallbackHandler"

            "COMMAND_CONFIG", file "client.properties" $"sasl.mechanism=AWS_MSK_IAM\n{jaas}\n{handler}"

        let stranger = awsKeys @ [ "AWS_ACCESS_KEY_ID", "other" ]
        expect "" awsKeys
        expect "kafka-cluster:Connect" stranger
        expect "" (javas "awsProfileName=\"msk\"" :: stranger)
        expect "awsRoleArn, which is not supported" (javas "awsRoleArn=\"x\"" :: awsKeys)
        expect "AWS_EC2_METADATA_DISABLED=false" []
        Expect.isEmpty metadata.Requests "requests to the metadata server")

let tests =
    testList "encryption and login" [
        knownScram
        passwords
        again
        javasLetters
        tls
        clientCertificates
        mixedUp
        mskSignatures
        Tier.all msk
    ]
