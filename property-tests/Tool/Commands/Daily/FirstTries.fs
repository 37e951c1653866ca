/// Everyday jobs, each typed as a user of rpk or kcat would at the first try, and checked by its effect.
///
/// Four other jobs get a hint instead: creating a user and changing a password (no flag takes a password), writing a
/// table with `redpanda.iceberg.mode`, and `benchmark`.
module Tansu.PropertyTests.CommandLine.FirstTries

open System
open System.IO
open System.Text
open System.Threading
open Confluent.Kafka
open Expecto
open Tansu.CommandLine
open Tansu.Tool
open Tansu.Tool.Records
open Tansu.PropertyTests.EndToEnd
open Tansu.PropertyTests.EndToEnd.RealBroker
open Tansu.PropertyTests.CommandLine.Running

/// A shell in a script, whose variables name the cluster.
type private Shell(scratch: Scratch, broker: RealBroker) =
    let variables = [
        "BOOTSTRAP_SERVER", broker.Bootstrap
        "SCHEMA_REGISTRY_URL", broker.Registry
        "TANSU_CONFIG_DIR", scratch.Path
    ]

    member _.Bootstrap = broker.Bootstrap

    member _.File(name: string, text: string) =
        let path = Path.Combine(scratch.Path, name)
        File.WriteAllText(path, text)
        path

    member _.Start(line: string, input: string, ?environment: (string * string) list) =
        task {
            use output = new MemoryStream()
            use error = new StringWriter()

            match parseIn (defaultArg environment variables) (List.ofArray (line.Split ' ')) with
            | UseCluster(settings, (ProduceRecords _ | ConsumeRecords _ as asked)) ->
                use input = new MemoryStream(Encoding.UTF8.GetBytes input)
                use stop = new CancellationTokenSource(patience)

                let! code =
                    CatCommand.RunAsync(settings, asked, "1", input, output, error, stop.Token)

                return { ExitCode = code; Output = Encoding.UTF8.GetString(output.ToArray()); Error = string error }
            | UseCluster(settings, asked) ->
                use output = new StringWriter()
                let! code = ClusterCommand.RunAsync(settings, asked, "1", output, error)
                return { ExitCode = code; Output = string output; Error = string error }
            | Refuse(text, _) -> return failtest $"{line}: {text}"
            | _ -> return failtest $"{line}: not for a cluster"
        }

    /// Runs a command that must succeed, and returns its output.
    member this.Ok(line: string, ?input: string) =
        let ran = this.Start(line, defaultArg input "").Result
        Expect.equal ran.ExitCode 0 $"{line}: {ran.Error}"
        ran.Output

    member this.Prints(line: string, expected: string) =
        Expect.equal (this.Ok line) expected line

    member this.Shows(line: string, pattern: string) =
        Expect.isMatch (this.Ok line) pattern line

    member this.Lacks(line: string, pattern: string) =
        Expect.isNotMatch (this.Ok line) pattern line

    /// Runs a command with only the saved profiles.
    member this.Elsewhere(line: string) =
        this.Start(line, "", [ "TANSU_CONFIG_DIR", scratch.Path ]).Result

    member this.Commits(group: string, topic: string, offset: int) =
        this.Ok $"group reset-offsets {group} -t {topic} --to-offset {offset} --execute"
        |> ignore

let private order (more: string) =
    $$"""{"type":"record","name":"Order","fields":[{"name":"id","type":"int"}{{more}}]}"""

