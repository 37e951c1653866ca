namespace Tansu.CommandLine

open Tansu.CommandLine.ClientReading

/// Turns the arguments of `tansu mirror` into the settings of the source, and a task.
module internal MirrorReading =
    let private renaming (text: string) : Result<TopicRenaming, string> =
        match text.Split '=' with
        | [| before; after |] when
            before <> ""
            && after <> ""
            && not (before.Substring(0, before.Length - 1).Contains '*')
            && before.EndsWith '*' = after.Contains '*'
            ->
            Ok { OldName = before; NewName = after }
        | _ -> Error "old=new, or old*=new* to replace a prefix"

    /// Reads the arguments, or returns one line with the error.
    let read (variable: string -> string option) (typed: TypedFlags) : Result<ClientSettings * ClientTask, string> =
        // Each side has variables of its own, so that no password goes to the wrong cluster.
        // Returns the settings, whether they name a cluster, and the addresses that are left for the next side.
        let side (name: string) (addresses: string list) =
            let prefix, flag = name + "_", "--" + name.ToLowerInvariant()

            let settings variable (address: string option) =
                let given = address |> Option.map (fun address -> name, address)
                settingsOf prefix (flag + "-config") given variable typed

            match one (flag + "-profile") typed, addresses with
            | Some profile, _ ->
                let variable = ProfileReading.ofSide variable prefix profile
                settings variable (variable (prefix + ClientCommands.BootstrapVariable)), true, addresses
            | None, address :: left -> settings variable (Some address), true, left
            | None, [] -> settings variable None, false, []

        typed
        |> readBy (fun typed ->
            let addresses = all "" typed
            let source, hasSource, left = side "FROM" addresses
            let target, hasTarget, left = side "TO" left
            let hasRegistry (side: ClientSettings) = not (isNull side.Registry.Url)

            let isForRegistries (flag, _) =
                List.contains flag [ "--from-registry"; "--to-registry"; "--timeout-ms"; "--json" ]

            match addresses with
            | _ when hasRegistry source <> hasRegistry target ->
                refuse "--from-registry and --to-registry must be used together"
            | [] when hasRegistry source && List.forall isForRegistries typed ->
                source, OnSchemas(MirrorSchemas target)
            | _ when has "--dry-run" typed && has "--follow" typed ->
                refuse "--follow and --dry-run are mutually exclusive"
            | _ when hasSource && hasTarget && left.IsEmpty ->
                source,
                MirrorTo {
                    TargetCluster = target
                    Patterns = split "--topic" typed
                    Renamings = all "--rename" typed |> List.map (valued "--rename" renaming) |> Array.ofList
                    Overrides = Array.ofList (sets typed)
                    KeepsFollowing = has "--follow" typed
                    Renumbers = has "--renumber" typed
                    Checks = not (has "--no-check" typed)
                    CopiesAcls = has "--acls" typed
                    CopiesQuotas = has "--quotas" typed
                    OnlyPlans = has "--dry-run" typed
                }
            | _ when has "--from-profile" typed || has "--to-profile" typed ->
                refuse "each side needs either a profile or an address"
            | _ -> refuse "two addresses are required: FROM and TO")
