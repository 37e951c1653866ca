/// TLS proxy in front of an S3 mock, which fails in the ways that a network does.
module Tansu.PropertyTests.EndToEnd.StoreGateway

open System
open System.Collections.Concurrent
open System.IO
open System.Net
open System.Net.Security
open System.Net.Sockets
open System.Security.Cryptography
open System.Security.Cryptography.X509Certificates
open System.Threading.Tasks

type Behaviour =
    | Forwarding
    | Untrusted
    | Closing

/// A name that the certificate covers besides 127.0.0.1.
let hostName = "store.test"

let private selfSigned (subject: string) =
    use key = ECDsa.Create ECCurve.NamedCurves.nistP256
    let request = CertificateRequest($"CN={subject}", key, HashAlgorithmName.SHA256)
    let names = SubjectAlternativeNameBuilder()
    names.AddDnsName hostName
    names.AddIpAddress IPAddress.Loopback
    request.CertificateExtensions.Add(names.Build())
    request.CreateSelfSigned(DateTimeOffset.UtcNow.AddDays -1.0, DateTimeOffset.UtcNow.AddDays 1.0)

type StoreGateway(target: Uri) =
    let listener = new TcpListener(IPAddress.Loopback, 0)
    let trusted, untrusted = selfSigned "trusted", selfSigned "untrusted"
    let clients = ConcurrentQueue<TcpClient>()
    let mutable behaviour = Forwarding

    /// The task fails when either side disconnects, which is expected.
    let serve (client: TcpClient) =
        task {
            use client = client
            client.NoDelay <- true

            if behaviour <> Closing then
                use secured = new SslStream(client.GetStream())
                do! secured.AuthenticateAsServerAsync(if behaviour = Untrusted then untrusted else trusted)
                use server = new TcpClient(NoDelay = true)
                do! server.ConnectAsync(IPAddress.Loopback, target.Port)
                let plain = server.GetStream()
                do! Task.WhenAny(secured.CopyToAsync plain, plain.CopyToAsync secured) :> Task
        }

    let accept () =
        task {
            while true do
                let! client = listener.AcceptTcpClientAsync()
                clients.Enqueue client
                serve client |> ignore
        }

    do
        listener.Start 512
        accept () |> ignore

    member _.Port = (listener.LocalEndpoint :?> IPEndPoint).Port

    /// Writes the certificate into a directory, and returns the variables with which a broker trusts only that one.
    member _.TrustIn(directory: string) =
        File.WriteAllText($"{directory}/store.pem", trusted.ExportCertificatePem())
        [ "SSL_CERT_FILE", $"{directory}/store.pem"; "SSL_CERT_DIR", directory ]

    /// Closes the open connections, and treats new ones in this way.
    member _.Switch(next: Behaviour) =
        behaviour <- next
        clients |> Seq.iter _.Dispose()

    interface IDisposable with
        member this.Dispose() =
            listener.Dispose()
            this.Switch Closing
