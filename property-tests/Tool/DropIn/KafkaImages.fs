/// Starts the broker with the variables of the single-node examples for Apache's, Confluent's and Bitnami's images.
module Tansu.PropertyTests.CommandLine.KafkaImages

open System
open System.IO
open System.Security.Cryptography
open System.Security.Cryptography.X509Certificates
open System.Text.RegularExpressions
open Expecto
open Tansu.PropertyTests
open Tansu.PropertyTests.EndToEnd.RealBroker
open Tansu.PropertyTests.CommandLine.DropInRig

/// Parses `NAME=value` pairs that spaces separate, and puts a prefix before each name.
let variables (prefix: string) (text: string) = [
    for pair in text.Split ' ' |> Array.map _.Split('=', 2) -> prefix + pair[0], pair[1]
]

let private kraft (rest: string) =
    ("CLUSTER_ID", "4L6g3nShT-eMCtK--X86sw")
    :: variables
        "KAFKA_"
        $"NODE_ID=1 PROCESS_ROLES=broker,controller CONTROLLER_QUORUM_VOTERS=1@broker:29093 \
          CONTROLLER_LISTENER_NAMES=CONTROLLER OFFSETS_TOPIC_REPLICATION_FACTOR=1 GROUP_INITIAL_REBALANCE_DELAY_MS=0 \
          TRANSACTION_STATE_LOG_MIN_ISR=1 TRANSACTION_STATE_LOG_REPLICATION_FACTOR=1 \
          SHARE_COORDINATOR_STATE_TOPIC_MIN_ISR=1 LOG_DIRS=/tmp/kraft-combined-logs {rest}"

/// Apache's examples differ in the protocol, and in the names of the listeners for the host and for containers.
let apache (protocol: string) (host: string) (inner: string) =
    kraft
        $"LISTENERS=CONTROLLER://:29093,{host}://:9092,{inner}://:19092 INTER_BROKER_LISTENER_NAME={inner} \
          ADVERTISED_LISTENERS={host}://localhost:9092,{inner}://broker:19092 \
          LISTENER_SECURITY_PROTOCOL_MAP=CONTROLLER:PLAINTEXT,{inner}:{protocol},{host}:{protocol}"

let confluent =
    kraft
        "LISTENERS=PLAINTEXT://broker:29092,CONTROLLER://broker:29093,PLAINTEXT_HOST://0.0.0.0:9092 \
         ADVERTISED_LISTENERS=PLAINTEXT://broker:29092,PLAINTEXT_HOST://localhost:9092 \
         LISTENER_SECURITY_PROTOCOL_MAP=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,PLAINTEXT_HOST:PLAINTEXT \
         INTER_BROKER_LISTENER_NAME=PLAINTEXT JMX_PORT=9101 JMX_HOSTNAME=localhost"

let bitnami (protocol: string) =
    variables
        "KAFKA_CFG_"
        $"NODE_ID=0 PROCESS_ROLES=controller,broker CONTROLLER_QUORUM_VOTERS=0@kafka:9093 \
          LISTENERS={protocol}://:9092,CONTROLLER://:9093 ADVERTISED_LISTENERS={protocol}://:9092 \
          LISTENER_SECURITY_PROTOCOL_MAP=CONTROLLER:PLAINTEXT,{protocol}:{protocol} \
          CONTROLLER_LISTENER_NAMES=CONTROLLER INTER_BROKER_LISTENER_NAME={protocol}"

/// Starts a broker with each listener moved to a free loopback port.
let private startWith (scratch: Scratch) (given: (string * string) list) =
    let ports = Collections.Concurrent.ConcurrentDictionary<string, int>()

    let move (found: Match) =
        "://127.0.0.1:"
        + string (ports.GetOrAdd(found.Groups[1].Value, Machine.freePort ()))

    let moved = [
        for name, value in given do
            if name.EndsWith "LISTENERS" then
                name, Regex.Replace(value, @"://[^:]*:(\d+)", move)
            else
                name, value
    ]

    let broker = RealBroker.Start(scratch.Path, [], ("KAFKA_CONFIG", "env") :: moved)
    Expect.isFalse (Regex.IsMatch(broker.Log, "ignored|-secret")) broker.Log
    broker

