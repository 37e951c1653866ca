/// Runs the manual's commands on the cluster that it recommends, each as the user for whom it is written.
module Tansu.PropertyTests.EndToEnd.WholeManual

open System
open System.IO
open System.Text.RegularExpressions
open Confluent.Kafka
open Expecto
open Tansu.PropertyTests
open Tansu.PropertyTests.CommandLine
open Tansu.PropertyTests.EndToEnd.FlagRig
open Tansu.PropertyTests.EndToEnd.RealBroker
open Tansu.PropertyTests.EndToEnd.RecipeRig
open Tansu.PropertyTests.EndToEnd.RecommendedCluster

let private avro (field: string) =
    $$"""{"type":"record","name":"Event","fields":[{"name":"{{field}}","type":"long"}]}"""

/// Waits until a topic's table has all its records. Returns the numbers of rows and dead letters.
let private tableOf (cluster: Cluster) (topic: string) =
    let ask () =
        Running.json (cluster.Ask("ads", $"tansu lake status {topic} --json"))

    let count (name: string) status =
        Running.number $"tables.0.{name}" status

    let isComplete status =
        count "lag" status = 0L && count "rows" status > 0L

    let status = Waiting.askUntil (2.0 * patience) ask isComplete string
    count "rows" status, count "deadLetters" status

let private limits (cluster: Cluster) =
    for recipe in guide "queues.md" do
        if recipe.heading = "Dead-letter queues" then
            for line in recipe.lines do
                cluster.Do("ads", under "ads." line)

    cluster.Do("ads", "tansu topic create ads.counter-counts-repartition --config retention.ms=-1")
    cluster.Rejects("ads", "tansu topic create ads.wide --partitions 488", "tansu.max.partitions.ads.=500")
    cluster.Rejects("ads", "tansu config set --topic ads.clicks retention.ms=31d", "ms.ads.=2592000000")
    cluster.Rejects("root", "echo x | tansu cat produce clicks", "(tansu.max.partitions=0)")
    let broker = cluster.Operator.Broker.Process
    broker.Until("the log names the limit", fun () -> broker.Log.Contains "(tansu.max.partitions=0)")

    cluster.Do("root", "tansu topic delete older --execute")
    cluster.Rejects("oncall", "tansu topic undelete older --as copy --execute", "(tansu.max.partitions=0)")
    cluster.Do("oncall", "tansu topic undelete older --execute")
    Expect.equal (cluster.Ask("oncall", "tansu cat consume older")) "kept\n" "the undeleted topic"

let private foreignSchemas (cluster: Cluster) =
    let subjects = [
        "ads.events-value", "clicks"
        "ads.common-value", "of_the_team"
        "shop.shared-value", "granted"
        "shop.events-value", "secret"
    ]

    let values = [
        for subject, field in subjects do
            File.WriteAllText($"{cluster.Scene.Path}/schema.avsc", avro field)

            let registered =
                cluster.Ask("root", $"tansu schema register {subject} schema.avsc --json")

            [|
                0uy
                0uy
                0uy
                0uy
                byte (Running.number "id" (Running.json registered))
                2uy
            |]
    ]

    // The reason for a truncated value would quote the field.
    let lines = [
        for value in values @ [ (List.last values)[..4] ] -> $$"""{"valueBase64":"{{Convert.ToBase64String value}}"}"""
    ]

    File.WriteAllLines($"{cluster.Scene.Path}/records", lines)
    cluster.Do("root", "tansu acl create ads --operation describe --topic shop.shared")
    cluster.Do("ads", "tansu cat produce ads.events --json --raw < records")
    cluster.Do("ads", "tansu config set --topic ads.events tansu.lake=iceberg")
    Expect.equal (tableOf cluster "ads.events") (3L, 2L) "rows and dead letters"
    let columns = cluster.Page("ads", "/iceberg/v1/namespaces/tansu/tables/ads.events")
    let reasons = cluster.Page("ads", "/api/dead-letters?topic=ads.events")
    let preview = cluster.Ask("root", "tansu lake preview ads.events 2>&1 || true")

    for _, field in subjects do
        Expect.equal (columns.Contains field, preview.Contains field) (field <> "secret", field <> "secret") field

    Expect.stringContains reasons "needs an ACL for Describe" "the reason"
    Expect.isFalse (reasons.Contains "secret" || reasons.Contains "shop.") reasons

/// Runs a guide's blocks with names of their own, except for those that start a broker. Returns the output.
let private follow (cluster: Cluster) (user: string) (page: string) (adapt: string -> string) =
    let prefix = $"ads.{Path.GetFileNameWithoutExtension page}."

    String.concat "" [
        for recipe in guide page do
            let lines =
                recipe.lines
                |> List.filter (fun line -> not (Regex.IsMatch(line, @"^(\./)?tansu --")))

            cluster.Ask(user, adapt (under prefix (String.concat "\n" lines)))
    ]

