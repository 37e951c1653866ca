/// CAs of clients as companies have them: intermediate ones, renewed ones, and their unusual subjects.
module Tansu.PropertyTests.Host.ClientCaTests

open System
open System.IO
open System.Net.Security
open System.Net.Sockets
open System.Security.Authentication
open System.Security.Cryptography.X509Certificates
open Expecto
open Serilog
open Serilog.Events
open Tansu.CommandLine
open Tansu.Host.Network
open Tansu.PropertyTests.Host.Fixture
open Tansu.PropertyTests.Host.TlsFiles

let private root = authority "Root of tests"

/// Loads a certificate of the broker, and a file `ca.pem` with the CA of clients.
let private trusting (files: Files) (ca: Issued) (lines: LogLines) time =
    let own = issue root "CN=broker" [ "localhost" ] valid

    let options = {
        none with
            Certificate = files.Write("server.pem", own.Pem + own.KeyPem)
            ClientAuth = TlsClientAuth.Required
            ClientAuthorities = files.Write("ca.pem", ca.Pem)
    }

    load options (LoggerConfiguration().WriteTo.Sink(lines).CreateLogger()) time

/// Makes the options of a client that shows a certificate with its chain. Connections with the same options offer to
/// resume their session. .NET finds sessions by the server's name, so each client has a name of its own.
let private showing (protocol: SslProtocols) (chain: Issued list) =
    let options =
        SslClientAuthenticationOptions(TargetHost = $"{Guid.NewGuid():N}.example", EnabledSslProtocols = protocol)

    options.RemoteCertificateValidationCallback <- fun _ _ _ _ -> true

    if not chain.IsEmpty then
        let above = X509Certificate2Collection [| for one in chain.Tail -> one.Leaf |]
        options.ClientCertificateContext <- SslStreamCertificateContext.Create(chain.Head.Leaf, above, true)

    options

/// Connects, and tells whether a request is answered.
let private enters (server: Server) (client: SslClientAuthenticationOptions) =
    task {
        use tcp = new TcpClient("127.0.0.1", server.Listener.Endpoint.Port)
        use stream = new SslStream(tcp.GetStream())

        try
            do! stream.AuthenticateAsClientAsync(client).WaitAsync patience
            do! stream.WriteAsync(ReadOnlyMemory(frame 1 100))
            do! stream.ReadExactlyAsync(Memory(Array.zeroCreate<byte> 108)).AsTask().WaitAsync patience
            do! stream.ShutdownAsync()
            return true
        with
        | :? IOException
        | :? AuthenticationException -> return false
    }

let private expectEntry (server: Server) client (expected: bool) (what: string) =
    task {
        let! entered = enters server client
        Expect.equal entered expected $"{what}: {server.Lines.AtLeast LogEventLevel.Warning}"
    }

let private sessions (protocol: SslProtocols) = [
    testCaseTask $"a client of an intermediate CA gets in each time, also if it offers to resume ({protocol})"
    <| fun () ->
        task {
            use files = new Files()
            use tls = trusting files root (LogLines()) TimeProvider.System
            use server = new Server(echoToy (), NetworkOptions(Tls = tls))
            let middle = authorityBelow root "Intermediate"
            let client = showing protocol [ issue middle "CN=app" [] valid; middle ]

            for attempt in 1..4 do
                do! expectEntry server client true $"connection {attempt}"
        }

    testCaseTask $"a session without a certificate does not count where one is required ({protocol})"
    <| fun () ->
        task {
            use files = new Files()
            use tls = trusting files root (LogLines()) TimeProvider.System
            use asking = new Server(echoToy (), NetworkOptions(Tls = tls))
            use other = new Server(echoToy (), NetworkOptions(Tls = tls.ForLogins))
            let client = showing protocol []
            do! expectEntry other client true "no certificate is needed"
            do! expectEntry asking client false "a certificate is needed"
        }

    testCaseTask $"a renewed file of CAs counts some seconds later, and a broken one does not ({protocol})"
    <| fun () ->
        task {
            use files = new Files()
            let lines, time, next = LogLines(), ManualTime(), authority "Next"
            use tls = trusting files root lines time
            use server = new Server(echoToy (), NetworkOptions(Tls = tls))
            let ofOld = showing protocol [ issue root "CN=app" [] valid ]
            let ofNext = showing protocol [ issue next "CN=app" [] valid ]

            let expectAfter (text: string) oldEnters nextEnters =
                task {
                    files.Write("ca.pem", text) |> ignore
                    time.Advance(TimeSpan.FromSeconds 15.0)
                    do! expectEntry server ofOld oldEnters "the old CA's client"
                    do! expectEntry server ofNext nextEnters "the next CA's client"
                }

            do! expectAfter root.Pem true false
            do! expectAfter (root.Pem + next.Pem) true true
            do! expectAfter next.Pem false true
            Expect.isEmpty (lines.AtLeast LogEventLevel.Warning) "warnings"
            do! expectAfter "" false true
            Expect.stringContains (List.exactlyOne (lines.AtLeast LogEventLevel.Warning)) "--tls-client-ca" "why"
        }
]

let private namesake =
    testCaseTask "a CA with the name of a trusted intermediate CA, but another key, does not count"
    <| fun () ->
        task {
            use files = new Files()

            use tls =
                trusting files (authorityBelow root "Intermediate") (LogLines()) TimeProvider.System

            use server = new Server(echoToy (), NetworkOptions(Tls = tls))

            let client =
                showing SslProtocols.Tls13 [ issue (authority "Intermediate") "CN=app" [] valid ]

            do! expectEntry server client false "a forged certificate"
        }

/// Makes the subject with one common name, whose value is given with its tag and length.
let private commonName (hex: string) =
    let length = hex.Length / 2

    X500DistinguishedName(
        Convert.FromHexString $"30%02x{length + 9}31%02x{length + 7}30%02x{length + 5}0603550403{hex}"
    )

let private subjects = [
    for name, hex, expected in
        [
            "a PrintableString with letters that it must not have", "1305615f402a26", "CN=a_@*&"
            "an IA5String with UTF-8", "1602c3bc", "CN=ü"
            "a T61String with UTF-8", "1402c3bc", "CN=ü"
            "a T61String with Latin-1", "1401fc", "CN=ü"
            "a GeneralString", "1b0161", "CN=a"
            "a BMPString", "1e04006100fc", "CN=aü"
            "a BMPString with half a letter", "1e02d83d", "CN=#1e02d83d"
            "a UniversalString", "1c0400000061", "CN=#1c0400000061"
            "an empty string", "0c00", "CN="
        ] do
        testCase $"a subject may be {name}"
        <| fun () -> Expect.equal (DistinguishedName.Of(commonName hex)) expected "name"

    testCaseTask "a client whose subject has an underscore in a PrintableString gets its principal"
    <| fun () ->
        task {
            use files = new Files()
            use tls = trusting files root (LogLines()) TimeProvider.System
            let toy = echoToy ()
            use server = new Server(toy, NetworkOptions(Tls = tls))
            let client = showing SslProtocols.Tls13 [ issueTo root (commonName "1303615f62") ]
            do! expectEntry server client true "the client"
            let! (request: ToyRequest) = toy.Next()
            Expect.equal request.Connection.Principal "User:CN=a_b" "principal"
        }
]

let tests =
    testList "CAs of clients" [
        yield! sessions SslProtocols.Tls12
        yield! sessions SslProtocols.Tls13
        namesake
        yield! subjects
    ]
