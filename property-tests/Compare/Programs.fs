/// Finds the two programs to compare.
module Tansu.PropertyTests.Compare.Programs

open System
open System.IO
open System.Text.RegularExpressions
open Tansu.PropertyTests

type Program = { command: string list; version: string }

/// Accepts a native binary, or the `tansu.dll` of a .NET build.
let at (path: string) =
    let path = Path.GetFullPath path

    if not (File.Exists path) then
        failwith
            $"{path} does not exist. Specify a tansu binary or a tansu.dll, absolute or relative to the repository."

    let command =
        if path.EndsWith ".dll" then
            [ "dotnet"; path ]
        else
            [ path ]

    let printed = Machine.expectSuccess (command @ [ "--version" ])
    { command = command; version = Regex.Match(printed, @"\d+\.\d+\.\d+").Value }

/// Returns the program that TANSU_PROGRAM names, or else the .NET build.
let thisBuild () =
    match Environment.GetEnvironmentVariable "TANSU_PROGRAM" with
    | null
    | "" -> at $"{Machine.repository}/Tansu.Host/bin/Release/net10.0/tansu.dll"
    | path -> at path

/// Reads the last commit in the list of releases.
let lastReleasedCommit () =
    let line =
        File.ReadLines $"{Machine.repository}/property-tests/released/commits.tsv"
        |> Seq.last

    line.Split('\t')[0]

/// Builds the last release, unless an earlier run has.
let lastRelease () =
    at (Machine.releasedProgram (lastReleasedCommit ()))
