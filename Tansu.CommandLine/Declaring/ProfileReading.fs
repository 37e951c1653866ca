namespace Tansu.CommandLine

open System
open System.IO
open Tansu.CommandLine.Connection

/// Applies a profile to the variables of a command.
module internal ProfileReading =
    [<Literal>]
    let RegistryUrl = "SCHEMA_REGISTRY_URL"

    /// Finds the user's folder for Tansu's settings.
    let folder (variable: string -> string option) : string option =
        [
            "TANSU_CONFIG_DIR", ""
            "XDG_CONFIG_HOME", "tansu"
            "APPDATA", "tansu"
            "HOME", ".config/tansu"
        ]
        |> List.tryPick (fun (name, below) -> variable name |> Option.map (fun path -> Path.Combine(path, below)))

    /// Returns that folder, or refuses the command line.
    let needed (variable: string -> string option) =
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
            | Some BootstrapVariable -> savedAs BootstrapVariable
            | Some known -> variable name |> Option.orElse (savedAs known)
            | None -> variable name

    /// Returns the variables with those of the profile that applies. A password stays with its address: the profile's
    /// goes to no address of the environment, and the other way round.
    let applied (line: Invocation) : string -> string option =
        let variable = line.Lookup
        let isSet name = (variable name).IsSome

        let hasOwnCluster = isSet BootstrapVariable || isSet CommandConfigVariable

        let name =
            match (profile.In line).One, variable Variables.Profile with
            | Some name, _ -> name
            | _ when (servers.In line).IsGiven -> Profiles.NoProfile
            | _ when (properties.In line).IsGiven -> Profiles.NoProfile
            | _, Some name -> name
            | _ when hasOwnCluster || (folder variable).IsNone -> Profiles.NoProfile
            | _ -> reading variable _.Current

        if name = Profiles.NoProfile then
            variable
        else
            let saved = reading variable (fun profiles -> profiles.Read name)
            let isNamed = (profile.In line).IsGiven || isSet Variables.Profile

            let takesRegistry =
                saved.ContainsKey RegistryUrl
                && not (registry.In line).IsGiven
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
