/// The members of share groups. Tests Groups/Share/ShareRules.fs and Groups/Share/ShareAssignor.fs.
module Tansu.PropertyTests.Domain.ShareHeartbeats

open Expecto
open Tansu.Domain
open Tansu.PropertyTests.Domain.GroupGiven
open Tansu.PropertyTests.Domain.ShareGiven

let private alone () = nothing |> enters "a" [ t ]

let private unchanged epoch =
    ShareAnswered(ShareReply.Beaten(epoch, ValueNone))

let private assigned epoch (partitions: (ShareTopic * int list) list) =
    let byId =
        Map [ for one, numbers in partitions -> one.SharedId, Array.ofList numbers ]

    ShareAnswered(ShareReply.Beaten(epoch, ValueSome byId))

let private replied (reply: GroupReply) (world: World) =
    Expect.equal world.Reply reply "the reply"
    world

let tests =
    testList "heartbeats of a share group" [
        test "return the assignment only to a member that names its topics or has an older epoch" {
            let world = alone ()
            let epoch = epochOf world
            let resting = beat "a" epoch [ t ]
            world |> beats resting |> expectOnly (unchanged epoch)

            world
            |> beats { resting with NamesTopics = true }
            |> expectOnly (assigned epoch [ t, [ 0; 1 ] ])

            let both = world |> enters "b" [ t ] |> replied (assigned (epoch + 1) [ t, [ 1 ] ])
            both |> beats resting |> expectOnly (assigned (epoch + 1) [ t, [ 0 ] ])

            both
            |> leaves "b"
            |> replied (unchanged -1)
            |> beats (beat "a" (epoch + 1) [ t ])
            |> replied (assigned (epoch + 2) [ t, [ 0; 1 ] ])
            |> expectMembers (epoch + 2) [ "a" ]
        }

        test "keep the member's new topics when a broker that is behind looks up the former ones" {
            let world = alone ()
            let epoch = epochOf world + 1

            world
            |> beats { beat "a" (epoch - 1) [ u ] with NamesTopics = true }
            |> replied (assigned epoch [ u, [ 0; 1; 2 ] ])
            |> beats (beat "a" epoch [ t ])
            |> expectOnly (unchanged epoch)
        }

        test "keep the rack until the member names another, which needs no new epoch" {
            let joined = nothing |> beats { beat "a" 0 [ t ] with BeatRackId = "east" }
            let epoch = epochOf joined

            let names (sent: string) (kept: string) world =
                let after = world |> beats { beat "a" epoch [ t ] with BeatRackId = sent }
                Expect.equal ((shareOf after).Sharers["a"].ShareRackId) kept "the rack"
                replied (unchanged epoch) after

            joined
            |> names null "east"
            |> names "west" "west"
            |> names null "west"
            |> ignore
        }

        test "store the member's session again after a rejoin, and when the group's session timeout has changed" {
            let world = alone ()

            for epoch, timeoutMs, host in
                [
                    epochOf world, 45_000, "/127.0.0.1"
                    epochOf world, 50_000, "/127.0.0.2"
                    0, 45_000, "/127.0.0.2"
                ] do
                let session = GroupMember.create "a" null "client" "/127.0.0.2" timeoutMs 0
                let after = world |> beats { beat "a" epoch [ t ] with Beating = session }
                let stored = (groupOf after).Members["a"]
                Expect.equal (stored.SessionTimeoutMs, stored.ClientHost) (timeoutMs, host) $"with epoch {epoch}"
                expectMembers (epochOf world) [ "a" ] after
        }

        test "refuse an unknown member, and an epoch that the group has not reached" {
            let world = alone ()

            for epoch in [ -1; epochOf world ] do
                world
                |> beats (beat "b" epoch [ t ])
                |> expectOnly (GroupRefused UnknownMemberId)

            match (world |> beats (beat "a" (epochOf world + 1) [ t ])).Reply with
            | GroupRefused(FencedMemberEpoch _) -> ()
            | _ -> failtest "not fenced"
        }

        test "admit 200 members by default and 1000 at most, and a full group still serves its own" {
            let limit size = { GroupSettings.Default with MaxSize = size }

            Expect.equal
                (List.map ShareRules.maxSize [ GroupSettings.Default; limit 999; limit 1001; limit 4096 ])
                [ 200; 999; 1000; 1000 ]
                "the limits"

            let full = limited (limit 2) |> enters "a" [ t ] |> enters "b" [ t ]
            let epoch = epochOf full
            full |> enters "c" [ t ] |> expectOnly (GroupRefused GroupMaxSizeReached)
            full |> beats (beat "b" epoch [ t ]) |> expectOnly (unchanged epoch)
            Expect.equal (enters "b" [ t ] full).Reply (assigned epoch [ t, [ 1 ] ]) "a rejoin"
        }

        test "assign no partition that the topic lacks" {
            Expect.equal
                (ShareAssignor.assign 0 2 [| 0; 0 |] [| [| 1; 2 |]; [| 3 |] |])
                [| [| 1 |]; [| 0 |] |]
                "one each"

            Expect.equal (ShareAssignor.assign 0 1 [| 0; 0 |] [| [| 0 |]; [| 1 |] |]) [| [| 0 |]; [| 0 |] |] "shared"
        }

        test "begin each topic with the next member, so that the odd partitions are spread" {
            for partitions in 3..5 do
                for number in 0..5 do
                    let given =
                        ShareAssignor.assign number partitions [| 0; 0; 0 |] (Array.create 3 [||])

                    Expect.contains given[number % 3] 0 $"topic {number} with {partitions} partitions"
        }

        test "give a newcomer its share of the odd partitions of several topics" {
            let topics = [ for number in 1..4 -> topic $"t{number}" number 3 ]

            match (nothing |> enters "a" topics |> enters "b" topics).Reply with
            | ShareAnswered(ShareReply.Beaten(_, ValueSome given)) ->
                Expect.equal (given.Values |> Seq.sumBy Array.length) 6 "half of all"
            | _ -> failtest "no assignment"
        }

        test "give the readers of one partition the same array, as the estimate of memory assumes" {
            let given = ShareAssignor.assign 0 1 [| 0; 0 |] (Array.create 2 [||])
            Expect.isTrue (obj.ReferenceEquals(given[0], given[1])) "one array"
        }
    ]
