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

/// Lets a newcomer exceed the limit.
let private exceed nowMs (holder: string) places overflow =
    Displacement.recent nowMs overflow
    |> Displacement.displace nowMs nowMs (Holdings.census (Array.ofList places)) (holder.Split '/') 0 1L 1L
    |> snd

let private firstBy holder places =
    exceed 0L holder places (Displacement.noOverflow ())

/// Lets a holder try to open 100 places. Returns the holders of those that give way, with their numbers.
let private losersAfter overflow (newcomer: Place<string>) (sharedNames: int) (places: Place<string> list) =
    let held, state = ResizeArray places, ref overflow

    [
        for _ in 1..100 do
            let all = Holdings.census (held.ToArray())

            let lost, next =
                Displacement.displace 0L 0L all newcomer.HolderNames sharedNames 1L 1L state.Value

            state.Value <- next

            for holder in lost do
                held[held.FindIndex(fun one -> one.Item = holder)] <- newcomer
                holder
    ]
    |> List.countBy id

let private losers newcomer sharedNames places =
    losersAfter (Displacement.noOverflow ()) newcomer sharedNames places

let private losersTo holder = losers (place holder 0L 0L) 0

let private reportedAfter overflow (places: Place<string> list) = [
    for holder in Displacement.toReport overflow (Holdings.census (Array.ofList places)) do
        holder |> Array.map _.HolderName |> String.concat "/"
]

let private suspectAfter overflow places =
    List.head (reportedAfter overflow places)

