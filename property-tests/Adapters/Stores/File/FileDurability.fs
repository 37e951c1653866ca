/// File store that loses power at every step, also after an earlier kill or power failure: it keeps its promises.
module Tansu.PropertyTests.Stores.FileDurability

open System
open System.IO
open Expecto
open Tansu.Adapters.Stores
open Tansu.Codec.Platform
open Tansu.PropertyTests
open Tansu.PropertyTests.Stores.Helpers
open Tansu.PropertyTests.Stores.PowerLoss

type private Step =
    | CreateCluster
    | Append
    | AppendWithFailingSync
    | PutObject
    | LinkOldestFile
    | SaveSnapshot
    | TrimAll

/// Facts that the store has told its caller.
type private Promises = {
    HasCluster: bool
    FirstEntry: int64
    LastEntry: int64
    /// Whether the entry after the last one may exist too.
    IsAppending: bool
    NewestSnapshot: int64
    ObjectCount: int
    /// The first entry of each linked file, with the positions of its payloads.
    Linked: (int64 * int list) list
}

let private noPromises = {
    HasCluster = false
    FirstEntry = 1L
    LastEntry = 0L
    IsAppending = false
    NewestSnapshot = 0L
    ObjectCount = 0
    Linked = []
}

type private TestDisk(isLocal: bool) =
    inherit FileFaults.FaultyDisk()
    override _.IsLocal(_, _) = isLocal

    /// Half of the samples are written in pieces.
    override _.PieceBytes = 4000

/// A log file takes two to five of these as payloads, and is then long enough to be written over.
let private sample (number: int64) =
    content (int number) (Random(int Check.seed ^^^ int number).Next(3_000, 5_000))

let private objectName (number: int) = $"data/shard-0/{number}"

let private linkName (first: int64) = $"data/linked/{first}"

let private openStore (disk: Disk) (root: string) =
    // A start may cut a torn entry, or rebuild the index of a file whose trim was lost.
    let onNotice (notice: string) =
        Expect.isFalse (notice.Contains "snapshot") notice

    let options =
        StoreOptions(FileRollBytes = 16_000L, OnNotice = Action<string> onNotice)

    FileStore.OpenAsync(Path.Combine(root, "store"), options, disk, none)

let private lastEntry (log: IEventLog) (promises: Promises) =
    task {
        let! heads = readAllHeads log (promises.FirstEntry - 1L)
        return promises.FirstEntry - 1L + int64 heads.Length
    }

let private append (log: IEventLog) number expected =
    task {
        let! outcome = tryAppend log number (headOf number) (sample number)
        Expect.equal outcome expected $"the append of entry {number}"
    }

let private expectKept isLocal (promises: Promises) root =
    task {
        use! store = openStore (TestDisk isLocal) root
        let! log = store.OpenLogAsync(logName, none)
        let! last = lastEntry log promises

        if not (promises.IsAppending && last = promises.LastEntry + 1L) then
            Expect.equal last promises.LastEntry "the last entry"

        for number in promises.FirstEntry .. last do
            let expected = sample number
            let! payload = readPayload log number 0 expected.Length
            Expect.isTrue (payload = expected) $"the payload of entry {number}"

        match! log.LoadSnapshotAsync(Int64.MaxValue, none) with
        | null -> Expect.equal 0L promises.NewestSnapshot "the newest snapshot"
        | snapshot ->
            Expect.isGreaterThanOrEqual snapshot.Number promises.NewestSnapshot "the newest snapshot"
            Expect.isTrue (snapshot.Content.ToArray() = sample snapshot.Number) "the snapshot's bytes"

        // An object that was not promised must be whole too, if it is there.
        let! listed = namesOf store.Blobs "data/shard-0/"

        for number in 1 .. max listed.Length promises.ObjectCount do
            let expected = sample (int64 number)
            let! found = readBlob store.Blobs (objectName number) 0L expected.Length
            Expect.isTrue (found = expected) $"object {number}"

        for first, positions in promises.Linked do
            for index, position in List.indexed positions do
                let expected = sample (first + int64 index)
                let! found = readBlob store.Blobs (linkName first) (int64 position) expected.Length
                Expect.isTrue (found = expected) $"payload {index} of the linked file {first}"

            let bytes =
                positions
                |> List.mapi (fun index _ -> (sample (first + int64 index)).LongLength)

            let! measured = log.Files.MeasurePayloadsAsync(linkName first, none)
            Expect.equal measured (Nullable(List.sum bytes)) "the length of the linked payloads"

        let! cluster = store.GetOrCreateClusterAsync(ReadOnlyMemory "later"B, none)

        if promises.HasCluster then
            Expect.equal (cluster.ToArray()) "first"B "the cluster"

        do! append log (last + 1L) AppendOutcome.Appended
    }

