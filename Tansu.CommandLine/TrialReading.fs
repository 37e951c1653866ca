namespace Tansu.CommandLine

open System
open System.Text.RegularExpressions
open Tansu.Codec

/// Turns the flags of `tansu verify-store --cluster` into a task.
module internal TrialReading =
    /// Whether any flag of a trial is given.
    let isAsked (flags: Map<string, string>) =
        List.exists flags.ContainsKey [ "--cluster"; "--duration"; "--second-env" ]

    /// Reads the flags, or returns one line with the error.
    let read (options: BrokerOptions) (races: int) (flags: Map<string, string>) : Result<TrialTask, string> =
        let url = options.Get BrokerFlags.StorageEngine
        let duration = defaultArg (flags.TryFind "--duration") Verification.DefaultDuration

        match Units.seconds 1 3600 duration, flags.TryFind "--second-env" with
        | _ when not (flags.ContainsKey "--cluster") -> Error "--duration and --second-env need --cluster"
        | _ when StoreKinds.Of(url).IsTransient() -> Error "--cluster needs a persistent store"
        | Error allowed, _ -> Error $"--duration: expected {allowed}"
        | _, Some _ when not (StoreKinds.Of(url).IsObjectStore()) -> Error "--second-env needs s3:// or azure://"
        | _, Some name when not (Regex.IsMatch(name, @"^[A-Za-z][A-Za-z0-9_]{0,63}\z")) ->
            Error "--second-env: expected an environment variable prefix, such as EU for EU_AWS_ENDPOINT_URL"
        | Ok seconds, second ->
            Ok {
                TriedUrl = url
                TriedDataUrl = options.Get BrokerFlags.DataStore
                SecondPrefix = Option.toObj second
                Races = races
                TrialTime = TimeSpan.FromSeconds(float seconds)
            }
