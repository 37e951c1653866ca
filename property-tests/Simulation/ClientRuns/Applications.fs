/// Runs the client models of a plan, each in its own process.
module internal Tansu.PropertyTests.Simulation.ClientRuns.Applications

open System
open System.Linq
open System.Threading.Tasks
open Tansu.Codec
open Tansu.PropertyTests.Simulation.Clients
open Tansu.Tool.Consistency

let private topic = "events"
let private anyone = "User:ANONYMOUS"
let private allOperations, readOperation, writeOperation = 2y, 3y, 4y

let partitionsOf (bed: Testbed) =
    let count = bed.Plan.PartitionCount
    let ofFirst = if bed.Plan.Has TwoTopics then max 1 (count - 6) else count

    List.init ofFirst (fun index -> Partition(topic, index))
    @ List.init (count - ofFirst) (fun index -> Partition("orders", index))

/// Counts a client's event, and adds the circumstances that the client cannot see.
let private note (bed: Testbed) (event: string) =
    bed.Findings.Count event

    if List.contains event AliasEvents.changes then
        if bed.ActiveFaults.Exists _.Kind.IsCrash then
            bed.Findings.Count $"{event} during a crash"

        if bed.Plan.BrokerCount = 1 then
            bed.Findings.Count $"{event} by a lone broker"

let start (bed: Testbed) name pinnedTo (work: ClientContext -> Task<unit>) =
    let own = bed.Scheduler.NewProcess(name, TimeSpan.Zero)
    bed.ClientProcesses.Add own

    let route (host: string) =
        match pinnedTo with
        | Some(broker: int) -> $"broker-{broker}"
        | None when bed.Plan.Has LoadBalancer -> $"broker-{1 + bed.Random.Next bed.Plan.BrokerCount}"
        | None -> host.ToLowerInvariant()

    let connect (host, _) =
        let socket = bed.Tcp.Connect(own, route host)
        bed.Connected.Trigger socket.Connection
        Task.FromResult socket

    let context = {
        Name = name
        Library = Java
        Time = own.Time
        Random = bed.Random
        Bootstrap = [ for broker in 1 .. bed.Plan.BrokerCount -> $"broker-{broker}", 9092 ]
        Connect = connect
        History = bed.History
        RequestTimeout = TimeSpan.FromSeconds 10.0
        Continue = fun () -> Task.FromResult false
        Note = note bed
        Trace =
            if bed.IsTold then
                Some(fun text -> bed.Findings.Note $"{name}: {text}")
            else
                None
    }

    bed.Spawn(own, (fun () -> work context))

/// Makes admin requests one after another, each until it succeeds.
let administer (bed: Testbed) (requests: (Admin -> Task<ErrorCode>) list) =
    start bed "admin" None (fun context ->
        task {
            let admin = Admin context
            let mutable left = requests

            while not left.IsEmpty do
                match! left.Head admin with
                | ErrorCode.None -> left <- left.Tail
                | _ -> do! bed.Sleep 1000

            admin.Close()
        })

let setUp (bed: Testbed) =
    let has = bed.Plan.Has

    let configs = [
        "retention.ms", "-1"
        if has LogAppendTime then
            "message.timestamp.type", "LogAppendTime"
        if has Recompression then
            "compression.type", "lz4"
            // At the default level, small batches stay on the receiving thread, where nothing can overtake them.
            "compression.lz4.level", "10"
    ]

    administer bed [
        for name, count in partitionsOf bed |> List.countBy _.Topic do
            yield _.CreateTopic(name, count, configs)

        if has Acls || bed.Plan.Injects DeniedWrites then
            yield _.SetAcl(topic, anyone, allOperations, true, true)

        if has Quotas then
            yield _.SetQuota(null, "producer_byte_rate", Some 300.0)
            yield _.SetQuota(null, "consumer_byte_rate", Some 1000.0)
    ]

let revokeStartupAcl bed =
    administer bed [ _.SetAcl("payroll", "User:former", readOperation, true, false) ]

let denyWrites bed isDenied =
    administer bed [ _.SetAcl(topic, anyone, writeOperation, false, isDenied) ]

/// Waits for a client's next round. Rounds cluster around the starts and ends of faults, which keeps long runs cheap.
let private pace (bed: Testbed) () =
    task {
        let edges, nowMs = 0 :: List.collect Plan.edgesOf bed.Plan.Injected, bed.NowMs
        let endMs = List.max edges + 2000

        if edges |> List.exists (fun edge -> abs (edge - nowMs) < 600) then
            do! bed.Sleep(bed.Random.Next 500)
        else
            let nextMs = edges |> List.filter (fun edge -> edge > nowMs) |> List.fold min endMs

            do!
                bed.Until(
                    min (nextMs - bed.Random.Next 600) (nowMs + bed.Random.Next(2000 + endMs / 8))
                    |> max (nowMs + 300)
                )

        return nowMs < endMs
    }

