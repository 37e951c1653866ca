/// Command lines of the commands for a cluster, such as `tansu topic create`: what they mean, and which are refused.
module Tansu.PropertyTests.CommandLine.Parsing

open System
open System.Text.RegularExpressions
open Expecto
open Tansu.CommandLine
open Tansu.PropertyTests
open Tansu.PropertyTests.CommandLine.Running

let private endpoint host port : Endpoint = { Host = host; Port = port }

let private taskOf (arguments: string list) =
    match parse arguments with
    | UseCluster(_, asked) -> asked
    | other -> failtest $"{other}"

let private settingsOf environment (arguments: string list) =
    match parseIn environment arguments with
    | UseCluster(settings, _) -> settings
    | other -> failtest $"{other}"

let private refusal (arguments: string list) =
    match parse arguments with
    | Refuse(line, exitCode) ->
        Expect.equal exitCode 2 line
        Expect.equal (line.Split('\n').Length) 1 "one line"
        Expect.stringStarts line "tansu: " "who speaks"
        line
    | other -> failtest $"{other}"

let private words (line: string) =
    line.Split(' ', StringSplitOptions.RemoveEmptyEntries) |> List.ofArray

let private newTopic = {
    Partitions = -1
    ReplicationFactor = -1
    Configs = [||]
    Assignments = [||]
    IfNotExists = false
}

let private change name value : ConfigChange = { Name = name; Value = value }

let private reset target =
    ResetOffsets([| "g" |], [| { Topic = "t"; Partitions = [||] } |], target, false, false)

let private grant kind name operation : AclGrant = { Kind = kind; Name = name; Operation = operation }

/// Permissions without conditions.
let private anybody = { Principals = [||]; Grants = [||]; Hosts = [||]; IsPrefixed = false; IsDenied = false }

