/// A user fills the registry's port by mistake, and another user's requests are still served.
module Tansu.PropertyTests.Host.SharedPorts

open System
open System.IO
open System.Net
open System.Net.Sockets
open System.Text
open System.Threading
open System.Threading.Tasks
open Expecto
open Tansu.Broker.Http
open Tansu.Broker.Login
open Tansu.Broker.Quotas
open Tansu.Broker.Requests
open Tansu.Broker.Settings
open Tansu.CommandLine
open Tansu.Domain
open Tansu.Host.Http
open Tansu.PropertyTests
open Tansu.PropertyTests.Handlers.Desk
open Tansu.PropertyTests.Waiting

let private none = CancellationToken.None

/// The head of a request by a client with `USER:PASSWORD`.
let head (line: string) (login: string) (bodyBytes: int) =
    let encoded = Convert.ToBase64String(Encoding.UTF8.GetBytes login)
    $"{line} HTTP/1.0\r\nAuthorization: Basic {encoded}\r\nContent-Length: {bodyBytes}\r\n\r\n"

/// A broker's registry on a port of the smallest size. Its users `shop` and `ads` have the password `right`.
type Registry private (desk: Desk, time: ManualTime) =
    let address: HttpAddress = { Endpoint = { Host = "127.0.0.1"; Port = 0 }; Encrypts = false }

    let port =
        new HttpPort(address, "test", null, Int32.MaxValue, Serilog.Core.Logger.None, time)

    let site =
        Tansu.Web.WebWiring.RegistryOf((fun () -> desk.Broker), BrokerOptions.Defaults, true)

    let clients = ResizeArray<TcpClient>()
    do port.Start(fun _ -> site)

    static member Open() =
        task {
            let time = ManualTime()
            let login = LoginSettings(FailureDelay = TimeSpan.FromHours 1.0)

            let! desk =
                Desk.Open(BrokerSettings(Acls = AclSettings(HasLogin = true), Login = login), time)

            let keys = ValueSome (ScramKeys.Of(ScramMechanism.Sha256, "right")).Credential

            for user in [ "shop"; "ads" ] do
                let change =
                    SecurityCommand.AlterCredential(user, ScramMechanism.Sha256.Variant, keys)

                let! _ =
                    desk.Broker.Cluster.SubmitAsync(CatalogCommand.AlterSecurity(change, false), patience)

                ()

            return new Registry(desk, time)
        }

    member _.Desk = desk
    member _.Time = time

    /// Sends a text on a new connection. The task has the response's status, or 0 if the connection was closed.
    member this.Send(text: string) : Task<int> = this.Send(this.Connect(), text)

    member _.Connect() : TcpClient =
        let client = new TcpClient("127.0.0.1", port.Address.Endpoint.Port)
        clients.Add client
        client

    member _.Send(client: TcpClient, text: string) : Task<int> =
        client.Client.Send(Encoding.ASCII.GetBytes text) |> ignore

        task {
            try
                use reader = new StreamReader(client.GetStream())
                let! line = reader.ReadLineAsync()
                return if isNull line then 0 else int (line.Split(' ')[1])
            with :? IOException ->
                return 0
        }

    interface IAsyncDisposable with
        member _.DisposeAsync() =
            task {
                let stopping = port.DisposeAsync().AsTask()

                // A failed login's read of the users waits for the clock.
                do!
                    eventually "the port has stopped" (fun () ->
                        time.Advance UserLookups.Interval
                        stopping.IsCompleted)

                clients.ForEach _.Dispose()
                do! (desk :> IAsyncDisposable).DisposeAsync()
            }
            |> ValueTask

let private list = "GET /subjects"

