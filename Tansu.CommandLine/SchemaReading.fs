namespace Tansu.CommandLine

open System
open Tansu.CommandLine.ClientReading

/// Turns the arguments of `tansu schema` into a task.
module internal SchemaReading =
    let private format (text: string) : Result<string, string> =
        match text.ToUpperInvariant() with
        | "AVRO"
        | "JSON"
        | "PROTOBUF" as name -> Ok name
        | _ -> Error "avro, json or protobuf"

    let private levels = [
        for direction in [ "backward"; "forward"; "full" ] do
            direction
            direction + "_transitive"
        "none"
    ]

    /// Reads a level or a mode in any case, with or without hyphens and underscores; null if the flag is missing.
    let private setting (flag: string) (names: string list) typed : string | null =
        let letters (text: string) =
            text.ToLowerInvariant().Replace("-", "").Replace("_", "")

        let read (text: string) =
            match "default" :: names |> List.tryFind (fun name -> letters name = letters text) with
            | Some name -> Ok(name.ToUpperInvariant())
            | None -> Error(String.concat ", " names + " or default")

        one flag typed |> Option.map (valued flag read) |> Option.toObj

    // A subject in a context has colons too, so only a number after the last colon is a version.
    let private reference (text: string) : Result<string * string * int, string> =
        match text.LastIndexOf '=' with
        | equals when equals > 0 && equals < text.Length - 1 ->
            let name, subject = text.Substring(0, equals), text.Substring(equals + 1)
            let colon = subject.LastIndexOf ':'

            match Value.wholeNumber 1 Int32.MaxValue (subject.Substring(colon + 1)) with
            | Ok version when colon > 0 -> Ok(name, subject.Substring(0, colon), version)
            | _ -> Ok(name, subject, -1)
        | _ -> Error "name=subject or name=subject:version"

    let private file typed : SchemaFile =
        match all "" typed with
        | [ subject; path ] -> {
            SubjectName = subject
            SchemaPath = path
            SchemaType = one "--type" typed |> Option.map (valued "--type" format) |> Option.toObj
            SchemaReferences = [| for text in all "--reference" typed -> valued "--reference" reference text |]
            Normalizes = has "--normalize" typed
          }
        | _ -> refuse "a subject and a file are required"

    /// Makes the task of a command.
    let task (command: string) (typed: TypedFlags) : ClientTask =
        let positive flag fallback =
            number flag 1 Int32.MaxValue fallback typed

        match command with
        | "schema register" -> RegisterSchema(file typed)
        | "schema check" -> CheckSchema(file typed)
        | "schema list" -> ListSubjects(Array.ofList (all "" typed))
        | "schema show" when not (has "--id" typed) -> ShowVersion(theOnly "subject" typed, positive "--version" -1)
        | "schema show" when has "" typed || has "--version" typed -> refuse "a subject and --id are mutually exclusive"
        | "schema show" -> ShowSchemaId(positive "--id" 0)
        | "schema config" ->
            ConfigureSubject(
                theOnly "subject" typed,
                setting "--compatibility" levels typed,
                setting "--mode" [ "readwrite"; "readonly"; "import" ] typed,
                has "--force" typed
            )
        | "schema delete" -> DeleteSubjects(named "subject" typed, positive "--version" 0, has "--permanent" typed)
        | _ -> invalidArg (nameof command) command
        |> OnSchemas
