namespace Tansu.CommandLine

open Tansu.CommandLine.ClientReading

/// Turns the arguments of `tansu quota` into a task.
module internal QuotaReading =
    let private entity (typed: TypedFlags) : QuotaPart array = [|
        for kind in [ "user"; "client-id"; "ip" ] do
            match one ("--" + kind) typed with
            | Some "default" -> { EntityType = kind; EntityName = null }
            | Some name -> { EntityType = kind; EntityName = name }
            | None -> ()
    |]

    let private owner typed =
        match entity typed with
        | [||] -> refuse "--user, --client-id or --ip is required"
        | parts -> parts

    // The broker judges the name, since a newer one may have more quotas.
    let private limit (text: string) : QuotaLimit =
        match text.Split '=' with
        | [| name; value |] when name <> "" ->
            match Units.quotaValue name value with
            | Some number -> { QuotaName = name; Limit = number }
            | None ->
                refuse $"{name}: '{value}' is not allowed: expected a number above 0, or for bytes a size such as 10MB"
        | _ -> refuse $"'{text}' is not allowed: expected name=value, such as producer_byte_rate=10MB"

    /// Makes the task of a command.
    let task (command: string) (typed: TypedFlags) : ClientTask =
        match command with
        | "quota set" -> OnQuotas(SetQuotas(owner typed, named "quota" typed |> Array.map limit))
        | "quota delete" -> OnQuotas(DeleteQuotas(owner typed, all "" typed |> List.distinct |> Array.ofList))
        | _ -> OnQuotas(ListQuotas(entity typed))
