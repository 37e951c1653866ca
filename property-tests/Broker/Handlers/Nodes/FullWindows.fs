/// For which clients a commit waits, so that their window goes into one entry. Time passes only by hand.
module Tansu.PropertyTests.Handlers.FullWindows

open System
open System.Threading
open System.Threading.Tasks
open Expecto
open Tansu.Adapters.Stores
open Tansu.Domain
open Tansu.Log
open Tansu.PropertyTests.Host
open Tansu.PropertyTests.Replica
open Tansu.PropertyTests.Waiting

let private ms (count: int) = TimeSpan.FromMilliseconds(float count)

let private onObjects (time: ManualTime) =
    ReplicaOptions(TimeProvider = time, DataObjectBytes = 1_000_000, IsShared = false)

/// Has each client send a window after each of ten commits, with a pause before each command. Returns the wait after
/// one more commit.
let private restAfter (options: ManualTime -> ReplicaOptions) commitMs (windows: int list) pauseMs =
    let time = ManualTime()
    let returning = ReturningClients(options time)

    let commands =
        ResizeArray [
            for window in windows do
                yield! List.replicate window (PendingCommand<int, int>(0, Payload.None, CommandChain(), false, 0L))
        ]

    for _ in 0..10 do
        for command in commands do
            time.Advance(ms pauseMs)
            returning.NoteArrival command

        returning.NoteBegun()
        time.Advance(ms commitMs)
        returning.NoteAnswered(commands, ms commitMs)

    returning.Rest()

let private waits = [
    let onDisk time = ReplicaOptions(TimeProvider = time)

    for name, options, commitMs, windows, pauseMs, expectedMs in
        [
            "a window of five is awaited for a quarter of a commit", onObjects, 60, [ 5 ], 1, 15
            "the wait is 25 ms at most", onObjects, 1000, [ 5 ], 1, 25
            "two windows of one are awaited", onObjects, 60, [ 1; 1 ], 1, 15
            "a lone command is not awaited", onObjects, 60, [ 1 ], 1, 0
            "a client that sends at its own pace is not awaited", onObjects, 60, [ 5 ], 10, 0
            "a fast object store never waits", onObjects, 8, [ 5 ], 0, 0
            "a directory or a database never waits", onDisk, 60, [ 5 ], 1, 0
        ] do
        testCase name (fun () -> Expect.equal (restAfter options commitMs windows pauseMs) (ms expectedMs) "the wait")
]

let private joining =
    testCase "a window that is split over two commits joins, and a client that stays away is not awaited" (fun () ->
        let time = ManualTime()
        let one = (Rig.openWith (onObjects time) 1_000_000L (MemorySpace())).Result
        let chain, bytes = CommandChain(), Rig.recordBatch 1 10
        let gates = Array.init 13 (fun _ -> TaskCompletionSource())
        one.log.Script [ for gate in gates -> ScriptedLog.After gate.Task ]
        let replies = ResizeArray<Task>()

        let send count =
            for _ in 1..count do
                let command = Rig.appendCommand (Rig.partition 0) 1 bytes
                let payload = Payload([| ReadOnlyMemory bytes |])
                replies.Add(one.replica.SubmitAsync(command, payload, Timeout.InfiniteTimeSpan, chain))

        let mutable answered = 0

        /// Lets an append take 100 ms. Returns the number of its commands.
        let commit number (before: int) =
            until "the append begins" (fun () -> one.log.Appends = number)
            time.Advance(ms 100)
            gates[number - 1].SetResult()

            // Replies are released from the last to the first.
            Expect.isTrue (replies[before].Wait Rig.patience) "a reply"

            Seq.length (Seq.filter (fun (reply: Task) -> reply.IsCompleted) replies)
            - before

        send 1
        until "the first append begins" (fun () -> one.log.Appends = 1)
        send 4
        let sizes = ResizeArray()

        for number in 1..12 do
            sizes.Add(commit number answered)
            answered <- answered + Seq.last sizes
            send (if number < 12 then Seq.last sizes else 2)

        Expect.sequenceEqual (Seq.skip 9 sizes) [ 5; 5; 5 ] "commands in the last entries"
        Expect.equal one.log.Appends 12 "appends while three commands are awaited"

        until "the wait ends" (fun () ->
            time.Advance(ms 25)
            one.log.Appends = 13)

        Expect.equal (commit 13 answered) 2 "commands after the wait"
        one.replica.DisposeAsync().AsTask().Wait())

let tests = testList "full windows" (joining :: waits)
