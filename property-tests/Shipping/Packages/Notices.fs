/// Compares the notices for the code of others with the libraries of the program.
module Tansu.PropertyTests.Shipping.Packages.Notices

open System.IO
open System.Text.Json
open Expecto
open Tansu.PropertyTests
open Tansu.PropertyTests.Shipping.Packages.Release

/// Tells the tools of the SDK from libraries. The code that they add to the program is part of the .NET runtime.
let private isCompiler (name: string) =
    name = "Microsoft.NET.ILLink.Tasks" || name.EndsWith ".ILCompiler"

let tests =
    testCase "the notices name every NuGet package of the program"
    <| fun () ->
        let lines = File.ReadAllLines(Path.Combine(Machine.repository, notices))
        let path = Path.Combine(Machine.repository, "Tansu.Host/obj/project.assets.json")
        use assets = JsonDocument.Parse(File.ReadAllText path)

        let packages = [
            for library in assets.RootElement.GetProperty("libraries").EnumerateObject() do
                if library.Value.GetProperty("type").GetString() = "package" then
                    Array.head (library.Name.Split '/')
        ]

        Expect.contains packages "AWSSDK.Core" "a package that only other packages ask for"
        let missing = packages |> List.filter (isCompiler >> not) |> List.except lines
        Expect.equal missing [] $"packages without a line of their own in {notices}"
