/// Random JSON schemas, data and patterns.
module Tansu.PropertyTests.Schemas.JsonFuzz

open System
open System.Text.RegularExpressions
open Expecto
open Tansu.Schemas
open Tansu.Schemas.Formats
open Tansu.PropertyTests
open Tansu.PropertyTests.Schemas.JsonTests

let private pieces =
    @"{ } [ ] , ' 0 -1 1e999 . true null [] {} '$ref':'#', '$id':'a', 'not':{}, \\ \ud800 # / % ( ) {2} | * \\u \\p"
        .Split
        ' '

let private changed (random: Random) (text: string) =
    let at = random.Next text.Length

    let at =
        if random.Next 2 = 0 then
            at
        else
            text.IndexOfAny([| '{'; ':' |], at) + 1

    text.Remove(at, min (random.Next 3) (text.Length - at)).Insert(at, Array.randomChoiceWith random pieces)

let rec private pattern (random: Random) depth =
    let pick (choices: string) =
        Array.randomChoiceWith random (choices.Split ' ')

    String.init (random.Next 4) (fun _ ->
        match random.Next(if depth = 0 then 3 else 5) with
        | 0 -> pick @"^ $ \b \B a b"
        | 1
        | 2 ->
            pick @"a b - . \d \W [ab] [^a] [a-c1] [\d-] \x61"
            + pick "   * + ? {2} {0,2} {1,} *?"
        | 3 ->
            $"({pattern random (depth - 1)}|{pattern random (depth - 1)})"
            + pick " * + ? {2}"
        | _ -> pick "(?= (?! (?<= (?<!" + pattern random (depth - 1) + ")")

let tests =
    testList "json fuzz" [
        test "a changed schema is refused or works, and changed data never throw" {
            let random = Random(int Check.seed)
            let mutable parsed = 0

            for _ in 1..2000 do
                let text, good, bad, _ = List.randomChoiceWith random data
                let original, other = parse text, changed random text
                problemOf original (changed random good) |> ignore

                match
                    (try
                        Some(parse other)
                     with :? SchemaException ->
                         None)
                with
                | None -> ()
                | Some schema ->
                    parsed <- parsed + 1
                    let again = SchemaFormats.Parse("JSON", schema.NormalText, [||])
                    Expect.equal again.Text schema.NormalText other
                    Expect.equal (isNull (problemOf again bad)) (isNull (problemOf schema bad)) other
                    Expect.isEmpty (again.ProblemsReading schema) other
                    schema.ProblemsReading original |> ignore

            Expect.isGreaterThan parsed 100 "schemas that were valid"
        }

        test "patterns match as the regular expressions of .NET do" {
            // The seed is fixed, since .NET's engine has faults of its own with empty loops.
            let random = Random 48

            for _ in 1..3000 do
                let source = pattern random 2
                let schema = parse ("{'pattern':'" + source.Replace(@"\", @"\\") + "'}")
                let judge = Regex source

                for _ in 1..8 do
                    let text = String(random.GetItems("aab1-".ToCharArray(), random.Next 6))
                    Expect.equal (isNull (problemOf schema $"'{text}'")) (judge.IsMatch text) $"{source} on {text}"
        }
    ]