let private login (broker: RealBroker) (scheme: string) (user: string) (password: string) =
    variables "BOOTSTRAP_" $"SERVER={scheme}://{broker.Bootstrap} USER={user} PASSWORD={password} MECHANISM=PLAIN"

let private sasl (scratch: Scratch) (users: string) =
    let text =
        $"// Users\nKafkaServer {{\n org.apache.kafka.common.security.plain.PlainLoginModule required\n{users};\n}};"

    apache "SASL_PLAINTEXT" "SASL_PLAINTEXT_HOST" "SASL_PLAINTEXT"
    @ variables "KAFKA_SASL_" "ENABLED_MECHANISMS=PLAIN MECHANISM_INTER_BROKER_PROTOCOL=PLAIN"
    @ [
        "KAFKA_OPTS", "-Xmx1g -Djava.security.auth.login.config=" + save scratch "jaas.conf" text
    ]

/// A key and its certificate for 127.0.0.1, which Java's keytool wrote in JKS format with the password `jks-secret`.
let private jks = $"{Machine.repository}/property-tests/Tool/DropIn/keystore.jks"

/// Each row has a name, a listener's protocol, further variables, the warning, and the variables that it advises.
let private warnings =
    let stores =
        $"KAFKA_SSL_KEYSTORE_LOCATION={jks} KAFKA_SSL_TRUSTSTORE_LOCATION={jks} KAFKA_CERTIFICATE_PASSWORD=jks-secret"

    let mutual = $"{stores} KAFKA_SSL_CLIENT_AUTH=required"
    let root, everyone = "SUPER_USERS=User:root", "ALLOW_EVERYONE_IF_NO_ACL_FOUND"
    let plain = "KAFKA_SASL_ENABLED_MECHANISMS=PLAIN"

    [
        "no authorization", "SSL", mutual, "Every client", root
        "everyone is allowed", "SSL", $"{mutual} {everyone}=true", "Every client", $"{root} {everyone}=false"
        "everyone beside a super user", "SSL", $"{mutual} {root} {everyone}=true", "Every client", $"{everyone}=false"
        "no authorizer class", "SSL", $"{mutual} KAFKA_{root}", "Every client", $"{everyone}=false"
        "nobody is allowed", "PLAINTEXT", $"{everyone}=false", "all operations are denied", root
        "no client user",
        "SASL_PLAINTEXT",
        plain,
        "No SASL user",
        "KAFKA_CLIENT_USERS=a KAFKA_CLIENT_PASSWORDS=a-secret"
        "no admin user", "SASL_PLAINTEXT", plain, "No SASL user", "ADMIN_USER=a ADMIN_PASSWORD=a-secret"
        "no admin password", "SASL_PLAINTEXT", $"{plain} ADMIN_USER=a", "was not created", "ADMIN_PASSWORD=a-secret"
        "another node id", "PLAINTEXT", "KAFKA_NODE_ID=0", "This broker has id 1", "KAFKA_NODE_ID=1"
        "another broker id", "PLAINTEXT", "KAFKA_BROKER_ID=1001", "This broker has id 1", "KAFKA_BROKER_ID=-1"
    ]

let private followRemedy (name, protocol: string, given: string, warning: string, remedy: string) =
    testCase name
    <| fun () ->
        use scratch = new Scratch()

        let linesWith (settings: string) =
            use broker =
                startWith
                    scratch
                    (variables "" $"KAFKA_LISTENERS={protocol}://:9092 {settings}"
                     |> Map
                     |> Map.toList)

            broker.Terminate() |> ignore
            broker.Log.Split '\n' |> Array.filter _.Contains(warning)

        let line = Array.exactlyOne (linesWith given)
        line |> has ("WRN" :: List.map fst (variables "" remedy))
        Expect.equal (line.Contains "SUPER_USERS") (remedy.Contains "SUPER_USERS") line
        Expect.isEmpty (linesWith $"{given} {remedy}") "after the remedy"

