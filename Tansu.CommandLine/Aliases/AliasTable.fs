namespace Tansu.CommandLine

/// The way in which an alias changes a command line.
[<RequireQualifiedAccess>]
type AliasEffect =
    /// The meaning replaces the typed words.
    | Replaces
    /// The meaning replaces each topic name of the command.
    | Renames
    /// The meaning is added unless the command line has one of the typed flags.
    | Defaults

/// Words of another tool, and their meaning in ours.
[<RequireQualifiedAccess; NoComparison; NoEquality>]
type Alias = {
    /// The words. A `|` separates alternatives, and `<kind>` stands for a value of that kind (`AliasMatch.fs`).
    Typed: string
    /// Our words, with the same values; empty if the command does that anyway.
    Means: string
    /// The tools that have the words; empty for a spelling of our own.
    Tools: string
    Effect: AliasEffect
}

/// The words of rpk, kcat and Kafka's tools that mean exactly what ours do. `./test write-aliases-page` lists them in
/// the reference. An alias must match only command lines that would be rejected without it.
module AliasTable =
    let private alias tools typed means : Alias = {
        Typed = typed
        Means = means
        Tools = tools
        Effect = AliasEffect.Replaces
    }

    let private rpk typed means = alias "rpk" typed means
    let private kcat typed means = alias "kcat" typed means
    let private both typed means = alias "rpk, kcat" typed means
    let private kafka typed means = alias "Kafka" typed means
    let private own typed means = alias "" typed means
    let private renaming (alias: Alias) = { alias with Alias.Effect = AliasEffect.Renames }
    let private unless (alias: Alias) = { alias with Alias.Effect = AliasEffect.Defaults }

    /// The aliases of commands. The first match applies, and its result may be an alias again. A flag at the end may
    /// stand anywhere among the command's flags.
    let commands () = [
        rpk "cluster info|status|metadata" "cluster"
        rpk "cluster health" "cluster --check"
        rpk "topic produce" "cat produce"
        rpk "topic consume" "cat consume"
        rpk "topic info" "topic describe"
        rpk "topic alter-config" "topic alter"
        rpk "topic add-partitions" "topic alter"
        rpk "topic trim" "topic trim-prefix"
        rpk "topic trim-prefix" "topic delete-records"
        rpk "group seek" "group reset-offsets"
        rpk "group offset-delete" "group delete-offsets"
        rpk "cluster txn|transaction" "transaction"
        own "txn" "transaction"
        rpk "cluster quota" "cluster quotas"
        rpk "cluster quotas alter --add" "quota set"
        rpk "cluster quotas alter --delete" "quota delete"
        rpk "cluster quotas describe" "quota list"
        rpk "sec" "security"
        rpk "security user" "user"
        rpk "security acl create" "acl create"
        rpk "security acl list|ls|describe" "acl list"
        rpk "sr" "registry"
        rpk "registry schema create" "schema register"
        rpk "registry schema check-compatibility" "schema check"
        rpk "registry schema get" "schema show"
        rpk "registry schema delete --schema-version" "schema delete"
        rpk "registry schema|subject list|ls" "schema list"
        rpk "registry subject delete" "schema delete"
        rpk "registry compatibility-level get|set" "schema config"
        rpk "<noun> ls" "<noun> list"
        kcat "-C" "cat consume"
        kcat "-P" "cat produce"
        kcat "-L" "topic describe"
        kafka "topic --create" "topic create"
        kafka "topic --list" "topic list"
        kafka "topic --describe" "topic describe"
        kafka "topic --alter" "topic alter"
        kafka "topic --delete" "topic delete"
        kafka "group --list" "group list"
        kafka "group --describe" "group describe"
        kafka "group --reset-offsets" "group reset-offsets"
        kafka "group --delete" "group delete"
        kafka "group --delete-offsets" "group delete-offsets"
        kafka "config --describe" "config get"
        kafka "config --alter" "config set"
        kafka "acl --add" "acl create"
        kafka "acl --list" "acl list"
    ]

    /// The aliases of flags for every command that has the flag they mean, and has no flag of the typed name.
    let anywhere () = [
        alias "rpk, kcat, Kafka" "-b|--brokers|--broker-list <hosts>" "--bootstrap-server <hosts>"
        rpk "-X brokers=<hosts>" "--bootstrap-server <hosts>"
        alias "kcat, Kafka" "-X|--producer-props bootstrap.servers=<hosts>" "--bootstrap-server <hosts>"
        alias "kcat, Kafka" "-F|--consumer.config|--producer.config <path>" "--command-config <path>"
        kcat "-J" "--json"
        rpk "--format json" "--json"
        own "-y|--yes" "--execute"
        rpk "--no-confirm" "--execute"
        rpk "--dry" "--dry-run"
        both "-t <name>" "--topic <name>"
        rpk "-g <name>" "--group <name>"
        rpk "-n|--num <count>" "--count <count>"
        kafka "-n|--num-records|--messages <count>" "--records <count>"
        both "-o <position>" "--from <position>"
        both "-p <number>" "--partition <number>"
        rpk "-p <count>" "--partitions <count>"
        rpk "-r|--replicas <count>" "--replication-factor <count>"
        rpk "-c|--topic-config <setting>" "--config <setting>"
        kafka "--replica-assignment <brokers>" "--assignment <brokers>"
        both "-k <text>" "--key <text>"
        kcat "-K <text>" "--key-separator <text>"
        both "-H <header>" "--header <header>"
        alias "rpk, kcat, Kafka" "-z|--codec|--compression-codec <codec>" "--compression <codec>"
        kafka "--request-required-acks <acks>" "--acks <acks>"
        kafka "--isolation-level <level>" "--isolation <level>"
        own "--as-of <time>" "--at <time>"
    ]

    /// The aliases of flags for one command, which is ours or an alias. They take precedence over all other flags.
    let within (command: string) =
        match command with
        | "topic list" -> [ renaming (rpk "-r|--regex" "<pattern>"); rpk "-i|--internal" "" ]
        | "topic describe" -> [ rpk "-p|--print-partitions|-s|--print-summary|-a|--print-all" "" ]
        | "topic alter" -> [
            rpk "-s|--set <setting>" "--config <setting>"
            rpk "-d|--delete <list>" "--delete-config <list>"
          ]
        | "topic add-partitions" -> [ rpk "-n|--num <count>" "--add-partitions <count>" ]
        | "topic delete" -> [ renaming (rpk "-r|--regex" "<pattern>") ]
        | "topic trim-prefix" -> [
            rpk "-o|--offset <n>" "--before <n>"
            rpk "-o|--offset @<timestamp>" "--before @<timestamp>"
            rpk "-o|--offset end" "--all"
            renaming (rpk "-p|--partitions <numbers>" "<topic>:<numbers>")
          ]
        | "group list" -> [ rpk "-s|--states <states>" "--state <states>" ]
        | "group describe" -> [
            rpk "-s|--print-summary|-c|--print-commits" ""
            rpk "-r|--regex .*" ""
            kafka "--all-groups|--offsets" ""
          ]
        | "group reset-offsets" -> [
            rpk "--to start" "--to-earliest"
            rpk "--to end" "--to-latest"
            rpk "--to <timestamp>" "--to-datetime @<timestamp>"
            own "--to <date>" "--to-datetime <date>"
            own "--to -<duration>" "--by-duration <duration>"
            rpk "--topics <list>" "--topic <list>"
            rpk "--allow-new-topics" ""
          ]
        | "group seek" -> [ unless (rpk "--topic|--all-topics" "--all-topics") ]
        | "config get"
        | "config set" -> [
            kafka "--entity-type topics --entity-name <name>" "--topic <name>"
            kafka "--entity-type groups --entity-name <name>" "--group <name>"
            kafka "--entity-name <name> --entity-type topics" "--topic <name>"
            kafka "--entity-name <name> --entity-type groups" "--group <name>"
            kafka "--entity-type brokers --entity-name <n>" "--broker <n>"
            kafka "--entity-type brokers --entity-default" "--broker default"
            if command = "config set" then
                kafka "--add-config <list>" "<list>"
                kafka "--delete-config <list>" "--delete <list>"
          ]
        | "security acl create" -> [
            rpk "--allow-principal <list>" "<list>"
            rpk "--allow-host <list>" "--host <list>"
            rpk "--topic <list>" "--topic <list>"
            rpk "--group <list>" "--group <list>"
            rpk "--transactional-id <list>" "--transactional-id <list>"
          ]
        | "acl create" -> [
            alias "rpk, Kafka" "--allow-principal <item>" "<item>"
            alias "rpk, Kafka" "--allow-host <item>" "--host <item>"
            alias "rpk, Kafka" "--resource-pattern-type prefixed|PREFIXED" "--prefixed"
            alias "rpk, Kafka" "--resource-pattern-type literal|LITERAL" ""
          ]
        | "acl list" -> [ kafka "--principal <item>" "<item>" ]
        | "quota set"
        | "quota list"
        | "quota delete" -> [
            rpk "--name client-id=<client>" "--client-id <client>"
            rpk "--default client-id" "--client-id default"
            if command = "quota set" then
                rpk "--add <list>" "<list>"
            if command = "quota delete" then
                rpk "--delete <list>" "<list>"
          ]
        | "schema register" -> [ rpk "--schema <file>" "<file>" ]
        | "schema check" -> [ rpk "--schema <file>" "<file>"; rpk "--schema-version latest" "" ]
        | "schema show" -> [
            rpk "--schema-version <n>" "--version <n>"
            rpk "--schema-version latest" ""
            rpk "--print-schema" ""
          ]
        | "schema delete" -> [ rpk "--schema-version <n>" "--version <n>" ]
        | "schema config" -> [ rpk "--level <level>" "--compatibility <level>" ]
        | "profile create" -> [ rpk "-s|--set brokers=<hosts>" "--bootstrap-server <hosts> --use" ]
        | "cat produce" -> [
            both "-Z|--tombstone" "--null-value ''"
            rpk "-f|--format %k<separator>%v\\n" "--key-separator <separator>"
            rpk "-f|--format %v\\n" ""
            rpk "--schema-id topic" "--value-subject <topic>-value"
            rpk "--schema-key-id topic" "--key-subject <topic>-key"
            rpk "--allow-auto-topic-creation" ""
            both "-p|--partition -1" ""
            kcat "-X transactional.id=<id>" "--transactional-id <id>"
          ]
        | "-P" -> [
            kcat "<file>" "--whole-file <file>"
            kcat "-q" ""
            kcat "-X partitioner=<hash>|topic.partitioner=<hash>" "--partitioner <hash>"
            unless (kcat "--partitioner|--partition" "--partitioner kcat")
          ]
        | "cat consume" -> [
            both "-f <template>" "--format <template>"
            alias "kcat, Kafka" "-c|--max-messages <count>" "--count <count>"
            rpk "--partitions <numbers>" "--partition <numbers>"
            rpk "-o|--offset :end" "--until end"
            rpk "-o|--offset :<n>" "--until <n>"
            rpk "-o|--offset <n>:end" "--from <n> --until end"
            rpk "-o|--offset <n>:<n2>" "--from <n> --until <n2>"
            rpk "-o|--offset @<timestamp>:<timestamp2>" "--from @<timestamp> --until @<timestamp2>"
            rpk "-o|--offset @-<duration>" "--from -<duration>"
            rpk "-o|--offset @-<duration>:end" "--from -<duration> --until end"
            rpk "-o|--offset @-<duration>:-<duration2>" "--from -<duration> --until -<duration2>"
            rpk "-o|--offset @<date>" "--from <date>"
            alias "rpk, Kafka" "--offset <start>" "--from <start>"
            kcat "-o s@<timestamp>" "--from @<timestamp>"
            kcat "-o e@<timestamp>" "--until @<timestamp>"
            rpk "--read-committed" "--isolation read_committed"
            rpk "--use-schema-registry|--use-schema-registry=value" "--readable"
            kcat "-s avro|value=avro" "--decode"
            kcat "-r <url>" "--registry <url>"
            kcat "-Z" "--null-value NULL"
            kcat "-e|-q|-u" ""
          ]
        | "-C" -> [ unless (kcat "-e|--until" "--follow") ]
        | "perf produce" -> [ kafka "--throughput -1" "" ]
        | _ -> []
