/// Declares the commands that open stores themselves.
module internal Tansu.CommandLine.StoreCommands

open System
open System.Text.RegularExpressions
open Tansu.Codec.Platform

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

let private urlOf (flag: Given<string>) = Option.map (url flag.Name) flag.One

let private urlIn (line: Invocation) (flag: BrokerFlag) =
    line.Lookup flag.Variable |> Option.map (url flag.Variable)

/// Reads the flags and variables of the stores as a broker does. The last value of a repeated flag counts.
let withOptions (line: Invocation) (next: BrokerOptions -> Command) =
    match Configuration.broker { Flag = (Map line.Typed).TryFind; Variable = line.Lookup } with
    | Error reason -> Refuse($"tansu: {reason}", 2)
    | Ok options -> next options

/// The flag for the store of a command that opens only one.
let storageEngine (purpose: string) =
    let store = BrokerFlags.StorageEngine
    flag store.Name "url" $"{purpose} [environment: {store.Variable}; default: {store.DefaultText}]"

let dataStore purpose =
    flag BrokerFlags.DataStore.Name "url" purpose

let private json = jsonFor "Print one JSON document."

let private command name purpose =
    CommandBuilder(
        name,
        purpose,
        json.Declared,
        fun read line -> UseStores(read line, (json.In line).IsGiven, line.DotEnv)
    )

let private keptTime =
    Kind.make "duration" (fun text ->
        match historyLength text with
        | Ok keptMs when keptMs >= 1000L -> Ok keptMs
        | _ -> Error "a duration from 1s to 366d, such as 12h or 7d")

let private copy name purpose (target: string) =
    let isFork = name = "fork"

    command name purpose {
        let! stores =
            arguments [
                "from", "The source store: a URL as for --storage-engine, or a directory. Brokers can keep running."
                "to", target
            ]

        and! at = defaulted "--at" pastTime "now" $"The point in time, within the recovery window: {pastTimes}"
        and! dataStore = dataStore "The data store of the source, if it has one."
        and! noCheck =
            switch "--no-check" "Do not verify the copy by reading it back."
            |> onlyIf (not isFork)
        and! keep =
            defaulted "--keep" keptTime "7d" "The fork expires after this time."
            |> onlyIf isFork
        and! line = invocation

        if stores.Length <> 2 then
            refuse "two stores are required: FROM and TO"

        let copy = {
            SourceUrl = url "the source" stores[0]
            SourceDataUrl = Option.toObj (urlOf dataStore)
            CopyUrl = url "the target" stores[1]
            CopiedTime = at.Value
            ForkKeptMs = if isFork then Nullable keep.Value else Nullable()
            ChecksCopy = not (isFork || noCheck.IsGiven)
            IsBackup = name = "backup"
        }

        return CopyCluster(copy, consent line)
    }
    |> irreversible

let private fullCopy name (verb: string) =
    copy
        name
        $"{verb} a whole Tansu cluster: copy it, as of a point in time, to another store."
        "The target store. It must be empty, or hold an earlier copy on which no broker has run, which is then \
         updated incrementally."

let private forkId (text: string) =
    match Guid.TryParse text with
    | true, id -> Ok id
    | _ -> Error "an id from `tansu fork list`"

let private parent = "parent", "The store of the cluster that was forked."

let private withForkExamples command =
    command
    |> examples [
        "tansu fork s3://bucket/prod ./trial --keep 1d"
        "tansu fork list s3://bucket/prod"
        "tansu fork release s3://bucket/prod 0f8fad5b-d9cb-469f-a165-70867728950e"
    ]

/// The commands that copy a cluster from store to store.
let copies = [
    fullCopy "backup" "Back up"
    |> examples [ "tansu backup ./tansu-data s3://bucket/backup --execute" ]
    fullCopy "restore" "Restore"
    |> examples [
        "tansu restore s3://bucket/backup ./tansu-data --execute"
        "tansu restore s3://bucket/prod s3://bucket/before --at -10m"
    ]
    copy
        "fork"
        "Create a Tansu cluster that shares another cluster's records without copying them."
        "The store of the fork, which must be empty."
    |> withForkExamples
    command "fork list" "List a cluster's forks and running restores." {
        let! stores = arguments [ parent ]

        match stores with
        | [| store |] -> return ListForks(url "the parent" store)
        | _ -> return refuse "one store is required: the parent cluster's"
    }
    |> withForkExamples
    command "fork release" "Release a fork, so that its parent can delete the records that only the fork needs." {
        let! names = arguments [ parent; "id", "The fork id, from `tansu fork list`." ]
        and! line = invocation

        match names with
        | [| store; id |] -> return ReleaseFork(url "the parent" store, valued "the fork" forkId id, consent line)
        | _ -> return refuse "the parent store and the fork id are required"
    }
    |> irreversible
    |> withForkExamples
    command "promote" "Fail over to a standby at its latest recovery point, after the primary store is lost." {
        let! stores = argument "standby" "The standby: a URL as for --standby-store, or a directory."
        and! line = invocation

        match stores with
        | [| store |] -> return PromoteStandby(url "the standby" store, consent line)
        | _ -> return refuse "one store is required: the standby"
    }
    |> irreversible
    command "standby drill" "Verify that a standby would open and serve all its records. Changes nothing." {
        let! stores = optionalArgument "standby" "The standby: a URL or a directory. [environment: STANDBY_STORE]"
        and! dataStore = dataStore "The standby's data store, if it has one. [environment: DATA_STORE]"
        and! line = invocation
        let dataUrl =
            urlOf dataStore
            |> Option.orElseWith (fun () -> urlIn line BrokerFlags.DataStore)

        match stores, urlIn line BrokerFlags.StandbyStore with
        | [| store |], _ -> return DrillStandby(url "the standby" store, Option.toObj dataUrl)
        | [||], Some store -> return DrillStandby(store, Option.toObj dataUrl)
        | _ -> return refuse "one store is required: the standby"
    }
    command "standby lost" "List the records lost in a failover: those that exist only in the old primary store." {
        let! stores = arguments [ "old", "The old primary store."; "promoted", "The store that was promoted." ]

        match stores with
        | [| old; store |] -> return ListLostRecords(url "the old store" old, url "the promoted store" store)
        | _ -> return refuse "two stores are required: OLD and PROMOTED"
    }
]