let private meanings: (string * ClientTask) list = [
    "topic create a", OnTopics(CreateTopics([| "a" |], newTopic))
    "topic create a b --partitions 3 --replication-factor=2 --config k=v --config=l=w=x --if-not-exists",
    OnTopics(
        CreateTopics(
            [| "a"; "b" |],
            {
                Partitions = 3
                ReplicationFactor = 2
                Configs = [| change "k" "v"; change "l" "w=x" |]
                Assignments = [||]
                IfNotExists = true
            }
        )
    )
    "topic create --assignment 1:2,2:1 a",
    OnTopics(CreateTopics([| "a" |], { newTopic with Assignments = [| [| 1; 2 |]; [| 2; 1 |] |] }))
    "topic create --replica-assignment 0 a",
    OnTopics(CreateTopics([| "a" |], { newTopic with Assignments = [| [| 0 |] |] }))
    "cluster", ShowCluster
    "cluster --check", CheckCluster
    "audit", ShowAudit([||], 100)
    "audit anna delete --count 5", ShowAudit([| "anna"; "delete" |], 5)
    "cluster add-shards 3 --dry-run", AddShards(3, true)
    "cluster upgrade", UpgradeCluster(false, false)
    "cluster upgrade --dry-run --force", UpgradeCluster(true, true)
    "cluster set-history 7d", OnHistory(SetHistoryLength(Nullable 604_800_000L, false))
    "cluster set-history 0 --execute", OnHistory(SetHistoryLength(Nullable 0L, true))
    "cluster set-history default", OnHistory(SetHistoryLength(Nullable(), false))
    "topic list --deleted a*", OnHistory(ListDeletedTopics [| "a*" |])
    "topic undelete a", OnHistory(UndeleteTopic("a", "a", null, false))
    "topic undelete a --as b --execute", OnHistory(UndeleteTopic("a", "b", null, true))
    "topic undelete a --id -x_1", OnHistory(UndeleteTopic("a", "a", "-x_1", false))
    "topic restore a --at -10m --as b", OnHistory(RestoreTopic("a", "b", TimeAgo 600_000L, true, false))
    "topic restore a --at now --as b --without-offsets", OnHistory(RestoreTopic("a", "b", TimeAgo 0L, false, false))
    "topic restore a --at 1970-01-01T00:00:01.234Z", OnHistory(RestoreTopic("a", "a", JustBefore 1234L, true, false))
    "group reset-offsets g --topic t --as-of now", OnGroups(reset (CommittedAt(TimeAgo 0L)))
    "erase", EraseDeleted
    "lake status orders", ShowTables [| "orders" |]
    "lake status --check", CheckTables [||]
    "lake preview orders --count 3", ShowPreview("orders", [||], 3)
    "topic list", OnTopics(ListTopics [||])
    "topic list a b*", OnTopics(ListTopics [| "a"; "b*" |])
    "topic delete-records t:1 --before 5 --execute",
    OnTopics(DeleteRecordsBefore([| { Topic = "t"; Partitions = [| 1 |] } |], ToOffset 5L, true))
    "topic alter a --config retention.ms=7d --config retention.bytes=1GB --config segment.ms=6M --config k=5m",
    OnTopics(
        AlterTopics(
            [| "a" |],
            -1,
            false,
            [|
                change "retention.ms" "604800000"
                change "retention.bytes" "1000000000"
                change "segment.ms" "6M"
                change "k" "5m"
            |]
        )
    )
    "config set --topic t retention.ms=-1 max.message.bytes=2M",
    OnConfigs(SetConfigs(OfTopic "t", [| change "retention.ms" "-1"; change "max.message.bytes" "2097152" |]))
    "transaction list --state Ongoing", OnTransactions(ListTransactionalIds [| "Ongoing" |])
    "transaction abort a b", OnTransactions(AbortTransactions [| "a"; "b" |])
    "topic describe", OnTopics(DescribeTopics [||])
    "topic describe a b a", OnTopics(DescribeTopics [| "a"; "b" |])
    "topic alter a --partitions 5 --config k=v --delete-config l",
    OnTopics(AlterTopics([| "a" |], 5, false, [| change "k" "v"; change "l" null |]))
    "topic alter a --config k=", OnTopics(AlterTopics([| "a" |], -1, false, [| change "k" "" |]))
    "topic delete a b --if-exists", OnTopics(DeleteTopics([| "a"; "b" |], true))
    "topic delete a", OnTopics(DeleteTopics([| "a" |], false))
    "topic list a --unused 30d", OnTopics(ListUnusedTopics([| "a" |], 2_592_000_000L))
    "group list --unused 1h --lag", OnGroups(ListUnusedGroups(null, [||], [||], true, 3_600_000L))
    "group list", OnGroups(ListGroups([||], [||], false))
    "group list --state Stable,Empty --state Dead --type consumer",
    OnGroups(ListGroups([| "Stable"; "Empty"; "Dead" |], [| "consumer" |], false))
    "group describe g h", OnGroups(DescribeGroups([| "g"; "h" |], false))
    "group reset-offsets g --topic t --to-earliest", OnGroups(reset ToEarliest)
    "group reset-offsets g --topic t --to-latest --dry-run", OnGroups(reset ToLatest)
    "group reset-offsets g --topic t --to-current", OnGroups(reset ToCurrent)
    "group reset-offsets g --topic t --to-offset 7", OnGroups(reset (ToOffset 7L))
    "group reset-offsets g --topic t --shift-by -5", OnGroups(reset (ShiftBy -5L))
    "group reset-offsets g --topic t --shift-by=5", OnGroups(reset (ShiftBy 5L))
    "group reset-offsets g --topic t --by-duration PT1H30M", OnGroups(reset (ByDuration 5400000L))
    "group reset-offsets g --topic t --by-duration 90m", OnGroups(reset (ByDuration 5400000L))
    "group reset-offsets g --topic t --by-duration p2dt0.5s", OnGroups(reset (ByDuration 172800500L))
    "group reset-offsets g --topic t --to-datetime 1970-01-02", OnGroups(reset (ToTime 86400000L))
    "group reset-offsets g --topic t --to-datetime 1970-01-01T01:00:00.250+01:00", OnGroups(reset (ToTime 250L))
    "group reset-offsets g --topic t --to-datetime 1970-01-01T00:00:01", OnGroups(reset (ToTime 1000L))
    "group reset-offsets g h --topic t:0,2 --topic u --to-latest --execute",
    OnGroups(
        ResetOffsets(
            [| "g"; "h" |],
            [|
                { Topic = "t"; Partitions = [| 0; 2 |] }
                { Topic = "u"; Partitions = [||] }
            |],
            ToLatest,
            true,
            false
        )
    )
    "group reset-offsets g --all-topics --to-latest", OnGroups(ResetOffsets([| "g" |], [||], ToLatest, false, false))
    "group reset-offsets g --all-topics --to-group h --rejoin",
    OnGroups(ResetOffsets([| "g" |], [||], CommittedBy "h", false, true))
    "group delete g h", OnGroups(DeleteGroups [| "g"; "h" |])
    "group delete-offsets g --topic t:1", OnGroups(DeleteOffsets("g", [| { Topic = "t"; Partitions = [| 1 |] } |]))
    "config get --topic t", OnConfigs(GetConfigs(OfTopic "t", [||], false, false))
    "config get --broker 3 a b --all --describe", OnConfigs(GetConfigs(OfBroker 3, [| "a"; "b" |], true, true))
    "config get --broker default", OnConfigs(GetConfigs(OfAllBrokers, [||], false, false))
    "config get --group g", OnConfigs(GetConfigs(OfGroup "g", [||], false, false))
    "config set --topic t a=b c= --delete d e=f=g",
    OnConfigs(SetConfigs(OfTopic "t", [| change "a" "b"; change "c" null; change "e" "f=g"; change "d" null |]))
    "user create anna", OnUsers(CreateUser("anna", null))
    "user create anna --password-file p", OnUsers(CreateUser("anna", "p"))
    "user list", OnUsers ListUsers
    "user delete anna bert", OnUsers(DeleteUsers [| "anna"; "bert" |])
    "acl create anna User:bert --topic a --topic b --operation READ,describe_configs --host 10.0.0.0/8 --deny",
    OnAcls(
        CreateAcls {
            Principals = [| "User:anna"; "User:bert" |]
            Grants = [|
                grant "topic" "a" "read"
                grant "topic" "a" "describe-configs"
                grant "topic" "b" "read"
                grant "topic" "b" "describe-configs"
            |]
            Hosts = [| "10.0.0.0/8" |]
            IsPrefixed = false
            IsDenied = true
        }
    )
    "acl create CN=anna --consumer --producer --prefixed --topic t --group g",
    OnAcls(
        CreateAcls {
            anybody with
                Principals = [| "User:CN=anna" |]
                IsPrefixed = true
                Grants = [|
                    grant "topic" "t" "write"
                    grant "topic" "t" "describe"
                    grant "topic" "t" "create"
                    grant "topic" "t" "read"
                    grant "group" "g" "read"
                |]
        }
    )
    "acl create * --cluster --operation idempotent-write",
    OnAcls(
        CreateAcls {
            anybody with
                Principals = [| "User:*" |]
                Grants = [| grant "cluster" "kafka-cluster" "idempotent-write" |]
        }
    )
    "acl list", OnAcls(ListAcls anybody)
    "acl delete anna --topic t",
    OnAcls(DeleteAcls { anybody with Principals = [| "User:anna" |]; Grants = [| grant "topic" "t" "any" |] })
]

