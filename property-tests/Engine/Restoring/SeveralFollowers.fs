/// Brokers without inter-broker connections all replicate to the standby, so each may audit it with an outdated state.
module Tansu.PropertyTests.Restoring.SeveralFollowers

open System
open System.Threading.Tasks
open Expecto
open Tansu.Adapters.Stores
open Tansu.Engine
open Tansu.Engine.Housekeeping
open Tansu.Engine.Standby
open Tansu.PropertyTests.Restoring.World
open Tansu.PropertyTests.Stores.Helpers

/// Runs a test with a session that has copied one data object, and then runs no more rounds.
let private withIdleSession name (act: World -> Broker -> StandbySession -> unit) =
    testCase name (fun () ->
        use world = new World(false, isShared = true)
        use source = new Broker(world, "source")
        source.KeepHistory 0L
        source.Create("t", 1, [])
        source.Produce(source.Topic "t", 0, 1uy, String('x', 3000))

        Standbys.withSession world "source" "standby" source (fun idle ->
            finish (idle.Follower.CatchUpAsync none)
            act world source idle))

let private audit (world: World) source (session: StandbySession) (progress: FollowProgress) =
    let driver = {
        new IAuditedFollower with
            member _.Session = session
            member _.CatchUpAsync() = Task.FromResult session
            member _.RebaseAsync() = failtest "the logs need no new base"
            member _.WithoutSessionAsync _ = failtest "the logs need no reset"
    }

    let cluster, options = Standbys.followed source, session.Follower.Scope.Options

    let audit =
        StandbyAudit(driver, cluster, world.Place "standby", progress, options, none, FirstPause = TimeSpan.Zero)

    audit.Followed <- session
    finish (audit.VerifyAsync(AuditDepth.Inventory, null))

let private sweptObject (world: World) (source: Broker) (idle: StandbySession) =
    Expect.isNonEmpty (listed idle.Target.Blobs "data/") "the copied object"
    source.Delete "t"
    source.Forget 0L

    Standbys.withSession world "source" "standby" source (fun other ->
        finish (other.Follower.CatchUpAsync none)

        for shard in other.Follower.Shards do
            finish (shard.SweepAsync(true, none)))

    Expect.isEmpty (listed idle.Target.Blobs "data/") "objects after the sweep"
    let progress = FollowProgress("standby", world.Clock.NowMs, CommonOptions())
    Expect.throwsT<OvertakenException> (fun () -> audit world source idle progress) "the audit must start again"
    Expect.equal (progress.StatusAt(world.Clock.NowMs, false)).Problem "" "the reported problem"

let private trimmedEntry (world: World) (source: Broker) (idle: StandbySession) =
    let known = idle.Target.Shards[source.Cluster.ShardOf(source.Topic "t", 0).Index]

    for _ in 1..3 do
        source.Produce(source.Topic "t", 0, 1uy, String('x', 3000))
        source.Forget 0L
        Standbys.follow world source

    Expect.throwsT<EntryMissingException>
        (fun () -> finish (known.Log.ReadHeadsAsync(known.Latest.EntryNumber - 1L, 1, none).AsTask()))
        "the idle session's last entry is trimmed"

    let condition =
        wait (LogAudit.RunAsync(world.Place "standby", idle.Target, AuditDepth.Inventory, none))

    Expect.equal condition LogCondition.Intact "the logs"

let private interruptedErasure () =
    use world = new World(true)
    use source = new Broker(world, "source", standby = "standby")
    let keeper, attempts = source.Cluster.Standby, ref 0

    let thenEndSession (eraseSource: Func<Task>) : Task =
        task {
            do! eraseSource.Invoke()
            attempts.Value <- attempts.Value + 1

            if attempts.Value = 1 then
                do! (keeper :> IAuditedFollower).WithoutSessionAsync(fun () -> Task.CompletedTask)
        }

    let interrupted = {
        new IErasedStandby with
            member _.EraseAsync(eraseSource, pause) =
                (keeper :> IErasedStandby).EraseAsync((fun () -> thenEndSession eraseSource), pause)
    }

    // F# cannot call an `init` accessor after the constructor.
    let hidden = Reflection.BindingFlags.NonPublic ||| Reflection.BindingFlags.Instance
    typeof<Erasures>.GetProperty("Standby", hidden).SetValue(source.Cluster.Erasures, interrupted)

    source.Create("t", 1, [])
    source.Produce(source.Topic "t", 0, 1uy, "deleted-value")
    finish ((keeper :> IAuditedFollower).CatchUpAsync())
    Expect.isTrue (Standbys.holds world "standby" "deleted-value") "copied"
    source.Delete "t"
    source.Erase() |> ignore
    Expect.isGreaterThan attempts.Value 1 "attempts"
    Expect.isFalse (Standbys.holds world "standby" "deleted-value") "erased"

let tests =
    testList "several followers" [
        withIdleSession "an object that another follower has swept is not reported as lost" sweptObject
        withIdleSession "an entry that another follower has trimmed is not reported as lost" trimmedEntry
        testCase "an erasure starts again if an audit ends its session" interruptedErasure
    ]
