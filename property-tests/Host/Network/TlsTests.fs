/// TLS of the Kafka listener: certificates, clients' certificates, and connections that fail.
module Tansu.PropertyTests.Host.TlsTests

open System
open System.IO
open System.Net
open System.Net.Security
open System.Net.Sockets
open System.Security.Authentication
open System.Security.Cryptography.X509Certificates
open System.Threading.Tasks
open Expecto
open Serilog
open Serilog.Events
open Tansu.CommandLine
open Tansu.Host.Network
open Tansu.PropertyTests
open Tansu.PropertyTests.EndToEnd
open Tansu.PropertyTests.Host.Fixture
open Tansu.PropertyTests.Host.TlsFiles
open Tansu.PropertyTests.Waiting

let private silent = LoggerConfiguration().CreateLogger()
let private root = authority "Root of tests"
let private stranger = authority "Somebody else"

/// Starts a server with the certificate and these other options.
let private serverWith
    (files: Files)
    (server: Issued)
    (change: TlsOptions -> TlsOptions)
    (network: ServerTls -> NetworkOptions)
    =
    let certificate = files.Write("server.pem", server.Pem + server.KeyPem)

    let tls =
        load (change { none with Certificate = certificate }) silent TimeProvider.System

    new Server(echoToy (), network tls)

let private plainOptions tls = NetworkOptions(Tls = tls)

let private ofLocalhost () =
    issue root "CN=broker" [ "localhost" ] valid

/// Connects with TLS, and returns the stream after the handshake. The client trusts `root` only.
let private connect (server: Server) (hostName: string) (protocols: SslProtocols) (certificate: Issued option) =
    task {
        let socket =
            new Socket(AddressFamily.InterNetwork, SocketType.Stream, ProtocolType.Tcp, NoDelay = true)

        socket.Connect(IPAddress.Loopback, server.Listener.Endpoint.Port)
        let stream = new SslStream(new NetworkStream(socket, true))
        let policy = X509ChainPolicy(TrustMode = X509ChainTrustMode.CustomRootTrust)
        policy.RevocationMode <- X509RevocationMode.NoCheck
        policy.CustomTrustStore.Add root.Leaf |> ignore

        let options =
            SslClientAuthenticationOptions(
                TargetHost = hostName,
                EnabledSslProtocols = protocols,
                CertificateChainPolicy = policy
            )

        match certificate with
        | Some shown -> options.ClientCertificateContext <- SslStreamCertificateContext.Create(shown.Leaf, null, true)
        | None -> ()

        do! stream.AuthenticateAsClientAsync(options).WaitAsync patience
        return stream
    }

/// Sends a request and expects its echo. False if the server closes the connection instead.
let private isServed (stream: SslStream) =
    task {
        try
            do! stream.WriteAsync(ReadOnlyMemory(frame 1 100))
            let echo = Array.zeroCreate<byte> 108
            do! stream.ReadExactlyAsync(echo.AsMemory()).AsTask().WaitAsync patience
            return true
        with
        | :? IOException
        | :? EndOfStreamException -> return false
    }

/// Returns the stream below the encryption.
let private below (stream: SslStream) =
    typeof<AuthenticatedStream>
        .GetProperty("InnerStream", Reflection.BindingFlags.NonPublic ||| Reflection.BindingFlags.Instance)
        .GetValue
        stream
    :?> Stream

let private warnings (server: Server) =
    server.Lines.AtLeast LogEventLevel.Warning

/// Connects in a way that must fail, and returns the line in the server's log.
let private lineAfter (server: Server) (act: unit -> Task<unit>) =
    task {
        try
            do! act ()
        with
        | :? AuthenticationException
        | :? IOException
        | :? SocketException -> ()

        do! eventually "a line" (fun () -> not (warnings server).IsEmpty)
        do! eventually "the connection is gone" (fun () -> server.Listener.ConnectionCount = 0)
        return List.exactlyOne (warnings server)
    }

let private both = SslProtocols.Tls12 ||| SslProtocols.Tls13

