namespace Tansu.PropertyTests.Simulation.ClientRuns

open System
open System.Threading.Tasks
open Tansu.Adapters.Stores
open Tansu.Broker.Runtime
open Tansu.CommandLine
open Tansu.PropertyTests.Simulation
open Tansu.Web
open Tansu.Web.Http

/// The differences of a `MonitoredBroker` from a default one.
[<NoComparison; NoEquality>]
type internal BrokerSetup = {
    LineTo: Bucket -> Process -> Line
    Flags: BrokerOptions
    /// Values for properties of the stores' options, of their limits and of the cluster's options.
    OfStores: (string * obj) list
    OfLimits: (string * obj) list
    OfCluster: (string * obj) list
} with

    static member Of(lineTo: Bucket -> Process -> Line) = {
        LineTo = lineTo
        Flags = BrokerOptions.Defaults
        OfStores = []
        OfLimits = []
        OfCluster = []
    }

/// A broker process with a standby, and the monitoring of the real binary. Counts each warning and problem as an alarm.
type internal MonitoredBroker(bed: Testbed, standby: Bucket, number: int, setup: BrokerSetup) =
    let host = $"broker-{number}"
    let own = bed.Scheduler.NewProcess(host, TimeSpan.Zero, HasContext = false)

    let complain (text: string) =
        bed.Findings.Count $"{MonitoredBroker.Alarm} at {bed.NowMs / 1000} s on {host}: {text}"

    let flags =
        setup.Flags.With(BrokerFlags.StorageEngine, bed.Store.Bucket.Url).With(BrokerFlags.StandbyStore, standby.Url)

    let port =
        new LinkPort(bed.Wires, bed.LinkPorts, number, own, (fun _ message -> message))

    let stack =
        BrokerStack(bed.Tcp, own, host, flags, 128L <<< 20, complain, complain, OpenLinks = fun () -> port)

    let metrics = BrokerMetrics("0", own.Time.GetUtcNow(), stack.Listeners.All)
    let serving = TaskCompletionSource()
    let mutable sampling: IDisposable = null

    let openStore (url: string) (given: StoreOptions) token : Task<IStore> =
        task {
            let bucket =
                [ bed.Store.Bucket; bed.Store.Data; standby ]
                |> List.find (fun one -> one.Url = url)

            let options = Determinism.set (given.``<Clone>$`` ()) setup.OfStores

            let! store =
                S3Store.OpenAsync(BucketPlace(bucket, setup.LineTo bucket own), options, null, token)

            Determinism.set store.Limits ((nameof store.Limits.NeedsVerification, box false) :: setup.OfLimits)
            |> ignore

            return store :> IStore
        }

    let observer = {
        new BrokerObserver() with
            member _.OnServing(broker, apis) =
                let struct (_, sampler) =
                    WebWiring.SurveysOf(broker, stack.Listeners, metrics, fun () -> Nullable())

                sampling <- sampler.Start own.Time
                metrics.Open(broker, apis)
                serving.SetResult()

            member _.OnLeaving _ = sampling.Dispose()
    }

    let running =
        bed.Spawn(own, fun () -> task { do! stack.Run(StoreOpener openStore, (fun () -> setup.OfCluster), observer) })

    /// The beginning of the names under which alarms are counted.
    static member Alarm = "alarm"

    member _.Serving = serving.Task

    /// Returns each series, with the labels that Prometheus adds, and its value.
    member _.Scrape() =
        let parse (line: string) =
            let at = line.LastIndexOf ' '

            let series =
                if line.Contains '{' then
                    line[.. at - 2] + ","
                else
                    line[.. at - 1] + "{"

            $"{series}job=\"tansu\",instance=\"{host}\"}}", line[at + 1 ..]

        let scrape () =
            task {
                do! metrics.RefreshAsync()
                metrics.Broker.Problems.Current |> Seq.iter (_.Text >> complain)

                return
                    metrics.Write().Split '\n'
                    |> Array.filter _.StartsWith("tansu_")
                    |> Array.map parse
            }

        bed.Scheduler.Spawn(own, scrape)

    member _.ShutDown() =
        task {
            bed.Scheduler.After(own, TimeSpan.Zero, stack.Stop)
            do! running
            bed.Scheduler.Kill own
            stack.Crash false
            port.Crash false
        }
