/// Trino on loopback, and a REST catalog on the Iceberg library that comes with it.
module Tansu.PropertyTests.EndToEnd.TrinoServer

open System
open System.Collections.Concurrent
open System.Diagnostics
open System.IO
open System.Net.Http
open System.Text.Json.Nodes
open Expecto
open Tansu.PropertyTests
open Tansu.PropertyTests.EndToEnd.RealBroker
open Tansu.PropertyTests.Waiting

/// The folder of Trino 434. Skips the test unless TRINO_HOME names one.
let home () =
    Path.GetFullPath(OptIn.require "TRINO_HOME")

/// Starts a server, and waits until it is ready. It ends by itself if the tests are killed.
let private startJava (folder: string) (libraries: string list) (arguments: string list) =
    Machine.need "java"

    let classPath =
        String.Join(':', [ for library in libraries -> $"{home ()}/{library}/*" ])

    let options = [
        "-Xmx1g"
        "-XX:TieredStopAtLevel=1"
        "-XX:+UseG1GC"
        $"-Djava.io.tmpdir={folder}"
    ]

    let info =
        ProcessStartInfo("timeout", [ "--foreground"; "20m"; "java"; "-cp"; classPath ] @ options @ arguments)

    info.WorkingDirectory <- folder
    info.RedirectStandardOutput <- true
    info.RedirectStandardError <- true
    info.Environment["AWS_EC2_METADATA_DISABLED"] <- "true"
    let server, lines = Process.Start info, ConcurrentQueue<string>()

    Event.merge server.OutputDataReceived server.ErrorDataReceived
    |> Event.add (fun line -> lines.Enqueue $"{line.Data}")

    server.BeginOutputReadLine()
    server.BeginErrorReadLine()

    untilWithin (TimeSpan.FromMinutes 21.0) "the start of Java" (fun () ->
        server.HasExited || lines |> Seq.exists _.Contains("SERVER STARTED"))

    Expect.isFalse server.HasExited (String.Join('\n', Linq.Enumerable.TakeLast(lines, 40)))

    {
        new IDisposable with
            member _.Dispose() =
                server.Kill true
                server.WaitForExit()
    }

/// Starts the catalog, whose warehouse is a folder.
let startCatalog (folder: string) (port: int) =
    startJava folder [ "plugin/iceberg"; "plugin/iceberg/hdfs"; "lib" ] [
        $"{Machine.repository}/property-tests/clients/IcebergCatalog.java"
        string port
        $"file://{folder}"
    ]

/// Trino with these catalogs, each with the lines of its properties.
type Trino(folder: string, catalogs: (string * string list) list) =
    let port = Machine.freePort ()
    let url = $"http://127.0.0.1:{port}"
    let http = new HttpClient(Timeout = patience)

    do
        http.DefaultRequestHeaders.Add("X-Trino-User", "test")
        Directory.CreateDirectory $"{folder}/etc/catalog" |> ignore
        Directory.CreateDirectory $"{folder}/plugin" |> ignore

        for plugin in [ "iceberg"; "delta-lake" ] do
            Directory.CreateSymbolicLink($"{folder}/plugin/{plugin}", $"{home ()}/plugin/{plugin}")
            |> ignore

        for name, lines in catalogs do
            File.WriteAllLines($"{folder}/etc/catalog/{name}.properties", lines)

        let settings = [
            $"http-server.http.port={port}"
            $"discovery.uri={url}"
            "node.environment=test"
            // Trino listens on every address by default.
            "node.bind-ip=127.0.0.1"
            "node.internal-address=127.0.0.1"
            "node.external-address=127.0.0.1"
            "task.concurrency=1"
        ]

        File.WriteAllLines($"{folder}/etc/config.properties", settings)

    let server =
        startJava folder [ "lib" ] [
            "-Djdk.attach.allowAttachSelf=true"
            "-Dconfig=etc/config.properties"
            "io.trino.server.TrinoServer"
        ]

    /// Runs a statement, and returns the first column of its rows.
    member _.Run(sql: string) =
        let rec rowsFrom (response: HttpResponseMessage) =
            let page = JsonNode.Parse(response.Content.ReadAsStringAsync().Result)

            if not (isNull page["error"]) then
                let messages =
                    (string page["error"]).Split '\n' |> Array.filter _.Contains("\"message\"")

                failtest (sql + String.Concat messages)

            [
                if not (isNull page["data"]) then
                    for row in page["data"].AsArray() -> string row[0]
                if not (isNull page["nextUri"]) then
                    yield! rowsFrom (http.GetAsync(string page["nextUri"]).Result)
            ]

        rowsFrom (http.PostAsync($"{url}/v1/statement", new StringContent(sql)).Result)

    interface IDisposable with
        member _.Dispose() =
            server.Dispose()
            http.Dispose()
