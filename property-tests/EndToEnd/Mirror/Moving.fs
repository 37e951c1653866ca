/// A whole move with `tansu mirror`, to each kind of store.
module Tansu.PropertyTests.EndToEnd.Moving

open System.Threading
open System.Threading.Tasks
open Confluent.Kafka
open Expecto
open Tansu.PropertyTests
open Tansu.PropertyTests.EndToEnd.MirrorScene
open Tansu.PropertyTests.EndToEnd.RealBroker

let private move (at: Clusters) =
    let topic, group = at.Name "orders", at.Name "billing"
    let line = $"mirror {at.Other} {at.Tansu} -t {topic}"
    create at.Other topic "--partitions 5"
    use writing = writer at.Other (ProducerConfig(EnableIdempotence = true))
    send writing topic [ 1..20_000 ]
    use stop = new CancellationTokenSource(patience * 2.0)

    let produce () =
        while not stop.IsCancellationRequested do
            send writing topic [ 1..10 ]
            Thread.Sleep 20

    let producing = Clients.onOwnThread produce
    let read = ResizeArray()
    use before = consumer at.Other group
    before.Subscribe topic

    let consume () =
        read.AddRange(drain 5 before |> Seq.take 1000)
        before.Commit() |> ignore

    killAtRandom $"{line} --rename *=timed.*" line consume
    use following = new Copying($"{line} --follow")
    use doubled = new Copying($"{line} --follow")
    following.Await $"group {group}: active at the source"
    doubled.Await "following"
    consume ()
    before.Close()
    following.Await $"group {group}: ready to move"

    use after = consumer at.Tansu group
    after.Subscribe topic
    read.AddRange(drain 5 after |> Seq.take 1000)
    stop.Cancel()
    producing.Wait()

    for mirror in [ doubled; following ] do
        mirror.Stop()
        mirror.Succeed()

    let all = recordsOf at.Other topic 5

    while read.Count < all.Length do
        read.AddRange(drain 1 after)

    Expect.sequenceEqual (Seq.sortBy fst read) all "records"

    tool $"group reset-offsets {group} --topic {topic} --to-latest --execute -b {at.Other}"
    |> ignore

    Expect.equal (tool line |> each "groups" "result") [ "active at the target" ] "the group is left alone"

let private toThreeBrokers name (store: unit -> Task<SoakStore.Place>) =
    testCase $"three brokers on {name}" (fun () -> using (new Clusters(store().Result)) move)

let tests =
    testList "a consumer moves while a producer writes and mirrors are killed: it reads every record once" [
        testCase "a directory" (fun () -> using (new Clusters()) move)
        toThreeBrokers "S3" SoakStore.s3
        toThreeBrokers "PostgreSQL" SoakStore.postgres
    ]
