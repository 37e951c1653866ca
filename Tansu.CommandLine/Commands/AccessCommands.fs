/// Declares `tansu user`, `tansu acl` and `tansu quota`.
module internal Tansu.CommandLine.AccessCommands

open System.Text.RegularExpressions

let users = [
    command "user create" "Create a user for SASL authentication (SCRAM and PLAIN), or change a user's password." {
        let! users = argument "name" "The user."
        and! file = flag "--password-file" "path" "The file with the password. [default: standard input]"
        return OnUsers(CreateUser(theOnly "user" users, orNull file))
    }
    command "user list" "List the users that have SCRAM credentials." { return OnUsers ListUsers }
    command "user delete" "Delete users." {
        let! users = argument "name" "The user to delete; may be repeated."
        return OnUsers(DeleteUsers(named "user" users))
    }
    |> irreversible
]

let private operations = [
    "all"
    "read"
    "write"
    "create"
    "delete"
    "alter"
    "describe"
    "cluster-action"
    "describe-configs"
    "alter-configs"
    "idempotent-write"
]

let private operation (text: string) =
    (oneOf "name" operations).Read(defaultArg (findLoosely operations text) text)

let private principal (user: string) =
    if Regex.IsMatch(user, @"^[A-Za-z]+:") then
        user
    else
        "User:" + user

/// The flags that choose ACLs. `tansu acl list` has only those for users and resources.
let private choice (users: Flags<string array>) (hasGrants: bool) : Flags<AclChoice> =
    flags {
        let! users = users
        and! topics = flag "--topic" "name" "The topic, or '*' for all; may be repeated."
        and! groups = flag "--group" "name" "The consumer group, or '*' for all; may be repeated."
        and! ids = flag "--transactional-id" "name" "The transactional id, or '*' for all; may be repeated."
        and! cluster = switch "--cluster" "The cluster resource."
        and! producer =
            switch "--producer" "The ACLs that a producer needs on the topics and the transactional id."
            |> onlyIf hasGrants
        and! consumer =
            switch "--consumer" "The ACLs that a consumer needs on the topics and the group."
            |> onlyIf hasGrants
        and! given =
            flag "--operation" "name"
            <| "An operation, such as read, write, describe or all; accepts a comma-separated list."
            |> onlyIf hasGrants
        and! prefixed =
            switch "--prefixed" "Treat the resource names as prefixes (pattern type PREFIXED)."
            |> onlyIf hasGrants
        and! deny =
            switch "--deny" "Deny instead of allow. A deny ACL overrides every allow ACL."
            |> onlyIf hasGrants
        and! hosts =
            flag "--host" "address" "The IP address of the clients, or a range such as 10.0.0.0/8. [default: all]"
            |> onlyIf hasGrants
        let given = Array.map (valued given.Name operation) (words given)

        let grants kind (names: string array) forProducers forConsumers : AclGrant array =
            let wanted = [
                yield! given
                if producer.IsGiven then
                    yield! forProducers
                if consumer.IsGiven then
                    yield! forConsumers
                if given.Length = 0 && not (producer.IsGiven || consumer.IsGiven) then
                    "any"
            ]

            [|
                for name in names do
                    for operation in List.distinct wanted -> { Kind = kind; Name = name; Operation = operation }
            |]

        if consumer.IsGiven && not (topics.IsGiven && groups.IsGiven) then
            refuse "--consumer needs a --topic and a --group"

        if producer.IsGiven && not topics.IsGiven then
            refuse "--producer needs a --topic"

        return {
            Principals = Array.distinct (Array.map principal users)
            Grants =
                Array.concat [
                    grants "topic" topics.All [ "write"; "describe"; "create" ] [ "read"; "describe" ]
                    grants "group" groups.All [] [ "read" ]
                    grants "transactional-id" ids.All [ "write"; "describe" ] []
                    grants "cluster" [| for _ in cluster.All -> "kafka-cluster" |] [] []
                ]
            Hosts = hosts.All
            IsPrefixed = prefixed.IsGiven
            IsDenied = deny.IsGiven
        }
    }

let acls = [
    command "acl create" "Create ACLs that allow or deny operations on resources." {
        let! wanted = choice (argument "user" "The principal, or '*' for all users; may be repeated.") true

        if wanted.Principals.Length = 0 then
            refuse "no user specified"

        if wanted.Grants.Length = 0 then
            refuse "no resource specified: use --topic, --group, --transactional-id or --cluster"

        if wanted.Grants |> Array.exists (fun grant -> grant.Operation = "any") then
            refuse "no operation specified: use --producer, --consumer or --operation"

        return OnAcls(CreateAcls wanted)
    }
    command "acl list" "List ACLs." {
        let! wanted = choice (optionalArgument "user" "Only the ACLs of this principal; may be repeated.") false
        return OnAcls(ListAcls wanted)
    }
    command "acl delete" "Delete the ACLs that match all given arguments." {
        let! wanted = choice (optionalArgument "user" "The principal; may be repeated.") true

        if wanted.Principals.Length = 0 && wanted.Grants.Length = 0 then
            refuse "specify a user, a topic, a group, a transactional id or --cluster"

        return OnAcls(DeleteAcls wanted)
    }
    |> irreversible
]

let private entity: Flags<QuotaPart array> =
    flags {
        let! user = flag "--user" "name" "The user; 'default' means each user without quotas of its own."
        and! client =
            flag "--client-id" "name" "The client id, or 'default'. With --user, that user's clients with this id."
        and! ip = flag "--ip" "address" "The client IP address, or 'default'."

        return [|
            for kind, name in [ "user", user.One; "client-id", client.One; "ip", ip.One ] do
                match name with
                | Some "default" -> { EntityType = kind; EntityName = null }
                | Some name -> { EntityType = kind; EntityName = name }
                | None -> ()
        |]
    }

let private owner (entity: QuotaPart array) =
    match entity with
    | [||] -> refuse "--user, --client-id or --ip is required"
    | parts -> parts

// The broker judges the name, since a newer one may have more quotas.
let private limit (text: string) : QuotaLimit =
    match text.Split '=' with
    | [| name; value |] when name <> "" ->
        match Units.quotaValue name value with
        | Some number -> { QuotaName = name; Limit = number }
        | None ->
            refuse $"{name}: '{value}' is not allowed: expected a number above 0, or for bytes a size such as 10MB"
    | _ -> refuse $"'{text}' is not allowed: expected name=value, such as producer_byte_rate=10MB"

let quotas = [
    command "quota set" "Set quotas of a user, a client id or an address." {
        let! limits =
            argument "name=value"
            <| "A quota, such as producer_byte_rate=10MB. The others are consumer_byte_rate, request_percentage, \
                controller_mutation_rate, and with --ip connection_creation_rate; may be repeated."
        and! entity = entity
        return OnQuotas(SetQuotas(owner entity, named "quota" limits |> Array.map limit))
    }
    command "quota list" "List all client quotas, or those of a user, a client id or an address." {
        let! entity = entity
        return OnQuotas(ListQuotas entity)
    }
    command "quota delete" "Delete quotas of a user, a client id or an address." {
        let! names = optionalArgument "name" "The quota to delete; may be repeated. [default: all]"
        and! entity = entity
        return OnQuotas(DeleteQuotas(owner entity, Array.distinct names))
    }
]
