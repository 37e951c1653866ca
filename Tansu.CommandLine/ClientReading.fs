namespace Tansu.CommandLine

open System
open System.Globalization
open System.Text.RegularExpressions

/// Turns the arguments of a client command into a task. Each error is one line that names the flag and the allowed
/// values.
module internal ClientReading =
    /// Thrown and caught only in this file: reading many flags in a row is simpler that way than with nested binds.
    exception private WrongUsage of line: string

    let refuse line = raise (WrongUsage line)

    /// The arguments: flags with their values, in order.
    type TypedFlags = (string * string) list

    let all (flag: string) (typed: TypedFlags) =
        typed |> List.filter (fun (name, _) -> name = flag) |> List.map snd

    let has flag typed = not (List.isEmpty (all flag typed))

    let one (flag: string) (typed: TypedFlags) =
        match all flag typed with
        | [] -> None
        | [ value ] -> Some value
        | _ -> refuse $"{flag} is given more than once"

    let valued (name: string) (parse: string -> Result<'value, string>) (text: string) =
        match parse text with
        | Ok value -> value
        | Error allowed -> refuse $"{name}: '{text}' is not allowed: expected {allowed}"

    let private optional flag parse (fallback: int) typed =
        one flag typed |> Option.map (valued flag parse) |> Option.defaultValue fallback

    let number flag lowest highest fallback typed =
        optional flag (Value.wholeNumber lowest highest) fallback typed

    /// Reads a number of milliseconds, or a time with a unit.
    let milliseconds flag lowest highest fallback typed =
        optional flag (Units.milliseconds lowest highest) fallback typed

    /// Reads a number of bytes, or a size with a unit.
    let size flag (lowest: int) (highest: int) fallback typed =
        optional flag (Units.bytes (int64 lowest) (int64 highest) >> Result.map int) fallback typed

    /// Returns the arguments without a flag. At least one is required.
    let named (what: string) (typed: TypedFlags) =
        match all "" typed with
        | [] -> refuse $"no {what} specified"
        | names -> names |> List.distinct |> Array.ofList

    let theOnly what typed =
        match named what typed with
        | [| name |] -> name
        | _ -> refuse $"only one {what} may be specified"

    /// Reads `--execute` and `--dry-run`.
    let consent typed =
        match has "--execute" typed, has "--dry-run" typed with
        | true, true -> refuse "--execute and --dry-run are mutually exclusive"
        | true, false -> Consent.Given
        | false, true -> Consent.Withheld
        | false, false -> Consent.Asked

    // The schemes of listener URLs, and Kafka's own names of the protocols.
    let private protocols =
        Map.ofList [
            "tcp", None
            "plaintext", None
            "tls", Some "SSL"
            "ssl", Some "SSL"
            "sasl+tcp", Some "SASL_PLAINTEXT"
            "sasl_plaintext", Some "SASL_PLAINTEXT"
            "sasl+tls", Some "SASL_SSL"
            "sasl_ssl", Some "SASL_SSL"
        ]

    /// Reads a broker's address, and the security protocol that its scheme asks for: `host:port`, `tls://host:port` and
    /// so on, or an IPv6 address with or without brackets. The default port is 9092.
    let server (text: string) : Result<Endpoint * string option, string> =
        let protocol, bare =
            match text.IndexOf("://", StringComparison.Ordinal) with
            | -1 -> Some None, text
            | colon -> protocols.TryFind(text.Substring(0, colon).ToLowerInvariant()), text.Substring(colon + 3)

        let isBareAddress =
            not (bare.StartsWith '[')
            && bare.IndexOf ':' <> bare.LastIndexOf ':'
            && fst (Net.IPAddress.TryParse bare)

        let url = if isBareAddress then $"tcp://[{bare}]" else $"tcp://{bare}"

        match protocol, Value.endpointOn 9092 1 url with
        | None, _ -> Error "tcp, tls, sasl+tcp or sasl+tls before the ://"
        | Some protocol, Ok endpoint -> Ok(endpoint, protocol)
        | _ -> Error "host:port with a port from 1 to 65535, or a comma-separated list of them"

    /// Replaces `${NAME}` in the value of a flag or variable.
    let expanded variable name text =
        match Expansion.expand variable text with
        | Ok text -> text
        | Error reason -> refuse $"{name}: '{text}' is not allowed: {reason}"

    let private security
        (prefix: string)
        (fileFlag: string)
        (variable: string -> string option)
        (protocol: string option)
        typed
        : ClientSecurity =
        let path name =
            variable (prefix + name) |> Option.map (expanded variable (prefix + name))

        let file =
            match one fileFlag typed with
            | Some "" -> refuse $"{fileFlag} needs a file"
            | Some file -> Some file
            | None -> path ClientCommands.CommandConfigVariable

        // Secrets stay as they are, whatever characters they have.
        let value name =
            variable (prefix + name) |> Option.toObj

        {
            PropertiesFile = Option.toObj file
            Protocol = Option.toObj protocol
            Mechanism = value "BOOTSTRAP_MECHANISM"
            User = value "BOOTSTRAP_USER"
            Password = value "BOOTSTRAP_PASSWORD"
            Token = value "BOOTSTRAP_TOKEN"
            AuthorityFile = path "BOOTSTRAP_CA" |> Option.toObj
        }

    let private registry (prefix: string) (variable: string -> string option) typed : RegistrySettings =
        let names = prefix + "SCHEMA_REGISTRY_"
        let flag = "--" + prefix.ToLowerInvariant().Replace('_', '-') + "registry"
        let value name = variable (names + name) |> Option.toObj

        {
            Url = one flag typed |> Option.orElse (variable (names + "URL")) |> Option.toObj
            VariablePrefix = names
            RegistryUser = value "USER"
            RegistryPassword = value "PASSWORD"
            RegistryToken = value "TOKEN"
            RegistryAuthorityFile = value "CA"
        }

    /// Reads the settings of a cluster. `prefix` begins the names of its variables, and `fileFlag` names its
    /// properties. `given` has the name and the text of its addresses.
    let settingsOf
        (prefix: string)
        fileFlag
        (given: (string * string) option)
        variable
        (typed: TypedFlags)
        : ClientSettings =
        let name, text =
            given
            |> Option.defaultValue (ClientCommands.BootstrapServer, ClientCommands.DefaultBootstrapServer)

        // Never repeat such an address: it may have a password.
        if text.Contains '@' then
            refuse $"{name}: the user and the password belong in {prefix}BOOTSTRAP_USER and {prefix}BOOTSTRAP_PASSWORD"

        let text = expanded variable name text

        let servers =
            text.Split ',' |> Array.map (fun part -> valued name server (part.Trim()))

        let protocol =
            match servers |> Array.map snd |> Array.distinct with
            | [| protocol |] -> protocol
            | _ -> refuse $"{name}: '{text}' is not allowed: all servers need the same scheme"

        {
            BootstrapServers = Array.map fst servers
            HasBootstrapServers = given.IsSome
            TimeoutMs = milliseconds "--timeout-ms" 1 Int32.MaxValue ClientCommands.DefaultTimeoutMs typed
            Json = has "--json" typed
            Consent = consent typed
            Security = security prefix fileFlag variable protocol typed
            Registry = registry prefix variable typed
        }

    let private settings (variable: string -> string option) (typed: TypedFlags) : ClientSettings =
        let given =
            match one ClientCommands.BootstrapServer typed, variable ClientCommands.BootstrapVariable with
            | Some text, _ -> Some(ClientCommands.BootstrapServer, text)
            | None, Some text -> Some(ClientCommands.BootstrapVariable, text)
            | None, None -> None

        settingsOf "" ClientCommands.CommandConfig given variable typed

    let private change (flag: string) (text: string) : ConfigChange =
        match text.IndexOf '=' with
        | equals when equals > 0 ->
            let name = text.Substring(0, equals)
            { Name = name; Value = Units.configValue name (text.Substring(equals + 1)) }
        | _ -> refuse $"""{(if flag = "" then "a change" else flag)}: '{text}' is not allowed: expected name=value"""

    let private deletion name : ConfigChange = { Name = name; Value = null }

    let sets typed =
        all "--config" typed |> List.map (change "--config")

    // Example: 0:1,1:0 means two partitions with two replicas each.
    let private assignments (text: string) =
        let broker (text: string) =
            valued "--assignment" (Value.wholeNumber 0 Int32.MaxValue) (text.Trim())

        text.Split ','
        |> Array.map (fun partition -> partition.Split ':' |> Array.map broker)

    let private createTopics typed =
        let assignments =
            one "--assignment" typed |> Option.map assignments |> Option.defaultValue [||]

        if
            assignments.Length > 0
            && (has "--partitions" typed || has "--replication-factor" typed)
        then
            refuse "--assignment cannot be combined with --partitions or --replication-factor"

        CreateTopics(
            named "topic" typed,
            {
                Partitions = number "--partitions" 1 Int32.MaxValue -1 typed
                ReplicationFactor = number "--replication-factor" 1 32767 -1 typed
                Configs = Array.ofList (sets typed)
                Assignments = assignments
                IfNotExists = has "--if-not-exists" typed
            }
        )

    let private alterTopics typed =
        let topics = named "topic" typed
        let changes = sets typed @ (all "--delete-config" typed |> List.map deletion)
        let adds = has "--add-partitions" typed

        let partitions =
            number (if adds then "--add-partitions" else "--partitions") 1 Int32.MaxValue -1 typed

        if adds && has "--partitions" typed then
            refuse "--partitions and --add-partitions are mutually exclusive"

        if partitions < 0 && List.isEmpty changes then
            refuse "nothing to alter: specify --partitions, --config or --delete-config"

        AlterTopics(topics, partitions, adds, Array.ofList changes)

    // Examples: orders:0,2 or orders. Topic names have no colon.
    let private scope (name: string) (text: string) : TopicScope =
        match text.IndexOf ':' with
        | -1 when text <> "" -> { Topic = text; Partitions = [||] }
        | colon when colon > 0 ->
            let number (text: string) =
                valued name (Value.wholeNumber 0 Int32.MaxValue) (text.Trim())

            {
                Topic = text.Substring(0, colon)
                Partitions = text.Substring(colon + 1).Split ',' |> Array.map number |> Array.distinct
            }
        | _ -> refuse $"{name}: '{text}' is not allowed: expected a topic, or topic:partition,partition"

    let split flag (typed: TypedFlags) =
        all flag typed
        |> List.collect (fun text ->
            List.ofArray (text.Split(',', StringSplitOptions.TrimEntries ||| StringSplitOptions.RemoveEmptyEntries)))
        |> Array.ofList

    let wholeNumber64 (text: string) : Result<int64, string> =
        match Int64.TryParse(text, NumberStyles.AllowLeadingSign, CultureInfo.InvariantCulture) with
        | true, value -> Ok value
        | _ -> Error "a whole number"

    let private offset (text: string) : Result<int64, string> =
        match wholeNumber64 text with
        | Ok value when value >= 0L -> Ok value
        | _ -> Error "a whole number of at least 0"

    let time (text: string) = Units.pointInTime text

    let private isoDuration (text: string) : Result<int64, string> =
        let matched =
            Regex.Match(
                text,
                @"^P(?:(\d{1,6})D)?(?:T(?:(\d{1,6})H)?(?:(\d{1,8})M)?(?:(\d{1,9})(?:\.(\d{1,3}))?S)?)?\z",
                RegexOptions.IgnoreCase
            )

        let part (index: int) =
            if matched.Groups[index].Success then
                Int64.Parse(matched.Groups[index].Value, CultureInfo.InvariantCulture)
            else
                0L

        let isEmpty =
            Seq.forall (fun (index: int) -> not matched.Groups[index].Success) [ 1..4 ]

        if matched.Success && not isEmpty then
            let fraction =
                Int64.Parse(matched.Groups[5].Value.PadRight(3, '0'), CultureInfo.InvariantCulture)

            Ok((((part 1 * 24L + part 2) * 60L + part 3) * 60L + part 4) * 1000L + fraction)
        else
            Error "a duration such as 30s, 90m, 7d or PT1H30M"

    let private duration (text: string) =
        match Units.tryTime text with
        | Some durationMs -> Ok durationMs
        | None -> isoDuration text

    let private idleMs typed =
        one "--unused" typed |> Option.defaultValue "" |> valued "--unused" duration

    /// Reads a moment of the history.
    let pastTime (text: string) : Result<PastTime, string> =
        match
            time text,
            (if text.StartsWith '-' then
                 Units.tryTime (text.Substring 1)
             else
                 None)
        with
        | _ when text = "now" -> Ok(TimeAgo 0L)
        | Ok timeMs, _ -> Ok(JustBefore timeMs)
        | _, Some agoMs -> Ok(TimeAgo agoMs)
        | Error allowed, None -> Error $"now, -10m for ten minutes ago, or {allowed}"

    /// Reads a time for which a cluster keeps its past, in milliseconds.
    let historyLength (text: string) : Result<int64, string> =
        match Units.tryTime text with
        | _ when text = "0" -> Ok 0L
        | Some lengthMs when lengthMs <= 366L * 86_400_000L -> Ok lengthMs
        | _ -> Error "a duration of up to 366d, such as 12h or 7d; 0; or default"

    let private setHistory typed =
        match theOnly "length" typed with
        | "default" -> SetHistoryLength(Nullable(), has "--execute" typed)
        | text -> SetHistoryLength(Nullable(valued "the length" historyLength text), has "--execute" typed)

    let private restoreTopic (command: string) typed =
        let topic = theOnly "topic" typed
        let newName = defaultArg (one "--as" typed) topic

        match one "--at" typed with
        | Some text ->
            let withOffsets = not (has "--without-offsets" typed)
            RestoreTopic(topic, newName, valued "--at" pastTime text, withOffsets, has "--execute" typed)
        | None when command = "topic undelete" ->
            UndeleteTopic(topic, newName, Option.toObj (one "--id" typed), has "--execute" typed)
        | None -> refuse "--at is required. `tansu audit` shows the times of changes"

    let private deleteRecords typed =
        let topics = named "topic" typed |> Array.map (scope "topic")

        let target =
            match one "--before" typed, one "--older-than" typed, has "--all" typed with
            | Some text, None, false ->
                match offset text with
                | Ok offset -> ToOffset offset
                | Error _ ->
                    ToTime(valued "--before" (time >> Result.mapError (fun allowed -> $"an offset, or {allowed}")) text)
            | None, Some text, false -> ByDuration(valued "--older-than" duration text)
            | None, None, true -> ToLatest
            | _ -> refuse "exactly one of --before, --older-than and --all is required"

        DeleteRecordsBefore(topics, target, has "--execute" typed)

    let private target (typed: TypedFlags) =
        let given =
            typed
            |> List.choose (fun (flag, text) ->
                match flag with
                | "--to-earliest" -> Some ToEarliest
                | "--to-latest" -> Some ToLatest
                | "--to-current" -> Some ToCurrent
                | "--to-offset" -> Some(ToOffset(valued flag offset text))
                | "--to-datetime" -> Some(ToTime(valued flag time text))
                | "--shift-by" -> Some(ShiftBy(valued flag wholeNumber64 text))
                | "--by-duration" -> Some(ByDuration(valued flag duration text))
                | "--at" -> Some(CommittedAt(valued flag pastTime text))
                | "--to-group" -> Some(CommittedBy text)
                | _ -> None)

        match given with
        | [ target ] -> target
        | _ ->
            refuse
                "exactly one of --to-earliest, --to-latest, --to-current, --to-offset, --to-datetime, --shift-by, \
                 --by-duration, --at and --to-group is required"

    let private resetOffsets typed =
        let groups = named "group" typed
        let topics = all "--topic" typed |> List.map (scope "--topic") |> Array.ofList

        if (topics.Length > 0) = has "--all-topics" typed then
            refuse "either --topic or --all-topics is required"

        ResetOffsets(groups, topics, target typed, has "--execute" typed, has "--rejoin" typed)

    let private deleteOffsets typed =
        let group = theOnly "group" typed

        match all "--topic" typed with
        | [] -> refuse "--topic is required"
        | topics -> DeleteOffsets(group, topics |> List.map (scope "--topic") |> Array.ofList)

    let private owner (typed: TypedFlags) =
        match one "--topic" typed, one "--broker" typed, one "--group" typed with
        | Some topic, None, None -> OfTopic topic
        | None, Some "default", None -> OfAllBrokers
        | None, Some id, None ->
            OfBroker(
                valued
                    "--broker"
                    (Value.wholeNumber 0 Int32.MaxValue
                     >> Result.mapError (fun allowed -> $"{allowed}, or 'default'"))
                    id
            )
        | None, None, Some group -> OfGroup group
        | _ -> refuse "exactly one of --topic, --broker and --group is required"

    let private getConfigs typed =
        GetConfigs(owner typed, Array.ofList (all "" typed), has "--all" typed, has "--describe" typed)

    let private setConfigs typed =
        let owner = owner typed

        let set (text: string) =
            match change "" text with
            | { Value = "" } as change -> deletion change.Name
            | change -> change

        match List.map set (all "" typed) @ List.map deletion (all "--delete" typed) with
        | [] -> refuse "nothing to set: specify name=value, or --delete name"
        | changes -> SetConfigs(owner, Array.ofList changes)

    let private operations = [
        "all"
        "read"
        "write"
        "create"
        "delete"
        "alter"
        "describe"
        "cluster-action"
        "describe-configs"
        "alter-configs"
        "idempotent-write"
    ]

    // Kafka writes DescribeConfigs or DESCRIBE_CONFIGS.
    let private operation (text: string) : Result<string, string> =
        let bare (name: string) =
            name.Replace("-", "").Replace("_", "").ToLowerInvariant()

        match operations |> List.tryFind (fun name -> bare name = bare text) with
        | Some name -> Ok name
        | None -> Error("one of " + String.concat ", " operations)

    let private kinds = [
        "--topic", "topic", [ "write"; "describe"; "create" ], [ "read"; "describe" ]
        "--group", "group", [], [ "read" ]
        "--transactional-id", "transactional-id", [ "write"; "describe" ], []
        "--cluster", "cluster", [], []
    ]

    /// Reads permissions. Flags of other commands are never given, so that all three commands share this.
    let private acls typed : AclChoice =
        let given =
            split "--operation" typed
            |> List.ofArray
            |> List.map (valued "--operation" operation)

        let grants = [
            for flag, kind, forProducers, forConsumers in kinds do
                for name in all flag typed do
                    let wanted = [
                        yield! given
                        if has "--producer" typed then
                            yield! forProducers
                        if has "--consumer" typed then
                            yield! forConsumers
                    ]

                    let name = if kind = "cluster" then "kafka-cluster" else name

                    if wanted.IsEmpty && not (has "--producer" typed || has "--consumer" typed) then
                        { Kind = kind; Name = name; Operation = "any" }

                    for operation in List.distinct wanted do
                        { Kind = kind; Name = name; Operation = operation }
        ]

        if has "--consumer" typed && not (has "--topic" typed && has "--group" typed) then
            refuse "--consumer needs a --topic and a --group"

        if has "--producer" typed && not (has "--topic" typed) then
            refuse "--producer needs a --topic"

        {
            Principals =
                all "" typed
                |> List.map (fun user ->
                    if Regex.IsMatch(user, @"^[A-Za-z]+:") then
                        user
                    else
                        "User:" + user)
                |> List.distinct
                |> Array.ofList
            Grants = Array.ofList grants
            Hosts = all "--host" typed |> Array.ofList
            IsPrefixed = has "--prefixed" typed
            IsDenied = has "--deny" typed
        }

    let private createAcls typed =
        let wanted = acls typed

        if wanted.Principals.Length = 0 then
            refuse "no user specified"

        if wanted.Grants.Length = 0 then
            refuse "no resource specified: use --topic, --group, --transactional-id or --cluster"

        if wanted.Grants |> Array.exists (fun grant -> grant.Operation = "any") then
            refuse "no operation specified: use --producer, --consumer or --operation"

        CreateAcls wanted

    let private deleteAcls typed =
        let wanted = acls typed

        if wanted.Principals.Length = 0 && wanted.Grants.Length = 0 then
            refuse "specify a user, a topic, a group, a transactional id or --cluster"

        DeleteAcls wanted

    /// Makes the task of a command.
    let private task (other: string -> TypedFlags -> ClientTask) (command: string) (typed: TypedFlags) : ClientTask =
        match command with
        | "cluster" when has "--check" typed -> CheckCluster
        | "cluster" -> ShowCluster
        | "cluster upgrade" -> UpgradeCluster(has "--dry-run" typed, has "--force" typed)
        | "cluster add-shards" ->
            let count = theOnly "number of shards" typed
            AddShards(valued "the number of shards" (Value.wholeNumber 1 1023) count, has "--dry-run" typed)
        | "cluster set-history" -> OnHistory(setHistory typed)
        | "lake status" when has "--check" typed -> CheckTables(Array.ofList (List.distinct (all "" typed)))
        | "lake status" -> ShowTables(Array.ofList (List.distinct (all "" typed)))
        | "erase" -> EraseDeleted
        | "standby detach" -> OnHistory(DetachFromStandby(has "--execute" typed))
        | "standby status" -> OnHistory(ShowStandby(has "--check" typed))
        | "standby switch" -> OnHistory(SwitchToStandby(has "--execute" typed, has "--no-check" typed))
        | "lake preview" ->
            ShowPreview(theOnly "topic" typed, Array.ofList (sets typed), number "--count" 0 1000 10 typed)
        | "audit" -> ShowAudit(Array.ofList (all "" typed), number "--count" 1 Int32.MaxValue 100 typed)
        | "apply" -> ApplyFile(theOnly "file" typed, has "--execute" typed)
        | "export" -> ExportFile(Array.ofList (all "--topic" typed))
        | "topic create" -> OnTopics(createTopics typed)
        | "topic list" when has "--unused" typed ->
            if has "--deleted" typed then
                refuse "--unused and --deleted are mutually exclusive"

            OnTopics(ListUnusedTopics(Array.ofList (all "" typed), idleMs typed))
        | "topic list" when has "--deleted" typed -> OnHistory(ListDeletedTopics(Array.ofList (all "" typed)))
        | "topic list" -> OnTopics(ListTopics(Array.ofList (all "" typed)))
        | "topic describe" -> OnTopics(DescribeTopics(Array.ofList (List.distinct (all "" typed))))
        | "topic alter" -> OnTopics(alterTopics typed)
        | "topic delete" -> OnTopics(DeleteTopics(named "topic" typed, has "--if-exists" typed))
        | "topic delete-records" -> OnTopics(deleteRecords typed)
        | "topic undelete"
        | "topic restore" -> OnHistory(restoreTopic command typed)
        | "group list" ->
            let states, types, withLag =
                split "--state" typed, split "--type" typed, has "--lag" typed

            match one "--topic" typed with
            | topic when has "--unused" typed ->
                OnGroups(ListUnusedGroups(Option.toObj topic, states, types, withLag, idleMs typed))
            | Some topic -> OnGroups(ListReaders(topic, states, types, withLag))
            | None -> OnGroups(ListGroups(states, types, withLag))
        | "group describe" when has "--duration" typed && not (has "--members" typed) ->
            let seconds = optional "--duration" (Units.seconds 1 3600) 0 typed
            OnGroups(WatchGroups(Array.ofList (List.distinct (all "" typed)), seconds))
        | "group describe" ->
            OnGroups(DescribeGroups(Array.ofList (List.distinct (all "" typed)), has "--members" typed))
        | "group reset-offsets" -> OnGroups(resetOffsets typed)
        | "group delete" -> OnGroups(DeleteGroups(named "group" typed))
        | "group delete-offsets" -> OnGroups(deleteOffsets typed)
        | "transaction list" -> OnTransactions(ListTransactionalIds(split "--state" typed))
        | "transaction abort" -> OnTransactions(AbortTransactions(named "transactional id" typed))
        | "config get" -> OnConfigs(getConfigs typed)
        | "config set" -> OnConfigs(setConfigs typed)
        | "user create" -> OnUsers(CreateUser(theOnly "user" typed, one "--password-file" typed |> Option.toObj))
        | "user list" -> OnUsers ListUsers
        | "user delete" -> OnUsers(DeleteUsers(named "user" typed))
        | "acl create" -> OnAcls(createAcls typed)
        | "acl list" -> OnAcls(ListAcls(acls typed))
        | "acl delete" -> OnAcls(deleteAcls typed)
        | _ -> other command typed

    /// Runs a reader on the arguments. Returns its task, or one line with the error.
    let readBy (reader: TypedFlags -> 'task) (typed: TypedFlags) : Result<'task, string> =
        try
            Ok(reader typed)
        with WrongUsage line ->
            Error line

    /// Reads the settings and the task, or returns one line with the error. `other` reads the commands of another file.
    let read
        (other: string -> TypedFlags -> ClientTask)
        (command: string)
        (variable: string -> string option)
        (typed: TypedFlags)
        : Result<ClientSettings * ClientTask, string> =
        readBy (fun typed -> settings variable typed, task other command typed) typed

/// The list of brokers in `bootstrap.servers`, for the reader of Kafka's client properties.
[<AbstractClass; Sealed>]
type BootstrapServers private () =
    /// Returns the brokers of a list such as `host:9092,host:9093`; null if one of them is no address. The schemes do
    /// not count, as in Kafka.
    static member Parse(text: string) : Endpoint array | null =
        let parts =
            text.Split(',', StringSplitOptions.TrimEntries ||| StringSplitOptions.RemoveEmptyEntries)

        let servers =
            parts
            |> Array.choose (fun part ->
                match ClientReading.server part with
                | Ok(endpoint, _) -> Some endpoint
                | Error _ -> None)

        if servers.Length = parts.Length && parts.Length > 0 then
            servers
        else
            null