let private mistakes = [
    for name, text, evicted in
        [
            "an old password", head list "ads:old" 0, 401
            "a deleted user", head list "gone:right" 0, 401
            "unfinished headers", "GET /subjects HTTP/1.0\r\nAccept:", 0
            "bodies that never come", head "POST /subjects/s/versions" "ads:right" 100, 429
        ] ->
        testCaseTask $"with {name} on all connections, another user is served"
        <| fun () ->
            task {
                use! registry = Registry.Open()
                let! _ = registry.Send(head list "ads:right" 0)
                let send count = [| for _ in 1..count -> registry.Send text |]
                let first = send (HttpSlots.MinLimit - 1)
                let! last = registry.Send(head list "shop:right" 0)
                Expect.equal last 200 "on the last free connection"

                // A login that is evicted before its check gets 429 instead of 401.
                if evicted = 401 then
                    do!
                        eventually "the logins have failed" (fun () ->
                            registry.Time.Advance(TimeSpan.FromMilliseconds 25.0)
                            registry.Desk.Broker.Logins.FailureCount >= int64 first.Length)

                let crowd = Array.append first (send 20)
                let response = registry.Send(head list "shop:right" 0)
                registry.Time.Advance(TimeSpan.FromSeconds 1.0)

                // The clock must not reach the deadlines, which would free the port too.
                do!
                    eventually "the other user's response" (fun () ->
                        registry.Time.Advance(TimeSpan.FromMilliseconds(if evicted = 0 then 1.0 else 25.0))
                        response.IsCompleted)

                Expect.equal response.Result 200 "served"

                do!
                    eventually "a client has made way" (fun () ->
                        crowd |> Array.exists (fun one -> one.IsCompleted && one.Result = evicted))
            }
]

let private loneUser =
    testCaseTask "a port's only user may send more requests at once than the port has connections"
    <| fun () ->
        task {
            use! registry = Registry.Open()

            let! statuses =
                Task.WhenAll [| for _ in 1..300 -> registry.Send(head list "shop:right" 0) |]

            Expect.allEqual statuses 200 "all are served"
        }

let private slowStarts =
    testCaseTask "clients that are slow to send their first request stay, and keep no other client out"
    <| fun () ->
        task {
            use! registry = Registry.Open()
            let slow = [| for _ in 1..200 -> registry.Connect() |]

            for user in [ "ads"; "shop" ] do
                let! status = registry.Send(head list $"{user}:right" 0).WaitAsync patience
                Expect.equal status 200 "a client after them"

            registry.Time.Advance(TimeSpan.FromSeconds 4.0)

            let! statuses =
                Task.WhenAll [| for client in slow -> registry.Send(client, head list "shop:right" 0) |]

            Expect.allEqual statuses 200 "all are served"
        }

let private silentCrowd =
    testCaseTask "silent clients may use the free slots too"
    <| fun () ->
        task {
            use! registry = Registry.Open()

            for _ in 1..600 do
                registry.Connect() |> ignore

            let! status = registry.Send(head list "shop:right" 0).WaitAsync patience
            Expect.equal status 200 "a client after them"
        }

let private stalledClients = [
    let own, other = IPAddress.Loopback, IPAddress.IPv6Loopback

    for name, wait, seconds, address, isEvicted in
        [
            "closes a stalled request for a client from the same address", HttpWait.Client, 1.0, own, true
            "leaves its only user the time to start with TLS", HttpWait.Handshake, 5.0, own, false
            "closes a stalled handshake for a client from another address", HttpWait.Handshake, 1.0, other, true
        ] ->
        testCaseTask $"a full port {name}"
        <| fun () ->
            task {
                let time = ManualTime()
                use slots = new HttpSlots(1, time, fun _ _ -> ())
                let! slow = slots.TakeAsync(own, none)
                slow.Begin wait
                time.Advance(TimeSpan.FromSeconds seconds)
                let next = slots.TakeAsync(address, none)
                Expect.equal slow.IsEvicted isEvicted "evicted"
                slots.Release slow
                let! _ = next
                ()
            }
]

