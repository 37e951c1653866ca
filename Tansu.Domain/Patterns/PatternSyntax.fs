namespace Tansu.Domain

open System
open System.Globalization
open System.Text

/// A set of Unicode code points.
[<RequireQualifiedAccess; NoComparison; NoEquality>]
type internal CharacterSet =
    | Range of first: int * last: int
    /// The mask has one bit for each `UnicodeCategory`.
    | Categories of mask: int
    /// The ascending code points at which the set begins and ends in turn.
    | Script of bounds: int[]
    | AnyOf of sets: CharacterSet[]
    | Except of excluded: CharacterSet
    /// The set with the small and capital forms of its letters.
    | AnyCase of cased: CharacterSet

/// A place between two characters that a pattern may ask for.
[<RequireQualifiedAccess>]
type internal PatternAnchor =
    | TextStart = 0
    | TextEnd = 1
    | LineStart = 2
    | LineEnd = 3
    | WordEdge = 4
    | NoWordEdge = 5

/// A parsed pattern. Groups and the greed of repetitions are left out: they do not change whether a text matches.
[<RequireQualifiedAccess; NoComparison; NoEquality>]
type internal PatternTree =
    | Character of set: CharacterSet
    | Anchor of anchor: PatternAnchor
    | Sequence of parts: PatternTree[]
    | Choice of options: PatternTree[]
    /// Without an upper limit `most` is -1.
    | Repetition of repeated: PatternTree * least: int * most: int

/// The named sets of RE2.
[<RequireQualifiedAccess>]
module internal CharacterSets =
    /// Each pair of characters is a range.
    let private ranges (pairs: string) =
        CharacterSet.AnyOf [|
            for index in 0..2 .. pairs.Length - 1 -> CharacterSet.Range(int pairs[index], int pairs[index + 1])
        |]

    let everything = CharacterSet.Range(0, 0x10FFFF)
    let word = ranges "09AZaz__"

    /// The set of `\d`, `\s` or `\w`, by its small letter.
    let ofPerl (letter: char) =
        match letter with
        | 'd' -> ranges "09"
        | 's' -> ranges "\t\n\f\r  "
        | _ -> word

    /// The set of `[:name:]`.
    let ofPosix (name: string) =
        match name with
        | "alnum" -> Some "09AZaz"
        | "alpha" -> Some "AZaz"
        | "ascii" -> Some "\u0000\u007F"
        | "blank" -> Some "\t\t  "
        | "cntrl" -> Some "\u0000\u001F\u007F\u007F"
        | "digit" -> Some "09"
        | "graph" -> Some "!~"
        | "lower" -> Some "az"
        | "print" -> Some " ~"
        | "punct" -> Some "!/:@[`{~"
        | "space" -> Some "\t\r  "
        | "upper" -> Some "AZ"
        | "word" -> Some "09AZaz__"
        | "xdigit" -> Some "09AFaf"
        | _ -> None
        |> Option.map ranges

    /// The names of Unicode's general categories, in the order of `UnicodeCategory`.
    let private categories =
        "Lu Ll Lt Lm Lo Mn Mc Me Nd Nl No Zs Zl Zp Cc Cf Cs Co Pc Pd Ps Pe Pi Pf Po Sm Sc Sk So".Split ' '

    /// Unicode's scripts by their long names, from a table that is compiled into the program.
    let private scripts =
        lazy
            (use table =
                typeof<CharacterSet>.Assembly.GetManifestResourceStream "UnicodeProperties.txt"

             use reader = new IO.StreamReader(nonNull table)

             Map [
                 for line in reader.ReadToEnd().Split '\n' do
                     match line.TrimEnd().Split ';' with
                     | [| "sc"; names; bounds |] ->
                         let numbers = bounds.Split ' ' |> Array.map (fun hex -> Convert.ToInt32(hex, 16))
                         Array.head (names.Split ' '), CharacterSet.Script numbers
                     | _ -> ()
             ])

    /// The set of `\p{name}`.
    let ofUnicode (name: string) =
        let mutable mask = 0

        for index in 0 .. categories.Length - 1 do
            if name <> "" && categories[index].StartsWith(name, StringComparison.Ordinal) then
                mask <- mask ||| (1 <<< index)

        if name = "Any" then Some everything
        elif mask = 0 then scripts.Value.TryFind name
        else Some(CharacterSet.Categories mask)

    let rec contains (character: int) (set: CharacterSet) =
        match set with
        | CharacterSet.Range(first, last) -> first <= character && character <= last
        | CharacterSet.Categories mask -> (mask >>> int (CharUnicodeInfo.GetUnicodeCategory character)) &&& 1 = 1
        | CharacterSet.Script bounds ->
            let found = Array.BinarySearch<int>(bounds, character)
            (if found >= 0 then found + 1 else ~~~found) % 2 = 1
        | CharacterSet.AnyOf sets ->
            let mutable index = 0

            while index < sets.Length && not (contains character sets[index]) do
                index <- index + 1

            index < sets.Length
        | CharacterSet.Except excluded -> not (contains character excluded)
        | CharacterSet.AnyCase cased ->
            contains character cased
            || contains (Rune.ToLowerInvariant(Rune character)).Value cased
            || contains (Rune.ToUpperInvariant(Rune character)).Value cased

    /// The most comparisons that `contains` makes.
    let rec cost (set: CharacterSet) =
        match set with
        | CharacterSet.Range _
        | CharacterSet.Categories _ -> 1
        | CharacterSet.Script bounds -> 1 + Int32.Log2 bounds.Length
        | CharacterSet.AnyOf sets -> Array.sumBy cost sets
        | CharacterSet.Except excluded -> cost excluded
        | CharacterSet.AnyCase cased -> 3 * cost cased

