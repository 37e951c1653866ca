/// Host names with several addresses, some of which drop packets.
module Tansu.PropertyTests.Stores.DeadAddresses

open System
open System.Collections.Concurrent
open System.IO
open System.Net
open System.Net.Sockets
open System.Text.RegularExpressions
open System.Threading
open System.Threading.Tasks
open Expecto
open Tansu.Codec.Network
open Tansu.PropertyTests
open Tansu.PropertyTests.EndToEnd
open Tansu.PropertyTests.Stores.Helpers

let private newSocket () =
    new Socket(AddressFamily.InterNetwork, SocketType.Stream, ProtocolType.Tcp)

/// Race in virtual time, whose attempts the test completes. No packet is sent.
type private Race(addresses: string list, token: CancellationToken, onCancel: TaskCompletionSource<Socket> -> bool) =
    let time = Host.ManualTime()
    let attempts = ConcurrentQueue<string * TaskCompletionSource<Socket>>()

    let connect (address: IPAddress) (ended: CancellationToken) =
        let attempt = TaskCompletionSource<Socket>()
        ended.Register(fun () -> onCancel attempt |> ignore) |> ignore
        attempts.Enqueue((string address, attempt))
        attempt.Task

    let parsed = [| for address in addresses -> IPAddress.Parse address |]
    let outcome = Dialer.RaceAsync(parsed, connect, time, token)

    member _.Outcome = outcome
    member _.Tried = [ for address, _ in attempts -> address ]

    member _.Pass(ms: float) =
        time.Advance(TimeSpan.FromMilliseconds ms)

    member _.Attempt(index: int) : TaskCompletionSource<Socket> =
        Waiting.until "the attempt" (fun () -> attempts.Count > index)
        snd (Seq.item index attempts)

let private cancel (attempt: TaskCompletionSource<Socket>) = attempt.TrySetCanceled()

let private races = [
    test "the other family is tried after 250 ms, and the dead attempt is cancelled" {
        let race = Race([ "::2"; "::3"; "127.0.0.2" ], none, cancel)
        use socket = newSocket ()
        race.Pass 249.0
        Expect.equal race.Tried [ "::2" ] "before the delay"
        race.Pass 1.0
        race.Attempt(1).SetResult socket
        Expect.equal race.Outcome.Result socket "the connection"
        Expect.equal race.Tried [ "::2"; "127.0.0.2" ] "the attempts"
        Expect.isTrue (race.Attempt(0).Task.IsCanceled) "cancelled"
    }

    test "a slow first address can still win, and a late connection is closed" {
        use first = newSocket ()
        use late = newSocket ()

        let race =
            Race([ "127.0.0.2"; "127.0.0.3" ], none, fun attempt -> attempt.TrySetResult late)

        race.Pass 60_000.0
        race.Attempt 1 |> ignore
        race.Attempt(0).SetResult first
        Expect.equal race.Outcome.Result first "the connection"
        Expect.equal (first.SafeHandle.IsClosed, late.SafeHandle.IsClosed) (false, true) "closed"
    }

    test "a failure starts the next attempt at once, and a refusal is the reported cause" {
        let race = Race([ "::2"; "127.0.0.2"; "::3" ], none, cancel)
        race.Attempt(0).SetException(SocketException(int SocketError.NetworkUnreachable))
        race.Attempt(1).SetException(SocketException(int SocketError.ConnectionRefused))
        race.Attempt(2).SetException(SocketException(int SocketError.NetworkUnreachable))
        let error = (failure<SocketException> "the race" (fun () -> race.Outcome)).Result
        Expect.equal error.SocketErrorCode SocketError.ConnectionRefused "the cause"
    }

    test "the caller's timeout ends the race" {
        use timeout = new CancellationTokenSource()
        let race = Race([ "127.0.0.2"; "127.0.0.3" ], timeout.Token, cancel)
        timeout.Cancel()
        (failsWith<OperationCanceledException> "the race" (fun () -> race.Outcome)).Wait()
        Expect.equal race.Tried [ "127.0.0.2" ] "the attempts"
    }

    test "no other code opens connections" {
        let connects =
            Regex @"new (SocketsHttpHandler|HttpClientHandler|TcpClient|HttpClient\(\))|[sS]ocket\.Connect(Async)?\("

        let files = [
            for project in Directory.GetDirectories(Machine.repository, "Tansu.*") do
                for file in Directory.GetFiles(project, "*.cs", SearchOption.AllDirectories) do
                    if connects.IsMatch(File.ReadAllText file) then
                        Path.GetFileName file
        ]

        // The exceptions connect to Unix sockets, and to 127.0.0.1.
        Expect.equal (List.sort files) [ "ContainerSocket.cs"; "Dialer.cs"; "Relay.cs" ] "use Dialer"
    }
]

