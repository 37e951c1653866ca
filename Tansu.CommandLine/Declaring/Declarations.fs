/// Declares commands and their flags. A command binds its flags with `let!` and `and!`, in the order of its help, and
/// returns its task. The help, the completion and the splitter all follow from these declarations.
[<AutoOpen>]
module internal Tansu.CommandLine.Declarations

open System
open System.Collections.Generic

/// A split command line with its environment.
[<NoComparison; NoEquality>]
type Invocation = {
    /// The flags with their values, in order. An argument without a flag has an empty name.
    Typed: (string * string) list
    /// Returns a variable of the environment or of `.env`, if it is set and not empty.
    Lookup: string -> string option
    /// The variables of `.env` that the environment does not set itself.
    DotEnv: IReadOnlyDictionary<string, string>
}

/// Some flags, and the way to read their values.
[<NoComparison; NoEquality>]
type Flags<'value> = { Declared: ClientFlag list; In: Invocation -> 'value }

/// A command of the tool.
[<NoComparison; NoEquality>]
type ClientCommand = {
    /// The name of one or two words, such as `topic create`.
    Name: string
    /// The purpose, in one sentence.
    Purpose: string
    /// The flags, in the order of the help.
    Flags: ClientFlag list
    /// Lines that show the usual uses.
    Examples: string list
    /// Reads the command line, or throws `WrongUsage`.
    Run: Invocation -> Command
}

/// Joins flags by `let!` and `and!`. No flag can depend on the value of another, so the help needs no command line.
type FlagsBuilder() =
    member _.Return(value: 'value) = { Declared = []; In = fun _ -> value }

    member _.BindReturn(flags: Flags<'value>, make: 'value -> 'made) = {
        Declared = flags.Declared
        In = flags.In >> make
    }

    member _.MergeSources(first: Flags<'first>, second: Flags<'second>) = {
        Declared = first.Declared @ second.Declared
        In = fun line -> first.In line, second.In line
    }

/// Declares a command. `common` are the flags after its own, and `run` gets the reader of its task.
type CommandBuilder<'task>(name, purpose, common, run: (Invocation -> 'task) -> Invocation -> Command) =
    inherit FlagsBuilder()

    member _.Run(own: Flags<'task>) : ClientCommand = {
        Name = name
        Purpose = purpose
        Flags = own.Declared @ common
        Examples = []
        Run = run own.In
    }

/// Declares flags that several commands share.
let flags = FlagsBuilder()

/// Binds the whole command line, for a command that needs variables.
let invocation: Flags<Invocation> = { Declared = []; In = id }

let private declare name (kind: Kind<'value>) purpose (make: string list -> 'given) = {
    Declared = [ Splitter.describe name kind.Placeholder purpose ]
    In = fun line -> make (line.Typed |> List.filter (fun (flag, _) -> flag = name) |> List.map snd)
}

let private changed (change: ClientFlag -> ClientFlag) (flags: Flags<'value>) = {
    flags with
        Declared = List.map change flags.Declared
}

/// Declares a flag whose value has a type.
let typed name (kind: Kind<'value>) purpose =
    declare name kind purpose (fun texts -> Given(name, texts, kind.Read))

/// Declares a flag with a default, as users write it. The help shows the same text.
let defaulted name (kind: Kind<'value>) (fallback: string) (purpose: string) =
    declare name kind $"{purpose} [default: {fallback}]" (fun texts -> Defaulted(name, texts, kind.Read, fallback))

/// Declares a flag whose value is any text.
let flag name placeholder purpose =
    typed name (Kind.make placeholder Ok) purpose

/// Declares a flag without a value.
let switch name purpose = flag name "" purpose

/// Declares arguments without a flag, each with its placeholder and its purpose, and binds all their values.
let arguments (each: (string * string) list) = {
    Declared = [ for placeholder, purpose in each -> Splitter.describe "" placeholder purpose ]
    In = (flag "" "" "").In >> _.All
}

let argument placeholder purpose = arguments [ placeholder, purpose ]

/// Marks arguments without which the command runs too. A test compares the marks with the parser's behavior.
let optional flags =
    flags |> changed (fun flag -> { flag with IsOptional = true })

let optionalArgument placeholder purpose = optional (argument placeholder purpose)

/// Leaves flags out of some of the commands that share a declaration. There, they are never given.
let onlyIf (isTaken: bool) (flags: Flags<'value>) =
    if isTaken then flags else { flags with Declared = [] }

let examples (lines: string list) (command: ClientCommand) = { command with Examples = lines }

// Each command explains these flags in its own words.
let jsonFor purpose = switch "--json" purpose
let executeFor purpose = switch "--execute" purpose
let dryRunFor purpose = switch "--dry-run" purpose

/// Binds `--execute` for a command that only shows its plan without it.
let execute =
    flags {
        let! given =
            executeFor "Apply the change. Without this flag the command only shows its plan."

        and! _ =
            dryRunFor "Only show the plan. Without either flag, a pending change fails a script."

        return given
    }

let private unasked =
    executeFor "Apply the change without asking, even if it cannot be undone."

let private planOnly = dryRunFor "Only show the plan, and change nothing."

/// Reads `--execute` and `--dry-run`, whether or not the command lists them.
let consent (line: Invocation) =
    let given, withheld = unasked.In line, planOnly.In line
    exclusive given withheld

    if given.IsGiven then Consent.Given
    elif withheld.IsGiven then Consent.Withheld
    else Consent.Asked

/// Marks a command whose change may be for good. `Consequences.cs` says when it is, and what is lost.
let irreversible (command: ClientCommand) =
    let missing =
        planOnly.Declared @ unasked.Declared
        |> List.filter (fun wanted -> command.Flags |> List.forall (fun known -> known.Flag <> wanted.Flag))

    { command with Flags = command.Flags @ missing }
