/// The HTTP port of a real broker: TLS, certificates, tokens, connections that stay open, and bodies in chunks.
module Tansu.PropertyTests.EndToEnd.HttpPorts

open System
open System.IO
open System.Net.Http
open System.Net.Security
open System.Net.Sockets
open System.Security.Cryptography.X509Certificates
open System.Text
open System.Text.RegularExpressions
open Expecto
open Tansu.Host.Http
open Tansu.PropertyTests.EndToEnd.ConsoleRig
open Tansu.PropertyTests.EndToEnd.FlagRig
open Tansu.PropertyTests.Host.TokenIssuer
open Tansu.PropertyTests.Host.TlsFiles

let private patience = RealBroker.patience

/// Asks for a page by HTTPS, and trusts only this CA. Returns the status and the text.
let private askByTls (broker: FlaggedBroker) (authorityPem: string) (client: Issued option) (path: string) =
    let policy =
        X509ChainPolicy(TrustMode = X509ChainTrustMode.CustomRootTrust, RevocationMode = X509RevocationMode.NoCheck)

    policy.CustomTrustStore.ImportFromPem(authorityPem.AsSpan())
    let options = SslClientAuthenticationOptions(CertificateChainPolicy = policy)

    for shown in Option.toList client do
        options.ClientCertificateContext <- SslStreamCertificateContext.Create(shown.Leaf, null, true)

    let port =
        Regex.Match(broker.Process.Log, @"health on tls://\S*:(\d+)").Groups[1].Value

    use http =
        new HttpClient(new SocketsHttpHandler(SslOptions = options, UseProxy = false), Timeout = patience)

    use response =
        http.GetAsync($"https://localhost:{port}{path}").GetAwaiter().GetResult()

    int response.StatusCode, response.Content.ReadAsStringAsync().Result

/// Connection on which a test writes HTTP by hand.
type private Line(port: int) =
    let client =
        new TcpClient("127.0.0.1", port, ReceiveTimeout = int patience.TotalMilliseconds)

    let reader = new StreamReader(client.GetStream())

    /// Sends a request, and returns the lines of the answer's head.
    member _.Ask(request: string) =
        client.Client.Send(Encoding.ASCII.GetBytes request) |> ignore

        let head =
            Seq.initInfinite (fun _ -> reader.ReadLine())
            |> Seq.takeWhile (String.IsNullOrEmpty >> not)
            |> List.ofSeq

        let length =
            int (Regex.Match(String.concat "\n" head, @"Content-Length: (\d+)").Groups[1].Value)

        reader.ReadBlock(Array.zeroCreate<char> length, 0, length) |> ignore
        head

    interface IDisposable with
        member _.Dispose() = client.Dispose()