let private burst =
    testCaseTask "a full port that finishes requests evicts none, even if it is shared and the queue is slow"
    <| fun () ->
        task {
            let time, evictions = ManualTime(), ref 0

            use slots =
                new HttpSlots(2, time, fun _ _ -> evictions.Value <- evictions.Value + 1)

            let take (user: string) (wait: HttpWait) =
                task {
                    let! slot = slots.TakeAsync(IPAddress.Loopback, none)
                    slot.Identify user
                    slot.Begin wait
                    return slot
                }

            let finish (slot: HttpSlot) =
                slot.NoteResponse()
                slots.Release slot

            let! other = take "User:root" HttpWait.None
            finish other
            let! queued = take "User:ads" HttpWait.Turn
            let! first = take "User:ads" HttpWait.None
            let mutable served = first

            for _ in 1..30 do
                time.Advance(TimeSpan.FromMilliseconds 500.0)
                let next = take "User:ads" HttpWait.None
                finish served
                let! slot = next
                served <- slot

            Expect.equal evictions.Value 0 "evictions while requests finish"
            time.Advance(TimeSpan.FromSeconds 1.0)
            let last = take "User:shop" HttpWait.None
            Expect.isTrue queued.IsEvicted "evicted after a stall"
            slots.Release queued
            let! _ = last
            ()
        }

let private guessing =
    testCaseTask "eviction does not speed up guessing, and a repeated wrong password does not hold up the right one"
    <| fun () ->
        task {
            use! registry = Registry.Open()
            let logins = registry.Desk.Broker.Logins

            let check user password =
                let slot = HttpSlot(IPAddress.Loopback, registry.Time)
                slot, logins.CheckAsync(IPEndPoint(IPAddress.Loopback, 1), slot, user, password, none).AsTask()

            let fail (passwords: string list) =
                task {
                    let expected = logins.FailureCount + int64 passwords.Length
                    let attempts = passwords |> List.map (check "ads")

                    do!
                        eventually "all have failed" (fun () ->
                            registry.Time.Advance UserLookups.Interval
                            logins.FailureCount = expected)

                    for slot, attempt in attempts do
                        slot.Evict()
                        let! principal = attempt
                        Expect.isNull principal "rejected"
                }

            do! fail (List.replicate 100 "old")
            let! right = snd (check "ads" "right")
            Expect.equal right "User:ads" "beside the retry loop"
            let failing = [ for one in logins.Failures.Top() -> one.User, one.Count ]
            Expect.equal failing [ "ads", 100L ] "the user is reported"

            do! fail [ for number in 2 .. Authenticator.MaxGuessesPerUser -> $"guess {number}" ]
            let slot, waiting = check "ads" "right"
            Expect.equal slot.Wait HttpWait.Login "even the right password waits"
            let! other = snd (check "shop" "right")
            Expect.equal other "User:shop" "another user does not"
            registry.Time.Advance(TimeSpan.FromHours 1.0)
            let! late = waiting
            Expect.equal late "User:ads" "after the delays"
            Expect.isEmpty (logins.Failures.Top()) "the report has ended"
        }

let private spraying =
    testCaseTask "guesses over many usernames share one limit, which leaves room for other addresses"
    <| fun () ->
        task {
            use! registry = Registry.Open()
            let logins = registry.Desk.Broker.Logins

            let check (host: int) user password =
                let client = IPEndPoint(IPAddress.Parse $"192.0.2.{host}", 1)
                logins.CheckAsync(client, HttpSlot(client.Address, registry.Time), user, password, none).AsTask()

            let spray (hosts: int list) (expected: int) =
                task {
                    for host, number in List.allPairs hosts [ 1..100 ] do
                        check host $"user {host} {number}" "guess" |> ignore

                    do!
                        eventually "the guesses have failed" (fun () ->
                            registry.Time.Advance UserLookups.Interval
                            logins.FailureCount >= int64 expected)

                    do! Task.Delay 200
                    registry.Time.Advance UserLookups.Interval
                    Expect.equal logins.FailureCount (int64 expected) "guesses within one delay"
                }

            do! spray [ 1 ] (Authenticator.MaxGuesses - Authenticator.SpareGuesses)
            let! other = check 2 "shop" "right"
            Expect.equal other "User:shop" "a user at another address"
            do! spray [ 3..6 ] Authenticator.MaxGuesses
        }

