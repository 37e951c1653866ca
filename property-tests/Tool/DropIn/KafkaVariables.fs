/// Tests of the translation of Kafka's and the Rust Tansu's settings, without a broker.
module Tansu.PropertyTests.CommandLine.KafkaVariables

open System
open System.Text.RegularExpressions
open Expecto
open Tansu.CommandLine
open Tansu.Host.KafkaConfig
open Tansu.PropertyTests.EndToEnd.RealBroker
open Tansu.PropertyTests.CommandLine.DropInRig
open Tansu.PropertyTests.CommandLine.KafkaImages

let private kafka = variables "KAFKA_"

let private import given =
    KafkaImport(Map(("KAFKA_CONFIG", "env") :: given))

let private passwords (found: KafkaImport) =
    Map [ for user in found.Users -> user.Key, user.Value.Joined ]

let private machine = ListenerImport.MachineName()

let private twoWithSasl =
    kafka "LISTENERS=A://:1,B_C://:2 LISTENER_SECURITY_PROTOCOL_MAP=A:SASL_PLAINTEXT,B_C:SASL_PLAINTEXT"

let private jaas (listener: string) (options: string) =
    $"KAFKA_LISTENER_NAME_{listener}_PLAIN_SASL_JAAS_CONFIG", $"a.PlainLoginModule required \\\n {options};"

let private withTls = kafka "LISTENERS=SASL_SSL://:1 SSL_KEYSTORE_LOCATION=k"

let private interBroker =
    kafka "LISTENERS=INTER_BROKER://:1 LISTENER_SECURITY_PROTOCOL_MAP=INTER_BROKER:SASL_SSL SSL_KEYSTORE_LOCATION=k"

let private rejected = [
    for given, setting in
        [
            [], "AUTHORIZER_CLASS_NAME=com.example.Opa"
            [], "PRINCIPAL_BUILDER_CLASS=com.example.Builder"
            [], "CREATE_TOPIC_POLICY_CLASS_NAME=com.example.Policy"
            [], "CONFIG_PROVIDERS=file"
            [], "LOG_CLEANER_ENABLE=false"
            [], "LOG_RETENTION_HOURS=9223372036854775807"
            [], "LOG_RETENTION_MS=forever"
            [], "LOG_RETENTION_HOURS=0"
            [], "NUM_PARTITIONS=0"
            [], "CONFIG={\"password\":\"a-secret\"}"
            [ "LISTENER_URL", "tcp://127.0.0.1:0" ], "LISTENER_SECURITY_PROTOCOL_MAP=PLAINTEXT:SASL_PLAINTEXT"
            kafka "ZOOKEEPER_CONNECT=z:1", "OFFSETS_TOPIC_REPLICATION_FACTOR=3"
            kafka "ZOOKEEPER_CONNECT=z:1", "DEFAULT_REPLICATION_FACTOR=2"
            interBroker, "LISTENER_NAME_INTER__BROKER_SSL_CLIENT_AUTH=required"
            [], "LISTENERS=INSIDE://:9092"
            [], "LISTENERS=localhost"
            [], "PROCESS_ROLES=controller"
            [], "CONTROLLER_QUORUM_VOTERS=1@a:1,2@b:1"
            [], "CREATE_TOPICS=a:many"
            [ "LISTENER_URL", "tcp://127.0.0.1:0" ], "LISTENERS=SASL_PLAINTEXT://:1"
            twoWithSasl, "ADVERTISED_LISTENERS=D://d:1"
            twoWithSasl, "SASL_ENABLED_MECHANISMS=GSSAPI"
            twoWithSasl, "LISTENER_NAME_A_SASL_ENABLED_MECHANISMS=PLAIN"
            twoWithSasl, "LISTENER_NAME_A_PLAIN_SASL_JAAS_CONFIG=a-secret"
            twoWithSasl, "OPTS=-Djava.security.auth.login.config=missing.conf"
            twoWithSasl, "CLIENT_USERS=a"
            withTls, "TLS_SASL_SSL_CLIENT_AUTH=required"
            withTls, "SSL_ENABLED_PROTOCOLS=TLSv1.3"
            withTls, "SSL_CIPHER_SUITES=TLS_AES_256_GCM_SHA384"
            withTls, "LISTENER_NAME_SASL__SSL_SSL_CLIENT_AUTH=required"
        ] do
        kafka setting @ given, fst (kafka setting).Head

    jaas "A" "user_a=\"a-secret\"" :: twoWithSasl, "different JAAS users"
    jaas "SASL__SSL" "user_a=\"${a-secret}\"" :: withTls, "placeholder"
    kafka "CONFIG=/dev/null", "has no settings"
    kafka "LISTENERS=SSL://:1", "needs a certificate"
]

