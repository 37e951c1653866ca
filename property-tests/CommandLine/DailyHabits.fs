/// The habits of users of kcat, rpk and Kafka's tools: short flags, times, quotas, and completion.
module Tansu.PropertyTests.CommandLine.DailyHabits

open System
open System.IO
open System.Threading
open Expecto
open Tansu.Client
open Tansu.CommandLine
open Tansu.Tool.Records
open Tansu.PropertyTests
open Tansu.PropertyTests.EndToEnd.RealBroker
open Tansu.PropertyTests.CommandLine.Running
open Tansu.PropertyTests.CommandLine.Cats

let private words (line: string) = List.ofArray (line.Split ' ')

let private alike = [
    "-b h:1 topic list", "topic list --bootstrap-server h:1"
    "--json --bootstrap-server=h:1 --timeout-ms 5 cluster", "cluster -b h:1 --timeout-ms 5 --json"
    "version", "--version"
    "help topic create", "topic create --help"
    "backup", "backup --help"
    "backup a b --as-of -1h --yes", "backup a b --at -1h --execute"
    "erase -y", "erase --execute"
    "topic undelete a --yes", "topic undelete a --execute"
    "topic undelete a --dry", "topic undelete a --dry-run"
    "topic create a --execute", "topic create a"
    "group reset-offsets g -t t --as-of=-1h --yes", "group reset-offsets g -t t --at -1h --execute"
    "check /a --data-store /b --repair --yes",
    "check --storage-engine file:///a --data-store file:///b --repair --execute"
    "dump ./a", $"dump --storage-engine file://{Environment.CurrentDirectory}/a"
    "verify-store /a", "verify-store --storage-engine file:///a"
    "--storage-engine /a --lake-url /b", "--storage-engine file:///a --lake-url file:///b"
    "cat consume t -n 2 -o -3 -p 1,2", "cat consume t --count 2 --from -3 --partition 1,2"
    "cat produce t -p 1", "cat produce t --partition 1"
    "perf produce t -n 5", "perf produce t --records 5"
    "topic create --topic a -t b -p 3", "topic create a b --partitions 3"
    "topic create a -r 3 -c retention.ms=1d", "topic create a --replication-factor 3 --config retention.ms=1d"
    "topic produce t -k a -z lz4", "cat produce t --key a --compression lz4"
    "-b h:1 topic consume t --num 1", "cat consume t --count 1 -b h:1"
    "help topic consume", "cat consume --help"
    "topic ls a", "topic list a"
    "cluster info", "cluster"
    "cat produce t -K: -H a=b:c -H d:e -p1", "cat produce t --key-separator : --header a=b:c --header d=e -p 1"
    "cat consume t -o start -J", "cat consume t --json"
    "cat consume t -o-5", "cat consume t --from -5"
    "cat consume t -o @1700000000", "cat consume t -o 2023-11-14T23:13:20+01:00"
    "topic restore t --at @1700000000123", "topic restore t --at 2023-11-14T22:13:20.123Z"
    "group ls", "group list"
    "topic delete --topic=a", "topic delete a"
    "group describe --group g", "group describe g"
    "group reset-offsets -g g -t t --to-latest", "group reset-offsets g --topic t --to-latest"
]

let private completed (line: string) =
    match parse [ "__complete"; $"tansu {line}" ] with
    | Print text -> text.Split('\n', StringSplitOptions.RemoveEmptyEntries) |> List.ofArray
    | other -> failtest $"{other}"