let private certificates =
    testList "certificates" [
        for protocol in [ SslProtocols.Tls12; SslProtocols.Tls13 ] do
            testCaseTask $"a client of {protocol} is served"
            <| fun () ->
                task {
                    use files = new Files()
                    use server = serverWith files (ofLocalhost ()) id plainOptions
                    use! stream = connect server "localhost" protocol None
                    let! served = isServed stream
                    Expect.isTrue served "an echo"
                    Expect.equal stream.SslProtocol protocol "version"
                    Expect.isEmpty (warnings server) "lines"
                }

        testCaseTask "each server name has its own, and other names get the first"
        <| fun () ->
            task {
                use files = new Files()

                for name, host in [ "a", "one.example"; "b", "*.two.example" ] do
                    let issued = issue root $"CN={name}" [ host; "localhost" ] valid
                    files.Write($"{name}.crt", issued.Pem) |> ignore
                    files.Write($"{name}.key", issued.KeyPem) |> ignore

                files.Write("ca.crt", root.Pem) |> ignore
                use tls = load { none with Certificate = files.Path } silent TimeProvider.System
                use server = new Server(echoToy (), NetworkOptions(Tls = tls))

                for host, expected in [ "one.example", "CN=a"; "kafka.two.example", "CN=b"; "localhost", "CN=a" ] do
                    use! stream = connect server host both None
                    Expect.equal stream.RemoteCertificate.Subject expected host
            }

        testCaseTask "a changed file is used some seconds later; a broken one is named, and the old one stays"
        <| fun () ->
            task {
                use files = new Files()
                let lines = LogLines()
                let log = LoggerConfiguration().WriteTo.Sink(lines).CreateLogger()
                let time = ManualTime()
                let first = issue root "CN=first" [ "localhost" ] valid
                let second = issue root "CN=second" [ "localhost" ] valid
                let certificate = files.Write("tls.crt", first.Pem)
                let key = files.Write("tls.key", first.KeyPem)
                use tls = load { none with Certificate = certificate; Key = key } log time
                use server = new Server(echoToy (), NetworkOptions(Tls = tls))

                let expect subject =
                    task {
                        use! stream = connect server "localhost" both None
                        Expect.equal stream.RemoteCertificate.Subject subject "the certificate"
                    }

                let look () = time.Advance(TimeSpan.FromSeconds 15.0)

                do! expect "CN=first"
                files.Write("tls.crt", second.Pem) |> ignore
                look ()
                do! expect "CN=first"
                let line = List.exactlyOne (lines.AtLeast LogEventLevel.Warning)
                Expect.stringContains line certificate "the file"
                Expect.stringContains line "key of this certificate is missing" "the reason"
                files.Write("tls.key", second.KeyPem) |> ignore
                look ()
                do! expect "CN=second"
                File.Delete key
                look ()
                look ()
                do! expect "CN=second"
                Expect.equal (lines.AtLeast LogEventLevel.Warning).Length 2 "one more line, however often it looks"
            }

        for name, write, reason in
            [
                "without its key", (fun (issued: Issued) -> issued.Pem), "key of this certificate is missing"
                "that is none", (fun issued -> issued.KeyPem), "no certificate"
                "with half a key", (fun issued -> issued.Pem + issued.KeyPem.Replace("M", "N")), "key cannot be read"
                "with a password",
                (fun issued -> issued.Pem + "-----BEGIN ENCRYPTED PRIVATE KEY-----\n"),
                "is password-protected"
            ] do
            testCase $"a certificate {name} is refused at the start, by file and reason"
            <| fun () ->
                use files = new Files()
                let issued = ofLocalhost ()
                let file = files.Write("odd.pem", write issued)

                let refusal =
                    try
                        load { none with Certificate = file } silent TimeProvider.System |> ignore
                        ""
                    with :? ListenException as refusal ->
                        refusal.Message

                Expect.stringContains refusal file "the file"
                Expect.stringContains refusal reason "the reason"
                Expect.isFalse (refusal.Contains issued.KeyPem[40..60]) "no key"

        (Tier.ci
         << testCaseTask "one that the broker makes itself is trusted by its authority, and stays")
        <| fun () ->
            task {
                use files = new Files()
                let options = { none with SelfSigned = files.Path }
                use tls = load options silent TimeProvider.System
                use server = new Server(echoToy (), NetworkOptions(Tls = tls))
                let before = File.ReadAllText(Path.Combine(files.Path, "tls.crt"))

                let! output =
                    RealBroker.shell
                        "openssl"
                        [
                            "s_client"
                            "-connect"
                            $"127.0.0.1:{server.Listener.Endpoint.Port}"
                            "-servername"
                            "localhost"
                            "-verify_hostname"
                            "localhost"
                            "-verify_return_error"
                            "-CAfile"
                            Path.Combine(files.Path, "ca.crt")
                        ]
                        ""

                Expect.stringContains output "Verify return code: 0 (ok)" "openssl"
                use again = load options silent TimeProvider.System
                Expect.equal (File.ReadAllText(Path.Combine(files.Path, "tls.crt"))) before "the same certificate"

                Expect.equal
                    (File.GetUnixFileMode(Path.Combine(files.Path, "tls.key")))
                    (UnixFileMode.UserRead ||| UnixFileMode.UserWrite)
                    "nobody else reads the key"
            }
    ]

