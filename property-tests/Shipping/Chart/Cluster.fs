/// A real Kubernetes API server, with Helm and kubectl. It has no scheduler, controller or kubelet.
module Tansu.PropertyTests.Shipping.Chart.Cluster

open System
open System.Diagnostics
open System.IO
open System.Text
open System.Text.Json.Nodes
open Tansu.PropertyTests
open Tansu.PropertyTests.EndToEnd.RealBroker
open Tansu.PropertyTests.Shipping.Packages
open Tansu.PropertyTests.Waiting

let private inRepository (path: string) = Path.Combine(Machine.repository, path)

/// Returns the text of a value below a JSON node, or "" if there is none. The path has names and indexes, with slashes.
let text (path: string) (node: JsonNode) =
    let step (node: JsonNode) (name: string) : JsonNode =
        match node with
        | null -> null
        | :? JsonArray as items -> items[int name]
        | _ -> node[name]

    string (path.Split '/' |> Array.fold step node)

/// Returns the items of an array in a JSON object, which may lack it.
let items (name: string) (node: JsonNode) : JsonNode list =
    match node[name] with
    | null -> []
    | found -> List.ofSeq (found.AsArray())

/// The server, whose namespace "shop" allows only pods of the restricted level.
type Cluster private (scratch: Scratch, server: Process) =
    let environment = [
        "PATH",
        inRepository "artifacts/kubernetes/bin:"
        + Environment.GetEnvironmentVariable "PATH"
        "HOME", scratch.Path
        "KUBECONFIG", Path.Combine(scratch.Path, "kubeconfig")
        "CHART", inRepository "packaging/helm"
        "FILES", inRepository "property-tests/Shipping/Chart"
    ]

    static member Start() =
        Machine.need "kubernetes"
        let scratch = new Scratch()

        let start =
            ProcessStartInfo(
                inRepository "property-tests/servers/kubernetes.sh",
                scratch.Path :: [ for _ in 1..3 -> string (Machine.freePort ()) ],
                RedirectStandardInput = true,
                RedirectStandardOutput = true,
                RedirectStandardError = true
            )

        let server = Process.Start start
        let cluster = new Cluster(scratch, server)

        try
            match server.StandardOutput.ReadLine() with
            | "ready" -> ()
            | first -> failwith $"{first}\n{server.StandardOutput.ReadToEnd()}{server.StandardError.ReadToEnd()}"

            cluster.Do "kubectl create -f \"$FILES/cluster.yaml\""

            until "the kind ServiceMonitor" (fun () -> (cluster.Try "kubectl get servicemonitors").exitCode = 0)

            cluster
        with _ ->
            (cluster :> IDisposable).Dispose()
            reraise ()

    /// The working directory of commands.
    member _.Directory: string = scratch.Path

    /// Runs commands that may fail. They find the chart at $CHART, and the YAML files of the test in $FILES.
    member _.Try(commands: string) : Finished =
        (runBy [ "bash"; "-c"; commands ] scratch.Path environment []).Result

    /// Runs commands that must succeed. Returns their output.
    member _.Run(commands: string) : string =
        Release.bashBy [] scratch.Path environment commands

    member this.Do(commands: string) : unit = this.Run commands |> ignore

    /// Returns an object, such as "service/tansu".
    member this.Get(name: string) : JsonNode =
        JsonNode.Parse(this.Run $"kubectl get {name} -o json")

    /// Creates an object, in the way that the arguments of `kubectl create` say. Returns the server's answer.
    member this.Create(arguments: string, made: JsonNode) : JsonNode =
        File.WriteAllText(Path.Combine(scratch.Path, "object.json"), made.ToJsonString())
        JsonNode.Parse(this.Run $"kubectl create -f object.json {arguments}")

    /// Returns the keys and values of a Secret.
    member this.Secret(name: string) : Map<string, string> =
        let secret = this.Get $"secret/{name}"

        Map [
            for pair in secret["data"].AsObject() ->
                pair.Key, Encoding.UTF8.GetString(Convert.FromBase64String(string pair.Value))
        ]

    interface IDisposable with
        member _.Dispose() =
            server.StandardInput.Close()
            server.WaitForExit()
            server.Dispose()
            (scratch :> IDisposable).Dispose()
