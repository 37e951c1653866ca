/// Small HTTP/1.1 server on loopback, for tests that play a server themselves: a function answers every request.
module Tansu.PropertyTests.Stores.LoopbackHttp

open System
open System.Collections.Concurrent
open System.IO
open System.Net
open System.Net.Sockets
open System.Text
open System.Threading.Tasks

type HttpRequest = {
    method: string
    /// Path and query as the client sent them.
    target: string
    /// Headers by their names in lower case.
    headers: Map<string, string>
    body: byte array
}

type HttpReply =
    /// Answers the request; the server adds length and date. For HEAD only the length of the body is sent.
    | Reply of status: int * headers: (string * string) list * body: byte array
    /// Closes the connection without an answer.
    | Close
    /// Sends no answer and keeps the connection open.
    | Hang

let private maxHeadBytes = 64 * 1024

let private parseHead (head: string) =
    let lines = head.Split "\r\n"

    match lines[0].Split ' ' with
    | [| method; target; "HTTP/1.1" |] ->
        let headers =
            lines[1..]
            |> Array.map (fun line ->
                let colon = line.IndexOf ':'
                line[.. colon - 1].ToLowerInvariant(), line[colon + 1 ..].Trim())
            |> Array.groupBy fst
            |> Array.map (fun (name, values) -> name, values |> Array.map snd |> String.concat ",")

        method, target, Map.ofArray headers
    | _ -> failwith $"no HTTP request: {lines[0]}"

/// Reader of one connection. A read may bring more than one request.
type private Incoming(stream: Stream) =
    let mutable buffer = Array.zeroCreate<byte>(16 * 1024)
    let mutable count = 0

    let receive () =
        task {
            if count = buffer.Length then
                Array.Resize(&buffer, 2 * buffer.Length)

            let! read = stream.ReadAsync(buffer.AsMemory count)
            count <- count + read
            return read > 0
        }

    let take bytes =
        let taken = Array.sub buffer 0 bytes
        Buffer.BlockCopy(buffer, bytes, buffer, 0, count - bytes)
        count <- count - bytes
        taken

    let headBytes () =
        MemoryExtensions.IndexOf(ReadOnlySpan(buffer, 0, count), ReadOnlySpan "\r\n\r\n"B)

    let rest (beginning: byte array) length =
        task {
            let body = Array.zeroCreate<byte> length
            Buffer.BlockCopy(beginning, 0, body, 0, beginning.Length)
            do! stream.ReadExactlyAsync(body.AsMemory beginning.Length)
            return body
        }

    /// Returns the next request, or None when the client has closed the connection.
    member _.Next() =
        task {
            let mutable isOpen = true

            while isOpen && headBytes () < 0 do
                if count > maxHeadBytes then
                    failwith "a head without end"

                let! more = receive ()
                isOpen <- more

            if not isOpen then
                return None
            else
                let method, target, headers =
                    parseHead (Encoding.Latin1.GetString(take (headBytes () + 4)).TrimEnd())

                let length =
                    headers
                    |> Map.tryFind "content-length"
                    |> Option.map int
                    |> Option.defaultValue 0

                let! body = rest (take (min length count)) length
                return Some { method = method; target = target; headers = headers; body = body }
        }

let private render (request: HttpRequest) status headers (body: byte array) =
    let head = StringBuilder()
    head.Append($"HTTP/1.1 {status} {enum<HttpStatusCode> status}\r\n") |> ignore

    for name, value in headers do
        head.Append($"{name}: {value}\r\n") |> ignore

    if not (List.exists (fst >> (=) "Date") headers) then
        head.Append($"Date: {DateTime.UtcNow:R}\r\n") |> ignore

    // Responses 204 and 304 must not have a Content-Length.
    if status <> 204 && status <> 304 then
        head.Append($"Content-Length: {body.Length}\r\n") |> ignore

    let head = Encoding.Latin1.GetBytes(head.Append("\r\n").ToString())

    if request.method = "HEAD" then
        head
    else
        Array.append head body

/// Server that listens on a free port as soon as it is created.
type LoopbackHttp(answer: HttpRequest -> Task<HttpReply>) =
    let listener = new TcpListener(IPAddress.Loopback, 0)
    let connections = ConcurrentDictionary<TcpClient, unit>()

    let serve (client: TcpClient) =
        task {
            use client = client
            client.NoDelay <- true
            let stream = client.GetStream()
            let incoming = Incoming stream
            let mutable goesOn = true

            while goesOn do
                match! incoming.Next() with
                | None -> goesOn <- false
                | Some request ->
                    match! answer request with
                    | Reply(status, headers, body) ->
                        do! stream.WriteAsync(ReadOnlyMemory(render request status headers body))
                    | Close -> goesOn <- false
                    | Hang -> do! Task.Delay -1
        }

    let accept () =
        task {
            try
                while true do
                    let! client = listener.AcceptTcpClientAsync()
                    connections[client] <- ()

                    task {
                        try
                            do! serve client
                        with
                        | :? IOException
                        | :? SocketException
                        | :? ObjectDisposedException ->
                            // The client has disconnected, or the server has been stopped.
                            ()

                        connections.TryRemove client |> ignore
                    }
                    |> ignore
            with
            | :? SocketException
            | :? ObjectDisposedException -> ()
        }

    do
        listener.Start 512
        accept () |> ignore

    member _.Port = (listener.LocalEndpoint :?> IPEndPoint).Port

    interface IDisposable with
        member _.Dispose() =
            listener.Dispose()

            for client in connections.Keys do
                client.Dispose()
