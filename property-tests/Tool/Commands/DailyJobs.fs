/// An operator's daily jobs against a real broker: sizes, lag, old records and transactions that hang.
module Tansu.PropertyTests.CommandLine.DailyJobs

open System.Net.Http
open System.Text.RegularExpressions
open Confluent.Kafka
open Expecto
open Tansu.PropertyTests
open Tansu.PropertyTests.EndToEnd.RealBroker
open Tansu.PropertyTests.CommandLine.Running

let private words (line: string) = line.Split ' ' |> List.ofArray

/// Starts a broker with the topic `orders`, which has three records in each of two partitions, and the empty `clicks`.
let private filled (scratch: Scratch) =
    task {
        let addresses =
            words "--listener-url tcp://127.0.0.1:0 --metrics-listener-url tcp://127.0.0.1:0"

        let broker =
            RealBroker.Start(scratch.Path, addresses @ [ "--storage-engine"; scratch.Store ])

        let! _ = succeed broker.Bootstrap (words "topic create orders clicks --partitions 2")

        for partition in 0..1 do
            let! _ =
                shell
                    "kcat"
                    (words $"-b {broker.Bootstrap} -P -t orders -p {partition}")
                    (String.replicate 3 (String.replicate 1000 "x" + "\n"))

            ()

        return broker
    }

let private sizes =
    testCaseTask "cluster, topic list and the metrics tell the same sizes, and a pattern chooses topics" (fun () ->
        task {
            use scratch = new Scratch()
            use! broker = filled scratch
            let! listed = succeedJson broker.Bootstrap (words "topic list orders")
            let bytes = number "topics.0.bytes" listed
            Expect.isTrue (bytes > 6000L && bytes < 7000L) $"six records have {bytes} bytes"
            let! cluster = succeedJson broker.Bootstrap [ "cluster" ]

            Expect.equal
                [
                    for name in words "controller topics partitions bytes" -> number name cluster
                ]
                [ 1L; 2L; 4L; bytes ]
                "totals"

            let! shown = succeed broker.Bootstrap [ "cluster" ]

            Expect.equal
                (List.last (cells shown))
                [
                    "1"
                    broker.Bootstrap.Replace("127.0.0.1", "localhost")
                    Tansu.Broker.Settings.ProgramVersion.Text
                    "4.4"
                    "4"
                    $"%.1f{float bytes / 1024.0}KiB"
                    $"file {scratch.Path}/store"
                ]
                "the broker"

            let port =
                Regex.Match(broker.Log, @"Metrics and health on tcp://\S*:(\d+)").Groups[1].Value

            use http = new HttpClient(Timeout = patience)
            let! metrics = http.GetStringAsync $"http://127.0.0.1:{port}/metrics"
            Expect.stringContains metrics $"tansu_topic_bytes{{topic=\"orders\"}} {bytes}\n" "of the topic"
            Expect.stringContains metrics $"tansu_all_topics_bytes {bytes}\n" "of all"

            for patterns, names in
                [
                    "rde", [ "orders" ]
                    "c*", [ "clicks" ]
                    "r*", []
                    "?rders ick", [ "clicks"; "orders" ]
                ] do
                let! listed = succeedJson broker.Bootstrap (words $"topic list {patterns}")
                Expect.equal [ for topic in (at "topics" listed).EnumerateArray() -> text "name" topic ] names patterns
        })

let private groups =
    testCaseTask "a group has a total lag, and a mistyped name is told with the right one" (fun () ->
        task {
            use scratch = new Scratch()
            use! broker = filled scratch
            let succeed line = succeed broker.Bootstrap (words line)

            let! output =
                succeed "group reset-offsets billing --topic orders --to-offset 1 --execute"

            Expect.stringEnds output "Group billing did not exist, and was created.\n" "a new group"
            let! output = succeed "group reset-offsets biling --topic orders --to-latest"
            Expect.stringContains output "would be created. Did you mean 'billing'?" "the plan"

            for group, isNew in [ "billing", false; "biling", true ] do
                let! output =
                    succeed $"group reset-offsets {group} --topic orders --to-latest --json"

                Expect.equal ((at "groups.0.newGroup" (json output)).GetBoolean()) isNew group

            for line in [ "group describe billing"; "group list --lag" ] do
                let! output = succeed line
                Expect.stringEnds output " 4\n" line
                let! output = succeed $"{line} --json"
                Expect.equal (number "groups.0.totalLag" (json output)) 4L line

            for line, meant in [ "group describe biling", "billing"; "topic describe odrers", "orders" ] do
                let! said = fail broker.Bootstrap (words line)
                Expect.stringContains said $"Did you mean '{meant}'?" line
        })

