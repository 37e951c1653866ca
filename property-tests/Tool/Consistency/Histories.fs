/// The history checker on handwritten histories: each anomaly, and legal histories that resemble it.
module Tansu.PropertyTests.CommandLine.Histories

open Expecto
open Tansu.Tool.Consistency

open type OperationResult
open type AnomalyKind

let private partition = PartitionName("orders", 0)

/// Writes a history of one partition. Records are letters, and "a.b" is a log with a at offset 0 and b at offset 2.
type private Script() =
    let history = ClientHistory()

    let run (operation: ClientOperation) result =
        history.Complete(history.Invoke operation, defaultArg result Succeeded)

    member _.History = history

    member _.Send(record: char, offset: int, ?result, ?within, ?mayRepeat, ?client) =
        let send =
            RecordSend(defaultArg client "producer", partition, int64 record, Option.toObj within, Offset = offset)

        send.MayRepeat <- defaultArg mayRepeat false
        run send result

    member this.SendAll(log: string, ?within) =
        log
        |> Seq.iteri (fun offset record -> this.Send(record, offset, ?within = within))

    member _.Read(log: string, ?start: int, ?isFinal, ?isCommitted, ?times: int list) =
        let start = defaultArg start 0

        let poll =
            RecordPoll("consumer", partition, start, defaultArg isCommitted true, IsFinal = defaultArg isFinal true)

        poll.LogStartOffset <- start
        poll.NextOffset <- int64 (start + log.Length)

        for index, record in Seq.indexed log do
            if record <> '.' then
                let timeMs = times |> Option.map (List.item index) |> Option.defaultValue -1
                poll.Records.Add(PolledRecord(int64 (start + index), int64 record, timeMs))

        run poll None

    /// A transaction that writes a and b, and commits the offset 5. Without a result it stays open.
    member this.Transact(?result) =
        let transaction = history.Invoke(ClientTransaction "producer")
        this.SendAll("ab", transaction)
        run (GroupCommit("group", partition, 5L, transaction)) None

        for result in Option.toList result do
            transaction.CommitRequestedAt <- history.Now
            history.Complete(transaction, result)

    member _.Commit(offset: int, ?result) =
        run (GroupCommit("group", partition, offset, null)) result

    member _.Fetch(offset: int) =
        run (GroupFetch("consumer", "group", partition, Offset = offset)) None

    member _.Delete(offset: int, ?result) =
        run (PrefixDeletion("admin", partition, offset)) result

    member _.RollBack(operations: int64) =
        history.NoteRollback(history.Now - 2L * operations)

let private anomaliesOf (steps: (Script -> unit) list) =
    let script = Script()
    steps |> List.iter (fun step -> step script)
    HistoryChecker.Check script.History

let private finds (kinds: AnomalyKind list) name steps =
    testCase name (fun () ->
        Expect.equal (set [ for anomaly in anomaliesOf steps -> anomaly.Kind ]) (set kinds) "kinds")

let private allows = finds []

let private records = [
    allows "records are read at their offsets" [ _.SendAll("ab"); _.Read("ab") ]
    allows "a consumer lags" [ _.SendAll("ab"); _.Read("a", isFinal = false) ]
    allows "timed-out records are stored or not" [ _.Send('a', -1, Unknown); _.Send('b', -1, Unknown); _.Read("b") ]
    allows "an acknowledgement has no offset" [ _.Send('a', -1); _.Send('b', 1); _.Read("ab") ]
    allows "a retry without idempotence repeats" [ _.Send('a', 1, mayRepeat = true); _.Send('b', 2); _.Read("aab") ]
    finds [ Lost ] "the tail is missing" [ _.SendAll("ab"); _.Read("a") ]
    finds [ Lost ] "a poll skips a record" [ _.SendAll("abc"); _.Read("a.c", isFinal = false) ]
    finds [ Lost ] "an implicit acknowledgement is false" [ _.Send('a', -1); _.Send('b', 0); _.Read("b") ]
    finds [ Lost ] "a consumed record vanishes" [ _.Send('a', -1, Unknown); _.Read("a"); _.Read("") ]
    finds [ Duplicate ] "a record is stored twice" [ _.SendAll("a"); _.Read("aa") ]
    finds [ Reordered ] "a producer's records are swapped" [ _.Send('a', -1); _.Send('b', 0); _.Read("ba") ]
    finds [ Reordered ] "a later producer gets an earlier offset" [ _.Send('a', 1); _.Send('b', 0, client = "other") ]
    finds [ InconsistentOffset ] "an offset is reused" [ _.Send('a', 0); _.Send('b', 0, client = "other") ]
    finds [ Invented ] "nobody sent a record" [ _.Read("x") ]
    finds [ RejectedRead ] "a rejected record is read" [ _.Send('a', -1, Failed); _.Read("a") ]
    allows "append times repeat" [ _.SendAll("ab"); _.Read("ab", times = [ 7; 7 ]) ]
    finds [ AppendTimeRegression ] "append times go back" [ _.SendAll("ab"); _.Read("ab", times = [ 7; 6 ]) ]

    testCase "an old value after a newer one is attributed to a stale request" (fun () ->
        let found =
            Seq.exactlyOne (anomaliesOf [ _.Send('a', 0, mayRepeat = true); _.Send('b', 1); _.Read("aba") ])

        Expect.equal (found.Kind, found.Offset, found.MayBeStaleRequest) (Reordered, 2L, true) "the anomaly")
]

