/// The connections and sessions that give way at a limit. Tests Displacement.fs.
module Tansu.PropertyTests.Domain.Displacements

open Expecto
open Tansu.Domain.Clients

let private place (holder: string) ageMs silenceMs : Place<string> = {
    Item = holder
    HolderNames = holder.Split '/'
    PlaceWeight = 1L
    AgeMs = ageMs
    SilenceMs = silenceMs
}

/// Places that have been in use for an hour.
let private steady holder count silenceMs =
    List.replicate count (place holder 3_600_000L silenceMs)

/// Places that were used once.
let private idle holder count ageMs =
    List.replicate count (place holder ageMs (ageMs - 10L))

/// Places that were opened lately, and always have a request in flight.
let private busy holder count =
    List.replicate count (place holder 2000L 0L)

/// Lets a holder try to open 100 places. Returns the holders of those that give way, with their numbers.
let private losersAfter former (newcomer: Place<string>) (sharedNames: int) (places: Place<string> list) =
    let held = ResizeArray places

    [
        for _ in 1..100 do
            let all = Displacement.census (held.ToArray())

            for holder in Displacement.find former all newcomer.HolderNames sharedNames 1L 1L do
                held[held.FindIndex(fun one -> one.Item = holder)] <- newcomer
                holder
    ]
    |> List.countBy id

let private losers = losersAfter Map.empty

let private losersTo holder = losers (place holder 0L 0L) 0

let private suspectOf (places: Place<string> list) =
    let all = Displacement.census (Array.ofList places)
    (Displacement.suspect Map.empty all all).HolderName

let private remember nowMs places former =
    let all = Displacement.census (Array.ofList places)
    Displacement.remember nowMs all all former

let private leaks = [
    "idle producers", fun count -> idle "ads" count 30_000L
    "producers that refresh their metadata", fun count -> steady "ads" count 200_000L
    "busy consumers", busy "ads"
]

