/// Paths, programs and ports on the machine that runs the tests.
module Tansu.PropertyTests.Machine

open System
open System.Collections.Concurrent
open System.Diagnostics
open System.IO
open System.Net
open System.Net.Sockets
open System.Threading

/// Folder of the repository: the first one above the tests that holds the solution.
let repository =
    let rec above (directory: DirectoryInfo) =
        if File.Exists(Path.Combine(directory.FullName, "Tansu.sln")) then
            directory.FullName
        else
            above directory.Parent

    above (DirectoryInfo AppContext.BaseDirectory)

/// Path of this test program, for `dotnet` to start it once more.
let runner = Reflection.Assembly.GetEntryAssembly().Location

/// Folders that builds, installations and brokers make.
let private madeFolders =
    set [
        ".git"
        "bin"
        "obj"
        "node_modules"
        "paket-files"
        "artifacts"
        "tansu-data"
    ]

/// Lists the files below a folder of the repository, as paths from its root, without those in made folders.
let rec filesBelow (folder: string) : string list = [
    let full = Path.Combine(repository, folder)

    for file in Directory.GetFiles full do
        Path.GetRelativePath(repository, file)

    for inner in Directory.GetDirectories full do
        if not (madeFolders.Contains(Path.GetFileName inner)) then
            yield! filesBelow (Path.GetRelativePath(repository, inner))
]

/// Runs a command in the repository with a text as its input. Returns its exit code, and its output and errors.
let runCommand (command: string list) (input: string) =
    use child =
        Process.Start(
            ProcessStartInfo(
                "sh",
                [ "-c"; "exec \"$@\" 2>&1"; "sh" ] @ command,
                WorkingDirectory = repository,
                RedirectStandardInput = true,
                RedirectStandardOutput = true
            )
        )

    child.StandardInput.Write input
    child.StandardInput.Close()
    let output = child.StandardOutput.ReadToEnd()
    child.WaitForExit()
    child.ExitCode, output

/// Returns the output of a command, and fails the test if the command fails.
let expectSuccess (command: string list) =
    match runCommand command "" with
    | 0, output -> output
    | exitCode, output -> Expecto.Tests.failtest $"{output.TrimEnd()}\nexit code {exitCode}"

let private prepared = ConcurrentDictionary<string list, Lazy<unit>>()

/// Runs a script of the repository, only once for each run of the tests. The script prints what it does.
let private prepare (command: string list) =
    let run () =
        use script = Process.Start(Path.Combine(repository, command.Head), command.Tail)
        script.WaitForExit()

        if script.ExitCode <> 0 then
            failwith $"{String.Join(' ', command)} has failed; its output above says why"

    prepared.GetOrAdd(command, lazy (run ())).Value

/// Installs a server or a client that `servers/install.sh` knows, unless it is there.
let need (name: string) =
    Job.requireTier Tier.Ci name
    prepare [ "property-tests/servers/install.sh"; name ]

/// Installs a program if it is one of the clients that tests run.
let needClient (program: string) =
    match program with
    | "kcat"
    | "openssl" -> need program
    | "node" -> need "kafkajs"
    | _ -> ()

/// Builds the release of this commit, unless an earlier run has. Returns the path of its assembly.
let releasedProgram (commit: string) =
    need $"released-{commit}"
    Path.Combine(repository, "artifacts", "released", commit, "tansu.dll")

/// Publishes the native program if it is older than its sources. Returns its path.
let nativeProgram () =
    Job.requireTier Tier.All "the native binary"
    prepare [ "publish"; "program" ]
    Path.Combine(repository, "artifacts", "tansu")

/// Sends a process the signal with this name.
let signal (name: string) (processId: int) =
    // The shell has `kill` built in; the program of that name is missing on small systems.
    use kill = Process.Start("sh", [ "-c"; $"kill -{name} {processId}" ])
    kill.WaitForExit()

/// Counts the ports that `freePort` has tried. The start is random, so that two runs on one machine seldom meet.
let private portsTried = ref (Random.Shared.Next 10_000)

/// Returns a free port, another one each time. The port lies below those that Linux gives to connections and to
/// listeners on port 0. No other test can therefore take it before its server starts, or while the server restarts.
let rec freePort () =
    let port = 20_000 + Interlocked.Increment(&portsTried.contents) % 10_000

    use socket =
        new Socket(AddressFamily.InterNetwork, SocketType.Stream, ProtocolType.Tcp)

    try
        socket.Bind(IPEndPoint(IPAddress.Loopback, port))
        port
    with :? SocketException as error when error.SocketErrorCode = SocketError.AddressAlreadyInUse ->
        freePort ()

/// Installs Prometheus' rule tester if necessary, and returns its command.
let promtool () =
    need "promtool"
    let unpacked = $"{repository}/artifacts/prometheus/usr/bin/promtool"
    if File.Exists unpacked then unpacked else "promtool"