let private failingUsers =
    testCase "the user with the most failed logins is reported among any number of others"
    <| fun () ->
        let time = ManualTime()
        let failed = FailedLogins time

        for number in 1..1000 do
            time.Advance(TimeSpan.FromMilliseconds 1.0)
            failed.Add((if number % 10 = 0 then "ads" else $"user {number}"), IPAddress.Loopback)

        Expect.equal [ for one in failed.Top() -> one.User, one.Count ] [ "ads", 100L ] "reported"

let private quota =
    testCaseTask "requests count for top and against the user's quota, whose delay holds no place"
    <| fun () ->
        task {
            use! registry = Registry.Open()
            let broker = registry.Desk.Broker
            do! FetchQuotaTests.limitUsers registry.Desk "request_percentage" 1e-6
            let! first = registry.Send(head list "ads:right" 0)
            Expect.equal first 200 "within the quota"
            let delayed = [| for _ in 1..100 -> registry.Send(head list "ads:right" 0) |]
            let! other = registry.Send(head list "shop:right" 0)
            Expect.equal other 200 "another user"
            Expect.isFalse (delayed |> Array.exists _.IsCompleted) "delayed"

            do!
                eventually "all are answered" (fun () ->
                    registry.Time.Advance(TimeSpan.FromMilliseconds 100.0)
                    delayed |> Array.forall _.IsCompleted)

            Expect.all delayed (fun one -> one.Result = 200) "none is rejected"

            let row () =
                broker.Usage.Clients.Of("schema-registry", "User:ads", "127.0.0.1").Tally

            do! eventually "all are counted" (fun () -> row().[Tansu.Broker.Usage.Counted.Requests] = 101L)
            Expect.isGreaterThan (row().[Tansu.Broker.Usage.Counted.Throttled]) 0L "throttled"
        }

let private repeats =
    deskTest "a repeated registration is not parsed again, until the registry changes" (fun desk ->
        task {
            let registry = desk.Broker.Cluster.Schemas

            let fields =
                String.Join(",", [ for index in 1..500 -> $"{{'name':'f{index}','type':'int'}}" ])

            let text =
                ("{'type':'record','name':'R','fields':[" + fields + "]}").Replace('\'', '"')

            /// Returns the version, and whether the request has drawn the memory for parsing.
            let register () =
                let work () =
                    task {
                        let request = Tansu.Engine.Schemas.SchemaRequest("AVRO", text, [||])
                        let! struct (version, _) = registry.Registrar.RegisterAsync("s", request)
                        return version.Number, registry.Work.HeldBytes > 0L
                    }

                registry.Work.RunAsync((fun () -> ValueTask<int * bool>(work ())), none).AsTask()

            for expected in [ 1, true; 1, true; 1, false ] do
                let! found = register ()
                Expect.equal found expected "version and parsing"

            let! _ =
                registry.SubmitAsync(Tansu.Domain.Schemas.RegistryCommand.DeleteSubject("s", false))

            let! again = register ()
            Expect.equal again (2, true) "after a deletion"
        })

let private places =
    testCaseTask "a free place goes to the user who holds the fewest, and spare ones only to small holders"
    <| fun () ->
        task {
            let places = FairPlaces(3, 2)
            let held = [ for _ in 1..3 -> places.TryEnter "ads" ]
            Expect.isNull (places.TryEnter "ads") "no spare place for the large holder"
            let spare = [ places.TryEnter "shop"; places.TryEnter "root" ]
            Expect.all (held @ spare) (isNull >> not) "taken"
            Expect.isNull (places.TryEnter "late") "all are taken"
            use gone = new CancellationTokenSource()
            let ads = places.EnterAsync("ads", gone.Token)
            let late = places.EnterAsync("late", none)
            held.Head.Dispose()
            let! place = late
            Expect.isFalse ads.IsCompleted "the earlier waiter holds more"
            gone.Cancel()
            place :: held @ spare |> List.iter _.Dispose()
            Expect.isFalse (List.exists places.Has [ "ads"; "shop"; "root"; "late" ]) "all is given back"
        }

let tests =
    testList "shared HTTP ports" [
        yield! mistakes
        loneUser
        slowStarts
        silentCrowd
        yield! stalledClients
        burst
        guessing
        spraying
        failingUsers
        quota
        repeats
        places
    ]
