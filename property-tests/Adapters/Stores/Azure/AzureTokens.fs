/// Tokens of a managed identity. A server on loopback plays its endpoint, and every test names that server.
module Tansu.PropertyTests.Stores.AzureTokens

open System
open System.Collections.Concurrent
open System.Net
open System.Net.Http
open System.Text
open System.Threading.Tasks
open Expecto
open Tansu.Adapters.Stores
open Tansu.PropertyTests.Host
open Tansu.PropertyTests.Stores.Helpers
open Tansu.PropertyTests.Stores.LoopbackHttp

let private text status (body: string) =
    Reply(status, [], Encoding.UTF8.GetBytes body)

/// Answers with a token that was issued for a day, and has this many minutes left.
let private token (name: string) (minutes: float) =
    let expiry = DateTimeOffset.UtcNow.AddMinutes(minutes).ToUnixTimeSeconds()
    text 200 $"""{{"access_token":"{name}","expires_in":"86399","expires_on":"{expiry}"}}"""

/// The endpoint. `answer` gets the number of the request, from 1.
type private Identity(answer: int -> HttpReply) =
    let asked = ConcurrentQueue<HttpRequest>()

    let server =
        new LoopbackHttp(fun request ->
            asked.Enqueue request
            Task.FromResult(answer asked.Count))

    member _.Asked = List.ofSeq asked
    member _.Port = server.Port
    member _.OfMachine = [ "AZURE_POD_IDENTITY_AUTHORITY_HOST", $"http://127.0.0.1:{server.Port}" ]

    member _.OfContainer = [
        "IDENTITY_ENDPOINT", $"http://127.0.0.1:{server.Port}/token"
        "IDENTITY_HEADER", "proof"
        "AZURE_CLIENT_ID", "me"
    ]

    member this.Source(time: ManualTime) =
        let variables = Map.ofList this.OfMachine
        AzureTokenSource.Of(Func<string, string>(variables.TryFind >> Option.toObj), time)

    interface IDisposable with
        member _.Dispose() = (server :> IDisposable).Dispose()

let private direct = new HttpClient(new SocketsHttpHandler(UseProxy = false))

/// Sends a request before it returns, so that a renewal has ended when a test goes on.
type private Blocking() =
    inherit HttpMessageHandler()
    override _.SendAsync(request, _) = Task.FromResult(direct.Send request)

/// Gets a token once a second. Returns each token or fault, and the seconds in which the endpoint was asked.
let private during (seconds: int) (answer: int -> HttpReply) =
    use identity = new Identity(answer)
    use http = new HttpMessageInvoker(new Blocking())
    let time = ManualTime()
    let source = identity.Source time
    let asked = ResizeArray<int>()

    let outcomes = [
        for second in 0 .. seconds - 1 do
            try
                source.GetAsync(http, none).AsTask().GetAwaiter().GetResult()
            with :? ObjectServerException as error ->
                string error.Fault

            if identity.Asked.Length > asked.Count then
                asked.Add second

            time.Advance(TimeSpan.FromSeconds 1.0)
    ]

    outcomes, List.ofSeq asked

let private renewals = [
    testCase "expires_on counts, since expires_in counts from the issue"
    <| fun () ->
        let tokens, asked =
            during 600 (fun number -> if number = 1 then token "old" 10.0 else token "new" 60.0)

        Expect.equal (tokens.Head, List.last tokens, asked.Length) ("old", "new", 2) "renewed before ten minutes"

    testCase "a token's last minutes cost one request in 30 seconds, and a failure does not end them"
    <| fun () ->
        let tokens, asked =
            during 100 (fun number -> if number = 2 then text 429 "" else token "same" 4.0)

        Expect.allEqual tokens "same" "tokens"
        Expect.equal asked [ 0; 30; 60; 90 ] "seconds"

    for status in [ 404; 409; 410; 429; 499; 500 ] do
        testCase $"{status} is tried again, with growing pauses"
        <| fun () ->
            let tokens, asked =
                during 100 (fun number -> if number < 7 then text status "{}" else token "good" 60.0)

            Expect.equal (List.distinct tokens) [ "NotSent"; "good" ] "outcomes"
            Expect.equal asked [ 0; 2; 6; 14; 30; 60; 90 ] "seconds"

    testCase "400 is final, and an answer without a token is not"
    <| fun () ->
        Expect.equal (fst (during 1 (fun _ -> text 400 "{}"))) [ "Denied" ] "400"

        for body in
            [
                "<html>"
                "[]"
                """{"access_token":1,"expires_in":5}"""
                """{"access_token":"a"}"""
            ] do
            Expect.equal (fst (during 1 (fun _ -> text 200 body))) [ "NotSent" ] body

    testCase "nobody waits for a renewal while the token is valid"
    <| fun () ->
        use identity =
            new Identity(fun number -> if number = 1 then token "old" 4.0 else Hang)

        let time = ManualTime()
        let source = identity.Source time
        source.GetAsync(direct, none).AsTask().Wait()
        time.Advance(TimeSpan.FromMinutes 1.0)
        let next = source.GetAsync(direct, none).AsTask()
        Expect.isTrue next.IsCompleted "at once"
        Expect.equal next.Result "old" "the token"
]