let tests =
    testList "examples of Kafka's images" [
        for name, given in
            [
                "Apache", apache "PLAINTEXT" "PLAINTEXT_HOST" "PLAINTEXT"
                "Confluent", confluent
                "Bitnami", bitnami "PLAINTEXT"
            ] do
            testCase $"{name}, plaintext"
            <| fun () ->
                use scratch = new Scratch()
                use broker = startWith scratch given
                tool broker 0 "topic create orders" |> ignore

                for address in
                    Regex.Matches(Regex.Match(broker.Started.Result, @"advertised as \S+").Value, @"127[^,]+") do
                    (toolWith [] 0 $"topic list -b {address}").Output |> has [ "orders" ]

        testCase "Apache, SASL: JAAS users authenticate, and a restart applies new passwords and the authorizer"
        <| fun () ->
            use scratch = new Scratch()

            use first =
                startWith scratch (sasl scratch "user_alice=\"a-secret\" user_gone=\"g-secret\"")

            toolWith (login first "sasl+tcp" "alice" "a-secret") 0 "topic create a"
            |> ignore

            first.Terminate() |> ignore

            let authorizer =
                variables
                    "KAFKA_"
                    "AUTHORIZER_CLASS_NAME=org.apache.kafka.metadata.authorizer.StandardAuthorizer SUPER_USERS=User:root"

            use second =
                startWith scratch (sasl scratch "user_alice=\"b-secret\" user_root=\"r-secret\"" @ authorizer)

            let create user password exitCode =
                (toolWith (login second "sasl+tcp" user password) exitCode "topic create b").Error

            Expect.isMatch (create "alice" "a-secret" 1) "(?i)authentication" "the old password"
            create "alice" "b-secret" 1 |> has [ "TOPIC_AUTHORIZATION_FAILED" ]
            Expect.isMatch (create "gone" "g-secret" 1) "(?i)authentication" "a removed user"
            create "root" "r-secret" 0 |> ignore
            let users = toolWith (login second "sasl+tcp" "root" "r-secret") 0 "user list"
            Expect.isFalse (users.Output.Contains "gone") users.Output

        testCase "Apache, SASL: in a rollout, each broker admits the users of its own settings and the operator's"
        <| fun () ->
            use scratch = new Scratch()
            use mock = new Stores.S3Mock.S3Mock(Stores.S3Mock.ordinary)

            let start (users: string list) =
                let options = users |> List.map (fun user -> $"user_{user}=\"a-secret\"")
                startWith scratch (onBucket mock @ sasl scratch (String.concat " " options))

            let admits broker (users: string list) =
                for user in [ "shop"; "old"; "new" ] do
                    let exitCode = if List.contains user users then 0 else 1

                    toolWith (login broker "sasl+tcp" user "a-secret") exitCode "topic list"
                    |> ignore

            use first = start [ "shop"; "old" ]
            first.Terminate() |> ignore
            use updated = start [ "shop"; "new" ]
            updated.Log |> has [ "User 'old' is no longer in Kafka's settings" ]
            use outdated = start [ "shop"; "old" ]
            admits updated [ "shop"; "new" ]
            admits outdated [ "shop"; "old" ]

            let takeOver =
                "user create old --password-file " + save scratch "password" "a-secret"

            toolWith (login updated "sasl+tcp" "shop" "a-secret") 0 takeOver |> ignore
            admits updated [ "shop"; "old"; "new" ]
            use later = start [ "shop"; "new" ]
            admits later [ "shop"; "old"; "new" ]

        testCase "Apache, SASL: unchanged settings bring no password and no user back, even in a restored cluster"
        <| fun () ->
            use scratch = new Scratch()

            let settings =
                sasl scratch "user_root=\"r-secret\" user_alice=\"a-secret\" user_gone=\"g-secret\""

            use first = startWith scratch settings
            let root = login first "sasl+tcp" "root" "r-secret"

            toolWith root 0 ("user create alice --password-file " + save scratch "new" "b-secret")
            |> ignore

            toolWith root 0 "user delete gone --execute" |> ignore
            first.Terminate() |> ignore
            let restored = $"file://{scratch.Path}/restored"

            let copied =
                (run scratch.Path [] [ "restore"; "tansu-data"; restored; "--execute" ]).Result

            Expect.equal copied.exitCode 0 copied.error

            for store in [ []; [ "STORAGE_ENGINE", restored ]; [ "STORAGE_ENGINE", restored ] ] do
                use again =
                    startWith scratch (store @ List.filter (fst >> (<>) "CLUSTER_ID") settings)

                for user, password, exitCode in
                    [ "alice", "b-secret", 0; "alice", "a-secret", 1; "gone", "g-secret", 1 ] do
                    toolWith (login again "sasl+tcp" user password) exitCode "topic list" |> ignore

                again.Terminate() |> ignore

        testCase "Apache, SASL: a restored cluster accepts a newer password, and only a directory an older one"
        <| fun () ->
            use scratch = new Scratch()
            use mock = new Stores.S3Mock.S3Mock(Stores.S3Mock.ordinary)
            let directory (name: string) = [ "STORAGE_ENGINE", $"file://{scratch.Path}/{name}" ]

            let start store (password: string) (expected: string) =
                let settings =
                    sasl scratch $"user_alice=\"{password}\""
                    |> List.filter (fst >> (<>) "CLUSTER_ID")

                use broker = startWith scratch (store @ settings)

                toolWith (login broker "sasl+tcp" "alice" expected) 0 "topic list" |> ignore

                Expect.equal
                    (broker.Log.Contains "apply it with `tansu user create alice`")
                    (password <> expected)
                    broker.Log

                broker.Terminate() |> ignore

            start (directory "source") "a-secret" "a-secret"

            for store, afterRollback in [ directory "copy", "a-secret"; onBucket mock, "b-secret" ] do
                let copied =
                    (run scratch.Path store [ "restore"; "./source"; snd store.Head; "--execute" ]).Result

                Expect.equal copied.exitCode 0 copied.error
                start store "b-secret" "b-secret"
                start store "a-secret" afterRollback

        testCase "Apache, SSL: PKCS #12 stores, and clients need a certificate"
        <| fun () ->
            use scratch = new Scratch()
            use key = ECDsa.Create ECCurve.NamedCurves.nistP256
            let request = CertificateRequest("CN=127.0.0.1", key, HashAlgorithmName.SHA256)

            use certificate =
                request.CreateSelfSigned(DateTimeOffset.UtcNow.AddDays -1.0, DateTimeOffset.UtcNow.AddDays 30.0)

            let store, password = $"{scratch.Path}/kafka.jks", save scratch "creds" "p-secret\n"
            File.WriteAllBytes(store, certificate.Export(X509ContentType.Pkcs12, "p-secret"))

            let ssl =
                $"KEYSTORE_FILENAME={store} KEYSTORE_CREDENTIALS={password} KEY_CREDENTIALS={password} CLIENT_AUTH=required \
                  TRUSTSTORE_FILENAME={store} TRUSTSTORE_CREDENTIALS={password} ENDPOINT_IDENTIFICATION_ALGORITHM="

            use broker =
                startWith scratch (apache "SSL" "SSL" "SSL-INTERNAL" @ variables "KAFKA_SSL_" ssl)

            let createWith (stores: string list) exitCode =
                let lines = [
                    "security.protocol=SSL\nssl.endpoint.identification.algorithm="
                    for kind in stores do
                        $"ssl.{kind}.location={store}\nssl.{kind}.password=p-secret"
                ]

                tool
                    broker
                    exitCode
                    ("topic create a --command-config "
                     + save scratch "client" (String.concat "\n" lines))

            (createWith [ "truststore" ] 1).Error |> has [ "certificate" ]
            createWith [ "truststore"; "keystore" ] 0 |> ignore

            let consume =
                $"kafka-tool kafka-console-consumer --bootstrap-server {broker.Bootstrap} --topic a --timeout-ms 1 \
                  --consumer.config client --consumer-property ssl.keystore.location={jks}"

            let ended = (run scratch.Path [] (List.ofArray (consume.Split ' '))).Result

            ended.output + ended.error
            |> has [ "ssl.keystore.location"; "password is wrong" ]

        testCase "a certificate that no handshake can use stops the start"
        <| fun () ->
            use scratch = new Scratch()
            Machine.need "openssl"

            let request =
                "req -x509 -newkey rsa:512 -nodes -subj /CN=weak -keyout key.pem -out certificate.pem"

            Expect.equal
                (runBy [ "openssl" ] scratch.Path [] (List.ofArray (request.Split ' '))).Result.exitCode
                0
                request

            let flags =
                "--listener-url tls://127.0.0.1:0 --tls-certificate certificate.pem --tls-key key.pem"

            let ended = (run scratch.Path [] (List.ofArray (flags.Split ' '))).Result
            Expect.notEqual ended.exitCode 0 "the exit code"
            ended.output + ended.error |> has [ "certificate.pem"; "at least 2048 bits" ]

        testCase "Bitnami, SASL_SSL: a mounted JKS keystore, and users from variables"
        <| fun () ->
            use scratch = new Scratch()
            Directory.CreateDirectory $"{scratch.Path}/certs" |> ignore
            File.Copy(jks, $"{scratch.Path}/certs/kafka.keystore.jks")

            let security =
                $"MOUNTED_CONF_DIR={scratch.Path} CLIENT_LISTENER_NAME=SASL_SSL TLS_TYPE=JKS CERTIFICATE_PASSWORD=jks-secret \
                  CFG_SASL_MECHANISM_CONTROLLER_PROTOCOL=PLAIN CONTROLLER_USER=c CONTROLLER_PASSWORD=c-secret \
                  INTER_BROKER_USER=i INTER_BROKER_PASSWORD=i-secret CLIENT_USERS=a,b CLIENT_PASSWORDS=a-secret,b-secret"

            use broker = startWith scratch (bitnami "SASL_SSL" @ variables "KAFKA_" security)

            toolWith (("BOOTSTRAP_CA", jks) :: login broker "sasl+tls" "b" "b-secret") 0 "topic create a"
            |> ignore

        testCase "a cluster id in padded base64 is kept as it is"
        <| fun () ->
            use scratch = new Scratch()

            use broker =
                startWith scratch (("KAFKA_KRAFT_CLUSTER_ID", "c2hvcC1j+HVzdGVy/TAwMQ==") :: bitnami "PLAINTEXT")

            (tool broker 0 "cluster").Output |> has [ "cluster c2hvcC1j+HVzdGVy/TAwMQ==," ]

        testList "following its remedy ends a warning" (List.map followRemedy warnings)

        testCase "following their remedies ends the warnings about stored ACLs and authentication"
        <| fun () ->
            use scratch = new Scratch()

            let start (protocol: string) (given: string) (acls: string) =
                startWith
                    scratch
                    (("APPLY", save scratch "a.yaml" $"acls: [{acls}]")
                     :: variables "" $"KAFKA_LISTENERS={protocol}://:9092 {given}")

            let startAs (user: string) =
                start "SASL_PLAINTEXT" $"KAFKA_CLIENT_USERS={user} KAFKA_CLIENT_PASSWORDS=a-secret"

            let expect (expected: string list) (started: RealBroker) =
                use broker = started
                broker.Terminate() |> ignore

                let found = Regex.Matches(broker.Log, "still grants access|requires authentication")

                Expect.equal [ for one in found -> one.Value ] expected broker.Log

            startAs "old" "{principal: 'User:old', topic: t, operations: read}" |> expect []
            let warning = startAs "new" ""

            let command = Regex.Match(warning.Log, "`tansu (acl .*)`").Groups[1].Value

            toolWith (login warning "sasl+tcp" "new" "a-secret") 0 (command.Replace("'", ""))
            |> ignore

            warning |> expect [ "still grants access" ]
            startAs "new" "" |> expect []

            start "PLAINTEXT" "OPEN_CLUSTER=false" ""
            |> expect [ "requires authentication" ]

            start "PLAINTEXT" "OPEN_CLUSTER=true" "" |> expect []

        testCase "a restart never combines the old policy with a new limit, and lifts a removed limit"
        <| fun () ->
            use scratch = new Scratch()

            let start given =
                startWith scratch (variables "KAFKA_LOG_" given @ confluent)

            use first = start "CLEANUP_POLICY=delete RETENTION_BYTES=1000"
            tool first 0 "topic create a" |> ignore
            first.Terminate() |> ignore

            use second = start "CLEANUP_POLICY=compact RETENTION_HOURS=1"

            let configs () =
                (tool second 0 "config get --topic a --all").Output

            Expect.isMatch (configs ()) @"(?ms)^retention\.bytes +-1 .*^retention\.ms +604800000 " "the retention"

            for advice in Regex.Matches(second.Log, "`tansu (config [^`]+)`") do
                tool second 0 advice.Groups[1].Value |> ignore

            Expect.isMatch
                (configs ())
                @"(?ms)policy +compact .*^retention\.bytes +-1 .*^retention\.ms +3600000 "
                "after"

        testCase "a default goes with its setting, unless a command has changed it or records would be deleted"
        <| fun () ->
            use scratch = new Scratch()
            let given = "MESSAGE_MAX_BYTES=5000 COMPRESSION_TYPE=gzip LOG_RETENTION_HOURS=-1"
            use first = startWith scratch (variables "KAFKA_" given @ confluent)
            tool first 0 "topic create a" |> ignore
            tool first 0 "config set --broker default compression.type=lz4" |> ignore
            first.Terminate() |> ignore

            use second = startWith scratch confluent
            second.Log |> has [ "Keeping the cluster's log.retention.ms=-1" ]

            Expect.isMatch
                (tool second 0 "config get --topic a --all").Output
                @"(?ms)^compression\.type +lz4 .*^max\.message\.bytes +1048588 .*^retention\.ms +-1 "
                "the configs"

        testCase "on a shared store, an outdated broker removes only a default that deletes records"
        <| fun () ->
            use scratch = new Scratch()
            use mock = new Stores.S3Mock.S3Mock(Stores.S3Mock.ordinary)
            let added = variables "KAFKA_" "MESSAGE_MAX_BYTES=5000000 LOG_RETENTION_HOURS=1"
            use updated = startWith scratch (onBucket mock @ added @ confluent)
            use outdated = startWith scratch (onBucket mock @ confluent)
            tool outdated 0 "topic create a" |> ignore

            Expect.isMatch
                (tool outdated 0 "config get --topic a --all").Output
                @"(?ms)^max\.message\.bytes +5000000 .*^retention\.ms +604800000 "
                "the configs"

        testCase "a restart lengthens the stored retention, and never shortens it"
        <| fun () ->
            use scratch = new Scratch()

            for hours, expected, isKept in [ "1", "3600000", false; "-1", "-1", false; "2", "-1", true ] do
                use broker = startWith scratch (("KAFKA_LOG_RETENTION_HOURS", hours) :: confluent)
                tool broker 0 "topic create a --if-not-exists" |> ignore

                Expect.isMatch
                    (tool broker 0 "config get --topic a --all").Output
                    $@"(?m)^retention\.ms +{expected} "
                    hours

                Expect.equal (broker.Log.Contains "--broker default log.retention.ms=") isKept "the warning"
                broker.Terminate() |> ignore
    ]
