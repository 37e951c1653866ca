/// Rules about the sources that no compiler checks.
module Tansu.PropertyTests.Lint

open System
open System.IO
open System.Text.RegularExpressions
open Expecto

let private sources (folders: string list) (extension: string) =
    folders
    |> List.collect Machine.filesBelow
    |> List.filter (fun path -> Regex.IsMatch(path, $@"\.{extension}$"))

let private projects () =
    Directory.GetDirectories(Machine.repository, "Tansu.*")
    |> Seq.map Path.GetFileName
    |> List.ofSeq

let private linesMatching (pattern: Regex) paths = [
    for path in paths do
        for number, line in Seq.indexed (File.ReadLines(Path.Combine(Machine.repository, path))) do
            if pattern.IsMatch line then
                $"{path}:{number + 1}: {line.Trim()}"
]

/// Fails with all that was found: nobody wants to run the test once for each.
let private expectNone (name: string) (found: string seq) =
    if not (Seq.isEmpty found) then
        failtest $"{name}:\n{String.Join('\n', found)}"

/// Sources of the program and of Tansu.Testing, without the calls to the system and the generator. The part for .NET 8
/// is left out too, because it cannot reference Tansu.Codec.
let private portableSources () =
    sources (projects ()) "(cs|fs)"
    |> List.filter (fun path -> not (Regex.IsMatch(path, "^Tansu.(Codec/(Platform|Generat)|Testing/Remote)")))

let tests =
    testList "lint" [
        Phrases.tests
        Links.tests
        Quotations.tests
        Staleness.tests
        Dependencies.tests

        testCase "no test is defined only on some machines (skip it with OptIn.require or skiptest)"
        <| fun () ->
            let hiding =
                Regex(
                    @"\bif .*\b(Environment|OptIn|OperatingSystem|Socket|Jars)\b.* then\s+(yield!? )?test[A-Z]"
                    + @"|match .*(GetEnvironmentVariable|OptIn).* with\s+\| (null|None) -> (\(\)|\[\])"
                )

            Expect.isTrue (hiding.IsMatch "if Jars.exist then\ntestCase") "the check sees a hidden test"

            sources [ "property-tests" ] "fs"
            |> List.filter (fun path -> hiding.IsMatch(File.ReadAllText(Path.Combine(Machine.repository, path))))
            |> expectNone "files that hide tests"

        // Reflective formatting compiles, and fails at run time in a native program.
        testCase "production F# formats no value by reflection (use $\"{x}\", not sprintf \"%d\" or \"%A\")"
        <| fun () ->
            let reflective =
                Regex(@"%[Aa]\b|(sprintf|printf|printfn|eprintf|eprintfn|failwithf|kprintf|bprintf)\s+""[^""]*%[^sO%]")

            sources (projects ()) "fs"
            |> linesMatching reflective
            |> expectNone "reflective formatting"

        // F# 10's optimiser evaluates `pick()` twice in `task { pick().Kill() }` when it inlines `Kill`. Tests are not
        // optimised, but production is.
        testCase "production F# has no task { }, which the optimiser breaks (write it in C#)"
        <| fun () ->
            sources (projects ()) "fs"
            |> linesMatching (Regex @"\b(task|backgroundTask)\s*\{|^\s*(task|backgroundTask)$")
            |> expectNone "tasks"

        testCase "only Tansu.Codec/Platform knows the operating system (add a member there)"
        <| fun () ->
            let ofSystem =
                Regex(
                    @"\b(LibraryImport|DllImport|NativeLibrary|OperatingSystem\.Is|IsOSPlatform|PosixSignal|HResult)"
                    + @"|Unix(File|Create)Mode|RawSocketOption|FlushToDisk|""/(proc|sys|dev|etc|tmp|var)\b"
                )

            Expect.isNonEmpty (sources [ "Tansu.Codec/Platform" ] "cs" |> linesMatching ofSystem) "the check sees them"
            portableSources () |> linesMatching ofSystem |> expectNone "calls to the system"

        // Windows refuses these calls while another handle has the file open, and Linux never does.
        testCase "a directory store and a lake read, rename and delete files by SharedFiles"
        <| fun () ->
            sources [ "Tansu.Adapters/Stores/File"; "Tansu.Lake/Storage" ] "cs"
            |> linesMatching (Regex @"\bFile\.(Move|Replace|Delete|ReadAll|WriteAll|OpenRead|OpenHandle\([\w.]+\))")
            |> expectNone "calls that Windows may refuse"

        testCase "comments and pages keep the rules for words in CONTRIBUTING.md"
        <| fun () ->
            Expect.equal
                (Words.inSource "x.cs" [|
                    "/// <summary>What waits.</summary>"
                    "/// <param name=\"a\">It.</param>"
                    "int x; // What"
                |])
                [
                    "x.cs:1: begins without a noun: What waits."
                    "x.cs:1: begins without a noun: It."
                ]
                "the check sees what begins without a noun"

            Words.everywhere () |> expectNone "the rules"

        // Handlers are one file for each API, and their tests follow them.
        testCase "no folder but Handlers holds more than 25 source files"
        <| fun () ->
            let crowded =
                sources ("property-tests" :: "benchmarks" :: projects ()) "(cs|fs)"
                |> Seq.countBy Path.GetDirectoryName
                |> Seq.filter (fun (folder, files) -> files > 25 && not (Regex.IsMatch(folder, "Handlers$|Generated")))

            crowded
            |> Seq.map (fun (folder, files) -> $"{folder}: {files}")
            |> expectNone "crowded folders"
    ]