let private transactions = [
    allows "a commit is visible" [ _.Transact(Succeeded); _.Read("ab."); _.Fetch(5) ]
    allows "an abort is hidden" [ _.Transact(Failed); _.Read("..."); _.Fetch(-1) ]
    allows "read_uncommitted sees an abort" [ _.Transact(Failed); _.Read("ab.", isCommitted = false) ]
    allows "a timed-out commit succeeds" [ _.Transact(Unknown); _.Read("ab."); _.Fetch(5) ]
    allows "a timed-out commit fails" [ _.Transact(Unknown); _.Read("..."); _.Fetch(-1) ]
    finds [ AbortedRead ] "aborted records are read" [ _.Transact(Failed); _.Read("ab.") ]
    finds [ AbortedRead ] "an open transaction is read" [ _.Transact(); _.Read("ab") ]
    finds [ AbortedRead ] "an aborted offset is fetched" [ _.Transact(Failed); _.Fetch(5) ]
    finds [ Lost ] "a commit is hidden" [ _.Transact(Succeeded); _.Read("...") ]
    finds [ TornTransaction ] "half of the records commit" [ _.Transact(Unknown); _.Read(".b.") ]
    finds [ TornTransaction ] "only the records commit" [ _.Transact(Unknown); _.Read("ab."); _.Fetch(-1) ]
    finds [ TornTransaction ] "only the offset commits" [ _.Transact(Unknown); _.Read("..."); _.Fetch(5) ]
]

let private offsets = [
    allows "a timed-out offset commit lands late" [ _.Commit(1); _.Commit(2, Unknown); _.Fetch(1); _.Fetch(2) ]
    finds [ CommittedOffsetRegression ] "an acknowledged offset goes back" [ _.Commit(1); _.Commit(2); _.Fetch(1) ]
    finds [ CommittedOffsetRegression ] "a fetched offset goes back" [ _.Commit(1, Unknown); _.Fetch(1); _.Fetch(-1) ]
    finds [ Invented ] "nobody committed an offset" [ _.Fetch(3) ]
]

let private deletions = [
    allows "a prefix is deleted" [ _.Send('a', -1); _.Send('b', 1); _.Delete(1); _.Read("b", 1) ]
    allows "all records are deleted" [ _.SendAll("ab"); _.Delete(-1, Unknown); _.Read("", 2) ]
    finds [ ExcessDeletion ] "a deletion passes its offset" [ _.SendAll("ab"); _.Delete(1); _.Read("", 2) ]
    finds [ ExcessDeletion ] "a rejected deletion takes effect" [ _.SendAll("a"); _.Delete(1, Failed); _.Read("", 1) ]
    finds [ ExcessDeletion ] "a deletion includes a later record" [ _.Delete(-1); _.SendAll("a"); _.Read("", 1) ]
]

/// A record is stored twice, and the store goes back to before a consumer has read both.
let private repeatAndRollBack (script: Script) =
    script.Send('a', 0, mayRepeat = true)
    script.Read("aa", isFinal = false)
    script.RollBack 1

let private rollbacks = [
    allows "a rollback removes a late duplicate" [ repeatAndRollBack; _.Read("a") ]
    finds [ Lost ] "a duplicate excuses no loss at the acknowledged offset" [ repeatAndRollBack; _.Read("") ]
    allows "a rollback frees offsets" [ _.SendAll("ab"); _.RollBack(1); _.Send('c', 1); _.Read("ac") ]
    allows "a rollback undoes an offset commit" [ _.Commit(1); _.Commit(2); _.RollBack(1); _.Fetch(1) ]
    finds [ Lost ] "a rollback excuses no earlier loss" [ _.SendAll("ab"); _.RollBack(1); _.Read("") ]
    finds [ Lost ] "a rollback excuses no later loss" [ _.SendAll("a"); _.RollBack(1); _.SendAll("b"); _.Read("") ]
]

let tests =
    testList "history checker" (records @ transactions @ offsets @ deletions @ rollbacks)
