/// Real clients log in to the real program, with and without TLS, and go on when their sessions end.
module Tansu.PropertyTests.EndToEnd.LoginSessions

open System
open System.IO
open System.Text.Json
open System.Text.RegularExpressions
open System.Threading.Tasks
open Confluent.Kafka
open Expecto
open Tansu.PropertyTests
open Tansu.PropertyTests.EndToEnd.RealBroker
open Tansu.PropertyTests.Host.TlsFiles

/// Sessions end after this time.
let private sessionMs = 2_000

/// Clients work for at least this time, in which they must log in again.
let private working = TimeSpan.FromSeconds 3.5

let private password = "correct horse"

/// Broker with a listener for each way to log in, and the user `anna`.
type private Scene(scratch: Scratch) =
    let root = authority "Root"
    let issuer = Host.TokenIssuer.Issuer scratch.Path

    let write name (text: string) =
        let path = Path.Combine(scratch.Path, name)
        File.WriteAllText(path, text)
        path

    let server = issue root "CN=broker" [ "localhost"; "127.0.0.1" ] valid
    let client = issue root "CN=anna,O=Shop" [] valid
    let trusted = write "ca.pem" root.Pem
    let certificate = write "client.pem" client.Pem
    let key = write "client.key" client.KeyPem
    do issuer.Publish()

    let broker =
        RealBroker.Start(
            scratch.Path,
            [
                "--listener-url"
                "tls=tls://127.0.0.1:0,login=sasl+tcp://127.0.0.1:0,both=sasl+tls://127.0.0.1:0"
                "--storage-engine"
                scratch.Store
                "--tls-certificate"
                write "server.pem" server.Pem
                "--tls-key"
                write "server.key" server.KeyPem
                "--tls-client-ca"
                trusted
                "--tls-client-auth"
                "wanted"
                "--tls-principal-mapping-rules"
                "RULE:^.*CN=([^,]+).*$/$1/"
                "--oauth-issuer=*"
                "--oauth-audience=*"
                "--oauth-jwks-url"
                string issuer.Url
                "--connections-max-reauth-ms"
                string sessionMs
                "--log-level"
                "debug"
            ],
            [ "ADMIN_USER", "anna"; "ADMIN_PASSWORD", password ]
        )

    member _.Broker = broker
    member _.Authority = trusted
    member _.Certificate = certificate
    member _.Key = key
    member _.Token = issuer.Sign(Host.TokenIssuer.claims 600 "")

    /// Address of a listener: `host:port`.
    member _.At(listener: string) =
        let port =
            Regex.Match(broker.Started.Result, $@"{listener}=[a-z+]+://[^:]+:(\d+)").Groups[1].Value

        $"127.0.0.1:{port}"

    /// Returns whether a client has logged in again on the same connection.
    member _.IsRenewed(mechanism: string) : bool =
        Regex.Matches(broker.Log, $@"User:anna authenticated from (\S+) with {mechanism}\b")
        |> Seq.countBy _.Groups[1].Value
        |> Seq.exists (fun (_, count) -> count > 1)

    member this.ExpectRenewed(mechanism: string) =
        FlagRig.soon $"a connection that was renewed by {mechanism}" (fun () -> this.IsRenewed mechanism)

    interface IDisposable with
        member _.Dispose() = (broker :> IDisposable).Dispose()

let private mechanisms = [
    "PLAIN", SaslMechanism.Plain
    "SCRAM-SHA-256", SaslMechanism.ScramSha256
    "SCRAM-SHA-512", SaslMechanism.ScramSha512
    "OAUTHBEARER", SaslMechanism.OAuthBearer
]

