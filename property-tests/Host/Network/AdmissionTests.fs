/// A broker at its connection limit. Domain/Teams/AdmissionLaws.fs tests the rule itself.
module Tansu.PropertyTests.Host.AdmissionTests

open System
open System.Buffers.Binary
open System.Text
open System.Threading.Tasks
open Expecto
open Tansu.Broker.Network
open Tansu.Domain.Clients
open Tansu.Host.Network
open Tansu.PropertyTests
open Tansu.PropertyTests.Host.Fixture
open Tansu.PropertyTests.Waiting

/// A request with this client id. Its first four bytes are the number of the user who logs in with it, if any.
let private requestOf (user: int) (clientId: string) =
    let bytes = Array.append (frame user 10) (Encoding.UTF8.GetBytes clientId)
    BinaryPrimitives.WriteInt32BigEndian(bytes.AsSpan 0, bytes.Length - 4)
    BinaryPrimitives.WriteInt16BigEndian(bytes.AsSpan 12, int16 clientId.Length)
    bytes

let private isBusy (connection: Connection) = connection.IsBusy

/// A broker with room for this many connections. A request with a user's number logs in, or stands for a certificate.
/// Only users from 100 on have KafkaJS.
type private Full(limit: int, userLimit: int, requiresLogin: bool) =
    let renewsLogins = ref false

    let toy =
        Toy(fun request ->
            if requiresLogin then
                request.Connection.Principal <-
                    if request.Id = 0 then
                        ConnectionInfo.Anonymous
                    else
                        $"User:{request.Id}"

                if not request.Connection.Login.IsDone then
                    request.Connection.NoteRequest(18s, (if request.Id >= 100 then 2s else 3s), null)
                    request.Connection.Login.Finish(Nullable())
                elif renewsLogins.Value then
                    request.Connection.Login.Finish(Nullable())

            request.Echo())

    let server =
        new Server(
            toy,
            NetworkOptions(MaxConnections = limit, MaxConnectionsPerUser = userLimit, RequiresLogin = requiresLogin)
        )

    let clients = ResizeArray<Client>()

    member _.Server = server
    member _.Admission = server.Listener.Resources.Admission

    /// Lets every further request re-authenticate its connection.
    member _.RenewLogins() = renewsLogins.Value <- true

    member _.Open() =
        let client = new Client(server)
        clients.Add client
        client

    /// Whether a client's next request gets a response.
    member _.IsServed(client: Client, user: int, clientId: string) =
        task {
            let request = requestOf user clientId

            try
                do! client.Send request
                let! echo = client.Receive(request.Length + 4)

                // The broker notes a connection's activity after it has sent the response.
                if echo.Length > 0 then
                    do! eventually "all are idle" (fun () -> not (Seq.exists isBusy server.Listener.Connections))

                return echo.Length > 0
            with
            | :? Net.Sockets.SocketException
            | :? IO.IOException -> return false
        }

    /// Connects clients one after another, and returns those that are served. Every login must succeed.
    member this.Connect(user: int, clientIds: string list) =
        task {
            let served = ResizeArray()

            for clientId in clientIds do
                let client = this.Open()

                if requiresLogin then
                    let! isLoggedIn = this.IsServed(client, user, clientId)
                    Expect.isTrue isLoggedIn "the last response of the login"

                match! this.IsServed(client, user, clientId) with
                | true -> served.Add client
                | false -> ()

            return List.ofSeq served
        }

    /// The number of clients whose next request gets a response.
    member this.CountServed(connected: Client list, user: int) =
        task {
            let mutable count = 0

            for client in connected do
                let! isServed = this.IsServed(client, user, "")
                count <- count + (if isServed then 1 else 0)

            return count
        }

    interface IAsyncDisposable with
        member _.DisposeAsync() =
            clients |> Seq.iter (fun client -> (client :> IDisposable).Dispose())
            (server :> IAsyncDisposable).DisposeAsync()

let private numbered count = [ for number in 1..count -> $"producer-{number}" ]

let private limitsTest name limit userLimit requiresLogin (body: Full -> Task<unit>) =
    testCaseTask name (fun () ->
        task {
            use full = new Full(limit, userLimit, requiresLogin)
            do! body full
        })

let private fullTest name limit = limitsTest name limit Int32.MaxValue

