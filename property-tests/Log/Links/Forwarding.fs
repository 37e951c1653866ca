/// Replica: one broker writes the log, and the others hand it their commands.
module Tansu.PropertyTests.Replica.Forwarding

open System
open System.Threading
open System.Threading.Tasks
open Expecto
open Tansu.Log
open Tansu.Engine.Reading
open Tansu.Adapters.Stores
open Tansu.Codec
open Tansu.Domain
open Tansu.PropertyTests.Replica.LinkRig
open Tansu.PropertyTests.Replica.Rig
open Tansu.PropertyTests.Replica.ScriptedLog
open Tansu.PropertyTests.Waiting

let private first = partition 0

let private endOf (one: Member) =
    (Shard.partition first one.replica.Current.State).HighWatermark

/// Submits a batch of one record in a chain.
let private submit (one: Member) (chain: CommandChain) (valueBytes: int) =
    let bytes = recordBatch 1 valueBytes
    one.replica.SubmitAsync(appendCommand first 1 bytes, Payload [| ReadOnlyMemory bytes |], patience, chain)

let private offsetOf reply =
    match reply with
    | BatchesJudged [| Appended(offset, _) |] -> offset
    | _ -> failtest "it was not accepted"

/// Reads the first batch of the partition, and returns its bytes.
let private readFirst (one: Member) =
    task {
        use lease = new RecordLease()
        let known = Shard.partition first one.replica.Current.State
        let limits = ReadLimits(1, true)

        let! read =
            one.reader.ReadAsync(known, 0L, known.HighWatermark, limits, lease, CancellationToken.None)

        return read.Length
    }

/// The records of the partition as a new broker finds them in the store.
let private stored (fleet: Fleet) =
    task {
        let! fresh = openMember fleet.Space
        return endOf fresh
    }

let private inFleet name (body: Fleet -> Task<unit>) =
    testCaseTask name (fun () ->
        task {
            use fleet = new Fleet()
            do! body fleet
        })

/// Holds the writer's next append back, and returns the gate that lets it go on.
let private stall (writer: Member) =
    let gate = TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously)
    writer.log.Script [ After gate.Task ]
    gate

