/// Tests that run only if an environment variable is set. They are always defined, so that the runner lists them as
/// skipped otherwise.
module Tansu.PropertyTests.OptIn

open System
open Expecto

/// Returns a variable's value, unless it is unset or empty.
let tryValue (variable: string) =
    Environment.GetEnvironmentVariable variable
    |> Option.ofObj
    |> Option.filter ((<>) "")

/// Returns a variable's value, or skips the calling test.
let require (variable: string) =
    match tryValue variable with
    | Some value -> value
    | None -> skiptest $"set {variable} to run it (see docs/contributing/optional-tests.md)"

/// Lists the part that another test omits without a variable as skipped. With the variable, adds no test.
let omittedWithout (variable: string) (name: string) =
    match tryValue variable with
    | Some _ -> testList name []
    | None -> testCase name (fun () -> require variable |> ignore)
