/// Writes the archived stores of a version with that version's program:
/// `./test write-stored-data PROGRAM VERSION [STORE…]`.
module Tansu.PropertyTests.StoredData.Writing

open System
open System.IO
open System.Threading.Tasks
open Tansu.PropertyTests
open Tansu.PropertyTests.StoredData.Archives
open Tansu.PropertyTests.StoredData.Asking
open Tansu.PropertyTests.StoredData.Brokers
open Tansu.PropertyTests.StoredData.Observing

/// Folder with a subfolder for each version whose stores are kept.
let folder = Path.Combine(Machine.repository, "property-tests", "released")

/// Text beside an archive: port of the last broker, time of its end, and what the program that wrote the store said
/// of it.
type Expected = {
    WrittenUntilMs: int64
    Port: int
    Lines: string list
} with

    member this.Text =
        String.Join('\n', $"port {this.Port}, until {this.WrittenUntilMs}" :: this.Lines)
        + "\n"

    static member Read(path: string) =
        let lines = List.ofArray (File.ReadAllText(path).TrimEnd('\n').Split '\n')
        let words = lines.Head.Split([| ' '; ',' |], StringSplitOptions.RemoveEmptyEntries)
        { WrittenUntilMs = int64 words[3]; Port = int words[1]; Lines = lines.Tail }

/// Store to write: its name, which begins with the kind of store, its number of shards, and how to write it.
type private Scene = { Name: string; Shards: int; Play: Program -> Task<int64> }

let private scenes (version: string) = [
    { Name = "file"; Shards = 3; Play = fun program -> Scenes.everything program false false }
    { Name = "postgres"; Shards = 3; Play = fun program -> Scenes.everything program true true }
    { Name = "s3"; Shards = 3; Play = fun program -> Scenes.everything program true false }
    { Name = "postgres-forgotten"; Shards = 3; Play = RareScenes.forgotten }
    { Name = "file-written-over"; Shards = 1; Play = RareScenes.writtenOver }
    { Name = "file-secured"; Shards = 1; Play = SecurityActs.secured false }
    { Name = "postgres-secured"; Shards = 1; Play = SecurityActs.secured true }
    { Name = "s3-secured"; Shards = 1; Play = SecurityActs.secured true }
    {
        Name = "file-upgraded"
        Shards = 1
        Play = RareScenes.upgraded (Path.Combine(folder, "7038a09", "file-secured.gz"))
    }
    { Name = "file-shelved"; Shards = 1; Play = RareScenes.shelved }
    { Name = "file-linked"; Shards = 1; Play = LinkedFiles.play }
    { Name = "file-provisioned"; Shards = 1; Play = Provisioned.play }
    { Name = $"lake-{version}"; Shards = 1; Play = DeleteFiles.play }
    { Name = "site"; Shards = 2; Play = Sites.play }
    for kind in [ "file"; "postgres"; "s3" ] do
        { Name = $"{kind}-idle"; Shards = 1; Play = IdleClients.play (kind = "postgres") }
    {
        Name = "file-restored"
        Shards = 1
        Play = IdleClients.restore (Path.Combine(folder, version, "file-idle.gz"))
    }
    for stage in Pairs.stages do
        let name = $"{stage.Prefix}-{version}"
        { Name = name; Shards = 1; Play = Pairs.play { Name = name; Stage = stage } }
]

/// Returns what the program that wrote a store at this port answers about it.
let private describe (reader: Program) (name: string) (port: int) (writtenUntilMs: int64) =
    task {
        let serve flags port body =
            task {
                use _ = reader.Start(flags, port)
                do! (body (): Task)
            }
            :> Task

        match Pairs.tryFind name with
        | Some pair -> return! Pairs.pairLines pair serve writtenUntilMs
        | None when name = "site" -> return! Sites.siteLines serve writtenUntilMs
        | None ->
            use real =
                reader.Start([ "--compaction-interval"; "86400000" ], Machine.freePort (), port)

            use broker = new DistantBroker(real.Bootstrap)
            return! observe broker port writtenUntilMs
    }

let private write (command: string list) (version: string) (scene: Scene) =
    task {
        let name = scene.Name
        let directory = Path.Combine(folder, version)
        Directory.CreateDirectory directory |> ignore
        let archive = Path.Combine(directory, $"{name}.gz")
        let! home = fresh name
        use program = new Program(command, home, scene.Shards)
        let! writtenUntilMs = scene.Play program
        do! home.Save archive
        home.Clear()
        // Let the program that wrote the store describe a copy of it.
        let! copy = fresh name
        do! copy.Fill archive
        use reader = new Program(command, copy, scene.Shards)
        let logs = ResizeArray<string>()

        for log in "catalog" :: [ for shard in 0 .. scene.Shards - 1 -> $"shard-{shard}" ] do
            let! events = reader.Events log
            logs.Add(logLine log [ for entry, event in events -> entry, event.GetProperty("event").GetString() ])

        let! lines = describe reader name program.Port writtenUntilMs
        let expected = { WrittenUntilMs = writtenUntilMs; Port = program.Port; Lines = List.ofSeq logs @ lines }
        File.WriteAllText(Path.Combine(directory, $"{name}.txt"), expected.Text)
        copy.Clear()
        Console.Out.WriteLine $"{archive}: {FileInfo(archive).Length} bytes, {lines.Length} lines"
    }

/// Writes the named stores, or all if there are no names.
let run (arguments: string list) =
    match arguments with
    | program :: version :: names ->
        for scene in scenes version do
            if names.IsEmpty || List.contains scene.Name names then
                (write [ Path.GetFullPath program ] version scene).GetAwaiter().GetResult()

        0
    | _ ->
        Console.Error.WriteLine "write-stored-data PROGRAM VERSION [STORE…]"
        1
