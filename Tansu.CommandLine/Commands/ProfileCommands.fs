/// Declares `tansu profile`.
module internal Tansu.CommandLine.ProfileCommands

open System
open System.IO
open Tansu.CommandLine.Connection
open Tansu.CommandLine.ProfileReading

let private command name purpose =
    let run (read: Invocation -> ProfileTask) (line: Invocation) =
        let settings, asked = settings line, read line
        UseCluster(settings, OnProfiles(needed line.Lookup, asked))

    CommandBuilder(name, purpose, json.Declared, run)

// A profile must work in any directory and environment, so it gets whole paths and no references.
let private connection (variable: string -> string option) (flagged: Map<string, string option>) =
    let given name =
        flagged.TryFind name |> Option.flatten |> Option.orElse (variable name)

    let saved (name: string) (value: string) =
        match name with
        | _ when value.IndexOfAny [| '\r'; '\n'; '\000' |] >= 0 -> refuse $"{name} contains a line break"
        | BootstrapVariable -> expanded variable name value
        | CommandConfigVariable
        | "BOOTSTRAP_CA"
        | "SCHEMA_REGISTRY_CA" ->
            Path.GetFullPath(Path.Combine(Environment.CurrentDirectory, expanded variable name value))
        | RegistryUrl when value.Contains '@' ->
            refuse "the registry's user and password belong in SCHEMA_REGISTRY_USER and SCHEMA_REGISTRY_PASSWORD"
        | _ -> value

    if (given BootstrapVariable).IsNone && (given CommandConfigVariable).IsNone then
        refuse "a profile needs a cluster: specify --bootstrap-server or --command-config"

    Variables.ofCluster () @ Variables.ofRegistry ()
    |> List.choose (fun name -> given name |> Option.map (fun value -> name, saved name value))
    |> Array.ofList

let all = [
    command "profile create" "Save the given connection settings, including passwords, as a named profile." {
        let! names = argument "name" "The profile. An existing one is replaced."
        and! servers = servers
        and! file = properties
        and! registry = registryOr "none"
        and! uses = switch "--use" "Also make it the default profile, as `tansu profile use` does."
        and! line = invocation
        let flagged =
            Map [
                BootstrapVariable, servers.One
                CommandConfigVariable, file.One
                RegistryUrl, registry.One
            ]
        return CreateProfile(theOnly "profile" names, connection line.Lookup flagged, uses.IsGiven)
    }
    command "profile list" "List the profiles with their clusters and users." { return ListProfiles }
    command "profile use" "Set the default profile for commands that specify no cluster." {
        let! names = argument "name" "The profile, or 'none'."
        return UseProfile(theOnly "profile" names)
    }
    command "profile delete" "Delete a profile." {
        let! names = argument "name" "The profile."
        return DeleteProfile(theOnly "profile" names)
    }
    |> irreversible
]
