/// Declares `tansu mirror`.
module internal Tansu.CommandLine.MirrorCommand

open Tansu.CommandLine.Connection

let private renaming =
    Kind.make "old=new" (fun text ->
        match text.Split '=' with
        | [| before; after |] when
            before <> ""
            && after <> ""
            && not (before.Substring(0, before.Length - 1).Contains '*')
            && before.EndsWith '*' = after.Contains '*'
            ->
            Ok { OldName = before; NewName = after }
        | _ -> Error "old=new, or old*=new* to replace a prefix")

// Each side has variables of its own, so that no password goes to the wrong cluster.
// Returns the settings, whether they name a cluster, and the addresses that are left for the next side.
let private side (name: string) (profile: Given<string>) file registry (addresses: string list) (line: Invocation) =
    let prefix = name + "_"

    let settings variable (address: string option) =
        let given = address |> Option.map (fun address -> name, address)
        settingsOf prefix given file registry { line with Lookup = variable }

    match profile.One, addresses with
    | Some profile, _ ->
        let variable = ProfileReading.ofSide line.Lookup prefix profile
        settings variable (variable (prefix + BootstrapVariable)), true, addresses
    | None, address :: left -> settings line.Lookup (Some address), true, left
    | None, [] -> settings line.Lookup None, false, []

let private command name purpose =
    CommandBuilder(name, purpose, timeout.Declared @ json.Declared, fun read -> read >> UseCluster)

let mirror =
    command
        "mirror"
        "Copy topics, records and committed offsets to another cluster. If the target is Tansu, records keep their \
         offsets." {
        let! addresses =
            arguments [
                "from",
                "The source cluster: host:port, separated by commas. For TLS or SASL, add the prefix tls://, \
                 sasl+tcp:// or sasl+tls://."
                "to", "The target cluster, in the same form."
            ]
            |> optional

        and! topics =
            flag "--topic" "pattern" "A topic, or a pattern with * and ?; may be repeated. Alias: -t. [default: all]"
        and! renamings =
            typed "--rename" renaming
            <| "Rename a topic at the target, or several by a pattern such as 'shop.*=eu.*'; may be repeated."
        and! configs =
            typed "--config" setting
            <| "A topic configuration for the target, which overrides the source's; may be repeated."
        and! follow = switch "--follow" "Keep copying new records until Ctrl+C, then copy the rest and verify the copy."
        and! noCheck = switch "--no-check" "Do not verify the copy by reading it back."
        and! renumber = switch "--renumber" "Let the target assign new offsets. A Kafka target always does."
        and! acls = switch "--acls" "Copy the ACLs too."
        and! quotas = switch "--quotas" "Copy the client quotas too."
        and! dryRun = dryRunFor "Only show what would be copied and what would be left behind."
        and! fromProfile =
            flag "--from-profile" "name" "A saved profile with the source cluster, in place of its address."
        and! toProfile = flag "--to-profile" "name" "A saved profile with the target cluster, in place of its address."
        and! fromConfig =
            flag "--from-config" "file"
            <| "A Kafka client properties file for the source. Without it, the variables FROM_BOOTSTRAP_USER, \
                FROM_BOOTSTRAP_PASSWORD and so on apply. [environment: FROM_COMMAND_CONFIG]"
        and! toConfig =
            flag "--to-config" "file"
            <| "A Kafka client properties file for the target. Without it, the variables TO_BOOTSTRAP_USER, \
                TO_BOOTSTRAP_PASSWORD and so on apply. [environment: TO_COMMAND_CONFIG]"
        and! fromRegistry =
            flag "--from-registry" "url"
            <| "Also copy this registry's schemas, preserving their ids. If no clusters are given, copy only the \
                schemas. The variables FROM_SCHEMA_REGISTRY_USER and so on apply. [environment: \
                FROM_SCHEMA_REGISTRY_URL]"
        and! toRegistry =
            flag "--to-registry" "url"
            <| "The target schema registry. The variables TO_SCHEMA_REGISTRY_USER and so on apply. [environment: \
                TO_SCHEMA_REGISTRY_URL]"
        and! line = invocation
        let source, hasSource, left = side "FROM" fromProfile fromConfig fromRegistry (List.ofArray addresses) line
        let target, hasTarget, left = side "TO" toProfile toConfig toRegistry left line
        let hasRegistry (side: ClientSettings) = not (isNull side.Registry.Url)

        let isForRegistries (flag, _) =
            List.contains flag [ fromRegistry.Name; toRegistry.Name; Timeout; (json.In line).Name ]

        if hasRegistry source <> hasRegistry target then
            refuse "--from-registry and --to-registry must be used together"

        exclusive follow dryRun

        if hasRegistry source && List.forall isForRegistries line.Typed then
            return source, OnSchemas(MirrorSchemas target)
        elif hasSource && hasTarget && left.IsEmpty then
            return
                source,
                MirrorTo {
                    TargetCluster = target
                    Patterns = words topics
                    Renamings = renamings.All
                    Overrides = configs.All
                    KeepsFollowing = follow.IsGiven
                    Renumbers = renumber.IsGiven
                    Checks = not noCheck.IsGiven
                    CopiesAcls = acls.IsGiven
                    CopiesQuotas = quotas.IsGiven
                    OnlyPlans = dryRun.IsGiven
                }
        elif fromProfile.IsGiven || toProfile.IsGiven then
            return refuse "each side needs either a profile or an address"
        else
            return refuse "two addresses are required: FROM and TO"
    }
