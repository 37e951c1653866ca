/// The two layers of tests. `./test` runs the quick layer, and `./test all` the slow one too. A test is quick unless it
/// is marked as slow, or needs more than the .NET SDK.
module Tansu.PropertyTests.Layer

open System
open System.Text.RegularExpressions
open Expecto

[<Literal>]
let private SlowMark = "<slow>"

[<Literal>]
let private QuickMark = "<quick>"

/// Leaves a test or a list to `./test all`.
let slow test = TestLabel(SlowMark, test, Normal)

/// Takes a test or a list within a slow list into the quick layer.
let quick test = TestLabel(QuickMark, test, Normal)

/// Removes the marks, which are no part of a name. With `onlyQuick`, also removes the slow tests.
let select (onlyQuick: bool) (tests: Test) =
    let rec walk isSlow test =
        match test with
        | TestLabel(SlowMark, inner, _) -> walk true inner
        | TestLabel(QuickMark, inner, _) -> walk false inner
        | TestLabel(name, inner, state) -> TestLabel(name, walk isSlow inner, state)
        | TestList(inner, state) -> TestList([ for each in inner -> walk isSlow each ], state)
        | Test.Sequenced(way, inner) -> Test.Sequenced(way, walk isSlow inner)
        | TestCase _ when isSlow && onlyQuick -> TestList([], Normal)
        | TestCase _ -> test

    walk false tests

/// Whether this process runs only the quick layer.
let isQuickRun = Array.contains "--quick" (Environment.GetCommandLineArgs())

/// Ends the calling test in a quick run, which installs nothing. The runner counts the test as left to `./test all`.
let needs (name: string) =
    if isQuickRun then
        // Tests that expect a client to fail catch the exception of `failwith`.
        raise (NotSupportedException $"needs <{name}>, which only ./test all provides")

/// Returns the need with which `needs` has ended a test. Reads the failure's text, as tasks and rigs wrap exceptions.
let needIn (failure: string) =
    let found =
        Regex.Match(failure, @"needs <([^>]+)>, which only \./test all provides")

    if found.Success then Some found.Groups[1].Value else None