let private placesTheStore () =
    use scratch = new Scratch()

    // A store in the working directory would win, and `./tansu` leaves one in the repository.
    let storeOf (given: string) =
        let found = KafkaImport(Map(kafka $"CONFIG=env {given}"), false, scratch.Path)
        found.Variables.TryGetValue "STORAGE_ENGINE" |> snd

    let expectRejected (reason: string) given =
        Expect.throwsC (fun () -> storeOf given |> ignore) (_.Message >> has [ reason; "set STORAGE_ENGINE" ])

    let both = $"LOG_DIRS={scratch.Path}/a,{scratch.Path}/b/"
    Expect.equal (storeOf both) $"file://{scratch.Path}/a/tansu-data" "a new store"
    Expect.equal (storeOf $"LOG_DIR={scratch.Path}/b") $"file://{scratch.Path}/b/tansu-data" "log.dir"
    IO.Directory.CreateDirectory $"{scratch.Path}/a/tansu-data" |> ignore
    IO.Directory.CreateDirectory $"{scratch.Path}/b/tansu-data" |> ignore
    save scratch "b/tansu-data/cluster" "" |> ignore
    Expect.equal (storeOf both) $"file://{scratch.Path}/b/tansu-data" "an existing store"
    IO.Directory.CreateSymbolicLink($"{scratch.Path}/c", "b") |> ignore
    let twice = $"LOG_DIRS={scratch.Path}/c,{scratch.Path}/b"
    Expect.equal (storeOf twice) $"file://{scratch.Path}/c/tansu-data" "a link to the directory"

    let link =
        IO.Directory.CreateSymbolicLink($"{scratch.Path}/tansu-data", "b/tansu-data")

    Expect.equal (storeOf both) $"file://{scratch.Path}/b/tansu-data" "a link in the working directory"
    link.Delete()
    save scratch "a/tansu-data/cluster" "" |> ignore
    expectRejected "both" both
    save scratch "meta.properties" "" |> ignore
    expectRejected "Kafka's own files" $"LOG_DIRS={scratch.Path}"

