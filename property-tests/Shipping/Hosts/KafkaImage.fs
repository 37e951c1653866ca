/// The image that stands in for Kafka's, under Podman with the real Testcontainers and Compose.
module Tansu.PropertyTests.Shipping.Hosts.KafkaImage

open System
open Expecto
open Tansu.PropertyTests
open Tansu.PropertyTests.EndToEnd.RealBroker
open Tansu.PropertyTests.Shipping
open Tansu.PropertyTests.Shipping.Packages.Release

let private files = $"{Machine.repository}/property-tests/Images/kafka"
let private documentedName = "tansu-for-apache-kafka:8.0.0"

/// Runs commands in an empty folder, and then others beside a Podman that has the image. Checks the output of those.
let private imageTest name (needs: string list) (before: string) (commands: string) (expected: string list) =
    Native.rootTest name (fun () ->
        task {
            use scratch = new Scratch()
            List.iter Machine.need needs
            bash scratch.Path before |> ignore

            let engine = [
                "TESTCONTAINERS_RYUK_DISABLED", "true"
                "TESTCONTAINERS_HOST_OVERRIDE", "127.0.0.1"
            ]

            let load = $"podman load --input '{artifacts ()}/{kafkaImage own}' >&2"
            let said = Containers.withPodman scratch engine $"{load}\n{commands}"
            Expect.sequenceEqual (said.Split '\n') expected "the output"
        })

let private contents =
    testCase "has at most 45 MB compressed, and the notices of its packages" (fun () ->
        let sh = bash (artifacts ())
        Expect.isLessThan (int (sh $"gzip -1 <{kafkaImage own} | wc -c")) 45_000_000 "bytes"
        let listed = sh $"tar -xOf {kafkaImage own} layer.tar | tar -t"

        for package in IO.File.ReadLines $"{Machine.repository}/packaging/kafka/packages" do
            Expect.stringContains listed $"usr/share/doc/{package}/copyright" "the notice")

let private onNode =
    imageTest
        "starts in Testcontainers for Node, plain and with SASL"
        [ "testcontainers"; "openssl" ]
        """openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=localhost -keyout key.pem -out certificate.pem
           openssl pkcs12 -export -inkey key.pem -in certificate.pem -passout pass:secret -out keystore.p12"""
        $"node '{files}/start.js' {documentedName} keystore.p12"
        [
            "plain: offset 0"
            "right: offset 0"
            "wrong: KafkaJSSASLAuthenticationError"
        ]

let private onDotnet =
    imageTest
        "starts in Testcontainers for .NET, plain and with SASL"
        []
        $"cp '{files}/Start.cs' . && dotnet build Start.cs --output built --artifacts-path work -p:NuGetAudit=false"
        $"dotnet built/Start.dll {documentedName}"
        [ "plain: offset 0"; "right: offset 0"; "wrong: Local_Authentication" ]

let private replayed =
    imageTest
        "starts in the steps of Testcontainers for Java, Go and Python"
        [ "kcat" ]
        "true"
        $"'{files}/replay' {documentedName}"
        [ "java"; "go"; "python" ]

let private composed =
    imageTest
        "runs compose services of three images, keeps their records, and leaves Kafka's files alone"
        [ "compose"; "kcat" ]
        $"""cp '{files}/compose.yaml' . && mkdir -m 777 confluent && mkdir confluent/old-0
            echo untouched >confluent/old-0/00000000000000000000.log"""
        $"""compose() {{ '{Machine.repository}/artifacts/compose/bin/docker-compose' --project-name test "$@"; }}
            start() {{ compose up --detach && compose run --rm -T topics; }} >&2
            start
            for port in 19092 29092 39092; do echo $port | kcat -b 127.0.0.1:$port -P -t orders -p 2; done
            for container in $(podman ps --quiet); do
                podman healthcheck run $container || (podman inspect $container; false)
            done >&2
            compose logs confluent | grep -o 'tansu mirror'
            compose down >&2
            start
            for port in 19092 29092 39092; do kcat -b 127.0.0.1:$port -C -t orders -p 2 -e -q; done
            ls confluent && cat confluent/old-0/*"""
        [
            "tansu mirror"
            "19092"
            "29092"
            "39092"
            "old-0"
            "tansu-data"
            "untouched"
        ]

let private health =
    imageTest
        "is healthy only while its broker runs, also if every listener needs a login"
        []
        "true"
        $"""podman run --detach --name broker --env KAFKA_LISTENERS=SASL_PLAINTEXT://:9092 \
                --env KAFKA_CLIENT_USERS=anna --env KAFKA_CLIENT_PASSWORDS=secret {documentedName} sleep 600 >&2
            podman exec broker tansu health || echo $?
            podman exec --detach broker /etc/kafka/docker/run >&2
            until podman exec broker tansu health >&2; do sleep 0.1; done
            podman exec broker tansu health"""
        [
            "not ready: no broker runs in this container or on this machine"
            "1"
            "ready"
        ]

let private scenarios = [
    for scenario, name in
        [
            "volumes", "keeps records in its own volume unless one is mounted, and names a directory's owner"
            "health", "is unhealthy until a command has started the broker, and healthy as a toolbox"
            "queued_users", "queues an entrypoint's users, and has no way around a running broker's login"
            "real_listener", "sends --zookeeper to the container's listener, or fails with the remedy"
            "debezium", "has the variables and paths of Debezium's image"
            "bitnami", "runs Bitnami's init scripts once, and has its client properties"
            "existing_store", "runs no init script beside an existing store, wherever that is"
        ] -> imageTest name [ "openssl" ] "true" $"'{files}/scenarios' {documentedName} {scenario}" [ "passed" ]
]

let private listeners =
    Native.rootTest "generated settings make Kafka and Tansu bind, advertise and require the same" (fun () ->
        task {
            let home = Jars.folder "kafka"
            List.iter Machine.need [ "java"; "iproute2"; "openssl" ]

            for number in 1..3 do
                use scratch = new Scratch()

                let script =
                    $"'{files}/listeners.py' '{Native.program.Value}' '{home}' {Check.seed}-{number} 1"

                Expect.stringContains
                    (bash scratch.Path $"unshare --net --uts --mount {script}")
                    "the same"
                    "the result"
        })

let private trust (side: string) =
    Native.rootTest $"generated keystores and chains make Tansu's {side} trust no more than Kafka's" (fun () ->
        task {
            let home = Jars.folder "kafka"
            List.iter Machine.need [ "java"; "iproute2"; "openssl" ]
            use scratch = new Scratch()

            let script =
                $"'{files}/trust.py' '{Native.program.Value}' '{home}' {Check.seed} {side}"

            let said =
                bash scratch.Path $"PYTHONPATH='{files}/..' unshare --net python3 -B {script}"

            Expect.stringContains said "the same" "the result"
        })

let tests =
    testList "the image for Kafka's place" [
        contents
        onNode
        onDotnet
        replayed
        composed
        health
        yield! scenarios
        JobQueue.heavy listeners
        trust "brokers"
        trust "tools"
    ]
