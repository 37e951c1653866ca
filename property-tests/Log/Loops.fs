/// For which consumers and transactional producers the next commit of a busy log waits. Time passes only by hand.
module Tansu.PropertyTests.Replica.Loops

open System
open Expecto
open Tansu.Domain
open Tansu.Log
open Tansu.PropertyTests.Host

let private commit memberId =
    let offsets: GroupCommit = {
        MemberId = memberId
        InstanceId = null
        Generation = 1
        Broker = 1L
        KnownCommitEntry = 0L
        Offsets = [||]
    }

    AskGroup("group", CommitOffsets offsets)

let private acknowledge =
    AskGroup("group", AskShare(ShareCommand.Settle(Rig.partition 0, Guid.Empty, 1L, [])))

let private addition: TransactionAddition = {
    ProducerId = 7L
    ProducerEpoch = 0s
    Partitions = [||]
    Groups = [||]
    BumpsEpoch = false
}

let private add = AskTransaction("id", AddToTransaction addition)
let private produce = AppendInTransaction("id", addition, [||])

let private finish =
    let ending: TransactionToEnd = {
        Shard = 0
        ProducerId = 7L
        ProducerEpoch = 0s
        Number = 1L
        IsCommit = true
        BumpsEpoch = false
        NextProducerId = -1L
        Marker = Unchecked.defaultof<_>
    }

    AskTransaction("id", EndTransaction ending)

/// Repeats commands, each after a pause in milliseconds. Returns which of the last ones were awaited.
let private awaited isBusy (loop: (int * ShardCommand) list) =
    let time, usual = ManualTime(), TimeSpan.FromMilliseconds 100.0

    let returning =
        ReturningClients(ReplicaOptions(TimeProvider = time, DataObjectBytes = 1))

    let pending command chain =
        PendingCommand<ShardCommand, int>(command, Payload.None, chain, false, 0L)

    let send (pauseMs: int, command) =
        let isAwaited = returning.Rest() > TimeSpan.Zero
        time.Advance(TimeSpan.FromMilliseconds(float pauseMs))
        returning.NoteArrival(pending command null)
        Expect.equal (returning.Rest()) TimeSpan.Zero "the wait ends with the command"
        returning.NoteBegun()
        time.Advance usual

        if isBusy then
            returning.NoteArrival(pending (AppendBatches [||]) (CommandChain()))

        returning.NoteAnswered(ResizeArray [ pending command null ], usual)
        isAwaited

    List.last [ for _ in 1..8 -> List.map send loop ]

let tests =
    testList "loops" [
        for name, loop, expected in
            [
                "offset commits are awaited", [ 1, commit "a" ], [ true ]
                "so are those of a distant client", [ 20, commit "a" ], [ true ]
                "share acknowledgements are awaited", [ 1, acknowledge ], [ true ]
                "a consumer that pauses is not awaited", [ 30, commit "a" ], [ false ]
                "members that take turns are not awaited", [ 1, commit "a"; 1, commit "b" ], [ false; false ]
                "all steps of a transaction are awaited", [ 1, add; 1, produce; 1, finish ], [ true; true; true ]
                "a step after a pause is not awaited", [ 500, add; 1, produce; 1, finish ], [ false; true; true ]
                "further records are not a step", [ 1, produce ], [ false ]
                "maintenance is not awaited", [ 1, ForgetExpired ], [ false ]
            ] do
            testCase name (fun () ->
                Expect.equal (awaited true loop) expected "on a busy log"
                Expect.allEqual (awaited false loop) false "on a quiet log")
    ]
