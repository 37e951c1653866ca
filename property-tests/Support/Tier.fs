namespace Tansu.PropertyTests

open Expecto

/// The first of `./test`, `./test ci`, `./test all` and `./test release` that runs a test. Each includes the earlier.
[<RequireQualifiedAccess>]
type Tier =
    | Quick
    | Ci
    | All
    | Release

/// Marks tests and lists with their tier. The innermost mark counts, and a test without a mark is quick.
[<RequireQualifiedAccess>]
module Tier =
    /// The tiers by their names on the command line.
    let byName =
        Map [ "quick", Tier.Quick; "ci", Tier.Ci; "all", Tier.All; "release", Tier.Release ]

    let nameOf tier =
        byName |> Map.findKey (fun _ other -> other = tier)

    let private labelOf tier = $"<{nameOf tier}>"

    let private byLabel = Map [ for tier in byName.Values -> labelOf tier, tier ]

    /// Marks a test that needs only the SDK and about a second, within a list of a later tier.
    let quick test =
        TestLabel(labelOf Tier.Quick, test, Normal)

    /// Marks a test of the gate, which may install servers and clients.
    let ci test =
        TestLabel(labelOf Tier.Ci, test, Normal)

    /// Marks a test that is too slow for the gate, or that needs the native binary.
    let all test =
        TestLabel(labelOf Tier.All, test, Normal)

    /// Marks a slow repetition of a test that `./test all` has, such as with another release, store or layout.
    let release test =
        TestLabel(labelOf Tier.Release, test, Normal)

    /// Splits the labels of a test into its tier and the parts of its name.
    let split (labels: string list) =
        let marks, name = List.partition byLabel.ContainsKey labels
        marks |> List.fold (fun _ mark -> byLabel[mark]) Tier.Quick, name
