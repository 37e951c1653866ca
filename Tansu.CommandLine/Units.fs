namespace Tansu.CommandLine

open System
open System.Globalization
open System.Text.RegularExpressions

/// Reads sizes and times, with or without a unit. An error says what is allowed.
module Units =
    // As in GNU's tools, KB is 1000 bytes, and K or KiB is 1024. Kubernetes writes Ki.
    let private bytesIn (unit: string) =
        match unit.ToUpperInvariant() with
        | "B" -> Some 1L
        | unit ->
            match "KMGT".IndexOf(unit[0]) + 1, unit.Substring 1 with
            | 0, _ -> None
            | power, "B" -> Some(int64 (Math.Pow(1000.0, float power)))
            | power, ("" | "I" | "IB") -> Some(1L <<< (10 * power))
            | _ -> None

    // Take only small letters: 6M may be meant as months, and a retention of minutes would delete records.
    let private millisecondsIn (unit: string) =
        match unit with
        | "ms" -> Some 1L
        | "s" -> Some 1000L
        | "m"
        | "min" -> Some 60_000L
        | "h" -> Some 3_600_000L
        | "d" -> Some 86_400_000L
        | "w" -> Some 604_800_000L
        | _ -> None

    let private withUnit (factorOf: string -> int64 option) (text: string) : int64 option =
        let unit = text.TrimStart("0123456789. ".ToCharArray())
        let digits = text.Substring(0, text.Length - unit.Length).TrimEnd()
        let factor = if unit = "" then None else factorOf unit

        match factor, Decimal.TryParse(digits, NumberStyles.AllowDecimalPoint, CultureInfo.InvariantCulture) with
        // Round up, because 0 often means none or never.
        | Some factor, (true, number) when number <= decimal (Int64.MaxValue / factor) ->
            Some(int64 (Math.Ceiling(number * decimal factor)))
        | _ -> None

    /// Returns the bytes of a size such as `512M`; none for a text without such a unit.
    let trySize (text: string) = withUnit bytesIn text

    /// Returns the milliseconds of a time such as `7d`; none for a text without such a unit.
    let tryTime (text: string) = withUnit millisecondsIn text

    let private bare (text: string) =
        match Int64.TryParse(text, NumberStyles.None, CultureInfo.InvariantCulture) with
        | true, value -> Some value
        | _ -> None

    /// Returns the milliseconds of a time before now, such as `-10m`; none for any other text.
    let tryAgo (text: string) =
        if text.StartsWith '-' then
            tryTime (text.Substring 1)
        else
            None

    /// Reads a time with its date, or `@` and a Unix time. Ten digits are seconds, since no record is from early 1970.
    let pointInTime (text: string) : Result<int64, string> =
        let styles = DateTimeStyles.AssumeUniversal ||| DateTimeStyles.AdjustToUniversal

        match DateTimeOffset.TryParse(text.Replace(" UTC", "Z"), CultureInfo.InvariantCulture, styles) with
        | true, value when Regex.IsMatch(text, @"^\d{4}-\d{2}-\d{2}([T ]\d{2}:\d{2}.*)?\z") ->
            Ok(value.ToUnixTimeMilliseconds())
        | _ ->
            match
                bare (
                    if text.StartsWith '@' then
                        text.Substring(1).TrimStart '+'
                    else
                        ""
                )
            with
            | Some seconds when seconds >= 1_000_000_000L && seconds < 10_000_000_000L -> Ok(seconds * 1000L)
            | Some timeMs -> Ok timeMs
            | None -> Error "a time such as 2026-01-31T12:00:00.000Z or 2026-01-31T12:00:00+01:00, or @milliseconds"

    /// Reads a size in bytes.
    let bytes (lowest: int64) (highest: int64) (text: string) : Result<int64, string> =
        match trySize text |> Option.orElse (bare text) with
        | Some value when value >= lowest && value <= highest -> Ok value
        | _ -> Error $"a number of bytes from {lowest} to {highest}, or a size with a unit, as in 512M or 1GB"

    let private time (name: string) (unitMs: int64) (lowest: int) (highest: int) (text: string) : Result<int, string> =
        let value =
            match tryTime text with
            | Some milliseconds when milliseconds % unitMs = 0L -> Some(milliseconds / unitMs)
            | _ -> bare text

        match value with
        | Some value when value >= int64 lowest && value <= int64 highest -> Ok(int value)
        | _ -> Error $"whole {name} from {lowest} to {highest}, or a duration with a unit: ms, s, m, h, d or w"

    /// Reads a time in milliseconds.
    let milliseconds lowest highest text =
        time "milliseconds" 1L lowest highest text

    /// Reads a time in seconds.
    let seconds lowest highest text =
        time "seconds" 1000L lowest highest text

    /// Reads a time in minutes.
    let minutes lowest highest text =
        time "minutes" 60_000L lowest highest text

    /// Turns the value of a configuration such as `retention.ms=7d` into the number that brokers take. Any other value
    /// stays, for the broker to judge.
    let configValue (name: string) (text: string) =
        let number =
            // The limits by prefix end with that prefix.
            if name.StartsWith("tansu.max.partitions", StringComparison.Ordinal) then
                None
            elif
                name.EndsWith(".ms", StringComparison.Ordinal)
                || name.StartsWith("tansu.max.retention.ms.", StringComparison.Ordinal)
            then
                tryTime text
            elif name.EndsWith(".bytes", StringComparison.Ordinal) then
                trySize text
            else
                None

        match number with
        | Some number -> number.ToString CultureInfo.InvariantCulture
        | None -> text

    /// Reads the value of a quota: a number above 0, or for bytes also a size such as `10MB`.
    let quotaValue (name: string) (text: string) : float option =
        match trySize text, Double.TryParse(text, NumberStyles.Float, CultureInfo.InvariantCulture) with
        | Some bytes, _ when name.EndsWith("_byte_rate", StringComparison.Ordinal) -> Some(float bytes)
        | _, (true, number) when number > 0.0 && Double.IsFinite number -> Some number
        | _ -> None