let private deleting =
    testCaseTask "delete-records deletes only with --execute, and only before the position" (fun () ->
        task {
            use scratch = new Scratch()
            use! broker = filled scratch

            for arguments, exitCode, earliest in
                [
                    "orders --all", 0, [ 0L; 0L ]
                    "orders --before 4 --execute", 1, [ 0L; 0L ]
                    "orders nope --all --execute", 1, [ 0L; 0L ]
                    "orders --older-than 1d --execute", 0, [ 0L; 0L ]
                    "orders --before 1969-12-31T23:59:59.999Z --execute", 0, [ 0L; 0L ]
                    "orders:1 --before 2 --execute", 0, [ 0L; 2L ]
                    "orders --before 1 --execute", 0, [ 1L; 2L ]
                    "orders:0 --before 2999-01-01 --execute", 0, [ 3L; 2L ]
                    "orders --all --execute", 0, [ 3L; 3L ]
                ] do
                let! ran = run broker.Bootstrap (words $"topic delete-records {arguments}")
                Expect.equal ran.ExitCode exitCode $"{arguments}: {ran.Error}"

                Expect.equal
                    (ran.Output.Contains "Nothing was deleted")
                    (not (arguments.Contains "--execute"))
                    arguments

                let! topic = succeedJson broker.Bootstrap (words "topic describe orders")

                Expect.equal
                    [ for index in 0..1 -> number $"topics.0.partitions.{index}.earliest" topic ]
                    earliest
                    arguments
        })

let private transactions =
    testCaseTask "an open transaction is listed and aborted, and its producer cannot commit it" (fun () ->
        task {
            use scratch = new Scratch()
            use! broker = filled scratch

            let config =
                ProducerConfig(
                    BootstrapServers = broker.Bootstrap,
                    TransactionalId = "pay",
                    BrokerAddressFamily = BrokerAddressFamily.V4
                )

            use producer =
                ProducerBuilder<Null, string>(config).SetLogHandler(fun _ _ -> ()).Build()

            producer.InitTransactions patience

            for line, reason in
                [
                    "abort pay", "no transaction is open"
                    "abort pya", "does not exist"
                    "list --state Open", "Ongoing"
                ] do
                let! said = fail broker.Bootstrap (words $"transaction {line}")
                Expect.stringContains said reason line

            producer.BeginTransaction()

            let! _ =
                producer.ProduceAsync(TopicPartition("clicks", Partition 1), Message<Null, string>(Value = "v"))

            let! output = succeed broker.Bootstrap (words "transaction list")
            Expect.isMatch output @"^.*\npay +Ongoing +\d+ +0 +\d+s +clicks:1\n$" "only this id"
            let! output = succeed broker.Bootstrap (words "transaction abort pay")
            Expect.equal output "pay: aborted\n" "aborted"
            let! output = succeed broker.Bootstrap (words "transaction list --state Ongoing")
            Expect.equal output "" "none is open"
            Expect.throws (fun () -> producer.CommitTransaction patience) "fenced"
        })

let private unreachable =
    testCaseTask "cluster shows a broker that cannot be reached at its address, which only --check fails for" (fun () ->
        task {
            use scratch = new Scratch()
            let nobody = $"127.0.0.1:{Machine.freePort ()}"

            let flags =
                $"--listener-url tcp://127.0.0.1:0 --advertised-listener-url tcp://{nobody} --storage-engine memory://"

            use broker = RealBroker.Start(scratch.Path, words flags)
            // Inside a container, the published address is closed although the broker is well.
            let! local = run broker.Bootstrap [ "cluster" ]
            Expect.equal local.ExitCode 0 "the exit code without --check"
            Expect.isMatch local.Error $"clients here cannot use this broker.*{nobody}" "the notice"
            let! ran = run broker.Bootstrap [ "cluster"; "--check" ]
            Expect.equal ran.ExitCode 1 "exit code"
            Expect.isMatch ran.Error $"^tansu: broker 1: .*{nobody}" "which broker"
            Expect.equal (List.last (cells ran.Output)) [ "1"; nobody; "-"; "-"; "0"; "-"; "-" ] "without details"
        })

let tests =
    testList "daily jobs" [ sizes; groups; deleting; transactions; unreachable ]
