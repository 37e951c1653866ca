/// The release's packages under a real container engine: on other Debian releases, and the image in a strict sandbox.
module Tansu.PropertyTests.Shipping.Hosts.Containers

open System
open System.IO
open Expecto
open Tansu.PropertyTests
open Tansu.PropertyTests.EndToEnd.RealBroker
open Tansu.PropertyTests.Shipping
open Tansu.PropertyTests.Shipping.Packages.Release
open Tansu.PropertyTests.Shipping.Surroundings
open Tansu.PropertyTests.Stores

let private servers = $"{Machine.repository}/property-tests/servers"

/// Runs commands beside a private Podman. Unless `environment` says otherwise, they get their own network.
let withPodman (scratch: Scratch) environment (commands: string) =
    Machine.need "podman"
    bashBy [ $"{servers}/containers.sh" ] scratch.Path environment commands

/// Returns the options of `podman run` for a Debian release with name-service modules, configured as on a desktop.
let private debian (scratch: Scratch) (suite: string) =
    Machine.need $"debian-{suite}"

    File.WriteAllLines(
        $"{scratch.Path}/nsswitch.conf",
        [
            "passwd: compat"
            "group: compat"
            "hosts: files myhostname mdns4_minimal [NOTFOUND=return] dns"
        ]
    )

    $"--rm --network host -v {scratch.Path}/nsswitch.conf:/etc/nsswitch.conf:ro -v '{artifacts ()}':/artifacts:ro "
    + $"--rootfs '{Machine.repository}/artifacts/debian/{suite}':O"

let private serverName = "server.test"

/// Installs a package, and uses S3 over TLS and PostgreSQL through a name that only DNS knows.
let private usesStores (suite: string) (install: string) (user: string) (program: string) =
    task {
        use scratch = new Scratch()
        let! s3 = S3Server.endpoint ()
        let postgres = PostgresServer.shared.Value
        let! database = postgres.NewDatabase()
        use authority = new Authority()
        use certificate = authority.Issue [ serverName ]
        use front = new TlsFront(certificate, Uri s3)
        use names = new NameServer(serverName)
        authority.WriteTo $"{scratch.Path}/ca.crt"
        File.WriteAllText($"{scratch.Path}/resolv.conf", $"nameserver {names.Address}\n")

        let stores =
            $"""s3://{S3Server.freshPlace ()} {postgres.Url(database).Replace("127.0.0.1", serverName)}"""

        File.WriteAllText(
            $"{scratch.Path}/steps",
            $"""( {install} ) >&2
                HOME=/root setpriv --reuid {user} --regid {user} --clear-groups \
                    /round-trip {program} /traces {serverName} {Machine.freePort ()} {stores}"""
        )

        let environment =
            ("CONTAINERS_NETWORK", "host")
            :: Map.toList (S3Server.environment $"https://{serverName}:{front.Port}")

        let consumed =
            withPodman
                scratch
                environment
                $"""chmod 644 ca.crt resolv.conf && mkdir -m 777 traces
                    podman run --env 'AWS_ACCESS*' --env 'AWS_SECRET*' --env AWS_ENDPOINT_URL --env HOME=/tmp \
                        --http-proxy=false -v ./ca.crt:/etc/ssl/certs/ca-certificates.crt:ro \
                        -v ./resolv.conf:/etc/resolv.conf:ro -v ./traces:/traces -v ./steps:/steps:ro \
                        -v '{Machine.repository}/property-tests/Shipping/Hosts/round-trip':/round-trip:ro \
                        {debian scratch suite} bash -e /steps"""

        Expect.equal consumed "s3\npostgres" "the record of each store"
        Expect.isGreaterThan front.Handshakes 0 "TLS handshakes with S3"
        Expect.contains names.Asked serverName "the DNS queries"
        let traces = Directory.GetFiles($"{scratch.Path}/traces", "*.trace")
        Expect.equal traces.Length 6 "a broker and two commands for each store"
        Array.iter SystemCalls.expectNoLibrary traces
    }

