namespace Tansu.Domain

open System.Collections.Generic
open System.Net

/// Finds the quota that applies to a client. Immutable: a change of quotas makes a new index.
[<Sealed>]
type QuotaIndex(quotas: Map<QuotaEntity, Map<QuotaKind, float>>) =
    let limits =
        Array.init ClientQuota.Names.Length (fun _ -> Dictionary<QuotaEntity, float>())

    do
        for KeyValue(entity, ofEntity) in quotas do
            for KeyValue(kind, limit) in ofEntity do
                limits[int kind].Add(entity, limit)

    let ofClients = [|
        QuotaKind.ProducerByteRate
        QuotaKind.ConsumerByteRate
        QuotaKind.RequestPercentage
        QuotaKind.ControllerMutationRate
    |]

    let addresses = Dictionary<IPAddress, float>()

    do
        for KeyValue(entity, limit) in limits[int QuotaKind.ConnectionCreationRate] do
            match entity.Ip with
            | ValueSome(OneName text) ->
                match IPAddress.TryParse text with
                | true, NonNull address when address.IsIPv4MappedToIPv6 -> addresses[address.MapToIPv4()] <- limit
                | true, NonNull address -> addresses[address] <- limit
                | _ -> ()
            | _ -> ()

    /// The quotas of all entities that have some.
    member _.Quotas = quotas

    /// Whether any user or client id has a quota.
    member val HasQuotasOfClients = ofClients |> Array.exists (fun kind -> limits[int kind].Count > 0)

    /// Whether any address has a quota.
    member _.HasQuotasOfAddresses = limits[int QuotaKind.ConnectionCreationRate].Count > 0

    /// The quota of a client: that of the most specific entity, in Kafka's order. Entities with the user's name come
    /// first, then those with the default user, then those without a user. Within each, the client id comes before the
    /// default client id. An entity without a client id comes last.
    member _.Find(kind: QuotaKind, user: string, clientId: string) =
        let limits = limits[int kind]
        let user, clientId = ValueSome(OneName user), ValueSome(OneName clientId)
        let anyName = ValueSome DefaultName

        let find user clientId =
            match limits.TryGetValue { ClientQuota.nobody with User = user; ClientId = clientId } with
            | true, limit -> ValueSome { Limit = limit; IsOfUser = user.IsSome; IsOfClientId = clientId.IsSome }
            | _ -> ValueNone

        if limits.Count = 0 then
            ValueNone
        else
            find user clientId
            |> ValueOption.orElseWith (fun () -> find user anyName)
            |> ValueOption.orElseWith (fun () -> find user ValueNone)
            |> ValueOption.orElseWith (fun () -> find anyName clientId)
            |> ValueOption.orElseWith (fun () -> find anyName anyName)
            |> ValueOption.orElseWith (fun () -> find anyName ValueNone)
            |> ValueOption.orElseWith (fun () -> find ValueNone clientId)
            |> ValueOption.orElseWith (fun () -> find ValueNone anyName)

    /// The connections per second that an address may open; none if it has no quota.
    member _.FindOfAddress(address: IPAddress) =
        match addresses.TryGetValue address with
        | true, limit -> ValueSome limit
        | _ ->
            match
                limits[int QuotaKind.ConnectionCreationRate].TryGetValue {
                    ClientQuota.nobody with
                        Ip = ValueSome DefaultName
                }
            with
            | true, limit -> ValueSome limit
            | _ -> ValueNone
