/// Splits a header, which kcat takes as `name=value` and rpk as `name:value`.
module internal Tansu.CommandLine.HeaderText

open System.Text.RegularExpressions

/// Whether a colon may be part of the name, as in `app:id=7`. Before a URL or padded Base64, it ends the name.
let private isAmbiguous (text: string) =
    Regex.IsMatch(text, @"^[^:=\s]*:(?![^=]*://)[^=\s]*=+[^=]")

/// Returns the name and the value; none without a name. An ambiguous text has the documented form `name=value`.
let split (text: string) =
    match text.IndexOfAny(if isAmbiguous text then [| '=' |] else [| '='; ':' |]) with
    | at when at > 0 -> Some(text.Substring(0, at), text.Substring(at + 1))
    | _ -> None

/// Rejects an ambiguous header after `-H`, because users of kcat and of rpk mean different things by it.
let mistake (arguments: string array) =
    Array.pairwise arguments
    |> Array.tryFind (fun (flag, text) -> flag = "-H" && isAmbiguous text)
    |> Option.map (fun (_, text) ->
        let colon, equals = text.IndexOf ':', text.IndexOf '='
        let short, long = text.Substring(0, colon), text.Substring(0, equals)

        $"-H: '{text}' is ambiguous. For the name '{short}', use -H '{short}={text.Substring(colon + 1)}'. \
          For the name '{long}', use --header '{text}'")
