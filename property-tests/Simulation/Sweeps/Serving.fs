/// Sweeps of the protocols by which brokers commit records: to logs, in transactions, to a standby and to tables.
module internal Tansu.PropertyTests.Simulation.Sweeps.Serving

open System
open System.Buffers.Binary
open System.Threading
open System.Threading.Tasks
open Expecto
open Tansu.Adapters.Stores
open Tansu.Codec.Messages
open Tansu.Domain
open Tansu.Engine.Standby
open Tansu.Lake
open Tansu.Lake.Storage
open Tansu.PropertyTests
open Tansu.PropertyTests.Simulation

let private source, standby = "s3://source", "s3://standby"

/// Waits until a condition holds, and otherwise times out.
let private until (stage: Stage) (holds: unit -> bool) : Task =
    task {
        let deadline = stage.NowMs + 60_000L

        while not (holds ()) do
            do!
                if stage.NowMs < deadline then
                    stage.Sleep 0.25
                else
                    raise (TimeoutException())
    }

/// Creates the topic `t` with four records. `finish` does the rest before the broker is killed.
let private withRecords layout configs (finish: Stage -> LiveBroker -> Task) script (stage: Stage) =
    task {
        let! broker = LiveBroker.Start(stage, layout)
        do! broker.Create("t", configs)
        do! broker.Produce("t", [ 1..4 ])
        do! finish stage broker
        broker.Kill()
        return (script: Stage -> Task<unit>)
    }

let private plain layout =
    withRecords layout [] (fun _ _ -> Task.CompletedTask)

let private expectAllKept (stage: Stage) (layout: Layout) =
    task {
        stage.LandVeryLateWrite()
        let! view = viewOf stage layout
        expectKept stage view
        return view
    }

/// Writes, and runs maintenance until snapshots have replaced all earlier entries.
let private outrun (stage: Stage) (broker: LiveBroker) (first: int) : Task =
    task {
        for id in first..2 .. first + 4 do
            do! broker.Produce("t", [ id; id + 1 ])
            do! broker.Maintain()
            do! stage.Sleep(LiveBroker.GraceSeconds + 1.0)

        do! broker.Maintain()
    }

/// A broker that is behind the log writes and reads, while another one moves the records and trims their entries.
let private catchUp (stage: Stage) =
    task {
        let! behind = LiveBroker.Start(stage, on source)
        let! ahead = LiveBroker.Start(stage, on source)
        do! ahead.Produce("t", [ 5..8 ])
        let read = ref []

        let serve () : Task =
            task {
                do! behind.Produce("t", [ 9; 10 ])
                let! records = behind.Read("t", 0)
                read.Value <- records
            }

        let! isDone = stage.Sweep(behind.Process, serve, (fun () -> outrun stage ahead 21))
        let! behind = behind.Revive()
        do! behind.Produce("t", [ 11; 12 ])
        let! view = expectAllKept stage (on source)
        Expect.equal (List.truncate read.Value.Length view["t", 0]) read.Value "the read has no gap"
        Expect.isTrue (not isDone || List.contains 10L (List.map snd read.Value)) "a client reads its own write"
        let! known = behind.Read()
        Expect.equal known view "the records of the broker that was behind"
    }

/// Maintenance merges, saves snapshots and trims, while another broker writes.
let private trim (stage: Stage) =
    task {
        let! broker = LiveBroker.Start(stage, on source)

        // Entries leave the store a grace period after their trim. New records make each earlier snapshot obsolete.
        let maintainTwice () : Task =
            task {
                do! broker.Maintain()
                do! broker.Produce("t", [ 7..10 ])
                do! stage.Sleep(LiveBroker.GraceSeconds + 1.0)
                do! broker.Maintain()
            }

        do! broker.Maintain()
        do! broker.Produce("t", [ 5; 6 ])
        do! stage.Sleep(LiveBroker.GraceSeconds + 1.0)

        let write () : Task =
            task {
                let! other = LiveBroker.Start(stage, on source)
                do! other.Produce("t", [ 21..26 ])
            }

        let! _ = stage.Sweep(broker.Process, maintainTwice, write)
        let! broker = broker.Revive()
        do! broker.Produce("t", [ 11; 12 ])
        do! stage.Insist("maintenance", broker.Maintain)
        do! expectAllKept stage (on source) :> Task
    }

