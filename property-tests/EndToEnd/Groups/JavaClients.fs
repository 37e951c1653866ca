/// Java's share consumer and Kafka Streams against a real broker. Their output is compared with their input.
module Tansu.PropertyTests.EndToEnd.JavaClients

open System
open System.IO
open Expecto
open Tansu.PropertyTests
open Tansu.PropertyTests.EndToEnd.FlagRig
open Tansu.PropertyTests.EndToEnd.RealBroker

/// Folder with Java's clients, if TEST_JARS has them.
let libraries = Jars.tryFolder "kafka/libs"

/// The arguments with which `java` runs a program of the folder `clients`.
let argumentsOf (libraries: string) (program: string) = [
    "-XX:TieredStopAtLevel=1"
    // Without a configuration, the Log4j of a Kafka distribution prints errors to standard output.
    "-Dlog4j2.level=OFF"
    "-cp"
    libraries + "/*"
    Path.Combine(Machine.repository, "property-tests", "clients", program + ".java")
]

/// Runs a program with arguments and input against a cluster that has these flags. Returns the lines of its output.
type Runner = string -> string -> string list -> string list -> string list

/// Runs a program with options for the JVM, and returns the lines of its output.
let runAgainst (bootstrap: string) (options: string list) program (arguments: string list) (input: string list) =
    let folder = Jars.folder "kafka/libs"

    // Kafka Streams needs most of a minute beside other tests.
    let limit = 3.0 * patience

    // A program that waits for a lost record must not outlive its test.
    let command =
        [ "--verbose"; string (limit.TotalSeconds - 2.0); "java" ]
        @ options
        @ argumentsOf folder program
        @ bootstrap :: arguments

    let output = (shellWithin limit "timeout" command (String.Join('\n', input))).Result
    List.ofArray (output.Split('\n', StringSplitOptions.RemoveEmptyEntries))

let private onNewBroker: Runner =
    fun program flags arguments input ->
        use broker = new FlaggedBroker(List.ofArray (flags.Split ' '))
        runAgainst broker.Process.Bootstrap [] program arguments input

let queue (run: Runner) (backoffMs: int) () =
    let random = Random(int Check.seed)
    let fates = [| "accept"; "accept"; "accept"; "retry"; "reject"; "fail" |]
    let jobs = List.init 300 (fun number -> number, fates[random.Next fates.Length])

    let outcomesOf (fate: string) =
        match fate with
        | "retry" -> [ "1"; "2" ]
        | "reject" -> [ "1"; "dead" ]
        | "fail" -> [ "1"; "2"; "3"; "dead" ]
        | _ -> [ "1" ]

    let expected = [
        for number, fate in jobs do
            for outcome in outcomesOf fate do
                $"{number} {fate} {outcome}"
    ]

    let output =
        run "Workers" "--group-share-heartbeat-interval-ms 1000" [ string backoffMs ] [
            for number, fate in jobs -> $"{number} {fate}"
        ]

    Expect.sequenceEqual (List.sort output) (List.sort expected) "deliveries and dead letters"

let counting (run: Runner) (protocol: string) () =
    use scratch = new Scratch()
    let random = Random(int Check.seed)
    let words = List.init 2000 (fun _ -> $"word{random.Next 20}")

    let flags =
        "--group-initial-rebalance-delay-ms 0 --group-streams-heartbeat-interval-ms 500 --group-streams-session-timeout-ms 6000"

    let expected = [
        "failures 1"
        for word, count in List.countBy id words |> List.sort do
            for number in 1..count do
                $"{word} {number}"
    ]

    // The sort is stable, so each word's counts stay in the order in which they came.
    let output =
        run "WordCounter" flags [ protocol; scratch.Path ] words
        |> List.sortBy (fun line -> line.Split(' ')[0])

    Expect.sequenceEqual output expected "each count once, and in order"

let tests =
    testList "Java" [
        testCase "share consumers get each job as often as they ask for, also in added partitions" (queue onNewBroker 0)
        testCase "share consumers get no job again before its retry backoff has ended" (queue onNewBroker 300)
        for protocol in [ "classic"; "streams" ] do
            testCase
                $"Kafka Streams counts exactly once although a thread fails, with group.protocol={protocol}"
                (counting onNewBroker protocol)
            |> if protocol = "classic" then Tier.ci else id
    ]
