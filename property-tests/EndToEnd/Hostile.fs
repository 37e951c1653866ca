/// Malicious clients attack a broker through its port, beside a client that works and must notice nothing. The broker
/// is in this process, so that its memory can be measured.
module Tansu.PropertyTests.EndToEnd.Hostile

open System
open System.Buffers.Binary
open System.Net
open System.Net.Sockets
open System.Threading
open System.Threading.Tasks
open Expecto
open Serilog
open Tansu.Codec
open Tansu.Codec.Messages
open Tansu.Broker.Network
open Tansu.Host.Network
open Tansu.Broker.Requests
open Tansu.PropertyTests
open Tansu.PropertyTests.EndToEnd.RawClients
open Tansu.PropertyTests.Handlers.Desk
open Tansu.PropertyTests.Waiting

let private topic = "steady"
let private largeTopic = "large"
let private largeBytes = 900_000

let private connect (port: int) =
    let socket =
        new Socket(AddressFamily.InterNetwork, SocketType.Stream, ProtocolType.Tcp, NoDelay = true)

    socket.Connect(IPAddress.Loopback, port)
    socket

/// Sends bytes. The broker may close the connection at any time.
let private send (socket: Socket) (bytes: byte array) =
    task {
        try
            let mutable rest = ReadOnlyMemory bytes

            while not rest.IsEmpty do
                let! sent = socket.SendAsync rest
                rest <- rest.Slice sent
        with :? SocketException ->
            ()
    }

/// Sends bytes, closes this side, and reads until the broker closes the other.
let private sendAndLeave port (bytes: byte array) =
    task {
        use socket = connect port
        do! send socket bytes

        try
            socket.Shutdown SocketShutdown.Send
            let buffer = Array.zeroCreate<byte> 4096
            let mutable isOpen = true

            while isOpen do
                let! received = socket.ReceiveAsync(buffer, SocketFlags.None).WaitAsync patience
                isOpen <- received > 0
        with :? SocketException ->
            ()
    }

let private length (bytes: int) =
    let buffer = Array.zeroCreate<byte> 4
    BinaryPrimitives.WriteInt32BigEndian(buffer.AsSpan(), bytes)
    buffer

/// Request header: API key, version, correlation id, no client id, no tagged fields.
let private header (apiKey: int16) (version: int16) =
    use writer = new KafkaWriter()
    writer.WriteInt16 apiKey
    writer.WriteInt16 version
    writer.WriteInt32 1
    writer.WriteInt16 -1s
    Array.append (writer.ToArray()) [| 0uy |]

let private randomBytes (random: Random) port =
    task {
        for _ in 1..100 do
            let bytes = Array.zeroCreate<byte>(random.Next(1, 4096))
            random.NextBytes bytes

            // Give every other request a plausible length.
            if random.Next 2 = 0 then
                bytes[0] <- 0uy

            do! sendAndLeave port bytes
    }

let private impossibleLengths port =
    task {
        for bytes in [ Int32.MaxValue; Int32.MinValue; -1; 0; 9; 200 * 1024 * 1024 ] do
            do! sendAndLeave port (length bytes)
            do! sendAndLeave port (Array.append (length bytes) (header 0s 9s))
    }

/// Sends every API in every version with counts of arrays and strings that are negative, huge, or nested as deeply as
/// possible.
let private impossibleCounts (apis: ApiTable) port =
    task {
        for handler in apis.All do
            for version in handler.LowestVersion .. handler.HighestVersion do
                for filler in [ 0xffuy; 0x7fuy; 0x02uy; 0x00uy ] do
                    let body = Array.append (header handler.ApiKey version) (Array.create 200 filler)
                    do! sendAndLeave port (Array.append (length body.Length) body)
    }

