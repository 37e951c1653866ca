namespace Tansu.Domain

open System
open Tansu.Domain.Writers

/// The latest change of a node's lease.
[<RequireQualifiedAccess; NoComparison; NoEquality>]
type internal LeaseChange =
    | Renewed
    | Shortened
    /// The lease was revoked while the node was live.
    | Left of at: TimeSpan

/// A node as this broker last read it. The node is live for `LiveFor` from `SeenAt`.
[<RequireQualifiedAccess; NoComparison; NoEquality>]
type internal WatchedNode = {
    Node: Node
    SeenAt: TimeSpan
    LiveFor: TimeSpan
    /// The start of the node's current life, which timely renewals do not move.
    LiveSince: TimeSpan
    /// False for an indefinite lease found at startup, whose broker may have crashed long ago.
    IsConfirmed: bool
    Change: LeaseChange
}

/// A broker's knowledge of the nodes. All times are those of its monotonic clock.
[<NoComparison; NoEquality>]
type NodeWatch = internal {
    OwnHost: string
    OwnPort: int
    LeasePeriod: TimeSpan
    /// Whether the store admits only one broker. Nodes at other addresses are then its former addresses.
    IsOnlyBroker: bool
    IsReadingFree: bool
    LastRead: Map<int, Node> option
    Known: Map<int, WatchedNode>
    /// The nodes that may be live or have just left. `Known` has every address ever used, so requests do not walk it.
    Recent: Set<int>
    Connected: Set<int>
    /// The rack of each peer. A disconnected node stays until it renews, so a crash moves only its own partitions.
    Peers: Map<int, string | null>
    UnhealthySince: Map<int, TimeSpan>
    /// The nodes that are far from the store. A disconnected one stays, or it would get clients when it fails.
    Distant: Map<int, Nearness>
    /// The first and the last time that a broker without a connection has appended records.
    UnconnectedWrites: struct (TimeSpan * TimeSpan) option
}

/// The nodes as a broker presents them at one time.
[<NoComparison; NoEquality>]
type NodeRoles = {
    Advertised: Node[]
    /// The ids of the nodes that may be leaders, coordinators or the controller.
    Serving: int[]
    /// The serving nodes near the store, which have these roles for clients without a zone.
    Candidates: int[]
    /// The ids of the nodes that may maintain shards and tables. Brokers agree on them even without connections.
    Maintainers: int[]
    /// The maintainers near the store, which are preferred.
    NearMaintainers: int[]
    /// Whether the roles are spread by partition and by group, instead of by shard.
    IsSpread: bool
}

