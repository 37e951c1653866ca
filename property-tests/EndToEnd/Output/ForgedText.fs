/// A client chooses harmful names, and the real program logs and prints them.
module Tansu.PropertyTests.EndToEnd.ForgedText

open System
open System.Text
open System.Threading
open Confluent.Kafka
open Expecto
open Tansu.PropertyTests.EndToEnd.RealBroker

let private name = "x\nFORGED\u001b[2J\u009b\u2028\u202e"
let private escaped = @"x\u000aFORGED\u001b[2J\u009b\u2028\u202e"

let private expectText (source: string) (text: string) =
    Expect.stringContains text "FORGED" $"{source} has the name"
    Expect.isFalse (text.Contains "\nFORGED") $"{source} has no forged line: {text}"
    Expect.equal (text.IndexOfAny [| '\u001b'; '\u009b'; '\u2028'; '\u202e' |]) -1 $"{source}: {text}"

let tests =
    testCase "names from clients stay text in the log, in the tool's output and on a terminal"
    <| fun () ->
        use scratch = new Scratch()

        use broker =
            RealBroker.Start(
                scratch.Path,
                [ "--listener-url"; "tcp://127.0.0.1:0"; "--storage-engine"; scratch.Store ],
                [ "GROUP_INITIAL_REBALANCE_DELAY_MS", "0" ]
            )

        let environment = [ "BOOTSTRAP_SERVER", broker.Bootstrap; "TERM", "dumb" ]

        let tool (arguments: string list) =
            (run scratch.Path environment arguments).Result

        let producerOf (config: ProducerConfig) =
            config.BootstrapServers <- broker.Bootstrap
            ProducerBuilder<Null, byte array>(config).SetLogHandler(fun _ _ -> ()).Build()

        let record = Message<Null, byte array>(Value = Encoding.UTF8.GetBytes name)
        use plain = producerOf (ProducerConfig())
        plain.ProduceAsync("t", record).Wait()

        // The broker aborts a transaction that stays open, and logs its id.
        use open' =
            producerOf (ProducerConfig(TransactionalId = name, TransactionTimeoutMs = 10_000))

        open'.InitTransactions patience
        open'.BeginTransaction()
        open'.Produce("t", record)

        let consumed = tool [ "cat"; "consume"; "t"; "--group"; name; "--count"; "1" ]
        Expect.equal consumed.output $"{name}\n" "a pipe gets the exact bytes"
        expectText "standard error" consumed.error

        for arguments in
            [
                [ "group"; "list" ]
                [ "group"; "describe"; name ]
                [ "group"; "describe"; name; "--json" ]
                [ "dump"; "-b"; broker.Bootstrap; "--log"; "shard-0" ]
            ] do
            expectText (String.concat " " arguments) (tool arguments).output

        // `script` gives the program a terminal.
        let program = String.Join(' ', tansu |> List.map (fun word -> $"'{word}'"))

        let onTerminal (flags: string) =
            let script = [ "sh"; "-c"; "script -qec \"$0\" /dev/null </dev/null" ]
            (runBy script scratch.Path environment [ $"{program} cat consume t --count 1 {flags}" ]).Result.output

        let value = escaped.Replace(@"\u000a", "\r\n")
        Expect.stringContains (onTerminal "") value "a value on a terminal"

        Expect.stringContains
            (onTerminal @"--format '\x1b[1m%v\x1b[0m'")
            $"\u001b[1m{value}\u001b[0m"
            "the user's colours"

        expectText "JSON on a terminal" (onTerminal "--json")

        broker.Until("the text is logged", (fun () -> broker.Log.Contains "FORGED"))
        Expect.stringContains broker.Log escaped "the log"
        expectText "the log" broker.Log

        broker.Terminate() |> ignore
        expectText "the dump of a store" (tool [ "dump"; "--storage-engine"; scratch.Store; "--log"; "shard-0" ]).output
