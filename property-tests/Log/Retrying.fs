/// The waits, reports and decisions between the attempts of one commit. Tests Appender.cs and Committer.cs.
module Tansu.PropertyTests.Replica.Retrying

open System
open System.Collections.Concurrent
open System.Threading
open System.Threading.Tasks
open Expecto
open Tansu.Adapters.Stores
open Tansu.Domain
open Tansu.Log
open Tansu.PropertyTests.Waiting
open Tansu.PropertyTests.Replica.Rig
open Tansu.PropertyTests.Replica.ScriptedLog

/// An attempt that another broker's entry overtakes.
let private overtakenBy (rival: Member) =
    Custom(fun store ->
        task {
            do! rival.replica.CatchUpAsync patience
            let! _ = append rival (partition 9) 1
            return! store ()
        })

/// Checks the waits in milliseconds, and the lines for the operator, until a record is stored.
let private attempts name (script: Member -> Step list) (waitsMs: int list) (lines: (string * string) list) =
    testCaseTask name (fun () ->
        task {
            let waits, told, space =
                ConcurrentQueue<int>(), ConcurrentQueue<string * string>(), MemorySpace()

            let clock = {
                new TimeProvider() with
                    override _.CreateTimer(callback, state, due, period) =
                        if due > TimeSpan.Zero && due.TotalMilliseconds < 10.0 then
                            waits.Enqueue(int due.TotalMilliseconds)

                        TimeProvider.System.CreateTimer(callback, state, due, period)
            }

            let longest = {
                new Random() with
                    override _.NextDouble() = 1.0
            }

            let options =
                ReplicaOptions(
                    FirstBackoff = TimeSpan.FromMilliseconds 2.0,
                    MaxConflictBackoff = TimeSpan.FromMilliseconds 3.0,
                    MaxBackoff = TimeSpan.FromMilliseconds 5.0,
                    RoomPause = TimeSpan.FromMilliseconds 7.0,
                    RoomPatience = TimeSpan.Zero,
                    TimeProvider = clock,
                    Random = longest,
                    OnNotice = (fun line -> told.Enqueue("notice", line)),
                    OnTrouble = (fun line -> told.Enqueue("trouble", line))
                )

            let! one = openWith options 0L space
            let! rival = openMember space
            one.log.AppendError <- TimeoutException()
            one.log.Script(script rival)

            try
                do! append one (partition 0) 1 :> Task
            with :? StoreUnavailableException ->
                do! append one (partition 0) 1 :> Task

            do! eventually "the operator is told" (fun () -> told.Count >= lines.Length)
            Expect.equal (List.ofSeq waits) waitsMs "the waits"

            for (kind, line), (expectedKind, pattern) in List.zip (List.ofSeq told) lines do
                Expect.equal kind expectedKind line
                Expect.isMatch line pattern "the line"
        })

let private afterFreeze (hasRival: bool, isFrozen: bool, hasRecords: bool) =
    task {
        let space, clock, gate =
            MemorySpace(), StoreClock TimeProvider.System, TaskCompletionSource()

        let report (lead: TimeSpan) =
            clock.Report(clock.GetTimestamp(), DateTimeOffset.UtcNow + lead) |> ignore

        report TimeSpan.Zero
        let! rival = openMember space
        let! one = openWith (ReplicaOptions(StoreClock = clock)) 0L space
        let! _ = append rival (partition 9) 1
        do! one.replica.CatchUpAsync patience
        one.log.Script [ After gate.Task ]
        let earlier = append one (partition 0) 1
        do! eventually "an append is under way" (fun () -> one.log.Appends = 1)

        let command: Task =
            if hasRecords then
                append one (partition 1) 1
            else
                one.replica.SubmitAsync(ShardCommand.CollectObjects 5L, Payload.None, patience)

        if hasRival then
            do! append rival (partition 9) 1 :> Task

        if isFrozen then
            report (TimeSpan.FromHours 1.0)

        gate.SetResult()
        let! _ = earlier

        if hasRival && isFrozen && not hasRecords then
            do! failsWith<TimeoutException> command
            Expect.stringContains command.Exception.InnerException.Message "was suspended" "the reason"
            Expect.equal one.replica.Current.State.ObjectsCollectedBeforeMs 0L "the command has no effect"
        else
            do! command
    }

let tests =
    testList "retrying" [
        let failed = "trouble", "^cannot append entry 1 .* retrying"

        attempts "a failing store is asked ever more slowly" (fun _ -> List.replicate 3 Unavailable) [ 2; 4; 5 ] [
            failed
            failed
            failed
        ]

        attempts "a lost race has only short waits" (overtakenBy >> List.replicate 3) [ 2; 3; 3 ] []

        attempts
            "only an unknown outcome is reported with the store's last error"
            (fun _ -> [ LostAndUnknown; Custom(fun _ -> task { return AppendOutcome.Conflict }) ]) [ 2; 4 ] [
                "trouble", @"did not confirm .* shard-0 .*\]; retrying"
                "trouble", "did not confirm .* shard-0; retrying"
            ]

        attempts "a full store gets a pause, and its recovery is a notice" (fun _ -> [ Full ]) [ 7 ] [
            "notice", "full"
            "notice", "free space again"
        ]

        testCaseTask "a freeze times out the commands without records, if another broker has written since" (fun () ->
            task {
                for hasRival, (isFrozen, hasRecords) in
                    List.allPairs [ false; true ] (List.allPairs [ false; true ] [ false; true ]) do
                    do! afterFreeze (hasRival, isFrozen, hasRecords)
            })

        testCaseTask "a large payload that has lost a race is uploaded, if the store has data objects" (fun () ->
            task {
                let bytes = (recordBatch 1 10).Length

                for objectBytes, smallBytes, isUploaded in [ 1000, bytes - 1, true; 1000, bytes, false; 0, 0, false ] do
                    let space = MemorySpace()
                    let! rival = openMember space

                    let! one =
                        openWith (ReplicaOptions(DataObjectBytes = objectBytes, SmallEntryBytes = smallBytes)) 0L space

                    one.log.Script [ overtakenBy rival ]
                    let! _ = append one (partition 0) 1

                    let source =
                        (Shard.partition (partition 0) one.replica.Current.State).Chunks[0].Source

                    Expect.equal source.IsDataObject isUploaded $"objects of {objectBytes}, entries of {smallBytes}"
            })

        testCaseTask "a head may have exactly the longest length" (fun () ->
            task {
                let! first = openMember (MemorySpace())
                let! _ = append first (partition 0) 1
                let! heads = first.log.Inner.ReadHeadsAsync(0L, 1, CancellationToken.None)
                let length = heads[0].Head.Length
                let! exact = openWith (ReplicaOptions(MaxHeadBytes = length)) 0L (MemorySpace())
                let! _ = append exact (partition 0) 1
                let! tight = openWith (ReplicaOptions(MaxHeadBytes = length - 1)) 0L (MemorySpace())
                do! failsWith<EntryTooLargeException>(append tight (partition 0) 1)
            })
    ]
