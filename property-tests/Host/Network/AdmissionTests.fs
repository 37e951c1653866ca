/// A broker at its connection limit: the largest holder gives way.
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
type private Full(limit: int, requiresLogin: bool) =
    let toy =
        Toy(fun request ->
            if requiresLogin then
                request.Connection.Principal <-
                    if request.Id = 0 then
                        ConnectionInfo.Anonymous
                    else
                        $"User:{request.Id}"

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
            with :? Net.Sockets.SocketException ->
                return false
        }

    /// Connects clients one after another, and returns those that are served.
    member this.Connect(user: int, clientIds: string list) =
        task {
            let served = ResizeArray()

            for clientId in clientIds do
                let client = this.Open()

                match! this.IsServed(client, user, clientId) with
                | true -> served.Add client
                | false -> ()

            return List.ofSeq served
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
        fullTest "closes the longest idle connection of the largest user for another user" 6 true (fun full ->
            task {
                let! leaked = full.Connect(1, numbered 9)
                Expect.hasLength leaked 6 "one user gets the whole limit, and no more"

                for client in leaked |> List.removeAt 2 do
                    let! _ = full.IsServed(client, 1, "")
                    ()

                let! others = full.Connect(2, [ "producer-1" ])
                Expect.hasLength others 1 "the other user"
                do! leaked[2].ExpectClosed()
                let holder = full.Server.Listener.Resources.Admission.DescribeLargest()

                Expect.stringContains
                    holder
                    "User:1: 5 of 6 connections, 5 of them from 127.0.0.1 with the client id 'producer-*'"
                    "the cause"

                Expect.equal full.Server.Listener.RefusedConnectionCount 4L "rejected and displaced connections"
            })

        fullTest "evens two users out, and then displaces neither" 7 true (fun full ->
            task {
                let! _ = full.Connect(1, numbered 7)
                let! second = full.Connect(2, numbered 10)
                let! first = full.Connect(1, numbered 10)
                let! again = full.Connect(2, numbered 10)
                Expect.equal (second.Length, first.Length, again.Length) (3, 0, 0) "admitted connections"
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
                do! leaked.Head.ExpectClosed()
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
                do! eventually "no holder is left" (fun () -> isNull (admission.DescribeLargest()))
            })
    ]

let tests = testList "admission" [ admission; alsoOverTls admission ]
