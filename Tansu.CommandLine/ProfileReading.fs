namespace Tansu.CommandLine

open System
open System.IO
open Tansu.CommandLine.ClientReading

/// Applies a profile to the variables of a command, and turns the arguments of `tansu profile` into a task.
module internal ProfileReading =
    [<Literal>]
    let private RegistryUrl = "SCHEMA_REGISTRY_URL"

    /// Finds the user's folder for Tansu's settings.
    let folder (variable: string -> string option) : string option =
        [
            "TANSU_CONFIG_DIR", ""
            "XDG_CONFIG_HOME", "tansu"
            "APPDATA", "tansu"
            "HOME", ".config/tansu"
        ]
        |> List.tryPick (fun (name, below) -> variable name |> Option.map (fun path -> Path.Combine(path, below)))

    let private needed (variable: string -> string option) =
        match folder variable with
        | Some folder -> folder
        | None -> refuse "cannot locate the profile directory: set HOME or TANSU_CONFIG_DIR"

    let private reading (variable: string -> string option) (read: Profiles -> 'result) =
        try
            read (Profiles(needed variable))
        with
        | :? IOException as failure -> refuse failure.Message
        | :? UnauthorizedAccessException as failure -> refuse failure.Message

    /// Returns the variables for one side of a mirror, whose names begin with `prefix`. The profile adds its cluster.
    let ofSide (variable: string -> string option) (prefix: string) (profile: string) : string -> string option =
        let saved = reading variable (fun profiles -> profiles.Read profile)

        let savedAs name =
            if saved.ContainsKey name then Some saved[name] else None

        fun name ->
            match Variables.ofCluster () |> List.tryFind (fun known -> prefix + known = name) with
            | Some ClientCommands.BootstrapVariable -> savedAs ClientCommands.BootstrapVariable
            | Some known -> variable name |> Option.orElse (savedAs known)
            | None -> variable name

    /// Returns the variables with those of the profile that applies. A password stays with its address: the profile's
    /// goes to no address of the environment, and the other way round.
    let applied (variable: string -> string option) (typed: TypedFlags) : string -> string option =
        let isSet name = (variable name).IsSome

        let hasOwnCluster =
            isSet ClientCommands.BootstrapVariable
            || isSet ClientCommands.CommandConfigVariable

        let name =
            match one ClientCommands.Profile typed, variable Variables.Profile with
            | Some name, _ -> name
            | _ when has ClientCommands.BootstrapServer typed -> Profiles.NoProfile
            | _ when has ClientCommands.CommandConfig typed -> Profiles.NoProfile
            | _, Some name -> name
            | _ when hasOwnCluster || (folder variable).IsNone -> Profiles.NoProfile
            | _ -> reading variable _.Current

        if name = Profiles.NoProfile then
            variable
        else
            let saved = reading variable (fun profiles -> profiles.Read name)
            let isNamed = has ClientCommands.Profile typed || isSet Variables.Profile

            let takesRegistry =
                saved.ContainsKey RegistryUrl
                && not (has "--registry" typed)
                && (isNamed || not (isSet RegistryUrl))

            let pick (hasOwnAddress: bool) (name: string) =
                match variable name with
                | Some value when not hasOwnAddress -> Some value
                | _ when saved.ContainsKey name -> Some saved[name]
                | _ -> None

            fun name ->
                if List.contains name (Variables.ofCluster ()) then
                    pick hasOwnCluster name
                elif takesRegistry && List.contains name (Variables.ofRegistry ()) then
                    pick (isSet RegistryUrl) name
                else
                    variable name

    // A profile must work in any directory and environment, so it gets whole paths and no references.
    let private connection (variable: string -> string option) (typed: TypedFlags) =
        let given name =
            match name with
            | ClientCommands.BootstrapVariable -> one ClientCommands.BootstrapServer typed
            | ClientCommands.CommandConfigVariable -> one ClientCommands.CommandConfig typed
            | RegistryUrl -> one "--registry" typed
            | _ -> None
            |> Option.orElse (variable name)

        let saved (name: string) (value: string) =
            match name with
            | _ when value.IndexOfAny [| '\r'; '\n'; '\000' |] >= 0 -> refuse $"{name} contains a line break"
            | ClientCommands.BootstrapVariable -> expanded variable name value
            | ClientCommands.CommandConfigVariable
            | "BOOTSTRAP_CA"
            | "SCHEMA_REGISTRY_CA" ->
                Path.GetFullPath(Path.Combine(Environment.CurrentDirectory, expanded variable name value))
            | RegistryUrl when value.Contains '@' ->
                refuse "the registry's user and password belong in SCHEMA_REGISTRY_USER and SCHEMA_REGISTRY_PASSWORD"
            | _ -> value

        if
            (given ClientCommands.BootstrapVariable).IsNone
            && (given ClientCommands.CommandConfigVariable).IsNone
        then
            refuse "a profile needs a cluster: specify --bootstrap-server or --command-config"

        Variables.ofCluster () @ Variables.ofRegistry ()
        |> List.choose (fun name -> given name |> Option.map (fun value -> name, saved name value))
        |> Array.ofList

    /// Makes the task of a command of `tansu profile`.
    let task (variable: string -> string option) (command: string) (typed: TypedFlags) : ClientTask =
        let asked =
            match command with
            | "profile create" -> CreateProfile(theOnly "profile" typed, connection variable typed, has "--use" typed)
            | "profile use" -> UseProfile(theOnly "profile" typed)
            | "profile delete" -> DeleteProfile(theOnly "profile" typed)
            | _ -> ListProfiles

        OnProfiles(needed variable, asked)
