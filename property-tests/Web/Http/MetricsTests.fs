/// Port for metrics and health checks over real sockets: its values, and what malformed requests and silent clients
/// do to it.
module Tansu.PropertyTests.Host.MetricsTests

open System
open System.Globalization
open System.Net
open System.Net.Http
open System.Net.Sockets
open System.Text
open System.Text.RegularExpressions
open System.Threading
open System.Threading.Tasks
open Expecto
open Serilog
open Tansu.Engine
open Tansu.Adapters.Stores
open Tansu.Broker.Core
open Tansu.Broker.Handlers
open Tansu.CommandLine
open Tansu.Host.Http
open Tansu.Web.Http
open Tansu.Broker.Login
open Tansu.Host.Network
open Tansu.Broker.Requests
open Tansu.Broker.Settings
open Tansu.Codec
open Tansu.Codec.Messages
open Tansu.Domain
open Tansu.PropertyTests
open Tansu.PropertyTests.Host.Fixture
open Tansu.PropertyTests.Host.MetricsText
open Tansu.PropertyTests.Waiting

/// Broker on a memory store, with its Kafka port and its metrics port.
type private Scene(time: TimeProvider, auth: MetricsAuth) =
    let lines = LogLines()
    let log = LoggerConfiguration().WriteTo.Sink(lines).CreateLogger()
    let kafka = SocketAcceptor.Bind(loopback, NetworkOptions(), log)

    let metrics =
        BrokerMetrics("1.2.3-\"odd\\one\"", DateTimeOffset.FromUnixTimeMilliseconds 1_790_000_000_123L, [| kafka |])

    let port =
        new MetricsListener({ Endpoint = loopback; Encrypts = false }, null, Int32.MaxValue, auth, metrics, log, time)

    let http =
        new HttpClient(BaseAddress = Uri $"http://127.0.0.1:{port.Address.Endpoint.Port}", Timeout = patience)

    let mutable cluster: Cluster | null = null

    member _.Metrics = metrics
    member _.Lines = lines
    member _.Http = http

    member _.Cluster =
        match cluster with
        | null -> failtest "not opened"
        | cluster -> cluster

    /// Opens the store and begins to serve, as the broker's command does.
    member _.Open() =
        task {
            let store = new MemoryStore(MemorySpace(), StoreOptions.Default)
            let options = ClusterOptions(AdvertisedHost = "localhost", AdvertisedPort = 9092)
            let! opened = Cluster.OpenAsync(store, options, CancellationToken.None)
            cluster <- opened
            let acls = AclSettings(SuperUsers = Set [ "User:root" ])

            let authorizer: IAuthorizer =
                if auth = MetricsAuth.None then
                    AllowEverything()
                else
                    AclAuthorizer(acls, (fun () -> opened.Catalog))

            let broker =
                BrokerCore(opened, BrokerSettings(), log, TimeProvider.System, Authorizer = authorizer)

            let apis = HandlerList.Create broker
            kafka.Start(RequestDispatcher(apis, log))
            metrics.Open(broker, apis)
        }

    member _.Connect(endpoint: Tansu.CommandLine.Endpoint) =
        let socket =
            new Socket(AddressFamily.InterNetwork, SocketType.Stream, ProtocolType.Tcp, NoDelay = true)

        socket.Connect(IPAddress.Loopback, endpoint.Port)
        socket

    member this.ConnectToKafka() = this.Connect kafka.Endpoint
    member this.ConnectToMetrics() = this.Connect port.Address.Endpoint

    member _.Scrape() =
        task {
            let! text = http.GetStringAsync "/metrics"
            return parse text
        }

    member this.SetPassword(user: string, password: string) =
        task {
            for mechanism in ScramMechanism.All do
                let keys = ValueSome (ScramKeys.Of(mechanism, password)).Credential
                let change = SecurityCommand.AlterCredential(user, mechanism.Variant, keys)

                let! _ =
                    this.Cluster.SubmitAsync(CatalogCommand.AlterSecurity(change, false), patience)

                ()
        }

    /// Asks for a page as a user. Returns the status, the text, and the header that asks for a login.
    member _.Ask(path: string, user: string, password: string) =
        task {
            use request = new HttpRequestMessage(HttpMethod.Get, path)

            if user <> "" then
                request.Headers.Authorization <-
                    Headers.AuthenticationHeaderValue(
                        "Basic",
                        Convert.ToBase64String(Encoding.UTF8.GetBytes $"{user}:{password}")
                    )

            use! response = http.SendAsync request
            let! text = response.Content.ReadAsStringAsync()
            return int response.StatusCode, text, string response.Headers.WwwAuthenticate
        }

    member _.Status(path: string) =
        task {
            use! response = http.GetAsync path
            return int response.StatusCode
        }

    interface IAsyncDisposable with
        member _.DisposeAsync() =
            ValueTask(
                task {
                    http.Dispose()
                    do! port.DisposeAsync()
                    do! kafka.DisposeAsync()

                    match cluster with
                    | null -> ()
                    | cluster -> do! cluster.DisposeAsync()
                }
                :> Task
            )