let private guides (cluster: Cluster) =
    List.iter Machine.need [ "jq"; "pyiceberg" ]

    let write (file: string) (text: string) =
        File.WriteAllText($"{cluster.Scene.Path}/{file}", text)

    follow cluster "ads" "queues.md" id |> ignore

    let withLogin (script: string) =
        script
            .Replace("sleep 3", "until tansu lake status --json | jq -e '.tables[0].rows == 2'; do sleep 1; done")
            .Replace("python ", $"{Machine.repository}/artifacts/pyiceberg/bin/python ")
            .Replace(
                ":9100/iceberg'",
                $":{cluster.Operator.Broker.MetricsPort}/iceberg', credential='ads:ads-password'"
            )

    Expect.stringContains (follow cluster "ads" "tables.md" withLogin) "[{'item': 'cup', 'cents': 1200}]" "the query"
    cluster.Do("ads", under "ads.tables." (quoted "../guides/tables.md" "tansu lake preview"))

    for context in [ "eu"; "us" ] do
        cluster.Do("root", (quoted "../guides/schemas.md" "tansu acl create").Replace(".eu", $".{context}"))

    Expect.stringContains (follow cluster "ads" "schemas.md" id) """{"cents":250}""" "the decoded record"

    let page =
        File.ReadAllText $"{Machine.repository}/docs/guides/topics-from-a-file.md"

    write "topics.yaml" (under "ads.file." (Regex.Match(page, "(?s)```yaml\n(.*?)```").Groups[1].Value))
    follow cluster "ads" "topics-from-a-file.md" id |> ignore
    Expect.stringContains (cluster.Ask("ads", "tansu export --topic '*'")) "ads.file.customers" "the applied file"

    cluster.Do("ads", "tansu topic create ads.tiered-storage.clicks")
    follow cluster "ads" "tiered-storage.md" id |> ignore

    use source = new FlaggedBroker([])
    cluster.Do("root", $"unset ${{!BOOTSTRAP_@}}; echo moved | tansu cat produce shop.a -b {source.Process.Bootstrap}")

    let mirror =
        (guide "migration.md")
            .Head.lines[1].Replace("kafka:9092", source.Process.Bootstrap)
            .Replace("tansu:9092", "$BOOTSTRAP_SERVER")

    let login =
        "for name in ${!BOOTSTRAP_@}; do export TO_$name=${!name}; done; unset BOOTSTRAP_{USER,PASSWORD,CA}"

    cluster.Rejects("root", $"({login}; {mirror})", "(tansu.max.partitions=0)")
    cluster.Do("root", $"""{login}; {mirror.Replace("=eu.", "=ads.eu.")}""")
    Expect.equal (cluster.Ask("ads", "tansu cat consume ads.eu.a")) "moved\n" "the migrated topic"

    for recipe in guide "security.md" do
        if List.contains recipe.heading [ "ACLs"; "Quotas" ] then
            cluster.Do("root", under "ads." (String.concat "\n" recipe.lines))

let private trafficOn (cluster: Cluster) =
    let login = cluster.SettingsOf "librdkafka"

    let traffic =
        new Traffic(cluster.Operator.Address, "ads.orders", "ads.billing", login = login)

    traffic.ExpectFlow "the start"
    traffic

/// Expects the team to find these numbers in a topic, at the clients' broker or with the flags of another.
let private expectAll (cluster: Cluster) (numbers: Set<int>) (topic: string) (flags: string) =
    let output = cluster.Ask("ads", $"tansu cat consume {topic} {flags}")
    let found = Regex.Matches(output, @"\d+") |> Seq.map (_.Value >> int) |> set
    Expect.isNonEmpty numbers "acknowledged records"
    Expect.isEmpty (numbers - found) $"acknowledged records that {topic} lacks"

let private atOther (cluster: Cluster) =
    $"-b sasl+tls://{cluster.Operator.Other.Process.Bootstrap}"

let private operations (cluster: Cluster) =
    List.iter Machine.need [ "curl"; "jq" ]
    use traffic = trafficOn cluster
    cluster.Do("ads", "tansu topic create ads.greetings")
    let early = traffic.Acknowledged

    // All brokers of a cluster have the same security and the same standby.
    let secured (line: string) =
        let url = $"sasl+tls://127.0.0.1:{Machine.freePort ()}"

        Regex
            .Replace(line, @"tcp://broker-\d:9092", $"{url} --listener-url {url} --standby-store s3://west/tansu")
            .Replace("curl -", "curl -u ads:ads-password -")

    let exempt = quoted "../guides/teams.md" "tansu config set --broker default"

    for recipe in recipes () do
        let isRoutine = not (List.contains recipe.heading Recipes.elsewhere)

        if
            isRoutine
            || List.contains recipe.heading [ "Back up a cluster"; "Authentication" ]
        then
            let isOnCall = List.contains recipe.page [ "runbook.md"; "backup.md" ]
            let user = if isOnCall then "oncall" else "root"
            traffic.ExpectFlow $"the recipe before {recipe.page}, {recipe.heading}"

            if recipe.heading = "Records past their retention" then
                cluster.Do(user, exempt)

            for step in stepsOf recipe do
                let line = Recipes.adapt cluster.Operator (secured (under "ads." step))
                cluster.Do(user, line.Replace("tansu user create", "echo long-enough-secret | tansu user create"))

                if line.StartsWith "tansu --" then
                    expectAll cluster early "ads.orders" (atOther cluster)

    traffic.ExpectFlow "all recipes"
    expectAll cluster traffic.Acknowledged "ads.orders" ""

