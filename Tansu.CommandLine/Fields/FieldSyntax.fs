namespace Tansu.CommandLine

open System
open System.Text.RegularExpressions

/// The path of a field, such as `item.count` or `header.source`.
[<ReferenceEquality>]
type FieldPath = {
    /// The path as it was typed.
    PathText: string
    /// The names and array indexes, from the outermost. There is at least one.
    PathNames: string array
    /// Whether the path starts in the value even if its first name is `key`, `header` or the like.
    StartsInValue: bool
}

/// A comparison of a field with a value.
[<ReferenceEquality>]
type FieldCondition = {
    FieldPath: FieldPath
    /// The sign: `=`, `!=`, `<`, `<=`, `>` or `>=`.
    Comparison: string
    /// The value, without its quotes and escapes.
    Operand: string
    /// Whether the value had quotes, so that it equals only the same text.
    IsOperandQuoted: bool
}

/// Reads the texts of `--where` and `--fields`, for the tool and the console. Errors are a `FormatException`.
module FieldSyntax =
    [<Literal>]
    let private MaxLength = 1024

    /// Each path costs one pass over a record.
    [<Literal>]
    let private MaxPaths = 32

    [<Literal>]
    let private Quoted = """(?:"(?:[^"\\]|\\.)*"|'[^']*')"""

    [<Literal>]
    let private Bare = """[^\s."'\[\]=!<>:,~]"""

    [<Literal>]
    let private Name = "(?<name>" + Quoted + "|(?>" + Bare + "+(?: +" + Bare + "+)*))"

    [<Literal>]
    let private Index = @"\[(?:(?<name>[0-9]+|" + Quoted + @")|\*?)\]"

    [<Literal>]
    let private Path =
        @"^\s*(?<path>(?<root>\$?\.)?(?:"
        + Name
        + "|"
        + Index
        + @")(?:\."
        + Name
        + "|"
        + Index
        + @")*)\s*"

    /// The start of a further condition, which ends a value without quotes.
    [<Literal>]
    let private Next =
        @"(?:\s+(?:and|or)\s+|\s*(?:&&|\|\||,)\s*)(?:[\w$@.\[\]*-]|"
        + Quoted
        + @")+\s*(?:[=<>]|!=|:[\s""'])|\s+[\w$@.\[\]*-]+(?:[=<>]|!=)"

    let private fail (text: string) = raise (FormatException text)

    let private find (pattern: string) (text: string) =
        Regex.Match(text, pattern, RegexOptions.Singleline ||| RegexOptions.IgnoreCase)

    let private isQuoted (text: string) =
        text.StartsWith '"' || text.StartsWith '\''

    // Double quotes have JSON's escapes. A backslash before any other letter stays, as in a Windows path.
    let private unquote (text: string) =
        let unescape (escape: Match) =
            match escape.Value[1] with
            | 'u' -> String(char (Convert.ToUInt16(escape.Value.Substring 2, 16)), 1)
            | letter -> String("\"\\/\b\f\n\r\t"["\"\\/bfnrt".IndexOf letter], 1)

        let inner () = text.Substring(1, text.Length - 2)

        if text.StartsWith '"' then
            Regex.Replace(inner (), """\\(?:u[0-9a-fA-F]{4}|["\\/bfnrt])""", MatchEvaluator unescape)
        elif text.StartsWith '\'' then
            inner ()
        else
            text

    let private path (text: string) : FieldPath * string =
        let found = find Path text
        let names = found.Groups["name"].Captures
        let typed = found.Groups["path"].Value

        if names.Count = 0 then
            fail "a field's name is missing"

        {
            PathText = typed
            PathNames = Array.init names.Count (fun index -> unquote names[index].Value)
            StartsInValue = found.Groups["root"].Success || isQuoted typed || typed.StartsWith '['
        },
        text.Substring found.Length

    let private condition (text: string) : FieldCondition * string =
        let field, rest = path text
        let sign = find @"^(?!=~|=[<>]\s*-?\d)(?:!==?|<>|:?[<>]=?|={1,3}|:)\s*" rest

        if not sign.Success then
            fail (
                "expected a field, one of = != < <= > >=, and a value, such as status=FAILED"
                + (if rest = "" then
                       ". In a shell, < and > need quotes: 'count>2'"
                   else
                       "")
            )

        let comparison =
            match sign.Value.TrimEnd().TrimStart ':' with
            | ""
            | "=="
            | "===" -> "="
            | "<>"
            | "!==" -> "!="
            | other -> other

        let rest = rest.Substring sign.Length

        let operand =
            if isQuoted rest then
                find ("^" + Quoted) rest
            else
                find (@"^.*?(?=" + Next + @"|,?\s*\z)") rest

        if not operand.Success then
            fail "the value's closing quote is missing"

        if operand.Length = 0 && comparison <> "=" && comparison <> "!=" then
            fail $"a value must follow {comparison}"

        {
            FieldPath = field
            Comparison = comparison
            Operand = unquote operand.Value
            IsOperandQuoted = isQuoted rest
        },
        rest.Substring operand.Length

    // The separator matches the text between two items, and also the end.
    let private items (item: string -> 'item * string) (separator: string) (otherwise: string) (text: string) =
        if text.Length > MaxLength then
            fail "it is longer than 1024 characters"

        let found = ResizeArray<'item>()
        let mutable rest = text

        while found.Count = 0 || rest <> "" do
            let one, after = item rest
            let between = find separator after
            found.Add one

            if not between.Success then
                fail otherwise

            rest <- after.Substring between.Length

        if found.Count > MaxPaths then
            fail "it has more than 32 fields"

        found.ToArray()

    /// Reads conditions that must all hold, such as `status: "FAILED" and item.count > 2`.
    [<CompiledName "Conditions">]
    let conditions (text: string) : FieldCondition array =
        items
            condition
            @"^(?!\s*(?:or\s|\|\|))(?:\s+and\s+|\s*(?:&&|,|\z)\s*|\s+)"
            "conditions can be joined only by 'and', and quotes must enclose a whole value"
            text

    /// Reads an operand as `--from` reads a time, in milliseconds since 1970; null if it is no time.
    [<CompiledName "TimeOf">]
    let timeOf (nowMs: int64) (operand: string) : Nullable<int64> =
        match Units.pointInTime operand, Units.tryAgo operand with
        | Ok timeMs, _ -> Nullable timeMs
        | _, Some agoMs -> Nullable(nowMs - agoMs)
        | _ -> Nullable()

    /// Reads paths with commas between them.
    [<CompiledName "Paths">]
    let paths (text: string) : FieldPath array =
        items path @"^(?:,\s*|\z)" "expected fields such as id,item.count, with other characters in double quotes" text
