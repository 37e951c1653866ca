/// Replicas of one shard that are linked over TCP on the loopback address.
module Tansu.PropertyTests.Replica.LinkRig

open System
open System.Collections.Concurrent
open System.Net
open System.Net.Sockets
open System.Threading.Tasks
open Expecto
open Tansu.Adapters.Links
open Tansu.Log
open Tansu.Adapters.Stores
open Tansu.PropertyTests.Host
open Tansu.PropertyTests.Replica.Rig
open Tansu.PropertyTests.Waiting

let private made = ref 0

/// Makes ids that sort in the order in which they were made.
let private nextId () =
    Guid(Threading.Interlocked.Increment made, 0s, 0s, Guid.NewGuid().ToByteArray()[8..])

/// Opens a port for inter-broker connections.
let listen (keys: StoredKeys) : IPEndPoint * ILinkNetwork =
    let socket =
        new Socket(AddressFamily.InterNetwork, SocketType.Stream, ProtocolType.Tcp)

    socket.Bind(IPEndPoint(IPAddress.Loopback, 0))
    socket.Listen()
    let endpoint = socket.LocalEndPoint :?> IPEndPoint
    endpoint, new TcpLinkNetwork(socket, string endpoint, keys)

/// A broker's links. Their clock stands still until a test moves it, so that a slow machine closes no link.
type Links(blobs: IBlobStore, rack: string, ?dialects: Dialects) =
    let time = ManualTime()
    let endpoint, network = listen (StoredKeys(blobs, time))
    let notices = ConcurrentQueue<string>()
    let changes = ConcurrentQueue<PeerChange>()

    let peers =
        new Peers(
            network,
            nextId (),
            defaultArg dialects (Dialects("2", "1")),
            time,
            (fun line -> notices.Enqueue line)
        )

    do
        peers.add_Changed (fun _ change -> changes.Enqueue change)
        peers.Start(0, rack)

    member _.Peers = peers
    member _.Time = time
    member _.Endpoint = endpoint
    member _.Address = LinkAddress(peers.Self.Id, peers.Self.Address)
    member _.Notices = List.ofSeq notices
    member _.Changes = List.ofSeq changes
    member _.SentBytes = peers.Traffic.Values |> Seq.sumBy _.SentBytes

    interface IDisposable with
        member _.Dispose() = peers.Dispose()

let blobsOf (space: MemorySpace) =
    (new MemoryStore(space, StoreOptions.Default)).Blobs

/// Linked replicas of one store.
type Fleet() =
    let space = MemorySpace()
    let opened = ResizeArray<Links>()
    let members = ResizeArray<Member * Links>()

    member _.Space = space
    member _.Members = List.ofSeq members

    /// The time after which a replica that joins later passes over a writer without progress.
    member val WriterPatience = patience with get, set

    /// The place of the broker that should write the log, in the order in which the brokers join.
    member val WriterPlace = 0 with get, set

    /// The format level at which the log begins.
    member val Level = Tansu.Domain.FormatLevel.Highest with get, set

    /// Above 0, replicas that join later treat the store as an object store.
    member val DataObjectBytes = 0 with get, set
    member val ShardCount = 1 with get, set

    /// The commit interval and the clock of a replica that joins later.
    member val Pace = TimeSpan.Zero, TimeProvider.System with get, set

    /// Opens a replica, and waits until it is linked with all others. The first one becomes the writer.
    member this.Join(?rack: string, ?dialects: Dialects, ?disruptions: Disruptions, ?storeClock: StoreClock) =
        task {
            let links = new Links(blobsOf space, defaultArg rack null, ?dialects = dialects)
            opened.Add links
            disruptions |> Option.iter _.Watch(links.Peers)

            let linked =
                ReplicaOptions(
                    FirstBackoff = options.FirstBackoff,
                    MaxBackoff = options.MaxBackoff,
                    RoomPatience = TimeSpan.Zero,
                    RoomPause = TimeSpan.Zero,
                    MaxPoll = patience * 10.0,
                    WriterPatience = this.WriterPatience,
                    WriterPlace = this.WriterPlace,
                    PassOnEvery = TimeSpan.Zero,
                    ShardCount = Func<int>(fun () -> this.ShardCount),
                    DataObjectBytes = this.DataObjectBytes,
                    CommitInterval = fst this.Pace,
                    TimeProvider = snd this.Pace,
                    Disruptions = Option.toObj disruptions,
                    StoreClock = Option.toObj storeClock,
                    Peers = links.Peers
                )

            let store = new MemoryStore(space, StoreOptions.Default)
            let! one = openAtLevel this.Level store id linked 10_000_000L
            members.Add((one, links))

            if opened.Count = 1 then
                let! _ = append one (partition 9) 1
                ()

            do!
                eventually "all are linked" (fun () ->
                    opened.TrueForAll(fun all -> all.Peers.Linked.Count = opened.Count - 1))

            return one, links
        }

    interface IDisposable with
        member _.Dispose() =
            opened.ForEach(fun links -> links.Peers.Dispose())
