/// The PROXY protocol, by which a trusted proxy names its client.
module Tansu.PropertyTests.Host.ProxyTests

open System
open System.Net
open System.Net.Sockets
open System.Text
open System.Threading.Tasks
open Expecto
open Serilog
open Serilog.Events
open Tansu.CommandLine
open Tansu.Host.Network
open Tansu.PropertyTests.Host.Fixture
open Tansu.PropertyTests.Waiting

let private ours = [| IPNetwork.Parse "127.0.0.0/8" |]

let private line (text: string) = Encoding.ASCII.GetBytes(text + "\r\n")

let private from (address: string) =
    line $"PROXY TCP4 {address} 10.0.0.1 40000 9092"

/// Makes a header of version 2.
let private binary (command: byte) (family: byte) (body: byte array) = [|
    yield! "\r\n\r\n\000\r\nQUIT\n"B
    yield! [ command; family; byte (body.Length >>> 8); byte body.Length ]
    yield! body
|]

/// The addresses of version 2: the client with port 40000, and a destination.
let private addresses (client: string) =
    let bytes = IPAddress.Parse(client).GetAddressBytes()

    [|
        yield! bytes
        yield! Array.create bytes.Length 1uy
        0x9cuy
        0x40uy
        0x23uy
        0x84uy
    |]

/// Connects, and sends a header before any TLS handshake.
let private connect (server: Server) (header: byte array) =
    let client = new Client(server)
    client.Socket.Send header |> ignore
    client

let private expectServed (client: Client) =
    task {
        do! client.Send(frame 7 100)
        let! id = client.ReceiveId()
        Expect.equal id 7 "an echo"
    }

/// Waits for the only warning of a server.
let private warning (server: Server) =
    task {
        do! eventually "a line" (fun () -> not (server.Lines.AtLeast LogEventLevel.Warning).IsEmpty)
        return List.exactlyOne (server.Lines.AtLeast LogEventLevel.Warning)
    }

let private named = [
    "version 1 with IPv4", from "192.0.2.7", "192.0.2.7", "192.0.2.7:40000"
    "version 1 with IPv6", line "PROXY TCP6 2001:db8::7 ::1 40000 9092", "2001:db8::7", "[2001:db8::7]:40000"
    "version 1 with a mapped address", line "PROXY TCP6 ::ffff:192.0.2.7 ::1 1 2", "192.0.2.7", "192.0.2.7:1"
    "version 1 without a client", line "PROXY UNKNOWN", "127.0.0.1", "127.0.0.1:"
    "version 2 with IPv4", binary 0x21uy 0x11uy (addresses "192.0.2.7"), "192.0.2.7", "192.0.2.7:40000"
    "version 2 with IPv6", binary 0x21uy 0x21uy (addresses "2001:db8::7"), "2001:db8::7", "[2001:db8::7]:40000"
    "version 2 with extensions",
    binary 0x21uy 0x11uy [| yield! addresses "192.0.2.7"; 4uy; 1uy; 0uy; yield! Array.zeroCreate 256 |],
    "192.0.2.7",
    "192.0.2.7:40000"
    "version 2 for a health check", binary 0x20uy 0x11uy (addresses "192.0.2.7"), "127.0.0.1", "127.0.0.1:"
]

let private malformed = [
    "a request in place of a header", frame 1 100, "does not begin with a PROXY header"
    "an endless line", line ("PROXY " + String('x', 200)), "no CRLF within 107 bytes"
    "a line without CR", "PROXY UNKNOWN\n"B, "no CRLF"
    "too few fields", line "PROXY TCP4 192.0.2.7", "two addresses and two ports"
    "a short address", from "7", "IP address is invalid"
    "an octal address", from "010.0.0.1", "IP address is invalid"
    "a port that is too large", line "PROXY TCP4 192.0.2.7 10.0.0.1 65536 1", "port is invalid"
    "version 3", binary 0x31uy 0x11uy (addresses "192.0.2.7"), "unknown signature, version or command"
    "half of the addresses", binary 0x21uy 0x21uy (addresses "192.0.2.7"), "too short"
    "too many extensions", binary 0x21uy 0x11uy (Array.zeroCreate 4097), "the limit of 4096"
]

