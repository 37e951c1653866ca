/// Three brokers on the S3 mock, with everything in PastUse.fs. Many bugs show only on such a cluster.
module Tansu.PropertyTests.UsedCluster

open System
open System.Net.Http
open System.Threading
open Tansu.PropertyTests.EndToEnd.RealBroker
open Tansu.PropertyTests.Host
open Tansu.PropertyTests.Stores.S3Mock

/// A broker's ports on 127.0.0.1, which stay the same when it restarts.
type Ports = { kafka: int; sasl: int; link: int; http: int; registry: int }

let private freePorts () = {
    kafka = Machine.freePort ()
    sasl = Machine.freePort ()
    link = Machine.freePort ()
    http = Machine.freePort ()
    registry = Machine.freePort ()
}

/// A super user and its password, for the SASL listener, the console and the registry. Clients of the plaintext
/// listener are super users too.
let admin = "admin", "admin-password"

let private http =
    new HttpClient(new SocketsHttpHandler(UseProxy = false), Timeout = patience)

/// Fails while a broker restarts, or if the machine is so busy that the broker times the request out.
let private tryScrape (ports: Ports) =
    try
        Some(http.GetStringAsync($"http://127.0.0.1:{ports.http}/metrics").GetAwaiter().GetResult())
    with
    | :? HttpRequestException
    | :? OperationCanceledException -> None

let private scrape (ports: Ports) =
    Waiting.askUntil patience (fun () -> tryScrape ports) Option.isSome (fun _ -> "a broker cannot be scraped")
    |> Option.get

let private gauge (name: string) (ports: Ports) =
    MetricsText.parse (scrape ports) |> Map.tryFind name |> Option.defaultValue 0.0

/// The cluster of a program, such as `RealBroker.tansu`. `Start` fills it, which takes about half a minute.
type UsedCluster(program: string list, bucket: S3MockOptions) =
    let scratch = new Scratch()
    let mock = new S3Mock(bucket)
    let ports = List.init 3 (fun _ -> freePorts ())
    let running = Array.zeroCreate<RealBroker> ports.Length
    let started = ResizeArray<RealBroker>()
    let stopping = new CancellationTokenSource()

    let storeVariables = [
        "AWS_ENDPOINT_URL_S3", mock.Endpoint 0
        "AWS_ACCESS_KEY_ID", "test"
        "AWS_SECRET_ACCESS_KEY", "test"
        "AWS_REGION", "us-east-1"
        "AWS_ALLOW_HTTP", "true"
        "AWS_EC2_METADATA_DISABLED", "true"
    ]

    let launch (index: int) (flags: (string * string) list) =
        let url (port: int) = $"tcp://127.0.0.1:{port}"
        let own = ports[index]
        let listeners = $"plain={url own.kafka},sasl=sasl+{url own.sasl}"

        let common = [
            "--storage-engine", "s3://test/cluster"
            "--lake-url", "s3://test/lake"
            "--listener-url", listeners
            "--advertised-listener-url", listeners
            "--link-url", url own.link
            "--metrics-listener-url", url own.http
            "--schema-registry-listener-url", url own.registry
            "--admin-user", fst admin
            "--super-users", "User:ANONYMOUS"
            "--memory-limit", "512MiB"
            "--log-format", "json"
        ]

        let arguments =
            common @ flags |> List.collect (fun (name, value) -> [ name; value ])

        let variables = ("ADMIN_PASSWORD", snd admin) :: storeVariables
        running[index] <- RealBroker.Start(scratch.Path, arguments, variables, program)
        lock started (fun () -> started.Add running[index])

    let stop (index: int) =
        match running[index].Terminate() with
        | 0, _ -> ()
        | code, _ -> failwith $"a broker shut down with exit code {code}; it said:\n{running[index].Log}"

    /// Maintenance would otherwise run at a different point of each test.
    let withoutMaintenance = [ "--compaction-interval", "3600000" ]

    let awaitLinks () =
        for index, own in List.indexed ports do
            running[index]
                .Until("the brokers link", (fun () -> gauge "tansu_link_peers" own = float (ports.Length - 1)))

    /// Fills the store through one broker, and merges its records. Then starts all brokers with empty caches.
    member _.Start() =
        let first = $"127.0.0.1:{ports[0].kafka}"
        let quickly = "--commit-interval", "0"
        launch 0 (quickly :: withoutMaintenance)
        PastUse.write first
        stop 0
        launch 0 [ quickly; "--compaction-interval", "1000" ]
        running[0].Until("the records are merged", (fun () -> gauge "tansu_compaction_passes_total" ports[0] > 0.0))
        PastUse.abandonGroups first
        stop 0
        mock.Forget()

        for index in 0 .. ports.Length - 1 do
            launch index withoutMaintenance

    /// Scrapes each broker now and then every 15 s, as Prometheus does.
    member _.StartScraper() =
        let loop () =
            while not stopping.IsCancellationRequested do
                ports |> List.iter (tryScrape >> ignore)
                stopping.Token.WaitHandle.WaitOne(TimeSpan.FromSeconds 15.0) |> ignore

        Thread(loop, IsBackground = true).Start()

    /// Shuts a broker down gracefully, starts it again, and waits until all brokers are linked.
    member _.Restart(index: int) =
        stop index
        launch index withoutMaintenance
        awaitLinks ()

    /// Returns the series of each broker, with their values.
    member _.Scrape() =
        ports |> List.map (scrape >> MetricsText.parse)

    member _.Ports = ports
    member _.Bootstrap = String.Join(',', [ for own in ports -> $"127.0.0.1:{own.kafka}" ])
    member _.Mock = mock

    /// Variables with which a program reaches the mock. Its bucket is `test`.
    member _.StoreVariables = storeVariables

    /// A temporary directory, which is deleted with the cluster.
    member _.Folder = scratch.Path

    /// The JSON lines of each broker process so far, including those that have stopped.
    member _.Logs = lock started (fun () -> [ for broker in started -> broker.Log ])

    interface IDisposable with
        member _.Dispose() =
            stopping.Cancel()

            for broker in started do
                (broker :> IDisposable).Dispose()

            (mock :> IDisposable).Dispose()
            (scratch :> IDisposable).Dispose()
