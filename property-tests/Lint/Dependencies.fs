/// Tests `.paket/Prepare.proj`, which compares the lock with paket.dependencies.
module Tansu.PropertyTests.Dependencies

open System.IO
open System.Text.RegularExpressions
open Expecto

/// Prepares a copy of the build's settings, after `change` has edited that copy.
let private prepare (change: string -> unit) =
    let folder = Directory.CreateTempSubdirectory "tansu-"

    try
        let settings = [ ".paket"; ".config"; "paket.dependencies"; "global.json" ]

        Machine.expectSuccess ([ "cp"; "-r" ] @ settings @ [ folder.FullName ])
        |> ignore

        change folder.FullName
        let project = $"{folder}/.paket/Prepare.proj"
        Machine.runCommand [ "dotnet"; "msbuild"; "-nodeReuse:false"; project ] ""
    finally
        folder.Delete true

let private edit (file: string) (pattern: string) (replacement: string) (folder: string) =
    let path = Path.Combine(folder, file)
    File.WriteAllText(path, Regex.Replace(File.ReadAllText path, pattern, replacement))

let tests =
    testList "dependencies" [
        for name, replacement in
            [
                "another version", "nuget Snappier 1.0.0"
                "a version range", "nuget Snappier >= 1.0"
                "a new package", "$0\nnuget Dapper 2.1.0"
            ] do
            testCase $"{name} fails the build until the lock is updated"
            <| fun () ->
                let exitCode, output =
                    prepare (edit "paket.dependencies" "nuget Snappier .*" replacement)

                Expect.notEqual exitCode 0 output
                Expect.stringContains output "run .paket/update" "the remedy"
    ]
    |> Tier.ci
