/// The handwritten messages between brokers arrive as they were sent. Every field has a random value of its own, so a
/// lost or swapped field shows. Forwarding.fs does the same for commands and replies.
module Tansu.PropertyTests.Replica.PeerMessages

open System
open Expecto
open Tansu.Adapters.Links
open Tansu.Client.Operations
open Tansu.Domain
open Tansu.Engine.Compaction
open Tansu.Engine.Reading
open Tansu.Engine.Shares
open Tansu.Engine.Standby
open Tansu.Engine.Transactions
open Tansu.Log
open Tansu.PropertyTests
open Tansu.PropertyTests.Replica.AnyValues

let private forRandomValues name (check: Random -> unit) =
    testCase name (fun () ->
        let random = Random(int Check.seed)

        for _ in 1..30 do
            check random)

/// Checks all fields, except the `local` ones that the sender keeps to itself.
let private expectArrived (local: string list) (arrived: obj) (sent: obj) =
    let sentFields (value: obj) =
        leaves "" value
        |> List.filter (fun (path, _) -> not (path.Split '.' |> Array.exists (fun name -> List.contains name local)))

    Expect.sequenceEqual (sentFields arrived) (sentFields sent) "the fields"

/// Keeps the sum of a job's bytes within 64 bits.
let private mend (value: obj) : obj =
    match value with
    | :? IndexPage as page -> { page with RecordBytes = page.RecordBytes / 16L }
    | _ -> value

let private travels<'Message> (local: string list) (transmit: 'Message -> 'Message) =
    forRandomValues $"any {typeof<'Message>.Name} arrives as it was sent" (fun random ->
        let sent = any<'Message> mend random
        expectArrived local (transmit sent) sent)

let private mergeResult (random: Random) =
    let sent = any<MergedJob> id random

    let parts = [|
        for made in sent.Made ->
            MergePart(Rig.partition 0, 0L, [| { made[0] with LastOffset = (Array.last made).LastOffset } |])
    |]

    let bytes = ReadOnlyMemory(MergeMessages.Encode sent)
    expectArrived [] (MergeMessages.DecodeResult(bytes, MergeJob(parts, 0L))) sent

/// Makes a part consistent, since the receiver rejects a result that does not fit its job.
let private fitting (random: Random) (index: int) (part: CleanedPart) =
    let changes = [|
        for change in part.Changes do
            let first = change.New |> Array.map _.BaseOffset |> Array.min
            let last = change.New |> Array.map _.LastOffset |> Array.max
            ChunkChange({ change.Old with BaseOffset = first - 1L; LastOffset = last + 1L }, change.New)
    |]

    let progress = any<CleaningProgress> id random
    CleanedPart(index, changes, progress.IndexedToOffset, part.RecordsRemoved, Nullable progress)

let private cleaningResult (random: Random) =
    let portion = any<CleanedPortion> id random

    let sent =
        CleanedPortion(Array.mapi (fitting random) portion.Parts, portion.NamedAtMs)

    let rule = CleaningRule(NowMs = 0L, DeleteRetentionMs = 0L)
    let part = CleaningPart(Rig.partition 0, [||], [||], [||], rule, CleaningProgress())
    let job = CleaningJob(Array.create sent.Parts.Length part, 0L)
    expectArrived [] (CleaningMessages.DecodeResult(ReadOnlyMemory(CleaningMessages.Encode sent), job)) sent

let private logHeader (random: Random) =
    let kind, number, entry, rest =
        any<LogMessageKind * int64 * int64 * byte[]> id random

    use writer = LogMessage.Begin(kind, number, entry)
    writer.WriteRaw(ReadOnlyMemory rest)
    let read = LogMessage.Read(null, ReadOnlyMemory(writer.ToArray()))
    Expect.equal (read.Kind, read.Number, read.EntryNumber, read.Rest.ToArray()) (kind, number, entry, rest) "fields"

