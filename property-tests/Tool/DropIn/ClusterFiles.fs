/// Tests of `tansu apply`, `tansu export` and `--apply`.
module Tansu.PropertyTests.CommandLine.ClusterFiles

open System
open System.IO
open System.Text
open System.Text.RegularExpressions
open Expecto
open Tansu.Tool.Applying
open Tansu.PropertyTests
open Tansu.PropertyTests.Stores
open Tansu.PropertyTests.EndToEnd.RealBroker
open Tansu.PropertyTests.CommandLine.DropInRig

let private specOf (text: string) = ClusterFile("f", text).Spec

let private example () =
    let page =
        File.ReadAllText $"{Machine.repository}/docs/guides/topics-from-a-file.md"

    String.concat "" [
        for block in Regex.Matches(page, "(?s)```yaml\n((topics|acls|quotas|limits):.*?)```") -> block.Groups[1].Value
    ]

let private orders (partitions: int) (retention: string) =
    $"topics:\n- name: orders\n  partitions: {partitions}\n  config:\n    retention.ms: {retention}\n"

let private reader = "acls:\n- {principal: 'User:a', topic: t, operations: read}\n"

let private loopback = [ "--listener-url"; "tcp://127.0.0.1:0" ]

let private superUser = [ "SUPER_USERS", "User:ANONYMOUS" ]

let private invalid = [
    "topic:\n- a", 1, "Did you mean 'topics'?"
    "- a", 1, "must be a mapping"
    "topics:\n- a\n- partitions: 3", 3, "'name' is missing"
    "topics:\n- a.b\n- a_b", 3, "on line 2"
    "topics:\n- a b", 2, "invalid topic name"
    "topics:\n- __consumer_offsets", 2, "internal topic"
    "topics: [a]\ntopics: [b]", 2, "duplicate key"
    "topics:\n- name: a\n   partitions: 3", 3, "invalid YAML"
    "topics:\n- name: a\n  config:\n    retension.ms: 1", 4, "Did you mean 'retention.ms'?"
    "# a\n\ntopics:\n\t- a", 4, "tab"
    "limits:\n- prefix: ads.", 2, "needs a limit"
    "limits:\n- {prefix: 'ads.*', partitions: 1}", 2, "without a wildcard"
    "limits:\n- {prefix: a, retention.ms: soon}", 2, "soon"
    "limits:\n- {prefix: a, partitions: 1}\n- {prefix: a, partitions: 2}", 3, "already has a limit"
    orders 0 "1", 3, "partitions must be"
    orders 1 "soon", 5, "retention.ms"
    orders 1 "", 5, "must have a single value"
    reader.Replace("read", "3"), 2, "unknown operation"
    reader.Replace("read", "[]"), 2, "unknown operation"
    reader.Replace("topic: t", "topic: t, group: g"), 2, "exactly one resource"
    reader.Replace("User:", ""), 2, "principal"
    "quotas:\n- user: a", 2, "needs a limit"
    "quotas:\n- user: a\n  connection_creation_rate: 1", 3, "connection_creation_rate"
    "topics: &a [*a]", 1, "unknown anchor"
    "topics: " + String('[', 100_000), 1, ""
]

let private reading = [
    testCase "all spellings and encodings of a file mean the same"
    <| fun () ->
        use scratch = new Scratch()
        let expected = specOf (orders 3 "86400000")
        Expect.equal expected.TopicSpecs[0].SpecConfigs (Map [ "retention.ms", "86400000" ]) "configs"

        for text in
            [
                "# Größe\n---\n" + orders 3 "1d # one day" + "acls:\n---\n"
                "x-a: &a {partitions: 3, replicationFactor: -1}\n\
                 topics: [{<<: *a, name: orders, config: {retention.ms: 1d}}]"
                "/* ü\n */{\"topics\":[{\"name\":\"orders\", // a\n\"partitions\":3,\
                 \"config\":{\"retention.ms\":\"1d\"}}, // b\n]} // c"
                "topics: [{<<: {partitions: '3', name: x}, name: orders, config: {retention.ms: \"86400000\"}}]"
                "{\n// a\n\t\"topics\":[{\"name\":\"orders\",\"partitions\":3,\n\t\"config\":{\"retention.ms\":86400000}}]}"
            ] do
            for encoding in [ Encoding.UTF8; Encoding.Unicode ] do
                File.WriteAllText($"{scratch.Path}/f", text.ReplaceLineEndings "\r\n", encoding)
                Expect.equal (ClusterFile.Read("apply", $"{scratch.Path}/f").Spec) expected text

    testCase "an ACL that can never match is rejected"
    <| fun () ->
        let read resource () =
            ClusterFile("f", reader.Replace("topic: t", $"topic: {resource}")) |> ignore

        for resource in [ "pay*"; "'*', pattern: prefixed"; "t, host: web1" ] do
            Expect.throwsC (read resource) (_.Message >> has [ "f, line 2:"; "would never match" ])

        read "'*', host: '::1'" ()

    testCase "an error names its line"
    <| fun () ->
        for text, line, reason in invalid do
            Expect.throwsC (fun () -> specOf text |> ignore) (_.Message >> has [ $"f, line {line}: "; reason ])

    testCase "a mutated file is read or rejected with a line"
    <| fun () ->
        let random, text = Random 77, example ()
        let symbols = "[]{}:,-?&*!|>'\"%@#\\\t\n 9"

        for _ in 1..2000 do
            let mutate (text: string) _ =
                text
                    .Remove(random.Next text.Length, 1)
                    .Insert(random.Next text.Length, string symbols[random.Next symbols.Length])

            try
                List.fold mutate text [ 0 .. random.Next 3 ] |> specOf |> ignore
            with :? ClusterFileException as failure ->
                Expect.isMatch failure.Message @"^f, line \d+: " "the place"

    testCase "the file in compose.yaml is valid"
    <| fun () ->
        let compose = YamlReader("f", File.ReadAllText $"{Machine.repository}/compose.yaml")
        let content = compose.ReadDocuments().[0].["configs"].["topics"].["content"]
        Expect.isNonEmpty (specOf content.Scalar).TopicSpecs "topics"
]