/// Refused command lines, each with what the message has to name.
let private refusals = [
    "topics list", "topics"
    "topic", "create, list"
    "topic make", "topic make"
    "topic create", "no topic"
    "topic create a --nope", "--nope"
    "topic create a --partitions", "--partitions"
    "topic create a --partitions 0", "'0'"
    "topic create -t", "argument '-t' must be followed by <name>"
    "topic describe --topic --csv", "'--topic' must be followed by <name>, but was '--csv'"
    "topic create a --group g", "unrecognized argument: '--group'"
    "topic create -- a", "unrecognized argument: '--'"
    "topic create a --partitions 1 --partitions 2", "more than once"
    "topic create a --replication-factor 99999", "'99999'"
    "topic create a --config k", "'k'"
    "topic create a --config =v", "'=v'"
    "topic create a --assignment 1:x", "'x'"
    "topic create a --assignment 1 --partitions 1", "--assignment"
    "topic create a --if-not-exists=true", "--if-not-exists takes no value"
    "topic create a --timeout-ms 0", "--timeout-ms"
    "user list a", "'a'"
    "topic delete-records t", "exactly one"
    "topic delete-records t --all --before 1", "exactly one"
    "topic delete-records t --before -1", "an offset, or a time"
    "topic delete-records t --older-than 7", "7d"
    "transaction abort", "no transactional id"
    "check --yes", "--execute needs --repair"
    "dump -b h:1 --storage-engine memory://", "--storage-engine and a broker are mutually exclusive"
    "topcis", "Did you mean 'topic'?"
    "consume t", "Did you mean 'cat consume'?"
    "topic lsit", "Did you mean 'list'?"
    "group reset g", "Did you mean 'reset-offsets'?"
    "topic create a --partition 1", "Did you mean '--partitions'?"
    "cluster --bootstrap-servers h", "Did you mean '--bootstrap-server'?"
    "--memory 1G", "Did you mean '--memory-limit'?"
    "verify-store --round 1", "Did you mean '--rounds'?"
    "xylophone", "'xylophone'. Try"
    "topic create a --dry-run", "'--dry-run'"
    "topic alter a", "nothing to alter"
    "topic delete", "no topic"
    "topic list --bootstrap-server x:0", "'x:0'"
    "topic list --bootstrap-server a,,b", "''"
    "topic list --bootstrap-server http://x:1", "'http://x:1'"
    "group describe --state x", "--state"
    "top --sort size", "bytes, requests, errors or throttled"
    "cost put=NaN", "name=dollars"
    "cost puts=1", "The names are put"
    "connections close", "no connection"
    "group reset-offsets --topic t --to-latest", "no group"
    "group reset-offsets g --to-latest", "--all-topics"
    "group reset-offsets g --all-topics --topic t --to-latest", "--all-topics"
    "group reset-offsets g --topic t", "--to-earliest"
    "group reset-offsets g --topic t --to-latest --to-earliest", "exactly one"
    "group reset-offsets g --topic t --to-latest --execute --dry-run", "--dry-run"
    "group reset-offsets g --topic t:x --to-latest", "'x'"
    "group reset-offsets g --topic :1 --to-latest", "':1'"
    "group reset-offsets g --topic t --to-offset -1", "'-1'"
    "group reset-offsets g --topic t --by-duration 1", "PT1H30M"
    "group reset-offsets g --topic t --by-duration P", "'P'"
    "group reset-offsets g --topic t --by-duration PT", "'PT'"
    "group reset-offsets g --topic t --to-datetime yesterday", "'yesterday'"
    "group reset-offsets g --topic t --to-datetime 12:00", "'12:00'"
    "group delete-offsets g", "--topic"
    "group delete-offsets g h --topic t", "only one"
    "config get", "--broker"
    "config get --topic t --group g", "exactly one"
    "config get --broker x", "'default'"
    "config set --topic t", "nothing to set"
    "config set --topic t a", "'a'"
    "config nope", "config nope"
    "user create", "no user"
    "acl create --topic t --operation read", "no user"
    "acl create anna --operation read", "--topic, --group"
    "acl create anna --topic t", "--producer, --consumer or --operation"
    "acl create anna --topic t --operation fly", "'fly' is not allowed: expected one of all, read"
    "acl create anna --topic t --consumer", "a --topic and a --group"
    "acl create anna --group g --producer", "needs a --topic"
    "acl delete --operation read", "specify a user"
    "user create a b", "only one"
    "user create a --password b", "--password"
]

