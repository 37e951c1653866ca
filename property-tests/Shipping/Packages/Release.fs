/// Packages that ./publish makes in a clone of the repository, once for all tests.
module Tansu.PropertyTests.Shipping.Packages.Release

open System
open System.IO
open System.Runtime.InteropServices
open System.Text.RegularExpressions
open Expecto
open Tansu.PropertyTests
open Tansu.PropertyTests.EndToEnd.RealBroker
open Tansu.PropertyTests.Shipping

/// Version in the one place that names it.
let version =
    let properties =
        File.ReadAllText(Path.Combine(Machine.repository, "Directory.Build.props"))

    Regex.Match(properties, "<VersionPrefix>(.*?)<").Groups[1].Value

/// Processor of this machine, the other processor, and the prefix of the other one's C compiler.
let own, other, crossPrefix =
    match RuntimeInformation.ProcessArchitecture with
    | Architecture.Arm64 -> "arm64", "x64", "x86_64-linux-gnu-"
    | _ -> "x64", "arm64", "aarch64-linux-gnu-"

/// Returns Debian's and Docker's name of a processor.
let architecture (processor: string) = processor.Replace("x64", "amd64")

/// File with the licences of the code of others.
let notices = "THIRD-PARTY-NOTICES.txt"

/// Folder of the Release build, from the root of the repository.
let build = "Tansu.Host/bin/Release/net10.0"

let tarball (processor: string) =
    $"tansu-{version}-linux-{processor}.tar.gz"

let image (processor: string) =
    $"tansu-{version}-image-{processor}.tar"

let kafkaImage (processor: string) =
    $"tansu-kafka-{version}-image-{processor}.tar"

let deb (processor: string) =
    $"tansu_{version}_{architecture processor}.deb"

/// Packaging scripts compress for minutes on a busy machine.
let private runLong command directory environment arguments =
    (runWithin (10.0 * patience) command directory environment arguments).Result

/// Runs commands in a bash that `launcher` starts. Fails if one of them does, and otherwise returns their output.
let bashBy (launcher: string list) (directory: string) environment (commands: string) =
    let ended =
        runLong (launcher @ [ "bash"; "-euo"; "pipefail"; "-c"; commands ]) directory environment []

    Expect.equal ended.exitCode 0 $"{commands} said: {ended.output}{ended.error}"
    ended.output.TrimEnd()

/// Runs commands in bash. Fails if one of them does, and otherwise returns their output.
let bash (directory: string) (commands: string) = bashBy [] directory [] commands

/// Clones the repository, with the scripts as they are now, committed or not. Returns the clone's folder.
let clone (scratch: Scratch) =
    // Tansu.Testing has its own tests, so a script that compiles nothing stands in for its package.
    bash
        scratch.Path
        $"""git clone --quiet '{Machine.repository}' clone && cd clone
            for name in publish packaging .ci Dockerfile {notices}; do cp -r '{Machine.repository}'/$name .; done
            mkdir -p Tansu.Testing artifacts/linux-{other}
            echo 'test -x artifacts/tansu && touch "$1/Tansu.Testing.{version}.nupkg"' >Tansu.Testing/pack
            chmod +x Tansu.Testing/pack
            cp '{Native.program.Value}' artifacts/tansu
            mkdir -p {build} && cp -r '{Machine.repository}/{build}'/{{*.dll,*.json,runtimes}} {build}
            touch -d tomorrow artifacts/tansu {build}/tansu.dll
            pwd"""

/// Runs ./publish in the clone. The C compiler of the other processor finds no library, so nothing is compiled.
let publish (scratch: Scratch) (arguments: string list) =
    let path = Launching.pathWith scratch $"{crossPrefix}gcc" "exit 1"
    runLong [ Path.Combine(scratch.Path, "clone", "publish") ] scratch.Path [ "PATH", path ] arguments

/// Folder with the packages, and the output of ./publish. An earlier run has left files for the other processor.
let made =
    lazy
        (let scratch = new Scratch()
         AppDomain.CurrentDomain.ProcessExit.Add(fun _ -> (scratch :> IDisposable).Dispose())
         let artifacts = Path.Combine(clone scratch, "artifacts")
         bash artifacts $"touch -d 2020-01-01 linux-{other}/tansu {deb other}" |> ignore
         let ended = publish scratch []
         Expect.equal ended.exitCode 0 $"./publish said: {ended.output}{ended.error}"
         artifacts, ended)

/// Returns the folder with the packages.
let artifacts () = fst made.Value

/// Returns the commands of the installation page, for this machine's architecture.
let documented () =
    let ownFiles (block: string) =
        block.Replace("x64", own).Replace("amd64", architecture own).TrimEnd()

    match
        EndToEnd.GroupHelloWorld.commands "docs/getting-started/install.md"
        |> List.map ownFiles
    with
    | [ tarball; tool; uninstall; debian ] -> {|
        tarball = tarball
        tool = tool
        uninstall = uninstall
        debian = debian
      |}
    | blocks -> failtest $"the page has {blocks.Length} blocks of commands"
