/// Stands in for the scheduler and the kubelet: runs the native program as a pod of the chart's Deployment.
module Tansu.PropertyTests.Shipping.Chart.Kubelet

open System
open System.Collections.Generic
open System.IO
open System.Net.Http
open System.Net.Http.Headers
open System.Text
open System.Text.Json.Nodes
open System.Text.RegularExpressions
open Expecto
open Tansu.PropertyTests
open Tansu.PropertyTests.EndToEnd.RealBroker
open Tansu.PropertyTests.Shipping
open Tansu.PropertyTests.Shipping.Chart.Cluster
open Tansu.PropertyTests.Shipping.Packages
open Tansu.PropertyTests.Waiting

/// Makes a pod from the Deployment's template, and binds it to a node. Returns the pod as the API server has it then.
let private schedule (cluster: Cluster) (node: string) =
    let deployment = cluster.Get "deployment/tansu"
    let template = deployment["spec"].["template"]
    template["apiVersion"] <- JsonValue.Create "v1"
    template["kind"] <- JsonValue.Create "Pod"
    template["metadata"].["generateName"] <- JsonValue.Create "tansu-"

    let bind () =
        let name = cluster.Create("-o json", template) |> text "metadata/name"

        let binding =
            JsonNode.Parse
                $$"""{ "metadata": { "name": "{{name}}" }, "target": { "kind": "Node", "name": "{{node}}" } }"""

        cluster.Create($"--raw /api/v1/namespaces/shop/pods/{name}/binding", binding)
        |> ignore

        cluster.Get $"pod/{name}"

    // The server reads nodes from a cache, which may lag behind.
    let rec withZone attempts =
        let pod = bind ()

        if
            node = "without-zone"
            || (text "metadata/labels" pod).Contains "topology.kubernetes.io/zone"
        then
            pod
        elif attempts = 1 then
            failtest $"the pod has not got the zone of its node: {pod}"
        else
            withZone (attempts - 1)

    withZone 50

/// Returns the container's variables, resolved as by the kubelet. The pod's address is 127.0.0.1.
let private variablesOf (secret: string -> Map<string, string>) (pod: JsonNode) (container: JsonNode) =
    let variables = Dictionary<string, string>()

    for source in items "envFrom" container do
        for pair in secret (text "secretRef/name" source) do
            variables[text "prefix" source + pair.Key] <- pair.Value

    for variable in items "env" container do
        let from (path: string) = text $"valueFrom/{path}" variable

        variables[text "name" variable] <-
            match from "fieldRef/fieldPath", from "resourceFieldRef/resource", from "secretKeyRef/name" with
            | "", "", "" ->
                Regex.Replace(
                    text "value" variable,
                    @"\$\((\w+)\)",
                    fun (found: Match) -> variables[found.Groups[1].Value]
                )
            | "status.podIP", _, _ -> "127.0.0.1"
            | "", "limits.memory", _ ->
                let limit = text "resources/limits/memory" container
                string (int64 (limit.Replace("Mi", "")) * 1024L * 1024L)
            | "", "", name -> (secret name)[from "secretKeyRef/key"]
            | label, _, _ -> string (pod["metadata"].["labels"].[label.Split('\'')[1]])

    [ for pair in variables -> pair.Key, pair.Value ]

/// The kubelet's probes verify no certificate.
let private http =
    new HttpClient(
        new HttpClientHandler(
            UseProxy = false,
            ServerCertificateCustomValidationCallback = HttpClientHandler.DangerousAcceptAnyServerCertificateValidator
        )
    )

