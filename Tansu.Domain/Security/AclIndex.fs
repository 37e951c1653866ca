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
type private AclsOfType(acls: Acl[]) =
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

    member _.All = acls

    /// Calls `take` with the permissions about a resource, in groups.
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

    let applies (requester: Requester) (entry: AclEntry) =
        (entry.Principal = requester.Principal || entry.Principal = Acl.Everybody)
        && Acl.coversHost requester.Address entry.Host

    let isAbout (requester: Requester) operation (entry: AclEntry) =
        Acl.isAbout operation entry && applies requester entry

    /// Whether an allowed pattern names a resource that no denied pattern covers.
    let isFree (denied: Acl[]) (allowed: Acl) =
        denied
        |> Array.exists (fun denial ->
            match denial.Resource.Pattern, allowed.Resource.Pattern with
            // A denied name leaves the other names that begin like an allowed prefix.
            | PatternType.Literal, PatternType.Prefixed -> denial.Resource.Name = Acl.Wildcard
            | _ -> Acl.covers allowed.Resource.Name denial.Resource)
        |> not

    /// Whether a requester may do this to a resource. A denial wins over every permission.
    member _.Allows(requester: Requester, operation: Operation, resourceType: ResourceType, name: string) =
        if policy.SuperUsers.Contains requester.Principal then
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

                        for acl in found do
                            if isAbout requester operation acl.Entry then
                                match acl.Entry.Permission with
                                | PermissionType.Allow -> isAllowed <- true
                                | _ -> isDenied <- true
                )

                not isDenied && (isAllowed || (not isKnown && policy.AllowsWithoutAcl))

    /// Whether a requester may do this to at least one resource of a type, which need not exist.
    member index.AllowsSome(requester: Requester, operation: Operation, resourceType: ResourceType) =
        // Any name serves to find out about super users and about clusters without permissions.
        index.Allows(requester, operation, resourceType, "hardcode")
        || match byType.TryGetValue resourceType with
           | false, _ -> false
           | true, ofType ->
               let allowed, denied =
                   ofType.All
                   |> Array.filter (fun acl -> isAbout requester operation acl.Entry)
                   |> Array.partition (fun acl -> acl.Entry.Permission = PermissionType.Allow)

               allowed |> Array.exists (isFree denied)

    /// An index that judges this requester alike. It is faster, since it leaves out the permissions of other users.
    member index.For(requester: Requester) =
        if policy.AllowsWithoutAcl then
            // Permissions of other users close a resource too.
            index
        else
            AclIndex(policy, acls |> Array.filter (fun acl -> applies requester acl.Entry))

    /// An index for this requester alone, who also has the ACLs of these groups, such as `Group:ops`.
    member index.For(requester: Requester, groups: string[]) : AclIndex =
        let names = HashSet(groups, StringComparer.Ordinal)

        let asOwn (acl: Acl) =
            if names.Contains acl.Entry.Principal then
                { acl with Entry = { acl.Entry with Principal = requester.Principal } }
            else
                acl

        if groups.Length = 0 then
            index.For requester
        elif Array.exists policy.SuperUsers.Contains groups then
            AclIndex({ policy with SuperUsers = Set.singleton requester.Principal }, [||])
        else
            let matters (acl: Acl) =
                policy.AllowsWithoutAcl || applies requester acl.Entry

            AclIndex(policy, acls |> Array.map asOwn |> Array.filter matters)

    /// The number of ACLs in the index.
    member _.Count = acls.Length
