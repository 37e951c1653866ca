namespace Tansu.CommandLine

/// The protection of a client's connections, as flags and variables ask for it. Never print it, since it has secrets.
[<NoComparison>]
type ClientSecurity = {
    /// Kafka's client properties; null for none. With such a file the client ignores the user, the token and so on.
    PropertiesFile: string | null
    /// The security protocol by Kafka's name, such as `SASL_SSL`, if the bootstrap servers have a scheme such as
    /// `sasl+tls://`; otherwise null.
    Protocol: string | null
    /// The SASL mechanism by Kafka's name; null for the default.
    Mechanism: string | null
    User: string | null
    /// The password; null to ask for it.
    Password: string | null
    /// The token for OAUTHBEARER.
    Token: string | null
    /// A PEM file with the certificates of trusted authorities; null for those of the system.
    AuthorityFile: string | null
}

/// The schema registry of a client, as flags and variables ask for it. Never print it, since it has secrets.
[<NoComparison>]
type RegistrySettings = {
    /// The URL as the user gave it; null for none.
    Url: string | null
    /// The beginning of the names of the variables, such as `SCHEMA_REGISTRY_`, for messages.
    VariablePrefix: string
    RegistryUser: string | null
    /// The password; null to ask for it.
    RegistryPassword: string | null
    RegistryToken: string | null
    /// A PEM file with the certificates of trusted authorities; null for those of the system.
    RegistryAuthorityFile: string | null
} with

    /// The registry of a command that needs one, if the user names none.
    static member DefaultUrl = "http://localhost:8081"

/// Settings of a client command: the cluster's addresses, the timeout and the form of the output.
[<NoComparison>]
type ClientSettings = {
    /// The brokers to ask for all others. A single one that answers is enough.
    BootstrapServers: Endpoint array
    /// Whether the user named these servers. Otherwise `bootstrap.servers` in the properties file takes precedence.
    HasBootstrapServers: bool
    /// The longest time for an operation with all its retries, in milliseconds.
    TimeoutMs: int
    /// Whether to print a JSON document instead of tables.
    Json: bool
    /// The way to a change that cannot be undone.
    Consent: Consent
    Security: ClientSecurity
    Registry: RegistrySettings
}

/// A change of a configuration.
[<NoComparison>]
type ConfigChange = {
    /// The name, such as `retention.ms`.
    Name: string
    /// The new value; null deletes the configuration, so that the default applies.
    Value: string | null
}

/// The settings of a new topic.
[<NoComparison>]
type NewTopicSettings = {
    /// The number of partitions; -1 for the broker's default.
    Partitions: int
    /// The number of replicas of each partition; -1 for the broker's default.
    ReplicationFactor: int
    /// The configurations of the topic.
    Configs: ConfigChange array
    /// The brokers of each partition, the leader first; empty lets the broker choose.
    Assignments: int array array
    /// Whether an existing topic counts as success.
    IfNotExists: bool
}

/// Partitions of a topic; all of them if no number is given.
[<NoComparison>]
type TopicScope = { Topic: string; Partitions: int array }

/// The position to which a group's offsets are reset, or before which records are deleted.
[<NoComparison>]
type ResetTarget =
    | ToEarliest
    | ToLatest
    /// The committed offset, for partitions that have one.
    | ToCurrent
    | ToOffset of offset: int64
    /// The first record that is not older than a time in milliseconds since 1970.
    | ToTime of timestampMs: int64
    /// The committed offset moved by a number of records, backwards if negative.
    | ShiftBy of records: int64
    /// The first record that is not older than a duration before now.
    | ByDuration of milliseconds: int64
    /// The offset that the group had committed at a moment of a Tansu cluster's history.
    | CommittedAt of time: PastTime
    /// The offset that another group has committed.
    | CommittedBy of source: string

/// The tasks of `tansu topic`.
[<NoComparison>]
type TopicTask =
    | CreateTopics of topics: string array * settings: NewTopicSettings
    /// List the topics that fit one of the patterns; all of them if none is given.
    | ListTopics of patterns: string array
    /// Describe topics; all of them if no name is given.
    | DescribeTopics of topics: string array
    /// Change topics. -1 partitions leave their number as it is. With `adds`, they are not the total, but additional.
    | AlterTopics of topics: string array * partitions: int * adds: bool * configs: ConfigChange array
    | DeleteTopics of topics: string array * ifExists: bool
    /// Delete the records before a position. Only prints the plan unless `execute` is set.
    | DeleteRecordsBefore of topics: TopicScope array * target: ResetTarget * execute: bool
    /// List those of the topics that fit the patterns and have had no use for a time.
    | ListUnusedTopics of patterns: string array * idleMs: int64

