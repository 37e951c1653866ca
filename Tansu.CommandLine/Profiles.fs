namespace Tansu.CommandLine

open System.Collections.Generic
open System.IO
open System.Text.RegularExpressions
open Tansu.Codec.Platform

/// The saved connections of a user. Each is a file in the form of `.env`, and may have passwords. Members throw an
/// `IOException` that says what to do, or an `UnauthorizedAccessException`.
[<Sealed>]
type Profiles(folder: string) =
    let files = Path.Combine(folder, "profiles")
    let marker = Path.Combine(folder, "current-profile")

    let fail (line: string) = raise (IOException line)

    let isName (name: string) =
        name <> "none" && Regex.IsMatch(name, @"^[A-Za-z0-9][A-Za-z0-9._-]{0,99}\z")

    let fileOf (name: string) =
        if isName name then
            Path.Combine(files, name + ".env")
        else
            fail "a profile name must consist of up to 100 letters, digits, '.', '_' or '-', and must not be 'none'"

    let names () =
        if Directory.Exists files then
            Directory.GetFiles(files, "*.env")
            |> Array.map (fun path -> path.Substring(files.Length + 1, path.Length - files.Length - ".env".Length - 1))
            |> Array.filter isName
            |> Array.sort
        else
            [||]

    let existing (name: string) =
        if File.Exists(fileOf name) then
            fileOf name
        else
            fail $"there is no profile '{name}': see `tansu profile list`.{Spelling.hint name (names ())}"

    // A new file replaces the old one, so a reader sees either, and other users never see a password.
    let write (path: string) (text: string) =
        Directory.CreateDirectory files |> ignore
        let fresh = path + "." + Path.GetRandomFileName()
        PrivateFiles.WriteSecret(fresh, text)
        SharedFiles.Move(fresh, path, true)

    /// The name that stands for no profile.
    static member NoProfile = "none"

    /// The names of all profiles, in order.
    member _.Names: string array = names ()

    /// The profile of commands that name no cluster, or `NoProfile`.
    member _.Current: string =
        if File.Exists marker then
            File.ReadAllText(marker).Trim()
        else
            Profiles.NoProfile

    /// Returns the variables of a profile. Refuses a file with a secret that other users may read.
    member _.Read(name: string) : IReadOnlyDictionary<string, string> =
        let path = existing name
        let known = Variables.ofCluster () @ Variables.ofRegistry ()
        let isShared = PrivateFiles.MayOthersRead path

        match DotEnv.read (File.ReadAllText path) with
        | _, (_, error) :: _ -> fail (path + error.Substring ".env".Length)
        | variables, [] ->
            for variable in variables.Keys do
                if not (List.contains variable known) then
                    fail $"{path}: a profile cannot contain {variable}.{Spelling.hint variable known}"
                elif isShared && Regex.IsMatch(variable, "_(PASSWORD|TOKEN)$") then
                    fail $"other users can read {variable} in {path}: run `chmod 600` on the file"

            Map.filter (fun _ value -> value <> "") variables

    /// Saves a profile, or replaces one.
    member _.Write(name: string, variables: (string * string) array) =
        let lines = [ for variable, value in variables -> $"{variable}=\"{value}\"\n" ]
        write (fileOf name) (String.concat "" lines)

    /// Makes a profile, or `NoProfile`, the current one.
    member _.Use(name: string) =
        if name <> Profiles.NoProfile then
            existing name |> ignore

        write marker (name + "\n")

    /// Deletes a profile. If it was the current one, there is none afterwards.
    member this.Delete(name: string) =
        let path = existing name

        if this.Current = name then
            File.Delete marker

        File.Delete path