let private admission =
    testList "a full broker" [
        fullTest "admits a small user to the reserve, closes no connection, and lists both" 20 true (fun full ->
            task {
                let! leaked = full.Connect(1, numbered 23)
                let! others = full.Connect(2, numbered 17)
                let! first = full.CountServed(leaked, 1)
                let! second = full.CountServed(others, 2)
                Expect.equal (leaked.Length, first, others.Length, second) (20, 20, 16, 16) "admitted and remaining"

                let expected =
                    "The largest holders of the 36 connections: User:1 (20), User:2 (16)."

                Expect.equal (full.Admission.DescribeHolders()) expected "the report"
                Expect.equal full.Server.Listener.RefusedConnectionCount 4L "rejected connections"
            })

        fullTest "keeps clients that re-authenticate while the reserve is in use" 4 true (fun full ->
            task {
                let! old = full.Connect(1, numbered 4)
                let! _ = full.Connect(2, numbered 2)
                full.RenewLogins()
                let! _ = full.CountServed(old, 1)
                let! remaining = full.CountServed(old, 1)
                Expect.equal (remaining, full.Admission.CountOf "User:1") (4, 4) "served and counted"
            })

        fullTest "keeps a place for a client that logs in slowly" 4 true (fun full ->
            task {
                let slow = full.Open()
                do! eventually "it is accepted" (fun () -> full.Server.Listener.ConnectionCount = 1)
                let! _ = full.Connect(1, numbered 4)
                let! served = full.CountServed([ slow; slow ], 1)
                Expect.equal served 2 "its login and its first request"
            })

        limitsTest "limits each user, and frees the place of a closed connection" 100 3 true (fun full ->
            task {
                let! leaked = full.Connect(1, numbered 5)
                let! others = full.Connect(2, numbered 3)
                let! tools = full.Connect(1, [ "tansu" ])
                Expect.equal (leaked.Length, others.Length, tools.Length) (3, 3, 1) "admitted connections"

                let said =
                    List.last (full.Server.Lines.AtLeast Serilog.Events.LogEventLevel.Warning)

                Expect.isMatch said "User:1.* has reached --max-connections-per-user" "the log"
                (leaked.Head :> IDisposable).Dispose()
                do! eventually "it has ended" (fun () -> full.Admission.CountOf "User:1" = 2)
                let! again = full.Connect(1, numbered 2)
                Expect.hasLength again 1 "admitted afterwards"
            })

        limitsTest "leaves aliases only half of a user's limit" 100 10 true (fun full ->
            task {
                let! _ = full.Connect(1, numbered 2)
                let info = (Seq.head full.Server.Listener.Connections).Info
                Expect.equal (info.SpareConnectionsOf.Invoke "User:1") 3 "spare connections"
            })

        for name, limit, userLimit in [ "the broker", 4, 100; "its user", 100, 4 ] do
            limitsTest $"lets KafkaJS wait for a place at the limit of {name}" limit userLimit true (fun full ->
                task {
                    let! old = full.Connect(100, numbered 4)
                    let late = full.Open()
                    let! isLoggedIn = full.IsServed(late, 100, "late")
                    Expect.isTrue isLoggedIn "the login"
                    let served = full.IsServed(late, 100, "late")
                    do! Task.Delay 300
                    Expect.isFalse served.IsCompleted "its first request waits"
                    (old.Head :> IDisposable).Dispose()
                    let! isServed = served
                    Expect.isTrue isServed "once there is room"
                })

        fullTest "lets only half of the login places wait" 4 true (fun full ->
            task {
                let! _ = full.Connect(100, numbered 4)
                let watch = Diagnostics.Stopwatch.StartNew()
                let late = [ for _ in 0 .. Admission.LoginPlaces / 2 -> full.Open() ]
                do! eventually "all are accepted" (fun () -> full.Server.Listener.ConnectionCount = 4 + late.Length)
                let! loggedIn = full.CountServed(late, 100)
                Expect.equal loggedIn late.Length "finished logins"
                let! isServed = full.IsServed(late.Head, 100, "late")
                Expect.isFalse isServed "the first request"
                Expect.isLessThan watch.Elapsed.TotalSeconds 9.0 "rejected before the wait for a place would end"
            })

        fullTest "finishes the logins of many clients that connect at once" 4 true (fun full ->
            task {
                let! _ = full.Connect(1, numbered 4)
                let burst = [ for _ in 1..10 -> full.Open() ]
                do! eventually "all are accepted" (fun () -> full.Server.Listener.ConnectionCount = 14)
                let! loggedIn = full.CountServed(burst, 1)
                Expect.equal loggedIn 10 "finished logins"
            })

        fullTest "counts unauthenticated clients as one user, and lists their client ids" 5 false (fun full ->
            task {
                let! served = full.Connect(0, "billing" :: numbered 6 @ [ "shop" ])
                Expect.hasLength served 5 "admitted connections"
                let expected = "the client id 'producer-*' (4), the client id 'billing' (1)."
                Expect.stringEnds (full.Admission.DescribeHolders()) expected "the report"
            })

        fullTest "admits a few connections of the tool, although its user holds all others" 2 false (fun full ->
            task {
                let! _ = full.Connect(0, [ "a"; "b" ])
                let! tools = full.Connect(0, List.replicate (Admission.ToolPlaces + 1) "tansu")
                Expect.hasLength tools Admission.ToolPlaces "admitted connections"
            })

        fullTest "closes silent newcomers when they take all extra places" 4 false (fun full ->
            task {
                let! _ = full.Connect(0, numbered 4)

                for _ in 1 .. Admission.ExtraPlaces + 20 do
                    full.Open() |> ignore

                let! other = full.Connect(0, [ "tansu" ])
                Expect.hasLength other 1 "a client after them"
                let most = 4 + Admission.ExtraPlaces
                Expect.isLessThanOrEqual full.Server.Listener.ConnectionCount most "open connections"
                do! full.Server.Listener.StopAsync patience
                do! eventually "no holder is left" (fun () -> isNull (full.Admission.DescribeHolders()))
            })
    ]

let tests = testList "admission" [ admission; alsoOverTls admission ]
