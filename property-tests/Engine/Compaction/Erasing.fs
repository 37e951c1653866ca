/// The bytes of deleted records leave every store by the deadline, or at once on request. The tests look for the bytes.
/// Tests Tansu.Engine/Compaction/Erasing.
module Tansu.PropertyTests.Replica.Erasing

open System
open System.Collections.Concurrent
open System.IO
open System.Text
open System.Threading.Tasks
open Expecto
open Tansu.Engine
open Tansu.Log
open Tansu.Adapters.Stores
open Tansu.Codec.Records
open Tansu.Domain
open Tansu.PropertyTests
open Tansu.PropertyTests.Clocks
open Tansu.PropertyTests.Codec.RecordsSamples
open Tansu.PropertyTests.Stores
open Tansu.PropertyTests.Stores.Helpers

let private patience = Rig.patience * 3.0
let hours (count: float) = TimeSpan.FromHours count

/// Clock whose date the test moves. Timers run in real time, but the pause before the first pass never ends, so only
/// the test begins passes.
type private NoFirstPass() =
    inherit ShiftedTime(TimeSpan.Zero)

    override _.CreateTimer(callback, state, dueTime, period) =
        let isPause = dueTime = TimeSpan.FromSeconds 15.0

        base.CreateTimer(
            callback,
            state,
            (if isPause then
                 Threading.Timeout.InfiniteTimeSpan
             else
                 dueTime),
            period
        )

/// A store, and a search through all of its bytes.
type Place = { Open: unit -> Task<IStore>; Holds: byte array -> Task<bool>; Cleanup: unit -> unit }

let contains (wanted: byte array) (bytes: byte array) =
    ReadOnlySpan(bytes).IndexOf(ReadOnlySpan wanted) >= 0

/// A directory whose log files have this size.
let directoryWith (fileBytes: int64) =
    let root = new TemporaryDirectory(false)

    let read (path: string) =
        try
            use file =
                new FileStream(path, FileMode.Open, FileAccess.Read, FileShare.ReadWrite ||| FileShare.Delete)

            use bytes = new MemoryStream()
            file.CopyTo bytes
            bytes.ToArray()
        with :? FileNotFoundException -> [||]

    Task.FromResult {
        Open = fun () -> StoreUrl.OpenAsync($"file://{root.Path}", StoreOptions(FileRollBytes = fileBytes), none)
        Holds =
            fun wanted ->
                Directory.GetFiles(root.Path, "*", SearchOption.AllDirectories)
                |> Array.exists (fun path -> Path.GetFileName path <> "lock" && contains wanted (read path))
                |> Task.FromResult
        Cleanup = (root :> IDisposable).Dispose
    }

/// Small log files, so that some become spare files and are written over.
let directory () = directoryWith 20_000L

let private bucket () =
    let mock = new S3Mock.S3Mock(S3Mock.ordinary)
    let opening = { S3Server.at "test/x" with options = StoreOptions(S3TrimGrace = TimeSpan.Zero) }

    Task.FromResult {
        Open =
            fun () ->
                task {
                    let! store = S3Server.openFrom (mock.Endpoint 0) opening
                    return store :> IStore
                }
        Holds = fun wanted -> Task.FromResult(List.exists (contains wanted) mock.Contents)
        Cleanup = (mock :> IDisposable).Dispose
    }

let private database () =
    task {
        let server = PostgresServer.shared.Value
        let! name = server.NewDatabase()

        let query (wanted: byte array) =
            "SELECT count(*) > 0 FROM (SELECT head || payload FROM tansu_entry "
            + "UNION ALL SELECT content FROM tansu_blob UNION ALL SELECT content FROM tansu_snapshot) AS stored (bytes) "
            + $"WHERE position(decode('{Convert.ToHexString wanted}', 'hex') IN bytes) > 0"

        return {
            Open = fun () -> StoreUrl.OpenAsync(server.Url name, StoreOptions.Default, none)
            Holds = fun wanted -> server.Scalar<bool>(name, query wanted)
            Cleanup = ignore
        }
    }

let private recordsIn (batches: byte array) =
    let found = ResizeArray()
    let mutable each = (RecordBatches(memory batches)).GetEnumerator()

    while each.MoveNext() do
        found.AddRange(readWithOffsets (Array.sub batches each.Current.Position each.Current.TotalLength))

    List.ofSeq found

