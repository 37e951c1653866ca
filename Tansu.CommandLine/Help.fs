namespace Tansu.CommandLine

open System
open System.Text

/// Writes the help of `tansu`, of a group of commands, of a command for a cluster, and of `broker`. Argu writes the
/// help of `verify-store`.
module internal Help =
    let private width = 100

    // The name and purpose of each command. A name of two words, such as `topic create`, is a command in a group.
    let private commands = [ for command in ClientCommands.all -> command.Name, command.Purpose ]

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
    let firstWords () =
        List.distinct [
            for name, _ in List.collect snd (Overview.sections ()) -> name.Split(' ').[0]
        ]

    /// Suggests a command or a group for a word that is neither.
    let commandHint (typed: string) =
        Habits.advice "" typed
        |> Option.defaultValue (Habits.hint typed (firstWords () @ List.map fst commands))

    /// The flags and arguments of any command; none for an unknown one.
    let flagsOf (command: string) : ClientFlag list =
        match command, ClientCommands.tryFind command with
        | _, Some command -> command.Flags
        | "broker", _ -> [
            for flag in BrokerFlags.All -> Splitter.describe flag.Name flag.Placeholder flag.Purpose
          ]
        | "verify-store", _ -> VerifyCommand.verification.Declared
        | _ -> []

    /// The text of `tansu health --help`.
    let ofHealth () =
        "Check whether the broker in this container, or the first on this machine, is ready.\n\n\
         USAGE: tansu health\n\n\
         The check needs no address and no login. The exit code is 0 if the broker is ready, and 1 if not."

    /// The text of `tansu completion --help`.
    let ofCompletion () =
        "Print a shell completion script for commands, flags, topics and groups.\n\n\
         USAGE: tansu completion <bash|zsh>\n\n\
         Add `source <(tansu completion bash)` to ~/.bashrc, or the zsh equivalent to ~/.zshrc after compinit."

    /// The text of `tansu --help`.
    let ofAll (version: string) =
        String.concat "\n" [
            $"tansu {version}: a stateless, Kafka-compatible broker.\n\nUSAGE: tansu [command] [flags]"

            for heading, commands in Overview.sections () do
                $"\n{heading}"

                for name, summary in commands do
                    $"    {name.PadRight 20}  {summary}"

            "\nUse -b host:port to select a cluster, and `tansu <command> --help` for details."
        ]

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

    // Returns an argument as the usage line shows it.
    let private usageOf (argument: ClientFlag) =
        let dots =
            if argument.Purpose.Contains "may be repeated" then
                "..."
            else
                ""

        if argument.IsOptional then
            $" [<{argument.Value}>{dots}]"
        else
            $" <{argument.Value}>{dots}"

    /// The text of `tansu topic create --help` and of other commands for a cluster.
    let ofCommand (command: ClientCommand) =
        let column =
            6 + (command.Flags |> List.map (fun flag -> (form flag).Length) |> List.max)

        let explained (flag: ClientFlag) =
            $"    {(form flag).PadRight(column - 6)}  {wrapped column flag.Purpose}"

        let alone =
            command.Flags
            |> List.filter (fun flag -> flag.Flag = "")
            |> List.map usageOf
            |> String.concat ""

        let examples =
            match command.Examples with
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
