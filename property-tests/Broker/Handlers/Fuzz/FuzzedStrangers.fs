/// The bytes that a broker reads before it knows its client, with a few changes. SASL and HTTP go to a real broker with
/// 256 MiB, which logs every unexpected exception as an error, and ends when its memory runs out.
module Tansu.PropertyTests.Fuzz.FuzzedStrangers

open System
open System.IO
open System.Net
open System.Net.Sockets
open System.Text
open System.Text.RegularExpressions
open Expecto
open Tansu.Codec
open Tansu.Codec.Messages
open Tansu.PropertyTests
open Tansu.PropertyTests.EndToEnd.RealBroker
open Tansu.PropertyTests.Handlers
open Tansu.PropertyTests.Host

let private bytesOf (text: string) = Encoding.UTF8.GetBytes text

let private connect (address: string) =
    let socket = new Socket(SocketType.Stream, ProtocolType.Tcp, NoDelay = true)
    socket.ReceiveTimeout <- int patience.TotalMilliseconds
    socket.Connect(IPEndPoint.Parse address)
    new NetworkStream(socket, true)

/// Runs an exchange; none if the broker closes the connection. A broker that stays silent fails the test.
let private unlessClosed (exchange: unit -> 'Result) =
    try
        Some(exchange ())
    with :? IOException as closed ->
        match closed.InnerException with
        | :? SocketException as error when error.SocketErrorCode = SocketError.TimedOut -> failtest "no answer"
        | _ -> None

let private ask (stream: Stream) (frame: byte array) =
    stream.Write(Array.append (Fixture.claim frame.Length) frame, 0, 4 + frame.Length)
    let length = Array.zeroCreate<byte> 4
    stream.ReadExactly(Span length)

    let reply =
        Array.zeroCreate<byte>(Buffers.Binary.BinaryPrimitives.ReadInt32BigEndian length)

    stream.ReadExactly(Span reply)
    reply

/// Sends the messages of a mechanism, each made from the broker's last answer. Returns whether all were accepted.
let private authenticate
    (broker: RealBroker)
    (mechanism: string)
    (isFramed: bool)
    (messages: (string -> byte array) list)
    =
    use stream = connect broker.Bootstrap

    let step (answer: string option) (message: string -> byte array) =
        match answer with
        | None -> None
        | Some text when isFramed ->
            let reply =
                ask stream (Desk.frameOf (SaslAuthenticateRequest(AuthBytes = ReadOnlyMemory(message text))) 1)

            let mutable reader =
                KafkaReader(ReadOnlyMemory reply[4..], KafkaReader.DefaultMaxElements)

            let response = SaslAuthenticateResponse.Read(&reader, 1s)

            Some(Encoding.UTF8.GetString response.AuthBytes.Span)
            |> Option.filter (fun _ -> response.ErrorCode = ErrorCode.None)
        | Some text -> Some(Encoding.UTF8.GetString(ask stream (message text)))

    let exchange () =
        ask stream (Desk.frameOf (SaslHandshakeRequest(Mechanism = mechanism)) (if isFramed then 1 else 0))
        |> ignore

        (List.fold step (Some "") messages).IsSome

    // Only the old form without frames has no reply for a refusal.
    if isFramed then
        exchange ()
    else
        unlessClosed exchange = Some true

let private saslWords =
    "\000|\001|,|=|=2C|=3|a=|n=|r=|,p=|c=|y|auth=Bearer |.|\"|\\ud800|{|[|null|1e999|-1|253402300799|\"exp\":|\"nbf\":"
        .Split
        '|'
    |> List.ofArray

let private fuzzSasl (broker: RealBroker) (issuer: TokenIssuer.Issuer) =
    let plain = "\000root\000secret"
    let bearer (token: string) = $"n,,\001auth=Bearer {token}\001\001"
    let claims = TokenIssuer.claims 3600 ",\"nbf\":1"

    Expect.isTrue
        (authenticate broker "OAUTHBEARER" true [ fun _ -> bytesOf (bearer (issuer.Sign claims)) ])
        "a valid token"

    for seed in Mutations.rounds 100 do
        let random = Random seed

        let changed (text: string) =
            Mutations.ofBytes random saslWords (bytesOf text)

        let run mechanism messages =
            authenticate broker mechanism (random.Next 4 > 0) messages

        let changedText (text: string) = Encoding.UTF8.GetString(changed text)
        let message = changed plain

        let isRight =
            Encoding.UTF8.GetString(message).EndsWith(plain, StringComparison.Ordinal)

        Expect.isTrue (not (run "PLAIN" [ fun _ -> message ]) || isRight) $"a wrong password: {Mutations.show message}"

        let last (answer: string) =
            changed $"""c=biws,{answer.Split(',')[0]},p={Convert.ToBase64String(Array.zeroCreate 32)}"""

        let first = if random.Next 2 = 0 then changed else bytesOf
        Expect.isFalse (run "SCRAM-SHA-256" [ (fun _ -> first "n,a=root,n=root,r=abc"); last ]) "a wrong proof"

        // The issuer signs the changed claims and headers, so that the broker reads them.
        let token =
            match random.Next 3 with
            | 0 -> changed (bearer (issuer.Sign claims))
            | 1 -> bytesOf (bearer (issuer.Sign(changedText claims)))
            | _ -> bytesOf (bearer (issuer.Sign(claims, changedText "ES256")))

        run "OAUTHBEARER" [ fun _ -> token ] |> ignore

    Expect.isTrue (authenticate broker "PLAIN" true [ fun _ -> bytesOf plain ]) "the right password"

let private httpWords =
    "\r\n|\n|\000|%|%ff|%00|%0a|&|=|?|/|..|:| |-1|9223372036854775807|2147483647|é|\"|\\ud800|{|[|null".Split '|'
    |> List.ofArray

/// Requests with their bodies, in an order in which all succeed.
let private calls = [
    "POST /api/topics?topic=t&partitions=2", """{"retention.ms":"100000000"}"""
    "PATCH /api/topics?topic=t", """{"cleanup.policy":null}"""
    "POST /api/records?topic=t",
    """{"key":"k","value":"v","partition":0,"timestamp":1,"headers":[{"key":"h","value":"x"}]}"""
    "GET /api/records?topic=t&partition=0&from=0&to=9&limit=5&bytes=100&search=v", ""
    "GET /api/pieces?topic=t&ranges=0.0.9_1.0.9&keyAs=uuid&valueAs=integer&search=V&ignoreCase=true", ""
    "GET /api/download?topic=t&partition=0&offset=0&part=key", ""
    "POST /api/find-key?topic=t&partition=0&from=0&to=9", """{"key":"k"}"""
    "POST /api/resend?topic=t&partition=0&from=0&to=1&target=t", ""
    "GET /api/config-plan?topic=t&name=retention.ms&value=3d", ""
    "GET /api/lags?topic=t&after=a&count=1", ""
    "POST /api/acls?principal=User:a&operation=Read,Write&resourceType=Topic&name=t&host=::1", ""
    "GET /api/offsets?topic=t&time=1", ""
    "GET /api/configs?topic=t", ""
    "POST /api/reset?group=g&topic=t&to=offset&value=1", ""
    "GET /api/reset?group=g&topic=t&to=shift&value=-1", ""
    "GET /api/group?group=g", ""
    "GET /api/groups?lag=true", ""
    "GET /api/overview", ""
    "GET /api/top?words=t&sort=errors&count=3", ""
    "GET /api/connections?words=root&count=3", ""
    "GET /api/cost?prices=storage%3D0.5", ""
    "GET /console/main.js", ""
    "GET /metrics", ""
    "HEAD /health/ready", ""
]

let private fuzzHttp (broker: RealBroker) =
    let address =
        Regex.Match(broker.Log, @"Metrics and health on tcp://(\S*:\d+)").Groups[1].Value

    let exchange (request: byte array) =
        use stream = connect address

        unlessClosed (fun () ->
            stream.Write(request, 0, request.Length)
            stream.Socket.Shutdown SocketShutdown.Send
            (new StreamReader(stream)).ReadToEnd())
        |> Option.defaultValue ""

    let login =
        $"""Host: localhost{"\r\n"}Authorization: Basic {Convert.ToBase64String(bytesOf "root:secret")}{"\r\n"}"""

    let session = exchange (bytesOf $"GET /api/session HTTP/1.1\r\n{login}\r\n")
    let token = Regex.Match(session, "\"token\":\\s*\"(\\w+)\"").Groups[1].Value

    let requestOf (line: byte array) (body: byte array) =
        Array.concat [
            line
            bytesOf $" HTTP/1.1\r\n{login}X-Tansu-Token: {token}\r\nContent-Length: {body.Length}\r\n\r\n"
            body
        ]

    for line, body in calls do
        Expect.stringStarts (exchange (requestOf (bytesOf line) (bytesOf body))) "HTTP/1.1 200" line

    for seed in Mutations.rounds 300 do
        let random = Random seed
        let changed = Mutations.ofBytes random httpWords
        let line, body = Mutations.pick random calls
        let parts = line.Split('?', 2)

        let request =
            match random.Next 3 with
            | 0 when body <> "" -> requestOf (bytesOf line) (changed (bytesOf body))
            | 1 when parts.Length = 2 ->
                requestOf (Array.append (bytesOf (parts[0] + "?")) (changed (bytesOf parts[1]))) (bytesOf body)
            | _ -> changed (requestOf (bytesOf line) (bytesOf body))

        exchange request |> ignore
        Expect.isFalse (broker.Log.Contains " ERR ") $"after {Encoding.Latin1.GetString request}:\n{broker.Log}"

let private proxyHeaders =
    testCase "headers of the PROXY protocol"
    <| fun () ->
        use listener = new TcpListener(IPAddress.Loopback, 0)
        listener.Start()

        let headers = [
            bytesOf "PROXY TCP4 192.0.2.7 192.0.2.1 40000 9092\r\n"
            bytesOf "PROXY TCP6 2001:db8::7 2001:db8::1 40000 9092\r\n"
            Convert.FromHexString "0D0A0D0A000D0A515549540A2111000CC0000207C00002019C402384"
            Array.append (Convert.FromHexString "0D0A0D0A000D0A515549540A21210024") (Array.create 36 1uy)
        ]

        for seed in Mutations.rounds 200 do
            let random = Random seed

            let header =
                Mutations.ofBytes random [ " "; ":"; "%"; "\n"; "65536"; "UNKNOWN" ] (Mutations.pick random headers)

            use proxy = connect (string listener.LocalEndpoint)
            use accepted = listener.AcceptSocket()
            proxy.Write(header, 0, header.Length)
            proxy.Socket.Shutdown SocketShutdown.Send

            try
                Tansu.Host.Network.ProxyHeader
                    .ReadAsync(accepted, Threading.CancellationToken.None)
                    .WaitAsync(patience)
                    .GetAwaiter()
                    .GetResult()
                |> ignore
            with
            | :? FormatException
            | :? EndOfStreamException -> ()
            | failure -> failtest $"{Mutations.show header}: {failure}"

let private realBroker =
    (Tier.all << testCase "SASL and HTTP at a broker with little memory")
    <| fun () ->
        use scratch = new Scratch()
        let issuer = TokenIssuer.Issuer scratch.Path
        issuer.Publish()

        use broker =
            RealBroker.Start(
                scratch.Path,
                [
                    "--memory-limit"
                    "256MiB"
                    "--failed-authentication-delay-ms"
                    "0"
                    "--oauth-issuer=*"
                    "--oauth-audience=*"
                    "--oauth-jwks-url"
                    string issuer.Url
                ],
                [
                    "LISTENER_URL", "sasl+tcp://127.0.0.1:0"
                    "METRICS_LISTENER_URL", "tcp://127.0.0.1:0"
                    "STORAGE_ENGINE", "memory://"
                    "ADMIN_USER", "root"
                    "ADMIN_PASSWORD", "secret"
                ]
            )

        fuzzSasl broker issuer
        fuzzHttp broker
        Expect.equal (fst (broker.Terminate())) 0 broker.Log
        Expect.isFalse (broker.Log.Contains " ERR ") broker.Log

let tests = testList "strangers" [ proxyHeaders; realBroker ]
