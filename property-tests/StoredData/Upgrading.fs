/// Runs each released program and today's on one store: before the format level is raised, while it is, and after.
module Tansu.PropertyTests.StoredData.Upgrading

open System
open System.Threading.Tasks
open Expecto
open Tansu.Domain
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

/// The highest format level and the commit of each release, the oldest first.
let private releases = [
    for line in IO.File.ReadLines(IO.Path.Combine(Writing.folder, "commits.tsv")) do
        let fields = line.Split '\t'
        int fields[1], fields[0]
]

/// Builds a released commit. Returns the command that runs it.
let private releasedProgram (commit: string) =
    Machine.need $"released-{commit}"

    [
        "dotnet"
        IO.Path.Combine(Machine.repository, "artifacts", "released", commit, "tansu.dll")
    ]

/// Broker of one version, with the port at which users authenticate.
type private Started = { Real: RealBroker; Port: int; SecuredPort: int; MetricsPort: int; Features: Ports option }

/// Starts a broker. With `places`, the flags for a data store and a lake, it has the features of level 2.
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
            // The history lists the topic of `upgradeBeside` once the test has deleted it.
            return
                lines.Tail
                @ List.filter (fun (line: string) -> not (line.Contains "name during,")) features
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

let private expectTooOld (exitCode: int) (said: string) =
    Expect.equal exitCode 1 said
    Expect.stringContains said "a newer version of Tansu wrote" "the released broker says why it ends"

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

