/// Declares `tansu perf`.
module internal Tansu.CommandLine.PerfCommands

open System
open System.Globalization
open Tansu.CommandLine.RecordFlags

let private aboveZero placeholder =
    Kind.make placeholder (fun text ->
        match Double.TryParse(text, NumberStyles.Float, CultureInfo.InvariantCulture) with
        | true, value when value > 0.0 && Double.IsFinite value -> Ok value
        | _ -> Error "a number above 0")

/// Seconds, or a time with a unit, in milliseconds.
let private runTime =
    Kind.make "seconds" (fun text ->
        match Units.tryTime text with
        | Some durationMs when durationMs > 0L -> Ok(min durationMs 1_000_000_000_000L)
        | _ ->
            (aboveZero "seconds").Read text
            |> Result.map (fun seconds -> int64 (min seconds 1e9 * 1000.0)))

let private upTo1000 placeholder = number placeholder 1 1000

let private measure (kind: PerfKind) name purpose =
    let produces, consumes = kind = PerfProduce, kind = PerfConsume
    let writes = not consumes

    command name purpose {
        let! topics = if consumes then topics else topic "The topic."
        and! _ = fromBeginning |> onlyIf consumes
        and! group =
            flag "--group" "name" "Start at the committed offsets of this group, and commit at the end. Alias: -g."
            |> onlyIf consumes
        and! records = typed "--records" (atLeast "count" 1L) "The number of records. Alias: -n."
        and! duration = typed "--duration" runTime "How long to run, in seconds."
        and! size =
            defaulted "--record-size" size "100" "The length of each value, in bytes."
            |> onlyIf writes
        and! producers =
            defaulted "--producers" (upTo1000 "count") "1"
            <| "The number of concurrent producers, each with its own connection."
            |> onlyIf produces
        and! rate =
            typed "--throughput" (aboveZero "records")
            <| "Throttle to this many records per second in total. [default: no limit]"
            |> onlyIf writes
        and! megabytes =
            typed "--target-mb" (aboveZero "megabytes")
            <| "Throttle to this many MB (million bytes) per second, instead of --throughput."
            |> onlyIf produces
        and! compression = compression |> onlyIf writes
        and! acks = acks |> onlyIf produces
        and! batchBytes = batchBytes |> onlyIf produces
        and! linger = linger |> onlyIf produces
        and! inFlight =
            defaulted "--in-flight" (upTo1000 "batches") "5"
            <| "The maximum number of unacknowledged batches of each producer."
            |> onlyIf produces
        and! transactionRecords =
            typed "--transaction-records" (atLeast "count" 1L) "Produce in transactions of this many records."
            |> onlyIf produces
        and! create = switch "--create" "Create the topic if it does not exist." |> onlyIf writes
        and! partitions =
            typed "--partitions" (positive "count")
            <| "The number of partitions for --create. [default: the broker's num.partitions]"
            |> onlyIf writes
        and! consumers =
            defaulted "--consumers" (upTo1000 "count") "1"
            <| "The number of concurrent consumers, which divide the partitions among them."
            |> onlyIf consumes
        and! isolation = isolation "read_uncommitted" |> onlyIf consumes
        and! _ = jsonFor "Print the summary as one JSON document."
        let recordSize = size.Value
        exclusive rate megabytes
        let acks, transactionRecords = acks.Value, transactionRecords.Or 0L

        if acks >= 0 && transactionRecords > 0L then
            refuse "--transaction-records needs --acks all"

        if inFlight.Value > 5 && acks < 0 then
            refuse "--in-flight: with --acks all at most 5 batches can be in flight"

        let fallbackRecords =
            match kind with
            | PerfLatency -> 1000L
            | PerfProduce when not duration.IsGiven -> 1000000L
            | _ -> -1L

        let topics = named "topic" (topicNames topics)

        return
            Measure {
                Kind = kind
                Topics = if consumes then topics else [| theOnly "topic" topics |]
                Group = orNull group
                Creates = create.IsGiven
                Partitions = partitions.Or -1
                Records = records.Or fallbackRecords
                DurationMs = duration.Or -1L
                RecordSize = recordSize
                Clients = if produces then producers.Value else consumers.Value
                RecordsPerSecond = rate.Or(megabytes.Or 0.0 * 1e6 / float recordSize)
                Compression = compression.Value
                Acks = acks
                BatchBytes = batchBytes.Value
                LingerMs = linger.Value
                InFlight = inFlight.Value
                TransactionRecords = transactionRecords
                IsReadCommitted = isolation.Value
            }
    }

let all = [
    measure PerfProduce "perf produce" "Measure producer throughput and latency."
    measure PerfConsume "perf consume" "Measure consumer throughput, from the earliest offsets."
    measure PerfLatency "perf latency" "Measure the end-to-end latency of single records, from producer to consumer."
]
