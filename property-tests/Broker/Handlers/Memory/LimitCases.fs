/// Each API and each route of HTTP has requests at its limits in `benchmarks -- limits`.
module Tansu.PropertyTests.Handlers.LimitCases

open System
open System.IO
open Expecto
open Tansu.Client.Operations
open Tansu.Web.Http
open Tansu.PropertyTests
open Tansu.PropertyTests.Handlers.Desk

let private file = "benchmarks/Limits/requests.txt"

/// The words of each request that the benchmark sends. The first one names its case.
let private lines () = [
    for line in File.ReadLines(Path.Combine(Machine.repository, file)) do
        if line <> "" && not (line.StartsWith '#') then
            List.ofArray (line.Split ' ')
]

let private hostTypes () =
    [|
        typeof<Tansu.Host.HostObserver>
        typeof<HttpRoutes>
        typeof<Tansu.Broker.Requests.Handler>
    |]
    |> Array.collect _.Assembly.GetTypes()

/// The routes of a site. Only the registry's site leaves them to another type.
let routesOf (site: Type) =
    let owner =
        if site = typeof<Tansu.Web.SchemaApi.RegistrySite> then
            typeof<Tansu.Web.SchemaApi.RegistryApi>
        else
            site

    match owner.GetProperty "Routes" with
    | null -> failtest $"{site.Name} must list its routes in a static property Routes"
    | routes -> List.ofSeq (routes.GetValue null :?> HttpRoutes).All

let private hasCase (lines: string list list) (isOfRegistry: bool) (route: string) =
    lines
    |> List.exists (function
        | case :: method :: target :: _ ->
            case.StartsWith "registry" = isOfRegistry
            && HttpRoutes(route).Has(method, target.Split('?')[0])
        | _ -> false)

let tests =
    testList "cases at the limits" [
        deskTest "each API has a case" (fun desk ->
            task {
                let named = set [ for words in lines () -> words[1] ]

                let lacking =
                    desk.Handlers.All |> Seq.map _.Name |> Seq.filter (named.Contains >> not)

                Expect.equal (List.ofSeq lacking) [] $"APIs without a line in {file}"
            })

        testCase "the resource of Tansu's own commands has a case"
        <| fun () ->
            let named = lines () |> List.filter (List.contains "DescribeConfigs") |> List.concat
            Expect.contains named $"ResourceType={OperationForm.OperationType}" $"a line in {file}"

        testCase "each route of each site has a case"
        <| fun () ->
            let lines = lines ()

            let sites =
                hostTypes ()
                |> Array.filter (fun one -> one.IsClass && one.IsAssignableTo typeof<IHttpSite>)

            Expect.isGreaterThanOrEqual sites.Length 4 "the check finds the sites"
            Expect.isFalse (hasCase lines true "PUT /subjects/*") "the check sees a route without a case"

            for site in sites do
                let isOfRegistry = site.Name = "RegistrySite"
                let lacking = routesOf site |> List.filter (hasCase lines isOfRegistry >> not)
                Expect.equal lacking [] $"routes of {site.Name} without a line in {file}"
    ]
