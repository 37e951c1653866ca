namespace Tansu.CommandLine

open System
open System.Collections.Generic
open System.IO
open System.Text.RegularExpressions

/// A command line before the variables are read.
[<NoComparison; NoEquality>]
type internal ParsedArguments =
    /// A help text or a mistake, which needs no variables.
    | Answered of command: Command
    /// The flags of a broker.
    | Server of flags: Map<string, string>
    /// The arguments of another command, and their reader.
    | Client of command: string * typed: (string * string) list * run: (Invocation -> Command)

/// Derives defaults for a broker's variables from the settings of another product. The argument has all variables, and
/// each flag under the name of its variable.
type VariableImport = delegate of IReadOnlyDictionary<string, string> -> IReadOnlyDictionary<string, string>

/// The `tansu` command line.
[<AbstractClass; Sealed>]
type CommandLine private () =
    static let maxArguments = 1000

    static let refuseWith (hint: string) (command: string) (line: string) =
        let ended =
            if line.EndsWith '.' || line.EndsWith '?' then
                line
            else
                line + "."

        Refuse($"tansu: {ended}{hint} Try '{command} --help'.", 2)

    static let refuse command line = refuseWith "" command line

    static let refuseArguments (command: string) (line: string) =
        let flags =
            (if command = "broker" then [ "--help"; "--version" ] else [])
            @ List.map _.Flag (Help.flagsOf command)

        let hint =
            match line.Split '\'' with
            | [| "unrecognized argument: "; typed; _ |] ->
                match RustTansu.hintFor typed, Habits.advice command typed with
                | Some hint, _ when command = "broker" -> hint
                | _, Some advice -> advice
                | _ -> Habits.hint typed flags
            | _ -> ""

        refuseWith hint $"tansu {command}" line

    static let checking (command: string) (split: unit -> ParsedArguments) =
        try
            split ()
        with WrongUsage line ->
            Answered(refuseArguments command line)

    static let parseCommand (command: ClientCommand) (arguments: string array) =
        checking command.Name (fun () ->
            match Arguments.ofCommand command arguments with
            | Some typed -> Client(command.Name, typed, command.Run)
            | None -> Answered(Print(Help.ofCommand command)))

    static let parseBroker (arguments: string array) =
        checking "broker" (fun () ->
            match Arguments.ofBroker arguments with
            | Some flags -> Server flags
            | None -> Answered(Print(Help.ofBroker ())))

    static let parseVerification (arguments: string array) =
        checking "verify-store" (fun () ->
            match VerifyCommand.split (Habits.withStoreFlag VerifyCommand.verification.Declared arguments) with
            | Ok typed -> Client("verify-store", typed, VerifyCommand.verification.In)
            | Error help -> Answered(Print help))

    static let complete (line: string) =
        match Completion.offer line with
        | Completion.Words words -> Answered(Print(String.concat "\n" words))
        | Completion.Names(kind, start, connection) -> Client("completion", connection, Completion.names kind start)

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
    static let parseWords (version: string) (arguments: string array) : ParsedArguments =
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
            Answered(Print(Help.ofAll version))
        elif first = "--version" || first = "version" then
            Answered(Print $"tansu {version}")
        elif first.StartsWith("-", StringComparison.Ordinal) then
            parseBroker arguments
        // Handle these before the help's lists are made, which a broker does not need.
        elif first = "broker" then
            parseBroker arguments[1..]
        elif first = "verify-store" then
            parseVerification arguments[1..]
        elif first = "__complete" && arguments.Length = 2 then
            complete arguments[1]
        // The program runs the check itself, without reading any settings.
        elif first = "health" then
            if Array.exists isHelp arguments then
                Answered(Print(Help.ofHealth ()))
            else
                Answered(refuse "tansu health" "'health' takes no arguments; `tansu cluster --check` asks any cluster")
        elif first = "completion" then
            match arguments[1..] with
            | [| "bash" | "zsh" |] -> Answered(Print(Completion.script ()))
            | rest when Array.exists isHelp rest -> Answered(Print(Help.ofCompletion ()))
            | _ -> Answered(refuse "tansu completion" "'completion' needs a shell: bash or zsh")
        elif not (Help.isGroup first) || Option.exists isMeant (ClientCommands.tryFind first) then
            match ClientCommands.tryFind first with
            | None -> Answered(refuseWith (Help.commandHint first) "tansu" $"unknown command '{first}'")
            | Some command when Array.exists isHelp arguments[1..] -> Answered(Print(Help.ofCommand command))
            | Some command -> parseCommand command arguments[1..]
        elif arguments.Length = 1 then
            let choices = String.concat ", " (Help.choices first)
            Answered(refuse $"tansu {first}" $"'{first}' requires a subcommand: {choices}")
        elif isHelp arguments[1] then
            Answered(Print(Help.ofGroup first))
        else
            match ClientCommands.tryFind $"{first} {arguments[1]}" with
            | None ->
                let hint =
                    match Habits.advice first arguments[1], Habits.hint arguments[1] (Help.choices first) with
                    | Some advice, _ -> advice
                    | None, "" -> " Available commands: " + String.concat ", " (Help.choices first) + "."
                    | None, near -> near

                Answered(refuseWith hint $"tansu {first}" $"unknown command '{first} {arguments[1]}'")
            | Some command when
                arguments
                |> Array.exists (fun argument -> argument = "--help" || argument = "-h")
                ->
                Answered(Print(Help.ofCommand command))
            | Some command -> parseCommand command arguments[2..]

    static let variablesOf (command: Command) =
        match command with
        | Print _ -> []
        | UseCluster _ -> Variables.ofClients ()
        | Refuse _ -> Variables.ofClients () @ Variables.ofBroker ()
        | RunBroker _
        | VerifyStore _
        | DumpStore _
        | UseStores _
        | CheckStore _ -> Variables.ofBroker ()

    // The file may be another application's, so an invalid line counts only if it may set a variable of the command.
    static let unlessInvalid (invalid: (string * string) list) (command: Command) =
        let known = if invalid.IsEmpty then [] else variablesOf command

        match invalid |> List.tryFind (fst >> Variables.isMeantBy known) with
        | Some(_, error) -> Refuse($"tansu: {error}", 1)
        | None -> command

    // Completes a command line with the variables. A broken `.env` file does not stand in the way of the help.
    static let settle import (names: string seq) (variable: string -> string option) (dotEnvText: string) parsed =
        let tryMistake (dotEnv: Map<string, string>) (flags: Map<string, string>) (line: Invocation) =
            Seq.append names dotEnv.Keys
            |> Seq.map (fun name -> name, defaultArg (line.Lookup name) "")
            |> List.ofSeq
            |> Variables.tryUnsafeMistake (fun flag ->
                flags.ContainsKey flag.Name || (line.Lookup flag.Variable).IsSome)
            |> Option.map (fun reason -> Refuse($"tansu: {reason}", 2))

        let read (next: Map<string, string> -> Invocation -> Command) =
            if String.length dotEnvText > DotEnv.MaxCharacters then
                Refuse($"tansu: .env has {dotEnvText.Length} characters; at most {DotEnv.MaxCharacters} are allowed", 1)
            else
                let dotEnv, invalid = DotEnv.read dotEnvText

                // The environment takes precedence over the file. An empty variable counts as not set.
                let merged name =
                    match variable name with
                    | Some value when value <> "" -> Some value
                    | _ -> dotEnv |> Map.tryFind name |> Option.filter (fun value -> value <> "")

                // Libraries read the process's environment, which others may see. They need no password of a user.
                let missing =
                    dotEnv
                    |> Map.filter (fun name _ -> (variable name).IsNone && name <> BrokerFlags.AdminPasswordVariable)

                next dotEnv { Typed = []; Lookup = merged; DotEnv = missing }
                |> unlessInvalid invalid

        match parsed with
        | Answered command -> command
        | Client(command, typed, run) ->
            try
                read (fun dotEnv line ->
                    match run { line with Typed = typed } with
                    | VerifyStore(url, _, _, _, _)
                    | DumpStore(url, _, _)
                    | CheckStore(url, _, _) as onStore when url = BrokerFlags.StorageEngine.Default ->
                        defaultArg (tryMistake dotEnv (Map typed) line) onStore
                    | other -> other)
            with WrongUsage reason ->
                refuse $"tansu {command}" reason
        | Server flags ->
            read (fun dotEnv line ->
                tryMistake dotEnv flags line
                |> Option.defaultWith (fun () ->
                    match
                        Configuration.broker { Flag = flags.TryFind; Variable = import dotEnv flags line.Lookup }
                    with
                    | Error reason -> Refuse($"tansu: {reason}", 2)
                    | Ok options -> RunBroker(options, line.DotEnv)))

    // A URL in the wrong place would come back in the message, with its password.
    static let withoutSecrets (arguments: string array) (command: Command) =
        let hide (text: string) (argument: string) =
            if Regex.IsMatch(argument, ":/.*:.*@|://.*password=") then
                text.Replace(argument, argument.Substring(0, argument.IndexOf ':') + "://…")
            else
                text

        match command with
        | Refuse(text, exitCode) -> Refuse(Array.collect Splitter.halves arguments |> Array.fold hide text, exitCode)
        | _ -> command

    static let withImported
        (import: VariableImport)
        (names: string seq)
        (dotEnv: Map<string, string>)
        (flags: Map<string, string>)
        (variable: string -> string option)
        =
        let given = Dictionary<string, string>()

        for name in Seq.append names dotEnv.Keys do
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

        let parsed =
            if arguments.Length = 0 then
                Server Map.empty
            elif arguments.Length > maxArguments then
                Answered(Refuse($"tansu: more than {maxArguments} arguments", 2))
            else
                parseWords version (commandFirst arguments |> List.ofArray |> unaliased |> Array.ofList)

        settle (withImported import names) names variable (defaultArg (Option.ofObj dotEnvText) "") parsed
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
        let known = variablesOf command
        let dotEnv, _ = DotEnv.read dotEnvText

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
                let text = if file.Exists then File.ReadAllText path else ""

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
