namespace Tansu.CommandLine

open System
open System.Text.RegularExpressions
open Tansu.Codec.Platform
open Tansu.CommandLine.ClientReading

/// Turns the arguments of the commands on stores into a task.
module internal StoreReading =
    /// Reads a URL or a path. No message repeats the text, which may have a password.
    let private url (name: string) (text: string) =
        if Value.mayBePath text then
            LocalPaths.ToStoreUrl text
        elif Regex.IsMatch(text, "^(memory|null)://") then
            refuse $"{name}: {text.Split(':')[0]}:// cannot be read by another process: specify a persistent store"
        elif (Value.storageEngine text).IsOk then
            text
        else
            refuse
                $"{name} is not a valid store: expected a directory, file:///directory, s3://bucket/prefix, \
                  azure://account/container/prefix or postgres://user@host/database"

    let private keep (text: string) =
        match historyLength text with
        | Ok keptMs when keptMs >= 1000L -> Ok keptMs
        | _ -> Error "a duration from 1s to 366d, such as 12h or 7d"

    let private copy (isFork: bool) source target typed : ClusterCopyTask = {
        SourceUrl = url "the source" source
        SourceDataUrl = one "--data-store" typed |> Option.map (url "--data-store") |> Option.toObj
        CopyUrl = url "the target" target
        CopiedTime = valued "--at" pastTime (defaultArg (one "--at" typed) "now")
        ForkKeptMs =
            if isFork then
                Nullable(valued "--keep" keep (defaultArg (one "--keep" typed) ClientCommands.DefaultForkKeep))
            else
                Nullable()
        ChecksCopy = not (isFork || has "--no-check" typed)
        IsBackup = false
    }

    let private forkId (text: string) =
        match Guid.TryParse text with
        | true, id -> Ok id
        | _ -> Error "an id from `tansu fork list`"

    let private urlIn (variable: string -> string option) (name: string) =
        variable name |> Option.filter ((<>) "") |> Option.map (url name)

    /// Reads the arguments of `tansu check`, except for the checked stores.
    let check (variable: string -> string option) (typed: TypedFlags) : Result<CheckTask, string> =
        typed
        |> readBy (fun typed ->
            for flag in [ "--execute"; "--from"; "--accept-loss" ] do
                if has flag typed && not (has "--repair" typed) then
                    refuse $"{flag} needs --repair"

            {
                Repair = has "--repair" typed
                IsConfirmed = has "--execute" typed
                OnlyPlansRepair = has "--dry-run" typed
                AcceptsLoss = has "--accept-loss" typed
                CopyUrls = [|
                    yield! List.map (url "--from") (all "--from" typed)

                    for standby in Option.toList (urlIn variable BrokerFlags.StandbyStore.Variable) do
                        yield standby
                        yield! Option.toList (urlIn variable BrokerFlags.StorageEngine.Variable)
                |]
                DataStoreUrl = null
                Json = has "--json" typed
            })

    /// Reads the arguments of `tansu standby drill`.
    let drill (variable: string -> string option) (typed: TypedFlags) : Result<StoreTask, string> =
        typed
        |> readBy (fun typed ->
            let dataUrl =
                one "--data-store" typed
                |> Option.map (url "--data-store")
                |> Option.orElseWith (fun () -> urlIn variable BrokerFlags.DataStore.Variable)

            match all "" typed, urlIn variable BrokerFlags.StandbyStore.Variable with
            | [ store ], _ -> DrillStandby(url "the standby" store, Option.toObj dataUrl)
            | [], Some store -> DrillStandby(store, Option.toObj dataUrl)
            | _ -> refuse "one store is required: the standby")

    /// Reads the arguments, or returns one line with the error.
    let read (command: string) (typed: TypedFlags) : Result<StoreTask, string> =
        typed
        |> readBy (fun typed ->
            match command, all "" typed with
            | "fork list", [ store ] -> ListForks(url "the parent" store)
            | "fork list", _ -> refuse "one store is required: the parent cluster's"
            | "fork release", [ store; id ] ->
                ReleaseFork(url "the parent" store, valued "the fork" forkId id, consent typed)
            | "fork release", _ -> refuse "the parent store and the fork id are required"
            | "promote", [ store ] -> PromoteStandby(url "the standby" store, consent typed)
            | "promote", _ -> refuse "one store is required: the standby"
            | "standby lost", [ old; store ] ->
                ListLostRecords(url "the old store" old, url "the promoted store" store)
            | "standby lost", _ -> refuse "two stores are required: OLD and PROMOTED"
            | _, [ source; target ] ->
                let asked = copy (command = "fork") source target typed
                CopyCluster({ asked with IsBackup = (command = "backup") }, consent typed)
            | _ -> refuse "two stores are required: FROM and TO")