let private take (recorder: Recorder) (disk: TestDisk) (store: FileStore) (log: IEventLog) (told: Promises ref) step =
    task {
        let before = told.Value
        let next = before.LastEntry + 1L

        match step with
        | CreateCluster ->
            let! _ = store.GetOrCreateClusterAsync(ReadOnlyMemory "first"B, none)
            told.Value <- { before with HasCluster = true }
        | Append ->
            told.Value <- { before with IsAppending = true }
            do! append log next AppendOutcome.Appended
            told.Value <- { before with LastEntry = next }
        | AppendWithFailingSync ->
            told.Value <- { before with IsAppending = true }
            disk.FailSyncsOfEntries()
            do! append log next AppendOutcome.Unknown
            recorder.Look() |> ignore
            let! heads = readHeads log before.LastEntry 1
            Expect.isEmpty heads "the entry in doubt is cut"
            disk.Decide <- fun _ -> None
            told.Value <- before
        | PutObject ->
            let number = before.ObjectCount + 1
            do! store.Blobs.PutAsync(objectName number, sequence (sample (int64 number)), none)
            told.Value <- { before with ObjectCount = number }
        | LinkOldestFile ->
            let first = log.Files.ListFirstNumbers()[0]
            let! layout = log.Files.DescribeAsync(first, none)
            let! isLinked = log.Files.TryLinkAsync(first, linkName first, none)
            Expect.isTrue isLinked "the link"
            told.Value <- { before with Linked = (first, List.ofArray layout.Positions) :: before.Linked }
        | SaveSnapshot ->
            do! log.SaveSnapshotAsync(before.LastEntry, sequence (sample before.LastEntry), none)
            told.Value <- { before with NewestSnapshot = before.LastEntry }
        | TrimAll ->
            told.Value <- { before with FirstEntry = next }
            do! log.TrimAsync(next, none)
    }

/// A moment in the life of a store, with the promises until then.
type private Point = { Disk: Moment; Told: Promises }

/// Starts a store and takes the steps. Returns all points, and those between two steps.
let private live isLocal (start: Point) (steps: Step list) =
    task {
        let told = ref start.Told
        let points, between = ResizeArray<Point>(), ResizeArray<Point>()

        use recorder =
            new Recorder(start.Disk, (fun moment -> points.Add { Disk = moment; Told = told.Value }))

        let disk = TestDisk isLocal
        use! store = openStore disk recorder.Path
        let! log = store.OpenLogAsync(logName, none)

        // An entry that a reader has seen must stay, even if it was never acknowledged.
        let! last = lastEntry log start.Told
        told.Value <- { start.Told with LastEntry = max last start.Told.LastEntry; IsAppending = false }
        between.Add { Disk = recorder.Look(); Told = told.Value }

        for step in steps do
            do! take recorder disk store log told step
            between.Add { Disk = recorder.Look(); Told = told.Value }

        return List.ofSeq points, List.ofSeq between
    }

