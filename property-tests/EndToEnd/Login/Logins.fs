/// Real clients log in to a broker in this process.
module Tansu.PropertyTests.EndToEnd.Logins

open System
open System.Buffers.Binary
open System.Diagnostics
open System.IO
open System.Net
open System.Net.Sockets
open System.Text
open System.Text.Json
open System.Threading.Tasks
open Confluent.Kafka
open Confluent.Kafka.Admin
open Expecto
open Tansu.Codec.Messages
open Tansu.Host.Network
open Tansu.PropertyTests
open Tansu.PropertyTests.EndToEnd.Clients
open Tansu.PropertyTests.EndToEnd.LoginBroker
open Tansu.PropertyTests.EndToEnd.RawClients
open Tansu.PropertyTests.EndToEnd.RealBroker

let private withLogin (config: #ClientConfig) (mechanism: SaslMechanism) user password =
    config.SecurityProtocol <- SecurityProtocol.SaslPlaintext
    config.SaslMechanism <- Nullable mechanism
    config.SaslUsername <- user
    config.SaslPassword <- password
    config

let private mechanisms = [ SaslMechanism.Plain; SaslMechanism.ScramSha256; SaslMechanism.ScramSha512 ]

/// Produces one record. Returns null, or the first error that the client reports.
let private attempt (bootstrap: string) (mechanism: SaslMechanism) user password : Task<string | null> =
    task {
        // Disposing the client waits for the thread of its callbacks, so the test must not go on there.
        let failure =
            TaskCompletionSource<string | null>(TaskCreationOptions.RunContinuationsAsynchronously)

        let config =
            withLogin (configure (ProducerConfig(MessageTimeoutMs = 20_000)) bootstrap) mechanism user password

        use producer =
            ProducerBuilder<Null, string>(config)
                .SetLogHandler(fun _ _ -> ())
                .SetErrorHandler(fun _ error -> failure.TrySetResult error.Reason |> ignore)
                .Build()

        let sent =
            task {
                try
                    let! _ = producer.ProduceAsync("orders", Message(Value = "x"))
                    failure.TrySetResult null |> ignore
                with error ->
                    failure.TrySetResult error.Message |> ignore
            }

        let! outcome = failure.Task.WaitAsync patience

        if isNull outcome then
            do! sent

        return outcome
    }

let private confluent =
    testCaseTask
        "Confluent.Kafka logs in by each mechanism, and is refused with a wrong password or as an unknown user"
        (fun () ->
            task {
                let! broker = LoginBroker.Start anna

                use _ = {
                    new IDisposable with
                        member _.Dispose() =
                            (broker :> IAsyncDisposable).DisposeAsync().AsTask().Wait()
                }

                for mechanism in mechanisms do
                    let! right = attempt broker.Bootstrap mechanism "anna" "secret"
                    Expect.isNull right $"{mechanism}"
                    let! wrong = attempt broker.Bootstrap mechanism "anna" "Secret"
                    let! unknown = attempt broker.Bootstrap mechanism "bert" "secret"
                    Expect.stringContains wrong "uthentication failed" $"{mechanism}"

                    let reason (text: string) =
                        text.Substring(text.IndexOf "uthentication failed").Split('(')[0]

                    Expect.equal (reason unknown) (reason wrong) "an unknown user gets the same answer"

                Expect.isGreaterThan broker.Logins.SuccessCount 2L "successes"
                Expect.isGreaterThan broker.Logins.FailureCount 5L "failures"

                Expect.exists
                    broker.Warnings
                    (fun line -> line.Contains "127.0.0.1" && line.Contains "'anna'")
                    "who and where"

                Expect.isFalse (String.Join('\n', broker.Warnings).Contains "ecret") "no password in the log"
            })

let private renewed =
    testCaseTask "Confluent.Kafka logs in again before its session ends, on the same connection" (fun () ->
        task {
            // The client renews only 200 ms early, so the broker's clock waits for each renewal.
            let clock = Host.ManualTime()
            let options = { anna with MaxReauthMs = 2_000 }
            let! broker = LoginBroker.Start(options, time = (clock :> TimeProvider))

            let config =
                withLogin (configure (ProducerConfig()) broker.Bootstrap) SaslMechanism.ScramSha256 "anna" "secret"

            do!
                task {
                    use producer = producer config

                    let produce () : Task =
                        producer.ProduceAsync("orders", Message<byte array, byte array>(Value = [| 1uy |]))

                    do! produce ()
                    let watch = Stopwatch.StartNew()

                    for _ in 1..3 do
                        clock.Advance(TimeSpan.FromSeconds 1.0)
                        let before = broker.Logins.SuccessCount

                        while broker.Logins.SuccessCount = before do
                            Expect.isLessThan watch.Elapsed patience "the client logs in again"
                            do! Task.Delay 100
                            do! produce ()
                }

            Expect.isGreaterThan broker.Logins.SuccessCount 4L "logins"
            Expect.equal broker.Logins.ExpiredCount 0L "no session was cut"
            do! (broker :> IAsyncDisposable).DisposeAsync()
        })

let private users =
    testCaseTask "Confluent.Kafka's admin client creates a user, who logs in until it is deleted" (fun () ->
        task {
            let! broker = LoginBroker.Start anna

            let config =
                withLogin (configure (AdminClientConfig()) broker.Bootstrap) SaslMechanism.ScramSha512 "anna" "secret"

            use admin = AdminClientBuilder(config).SetLogHandler(fun _ _ -> ()).Build()

            let credentials =
                ScramCredentialInfo(Mechanism = ScramMechanism.ScramSha256, Iterations = 8192)

            do!
                admin.AlterUserScramCredentialsAsync [
                    UserScramCredentialUpsertion(
                        User = "bert",
                        ScramCredentialInfo = credentials,
                        Password = Encoding.UTF8.GetBytes "other"
                    )
                ]

            let! described = admin.DescribeUserScramCredentialsAsync []

            Expect.equal
                (set [
                    for user in described.UserScramCredentialsDescriptions do
                        for info in user.ScramCredentialInfos -> user.User, info.Mechanism, info.Iterations
                ])
                (set [
                    "anna", ScramMechanism.ScramSha256, 4096
                    "anna", ScramMechanism.ScramSha512, 4096
                    "bert", ScramMechanism.ScramSha256, 8192
                ])
                "users"

            for mechanism in [ SaslMechanism.ScramSha256; SaslMechanism.Plain ] do
                let! outcome = attempt broker.Bootstrap mechanism "bert" "other"
                Expect.isNull outcome $"{mechanism}"

            do!
                admin.AlterUserScramCredentialsAsync [
                    UserScramCredentialDeletion(User = "bert", Mechanism = ScramMechanism.ScramSha256)
                ]

            let! outcome = attempt broker.Bootstrap SaslMechanism.ScramSha256 "bert" "other"
            Expect.isNotNull outcome "deleted"
            do! (broker :> IAsyncDisposable).DisposeAsync()
        })

let private kafkajs =
    testCaseTask "kafkajs logs in by each mechanism" (fun () ->
        task {
            use scratch = new Scratch()
            let issuer = Host.TokenIssuer.Issuer scratch.Path
            issuer.Publish()
            let! broker = LoginBroker.Start { anna with TokenKeysUrl = issuer.Url }

            let script =
                Path.Combine(Machine.repository, "property-tests", "clients", "login.js")

            let token = issuer.Sign(Host.TokenIssuer.claims 600 "")

            let! output =
                shell "node" [ script; broker.Bootstrap; "anna"; "secret"; "orders"; token ] ""

            let told = JsonDocument.Parse(output).RootElement

            for mechanism in [ "plain"; "scram-sha-256"; "scram-sha-512"; "oauthbearer" ] do
                Expect.equal (told.GetProperty(mechanism).GetString()) "in" mechanism

            for mechanism in [ "plain"; "scram-sha-256"; "scram-sha-512" ] do
                Expect.stringContains
                    (told.GetProperty($"{mechanism} wrong").GetString())
                    "uthentication failed"
                    mechanism

            do! (broker :> IAsyncDisposable).DisposeAsync()
        })

/// A connection that sends bytes and receives frames.
type private Socketed(bootstrap: string) =
    let client = new TcpClient()
    do client.Connect(IPEndPoint.Parse bootstrap)
    let stream = client.GetStream()

    member _.Send(bytes: byte array) =
        stream.WriteAsync(ReadOnlyMemory bytes).AsTask()

    member this.SendToken(text: string) =
        let token = Encoding.UTF8.GetBytes text
        let bytes = Array.zeroCreate<byte>(4 + token.Length)
        BinaryPrimitives.WriteInt32BigEndian(bytes.AsSpan(), token.Length)
        token.CopyTo(bytes, 4)
        this.Send bytes

    /// Receives the next frame; null if the broker closes the connection.
    member _.Receive() : Task<byte array | null> =
        task {
            try
                let length = Array.zeroCreate<byte> 4
                do! stream.ReadExactlyAsync(length.AsMemory()).AsTask().WaitAsync patience

                let frame =
                    Array.zeroCreate<byte>(BinaryPrimitives.ReadInt32BigEndian(length.AsSpan()))

                do! stream.ReadExactlyAsync(frame.AsMemory())
                return frame
            with :? IOException ->
                return null
        }

    interface IDisposable with
        member _.Dispose() = client.Dispose()

let private raw =
    testCaseTask "before a login only requests of a login are served, and these are short and soon" (fun () ->
        task {
            let clock = Host.ManualTime()

            let! broker =
                LoginBroker.Start(
                    anna,
                    NetworkOptions(
                        RequiresLogin = true,
                        LoginTimeout = TimeSpan.FromSeconds 2.0,
                        ShortageTimeout = TimeSpan.FromSeconds 2.0,
                        TimeProvider = clock
                    )
                )

            let metadata = frame (MetadataRequest(Topics = null)) 9

            // The bytes of PLAIN without a request around them, as kafka-python before 2.1 sends them.
            do!
                task {
                    use client = new Socketed(broker.Bootstrap)
                    do! client.Send(frame (ApiVersionsRequest()) 0)
                    let! versions = client.Receive()
                    Expect.isNotNull versions "ApiVersions"
                    do! client.Send(frame (SaslHandshakeRequest(Mechanism = "PLAIN")) 0)
                    let! shaken = client.Receive()
                    Expect.isNotNull shaken "SaslHandshake"
                    do! client.SendToken "\000anna\000secret"
                    let! answer = client.Receive()
                    Expect.equal answer [||] "an empty answer"
                    do! client.Send metadata
                    let! answer = client.Receive()
                    Expect.isNotNull answer "Metadata"
                }

            let isClosedAfter (frames: byte array list) =
                task {
                    use client = new Socketed(broker.Bootstrap)
                    do! client.Send(Array.concat frames)
                    let mutable answers = 0
                    let mutable isOpen = true

                    while isOpen do
                        let receiving = client.Receive()

                        // Time passes only when the broker has answered every request and waits for the client.
                        while answers = frames.Length && not receiving.IsCompleted do
                            clock.Advance(TimeSpan.FromMilliseconds 100.0)
                            do! Task.Delay 20

                        let! answer = receiving
                        isOpen <- not (isNull answer)
                        answers <- answers + (if isOpen then 1 else 0)

                    return answers
                }

            let handshake mechanism =
                frame (SaslHandshakeRequest(Mechanism = mechanism)) 1

            let authenticate text =
                frame (SaslAuthenticateRequest(AuthBytes = ReadOnlyMemory(Encoding.UTF8.GetBytes(text: string)))) 2

            let long = Array.zeroCreate<byte> 4
            BinaryPrimitives.WriteInt32BigEndian(long.AsSpan(), 600_000)

            for name, frames, answers in
                [
                    "Metadata", [ metadata ], 0
                    "Metadata after the handshake", [ handshake "PLAIN"; metadata ], 1
                    "Metadata after a wrong password", [ handshake "PLAIN"; authenticate "\000anna\000x"; metadata ], 2
                    "a mechanism that is not there", [ handshake "GSSAPI"; metadata ], 1
                    "a long request", [ long ], 0
                    "silence", [], 0
                    "half a login", [ handshake "SCRAM-SHA-256"; authenticate "n,,n=anna,r=x" ], 2
                ] do
                let! answered = isClosedAfter frames
                Expect.equal answered answers name

            for why in
                [
                    "Metadata was sent before SASL authentication"
                    "did not authenticate within"
                    "'GSSAPI' is not one of"
                ] do
                Expect.exists broker.Warnings (fun line -> line.Contains why) why

            do! (broker :> IAsyncDisposable).DisposeAsync()
        })

let private crowded =
    testCaseTask "too many clients without a login close the oldest of them, and not the newest" (fun () ->
        task {
            let! broker =
                LoginBroker.Start(noUser, NetworkOptions(RequiresLogin = true, MaxConnections = 4))

            let versions = frame (ApiVersionsRequest()) 0
            use first = new Socketed(broker.Bootstrap)
            do! first.Send versions
            let! answer = first.Receive()
            Expect.isNotNull answer "the first is served"
            use second = new Socketed(broker.Bootstrap)
            do! second.Send versions
            let! _ = second.Receive()
            use third = new Socketed(broker.Bootstrap)
            do! third.Send versions
            let! answer = third.Receive()
            Expect.isNotNull answer "the newest is served"
            let! answer = first.Receive()
            Expect.isNull answer "the oldest is closed"

            // A cluster without users answers as others do.
            for mechanism, token in [ "PLAIN", "\000anna\000x"; "SCRAM-SHA-256", "n,,n=anna,r=x" ] do
                use client = new Socketed(broker.Bootstrap)
                do! client.Send(frame (SaslHandshakeRequest(Mechanism = mechanism)) 1)
                let! _ = client.Receive()
                let bytes = ReadOnlyMemory(Encoding.UTF8.GetBytes token)
                do! client.Send(frame (SaslAuthenticateRequest(AuthBytes = bytes)) 2)
                let! answer = client.Receive()
                Expect.isNotNull answer mechanism

            do! (broker :> IAsyncDisposable).DisposeAsync()
        })

let tests = testList "logins" [ confluent; renewed; users; kafkajs; raw; crowded ]