/// Bash resolves the name with the real nss-myhostname, so it connects only if the binary finds the same address.
let private ownName (suite: string) =
    task {
        use scratch = new Scratch()

        File.WriteAllText(
            $"{scratch.Path}/steps",
            """echo >/etc/hosts
               echo nameserver 127.0.0.1 >/etc/resolv.conf
               for name in laptop localhost kafka.localhost; do
                   rm -f log
                   /artifacts/tansu --storage-engine memory:// --metrics-listener-url none \
                       --listener-url "tcp://$name:9092" --advertised-listener-url "tcp://$name:9092" >log 2>&1 &
                   until grep -qs 'listens on' log; do kill -0 $! || { cat log >&2; exit 1; }; sleep 0.05; done
                   : <"/dev/tcp/$name/9092"
                   /artifacts/tansu topic create "on-$name" --bootstrap-server "$name:9092" >&2
                   kill $! && wait $!
                   echo -n "$name "
               done"""
        )

        let run =
            $"podman run --hostname laptop --no-hosts --dns none -v ./steps:/steps:ro {debian scratch suite} bash -e /steps"

        let offline = withPodman scratch [] run

        let online =
            withPodman
                scratch
                []
                $"""ip link add one type veth peer name other && ip address add 192.0.2.7/24 dev one
                    ip link set one up && ip link set other up
                    {run}"""

        for served in [ offline; online ] do
            Expect.equal served "laptop localhost kafka.localhost" "the names that worked"
    }

let private onDebian (suite: string) =
    testList $"Debian {suite}" [
        Native.rootTest "the tarball uses S3 and PostgreSQL as an unlisted user, and loads no library" (fun () ->
            usesStores suite (documented().tarball) "12345" "/tmp/.local/bin/tansu")

        Native.rootTest "the Debian package uses S3 and PostgreSQL, and loads no library" (fun () ->
            usesStores suite (documented().debian) "tansu" "/usr/bin/tansu")

        Native.rootTest "names that only nss-myhostname knows resolve to its addresses" (fun () -> ownName suite)
    ]

/// Shell function that waits until the container `broker` is ready.
let private ready =
    """ready() {
           until [[ "$(podman logs broker 2>&1)" == *'listens on'* ]]; do
               [[ "$(podman inspect broker --format '{{.State.Running}}')" == true ]] || { podman logs broker >&2; exit 1; }
               sleep 0.1
           done
       }"""

let private documentedImage =
    Native.rootTest "the image runs as the guide says, and a new container finds the records in its volume" (fun () ->
        task {
            use scratch = new Scratch()
            Machine.need "kcat"

            let load, run =
                match (EndToEnd.GroupHelloWorld.commands "docs/guides/docker.md").Head.Trim().Split '\n' with
                | [| load; run |] ->
                    load.Replace("x64", own),
                    run.Replace("VERSION", version).Replace("docker run", "docker run --detach --name broker")
                | lines -> failtest $"the guide starts with {lines.Length} commands"

            let consumed =
                withPodman
                    scratch
                    []
                    $"""{ready}
                        docker() {{ podman "$@" >&2; }}
                        ln -s '{artifacts ()}' artifacts
                        {load}
                        {run} && ready
                        echo hello | kcat -b 127.0.0.1:9092 -P -t greetings
                        docker stop broker && podman wait broker && docker rm broker
                        {run} && ready
                        kcat -b 127.0.0.1:9092 -C -t greetings -e -q"""

            Expect.equal consumed "0\nhello" "the exit code after SIGTERM, and the record"
        })

/// Seccomp profile under which creating an IPv6 socket fails with EAFNOSUPPORT, as on a kernel without IPv6.
let private withoutIPv6 =
    """{ "defaultAction": "SCMP_ACT_ALLOW", "syscalls": [{ "names": ["socket"], "action": "SCMP_ACT_ERRNO",
         "errnoRet": 97, "args": [{ "index": 0, "value": 10, "op": "SCMP_CMP_EQ" }] }] }"""

let private strictImage =
    Native.rootTest "the image serves and backs up with a read-only root, no /tmp, no IPv6 and any user" (fun () ->
        task {
            use scratch = new Scratch()
            File.WriteAllText($"{scratch.Path}/seccomp.json", withoutIPv6)

            let said =
                withPodman
                    scratch
                    []
                    $"""{ready}
                        podman load --input '{artifacts ()}/{image own}' >&2
                        mkdir -m 777 data
                        podman run --detach --name broker --network none --read-only --read-only-tmpfs=false \
                            --user 12345:0 --passwd=false --cap-drop all --security-opt seccomp=seccomp.json \
                            -v ./data:/data tansu:{version} >&2
                        ready
                        echo hello | podman exec --interactive broker /tansu cat produce greetings >&2
                        podman exec broker /tansu cat consume greetings
                        podman healthcheck run broker >&2
                        podman exec broker /tansu verify-store ./verified --rounds 2 >&2
                        podman exec broker /tansu backup ./tansu-data ./backup --execute >&2
                        podman exec broker /tansu check ./backup >&2
                        ! podman logs broker 2>&1 | grep -E ' (ERR|FTL) '"""

            Expect.equal said "hello" "the record, and no error in the log"
        })

let tests =
    testList "in containers" [
        Tier.release (onDebian "bullseye")
        onDebian "trixie"
        documentedImage
        strictImage
    ]
