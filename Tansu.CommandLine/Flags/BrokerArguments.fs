/// Splits the arguments of a broker without Argu, whose reflection takes 8 MB and milliseconds of each start. Mistakes
/// get the words that Argu has for them in other commands.
module internal Tansu.CommandLine.BrokerArguments

open System

/// The meaning of a broker's arguments.
type Reading =
    /// The values by flag. The last value of a repeated flag counts.
    | Flags of values: Map<string, string>
    | HelpWanted
    | Mistake of line: string

/// Makes two arguments of `--flag=value`.
let split (argument: string) =
    match argument.IndexOf '=' with
    | equals when equals > 2 && argument.StartsWith("--", StringComparison.Ordinal) -> [|
        argument.Substring(0, equals)
        argument.Substring(equals + 1)
      |]
    | _ -> [| argument |]

let private tryFind (name: string) =
    BrokerFlags.All |> List.tryFind (fun flag -> flag.Name = RustTansu.flagFor name)

let rec private next (values: Map<string, string>) (arguments: string list) =
    match arguments with
    | [] -> Flags values
    | "--help" :: _ -> HelpWanted
    | name :: rest ->
        match tryFind name, rest with
        | None, _ -> Mistake $"unrecognized argument: '{name}'"
        | Some flag, [] -> Mistake $"argument '{name}' must be followed by <{flag.Placeholder}>"
        | Some flag, value :: _ when value = "--help" || (tryFind value).IsSome ->
            Mistake $"parameter '{name}' must be followed by <{flag.Placeholder}>, but was '{value}'"
        | Some flag, value :: rest -> next (values.Add(flag.Name, value)) rest

/// Reads the arguments up to `--help` or the first mistake.
let read (arguments: string array) =
    next Map.empty (arguments |> Array.collect split |> List.ofArray)
