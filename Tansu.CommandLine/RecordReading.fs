namespace Tansu.CommandLine

open System
open System.Globalization
open System.Text
open Tansu.CommandLine.ClientReading

/// Turns the arguments of `tansu cat`, `tansu perf` and `tansu dump` into a task.
module internal RecordReading =
    let private mostBatchBytes = 64 * 1024 * 1024

    let private text flag typed : string | null = one flag typed |> Option.toObj

    let private oneOf flag (allowed: string list) fallback typed =
        match one flag typed with
        | None -> fallback
        | Some value when List.contains value allowed -> value
        | Some value ->
            let words = String.concat ", " allowed
            refuse $"{flag}: '{value}' is not allowed: expected one of {words}"

    let private number64 flag lowest fallback typed =
        let read (text: string) =
            match Int64.TryParse(text, NumberStyles.AllowLeadingSign, CultureInfo.InvariantCulture) with
            | true, value when value >= lowest -> Ok value
            | _ -> Error $"a whole number of at least {lowest}"

        one flag typed |> Option.map (valued flag read) |> Option.defaultValue fallback

    let private positive flag fallback typed =
        let read (text: string) =
            match Double.TryParse(text, NumberStyles.Float, CultureInfo.InvariantCulture) with
            | true, value when value > 0.0 && Double.IsFinite value -> Ok value
            | _ -> Error "a number above 0"

        one flag typed |> Option.map (valued flag read) |> Option.defaultValue fallback

    /// Replaces the escapes \n, \r, \t, \0, \\ and \xNN. Any other text stays.
    let unescape (text: string) =
        let result = StringBuilder()
        let mutable position = 0

        while position < text.Length do
            let next =
                if position + 1 < text.Length then
                    text[position + 1]
                else
                    ' '

            let hex =
                if text[position] = '\\' && next = 'x' && position + 3 < text.Length then
                    match
                        Byte.TryParse(
                            text.Substring(position + 2, 2),
                            NumberStyles.AllowHexSpecifier,
                            CultureInfo.InvariantCulture
                        )
                    with
                    | true, value when value < 128uy -> Some(char value)
                    | _ -> None
                else
                    None

            match text[position], next, hex with
            | '\\', _, Some value ->
                result.Append value |> ignore
                position <- position + 4
            | '\\', ('n' | 'r' | 't' | '0' | '\\' as letter), _ ->
                let value =
                    match letter with
                    | 'n' -> '\n'
                    | 'r' -> '\r'
                    | 't' -> '\t'
                    | '0' -> '\000'
                    | other -> other

                result.Append value |> ignore
                position <- position + 2
            | other, _, _ ->
                result.Append other |> ignore
                position <- position + 1

        result.ToString()

    let private acks typed =
        match oneOf "--acks" [ "0"; "1"; "all"; "-1" ] "all" typed with
        | "0" -> 0
        | "1" -> 1
        | _ -> -1

    let private compression =
        oneOf "--compression" [ "none"; "gzip"; "snappy"; "lz4"; "zstd" ] "none"

    // The longer names are those of librdkafka's setting.
    let private partitioner (others: string list) typed : string | null =
        match one "--partitioner" typed with
        | None -> null
        | Some "murmur2_random" -> "murmur2"
        | Some("consistent" | "consistent_random") -> "crc32"
        | Some "fnv1a_random" -> "fnv1a"
        | Some name -> oneOf "--partitioner" ([ "murmur2"; "crc32"; "fnv1a" ] @ others) name typed

    let private batchBytes fallback =
        size "--batch-bytes" 1 mostBatchBytes fallback

    let private isReadCommitted fallback typed =
        oneOf "--isolation" [ "read_committed"; "read_uncommitted" ] fallback typed = "read_committed"

    let private header (text: string) : RecordHeaderText =
        match HeaderText.split text with
        | Some(name, value) -> { Name = name; Value = value }
        | None -> refuse $"--header: '{text}' is not allowed: expected name=value"

    let private listed (texts: string list) =
        texts
        |> List.collect (fun text -> List.ofArray (text.Split(',', StringSplitOptions.TrimEntries)))

    // Kafka allows no comma in the name of a topic.
    let private topics typed =
        match listed (all "" typed @ all "--topic" typed) with
        | [] -> refuse "no topic specified"
        | names -> names |> List.distinct |> Array.ofList

    let private topic typed =
        match topics typed with
        | [| name |] -> name
        | _ -> refuse "only one topic may be specified"

    let private lineRange (text: string) : LineRange =
        let first, last =
            match text.Split '-' with
            | [| first; "" |] -> first, Ok Int64.MaxValue
            | [| first; last |] -> first, wholeNumber64 last
            | _ -> text, wholeNumber64 text

        match wholeNumber64 first, last with
        | Ok first, Ok last when 1L <= first && first <= last -> { First = first; Last = last }
        | _ -> refuse $"--only-lines: '{text}' is not allowed: expected line numbers such as 3,7-9,120-"

    let private produce typed : ProduceTask =
        let isJson = has "--json" typed || one "--format" typed = Some "json"

        match one "--format" typed with
        | None
        | Some "json"
        | Some "text" -> ()
        | Some other ->
            refuse $"--format: '{other}' is not allowed: expected text or json. For keys, use --key-separator"

        match one "--whole-file" typed with
        | Some "" -> refuse "--whole-file needs a path, or - for standard input"
        | Some _ when isJson || has "--key-separator" typed || has "--only-lines" typed ->
            refuse "--whole-file cannot be combined with --json, --key-separator or --only-lines, which apply to lines"
        | _ -> ()

        if (all "" typed @ all "--topic" typed |> List.distinct).Length > 1 then
            refuse "only one topic may be specified. To produce a file, use --whole-file FILE, or < FILE for its lines"

        if
            isJson
            && (has "--key-separator" typed || has "--key" typed || has "--null-value" typed)
        then
            refuse "--key, --key-separator and --null-value apply only to text input"

        if has "--key-separator" typed && has "--key" typed then
            refuse "--key and --key-separator are mutually exclusive"

        if has "--partition" typed && has "--partitioner" typed then
            refuse "--partition and --partitioner are mutually exclusive"

        if has "--keep-partitions" typed && not isJson then
            refuse "--keep-partitions needs --json"

        if one "--key-separator" typed = Some "" then
            refuse "--key-separator must not be empty"

        if
            has "--registry" typed
            && not (has "--value-subject" typed || has "--key-subject" typed)
        then
            refuse "--registry needs --value-subject or --key-subject"

        let acks = acks typed

        if acks >= 0 && has "--transactional-id" typed then
            refuse "--transactional-id needs --acks all"

        {
            Topic = topic typed
            Partition = number "--partition" 0 Int32.MaxValue -1 typed
            Partitioner = partitioner [ "kcat" ] typed
            Key = text "--key" typed
            KeySeparator = one "--key-separator" typed |> Option.map unescape |> Option.toObj
            Headers = all "--header" typed |> List.map header |> Array.ofList
            NullValue = text "--null-value" typed
            IsJson = isJson
            KeySubject = text "--key-subject" typed
            ValueSubject = text "--value-subject" typed
            IsRaw = has "--raw" typed
            KeepsPartitions = has "--keep-partitions" typed
            WholeFile = text "--whole-file" typed
            Lines =
                match listed (all "--only-lines" typed) with
                | [] -> [| { First = 1L; Last = Int64.MaxValue } |]
                | ranges -> ranges |> List.map lineRange |> Array.ofList
            Compression = compression typed
            Acks = acks
            BatchBytes = batchBytes 131072 typed
            LingerMs = milliseconds "--linger-ms" 0 600000 5 typed
            TransactionalId = text "--transactional-id" typed
        }

    let private start (text: string) : Result<StartPosition, string> =
        match text, wholeNumber64 text with
        | ("beginning" | "start" | "earliest" | "oldest"), _ -> Ok FromBeginning
        | ("end" | "latest" | "newest"), _ -> Ok FromEnd
        | _, Ok offset when offset >= 0L -> Ok(FromOffset offset)
        | _, Ok last when last > Int64.MinValue -> Ok(FromLast -last)
        | _ ->
            match time text, Units.tryAgo text with
            | Ok value, _ when value >= 0L -> Ok(FromTime value)
            | _, Some agoMs -> Ok(FromAgo agoMs)
            | _ ->
                Error
                    "beginning, end, an offset, -N for the last N, -1h for an hour ago, a time such as 2026-01-31T12:00:00Z, or @milliseconds"

    let private fields (flag: string) (read: string -> 'item array) typed =
        let items (text: string) =
            try
                read text
            with :? FormatException as wrong ->
                refuse $"{flag}: '{text}' is not allowed: {wrong.Message}"

        all flag typed |> Array.ofList |> Array.collect items

    let private consume typed : ConsumeTask =
        let isTable = has "--fields" typed || has "--csv" typed
        let isCsv = has "--csv" typed || (isTable && one "--format" typed = Some "csv")

        let layouts =
            [ "--details"; "--key-separator"; "--format"; "--json" ]
            |> List.filter (fun flag -> has flag typed)

        match layouts with
        | [ "--format" ] when isTable && one "--format" typed = Some "csv" -> ()
        | other :: _ when isTable -> refuse $"--fields and --csv print columns, and cannot be combined with {other}"
        | first :: second :: _ when first <> "--format" -> refuse $"{first} and {second} are mutually exclusive"
        | _ -> ()

        let format =
            match one "--key-separator" typed with
            | Some separator -> Some("%k" + separator.Replace("%", "%%") + "%v\n")
            | None -> one "--format" typed

        let group = one "--group" typed

        if has "--follow" typed && has "--until" typed then
            refuse "--follow and --until are mutually exclusive"

        if has "--from" typed && has "--from-beginning" typed then
            refuse "--from and --from-beginning are mutually exclusive"

        if group.IsSome && has "--partition" typed then
            refuse "--partition and --group are mutually exclusive: the group assigns the partitions"

        if has "--json" typed && format.IsSome && format <> Some "json" then
            refuse "--json and another --format are mutually exclusive"

        let isJson = has "--json" typed || format = Some "json"

        {
            Topics = topics typed
            Partitions =
                all "--partition" typed
                |> List.collect (fun text -> List.ofArray (text.Split ','))
                |> List.map (fun text -> valued "--partition" (Value.wholeNumber 0 Int32.MaxValue) (text.Trim()))
                |> List.distinct
                |> Array.ofList
            From =
                one "--from" typed
                |> Option.map (valued "--from" start)
                |> Option.defaultValue FromBeginning
            Until =
                one "--until" typed
                |> Option.map (valued "--until" start)
                |> Option.defaultValue FromEnd
            Follows = has "--follow" typed
            Count = number64 "--count" 0L -1L typed
            IsReadCommitted = isReadCommitted "read_committed" typed
            Group = Option.toObj group
            Format =
                if isJson || isTable then
                    null
                else
                    format |> Option.map unescape |> Option.toObj
            IsJson = isJson
            Decodes = has "--decode" typed || has "--registry" typed || has "--readable" typed
            IsReadable = has "--readable" typed
            NullValue = one "--null-value" typed |> Option.defaultValue ""
            ShowsDetails = has "--details" typed
            OnlyKey = text "--key" typed
            Search = text "--search" typed
            Conditions = fields "--where" FieldSyntax.conditions typed
            Columns = fields "--fields" FieldSyntax.paths typed
            IsCsv = isCsv
        }

    let private resendRange (text: string) : ResendRange =
        match text.Split([| ':'; '-' |]) |> Array.map wholeNumber64 with
        | [| Ok partition; Ok first; Ok last |] when
            partition <= int64 Int32.MaxValue && first <= last && last < Int64.MaxValue
              ->
              { SourcePartition = int partition; StartOffset = first; EndOffset = last + 1L }
        | _ -> refuse $"--resume: '{text}' is not allowed: expected partition:first-last, such as 0:120-499"

    let private resend typed : ResendTask =
        let ranges = listed (all "--resume" typed) |> List.map resendRange

        for one, next in
            ranges
            |> List.sortBy (fun range -> range.SourcePartition, range.StartOffset)
            |> List.pairwise do
            if one.SourcePartition = next.SourcePartition && next.StartOffset < one.EndOffset then
                refuse $"--resume lists offset {next.StartOffset} of partition {next.SourcePartition} twice"

        {
            Selection = { consume typed with Topics = [| topic typed |] }
            TargetTopic = text "--to" typed
            Partitioner = partitioner [] typed
            Remaining = Array.ofList ranges
            SkipsRejected = has "--skip-rejected" typed
        }

    let private perf kind typed : PerfTask =
        let recordSize = size "--record-size" 1 mostBatchBytes 100 typed

        if has "--throughput" typed && has "--target-mb" typed then
            refuse "--throughput and --target-mb are mutually exclusive"

        let acks = acks typed
        let transactionRecords = number64 "--transaction-records" 1L 0L typed

        if acks >= 0 && transactionRecords > 0L then
            refuse "--transaction-records needs --acks all"

        let inFlight = number "--in-flight" 1 1000 5 typed

        if acks < 0 && inFlight > 5 then
            refuse "--in-flight: with --acks all at most 5 batches can be in flight"

        let fallbackRecords =
            match kind with
            | PerfLatency -> 1000L
            | PerfProduce when not (has "--duration" typed) -> 1000000L
            | _ -> -1L

        {
            Kind = kind
            Topics =
                if kind = PerfConsume then
                    topics typed
                else
                    [| topic typed |]
            Group = text "--group" typed
            Creates = has "--create" typed
            Partitions = number "--partitions" 1 Int32.MaxValue -1 typed
            Records = number64 "--records" 1L fallbackRecords typed
            DurationMs =
                match one "--duration" typed |> Option.map Units.tryTime with
                | None -> -1L
                | Some(Some durationMs) when durationMs > 0L -> min durationMs 1_000_000_000_000L
                | Some _ -> int64 (Math.Min(positive "--duration" 1.0 typed, 1e9) * 1000.0)
            RecordSize = recordSize
            Clients =
                match kind with
                | PerfProduce -> number "--producers" 1 1000 1 typed
                | _ -> number "--consumers" 1 1000 1 typed
            RecordsPerSecond =
                if has "--target-mb" typed then
                    positive "--target-mb" 1.0 typed * 1e6 / float recordSize
                elif has "--throughput" typed then
                    positive "--throughput" 1.0 typed
                else
                    0.0
            Compression = compression typed
            Acks = acks
            BatchBytes = batchBytes 131072 typed
            LingerMs = milliseconds "--linger-ms" 0 600000 5 typed
            InFlight = inFlight
            TransactionRecords = transactionRecords
            IsReadCommitted = isReadCommitted "read_uncommitted" typed
        }

    /// Makes the task of a command in this file.
    let task (command: string) (typed: TypedFlags) : ClientTask =
        match command with
        | "cat produce" -> ProduceRecords(produce typed)
        | "cat consume" -> ConsumeRecords(consume typed)
        | "cat resend" -> ResendRecords(resend typed)
        | "perf produce" -> Measure(perf PerfProduce typed)
        | "perf consume" -> Measure(perf PerfConsume typed)
        | "perf latency" -> Measure(perf PerfLatency typed)
        | _ -> refuse $"unknown command '{command}'"

    /// Returns the task of `tansu dump`, or one line with the error.
    let dump (typed: TypedFlags) : Result<DumpTask, string> =
        readBy
            (fun typed ->
                if not (List.isEmpty (all "" typed)) then
                    refuse "specify the log with --log"

                {
                    Log = one "--log" typed |> Option.defaultValue "catalog"
                    From = number64 "--from" 1L 0L typed
                    Count = number64 "--count" 0L -1L typed
                    Snapshots = has "--snapshots" typed
                    Json = has "--json" typed
                })
            typed
