/// The limits of connections and share sessions. Tests Clients/Admission.fs.
module Tansu.PropertyTests.Domain.AdmissionLaws

open System
open Expecto
open Tansu.Domain.Clients

/// Lets each user in turn ask for this many connections, and returns the number that each gets.
let private admitted limit userLimit (wishes: int list) =
    let connect total wish =
        let isRejected held =
            Admission.judge limit userLimit (total + held) held false false
            <> AdmissionOutcome.Admitted

        let held = [ 0..wish ] |> List.find (fun held -> held = wish || isRejected held)
        held, total + held

    fst (List.mapFold connect 0 wishes)

let private unlimited = Int32.MaxValue

let tests =
    testList "admission" [
        testCase "a sole user gets exactly the limit" (fun () ->
            for limit in 1..200 do
                Expect.equal (admitted limit unlimited [ 500 ]) [ limit ] $"a limit of {limit}")

        testCase "the reserve gives each user 16 places, and all users 64" (fun () ->
            let held = admitted 100 unlimited [ 90; 500; 3; 500; 500; 500; 500; 500 ]
            Expect.equal held [ 90; 16; 3; 16; 16; 16; 7; 0 ] "connections")

        testCase "the limit per user holds below the broker's limit, and in the reserve" (fun () ->
            Expect.equal (admitted 15 10 [ 50; 50; 50 ]) [ 10; 10; 10 ] "connections"
            Expect.equal (Admission.judge 15 10 15 10 false false) AdmissionOutcome.UserLimitReached "the reason")

        testCase "the tool takes its own places only at a limit, and before the reserve" (fun () ->
            for total, held, expected in
                [
                    99, 49, AdmissionOutcome.Admitted
                    99, 50, AdmissionOutcome.AdmittedAsTool
                    100, 0, AdmissionOutcome.AdmittedAsTool
                    164, 0, AdmissionOutcome.AdmittedAsTool
                ] do
                Expect.equal (Admission.judge 100 50 total held false true) expected $"{held} of {total}")

        testCase "a connection keeps the place in which it was accepted, unless its user is at the limit" (fun () ->
            Expect.equal (Admission.judge 100 50 164 49 true false) AdmissionOutcome.Admitted "below"
            Expect.equal (Admission.judge 100 50 164 50 true false) AdmissionOutcome.UserLimitReached "at the limit")

        testCase "a heavy newcomer fits whole, or not at all" (fun () ->
            let fits total held growth =
                Admission.fits 2000L 16 total held growth

            Expect.equal (fits 2000L 6L 250L, fits 2000L 6L 251L) (true, false) "the user's part of the reserve"
            Expect.equal (fits 3000L 0L 24L, fits 3000L 0L 25L) (true, false) "the end of the reserve")
    ]
