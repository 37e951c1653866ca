/// File store in a directory whose file system does not enforce locks: the newer of two brokers wins, and no
/// acknowledged entry is lost. Tests DirectoryOwner.cs.
module Tansu.PropertyTests.Stores.FileOwners

open System
open System.Collections.Concurrent
open System.IO
open System.Threading
open System.Threading.Tasks
open Expecto
open Tansu.Adapters.Stores
open Tansu.PropertyTests
open Tansu.PropertyTests.Stores.Helpers

/// Disk that grants the lock to every broker. Runs `before` ahead of each write.
type internal GrantingDisk(isLocal: bool, before: unit -> unit) =
    inherit Disk()

    override _.OpenLocked path =
        File.OpenHandle(path, FileMode.OpenOrCreate, FileAccess.ReadWrite, FileShare.ReadWrite)

    override _.IsLocal(_, _) = isLocal

    override _.Write(handle, buffers, position) =
        before ()
        base.Write(handle, buffers, position)

/// Disk whose file server supports no locks: errno 37, ENOLCK.
type private LocklessDisk() =
    inherit Disk()

    override _.Lock _ =
        raise (IOException("No locks available", 37))

let private openWith root (disk: Disk) =
    task {
        let! store =
            FileStore.OpenAsync(root, StoreOptions(FileRollBytes = 20_000L), disk, none)

        let! log = store.OpenLogAsync(logName, none)
        return store, log
    }

let private openGranted isLocal root =
    openWith root (GrantingDisk(isLocal, ignore))

/// Checks that the store has noticed the other broker, and that its message says what to do.
let private expectLost (store: FileStore) =
    task {
        let! lost =
            failure<StoreRefusedException> "the first store" (fun () -> store.Lost.WaitAsync(TimeSpan.FromSeconds 60.0))

        Expect.stringContains lost.Message $"process {Environment.ProcessId}" "who has it"
        Expect.stringContains lost.Message "its own directory" "what to do"
    }

let private twice = [
    for isLocal in [ true; false ] do
        let where =
            if isLocal then
                "on one system"
            else
                "on a file system of several"

        withDirectory $"the first of two brokers ends, whether it writes or not ({where})" (fun root ->
            task {
                let! (first: FileStore), firstLog = openGranted isLocal root
                do! appendRange firstLog 1L 5L
                let! (second: FileStore), secondLog = openGranted isLocal root
                do! expectEntries secondLog 1L 5L
                do! expectLost first
                do! appendRange secondLog 6L 8L
                do! failsWith<StoreRefusedException> "its append" (fun () -> appendNext firstLog 6L)
                do! first.DisposeAsync()
                do! appendRange secondLog 9L 200L
                do! second.DisposeAsync()
                let! (third: FileStore), log = openGranted isLocal root
                do! expectEntries log 1L 200L
                do! third.DisposeAsync()
            })

    for entries in [ 0L; 3L ] do
        withDirectory
            $"what the first broker was about to write when the second came harms nothing (a file of {entries} entries)"
            (fun root ->
                task {
                    use reached = new ManualResetEventSlim()
                    use go = new ManualResetEventSlim()
                    let mutable holds = false

                    let hold () =
                        if Volatile.Read &holds then
                            reached.Set()
                            go.Wait()

                    let! (first: FileStore), firstLog = openWith root (GrantingDisk(false, hold))
                    do! appendRange firstLog 1L entries
                    Volatile.Write(&holds, true)

                    let late =
                        Task.Run<AppendOutcome>(fun () ->
                            tryAppend firstLog (entries + 1L) (content 1 100) (content 2 2_000))

                    reached.Wait()
                    let! (second: FileStore), secondLog = openGranted false root
                    do! appendRange secondLog (entries + 1L) (entries + 3L)
                    go.Set()
                    let! outcome = late
                    Expect.equal outcome AppendOutcome.Unknown "it was written, and is not acknowledged"

                    do!
                        failsWith<StoreRefusedException> "whoever asks what became of it" (fun () ->
                            readHeads firstLog entries 1 :> Task)

                    do! expectEntries secondLog 1L (entries + 3L)
                    do! first.DisposeAsync()
                    do! second.DisposeAsync()

                    for round in 1L .. 3L do
                        let! (next: FileStore), log = openGranted false root
                        do! expectEntries log 1L (entries + 2L + round)
                        do! appendNext log (entries + 3L + round)
                        do! next.DisposeAsync()
                })
]

