namespace Tansu.CommandLine

open Argu

/// The limits of `tansu verify-store`.
module internal Verification =
    /// The default number of races.
    [<Literal>]
    let DefaultRounds = 100

    /// The default time for which the clients of `--cluster` run.
    [<Literal>]
    let DefaultDuration = "4m"

    /// The largest number of races that users may ask for.
    [<Literal>]
    let MaxRounds = 1_000_000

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

    interface IArgParserTemplate with
        member argument.Usage =
            match argument with
            | Storage_Engine _ ->
                $"The store to check, which can also be given as an argument. [environment: {BrokerFlags.StorageEngine.Variable}; default: {BrokerFlags.StorageEngine.DefaultText}]"
            | Data_Store _ -> $"A data store to check too. [environment: {BrokerFlags.DataStore.Variable}]"
            | Rounds _ ->
                $"The number of rounds. In each, several writers race to append the same entry, and exactly one must win. [default: {Verification.DefaultRounds}]"
            | Cluster ->
                "Also run three brokers and clients in a temporary location in the store, kill and suspend brokers, \
                 and check every record."
            | Duration _ -> $"With --cluster: how long the clients run. [default: {Verification.DefaultDuration}]"
            | Second_Env _ ->
                "With --cluster: one broker connects to the store using the environment variables with this prefix, \
                 for example through another region's endpoint."
            | Json -> "Print one JSON document instead of text."
