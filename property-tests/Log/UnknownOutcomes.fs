/// Every short sequence of a store's answers to one append, beside a broker that writes and trims the log. Tests
/// Tansu.Log/Appender.cs.
module Tansu.PropertyTests.Replica.UnknownOutcomes

open System
open System.Threading.Tasks
open Expecto
open Tansu.Adapters.Stores
open Tansu.Domain
open Tansu.Log
open Tansu.PropertyTests.Replica.Rig
open Tansu.PropertyTests.Replica.ScriptedLog

[<RequireQualifiedAccess>]
type private Answer =
    /// The request may still take effect, at any later time.
    | Unknown
    /// S3 also reports a conflict while a competing request is in flight, so the entry need not exist.
    | Conflict
    | Unavailable
    | Full

/// The work of another broker before the last scripted answer.
type private Rival =
    | Rests
    | Writes
    | WritesAndTrims

let private give (answer: Answer) =
    match answer with
    | Answer.Unknown -> AppendOutcome.Unknown
    | Answer.Conflict -> AppendOutcome.Conflict
    | Answer.Unavailable -> raise (StoreUnavailableException "scripted")
    | Answer.Full -> raise (StoreUnavailableException("scripted", IsFull = true))

let private impatient () =
    ReplicaOptions(
        FirstBackoff = options.FirstBackoff,
        MaxBackoff = options.MaxBackoff,
        RoomPatience = TimeSpan.Zero,
        RoomPause = TimeSpan.Zero,
        InlinePayloadBytes = 1
    )

let private compete (rival: Rival) (space: MemorySpace) =
    task {
        if rival <> Rests then
            let! other = openWith Trimmed.often 0L space
            do! Trimmed.written (if rival = Writes then 1 else 12) other
            do! other.replica.StopAsync patience
    }

/// Appends one record. With `lands`, a request with an unknown outcome takes effect just before the rival's work.
let private play (earlier: Answer list) (lands: bool) (rival: Rival) (last: Answer) =
    task {
        let space = MemorySpace()
        let! one = openWith (impatient ()) 0L space
        let name = $"{earlier}, lands: {lands}, {rival}, {last}"
        let isInDoubt = List.contains Answer.Unknown (last :: earlier)

        let lastAttempt (store: unit -> Task<AppendOutcome>) =
            task {
                if lands then
                    do! store () :> Task

                do! compete rival space
                return give last
            }

        one.log.Script [
            for answer in earlier do
                Custom(fun _ -> task { return give answer })
            Custom lastAttempt
        ]

        let appending = append one (partition 1) 1
        let! _ = Task.WhenAny([| appending :> Task |]).WaitAsync patience
        do! one.replica.CatchUpAsync patience
        let stored = (Shard.partition (partition 1) one.replica.Current.State).HighWatermark
        do! one.replica.DisposeAsync()

        if last = Answer.Full && not isInDoubt then
            do! failsWith<StoreUnavailableException> appending
            Expect.equal stored 0L $"a rejected record is not stored: {name}"
        elif rival = WritesAndTrims && isInDoubt then
            Expect.equal stored (if lands then 1L else 0L) $"an append in doubt is not repeated: {name}"
            do! failsWith<TimeoutException> appending
        else
            let! offset = appending
            Expect.equal (offset, stored) (0L, 1L) $"an acknowledged record is stored once: {name}"
    }

let private retried = [ Answer.Unknown; Answer.Conflict; Answer.Unavailable ]

/// Up to two answers after which the broker tries again.
let private beginnings = [
    []
    for first in retried do
        [ first ]

        for second in retried do
            [ first; second ]
]

/// Two replicas draw the same commit ids, as a machine does before and after it is reverted to a snapshot.
let private reverted () =
    task {
        let space = MemorySpace()
        let! before = openWith (ReplicaOptions(Random = Random 1)) 0L space
        let! after = openWith (ReplicaOptions(Random = Random 1)) 0L space
        let! first = append before (partition 0) 3
        let! second = append after (partition 0) 2
        Expect.equal (first, second) (0L, 3L) "offsets"
    }

let tests =
    testList "unknown outcomes" [
        testCaseTask "an entry with our commit id and other events is not ours" reverted

        for name, rival in
            [
                "alone", Rests
                "beside a writer", Writes
                "while the log is trimmed", WritesAndTrims
            ] do
            testCaseTask $"no answers of the store repeat a record or misreport it, {name}" (fun () ->
                task {
                    for earlier, last in List.allPairs beginnings (Answer.Full :: retried) do
                        do! play earlier false rival last

                        if List.contains Answer.Unknown (last :: earlier) then
                            do! play earlier true rival last
                })
    ]
