/// The coordinator's replies to old, foreign and exhausted epochs, and the times of a transaction. Tests
/// TransactionRules.fs and Transaction.fs.
module Tansu.PropertyTests.Domain.TransactionEpochs

open Expecto
open Tansu.Domain
open Tansu.PropertyTests.Domain.Given
open Tansu.PropertyTests.Domain.TransactionGiven

/// The last epoch that a producer gets.
let private last = Transaction.LastEpoch - 1s

let private fenced = TransactionRefused ProducerFenced
let private foreign = TransactionRefused InvalidProducerIdMapping
let private invalid = TransactionRefused InvalidTransactionState

/// Two shards on which producer 7 has this epoch. The clock differs from the entry numbers.
let private atEpoch (epoch: int16) =
    let shards = Shards(2, NowMs = 5000L)

    shards.Plant <-
        fun (state: ShardState) ->
            let raised: Transaction = { state.Transactions[transactionalId] with ProducerEpoch = epoch }
            { state with Transactions = state.Transactions.SetItem(transactionalId, raised) }

    shards.Initialize(7L, -1L, -1s) |> ignore
    shards.Plant <- id
    shards

/// Like `atEpoch`, with a transaction on the other shard, so that its end stays prepared until `Finish`.
let private begunAt (epoch: int16) =
    let shards = atEpoch epoch
    Expect.equal (shards.Add(7L, epoch, [ 1 ], [])) (InTransaction 1L) "begun"
    shards

/// Checks the reply to a request, and that the request stores nothing.
let private expectOnly
    (shards: Shards)
    (what: string)
    (expected: TransactionReply)
    (request: unit -> TransactionReply)
    =
    let events = (shards.Log 0).Count
    Expect.equal (request ()) expected what
    Expect.equal (shards.Log 0).Count events $"{what} stores nothing"

let private exhausting = [
    testCase "a new producer id is for the retries of only the producer that used up the old one"
    <| fun () ->
        let shards = atEpoch last
        Expect.equal (shards.Initialize(8L, 7L, last)) (ProducerReady(8L, 0s)) "the new id"

        for id, epoch, expected in [ 7L, last, ProducerReady(8L, 0s); 6L, last, fenced; 7L, 0s, fenced ] do
            expectOnly shards $"{id} at {epoch}" expected (fun () -> shards.Initialize(9L, id, epoch))

    testCase "a successor that gets a new producer id fences the old producer"
    <| fun () ->
        let shards = atEpoch last
        Expect.equal (shards.Initialize(8L, -1L, -1s)) (ProducerReady(8L, 0s)) "the successor"
        expectOnly shards "the old producer" fenced (fun () -> shards.Initialize(9L, 7L, last))

    testCase "an end changes the producer id only in v2, and only at the last epoch"
    <| fun () ->
        for epoch, bumps, id, next in [ last, true, 8L, 0s; last - 1s, true, 7L, last; last, false, 7L, last ] do
            let shards = begunAt epoch
            Expect.equal (shards.End(7L, epoch, true, bumps, nextId = 8L)) (TransactionDecided(id, next)) "told"
            shards.Finish()
            Expect.equal (shards.Add(id, next, [ 1 ], [])) (InTransaction 2L) "the producer goes on"

    testCase "an end that changed the producer id is repeated only by the same request, and until the next end"
    <| fun () ->
        let shards = begunAt last
        shards.End(7L, last, true, true, nextId = 8L) |> ignore
        expectOnly shards "the markers' epoch" fenced (fun () -> shards.Add(7L, Transaction.LastEpoch, [ 0 ], []))
        shards.Finish()

        for id, epoch, isCommit, bumps, expected in
            [
                7L, last, true, true, TransactionDecided(8L, 0s)
                7L, last, false, true, invalid
                7L, last, true, false, foreign
                7L, last - 1s, true, true, foreign
                6L, last, true, true, foreign
            ] do
            expectOnly shards $"{id} at {epoch}" expected (fun () -> shards.End(id, epoch, isCommit, bumps))

        shards.Add(8L, 0s, [ 0 ], []) |> ignore
        Expect.equal (shards.End(8L, 0s, true, true)) (TransactionDecided(8L, 1s)) "the next end"
        expectOnly shards "the old request" foreign (fun () -> shards.End(7L, last, true, true))

    testCase "the coordinator's abort needs the producer, its next epoch, and a new id exactly at the last epoch"
    <| fun () ->
        for epoch, id, markerEpoch, nextId, isMeant in
            [
                3s, 7L, 4s, -1L, true
                3s, 6L, 4s, -1L, false
                3s, 7L, 3s, -1L, false
                3s, 7L, 4s, 8L, false
                last, 7L, last + 1s, 8L, true
                last, 7L, last + 1s, -1L, false
            ] do
            let shards = begunAt epoch

            FenceTransaction {
                Shard = 0
                ProducerId = id
                Number = 1L
                NextProducerId = nextId
                Marker = marker markerEpoch
            }
            |> shards.Ask
            |> ignore

            Expect.equal shards.Transaction.State.IsPrepareAbort isMeant $"{id} from {epoch} to {markerEpoch}, {nextId}"
]

