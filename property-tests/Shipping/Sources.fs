/// Checks of the sources that need the Release build. The others are in property-tests/Lint.
module Tansu.PropertyTests.Shipping.Sources

open Expecto
open Tansu.PropertyTests

let private succeeds (command: string) () =
    Machine.expectSuccess (List.ofArray (command.Split ' ')) |> ignore

let tests =
    testList "sources" [
        succeeds
            "dotnet run -c Release --no-build --project Tansu.Codec/Generator -- \
             --check Tansu.Codec/spec Tansu.Codec/Generated"
        |> testCase "the generated messages are current"
        |> Tier.ci

        // The build runs the analyzers, and the lint checks whitespace. Naming one rule leaves the others out.
        succeeds
            ".ci/quickly env Configuration=Release dotnet format style Tansu.sln --no-restore \
             --diagnostics IDE0161 --exclude Tansu.Codec/Generated --exclude **/*.fs --verify-no-changes"
        |> testCase "C# imports are in order"
        |> Tier.release
    ]
