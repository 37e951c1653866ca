/// Busy logs go on within two seconds after an outage of the store, however long it was.
module Tansu.PropertyTests.Handlers.Outages

open System
open System.Threading
open System.Threading.Tasks
open Expecto
open Tansu.Engine
open Tansu.Log
open Tansu.Adapters.Stores
open Tansu.PropertyTests
open Tansu.PropertyTests.Handlers.Desk
open Tansu.PropertyTests.Handlers.GroupRig
open Tansu.PropertyTests.Replica.Rig
open Tansu.PropertyTests.Stores

/// Log of a broker, with functions that take its store away and bring it back.
type private Busy = {
    replica: ShardReplica
    time: TimeProvider
    /// Runs a writer in the broker's process.
    start: (unit -> Task<unit>) -> Task<unit>
    leave: unit -> unit
    comeBack: unit -> unit
}

/// Lets two writers append all the time while the store is away for this long. Ten more batches must be acknowledged
/// within two seconds of its return.
let private goesOn (busy: Busy) (outage: TimeSpan) =
    task {
        let written = ref 0
        let isOver = ref false

        let write () =
            task {
                while not isOver.Value do
                    let bytes = recordBatch 1 10
                    let payload = Payload([| ReadOnlyMemory bytes |])
                    let command = appendCommand (partition 0) 1 bytes
                    let! _ = busy.replica.SubmitAsync(command, payload, Timeout.InfiniteTimeSpan)
                    Interlocked.Increment written |> ignore
            }

        let until count =
            timeUntil busy.time (fun () -> written.Value >= count)

        let writing = [ busy.start write; busy.start write ]
        let! _ = until 100
        busy.leave ()
        do! Task.Delay(outage, busy.time)
        busy.comeBack ()
        let! took = until (written.Value + 10)
        isOver.Value <- true

        for one in writing do
            do! one

        Expect.isLessThan took.TotalSeconds 2.0 "until ten more batches are acknowledged"
    }

let private goesOnAt (store: IStore) leave comeBack =
    task {
        let options = ClusterOptions(AdvertisedHost = "localhost", AdvertisedPort = 9092)

        use! cluster = Cluster.OpenAsync(store, options, CancellationToken.None)

        do!
            goesOn
                {
                    replica = cluster.Shards[0].Replica
                    time = TimeProvider.System
                    start = fun write -> Task.Run<unit>(Func<Task<unit>> write)
                    leave = leave
                    comeBack = comeBack
                }
                (seconds 6.0)
    }

let tests =
    testList "after an outage a busy log goes on within two seconds" [
        for outage in [ seconds 6.0; TimeSpan.FromHours 1.0 ] do
            nodeTest $"of {outage}" (fun rig node ->
                task {
                    node.Far(TimeSpan.FromMilliseconds 20.0)

                    do!
                        goesOn
                            {
                                replica = node.Desk.Broker.Cluster.Shards[0].Replica
                                time = rig.Time
                                start = fun write -> node.Do(fun _ -> write ())
                                leave = fun () -> node.Cut true
                                comeBack = fun () -> node.Cut false
                            }
                            outage
                })

        // Requests that are under way when the server stands still succeed afterwards, and have taken as long as the
        // outage.
        testCaseTask "of a PostgreSQL server that stands still" (fun () ->
            task {
                let server = PostgresServer.Server.Start()
                let! database = server.NewDatabase()

                use! store =
                    PostgresStore.OpenAsync(server.Url database, StoreOptions.Default, CancellationToken.None)

                do! goesOnAt store server.Freeze server.Thaw
            })
        |> Tier.ci

        testCaseTask "of an S3 server that refuses everything" (fun () ->
            task {
                use mock = new S3Mock.S3Mock(S3Mock.ordinary)
                use! store = S3Server.openFrom (mock.Endpoint 0) (S3Server.at "test/x")

                do!
                    goesOnAt
                        store
                        (fun () -> mock.Rule <- fun _ -> S3Mock.Refuse(503, "ServiceUnavailable"))
                        (fun () -> mock.Rule <- fun _ -> S3Mock.Serve)
            })
        |> Tier.ci
    ]

let private stopsAtOnce (awaySeconds: float) =
    nodeTest
        $"delays no stop without grace, as in a failover, {awaySeconds} s after the store was lost"
        (fun rig node ->
            task {
                let! _ = node.Do(fun desk -> desk.Create("a", 1, []))
                node.Cut true
                do! rig.Sleep(seconds awaySeconds)

                let stop () =
                    node.Do(fun desk -> task { do! desk.Broker.CloseAsync TimeSpan.Zero })

                let! took = rig.Timed stop
                Expect.isLessThan took.TotalSeconds 1.0 "until the cluster is closed"
            })

let private freesExpired =
    rigTest "frees a full store as soon as its records expire, and writes nothing until then" (fun rig ->
        task {
            let ofStore =
                StoreOptions(MemoryCapacityBytes = (32L <<< 20), TimeProvider = rig.Time)

            let store = new MemoryStore(MemorySpace(), ofStore)

            let options =
                ClusterOptions(
                    AdvertisedHost = "localhost",
                    AdvertisedPort = 9092,
                    Disk = store.Room,
                    CompactionInterval = TimeSpan.FromHours 1.0,
                    CompactionMemoryBytes = store.Room.WorkingBytes,
                    TimeProvider = rig.Time
                )

            use! desk = Desk.Open(time = rig.Time, store = store, options = options)

            let! _ =
                desk.Create("a", 1, [ "retention.ms", "40000"; "message.timestamp.type", "LogAppendTime" ])

            let builder = Tansu.Codec.Records.RecordBatchBuilder()
            builder.Append(0L, Nullable(), Nullable(ReadOnlyMemory(Array.zeroCreate<byte> 500_000)))
            let batch = builder.Build()

            let isAccepted () =
                task {
                    let! answers = desk.Produce("a", [ 0, batch ])
                    return answers.Head.ErrorCode = Tansu.Codec.ErrorCode.None
                }

            let entries () =
                desk.Broker.Cluster.Shards[0].Replica.Current.EntryNumber

            for _ in 1..80 do
                let! _ = isAccepted ()
                ()

            do! rig.Sleep(seconds 25.0)
            let before = entries ()
            do! rig.Sleep(seconds 10.0)
            let! isAcceptedEarly = isAccepted ()
            Expect.isFalse isAcceptedEarly "the store is full"
            Expect.equal (entries ()) before "entries while nothing has expired"
            do! rig.Sleep(seconds 10.0)
            let! isAcceptedLater = isAccepted ()
            Expect.isTrue isAcceptedLater "the records have expired"
        })

let ofMaintenance =
    testList "maintenance" [
        // The first maintenance run begins after a minute.
        yield! List.map stopsAtOnce [ 5.0; 61.0; 75.0; 100.0 ]
        freesExpired
    ]
