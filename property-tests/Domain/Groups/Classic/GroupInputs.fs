/// The subscriptions and assignments of classic consumers, and the configurations of groups. Tests ConsumerProtocol.fs
/// and GroupConfig.fs.
module Tansu.PropertyTests.Domain.GroupInputs

open System
open Expecto
open Tansu.Domain

let private hex (text: string) =
    Convert.FromHexString(text.Replace(" ", ""))

/// The partitions 2 and 3 of `t`.
let private partitions = "00000001 0001 74 00000002 00000002 00000003"

let private deadLetters = "errors.deadletterqueue.topic.name"

let tests =
    testList "the inputs of groups" [
        testCase "a subscription has partitions from version 1 and a rack from version 3, and is read only whole"
        <| fun () ->
            let owned = [| "t", [| 2; 3 |] |]

            for version, rest, expectedOwned, rackId in
                [
                    0, "", [||], null
                    1, partitions, owned, null
                    2, $"{partitions} 00000009", owned, null
                    3, $"{partitions} 00000009 ffff", owned, null
                    3, $"{partitions} 00000009 0000", owned, null
                    3, $"{partitions} 00000009 0001 72", owned, "r"
                    4, $"{partitions} 00000009 0002 7273", owned, "rs"
                ] do
                let metadata = hex $"000{version} 00000002 0001 74 0001 75 00000001 ee {rest}"

                let expected: ClassicSubscription = {
                    Version = version
                    Topics = [| "t"; "u" |]
                    Owned = expectedOwned
                    RackId = rackId
                }

                Expect.equal (ConsumerProtocol.readSubscription metadata) (Some expected) $"version {version}"

                // Version 2 ends with the generation, which the broker does not read.
                for length in 0 .. metadata.Length - (if version = 2 then 5 else 1) do
                    Expect.isNone (ConsumerProtocol.readSubscription (Array.take length metadata)) $"{length} bytes"

            Expect.isNone (ConsumerProtocol.readSubscription (hex "ffff 00000000 ffffffff")) "a negative version"

        testCase "an assignment is read unless it is cut off or has user data"
        <| fun () ->
            for userData, isRead in [ "ffffffff", true; "00000000", true; "00000001 ee", false; "ffff", false ] do
                Expect.equal
                    (ConsumerProtocol.readAssignment (hex $"0001 {partitions} {userData}"))
                    (if isRead then Some [| "t", [| 2; 3 |] |] else None)
                    userData

        testCase "only the dead-letter topic must not begin with two underscores"
        <| fun () ->
            for name, value, isValid in
                [
                    deadLetters, "__t", false
                    deadLetters, "_t", true
                    "streams.rack.aware.assignment.tags", "__t", true
                ] do
                Expect.equal (GroupConfig.validateAll (Map [ name, value ]) |> Result.isOk) isValid $"{name}={value}"

        testCase "a new dead-letter topic needs a valid name with the prefix, and a stored one blocks nothing"
        <| fun () ->
            for name, isValid in [ "dlq.t", true; "", true; "stored", true; "t", false; "dlq.a b", false ] do
                let result =
                    GroupConfig.checkDeadLetterTopic (Map [ deadLetters, "stored" ]) (Map [ deadLetters, name ])

                Expect.equal (Result.isOk result) isValid $"'{name}'"
    ]
