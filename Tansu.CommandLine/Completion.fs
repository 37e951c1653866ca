namespace Tansu.CommandLine

open System

/// Completes command lines for shells. The script of `tansu completion` runs `tansu __complete LINE` at each Tab.
module internal Completion =
    /// The possible ends of a line.
    type Offer =
        | Words of words: string list
        /// The names of the kind `topic`, `group` or `profile` that begin with `start`. `connection` has the flags of
        /// the line that name the cluster.
        | Names of kind: string * start: string * connection: (string * string) list

    /// Returns the script for bash and zsh.
    let script () =
        String.concat "\n" [
            "# Completes the commands, flags, topics and groups of tansu in bash, and in zsh after compinit."
            "_tansu() {"
            "    # shellcheck disable=SC2207 # zsh has no mapfile, and no choice has a space or a pattern"
            "    COMPREPLY=($(\"${COMP_WORDS[0]}\" __complete \"${COMP_LINE:0:$COMP_POINT}\" 2>/dev/null </dev/null))"
            "}"
            "if [[ -n \"${ZSH_VERSION:-}\" ]]; then autoload -U bashcompinit && bashcompinit; fi"
            "# Where no choice fits, the shell completes the name of a file."
            "complete -o default -F _tansu tansu"
        ]

    let private kindOfArgument (command: string) =
        match command.Split ' ' with
        | [| _; ("create" | "undelete") |] -> None
        | [| ("topic" | "cat" | "perf" | "lake"); _ |] -> Some "topic"
        | [| "group"; _ |] -> Some "group"
        | [| "profile"; _ |] -> Some "profile"
        | _ -> None

    /// Returns the choices for the last word of a line, which begins with the program's name.
    let offer (line: string) : Offer =
        let typed =
            (line + "\000").Split([| ' '; '\t' |], StringSplitOptions.RemoveEmptyEntries)
            |> Array.map (fun word -> Value.unquoted (word.TrimEnd '\000'))
            |> Array.collect Splitter.halves
            |> List.ofArray

        let start = List.last typed
        let before = typed[1 .. typed.Length - 2]

        let command =
            match Aliases.withCommand (snd (Habits.leadingFlags before)) with
            | group :: name :: _ when (ClientCommands.tryFind $"{group} {name}").IsSome -> $"{group} {name}"
            | first :: _ when first.StartsWith '-' -> "broker"
            | first :: _ -> first
            | [] -> ""

        let flags = Help.flagsOf (if command = "" then "broker" else command)
        let before = Aliases.spelledOut flags before
        let previous = List.tryLast before |> Option.defaultValue ""

        let words (choices: string list) =
            Words(choices |> List.filter _.StartsWith(start, StringComparison.Ordinal))

        let names kind =
            let isOfConnection (flag, _) =
                List.contains flag [
                    Connection.BootstrapServer
                    Connection.CommandConfig
                    Connection.Profile
                    Connection.Timeout
                ]

            Names(kind, start, List.pairwise before |> List.filter isOfConnection)

        match previous, flags |> List.tryFind (fun flag -> flag.Flag = previous && previous <> "") with
        | ("--topic" | "-t"), _ -> names "topic"
        | ("--group" | "-g" | "--to-group"), _ -> names "group"
        | (Connection.Profile | "--from-profile" | "--to-profile"), _ -> names "profile"
        | _, Some flag when flag.Value.Contains '|' -> words (List.ofArray (flag.Value.Split '|'))
        | _, Some flag when flag.Value <> "" -> Words []
        | _ when start.StartsWith '-' ->
            words (
                "--help" :: List.map _.Flag flags
                @ (if command = "" then [ "--version" ] else [])
            )
        | _ when command = "" -> words (Help.firstWords ())
        | _ when command = "completion" -> words [ "bash"; "zsh" ]
        | _ when Help.isGroup command -> words (Help.choices command)
        | _ ->
            match kindOfArgument command with
            | Some kind when flags |> List.exists (fun flag -> flag.Flag = "") -> names kind
            | _ -> Words []

    /// Returns the command that prints the names of an offer.
    let names (kind: string) (start: string) (line: Invocation) =
        if kind = "profile" then
            ProfileReading.folder line.Lookup
            |> Option.map (fun folder -> Profiles(folder).Names)
            |> Option.defaultValue [||]
            |> Array.filter _.StartsWith(start, StringComparison.Ordinal)
            |> String.concat "\n"
            |> Print
        else
            // The shell takes no keys while it waits, so the default is short.
            let short =
                if (Connection.timeout.In line).IsGiven then
                    []
                else
                    [ Connection.Timeout, "2s" ]

            useCluster (fun _ -> CompleteNames((kind = "group"), start)) { line with Typed = short @ line.Typed }
