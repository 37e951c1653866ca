/// Client quotas: which one applies to a client, beside a plain reading of Kafka's order.
module Tansu.PropertyTests.Domain.Quotas

open System
open System.Collections.Generic
open System.Net
open Expecto
open Tansu.Domain
open Tansu.PropertyTests

let private names = [| "bob"; "till"; "<default>"; "a/b"; "ü%"; "*" |]

let private pick (random: Random) (items: 'Item[]) = items[random.Next items.Length]

let private randomPart random =
    match pick random [| 0; 1; 2; 2 |] with
    | 0 -> ValueNone
    | 1 -> ValueSome DefaultName
    | _ -> ValueSome(OneName(pick random names))

let rec private randomEntity random =
    let entity = { ClientQuota.nobody with User = randomPart random; ClientId = randomPart random }

    if entity = ClientQuota.nobody then
        randomEntity random
    else
        entity

let private byEntity quotas =
    (Map.empty, quotas)
    ||> List.fold (fun all (entity: QuotaEntity, kind: QuotaKind, limit: float) ->
        let known = Map.tryFind entity all |> Option.defaultValue Map.empty
        Map.add entity (Map.add kind limit known) all)

/// The documentation's list, from the most special entity to the most general one.
let private rank user clientId (entity: QuotaEntity) =
    match entity.User, entity.ClientId with
    | ValueSome(OneName u), ValueSome(OneName c) when u = user && c = clientId -> Some 1
    | ValueSome(OneName u), ValueSome DefaultName when u = user -> Some 2
    | ValueSome(OneName u), ValueNone when u = user -> Some 3
    | ValueSome DefaultName, ValueSome(OneName c) when c = clientId -> Some 4
    | ValueSome DefaultName, ValueSome DefaultName -> Some 5
    | ValueSome DefaultName, ValueNone -> Some 6
    | ValueNone, ValueSome(OneName c) when c = clientId -> Some 7
    | ValueNone, ValueSome DefaultName -> Some 8
    | _ -> None

let private kinds = [| QuotaKind.ProducerByteRate; QuotaKind.ConsumerByteRate |]

let private choosing =
    Check.property "the quota of a client is that of the first entity in Kafka's list"
    <| fun (seed: int) ->
        let random = Random seed

        let quotas =
            List.init (random.Next 12) (fun _ -> randomEntity random, pick random kinds, float (random.Next(1, 1000)))

        let user, clientId = pick random names, pick random names
        let index = QuotaIndex(byEntity quotas)

        for kind in kinds do
            let expected =
                quotas
                |> List.rev
                |> List.filter (fun (_, quota, _) -> quota = kind)
                |> List.choose (fun (entity, _, limit) ->
                    rank user clientId entity |> Option.map (fun rank -> rank, entity, limit))
                |> List.sortBy (fun (rank, _, _) -> rank)
                |> List.tryHead

            match index.Find(kind, user, clientId), expected with
            | ValueNone, None -> ()
            | ValueSome share, Some(_, entity, limit) ->
                Expect.equal share.Limit limit "limit"
                Expect.equal share.IsOfUser entity.User.IsSome "shared by the user's clients"
                Expect.equal share.IsOfClientId entity.ClientId.IsSome "shared by clients with this id"
            | share, expected -> failtest $"{share.IsSome} instead of {expected.IsSome}"

let private addresses =
    testCase "an address has its own quota, or that of all addresses"
    <| fun () ->
        let ofIp name limit =
            { ClientQuota.nobody with Ip = ValueSome name }, Map [ QuotaKind.ConnectionCreationRate, limit ]

        let index =
            QuotaIndex(
                Map [
                    ofIp DefaultName 5.0
                    ofIp (OneName "10.0.0.1") 7.0
                    ofIp (OneName "::ffff:10.0.0.2") 8.0
                ]
            )

        for address, limit in [ "10.0.0.1", 7.0; "10.0.0.2", 8.0; "10.0.0.3", 5.0; "::1", 5.0 ] do
            Expect.equal (index.FindOfAddress(IPAddress.Parse address)) (ValueSome limit) address

        Expect.isFalse index.HasQuotasOfClients "no client has one"
        Expect.equal (index.Find(QuotaKind.ProducerByteRate, "bob", "till")) ValueNone "no user has one"

let private filters =
    testCase "a strict filter leaves out entities with further parts"
    <| fun () ->
        let entity user clientId = { ClientQuota.nobody with User = user; ClientId = clientId }
        let bob = ValueSome(OneName "bob")
        let ofBob = [| KeyValuePair("user", WithName(OneName "bob")) |]

        for entity, matches, matchesStrictly in
            [
                entity bob ValueNone, true, true
                entity bob (ValueSome DefaultName), true, false
                entity (ValueSome DefaultName) ValueNone, false, false
                entity ValueNone bob, false, false
            ] do
            Expect.equal (ClientQuota.matches ofBob false entity) matches "matches"
            Expect.equal (ClientQuota.matches ofBob true entity) matchesStrictly "matches strictly"

let tests = testList "client quotas" [ choosing; addresses; filters ]
