/// Calls the console's API of a real broker.
module Tansu.PropertyTests.EndToEnd.ConsoleRig

open System
open System.IO
open System.Net.Http
open System.Text
open System.Text.Json.Nodes
open Expecto
open Tansu.PropertyTests.EndToEnd.FlagRig
open Tansu.PropertyTests.EndToEnd.RealBroker
open Tansu.PropertyTests.Stores
open Tansu.PropertyTests.Stores.S3Mock

let http = new HttpClient(Timeout = patience)

let urlOf (broker: FlaggedBroker) =
    $"http://127.0.0.1:{broker.MetricsPort}"

/// Client that sends these headers with each request.
type Api(broker: FlaggedBroker, headers: (string * string) list) =
    /// Returns the status and the JSON.
    member _.Send(method: string, path: string, ?body: string) =
        use request =
            new HttpRequestMessage(HttpMethod method, $"{urlOf broker}/api/{path}")

        body |> Option.iter (fun text -> request.Content <- new StringContent(text))

        for name, value in headers do
            request.Headers.TryAddWithoutValidation(name, value) |> ignore

        use response = http.Send request
        int response.StatusCode, JsonNode.Parse(response.Content.ReadAsStream())

    member this.Status(path: string) = fst (this.Send("GET", path))

    /// Returns the JSON of a request that must succeed.
    member this.Must(method: string, path: string, ?body: string) =
        let status, json = this.Send(method, path, ?body = body)
        Expect.equal status 200 $"{method} {path}: {json}"
        json

    member this.Get(path: string) = this.Must("GET", path)

    member _.With(name: string, value: string) = Api(broker, (name, value) :: headers)

    member this.WithToken() =
        this.With("X-Tansu-Token", string (this.Get("session").["token"]))

    member this.As(user: string, password: string) =
        this.With("Authorization", "Basic " + Convert.ToBase64String(Encoding.UTF8.GetBytes $"{user}:{password}"))

    member this.Bearing(token: string) =
        this.With("Authorization", $"Bearer {token}")

/// A value for `WEB_CONSOLE_TOKEN`.
let consoleToken = "a-token-for-the-console"

/// Lists a property of each object in an array.
let column (array: string) (property: string) (json: JsonNode) = [
    for item in json[array].AsArray() -> string item[property]
]

/// Runs a command of the tool, which must succeed.
let tool (environment: (string * string) list) (command: string) =
    let ended =
        (run (Path.GetTempPath()) environment (List.ofArray (command.Split ' '))).Result

    Expect.equal ended.exitCode 0 $"{command}: {ended.error}"

let firstUser = [ "ADMIN_USER", "root"; "ADMIN_PASSWORD", "sécret" ]

/// Runs a test on a broker with the super user `root`, and `anna`, who may only consume the topic `shown`.
let withLoginAnd (flags: string list) (test: FlaggedBroker -> unit) =
    use broker =
        new FlaggedBroker(
            [ "--listener-url"; "sasl+tcp://127.0.0.1:0"; "--metrics-auth"; "metrics" ]
            @ flags,
            firstUser
        )

    use scratch = new Scratch()
    File.WriteAllText($"{scratch.Path}/password", "hers")

    let asRoot =
        tool [
            "BOOTSTRAP_SERVER", $"sasl+tcp://{broker.Process.Bootstrap}"
            "BOOTSTRAP_USER", "root"
            "BOOTSTRAP_PASSWORD", "sécret"
        ]

    asRoot $"user create anna --password-file {scratch.Path}/password"
    asRoot "acl create anna --consumer --topic shown --group shop"
    test broker

/// The same without further flags.
let withLogin (test: FlaggedBroker -> unit) = withLoginAnd [] test

/// Trades a password for a login. Returns the ticket and the cookie.
let logIn (broker: FlaggedBroker) (user: string) (password: string) =
    use client =
        new HttpClient(new HttpClientHandler(UseCookies = false), Timeout = patience)

    let basic = Convert.ToBase64String(Encoding.UTF8.GetBytes $"{user}:{password}")
    let session = Api(broker, []).As(user, password).Get "session"
    client.DefaultRequestHeaders.Add("Authorization", $"Basic {basic}")
    client.DefaultRequestHeaders.Add("X-Tansu-Token", string session["token"])
    use response = client.PostAsync($"{urlOf broker}/api/login", null).Result
    let answer = JsonNode.Parse(response.Content.ReadAsStream())
    string answer["ticket"], (Seq.head (response.Headers.GetValues "Set-Cookie")).Split(';').[0]

/// Two linked brokers on the S3 mock, whose only user is the super user `root`.
type LoginCluster() =
    let mock = new S3Mock(ordinary)
    let brokers = ResizeArray<FlaggedBroker>()

    let start () =
        let variables = [
            "STORAGE_ENGINE", "s3://test/x"
            "LISTENER_URL", "sasl+tcp://127.0.0.1:0"
            "GROUP_INITIAL_REBALANCE_DELAY_MS", "0"
            yield! Map.toList (S3Server.environment (mock.Endpoint 0))
        ]

        brokers.Add(new FlaggedBroker([], firstUser @ variables))
        Seq.last brokers

    do
        for broker in [ start (); start () ] do
            let root = Api(broker, []).As("root", "sécret")
            soon "both are linked" (fun () -> string (root.Get("overview").["chartedBrokers"]) = "2")

    member _.Mock = mock
    member _.First = brokers[0]
    member _.Second = brokers[1]

    /// Starts another broker.
    member _.Start() = start ()

    member _.RejectWrites() =
        mock.Rule <-
            fun request ->
                if request.method = "PUT" then
                    Refuse(503, "SlowDown")
                else
                    Serve

    interface IDisposable with
        member _.Dispose() =
            for broker in brokers do
                (broker :> IDisposable).Dispose()

            (mock :> IDisposable).Dispose()