let private linked = { on source with IsLinked = true }

/// A broker that has lost its store or its peer disconnects clients until it has recovered.
let private awaitHealth (stage: Stage) = stage.Sleep 15.0

/// Starts the writer of shard 0, and a broker that forwards to it. Also returns the partition in that shard.
let private startLinked (stage: Stage) =
    task {
        let! writer = LiveBroker.Start(stage, linked)
        let! other = LiveBroker.Start(stage, linked)

        let partition =
            writer.Engine.ShardOf(writer.Engine.Catalog.TopicsByName["t"], 0).Index

        do! writer.Produce("t", 6 + partition)
        do! other.Read() :> Task
        do! until stage (fun () -> other.Engine.Peers.Linked.Count = 1)
        do! other.Produce("t", 8 + partition)
        Expect.isFalse other.Engine.Shards[0].Replica.IsWriter "the second broker forwards"
        return writer, other, partition
    }

/// The writer meets the fault while it commits a forwarded record. The other broker then takes the log.
let private commitForwarded (stage: Stage) =
    task {
        let! writer, other, partition = startLinked stage

        let takeOver () : Task =
            stage.Try(fun () -> other.Produce("t", 22 + partition))

        let! _ =
            stage.Sweep(writer.Process, (fun () -> other.Produce("t", [ 10 + partition; 12 + partition ])), takeOver)

        let! _ = writer.Revive()
        do! awaitHealth stage
        do! other.Produce("t", [ 15; 16 ])
        do! expectAllKept stage (on source) :> Task
    }

/// The writer's replies are lost, so the forwarding broker has to learn from the log whether its record is there.
let private fence (stage: Stage) =
    task {
        let! writer, other, partition = startLinked stage
        stage.Wires.Cut(writer.Number, other.Number, TimeSpan.FromHours 1.0)

        // The first record times out, since only the writer could report its offset.
        let write () : Task =
            task {
                do! stage.Try(fun () -> other.Produce("t", 10 + partition)) :> Task
                do! other.Produce("t", 30 + 3 * partition)
            }

        let! _ = stage.Sweep(other.Process, write, (fun () -> outrun stage writer 21))
        stage.Wires.Heal()
        let! other = other.Revive()
        do! awaitHealth stage
        do! other.Produce("t", [ 17; 18 ])
        do! expectAllKept stage (on source) :> Task
    }

/// Takes the transactional id, which ends its last transaction.
let private initialize (stage: Stage) (broker: LiveBroker) =
    let producer = ref (-1L, -1s)

    let ask () : Task =
        task {
            let! response =
                broker.Ask<_, InitProducerIdResponse>(4, Requests.initProducerId "x" LiveBroker.Timeout (-1L, -1s))

            producer.Value <- response.ProducerId, response.ProducerEpoch
        }

    task {
        do! stage.Insist("InitProducerId", ask)
        return producer.Value
    }

/// Opens a transaction with the records `id` and `id + 1` in two shards, and the offset `id`.
let private transact (stage: Stage) (isV2: bool) (broker: LiveBroker) (id: int) =
    task {
        let! producer = initialize stage broker

        if not isV2 then
            do!
                broker.Ask<_, AddPartitionsToTxnResponse>(3, Requests.addPartitions "x" producer [ "t", 0; "t", 1 ])
                :> Task

            do! broker.Ask<_, AddOffsetsToTxnResponse>(3, Requests.addOffsets "x" producer "g") :> Task

        for partition in 0..1 do
            let batch =
                SentBatch(int64 (id + partition), 0, Topics.partition 0, 1, true, true, stage.NowMs)

            let request =
                Requests.produce
                    "x"
                    LiveBroker.Timeout
                    "t"
                    partition
                    (Batches.build batch (fst producer) (snd producer) 10)

            do! broker.Ask<_, ProduceResponse>((if isV2 then 12 else 9), request) :> Task

        let offsets = Requests.txnOffsetCommit "x" producer "g" [ "t", 0, id ]
        do! broker.Ask<_, TxnOffsetCommitResponse>((if isV2 then 5 else 3), offsets) :> Task
        return producer
    }