let private commands = [
    testCase "the guide's file is planned, applied once, and exported to another cluster"
    <| fun () ->
        use scratch = new Scratch()
        use source = RealBroker.Start(scratch.Path, loopback, superUser)

        let odd =
            "---\ntopics: ['null', '007']\nacls: [{principal: 'User:CN=ü, O=#😀', group: '*', operations: ALL}]"

        let file = save scratch "a.yaml" (example () + odd)

        (tool source 0 $"apply {file} --dry-run").Output
        |> has [ "create topic orders: partitions=6"; "Dry run" ]

        (tool source 0 $"apply {file} --json").Output |> has [ "\"executed\": false" ]
        Expect.equal (specOf (tool source 0 "export").Output) (specOf "") "a dry run changes nothing"
        tool source 0 $"apply {file} --execute" |> ignore
        Expect.equal (tool source 0 $"apply {file} --execute").Output "No changes.\n" "the second run"

        tool source 0 "config set --broker default log.retention.ms=-1" |> ignore
        let exported = (tool source 0 "export").Output
        let spec, wanted = specOf exported, specOf (File.ReadAllText file)
        Expect.equal (set spec.AclSpecs, set spec.QuotaSpecs) (set wanted.AclSpecs, set wanted.QuotaSpecs) "access"
        Expect.equal spec.TopicSpecs[0].SpecConfigs (Map [ "retention.ms", "-1" ]) "inherited retention"
        Expect.equal (specOf (tool source 0 "export --json").Output) spec "JSON"
        Expect.hasLength (specOf (tool source 0 "export -t ord*").Output).TopicSpecs 1 "a pattern"

        let flags =
            loopback
            @ [ "--storage-engine"; "memory://"; "--apply"; save scratch "b.yaml" exported ]

        use target = RealBroker.Start(scratch.Path, flags, superUser)
        Expect.equal (tool target 0 "export").Output exported "the other cluster"

    testCase "a file can raise a limit for its own topics, and a topic above a limit does not stop a start"
    <| fun () ->
        use scratch = new Scratch()

        let file (name: string) (limit: int) (partitions: int) =
            $"limits: [{{prefix: ord, partitions: {limit}}}]\n" + orders partitions "1d"
            |> save scratch name

        use broker =
            RealBroker.Start(scratch.Path, loopback @ [ "--apply"; file "a.yaml" 2 2 ])

        (tool broker 1 $"""apply --execute {file "b.yaml" 2 3}""").Error
        |> has [ "tansu.max.partitions.ord=2" ]

        (tool broker 0 $"""apply --execute {file "b.yaml" 3 3}""").Output
        |> has [ "set limit ord: partitions=3"; "Applied 2 changes" ]

        (tool broker 0 "export").Output
        |> has [ "limits:\n  - prefix: ord\n    partitions: 3\n" ]

        broker.Terminate() |> ignore

        let more =
            save scratch "c.yaml" "limits: [{prefix: ord, partitions: 9}]\ntopics: [orders2]"

        use again = RealBroker.Start(scratch.Path, loopback @ [ "--apply"; more ])
        again.Log |> has [ "tansu.max.partitions.ord=3" ]

    testCase "apply alters but never deletes, and a restart with the old file undoes nothing"
    <| fun () ->
        use scratch = new Scratch()

        let quota (rate: int) =
            $"quotas: [{{user: a, producer_byte_rate: {rate}}}]"

        let flags =
            loopback
            @ [ "--apply"; save scratch "old.yaml" (orders 2 "2d" + "- other\n" + quota 1) ]

        use broker = RealBroker.Start(scratch.Path, flags)

        let apply text =
            tool broker 0 ("apply --execute " + save scratch "new.yaml" text)

        let altered = apply (orders 4 "1d" + quota 2)

        altered.Output
        |> has [ "partitions 2 -> 4, retention.ms 172800000 -> 86400000"; "Applied 2 changes" ]

        altered.Error |> has [ "may delete data"; "cannot be undone" ]
        (apply (orders 1 "1d")).Error |> has [ "keeping its 4 partitions" ]

        (apply "topics: [{name: other, config: {retention.ms: 7d}}]").Error
        |> has [ "retention.ms is inherited" ]

        broker.Terminate() |> ignore

        use again = RealBroker.Start(scratch.Path, flags)
        again.Log |> has [ "2 topics, ACLs or quotas differ" ]
        let expected = specOf (orders 4 "1d" + "- {name: other, partitions: 1}\n" + quota 2)
        Expect.equal (specOf (tool again 0 "export").Output) expected "the cluster"

    for place, isShared in [ "a directory", false; "S3", true ] do
        let onStore (name: string) (body: ((string * string) list -> string -> RealBroker) -> unit) =
            testCase $"on {place}, {name}"
            <| fun () ->
                use scratch = new Scratch()
                use mock = new S3Mock.S3Mock(S3Mock.ordinary)
                let store = if isShared then onBucket mock else []

                body (fun variables text ->
                    RealBroker.Start(
                        scratch.Path,
                        loopback @ [ "--apply"; save scratch "a.yaml" text ],
                        superUser @ store @ variables
                    ))

        onStore "a deleted entry returns only by the rule for outdated settings" (fun startWith ->
            use first = startWith [] (reader + "topics: [gone]")
            tool first 0 "topic delete gone --execute" |> ignore
            tool first 0 "acl delete a --topic t --execute" |> ignore
            first.Terminate() |> ignore
            use second = startWith [] (reader + "topics: [gone, added]")
            let left = specOf (tool second 0 "export").Output
            Expect.equal (left.AclSpecs, left.TopicSpecs |> Array.map _.SpecName) ([||], [| "added" |]) "the cluster"
            second.Terminate() |> ignore
            use third = startWith [] "topics: [added]"
            third.Terminate() |> ignore
            use fourth = startWith [] (reader + "topics: [gone, added]")

            let hasAclAndTopics () =
                let found = specOf (tool fourth 0 "export").Output
                found.AclSpecs = (specOf reader).AclSpecs, found.TopicSpecs.Length

            Expect.equal (hasAclAndTopics ()) (not isShared, 2) "the entries that return"

            for logged in Regex.Matches(fourth.Log, "`tansu ((acl|topic) .*)`") do
                tool fourth 0 (logged.Groups[1].Value.Replace("'", "")) |> ignore

            Expect.equal (hasAclAndTopics ()) (isShared, 1) "the logged commands")

        onStore "new topics get the deleted ACLs without which they are open, and existing ones do not" (fun start ->
            let startWith variables =
                start (("ALLOW_EVERYONE_IF_NO_ACL_FOUND", "true") :: variables)

            let prefixed = reader.Replace("topic: t", "topic: t, pattern: prefixed")
            use first = startWith [] (prefixed + "topics: [t0]")
            tool first 0 "acl delete a --execute" |> ignore
            first.Terminate() |> ignore

            use second =
                startWith [ "KAFKA_CONFIG", "env"; "KAFKA_CREATE_TOPICS", "t2:1:1" ] (prefixed + "topics: [t0, t1]")

            let found = specOf (tool second 0 "export").Output
            Expect.equal (found.AclSpecs |> Array.map _.Resource.Name) [| "t1"; "t2" |] "the ACLs"
            Expect.hasLength found.TopicSpecs 3 "the topics")

        onStore "a revoked prefix of existing topics grants nothing on a new closed topic" (fun startWith ->
            let prefixed = reader.Replace("topic: t", "topic: t, pattern: prefixed")
            use first = startWith [] (prefixed + "topics: [t0]")
            tool first 0 "acl delete a --execute" |> ignore
            first.Terminate() |> ignore
            use second = startWith [] (prefixed + "topics: [t0, t1]")
            let found = specOf (tool second 0 "export").Output
            Expect.equal (found.AclSpecs, found.TopicSpecs.Length) ([||], 2) "the cluster")

    testCase "a new topic does not close a cluster whose ACLs were all deleted"
    <| fun () ->
        use scratch = new Scratch()

        let acls =
            reader
            + "- {principal: 'User:ANONYMOUS', cluster: kafka-cluster, operations: all}\n"

        let startWith topics =
            RealBroker.Start(scratch.Path, loopback @ [ "--apply"; save scratch "a.yaml" (acls + topics) ])

        use first = startWith ""
        tool first 0 "acl delete a --execute" |> ignore
        tool first 0 "acl delete ANONYMOUS --execute" |> ignore
        first.Terminate() |> ignore
        use second = startWith "topics: [t]"
        let found = specOf (tool second 0 "export").Output
        Expect.equal (found.AclSpecs, found.TopicSpecs.Length) ([||], 1) "the cluster"

    testCase "a file that the cluster rejects changes nothing, also at startup"
    <| fun () ->
        use scratch = new Scratch()

        let files = [
            save scratch "empty.yaml" "", "is empty"
            save scratch "large.yaml" "topics:\n- fine\n- {name: huge, partitions: 2000000000}", "line 3: topic huge"
            save scratch "lockout.yaml" ("topics: [fine]\n" + reader), "line 3: with these ACLs nobody"
        ]

        for file, reason in files do
            let ended = (run scratch.Path [] (loopback @ [ "--apply"; file ])).Result
            Expect.equal ended.exitCode 1 reason
            ended.output + ended.error |> has [ reason ]

        use broker = RealBroker.Start(scratch.Path, loopback)

        for file, reason in files do
            (tool broker 1 $"apply {file} --execute").Error |> has [ reason ]

        Expect.equal (specOf (tool broker 0 "export").Output) (specOf "") "the cluster"

    testCase "a start on S3 survives a 404 without an error code, and stops if it persists"
    <| fun () ->
        for failures, opens in [ 1, true; Int32.MaxValue, false ] do
            use mock = new S3Mock.S3Mock(S3Mock.ordinary)
            let left = ref failures

            mock.Rule <-
                fun _ ->
                    if Threading.Interlocked.Decrement &left.contents >= 0 then
                        S3Mock.Refuse(404, "NotFound")
                    else
                        S3Mock.Serve

            try
                let opening = S3Server.openFrom (mock.Endpoint 0) (S3Server.at "test/a")
                opening.GetAwaiter().GetResult().DisposeAsync().AsTask().Wait()
                Expect.isTrue opens "opened"
            with :? Tansu.Adapters.Stores.StoreRefusedException ->
                Expect.isFalse opens "stopped"

    testCase "ten brokers on S3 create 1,000 topics in one commit, and the tool needs two"
    <| fun () ->
        use scratch = new Scratch()
        use mock = new S3Mock.S3Mock(S3Mock.ordinary)

        let fileOf (prefix: string) =
            save
                scratch
                prefix
                ("topics:\n"
                 + String.concat "" [ for number in 1..1000 -> $"- {prefix}{number}\n" ])

        let variables = ("APPLY", fileOf "early") :: onBucket mock

        let brokers =
            List.init 10 (fun _ -> RealBroker.Begin(scratch.Path, loopback, variables))

        let commitsWith (prefix: string) =
            mock.Requests
            |> List.filter (fun one -> one.key.Contains "catalog" && not (one.key.Contains "snapshot"))
            |> List.filter (fun one -> Encoding.Latin1.GetString(one.body).Contains prefix)
            |> List.filter (fun one -> List.contains one.body mock.Contents)
            |> List.distinctBy _.key
            |> List.length

        try
            let created = [
                for broker in brokers do
                    // Ten starting brokers share the CPUs.
                    Expect.isTrue (broker.Started.Wait(patience * 4.0)) broker.Log

                    let exported = (tool broker 0 "export -t early*00 --timeout-ms 2m").Output
                    Expect.hasLength (specOf exported).TopicSpecs 10 "a ready broker has the topics"

                    int (Regex.Match(broker.Log, @"created (\d+) topics").Groups[1].Value)
            ]

            // A broker that has to retry finds its own topics, and does not count them.
            Expect.isLessThanOrEqual (List.sum created) 1000 "no topic is created twice"

            for _ in 1..2 do
                tool brokers.Head 0 ("apply --timeout-ms 2m --execute " + fileOf "later")
                |> ignore

            Expect.equal (commitsWith "early", commitsWith "later") (1, 2) "commits"
        finally
            for broker in brokers do
                (broker :> IDisposable).Dispose()
]

let tests = testList "topics from a file" (reading @ List.map Tier.all commands)
