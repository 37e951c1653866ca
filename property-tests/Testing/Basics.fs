/// Starts, options, topics and logins of a test's broker.
module Tansu.PropertyTests.Testing.Basics

open System
open System.Collections.Concurrent
open System.Diagnostics
open System.Threading
open Confluent.Kafka
open Expecto
open Tansu.Testing
open Tansu.PropertyTests.EndToEnd
open Tansu.PropertyTests.Testing.Using

let private withSetting (name: string) (value: string) =
    let options = TansuBrokerOptions()
    options.Settings[name] <- value
    options

let private untilFirstRecordMs () =
    let watch = Stopwatch.StartNew()

    withBroker null (fun kafka ->
        wait (kafka.CreateTopicAsync "orders")
        use producer = producerOf (kafka.ClientSettings()) []
        wait (send producer "tea")
        use consumer = consumerOf (kafka.ClientSettings()) []
        consumer.Assign(TopicPartitionOffset("orders", Partition 0, Offset 0L))
        Expect.equal (next consumer) "tea" "the record"
        watch.ElapsedMilliseconds)

let tests =
    testList "basics" [
        testCase "the first record is read within 300 ms of the start"
        <| fun () ->
            // The first runs compile the broker, and other processes may delay any single run.
            let times = List.init 15 (fun _ -> untilFirstRecordMs ())
            Expect.isLessThan (List.sort times).[7] 300L $"the median of the milliseconds %A{times}"

        testCase "records are listed by partition, with all their parts"
        <| fun () ->
            withBroker null (fun kafka ->
                let waiting = kafka.WaitForRecordsAsync("orders", 2)
                wait (kafka.CreateTopicAsync("orders", partitions = 3))
                use producer = producerOf (kafka.ClientSettings()) []
                let time = DateTimeOffset.FromUnixTimeSeconds(kafka.Now.ToUnixTimeSeconds())

                let message =
                    Message<string, string>(Key = "zoë", Timestamp = Timestamp(time), Headers = Headers())

                message.Headers.Add("source", "web"B)
                wait (producer.ProduceAsync(TopicPartition("orders", Partition 2), message))

                wait (
                    producer.ProduceAsync(
                        TopicPartition("orders", Partition 0),
                        Message<string, string>(Value = "tea")
                    )
                )

                let records = result waiting

                Expect.equal
                    [
                        for record in records ->
                            record.Partition, record.Offset, record.Key, record.Value, record.Header "source"
                    ]
                    [ 0, 0L, null, "tea", null; 2, 0L, "zoë", null, "web" ]
                    "records"

                Expect.equal records[1].Timestamp time "timestamp")

        brokerTest "brokers share no records, faults or clocks"
        <| fun first ->
            write first "tea"

            withBroker null (fun second ->
                first.Pause()
                write second "cake"
                Expect.equal (values first) [ "tea" ] "the first"
                wait (first.AdvanceTimeAsync(TimeSpan.FromDays 30.))
                wait (second.AdvanceTimeAsync TimeSpan.Zero)
                Expect.equal (values second) [ "cake" ] "the second")

        brokerTest "mistakes are named"
        <| fun kafka ->
            let says (part: string) (error: exn) =
                Expect.stringContains error.Message part "message"

            says "TOPIC_ALREADY_EXISTS" (failure<InvalidOperationException>(kafka.CreateTopicAsync "orders"))
            says "'odrers' does not exist" (failure<InvalidOperationException>(kafka.ReadRecordsAsync "odrers"))

            says
                "has 0 of 2"
                (failure<TimeoutException>(kafka.WaitForRecordsAsync("orders", 2, Nullable TimeSpan.Zero)))

            says "time" (failure<ArgumentOutOfRangeException>(kafka.AdvanceTimeAsync TimeSpan.MaxValue))

            Expect.throwsT<InvalidOperationException>
                (fun () -> wait (kafka.AllowWriteAsync("anna", "orders")))
                "no login"

            for name in [ "ZEBRAS"; "LISTENER_URL"; "DEFAULT_PARTITIONS" ] do
                says name (failure<ArgumentException>(TansuBroker.StartAsync(withSetting name "many")))

            wait (kafka.DisposeAsync().AsTask())
            says "TansuBroker" (failure<ObjectDisposedException>(kafka.RestartAsync()))

        testCase "the setting APPLY creates the topics of a file"
        <| fun () ->
            use scratch = new RealBroker.Scratch()
            let options = withSetting "APPLY" $"{scratch.Path}/topics.yaml"
            options.Settings["AUTO_CREATE_TOPICS"] <- "false"
            IO.File.WriteAllText(options.Settings["APPLY"], "topic: [orders]")
            let rejected = failure<ArgumentException>(TansuBroker.StartAsync options)
            Expect.stringContains (string rejected) "line 1" "the error"
            IO.File.WriteAllText(options.Settings["APPLY"], "topics: [orders]")

            withBroker options (fun kafka ->
                use producer = producerOf (kafka.ClientSettings()) []
                wait (send producer "tea")
                Expect.equal (values kafka) [ "tea" ] "records")

        testCase "settings and the log reach the broker"
        <| fun () ->
            let lines = ConcurrentQueue<string>()

            let options =
                TansuBrokerOptions(Log = Action<string>(fun line -> lines.Enqueue line))

            options.Settings["LOG_LEVEL"] <- "verbose"
            withBroker options (fun kafka -> write kafka "tea")
            Expect.stringContains (String.concat "\n" lines) "Produce version" "the log"

        testCase "a directory keeps its records for the next broker, and serves one at a time"
        <| fun () ->
            use scratch = new RealBroker.Scratch()
            let options = TansuBrokerOptions(DataDirectory = scratch.Path)
            withBroker options (fun kafka -> write kafka "tea")

            withBroker options (fun kafka ->
                failure<InvalidOperationException>(TansuBroker.StartAsync options) |> ignore
                write kafka "cake"
                Expect.equal (values kafka) [ "tea"; "cake" ] "records")

        testCase "brokers that fork a directory each have their own copy, and leave it as it is"
        <| fun () ->
            use scratch = new RealBroker.Scratch()
            let forking = TansuBrokerOptions(ForkOf = scratch.Path)
            let empty = failure<InvalidOperationException>(TansuBroker.StartAsync forking)
            Expect.stringContains empty.Message "holds no cluster" "a directory without data"

            // A pass moves the first record into a segment, which forks read in the directory.
            withBroker (TansuBrokerOptions(DataDirectory = scratch.Path)) (fun kafka ->
                write kafka "tea"
                wait (kafka.AdvanceTimeAsync(TimeSpan.FromMinutes 10.0))
                write kafka "milk")

            let files () = [
                for file in IO.DirectoryInfo(scratch.Path).EnumerateFiles("*", IO.SearchOption.AllDirectories) ->
                    file.FullName, file.Length, file.LastWriteTimeUtc
            ]

            let prepared = files ()

            withBroker forking (fun one ->
                withBroker forking (fun other ->
                    write one "cake"
                    wait (one.RestartAsync())
                    Expect.equal (values one) [ "tea"; "milk"; "cake" ] "one fork"
                    Expect.equal (values other) [ "tea"; "milk" ] "the other"))

            Expect.equal (files ()) prepared "the directory"

        testCase "users may do only what they were allowed, also after a restart"
        <| fun () ->
            withBroker (TansuBrokerOptions(RequiresLogin = true)) (fun kafka ->
                write kafka "tea"
                wait (kafka.CreateUserAsync("anna", "secret"))
                wait (kafka.AllowReadAsync("anna", "orders", "shop"))
                wait (kafka.RestartAsync())
                use consumer = consumerOf (kafka.ClientSettings("anna", "secret")) []
                consumer.Subscribe "orders"
                Expect.equal (next consumer) "tea" "reading"
                use producer = producerOf (kafka.ClientSettings("anna", "secret")) []
                Expect.equal (refusal (send producer "cake")) ErrorCode.TopicAuthorizationFailed "writing"

                use stranger =
                    producerOf (kafka.ClientSettings("admin", "wrong")) [ "message.timeout.ms", "300" ]

                Expect.equal (refusal (send stranger "cake")) ErrorCode.Local_MsgTimedOut "a wrong password")

        testCase "the schema registry asks for a user, and keeps its address and its schemas over a restart"
        <| fun () ->
            withBroker (TansuBrokerOptions(HasSchemaRegistry = true, RequiresLogin = true)) (fun kafka ->
                use client = new Net.Http.HttpClient(BaseAddress = Uri kafka.SchemaRegistryUrl)

                let register () =
                    use body = new Net.Http.StringContent "{\"schema\":\"\\\"int\\\"\"}"
                    int (result (client.PostAsync("subjects/s/versions", body))).StatusCode

                let logIn (password: string) =
                    let pair = Convert.ToBase64String(Text.Encoding.UTF8.GetBytes $"admin:{password}")

                    client.DefaultRequestHeaders.Authorization <-
                        Net.Http.Headers.AuthenticationHeaderValue("Basic", pair)

                Expect.equal (register ()) 401 "without a user"
                logIn "wrong"
                Expect.equal (register ()) 401 "with a wrong password"
                logIn "admin"
                Expect.equal (register ()) 200 "as the first user"
                wait (kafka.RestartAsync())
                Expect.equal (result (client.GetStringAsync "schemas/ids/1/schema")) "\"int\"" "the schema"
                client.DefaultRequestHeaders.Add("Origin", "http://other.example")
                Expect.equal (register ()) 403 "from a page of another site")

        testCase "the broker leaves the heap's limit alone, and needs no thread of the test's context"
        <| fun () ->
            let limit () =
                GC.GetGCMemoryInfo().TotalAvailableMemoryBytes

            let before, context = limit (), SynchronizationContext.Current

            let blocked = {
                new SynchronizationContext() with
                    member _.Post(_, _) = ()
            }

            SynchronizationContext.SetSynchronizationContext blocked

            try
                withBroker null (fun kafka ->
                    wait (kafka.CreateTopicAsync "orders")
                    wait (kafka.RestartAsync())
                    Expect.isEmpty (values kafka) "records"
                    Expect.equal (limit ()) before "the limit")
            finally
                SynchronizationContext.SetSynchronizationContext context
    ]
