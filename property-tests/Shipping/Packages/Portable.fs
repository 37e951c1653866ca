/// The portable .NET tool: the SDK chooses it where there is no native program, and it runs on Windows.
module Tansu.PropertyTests.Shipping.Packages.Portable

open System
open System.IO
open System.Runtime.InteropServices
open System.Text.Json
open Expecto
open Tansu.PropertyTests
open Tansu.PropertyTests.EndToEnd.RealBroker
open Tansu.PropertyTests.Shipping.Packages.Release

/// Folder with the packages Tansu and Tansu.any, which need no native program.
let private packages =
    lazy
        (let scratch = new Scratch()
         AppDomain.CurrentDomain.ProcessExit.Add(fun _ -> (scratch :> IDisposable).Dispose())

         bash Machine.repository $"packaging/tool '{scratch.Path}' {version} any {build}"
         |> ignore

         scratch.Path)

let private chosen =
    testCase "the SDK of a Mac chooses it, and it serves"
    <| fun () ->
        use scratch = new Scratch()

        Installing.withoutFeeds
            scratch
            $"DOTNET_RUNTIME_ID=osx-arm64 dotnet tool install --global Tansu --add-source '{packages.Value}'"
        |> ignore

        let tools = $"{scratch.Path}/.dotnet/tools"
        Expect.isTrue (Directory.Exists $"{tools}/.store/tansu/{version}/tansu.any") "the package"
        // The launcher looks for .NET only in the usual places.
        let dotnet = Path.GetFullPath(RuntimeEnvironment.GetRuntimeDirectory() + "../../..")
        Installing.serves scratch [ "env"; $"DOTNET_ROOT={dotnet}"; $"{tools}/tansu" ]

// The namespace has no other listeners, so the ports can be fixed.
let private brokerOn (port: int) (store: string) = [
    $"--listener-url=tcp://127.0.0.1:{port}"
    $"--advertised-listener-url=tcp://127.0.0.1:{port}"
    $"--metrics-listener-url=tcp://127.0.0.1:{port + 1}"
    $"--storage-engine={store}"
]

let private underWine =
    testCase "under wine it keeps records through a kill, erases them, shows the console, and stops at Ctrl+C"
    <| fun () ->
        if own <> "x64" then
            skiptest "wine runs programs for x64"

        use unpacked = new Scratch()
        Compression.ZipFile.ExtractToDirectory($"{packages.Value}/Tansu.any.{version}.nupkg", unpacked.Path)

        use windows =
            new Wine.Windows($"{unpacked.Path}/tools/{Path.GetFileName build}/any")

        windows.Boot()

        let sh commands =
            windows.Bash $"export BOOTSTRAP_SERVER=127.0.0.1:31000; {commands}"

        let start store =
            let broker = windows.Begin(brokerOn 31000 store)
            broker.Bootstrap |> ignore
            broker

        let filesWith (text: string) =
            sh $"grep -rlF '{text}' '{windows.DriveC}/my data' || true"

        use killed = start "file:///C:/my%20data"
        sh "(echo größe€; seq 30000) | tansu cat produce t" |> ignore
        use second = windows.Begin(brokerOn 31002 @"file://C:\my data")
        Expect.equal (second.WaitForExit()) 1 "a second broker"
        Expect.stringContains second.Log @"C:\my data is in use by process" "the lock"
        killed.Kill()

        // Wine's server closes the killed broker's files a little later.
        sh "while ss -Hltn sport = 31000 | grep -q .; do sleep 0.1; done" |> ignore
        use broker = start @"file://C:\my data"
        Expect.equal (sh "tansu cat consume t | sed -n '1p;$p;$='") "größe€\n30000\n30001" "the records"
        Expect.equal (sh "tansu cat consume t --from-beginning --follow | head -1") "größe€" "a closed pipe ends it"

        let listed = sh "tansu topic list --json"
        Expect.isFalse (listed.Contains '\r') "lines end as on Linux"
        Expect.equal (JsonDocument.Parse(listed).RootElement.GetProperty("topics").GetArrayLength()) 1 "JSON"

        let get (path: string) =
            sh $"curl --silent --show-error --fail --noproxy '*' http://127.0.0.1:31001/{path}"

        Expect.stringContains (get "") "<!doctype html>" "the console's page"
        Expect.stringContains (get "api/topics") "\"t\"" "the console's API"

        Expect.isNotEmpty (filesWith "größe€") "the store has the record"
        sh "tansu topic delete t && tansu erase" |> ignore
        Expect.equal (filesWith "größe€") "" "files that still have the record"

        broker.Signal "INT"
        Expect.equal (broker.WaitForExit()) 0 broker.Log
        Expect.stringContains broker.Log "INF Stopped" "the end"
        Expect.equal (File.ReadAllText $"{windows.DriveC}/my data/lock-holder") "" "the directory has no owner"

let tests = testList "the portable tool" [ chosen; underWine ]
