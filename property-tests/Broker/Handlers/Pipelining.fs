/// Produce and OffsetCommit requests of one connection share commits: they do not wait for each other's write to the
/// store.
module Tansu.PropertyTests.Handlers.Pipelining

open System.Threading
open System.Threading.Tasks
open Expecto
open Tansu.Codec
open Tansu.Codec.Messages
open Tansu.PropertyTests.Handlers.Desk
open Tansu.PropertyTests.Handlers.GroupRequests
open Tansu.PropertyTests.Handlers.TransactionRig
open Tansu.PropertyTests.Replica.ScriptedLog
open Tansu.PropertyTests.Waiting

/// Commits this offset for partition 0 of each topic. Returns the errors.
let private commit (desk: Desk) (topics: string list) (offset: int64) =
    task {
        let request =
            OffsetCommitRequest(
                GroupId = "group",
                Topics = [|
                    for topic in topics do
                        yield! (commitRequest "group" topic [ 0, offset ]).Topics
                |]
            )

        let! response = desk.Ask<_, OffsetCommitResponse>(request, 9)
        return [ for topic in response.Topics -> topic.Partitions[0].ErrorCode ]
    }

let tests =
    testList "pipelining" [
        testCaseTask "five produce requests in flight on one connection share a commit, in their order" (fun () ->
            task {
                let! store, log = scriptedStore "shard-0"
                let! desk = Desk.Open(store = store)
                let! _ = desk.Create("a", 1, [])
                let before = log.Appends
                let gate = TaskCompletionSource()
                log.Script [ After gate.Task ]
                let first = desk.Produce("a", [ 0, batch 1 ])

                untilWithin patience "the first is being stored" (fun () -> log.Appends = before + 1)

                let others = [ for _ in 1..5 -> desk.Produce("a", [ 0, batch 1 ]) ]
                gate.SetResult()
                let! answers = Task.WhenAll(first :: others).WaitAsync patience
                let offsets = [ for answer in answers -> (List.exactlyOne answer).BaseOffset ]
                Expect.equal offsets [ 0L .. 5L ] "in their order"
                Expect.equal (log.Appends - before) 2 "two commits for six requests"
            })

        testCaseTask "an OffsetCommit that has to look for a topic is not overtaken by the next one" (fun () ->
            task {
                let! store, catalog = scriptedStore "catalog"
                let! desk = Desk.Open(store = store)
                let! _ = desk.Create("a", 1, [])
                let gate = TaskCompletionSource()
                catalog.BeforeRead <- fun () -> gate.Task
                let first = commit desk [ "new"; "a" ] 1L

                let second =
                    task {
                        do! desk.UntilNext()
                        return! commit desk [ "a" ] 2L
                    }

                gate.SetResult()
                let! errors = first.WaitAsync patience
                Expect.equal errors [ ErrorCode.UnknownTopicOrPartition; ErrorCode.None ] "the first"
                let! errors = second.WaitAsync patience
                Expect.equal errors [ ErrorCode.None ] "the second"
                let! committed = committedOffset desk false "group" "a" 0
                Expect.equal committed (2L, ErrorCode.None) "the second came later"
            })

        deskTest "a dropped request closes the connection, so that no later response takes its place" (fun desk ->
            task {
                let! _ = desk.Create("a", 1, [])
                desk.HalfClose()

                try
                    let! _ = commit desk [ "a" ] 1L
                    failtest "the connection should close"
                with :? Tansu.Broker.Network.RequestDroppedException ->
                    ()
            })

        deskTest "other requests wait for the replies of those before them" (fun desk ->
            task {
                let pipelined = [
                    for handler in desk.Handlers.All do
                        if handler.IsPipelined then
                            handler.Name
                ]

                Expect.equal pipelined [ "Produce"; "OffsetCommit" ] "all that may not"
            })
    ]
