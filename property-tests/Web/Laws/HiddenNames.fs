/// No route shows a name that the user may not describe. Routes and their parameters come from the product.
module Tansu.PropertyTests.Handlers.HiddenNames

open System
open System.IO
open System.Text.RegularExpressions
open Expecto
open Tansu.Codec
open Tansu.Codec.Messages
open Tansu.Domain
open Tansu.Web.Http
open Tansu.PropertyTests
open Tansu.PropertyTests.Handlers.AclRequests
open Tansu.PropertyTests.Handlers.RegistryRig
open Tansu.PropertyTests.Handlers.Sites
open Tansu.PropertyTests.Handlers.TransactionRig

/// The part of all hidden names that requests never contain. Requests do contain the hidden name `guessed`.
let private secret = "secret"

let private names = [ "shown"; "guessed"; secret ]

let private schemaOf (name: string) (fields: string) =
    bodyWith fields ("{'type':'record','name':'" + name + "','fields':[]}")

/// Connects each visible thing with hidden ones. No classic group has members, since Kafka shows their assignments to
/// all who may describe the group.
let private entangle (sites: Sites) =
    let desk = sites.Desk
    let registry = new Api(desk)

    for name in names do
        let table = [
            "tansu.lake", "iceberg"
            "tansu.lake.schema", "none"
            "tansu.lake.commit.ms", "100"
        ]

        wait (desk.Create(name, 2, table)) |> ignore

        wait (desk.Produce(name, [ 0, Desk.batch (if name = secret then 9 else 2) ]))
        |> ignore

        wait (desk.Create($"{name}-deleted", 1, [])) |> ignore

        wait (desk.Broker.Cluster.DeleteTopicsAsync([| ByName $"{name}-deleted" |], Desk.patience))
        |> ignore

        registry.Add($"{name}-key", schemaOf "Common" "") |> ignore

        registry.Add($"{name}-value", schemaOf (if name = "shown" then "Own" else secret) "")
        |> ignore

        registry.Add($":.other:{name}-value", schemaOf "Common" "") |> ignore
        registry.Level($"{name}-value", "NONE")

    let reference = "'references':[{'name':'Own','subject':'shown-value','version':1}]"

    registry.Add($"{secret}-referring-value", schemaOf "Referring" reference)
    |> ignore

    let alias = "{'alias':'guessed-value'}"
    registry.Is("PUT /config/shown-alias-value", alias, alias)
    wait (grant desk [ creation $"User:{secret}" Operation.Read ResourceType.Topic "shown" ])
    wait (desk.Create("shown-wide", 300, [])) |> ignore
    sites.Commit("shown-large", "shown-wide", [ for partition in 0..299 -> partition, 0L ], 4000)

    for topic in names do
        for group in "shown-large" :: names do
            sites.Commit(group, topic, [ 0, 0L ], 0)

    for name in names do
        let producer = Transactor(name, true)
        wait (producer.Initialize desk)

        for topic in names do
            wait (producer.Produce(desk, topic, [ 1, "open" ])) |> ignore

        let consumer = GroupRequests.consumerJoin "m"
        consumer.GroupId <- $"{name}-consumer"
        consumer.SubscribedTopicNames <- Array.ofList names
        Expect.equal (wait (desk.Ask<_, ConsumerGroupHeartbeatResponse>(consumer, 1))).ErrorCode ErrorCode.None "joined"

        let sharer =
            ShareGroupHeartbeatRequest(
                GroupId = $"{name}-share",
                MemberId = "m",
                SubscribedTopicNames = Array.ofList names
            )

        Expect.equal (wait (desk.Ask<_, ShareGroupHeartbeatResponse>(sharer, 1))).ErrorCode ErrorCode.None "joined"

    Waiting.until "the tables are written" (fun () ->
        let catalog = desk.Broker.Cluster.Catalog

        names
        |> List.forall (fun name -> (LakeRules.reportOf catalog catalog.TopicsByName[name]).TableRows > 0L))

/// The names of the parameters that the sites read, so that new ones are tried too.
let private parametersInSources () =
    Directory.GetFiles(Path.Combine(Machine.repository, "Tansu.Web"), "*.cs", SearchOption.AllDirectories)
    |> Seq.collect (fun file ->
        Regex.Matches(
            File.ReadAllText file,
            """(?:Parameter|Required|request\.Number|\.Is|\.Values?)\("([\w-]+)" """.Trim()
        ))
    |> Seq.map _.Groups[1].Value
    |> set

