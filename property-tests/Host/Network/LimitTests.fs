/// Limits of connections: requests and memory in use, idle connections, and stopping.
module Tansu.PropertyTests.Host.LimitTests

open System
open System.Net.Sockets
open System.Threading
open System.Threading.Tasks
open Expecto
open Serilog.Events
open Tansu.Adapters.Memory
open Tansu.Engine.Reading
open Tansu.Adapters.Stores
open Tansu.Broker.Memory
open Tansu.Broker.Network
open Tansu.Host.Memory
open Tansu.Host.Network
open Tansu.PropertyTests
open Tansu.PropertyTests.Host.Fixture
open Tansu.PropertyTests.Waiting

let private options = NetworkOptions()
let private never = CancellationToken.None

/// Sends many requests at once to a processor that answers only when `expected` of them have started. Checks that
/// there are never more.
let private mostAtOnce (limits: NetworkOptions) (length: int) (expected: int) =
    task {
        let mutable outstanding = 0
        let mutable most = 0

        let toy =
            Toy(fun _ ->
                let now = Interlocked.Increment &outstanding
                most <- max most now)

        use server = new Server(toy, limits)
        use client = new Client(server)
        // The upper half of a toy's id is its API key, which is that of Produce below 65,536.
        let rounds = min 10 (65_535 / expected)
        let total = expected * rounds
        let sending = client.Send(Array.concat [ for id in 1..total -> frame id length ])

        for _ in 1..rounds do
            let batch = ResizeArray<ToyRequest>()

            for _ in 1..expected do
                let! (request: ToyRequest) = toy.Next()
                batch.Add request

            for request in batch do
                Interlocked.Decrement &outstanding |> ignore
                request.Echo()

            for request in batch do
                let! id = client.ReceiveId()
                Expect.equal id request.Id "order"

        do! sending
        Expect.equal most expected "the most that were started and not answered"
        do! eventually "all memory is given back" (fun () -> server.HeldBytes = 0L)
    }

let private memoryOfSmallRequests =
    testList "memory of small requests" [
        testCase "is used again, and never has two users"
        <| fun () ->
            let arrays = RequestArrays 1_000_000L
            let one = arrays.Rent 16_500
            let two = arrays.Rent 16_500
            Expect.isFalse (Object.ReferenceEquals(one, two)) "both in use"
            Expect.isTrue (one.Length >= 16_500 && one.Length <= 16_500 * 5 / 4) "little longer than it has to be"
            arrays.Return one
            Expect.equal arrays.UnusedBytes (int64 one.Length) "waits"
            Expect.isTrue (Object.ReferenceEquals(arrays.Rent 17_000, one)) "fits another length"
            Expect.equal arrays.UnusedBytes 0L "in use"

        testCase "waits for use up to a bound: what there is most of goes first"
        <| fun () ->
            let arrays = RequestArrays 100_000L
            let rented = List.init 10 (fun _ -> arrays.Rent 16_384)
            let rare = arrays.Rent 8_192
            arrays.Return rare
            rented |> List.iter arrays.Return
            Expect.isLessThanOrEqual arrays.UnusedBytes 100_000L "waits"
            Expect.isGreaterThan arrays.UnusedBytes 80_000L "and is nearly all of it"
            Expect.isTrue (Object.ReferenceEquals(arrays.Rent 8_192, rare)) "is still there"

        testCase "is not kept if there is no room for it"
        <| fun () ->
            let arrays = RequestArrays 500L
            arrays.Return(arrays.Rent 16_384)
            Expect.equal arrays.UnusedBytes 0L "left to the garbage collector"

        testCase "of large requests is used again, and is never counted"
        <| fun () ->
            let arrays = RequestArrays 0L
            let one = arrays.Rent 300_000
            Expect.isTrue (one.Length >= 300_000 && one.Length <= 300_000 * 5 / 4) "little longer than it has to be"
            arrays.Return one
            Expect.equal arrays.UnusedBytes 0L "held weakly"
            Expect.isTrue (Object.ReferenceEquals(arrays.Rent 310_000, one)) "fits another length"
            Expect.isFalse (Object.ReferenceEquals(arrays.Rent 310_000, one)) "in use"
    ]

