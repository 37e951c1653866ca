/// Real producers of many partitions on a slow store, which are told aliases of the nodes.
module Tansu.PropertyTests.EndToEnd.AliasedClients

open System
open System.IO
open System.Text.RegularExpressions
open System.Threading.Tasks
open Confluent.Kafka
open Expecto
open Tansu.Codec
open Tansu.PropertyTests
open Tansu.PropertyTests.EndToEnd.FlagRig
open Tansu.PropertyTests.EndToEnd.LinkedBrokers
open Tansu.PropertyTests.EndToEnd.RealBroker
open Tansu.PropertyTests.Handlers
open Tansu.PropertyTests.Stores
open Tansu.PropertyTests.Waiting

let private partitions = 128

/// Each connection gets six of the partitions.
let private connections = partitions / 6

let private slow = [ "--default-partitions"; string partitions; "--commit-interval"; "80ms" ]

/// Producer that writes the numbers from 0 on to each partition of the topic "t".
type private Counter(broker: FlaggedBroker, config: ProducerConfig) =
    let producer = Clients.producer (Clients.configure config broker.Process.Bootstrap)
    let mutable rounds = 0

    member _.Producer = producer

    /// Writes the next number, and waits for the acknowledgements.
    member _.Write() =
        let message = Message<byte array, byte array>(Value = BitConverter.GetBytes rounds)

        let send partition =
            producer.ProduceAsync(TopicPartition("t", Partition partition), message)

        Task.WhenAll(Array.init partitions send).WaitAsync(patience).Wait()
        rounds <- rounds + 1

    /// Returns the Metadata that the producer is told.
    member _.Told() =
        use admin = DependentAdminClientBuilder(producer.Handle).Build()
        admin.GetMetadata("t", patience)

    member this.WriteUntil(what, isSo: unit -> bool) =
        untilWithin (TimeSpan.FromSeconds 60.0) what (fun () ->
            this.Write()
            isSo ())

    /// Checks that a consumer reads each number once and in order.
    member _.ExpectRead() =
        let config =
            Clients.configure (ConsumerConfig(GroupId = "g")) broker.Process.Bootstrap

        use consumer = ConsumerBuilder<Ignore, byte array>(config).Build()

        consumer.Assign [
            for index in 0 .. partitions - 1 -> TopicPartitionOffset("t", Partition index, Offset 0L)
        ]

        let next = Array.zeroCreate<int> partitions

        for _ in 1 .. rounds * partitions do
            let record = consumer.Consume patience
            let index = record.Partition.Value
            Expect.equal (BitConverter.ToInt32(record.Message.Value, 0)) next[index] "the next number"
            next[index] <- next[index] + 1

    interface IDisposable with
        member _.Dispose() = producer.Dispose()

let rows = [
    row "--node-aliases" "with 0 leaves a producer held up, which the log, the console and `tansu cluster` say"
    <| fun given ->
        use brokers = new LinkedBrokers([ "a" ], slow @ given "0")

        use counter =
            new Counter(brokers[0], ProducerConfig(EnableIdempotence = true, ClientId = "wide"))

        let warning =
            "wide.*confluent-kafka-dotnet.*is limited by max.in.flight.*--node-aliases"

        counter.WriteUntil("the warning", fun () -> Regex.IsMatch(brokers[0].Process.Log, warning))
        counter.Write()
        Expect.equal (Regex.Count(brokers[0].Process.Log, warning)) 1 "warnings"
        Expect.isMatch (snd (brokers[0].Page "/api/warnings")) warning "the console"

        for words, wanted in [ [ "cluster" ], "client "; [ "cluster"; "--json" ], "slowClients.*" ] do
            let running =
                Tansu.PropertyTests.CommandLine.Running.run brokers[0].Process.Bootstrap words

            Expect.isMatch running.Result.Output $"(?s){wanted}{warning}" "tansu cluster"

        Expect.equal (counter.Told().Brokers.Count) 1 "nodes"
]

