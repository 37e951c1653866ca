// Real brokers behind a `StoreLine`, with a backfill and a small client, while the line changes.
namespace Tansu.PropertyTests.Simulation.Pacing

open System
open System.Collections.Generic
open System.Threading.Tasks
open Tansu.Adapters.Stores
open Tansu.Broker.Runtime
open Tansu.Codec
open Tansu.Codec.Messages
open Tansu.Codec.Records
open Tansu.CommandLine
open Tansu.PropertyTests.Simulation

type StoreKind =
    | S3
    /// The same bucket with PostgreSQL's limits, and without hedging.
    | Postgres

/// A run starts on the slow line, changes to the fast one, and back.
type Cell = {
    Store: StoreKind
    Brokers: int
    Slow: LineShape
    Fast: LineShape
    IsBuffered: bool
    OfferedMegabytesPerSecond: float
    /// Whether the last phase is long enough for several maintenance runs.
    Merges: bool
}

/// Measures of the time on one line, after the time to settle.
type Phase = {
    Line: LineShape
    /// The acknowledged bytes, as a share of the offer or of what the line and the largest entry allow.
    Share: float
    Failures: int
    /// The longest wait of the small client.
    SmallSeconds: float
    /// The message for a request without time to wait; null if it was admitted.
    Diagnosis: string
}

/// Leaves merging to the regular maintenance run, which comes after the last phase.
type private NoEarlyMerging() =
    inherit Tansu.Engine.Tuning()

    override _.Compactor options =
        Determinism.set options [ nameof options.BacklogBytes, box Int64.MaxValue ]