/// Decides which nodes are live and have roles, and when this broker renews its lease. See docs/internals/nodes.md.
[<RequireQualifiedAccess; CompilationRepresentation(CompilationRepresentationFlags.ModuleSuffix)>]
module NodeWatch =
    // The usual operators would box each time that they compare.
    open NonStructuralComparison

    let private connectingMs = 2000.0
    let private justLeftMs = 1000.0

    /// A starting broker may append a few records before it connects.
    let private competingAfterMs = 5000.0

    /// An idle broker rarely reads a shard's log, so it remembers a competitor for this long.
    let private competingForMs = 600_000.0

    /// The watch of a broker with this advertised address, before its first read of the metadata log.
    let start host port leasePeriod isOnlyBroker isReadingFree = {
        OwnHost = host
        OwnPort = port
        LeasePeriod = leasePeriod
        IsOnlyBroker = isOnlyBroker
        IsReadingFree = isReadingFree
        LastRead = None
        Known = Map.empty
        Recent = Set.empty
        Connected = Set.empty
        Peers = Map.empty
        UnhealthySince = Map.empty
        Distant = Map.empty
        UnconnectedWrites = None
    }

    let private isSelf watch (node: Node) =
        node.Port = watch.OwnPort && node.Host = watch.OwnHost

    let private recent watch =
        Set.toList watch.Recent |> List.choose watch.Known.TryFind

    let private trySelf watch =
        recent watch |> List.tryFind (fun one -> isSelf watch one.Node)

    let private isPeer watch (one: WatchedNode) = watch.Peers.ContainsKey one.Node.Id

    let private isConfirmed watch (one: WatchedNode) = one.IsConfirmed || isPeer watch one

    /// A connection keeps a node live, because a broker that has lost its store reads no renewals.
    let private isLive (now: TimeSpan) watch (one: WatchedNode) =
        one.Node.LeaseUntilMs <> Lease.Ended
        && (now - one.SeenAt < one.LiveFor || watch.Connected.Contains one.Node.Id)

    let private liveOthers now watch =
        recent watch
        |> List.filter (fun one -> isLive now watch one && not (isSelf watch one.Node))

    let private renewal now writtenAtMs watch (node: Node) : WatchedNode = {
        Node = node
        SeenAt = now
        LiveFor =
            if node.LeaseUntilMs = Lease.WithoutEnd then
                // A single broker needs one `readInterval` to notice a new one. The rest is a margin.
                watch.LeasePeriod * (if watch.IsReadingFree then 1.0 else 2.0)
            else
                // A node with a longer lease period than this broker's renews less often.
                max watch.LeasePeriod (TimeSpan.FromMilliseconds(max 0L (node.LeaseUntilMs - writtenAtMs)))
        LiveSince = now
        IsConfirmed = true
        Change = LeaseChange.Renewed
    }

    let private learnNode now (wallClockMs: int64) writtenAtMs isLeaving watch id (node: Node) =
        let renewed = renewal now writtenAtMs watch node
        let isOwn = isSelf watch node
        let put one = { watch with Known = watch.Known.Add(id, one) }

        match watch.Known.TryFind id with
        | _ when watch.IsOnlyBroker && not isOwn -> watch
        | None when watch.LastRead.IsSome -> put renewed
        | None when node.LeaseUntilMs = Lease.WithoutEnd -> put { renewed with IsConfirmed = false }
        // Only this case compares two machines' clocks. If they disagree, the node's next renewal corrects the result.
        | None when float (wallClockMs - node.LeaseUntilMs) > watch.LeasePeriod.TotalMilliseconds ->
            put { renewed with LiveFor = TimeSpan.Zero }
        | None -> put renewed
        | Some known when node.LeaseUntilMs = known.Node.LeaseUntilMs -> watch
        | Some known when node.LeaseUntilMs < known.Node.LeaseUntilMs ->
            let canLeave = isLive now watch known && (isLeaving || not isOwn)

            if node.LeaseUntilMs = Lease.Ended && canLeave then
                put { known with Node = node; Change = LeaseChange.Left now }
            else
                put { known with Node = node; Change = LeaseChange.Shortened }
        | Some known ->
            let since = if isLive now watch known then known.LiveSince else now
            let next = put { renewed with LiveSince = since }

            if watch.Connected.Contains id then
                next
            elif isOwn then
                { next with Peers = next.Peers.Remove id }
            else
                { next with Peers = next.Peers.Remove id; UnhealthySince = next.UnhealthySince.Remove id }

    let private hasJustLeft (now: TimeSpan) watch (one: WatchedNode) =
        match watch.UnhealthySince.TryFind one.Node.Id, one.Change with
        | Some at, _
        | None, LeaseChange.Left at -> (now - at).TotalMilliseconds < justLeftMs
        | None, (LeaseChange.Renewed | LeaseChange.Shortened) -> false

    let private findRecent now watch =
        let add (ids: Set<int>) id (one: WatchedNode) =
            if isSelf watch one.Node || isLive now watch one || hasJustLeft now watch one then
                ids.Add id
            else
                ids

        Map.fold add watch.Connected watch.Known

    /// Takes in the nodes of the metadata log, whose newest entry has the time `writtenAtMs`.
    let learn now wallClockMs writtenAtMs isLeaving (nodes: Map<int, Node>) watch =
        match watch.LastRead with
        | Some last when obj.ReferenceEquals(last, nodes) -> watch
        | _ ->
            let next = Map.fold (learnNode now wallClockMs writtenAtMs isLeaving) watch nodes
            let next = { next with LastRead = Some nodes; Recent = findRecent now next }

            if List.forall (isPeer next) (liveOthers now next) then
                { next with UnconnectedWrites = None }
            else
                next

    /// A node has a rack only if all its brokers have the same.
    let private connect watch (struct (id, rack: string | null)) =
        if watch.Connected.Contains id && not (String.Equals(watch.Peers[id], rack)) then
            { watch with Peers = watch.Peers.Add(id, null) }
        else
            { watch with Peers = watch.Peers.Add(id, rack); Connected = watch.Connected.Add id }

    /// Takes in the node and rack of each connected broker.
    let learnConnections brokers watch =
        let next = Array.fold connect { watch with Connected = Set.empty } brokers
        let hasNew = not (next.Connected.IsSubsetOf watch.Connected)

        {
            next with
                Recent = Set.union next.Recent next.Connected
                UnconnectedWrites = if hasNew then None else next.UnconnectedWrites
        }

    let private recentWrites (now: TimeSpan) watch =
        watch.UnconnectedWrites
        |> Option.filter (fun (struct (_, last)) -> (now - last).TotalMilliseconds < competingForMs)

    /// Notes that a broker without a connection to this one has appended records to a shard.
    let learnUnconnectedWrite now watch =
        match recentWrites now watch with
        | Some(first, _) -> { watch with UnconnectedWrites = Some(struct (first, now)) }
        | None -> { watch with UnconnectedWrites = Some(struct (now, now)) }

    let private hasCompetitor now watch =
        recentWrites now watch
        |> Option.exists (fun (struct (first, last)) -> (last - first).TotalMilliseconds >= competingAfterMs)

    /// Takes in the node of each broker, and whether that broker is unhealthy. A node needs one healthy broker.
    let learnHealth now (brokers: struct (int * bool)[]) watch =
        let add (since: Map<int, TimeSpan>) (struct (id, _)) =
            if Array.exists (fun (struct (other: int, isUnhealthy)) -> other = id && not isUnhealthy) brokers then
                since.Remove id
            else
                since.Add(id, defaultArg (since.TryFind id) now)

        { watch with UnhealthySince = Array.fold add watch.UnhealthySince brokers }

    /// Takes in the node and the nearness of each healthy broker. A node is as near as its nearest broker.
    let learnNearness (brokers: struct (int * Nearness)[]) watch =
        let add (distant: Map<int, Nearness>) (struct (id, nearness)) =
            match nearness with
            | Nearness.Near -> distant.Remove id
            | _ -> distant.Add(id, nearness)

        let nearestLast =
            brokers |> Array.sortBy (fun (struct (_, nearness)) -> -int nearness)

        { watch with Distant = Array.fold add watch.Distant nearestLast }

    /// Whether nodes at other addresses are live.
    let hasLiveOthers now watch = not (liveOthers now watch).IsEmpty

    /// The time between two reads of the metadata log.
    let readInterval now watch =
        let isFrequent = watch.IsReadingFree || hasLiveOthers now watch
        watch.LeasePeriod / (if isFrequent then 3.0 else 1.0)

    /// The command that registers this node or renews its lease. A single broker takes an indefinite lease.
    let registration now watch =
        if hasLiveOthers now watch then
            RegisterNode(watch.OwnHost, watch.OwnPort, int64 watch.LeasePeriod.TotalMilliseconds)
        else
            RegisterNode(watch.OwnHost, watch.OwnPort, Lease.WithoutEnd)

    /// Whether a regular read must be followed by `registration`. A renewal by another broker at this address counts
    /// for half a read interval, so renewals are at most half a lease period apart.
    let isRegistrationDue now watch =
        match trySelf watch with
        | None -> true
        | Some self when not (hasLiveOthers now watch) -> self.Node.LeaseUntilMs <> Lease.WithoutEnd
        | Some { Node = { LeaseUntilMs = Lease.Ended | Lease.WithoutEnd } } -> true
        | Some self -> not self.IsConfirmed || now - self.SeenAt >= watch.LeasePeriod / 6.0

    /// Whether this node must renew at once: a new node waits for that, or another broker at this address has left.
    let isLeaseShortened watch =
        trySelf watch |> Option.exists (fun self -> not self.Change.IsRenewed)

    /// The other nodes whose leases a leaving broker revokes. A later broker would take them for confirmed.
    let unconfirmed now watch =
        liveOthers now watch
        |> List.filter (isConfirmed watch >> not)
        |> List.map _.Node

    /// Unhealthy nodes are omitted, unless no other can have the roles. This broker's node must be registered.
    let roles now isWithdrawn isLeaving watch =
        let self = (trySelf watch).Value
        let live = liveOthers now watch

        let hasPeer = List.exists (isPeer watch) live

        let isConnecting (one: WatchedNode) =
            hasPeer
            && not (isPeer watch one)
            && (now - one.LiveSince).TotalMilliseconds < connectingMs

        let others =
            live |> List.filter (fun one -> isConfirmed watch one && not (isConnecting one))

        let hasLeft = isWithdrawn || (isLeaving && self.Node.LeaseUntilMs = Lease.Ended)

        let isHealthy (one: WatchedNode) =
            not (watch.UnhealthySince.ContainsKey one.Node.Id)
            && not (hasLeft && isSelf watch one.Node)

        let hasHealthy = List.exists isHealthy (self :: others)

        let usable nodes =
            self :: nodes
            |> List.filter (fun one -> isHealthy one || not hasHealthy)
            |> List.map _.Node
            |> Array.ofList
            |> Array.sortBy _.Id

        // An unconnected node gets no clients. But if it has some already, one node per shard ends the competition.
        let connected = List.filter (isPeer watch) others

        let skipsUnconnected =
            not (isWithdrawn || connected.IsEmpty || hasCompetitor now watch)
            && (not hasHealthy || List.exists isHealthy (self :: connected))

        let serving = if skipsUnconnected then connected else others

        let servingIds = usable serving |> Array.map _.Id
        let maintainers = usable others |> Array.map _.Id

        let preferNear isDistant (ids: int[]) =
            match Array.filter (isDistant >> not) ids with
            | [||] -> ids
            | near -> near

        let leavesMaintenance id =
            watch.Distant.TryFind id |> Option.contains Nearness.DistantForAll
            && (id = self.Node.Id || watch.Connected.Contains id)

        {
            Advertised = usable live
            Serving = servingIds
            Candidates = preferNear watch.Distant.ContainsKey servingIds
            Maintainers = maintainers
            NearMaintainers = preferNear leavesMaintenance maintainers
            IsSpread = not serving.IsEmpty && (isWithdrawn || List.forall (isPeer watch) serving)
        }

    /// The nodes that have left or become unhealthy within the last second, except those that are still advertised.
    let justLeft (now: TimeSpan) (advertised: Node[]) watch = [|
        for one in recent watch do
            if hasJustLeft now watch one && not (Array.contains one.Node advertised) then
                one.Node
    |]

    /// The nodes that this broker has seen leave while another node was live. Unless that node is the only one, they
    /// are forgotten after some minutes, since a broker that starts later cannot know of them.
    let leftBeside (now: TimeSpan) (nodeId: int) watch =
        let isAlone = liveOthers now watch |> List.forall (fun one -> one.Node.Id = nodeId)

        let hasOverlapped (one: WatchedNode) =
            match one.Change, watch.Known.TryFind nodeId with
            | LeaseChange.Left at, Some other -> at > other.LiveSince && (isAlone || (now - at).TotalMinutes < 5.0)
            | LeaseChange.Left _, None
            | (LeaseChange.Renewed | LeaseChange.Shortened), _ -> false

        watch.Known.Values |> Seq.filter hasOverlapped |> Seq.map _.Node

    /// The rack of each node, or null. This broker's node has none if another broker at its address is elsewhere.
    let racks (ownRack: string | null) watch =
        let id = (trySelf watch).Value.Node.Id
        (connect watch (struct (id, ownRack))).Peers