let tests =
    testList "the HTTP port" [
        testCase "with tls:// a certificate names the user, and health checks need none"
        <| fun () ->
            use files = new Files()
            let root = authority "Root"
            let server = issue root "CN=broker" [ "localhost" ] valid

            use broker =
                new FlaggedBroker(
                    [
                        "--listener-url"
                        "tls://127.0.0.1:0"
                        "--metrics-listener-url"
                        "tls://127.0.0.1:0"
                    ],
                    [
                        "TLS_CERTIFICATE", files.Write("server.pem", server.Pem)
                        "TLS_KEY", files.Write("server.key", server.KeyPem)
                        "TLS_CLIENT_CA", files.Write("ca.pem", root.Pem)
                        "METRICS_AUTH", "metrics"
                        "SUPER_USERS", "User:CN=boss"
                    ]
                )

            let ask = askByTls broker root.Pem

            let statuses client = [
                for path in [ "/health"; "/metrics"; "/api/topics" ] -> fst (ask client path)
            ]

            let anna = Some(issue root "CN=anna" [] valid)
            Expect.equal (statuses None) [ 200; 401; 403 ] "without a certificate"
            Expect.equal (statuses (Some(issue root "CN=boss" [] valid))) [ 200; 200; 200 ] "a super user"
            Expect.equal (fst (ask anna "/metrics")) 403 "a user without ACLs"
            Expect.stringContains (snd (ask anna "/api/session")) "User:CN=anna" "the console's user"

            Expect.throws
                (fun () -> ask (Some(issue (authority "Other") "CN=boss" [] valid)) "/health" |> ignore)
                "another CA"

            soon "the reason is logged" (fun () -> broker.Process.Log.Contains "unknown CA, CN=Other")
            Expect.isFalse (broker.Process.Log.Contains " ERR ") broker.Process.Log

        testCase "this port may be the only one with TLS, and needs a certificate then"
        <| fun () ->
            use files = new Files()

            let flags = [
                "--metrics-listener-url"
                "tls://127.0.0.1:0"
                "--listener-url"
                "tcp://127.0.0.1:0"
            ]

            let refused = (RealBroker.run files.Path [] ("broker" :: flags)).Result
            Expect.stringContains refused.error "needs a certificate: set --tls-certificate" "the advice"
            use broker = new FlaggedBroker(flags @ [ "--tls-self-signed"; files.Path ])
            Expect.stringContains broker.Process.Log "the console at https://127.0.0.1:" "the log"

            Expect.equal
                (askByTls broker (File.ReadAllText $"{files.Path}/ca.crt") None "/health")
                (200, "ok\n")
                "health"

        testCase "a token of the issuer opens /metrics"
        <| fun () ->
            use files = new Files()
            let published, other = Issuer files.Path, Issuer files.Path
            published.Publish()

            use broker =
                new FlaggedBroker(
                    [
                        "--listener-url"
                        "sasl+tcp://127.0.0.1:0"
                        "--oauth-issuer=*"
                        "--oauth-audience=*"
                        "--oauth-jwks-url"
                        string published.Url
                    ],
                    [ "METRICS_AUTH", "metrics"; "ALLOW_EVERYONE_IF_NO_ACL_FOUND", "true" ]
                )

            let status (token: string) =
                use line = new Line(broker.MetricsPort)
                line.Ask($"GET /metrics HTTP/1.0\r\nAuthorization: Bearer {token}\r\n\r\n").Head.Split(' ')[1]

            let tokens = [
                published.Sign(claims 600 "")
                other.Sign(claims 600 "")
                published.Sign(claims -600 "")
                "x"
            ]

            Expect.equal (List.map status tokens) [ "200"; "401"; "401"; "401" ] "right, forged, expired, malformed"

        testCase "--max-connections-per-ip counts for each HTTP port by itself"
        <| fun () ->
            let flags = [
                "--max-connections-per-ip"
                "1"
                "--schema-registry-listener-url"
                "tcp://127.0.0.1:0"
            ]

            use broker = new FlaggedBroker(flags)
            broker.Connect().Metadata() |> ignore

            let registryPort =
                int (Regex.Match(broker.Process.Log, @"registry on \S*:(\d+)").Groups[1].Value)

            let isAnswered (line: Line) =
                try
                    not (line.Ask "GET /health HTTP/1.1\r\nHost: localhost\r\n\r\n").IsEmpty
                with
                | :? IOException
                | :? SocketException
                | :? FormatException -> false

            let isNewAnswered port = using (new Line(port)) isAnswered

            for port in [ broker.MetricsPort; registryPort ] do
                using (new Line(port)) (fun first ->
                    Expect.isTrue (isAnswered first) "the first connection"
                    Expect.isFalse (isNewAnswered port) "the second")

                soon "another one is served after the first" (fun () -> isNewAnswered port)

        testCase "connections stay open, but never fill the port, and a body may come in chunks"
        <| fun () ->
            use broker = new FlaggedBroker([])
            let health = "GET /health HTTP/1.1\r\nHost: localhost\r\n\r\n"
            let lines = ResizeArray<Line>()

            let kept = [
                for _ in 0 .. 2 * HttpServer.MaxKeptConnections do
                    let line = new Line(broker.MetricsPort)
                    lines.Add line

                    if not (line.Ask health |> List.contains "Connection: close") then
                        line
            ]

            Expect.equal kept.Length HttpServer.MaxKeptConnections "connections that stay open"
            Expect.equal (kept.Head.Ask health).Head "HTTP/1.1 200 OK" "a second request"
            lines |> Seq.iter (fun line -> (line :> IDisposable).Dispose())

            let api = Api(broker, []).WithToken()
            api.Must("POST", "topics?topic=t") |> ignore
            let token = string (api.Get("session").["token"])

            let post (chunks: string) =
                use line = new Line(broker.MetricsPort)

                let head =
                    $"POST /api/records?topic=t HTTP/1.1\r\nHost: localhost\r\nX-Tansu-Token: {token}\r\n"

                line.Ask($"{head}Transfer-Encoding: chunked\r\n\r\n{chunks}0\r\n\r\n").Head.Split(' ')[1]

            let bodies = [
                "9\r\n{\"value\":\r\n4\r\n\"v\"}\r\n"
                "100001\r\n" + String(' ', 0x100001) + "\r\n"
                "no\r\n"
            ]

            Expect.equal (List.map post bodies) [ "200"; "413"; "400" ] "two chunks, too much, malformed"
            Expect.equal (api.Get "records?topic=t&partition=0&from=0" |> column "records" "value") [ "v" ] "written"
            Expect.isFalse (broker.Process.Log.Contains " ERR ") broker.Process.Log
    ]
