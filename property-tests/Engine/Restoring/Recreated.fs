/// Undeletes and restores of a topic whose name a running client has taken.
module Tansu.PropertyTests.Restoring.Recreated

open System
open System.Threading.Tasks
open Expecto
open Tansu.Domain
open Tansu.Engine.Restoring
open Tansu.PropertyTests.Restoring.World
open Tansu.PropertyTests.Stores.Helpers

/// Runs a test after `orders` was deleted with five records. The test gets a time before the deletion.
let private deleted name (test: Broker -> int64 -> unit) =
    testCase name (fun () ->
        use world = new World(false)
        use broker = new Broker(world, "source")
        broker.KeepHistory 3_600_000L
        broker.Create("orders", 1, [])

        for _ in 1..5 do
            broker.Produce(broker.Topic "orders", 0, 0uy, "old")

        let momentMs = world.Clock.NowMs
        world.Clock.Pass 10L
        broker.Delete "orders"
        world.Clock.Pass 10L
        test broker momentMs)

let private recreate (broker: Broker) = broker.Create("orders", 3, [])

/// The number of records in each topic.
let private content (broker: Broker) =
    List.sort [
        for topic in broker.Cluster.Catalog.TopicsById.Values ->
            topic.Name,
            List.sum [
                for number in 0 .. topic.PartitionCount - 1 -> broker.Read(topic, number).Length
            ]
    ]

let private rejection (act: unit -> TopicRestorePlan) =
    match Expect.throwsC (act >> ignore) id with
    | :? RestoreException as failure -> failure.Message
    | other -> failtest $"another failure: {other}"

let private deletions (broker: Broker) =
    let history = broker.Cluster.History
    wait (history.MeasureAsync(wait (history.DeletedTopicsAsync none), none))

let private undeleteId (broker: Broker) name id =
    let submit =
        Func<_, _, _>(fun command timeout -> broker.Cluster.SubmitAsync(command, timeout))

    wait (broker.Cluster.History.UndeleteAsync("orders", name, id, submit, ignore, none))

/// Undeletes `orders`. `around` gets the number of each write that would create a topic, and makes that write.
let private undeleteWith (broker: Broker) (around: int -> (unit -> CatalogReply) -> CatalogReply) =
    let count = ref 0

    let submit (command: CatalogCommand) (_: TimeSpan) =
        count.Value <- count.Value + 1
        Task.Run<CatalogReply>(fun () -> around count.Value (fun () -> broker.Submit command))

    wait (broker.Cluster.History.RestoreTopicAsync("orders", "orders", Nullable(), submit, ignore, none))

