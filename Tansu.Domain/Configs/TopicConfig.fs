namespace Tansu.Domain

open System
open System.Globalization

/// The types of Kafka's configuration values; the numbers are those of DescribeConfigs.
type ConfigType =
    | Boolean = 1y
    | String = 2y
    | Int = 3y
    | Long = 5y
    | Double = 6y
    | List = 7y

/// The rule for the values that a configuration accepts.
type ConfigRule =
    /// A number that is not below the limit.
    | AtLeast of least: float
    /// A number within the limits, both included.
    | Between of least: float * most: float
    /// A number within the limits, both included, or -1.
    | BetweenOrMinusOne of least: float * most: float
    /// A number within limits that Kafka's brokers have settings for.
    | WithinLimits of least: float * most: float
    /// A word from the list; for a list, every element must be one.
    | OneOf of words: string list
    /// The word `*`, or replicas as partition and broker: `0:1,1:1`.
    | Replicas
    /// The offset at which a share group begins to read.
    | StartOffset
    /// The name of a subject in the schema registry, or an empty text.
    | SubjectOrNone
    /// The partitioning of a table, such as `country,day(ordered_at)`.
    | PartitionTerms
    /// The path of a field in a value, such as `customer.email` or `/customer/email`.
    | FieldPath
    /// Any value of the right type.
    | Anything

/// The definition of a Kafka topic configuration.
type ConfigDefinition = {
    /// The configuration's name for topics.
    Name: string
    /// The type of the value.
    Type: ConfigType
    /// Kafka's default.
    Default: string
    /// The broker config that sets the default for all topics; null where there is none.
    BrokerSynonym: string | null
    /// An older broker config that holds the default in another unit, with its value. None where `BrokerSynonym` holds
    /// the default itself.
    OlderSynonym: (string * string) option
    /// Whether Kafka lists the configuration only where it is set.
    IsInternal: bool
    /// The values that are accepted.
    Rule: ConfigRule
    /// The effect that the configuration has in this broker.
    Documentation: string
}

