/// The Helm chart, judged by a real API server and by brokers that run as its pods.
module Tansu.PropertyTests.Shipping.Chart.Releases

open System
open System.IO
open System.Security.Cryptography.X509Certificates
open System.Text.Json.Nodes
open Confluent.Kafka
open Confluent.Kafka.Admin
open Expecto
open Tansu.PropertyTests
open Tansu.PropertyTests.Shipping
open Tansu.PropertyTests.Shipping.Chart.Cluster
open Tansu.PropertyTests.Shipping.Chart.Kubelet
open Tansu.PropertyTests.Shipping.Packages
open Tansu.PropertyTests.Shipping.Surroundings
open Tansu.PropertyTests.Stores
open Tansu.PropertyTests.Waiting

let private template = "helm template tansu \"$CHART\" --kube-version 1.34.0"
let private upgrade = "helm upgrade --install tansu \"$CHART\""
let private oneValue = "--set store.url=s3://bucket/prefix"
let private allFeatures = "--values \"$FILES/all-features.yaml\""

let private balanced =
    "service.type=LoadBalancer,service.host=balancer,service.allowUnencrypted=true"

let private refusesWithAdvice (cluster: Cluster) =
    for values, advice in
        [
            "store.url=", "Set store.url"
            "store.url=file:///data", "they have no volume"
            "store.url=memory://", "they have no volume"
            "store.dataUrl=file:///data", "they have no volume"
            "store.url=postgres://anna:hidden@host/tansu", "as PGPASSWORD"
            "store.url=postgres://host/tansu?password=hidden", "as PGPASSWORD"
            "env.AWS_SECRET_ACCESS_KEY=hidden", "Put it into store.existingSecret"
            "env.LAKE_CATALOG_PROPERTIES=warehouse=w\\,credential=id:hidden", "Put it into store.existingSecret"
            "env.LAKE_CATALOG_PROPERTIES=token = hidden\\,scope=${A}", "Put it into store.existingSecret"
            "env.STANDBY_STORE=postgres://anna:hidden@host/tansu", "Put it into store.existingSecret"
            "store.standbyUrl=postgres://anna:hidden@host/tansu", "store.standbyExistingSecret"
            "store.standbyUrl=file:///data", "they have no volume"
            "store.standbyUrl=s3://eu,store.standbyExistingSecret=eu", "Add ?env=STANDBY"
            "service.type=NodePort,service.host=nodes,tls.existingSecret=a", "Set service.nodePort"
            "service.type=NodePort,service.host=nodes,service.nodePort=30092", "service.allowUnencrypted=true"
            "service.type=LoadBalancer,service.host=balancer", "Set tls.existingSecret"
            "env.LISTENER_URL=tcp://host", "leave env.LISTENER_URL out"
            "advertise=pod,tls.existingSecret=certificate", "Use advertise=service"
            "service.type=LoadBalancer", "Set service.host"
            "serviceMonitor.enabled=true", "Set serviceMonitor.existingSecret"
            "replica=3", "'replica' not allowed"
        ] do
        let ended = cluster.Try $"{template} {oneValue} --set '{values}'"
        Expect.notEqual ended.exitCode 0 values
        Expect.stringContains ended.error advice values
        Expect.isFalse (ended.error.Contains "hidden") "the secret is not repeated"

