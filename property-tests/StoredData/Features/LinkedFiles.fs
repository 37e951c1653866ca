/// Writes and continues a directory in which a sealed log file with two topics is also a data object (decision 0086).
module Tansu.PropertyTests.StoredData.LinkedFiles

open System
open System.IO
open System.Threading.Tasks
open Expecto
open Tansu.Codec.Platform
open Tansu.PropertyTests.CommandLine
open Tansu.PropertyTests.StoredData.Archives
open Tansu.PropertyTests.StoredData.Asking
open Tansu.PropertyTests.StoredData.Brokers
open Tansu.PropertyTests.StoredData.TopicActs

let private topics = [ "kept"; "erased" ]

/// Batches per topic. Together they just exceed a log file's 64 MiB.
[<Literal>]
let private BatchCount = 34

let private textOf (topic: string) (offset: int) =
    $"record {offset} of {topic}".PadRight 500_000

/// Returns the files below a folder of the store that have two names.
let private linkedIn (home: Home) (folder: string) = [
    for path in Directory.GetFiles(pathIn home folder, "*", SearchOption.AllDirectories) do
        use handle = File.OpenHandle(path, share = FileShare.ReadWrite)

        if DiskCalls.CountNames handle = Nullable 2u then
            path
]

/// Writes the store. Returns the time at which its broker was killed, in milliseconds since 1970.
let play (program: Program) =
    task {
        // A maintenance run would merge the records while their file is still active.
        use first = program.Start [ "--compaction-interval"; "86400000" ]
        use client = new DistantBroker(first.Bootstrap)

        for topic in topics do
            do! admin first $"topic create {topic} --partitions 1 --config retention.ms=-1"

        for offset in 0 .. BatchCount - 1 do
            for topic in topics do
                do! produce client null (place topic 0) (plain (textOf topic offset)) :> Task

        first.Terminate() |> ignore
        use last = program.Start [ "--compaction-interval"; "2000" ]
        do! atLast "a maintenance run links the file" (fun () -> passes "" first + passes "" last > 0)
        last.Kill()
        return DateTimeOffset.UtcNow.ToUnixTimeMilliseconds()
    }

let private contains (bytes: ReadOnlyMemory<byte>) (text: string) =
    MemoryExtensions.IndexOf<byte>(bytes.Span, ReadOnlySpan(Text.Encoding.UTF8.GetBytes text))
    >= 0

let private expectRecords (broker: IBroker) (topic: string) =
    task {
        let mutable offset = 0

        while offset < BatchCount do
            let! fetched = fetchPartition broker 0y (place topic 0) (int64 offset)
            let bytes, first = fetched.Records.Joined(), offset

            while contains bytes $"record {offset} of {topic}" do
                offset <- offset + 1

            Expect.isGreaterThan offset first $"the records of {topic} from offset {first}"
    }

/// Runs a command that must succeed, but may print notices.
let private run (bootstrap: string) (arguments: string list) =
    task {
        let! ran = Running.run bootstrap arguments
        Expect.equal ran.ExitCode 0 ran.Error
    }

/// Checks that the unpacked store has the link. Then removes the file's names in turn, which must lose no live record.
let resume (serve: Sites.Serving) (home: Home) =
    let logFiles, objects = linkedIn home "shard-0", linkedIn home "objects"
    Expect.equal (logFiles.Length, objects.Length) (1, 1) "the log files and objects with two names"
    let content = ReadOnlyMemory(File.ReadAllBytes objects.Head)
    Expect.all topics (fun topic -> contains content (textOf topic 0)) "the linked file has every topic"

    Sites.serving serve [ "--storage-engine"; home.Engine ] (fun ports ->
        task {
            use client = new DistantBroker(ports.Bootstrap)
            do! run ports.Bootstrap [ "erase"; "--yes" ]
            Expect.isFalse (File.Exists logFiles.Head) "the log is trimmed"
            Expect.equal (FileInfo objects.Head).Length (int64 content.Length) "the object stays whole"
            do! expectRecords client "erased"

            do! run ports.Bootstrap [ "topic"; "delete"; "erased" ]
            do! run ports.Bootstrap [ "erase"; "--yes" ]
            Expect.isFalse (File.Exists objects.Head) "the object with the deleted topic is erased"
            do! expectRecords client "kept"
        })