let private scene () =
    new Scene(TimeProvider.System, MetricsAuth.None)

/// Returns all bytes that arrive until the other side closes the connection.
let private receiveAll (socket: Socket) =
    task {
        use deadline = new CancellationTokenSource(patience)
        let buffer = Array.zeroCreate<byte> 4096
        let text = StringBuilder()
        let mutable isOpen = true

        while isOpen do
            try
                let! received =
                    socket.ReceiveAsync(buffer.AsMemory(), SocketFlags.None, deadline.Token)

                text.Append(Encoding.ASCII.GetString(buffer, 0, received)) |> ignore
                isOpen <- received > 0
            with :? SocketException ->
                isOpen <- false

        return text.ToString()
    }

/// Kafka request without a body, with its length.
let private kafkaRequest (apiKey: int16) =
    use writer = new KafkaWriter()
    RequestHeader(RequestApiKey = apiKey, RequestApiVersion = 0s, CorrelationId = 7).Write(writer, 1s)
    let body = writer.ToArray()
    Array.append (claim body.Length) body

let private telling =
    testList "telling" [
        testCaseTask "counters move with what is done"
        <| fun () ->
            task {
                use scene = scene ()
                do! scene.Open()
                let! before = scene.Scrape()
                Expect.equal before["tansu_requests_total{api=\"ApiVersions\"}"] 0.0 "none yet"
                Expect.equal before["tansu_requests_total{api=\"Produce\"}"] 0.0 "every API is there from the beginning"
                Expect.equal before["tansu_connections"] 0.0 "no connection"
                Expect.equal before["tansu_log_entry{log=\"shard-0\"}"] 0.0 "an empty log"
                use client = scene.ConnectToKafka()

                for _ in 1..3 do
                    let! _ = client.SendAsync(ArraySegment(kafkaRequest 18s), SocketFlags.None)

                    let! received =
                        client.ReceiveAsync(ArraySegment(Array.zeroCreate<byte> 65536), SocketFlags.None)

                    Expect.isGreaterThan received 0 "a reply"

                let topic: NewTopic = {
                    Name = "t"
                    Id = TopicId(Guid.NewGuid())
                    PartitionCount = 1
                    ReplicationFactor = 1
                    Configs = Map.empty
                }

                let! _ =
                    scene.Cluster.SubmitAsync(CatalogCommand.CreateTopics([| topic |], false), patience)

                let! after = scene.Scrape()
                Expect.equal after["tansu_requests_total{api=\"ApiVersions\"}"] 3.0 "requests"
                Expect.equal after["tansu_connections"] 1.0 "connections"

                Expect.equal
                    after["tansu_log_entry{log=\"catalog\"}"]
                    (before["tansu_log_entry{log=\"catalog\"}"] + 1.0)
                    "entries"

                Expect.equal after["tansu_request_errors_total"] 0.0 "no error"
                let! _ = client.SendAsync(ArraySegment(kafkaRequest 999s), SocketFlags.None)
                let! _ = receiveAll client
                let mutable last = after

                do!
                    eventually "the error is counted and the connection is not" (fun () ->
                        last <- scene.Scrape().Result

                        last["tansu_request_errors_total"] = 1.0 && last["tansu_connections"] = 0.0)
            }

        testCaseTask "the process, the version and the runtime"
        <| fun () ->
            task {
                use scene = scene ()
                let! early = scene.Scrape()

                Expect.isFalse
                    (early.ContainsKey "tansu_log_entry{log=\"catalog\"}")
                    "nothing of the store before it is open"

                Expect.equal early["tansu_build_info{version=\"1.2.3-\\\"odd\\\\one\\\"\"}"] 1.0 "version, escaped"
                Expect.equal early["process_start_time_seconds"] 1_790_000_000.123 "start"
                Expect.isGreaterThan early["process_resident_memory_bytes"] 1e6 "memory"
                Expect.isGreaterThan early["dotnet_gc_heap_bytes"] 1e5 "heap"
                GC.Collect()
                let! later = scene.Scrape()

                for generation in 0..2 do
                    let series = $"dotnet_gc_collections_total{{generation=\"{generation}\"}}"
                    Expect.isGreaterThan later[series] early[series] series
            }

        testCaseTask "the answer's headers"
        <| fun () ->
            task {
                use scene = scene ()
                use! response = scene.Http.GetAsync "/metrics?name[]=up"
                Expect.equal response.StatusCode HttpStatusCode.OK "a query is ignored"

                Expect.equal
                    (string response.Content.Headers.ContentType)
                    "text/plain; version=0.0.4; charset=utf-8"
                    "content type"
            }

        Check.property "any text can be the value of a label" (fun (value: string | null) ->
            let value =
                match value with
                | null -> ""
                | value -> value

            let text =
                PrometheusText().Gauge("g", "Help.").Sample(5.0, ReadOnlySpan [| struct ("label", value) |]).ToString()

            let series = parse text |> Map.toList |> List.exactlyOne |> fst
            let escaped = series["g{label=\"".Length .. series.Length - 3]

            let read =
                Regex.Replace(
                    escaped,
                    @"\\(.)",
                    fun found -> if found.Value = "\\n" then "\n" else found.Groups[1].Value
                )

            Expect.equal read value "read back")
    ]

