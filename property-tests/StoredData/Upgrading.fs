/// Upgrades a cluster from the last release to today's program and back, with both running at once.
module Tansu.PropertyTests.StoredData.Upgrading

open System
open System.Threading.Tasks
open Expecto
open Tansu.Adapters.Stores
open Tansu.Domain
open Tansu.Engine
open Tansu.PropertyTests
open Tansu.PropertyTests.CommandLine
open Tansu.PropertyTests.EndToEnd.RealBroker
open Tansu.PropertyTests.StoredData.Archives
open Tansu.PropertyTests.StoredData.Asking
open Tansu.PropertyTests.StoredData.Brokers
open Tansu.PropertyTests.StoredData.FeatureActs
open Tansu.PropertyTests.StoredData.Observing
open Tansu.PropertyTests.StoredData.SecurityActs
open Tansu.PropertyTests.StoredData.TopicActs

/// The commit of each release, the oldest first.
let private releases = [
    for line in IO.File.ReadLines(IO.Path.Combine(Writing.folder, "commits.tsv")) -> line.Split('\t')[0]
]

/// Builds a released commit. Returns the command that runs it.
let private releasedProgram (commit: string) = [ "dotnet"; Machine.releasedProgram commit ]

/// Broker of one version, with the port at which users authenticate.
type private Started = { Real: RealBroker; Port: int; SecuredPort: int; MetricsPort: int; Features: Ports option }

/// Starts a broker. With `places`, the flags for a data store and a lake, it has schemas and tables.
let private launch (places: string list) (program: Program) (securedPort: int) =
    let registryPort, metricsPort = Machine.freePort (), Machine.freePort ()
    let metrics = [ "--metrics-listener-url"; $"tcp://127.0.0.1:{metricsPort}" ]

    let features =
        if places.IsEmpty then
            []
        else
            places @ featureFlags registryPort
    // Passes save the snapshots of shards.
    let real =
        startSecured program securedPort ([ "--compaction-interval"; "500" ] @ metrics @ features)

    let ports = { Bootstrap = real.Bootstrap; RegistryPort = registryPort }

    {
        Real = real
        Port = program.Port
        SecuredPort = securedPort
        MetricsPort = metricsPort
        Features = if places.IsEmpty then None else Some ports
    }

let private withFeatures (started: Started) (act: Ports -> Task) =
    started.Features |> Option.map act |> Option.defaultValue Task.CompletedTask

/// Returns all that a broker answers about the store, but for its own address. Checks that the users can
/// authenticate, and that their ACLs hold.
let private contentOf (started: Started) (users: string list) =
    task {
        for user in users do
            let login = [
                "BOOTSTRAP_SERVER", $"sasl+tcp://127.0.0.1:{started.SecuredPort}"
                "BOOTSTRAP_USER", user
                "BOOTSTRAP_PASSWORD", passwordOf user
            ]

            let! listed = Running.runIn login [ "topic"; "list"; "--json" ]
            Expect.equal listed.ExitCode 0 listed.Error
            let topics = (Running.at "topics" (Running.json listed.Output)).EnumerateArray()

            Expect.equal
                [ for topic in topics -> Running.text "name" topic ]
                [ user; $"{user}-lowered" ]
                "the user's topics"

        use client = new DistantBroker(started.Real.Bootstrap)
        let! observed = observe client started.Port Int64.MaxValue
        let lines = withoutFillers observed

        match started.Features with
        | None -> return lines.Tail
        | Some ports ->
            let! features = featureLines ports true
            // The history lists the topic of `roll` once the test has deleted it.
            return
                lines.Tail
                @ List.filter (fun (line: string) -> not (line.Contains "name during")) features
    }

let private expectContent (what: string) (expected: string list) (started: Started) (users: string list) =
    task {
        let! actual = contentOf started users
        Expect.sequenceEqual actual expected what
    }

let private stop (started: Started) =
    Expect.equal (fst (started.Real.Terminate())) 0 started.Real.Log

let private levelOf (started: Started) =
    task {
        let! shown = Running.succeedJson started.Real.Bootstrap [ "cluster" ]
        return Running.number "formatLevel" shown
    }