/// Kafka's topic configurations (org.apache.kafka.storage.internals.log.LogConfig, 4.4) with their defaults and rules.
[<RequireQualifiedAccess>]
module TopicConfig =
    let private define name configType defaultValue (brokerSynonym: string | null) rule documentation = {
        Name = name
        Type = configType
        Default = defaultValue
        BrokerSynonym = brokerSynonym
        OlderSynonym = None
        IsInternal = false
        Rule = rule
        Documentation = documentation
    }

    let private maxLong = "9223372036854775807"

    let private withOlder synonym (definition: ConfigDefinition) = { definition with OlderSynonym = Some synonym }

    /// Confluent's strategy that names a subject `TOPIC-key` or `TOPIC-value`.
    [<Literal>]
    let TopicNameStrategy = "io.confluent.kafka.serializers.subject.TopicNameStrategy"

    /// Confluent's strategy that names a subject as the record's type.
    [<Literal>]
    let RecordNameStrategy = "io.confluent.kafka.serializers.subject.RecordNameStrategy"

    /// Confluent's strategy that names a subject `TOPIC-TYPE`.
    [<Literal>]
    let TopicRecordNameStrategy =
        "io.confluent.kafka.serializers.subject.TopicRecordNameStrategy"

    /// The configurations of schema validation, which Kafka does not have.
    let private ofSchemas =
        [|
            for part in [ "key"; "value" ] do
                define
                    $"confluent.{part}.schema.validation"
                    ConfigType.Boolean
                    "false"
                    null
                    Anything
                    $"Whether each {part} must carry the ID of a schema in the topic's subject, in the Confluent wire format."

                define
                    $"confluent.{part}.subject.name.strategy"
                    ConfigType.String
                    TopicNameStrategy
                    null
                    (OneOf [ TopicNameStrategy; RecordNameStrategy; TopicRecordNameStrategy ])
                    $"How confluent.{part}.schema.validation derives the subject name: from the topic, the record type, or both."

                define
                    $"tansu.{part}.schema.subject"
                    ConfigType.String
                    ""
                    null
                    SubjectOrNone
                    $"The subject for each {part}. Without confluent.{part}.schema.validation, a {part} has no framing and must match the latest version."

                define
                    $"tansu.{part}.schema.message"
                    ConfigType.String
                    ""
                    null
                    Anything
                    $"The full name of the Protobuf message of each {part} without framing, such as shop.Order."

            define
                "tansu.schema.validation"
                ConfigType.String
                "id"
                null
                (OneOf [ "id"; "data" ])
                "Whether to validate only a record's schema ID (id) or also its content (data)."
        |]
        |> Array.map (fun definition -> { definition with IsInternal = true })

    /// The configuration that sends a topic's records straight to the data store of tiered storage.
    [<Literal>]
    let BypassLogStore = "tansu.bypass.log.store"

    /// The configurations of storage, which Kafka does not have.
    let private ofStorage = [|
        {
            define
                BypassLogStore
                ConfigType.Boolean
                "false"
                null
                Anything
                "With tiered storage, whether records go directly to the data store, which is slower but spares the \
                 log store." with
                IsInternal = true
        }
    |]

    /// The configurations of tables, which Kafka does not have.
    let private ofLake =
        let text name defaultValue rule =
            define name ConfigType.String defaultValue null rule

        let time name defaultValue rule =
            define name ConfigType.Long defaultValue null rule

        [|
            text
                "tansu.lake"
                "none"
                (OneOf [ "none"; "iceberg"; "delta"; "parquet" ])
                "The format of the topic's table in the lake (--lake-url)."
            text
                "tansu.lake.mode"
                "auto"
                (OneOf [ "auto"; "append"; "upsert"; "cdc" ])
                "Whether the table contains every record (append), the latest record per key (upsert), or rows from \
                 Debezium change events (cdc). With auto, compacted topics use upsert."
            text
                "tansu.lake.partition.by"
                "day"
                PartitionTerms
                "The table's partitioning: none, or up to four columns, or hour, day, month or year of a column."
            text
                "tansu.lake.schema"
                "auto"
                (OneOf [ "auto"; "id"; "infer"; "none" ])
                "When to map values to columns: if the topic has a subject (auto), by each value's schema ID (id), \
                 also by inference from plain JSON (infer), or never (none)."
            define
                "tansu.lake.exclude"
                ConfigType.List
                ""
                null
                FieldPath
                "The fields that the table stores nowhere, as paths such as customer.email."
            time
                "tansu.lake.commit.ms"
                "60000"
                (Between(100.0, 86400000.0))
                "The minimum interval between commits of new records to the table, in milliseconds."
            time
                "tansu.lake.retention.ms"
                "-1"
                (AtLeast -1.0)
                "How long the table retains rows, in milliseconds; -1 for no limit."
            time
                "tansu.lake.history.ms"
                "900000"
                (AtLeast 60000.0)
                "How long a replaced version of the table stays readable, in milliseconds."
            time
                "tansu.lake.wait.ms"
                "604800000"
                (AtLeast 0.0)
                "How much longer retention and compaction keep records that are not yet in the table, in milliseconds."
            define
                "tansu.lake.deletion.vectors"
                ConfigType.Boolean
                "false"
                null
                Anything
                "Whether a Delta upsert table uses deletion vectors instead of rewriting data files. If this is not \
                 set, a table that has them keeps them."
        |]
        |> Array.map (fun definition -> { definition with IsInternal = true })

    let private ofKafka = [|
        define
            "cleanup.policy"
            ConfigType.List
            "delete"
            "log.cleanup.policy"
            (OneOf [ "compact"; "delete" ])
            "The cleanup policy: delete old records by age and size (delete), keep the latest record per key \
             (compact), or both."
        define
            "compression.gzip.level"
            ConfigType.Int
            "-1"
            "compression.gzip.level"
            (BetweenOrMinusOne(1.0, 9.0))
            "Level for gzip when the broker compresses; -1 is the codec's own default."
        define
            "compression.lz4.level"
            ConfigType.Int
            "9"
            "compression.lz4.level"
            (Between(1.0, 17.0))
            "Level for lz4 when the broker compresses."
        define
            "compression.type"
            ConfigType.String
            "producer"
            "compression.type"
            (OneOf [ "uncompressed"; "zstd"; "lz4"; "snappy"; "gzip"; "producer" ])
            "Codec of stored batches; 'producer' keeps what the producer chose."
        define
            "compression.zstd.level"
            ConfigType.Int
            "3"
            "compression.zstd.level"
            (Between(-131072.0, 22.0))
            "Level for zstd when the broker compresses."
        define
            "delete.retention.ms"
            ConfigType.Long
            "86400000"
            "log.cleaner.delete.retention.ms"
            (AtLeast 0.0)
            "How long a compacted topic keeps tombstones, in milliseconds."
        define
            "errors.deadletterqueue.group.enable"
            ConfigType.Boolean
            "false"
            null
            Anything
            "Whether share groups may write dead letters to the topic."
        define
            "file.delete.delay.ms"
            ConfigType.Long
            "60000"
            "log.segment.delete.delay.ms"
            (AtLeast 0.0)
            "Accepted for compatibility; unreferenced objects are collected after the cluster's own grace period."
        define
            "flush.messages"
            ConfigType.Long
            maxLong
            "log.flush.interval.messages"
            (AtLeast 1.0)
            "Accepted for compatibility; every acknowledged record is already durable."
        define
            "flush.ms"
            ConfigType.Long
            maxLong
            "log.flush.interval.ms"
            (AtLeast 0.0)
            "Accepted for compatibility; every acknowledged record is already durable."
        |> withOlder ("log.flush.scheduler.interval.ms", maxLong)
        define
            "follower.replication.throttled.replicas"
            ConfigType.List
            ""
            null
            Replicas
            "Accepted for compatibility; there is no replication between brokers."
        define
            "index.interval.bytes"
            ConfigType.Int
            "4096"
            "log.index.interval.bytes"
            (AtLeast 0.0)
            "Accepted for compatibility; every run of batches is indexed."
        define
            "leader.replication.throttled.replicas"
            ConfigType.List
            ""
            null
            Replicas
            "Accepted for compatibility; there is no replication between brokers."
        define
            "local.retention.bytes"
            ConfigType.Long
            "-2"
            "log.local.retention.bytes"
            (AtLeast -2.0)
            "Accepted for compatibility; brokers have no local storage tier."
        define
            "local.retention.ms"
            ConfigType.Long
            "-2"
            "log.local.retention.ms"
            (AtLeast -2.0)
            "Accepted for compatibility; brokers have no local storage tier."
        define
            "max.compaction.lag.ms"
            ConfigType.Long
            maxLong
            "log.cleaner.max.compaction.lag.ms"
            (AtLeast 1.0)
            "The maximum time that a record may remain uncompacted, in milliseconds."
        define
            "max.decompressed.message.bytes"
            ConfigType.Int
            "2147483639"
            "max.decompressed.message.bytes"
            (AtLeast 1.0)
            "Accepted for compatibility; a batch that the broker must inspect may decompress to at most 128 MiB."
        define
            "max.message.bytes"
            ConfigType.Int
            "1048588"
            "message.max.bytes"
            (AtLeast 0.0)
            "The largest record batch accepted, in bytes, after compression."
        define
            "message.timestamp.after.max.ms"
            ConfigType.Long
            "3600000"
            "log.message.timestamp.after.max.ms"
            (AtLeast 0.0)
            "How far a record's timestamp may be ahead of the broker's clock, in milliseconds."
        define
            "message.timestamp.before.max.ms"
            ConfigType.Long
            maxLong
            "log.message.timestamp.before.max.ms"
            (AtLeast 0.0)
            "How far a record's timestamp may be behind the broker's clock, in milliseconds."
        define
            "message.timestamp.type"
            ConfigType.String
            "CreateTime"
            "log.message.timestamp.type"
            (OneOf [ "CreateTime"; "LogAppendTime" ])
            "Whether records keep the producer's timestamp or get the broker's."
        define
            "min.cleanable.dirty.ratio"
            ConfigType.Double
            "0.5"
            "log.cleaner.min.cleanable.ratio"
            (Between(0.0, 1.0))
            "The minimum ratio of uncompacted bytes at which a topic becomes eligible for compaction."
        define
            "min.compaction.lag.ms"
            ConfigType.Long
            "0"
            "log.cleaner.min.compaction.lag.ms"
            (AtLeast 0.0)
            "The minimum time that a record remains uncompacted, in milliseconds."
        define
            "min.insync.replicas"
            ConfigType.Int
            "1"
            "min.insync.replicas"
            (AtLeast 1.0)
            "Accepted for compatibility; the store makes records durable regardless of acks."
        define
            "preallocate"
            ConfigType.Boolean
            "false"
            "log.preallocate"
            Anything
            "Accepted for compatibility; partitions have no files of their own."
        define
            "remote.copy.lag.bytes"
            ConfigType.Long
            "-1"
            "log.remote.copy.lag.bytes"
            (AtLeast -1.0)
            "Accepted for compatibility; brokers have no local storage tier."
        define
            "remote.copy.lag.ms"
            ConfigType.Long
            "0"
            "log.remote.copy.lag.ms"
            (AtLeast -1.0)
            "Accepted for compatibility; brokers have no local storage tier."
        define
            "remote.log.copy.disable"
            ConfigType.Boolean
            "false"
            null
            Anything
            "Accepted for compatibility; brokers have no local storage tier."
        define
            "remote.log.delete.on.disable"
            ConfigType.Boolean
            "false"
            null
            Anything
            "Accepted for compatibility; brokers have no local storage tier."
        define
            "remote.storage.enable"
            ConfigType.Boolean
            "false"
            null
            Anything
            "Accepted for compatibility; brokers have no local storage tier."
        define
            "retention.bytes"
            ConfigType.Long
            "-1"
            "log.retention.bytes"
            Anything
            "The maximum size of a partition before its oldest records are deleted, in bytes; -1 for no limit."
        define
            "retention.ms"
            ConfigType.Long
            "604800000"
            "log.retention.ms"
            (AtLeast -1.0)
            "How long records are kept, in milliseconds; -1 for no limit."
        |> withOlder ("log.retention.hours", "168")
        define
            "segment.bytes"
            ConfigType.Int
            "1073741824"
            "log.segment.bytes"
            (AtLeast 1048576.0)
            "The maximum size of the active segment (the newest records, which are not compacted), in bytes."
        define
            "segment.index.bytes"
            ConfigType.Int
            "10485760"
            "log.index.size.max.bytes"
            (AtLeast 4.0)
            "Accepted for compatibility; segments carry their index."
        define
            "segment.jitter.ms"
            ConfigType.Long
            "0"
            "log.roll.jitter.ms"
            (AtLeast 0.0)
            "Accepted for compatibility; segments are shared by many partitions."
        |> withOlder ("log.roll.jitter.hours", "0")
        define
            "segment.ms"
            ConfigType.Long
            "604800000"
            "log.roll.ms"
            (AtLeast 1.0)
            "The maximum time that new records are exempt from compaction, or that a record outlives retention.ms, \
             in milliseconds."
        |> withOlder ("log.roll.hours", "168")
        define
            "unclean.leader.election.enable"
            ConfigType.Boolean
            "false"
            "unclean.leader.election.enable"
            Anything
            "Accepted for compatibility; there are no elections."
    |]

    /// The definitions, ordered by name.
    let definitions =
        Array.concat [ ofKafka; ofSchemas; ofLake; ofStorage ] |> Array.sortBy _.Name

    /// The names of the configurations that Apache Kafka rejects.
    let unknownToKafka =
        Array.concat [ ofSchemas; ofLake; ofStorage ] |> Array.map _.Name |> Set.ofArray

    let private byName =
        definitions
        |> Array.map (fun definition -> definition.Name, definition)
        |> Map.ofArray

    /// The definition with this name, if Kafka has one.
    let tryFind (name: string) = byName.TryFind name

    let private byBrokerName =
        definitions
        |> Array.filter (fun definition -> not (isNull definition.BrokerSynonym))
        |> Array.map (fun definition -> string definition.BrokerSynonym, definition)
        |> Map.ofArray

    /// The definition whose default a broker config sets, if there is one.
    let tryFindByBrokerName (name: string) = byBrokerName.TryFind name

    let internal elements (value: string) =
        value.Split(',', StringSplitOptions.TrimEntries ||| StringSplitOptions.RemoveEmptyEntries)

    let private parseNumber configType (value: string) =
        let integers = NumberStyles.AllowLeadingSign
        let culture = CultureInfo.InvariantCulture

        match configType with
        | ConfigType.Int ->
            let ok, number = Int32.TryParse(value, integers, culture)
            if ok then Some(float number) else None
        | ConfigType.Long ->
            let ok, number = Int64.TryParse(value, integers, culture)
            if ok then Some(float number) else None
        | _ ->
            let ok, number = Double.TryParse(value, NumberStyles.Float, culture)
            if ok && Double.IsFinite number then Some number else None

    /// Writes a number as Java does: `0.0`, `1.0E-5`.
    let private writeDouble (number: float) =
        let culture = CultureInfo.InvariantCulture

        if number <> 0.0 && (abs number < 1e-3 || abs number >= 1e7) then
            number.ToString("0.0#############E-0", culture)
        else
            number.ToString("0.0###############", culture)

    /// Writes a value as Kafka does: no space around it or its elements, `true` and `false` in small letters, numbers
    /// without leading zeros.
    let written (definition: ConfigDefinition) (value: string) =
        match definition.Type with
        | ConfigType.Boolean -> value.Trim().ToLowerInvariant()
        | ConfigType.List -> String.Join(",", elements value)
        | ConfigType.Int
        | ConfigType.Long ->
            match Int64.TryParse(value.Trim(), NumberStyles.AllowLeadingSign, CultureInfo.InvariantCulture) with
            | true, number -> number.ToString CultureInfo.InvariantCulture
            | _ -> value.Trim()
        | ConfigType.Double ->
            parseNumber ConfigType.Double (value.Trim())
            |> Option.map writeDouble
            |> Option.defaultValue (value.Trim())
        | _ -> value.Trim()

    let private isReplica (text: string) =
        Text.RegularExpressions.Regex.IsMatch(text, @"^[0-9]+:[0-9]+\z")

    let private isStartOffset (text: string) =
        let duration = "by_duration:"

        text = "latest"
        || text = "earliest"
        || (text.StartsWith(duration, StringComparison.Ordinal)
            && Text.RegularExpressions.Regex.IsMatch(
                text[duration.Length ..],
                @"^P(?=.)(\d+D)?(T(?=.)(\d+H)?(\d+M)?(\d+(\.\d{1,9})?S)?)?\z",
                Text.RegularExpressions.RegexOptions.IgnoreCase
            ))

    let private arePartitionTerms (text: string) =
        let isTerm (term: string) =
            let name = @"[^.()/\p{Cc}]{1,128}"
            let column = name + @"(\." + name + "){0,15}"
            Text.RegularExpressions.Regex.IsMatch(term, $@"^({column}|(hour|day|month|year)\({column}\))\z")

        let terms = text.Split(',', StringSplitOptions.TrimEntries)
        terms.Length <= 4 && Array.forall isTerm terms

    /// A path in JSONPath's syntax would match no field, and so exclude nothing.
    let private isFieldPath (text: string) =
        text.Length <= 1024
        && Text.RegularExpressions.Regex.IsMatch(text, @"^((/[^/]+)+|(?!/|\$\.)[^.\[\]]+(\.[^.\[\]]+)*)\z")

    /// The reason why Kafka would refuse a text, or an element of a list.
    let private textProblem (definition: ConfigDefinition) (value: string) =
        match definition.Rule with
        | OneOf words when not (List.contains value words) ->
            let joined = String.Join(", ", words)
            Some $"String must be one of: {joined}"
        | Replicas when value <> "*" && not (isReplica value) ->
            Some
                $"{definition.Name} must be the literal '*' or a list of replicas in the following format: [partitionId]:[brokerId],[partitionId]:[brokerId],..."
        | FieldPath when not (isFieldPath value) ->
            Some "Specify paths such as customer.email, items.price or /customer/email, with commas between them."
        | StartOffset when not (isStartOffset value) ->
            Some "The value must be either 'earliest', 'latest' or of the format 'by_duration:<PnDTnHnMn.nS>'."
        | SubjectOrNone when value.Length > 512 || String.exists Char.IsControl value ->
            Some "A subject name must have at most 512 characters and no control characters."
        | PartitionTerms when not (arePartitionTerms value) ->
            Some "Specify none, or up to four comma-separated terms such as day, month(ordered_at) or country."
        | _ -> None

    let private numberProblem (rule: ConfigRule) (number: float) =
        match rule with
        | AtLeast least
        | Between(least, _) when number < least -> Some $"Value must be at least {least}"
        | Between(_, most) when number > most -> Some $"Value must be no more than {most}"
        | BetweenOrMinusOne(least, most) when number <> -1.0 && (number < least || number > most) ->
            Some $"Value must be between {least} and {most} or equal to -1"
        | _ -> None

    let private typeName configType =
        match configType with
        | ConfigType.Int -> "INT"
        | ConfigType.Long -> "LONG"
        | _ -> "DOUBLE"

    /// The part of a value that Kafka would refuse, with the reason.
    let private problem (definition: ConfigDefinition) (value: string) =
        let named reason = Some(value, reason)

        match definition.Type with
        | ConfigType.Boolean when value <> "true" && value <> "false" ->
            named "Expected value to be either true or false"
        | ConfigType.Boolean -> None
        | ConfigType.String -> textProblem definition value |> Option.bind named
        | ConfigType.List ->
            elements value
            |> Array.tryPick (fun element ->
                textProblem definition element |> Option.map (fun reason -> element, reason))
        | numeric ->
            match parseNumber numeric value with
            | None -> named $"Not a number of type {typeName numeric}"
            | Some number -> numberProblem definition.Rule number |> Option.bind named

    /// Validates a value and returns the form in which it is stored, or the reason why Kafka would refuse it.
    let internal validateBy (definition: ConfigDefinition) (value: string) : Result<string, string> =
        let kept = written definition value

        match problem definition kept, definition.Rule with
        | Some(part, reason), _ -> Error $"Invalid value {part} for configuration {definition.Name}: {reason}"
        | None, WithinLimits(least, most) when float kept < least || float kept > most ->
            Error $"{definition.Name} must be in the range {least} to {most} inclusive."
        | None, _ -> Ok kept

    /// Validates a topic's configuration and returns the form in which it is stored, or the reason why Kafka would
    /// refuse it.
    let validate (name: string) (value: string) : Result<string, string> =
        match tryFind name with
        | None -> Error $"Unknown topic config name: {name}"
        | Some definition -> validateBy definition value

    /// Validates each value and returns the form in which it is stored, or the reason against one of them.
    let internal validateEach (validate: string -> string -> Result<string, string>) (configs: Map<string, string>) =
        (Ok Map.empty, configs)
        ||> Map.fold (fun result name value ->
            result
            |> Result.bind (fun kept -> validate name value |> Result.map (fun value -> Map.add name value kept)))

    let private number name (configs: Map<string, string>) =
        let text =
            configs.TryFind name |> Option.defaultWith (fun () -> byName[name].Default)

        Int64.Parse(text, CultureInfo.InvariantCulture)

    let private validatesNothing (configs: Map<string, string>) =
        ofSchemas
        |> Array.forall (fun definition ->
            definition.Name = "tansu.schema.validation"
            || definition.Default = TopicNameStrategy
            || defaultArg (configs.TryFind definition.Name) definition.Default = definition.Default)

    let private namesSubjectTwice (configs: Map<string, string>) (part: string) =
        let differs name usual =
            configs.TryFind name |> Option.exists ((<>) usual)

        differs $"tansu.{part}.schema.subject" ""
        && differs $"confluent.{part}.subject.name.strategy" TopicNameStrategy

    let private lacksSubject (configs: Map<string, string>) (part: string) =
        let isSet name =
            configs.TryFind $"tansu.{part}.schema.{name}" |> Option.exists ((<>) "")

        isSet "message" && not (isSet "subject")

    let private validateTogether configs =
        if number "min.compaction.lag.ms" configs > number "max.compaction.lag.ms" configs then
            let least, most =
                number "min.compaction.lag.ms" configs, number "max.compaction.lag.ms" configs

            Error $"conflict topic config setting min.compaction.lag.ms ({least}) > max.compaction.lag.ms ({most})"
        elif List.exists (namesSubjectTwice configs) [ "key"; "value" ] then
            Error
                "A subject name strategy conflicts with tansu.key.schema.subject or tansu.value.schema.subject. \
                 Delete one of them."
        elif List.exists (lacksSubject configs) [ "key"; "value" ] then
            Error
                "tansu.key.schema.message and tansu.value.schema.message have no effect alone. Also set the subject, \
                 as in tansu.value.schema.subject, or delete the message."
        elif
            configs.TryFind "tansu.schema.validation" = Some "data"
            && validatesNothing configs
        then
            Error
                "tansu.schema.validation=data has no effect alone. Also set confluent.value.schema.validation=true, or delete it."
        elif
            configs.TryFind "tansu.lake" = Some "parquet"
            && List.contains (configs.TryFind "tansu.lake.mode") [ Some "upsert"; Some "cdc" ]
        then
            Error
                "Plain Parquet tables do not support row deletes. For tansu.lake.mode=upsert or cdc, set tansu.lake \
                 to iceberg or delta."
        else
            Ok configs

    /// Validates a topic's overrides after a change, each one and all together. Values that did not change are not
    /// judged again, because another version may have stored them under another rule.
    let validateChanged (before: Map<string, string>) (configs: Map<string, string>) =
        configs
        |> validateEach (fun name value ->
            if before.TryFind name = Some value then
                Ok value
            else
                validate name value)
        |> Result.bind validateTogether

    /// Validates a topic's overrides, each one and all together, and returns the form in which they are stored.
    let validateAll (configs: Map<string, string>) : Result<Map<string, string>, string> =
        validateChanged Map.empty configs

    let private changeList name (configs: Map<string, string>) (change: string[] -> string[]) =
        match tryFind name with
        | Some definition when definition.Type = ConfigType.List ->
            let current = configs.TryFind name |> Option.defaultValue definition.Default
            Ok(configs.Add(name, String.Join(",", change (elements current))))
        | Some _ -> Error $"Config value append is not allowed for config key: {name}"
        | None -> Error $"Unknown topic config name: {name}"

    /// Adds elements that the list does not have yet (IncrementalAlterConfigs, APPEND).
    let appendToList name (value: string) configs =
        changeList name configs (fun current -> Array.distinct (Array.append current (elements value)))

    /// Removes elements from a list (IncrementalAlterConfigs, SUBTRACT).
    let subtractFromList name (value: string) configs =
        changeList name configs (Array.except (elements value))

    /// The value in force: the topic's own, or Kafka's default.
    let effective (name: string) (topicConfigs: Map<string, string>) =
        match topicConfigs.TryFind name with
        | Some value -> value
        | None -> byName[name].Default
