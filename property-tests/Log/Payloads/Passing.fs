/// Commands pass another client's slow upload, unless they depend on it.
module Tansu.PropertyTests.Replica.Passing

open System
open System.Threading
open System.Threading.Tasks
open Expecto
open Tansu.Adapters.Stores
open Tansu.Domain
open Tansu.Domain.Writers
open Tansu.Log
open Tansu.PropertyTests
open Tansu.PropertyTests.Replica.Rig

let private large = recordBatch 1 100_000
let private small = recordBatch 1 10
let private payloadOf (bytes: byte[]) = Payload [| ReadOnlyMemory bytes |]

/// How a store gets a large payload.
type private Upload =
    | Alone
    | Packed
    | Bypassing

/// A replica whose uploads wait for `Release`, or fail once before it.
type private Scene(upload: Upload, subjectsOf: ShardCommand -> Subject[]) =
    let gate = TaskCompletionSource()
    let store = new MemoryStore()
    let mutable attempts = 0

    let slow =
        store.Blobs
        |> beforePuts (fun _ ->
            if Interlocked.Increment &attempts = 1 then
                Task.FromException(StoreUnavailableException "the first attempt fails")
            else
                gate.Task)

    let options =
        ReplicaOptions(
            FirstBackoff = options.FirstBackoff,
            InlinePayloadBytes = (if upload = Bypassing then 1_000_000 else 50_000),
            DataObjectBytes = (if upload = Packed then 50_000 else 0),
            BypassBlobs = (if upload = Bypassing then slow else null),
            SubjectsOf = subjectsOf
        )

    let replica = (openOn store (fun _ -> slow) options 1_000_000L).Result.replica

    member _.Replica = replica
    member _.Release() = gate.SetResult()

    /// Submits the first batch of producer 7 to partition 0.
    member _.Upload(chain: CommandChain) =
        let payload = Payload([| ReadOnlyMemory large |], BypassesLogStore = true)
        replica.SubmitAsync(AppendBatches [| sequenced (partition 0) 0 large |], payload, patience, chain)

    member _.Append(key: TopicPartition, chain: CommandChain) =
        replica.SubmitAsync(appendCommand key 1 small, payloadOf small, patience, chain)

let private otherTopic = { TopicId = TopicId(Guid.NewGuid()); Partition = 0 }
let private marker = { ProducerEpoch = 0s; Length = small.Length; TimestampMs = 1L }

/// Commands that follow an upload, given the uploader's chain and an older one of another client.
let private followers: (string * bool * (Scene -> CommandChain -> CommandChain -> Task<ShardReply>)) list =
    let submit command (scene: Scene) _ _ =
        scene.Replica.SubmitAsync(command, payloadOf small, patience)

    let ending =
        EndTransaction {
            Shard = 0
            ProducerId = 7L
            ProducerEpoch = 0s
            Number = 1L
            IsCommit = true
            BumpsEpoch = false
            NextProducerId = -1L
            Marker = marker
        }

    [
        "another client's batch in the same partition", true, (fun scene _ older -> scene.Append(partition 0, older))
        "a new client's batch in another partition", true, (fun scene _ _ -> scene.Append(partition 1, CommandChain()))
        "maintenance", true, (fun scene _ _ -> scene.Replica.SubmitAsync(ForgetExpired, Payload.None, patience))
        "the same connection's batch in another topic", false, (fun scene own _ -> scene.Append(otherTopic, own))
        "a new connection's batch in the same partition",
        false,
        (fun scene _ _ -> scene.Append(partition 0, CommandChain()))
        "the producer's next batch on another connection",
        false,
        (fun scene _ older ->
            scene.Replica.SubmitAsync(
                AppendBatches [| sequenced (partition 0) 1 small |],
                payloadOf small,
                patience,
                older
            ))
        "the end of the producer's transaction", false, submit (AskTransaction("x", ending))
        "a fence of the producer",
        false,
        submit (
            AskTransaction(
                "x",
                FenceTransaction { Shard = 0; ProducerId = 7L; Number = 1L; NextProducerId = -1L; Marker = marker }
            )
        )
        "the markers of the producer's transaction",
        false,
        submit (
            WriteMarkers {
                ProducerId = 7L
                Number = 1L
                IsCommit = true
                Partitions = [||]
                Groups = [||]
                Marker = marker
            }
        )
        "the topic's deletion",
        false,
        (fun scene _ _ -> scene.Replica.SubmitAsync(RemoveTopics [| topic |], Payload.None, patience))
    ]

