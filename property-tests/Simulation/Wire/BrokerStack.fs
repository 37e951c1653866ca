namespace Tansu.PropertyTests.Simulation

open System
open System.Threading.Tasks
open Serilog
open Serilog.Events
open Tansu.Broker.Core
open Tansu.Broker.Handlers
open Tansu.Broker.Memory
open Tansu.Broker.Network
open Tansu.Broker.Requests
open Tansu.Broker.Settings
open Tansu.CommandLine
open Tansu.Host

/// The product's listeners, connections and handlers in one simulated process. The address is bound at once, and
/// clients wait until `Serve`. Logged warnings go to `note`. Logged errors, which are bugs, go to `onError`.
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
        ?tuneNetwork: ConnectionOptions -> unit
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
    let listener = { Listener.Unnamed(ListenerProtocol.Tcp, address) with Advertised = address }
    let memory = MemoryPlan.For(options, heapBytes)
    let settings = BrokerSettings.From(options, memory, [| listener |])
    let disruptions = new Tansu.Log.Disruptions(owner.Time)

    let listeners =
        let network = BrokerWiring.NetworkOf(options, memory)

        let own = [
            nameof network.TimeProvider, box owner.Time
            nameof network.Disruptions, disruptions
        ]

        defaultArg tuneNetwork ignore (Determinism.set network own)
        new KafkaListeners(network, log)

    let mutable core: BrokerCore = null

    do listeners.Add(listener, tcp.Listen(owner, host))

    /// The record of stalls, which the engine must get in its options.
    member _.Disruptions = disruptions

    member _.Memory = memory
    member _.Settings = settings
    member _.Log = log
    member _.Listeners = listeners

    /// The state that handlers share; null before `Serve`.
    member _.Core = core

    /// Sets how long requests without a timeout of their own wait for the store.
    member _.SetPatience(span: TimeSpan) =
        Determinism.set settings [
            nameof settings.CoordinatorTimeout, box span
            nameof settings.CatchUpTimeout, span
            nameof settings.AdminTimeout, span
        ]
        |> ignore

    /// Serves clients from an open cluster. Must run in the broker's process.
    member _.Serve(engine: Tansu.Engine.Cluster) =
        let authorizer = AclAuthorizer(settings.Acls, (fun () -> engine.Catalog))
        core <- new BrokerCore(engine, settings, log, owner.Time, Authorizer = authorizer)
        listeners.Start(BrokerWiring.DispatcherOf(core, HandlerList.Create core))

    /// Shuts down gracefully, as after SIGTERM.
    member _.Stop(grace: TimeSpan) : Task =
        task {
            let leaving = core.Cluster.LeaveAsync grace

            let! _ =
                Task.WhenAny(leaving, Task.Delay(TimeSpan.FromMilliseconds 400.0, owner.Time))

            do! Task.WhenAll(leaving, listeners.StopAsync grace)
            do! core.CloseAsync grace
        }

    /// Breaks the connections after the process was killed. A machine that fails too sends no resets.
    member _.Crash(withMachine: bool) = tcp.ResetAll(host, withMachine)
