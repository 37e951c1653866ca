/// Detects ACLs under which no client could change ACLs again.
[<RequireQualifiedAccess>]
module Tansu.Domain.Lockout

[<Literal>]
let private Anonymous = "User:ANONYMOUS"

/// Whether some client may alter the cluster. Unless clients `canAuthenticate`, all of them are anonymous. Address
/// ranges are compared as text, so a denial of a wider range than the allowed one goes unnoticed.
let hasAdministrator (policy: AclPolicy) (canAuthenticate: bool) (state: SecurityState) =
    let entries = [|
        for pattern in [ PatternType.Literal; PatternType.Prefixed ] do
            yield! Security.entriesOf { Type = ResourceType.Cluster; Name = Acl.ClusterName; Pattern = pattern } state
    |]

    let grantsOf permission =
        set [
            for entry in entries do
                if entry.Permission = permission && Acl.isAbout Operation.Alter entry then
                    if canAuthenticate then
                        entry.Principal, entry.Host
                    elif entry.Principal = Anonymous || entry.Principal = Acl.Everybody then
                        Anonymous, entry.Host
        ]

    let denied = grantsOf PermissionType.Deny

    let isDenied (principal, host) =
        List.allPairs [ principal; Acl.Everybody ] [ host; Acl.Wildcard ]
        |> List.exists denied.Contains

    not policy.SuperUsers.IsEmpty
    || (policy.AllowsWithoutAcl && entries.Length = 0)
    || not (Set.forall isDenied (grantsOf PermissionType.Allow))

/// Returns the state that these commands would lead to.
let after (state: SecurityState) (commands: SecurityCommand[]) =
    let apply state command =
        Security.decide state command
        |> Result.defaultValue [||]
        |> Array.fold Security.evolve state

    Array.fold apply state commands
