/// Declares `tansu schema`.
module internal Tansu.CommandLine.SchemaCommands

open System
open Tansu.CommandLine.Connection

let private command name purpose =
    let common = registry.Declared @ timeout.Declared @ json.Declared @ profile.Declared
    CommandBuilder(name, purpose, common, fun read -> useCluster (read >> OnSchemas))

let private format =
    Kind.make "format" (fun text ->
        match text.ToUpperInvariant() with
        | "AVRO"
        | "JSON"
        | "PROTOBUF" as name -> Ok name
        | _ -> Error "avro, json or protobuf")

let private choice placeholder (names: string list) =
    Kind.make placeholder (fun text ->
        match findLoosely ("default" :: names) text with
        | Some name -> Ok(name.ToUpperInvariant())
        | None -> Error(String.concat ", " names + " or default"))

let private level =
    choice "level" [
        for direction in [ "backward"; "forward"; "full" ] do
            direction
            direction + "_transitive"
        "none"
    ]

// A subject in a context has colons too, so only a number after the last colon is a version.
let private reference =
    Kind.make "name=subject:version" (fun text ->
        match text.LastIndexOf '=' with
        | equals when equals > 0 && equals < text.Length - 1 ->
            let name, subject = text.Substring(0, equals), text.Substring(equals + 1)
            let colon = subject.LastIndexOf ':'

            match Value.wholeNumber 1 Int32.MaxValue (subject.Substring(colon + 1)) with
            | Ok version when colon > 0 -> Ok(name, subject.Substring(0, colon), version)
            | _ -> Ok(name, subject, -1)
        | _ -> Error "name=subject or name=subject:version")

let private withFile name purpose (make: SchemaFile -> SchemaTask) =
    command name purpose {
        let! names =
            arguments [
                "subject", "The subject, such as orders-value for the values of the topic orders."
                "file", "The file with the schema; /dev/stdin for standard input."
            ]

        and! format =
            typed "--type" format "avro, json or protobuf. [default: detected from the file's name and content]"
        and! references =
            typed "--reference" reference "A schema reference. The version defaults to the latest; may be repeated."
        and! normalize = switch "--normalize" "Ignore insignificant differences, such as the order of JSON properties."

        if names.Length <> 2 then
            refuse "a subject and a file are required"

        return
            make {
                SubjectName = names[0]
                SchemaPath = names[1]
                SchemaType = orNull format
                SchemaReferences = references.All
                Normalizes = normalize.IsGiven
            }
    }

let all = [
    withFile "schema register" "Register a schema as the next version of a subject." RegisterSchema
    command "schema list" "List subjects with their latest versions." {
        let! patterns =
            optionalArgument "pattern"
            <| "Only subjects that match this pattern, with the wildcards * and ?; may be repeated."
        return ListSubjects patterns
    }
    command "schema show" "Print a schema." {
        let! subjects = optionalArgument "subject" "The subject."
        and! version = typed "--version" (positive "number") "The version. [default: the latest]"
        and! id = typed "--id" (positive "id") "Look up the schema by id instead of by subject."

        if id.IsGiven && (subjects.Length > 0 || version.IsGiven) then
            refuse "a subject and --id are mutually exclusive"

        match id.One with
        | Some id -> return ShowSchemaId id
        | None -> return ShowVersion(theOnly "subject" subjects, version.Or -1)
    }
    withFile "schema check" "Check that a schema is compatible with a subject, without registering it." CheckSchema
    command "schema config" "Show or set the compatibility level and the mode of a subject." {
        let! subjects = argument "subject" "The subject. It need not have a version yet."
        and! level =
            typed "--compatibility" level
            <| "backward, forward or full, optionally with the suffix _transitive; none; or default for the registry's \
                level."
        and! mode =
            typed "--mode" (choice "mode" [ "readwrite"; "readonly"; "import" ])
            <| "readwrite, readonly, import, or default for the registry's mode."
        and! force = switch "--force" "Set import mode even if the subject has versions."
        return ConfigureSubject(theOnly "subject" subjects, orNull level, orNull mode, force.IsGiven)
    }
    command "schema delete" "Soft-delete subjects or versions. Their ids remain valid for reading old records." {
        let! subjects = argument "subject" "The subject; may be repeated."
        and! version = typed "--version" (positive "number") "Only this version."
        and! permanent = switch "--permanent" "Delete the ids too. Records with these ids can then no longer be read."
        return DeleteSubjects(named "subject" subjects, version.Or 0, permanent.IsGiven)
    }
    |> irreversible
]