let private servers =
    testCase "brokers: by flag, variable or default, several, with or without tcp://, port and brackets"
    <| fun () ->
        let list environment arguments =
            (settingsOf environment ([ "topic"; "list" ] @ arguments)).BootstrapServers
            |> List.ofArray

        let local = [ endpoint "localhost" 9092 ]
        Expect.equal (list [] []) local "default"
        Expect.equal (list [ "BOOTSTRAP_SERVER", "" ] []) local "an empty variable is not set"
        Expect.equal (list [ "BOOTSTRAP_SERVER", "a:1,b" ] []) [ endpoint "a" 1; endpoint "b" 9092 ] "variable"
        Expect.equal (list [ "BOOTSTRAP_SERVER", "${X}:1"; "X", "y" ] []) [ endpoint "y" 1 ] "expanded"

        let flag text =
            list [ "BOOTSTRAP_SERVER", "no:1" ] [ "--bootstrap-server"; text ]

        Expect.equal (flag "tcp://a.b-c:65535, 10.0.0.1:2") [ endpoint "a.b-c" 65535; endpoint "10.0.0.1" 2 ] "flag"
        Expect.equal (flag "::1") [ endpoint "::1" 9092 ] "an IPv6 address alone"
        Expect.equal (flag "[::1]:1,[fe80::1%2]") [ endpoint "::1" 1; endpoint "fe80::1%2" 9092 ] "with brackets"

