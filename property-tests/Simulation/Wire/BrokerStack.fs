namespace Tansu.PropertyTests.Simulation

open System
open System.Threading
open System.Threading.Tasks
open Serilog
open Serilog.Events
open Tansu.Adapters.Links
open Tansu.Adapters.Stores
open Tansu.Broker.Memory
open Tansu.Broker.Network
open Tansu.Broker.Runtime
open Tansu.Broker.Settings
open Tansu.CommandLine
open Tansu.Engine
open Tansu.Lake.Storage

/// The ports of the product's `BrokerRuntime` in one simulated process. The address is bound at once, and clients wait
/// until the cluster is open. Logged warnings go to `note`. Logged errors, which are bugs, go to `onError`.
[<Sealed; AllowNullLiteral>]
type internal BrokerStack
    (
        tcp: Tcp,
        owner: Process,
        host: string,
        options: BrokerOptions,
        heapBytes: int64,
        note: string -> unit,
        onError: string -> unit,
        ?tuneNetwork: ConnectionOptions -> unit,
        ?advertised: string
    ) =
    let sink = {
        new Serilog.Core.ILogEventSink with
            member _.Emit line =
                let report = if line.Level >= LogEventLevel.Error then onError else note
                report $"{line.RenderMessage()} {line.Exception}"
    }

    let log: ILogger =
        LoggerConfiguration().MinimumLevel.Warning().WriteTo.Sink(sink).CreateLogger()

    let address: Endpoint = { Host = host; Port = 9092 }

    let listener = {
        Listener.Unnamed(ListenerProtocol.Tcp, address) with
            Advertised = { address with Host = defaultArg advertised host }
    }

    let memory = MemoryPlan.For(options, heapBytes)
    let settings = BrokerSettings.From(options, memory, [| listener |])
    let disruptions = new Tansu.Log.Disruptions(owner.Time)

    let listeners =
        let network = ConnectionOptions(owner.Time, Disruptions = disruptions)
        let network = BrokerWiring.Limit(network, options, memory)
        defaultArg tuneNetwork ignore network
        new KafkaListeners(network, log)

    let stop = new CancellationTokenSource()

    do listeners.Add(listener, tcp.Listen(owner, host))

    member _.Settings = settings
    member _.Listeners = listeners

    /// Opens the port for links; null for none.
    member val OpenLinks: unit -> ILinkNetwork = (fun () -> null) with get, set

    member val OpenLake: unit -> LakeConnection = (fun () -> null) with get, set

    /// Sets how long requests without a timeout of their own wait for the store.
    member _.SetPatience(span: TimeSpan) =
        Determinism.set settings [
            nameof settings.CoordinatorTimeout, box span
            nameof settings.CatchUpTimeout, span
            nameof settings.AdminTimeout, span
        ]
        |> ignore

    /// Runs the broker until `Stop`. `tuned` returns the cluster's options that no flag sets. Both members must run in
    /// the broker's process.
    member this.Run(openStore: StoreOpener, tuned: unit -> (string * obj) list, observer: BrokerObserver) : Task =
        let ports =
            BrokerPorts(
                settings,
                memory,
                listeners,
                log,
                owner.Time,
                OpenStore = openStore,
                OpenLinks = (fun _ -> this.OpenLinks()),
                OpenLake = (fun _ _ -> this.OpenLake()),
                Tune = (fun (options: ClusterOptions) -> Determinism.set options (tuned ())),
                Observer = observer
            )

        (new BrokerRuntime(ports)).RunAsync stop.Token

    /// Begins a graceful shutdown, as SIGTERM does.
    member _.Stop() = stop.Cancel()

    /// Breaks the connections after the process was killed. A machine that fails too sends no resets.
    member _.Crash(withMachine: bool) = tcp.ResetAll(host, withMachine)