/// Declares a command that makes the whole `Command` itself.
let private inspection name purpose = CommandBuilder(name, purpose, [], id)

let dump =
    inspection
        "dump"
        "Print the entries or snapshots of a log in the store, for troubleshooting. The store is not modified." {
        let! store =
            storageEngine
            <| "The store, which can also be given as an argument. A file:// store can be opened only while no broker \
                runs on it."
        and! log =
            defaulted "--log" (Kind.make "name" Ok) "catalog"
            <| "The log: catalog (the metadata log), schemas, or shard-0, shard-1 and so on."
        and! from = typed "--from" (atLeast "number" 1L) "The number of the first entry to print. [default: the oldest]"
        and! count = typed "--count" (atLeast "entries" 0L) "The maximum number of entries to print. [default: all]"
        and! snapshots =
            switch "--snapshots" "Print the snapshots instead: number, time, size and a summary of the contents."
        and! json = jsonFor "Print one JSON object per line."
        and! servers =
            flag Connection.BootstrapServer "host"
            <| "Read through this Tansu broker instead of opening the store. The user must be authorized to ALTER the \
                cluster. Alias: -b."
        and! properties = Connection.properties
        and! _ = Connection.timeout
        and! profile = Connection.profile
        and! line = invocation

        let dump = {
            Log = log.Value
            From = from.Or 0L
            Count = count.Or -1L
            Snapshots = snapshots.IsGiven
            Json = json.IsGiven
        }

        // Only flags choose a broker: BOOTSTRAP_SERVER may be set for other commands while no broker runs.
        if not (servers.IsGiven || properties.IsGiven || profile.IsGiven) then
            // Here, the first of several stores counts.
            return
                withOptions { line with Typed = List.rev line.Typed } (fun options ->
                    DumpStore(options.Get BrokerFlags.StorageEngine, dump, line.DotEnv))
        elif store.IsGiven then
            return refuse "--storage-engine and a broker are mutually exclusive"
        else
            return useCluster (fun _ -> DumpThroughBroker dump) line
    }

let check =
    inspection
        "check"
        "Scan a whole store for corrupt or missing data. Brokers can keep running. The exit code is 1 if a problem is \
         found." {
        let! _ = storageEngine "The store, which can also be given as an argument."
        and! _ = dataStore $"The data store, if the cluster has one. [environment: {BrokerFlags.DataStore.Variable}]"
        and! repair =
            switch "--repair"
            <| "After confirmation, restore data from the paired standby or primary store, and discard unrecoverable \
                data. Stop the broker of a file:// store first."
        and! from = flag "--from" "url" "Also repair from this backup or standby."
        and! acceptLoss =
            switch "--accept-loss" "Discard data even if another copy is unreachable or may still have it."
        and! execute = executeFor "Repair without asking."
        and! json = json
        and! line = invocation

        match [ execute; from; acceptLoss ] |> List.tryFind _.IsGiven with
        | Some flag when not repair.IsGiven -> refuse $"{flag.Name} needs --repair"
        | _ -> ()

        let copies = [|
            yield! Array.map (url from.Name) from.All

            for standby in Option.toList (urlIn line BrokerFlags.StandbyStore) do
                yield standby
                yield! Option.toList (urlIn line BrokerFlags.StorageEngine)
        |]

        // The checked store may be the standby itself, which a broker's configuration would reject.
        let withoutStandby name =
            if name = BrokerFlags.StandbyStore.Variable then
                None
            else
                line.Lookup name

        return
            withOptions { line with Lookup = withoutStandby } (fun options ->
                let check = {
                    Repair = repair.IsGiven
                    IsConfirmed = execute.IsGiven
                    OnlyPlansRepair = (consent line).IsWithheld
                    AcceptsLoss = acceptLoss.IsGiven
                    CopyUrls = copies
                    DataStoreUrl = options.Get BrokerFlags.DataStore
                    Json = json.IsGiven
                }

                CheckStore(options.Get BrokerFlags.StorageEngine, check, line.DotEnv))
    }
    |> irreversible
