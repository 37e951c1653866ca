/// Declares `tansu cat`.
module internal Tansu.CommandLine.CatCommands

open System
open System.Text.RegularExpressions
open Tansu.CommandLine.RecordFlags

/// Replaces the escapes \n, \r, \t, \0, \\ and \xNN, which .NET's patterns have too. Any other text stays.
let private unescape (text: string) =
    if text.Contains '\\' then
        Regex.Replace(text, @"\\([nrt0\\]|x[0-7][0-9A-Fa-f])", fun escape -> Regex.Unescape escape.Value)
    else
        text

let private partitioner (others: string list) =
    // The longer names are those of librdkafka's setting.
    let read (text: string) =
        match text with
        | "murmur2_random" -> Ok "murmur2"
        | "consistent"
        | "consistent_random" -> Ok "crc32"
        | "fnv1a_random" -> Ok "fnv1a"
        | name -> (oneOf "hash" ([ "murmur2"; "crc32"; "fnv1a" ] @ others)).Read name

    typed "--partitioner" (Kind.make "hash" read)
    <| "The hash of keys: murmur2 (Java), crc32 (librdkafka) or fnv1a (Sarama). [default: murmur2; the command \
        fails if a sample of the topic contradicts it]"

let private header: Kind<RecordHeaderText> =
    Kind.make "name=value" (fun text ->
        match HeaderText.split text with
        | Some(name, value) -> Ok { Name = name; Value = value }
        | None -> Error "name=value")

let private inputFormat =
    Kind.make "format" (fun text ->
        match text with
        | "text"
        | "json"
        | "csv" -> Ok text
        | _ -> Error "text, json or csv. For keys, use --key-separator")

let private cellSeparator =
    Kind.make "character" (fun text ->
        match unescape text with
        | one when Regex.IsMatch(one, @"^[	 !$-~]\z") -> Ok one
        | _ -> Error @"	 or one ASCII character, other than a quote or #")

let private pointOrComma =
    Kind.make "mark" (fun text ->
        match text with
        | "."
        | "," -> Ok text
        | _ -> Error "a point or a comma")

let private lineRange: Kind<LineRange> =
    Kind.make "numbers" (fun text ->
        let first, last =
            match text.Split '-' with
            | [| first; "" |] -> first, Ok Int64.MaxValue
            | [| first; last |] -> first, wholeNumber64 last
            | _ -> text, wholeNumber64 text

        match wholeNumber64 first, last with
        | Ok first, Ok last when 1L <= first && first <= last -> Ok { First = first; Last = last }
        | _ -> Error "line numbers such as 3,7-9,120-")

let private json = jsonFor "The same as --format json."

