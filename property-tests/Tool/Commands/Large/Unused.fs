/// `topic list --unused`, `group list --unused`, and `group delete` with patterns.
module Tansu.PropertyTests.CommandLine.Unused

open System
open Expecto
open Tansu.Codec
open Tansu.Codec.Messages
open Tansu.Codec.Records
open Tansu.PropertyTests
open Tansu.PropertyTests.CommandLine.DeskSite
open Tansu.PropertyTests.CommandLine.Running
open Tansu.PropertyTests.EndToEnd
open Tansu.PropertyTests.Handlers

let private hours (count: int) = TimeSpan.FromHours(float count)

let private siteTest name (body: Site -> unit) =
    testCase name (fun () -> using (new Site(1L <<< 30)) body)

let private write (site: Site) (timestampMs: int64) (topic: string) =
    let batch = Desk.batchAt CompressionCodec.None timestampMs 1 1
    Expect.equal (wait (site.Desk.Produce(topic, [ 0, batch ]))).Head.ErrorCode ErrorCode.None topic

let private commit (site: Site) (group: string) (topic: string) =
    site.Must $"group reset-offsets {group} --topic {topic} --to-earliest --execute"

let private beat (site: Site) (group: string) (topic: string) (epoch: int) =
    let request = GroupRequests.consumerJoin "member"
    request.GroupId <- group
    request.MemberEpoch <- epoch
    request.SubscribedTopicNames <- [| topic |]
    Expect.equal (wait (site.Desk.Ask<_, ConsumerGroupHeartbeatResponse>(request, 1))).ErrorCode ErrorCode.None group

let private share (site: Site) (group: string) (topic: string) (epoch: int) =
    let request =
        ShareGroupHeartbeatRequest(
            GroupId = group,
            MemberId = "member",
            MemberEpoch = epoch,
            SubscribedTopicNames = [| topic |]
        )

    Expect.equal (wait (site.Desk.Ask<_, ShareGroupHeartbeatResponse>(request, 1))).ErrorCode ErrorCode.None group

let private undetermined document = [
    for name in (at "undetermined" document).EnumerateArray() -> name.GetString()
]

let private topics (site: Site) (idle: string) =
    site.Json $"topic list --unused {idle}" |> column "topics" "name"

let private groups (site: Site) (flags: string) =
    site.Json $"group list --unused {flags}" |> column "groups" "group"

let private writes (site: Site) =
    site.Must "topic create backfilled emptied future never old written -c retention.ms=-1"

    for topic in [ "emptied"; "old"; "written" ] do
        write site site.NowMs topic

    write site (site.NowMs + 1_800_000L) "future"
    let oldMs = site.NowMs
    site.Pass(hours 3)
    site.Must "topic create new"
    write site 1000L "backfilled"
    write site site.NowMs "written"
    site.Must "topic delete-records emptied --all --execute"
    site.Pass(hours 1)
    site.Restart()

    let listed = site.Json "topic list --unused 2h"
    Expect.equal (column "topics" "name" listed) [ "future"; "never"; "old" ] "by the broker's clock"
    Expect.equal (number "topics.2.lastUsedMs" listed) oldMs "the time of the append"
    Expect.equal (undetermined listed) [ "emptied" ] "without records"
    Expect.equal (topics site "30m") [ "backfilled"; "future"; "never"; "new"; "old"; "written" ] "a shorter time"
    Expect.isEmpty (topics site "5h") "a longer time"

    let ran = site.Run "topic list old emptied --unused 2h"
    Expect.equal (List.map List.last (cells ran.Output)) [ "LAST USED"; "4h ago" ] "the table"
    Expect.stringContains ran.Error "Readers without a group are not seen" "the limits"
    Expect.isMatch ran.Error "1 more topic may be unused, .*: emptied" "the doubt"

    site.Maintain()
    Expect.isEmpty (List.except [ "future"; "never"; "old" ] (topics site "2h")) "merging makes no time earlier"
    site.Pass(hours 3)
    Expect.containsAll (topics site "2h") [ "backfilled"; "old"; "written" ] "merged records have a time too"

