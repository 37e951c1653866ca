/// Tests `packaging/check-release`, which stops the workflow before it publishes an incomplete release.
module Tansu.PropertyTests.Workflows

open System
open System.IO
open Expecto

/// Files of the pre-release 1.2.3-rc1, whose version Debian spells differently.
let private artifacts = [
    "Tansu.1.2.3-rc1.nupkg"
    "Tansu.any.1.2.3-rc1.nupkg"
    "Tansu.Testing.1.2.3-rc1.nupkg"
    "tansu-1.2.3-rc1.tgz"
    "tansu_1.2.3~rc1_amd64.deb"
    "tansu_1.2.3~rc1_arm64.deb"

    for processor in [ "x64"; "arm64" ] do
        $"Tansu.linux-{processor}.1.2.3-rc1.nupkg"
        $"tansu-1.2.3-rc1-linux-{processor}.tar.gz"
        $"tansu-1.2.3-rc1-image-{processor}.tar"
        $"tansu-kafka-1.2.3-rc1-image-{processor}.tar"
        $"tansu-1.2.3-rc1-sources-{processor}.tar"
        $"tansu-1.2.3-rc1-components-{processor}.cdx.json"
        $"tansu-1.2.3-rc1-symbols-{processor}.dbg.gz"
]

/// Checks a complete release after applying `damage` to some files. Expects that exactly those are reported.
let private expectReported (damage: string -> unit) (damaged: string list) =
    let folder = Directory.CreateTempSubdirectory().FullName

    try
        for artifact in artifacts do
            File.WriteAllText(Path.Combine(folder, artifact), "content")

        for artifact in damaged do
            damage (Path.Combine(folder, artifact))

        let exitCode, errors =
            Machine.runCommand [ "packaging/check-release"; folder; "1.2.3-rc1" ] ""

        let isReported (artifact: string) = errors.Contains artifact
        Expect.equal (List.filter isReported artifacts) damaged "the reported artifacts"
        Expect.equal exitCode (if damaged.IsEmpty then 0 else 1) $"the exit code, after: {errors}"
    finally
        Directory.Delete(folder, true)

let tests =
    testList "workflows" [
        testCase "the release check accepts a complete release"
        <| fun () -> expectReported ignore []

        testCase "the release check fails if any one artifact is missing"
        <| fun () ->
            for artifact in artifacts do
                expectReported File.Delete [ artifact ]

        testCase "the release check reports all empty artifacts at once"
        <| fun () -> expectReported (fun path -> File.WriteAllText(path, String.Empty)) artifacts
    ]
