/// Commands and brokers that root runs on the directories of another user leave every file to that user.
module Tansu.PropertyTests.EndToEnd.AsRoot

open System
open System.IO
open System.Threading
open Expecto
open Tansu.Lake.Storage
open Tansu.PropertyTests
open Tansu.PropertyTests.EndToEnd.RealBroker

let private owner = "4321"

/// Runs a command of the system, which needs root. Returns its output.
let private system (scratch: Scratch) (command: string list) =
    task {
        let! ran = runBy command scratch.Path [] []
        Expect.equal ran.exitCode 0 $"{command}, which needs root: {ran.error}"
        return ran.output
    }

let private giveAway (scratch: Scratch) =
    system scratch [ "chown"; "-R"; $"{owner}:{owner}"; scratch.Path ]

let private expectOwned (scratch: Scratch) (after: string) =
    task {
        let! others =
            system scratch [ "find"; scratch.Path; "!"; "-uid"; owner; "-o"; "!"; "-gid"; owner ]

        Expect.equal others "" $"the files of others after {after}"
    }

let private commands =
    testCaseTask "a broker, restore, fork and check leave their files to the directory's owner" (fun () ->
        task {
            use scratch = new Scratch()
            let! _ = giveAway scratch

            let expect (line: string) =
                task {
                    let! ran = run scratch.Path [] (List.ofArray (line.Split ' '))
                    Expect.equal ran.exitCode 0 $"{line}: {ran.output}{ran.error}"
                    do! expectOwned scratch line
                }

            use broker = start scratch
            do! expect $"perf produce t --create --records 10 -b {broker.Bootstrap}"
            do! expect $"fork {scratch.Store} {scratch.Path}/forks/one --yes"
            do! expect $"restore {scratch.Store} {scratch.Path}/backup --yes"
            broker.Terminate() |> ignore

            // Both commands make these files anew.
            File.Delete $"{scratch.Path}/store/lock"
            do! expect $"check --storage-engine {scratch.Store}"
            Directory.Delete($"{scratch.Path}/store/shard-0", true)
            do! expect $"check --repair --yes --storage-engine {scratch.Store}"
            Expect.isTrue (Directory.Exists $"{scratch.Path}/store/shard-0") "the repair has written"
        })

let private lake =
    testCaseTask "the files and folders of a lake are left to its owner" (fun () ->
        task {
            use scratch = new Scratch()
            let! _ = giveAway scratch
            use files = new DirectoryLake(scratch.Path)
            do! files.PutAsync("t/data/a", Buffers.ReadOnlySequence [| 1uy |], CancellationToken.None)
            Expect.isTrue (File.Exists $"{scratch.Path}/t/data/a") "the file"
            do! expectOwned scratch "a write"
        })

let private links =
    testCaseTask "the target of a link in the store is not given away" (fun () ->
        task {
            use scratch = new Scratch()
            use elsewhere = new Scratch()
            let target = Path.Combine(elsewhere.Path, "file")
            File.WriteAllText(target, "")
            let! _ = giveAway scratch
            let link = File.CreateSymbolicLink(Path.Combine(scratch.Path, "lock"), target)

            Tansu.Codec.Platform.PrivateFiles
                .Open(link.FullName, FileMode.OpenOrCreate, FileAccess.Read, FileShare.Read)
                .Dispose()

            let! user = system scratch [ "stat"; "-c"; "%u"; target ]
            Expect.equal (user.Trim()) "0" "its owner"
        })

let tests = testList "as root" [ commands; lake; links ]