/// A broker with the default deadline of a day, whose time passes as the test says.
type Scene(place: Place) =
    let time = NoFirstPass()
    let mutable store: IStore = null
    let mutable cluster: Cluster = null

    member val Notices = ConcurrentQueue<string>()

    /// Whether the next start has an explicit `--erase-within`.
    member val HasDeadline = false with get, set

    /// The `--compaction-memory` of the next start.
    member val MemoryBytes = 32L <<< 20 with get, set

    /// The disk of the next start; null for unlimited space.
    member val Disk: DiskRoom = null with get, set

    member _.Cluster = cluster
    member _.Store = store
    member _.Place = place
    member _.Shard = cluster.Shards[0]
    member _.NowMs = time.GetUtcNow().ToUnixTimeMilliseconds()

    member _.Stop() =
        task {
            if not (isNull cluster) then
                do! cluster.DisposeAsync()
                do! store.DisposeAsync()
        }

    /// Starts the broker, or starts it again.
    member this.Start() =
        task {
            do! this.Stop()
            let! opened = place.Open()
            store <- opened

            let options =
                ClusterOptions(
                    AdvertisedHost = "localhost",
                    AdvertisedPort = 9092,
                    CommitInterval = TimeSpan.Zero,
                    EraseLimitsHistory = this.HasDeadline,
                    CompactionMemoryBytes = this.MemoryBytes,
                    Disk = this.Disk,
                    TimeProvider = time,
                    OnNotice = (fun text -> this.Notices.Enqueue text)
                )

            let! opened = Cluster.OpenAsync(store, options, none)
            cluster <- opened
        }

    /// Lets time pass, with a pass after each step.
    member _.Live(span: TimeSpan, step: TimeSpan) =
        task {
            for _ in 1 .. int (span / step) do
                time.Ahead <- time.Ahead + step
                do! cluster.HousekeepAsync()
        }

    member this.Live(span: TimeSpan) = this.Live(span, hours 2.0)

    member _.Topic(name, configs, ?partitionCount: int) =
        task {
            let wanted = {
                Name = name
                Id = TopicId(Guid.NewGuid())
                PartitionCount = defaultArg partitionCount 1
                ReplicationFactor = 1
                Configs = Map(("retention.ms", "-1") :: configs)
            }

            match! cluster.SubmitAsync(CreateTopics([| wanted |], false), patience) with
            | TopicsJudged [| TopicChanged topic |] -> return { TopicId = topic.Id; Partition = 0 }
            | other -> return failtest $"{other}"
        }

    /// Appends a batch of keys and values. A null value makes a tombstone.
    member this.WriteAt(key, timestampMs, records: (string * string) list) =
        task {
            let bytesOf (text: string) =
                Option.ofObj text |> Option.map Encoding.UTF8.GetBytes

            let batch =
                buildWith (RecordBatchBuilder()) [
                    for name, value in records ->
                        { TimestampMs = timestampMs; Key = bytesOf name; Value = bytesOf value; Headers = [] }
                ]

            let command =
                match Rig.appendCommand key records.Length batch with
                | AppendBatches [| one |] -> AppendBatches [| { one with MaxTimestampMs = timestampMs } |]
                | other -> other

            let! _ =
                this.Shard.Replica.SubmitAsync(command, Payload [| memory batch |], patience)

            ()
        }

    member this.Write(key, records) = this.WriteAt(key, this.NowMs, records)

    member this.DeleteBefore(key, offset) =
        task {
            let command = DeleteRecords [| { Partition = key; BeforeOffset = offset } |]
            let! _ = this.Shard.Replica.SubmitAsync(command, Payload.None, patience)
            ()
        }

    /// Reads the offsets and values from the log start offset on.
    member this.Read key =
        task {
            let partition = this.Shard.Partition key
            let found = ResizeArray<int64 * string>()
            let mutable next = partition.LogStartOffset

            while next < partition.HighWatermark do
                let! batches = this.Shard.Reader.ReadAsync(partition, next, 1_000_000, true, none)
                let first = next

                for offset, record in recordsIn (batches.Joined().ToArray()) do
                    if offset >= first then
                        found.Add((offset, record.Value |> Option.map Encoding.UTF8.GetString |> Option.toObj))
                        next <- offset + 1L

                Expect.isGreaterThan next first "more records"

            return List.ofSeq found
        }

    member _.Expect(isStored, texts: string list) =
        task {
            for text in texts do
                let! holds = place.Holds(Encoding.UTF8.GetBytes text)
                Expect.equal holds isStored $"whether the store holds {text}"
        }

    member _.Erase() =
        cluster.Erasures.Start().Completion.WaitAsync patience