/// Starts 30 brokers one after another in the same directory. Each appends as fast as it can until a newer one takes
/// over.
let private crowd =
    withDirectory "however many brokers come, whatever one of them acknowledged is there" (fun root ->
        task {
            let acknowledged = ConcurrentDictionary<int64, byte array>()
            let random = Random(int Check.seed)
            use begun = new CountdownEvent(30)

            let openNext () =
                task {
                    try
                        return! openGranted false root
                    finally
                        begun.Signal() |> ignore
                }

            /// Appends until a newer broker has taken over the directory.
            let appendAll (broker: int) (log: IEventLog) =
                task {
                    let! known = readAllHeads log 0L

                    for number, head, _ in known do
                        match acknowledged.TryGetValue number with
                        | true, expected -> Expect.equal head expected $"entry {number}, as broker {broker} finds it"
                        | _ -> ()

                    let mutable next = int64 known.Length + 1L
                    let mutable isOver = false

                    while not isOver do
                        let head = content (broker * 1_000_000 + int next) 100
                        let! outcome = tryAppend log next head (content 1 500)

                        if outcome = AppendOutcome.Appended then
                            Expect.isTrue (acknowledged.TryAdd(next, head)) $"entry {next} is acknowledged once"
                            next <- next + 1L
                        else
                            isOver <- true
                }

            let serve (broker: int) =
                task {
                    try
                        let! (store: FileStore), log = openNext ()

                        try
                            do! appendAll broker log
                        finally
                            store.DisposeAsync().AsTask().Wait()
                    with
                    | :? StoreRefusedException
                    | :? StoreUnavailableException ->
                        // A newer broker has taken over, perhaps while this one was starting.
                        ()
                }

            let brokers = ResizeArray<Task<unit>>()

            for broker in 1 .. begun.InitialCount do
                brokers.Add(Task.Run<unit>(fun () -> serve broker))
                let target = acknowledged.Count + random.Next 50

                SpinWait.SpinUntil(
                    (fun () -> acknowledged.Count >= target || brokers[broker - 1].IsCompleted),
                    TimeSpan.FromSeconds 60.0
                )
                |> ignore

            // A last store, which appends nothing, takes over from the last broker and reads what all have left.
            begun.Wait()

            let! (last: FileStore) =
                FileStore.OpenAsync(root, StoreOptions(FileRollBytes = 20_000L), GrantingDisk(false, ignore), none)

            // Opening the log may be refused while an older broker creates a file there.
            let! _ = Task.WhenAll brokers
            let! log = last.OpenLogAsync(logName, none)
            let! heads = readAllHeads log 0L
            let found = dict [ for number, head, _ in heads -> number, head ]

            for KeyValue(number, head) in acknowledged do
                Expect.equal found[number] head $"entry {number}"

            Expect.isGreaterThan acknowledged.Count 100 "acknowledged entries"
            do! last.DisposeAsync()
        })

let tests =
    testList "owners" [
        withDirectory "a file system without locks is refused" (fun root ->
            task {
                let! refused =
                    failure<StoreRefusedException> "the store" (fun () -> openWith root (LocklessDisk()) :> Task)

                Expect.stringContains refused.Message "No locks available" "why"
                Expect.stringContains refused.Message "Use a local disk" "what to do"
            })
        withDirectory "readers take no lock, which would be mandatory on SMB" (fun root ->
            task {
                let path = Path.Combine(Directory.CreateDirectory(root).FullName, "file")
                File.WriteAllText(path, "text")

                use writer =
                    File.OpenHandle(path, FileMode.Open, FileAccess.ReadWrite, FileShare.ReadWrite)

                use _reader = Tansu.Codec.Platform.SharedFiles.OpenToRead path
                Tansu.Codec.Platform.DiskCalls.Lock writer
                Expect.equal (Tansu.Codec.Platform.SharedFiles.ReadAll path) "text"B "the content of a locked file"
            })
        yield! twice
        crowd
    ]
