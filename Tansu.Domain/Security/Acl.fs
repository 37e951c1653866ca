namespace Tansu.Domain

open System
open System.Net
open System.Net.Sockets

/// Operations that permissions allow or deny, by the numbers of Kafka's protocol.
type Operation =
    | All = 2y
    | Read = 3y
    | Write = 4y
    | Create = 5y
    | Delete = 6y
    | Alter = 7y
    | Describe = 8y
    | ClusterAction = 9y
    | DescribeConfigs = 10y
    | AlterConfigs = 11y
    | IdempotentWrite = 12y
    | CreateTokens = 13y
    | DescribeTokens = 14y
    | TwoPhaseCommit = 15y

/// Kinds of resources that permissions are about, by the numbers of Kafka's protocol.
type ResourceType =
    | Topic = 2y
    | Group = 3y
    | Cluster = 4y
    | TransactionalId = 5y
    | DelegationToken = 6y
    | User = 7y

/// How a permission names its resources, by the numbers of Kafka's protocol.
type PatternType =
    /// The resource with this name, or with the name `*` all resources of the type.
    | Literal = 3y
    /// All resources whose names begin like this (KIP-290).
    | Prefixed = 4y

/// The effect of a permission, by the numbers of Kafka's protocol.
type PermissionType =
    | Deny = 2y
    | Allow = 3y

/// The resources that a permission is about.
type ResourcePattern = {
    /// The type of the resources.
    Type: ResourceType
    /// The name of a resource, the beginning of several names, or `*` for all.
    Name: string
    /// How to read the name.
    Pattern: PatternType
}

/// The rest of a permission: who may or may not do what.
type AclEntry = {
    /// The user, such as `User:alice`, or `User:*` for everybody.
    Principal: string
    /// The client's address, a range of addresses such as `10.0.0.0/8`, or `*`.
    Host: string
    /// The operation, or all.
    Operation: Operation
    /// Whether the operation is allowed or denied.
    Permission: PermissionType
}

/// A permission, in Kafka's words an ACL binding.
type Acl = { Resource: ResourcePattern; Entry: AclEntry }

/// Conditions for permissions in DescribeAcls and DeleteAcls. A field without a value lets every permission pass.
type AclFilter = {
    /// The type of the resources.
    Type: ResourceType voption
    /// The name.
    Name: string voption
    /// How the permission names its resources.
    Pattern: PatternType voption
    /// Whether `Name` names a resource. Then permissions with its prefixes and with `*` pass too (Kafka's MATCH).
    MatchesResource: bool
    /// The user.
    Principal: string voption
    /// The host as it stands in the permission.
    Host: string voption
    /// The operation as it stands in the permission.
    Operation: Operation voption
    /// The effect.
    Permission: PermissionType voption
}