let tests =
    testList "displacement" [
        for name, leak in leaks do
            testCase $"a leak of {name} leaves a larger team alone, and is blamed" (fun () ->
                for silenceMs in [ 0L; 1000L; 50_000L ] do
                    let places = steady "shop" 45 silenceMs @ leak 19
                    Expect.isEmpty (losersTo "ads" places) "displaced by the leak"
                    Expect.equal (suspectOf places) "ads" "the cause")

            testCase $"a small team gets in beside a leak of {name}, at the cost of the leak" (fun () ->
                for places in [ leak 64; steady "shop" 45 1000L @ leak 19 ] do
                    let lost = losersTo "mail" places
                    Expect.equal (List.map fst lost) [ "ads" ] "the losers"
                    Expect.isGreaterThanOrEqual (snd lost.Head) 8 "an eighth")

        testCase "a large team takes the idle places of an earlier leak, up to half" (fun () ->
            Expect.equal (losersTo "shop" (idle "ads" 64 30_000L)) [ "ads", 32 ] "lost"
            let places = idle "ads" 19 30_000L @ busy "shop" 45
            Expect.isEmpty (losersTo "ads" places) "taken back"
            Expect.equal (suspectOf places) "ads" "the cause")

        testCase "a team that restarts beside a busy leak gets its places back, for ten minutes" (fun () ->
            for before, restartMs, regained in [ 20, 599_000L, 20; 45, 1000L, 32; 20, 600_000L, 8 ] do
                let former =
                    Map.empty
                    |> remember 0L (steady "shop" before 1000L @ busy "ads" (64 - before))
                    |> remember restartMs (busy "ads" 64)

                let lost = losersAfter former (place "shop" 0L 0L) 0 (busy "ads" 64)
                Expect.equal lost [ "ads", regained ] $"with {before} places {restartMs} ms ago")

        testCase "a restart does not make a team the suspect" (fun () ->
            let restarted = place "shop" 10L 0L :: steady "shop" 19 1000L @ busy "ads" 44

            let former =
                Map.empty
                |> remember 4_000_000L (steady "shop" 20 1000L @ busy "ads" 44)
                |> remember 4_060_000L restarted

            let lost = losersAfter former (place "mail" 0L 0L) 0 restarted
            Expect.equal lost [ "ads", 8 ] "lost")

        testCase "a larger team takes its places back from an idle leak" (fun () ->
            let former = remember 0L (steady "shop" 45 1000L @ idle "ads" 19 30_000L) Map.empty
            let places = steady "shop" 36 1000L @ idle "ads" 28 30_000L
            Expect.equal (losersAfter former (place "shop" 0L 0L) 0 places) [ "ads", 9 ] "lost")

        testCase "a leak stays the suspect if it is displaced, and if a team adds one place" (fun () ->
            let places = place "shop" 10L 0L :: steady "shop" 20 1000L @ busy "ads" 43

            let former =
                Map.empty
                |> remember 4_000_000L (steady "shop" 20 1000L @ busy "ads" 44)
                |> Displacement.displaced "ads"
                |> remember 4_060_000L places

            let all = Displacement.census (Array.ofList places)
            Expect.equal (Displacement.suspect former all all).HolderName "ads" "the cause")

        testCase "a leak that returns takes nothing from a smaller team that pauses" (fun () ->
            let former = remember 0L (steady "shop" 8 1000L @ busy "ads" 56) Map.empty
            let places = steady "shop" 24 70_000L @ busy "ads" 40
            Expect.isEmpty (losersAfter former (place "ads" 0L 0L) 0 places) "displaced")

        testCase "a team that reaches the limit with a few new pods is not the suspect" (fun () ->
            let deploying = List.replicate 5 (place "shop" 10L 0L) @ steady "shop" 19 1000L
            Expect.equal (suspectOf (deploying @ busy "ads" 40)) "ads" "the cause")

        testCase "a busy leak takes nothing from a smaller team that pauses" (fun () ->
            Expect.isEmpty (losersTo "ads" (steady "shop" 20 70_000L @ busy "ads" 44)) "displaced")

        testCase "a leak takes only an eighth from a team that uses all places" (fun () ->
            Expect.equal (losersTo "ads" (steady "shop" 64 1000L)) [ "shop", 8 ] "lost")

        testCase "clients that have just started keep their places" (fun () ->
            Expect.isEmpty (losersTo "ads" (idle "shop" 45 3000L @ busy "ads" 19)) "displaced")

        testCase "two idle holders are evened out, and then left alone" (fun () ->
            let places = idle "ads" 44 30_000L @ idle "shop" 20 30_000L
            Expect.equal (losers (place "shop" 30_000L 30_000L) 0 places) [ "ads", 12 ] "lost")

        testCase "holders within their share lose nothing" (fun () ->
            let places = [
                for team in 1..8 do
                    yield! idle $"team {team}" 8 30_000L
            ]

            Expect.isEmpty (losersTo "shop" places) "displaced")

        testCase "a newcomer displaces only within its shared names, and there by each further name" (fun () ->
            let places = idle "root/app/one" 32 30_000L @ busy "guest/app/one" 32
            let losersOf holder = losers (place holder 0L 0L) 1 places
            Expect.equal (losersOf "guest/other/one") [ "guest/app/one", 8 ] "another client id"
            Expect.equal (losersOf "guest/app/two") [ "guest/app/one", 8 ] "another address"
            Expect.isEmpty (losersOf "guest/app/one") "the same holder")

        testCase "a heavy newcomer displaces several places, or none" (fun () ->
            let all = Displacement.census (Array.ofList (busy "ads" 64))
            Expect.hasLength (Displacement.find Map.empty all [| "shop" |] 0 20L 15L) 15 "as many as it needs"
            Expect.isEmpty (Displacement.find Map.empty all [| "shop" |] 0 40L 40L) "it would overtake the loser")
    ]