let private onEveryListener =
    testList "headers" [
        for name, header, address, remote in named do
            testCaseTask $"{name} gives the connection its address"
            <| fun () ->
                task {
                    let toy = echoToy ()
                    use server = new Server(toy, NetworkOptions(Proxies = ours))
                    use client = connect server header
                    do! expectServed client
                    let! (request: ToyRequest) = toy.Next()
                    Expect.equal request.Connection.Address (IPAddress.Parse address) "for ACLs, delays and quotas"
                    Expect.stringStarts request.Connection.RemoteAddress remote "for the log"
                }

        for version, header in [ 1, from "192.0.2.7"; 2, binary 0x21uy 0x11uy (addresses "192.0.2.7") ] do
            for name, proxies in [ "no proxy", [||]; "other proxies", [| IPNetwork.Parse "10.0.0.0/8" |] ] do
                testCaseTask $"a listener with {name} refuses version {version}, names the option, and serves others"
                <| fun () ->
                    task {
                        use server = new Server(echoToy (), NetworkOptions(Proxies = proxies))
                        use _refused = connect server header
                        let! said = warning server
                        Expect.stringContains said "PROXY protocol" "why"
                        Expect.stringContains said "proxy-from" "what to do"
                        use direct = new Client(server)
                        do! expectServed direct
                    }

        testCaseTask "the limit for one address counts clients, not their proxy"
        <| fun () ->
            task {
                let options = NetworkOptions(Proxies = ours, MaxConnectionsPerAddress = 1)
                use server = new Server(echoToy (), options)
                use first = connect server (from "192.0.2.7")
                do! expectServed first
                use other = connect server (from "192.0.2.8")
                do! expectServed other
                use _second = connect server (from "192.0.2.7")
                let! said = warning server
                Expect.stringContains said "192.0.2.7:40000" "the refused client"
                Expect.equal server.Listener.RefusedConnectionCount 1L "refused"
            }
    ]

let private bounds = [
    for name, header, cause in malformed do
        testCaseTask $"{name} ends the connection, and the log says why"
        <| fun () ->
            task {
                use server = new Server(echoToy (), NetworkOptions(Proxies = ours))
                use client = connect server header
                do! client.ExpectClosed()
                let! said = warning server
                Expect.stringContains said cause "why"
            }

    for version, header in [ 1, from "192.0.2.7"; 2, binary 0x21uy 0x11uy (addresses "192.0.2.7") ] do
        testCaseTask $"version {version} may be cut anywhere, and its end may come with the first request"
        <| fun () ->
            task {
                use server = new Server(echoToy (), NetworkOptions(Proxies = ours))

                for cut in 1 .. header.Length - 1 do
                    use client = connect server header[.. cut - 1]
                    do! Task.Delay 2
                    do! client.Send(Array.append header[cut..] (frame cut 100))
                    let! id = client.ReceiveId()
                    Expect.equal id cut "an echo"
            }

    testCaseTask "a header that stalls counts as a connection, and is given up after ten seconds"
    <| fun () ->
        task {
            let time = ManualTime()

            let options =
                NetworkOptions(Proxies = ours, MaxConnections = 1, TimeProvider = time)

            use server = new Server(echoToy (), options)
            use stalled = connect server "PROXY TC"B
            do! eventually "it counts" (fun () -> server.Listener.Resources.ConnectionCount = 1)
            let closed: Task = stalled.ExpectClosed()
            let due = TimeSpan.FromSeconds 10.0
            let! passed = advanceUntilEnded time (TimeSpan.FromSeconds 2.0) due closed
            Expect.isGreaterThanOrEqual passed due "not before its time"
            let said = List.last (server.Lines.AtLeast LogEventLevel.Warning)
            Expect.stringContains said "no PROXY header within 10000 ms" "why"
        }

    testCaseTask "neither a health check nor a stop is worth a line, and the stop does not wait for a header"
    <| fun () ->
        task {
            let options = NetworkOptions(Proxies = ours, TimeProvider = ManualTime())
            use server = new Server(echoToy (), options)
            (new Client(server) :> IDisposable).Dispose()
            use stalled = connect server "PRO"B
            use served = connect server (from "192.0.2.7")
            do! expectServed served
            do! server.Listener.StopAsync(patience).WaitAsync patience
            do! stalled.ExpectClosed()
            Expect.isEmpty (server.Lines.AtLeast LogEventLevel.Warning) "lines"
        }
]

let private option =
    testCaseTask "proxy-from in the URL holds for its listener alone"
    <| fun () ->
        task {
            let urls = "a=tcp://127.0.0.1:0?proxy-from=fd00::/8+127.0.0.1,b=tcp://127.0.0.1:0"

            let wanted =
                match CommandLine.Parse([| "broker"; "--listener-url"; urls |], "1", Func<_, _>(fun _ -> ""), null) with
                | RunBroker(options, _) -> options.Listeners
                | other -> failtest $"{other}"

            let toy = echoToy ()

            use listeners =
                new SocketListeners(NetworkOptions(), LoggerConfiguration().CreateLogger())

            listeners.Bind wanted
            listeners.Start toy

            for index, header, address in [ 0, from "192.0.2.7", "192.0.2.7"; 1, [||], "127.0.0.1" ] do
                use client = new TcpClient("127.0.0.1", listeners.All[index].Endpoint.Port)
                client.Client.Send(Array.append header (frame 1 100)) |> ignore
                let! (request: ToyRequest) = toy.Next()
                Expect.equal request.Connection.Address (IPAddress.Parse address) $"listener {index}"
        }

let tests =
    testList "PROXY protocol" [ onEveryListener; alsoOverTls onEveryListener; yield! bounds; option ]
