/// `tansu config`, which shows and changes configurations, against a real broker.
module Tansu.PropertyTests.CommandLine.Configs

open System.Text.Json
open Expecto
open Tansu.PropertyTests.EndToEnd.RealBroker
open Tansu.PropertyTests.CommandLine.Running

let private names (document: JsonElement) = [
    for config in (at "configs" document).EnumerateArray() -> text "name" config
]

let private groups =
    testCaseTask "of a group: Tansu's own are listed with their defaults" (fun () ->
        task {
            use scratch = new Scratch()
            use broker = start scratch
            let name, get = "tansu.share.retry.backoff.ms", [ "config"; "get"; "--group"; "g" ]
            let! output = succeed broker.Bootstrap (get @ [ "--all" ])
            Expect.contains (cells output) [ name; "0"; "DEFAULT_CONFIG" ] "the default"
            let! _ = succeed broker.Bootstrap [ "config"; "set"; "--group"; "g"; $"{name}=1s" ]
            let! output = succeed broker.Bootstrap (get @ [ name ])
            Expect.equal (List.tail (cells output)) [ [ name; "1000"; "GROUP_CONFIG" ] ] "the group's own"
            let! error = fail broker.Bootstrap (get @ [ "share.retry.backoff.ms" ])
            Expect.stringContains error $"Did you mean '{name}'?" "without the prefix"
        })

let private topics =
    testCaseTask "of a topic: set, get, explain, delete" (fun () ->
        task {
            use scratch = new Scratch()
            use broker = start scratch
            let succeed = succeed broker.Bootstrap
            let succeedJson = succeedJson broker.Bootstrap
            let fail = fail broker.Bootstrap
            let! _ = succeed [ "topic"; "create"; "t" ]
            let get = [ "config"; "get"; "--topic"; "t" ]
            let set = [ "config"; "set"; "--topic"; "t" ]
            let! output = succeed get
            Expect.equal output "" "nobody has set anything"

            let! document =
                succeedJson (set @ [ "retention.ms=1000"; "cleanup.policy=compact,delete" ])

            Expect.equal (text "resource" document, text "name" document) ("topic", "t") "whose"
            Expect.equal (text "changes.0.value" document) "1000" "what"
            let! output = succeed get

            Expect.equal
                (cells output)
                [
                    [ "CONFIG"; "VALUE"; "SOURCE" ]
                    [ "cleanup.policy"; "compact,delete"; "DYNAMIC_TOPIC_CONFIG" ]
                    [ "retention.ms"; "1000"; "DYNAMIC_TOPIC_CONFIG" ]
                ]
                "what was set"

            let! document = succeedJson (get @ [ "--all" ])
            Expect.contains (names document) "max.message.bytes" "also a default"
            let! document = succeedJson (get @ [ "max.message.bytes" ])
            Expect.equal (names document) [ "max.message.bytes" ] "what was asked for"
            Expect.equal (text "configs.0.source" document) "DEFAULT_CONFIG" "nobody set it"

            let! document = succeedJson (get @ [ "retention.ms"; "--describe" ])
            Expect.equal (text "configs.0.type" document) "LONG" "type"
            Expect.isNotEmpty (text "configs.0.documentation" document) "what it is for"
            Expect.equal (text "configs.0.synonyms.0.source" document) "DYNAMIC_TOPIC_CONFIG" "where it comes from"
            let! output = succeed (get @ [ "retention.ms"; "--describe" ])
            Expect.stringContains output "retention.ms = 1000" "for people"

            let! output = succeed (set @ [ "retention.ms="; "--delete"; "cleanup.policy" ])
            Expect.stringContains output "retention.ms deleted" "deleted"
            let! document = succeedJson get
            Expect.isEmpty (names document) "nothing is set any more"

            let! said = fail (set @ [ "retention.ms=x" ])
            Expect.stringContains said "tansu: topic t: " "whose"
            let! said = fail (set @ [ "nonsense=1" ])
            Expect.stringContains said "nonsense" "which"
            let! ran = run broker.Bootstrap (get @ [ "nonsense"; "retention.ms" ])
            Expect.equal ran.ExitCode 1 "one is not there"
            Expect.stringContains ran.Error "nonsense" "which"
            Expect.stringContains ran.Output "retention.ms" "the other is shown"
            let! said = fail [ "config"; "get"; "--topic"; "nope" ]
            Expect.stringContains said "topic nope: " "whose"
        })

let private brokers =
    testCaseTask "of a broker: by its id" (fun () ->
        task {
            use scratch = new Scratch()
            use broker = start scratch

            let! document =
                succeedJson broker.Bootstrap [ "config"; "get"; "--broker"; "1"; "--all" ]

            Expect.isNonEmpty (names document) "configurations"
            Expect.equal (text "resource" document, text "name" document) ("broker", "1") "whose"
            let! said = fail broker.Bootstrap [ "config"; "get"; "--broker"; "99" ]
            Expect.stringContains said "there is no broker 99" "which"
        })

let private unset =
    testCaseTask "that can be set is never called unknown" (fun () ->
        task {
            use scratch = new Scratch()
            use broker = start scratch
            let! _ = succeed broker.Bootstrap [ "topic"; "create"; "t" ]

            for owner, name, value in
                [
                    [ "--broker"; "default" ], "log.segment.bytes", "1073741824"
                    [ "--broker"; "default" ], "tansu.max.partitions.ads.", "-1"
                    [ "--broker"; "1" ], "leader.replication.throttled.rate", "9223372036854775807"
                    [ "--topic"; "t" ], "tansu.lake", "none"
                ] do
                let! output = succeed broker.Bootstrap ([ "config"; "get"; name ] @ owner)
                Expect.equal (List.tail (cells output)) [ [ name; value; "DEFAULT_CONFIG" ] ] name

            let get = [ "config"; "get"; "--broker"; "default" ]
            let! error = fail broker.Bootstrap (get @ [ "log.retension.ms" ])
            Expect.stringContains error "Did you mean 'log.retention.ms'" "a misspelling"
            let! ran = run broker.Bootstrap (get @ [ "node.id" ])
            Expect.stringContains ran.Error "this is the value of broker 1" "a setting of each broker"

            let! _ =
                succeed broker.Bootstrap [ "config"; "set"; "--broker"; "default"; "tansu.max.partitions.ads.=5" ]

            let! ran =
                run broker.Bootstrap (get @ [ "tansu.max.partitions.ads.x"; "tansu.max.partitions.ads" ])

            Expect.equal (List.map (List.item 1) (List.tail (cells ran.Output))) [ "-1"; "5" ] "the limits that apply"
            Expect.stringContains ran.Error "but tansu.max.partitions.ads. is 5" "a forgotten dot"
        })

let tests = testList "config" [ topics; groups; brokers; unset ]