let private incidents (cluster: Cluster) =
    let onCall (page: string) (start: string) (adapt: string -> string) =
        cluster.Ask("oncall", adapt (under "ads." (quoted page start)))

    cluster.Do("ads", "tansu topic create ads.orders --partitions 2")
    cluster.Do("ads", "seq 50 | tansu cat produce ads.orders -p 1")
    cluster.Do("ads", "tansu group reset-offsets ads.billing -t ads.orders --to-earliest --execute")

    let letter =
        """{"value":"ParseException","headers":[{"key":"kafka_dlt-original-topic","value":"ads.orders"}]}"""

    cluster.Do("ads", $"echo '{letter}' | tansu cat produce ads.orders-dlt --json")

    let config =
        ProducerConfig(Collections.Generic.Dictionary(dict (cluster.SettingsOf "librdkafka")))

    config.TransactionalId <- "ads.open"
    config.TransactionTimeoutMs <- 900_000
    use producer = Clients.producer config
    producer.InitTransactions patience
    producer.BeginTransaction()
    StandbyScene.sendKeyed producer "ads.orders" [ "", "aborted" ]
    Expect.stringContains (onCall "runbook.md" "tansu transaction list --state" id) "ads.open" "the transaction"

    onCall "runbook.md" "tansu transaction abort ID" _.Replace("ID", "ads.open --execute")
    |> ignore

    for start in
        [
            "tansu top"
            "tansu connections"
            "tansu support-bundle"
            "tansu standby status"
            "tansu group describe billing"
            "tansu cat consume orders -p"
            "tansu group reset-offsets billing"
            "tansu cat resend orders -p"
            "tansu cat consume orders-dlt"
            "tansu cat resend orders-dlt"
        ] do
        onCall "runbook.md" start id |> ignore

    cluster.Do("oncall", "tansu quota set --user ads consumer_byte_rate=10MB; tansu audit")
    let records = cluster.Ask("ads", "tansu cat consume ads.orders | sort")
    Expect.equal (Regex.Count(records, "(?m)^(43|ParseException)$")) 3 "the original, and two resent records"

    cluster.Do("ads", "tansu group reset-offsets ads.shop -t ads.orders --to-earliest --execute")
    let time = DateTime.UtcNow.ToString "yyyy-MM-dd'T'HH:mm:ss.fff'Z'"

    for start in [ "tansu topic restore orders"; "tansu group reset-offsets shop" ] do
        onCall "backup.md" start _.Replace("-10m", time) |> ignore

    cluster.Do("ads", "tansu topic delete ads.orders --execute")

    for line in linesOf "Recover a deleted topic" do
        cluster.Do("oncall", under "ads." line)

    for topic in [ "ads.orders"; "ads.orders-before" ] do
        Expect.equal (cluster.Ask("ads", $"tansu cat consume {topic} | sort")) records topic

let private failover (cluster: Cluster) =
    let follow (heading: string) =
        for line in linesOf heading do
            cluster.Do("oncall", under "ads." line)

    use traffic = trafficOn cluster
    traffic.Pause()
    let replicated = traffic.Acknowledged
    // The status makes the broker copy what is missing.
    cluster.Do("oncall", List.last (linesOf "Setup"))
    follow "Run a drill"
    follow "Read from the standby"
    expectAll cluster replicated "ads.orders" (atOther cluster)
    cluster.Operator.Other.Process.Kill()
    cluster.Operator.Broker.Process.Kill()
    follow "Promote the standby"
    traffic.ExpectFlow "the failover"
    cluster.Operator.Broker.Process.Terminate() |> ignore
    follow "When the region returns"
    follow "Switch back"
    traffic.ExpectFlow "the switchover"
    expectAll cluster traffic.Acknowledged "ads.orders" ""
    cluster.Rejects("ads", "tansu cat consume older", "TOPIC_AUTHORIZATION_FAILED")
    cluster.Rejects("root", "tansu topic create clicks", "(tansu.max.partitions=0)")

let tests =
    testList "the recommended cluster" [
        Tier.ci (onCluster "its limits say what they reject, and block no queue, application or undelete" limits)
        Tier.ci (onCluster "a table uses the schemas that its team may read, and no others" foreignSchemas)
        onCluster "a team can follow the guides" guides
        onCluster "operators can follow the operations pages" operations
        onCluster "an on-call engineer can follow the runbook, and recover a topic" incidents
        onCluster "a failover keeps the team's records, login, ACLs and limits" failover
        TeamApplications.tests
    ]