/// Reads one pattern in the syntax of RE2 (https://github.com/google/re2/wiki/Syntax). The first fault moves the
/// position to the end, which ends every loop.
[<Sealed>]
type internal PatternParser(text: string, maxDepth: int) =
    let mutable position = 0
    let mutable problem: string option = None

    /// The flags that are in force, as their letters.
    let mutable flags = ""

    let nothing = PatternTree.Sequence [||]
    let isAtEnd () = position >= text.Length

    let fail (reason: string) =
        problem <- problem |> Option.orElse (Some reason)
        position <- text.Length

    let isAt (expected: string) =
        text.AsSpan(position).StartsWith(expected, StringComparison.Ordinal)

    let take (expected: string) =
        let isThere = isAt expected
        position <- position + (if isThere then expected.Length else 0)
        isThere

    let takeWhile (most: int) (fits: char -> bool) =
        let start = position

        while not (isAtEnd ()) && position - start < most && fits text[position] do
            position <- position + 1

        text.Substring(start, position - start)

    let next () =
        let mutable rune = Rune.ReplacementChar
        let mutable length = 0
        Rune.DecodeFromUtf16(text.AsSpan position, &rune, &length) |> ignore
        position <- position + length
        rune.Value

    let cased set =
        if flags.Contains 'i' then CharacterSet.AnyCase set else set

    let literal character =
        PatternTree.Character(cased (CharacterSet.Range(character, character)))

    /// RE2 adds the other case first, and then takes the complement.
    let named isNegated (found: CharacterSet option) =
        if found.IsNone then
            fail "it uses an unknown character class"

        let set = cased (defaultArg found CharacterSets.everything)
        if isNegated then CharacterSet.Except set else set

    let hexadecimal () =
        let isBraced = take "{"
        let digits = takeWhile (if isBraced then text.Length else 2) Char.IsAsciiHexDigit

        match UInt32.TryParse(digits, NumberStyles.AllowHexSpecifier, CultureInfo.InvariantCulture) with
        | true, value when value <= 0x10FFFFu && (if isBraced then take "}" else digits.Length = 2) -> int value
        | _ ->
            fail "it has a malformed \\x"
            0

    /// Reads a character that may be escaped.
    let character () =
        if not (take "\\") then
            next ()
        elif take "x" then
            hexadecimal ()
        else
            match takeWhile 3 (fun digit -> Char.IsBetween(digit, '0', '7')) with
            | "" when not (isAtEnd () || Char.IsAsciiLetterOrDigit text[position]) -> next ()
            | "" when not (isAtEnd ()) && "afnrtv".Contains text[position] ->
                int ("\a\f\n\r\t\v".Chars("afnrtv".IndexOf(char (next ()))))
            | octal when octal = "0" || octal.Length > 1 -> Convert.ToInt32(octal, 8)
            | _ ->
                fail "it has an unknown escape or a back reference"
                0

    /// Reads `\d`, `\p{L}` and their like, if one is next.
    let escapedSet () =
        let letter =
            if isAt "\\" && position + 1 < text.Length then
                text[position + 1]
            else
                ' '

        if "dswDSW".Contains letter then
            position <- position + 2
            Some(named (Char.IsUpper letter) (Some(CharacterSets.ofPerl (Char.ToLowerInvariant letter))))
        elif letter = 'p' || letter = 'P' then
            position <- position + 2
            let isBraced = take "{"
            let isInverted = isBraced && take "^"

            let name =
                takeWhile (if isBraced then text.Length else 1) (fun sign -> Char.IsAsciiLetter sign || sign = '_')

            CharacterSets.ofUnicode name
            |> Option.filter (fun _ -> not isBraced || take "}")
            |> named (isInverted <> (letter = 'P'))
            |> Some
        else
            None

    let lastPosixEnd = text.LastIndexOf(":]", StringComparison.Ordinal)

    let classItem () =
        if position + 2 <= lastPosixEnd && take "[:" then
            let isNegated = take "^"

            CharacterSets.ofPosix (takeWhile text.Length Char.IsAsciiLetter)
            |> Option.filter (fun _ -> take ":]")
            |> named isNegated
        else
            escapedSet ()
            |> Option.defaultWith (fun () ->
                let first = character ()
                let last = if not (isAt "-]") && take "-" then character () else first

                if last < first then
                    fail "it has a range that ends before it begins"

                cased (CharacterSet.Range(first, last)))

    let characterClass () =
        let isNegated = take "^"

        // A closing bracket in the first place is a member.
        let items = ResizeArray [ classItem () ]

        while not (isAtEnd () || isAt "]") do
            items.Add(classItem ())

        if not (take "]") then
            fail "it is missing a closing ]"

        let set = CharacterSet.AnyOf(items.ToArray())
        if isNegated then CharacterSet.Except set else set

    let count () =
        match takeWhile text.Length Char.IsAsciiDigit with
        | "" -> None
        | digits when digits.Length > 1 && digits[0] = '0' -> None
        | digits when digits.Length > 4 -> Some Int32.MaxValue
        | digits -> Some(Int32.Parse(digits, CultureInfo.InvariantCulture))

    /// Reads the limits of a repetition, if one is next. A brace that begins none is a character.
    let repetition () =
        let start = position

        let limits =
            match takeWhile 1 (fun sign -> "*+?{".Contains sign) with
            | "*" -> Some(0, -1)
            | "+" -> Some(1, -1)
            | "?" -> Some(0, 1)
            | "{" ->
                let least = count ()

                let most =
                    if not (take ",") then least
                    elif isAt "}" then Some -1
                    else count ()

                if take "}" then
                    Option.map2 (fun a b -> a, b) least most
                else
                    None
            | _ -> None

        if limits.IsSome then
            take "?" |> ignore
        else
            position <- start

        limits

    let setFlags () =
        let letters () =
            takeWhile text.Length (fun letter -> "imsU".Contains letter)

        let set = letters ()
        let cleared = if take "-" then Some(letters ()) else None

        if cleared = Some "" || not (isAt ":" || isAt ")") then
            fail "it uses a group type that RE2 does not support, such as a look-ahead"

        let isOn (flag: char) =
            (flags.Contains flag || set.Contains flag)
            && not ((defaultArg cleared "").Contains flag)

        flags <- String.filter isOn "ims"

    let names = Collections.Generic.HashSet<string>(StringComparer.Ordinal)

    let groupName () =
        let name =
            takeWhile text.Length (fun letter -> Char.IsAsciiLetterOrDigit letter || letter = '_')

        if name = "" || not (take ">" && names.Add name) then
            fail "it has a malformed or duplicate group name, or a look-behind"

    let simpleAtom () =
        let anchor ofLine ofText =
            PatternTree.Anchor(if flags.Contains 'm' then ofLine else ofText)

        if take "[" then
            PatternTree.Character(characterClass ())
        elif take "." then
            PatternTree.Character(
                if flags.Contains 's' then
                    CharacterSets.everything
                else
                    CharacterSet.Except(CharacterSet.Range(10, 10))
            )
        elif take "^" then
            anchor PatternAnchor.LineStart PatternAnchor.TextStart
        elif take "$" then
            anchor PatternAnchor.LineEnd PatternAnchor.TextEnd
        elif take "\\A" then
            PatternTree.Anchor PatternAnchor.TextStart
        elif take "\\z" then
            PatternTree.Anchor PatternAnchor.TextEnd
        elif take "\\b" then
            PatternTree.Anchor PatternAnchor.WordEdge
        elif take "\\B" then
            PatternTree.Anchor PatternAnchor.NoWordEdge
        else
            match escapedSet () with
            | Some set -> PatternTree.Character set
            | None -> literal (character ())

    let rec choice (depth: int) =
        if depth > maxDepth then
            fail "it is nested too deeply"

        let options = ResizeArray [ sequence depth ]

        while take "|" do
            options.Add(sequence depth)

        if options.Count = 1 then
            options[0]
        else
            PatternTree.Choice(options.ToArray())

    and sequence (depth: int) =
        let parts = ResizeArray<PatternTree>()
        let mutable wasRepetition = false

        while not (isAtEnd () || isAt "|" || isAt ")") do
            let limits = repetition ()

            match limits with
            | Some _ when parts.Count = 0 || wasRepetition -> fail "it has a dangling or nested repetition operator"
            | Some(least, most) when max least most > 1000 || (most >= 0 && most < least) ->
                fail "it has a repeat count above 1000, or a minimum above the maximum"
            | Some(least, most) -> parts[parts.Count - 1] <- PatternTree.Repetition(parts[parts.Count - 1], least, most)
            | None when take "(" -> group depth |> Option.iter parts.Add
            | None when take "\\Q" ->
                while not (isAtEnd () || take "\\E") do
                    parts.Add(literal (next ()))
            | None -> parts.Add(simpleAtom ())

            wasRepetition <- limits.IsSome

        match parts.Count with
        | 0 -> nothing
        | 1 -> parts[0]
        | _ -> PatternTree.Sequence(parts.ToArray())

    /// Reads a group after its parenthesis; none if it only sets flags for the rest of the group around it.
    and group (depth: int) =
        let outerFlags = flags
        let isNamed = take "?P<" || take "?<"
        let hasFlags = not isNamed && take "?"

        if isNamed then
            groupName ()
        elif hasFlags then
            setFlags ()

        if hasFlags && not (take ":") then
            take ")" |> ignore
            None
        else
            let inner = choice (depth + 1)
            flags <- outerFlags

            if not (take ")") then
                fail "it is missing a closing )"

            Some inner

    /// Returns the tree, or the reason why the text is no pattern.
    member _.Parse() : Result<PatternTree, string> =
        let tree = choice 0

        if not (isAtEnd ()) then
            fail "it has an unmatched )"

        match problem with
        | Some reason -> Error reason
        | None -> Ok tree
