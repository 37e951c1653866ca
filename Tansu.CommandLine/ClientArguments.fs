namespace Tansu.CommandLine

open Argu

/// The names and flags that a command for a cluster may accept without listing them, for Argu to split.
/// `ClientCommands` lists all other flags, because each case here costs every command milliseconds of reflection.
[<NoComparison; NoEquality>]
type internal ClientArgument =
    | [<MainCommand>] Name of name: string
    | [<AltCommandLine("-t")>] Topic of name: string
    | [<AltCommandLine("-g")>] Group of name: string
    | Execute
    | Dry_Run

    /// Returns the flag and its value. An argument without a flag has an empty flag, and a switch has an empty value.
    static member FlagAndValue argument =
        match argument with
        | Name value -> "", value
        | Topic value -> "--topic", value
        | Group value -> "--group", value
        | Execute -> "--execute", ""
        | Dry_Run -> "--dry-run", ""

    interface IArgParserTemplate with
        // Argu's help is not used: `Help` writes the help of each command.
        member argument.Usage = fst (ClientArgument.FlagAndValue argument)
