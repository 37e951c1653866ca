namespace Tansu.CommandLine

/// The commands for a cluster, with their flags.
module internal ClientCommands =
    [<Literal>]
    let BootstrapServer = "--bootstrap-server"

    [<Literal>]
    let BootstrapVariable = "BOOTSTRAP_SERVER"

    [<Literal>]
    let DefaultBootstrapServer = "localhost:9092"

    [<Literal>]
    let DefaultTimeoutMs = 30000

    [<Literal>]
    let CommandConfig = "--command-config"

    [<Literal>]
    let CommandConfigVariable = "COMMAND_CONFIG"

    [<Literal>]
    let Profile = "--profile"

    [<Literal>]
    let DefaultForkKeep = "7d"

    let private flag name value purpose : ClientFlag = { Flag = name; Value = value; Purpose = purpose }

    let private common = [
        flag
            BootstrapServer
            "host"
            $"The brokers to connect to first: host:port, separated by commas. For TLS or SASL, add the prefix \
              tls://, sasl+tcp:// or sasl+tls://. Alias: -b. [environment: {BootstrapVariable}; default: \
              {DefaultBootstrapServer}]"
        flag
            CommandConfig
            "file"
            $"A Kafka client properties file with the TLS and SASL settings. Without it, they come from the variables BOOTSTRAP_USER, BOOTSTRAP_PASSWORD, BOOTSTRAP_MECHANISM, BOOTSTRAP_TOKEN and BOOTSTRAP_CA. [environment: {CommandConfigVariable}]"
        flag
            "--timeout-ms"
            "milliseconds"
            $"How long to retry before failing, in milliseconds or with a unit such as 5s. [default: {DefaultTimeoutMs}]"
        flag "--json" "" "Print one JSON document instead of tables."
    ]

    let private command name purpose flags : ClientCommand = { Name = name; Purpose = purpose; Flags = flags @ common }

    let private scope =
        flag "--topic" "name:partitions" "A topic, or some of its partitions, such as orders:0,2; may be repeated."

    let private execute =
        flag "--execute" "" "Apply the change. Without this flag the command is a dry run."

    let private pastTimes =
        "just before a timestamp such as 2026-01-31T12:00:00Z, a relative time such as -10m, or now. A timestamp from \
         `tansu audit` selects the state before that change."

    let private owners = [
        flag "--topic" "name" "The configurations of this topic."
        flag
            "--broker"
            "id|default"
            "The configurations of the broker with this id; 'default' means the cluster-wide defaults."
        flag "--group" "name" "The configurations of this consumer group."
    ]

    let private topics = [
        command "topic create" "Create topics." [
            flag "" "name" "The topic to create (or use --topic); may be repeated."
            flag "--partitions" "count" "The number of partitions. Alias: -p. [default: the broker's num.partitions]"
            flag
                "--replication-factor"
                "count"
                "The replicas of each partition. Alias: -r. [default: the broker's default.replication.factor]"
            flag "--config" "name=value" "A topic configuration, such as retention.ms=7d; may be repeated. Alias: -c."
            flag
                "--assignment"
                "brokers"
                "The broker ids of each partition's replicas, instead of --partitions and --replication-factor: 0:1,1:0 is two partitions with two replicas each. Alias: --replica-assignment."
            flag "--if-not-exists" "" "Do not fail if the topic exists; leave it unchanged."
        ]
        command "topic list" "List the topics with their sizes, retention and cleanup policies." [
            flag
                ""
                "pattern"
                "A substring of the topic name, or a pattern with * and ?, such as 'orders-*'; may be repeated. \
                 [default: all]"
            flag "--deleted" "" "List the deleted topics that `tansu topic undelete` can recover, newest first."
            flag
                "--unused"
                "duration"
                "Only topics without a write, a commit or a subscribed group member for this long, such as 30d (Tansu \
                 only). Readers without a group are not seen."
        ]
        command "topic describe" "Show record counts, partitions, leaders, offsets and configurations of topics." [
            flag "" "name" "The topic to describe; may be repeated. [default: all]"
        ]
        command "topic alter" "Add partitions to topics, or change their configurations." [
            flag "" "name" "The topic to alter; may be repeated."
            flag "--partitions" "count" "The new total number of partitions. It can only grow."
            flag "--add-partitions" "count" "The number of partitions to add to each topic, instead of a new total."
            flag "--config" "name=value" "A configuration to set, such as retention.ms=7d; may be repeated."
            flag "--delete-config" "name" "A configuration to reset to its default; may be repeated."
        ]
        command
            "topic delete"
            "Delete topics with all their records. On Tansu, `tansu topic undelete` can recover them."
            [
                flag
                    ""
                    "name"
                    "The exact name of a topic, or a pattern with * and ?, such as 'test-*'; may be repeated. A \
                     pattern lists its topics and asks first, or needs --execute in a script."
                flag "--if-exists" "" "Do not fail if the topic does not exist, or no topic matches."
            ]
        command "topic delete-records" "Delete the oldest records of topics." [
            flag "" "name:partitions" "A topic, or some of its partitions, such as orders:0,2; may be repeated."
            flag
                "--before"
                "position"
                "Delete the records before this offset, or before a time such as 2026-01-31T12:00:00Z."
            flag "--older-than" "duration" "Delete the records that are older than this, such as 12h or 7d."
            flag "--all" "" "Delete all records."
            execute
        ]
        command "topic undelete" "Recover a deleted Tansu topic with its records, configs and committed offsets." [
            flag "" "name" "The topic. If a client has re-created it and it never had a record, it is replaced."
            flag "--id" "id" "The deletion to undo, from `tansu topic list --deleted`. [default: the most recent]"
            flag "--as" "name" "The name of the new topic. [default: the old name]"
            execute
        ]
        command "topic restore" "Restore a Tansu topic to a point in time, as a new topic." [
            flag "" "name" "The name of the topic at that point in time."
            flag "--at" "time" $"The point in time, within the recovery window: {pastTimes}"
            flag "--as" "name" "The name of the new topic. [default: the old name, if it is free]"
            flag "--without-offsets" "" "Give no group a committed offset in the new topic, as for a scratch copy."
            execute
        ]
    ]

    let private groups = [
        command "group list" "List the consumer groups." [
            flag "--state" "name" "Only groups in this state, such as Stable or Empty; accepts a comma-separated list."
            flag "--type" "name" "Only groups of these types: classic, consumer, share or streams."
            flag "--topic" "name" "Only groups that read this topic, with their lag in it. Alias: -t."
            flag "--lag" "" "Also show the total lag of each group. This is the default on a terminal."
            flag
                "--unused"
                "duration"
                "Only groups without a member or a commit for this long, such as 1d (Tansu only)."
        ]
        command "group describe" "Show members, assignments, committed offsets and lag of consumer groups." [
            flag "" "name" "The group to describe; may be repeated. [default: all]"
            flag "--members" "" "Show only the members, without offsets and lag."
            flag
                "--duration"
                "seconds"
                "Sample again after this time, and report whether each group is catching up or falling behind."
        ]
        command "group reset-offsets" "Set the committed offsets of consumer groups, to replay or skip records." [
            flag "" "name" "The group, which must have no active members unless you add --rejoin; may be repeated."
            scope
            flag "--all-topics" "" "All topics for which the group, or that of --to-group, has committed offsets."
            flag "--to-earliest" "" "Reset to the earliest offset of each partition."
            flag "--to-latest" "" "Reset to the latest offset of each partition, skipping all records."
            flag
                "--to-current"
                ""
                "Keep the committed offsets, but move those that are out of range to the nearest valid offset."
            flag "--to-offset" "offset" "Reset to this offset, or to the nearest valid one if it is out of range."
            flag
                "--to-datetime"
                "time"
                "Reset to the first record at or after this time, such as 2026-01-31T12:00:00Z. A time without a zone is UTC."
            flag "--shift-by" "records" "Move the committed offsets forward by this number, or back if it is negative."
            flag
                "--by-duration"
                "duration"
                "Reset to the first record that is at most this old, such as 90m, 7d or PT1H30M."
            flag "--at" "time" $"Reset to the offsets that the group had committed (Tansu only) {pastTimes}"
            flag "--to-group" "name" "Copy the committed offsets of this group, which may be running."
            flag
                "--rejoin"
                ""
                "Reset a running group: its members lose their partitions, and rejoin at the new offsets (Tansu only)."
            execute
            flag "--dry-run" "" "Only show the new offsets. This is the default."
        ]
        command "group delete" "Delete consumer groups that have no active members." [
            flag
                ""
                "name"
                "The group to delete with its offsets, or a pattern with * and ?, such as 'test-*'; may be repeated. A \
                 pattern lists its groups and asks first, or needs --execute in a script."
        ]
        command "group delete-offsets" "Delete committed offsets of a consumer group." [
            flag "" "name" "The group, which must not be subscribed to the topic."
            scope
        ]
    ]

    let private transactions = [
        command "transaction list" "List the transactional ids, and how long their transactions have been open." [
            flag "--state" "name" "Only transactions in this state, such as Ongoing; accepts a comma-separated list."
        ]
        command "transaction abort" "Abort open transactions, and fence their producers." [
            flag "" "transactional-id" "The transactional id; may be repeated."
        ]
    ]

    let private cluster = [
        command "cluster" "Show a cluster's brokers, versions, stores, size, recovery window and forks." [
            flag "--check" "" "Exit with code 1 if the cluster has a problem, or a broker cannot be checked."
        ]
        command
            "cluster upgrade"
            "Raise the format level of a Tansu cluster. Older versions cannot open its store afterwards."
            [
                flag "--dry-run" "" "Only show what the upgrade would enable."
                flag
                    "--force"
                    ""
                    "Upgrade even if older brokers are still running. They exit when they see the new format level."
            ]
        command
            "cluster add-shards"
            "Add shards to a Tansu cluster, for new topics and new partitions. Existing data stays in place."
            [
                flag "" "count" "How many shards to add. Shards cannot be removed."
                flag "--dry-run" "" "Only check that the shards can be added."
            ]
        command
            "cluster set-history"
            "Set the recovery window: how far back a Tansu cluster can undelete, restore and fork."
            [
                flag
                    ""
                    "length"
                    "A duration of up to 366d, such as 12h or 7d; 0 to disable point-in-time recovery; or 'default' to use --gc-grace."
                execute
            ]
        command "audit" "Show the audit trail of a Tansu cluster: who changed topics, configs, ACLs, users and quotas." [
            flag "" "word" "Only changes that contain this word, such as a topic or a user; may be repeated."
            flag "--count" "changes" "How many of the newest changes to show. [default: 100]"
        ]
    ]

    let private configs = [
        command "config get" "Show configurations of a topic, a broker or a consumer group." [
            flag "" "name" "The configuration to show; may be repeated. [default: all that are set explicitly]"
            yield! owners
            flag "--all" "" "Also show the configurations that have their default values."
            flag "--describe" "" "Also show the type, the synonyms and the documentation of each configuration."
        ]
        command "config set" "Set or delete configurations of a topic, a broker or a consumer group." [
            flag "" "name=value" "The configuration to set; an empty value resets it to its default; may be repeated."
            yield! owners
            flag "--delete" "name" "A configuration to reset to its default; may be repeated."
        ]
    ]

    let private files = [
        command "apply" "Create or update the topics, ACLs and quotas that a file declares. Nothing is deleted." [
            flag "" "file" "The YAML or JSON file; /dev/stdin for standard input."
            execute
            flag "--dry-run" "" "Only show the plan. This is the default."
        ]
        command "export" "Print the topics, ACLs and quotas of any Kafka cluster as YAML for `tansu apply`." [
            flag
                "--topic"
                "pattern"
                "Export only topics that match this pattern with * and ?, and no ACLs or quotas; may be repeated."
        ]
    ]

    let private users = [
        command "user create" "Create a user for SASL authentication (SCRAM and PLAIN), or change a user's password." [
            flag "" "name" "The user."
            flag "--password-file" "path" "The file with the password. [default: standard input]"
        ]
        command "user list" "List the users that have SCRAM credentials." []
        command "user delete" "Delete users." [ flag "" "name" "The user to delete; may be repeated." ]
    ]

    let private resources = [
        flag "--topic" "name" "The topic, or '*' for all; may be repeated."
        flag "--group" "name" "The consumer group, or '*' for all; may be repeated."
        flag "--transactional-id" "name" "The transactional id, or '*' for all; may be repeated."
        flag "--cluster" "" "The cluster resource."
    ]

    let private grants = [
        yield! resources
        flag "--producer" "" "The ACLs that a producer needs on the topics and the transactional id."
        flag "--consumer" "" "The ACLs that a consumer needs on the topics and the group."
        flag "--operation" "name" "An operation, such as read, write, describe or all; accepts a comma-separated list."
        flag "--prefixed" "" "Treat the resource names as prefixes (pattern type PREFIXED)."
        flag "--deny" "" "Deny instead of allow. A deny ACL overrides every allow ACL."
        flag "--host" "address" "The IP address of the clients, or a range such as 10.0.0.0/8. [default: all]"
    ]

    let private acls = [
        command "acl create" "Create ACLs that allow or deny operations on resources." [
            flag "" "user" "The principal, or '*' for all users; may be repeated."
            yield! grants
        ]
        command "acl list" "List ACLs." [
            flag "" "user" "Only the ACLs of this principal; may be repeated."
            yield! resources
        ]
        command "acl delete" "Delete the ACLs that match all given arguments." [
            flag "" "user" "The principal; may be repeated."
            yield! grants
        ]
    ]

    let private quotas =
        let entity = [
            flag "--user" "name" "The user; 'default' means each user without quotas of its own."
            flag "--client-id" "name" "The client id, or 'default'. With --user, that user's clients with this id."
            flag "--ip" "address" "The client IP address, or 'default'."
        ]

        [
            command "quota set" "Set quotas of a user, a client id or an address." [
                flag
                    ""
                    "name=value"
                    "A quota, such as producer_byte_rate=10MB. The others are consumer_byte_rate, request_percentage, \
                     controller_mutation_rate, and with --ip connection_creation_rate; may be repeated."
                yield! entity
            ]
            command "quota list" "List all client quotas, or those of a user, a client id or an address." entity
            command "quota delete" "Delete quotas of a user, a client id or an address." [
                flag "" "name" "The quota to delete; may be repeated. [default: all]"
                yield! entity
            ]
        ]

    let private profiles =
        let command name purpose flags : ClientCommand = {
            Name = name
            Purpose = purpose
            Flags = flags @ (common |> List.filter (fun flag -> flag.Flag = "--json"))
        }

        [
            command "profile create" "Save the given connection settings, including passwords, as a named profile." [
                flag "" "name" "The profile. An existing one is replaced."
                yield!
                    common
                    |> List.filter (fun flag -> flag.Flag = BootstrapServer || flag.Flag = CommandConfig)
                RecordCommands.registry "none"
                flag "--use" "" "Also make it the default profile, as `tansu profile use` does."
            ]
            command "profile list" "List the profiles with their clusters and users." []
            command "profile use" "Set the default profile for commands that specify no cluster." [
                flag "" "name" "The profile, or 'none'."
            ]
            command "profile delete" "Delete a profile." [ flag "" "name" "The profile." ]
        ]

    let private withProfile (command: ClientCommand) =
        let profile =
            flag
                Profile
                "name"
                $"A connection profile saved by `tansu profile create`, or 'none'. [environment: {Variables.Profile}; \
                  default: set by `tansu profile use`]"

        match command.Name with
        | "mirror"
        | "check" -> command
        | _ -> { command with Flags = command.Flags @ [ profile ] }

    let private schemas =
        let command name purpose flags : ClientCommand = {
            Name = name
            Purpose = purpose
            Flags = [
                yield! flags
                RecordCommands.registry RegistrySettings.DefaultUrl
                yield!
                    common
                    |> List.filter (fun flag -> flag.Flag <> BootstrapServer && flag.Flag <> CommandConfig)
            ]
        }

        let file = [
            flag "" "subject" "The subject, such as orders-value for the values of the topic orders."
            flag "" "file" "The file with the schema; /dev/stdin for standard input."
            flag "--type" "format" "avro, json or protobuf. [default: detected from the file's name and content]"
            flag
                "--reference"
                "name=subject:version"
                "A schema reference. The version defaults to the latest; may be repeated."
            flag "--normalize" "" "Ignore insignificant differences, such as the order of JSON properties."
        ]

        [
            command "schema register" "Register a schema as the next version of a subject." file
            command "schema list" "List subjects with their latest versions." [
                flag "" "pattern" "Only subjects that match this pattern, with the wildcards * and ?; may be repeated."
            ]
            command "schema show" "Print a schema." [
                flag "" "subject" "The subject."
                flag "--version" "number" "The version. [default: the latest]"
                flag "--id" "id" "Look up the schema by id instead of by subject."
            ]
            command "schema check" "Check that a schema is compatible with a subject, without registering it." file
            command "schema config" "Show or set the compatibility level and the mode of a subject." [
                flag "" "subject" "The subject. It need not have a version yet."
                flag
                    "--compatibility"
                    "level"
                    "backward, forward or full, optionally with the suffix _transitive; none; or default for the \
                     registry's level."
                flag "--mode" "mode" "readwrite, readonly, import, or default for the registry's mode."
                flag "--force" "" "Set import mode even if the subject has versions."
            ]
            command "schema delete" "Soft-delete subjects or versions. Their ids remain valid for reading old records." [
                flag "" "subject" "The subject; may be repeated."
                flag "--version" "number" "Only this version."
                flag "--permanent" "" "Delete the ids too. Records with these ids can then no longer be read."
            ]
        ]

    /// The flags with which `tansu dump` asks a broker instead of opening the store.
    let private dumpThroughBroker = [
        flag
            BootstrapServer
            "host"
            "Read through this Tansu broker instead of opening the store. The user must be authorized to ALTER the cluster. Alias: -b."
        yield!
            common
            |> List.filter (fun flag -> flag.Flag <> BootstrapServer && flag.Flag <> "--json")
    ]

    let private dump = { RecordCommands.dump with Flags = RecordCommands.dump.Flags @ dumpThroughBroker }

    let private records =
        let shared = common |> List.filter (fun flag -> flag.Flag <> "--json")

        RecordCommands.all
        |> List.map (fun given -> { given with Flags = given.Flags @ shared })

    let private mirror: ClientCommand = {
        Name = "mirror"
        Purpose =
            "Copy topics, records and committed offsets to another cluster. If the target is Tansu, records keep their offsets."
        Flags = [
            flag
                ""
                "from"
                "The source cluster: host:port, separated by commas. For TLS or SASL, add the prefix tls://, \
                 sasl+tcp:// or sasl+tls://."
            flag "" "to" "The target cluster, in the same form."
            flag "--topic" "pattern" "A topic, or a pattern with * and ?; may be repeated. Alias: -t. [default: all]"
            flag
                "--rename"
                "old=new"
                "Rename a topic at the target, or several by a pattern such as 'shop.*=eu.*'; may be repeated."
            flag
                "--config"
                "name=value"
                "A topic configuration for the target, which overrides the source's; may be repeated."
            flag "--follow" "" "Keep copying new records until Ctrl+C, then copy the rest and verify the copy."
            flag "--no-check" "" "Do not verify the copy by reading it back."
            flag "--renumber" "" "Let the target assign new offsets. A Kafka target always does."
            flag "--acls" "" "Copy the ACLs too."
            flag "--quotas" "" "Copy the client quotas too."
            flag "--dry-run" "" "Only show what would be copied and what would be left behind."
            flag "--from-profile" "name" "A saved profile with the source cluster, in place of its address."
            flag "--to-profile" "name" "A saved profile with the target cluster, in place of its address."
            flag
                "--from-config"
                "file"
                "A Kafka client properties file for the source. Without it, the variables FROM_BOOTSTRAP_USER, FROM_BOOTSTRAP_PASSWORD and so on apply. [environment: FROM_COMMAND_CONFIG]"
            flag
                "--to-config"
                "file"
                "A Kafka client properties file for the target. Without it, the variables TO_BOOTSTRAP_USER, TO_BOOTSTRAP_PASSWORD and so on apply. [environment: TO_COMMAND_CONFIG]"
            flag
                "--from-registry"
                "url"
                "Also copy this registry's schemas, preserving their ids. If no clusters are given, copy only the \
                 schemas. The variables FROM_SCHEMA_REGISTRY_USER and so on apply. [environment: \
                 FROM_SCHEMA_REGISTRY_URL]"
            flag
                "--to-registry"
                "url"
                "The target schema registry. The variables TO_SCHEMA_REGISTRY_USER and so on apply. [environment: \
                 TO_SCHEMA_REGISTRY_URL]"
            yield!
                common
                |> List.filter (fun flag -> flag.Flag <> BootstrapServer && flag.Flag <> CommandConfig)
        ]
    }

    let private surveys =
        let word =
            flag "" "word" "Only rows that contain this text, such as a user or an address; may be repeated."

        [
            command "top" "Show the busiest clients, users and topics of all Tansu brokers: rates, errors, throttling." [
                word
                flag "--sort" "bytes|requests|errors|throttled" "The rate to sort by. [default: bytes]"
                flag "--count" "count" "The maximum number of rows per table. [default: 10]"
            ]
            command "connections" "List the connections of all Tansu brokers, most recently active first." [
                word
                flag "--count" "count" "The maximum number of connections to show. [default: 100]"
            ]
            command "connections close" "Close a client connection. The client may reconnect." [
                flag "" "id" "The connection id, from `tansu connections`."
            ]
            command
                "cost"
                "Estimate the monthly cost of a Tansu cluster, and suggest the setting that would save the most."
                [
                    flag "" "price" $"Override a list price: {GivenPrice.Allowed}; may be repeated."
                ]
            command
                "support-bundle"
                "Collect versions, settings, warnings and metrics from all Tansu brokers for a bug report."
                [
                    flag
                        ""
                        "file"
                        "The file to create. [default: tansu-support-TIME.json, or standard output with --json]"
                ]
        ]

    let private erase =
        command
            "erase"
            "Permanently erase deleted topics and records from Tansu's store now, and wait until they are gone. This \
             also discards all recovery points and invalidates all forks. The user must be authorized to ALTER the \
             cluster."
            []

    let private preview =
        command "lake preview" "Show the columns and first rows that a topic's table would have. Nothing is written." [
            flag "" "topic" "The topic, whose oldest records are read."
            flag "--config" "name=value" "A configuration to try, such as tansu.lake.schema=infer; may be repeated."
            flag "--count" "count" "The maximum number of rows to show. [default: 10]"
        ]

    let private lake =
        command "lake status" "Show the tables of a Tansu cluster: their lag, rows, files, dead letters and problems." [
            flag "" "topic" "The topic whose table to show; may be repeated. [default: all]"
            flag "--check" "" "Exit with code 1 if a table has a problem, such as excessive lag."
        ]

    let private standby = [
        command "standby status" "Show the state and replication lag of a Tansu cluster's standby (--standby-store)." [
            flag "--check" "" "Exit with code 1 unless the standby is current."
        ]
        command "standby detach" "Remove the standby from a cluster whose brokers run without --standby-store." [
            execute
        ]
        command
            "standby switch"
            "Switch a running cluster over to its standby. Clients pause, and no data is lost. The old store becomes \
             the standby."
            [
                execute
                flag
                    "--no-check"
                    ""
                    "Before the switchover, only list the standby's objects instead of reading all its records."
            ]
    ]

    /// The commands that copy a cluster from store to store.
    let private copies =
        let json = flag "--json" "" "Print one JSON document."

        let command name purpose flags : ClientCommand = { Name = name; Purpose = purpose; Flags = flags @ [ json ] }

        let stores (target: string) = [
            flag "" "from" "The source store: a URL as for --storage-engine, or a directory. Brokers can keep running."
            flag "" "to" target
            flag "--at" "time" $"The point in time, within the recovery window: {pastTimes} [default: now]"
            flag "--data-store" "url" "The data store of the source, if it has one."
        ]

        let parent = flag "" "parent" "The store of the cluster that was forked."

        [
            for name, verb in [ "backup", "Back up"; "restore", "Restore" ] do
                command name $"{verb} a whole Tansu cluster: copy it, as of a point in time, to another store." [
                    yield!
                        stores
                            "The target store. It must be empty, or hold an earlier copy on which no broker has run, \
                             which is then updated incrementally."
                    flag "--no-check" "" "Do not verify the copy by reading it back."
                ]
            command "fork" "Create a Tansu cluster that shares another cluster's records without copying them." [
                yield! stores "The store of the fork, which must be empty."
                flag "--keep" "duration" $"The fork expires after this time. [default: {DefaultForkKeep}]"
            ]
            command "fork list" "List a cluster's forks and running restores." [ parent ]
            command "fork release" "Release a fork, so that its parent can delete the records that only the fork needs." [
                parent
                flag "" "id" "The fork id, from `tansu fork list`."
            ]
            command "promote" "Fail over to a standby at its latest recovery point, after the primary store is lost." [
                flag "" "standby" "The standby: a URL as for --standby-store, or a directory."
            ]
            command "standby drill" "Verify that a standby would open and serve all its records. Changes nothing." [
                flag "" "standby" "The standby: a URL or a directory. [environment: STANDBY_STORE]"
                flag "--data-store" "url" "The standby's data store, if it has one. [environment: DATA_STORE]"
            ]
            command
                "standby lost"
                "List the records lost in a failover: those that exist only in the old primary store."
                [
                    flag "" "old" "The old primary store."
                    flag "" "promoted" "The store that was promoted."
                ]
        ]

    /// Lines that show the usual uses of a command.
    let examples (command: string) =
        match command with
        | "cluster set-history" -> [ "tansu cluster set-history 7d --execute" ]
        | "topic undelete" -> [ "tansu topic list --deleted"; "tansu topic undelete orders --execute" ]
        | "topic restore" -> [
            "tansu topic restore orders --at -10m --as orders-before --execute"
            "tansu topic restore orders --at 2026-01-31T12:00:00.123Z --as orders-before"
          ]
        | "group reset-offsets" -> [
            "tansu group reset-offsets shop --topic orders --to-earliest --execute"
            "tansu group reset-offsets shop --topic orders:1 --to-offset 43 --rejoin --execute"
            "tansu group reset-offsets shop --all-topics --at -10m --execute"
            "tansu group reset-offsets shop-v2 --all-topics --to-group shop --execute"
          ]
        | "cat consume" -> [
            "tansu cat consume orders --where status=FAILED --where 'item.count>2'"
            "tansu cat consume orders --fields offset,key,status,item.count --csv > orders.csv"
          ]
        | "cat resend" -> [
            "tansu cat resend orders-dlt --search TimeoutException --execute"
            "tansu cat resend orders -p 1 --from 42 --until 43 --to orders-dlt --execute"
          ]
        | "apply"
        | "export" -> [
            "tansu export -b kafka:9092 > topics.yaml"
            "tansu apply topics.yaml --execute"
          ]
        | "backup" -> [ "tansu backup ./tansu-data s3://bucket/backup --execute" ]
        | "restore" -> [
            "tansu restore s3://bucket/backup ./tansu-data --execute"
            "tansu restore s3://bucket/prod s3://bucket/before --at -10m"
          ]
        | "fork"
        | "fork list"
        | "fork release" -> [
            "tansu fork s3://bucket/prod ./trial --keep 1d"
            "tansu fork list s3://bucket/prod"
            "tansu fork release s3://bucket/prod 0f8fad5b-d9cb-469f-a165-70867728950e"
          ]
        | _ -> []

    /// The commands whose change may be for good. `Consequences.cs` says when it is, and what is lost.
    let private irreversible = [
        "cluster upgrade"
        "cluster add-shards"
        "cluster set-history"
        "topic alter"
        "topic delete"
        "topic delete-records"
        "group reset-offsets"
        "group delete"
        "group delete-offsets"
        "transaction abort"
        "config set"
        "user delete"
        "acl delete"
        "schema delete"
        "profile delete"
        "erase"
        "check"
        "backup"
        "restore"
        "fork"
        "fork release"
        "promote"
    ]

    let private withConsent (command: ClientCommand) =
        let missing =
            [
                flag "--dry-run" "" "Only show the plan, and change nothing."
                flag "--execute" "" "Apply the change without asking, even if it cannot be undone."
            ]
            |> List.filter (fun wanted -> command.Flags |> List.forall (fun known -> known.Flag <> wanted.Flag))

        if List.contains command.Name irreversible then
            { command with Flags = command.Flags @ missing }
        else
            command

    /// All commands, in the order of the help.
    let all: ClientCommand list =
        cluster
        @ topics
        @ groups
        @ transactions
        @ configs
        @ files
        @ users
        @ acls
        @ quotas
        @ surveys
        @ schemas
        @ records
        @ standby
        @ [ lake; preview; erase; mirror; dump; RecordCommands.check ]
        |> List.map withProfile
        |> List.append (profiles @ copies)
        |> List.map withConsent

    /// Finds a command by its name.
    let tryFind (name: string) =
        all |> List.tryFind (fun command -> command.Name = name)