/// Upgrades while both versions take records. That ends the older broker, unless it has the highest level too. Only the
/// last release links with this version.
let private upgradeBeside (releasedLevel: int, commit: string) (older: Started) (newer: Started) =
    task {
        do! admin newer.Real "topic create during --partitions 3 --config retention.ms=-1"
        let isOver = ref false
        let ofOlder, ofNewer = ResizeArray(), ResizeArray()
        let failures = Collections.Concurrent.ConcurrentQueue()
        let toOlder = produceUntil older "during" (fun () -> isOver.Value) failures ofOlder
        let toNewer = produceUntil newer "during" (fun () -> isOver.Value) failures ofNewer

        try
            try
                do! atLast "both versions take records" (fun () -> min ofOlder.Count ofNewer.Count >= 3)
            with :? AssertException as failure ->
                let causes = String.concat "\n" (Seq.distinct failures)
                failtest $"{failure.Message}\n{causes}\n{older.Real.Log}\n{newer.Real.Log}"

            if commit = snd (List.last releases) then
                do! atLast "the versions link" (fun () -> hasForwarded older || hasForwarded newer)

            if releasedLevel = FormatLevel.Highest then
                do! admin newer.Real "cluster upgrade"
                let before = ofOlder.Count
                do! atLast "the older broker continues" (fun () -> ofOlder.Count >= before + 3)
            else
                let! refusal = Running.fail newer.Real.Bootstrap [ "cluster"; "upgrade" ]

                Expect.stringContains
                    refusal
                    $"broker 1 cannot read format level {FormatLevel.Highest}"
                    "the older broker is named"

                do! admin newer.Real "cluster upgrade --force"
                expectTooOld (older.Real.WaitForExit()) older.Real.Log
        finally
            isOver.Value <- true

        let! _ = Task.WhenAll(toOlder, toNewer)
        use client = new DistantBroker(newer.Real.Bootstrap)

        for partition, offset, text in Seq.append ofOlder ofNewer do
            let! fetched = fetchPartition client 0y (place "during" partition) offset
            let bytes = Text.Encoding.Latin1.GetString(fetched.Records.Joined().Span)
            Expect.stringContains bytes text $"the record at {offset} of partition {partition}"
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

let private upgrade (releasedLevel: int, commit: string) (kind: string) =
    task {
        let released = releasedProgram commit
        let isShared = kind <> "file"
        let raisesLevel = releasedLevel < FormatLevel.Highest
        use scratch = new Scratch()
        let! home = fresh kind
        let! data = fresh (if isShared && releasedLevel > 1 then "s3" else "file")
        let hasStandby = releasedLevel >= StandbyRules.Level
        let! standby = fresh (if hasStandby then kind else "file")
        let home = { home with Environment = home.Environment @ data.Environment }

        let places = [
            if releasedLevel > 1 then
                yield! [ "--data-store"; data.Engine; "--lake-url"; $"file://{scratch.Path}/lake" ]
            if hasStandby then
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
        let securedPort = Machine.freePort ()

        let first = launch older securedPort
        use _ = first.Real
        do! secure first.Real "anna"
        do! mirror older first.Real
        do! withFeatures first (fun ports -> useFeatures first.Real ports "anna")
        let! written = contentOf first [ "anna" ]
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
        Expect.equal level (int64 releasedLevel) "the level stays"
        let users = [ "anna"; "bertram" ]
        let! extended = contentOf second users
        stop second
        let! dump = newer.Run [ "dump"; "--storage-engine"; home.Engine ]

        if releasedLevel = 1 then
            Expect.isTrue
                (dump.output.Contains "(hidden)" && not (dump.output.Contains "salt="))
                "a dump hides the keys"

        let third = launch older securedPort
        use _ = third.Real
        do! expectContent "the released program opens it again" extended third users
        Expect.isFalse (third.Real.Log.Contains "cannot be used") "it reads every snapshot"
        do! withFeatures third (fun ports -> featuresGoOn ports "bertram")
        let! extended = contentOf third users

        if isShared then
            use other = new Program(tansu, home, 3)
            let beside = launch other (Machine.freePort ())
            use _ = beside.Real
            do! upgradeBeside (releasedLevel, commit) third beside

            if not raisesLevel then
                stop third

            stop beside
        else
            stop third

        let fourth = launch newer securedPort
        use _ = fourth.Real
        do! admin fourth.Real "cluster upgrade"

        if isShared then
            do! admin fourth.Real "topic delete during"

        do! expectContent "the upgrade keeps everything" extended fourth users
        do! secure fourth.Real "cora"

        if isShared && raisesLevel then
            do! fillCatalog fourth.Real "anna"

        let users = users @ [ "cora" ]
        let! upgraded = contentOf fourth users
        stop fourth

        if raisesLevel then
            let flags = [ "--listener-url"; "tcp://127.0.0.1:0"; "--storage-engine"; home.Engine ]
            let! refused = older.Run(flags @ places)
            expectTooOld refused.exitCode (refused.output + refused.error)

        // A downgrade remains possible as long as the level is the same.
        let last = launch (if raisesLevel then newer else older) securedPort
        use _ = last.Real
        do! expectContent "the last start finds everything" upgraded last users
        let! level = levelOf last
        Expect.equal level (int64 FormatLevel.Highest) "the level is raised"

        if hasStandby then
            do! admin last.Real "standby switch --execute"
            do! expectContent "the standby has everything" upgraded last users

        stop last
        home.Clear()
        data.Clear()
        standby.Clear()
    }

let private on (release: int * string) (kind: string) =
    testCaseTask $"{kind}: {snd release} shares the store until the level exceeds its own" (fun () ->
        upgrade release kind)

let private sharing =
    testCaseTask "the last release and today's program ask each other as holders of share partitions" (fun () ->
        task {
            let released = releasedProgram (snd (List.last releases))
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

let private pairing (commit: string) =
    testCaseTask $"a pair of {commit} runs under both versions, and upgrades without a full copy" (fun () ->
        task {
            let released = releasedProgram commit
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
            do! admin newer "cluster upgrade"
            do! produce newer "after the upgrade"
            Expect.isFalse (isCopied "before the upgrade") $"no second copy:\n{older.Log}\n{newer.Log}"

            newer.Terminate() |> ignore
            let! promoted = run scratch.Path variables [ "promote"; "s3://test/b"; "--yes" ]
            Expect.equal promoted.exitCode 0 promoted.error
            use last = start tansu
            Expect.hasLength (EndToEnd.Clients.readAll last.Bootstrap "t" 0) 5 "the standby has every record"
        })

let tests =
    testList "upgrading" [
        sharing

        for level, commit as release in releases do
            // Each release takes minutes to build, and as long on each store.
            let ifLast tier =
                if release = List.last releases then tier else Tier.release

            on release "file" |> ifLast Tier.all
            on release "s3" |> ifLast Tier.all
            // The last release keeps its data objects on S3 here.
            on release "postgres" |> ifLast Tier.ci

            if level >= StandbyRules.Level then
                pairing commit |> ifLast Tier.all
    ]
    |> Tier.all
