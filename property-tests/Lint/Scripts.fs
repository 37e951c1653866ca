/// Runs ESLint on the JavaScript files, shellcheck on its shell scripts, and mypy on the judges of schemas and tables.
module Tansu.PropertyTests.Scripts

open System.Diagnostics
open System.IO
open System.Text.RegularExpressions
open Expecto

/// Files that are older than these checks and do not pass them. Do not add any.
let private exempt = [ "packaging/common.sh"; "publish" ]

let private isShellScript (path: string) =
    path.EndsWith ".sh"
    || File.ReadLines(Path.Combine(Machine.repository, path))
       |> Seq.truncate 1
       |> Seq.exists (fun line -> Regex.IsMatch(line, @"^#!.*\b(ba|da)?sh\b"))

/// Runs a checker in the repository with a text as its input. Returns its exit code and its output.
let private run (command: string list) (input: string) =
    use checker =
        Process.Start(
            ProcessStartInfo(
                command.Head,
                command.Tail,
                WorkingDirectory = Machine.repository,
                RedirectStandardInput = true,
                RedirectStandardOutput = true
            )
        )

    checker.StandardInput.Write input
    checker.StandardInput.Close()
    let output = checker.StandardOutput.ReadToEnd()
    checker.WaitForExit()
    checker.ExitCode, output

let private expectClean (command: string list) (isChecked: string -> bool) =
    let files = Machine.filesBelow "" |> List.filter isChecked |> List.except exempt
    Expect.isNonEmpty files "the files to check"
    let exitCode, output = run (command @ files) ""
    Expect.equal exitCode 0 output

let tests =
    testList "scripts" [
        testCase "JavaScript files pass ESLint"
        <| fun () ->
            Machine.need "eslint"
            let folder = "property-tests/Lint/eslint"

            let eslint = [
                "node"
                $"{folder}/node_modules/eslint/bin/eslint.js"
                $"--config={folder}/eslint.config.js"
                "--max-warnings=0"
            ]

            let _, found = run (eslint @ [ "--stdin" ]) "misspelled();\n"
            Expect.stringContains found "no-undef" "the check sees a fault"
            expectClean eslint (fun path -> Regex.IsMatch(path, @"\.[cm]?js$"))

        testCase "shell scripts pass shellcheck"
        <| fun () ->
            Machine.need "shellcheck"
            let _, found = run [ "shellcheck"; "-" ] "#!/bin/sh\nrm $1\n"
            Expect.stringContains found "SC2086" "the check sees a fault"
            expectClean [ "shellcheck"; "--external-sources"; "--source-path=SCRIPTDIR" ] isShellScript

        // The native build compiles them with gcc's warnings as errors.
        testCase "C files pass clang-format"
        <| fun () ->
            Machine.need "clang-format"
            let clangFormat = [ "clang-format"; "--dry-run"; "--Werror" ]
            Expect.notEqual (fst (run clangFormat "int  x;\n")) 0 "the check sees a fault"
            expectClean clangFormat _.EndsWith(".c")

        testCase "the workflow passes actionlint"
        <| fun () ->
            List.iter Machine.need [ "shellcheck"; "actionlint" ]
            let actionlint = $"{Machine.repository}/artifacts/actionlint/bin/actionlint"
            let _, found = run [ actionlint; "-" ] "on: push\n"
            Expect.stringContains found "syntax-check" "the check sees a fault"

            Expect.equal
                (run [ actionlint; ".github/workflows/build.yml"; ".github/workflows/seeds.yml" ] "")
                (0, "")
                "findings"

        testCase "the Python scripts that judge schemas and tables pass mypy"
        <| fun () ->
            Machine.need "mypy"

            let mypy = [
                "env"
                "MYPYPATH=property-tests:property-tests/Lake/Readers"
                "mypy"
                "--disallow-untyped-defs"
                "--ignore-missing-imports"
                "--explicit-package-bases"
                "--no-site-packages"
                "--cache-dir=/dev/null"
            ]

            expectClean mypy (fun path -> Regex.IsMatch(path, @"^property-tests/(Schemas|Lake/Readers)/.*\.py$"))
    ]