let tests =
    testList "a re-created topic" [
        for how, time in [ "an undelete", (fun _ -> None); "a restore", Some ] do
            deleted $"without records is replaced by {how}, but not by its plan" (fun broker momentMs ->
                recreate broker
                let history, at = broker.Cluster.History, Option.toNullable (time momentMs)

                let plan =
                    wait (history.RestoreTopicAsync("orders", "orders", at, null, ignore, none))

                Expect.stringContains (Seq.exactlyOne plan.Warnings) "replaces the empty topic" "the plan"
                Expect.equal (content broker) [ "orders", 0 ] "after the plan"
                broker.Restore("orders", "orders", time momentMs) |> ignore
                Expect.equal (content broker) [ "orders", 5 ] "the topics"
                Expect.isEmpty broker.Cluster.Catalog.TopicsBeingRemoved "unfinished deletions")

            deleted $"with a record is kept by {how}, even if the record is deleted" (fun broker momentMs ->
                recreate broker
                let topic = broker.Topic "orders"
                broker.Produce(topic, 2, 0uy, "new")
                let all: RecordsToDelete = { Partition = { TopicId = topic.Id; Partition = 2 }; BeforeOffset = -1L }

                broker.Submit(broker.Cluster.ShardOf(topic, 2), DeleteRecords [| all |])
                |> ignore

                let reason = rejection (fun () -> broker.Restore("orders", "orders", time momentMs))
                Expect.isMatch reason "has received records.*--as.*delete it" "the choices"
                Expect.equal (broker.Topic "orders").Id topic.Id "the topic")

        deleted "is replaced in one entry, even if it appears just before that entry" (fun broker _ ->
            undeleteWith broker (fun count write ->
                if count = 1 then
                    recreate broker

                Expect.equal (content broker) [ "orders", 0 ] "the name is never free"
                write ())
            |> ignore

            Expect.equal (content broker) [ "orders", 5 ] "the topics")

        deleted "stays if it gets a record while the restore runs" (fun broker _ ->
            let race _ write =
                recreate broker
                broker.Produce(broker.Topic "orders", 1, 0uy, "new")
                write ()

            Expect.stringContains (rejection (fun () -> undeleteWith broker race)) "has received records" "the reason"
            broker.Restore("orders", "old", None) |> ignore
            Expect.equal (content broker) [ "old", 5; "orders", 1 ] "the topics")

        deleted "stays if the restore is cancelled" (fun broker _ ->
            recreate broker

            let cancel _ write =
                let pending = Seq.exactlyOne broker.Cluster.Catalog.History.PendingRestores.Keys
                broker.Submit(AbandonRestore(TopicId pending)) |> ignore
                write ()

            Expect.stringContains (rejection (fun () -> undeleteWith broker cancel)) "aborted" "the reason"
            Expect.equal (content broker) [ "orders", 0 ] "the topics")

        for fails in [ false; true ] do
            let ending = if fails then ", even if the store then fails" else ""

            deleted $"loses no record that races with its replacement{ending}" (fun broker _ ->
                recreate broker
                let topic = broker.Topic "orders"
                let name = HistoryRules.nameOfReplaced topic.Name topic.Id

                let race count write =
                    if count = 1 then
                        broker.Produce(topic, 1, 0uy, "before the entry")
                        let reply = write ()
                        broker.Produce(topic, 2, 0uy, "after the entry")
                        reply
                    elif fails then
                        raise (TimeoutException())
                    else
                        write ()

                if fails then
                    let reason = rejection (fun () -> undeleteWith broker race)
                    let id = (Array.exactlyOne (deletions broker)).Id
                    Expect.stringContains reason $"undelete orders --id {id} --as {name}" "the remedy"
                    undeleteId broker name id |> ignore
                else
                    Expect.stringContains (Seq.last (undeleteWith broker race).Warnings) name "the warning"

                Expect.equal (content broker) [ "orders", 5; name, 2 ] "the topics")

        deleted "that was deleted empty is undeleted only by its id" (fun broker _ ->
            recreate broker
            broker.Delete "orders"
            let all = deletions broker
            Expect.equal (all |> Array.map _.Offsets.Value) [| 0L; 5L |] "the sizes"
            let reason = rejection (fun () -> broker.Restore("orders", "orders", None))
            Expect.isMatch reason $"{all[0].Id} .* 0 offsets.*{all[1].Id} .* 5 offsets" "the choices"
            Expect.stringContains (rejection (fun () -> undeleteId broker "orders" "x")) "with the id x" "a typo"
            let empty = undeleteId broker "orders" all[0].Id
            Expect.stringContains (Seq.exactlyOne empty.Warnings) "had no records" "the warning"
            undeleteId broker "orders" all[1].Id |> ignore
            Expect.equal (content broker) [ "orders", 5 ] "the topics")

        deleted "that was deleted with records is undeleted with a list of the other deletions" (fun broker _ ->
            recreate broker
            broker.Produce(broker.Topic "orders", 0, 0uy, "new")
            broker.Delete "orders"
            let plan = broker.Restore("orders", "orders", None)
            Expect.isMatch (Seq.exactlyOne plan.Warnings) "earlier deletions.* 5 offsets" "the warning")

        deleted "is the only kind of empty topic that is replaced" (fun broker _ ->
            broker.Create("other", 1, [])
            let reason = rejection (fun () -> broker.Restore("orders", "other", None))
            Expect.stringContains reason "already exists" "another name")
    ]