/// Opens an empty container that accepts only the token that `accepted` returns.
let private openWith (variables: (string * string) list) (accepted: unit -> string) =
    let answer (request: HttpRequestMessage) =
        let status, code =
            if $"{request.Headers.Authorization}" <> $"Bearer {accepted ()}" then
                HttpStatusCode.Unauthorized, "InvalidAuthenticationInfo"
            elif request.RequestUri.Query.Contains "comp=list" then
                HttpStatusCode.OK, "None"
            else
                HttpStatusCode.NotFound, "BlobNotFound"

        let response =
            new HttpResponseMessage(status, Content = new StringContent("<EnumerationResults />"))

        response.Headers.Add("x-ms-error-code", code)
        Task.FromResult response

    S3Store.OpenAsync(
        AzureServer.settings "mine/data/x" (Map.ofList variables),
        StoreOptions.Default,
        Func<HttpMessageHandler, HttpMessageHandler>(S3Server.intercept (fun request _ _ -> answer request)),
        none
    )

/// Makes `proxy` the process's proxy for one port. Other tests run meanwhile, and keep the proxy that they had.
let private proxying (port: int) (proxy: Identity) =
    let before = HttpClient.DefaultProxy

    HttpClient.DefaultProxy <- {
        new IWebProxy with
            member _.Credentials
                with get () = before.Credentials
                and set _ = ()

            member _.IsBypassed uri =
                uri.Port <> port && before.IsBypassed uri

            member _.GetProxy uri =
                if uri.Port = port then
                    Uri $"http://127.0.0.1:{proxy.Port}"
                else
                    before.GetProxy uri
    }

    {
        new IDisposable with
            member _.Dispose() = HttpClient.DefaultProxy <- before
    }

let private asksOnce name (variables: Identity -> (string * string) list) (parts: string list) header =
    testCaseTask $"the managed identity of a {name} is asked once" (fun () ->
        task {
            use identity = new Identity(fun _ -> token "good" 60.0)
            use! store = openWith (variables identity) (fun () -> "good")
            let! names = namesOf store.Blobs ""
            Expect.isEmpty names "nothing is there"
            let asked = List.exactlyOne identity.Asked
            Expect.contains (Map.toList asked.headers) header "the header"

            for part in parts do
                Expect.stringContains $"{asked.method} {asked.target}" part "the request"
        })

let private stores = [
    asksOnce "machine" _.OfMachine [ "GET /metadata/identity/oauth2/token?" ] ("metadata", "true")
    asksOnce "container" _.OfContainer [ "GET /token?"; "client_id=me" ] ("x-identity-header", "proof")

    testCaseTask "the request for a token passes no proxy" (fun () ->
        task {
            use identity = new Identity(fun _ -> token "good" 60.0)
            use proxy = new Identity(fun _ -> text 403 "")
            use _ = proxying identity.Port proxy
            use! _ = openWith identity.OfMachine (fun () -> "good")
            Expect.equal (identity.Asked.Length, proxy.Asked.Length) (1, 0) "requests"
        })

    testCaseTask "a token that Azure rejects is replaced" (fun () ->
        task {
            use identity = new Identity(fun number -> token $"token{number}" 60.0)
            let accepted = ref "token1"
            use! store = openWith identity.OfMachine (fun () -> accepted.Value)
            accepted.Value <- "token2"

            let! error =
                failure<StoreUnavailableException> "rejected" (fun () -> namesOf store.Blobs "")

            Expect.stringContains error.Message "rejected the token" "the message"

            // Wait out the shortest pause between two requests for a token.
            do! Task.Delay 1100
            let! names = namesOf store.Blobs ""
            Expect.equal (names, identity.Asked.Length) ([], 2) "with the second token"
        })
]

let tests = testList "azure's managed identity" (renewals @ stores)
