/// Teams are deployed beside a leak, and their rejected and displaced clients reconnect. Tests Displacement.fs.
module Tansu.PropertyTests.Domain.LeakStories

open System
open System.Collections.Generic
open Expecto
open Tansu.Domain.Clients

let private limit = 64

/// The holder that leaks.
let private leak = "ads"

/// Chooses the connection that gives way to a holder at a time. Connections are their holders and opening times.
type private Rule = int64 -> (string * int64)[] -> string -> (string * int64) option

/// The baseline that no team may fall below: the largest holder gives way.
let private evenOut: Rule =
    fun _ held holder ->
        let counts = Array.countBy fst held
        let largest, most = Array.maxBy snd counts

        if most > max (limit / 8) (1 + defaultArg ((Map counts).TryFind holder) 0) then
            Some(Array.findBack (fst >> (=) largest) held)
        else
            None

let private displacement (isIdle: bool) : Rule =
    let overflow = ref (Displacement.noOverflow ())

    fun nowMs held holder ->
        let placeOf (owner, openedMs) = {
            Item = owner, openedMs
            HolderNames = [| owner |]
            PlaceWeight = 1L
            AgeMs = nowMs - openedMs
            SilenceMs = if isIdle && owner = leak then nowMs - openedMs else 0L
        }

        let all = Holdings.census (Array.map placeOf held)

        let lost, next =
            Displacement.displace nowMs nowMs all [| holder |] 0 1L 1L overflow.Value

        overflow.Value <- next
        Array.tryHead lost

/// Each step sets the number of a holder's clients. Returns the connections of all holders after each step.
let private run (rule: Rule) (seed: int) (steps: (string * int) list) =
    let random, held, wanted =
        Random seed, ResizeArray<string * int64>(), Dictionary<string, int>()

    let nowMs = ref 0L

    let countOf holder =
        held.FindAll(fun (owner, _) -> owner = holder).Count

    let connect holder =
        nowMs.Value <- nowMs.Value + 20L

        let isAdmitted =
            countOf holder < wanted[holder]
            && (held.Count < limit
                || rule nowMs.Value (held.ToArray()) holder |> Option.exists held.Remove)

        if isAdmitted then
            held.Add((holder, nowMs.Value))

        isAdmitted

    // Ends after three rounds without a change, of which the last follows a pause.
    let rec settle rounds calmRounds =
        if rounds > 400 then
            failtest $"holders keep displacing each other in %A{steps}"

        nowMs.Value <- nowMs.Value + (if calmRounds = 2 then 6000L else 0L)
        let holders = Array.ofSeq wanted.Keys
        random.Shuffle holders

        if calmRounds < 3 then
            settle
                (rounds + 1)
                (if Array.map connect holders |> Array.contains true then
                     0
                 else
                     calmRounds + 1)

    [
        for holder, clients in steps do
            wanted[holder] <- clients

            while countOf holder > clients do
                held.RemoveAt(held.FindIndex(fun (owner, _) -> owner = holder))

            settle 0 0
            Map(Seq.countBy fst held)
    ]

let private restart team clients = [ team, 0; team, clients ]

let private rollingRestart team clients =
    List.replicate (clients / 2) [ team, clients - 2; team, clients ] |> List.concat

/// Three teams that fit the limit start, stop, restart and have bursts. The leak keeps growing, also after a restart,
/// and may or may not reach the limit before them.
let private randomStory (seed: int) =
    let random, running = Random seed, HashSet<string>()
    let total = random.Next(20, 61)
    let shop = random.Next(4, total - 7)
    let mail = random.Next(4, total - shop - 3)
    let teams = [| "shop", shop; "mail", mail; "audit", total - shop - mail |]

    let first =
        teams |> Array.filter (fun (team, _) -> random.Next 3 > 0 && running.Add team)

    let leaked = ref (max 1 (limit - Array.sumBy snd first + random.Next(-24, 40)))

    [
        yield! first
        leak, leaked.Value

        for _ in 1..4 do
            let team, clients = teams[random.Next 3]

            match running.Add team, random.Next 5 with
            | true, _ -> team, clients
            | _, 0 when running.Remove team -> team, 0
            | _, 1 -> yield! restart team clients
            | _, 2 -> yield! [ team, limit; team, clients ]
            | _, 3 ->
                leaked.Value <- random.Next(1, leaked.Value + 1)
                yield! restart leak leaked.Value
            | _ -> yield! rollingRestart team clients

            leaked.Value <- leaked.Value + random.Next(2, 8)
            leak, leaked.Value
    ]

