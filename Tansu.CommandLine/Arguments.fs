/// Checks the split arguments of a broker or a command. A mistake throws `WrongUsage`. The result is none if the
/// arguments ask for the help.
module internal Tansu.CommandLine.Arguments

open System
open Tansu.CommandLine.Splitter

/// Returns the flags of a broker with their last values. Reads only up to `--help` or the first mistake.
let ofBroker (arguments: string array) =
    let find word =
        BrokerFlags.All
        |> List.tryFind (fun flag -> flag.Name = RustTansu.flagFor word)
        |> Option.map (fun flag -> describe flag.Name flag.Placeholder flag.Purpose)

    let rec next (values: Map<string, string>) (parts: Part list) =
        match parts with
        | [] -> Some values
        | Known(flag, value) :: rest -> next (values.Add(flag, value)) rest
        | Other "--help" :: _ -> None
        | Other word :: _ -> refuse $"unrecognized argument: '{word}'"
        | Lacking(line, _) :: _ -> refuse line

    next Map.empty (split find (fun value -> value = "--help" || (find value).IsSome) arguments)

/// Finds a flag that a command may accept without listing it (`Habits.asArgument`, `Habits.withoutNeedless`).
let private unlisted (word: string) =
    match word with
    | "--topic"
    | "-t" -> Some(describe "--topic" "name" "")
    | "--group"
    | "-g" -> Some(describe "--group" "name" "")
    | "--execute"
    | "--dry-run" -> Some(describe word "" "")
    | _ -> None

/// Whether a word is a flag of any command, and so shows that a value was forgotten.
let private isFlag (word: string) =
    let hasIt (command: ClientCommand) =
        command.Flags |> List.exists (fun known -> known.Flag = word)

    word.StartsWith '-'
    && (List.contains word [ "-b"; "-g"; "-t" ] || List.exists hasIt ClientCommands.all)

let private validated (command: ClientCommand) (arguments: string array) (typed: (string * string) list) =
    let isListed flag =
        List.exists (fun known -> known.Flag = flag) command.Flags

    let needed = Habits.withoutNeedless command typed

    // In `--execute=false` the value would pass for a name, and the command would act.
    for argument in arguments do
        match argument.Split('=', 2) with
        | [| ("--execute" | "--yes" | "--dry-run") as flag; _ |] -> refuse $"{flag} takes no value"
        | _ -> ()

    for flag, value in needed do
        let isValued (argument: string) =
            argument.StartsWith(flag + "=", StringComparison.Ordinal)
            && argument.Length > flag.Length + 1

        if flag <> "" && value = "" && isListed flag && Array.exists isValued arguments then
            refuse $"{flag} takes no value"

    for flag, value in needed do
        if not (isListed flag) || (flag = "" && value.StartsWith '-') then
            refuse $"""unrecognized argument: '{if flag = "" then value else flag}'"""

    consent { Typed = typed; Lookup = (fun _ -> None); DotEnv = Map.empty }
    |> ignore

    needed

/// Returns the flags of a command with their values, in order. An argument without a flag has an empty name.
let ofCommand (command: ClientCommand) (arguments: string array) =
    let arguments = Habits.withStoreFlag command.Flags arguments

    let find word =
        command.Flags
        |> List.tryFind (fun flag -> flag.Flag = word && word <> "")
        |> Option.orElse (unlisted word)

    let typed = [
        for part in split find isFlag arguments do
            match part with
            | Known(flag, value) -> Habits.asArgument command (flag, value)
            | Other word -> "", word
            | Lacking(line, hint) -> refuse (line + hint)
    ]

    if List.contains ("", "--help") typed then
        None
    else
        Some(validated command arguments typed)