let private producerPlan (bed: Testbed) delivery = {
    Delivery = delivery
    Partitions = partitionsOf bed
    DeliveryTimeout = TimeSpan.FromSeconds(List.randomChoiceWith bed.Random [ 10.0; 40.0; 40.0 ])
    // A hang-up can drop a single batch only between others, of which some need no recompression.
    MaxBatchesPerRound = if bed.Plan.Injects HalfClose then 10 else 4
    MaxValueBytes =
        if bed.Plan.Has Recompression then
            200
        else
            List.randomChoiceWith bed.Random [ 0; 200 ]
    RestartChance = List.randomChoiceWith bed.Random [ 0.0; 0.2; 0.7 ]
}

/// Produces without a pause until brokers have had the time to grant aliases, and to shrink them if the load narrows.
/// Later rounds are busy only around the start or end of a fault.
let private saturate (bed: Testbed) delivery narrows (context: ClientContext) =
    let wideMs, narrowMs = 3000, (if narrows then 9000 else 0)

    let edges = List.collect Plan.edgesOf bed.Plan.Injected

    let nextLoad () =
        match bed.NowMs with
        | nowMs when nowMs < wideMs -> Workloads.AllPartitions
        | nowMs when nowMs < wideMs + narrowMs -> Workloads.HotPartitions
        | nowMs when edges |> List.exists (fun edge -> abs (edge - nowMs) < 2500) -> Workloads.AllPartitions
        | _ -> Workloads.FewBatches

    let next () =
        if bed.NowMs < wideMs + narrowMs then
            Task.FromResult true
        else
            context.Continue()

    Workloads.produceLoad nextLoad { context with Continue = next } {
        producerPlan bed delivery with
            RestartChance = 0.03
    }

let private workload (bed: Testbed) role context =
    match role with
    | Produces delivery -> Workloads.produce context (producerPlan bed delivery)
    | Saturates(delivery, narrows) -> saturate bed delivery narrows context
    | Consumes readCommitted -> Workloads.consume context (partitionsOf bed) readCommitted
    | Deletes -> Workloads.deleteRecords context (partitionsOf bed)
    | CommitsAsync ->
        let library =
            if bed.Has RetriesUnrecognized then
                Java
            else
                context.Library

        let report =
            if bed.Plan.Injects LostTail then
                ignore
            else
                bed.Findings.Violation

        AsyncCommitter.run { context with Library = library } (partitionsOf bed).Head report

let private withNewClients (context: ClientContext) (work: ClientContext -> Task<unit>) =
    task {
        while! context.Continue() do
            let answers = Collections.Generic.Queue [ true; false ]

            do!
                work {
                    context with
                        Name = $"{context.Name}.{context.History.Now}"
                        Continue = answers.Dequeue >> Task.FromResult
                }
    }

/// Runs a client until shortly after the last fault.
let run (bed: Testbed) (client: PlannedClient) =
    start bed $"client-{client.Number}" client.PinnedTo (fun defaults ->
        let timeout = TimeSpan.FromSeconds(float client.TimeoutSeconds)
        let context = { defaults with Library = client.Library; RequestTimeout = timeout; Continue = pace bed }
        let work = workload bed client.Role

        if client.IsShortLived then
            withNewClients context work
        else
            work context)

/// Notes the newest records, and fetches them from a broker as soon as it has woken.
let readAfter (bed: Testbed) broker (woken: Task) =
    let read (send: RecordSend) context =
        task {
            do! woken
            do! bed.Sleep 1
            let consumer = Consumer(context, partitionsOf bed)
            let! _ = consumer.Poll(send.Partition, send.Offset, false)
            consumer.Close()
        }

    Task.WhenAll [
        for send in bed.History.Operations.OfType<RecordSend>().Where(fun send -> send.Offset >= 0L).TakeLast 10 ->
            start bed $"reader-{send.Id}" (Some broker) (read send)
    ]

/// Produces through one broker until a record is acknowledged. No other producer may be running.
let probe (bed: Testbed) broker =
    let before = bed.History.Acknowledged

    let isPending () =
        task {
            do! bed.Sleep 100
            return bed.History.Acknowledged = before
        }

    start bed $"probe-{broker}" (Some broker) (fun context ->
        Workloads.produce { context with Continue = isPending } {
            producerPlan bed Idempotent with
                MaxBatchesPerRound = 1
        })

let readToEnd bed broker =
    start bed "final-reader" (Some broker) (fun context -> Workloads.readToEnd context (partitionsOf bed))