let private reading =
    testList "flags" [
        testCase "other spellings mean the same"
        <| fun () ->
            for habit, usual in alike do
                let meaning line =
                    match parse (words line) with
                    | UseCluster(settings, asked) -> $"%A{settings} %A{asked}"
                    | Print text -> text
                    | RunBroker(options, _) ->
                        $"{options.Get BrokerFlags.StorageEngine} {options.Get BrokerFlags.LakeUrl}"
                    | Refuse(text, _) -> failtest text
                    | other -> $"%A{other}"

                Expect.equal (meaning habit) (meaning usual) habit

            match parse (words "cat produce t --null-value -n") with
            | UseCluster(_, ProduceRecords asked) -> Expect.equal asked.NullValue "-n" "a value is no flag"
            | other -> failtest $"{other}"

        testCase "the help of a command lists the commands below it"
        <| fun () ->
            for command, below in [ "cluster", "add-shards"; "fork", "release" ] do
                match parse [ command; "--help" ] with
                | Print text -> Expect.stringContains text $"\n    {command} {below} " command
                | other -> failtest $"{other}"

        testCase "version prints the OpenSSL version after the lines that scripts parse"
        <| fun () ->
            use scratch = new Scratch()

            let printed argument =
                (runBy tansu scratch.Path [] [ argument ]).Result.output

            Expect.isMatch (printed "--version") @"^tansu \S+\s+\z" "one line"

            if OperatingSystem.IsLinux() then
                Expect.isMatch (printed "version") @"^tansu \S+\ncommit \S+\nopenssl [1-9]\.\d+\.\d+\n\z" "three lines"

        testCase "mistakes are named"
        <| fun () ->
            for line, reason in
                [
                    "topic list -n 1", "'-n'"
                    "topic delete --topic --if-exists a", "'--topic' must be followed by <name>"
                    "cat produce t --key --dry-run", "'--key' must be followed by <text>"
                    "cat consume t --details --json", "mutually exclusive"
                    "cat resend t --resume 0:5-1", "partition:first-last"
                    "cat resend t --resume 0:1-5,0:5-9", "offset 5 of partition 0 twice"
                    "cat consume t --from 1h", "-1h for an hour ago"
                    "cat consume t --until soon", "--until: 'soon'"
                    "quota set producer_byte_rate=1", "--user, --client-id or --ip"
                    "quota set --user a request_percentage=5M", "'5M'"
                    "quota set --user a", "no quota"
                    "topic delete a --yes=false", "--yes takes no value"
                    "topic undelete a --yes --dry-run", "--execute and --dry-run are mutually exclusive"
                    "mirror a b --execute --dry-run", "--execute and --dry-run are mutually exclusive"
                    "check /a --storage-engine /b", "'/a'"
                    "--lake-url bucket/lake", "expected ./directory"
                    "bakcup", "Did you mean 'backup'?"
                    "topic rm a", "Did you mean 'delete'?"
                    "cluster grow", "upgrade, add-shards"
                    "--data-dir /a", "Did you mean '--storage-engine'?"
                    "cat consume t --beginning", "Did you mean '--from-beginning'?"
                    "completion fish", "bash or zsh"
                ] do
                match parse (words line) with
                | Refuse(text, 2) -> Expect.stringContains text reason line
                | other -> failtest $"{other}"

        testCase "every command and flag is completed"
        <| fun () ->
            for command in Parsing.commands () do
                Expect.contains (completed command) (Array.last (command.Split ' ')) command
                Expect.equal (set (completed $"{command} --")) (set ("--help" :: Parsing.flagsOf command)) command

            for line, expected in
                [
                    "-b h:1 topi", [ "topic" ]
                    "cluster up", [ "upgrade" ]
                    "--vers", [ "--version" ]
                    "--shards 2 --stora", [ "--storage-engine" ]
                    "broker --auto-create-topics ", [ "true"; "false" ]
                    "broker --auto-create-topics=f", [ "false" ]
                    "topic list --command-config ", []
                    "topic create ", []
                    "completion z", [ "zsh" ]
                ] do
                Expect.equal (completed line) expected line

        Check.property "any line is completed without a crash" (fun (FsCheck.NonNull(line: string)) ->
            parse [ "__complete"; line ] |> ignore)
    ]

let private write (broker: RealBroker) (arguments: string) (lines: string list) =
    let ran =
        (cat broker.Bootstrap (String.concat "\n" lines) (words $"produce {arguments}")).Result

    Expect.equal ran.ExitCode 0 ran.Error
    ran.Error

let private read (broker: RealBroker) (arguments: string) =
    let ran = (cat broker.Bootstrap "" (words $"consume {arguments}")).Result
    Expect.equal ran.ExitCode 0 ran.Error
    ran