let private unprotected = {
    PropertiesFile = null
    Protocol = null
    Mechanism = null
    User = null
    Password = null
    Token = null
    AuthorityFile = null
}

let private protection =
    testCase "encryption and login: by the scheme of the address, by variables, or by a file"
    <| fun () ->
        let security environment =
            (settingsOf environment [ "topic"; "list" ]).Security

        let protocol address =
            (security [ "BOOTSTRAP_SERVER", address ]).Protocol

        Expect.equal (security []) unprotected "nothing"

        for address, expected in
            [
                "h:1", null
                "tcp://h:1", null
                "tls://h:1", "SSL"
                "sasl+tcp://h:1,SASL_PLAINTEXT://[::1]:2", "SASL_PLAINTEXT"
                "sasl+tls://h", "SASL_SSL"
            ] do
            Expect.equal (protocol address) expected address

        let variables = [
            "COMMAND_CONFIG", "${DIR}/f"
            "DIR", "/d"
            "BOOTSTRAP_USER", "u"
            "BOOTSTRAP_PASSWORD", "${not expanded"
            "BOOTSTRAP_MECHANISM", "PLAIN"
            "BOOTSTRAP_TOKEN", "t"
            "BOOTSTRAP_CA", "${DIR}/ca.pem"
        ]

        Expect.equal
            (security variables)
            {
                PropertiesFile = "/d/f"
                Protocol = null
                Mechanism = "PLAIN"
                User = "u"
                Password = "${not expanded"
                Token = "t"
                AuthorityFile = "/d/ca.pem"
            }
            "all"

        let secret = refusal (words "topic list --bootstrap-server sasl+tls://u:secret@h:1")
        Expect.isFalse (secret.Contains "secret") "a password in the address is not repeated"

let private dotEnv =
    testCase "BOOTSTRAP_SERVER may stand in .env, and only its own invalid line there is an error"
    <| fun () ->
        let parse text =
            CommandLine.Parse([| "topic"; "list" |], "1.2.3", Func<_, _>(fun _ -> null), text)

        match parse "BOOTSTRAP_SERVER=a:1" with
        | UseCluster(settings, _) -> Expect.equal settings.BootstrapServers [| endpoint "a" 1 |] "the file's"
        | other -> failtest $"{other}"

        for foreign in
            [
                "?"
                "LOG_LEVEL: debug"
                "app.name=x"
                "A=\"x\nBOOTSTRAP_SERVER y\n\""
                "NAME=f\uFFFDr"
            ] do
            Expect.isTrue (parse foreign).IsUseCluster foreign

        match parse "BOOTSTRAP_SERVER: a:1" with
        | Refuse(line, 1) -> Expect.stringContains line ".env line 1" "line"
        | other -> failtest $"{other}"

let private common =
    testCase "every command for a cluster takes --json, --timeout-ms, --bootstrap-server and --command-config"
    <| fun () ->
        for line, asked in meanings do
            let settings =
                settingsOf
                    []
                    (words line
                     @ words "--json --timeout-ms 5 --bootstrap-server h:1 --command-config f")

            Expect.equal
                settings
                {
                    BootstrapServers = [| endpoint "h" 1 |]
                    HasBootstrapServers = true
                    TimeoutMs = 5
                    Json = true
                    Consent =
                        if line.Contains "--dry-run" then Consent.Withheld
                        elif line.Contains "--execute" then Consent.Given
                        else Consent.Asked
                    Security = { unprotected with PropertiesFile = "f" }
                    Registry = (settingsOf [] (words line)).Registry
                }
                line

            Expect.equal (settingsOf [] (words line)).TimeoutMs 30000 line
            Expect.isFalse (settingsOf [] (words line)).Json line
            Expect.equal (taskOf (words "--json" |> List.append (words line))) asked line

