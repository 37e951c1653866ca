namespace Tansu.Domain

/// Kafka's configurations of a single broker that can be changed while it runs
/// (org.apache.kafka.server.config.QuotaConfig, 4.4). Tools set them while they move replicas and delete them
/// afterwards. Replicas never move here, so the values are stored and shown but have no effect.
[<RequireQualifiedAccess>]
module BrokerConfig =
    let private define name : ConfigDefinition = {
        Name = name
        Type = ConfigType.Long
        Default = "9223372036854775807"
        BrokerSynonym = name
        OlderSynonym = None
        IsInternal = true
        Rule = AtLeast 0.0
        Documentation = "Accepted for compatibility; there is no replication between brokers."
    }

    /// The definitions, ordered by name.
    let definitions = [|
        define "follower.replication.throttled.rate"
        define "leader.replication.throttled.rate"
        define "replica.alter.log.dirs.io.max.bytes.per.second"
    |]

    let private validate (name: string) (value: string) =
        match definitions |> Array.tryFind (fun definition -> definition.Name = name) with
        | None ->
            Error
                $"Cannot update these configs dynamically: [{name}]. Broker configs are set at startup by flags and environment variables; topic defaults can be changed cluster-wide."
        | Some definition -> TopicConfig.validateBy definition value

    /// Validates the configurations of a broker and returns them in the form in which they are stored.
    let validateAll (configs: Map<string, string>) : Result<Map<string, string>, string> =
        TopicConfig.validateEach validate configs
