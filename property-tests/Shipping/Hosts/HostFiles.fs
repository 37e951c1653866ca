/// Files that the native binary takes from its host, as other distributions and container runtimes lay them out.
module Tansu.PropertyTests.Shipping.Hosts.HostFiles

open System
open System.IO
open System.Text.RegularExpressions
open Expecto
open Tansu.PropertyTests
open Tansu.PropertyTests.EndToEnd.RealBroker
open Tansu.PropertyTests.Shipping
open Tansu.PropertyTests.Shipping.Packages.Release
open Tansu.PropertyTests.Shipping.Surroundings
open Tansu.PropertyTests.Stores

/// Root directory with only the binary. Every run in it is checked for shared libraries.
type private Root() =
    let scratch = new Scratch()
    let path = Native.bareRoot scratch.Path
    let trace = $"{scratch.Path}/trace"

    // The tests' own variables, such as SSL_CERT_FILE, must not reach the binary.
    let command (variables: (string * string) list) = [
        "env"
        "--ignore-environment"
        "PATH=/usr/sbin:/usr/bin:/sbin:/bin"
        "METRICS_LISTENER_URL=none"
        "LINK_URL=none"
        for name, value in variables do
            $"{name}={value}"
        yield! SystemCalls.traceTo trace
        yield! Native.commandIn path
    ]

    member _.Path = path

    member _.Write(file: string, text: string) =
        Directory.CreateDirectory(Path.GetDirectoryName(path + file)) |> ignore
        File.WriteAllText(path + file, text)

    /// Starts a broker, runs `whileRunning` with its address, and stops it. Returns its log.
    member _.Serve(variables, ?whileRunning: string -> unit, ?launcher: string list) =
        let command = defaultArg launcher [] @ command variables
        use broker = RealBroker.Start(scratch.Path, [], command = command)
        whileRunning |> Option.iter (fun run -> run broker.Bootstrap)
        Expect.equal (fst (broker.Terminate())) 0 $"the exit code; the broker said:\n{broker.Log}"
        SystemCalls.expectNoLibrary trace
        broker.Log

    /// Runs a command that must fail. Returns its output.
    member _.Fail(variables, arguments: string list) =
        let ended = (runBy (command variables) scratch.Path [] arguments).Result
        Expect.contains [ 1; 2 ] ended.exitCode $"the exit code; it said: {ended.output}{ended.error}"
        SystemCalls.expectNoLibrary trace
        ended.output + ended.error

    interface IDisposable with
        member _.Dispose() = (scratch :> IDisposable).Dispose()

let private inRoot (name: string) (body: Root -> unit) =
    Native.rootTest name (fun () ->
        task {
            use root = new Root()
            body root
        })

let private loopback = [ "LISTENER_URL", "tcp://127.0.0.1:0" ]
let private inMemory = ("STORAGE_ENGINE", "memory://") :: loopback

/// Runs a test with the PEM of a CA, and the variables of a broker whose S3 server has a certificate from it.
let private overTls (name: string) (body: Root -> string -> (string * string) list -> unit) =
    inRoot name (fun root ->
        use authority = new Authority()
        use certificate = authority.Issue [ "localhost" ]
        use front = new TlsFront(certificate, Uri(S3Server.endpoint().Result))

        body root authority.Pem [
            "STORAGE_ENGINE", "s3://" + S3Server.freshPlace ()
            yield! loopback
            yield! Map.toList (S3Server.environment $"https://localhost:{front.Port}")
        ])

let private otherPem () =
    use other = new Authority()
    other.Pem

let private certificates =
    testList "CA certificates" [
        for file in
            [
                "/etc/ssl/certs/ca-certificates.crt"
                "/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem"
                "/etc/pki/tls/certs/ca-bundle.crt"
                "/etc/ssl/ca-bundle.pem"
                "/var/lib/ca-certificates/ca-bundle.pem"
                "/etc/ssl/cert.pem"
            ] do
            overTls $"are found in {file}" (fun root pem variables ->
                root.Write(file, otherPem () + pem)
                root.Serve variables |> ignore)

        overTls "can be added to /etc/ssl/certs, beside the bundle" (fun root pem variables ->
            root.Write("/etc/ssl/certs/ca-certificates.crt", otherPem ())
            root.Write("/etc/ssl/certs/company.pem", pem)
            root.Serve variables |> ignore)

        overTls "can be added with SSL_CERT_FILE, even from a .env file" (fun root pem variables ->
            root.Write("/company.pem", pem)
            root.Write("/.env", "SSL_CERT_FILE=/company.pem\n")
            root.Serve variables |> ignore)

        for file in [ "/etc/ssl/certs/ca-certificates.crt"; "/etc/pki/tls/certs/ca-bundle.crt" ] do
            overTls $"in {file} are trusted unless both variables replace them" (fun root pem variables ->
                root.Write(file, pem)
                root.Write("/company/ca.pem", otherPem ())

                let bundle, directory =
                    ("SSL_CERT_FILE", "/company/ca.pem"), ("SSL_CERT_DIR", "/company")

                for variable in [ bundle; directory; "SSL_CERT_FILE", "" ] do
                    root.Serve(variable :: variables) |> ignore

                Expect.stringContains (root.Fail(bundle :: directory :: variables, [])) "TLS handshake" "with both")

        overTls "are named as the remedy on a system that has none" (fun root _ variables ->
            Expect.stringContains (root.Fail(variables, [])) "CA certificates, or set SSL_CERT_FILE" "the error")
    ]

