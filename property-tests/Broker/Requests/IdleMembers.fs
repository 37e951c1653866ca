/// Members that keep committing the same offset, as Java's consumer does while it is idle.
module Tansu.PropertyTests.Host.IdleMembers

open System.Threading.Tasks
open Expecto
open Tansu.Codec
open Tansu.PropertyTests.Handlers.GroupRequests
open Tansu.PropertyTests.Handlers.GroupRig

let private commits (consumer: Consumer) node offset expected =
    task {
        let! error = consumer.TryCommit(node, "t", 0, offset)
        Expect.equal error expected $"the commit of {offset}"
    }

let private expectCommitted node offset =
    task {
        let! offsets = committed node "g"
        Expect.equal offsets [ ("t", 0), offset ] "committed"
    }

/// Runs a test with a member that is idle at offset 5 on the first of two brokers.
let private idleTest name (body: Rig -> Consumer -> Node -> Node -> Task<unit>) =
    ordersTest 5 name (fun rig ->
        task {
            let! home = rig.Start()
            let! _ = create home "t" 1

            let consumer =
                Consumer("g", change = fun request -> request.SessionTimeoutMs <- 45_000)

            do! gather rig [ consumer, home ]
            do! commits consumer home 5L ErrorCode.None
            do! commits consumer home 5L ErrorCode.None
            let! other = rig.Start()
            do! body rig consumer home other
        })

let tests =
    testList "an idle member" [
        idleTest "stays alive by its commits, and writes only signs of life" (fun rig consumer home _ ->
            task {
                let! before = rig.Entries()

                for _ in 1..55 do
                    do! rig.Sleep(seconds 1.0)
                    do! commits consumer home 5L ErrorCode.None

                let! after = rig.Entries()
                Expect.isLessThanOrEqual (after - before) 4 "an entry per third of the session"
            })

        idleTest "is rejected after another broker has removed it" (fun _ consumer home other ->
            task {
                do! consumer.Leave other
                do! commits consumer home 5L ErrorCode.UnknownMemberId
            })

        idleTest "moves to another broker without an error" (fun _ consumer _ other ->
            task {
                do! commits consumer other 5L ErrorCode.None
                do! commits consumer other 6L ErrorCode.None
            })

        idleTest "gets no acknowledgement from an outdated state" (fun _ consumer home other ->
            task {
                for node, offset in [ other, 7L; home, 5L ] do
                    let! _ = consumer.TryCommit(node, "t", 0, offset)
                    do! commits consumer node offset ErrorCode.None
                    do! expectCommitted other offset
            })

        idleTest "commits a new offset at a new broker without an error" (fun _ consumer home other ->
            task {
                do! commits consumer other 6L ErrorCode.None
                do! expectCommitted home 6L
            })
    ]
