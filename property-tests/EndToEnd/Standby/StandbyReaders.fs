/// A real broker that runs on a standby.
module Tansu.PropertyTests.EndToEnd.StandbyReaders

open System.IO
open Confluent.Kafka
open Expecto
open Tansu.PropertyTests
open Tansu.PropertyTests.EndToEnd.ConsoleRig
open Tansu.PropertyTests.EndToEnd.FlagRig
open Tansu.PropertyTests.EndToEnd.RealBroker
open Tansu.PropertyTests.EndToEnd.StandbyScene
open Tansu.PropertyTests.Stores

let private expectRefusal (cause: string) (action: unit -> unit) =
    let error = Expect.throwsC action id
    Expect.isMatch (string error) $"(?i){cause}" "the refusal"

let private expectRefusals (scene: Scene) (reader: FlaggedBroker) =
    File.WriteAllText($"{scene.Path}/password", "hers")

    let writes = [
        "topic create other"
        "topic alter t --partitions 2"
        "topic delete t"
        "topic delete-records t --all --execute"
        "topic restore t --at now --as copy --execute"
        "config set --topic t retention.ms=1"
        "config set --group g share.auto.offset.reset=earliest"
        "group delete source"
        "group delete-offsets source --topic t"
        "group reset-offsets source --topic t --to-earliest --execute"
        $"user create anna --password-file {scene.Path}/password"
        "acl create anna --consumer --topic t --group g"
        "quota set --user default producer_byte_rate=10MB"
        "cluster add-shards 1"
        "cluster set-history 7d --execute"
        "erase"
        "standby switch --execute"
    ]

    let unexplained = [
        for line in writes do
            let ran = attempt reader line

            if ran.ExitCode <> 1 || not (ran.Error.Contains "standby") then
                $"{line}: {ran.Error}"
    ]

    Expect.equal unexplained [] "writes without a refusal that names the standby"
    expectRefusal "policy violation|is a read-only standby" (fun () -> send reader [ "refused" ])

    expectRefusal "authorization failed" (fun () ->
        use producer = producerOf reader (ProducerConfig(TransactionalId = "refused"))
        producer.InitTransactions patience)

    for protocol in [ GroupProtocol.Classic; GroupProtocol.Consumer ] do
        use intruder =
            memberOf reader (ConsumerConfig(GroupId = "source", GroupProtocol = protocol))

        Expect.throwsT<ConsumeException>
            (fun () -> intruder.Consume patience |> ignore)
            "a member of the source's group"

let private reading (scene: Scene) =
    let source = scene.Start bothStores
    send source [ "first" ]
    tell source "group reset-offsets source --topic t --to-latest --execute"
    awaitStandby source

    scene.Mock.Rule <-
        fun request ->
            if request.region = 1 && request.method <> "GET" && request.method <> "HEAD" then
                S3Mock.Refuse(403, "AccessDenied")
            else
                S3Mock.Serve

    let reader = scene.Start("--storage-engine s3://test/b", 1)
    use classic = memberOf reader (ConsumerConfig(GroupId = "classic"))

    use modern =
        memberOf reader (ConsumerConfig(GroupId = "modern", GroupProtocol = GroupProtocol.Consumer))

    send source [ "second" ]

    for consumer in [ classic; modern ] do
        expectNext consumer [ "first"; "second" ]
        Expect.equal [ for one in consumer.Commit() -> one.Offset.Value ] [ 2L ] "the committed offset"

    Expect.isMatch (ask reader "group list") "(?s)classic.*modern.*source" "the groups"
    expectRefusals scene reader
    source.Process.Kill()
    scene.Away []

    reopening [ reader ] (fun () -> scene.Run "promote s3://test/b --yes" |> ignore)
    send reader [ "third" ]
    Expect.equal (valuesAt reader) [ "first"; "second"; "third" ] "the records"

let private secured (scene: Scene) =
    let ports =
        "--listener-url sasl+tcp://127.0.0.1:0 --metrics-auth none --schema-registry-listener-url tcp://127.0.0.1:0"

    let source = scene.Start($"{bothStores} {ports}", variables = firstUser)

    let root broker =
        Api(broker, []).As("root", "sécret").WithToken()

    let register (broker: FlaggedBroker) (subject: string) =
        File.WriteAllText($"{scene.Path}/s.avsc", $"{{\"type\":\"fixed\",\"name\":\"{subject}\",\"size\":1}}")
        attempt broker $"schema register {subject} {scene.Path}/s.avsc --registry {broker.Process.Registry}"

    let expectAll (broker: FlaggedBroker) =
        Expect.stringContains
            (ask broker $"schema show early --registry {broker.Process.Registry}")
            "fixed"
            "the schema"

        Expect.equal (Api(broker, []).As("anna", "hers").Get "topics" |> column "topics" "name") [ "t" ] "her topics"
        Expect.equal (Api(broker, []).As("anna", "wrong").Status "topics") 401 "a wrong password"

        let login =
            ConsumerConfig(
                GroupId = "g",
                SecurityProtocol = SecurityProtocol.SaslPlaintext,
                SaslMechanism = SaslMechanism.ScramSha512,
                SaslUsername = "anna",
                SaslPassword = "hers"
            )

        use consumer = memberOf broker login
        expectNext consumer [ "v" ]
        consumer.Close()
        Expect.isMatch (snd (broker.Page "/metrics")) @"tansu_requests_total\{api=""Fetch""\} [1-9]" "the metrics"
        Expect.equal (snd (broker.Page "/health/ready")) "ok\n" "the health"

    File.WriteAllText($"{scene.Path}/password", "hers")
    tell source $"user create anna --password-file {scene.Path}/password"

    List.iter (tell source) [
        "acl create anna --consumer --topic t --group g"
        "topic create t"
        "topic create hidden"
    ]

    (root source).Must("POST", "records?topic=t", """{"value":"v"}""") |> ignore
    Expect.equal (register source "early").Error "" "a schema before the switch"
    awaitStandby source

    let reader =
        scene.Start($"--storage-engine s3://test/b {ports}", variables = firstUser)

    expectAll reader
    Expect.stringContains (register reader "refused").Error "is a read-only standby" "the registry's refusal"

    Expect.stringContains
        (string ((root reader).Send("POST", "topics?topic=x")))
        "is a read-only standby"
        "the console's refusal"

    reader.Process.Kill()

    use idle =
        producerOf
            source
            (ProducerConfig(
                SecurityProtocol = SecurityProtocol.SaslPlaintext,
                SaslMechanism = SaslMechanism.ScramSha512,
                SaslUsername = "anna",
                SaslPassword = "hers"
            ))

    use asking = DependentAdminClientBuilder(idle.Handle).Build()

    // The second request goes over a connection to the node, which stays open.
    for _ in 1..2 do
        asking.GetMetadata("t", patience) |> ignore

    switchTo "s3://test/b" source
    expectAll source
    tell source "user delete anna"

    Waiting.until "her connection from before the switch is closed" (fun () ->
        source.Process.Log.Contains "its user 'anna' was deleted")

    Expect.equal (register source "late").Error "" "a schema after the switch"

let tests =
    testList "readers" [
        inScene "a broker with read-only credentials serves groups, and refuses writes until a promotion" reading
        inScene "users, ACLs, schemas, the console and metrics work on a standby, and after a switch" secured
    ]