/// A running pod. Free ports of 127.0.0.1 replace its ports, and it can write to no file. The Service at
/// `host` and `servicePort` leads to the one pod that `isBehindService`.
type Pod(cluster: Cluster, node: string, host: string, servicePort: int, isBehindService: bool) =
    let pod = schedule cluster node
    let spec = pod["spec"]
    let container = List.exactlyOne (items "containers" spec)
    let name = text "metadata/name" pod

    let secrets =
        Collections.Concurrent.ConcurrentDictionary<string, Map<string, string>>()

    let secret (name: string) =
        secrets.GetOrAdd(name, fun name -> cluster.Secret name)

    let ports = [
        for port in items "ports" container ->
            let isService = isBehindService && text "name" port = "kafka"
            text "name" port, text "containerPort" port, (if isService then servicePort else Machine.freePort ())
    ]

    let onLoopback (value: string) =
        let moved =
            value.Replace($"{host}:9092", $"{host}:{servicePort}").Replace("[::]", "127.0.0.1")

        ports
        |> List.fold (fun value (_, port, free) -> Regex.Replace(value, $":{port}(?=$|[?])", $":{free}")) moved

    let environment = [
        for name, value in variablesOf secret pod container -> name, onLoopback value
    ]

    let root = Native.bareRoot (Path.Combine(cluster.Directory, name))

    let write (path: string) (content: string) =
        Directory.CreateDirectory(Path.GetDirectoryName(root + path)) |> ignore
        File.WriteAllText(root + path, content)

    do
        Directory.Delete(root + "/data")
        write "/etc/hosts" $"127.0.0.1 localhost {host}\n"

        for mount in items "volumeMounts" container do
            let volume =
                items "volumes" spec
                |> List.find (fun volume -> text "name" volume = text "name" mount)

            match text "configMap/name" volume with
            | "" ->
                for pair in secret (text "secret/secretName" volume) do
                    write (text "mountPath" mount + "/" + pair.Key) pair.Value
            | configMap ->
                for pair in (cluster.Get $"configmap/{configMap}").["data"].AsObject() do
                    write (text "mountPath" mount + "/" + pair.Key) (string pair.Value)

        let user =
            text "securityContext/runAsUser" spec
            + ":"
            + text "securityContext/runAsGroup" spec

        Expect.contains (Native.commandIn root) $"--userspec={user}" "the image's user"
        Expect.equal (items "args" container |> List.map string) [ "broker" ] "the arguments"

    let broker = RealBroker.Start(root, [], environment, Native.commandIn root)

    member _.Name = name

    /// Returns the port that stands for the container's port of this name.
    member _.Port(name: string) : int =
        ports
        |> List.pick (fun (named, _, free) -> if named = name then Some free else None)

    /// Sends a GET request to a port by its name. Returns the status and the body.
    member this.Get(scheme: string, port: string, path: string, ?login: string) : int * string =
        this.Send(HttpMethod.Get, scheme, port, path, ?login = login)

    /// Sends a request without a body.
    member this.Send(method: HttpMethod, scheme: string, port: string, path: string, ?login: string) : int * string =
        use request =
            new HttpRequestMessage(method, $"{scheme}://127.0.0.1:{this.Port port}{path}")

        for login in Option.toList login do
            request.Headers.Authorization <-
                AuthenticationHeaderValue("Basic", Convert.ToBase64String(Encoding.UTF8.GetBytes login))

        use response = http.SendAsync(request).Result
        int response.StatusCode, response.Content.ReadAsStringAsync().Result

    /// Waits until both probes succeed.
    member this.AwaitProbes() =
        for probe in [ "livenessProbe"; "readinessProbe" ] do
            let field (name: string) =
                text $"{probe}/httpGet/{name}" container

            until probe (fun () -> fst (this.Get(field "scheme", field "port", field "path")) = 200)

    /// Runs commands in which `tansu` is the program as `kubectl exec` starts it.
    member _.Exec(commands: string) =
        let program = String.Join(' ', Native.commandIn root)
        Release.bashBy [] root environment $"tansu() {{ {program} \"$@\"; }}\n{commands}"

    /// Sends SIGTERM, and checks that the grace period allows for the longest stop.
    member _.Delete() =
        let left =
            float (text "terminationGracePeriodSeconds" spec)
            - float (text "lifecycle/preStop/sleep/seconds" container)

        Expect.isGreaterThan
            left
            Tansu.Broker.Runtime.BrokerRuntime.StopTimeout.TotalSeconds
            "seconds from SIGTERM to SIGKILL"

        Expect.equal (fst (broker.Terminate())) 0 $"the exit code after: {broker.Log}"

    interface IDisposable with
        member _.Dispose() = (broker :> IDisposable).Dispose()
