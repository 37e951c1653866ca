/// Finds and runs the programs in clients/matrix. docs/internals/client-matrix.md describes their headers and output.
module Tansu.PropertyTests.EndToEnd.MatrixClients

open System
open System.Diagnostics
open System.IO
open System.Text.RegularExpressions
open Tansu.PropertyTests

/// A client library in one configuration.
type Client = {
    Name: string
    /// The name under which `servers/install.sh` installs it.
    Needs: string
    Command: string list
    Kinds: string list
    BackoffSeconds: float
    /// Patterns for the cells, and for the findings in them, that are the client's own fault.
    Known: (string * string) list
}

let words (text: string) = List.ofArray (text.Split ' ')

/// Whether a role's finding in a cell is its client's own fault.
let isKnown (client: Client) (cell: string) (line: string) =
    client.Known
    |> List.exists (fun (cells, lines) -> Regex.IsMatch(cell, cells) && Regex.IsMatch(line, lines))

let private clientsIn (path: string) =
    let header (name: string) = [
        for found in Regex.Matches(File.ReadAllText path, $"(?m)^(?:#|//) {name}: (.*)") ->
            found.Groups[1].Value.Split " | "
    ]

    let single name =
        header name |> List.exactlyOne |> Array.head

    [
        for fields in header "client" ->
            {
                Name = fields[0]
                Needs = fields[1]
                Command = [ for word in words fields[2] -> word.Replace("FILE", path) ]
                Kinds = words (single "roles")
                BackoffSeconds = float (single "backoff")
                Known = [ for known in header "known" -> known[0], known[1] ]
            }
    ]

/// Installs and returns the clients, or those that MATRIX_CLIENTS matches. Java needs Kafka's jars.
let install () =
    let chosen = defaultArg (OptIn.tryValue "MATRIX_CLIENTS") ""

    [
        for path in Array.sort (Directory.GetFiles $"{Machine.repository}/property-tests/clients/matrix") do
            for client in clientsIn path do
                if
                    Regex.IsMatch(client.Name, chosen)
                    && (client.Needs <> "java" || JavaClients.libraries.IsSome)
                then
                    Machine.need client.Needs
                    client
    ]

/// A child process in the repository, whose output and errors go to a function line by line.
type Child(command: string list, onLine: string -> unit) =
    let running =
        ProcessStartInfo(
            "env",
            command,
            WorkingDirectory = Machine.repository,
            RedirectStandardInput = true,
            RedirectStandardOutput = true,
            RedirectStandardError = true
        )
        |> Process.Start

    do
        for received in [ running.OutputDataReceived; running.ErrorDataReceived ] do
            received.Add(fun line -> Option.iter onLine (Option.ofObj line.Data))

        running.BeginOutputReadLine()
        running.BeginErrorReadLine()

    member _.Process = running

    interface IDisposable with
        member _.Dispose() =
            running.Kill true
            running.WaitForExit()
            running.Dispose()

/// Starts a client with environment variables, and an argument for each role.
let start (client: Client) (variables: string list) (roles: string list) onLine =
    let classPath = [ for folder in Option.toList JavaClients.libraries -> $"CLASSPATH={folder}/*" ]
    new Child(classPath @ variables @ client.Command @ roles, onLine)