let private health =
    testList "health" [
        testCaseTask "live all the time; ready from when the store is open until the broker stops"
        <| fun () ->
            task {
                use scene = scene ()

                let expect ready what =
                    task {
                        let! live = scene.Status "/health/live"
                        Expect.equal live 200 $"live {what}"
                        let! status = scene.Status "/health/ready"
                        Expect.equal status ready $"ready {what}"
                    }

                do! expect 503 "before"
                do! scene.Open()
                do! expect 200 "while it serves"
                scene.Metrics.Stop()
                do! expect 503 "while it stops"
                let! status = scene.Status "/metrics"
                Expect.equal status 200 "metrics to the end"
            }

        testCaseTask "the port is free again when the listener has stopped"
        <| fun () ->
            task {
                let scene = scene ()
                let! status = scene.Status "/health/live"
                Expect.equal status 200 "live"
                let port = scene.Http.BaseAddress.Port
                do! (scene :> IAsyncDisposable).DisposeAsync()
                use client = new TcpClient()
                Expect.throws (fun () -> client.Connect(IPAddress.Loopback, port)) "nobody listens"
            }
    ]

let private logins =
    testList "logins" [
        testCaseTask "only /metrics asks for a user, and health checks go on"
        <| fun () ->
            task {
                use scene = new Scene(TimeProvider.System, MetricsAuth.Metrics)
                let! status = scene.Status "/metrics"
                Expect.equal status 503 "users are unknown before the store is open"
                do! scene.Open()
                do! scene.SetPassword("root", "secret: é")
                let! status, text, header = scene.Ask("/metrics", "", "")
                Expect.equal status 401 "nobody"
                Expect.stringContains text "basic_auth" "what to do"
                Expect.stringStarts header "Basic realm=" "browsers ask for a password"

                for path in [ "/health"; "/health/live"; "/health/ready" ] do
                    let! status = scene.Status path
                    Expect.equal status 200 path

                for _ in 1..2 do
                    let! status, text, _ = scene.Ask("/metrics", "root", "secret: é")
                    Expect.equal status 200 "the right password"
                    let series = parse text
                    Expect.equal series["tansu_login_failures_total"] 0.0 "no failure"
            }

        testCaseTask "all pages ask, but no check fails before the broker knows its users"
        <| fun () ->
            task {
                use scene = new Scene(TimeProvider.System, MetricsAuth.All)
                let! status = scene.Status "/health/live"
                Expect.equal status 200 "while it starts"
                do! scene.Open()
                do! scene.SetPassword("root", "secret")

                for path in [ "/metrics"; "/health"; "/health/live"; "/health/ready" ] do
                    let! status = scene.Status path
                    Expect.equal status 401 path
                    let! status, _, _ = scene.Ask(path, "root", "secret")
                    Expect.equal status 200 path
            }

        testCaseTask "wrong passwords are refused, counted and logged, also one that was right"
        <| fun () ->
            task {
                use scene = new Scene(TimeProvider.System, MetricsAuth.Metrics)
                do! scene.Open()
                do! scene.SetPassword("root", "old")
                let! status, _, _ = scene.Ask("/metrics", "root", "old")
                Expect.equal status 200 "the first password"
                do! scene.SetPassword("root", "new")

                for user, password in [ "root", "old"; "root", ""; "stranger", "new"; "root\000root", "new" ] do
                    let! status, _, _ = scene.Ask("/metrics", user, password)
                    Expect.equal status 401 $"{user} {password}"

                let! _, text, _ = scene.Ask("/metrics", "root", "new")
                let series = parse text
                Expect.equal series["tansu_login_failures_total"] 4.0 "failures"
                let lines = scene.Lines.AtLeast Events.LogEventLevel.Warning |> Seq.map string
                Expect.exists lines (fun line -> line.Contains "wrong password for user 'root'") "the log"
            }

        testCaseTask "a user needs DESCRIBE on the cluster"
        <| fun () ->
            task {
                use scene = new Scene(TimeProvider.System, MetricsAuth.Metrics)
                do! scene.Open()
                do! scene.SetPassword("anna", "pw")
                let! status, text, _ = scene.Ask("/metrics", "anna", "pw")
                Expect.equal status 403 "no permission"

                Expect.stringContains text "tansu acl create User:anna --operation describe --cluster" "what to do"
            }
    ]

