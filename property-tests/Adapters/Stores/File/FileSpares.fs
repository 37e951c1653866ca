/// Spare files of the file store: trimmed log files that the log reuses by writing over them. Tests SpareLogFiles.cs.
module Tansu.PropertyTests.Stores.FileSpares

open System
open System.IO
open System.Threading
open System.Threading.Tasks
open Expecto
open Tansu.Adapters.Stores
open Tansu.PropertyTests
open Tansu.PropertyTests.Host
open Tansu.PropertyTests.Stores.Helpers

/// Each file spans several disk blocks, so that old entries remain behind the block of the newest entry.
let private rollBytes = 20_000L

let private withStore (clock: TimeProvider) root (body: Opened -> IEventLog -> Task<'result>) =
    let change (options: StoreOptions) =
        StoreOptions(OnNotice = options.OnNotice, FileRollBytes = rollBytes, TimeProvider = clock)

    withLogWith change root body

let private copyOf root =
    let copy = new TemporaryDirectory(false)
    copyStore root copy.Path
    copy

/// Appends from entry `next` on until the log has reused a spare file and has three entries there. Returns the last
/// number.
let private goOn root (log: IEventLog) (next: int64) =
    task {
        let spares = (filesOf root ".spare").Length
        let mutable next = next

        while (filesOf root ".spare").Length = spares do
            do! appendNext log next
            next <- next + 1L

        do! appendRange log next (next + 1L)
        return next + 1L
    }

/// Makes a log whose entries up to 500 are trimmed and which has reused a spare file. Returns the last number.
let private recycled root (log: IEventLog) =
    task {
        do! appendRange log 1L 750L
        do! log.TrimAsync(501L, none)
        return! goOn root log 751L
    }

let private erasing =
    withDirectory "erasing leaves no spare file, no older bytes and no payload, and the log goes on" (fun root ->
        task {
            let! last =
                withStore TimeProvider.System root (fun _ log ->
                    task {
                        let! last = recycled root log
                        let! below = log.SealAsync(last + 1L, none)
                        let! isErased = log.EraseAsync(below, false, none)
                        Expect.equal (below, isErased) (last + 1L, true) "all entries"
                        Expect.isEmpty (filesOf root ".spare") "spare files"
                        Expect.equal [ for path in filesOf root ".log" -> FileInfo(path).Length ] [ 0L ] "log files"
                        let! again = log.SealAsync(last + 1L, none)
                        Expect.equal again below "a file without payloads stays"
                        do! appendNext log (last + 1L)
                        return last + 1L
                    })

            do! withStore TimeProvider.System root (fun _ log -> expectEntries log last last)
        })

/// Files that a crash leaves of such a log.
type private Crashed = {
    directory: TemporaryDirectory
    /// Newest log file, which is a reused one, and its content.
    path: string
    bytes: byte array
    last: int64
}

let private crashed () =
    task {
        use root = new TemporaryDirectory(false)

        return!
            withStore TimeProvider.System root.Path (fun _ log ->
                task {
                    let! last = recycled root.Path log
                    let copy = copyOf root.Path
                    let path = List.last (filesOf copy.Path ".log")

                    return { directory = copy; path = path; bytes = File.ReadAllBytes path; last = last }
                })
    }

let private testCrashed name (body: Crashed -> Task<unit>) =
    testTask name {
        let! (left: Crashed) = crashed ()
        use _ = left.directory
        do! body left
    }

/// Returns the position of an entry in a reused file.
let private positionOf (path: string) number =
    EntryFrame.BeginningBytes
    + List.sumBy entryBytes [ int64 (Path.GetFileNameWithoutExtension path) .. number - 1L ]

let private afterBeginning (bytes: byte array) = bytes[EntryFrame.BeginningBytes ..]
let private beginningOf (bytes: byte array) = bytes[.. EntryFrame.BeginningBytes - 1]

let private using = [
    withDirectory "the log goes on in files that have been trimmed, which take no more space" (fun root ->
        withStore TimeProvider.System root (fun opened log ->
            task {
                let! last = recycled root log
                let mutable last = last

                let count () =
                    (filesOf root ".log").Length + (filesOf root ".spare").Length

                let most = count ()

                for _ in 1..20 do
                    do! log.TrimAsync(last - 200L, none)
                    let! next = goOn root log (last + 1L)
                    last <- next
                    Expect.isLessThanOrEqual (count ()) most "files"
                    do! expectEntries log (last - 200L) last

                for path in filesOf root ".log" do
                    Expect.isLessThanOrEqual (FileInfo(path).Length) rollBytes "the length of a file"

                Expect.isEmpty opened.notices "no notice"
            }))
    withDirectory "such a log is the same after it has been opened again, also to look at it" (fun root ->
        task {
            let! last = withStore TimeProvider.System root (fun _ log -> recycled root log)
            let left = filesOf root ".spare"
            Expect.isNonEmpty left "spare files"

            let readOnly (options: StoreOptions) =
                StoreOptions(OnNotice = options.OnNotice, FileRollBytes = rollBytes, IsReadOnly = true)

            File.WriteAllText(Path.Combine(root, "cluster"), "")
            let! looking = openFileWith readOnly root
            let! log = looking.store.OpenLogAsync(logName, none)
            do! expectEntries log 501L last
            do! looking.store.DisposeAsync()
            Expect.equal (filesOf root ".spare") left "nothing has changed"

            let! next =
                withStore TimeProvider.System root (fun opened log ->
                    task {
                        do! expectEntries log 501L last
                        let! next = goOn root log (last + 1L)
                        do! expectEntries log 501L next
                        Expect.isEmpty opened.notices "no notice"
                        return next
                    })

            do! withStore TimeProvider.System root (fun _ log -> expectEntries log 501L next)
        })
    withDirectory "a file with a second name is left as it is" (fun root ->
        withStore TimeProvider.System root (fun opened log ->
            task {
                let copies = Path.Combine(root, "copies")
                Directory.CreateDirectory copies |> ignore

                /// Gives each file a second name, as a backup with hard links does. Returns the names and contents.
                let copied suffix = [
                    for path in filesOf root suffix do
                        let copy = Path.Combine(copies, Path.GetFileName path)
                        Expect.equal (link (path, copy)) 0 "a second name"
                        copy, File.ReadAllBytes path
                ]

                do! appendRange log 1L 750L
                let before = copied ".log"
                do! log.TrimAsync(501L, none)
                Expect.isEmpty (filesOf root ".spare") "they are not kept"
                do! appendRange log 751L 1_500L
                do! log.TrimAsync(1_301L, none)
                let spare = copied ".spare"
                Expect.isNonEmpty spare "spare files"
                do! appendRange log 1_501L 2_500L
                do! expectEntries log 1_301L 2_500L

                // Leave out the file that was being written when it got its second name.
                for copy, bytes in List.take (before.Length - 1) before @ spare do
                    Expect.equal (File.ReadAllBytes copy) bytes copy

                Expect.isEmpty opened.notices "no notice"
            }))
    withDirectory "as many are kept as were filled in the last minutes, and the others deleted" (fun root ->
        let clock = ManualTime()

        withStore clock root (fun opened log ->
            task {
                // Loading a snapshot uses the thread that deletes spare files, so afterwards earlier deletions are
                // done.
                let settled () =
                    task {
                        for _ in 1..4 do
                            let! _ = log.LoadSnapshotAsync(Int64.MaxValue, none)
                            ()
                    }

                do! appendRange log 1L 750L
                do! log.TrimAsync(501L, none)
                let kept = (filesOf root ".spare").Length
                Expect.isGreaterThan kept 2 "spare files"
                clock.Advance(SpareLogFiles.Lately - TimeSpan.FromSeconds 1.0)
                let! last = goOn root log 751L
                do! settled ()
                Expect.equal (filesOf root ".spare").Length (kept - 1) "not yet"
                clock.Advance(TimeSpan.FromSeconds 1.0)

                while (filesOf root ".spare").Length > 1 do
                    do! settled ()

                // The store sets its next timer only after the deletions, so a single advance may come too early.
                while not (filesOf root ".spare").IsEmpty do
                    clock.Advance SpareLogFiles.Lately
                    do! settled ()

                do! log.TrimAsync(last, none)
                Expect.isEmpty (filesOf root ".spare") "none is kept that is not needed"
                do! expectEntries log last last
                Expect.isEmpty opened.notices "no notice"
            }))
    withDirectory "those found at the start are kept for some minutes" (fun root ->
        task {
            let! _ = withStore TimeProvider.System root (fun _ log -> recycled root log)
            let found = (filesOf root ".spare").Length
            let clock = ManualTime()

            do!
                withStore clock root (fun _ log ->
                    task {
                        do! log.TrimAsync(1L, none)
                        Expect.equal (filesOf root ".spare").Length found "kept"
                        clock.Advance SpareLogFiles.Lately

                        while not (filesOf root ".spare").IsEmpty do
                            let! _ = log.LoadSnapshotAsync(Int64.MaxValue, none)
                            ()
                    })
        })
    withDirectory "on a full disk they are deleted" (fun root ->
        task {
            let disk = FileFaults.FaultyDisk()

            let! store =
                FileStore.OpenAsync(root, StoreOptions(FileRollBytes = rollBytes), disk, none)

            use store = store
            let! log = store.OpenLogAsync(logName, none)
            let! last = recycled root log
            Expect.isNonEmpty (filesOf root ".spare") "spare files"
            disk.BeFull()
            do! failsWith<StoreUnavailableException> "the append" (fun () -> appendNext log (last + 1L) :> Task)
            disk.Decide <- fun _ -> None

            while not (filesOf root ".spare").IsEmpty do
                let! _ = log.LoadSnapshotAsync(Int64.MaxValue, none)
                ()

            do! appendRange log (last + 1L) (last + 100L)
            do! expectEntries log 501L (last + 100L)
        })
    withDirectory
        "who reads while files are trimmed and written over finds what was written, or that it is gone"
        (fun root ->
            withStore TimeProvider.System root (fun _ log ->
                task {
                    let mutable first = 1L
                    let mutable last = 40L
                    let mutable isOver = false
                    do! appendRange log 1L last

                    let read (random: Random) =
                        task {
                            while not (Volatile.Read &isOver) do
                                let number =
                                    random.NextInt64(max 1L (Volatile.Read &first - 10L), Volatile.Read &last + 1L)

                                try
                                    if random.Next 2 = 0 then
                                        let! heads = readHeads log (number - 1L) 3
                                        let found, head, length = List.head heads

                                        Expect.equal
                                            (found, head, length)
                                            (number, headOf number, (payloadOf number).Length)
                                            "a head"
                                    else
                                        let expected = payloadOf number
                                        let! payload = readPayload log number 0 expected.Length
                                        Expect.equal payload expected "a payload"
                                with :? EntryMissingException ->
                                    Expect.isLessThan number (Volatile.Read &first) "only what was trimmed is gone"
                        }

                    let readers = [
                        for reader in 1..2 -> Task.Run<unit>(fun () -> read (Random(int Check.seed + reader)))
                    ]

                    let again = System.Collections.Generic.HashSet<string>()

                    for _ in 1..300 do
                        do! appendRange log (last + 1L) (last + 20L)
                        Volatile.Write(&last, last + 20L)
                        Volatile.Write(&first, last - 30L)
                        do! log.TrimAsync(first, none)
                        again.UnionWith(filesOf root ".log" |> List.filter isWrittenOver)

                    Volatile.Write(&isOver, true)
                    Expect.isGreaterThan again.Count 30 "files were used again"

                    for reader in readers do
                        do! reader
                }))
]

let private reopen (root: string) (check: IEventLog -> Task<unit>) =
    withStore TimeProvider.System root (fun opened log ->
        task {
            do! check log
            Expect.isEmpty opened.notices "no notice"
        })

let private crashing = [
    testCrashed
        "after a crash the entries are there, and the log goes on over what is left behind them"
        (fun { directory = copy; path = path; bytes = bytes; last = last } ->
            task {
                let behind = bytes[positionOf path (last + 1L) ..]
                Expect.isTrue (behind.AsSpan().IndexOf EntryFrame.Magic >= 0) "older entries are behind them"
                do! reopen copy.Path (fun log -> expectEntries log 501L last)
                File.WriteAllBytes(path, bytes)

                do!
                    reopen copy.Path (fun log ->
                        task {
                            do! appendRange log (last + 1L) (last + 30L)
                            Expect.equal (FileInfo(path).Length) (int64 bytes.Length) "no longer than before"
                            do! expectEntries log 501L (last + 30L)
                        })

                do! reopen copy.Path (fun log -> expectEntries log 501L (last + 30L))
            })
    testCrashed
        "a crash before the first entry in a file that is written over"
        (fun { directory = copy; path = path; bytes = bytes; last = last } ->
            task {
                // Restore the file as it was before its first new entry: a new beginning, then old entries.
                let older = List.head (filesOf copy.Path ".spare")
                let first = int64 (Path.GetFileNameWithoutExtension path)

                let before =
                    Array.append (beginningOf bytes) (afterBeginning (File.ReadAllBytes older))

                File.WriteAllBytes(path, before)
                do! reopen copy.Path (fun log -> expectEntries log 501L (first - 1L))
                File.WriteAllBytes(path, before)

                do!
                    reopen copy.Path (fun log ->
                        task {
                            do! appendRange log first last
                            do! expectEntries log 501L last
                        })

                Expect.equal
                    (File.ReadAllBytes path).Length
                    (positionOf path (last + 1L))
                    "cut when it has been closed"

                do! reopen copy.Path (fun log -> expectEntries log 501L last)
            })
    testCrashed
        "an entry that was written over older ones only in part is not there"
        (fun { directory = copy; path = path; bytes = bytes; last = last } ->
            task {
                let begins = positionOf path last
                let ends = positionOf path (last + 1L)
                // Random bytes stand for what the file held there before.
                let older = content 7 (ends - begins)

                for middle in begins..ends do
                    for isFront in [ true; false ] do
                        let torn = Array.copy bytes
                        // Only the front or only the rest of the entry has reached the disk.
                        let missing = if isFront then middle, ends else begins, middle
                        let from, until = missing
                        Array.blit older (from - begins) torn from (until - from)

                        if torn <> bytes then
                            File.WriteAllBytes(path, torn)
                            let hasFrame = isFront && middle >= begins + frameBytes

                            do!
                                withStore TimeProvider.System copy.Path (fun opened log ->
                                    task {
                                        do! expectEntries log (last - 2L) (last - 1L)

                                        if hasFrame then
                                            Expect.stringContains
                                                (Seq.exactlyOne opened.notices)
                                                $"entry {last}"
                                                "the notice"

                                        do! appendNext log last
                                        do! expectEntries log (last - 2L) last
                                    })
            })
    testCrashed
        "damage before the last entry is refused, whatever is left behind it"
        (fun { directory = copy; path = path; bytes = bytes; last = last } ->
            task {
                let beginning = [ 0 .. frameBytes - 1 ]
                let entries = [ EntryFrame.BeginningBytes .. positionOf path last - 1 ]
                let first = int64 (Path.GetFileNameWithoutExtension path)
                let afterFirst = positionOf path (first + 1L)

                let onlyFirst =
                    Array.append bytes[.. afterFirst - 1] (content 7 (bytes.Length - afterFirst))

                for bytes, position in
                    [ for position in beginning @ entries -> bytes, position ]
                    @ [ for position in beginning -> onlyFirst, position ] do
                    let damaged = Array.copy bytes
                    damaged[position] <- damaged[position] ^^^ (1uy <<< (position % 8))
                    File.WriteAllBytes(path, damaged)

                    let! (refused: StoreRefusedException) =
                        failure<StoreRefusedException> "opening" (fun () ->
                            reopen copy.Path (fun _ -> Task.FromResult()) :> Task)

                    Expect.stringContains refused.Message path "which file"
                    Expect.equal (FileInfo(path).Length) (int64 bytes.Length) "nothing was cut"

                File.WriteAllBytes(path, bytes)
                do! reopen copy.Path (fun log -> expectEntries log 501L last)
            })
    testCrashed
        "a file that still has its name as a spare one is the log's"
        (fun { directory = copy; path = path; bytes = bytes; last = last } ->
            task {
                // After a power failure a log file may also still have a name as a spare file: from its trimming, or
                // from before the log reused it.
                let oldest = List.head (filesOf copy.Path ".log")
                let before = Path.ChangeExtension(oldest, ".spare")
                File.WriteAllBytes(before, File.ReadAllBytes oldest)
                let given = Path.Combine(logDirectory copy.Path, "00000000000000000001.spare")
                File.WriteAllBytes(given, bytes)

                do!
                    reopen copy.Path (fun log ->
                        task {
                            do! appendRange log (last + 1L) (last + 1_000L)
                            do! expectEntries log (last - 3L) (last + 1_000L)
                        })

                Expect.isTrue (File.Exists before && File.Exists given) "neither used nor deleted"
                Expect.equal (File.ReadAllBytes given) bytes "nor written to"
            })
    testTask "records that look like entries are not taken for any, wherever they are left" {
        use root = new TemporaryDirectory(false)
        let forged = Array.zeroCreate<byte> frameBytes

        EntryFrame.Write(
            forged.AsSpan(),
            Int64.MaxValue / 2L,
            1UL,
            Buffers.ReadOnlySequence.Empty,
            Buffers.ReadOnlySequence.Empty
        )

        let payload = Array.replicate 25 forged |> Array.concat
        let head = [| 1uy |]

        let append (log: IEventLog) first last =
            task {
                for number in first..last do
                    let! outcome = tryAppend log number head payload
                    Expect.equal outcome AppendOutcome.Appended $"entry {number}"
            }

        // Copy the files as a crash leaves them after three entries in a reused file.
        let! (copy: TemporaryDirectory), (path: string), (bytes: byte array), (last: int64) =
            withStore TimeProvider.System root.Path (fun _ log ->
                task {
                    do! append log 1L 100L
                    do! log.TrimAsync(81L, none)
                    let mutable last = 100L

                    while not (isWrittenOver (List.last (filesOf root.Path ".log"))) do
                        last <- last + 1L
                        do! append log last last

                    do! append log (last + 1L) (last + 2L)
                    let copy = copyOf root.Path
                    let path = List.last (filesOf copy.Path ".log")
                    return copy, path, File.ReadAllBytes path, last + 2L
                })

        use copy = copy

        let opens last =
            reopen copy.Path (fun log ->
                task {
                    let! heads = readAllHeads log 80L
                    Expect.equal [ for number, _, _ in heads -> number ] [ 81L .. last ] "the entries"
                    do! append log (last + 1L) (last + 3L)
                })

        do! opens last
        let first = int64 (Path.GetFileNameWithoutExtension path)
        let older = File.ReadAllBytes(List.head (filesOf copy.Path ".spare"))

        for shift in 0..90 do
            // Put old bytes in the place of the first entry, shifted so that a forged entry may begin at any
            // position.
            let rest =
                Array.append (older[EntryFrame.BeginningBytes + shift ..]) (Array.zeroCreate shift)

            File.WriteAllBytes(path, Array.append (beginningOf bytes) rest)
            do! opens (first - 1L)

        // The new beginning is lost, and the file starts with the head of an old entry that is longer than the file.
        // The entries behind it must not be cut off.
        let large = Array.zeroCreate<byte> frameBytes

        EntryFrame.Write(
            large.AsSpan(),
            1L,
            2UL,
            Buffers.ReadOnlySequence.Empty,
            Buffers.ReadOnlySequence(Array.zeroCreate<byte> bytes.Length)
        )

        File.WriteAllBytes(path, Array.append large bytes[frameBytes..])

        let! (refused: StoreRefusedException) =
            failure<StoreRefusedException> "opening" (fun () -> opens last)

        Expect.stringContains refused.Message path "the message"
    }
]

let private dividing =
    test "on a disk of any size the history goes before producers, and a log file fits into what they leave" {
        for total in [ for power in 24..44 -> 1L <<< power ] do
            let working = RoomPlan.WorkingBytes total
            let levelAt free = RoomPlan.Level(total, free, false)
            let levels = List.map levelAt [ total / 2L; working; working - 1L ]
            Expect.equal levels [ RoomLevel.Ample; RoomLevel.Short; RoomLevel.Full ] $"a disk of {total} bytes"
            Expect.isFalse (RoomPlan.Fits(total, working, working / 2L + 2L)) "merging leaves half"
            let portion = RoomPlan.PortionBytes(total, working / 2L)
            Expect.isLessThanOrEqual (RoomPlan.FileBytes total) portion "a portion empties a file"
    }

let private reserving =
    testCaseTask "the first records make the reserve, also right after a measurement of the disk" (fun () ->
        task {
            use root = new TemporaryDirectory(false)
            let options = StoreOptions(KeepsRoom = true, TimeProvider = ManualTime())
            use! store = FileStore.OpenAsync(root.Path, options, CancellationToken.None)

            let hasReserveAfter (recordBytes: int64) =
                store.Room.Admit(recordBytes, 0L) |> ignore
                File.Exists(Path.Combine(root.Path, DiskVolume.ReserveFile))

            Expect.equal (List.map hasReserveAfter [ 0L; 100L ]) [ false; true ] "after a new topic, and a record"
        })

let tests =
    testList "spares" [
        testList "using" using
        testList "crashing" crashing
        erasing
        dividing
        reserving
    ]
    |> Tier.ci
