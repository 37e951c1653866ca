/// Other users of the machine cannot read a directory store. Tests PrivateFiles.cs.
module Tansu.PropertyTests.Stores.FileModes

open System
open System.IO
open Expecto
open Tansu.Adapters.Stores
open Tansu.PropertyTests.Stores.Helpers

let private modeOf (path: string) =
    Convert.ToString(int (File.GetUnixFileMode path), 8)

let private setMode (octal: string) (path: string) =
    File.SetUnixFileMode(path, enum (Convert.ToInt32(octal, 8)))

/// Writes every kind of file. Returns the different modes of the directories, and of the files.
let private fill root =
    let small (options: StoreOptions) =
        StoreOptions(OnNotice = options.OnNotice, FileRollBytes = 20_000L)

    withLogWith small root (fun opened log ->
        task {
            let! _ = opened.store.GetOrCreateClusterAsync(ReadOnlyMemory "cluster"B, none)
            do! opened.store.Blobs.PutAsync("data/shard-0/1", sequence [| 1uy |], none)
            do! appendRange log 1L 300L
            do! log.SaveSnapshotAsync(300L, sequence [| 1uy |], none)
            let modes = Seq.map modeOf >> Seq.distinct >> List.ofSeq

            return
                modes (Directory.GetDirectories(root, "*", SearchOption.AllDirectories)),
                modes (Directory.GetFiles(root, "*", SearchOption.AllDirectories))
        })

let tests =
    testList "modes" [
        withDirectory "a new store has directories of 0700 and files of 0600" (fun parent ->
            task {
                let root = Path.Combine(parent, "store")
                let! modes = fill root
                Expect.equal (modeOf root, modes) ("700", ([ "700" ], [ "600" ])) "modes"
            })

        withDirectory "the directories inside an older store are closed, and its own keeps its mode" (fun root ->
            task {
                for name in [ ""; "objects"; "tmp"; logName ] do
                    Directory.CreateDirectory(Path.Combine(root, name)).FullName |> setMode "755"

                let! modes = fill root
                Expect.equal (modeOf root, modes) ("755", ([ "700" ], [ "600" ])) "modes"
            })

        withDirectory "a directory with the set-group-ID bit lets its group read, also after another start" (fun root ->
            task {
                Directory.CreateDirectory(root).FullName |> setMode "2750"
                let! modes = fill root
                Expect.equal modes ([ "2750" ], [ "640" ]) "modes"
                do! withLogWith id root (fun _ _ -> task { () })
                Expect.equal (modeOf (logDirectory root)) "2750" "the log's directory"
            })
    ]
