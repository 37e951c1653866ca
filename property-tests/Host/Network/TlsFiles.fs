/// Certificates for tests of TLS: authorities, and what they have issued, as PEM files in a temporary directory.
module Tansu.PropertyTests.Host.TlsFiles

open System
open System.IO
open System.Net
open System.Security.Cryptography
open System.Security.Cryptography.X509Certificates
open Serilog
open Tansu.CommandLine
open Tansu.Host.Network

/// Certificate with its key, as text and ready for a client.
type Issued = { Leaf: X509Certificate2; Pem: string; KeyPem: string }

/// Time for which certificates are valid, in days from now.
let valid = -1.0, 30.0

let expired = -30.0, -1.0

let private make
    (subject: X500DistinguishedName)
    (issuer: Issued option)
    (hosts: string list)
    (fromDay: float, toDay: float)
    (isAuthority: bool)
    =
    let key = ECDsa.Create ECCurve.NamedCurves.nistP256
    let request = CertificateRequest(subject, key, HashAlgorithmName.SHA256)
    request.CertificateExtensions.Add(X509BasicConstraintsExtension(isAuthority, false, 0, true))
    let now = DateTimeOffset.UtcNow

    if not hosts.IsEmpty then
        let names = SubjectAlternativeNameBuilder()

        for host in hosts do
            match IPAddress.TryParse host with
            | true, address -> names.AddIpAddress address
            | _ -> names.AddDnsName host

        request.CertificateExtensions.Add(names.Build())

    let certificate =
        match issuer with
        | None -> request.CreateSelfSigned(now.AddDays -100.0, now.AddDays 100.0)
        | Some issuer ->
            let issued =
                request.Create(issuer.Leaf, now.AddDays fromDay, now.AddDays toDay, RandomNumberGenerator.GetBytes 8)

            issued.CopyWithPrivateKey key

    {
        Leaf = certificate
        Pem = certificate.ExportCertificatePem() + "\n"
        KeyPem = key.ExportPkcs8PrivateKeyPem() + "\n"
    }

let authority (name: string) =
    make (X500DistinguishedName $"CN={name}") None [] valid true

/// Makes an authority whose certificate comes from another one. An authority must outlast the certificates it issues.
let authorityBelow (issuer: Issued) (name: string) =
    make (X500DistinguishedName $"CN={name}") (Some issuer) [] (-50.0, 50.0) true

/// Issues a certificate for the hosts; none for a client's.
let issue (issuer: Issued) (subject: string) (hosts: string list) (days: float * float) =
    make (X500DistinguishedName subject) (Some issuer) hosts days false

/// Issues a client's certificate for a subject that has no form as text.
let issueTo (issuer: Issued) (subject: X500DistinguishedName) =
    make subject (Some issuer) [] valid false

/// Temporary directory with PEM files, which is deleted at the end of the test.
type Files() =
    let path = Directory.CreateTempSubdirectory("tansu-tls-").FullName

    member _.Path = path

    /// Writes a file, and returns its path.
    member _.Write(name: string, text: string) =
        let file = Path.Combine(path, name)
        File.WriteAllText(file, text)
        file

    interface IDisposable with
        member _.Dispose() = Directory.Delete(path, true)

let none: TlsOptions = {
    Certificate = null
    Key = null
    SelfSigned = null
    ClientAuth = TlsClientAuth.None
    ClientAuthorities = null
    PrincipalMappingRules = "DEFAULT"
}

/// Loads the certificates that the options name.
let load (options: TlsOptions) (log: ILogger) (time: TimeProvider) =
    ServerTls.From(options, [ "localhost" ], log, time)