let private backPressure =
    testList "back-pressure" [
        testCaseTask "a connection has a limit on unanswered requests"
        <| fun () -> task { do! mostAtOnce (NetworkOptions(MaxInFlightProduces = 4)) 50 4 }

        testCaseTask "8,192 small produce requests of one connection are in flight together"
        <| fun () -> task { do! mostAtOnce (NetworkOptions(MaxSmallRequestBytes = 1000L)) 50 8192 }

        testCaseTask "Metadata between produce requests waits for none of them, and the next one only for it"
        <| fun () ->
            task {
                let toy = manualToy ()
                use server = new Server(toy, NetworkOptions())
                use client = new Client(server)
                let ids = [ 1; 3 <<< 16; 2 ]
                do! client.Send(Array.concat [ for id in ids -> frame id 10 ])
                let! (first: ToyRequest) = toy.Next()
                let! (metadata: ToyRequest) = toy.Next()
                Expect.equal toy.StartedCount 0 "further requests before Metadata has its response"
                metadata.Echo()
                let! (second: ToyRequest) = toy.Next()
                second.Echo()
                first.Echo()

                for expected in ids do
                    let! id = client.ReceiveId()
                    Expect.equal id expected "the order of responses"
            }

        testCaseTask "pipelined produce requests share the memory of large requests"
        <| fun () ->
            task {
                let toy = manualToy ()

                let limits =
                    NetworkOptions(MaxLargeRequestBytes = 100_000L, SilenceTimeout = patience)

                use server = new Server(toy, limits)
                use client = new Client(server)
                let sending = client.Send(Array.concat [ for id in 1..4 -> frame id 40_000 ])
                do! eventually "the last one waits" (fun () -> server.Listener.Budget.Large.HasWaiters)
                Expect.equal (toy.StartedCount, server.Listener.Budget.Small.HeldBytes) (3, 40_000L) "started, small"

                for _ in 1..4 do
                    let! (request: ToyRequest) = toy.Next()
                    request.Echo()

                do! sending
            }

        testCaseTask "a connection has a limit on unanswered bytes"
        <| fun () -> task { do! mostAtOnce (NetworkOptions(MaxInFlightBytes = 1000L)) 400 2 }

        testCaseTask "a request larger than the limit is served by itself"
        <| fun () -> task { do! mostAtOnce (NetworkOptions(MaxInFlightBytes = 1000L)) 5000 1 }

        testCaseTask "all connections together have a limit on small requests"
        <| fun () ->
            task {
                let toy = manualToy ()
                use server = new Server(toy, NetworkOptions(MaxSmallRequestBytes = 1000L))
                use one = new Client(server)
                use two = new Client(server)
                do! one.Send(frame 1 600)
                let! (first: ToyRequest) = toy.Next()
                use three = new Client(server)
                do! two.Send(frame 2 600)
                do! three.Send(frame 3 600)
                Expect.equal server.HeldBytes 600L "held"
                first.Echo()
                let! (second: ToyRequest) = toy.Next()
                second.Echo()
                let! (third: ToyRequest) = toy.Next()
                third.Echo()
                Expect.equal (List.sort [ second.Id; third.Id ]) [ 2; 3 ] "both are served in the end"
            }

        testCaseTask "all connections together have a limit on large requests"
        <| fun () ->
            task {
                let length = FrameBuffer.FirstBytes * 3
                let toy = manualToy ()

                use server =
                    new Server(toy, NetworkOptions(MaxLargeRequestBytes = int64 length + 1L, SilenceTimeout = patience))

                use one = new Client(server)
                use two = new Client(server)
                let sending = Task.WhenAll(one.Send(frame 1 length), two.Send(frame 2 length))
                let! (first: ToyRequest) = toy.Next()
                Expect.equal server.Listener.Budget.Large.HeldBytes (int64 length) "held"
                Expect.equal toy.StartedCount 0 "the other waits"
                first.Echo()
                let! (second: ToyRequest) = toy.Next()
                second.Echo()
                do! sending
                Expect.equal (List.sort [ first.Id; second.Id ]) [ 1; 2 ] "both are served in the end"
            }

        testCaseTask "a small request does not wait for large ones"
        <| fun () ->
            task {
                let length = FrameBuffer.FirstBytes * 3
                let toy = manualToy ()

                use server =
                    new Server(
                        toy,
                        NetworkOptions(
                            MaxLargeRequestBytes = int64 length,
                            MaxBeginningBytes = int64 FrameBuffer.FirstBytes,
                            MaxSmallRequestBytes = int64 FrameBuffer.FirstBytes,
                            SilenceTimeout = patience
                        )
                    )

                let large = [ for _ in 1..4 -> new Client(server) ]
                let sending = Task.WhenAll [ for client in large -> client.Send(frame 1 length) ]
                let! (first: ToyRequest) = toy.Next()
                use small = new Client(server)
                do! small.Send(frame 2 100)
                let! (second: ToyRequest) = toy.Next()
                Expect.equal second.Id 2 "the small one"
                second.Echo()
                first.Echo()

                for _ in 2 .. large.Length do
                    let! (next: ToyRequest) = toy.Next()
                    next.Echo()

                do! sending

                for client in large do
                    (client :> IDisposable).Dispose()

                do! eventually "all memory is given back" (fun () -> server.HeldBytes = 0L)
            }

        testCaseTask "connections beyond the limit are closed"
        <| fun () ->
            task {
                use server = new Server(echoToy (), NetworkOptions(MaxConnections = 1))
                use first = new Client(server)
                do! first.Send(frame 1 10)
                let! (_: int) = first.ReceiveId()
                use second = new Client(server)
                do! second.Send(frame 1 10)
                do! second.ExpectClosed()
                do! first.Send(frame 2 10)
                let! id = first.ReceiveId()
                Expect.equal id 2 "the first goes on"
            }
    ]

