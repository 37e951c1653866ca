/// The invariants of a pair. They use the facts in the stores and the operator's past, and never ask the rules.
module Tansu.PropertyTests.Domain.Standby.Promises

open Tansu.Domain
open Tansu.PropertyTests.Domain.Standby.Stores
open Tansu.PropertyTests.Domain.Standby.Drivers
open Tansu.PropertyTests.Domain.Standby.Worlds

let private lacksAny (facts: Fact list) (store: Store) =
    facts |> List.exists (fun fact -> not (List.contains fact store.Facts))

let private promotionsOf (store: Store) =
    List.filter (fun (fact: Fact) -> fact.IsPromoted) store.Metadata.Facts

/// Whether production consists of A and B, and neither has lost anything that the pair needs.
let private isIntact (past: GroundTruth) =
    not (past.IsRewound || past.IsOriginalLost)

let private ofChange (world: World) (author: Process) (place: Place) (before: Store) (after: Store) = [
    let becomes role =
        before.Role <> role && after.Role = role

    if lacksAny before.Facts after then
        "a store is overwritten"

    if
        author.Flags.First = Place.C
        && place <> Place.C
        && world.Past.Detached <> Some place
        && not world.Past.IsOriginalLost
    then
        "a process of the copy writes to production"

    if
        becomes StoreRole.Fenced
        && not (lacksAny world.Past.Promotions before || world.Past.IsOriginalLost)
    then
        "a store is fenced without a later promotion"

    if becomes StoreRole.Open && before.Role = StoreRole.Following then
        match world.View.At(snd after.Metadata.Other) with
        | Some old when
            old.Role = StoreRole.Closed
            && (old.Shard.Role = StoreRole.Open || lacksAny old.Facts after)
            ->
            "a switchover loses records"
        | _ -> ()
]

/// Checks the effects of a broker or a command.
let ofEvent rules (before: World) (event: Event) (after: World) = [
    match event with
    | Steps index
    | ClientWrites(index, _) ->
        let author = before.Processes[index]

        for place in Place.C :: production do
            match before.View.At place, after.View.At place with
            | Some one, Some other when not (obj.ReferenceEquals(one, other)) ->
                yield! ofChange before author place one other
            | _ -> ()

        if author.Phase.IsStarting && author.Stale.IsEmpty then
            match nextStep rules before author, nextStep rules after after.Processes[index] with
            | Some(CreateCluster _, _), _ when List.exists (before.View.At >> Option.isSome) production ->
                "an empty cluster replaces an existing one"
            | Some(_, Serving _), Some(_, Fencing _) -> "a broker leaves the store that it has just chosen"
            | _ -> ()
    | _ -> ()
]

/// Whether the records after the common ancestor are exactly those that the other store lacks.
let private countsLosses (own: Log) (other: Log) =
    let forkMs =
        Lineages.commonAncestor own.Lineage other.Lineage
        |> ValueOption.fold (fun _ -> _.AtMs) 0L

    own.Facts
    |> List.forall (function
        | Acknowledged(_, timeMs) as fact -> (timeMs <= forkMs) = List.contains fact other.Facts
        | Promoted _ -> true)

let ofState (world: World) = [
    let stores = List.choose world.View.At production
    let opened = stores |> List.filter _.IsOpen

    match stores with
    | [ one; other ] when not (countsLosses one.Shard other.Shard && countsLosses other.Shard one.Shard) ->
        "losses are miscounted"
    | _ -> ()

    if isIntact world.Past then
        if opened.Length = 2 && promotionsOf opened[0] = promotionsOf opened[1] then
            "two stores are open without a promotion"

        if
            world.Past.Promotions.IsEmpty
            && world.Past.Detached.IsNone
            && List.exists (lacksAny world.Past.Acknowledgements) opened
        then
            "an acknowledged record is lost without a promotion"
]

/// Checks a state in which all stores are reachable and no process has anything to do.
let atRest (world: World) = [
    let stores = List.choose world.View.At production

    let awaitsOperator =
        stores |> List.exists (fun store -> store.Role = StoreRole.Promoting)

    if
        isIntact world.Past
        && world.Past.Detached.IsNone
        && world.Past.Promotions.Length <= 1
        && not awaitsOperator
    then
        match world.Processes.Head.Phase with
        | Serving(place, _, _) ->
            let own = (world.View.At place).Value

            match world.View.At(opposite place) with
            | Some other when other.IsOpen || lacksAny (promotionsOf other) own -> "a broker misses a promotion"
            | Some other when other.HasCut && not (lacksAny own.Facts other) -> ()
            | Some other when other.HasCut && lacksAny (promotionsOf own) other -> ()
            | _ -> "the standby never catches up"
        | _ -> "the cluster stays down"
]