let private travels<'Value> (write: Action<KafkaWriter, 'Value>) (read: WireReader<'Value>) =
    testCase $"any {typeof<'Value>.Name} arrives as it was sent, and a damaged one is refused or read"
    <| fun () ->
        let random = Random 45

        let decode (bytes: byte array) =
            let mutable reader = KafkaReader(ReadOnlyMemory bytes)
            let value = read.Invoke &reader
            reader.RequireEnd()
            value

        for _ in 1..200 do
            let value = AnyValues.any<'Value> id random
            use writer = new KafkaWriter()
            write.Invoke(writer, value)
            let bytes = writer.ToArray()
            AnyValues.expectSame (decode bytes) value
            bytes[random.Next bytes.Length] <- byte (random.Next 256)

            try
                decode bytes |> ignore
            with :? KafkaFormatException ->
                ()

let tests =
    testList "forwarding" [
        let shard = CommandWire.Of<ShardCommand, ShardReply>()
        let catalog = CommandWire.Of<CatalogCommand, CatalogReply>()

        let registry =
            CommandWire.Of<Tansu.Domain.Schemas.RegistryCommand, Tansu.Domain.Schemas.RegistryReply>()

        travels shard.WriteCommand shard.ReadCommand
        travels shard.WriteReply shard.ReadReply
        travels catalog.WriteCommand catalog.ReadCommand
        travels catalog.WriteReply catalog.ReadReply
        travels registry.WriteCommand registry.ReadCommand
        travels registry.WriteReply registry.ReadReply

        testCase "the last release counts as older, even if no command has changed since"
        <| fun () -> Expect.notEqual CommandWire.Dialects.Own CommandWire.Dialects.Released "dialects"

        testCase "a writer of the last release gets no command that it would misread or judge by older rules"
        <| fun () ->
            let positions = AnyValues.any<GroupPositions> id (Random 1)

            let commands = [
                ForgetExpired, true
                Destroy(0L, 0L, ForgetExpired), true
                RestorePositions { positions with SettledPositions = [| partition 0, [] |] }, true
            ]

            Expect.equal
                (commands |> List.map (fst >> shard.EncodeForOlderWriter >> isNull >> not))
                (List.map snd commands)
                "of shards"

            Expect.isNull (catalog.EncodeForOlderWriter(AbandonRestore((partition 0).TopicId))) "of the catalog"

        inFleet "a broker hands records to an older writer"
        <| fun fleet ->
            task {
                let! _ = fleet.Join()
                let! newer, _ = fleet.Join(dialects = Tansu.Adapters.Links.Dialects("another", "1"))
                let! _ = append newer (partition 0) 1
                Expect.isFalse newer.replica.IsWriter "after records"
            }

        inFleet "a broker takes an older writer's log over, if that has a lower format level"
        <| fun fleet ->
            task {
                // Only the last release leaves a log at its level, so this broker believes that it has.
                let! writer, _ = fleet.Join()
                fleet.Level <- 2
                let! newer, _ = fleet.Join(dialects = Tansu.Adapters.Links.Dialects("another", "1"))
                Expect.equal newer.replica.Current.State.Level 2 "before"
                let! _ = append newer (partition 0) 1
                Expect.equal newer.replica.Current.State.Level FormatLevel.Highest "after"
                let! _ = append writer (partition 0) 1
                Expect.isTrue newer.replica.IsWriter "after the other broker's records"
            }

        inFleet "a command that may be stored is not taken back, if the link closes just before the next one is sent"
        <| fun fleet ->
            task {
                let! _ = fleet.Join()
                let! _, links = fleet.Join()
                let link = Seq.head links.Peers.Linked
                let forwarder = Forwarder("log/another", options, CommitMeasures())

                let send known =
                    let pending =
                        PendingCommand<ShardCommand, ShardReply>(ForgetExpired, Payload.None, null, false, 0L)

                    forwarder.Send(link, ResizeArray [ pending ], known)
                    pending

                let inDoubt = send 1L
                forwarder.OnEntry(2L, link.Card.Id)
                link.Close()
                let late = send 2L
                forwarder.OnEntry(3L, links.Peers.Self.Id)
                forwarder.Settle() |> ignore
                Expect.sequenceEqual (forwarder.TakeFirst()) [ late ] "the commands that are sent again"
                Expect.isTrue inDoubt.Task.IsFaulted "entry 2 was not reported"
            }

        inFleet "only the writer uses the store, and all brokers have its entries"
        <| fun fleet ->
            task {
                let! writer, _ = fleet.Join()
                let! second, _ = fleet.Join()
                let! third, _ = fleet.Join()
                let reads = second.log.Reads + third.log.Reads

                for expected in 0L .. 9L do
                    let! offset = append second first 1
                    Expect.equal (offset, endOf second) (expected, expected + 1L) "the reply comes after the entry"

                do! third.replica.CatchUpAsync patience
                Expect.equal (endOf third) 10L "pushed"
                Expect.equal (second.log.Appends + third.log.Appends) 0 "appends"
                Expect.equal (second.log.Reads + third.log.Reads) reads "reads"
                Expect.equal (writer.replica.IsWriter, second.replica.IsWriter) (true, false) "roles"
                Expect.equal second.replica.Measures.Forwarded 10L "counted"
            }

        inFleet "one entry serves the commands of all brokers"
        <| fun fleet ->
            task {
                let! writer, _ = fleet.Join()
                let! second, _ = fleet.Join()
                let! third, _ = fleet.Join()
                let gate, before = stall writer, writer.log.Appends
                let held = append writer first 1
                do! eventually "the append has begun" (fun () -> writer.log.Appends > before)
                let waiting = [| for one in [ second; third; writer ] -> append one first 1 |]

                // An answered call shows that the messages before it have arrived.
                for one, links in fleet.Members |> List.tail do
                    do! eventually "sent" (fun () -> one.replica.Measures.Forwarded = 1L)

                    for peer in links.Peers.Linked do
                        do!
                            failsWith<Tansu.Adapters.Links.LinkException>(
                                links.Peers.CallAsync(peer, "none", ReadOnlyMemory.Empty, patience)
                            )

                gate.SetResult()
                let! offsets = Task.WhenAll(Array.append [| held |] waiting)
                Expect.sequenceEqual (Array.sort offsets) [| 0L .. 3L |] "offsets"
                Expect.equal writer.log.Appends (before + 2) "entries"
            }

        inFleet "large batches go through the store, and a connection's commands keep their order"
        <| fun fleet ->
            task {
                let! _ = fleet.Join()
                let! second, links = fleet.Join()
                let chain = CommandChain()

                let replies = [|
                    for index in 0..199 -> submit second chain (if index % 10 = 0 then 300_000 else 10)
                |]

                let! replies = Task.WhenAll replies
                Expect.sequenceEqual (Array.map offsetOf replies) [| 0L .. 199L |] "offsets"
                Expect.isLessThan links.SentBytes 100_000L "only addresses travel"
                Expect.equal second.log.Appends 0 "appends"
                let! fresh = openMember fleet.Space
                let! length = readFirst fresh
                Expect.isGreaterThan length 300_000 "the batch is in the store"
            }

        for rack, valueBytes, reads in [ "a", 100_000, 0; "b", 10_000, 0; "b", 100_000, 1 ] do
            inFleet $"a follower in zone {rack} needs {reads} reads for {valueBytes} bytes from a writer in zone a"
            <| fun fleet ->
                task {
                    let! writer, _ = fleet.Join "a"
                    let! second, _ = fleet.Join rack
                    use _ = second.replica.Follow()

                    // The first reply makes the follower ask for records, and the second shows that it has.
                    let! _ = append second (partition 1) 1
                    let! _ = append second (partition 1) 1
                    let! _ = submit writer null valueBytes
                    do! eventually "pushed" (fun () -> endOf second = 1L)
                    let! _ = readFirst second
                    Expect.equal second.log.PayloadReads reads "reads of the store"
                }

        inFleet "a command that a dead writer has not stored is stored once by its own broker"
        <| fun fleet ->
            task {
                let! writer, writerLinks = fleet.Join()
                let! second, _ = fleet.Join()
                let gate, before = stall writer, writer.log.Appends
                let reply = append second first 1
                do! eventually "the append has begun" (fun () -> writer.log.Appends > before)
                writerLinks.Peers.Dispose()
                let! offset = reply

                // The old writer was only suspended.
                gate.SetResult()
                let! next = append writer first 1
                let! records = stored fleet
                Expect.equal (offset, next, records) (0L, 1L, 2L) "each record once"
            }

        inFleet "a command whose reply is lost is never repeated, and breaks its chain"
        <| fun fleet ->
            task {
                let! writer, writerLinks = fleet.Join()
                let! second, _ = fleet.Join()
                writer.log.Script [ StoredThen(fun () -> task { writerLinks.Peers.Dispose() }) ]
                let chain = CommandChain()
                do! failsWith<TimeoutException>(submit second chain 10)
                Expect.isTrue chain.IsBroken "the connection must close"
                let! offset = append second first 1
                Expect.equal offset 1L "the record was stored once"
                Expect.isTrue second.replica.IsWriter "the role has moved"
            }

        inFleet "a linked writer whose store hangs is passed over"
        <| fun fleet ->
            task {
                let! writer, _ = fleet.Join()
                fleet.WriterPatience <- TimeSpan.FromMilliseconds 100.0
                let! second, _ = fleet.Join()
                let gate = stall writer
                let! offset = append second first 1
                gate.SetResult()
                let! next = append writer first 1
                let! records = stored fleet
                Expect.equal (offset, next, records) (0L, 1L, 2L) "each record once"
            }

        inFleet "no command fails when the writer stops in order"
        <| fun fleet ->
            task {
                let! writer, writerLinks = fleet.Join()
                let! second, _ = fleet.Join()
                let! third, _ = fleet.Join()

                let load (one: Member) =
                    task {
                        for _ in 1..100 do
                            let! _ = append one first 1
                            ()
                    }

                let loads = Task.WhenAll(load second, load third)
                do! eventually "under way" (fun () -> endOf writer > 20L)
                do! writer.replica.StopAsync patience
                do! writerLinks.Peers.StopAsync patience
                let! _ = loads
                let! records = stored fleet
                Expect.equal records 200L "each record once"
            }

        inFleet "a log goes to the broker at its place, so that the writers of many shards are spread"
        <| fun fleet ->
            task {
                fleet.WriterPlace <- 2
                let! _ = fleet.Join()
                let! second, _ = fleet.Join()
                let! third, _ = fleet.Join()
                let mutable records = 0L

                while not third.replica.IsWriter && records < 100L do
                    let! _ = Task.WhenAll(append second first 1, append third first 1)
                    records <- records + 2L

                let! _ = append second first 1
                Expect.equal (third.replica.IsWriter, second.log.Appends) (true, 0) "the writer"
                let! found = stored fleet
                Expect.equal found (records + 1L) "each record once"
            }

        inFleet "the refusal of a full store reaches the broker of the client"
        <| fun fleet ->
            task {
                let! writer, _ = fleet.Join()
                let! second, _ = fleet.Join()
                writer.log.Script(List.replicate 1000 Full)
                let chain = CommandChain(HasSequences = true)
                let refused = submit second chain 10
                do! failsWith<StoreUnavailableException> refused
                Expect.isTrue (refused.Exception.InnerException :?> StoreUnavailableException).IsFull "the cause"
                Expect.isTrue chain.IsBroken "later batches must not overtake"
            }

        inFleet "brokers without links write beside linked ones"
        <| fun fleet ->
            task {
                let! _ = fleet.Join()
                let! second, _ = fleet.Join()
                let! released = openMember fleet.Space
                let! _ = append released first 1
                do! second.replica.CatchUpAsync patience
                Expect.equal (endOf second) 1L "the writer's answer is the log's end"

                let! offsets =
                    Task.WhenAll [|
                        for _ in 1..20 do
                            for one in [ second; released ] -> append one first 1
                    |]

                Expect.sequenceEqual (Array.sort offsets) [| 1L .. 40L |] "offsets"
            }

        inFleet "a follower saves the snapshot that it wants"
        <| fun fleet ->
            task {
                let! _ = fleet.Join()
                let! second, _ = fleet.Join()

                for _ in 1..3 do
                    second.replica.WantSnapshot()

                    let! _ =
                        second.replica.SubmitAsync(
                            RemoveTopics [| topic; TopicId(Guid.NewGuid()) |],
                            Payload.None,
                            patience
                        )

                    do! second.replica.LastSave

                Expect.isGreaterThan second.replica.TrimBelow 2L "entries can go"
            }
    ]