/// The rival takes the id over and opens the next transaction, which no late marker may commit.
let private endTransaction (isV2: bool) (stage: Stage) =
    task {
        let! broker = LiveBroker.Start(stage, on source)
        let! producer = transact stage isV2 broker 10
        let isFenced = ref false

        let commit (broker: LiveBroker) () : Task =
            broker.Ask<_, EndTxnResponse>((if isV2 then 5 else 3), Requests.endTxn "x" producer true)

        // The markers of other shards follow the response.
        let commitAndFinish () : Task =
            task {
                do! commit broker ()
                do! stage.Sleep 1.0
            }

        let takeOver () : Task =
            task {
                isFenced.Value <- true
                let! other = LiveBroker.Start(stage, on source)
                do! transact stage isV2 other 20 :> Task
            }

        let! isDone = stage.Sweep(broker.Process, commitAndFinish, takeOver)
        let! broker = broker.Revive()

        if not (isDone || isFenced.Value) then
            do! stage.Insist("the commit", commit broker)

        let! _ = initialize stage broker
        do! stage.Sleep 1.0
        let! view = expectAllKept stage (on source)
        let! offset = broker.Ask<_, OffsetFetchResponse>(7, Requests.stableOffset "g" "t" 0)

        let ids = [
            for records in view.Values do
                yield! List.map snd records |> List.filter ((<) 4L)
        ]

        let outcome = ids, offset.Topics[0].Partitions[0].CommittedOffset

        Expect.contains
            (([ 10L; 11L ], 10L)
             :: (if isDone || not isFenced.Value then [] else [ [], -1L ]))
            outcome
            "atomic"
    }

let private pair = { on source with Standby = standby }

/// Waits until the standby has everything.
let private replicate (stage: Stage) (broker: LiveBroker) : Task =
    task {
        let nowMs = stage.NowMs
        do! until stage (fun () -> broker.Engine.Standby.Status.MomentMs >= nowMs)
    }

let private switchOver (stage: Stage) =
    let hasMoved (broker: LiveBroker) () =
        not (isNull broker.Engine) && broker.Engine.Standby.Stores.Own.Url = standby

    let switch (broker: LiveBroker) () : Task =
        task {
            if not (hasMoved broker ()) then
                do! broker.Run _.Standby.SwitchAsync(fun () -> Task.CompletedTask)
                do! until stage (hasMoved broker)
        }

    let write () : Task =
        stage.Try(fun () ->
            task {
                let! other = LiveBroker.Start(stage, pair)
                do! other.Produce("t", [ 21; 22 ])
            })

    task {
        let! broker = LiveBroker.Start(stage, pair)
        do! broker.Produce("t", [ 5; 6 ])
        let! _ = stage.Sweep(broker.Process, switch broker, write)
        let! broker = broker.Revive()
        do! stage.Insist("the switchover", switch broker)
        do! broker.Produce("t", [ 11; 12 ])
        do! expectAllKept stage (on standby) :> Task
    }

let private promote (stage: Stage) (tool: Process) () : Task =
    let place =
        StorePlace(standby, null, StoreOptions(TimeProvider = tool.Time), stage.OpenerOf tool)

    let promotion =
        Promotion(place, { ActingPrincipal = "operator"; ActingAddress = "simulation" })

    let run () =
        task {
            let! plan = promotion.PlanAsync CancellationToken.None
            return! promotion.RunAsync(plan, CancellationToken.None)
        }

    stage.Scheduler.Spawn(tool, run)