let private isValid (cluster: Cluster) =
    let apply =
        "kubectl apply --dry-run=server --validate=strict --warnings-as-errors -f -"

    cluster.Do $"{template} {oneValue} | {apply}"
    cluster.Do $"{template} {oneValue} {allFeatures} --set store.dataUrl=s3://cheap,auth.existingSecret=own | {apply}"

    for values, expected in
        [
            "service.type=NodePort,service.host=nodes,service.nodePort=30092,tls.existingSecret=a",
            [ "://nodes:30092"; "nodePort: 30092" ]
            balanced, [ "externalTrafficPolicy: Local"; "minReadySeconds: 60\n" ]
            $"{balanced},replicas=1", [ "minReadySeconds: 180\n" ]
            $"{balanced},service.registrationSeconds=0", [ "minReadySeconds: 5\n" ]
            $"{balanced},service.registrationSeconds=null", [ "minReadySeconds: 60\n" ]
            $"{balanced},autoscaling.enabled=true,autoscaling.minReplicas=7", [ "minReadySeconds: 26\n" ]
            "autoscaling.enabled=true", [ "BALANCE_CONNECTIONS" ]
            "fullnameOverride=kafka", [ "://kafka.shop.svc:9092"; "name: kafka-metrics" ]
            "store.standbyUrl=s3://eu?env=EU,store.standbyExistingSecret=eu", [ "STANDBY_STORE"; "prefix: EU_" ]
            "env.LAKE_CATALOG_PROPERTIES=credential=id:${LOGIN}", [ "id:${LOGIN}" ]
        ] do
        let objects =
            cluster.Run $"{template} {oneValue} --set '{values}' | {apply} -o yaml"

        Expect.all expected objects.Contains values

    let asRoot =
        cluster.Try $"{template} {oneValue} --set podSecurityContext.runAsUser=0 | {apply}"

    Expect.stringContains asRoot.error "would violate PodSecurity" "the check sees a fault"

/// Runs a pod in zone-a and one on another node, waits until they are ready and linked, and stops them after `body`.
let private withPods (cluster: Cluster) host node (scheme: string) (login: string) (body: Pod -> unit) =
    let servicePort = Machine.freePort ()
    use first = new Pod(cluster, "in-zone-a", host, servicePort, true)
    use second = new Pod(cluster, node, host, servicePort, false)

    for pod in [ first; second ] do
        pod.AwaitProbes()

        until "a link" (fun () ->
            (snd (pod.Get(scheme, "metrics", "/metrics", login))).Contains "\ntansu_link_peers 1\n")

    body first
    first.Delete()
    second.Delete()

let private selectorOf (selector: JsonNode) =
    String.Join(',', [ for pair in selector.AsObject() -> $"{pair.Key}={pair.Value}" ])

let private selectorsMatch (cluster: Cluster) (pod: Pod) =
    for found in items "items" (cluster.Get "services,poddisruptionbudgets,servicemonitors") do
        let selector = found["spec"].["selector"]

        let kind, labels, expected =
            match text "kind" found with
            | "Service" -> "pods", selector, $"pod/{pod.Name}"
            | "ServiceMonitor" -> "services", selector["matchLabels"], "service/tansu-metrics"
            | _ -> "pods", selector["matchLabels"], $"pod/{pod.Name}"

        Expect.stringContains (cluster.Run $"kubectl get {kind} -o name -l {selectorOf labels}") expected $"{found}"

let private createCertificate (cluster: Cluster) (host: string) =
    use authority = new Authority()
    use certificate = authority.Issue [ host ]
    use key = certificate.GetECDsaPrivateKey()
    authority.WriteTo(Path.Combine(cluster.Directory, "ca.crt"))
    File.WriteAllText(Path.Combine(cluster.Directory, "tls.crt"), certificate.ExportCertificatePem())
    File.WriteAllText(Path.Combine(cluster.Directory, "tls.key"), key.ExportPkcs8PrivateKeyPem())
    cluster.Do "kubectl create secret generic certificate --from-file ca.crt --from-file tls.crt --from-file tls.key"

/// Returns the values for a new database, whose password is in a Secret.
let private newStore (cluster: Cluster) =
    let server = PostgresServer.shared.Value
    let database = server.NewDatabase().Result

    let password =
        Uri.UnescapeDataString(Uri(server.Url database).UserInfo.Split(':')[1])

    cluster.Do $"kubectl create secret generic {database} --from-literal 'PGPASSWORD={password}'"
    $"--set store.url=postgres://postgres@127.0.0.1:{server.Port}/{database},store.existingSecret={database}"

/// A service mesh encrypts connections to a pod's address only on these ports.
let private headlessPorts (cluster: Cluster) = [
    for port in items "ports" (cluster.Get "service/tansu-metrics").["spec"] -> text "port" port
]

