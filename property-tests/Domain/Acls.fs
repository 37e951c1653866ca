/// Permissions: Kafka's rules, and the index that judges requests beside a plain reading of the same rules.
module Tansu.PropertyTests.Domain.Acls

open System
open System.Net
open Expecto
open Tansu.Domain
open Tansu.PropertyTests
open Tansu.PropertyTests.Domain.Given

let private policy = { SuperUsers = Set.singleton "User:root"; AllowsWithoutAcl = false }

let private resource resourceType name pattern = { Type = resourceType; Name = name; Pattern = pattern }

let private entry principal host operation permission = {
    Principal = principal
    Host = host
    Operation = operation
    Permission = permission
}

let private topicAcl name pattern operation permission = {
    Resource = resource ResourceType.Topic name pattern
    Entry = entry "User:eve" "*" operation permission
}

let private from (principal: string) (address: string) = { Principal = principal; Address = IPAddress.Parse address }

let private eve = from "User:eve" "10.0.0.7"

let private allows acls operation name =
    AclIndex(policy, Array.ofList acls).Allows(eve, operation, ResourceType.Topic, name)

let private judging =
    testList "judging" [
        testCase "permission to change, write or read includes permission to see, and no denial does"
        <| fun () ->
            let allow operation =
                allows [ topicAcl "shop" PatternType.Literal operation PermissionType.Allow ] Operation.Describe "shop"

            for operation in
                [
                    Operation.Read
                    Operation.Write
                    Operation.Delete
                    Operation.Alter
                    Operation.All
                ] do
                Expect.isTrue (allow operation) $"{operation} includes Describe"

            Expect.isFalse (allow Operation.AlterConfigs) "but AlterConfigs does not"

            let denied = [
                topicAcl "shop" PatternType.Literal Operation.Describe PermissionType.Allow
                topicAcl "shop" PatternType.Literal Operation.Read PermissionType.Deny
            ]

            Expect.isTrue (allows denied Operation.Describe "shop") "who may not read may see"
            Expect.isFalse (allows denied Operation.Read "shop") "and not read"

        testCase "a denial for all topics wins over a permission for one"
        <| fun () ->
            let acls = [
                topicAcl "shop" PatternType.Literal Operation.Write PermissionType.Allow
                topicAcl "*" PatternType.Literal Operation.Write PermissionType.Deny
            ]

            Expect.isFalse (allows acls Operation.Write "shop") "write"

        testCase "super users may do everything, and nobody else without a permission"
        <| fun () ->
            let index = AclIndex(policy, [||])

            let may principal =
                index.Allows(from principal "::1", Operation.Delete, ResourceType.Topic, "shop")

            Expect.equal (may "User:root", may "User:eve") (true, false) "may delete"

        testCase "a topic that no permission is about is open if the policy says so, and any permission closes it"
        <| fun () ->
            let policy = { policy with AllowsWithoutAcl = true }

            let acl = {
                Resource = resource ResourceType.Topic "shop" PatternType.Literal
                Entry = entry "User:anna" "*" Operation.Read PermissionType.Allow
            }

            let may name =
                AclIndex(policy, [| acl |]).Allows(eve, Operation.Write, ResourceType.Topic, name)

            Expect.equal (may "other", may "shop") (true, false) "may write"

        testCase "a host is an address, a range of them, or all"
        <| fun () ->
            for host, isCovered in
                [
                    "*", true
                    "10.0.0.7", true
                    "10.0.0.8", false
                    "10.0.0.0/8", true
                    "10.1.0.0/16", false
                    "2001:db8::/32", false
                    "10.0.0.5/8", true
                    "10.7", false
                    "::ffff:10.0.0.7", false
                    "somewhere.example", false
                ] do
                Expect.equal (Acl.coversHost eve.Address host) isCovered host
    ]

let private refused (acl: Acl) =
    match Acl.validate acl with
    | Ok() -> ""
    | Error reason -> reason

let private creating =
    testList "creating" [
        testCase "a permission that could never apply is refused with the reason"
        <| fun () ->
            let sound = topicAcl "shop" PatternType.Literal Operation.Read PermissionType.Allow
            Expect.equal (refused sound) "" "a sound one"

            for acl, reason in
                [
                    { sound with Resource.Name = "" }, "Invalid empty resource name"
                    { sound with Resource.Type = ResourceType.Cluster },
                    "The only valid name for the CLUSTER resource is kafka-cluster"
                    { sound with Entry.Principal = "eve" }, "no colon is present"
                    { sound with Entry.Host = "10.0.0.0/33" }, "Invalid CIDR notation '10.0.0.0/33'"
                    { sound with Entry.Host = "example.com/test" }, "Invalid CIDR notation"
                    { sound with Entry.Host = "10/8" }, "Invalid CIDR notation"
                    { sound with Entry.Host = "::ffff:10.0.0.0/104" }, "Invalid CIDR notation"
                ] do
                Expect.stringContains (refused acl) reason "the reason"
    ]

