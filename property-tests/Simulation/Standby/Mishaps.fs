namespace Tansu.PropertyTests.Simulation

open System.Threading.Tasks
open Tansu.Domain

/// Actions of an operator that Tansu is not told about: copies, restored snapshots, emptied stores and missing flags.
[<Sealed>]
type Mishaps(pair: Pair, operator: PairOperator, groups: PairGroups, deletions: PairDeletions) =
    let findings, settings, random =
        pair.Findings, pair.World.Settings, pair.World.Scheduler.Random

    let announce (what: string) =
        findings.Note $"mishap: {what}"
        findings.Count what

    let restart flags (broker: PairBroker) =
        broker.Flags <- flags
        broker.Restart()

    /// Waits until the standby has a recovery point from after the call.
    let awaitRound () =
        let laterMs = pair.Source.Bucket.Now.ToUnixTimeMilliseconds() + 6000L

        operator.Until "the standby follows" (fun () ->
            Array.forall operator.IsAtSource operator.Brokers
            && pair.Standby.Roles[0] = StoreRole.Following
            && pair.Standby.Cut.CutMs > laterMs)

    /// Replaces the content of a store while all processes are down.
    let restore (site: Site) (snapshot: VolumeSnapshot) =
        task {
            operator.Brokers |> Array.iter (restart (Some [||]))
            operator.Tools |> Seq.iter pair.World.Scheduler.Kill

            // Restoring a store to its present content ends the late writes to it.
            pair.Given |> Array.iter (fun one -> one.Restore(one.Snapshot()))
            site.Restore snapshot
            do! operator.Rest 10.0
            operator.Brokers |> Array.iter (restart None)
        }

    /// Replaces the content of a store under running brokers, after an outage that outlasts all late writes.
    let rollBack (site: Site) (snapshot: VolumeSnapshot) =
        task {
            pair.World.IsHealed <- true
            operator.Tools |> Seq.iter pair.World.Scheduler.Kill
            operator.Brokers |> Array.iter (_.Process >> pair.World.Scheduler.Resume)
            site.IsAway <- true
            do! Task.Delay(System.TimeSpan.FromSeconds 125.0, site.Bucket.Process.Time)
            site.Restore snapshot
            site.IsAway <- false
        }

    /// Runs a broker on a copy of one store, with production's other store as its standby, during the next move.
    let runCopy (original: Site) (other: Site) (isPromoted: bool) (move: unit -> Task<unit>) =
        task {
            let copy = pair.Copy original

            if isPromoted then
                do! operator.Promote copy () :> Task

            let staging = PairBroker(settings.Brokers + 1, pair, Flags = Some [| copy; other |])
            staging.Start()
            do! awaitRound ()
            do! move ()
            copy.IsAway <- random.Next 2 = 0
            staging.Restart()
            do! operator.Rest 15.0
            restart (Some [||]) staging
        }

    let noteBlindTableWrite (source: Site) (key: string) (_: byte[]) =
        let isBlind (broker: PairBroker) =
            operator.IsAtSource broker
            && not broker.Engine.Standby.Status.PausesTables
            && not (isNull broker.Engine.Standby.Status.Failure)

        if pair.IsRewound && source.IsOpen && Array.exists isBlind operator.Brokers then
            findings.Note $"{key} is written without a comparison of the stores"
            pair.MayLackTableRows <- true

    /// The standby must stay untouched beside an older source, until the operator promotes it.
    let rewindSource (isRunning: bool) (source: Site) (standby: Site) =
        task {
            let snapshot, known = source.Snapshot(), source.Readable
            do! awaitRound ()

            do!
                operator.Until "the standby has newer records" (fun () ->
                    not (List.except known standby.Readable).IsEmpty)

            let mutable ends = Array.copy standby.Ends
            groups.OnFailover()
            pair.IsRewound <- true

            if isRunning then
                do! rollBack source snapshot
                ends <- Array.copy standby.Ends
            else
                do! restore source snapshot

            pair.World.Lake.OnStored <- noteBlindTableWrite source
            do! operator.Rest 60.0

            if standby.Ends <> ends then
                findings.Violation $"the restored {source.Url} writes to its newer standby"

            do! operator.Insist $"{standby.Url} is promoted" (operator.Promote standby)
            do! operator.ReplaceOld()
            pair.IsRewound <- false
        }

    /// Promoting a detached standby must leave production alone.
    let detach (standby: Site) =
        let request (connection: PairConnection) =
            connection.Broker.Run(connection.Client, (fun engine -> task { do! engine.RecordedStandby.DetachAsync() }))

        task {
            do! operator.Insist "the standby is detached" (operator.Ask request)
            announce "standbys detached"
            pair.Replace standby
            do! operator.Promote standby () :> Task
        }

    /// An erasure by brokers without `--standby-store` must report the standby.
    let forgetFlag () =
        task {
            operator.Brokers |> Array.iter (restart (Some [| pair.Source |]))
            do! operator.Rest 40.0
            do! Task.WhenAny(operator.Ask deletions.Erase (), operator.Rest 120.0) :> Task

            if random.Next 2 = 0 then
                do! detach pair.Standby

            operator.Brokers |> Array.iter (restart None)
        }

    /// Lets one mishap happen during or instead of the operator's next move.
    member _.Around(move: unit -> Task<unit>) =
        task {
            do! awaitRound ()
            let source, standby = pair.Source, pair.Standby

            match random.Next 7 with
            | 0 ->
                announce "clones of the source"
                do! runCopy source standby false move
            | 1 ->
                announce "copies of the standby"
                do! runCopy standby source (random.Next 3 > 0) move
            | 2 ->
                announce "sources restored from a snapshot"
                do! rewindSource false source standby
            | 3 ->
                announce "standbys restored from a snapshot"
                let snapshot = standby.Snapshot()
                do! awaitRound ()
                do! restore standby snapshot
            | 4 ->
                announce "standbys emptied"
                do! restore standby VolumeSnapshot.Empty
            | 5 ->
                announce "sources rolled back under their brokers"
                do! rewindSource true source standby
            | _ ->
                announce "forgotten flags"
                do! forgetFlag ()
        }
