/// Every API in every version, with random requests: the broker answers in the same version, and never fails.
module Tansu.PropertyTests.Handlers.Everything

open System
open Expecto
open Tansu.Codec
open Tansu.PropertyTests
open Tansu.PropertyTests.Codec
open Tansu.PropertyTests.Handlers.Desk

/// Creates a request with random content, written in this version.
let randomFrame (seed: int) (name: string) (apiKey: int16) (version: int) =
    let message = MessagesModel.named $"{name}Request"
    let _, _, _, firstFlexible = message.statics
    use writer = new KafkaWriter()

    Messages
        .RequestHeader(RequestApiKey = apiKey, RequestApiVersion = int16 version, CorrelationId = 1)
        .Write(writer, (if int16 version >= firstFlexible then 2s else 1s))

    message.write writer (MessagesModel.sample seed message version) (int16 version)
    writer.ToArray()

/// Returns whether the broker answered. It closes the connection after a CloseConnectionException; any other exception
/// is a bug.
let isAnswered (desk: Desk) frame =
    task {
        try
            let! _ = desk.Send(frame).WaitAsync patience
            return true
        with :? CloseConnectionException ->
            return false
    }

/// Reads a reply as a response of this API and version, to its last byte.
let private expectReadable (name: string) (version: int) (reply: byte array) =
    let response = MessagesModel.named $"{name}Response"
    let _, _, _, firstFlexible = response.statics
    // An empty list of tagged fields follows the correlation id in flexible versions, except in ApiVersions.
    let hasTags = int16 version >= firstFlexible && name <> "ApiVersions"

    let header =
        Array.append [| 0uy; 0uy; 0uy; 1uy |] (if hasTags then [| 0uy |] else [||])

    Expect.isNotNull reply $"{name} {version}: a reply"
    Expect.equal (Array.truncate header.Length reply) header $"{name} {version}: the header"

    response.read (ReadOnlyMemory(Array.skip header.Length reply)) (int16 version)
    |> ignore

/// Sends a random request. Only Produce with acks=0 gets no response, and may close the connection.
let private expectResponse (desk: Desk) (seed: int) (name: string) (apiKey: int16) (version: int) =
    let wantsResponse =
        match MessagesModel.sample seed (MessagesModel.named $"{name}Request") version with
        | :? Messages.ProduceRequest as produce -> produce.Acks <> 0s
        | _ -> true

    task {
        try
            let! reply = desk.Send(randomFrame seed name apiKey version).WaitAsync patience

            if wantsResponse then
                expectReadable name version reply
            else
                Expect.isNull reply "no reply with acks=0"
        with :? CloseConnectionException as failure ->
            Expect.isFalse wantsResponse $"{name} {version}: {failure.Message}"
    }

let tests =
    testList "every API" [
        testCaseTask "in every version answers random requests with a response that can be read" (fun () ->
            task {
                let! desk = Desk.Open()
                let! _ = desk.Create("a", 2, [])
                // End all long polls at once, because a random request may ask for a very long one.
                desk.Stop()
                let random = Random(int Check.seed)

                for handler in desk.Handlers.All do
                    for version in int handler.LowestVersion .. int handler.HighestVersion do
                        for _ in 1..10 do
                            do! expectResponse desk (random.Next()) handler.Name handler.ApiKey version

                do! (desk :> IAsyncDisposable).DisposeAsync()
            })

        testCaseTask "closes the connection for a version that is not served" (fun () ->
            task {
                let! desk = Desk.Open()

                for handler in desk.Handlers.All do
                    if handler.ApiKey <> 18s then
                        use writer = new KafkaWriter()
                        writer.WriteInt16 handler.ApiKey
                        writer.WriteInt16(handler.HighestVersion + 1s)
                        writer.WriteInt32 1
                        writer.WriteInt16 -1s
                        let! answered = isAnswered desk (writer.ToArray())
                        Expect.isFalse answered handler.Name
            })
    ]
