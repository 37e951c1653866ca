/// Scripts `./tansu` and `./publish`: which program the first starts, and for which processor the second compiles.
module Tansu.PropertyTests.Shipping.Launching

open System
open System.IO
open Expecto
open Tansu.PropertyTests
open Tansu.PropertyTests.EndToEnd.RealBroker

let private launcher = Path.Combine(Machine.repository, "tansu")

/// Returns a PATH on which the program of this name is a script of the shell.
let pathWith (scratch: Scratch) (name: string) (script: string) =
    let program = Path.Combine(scratch.Path, name)
    File.WriteAllText(program, $"#!/bin/sh\n{script}\n")
    File.SetUnixFileMode(program, UnixFileMode.UserRead ||| UnixFileMode.UserExecute)
    scratch.Path + ":" + Environment.GetEnvironmentVariable "PATH"

/// Runs `./tansu --version` after setting the native program's time of last change. `dotnet` always fails, so the
/// version can only come from the native program.
let private versionWith (age: DateTime) =
    task {
        use scratch = new Scratch()
        let path = pathWith scratch "dotnet" "exit 3"
        let before = File.GetLastWriteTimeUtc Native.program.Value

        try
            File.SetLastWriteTimeUtc(Native.program.Value, age)
            return! runBy [ launcher ] scratch.Path [ "PATH", path ] [ "--version" ]
        finally
            File.SetLastWriteTimeUtc(Native.program.Value, before)
    }

let publishing =
    testList "./publish" [
        testCaseTask "says where native programs are made, on a processor for which there are none" (fun () ->
            task {
                use scratch = new Scratch()
                let path = pathWith scratch "uname" "echo Linux riscv64"

                let! published =
                    runBy [ Path.Combine(Machine.repository, "publish") ] scratch.Path [ "PATH", path ] []

                Expect.equal published.exitCode 1 "refused"
                Expect.stringContains published.error "x64 or arm64, but this is Linux riscv64" "why"
            })

        testCaseTask "compiles for the processor of this machine" (fun () ->
            task {
                let project = Path.Combine(Machine.repository, "Tansu.Host", "Tansu.Host.csproj")

                let! identifier =
                    shell
                        "dotnet"
                        [
                            "msbuild"
                            project
                            "-getProperty:RuntimeIdentifier"
                            "-p:_IsPublishing=true"
                        ]
                        ""

                let processor =
                    match Runtime.InteropServices.RuntimeInformation.ProcessArchitecture with
                    | Runtime.InteropServices.Architecture.Arm64 -> "arm64"
                    | _ -> "x64"

                Expect.equal (identifier.Trim()) $"linux-{processor}" "the program's kind"
            })
    ]

let tests =
    testList "./tansu" [
        testCaseTask "starts the native program if it is newer than the sources" (fun () ->
            task {
                let! launched = versionWith (DateTime.UtcNow.AddMinutes 1.0)
                Expect.equal launched.exitCode 0 $"it said {launched.error}"
                Expect.stringContains launched.output "tansu " "the version"
            })

        testCaseTask "leaves the native program alone if it is older" (fun () ->
            task {
                let! launched = versionWith (DateTime(2020, 1, 1))
                Expect.notEqual launched.exitCode 0 "it turned to dotnet"
            })
    ]
