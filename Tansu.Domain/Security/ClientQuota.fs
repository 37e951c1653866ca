namespace Tansu.Domain

open System
open System.Collections.Generic
open System.Net

/// Quotas of clients, in the order of `ClientQuota.Names`.
type QuotaKind =
    /// Bytes per second in produce requests.
    | ProducerByteRate = 0
    /// Bytes per second in replies to fetches.
    | ConsumerByteRate = 1
    /// Share of one processor's time that requests may take, in percent.
    | RequestPercentage = 2
    /// Partitions that may be created or deleted per second.
    | ControllerMutationRate = 3
    /// Connections per second that an address may open.
    | ConnectionCreationRate = 4

/// The name in one part of a quota's entity.
type QuotaName =
    /// Every name that has no quota of its own.
    | DefaultName
    /// A single user, client id or address.
    | OneName of name: string

/// The clients to which a quota applies: those that have all the names that are set.
type QuotaEntity = {
    /// The user, without `User:`.
    User: QuotaName voption
    /// The client id.
    ClientId: QuotaName voption
    /// The address. Entities with an address have neither user nor client id.
    Ip: QuotaName voption
}

/// The quota that applies to a client. The clients that share it have the same user, the same client id, or both.
[<Struct>]
type QuotaShare = {
    /// The most that the clients may use per second.
    Limit: float
    /// Whether clients of other users have the limit for themselves.
    IsOfUser: bool
    /// Whether clients with other client ids have the limit for themselves.
    IsOfClientId: bool
}

/// A part of a filter for entities.
type QuotaFilter =
    /// Entities with exactly this name.
    | WithName of name: QuotaName
    /// Entities with any name.
    | WithAnyName

/// Kafka's client quotas (KIP-546, KIP-599, KIP-612): how they are named and checked.
[<RequireQualifiedAccess>]
module ClientQuota =
    /// The entity type of users.
    [<Literal>]
    let User = "user"

    /// The entity type of client ids.
    [<Literal>]
    let ClientId = "client-id"

    /// The entity type of addresses.
    [<Literal>]
    let Ip = "ip"

    /// Kafka's names of the quotas, in the order of `QuotaKind`.
    let Names = [|
        "producer_byte_rate"
        "consumer_byte_rate"
        "request_percentage"
        "controller_mutation_rate"
        "connection_creation_rate"
    |]

    /// The entity without any name, to which no quota can apply.
    let nobody = { User = ValueNone; ClientId = ValueNone; Ip = ValueNone }

    /// The name in one part of an entity.
    let nameOf (entity: QuotaEntity) entityType =
        match entityType with
        | User -> entity.User
        | ClientId -> entity.ClientId
        | Ip -> entity.Ip
        | _ -> ValueNone

    /// Makes an entity of its parts. An error says which part is wrong.
    let entityOf (parts: KeyValuePair<string, QuotaName>[]) =
        (Ok nobody, parts)
        ||> Array.fold (fun result (KeyValue(entityType, name)) ->
            result
            |> Result.bind (fun entity ->
                match entityType, name with
                | (User | ClientId | Ip), OneName "" -> Error $"Empty {entityType} not supported"
                | User, _ -> Ok { entity with User = ValueSome name }
                | ClientId, _ -> Ok { entity with ClientId = ValueSome name }
                | Ip, _ -> Ok { entity with Ip = ValueSome name }
                | _ -> Error $"Unhandled client quota entity type: {entityType}"))
        |> Result.bind (fun entity ->
            match entity.Ip with
            | _ when entity = nobody -> Error "Invalid empty client quota entity"
            | ValueSome _ when entity.User.IsSome || entity.ClientId.IsSome ->
                // Kafka's own text has the same slip.
                Error "Invalid quota entity combination, IP entity shouldnot be combined with User or ClientId"
            | ValueSome(OneName address) when not (fst (IPAddress.TryParse address)) ->
                Error $"{address} is not an IP address. Host names are not resolved."
            | _ -> Ok entity)

    let private whole name most typeName value =
        if value > most then
            Error $"Proposed value for {name} is too large for {typeName}."
        elif abs (value % 1.0) > 1e-6 then
            Error $"{name} cannot be a fractional value."
        else
            Ok()

    /// The quota with this name; -1 if there is none.
    let kindOf (name: string) =
        enum<QuotaKind>(Array.IndexOf(Names, name))

    /// Checks a new value of a quota. An error says what is wrong.
    let validate (entity: QuotaEntity) (name: string) (value: float) =
        match kindOf name with
        | kind when int kind < 0 || (kind = QuotaKind.ConnectionCreationRate) <> entity.Ip.IsSome ->
            Error $"Invalid configuration key {name}"
        | _ when not (Double.IsFinite value) -> Error $"Quota {name} must be a finite number"
        | _ when value <= 0.0 -> Error $"Quota {name} must be greater than 0"
        | QuotaKind.ProducerByteRate
        | QuotaKind.ConsumerByteRate -> whole name (float Int64.MaxValue) "a LONG" value
        | QuotaKind.ConnectionCreationRate -> whole name (float Int32.MaxValue) "an INT" value
        | _ -> Ok()

    /// Sets quotas by Kafka's names, and removes those without a value. An error says what is wrong.
    let change (entity: QuotaEntity) (changes: struct (string * float voption)[]) (quotas: Map<QuotaKind, float>) =
        let apply (struct (name, value)) (quotas: Map<QuotaKind, float>) =
            match value with
            | ValueNone -> Ok(quotas.Remove(kindOf name))
            | ValueSome value ->
                validate entity name value
                |> Result.map (fun () -> quotas.Add(kindOf name, value))

        (Ok quotas, changes)
        ||> Array.fold (fun result change -> Result.bind (apply change) result)

    let private types = [| User; ClientId; Ip |]

    /// The parts of an entity, by their types.
    let partsOf (entity: QuotaEntity) =
        types
        |> Array.choose (fun entityType ->
            match nameOf entity entityType with
            | ValueSome name -> Some(KeyValuePair(entityType, name))
            | ValueNone -> None)

    /// Quotas by Kafka's names, in the order of these.
    let named (quotas: Map<QuotaKind, float>) =
        [|
            for KeyValue(kind, limit) in quotas -> KeyValuePair(Names[int kind], limit)
        |]
        |> Array.sortBy _.Key

    /// Whether an entity fits a filter. A strict filter leaves out entities that have parts which it does not name.
    let matches (filter: KeyValuePair<string, QuotaFilter>[]) isStrict (entity: QuotaEntity) =
        let isNamed entityType =
            filter |> Array.exists (fun part -> part.Key = entityType)

        let fits (KeyValue(entityType, wanted)) =
            match wanted, nameOf entity entityType with
            | _, ValueNone -> false
            | WithAnyName, ValueSome _ -> true
            | WithName wanted, ValueSome name -> name = wanted

        Array.forall fits filter
        && (not isStrict
            || types
               |> Array.forall (fun entityType -> (nameOf entity entityType).IsNone || isNamed entityType))
