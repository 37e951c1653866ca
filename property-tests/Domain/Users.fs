/// The catalog's rules for users and quotas, which it decides on the state that it appends to.
module Tansu.PropertyTests.Domain.Users

open Expecto
open Tansu.Domain
open Tansu.PropertyTests.Domain.Given

let private decide state command =
    Catalog.decide catalogSettings state (AlterSecurity(command, false)) (at 5L)

let private after state command =
    evolveCatalog state (decide state command).Events

let private expectRefused refusal state command =
    Expect.equal (decide state command) { Events = [||]; Reply = ChangeJudged(ValueSome refusal) } "refused"

let private keys iterations = {
    Salt = [| 1uy |]
    StoredKey = [| 2uy |]
    ServerKey = [| 3uy |]
    Iterations = iterations
}

let private put user variant iterations =
    AlterCredential(user, variant, ValueSome(keys iterations))

let private delete user variant =
    AlterCredential(user, variant, ValueNone)

let tests =
    testList "users and quotas" [
        testCase "credentials are refused as Kafka refuses them"
        <| fun () ->
            for command, refusal in
                [
                    put "" ScramVariant.Sha256 4096, UnacceptableCredential "Username must not be empty"
                    put "a" (LanguagePrimitives.EnumOfValue 3y) 4096, UnknownScramMechanism
                    put "a" ScramVariant.Sha256 4095, UnacceptableCredential "Too few iterations"
                    put "a" ScramVariant.Sha512 16385, UnacceptableCredential "Too many iterations"
                    delete "a" ScramVariant.Sha256, CredentialNotFound
                ] do
                expectRefused refusal Catalog.initial command

        testCase "a credential is deleted once, and the user goes with the last one"
        <| fun () ->
            let both =
                [ put "a" ScramVariant.Sha256 4096; put "a" ScramVariant.Sha512 16384 ]
                |> List.fold after Catalog.initial

            Expect.equal both.Security.Users["a"].NewestVariant (ValueSome ScramVariant.Sha512) "the newest"
            let one = after both (delete "a" ScramVariant.Sha512)
            Expect.equal one.Security.Users["a"].Credentials (Map [ ScramVariant.Sha256, keys 4096 ]) "the other"
            expectRefused CredentialNotFound one (delete "a" ScramVariant.Sha512)
            Expect.isEmpty (after one (delete "a" ScramVariant.Sha256)).Security.Users "no user"

        testCase "another tool's change ends only a credential that Tansu has added with the same password"
        <| fun () ->
            let binary (number: byte) = { keys 4096 with Salt = Array.create 24 number }
            let text = { keys 4096 with Salt = Array.create 24 'a'B }

            for name, sha256, sha512, replacement, isEnded in
                [
                    "Kafka's tool rotates", binary 1uy, binary 1uy, ValueSome text, true
                    "franz-go rotates", binary 1uy, binary 1uy, ValueSome(binary 3uy), true
                    "Tansu's tool retries", binary 1uy, binary 1uy, ValueSome(binary 1uy), false
                    "a tool deletes", binary 1uy, binary 1uy, ValueNone, true
                    "Kafka's tool rotates for an older user", binary 1uy, binary 2uy, ValueSome text, true
                    "franz-go rotates one of its own two", binary 1uy, binary 2uy, ValueSome(binary 3uy), false
                    "franz-go deletes one of its own two", binary 1uy, binary 2uy, ValueNone, false
                    "two tools have set one each", binary 1uy, text, ValueSome text, false
                    "a script uses one salt for both", text, text, ValueSome text, false
                ] do
                let credentials = Map [ ScramVariant.Sha256, sha256; ScramVariant.Sha512, sha512 ]
                let user = { ScramUser.nobody with Credentials = credentials }
                let expected = if isEnded then ValueSome ScramVariant.Sha256 else ValueNone
                Expect.equal (ScramUser.leftover ScramVariant.Sha512 replacement user) expected name

        testCase "the first user and the decoy secret are stored once"
        <| fun () ->
            let first user iterations =
                CreateFirstUser(user, Map [ ScramVariant.Sha256, keys iterations ])

            let state =
                List.fold after Catalog.initial [ CreateDecoySecret [| 1uy |]; first "root" 4096 ]

            for again in [ first "root" 8192; first "anna" 4096; CreateDecoySecret [| 2uy |] ] do
                Expect.isEmpty (decide state again).Events "no event"

            Expect.equal state.Security.Users["root"].Credentials[ScramVariant.Sha256] (keys 4096) "the user"
            Expect.equal state.Security.DecoySecret [| 1uy |] "the secret"

        testCase "the quotas of an entity change together or not at all"
        <| fun () ->
            let bob = { ClientQuota.nobody with User = ValueSome(OneName "bob") }

            let alter changes =
                AlterQuotas(bob, [| for name, value in changes -> struct (name, value) |])

            let state = after Catalog.initial (alter [ "producer_byte_rate", ValueSome 5.0 ])
            Expect.equal state.Security.Quotas (Map [ bob, Map [ QuotaKind.ProducerByteRate, 5.0 ] ]) "set"

            alter [ "producer_byte_rate", ValueNone; "consumer_byte_rate", ValueSome 0.0 ]
            |> expectRefused (InvalidRequest "Quota consumer_byte_rate must be greater than 0") state

            let removed =
                after state (alter [ "producer_byte_rate", ValueNone; "unknown", ValueNone ])

            Expect.isEmpty removed.Security.Quotas "no entity without a quota"
    ]
