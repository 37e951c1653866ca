/// A broker at its connection limit. Domain/Teams/Displacements.fs tests who gives way.
module Tansu.PropertyTests.Host.AdmissionTests

open System
open System.Buffers.Binary
open System.Text
open System.Threading.Tasks
open Expecto
open Tansu.Broker.Network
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
type private Full(limit: int, requiresLogin: bool) =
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

            request.Echo())

    let server =
        new Server(toy, NetworkOptions(MaxConnections = limit, RequiresLogin = requiresLogin))

    let clients = ResizeArray<Client>()

    member _.Server = server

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

let private fullTest name limit requiresLogin (body: Full -> Task<unit>) =
    testCaseTask name (fun () ->
        task {
            use full = new Full(limit, requiresLogin)
            do! body full
        })

let private admission =
    testList "a full broker" [
        fullTest "closes a connection of a large holder for another user" 6 true (fun full ->
            task {
                let! leaked = full.Connect(1, numbered 9)
                Expect.hasLength leaked 6 "one user gets the whole limit, and no more"
                let! others = full.Connect(2, [ "producer-1" ])
                Expect.hasLength others 1 "the other user"
                let! remaining = full.CountServed(leaked, 1)
                Expect.equal remaining 5 "the holder's connections"
                let holder = full.Server.Listener.Resources.Admission.DescribeSuspect()

                Expect.stringContains
                    holder
                    "User:1: 5 of 6 connections, 5 of them from 127.0.0.1 with the client id 'producer-*'"
                    "the cause"

                Expect.equal full.Server.Listener.RefusedConnectionCount 4L "rejected and displaced connections"
            })

        fullTest "leaves a larger user's connections alone when another one leaks" 16 true (fun full ->
            task {
                let! steady = full.Connect(1, numbered 12)
                let! _ = full.CountServed(steady, 1)
                let! leaked = full.Connect(2, numbered 6)
                let! remaining = full.CountServed(steady, 1)
                Expect.equal (remaining, leaked.Length) (12, 4) "the connections of both"
                let holders = full.Server.Listener.Resources.Admission.DescribeSuspect()

                for holder in [ "is User:1: 12 of 16"; "is User:2: 4 of 16"; ". Another large holder is " ] do
                    Expect.stringContains holders holder "both users, whoever is blamed"
            })

        fullTest "lets KafkaJS wait for a place after its login" 4 true (fun full ->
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

        fullTest "lets only half of the extra places wait" 4 true (fun full ->
            task {
                let! _ = full.Connect(100, numbered 4)
                let watch = Diagnostics.Stopwatch.StartNew()
                let late = [ for _ in 0 .. ConnectionAdmission.ExtraPlaces / 2 -> full.Open() ]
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

        fullTest "gives a second user its share, and then displaces neither" 7 true (fun full ->
            task {
                let! _ = full.Connect(1, numbered 7)
                let! second = full.Connect(2, numbered 4)
                let! first = full.Connect(1, numbered 2)
                let! again = full.Connect(2, numbered 2)
                Expect.equal (second.Length, first.Length, again.Length) (3, 0, 0) "admitted connections"
            })

        fullTest "gives a second user half of the places of one that has exceeded the limit" 12 true (fun full ->
            task {
                let! _ = full.Connect(1, numbered 13)
                let! second = full.Connect(2, numbered 8)
                let! first = full.Connect(1, numbered 2)
                Expect.equal (second.Length, first.Length) (6, 0) "admitted connections"
            })

        fullTest "leaves running clients alone if none holds many connections" 6 false (fun full ->
            task {
                let! _ = full.Connect(0, [ "a"; "a"; "a"; "b"; "b"; "b" ])
                let! later = full.Connect(0, [ "c"; "d" ])
                Expect.isEmpty later "admitted connections"
            })

        fullTest "closes no connection of a user for another client of the same user" 6 true (fun full ->
            task {
                let! _ = full.Connect(1, numbered 6)
                let! later = full.Connect(1, [ "other" ])
                Expect.isEmpty later "admitted connections"
            })

        fullTest "never closes an authenticated client for an anonymous one" 4 true (fun full ->
            task {
                let! _ = full.Connect(1, numbered 4)
                let! anonymous = full.Connect(0, [ "other" ])
                Expect.isEmpty anonymous "admitted connections"
            })

        fullTest "goes by client id without logins" 5 false (fun full ->
            task {
                let! steady = full.Connect(0, [ "billing" ])
                let! leaked = full.Connect(0, numbered 6)
                let! other = full.Connect(0, [ "shop" ])
                Expect.equal (leaked.Length, other.Length) (4, 1) "admitted connections"
                let! remaining = full.CountServed(leaked, 0)
                Expect.equal remaining 3 "the connections of the leak"
                let! isServed = full.IsServed(steady.Head, 0, "")
                Expect.isTrue isServed "the oldest connection belongs to another application"
            })

        fullTest "admits a few connections of the tool, although no holder is large" 2 false (fun full ->
            task {
                let! _ = full.Connect(0, [ "a"; "b" ])

                let! tools =
                    full.Connect(0, List.replicate (ConnectionAdmission.ToolPlaces + 1) "tansu")

                Expect.hasLength tools ConnectionAdmission.ToolPlaces "admitted connections"
            })

        fullTest "closes silent newcomers when they take all extra places" 4 false (fun full ->
            task {
                let! _ = full.Connect(0, numbered 4)

                for _ in 1 .. ConnectionAdmission.ExtraPlaces + 20 do
                    full.Open() |> ignore

                let! other = full.Connect(0, [ "shop" ])
                Expect.hasLength other 1 "a client after them"
                let most = 4 + ConnectionAdmission.ExtraPlaces
                Expect.isLessThanOrEqual full.Server.Listener.ConnectionCount most "open connections"
                do! full.Server.Listener.StopAsync patience
                let admission = full.Server.Listener.Resources.Admission
                do! eventually "no holder is left" (fun () -> isNull (admission.DescribeSuspect()))
            })
    ]

let tests = testList "admission" [ admission; alsoOverTls admission ]
