namespace Tansu.Domain

/// The part of the catalog that says who may do what, and how much of it.
type SecurityState = {
    /// ACLs by the pattern of their resources. Patterns without any are left out.
    Acls: Map<ResourcePattern, Set<AclEntry>>
    /// Users by name. Each has a credential.
    Users: Map<string, ScramUser>
    /// The secret from which the salts of unknown users are made; empty until a broker needs it.
    DecoySecret: byte[]
    /// Quotas by entity. Entities without any are left out.
    Quotas: Map<QuotaEntity, Map<QuotaKind, float>>
    /// Whether a broker has closed or opened the cluster; none if no broker has, as always at format level 1.
    IsClosed: bool voption
}

/// Commands about ACLs, users and quotas. Each is applied as a whole or not at all.
type SecurityCommand =
    /// Add ACLs of one pattern. An ACL that exists already is no error, as in Kafka.
    | AddAcls of pattern: ResourcePattern * entries: AclEntry[]
    /// Remove ACLs of one pattern, as far as they exist.
    | RemoveAcls of pattern: ResourcePattern * entries: AclEntry[]
    /// Set a user's credential for one variant of SCRAM, or delete it if there is no new one.
    | AlterCredential of user: string * variant: ScramVariant * credential: ScramCredential voption
    /// Create a user unless there is any. So only one of two brokers creates the first user.
    | CreateFirstUser of user: string * credentials: Map<ScramVariant, ScramCredential>
    /// Store the secret for the salts of unknown users, unless there is one.
    | CreateDecoySecret of secret: byte[]
    /// Set quotas of an entity by Kafka's names, and remove those without a value.
    | AlterQuotas of entity: QuotaEntity * changes: struct (string * float voption)[]
    /// Note that the cluster requires authentication or ACLs, or that it no longer does.
    | SetClosed of isClosed: bool

/// Events about ACLs, users and quotas.
type SecurityEvent =
    /// The ACLs of a pattern changed; `entries` holds all of them.
    | AclsChanged of pattern: ResourcePattern * entries: Set<AclEntry>
    /// A user's credentials changed. A user without any was deleted.
    | UserChanged of name: string * user: ScramUser
    /// The cluster got its secret for the salts of unknown users.
    | DecoySecretCreated of secret: byte[]
    /// The quotas of an entity changed; `quotas` holds all of them.
    | QuotasChanged of entity: QuotaEntity * quotas: Map<QuotaKind, float>
    /// The cluster was closed or opened.
    | ClosedChanged of isClosed: bool

/// The rules of ACLs, users and quotas.
[<RequireQualifiedAccess>]
module Security =
    /// The state of a new cluster.
    let initial = {
        Acls = Map.empty
        Users = Map.empty
        DecoySecret = [||]
        Quotas = Map.empty
        IsClosed = ValueNone
    }

    /// Whether brokers without authentication must not serve everybody. Until a broker has stored that, the decoy
    /// secret shows it: only brokers that require SASL create one.
    let isClosed (state: SecurityState) =
        state.IsClosed |> ValueOption.defaultValue (state.DecoySecret.Length > 0)

    /// The length of the cluster's secret.
    [<Literal>]
    let SecretBytes = 32

    /// The half of the secret that a cluster shares with its copies. Password fingerprints use it as their salt.
    let inheritedSecret (state: SecurityState) =
        Array.truncate (SecretBytes / 2) state.DecoySecret

    /// All ACLs.
    let acls (state: SecurityState) : Acl[] = [|
        for KeyValue(pattern, entries) in state.Acls do
            for entry in entries -> { Resource = pattern; Entry = entry }
    |]

    /// The ACLs of a pattern.
    let entriesOf pattern (state: SecurityState) =
        state.Acls.TryFind pattern |> Option.defaultValue Set.empty

    /// A user; `ScramUser.nobody` if there is none of this name.
    let user name (state: SecurityState) =
        state.Users.TryFind name |> Option.defaultValue ScramUser.nobody

    /// The quotas of an entity.
    let quotasOf entity (state: SecurityState) =
        state.Quotas.TryFind entity |> Option.defaultValue Map.empty

    /// The events that make this state of the initial one.
    let events (state: SecurityState) =
        seq {
            for KeyValue(pattern, entries) in state.Acls -> AclsChanged(pattern, entries)
            for KeyValue(name, user) in state.Users -> UserChanged(name, user)
            for KeyValue(entity, quotas) in state.Quotas -> QuotasChanged(entity, quotas)

            if state.DecoySecret.Length > 0 then
                yield DecoySecretCreated state.DecoySecret

            if state.IsClosed.IsSome then
                yield ClosedChanged state.IsClosed.Value
        }

    let private unlessSame before after (event: SecurityEvent) = [|
        if before <> after then
            event
    |]

    let private changeAcls state pattern change entries =
        let before = entriesOf pattern state
        let after = Array.foldBack change entries before
        unlessSame before after (AclsChanged(pattern, after))

    let private problemOf pattern entry =
        match Acl.validate { Resource = pattern; Entry = entry } with
        | Error reason -> Some(InvalidRequest reason)
        | Ok() -> None

    /// Decides one command: its events, or its refusal.
    let decide (state: SecurityState) (command: SecurityCommand) : Result<SecurityEvent[], Refusal> =
        match command with
        | AddAcls(pattern, entries) ->
            match Array.tryPick (problemOf pattern) entries with
            | Some refusal -> Error refusal
            | None -> Ok(changeAcls state pattern Set.add entries)
        | RemoveAcls(pattern, entries) -> Ok(changeAcls state pattern Set.remove entries)
        | AlterCredential(name, variant, credential) ->
            let before = user name state

            ScramUser.change name variant credential before
            |> Result.map (fun after -> unlessSame before after (UserChanged(name, after)))
        | CreateFirstUser(name, credentials) when state.Users.IsEmpty ->
            Ok [| UserChanged(name, { ScramUser.nobody with Credentials = credentials }) |]
        | CreateDecoySecret secret when state.DecoySecret.Length = 0 -> Ok [| DecoySecretCreated secret |]
        | CreateFirstUser _
        | CreateDecoySecret _ -> Ok [||]
        | SetClosed isClosed -> Ok(unlessSame state.IsClosed (ValueSome isClosed) (ClosedChanged isClosed))
        | AlterQuotas(entity, changes) ->
            let before = quotasOf entity state

            match ClientQuota.change entity changes before with
            | Error reason -> Error(InvalidRequest reason)
            | Ok after -> Ok(unlessSame before after (QuotasChanged(entity, after)))

    let private put key isEmpty value map =
        if isEmpty then
            Map.remove key map
        else
            Map.add key value map

    /// Applies one event.
    let evolve (state: SecurityState) (event: SecurityEvent) =
        match event with
        | AclsChanged(pattern, entries) -> { state with Acls = put pattern entries.IsEmpty entries state.Acls }
        | UserChanged(name, user) -> { state with Users = put name user.Credentials.IsEmpty user state.Users }
        | DecoySecretCreated secret -> { state with DecoySecret = secret }
        | QuotasChanged(entity, quotas) -> { state with Quotas = put entity quotas.IsEmpty quotas state.Quotas }
        | ClosedChanged isClosed -> { state with IsClosed = ValueSome isClosed }
