/// Real S3 servers other than Ceph: MinIO, which must work, and rclone and moto, which must be rejected.
module Tansu.PropertyTests.Stores.S3Products

open System
open System.Diagnostics
open System.IO
open System.Net.Http
open System.Threading
open System.Threading.Tasks
open Expecto
open Tansu.Adapters.Stores
open Tansu.PropertyTests
open Tansu.PropertyTests.EndToEnd.RealBroker
open Tansu.PropertyTests.Stores.Helpers
open Tansu.PropertyTests.Stores.LoopbackHttp

/// Starts a server on first use, and returns its URL. The server ends with the test program.
let private server (name: string) =
    lazy
        (task {
            Machine.need name
            let port = Machine.freePort ()
            let endpoint = $"http://127.0.0.1:{port}"

            let script =
                Path.Combine(Machine.repository, "property-tests", "servers", "s3-server.sh")

            use running = Process.Start(script, [ name; $"{port}"; $"{Environment.ProcessId}" ])
            use http = new HttpClient()
            let waited = Stopwatch.StartNew()
            let mutable isUp = false

            while not isUp do
                if running.HasExited || waited.Elapsed > patience then
                    failwith $"{name} did not start"

                try
                    // The unsigned request creates moto's bucket. The others reject it once they are ready.
                    use! response = http.PutAsync($"{endpoint}/test", null)
                    isUp <- int response.StatusCode < 500
                with :? HttpRequestException ->
                    ()

                do! Task.Delay 100

            return endpoint
        })

let private minio = server "minio"

let private openMinio () =
    task {
        let! endpoint = minio.Value
        let options = StoreOptions(S3TrimGrace = TimeSpan.Zero)

        let! store =
            S3Server.openFrom endpoint { S3Server.at (S3Server.freshPlace ()) with options = options }

        return store :> IStore
    }

let private variables endpoint =
    Map.toList (S3Server.environment endpoint)

let private brokerFlags url = [ "--listener-url"; "tcp://127.0.0.1:0"; "--storage-engine"; url ]

let private onMinio = [
    Contract.contract ("contract", openMinio)
    testCaseTask "no write is lost on a connection that MinIO closes after a conflict" (fun () ->
        task {
            use! store = openMinio ()

            let write number =
                task {
                    let! log = store.OpenLogAsync($"shard-{number}", none)

                    for entry in 1L .. 10L do
                        do! appendNext log entry
                        let! outcome = tryAppend log entry [| 1uy |] [||]
                        Expect.notEqual outcome AppendOutcome.Appended "the same entry again"
                }

            let! _ = Task.WhenAll [| for number in 1..8 -> write number |]
            ()
        })
    testCaseTask "verify-store passes, and a restarted broker serves its records" (fun () ->
        task {
            let! endpoint = minio.Value
            use scratch = new Scratch()
            let url = "s3://" + S3Server.freshPlace ()

            let! verified =
                run scratch.Path (variables endpoint) [ "verify-store"; url; "--rounds=1" ]

            Expect.equal verified.exitCode 0 verified.error
            Expect.isFalse (verified.error.Contains "cannot be reached") verified.error

            for command, input, expected in [ "produce", "hello\n", ""; "consume", "", "hello" ] do
                use broker = RealBroker.Start(scratch.Path, brokerFlags url, variables endpoint)

                let! output =
                    shell tansu.Head (tansu.Tail @ [ "cat"; command; "greetings"; "-b"; broker.Bootstrap ]) input

                Expect.stringContains output expected command
                broker.Terminate() |> ignore
                Expect.isFalse (broker.Log.Contains "cannot be reached") broker.Log
        })
]

/// The real server closes the connection so soon that the next request rarely meets it. This one waits for that
/// request.
let private closesLate =
    testCaseTask "a connection is not reused after a 412 from MinIO" (fun () ->
        task {
            // The server answers all requests of a connection in one asynchronous flow.
            let isClosing = AsyncLocal<bool>()

            let answer (request: HttpRequest) =
                let reply status (code: string) =
                    Reply(
                        status,
                        [ "Server", "MinIO" ],
                        Text.Encoding.UTF8.GetBytes $"<Error><Code>{code}</Code></Error>"
                    )

                if isClosing.Value then
                    Close
                elif request.method <> "PUT" then
                    reply 404 "NoSuchKey"
                elif request.headers.ContainsKey "if-none-match" then
                    isClosing.Value <- true
                    reply 412 "PreconditionFailed"
                else
                    Reply(200, [], [||])

            use server = new LoopbackHttp(answer >> Task.FromResult)

            use! store =
                S3Server.openFrom $"http://127.0.0.1:{server.Port}" (S3Server.at "test/x")

            let! log = store.OpenLogAsync("shard-0", none)

            for _ in 1..3 do
                let! outcome = tryAppend log 1L [| 1uy |] [||]
                Expect.equal outcome AppendOutcome.Conflict "the append"
                do! store.Blobs.PutAsync("a", sequence [| 1uy |], none)
        })

let private isRejected name =
    testCaseTask $"a broker and verify-store both call {name} unsafe" (fun () ->
        task {
            let! endpoint = (server name).Value
            use scratch = new Scratch()

            for arguments in [ [ "verify-store"; "s3://test/a" ]; "broker" :: brokerFlags "s3://test/b" ] do
                let! finished = run scratch.Path (variables endpoint) arguments
                let text = finished.output + finished.error
                Expect.equal finished.exitCode 1 text
                Expect.stringContains text "does not honour If-None-Match" arguments.Head
        })

let tests =
    testList "products" [ testList "MinIO" onMinio; closesLate; isRejected "rclone"; isRejected "moto" ]
