/// Shared steps of the tests of `--kafka-config`, `--apply`, `tansu apply` and `tansu export`.
module Tansu.PropertyTests.CommandLine.DropInRig

open System.IO
open Expecto
open Tansu.PropertyTests.EndToEnd.RealBroker
open Tansu.PropertyTests.Stores

/// The variables of a broker whose store is in this mock.
let onBucket (mock: S3Mock.S3Mock) =
    [ "STORAGE_ENGINE", "s3://test/a"; "LINK_URL", "tcp://127.0.0.1:0" ]
    @ Map.toList (S3Server.environment (mock.Endpoint 0))

/// Writes a file into the scratch directory, and returns its path.
let save (scratch: Scratch) (name: string) (text: string) =
    let path = Path.Combine(scratch.Path, name)
    File.WriteAllText(path, text)
    path

/// Runs a command line with these variables, and checks its exit code.
let toolWith variables (exitCode: int) (line: string) =
    let ran = (Running.runIn variables (List.ofArray (line.Split ' '))).Result
    Expect.equal ran.ExitCode exitCode $"{line}: {ran.Error}"
    ran

/// Runs a command line against a broker without authentication.
let tool (broker: RealBroker) =
    toolWith [ "BOOTSTRAP_SERVER", broker.Bootstrap ]

/// Checks that a text contains each of the parts.
let has (parts: string list) (text: string) =
    for part in parts do
        Expect.stringContains text part "the text"
