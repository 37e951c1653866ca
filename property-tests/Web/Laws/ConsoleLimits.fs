/// The console's pages and excerpts give what its whole responses give.
module Tansu.PropertyTests.Handlers.ConsoleLimits

open System
open System.Text.Json.Nodes
open Expecto
open Tansu.Domain
open Tansu.PropertyTests
open Tansu.PropertyTests.Handlers.AclRequests
open Tansu.PropertyTests.Handlers.RegistryRig
open Tansu.PropertyTests.Handlers.Sites
open Tansu.PropertyTests.Handlers.TransactionRig

/// Creates things with random names, of which `anna` may see half. Some groups and transactional ids are archived.
let private fill (random: Random) (sites: Sites) =
    let desk, keys =
        sites.Desk, Tansu.Broker.Login.ScramKeys.Of(Tansu.Broker.Login.ScramMechanism.Sha256, "password")

    let newName () =
        [| "shown"; "other" |][random.Next 2]
        + String(random.GetItems(ReadOnlySpan("aB-_9".ToCharArray()), random.Next 4))

    let topics = List.distinct (List.init 20 (fun _ -> newName().Replace('_', 'c')))

    for topic in topics do
        wait (desk.Create(topic, 1, [])) |> ignore
        wait (desk.Produce(topic, [ 0, Desk.batch (1 + random.Next 5) ])) |> ignore

    for round in 1..40 do
        sites.Commit(newName (), List.randomChoiceWith random topics, [ 0, 0L ], 0)
        wait (initialize desk (newName ()) 60_000) |> ignore
        wait (grant desk [ creation $"User:{newName ()}" Operation.Read ResourceType.Topic (newName ()) ])

        let user =
            SecurityCommand.AlterCredential(
                newName (),
                Tansu.Broker.Login.ScramMechanism.Sha256.Variant,
                ValueSome keys.Credential
            )

        wait (desk.Broker.Cluster.SubmitAsync(AlterSecurity(user, false), Desk.patience))
        |> ignore

        if round = 20 then
            Waiting.until "a group is archived" (fun () ->
                sites.Commit("last", topics.Head, [ 0, 0L ], 0)
                desk.Broker.Cluster.HousekeepAsync().Wait()

                desk.Broker.Cluster.Shards
                |> Seq.exists (fun shard ->
                    (ArchiveRules.runsOf ArchiveKind.Groups shard.Replica.Current.State).Length > 0))

/// The rows of a list, without the times that move between two requests.
let private rowsOf (page: JsonNode) = [
    for KeyValue(name, rows) in page.AsObject() do
        if name <> "errors" && rows :? JsonArray then
            for row in rows.AsArray() do
                row.AsObject().Remove "lagMs" |> ignore
                row.ToJsonString()
]

let private pagesAddUp () =
    use sites = new Sites()
    let random = Random(int Check.seed)
    fill random sites

    let paged = [
        for route in LimitCases.routesOf (sites.Console.GetType()) do
            let status, text = sites.Send(sites.Console, root, $"{route}?count=1", "", [])

            if
                route.StartsWith "GET /api/"
                && status = 200
                && not (isNull (JsonNode.Parse text).["next"])
            then
                route.Substring "GET ".Length
    ]

    Expect.containsAll
        paged
        [
            for list in [ "topics"; "groups"; "lags"; "transactions"; "users"; "acls" ] -> $"/api/{list}"
        ]
        "lists"

    for path in paged do
        for user in
            [ root; anna ]
            |> List.filter (fun user -> fst (sites.Send(sites.Console, user, $"GET {path}", "", [])) = 200) do
            let rec pagesAfter (position: string) =
                let page =
                    sites.Get(sites.Console, user, $"{path}?lag=true&count={random.Next(1, 6)}{position}")

                match page["next"] with
                | null -> rowsOf page
                | next -> rowsOf page @ pagesAfter $"&after={Uri.EscapeDataString(string next)}"

            let whole = rowsOf (sites.Get(sites.LargeConsole, user, $"{path}?lag=true"))

            for _ in 1..3 do
                Expect.equal (List.sort (pagesAfter "")) (List.sort whole) $"{path} for {user}"

let private excerptsAgree () =
    use sites = new Sites()
    let random, topics = Random(int Check.seed), [ "shown"; "shown-too"; "other" ]

    for topic in topics do
        wait (sites.Desk.Create(topic, 200, [])) |> ignore

        wait (sites.Desk.Produce(topic, [ for partition in 0..199 -> partition, Desk.batch (10 + random.Next 50) ]))
        |> ignore

    for group in [ "shown-1"; "shown-2"; "shown-3" ] do
        for topic in topics do
            let partitions = List.randomSampleWith random (random.Next(150, 201)) [ 0..199 ]
            sites.Commit(group, topic, [ for partition in partitions -> partition, random.NextInt64 10L ], 4000)

        for user in [ root; anna ] do
            let describe console =
                let response = sites.Get(console, user, $"/api/group?group={group}")
                let described = response["groups"].[0]

                let rows = [
                    for row in described["offsets"].AsArray() ->
                        int (string row["lag"]), string row["topic"], string row["partition"], string row["committed"]
                ]

                response["excerptOf"], string described["totalLag"], List.sortDescending rows

            let counts, totalLag, rows = describe sites.Console
            let noCounts, wholeLag, wholeRows = describe sites.LargeConsole
            Expect.equal (isNull counts, isNull noCounts) (false, true) "only the small console gives an excerpt"
            Expect.equal (int (string counts["partitions"]), totalLag) (wholeRows.Length, wholeLag) "the sums"
            Expect.isNonEmpty rows "the excerpt"
            Expect.containsAll wholeRows rows "the rows"
            let lagOf (lag, _, _, _) = lag
            Expect.equal (List.map lagOf rows) (List.map lagOf wholeRows |> List.take rows.Length) "the largest lags"

let tests =
    testList "paths for size" [
        testCase "the pages of each list of the console add up to the whole list" pagesAddUp
        testCase "the excerpt of a large group agrees with its whole description" excerptsAgree
    ]
    |> Tier.ci
