/// Properties of the rules that move clients and records as brokers are added. Tests Clients/Balancing.fs.
module Tansu.PropertyTests.Domain.BalancingLaws

open System
open Expecto
open Tansu.Domain.Clients
open Tansu.Domain.Writers
open Tansu.PropertyTests

let private seconds (count: int) = TimeSpan.FromSeconds(float count)

/// Observes sets of brokers, each at its second.
let private after (changes: (int * int list) list) =
    (Balancing.unobserved (), changes)
    ||> List.fold (fun state (at, brokers) -> Balancing.observe (seconds at) (Array.ofList brokers) state)

/// The seconds from the last change until clients may be moved.
let private waitAfter (changes: (int * int list) list) =
    let last, state = fst (List.last changes), after changes

    Seq.initInfinite id
    |> Seq.find (fun waited -> Balancing.isSettled (seconds (last + waited)) state)

let private flapping (count: int) = [
    0, [ 1; 2 ]
    for flap in 1..count do
        20 * flap, [ 1; 2; 2 + flap ]
        20 * flap + 10, [ 1; 2 ]
]

let tests =
    testList "balancing" [
        testCase "each flap triples the wait for the next broker, until it is forgotten"
        <| fun () ->
            let waits = [ for count in 0..5 -> waitAfter (flapping count @ [ 200, [ 1; 2; 3 ] ]) ]
            Expect.equal waits [ 5; 15; 45; 135; 300; 300 ] "seconds"
            Expect.equal (waitAfter (flapping 5 @ [ 800, [ 1; 2; 3 ] ])) 5 "ten minutes later"

        testCase "a rolling restart is no flap, and brokers that come and go together are one"
        <| fun () ->
            let rolling = [ 0, [ 1; 2 ]; 10, [ 2 ]; 12, [ 1; 2 ]; 20, [ 1 ]; 22, [ 1; 2 ] ]
            Expect.equal (waitAfter rolling) 5 "after a rolling restart"
            let together = [ 0, [ 1 ]; 10, [ 1; 2; 3 ]; 40, [ 1; 2 ]; 41, [ 1 ]; 50, [ 1; 2; 3 ] ]
            Expect.equal (waitAfter together) 15 "after scaling out and in"

        Check.property "closing connections ends with no broker far above its share"
        <| fun (first: byte) (others: byte list) ->
            let counts = Array.ofList (List.map int (first :: List.truncate 11 others))
            let state = after [ 0, [ 1 .. counts.Length ] ]
            let share = float (Array.sum counts) / float counts.Length
            let mutable next = 0

            let excessOf at broker =
                Balancing.connectionsToClose (seconds at) counts[broker] (Array.removeAt broker counts) state

            Expect.equal (excessOf 4 0, excessOf 605 0) (0, 0) "only for ten minutes after the brokers have settled"

            for at in 5..300 do
                for broker in 0 .. counts.Length - 1 do
                    for _ in 1 .. excessOf at broker do
                        next <- (next + 1) % counts.Length
                        counts[broker] <- counts[broker] - 1
                        counts[next] <- counts[next] + 1

            Expect.isLessThanOrEqual (float (Array.max counts)) (max (1.25 * share) (share + 1.0)) "the busiest broker"

        testCase "a broker that proves distant moves clients after five seconds, and is neither a flap nor a departure"
        <| fun () ->
            let state =
                after [ 0, [ 1 ]; 100, [ 1; 2 ] ]
                |> Balancing.observeDistant (seconds 103) [ 2 ]

            let next = Balancing.observe (seconds 200) [| 1; 2; 3 |] state
            Expect.equal [ for at in [ 107; 108 ] -> Balancing.isSettled (seconds at) state ] [ false; true ] "settled"
            Expect.equal (Balancing.changes state, Balancing.departures state) (3, 0) "changes and departures"
            Expect.isTrue (Balancing.isSettled (seconds 205) next) "the wait for the next broker"

        testCase "near brokers that have flapped do not delay the return of clients from a distant one"
        <| fun () ->
            let state =
                after [ 0, [ 3 ]; 10, [ 1; 2; 3 ]; 100, [ 3 ]; 104, [ 1; 3 ] ]
                |> Balancing.observeDistant (seconds 104) [ 3 ]
                |> Balancing.observe (seconds 106) [| 1; 2; 3 |]

            Expect.isTrue (Balancing.isSettled (seconds 111) state) "five seconds after the last one"

        Check.property "the writer pushes no more bytes to many readers than to two"
        <| fun (readers: byte) (distance: byte) ->
            let pushed count =
                count * RecordShares.pushedBytes (enum<Distance>(int distance % 3)) count

            Expect.isLessThanOrEqual (pushed (int readers)) (2 * RecordShares.pushedBytes Distance.SameZone 1) "bytes"
    ]