let private transactions =
    testCase "a transaction goes on through aliases, which an admin client beside it does not see" (fun () ->
        use brokers = new LinkedBrokers([ "a" ], slow)

        using (new Counter(brokers[0], ProducerConfig(TransactionalId = "wide"))) (fun counter ->
            counter.Producer.InitTransactions patience
            counter.Producer.BeginTransaction()

            let areOpen () =
                brokers[0].Metric "tansu_connections" >= float connections

            counter.WriteUntil("a connection to each alias", areOpen)
            counter.Producer.CommitTransaction patience
            Expect.equal (brokers[0].Metric "tansu_aliased_producers") 1.0 "producers"
            use admin = Clients.adminOf brokers[0].Process.Bootstrap
            Expect.equal (admin.GetMetadata("t", patience).Brokers.Count) 1 "the admin client's nodes"
            counter.ExpectRead())

        soon "the producer is forgotten" (fun () -> brokers[0].Metric "tansu_aliased_producers" = 0.0))

let private zones =
    testCase "aliases are in the producer's zone, and keep their ids when a broker leaves" (fun () ->
        use brokers = new LinkedBrokers([ "a"; "b"; "b" ], slow)

        use counter =
            new Counter(brokers[0], ProducerConfig(EnableIdempotence = true, ClientId = "az=b"))

        let leaders () =
            set [
                for partition in counter.Told().Topics[0].Partitions do
                    if partition.Leader > 1000 then
                        partition.Leader / 1000
            ]

        counter.WriteUntil("aliases of nodes 2 and 3 lead", fun () -> leaders () = set [ 1002; 1003 ])
        counter.Write()
        brokers[1].Process.Terminate() |> ignore
        counter.WriteUntil("those of node 3 lead", fun () -> leaders () = set [ 1003 ])
        counter.ExpectRead())

let private reconnecting =
    testCase "Metadata on a replaced connection learns its producer from the batch behind it" (fun () ->
        use brokers = new LinkedBrokers([ "a" ], slow)
        let sequence = ref -1
        let topics = [| Messages.MetadataRequest.MetadataRequestTopic(Name = "t") |]

        let metadata =
            RawClients.frame (Messages.MetadataRequest(Topics = topics, AllowAutoTopicCreation = true)) 9

        let connectAs (version: string) (correlationId: int) =
            let request =
                Messages.ApiVersionsRequest(ClientSoftwareName = "librdkafka", ClientSoftwareVersion = version)

            let caller, frame = brokers[0].Connect(), RawClients.frame request 3
            Buffers.Binary.BinaryPrimitives.WriteInt32BigEndian(frame.AsSpan 8, correlationId)
            caller.Ask<Messages.ApiVersionsResponse> frame |> ignore
            caller

        let connect = connectAs "2.16.0"

        let produce () =
            sequence.Value <- sequence.Value + 1
            let batch = Desk.batch 1
            Records.RecordBatchEditor.SetProducer(Span batch, 7L, 0s, sequence.Value)
            RawClients.frame (Desk.produceRequest null "t" [ 0, batch ]) 9

        let first, second = connect 1, connect 1

        for caller in [ first; second; first ] do
            caller.Ask<Messages.ProduceResponse>(produce ()) |> ignore

        let told (caller: Caller) frames =
            caller.Ask<Messages.MetadataResponse>(Array.concat frames).Brokers.Length

        soon "aliases" (fun () -> told (connect 90) [ metadata; metadata; produce () ] = connections)
        Expect.equal (told (connect 90) [ metadata ]) 1 "a client that sends no batch"

        let old =
            (connectAs "2.0.2" 90).Ask<Messages.MetadataResponse>(Array.concat [ metadata; metadata; produce () ])

        Expect.equal (old.Brokers |> Array.distinctBy _.Host).Length connections "an old librdkafka's hosts")

