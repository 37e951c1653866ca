/// Sweeps of the protocols that copy, recover and destroy records.
module internal Tansu.PropertyTests.Simulation.Sweeps.Recovering

open System
open System.Threading
open System.Threading.Tasks
open Expecto
open Tansu.Codec.Messages
open Tansu.Domain
open Tansu.Engine.Restoring
open Tansu.PropertyTests.Simulation

let private source, backup, target = "s3://source", "s3://backup", "s3://target"

/// A cluster's records at a recovery point and after it.
type private Past = { MomentMs: int64; Before: View; After: View }

/// Backs a cluster up, and then deletes the topic `gone` and the older records of `t`. Their objects are due for
/// collection when a run begins, so the recovery point lasts only until the next maintenance run.
let private afterDeletions (script: Past -> Stage -> Task<unit>) (stage: Stage) =
    task {
        let! broker = LiveBroker.Start(stage, on source)

        for topic, ids in [ "t", [ 1..6 ]; "gone", [ 11..13 ] ] do
            do! broker.Create(topic, [])
            do! broker.Produce(topic, ids)

        do! broker.Maintain()
        do! broker.Produce("t", [ 7; 8 ])
        let! before = broker.Read()
        do! copy stage (stage.NewProcess "backup") false source None backup
        let momentMs = stage.NowMs
        do! stage.Sleep 1.0

        for partition in 0..1 do
            do!
                broker.Ask<_, DeleteRecordsResponse>(2, AdminRequests.deleteRecords LiveBroker.Timeout "t" partition 3L)
                :> Task

        do! broker.Run _.DeleteTopicsAsync([| ByName "gone" |], LiveBroker.Timeout)
        do! broker.Maintain()
        do! broker.Produce("t", [ 9; 10 ])
        let! after = broker.Read()
        Expect.equal [ for view in [ before; after ] -> Seq.sumBy List.length view.Values ] [ 11; 4 ] "records"
        broker.Kill()
        do! stage.Sleep(LiveBroker.GraceSeconds + 5.0)
        return script { MomentMs = momentMs; Before = before; After = after }
    }

let private expectView (stage: Stage) (url: string) (allowed: View list) : Task =
    task {
        let! view = viewOf stage (on url)
        Expect.contains allowed view $"the records of {url}"
    }

/// Runs maintenance on a new broker.
let private collect (stage: Stage) () : Task =
    task {
        let! broker = LiveBroker.Start(stage, on source)
        do! broker.Maintain()
        broker.Kill()
    }

/// Runs an operation as a rival, which may be rejected. Notes its success in `isDone`.
let private attempt (stage: Stage) (isDone: bool ref) (operation: unit -> Task) () : Task =
    task {
        let! failure = stage.Try operation
        isDone.Value <- failure.IsNone
    }

let private renewBackup (past: Past) (stage: Stage) =
    let expectRestorable (scratch: string) (allowed: View list) =
        task {
            do! copy stage (stage.NewProcess "restore") false backup None scratch
            do! expectView stage scratch allowed
        }

    task {
        let tool, isForked = stage.NewProcess "backup", ref false

        let fork () =
            copy stage (stage.NewProcess "fork") true backup None target

        let! isDone =
            stage.Sweep(tool, (fun () -> copy stage tool false source None backup), attempt stage isForked fork)

        do! expectRestorable "s3://first" (past.After :: (if isDone then [] else [ past.Before ]))
        do! copy stage (stage.NewProcess "repeat") false source None backup
        stage.LandVeryLateWrite()

        if isForked.Value then
            do! expectView stage target [ past.Before; past.After ]

        do! expectView stage backup [ past.After ]
    }

/// Checks that brokers reject an unfinished copy. They get a clone of it, since they would prevent the repeat.
let private expectWholeOrRejected (stage: Stage) (whole: View) =
    task {
        stage.Bucket("s3://clone").Restore(List.ofSeq (stage.Bucket(target).List ""))

        if (stage.Bucket(target).Find "cluster").IsSome then
            let! failure = stage.Try(fun () -> LiveBroker.Start(stage, on "s3://clone"))

            if failure.IsNone then
                do! expectView stage "s3://clone" [ whole ]
    }

let private copyBesideCollection (isFork: bool) (past: Past) (stage: Stage) =
    task {
        let tool, momentMs = stage.NewProcess "copy", Some past.MomentMs

        let! isDone =
            stage.Sweep(tool, (fun () -> copy stage tool isFork source momentMs target), collect stage)

        // A fork cannot be resumed, and a collection may have ended the recovery point.
        let again = if isFork && not isDone then "s3://again" else target
        let isPast = isDone || not stage.HasRivalRun

        if not isDone then
            do! expectWholeOrRejected stage past.Before
            do! copy stage (stage.NewProcess "repeat") isFork source (if isPast then momentMs else None) again

        stage.LandVeryLateWrite()
        do! collect stage ()
        do! expectView stage again [ (if isPast then past.Before else past.After) ]
    }