let private hasMetric (pattern: string) (started: Started) =
    use http = new Net.Http.HttpClient()

    let text =
        http.GetStringAsync($"http://127.0.0.1:{started.MetricsPort}/metrics").Result

    Text.RegularExpressions.Regex.IsMatch(text, pattern)

/// Whether a broker has handed commands to a shard's writer.
let private hasForwarded =
    hasMetric @"tansu_forwarded_commands_total\S+shard\S+ [1-9]"

/// Produces to the three partitions of a topic in turn, until `isOver` holds. Notes the acknowledged records and the
/// failures. A request fails while the broker does not know the topic yet, and after it has ended.
let private produceUntil
    (started: Started)
    (topic: string)
    (isOver: unit -> bool)
    (failures: Collections.Concurrent.ConcurrentQueue<string>)
    (acknowledged: ResizeArray<_>)
    =
    task {
        while not (isOver ()) do
            try
                // A connection is useless after a timeout or a close, so each failure gets a new one.
                use client = new DistantBroker(started.Real.Bootstrap)

                while not (isOver ()) do
                    let partition, text = acknowledged.Count % 3, $"{started.Port} {acknowledged.Count}"
                    let! offset = produce client null (place topic partition) (plain text)
                    acknowledged.Add((partition, offset, text))
                    // Slow down, since the versions compete for each entry, and a much slower one would never win.
                    do! Task.Delay(10 * (1 + acknowledged.Count))
            with failure ->
                failures.Enqueue $"port {started.Port}: {failure.Message}"
                do! Task.Delay 100
    }

/// Starts today's program beside the last release while that takes records, lets both take some, and stops it again.
let private roll (topic: string) (older: Started) (launchNewer: unit -> Started) =
    task {
        do! admin older.Real $"topic create {topic} --partitions 3 --config retention.ms=-1"
        let isOver, hasLeft = ref false, ref false
        let ofOlder, ofNewer = ResizeArray(), ResizeArray()
        let failures = Collections.Concurrent.ConcurrentQueue()
        let toOlder = produceUntil older topic (fun () -> isOver.Value) failures ofOlder

        let continues (what: string) (acknowledged: ResizeArray<_>) =
            let before = acknowledged.Count
            atLast what (fun () -> acknowledged.Count >= before + 3)

        try
            try
                do! continues "the last release takes records" ofOlder
                let newer = launchNewer ()
                use _ = newer.Real
                let toNewer = produceUntil newer topic (fun () -> hasLeft.Value) failures ofNewer
                do! continues "today's program takes records" ofNewer
                do! continues "the last release follows" ofOlder
                do! atLast "the versions link" (fun () -> hasForwarded older || hasForwarded newer)
                stop newer
                hasLeft.Value <- true
                do! toNewer
                do! continues "the last release continues alone" ofOlder
            with :? AssertException as failure ->
                let causes = String.concat "\n" (Seq.distinct failures)
                failtest $"{failure.Message}\n{causes}\n{older.Real.Log}"
        finally
            hasLeft.Value <- true
            isOver.Value <- true

        do! toOlder
        use client = new DistantBroker(older.Real.Bootstrap)

        for partition, offset, text in Seq.append ofOlder ofNewer do
            let! fetched = fetchPartition client 0y (place topic partition) offset
            let bytes = Text.Encoding.Latin1.GetString(fetched.Records.Joined().Span)
            Expect.stringContains bytes text $"the record at {offset} of partition {partition}"

        do! admin older.Real $"topic delete {topic}"
    }

/// Makes a backup with the released program, and renews it with today's. The released program must still find it sound.
let private backUp (older: Program) (newer: Program) (places: string list) (backup: string) =
    task {
        let restore = [ "restore"; older.Home.Engine; backup; "--yes" ] @ List.take 2 places

        for program, arguments in
            [
                older, restore
                newer, restore
                older, [ "check"; "--storage-engine"; backup ]
            ] do
            let! ran = program.Run arguments
            Expect.equal ran.exitCode 0 (ran.output + ran.error)
    }