let private budget =
    testList "budget" [
        testCaseTask "first come, first served; a cancelled wait holds nothing and lets the next pass"
        <| fun () ->
            task {
                let budget = ByteBudget 100L
                do! budget.HoldAsync(80L, never)
                use cancellation = new CancellationTokenSource()
                let large = budget.HoldAsync(90L, cancellation.Token).AsTask()
                let small = budget.HoldAsync(10L, never).AsTask()
                Expect.isFalse small.IsCompleted "it fits, and still waits its turn"
                cancellation.Cancel()
                do! small.WaitAsync patience
                do! eventually "cancelled" (fun () -> large.IsCanceled)
                Expect.equal budget.HeldBytes 90L "held"
            }

        testCaseTask "what is larger than the budget passes when nothing is held"
        <| fun () ->
            task {
                let budget = ByteBudget 100L
                do! budget.HoldAsync(1000L, never)
                let next = budget.HoldAsync(1L, never).AsTask()
                Expect.isFalse next.IsCompleted "waits"
                budget.Release 1000L
                do! next.WaitAsync patience
            }

        Check.property
            "however it is used, the budget is kept, nobody is forgotten, and nothing is left over"
            (fun (wants: uint16 list) ->
                let budget = ByteBudget 1000L
                let sizes = wants |> List.map (fun want -> int64 want % 1000L + 1L)
                let mutable held = 0L

                let tasks = [
                    for size in sizes do
                        task {
                            do! budget.HoldAsync(size, never)
                            Expect.isLessThanOrEqual (Interlocked.Add(&held, size)) 1000L "the budget"
                            do! Task.Yield()
                            Interlocked.Add(&held, -size) |> ignore
                            budget.Release size
                        }
                        :> Task
                ]

                Task.WhenAll(tasks).WaitAsync(patience).GetAwaiter().GetResult()
                Expect.equal budget.HeldBytes 0L "left over")
    ]

/// Lets a read wait for another one, which fails after this time. Returns whether the second read is still tried, and
/// its error.
let private triedAfterFailure (waited: TimeSpan) =
    task {
        let time = ManualTime()
        let gate = ReadGate(1, TimeSpan.FromSeconds 10.0, time)
        let first = TaskCompletionSource<int>()
        let mutable isTried = false

        let read (run: unit -> Task<int>) = gate.RunAsync("reading", 1, run, never)

        let failing = read (fun () -> first.Task)

        let waiting =
            read (fun () ->
                isTried <- true
                Task.FromResult 1)

        Expect.isFalse isTried "waits"
        time.Advance waited
        first.SetException(StoreUnavailableException "scripted")
        do! (failing :> Task).ContinueWith(ignore<Task>)
        do! (waiting :> Task).ContinueWith(ignore<Task>).WaitAsync patience

        return
            isTried,
            (if waiting.IsFaulted then
                 waiting.Exception.InnerException.Message
             else
                 "")
    }