let private manyEntries (site: Site) =
    let names = [ for index in 10..49 -> $"t{index}" ]
    site.Must $"""topic create {String.Join(' ', names)}"""

    for name in names do
        site.Pass(TimeSpan.FromMinutes 1.0)
        write site site.NowMs name

    site.Restart()

    for minutes in [ 1; 10; 30 ] do
        Expect.equal (topics site $"{minutes}m") names[.. 39 - minutes] $"{minutes} minutes"

let private readers (site: Site) =
    site.Must "topic create app-store-changelog archived committed left quiet shared subscribed"
    commit site "stopped" "quiet"
    commit site "leaving" "left"
    beat site "leaving" "left" 0
    site.Pass(hours 3)
    beat site "leaving" "left" -1
    commit site "idle" "archived"
    site.Pass(hours 1)
    site.Maintain()
    site.Restart()

    Expect.all
        site.Desk.Broker.Cluster.Shards
        (fun shard -> not (shard.Replica.Current.State.Groups.ContainsKey "idle"))
        "archived"

    commit site "manual" "committed"
    beat site "app" "subscribed" 0
    share site "workers" "shared" 0
    Expect.equal (topics site "2h") [ "quiet" ] "topics"
    Expect.equal (groups site "2h") [ "stopped" ] "groups"
    Expect.equal (groups site "30m") [ "idle"; "leaving"; "stopped" ] "a shorter time"
    Expect.equal (groups site "30m --topic left") [ "leaving" ] "with a topic"
    Expect.equal (groups site "30m --type CONSUMER --lag") [ "leaving" ] "with a type"
    Expect.equal (groups site "0s") [ "idle"; "leaving"; "manual"; "stopped" ] "never one with members"
    Expect.isFalse (topics site "0s" |> List.exists _.StartsWith("__")) "never an internal topic"

    site.Must "acl create ads --consumer --topic committed --topic quiet --topic subscribed --group stopped"

    let asAds line =
        json (site.RunAs("User:ads", $"{line} --json")).Output

    Expect.equal (asAds "topic list --unused 2h" |> column "topics" "name") [ "quiet" ] "hidden groups count"
    Expect.equal (asAds "group list --unused 0s" |> column "groups" "group") [ "stopped" ] "and stay hidden"

    share site "workers" "shared" -1
    site.Pass(hours 1)
    Expect.equal (groups site "30m --type share", groups site "2h --type share") ([ "workers" ], []) "a share group"

let private undatedGroup (site: Site) =
    site.Must "topic create jobs"

    let jobs =
        AlterShareGroupOffsetsRequest.Topic(
            TopicName = "jobs",
            Partitions = [| AlterShareGroupOffsetsRequest.Partition() |]
        )

    let request =
        AlterShareGroupOffsetsRequest(GroupId = "prepared", Topics = [| jobs |])

    wait (site.Desk.Ask<_, AlterShareGroupOffsetsResponse>(request, 0)) |> ignore
    site.Pass(hours 3)
    let listed = site.Json "group list --unused 1h"
    Expect.equal (column "groups" "group" listed, undetermined listed) ([], [ "prepared" ]) "the group"
    Expect.isEmpty (topics site "1h") "its topic"

let private deadLetters (site: Site) =
    site.Must "topic create dlq.future dlq.running dlq.stopped jobs"

    for group in [ "future"; "running"; "stopped" ] do
        site.Must $"config set --group {group} errors.deadletterqueue.topic.name=dlq.{group}"

    share site "stopped" "jobs" 0
    share site "stopped" "jobs" -1
    site.Pass(hours 3)
    share site "running" "jobs" 0
    let listed = site.Json "topic list --unused 2h"
    Expect.equal (column "topics" "name" listed, undetermined listed) ([ "dlq.stopped" ], [ "dlq.future" ]) "topics"

