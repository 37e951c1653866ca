/// The package and the samples, outside of the repository.
module Tansu.PropertyTests.Testing.Samples

open System
open System.Diagnostics
open System.IO
open System.Text.Json.Nodes
open Expecto
open Tansu.PropertyTests
open Tansu.PropertyTests.EndToEnd

/// Runs a command that must succeed, and returns all that it prints. The environment would ruin a broker that reads it.
let private run (folder: string) (command: string list) =
    let start = ProcessStartInfo(command.Head, command.Tail, WorkingDirectory = folder)
    start.RedirectStandardOutput <- true
    start.RedirectStandardError <- true
    start.Environment["DEFAULT_PARTITIONS"] <- "many"
    start.Environment["DOTNET_CLI_UI_LANGUAGE"] <- "en"
    use running = Process.Start start
    let output = running.StandardOutput.ReadToEndAsync()
    let errors = running.StandardError.ReadToEndAsync()

    if not (running.WaitForExit(TimeSpan.FromMinutes 10.)) then
        running.Kill true

    running.WaitForExit()
    let printed = output.Result + errors.Result
    Expect.equal running.ExitCode 0 $"%A{command}: {printed}"
    printed

/// Removes the package from NuGet's cache, where an earlier build of the same version would hide the new one.
let private forgetCached () =
    let cache =
        match Environment.GetEnvironmentVariable "NUGET_PACKAGES" with
        | null -> Path.Combine(Environment.GetFolderPath Environment.SpecialFolder.UserProfile, ".nuget", "packages")
        | folder -> folder

    let cached = Path.Combine(cache, "tansu.testing", Tansu.Host.ProgramVersion.Text)

    if Directory.Exists cached then
        Directory.Delete(cached, true)

/// The assemblies of packages that a restored project is compiled against.
let private visibleIn (project: string) =
    let assets =
        JsonNode.Parse(File.ReadAllText(Path.Combine(project, "obj", "project.assets.json")))

    set [
        for target in assets["targets"].AsObject() do
            for package in target.Value.AsObject() do
                match package.Value["compile"] with
                | null -> ()
                | files ->
                    for file in files.AsObject() do
                        if file.Key.EndsWith ".dll" then
                            Path.GetFileName file.Key
    ]

let tests =
    testCase "the samples build and run against the package in a clean folder"
    <| fun () ->
        use scratch = new RealBroker.Scratch()

        for file in "Directory.Build.props" :: Machine.filesBelow "samples" do
            let copy = FileInfo(Path.Combine(scratch.Path, file))
            copy.Directory.Create()
            File.Copy(Path.Combine(Machine.repository, file), copy.FullName)

        File.WriteAllText(Path.Combine(scratch.Path, ".env"), "no broker can read this")
        let run = run scratch.Path

        let built (name: string) =
            $"samples/{name}/bin/Debug/net10.0/{name}.dll"

        run [ Path.Combine(Machine.repository, "Tansu.Testing", "pack"); "artifacts" ]
        |> ignore

        let packed = Directory.GetFiles(Path.Combine(scratch.Path, "artifacts"), "*.nupkg")
        use archive = System.IO.Compression.ZipFile.OpenRead(Array.exactlyOne packed)

        for name in [ "LICENSE"; "THIRD-PARTY-NOTICES.txt" ] do
            Expect.isNotNull (archive.GetEntry name) name

        forgetCached ()

        try
            // Links save copying librdkafka for every system three times.
            run [
                "dotnet"
                "build"
                "samples"
                "-m:1"
                "-p:NuGetAudit=false"
                "-p:CreateHardLinksForCopyLocalIfPossible=true"
            ]
            |> ignore
        finally
            forgetCached ()

        Expect.equal
            (visibleIn (Path.Combine(scratch.Path, "samples", "Plain")))
            (set [ "Confluent.Kafka.dll"; "Tansu.Testing.dll" ])
            "assemblies for the compiler"

        let lines =
            [ "None"; "Gzip"; "Snappy"; "Lz4"; "Zstd" ]
            |> List.mapi (fun offset key -> $"{offset} {key}: 1000 letters\n")

        Expect.equal
            (run [ "dotnet"; built "Plain"; "data" ])
            (String.concat "" lines)
            "the console has only the sample's lines"

        for name in [ "WithXunit"; "WithNUnit" ] do
            Expect.isMatch (run [ "dotnet"; "test"; built name ]) @"Failed: +0, Passed: +2," name