let on (make: unit -> Task<Place>) name (body: Scene -> Task<unit>) =
    testCaseTask name (fun () ->
        task {
            let! place = make ()
            let scene = Scene place

            use _ = {
                new IDisposable with
                    member _.Dispose() = place.Cleanup()
            }

            use _ = {
                new IAsyncDisposable with
                    member _.DisposeAsync() = ValueTask(scene.Stop())
            }

            do! scene.Start()
            do! body scene
            Expect.isEmpty scene.Notices "notices"
        })

let private filler = String('k', 6_000)

/// Deletes records in every way, beside larger records that stay. Returns the deleted texts, and a check of the rest.
let private deleteInEveryWay (scene: Scene) =
    task {
        let! stays = scene.Topic("stays", [])
        let! gone = scene.Topic("gone", [])
        let! cut = scene.Topic("cut", [])
        let! expiring = scene.Topic("expiring", [ "retention.ms", "8640000000" ])

        let! keyed =
            scene.Topic("keyed", [ "cleanup.policy", "compact"; "delete.retention.ms", "0"; "segment.ms", "1" ])

        do! scene.Write(gone, [ "k", "in a shared segment" ])
        do! scene.Write(cut, [ "k", "inside a chunk" ])
        do! scene.Write(cut, [ "k", "inside a batch"; "k", "second"; "k", "third" ])
        do! scene.WriteAt(expiring, scene.NowMs - 8_640_000_000L + 3_600_000L, [ "k", "past its retention" ])
        do! scene.Write(expiring, [ "k", "young" ])
        do! scene.Write(keyed, [ "a", "an overwritten value"; "a deleted key", "its value"; "c", filler ])

        for _ in 1..12 do
            do! scene.Write(stays, [ "k", filler ])

        do! scene.Live(hours 0.5, hours 0.5)

        // The pass would not compact so few new records, and these last entries stay in the newest log file.
        do! scene.Write(keyed, [ "a deleted key", null; "a", "newest" ])
        do! scene.Live(hours 1.0, hours 1.0)
        do! scene.Write(gone, [ "k", "in the newest entry" ])
        do! scene.Write(gone, [ "k", "in a data object" + String('d', 2_000_000) ])

        let texts = [
            "in a shared segment"
            "inside a chunk"
            "inside a batch"
            "past its retention"
            "an overwritten value"
            "a deleted key"
            "its value"
            "in the newest entry"
            "in a data object"
        ]

        do! scene.Expect(true, texts)
        let! _ = scene.Cluster.DeleteTopicsAsync([| ByName "gone" |], patience)
        do! scene.DeleteBefore(cut, 2L)

        let expectRest () =
            task {
                // Another start empties the cache, and shows that the store opens.
                do! scene.Start()

                for key, expected in
                    [
                        stays, [ for offset in 0L .. 11L -> offset, filler ]
                        cut, [ 2L, "second"; 3L, "third" ]
                        expiring, [ 1L, "young" ]
                        keyed, [ 2L, filler; 4L, "newest" ]
                    ] do
                    let! found = scene.Read key
                    Expect.equal found expected "the records that stay"
            }

        return texts, expectRest
    }

let entries (scene: Scene) = scene.Shard.Replica.Current.EntryNumber

let private onEveryStore = [
    for name, make, tier in
        [
            "a directory", directory, Tier.quick
            "S3", bucket, Tier.quick
            "PostgreSQL", database, Tier.ci
        ] do
        on make $"on {name} deleted records are gone within a day, and then nothing is written" (fun scene ->
            task {
                let! texts, expectRest = deleteInEveryWay scene
                do! scene.Live(hours 22.0)
                do! scene.Expect(false, texts)
                let! objects = namesOf scene.Store.Blobs ""
                let before = entries scene
                do! scene.Live(hours 48.0, hours 6.0)
                let! later = namesOf scene.Store.Blobs ""
                Expect.equal (entries scene, later) (before, objects) "entries and objects"
                do! expectRest ()
            })
        |> tier

        on make $"on {name} an erasure on request ends when deleted records are gone" (fun scene ->
            task {
                let! texts, expectRest = deleteInEveryWay scene
                let! isErased = scene.Erase()
                Expect.isTrue isErased $"%A{scene.Notices.ToArray()}"
                do! scene.Expect(false, texts)
                do! expectRest ()
            })
        |> tier
]

