/// Running groups whose offsets are reset through a broker that then crashes.
module Tansu.PropertyTests.Handlers.GroupRejoins

open Expecto
open Tansu.Codec
open Tansu.PropertyTests.Handlers.Desk
open Tansu.PropertyTests.Handlers.GroupRig
open Tansu.PropertyTests.Handlers.GroupRequests
open Tansu.PropertyTests.Handlers.GroupPauses

let private reset (node: Node) =
    node.Do(fun desk ->
        let cluster = desk.Broker.Cluster

        let offset: Tansu.Domain.OffsetToCommit = {
            Partition = { TopicId = cluster.Catalog.TopicsByName["t"].Id; Partition = 0 }
            Offset = 5L
            LeaderEpoch = -1
            Metadata = ""
        }

        cluster.ShardOf("g").Groups.AskAsync("g", Tansu.Domain.ResetAndRejoin [| offset |], patience))

/// Runs a test with a new broker, after another has reset a client's group and crashed.
let private afterCrash
    name
    (client: unit -> Client)
    (body: Rig -> Node -> Client -> System.Threading.Tasks.Task<unit>)
    =
    rigTest name (fun rig ->
        task {
            let client = client ()
            let! one = rig.Start()
            let! _ = create one "t" 1
            do! client one false |> expect ErrorCode.None "the first join"
            let! _ = reset one
            one.Kill()
            let! other = rig.Start()
            do! body rig other client
        })

let tests =
    testList "groups after a reset with rejoin" [
        for kind, client in kinds do
            afterCrash $"a {kind} member rejoins at the new offset" client (fun rig node client ->
                task {
                    do! client node true |> expect ErrorCode.UnknownMemberId "the heartbeat"
                    // The brokers' clocks differ by up to 10 s.
                    do! rig.Sleep(seconds 20.0)
                    do! client node false |> expect ErrorCode.None "the join"
                    let! offsets = committed node "g"
                    Expect.equal offsets [ ("t", 0), 5L ] "the offsets"
                })

        afterCrash "a classic group whose members never return becomes empty" (snd kinds.Head) (fun rig node _ ->
            task {
                let! early = commit node (commitRequest "g" "t" [ 0, 1L ])
                do! rig.Sleep(seconds 60.0)
                let! late = commit node (commitRequest "g" "t" [ 0, 1L ])

                Expect.equal
                    (early, late)
                    ([ ErrorCode.UnknownMemberId ], [ ErrorCode.None ])
                    "commits without a member"
            })
    ]