let tests =
    testList "settings of other brokers" [
        testCase "by default there is one warning with the equivalents, and no effect"
        <| fun () ->
            let ignored =
                KafkaImport(Map(kafka "CFG_NUM_PARTITIONS=x MESSAGE_MAX_BYTES=1 NODE_ID=1 SASL_X=a-secret"))

            Expect.equal (ignored.Variables.Count, ignored.TopicDefaults.Count) (0, 0) "effects"

            Seq.exactlyOne ignored.Warnings
            |> has [
                "PARTITIONS (use DEFAULT_PARTITIONS)"
                "message.max.bytes"
                "ID (not needed)"
                "X (no equivalent)"
            ]

        testCase "a broker's settings for access and retention are applied, waived or fatal, but never just ignored"
        <| fun () ->
            for setting in
                [
                    "LISTENERS=SASL_PLAINTEXT://:1"
                    "CFG_LISTENER_SECURITY_PROTOCOL_MAP=A:SSL"
                    "LISTENER_NAME_A_PLAIN_SASL_JAAS_CONFIG=a-secret"
                    "AUTHORIZER_CLASS_NAME=a"
                    "SSL_CLIENT_AUTH=required"
                    "LOG_RETENTION_MS=-1"
                    "LOG_DIRS=/volume"
                ] do
                Expect.throwsC (fun () -> KafkaImport(Map(kafka setting)) |> ignore) (fun failure ->
                    failure.Message
                    |> has [ fst (kafka setting).Head; "KAFKA_CONFIG=env"; "KAFKA_CONFIG=none" ]

                    Expect.isFalse (failure.Message.Contains "-secret") failure.Message)

                Expect.isEmpty (KafkaImport(Map(kafka $"CONFIG=none {setting}")).Warnings) setting

            let ofApplications =
                "SECURITY_PROTOCOL=SASL_SSL SASL_JAAS_CONFIG=a SSL_KEYSTORE_LOCATION=a LISTENER_CONCURRENCY=2 LOG_DIR=a"

            Expect.isEmpty (KafkaImport(Map(kafka ofApplications)).Variables) "the settings of applications"

        testCase "the store is in log.dirs, unless that is a sample value or has Kafka's own files" placesTheStore

        testCase "variables of Kubernetes and of clients cause no warning"
        <| fun () ->
            let links =
                kafka "PORT=tcp://a:1 SSL_PORT=tcp://a:1 SASL_SERVICE_HOST=a SERVICE_PORT_SSL=1 PORT_9092_TCP_ADDR=a"

            Expect.isEmpty (KafkaImport(Map(links @ kafka "HOME=/a BOOTSTRAP_SERVERS=a:1")).Warnings) "by default"
            Expect.isEmpty (import (("STORAGE_ENGINE", "memory://") :: links)).Warnings "with the flag"

        testCase "listeners get the addresses that they have in the images"
        <| fun () ->
            for given, bound, advertised in
                [
                    apache "PLAINTEXT" "H" "I",
                    "H=tcp://[::]:9092,I=tcp://[::]:19092",
                    "H=tcp://localhost:9092,I=tcp://broker:19092"
                    bitnami "PLAINTEXT", "PLAINTEXT=tcp://[::]:9092", $"PLAINTEXT=tcp://{machine}:9092"
                    kafka "ZOOKEEPER_CONNECT=z:1", "PLAINTEXT=tcp://[::]:9092", $"PLAINTEXT=tcp://{machine}:9092"
                    kafka "ADVERTISED_HOST_NAME=k ADVERTISED_PORT=1", "PLAINTEXT=tcp://[::]:9092", "PLAINTEXT=tcp://k:1"
                    kafka "LISTENERS=PLAINTEXT://0.0.0.0:1,CONTROLLER://:2",
                    "PLAINTEXT=tcp://[::]:1",
                    $"PLAINTEXT=tcp://{machine}:1"
                    kafka "LISTENERS=SSL://:2,PLAINTEXT://127.0.0.1:1 NODE_ID=1 CONTROLLER_QUORUM_VOTERS=1@k:2",
                    "PLAINTEXT=tcp://127.0.0.1:1",
                    "PLAINTEXT=tcp://127.0.0.1:1"
                    kafka "ZOOKEEPER_CONNECT=z:1 ADVERTISED_LISTENERS=PLAINTEXT://k:1",
                    "PLAINTEXT=tcp://[::]:1",
                    "PLAINTEXT=tcp://k:1"
                    kafka "ADVERTISED_LISTENERS=PLAINTEXT://localhost:1",
                    "PLAINTEXT=tcp://localhost:1",
                    "PLAINTEXT=tcp://localhost:1"
                    ("LISTEN_ON_ALL_ADDRESSES", "true")
                    :: kafka "ADVERTISED_LISTENERS=PLAINTEXT://localhost:1",
                    "PLAINTEXT=tcp://[::]:1",
                    "PLAINTEXT=tcp://localhost:1"
                    kafka "LISTENERS=PLAINTEXT://localhost:1",
                    "PLAINTEXT=tcp://127.0.0.1:1",
                    "PLAINTEXT=tcp://localhost:1"
                    kafka "LISTENERS=plaintext://[::1]:1", "PLAINTEXT=tcp://[::1]:1", "PLAINTEXT=tcp://[::1]:1"
                ] do
                let found = (import given).Variables
                Expect.equal (found["LISTENER_URL"], found["ADVERTISED_LISTENER_URL"]) (bound, advertised) bound

        testCase "tools are told localhost exactly where a listener's own setting has it"
        <| fun () ->
            let namedIn given = (import given).ListenersOnLocalhost

            let elsewhere =
                kafka "LISTENERS=PLAINTEXT://LocalHost:1 ADVERTISED_LISTENERS=PLAINTEXT://k:1"

            Expect.equal (namedIn elsewhere) [| "PLAINTEXT" |] "with another advertised host"
            Expect.isEmpty (namedIn (("LISTENER_URL", "tcp://127.0.0.2:1") :: elsewhere)) "with Tansu's own listener"

            let byAddress =
                kafka "LISTENERS=PLAINTEXT://127.0.0.1:1 ADVERTISED_LISTENERS=PLAINTEXT://localhost:1"

            Expect.isEmpty (namedIn byAddress) "with an address"

        testCase "every Kafka name in the help leads to its flag"
        <| fun () ->
            let named = [
                for flag in BrokerFlags.All do
                    for found in Regex.Matches(flag.Purpose, @"Kafka: ([a-z.]+[a-z])") -> found.Groups[1].Value, flag
            ]

            Expect.isGreaterThan named.Length 50 "names"

            for name, flag in named do
                Expect.equal (KafkaNames.EquivalentOf name) flag.Variable name

        testCase "Tansu's settings override Kafka's variables, which override the file, and the finest unit wins"
        <| fun () ->
            use scratch = new Scratch()

            let text =
                "\uFEFFlog.retention.minutes = 2\r\n# a\r\nnum.partitions=2\r\nbroker.rack=a\r\nlog.cleanup.policy="

            let given = kafka "NUM_PARTITIONS=3 LOG_RETENTION_HOURS=1 METRIC_REPORTERS=a"

            let found =
                import ([ "KAFKA_CONFIG", save scratch "p" text; "BROKER_RACK", "b" ] @ given)

            Expect.sequenceEqual found.Variables (Map [ "DEFAULT_PARTITIONS", "3" ]) "variables"

            Expect.equal
                (found.TopicDefaults["retention.ms"], found.TopicDefaults["cleanup.policy"])
                ("120000", "")
                "defaults"

            String.concat "\n" found.Warnings
            |> has [ "broker.rack has no effect"; "ignored: KAFKA_METRIC_REPORTERS"; "log.dirs" ]

        testCase "users come from the JAAS property of each listener"
        <| fun () ->
            let options = "username=\"b\" password=\"c\" user_a=\"x y;\""
            let found = import (jaas "A" options :: jaas "B__C" options :: twoWithSasl)
            Expect.sequenceEqual (passwords found) (Map [ "a", "x y;" ]) "users"

        testCase "Bitnami's variables choose the keystore, and whether clients need a certificate"
        <| fun () ->
            use scratch = new Scratch()
            IO.Directory.CreateDirectory $"{scratch.Path}/certs" |> ignore
            let jks = save scratch "certs/kafka.keystore.jks" ""
            let pem = save scratch "certs/kafka.keystore.pem" ""
            let file = save scratch "own.properties" $"ssl.keystore.location={jks}"

            let importWith (given: string) =
                import (kafka $"CFG_LISTENERS=SSL://:1 MOUNTED_CONF_DIR={scratch.Path} {given}")

            let remedy = "KAFKA_TLS_CLIENT_AUTH=none"
            Expect.throwsC (fun () -> importWith "TLS_TYPE=JKS" |> ignore) (_.Message >> has [ remedy; "truststore" ])
            save scratch "certs/kafka.truststore.jks" "" |> ignore

            for given, keystore, isRequired in
                [
                    "TLS_TYPE=JKS", jks, true
                    "TLS_TYPE=PEM", pem, true
                    $"CFG_SSL_KEYSTORE_LOCATION={jks}", jks, true
                    $"CONFIG={file}", jks, false
                    "TLS_CLIENT_AUTH=none", jks, false
                    "TLS_CLIENT_AUTH=required", jks, true
                    "TLS_SSL_CLIENT_AUTH=none", jks, false
                    "TLS_CLIENT_AUTH=none TLS_SSL_CLIENT_AUTH=required", jks, true
                ] do
                let imported = importWith given
                let found = imported.Variables
                let isDefault = isRequired && not (given.Contains "CLIENT_AUTH")
                Expect.equal (imported.Warnings |> Seq.exists _.Contains(remedy)) isDefault given
                let expected = if isRequired then true, "required" else false, null
                Expect.equal found["TLS_CERTIFICATE"] keystore given
                Expect.equal (found.TryGetValue "TLS_CLIENT_AUTH") expected given

        testCase "security settings that have no effect in Kafka cause warnings, and create no users"
        <| fun () ->
            let given = kafka "SASL_ENABLED_MECHANISMS=SCRAM-SHA-256 SSL_CLIENT_AUTH=required"
            let found = import (jaas "SASL__SSL" "user_a=b" :: given @ withTls)
            Expect.isEmpty found.Users "users"

            String.concat "\n" found.Warnings
            |> has [ "PLAIN is not enabled"; "CLIENT_AUTH has no effect" ]

        testCase "settings that Kafka ignores, and brokers that may be several, cause warnings"
        <| fun () ->
            for given, warning in
                [
                    "LOG_RETENTION_DAYS=30", "ignored: KAFKA_LOG_RETENTION_DAYS"
                    "ALLOW_EVERYONE_IF_NO_ACL_FOUND=false", "it needs authorizer.class.name"
                    "ZOOKEEPER_CONNECT=z:1 OFFSETS_TOPIC_REPLICATION_FACTOR=1", "separate cluster"
                ] do
                String.concat "\n" (import (kafka given)).Warnings |> has [ warning ]

            let unauthorized = import (kafka "ALLOW_EVERYONE_IF_NO_ACL_FOUND=false")
            Expect.equal unauthorized.Variables["ALLOW_EVERYONE_IF_NO_ACL_FOUND"] "true" "access"

        testCase "a JAAS property may have escapes, and then a missing JAAS file is never opened"
        <| fun () ->
            let options = "user_a=\\\"x\\=y\\\""

            let unused =
                kafka "OPTS=-Djava.security.auth.login.config=missing.conf SASL_ENABLED_MECHANISMS=PLAIN"

            let found = import (jaas "A" options :: jaas "B__C" options :: unused @ twoWithSasl)
            Expect.sequenceEqual (passwords found) (Map [ "a", "x=y" ]) "users"

        testCase "a queued user has the last password of each mechanism, and a lone one for both"
        <| fun () ->
            let queue = [
                for bits, user, password in [ 256, "a", "old"; 512, "a", "y"; 256, "a", "x"; 512, "b", "z" ] ->
                    $"SCRAM-SHA-{bits}=[name={user},password={password}]"
            ]

            let plain = kafka "CLIENT_USER=b CLIENT_PASSWORD=other"

            let found =
                import (("KAFKA_ADD_SCRAM", String.concat "\n" queue) :: plain @ twoWithSasl)

            Expect.equal (passwords found) (Map [ "a", "x\ny"; "b", "z" ]) "users"
            String.concat "\n" found.Warnings |> has [ "User b has different passwords" ]
            Expect.isEmpty (import (kafka "CLIENT_USER=b" @ twoWithSasl)).Users "a user without a password"

        testCase "the JAAS file that Bitnami's image generates may be missing"
        <| fun () ->
            let file =
                "-Djava.security.auth.login.config=/opt/bitnami/kafka/config/kafka_jaas.conf"

            let found =
                import (kafka $"OPTS={file} CLIENT_USERS=a CLIENT_PASSWORDS=x" @ twoWithSasl)

            Expect.equal (passwords found) (Map [ "a", "x" ]) "users"

        testCase "a new container whose id shows that there are others needs a shared store"
        <| fun () ->
            use scratch = new Scratch()
            IO.Directory.CreateDirectory $"{scratch.Path}/tansu-data" |> ignore

            let inImage given =
                KafkaImport(Map(("KAFKA_CONFIG", "env") :: given), true) |> ignore

            inImage (("KAFKA_LOG_DIRS", scratch.Path) :: kafka "PROCESS_ROLES=broker")

            let unreplicated =
                "OFFSETS_TOPIC_REPLICATION_FACTOR=1 ADVERTISED_LISTENERS=PLAINTEXT"

            for given, stops in
                [
                    "ZOOKEEPER_CONNECT=z:1 BROKER_ID=2", true
                    "ZOOKEEPER_CONNECT=z:1 BROKER_ID=1", false
                    "ZOOKEEPER_CONNECT=z:1 BROKER_ID=1001", false
                    $"ZOOKEEPER_CONNECT=z:1 BROKER_ID=2 {unreplicated}://kafka:2", false
                    $"ZOOKEEPER_CONNECT=z:1 BROKER_ID=2 {unreplicated}://192.0.2.2:2", false
                    $"ZOOKEEPER_CONNECT=z1:1,z2:1 BROKER_ID=2 {unreplicated}://kafka-2.test:1", true
                    $"ZOOKEEPER_CONNECT=z2:1 BROKER_ID=2 {unreplicated}://kafka2:1", false
                    $"PROCESS_ROLES=broker CONTROLLER_QUORUM_VOTERS=1@c:9 NODE_ID=2 {unreplicated}://kafka2:1", true
                    "PROCESS_ROLES=broker,controller CONTROLLER_QUORUM_VOTERS=2@c:9 NODE_ID=2", false
                ] do
                import (kafka given) |> ignore
                inImage (("STORAGE_ENGINE", "memory://") :: kafka given)
                inImage (("KAFKA_LOG_DIRS", scratch.Path) :: kafka given)

                try
                    inImage (kafka given)
                    Expect.isFalse stops given
                with :? KafkaConfigException as failure ->
                    Expect.isTrue stops given
                    failure.Message |> has [ "STORAGE_ENGINE: postgres://"; "_ID to 1" ]

        testCase "harmless tuning does not stop the start"
        <| fun () ->
            let given =
                "SOCKET_REQUEST_MAX_BYTES=2147483647 CONNECTIONS_MAX_IDLE_MS=-1 LOG_SEGMENT_BYTES=10000 \
                 OFFSETS_RETENTION_CHECK_INTERVAL_MS=1 TRANSACTION_ABORT_TIMED_OUT_TRANSACTION_CLEANUP_INTERVAL_MS=1 \
                 CONFLUENT_METRICS_REPORTER_SECURITY_PROTOCOL=SSL LISTENER_NAME_A_SSL_KEYSTORE_TYPE=JKS"

            let found = import (kafka given)
            Expect.equal found.Variables["MAX_REQUEST_BYTES"] "1073741824" "the request size"
            String.concat "\n" found.Warnings |> has [ "using 604800000"; "using 1048576" ]

        testCase "an application's KAFKA_CONFIG with a client's file applies nothing"
        <| fun () ->
            use scratch = new Scratch()
            let file = save scratch "p" "bootstrap.servers=a:1\ncompression.type=gzip"
            let found = import (("KAFKA_CONFIG", file) :: kafka "MESSAGE_MAX_BYTES=1")
            Expect.isEmpty found.TopicDefaults "defaults"

            String.concat "\n" found.Warnings
            |> has [ "configures a Kafka client"; "KAFKA_MESSAGE_MAX_BYTES" ]

        testCase "a setting that cannot be honored stops the start, and the error has no secret"
        <| fun () ->
            for given, reason in rejected do
                try
                    import given |> ignore
                    failtest $"accepted: {reason}"
                with :? KafkaConfigException as failure ->
                    failure.Message |> has [ reason ]
                    Expect.isFalse (failure.Message.Contains "-secret") failure.Message

        testCase "the Rust Tansu's settings are accepted, or get a hint"
        <| fun () ->
            let parse (line: string) =
                Running.parse (List.ofArray (line.Split ' '))

            let rust =
                "--kafka-cluster-id a --kafka-listener-url tcp://b:1/ --kafka-advertised-listener-url tcp://c:1"

            match
                parse $"{rust} --storage-engine memory://tansu/",
                parse (rust.Replace("kafka-", "") + " --storage-engine memory://")
            with
            | RunBroker(one, _), RunBroker(other, _) -> Expect.equal one other "options"
            | _ -> failtest "rejected"

            for line, hint in
                [
                    "--storage-engine sqlite://tansu.db", "./tansu-data"
                    "--schema-registry file:///schema", "tansu schema register"
                    "broker iceberg --location s3://lake/", "--lake-url"
                    "--authentication", "sasl+tcp"
                ] do
                (toolWith [] 2 line).Error |> has [ "Rust Tansu"; hint ]

            CommandLine.NearMisses(parse "broker", [ "DATA_LAKE" ], (fun _ -> "a"), "SCHEMA_REGISTRY=a")
            |> String.concat "\n"
            |> has [ "DATA_LAKE is ignored"; "--lake-url"; "SCHEMA_REGISTRY is ignored" ]
    ]
