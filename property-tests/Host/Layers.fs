/// Tests of the layers: what a project knows, and that its folders form no cycle. They read the compiled code, so a
/// qualified name or an extension method counts, and a comment does not. F# needs no test: its files have an order.
module Tansu.PropertyTests.Host.Layers

open System
open System.Reflection
open Expecto
open Tansu.PropertyTests
open Tansu.PropertyTests.Host.CompiledCode

/// Lists each use of one folder by another, with an example. The files directly in the root count as one folder.
let private usesIn (assembly: string) (root: string) =
    let project = Assembly.Load assembly
    let files = filesOf project

    let folderOf (named: Type) =
        match files.TryGetValue (outermost named).MetadataToken with
        | true, path when
            named.Assembly = project
            && path.Contains $"/{root}/"
            && not (path.Contains "/obj/")
            ->
            match path.Substring(path.LastIndexOf $"/{root}/" + root.Length + 2).Split '/' with
            | [| _ |] -> Some root
            | steps -> Some steps[0]
        | _ -> None

    Map [
        for user in project.GetTypes() do
            for used in List.distinct (usedBy user) do
                match folderOf user, folderOf used with
                | Some from, Some into when from <> into ->
                    (from, into), $"{from} uses {into} ({(outermost user).Name} uses {(outermost used).Name})"
                | _ -> ()
    ]

/// Keeps the uses that are in a cycle, or between two cycles.
let rec private inCycles (uses: Map<string * string, string>) =
    let users, used = Set(Seq.map fst uses.Keys), Set(Seq.map snd uses.Keys)

    let left =
        uses
        |> Map.filter (fun (from, into) _ -> used.Contains from && users.Contains into)

    if left.Count = uses.Count then uses else inCycles left

/// Classifies a member that reaches the machine's network, threads or clocks without a port.
let private machinePartOf (user: Type) (used: MemberInfo) =
    let takes (wanted: Type) =
        match used with
        | :? MethodBase as method -> method.GetParameters() |> Array.exists (fun one -> one.ParameterType = wanted)
        | _ -> false

    let owner =
        match used with
        | :? Type as named -> named
        | _ -> used.DeclaringType

    match owner.Namespace, owner.Name, used.Name with
    | ("System.Net.Sockets" | "System.Net.Http" | "System.Net.Security"), _, _
    | "System.Net", "Dns", _ -> Some "socket"
    | "System.Threading", "Thread", _ -> Some "thread"
    | "System.Diagnostics", "Stopwatch", _
    | ("System.Threading" | "System.Timers"), "Timer", _
    | "System", _, ("get_Now" | "get_UtcNow" | "get_Today" | "get_TickCount" | "get_TickCount64" | "get_System") ->
        Some "clock"
    // OperationJobs creates its token sources with the broker's clock, which CancelAfter then uses.
    | _, "CancellationTokenSource", "CancelAfter" when user.Name <> "OperationJobs" -> Some "timeout"
    | _, ("CancellationTokenSource" | "PeriodicTimer"), ".ctor"
    | ("System.Threading" | "System.Threading.Tasks"), _, ("Delay" | "Wait" | "WaitAsync") when
        (takes typeof<TimeSpan> || takes typeof<int>)
        && not (takes typeof<TimeProvider>)
        ->
        Some "timeout"
    | _ -> None

let private machineUsesIn (assembly: string) = [
    for user in Assembly.Load(assembly).GetTypes() do
        for used in Seq.collect membersNamedBy (methodsOf user) do
            for part in Option.toList (machinePartOf (outermost user) used) do
                part, $"{(outermost user).Name} uses {used.DeclaringType}.{used.Name}"
]

let tests =
    testList "layers" [
        test "a cycle through three folders is found, and a chain into it is not" {
            let uses pairs = Map [ for pair in pairs -> pair, "" ]

            let cycle = [ "a", "b"; "b", "c"; "c", "a" ]
            Expect.equal (inCycles (uses ([ "x", "a"; "c", "y" ] @ cycle))) (uses cycle) "the uses in the cycle"
        }

        test "only wiring code and the metrics port use BrokerCore" {
            let core = typeof<Tansu.Broker.Core.BrokerCore>

            let runtime =
                Set [ "BrokerObserver"; "BrokerRuntime"; "BrokerWiring"; "OpenCluster" ]

            let wiring =
                runtime + Set [ "BrokerCore"; "AccessWiring"; "HandlerList"; "WebWiring" ]

            let users = [
                for project in [ "Tansu.Broker"; "Tansu.Web" ] do
                    for user in Assembly.Load(project).GetTypes() do
                        if List.contains core (usedBy user) then
                            (outermost user).Name
            ]

            Expect.equal (Set users - wiring) (Set [ "BrokerMetrics"; "HttpLogin" ]) "take only the services in use"
        }

        for assembly, root in
            [
                for folder in IO.Directory.GetDirectories(Machine.repository, "Tansu.*") do
                    match IO.Path.GetFileName folder with
                    | "Tansu.Host" -> "tansu", "Tansu.Host"
                    | "Tansu.Testing" -> ()
                    | name when IO.File.Exists $"{folder}/{name}.csproj" -> name, name
                    | _ -> ()
            ] do
            test $"the folders of {root} form no cycle" {
                let uses = usesIn assembly root
                Expect.isNonEmpty uses "the test finds uses"
                let cycles = String.Join("\n", (inCycles uses).Values)

                if cycles <> "" then
                    failtest $"Move a type to a lower folder, or give it less:\n{cycles}"
            }

        test "Tansu.Broker has no socket, thread or clock of its own" {
            let ofHost = machineUsesIn "tansu" |> List.map fst |> Set
            Expect.equal ofHost (Set [ "socket"; "thread"; "clock"; "timeout" ]) "the check finds each in the host"
            Expect.equal (machineUsesIn "Tansu.Broker") [] "use ITransport and the broker's TimeProvider"
        }

        test "Tansu.Adapters uses no rule but the estimate of a store's speed" {
            let rules = [
                for user in Assembly.Load("Tansu.Adapters").GetTypes() do
                    for used in usedBy user do
                        if used.Assembly.GetName().Name = "Tansu.Domain" then
                            used.Name
            ]

            Expect.equal (Set rules) (Set [ "Speed"; "SpeedModule" ]) "decide in Tansu.Log or Tansu.Engine"
        }

        for project, unknown in
            [
                "Tansu.Adapters", "Tansu.Lake"
                "Tansu.Log", "Tansu.Lake"
                "Tansu.Log", "System.Net.Sockets"
                "Tansu.Engine", "System.Net.Sockets"
                "Tansu.Broker", "System.Net.Sockets"
                "Tansu.Broker", "Tansu.Tool"
                "Tansu.Web", "System.Net.Sockets"
            ] do
            test $"{project} does not use {unknown}" {
                let known = [ for name in Assembly.Load(project).GetReferencedAssemblies() -> name.Name ]
                Expect.isFalse (List.contains unknown known) $"it references {known}"
            }
    ]