let private reads =
    testList "reads" [
        testCaseTask "one that has waited for others, none of which succeeded, does not try as well"
        <| fun () ->
            task {
                let! isTried, message = triedAfterFailure (TimeSpan.FromSeconds 10.1)
                Expect.isFalse isTried "the store does not answer"
                Expect.stringContains message "reading failed: no read has succeeded" "why"
            }

        testCaseTask "one failure is nothing to go by"
        <| fun () ->
            task {
                let! tried = triedAfterFailure (TimeSpan.FromSeconds 9.9)
                Expect.equal tried (true, "") "read"
            }
    ]

/// Lets time pass in steps until the connection is closed. Returns how much time has passed.
let private untilClosed (time: ManualTime) (step: TimeSpan) (due: TimeSpan) (client: Client) =
    advanceUntilEnded time step due (client.ExpectClosed() :> Task)

/// Clock of a machine that stands still for a minute whenever a timer is created.
type private HaltingTime() =
    inherit ManualTime()

    override this.CreateTimer(callback, state, dueTime, period) =
        let timer = base.CreateTimer(callback, state, dueTime, period)
        this.Advance(TimeSpan.FromMinutes 1.0)
        timer

let private idle =
    testList "idle connections" [
        testCaseTask "a connection is closed also if the machine stood still while it was accepted"
        <| fun () ->
            task {
                let time = HaltingTime()
                use server = new Server(echoToy (), NetworkOptions(TimeProvider = time))
                use client = new Client(server)
                do! client.Send(frame 1 10)
                let! (_: int) = client.ReceiveId()
                let! passed = untilClosed time options.IdleTimeout options.IdleTimeout client
                Expect.isLessThanOrEqual passed (options.IdleTimeout * 5.0) "closed"
            }

        testCaseTask "a connection on which nothing happens is closed after the idle time"
        <| fun () ->
            task {
                let time = ManualTime()
                use server = new Server(echoToy (), NetworkOptions(TimeProvider = time))
                use client = new Client(server)
                do! client.Send(frame 1 10)
                let! (_: int) = client.ReceiveId()
                do! eventually "the broker has ended its send" (fun () -> server.HeldBytes = 0L)
                time.Advance(TimeSpan.FromMinutes 9.0)
                do! client.Send(frame 2 10)
                let! id = client.ReceiveId()
                Expect.equal id 2 "nine minutes are not idle"
                do! eventually "the broker has ended its send" (fun () -> server.HeldBytes = 0L)
                let! passed = untilClosed time (TimeSpan.FromMinutes 1.0) options.IdleTimeout client
                Expect.isGreaterThanOrEqual passed (TimeSpan.FromMinutes 9.0) "not before its time"
                Expect.isLessThanOrEqual passed (TimeSpan.FromMinutes 12.0) "nor long after"
                Expect.isEmpty (server.Lines.AtLeast LogEventLevel.Information) "no line"
            }

        testCaseTask "a request that waits for memory for too long goes with its connection"
        <| fun () ->
            task {
                let time = ManualTime()
                let length = FrameBuffer.FirstBytes * 2
                let toy = manualToy ()

                use server =
                    new Server(toy, NetworkOptions(MaxLargeRequestBytes = int64 length, TimeProvider = time))

                use one = new Client(server)
                do! one.Send(frame 1 length)
                let! (first: ToyRequest) = toy.Next()
                use two = new Client(server)
                let sending = two.Send(frame 2 length)
                do! eventually "it waits" (fun () -> server.Listener.Budget.Large.HasWaiters)
                let! passed = untilClosed time (TimeSpan.FromSeconds 5.0) options.StallTimeout two
                Expect.isGreaterThanOrEqual passed (TimeSpan.FromSeconds 30.0) "not before its time"
                do! sending.ContinueWith(ignore<Task>)
                do! eventually "what it held is given back" (fun () -> server.Listener.Budget.Beginnings.HeldBytes = 0L)
                first.Echo()
                let! id = one.ReceiveId()
                Expect.equal id 1 "who has memory is served"
            }

        testCaseTask "a client that waits for a reply is not idle"
        <| fun () ->
            task {
                let time = ManualTime()
                let toy = manualToy ()
                use server = new Server(toy, NetworkOptions(TimeProvider = time))
                use client = new Client(server)
                do! client.Send(frame 1 10)
                let! (request: ToyRequest) = toy.Next()
                time.Advance(TimeSpan.FromHours 5.0)
                request.Echo()
                let! id = client.ReceiveId()
                Expect.equal id 1 "answered"
            }

        testCaseTask "a client that takes nothing of its reply is closed sooner when others wait for the memory"
        <| fun () ->
            task {
                let time = ManualTime()
                let toy = manualToy ()
                let mutable isShort = false

                let processor = {
                    new IRequestProcessor with
                        member _.IsShortOfMemory = isShort

                        member _.ProcessAsync(connection, frame, cancellationToken) =
                            (toy :> IRequestProcessor).ProcessAsync(connection, frame, cancellationToken)
                }

                use server =
                    new Server(
                        processor,
                        NetworkOptions(TimeProvider = time, SlowClientTimeout = TimeSpan.FromMinutes 5.0)
                    )

                use client = new Client(server)
                // The request and its reply are larger than a socket's buffers.
                let sending = client.Send(frame 1 20_000_000)
                let! (request: ToyRequest) = toy.Next()
                do! sending
                request.Echo()
                time.Advance(TimeSpan.FromSeconds 60.0)
                Expect.equal server.Listener.ConnectionCount 1 "there is enough memory"
                isShort <- true
                let watch = Diagnostics.Stopwatch.StartNew()
                let mutable passed = TimeSpan.Zero

                while server.Listener.ConnectionCount > 0 && watch.Elapsed < patience do
                    time.Advance(TimeSpan.FromSeconds 5.0)
                    passed <- passed + TimeSpan.FromSeconds 5.0
                    do! Task.Delay 20

                Expect.equal server.Listener.ConnectionCount 0 "closed"
                do! eventually "all memory is given back" (fun () -> server.HeldBytes = 0L)
            }

        testCaseTask "a client that stops within a request is closed sooner, and its memory ends"
        <| fun () ->
            task {
                let time = ManualTime()
                use server = new Server(echoToy (), NetworkOptions(TimeProvider = time))
                use client = new Client(server)
                do! client.Send((frame 1 1000)[..100])
                do! eventually "the request has begun" (fun () -> server.HeldBytes > 0L)

                let! passed =
                    untilClosed time (TimeSpan.FromSeconds 10.0) options.StallTimeout client

                Expect.isLessThanOrEqual passed (TimeSpan.FromMinutes 2.0) "soon"
                do! eventually "all memory is given back" (fun () -> server.HeldBytes = 0L)
            }
    ]