let private records: (string * (Shell -> unit)) list = [
    "produce Avro",
    fun shell ->
        let schema = shell.File("order.avsc", order "")
        shell.Ok $"registry schema create avro-value --schema {schema}" |> ignore
        shell.Ok("topic produce avro --schema-id=topic", """{"id":7}""") |> ignore
        shell.Prints("cat consume avro", "\000\000\000\000\001\014\n")
    "read Avro", _.Prints("topic consume avro --use-schema-registry -n 1", "{\"id\":7}\n")
    "check a schema before a deploy",
    fun shell ->
        for field, code in [ ""","default":0""", 0; "", 1 ] do
            let schema =
                shell.File("next.avsc", order $$""",{"name":"n","type":"int"{{field}}}""")

            let line =
                $"registry schema check-compatibility avro-value --schema {schema} --schema-version latest"

            Expect.equal (shell.Start(line, "").Result.ExitCode) code "the verdict"
    "tail",
    fun shell ->
        shell.Ok("-P -t live", "old") |> ignore
        let tail = shell.Start("-C -t live -o end -c 1", "")

        while not (tail.Wait 50) do
            shell.Ok("-P -t live", "new") |> ignore

        Expect.equal tail.Result.Output "new\n" "a later record"
    "print with a format", _.Prints(@"topic consume orders -n 2 -f %p:%o:%k=%v\n", "0:0:a=1\n0:1:b=2\n")
    "copy a topic",
    fun shell ->
        shell.Ok("-P -t copy -K:", shell.Ok "-C -t orders -e -K:") |> ignore
        shell.Prints("cat consume copy -K =", "a=1\nb=2\nc=3\n")
    "read several topics",
    fun shell -> Expect.equal (String(Array.sort (shell.Ok("-C orders copy -e -f %s").ToCharArray()))) "112233" "both"
    "produce a file as one record",
    fun shell ->
        let file = shell.File("letter.txt", "one\ntwo\n")
        shell.Ok $"-P -t files {file}" |> ignore
        shell.Prints("cat consume files --format [%v]", "[one\ntwo\n]")
    "tombstone from the tool",
    fun shell ->
        shell.Ok("topic produce gone -k a -Z", "\n") |> ignore
        shell.Ok("-P -t gone -K: -Z", "b:\n") |> ignore
        shell.Prints("cat consume gone --format %k%S", "a-1b-1")
    "send a record of 5 MB",
    fun shell ->
        shell.Ok "topic create large -c max.message.bytes=6000000" |> ignore
        shell.Ok("topic produce large", String('x', 5_000_000)) |> ignore
        shell.Prints("cat consume large --format %S", "5000000")
]

let private topics: (string * (Shell -> unit)) list = [
    "create topics in an init script",
    fun shell ->
        for result in [ "created"; "exists" ] do
            shell.Prints("topic create wide -p 3 -r 1 -c retention.ms=1000 --if-not-exists", $"wide: {result}\n")
    "count a topic's records", _.Shows("topic describe orders", "records at most 3")
    "first and last offset of each partition", _.Shows("topic describe orders -p", @"EARLIEST +LATEST\n.* 0 +3\n")
    "change retention",
    fun shell ->
        shell.Ok "topic alter-config wide --set retention.ms=86400000" |> ignore
        shell.Shows("config get --topic wide", "retention.ms +86400000")
    "put a setting back to its default",
    fun shell ->
        shell.Ok "topic alter-config wide --delete retention.ms" |> ignore
        shell.Lacks("config get --topic wide", "retention.ms")
    "add partitions",
    fun shell ->
        shell.Shows("topic add-partitions wide live --num 2 --dry-run", "2 more partitions")
        shell.Ok "topic add-partitions wide live --num 2" |> ignore
        shell.Shows("topic list wide live", @"live +3 .*\nwide +5 ")
        Expect.equal (shell.Start("topic add-partitions missing --num 2", "").Result.ExitCode) 1 "a missing topic"
    "trim a partition up to an offset",
    fun shell ->
        for partition in 0..1 do
            shell.Ok($"cat produce wide -p {partition}", "a\nb\n") |> ignore

        for consent, left in [ " --dry", "ab"; " --no-confirm", "b" ] do
            shell.Ok $"topic trim-prefix wide -o 1 -p 1{consent}" |> ignore
            shell.Prints("cat consume wide -p 1 --format %v", left)

        shell.Prints("cat consume wide -p 0 --format %v", "ab")
    "delete topics by pattern",
    fun shell ->
        shell.Ok "topic create tmp-1 tmp-2 tmp" |> ignore
        let asked = shell.Start("topic delete -r tmp-.*", "").Result
        Expect.stringContains asked.Error "delete 2 topics: tmp-1, tmp-2" "the question"
        shell.Prints("topic delete -r tmp-.* --execute", "tmp-1: deleted\ntmp-2: deleted\n")
]