/// Whether a follower is answered during the upload. A later command of a third client shows that it has had its turn.
let private passes upload subjectsOf follower =
    task {
        let scene = Scene(upload, subjectsOf)
        let older, own = CommandChain(), CommandChain()
        let uploading = scene.Upload own
        let following: Task<ShardReply> = follower scene own older

        for _ in 1..2 do
            let! _ = scene.Append({ otherTopic with Partition = 9 }, CommandChain())
            ()

        let hasPassed = following.IsCompleted
        Expect.isFalse uploading.IsCompleted "the upload still waits"
        scene.Release()
        let! replies = Task.WhenAll(uploading, following)

        match replies[0] with
        | BatchesJudged [| Appended _ |] -> ()
        | _ -> Expect.isTrue hasPassed "only a command that has passed can make the upload fail"

        do! scene.Replica.DisposeAsync()
        return hasPassed
    }

/// Random clients send small and bypassing batches, whose uploads take random times.
let private keepsOrder (sends: (byte * bool * byte) list) =
    task {
        let store = new MemoryStore()

        let slow =
            store.Blobs |> beforePuts (fun content -> Task.Delay(int content.Length % 7))

        let! one =
            openOn store id (ReplicaOptions(InlinePayloadBytes = 2000, BypassBlobs = slow)) 1_000_000L

        let chains = Array.init 3 (fun _ -> CommandChain())

        let sent = [
            for client, bypasses, size in sends do
                let bytes = recordBatch 1 (4 * int size)
                let payload = Payload([| ReadOnlyMemory bytes |], BypassesLogStore = bypasses)
                let command = appendCommand (partition 0) 1 bytes

                int client % 3,
                bytes.Length,
                one.replica.SubmitAsync(command, payload, patience, chains[int client % 3])
        ]

        let! _ = Task.WhenAll [ for _, _, reply in sent -> reply ]

        let offsetOf (reply: Task<ShardReply>) =
            match reply.Result with
            | BatchesJudged [| Appended(offset, _) |] -> offset
            | _ -> failtest "a batch was rejected"

        for client in 0..2 do
            let offsets = [
                for sender, _, reply in sent do
                    if sender = client then
                        offsetOf reply
            ]

            Expect.isAscending offsets "the offsets of one connection"

        let state = Shard.partition (partition 0) one.replica.Current.State

        for _, length, reply in sent do
            let! records =
                one.reader.ReadAsync(state, offsetOf reply, 1, true, CancellationToken.None)

            Expect.equal records.Length length "each batch reads back at its offset"

        do! one.replica.DisposeAsync()
    }

let tests =
    testList "passing an upload" [
        for upload in [ Alone; Packed; Bypassing ] do
            for name, expected, follower in followers do
                let verb = if expected then "passes" else "waits"

                testCaseTask $"{name} {verb} ({upload})" (fun () ->
                    task {
                        let! hasPassed = passes upload Overtaking.subjectsOf follower
                        Expect.equal hasPassed expected "has passed"
                    })

        testCaseTask "without the rules, every dependent command of another connection passes" (fun () ->
            task {
                for name, _, follower in followers do
                    let! hasPassed = passes Alone (fun _ -> [||]) follower
                    Expect.equal hasPassed (not (name.StartsWith "the same connection")) name
            })

        Check.propertyTimes 30 "each connection keeps its order, whichever batches bypass the log store"
        <| fun sends -> (keepsOrder sends).Result
    ]