let private produce =
    command "cat produce" "Produce a record per line, CSV row or JSON value of standard input, or one for a file." {
        let! topics = topic "The topic. The broker creates it if auto.create.topics.enable is true."
        and! separator =
            flag "--key-separator" "text"
            <| "The text between the key and the value of a line. \\t means a tab, and a single space means any run of \
                spaces and tabs. Alias: -K."
        and! key = flag "--key" "text" "The key of every record. Alias: -k."
        and! headers =
            typed "--header" header "A header of every record, also as name:value; may be repeated. Alias: -H."
        and! file =
            flag "--whole-file" "path"
            <| "Produce one record whose value is this file, byte for byte. Use - for all of standard input."
        and! partition =
            typed "--partition" (Kind.make "number" index)
            <| "The partition. Alias: -p. [default: by the hash of the key; round robin for records without a key]"
        and! partitioner = partitioner [ "kcat" ]
        and! nullValue =
            flag "--null-value" "text"
            <| "A key, value or CSV cell equal to this text is null. A null value is a tombstone in a compacted topic."
        and! format =
            defaulted "--format" inputFormat "text"
            <| "text, json or csv. With json, each line is an object with key or keyBase64, value or valueBase64, \
                headers, partition and timestamp, as 'cat consume' or 'kcat -J' prints it."
        and! json = json
        and! jsonValues =
            switch "--json-values"
            <| "Read a JSON array, or objects in any layout, and produce each element or object as a value."
        and! csv =
            switch "--csv"
            <| "Read CSV with a heading, and produce each row as a JSON object. Cells stay text, unless \
                --value-subject gives their types."
        and! keyField = flag "--key-field" "name" "The column of --csv, or the field of --json-values, that is the key."
        and! csvSeparator =
            typed "--csv-separator" cellSeparator
            <| "The character between cells; \\t means a tab. [default: the heading's comma, semicolon, tab or |]"
        and! decimalMark =
            typed "--decimal-mark" pointOrComma
            <| "The decimal mark in CSV, . or , for columns that a schema makes numbers. [default: a number that can \
                be read in two ways, such as 1,234, is rejected]"
        and! valueSubject =
            flag "--value-subject" "subject"
            <| "Each value is JSON, and is serialized with the latest schema of this subject, such as orders-value."
        and! keySubject = flag "--key-subject" "subject" "Like --value-subject, for keys."
        and! registry = Connection.registry
        and! keepPartitions =
            switch "--keep-partitions"
            <| "With JSON input, write each record to the partition in its 'partition' field, regardless of its key."
        and! raw =
            switch "--raw"
            <| "Send the input unchanged: keep byte-order marks and \\r, and do not convert UTF-16 or timestamps."
        and! lines =
            typed "--only-lines" lineRange
            <| "Produce only these lines of the input, such as 3,7-9,120-. A failed run prints the lines to retry in \
                this form. With --json-values, the numbers count values."
        and! compression = compression
        and! acks = acks
        and! batchBytes = batchBytes
        and! linger = linger
        and! transactionalId =
            flag "--transactional-id" "name"
            <| "Produce all records in one transaction, which is committed only if all were written."
        let isJson = format.Value = "json" || json.IsGiven
        let isCsv = format.Value = "csv" || csv.IsGiven
        let hasFields = isCsv || jsonValues.IsGiven

        if hasFields && (isJson || separator.IsGiven || file.IsGiven) then
            refuse
                "--csv and --json-values cannot be combined with --json, --key-separator or --whole-file. For keys, \
                 use --key-field, and for the cells of CSV, --csv-separator"

        if isCsv && jsonValues.IsGiven then
            refuse "--csv and --json-values are mutually exclusive"

        if keyField.IsGiven && not hasFields then
            refuse "--key-field needs --csv or --json-values"

        if (csvSeparator.IsGiven || decimalMark.IsGiven) && not isCsv then
            refuse "--csv-separator and --decimal-mark need --csv"

        if decimalMark.IsGiven && not (valueSubject.IsGiven || keySubject.IsGiven) then
            refuse "--decimal-mark needs --value-subject or --key-subject, since cells stay text without a schema"

        if file.One = Some "" then
            refuse "--whole-file needs a path, or - for standard input"

        if file.IsGiven && (isJson || separator.IsGiven || lines.IsGiven) then
            refuse "--whole-file cannot be combined with --json, --key-separator or --only-lines, which apply to lines"

        if (Array.distinct topics).Length > 1 then
            refuse "only one topic may be specified. To produce a file, use --whole-file FILE, or < FILE for its lines"

        if isJson && (separator.IsGiven || key.IsGiven || nullValue.IsGiven) then
            refuse "--key, --key-separator and --null-value apply only to text input"

        exclusive key separator
        exclusive key keyField
        exclusive jsonValues nullValue
        exclusive partition partitioner

        if keepPartitions.IsGiven && not isJson then
            refuse "--keep-partitions needs --json"

        if separator.One = Some "" then
            refuse "--key-separator must not be empty"

        if registry.IsGiven && not (valueSubject.IsGiven || keySubject.IsGiven) then
            refuse "--registry needs --value-subject or --key-subject"

        if acks.Value >= 0 && transactionalId.IsGiven then
            refuse "--transactional-id needs --acks all"

        return
            ProduceRecords {
                Topic = theOnly "topic" (topicNames topics)
                Partition = partition.Or -1
                Partitioner = orNull partitioner
                Key = orNull key
                KeySeparator = separator.One |> Option.map unescape |> Option.toObj
                Headers = headers.All
                NullValue = orNull nullValue
                IsJson = isJson
                AreJsonValues = jsonValues.IsGiven
                IsCsv = isCsv
                KeyField = orNull keyField
                CsvSeparator = orNull csvSeparator
                DecimalMark = orNull decimalMark
                KeySubject = orNull keySubject
                ValueSubject = orNull valueSubject
                IsRaw = raw.IsGiven
                KeepsPartitions = keepPartitions.IsGiven
                WholeFile = orNull file
                Lines =
                    if lines.IsGiven then
                        lines.Items
                    else
                        [| { First = 1L; Last = Int64.MaxValue } |]
                Compression = compression.Value
                Acks = acks.Value
                BatchBytes = batchBytes.Value
                LingerMs = linger.Value
                TransactionalId = orNull transactionalId
            }
    }
    |> examples [
        "tansu cat produce customers --csv --key-field id < customers.csv"
        "tansu cat produce orders --json-values --value-subject orders-value < orders.json"
    ]