/// Kafka's rules for permissions.
[<RequireQualifiedAccess>]
module Acl =
    /// The name that stands for all resources of a type, all users (`User:*`) or all hosts.
    [<Literal>]
    let Wildcard = "*"

    /// The principal that stands for every user.
    [<Literal>]
    let Everybody = "User:*"

    /// The name of the only resource of the type Cluster.
    [<Literal>]
    let ClusterName = "kafka-cluster"

    /// The longest name, principal or host that is stored.
    [<Literal>]
    let MaxLength = 1024

    let private isRange (host: string) = host.Contains '/'

    /// Reads an address in the forms that Kafka knows. .NET also reads `10.1` and `010.0.0.1` as IPv4 addresses, which
    /// would give permissions to other clients.
    let private tryAddress (text: string) =
        match IPAddress.TryParse text with
        | true, NonNull address ->
            let isKnown =
                match address.AddressFamily with
                | AddressFamily.InterNetwork -> address.ToString() = text
                | _ -> not address.IsIPv4MappedToIPv6

            if isKnown then ValueSome address else ValueNone
        | _ -> ValueNone

    let private tryRange (host: string) =
        match IPNetwork.TryParse host with
        | true, network when (tryAddress (host.Substring(0, host.IndexOf '/'))).IsSome -> ValueSome network
        | _ -> ValueNone

    let private validateHost (host: string) =
        if String.IsNullOrEmpty host then
            Error "Host pattern cannot be null or empty"
        elif isRange host && (tryRange host).IsNone then
            Error $"Invalid CIDR notation '{host}': expected an address and a prefix length, such as 10.0.0.0/8"
        else
            Ok()

    /// Judges a permission that is to be created.
    let validate (acl: Acl) =
        let resource, entry = acl.Resource, acl.Entry

        if String.IsNullOrEmpty resource.Name then
            Error "Invalid empty resource name"
        elif resource.Type = ResourceType.Cluster && resource.Name <> ClusterName then
            Error $"The only valid name for the CLUSTER resource is {ClusterName}"
        elif entry.Principal.IndexOf ':' < 0 then
            Error
                $"Could not parse principal from `{entry.Principal}` (no colon is present separating the principal type from the principal name)"
        elif
            Seq.exists (fun (text: string) -> text.Length > MaxLength) [ resource.Name; entry.Principal; entry.Host ]
        then
            Error $"Names, principals and hosts may have at most {MaxLength} characters"
        else
            validateHost entry.Host

    let private hasOuterSpace (text: string) = text <> text.Trim()

    let private findInertName (resource: ResourcePattern) =
        let name = resource.Name

        if name = Wildcard && resource.Pattern = PatternType.Literal then
            None
        elif name = Wildcard then
            Some "the prefix * is not a wildcard; for all names, use * without a prefix"
        elif name.Contains '*' then
            Some $"the * in '{name}' is not a wildcard; omit it, and use --prefixed or 'pattern: prefixed'"
        elif hasOuterSpace name then
            Some $"the name '{name}' begins or ends with a space"
        // Subjects are authorized as topics, and may have colons and slashes.
        elif
            resource.Type = ResourceType.Topic
            && name.AsSpan().ContainsAny(" ?+%,;()[]{}^|\\\"'".AsSpan())
        then
            Some $"no topic can be named '{name}'; a rule has one name or prefix, not a list or a pattern"
        else
            None

    let private findInertPrincipal (principal: string) =
        match principal.Split(':', 2) with
        | _ when principal = Everybody -> None
        | [| "User" | "Group"; name |] when name = "" || hasOuterSpace name ->
            Some $"the name in '{principal}' is empty, or begins or ends with a space"
        // A certificate's subject can be CN=*.example.com.
        | [| "User" | "Group"; name |] when name.Contains '*' && not (name.Contains '=') ->
            Some $"the * in '{principal}' is not a wildcard; only {Everybody} matches several users"
        | [| "User" | "Group"; name |] when name.Contains ',' && not (name.Contains '=') ->
            Some $"'{principal}' is a list, but a rule has one principal"
        | [| "User" | "Group"; name |] when name.StartsWith("User:", StringComparison.Ordinal) ->
            Some $"'{principal}' has two types"
        | [| "User" | "Group"; _ |] -> None
        | _ -> Some $"the principal '{principal}' must begin with User: or Group: (case-sensitive)"

    /// Says why an ACL that Kafka accepts would never match a request. As a Deny rule, it would deny nothing.
    let findInert (acl: Acl) =
        let host = acl.Entry.Host

        findInertName acl.Resource
        |> Option.orElse (findInertPrincipal acl.Entry.Principal)
        |> Option.orElse (
            if host = "0.0.0.0" || host = "::" then
                Some $"no client has the address {host}; for all hosts, use *"
            elif host = Wildcard || isRange host || (tryAddress host).IsSome then
                None
            else
                Some $"the host '{host}' is not an IP address, a CIDR range or *"
        )
        |> Option.map (fun reason -> $"this ACL would never match: {reason}. To create it anyway, use kafka-acls")

    /// Whether a pattern covers the resource with this name.
    let covers (name: string) (pattern: ResourcePattern) =
        match pattern.Pattern with
        | PatternType.Prefixed -> name.StartsWith(pattern.Name, StringComparison.Ordinal)
        | _ -> pattern.Name = name || pattern.Name = Wildcard

    let private passes (wanted: 'a voption) (value: 'a) =
        match wanted with
        | ValueSome wanted -> wanted = value
        | ValueNone -> true

    let private passesName (filter: AclFilter) (pattern: ResourcePattern) =
        match filter.Name with
        | ValueSome name when filter.MatchesResource -> covers name pattern
        | name -> passes name pattern.Name

    /// Whether a permission passes a filter.
    let matches (filter: AclFilter) (acl: Acl) =
        passes filter.Type acl.Resource.Type
        && passes filter.Pattern acl.Resource.Pattern
        && passesName filter acl.Resource
        && passes filter.Principal acl.Entry.Principal
        && passes filter.Host acl.Entry.Host
        && passes filter.Operation acl.Entry.Operation
        && passes filter.Permission acl.Entry.Permission

    /// Whether a permission's host field covers a client's address.
    let coversHost (address: IPAddress) (host: string) =
        if host = Wildcard then
            true
        elif isRange host then
            match tryRange host with
            | ValueSome network -> network.Contains address
            | ValueNone -> false
        else
            match tryAddress host with
            | ValueSome one -> address.Equals one
            | ValueNone -> false

    /// Whether an entry is about this operation. Permission to change or to use a resource includes permission to see
    /// it. A denied change does not deny seeing it.
    let isAbout (operation: Operation) (entry: AclEntry) =
        entry.Operation = Operation.All
        || entry.Operation = operation
        || (entry.Permission = PermissionType.Allow
            && match operation, entry.Operation with
               | Operation.Describe, (Operation.Read | Operation.Write | Operation.Delete | Operation.Alter)
               | Operation.DescribeConfigs, Operation.AlterConfigs -> true
               | _ -> false)
