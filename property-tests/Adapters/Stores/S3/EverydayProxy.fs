/// Puts everyday faults in front of a real S3 server, which never fails by itself.
module Tansu.PropertyTests.Stores.EverydayProxy

open System
open System.Net.Http
open Tansu.PropertyTests.Stores.LoopbackHttp

let private http = new HttpClient(new SocketsHttpHandler(UseProxy = false))

/// `LoopbackHttp` writes these headers itself.
let private ownHeaders =
    set [ "connection"; "content-length"; "date"; "transfer-encoding" ]

/// Keeps the path and all headers, including Host, because the signature covers them.
let private forward (endpoint: string) (request: HttpRequest) =
    task {
        let verbatim =
            UriCreationOptions(DangerousDisablePathAndQueryCanonicalization = true)

        use message =
            new HttpRequestMessage(HttpMethod request.method, Uri(endpoint + request.target, &verbatim))

        if request.headers.ContainsKey "content-length" then
            message.Content <- new ByteArrayContent(request.body)

        for KeyValue(name, value) in request.headers do
            if not (message.Headers.TryAddWithoutValidation(name, value) || isNull message.Content) then
                message.Content.Headers.TryAddWithoutValidation(name, value) |> ignore

        try
            use! response = http.SendAsync message
            let! content = response.Content.ReadAsByteArrayAsync()

            let headers = [
                for header in Seq.append response.Headers.NonValidated response.Content.Headers.NonValidated do
                    if not (ownHeaders.Contains(header.Key.ToLowerInvariant())) then
                        header.Key, header.Value.ToString()
            ]

            let body =
                if request.method = "HEAD" then
                    Array.zeroCreate (int (response.Content.Headers.ContentLength.GetValueOrDefault()))
                else
                    content

            return Reply(int response.StatusCode, headers, body)
        with :? HttpRequestException ->
            return Close
    }

/// Starts a proxy that runs until the tests end, as their S3 server does. Returns its endpoint.
let start (endpoint: string) =
    let proxy =
        new LoopbackHttp(EverydayFaults.inFrontOf EverydayFaults.everyday (forward (endpoint.TrimEnd '/')))

    $"http://127.0.0.1:{proxy.Port}"