/// The rival finishes the promotion and writes, which the first command must not undo.
let private failOver (stage: Stage) =
    let finishAndWrite (ids: int list) () : Task =
        task {
            match! stage.Try(promote stage (stage.NewProcess "repeat")) with
            | Some failure -> Expect.stringContains failure.Message "is already the primary" "the repeat"
            | None -> ()

            let! broker = LiveBroker.Start(stage, on standby)
            do! broker.Produce("t", ids)
            broker.Kill()
        }

    task {
        let tool = stage.NewProcess "promote"
        let! _ = stage.Sweep(tool, promote stage tool, finishAndWrite [ 21; 22 ])
        do! finishAndWrite [ 11; 12 ] ()
        do! expectAllKept stage (on standby) :> Task
    }

let private withLake = { on source with Lake = "s3://lake" }

/// Waits until the broker reports that the table has all acknowledged records.
let private awaitTable (stage: Stage) (broker: LiveBroker) =
    until stage (fun () ->
        let catalog = broker.Engine.Catalog
        let report = LakeRules.reportOf catalog catalog.TopicsByName["t"]

        stage.Acknowledged
        |> Seq.forall (fun record -> LakeRules.nextOffset report record.Partition > record.Offset))

let private commitTable (format: TableFormat) (stage: Stage) =
    let rows () =
        let place =
            BucketPlace(stage.Bucket withLake.Lake, Line.Of(null, fun () -> Faults.none))

        TableRows.read (new BucketLake(place, StoreOptions(TimeProvider = stage.Main.Time))) "t" format
        |> List.map (fun row -> Convert.FromBase64String(string (row["kafka_headers"].[0].["value"])))
        |> List.map (fun id -> BinaryPrimitives.ReadInt64BigEndian id)
        |> List.sort

    let write (ids: int list) (starting: unit -> Task<LiveBroker>) () : Task =
        task {
            let! broker = starting ()
            do! broker.Produce("t", ids)
            do! awaitTable stage broker
        }

    task {
        let! broker = LiveBroker.Start(stage, withLake)
        do! broker.Produce("t", [ 5; 6 ])
        let rival = write [ 21; 22 ] (fun () -> LiveBroker.Start(stage, withLake))
        let! _ = stage.Sweep(broker.Process, (fun () -> awaitTable stage broker), rival)

        // Plain Parquet has no atomic commit for its readers.
        if format <> TableFormat.Parquet then
            Expect.equal (List.distinct (rows ())) (rows ()) "duplicate row"

        do! write [ 11; 12 ] broker.Revive ()
        stage.LandVeryLateWrite()
        Expect.equal (rows ()) (List.sort [ for record in stage.Acknowledged -> record.Id ]) "each record is one row"
    }

let private puts (part: string) (request: Request) =
    request.Verb = "PUT" && $"{request.Url}/{request.Key}".Contains part

let protocols =
    [
        "a catch-up beside trimming", plain (on source) catchUp, puts "/blobs/data/"
        "trimming beside writes", plain (on source) trim, puts "/snapshots/"
        "a forwarded commit beside a takeover", plain linked commitForwarded, puts "/entries/"
        "a fence beside trimming", plain linked fence, puts "/blobs/data/"
        "a transaction's end beside a takeover", plain (on source) (endTransaction false), puts "shard-0/entries/"
        "a transaction's end in v2 beside a takeover", plain (on source) (endTransaction true), puts "shard-0/entries/"
        "a switchover beside writes", withRecords pair [] replicate switchOver, puts $"{source}/shard"
        "a promotion beside another one", withRecords pair [] replicate failOver, puts $"{standby}/shard"

        for format in [ TableFormat.Iceberg; TableFormat.Delta; TableFormat.Parquet ] do
            let configs = [
                "tansu.lake", (string format).ToLowerInvariant()
                "tansu.lake.mode", "append"
                "tansu.lake.schema", "none"
                "tansu.lake.commit.ms", "5000"
            ]

            $"a commit to {format} beside another writer",
            withRecords withLake configs awaitTable (commitTable format),
            puts ".parquet"
    ]
    |> List.map (fun (name, prepare, control) -> { Name = name; Prepare = prepare; Control = control })
