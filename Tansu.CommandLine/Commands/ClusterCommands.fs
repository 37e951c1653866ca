/// Declares the commands about a whole cluster.
module internal Tansu.CommandLine.ClusterCommands

open System

let private check purpose = switch "--check" purpose

let cluster = [
    command "cluster" "Show a cluster's brokers, versions, stores, size, recovery window and forks." {
        let! check = check "Exit with code 1 if the cluster has a problem, or a broker cannot be checked."
        return if check.IsGiven then CheckCluster else ShowCluster
    }
    command
        "cluster upgrade"
        "Raise the format level of a Tansu cluster. Older versions cannot open its store afterwards." {
        let! dryRun = dryRunFor "Only show what the upgrade would enable."
        and! force =
            switch "--force"
            <| "Upgrade even if older brokers are still running. They exit when they see the new format level."
        return UpgradeCluster(dryRun.IsGiven, force.IsGiven)
    }
    |> irreversible
    command
        "cluster add-shards"
        "Add shards to a Tansu cluster, for new topics and new partitions. Existing data stays in place." {
        let! counts = argument "count" "How many shards to add. Shards cannot be removed."
        and! dryRun = dryRunFor "Only check that the shards can be added."
        let count = theOnly "number of shards" counts
        return AddShards(valued "the number of shards" (Value.wholeNumber 1 1023) count, dryRun.IsGiven)
    }
    |> irreversible
    command
        "cluster set-history"
        "Set the recovery window: how far back a Tansu cluster can undelete, restore and fork." {
        let! lengths =
            argument "length"
            <| "A duration of up to 366d, such as 12h or 7d; 0 to disable point-in-time recovery; or 'default' to use \
                --gc-grace."
        and! execute = execute

        match theOnly "length" lengths with
        | "default" -> return OnHistory(SetHistoryLength(Nullable(), execute.IsGiven))
        | text -> return OnHistory(SetHistoryLength(Nullable(valued "the length" historyLength text), execute.IsGiven))
    }
    |> irreversible
    |> examples [ "tansu cluster set-history 7d --execute" ]
    command "audit" "Show the audit trail of a Tansu cluster: who changed topics, configs, ACLs, users and quotas." {
        let! words =
            optionalArgument "word" "Only changes that contain this word, such as a topic or a user; may be repeated."
        and! count = defaulted "--count" (positive "changes") "100" "How many of the newest changes to show."
        return ShowAudit(words, count.Value)
    }
]

let files =
    [
        command "apply" "Create or update the topics, ACLs and quotas that a file declares. Nothing is deleted." {
            let! files = argument "file" "The YAML or JSON file; /dev/stdin for standard input."
            and! execute = execute
            return ApplyFile(theOnly "file" files, execute.IsGiven)
        }
        command "export" "Print the topics, ACLs and quotas of any Kafka cluster as YAML for `tansu apply`." {
            let! patterns =
                flag "--topic" "pattern"
                <| "Export only topics that match this pattern with * and ?, and no ACLs or quotas; may be repeated."
            return ExportFile patterns.All
        }
    ]
    |> List.map (
        examples [
            "tansu export -b kafka:9092 > topics.yaml"
            "tansu apply topics.yaml --execute"
        ]
    )

let private rows =
    optionalArgument "word" "Only rows that contain this text, such as a user or an address; may be repeated."

let private order =
    Kind.make "bytes|requests|errors|throttled" (fun text ->
        if List.contains text [ "bytes"; "requests"; "errors"; "throttled" ] then
            Ok text
        else
            Error "bytes, requests, errors or throttled")

let private price (text: string) =
    match GivenPrice.TryParse text with
    | null -> refuse $"'{text}' is not allowed: expected {GivenPrice.Allowed}"
    | price -> price

let surveys = [
    command "top" "Show the busiest clients, users and topics of all Tansu brokers: rates, errors, throttling." {
        let! words = rows
        and! order = defaulted "--sort" order "bytes" "The rate to sort by."
        and! count = defaulted "--count" (number "count" 1 200) "10" "The maximum number of rows per table."
        return AskAllBrokers(ShowTop(words, count.Value, order.Value))
    }
    command "connections" "List the connections of all Tansu brokers, most recently active first." {
        let! words = rows
        and! count = defaulted "--count" (number "count" 1 1000) "100" "The maximum number of connections to show."
        return AskAllBrokers(ListConnections(words, count.Value))
    }
    command "connections close" "Close a client connection. The client may reconnect." {
        let! ids = argument "id" "The connection id, from `tansu connections`."
        return AskAllBrokers(EndConnection(theOnly "connection" ids))
    }
    command "cost" "Estimate the monthly cost of a Tansu cluster, and suggest the setting that would save the most." {
        let! prices = optionalArgument "price" $"Override a list price: {GivenPrice.Allowed}; may be repeated."
        and! force = switch "--force" "Estimate even if a broker has just started, whose startup then counts as load."
        return AskAllBrokers(ShowCost(Array.map price prices, force.IsGiven))
    }
    command "support-bundle" "Collect versions, settings, warnings and metrics from all Tansu brokers for a bug report." {
        let! files =
            optionalArgument "file"
            <| "The file to create. [default: tansu-support-TIME.json, or standard output with --json]"
        return AskAllBrokers(WriteSupportBundle(if files.Length = 0 then null else theOnly "file" files))
    }
]

let standby = [
    command "standby status" "Show the state and replication lag of a Tansu cluster's standby (--standby-store)." {
        let! check = check "Exit with code 1 unless the standby is current."
        return OnHistory(ShowStandby check.IsGiven)
    }
    command "standby detach" "Remove the standby from a cluster whose brokers run without --standby-store." {
        let! execute = execute
        return OnHistory(DetachFromStandby execute.IsGiven)
    }
    command
        "standby switch"
        "Switch a running cluster over to its standby. Clients pause, and no data is lost. The old store becomes the \
         standby." {
        let! execute = execute
        and! noCheck =
            switch "--no-check"
            <| "Before the switchover, only list the standby's objects instead of reading all its records."
        return OnHistory(SwitchToStandby(execute.IsGiven, noCheck.IsGiven))
    }
]

let lake = [
    command "lake status" "Show the tables of a Tansu cluster: their lag, rows, files, dead letters and problems." {
        let! topics = optionalArgument "topic" "The topic whose table to show; may be repeated. [default: all]"
        and! check = check "Exit with code 1 if a table has a problem, such as excessive lag."
        return (if check.IsGiven then CheckTables else ShowTables) (Array.distinct topics)
    }
    command "lake preview" "Show the columns and first rows that a topic's table would have. Nothing is written." {
        let! topics = argument "topic" "The topic, whose oldest records are read."
        and! configs =
            typed "--config" setting "A configuration to try, such as tansu.lake.schema=infer; may be repeated."
        and! count = defaulted "--count" (number "count" 0 1000) "10" "The maximum number of rows to show."
        return ShowPreview(theOnly "topic" topics, configs.All, count.Value)
    }
]

let erase =
    command
        "erase"
        "Permanently erase deleted topics and records from Tansu's store now, and wait until they are gone. This also \
         discards all recovery points and invalidates all forks. The user must be authorized to ALTER the cluster." {
        return EraseDeleted
    }
    |> irreversible
