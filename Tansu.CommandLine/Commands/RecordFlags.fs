/// Declares the flags that `tansu cat` and `tansu perf` share.
module internal Tansu.CommandLine.RecordFlags

open Tansu.CommandLine.Connection

/// Declares a command for a cluster that has a `--json` of its own.
let command name purpose =
    let common = servers.Declared @ properties.Declared @ timeout.Declared @ profile.Declared
    CommandBuilder(name, purpose, common, useCluster)

/// A size of a batch or a record.
let size = Kind.bytes 1L (64L * 1024L * 1024L) |> Kind.map int

/// Splits lists of topics. Kafka allows no comma in the name of a topic.
let topicNames (texts: string array) = Given("", List.ofArray texts, Ok).Items

/// The topic as an argument or a flag. Binds the texts for `topicNames`.
let topic purpose =
    flags {
        let! names = argument "topic" purpose
        and! flagged = flag "--topic" "name" "The topic, as a flag instead of an argument. Alias: -t."
        return Array.append names flagged.All
    }

let topics = topic "The topic; may be repeated."

let fromBeginning =
    switch "--from-beginning"
    <| "Start at the earliest offset, which is the default. With --group, committed offsets take precedence."

let compression =
    defaulted "--compression" (oneOf "codec" [ "none"; "gzip"; "snappy"; "lz4"; "zstd" ]) "none"
    <| "The compression of batches: none, gzip, snappy, lz4 or zstd. Alias: --codec."

let acks =
    let replicas =
        oneOf "replicas" [ "0"; "1"; "all"; "-1" ]
        |> Kind.map (fun text -> if text = "all" then -1 else int text)

    defaulted "--acks" replicas "all" "The producer's acks: all, 1 or 0. With all, the producer is idempotent."

let batchBytes =
    defaulted "--batch-bytes" size "131072" "The size at which a batch is sent, as the producer's batch.size."

let linger =
    defaulted "--linger-ms" (milliseconds 0 600000) "5"
    <| "How long a batch waits for more records, as the producer's linger.ms."

/// Binds whether only committed records are read.
let isolation fallback =
    let level = oneOf "level" [ "read_committed"; "read_uncommitted" ]

    defaulted "--isolation" (Kind.map ((=) "read_committed") level) fallback
    <| "The isolation level: read_committed, or read_uncommitted to also read open and aborted transactions."