/// Returns the commands that `tansu --help` lists, except for the two without flags.
let commands () =
    match parse [ "--help" ] with
    | Print text ->
        Regex.Matches(text, @"(?m)^ {4}([a-z-]+( [a-z-]+)?) {2,}\S")
        |> Seq.map _.Groups[1].Value
        |> Seq.filter (fun command -> not (List.contains command [ "version"; "completion"; "health" ]))
        |> List.ofSeq
    | other -> failtest $"{other}"

/// Returns the flags that the help of a command lists.
let flagsOf (command: string) =
    match parse (words command @ [ "--help" ]) with
    | Print text ->
        Regex.Matches(text, @"^ {4}(--[a-z0-9-]+)(?:, (--[a-z0-9-]+))?", RegexOptions.Multiline)
        |> Seq.collect (fun found -> [ found.Groups[1].Value; found.Groups[2].Value ])
        |> Seq.filter (fun flag -> flag <> "" && flag <> "--help")
        |> List.ofSeq
    | other -> failtest $"{other}"

/// Returns the names in the parser's own table of commands, which is internal.
let private declared () =
    let get (owner: Type) (name: string) (target: obj) =
        let flags =
            Reflection.BindingFlags.NonPublic
            ||| Reflection.BindingFlags.Static
            ||| Reflection.BindingFlags.Instance

        owner.GetProperty(name, flags).GetValue target

    let table =
        get (typeof<Command>.Assembly.GetType "Tansu.CommandLine.ClientCommands") "all" null

    [
        for command in (table :?> Collections.IEnumerable) -> string (get (command.GetType()) "Name" command)
    ]

let private optionalArguments =
    testCase "the usage line has brackets exactly if a command runs without its arguments"
    <| fun () ->
        let alternatives =
            Map [
                "acl delete", " --topic t"
                "config get", " --topic t"
                "config set", " --topic t --delete retention.ms"
                "mirror", " --from-registry http://a --to-registry http://b"
                "quota delete", " --user u"
                "schema show", " --id 1"
            ]

        for command in declared () do
            let usage =
                Regex.Match((runIn [] (words $"{command} --help")).Result.Output, "USAGE: .*").Value

            let line = command + " --json" + defaultArg (alternatives.TryFind command) ""
            let variables = [ "STANDBY_STORE", "file:///standby"; "TANSU_CONFIG_DIR", "/nonexistent" ]
            Expect.equal (usage.Contains " <") (parseIn variables (words line)).IsRefuse usage

let private help =
    testCase "every command is in the help, and explains itself, its flags and the exit codes"
    <| fun () ->
        let commands = commands ()
        Expect.equal (List.sort commands) (List.sort ("broker" :: "verify-store" :: declared ())) "commands"

        for command in commands do
            Expect.isNonEmpty (flagsOf command) command

            for asking in
                (if command.Contains ' ' then
                     [ "--help"; "-h" ]
                 else
                     [ "--help" ]) do
                match parse (words command @ [ asking ]) with
                | Print text ->
                    Expect.stringContains text $"USAGE: tansu {command}" "usage"

                    if command.Contains ' ' then
                        Expect.stringContains text "EXIT CODES" "exit codes"
                | other -> failtest $"{other}"

        for group in
            [
                "topic"
                "group"
                "config"
                "user"
                "acl"
                "quota"
                "profile"
                "transaction"
                "cat"
                "perf"
                "schema"
            ] do
            match parse [ group; "--help" ] with
            | Print text ->
                Expect.equal
                    (set [
                        for found in Regex.Matches(text, @"(?m)^ {4}([a-z]+ [a-z-]+) ") -> found.Groups[1].Value
                    ])
                    (commands |> List.filter _.StartsWith(group + " ") |> set)
                    group
            | other -> failtest $"{other}"