/// The tasks of `tansu group`.
[<NoComparison>]
type GroupTask =
    /// List the groups with one of the states and one of the types; an empty array admits all.
    | ListGroups of states: string array * types: string array * withLag: bool
    /// List those of them that read a topic.
    | ListReaders of topic: string * states: string array * types: string array * withLag: bool
    /// Describe groups; all of them if no name is given.
    | DescribeGroups of groups: string array * onlyMembers: bool
    /// Reset offsets; without topics, those of all partitions with a committed offset. Only prints the plan unless
    /// `execute` is set. With `rejoin`, a group may have members.
    | ResetOffsets of
        groups: string array *
        topics: TopicScope array *
        target: ResetTarget *
        execute: bool *
        rejoin: bool
    | DeleteGroups of groups: string array
    | DeleteOffsets of group: string * topics: TopicScope array
    /// Describe groups twice, and say whether they gain or fall back.
    | WatchGroups of groups: string array * seconds: int
    /// List the groups that have had no use for a time. With a topic, only those that read it.
    | ListUnusedGroups of
        topic: (string | null) *
        states: string array *
        types: string array *
        withLag: bool *
        idleMs: int64

/// The owner of configurations.
[<NoComparison>]
type ConfigOwner =
    | OfTopic of name: string
    | OfBroker of id: int
    /// All brokers of the cluster. A broker's own value takes precedence.
    | OfAllBrokers
    | OfGroup of name: string

/// The tasks of `tansu config`.
[<NoComparison>]
type ConfigTask =
    /// Print configurations. Without names, print those that were set, or with `defaults` all of them.
    | GetConfigs of owner: ConfigOwner * names: string array * defaults: bool * explain: bool
    | SetConfigs of owner: ConfigOwner * changes: ConfigChange array

/// The tasks of `tansu user`.
[<NoComparison>]
type UserTask =
    /// Create a user, or give one a new password. It comes from a file, or for null from standard input.
    | CreateUser of name: string * passwordFile: (string | null)
    | ListUsers
    | DeleteUsers of names: string array

/// An operation on a resource.
[<NoComparison>]
type AclGrant = {
    /// `topic`, `group`, `transactional-id` or `cluster`.
    Kind: string
    /// The name; `*` stands for all names.
    Name: string
    /// The operation, such as `describe-configs`; `any` for permissions that are to be listed or deleted.
    Operation: string
}

/// Permissions: each of the users for each of the operations.
[<NoComparison>]
type AclChoice = {
    /// The users in Kafka's form, such as `User:anna`; empty for any.
    Principals: string array
    Grants: AclGrant array
    /// The addresses of clients; empty for any.
    Hosts: string array
    /// Whether a name stands for all names that begin with it.
    IsPrefixed: bool
    /// Whether the operations are denied instead of allowed.
    IsDenied: bool
}

/// The tasks of `tansu acl`.
[<NoComparison>]
type AclTask =
    | CreateAcls of AclChoice
    | ListAcls of AclChoice
    | DeleteAcls of AclChoice

/// A part of the entity that has quotas.
[<NoComparison; NoEquality>]
type QuotaPart = {
    /// Kafka's name of the type: `user`, `client-id` or `ip`.
    EntityType: string
    /// The name; null for the default of the type.
    EntityName: string | null
}

/// A quota, such as `producer_byte_rate`, with its value.
[<NoComparison; NoEquality>]
type QuotaLimit = { QuotaName: string; Limit: float }

/// The tasks of `tansu quota`.
[<ReferenceEquality>]
type QuotaTask =
    /// List the quotas of the entities that have all these parts.
    | ListQuotas of parts: QuotaPart array
    | SetQuotas of entity: QuotaPart array * limits: QuotaLimit array
    /// Delete quotas of an entity; all of them if no name is given.
    | DeleteQuotas of entity: QuotaPart array * names: string array

/// The tasks of `tansu profile`. Never print one, since it may have secrets.
[<ReferenceEquality>]
type ProfileTask =
    | CreateProfile of name: string * variables: (string * string) array * uses: bool
    | ListProfiles
    | UseProfile of name: string
    | DeleteProfile of name: string

/// The tasks of `tansu transaction`.
[<NoComparison>]
type TransactionTask =
    /// List the transactional ids with one of the states; an empty array admits all.
    | ListTransactionalIds of states: string array
    | AbortTransactions of transactionalIds: string array

/// A schema in a file, for a subject.
[<NoComparison>]
type SchemaFile = {
    SubjectName: string
    SchemaPath: string
    /// AVRO, JSON or PROTOBUF; null to tell by the file's name and content.
    SchemaType: string | null
    /// The name, the subject and the version of each reference; -1 is the latest version.
    SchemaReferences: (string * string * int) array
    Normalizes: bool
}