let private groups: (string * (Shell -> unit)) list = [
    "which groups read a topic",
    fun shell ->
        shell.Commits("shop", "orders", 1)
        shell.Commits("other", "copy", 0)
        Expect.equal (List.map List.head (cells (shell.Ok "group list --topic orders"))) [ "GROUP"; "shop" ] "readers"
    "lag of all groups", _.Shows("group describe -r .*", "(?s)group other.*total lag 3.*group shop.*total lag 2")
    "copy offsets to a new group",
    fun shell ->
        shell.Ok "group seek shop-v2 --to-group shop --execute" |> ignore
        shell.Shows("group describe shop-v2", "orders +0 +1 ")
    "rewind a group by 15 minutes",
    fun shell ->
        let nowMs = DateTimeOffset.UtcNow.ToUnixTimeMilliseconds()

        let lines = [
            for minutes in [ 20L; 10L ] -> $$"""{"value":"a","timestamp":{{nowMs - minutes * 60_000L}}}"""
        ]

        shell.Ok("cat produce timed --json", String.concat "\n" lines) |> ignore
        shell.Commits("shop", "timed", 2)

        for consent, offset in [ " --dry-run", 2; " --execute", 1 ] do
            shell.Ok $"group seek shop --to -15m{consent}" |> ignore
            shell.Shows("group describe shop", $"timed +0 +{offset} ")
    "drop one topic from a group",
    fun shell ->
        shell.Ok "group offset-delete shop -t timed" |> ignore
        shell.Lacks("group describe shop", "timed")
        shell.Shows("group describe shop", "orders")
    "delete all console-consumer-* groups",
    fun shell ->
        shell.Commits("console-consumer-1", "orders", 0)
        shell.Prints("group delete console-consumer-* --execute", "console-consumer-1: deleted\n")
    "which host holds a partition",
    fun shell ->
        let config = ConsumerConfig(BootstrapServers = shell.Bootstrap, GroupId = "running")
        use consumer = ConsumerBuilder<Ignore, Ignore>(config).Build()
        consumer.Subscribe "orders"

        while consumer.Assignment.Count = 0 do
            consumer.Consume 20 |> ignore

        shell.Shows("group describe running", @"127\.0\.0\.1 +orders:0")
]

let private cluster: (string * (Shell -> unit)) list = [
    "is the cluster up, which version",
    fun shell ->
        shell.Shows("cluster info", @"TANSU.*\n.* \d+\.\d+\.\d+")
        shell.Shows("cluster health", "no problems")
    "throttle a noisy client",
    fun shell ->
        shell.Ok "cluster quotas alter --add producer_byte_rate=1000000 --name client-id=noisy"
        |> ignore

        shell.Shows("quota list", "client-id=noisy +producer_byte_rate +1000000")
    "find and abort a hanging transaction",
    fun shell ->
        let config =
            ProducerConfig(BootstrapServers = shell.Bootstrap, TransactionalId = "hung")

        use producer = ProducerBuilder<Null, string>(config).Build()
        producer.InitTransactions patience
        producer.BeginTransaction()
        producer.ProduceAsync("files", Message(Value = "a")).Wait()
        shell.Shows("cluster txn list", "hung +Ongoing")
        shell.Prints("cluster txn abort hung", "hung: aborted\n")
        shell.Lacks("transaction list", "Ongoing")
    "save a connection, or use a properties file",
    fun shell ->
        for name in [ "bootstrap.servers"; "metadata.broker.list" ] do
            let file = shell.File("kcat.conf", $"{name}={shell.Bootstrap}\n")
            Expect.equal (shell.Elsewhere $"-F {file} -C -t orders -e").Output "1\n2\n3\n" name

        let created = shell.Elsewhere $"profile create dev --set brokers={shell.Bootstrap}"
        Expect.stringContains created.Output "now the default profile" "as in rpk"
        Expect.stringContains (shell.Elsewhere "topic list").Output "orders" "by the profile"
]

let tests =
    testCase "everyday jobs work at the first try, in the words of rpk and kcat" (fun () ->
        use scratch = new Scratch()

        use broker =
            RealBroker.Start(
                scratch.Path,
                [
                    "--listener-url=tcp://127.0.0.1:0"
                    "--schema-registry-listener-url=tcp://127.0.0.1:0"
                    "--group-initial-rebalance-delay-ms=0"
                    $"--storage-engine={scratch.Store}"
                ]
            )

        let shell = Shell(scratch, broker)
        shell.Ok("cat produce orders -K :", "a:1\nb:2\nc:3\n") |> ignore
        let jobs = records @ topics @ groups @ cluster
        Expect.isGreaterThanOrEqual jobs.Length 28 "the jobs"

        let failures = [
            for name, job in jobs do
                try
                    job shell
                with failure ->
                    $"{name}: {failure.Message}"
        ]

        Expect.equal failures [] "the jobs that fail")
