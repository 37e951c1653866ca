namespace Tansu.CommandLine

/// A flag or argument of a command.
type internal ClientFlag = {
    /// The flag, such as `--partitions`; empty for an argument without a flag.
    Flag: string
    /// The name of the value, such as `count`; empty for a switch.
    Value: string
    /// The purpose, for the help.
    Purpose: string
}

/// A command for a cluster.
type internal ClientCommand = {
    /// The name of one or two words, such as `topic create`.
    Name: string
    /// The purpose, in one sentence.
    Purpose: string
    /// The flags, in the order of the help.
    Flags: ClientFlag list
}

/// The commands that write, read and measure records, and `dump`.
module internal RecordCommands =
    let private flag name value purpose : ClientFlag = { Flag = name; Value = value; Purpose = purpose }

    let private command name purpose flags : ClientCommand = { Name = name; Purpose = purpose; Flags = flags }

    /// The flag for the schema registry. `fallback` says what applies without it.
    let registry (fallback: string) =
        flag
            "--registry"
            "url"
            $"The schema registry: Tansu's, or any with Confluent's API. The variables SCHEMA_REGISTRY_USER, SCHEMA_REGISTRY_PASSWORD, SCHEMA_REGISTRY_TOKEN and SCHEMA_REGISTRY_CA secure the connection. [environment: SCHEMA_REGISTRY_URL; default: {fallback}]"

    let private compression =
        flag
            "--compression"
            "codec"
            "The compression of batches: none, gzip, snappy, lz4 or zstd. Alias: --codec. [default: none]"

    let private acks =
        flag
            "--acks"
            "replicas"
            "The producer's acks: all, 1 or 0. With all, the producer is idempotent. [default: all]"

    let private batching = [
        flag
            "--batch-bytes"
            "bytes"
            "The size at which a batch is sent, as the producer's batch.size. [default: 131072]"
        flag
            "--linger-ms"
            "milliseconds"
            "How long a batch waits for more records, as the producer's linger.ms. [default: 5]"
    ]

    let private isolation fallback =
        flag
            "--isolation"
            "level"
            $"The isolation level: read_committed, or read_uncommitted to also read open and aborted transactions. [default: {fallback}]"

    let private topic =
        flag "--topic" "name" "The topic, as a flag instead of an argument. Alias: -t."

    let private topics = [
        flag "" "topic" "The topic; may be repeated."
        topic
        flag
            "--from-beginning"
            ""
            "Start at the earliest offset, which is the default. With --group, committed offsets take precedence."
    ]

    let private filters = [
        flag "--key" "text" "Only records with exactly this key. Alias: -k."
        flag "--search" "text" "Only records whose key, value or headers contain this text, in any case."
        flag
            "--where"
            "condition"
            "Only records with such a field: status=FAILED, 'item.count>2', key.id!=7 or header.source=web. \
             Keys and values are decoded by their schemas. May be repeated, and all must hold."
    ]

    let private partitions =
        flag "--partition" "number" "The partition; accepts a comma-separated list. Alias: -p. [default: all]"

    let private partitioner =
        flag
            "--partitioner"
            "hash"
            "The hash of keys: murmur2 (Java), crc32 (librdkafka) or fnv1a (Sarama). \
             [default: murmur2, unless the topic's records contradict it]"

    let private cat = [
        command "cat produce" "Produce a record for each line of standard input, or one for a whole file." [
            flag "" "topic" "The topic. The broker creates it if auto.create.topics.enable is true."
            topic
            flag
                "--key-separator"
                "text"
                "The text between the key and the value of a line. \\t means a tab, and a single space means any run of spaces and tabs. Alias: -K."
            flag "--key" "text" "The key of every record. Alias: -k."
            flag "--header" "name=value" "A header of every record, also as name:value; may be repeated. Alias: -H."
            flag
                "--whole-file"
                "path"
                "Produce one record whose value is this file, byte for byte. Use - for all of standard input."
            flag
                "--partition"
                "number"
                "The partition. Alias: -p. [default: by the hash of the key; round robin for records without a key]"
            partitioner
            flag
                "--null-value"
                "text"
                "A key or value equal to this text is sent as null. A null value is a tombstone in a compacted topic."
            flag
                "--format"
                "format"
                "text or json. With json, each line is an object with key or keyBase64, value or valueBase64, headers, partition and timestamp, as 'cat consume' or 'kcat -J' prints it. [default: text]"
            flag "--json" "" "The same as --format json."
            flag
                "--value-subject"
                "subject"
                "Each value is JSON, and is serialized with the latest schema of this subject, such as orders-value."
            flag "--key-subject" "subject" "Like --value-subject, for keys."
            registry "http://localhost:8081"
            flag
                "--keep-partitions"
                ""
                "With JSON input, write each record to the partition in its 'partition' field, regardless of its key."
            flag
                "--raw"
                ""
                "Send the input unchanged: keep byte-order marks and \\r, and do not convert UTF-16 or timestamps."
            flag
                "--only-lines"
                "numbers"
                "Produce only these lines of the input, such as 3,7-9,120-. A failed run prints the lines to retry in this form."
            compression
            acks
            yield! batching
            flag
                "--transactional-id"
                "name"
                "Produce all records in one transaction, which is committed only if all were written."
        ]
        command
            "cat consume"
            "Consume records and print them to standard output, in offset order within each partition."
            [
                yield! topics
                flag
                    "--from"
                    "position"
                    "Where to start: beginning, end, an offset, -N for the last N of each partition, a time such as 2026-01-31T12:00:00Z, -1h for an hour ago, or @seconds or @milliseconds since 1970. With --group, committed offsets take precedence. Alias: -o. [default: beginning]"
                flag
                    "--until"
                    "position"
                    "Stop before this position, which has the same format as --from. Reading never continues past the \
                     end offsets from when the command started. [default: end]"
                flag "--follow" "" "Do not stop at the end, but wait for new records."
                flag "--count" "records" "Stop after this many records. Alias: -n."
                partitions
                yield! filters
                flag "--group" "name" "Consume as a member of this consumer group, and commit offsets. Alias: -g."
                isolation "read_committed"
                flag
                    "--format"
                    "format"
                    "json for one object per line, or a template with %k key, %v or %s value, %K and %S their lengths, %t topic, %p partition, %o offset, %T timestamp, %h headers, %% percent, \\n \\t \\xNN characters. No newline is added to a template. [default: the value and a newline]"
                flag "--json" "" "The same as --format json."
                flag "--fields" "paths" "Print a table of these fields, such as offset,key,status,item.count."
                flag "--csv" "" "Print the --fields as CSV, or else each record's position, time, key and value."
                flag "--details" "" "Print each record's position, time, key, headers and value on separate lines."
                flag "--key-separator" "text" "Print the key and this text before each value. Alias: -K."
                flag "--null-value" "text" "The text to print for a null key or value. [default: nothing]"
                flag "--decode" "" "Deserialize keys and values that have a schema, and print them as JSON."
                flag "--readable" "" "Like --decode, with human-readable decimals, dates, times and UUIDs."
                registry "http://localhost:8081"
            ]
        command "cat resend" "Resend records, such as dead letters, with the same bytes and a new timestamp." [
            flag "" "topic" "The topic to read. Its records are not deleted."
            flag
                "--to"
                "topic"
                "The target topic, which must exist. [default: the original topic in each dead letter's headers]"
            partitioner
            flag "--from" "position" "Where to start, as for 'cat consume'. Alias: -o. [default: beginning]"
            flag "--until" "position" "Stop before this position. [default: the end offsets when the command starts]"
            flag "--count" "records" "Resend at most this many records, one partition after another. Alias: -n."
            partitions
            yield! filters
            flag "--readable" "" "Apply --key and --search to keys and values as 'cat consume --readable' prints them."
            registry "http://localhost:8081"
            flag
                "--resume"
                "offsets"
                "Read only these offsets, such as 0:120-499,1:0-7. An interrupted run prints them."
            flag "--skip-rejected" "" "List all records that cannot be resent and continue, instead of stopping."
            flag "--execute" "" "Resend the records. Without this flag the command only shows a preview."
            flag "--json" "" "Print one JSON document instead of tables."
        ]
    ]

    let private load = [
        flag "--records" "count" "The number of records. Alias: -n."
        flag "--duration" "seconds" "How long to run, in seconds."
    ]

    let private creating = [
        flag "--create" "" "Create the topic if it does not exist."
        flag "--partitions" "count" "The number of partitions for --create. [default: the broker's num.partitions]"
    ]

    let private json = flag "--json" "" "Print the summary as one JSON document."

    let private rate =
        flag "--throughput" "records" "Throttle to this many records per second in total. [default: no limit]"

    let private size fallback =
        flag "--record-size" "bytes" $"The length of each value, in bytes. [default: {fallback}]"

    let private perf = [
        command "perf produce" "Measure producer throughput and latency." [
            flag "" "topic" "The topic."
            topic
            yield! load
            size 100
            flag "--producers" "count" "The number of concurrent producers, each with its own connection. [default: 1]"
            rate
            flag
                "--target-mb"
                "megabytes"
                "Throttle to this many MB (million bytes) per second, instead of --throughput."
            compression
            acks
            yield! batching
            flag "--in-flight" "batches" "The maximum number of unacknowledged batches of each producer. [default: 5]"
            flag "--transaction-records" "count" "Produce in transactions of this many records."
            yield! creating
            json
        ]
        command "perf consume" "Measure consumer throughput, from the earliest offsets." [
            yield! topics
            flag "--group" "name" "Start at the committed offsets of this group, and commit at the end. Alias: -g."
            yield! load
            flag
                "--consumers"
                "count"
                "The number of concurrent consumers, which divide the partitions among them. [default: 1]"
            isolation "read_uncommitted"
            json
        ]
        command "perf latency" "Measure the end-to-end latency of single records, from producer to consumer." [
            flag "" "topic" "The topic."
            topic
            yield! load
            size 100
            rate
            compression
            yield! creating
            json
        ]
    ]

    /// The commands that need a cluster.
    let all = cat @ perf

    /// The command that prints the content of a store.
    let dump =
        command
            "dump"
            "Print the entries or snapshots of a log in the store, for troubleshooting. The store is not modified."
            [
                flag
                    "--storage-engine"
                    "url"
                    $"The store, which can also be given as an argument. A file:// store can be opened only while no broker runs on it. [environment: {BrokerFlags.StorageEngine.Variable}; default: {BrokerFlags.StorageEngine.DefaultText}]"
                flag
                    "--log"
                    "name"
                    "The log: catalog (the metadata log), schemas, or shard-0, shard-1 and so on. [default: catalog]"
                flag "--from" "number" "The number of the first entry to print. [default: the oldest]"
                flag "--count" "entries" "The maximum number of entries to print. [default: all]"
                flag "--snapshots" "" "Print the snapshots instead: number, time, size and a summary of the contents."
                flag "--json" "" "Print one JSON object per line."
            ]

    /// The command that finds damage in a store.
    let check =
        command
            "check"
            "Scan a whole store for corrupt or missing data. Brokers can keep running. The exit code is 1 if a \
             problem is found."
            [
                flag
                    "--storage-engine"
                    "url"
                    $"The store, which can also be given as an argument. [environment: {BrokerFlags.StorageEngine.Variable}; default: {BrokerFlags.StorageEngine.DefaultText}]"
                flag
                    "--data-store"
                    "url"
                    $"The data store, if the cluster has one. [environment: {BrokerFlags.DataStore.Variable}]"
                flag
                    "--repair"
                    ""
                    "After confirmation, restore data from the paired standby or primary store, and discard \
                     unrecoverable data. Stop the broker of a file:// store first."
                flag "--from" "url" "Also repair from this backup or standby."
                flag "--accept-loss" "" "Discard data even if another copy is unreachable or may still have it."
                flag "--execute" "" "Repair without asking."
                flag "--json" "" "Print one JSON document."
            ]