/// Gives a client of Confluent.Kafka the token that it asks for.
let private giveToken (token: string) (client: IClient) (_: string) =
    let end' = DateTimeOffset.UtcNow.AddMinutes(5.0).ToUnixTimeMilliseconds()
    client.OAuthBearerSetToken(token, end', "anna", null)

/// Produces for longer than a session lasts. Returns how many records were sent, and how many came back.
let private produceAndConsume (scene: Scene) (secure: ClientConfig -> string) (topic: string) =
    task {
        let secured (config: 'config :> ClientConfig) =
            Clients.configure config (secure config)

        let sending = secured (ProducerConfig(LingerMs = 0.0))

        use producer =
            ProducerBuilder<Null, string>(sending)
                .SetLogHandler(fun _ _ -> ())
                .SetOAuthBearerTokenRefreshHandler(giveToken scene.Token)
                .Build()

        let mutable sent = 0
        let clock = Diagnostics.Stopwatch.StartNew()

        // A delayed client misses a renewal and connects anew, so it needs a further session.
        let lacksRenewal () =
            mechanisms |> List.exists (fun (name, _) -> not (scene.IsRenewed name))

        while clock.Elapsed < working || (clock.Elapsed < patience && lacksRenewal ()) do
            let! _ = producer.ProduceAsync(topic, Message(Value = "x"))
            sent <- sent + 1
            do! Task.Delay 100

        let receiving = secured (ConsumerConfig(GroupId = topic, EnablePartitionEof = true))

        use consumer =
            ConsumerBuilder<Ignore, string>(receiving)
                .SetLogHandler(fun _ _ -> ())
                .SetOAuthBearerTokenRefreshHandler(giveToken scene.Token)
                .Build()

        consumer.Assign(TopicPartitionOffset(topic, Partition 0, Offset.Beginning))
        let mutable read = 0
        let mutable isAtEnd = false

        while not isAtEnd do
            match consumer.Consume patience with
            | null -> failtest $"{topic}: the consumer got nothing"
            | result when result.IsPartitionEOF -> isAtEnd <- true
            | _ -> read <- read + 1

        return topic, sent, read
    }

let private confluent =
    testCaseTask
        "Confluent.Kafka logs in by each mechanism and by certificate, with and without TLS, and goes on after its session"
        (fun () ->
            task {
                use scratch = new Scratch()
                use scene = new Scene(scratch)

                let encrypted (config: ClientConfig) = config.SslCaLocation <- scene.Authority

                let bySasl (mechanism: SaslMechanism) isEncrypted (config: ClientConfig) =
                    config.SecurityProtocol <-
                        if isEncrypted then
                            SecurityProtocol.SaslSsl
                        else
                            SecurityProtocol.SaslPlaintext

                    config.SaslMechanism <- mechanism

                    if mechanism <> SaslMechanism.OAuthBearer then
                        config.SaslUsername <- "anna"
                        config.SaslPassword <- password

                    if isEncrypted then
                        encrypted config

                    scene.At(if isEncrypted then "both" else "login")

                let byCertificate (config: ClientConfig) =
                    config.SecurityProtocol <- SecurityProtocol.Ssl
                    config.SslCertificateLocation <- scene.Certificate
                    config.SslKeyLocation <- scene.Key
                    encrypted config
                    scene.At "tls"

                let! outcomes =
                    Task.WhenAll [
                        produceAndConsume scene byCertificate "certificate"
                        for name, mechanism in mechanisms do
                            produceAndConsume scene (bySasl mechanism false) name
                            produceAndConsume scene (bySasl mechanism true) $"{name}-tls"
                    ]

                for topic, sent, read in outcomes do
                    Expect.equal read sent topic

                for name, _ in mechanisms do
                    scene.ExpectRenewed name
            })

let private kafkajs =
    testCaseTask "kafkajs logs in by each mechanism, with and without TLS, and goes on after its session" (fun () ->
        task {
            use scratch = new Scratch()
            use scene = new Scene(scratch)

            let script =
                Path.Combine(Machine.repository, "property-tests", "clients", "login-sessions.js")

            let! output =
                shell
                    "node"
                    [
                        script
                        string working.TotalSeconds
                        scene.At "login"
                        scene.At "both"
                        scene.Authority
                        "anna"
                        password
                        scene.Token
                    ]
                    ""

            let told = JsonDocument.Parse(output).RootElement

            for name, _ in mechanisms do
                for way in [ name.ToLowerInvariant(); $"{name.ToLowerInvariant()} tls" ] do
                    Expect.equal (told.GetProperty(way).GetString()) "all" way

                scene.ExpectRenewed name
        })

let tests = testList "login sessions" [ confluent; kafkajs ]