/// Starts a server that asks for certificates of `root`, and returns the principal of each request.
let private asking (files: Files) auth rules =
    let principals = Collections.Concurrent.ConcurrentQueue<string>()
    let certificate = ofLocalhost ()

    let options = {
        none with
            Certificate = files.Write("server.pem", certificate.Pem + certificate.KeyPem)
            ClientAuth = auth
            ClientAuthorities = files.Write("ca.pem", root.Pem)
            PrincipalMappingRules = rules
    }

    let toy =
        Toy(fun request ->
            principals.Enqueue request.Connection.Principal
            request.Echo())

    let server =
        new Server(toy, NetworkOptions(Tls = load options silent TimeProvider.System))

    server, principals

let private anna = "CN=anna, OU=Ops, O=\"Shop, Inc.\""

let private clients =
    testList "clients' certificates" [
        for protocol in [ SslProtocols.Tls12; SslProtocols.Tls13 ] do
            testCaseTask $"the subject is the principal, as Kafka writes it ({protocol})"
            <| fun () ->
                task {
                    use files = new Files()
                    let server, principals = asking files TlsClientAuth.Required "DEFAULT"
                    use server = server
                    use! stream = connect server "localhost" protocol (Some(issue root anna [] valid))
                    let! served = isServed stream
                    Expect.isTrue served "an echo"
                    Expect.equal (List.ofSeq principals) [ "User:CN=anna,OU=Ops,O=Shop\\, Inc." ] "principal"
                }

            testCaseTask $"a client without one is refused where they are required ({protocol})"
            <| fun () ->
                task {
                    use files = new Files()
                    let server, principals = asking files TlsClientAuth.Required "DEFAULT"
                    use server = server

                    let! line =
                        lineAfter server (fun () ->
                            task {
                                use! stream = connect server "localhost" protocol None
                                let! served = isServed stream
                                Expect.isFalse served "closed"
                            })

                    Expect.stringContains line "presented no certificate" "why"
                    Expect.isEmpty principals "requests"
                }

            for name, shown, reason in
                [
                    "an expired one", issue root anna [] expired, "has expired"
                    "one of an unknown authority", issue stranger anna [] valid, "CN=Somebody else"
                ] do
                testCaseTask $"a client with {name} is refused, and the log says why ({protocol})"
                <| fun () ->
                    task {
                        use files = new Files()
                        let server, principals = asking files TlsClientAuth.Wanted "DEFAULT"
                        use server = server

                        let! line =
                            lineAfter server (fun () ->
                                task {
                                    use! stream = connect server "localhost" protocol (Some shown)
                                    let! served = isServed stream
                                    Expect.isFalse served "closed"
                                })

                        Expect.stringContains line reason "why"
                        Expect.stringContains line "CN=anna" "whose"
                        Expect.isEmpty principals "requests"
                    }

        testCaseTask "an authority may itself be below another one, whose other certificates do not count"
        <| fun () ->
            task {
                use files = new Files()
                let below = authorityBelow root "Authority for clients"
                let certificate = ofLocalhost ()

                let options = {
                    none with
                        Certificate = files.Write("server.pem", certificate.Pem + certificate.KeyPem)
                        ClientAuth = TlsClientAuth.Required
                        ClientAuthorities = files.Write("ca.pem", below.Pem)
                }

                use tls = load options silent TimeProvider.System
                use server = new Server(echoToy (), NetworkOptions(Tls = tls))

                for shown, expected in [ issue below anna [] valid, true; issue root anna [] valid, false ] do
                    use! stream = connect server "localhost" both (Some shown)
                    let! served = isServed stream
                    Expect.equal served expected shown.Leaf.Issuer

                // Clients of listeners with a login show no certificate, as in Kafka.
                use server = new Server(echoToy (), NetworkOptions(Tls = tls.ForLogins))
                use! stream = connect server "localhost" both None
                let! served = isServed stream
                Expect.isTrue served "with a login"
            }

        testCaseTask "where they are wanted, a client may have none, and rules make names"
        <| fun () ->
            task {
                use files = new Files()

                let server, principals =
                    asking files TlsClientAuth.Wanted "RULE:^CN=([^,]+),OU=Ops.*$/$1@ops/U, RULE:^CN=b.*$/b/"

                use server = server

                for shown in [ None; Some(issue root anna [] valid) ] do
                    use! stream = connect server "localhost" both shown
                    let! served = isServed stream
                    Expect.isTrue served "an echo"

                Expect.equal (List.ofSeq principals) [ "User:ANONYMOUS"; "User:ANNA@OPS" ] "principals"

                let! line =
                    lineAfter server (fun () ->
                        task {
                            use! stream = connect server "localhost" both (Some(issue root "CN=cora" [] valid))
                            let! served = isServed stream
                            Expect.isFalse served "closed"
                        })

                Expect.stringContains line "no rule" "why"
            }

        testCase "without an authority for them, the broker does not start"
        <| fun () ->
            use files = new Files()

            Expect.throwsT<ListenException>
                (fun () ->
                    serverWith
                        files
                        (ofLocalhost ())
                        (fun tls -> { tls with ClientAuth = TlsClientAuth.Required })
                        plainOptions
                    |> ignore)
                "--tls-client-ca"
    ]

