/// Share groups at linked brokers: one broker holds a partition's locks, and the others ask it.
module Tansu.PropertyTests.Replica.LinkedShares

open System
open System.Threading.Tasks
open Expecto
open Tansu.Adapters.Links
open Tansu.Log
open Tansu.Engine.Shares
open Tansu.Domain
open Tansu.PropertyTests.Replica.LinkRig
open Tansu.PropertyTests.Replica.Rig
open Tansu.PropertyTests.Waiting

let private key = partition 0

/// A broker with one member of the group `g`, which reads a partition of ten records.
type private Worker(one: Member, links: Links, memberId: string) =
    let shares =
        ShareCoordinator(
            ShareOptions(
                HolderId = links.Peers.Self.Id,
                NodeId = 0,
                Peers = links.Peers,
                ReplicaOf = (fun _ -> one.replica),
                SettingsOf = (fun _ -> ShareSettings.ofConfigs Map.empty),
                IsShared = true,
                StoreTimeout = patience,
                TimeProvider = links.Time
            )
        )

    member _.Shares = shares
    member _.Links = links
    member _.Member = one

    /// The timestamp at which the member's fetch began.
    member val AskedAt = Int64.MaxValue with get, set

    member this.BeginFetch() =
        this.AskedAt <- TimeProvider.System.GetTimestamp()
        Task.Delay 1

    member this.Acquire(most: int) =
        let wish = { WishedFrom = 0L; WishedBelow = 10L; MostRecords = most; BatchRestFrom = -1L }
        shares.AskAsync(ShareAsk("g", memberId, key, Wish = Nullable wish, AskedAt = this.AskedAt))

    /// Acquires records, and checks the first offset, last offset and delivery count of each range.
    member this.Expect(most: int, expected: (int * int * int) list, message: string) =
        task {
            let! answer = this.Acquire most

            let acquired = [
                for range in answer.Acquired -> int range.First, int range.Last, int range.Deliveries
            ]

            Expect.equal (answer.Outcome, acquired) (ShareOutcome.Done, expected) message
        }

    member _.Acknowledge(first: int, last: int, verdict: AcknowledgeType, expected: ShareOutcome) =
        task {
            let one = { FirstAcknowledged = int64 first; LastAcknowledged = int64 last; Verdict = verdict }

            let! answer =
                shares.AskAsync(ShareAsk("g", memberId, key, Acknowledgements = [| one |]))

            Expect.equal answer.Outcome expected $"{verdict} from {first} to {last}"
        }

let private submit (one: Member) (command: ShareCommand) =
    one.replica.SubmitAsync(AskGroup("g", AskShare command), Payload.None, patience) :> Task

/// Runs a test with the holder, whose member has locked offsets 0 and 1, and another broker with 2 to 4. One of the two
/// is the log's writer.
let private fleetTest name (holderWrites: bool) (body: Fleet -> Worker -> Worker -> Task<unit>) =
    testCaseTask name (fun () ->
        task {
            use fleet = new Fleet()
            let! first, firstLinks = fleet.Join()
            let! second, secondLinks = fleet.Join()

            let writer, follower =
                Worker(first, firstLinks, "a"), Worker(second, secondLinks, "b")

            let holder, other = if holderWrites then writer, follower else follower, writer
            do! submit first (ShareCommand.SetOffsets [| { OffsetOf = key; StartsAt = 0L } |])
            do! second.replica.CatchUpAsync patience
            do! holder.Expect(2, [ 0, 1, 1 ], "at the holder")
            do! second.replica.CatchUpAsync patience
            do! other.Expect(3, [ 2, 4, 1 ], "over the link")
            do! body fleet holder other
        })

let private linkedTest name body = fleetTest name true (fun _ -> body)

/// A broker without links takes the partition over, and its member accepts all records.
let private finishElsewhere (fleet: Fleet) (holder: Worker) =
    task {
        let! stranger = openMember fleet.Space
        let id, held = Guid.NewGuid(), holder.Shares.Find("g", key).Holder.Value
        do! submit stranger (ShareCommand.Take(key, id, 2, held.HeardAtEntry, Absent.Offset))
        let since = stranger.replica.Current.EntryNumber
        do! submit stranger (ShareCommand.Settle(key, id, since, [ ShareRange.finished 0L 9L ]))
    }

let private expectNotHolder (worker: Worker) =
    task {
        let! answer = worker.Acquire 10
        Expect.equal (answer.Outcome, answer.Acquired) (ShareOutcome.NotHolder, []) "no accepted record is handed out"
    }

let private kill (victim: Worker) (witness: Worker) =
    victim.Links.Peers.Dispose()
    eventually "gone" (fun () -> List.contains PeerChange.Gone witness.Links.Changes)

