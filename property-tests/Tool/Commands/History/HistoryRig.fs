/// Brokers and command lines for the tests of undelete, restore and fork.
module Tansu.PropertyTests.CommandLine.HistoryRig

open System.IO
open System.Threading
open Expecto
open Tansu.Engine
open Tansu.Adapters.Stores
open Tansu.CommandLine
open Tansu.Tool.Stores
open Tansu.PropertyTests.EndToEnd.RealBroker
open Tansu.PropertyTests.CommandLine.Running

let words (line: string) = List.ofArray (line.Split ' ')

/// Variables of a broker with two shards, whose topics get four partitions.
let settings (store: string) = [
    "STORAGE_ENGINE", store
    "LISTENER_URL", "tcp://127.0.0.1:0"
    "LINK_URL", "none"
    "SHARDS", "2"
    "DEFAULT_PARTITIONS", "4"
]

/// Makes the store of a new cluster with two shards at a format level.
let createAt (level: int) (url: string) =
    let store =
        StoreUrl.OpenAsync(url, StoreOptions.Default, CancellationToken.None).Result

    let identity =
        ClusterIdentity.Encode(ClusterIdentity.Propose(null, 2, level, System.TimeProvider.System))

    store.GetOrCreateClusterAsync(identity, CancellationToken.None).AsTask().Wait()
    store.DisposeAsync().AsTask().Wait()

let startOn (scratch: Scratch) (store: string) (more: (string * string) list) =
    RealBroker.Start(scratch.Path, [], settings store @ more)

/// Runs a command line that must succeed, and returns its output. On a busy machine it may tell its progress.
let tell (broker: RealBroker) (line: string) =
    let ran = (Running.run broker.Bootstrap (words line)).Result
    Expect.equal ran.ExitCode 0 $"{line}: {ran.Error}"
    ran.Output

/// Runs a command line that must fail, and returns its errors.
let refuse (broker: RealBroker) (line: string) =
    (fail broker.Bootstrap (words line)).Result

/// Writes each value to the partition that is the value modulo 4.
let write (broker: RealBroker) (topic: string) (values: int list) =
    let lines = [
        for value in values -> $$"""{"partition":{{value % 4}},"value":"{{value}}"}"""
    ]

    let ran =
        (Cats.cat broker.Bootstrap (String.concat "\n" lines) (words $"produce {topic} --json --keep-partitions"))
            .Result

    Expect.equal ran.ExitCode 0 ran.Error

/// Returns the values of a topic, in ascending order.
let read (broker: RealBroker) (topic: string) =
    let ran = (Cats.cat broker.Bootstrap "" [ "consume"; topic ]).Result
    Expect.equal ran.ExitCode 0 ran.Error
    cells ran.Output |> List.map (List.head >> int) |> List.sort

/// Returns the time of the newest audit entry with these words, as the tool prints it.
let timeOf (broker: RealBroker) (action: string) =
    cells (tell broker $"audit {action}") |> List.last |> List.head

/// Waits until the clock has left the present millisecond, so that a later change has a later time.
let nextMillisecond () =
    let now () =
        System.DateTimeOffset.UtcNow.ToUnixTimeMilliseconds()

    let before = now ()
    SpinWait.SpinUntil(fun () -> now () > before)

/// Runs `tansu restore` or `tansu fork` in this process. The user types `answer`; null stands for a script.
let onStores (answer: string) (exitCode: int) (line: string) =
    match parse (words line) with
    | UseStores(asked, isJson, _) ->
        use output = new StringWriter()
        use error = new StringWriter()
        use answers = if isNull answer then null else new StringReader(answer)

        let code =
            StoreCommand.RunAsync(asked, isJson, answers, output, error, CancellationToken.None).Result

        Expect.equal code exitCode $"{line}: {error}"
        if exitCode = 0 then string output else string error
    | other -> failtest $"{other}"
