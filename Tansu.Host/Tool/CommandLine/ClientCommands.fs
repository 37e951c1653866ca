namespace Tansu.Host.CommandLine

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

    let private flag name value purpose : ClientFlag = { Flag = name; Value = value; Purpose = purpose }

    let private common = [
        flag
            BootstrapServer
            "host"
            $"The brokers to ask for all others: host:port, several with commas between; tls://host:port, sasl+tcp:// and sasl+tls:// for encryption and login. -b is the same. [environment: {BootstrapVariable}; default: {DefaultBootstrapServer}]"
        flag
            CommandConfig
            "file"
            $"Kafka's client properties, which say how to encrypt and log in. Without them BOOTSTRAP_USER, BOOTSTRAP_PASSWORD, BOOTSTRAP_MECHANISM, BOOTSTRAP_TOKEN and BOOTSTRAP_CA do. [environment: {CommandConfigVariable}]"
        flag
            "--timeout-ms"
            "milliseconds"
            $"How long to try, in milliseconds or with a unit such as 5s. [default: {DefaultTimeoutMs}]"
        flag "--json" "" "Print one JSON document instead of tables."
    ]

    let private command name purpose flags : ClientCommand = { Name = name; Purpose = purpose; Flags = flags @ common }

    let private scope =
        flag
            "--topic"
            "name:partitions"
            "A topic, or some of its partitions, such as orders:0,2; may be given several times."

    let private owners = [
        flag "--topic" "name" "The configurations of this topic."
        flag "--broker" "id|default" "The configurations of the broker with this id, or with 'default' of all brokers."
        flag "--group" "name" "The configurations of this group."
    ]

    let private topics = [
        command "topic create" "Create topics." [
            flag "" "name" "The topic to create; may be given several times."
            flag "--partitions" "count" "How many partitions. [default: the broker's]"
            flag "--replication-factor" "count" "How many copies of each partition. [default: the broker's]"
            flag
                "--config"
                "name=value"
                "A configuration of the topic, such as retention.ms=7d; may be given several times."
            flag
                "--assignment"
                "brokers"
                "The brokers of each partition, instead of their numbers: 0:1,1:0 is two partitions with two copies each. --replica-assignment is the same."
            flag "--if-not-exists" "" "A topic that is there already is left as it is, and is no failure."
        ]
        command "topic list" "List the topics with their sizes." [
            flag
                ""
                "pattern"
                "A part of the name, or the whole with * and ?, such as 'orders-*'; may be given several times. [default: all]"
        ]
        command "topic describe" "Show partitions, leaders, offsets and configurations of topics." [
            flag "" "name" "The topic to describe; may be given several times. [default: all]"
        ]
        command "topic alter" "Give topics more partitions or other configurations." [
            flag "" "name" "The topic to alter; may be given several times."
            flag "--partitions" "count" "How many partitions it is to have altogether: more than it has."
            flag "--config" "name=value" "A configuration to set, such as retention.ms=7d; may be given several times."
            flag
                "--delete-config"
                "name"
                "A configuration that is to have its default again; may be given several times."
        ]
        command "topic delete" "Delete topics with all their records." [
            flag "" "name" "The topic to delete, with all its records; may be given several times."
            flag "--if-exists" "" "A topic that is not there is no failure."
        ]
        command "topic delete-records" "Delete the oldest records of topics." [
            flag
                ""
                "name:partitions"
                "A topic, or some of its partitions, such as orders:0,2; may be given several times."
            flag "--before" "position" "The records before this offset, or before a time such as 2026-01-31T12:00:00Z."
            flag "--older-than" "duration" "The records that are older than this, such as 12h or 7d."
            flag "--all" "" "All records."
            flag "--execute" "" "Do it. Without this flag it is only shown."
        ]
    ]

    let private groups = [
        command "group list" "List the consumer groups." [
            flag "--state" "name" "Only groups in this state, such as Stable or Empty; several with commas between."
            flag "--type" "name" "Only groups of this type, classic or consumer; several with commas between."
            flag "--lag" "" "Show also the total lag of each group."
        ]
        command "group describe" "Show members, assignments, committed offsets and lag of consumer groups." [
            flag "" "name" "The group to describe; may be given several times. [default: all]"
            flag "--members" "" "Show only the members, without offsets and lag."
        ]
        command "group reset-offsets" "Set the committed offsets of consumer groups that have no members." [
            flag "" "name" "The group, which may have no members; may be given several times."
            scope
            flag "--all-topics" "" "All topics for which the group has committed something."
            flag "--to-earliest" "" "To the first record of each partition."
            flag "--to-latest" "" "Behind the last record of each partition."
            flag "--to-current" "" "To what is committed, brought back into the partition where it has left it."
            flag "--to-offset" "offset" "To this offset, or the nearest that the partition has."
            flag
                "--to-datetime"
                "time"
                "To the first record that is not older, such as 2026-01-31T12:00:00Z; UTC without a zone."
            flag "--shift-by" "records" "So many records forward or, with a minus, back from what is committed."
            flag
                "--by-duration"
                "duration"
                "To the first record that is not older than this before now, such as 90m, 7d or PT1H30M."
            flag "--execute" "" "Do it. Without this flag it is only shown."
            flag "--dry-run" "" "Only show what would be done, as without --execute."
        ]
        command "group delete" "Delete consumer groups that have no members." [
            flag "" "name" "The group to delete, with its offsets; may be given several times."
        ]
        command "group delete-offsets" "Delete committed offsets of a consumer group." [
            flag "" "name" "The group, which may not be subscribed to the topic."
            scope
        ]
    ]

    let private transactions = [
        command "transaction list" "List the transactional ids, and for how long their transactions are open." [
            flag "--state" "name" "Only those in this state, such as Ongoing; several with commas between."
        ]
        command "transaction abort" "Abort open transactions, and fence their producers." [
            flag "" "transactional-id" "The transactional id; may be given several times."
        ]
    ]

    let private cluster =
        command "cluster" "Show the brokers of a cluster with their versions and stores, the controller, and sizes." []

    let private configs = [
        command "config get" "Show configurations of a topic, a broker or a consumer group." [
            flag "" "name" "The configuration to show; may be given several times. [default: all that somebody has set]"
            yield! owners
            flag "--all" "" "Show also what nobody has set."
            flag "--describe" "" "Say of each its type, where else it has a value, and what it is for."
        ]
        command "config set" "Set or delete configurations of a topic, a broker or a consumer group." [
            flag "" "name=value" "What to set, or with nothing after the = to delete; may be given several times."
            yield! owners
            flag "--delete" "name" "A configuration that is to have its default again; may be given several times."
        ]
    ]

    let private users = [
        command "user create" "Create a user who logs in with a password, or give one a new password." [
            flag "" "name" "The user."
            flag "--password-file" "path" "The file with the password. [default: standard input]"
        ]
        command "user list" "List the users who log in with a password." []
        command "user delete" "Delete users." [ flag "" "name" "The user to delete; may be given several times." ]
    ]

    let private resources = [
        flag "--topic" "name" "The topic, or '*' for all; may be given several times."
        flag "--group" "name" "The consumer group, or '*' for all; may be given several times."
        flag "--transactional-id" "name" "The transactional id, or '*' for all; may be given several times."
        flag "--cluster" "" "The cluster as a whole."
    ]

    let private grants = [
        yield! resources
        flag "--producer" "" "All that a producer needs for the topics and the transactional id."
        flag "--consumer" "" "All that a consumer needs for the topics and the group."
        flag
            "--operation"
            "name"
            "An operation, such as read, write or describe; several with commas between. 'all' stands for all of them."
        flag "--prefixed" "" "The names stand for all names that begin like this."
        flag "--deny" "" "The users may not do it, whatever else allows it."
        flag "--host" "address" "Clients of this address only, or of a range such as 10.0.0.0/8. [default: all]"
    ]

    let private acls = [
        command "acl create" "Allow users something, or deny it." [
            flag "" "user" "The user, or '*' for everybody; may be given several times."
            yield! grants
        ]
        command "acl list" "List who may do what." [
            flag "" "user" "Only permissions of this user; may be given several times."
            yield! resources
        ]
        command "acl delete" "Delete permissions: those that fit all that is given." [
            flag "" "user" "The user; may be given several times."
            yield! grants
        ]
    ]

    /// The flags with which `tansu dump` asks a broker instead of opening the store.
    let private dumpThroughBroker = [
        flag
            BootstrapServer
            "host"
            "Ask this broker of Tansu instead of opening the store; needs the permission to alter the cluster. -b is the same."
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
        Purpose = "Copy topics, records and the offsets of groups to another cluster. Tansu keeps all offsets."
        Flags = [
            flag
                ""
                "from"
                "The source: host:port, several with commas between; tls://, sasl+tcp:// and sasl+tls:// for encryption and login."
            flag "" "to" "The target, in the same form."
            flag
                "--topic"
                "pattern"
                "A topic, or a name with * and ?; may be given several times. -t is the same. [default: all]"
            flag
                "--rename"
                "old=new"
                "Another name at the target, also for many: 'shop.*=eu.*'; may be given several times."
            flag
                "--config"
                "name=value"
                "A configuration that the topics get instead of the source's; may be given several times."
            flag "--follow" "" "Go on copying until Ctrl+C, then copy the rest and check."
            flag "--no-check" "" "Do not read the copy back to compare it."
            flag "--renumber" "" "Let the target choose new offsets, as Kafka always does."
            flag
                "--from-config"
                "file"
                "Kafka's client properties for the source. Without them FROM_BOOTSTRAP_USER, FROM_BOOTSTRAP_PASSWORD and so on count. [environment: FROM_COMMAND_CONFIG]"
            flag
                "--to-config"
                "file"
                "The same for the target, with TO_BOOTSTRAP_USER and so on. [environment: TO_COMMAND_CONFIG]"
            yield!
                common
                |> List.filter (fun flag -> flag.Flag <> BootstrapServer && flag.Flag <> CommandConfig)
        ]
    }

    /// All commands, in the order of the help.
    let all: ClientCommand list =
        [ cluster ]
        @ topics
        @ groups
        @ transactions
        @ configs
        @ users
        @ acls
        @ records
        @ [ mirror; dump ]

    /// Finds a command by its name.
    let tryFind (name: string) =
        all |> List.tryFind (fun command -> command.Name = name)
