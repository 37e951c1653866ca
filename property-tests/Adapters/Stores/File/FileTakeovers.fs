/// File store on a shared file system without locks: a broker pauses at each step in turn, and resumes after a newer
/// one has taken over. The newer broker's entries must survive.
module Tansu.PropertyTests.Stores.FileTakeovers

open System
open System.IO
open System.Threading.Tasks
open Expecto
open Tansu.Adapters.Stores
open Tansu.PropertyTests
open Tansu.PropertyTests.Stores.Helpers

/// Disk that pauses its broker once.
type private PausingDisk() =
    inherit FileOwners.GrantingDisk(false, ignore)

    let paused = TaskCompletionSource TaskCreationOptions.RunContinuationsAsynchronously
    let resumed = TaskCompletionSource()
    let mutable stepsLeft = 0

    let step () =
        stepsLeft <- stepsLeft - 1

        if stepsLeft = 0 then
            paused.SetResult()
            // A test that fails before it resumes the broker must still be able to close the store.
            resumed.Task.Wait(TimeSpan.FromSeconds 60.0) |> ignore

    /// Runs work up to a step, counted from 1. Returns whether it has paused there, and a function that finishes it.
    member _.RunUntil(number: int, work: unit -> Task) =
        task {
            stepsLeft <- number

            let running =
                Task.Factory.StartNew((fun () -> work ()), TaskCreationOptions.LongRunning).Unwrap()

            let! _ = Task.WhenAny(paused.Task, running)
            stepsLeft <- 0

            let finish () =
                task {
                    resumed.TrySetResult() |> ignore

                    try
                        do! running
                    with :? StoreRefusedException as refused ->
                        Expect.stringContains refused.Message "is now in use by" "the paused broker's error"
                }

            return paused.Task.IsCompleted, finish
        }

    override _.Write(handle, buffers, position) =
        step ()
        base.Write(handle, [| Seq.head buffers |], position)
        step ()
        base.Write(handle, buffers, position)

    override _.SyncData handle =
        step ()
        base.SyncData handle

    override _.Truncate(handle, length) =
        step ()
        base.Truncate(handle, length)

    override _.Move(path, newPath, overwrite) =
        step ()
        base.Move(path, newPath, overwrite)
        step ()

/// Disk that has no room for a new file until one is truncated or the first log file is deleted: errno 28, ENOSPC.
type private FullDisk(root: string) =
    inherit FileOwners.GrantingDisk(false, ignore)

    let mutable isFull = true

    override _.Truncate(handle, length) =
        isFull <- isFull && length >= RandomAccess.GetLength handle
        base.Truncate(handle, length)

    override _.Move(path, newPath, overwrite) =
        if isFull && File.Exists(LogFile(Path.Combine(root, logName), 1L).Path) then
            raise (IOException("No space left on device", 28))

        base.Move(path, newPath, overwrite)

/// Disk whose renames fail: errno 5, EIO.
type private BrokenDisk() =
    inherit FileOwners.GrantingDisk(false, ignore)

    override _.Move(_, _, _) =
        raise (IOException("Input/output error", 5))

let private openStore root (disk: Disk) =
    FileStore.OpenAsync(root, StoreOptions(FileRollBytes = 20_000L), disk, none)

let private openLog (store: FileStore) =
    store.OpenLogAsync(logName, none).AsTask()

let private entriesOf (log: IEventLog) =
    task {
        let! heads = readAllHeads log 0L
        let entries = ResizeArray()

        for number, head, length in heads do
            let! payload = readPayload log number 0 length
            entries.Add((head, payload))

        return List.ofSeq entries
    }

/// Appends an entry that differs from those of other brokers.
let private appendOwn (broker: int) payloadBytes (log: IEventLog) : Task =
    task {
        let! heads = readAllHeads log 0L

        let! _ =
            tryAppend log (int64 heads.Length + 1L) (content broker 100) (content broker payloadBytes)

        ()
    }

/// Takes over, and appends both before and after the older brokers resume. A restart must then find the same entries.
let private expectTakeover root (acknowledged: int64) (appendsFirst: int64) (resume: unit -> Task<unit>) =
    task {
        use! store = openStore root (PausingDisk())
        let! log = openLog store
        let! adopted = entriesOf log
        let last = int64 adopted.Length
        do! appendRange log (last + 1L) (last + appendsFirst)
        do! resume ()
        do! appendNext log (last + appendsFirst + 1L)
        do! store.DisposeAsync()

        use! restarted = openStore root (PausingDisk())
        let! log = openLog restarted
        let! found = entriesOf log
        let samples = List.map (fun number -> headOf number, payloadOf number)
        Expect.equal (List.take (int acknowledged) found) (samples [ 1L .. acknowledged ]) "the first broker's entries"
        Expect.equal found (adopted @ samples [ last + 1L .. last + appendsFirst + 1L ]) "the entries"
    }

/// Runs a scenario in a new directory for each step, until it no longer pauses.
let private atEachStep (name: string) (scenario: string -> int -> Task<bool>) =
    withDirectory $"a broker pauses {name}" (fun root ->
        task {
            let mutable step = 1

            while! scenario (Path.Combine(root, string step)) step do
                step <- step + 1

            Expect.isGreaterThan step 2 "steps"
        })

