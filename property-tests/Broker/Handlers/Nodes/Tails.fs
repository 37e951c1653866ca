/// The advice to let a topic bypass the log store. Time passes only by hand.
module Tansu.PropertyTests.Handlers.Tails

open System
open System.Threading
open Expecto
open Tansu.Broker.Advice
open Tansu.Broker.Network
open Tansu.Broker.Requests
open Tansu.PropertyTests.Host

/// The load of one minute: the MB/s of each topic, and whether two percent of the requests are slow.
type private Minute = { rates: (string * int) list; isSlow: bool }

let private bulk = { rates = [ "orders", 1; "clicks", 20 ]; isSlow = true }

/// Returns the clients that are listed after the minutes, with their advice. Each topic has its own client.
let private advisedAfter (minutes: Minute list) =
    let time = ManualTime()
    let advice = ClientAdvice(Serilog.Core.Logger.None, time)
    let watch = TailWatch(advice, time)

    let connection =
        ConnectionInfo(1L, "test", "", CancellationToken.None, TimeProvider = time)

    for minute in minutes do
        for second in 1..60 do
            time.Advance(TimeSpan.FromSeconds 1.0)

            for topic, rate in minute.rates do
                let latency =
                    TimeSpan.FromMilliseconds(if minute.isSlow && second = 30 then 400.0 else 3.0)

                watch.Note(RequestContext(connection, 9s, 0, $"writer-of-{topic}"), topic, rate * 1_000_000, latency)

    List.ofArray (advice.Current())

let tests =
    testList "tail latency of tiered storage" [
        testCase "the bulk topic and the setting are named after two slow minutes, until the load has long ended"
        <| fun () ->
            let report = List.exactlyOne (advisedAfter [ bulk; bulk; bulk ])
            Expect.equal report.ClientId "writer-of-clicks" "the client"
            Expect.stringContains (string report) "topic clicks" "the topic"
            Expect.stringContains (string report) "tansu.bypass.log.store=true" "the setting"
            let quiet = { rates = [ "orders", 1 ]; isSlow = false }
            Expect.isEmpty (advisedAfter ([ bulk; bulk; bulk ] @ List.replicate 6 quiet)) "later"

        for name, minutes in
            [
                "a log store that keeps up", List.replicate 4 { bulk with isSlow = false }
                "single slow minutes", [ bulk; { bulk with isSlow = false }; bulk; { bulk with isSlow = false } ]
                "a slow log store with few bytes", List.replicate 4 { bulk with rates = [ "orders", 2 ] }
                "three equal topics", List.replicate 4 { bulk with rates = [ "a", 9; "b", 9; "c", 9 ] }
            ] do
            testCase $"no topic is blamed for {name}"
            <| fun () -> Expect.isEmpty (advisedAfter minutes) "the advice"
    ]