/// Upgrades a cluster that the last release runs at a format level. Level 1 has no schemas, tables or further stores.
let private upgrade (firstLevel: int) (kind: string) =
    task {
        let released = releasedProgram (List.last releases)
        let isShared, hasStandby = kind <> "file", firstLevel > 1
        use scratch = new Scratch()
        let! home = fresh kind
        let! data = fresh (if isShared && hasStandby then "s3" else "file")
        let! standby = fresh (if hasStandby then kind else "file")
        let home = { home with Environment = home.Environment @ data.Environment }

        if firstLevel < FormatLevel.Highest then
            use! store = home.Open StoreOptions.Default
            let identity = ClusterIdentity.Propose(null, 3, firstLevel, TimeProvider.System)

            let! _ =
                store.GetOrCreateClusterAsync(ClusterIdentity.Encode identity, Threading.CancellationToken.None)

            ()

        let places = [
            if hasStandby then
                yield! [ "--data-store"; data.Engine; "--lake-url"; $"file://{scratch.Path}/lake" ]
                yield! [ "--standby-store"; standby.Engine ]
        ]

        // Each version continues the standby where the other has left it.
        let stop (started: Started) =
            if hasStandby then
                (Pairs.awaitStandby TimeProvider.System started.Real.Bootstrap).Wait()

            stop started

        let launch = launch places
        use older = new Program(released, home, 3)
        // Today's program takes the released one's place, as the same node.
        use newer = new Program(tansu, home, 3, older.Port)
        use other = new Program(tansu, home, 3)
        let securedPort = Machine.freePort ()

        let rollBeside (topic: string) (started: Started) : Task =
            if isShared then
                roll topic started (fun () -> launch other (Machine.freePort ()))
            else
                Task.CompletedTask

        let first = launch older securedPort
        use _ = first.Real
        do! secure first.Real "anna"
        do! mirror older first.Real
        do! withFeatures first (fun ports -> useFeatures first.Real ports "anna")
        let! written = contentOf first [ "anna" ]
        let! level = levelOf first
        Expect.equal level (int64 firstLevel) "the level of the last release"
        do! rollBeside "during-first" first
        stop first

        let second = launch newer securedPort
        use _ = second.Real
        do! expectContent "today's program opens the store" written second [ "anna" ]
        do! secure second.Real "bertram"

        do!
            withFeatures second (fun ports ->
                task {
                    do! featuresGoOn ports "anna"
                    do! useFeatures second.Real ports "bertram"
                    do! backUp older newer places scratch.Store
                })

        if isShared then
            do! fillCatalog second.Real "anna"

        do! atLast "today's program has saved snapshots" (fun () -> passes "" second.Real > 0)
        let! level = levelOf second
        Expect.equal level (int64 FormatLevel.Highest) "the level after the start"
        let users = [ "anna"; "bertram" ]
        let! extended = contentOf second users
        stop second
        let! dump = newer.Run [ "dump"; "--storage-engine"; home.Engine ]

        if firstLevel = 1 then
            Expect.isTrue
                (dump.output.Contains "(hidden)" && not (dump.output.Contains "salt="))
                "a dump hides the keys"

        let third = launch older securedPort
        use _ = third.Real
        do! expectContent "the released program opens it again" extended third users
        Expect.isFalse (third.Real.Log.Contains "cannot be used") "it reads every snapshot"
        do! withFeatures third (fun ports -> featuresGoOn ports "bertram")
        let! extended = contentOf third users
        do! rollBeside "during-second" third
        stop third

        let fourth = launch newer securedPort
        use _ = fourth.Real
        do! admin fourth.Real "cluster upgrade"
        do! expectContent "the upgrade keeps everything" extended fourth users
        do! secure fourth.Real "cora"
        let users = users @ [ "cora" ]
        let! upgraded = contentOf fourth users
        stop fourth

        let last = launch older securedPort
        use _ = last.Real
        do! expectContent "the last start finds everything" upgraded last users

        if hasStandby then
            do! admin last.Real "standby switch --execute"
            do! expectContent "the standby has everything" upgraded last users

        stop last
        home.Clear()
        data.Clear()
        standby.Clear()
    }

let private on (level: int) (kind: string) =
    testCaseTask $"{kind}: an upgrade from the last release at level {level}, and back, loses nothing" (fun () ->
        upgrade level kind)