let private openSslConfiguration =
    overTls "an openssl.cnf that requires the FIPS provider does not affect TLS" (fun root pem variables ->
        root.Write("/etc/ssl/certs/ca-certificates.crt", pem)

        root.Write(
            "/usr/lib/ssl/openssl.cnf",
            "openssl_conf = init\nconfig_diagnostics = 1\n[init]\nproviders = providers\nalg_section = algorithms\n"
            + "[providers]\nfips = fips\n[fips]\nactivate = 1\n[algorithms]\ndefault_properties = fips=yes\n"
        )

        root.Serve variables |> ignore
        root.Serve(("OPENSSL_CONF", "/usr/lib/ssl/openssl.cnf") :: variables) |> ignore)

/// Creates /store.p12 with these options of `openssl pkcs12`. Returns the variables of a broker that serves it.
let private keystore (root: Root) (options: string) =
    Machine.need "openssl"

    bash
        root.Path
        $"""openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -keyout key.pem -out own.pem \
                -subj /CN=localhost -addext subjectAltName=IP:127.0.0.1
            openssl pkcs12 -export -in own.pem -inkey key.pem -passout pass:tea-time -out store.p12 {options}
            chmod 644 store.p12"""
    |> ignore

    [
        "STORAGE_ENGINE", "memory://"
        "KAFKA_CONFIG", "env"
        "KAFKA_LISTENERS", $"SSL://127.0.0.1:{Machine.freePort ()}"
        "KAFKA_SSL_KEYSTORE_LOCATION", "/store.p12"
        "KAFKA_SSL_KEYSTORE_PASSWORD", "tea-time"
    ]

/// Lists the topics with the keystore as truststore, and without OpenSSL's modules.
let private listTopics (root: Root) (bootstrap: string) =
    root.Write(
        "/client.properties",
        "security.protocol=SSL\nssl.truststore.location=store.p12\nssl.truststore.password=tea-time\n"
    )

    let arguments = [
        "topic"
        "list"
        "--bootstrap-server"
        bootstrap
        "--command-config"
        "client.properties"
    ]

    (runBy [ Native.program.Value ] root.Path [ "OPENSSL_MODULES", root.Path ] arguments).Result

let private keystores =
    testList "a keystore" [
        for name, options in
            [
                "RC2 of 40 bits", "-legacy"
                "RC2 of 128 bits", "-legacy -certpbe PBE-SHA1-RC2-128 -keypbe PBE-SHA1-RC2-128"
                "DES", "-legacy -certpbe des-cbc -keypbe PBE-MD5-DES"
                "400,000 rounds of key derivation", "-iter 400000 -nomaciter -certpbe NONE"
            ] do
            inRoot $"with {name} opens in the broker and in the tool" (fun root ->
                let connect (bootstrap: string) =
                    let ended = listTopics root bootstrap
                    Expect.equal ended.exitCode 0 ended.error

                root.Serve(keystore root options, connect) |> ignore)

        inRoot "with RC4 is not called corrupt, and the error says how to convert it" (fun root ->
            let variables = keystore root "-legacy -certpbe PBE-SHA1-RC4-128"

            for said in [ root.Fail(variables, []); (listTopics root "127.0.0.1:1").error ] do
                Expect.stringContains said "RC4: convert it with 'keytool" "the error"
                Expect.isFalse (said.Contains "corrupt") said)

        inRoot "with RC2 and a wrong password is reported as such" (fun root ->
            let variables =
                keystore root "-legacy" @ [ "KAFKA_SSL_KEYSTORE_PASSWORD", "coffee" ]

            Expect.stringContains (root.Fail(variables, [])) "password is wrong" "the error")
    ]

let private timeZones =
    inRoot "a missing or corrupt time zone means UTC" (fun root ->
        let expectUtc variables =
            let logged = DateTime.Parse((root.Serve(variables @ inMemory))[..22])
            Expect.isLessThan (DateTime.UtcNow - logged).TotalMinutes 10.0 "the age of the first log line"
            Expect.isLessThan logged DateTime.UtcNow "the time of the first log line"

        expectUtc [ "TZ", "Asia/Tokyo" ]
        // Docker creates a directory when a compose file mounts a file that the host lacks.
        Directory.CreateDirectory $"{root.Path}/etc/localtime" |> ignore
        expectUtc []
        Directory.Delete $"{root.Path}/etc/localtime"
        root.Write("/etc/localtime", "TZif2 is all that is left")
        expectUtc [])

