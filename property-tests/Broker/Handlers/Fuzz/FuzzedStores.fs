/// Stored formats with a few changes under a right checksum, as a faulty writer would leave them. Each is read, or
/// refused with the error that its reader documents, in memory that its length bounds.
module Tansu.PropertyTests.Fuzz.FuzzedStores

open System
open System.Buffers.Binary
open System.IO
open System.Threading.Tasks
open Expecto
open Tansu.Log
open Tansu.Adapters.Stores
open Tansu.Codec
open Tansu.Codec.Records
open Tansu.Domain
open Tansu.PropertyTests
open Tansu.PropertyTests.Codec
open Tansu.PropertyTests.Handlers
open Tansu.PropertyTests.Stores.Helpers

let private storedMessages =
    MessagesModel.messages
    |> List.filter (fun message -> message.clrType.Namespace = "Tansu.Codec.Storage")

/// Reads bytes. Only `'Refusal` may come out.
let private expectJudged<'Refusal when 'Refusal :> exn> (what: string) (read: ReadOnlyMemory<byte> -> unit) bytes =
    let judge () =
        try
            read (ReadOnlyMemory(bytes: byte array))
        with
        | :? 'Refusal -> ()
        | failure -> failtest $"{what} of {Mutations.show bytes}: {failure}"

    // Measure again if it was too much: the first run of a method allocates for the runtime.
    let allowed = 200L * int64 bytes.Length + 100_000L

    if Check.allocatedBy judge > allowed && Check.allocatedBy judge > allowed then
        failtest $"{what} of {Mutations.show bytes} takes more than {allowed} bytes"

/// Changes a stored message, which begins with its version: its fields if a specification fits, or else its bytes.
let private mutated (random: Random) (bytes: byte array) =
    let fitting =
        lazy
            [
                for message in storedMessages do
                    try
                        yield message, message.read (ReadOnlyMemory bytes[1..]) (int16 bytes[0])
                    with :? KafkaFormatException ->
                        ()
            ]

    if random.Next 3 = 0 || fitting.Value.IsEmpty then
        Mutations.ofBytes random [] bytes
    else
        let message, value = Mutations.pick random fitting.Value
        Mutations.ofFields random value

        Mutations.tryWrite (fun writer ->
            writer.WriteInt8(sbyte bytes[0])
            message.write writer value (int16 bytes[0]))
        |> Option.defaultValue bytes

let private written (write: KafkaWriter -> unit) =
    use writer = new KafkaWriter()
    write writer
    writer.ToArray()

