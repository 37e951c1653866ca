/// Tarball, .NET tool and image: each is installed in an empty folder and used.
module Tansu.PropertyTests.Shipping.Packages.Installing

open System.IO
open System.Text.Json
open Expecto
open Tansu.PropertyTests.CommandLine
open Tansu.PropertyTests.EndToEnd.RealBroker
open Tansu.PropertyTests.Shipping
open Tansu.PropertyTests.Shipping.Packages.Release

/// Starts a broker on its default store, writes and reads a record, and stops it, all with the installed program.
let serves (scratch: Scratch) (command: string list) =
    let tansu = command |> List.map (fun word -> $"'{word}'") |> String.concat " "
    Expect.equal (bash scratch.Path $"{tansu} --version") $"tansu {version}" "the version"

    use broker =
        RealBroker.Start(scratch.Path, [ "--listener-url"; "tcp://127.0.0.1:0" ], command = command)

    let sh = bashBy [] scratch.Path [ "BOOTSTRAP_SERVER", broker.Bootstrap ]
    Expect.equal (sh $"echo hello | {tansu} cat produce t && {tansu} cat consume t") "hello" "the record"
    Expect.equal (fst (broker.Terminate())) 0 "SIGTERM"

let private unpack (scratch: Scratch) =
    bash scratch.Path $"tar -xf '{artifacts ()}/{tarball own}' && cd tansu-{version}-linux-{own} && pwd"

let private fromTarball =
    testCase "the tarball has the licence and a program that serves"
    <| fun () ->
        use scratch = new Scratch()
        let commands = $"ln -s '{artifacts ()}' artifacts\n{documented().tarball}"
        bashBy [] scratch.Path [ "HOME", scratch.Path ] commands |> ignore
        let folder = $"{scratch.Path}/tansu-{version}-linux-{own}"
        Expect.stringContains (File.ReadAllText $"{folder}/LICENSE") "Apache License" "the licence"
        serves scratch [ $"{scratch.Path}/.local/bin/tansu" ]

let private completion =
    testCase "bash completes every command and flag of the program"
    <| fun () ->
        use scratch = new Scratch()
        let folder = unpack scratch

        let offered (line: string) =
            let typed =
                $"COMP_WORDS=(./tansu) COMP_LINE='./tansu {line}' COMP_POINT={line.Length + 8}"

            bash folder ("set +e; source ./completion.bash; " + typed + "; _tansu; echo ${COMPREPLY[*]}")

        for command in Parsing.commands () do
            Expect.contains ((offered command).Split ' ') (Array.last (command.Split ' ')) command
            Expect.equal (set ((offered $"{command} --").Split ' ')) (set ("--help" :: Parsing.flagsOf command)) command

        for line, expected in
            [
                "topi", "topic"
                "cluster up", "upgrade"
                "--vers", "--version"
                "--shards 2 --stora", "--storage-engine"
                "topic create orders --json --part", "--partitions"
                "broker --auto-create-topics ", "true false"
                "topic list --command-config ", ""
            ] do
            Expect.equal (offered line) expected line

/// Runs commands as a user whose home is `scratch`, and whose SDK knows no feed.
let withoutFeeds (scratch: Scratch) =
    let noFeeds =
        "<configuration><packageSources><clear /></packageSources></configuration>"

    File.WriteAllText($"{scratch.Path}/nuget.config", noFeeds)

    bashBy [] scratch.Path [
        "HOME", scratch.Path
        "DOTNET_CLI_HOME", scratch.Path
        "NUGET_PACKAGES", $"{scratch.Path}/packages"
        "DOTNET_ADD_GLOBAL_TOOLS_TO_PATH", "false"
        "DOTNET_GENERATE_ASPNET_CERTIFICATE", "false"
        "DOTNET_CLI_TELEMETRY_OPTOUT", "true"
    ]

let private asTool =
    testCase "the .NET tool is installed, is the native program, serves, and is removed"
    <| fun () ->
        use scratch = new Scratch()

        let sh = withoutFeeds scratch
        let program = $"{scratch.Path}/.dotnet/tools/tansu"
        let said = sh $"ln -s '{artifacts ()}' artifacts && {documented().tool}"
        Expect.stringContains said version "the version of the package"
        sh $"cmp '{program}' '{Native.program.Value}'" |> ignore
        serves scratch [ program ]
        sh (documented().uninstall) |> ignore
        Expect.isFalse (File.Exists program) "the program is removed"

let private fromImage =
    Native.rootTest "the image serves with the user, folder and command that it names" (fun () ->
        task {
            use scratch = new Scratch()
            let sh = bash scratch.Path

            let read (name: string) =
                JsonDocument.Parse(File.ReadAllText $"{scratch.Path}/{name}").RootElement

            let text (name: string) (json: JsonElement) = json.GetProperty(name).ToString()

            let only (name: string) (json: JsonElement) =
                string (Seq.exactlyOne (json.GetProperty(name).EnumerateArray()))

            sh $"tar -xf '{artifacts ()}/{image own}'" |> ignore
            let manifest = (read "manifest.json").Item 0
            let description = read (text "Config" manifest)
            let layer = only "Layers" manifest

            let digest =
                sh $"mkdir -m 755 root && tar -xf {layer} -C root && sha256sum {layer} | cut -c 1-64"

            Expect.equal (only "RepoTags" manifest) $"tansu:{version}" "the tag"
            Expect.equal (text "architecture" description) (architecture own) "the processor"
            Expect.equal (only "diff_ids" (description.GetProperty "rootfs")) $"sha256:{digest}" "the layer"

            // Docker gives every container this file.
            File.WriteAllText($"{scratch.Path}/root/etc/hosts", "127.0.0.1 localhost\n")
            let config = description.GetProperty "config"
            let user = (text "User" config).Split ':'

            serves scratch [
                "unshare"
                "--root=root"
                "--wd=" + text "WorkingDir" config
                $"--setuid={user[0]}"
                $"--setgid={user[1]}"
                only "Entrypoint" config
            ]

            Expect.equal (sh "find root/data/tansu-data -maxdepth 0 -uid 65532") "root/data/tansu-data" "the store"
        })

let tests =
    testList "in an empty folder" [ fromTarball; completion; asTool; fromImage ]