let private storeOn (mock: S3Mock.S3Mock) =
    ("STORAGE_ENGINE", "s3://test")
    :: Map.toList (S3Server.environment (mock.Endpoint 0))

/// Writes batches of one record with kcat, and checks that it reads each once. Returns the producer's reports.
let private roundTrip (common: string list) count =
    let lines = [ for number in 1..count -> $"{number}:{number}" ]
    let producing = [ "-P"; "-K:"; "-Xenable.idempotence=true"; "-Xbatch.num.messages=1" ]
    let withReports = [ "-c"; "exec kcat -vvv \"$@\" 2>&1"; "kcat" ]

    let reports =
        (shell "sh" (withReports @ common @ producing) (String.concat "\n" lines)).Result

    let read = (shell "kcat" (common @ [ "-C"; "-K:"; "-e"; "-q" ]) "").Result
    Expect.sequenceEqual (Array.sort (read.TrimEnd().Split '\n')) (List.sort lines) "each record once"
    reports

/// Has kcat write more batches than one connection carries in time. Debian's kcat has librdkafka 2.0.
let private kcat name variables (flags: string -> string list) (settings: string -> string list) =
    testCase $"kcat reaches aliases {name}" (fun () ->
        Machine.needClient "kcat"
        use scratch = new Scratch()
        use mock = new S3Mock.S3Mock(S3Mock.ordinary)
        use broker = new FlaggedBroker(slow @ flags scratch.Path, storeOn mock @ variables)
        let address = broker.Process.Bootstrap.Replace("127.0.0.1", "localhost")

        let common =
            [ "-b"; address; "-t"; "t" ]
            @ [ for setting in settings scratch.Path -> $"-X{setting}" ]

        Expect.stringContains (roundTrip common 2000) $"on broker {1001000 + connections - 2}" "the last alias")

let private behindTls =
    testCase "kcat returns to the real node if a load balancer's certificate does not match the aliases" (fun () ->
        Machine.needClient "kcat"
        use scratch = new Scratch()
        use mock = new S3Mock.S3Mock(S3Mock.ordinary)
        let url = $"tcp://127.0.0.1:{Machine.freePort ()}"
        use balancer = new StoreGateway.StoreGateway(Uri url)
        let address = $"127.0.0.1:{balancer.Port}"
        let flags = [ "--listener-url"; url; "--advertised-listener-url"; $"tcp://{address}" ]
        use _broker = new FlaggedBroker(slow @ flags, storeOn mock)
        let certificate = snd (List.head (balancer.TrustIn scratch.Path))

        let common = [
            "-b"
            address
            "-t"
            "t"
            "-Xsecurity.protocol=ssl"
            $"-Xssl.ca.location={certificate}"
        ]

        Expect.stringContains (roundTrip common 200) "SSL handshake failed" "the aliases were tried")

let tests =
    testList "aliases" [
        behindTls
        transactions
        zones
        reconnecting
        kcat
            "by IP address"
            []
            (fun _ ->
                let url = $"tcp://127.0.0.1:{Machine.freePort ()}"
                [ "--listener-url"; url; "--advertised-listener-url"; url ])
            (fun _ -> [ "broker.address.family=v4" ])
        kcat
            "with SASL"
            [ "ADMIN_USER", "anna"; "ADMIN_PASSWORD", "secret" ]
            (fun _ -> [ "--listener-url"; "sasl+tcp://127.0.0.1:0" ])
            (fun _ -> [
                "broker.address.family=v4"
                "security.protocol=sasl_plaintext"
                "sasl.mechanism=SCRAM-SHA-256"
                "sasl.username=anna"
                "sasl.password=secret"
            ])
        kcat
            "by host name, with TLS"
            []
            (fun folder -> [ "--listener-url"; "tls://127.0.0.1:0"; "--tls-self-signed"; folder ])
            (fun folder -> [
                "broker.address.family=v4"
                "security.protocol=ssl"
                "ssl.ca.location=" + Path.Combine(folder, "ca.crt")
            ])
    ]
