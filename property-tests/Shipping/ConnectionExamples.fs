/// Runs the examples of docs/guides/connect.md with real clients, against the broker of the security guide.
module Tansu.PropertyTests.Shipping.ConnectionExamples

open System.IO
open System.Text.RegularExpressions
open Expecto
open Tansu.PropertyTests
open Tansu.PropertyTests.EndToEnd
open Tansu.PropertyTests.EndToEnd.RealBroker

/// The block of code under a heading.
let private example (heading: string) =
    let page = File.ReadAllText $"{Machine.repository}/docs/guides/connect.md"
    Regex.Match(page, $"(?s)## {heading}\n.*?```\\w+\n(.*?)```").Groups[1].Value

/// Writes a client's file, and expects its command to produce the record `example` to the topic `orders`.
let private expectProduces (file: string) (content: string) (command: string) =
    use scratch = new Scratch()
    let port = Machine.freePort ()

    let onLoopback (text: string) =
        text.Replace("[::]", "127.0.0.1").Replace(":9092", $":{port}").Replace("./tansu", "\"$@\"")

    let bash commands =
        [ "bash"; "-euo"; "pipefail"; "-c"; onLoopback commands; "bash" ] @ tansu

    let guide = GroupHelloWorld.commands "docs/guides/security.md"

    use broker =
        RealBroker.Start(scratch.Path, [], [], bash (guide[0].Replace("./tansu", "exec ./tansu")))

    File.WriteAllText(Path.Combine(scratch.Path, file), onLoopback content)

    let run commands =
        let ended = (runBy (bash commands) scratch.Path [] []).Result
        Expect.equal ended.exitCode 0 $"{commands}\n{ended.error}\n{broker.Log}"
        ended.output

    run (guide[1] + "declare -p ${!BOOTSTRAP_@} >login") |> ignore
    run $"echo example | timeout 55 env {command}" |> ignore
    Expect.equal (run ". ./login; ./tansu cat consume orders") "hello\nexample\n" "the records"

let private goProgram =
    """package main
import ("crypto/tls"; "crypto/x509"; "log"; "os"; "github.com/Shopify/sarama")
func main() {
    EXAMPLE
    if err != nil { log.Fatal(err) }
    _, _, err = producer.SendMessage(&sarama.ProducerMessage{Topic: "orders", Value: sarama.StringEncoder("example")})
    if err != nil { log.Fatal(err) }
}"""

let private nodeProducer =
    """const producer = kafka.producer()
producer.connect()
    .then(() => producer.send({ topic: 'orders', messages: [{ value: 'example' }] }))
    .then(() => producer.disconnect())"""

let tests =
    testList "the connection example produces over TLS and SASL" [
        testCase "with Java"
        <| fun () ->
            $"java -cp '{Jars.kafka ()}' org.apache.kafka.tools.ConsoleProducer --bootstrap-server localhost:9092 \
              --topic orders --command-config client.properties"
            |> expectProduces "client.properties" (example "Java")

        testCase "with librdkafka"
        <| fun () ->
            Machine.need "kcat"
            expectProduces "client.properties" (example "librdkafka") "kcat -F client.properties -P -t orders"

        testCase "with Go"
        <| fun () ->
            Machine.need "sarama"

            "GO111MODULE=off GOPATH=/usr/share/gocode go run client.go"
            |> expectProduces "client.go" (goProgram.Replace("EXAMPLE", example "Go"))

        testCase "with Node"
        <| fun () ->
            Machine.need "kafkajs"

            $"NODE_PATH='{Machine.repository}/property-tests/clients/node_modules' node client.js"
            |> expectProduces "client.js" (example "Node" + nodeProducer)
    ]
    |> Tier.all
