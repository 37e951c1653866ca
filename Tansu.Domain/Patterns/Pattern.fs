namespace Tansu.Domain

open System
open System.Text

// Regular expressions that clients send. Kafka gives them to RE2/J and asks for a match of the whole text. The engines
// of .NET have another syntax and no limit on memory. Their limit on time is a clock, by which two brokers would decide
// differently. So this file counts steps.

/// A state of a pattern's automaton (Thompson's construction). Numbers are the places of other states.
[<RequireQualifiedAccess; NoComparison; NoEquality>]
type internal PatternState =
    | Matched
    | Read of set: CharacterSet * cost: int * afterCharacter: int
    | Check of anchor: PatternAnchor * afterAnchor: int
    | Fork of one: int * other: int

/// The outcome of comparing a text with a pattern.
[<Struct; RequireQualifiedAccess>]
type PatternOutcome =
    /// The whole text matches.
    | Match
    /// The text does not match.
    | Mismatch
    /// The pattern has used up its steps. The client gets INVALID_REGULAR_EXPRESSION.
    | TooCostly

/// The limits of patterns.
[<RequireQualifiedAccess>]
module PatternLimits =
    /// The most characters of a pattern, and the most parts once its counted repetitions are written out.
    [<Literal>]
    let MaxParts = 32_768

    /// The most groups within each other.
    [<Literal>]
    let MaxDepth = 100

    /// The steps that all texts of one request may take together, besides `StepsPerCharacter`.
    [<Literal>]
    let Steps = 10_000_000L

    /// The further steps for each character of a text, so that a cheap pattern passes any number of texts.
    [<Literal>]
    let StepsPerCharacter = 16L

/// A client's pattern for the texts of one request. Matching allocates nothing. Used by one thread at a time.
[<Sealed>]
type Pattern internal (states: PatternState[], start: int) =
    let mutable stepsLeft = PatternLimits.Steps

    /// The states that the text so far leads to are `current[0 .. count - 1]`.
    let mutable current = Array.zeroCreate<int> states.Length
    let mutable previous = Array.zeroCreate<int> states.Length
    let mutable count = 0

    /// For each state, the last round that has reached it. A round is one position in one text.
    let reachedIn = Array.zeroCreate<int64> states.Length
    let mutable round = 0L

    let isWord (text: string) index =
        index >= 0
        && index < text.Length
        && CharacterSets.contains (int text[index]) CharacterSets.word

    let holds (anchor: PatternAnchor) (text: string) position =
        match anchor with
        | PatternAnchor.TextStart -> position = 0
        | PatternAnchor.TextEnd -> position = text.Length
        | PatternAnchor.LineStart -> position = 0 || text[position - 1] = '\n'
        | PatternAnchor.LineEnd -> position = text.Length || text[position] = '\n'
        | _ -> (isWord text (position - 1) <> isWord text position) = (anchor = PatternAnchor.WordEdge)

    let reach (state: int) =
        if reachedIn[state] <> round then
            reachedIn[state] <- round
            current[count] <- state
            count <- count + 1

    /// Adds the states that follow without reading a character.
    let spread (text: string) position =
        let mutable index = 0

        while index < count do
            match states[current[index]] with
            | PatternState.Fork(one, other) ->
                reach one
                reach other
            | PatternState.Check(anchor, after) ->
                if holds anchor text position then
                    reach after
            | PatternState.Read _
            | PatternState.Matched -> ()

            index <- index + 1

        stepsLeft <- stepsLeft - int64 count

    let beginRound () =
        let spare = previous
        previous <- current
        current <- spare
        count <- 0
        round <- round + 1L

    let read (character: int) =
        let previousCount = count
        beginRound ()

        for index in 0 .. previousCount - 1 do
            match states[previous[index]] with
            | PatternState.Read(set, cost, after) ->
                stepsLeft <- stepsLeft - int64 cost

                if stepsLeft >= 0L && CharacterSets.contains character set then
                    reach after
            | PatternState.Fork _
            | PatternState.Check _
            | PatternState.Matched -> ()

    /// Compares the whole text. After `TooCostly` every further text is too costly as well.
    member _.Match(text: string) : PatternOutcome =
        if stepsLeft >= 0L then
            stepsLeft <- stepsLeft + PatternLimits.StepsPerCharacter * int64 text.Length
            beginRound ()
            reach start
            spread text 0

        let mutable position = 0

        while position < text.Length && count > 0 && stepsLeft >= 0L do
            let mutable rune = Rune.ReplacementChar
            let mutable length = 0
            Rune.DecodeFromUtf16(text.AsSpan position, &rune, &length) |> ignore
            position <- position + length
            read rune.Value
            spread text position

        if stepsLeft < 0L then PatternOutcome.TooCostly
        elif reachedIn[0] = round then PatternOutcome.Match
        else PatternOutcome.Mismatch

/// Compiles the patterns of clients.
[<RequireQualifiedAccess; CompilationRepresentation(CompilationRepresentationFlags.ModuleSuffix)>]
module Pattern =
    let private tooLarge = "it is too large"

    let private build (whole: PatternTree) =
        let states = ResizeArray [ PatternState.Matched ]

        // Parts count even if they make no state, since `((){1000}){1000}` would otherwise take time without a limit.
        let partsLeft = ref PatternLimits.MaxParts

        let add state =
            states.Add state
            states.Count - 1

        /// Adds the states of a tree, which lead on to `after`. Returns the first one.
        let rec emit (depth: int) (tree: PatternTree) (after: int) =
            let inner = emit (depth + 1)

            // A group adds at most a repetition, a choice and a sequence to the depth.
            if depth > 4 * PatternLimits.MaxDepth then
                partsLeft.Value <- 0

            partsLeft.Value <- partsLeft.Value - 1

            match tree with
            | _ when partsLeft.Value < 0 -> after
            | PatternTree.Character set ->
                let cost = CharacterSets.cost set
                partsLeft.Value <- partsLeft.Value - cost / 32
                add (PatternState.Read(set, cost, after))
            | PatternTree.Anchor anchor -> add (PatternState.Check(anchor, after))
            | PatternTree.Sequence parts -> Array.foldBack inner parts after
            | PatternTree.Choice options ->
                options
                |> Array.map (fun option -> inner option after)
                |> Array.reduce (fun one other -> add (PatternState.Fork(one, other)))
            | PatternTree.Repetition(repeated, least, most) ->
                let mutable first = after
                let mutable required = least

                if most < 0 then
                    let loop = add PatternState.Matched
                    let body = inner repeated loop
                    states[loop] <- PatternState.Fork(body, after)
                    first <- if least = 0 then loop else body
                    required <- least - 1

                for _ in least + 1 .. most do
                    if partsLeft.Value >= 0 then
                        first <- add (PatternState.Fork(inner repeated first, after))

                for _ in 1..required do
                    first <- inner repeated first

                first

        let start = emit 0 whole 0

        if partsLeft.Value < 0 then
            Error tooLarge
        else
            Ok(Pattern(states.ToArray(), start))

    /// Compiles a pattern in the syntax of RE2, with a few MiB at most. A refusal is the reason, for a person.
    let compile (text: string) : Result<Pattern, string> =
        if text.Length > PatternLimits.MaxParts then
            Error tooLarge
        else
            PatternParser(text, PatternLimits.MaxDepth).Parse() |> Result.bind build
