namespace Tansu.CommandLine

open System
open System.Text

/// Writes the help of `tansu`, of a group of commands, of a command for a cluster, and of `broker`. Argu writes the
/// help of `verify-store`.
module internal Help =
    let private width = 100

    // The name and purpose of each command. A name of two words, such as `topic create`, is a command in a group.
    let private commands = [ for command in ClientCommands.all -> command.Name, command.Purpose ]

    // All commands by their jobs. The whole help has to fit 24 lines of 80 columns.
    let private jobs = [
        "broker", "run a broker; `tansu` alone does the same"
        "cluster [upgrade|add-shards|set-history]", "see brokers, versions; manage them"
        "top|cost|support-bundle|connections [close]", "load, bill, bug report, clients"
        "cat produce|consume", "write and read records"
        "topic list|describe|create|alter|delete", "see, manage topics; add partitions"
        "topic delete-records|undelete|restore", "empty a topic; undo a deletion"
        "group list|describe", "see consumer groups, their members and lag"
        "group reset-offsets|delete|delete-offsets", "read again or skip; delete groups"
        "schema list|show|check|register|config|delete", "see, try and manage schemas"
        "lake status|preview", "see or try Iceberg and Delta tables"
        "transaction list|abort", "find and abort hanging transactions"
        "config get|set", "see and change retention and other settings"
        "user create|list|delete", "manage SASL users and passwords"
        "acl create|list|delete", "manage ACLs (permissions)"
        "quota set|list|delete", "limit the rates of users and clients"
        "audit|erase", "see who changed what; erase deleted records"
        "restore|fork [list|release]", "back up, restore or fork a whole cluster"
        "standby status|drill|switch|lost|detach", "see, test and manage the standby"
        "promote|mirror", "open a standby; move from or to Kafka"
        "perf produce|consume|latency", "measure speed: throughput and latency"
        "profile create|list|use|delete", "save connections to clusters by name"
        "verify-store|check|dump", "store safety, corruption; support dumps"
    ]

    let private exitCodes =
        "EXIT CODES:\n\
         \x20   0  success\n\
         \x20   1  failure, even if only for one of several topics or groups; standard error has the reason\n\
         \x20   2  usage error"

    let private lines (chosen: (string * string) list) =
        // A longer name moves only its own purpose to the right.
        let widest = chosen |> List.map (fun (name, _) -> min 30 name.Length) |> List.max

        chosen
        |> List.map (fun (name, purpose) -> $"    {name.PadRight widest}  {purpose}")
        |> String.concat "\n"

    let private ofGroupOf (name: string) =
        commands
        |> List.filter (fun (command, _) -> command.StartsWith(name + " ", StringComparison.Ordinal))

    /// Whether a word is the name of a group of commands, such as `topic`.
    let isGroup (name: string) = not (List.isEmpty (ofGroupOf name))

    /// The commands of a group, without the group's name.
    let choices (group: string) =
        ofGroupOf group
        |> List.map (fun (command, _) -> command.Substring(group.Length + 1))

    /// The words with which a command may begin.
    let firstWords () = [
        yield!
            jobs
            |> List.collect (fun (name, _) -> List.ofArray (name.Split(' ').[0].Split '|'))
            |> List.distinct
        "backup"
        "version"
        "completion"
    ]

    /// Suggests a command or a group for a word that is neither.
    let commandHint (typed: string) =
        Habits.hint typed (firstWords () @ List.map fst commands)

    /// The flags and arguments of any command; none for an unknown one.
    let flagsOf (command: string) : ClientFlag list =
        let flag name value : ClientFlag = { Flag = name; Value = value; Purpose = "" }

        match command, ClientCommands.tryFind command with
        | _, Some command -> command.Flags
        | "broker", _ -> BrokerFlags.All |> List.map (fun known -> flag known.Name known.Placeholder)
        | "verify-store", _ -> [
            flag BrokerFlags.StorageEngine.Name "url"
            flag BrokerFlags.DataStore.Name "url"
            flag "--rounds" "count"
            flag "--cluster" ""
            flag "--duration" "time"
            flag "--second-env" "name"
            flag "--json" ""
          ]
        | _ -> []

    /// The text of `tansu completion --help`.
    let ofCompletion () =
        "Print a shell completion script for commands, flags, topics and groups.\n\n\
         USAGE: tansu completion <bash|zsh>\n\n\
         Add `source <(tansu completion bash)` to ~/.bashrc, or the zsh equivalent to ~/.zshrc after compinit."

    /// The text of `tansu --help`.
    let ofAll (version: string) =
        $"tansu {version}: a Kafka-compatible broker. USAGE: tansu [command] [flags]\n\
          {lines jobs}\n\
          -b host:port names the cluster. See also: <command> --help, version, completion."

    /// The text of `tansu topic --help` and of other groups.
    let ofGroup (group: string) =
        $"USAGE: tansu {group} <command> [flags]\n\n\
          COMMANDS:\n{lines (ofGroupOf group)}\n\n\
          `tansu {group} <command> --help` explains the flags of a command.\n\n{exitCodes}"

    let private form (flag: ClientFlag) =
        match flag.Flag, flag.Value with
        | "", value -> $"<{value}>"
        | name, "" -> name
        | name, value -> $"{name} <{value}>"

    // Breaks a text into lines, of which all but the first are indented to the column.
    let private wrapped (column: int) (text: string) =
        let result = StringBuilder()
        let mutable used = column

        for word in text.Split ' ' do
            if used > column && used + 1 + word.Length > width then
                result.Append('\n').Append(' ', column) |> ignore
                used <- column
            elif used > column then
                result.Append ' ' |> ignore
                used <- used + 1

            result.Append word |> ignore
            used <- used + word.Length

        result.ToString()

    /// The text of `tansu broker --help`.
    let ofBroker () =
        let explained (flag: BrokerFlag) =
            let text =
                wrapped 8 flag.Purpose
                + "\n        "
                + wrapped 8 $"[environment: {flag.Variable}; default: {flag.DefaultText}]"

            $"    {flag.Name} <{flag.Placeholder}>\n        {text}"

        String.concat "\n" [
            "Run a broker.\n\nUSAGE: tansu broker [flags]\n"
            "A flag overrides its environment variable, which overrides the file .env in the working directory."
            "Sizes and durations may have a unit, as in 512MiB, 30s or 7d."

            for group, flags in List.groupBy (fun (flag: BrokerFlag) -> flag.Group) BrokerFlags.All do
                $"\n{group.ToUpperInvariant()}:"
                yield! List.map explained flags
        ]

    /// The text of `tansu topic create --help` and of other commands for a cluster.
    let ofCommand (command: ClientCommand) =
        let column =
            6 + (command.Flags |> List.map (fun flag -> (form flag).Length) |> List.max)

        let explained (flag: ClientFlag) =
            $"    {(form flag).PadRight(column - 6)}  {wrapped column flag.Purpose}"

        let alone =
            match command.Flags |> List.filter (fun flag -> flag.Flag = "") with
            | [ repeated ] -> $" <{repeated.Value}>..."
            | each -> each |> List.map (fun flag -> $" <{flag.Value}>") |> String.concat ""

        let examples =
            match ClientCommands.examples command.Name with
            | [] -> ""
            | lines -> "\n\nEXAMPLES:\n    " + String.concat "\n    " lines

        let subcommands =
            match ofGroupOf command.Name with
            | [] -> ""
            | some -> $"COMMANDS:\n{lines some}\n\n"

        $"{command.Purpose}\n\n\
          USAGE: tansu {command.Name}{alone} [flags]\n\n\
          {subcommands}FLAGS:\n"
        + (command.Flags |> List.map explained |> String.concat "\n")
        + $"{examples}\n\n{exitCodes}"
