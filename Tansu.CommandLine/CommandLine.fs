namespace Tansu.CommandLine

open System
open System.Collections.Generic
open System.IO
open System.Runtime.CompilerServices
open System.Text.RegularExpressions
open Argu
open Tansu.Codec.Text

/// The result of reading a command line.
[<NoComparison>]
type Command =
    /// Run a broker. `dotEnv` has the variables of the `.env` file that the environment does not set itself.
    | RunBroker of options: BrokerOptions * dotEnv: IReadOnlyDictionary<string, string>
    /// Check a store with a number of races. `dotEnv` is as for a broker.
    | VerifyStore of
        storageEngine: string *
        dataStore: (string | null) *
        rounds: int *
        json: bool *
        dotEnv: IReadOnlyDictionary<string, string>
    /// Print the content of a store. `dotEnv` is as for a broker.
    | DumpStore of storageEngine: string * task: DumpTask * dotEnv: IReadOnlyDictionary<string, string>
    /// Find damage in a store. `dotEnv` is as for a broker.
    | CheckStore of storageEngine: string * task: CheckTask * dotEnv: IReadOnlyDictionary<string, string>
    /// Run a client command on a cluster.
    | UseCluster of settings: ClientSettings * task: ClientTask
    /// Print a text to standard output, and exit with code 0.
    | Print of text: string
    /// Print a text to standard error, and exit with a code: 2 for wrong usage or values, 1 for an unreadable `.env`.
    | Refuse of text: string * exitCode: int
    /// Restore or fork a cluster, or manage its forks. `dotEnv` is as for a broker.
    | UseStores of task: StoreTask * json: bool * dotEnv: IReadOnlyDictionary<string, string>

/// A command before its values are read.
[<NoComparison; NoEquality>]
type internal ParsedArguments =
    /// The flags of a broker, or if `rounds` is given, of a check of its store.
    | Server of flags: Map<string, string> * rounds: (string * bool) option
    /// The arguments of a client command.
    | Client of command: string * typed: ClientReading.TypedFlags
    /// A shell asks for names, as `Completion.Names` describes.
    | Completing of kind: string * start: string * connection: ClientReading.TypedFlags
    /// Wrong usage that Argu accepts.
    | WrongArguments of line: string