let private unseenReaders () =
    Machine.need "kcat"
    use scratch = new RealBroker.Scratch()

    let flags = [
        "--listener-url"
        "tcp://127.0.0.1:0"
        "--lake-url"
        $"file://{scratch.Path}/lake"
    ]

    use broker = RealBroker.RealBroker.Start(scratch.Path, flags)

    let run (line: string) =
        wait (run broker.Bootstrap (List.ofArray (line.Split ' ')))

    let listed () =
        let found = json (run "topic list --unused 4s --json").Output
        column "topics" "name" found, undetermined found

    let listedGroups () =
        let found = json (run "group list --unused 4s --json").Output
        column "groups" "group" found, undetermined found

    for line in [ "table -c tansu.lake=iceberg"; "assigned quiet" ] do
        Expect.equal (run $"topic create {line}").ExitCode 0 line

    for name in [ "assigned"; "quiet" ] do
        Expect.equal (run $"group reset-offsets {name} -t {name} --to-earliest --execute").ExitCode 0 name

    let idle () =
        listed () = ([ "assigned"; "quiet" ], [ "table" ])

    broker.Until("the topics are unused", idle)

    Machine.expectSuccess [ "kcat"; "-b"; broker.Bootstrap; "-C"; "-t"; "assigned"; "-e" ]
    |> ignore

    Expect.equal (listed ()) ([ "quiet" ], [ "assigned"; "table" ]) "after a fetch without records"
    Expect.equal (listedGroups ()) ([ "quiet" ], [ "assigned" ]) "a group without members may be the reader's"
    broker.Until("the fetch is long ago", idle)

let private patterns (site: Site) =
    site.Must "topic create t"
    commit site "a-1 a-2 a-* b-1 b-2 c" "t"

    let left () =
        site.Json "group list" |> column "groups" "group"

    for flags, exitCode in [ "", 1; " --dry-run", 0 ] do
        let ran = site.Run $"group delete b-* c{flags}"
        Expect.equal ran.ExitCode exitCode ran.Error
        Expect.stringContains (ran.Output + ran.Error) "delete 3 groups: b-1, b-2, c" "the plan"

    Expect.stringContains (site.Run "group delete none-* --execute").Error "GROUP_ID_NOT_FOUND" "no match"
    Expect.hasLength (left ()) 6 "nothing is deleted yet"
    site.Must "group delete a-*"
    Expect.equal (left ()) [ "a-1"; "a-2"; "b-1"; "b-2"; "c" ] "an existing name is no pattern"
    commit site "a-*" "t"
    site.Must "group delete a-* b-? --execute"
    Expect.equal (left ()) [ "a-1"; "a-2"; "c" ] "nor beside a pattern"

let private otherBroker () =
    let mutable port = 0

    use broker =
        FakeBrokers.fake (fun request ->
            match request.ApiKey with
            | ApiKeys.ApiVersions -> FakeBrokers.allVersions () |> FakeBrokers.answer request
            | ApiKeys.Metadata ->
                let only = MetadataResponse.MetadataResponseBroker(Host = "127.0.0.1", Port = port)
                MetadataResponse(Brokers = [| only |]) |> FakeBrokers.answer request
            | _ ->
                let refused =
                    DescribeConfigsResponse.DescribeConfigsResult(ErrorCode = ErrorCode.InvalidRequest)

                DescribeConfigsResponse(Results = [| refused |]) |> FakeBrokers.answer request)

    port <- broker.Port

    for kind in [ "topic"; "group" ] do
        let said = wait (fail broker.Bootstrap [ kind; "list"; "--unused"; "1d" ])
        Expect.stringContains said "--unused needs Tansu" kind

let tests =
    testList "unused topics and groups" [
        siteTest "a write counts by the broker's stored time, and never by its timestamp" writes
        siteTest "many log entries are dated with a few reads" manyEntries
        siteTest "members and commits count, also of archived and hidden groups" readers
        siteTest "a group without a stored time is not called unused" undatedGroup
        siteTest "a dead-letter topic is used for as long as its group" deadLetters
        testCase "a topic with a table or a reader without a group is undetermined" unseenReaders
        siteTest "groups are deleted by pattern, but an existing name means only that group" patterns
        testCase "Kafka gets an explanation" otherBroker
    ]