let private raw (server: Server) (bytes: byte array) : unit -> Task<unit> =
    fun () ->
        task {
            use client = new Client(server)
            do! client.Send bytes
            do! client.ExpectClosed()
        }

/// Connects, and sends only the first message of a handshake.
let private sendHello (server: Server) =
    use written = new MemoryStream()
    use client = new SslStream(written, true)
    Expect.throwsT<IOException> (fun () -> client.AuthenticateAsClient "localhost") "the stream has no response"

    let socket =
        new Socket(AddressFamily.InterNetwork, SocketType.Stream, ProtocolType.Tcp)

    socket.Connect(IPAddress.Loopback, server.Listener.Endpoint.Port)
    socket.Send(written.ToArray()) |> ignore
    socket

let private failures =
    testList "connections that fail" [
        for name, bytes, reason in
            [
                "a client without TLS", frame 1 100, "the client sent plaintext"
                "a browser", "GET / HTTP/1.1\r\n\r\n"B, "sent plain HTTP"
            ] do
            testCaseTask $"{name} is told from others in the log"
            <| fun () ->
                task {
                    use files = new Files()
                    use server = serverWith files (ofLocalhost ()) id plainOptions
                    let! line = lineAfter server (raw server bytes)
                    Expect.stringContains line "127.0.0.1:" "the address"
                    Expect.stringContains line reason "why"
                }

        testCaseTask "a client with TLS on a port without it is told from others in the log"
        <| fun () ->
            task {
                use server = new Server(echoToy (), NetworkOptions())

                let! line =
                    lineAfter server (fun () ->
                        task {
                            use! stream = connect server "localhost" both None
                            ()
                        })

                Expect.stringContains line "looks like TLS" "why"
            }

        for protocol in [ "-tls1_2"; "-tls1_3" ] do
            for name, make, reason in
                [
                    "an authority that the client does not know",
                    (fun () -> issue stranger "CN=broker" [ "localhost" ] valid),
                    "does not trust the CA"
                    "an expired certificate", (fun () -> issue root "CN=broker" [ "localhost" ] expired), "has expired"
                ] do
                (Tier.ci << testCaseTask $"{name} is named in the log ({protocol})")
                <| fun () ->
                    task {
                        use files = new Files()
                        use server = serverWith files (make ()) id plainOptions
                        let trusted = files.Write("trusted.pem", root.Pem)

                        let! line =
                            lineAfter server (fun () ->
                                task {
                                    try
                                        let! _ =
                                            RealBroker.shell
                                                "openssl"
                                                [
                                                    "s_client"
                                                    protocol
                                                    "-connect"
                                                    $"127.0.0.1:{server.Listener.Endpoint.Port}"
                                                    "-verify_return_error"
                                                    "-CAfile"
                                                    trusted
                                                ]
                                                ""

                                        failtest "openssl accepts the certificate"
                                    with Failure _ ->
                                        ()
                                })

                        Expect.stringContains line reason "why"
                    }

        testCaseTask "a client that connects and leaves, as health checks do, is worth no line"
        <| fun () ->
            task {
                use files = new Files()
                use server = serverWith files (ofLocalhost ()) id plainOptions
                let client = new Client(server)
                do! eventually "connected" (fun () -> server.Listener.ConnectionCount = 1)
                (client :> IDisposable).Dispose()
                do! eventually "the connection is gone" (fun () -> server.Listener.ConnectionCount = 0)
                Expect.isEmpty (warnings server) "lines"
            }

        testCaseTask "a client that times out before a stalled broker responds gets no advice about its CA"
        <| fun () ->
            task {
                use files = new Files()
                let loaded = TaskCompletionSource<ServerTls>()

                use server =
                    serverWith files (ofLocalhost ()) id (fun tls ->
                        loaded.SetResult tls
                        plainOptions tls)

                let handshakes = loaded.Task.Result.Handshakes
                let places = handshakes.CurrentCount

                for _ in 1..places do
                    handshakes.Wait()

                use socket = sendHello server
                do! eventually "connected" (fun () -> server.Listener.ConnectionCount = 1)
                socket.Close()
                handshakes.Release places |> ignore
                do! eventually "the connection is gone" (fun () -> server.Listener.ConnectionCount = 0)
                Expect.isEmpty (warnings server) "lines"
            }

        testCaseTask "a client that leaves without an alert after it has seen the certificate gets that advice"
        <| fun () ->
            task {
                use files = new Files()
                use server = serverWith files (ofLocalhost ()) id plainOptions

                let leave () =
                    task {
                        use socket = sendHello server

                        let! _ =
                            socket.ReceiveAsync(ArraySegment(Array.zeroCreate<byte> 1)).WaitAsync patience

                        ()
                    }

                let! line = lineAfter server leave
                Expect.stringContains line "If it never connects, check that it trusts the broker's CA" "why"
            }

        testCaseTask "clients that stall in the handshake keep nobody from connecting, and lose their connections"
        <| fun () ->
            task {
                use files = new Files()
                let time = ManualTime()

                use server =
                    serverWith files (ofLocalhost ()) id (fun tls -> NetworkOptions(Tls = tls, TimeProvider = time))

                let stalled = [ for _ in 1..50 -> new Client(server) ]

                for client in stalled do
                    do! client.Send [| 22uy; 3uy; 1uy; 2uy |]

                use! stream = connect server "localhost" both None
                let! served = isServed stream
                Expect.isTrue served "an echo"

                let closed: Task =
                    eventually "closed" (fun () -> server.Listener.ConnectionCount <= 1)

                let! passed =
                    advanceUntilEnded time (TimeSpan.FromSeconds 2.0) (TimeSpan.FromSeconds 10.0) closed

                Expect.isGreaterThanOrEqual passed (TimeSpan.FromSeconds 10.0) "not before its time"
                Expect.isLessThan passed (TimeSpan.FromMinutes 1.0) "closed"
                let! served = isServed stream
                Expect.isTrue served "the other goes on"
                // The garbage collector would close sockets that nobody uses any more.
                GC.KeepAlive stalled
            }

        testCaseTask "a client that sends half a TLS record and stalls is closed long before the idle time"
        <| fun () ->
            task {
                use files = new Files()
                let time = ManualTime()

                use server =
                    serverWith files (ofLocalhost ()) id (fun tls -> NetworkOptions(Tls = tls, TimeProvider = time))

                use! stream = connect server "localhost" both None
                let! served = isServed stream
                Expect.isTrue served "an echo"
                let inner = below stream

                do! inner.WriteAsync(ReadOnlyMemory [| 23uy; 3uy; 3uy; 1uy; 0uy; 1uy |])
                do! Task.Delay 20

                let closed: Task =
                    eventually "closed" (fun () -> server.Listener.ConnectionCount = 0)

                let! passed =
                    advanceUntilEnded time (TimeSpan.FromSeconds 5.0) (TimeSpan.FromSeconds 30.0) closed

                Expect.isGreaterThanOrEqual passed (TimeSpan.FromSeconds 30.0) "not before its time"
                Expect.isLessThan passed (TimeSpan.FromMinutes 2.0) "closed"
            }

        testCaseTask "a TLS record that makes no sense ends the connection, and the log says so"
        <| fun () ->
            task {
                use files = new Files()
                use server = serverWith files (ofLocalhost ()) id plainOptions
                use! stream = connect server "localhost" both None
                let! served = isServed stream
                Expect.isTrue served "an echo"

                let inner = below stream

                let! line =
                    lineAfter server (fun () ->
                        task {
                            let record =
                                Array.append [| 23uy; 3uy; 3uy; 0uy; 40uy |] (Array.zeroCreate<byte> 40)

                            do! inner.WriteAsync(record, 0, record.Length)
                        })

                Expect.stringContains line "TLS record" "why"
                Expect.equal server.Listener.MalformedRequestCount 1L "counted"
            }

        testCaseTask "only the beginning of a record can be the alert with which a client goes"
        <| fun () ->
            task {
                use listener =
                    new Socket(AddressFamily.InterNetwork, SocketType.Stream, ProtocolType.Tcp)

                listener.Bind(IPEndPoint(IPAddress.Loopback, 0))
                listener.Listen()

                use client =
                    new Socket(AddressFamily.InterNetwork, SocketType.Stream, ProtocolType.Tcp)

                client.NoDelay <- true
                do! client.ConnectAsync listener.LocalEndPoint
                use! socket = listener.AcceptAsync()
                use receiver = new Receiver(socket, null)
                use handshakes = new Threading.SemaphoreSlim 1
                use transport = new TlsTransport(socket, receiver, handshakes, TimeProvider.System)
                transport.EndHandshake()
                let alert = [| 21uy; 3uy; 3uy; 0uy; 2uy; 1uy; 0uy |]

                let receive (bytes: byte array) =
                    task {
                        client.Send bytes |> ignore
                        let! received = transport.ReadAsync(Memory(Array.zeroCreate<byte> bytes.Length))
                        Expect.equal received bytes.Length "received"
                    }

                do! receive [| 23uy; 3uy; 3uy; 0uy; byte (alert.Length + 1); 0uy |]
                client.Send alert |> ignore
                do! eventually "the rest of the record is there" (fun () -> socket.Available = alert.Length)
                Expect.isFalse (transport.IsNextAnAlert()) "data that look like an alert"
                let! _ = transport.ReadAsync(Memory(Array.zeroCreate<byte> alert.Length))
                client.Send alert |> ignore
                do! eventually "an alert" transport.IsNextAnAlert
            }

        testCaseTask "a client that has gone is noticed while its request waits"
        <| fun () ->
            task {
                use files = new Files()
                let certificate = ofLocalhost ()
                let file = files.Write("server.pem", certificate.Pem + certificate.KeyPem)
                use tls = load { none with Certificate = file } silent TimeProvider.System
                let toy = manualToy ()
                use server = new Server(toy, NetworkOptions(Tls = tls, MaxInFlightProduces = 1))

                for protocol in [ SslProtocols.Tls12; SslProtocols.Tls13 ] do
                    use! stream = connect server "localhost" protocol None
                    // The second request fills the connection, so that the broker reads no more from it.
                    do! stream.WriteAsync(ReadOnlyMemory(Array.append (frame 1 100) (frame 2 100)))
                    let! (request: ToyRequest) = toy.Next()
                    Expect.isFalse (request.Connection.IsClientGone.Invoke()) "it is there"
                    do! stream.ShutdownAsync()
                    do! eventually "gone" (fun () -> request.Connection.IsClientGone.Invoke())
                    request.Echo()
                    let! (second: ToyRequest) = toy.Next()
                    second.Echo()
            }
    ]