let private rejection =
    testCaseTask "a start beside a broker of 0.1.0 fails, and succeeds once that has crashed" (fun () ->
        task {
            let! home = fresh "postgres"
            use older = new Program(releasedProgram releases.Head, home, 1)
            use newer = new Program(tansu, home, 1)
            use first = older.Start []
            do! admin first "topic create before"

            let! refused =
                newer.Run [ "--listener-url"; "tcp://127.0.0.1:0"; "--storage-engine"; home.Engine ]

            Expect.equal refused.exitCode 1 refused.output
            Expect.stringContains (refused.output + refused.error) $"broker 1 at 127.0.0.1:{older.Port}" "the broker"
            do! admin first "topic create after"
            first.Kill()
            use second = newer.Start []
            do! admin second "topic describe after"
            home.Clear()
        })

let private sharing =
    testCaseTask "the last release and today's program ask each other as holders of share partitions" (fun () ->
        task {
            let released = releasedProgram (List.last releases)
            let! home = fresh "postgres"
            use older = new Program(released, home, 1)
            use newer = new Program(tansu, home, 1)
            let first = launch [] older (Machine.freePort ())
            use _ = first.Real
            let second = launch [] newer (Machine.freePort ())
            use _ = second.Real
            do! atLast "the versions link" (fun () -> List.forall (hasMetric "tansu_link_peers 1") [ first; second ])
            do! GroupKindActs.shareOneQueue first.Real second.Real "at-older"
            do! GroupKindActs.shareOneQueue second.Real first.Real "at-newer"
            List.iter stop [ first; second ]
            home.Clear()
        })

let private pairing =
    testCaseTask "a pair runs under both versions, and upgrades without a full copy" (fun () ->
        task {
            let released = releasedProgram (List.last releases)
            use scratch = new Scratch()
            use mock = new Stores.S3Mock.S3Mock(Stores.S3Mock.ordinary)
            let variables = Map.toList (Stores.S3Server.environment (mock.Endpoint 0))

            let flags =
                "--listener-url tcp://127.0.0.1:0 --link-url tcp://127.0.0.1:0 --shards 1 --compaction-interval 3600000 "
                + "--storage-engine s3://test/a --standby-store s3://test/b"

            let start command =
                RealBroker.Start(scratch.Path, List.ofArray (flags.Split ' '), variables, command)

            let produce (broker: RealBroker) (value: string) =
                use producer =
                    EndToEnd.Clients.producer (
                        EndToEnd.Clients.configure (Confluent.Kafka.ProducerConfig()) broker.Bootstrap
                    )

                let record =
                    Confluent.Kafka.Message<byte[], byte[]>(Value = Text.Encoding.UTF8.GetBytes value)

                Expect.isTrue (producer.ProduceAsync("t", record).Wait patience) broker.Log
                Pairs.awaitStandby TimeProvider.System broker.Bootstrap

            let isCopied (value: string) =
                mock.Requests
                |> List.exists (fun put ->
                    put.key.StartsWith "b/"
                    && Text.Encoding.Latin1.GetString(put.body).Contains value)

            use older = start released
            do! produce older "before the upgrade"
            Expect.isTrue (isCopied "before the upgrade") "the first copy"
            mock.Forget()
            use newer = start tansu
            do! produce newer "beside the release"
            do! produce older "beside its successor"
            older.Terminate() |> ignore
            do! produce newer "alone"
            Expect.isFalse (isCopied "before the upgrade") $"no second copy:\n{older.Log}\n{newer.Log}"

            newer.Terminate() |> ignore
            let! promoted = run scratch.Path variables [ "promote"; "s3://test/b"; "--yes" ]
            Expect.equal promoted.exitCode 0 promoted.error
            use last = start tansu
            Expect.hasLength (EndToEnd.Clients.readAll last.Bootstrap "t" 0) 4 "the standby has every record"
        })

let tests =
    testList "upgrading" [
        sharing
        pairing
        // The first release takes minutes to build.
        Tier.release rejection

        for level in [ FormatLevel.Lowest; FormatLevel.Highest ] do
            on level "file"
            on level "s3"
            // At the highest level, the data objects are on S3 here.
            on level "postgres" |> if level = FormatLevel.Highest then Tier.ci else id
    ]
    |> Tier.all