let private undelete (broker: LiveBroker) () =
    broker.Run(fun engine ->
        let submit =
            Func<_, _, _>(fun command timeout -> engine.SubmitAsync(command, timeout))

        engine.History.RestoreTopicAsync("gone", "gone", Nullable(), submit, ignore, CancellationToken.None))

let private undeleteElsewhere (stage: Stage) () : Task =
    task {
        let! broker = LiveBroker.Start(stage, on source)
        do! undelete broker ()
    }

/// The cluster's records once the deleted topic is back.
let private undeleted (past: Past) =
    past.Before
    |> Map.map (fun key records -> defaultArg (past.After.TryFind key) records)

let private collectBesideCopy (isFork: bool) (past: Past) (stage: Stage) =
    task {
        let! broker = LiveBroker.Start(stage, on source)
        let isCopied = ref false

        let rival () =
            copy stage (stage.NewProcess "copy") isFork source (Some past.MomentMs) target

        let! _ = stage.Sweep(broker.Process, broker.Maintain, attempt stage isCopied rival)
        let! broker = broker.Revive()
        do! stage.Insist("maintenance", broker.Maintain)
        stage.LandVeryLateWrite()
        do! expectView stage source [ past.After ]

        if isCopied.Value then
            do! expectView stage target [ past.Before ]
    }

let private collectBesideUndelete (past: Past) (stage: Stage) =
    task {
        let! broker = LiveBroker.Start(stage, on source)
        let isBack = ref false

        let! _ =
            stage.Sweep(broker.Process, broker.Maintain, attempt stage isBack (undeleteElsewhere stage))

        let! broker = broker.Revive()
        do! stage.Insist("maintenance", broker.Maintain)
        stage.LandVeryLateWrite()
        do! expectView stage source [ (if isBack.Value then undeleted past else past.After) ]
    }

let private undeleteBesideCollection (past: Past) (stage: Stage) =
    task {
        let! broker = LiveBroker.Start(stage, on source)
        let! isDone = stage.Sweep(broker.Process, undelete broker, collect stage)
        let! view = viewOf stage (on source)
        Expect.contains (undeleted past :: (if isDone then [] else [ past.After ])) view "the topic is whole or absent"
        let! broker = broker.Revive()
        let mayBeTooLate = stage.HasRivalRun && view = past.After

        if view = past.After && not mayBeTooLate then
            do! undelete broker ()

        stage.LandVeryLateWrite()
        do! broker.Maintain()
        do! expectView stage source (undeleted past :: (if mayBeTooLate then [ past.After ] else []))
    }

let private erase (broker: LiveBroker) () =
    broker.Run(fun engine ->
        task {
            let! isErased = engine.Erasures.Start().Completion

            if not isErased then
                raise (RestoreException "not everything was erased")
        })

let private eraseBesideUndelete (past: Past) (stage: Stage) =
    let ids (view: View) =
        set [
            for records in view.Values do
                yield! List.map snd records
        ]

    let expectErased (kept: View) =
        for found in stage.Bucket(source).List "" do
            Expect.isEmpty (set (Batches.idsIn found.Content) - ids kept) $"not erased: the records in {found.Key}"

    task {
        let! broker = LiveBroker.Start(stage, on source)
        let isBack = ref false

        let! isDone =
            stage.Sweep(broker.Process, erase broker, attempt stage isBack (undeleteElsewhere stage))

        let kept = if isBack.Value then undeleted past else past.After
        let! broker = broker.Revive()

        if not isDone then
            do! stage.Insist("the erasure", erase broker)

        expectErased kept
        stage.LandVeryLateWrite()
        do! expectView stage source [ kept ]
    }

let private isEntry (request: Request) =
    request.Verb = "PUT" && request.Key.Contains "/entries/"

let private isEntryOfShard (request: Request) =
    isEntry request && request.Key.StartsWith "shard"

let private isObject (request: Request) =
    request.Verb = "PUT" && request.Key.StartsWith "blobs/data/"

/// Whether a request writes an object from the first ten seconds of virtual time. A restore does not read those again.
let private isOldObject (request: Request) =
    isObject request && request.Key.Contains "/189345600"

let protocols =
    [
        "a backup beside a fork of it", renewBackup, isEntry
        "a restore beside collection", copyBesideCollection false, isOldObject
        "a fork beside collection", copyBesideCollection true, isObject
        "an undelete beside collection", undeleteBesideCollection, isEntryOfShard
        "collection beside a fork", collectBesideCopy true, isEntryOfShard
        "collection beside a restore", collectBesideCopy false, isObject
        "collection beside an undelete", collectBesideUndelete, isEntryOfShard
        "erasure beside an undelete", eraseBesideUndelete, isObject
    ]
    |> List.map (fun (name, script, control) -> { Name = name; Prepare = afterDeletions script; Control = control })
