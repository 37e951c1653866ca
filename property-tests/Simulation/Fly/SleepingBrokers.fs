// Brokers with default settings that start, stop, sleep and wake on command, in virtual time.
namespace Tansu.PropertyTests.Simulation

open System
open System.Collections.Generic
open System.Text.RegularExpressions
open System.Threading.Tasks
open Expecto
open Tansu.Adapters.Stores
open Tansu.Broker.Runtime
open Tansu.Codec
open Tansu.Codec.Messages
open Tansu.Codec.Records
open Tansu.CommandLine
open Tansu.Lake.Storage

/// The bucket and networks of a scripted scenario.
type internal SleepingCluster(scheduler: Scheduler, findings: Findings, main: Process) =
    member _.Scheduler = scheduler
    member _.Findings = findings
    member _.Main = main
    member val Tcp = Tcp scheduler
    member val Bucket = Bucket("s3://cluster", scheduler, ignore) with get, set
    member val Lake: Bucket option = None with get, set
    member val LakeFaults = Faults.none with get, set

    /// The options of the cluster that replace the brokers' defaults.
    member val Tuned: (string * obj) list = [] with get, set

    member val Standby: Bucket option = None with get, set
    member val Wires = Wires(scheduler, findings, LinkFaults.none)
    member val Ports = Dictionary<string, LinkPort>()
    member val BrokerCount = 0 with get, set
    member val HasLinks = true with get, set
    member val SharesAddress = true with get, set

    /// Whether both racks win every slot of their race.
    member val IsUnsafe = false with get, set

    /// The faults of all brokers that have none of their own.
    member val Faults = Faults.none with get, set

    /// The keys of all requests.
    member val Requests = List<string>()

    /// Runs for the key of each request, and may replace its faults.
    member val OnRequest: string -> Faults option = (fun _ -> None) with get, set

    /// The number of PUT requests.
    member val Writes = 0 with get, set

    /// The bytes of objects that reads have returned, and that writes have sent.
    member val TransferredBytes = 0L with get, set

    member _.Sleep(seconds: float) =
        Task.Delay(TimeSpan.FromSeconds seconds, main.Time)