let private stopping =
    testList "stopping" [
        testCaseTask "what is in flight is answered, long polls are told, new clients are refused"
        <| fun () ->
            task {
                let toy = manualToy ()
                use server = new Server(toy, options)
                use client = new Client(server)
                use quiet = new Client(server)
                do! client.Send(frame 1 10)
                let! (request: ToyRequest) = toy.Next()
                use registration = request.Connection.Stopping.Register(fun () -> request.Echo())
                do! server.Listener.StopAsync patience
                let! id = client.ReceiveId()
                Expect.equal id 1 "answered"
                do! client.ExpectClosed()
                do! quiet.ExpectClosed()
                Expect.equal server.Listener.ConnectionCount 0 "none left"
                Expect.throwsT<SocketException> (fun () -> (new Client(server) :> IDisposable).Dispose()) "refused"
            }

        testCaseTask "what takes longer than the grace is cut off"
        <| fun () ->
            task {
                let time = ManualTime()
                let toy = manualToy ()

                use server =
                    new Server(toy, NetworkOptions(TimeProvider = time, DrainTimeout = TimeSpan.FromHours 1.0))

                use client = new Client(server)
                do! client.Send(frame 1 10)
                let! (request: ToyRequest) = toy.Next()
                let stopping = server.Listener.StopAsync(TimeSpan.FromSeconds 3.0)
                Expect.isFalse stopping.IsCompleted "waits"
                do! eventually "told to stop" (fun () -> request.Connection.Stopping.IsCancellationRequested)

                while not stopping.IsCompleted do
                    time.Advance(TimeSpan.FromSeconds 1.0)
                    let! (_: Task) = Task.WhenAny(stopping, Task.Delay 20)
                    ()

                do! stopping
                do! client.ExpectClosed()
                Expect.isTrue request.Cancellation.IsCancellationRequested "cancelled"
                request.NoReply()
            }

        testCaseTask "a port in use is said so, and is free again after stopping"
        <| fun () ->
            task {
                let first = new Server(echoToy (), options)
                let endpoint = { loopback with Port = first.Listener.Endpoint.Port }

                let bind () =
                    SocketAcceptor.Bind(endpoint, options, Serilog.Core.Logger.None)

                try
                    bind () |> ignore
                    failtest "bound twice"
                with :? ListenException as refusal ->
                    Expect.stringContains refusal.Message $"tcp://127.0.0.1:{endpoint.Port}" "where"
                    Expect.stringContains refusal.Message "in use" "why"

                use client = new Client(first)
                do! client.Send(frame 1 10)
                let! (_: int) = client.ReceiveId()
                do! (first :> IAsyncDisposable).DisposeAsync()
                use again = bind ()
                Expect.equal again.Endpoint endpoint "the same again"
            }

        testCase "[::] takes IPv4 too, and an unknown host is said so"
        <| fun () ->
            let listener =
                SocketAcceptor.Bind({ Host = "::"; Port = 0 }, options, Serilog.Core.Logger.None)

            use client =
                new Socket(AddressFamily.InterNetwork, SocketType.Stream, ProtocolType.Tcp)

            client.Connect("127.0.0.1", listener.Endpoint.Port)
            listener.DisposeAsync().AsTask().Wait()

            Expect.throwsT<ListenException>
                (fun () ->
                    SocketAcceptor.Bind({ Host = "203.0.113.9"; Port = 0 }, options, Serilog.Core.Logger.None)
                    |> ignore)
                "not this machine's"
    ]