/// The question has no decoder of its own, so each field has to show in the answer.
let private failedAddition (random: Random) =
    let producer = any<TransactionalProducer> id random
    let ended = { any<Transaction> id random with State = TransactionState.CompleteCommit }

    let answerAfter (noted: TransactionalProducer) (known: Transaction) (entryMs: int64) =
        let additions = FailedAdditions null
        additions.Note(noted, known, entryMs)
        additions.Answer(ReadOnlyMemory(FailedAdditions.Encode(producer, ended)))

    let archived = Unchecked.defaultof<Transaction>
    Expect.equal (answerAfter producer ended 0L) 1uy "the same producer and transaction"
    Expect.equal (answerAfter (any id random) ended 0L) 0uy "another producer"
    Expect.equal (answerAfter producer { ended with Number = ended.Number - 1L } 0L) 0uy "an earlier transaction"
    Expect.equal (answerAfter producer archived (ended.StartTimeMs + 1L)) 1uy "archived after the start"
    Expect.equal (answerAfter producer archived ended.StartTimeMs) 0uy "archived before the start"

let private asJson (message: 'Message) =
    OperationJson.Read<'Message>(OperationJson.Write message)

let private surveyQuestions (random: Random) =
    let questions: SurveyQuestion list = [
        SurveyQuestion.Problems()
        any<SurveyQuestion.Top> id random
        any<SurveyQuestion.Connections> id random
        SurveyQuestion.Warnings()
        SurveyQuestion.Cost()
        SurveyQuestion.Fetches()
        SurveyQuestion.Support()
        any<SurveyQuestion.Close> id random
    ]

    let kinds = typeof<SurveyQuestion>.GetNestedTypes()

    Expect.equal
        (set [ for one in questions -> one.GetType().Name ])
        (set [ for one in kinds -> one.Name ])
        "all questions"

    for sent in questions do
        let arrived =
            SurveyQuestion.FromWire(asJson (sent.ToWire() :> ClusterOperation) :?> Survey)

        Expect.equal (arrived.GetType()) (sent.GetType()) "the question"
        expectArrived [] arrived sent

let tests =
    testList "messages between brokers" [
        travels<MergeJob> [ "Uploader" ] (fun job -> MergeMessages.DecodeJob(ReadOnlyMemory(MergeMessages.Encode job)))
        forRandomValues "any result of merging arrives as it was sent" mergeResult

        travels<CleaningJob> [ "MaxDecompressedBytes" ] (fun job ->
            CleaningMessages.DecodeJob(ReadOnlyMemory(CleaningMessages.Encode job)))

        forRandomValues "any result of cleaning arrives as it was sent" cleaningResult

        travels<ShareAsk> [ "AskedAt"; "BegunAt"; "Sender" ] (fun ask ->
            ShareLinks.DecodeAsk(ReadOnlyMemory(ShareLinks.Encode ask)))

        travels<ShareAnswer> [] (fun answer -> ShareLinks.DecodeAnswer(ShareLinks.Encode answer))

        travels<StandbyStatus> [ "Failure"; "IsUnreadable"; "Address" ] (fun status ->
            let arrived = StandbyLinks.Decode(StandbyLinks(null, "s3://standby").Encode status)
            Expect.equal arrived.Address "s3://standby" "the sender's standby"
            arrived)

        forRandomValues "any request for a zone's records arrives as it was sent" (fun random ->
            let key, range = any<CacheKey * ZoneReads.SourceRange> id random
            let source = CacheKey(key.Shard, key.EntryNumber, key.ObjectName, CacheKey.Whole)

            let sent =
                ZoneReads.SourceRange(source, range.SourceLength, range.Position, range.Length)

            expectArrived [] (ZoneReads.SourceRange.Read(ReadOnlyMemory(sent.ToBytes()))) sent)

        travels<PeerCard> [ "IsOlder" ] (fun card ->
            let dialects = Dialects("2", "1")
            Greetings.ReadHello(ReadOnlyMemory(Greetings.Hello(dialects, card)), dialects))

        travels<SurveyReport> [] asJson
        travels<LoadReport> [] asJson
        forRandomValues "any question of a survey arrives as it was sent" surveyQuestions
        forRandomValues "any header of a log's message arrives as it was sent" logHeader
        forRandomValues "any question about a failed addition arrives as it was sent" failedAddition

        testCase "a forwarded command fails as it did at the writer" (fun () ->
            for kind in Enum.GetValues<ForwardFailure>() |> Array.except [ ForwardFailure.Returned ] do
                let failure = LogMessage.ExceptionOf(kind, "the reason")
                Expect.equal (LogMessage.KindOf failure, failure.Message) (kind, "the reason") "the failure")
    ]
