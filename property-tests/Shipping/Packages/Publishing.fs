/// Files that ./publish leaves, and what it says about those that it cannot make.
module Tansu.PropertyTests.Shipping.Packages.Publishing

open System.IO
open Expecto
open Tansu.PropertyTests
open Tansu.PropertyTests.EndToEnd.RealBroker
open Tansu.PropertyTests.Shipping
open Tansu.PropertyTests.Shipping.Packages.Release

let private filesIn (folder: string) =
    Directory.GetFiles(folder, "*", SearchOption.AllDirectories)
    |> Seq.map (fun path -> Path.GetRelativePath(folder, path))
    |> Set

let private packagesOf (processors: string list) =
    set [
        $"Tansu.{version}.nupkg"
        $"Tansu.any.{version}.nupkg"
        $"Tansu.Testing.{version}.nupkg"
        kafkaImage own

        for processor in processors do
            tarball processor
            image processor
            deb processor
            $"Tansu.linux-{processor}.{version}.nupkg"
    ]

let private summed (folder: string) =
    set ((bash folder "sha256sum --check SHA256SUMS | cut -d : -f 1").Split '\n')

let tests =
    testList "./publish" [
        testCase "names what the other processor lacks, leaves nothing outdated, and makes the rest"
        <| fun () ->
            let folder, ended = made.Value
            Expect.equal (filesIn folder) (packagesOf [ own ] + set [ "tansu"; "SHA256SUMS" ]) "files"
            Expect.equal (summed folder) (packagesOf [ own ]) "checksums"
            Expect.isMatch ended.error $"skipped: .* for {other}.*libssl.a" "the missing library"
            Expect.stringContains ended.error $"libssl-dev:{architecture other}" "its package"

        testCase "puts the notices into each package that has the program"
        <| fun () ->
            let folder = artifacts ()

            for extract in
                [
                    $"tar -xOf {tarball own} tansu-{version}-linux-{own}/{notices}"
                    $"tar -xOf {image own} layer.tar | tar -xO usr/share/doc/tansu/{notices}"
                    $"tar -xOf {kafkaImage own} layer.tar | tar -xO ./usr/share/doc/tansu/{notices}"
                    $"dpkg-deb --fsys-tarfile {deb own} | tar -xO ./usr/share/doc/tansu/{notices}"
                ] do
                bash folder $"{extract} | cmp - ../{notices}" |> ignore

            for runtime in [ $"linux-{own}"; "any" ] do
                use tool = Compression.ZipFile.OpenRead $"{folder}/Tansu.{runtime}.{version}.nupkg"
                Expect.isNotNull (tool.GetEntry notices) $"the tool for {runtime}"

        testCase "packs the program of each processor under that processor's name"
        <| fun () ->
            use scratch = new Scratch()
            let folder = Path.Combine(clone scratch, "artifacts")
            // Small programs are packed much faster.
            File.WriteAllText($"{folder}/tansu", $"#!/bin/sh\nexec '{Native.program.Value}' \"$@\"\n")
            let sh = bash folder

            sh $"echo other >linux-{other}/tansu && touch -d tomorrow tansu linux-{other}/tansu"
            |> ignore

            let ended = publish scratch []
            // APT has the other processor's shell only after `dpkg --add-architecture`.
            let hasShell = File.Exists $"{folder}/{kafkaImage other}"
            Expect.equal ended.exitCode 0 ended.error

            Expect.isMatch
                ended.error
                (if hasShell then
                     "^$"
                 else
                     $"^.*the Kafka image for {other}.*$")
                "left out"

            Expect.equal (summed folder - set [ kafkaImage other ]) (packagesOf [ own; other ]) "packages"
            Expect.equal (sh $"tar -xOf {tarball other} --wildcards '*/tansu'") "other" "the tarball"
            Expect.equal (sh $"tar -xOf {image other} layer.tar | tar -xO tansu") "other" "the image"
            Expect.equal (sh $"dpkg-deb --fsys-tarfile {deb other} | tar -xO ./usr/bin/tansu") "other" "Debian's"
            Expect.equal (sh $"dpkg-deb --field {deb other} Architecture") (architecture other) "its processor"

            use tool =
                Compression.ZipFile.OpenRead $"{folder}/Tansu.linux-{other}.{version}.nupkg"

            use program =
                new StreamReader(tool.GetEntry($"tools/any/linux-{other}/tansu").Open())

            Expect.equal (program.ReadToEnd()) "other\n" "the tool"

        testCase "the workflow's scripts pass the program, and list its components"
        <| fun () ->
            Machine.need "jq"
            use scratch = new Scratch()

            let listed =
                bash
                    scratch.Path
                    $"""'{Machine.repository}/.ci/smoke' '{Native.program.Value}' {Machine.freePort ()} >&2
                        '{Machine.repository}/packaging/components' . {version} {own} '{Native.program.Value}'
                        jq -r '.components[].purl' tansu-{version}-components-{own}.cdx.json"""

            for name in [ "/libc6-dev@2."; "/libssl-dev@3."; "pkg:nuget/AWSSDK.Core@" ] do
                Expect.stringContains listed name "a component"

        testCase "packs nothing for the word 'program', and refuses other words"
        <| fun () ->
            use scratch = new Scratch()
            let folder = Path.Combine(clone scratch, "artifacts")
            Expect.equal (publish scratch [ "program" ]).exitCode 0 "program"
            Expect.equal (publish scratch [ "programs" ]).exitCode 2 "another word"
            Expect.equal (filesIn folder) (set [ "tansu" ]) "files"
    ]