/// Splits the arguments of the commands of the tool with Argu.
module internal ArgumentParsing =
    // Argu reads a union by reflection when it parses one, so create a parser only for the typed command.
    let private results<'Argument when 'Argument :> IArgParserTemplate> (command: string) (arguments: string array) =
        let parser =
            ArgumentParser.Create<'Argument>(programName = $"tansu {command}", errorHandler = ExceptionExiter())

        parser.ParseCommandLine(arguments).GetAllResults()

    // Find mistakes that Argu lets pass. It accepts flags of other commands, treats unknown flags as arguments, and
    // takes a value after a switch.
    let private mistake (command: ClientCommand) (arguments: string array) (typed: ClientReading.TypedFlags) =
        let isKnown flag =
            command.Flags |> List.exists (fun known -> known.Flag = flag)

        let isValued (flag: string) =
            arguments
            |> Array.exists (fun argument ->
                argument.StartsWith(flag + "=", StringComparison.Ordinal)
                && argument.Length > flag.Length + 1)

        typed
        |> List.tryPick (fun (flag, value) ->
            if flag = "" && (value.StartsWith '-' || not (isKnown "")) then
                Some $"unrecognized argument: '{value}'"
            elif not (isKnown flag) then
                Some $"unrecognized argument: '{flag}'"
            elif flag <> "" && value = "" && isValued flag then
                Some $"{flag} takes no value"
            else
                None)

    let private isFlag (word: string) =
        let isOf (command: ClientCommand) =
            command.Flags |> List.exists (fun flag -> flag.Flag = word)

        word.StartsWith '-'
        && (List.contains word [ "-b"; "-g"; "-t" ] || List.exists isOf ClientCommands.all)

    // Up to 0.8.0, these words could be the value of any flag, as in `--search --csv`.
    let private isNewFlag (word: string) =
        Regex.IsMatch(
            word,
            "^--(add-partitions|csv|fields|partitioner|skip-rejected|unused|use|where|without-offsets)$"
        )

    // Separates the flags that a command lists, with their values, from the other words.
    let rec private takeListed (command: ClientCommand) (listed: ClientReading.TypedFlags) others (words: string list) =
        match words with
        | [] -> Ok(List.rev listed, List.rev others)
        | word :: rest ->
            match command.Flags |> List.tryFind (fun flag -> flag.Flag = word && word <> ""), rest with
            | None, value :: _ when List.contains word [ "--topic"; "-t"; "--group"; "-g" ] && isFlag value ->
                Error $"parameter '{word}' must be followed by <name>, but was '{value}'"
            | None, _ -> takeListed command listed (word :: others) rest
            | Some flag, _ when flag.Value = "" -> takeListed command ((word, "") :: listed) others rest
            | Some flag, [] -> Error $"argument '{word}' must be followed by <{flag.Value}>"
            | Some flag, value :: _ when isFlag value && (isNewFlag word || not (isNewFlag value)) ->
                Error $"parameter '{word}' must be followed by <{flag.Value}>, but was '{value}'"
            | Some _, value :: rest -> takeListed command ((word, value) :: listed) others rest

    let private validated (command: ClientCommand) (arguments: string array) (typed: ClientReading.TypedFlags) =
        let needed = Habits.withoutNeedless command typed

        // In `--execute=false` the value would pass for a name, and the command would act.
        let valuedConsent =
            arguments
            |> Array.tryFind (fun argument -> Regex.IsMatch(argument, "^--(execute|yes|dry-run)="))

        let wrong = mistake command arguments needed

        match valuedConsent, wrong, ClientReading.readBy ClientReading.consent typed with
        | Some argument, _, _ -> WrongArguments $"{argument.Substring(0, argument.IndexOf '=')} takes no value"
        | None, Some line, _
        | None, None, Error line -> WrongArguments line
        | None, None, Ok _ -> Client(command.Name, needed)

    let private client (command: ClientCommand) (arguments: string array) =
        let words = Array.collect BrokerArguments.split arguments |> List.ofArray

        match takeListed command [] [] words with
        | Error line -> WrongArguments line
        | Ok(listed, others) ->
            results<ClientArgument> command.Name (Array.ofList others)
            |> List.map (ClientArgument.FlagAndValue >> Habits.asArgument command)
            |> List.append listed
            |> validated command arguments

    let private verifyStore arguments =
        let folder (flags, rounds, json) argument =
            match argument with
            | VerifyArgument.Storage_Engine url -> Map.add BrokerFlags.StorageEngine.Name url flags, rounds, json
            | VerifyArgument.Data_Store url -> Map.add BrokerFlags.DataStore.Name url flags, rounds, json
            | VerifyArgument.Rounds rounds -> flags, rounds, json
            | VerifyArgument.Cluster -> Map.add "--cluster" "" flags, rounds, json
            | VerifyArgument.Duration time -> Map.add "--duration" time flags, rounds, json
            | VerifyArgument.Second_Env name -> Map.add "--second-env" name flags, rounds, json
            | VerifyArgument.Json -> flags, rounds, true

        let flags, rounds, json =
            results<VerifyArgument> "verify-store" (Array.collect BrokerArguments.split arguments)
            |> List.fold folder (Map.empty, $"{Verification.DefaultRounds}", false)

        Server(flags, Some(rounds, json))

    /// Returns the flags that a command takes.
    let flagsOf (command: string) =
        (if command = "broker" then [ "--help"; "--version" ] else [])
        @ List.map _.Flag (Help.flagsOf command)

    /// Splits the arguments of a command.
    let parse (command: string) (arguments: string array) =
        let arguments = Habits.withStoreFlag (Help.flagsOf command) arguments

        match command with
        | "verify-store" -> verifyStore arguments
        | _ ->
            match ClientCommands.tryFind command with
            | Some command -> client command arguments
            | None -> invalidArg (nameof command) command

/// Derives defaults for a broker's variables from the settings of another product. The argument has all variables, and
/// each flag under the name of its variable.
type VariableImport = delegate of IReadOnlyDictionary<string, string> -> IReadOnlyDictionary<string, string>

