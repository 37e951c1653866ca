namespace Tansu.Tool.KafkaTools;

/// <summary>The <c>--help</c> of the front ends.</summary>
internal static class ToolHelp
{
    private const string Cluster = "--bootstrap-server HOST:PORT [--command-config FILE]";

    /// <summary>The arguments that a tool supports; null for a tool without a front end.</summary>
    public static string? UsageOf(string tool) => tool switch
    {
        "kafka-topics" => $"""
            {Cluster} ACTION

              --list      [--topic REGEX] [--exclude-internal]
              --create    --topic NAME [--partitions N] [--replication-factor N]
                          [--config NAME=VALUE]... [--if-not-exists]
              --describe  [--topic REGEX] [--exclude-internal] [--topics-with-overrides]
                          [--under-replicated-partitions] [--unavailable-partitions]
                          [--under-min-isr-partitions] [--at-min-isr-partitions]
              --alter     --topic REGEX --partitions N [--if-exists]
              --delete    --topic REGEX [--if-exists]
            """,
        "kafka-configs" => $"""
            {Cluster} ACTION ENTITY

              --describe  [--all]
              --alter     [--add-config NAME=VALUE,...] [--delete-config NAME,...]

            ENTITY  --topic NAME | --broker ID | --broker-defaults | --user NAME
                    | --entity-type topics|brokers|users [--entity-name NAME | --entity-default]

            Set a user's password with --add-config 'SCRAM-SHA-512=[password=...]'.
            """,
        "kafka-consumer-groups" => $"""
            {Cluster} [--timeout MS] ACTION

              --list            [--state [STATE,...]] [--type [classic|consumer]]
              --describe        GROUPS [--offsets | --members | --state] [--verbose]
              --reset-offsets   GROUPS TOPICS TARGET [--dry-run | --execute] [--export]
              --reset-offsets   GROUPS --from-file CSV [--dry-run | --execute]
              --delete          GROUPS
              --delete-offsets  --group NAME --topic NAME[:0,1]...

            GROUPS  --group NAME... | --all-groups
            TOPICS  --topic NAME[:0,1]... | --all-topics
            TARGET  --to-earliest | --to-latest | --to-current | --to-offset N | --shift-by N
                    | --to-datetime 2026-01-31T12:00:00.000 | --by-duration PT1H30M
            """,
        "kafka-acls" => $"""
            {Cluster} ACTION

              --list    [RESOURCES] [--principal User:NAME]
              --add     RESOURCES PRINCIPALS [OPERATIONS]
              --remove  RESOURCES [PRINCIPALS [OPERATIONS]] [--force]

            RESOURCES   --topic NAME, --group NAME, --cluster, --transactional-id ID,
                        --delegation-token ID, --user-principal User:NAME
                        [--resource-pattern-type literal|prefixed|any|match]
            PRINCIPALS  --allow-principal User:NAME [--allow-host IP],
                        --deny-principal User:NAME [--deny-host IP]
            OPERATIONS  --operation NAME... (default: All), or --producer [--idempotent], --consumer
            """,
        "kafka-get-offsets" => $"""
            {Cluster} [OPTIONS]

              --topic REGEX [--partitions 0,1]    Select partitions (default: all)
              --topic-partitions REGEX[:0-3],...  The same with ranges, which exclude their end
              --exclude-internal-topics           Omit internal topics
              --time TIME                         latest (default), earliest, max-timestamp,
                                                  or milliseconds since 1970
            """,
        "kafka-console-producer" => $"""
            {Cluster} --topic NAME [OPTIONS]

              --compression-codec CODEC      none, gzip, snappy, lz4 or zstd
              --request-required-acks ACKS   0, 1 or all
              --reader-property NAME=VALUE   Also --property: parse.key, key.separator, null.marker
              --command-property NAME=VALUE  Also --producer-property: acks, compression.type,
                                             client.id, security.*, ssl.*, sasl.*
            """,
        "kafka-console-consumer" => $"""
            {Cluster} --topic NAME [OPTIONS]

              --include REGEX                  Also --whitelist: read all matching topics instead
              --from-beginning                 Start at the first record, unless the group has offsets
              --group NAME                     Join a group, and commit offsets
              --partition N [--offset OFFSET]  Read one partition, from a number, earliest or latest
              --max-messages N                 Exit after N records
              --timeout-ms MS                  Exit if no record arrives for this long
              --isolation-level LEVEL          read_uncommitted (default) or read_committed
              --key-deserializer CLASS         Kafka's deserializer for String, Short, Integer, Long,
              --value-deserializer CLASS       Float, Double, Boolean, UUID, Bytes or ByteArray
              --formatter-property NAME=VALUE  Also --property: print.timestamp, print.partition,
                                               print.offset, print.headers, print.key, print.value,
                                               key.separator, line.separator, headers.separator,
                                               null.literal, key.deserializer, value.deserializer,
                                               headers.deserializer
              --command-property NAME=VALUE    Also --consumer-property: group.id, auto.offset.reset,
                                               enable.auto.commit, isolation.level, client.id,
                                               security.*, ssl.*, sasl.*
            """,
        "kafka-broker-api-versions" => Cluster,
        "kafka-cluster" => $"cluster-id {Cluster}",
        "kafka-storage" => "random-uuid | format [--add-scram 'SCRAM-SHA-512=[name=NAME,password=...]']...",
        "cub" => "kafka-ready -b HOST:PORT [-c FILE] BROKERS SECONDS",
        _ => null,
    };
}