/// Opens connections that stay: idle ones, some with half of a large request, and some that request much and read
/// nothing.
let private stayers port =
    task {
        let idle = [ for _ in 1..300 -> connect port ]
        let half = [ for _ in 1..100 -> connect port ]
        let metadata = header 3s 9s

        for socket in half do
            do! send socket (Array.concat [ length 1_000_000; metadata; Array.create 10_000 1uy ])

        let lazyOnes = [ for _ in 1..20 -> connect port ]

        for socket in lazyOnes do
            do! send socket (Array.concat (Array.replicate 10 (fetchFrame largeTopic 0 0L 1_000_000 0)))

        return idle @ half @ lazyOnes
    }

/// Produces a record and reads it back until `enough` completes, and at least 100 times. Every offset must be the
/// next one.
let private work bootstrap (first: int64) (enough: Task) =
    task {
        use client = new RawClient(bootstrap)
        let record = produceFrame topic 0 100
        let mutable offset = first

        while not enough.IsCompleted || offset < first + 100L do
            do! client.Send record
            let! produced = client.Receive<ProduceResponse>(produceVersion).WaitAsync patience
            let answer = produced.Responses[0].PartitionResponses[0]
            Expect.equal (answer.ErrorCode, answer.BaseOffset) (ErrorCode.None, offset) "produced"
            let mutable read = -1L, offset

            // A fetch without memory for its records is answered without any, so try again.
            while fst read < 0L do
                do! client.Send(fetchFrame topic 0 offset 100_000 1000)
                let! fetched = client.Receive<FetchResponse>(fetchVersion).WaitAsync patience
                read <- fetchedRange fetched.Responses[0].Partitions[0].Records offset

            Expect.equal read (offset, offset + 1L) "read back"
            offset <- offset + 1L

        return offset
    }

let private attack (desk: Desk) (listener: KafkaListener) (random: Random) first =
    task {
        let port = listener.Endpoint.Port
        let bootstrap = $"127.0.0.1:{port}"
        let! stayers = stayers port

        let attacking =
            Task.WhenAll(
                randomBytes random port :> Task,
                impossibleLengths port :> Task,
                impossibleCounts desk.Handlers port :> Task
            )

        let! next = work bootstrap first attacking
        do! attacking

        for socket in stayers do
            socket.Dispose()

        do! eventuallyWithin patience "all connections have gone" (fun () -> listener.ConnectionCount = 0)
        let budget = listener.Budget
        Expect.equal (budget.Small.HeldBytes + budget.Beginnings.HeldBytes + budget.Large.HeldBytes) 0L "requests"
        Expect.equal desk.Broker.FetchBudget.HeldBytes 0L "records"
        Expect.isFalse desk.Broker.Cluster.Completion.IsCompleted "the broker lives"
        Expect.isGreaterThan listener.MalformedRequestCount 500L "malformed requests are counted"
        return next, GC.GetTotalMemory true
    }

let tests =
    testCaseTask
        "whoever attacks a broker, another client's records are all taken and read, and memory returns"
        (fun () ->
            task {
                let! desk = Desk.Open()
                let! _ = desk.Create(topic, 1, [])
                let! _ = desk.Create(largeTopic, 1, [])
                let log = LoggerConfiguration().CreateLogger()

                use listener =
                    SocketAcceptor.Bind({ Host = "127.0.0.1"; Port = 0 }, NetworkOptions(), log)

                listener.Start(RequestDispatcher(desk.Handlers, log, ReplyBudget = desk.Broker.FetchBudget))

                for _ in 1..4 do
                    let! _ =
                        desk.Produce(largeTopic, [ 0, batchAt Records.CompressionCodec.None 1L 1 largeBytes ])

                    ()

                let random = Random(int Check.seed)
                // The first attack also compiles code and fills caches, so measure a second one.
                let! next, before = attack desk listener random 0L
                let! _, after = attack desk listener random next
                Expect.isLessThan (after - before) (16L * 1024L * 1024L) "bytes that a second attack has left behind"
                do! (desk :> IAsyncDisposable).DisposeAsync()
            })