let private special = [
    on bucket "an erasure on request also covers a shard that another broker has claimed" (fun scene ->
        task {
            let! cut = scene.Topic("cut", [])
            do! scene.Write(cut, [ "k", "a deleted value"; "k", "kept" ])
            do! scene.Cluster.HousekeepAsync()
            let other = Scene scene.Place
            do! other.Start()
            do! scene.DeleteBefore(cut, 1L)
            let! isErased = other.Erase()
            do! other.Stop()
            Expect.isTrue isErased "complete"
            do! scene.Expect(false, [ "a deleted value" ])
            do! scene.Cluster.CatchUpAsync patience
            let! found = scene.Read cut
            Expect.equal found [ 1L, "kept" ] "the first broker's records"
        })

    testCaseTask "S3 keeps erased entries for the grace period, or for a minute if it is urgent" (fun () ->
        task {
            use mock = new S3Mock.S3Mock(S3Mock.ordinary)
            let ahead = ref TimeSpan.Zero

            let later: S3Server.Decide =
                fun _ _ send ->
                    task {
                        let! response = send ()
                        response.Headers.Date <- Nullable(DateTimeOffset.UtcNow + ahead.Value)
                        return response
                    }

            let opening = { S3Server.at "test/x" with wrap = S3Server.intercept later }
            use! store = S3Server.openFrom (mock.Endpoint 0) opening
            let! log = store.OpenLogAsync(logName, none)
            do! appendRange log 1L 5L
            let! atOnce = log.EraseAsync(4L, true, none)
            ahead.Value <- TimeSpan.FromMinutes 2.0
            let! usually = log.EraseAsync(4L, false, none)
            let! urgently = log.EraseAsync(4L, true, none)
            Expect.equal (atOnce, usually, urgently) (false, false, true) "whether the entries are gone"
            do! expectEntries log 4L 5L
        })

    on directory "a broker that starts again every six hours keeps the deadline" (fun scene ->
        task {
            let! texts, expectRest = deleteInEveryWay scene

            for _ in 1..3 do
                do! scene.Start()
                do! scene.Live(hours 6.0)

            do! scene.Expect(false, texts)
            do! expectRest ()
        })

    on directory "a broker on which nothing was deleted rewrites nothing" (fun scene ->
        task {
            let! busy = scene.Topic("busy", [])
            let! quiet = scene.Topic("quiet", [])
            do! scene.Write(quiet, [ "k", filler ])

            // Merging leaves an old copy of the first record beside the quiet topic's.
            for _ in 1..8 do
                do! scene.Write(busy, [ "k", "v" ])
                do! scene.Live(hours 0.1, hours 0.1)

            do! scene.Live(hours 6.0)
            let before = entries scene
            do! scene.Live(hours 48.0, hours 6.0)
            Expect.equal (entries scene) before "entries"
        })

    on directory "a tombstone in a quiet partition goes after delete.retention.ms, and not before" (fun scene ->
        task {
            let! keyed = scene.Topic("keyed", [ "cleanup.policy", "compact" ])
            do! scene.Write(keyed, [ "a deleted key", "its value"; "a deleted key", null; "b", "last" ])
            do! scene.Live(hours 24.0)
            do! scene.Expect(false, [ "its value" ])
            do! scene.Expect(true, [ "a deleted key" ])
            do! scene.Live(hours 26.0)
            do! scene.Expect(false, [ "a deleted key" ])
        })

    on directory "an erasure respects min.compaction.lag.ms" (fun scene ->
        task {
            let! keyed =
                scene.Topic("keyed", [ "cleanup.policy", "compact"; "min.compaction.lag.ms", "3600000" ])

            do! scene.Write(keyed, [ "a", "first"; "a", "second" ])
            let! _ = scene.Erase()
            let! found = scene.Read keyed
            Expect.equal found [ 0L, "first"; 1L, "second" ] "both"
        })

    on directory "an erasure that cannot read a segment says so, and leaves the segment" (fun scene ->
        task {
            let! cut = scene.Topic("cut", [])
            do! scene.Write(cut, [ "k", "deleted"; "k", "kept" ])
            do! scene.Live(hours 2.0)
            let chunk = (scene.Shard.Partition cut).Chunks[0]
            let! bytes = readBlob scene.Store.Blobs chunk.Source.ObjectName 0L chunk.Length
            bytes[bytes.Length - 2] <- 0uy
            do! scene.Store.Blobs.PutAsync(chunk.Source.ObjectName, sequence bytes, none)
            do! scene.DeleteBefore(cut, 1L)
            do! scene.Start()
            let! isErased = scene.Erase()
            Expect.isFalse isErased "not complete"
            Expect.exists scene.Notices (fun text -> text.Contains "run tansu check") "advice"
            Expect.equal (scene.Shard.Partition cut).Chunks[0] chunk "the chunk"
            scene.Notices.Clear()
        })
]

