// The plan of a client run, as data: brokers, features, clients and faults.
namespace Tansu.PropertyTests.Simulation.ClientRuns

open Tansu.PropertyTests.Simulation
open Tansu.PropertyTests.Simulation.Clients

/// Difference from the simplest cluster.
type ClusterFeature =
    | Links
    /// All brokers advertise one address, and each connection goes to any of them.
    | LoadBalancer
    | TwoShards
    /// The cluster has the format level of 0.3.0, which its brokers raise as they start.
    | Level3
    | Acls
    | Quotas
    | LogAppendTime
    /// The topic has a codec, so brokers recompress batches.
    | Recompression
    /// Most batches are too large for an entry.
    | DataObjects
    | NoCache
    /// Consumers ask a broker that wakes for the last records before its sleep.
    | LaggingReaders
    | Hedging
    | ClockSkew
    /// The memory budgets of requests and fetches hold only a few at a time.
    | SmallMemory
    /// The memory for the state is always short, so clients move to the archive between their requests.
    | TinyState
    /// Brokers have a data store.
    | Tiered
    /// The clock of one of the bucket's servers is wrong by `Plan.storeSkew`.
    | SkewedStore
    /// Brokers start with `--apply`, and an operator revokes the file's ACL.
    | StartupFile
    /// The store takes 200 ms for an entry of a shard, so that few batches fill a producer's window.
    | SlowStore
    /// Six of the partitions belong to a second topic.
    | TwoTopics

type Role =
    | Produces of Delivery
    /// A producer that keeps all partitions busy. If it narrows, it continues with five of them after some seconds.
    | Saturates of delivery: Delivery * narrows: bool
    | Consumes of readCommitted: bool
    | Deletes
    /// Group members that pipeline asynchronous commits, repeat their last one, and leave.
    | CommitsAsync

type PlannedClient = {
    Number: int
    Role: Role
    Library: Library
    /// The broker that gets all connections of this client, as with a regional proxy. None follows the metadata.
    PinnedTo: int option
    TimeoutSeconds: int
    /// Whether each round has a new client with a new name, which no partition or group knows.
    IsShortLived: bool
}

type FaultKind =
    | Crash
    /// The broker shuts down gracefully, which moves its leaders at once, and starts again.
    | Restart
    /// The process stops while its clocks run, as with SIGSTOP.
    | Pause
    /// The machine is suspended with both clocks and all timers.
    | Freeze
    /// Clients are idle and all brokers are frozen for longer than producers are remembered.
    | IdleHours
    | StoreOutage
    /// Store requests fail, are slow, or lose their responses.
    | StoreErrors
    /// Writes get no response and take effect much later, entries only after their number was trimmed.
    | LateWrites
    /// The store loses all writes of the fault's duration, and comes back after an outage.
    | LostTail
    | LowBandwidth
    | CorruptObjects
    | MissingObjects
    /// The memory budgets of requests and fetches are used up.
    | FullMemory
    | CutLinks
    /// The bytes of clients arrive late, possibly after the client has gone.
    | StalledRequests
    | StalledResponses
    /// Clients hang up just after their requests, so that the FIN arrives with them.
    | HalfClose
    | Reset
    /// An ACL denies writes to the topic.
    | DeniedWrites
    /// No broker reaches the data store.
    | DataStoreOutage

/// Fault of one broker, or of the whole cluster. Times count from the start of the clients, without idle hours.
type Fault = { Kind: FaultKind; Broker: int; FromMs: int; UntilMs: int }

type Plan = {
    BrokerCount: int
    PartitionCount: int
    Enabled: Set<ClusterFeature>
    Clients: PlannedClient list
    Injected: Fault list
} with

    member this.Has feature = this.Enabled.Contains feature

    member this.Injects kind =
        this.Injected |> List.exists (fun fault -> fault.Kind = kind)

[<RequireQualifiedAccess>]
module Plan =
    /// The outage after `LostTail`. Brokers look for a rollback of a bucket only after a minute without contact.
    let restoreMs = 62_000

    let storeSkew = System.TimeSpan.FromSeconds 15.0

    /// Whether no client has a reason to wait: only the data store fails, and no request needs it.
    let hasOnlyDataStoreOutage (plan: Plan) =
        plan.Injected |> List.forall _.Kind.IsDataStoreOutage
        && plan.Injects DataStoreOutage
        && not (List.exists plan.Has [ Quotas; DataObjects; SmallMemory; SlowStore ])
        && plan.Clients
           |> List.forall (fun one -> one.Role.IsProduces || one.Role.IsCommitsAsync)

    let narrows (plan: Plan) =
        plan.Clients
        |> List.exists (fun client ->
            match client.Role with
            | Saturates(_, narrows) -> narrows
            | _ -> false)

    /// Returns the times at which a fault begins, changes and ends.
    let edgesOf fault = [
        fault.FromMs
        fault.UntilMs
        if fault.Kind = LostTail then
            fault.UntilMs + restoreMs
    ]

    /// Whether a broker's clocks miss the whole outage after `LostTail`.
    let sleepsInRestore plan =
        List.allPairs plan.Injected plan.Injected
        |> List.exists (fun (loss, sleep) ->
            (loss.Kind, sleep.Kind) = (LostTail, Freeze)
            && sleep.FromMs < loss.UntilMs
            && sleep.UntilMs > loss.UntilMs + restoreMs)

    let private withoutLastBroker plan =
        let count = plan.BrokerCount - 1

        {
            plan with
                BrokerCount = count
                Clients = [
                    for client in plan.Clients -> { client with PinnedTo = Option.map (min count) client.PinnedTo }
                ]
                Injected = [ for fault in plan.Injected -> { fault with Broker = min count fault.Broker } ]
        }

    let private describe client =
        let route =
            client.PinnedTo
            |> Option.fold (fun _ broker -> $", pinned to broker {broker}") ""

        let lifetime = if client.IsShortLived then ", short-lived" else ""
        $"client-{client.Number}: {client.Library}, {client.Role}, timeout {client.TimeoutSeconds} s{route}{lifetime}"

    /// Lists the parts that the shrinker can remove. Brokers come last, since their removal changes other parts.
    let parts (whole: Plan) : Part<Plan> list = [
        for fault in whole.Injected do
            $"{fault.Kind} (broker {fault.Broker}) from {fault.FromMs} to {fault.UntilMs} ms",
            (fun plan -> { plan with Injected = List.filter ((<>) fault) plan.Injected })

        for client in whole.Clients do
            describe client, (fun plan -> { plan with Clients = List.filter ((<>) client) plan.Clients })

        for feature in whole.Enabled do
            $"{feature}", (fun plan -> { plan with Enabled = plan.Enabled.Remove feature })

        for _ in 2 .. whole.PartitionCount do
            "another partition", (fun plan -> { plan with PartitionCount = plan.PartitionCount - 1 })

        for _ in 2 .. whole.BrokerCount do
            "another broker", withoutLastBroker
    ]
