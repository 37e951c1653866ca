/// Runs the linters and formatters that need no build.
module Tansu.PropertyTests.Scripts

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

let private run = Machine.runCommand

let private expectClean (command: string list) (isChecked: string -> bool) =
    let files = Machine.filesBelow "" |> List.filter isChecked |> List.except exempt
    Expect.isNonEmpty files "the files to check"
    Machine.expectSuccess (command @ files) |> ignore

let tests =
    testList "scripts" [
        testCase "F# files pass Fantomas"
        <| fun () -> expectClean [ ".ci/quickly"; "dotnet"; "fantomas"; "--check" ] _.EndsWith(".fs")

        // Checking the order of imports too would take minutes, since it loads all projects. `./test sources` does.
        testCase "C# files pass dotnet format whitespace"
        <| fun () ->
            let format =
                ".ci/quickly dotnet format whitespace . --folder --verify-no-changes --include"

            expectClean (List.ofArray (format.Split ' ')) (fun path ->
                Regex.IsMatch(path, @"^(Tansu\.(?!Codec/Generated)|benchmarks).*\.cs$"))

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

        testCase "the clients of the matrix pass tsc, mypy, Black, gofmt and go vet"
        <| fun () ->
            List.iter Machine.need [ "kafkajs"; "platformatic"; "mypy"; "black"; "sarama" ]
            let folder = "property-tests/clients/matrix"

            let check (line: string) =
                Machine.expectSuccess (List.ofArray (line.Split ' '))

            check $"node {folder}/node_modules/typescript/bin/tsc --project {folder}"
            |> ignore

            check
                $"mypy --disallow-untyped-defs --ignore-missing-imports --no-site-packages --cache-dir=/dev/null {folder}"
            |> ignore

            check $"black --check --line-length 120 --exclude node_modules {folder}"
            |> ignore

            check $"env GO111MODULE=off GOPATH=/usr/share/gocode CGO_ENABLED=0 go vet {folder}/sarama.go"
            |> ignore

            Expect.equal (check $"gofmt -d {folder}/sarama.go") "" "gofmt's changes"

        testCase "shell scripts pass shellcheck"
        <| fun () ->
            Machine.need "shellcheck"
            let _, found = run [ "shellcheck"; "-" ] "#!/bin/sh\nrm $1\n"
            Expect.stringContains found "SC2086" "the check sees a fault"
            expectClean [ "shellcheck"; "--external-sources"; "--source-path=SCRIPTDIR" ] isShellScript

        // Fly's init looks both up, and does not boot if either file is missing.
        testCase "the image has entries for its user and group"
        <| fun () ->
            let folder = System.IO.Directory.CreateTempSubdirectory "tansu-"
            let read (path: string) = System.IO.File.ReadAllText path

            try
                Machine.expectSuccess [
                    "env"
                    "SSL_CERT_FILE=/dev/null"
                    ".ci/image-root"
                    $"{folder}/root"
                    "/dev/null"
                ]
                |> ignore

                let user =
                    Seq.last (Regex.Matches(read $"{Machine.repository}/Dockerfile", @"USER (\d+):(\d+)"))

                for file, id in [ "passwd", user.Groups[1]; "group", user.Groups[2] ] do
                    Expect.stringContains (read $"{folder}/root/etc/{file}") $":x:{id}:" file
            finally
                folder.Delete true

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

        testCase "the Python scripts that judge schemas, tables and images pass mypy"
        <| fun () ->
            Machine.need "mypy"

            let mypy = [
                "env"
                "MYPYPATH=property-tests:property-tests/Lake/Readers:property-tests/Images"
                "mypy"
                "--disallow-untyped-defs"
                "--ignore-missing-imports"
                "--explicit-package-bases"
                "--no-site-packages"
                "--cache-dir=/dev/null"
            ]

            expectClean mypy (fun path ->
                Regex.IsMatch(path, @"^property-tests/(Schemas|Lake/Readers|Images|Tool)/.*\.py$"))
    ]
    |> Tier.ci