/// Changes the entries, the events and the snapshot of a log.
let private fuzzLog (store: IStore) (name: string) (codec: ILogCodec<'State, 'Event>) (state: 'State) =
    task {
        let! log = store.OpenLogAsync(name, none)
        let! heads = readAllHeads log 0L
        let entries = EntryCodec(codec, name)

        let decode (bytes: ReadOnlyMemory<byte>) =
            entries.DecodeEntry(EntryHead(1L, bytes, 0))

        let events = [
            for _, head, _ in heads do
                yield! (decode (ReadOnlyMemory head)).Events
        ]

        let stateBytes = written (fun writer -> codec.WriteState(writer, state))
        use snapshot = entries.EncodeSnapshot(Published(state, 1L, 0L))

        let snapshotStart =
            Array.take (snapshot.ToArray().Length - stateBytes.Length) (snapshot.ToArray())

        let readEvent (bytes: ReadOnlyMemory<byte>) =
            let mutable reader = KafkaReader(bytes, KafkaReader.DefaultMaxElements)
            codec.ReadEvent(&reader) |> ignore

        for seed in Mutations.rounds 300 do
            let random = Random seed
            let _, head, _ = Mutations.pick random heads
            let changed = Mutations.ofBytes random [] head[.. head.Length - 5]

            Array.append changed (written (fun writer -> writer.WriteUInt32(Crc32C.Compute(ReadOnlySpan changed))))
            |> expectJudged<StoreRefusedException> "an entry" (decode >> ignore)

            let event =
                written (fun writer -> codec.WriteEvent(writer, Mutations.pick random events))

            expectJudged<KafkaFormatException>
                "an event"
                readEvent
                (Array.append event[..0] (mutated random event[1..]))

            Array.append snapshotStart (mutated random stateBytes)
            |> expectJudged<KafkaFormatException> "a snapshot" (entries.DecodeSnapshot >> ignore)

        // Random content under every type reaches the events that the requests have not made.
        for seed in Mutations.rounds 1 do
            for message in storedMessages do
                let version = message.spec.versions.high

                let content =
                    MessagesModel.write message (MessagesModel.sample seed message version) version

                for eventType in 0uy .. 80uy do
                    expectJudged<KafkaFormatException>
                        "an event"
                        readEvent
                        (Array.append [| eventType; byte version |] content)
    }

let private logs =
    testCaseTask "entries, events and snapshots" (fun () ->
        task {
            let space = MemorySpace()
            use! desk = FuzzedRequests.openDesk space
            let cluster = desk.Broker.Cluster
            let! things = ValidRequests.createThings desk
            do! cluster.HousekeepAsync()
            let shard, catalog = cluster.Shards[0].Replica.Current.State, cluster.Catalog
            desk.Stop()

            for valid in ValidRequests.requestsFor things do
                let! _ = desk.Send valid.Frame
                ()

            let store = new MemoryStore(space, StoreOptions.Default)
            do! fuzzLog store "shard-0" (ShardCodec()) shard
            do! fuzzLog store "catalog" (CatalogCodec { ShardCount = 1; MaxPartitionsPerTopic = 100_000 }) catalog
        })

let private pages =
    testCase "index pages"
    <| fun () ->
        let chunks = [|
            for index in 0..3 ->
                Storage.IndexPageContent.Chunk(
                    BaseOffset = 2L * int64 index,
                    LastOffset = 2L * int64 index + 1L,
                    Length = 100
                )
        |]

        let page =
            written (fun writer ->
                EventFrame.WriteVersioned(writer, Storage.IndexPageContent(Objects = [| "a" |], Chunks = chunks)))

        for seed in Mutations.rounds 300 do
            expectJudged<KafkaFormatException>
                "a page"
                (CompactionCodec.DecodePage >> ignore)
                (mutated (Random seed) page)

let private shelves =
    testCase "branches and parts of the ledger, with right checksums"
    <| fun () ->
        let branch =
            written (fun writer ->
                let pages = Array.init 3 (fun _ -> Storage.IndexBranchContent.Page(Length = 100))
                let content = Storage.IndexBranchContent(Objects = [| "a" |], Pages = pages)
                EventFrame.WriteVersioned(writer, content))

        let rows =
            Array.init 3 (fun index -> LedgerRow(ObjectKey(index, Guid.Empty, 1L), index, 0L))

        let struct (part, content) = LedgerCodec.Encode("a", 0L, rows)

        let checksumOf (bytes: byte array) =
            int (Crc32C.Compute(ReadOnlySpan bytes))

        for seed in Mutations.rounds 300 do
            let changed = mutated (Random seed) branch
            let checksum = Array.rev (BitConverter.GetBytes(checksumOf changed))

            expectJudged<KafkaFormatException>
                "a branch"
                (CompactionCodec.DecodeBranch >> ignore)
                (Array.append changed checksum)

            let changed = mutated (Random seed) content

            expectJudged<KafkaFormatException>
                "a part"
                (fun bytes -> LedgerCodec.Decode({ part with Checksum = checksumOf changed }, bytes) |> ignore)
                changed

/// Changes a frame within its length, and sets the CRC at its end, which may also cover bytes behind the frame.
let private mutatedFrame
    (random: Random)
    (size: int)
    (coveredBytes: byte array -> int)
    (start: int)
    (bytes: byte array)
    =
    let changed = Array.copy bytes
    let fields = Mutations.ofBytes random [] bytes[start + 4 .. start + size - 5]
    (Array.truncate (size - 8) fields).CopyTo(changed, start + 4)
    let frame = changed[start..]
    let covered = Math.Clamp(coveredBytes frame, 0, frame.Length - size)

    let crc =
        Crc32C.Compute(ReadOnlySpan(Array.append frame[.. size - 5] frame[size .. size + covered - 1]))

    BinaryPrimitives.WriteUInt32LittleEndian(changed.AsSpan(start + size - 4), crc)
    changed

let private lengthAt (position: int) (frame: byte array) = BitConverter.ToInt32(frame, position)

let private objects =
    testCase "the frames of S3 and Azure"
    <| fun () ->
        let hint = S3Hint.None.WithSnapshot(7L).Encode()

        let read (bytes: ReadOnlyMemory<byte>) =
            S3Hint.Decode(bytes.ToArray()) |> ignore
            S3Frame.NewerVersion(bytes.Span, S3Kind.Hint) |> ignore

        for seed in Mutations.rounds 1000 do
            let random = Random seed
            let changed = mutatedFrame random S3Frame.Size (lengthAt 16) 0 hint
            expectJudged<StoreRefusedException> "a hint" read changed
            expectJudged<StoreRefusedException> "a hint" read (Mutations.ofBytes random [] changed)

let private files =
    withDirectory "the files of a directory" (fun root ->
        task {
            let small (options: StoreOptions) =
                StoreOptions(OnNotice = options.OnNotice, FileRollBytes = 400L)

            let whole = Path.Combine(root, "whole")

            do!
                withLogWith small whole (fun _ log ->
                    task {
                        do! appendRange log 1L 8L
                        do! log.SaveSnapshotAsync(4L, sequence (content 1 50), none)
                    })

            let paths =
                Directory.GetFiles(logDirectory whole, "*", SearchOption.AllDirectories)
                |> Array.filter (fun path -> FileInfo(path).Length > int64 frameBytes)
                |> Array.sort
                |> List.ofArray

            for seed in Mutations.rounds 60 do
                let random = Random seed
                let copy = Path.Combine(root, "copy")
                copyStore whole copy

                let path =
                    Path.Combine(copy, Path.GetRelativePath(whole, Mutations.pick random paths))

                let bytes = File.ReadAllBytes path

                let changed =
                    if bytes.AsSpan().StartsWith EntryFrame.Magic then
                        mutatedFrame random EntryFrame.Size (lengthAt 24) 0 bytes
                    elif random.Next 2 = 0 then
                        mutatedFrame random ChecksummedFile.HeaderSize (fun _ -> 0) 0 bytes
                    else
                        let content = Mutations.ofBytes random [] bytes[ChecksummedFile.HeaderSize ..]
                        BinaryPrimitives.WriteInt64LittleEndian(bytes.AsSpan 24, int64 content.Length)
                        BinaryPrimitives.WriteUInt32LittleEndian(bytes.AsSpan 32, Crc32C.Compute(ReadOnlySpan content))

                        BinaryPrimitives.WriteUInt32LittleEndian(
                            bytes.AsSpan 36,
                            Crc32C.Compute(ReadOnlySpan(bytes, 0, 36))
                        )

                        Array.append bytes[.. ChecksummedFile.HeaderSize - 1] content

                File.WriteAllBytes(path, changed)
                let before = GC.GetTotalAllocatedBytes false

                try
                    do!
                        withLogWith small copy (fun _ log ->
                            task {
                                let! _ = log.LoadSnapshotAsync(Int64.MaxValue, none)
                                let! heads = readAllHeads log 0L

                                for number, _, payloadBytes in heads do
                                    let! _ = readPayload log number 0 (min payloadBytes 100)
                                    ()
                            })
                with
                | :? StoreRefusedException
                | :? EntryMissingException -> ()
                | failure -> failtest $"{Path.GetFileName path} of {Mutations.show changed}: {failure}"

                Expect.isLessThan
                    (GC.GetTotalAllocatedBytes false - before)
                    (16L <<< 20)
                    $"{Path.GetFileName path} of {Mutations.show changed}"

                Directory.Delete(copy, true)
        })

// The tests count the allocations of the whole process, so they run alone.
let tests =
    testSequenced <| testList "stores" [ logs; pages; shelves; objects; files ]
