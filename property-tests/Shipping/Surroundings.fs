/// Servers for a program in its own root directory: a name server, and a TLS front with its certificate authority.
module Tansu.PropertyTests.Shipping.Surroundings

open System
open System.Collections.Concurrent
open System.IO
open System.Net
open System.Net.Security
open System.Net.Sockets
open System.Security.Cryptography
open System.Security.Cryptography.X509Certificates
open System.Text
open System.Threading
open System.Threading.Tasks

/// Ignores the errors that occur when the peer disconnects or the test ends.
let private untilGone (work: unit -> Task) =
    task {
        try
            do! work ()
        with
        | :? IOException
        | :? SocketException
        | :? ObjectDisposedException
        | :? OperationCanceledException
        | :? Security.Authentication.AuthenticationException -> ()
    }

/// Returns the name in a DNS question, and the position after it.
let private nameAt (message: byte array) (start: int) =
    let rec labels (position: int) (read: string list) =
        match int message[position] with
        | 0 -> String.Join('.', List.rev read), position + 1
        | length ->
            let label = Encoding.ASCII.GetString(message, position + 1, length)
            labels (position + 1 + length) (label :: read)

    labels start []

/// Name server on port 53 of a loopback address. Knows one name, with the address 127.0.0.1.
type NameServer(known: string) =
    // Other test runs on this machine are unlikely to use this address.
    let address =
        IPAddress.Parse $"127.53.{Environment.ProcessId / 250 % 250}.{Environment.ProcessId % 250 + 1}"

    let socket = new UdpClient(IPEndPoint(address, 53))
    let asked = ConcurrentQueue<string>()

    let answer (question: byte array) =
        let name, questionEnd = nameAt question 12
        asked.Enqueue name
        let isKnown = name.Equals(known, StringComparison.OrdinalIgnoreCase)
        let asksForIPv4 = question[questionEnd + 1] = 1uy
        let hasAddress = isKnown && asksForIPv4

        Array.concat [
            question[0..1]
            [| 0x81uy; (if isKnown then 0x80uy else 0x83uy) |]
            [| 0uy; 1uy; 0uy; (if hasAddress then 1uy else 0uy); 0uy; 0uy; 0uy; 0uy |]
            question[12 .. questionEnd + 3]
            if hasAddress then
                // Answer: a pointer to the name, type A, class IN, 60 s to live, four bytes.
                [| 0xC0uy; 12uy; 0uy; 1uy; 0uy; 1uy; 0uy; 0uy; 0uy; 60uy; 0uy; 4uy |]
                [| 127uy; 0uy; 0uy; 1uy |]
        ]

    let serving =
        untilGone (fun () ->
            task {
                while true do
                    let! received = socket.ReceiveAsync()
                    let! _ = socket.SendAsync(answer received.Buffer, received.RemoteEndPoint)
                    ()
            })

    member _.Address = address

    /// Names that clients have asked for.
    member _.Asked = List.ofSeq asked

    interface IDisposable with
        member _.Dispose() =
            socket.Dispose()
            serving.Wait()

/// Certificate authority of a test.
type Authority() =
    let key = ECDsa.Create ECCurve.NamedCurves.nistP256

    let certificate =
        let request =
            CertificateRequest($"CN=Tansu test authority {Guid.NewGuid()}", key, HashAlgorithmName.SHA256)

        request.CertificateExtensions.Add(X509BasicConstraintsExtension(true, false, 0, true))
        request.CreateSelfSigned(DateTimeOffset.UtcNow.AddDays -1.0, DateTimeOffset.UtcNow.AddDays 1.0)

    /// The authority's certificate.
    member _.Pem = certificate.ExportCertificatePem() + "\n"

    /// Writes the authority's certificate, for clients that trust it.
    member this.WriteTo(path: string) = File.WriteAllText(path, this.Pem)

    /// Issues a server certificate for these names.
    member _.Issue(names: string list) =
        use serverKey = ECDsa.Create ECCurve.NamedCurves.nistP256

        let request =
            CertificateRequest("CN=Tansu test server", serverKey, HashAlgorithmName.SHA256)

        let alternatives = SubjectAlternativeNameBuilder()

        for name in names do
            alternatives.AddDnsName name

        request.CertificateExtensions.Add(alternatives.Build())

        use issued =
            request.Create(
                certificate,
                DateTimeOffset.UtcNow.AddHours -1.0,
                DateTimeOffset.UtcNow.AddHours 12.0,
                [| 1uy; 2uy; 3uy |]
            )

        issued.CopyWithPrivateKey serverKey

    interface IDisposable with
        member _.Dispose() =
            certificate.Dispose()
            key.Dispose()

/// Server that speaks TLS to clients and passes their bytes on to a server without TLS.
type TlsFront(certificate: X509Certificate2, behind: Uri) =
    let listener = new TcpListener(IPAddress.Loopback, 0)
    let stopping = new CancellationTokenSource()
    let mutable handshakes = 0

    let serve (client: TcpClient) =
        untilGone (fun () ->
            task {
                use client = client
                use outside = new SslStream(client.GetStream())
                do! outside.AuthenticateAsServerAsync certificate
                Interlocked.Increment &handshakes |> ignore
                use server = new TcpClient()
                do! server.ConnectAsync(behind.Host, behind.Port, stopping.Token)
                use inside = server.GetStream()

                let! _ =
                    Task.WhenAny(
                        outside.CopyToAsync(inside, stopping.Token),
                        inside.CopyToAsync(outside, stopping.Token)
                    )

                return ()
            })

    let accepting =
        listener.Start()

        untilGone (fun () ->
            task {
                while true do
                    let! client = listener.AcceptTcpClientAsync stopping.Token
                    serve client |> ignore
            })

    member _.Port = (listener.LocalEndpoint :?> IPEndPoint).Port

    /// Number of clients that accepted the certificate.
    member _.Handshakes = Volatile.Read &handshakes

    interface IDisposable with
        member _.Dispose() =
            stopping.Cancel()
            accepting.Wait()
            listener.Dispose()
