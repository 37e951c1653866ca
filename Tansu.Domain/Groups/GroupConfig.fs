namespace Tansu.Domain

/// Kafka's configurations of single groups (org.apache.kafka.coordinator.group.GroupConfig, 4.4), and Tansu's own.
/// All belong to the protocols in which the broker assigns.
[<RequireQualifiedAccess>]
module GroupConfig =
    let private define name configType defaultValue brokerSynonym rule documentation : ConfigDefinition = {
        Name = name
        Type = configType
        Default = defaultValue
        BrokerSynonym = brokerSynonym
        OlderSynonym = None
        IsInternal = false
        Rule = rule
        Documentation = documentation
    }

    let private defineInternal name configType defaultValue brokerSynonym rule documentation : ConfigDefinition = {
        define name configType defaultValue brokerSynonym rule documentation with
            IsInternal = true
    }

    /// All configurations, ordered by name. Flags of the broker narrow the limits of times, locks and deliveries.
    let definitions = [|
        define
            "consumer.assignment.interval.ms"
            ConfigType.Int
            "1000"
            "group.consumer.assignment.interval.ms"
            (WithinLimits(0.0, 15000.0))
            "The minimum interval between assignments in a consumer group (KIP-848)."
        defineInternal
            "consumer.assignor.offload.enable"
            ConfigType.Boolean
            "true"
            "group.consumer.assignor.offload.enable"
            Anything
            "Whether consumer group assignments are computed in the background (KIP-848)."
        define
            "consumer.heartbeat.interval.ms"
            ConfigType.Int
            "5000"
            "group.consumer.heartbeat.interval.ms"
            (WithinLimits(1.0, 86400000.0))
            "The heartbeat interval of consumer group members, in milliseconds (KIP-848)."
        define
            "consumer.session.timeout.ms"
            ConfigType.Int
            "45000"
            "group.consumer.session.timeout.ms"
            (WithinLimits(1.0, 86400000.0))
            "The session timeout of consumer group members, in milliseconds (KIP-848)."
        define
            "errors.deadletterqueue.copy.record.enable"
            ConfigType.Boolean
            "false"
            "errors.deadletterqueue.copy.record.enable"
            Anything
            "Whether a share group's dead letters include a copy of the original record (KIP-932)."
        define
            "errors.deadletterqueue.topic.name"
            ConfigType.String
            ""
            "errors.deadletterqueue.topic.name"
            Anything
            "The dead-letter topic for records that a share group could not process (KIP-932)."
        define
            "share.assignment.interval.ms"
            ConfigType.Int
            "1000"
            "group.share.assignment.interval.ms"
            (WithinLimits(0.0, 15000.0))
            "The minimum interval between assignments in a share group (KIP-932)."
        defineInternal
            "share.assignor.offload.enable"
            ConfigType.Boolean
            "true"
            "group.share.assignor.offload.enable"
            Anything
            "Whether share group assignments are computed in the background (KIP-932)."
        define
            "share.auto.offset.reset"
            ConfigType.String
            "latest"
            "share.auto.offset.reset"
            StartOffset
            "Where a share group starts reading a partition (KIP-932)."
        define
            "share.delivery.count.limit"
            ConfigType.Int
            "5"
            "group.share.delivery.count.limit"
            (WithinLimits(2.0, 25.0))
            "The maximum number of delivery attempts per record in a share group (KIP-932)."
        define
            "share.heartbeat.interval.ms"
            ConfigType.Int
            "5000"
            "group.share.heartbeat.interval.ms"
            (WithinLimits(1.0, 86400000.0))
            "The heartbeat interval of share group members, in milliseconds (KIP-932)."
        define
            "share.isolation.level"
            ConfigType.String
            "read_uncommitted"
            "share.isolation.level"
            (OneOf [ "read_committed"; "read_uncommitted" ])
            "Whether a share group reads records of open and aborted transactions (KIP-932)."
        define
            "share.partition.max.record.locks"
            ConfigType.Int
            "2000"
            "group.share.partition.max.record.locks"
            (WithinLimits(100.0, 10000.0))
            "The maximum number of record locks per partition in a share group (KIP-932)."
        define
            "share.record.lock.duration.ms"
            ConfigType.Int
            "30000"
            "group.share.record.lock.duration.ms"
            (WithinLimits(1000.0, 3600000.0))
            "How long a share group member holds a record lock, in milliseconds (KIP-932)."
        define
            "share.renew.acknowledge.enable"
            ConfigType.Boolean
            "true"
            "share.renew.acknowledge.enable"
            Anything
            "Whether share group members may renew locks (KIP-932)."
        define
            "share.session.timeout.ms"
            ConfigType.Int
            "45000"
            "group.share.session.timeout.ms"
            (WithinLimits(1.0, 86400000.0))
            "The session timeout of share group members, in milliseconds (KIP-932)."
        defineInternal
            "streams.acceptable.recovery.lag"
            ConfigType.Long
            "10000"
            "group.streams.acceptable.recovery.lag"
            (AtLeast 0.0)
            "The maximum lag at which a streams group task counts as caught up (KIP-1071)."
        define
            "streams.assignment.interval.ms"
            ConfigType.Int
            "1000"
            "group.streams.assignment.interval.ms"
            (WithinLimits(0.0, 15000.0))
            "The minimum interval between assignments in a streams group (KIP-1071)."
        define
            "streams.assignor.name"
            ConfigType.String
            "sticky"
            "group.streams.assignors"
            (OneOf [ "sticky" ])
            "The task assignor of a streams group (KIP-1071)."
        defineInternal
            "streams.assignor.offload.enable"
            ConfigType.Boolean
            "true"
            "group.streams.assignor.offload.enable"
            Anything
            "Whether streams group assignments are computed in the background (KIP-1071)."
        define
            "streams.heartbeat.interval.ms"
            ConfigType.Int
            "5000"
            "group.streams.heartbeat.interval.ms"
            (WithinLimits(1.0, 86400000.0))
            "The heartbeat interval of streams group members, in milliseconds (KIP-1071)."
        define
            "streams.initial.rebalance.delay.ms"
            ConfigType.Int
            "3000"
            "group.streams.initial.rebalance.delay.ms"
            (AtLeast 0.0)
            "How long a streams group's first rebalance waits for members, in milliseconds (KIP-1071)."
        define
            "streams.num.standby.replicas"
            ConfigType.Int
            "0"
            "group.streams.num.standby.replicas"
            (WithinLimits(0.0, 2.0))
            "The number of standby replicas per task in a streams group (KIP-1071)."
        defineInternal
            "streams.num.warmup.replicas"
            ConfigType.Int
            "2"
            "group.streams.num.warmup.replicas"
            (WithinLimits(0.0, 20.0))
            "The maximum number of warm-up replicas in a streams group (KIP-1071)."
        define
            "streams.rack.aware.assignment.tags"
            ConfigType.List
            ""
            "group.streams.rack.aware.assignment.tags"
            Anything
            "The client tags used to distribute a streams group's standby replicas (KIP-1071)."
        define
            "streams.session.timeout.ms"
            ConfigType.Int
            "45000"
            "group.streams.session.timeout.ms"
            (WithinLimits(1.0, 86400000.0))
            "The session timeout of streams group members, in milliseconds (KIP-1071)."
        defineInternal
            "streams.task.offset.interval.ms"
            ConfigType.Int
            "60000"
            "group.streams.task.offset.interval.ms"
            (AtLeast 15000.0)
            "How often streams group members report task offsets, in milliseconds (KIP-1071)."
        defineInternal
            "tansu.share.retry.backoff.max.ms"
            ConfigType.Int
            "3600000"
            "tansu.share.retry.backoff.max.ms"
            (WithinLimits(0.0, 3600000.0))
            "The maximum pause before a share group redelivers a record, in milliseconds (Tansu only)."
        defineInternal
            "tansu.share.retry.backoff.ms"
            ConfigType.Int
            "0"
            "tansu.share.retry.backoff.ms"
            (WithinLimits(0.0, 3600000.0))
            "The pause before a share group redelivers a record whose lock was released or has expired, in \
             milliseconds. It doubles with each delivery (Tansu only)."
    |]

    let private validate (name: string) (value: string) =
        match definitions |> Array.tryFind (fun definition -> definition.Name = name) with
        | None -> Error $"Unknown group config name: {name}"
        | Some _ when
            name = "errors.deadletterqueue.topic.name"
            && value.StartsWith("__", System.StringComparison.Ordinal)
            ->
            Error $"{name}: DLQ topic name must not start with '__'"
        | Some definition -> TopicConfig.validateBy definition value

    /// Validates the configurations of a group, and returns them in their stored form.
    let validateAll (configs: Map<string, string>) : Result<Map<string, string>, string> =
        TopicConfig.validateEach validate configs

    /// The beginning of the name of every dead-letter topic (`errors.deadletterqueue.topic.name.prefix`).
    [<Literal>]
    let DeadLetterPrefix = "dlq."

    /// Refuses a change to a dead-letter topic that could never take records. A stored name blocks no other change.
    let checkDeadLetterTopic (current: Map<string, string>) (configs: Map<string, string>) =
        let setting = "errors.deadletterqueue.topic.name"

        match configs.TryFind setting with
        | Some name when name <> "" && current.TryFind setting <> Some name ->
            match TopicName.validate name with
            | Error reason -> Error $"{setting} must be a valid topic name: {reason}"
            | Ok() when name.StartsWith(DeadLetterPrefix, System.StringComparison.Ordinal) -> Ok configs
            | Ok() -> Error $"{setting} must begin with '{DeadLetterPrefix}', such as {DeadLetterPrefix}{name}"
        | _ -> Ok configs