/// The `tansu` command line.
[<AbstractClass; Sealed>]
type CommandLine private () =
    static let maxArguments = 1000

    // Argu prints the whole help after its error message, so keep only the first line.
    static let firstLine (message: string) =
        let line = (message.Split([| '\n' |])[0]).Trim()

        if line.StartsWith("ERROR: ", StringComparison.Ordinal) then
            line.Substring "ERROR: ".Length
        else
            line

    static let refuseWith (hint: string) (command: string) (line: string) =
        let ended =
            if line.EndsWith '.' || line.EndsWith '?' then
                line
            else
                line + "."

        Refuse($"tansu: {ended}{hint} Try '{command} --help'.", 2)

    static let refuse command line = refuseWith "" command line

    static let refuseArguments (command: string) (line: string) =
        let hint =
            match line.Split '\'' with
            | [| "unrecognized argument: "; typed; _ |] ->
                match RustTansu.hintFor typed, Habits.advice command typed with
                | Some hint, _ when command = "broker" -> hint
                | _, Some advice -> advice
                | _ -> Habits.hint typed (ArgumentParsing.flagsOf command)
            | _ -> ""

        refuseWith hint $"tansu {command}" line

    // Argu is slow to start. A broker must not load it, so no other method may inline this one.
    [<MethodImpl(MethodImplOptions.NoInlining)>]
    static let parseCommand (command: string) (arguments: string array) : Choice<ParsedArguments, Command> =
        try
            match ArgumentParsing.parse command arguments with
            | WrongArguments line -> Choice2Of2(refuseArguments command line)
            | parsed -> Choice1Of2 parsed
        with :? ArguParseException as refusal ->
            if refusal.ErrorCode = ErrorCode.HelpText then
                Choice2Of2(Print refusal.Message)
            else
                Choice2Of2(refuseArguments command (firstLine refusal.Message))

    static let parseBroker (arguments: string array) =
        match BrokerArguments.read arguments with
        | BrokerArguments.Flags flags -> Choice1Of2(Server(flags, None))
        | BrokerArguments.HelpWanted -> Choice2Of2(Print(Help.ofBroker ()))
        | BrokerArguments.Mistake line -> Choice2Of2(refuseArguments "broker" line)

    static let complete (line: string) =
        match Completion.offer line with
        | Completion.Words words -> Choice2Of2(Print(String.concat "\n" words))
        | Completion.Names(kind, start, connection) -> Choice1Of2(Completing(kind, start, connection))

    // Flags of all commands may stand before the command.
    static let commandFirst (arguments: string array) =
        match Habits.leadingFlags (List.ofArray arguments) with
        | flags, (first :: _ as rest) when not (first.StartsWith '-') -> Array.ofList (rest @ flags)
        | _ -> arguments

    static let rec unaliased (arguments: string list) =
        match arguments with
        | "help" :: (first :: _ as rest) when not (first.StartsWith '-') -> unaliased (rest @ [ "--help" ])
        | [ "backup" ] -> [ "backup"; "--help" ]
        | _ -> Aliases.rewritten arguments

    // Without a command, or with flags only, the command is `broker`.
    static let parseWords (version: string) (arguments: string array) : Choice<ParsedArguments, Command> =
        let isHelp argument =
            Array.contains argument [| "--help"; "-h"; "help" |]

        let first = arguments[0]

        // Some groups, such as `cluster` and `fork`, are also commands by themselves.
        let isMeant (command: ClientCommand) =
            arguments.Length = 1
            || arguments[1].StartsWith '-'
            || isHelp arguments[1]
            || (command.Flags |> List.exists (fun flag -> flag.Flag = "")
                && not (List.contains arguments[1] (Help.choices first)))

        if isHelp first then
            Choice2Of2(Print(Help.ofAll version))
        elif first = "--version" || first = "version" then
            Choice2Of2(Print $"tansu {version}")
        elif first.StartsWith("-", StringComparison.Ordinal) then
            parseBroker arguments
        // Handle these before the help's lists are made, which a broker does not need.
        elif first = "broker" then
            parseBroker arguments[1..]
        elif first = "verify-store" then
            parseCommand first arguments[1..]
        elif first = "__complete" && arguments.Length = 2 then
            complete arguments[1]
        // The program runs the check itself, without reading any settings.
        elif first = "health" then
            if Array.exists isHelp arguments then
                Choice2Of2(Print(Help.ofHealth ()))
            else
                Choice2Of2(
                    refuse "tansu health" "'health' takes no arguments; `tansu cluster --check` asks any cluster"
                )
        elif first = "completion" then
            match arguments[1..] with
            | [| "bash" | "zsh" |] -> Choice2Of2(Print(Completion.script ()))
            | rest when Array.exists isHelp rest -> Choice2Of2(Print(Help.ofCompletion ()))
            | _ -> Choice2Of2(refuse "tansu completion" "'completion' needs a shell: bash or zsh")
        elif not (Help.isGroup first) || Option.exists isMeant (ClientCommands.tryFind first) then
            match ClientCommands.tryFind first with
            | None -> Choice2Of2(refuseWith (Help.commandHint first) "tansu" $"unknown command '{first}'")
            | Some command when Array.exists isHelp arguments[1..] -> Choice2Of2(Print(Help.ofCommand command))
            | Some _ -> parseCommand first arguments[1..]
        elif arguments.Length = 1 then
            let choices = String.concat ", " (Help.choices first)
            Choice2Of2(refuse $"tansu {first}" $"'{first}' requires a subcommand: {choices}")
        elif isHelp arguments[1] then
            Choice2Of2(Print(Help.ofGroup first))
        else
            match ClientCommands.tryFind $"{first} {arguments[1]}" with
            | None ->
                let hint =
                    match Habits.advice first arguments[1], Habits.hint arguments[1] (Help.choices first) with
                    | Some advice, _ -> advice
                    | None, "" -> " Available commands: " + String.concat ", " (Help.choices first) + "."
                    | None, near -> near

                Choice2Of2(refuseWith hint $"tansu {first}" $"unknown command '{first} {arguments[1]}'")
            | Some command when
                arguments
                |> Array.exists (fun argument -> argument = "--help" || argument = "-h")
                ->
                Choice2Of2(Print(Help.ofCommand command))
            | Some command -> parseCommand command.Name arguments[2..]

    static let settle
        (import: Map<string, string> -> (string -> string option) -> string -> string option)
        (variable: string -> string option)
        (dotEnv: Map<string, string>)
        (parsed: ParsedArguments)
        =
        // The environment takes precedence over the file. An empty variable counts as not set.
        let merged name =
            match variable name with
            | Some value when value <> "" -> Some value
            | _ -> dotEnv |> Map.tryFind name |> Option.filter (fun value -> value <> "")

        // Libraries read the process's environment, which others may see. They need no password of a user.
        let missing =
            dotEnv
            |> Map.filter (fun name _ -> (variable name).IsNone && name <> BrokerFlags.AdminPasswordVariable)

        let withStore flags next =
            match Configuration.broker { Flag = flags; Variable = merged } with
            | Error line -> Refuse($"tansu: {line}", 2)
            | Ok options -> next options

        let withVariables apply readTask command typed =
            let read variable =
                ClientReading.read readTask command variable typed

            match ClientReading.readBy apply typed |> Result.bind read with
            | Ok(settings, task) -> UseCluster(settings, task)
            | Error line -> refuse $"tansu {command}" line

        let withCluster readTask command typed =
            withVariables (ProfileReading.applied merged) readTask command typed

        match parsed with
        | WrongArguments line -> refuse "tansu" line
        | Completing("profile", start, _) ->
            ProfileReading.folder merged
            |> Option.map (fun folder -> Profiles(folder).Names)
            |> Option.defaultValue [||]
            |> Array.filter _.StartsWith(start, StringComparison.Ordinal)
            |> String.concat "\n"
            |> Print
        | Completing(kind, start, connection) ->
            // The shell takes no keys while it waits, so the default is short.
            let typed =
                if ClientReading.has "--timeout-ms" connection then
                    connection
                else
                    ("--timeout-ms", "2s") :: connection

            withCluster (fun _ _ -> CompleteNames((kind = "group"), start)) "completion" typed
        | Client("dump", typed) ->
            let engine flag =
                typed
                |> List.tryPick (fun (name, value) -> if name = flag then Some value else None)

            // Only flags choose a broker: BOOTSTRAP_SERVER may be set for other commands while no broker runs.
            let asksBroker =
                ClientReading.has ClientCommands.BootstrapServer typed
                || ClientReading.has ClientCommands.CommandConfig typed
                || ClientReading.has ClientCommands.Profile typed

            match RecordReading.dump typed with
            | Ok _ when asksBroker && ClientReading.has BrokerFlags.StorageEngine.Name typed ->
                refuse "tansu dump" "--storage-engine and a broker are mutually exclusive"
            | Ok task when asksBroker -> withCluster (fun _ _ -> DumpThroughBroker task) "dump" typed
            | Ok task ->
                withStore engine (fun options -> DumpStore(options.Get BrokerFlags.StorageEngine, task, missing))
            | Error line -> refuse "tansu dump" line
        | Client("check", typed) ->
            // The checked store may be the standby itself, which a broker's configuration would reject.
            let variable name =
                if name = BrokerFlags.StandbyStore.Variable then
                    None
                else
                    merged name

            match
                StoreReading.check merged typed,
                Configuration.broker { Flag = (Map typed).TryFind; Variable = variable }
            with
            | Error line, _ -> refuse "tansu check" line
            | _, Error line -> Refuse($"tansu: {line}", 2)
            | Ok task, Ok options ->
                let task = { task with DataStoreUrl = options.Get BrokerFlags.DataStore }
                CheckStore(options.Get BrokerFlags.StorageEngine, task, missing)
        | Client("standby drill", typed) ->
            match StoreReading.drill merged typed with
            | Ok task -> UseStores(task, ClientReading.has "--json" typed, missing)
            | Error line -> refuse "tansu standby drill" line
        | Client("backup" as command, typed)
        | Client("restore" | "fork" | "fork list" | "fork release" | "promote" | "standby lost" as command, typed) ->
            match StoreReading.read command typed with
            | Ok task -> UseStores(task, ClientReading.has "--json" typed, missing)
            | Error line -> refuse $"tansu {command}" line
        | Client("top" | "connections" | "connections close" | "cost" | "support-bundle" as command, typed) ->
            withCluster SurveyReading.task command typed
        | Client("mirror", typed) ->
            match MirrorReading.read merged typed with
            | Ok(settings, task) -> UseCluster(settings, task)
            | Error line -> refuse "tansu mirror" line
        | Client(command, typed) when command.StartsWith("schema ", StringComparison.Ordinal) ->
            withCluster SchemaReading.task command typed
        | Client(command, typed) when command.StartsWith("quota ", StringComparison.Ordinal) ->
            withCluster QuotaReading.task command typed
        | Client(command, typed) when command.StartsWith("profile ", StringComparison.Ordinal) ->
            withVariables (fun _ -> merged) (ProfileReading.task merged) command typed
        | Client(command, typed) -> withCluster RecordReading.task command typed
        | Server(flags, None) ->
            match Configuration.broker { Flag = flags.TryFind; Variable = import flags merged } with
            | Error line -> Refuse($"tansu: {line}", 2)
            | Ok options -> RunBroker(options, missing)
        | Server(flags, Some(rounds, json)) ->
            withStore flags.TryFind (fun options ->
                match Value.wholeNumber 1 Verification.MaxRounds rounds with
                | Ok rounds when TrialReading.isAsked flags ->
                    match TrialReading.read options rounds flags with
                    | Ok trial -> UseStores(TryCluster trial, json, missing)
                    | Error line -> refuse "tansu verify-store" line
                | Ok rounds ->
                    let dataStore = options.Get BrokerFlags.DataStore
                    VerifyStore(options.Get BrokerFlags.StorageEngine, dataStore, rounds, json, missing)
                | Error allowed -> Refuse($"tansu: --rounds: expected {allowed}", 2))

    // A URL in the wrong place would come back in the message, with its password.
    static let withoutSecrets (arguments: string array) (command: Command) =
        let hide (text: string) (argument: string) =
            if Regex.IsMatch(argument, ":/.*:.*@|://.*password=") then
                text.Replace(argument, argument.Substring(0, argument.IndexOf ':') + "://…")
            else
                text

        match command with
        | Refuse(text, exitCode) ->
            Refuse(Array.collect BrokerArguments.split arguments |> Array.fold hide text, exitCode)
        | _ -> command

    static let withImported
        (import: VariableImport)
        (names: string seq)
        (flags: Map<string, string>)
        (variable: string -> string option)
        =
        let given = Dictionary<string, string>()

        for name in names do
            given[name] <- defaultArg (variable name) ""

        for flag in BrokerFlags.All |> List.filter (_.Name >> flags.ContainsKey) do
            given[flag.Variable] <- Value.unquoted flags[flag.Name]

        let imported = import.Invoke given

        fun name ->
            match variable name, imported.TryGetValue name with
            | None, (true, value) -> Some value
            | own, _ -> own

    static let noImport = VariableImport(fun _ -> Map.empty)

    static let parse
        import
        (names: string seq)
        (arguments: string array)
        version
        (variable: Func<string, string | null>)
        (dotEnvText: string | null)
        =
        let variable name =
            variable.Invoke name |> Option.ofObj |> Option.map Value.unquoted

        let flags =
            if arguments.Length = 0 then
                Choice1Of2(Server(Map.empty, None))
            elif arguments.Length > maxArguments then
                Choice2Of2(Refuse($"tansu: more than {maxArguments} arguments", 2))
            else
                parseWords version (commandFirst arguments |> List.ofArray |> unaliased |> Array.ofList)

        match flags with
        | Choice2Of2 command -> withoutSecrets arguments command
        | Choice1Of2 flags ->
            match DotEnv.parse (dotEnvText |> Option.ofObj |> Option.defaultValue "") with
            | Error line -> Refuse($"tansu: {line}", 1)
            | Ok dotEnv ->
                settle (withImported import (Seq.append names dotEnv.Keys)) variable dotEnv flags
                |> withoutSecrets arguments

    /// Reads a command line. `variable` reads the process's environment, and returns null for a variable that is not
    /// set. `dotEnvText` is the text of the `.env` file; null if there is none.
    static member Parse
        (arguments: string array, version: string, variable: Func<string, string | null>, dotEnvText: string | null)
        : Command =
        parse noImport [] arguments version variable dotEnvText

    /// Returns a warning for each variable whose name is nearly one that the command reads. `names` are those of the
    /// process's environment. The other parameters are as for `Parse`.
    static member NearMisses
        (command: Command, names: string seq, variable: Func<string, string | null>, dotEnvText: string)
        : string list =
        let known =
            match command with
            | Print _ -> []
            | UseCluster _ -> Variables.ofClients ()
            | Refuse _ -> Variables.ofClients () @ Variables.ofBroker ()
            | RunBroker _
            | VerifyStore _
            | DumpStore _
            | UseStores _
            | CheckStore _ -> Variables.ofBroker ()

        let dotEnv = DotEnv.parse dotEnvText |> Result.defaultValue Map.empty

        let isSet name =
            dotEnv.ContainsKey name || not (String.IsNullOrEmpty(variable.Invoke name))

        Variables.nearMisses known isSet ".env" dotEnv.Keys
        @ Variables.nearMisses known isSet "the environment" names
        @ [
            if command.IsRunBroker then
                for name in Seq.append names dotEnv.Keys |> Seq.distinct do
                    match RustTansu.hintFor name with
                    | Some hint when isSet name -> $"warning: {name} is ignored.{hint}"
                    | _ -> ()
        ]

    /// Reads a command line with this process's environment and the `.env` file of a folder.
    static member ParseHere(arguments: string array, version: string, folder: string) : Command =
        CommandLine.ParseHere(arguments, version, folder, Action<string> ignore, noImport)

    /// Reads a command line in the same way, and gives `warn` the lines of `NearMisses`. Only a broker calls `import`.
    static member ParseHere
        (arguments: string array, version: string, folder: string, warn: Action<string>, import: VariableImport)
        : Command =
        let path = Path.Combine(folder, ".env")

        try
            let file = FileInfo path

            // A file has at least as many bytes as characters, so a huge file can be refused without reading it.
            if file.Exists && file.Length > 4L * int64 DotEnv.MaxCharacters then
                Refuse($"tansu: {path} is too large ({file.Length} bytes)", 1)
            else
                let text =
                    if file.Exists then
                        TextFiles.Decode(File.ReadAllBytes path)
                    else
                        ""

                let variable =
                    Func<string, string | null>(fun name -> Environment.GetEnvironmentVariable name)

                let names = Environment.GetEnvironmentVariables().Keys |> Seq.cast<string>
                let command = parse import names arguments version variable text

                for line in CommandLine.NearMisses(command, names, variable, text) do
                    warn.Invoke line

                command
        with
        | :? IOException
        | :? UnauthorizedAccessException -> Refuse($"tansu: {path} cannot be read", 1)