let private position =
    Kind.make "position" (fun text ->
        match text, wholeNumber64 text with
        | ("beginning" | "start" | "earliest" | "oldest"), _ -> Ok FromBeginning
        | ("end" | "latest" | "newest"), _ -> Ok FromEnd
        | _, Ok offset when offset >= 0L -> Ok(FromOffset offset)
        | _, Ok last when last > Int64.MinValue -> Ok(FromLast -last)
        | _ ->
            match Units.pointInTime text, Units.tryAgo text with
            | Ok value, _ when value >= 0L -> Ok(FromTime value)
            | _, Some agoMs -> Ok(FromAgo agoMs)
            | _ ->
                Error
                    "beginning, end, an offset, -N for the last N, -1h for an hour ago, a time such as \
                     2026-01-31T12:00:00Z, or @milliseconds")

let private fields (flag: Given<string>) (read: string -> 'item array) =
    flag.All
    |> Array.collect (fun text ->
        try
            read text
        with :? FormatException as wrong ->
            refuse $"{flag.Name}: '{text}' is not allowed: {wrong.Message}")

let private allValues topics : ConsumeTask = {
    Topics = topics
    Partitions = [||]
    From = FromBeginning
    Until = FromEnd
    Follows = false
    Count = -1L
    IsReadCommitted = true
    Group = null
    Format = null
    IsJson = false
    Decodes = false
    IsReadable = false
    NullValue = ""
    ShowsDetails = false
    OnlyKey = null
    Search = null
    Conditions = [||]
    Columns = [||]
    IsCsv = false
}

/// The filters of `cat consume` and `cat resend`. Binds `--partition`, and a function that makes the task for the
/// selected records. The task prints only values.
let private selection (countPurpose: string) =
    flags {
        let! count = typed "--count" (atLeast "records" 0L) countPurpose
        and! partitions =
            typed "--partition" (Kind.make "number" index)
            <| "The partition; accepts a comma-separated list. Alias: -p. [default: all]"
        and! key = flag "--key" "text" "Only records with exactly this key. Alias: -k."
        and! search = flag "--search" "text" "Only records whose key, value or headers contain this text, in any case."
        and! where =
            flag "--where" "condition"
            <| "Only records with such a field: status=FAILED, 'item.count>2', key.id!=7 or header.source=web. Keys \
                and values are decoded by their schemas. May be repeated, and all must hold."

        let select topics (from: Defaulted<StartPosition>) (until: Given<StartPosition>) = {
            allValues (named "topic" (topicNames topics)) with
                Partitions = Array.distinct partitions.Items
                From = from.Value
                Until = until.Or FromEnd
                Count = count.Or -1L
                OnlyKey = orNull key
                Search = orNull search
                Conditions = fields where FieldSyntax.conditions
        }

        return partitions, select
    }

let private decode = switch "--decode" "Deserialize keys and values that have a schema, and print them as JSON."

let private readable = switch "--readable" "Like --decode, with human-readable decimals, dates, times and UUIDs."

/// Rejects a template that prints nothing of a record, such as the name of a format.
let private checkTemplate (template: string) =
    if not (Regex.IsMatch(unescape template, "(?<!%)(%%)*%[kKvsSthpoT]")) then
        refuse
            $"--format '{template}' has no placeholder such as %%v, and would print nothing of the records. For \
              other formats, use --csv, --json or --decode"

let private consume =
    command "cat consume" "Consume records and print them to standard output, in offset order within each partition." {
        let! topics = topics
        and! fromBeginning = fromBeginning
        and! from =
            defaulted "--from" position "beginning"
            <| "Where to start: beginning, end, an offset, -N for the last N of each partition, a time such as \
                2026-01-31T12:00:00Z, -1h for an hour ago, or @seconds or @milliseconds since 1970. A time also \
                skips later records with older timestamps. With --group, committed offsets take precedence, and \
                nothing is skipped. Alias: -o."
        and! until =
            typed "--until" position
            <| "Stop before this position, which has the same format as --from. Without --group, a time selects all \
                records with older timestamps. Reading never continues past the end offsets from when the command \
                started. [default: end]"
        and! follow = switch "--follow" "Do not stop at the end, but wait for new records."
        and! partitions, select = selection "Stop after this many records. Alias: -n."
        and! group = flag "--group" "name" "Consume as a member of this consumer group, and commit offsets. Alias: -g."
        and! isolation = isolation "read_committed"
        and! format =
            flag "--format" "format"
            <| "json for one object per line, or a template with %k key, %v or %s value, %K and %S their lengths, %t \
                topic, %p partition, %o offset, %T timestamp, %h headers, %% percent, \\n \\t \\xNN characters. No \
                newline is added to a template. [default: the value and a newline]"
        and! json = json
        and! columns = flag "--fields" "paths" "Print a table of these fields, such as offset,key,status,item.count."
        and! csv = switch "--csv" "Print the --fields as CSV, or else each record's position, time, key and value."
        and! details =
            switch "--details" "Print each record's position, time, key, headers and value on separate lines."
        and! separator = flag "--key-separator" "text" "Print the key and this text before each value. Alias: -K."
        and! nullValue = flag "--null-value" "text" "The text to print for a null key or value. [default: nothing]"
        and! decode = decode
        and! readable = readable
        and! registry = Connection.registry
        let isTable = columns.IsGiven || csv.IsGiven
        let isCsv = csv.IsGiven || (isTable && format.One = Some "csv")

        match [ details; separator; format; json ] |> List.filter _.IsGiven with
        | [ _ ] when isTable && format.One = Some "csv" -> ()
        | other :: _ when isTable ->
            refuse $"--fields and --csv print columns, and cannot be combined with {other.Name}"
        | first :: second :: _ when first.Name <> format.Name -> exclusive first second
        | _ -> ()

        let template =
            match separator.One with
            | Some separator -> Some("%k" + separator.Replace("%", "%%") + "%v\n")
            | None -> format.One

        let group = orNull group
        exclusive follow until
        exclusive from fromBeginning

        if not (isNull group) && partitions.IsGiven then
            refuse "--partition and --group are mutually exclusive: the group assigns the partitions"

        if json.IsGiven && template.IsSome && template <> Some "json" then
            refuse "--json and another --format are mutually exclusive"

        let isJson = json.IsGiven || template = Some "json"

        if not (isJson || isTable) then
            Option.iter checkTemplate template

        return
            ConsumeRecords {
                select topics from until with
                    Follows = follow.IsGiven
                    IsReadCommitted = isolation.Value
                    Group = group
                    Format =
                        if isJson || isTable then
                            null
                        else
                            template |> Option.map unescape |> Option.toObj
                    IsJson = isJson
                    Decodes = decode.IsGiven || registry.IsGiven || readable.IsGiven
                    IsReadable = readable.IsGiven
                    NullValue = nullValue.Or ""
                    ShowsDetails = details.IsGiven
                    Columns = fields columns FieldSyntax.paths
                    IsCsv = isCsv
            }
    }
    |> examples [
        "tansu cat consume orders --where status=FAILED --where 'item.count>2'"
        "tansu cat consume orders --fields offset,key,status,item.count --csv > orders.csv"
    ]

let private resendRange =
    Kind.make "offsets" (fun text ->
        match text.Split([| ':'; '-' |]) |> Array.map wholeNumber64 with
        | [| Ok partition; Ok first; Ok last |] when
            partition <= int64 Int32.MaxValue && first <= last && last < Int64.MaxValue
            ->
            Ok { SourcePartition = int partition; StartOffset = first; EndOffset = last + 1L }
        | _ -> Error "partition:first-last, such as 0:120-499")

let private disjoint (ranges: ResendRange array) =
    let sorted = ranges |> Array.sortBy (fun range -> range.SourcePartition, range.StartOffset)

    for one, next in Array.pairwise sorted do
        if one.SourcePartition = next.SourcePartition && next.StartOffset < one.EndOffset then
            refuse $"--resume lists offset {next.StartOffset} of partition {next.SourcePartition} twice"

    ranges

let private resend =
    command "cat resend" "Resend records, such as dead letters, with the same bytes and a new timestamp." {
        let! topics = argument "topic" "The topic to read. Its records are not deleted."
        and! target =
            flag "--to" "topic"
            <| "The target topic, which must exist. [default: the original topic in each dead letter's headers]"
        and! partitioner = partitioner []
        and! from = defaulted "--from" position "beginning" "Where to start, as for 'cat consume'. Alias: -o."
        and! until =
            typed "--until" position "Stop before this position. [default: the end offsets when the command starts]"
        and! _, select = selection "Resend at most this many records, one partition after another. Alias: -n."
        and! readable =
            switch "--readable" "Apply --key and --search to keys and values as 'cat consume --readable' prints them."
        and! registry = Connection.registry
        and! resume =
            typed "--resume" resendRange
            <| "Read only these offsets, such as 0:120-499,1:0-7. An interrupted run prints them."
        and! skipRejected =
            switch "--skip-rejected" "List all records that cannot be resent and continue, instead of stopping."
        and! _ = execute
        and! json = Connection.json
        let ranges = disjoint resume.Items
        let selected = select topics from until

        return
            ResendRecords {
                Selection = {
                    selected with
                        Topics = [| theOnly "topic" selected.Topics |]
                        IsJson = json.IsGiven
                        Decodes = registry.IsGiven || readable.IsGiven
                        IsReadable = readable.IsGiven
                }
                TargetTopic = orNull target
                Partitioner = orNull partitioner
                Remaining = ranges
                SkipsRejected = skipRejected.IsGiven
            }
    }
    |> examples [
        "tansu cat resend orders-dlt --search TimeoutException --execute"
        "tansu cat resend orders -p 1 --from 42 --until 43 --to orders-dlt --execute"
    ]

/// Binds a function that makes the `KeyTask`, for a topic and its keys.
let private keys (purpose: string) =
    flags {
        let! names = arguments [ "topic", "The topic."; "key", purpose ]
        and! base64 = switch "--base64" "Each key is its stored bytes in Base64, and no schema is used."

        return
            fun () ->
                let topic = theOnly "topic" (Array.truncate 1 names)
                let keys = named "key" names[1..]

                for key in keys do
                    if base64.IsGiven && not (Buffers.Text.Base64.IsValid(key.AsSpan())) then
                        refuse $"'{key}' is not Base64"

                { KeyTopic = topic; WantedKeys = keys; AreBase64 = base64.IsGiven }
    }

let private get =
    command "cat get" "Print the latest value of a key, from whichever partition has it." {
        let! keys = keys "The key as text, or as JSON if it has a schema."
        and! json = jsonFor "Print the whole record as a JSON object."
        and! decode = decode
        and! readable = readable
        and! registry = Connection.registry
        let key = keys ()
        theOnly "key" key.WantedKeys |> ignore

        let printing = {
            allValues [| key.KeyTopic |] with
                IsJson = json.IsGiven
                Decodes = decode.IsGiven || registry.IsGiven || readable.IsGiven
                IsReadable = readable.IsGiven
        }

        return GetKey(key, printing)
    }
    |> examples [
        "tansu cat get prices sku-7"
        """tansu cat get customers '{"id":7}' --decode"""
    ]

let private delete =
    command "cat delete" "Delete keys of a compacted topic, with a tombstone in each partition that has them." {
        let! keys = keys "The key as text, or as JSON if it has a schema; may be repeated."
        and! ifExists = switch "--if-exists" "Do not fail if the topic has no such key."
        and! _ = Connection.registry
        and! _ = Connection.json
        return DeleteKeys(keys (), ifExists.IsGiven)
    }
    |> irreversible
    |> examples [ "tansu cat delete customers anna bert --dry-run" ]

let all = [ produce; consume; get; delete; resend ]
