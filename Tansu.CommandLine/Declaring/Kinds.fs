/// The types of values that several commands share. An error says what is allowed.
[<AutoOpen>]
module internal Tansu.CommandLine.Kinds

open System
open System.Globalization
open System.Text.RegularExpressions

let number placeholder lowest highest =
    Kind.make placeholder (Value.wholeNumber lowest highest)

let positive placeholder = number placeholder 1 Int32.MaxValue

let milliseconds lowest highest =
    Kind.make "milliseconds" (Units.milliseconds lowest highest)

/// Reads the number of a partition or a broker.
let index text = Value.wholeNumber 0 Int32.MaxValue text

let wholeNumber64 (text: string) : Result<int64, string> =
    match Int64.TryParse(text, NumberStyles.AllowLeadingSign, CultureInfo.InvariantCulture) with
    | true, value -> Ok value
    | _ -> Error "a whole number"

let atLeast placeholder (lowest: int64) =
    Kind.make placeholder (fun text ->
        match wholeNumber64 text with
        | Ok value when value >= lowest -> Ok value
        | _ -> Error $"a whole number of at least {lowest}")

let oneOf placeholder (names: string list) =
    Kind.make placeholder (fun text ->
        if List.contains text names then
            Ok text
        else
            Error("one of " + String.concat ", " names))

/// Finds a name in any case, with or without hyphens and underscores. Kafka writes DescribeConfigs or DESCRIBE_CONFIGS.
let findLoosely (names: string list) (text: string) =
    let letters (name: string) =
        name.Replace("-", "").Replace("_", "").ToLowerInvariant()

    names |> List.tryFind (fun name -> letters name = letters text)

let private isoDuration (text: string) : Result<int64, string> =
    let matched =
        Regex.Match(
            text,
            @"^P(?:(\d{1,6})D)?(?:T(?:(\d{1,6})H)?(?:(\d{1,8})M)?(?:(\d{1,9})(?:\.(\d{1,3}))?S)?)?\z",
            RegexOptions.IgnoreCase
        )

    let part (index: int) =
        Int64.Parse("0" + matched.Groups[index].Value, CultureInfo.InvariantCulture)

    if [ 1..4 ] |> List.exists (fun index -> matched.Groups[index].Success) then
        let fraction =
            Int64.Parse(matched.Groups[5].Value.PadRight(3, '0'), CultureInfo.InvariantCulture)

        Ok((((part 1 * 24L + part 2) * 60L + part 3) * 60L + part 4) * 1000L + fraction)
    else
        Error "a duration such as 30s, 90m, 7d or PT1H30M"

/// A duration in milliseconds.
let duration =
    Kind.make "duration" (fun text ->
        match Units.tryTime text with
        | Some durationMs -> Ok durationMs
        | None -> isoDuration text)

/// A point in time within the recovery window.
let pastTime =
    Kind.make "time" (fun text ->
        match Units.pointInTime text, Units.tryAgo text with
        | _ when text = "now" -> Ok(TimeAgo 0L)
        | Ok timeMs, _ -> Ok(JustBefore timeMs)
        | _, Some agoMs -> Ok(TimeAgo agoMs)
        | Error allowed, None -> Error $"now, -10m for ten minutes ago, or {allowed}")

/// The forms of `pastTime`, for the help.
let pastTimes =
    "just before a timestamp such as 2026-01-31T12:00:00Z, a relative time such as -10m, or now. A timestamp from \
     `tansu audit` selects the state before that change."

/// Reads a time for which a cluster keeps its past, in milliseconds.
let historyLength (text: string) : Result<int64, string> =
    match Units.tryTime text with
    | _ when text = "0" -> Ok 0L
    | Some lengthMs when lengthMs <= 366L * 86_400_000L -> Ok lengthMs
    | _ -> Error "a duration of up to 366d, such as 12h or 7d; 0; or default"

/// A configuration with its new value.
let setting: Kind<ConfigChange> =
    Kind.make "name=value" (fun text ->
        match text.Split('=', 2) with
        | [| name; value |] when name <> "" -> Ok { Name = name; Value = Units.configValue name value }
        | _ -> Error "name=value")

/// Resets a configuration to its default.
let deletion name : ConfigChange = { Name = name; Value = null }

/// Reads `orders:0,2` or `orders`. Topic names have no colon.
let topicScope (name: string) (text: string) : TopicScope =
    match text.Split(':', 2) with
    | [| topic |] when topic <> "" -> { Topic = topic; Partitions = [||] }
    | [| topic; partitions |] when topic <> "" -> {
        Topic = topic
        Partitions = Array.distinct (Given(name, [ partitions ], index).Items)
      }
    | _ -> refuse $"{name}: '{text}' is not allowed: expected a topic, or topic:partition,partition"