let private screen =
    testCase "the help fits 80 columns, and finds a command by its job"
    <| fun () ->
        match parse [ "--help" ] with
        | Print text ->
            let lines = text.Split '\n'
            Expect.all lines (fun line -> line.Length <= 80) "columns"

            for job, command in
                [
                    "run a broker", "broker"
                    "versions", "cluster"
                    "print records", "cat consume"
                    "add partitions", "topic alter"
                    "empty a topic", "topic delete-records"
                    "deleted topic", "topic undelete"
                    "back up", "backup"
                    "lag", "group describe"
                    "replay", "group reset-offsets"
                    "hang", "transaction abort"
                    "retention", "config set"
                    "password", "user create"
                    "permissions", "acl create"
                    "deleted records", "erase"
                    "tables", "lake status"
                    "migrate", "mirror"
                    "fail over", "promote"
                    "throughput", "perf produce"
                    "corruption", "check"
                    "safe", "verify-store"
                    "shell", "completion"
                    "commit", "version"
                ] do
                Expect.isMatch text $"(?mi)^    {command} .*{job}" job
        | other -> failtest $"{other}"

let private shortForms =
    testCase "every command takes -b, and sizes and times with units"
    <| fun () ->
        for line in
            [ "cat produce t"; "cat consume t"; "perf latency t"; "dump" ]
            @ List.map fst meanings do
            let settings = settingsOf [] (words $"{line} -b h:1 --timeout-ms 2s")
            Expect.equal (settings.BootstrapServers, settings.TimeoutMs) ([| endpoint "h" 1 |], 2000) line

        for short, long in
            [
                "cat produce t --batch-bytes 1M --linger-ms 1s", "cat produce t --batch-bytes 1048576 --linger-ms 1000"
                "perf produce t --record-size 1kB --duration 5m", "perf produce t --record-size 1000 --duration 300"
            ] do
            // Compare the printed fields, because tasks of `perf` are equal only to themselves.
            Expect.equal $"%A{taskOf (words short)}" $"%A{taskOf (words long)}" short

        Expect.isTrue
            (parseIn [ "BOOTSTRAP_SERVER", "h:1" ] [ "dump" ]).IsDumpStore
            "only a flag makes dump ask a broker"

let private forgottenValues =
    testCase "a flag is no value, unless it follows an equals sign"
    <| fun () ->
        for flag in declared () |> List.collect flagsOf |> List.distinct do
            Expect.stringContains (refusal (words $"cat consume t --search {flag}")) $"write --search={flag}" flag

            match taskOf (words $"cat consume t --search={flag}") with
            | ConsumeRecords asked -> Expect.equal asked.Search flag "the value"
            | other -> failtest $"{other}"

let private escapes =
    testCase "a format has only the escapes of its help, and any other backslash stays"
    <| fun () ->
        match taskOf [ "cat"; "consume"; "t"; "--format"; @"%v\n\r\t\01\\n\x41\x80\u0041\q\x4\" ] with
        | ConsumeRecords asked -> Expect.equal asked.Format ("%v\n\r\t\0001" + @"\nA\x80\u0041\q\x4\") "format"
        | other -> failtest $"{other}"

let tests =
    testList "parsing" [
        testList "means" [
            for line, asked in meanings do
                testCase line <| fun () -> Expect.equal (taskOf (words line)) asked line
        ]
        testList "is refused with one line that says why" [
            for line, named in refusals do
                testCase line
                <| fun () ->
                    let refused = refusal (words line)
                    Expect.stringContains refused named "what is wrong"
                    Expect.stringContains refused "--help" "where to look"
        ]
        servers
        protection
        dotEnv
        common
        help
        optionalArguments
        screen
        shortForms
        forgottenValues
        escapes
        Check.property
            "any words after a command are understood or refused, never a crash"
            (fun (index: FsCheck.NonNegativeInt) (rest: string list) ->
                let commands = commands ()
                let command = commands[index.Get % commands.Length]
                parse (words command @ (rest |> List.filter (isNull >> not))) |> ignore)
    ]
