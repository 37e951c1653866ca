/// Kafka Connect in distributed mode. Its source connector is MirrorMaker's, which every Kafka release includes.
module Tansu.PropertyTests.EndToEnd.ConnectWorkers

open System
open System.Net.Http
open System.Text
open System.Text.Json
open Expecto
open Tansu.PropertyTests
open Tansu.PropertyTests.EndToEnd.ApplicationRig
open Tansu.PropertyTests.EndToEnd.JavaProcess
open Tansu.PropertyTests.EndToEnd.PipelineWorker
open Tansu.PropertyTests.EndToEnd.RealBroker

let workerSettings (bootstrap: string) (url: string) = [
    yield! fromGuide "Worker"
    "bootstrap.servers", bootstrap
    "listeners", url
    "rest.advertised.host.name", "127.0.0.1"
    "group.id", "connect"
    "plugin.discovery", "service_load"
    for kind in [ "config"; "offset"; "status" ] do
        $"{kind}.storage.topic", $"connect-{kind}"
    for part in [ "key"; "value" ] do
        $"{part}.converter", "org.apache.kafka.connect.converters.ByteArrayConverter"
]

let connectorSettings (bootstrap: string) = [
    yield! fromGuide "Source connector"
    "connector.class", "org.apache.kafka.connect.mirror.MirrorSourceConnector"
    "tasks.max", "2"
    "topics", input
    "source.cluster.alias", "copied"
    "source.cluster.bootstrap.servers", bootstrap
    "target.cluster.bootstrap.servers", bootstrap
]

let private copying () =
    let classPath = Jars.connect ()
    use scratch = new Scratch()
    use brokers = new Brokers(scratch.Path)
    use http = new HttpClient(new SocketsHttpHandler(UseProxy = false))
    createTopic brokers.Bootstrap input []

    let urls = List.init 2 (fun _ -> $"http://127.0.0.1:{Machine.freePort ()}")

    let succeeds (method: HttpMethod) (path: string) (json: string) =
        use request = new HttpRequestMessage(method, $"{urls.Head}/connectors/copy/{path}")
        request.Content <- new StringContent(json, Encoding.UTF8, "application/json")

        try
            use response = http.SendAsync(request).Result
            response.IsSuccessStatusCode
        with :? AggregateException ->
            false

    // Connect never restarts a task whose transaction has timed out, as it does on a stalled machine.
    let sinceRestart = Diagnostics.Stopwatch.StartNew()

    let restartFailedTasks () =
        if sinceRestart.Elapsed.TotalSeconds > 45.0 then
            succeeds HttpMethod.Post "restart?includeTasks=true&onlyFailed=true" ""
            |> ignore

            sinceRestart.Restart()

    let workers = [
        for url in urls do
            let file = propertiesIn scratch.Path (workerSettings brokers.Bootstrap url)
            new JavaProcess(scratch.Path, classPath, [ "org.apache.kafka.connect.cli.ConnectDistributed"; file ])
    ]

    let application = {
        processes = workers
        source = brokers.Bootstrap
        target = brokers.Bootstrap
        copy = $"copied.{input}"
        supervise = restartFailedTasks
    }

    try
        let connector = JsonSerializer.Serialize(dict (connectorSettings brokers.Bootstrap))
        await brokers application "the connector is created" (fun () -> succeeds HttpMethod.Put "config" connector)
        survive brokers application |> ignore
    finally
        for worker in workers do
            (worker :> IDisposable).Dispose()

let tests =
    testCase "Kafka Connect writes each record once although workers and brokers are killed" copying
