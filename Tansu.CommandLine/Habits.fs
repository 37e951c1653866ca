namespace Tansu.CommandLine

open System

/// Turns arguments as kcat, rpk and Kafka's tools take them into those of `tansu`.
module internal Habits =
    let private isForAllCommands (flag: string) =
        match flag with
        | "-b"
        | ClientCommands.BootstrapServer
        | ClientCommands.CommandConfig
        | ClientCommands.Profile
        | "--timeout-ms" -> true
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

    let private meaningsOf (short: string) =
        match short with
        | "-b" -> [ ClientCommands.BootstrapServer ]
        | "-t" -> [ "--topic" ]
        | "-g" -> [ "--group" ]
        | "-n" -> [ "--count"; "--records" ]
        | "-o" -> [ "--from" ]
        | "-p" -> [ "--partition"; "--partitions" ]
        | _ -> []

    /// Spells out the short flags, whose meaning depends on the command. The value of a flag stays as it is.
    let rec spelledOut (flags: ClientFlag list) (arguments: string list) : string list =
        let find name =
            flags |> List.tryFind (fun flag -> flag.Flag = name && name <> "")

        match arguments with
        | [] -> []
        | first :: rest ->
            match List.tryPick find (first :: meaningsOf first), rest with
            | Some flag, value :: rest when flag.Value <> "" -> flag.Flag :: value :: spelledOut flags rest
            | Some flag, _ -> flag.Flag :: spelledOut flags rest
            | None, _ -> first :: spelledOut flags rest

    /// Lets `--topic` name the topics of `tansu topic`, and `--group` the groups of `tansu group`.
    let asArgument (command: ClientCommand) (flag: string, value: string) =
        let isOf (group: string) =
            flag = "--" + group
            && command.Name.StartsWith(group + " ", StringComparison.Ordinal)
            && command.Flags |> List.exists (fun known -> known.Flag = "")

        (if isOf "topic" || isOf "group" then "" else flag), value