/// A broker's process, which starts at once.
type internal SleepingBroker(cluster: SleepingCluster, region: string) =
    let scheduler, findings = cluster.Scheduler, cluster.Findings
    let timeout = TimeSpan.FromSeconds 30.0
    let number = cluster.BrokerCount + 1
    let name = $"{region}-{number}"
    let owner = scheduler.NewProcess(name, TimeSpan.Zero, HasContext = false)

    let port =
        new LinkPort(cluster.Wires, cluster.Ports, number, owner, (fun _ sent -> sent))

    let note text = findings.Note $"{name}: {text}"
    let mutable ownFaults = None

    let stack =
        let flags =
            BrokerOptions.Defaults.With(BrokerFlags.StorageEngine, cluster.Bucket.Url)

        let flags =
            match cluster.Standby with
            | Some standby -> flags.With(BrokerFlags.StandbyStore, standby.Url)
            | None -> flags

        BrokerStack(cluster.Tcp, owner, name, flags, 128L <<< 20, note, findings.Violation)

    let faultsFor (key: string) =
        note key
        cluster.Requests.Add key
        defaultArg (cluster.OnRequest key) (defaultArg ownFaults cluster.Faults)

    let put (key: string) send =
        if cluster.IsUnsafe && Regex.IsMatch(key, @"^verify-\w+-\d+/") then
            cluster.Bucket.Delete key

        cluster.Writes <- cluster.Writes + 1
        send ()

    let transfer (bytes: int) =
        cluster.TransferredBytes <- cluster.TransferredBytes + int64 bytes
        TimeSpan.Zero

    let openStore (url: string) options token : Task<IStore> =
        task {
            let line = {
                Line.Of(owner, (fun () -> Faults.none)) with
                    FaultsFor = faultsFor
                    Put = put
                    TransferTime = transfer
            }

            let bucket =
                if url = cluster.Bucket.Url then
                    cluster.Bucket
                else
                    cluster.Standby.Value

            let! store = S3Store.OpenAsync(BucketPlace(bucket, line), options, null, token)

            return store :> IStore
        }

    let tuned () = [
        "Rack", box region
        "CacheBytes", box 100_000L
        yield! cluster.Tuned
        if cluster.SharesAddress then
            "AdvertisedHost", box "proxy"
    ]

    let kill withMachine =
        scheduler.Kill owner
        stack.Crash withMachine
        port.Crash withMachine

    let exited = TaskCompletionSource<string>()

    let run () =
        task {
            let running = stack.Run(StoreOpener openStore, tuned, BrokerObserver())
            let! _ = Task.WhenAny running
            kill running.IsCompletedSuccessfully
            scheduler.After(cluster.Main, TimeSpan.Zero, (fun () -> exited.SetResult $"{running.Exception}"))
        }

    let produce (client: WireClient) (builder: RecordBatchBuilder) =
        let nowMs = cluster.Main.Time.GetUtcNow().ToUnixTimeMilliseconds()
        builder.Append(nowMs, Nullable(), ReadOnlyMemory [| 1uy |], ReadOnlySpan.Empty)
        client.Send<_, ProduceResponse>(timeout, 9, Requests.produce null timeout "t" 0 (builder.Build()))

    do
        cluster.BrokerCount <- number

        if cluster.HasLinks then
            stack.OpenLinks <- fun () -> port

        for lake in Option.toList cluster.Lake do
            stack.OpenLake <-
                fun () ->
                    let place = BucketPlace(lake, Line.Of(owner, (fun () -> cluster.LakeFaults)))
                    new LakeConnection(new BucketLake(place, StoreOptions(TimeProvider = owner.Time)), null, owner.Time)

        scheduler.Spawn(owner, run) |> ignore

    member _.Number = number

    /// Completes with the error, if any, when the process has exited.
    member _.Exited = exited.Task

    /// Whether a load balancer's TCP check passes.
    member _.IsListening = cluster.Tcp.IsListening name

    member _.SetFaults faults = ownFaults <- Some faults
    member _.Kill() = kill false

    member _.Suspend() =
        scheduler.Pause(owner, TimeSpan.FromDays 90.0, true)

    /// Suspends the timers and the wall clock too. The wall clock is corrected ten seconds after the resume.
    member this.Freeze() =
        owner.Freezes <- true
        this.Suspend()

    /// Sets the wall clock ahead for a while.
    member _.MisleadClock(lead: TimeSpan, duration: TimeSpan) =
        owner.LeadWallClock(lead, scheduler.Now + duration)

    member _.Connect() =
        WireClient(cluster.Tcp, cluster.Main, name)

    member _.Resume() = scheduler.Resume owner

    member _.Stop() : Task =
        owner.Post((fun _ -> stack.Stop()), null)
        exited.Task

    /// Counts the nodes in a Metadata response.
    member _.CountNodes() : Task<int> =
        task {
            let client = WireClient(cluster.Tcp, cluster.Main, name)
            let! response = client.Send<_, MetadataResponse>(timeout, 9, MetadataRequest())
            client.Close()
            return Seq.length response.Brokers
        }

    /// Sends the requests of a new producer, up to its first acknowledgement.
    member _.Produce(isIdempotent: bool) : Task =
        task {
            let client = WireClient(cluster.Tcp, cluster.Main, name)
            let topics = [| MetadataRequest.MetadataRequestTopic(Name = "t") |]
            let metadata = MetadataRequest(Topics = topics, AllowAutoTopicCreation = true)
            let! _ = client.Send<_, MetadataResponse>(timeout, 9, metadata)
            let mutable builder = RecordBatchBuilder()

            if isIdempotent then
                let request = Requests.initProducerId null timeout (-1L, -1s)
                let! given = client.Send<_, InitProducerIdResponse>(timeout, 4, request)
                builder <- RecordBatchBuilder(ProducerId = given.ProducerId, ProducerEpoch = 0s, BaseSequence = 0)

            let! response = produce client builder
            client.Close()
            Expect.equal (Requests.errorOf response) ErrorCode.None $"{name} acknowledges the record"
        }
