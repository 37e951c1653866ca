/// Clients that try passwords and names: they wait, learn nothing, and do not delay others.
module Tansu.PropertyTests.Host.GuessingTests

open System
open System.Net
open System.Security.Cryptography
open System.Text
open System.Text.RegularExpressions
open System.Threading
open System.Threading.Tasks
open Expecto
open Serilog
open Tansu.Codec
open Tansu.Domain
open Tansu.Broker.Login
open Tansu.PropertyTests
open Tansu.PropertyTests.Host.Fixture

let private sha256 = ScramMechanism.Sha256

let private queue =
    testCaseTask "PLAIN: a client that has logged in before does not wait behind wrong passwords" (fun () ->
        task {
            let checks = PasswordChecks(1, 3)
            use gone = new CancellationTokenSource()
            let keys = ScramKeys.Of(sha256, "secret")

            let check user (keys: ScramKeys) password =
                checks.CheckAsync(user, sha256, keys, password, gone.Token).AsTask()

            let! isRight = check "anna" keys "secret"
            Expect.equal isRight PasswordVerdict.Right "right"
            let guess () = string (Guid.NewGuid())
            let! first = check "anna" keys "old"
            Expect.equal first PasswordVerdict.Wrong "an old password"

            // Check with so many iterations that it takes a second or so.
            let slow = ScramKeys([| 1uy |], Array.zeroCreate 32, Array.zeroCreate 32, 5_000_000)
            let running = Task.Run<PasswordVerdict>(fun () -> check "bert" slow "guess")
            let mutable waiting = check "bert" keys (guess ())

            while waiting.IsCompleted && not running.IsCompleted do
                waiting <- check "bert" keys (guess ())

            let another = check "bert" keys (guess ())
            Expect.isFalse another.IsCompleted "the others wait"

            Expect.throwsT<CloseConnectionException>
                (fun () -> (check "bert" keys (guess ())).GetAwaiter().GetResult() |> ignore)
                "at most three wait"

            Expect.isFalse (check "carl" keys "secret").IsCompleted "another user may still wait"
            Expect.equal (check "anna" keys "old").Result PasswordVerdict.WrongAgain "a retry loop needs no check"
            let known = check "anna" keys "secret"
            Expect.isFalse running.IsCompleted "the slow check is under way"

            Expect.isTrue
                (known.IsCompletedSuccessfully && known.Result = PasswordVerdict.Right)
                "a known client does not wait"

            gone.Cancel()
            let! isRight = running
            Expect.equal isRight PasswordVerdict.Wrong "wrong"

            let! isOld =
                checks.CheckAsync("anna", sha256, ScramKeys.Of(sha256, "new"), "secret", CancellationToken.None)

            Expect.equal isOld PasswordVerdict.Wrong "an earlier password"
        })
    |> Tier.all

let private delays =
    testCase "each failed login of an address doubles the time until the answer, and a right one ends that"
    <| fun () ->
        let time = ManualTime()
        let delays = FailureDelays(TimeSpan.FromMilliseconds 100.0, time)

        let next (address: string) =
            delays.Next(IPAddress.Parse address).TotalMilliseconds

        Expect.equal
            [ for _ in 1..8 -> next "10.0.0.1" ]
            [ 100.0; 200.0; 400.0; 800.0; 1600.0; 3200.0; 5000.0; 5000.0 ]
            "doubled up to 5 seconds"

        Expect.equal (next "10.0.0.2") 100.0 "another address"
        delays.Forget(IPAddress.Parse "10.0.0.1")
        Expect.equal (next "10.0.0.1") 100.0 "after a right login"

        Expect.equal
            (next "2001:db8::1", next "2001:db8::2", next "2001:db8:0:1::1")
            (100.0, 200.0, 100.0)
            "IPv6 networks"

        time.Advance(TimeSpan.FromSeconds 61.0)
        Expect.equal (next "10.0.0.1") 200.0 "a minute later"
        time.Advance(TimeSpan.FromSeconds 121.0)
        Expect.equal (next "10.0.0.1") 100.0 "much later"

        for number in 1..30_000 do
            delays.Next(IPAddress(int64 number)) |> ignore

        Expect.equal (next "10.0.0.1") 100.0 "old failures give way to those of many other addresses"

        for floor in [ 0.0; 60_000.0 ] do
            let delays = FailureDelays(TimeSpan.FromMilliseconds floor, time)

            Expect.equal
                [ for _ in 1..3 -> (delays.Next IPAddress.Loopback).TotalMilliseconds ]
                [ floor; floor; floor ]
                "the setting is the least time"

let private decoys =
    testCase "an unknown user's salt looks like those of other users, and stays when somebody changes a password"
    <| fun () ->
        // The secret is fixed, because one in a hundred gives all 200 names the same model.
        let secret = Array.init 32 byte

        /// Users with salts as this tool makes them.
        let directory (users: (string * byte array) list) =
            let userWith (salt: byte array) = {
                ScramUser.nobody with
                    Credentials =
                        Map [
                            for mechanism in ScramMechanism.All ->
                                let salted = ReadOnlySpan(RandomNumberGenerator.GetBytes 32)
                                mechanism.Variant, ScramKeys.OfSalted(mechanism, salted, salt, 8192).Credential
                        ]
            }

            let users = Map [ for user, salt in users -> user, userWith salt ]

            let catalog = {
                Catalog.initial with
                    Security = { Security.initial with Users = users; DecoySecret = secret }
            }

            UserDirectory(fun () -> catalog)

        let kafkas = Encoding.UTF8.GetBytes "1p8nk3cgcs3cajeyq2k0ic0fkd"
        let random = RandomNumberGenerator.GetBytes 24
        let names = [ for number in 1..200 -> $"user{number}" ]

        let isKafkas (keys: ScramKeys) =
            Regex.IsMatch(Encoding.Latin1.GetString keys.Salt, @"^[0-9a-z]{15,26}\z")

        for mechanism in ScramMechanism.All do
            let salts (users: UserDirectory) = [
                for name in names -> Convert.ToHexString(users.Decoy(name, mechanism).Salt)
            ]

            let byKafka = directory [ "anna", kafkas ]
            let mixed = directory [ "anna", kafkas; "bert", random ]

            for name in names do
                let keys = byKafka.Decoy(name, mechanism)
                Expect.isTrue (isKafkas keys) "made by Kafka's tools"
                Expect.equal keys.Iterations 8192 "iterations"
                let isOurs = (directory [ "anna", random ]).Decoy(name, mechanism).Salt.Length = 24
                Expect.isTrue isOurs "random bytes"

            let count =
                names
                |> List.filter (fun name -> isKafkas (mixed.Decoy(name, mechanism)))
                |> List.length

            Expect.isTrue (count > 0 && count < names.Length) $"both forms, {count}"
            Expect.equal (salts (directory [ "anna", kafkas ])) (salts byKafka) "other keys, or another broker"
            Expect.equal (List.distinct (salts byKafka)).Length names.Length "each name has its own"

let tests = testList "guessing" [ queue; delays; decoys ]
