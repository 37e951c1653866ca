/// A broker frees the cluster that it has left, although its clients stay connected.
module Tansu.PropertyTests.EndToEnd.ClosedClusters

open System
open System.Collections.Concurrent
open System.Net.Sockets
open System.Threading
open Expecto
open Tansu.Adapters.Stores
open Tansu.Broker.Memory
open Tansu.Broker.Runtime
open Tansu.Broker.Settings
open Tansu.Codec
open Tansu.Codec.Messages
open Tansu.CommandLine
open Tansu.Host.Network
open Tansu.PropertyTests.CommandLine
open Tansu.PropertyTests.EndToEnd.FlagRig
open Tansu.PropertyTests.Handlers.GroupRequests
open Tansu.PropertyTests.Stores
open Tansu.PropertyTests.Waiting

/// A broker with a standby in this process, where weak references show what it keeps.
type private ObservedBroker(mock: S3Mock.S3Mock) =
    let flags =
        $"broker {StandbyScene.bothStores} --listener-url tcp://127.0.0.1:0 --group-initial-rebalance-delay-ms 0"

    let options =
        match Running.parse (List.ofArray (flags.Split ' ')) with
        | RunBroker(options, _) -> options
        | _ -> failtest "the flags are rejected"

    let clusters = ConcurrentQueue<WeakReference>()
    let log = Serilog.Core.Logger.None
    let listeners = new SocketListeners(NetworkOptions(), log)
    let stop = new CancellationTokenSource()
    do listeners.Bind options.Listeners
    let listener = listeners.All[0].Listener

    let openStore (url: string) (options: StoreOptions) (_: CancellationToken) =
        task {
            let! store =
                S3Server.openFrom (mock.Endpoint 0) { S3Server.at (url.Replace("s3://", "")) with options = options }

            return store :> IStore
        }

    let running =
        let observer = {
            new BrokerObserver() with
                member _.OnServing(broker, _) =
                    clusters.Enqueue(WeakReference broker.Cluster)
        }

        let memory = MemoryPlan.For(options, 1L <<< 30)
        let settings = BrokerSettings.From(options, memory, [| listener |])

        let ports =
            BrokerPorts(
                settings,
                memory,
                listeners,
                log,
                TimeProvider.System,
                OpenStore = StoreOpener openStore,
                Observer = observer
            )

        (new BrokerRuntime(ports)).RunAsync stop.Token

    member _.Port = listener.Address.Port

    /// For each cluster that the broker has opened, whether it is still in memory.
    member _.Retained = [ for cluster in clusters -> cluster.IsAlive ]

    interface IDisposable with
        member _.Dispose() =
            stop.Cancel()
            running.Wait()

let private succeeds (error: ErrorCode) =
    Expect.equal error ErrorCode.None "the request"

let private clients: (Caller -> unit) list = [
    (fun caller -> caller.Produce 10)
    (fun caller -> succeeds (caller.Ask<FetchResponse>(RawClients.fetchFrame "t" 0 0L 1000 10).ErrorCode))
    (fun caller -> succeeds (caller.Ask<JoinGroupResponse>(RawClients.frame (joinRequest "classic" "") 3).ErrorCode))
    (fun caller ->
        succeeds (caller.Ask<ConsumerGroupHeartbeatResponse>(RawClients.frame (consumerJoin "m") 1).ErrorCode))
    (fun caller ->
        let response =
            caller.Ask<OffsetCommitResponse>(RawClients.frame (commitRequest "assigned" "t" [ 0, 1L ]) 9)

        succeeds response.Topics[0].Partitions[0].ErrorCode)
    (fun caller ->
        let request =
            InitProducerIdRequest(TransactionalId = "x", TransactionTimeoutMs = 60_000)

        succeeds (caller.Ask<InitProducerIdResponse>(RawClients.frame request 2).ErrorCode))
    (fun caller ->
        let request = ShareFetchRequest(GroupId = "queue", MemberId = "m")
        succeeds (caller.Ask<ShareFetchResponse>(RawClients.frame request 1).ErrorCode))
]

let tests =
    testCase "the cluster before a switchover is collected while its clients stay connected" (fun () ->
        use mock = new S3Mock.S3Mock(S3Mock.ordinary)
        use broker = new ObservedBroker(mock)

        let run arguments =
            (Running.run $"127.0.0.1:{broker.Port}" arguments).Result

        let sockets = [ for _ in clients -> new TcpClient("127.0.0.1", broker.Port) ]

        try
            let callers = [ for socket in sockets -> Caller(socket.GetStream()) ]
            List.iter2 (<|) clients callers

            until "the standby is current" (fun () ->
                (run [ "standby"; "status"; "--json" ]).Output.Contains "\"current\"")

            let switched = run [ "standby"; "switch"; "--execute"; "--no-check" ]
            Expect.equal switched.ExitCode 0 switched.Error

            until "only the new cluster is in memory" (fun () ->
                // A full collection pauses the other tests too.
                Thread.Sleep 1000
                GC.Collect()
                GC.WaitForPendingFinalizers()
                broker.Retained = [ false; true ])

            for caller in callers do
                succeeds (caller.TopicError())
        finally
            sockets |> List.iter _.Dispose())