let private neverWorse isIdle seed =
    let steps = randomStory seed

    for (holder, clients), baseline, actual in
        List.zip3 steps (run evenOut seed steps) (run (displacement isIdle) seed steps) do
        // A leak cannot be told from a healthy team until it grows again, or from a small one within its share.
        if holder = leak && clients > limit / 8 + 1 then
            for KeyValue(team, connections) in baseline.Remove leak do
                // Equal holders share an odd place by chance.
                if actual[team] < connections - 1 then
                    failtest $"{team} has {actual[team]} connections instead of {connections} in %A{steps}"

/// Names, steps, and the connections that teams must have at the end.
let private stories isIdle = [
    "a small team comes", [ "shop", 45; leak, 40; "mail", 8 ], [ "shop", 45; "mail", 8 ]

    "a team adds a client while a restarted leak grows back",
    [ leak, 56; "shop", 44 ]
    @ restart leak 20
    @ [ "shop", 45; "shop", 44; leak, 54 ],
    [ "shop", 32 ]

    "the leak is restarted after a team with over half of the limit has met it",
    [ leak, 56; "shop", 44 ] @ restart leak 54,
    [ "shop", 32 ]

    "the leak grows into the places of a team that restarts",
    [ leak, 44; "shop", 21; "shop", 0; leak, 64; "shop", 28 ],
    [ "shop", 28 ]

    "the leak is restarted after a team has met the limit", [ leak, 46; "shop", 28 ] @ restart leak 44, [ "shop", 28 ]

    "a team has a burst before the leak, and a new user comes",
    [ "shop", 68; "shop", 24; leak, 38; "mail", 8 ],
    [ "shop", 24; "mail", 8 ]

    "a smaller team restarts",
    [ "shop", 36; "mail", 18; leak, 30 ] @ restart "mail" 18,
    [ "shop", (if isIdle then 36 else 23); "mail", 18 ]

    "a short job runs, and a smaller team restarts",
    [ "shop", 32; "mail", 18; leak, 30; "audit", 4; "audit", 0 ] @ restart "mail" 18,
    [ "shop", (if isIdle then 32 else 23); "mail", 18 ]

    "a larger team restarts, and a new user comes",
    [ "shop", 45; leak, 80 ] @ restart "shop" 45 @ [ "mail", 8 ],
    [ "shop", (if isIdle then 32 else 28); "mail", 8 ]

    "a larger team restarts its clients in turn", [ "shop", 45; leak, 40 ] @ rollingRestart "shop" 45, [ "shop", 45 ]

    "a client of a larger team bootstraps", [ "shop", 45; leak, 40; "shop", 46; "shop", 45 ], [ "shop", 45 ]

    "a new user needs more than an eighth", [ "shop", 36; leak, 40; "mail", 18 ], [ "shop", 36; "mail", 18 ]

    "a team meets the limit before the leak does", [ leak, 46; "shop", 28; leak, 48 ], [ "shop", 28 ]

    "a team comes when the leak has almost all places", [ leak, 60; "shop", 28 ], [ "shop", 28 ]
]

let tests =
    testList "displacement over time" [
        for kind, isIdle in [ "a busy", false; "an idle", true ] do
            for name, steps, expected in stories isIdle do
                testCase $"beside {kind} leak, {name}" (fun () ->
                    let held = List.last (run (displacement isIdle) 1 steps)

                    Expect.equal (held.Remove leak) (Map expected) "the teams' connections")

            testCase $"beside {kind} leak that grows, no team has less than if all were evened out" (fun () ->
                List.iter (neverWorse isIdle) [ 1..500 ])
    ]
