/// The package, the samples and the programs of the .NET guide, outside of the repository.
module Tansu.PropertyTests.Testing.Samples

open System
open System.Diagnostics
open System.IO
open System.Text.Json.Nodes
open System.Text.RegularExpressions
open System.Threading
open Expecto
open Tansu.PropertyTests
open Tansu.PropertyTests.EndToEnd
open Tansu.PropertyTests.Waiting

/// Prepares a command. The environment would ruin a broker that reads it.
let private startOf (variables: (string * string) list) (folder: string) (command: string list) =
    let start = ProcessStartInfo(command.Head, command.Tail, WorkingDirectory = folder)
    start.RedirectStandardOutput <- true

    for name, value in [ "DEFAULT_PARTITIONS", "many"; "DOTNET_CLI_UI_LANGUAGE", "en" ] @ variables do
        start.Environment[name] <- value

    start

/// Runs a command that must succeed, and returns all that it prints.
let private runWith variables (folder: string) (command: string list) =
    let start = startOf variables folder command
    start.RedirectStandardError <- true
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

    let cached =
        Path.Combine(cache, "tansu.testing", Tansu.Broker.Settings.ProgramVersion.Text)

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

/// The name and the bytes of the package.
let private package =
    lazy
        use scratch = new RealBroker.Scratch()

        runWith [] scratch.Path [ Path.Combine(Machine.repository, "Tansu.Testing", "pack"); "." ]
        |> ignore

        let file = Array.exactlyOne (Directory.GetFiles(scratch.Path, "*.nupkg"))
        Path.GetFileName file, File.ReadAllBytes file

/// Copies the samples and the package to a folder. Returns the path of the package there.
let private copySamplesTo (folder: string) =
    for file in "Directory.Build.props" :: Machine.filesBelow "samples" do
        let copy = FileInfo(Path.Combine(folder, file))
        copy.Directory.Create()
        File.Copy(Path.Combine(Machine.repository, file), copy.FullName)

    File.WriteAllText(Path.Combine(folder, ".env"), "no broker can read this")
    let name, bytes = package.Value

    let packed =
        Path.Combine(Directory.CreateDirectory(Path.Combine(folder, "artifacts")).FullName, name)

    File.WriteAllBytes(packed, bytes)
    packed

/// Runs a build against the new package.
let private build (run: string list -> string) (command: string list) =
    forgetCached ()

    try
        // Links save copying librdkafka for every system three times.
        run (
            command
            @ [
                "-m:1"
                "-p:NuGetAudit=false"
                "-p:CreateHardLinksForCopyLocalIfPossible=true"
            ]
        )
        |> ignore
    finally
        forgetCached ()

let private onNet10 =
    testCase "the samples build and run against the package in a clean folder"
    <| fun () ->
        use scratch = new RealBroker.Scratch()
        let run = runWith [] scratch.Path

        let built (name: string) =
            $"samples/{name}/bin/Debug/net10.0/{name}.dll"

        use archive = System.IO.Compression.ZipFile.OpenRead(copySamplesTo scratch.Path)

        for name in [ "LICENSE"; "THIRD-PARTY-NOTICES.txt" ] do
            Expect.isNotNull (archive.GetEntry name) name

        build run [ "dotnet"; "build"; "samples" ]

        Expect.isEmpty
            (Directory.GetDirectories(scratch.Path, "tansu-*", SearchOption.AllDirectories))
            "files for a child process"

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

        for name, count in [ "WithXunit", 3; "WithNUnit", 2 ] do
            Expect.isMatch (run [ "dotnet"; "test"; built name ]) $"Failed: +0, Passed: +{count}," name

/// Returns the ids of the processes that run the broker's files in this folder.
let private childrenIn (folder: string) = [
    for running in Process.GetProcesses() do
        use running = running

        let arguments =
            try
                File.ReadAllText $"/proc/{running.Id}/cmdline"
            with :? IOException ->
                ""

        if arguments.Contains(Path.Combine(folder, "Tansu.Testing.dll")) then
            running.Id
]

/// Starts Net8/Program.cs, and gives the body a function that has the program use its broker.
let private withProgram (start: ProcessStartInfo) (body: (unit -> string) -> unit) =
    start.RedirectStandardInput <- true
    use program = Process.Start start

    try
        body (fun () ->
            program.StandardInput.WriteLine()
            Using.result (program.StandardOutput.ReadLineAsync()))
    finally
        program.Kill()