/// Kafka's rules in their plainest form: each request is judged by reading every permission. Uses no function of the
/// domain.
module Model =
    let private bitsOf (address: string) = [
        for part in IPAddress.Parse(address).GetAddressBytes() do
            for bit in 7..-1..0 -> (int part >>> bit) &&& 1
    ]

    let private coversHost (address: string) (host: string) =
        match host.Split '/' with
        | [| range; length |] ->
            let range, address = bitsOf range, bitsOf address

            range.Length = address.Length
            && List.take (int length) range = List.take (int length) address
        | _ -> host = "*" || host = address

    let private coversName (name: string) (pattern: ResourcePattern) =
        if pattern.Pattern = PatternType.Prefixed then
            pattern.Name.Length <= name.Length
            && name[.. pattern.Name.Length - 1] = pattern.Name
        else
            pattern.Name = "*" || pattern.Name = name

    /// Returns the operations that an allowed operation includes.
    let private includedIn operation =
        match operation with
        | Operation.All -> Enum.GetValues<Operation>() |> List.ofArray
        | Operation.Read
        | Operation.Write
        | Operation.Delete
        | Operation.Alter -> [ operation; Operation.Describe ]
        | Operation.AlterConfigs -> [ operation; Operation.DescribeConfigs ]
        | _ -> [ operation ]

    /// Returns whether a user at an address may do this to the resource of a name.
    let allows (policy: AclPolicy) (acls: Acl list) (principal: string) address operation resourceType =
        let ofType = acls |> List.filter (fun acl -> acl.Resource.Type = resourceType)

        let ofRequester =
            ofType
            |> List.filter (fun acl ->
                (acl.Entry.Principal = principal || acl.Entry.Principal = "User:*")
                && coversHost address acl.Entry.Host)

        let allowed =
            ofRequester
            |> List.filter (fun acl ->
                acl.Entry.Permission = PermissionType.Allow
                && List.contains operation (includedIn acl.Entry.Operation))

        let denied =
            ofRequester
            |> List.filter (fun acl ->
                acl.Entry.Permission = PermissionType.Deny
                && (acl.Entry.Operation = operation || acl.Entry.Operation = Operation.All))

        fun (name: string) ->
            let about = List.exists (fun acl -> coversName name acl.Resource)

            policy.SuperUsers.Contains principal
            || (not (about denied)
                && (about allowed || (policy.AllowsWithoutAcl && not (about ofType))))

/// Users with addresses that meet the hosts of random permissions.
let requesters = [
    "User:eve", "10.0.0.7"
    "User:eve", "2001:db8::7"
    "User:anna", "10.0.0.4"
    "User:anna", "127.0.0.1"
    "User:root", "10.0.0.7"
]

let operations = Enum.GetValues<Operation>() |> List.ofArray

