/// The runbook's flow for a consumer that is stuck on a bad record, from the alert to the resent record.
module Tansu.PropertyTests.EndToEnd.StuckConsumer

open System
open System.IO
open System.Text.RegularExpressions
open Confluent.Kafka
open Expecto
open Tansu.PropertyTests
open Tansu.PropertyTests.EndToEnd.FlagRig
open Tansu.PropertyTests.EndToEnd.Prometheus
open Tansu.PropertyTests.EndToEnd.RealBroker

/// Runs a shell command in which `tansu` reaches a broker. Checks the exit code, and returns all output.
let typed (exitCode: int) (broker: FlaggedBroker) (line: string) =
    let script = "tansu() { \"${program[@]}\" \"$@\"; }; program=(\"$@\"); " + line
    let variables = [ "BOOTSTRAP_SERVER", broker.Process.Bootstrap ]

    let ran =
        (runBy [ "bash"; "-c"; script; "bash" ] (Path.GetTempPath()) variables tansu).Result

    Expect.equal ran.exitCode exitCode $"{line}: {ran.error}"
    ran.output + ran.error

/// Returns a shell command that prints a record from ten minutes ago.
let oldRecord (value: string) =
    let timeMs = DateTimeOffset.UtcNow.AddMinutes(-10.0).ToUnixTimeMilliseconds()
    $"echo '{{\"value\":\"{value}\",\"timestamp\":{timeMs}}}'"

/// Starts a consumer that commits each of these values. It stays a member, and commits no record after them.
let private consume (broker: FlaggedBroker) (values: string list) =
    let config =
        ConsumerConfig(
            BootstrapServers = broker.Process.Bootstrap,
            GroupId = "billing",
            ClientId = "billing-app",
            EnableAutoCommit = false,
            AutoOffsetReset = AutoOffsetReset.Earliest
        )

    let consumer = ConsumerBuilder<Ignore, string>(config).Build()
    consumer.Subscribe "orders"

    for value in values do
        let record = consumer.Consume patience
        Expect.equal record.Message.Value value "the next record"
        consumer.Commit record

    consumer

/// Writes a dead letter with the headers of Spring's DeadLetterPublishingRecoverer.
let private deadLetter (broker: FlaggedBroker) (value: string) (trace: byte array) =
    let config = ProducerConfig(BootstrapServers = broker.Process.Bootstrap)
    use producer = ProducerBuilder<Null, string>(config).Build()
    let headers = Headers()
    headers.Add("kafka_dlt-original-topic", "orders"B)
    headers.Add("kafka_dlt-original-partition", Convert.FromHexString "00000001")
    headers.Add("kafka_dlt-original-offset", Convert.FromHexString "0000000000000002")
    headers.Add("kafka_dlt-exception-stacktrace", trace)
    producer.ProduceAsync("orders-dlt", Message<Null, string>(Value = value, Headers = headers)).Wait()

let private incident () =
    use broker = new FlaggedBroker([ "--group-initial-rebalance-delay-ms"; "0" ])
    let must = typed 0 broker
    must "tansu topic create orders orders-dlt -p 2" |> ignore

    // A transaction marker lies between the committed offset and the bad record.
    for value, flags in [ "first", "--transactional-id shop"; "bad", ""; "last", "" ] do
        must $"{oldRecord value} | tansu cat produce orders -p 1 --json {flags}"
        |> ignore

    use stuck = consume broker [ "first" ]
    Expect.equal (stuck.Consume patience).Message.Value "bad" "the record that it cannot process"
    use prometheus = new Prometheus("tansu", [ "shop", broker ])
    prometheus.ExpectAlerts("TansuGroupDelayed", 1)
    prometheus.Expect("tansu_group_rebalances_total{group='billing'}", [ 1.0 ])

    let describe () =
        must "tansu group describe billing --duration 1s"

    Expect.isFalse ((describe ()).Contains "stalled") "old timestamps and a pause of seconds are no stall"

    let described =
        Waiting.askUntil (patience * 2.0) describe (fun text -> text.Contains "is stalled in") id

    Expect.stringContains described "group billing is stalled in orders:1\n" "the partition"

    let advised (command: string) =
        Regex.Match(described, $"tansu {command} .*").Value

    Expect.stringContains (must (advised "cat consume")) "value: bad" "the record"
    let skip = advised "group reset-offsets" + " --execute"
    let refused = typed 1 broker (skip.Replace(" --rejoin", ""))
    Expect.stringContains refused "stop them first (billing-app at 127.0.0.1)" "without the flag"
    Expect.equal (stuck.Consume patience).Message.Value "last" "only a rejoin delivers this record again"
    Expect.stringContains (must skip) "Removed 1 member from group billing" "the skip"

    Expect.throwsT<KafkaException>
        (fun () -> stuck.Commit [ TopicPartitionOffset("orders", Partition 1, Offset 2L) ])
        "a late commit"

    let next = stuck.Consume patience
    Expect.equal next.Message.Value "last" "the same consumer continues after the record"
    stuck.Commit next
    Expect.stringContains (must "tansu audit") "removed 1 member; orders:1 from 1 to 3" "the audit trail"
    prometheus.ExpectAlerts("TansuGroupDelayed", 0)
    prometheus.Until("tansu_group_rebalances_total", List.exists (fun count -> count > 1.0))

    deadLetter broker "other" "TimeoutException"B
    deadLetter broker "bad" "ParseException\r\n\tat Billing.read"B
    let letters = must "tansu cat consume orders-dlt --details"
    Expect.stringContains letters "original-offset: 2\n" "a number"
    Expect.stringContains letters "ParseException\n    \tat Billing.read\n" "the lines of a stack trace"
    let resend = "tansu cat resend orders-dlt --search ParseException"
    Expect.stringContains (must $"{resend} --dry-run") "1 record for topic orders" "the preview"
    Expect.stringContains (must $"{resend} --execute") "1 of 1 record resent" "the result"
    let again = stuck.Consume patience
    Expect.equal (again.Message.Value, again.Partition.Value, again.Offset.Value) ("bad", 1, 4L) "consumed again"
    stuck.Close()