let private users =
    inRoot "a user that only a module knows logs in to PostgreSQL with the name of its session, or its id" (fun root ->
        root.Write("/etc/nsswitch.conf", "passwd: files sss systemd\n")
        let url = $"postgres://127.0.0.1:{PostgresServer.shared.Value.Port}/postgres"
        let variables = [ "STORAGE_ENGINE", url; "PGPASSWORD", "wrong" ] @ loopback
        Expect.stringContains (root.Fail(("LOGNAME", "alice") :: variables, [])) "user \"alice\"" "with LOGNAME"
        Expect.stringContains (root.Fail(variables, [])) "user \"65532\"" "without it")

let private readOnly =
    inRoot "a working directory that cannot be written is named with the remedy" (fun root ->
        let said = root.Fail(loopback, [])
        Expect.stringContains said "/tansu-data" "the directory"
        Expect.stringContains said "choose another directory" "the remedy")

let private deletedDirectory =
    testCase "a deleted working directory is named instead of crashing"
    <| fun () ->
        use scratch = new Scratch()

        let commands =
            $"mkdir gone && cd gone && rmdir ../gone && ! '{Native.program.Value}' topic list 2>&1"

        Expect.stringContains (bash scratch.Path commands) "the working directory was deleted" "the error"

/// Describes a cgroup of this version with 256 MiB, on the process's group or on its parent. A kernel has its memory
/// controller in only one version, so the test writes the kernel's files itself.
let private limitMemory (root: Root) (version: int) (isOnParent: bool) =
    let limit = string (256 * 1024 * 1024)
    Directory.CreateDirectory $"{root.Path}/sys/fs/cgroup" |> ignore

    if version = 1 then
        root.Write("/proc/self/mountinfo", "30 20 0:30 / /groups rw - cgroup cgroup rw,memory\n")
        root.Write("/proc/self/cgroup", "4:memory:/pod/broker\n")
        root.Write("/groups/pod/broker/memory.use_hierarchy", "1\n")
        root.Write("/groups/pod/broker/memory.limit_in_bytes", (if isOnParent then "9223372036854771712" else limit))
        root.Write("/groups/pod/broker/memory.stat", $"hierarchical_memory_limit {limit}\n")
    else
        root.Write("/proc/self/mountinfo", "30 20 0:30 / /groups rw - cgroup2 cgroup2 rw\n")
        root.Write("/proc/self/cgroup", "0::/pod/broker\n")
        root.Write("/groups/pod/memory.max", (if isOnParent then limit else "max") + "\n")
        root.Write("/groups/pod/broker/memory.max", (if isOnParent then "max" else limit) + "\n")

    // .NET tells the versions apart by the type of this file system.
    let fileSystem = if version = 1 then "tmpfs" else "cgroup2"
    let script = $"mount -r -t {fileSystem} none \"$0/sys/fs/cgroup\" && exec \"$@\""
    [ "unshare"; "--mount"; "sh"; "-c"; script; root.Path ]

let private cgroups =
    testList "a memory limit of 256 MiB counts as --memory-limit" [
        for version in [ 1; 2 ] do
            for place, isOnParent in [ "group", false; "parent", true ] do
                inRoot $"on the {place} in cgroups v{version}" (fun root ->
                    let plan (variables: (string * string) list) (launcher: string list) =
                        let log =
                            root.Serve(("LOG_LEVEL", "debug") :: variables @ inMemory, launcher = launcher)

                        Regex.Match(log, "The heap may grow to .*").Value

                    let expected = plan [ "MEMORY_LIMIT", "256MiB" ] []
                    Expect.isNotEmpty expected "the memory plan"
                    Expect.equal (plan [] (limitMemory root version isOnParent)) expected "the memory plan")
    ]

let private control =
    testCase "the check for shared libraries sees those of a dynamically linked program"
    <| fun () ->
        use scratch = new Scratch()
        let trace = $"{scratch.Path}/trace"
        bashBy (SystemCalls.traceTo trace) scratch.Path [] ":" |> ignore
        let calls = SystemCalls.libraryCalls trace
        Expect.exists calls _.Contains("libc.so.6") "the search"
        Expect.exists calls _.Contains("PROT_EXEC") "the mapping"

let tests =
    testList "on other hosts" [
        control
        certificates
        openSslConfiguration
        keystores
        timeZones
        users
        readOnly
        deletedDirectory
        cgroups
    ]
