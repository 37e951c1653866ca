/// Runs a released version's program on one store: brokers, one after another at the same address, and `tansu dump`.
module Tansu.PropertyTests.StoredData.Brokers

open System
open System.Text.Json
open System.Text.RegularExpressions
open System.Threading.Tasks
open Tansu.PropertyTests
open Tansu.PropertyTests.EndToEnd.RealBroker
open Tansu.PropertyTests.StoredData.Archives
open Tansu.PropertyTests.Waiting

/// Waits for something that a broker does by itself, such as a compaction pass.
let atLast what isSo =
    eventuallyWithin (TimeSpan.FromMinutes 5.0) what isSo

/// Counts the compaction passes in a broker's log whose line matches a pattern.
let passes (what: string) (broker: RealBroker) =
    Regex.Matches(broker.Log, $"compacted shard-.*{what}").Count

/// Program of some version, with the store that it writes.
type Program(command: string list, home: Home, shards: int, ?port: int) =
    let directory = new Scratch()
    let port = port |> Option.defaultWith Machine.freePort

    member _.Home = home

    /// Port at which the brokers are advertised.
    member _.Port = port

    /// Starts a broker whose listeners the arguments specify.
    member _.StartWithListeners(arguments: string list) =
        let store = [ "--storage-engine"; home.Engine; "--shards"; string shards ]
        RealBroker.Start(directory.Path, store @ arguments, home.Environment, command)

    /// Starts a broker at the usual port or at `otherPort`. Clients are told `advertisedPort` if it is given.
    member this.Start(arguments: string list, ?otherPort: int, ?advertisedPort: int) =
        let listened = defaultArg otherPort port

        let listeners = [
            "--listener-url"
            $"tcp://127.0.0.1:{listened}"
            "--advertised-listener-url"
            $"tcp://127.0.0.1:{defaultArg advertisedPort listened}"
        ]

        this.StartWithListeners(listeners @ arguments)

    /// Runs the program to its end.
    member _.Run(arguments: string list) =
        runBy command directory.Path home.Environment arguments

    /// Returns the events of a log, each with the number of its entry.
    member this.Events(log: string) =
        task {
            let arguments = [ "dump"; "--storage-engine"; home.Engine; "--log"; log; "--json" ]
            let! ran = this.Run arguments

            if ran.exitCode <> 0 then
                failwith ran.error

            return [
                for line in ran.output.Split('\n', StringSplitOptions.RemoveEmptyEntries) do
                    let entry = (JsonDocument.Parse line).RootElement

                    for event in (entry.GetProperty "events").EnumerateArray() ->
                        (entry.GetProperty "entry").GetInt64(), event
            ]
        }

    interface IDisposable with
        member _.Dispose() = (directory :> IDisposable).Dispose()