let private whileStarting entries (writeStep, write) appendsFirst =
    atEachStep $"while it starts on {entries} entries and {write} write, for {appendsFirst} appends" (fun root step ->
        task {
            let firstDisk, secondDisk = PausingDisk(), PausingDisk()
            use! first = openStore root firstDisk
            let! log = openLog first
            do! appendRange log 1L entries
            let! _, finishFirst = firstDisk.RunUntil(writeStep, (fun () -> appendOwn 1 500 log))
            use! second = openStore root secondDisk

            let start () : Task =
                task {
                    let! log = openLog second
                    do! appendOwn 2 700 log
                }

            let! hasPaused, finishSecond = secondDisk.RunUntil(step, start)
            do! finishFirst ()
            do! expectTakeover root entries appendsFirst finishSecond
            return hasPaused
        })

let private whileRolling appendsFirst =
    atEachStep $"while it begins a new file, for {appendsFirst} appends" (fun root step ->
        task {
            let disk = PausingDisk()
            use! first = openStore root disk
            let! log = openLog first
            do! appendRange log 1L 3L
            let! hasPaused, finish = disk.RunUntil(step, (fun () -> appendOwn 1 20_000 log))
            do! expectTakeover root 3L appendsFirst finish
            return hasPaused
        })

let private whileCreatingCluster =
    atEachStep "while it creates the cluster" (fun root step ->
        task {
            let create (store: FileStore) (name: byte array) =
                store.GetOrCreateClusterAsync(ReadOnlyMemory name, none).AsTask()

            let disk = PausingDisk()
            use! first = openStore root disk
            let! hasPaused, finish = disk.RunUntil(step, (fun () -> create first "first"B))
            use! second = openStore root (PausingDisk())
            let! cluster = create second "second"B
            do! finish ()
            let! stored = second.FindClusterAsync none
            Expect.equal stored (cluster.ToArray()) "the cluster"
            return hasPaused
        })

let private acrossUnusedLog =
    atEachStep "while another stops without opening the log" (fun root step ->
        task {
            let disk = PausingDisk()
            use! first = openStore root disk
            let! log = openLog first
            do! appendRange log 1L 3L
            do! StoreMarks(first.Marks, null).WriteEndAsync(logName, 1L, none)
            let! hasPaused, finish = disk.RunUntil(step, (fun () -> appendOwn 1 500 log))
            let! second = openStore root (PausingDisk())
            do! second.DisposeAsync()
            Expect.isEmpty (File.ReadAllText(Path.Combine(root, "lock-holder"))) "the token after a clean stop"
            do! expectTakeover root 3L 2L finish
            let files = Directory.GetFiles(Path.Combine(root, logName), "*.log")
            Expect.hasLength files 2 "the takeover begins a file, and the clean restart does not"
            return hasPaused
        })

let private acrossFailedStart =
    atEachStep "while another fails to open the log" (fun root step ->
        task {
            let disk = PausingDisk()
            use! first = openStore root disk
            let! log = openLog first
            do! appendRange log 1L 3L
            let! hasPaused, finish = disk.RunUntil(step, (fun () -> appendOwn 1 500 log))
            let! second = openStore root (BrokenDisk())
            do! failsWith<StoreUnavailableException> "the second broker" (fun () -> openLog second)
            do! second.DisposeAsync()
            do! expectTakeover root 3L 2L finish
            return hasPaused
        })

/// Mounts a directory by FUSE, with its own locks and cache, like another machine. Disposal unmounts it.
let private mount (source: string) (target: string) =
    if not (Environment.IsPrivilegedProcess && File.Exists "/dev/fuse") then
        skiptest "run as root on a system with /dev/fuse"

    Machine.need "bindfs"
    Directory.CreateDirectory target |> ignore

    Machine.expectSuccess [ "bindfs"; "-o"; "attr_timeout=600,entry_timeout=600"; source; target ]
    |> ignore

    {
        new IDisposable with
            member _.Dispose() =
                Machine.expectSuccess [ "umount"; "--lazy"; target ] |> ignore
    }

let private withCachedLengths (layers: int, cached: int64, last: int64) =
    withDirectory $"FUSE has cached the lengths at {cached} of {last} entries, in {layers} layers" (fun root ->
        task {
            let layer (number: int) = Path.Combine(root, string number)
            let source, mounted = layer 0, layer layers
            use! earlier = openStore source (PausingDisk())
            let! log = openLog earlier
            do! appendRange log 1L cached
            do! earlier.DisposeAsync()
            use _ = mount source (layer 1)
            use _ = mount (layer 1) (layer 2)
            Machine.expectSuccess [ "du"; mounted ] |> ignore

            let disk = PausingDisk()
            use! first = openStore source disk
            let! log = openLog first
            do! appendRange log (cached + 1L) last
            let! _, finish = disk.RunUntil(1, (fun () -> appendOwn 1 500 log))
            do! expectTakeover mounted last 2L finish
        })
    |> Tier.all

let private onFullDisk (entries: int64) =
    withDirectory $"a full disk does not prevent a takeover of {entries} entries" (fun root ->
        task {
            use! first = openStore root (PausingDisk())
            let! log = openLog first
            do! appendRange log 1L entries
            use! second = openStore root (FullDisk root)
            let! log = openLog second
            do! appendNext log (entries + 1L)
            do! expectEntries log 1L (entries + 1L)
        })

let tests =
    testList "takeovers" [
        for appendsFirst in [ 0L; 2L ] do
            whileRolling appendsFirst

            for entries in [ 0L; 3L ] do
                for write in [ 1, "a delayed"; 2, "a torn" ] do
                    whileStarting entries write appendsFirst

        whileCreatingCluster
        acrossUnusedLog
        acrossFailedStart
        yield! List.map withCachedLengths [ 1, 0L, 6L; 1, 3L, 200L; 2, 0L, 6L; 2, 3L, 6L ]
        yield! List.map onFullDisk [ 0L; 3L ]
    ]