let private forward (client: TcpClient) (port: int) =
    task {
        use client = client
        use server = new TcpClient("127.0.0.1", port)
        let outside, inside = client.GetStream(), server.GetStream()
        return! Task.WhenAny(outside.CopyToAsync inside, inside.CopyToAsync outside)
    }

/// Runs a command for which localhost has a dead address, and then one that leads to the server's port.
let private reaches (serverPort: int) (variables: int -> (string * string) list) (arguments: int -> string list) =
    use scratch = new RealBroker.Scratch()
    let port = Machine.freePort ()

    // Linux drops every SYN while the backlog is full.
    use dead = new TcpListener(IPAddress.Loopback, port)
    dead.Start 0
    use _filler = new TcpClient("127.0.0.1", port)
    use live = new TcpListener(IPAddress.Parse "127.0.0.2", port)
    live.Start()

    let _accepting =
        task {
            while true do
                let! client = live.AcceptTcpClientAsync()
                forward client serverPort |> ignore
        }

    // The native binary must not depend on host.conf, which its image lacks.
    File.WriteAllText(
        $"{scratch.Path}/host.conf",
        if RealBroker.tansu.Head = "dotnet" then
            "multi on\n"
        else
            ""
    )

    File.WriteAllText($"{scratch.Path}/hosts", "127.0.0.1 localhost\n127.0.0.2 localhost\n")

    let script =
        "mount --bind hosts /etc/hosts && RESOLV_HOST_CONF=$PWD/host.conf exec \"$@\""

    let command =
        [ "unshare"; "--map-root-user"; "--mount"; "sh"; "-c"; script; "sh" ]
        @ RealBroker.tansu

    let ended =
        (RealBroker.runBy command scratch.Path (variables port) (arguments port)).Result

    Expect.equal ended.exitCode 0 (ended.output + ended.error)

let private verify url = [ "verify-store"; "--storage-engine"; url; "--rounds"; "1" ]

let private commands = [
    test "S3" {
        use mock = new S3Mock.S3Mock(S3Mock.ordinary)

        let variables (port: int) =
            Map.toList (S3Server.environment $"http://localhost:{port}")

        reaches (Uri(mock.Endpoint 0).Port) variables (fun _ -> verify "s3://test/x")
    }

    test "PostgreSQL, whose certificate and password file have only the name" {
        let server = LibpqVariables.withTls.Value
        let name, _ = server.NewOwnedDatabase().Result
        use home = new RealBroker.Scratch()
        File.WriteAllText($"{home.Path}/.pgpass", $"localhost:*:*:{name}:its\n")
        File.Copy($"{server.Directory}/ca.crt", $"{home.Path}/ca.crt")

        let variables _ = [
            "HOME", home.Path
            "PGSSLROOTCERT", "system"
            "SSL_CERT_FILE", $"{home.Path}/ca.crt"
        ]

        reaches server.Port variables (fun port -> verify $"postgres://{name}@localhost:{port}?connect_timeout=0")
    }

    test "a broker" {
        use scratch = new RealBroker.Scratch()
        use broker = RealBroker.start scratch
        let arguments (port: int) = [ "topic"; "list"; "--bootstrap-server"; $"localhost:{port}" ]
        reaches (Uri($"tcp://{broker.Bootstrap}").Port) (fun _ -> []) arguments
    }

    test "a schema registry" {
        use registry =
            new LoopbackHttp.LoopbackHttp(fun _ -> Task.FromResult(LoopbackHttp.Reply(200, [], "[]"B)))

        let arguments (port: int) = [ "schema"; "list"; "--registry"; $"http://localhost:{port}" ]
        reaches registry.Port (fun _ -> []) arguments
    }
]

let tests =
    testList "dead addresses" [ yield! races; Tier.all (testList "a command reaches" commands) ]