let tests =
    testList "share groups at linked brokers" [
        linkedTest "members at all brokers share the locks of one holder" (fun holder other ->
            task {
                do! other.Acknowledge(0, 0, AcknowledgeType.Accept, ShareOutcome.LockLost)
                do! other.Acknowledge(2, 2, AcknowledgeType.Accept, ShareOutcome.Done)
                do! other.Acknowledge(3, 3, AcknowledgeType.Release, ShareOutcome.Done)
                do! holder.Expect(2, [ 3, 3, 2; 5, 5, 1 ], "the released record")
                let! _ = other.Shares.AskAsync(ShareAsk("g", "b", key, ReleasesAll = true))
                do! holder.Expect(1, [ 4, 4, 2 ], "after the session's end")
            })

        for holderWrites in [ true; false ] do
            let role = if holderWrites then "writes" else "follows"

            fleetTest
                $"a fetch needs one commit or one read, at a holder that {role}"
                holderWrites
                (fun _ holder other ->
                    task {
                        let reads () =
                            holder.Member.log.Reads + other.Member.log.Reads

                        for worker, locked, next in [ holder, 0, 5; other, 2, 7 ] do
                            let before = reads ()
                            do! worker.BeginFetch()
                            do! worker.Acknowledge(locked, locked, AcknowledgeType.Accept, ShareOutcome.Done)
                            do! worker.Expect(1, [ next, next, 1 ], "after an acknowledgement")
                            Expect.equal (reads ()) before "its commit has shown the end"
                            do! worker.BeginFetch()
                            do! worker.Expect(1, [ next + 1, next + 1, 1 ], "without an acknowledgement")
                            Expect.equal (reads ()) (before + 1) "one look at the log"

                        let before = reads ()
                        do! other.Expect(1, [ 9, 9, 1 ], "more records for the same fetch")
                        Expect.equal (reads ()) before "no second look"
                    })

        fleetTest "a pushed entry does not prove that a holder still is one" false (fun fleet holder other ->
            task {
                // A message may be under way for any time, so the holder cannot tell that this one came at once.
                do! holder.BeginFetch()
                let! _ = append other.Member (partition 1) 1
                let pushed = other.Member.replica.Current.EntryNumber
                do! eventually "pushed" (fun () -> holder.Member.replica.Current.EntryNumber = pushed)
                do! finishElsewhere fleet holder
                do! expectNotHolder holder
            })

        fleetTest "a holder does not compare its clock with that of the member's broker" true (fun fleet holder other ->
            task {
                // To a suspended holder, its last commit seems younger than a fetch that began long after it.
                do! other.BeginFetch()
                let! _ = append holder.Member (partition 1) 1
                do! finishElsewhere fleet holder
                do! expectNotHolder other
            })

        linkedTest "a member that has moved gets its records again, and keeps them" (fun holder other ->
            task {
                let moved = Worker(other.Member, other.Links, "a")
                do! moved.Expect(2, [ 0, 1, 1 ], "at once, and as the same delivery")
                let! _ = holder.Shares.AskAsync(ShareAsk("g", "a", key, ReleasesAll = true))
                do! moved.Acknowledge(0, 1, AcknowledgeType.Accept, ShareOutcome.Done)
            })

        linkedTest "every broker knows that a member has a record for the last time" (fun holder other ->
            task {
                for count in 2..5 do
                    do! holder.Acknowledge(0, 0, AcknowledgeType.Release, ShareOutcome.Done)
                    do! holder.Expect(1, [ 0, 0, count ], "again")

                    for memberId, expected in [ "a", count / 5; "b", 0 ] do
                        let! counted =
                            other.Shares.CountLastChancesAsync(ShareAsk("g", memberId, partition 1))

                        Expect.equal counted expected $"of {memberId}, at delivery {count}"
            })

        linkedTest "another broker takes over from an unwell holder, although it is linked" (fun holder other ->
            task {
                holder.Links.Peers.IsUnwell <- true
                do! eventually "told" (fun () -> other.Links.Peers.Linked[0].IsUnwell)
                do! other.Expect(10, [ 0, 9, 1 ], "at once")
            })

        linkedTest "another broker takes over from a killed holder at once" (fun holder other ->
            task {
                do! other.Acknowledge(2, 2, AcknowledgeType.Accept, ShareOutcome.Done)
                do! kill holder other
                do! other.Acknowledge(3, 3, AcknowledgeType.Accept, ShareOutcome.NotHolder)
                do! other.Expect(10, [ 0, 1, 1; 3, 9, 1 ], "all but the accepted record")
            })

        linkedTest "the holder releases the records of a member whose broker is killed" (fun holder other ->
            task {
                do! holder.Shares.SkipTimeAsync TimeSpan.Zero
                do! holder.Expect(1, [ 5, 5, 1 ], "while the broker lives")
                do! kill other holder
                do! holder.Shares.SkipTimeAsync TimeSpan.Zero
                do! holder.Expect(4, [ 2, 4, 2; 6, 6, 1 ], "long before the locks run out")
            })
    ]
