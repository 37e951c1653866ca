namespace Tansu.CommandLine

open System
open System.Text.RegularExpressions

/// The names of the environment variables, and warnings of names that are nearly right.
module internal Variables =
    /// The variable that chooses a profile.
    [<Literal>]
    let Profile = "TANSU_PROFILE"

    /// The variables that say how to reach a cluster.
    let ofCluster () = [
        "BOOTSTRAP_SERVER"
        "COMMAND_CONFIG"
        "BOOTSTRAP_USER"
        "BOOTSTRAP_PASSWORD"
        "BOOTSTRAP_MECHANISM"
        "BOOTSTRAP_TOKEN"
        "BOOTSTRAP_CA"
    ]

    /// The variables that say how to reach a schema registry.
    let ofRegistry () = [
        for name in [ "URL"; "USER"; "PASSWORD"; "TOKEN"; "CA" ] do
            "SCHEMA_REGISTRY_" + name
    ]

    /// The variables of the commands for a cluster.
    let ofClients () = [
        Profile

        for prefix in [ ""; "FROM_"; "TO_" ] do
            for name in ofCluster () @ ofRegistry () do
                prefix + name
    ]

    /// The variables of a broker, with the usual ones of its store.
    let ofBroker () = [
        for flag in BrokerFlags.All do
            flag.Variable

        BrokerFlags.AdminPasswordVariable
        "AWS_ACCESS_KEY_ID"
        "AWS_SECRET_ACCESS_KEY"
        "AWS_ENDPOINT_URL"
        "AWS_REGION"
        "AZURE_STORAGE_CONNECTION_STRING"
        "PGPASSWORD"
    ]

    // Other programs have variables too. So a short name must have the same letters: CLUSTER_IP is not CLUSTER_ID.
    let private isNear (typed: string) (name: string) =
        typed = name
        || (name.Length > 10
            && abs (name.Length - typed.Length) <= 1
            // A single mistake cannot change both ends.
            && (typed.AsSpan().StartsWith(name.AsSpan(0, 4))
                || typed.AsSpan().EndsWith(name.AsSpan(name.Length - 4)))
            && Spelling.mistakes typed name <= 1)

    /// Finds the known name that another one nearly is.
    let private tryMeant (known: string list) (name: string) =
        let upper = name.ToUpperInvariant().Replace('-', '_').Replace('.', '_')

        let bare =
            if upper.StartsWith("TANSU_", StringComparison.Ordinal) then
                upper.Substring "TANSU_".Length
            else
                upper

        if List.contains name known then
            None
        else
            known |> List.tryFind (fun meant -> isNear upper meant || isNear bare meant)

    /// Whether the start of an invalid line may mean one of these variables. For a store, those of libraries count too.
    let isMeantBy (known: string list) (start: string) =
        let prefixes =
            if List.contains BrokerFlags.StorageEngine.Variable known then
                "^(TANSU_|KAFKA_|AWS_|AZURE_|SSL_CERT_|PG[A-Z])"
            else
                "^TANSU_"

        // UTF-16 without a mark has a zero beside each letter. Shells put a word such as `set` before the name.
        Regex.Matches(start.Replace("\000", ""), @"\w[\w.-]*")
        |> Seq.truncate 2
        |> Seq.exists (fun word ->
            List.contains word.Value known
            || (tryMeant known word.Value).IsSome
            || Regex.IsMatch(word.Value, prefixes))

    /// Returns a warning for each name that is nearly a known one, unless that one is set too. No line has a value.
    let nearMisses (known: string list) (isSet: string -> bool) (place: string) (names: string seq) = [
        for name in names do
            match tryMeant known name with
            | Some meant when not (isSet meant) -> $"warning: {name} in {place} is ignored. Did you mean {meant}?"
            | _ -> ()
    ]

    /// Finds an empty or misspelled variable whose default would lose or expose records, and returns the error.
    /// `isGiven` says whether a flag or its variable has a value. `variables` include the empty ones.
    let tryUnsafeMistake (isGiven: BrokerFlag -> bool) (variables: (string * string) list) =
        let store = BrokerFlags.StorageEngine

        let tryMisspelled (flag: BrokerFlag) (matters: string -> bool) =
            variables
            |> List.tryFind (fun (name, value) ->
                not (isGiven flag) && matters value && (tryMeant [ flag.Variable ] name).IsSome)
            |> Option.map (fun (name, _) ->
                $"{name} is not a setting, and the default of {flag.Variable} could lose or expose records: \
                  rename it to {flag.Variable}, or unset it")

        if not (isGiven store) && variables |> List.exists (fst >> (=) store.Variable) then
            Some $"{store.Variable} is empty: set it to the store's URL, or to ./tansu-data for the default directory"
        else
            List.tryPick id [
                tryMisspelled store (fun _ -> true)
                tryMisspelled BrokerFlags.StandbyStore ((<>) "")
                tryMisspelled BrokerFlags.ListenerUrl (fun url -> url.Contains "sasl+" || url.Contains "tls://")
            ]
