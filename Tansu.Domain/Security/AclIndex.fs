namespace Tansu.Domain

open System
open System.Collections.Generic
open System.Net

/// A client as permissions see it.
[<Struct>]
type Requester = {
    /// The user, such as `User:alice`. `User:ANONYMOUS` has not logged in.
    Principal: string
    /// The client's address. An IPv4 address is not written as an IPv6 one.
    Address: IPAddress
}

/// Settings of the judgement that are not permissions.
type AclPolicy = {
    /// Principals that may do everything (Kafka's `super.users`).
    SuperUsers: Set<string>
    /// Whether everybody may use a resource that no permission is about (`allow.everyone.if.no.acl.found`).
    AllowsWithoutAcl: bool
}

/// The permissions about resources of one type.
[<Sealed>]
type private AclsOfType(unsorted: Acl[]) =
    let acls =
        unsorted
        |> Array.sortWith (fun left right -> String.CompareOrdinal(left.Entry.Principal, right.Entry.Principal))

    let byName pattern =
        acls
        |> Array.filter (fun acl -> acl.Resource.Pattern = pattern)
        |> Array.groupBy _.Resource.Name
        |> Array.map (fun (name, acls) -> KeyValuePair(name, acls))
        |> fun pairs -> Dictionary(pairs, StringComparer.Ordinal)

    let literals = byName PatternType.Literal
    let prefixes = byName PatternType.Prefixed

    /// Prefixes are looked up by the lengths that there are, of which clusters have few.
    let lengths =
        prefixes.Keys |> Seq.map _.Length |> Seq.distinct |> Seq.sort |> Array.ofSeq

    /// All permissions, sorted by principal.
    member _.All = acls

    /// Calls `take` with the permissions about a resource, in groups that are sorted by principal.
    member _.ForResource(name: string, take: Acl[] -> unit) =
        match literals.TryGetValue name with
        | true, found -> take found
        | _ -> ()

        match literals.TryGetValue Acl.Wildcard with
        | true, found when name <> Acl.Wildcard -> take found
        | _ -> ()

        for length in lengths do
            if length <= name.Length then
                match prefixes.TryGetValue(name.Substring(0, length)) with
                | true, found -> take found
                | _ -> ()

/// Judges requests by a set of permissions. Immutable: a change of permissions makes a new index.
[<Sealed>]
type AclIndex(policy: AclPolicy, acls: Acl[]) =
    let byType =
        acls
        |> Array.groupBy _.Resource.Type
        |> Array.map (fun (resourceType, acls) -> resourceType, AclsOfType acls)
        |> dict

    /// Calls `take` with the ACLs that apply to a request. The binary search skips the ACLs of other principals.
    let forRequest (requester: Requester) (groups: string[]) operation (sorted: Acl[]) (take: Acl -> unit) =
        let forPrincipal (principal: string) =
            let mutable next =
                Sorted.firstWhereNot sorted.Length (fun index ->
                    String.CompareOrdinal(sorted[index].Entry.Principal, principal) < 0)

            while next < sorted.Length && sorted[next].Entry.Principal = principal do
                let acl = sorted[next]
                next <- next + 1

                if
                    Acl.isAbout operation acl.Entry
                    && Acl.coversHost requester.Address acl.Entry.Host
                then
                    take acl

        forPrincipal requester.Principal
        forPrincipal Acl.Everybody
        Array.iter forPrincipal groups

    /// Whether an allowed pattern names a resource that no denied pattern covers.
    let isFree (denied: Acl[]) (allowed: Acl) =
        denied
        |> Array.exists (fun denial ->
            match denial.Resource.Pattern, allowed.Resource.Pattern with
            // A denied name leaves the other names that begin like an allowed prefix.
            | PatternType.Literal, PatternType.Prefixed -> denial.Resource.Name = Acl.Wildcard
            | _ -> Acl.covers allowed.Resource.Name denial.Resource)
        |> not

    /// Whether a requester may do this to a resource, by its own ACLs and those of its groups, such as `Group:ops`.
    /// A denial wins over every permission.
    member _.Allows
        (requester: Requester, groups: string[], operation: Operation, resourceType: ResourceType, name: string)
        =
        if
            policy.SuperUsers.Contains requester.Principal
            || Array.exists policy.SuperUsers.Contains groups
        then
            true
        else
            match byType.TryGetValue resourceType with
            | false, _ -> policy.AllowsWithoutAcl
            | true, ofType ->
                let mutable isKnown = false
                let mutable isAllowed = false
                let mutable isDenied = false

                ofType.ForResource(
                    name,
                    fun found ->
                        isKnown <- true

                        forRequest requester groups operation found (fun acl ->
                            match acl.Entry.Permission with
                            | PermissionType.Allow -> isAllowed <- true
                            | _ -> isDenied <- true)
                )

                not isDenied && (isAllowed || (not isKnown && policy.AllowsWithoutAcl))

    /// Whether a requester without groups may do this to a resource.
    member index.Allows(requester: Requester, operation: Operation, resourceType: ResourceType, name: string) =
        index.Allows(requester, [||], operation, resourceType, name)

    /// Whether a requester may do this to at least one resource of a type, which need not exist.
    member index.AllowsSome(requester: Requester, groups: string[], operation: Operation, resourceType: ResourceType) =
        // Any name serves to find out about super users and about clusters without permissions.
        index.Allows(requester, groups, operation, resourceType, "hardcode")
        || match byType.TryGetValue resourceType with
           | false, _ -> false
           | true, ofType ->
               let applying = ResizeArray()
               forRequest requester groups operation ofType.All applying.Add

               let allowed, denied =
                   applying.ToArray()
                   |> Array.partition (fun acl -> acl.Entry.Permission = PermissionType.Allow)

               allowed |> Array.exists (isFree denied)