let private memory =
    testList "memory" [
        for limit, compaction, heap in
            [
                256L, -1L, 128L
                1024L, -1L, 896L
                1024L, 32L, 896L
                1024L, 132L, 796L
                1024L, 8192L, 512L
            ] do
            testCase $"of {limit} MiB with {compaction} MiB for compaction, {heap} MiB are the heap's"
            <| fun () ->
                let mebi = 1024L * 1024L
                let bytes = if compaction < 0L then compaction else compaction * mebi
                Expect.equal (MemoryLimit.HeapBytes(limit * mebi, bytes)) (heap * mebi) "the heap's"

        testCase "a broker on the machine of fly.toml accepts more connections than Fly's proxy sends"
        <| fun () ->
            let config = System.IO.File.ReadAllText $"{Machine.repository}/fly.toml"

            let number (pattern: string) =
                int64 (System.Text.RegularExpressions.Regex.Match(config, pattern).Groups[1].Value)

            // A machine's kernel keeps up to 56 MiB of its memory.
            let usable = (number @"(?m)^memory = ""(\d+)mb""" - 56L) <<< 20
            let heap = MemoryLimit.HeapBytes(usable, -1L)
            let plan = MemoryPlan.For(Tansu.CommandLine.BrokerOptions.Defaults, heap)
            Expect.isGreaterThan (int64 plan.MaxConnections) (number @"(?m)^hard_limit = (\d+)") "connections"
    ]

/// Limits that connections with TLS keep as well.
let ofConnections = testList "limits" [ backPressure; idle; stopping ]

let tests =
    testList "limits" [ memoryOfSmallRequests; backPressure; budget; reads; idle; stopping; memory ]
