namespace Tansu.CommandLine

open System

/// The type of a flag's value.
[<NoComparison; NoEquality>]
type internal Kind<'value> = {
    /// The word that stands for the value in the help, such as `milliseconds`.
    Placeholder: string
    /// Reads a value. An error says what is allowed.
    Read: string -> Result<'value, string>
}

/// The common types of values. Numbers have their lowest and their highest value.
module internal Kind =
    let make placeholder read = { Placeholder = placeholder; Read = read }

    let map (convert: 'value -> 'other) (kind: Kind<'value>) =
        make kind.Placeholder (kind.Read >> Result.map convert)

    /// Allows a number or a time to be null, for a flag that is `Unset` by default.
    let optional kind =
        kind |> map (fun value -> Nullable value)

    let boolean = make "true|false" Value.boolean

    let text placeholder = make placeholder Value.text

    let count lowest highest =
        make "count" (Value.wholeNumber lowest highest)

    let bytes lowest highest =
        make "bytes" (Units.bytes lowest highest)

    let milliseconds lowest highest =
        make "milliseconds" (Units.milliseconds lowest highest)
        |> map (fun value -> TimeSpan.FromMilliseconds(float value))

    let seconds lowest highest =
        make "seconds" (Units.seconds lowest highest)
        |> map (fun value -> TimeSpan.FromSeconds(float value))

    let minutes lowest highest =
        make "minutes" (Units.minutes lowest highest)
        |> map (fun value -> TimeSpan.FromMinutes(float value))

/// The default of a flag.
[<NoComparison; NoEquality>]
type internal Fallback<'value> =
    /// A value as users write it. The help shows the same text.
    | Default of text: string
    /// A value, and the words that the help shows for it.
    | Described of value: 'value * text: string
    /// Null, and the words that the help shows for it. The flag's type must allow null.
    | Unset of text: string

/// A flag of the broker with its environment variable. `BrokerFlags` declares all of them.
[<AbstractClass>]
type BrokerFlag internal (group: string, name: string, placeholder: string, defaultText: string, purpose: string) =
    /// The heading under which the help and docs/reference/configuration.md list the flag.
    member _.Group = group

    /// The flag, such as `--cluster-id`.
    member _.Name = name

    /// The environment variable, such as `CLUSTER_ID`.
    member val Variable = name.Substring(2).Replace('-', '_').ToUpperInvariant() with get, set

    /// The word that stands for the value in the help.
    member _.Placeholder = placeholder

    /// The default, as the help gives it.
    member _.DefaultText = defaultText

    /// The text of the help.
    member _.Purpose = purpose

    /// More sentences in Markdown, for docs/reference/configuration.md alone.
    member val Details = "" with get, set

    /// Reads a value of the flag's type. An error says what is allowed.
    abstract Read: text: string -> Result<objnull, string>

/// A flag with the type of its value. `BrokerOptions.Get` returns the value.
[<Sealed>]
type BrokerFlag<'value> internal (group, name, kind: Kind<'value>, fallback: Fallback<'value>, purpose) =
    inherit
        BrokerFlag(
            group,
            name,
            kind.Placeholder,
            (match fallback with
             | Default text
             | Described(_, text)
             | Unset text -> text),
            purpose
        )

    /// The value if neither the flag nor its variable is given.
    member val Default: 'value =
        match fallback with
        | Described(value, _) -> value
        | Unset _ -> Unchecked.defaultof<'value>
        | Default text ->
            match kind.Read text with
            | Ok value -> value
            | Error allowed -> invalidArg (nameof fallback) $"The default of {name} must be {allowed}."

    override _.Read text = kind.Read text |> Result.map box
