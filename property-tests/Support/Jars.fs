/// Third-party Java programs, which the tests do not install. See docs/contributing/optional-tests.md#jars.
module Tansu.PropertyTests.Jars

open System.IO
open Expecto

/// Returns the path of a folder in TEST_JARS, if it exists.
let tryFolder (name: string) =
    OptIn.tryValue "TEST_JARS"
    |> Option.map (fun root -> Path.GetFullPath(Path.Combine(root, name)))
    |> Option.filter Directory.Exists

/// Returns the path of a folder in TEST_JARS and installs Java, or skips the calling test.
let folder (name: string) =
    match tryFolder name with
    | None -> skiptest $"set TEST_JARS to a folder with {name} (see docs/contributing/optional-tests.md)"
    | Some path ->
        Machine.need "java"
        path

let classPath (name: string) = folder name + "/*"

let kafka () = classPath "kafka/libs"

/// Returns the class path of Connect and MirrorMaker. A whole Kafka distribution includes both.
let connect () =
    String.concat ":" [
        for path in List.choose tryFolder [ "connect/libs"; "connect/plugins/mirror" ] do
            $"{path}/*"
        kafka ()
    ]

/// Lists the part that another test omits without Kafka's jars as skipped. With the jars, adds no test.
let omittedWithoutKafka (name: string) =
    match tryFolder "kafka/libs" with
    | Some _ -> testList name []
    | None -> testCase name (kafka >> ignore)