/// The tasks of `tansu schema`. A version of -1 is the latest.
[<NoComparison>]
type SchemaTask =
    | RegisterSchema of SchemaFile
    | CheckSchema of SchemaFile
    /// List the subjects that fit one of the patterns; all of them if none is given.
    | ListSubjects of patterns: string array
    | ShowVersion of subject: string * version: int
    | ShowSchemaId of id: int
    /// Set and show a subject's level and mode. Null changes nothing, and DEFAULT removes the subject's own value.
    | ConfigureSubject of subject: string * level: (string | null) * mode: (string | null) * isForced: bool
    /// Delete a version of each subject, or for 0 the whole subjects.
    | DeleteSubjects of subjects: string array * version: int * permanently: bool
    /// Copy all subjects to the registry of other settings.
    | MirrorSchemas of target: ClientSettings

/// Another name for a topic. If the old name ends with `*`, the rest of a topic's name replaces `*` in the new one.
[<NoComparison; NoEquality>]
type TopicRenaming = { OldName: string; NewName: string }

/// The settings of `tansu mirror`.
[<ReferenceEquality>]
type MirrorTask = {
    TargetCluster: ClientSettings
    /// The names of the topics, with `*` and `?`; empty for all.
    Patterns: string array
    Renamings: TopicRenaming array
    /// Configurations that the topics get instead of the source's.
    Overrides: ConfigChange array
    /// Whether to go on copying until the user stops the command.
    KeepsFollowing: bool
    /// Whether the target chooses the offsets, even if it could keep them.
    Renumbers: bool
    /// Whether to compare both clusters at the end.
    Checks: bool
    /// Whether to copy the ACLs.
    CopiesAcls: bool
    /// Whether to copy the client quotas.
    CopiesQuotas: bool
    /// Whether to change nothing, and only show the plan.
    OnlyPlans: bool
} with

    /// The name of a topic at the target, by the first renaming that fits.
    member this.TargetNameOf(topic: string) =
        this.Renamings
        |> Array.tryPick (fun renaming ->
            let prefix = renaming.OldName.TrimEnd '*'

            if
                topic = prefix
                || (prefix <> renaming.OldName
                    && topic.StartsWith(prefix, System.StringComparison.Ordinal))
            then
                Some(renaming.NewName.Replace("*", topic.Substring prefix.Length))
            else
                None)
        |> Option.defaultValue topic

/// A task for a running cluster.
[<NoComparison>]
type ClientTask =
    | ShowCluster
    /// Show the cluster, and fail if it has a problem.
    | CheckCluster
    /// Raise the cluster's format level to the highest that its brokers have.
    | UpgradeCluster of dryRun: bool * force: bool
    /// Give the cluster this many more shards.
    | AddShards of count: int * dryRun: bool
    /// Show the table that a topic would have with these configurations.
    | ShowPreview of topic: string * configs: ConfigChange[] * rows: int
    /// Show the newest administrative changes that contain all these words.
    | ShowAudit of words: string[] * count: int
    /// Show the tables of these topics, or of all.
    | ShowTables of topics: string[]
    | OnTopics of TopicTask
    | OnGroups of GroupTask
    | OnTransactions of TransactionTask
    | OnConfigs of ConfigTask
    | OnUsers of UserTask
    | OnAcls of AclTask
    | OnQuotas of QuotaTask
    /// Manage the profiles in the user's folder. No cluster is asked.
    | OnProfiles of folder: string * task: ProfileTask
    /// Print the names of the groups or topics that begin with a text, for a shell.
    | CompleteNames of ofGroups: bool * start: string
    | OnSchemas of SchemaTask
    | ProduceRecords of ProduceTask
    | ConsumeRecords of ConsumeTask
    | ResendRecords of ResendTask
    /// Print the latest value of a key, as `printing` would.
    | GetKey of key: KeyTask * printing: ConsumeTask
    | DeleteKeys of keys: KeyTask * ifExists: bool
    | Measure of PerfTask
    /// Erase the bytes of deleted records from the store.
    | EraseDeleted
    /// Copy topics and groups to another cluster.
    | MirrorTo of MirrorTask
    /// Print a log of the store, which a broker of Tansu reads.
    | DumpThroughBroker of DumpTask
    | OnHistory of HistoryTask
    /// Show the tables of these topics, or of all, and fail if one has a problem.
    | CheckTables of topics: string[]
    | AskAllBrokers of SurveyTask
    /// Show how the cluster differs from a file, and with `execute` apply the differences.
    | ApplyFile of path: string * execute: bool
    /// Print the topics that match these patterns as a file; without patterns all topics, ACLs and quotas.
    | ExportFile of patterns: string[]
