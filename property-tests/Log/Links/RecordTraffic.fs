/// Records between brokers on an object store: over their connections within a zone, otherwise through the store.
module Tansu.PropertyTests.Replica.RecordTraffic

open System
open System.Threading
open System.Threading.Tasks
open Expecto
open Tansu.Adapters.Stores
open Tansu.Adapters.Threads
open Tansu.Domain
open Tansu.Domain.Writers
open Tansu.Log
open Tansu.PropertyTests.Host
open Tansu.PropertyTests.Replica.LinkRig
open Tansu.PropertyTests.Replica.Rig
open Tansu.PropertyTests.Waiting

let private submit (one: Member) (valueBytes: int) =
    let bytes = recordBatch 1 valueBytes
    one.replica.SubmitAsync(appendCommand (partition 0) 1 bytes, Payload [| ReadOnlyMemory bytes |], patience)

let private stateOf (one: Member) =
    Shard.partition (partition 0) one.replica.Current.State

let private objectCount (one: Member) = one.replica.Current.State.Objects.Count

let private onObjectStore name (body: Fleet -> Task<unit>) =
    testCaseTask name (fun () ->
        task {
            use fleet = new Fleet(DataObjectBytes = 8 * 1024 * 1024)
            do! body fleet
        })

let private slowDatabase =
    testCaseTask "a writer with peers gives a slow database brief entries, but any single payload" (fun () ->
        task {
            use fleet = new Fleet()
            let! one, links = fleet.Join()
            let! _, otherLinks = fleet.Join()

            let speed = Speed.afterWrite 0.0 8_000_000L 2.0 true Speed.unknown

            let options =
                ReplicaOptions(EntryBacklog = TimeSpan.FromSeconds 2.0, Peers = links.Peers, Speed = fun () -> speed)

            let uploader =
                DataObjectUploader(
                    one.blobs,
                    "other",
                    Guid.Empty,
                    (fun () -> 0L),
                    CommitMeasures(),
                    options,
                    CancellationToken.None
                )

            let queue =
                CommandQueue<int, int>(options, uploader, WakeSignal TimeProvider.System)

            for megabytes in [ 1; 1; 1; 3; 1; 1; 1; 1 ] do
                let payload = Payload [| ReadOnlyMemory(Array.zeroCreate (megabytes * 1_000_000)) |]
                queue.Add(PendingCommand<int, int>(1, payload, CommandChain(), false, 0L))

            let atOther = SlowWrites otherLinks.Peers
            SlowWrites(links.Peers).Note speed
            Expect.equal (List.init 4 (fun _ -> queue.Take().Count)) [ 2; 1; 1; 2 ] "commands per entry at 4 MB/s"
            do! eventually "the other broker knows of the slow write" (fun () -> atOther.Count = 1L)
        })