/// Anna may only read the topic `shown`, in the group `shop`.
let private permissions (broker: FlaggedBroker) =
    let api = ConsoleRig.Api(broker, [])

    let root, anna =
        api.As("root", "sécret").WithToken(), api.As("anna", "hers").WithToken()

    for topic in [ "shown"; "hidden" ] do
        root.Must("POST", $"topics?topic={topic}") |> ignore
        root.Must("POST", $"records?topic={topic}", """{"value":"v"}""") |> ignore

    for method, path, action in
        [
            "POST", "resend?topic=shown&partition=0&from=0&to=1&target=shown", "resend records"
            "POST", "resend?topic=hidden&partition=0&from=0&to=1&target=shown", "resend records"
            "POST", "records?topic=shown", "produce tombstone"
            "POST", "reset?group=shop&topic=hidden&partition=0&to=offset&value=1", "reset offsets"
            "POST", "reset?group=shop&topic=hidden&partition=0&to=offset&value=0&rejoin=true", "reset offsets"
            "DELETE", "group?group=shop", "delete group"
            "POST", "empty?topic=shown", "delete records"
        ] do
        let send (user: ConsoleRig.Api) =
            user.Send(method, path, """{"key":"k","value":null}""")

        let audited () =
            ConsoleRig.column "changes" "action" (root.Get "audit")
            |> List.filter ((=) action)

        let before = audited ()
        Expect.equal (fst (send (api.As("root", "sécret")))) 403 $"{path} needs the session's token"
        Expect.stringContains (string (snd (send anna))) "AUTHORIZATION_FAILED" path
        Expect.equal (fst (send root)) 200 path
        Expect.equal (audited ()) (action :: before) "only the change is audited"

    let rejoin (exitCode: int) (group: string) =
        $"BOOTSTRAP_USER=anna BOOTSTRAP_PASSWORD=hers tansu group reset-offsets {group} -t shown --to-latest --rejoin"
        + " --execute -b sasl+tcp://$BOOTSTRAP_SERVER"
        |> typed exitCode broker

    Expect.stringContains (rejoin 0 "shop") "shown" "the ACLs of a consumer are enough"
    Expect.stringContains (rejoin 1 "other") "group other" "another group"

    // The group also reads a topic that Anna may not describe.
    let config =
        ConsumerConfig(
            BootstrapServers = broker.Process.Bootstrap,
            GroupId = "shop",
            EnableAutoCommit = false,
            AutoOffsetReset = AutoOffsetReset.Earliest,
            SecurityProtocol = SecurityProtocol.SaslPlaintext,
            SaslMechanism = SaslMechanism.Plain,
            SaslUsername = "root",
            SaslPassword = "sécret"
        )

    use consumer = ConsumerBuilder<Ignore, string>(config).Build()
    consumer.Subscribe [ "shown"; "hidden" ]
    let record = consumer.Consume patience
    Expect.stringContains (rejoin 1 "shop") "a topic that you may not read" "its record could be skipped"
    consumer.Commit record
    Expect.stringContains (rejoin 0 "shop") "Removed 1 member" "its committed offset is safe"

    let produce =
        "echo a | BOOTSTRAP_USER=anna BOOTSTRAP_PASSWORD=hers tansu cat produce shown"

    Expect.isMatch
        (typed 1 broker $"{produce} -b sasl+tcp://$BOOTSTRAP_SERVER")
        "topic shown: .*Write"
        "the missing ACL"

let tests =
    testList "a stuck consumer" [
        testCase "raises an alert, and the command line finds, skips and resends its record" incident
        testCase "the console's remedies need ACLs, and are audited" (fun () -> ConsoleRig.withLogin permissions)
    ]