let private cutPowerAt isLocal random (situation: string) (points: Point list) =
    task {
        let cases = [
            for index, point in List.indexed points do
                for kept, left in losses random point.Disk do
                    $"{situation}, power failure {index} keeps {kept}", { point with Disk = left }
        ]

        for name, point in List.distinctBy snd cases do
            do! inspect name point.Disk (expectKept isLocal point.Told)
    }

/// A start takes only the last write for one that may be torn, so each step must leave the log files durable.
let private expectSynced (between: Point list) =
    for point in between do
        for KeyValue(path, versions) in point.Disk.Names do
            if path.EndsWith ".log" then
                Expect.equal versions.Length 1 $"versions of the name {path}"
                Expect.isFalse (hasUnsyncedBytes point.Disk path) $"{path} has bytes that are not synced"

let private firstLife isLocal (random: Random) rounds =
    live isLocal { Disk = emptyDisk; Told = noPromises } [
        CreateCluster
        for appends in rounds do
            Append

            yield!
                List.randomShuffleWith
                    random
                    ([ PutObject; SaveSnapshot; AppendWithFailingSync ]
                     @ List.replicate appends Append)

            TrimAll
    ]

let private hasFileWrittenOver (point: Point) =
    point.Disk.Bytes.Values
    |> Seq.exists (fun versions -> fst (EntryFrame.IsBeginning(ReadOnlySpan versions.Head)))

let tests =
    testList "power failure" [
        testCaseTask "at any step loses no entry, object, snapshot or directory" (fun () ->
            task {
                let random = Random(int Check.seed)
                let! points, between = firstLife true random [ 10; 6; 3 ]
                do! cutPowerAt true random "first start" points
                expectSynced between
                Expect.exists points hasFileWrittenOver "a trimmed file is written over"
            })

        testCaseTask "at any step loses no linked file, while the log trims it and recycles the others" (fun () ->
            task {
                let round = List.replicate 11 Append @ [ LinkOldestFile; TrimAll ]
                let steps = round @ List.replicate 5 Append @ [ TrimAll ] @ round
                let! points, between = live true { Disk = emptyDisk; Told = noPromises } steps
                do! cutPowerAt true (Random(int Check.seed)) "linking" points
                expectSynced between
                Expect.exists points hasFileWrittenOver "a trimmed file is written over"
            })

        for name, crash in [ "a kill", (fun _ moment -> moment); "another one", anyLoss ] do
            testCaseTask $"after {name} at any step loses nothing that the next broker has promised" (fun () ->
                task {
                    let random = Random(int Check.seed)
                    let! points, _ = firstLife true random [ 5; 4 ]
                    let crashes = [ for point in points -> { point with Disk = crash random point.Disk } ]

                    for index, point in List.indexed (List.distinctBy (fun (point: Point) -> point.Disk) crashes) do
                        let! _, between = live true point [ CreateCluster; PutObject; Append ]
                        do! cutPowerAt true random $"crash {index}" [ List.head between; List.last between ]
                        expectSynced between
                })

        testCaseTask "on a shared file system loses nothing while brokers take over from killed ones" (fun () ->
            task {
                let random = Random(int Check.seed)
                let mutable last = { Disk = emptyDisk; Told = noPromises }

                for index, steps in List.indexed [ [ Append; SaveSnapshot ]; [ TrimAll ]; [ Append ] ] do
                    let! points, between = live false last steps
                    do! cutPowerAt false random $"start {index}" points
                    expectSynced between
                    Expect.isFalse (hasUnsyncedBytes between.Head.Disk "store/lock-holder") "the server has the holder"
                    last <- List.last between
            })

        // The model believes that an announced sync is made. Only the kernel knows that it cannot sync these two.
        testCase "is met by syncs that reach the kernel"
        <| fun () ->
            use device =
                File.OpenHandle("/dev/null", FileMode.Open, FileAccess.Write, FileShare.ReadWrite)

            Expect.throwsT<IOException> (fun () -> Disk().SyncData device) "fdatasync"
            Expect.throwsT<IOException> (fun () -> DiskSync.SyncDirectory "/proc") "fsync"
    ]
    |> Tier.ci