/// The likely cause after the leak has exceeded the limit.
let private suspectOf places =
    suspectAfter (firstBy "ads" places) places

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
                let losersOf places =
                    losersAfter (firstBy "ads" places) (place "mail" 0L 0L) 0 places

                Expect.equal (losersOf (leak 64)) [ "ads", 32 ] "of the leak alone"
                let lost = losersOf (steady "shop" 45 1000L @ leak 19)
                Expect.equal lost [ "ads", 9; "shop", 18 ] "of the leak while it is ahead, and then of the largest")

        testCase "a large team takes the idle places of an earlier leak, up to half" (fun () ->
            Expect.equal (losersTo "shop" (idle "ads" 64 30_000L)) [ "ads", 32 ] "lost"
            let places = idle "ads" 19 30_000L @ busy "shop" 45
            Expect.isEmpty (losersTo "ads" places) "taken back"
            Expect.equal (suspectOf places) "ads" "the cause")

        testCase "another team gets half of the places of a busy leak that has exceeded the limit" (fun () ->
            for before in [ 0; 12; 20 ] do
                let places = steady "shop" before 1000L @ busy "ads" (64 - before)
                let overflow = firstBy "ads" places
                let lost = losersAfter overflow (place "shop" 0L 0L) 0 places
                Expect.equal lost [ "ads", 32 - before ] $"with {before} places before"
                let even = List.replicate 31 (place "shop" 10L 0L) @ busy "ads" 33
                Expect.equal (suspectAfter overflow even) "ads" "the cause")

        testCase "a busy leak gives half even if a short job was the first to exceed the limit" (fun () ->
            for user, sharedNames in [ "", 0; "guest/", 1 ] do
                for ofJob in [ 0; 10 ] do
                    let leak count = steady $"{user}ads" count 0L
                    let first = firstBy $"{user}job" (leak (64 - ofJob) @ busy $"{user}job" ofJob)
                    let overflow = exceed 1000L $"{user}ads" (leak 64) first
                    let lost = losersAfter overflow (place $"{user}mail" 0L 0L) sharedNames (leak 64)
                    Expect.equal lost [ $"{user}ads", 32 ] $"after a job with {ofJob} places")

        testCase "a busy leak gives half even if a lasting client was the first to exceed the limit" (fun () ->
            let places = steady "shop" 10 0L @ busy "ads" 53 @ busy "mail" 1

            let overflow =
                firstBy "mail" (steady "shop" 10 0L @ busy "ads" 54)
                |> exceed 1000L "ads" places

            Expect.equal (losersAfter overflow (place "shop" 0L 0L) 0 places) [ "ads", 21 ] "lost")

        testCase "a leak without a large peer gives half even if another holder exceeds the limit first" (fun () ->
            for first, victim in [ "shop", "shop"; "audit", "shop"; "audit", "mail" ] do
                let places = steady "shop" 4 0L @ [ place first 10L 0L ] @ busy "ads" 59

                let overflow =
                    firstBy first (steady "shop" 4 0L @ busy "ads" 60) |> exceed 1000L "ads" places

                let held = places |> List.filter (fun one -> one.Item = victim) |> List.length
                let lost = losersAfter overflow (place victim 0L 0L) 0 places
                Expect.equal lost [ "ads", (59 - held) / 2 ] $"to {victim} after {first}")

        testCase "an old team that multiplies its clients gets half of the places of a later leak" (fun () ->
            for ofShop, oldOfAds in List.allPairs [ 8; 10; 16 ] [ 0; 2 ] do
                let shop = steady "shop" 2 0L @ List.replicate (ofShop - 2) (place "shop" 10L 0L)
                let old = List.replicate oldOfAds (place "ads" 7_200_000L 0L)
                let places = shop @ old @ busy "ads" (64 - ofShop - oldOfAds)
                let overflow = firstBy "shop" places |> exceed 1000L "ads" (places @ busy "ads" 1)
                Expect.equal (suspectAfter overflow places) "ads" "the cause"
                Expect.equal (losersAfter overflow (place "shop" 0L 0L) 0 places) [ "ads", 32 - ofShop ] "lost")

        testCase "a later leak gives half if it loses a client, and the team replaces its old ones" (fun () ->
            let started count =
                List.replicate count (place "shop" 10L 0L)

            let places = started 11 @ busy "ads" 53
            let first = firstBy "shop" (steady "shop" 4 0L @ started 6 @ busy "ads" 54)
            let overflow = exceed 1000L "ads" (started 9 @ busy "ads" 55) first
            Expect.equal (suspectAfter overflow places) "ads" "the cause"
            Expect.equal (losersAfter overflow (place "shop" 0L 0L) 0 places) [ "ads", 21 ] "lost")

        testCase "a leak with a few old clients is blamed, and takes nothing from a team that came later" (fun () ->
            let ads = List.replicate 2 (place "ads" 7_200_000L 0L) @ busy "ads" 18
            let places = ads @ steady "shop" 44 0L
            Expect.equal (suspectAfter (firstBy "ads" places) places) "ads" "the cause"
            Expect.isEmpty (losersTo "ads" places) "displaced")

        testCase "a team that was taken for the leak loses the blame at its share" (fun () ->
            let places = steady "ads" 52 0L @ busy "shop" 8 @ busy "mail" 4
            let first = firstBy "ads" (steady "ads" 52 0L @ busy "shop" 12)
            let overflow = exceed 1000L "ads" places first
            Expect.equal (suspectAfter overflow places) "ads" "the cause"
            Expect.equal (losersAfter overflow (place "mail" 0L 0L) 0 places) [ "ads", 24 ] "lost")

        testCase "a burst that has ended does not take the blame for a later leak" (fun () ->
            for ofShop, lost in [ 2, [ "ads", 31 ]; 20, [ "ads", 22 ]; 30, [ "ads", 12; "shop", 9 ] ] do
                let places = steady "shop" ofShop 0L @ busy "ads" (64 - ofShop)
                let overflow = firstBy "shop" (steady "shop" 64 0L) |> exceed 1000L "ads" places
                Expect.equal (suspectAfter overflow places) "ads" "the cause"
                Expect.equal (losersAfter overflow (place "mail" 0L 0L) 0 places) lost $"beside {ofShop} places")

        testCase "a leak without logins gives half to another client id or address" (fun () ->
            let places = busy "guest/app/one" 64

            for holder in [ "guest/other/one"; "guest/app/two" ] do
                let lost =
                    losersAfter (firstBy "guest/app/one" places) (place holder 0L 0L) 1 places

                Expect.equal lost [ "guest/app/one", 32 ] holder)

        testCase "a team that has paused takes back from a busy leak what a new user took" (fun () ->
            let overflow = firstBy "ads" (steady "shop" 20 70_000L @ busy "ads" 44)

            let places = steady "shop" 10 0L @ busy "mail" 10 @ busy "ads" 44
            Expect.equal (losersAfter overflow (place "shop" 0L 0L) 0 places) [ "ads", 17 ] "lost")

        testCase "an idle leak takes nothing from a larger team that exceeds the limit first" (fun () ->
            let places = busy "shop" 45 @ idle "ads" 19 30_000L
            Expect.isEmpty (losersAfter (firstBy "shop" places) (place "ads" 0L 0L) 0 places) "displaced")

        testCase "a slow leak takes nothing from a larger team that was deployed later" (fun () ->
            Expect.isEmpty (losersTo "ads" (steady "ads" 19 0L @ busy "shop" 45)) "displaced")

        testCase "a team that restarts beside a busy leak gets its places back, or half after a pause" (fun () ->
            for before, restartMs, regained in [ 20, 1000L, 32; 45, 1000L, 46; 45, 599_000L, 32 ] do
                let overflow =
                    firstBy "ads" (steady "shop" before 1000L @ busy "ads" (64 - before))
                    |> exceed restartMs "ads" (busy "ads" 64)

                let lost = losersAfter overflow (place "shop" 0L 0L) 0 (busy "ads" 64)
                Expect.equal lost [ "ads", regained ] $"with {before} places {restartMs} ms ago")

        testCase "claims are forgotten ten minutes after the limit was last exceeded" (fun () ->
            let first = firstBy "ads" (steady "shop" 45 1000L @ busy "ads" 19)
            Expect.equal (Displacement.recent 599_999L first) first "just before"
            Expect.equal (Displacement.recent 600_000L first) (Displacement.noOverflow ()) "after ten minutes"

            let again =
                exceed 300_000L "ads" (steady "shop" 45 1000L @ steady "ads" 19 0L) first

            Expect.equal (Displacement.recent 899_999L again).Claims first.Claims "after another rejection")

        testCase "a team that is mostly idle gets its places back if it restarts slowly" (fun () ->
            let first = firstBy "ads" (steady "shop" 24 70_000L @ busy "ads" 40)
            let places = idle "shop" 14 10_000L @ steady "ads" 50 0L
            let overflow = exceed 60_000L "shop" places first |> exceed 60_000L "ads" places
            Expect.equal (losersAfter overflow (place "shop" 10_000L 10_000L) 0 places) [ "ads", 10 ] "lost")

        testCase "a team that is mostly idle gets its places back if the leak is not the largest holder" (fun () ->
            let places mail =
                steady "shop" 34 0L @ idle "mail" mail 10_000L @ steady "ads" (30 - mail) 0L

            let overflow = firstBy "ads" (places 18) |> exceed 60_000L "mail" (places 10)
            let lost = losersAfter overflow (place "mail" 10_000L 10_000L) 0 (places 10)
            Expect.equal (List.sumBy snd lost) 8 "regained")

        testCase "a team with little traffic is not blamed for a larger busy leak, even if it adds clients" (fun () ->
            let overflow = firstBy "ads" (steady "shop" 16 70_000L @ busy "ads" 48)

            for ofShop in [ 16; 17; 18; 24 ] do
                let places = steady "shop" ofShop 70_000L @ busy "ads" (64 - ofShop)
                Expect.equal (suspectAfter overflow places) "ads" $"the cause beside {ofShop} places")

        testCase "a large pod that restarts gets back the places that a retrying leak took at once" (fun () ->
            let refilled = List.replicate 12 (place "ads" 3950L 0L)
            let places = steady "shop" 36 0L @ steady "ads" 16 0L @ refilled
            let first = firstBy "ads" (steady "shop" 48 0L @ steady "ads" 16 0L)
            let overflow = exceed 4000L "ads" places first
            let lost = losersAfter overflow (place "shop" 0L 0L) 0 places
            Expect.equal lost [ "ads", 13 ] "the pod's places, and one for a bootstrap")

        testCase "an idle leak is still reported if a larger team was rejected, and gets the blame" (fun () ->
            for shop, ads in [ "shop", "ads"; "guest/shop", "guest/ads"; "guest/app/one", "guest/app/two" ] do
                let places = steady shop 39 0L @ idle ads 25 30_000L
                Expect.equal (reportedAfter (firstBy shop places) places) [ shop; ads ] "the holders")

        testCase "the largest holder is reported beside the likely cause, but no small one" (fun () ->
            for ofShop, ofMail, expected in [ 36, 8, [ "ads"; "shop" ]; 7, 7, [ "ads" ] ] do
                let ads = idle "ads" (64 - ofShop - ofMail) 30_000L
                let places = steady "mail" ofMail 0L @ steady "shop" ofShop 0L @ ads
                Expect.equal (reportedAfter (firstBy "ads" places) places) expected "the holders")

        testCase "a team that is mostly idle takes back from a busy leak what it had, and no more" (fun () ->
            let overflow = firstBy "ads" (steady "shop" 20 70_000L @ busy "ads" 44)
            let places = steady "shop" 12 70_000L @ busy "ads" 52
            let lost = losersAfter overflow (place "shop" 3_600_000L 70_000L) 0 places
            Expect.equal lost [ "ads", 8 ] "lost")

        testCase "holders that have gone are no longer remembered as suspects" (fun () ->
            let leak overflow number =
                exceed 0L $"ads {number}" (busy $"ads {number}" 64) overflow

            let overflow = List.fold leak (Displacement.noOverflow ()) [ 1..1000 ]
            Expect.equal overflow.Asking.Count 1 "remembered holders")

        testCase "a larger team takes its places back from an idle leak" (fun () ->
            let overflow = firstBy "ads" (steady "shop" 45 1000L @ idle "ads" 19 30_000L)
            let places = steady "shop" 36 1000L @ idle "ads" 28 30_000L
            Expect.equal (losersAfter overflow (place "shop" 0L 0L) 0 places) [ "ads", 10 ] "with one for a bootstrap")

        testCase "a displaced leak takes no place back" (fun () ->
            let overflow = firstBy "ads" (steady "shop" 45 1000L @ busy "ads" 19)

            let places = steady "shop" 45 1000L @ busy "ads" 11 @ busy "mail" 8
            Expect.isEmpty (losersAfter overflow (place "ads" 0L 0L) 0 places) "displaced")

        testCase "a leak that returns takes nothing from a smaller team that pauses" (fun () ->
            for before in [ 8; 24 ] do
                let overflow = firstBy "ads" (steady "shop" before 1000L @ busy "ads" (64 - before))
                let places = steady "shop" 24 70_000L @ busy "ads" 36 @ busy "mail" 4
                Expect.isEmpty (losersAfter overflow (place "ads" 0L 0L) 0 places) "displaced")

        testCase "a rejected team is taken for the leak, and gives way first while it is ahead of a new user" (fun () ->
            let places = steady "ads" 44 0L @ busy "shop" 20
            let lost = losersAfter (firstBy "shop" places) (place "mail" 0L 0L) 0 places
            Expect.equal lost [ "shop", 10; "ads", 17 ] "lost")

        testCase "a rejected team gives a larger holder no more than it had, and one place for a bootstrap" (fun () ->
            let overflow = firstBy "shop" (steady "shop" 24 1000L @ busy "ads" 40)
            let places = steady "shop" 24 70_000L @ busy "ads" 36 @ busy "mail" 4
            Expect.equal (losersAfter overflow (place "ads" 0L 0L) 0 places) [ "shop", 5 ] "lost")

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
            let all = Holdings.census (Array.ofList (busy "ads" 64))

            let find growth needed =
                fst (Displacement.displace 0L 0L all [| "shop" |] 0 growth needed (Displacement.noOverflow ()))

            Expect.hasLength (find 20L 15L) 15 "as many as it needs"
            Expect.isEmpty (find 40L 40L) "it would overtake the loser")
    ]