let pick (random: Random) (values: 'a list) = values[random.Next values.Length]

/// Creates a permission with a name, a user, a host and an operation that random requests often have.
let randomAcl (random: Random) =
    let pick values = pick random values

    {
        Resource =
            resource
                (pick [ ResourceType.Topic; ResourceType.Group ])
                (pick [ "a"; "ab"; "abc"; "b"; "*" ])
                (pick [ PatternType.Literal; PatternType.Literal; PatternType.Prefixed ])
        Entry =
            entry
                (pick [ "User:eve"; "User:anna"; "User:*" ])
                (pick [
                    "*"
                    "*"
                    "10.0.0.7"
                    "10.0.0.0/8"
                    "10.0.0.6/31"
                    "10.0.0.4/30"
                    "11.0.0.0/8"
                    "0.0.0.0/0"
                    "2001:db8::/32"
                    "2001:db8::7"
                ])
                (pick (Operation.All :: Operation.Describe :: operations))
                (pick [ PermissionType.Allow; PermissionType.Allow; PermissionType.Deny ])
    }

/// All names of up to four letters, and one that begins like a prefix of `*`. So there is a name beside any permission
/// above.
let private names =
    let letters = [ "a"; "b"; "c"; "d" ]

    let longer shorter =
        List.allPairs letters shorter |> List.map String.Concat

    let two = longer letters
    let three = longer two
    "*d" :: letters @ two @ three @ longer three

let private laws =
    testList "laws" [
        Check.property "the index judges as the model does, for one name and for some name"
        <| fun (seed: int) ->
            let random = Random seed
            let acls = List.init (random.Next 8) (fun _ -> randomAcl random)
            let policy = { policy with AllowsWithoutAcl = random.Next 3 = 0 }
            let index = AclIndex(policy, Array.ofList acls)

            for _ in 1..10 do
                let principal, address = pick random requesters

                let operation =
                    pick random (Operation.Describe :: Operation.DescribeConfigs :: operations)

                let resourceType =
                    pick random [ ResourceType.Topic; ResourceType.Group; ResourceType.TransactionalId ]

                let expected = Model.allows policy acls principal address operation resourceType
                let requester = from principal address

                // The model sees the ACLs of a group as the user's own.
                let inGroup =
                    let ofGroup (acl: Acl) =
                        if acl.Entry.Principal = principal && random.Next 2 = 0 then
                            { acl with Entry = { acl.Entry with Principal = "Group:ops" } }
                        else
                            acl

                    AclIndex(policy, List.map ofGroup acls |> Array.ofList)

                let views = [ index, [||]; index, [| "Group:ops" |]; inGroup, [| "Group:a"; "Group:ops" |] ]
                let asked = $"{operation} of {resourceType} by {principal} at {address}"

                for name in names do
                    for index, groups in views do
                        if index.Allows(requester, groups, operation, resourceType, name) <> expected name then
                            failtest $"{asked}, {name}: expected {expected name} by {acls}"

                for index, groups in views do
                    Expect.equal
                        (index.AllowsSome(requester, groups, operation, resourceType))
                        (List.exists expected names)
                        $"{asked}, some name"

        Check.property "a filter by the name of a resource finds the permissions that judge it"
        <| fun (seed: int) ->
            let acl = randomAcl (Random seed)

            let filter = {
                Type = ValueNone
                Name = ValueSome "ab"
                Pattern = ValueNone
                MatchesResource = true
                Principal = ValueNone
                Host = ValueNone
                Operation = ValueNone
                Permission = ValueNone
            }

            Expect.equal (Acl.matches filter acl) (Acl.covers "ab" acl.Resource) "passes"
            let exact = { filter with MatchesResource = false }
            Expect.equal (Acl.matches exact acl) (acl.Resource.Name = "ab") "passes by its name alone"
    ]

let private keeping =
    testCase "the catalog keeps ACLs, and gives back the same"
    <| fun () ->
        let acls = [|
            topicAcl "two words" PatternType.Prefixed Operation.Read PermissionType.Allow
            topicAcl "two words" PatternType.Literal Operation.All PermissionType.Deny
            {
                Resource = resource ResourceType.Cluster Acl.ClusterName PatternType.Literal
                Entry = entry "User:CN=eve, O=a 100%20 b" "no %20 host" Operation.TwoPhaseCommit PermissionType.Allow
            }
        |]

        let apply command state (acl: Acl) =
            let change = AlterSecurity(command (acl.Resource, [| acl.Entry |]), false)
            evolveCatalog state (Catalog.decide catalogSettings state change (at 5L)).Events

        let added = Array.fold (apply AddAcls) Catalog.initial acls
        Expect.equal (set (Security.acls added.Security)) (set acls) "added"
        let left = Array.fold (apply RemoveAcls) added acls[1..]
        Expect.equal (Security.acls left.Security) acls[..0] "removed"
        let none = Array.fold (apply RemoveAcls) left acls
        Expect.isTrue none.Security.Acls.IsEmpty "no pattern without an ACL"

let private inert =
    testCase "an ACL that would never match is found, although Kafka accepts it"
    <| fun () ->
        let usual = topicAcl "hr.pay" PatternType.Literal Operation.Read PermissionType.Deny
        let named name = { usual with Resource.Name = name }
        let prefix name = { named name with Resource.Pattern = PatternType.Prefixed }
        let group name = { named name with Resource.Type = ResourceType.Group }
        let user name = { usual with Entry.Principal = name }
        let host name = { usual with Entry.Host = name }

        for acl in
            List.map named [ "hr.*"; "hr.?"; "hr.+"; "hr.%"; "a,b"; " a"; "a b"; "^hr" ]
            @ List.map prefix [ "*"; "hr.*" ]
            @ List.map group [ "shop-*"; "shop " ]
            @ List.map user [
                "user:anna"
                "User:anna "
                "User: anna"
                "User:"
                "User:svc-*"
                "Group:*"
                "Role:a"
                "User:a,b"
                "User:User:a"
            ]
            @ List.map host [ "localhost"; "0.0.0.0"; "10.0.0.*"; "10.1"; " 10.0.0.1"; "::ffff:10.0.0.1" ] do
            Expect.isOk (Acl.validate acl) $"{acl.Resource.Name} {acl.Entry.Principal} {acl.Entry.Host}"
            Expect.isSome (Acl.findInert acl) $"{acl.Resource.Name} {acl.Entry.Principal} {acl.Entry.Host}"

        for acl in
            List.map named [ "*"; "hr.pay"; "google/type/date.proto"; "com.example.Outer$Inner" ]
            @ List.map prefix [ "hr."; ":.eu:ads." ]
            @ List.map group [ "*"; "my group, [1]" ]
            @ List.map user [
                "User:*"
                "Group:ops"
                "User:CN=*.example.com, O=A"
                "User:system:serviceaccount:a"
            ]
            @ List.map host [ "10.0.0.1"; "10.0.0.0/8"; "::1"; "0:0:0:0:0:0:0:1" ] do
            Expect.isNone (Acl.findInert acl) $"{acl.Resource.Name} {acl.Entry.Principal} {acl.Entry.Host}"

let tests = testList "permissions" [ judging; creating; inert; keeping; laws ]