let private hostile =
    testList "hostile" [
        testCaseTask "another path is 404, another method 405"
        <| fun () ->
            task {
                use scene = scene ()

                for path in [ "/"; "/metrics/"; "/health/"; "/health/readyz"; "/../metrics%20" ] do
                    let! status = scene.Status path
                    Expect.equal status 404 path

                let! status = scene.Status "/../metrics%00"
                Expect.equal status 400 "a zero byte"

                for method in [ HttpMethod.Post; HttpMethod.Put; HttpMethod.Delete ] do
                    use request =
                        new HttpRequestMessage(
                            method,
                            "/metrics",
                            Content = new ByteArrayContent(Array.zeroCreate 20_000)
                        )

                    use! response = scene.Http.SendAsync request
                    Expect.equal response.StatusCode HttpStatusCode.MethodNotAllowed $"{method}"
                    Expect.equal (List.ofSeq response.Content.Headers.Allow) [ "GET"; "HEAD" ] "what is allowed"
            }

        testCaseTask "HEAD gets the status and headers of GET, and no body"
        <| fun () ->
            task {
                use scene = scene ()

                let ask (line: string) =
                    task {
                        use client = scene.ConnectToMetrics()

                        client.Send(Encoding.ASCII.GetBytes $"{line} HTTP/1.1\r\n\r\n") |> ignore

                        client.Shutdown SocketShutdown.Send
                        let! answer = receiveAll client
                        Expect.stringContains answer "Cache-Control: no-store" "the broker's own answer"
                        return Regex.Replace(answer, "Date: .*\n", "")
                    }

                for path in [ "/health"; "/health/live"; "/health/ready"; "/none" ] do
                    let! whole = ask $"GET {path}"
                    let! head = ask $"HEAD {path}"
                    Expect.equal head (whole.Substring(0, whole.IndexOf "\r\n\r\n" + 4)) path
            }

        testCaseTask "garbage is answered 400, too much 414 or 431, and a request cut off gets no page"
        <| fun () ->
            task {
                use scene = scene ()

                let ask (bytes: byte array) =
                    task {
                        use client = scene.ConnectToMetrics()
                        let! _ = client.SendAsync(ArraySegment bytes, SocketFlags.None)
                        client.Shutdown SocketShutdown.Send
                        return! receiveAll client
                    }

                for text in
                    [
                        "GET /metrics\r\n\r\n"
                        "\000\001\002 x HTTP/1.1\r\n\r\n"
                        "GET  /metrics HTTP/2\r\n\r\n"
                    ] do
                    let! answer = ask (Encoding.Latin1.GetBytes text)
                    Expect.stringStarts answer "HTTP/1.1 400 " text

                let! answer = ask (Array.create HttpServer.MaxLineBytes 65uy)
                Expect.stringStarts answer "HTTP/1.1 414 " "a long line"

                let! answer =
                    ask (Array.append "GET / HTTP/1.1\r\nX: "B (Array.create HttpServer.MaxHeaderBytes 65uy))

                Expect.stringStarts answer "HTTP/1.1 431 " "long headers"
                let! answer = ask "\r\n\r\n"B
                Expect.equal answer "" "only empty lines"
                let! answer = ask "GET /metrics HTTP/1.1\r\nHost: x\r\n"B
                Expect.stringStarts answer "HTTP/1.1 400 " "cut off"

                // Send a Kafka request, as from a client that has mistaken the port, and then random bytes.
                let! _ = ask (kafkaRequest 18s)
                let random = Random(int Check.seed)

                for _ in 1..50 do
                    let bytes = Array.zeroCreate<byte>(random.Next 300)
                    random.NextBytes bytes
                    let! _ = ask bytes
                    ()

                let! status = scene.Status "/health/live"
                Expect.equal status 200 "unharmed"
                Expect.isEmpty (scene.Lines.AtLeast Events.LogEventLevel.Warning) "nothing to complain of"
            }

        testCaseTask "clients that say nothing are closed, and others are served then"
        <| fun () ->
            task {
                let time = ManualTime()
                use scene = new Scene(time, MetricsAuth.None)
                let silent = [ for _ in 1 .. HttpSlots.MinLimit -> scene.ConnectToMetrics() ]
                let endings = Task.WhenAll [ for client in silent -> receiveAll client ]

                do!
                    eventually "all are closed" (fun () ->
                        time.Advance HttpConnection.Patience
                        endings.IsCompleted)

                let! answers = endings
                Expect.allEqual answers "" "no answer"

                for client in silent do
                    client.Dispose()

                let! status = scene.Status "/health/live"
                Expect.equal status 200 "served"
            }

        testCaseTask "a port that is taken is refused, with the flag to change"
        <| fun () ->
            task {
                use scene = scene ()
                let taken: Tansu.CommandLine.Endpoint = { Host = "127.0.0.1"; Port = scene.Http.BaseAddress.Port }

                let message =
                    try
                        new MetricsListener(
                            { Endpoint = taken; Encrypts = false },
                            null,
                            1,
                            MetricsAuth.None,
                            scene.Metrics,
                            Core.Logger.None,
                            TimeProvider.System
                        )
                        |> ignore

                        ""
                    with :? ListenException as refused ->
                        refused.Message

                Expect.stringContains message "in use" "what is wrong"
                Expect.stringContains message "--metrics-listener-url" "what to change"
            }
    ]

let tests = testList "metrics" [ telling; health; logins; hostile ]
