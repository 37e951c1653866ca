namespace Tansu.CommandLine

open System
open System.Runtime.CompilerServices
open System.Text.RegularExpressions
open Argu
open Tansu.Codec

/// The flags of `tansu verify-store`. The last value of a repeated flag counts.
module internal VerifyFlags =
    let private text placeholder = Kind.make placeholder Ok

    let store = StoreCommands.storageEngine "The store to check, which can also be given as an argument."
    let data = StoreCommands.dataStore $"A data store to check too. [environment: {BrokerFlags.DataStore.Variable}]"
    let rounds =
        defaulted "--rounds" (text "count") "100"
        <| "The number of rounds. In each, several writers race to append the same entry, and exactly one must win."
    let cluster =
        switch "--cluster"
        <| "Also run three brokers and clients in a temporary location in the store, kill and suspend brokers, and \
            check every record."
    let duration = defaulted "--duration" (text "time") "4m" "With --cluster: how long the clients run."
    let secondEnv =
        flag "--second-env" "name"
        <| "With --cluster: one broker connects to the store using the environment variables with this prefix, for \
            example through another region's endpoint."
    let json = jsonFor "Print one JSON document instead of text."

/// The flags of `tansu verify-store`, for Argu.
[<NoComparison; NoEquality>]
type internal VerifyArgument =
    | Storage_Engine of url: string
    | Data_Store of url: string
    | Rounds of count: string
    | Cluster
    | Duration of time: string
    | Second_Env of name: string
    | Json

    /// Returns the flag and its value.
    static member FlagAndValue argument =
        match argument with
        | Storage_Engine url -> VerifyFlags.store.Declared.Head, url
        | Data_Store url -> VerifyFlags.data.Declared.Head, url
        | Rounds count -> VerifyFlags.rounds.Declared.Head, count
        | Cluster -> VerifyFlags.cluster.Declared.Head, ""
        | Duration time -> VerifyFlags.duration.Declared.Head, time
        | Second_Env name -> VerifyFlags.secondEnv.Declared.Head, name
        | Json -> VerifyFlags.json.Declared.Head, ""

    interface IArgParserTemplate with
        member argument.Usage = (fst (VerifyArgument.FlagAndValue argument)).Purpose

/// Reads `tansu verify-store`. Argu splits its arguments, and writes its help.
module internal VerifyCommand =
    /// Returns the flags with their last values, or throws `WrongUsage`. For `--help`, the error is the help's text.
    /// Argu is slow to start. Other commands must not load it, so no other function may inline this one.
    [<MethodImpl(MethodImplOptions.NoInlining)>]
    let split (arguments: string array) =
        let parser =
            ArgumentParser.Create<VerifyArgument>(programName = "tansu verify-store", errorHandler = ExceptionExiter())

        try
            parser.ParseCommandLine(Array.collect Splitter.halves arguments).GetAllResults()
            |> List.map (VerifyArgument.FlagAndValue >> fun (flag, value) -> flag.Flag, value)
            |> Map
            |> Map.toList
            |> Ok
        with
        | :? ArguParseException as help when help.ErrorCode = ErrorCode.HelpText -> Error help.Message
        // Argu prints the whole help after its error message, so keep only the first line.
        | :? ArguParseException as refusal ->
            refuse (Regex.Replace((refusal.Message.Split '\n').[0].Trim(), "^ERROR: ", ""))

    let private trial (options: BrokerOptions) (races: int) (duration: string) (second: string option) =
        let url = options.Get BrokerFlags.StorageEngine

        match Units.seconds 1 3600 duration, second with
        | _ when StoreKinds.Of(url).IsTransient() -> refuse "--cluster needs a persistent store"
        | Error allowed, _ -> refuse $"--duration: expected {allowed}"
        | _, Some _ when not (StoreKinds.Of(url).IsObjectStore()) -> refuse "--second-env needs s3:// or azure://"
        | _, Some name when not (Regex.IsMatch(name, @"^[A-Za-z][A-Za-z0-9_]{0,63}\z")) ->
            refuse "--second-env: expected an environment variable prefix, such as EU for EU_AWS_ENDPOINT_URL"
        | Ok seconds, _ ->
            TryCluster {
                TriedUrl = url
                TriedDataUrl = options.Get BrokerFlags.DataStore
                SecondPrefix = Option.toObj second
                Races = races
                TrialTime = TimeSpan.FromSeconds(float seconds)
            }

    let verification: Flags<Command> =
        flags {
            let! _ = VerifyFlags.store
            and! _ = VerifyFlags.data
            and! rounds = VerifyFlags.rounds
            and! cluster = VerifyFlags.cluster
            and! duration = VerifyFlags.duration
            and! second = VerifyFlags.secondEnv
            and! json = VerifyFlags.json
            and! line = invocation

            return
                StoreCommands.withOptions line (fun options ->
                    match Value.wholeNumber 1 1_000_000 rounds.Value with
                    | Error allowed -> Refuse($"tansu: --rounds: expected {allowed}", 2)
                    | Ok rounds when cluster.IsGiven ->
                        UseStores(trial options rounds duration.Value second.One, json.IsGiven, line.DotEnv)
                    | Ok _ when duration.IsGiven || second.IsGiven ->
                        refuse "--duration and --second-env need --cluster"
                    | Ok rounds ->
                        let dataStore = options.Get BrokerFlags.DataStore
                        VerifyStore(
                            options.Get BrokerFlags.StorageEngine,
                            dataStore,
                            rounds,
                            json.IsGiven,
                            line.DotEnv
                        ))
        }