let private times (broker: RealBroker) =
    let now = DateTimeOffset.UtcNow

    let ago (hours: int) =
        now.AddHours(float -hours).ToUnixTimeMilliseconds()

    // All four records are in one batch.
    [
        for hours in [ 7; 5; 3; 1 ] -> $$"""{"value":"{{hours}}","timestamp":{{ago hours}}}"""
    ]
    |> write broker "times --json --linger-ms 1m"
    |> ignore

    for flags, expected in
        [
            "--from -4h", "31"
            "--until -4h", "75"
            $"-o -6h --until @{ago 1}", "53"
            $"""--until {now.AddHours(-6.0).ToString "s"}Z""", "7"
            "--until 2999-01-01", "7531"
            "--from 3 --until 1", ""
            "-g halves --until 2", "75"
            "-g halves", "31"
        ] do
        Expect.equal (read broker $"times --format %%s {flags}").Output expected flags

let private ofKcat (broker: RealBroker) =
    let kcat (flags: string) input =
        (shell "kcat" (words $"-b {broker.Bootstrap} -q {flags}") input).Result

    kcat "-P -t first -K: -Z -H a=1 -H b" "k:jörg \"x\"\ngone:\n" |> ignore
    let printed = kcat "-C -t first -e -J" ""
    let told = write broker "second --json" [ printed ]
    Expect.isFalse (told.Contains "tombstone") "a payload that is null is meant"
    Expect.equal (kcat "-C -t second -e -J" "") (printed.Replace("first", "second")) "the same records"

let private transactions (broker: RealBroker) =
    write broker "held" [ "a" ] |> ignore
    let pipe = Pipelines.Pipe()

    let settings, asked =
        match parse (words $"cat produce held --transactional-id billing -b {broker.Bootstrap}") with
        | UseCluster(settings, asked) -> settings, asked
        | other -> failtest $"{other}"

    let client = Tansu.Tool.Connecting.Clients.ClientOf(settings, "1")
    let follower = HeldBackRecords(client, [| TopicPartition("held", 0) |], FromEnd)

    let look () =
        follower.NotesAsync(CancellationToken.None).Result.Count

    Expect.equal (look ()) 0 "nothing is held back yet"

    let producing =
        CatCommand.RunAsync(
            settings,
            asked,
            "1",
            pipe.Reader.AsStream(),
            Stream.Null,
            TextWriter.Null,
            CancellationToken.None
        )

    pipe.Writer.WriteAsync(ReadOnlyMemory "b\nc\n"B).AsTask().Wait()
    read broker "held --isolation read_uncommitted --follow -n 3" |> ignore
    write broker "held" [ "d" ] |> ignore

    let note (records: string) =
        $"note: topic held: the open transaction of 'billing' holds back {records}; "
        + "see --isolation read_uncommitted, and `tansu transaction list`\n"

    for flags, expected in
        [
            "held", ("a\n", note "3 records")
            "held --until 2", ("a\n", note "1 record")
            "held --until 1", ("a\n", "")
            "held -n 1", ("a\n", "")
            "held --isolation read_uncommitted", ("a\nb\nc\nd\n", "")
        ] do
        let ran = read broker flags
        Expect.equal (ran.Output, ran.Error) expected flags

    Expect.equal [ look (); look (); look () ] [ 0; 1; 0 ] "a follower tells once, of a transaction that stays open"
    client.DisposeAsync().AsTask().Wait()
    pipe.Writer.Complete()
    Expect.equal producing.Result 0 "committed"
    let ran = read broker "held"
    Expect.equal (ran.Output, ran.Error) ("a\nb\nc\nd\n", "") "nothing is left"

