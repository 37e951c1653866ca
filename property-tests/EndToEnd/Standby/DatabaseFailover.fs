/// PostgreSQL fails over to a replica that lacks the last commits, while brokers, clients and a table keep running.
module Tansu.PropertyTests.EndToEnd.DatabaseFailover

open Confluent.Kafka
open Expecto
open Tansu.PropertyTests
open Tansu.PropertyTests.EndToEnd.RealBroker
open Tansu.PropertyTests.EndToEnd.StandbyScene
open Tansu.PropertyTests.Stores.PostgresServer

let private rows (values: string list) = [ for value in values -> $"{{\"v\":\"{value}\"}}" ]

let private failingOver (scene: Scene) =
    Machine.need "pyiceberg"
    let server = Server.Start()
    let url = server.Url(server.NewDatabase().Result)
    let lake = $"{scene.Path}/lake"
    let flags = $"--storage-engine {url} --lake-url file://{lake} --node-lease-ms 2000"
    let slow = scene.Start flags

    tell
        slow
        "topic create t --config tansu.lake=iceberg --config tansu.lake.schema=infer --config tansu.lake.commit.ms=100"

    send slow (rows [ "kept" ])
    use transaction = inTransaction slow
    sendKeyed transaction "payments" [ "", "debit" ]
    let replica = server.StartStandby()
    replica.Stop()
    sendKeyed transaction "payments" [ "", "credit" ]
    send slow (rows [ "lost1"; "lost2" ])

    let config =
        Clients.configure (ConsumerConfig(GroupId = "unused", EnableAutoCommit = false)) slow.Process.Bootstrap

    use consumer =
        ConsumerBuilder<Ignore, string>(config).SetLogHandler(fun _ _ -> ()).Build()

    consumer.Assign(TopicPartitionOffset("t", Partition 0, Offset.Beginning))
    expectNext consumer (rows [ "kept"; "lost1"; "lost2" ])
    Lakes.statusWhen slow.Process.Bootstrap "t" (Lakes.is "rows" 3L) |> ignore

    // The first broker misses the failover, and the topic passes its old end meanwhile.
    slow.Process.Signal "STOP"
    server.ReplaceBy(replica, true).Wait()
    let fresh = scene.Start flags
    send fresh (rows [ "new1"; "new2"; "new3" ])
    reopening [ slow ] (fun () -> slow.Process.Signal "CONT")
    Expect.stringContains slow.Process.Log "Offsets 1 to 2 of t-0 were lost" "the report"
    send slow (rows [ "new4" ])
    let all = [ "kept"; "new1"; "new2"; "new3"; "new4" ]
    expectNext consumer (rows all.Tail)
    Expect.equal (valuesAt slow) (rows all) "the topic"
    Expect.throws (fun () -> transaction.CommitTransaction patience) "half a transaction cannot commit"
    Expect.isEmpty (Clients.readAll slow.Process.Bootstrap "payments" 0) "committed payments"

    Lakes.statusWhen fresh.Process.Bootstrap "t" (Lakes.is "rows" 5L) |> ignore
    let script = $"{Machine.repository}/property-tests/Lake/Readers/rows.py"
    let python = $"{Machine.repository}/artifacts/pyiceberg/bin/python"

    let found =
        (shell python [ "-B"; "-E"; "-s"; script; "pyiceberg"; lake; "v"; "t" ] "").Result

    Expect.sequenceEqual (Array.sort (found.Trim().Split '\n')) [ for value in all -> $"t|{value}" ] "the table"
    scene.Run $"check {url}" |> ignore

let tests =
    inScene "after a database failover, brokers, consumers, transactions and tables follow the new history" failingOver
