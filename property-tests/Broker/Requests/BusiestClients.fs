/// `tansu top` finds the busiest clients, users and topics among more than its tables hold.
module Tansu.PropertyTests.Host.BusiestClients

open System
open System.Net
open Expecto
open Tansu.Broker.Usage
open Tansu.Codec

let private senderOf (usage: BrokerUsage) (name: string) =
    usage.SenderOf(name, name, IPAddress.Loopback, null)

/// Runs three intervals in which each quiet client sends a request. Returns the rows of the last one.
let private among (quietCount: int) (act: BrokerUsage -> unit) =
    let usage = BrokerUsage TimeProvider.System

    for _ in 1..3 do
        usage.Roll()

        for index in 1..quietCount do
            (senderOf usage $"quiet-{index}").AddRequest(100, 10, 0)
            usage.Topics.Of($"quiet-{index}").AddRequest 0

        act usage

    List.ofSeq (usage.Rates())

let private loads: (string * (Sender -> unit)) list = [
    "bytes in", _.AddRequest(100_000, 10, 0)
    "bytes out", _.AddRequest(100, 100_000, 0)
    "throttling", _.AddRequest(100, 10, 500)
    "errors",
    fun sender ->
        sender.AddRequest(100, 10, 0)
        sender.Count ErrorCode.TopicAuthorizationFailed
]

let tests =
    testList "the busiest" [
        for quietCount in [ 1100; 11_000 ] do
            for name, load in loads do
                testCase $"client and user by {name} are found among {quietCount}"
                <| fun () ->
                    let rows = among quietCount (fun usage -> load (senderOf usage "busy"))
                    let busy = rows |> List.filter (fun row -> row.Name = "busy")
                    Expect.equal (busy |> List.map _.Kind) [ "client"; "user" ] "kinds"
                    Expect.isLessThanOrEqual rows.Length (1001 + 201 + 1001) "rows"

        testCase "topic by requests is found among 11000"
        <| fun () ->
            let flood (usage: BrokerUsage) =
                for _ in 1..500 do
                    usage.Topics.Of("busy").AddRequest 0

            Expect.contains (among 11_000 flood |> List.map _.Name) "busy" "topics"

        testCase "keep their rows under an even load"
        <| fun () ->
            let names = among 3000 ignore |> List.map _.Name |> set

            Expect.equal
                names
                (set [
                    TallyTable.Others
                    for index in 1..1000 do
                        $"quiet-{index}"
                ])
                "names"
    ]