/// Values for parameters, and for the star after a segment of a path. Others get `true` or a small number.
let private valuesOf (sites: Sites) =
    let topics = [ "shown"; "shown"; "guessed"; "shown-deleted" ]

    let subjects = [
        "shown-value"
        "shown-key"
        "guessed-value"
        "shown-alias-value"
        ":.other:shown-value"
    ]

    let nowMs = string (DateTimeOffset.UtcNow.ToUnixTimeMilliseconds())

    let guids = [
        for name in names -> string (sites.Get(sites.Registry, root, $"/subjects/{name}-value/versions/1").["guid"])
    ]

    Map [
        for name in [ "topic"; "topics"; "tables" ] do
            name, topics
        for name in [ "subject"; "subjects"; "config"; "mode" ] do
            name, subjects
        for name in [ "partition"; "partitions"; "from"; "offset" ] do
            name, [ "0"; "0"; "1" ]
        "group",
        [
            "shown"
            "shown"
            "shown-large"
            "shown-large"
            "shown-consumer"
            "shown-share"
            "guessed"
        ]
        "to", [ "earliest"; "as-of"; "2" ]
        "value", [ nowMs; "1" ]
        "name", [ "retention.ms" ]
        "part", [ "value" ]
        "aliases", [ "true" ]
        "ranges", [ "0.0.5" ]
        "length", [ "2h" ]
        "versions", [ "1"; "latest" ]
        "ids", [ "1"; "2"; "3"; "4" ]
        "guids", guids
        "contexts", [ "."; ".other" ]
        "namespaces", [ "tansu" ]
        "console", [ "index.html" ]
    ]

let private bodies = [
    ""
    "{}"
    "[\"shown-share\",\"guessed\"]"
    schemaOf "Common" ""
    schemaOf "Other" "'references':[{'name':'x','subject':'guessed-value','version':1}]"
]

/// Draws a request for a route. Most have the parameters with known values, and a few others.
let private draw (random: Random) (parameters: Set<string>) (values: Map<string, string list>) (route: string) =
    let valueOf name =
        Uri.EscapeDataString(
            List.randomChoiceWith random (defaultArg (values.TryFind name) [ "true"; "true"; "1"; "" ])
        )

    let path =
        Regex.Replace(route, @"(?<=(\w+)/)\*", MatchEvaluator(fun star -> valueOf star.Groups[1].Value))

    let known, others = [| 0.5; 0.9; 1.0 |][random.Next 3], random.NextDouble() / 5.0

    let query = [
        for name in parameters + set values.Keys do
            if random.NextDouble() < (if values.ContainsKey name then known else others) then
                $"{name}={valueOf name}"
    ]

    $"{path}?{String.Join('&', query)}", List.randomChoiceWith random bodies

let private staysHidden (draws: int) () =
    use sites = new Sites()
    entangle sites

    let random, parameters, values =
        Random(int Check.seed), parametersInSources (), valuesOf sites

    let all = [ sites.Console; sites.Registry; sites.Catalog; sites.Producing ]

    let known =
        typeof<IHttpSite>.Assembly.GetTypes()
        |> Seq.filter _.IsAssignableTo(typeof<IHttpSite>)
        |> Seq.filter _.IsClass

    Expect.containsAll [ for site in all -> site.GetType() ] known "the sites"
    let token = sites.Get(sites.Console, anna, "/api/session").["token"]

    // Changes come last, since they remove what there is to show.
    let routes =
        [
            for site in all do
                for route in LimitCases.routesOf (site.GetType()) -> site, route
        ]
        |> List.sortBy (fun (_, route) -> not (route.StartsWith "GET"), route.StartsWith "DELETE")

    let leaks, shownToRoot = ResizeArray<string>(), ResizeArray()

    for site, route in routes do
        let next () = draw random parameters values route

        let askAsRoot (line: string, _) = sites.Send(site, root, line, "", [])

        // A route that rejects every request would prove nothing.
        let accepted =
            if route.StartsWith "GET" then
                match Seq.init 1000 (ignore >> next) |> Seq.tryFind (askAsRoot >> fst >> (=) 200) with
                | Some request -> [ request ]
                | None -> failtest $"{route} accepts no request: add values for it. {askAsRoot (next ())}"
            else
                []

        let requests = accepted @ List.init draws (ignore >> next)

        let findLeak (line: string, body: string) =
            let _, text = sites.Send(site, anna, line, body, [ $"X-Tansu-Token: {token}" ])

            if text.Contains secret then
                let excerpt = Regex.Match(text, ".{0,100}" + secret + ".{0,100}")
                Some $"{excerpt} in the response to {line} {body}"
            else
                None

        requests |> List.tryPick findLeak |> Option.iter leaks.Add

        if
            route.StartsWith "GET"
            && requests |> List.exists (askAsRoot >> snd >> _.Contains(secret))
        then
            shownToRoot.Add route

    Expect.isEmpty leaks (String.Join('\n', leaks))

    // The control: the same requests do find the names for a user who may see them.
    for route in
        [
            "GET /api/group"
            "GET /api/deleted"
            "GET /subjects"
            "GET /iceberg/v1/namespaces/*/tables"
        ] do
        Expect.contains shownToRoot route "the routes that show the names to a super user"

let tests =
    testList "hidden names" [
        Tier.ci (testCase "no route of the console, the registry or the catalog shows one" (staysHidden 30))
        Tier.all (testCase "nor does it for many more requests" (staysHidden 500))
    ]
