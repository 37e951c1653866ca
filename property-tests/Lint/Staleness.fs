/// Tests `.ci/is-stale`, which tells `./tansu` and `./publish` when to build.
module Tansu.PropertyTests.Staleness

open System
open System.Diagnostics
open System.IO
open System.Text.RegularExpressions
open Expecto

/// Project files of the solution that the broker is built from.
let private projects () = [
    let solution = File.ReadAllText(Path.Combine(Machine.repository, "Tansu.sln"))

    for found in Regex.Matches(solution, @"""(Tansu\.(?!Testing)[^""]+proj)""") do
        found.Groups[1].Value.Replace('\\', '/')
]

let private settings = [
    ".ci/compile"
    ".config/dotnet-tools.json"
    ".paket/Prepare.proj"
    "Directory.Build.props"
    "Directory.Build.targets"
    "global.json"
    "paket.dependencies"
]

let tests =
    testCase "a change in any project of the broker, and in no other, causes a build"
    <| fun () ->
        let copy = Directory.CreateTempSubdirectory().FullName
        let pathOf (file: string) = Path.Combine(copy, file)
        let unrelated = "Tansu.Testing/Tansu.Testing.csproj"

        let isStale () =
            use script = Process.Start(pathOf ".ci/is-stale", [ pathOf "built" ])
            script.WaitForExit()
            script.ExitCode = 0

        let isStaleAfter (file: string) =
            File.SetLastWriteTimeUtc(pathOf file, DateTime.UtcNow.AddDays 2.0)
            let stale = isStale ()
            File.SetLastWriteTimeUtc(pathOf file, DateTime.UtcNow)
            stale

        try
            for file in ".ci/is-stale" :: unrelated :: settings @ projects () do
                Directory.CreateDirectory(Path.GetDirectoryName(pathOf file)) |> ignore
                File.Copy(Path.Combine(Machine.repository, file), pathOf file)

            Expect.isTrue (isStale ()) "before the first build"
            File.WriteAllText(pathOf "built", "")
            File.SetLastWriteTimeUtc(pathOf "built", DateTime.UtcNow.AddDays 1.0)
            Expect.isFalse (isStaleAfter unrelated) unrelated
            Expect.contains (projects ()) "Tansu.Web/Tansu.Web.csproj" "the solution's projects"
            Expect.equal (settings @ projects () |> List.filter (isStaleAfter >> not)) [] "unnoticed changes"
        finally
            Directory.Delete(copy, true)
