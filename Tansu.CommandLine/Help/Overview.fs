/// The commands as `tansu --help` lists them.
module internal Tansu.CommandLine.Overview

/// The headings with their commands and summaries. A line must fit 80 columns, and a test finds a missing command.
let sections () = [
    "Brokers and cluster",
    [
        "broker", "Run a broker (the default command)"
        "cluster", "Show brokers, versions, storage and problems"
        "cluster upgrade", "Raise the storage format level"
        "cluster add-shards", "Add shards for new topics and partitions"
        "config get", "Show topic, broker or group configs"
        "config set", "Change configs, such as retention"
        "apply", "Create or update topics, ACLs and quotas from a file"
        "export", "Print topics, ACLs and quotas as a file for apply"
        "mirror", "Migrate topics and offsets from or to Kafka"
    ]
    "Topics and records",
    [
        "topic list", "List topics"
        "topic describe", "Show partitions, offsets and configs"
        "topic create", "Create topics"
        "topic alter", "Add partitions or change configs"
        "topic delete", "Delete topics"
        "topic delete-records", "Delete old records, or empty a topic"
        "cat produce", "Produce records from standard input"
        "cat consume", "Consume and print records"
        "cat get", "Print the latest value of a key"
        "cat delete", "Delete keys of a compacted topic"
        "cat resend", "Resend dead letters or other records to a topic"
    ]
    "Consumer groups and transactions",
    [
        "group list", "List groups"
        "group describe", "Show members, committed offsets and lag"
        "group reset-offsets", "Reset offsets to replay or skip records"
        "group delete", "Delete groups"
        "group delete-offsets", "Delete a group's committed offsets"
        "transaction list", "List transactions and their age"
        "transaction abort", "Abort hanging transactions"
    ]
    "Schemas and tables",
    [
        "schema list", "List subjects"
        "schema show", "Print a schema"
        "schema check", "Test a schema for compatibility"
        "schema register", "Register a schema"
        "schema config", "Show or set a subject's compatibility and mode"
        "schema delete", "Delete subjects or versions"
        "lake status", "Show the state of Iceberg and Delta tables"
        "lake preview", "Preview a topic as a table"
    ]
    "Security",
    [
        "user list", "List SASL users"
        "user create", "Create a user or change a password"
        "user delete", "Delete users"
        "acl list", "List ACLs"
        "acl create", "Grant or deny permissions"
        "acl delete", "Delete ACLs"
        "quota list", "List client quotas"
        "quota set", "Limit the rate of a user, client or IP address"
        "quota delete", "Delete quotas"
        "audit", "Show who changed what, and when"
        "erase", "Erase deleted records from storage now"
    ]
    "Monitoring",
    [
        "health", "Check whether this container's broker is ready"
        "top", "Show the busiest clients, users and topics"
        "connections", "List client connections"
        "connections close", "Close a client connection"
        "cost", "Estimate the monthly storage and request cost"
        "support-bundle", "Collect diagnostics for a bug report"
    ]
    "Backup and point-in-time recovery",
    [
        "backup", "Back up a cluster to another store"
        "restore", "Restore a cluster from a backup or a point in time"
        "topic undelete", "Recover a deleted topic"
        "topic restore", "Restore a topic as of a point in time"
        "cluster set-history", "Set the recovery window"
        "fork", "Clone a cluster without copying its records"
        "fork list", "List forks"
        "fork release", "Release a fork"
    ]
    "Disaster recovery",
    [
        "standby status", "Show the standby's replication lag"
        "standby drill", "Verify that a failover would work"
        "standby switch", "Switch over to the standby without data loss"
        "promote", "Fail over to the standby"
        "standby lost", "List the records lost in a failover"
        "standby detach", "Remove the standby"
    ]
    "Storage and benchmarks",
    [
        "verify-store", "Test whether a store is safe for Tansu"
        "check", "Find and repair corruption"
        "dump", "Print a store's log entries for debugging"
        "perf produce", "Measure producer throughput and latency"
        "perf consume", "Measure consumer throughput"
        "perf latency", "Measure end-to-end latency"
    ]
    "Command line",
    [
        "profile list", "List saved connections"
        "profile create", "Save a connection under a name"
        "profile use", "Select the default connection"
        "profile delete", "Delete a saved connection"
        "completion", "Print a shell completion script"
        "version", "Print the version, commit and OpenSSL version"
    ]
]
