/// Runs command lines of `tansu` inside this process, for the tests of the tool.
module Tansu.PropertyTests.CommandLine.Running

open System
open System.IO
open System.Text.Json
open Expecto
open Tansu.CommandLine
open Tansu.Tool

/// Parses a command line with these environment variables and no `.env` file.
let parseIn (environment: (string * string) list) (arguments: string list) =
    let variables = Map.ofList environment
    let variable name = variables.TryFind name |> Option.toObj
    CommandLine.Parse(Array.ofList arguments, "1.2.3", Func<_, _> variable, null)

/// Parses a command line without environment variables.
let parse arguments = parseIn [] arguments

/// Outcome of a command.
type Ran = { ExitCode: int; Output: string; Error: string }

/// Runs a command with these environment variables, as with `--execute`. Asking.fs tests the warnings and questions.
let runIn (environment: (string * string) list) (arguments: string list) =
    task {
        match parseIn environment arguments with
        | UseCluster(settings, asked) ->
            let settings =
                if settings.Consent.IsAsked then
                    { settings with Consent = Consent.Given }
                else
                    settings

            use output = new StringWriter()
            use error = new StringWriter()
            let! exitCode = ClusterCommand.RunAsync(settings, asked, "1.2.3", output, error)
            return { ExitCode = exitCode; Output = string output; Error = string error }
        | Print text -> return { ExitCode = 0; Output = text; Error = "" }
        | Refuse(text, exitCode) -> return { ExitCode = exitCode; Output = ""; Error = text }
        | RunBroker _
        | CheckStore _
        | DumpStore _
        | UseStores _
        | VerifyStore _ -> return failtest "not for a cluster"
    }

/// Runs a command against a cluster.
let run (bootstrap: string) (arguments: string list) =
    runIn [ "BOOTSTRAP_SERVER", bootstrap ] arguments

/// Runs a command that must succeed and print nothing to standard error. Returns its output.
let succeed bootstrap arguments =
    task {
        let! ran = run bootstrap arguments
        let line = String.concat " " arguments
        Expect.equal (ran.ExitCode, ran.Error) (0, "") line
        return ran.Output
    }

/// Runs a command that must fail with exit code 1. Returns what it printed to standard error.
let fail bootstrap arguments =
    task {
        let! ran = run bootstrap arguments
        Expect.equal ran.ExitCode 1 (String.concat " " arguments)
        Expect.isNotEmpty ran.Error "it says why"

        for line in ran.Error.Split('\n', StringSplitOptions.RemoveEmptyEntries) do
            Expect.stringStarts line "tansu: " "each line"

        return ran.Error
    }

/// Runs a command line as a user with a password, and checks its exit code.
let expectAs (bootstrap: string) (password: string) (exitCode: int) (user: string) (line: string) =
    task {
        let arguments = List.ofArray (line.Split ' ') @ [ "-b"; $"sasl+tcp://{bootstrap}" ]
        let! ran = runIn [ "BOOTSTRAP_USER", user; "BOOTSTRAP_PASSWORD", password ] arguments
        Expect.equal ran.ExitCode exitCode ran.Error
        return ran
    }

/// Parses JSON output.
let json (text: string) = (JsonDocument.Parse text).RootElement

/// Runs a command with `--json` that must succeed. Returns its document.
let succeedJson bootstrap arguments =
    task {
        let! output = succeed bootstrap (arguments @ [ "--json" ])
        return json output
    }

/// Follows a path of properties and array indexes, such as `topics.0.name`.
let rec at (path: string) (element: JsonElement) =
    (element, path.Split '.')
    ||> Array.fold (fun element part ->
        match Int32.TryParse part with
        | true, index -> element[index]
        | false, _ -> element.GetProperty part)

let text path element = (at path element).GetString()
let number path element = (at path element).GetInt64()

/// Returns the cells of each line of a table. Two blanks or more separate cells.
let cells (output: string) =
    output.Split('\n', StringSplitOptions.RemoveEmptyEntries)
    |> Array.map (fun line -> Text.RegularExpressions.Regex.Split(line.Trim(), " {2,}") |> List.ofArray)
    |> List.ofArray