let private repeating = [
    testCase "a repeated end waits for the markers, and the opposite end is refused"
    <| fun () ->
        for isCommit, bumps in List.allPairs [ true; false ] [ true; false ] do
            let shards = begunAt 3s
            let decided = shards.End(7L, 3s, isCommit, bumps)

            for expected in [ TransactionIsEnding; decided ] do
                expectOnly shards "the same end" expected (fun () -> shards.End(7L, 3s, isCommit, bumps))
                expectOnly shards "the opposite" invalid (fun () -> shards.End(7L, 3s, not isCommit, bumps))
                expectOnly shards "an older epoch" fenced (fun () -> shards.End(7L, 2s, isCommit, true))
                shards.Finish()

    testCase "a repeated InitProducerId stores nothing, after a transaction of either version"
    <| fun () ->
        let shards = atEpoch 3s
        let recover epoch () = shards.Initialize(-1L, 7L, epoch)
        recover 3s () |> ignore
        shards.Add(7L, 4s, [ 0 ], []) |> ignore
        shards.End(7L, 4s, true, false) |> ignore
        expectOnly shards "after v1" (ProducerReady(7L, 4s)) (recover 3s)
        shards.Add(7L, 4s, [ 0 ], []) |> ignore
        shards.End(7L, 4s, true, true) |> ignore
        Expect.equal (recover 5s ()) (ProducerReady(7L, 6s)) "the next epoch"
        expectOnly shards "after v2" (ProducerReady(7L, 6s)) (recover 5s)

    testCase "an end whose marker has another epoch is to be sent again"
    <| fun () ->
        let shards = begunAt 3s

        for bumps, markerEpoch in [ true, 3s; false, 4s ] do
            let ending: TransactionToEnd = {
                Shard = 0
                ProducerId = 7L
                ProducerEpoch = 3s
                Number = 1L
                IsCommit = true
                BumpsEpoch = bumps
                NextProducerId = -1L
                Marker = marker markerEpoch
            }

            expectOnly shards "the end" (TransactionRefused ConcurrentTransactions) (fun () ->
                shards.Ask(EndTransaction ending))

    testCase "an unknown transactional id has no holder, not even one without a producer id"
    <| fun () ->
        let shards = Shards 1
        expectOnly shards "an addition" foreign (fun () -> shards.Add(-1L, -1s, [ 0 ], []))
        expectOnly shards "an end" foreign (fun () -> shards.End(-1L, -1s, false, true))
]

let private describing = [
    testCase "a transaction starts with its first addition, or else with its abort"
    <| fun () ->
        let shards = atEpoch 0s
        Expect.equal (shards.Transaction.StartTimeMs, shards.Transaction.LastUpdateMs) (-1L, shards.NowMs) "none yet"

        for _ in 1..2 do
            shards.Add(7L, 0s, [ 0 ], []) |> ignore
            let startMs = shards.NowMs
            shards.Add(7L, 0s, [ 1 ], []) |> ignore
            shards.Add(7L, 0s, [ 2 ], []) |> ignore
            shards.End(7L, 0s, true, false) |> ignore
            shards.Finish()

            Expect.equal
                (shards.Transaction.StartTimeMs, shards.Transaction.LastUpdateMs)
                (startMs, shards.NowMs)
                "ended"

        let empty = atEpoch 0s
        empty.End(7L, 0s, false, true) |> ignore
        Expect.equal empty.Transaction.StartTimeMs empty.NowMs "an abort of nothing"

    testCase "an open transaction has the version of its producer, and begins even with nothing to add"
    <| fun () ->
        for bumps in [ true; false ] do
            let shards = atEpoch 0s

            Expect.equal
                (shards.Ask(AddToTransaction(shards.Addition(7L, 0s, bumps, [], []))))
                (InTransaction 1L)
                "begun"

            Expect.equal
                (shards.Transaction.State, shards.Transaction.BumpsEpoch)
                (TransactionState.Ongoing, bumps)
                "open"

    testCase "a transaction loses the partitions of a deleted topic, and of no other"
    <| fun () ->
        let shards = begunAt 0s

        for topic, expected in [ 2, [ partition 1 ]; 1, [] ] do
            shards.Submit(0, RemoveTopics [| topicId topic |]) |> ignore
            Expect.equal (List.ofSeq shards.Transaction.Partitions.Keys) expected "the partitions"

    testCase "a transactional id expires only after its markers are written"
    <| fun () ->
        let shards = begunAt 0s
        let settings = TransactionSettings.Default

        let isExpired idleMs =
            TransactionRules.isExpired settings (shards.NowMs + idleMs) shards.Transaction

        shards.End(7L, 0s, true, false) |> ignore
        Expect.isFalse (isExpired settings.IdExpirationMs) "prepared"
        shards.Finish()

        Expect.equal
            (isExpired (settings.IdExpirationMs - 1L), isExpired settings.IdExpirationMs)
            (false, true)
            "complete"

    testCase "a commit of v2 adds its group and its offsets in one entry, unless its producer is fenced"
    <| fun () ->
        let shards = Shards 1
        shards.Initialize(7L, -1L, -1s) |> ignore

        let commit value =
            let offsets = { KindGiven.pendingCommit [ GroupGiven.offset 1 0 value ] with Number = 0L }
            let addition = shards.Addition(7L, 0s, true, [], [ "group" ])
            shards.Submit(0, CommitInGroupAndTransaction(transactionalId, addition, "group", offsets)).Reply

        Expect.equal (commit 5L) (GroupAnswered(OffsetsJudged [| ValueNone |])) "pending"
        shards.End(7L, 0s, true, true) |> ignore
        Expect.equal (commit 6L) (TransactionAnswered fenced) "late"
        Expect.equal (shards.Group "group").Offsets[partition 0].Offset 5L "committed"
]

let tests = testList "transaction epochs" (exhausting @ repeating @ describing)
