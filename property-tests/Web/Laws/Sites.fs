/// The HTTP sites of a broker in this process, without sockets.
module Tansu.PropertyTests.Handlers.Sites

open System
open System.Net
open System.Text
open System.Text.Json.Nodes
open System.Threading
open System.Threading.Tasks
open Expecto
open Tansu.Adapters.Stores
open Tansu.Broker.Handlers
open Tansu.Broker.Network
open Tansu.Broker.Settings
open Tansu.CommandLine
open Tansu.Domain
open Tansu.Engine
open Tansu.Lake.Storage
open Tansu.Web
open Tansu.Web.Http
open Tansu.PropertyTests
open Tansu.PropertyTests.Handlers.AclRequests
open Tansu.PropertyTests.Handlers.Desk
open Tansu.PropertyTests.Handlers.RegistryRig

/// A user who may do everything with the topics, groups and transactional ids that begin with `shown`, and no more.
let anna = "User:anna"

/// The console rests between requests, unless its stopwatch stands still.
type private NoStopwatch() =
    inherit TimeProvider()
    override _.GetTimestamp() = 1L

type private Eager() =
    inherit Tuning()
    override _.Archive limits = { limits with IdleMs = 0L; EndedMs = 0L; MinBytes = 1L; MinGroupBytes = 1L }

/// Users are identified by their certificates. The desk's user is `root`.
type internal Sites() =
    let directory = new Stores.Helpers.TemporaryDirectory(true)

    let lake =
        LakeConnection.Open($"file://{directory.Path}", [], null, StoreOptions.Default)

    let desk =
        let listener =
            Listener.Unnamed(ListenerProtocol.Tls, { Host = "localhost"; Port = 9092 })

        let options =
            ClusterOptions(
                AdvertisedHost = "localhost",
                AdvertisedPort = 9092,
                ShardCount = 2,
                Lake = lake,
                Tuning = Eager()
            )

        wait (
            Desk.Open(
                BrokerSettings(Listeners = [| listener |], Acls = closed),
                NoStopwatch(),
                options = options,
                acls = closed
            )
        )

    let broker = desk.Broker

    let listeners =
        new KafkaListeners(ConnectionOptions(TimeProvider.System), Serilog.Core.Logger.None)

    let metrics = BrokerMetrics("0", DateTimeOffset.UtcNow, listeners.All)

    let struct (surveyor, _) =
        WebWiring.SurveysOf(broker, listeners, metrics, fun () -> Nullable())

    let charts = WebWiring.ChartsOf(broker, desk.Handlers)

    let consoleOf (heapBytes: int64) : IHttpSite =
        WebWiring.ConsoleOf(broker, desk.Handlers, desk.Requests, metrics, surveyor, charts, heapBytes)

    do
        metrics.Open(broker, desk.Handlers)
        desk.Principal <- root

        wait (
            grant desk [
                for resourceType in [ ResourceType.Topic; ResourceType.Group; ResourceType.TransactionalId ] do
                    let acl = creation anna Operation.All resourceType "shown"
                    acl.ResourcePatternType <- sbyte PatternType.Prefixed
                    acl
            ]
        )

    member _.Desk = desk

    /// The console of the smallest broker, whose responses have at most 1 MiB.
    member val Console = consoleOf 0L
    member val LargeConsole = consoleOf Int64.MaxValue
    member val Registry: IHttpSite = WebWiring.RegistryOf((fun () -> broker), BrokerOptions.Defaults, true)
    member val Catalog: IHttpSite = WebWiring.CatalogOf(broker, lake)

    member val Producing: IHttpSite =
        let memory =
            Tansu.Broker.Memory.HttpMemory(Work.WorkBudget(8L <<< 20, TimeProvider.System))

        let site =
            Producing.ProduceSite(BrokerOptions.Defaults, memory, TimeProvider.System)

        site.Open(WebWiring.ProducerOf(broker, desk.Handlers, desk.Requests))
        site

    /// Sends a request such as `GET /api/topics`. Returns the status and the body.
    member _.Send(site: IHttpSite, user: string, line: string, body: string, headers: string list) =
        let words = line.Split(' ', 2)

        let request =
            HttpRequest(
                words[0],
                words[1],
                "HTTP/1.1",
                [| "Host: localhost"; yield! headers |],
                IPEndPoint(IPAddress.Loopback, 1),
                CertificatePrincipal = user,
                BodyReader = fun _ -> Task.FromResult(Encoding.UTF8.GetBytes body)
            )

        let answer () =
            ValueTask<HttpAnswer>(site.AnswerAsync(request, CancellationToken.None))

        let response =
            wait (site.Memory.Work.RunAsync(Func<_> answer, CancellationToken.None).AsTask())

        request.Slot.EndRequest()
        int (response.Status.Split(' ')[0]), Encoding.UTF8.GetString response.Body

    /// Gets JSON, which must succeed.
    member this.Get(site: IHttpSite, user: string, target: string) =
        let status, text = this.Send(site, user, $"GET {target}", "", [])
        Expect.equal status 200 $"{target}: {text}"
        JsonNode.Parse text

    /// Commits offsets. `metadataBytes` for each of 300 partitions make the group too large for the small console.
    member _.Commit(group: string, topic: string, offsets: (int * int64) list, metadataBytes: int) =
        let request = GroupRequests.commitRequest group topic offsets

        for partition in request.Topics[0].Partitions do
            partition.CommittedMetadata <- String('m', metadataBytes)

        let response =
            wait (desk.Ask<_, Tansu.Codec.Messages.OffsetCommitResponse>(request, 9))

        Expect.equal response.Topics[0].Partitions[0].ErrorCode Tansu.Codec.ErrorCode.None "committed"

    interface IDisposable with
        member _.Dispose() =
            charts.Dispose()
            (desk :> IAsyncDisposable).DisposeAsync().AsTask().Wait()
            (directory :> IDisposable).Dispose()
