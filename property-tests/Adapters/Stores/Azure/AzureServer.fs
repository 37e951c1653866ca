/// Azure Blob Storage for the tests: Microsoft's emulator, started by the first test that needs it and ended with the
/// test program. Each test has a prefix of its own.
module Tansu.PropertyTests.Stores.AzureServer

open System
open System.Diagnostics
open System.IO
open System.Net.Http
open System.Threading
open System.Threading.Tasks
open Tansu.Adapters.Stores
open Tansu.PropertyTests

let private script =
    Path.Combine(Machine.repository, "property-tests", "servers", "azurite.sh")

/// Account that every emulator has. Its key is public.
let account = "devstoreaccount1"

let key =
    "Eby8vdM02xNOcqFlqUwJPLlmEtlCDXJ1OUzFT50uSRZ6IFsuFq2UVErCz4I6tq/K1SZFPTOtr/KBHBeksoGMGw=="

/// Environment variables of a broker that may use the account.
let environment (endpoint: string) =
    Map.ofList [ "AZURE_STORAGE_KEY", key; "AZURE_STORAGE_ENDPOINT", endpoint ]

/// Parses the URL of a store in an environment with these variables.
let settings (url: string) (variables: Map<string, string>) =
    AzureSettings.Parse(url, Func<string, string>(fun name -> variables |> Map.tryFind name |> Option.toObj))

/// Creates the container `test`, because a broker never creates one.
let private createContainer (endpoint: string) =
    task {
        use http = new HttpClient()

        use request =
            new HttpRequestMessage(HttpMethod.Put, $"{endpoint}/{account}/test?restype=container")

        request.Headers.Add("x-ms-version", "2019-12-12")
        request.Headers.Add("x-ms-date", DateTimeOffset.UtcNow.ToString "R")
        do! AzureKey(account, key).AuthorizeAsync(request, http, CancellationToken.None)
        use! response = http.SendAsync request
        response.EnsureSuccessStatusCode() |> ignore
    }

let private server =
    lazy
        (task {
            Machine.need "azurite"
            let endpoint = $"http://127.0.0.1:{Machine.freePort ()}"

            let running =
                Process.Start(
                    ProcessStartInfo(script, [ "run"; string (Uri endpoint).Port; string Environment.ProcessId ])
                )

            AppDomain.CurrentDomain.ProcessExit.Add(fun _ -> running.Kill(entireProcessTree = true))
            let deadline = DateTime.UtcNow.AddSeconds 60.0
            let mutable isUp = false

            while not isUp do
                try
                    do! createContainer endpoint
                    isUp <- true
                with :? HttpRequestException when DateTime.UtcNow < deadline && not running.HasExited ->
                    do! Task.Delay 100

            return endpoint
        })

/// Address of the emulator, which starts if necessary.
let endpoint () = server.Value

/// Returns a new prefix in the container.
let freshPlace () =
    $"{account}/test/" + Guid.NewGuid().ToString "N"

/// Opens a store at the emulator. `change` changes the environment variables, and `wrap` can intercept every request.
let openWith (url: string) (options: StoreOptions) change (wrap: HttpMessageHandler -> HttpMessageHandler) =
    task {
        let! endpoint = server.Value

        return!
            S3Store.OpenAsync(
                settings url (change (environment endpoint)),
                options,
                Func<HttpMessageHandler, HttpMessageHandler> wrap,
                CancellationToken.None
            )
    }

/// Opens an empty store for the contract. Trims have no grace period, so that the tests see their effect.
let fresh () =
    task {
        let! store =
            openWith (freshPlace ()) (StoreOptions(S3TrimGrace = TimeSpan.Zero)) id id

        return store :> IStore
    }
