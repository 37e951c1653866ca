namespace Tansu.CommandLine

open System

/// Accepts arguments in unusual places, and gives hints for words that are no aliases (`AliasTable.fs`).
module internal Habits =
    let private isForAllCommands (flag: string) =
        match flag with
        | "-b"
        | "--brokers"
        | "-X"
        | "-F"
        | Connection.BootstrapServer
        | Connection.CommandConfig
        | Connection.Profile
        | Connection.Timeout -> true
        | _ -> false

    /// Takes the flags of all commands from the front, as in `tansu -b host topic list`. Returns them, and the rest.
    let rec leadingFlags (arguments: string list) : string list * string list =
        let taking (count: int) =
            let flags, rest = leadingFlags (List.skip count arguments)
            List.take count arguments @ flags, rest

        match arguments with
        | flag :: _ :: _ when isForAllCommands flag -> taking 2
        | "--json" :: _ -> taking 1
        | flag :: _ when flag.Contains '=' && isForAllCommands (flag.Substring(0, flag.IndexOf '=')) -> taking 1
        | _ -> [], arguments

    /// Lets `--topic` name the topics of `tansu topic`, and `--group` the groups of `tansu group`.
    let asArgument (command: ClientCommand) (flag: string, value: string) =
        let isOf (group: string) =
            flag = "--" + group
            && command.Name.StartsWith(group + " ", StringComparison.Ordinal)
            && command.Flags |> List.exists (fun known -> known.Flag = "")

        (if isOf "topic" || isOf "group" then "" else flag), value

    /// Lets a command for one store take the store as its first argument, as `tansu restore` does.
    let withStoreFlag (flags: ClientFlag list) (arguments: string array) =
        let store = BrokerFlags.StorageEngine.Name
        let names = List.map _.Flag flags

        match Array.tryHead arguments with
        | Some first when
            not (first.StartsWith '-' || List.contains "" names)
            && List.contains store names
            && not (arguments |> Array.exists _.StartsWith(store, StringComparison.Ordinal))
            ->
            Array.append [| store |] arguments
        | _ -> arguments

    /// Leaves out `--execute` if the command lacks it because it acts anyway.
    let withoutNeedless (command: ClientCommand) (typed: (string * string) list) =
        if command.Flags |> List.exists (fun flag -> flag.Flag = "--execute") then
            typed
        else
            typed |> List.filter (fun (flag, _) -> flag <> "--execute")

    // The names in other programs that no spelling leads to.
    let private synonymsOf (typed: string) =
        match typed with
        | "ls" -> [ "list" ]
        | "rm"
        | "remove"
        | "drop" -> [ "delete" ]
        | "add"
        | "new" -> [ "create"; "register" ]
        | "show"
        | "get"
        | "describe"
        | "info"
        | "status" -> [ "describe"; "show"; "get"; "status"; "list"; "cluster" ]
        | "start"
        | "run"
        | "serve"
        | "server" -> [ "broker" ]
        | "undo" -> [ "topic undelete"; "undelete" ]
        | "table"
        | "tables" -> [ "lake" ]
        | "lag" -> [ "group describe"; "describe" ]
        | "--store"
        | "--data-dir" -> [ BrokerFlags.StorageEngine.Name ]
        | "--port"
        | "--listeners" -> [ BrokerFlags.ListenerUrl.Name ]
        | "--force"
        | "--confirm"
        | "--apply" -> [ "--execute" ]
        | "copy-offsets" -> [ "reset-offsets" ]
        | "--from-group"
        | "--copy-from" -> [ "--to-group" ]
        | "--set" -> [ "--config" ]
        | "--offset" -> [ "--from" ]
        | "--grep"
        | "--filter" -> [ "--search" ]
        | "redrive"
        | "replay" -> [ "resend"; "cat resend"; "reset-offsets" ]
        | "offsets" -> [ "describe" ]
        | "benchmark" -> [ "perf" ]
        | "registry" -> [ "schema" ]
        | "-c"
        | "--limit" -> [ "--count" ]
        | "--time"
        | "--timestamp" -> [ "--at" ]
        | _ -> []

    /// Explains how to do what a flag or subcommand of another tool does, where no single name says it.
    let advice (command: string) (typed: string) =
        match command, typed with
        | "cat consume", "-f" ->
            Some " Did you mean '--format'? Its help lists the placeholders. To wait for new records, use --follow."
        | ("cat consume" | "topic describe" | "group describe"), ("-r" | "--regex") ->
            Some " Specify each name. `tansu topic list` accepts patterns."
        | ("topic list" | "topic delete" | "group delete"), ("-r" | "--regex") ->
            Some " Use exact names, or patterns with * and ?, such as 'test-*'."
        | ("cat consume" | "cat produce"), "--property" ->
            Some " For keys, use --key-separator. `tansu kafka-tool` runs Kafka's console tools with their own flags."
        | "cat produce", ("--schema-id" | "--schema-key-id") ->
            Some " To serialize with a subject's latest schema, use --value-subject or --key-subject."
        | "cat produce", "-l" -> Some " Use < FILE for the lines of a file."
        | "topic describe", ("-c" | "--print-configs") -> Some " Use `tansu config get --topic NAME --all`."
        | "topic", "--delete" -> Some " `tansu topic delete` accepts patterns with * and ?, but no regular expressions."
        | "topic alter", ("-n" | "--num") -> Some " Use --partitions for the new total, or --add-partitions."
        | "topic delete-records", ("-o" | "--offset") -> Some " Use --before with an offset or a time."
        | "topic delete-records", ("-p" | "--partition" | "--partitions") -> Some " Name partitions as in orders:0,2."
        | "group reset-offsets", "--to" ->
            Some " It accepts start, end, a time, or a duration such as -15m. For an offset, use --to-offset."
        | "user create", ("-p" | "--password" | "--new-password" | "--mechanism") ->
            Some
                " Other local users can see arguments, so enter the password when asked, or use --password-file. It \
                 applies to both SCRAM mechanisms."
        | "user", "update" -> Some " `tansu user create NAME` also changes a password."
        | ("acl create" | "acl list" | "acl delete"), ("--allow-principal" | "--deny-principal") ->
            Some " Give each user without a flag. To create a deny ACL, add --deny."
        | "acl", "--remove" -> Some " `tansu acl delete --dry-run` shows the ACLs that its arguments match."
        | "", "security" -> Some " Use `tansu acl` or `tansu user`."
        | "", _ when typed.StartsWith("kafka-", StringComparison.Ordinal) ->
            Some " `tansu kafka-tool NAME` runs Kafka's tools with their own flags."
        | "broker", ("-b" | "-t" | "-G") ->
            Some " Add a command, or kcat's -C, -P or -L. To consume in a group, use `tansu cat consume --group`."
        | _, "-X" -> Some " Put client properties in a file for --command-config, or use the BOOTSTRAP_ variables."
        | "cat produce", ("-f" | "--file") ->
            Some
                " Use --key-separator for lines with keys, --json for JSON lines, --whole-file FILE for a file as one \
                 record, or < FILE for its lines."
        | ("apply" | "schema register" | "schema check"), ("-f" | "--file") -> Some " Give the file without a flag."
        | ("topic" | "cat"), ("copy" | "cp" | "clone") ->
            Some
                " Use `tansu topic restore SOURCE --at now --as TARGET --without-offsets` for a new topic, `tansu cat \
                 resend SOURCE --to TARGET` for an existing one, or `tansu mirror` for another cluster."
        | _ -> None

    let private isDestructive (name: string) =
        [
            "delete"
            "reset"
            "erase"
            "abort"
            "promote"
            "--to-"
            "--all"
            "--permanent"
            "--accept-loss"
        ]
        |> List.exists (fun part -> name.Contains(part, StringComparison.Ordinal))

    // A likeness must not lead from `undelete` to `delete`, or from `--to` to one of several targets.
    let private withoutRisks (typed: string) (names: string list) =
        let completed =
            names
            |> List.filter (fun name ->
                name.StartsWith(typed, StringComparison.Ordinal)
                || name.EndsWith(" " + typed, StringComparison.Ordinal)
                || (typed.StartsWith '-'
                    && name.EndsWith(typed.Substring 1, StringComparison.Ordinal)))

        let isTypo (name: string) =
            abs (name.Length - typed.Length) <= 2
            && Spelling.mistakes typed name <= (if typed.StartsWith name[0] then 2 else 1)

        names
        |> List.filter (fun name -> not (isDestructive name) || completed = [ name ] || isTypo name)

    /// Suggests one of the commands or flags for an unknown one, by its meaning or else by its spelling.
    let hint (typed: string) (names: string list) =
        let hasWord (name: string) =
            Array.contains (typed.TrimStart '-') (name.Split('-', StringSplitOptions.RemoveEmptyEntries))

        let meant = synonymsOf typed |> List.tryFind (fun name -> List.contains name names)
        let alike = withoutRisks typed names

        match meant, Spelling.hint typed alike, List.tryFind hasWord alike with
        | Some name, _, _
        | None, "", Some name -> $" Did you mean '{name}'?"
        | None, bySpelling, _ -> bySpelling
