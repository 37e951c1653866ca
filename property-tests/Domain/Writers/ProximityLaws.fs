/// Properties of the rule that finds the brokers far from the store. Tests Writers/Proximity.fs.
module Tansu.PropertyTests.Domain.ProximityLaws

open System
open Expecto
open Tansu.Domain.Writers
open Tansu.PropertyTests

let private ms (count: int) = TimeSpan.FromMilliseconds(float count)

/// A peer after these round trips to it, with its own round trip to the store.
let private after (roundTrips: int list) (toStore: int) =
    let reported = { Unchecked.defaultof<PeerDistance> with ToStore = ms toStore; UpperToStore = ms toStore }

    roundTrips
    |> List.fold (fun peer took -> Proximity.sample (ms took) peer) reported

let private peer toPeer toStore =
    after (List.replicate Proximity.SamplesForDistance toPeer) toStore

/// Counts the distant verdicts among 2,000 brokers that are `fartherMs` farther from the store than their peer. Writes
/// take a log-normal time around 50 ms.
let private distantAmong (spread: float) (toPeerMs: int) (fartherMs: int) =
    let random = Random 1

    let series extraMs =
        Array.init Proximity.SeriesProbes (fun _ ->
            let radius = sqrt (-2.0 * log (1.0 - random.NextDouble()))
            let normal = radius * cos (2.0 * Math.PI * random.NextDouble())
            TimeSpan.FromMilliseconds(50.0 * exp (spread * normal)) + ms extraMs)

    List.init 2000 (fun _ ->
        let other = series 0
        let reported = { peer toPeerMs 0 with ToStore = Array.min other; UpperToStore = Proximity.upperOf other }
        Proximity.isDistant (Array.min (series fartherMs)) [| reported |])
    |> List.filter id
    |> List.length

let tests =
    testList "proximity" [
        Check.property "one quick round trip keeps a peer in the region, whatever the load and the store do"
        <| fun (before: uint16 list) (later: uint16 list) (own: uint16) (toStore: uint16) ->
            let measured =
                after (List.map int before @ [ 15 ] @ List.map int later) (int toStore)

            not (Proximity.isDistant (ms (int own)) [| measured |])

        Check.property "the broker with the quickest writes is never distant"
        <| fun (own: byte) (peers: (byte * byte)[]) ->
            let slower = [| for toPeer, more in peers -> peer (int toPeer) (int own + 1 + int more) |]
            not (Proximity.isDistant (ms (int own + 1)) slower)

        testCase "a broker is distant if most of the way to a peer is also its way to the store"
        <| fun () ->
            let verdicts = [
                for own in [ 0; 30; 70; 71; 110 ] -> Proximity.isDistant (ms own) [| peer 80 30 |]
            ]

            Expect.equal verdicts [ false; false; false; true; true ] "unknown, equal, halfway and beyond"

        testCase "the store's jitter moves no roles between equal regions, and hides no real distance"
        <| fun () ->
            for spread in [ 0.1; 0.3; 0.6; 1.0 ] do
                Expect.isLessThanOrEqual (distantAmong spread 20 0) 1 $"equal regions, with a spread of {spread}"

            Expect.isGreaterThan (distantAmong 0.3 80 80) 1980 "80 ms farther"

        testCase "a difference within the peer's spread is only a reason for more probes"
        <| fun () ->
            let peers = [| { peer 20 30 with UpperToStore = ms 60 } |]

            let verdicts = [
                for own in [ 40; 60; 61 ] -> Proximity.mayBeDistant (ms own) peers, Proximity.isDistant (ms own) peers
            ]

            Expect.equal verdicts [ false, false; true, false; true, true ] "equal, in doubt, and distant"

        testCase "two slow or failed probes do not widen the spread, and three failures void a series"
        <| fun () ->
            let uppers = [
                for times in [ 900 :: 800 :: [ 1..10 ]; [ 1..10 ]; [ 1..9 ] ] ->
                    Proximity.upperOf [| for time in times -> ms time |]
            ]

            Expect.equal uppers [ ms 10; ms 10; ms 0 ] "the tops of the spreads"

        testCase "a peer counts only with enough round trips and a report"
        <| fun () -> Expect.isFalse (Proximity.isDistant (ms 110) [| after [ 80; 80 ] 30; peer 80 0 |]) "distant"

        testCase "the brokers of a region decide alike"
        <| fun () ->
            Expect.isFalse (Proximity.isDistant (ms 500) [| peer 1 30; peer 80 110 |]) "a slow broker near the store"
            Expect.isTrue (Proximity.isDistant (ms 0) [| peer 1 110; peer 80 30 |]) "a new one far from it"

        testCase "only a distant peer that catches up outdates the own minimum"
        <| fun () ->
            let verdicts = [
                for now in [ 110; 100; 30 ] -> Proximity.hasCaughtUp (ms 30) (ms now) (peer 80 110)
            ]

            Expect.equal verdicts [ false; false; true ] "unchanged, a little quicker, and beside the store"
            Expect.isFalse (Proximity.hasCaughtUp (ms 30) (ms 30) (peer 80 0)) "a first report"

        testCase "a broker is idle only without clients and their recent commands"
        <| fun () ->
            let verdicts = [
                for isConnected, since in [ true, 60_000; false, 1000; false, 5000 ] ->
                    Proximity.isIdle isConnected (ms since)
            ]

            Expect.equal verdicts [ false; false; true ] "connected, just left, and gone"

        testCase "jitter starts no probes"
        <| fun () ->
            let changes = [ 30, 60; 2, 12; 0, 90; 30, 110; 810, 110 ]

            let verdicts = [
                for before, recent in changes -> Proximity.hasChanged (ms before) (ms recent)
            ]

            Expect.equal verdicts [ false; false; false; true; true ] "changed"
    ]
