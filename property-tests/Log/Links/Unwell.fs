/// A broker that is unwell or out of reach: when it counts as such, and what the others do without it.
module Tansu.PropertyTests.Replica.Unwell

open System
open System.Threading.Tasks
open Expecto
open Tansu.Adapters.Links
open Tansu.Domain
open Tansu.Domain.Writers
open Tansu.Engine.Compaction
open Tansu.Engine.Health
open Tansu.Log
open Tansu.PropertyTests.Replica.LinkRig
open Tansu.PropertyTests.Replica.Rig
open Tansu.PropertyTests.Replica.ScriptedLog
open Tansu.PropertyTests.Waiting

let private seconds (count: float) = TimeSpan.FromSeconds count

let private hoursAhead timeMs =
    round (DateTimeOffset.FromUnixTimeMilliseconds timeMs - DateTimeOffset.UtcNow).TotalHours

let private probed (atSeconds: float) count outcome (fitness: Fitness) =
    List.foldBack (Fitness.after (seconds atSeconds)) (List.replicate count outcome) fitness

/// Runs a test with a writer and a second broker, which has this patience with the writer.
let private withTwo name writerPatience (body: Member * Links -> Member * Links -> Task<unit>) =
    testCaseTask name (fun () ->
        task {
            use fleet = new Fleet()
            let! writer = fleet.Join()
            fleet.WriterPatience <- writerPatience
            let! second = fleet.Join()
            do! body writer second
        })