let private onNet8 =
    testCase "the whole API works with only .NET 8 installed, and no broker outlives a killed test"
    <| fun () ->
        Machine.need "dotnet8"
        use scratch = new RealBroker.Scratch()
        copySamplesTo scratch.Path |> ignore
        let project = Path.Combine(scratch.Path, "samples", "WithXunit")
        let settings = Path.Combine(scratch.Path, "samples", "Directory.Build.props")
        File.WriteAllText(settings, File.ReadAllText(settings).Replace("net10.0", "net8.0"))

        for file in Machine.filesBelow "property-tests/Testing/Net8" do
            File.Copy(Path.Combine(Machine.repository, file), Path.Combine(project, Path.GetFileName file))

        let root = Path.Combine(Machine.repository, "artifacts", "dotnet8", "lib", "dotnet")
        let dotnet, built = Path.Combine(root, "dotnet"), "bin/Debug/net8.0/WithXunit.dll"

        let only8 = [
            "PATH", root
            "DOTNET_ROOT", root
            "DOTNET_HOST_PATH", dotnet
            "DOTNET_CLI_TELEMETRY_OPTOUT", "1"
            "DOTNET_CLI_WORKLOAD_UPDATE_NOTIFY_DISABLE", "true"
            "DOTNET_GENERATE_ASPNET_CERTIFICATE", "false"
        ]

        let run = runWith only8 project

        build run [
            dotnet
            "build"
            "--disable-build-servers"
            "-p:GenerateProgramFile=false"
            "-p:RunAnalyzers=false"
        ]

        Expect.isMatch (run [ dotnet; "test"; built ]) "Failed: +0, Passed: +7," "with the runtime from NuGet"

        let files =
            Path.Combine(project, "bin", "Debug", "net8.0", $"tansu-{Tansu.Broker.Settings.ProgramVersion.Text}")

        let expectNoChild (name: string) =
            let isGone () =
                Thread.Sleep 50
                (childrenIn files).IsEmpty

            until name isGone

        expectNoChild "after the tests"
        Directory.Delete(Path.Combine(files, "dotnet"), true)

        withProgram (startOf only8 project [ dotnet; built ]) (fun ask ->
            Expect.stringContains (ask ()) "Install the ASP.NET Core Runtime 10" "without a runtime")

        let installed =
            Path.Combine(Runtime.InteropServices.RuntimeEnvironment.GetRuntimeDirectory(), "../../..")

        withProgram (startOf (only8 @ [ "PATH", installed ]) project [ dotnet; built ]) (fun ask ->
            Expect.equal (ask ()) "running" "with an installed runtime"
            use child = Process.GetProcessById(List.exactlyOne (childrenIn files))
            child.Kill()
            Expect.stringContains (ask ()) "The broker process exited" "after the end of the child"
            Expect.equal (ask ()) "running" "the next broker")

        expectNoChild "after the kill"

/// Builds the program that the .NET guide saves as `name`.cs, for a broker at `address`. Returns its assembly.
let private buildFromGuide (folder: string) (address: string) (name: string) =
    let page = File.ReadAllText $"{Machine.repository}/docs/guides/dotnet.md"

    let code =
        Regex.Match(page, $"(?s)`dotnet run {name}.cs`.*?```csharp\n(.*?)```").Groups[1].Value

    Expect.stringContains code "localhost:9092" name
    File.WriteAllText($"{folder}/{name}.cs", code.Replace("localhost:9092", address))

    runWith [] folder [
        "dotnet"
        "build"
        $"{name}.cs"
        "--disable-build-servers"
        "-p:NuGetAudit=false"
        "--artifacts-path"
        $"{folder}/artifacts"
        "--output"
        $"{folder}/{name}"
    ]
    |> ignore

    $"{name}/{name}.dll"

let private guide =
    testCase "the programs of docs/guides/dotnet.md produce, consume, retry and outlast a broker restart"
    <| fun () ->
        Machine.need "curl"
        use scratch = new RealBroker.Scratch()
        let run = runWith [] scratch.Path
        let address = $"127.0.0.1:{Machine.freePort ()}"
        let url = $"http://127.0.0.1:{Machine.freePort ()}"
        let hello = buildFromGuide scratch.Path address "hello"
        let shop = buildFromGuide scratch.Path address "shop"
        let flags = [ "--listener-url"; $"tcp://{address}"; "--storage-engine"; scratch.Store ]
        use first = RealBroker.RealBroker.Start(scratch.Path, flags)

        let tansu (arguments: string list) =
            (Using.result (RealBroker.run scratch.Path [ "BOOTSTRAP_SERVER", $"tcp://{address}" ] arguments)).output

        for offset in [ 0; 1 ] do
            Expect.stringContains (run [ "dotnet"; hello ]) $"{offset} anna: home" "the group's next record"

        let log = Path.Combine(scratch.Path, "shop.log")
        File.WriteAllText(log, "")

        let expectPrinted (text: string) =
            askUntil
                Using.patience
                (fun () -> File.ReadAllText log)
                (fun (printed: string) -> printed.Contains text)
                (fun printed -> $"'{text}' is missing from: {printed}")
            |> ignore

        let order (item: string) (attempt: int) =
            run [ "curl"; "--fail"; "-X"; "POST"; $"{url}/orders/{item}" ] |> ignore
            expectPrinted $"{item}, attempt {attempt}"

        let command = $"exec dotnet {shop} --urls {url} >>shop.log 2>&1"
        use running = Process.Start(startOf [] scratch.Path [ "bash"; "-c"; command ])

        try
            expectPrinted "Application started"
            Expect.isMatch (tansu [ "topic"; "list" ]) @"orders +3\b" "the provisioned topic"
            order "tea" 1
            order "soup" 2
            expectPrinted "to dead letter queue topic"
            let letters = tansu [ "cat"; "consume"; "wolverine-dead-letter-queue" ]
            Expect.equal letters "{\"item\":\"soup\"}\n" "the dead letters"
            first.Kill()
            use _second = RealBroker.RealBroker.Start(scratch.Path, flags)
            order "cake" 1
        finally
            running.Kill()
            running.WaitForExit()

let tests = testList "samples" [ onNet10; onNet8; guide ]