[<Sealed>]
type internal Backfill(cell: Cell, scheduler: Scheduler, findings: Findings, main: Process) =
    static let timeout = TimeSpan.FromSeconds 30.0
    static let largestEntryBytes = float (8 <<< 20)

    let tcp, line = Tcp scheduler, StoreLine(scheduler, cell.IsBuffered)
    let bucket = Bucket("s3://cluster", scheduler, ignore)
    let wires, ports = Wires(scheduler, findings, LinkFaults.none), Dictionary()
    let hosts = [| for number in 1 .. cell.Brokers -> $"broker-{number}" |]

    let requestBytes =
        if cell.Slow.MegabytesPerSecond < 4.0 then
            250_000
        else
            1_000_000

    /// The start, the end and the outcome of each request of the backfill, and of the small client.
    let large, small =
        List<TimeSpan * TimeSpan * bool>(), List<TimeSpan * TimeSpan * bool>()

    let mutable shape = cell.Slow
    let mutable isRunning = true

    /// The start of the small client's request in flight; in the future while there is none.
    let mutable smallSentAt = TimeSpan.MaxValue

    /// The small client pauses while the brokers settle, since its entries would reveal the round trip.
    let mutable smallFrom = TimeSpan.MaxValue

    let sleep (seconds: float) =
        Task.Delay(TimeSpan.FromSeconds seconds, main.Time)

    let idealBytesPerSecond () =
        let entrySeconds =
            float shape.LatencyMs / 1e3
            + largestEntryBytes / (shape.MegabytesPerSecond * 1e6)

        min (cell.OfferedMegabytesPerSecond * 1e6) (largestEntryBytes / entrySeconds)

    let start (number: int) =
        let host = hosts[number - 1]
        let owner = scheduler.NewProcess(host, TimeSpan.Zero)
        let note text = findings.Note $"{host}: {text}"
        let flags = BrokerOptions.Defaults.With(BrokerFlags.StorageEngine, bucket.Url)

        let stack =
            BrokerStack(tcp, owner, host, flags, 2L <<< 30, note, findings.Violation)

        stack.OpenLinks <- fun () -> new LinkPort(wires, ports, number, owner, (fun _ message -> message))

        let openStore _ (options: StoreOptions) token : Task<IStore> =
            task {
                Determinism.set options [ nameof options.Hedges, box (cell.Store = S3) ]
                |> ignore

                let! store =
                    S3Store.OpenAsync(DistantPlace(bucket, line, owner, note), options, null, token)

                Determinism.set store.Limits [
                    nameof store.Limits.NeedsVerification, box false
                    if cell.Store = Postgres then
                        for property in typeof<StoreLimits>.GetProperties() do
                            property.Name, property.GetValue PostgresStore.DatabaseLimits
                ]
                |> ignore

                return store :> IStore
            }

        let tuned () =
            if cell.Merges then
                []
            else
                [ "Tuning", box (NoEarlyMerging()) ]

        let run () =
            task { do! stack.Run(StoreOpener openStore, tuned, BrokerObserver()) }

        scheduler.Spawn(owner, run) |> ignore

    let request (topic: string) (partition: int) (bytes: int) =
        let builder = RecordBatchBuilder()
        let nowMs = main.Time.GetUtcNow().ToUnixTimeMilliseconds()
        builder.Append(nowMs, Nullable(), ReadOnlyMemory<byte>(Array.zeroCreate<byte> bytes), ReadOnlySpan.Empty)
        Requests.produce null timeout topic partition (builder.Build())

    let send (outcomes: List<_>) (client: WireClient) (request: ProduceRequest) =
        task {
            let begun = scheduler.Now

            let record (error: ErrorCode) =
                outcomes.Add((begun, scheduler.Now, (error = ErrorCode.None)))

                if error <> ErrorCode.None then
                    findings.Note $"a request of {begun.TotalSeconds:F3} s fails with {error}"

            try
                let! response = client.Send<_, ProduceResponse>(timeout, 9, request)
                record (Requests.errorOf response)
            with
            | :? TimeoutException -> record ErrorCode.RequestTimedOut
            | NotThereException _ -> record ErrorCode.NetworkException
        }

    /// Offers requests at a steady rate, five to a connection. An ideal broker would commit all in flight in 10 s.
    let fill (broker: int) =
        task {
            let places, produce = Stack<WireClient>(), request "large" broker requestBytes
            let mutable sending: Task list = []

            let sendOne () : Task =
                task {
                    while places.Count > 0 && places.Peek().IsClosed do
                        places.Pop() |> ignore

                    if places.Count = 0 then
                        List.replicate 5 (WireClient(tcp, main, hosts[broker])) |> List.iter places.Push

                    let client = places.Pop()
                    do! send large client produce
                    places.Push client
                }

            while isRunning do
                sending <- sending |> List.filter (fun one -> not one.IsCompleted)

                if float (sending.Length * requestBytes * cell.Brokers) < 10.0 * idealBytesPerSecond () then
                    sending <- sendOne () :: sending

                do! sleep (float (requestBytes * cell.Brokers) / (cell.OfferedMegabytesPerSecond * 1e6))
        }

    /// Sends a small record now and then, through each broker in turn.
    let trickle () =
        task {
            while isRunning do
                while isRunning && scheduler.Now < smallFrom do
                    do! sleep 1.0

                let client = WireClient(tcp, main, hosts[small.Count % hosts.Length])
                smallSentAt <- scheduler.Now
                do! send small client (request "small" 0 100)
                smallSentAt <- TimeSpan.MaxValue
                client.Close()
                do! sleep 2.0
        }

    let diagnose () =
        task {
            let client, hasty = WireClient(tcp, main, hosts[0]), request "large" 0 100_000
            hasty.TimeoutMs <- 20
            let! response = client.Send<_, ProduceResponse>(timeout, 9, hasty)
            client.Close()
            return response.Responses[0].PartitionResponses[0].ErrorMessage
        }

    let measure (next: LineShape) (seconds: float) =
        task {
            shape <- next
            smallFrom <- TimeSpan.MaxValue
            line.Reshape next
            findings.Note $"the line has {next.LatencyMs} ms and {next.MegabytesPerSecond} MB/s"
            do! sleep (max 15.0 (15e-3 * float next.LatencyMs))
            let settled = scheduler.Now
            smallFrom <- settled + TimeSpan.FromSeconds(seconds / 3.0)
            do! sleep seconds
            let! diagnosis = diagnose ()
            let elapsed = (scheduler.Now - settled).TotalSeconds

            let acknowledged =
                large
                |> Seq.filter (fun (_, ended, isOk) -> isOk && ended > settled)
                |> Seq.length

            let since outcomes =
                outcomes |> Seq.filter (fun (begun, _, _) -> begun > settled)

            let waits = [ for begun, ended, _ in since small -> ended - begun ]

            return {
                Line = next
                Share = float acknowledged * float requestBytes / elapsed / idealBytesPerSecond ()
                Failures =
                    since (Seq.append large small)
                    |> Seq.filter (fun (_, _, isOk) -> not isOk)
                    |> Seq.length
                SmallSeconds =
                    (List.max (scheduler.Now - max settled (min scheduler.Now smallSentAt) :: waits)).TotalSeconds
                Diagnosis = diagnosis
            }
        }

    /// Returns the three phases, and the bytes that were merged during the last.
    member _.Run() =
        task {
            line.Reshape cell.Slow

            for number in 1 .. cell.Brokers do
                start number
                do! sleep (1.0 + 10e-3 * float cell.Slow.LatencyMs)

            // The first maintenance run starts after a minute, and the second five minutes later.
            do! sleep 65.0

            let admin = WireClient(tcp, main, hosts[0])

            for topic in [ "large"; "small" ] do
                let create = AdminRequests.createTopic timeout topic cell.Brokers Map.empty
                let! _ = admin.Send<_, CreateTopicsResponse>(timeout, 7, create)
                do! sleep 2.0

            let clients = trickle () :: List.init cell.Brokers fill
            let! first = measure cell.Slow 45.0

            let! second =
                measure cell.Fast (if cell.Fast.MegabytesPerSecond < 4.0 then 45.0 else 15.0)

            let mergedBefore = line.MergedBytes
            let! third = measure cell.Slow (if cell.Merges then 900.0 else 45.0)
            isRunning <- false
            let mergedBytes = line.MergedBytes - mergedBefore
            let! _ = Task.WhenAll clients
            return [ first; second; third ], mergedBytes
        }
