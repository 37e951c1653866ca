/// `tansu profile`, and the cluster and password that a command takes from a profile.
module Tansu.PropertyTests.CommandLine.SavedProfiles

open System.IO
open Expecto
open Tansu.CommandLine
open Tansu.PropertyTests.EndToEnd.RealBroker
open Tansu.PropertyTests.CommandLine.Running

/// A user with the profiles `prod` and `dev`.
type private Home() =
    let scratch = new Scratch()
    let words (line: string) = List.ofArray (line.Split ' ')

    let run environment line =
        (runIn (("HOME", scratch.Path) :: environment) (words line)).Result

    do
        let login = [
            "BOOTSTRAP_USER", "anna"
            "BOOTSTRAP_PASSWORD", "hidden \"# ${x}"
            "BOOTSTRAP_CA", "ca.pem"
            "SCHEMA_REGISTRY_TOKEN", "hidden"
        ]

        let ran =
            run login "profile create prod -b sasl+tls://prod:1 --registry https://prod"

        Expect.equal (ran.ExitCode, ran.Output.Contains "hidden") (0, false) ran.Error
        Expect.equal (run [ "BOOTSTRAP_SERVER", "dev:1" ] "profile create dev").ExitCode 0 "by a variable"

    member _.File(name: string) =
        $"{scratch.Path}/.config/tansu/profiles/{name}.env"

    member _.Path = scratch.Path
    member _.Run line = run [] line

    member _.Settings(environment, line) =
        match parseIn (("HOME", scratch.Path) :: environment) (words line) with
        | UseCluster(settings, _) -> settings
        | other -> failtest $"{other}"

    interface System.IDisposable with
        member _.Dispose() =
            (scratch :> System.IDisposable).Dispose()

let private secret = "hidden \"# ${x}"
let private elsewhere = [ "BOOTSTRAP_SERVER", "other:1"; "BOOTSTRAP_PASSWORD", "own" ]

/// The variables and flags, and the host, password and registry token that apply while `prod` is current.
let private choices = [
    [], "cluster", ("prod", secret, "hidden")
    [], "--profile dev cluster", ("dev", null, null)
    [], "cluster --profile none", ("localhost", null, null)
    [], "cluster -b other", ("other", null, null)
    [], "cluster --command-config f", ("localhost", null, null)
    [], "cluster --profile prod -b other", ("other", secret, "hidden")
    [], "cat consume t --registry http://other", ("prod", secret, null)
    [], "dump --profile dev", ("dev", null, null)
    [], "mirror a b", ("a", null, null)
    [ "SCHEMA_REGISTRY_URL", "http://other" ], "cluster", ("prod", secret, null)
    [ "BOOTSTRAP_PASSWORD", "own" ], "cluster", ("prod", "own", "hidden")
    [ "TANSU_PROFILE", "dev" ], "cluster", ("dev", null, null)
    [ "TANSU_PROFILE", "prod" ], "cluster -b other", ("other", null, null)
    elsewhere, "cluster", ("other", "own", null)
    elsewhere, "cluster --profile dev", ("dev", null, null)
]

let tests =
    testList "profiles" [
        testCase "a command takes the right profile, and a password stays with its address"
        <| fun () ->
            use home = new Home()
            Expect.isFalse (home.Settings([], "cluster").HasBootstrapServers) "none is current yet"
            Expect.equal (home.Run "profile use prod").Output "prod: current\n" "chosen"

            for environment, line, expected in choices do
                let settings = home.Settings(environment, line)

                Expect.equal
                    (settings.BootstrapServers[0].Host, settings.Security.Password, settings.Registry.RegistryToken)
                    expected
                    $"{environment} {line}"

            Expect.equal
                (home.Settings([], "cluster").Security.AuthorityFile)
                (Path.GetFullPath "ca.pem")
                "a whole path"

            Expect.equal (home.Settings([], "schema list").Registry.Url) "https://prod" "the registry"

        testCase "a mirror takes a profile in place of either address, and each password stays with its side"
        <| fun () ->
            use home = new Home()

            let sides environment line =
                match parseIn (("HOME", home.Path) :: environment) (List.ofArray ($"mirror {line}".Split ' ')) with
                | UseCluster(source, MirrorTo task) -> [
                    for side in [ source; task.TargetCluster ] do
                        side.BootstrapServers[0].Host, side.Security.Password, side.Registry.Url
                  ]
                | other -> failtest $"{other}"

            let prod, dev, other =
                ("prod", secret, null), ("dev", null, null), ("other", null, null)

            Expect.equal (sides [] "--from-profile prod --to-profile dev") [ prod; dev ] "both"
            Expect.equal (sides [] "other --from-profile prod") [ prod; other ] "the source"
            Expect.equal (sides [] "other --to-profile prod") [ other; prod ] "the target"

            Expect.equal
                (sides [ "TO_BOOTSTRAP_PASSWORD", "own"; "TO_BOOTSTRAP_SERVER", "x" ] "other --to-profile prod")
                [ other; "prod", "own", null ]
                "a variable overrides the password, but not the address"

        testCase "they are listed without secrets, completed, and deleted"
        <| fun () ->
            use home = new Home()
            home.Run "profile use prod" |> ignore

            Expect.equal
                (List.tail (cells (home.Run "profile list").Output))
                [
                    [ "dev"; "-"; "dev:1"; "-"; "-"; "-" ]
                    [ "prod"; "yes"; "sasl+tls://prod:1"; "anna"; "-"; "https://prod" ]
                ]
                "the table"

            let listed = (home.Run "profile list --json").Output
            Expect.equal (text "profiles.1.user" (json listed), listed.Contains "hidden") ("anna", false) "JSON"
            Expect.equal (home.Run "__complete tansu\t--profile\tp").Output "prod" "completion"
            Expect.equal (home.Run "profile delete prod").Output "prod: deleted\n" "deleted"
            Expect.isFalse (home.Settings([], "cluster").HasBootstrapServers) "none is current"

        testCase "mistakes, and a password that others may read, are refused with the reason"
        <| fun () ->
            use home = new Home()
            let own = UnixFileMode.UserRead ||| UnixFileMode.UserWrite
            Expect.equal (File.GetUnixFileMode(home.File "prod")) own "only for its owner"
            File.SetUnixFileMode(home.File "prod", own ||| UnixFileMode.OtherRead)
            File.WriteAllText(home.File "typo", "BOOTSTRAP_SERVERS=a")

            for line, reason in
                [
                    "cluster --profile prod", "chmod 600"
                    "cluster --profile deb", "Did you mean 'dev'?"
                    "cluster --profile typo", "Did you mean 'BOOTSTRAP_SERVER'?"
                    "mirror a --to-profile deb", "Did you mean 'dev'?"
                    "mirror --from-profile dev", "either a profile or an address"
                    "mirror a b --from-profile dev", "either a profile or an address"
                    "profile use stage", "no profile 'stage'"
                    "profile create ../a -b a", "a profile name"
                    "profile create a", "needs a cluster"
                    "profile create a -b a --registry http://u:hidden@a", "SCHEMA_REGISTRY_PASSWORD"
                ] do
                let ran = home.Run line
                Expect.equal (ran.ExitCode > 0, ran.Error.Contains "hidden") (true, false) line
                Expect.stringContains ran.Error reason line
    ]
