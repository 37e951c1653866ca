/// Clients that stall while they hold memory: they make way for others, and are left alone otherwise.
module Tansu.PropertyTests.Host.StallTests

open System
open System.Threading
open System.Threading.Tasks
open Expecto
open Tansu.Adapters.Memory
open Tansu.Engine.Reading
open Tansu.Broker.Network
open Tansu.Host.Network
open Tansu.PropertyTests.Host.Fixture
open Tansu.PropertyTests.Waiting

let private never = CancellationToken.None
let private length = FrameBuffer.FirstBytes * 2
let private part = FrameBuffer.FirstBytes + 1000
let private silence = TimeSpan.FromMilliseconds 100.0

/// Limits with memory for this many large requests. Only silence closes a connection during a test.
let private roomFor (requests: int) (silence: TimeSpan) =
    NetworkOptions(
        MaxLargeRequestBytes = int64 (requests * length),
        SilenceTimeout = silence,
        ShortageTimeout = TimeSpan.FromHours 1.0
    )

let private beginRequest (server: Server) (client: Client) =
    task {
        do! client.Send((frame 1 length)[.. part - 1])
        do! eventually "the request holds memory" (fun () -> server.Listener.Budget.Large.HeldBytes > 0L)
    }

let private expectServed (client: Client) (id: int) =
    task {
        do! client.Send(frame id length)
        let! answered = client.ReceiveId()
        Expect.equal answered id "served"
    }

let tests =
    testList "stalled clients" [
        testCaseTask "keep a half-sent request until another request needs the memory"
        <| fun () ->
            task {
                use server = new Server(echoToy (), roomFor 1 (TimeSpan.FromSeconds 1.0))
                use stalled = new Client(server)
                do! beginRequest server stalled
                do! Task.Delay 1500
                Expect.equal server.Listener.ConnectionCount 1 "nobody waits"
                use other = new Client(server)
                do! expectServed other 2
                do! stalled.ExpectClosed()
            }

        testCaseTask "stay if the broker itself holds most of the memory for which others wait"
        <| fun () ->
            task {
                use server = new Server(manualToy (), roomFor 8 silence)
                use stalled = new Client(server)
                do! beginRequest server stalled
                use busy = new Client(server)
                do! busy.Send(Array.concat [ for id in 1..8 -> frame id length ])
                do! eventually "a request waits" (fun () -> server.Listener.Budget.Large.HasWaiters)
                do! Task.Delay(silence * 5.0)
                Expect.equal server.Listener.ConnectionCount 2 "both are open"
            }

        testCaseTask "do not include a client that sends slowly"
        <| fun () ->
            task {
                let time = ManualTime()

                use server =
                    new Server(
                        echoToy (),
                        NetworkOptions(
                            MaxLargeRequestBytes = int64 length,
                            SilenceTimeout = TimeSpan.FromSeconds 6.0,
                            TimeProvider = time
                        )
                    )

                use slow = new Client(server)
                do! beginRequest server slow
                use other = new Client(server)
                let waiting = expectServed other 2
                do! eventually "a request waits" (fun () -> server.Listener.Budget.Large.HasWaiters)
                // The broker sees no progress for nine seconds, but the kernel has just seen bytes.
                time.Advance(TimeSpan.FromSeconds 9.0)
                do! slow.Send((frame 1 length)[part..])
                let! id = slow.ReceiveId()
                Expect.equal id 1 "served"
                do! waiting
            }

        testCaseTask "are overtaken by a client that has completed a request"
        <| fun () ->
            task {
                use server = new Server(echoToy (), roomFor 1 (TimeSpan.FromHours 1.0))
                let budget = server.Listener.Budget
                use known = new Client(server)
                use before = new Client(server)
                use after = new Client(server)
                do! expectServed known 2
                do! budget.Large.HoldAsync(int64 length, never)

                for index, client in List.indexed [ before; known; after ] do
                    do! client.Send((frame 1 length)[.. part - 1])
                    do! eventually "the request waits" (fun () -> budget.Large.WaiterCount = index + 1)

                budget.Large.Release(int64 length)
                do! known.Send((frame 1 length)[part..])
                let! id = known.ReceiveId()
                Expect.equal id 1 "served"
            }

        testCaseTask "keep an unread reply until another reply needs the memory"
        <| fun () ->
            task {
                // The reply is larger than a socket's buffers.
                let replies = ByteBudget 20_000_000L
                let toy = echoToy () :> IRequestProcessor

                let processor = {
                    new IRequestProcessor with
                        member _.ReplyBudget = replies

                        member _.ProcessAsync(connection, frame, cancellationToken) =
                            toy.ProcessAsync(connection, frame, cancellationToken)
                }

                use server = new Server(processor, roomFor 1 silence)
                use stalled = new Client(server)
                do! replies.HoldAsync(replies.LimitBytes, never)
                do! stalled.Send(frame 1 (int replies.LimitBytes))
                let! _ = stalled.Receive 8
                do! Task.Delay(silence * 5.0)
                Expect.equal server.Listener.ConnectionCount 1 "nobody waits"
                replies.HoldAsync(1L, never).AsTask() |> ignore
                do! eventually "closed and counted" (fun () -> server.Listener.SlowClientCount = 1L)
            }

        testCase "of a low rank are not overtaken for ever"
        <| fun () ->
            let budget = ByteBudget 100L
            Expect.isTrue (budget.TryHold 60L) "held"
            budget.HoldAsync(99L, 0L, never).AsTask() |> ignore

            let granted = [
                for _ in 1..3 do
                    budget.HoldAsync(60L, 1L, never).AsTask() |> ignore
                    budget.Release 60L
                    budget.HeldBytes
            ]

            Expect.equal granted [ 60L; 60L; 99L ] "the oldest waiter has its turn after one whole budget"
    ]
