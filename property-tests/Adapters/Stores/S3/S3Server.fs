/// Real S3 server for the tests (Ceph), started by the first test that needs it and stopped with the test program.
/// Each test has a prefix of its own.
module Tansu.PropertyTests.Stores.S3Server

open System
open System.Diagnostics
open System.IO
open System.Net
open System.Net.Http
open System.Net.Sockets
open System.Threading
open System.Threading.Tasks
open Tansu.Adapters.Stores
open Tansu.PropertyTests

let private script =
    Path.Combine(Machine.repository, "property-tests", "servers", "ceph-s3.sh")

let private run (arguments: string list) =
    task {
        let start = ProcessStartInfo(script, arguments, RedirectStandardError = true)
        use child = Process.Start start
        let! errors = child.StandardError.ReadToEndAsync()
        do! child.WaitForExitAsync()

        if child.ExitCode <> 0 then
            failwith $"the S3 server for the tests does not start: {errors}"
    }

/// Starts a server, and returns its URL and its directory. A test that makes a server hang starts its own.
let start () =
    task {
        let directory =
            Path.Combine(Path.GetTempPath(), "tansu-ceph-" + Guid.NewGuid().ToString "N")

        Machine.need "ceph"
        let port = Machine.freePort ()
        AppDomain.CurrentDomain.ProcessExit.Add(fun _ -> (run [ "stop"; directory ]).Wait())

        do!
            run [
                "start"
                directory
                $"{port}"
                $"{Machine.freePort ()}"
                $"{Environment.ProcessId}"
            ]

        return $"http://127.0.0.1:{port}", directory
    }

let private server = lazy (start ())

/// Returns the server's URL, after starting it if necessary.
let endpoint () =
    task {
        let! address, _ = server.Value
        return address
    }

/// Sends a signal to the S3 gateway: `STOP` makes it hang, and `CONT` lets it go on.
let signal (own: Task<string * string>) (name: string) =
    task {
        let! _, directory = own

        let pid =
            File.ReadAllText(Path.Combine(directory, "run", "client.rgw.a.pid")).Trim()

        Machine.signal name (int pid)
    }

/// Environment variables of a broker that may use the bucket `test`.
let environment (endpoint: string) =
    Map.ofList [
        "AWS_ACCESS_KEY_ID", "testaccess"
        "AWS_SECRET_ACCESS_KEY", "testsecretkey"
        "AWS_ENDPOINT_URL", endpoint
    ]

let private lookup (variables: Map<string, string>) =
    Func<string, string>(fun name -> variables |> Map.tryFind name |> Option.toObj)

/// Settings with which a test opens a store. `change` changes the environment variables, and `wrap` can intercept
/// every request.
type Opening = {
    url: string
    options: StoreOptions
    change: Map<string, string> -> Map<string, string>
    wrap: HttpMessageHandler -> HttpMessageHandler
}

/// Returns a new prefix in the bucket.
let freshPlace () = "test/" + Guid.NewGuid().ToString "N"

let at url = { url = url; options = StoreOptions.Default; change = id; wrap = id }

/// Opens a store at another server than the shared one.
let openFrom endpoint (opening: Opening) =
    S3Store.OpenAsync(
        opening.url,
        opening.options,
        lookup (opening.change (environment endpoint)),
        Func<HttpMessageHandler, HttpMessageHandler> opening.wrap,
        CancellationToken.None
    )

let openWith (opening: Opening) =
    task {
        let! endpoint, _ = server.Value
        return! openFrom endpoint opening
    }

/// Opens an empty store for the contract. Trims have no grace period, so that the tests see their effect.
let fresh () =
    task {
        let options = StoreOptions(S3TrimGrace = TimeSpan.Zero)
        let! store = openWith { at (freshPlace ()) with options = options }
        return store :> IStore
    }

/// Function that answers a request itself or passes it on to the server with `send`.
type Decide =
    HttpRequestMessage -> CancellationToken -> (unit -> Task<HttpResponseMessage>) -> Task<HttpResponseMessage>

type private Intercept(inner: HttpMessageHandler, decide: Decide) =
    inherit HttpMessageHandler()
    let invoker = new HttpMessageInvoker(inner)

    override _.SendAsync(request, token) =
        decide request token (fun () -> invoker.SendAsync(request, token))

    override _.Dispose disposing =
        if disposing then
            invoker.Dispose()

        base.Dispose disposing

let intercept (decide: Decide) (inner: HttpMessageHandler) : HttpMessageHandler = new Intercept(inner, decide)

/// Answer with an error in S3's format.
let errorAnswer (status: int) (code: string) (request: HttpRequestMessage) =
    new HttpResponseMessage(
        enum<HttpStatusCode> status,
        RequestMessage = request,
        Content =
            new StringContent(
                $"<?xml version=\"1.0\"?><Error><Code>{code}</Code><Message>as the test wants it</Message></Error>",
                Text.Encoding.UTF8,
                "application/xml"
            )
    )