let private quotas (broker: RealBroker) =
    let ok line =
        (succeed broker.Bootstrap (words $"quota {line}")).Result

    let refused line =
        (fail broker.Bootstrap (words $"quota {line}")).Result

    let listed flags =
        cells (ok $"list{flags}") |> List.tail |> List.map (String.concat "|")

    Expect.equal (ok "set --user anna producer_byte_rate=10MB request_percentage=12.5") "user=anna: set\n" "set"
    ok "set --user anna --client-id default consumer_byte_rate=1K" |> ignore
    ok "set --ip 10.0.0.1 connection_creation_rate=5" |> ignore

    let all = [
        "ip=10.0.0.1|connection_creation_rate|5"
        "user=anna|producer_byte_rate|10000000"
        "user=anna|request_percentage|12.5"
        "user=anna client-id=(default)|consumer_byte_rate|1024"
    ]

    Expect.equal (listed "") all "all"
    Expect.equal (listed " --user anna") all[1..] "of a user"
    let document = json (ok "list --client-id default --json")
    Expect.isNull (text "quotas.0.entity.client-id" document) "the default"
    Expect.equal (number "quotas.0.values.consumer_byte_rate" document) 1024L "JSON"
    Expect.stringContains (refused "set --user anna speed=1") "speed" "the broker judges names"
    Expect.stringContains (refused "delete --user anna producer_bytes_rate") "'producer_byte_rate'?" "mistyped"
    ok "delete --user anna producer_byte_rate" |> ignore
    ok "delete --ip 10.0.0.1" |> ignore
    Expect.equal (listed "") all[2..] "the rest"
    Expect.stringContains (refused "delete --ip 10.0.0.1") "has no quotas" "nothing to delete"

let private longNames (broker: RealBroker) =
    let name = String('ä', 20_000)
    write broker "short" [ "a" ] |> ignore

    for line in
        [
            "topic create @"
            "topic describe @"
            "group describe @"
            "config set --topic short cleanup.policy=@"
            "acl create @ --cluster --operation all"
            "quota set --user @ request_percentage=1"
            "transaction abort @"
        ] do
        let said = (fail broker.Bootstrap (words (line.Replace("@", name)))).Result
        Expect.stringContains said "exceeds the limit of 32767" line

    for line in
        [
            "produce @"
            "produce short --transactional-id @"
            "consume @"
            "consume short -g @"
        ] do
        let ran = (cat broker.Bootstrap "a" (words (line.Replace("@", name)))).Result
        Expect.equal (ran.ExitCode, ran.Error.Contains "exceeds the limit of 32767") (1, true) line

let private completing (broker: RealBroker) =
    write broker "orders" [ "a" ] |> ignore

    for group in [ "shop"; "shop;x"; "shop$(x)" ] do
        let line = $"group reset-offsets {group} -t orders --to-latest --execute"
        (succeed broker.Bootstrap (words line)).Wait()

    for line, expected in
        [
            "topic describe ord", "orders\n"
            "cat consume -t ord", "orders\n"
            "config get --topic=ord", "orders\n"
            "cat consume orders -g sho", "shop\n"
            "group describe sho", "shop\n"
        ] do
        let arguments = [ "__complete"; $"tansu -b {broker.Bootstrap} --timeout-ms 1m {line}" ]
        Expect.equal (succeed "unused:0" arguments).Result expected line

    use scratch = new Scratch()
    let line = $"tansu topic describe -b {broker.Bootstrap} --timeout-ms 1m ord"

    let script =
        "tansu() { \"${program[@]}\" \"$@\"; }; program=(\"$@\"); source <(tansu completion bash); complete -p tansu; "
        + $"COMP_WORDS=(tansu) COMP_LINE='{line} more' COMP_POINT={line.Length}; "
        + "_tansu; echo ${COMPREPLY[*]}"

    let ran = (runBy [ "bash"; "-c"; script; "bash" ] scratch.Path [] tansu).Result
    Expect.equal ran.output "complete -o default -F _tansu tansu\norders\n" ran.error

let tests =
    let against name (checks: (RealBroker -> unit) list) =
        Tier.all (
            testCase name (fun () ->
                use scratch = new Scratch()
                use broker = start scratch

                for check in checks do
                    check broker)
        )

    testList "habits" [
        reading
        against "cat reads between times, and takes the JSON of kcat" [ times; ofKcat ]
        against "cat consume tells how many records a transaction holds back, and whose it is" [ transactions ]
        against "quotas are set, listed and deleted, and a name of 40,000 bytes gets a message" [ quotas; longNames ]
        against "topics and groups are completed, also in bash, but no name that a shell would run" [ completing ]
    ]