let tests =
    testList "an unwell broker" [
        testCase "has had four worse probes in a row, and needs twice the proof after a quick relapse"
        <| fun () ->
            let doubted = Unchecked.defaultof<Fitness> |> probed 0.0 3 ProbeOutcome.Worse

            for other in [ ProbeOutcome.AsGood; ProbeOutcome.BothFailed ] do
                Expect.isFalse
                    (doubted |> probed 0.0 1 other |> probed 0.0 3 ProbeOutcome.Worse).IsUnwell
                    "not in a row"

            let unwell = doubted |> probed 0.0 1 ProbeOutcome.Worse
            Expect.isTrue (probed 0.0 99 ProbeOutcome.BothFailed unwell).IsUnwell "an outage is no recovery"
            let recovered = probed 10.0 4 ProbeOutcome.AsGood unwell

            let proofAt time =
                (probed time 4 ProbeOutcome.Worse recovered).ProbesToRecover

            Expect.equal (recovered.IsUnwell, proofAt 20.0, proofAt 400.0) (false, 8, 4) "good probes"

        testCaseTask "whose clock is frozen dates entries only as far as a peer and the store agree" (fun () ->
            task {
                use fleet = new Fleet()
                let storeClock = Tansu.Adapters.Stores.StoreClock TimeProvider.System
                let peerClock = Tansu.PropertyTests.Clocks.ShiftedTime TimeSpan.Zero
                use frozen = new Disruptions(TimeProvider.System)
                use ofPeer = new Disruptions(peerClock)
                let! writer, _ = fleet.Join(disruptions = frozen, storeClock = storeClock)
                let! peer, _ = fleet.Join(disruptions = ofPeer)

                peerClock.Ahead <- TimeSpan.FromHours 30.0
                do! eventually "the peer reports its jump" (fun () -> hoursAhead frozen.PeerTimeMs = 30.0)

                for storeHours, expected in [ 0.0, 0.0; 20.0, 20.0; 1000.0, 30.0 ] do
                    storeClock.Report(storeClock.GetTimestamp(), DateTimeOffset.UtcNow.AddHours storeHours)
                    |> ignore

                    let! _ = append peer (partition 0) 1
                    Expect.equal (hoursAhead writer.replica.Current.TimeMs) expected "the entry's lead in hours"
            })

        testCaseTask "whose clock is frozen asks the store for the time when a paused peer resumes" (fun () ->
            task {
                use fleet = new Fleet()
                let storeClock = Tansu.Adapters.Stores.StoreClock TimeProvider.System
                let trueTime = Tansu.PropertyTests.Clocks.ShiftedTime TimeSpan.Zero
                use frozen = new Disruptions(TimeProvider.System)
                use paused = new Disruptions(trueTime)
                let! writer, _ = fleet.Join(disruptions = frozen, storeClock = storeClock)
                let! peer, _ = fleet.Join(disruptions = paused)

                writer.log.BeforeRead <-
                    fun () -> Task.FromResult(storeClock.Report(storeClock.GetTimestamp(), trueTime.GetUtcNow()))

                // The first reading is always reported. Both clocks then advance, so the peer sees no jump.
                paused.NowMs() |> ignore
                trueTime.Passed <- TimeSpan.FromHours 30.0
                do! eventually "the peer reports its time" (fun () -> hoursAhead frozen.PeerTimeMs = 30.0)
                let! _ = append peer (partition 0) 1
                Expect.isTrue writer.replica.IsWriter "the frozen broker has written the entry"
                Expect.equal (hoursAhead writer.replica.Current.TimeMs) 30.0 "the entry's lead in hours"
            })

        withTwo "is suspected after two late answers, and again soon after one witness was no quicker" patience
        <| fun (_, links) _ ->
            task {
                let way = StoreWay("writes", null, true, links.Peers, links.Time)

                let isDoubtedAfter (times: float list) =
                    for took in times do
                        way.OnSent()
                        way.OnAnswered(seconds took, 0L)

                    way.UntilDoubt().HasValue

                Expect.isFalse (isDoubtedAfter [ 0.05; 0.9; 0.05; 0.9 ]) "a tail"
                Expect.isTrue (isDoubtedAfter [ 0.5; 0.5 ]) "slow"
                way.Accept()
                Expect.isFalse (isDoubtedAfter [ 0.5; 0.5 ]) "slow for all"
                links.Time.Advance(seconds 1.0)
                Expect.isTrue (isDoubtedAfter [ 0.5; 0.5 ]) "the witness may have met the tail"
            }

        withTwo "loses its log, its open calls and its jobs of merging at once" (patience * 10.0)
        <| fun (writer, writerLinks) (second, links) ->
            task {
                let never = TaskCompletionSource<ReadOnlyMemory<byte>>()
                writer.log.Script [ After never.Task ]
                writerLinks.Peers.Serve("stuck", fun _ _ -> never.Task)
                let peer = Seq.exactlyOne links.Peers.Linked

                let call =
                    links.Peers.CallAsync(peer, "stuck", ReadOnlyMemory.Empty, patience * 10.0)

                let reply = append second (partition 0) 1
                do! eventually "forwarded" (fun () -> second.replica.Measures.Forwarded = 1L)
                writerLinks.Peers.IsUnwell <- true
                let! offset = reply
                Expect.equal (offset, second.replica.IsWriter) (0L, true) "taken over"
                do! failsWith<LinkException>(call.WaitAsync patience)
                Expect.isEmpty (MergeLinks.HelpersOf(links.Peers, 0, patience)) "helpers"
                writerLinks.Peers.IsUnwell <- false
                do! eventually "a helper again" (fun () -> MergeLinks.HelpersOf(links.Peers, 0, patience).Count = 1)
            }

        withTwo "is passed over as writer although each client gives up sooner" (seconds 0.5)
        <| fun (writer, _) (second, _) ->
            task {
                writer.log.Script [ After(TaskCompletionSource().Task) ]
                let bytes = recordBatch 1 10

                let command, payload =
                    appendCommand (partition 0) 1 bytes, Payload [| ReadOnlyMemory bytes |]

                for _ in 1..100 do
                    if not second.replica.IsWriter then
                        second.replica.SubmitAsync(command, payload, seconds 0.1) |> ignore
                        do! Task.Delay(seconds 0.2)

                Expect.isTrue second.replica.IsWriter "taken over"
            }

        withTwo "whose address refuses gets turns, and is named in the log, once it has written again" patience
        <| fun (_, links) (_, refusing) ->
            task {
                let id, company = refusing.Peers.Self.Id, Company(links.Peers, 8192)
                refusing.Peers.Dispose()
                do! eventually "gone" (fun () -> List.contains PeerChange.Gone links.Changes)
                links.Time.Advance(seconds 5.0)

                let turnsAfterEntry (maxAge: float) =
                    company.TryNote(1L, id) |> ignore
                    links.Peers.NoteEntry(id, seconds maxAge)
                    company.IsThere 10L, company.IsThere 1000L

                Expect.equal (turnsAfterEntry 60.0) (true, false) "the entry may be older than the broker's death"
                Expect.equal (turnsAfterEntry 1.0) (true, true) "the broker is alive"

                do!
                    eventually "told" (fun () ->
                        links.Time.Advance(seconds 1.0)
                        links.Peers.Meet refusing.Address
                        links.Notices |> List.exists _.Contains("cannot connect to the broker"))
            }
    ]