let tests =
    testList "record traffic" [
        slowDatabase

        onObjectStore "a broker uploads again if its forwarded object has become too old for the writer" (fun fleet ->
            task {
                let! writer, _ = fleet.Join "a"
                let! second, links = fleet.Join "b"
                let! _ = append second (partition 1) 1
                let gate, appends = TaskCompletionSource(), writer.log.Appends
                let sinceMs = DateTimeOffset.UtcNow.AddMinutes(1.0).ToUnixTimeMilliseconds()
                writer.log.Script [ ScriptedLog.After gate.Task ]

                let collecting =
                    writer.replica.SubmitAsync(ShardCommand.CollectObjects sinceMs, Payload.None, patience)

                do! eventually "the collection is under way" (fun () -> writer.log.Appends > appends)
                let sentBytes = links.SentBytes
                let producing = submit second 2_000_000
                do! eventually "the object's name is forwarded" (fun () -> links.SentBytes > sentBytes)
                gate.SetResult()
                let! _ = Task.WhenAll(collecting, producing)
                let name = (stateOf second).Chunks[0].Source.ObjectName
                let _, namedMs = DataObjectName.TryGetTime("shard-0", name)
                Expect.isGreaterThanOrEqual namedMs sinceMs "the time in the object's name"

                let! records =
                    second.reader.ReadAsync(stateOf second, 0L, 1, true, CancellationToken.None)

                Expect.isGreaterThan records.Length 2_000_000 "the batch"
            })

        for case, writerRack, rack, objects in
            [
                "the writer's zone", "a", "a", 0
                "another zone", "a", "b", 1
                "no zone", null, null, 1
            ] do
            onObjectStore $"2 MB take {objects} uploads at a broker in {case}" (fun fleet ->
                task {
                    let! _ = fleet.Join writerRack
                    let! second, _ = fleet.Join rack
                    let! _ = submit second 2_000_000
                    Expect.equal (objectCount second) objects "data objects"
                    Expect.equal second.log.Appends 0 "appends"
                })

            onObjectStore $"2 MB take {objects} reads at a broker in {case}" (fun fleet ->
                task {
                    let! writer, _ = fleet.Join writerRack
                    let! second, _ = fleet.Join rack
                    use _ = second.replica.Follow()

                    // The first reply makes the follower ask for records, and the second shows that it has.
                    let! _ = append second (partition 1) 1
                    let! _ = append second (partition 1) 1
                    let! _ = submit writer 2_000_000
                    do! eventually "pushed" (fun () -> (stateOf second).HighWatermark = 1L)

                    let! records =
                        second.reader.ReadAsync(stateOf second, 0L, 1, true, CancellationToken.None)

                    Expect.isGreaterThan records.Length 2_000_000 "the batch"
                    Expect.equal second.log.PayloadReads objects "reads of the store"
                })

        // Small batches return with their entry, and large ones ahead of it. The count covers the whole process.
        for batchBytes in [ 200_000; 500_000 ] do
            onObjectStore $"batches of {batchBytes} bytes pass between brokers in reused memory" (fun fleet ->
                task {
                    // The stopped clock keeps the measured rate below that at which brokers upload.
                    fleet.Pace <- TimeSpan.Zero, ManualTime()
                    let! _ = fleet.Join "a"
                    let! second, _ = fleet.Join "a"
                    use _ = second.replica.Follow()
                    let batch = recordBatch 1 batchBytes
                    let command = appendCommand (partition 0) 1 batch
                    let payload = Payload [| ReadOnlyMemory batch |]

                    let allocatedPerByte (totalBytes: int) =
                        task {
                            let before = GC.GetTotalAllocatedBytes true

                            for _ in 1 .. totalBytes / batchBytes do
                                let! _ = second.replica.SubmitAsync(command, payload, patience)
                                ()

                            return float (GC.GetTotalAllocatedBytes true - before) / float totalBytes
                        }

                    let! _fillingTheCaches = allocatedPerByte 12_000_000
                    let! allocated = allocatedPerByte 20_000_000
                    Expect.isLessThan allocated 1.9 "bytes per byte, of which the store keeps one"
                    let last = (stateOf second).HighWatermark - 1L

                    let! records =
                        second.reader.ReadAsync(stateOf second, last, 1, true, CancellationToken.None)

                    Expect.isTrue (records.Joined().ToArray()[16..] = batch[16..]) "the batch is intact"
                    Expect.equal (objectCount second, second.log.PayloadReads) (0, 0) "uploads and reads"
                })
            |> testSequenced

        onObjectStore "eight shards share the limit of one, so 2 MB take an upload in the writer's zone" (fun fleet ->
            task {
                fleet.ShardCount <- 8
                let! _ = fleet.Join "a"
                let! second, _ = fleet.Join "a"
                let! _ = submit second 2_000_000
                Expect.equal (objectCount second) 1 "data objects"
            })

        onObjectStore "records that were sent ahead of a failed append are not served" (fun fleet ->
            task {
                let! writer, _ = fleet.Join "a"
                let! second, _ = fleet.Join "a"
                use _ = second.replica.Follow()
                let! _ = append second (partition 1) 1
                let! _ = append second (partition 1) 1
                writer.log.Script [ ScriptedLog.Full ]
                do! failsWith<Tansu.Adapters.Stores.StoreUnavailableException>(submit writer 2_000_000)
                let! _ = submit writer 10
                do! eventually "pushed" (fun () -> (stateOf second).HighWatermark = 1L)

                let! records =
                    second.reader.ReadAsync(stateOf second, 0L, 1, true, CancellationToken.None)

                Expect.sequenceEqual (records.Joined().ToArray()[16..]) (recordBatch 1 10).[16..] "the batch"
            })

        onObjectStore "a broker uploads what exceeds its share of the writer's entry" (fun fleet ->
            task {
                let! _ = fleet.Join "a"
                let! _ = fleet.Join "a"
                let! third, links = fleet.Join "a"
                let! _ = submit third 5_000_000
                Expect.equal (objectCount third) 1 "data objects"
                Expect.isLessThan links.SentBytes 100_000L "only addresses travel"
            })

        for megabytes, objects in [ 8, 0; 15, 1 ] do
            onObjectStore $"2 MB take {objects} uploads after two brokers got {megabytes} MB/s each" (fun fleet ->
                task {
                    let time = ManualTime()
                    fleet.Pace <- TimeSpan.Zero, time
                    let! writer, _ = fleet.Join "a"
                    let! second, _ = fleet.Join "a"

                    for _ in 1..megabytes do
                        let! _ = Task.WhenAll(submit writer 1_000_000, submit second 1_000_000)
                        ()

                    time.Advance(TimeSpan.FromSeconds 1.0)

                    // The writer's rate travels ahead of its entry.
                    let! _ = submit writer 10
                    do! second.replica.CatchUpAsync patience
                    let! _ = submit second 2_000_000
                    Expect.equal (objectCount second) objects "data objects"
                })

        onObjectStore "a broker uploads once per commit interval" (fun fleet ->
            task {
                let! _ = fleet.Join "a"
                let time, interval = ManualTime(), TimeSpan.FromMilliseconds 250.0
                fleet.Pace <- interval, time
                let! second, _ = fleet.Join "b"
                let! _ = submit second 300_000
                let first = submit second 300_000
                do! Task.Delay 50
                let others = [| for _ in 1..3 -> submit second 300_000 |]
                Expect.isFalse first.IsCompleted "before the interval has passed"
                time.Advance interval
                let! _ = (Task.WhenAll(Array.append [| first |] others)).WaitAsync patience
                Expect.equal (objectCount second) 2 "data objects"
            })
    ]