/// Lists all chunks but the last in index pages, as a broker that is short of memory does.
let writePaged (scene: Scene) (write: int -> Task<unit>) =
    task {
        let limits = { CompactionLimits.Default with LargeChunkBytes = 1; PagedAtChunks = 2; UnpagedChunks = 1 }
        let! log = scene.Store.OpenLogAsync(logName, none)

        let compactor =
            Compaction.Compactor(
                scene.Shard.Replica,
                scene.Shard.Reader,
                log,
                scene.Store.Blobs,
                (fun _ -> ValueNone),
                Compaction.CompactorOptions(Limits = limits, MostRest = TimeSpan.Zero)
            )

        for number in 0..4 do
            do! write number
            let! _ = compactor.Maintain none
            ()
    }

let private paged = [
    on directory "records go also where index pages list their chunks, or their neighbours'" (fun scene ->
        task {
            let! gone = scene.Topic("gone", [])
            let! cut = scene.Topic("cut", [])

            do!
                writePaged scene (fun number ->
                    task {
                        do! scene.Write(gone, [ "k", "of a deleted topic" ])
                        do! scene.Write(cut, [ "k", $"first of {number}"; "k", $"second of {number}" ])
                    })

            Expect.equal (scene.Shard.Partition cut).Pages[0].ChunkCount 4 "a page"
            let! before = scene.Read cut
            let! _ = scene.Cluster.DeleteTopicsAsync([| ByName "gone" |], patience)
            do! scene.DeleteBefore(cut, 3L)
            do! scene.Live(hours 22.0)
            do! scene.Expect(false, [ "of a deleted topic"; "first of 0"; "second of 0"; "first of 1" ])
            do! scene.Start()
            let! after = scene.Read cut
            Expect.equal after (List.skip 3 before) "the records that stay"
        })

    on directory "retention.ms reaches into an index page" (fun scene ->
        task {
            let! slow = scene.Topic("slow", [ "retention.ms", "36000000" ])

            do!
                writePaged scene (fun number ->
                    scene.WriteAt(slow, scene.NowMs + int64 (number - 5) * 7_200_000L, [ "k", "v" ]))

            do! scene.Live(hours 3.0, hours 3.0)
            Expect.equal (scene.Shard.Partition slow).LogStartOffset 2L "log start offset"
        })
]

let private hourMs = 3_600_000L

/// Writes a record an hour for thirty hours. Returns the least and the greatest number of records after the twelfth.
let private slowly (scene: Scene) configs (timestampOf: int64 -> int64) =
    task {
        let! slow =
            scene.Topic("slow", ("retention.ms", string (10L * hourMs + hourMs / 2L)) :: configs)

        let counts = ResizeArray()

        for _ in 1..30 do
            do! scene.WriteAt(slow, timestampOf scene.NowMs, [ "k", "v" ])
            do! scene.Live(hours 1.0, hours 1.0)
            let partition = scene.Shard.Partition slow
            counts.Add(partition.HighWatermark - partition.LogStartOffset)

        return Seq.min (Seq.skip 12 counts), Seq.max (Seq.skip 12 counts)
    }

let private retention = [
    for name, configs, timestampOf, most in
        [
            "at most segment.ms longer", [ "segment.ms", "1000" ], id, 10L
            "at most a tenth longer", [], id, 11L
            // The time of writing is that of the next pass, rounded up by an hour.
            "without timestamps by the time of writing", [], (fun _ -> -1L), 13L
        ] do
        on directory $"a slow topic keeps records for retention.ms, {name}" (fun scene ->
            task {
                let! fewest, greatest = slowly scene configs timestampOf
                Expect.isGreaterThanOrEqual fewest 10L "none goes early"
                Expect.isLessThanOrEqual greatest most "none stays long"
            })

    for name, ages, expected in
        [
            "from the far past go at once", [ Some 400_000L; Some 0L ], 1L
            "from the future keep those behind them, as in Kafka", [ Some 20L; Some -400_000L; Some 20L ], 1L
            "out of order wait for those before them", [ Some 20L; Some 30L; Some 0L; Some 40L ], 2L
            "without a timestamp go with the next that has one", [ None; Some 20L; None; Some 0L ], 2L
        ] do
        on directory $"records {name}" (fun scene ->
            task {
                let! topic = scene.Topic("topic", [ "retention.ms", string (10L * hourMs) ])

                for age in ages do
                    let timestampMs = age |> Option.fold (fun _ age -> scene.NowMs - age * hourMs) -1L
                    do! scene.WriteAt(topic, timestampMs, [ "k", "v" ])

                do! scene.Live(hours 0.2, hours 0.1)
                Expect.equal (scene.Shard.Partition topic).LogStartOffset expected "log start offset"
            })
]

let tests = testList "erasure" (onEveryStore @ special @ paged @ retention)