let private names =
    testList "names" [
        for subject, expected in
            [
                "CN=anna", "CN=anna"
                anna, "CN=anna,OU=Ops,O=Shop\\, Inc."
                "CN=\" a+b=<c>;\"\"#\\ \"", "CN=\\ a\\+b\\=\\<c\\>\\;\\\"\\#\\\\\\ "
                "CN=Jürgen, C=DE, S=Bayern, L=Hof", "CN=Jürgen,C=DE,ST=Bayern,L=Hof"
                "E=a@b.c, CN=x", "1.2.840.113549.1.9.1=#16056140622e63,CN=x"
            ] do
            testCase $"{subject} is written as Java writes it"
            <| fun () -> Expect.equal (DistinguishedName.Of(X500DistinguishedName subject)) expected "name"

        for rules, subject, expected in
            [
                "", "CN=a,OU=b", "CN=a,OU=b"
                "DEFAULT", "CN=a,OU=b", "CN=a,OU=b"
                "RULE:^CN=(.*?),OU=(.*?)$/$1@$2/", "CN=A,OU=b", "A@b"
                "RULE:^CN=(.*?),OU=(.*?)$/$1@$2/L", "CN=A,OU=b", "a@b"
                "RULE:^CN=(.*?)$/$1@$4/U , DEFAULT", "CN=a", "A@$4"
                "RULE:^OU=.*$/x/,RULE:^CN=a\\/b$/c\\/d/,DEFAULT", "CN=a/b", "c/d"
                "RULE:^CN=a$/x/", "CN=b", null
                "RULE:a/x/", "CN=a", null
            ] do
            testCase $"{rules} makes {expected} of {subject}"
            <| fun () -> Expect.equal (PrincipalMapping.Parse(rules).NameOf subject) expected "name"

        for rules in [ "RULE:a"; "RULE:a/b"; "RULE:a/b/X"; "NONE"; "RULE:(/b/"; "DEFAULT DEFAULT" ] do
            testCase $"the rules {rules} are refused"
            <| fun () ->
                Expect.throwsT<Tansu.Client.TlsFileException>
                    (fun () -> PrincipalMapping.Parse rules |> ignore)
                    "refused"
    ]

let tests =
    testList "tls" [
        certificates
        clients
        failures
        names
        alsoOverTls ConnectionTests.tests
        alsoOverTls LimitTests.ofConnections
        alsoOverTls AbuseTests.ofRequests
        alsoOverTls StallTests.tests
    ]