let private pacesUpgrades (cluster: Cluster) =
    let pace () =
        text "spec/minReadySeconds" (cluster.Get "deployment/tansu")

    Expect.equal (pace ()) "5" "without a load balancer"
    cluster.Do "kubectl scale deployment/tansu --replicas 12"
    cluster.Do $"{upgrade} {oneValue} --set {balanced},autoscaling.enabled=true"
    Expect.equal (pace ()) "15" "twelve pods share the time of registration"

let private lifeOfARelease () =
    use cluster = Cluster.Start()
    refusesWithAdvice cluster
    isValid cluster

    cluster.Do $"{upgrade} {oneValue}"
    let deployment = cluster.Get "deployment/tansu"
    Expect.equal (text "spec/template/spec/containers/0/image" deployment) $"tansu:{Release.version}" "the image"
    Expect.stringContains (cluster.Run "helm list") $"tansu-{Release.version}" "the chart's version"
    Expect.equal (text "spec/template/spec/volumes" deployment) "" "volumes"
    Expect.equal (headlessPorts cluster) [ "9100"; "9096" ] "the ports of pod addresses"
    pacesUpgrades cluster
    let login = "admin:" + (cluster.Secret "tansu-admin")["password"]

    // The password outlives the release, as the store does.
    let store = newStore cluster
    cluster.Do $"helm uninstall tansu && {upgrade} {store}"

    withPods cluster "tansu.shop.svc" "without-zone" "http" login (fun pod ->
        pod.Exec "echo hello | tansu cat produce greetings" |> ignore
        Expect.equal (fst (pod.Get("http", "metrics", "/metrics"))) 401 "metrics for a stranger"
        let stranger = "tansu topic list -b ${BOOTSTRAP_SERVER#sasl+}"

        Expect.stringContains
            (pod.Exec $"unset BOOTSTRAP_USER BOOTSTRAP_PASSWORD; ! {stranger} 2>&1")
            "requires SASL authentication"
            "topics for a stranger"

        let plain = pod.Exec "! BOOTSTRAP_MECHANISM=PLAIN tansu topic list 2>&1"
        Expect.stringContains plain "does not support the SASL mechanism PLAIN" "an unencrypted password")

    createCertificate cluster "kafka.shop.test"
    cluster.Do $"{upgrade} {store} {allFeatures}"

    withPods cluster "kafka.shop.test" "in-zone-b" "https" login (fun pod ->
        Expect.equal (pod.Exec "tansu cat consume greetings") "hello" "the record from before the upgrade"
        Expect.equal (pod.Get("https", "registry", "/subjects", login)) (200, "[]") "the registry"
        Expect.equal (fst (pod.Get("https", "registry", "/subjects"))) 401 "the registry for a stranger"
        Expect.stringContains (pod.Exec "tansu schema list --json") "subjects" "the registry for the command line"

        let post login =
            fst (pod.Send(Net.Http.HttpMethod.Post, "https", "posts", "/topics/hooks/webhook", ?login = login))

        Expect.equal (post (Some login), post None) (200, 401) "a webhook with and without a login"
        Expect.stringContains (pod.Exec "tansu export -t declared") "2592000000" "the topic from the values"
        selectorsMatch cluster pod)

    cluster.Do $"{upgrade} {newStore cluster} --set advertise=pod,auth.enabled=false"
    Expect.contains (headlessPorts cluster) "9092" "clients connect to pod addresses"

    withPods cluster "tansu.shop.svc" "in-zone-b" "http" login (fun pod ->
        let settings =
            AdminClientConfig(BootstrapServers = ("127.0.0.1:" + string (pod.Port "kafka")))

        use admin = AdminClientBuilder(settings).Build()

        until "a broker in each zone" (fun () ->
            let nodes = admin.DescribeClusterAsync(DescribeClusterOptions()).Result.Nodes
            set [ for node in nodes -> node.Host, node.Rack ] = set [ "127.0.0.1", "zone-a"; "127.0.0.1", "zone-b" ]))

let tests =
    Native.rootTest "the Helm chart is valid, installs and upgrades, and its pods serve, link and stop" (fun () ->
        task { lifeOfARelease () })
