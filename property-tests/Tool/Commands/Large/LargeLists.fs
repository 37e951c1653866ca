/// The tool on a broker that has more topics, groups, offsets or ACLs than fit into one of its messages.
module Tansu.PropertyTests.CommandLine.LargeLists

open System
open System.Threading
open Expecto
open Tansu.Client
open Tansu.Codec
open Tansu.Codec.Messages
open Tansu.PropertyTests
open Tansu.PropertyTests.CommandLine.DeskSite
open Tansu.PropertyTests.CommandLine.Running
open Tansu.PropertyTests.Handlers

let private none = CancellationToken.None

/// The memory for messages of the smallest broker.
let private siteTest name (body: Site -> unit) =
    testCase name (fun () -> using (new Site(10L <<< 20)) body)

let private manyPartitions (site: Site) =
    let names = [ for index in 10..45 -> $"ads.{index}" ]
    site.Must $"""topic create {String.Join(' ', names)} -p 10000"""
    wait (site.Desk.Produce("ads.45", [ 9999, Desk.batch 1 ])) |> ignore
    let cluster = site.Json "cluster"
    Expect.equal (number "partitions" cluster, number "brokers.0.leads" cluster) (360_000L, 360_000L) "partitions"
    Expect.equal (number "bytes" cluster) (int64 (Desk.batch 1).Length) "the size"
    Expect.equal (site.Json "topic list ads.45" |> number "topics.0.bytes") (number "bytes" cluster) "a topic's size"
    Expect.equal (site.Json "export" |> column "topics" "name") names "the export"
    Expect.equal (site.Json "topic delete ads.* --execute" |> column "topics" "name") names "deleted"
    Expect.equal site.Refusals 0 "every message fits"

let private manyNames (site: Site) =
    let names = [| for index in 1..8000 -> $"%04d{index}".PadRight(249, 'x') |]
    let client = site.ClientOf "User:root"
    Expect.equal (wait (client.MetadataAsync(names, none))).Topics.Count names.Length "metadata"
    let outcomes = wait (KafkaAdmin(client).DeleteTopicsAsync(names, none))
    Expect.equal (outcomes |> Array.map _.Key) names "an outcome for each"
    Expect.all outcomes (fun one -> one.Error.Code = ErrorCode.UnknownTopicOrPartition) "from the broker"
    Expect.equal site.Refusals 0 "every message fits"

/// A broker whose messages are too small for its lists gives the tool what a large broker gives it.
let private sameInPieces () =
    let lists (messageBytes: int64) =
        use site = new Site(messageBytes)
        let random = Random(int Check.seed)

        let newName () =
            String(random.GetItems(ReadOnlySpan("abc".ToCharArray()), random.Next(1, 3000)))

        site.Must "topic create t -p 3"

        wait (site.Desk.Produce("t", [ for partition in 0..2 -> partition, Desk.batch 9 ]))
        |> ignore

        for round in 1..150 do
            let commit =
                GroupRequests.commitRequest (newName ()) "t" [ random.Next 3, random.NextInt64 9L ]

            wait (site.Desk.Ask<_, OffsetCommitResponse>(commit, 9)) |> ignore

            let request =
                InitProducerIdRequest(TransactionalId = newName (), TransactionTimeoutMs = 1000 + round)

            wait (site.Desk.Ask<_, InitProducerIdResponse>(request, 4)) |> ignore

            if round = 75 then
                site.Pass(TimeSpan.FromHours 1.0)
                site.Maintain()

        let admin = KafkaAdmin(site.ClientOf "User:root")

        let counting (read: unit -> string list) =
            let before = site.Refusals
            let rows = read ()
            rows, site.Refusals > before

        List.unzip [
            counting (fun () -> [
                for group in wait (admin.ListGroupsAsync([| "empty" |], [||], none)) -> group.GroupId
            ])
            counting (fun () -> [
                for group in (site.Json "group list --lag" |> at "groups").EnumerateArray() -> string group
            ])
            counting (fun () -> [
                for one in wait (admin.ListTransactionsAsync([||], none)) ->
                    $"{one.TransactionalId} {one.TransactionTimeoutMs}"
            ])
        ]

    let (whole, wholeWasDivided), (pieces, wasDivided) =
        lists (1L <<< 30), lists 200_000L

    Expect.equal (wholeWasDivided, wasDivided) ([ false; false; false ], [ true; true; true ]) "divided lists"
    Expect.all whole (fun rows -> rows.Length > 100) "rows"
    Expect.equal (List.map2 (=) pieces whole) [ true; true; true ] "lists with the same rows"

let private batchesAddUp () =
    let random = Random(int Check.seed)

    let names =
        List.init (random.Next(2000, 5000)) (fun index -> $"{index}".PadRight(random.Next 5000))

    let batches = List.ofSeq (RequestBatches.Of names)
    Expect.isGreaterThan batches.Length 1 "requests"
    Expect.isTrue (List.collect List.ofArray batches = names) "each name once, in its order"

let private manyOffsets (site: Site) =
    site.Must "topic create a b c d e f -p 500"
    site.Must "group reset-offsets small --topic a:0 --to-earliest --execute"

    for topic in "abcdef" do
        let request =
            GroupRequests.commitRequest "large" (string topic) [ for index in 0..499 -> index, 0L ]

        for partition in request.Topics[0].Partitions do
            partition.CommittedMetadata <- String('m', 3400)

        wait (site.Desk.Ask<_, OffsetCommitResponse>(request, 9)) |> ignore

    let listed = site.Json "group list --lag"
    Expect.equal (number "groups.0.totalLag" listed, number "groups.1.totalLag" listed) (0L, 0L) "both lags"
    Expect.isGreaterThan site.Refusals 0 "they do not fit into one response"

    let offsets =
        wait (KafkaAdmin(site.ClientOf "User:root").CommittedOffsetsAsync("large", none))

    Expect.equal offsets.Count 3000 "all offsets"

let private manyAcls (site: Site) =
    site.Must "acl create admin --cluster --operation alter --operation describe"
    let resource = String('t', 1024)

    let acls = [|
        for index in 1..9500 -> AclBinding(2y, resource, 3y, $"User:{index}", "*", 3y, 3y)
    |]

    let outcomes =
        wait (KafkaAdmin(site.ClientOf "User:admin").CreateAclsAsync(acls, none))

    Expect.isNone (outcomes |> Array.tryPick (_.Error >> Option.ofObj)) "created"
    Expect.equal ((site.Json "acl list" |> at "acls").GetArrayLength()) 9502 "listed"
    Expect.equal site.Refusals 0 "every message fits"

let tests =
    testList "lists above a broker's limit" [
        siteTest "topics with more than a million elements of metadata" manyPartitions
        siteTest "more names than one request may have" manyNames
        testCase "groups and transactional ids in pieces are the same as whole" sameInPieces
        testCase "divided requests have all names" batchesAddUp
        Tier.all (siteTest "the offsets of one group" manyOffsets)
        Tier.all (siteTest "ACLs" manyAcls)
    ]
